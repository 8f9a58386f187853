//! Regions, settings of single nodes, availability and large clusters. In the test protocol, each
//! client pings the server n1.

use super::failing_run;
use crate::case::{Case, Change, ProtocolEntry, RunInput};
use crate::compare::compare;
use crate::protocol::{Given, HistoryOf, Protocol};
use crate::run::{Request, Script, Unknown, Verdict};
use crate::shrink::shrink_report;
use crate::{Fault, Span};
use serde::{Deserialize, Serialize};
use serde_json::json;
use splitbrain_core::{Context, Journal, Node, NodeId, OpId, Outcome, Rng, Seed, Time};
use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
struct Settings {
    /// The node answers no pings.
    mute: bool,
    /// A ping fails after this time. Zero: never.
    timeout_ms: u64,
}

#[derive(Clone, Copy, Debug, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Op {
    Ping,
    /// Succeeds without a message.
    Local,
}

#[derive(Clone, Debug)]
struct Pinger(Settings);

impl Node for Pinger {
    type Message = OpId;
    type Timer = OpId;
    type Record = ();
    type Op = Op;
    type Ret = ();
    type Config = Settings;

    fn start(settings: &Settings, _: Journal<()>, _: &mut Context<'_, Self>) -> Self {
        Pinger(*settings)
    }
    fn on_message(&mut self, from: NodeId, id: OpId, cx: &mut Context<'_, Self>) {
        if cx.id() != n(1) {
            cx.complete(id, Outcome::Ok(()));
        } else if !self.0.mute {
            cx.send(from, id);
        }
    }
    fn on_timer(&mut self, id: OpId, cx: &mut Context<'_, Self>) {
        cx.complete(id, Outcome::Fail("timeout"));
    }
    fn on_invoke(&mut self, id: OpId, op: Op, cx: &mut Context<'_, Self>) {
        let Op::Ping = op else { return cx.complete(id, Outcome::Ok(())) };
        cx.send(n(1), id);
        if self.0.timeout_ms > 0 {
            cx.set_timer(id, Duration::from_millis(self.0.timeout_ms));
        }
    }
}

#[derive(Debug)]
struct Pings;

impl Protocol for Pings {
    type Node = Pinger;
    type Settings = Settings;
    const NAME: &'static str = "pings";
    const SERVERS_MAX: usize = 200;

    fn validate(given: Given<'_, Settings>) -> Result<(), String> {
        if given.settings.timeout_ms > 9_000 { Err("too patient".to_owned()) } else { Ok(()) }
    }
    fn nodes(given: Given<'_, Settings>) -> Vec<Settings> {
        vec![*given.settings; given.cluster.nodes()]
    }
    fn operation(_: Given<'_, Settings>, _: u64, _: Option<(&Op, &())>, rng: &mut Rng) -> Op {
        if rng.below(4) == 0 { Op::Local } else { Op::Ping }
    }
}

fn n(number: usize) -> NodeId {
    NodeId::from_index(number - 1)
}

/// Ten lines. n1 to n3 are servers, and n4 and n5 are clients.
const REGIONS: &str = "summary = 's'\nprotocol = 'pings'\nduration = '10s'\n\
    cluster = { servers = 3, clients = 2 }\nsettings = { timeout_ms = 300 }\n\
    workload = { think = '50ms' }\n[regions]\n\
    east = { nodes = ['n1', 'n4'], latency = { min = '1ms', mean = '1ms' } }\n\
    west = { nodes = ['n3', 'n5'], latency_to.east = { min = '30ms', mean = '30ms' } }\n\
    us-2 = { nodes = ['n2'] }\n";

const CUT_OFF_WEST: &str =
    "[[nemesis]]\nfault = 'partition'\nvictims = 'west'\nat = '2s'\nlasting = '5s'\n";

fn try_load(more: &str, sets: &[&str]) -> Result<Box<dyn Case>, String> {
    let sets: Vec<String> = sets.iter().map(|set| (*set).to_owned()).collect();
    let text = format!("{REGIONS}{more}");
    let case = ProtocolEntry::of::<Pings>().load("test", &text, Path::new("s.toml"), &sets);
    case.map_err(|error| error.to_string())
}

fn load(more: &str, sets: &[&str]) -> Box<dyn Case> {
    try_load(more, sets).unwrap()
}

fn verdict(more: &str, sets: &[&str]) -> Verdict {
    load(more, sets).run(Seed(1), &Script::DRAWN, None).verdict
}

/// Returns the different durations of all pings of a run, in milliseconds.
fn round_trips_ms(case: &dyn Case) -> Vec<u64> {
    let mut all = BTreeSet::new();
    case.run_with_history(Seed(1), &mut |history| {
        for operation in history.downcast_ref::<HistoryOf<Pings>>().unwrap().operations().unwrap() {
            all.insert(
                (operation.completed.unwrap().time_ns - operation.invoked.time_ns) / 1_000_000,
            );
        }
    });
    all.into_iter().filter(|ms| *ms > 0).collect()
}

