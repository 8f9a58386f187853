//! Scenarios of programs work with the rest of the harness. The programs are those of the guide.

use crate::support::python;
use splitbrain::Seed;
use splitbrain::case::Case;
use splitbrain::replay::Replay;
use splitbrain::run::{Finding, Report, Script, Verdict};
use splitbrain::shrink::shrink_report;
use splitbrain::world::TraceDetail;
use splitbrain_programs::PROTOCOL;
use std::path::Path;

const EXAMPLES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../examples/programs");

/// `faults` replaces the faults of the example. `option` is for its servers.
fn try_load(option: &str, faults: &str, sets: &[&str]) -> Result<Box<dyn Case>, String> {
    let text = std::fs::read_to_string(format!("{EXAMPLES}/store.toml")).unwrap();
    let text = text.split("[[nemesis]]").next().unwrap().replace("20s", "8s");
    let text = text.replace("python3 ", &format!("{} -S {EXAMPLES}/", python()));
    let text = text.replace("{ips}", &format!("{{ips}} {option}")) + faults;
    let sets: Vec<String> = sets.iter().map(|set| (*set).to_owned()).collect();
    PROTOCOL.load("store", &text, Path::new("store.toml"), &sets).map_err(|error| error.to_string())
}

fn load(option: &str, faults: &str, sets: &[&str]) -> Box<dyn Case> {
    try_load(option, faults, sets).unwrap()
}

fn at_first_server(fault: &str) -> String {
    format!("[[nemesis]]\nvictims = 'n1'\nat = '3s'\nlasting = '2s'\nfault = {fault}\n")
}

fn traced(case: &dyn Case) -> (Report, String) {
    let report = case.run(Seed(0), &Script::DRAWN, Some(TraceDetail::Everything));
    let lines: Vec<String> =
        report.trace.as_ref().unwrap().events.iter().map(ToString::to_string).collect();
    (report, lines.join("\n"))
}

fn finding(report: &Report) -> &Finding {
    let Verdict::Invalid(finding) = &report.verdict else { panic!("{}", report.verdict) };
    finding
}

#[test]
fn a_correct_store_survives_each_fault_and_the_fault_has_an_effect() {
    let faults = [
        ("'crash'\nunsynced = 'torn'", "n1  restarts"),
        ("'crash-at'\npoint = 'before-sync'", "just before a sync is durable"),
        ("'crash-at'\npoint = 'after-send'", "just after sending a message"),
        ("'pause'", "request failed: timed out"),
        ("'slow'\nper_event = '600ms'", "request failed: timed out"),
        ("'slow-sync'\nsync = { min = '1s', mean = '1s' }", "request failed: timed out"),
        ("'fail-sync'", "n1  halts"),
    ];
    for (fault, effect) in faults {
        let (report, trace) = traced(&*load("", &at_first_server(fault), &[]));
        assert_eq!(report.verdict, Verdict::Valid, "{fault}");
        assert!(trace.contains(effect), "{fault}");
    }
}

#[test]
fn a_missing_sync_is_found_replayed_and_shrunk() {
    let case = load("--no-sync", &at_first_server("'crash'\nunsynced = 'lost'"), &[]);
    let (report, trace) = traced(&*case);
    assert_eq!(finding(&report).property, "linearizability");
    assert!(trace.contains("n1  loses bytes 0.."));
    assert_eq!(
        case.run(Seed(0), &Script::DRAWN, None).digest,
        report.digest,
        "a trace changes nothing"
    );

    let text = case.replay_json(&report, finding(&report)).unwrap();
    let (loaded, Replay { seed, script, .. }) =
        PROTOCOL.load_replay(&text, Path::new("replay.json")).unwrap();
    let again = loaded.run(seed, &script, Some(TraceDetail::Everything));
    assert_eq!(again.digest, report.digest);
    assert_eq!(again.trace.unwrap().system_calls(), report.trace.as_ref().unwrap().system_calls());

    let shrunk = shrink_report(&*case, &report, 3_000_000, &mut |_, _| {}).unwrap();
    assert!(shrunk.decisions() < script.decisions());
}

