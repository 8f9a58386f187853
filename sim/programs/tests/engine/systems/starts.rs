//! Seeds share the start of a system, and runs continue from snapshots.

use super::{assert_contains, load, try_load};
use splitbrain::Seed;
use splitbrain::campaign::{Campaign, Hooks};
use splitbrain::case::{Case, Report};
use splitbrain::replay::Continuations;
use splitbrain::report::{continue_failure, run_page, with_curve};
use splitbrain::run::{Script, Verdict};
use splitbrain::world::TraceDetail;
use std::path::Path;
use std::sync::Mutex;

/// Makes enough calls for a snapshot to be worth its cost.
const WORK: &str = "dd if=/dev/zero of=/dev/null bs=1 count=3000";

fn traced(case: &dyn Case, seed: u64) -> Report {
    case.run(Seed(seed), &Script::DRAWN, Some(TraceDetail::Everything))
}

/// The first line of a trace that has this text, with its position.
fn line_with(report: &Report, text: &str) -> (usize, String) {
    let mut lines = report.trace.as_ref().unwrap().lines().enumerate();
    lines.find(|(_, line)| line.contains(text)).unwrap_or_else(|| panic!("no `{text}`"))
}

#[test]
fn a_block_has_one_start_and_each_seed_its_own_run() {
    let random = "$(cat /proc/sys/kernel/random/uuid)";
    let service = format!(
        "[services.db]\ncommand = 'echo first {random}; sleep 2; echo later {random}; sleep 99'"
    );
    let values = |keys: &str, seed| {
        let report = traced(&*load(&format!("{keys}\n{service}")), seed);
        ["first", "later"].map(|text| line_with(&report, text).1)
    };
    let [second, third, next] = [1, 2, 8].map(|seed| values("", seed));
    assert!(
        second[0] == third[0] && second[1] != third[1] && second[0] != next[0],
        "{second:?} {third:?}"
    );
    assert_eq!(values("start.seeds = 1", 8), next);
    for keys in ["start.seeds = 1", "draw.'workload.think' = ['1s']"] {
        assert_ne!(values(keys, 1)[0], values(keys, 2)[0], "{keys}");
    }
    assert_contains(
        &try_load(&format!("start.seeds = 0\n{service}")).unwrap_err(),
        "expected 1 to 10000",
    );
}

#[test]
fn the_last_seed_of_a_block_has_faults_in_its_start() {
    let tables = "[services.db]\ncommand = 'sleep 1; echo listening; sleep 99'\nready.log = 'listening'\n\
        [drivers.test]\ncommand = 'sleep 0.1; echo testing; false'\n\
        [[nemesis]]\nfault = 'pause'\nvictims = 'db'\nat = '0s'\nlasting = '500ms'";
    let order =
        |report: &Report| ["listening", "pause db", "testing"].map(|it| line_with(report, it).0);
    let case = load(tables);
    let report = traced(&*case, 7);
    let [listening, pause, testing] = order(&report);
    assert!(pause < listening && listening < testing);
    for other in [traced(&*case, 6), traced(&*load(&format!("start.faults = false\n{tables}")), 7)]
    {
        assert!(order(&other).is_sorted());
    }
    let Verdict::Invalid(finding) = &report.verdict else { panic!("{}", report.verdict) };
    let text = case.replay_json(&report, finding).unwrap();
    let (case, replay) = case.load_replay(&text, Path::new("replay.json")).unwrap();
    assert_eq!(case.run(replay.seed, &replay.script, None).digest, report.digest);
}

#[test]
fn a_campaign_runs_one_setup_for_a_block_and_has_the_results_of_single_runs() {
    let folder = tempfile::tempdir().unwrap();
    let marker = folder.path().join("marker");
    let case = load(&format!(
        "duration = '2s'\nstart.seeds = 4\nworkload.think = '200ms'\n\
        [services.web]\nsetup = 'test -e {} && {WORK}'\ncommand = 'WEB'\n\
        [drivers.get]\ncommand = 'CURL web/name; true'\n\
        [[nemesis]]\nfault = 'crash'\nvictims = 'web'\nevery = '1s'\nlasting = '100ms'",
        marker.display()
    ));
    std::fs::write(&marker, "").unwrap();
    let (together, digests) =
        (Mutex::new(Vec::new()), [1, 2, 3].map(|seed| traced(&*case, seed).digest));
    let on_report = |report: &Report| {
        together.lock().unwrap().push(report.digest);
        // Each further setup would fail.
        _ = std::fs::remove_file(&marker);
    };
    let summary = Campaign { seeds: 1..4, ..Campaign::default() }
        .run(&*case, Hooks { on_report: &on_report, ..Hooks::none() });
    assert_eq!((summary.valid, &together.lock().unwrap()[..]), (3, &digests[..]));
    assert!(matches!(traced(&*case, 2).verdict, Verdict::Invalid(_)));
}

/// The check at 4 s fails if and only if the server is down then.
fn two_crashes(first_step: &str) -> Box<dyn Case> {
    load(&format!(
        "stalls = false\n[services.web]\ncommand = 'WEB'\n[services.other]\ncommand = 'sleep 99'\nready.command = 'true'\n\
        [drivers.get]\ncommand = '{first_step} && sleep 4 && CURL web/name'\n\
        [[nemesis]]\nfault = 'crash'\nvictims = 'other'\nat = ['1s', '1500ms', '2s', '3s']\nlasting = '100ms'\n\
        [[nemesis]]\nfault = 'crash'\nvictims = 'web'\nat = '2500ms'\nlasting = '3s'"
    ))
}

#[test]
fn the_runs_of_a_search_skip_what_they_have_in_common() {
    let folder = tempfile::tempdir().unwrap();
    let marker = folder.path().join("marker");
    std::fs::write(&marker, "").unwrap();
    // Without the marker, a run that begins again is valid.
    let case = two_crashes(&format!("test -e {} || exit 0; {WORK}", marker.display()));
    let report = traced(&*case, 0);
    let mut failing = Vec::new();
    let mut on_moment = |moment: Continuations| {
        failing.push(moment.failing);
        if failing.len() == 3 {
            std::fs::remove_file(&marker).unwrap();
        }
    };
    splitbrain::parallel::with_threads(1, || {
        continue_failure(&*case, &report, 1, &|| false, &mut on_moment)
    });
    assert!(failing[3..].contains(&1), "{failing:?}");
    assert_eq!(traced(&*case, 0).verdict, Verdict::Valid);
}

#[test]
fn the_curve_of_continuations_has_its_step_at_the_cause() {
    let case = two_crashes("true");
    let report = traced(&*case, 0);
    let curve = continue_failure(&*case, &report, 2, &|| false, &mut |_| {}).unwrap();
    let step = "between 2.500s and 2.501s: from 0 to 2 of 2 continuations";
    assert_contains(&curve.describe(), step);
    let Verdict::Invalid(finding) = &report.verdict else { panic!("{}", report.verdict) };
    let text = with_curve(&*case, Seed(0), &curve).unwrap().replay_json(&report, finding).unwrap();
    let (stored, _) = case.load_replay(&text, Path::new("replay.json")).unwrap();
    assert_contains(&String::from_utf8(run_page(&*stored, &report)).unwrap(), step);
    let wrong =
        case.load_replay(&text.replace("\"runs\": 2", "\"runs\": 1"), Path::new("replay.json"));
    assert_contains(&wrong.unwrap_err().to_string(), "continuations: expected");
}
