//! Stalls as faults, the stacks of a service that hangs, and cores.

use super::{FOLDER, WEB, assert_contains, load, run, try_load};
use serde_json::{Value, json};
use splitbrain::Seed;
use splitbrain::case::{Case, Report, RunSize};
use splitbrain::report::{explanation, missed_stalls, violation_with_stalls};
use splitbrain::run::{Script, Unknown, Verdict};
use splitbrain::shrink::shrink_report;
use splitbrain::world::TraceDetail;
use std::path::Path;

const TRACED: Option<TraceDetail> = Some(TraceDetail::Everything);

/// `top` has further keys of the scenario, and `own` those of the service.
fn seats(top: &str, own: &str) -> Box<dyn Case> {
    load(&format!(
        "duration = '3s'\n{top}\n[services.shop]\ncommand = 'PYTHON {FOLDER}/systems/seats.py'\n\
         ready = {{ log = 'free' }}\n{own}"
    ))
}

fn stalls_of(case: &dyn Case, report: &Report) -> usize {
    RunSize::of(&*case.repeating(report).unwrap(), &report.script()).stalls
}

/// Returns the first run for which `is_wanted` holds. Some seeds have no stalls.
fn first_run(case: &dyn Case, is_wanted: impl Fn(&Report) -> bool) -> Report {
    (0..30).map(|seed| case.run(Seed(seed), &Script::DRAWN, None)).find(is_wanted).unwrap()
}

#[test]
fn a_race_is_replayed_and_shrunk_to_one_stall() {
    let case = seats("", "fail_on_log = 'twice'");
    let is_large = |it: &Report| it.verdict != Verdict::Valid && stalls_of(&*case, it) > 5;
    let report = first_run(&*case, is_large);
    let Verdict::Invalid(finding) = &report.verdict else { panic!("{}", report.verdict) };
    let path = Path::new("replay.json");
    let (large, replay) =
        case.load_replay(&case.replay_json(&report, finding).unwrap(), path).unwrap();
    let again = large.run(replay.seed, &replay.script, TRACED);
    assert_eq!((again.digest, &again.verdict), (report.digest, &report.verdict));
    let text = explanation(&*large, &again);
    assert_contains(&text, &format!("{} stalls of threads", stalls_of(&*case, &report)));
    assert!(!text.contains("== stall"), "{text}");

    let shrunk = shrink_report(&*case, &report, 8_000_000, &mut |_, _| {}).unwrap();
    assert_eq!(RunSize::of(&*shrunk.case, &shrunk.script).describe(", "), "1 stall");
    let small = shrunk.case.run(shrunk.seed, &shrunk.script, TRACED);
    let words = violation_with_stalls(&*shrunk.case, &small).unwrap();
    assert!(words.starts_with("with one stall of ") && words.ends_with("sold twice`"), "{words}");
    assert_contains(&explanation(&*shrunk.case, &small), "== stall thread `");
    assert_eq!(missed_stalls(&*shrunk.case, &small), None);

    let file = shrunk.case.replay_json(&small, &shrunk.finding).unwrap();
    let file: Value = serde_json::from_str(&file).unwrap();
    let with = |key: &str, value: Value| {
        let mut file = file.clone();
        *file.pointer_mut(&format!("/service_faults/0/{key}")).unwrap() = value;
        case.load_replay(&file.to_string(), path).map_err(|error| error.to_string())
    };
    let (rebuilt, replay) = with("fault/stall/site/address", json!(u64::MAX)).unwrap();
    let other = rebuilt.run(replay.seed, &replay.script, None);
    assert_eq!(other.verdict, Verdict::Valid);
    assert_contains(&missed_stalls(&*rebuilt, &other).unwrap(), "has never happened");
    for (key, value, expected) in [
        ("fault/stall/visit", json!(0), "visit: expected at least 1"),
        ("fault/stall/node", json!("n9"), "n9 does not exist"),
        ("lasting", json!("0s"), "lasting: expected more than 0s"),
        ("lasting", json!("2m"), "lasting: 2m is too long"),
        ("at", json!("1h"), "at: "),
    ] {
        assert_contains(&with(key, value).unwrap_err(), &format!("service_faults[0]: {expected}"));
    }
}

