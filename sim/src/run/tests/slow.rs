//! Shrinking and explaining slow runs. The engine is the kernel, but declares a high cost.

use super::outside_engine::{Minimal, RUNS};
use super::{Singles, failing_run};
use crate::Seed;
use crate::case::{Case, ProtocolEntry, Report, RunSize};
use crate::parallel::with_threads;
use crate::report::{proven_cause, run_page, write_report_into, write_report_within};
use crate::run::{Script, Verdict};
use crate::shrink::{
    FailureShape, Limits, Shrunk, shrink_report, shrink_report_within, simplify_within,
};
use crate::world::TraceDetail;
use serde_json::{Value, json};
use std::fs;
use std::path::Path;

/// The cost of one operation. A run has about 200.
const COST: u64 = 300_000;

const TRACED: Option<TraceDetail> = Some(TraceDetail::Everything);

/// The server forgets its writes. Only the crash shows this, and the pauses do not matter.
const FAULTS: &str = "[[nemesis]]\nfault = 'pause'\nevery = '3s'\nlasting = '50ms'\nvictims = 'n1'\n\
    [[nemesis]]\nfault = 'crash'\nevery = '2s'\nfrom = '9s'\nlasting = '100ms'\nvictims = 'n1'";

fn slow_case(quirk: &str) -> Box<dyn Case> {
    case_of::<COST>(quirk)
}

fn case_of<const STEPS: u64>(quirk: &str) -> Box<dyn Case> {
    let text = format!(
        "summary = 's'\nprotocol = 'singles'\nduration = '20s'\ncluster = {{ servers = 1 }}\n\
         settings = {{ quirk = '{quirk}' }}\nworkload = {{ think = '100ms' }}\n{FAULTS}"
    );
    let entry = ProtocolEntry::on::<Singles, Minimal<STEPS>>();
    entry.load("test", &text, Path::new("test.toml"), &[]).unwrap()
}

/// Returns the result and the number of runs that it has taken.
fn counting<R>(work: impl FnOnce() -> R) -> (R, u64) {
    let before = RUNS.get();
    (with_threads(1, work), RUNS.get() - before)
}

/// Shrinks with the cost of three full runs.
fn shrunk(case: &dyn Case, report: &Report) -> Shrunk {
    shrink_report(case, report, 3 * report.stats.ops_invoked * COST, &mut |_, _| {}).unwrap()
}

fn traced(shrunk: &Shrunk) -> Report {
    shrunk.case.run(shrunk.seed, &shrunk.script, TRACED)
}

const PROVEN: &str = "Without the crash of n1, nothing is violated. \
    Of 4 other seeds, 4 failed with the fault, and none without it.";

#[test]
fn a_few_runs_find_and_prove_the_cause_with_any_number_of_threads() {
    let case = slow_case("forget");
    let (report, _) = failing_run(&*case);
    assert!(report.faults.len() > 8 && report.stats.ops_invoked > 100);
    let (small, runs) = counting(|| shrunk(&*case, &report));
    assert_eq!(runs, small.runs, "no run is repeated or dropped");
    let size = RunSize::of(&*small.case, &small.script);
    assert!(size.faults == 1 && size.operations <= Some(2), "{size:?}");
    assert_eq!(proven_cause(&*small.case, &traced(&small)).unwrap(), PROVEN);
    let other = with_threads(5, || shrunk(&*case, &report));
    assert_eq!((other.script, other.runs, other.steps), (small.script, small.runs, small.steps));
}

#[test]
fn saving_and_grouping_a_slow_run_repeat_nothing() {
    let (case, folder) = (slow_case("forget"), tempfile::tempdir().unwrap());
    let report = case.run(Seed(1), &Script::DRAWN, TRACED);
    let (_, runs) = counting(|| write_report_into(folder.path(), &*case, &report).unwrap());
    let page = || fs::read_to_string(folder.path().join("run.html")).unwrap();
    assert!(
        runs == 0 && page().contains(&format!("splitbrain shrink {}", folder.path().display()))
    );
    let (shape, runs) = counting(|| FailureShape::of(&*case, Seed(1), "linearizability").unwrap());
    assert!(runs == 1 && shape.faults.iter().any(|fault| fault.kind == "crash"), "{shape}");

    let explained = shrunk(&*case, &report).explaining(&*case, &report).unwrap();
    let (_, runs) = counting(|| write_report_into(folder.path(), &*explained, &report).unwrap());
    let words = proven_cause(&*explained, &report).unwrap();
    assert!(words.starts_with("Without the crash of n1, nothing is violated. Shrinking has"));
    assert!(runs == 0 && page().contains(&words));
    assert!(fs::read_to_string(folder.path().join("report.txt")).unwrap().contains(&words));
}