#[test]
fn regions_determine_latencies_unless_a_link_has_its_own() {
    assert_eq!(round_trips_ms(&*load("", &[])), [2, 60]);
    let way_back = "regions.east.latency_to.west={ min = '5ms', mean = '5ms' }";
    assert_eq!(round_trips_ms(&*load("", &[way_back])), [2, 35]);
    let link = "[[network.links]]\nfrom = 'n5'\nto = 'n1'\n";
    assert_eq!(round_trips_ms(&*load(&format!("{link}duplication = '1/2'"), &[])), [2, 60]);
    let faster = format!("{link}latency = {{ min = '10ms', mean = '10ms' }}");
    assert_eq!(round_trips_ms(&*load(&faster, &[])), [2, 40]);
}

#[test]
fn faults_can_name_regions() {
    let fault = |keys: &str| {
        let source = format!("[[nemesis]]\nat = '1s'\nlasting = '1s'\n{keys}");
        match load(&source, &[]).run(Seed(1), &Script::DRAWN, None).faults.remove(0).fault {
            Fault::Partition { cuts, .. } => cuts.to_string(),
            other => other.to_string(),
        }
    };
    assert_eq!(fault("fault = 'crash'\nvictims = 'west'"), "crash n3 n5");
    assert_eq!(fault("fault = 'partition'\nvictims = 'west'"), "n1 n2 n4 | n3 n5");
    let one_way = "fault = 'partition'\nvictims = 'us-2'\ndirection = 'out'";
    assert_eq!(fault(one_way), "n2 -/-> n1 n3 n4 n5");
    assert_eq!(fault("fault = 'partition'\nbetween = [['east'], ['us-2', 'n3']]"), "n1 n4 | n2 n3");
}

#[test]
fn a_node_has_the_settings_of_its_region_and_then_its_own() {
    let tables = "[node_settings]\nn1.mute = true\nwest.timeout_ms = 100\n";
    assert_eq!(round_trips_ms(&*load(tables, &[])), [100, 300]);
    assert_eq!(round_trips_ms(&*load(tables, &["node_settings.n5.timeout_ms=70"])), [70, 300]);
    assert_eq!(round_trips_ms(&*load(tables, &["settings.timeout_ms=200"])), [100, 200]);
    let drawn = "[draw]\n'node_settings.n1.mute' = [true]";
    assert_eq!(round_trips_ms(&*load(drawn, &[])), [300]);
}

#[test]
fn an_outage_is_a_violation_if_it_is_long_enough_and_counts() {
    let limit = format!("{CUT_OFF_WEST}[availability]\noutage_max = '4s'\n");
    let (pings, west) = ("availability.operations=['ping']", "availability.region=west");
    let (_, finding) = failing_run(&*load(&limit, &[pings, west]));
    assert_eq!(finding.property, "availability");
    assert!(
        finding.what.starts_with("no `ping` in west has succeeded for 4s, from "),
        "{finding:?}"
    );
    assert!((Time::from_millis(5_900)..Time::from_millis(6_700)).contains(&finding.at));
    // Without a timeout, one operation waits all the time.
    let (_, finding) = failing_run(&*load(&limit, &[pings, west, "settings.timeout_ms=0"]));
    assert!(finding.what.ends_with("0 ended without success, 1 in progress"), "{finding:?}");
    for sets in [
        &[pings][..],
        &[west],
        &[pings, west, "availability.outage_max=6s"],
        &[pings, west, "checks.skip=['availability']"],
    ] {
        assert_eq!(verdict(&limit, sets), Verdict::Valid, "{sets:?}");
    }
    let Verdict::Unknown(Unknown::Vacuous(reason)) =
        verdict(&limit, &["availability.operations=['pong']"])
    else {
        panic!("a misspelt kind must not pass");
    };
    assert!(reason.contains("`pong`") && reason.ends_with("[local, ping]"), "{reason}");
}

#[test]
fn time_in_which_no_client_tries_is_no_outage() {
    let case = load("[availability]\noutage_max = '4s'\n", &["node_settings.n1.mute=true"]);
    let is_outage = |seconds: &[u64]| {
        let ping = |at: &u64| Request { at: Span::from_secs(*at), client: 0, op: json!("ping") };
        let script = Script { faults: None, operations: Some(seconds.iter().map(ping).collect()) };
        matches!(case.run(Seed(1), &script, None).verdict, Verdict::Invalid(_))
    };
    assert!(is_outage(&[1, 3, 5]));
    assert!(!is_outage(&[1, 5]) && !is_outage(&[1, 3, 4]) && !is_outage(&[]));
}

