//! Runs of a small test protocol that can misbehave in several ways.

use crate::campaign::{
    Campaign, ExpectationResult, Hooks, SavedShard, Shard, ShardSource, merge_shards,
};
use crate::case::{Case, ProtocolEntry, Report};
use crate::protocol::{Given, HistoryOf, Judgement, Protocol};
use crate::run::{Finding, Script, Unknown, Verdict};
use crate::world::{TraceDetail, TraceKind};
use serde::{Deserialize, Serialize};
use splitbrain_core::{
    Cluster, Context, Invariant, Journal, Node, NodeId, OpId, Outcome, Rng, Seed, Time, Violation,
    probe,
};
use splitbrain_history::models::register::{Op, Register, Ret};
use splitbrain_history::{ProcessId, What as Recorded};
use std::io::Write;
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

mod draw;
mod hunt;
mod leader;
mod mix;
mod nodes;
mod outside_engine;
mod probes;
mod report;
mod slow;
mod strikes;

const PROBES: &[&str] = &["every second run", "a value was written"];
/// The checker of the test protocol panics if the history contains this answer.
const CONFUSING: Ret = Ret::Value(Some(-2));

/// The way in which the server misbehaves.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Quirk {
    /// Behaves correctly.
    #[default]
    None,
    /// Panics after 2s.
    Panic,
    /// After 2s, sets a timer without a delay again and again.
    Spin,
    /// Never completes an operation.
    Mute,
    /// Completes no operation after the safety phase.
    MuteAfterHealing,
    /// Never reports that it has converged.
    NeverConverge,
    /// Returns a value that was never written.
    Lie,
    /// Acknowledges writes without saving them to disk.
    Forget,
    /// Returns `Info` for every write.
    Unsure,
    /// Rejects operations for 300ms after each start.
    NotReady,
    /// Its invariant panics.
    PanickingInvariant,
    /// The checker of its history panics.
    PanickingChecker,
    /// Its invariant is violated after 1s.
    BrokenInvariant,
    /// Behaves differently in every second run.
    Nondeterministic,
}

#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Settings {
    quirk: Quirk,
}

/// A single server with a register on its disk. Clients invoke operations directly at this server.
#[derive(Clone, Debug)]
struct Single {
    quirk: Quirk,
    started: Time,
    value: Option<i64>,
}