#[test]
fn the_replay_file_keeps_the_proof_for_exactly_its_run() {
    let case = slow_case("forget");
    let small = shrunk(&*case, &failing_run(&*case).0);
    let file = small.case.replay_json(&traced(&small), &small.finding).unwrap();
    let file: Value = serde_json::from_str(&file).unwrap();
    let replayed = |pointer: &str, value: Value| {
        let mut file = file.clone();
        *file.pointer_mut(pointer).unwrap() = value;
        let loaded = case.load_replay(&file.to_string(), Path::new("replay.json"));
        let (case, replay) = loaded.map_err(|error| error.to_string())?;
        let report = case.run(replay.seed, &replay.script, TRACED);
        Ok::<_, String>((case, report))
    };
    let (same, report) = replayed("/name", json!("test")).unwrap();
    assert!(String::from_utf8(run_page(&*same, &report)).unwrap().contains(PROVEN));

    let (changed, report) = replayed("/cause/digest", json!("0123456789abcdef")).unwrap();
    let Verdict::Invalid(finding) = &report.verdict else { panic!("{}", report.verdict) };
    assert_eq!(proven_cause(&*changed, &report), None);
    assert!(!changed.replay_json(&report, finding).unwrap().contains("\"cause\""));

    let (alone, report) = replayed("/cause/failing_seeds", json!(0)).unwrap();
    assert!(proven_cause(&*alone, &report).unwrap().contains("only shown for one seed"));
    let error = replayed("/cause/needed/0", json!(1)).unwrap_err();
    assert!(error.contains("cause: 1 is no position of a fault: expected less than 1"), "{error}");
}

#[test]
fn a_stopped_search_says_how_little_it_has_tested_and_can_be_continued() {
    let case = slow_case("forget");
    let (report, _) = failing_run(&*case);
    let stopped_after = |runs: u64| {
        let before = RUNS.get();
        let limits = Limits { steps: u64::MAX, stop: &|| RUNS.get() >= before + runs };
        let (small, done) =
            counting(|| shrink_report_within(&*case, &report, limits, &mut |_, _| {}));
        assert_eq!(done, runs);
        small.unwrap()
    };
    let cause = |small: &Shrunk| proven_cause(&*small.case, &traced(small));
    assert_eq!(cause(&stopped_after(0)), None);
    let small = (1..10).map(stopped_after).find(|small| cause(small).is_some()).unwrap();
    assert!(cause(&small).unwrap().contains("Only one seed was tested"));
    let (small, runs) =
        counting(|| simplify_within(small, Limits::steps(u64::MAX), &mut |_, _| {}));
    assert_eq!((cause(&small).unwrap().as_str(), runs), (PROVEN, 8));
}

#[test]
fn faults_that_do_not_matter_are_not_blamed() {
    let case = slow_case("lie");
    let report = case.run(Seed(1), &Script::DRAWN, TRACED);
    let small = shrunk(&*case, &report);
    assert_eq!(
        proven_cause(&*small.case, &traced(&small)).unwrap(),
        "The violation needs no fault."
    );
    let words = proven_cause(&*small.explaining(&*case, &report).unwrap(), &report).unwrap();
    assert!(
        words.starts_with("The violation also happens without the injected faults."),
        "{words}"
    );
}

/// Steps do not limit the time of runs with few events, such as those of a service that starts slowly.
#[test]
fn a_stop_ends_the_search_for_the_cause_of_a_cheap_run() {
    let case = case_of::<1>("forget");
    let (report, folder) =
        (case.run(Seed(1), &Script::DRAWN, TRACED), tempfile::tempdir().unwrap());
    let before = RUNS.get();
    let stop = || RUNS.get() >= before + 3;
    let (_, runs) =
        counting(|| write_report_within(folder.path(), &*case, &report, &stop).unwrap());
    let page = fs::read_to_string(folder.path().join("run.html")).unwrap();
    assert!(runs == 3 && page.contains("was not finished"), "{runs}");
}