#[test]
fn shrinking_and_replay_files_keep_the_tables() {
    let tables = "[node_settings]\nus-2.mute = true\nn3.mute = true\nn5.timeout_ms = 0\n\
                  [availability]\noutage_max = '4s'\nregion = 'west'\n";
    let case = load(&format!("{CUT_OFF_WEST}{tables}"), &[]);
    let scripted = case.changed(&Change::ScriptOnly).unwrap();
    let without_n2 = scripted.changed(&Change::WithoutNode(n(2))).unwrap().scenario_json(Seed(1));
    assert_eq!(without_n2["node_settings"], json!({"n2": {"mute": true}, "n4": {"timeout_ms": 0}}));
    assert_eq!(without_n2["regions"]["west"]["nodes"], json!(["n2", "n4"]));
    assert!(without_n2["regions"].get("us-2").is_none());

    let shrunk = shrink_report(&*case, &failing_run(&*case).0, 200_000, &mut |_, _| {}).unwrap();
    assert_eq!(shrunk.case.nodes(), 2);
    let report = shrunk.case.run(shrunk.seed, &shrunk.script, None);
    let text = shrunk.case.replay_json(&report, &shrunk.finding).unwrap();
    let (loaded, replay) = case.load_replay(&text, Path::new("replay.json")).unwrap();
    let again = loaded.run(replay.seed, &replay.script, None);
    assert_eq!((again.digest, again.verdict), (report.digest, Verdict::Invalid(shrunk.finding)));
    assert_eq!(loaded.scenario_json(Seed(1))["node_settings"], json!({"n2": {"timeout_ms": 0}}));
}

#[test]
fn comparisons_and_fingerprints_see_the_tables() {
    let input = |sets: &[&str]| RunInput {
        case: load("", sets).into(),
        seed: Seed(1),
        script: Script::DRAWN,
    };
    for set in [
        "node_settings.n1.mute=true",
        "regions.east.latency.mean=2ms",
        "availability.outage_max=9s",
    ] {
        let (a, b) = (input(&[]), input(&[set]));
        assert_ne!(a.case.fingerprint(), b.case.fingerprint());
        let differences = compare(&a, &b).unwrap().settings;
        assert!(
            matches!(&differences[..], [only] if set.starts_with(&only.key)),
            "{differences:?}"
        );
    }
}

#[test]
fn errors_name_the_line_and_the_cause() {
    let partition = "[[nemesis]]\nfault = 'partition'\nat = '1s'\nlasting = '1s'\n";
    for (more, expected) in [
        ("x1.nodes = ['n9']".to_owned(), "11: regions.x1: `x1` cannot be the name"),
        ("leader.nodes = ['n9']".into(), "`leader` cannot be the name"),
        ("far.nodes = ['n6..n9']".into(), "11: regions.far.nodes: n6 does not exist"),
        ("far.nodes = ['n1']".into(), "n1 is also in east"),
        ("far.nodes = []".into(), "11: expected at least one node"),
        ("far.nodes = ['n3..n2']".into(), "11: `n3..n2`: expected a node like n1, or a range"),
        ("far.nodes = ['n1..n4000000000']".into(), "at most 4999 nodes"),
        ("[node_settings.n6]".into(), "11: node_settings.n6: n6 does not exist"),
        ("[node_settings.wset]".into(), "did you mean `west`?"),
        ("[node_settings.n1]\nmut = true".into(), "did you mean `mute`?"),
        ("[node_settings.n1]\ntimeout_ms = 9001".into(), "11: node_settings.n1: too patient"),
        (
            "[availability]\noutage_max = '0s'".into(),
            "12: availability.outage_max: expected at least",
        ),
        (
            "[availability]\noutage_max = '1s'\nregion = 'us-2'".into(),
            "no operation starts in us-2",
        ),
        (
            "[availability]\noutage_max = '11s'".into(),
            "12: availability.outage_max: expected less than 10s",
        ),
        (
            format!("{partition}between = [['n1'], ['wset']]"),
            "15: nemesis.0.between: `wset` is not a region",
        ),
        ("[checks]\nskip = ['availability']".into(), "needs the table [availability]"),
        (format!("{partition}victims = 'wset'"), "a region (east, us-2, west), or a node"),
        (
            format!("{partition}victims = 'west'\nshape = 'deaf'"),
            "16: nemesis.0.shape: expected no",
        ),
        (format!("{partition}between = [['east'], ['west']]\nflap = 1"), "16: `1` has no unit"),
    ] {
        let error = try_load(&more, &[]).unwrap_err();
        assert!(error.contains(expected), "{more}: {error}");
    }
}

#[test]
fn each_protocol_has_its_own_limit_of_servers() {
    assert_eq!(verdict("", &["cluster.servers=200"]), Verdict::Valid);
    let error = |set| try_load("", &[set]).unwrap_err();
    assert!(error("cluster.servers=201").contains("expected 1 to 200 for pings"));
    assert!(error("cluster.servers=1001").contains("or to 1000 if the protocol scales"));
}
