//! Faults wait for observed probes. The server has a bug that shows only during one sync.

use crate::support::{FOLDER, python};
use splitbrain::Seed;
use splitbrain::campaign::{Campaign, Hooks};
use splitbrain::case::Case;
use splitbrain::replay::Replay;
use splitbrain::run::{Report, Script, Verdict};
use splitbrain::shrink::shrink_report;
use splitbrain_programs::PROTOCOL;
use std::path::Path;

const BUG: &str = "the snapshot is empty";

/// `option` is for the server. `timing` has the keys that say when it crashes.
fn try_load(option: &str, timing: &str, sets: &[String]) -> Result<Box<dyn Case>, String> {
    let python = python();
    let text = format!(
        "summary = 'a store compacts its journal'
        protocol = 'programs'
        duration = '2s'
        cluster = {{ servers = 1, clients = 1 }}
        workload = {{ think = '20ms' }}
        [programs]
        server = '{python} -S {FOLDER}/compacting.py {{data}} {option}'
        client = '{python} -S {FOLDER}/../../../../examples/programs/client.py {{ip1}}'
        [[nemesis]]
        fault = 'crash'
        victims = 'one'
        lasting = '100ms'
        {timing}"
    );
    let case = PROTOCOL.load("compacting", &text, Path::new("compacting.toml"), sets);
    case.map_err(|error| error.to_string())
}

fn crash_when(probe: &str) -> String {
    format!("at = '1ms'\nwhen = '{probe}'")
}

fn run(option: &str, timing: &str) -> (Box<dyn Case>, Report) {
    let case = try_load(option, timing, &[]).unwrap();
    let report = case.run(Seed(0), &Script::DRAWN, None);
    (case, report)
}

fn assert_shows_bug_and_replays(case: &dyn Case, report: &Report) {
    let Verdict::Invalid(finding) = &report.verdict else { panic!("{}", report.verdict) };
    assert!(finding.what.contains(BUG), "{}", finding.what);

    let text = case.replay_json(report, finding).unwrap();
    let (loaded, Replay { seed, script, .. }) =
        PROTOCOL.load_replay(&text, Path::new("replay.json")).unwrap();
    let again = loaded.run(seed, &script, None);
    assert_eq!((again.digest, &again.verdict), (report.digest, &report.verdict));
}

#[test]
fn a_crash_at_a_log_line_or_inside_a_sync_finds_the_bug_and_is_replayed() {
    for probe in ["log: has compacted * keys", "fsync starts: snapshot"] {
        let (case, report) = run("", &crash_when(probe));
        assert_shows_bug_and_replays(&*case, &report);
    }
}

#[test]
fn a_crash_after_the_sync_or_of_the_fixed_server_is_harmless() {
    for (option, probe) in [("", "fsync ends: snapshot"), ("--fixed", "log: has compacted")] {
        let (_, report) = run(option, &crash_when(probe));
        assert_eq!((report.verdict, report.stats.crashes), (Verdict::Valid, 1), "{probe}");
    }
}

#[test]
fn waiting_for_a_probe_does_not_change_the_run() {
    let (case, observed) = run("", &crash_when("log: snapshot"));
    assert_eq!(observed.stats.crashes, 0, "only probes of other kinds have this text");
    assert_eq!(case.run(Seed(0), &observed.script(), None).digest, observed.digest);
}

#[test]
fn an_unknown_kind_of_probe_is_refused() {
    let error = try_load("", &crash_when("fsync: snapshot"), &[]).unwrap_err();
    assert!(error.contains("fsync starts"), "{error}");
}

#[test]
fn a_search_finds_the_moment_by_itself() {
    let case = try_load("", "every = '1s'", &[]).unwrap();
    let campaign = Campaign { seeds: 0..40, stop_at_first: true, ..Campaign::default() };
    let failures = campaign.hunt(&*case, Hooks::none()).summary.failures;
    assert!(failures.first().is_some_and(|(_, found)| found.what.contains(BUG)), "{failures:?}");
}

#[test]
fn the_failure_of_a_strike_is_replayed_and_shrunk() {
    // With other kinds, the store also fails at zeros in its journal.
    let timing = "every = '1s'\nunsynced = 'lost'";
    let case = try_load("", timing, &["strikes='1/3'".to_owned()]).unwrap();
    let mut reports = (0..40).map(|seed| case.run(Seed(seed), &Script::DRAWN, None));
    let report = reports.find(|report| matches!(report.verdict, Verdict::Invalid(_))).unwrap();
    assert!(report.faults.iter().any(|fault| fault.at.0.subsec_micros() % 1000 != 0));
    assert_shows_bug_and_replays(&*case, &report);
    let shrunk = shrink_report(&*case, &report, 500_000, &mut |_, _| {}).unwrap();
    assert!(shrunk.decisions() < report.script().decisions());
}
