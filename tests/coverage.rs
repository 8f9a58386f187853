//! A campaign says what it has not tested, and its last phase visits every server.

use splitbrain::campaign::{
    Campaign, Coverage, Hooks, Recording, SavedCampaign, SavedShard, Shard, ShardSource, Summary,
    merge_shards,
};
use splitbrain::case::{Case, ProtocolEntry};
use splitbrain::check::models::register::{Op, Register, Ret};
use splitbrain::protocol::{Given, Protocol};
use splitbrain::report::write_failure;
use splitbrain::run::{Script, Verdict};
use splitbrain::{Context, Journal, Node, NodeId, OpId, Outcome, Rng, Seed, Time, probe};
use std::cell::RefCell;
use std::fs;
use std::ops::Range;
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

const PROBES: &[&str] = &["a read", "a write"];

/// A server of a register that nobody writes. The text names its quirk.
#[derive(Clone, Debug)]
struct Mirror(String);

impl Node for Mirror {
    type Message = ();
    type Timer = ();
    type Record = ();
    type Op = Op;
    type Ret = Ret;
    type Config = String;
    const PROBES: &'static [&'static str] = PROBES;

    fn start(quirk: &String, _: Journal<()>, cx: &mut Context<'_, Self>) -> Self {
        static STARTS: AtomicU64 = AtomicU64::new(0);
        if quirk == "counts its starts" {
            cx.set_timer((), Duration::from_micros(STARTS.fetch_add(1, Relaxed)));
        }
        Mirror(quirk.clone())
    }
    fn on_message(&mut self, _: NodeId, (): (), _: &mut Context<'_, Self>) {}
    fn on_timer(&mut self, (): (), _: &mut Context<'_, Self>) {}
    fn on_invoke(&mut self, id: OpId, _: Op, cx: &mut Context<'_, Self>) {
        probe!(cx, "a read");
        let outcome = match (&*self.0, cx.now() >= Time::from_secs(5)) {
            ("lies in the end", true) => Outcome::Ok(Ret::Value(Some(7))),
            ("refuses in the end", true) => Outcome::Fail("no"),
            _ => Outcome::Ok(Ret::Value(None)),
        };
        cx.complete(id, outcome);
    }
}

/// Three servers. The settings name the quirk of the last one.
#[derive(Debug)]
struct Mirrors;

impl Protocol for Mirrors {
    type Node = Mirror;
    type Settings = String;
    const NAME: &'static str = "mirrors";
    splitbrain::linearizable!(Register);

    fn nodes(given: Given<'_, String>) -> Vec<String> {
        vec![String::new(), String::new(), given.settings.clone()]
    }
    fn invoked_at(given: Given<'_, String>) -> Vec<NodeId> {
        (0..if given.settings == "has no client" { 2 } else { 3 }).map(NodeId::from_index).collect()
    }
    fn operation(_: Given<'_, String>, _: u64, _: Option<(&Op, &Ret)>, _: &mut Rng) -> Op {
        Op::Read
    }
    fn final_operations(given: Given<'_, String>) -> Vec<Op> {
        if given.settings == "is never read" { Vec::new() } else { vec![Op::Read] }
    }
}

/// `sources` has the lines of each `[[nemesis]]` table.
fn mirrors(quirk: &str, sources: &[&str]) -> Box<dyn Case> {
    let mut text = format!(
        "summary = 's'\nprotocol = 'mirrors'\nduration = '5s'\nsettings = '{quirk}'\n\
         cluster = {{ servers = 3 }}\n"
    );
    for source in sources {
        text = format!("{text}[[nemesis]]\nlasting = '100ms'\nvictims = 'one'\n{source}\n");
    }
    ProtocolEntry::of::<Mirrors>().load("mirrors", &text, Path::new("mirrors.toml"), &[]).unwrap()
}

fn seeds(seeds: Range<u64>) -> Campaign {
    Campaign { seeds, ..Campaign::default() }
}

fn continued(
    campaign: &Campaign,
    case: &dyn Case,
    (so_far, coverage): (Summary, Coverage),
    shard: Option<&SavedShard>,
) -> (Summary, Coverage) {
    let coverage = RefCell::new(coverage);
    let mut recording = Recording::default();
    (recording.coverage, recording.shard) = (Some(&coverage), shard);
    let summary = campaign.resume_recording(case, so_far, Hooks::none(), recording);
    (summary, coverage.into_inner())
}

fn run(case: &dyn Case, range: Range<u64>) -> (Summary, Coverage) {
    let empty = (Summary::empty(Seed(range.start)), Coverage::default());
    continued(&seeds(range), case, empty, None)
}

#[test]
fn final_reads_show_a_wrong_answer_of_any_server() {
    let verdict = mirrors("lies in the end", &[]).run(Seed(0), &Script::DRAWN, None).verdict;
    assert!(
        matches!(&verdict, Verdict::Invalid(it) if it.property == "linearizability"),
        "{verdict}"
    );
}

#[test]
fn a_server_without_a_final_read_is_named() {
    let case = mirrors("refuses in the end", &[]);
    let (summary, coverage) = run(&*case, 0..1);
    assert_eq!(summary.valid, 1);
    let expected = "the final reads through n3 have failed, so a loss of its data can stay hidden";
    assert_eq!(coverage.all_warnings(&*case), [expected]);
    assert!(run(&*mirrors("", &[]), 0..1).1.warnings.is_empty());
}

#[test]
fn a_crashed_server_that_no_final_read_reaches_is_named() {
    let warnings = |quirk: &str, sources: &[&str]| run(&*mirrors(quirk, sources), 0..4).1.warnings;
    let crashes = ["fault = 'crash'\nevery = '500ms'"];
    let named = |quirk, advice| {
        let all = warnings(quirk, &crashes);
        assert!(all.iter().all(|it| it.ends_with(advice)), "{all:?}");
        ["n1", "n2", "n3"].map(|node| all.iter().any(|it| it.contains(node)))
    };
    assert_eq!(named("has no client", "a client that reads from it"), [false, false, true]);
    assert_eq!(named("is never read", "define `final_operations`"), [true; 3]);
    assert!(warnings("", &crashes).is_empty());
    assert!(warnings("has no client", &[]).is_empty(), "only a crash loses data");
}

#[test]
fn every_campaign_of_several_seeds_checks_determinism() {
    let case = mirrors("counts its starts", &[]);
    for first in [0, 3, 1_000] {
        let (summary, coverage) = run(&*case, first..first + 2);
        assert_eq!(summary.failures[0].1.property, "determinism");
        assert!(coverage.repeated > 0);
        let hunt = seeds(first..first + 2).hunt(&*case, Hooks::none());
        assert_eq!(hunt.summary.failures[0].1.property, "determinism");
    }
    assert_eq!(run(&*case, 0..1).1.repeated, 0);
}

const SOURCES: [&str; 4] = [
    "fault = 'crash'\nevery = '8s'",
    "fault = 'pause'\nevery = '15s'",
    "fault = 'pause'\nat = '1s'\nwhen = 'a write'",
    "fault = 'wipe'\nat = '1s'\nwhen = ['a read', 'a write']\nchance = '1/4'",
];

#[test]
fn faults_are_counted_and_idle_sources_are_named() {
    let case = mirrors("", &SOURCES);
    let (summary, coverage) = run(&*case, 0..40);
    let (crashes, wipes) = (coverage.faults["crash"], summary.stats.wipes);
    assert_eq!((crashes + wipes, coverage.faults.len()), (summary.stats.crashes, 2));
    let without = (0..40).filter(|&it| case.run(Seed(it), &Script::DRAWN, None).faults.is_empty());
    assert_eq!(
        coverage.describe_faults("seed"),
        format!("{crashes} crash, {wipes} wipe; {} valid seeds had none", without.count())
    );
    assert_eq!(
        coverage.all_warnings(&*case),
        [
            "nemesis.1 (pause one) never struck",
            "nemesis.2 (pause one) never struck",
            "nemesis.2 (pause one): `when` never matched `a write`; --probes lists the texts",
            "nemesis.3 (wipe one): `when` never matched `a write`; --probes lists the texts",
        ]
    );
}

#[test]
fn resumed_and_merged_campaigns_have_the_coverage_of_a_whole_one() {
    let (case, folder) = (mirrors("", &SOURCES), tempfile::tempdir().unwrap());
    let (campaign, whole) = (seeds(0..12), run(&*case, 0..12));

    let file = folder.path().join("saved.json");
    let (summary, coverage) = run(&*case, 0..5);
    SavedCampaign::open(&file, &campaign, &*case)
        .unwrap()
        .0
        .save_with(&summary, &coverage)
        .unwrap();
    let (saved, so_far) = SavedCampaign::open(&file, &campaign, &*case).unwrap();
    assert_eq!(continued(&campaign, &*case, (so_far, saved.coverage().clone()), None), whole);

    let files = [1, 2, 3].map(|number| {
        let (file, shard) =
            (folder.path().join(number.to_string()), Shard::new(number, 3).unwrap());
        let source = ShardSource { scenario: String::new(), engine: String::new(), sets: vec![] };
        let (saved, empty) = SavedShard::open(&file, &campaign, shard, source, &*case).unwrap();
        let part = seeds(shard.seeds(&campaign.seeds));
        let (summary, coverage) =
            continued(&part, &*case, (empty, Coverage::default()), Some(&saved));
        saved.save_with(&summary, &coverage).unwrap();
        file
    });
    let merged = merge_shards(&files).unwrap();
    assert_eq!((merged.summary, merged.coverage), whole);
}

#[test]
fn a_page_says_that_the_search_for_the_cause_was_not_finished() {
    let folder = tempfile::tempdir().unwrap();
    let page = |duration: &str, partition_at: &str| {
        let sets = [format!("duration={duration}"), format!("nemesis.0.at={partition_at}")];
        let case = splitbrain_catalog::load("bully/partition", &sets).unwrap();
        let saved = write_failure(folder.path(), &*case, Seed(0)).unwrap().unwrap();
        fs::read_to_string(saved.folder.join("run.html")).unwrap()
    };
    let (short, long) = (page("20s", "5s"), page("5m", "290s"));
    assert!(!short.contains("was not finished"));
    let advice = format!("splitbrain shrink {}", folder.path().join("bully-partition-0").display());
    assert!(long.contains("was not finished") && long.contains(&advice));
    assert!(!long.contains("No single fault"));
}