#[test]
fn the_keys_turn_stalls_off_and_limit_them() {
    let case = seats("[require]\nfaults = 1", "");
    let report = first_run(&*case, |it| stalls_of(&*case, it) > 0);
    assert!(matches!(report.verdict, Verdict::Unknown(Unknown::Vacuous(_))), "{}", report.verdict);
    let longest = |top, own| {
        let case = seats(top, own);
        let trace = case.run(report.seed, &Script::DRAWN, TRACED).trace.unwrap();
        let stalls = trace.lines().filter(|line| line.contains("FAULT stall"));
        let lasting = |line: String| {
            let text = line.rsplit_once(", for ").unwrap().1.replace(" [shop]", "");
            splitbrain::Span::try_from(text).unwrap().0.as_millis()
        };
        stalls.map(lasting).max()
    };
    assert_eq!(longest("stalls = false", ""), None);
    assert_eq!(longest("stalls = true", "stalls = false"), None);
    assert!(matches!(longest("stalls = false", "stalls = { longest = '2ms' }"), Some(..=2)));
}

#[test]
fn wrong_keys_for_threads_name_their_lines() {
    for (tables, expected) in [
        ("stalls = 1", "5: invalid type: integer `1`, expected true, false or a table"),
        ("stalls = { longest = '2m' }", "5: longest: 2m is out of range: expected 1ms to 1m"),
        ("cores = 65", "5: services.web.cores: 65 is out of range: expected 1 to 64"),
        (
            "[services.b]\ncommand = 'true'\njob = true\nstalls = true",
            "8: services.b.stalls: a job",
        ),
        ("[drivers.d]\ncommand = 'true'\nstalls = true", "7: unknown field `stalls`"),
    ] {
        assert_contains(&try_load(&format!("{WEB}{tables}")).unwrap_err(), expected);
    }
}

#[test]
fn programs_see_the_cores_of_their_service() {
    let script = "echo nproc $(nproc); echo online $(getconf _NPROCESSORS_ONLN); \
                  echo info $(grep -c ^processor /proc/cpuinfo); \
                  taskset -c 0,2,7 grep Cpus_allowed_list /proc/self/status; \
                  taskset -c 3 true || echo refused; echo done; sleep 100";
    let service =
        format!("[services.a]\ncores = 3\nready = {{ log = 'done' }}\ncommand = '{script}'");
    let case = load(&format!("duration = '10ms'\n{service}"));
    let trace = case.run(Seed(0), &Script::DRAWN, TRACED).trace.unwrap();
    let log = trace.lines().collect::<Vec<_>>().join("\n");
    for expected in ["nproc 3", "online 3", "info 3", "Cpus_allowed_list: 0,2\n", "a  refused"] {
        assert_contains(&log, expected);
    }
}

#[test]
fn the_report_of_a_service_that_stops_answering_has_its_threads() {
    let tables = "duration = '1s'\nconverge_within = '1s'\n[services.web]\ncommand = 'sleep 100'\n\
                  [drivers.d]\ncommand = 'sleep 100'";
    run(tables).violates("convergence");
    let case = load(tables);
    let report = case.run(Seed(0), &Script::DRAWN, TRACED);
    let folder = tempfile::tempdir().unwrap();
    let saved = splitbrain::report::write_report(folder.path(), &*case, &report).unwrap().unwrap();
    assert_contains(&saved.explanation, "the threads at this time:");
    let stacks = std::fs::read_to_string(saved.folder.join("stacks.txt")).unwrap();
    assert_contains(&stacks, "1 thread of sleep on web waits");
    assert!(!stacks.contains(" on d "), "{stacks}");
}