impl Node for Single {
    type Message = ();
    type Timer = Timer;
    type Record = i64;
    type Op = Op;
    type Ret = Ret;
    type Config = Settings;
    const PROBES: &'static [&'static str] = PROBES;

    fn start(config: &Settings, journal: Journal<i64>, cx: &mut Context<'_, Self>) -> Self {
        cx.set_timer(Timer::Late, Duration::from_secs(2));
        Single {
            quirk: config.quirk,
            started: cx.now(),
            value: journal.into_iter().flatten().last(),
        }
    }
    fn on_message(&mut self, _: NodeId, (): (), _: &mut Context<'_, Self>) {}
    fn on_timer(&mut self, _: Timer, cx: &mut Context<'_, Self>) {
        match self.quirk {
            Quirk::Panic => panic!("a bug"),
            Quirk::Spin => cx.set_timer(Timer::Late, Duration::ZERO),
            Quirk::Nondeterministic if probes::is_second_call() => {
                probe!(cx, "every second run");
            }
            _ => {}
        }
    }
    fn on_invoke(&mut self, id: OpId, op: Op, cx: &mut Context<'_, Self>) {
        let healed = cx.now() >= Time::from_secs(5);
        match op {
            _ if self.quirk == Quirk::NotReady
                && cx.now() < self.started + Duration::from_millis(300) =>
            {
                cx.complete(id, Outcome::Fail("not ready yet"));
            }
            _ if self.quirk == Quirk::Mute => {}
            _ if self.quirk == Quirk::MuteAfterHealing && healed => {}
            Op::Write(_) if self.quirk == Quirk::Unsure => cx.complete(id, Outcome::Info),
            Op::Read if self.quirk == Quirk::Lie => {
                cx.complete(id, Outcome::Ok(Ret::Value(Some(-1))));
            }
            Op::Read if self.quirk == Quirk::PanickingChecker => {
                cx.complete(id, Outcome::Ok(CONFUSING));
            }
            Op::Read => {
                cx.sync(); // a value must be durable before it is returned
                cx.complete(id, Outcome::Ok(Ret::Value(self.value)));
            }
            Op::Write(value) => {
                probe!(cx, "a value was written");
                self.value = Some(value);
                if self.quirk == Quirk::Forget {
                    return cx.complete(id, Outcome::Ok(Ret::Written));
                }
                cx.append(value);
                cx.sync();
                cx.complete(id, Outcome::Ok(Ret::Written));
            }
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Timer {
    Late,
}

#[derive(Debug)]
struct TestInvariant(Quirk);

impl Invariant<Single> for TestInvariant {
    fn property(&self) -> &'static str {
        "test-invariant"
    }
    fn observe(&mut self, cluster: Cluster<'_, Single>, touched: NodeId) -> Result<(), Violation> {
        let late = cluster.now >= Time::from_secs(1);
        assert!(!(late && self.0 == Quirk::PanickingInvariant), "the invariant has a bug");
        if late && self.0 == Quirk::BrokenInvariant {
            return self.violated(format!("{touched} was touched"));
        }
        Ok(())
    }
}

#[derive(Debug)]
struct Singles;

impl Protocol for Singles {
    type Node = Single;
    type Settings = Settings;
    const NAME: &'static str = "singles";
    const HISTORY_PROPERTY: Option<&'static str> = Some("linearizability");

    fn judge(history: &HistoryOf<Self>, budget_steps: u64) -> Judgement {
        let mut events = history.events().iter();
        let is_confusing = events.any(|event| event.what == Recorded::Ok(CONFUSING));
        assert!(!is_confusing, "the checker has a bug");
        Judgement::of(&Register, history, budget_steps)
    }
    fn write_history(history: &HistoryOf<Self>, out: &mut dyn Write) -> std::io::Result<()> {
        crate::check::jsonl::write(history, out)
    }
    fn nodes(given: Given<'_, Settings>) -> Vec<Settings> {
        vec![*given.settings; given.cluster.servers.get()]
    }
    fn invoked_at(given: Given<'_, Settings>) -> Vec<NodeId> {
        let servers = given.cluster.servers.get();
        (0..servers.min(1)).map(NodeId::from_index).collect()
    }
    fn operation(_: Given<'_, Settings>, nth: u64, _: Option<(&Op, &Ret)>, rng: &mut Rng) -> Op {
        if rng.below(2) == 0 { Op::Read } else { Op::Write(nth.cast_signed()) }
    }
    fn final_operations(_: Given<'_, Settings>) -> Vec<Op> {
        vec![Op::Read]
    }
    fn converged(cluster: Cluster<'_, Single>) -> Result<(), String> {
        match cluster.nodes().find(|(_, node)| node.quirk == Quirk::NeverConverge) {
            Some((id, _)) => Err(format!("{id} is not ready")),
            None => Ok(()),
        }
    }
    fn invariants(settings: &Settings) -> Vec<Box<dyn Invariant<Single>>> {
        vec![Box::new(TestInvariant(settings.quirk))]
    }
    fn state_in_words(node: &Single) -> Option<String> {
        Some(format!("holds {:?}", node.value))
    }
}

/// A scenario of 5s with one server that misbehaves in this way. `more` is appended to its TOML.
fn case(quirk: &str, more: &str) -> Box<dyn Case> {
    let text = format!(
        "summary = 's'\nprotocol = 'singles'\nduration = '5s'\ncluster = {{ servers = 1 }}\n\
         settings = {{ quirk = '{quirk}' }}\nworkload = {{ think = '100ms' }}\n{more}"
    );
    ProtocolEntry::of::<Singles>().load("test", &text, Path::new("test.toml"), &[]).unwrap()
}

/// Runs seed 1 of a case that must violate a property.
fn failing_run(case: &dyn Case) -> (Report, Finding) {
    let report = case.run(Seed(1), &Script::DRAWN, Some(TraceDetail::Notes));
    match report.verdict.clone() {
        Verdict::Invalid(finding) => (report, finding),
        other => panic!("expected a violation, found {other}"),
    }
}

fn verdict(quirk: &str, more: &str) -> Verdict {
    case(quirk, more).run(Seed(1), &Script::DRAWN, None).verdict
}

fn finding(quirk: &str, more: &str) -> Finding {
    failing_run(&*case(quirk, more)).1
}

#[test]
fn a_correct_protocol_is_valid() {
    assert_eq!(verdict("none", ""), Verdict::Valid);
    let crashes =
        "[[nemesis]]\nfault = 'crash'\nevery = '500ms'\nlasting = '100ms'\nvictims = 'one'";
    assert_eq!(verdict("none", crashes), Verdict::Valid, "acknowledged writes survive crashes");
}

#[test]
fn quirks_violate_properties_with_clear_messages() {
    for (quirk, property, text) in [
        ("panic", "panic", "n1 panics: a bug (at "),
        ("spin", "livelock", "100001 events happened at the same virtual time, the last one at n1"),
        ("lie", "linearizability", "read -> -1"),
        ("broken-invariant", "test-invariant", "n1 was touched"),
        ("panicking-invariant", "panic", "panic outside of the nodes: in the simulator, at 1."),
        ("panicking-checker", "panic", "panic outside of the nodes: the checker has a bug (at "),
        (
            "never-converge",
            "convergence",
            "the cluster has not converged within 10s after healing: n1 is not ready",
        ),
        ("mute", "convergence", "the last operation of n1 has no result"),
        (
            "mute-after-healing",
            "final-reads",
            "Read has not succeeded within 10s after convergence",
        ),
    ] {
        let found = finding(quirk, "");
        assert_eq!(found.property, property, "{quirk}");
        assert!(found.what.contains(text), "{quirk}: {}", found.what);
    }
}

#[test]
fn skipped_properties_are_not_checked() {
    for (quirk, property) in [
        ("lie", "linearizability"),
        ("broken-invariant", "test-invariant"),
        ("never-converge", "convergence"),
    ] {
        assert_eq!(
            verdict(quirk, &format!("checks = {{ skip = ['{property}'] }}")),
            Verdict::Valid,
            "{quirk}"
        );
    }
}

#[test]
fn a_run_that_does_not_meet_the_requirements_is_vacuous() {
    for (require, text) in [
        ("ops_ok = 1000", "ops ok, but the scenario requires 1000"),
        ("leaders = 1", "0 leaders, but the scenario requires 1"),
        ("faults = 1", "0 faults, but the scenario requires 1"),
    ] {
        let Verdict::Unknown(Unknown::Vacuous(reason)) =
            verdict("none", &format!("[require]\n{require}"))
        else {
            panic!("{require}: expected a vacuous run");
        };
        assert!(reason.contains(text), "{reason}");
    }
}

#[test]
fn each_info_outcome_gives_the_client_a_new_process_id() {
    let run = super::run::<Singles>(
        &crate::scenario::from_toml(
            "summary = 's'\nprotocol = 'singles'\nduration = '5s'\ncluster = { servers = 1 }\nsettings = { quirk = 'unsure' }",
            Path::new("test.toml"),
            &[],
            &crate::scenario::SettingsReader { read: &crate::scenario::read_settings, check: &|_| Ok(()) },
        )
        .unwrap()
        .scenario
        .base,
        Seed(1),
        &Script::DRAWN,
        None,
    );
    let mut process = ProcessId(0);
    for event in run.history.events() {
        assert_eq!(event.process, process);
        process.0 += u64::from(matches!(event.what, Recorded::Info));
    }
    assert!(process.0 > 3, "too few operations with unknown outcome: {process}");
    assert!(run.history.operations().is_ok());
}

#[test]
fn a_campaign_continues_after_a_violation_with_any_number_of_jobs() {
    let case = case("panic", "");
    let campaign =
        |jobs| Campaign { seeds: 7..30, jobs, ..Campaign::default() }.run(&*case, Hooks::none());
    let summary = campaign(1);
    assert_eq!((summary.seeds, summary.invalid), (23, 23));
    assert!(matches!(summary.expectation_result(&*case), ExpectationResult::No(_)));
    assert_eq!(summary, campaign(2));
    let first = Campaign { seeds: 7..30, jobs: 2, stop_at_first: true, ..Campaign::default() }
        .run(&*case, Hooks::none());
    assert_eq!((first.seeds, first.failures[0].0), (1, Seed(7)));
}

/// `tell_apart` classifies the first three failures. Which failures these are depends on the order
/// of all seeds.
#[test]
fn merged_shards_equal_a_single_campaign() {
    let case = case("panic", "");
    let campaign = Campaign { seeds: 7..30, tell_apart: 3, ..Campaign::default() };
    let whole = campaign.run(&*case, Hooks::none());
    assert!(!whole.distinct.is_empty() && whole.invalid > 3);
    let folder = tempfile::tempdir().unwrap();
    let file = |number: u64| folder.path().join(number.to_string());
    let run = |number: u64, stop_early: bool| {
        let (shard, source) = (Shard::new(number, 3).unwrap(), ShardSource::default());
        let (saved, so_far) =
            SavedShard::open(&file(number), &campaign, shard, source, &*case).unwrap();
        let part = Campaign { seeds: shard.seeds(&campaign.seeds), ..campaign.clone() };
        let end = if stop_early { part.seeds.start + 4 } else { part.seeds.end };
        let part = Campaign { seeds: part.seeds.start..end, ..part };
        saved.save(&part.resume_shard(&*case, so_far, Hooks::none(), None, &saved)).unwrap();
    };
    run(3, false);
    run(1, false);
    let merge = |numbers: &[u64]| {
        merge_shards(&numbers.iter().map(|number| file(*number)).collect::<Vec<_>>())
    };
    let error = |numbers: &[u64]| merge(numbers).unwrap_err().to_string();
    assert_eq!(error(&[]), "there are no parts to merge");
    assert!(error(&[1, 3]).contains("1 of 3 shards are missing: 2"), "{}", error(&[1, 3]));
    assert!(error(&[1, 3, 1]).contains("also contains shard 1/3"), "{}", error(&[1, 3, 1]));
    run(2, true);
    assert!(error(&[1, 2, 3]).contains("shard 2/3 is not complete"), "{}", error(&[1, 2, 3]));
    run(2, false);
    let merged = merge(&[3, 1, 2]).unwrap();
    assert_eq!(merged.summary, whole);
    merged.check(&*case).unwrap();
    std::fs::write(file(2), std::fs::read_to_string(file(2)).unwrap().replace("panic", "panik"))
        .unwrap();
    assert!(error(&[1, 2, 3]).contains("this file is damaged"), "{}", error(&[1, 2, 3]));
}

#[test]
fn stop_at_first_runs_no_seed_after_the_first_violation() {
    let case = case("panic", "");
    let runs = AtomicU64::new(0);
    let campaign = Campaign { seeds: 7..30, stop_at_first: true, ..Campaign::default() };
    let count = |_: &Report| {
        runs.fetch_add(1, Relaxed);
    };
    let hooks = Hooks { on_report: &count, ..Hooks::none() };
    let summary = campaign.run(&*case, hooks);
    assert_eq!((summary.seeds, summary.invalid), (1, 1));
    assert_eq!(runs.into_inner(), 1);
}

#[test]
fn an_expected_violation_must_occur_within_its_seeds() {
    let expect = |within| {
        format!(
            "[expect]\nverdict = 'violation'\nproperty = 'test-invariant'\nwithin_seeds = {within}"
        )
    };
    let result = |quirk: &str, within, seeds| {
        let case = case(quirk, &expect(within));
        Campaign { seeds, ..Campaign::default() }
            .run(&*case, Hooks::none())
            .expectation_result(&*case)
    };
    assert_eq!(result("broken-invariant", 1, 0..5), ExpectationResult::Yes);
    assert!(matches!(result("none", 3, 0..5), ExpectationResult::No(_)));
    assert!(
        matches!(result("none", 9, 0..5), ExpectationResult::Unknown(_)),
        "only five of the nine seeds have run"
    );
    assert!(
        matches!(result("panic", 1, 0..5), ExpectationResult::No(_)),
        "a violation of another property is unexpected"
    );
}

#[test]
fn a_script_names_nodes_and_reproduces_the_digest() {
    let more = "[[nemesis]]\nfault = 'crash'\nevery = '700ms'\nlasting = ['50ms', '300ms']\nvictims = 'leader'";
    let case = case("none", more);
    let drawn = case.run(Seed(3), &Script::DRAWN, Some(TraceDetail::Notes));
    assert!(drawn.faults.len() >= 4);
    let json = serde_json::to_string(&drawn.faults[0]).unwrap();
    assert!(json.ends_with(r#""fault":{"crash":{"nodes":["n1"]}}}"#), "{json}");
    let script = drawn.script();
    assert!(script.operations.as_ref().is_some_and(|operations| operations.len() > 20));
    let replayed = case.run(Seed(3), &script, None);
    assert_eq!((drawn.digest, &drawn.faults), (replayed.digest, &replayed.faults));
    let one_fault = Script { faults: Some(drawn.faults[..1].to_vec()), ..script.clone() };
    assert_ne!(drawn.digest, case.run(Seed(3), &one_fault, None).digest);
    let no_operations = Script { operations: Some(Vec::new()), ..script };
    assert_eq!(case.run(Seed(3), &no_operations, None).stats.ops_ok, 1, "only the final read");
    let starts = drawn
        .trace
        .unwrap()
        .events
        .into_iter()
        .filter(|event| matches!(event.what, TraceKind::Start { .. }));
    assert_eq!(starts.count(), 1 + drawn.faults.len(), "the node restarts after every crash");
}

#[test]
fn nodes_that_are_down_at_the_end_are_restarted_before_the_verdict() {
    let crash = "[[nemesis]]\nfault = 'crash'\nat = '4900ms'\nlasting = '30s'\nvictims = 'one'";
    for quirk in ["none", "not-ready"] {
        let report = case(quirk, crash).run(Seed(1), &Script::DRAWN, None);
        assert_eq!(report.verdict, Verdict::Valid, "{quirk}");
        assert!(
            report.virtual_time > Time::from_secs(5),
            "{quirk}: the run must wait until the node has started"
        );
    }
    let Finding { property, what, .. } = finding("never-converge", crash);
    assert_eq!(property, "convergence", "{what}");
}

#[test]
fn a_crash_may_follow_another_at_the_same_instant() {
    let crashes = "[[nemesis]]\nfault = 'crash'\nat = ['1s', '2s', '3s', '4s']\nlasting = '1s'\nvictims = 'n1'";
    let report = case("none", crashes).run(Seed(1), &Script::DRAWN, None);
    assert_eq!((report.faults.len(), report.stats.crashes), (4, 4));
}

#[test]
fn faults_without_effect_are_not_counted() {
    let down = "[[nemesis]]\nfault = 'crash'\nat = '1s'\nlasting = '3s'\nvictims = 'n1'\n\
                [[nemesis]]\nfault = 'pause'\nat = ['2s', '3s']\nlasting = '1s'\nvictims = 'n1'\n\
                [[nemesis]]\nfault = 'crash'\nat = '2500ms'\nlasting = '1s'\nvictims = 'all'";
    let report = case("none", down).run(Seed(1), &Script::DRAWN, None);
    assert_eq!(report.faults.len(), 1, "{:?}", report.faults);
    let required = format!("[require]\nfaults = 2\n{down}");
    let verdict = case("none", &required).run(Seed(1), &Script::DRAWN, None).verdict;
    assert!(matches!(verdict, Verdict::Unknown(Unknown::Vacuous(_))), "{verdict}");
}

#[test]
fn healing_makes_slow_disks_fast_again() {
    let slow = "[network]\nsync = { min = '1ms', mean = '2ms', tail = '1', tail_max = '60s' }\n[require]\nops_ok = 0";
    let case = case("none", slow);
    let script = Script { faults: None, operations: Some(Vec::new()) };
    for seed in 0..30 {
        let report = case.run(Seed(seed), &script, None);
        assert_eq!(report.verdict, Verdict::Valid, "seed {seed}");
    }
}

#[test]
fn operations_after_healing_do_not_meet_requirements() {
    let idle = "[require]\nops_ok = 1";
    let case = case("none", idle);
    assert_eq!(case.run(Seed(1), &Script::DRAWN, None).verdict, Verdict::Valid);
    // No operations start in the safety phase. Only the final read succeeds.
    let script = Script { faults: None, operations: Some(Vec::new()) };
    let report = case.run(Seed(1), &script, None);
    assert_eq!(report.stats.ops_ok, 1);
    assert!(matches!(report.verdict, Verdict::Unknown(Unknown::Vacuous(_))));
}
