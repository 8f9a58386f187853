//! The report on a failing run.

use super::{Singles, case, failing_run};
use crate::case::ProtocolEntry;
use crate::report::{explanation, write_failure, write_run};
use crate::run::{Finding, Script, Verdict};
use crate::shrink::{shrink, shrink_report};
use crate::world::TraceDetail;
use splitbrain_core::{Seed, Time};
use std::fs;

const CRASHES: &str =
    "[[nemesis]]\nfault = 'crash'\nevery = '1s'\nlasting = '100ms'\nvictims = 'one'";

#[test]
fn the_report_on_a_shrunk_run_shows_the_counterexample() {
    let case = case("forget", CRASHES);
    let (report, finding) = failing_run(&*case);
    let script = report.script();
    let property = &finding.property;
    let shrunk = shrink(&*case, Seed(1), &script, property, 100_000, &mut |_, _| {}).unwrap();
    let folder = tempfile::tempdir().unwrap();
    let written = write_run(folder.path(), &*shrunk.case, shrunk.seed, &shrunk.script);
    let written = written.unwrap().expect("this run must fail");
    let page = fs::read_to_string(folder.path().join("run.html")).unwrap();
    assert!(page.contains("\"marks\":[{\"operation\":"), "the read must be marked");
    assert!(page.contains("Read -> Value(None)"), "the operations must be described");
    assert!(page.contains(">Wrong answer: read -&gt; absent at n1. At that time, value is 12."));
    assert!(page.contains("Without the crash of n1 or the operation, nothing"));
    let old_page = fs::read_to_string(folder.path().join("history.html")).unwrap();
    assert_eq!(page, old_page, "links to the earlier name still work");
    let text = fs::read_to_string(folder.path().join("report.txt")).unwrap();
    assert!(text.contains(&written.explanation));
    let text = text.replace(&folder.path().display().to_string(), "FOLDER");
    insta::assert_snapshot!(text, @r"
    test: s

    seed 1, 35ms in the safety phase
    1 server; messages take 5ms 500us; syncs take 1ms 250us

    faults:
            34ms for        1ms: crash n1

         time  n1
       0.000s  * p0 invokes Write(12), * p0 ok Written
       0.034s  == crash n1 =======================================================================================
       0.035s  == healed: no more faults from here on ============================================================
       0.035s  restarts
       0.045s  *1 p0 invokes Read
       0.046s  *1 p0 ok Value(None)
       0.046s  !! linearizability !!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!
          end  holds None

    linearizability at 0.046s: no order of these operations is legal (marked *1 above; other mentioned operations are marked *)
      at 0.000s, after 1 operation in any order, value is 12,
         last changed by write 12 by p0 (0.000s..0.000s)
      1. read -> absent by p0 (0.045s..0.046s)
    no operation can come first: value is 12, but
      1 needs value absent, which was only true at first

    the same run without `crash n1` at 34ms violates nothing
      first difference at 0.035s: `n1  restarts (crash 1)` in this run, `n1  p0 invokes Read` in the other run

    replay: splitbrain replay FOLDER/replay.json
    ");
}

#[test]
fn a_panic_of_an_invariant_or_a_checker_has_a_folder_and_a_replay() {
    for quirk in ["panic", "panicking-invariant", "panicking-checker"] {
        let case = case(quirk, "");
        let folder = tempfile::tempdir().unwrap();
        let written = write_failure(folder.path(), &*case, Seed(1)).unwrap();
        let replay = written.expect("this run must fail").replay;
        let text = fs::read_to_string(&replay).unwrap();
        let (replayed, replay) =
            ProtocolEntry::of::<Singles>().load_replay(&text, &replay).unwrap();
        let again = replayed.run(replay.seed, &replay.script, None);
        assert_eq!(again.verdict, Verdict::Invalid(replay.finding), "{quirk}");
        assert_eq!(again.digest, replay.digest, "{quirk}");
    }
}

/// The timeline of a long run shows only the operations in the counterexample, even if they are
/// old.
#[test]
fn the_timeline_of_a_long_run_starts_at_the_counterexample() {
    let case = case("forget", CRASHES);
    let (report, _) = failing_run(&*case);
    insta::assert_snapshot!(explanation(&*case, &report), @r"
         time  n1
       1.308s  * p0 invokes Write(12), * p0 ok Written
       1.342s  == crash n1 =======================================================================================
       1.442s  restarts
       1.569s  *1 p0 invokes Read
       1.569s  *1 p0 ok Value(None)
       2.746s  == crash n1 =======================================================================================
       2.846s  restarts
       4.037s  == crash n1 =======================================================================================
       4.137s  restarts
       5.000s  == healed: no more faults from here on ============================================================
       5.001s  !! linearizability !!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!
          end  holds Some(42)

    linearizability at 5.001s: no order of these operations is legal (marked *1 above; other mentioned operations are marked *)
      at 1.308s, after 13 operations in any order, value is 12,
         last changed by write 12 by p0 (1.308s..1.308s)
      1. read -> absent by p0 (1.569s..1.569s)
    no operation can come first: value is 12, but
      1 needs value absent, which was only true at first
    ");
}

#[test]
fn shrinking_a_report_gives_the_same_result_as_shrinking_its_script() {
    let case = case("forget", CRASHES);
    let (report, finding) = failing_run(&*case);
    let from_report = shrink_report(&*case, &report, 100_000, &mut |_, _| {}).unwrap();
    let script = report.script();
    let property = &finding.property;
    let from_script = shrink(&*case, Seed(1), &script, property, 100_000, &mut |_, _| {}).unwrap();
    assert_eq!(from_report.script, from_script.script);
    assert_eq!(from_report.finding, from_script.finding);
    assert_eq!((from_report.runs, from_report.steps), (from_script.runs, from_script.steps));
}

#[test]
fn a_report_whose_script_does_not_reproduce_the_failure_is_not_shrunk() {
    let case = case("none", "");
    let mut report = case.run(Seed(1), &Script::DRAWN, Some(TraceDetail::Notes));
    report.verdict = Verdict::Invalid(Finding {
        property: "determinism".to_owned(),
        what: String::new(),
        at: Time::ZERO,
    });
    assert!(shrink_report(&*case, &report, 10_000, &mut |_, _| {}).is_none());
}