#[test]
fn a_kill_keeps_unsynced_writes_and_a_wipe_does_not() {
    let kill = ["programs.crash=kill"];
    assert_eq!(
        traced(&*load("--no-sync", &at_first_server("'crash'"), &kill)).0.verdict,
        Verdict::Valid
    );
    let (wiped, _) = traced(&*load("", &at_first_server("'wipe'"), &kill));
    assert_eq!(finding(&wiped).property, "linearizability");
}

#[test]
fn faults_can_hit_the_server_that_has_announced_that_it_leads() {
    let fault = at_first_server("'pause'").replace("'n1'", "'leader'");
    let (_, trace) = traced(&*load("", &fault, &["programs.leader=as primary"]));
    assert!(trace.contains("FAULT pause n1"));
}

#[test]
fn the_end_of_a_server_is_reported_with_its_last_lines() {
    let server = "programs.server='cat {data}/greeting; exit 3'";
    let sets = [
        server,
        "programs.files.name='{name}'",
        "programs.setup='sed s/^/hello-/ {data}/name > {data}/greeting'",
    ];
    let (report, _) = traced(&*load("", "", &sets));
    assert_eq!(
        finding(&report).what,
        "the command on n1 has ended with exit status: 3, after `hello-n1`\n  n1| hello-n1"
    );
    let (_, trace) =
        traced(&*load("", "", &[server, "programs.on_exit=restart", "converge_within=1s"]));
    assert!(trace.contains("n1  restarts (crash 5)"));
}

#[test]
fn a_silent_client_is_restarted_and_a_wrong_answer_is_explained() {
    let silent = load("", "", &["programs.client=sleep 999", "programs.timeout=2s"]);
    let (report, trace) = traced(&*silent);
    assert!(silent.warnings()[0].ends_with("and flush?"), "{:?}", silent.warnings());
    assert!(report.stats.ops_info >= 9 && trace.contains("has not answered in time"));
    let (report, _) = traced(&*load(
        "",
        "",
        &[r#"programs.client='read line; echo "{ }"; echo "{type: ok}"; sleep 9'"#],
    ));
    assert!(finding(&report).what.contains("prints {type: ok}: "), "{}", finding(&report).what);
}

#[test]
fn mistakes_are_named_before_the_first_run() {
    let invalid = [
        ("{idx}", "", "store.toml:9: settings: server: `{idx}` is not a placeholder"),
        ("'", "", "a quote is not closed"),
        ("", "programs.client={ kind = 'http', prot = 1 }", "unknown field `prot`"),
        ("", "programs.files={ '../x' = '' }", "is not inside the data folder"),
        ("", "cluster.clients=0", "no clients"),
    ];
    for (option, set, expected) in invalid {
        let error = try_load(option, "", &[set][..usize::from(!set.is_empty())]).unwrap_err();
        assert!(error.contains(expected), "{error}");
    }
    let missing = [
        ("programs.server=no-such-program", "`no-such-program` does not exist"),
        ("programs.packages={ store = '/no/such.jar' }", "run `apt install store`"),
    ];
    for (set, expected) in missing {
        let error = load("", "", &[set]).check_machine().unwrap_err();
        assert!(error.contains(expected), "{error}");
    }
    assert_eq!(load("", "", &[]).check_machine(), Ok(()));
}

#[test]
fn a_wrong_port_is_explained() {
    let case = load("", "", &["programs.client=http"]);
    case.run(Seed(0), &Script::DRAWN, None);
    let expected = "n1 listens on 10.0.0.1:7000; a client was refused at port 8080";
    assert!(case.warnings()[0].ends_with(expected), "{:?}", case.warnings());
}

#[test]
fn a_disk_fault_without_an_error_does_not_excuse_the_end_of_a_server() {
    let case = load(
        "",
        &at_first_server("'fail-sync'"),
        &["programs.server='sleep 7'", "cluster.servers=1"],
    );
    assert_eq!(finding(&traced(&*case).0).property, "panic");
}
