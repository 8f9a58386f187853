//! Stalls find the races of `examples/races`, and blame no correct version.

use super::{assert_contains, load, run};
use crate::runtimes::build;
use crate::support::is_installed;
use splitbrain::Seed;
use splitbrain::case::Case;
use splitbrain::run::{Script, Unknown, Verdict};

const EXAMPLE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../examples/races");

fn shop(server: &str, bug: &str, more: &str) -> Box<dyn Case> {
    load(&format!(
        "{more}\n[services.stock]\ncommand = '{server} {bug}'\n\
        [drivers.shop]\ncommand = 'PYTHON {EXAMPLE}/shop.py {{server}} {{duration_s}}'"
    ))
}

/// Each bug must show within a few seeds, and its stalls must repeat the run.
fn check(server: &str, bugs: &[&str]) {
    for bug in bugs {
        let case = shop(server, bug, "");
        let mut reports = (0..12).map(|seed| case.run(Seed(seed), &Script::DRAWN, None));
        let failure = reports.find(|report| report.verdict != Verdict::Valid).expect(bug);
        let Verdict::Invalid(finding) = &failure.verdict else { panic!("{:?}", failure.verdict) };
        let symptom = if bug.starts_with("deadlock") { "timed out" } else { "get the last item" };
        assert_contains(&finding.what, symptom);
        let replay = case.repeating(&failure).unwrap().run(failure.seed, &failure.script(), None);
        assert_eq!((replay.digest, replay.verdict), (failure.digest, failure.verdict), "{bug}");
    }
    assert_eq!(
        shop(server, "none", "duration = '3s'").run(Seed(0), &Script::DRAWN, None).verdict,
        Verdict::Valid
    );
}

#[test]
fn races_in_go_are_found() {
    if is_installed("go") {
        let source = format!("{EXAMPLE}/stock.go");
        let server = build("stock-go", &["go", "build", "-ldflags=-s -w", "-o", "OUT", &source]);
        check(&server, &["two-halves"]);
    }
}

#[test]
fn races_in_java_are_found() {
    if is_installed("javac") {
        let classes =
            build("stock-java", &["javac", "-d", "OUT", &format!("{EXAMPLE}/Stock.java")]);
        check(&format!("java -cp {classes} Stock"), &["two-halves"]);
    }
}

#[test]
fn races_in_cpp_and_rust_are_found() {
    let source = format!("{EXAMPLE}/stock.rs");
    check(&build("stock-rs", &["rustc", "--edition=2024", "-o", "OUT", &source]), &["deadlock"]);
    if is_installed("g++") {
        let server =
            build("stock-cc", &["g++", "-O2", "-s", "-o", "OUT", &format!("{EXAMPLE}/stock.cc")]);
        check(&server, &["logged", "two-halves"]);
    }
}

#[test]
fn a_loop_that_may_wait_for_another_thread_has_no_verdict() {
    if is_installed("cc") {
        let server = build("spins-unknown", &["cc", "-o", "OUT", "spins.c"]);
        let run = run(&format!(
            "programs.compute_max = '300ms'\n[services.db]\ncommand = '{server} hashing'"
        ));
        assert!(matches!(run.verdict, Verdict::Unknown(Unknown::GaveUp(_))), "{:?}", run.verdict);
    }
}

#[test]
fn traps_leave_the_handler_of_a_program_in_place() {
    if is_installed("cc") {
        let server = build("spins-traps", &["cc", "-o", "OUT", "spins.c"]);
        let case = load(&format!("duration = '2s'\n[services.db]\ncommand = '{server} traps'"));
        for seed in 0..8 {
            assert_eq!(case.run(Seed(seed), &Script::DRAWN, None).verdict, Verdict::Valid);
        }
    }
}
