//! Tests of campaigns: classification of failures, saving and resuming, and the messages of failing
//! tests.

use proptest::prelude::*;
use proptest::sample::Index;
use splitbrain::Seed;
use splitbrain::campaign::{Campaign, Hooks, Probe, ResumeError, SavedCampaign, Summary};
use splitbrain::case::Case;
use splitbrain_catalog::load;
use std::fs;
use std::num::NonZeroU64;
use std::ops::ControlFlow;
use std::path::Path;
use std::process::Command;
use std::sync::LazyLock;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use tempfile::{TempDir, tempdir};

/// A scenario with valid seeds, inconclusive seeds and several distinct failures.
fn bully_with(loss: &str) -> Box<dyn Case> {
    let nemesis = "nemesis=[\
        {fault='partition', every='15s', lasting=['100ms', '600ms']}, \
        {fault='crash', every='9s', lasting=['50ms', '1s'], victims='minority'}, \
        {fault='pause', every='9s', lasting=['50ms', '1s'], victims='one'}]";
    let loss = format!("network.loss={loss}");
    let sets =
        [nemesis, "checks.skip=[]", "require.faults=4", "require.dropped_by_partition=0", &loss];
    load("bully/partition-heals", &sets.map(str::to_owned)).unwrap()
}

static CASE: LazyLock<Box<dyn Case>> = LazyLock::new(|| bully_with("1/10"));

const SEEDS: u64 = 150;

fn campaign(jobs: usize) -> Campaign {
    Campaign { seeds: 7..7 + SEEDS, jobs, tell_apart: 10, ..Campaign::default() }
}

static WHOLE: LazyLock<Summary> = LazyLock::new(|| campaign(1).run(&**CASE, Hooks::none()));

/// Continues the campaign. Stops it after this many reports, like Ctrl-C, or after this many
/// rounds.
fn interrupted(campaign: &Campaign, so_far: Summary, reports: u64, rounds: u64) -> Summary {
    let stop = AtomicBool::new(false);
    let (reported, started) = (AtomicU64::new(0), AtomicU64::new(1));
    let hooks = Hooks {
        stop: &stop,
        on_report: &|_| {
            if reported.fetch_add(1, Relaxed) + 1 >= reports {
                stop.store(true, Relaxed);
            }
        },
        on_round: &|_| {
            if started.fetch_add(1, Relaxed) >= rounds {
                ControlFlow::Break(())
            } else {
                ControlFlow::Continue(())
            }
        },
    };
    campaign.resume(&**CASE, so_far, hooks)
}

#[test]
fn some_failures_are_classified() {
    let whole = &*WHOLE;
    assert!(whole.valid > 10 && whole.unknown > 10 && whole.invalid > 20, "{whole:?}");
    assert!(whole.distinct.len() > 1, "{:?}", whole.distinct);
    let classified: u64 = whole.distinct.iter().map(|distinct| distinct.seeds).sum();
    assert!(classified < whole.invalid, "only ten failures of each property are classified");
    for distinct in &whole.distinct {
        let first = whole.failures.iter().find(|(seed, _)| *seed == distinct.first);
        let (_, finding) = first.expect("the first seed is one of the failures");
        assert_eq!(finding.property, distinct.property);
    }
}

#[test]
fn the_number_of_jobs_does_not_change_the_result() {
    for jobs in [2, 3] {
        assert_eq!(*WHOLE, campaign(jobs).run(&**CASE, Hooks::none()));
    }
}

#[test]
fn failures_can_be_classified_after_the_campaign_and_in_several_parts() {
    let mut summary = Campaign { tell_apart: 0, ..campaign(2) }.run(&**CASE, Hooks::none());
    assert_eq!(summary.distinct, []);
    let calls = AtomicU64::new(0);
    let stop = || calls.fetch_add(1, Relaxed) > 100;
    assert!(!campaign(2).classify(&**CASE, &mut summary, &stop));
    assert_ne!(summary, *WHOLE);
    assert!(campaign(2).classify(&**CASE, &mut summary, &|| false));
    assert_eq!(summary, *WHOLE);
}

#[test]
fn a_stopped_search_for_distinct_failures_keeps_its_last_failure() {
    let campaign = Campaign { distinct: NonZeroU64::new(1), ..campaign(1) };
    let whole = campaign.run(&**CASE, Hooks::none());
    let stopped = interrupted(&campaign, Summary::empty(Seed(7)), whole.seeds, u64::MAX);
    assert_eq!((&stopped.failures, stopped.distinct.len()), (&whole.failures, 0));
    assert_eq!(campaign.resume(&**CASE, stopped, Hooks::none()), whole);
}

#[test]
fn a_campaign_stops_after_the_requested_number_of_distinct_failures() {
    let run = |distinct, jobs| {
        Campaign { distinct: NonZeroU64::new(distinct), ..campaign(jobs) }
            .run(&**CASE, Hooks::none())
    };
    let one = run(1, 1);
    assert_eq!((one.distinct.len(), one.invalid), (1, 1));
    assert_eq!(one.next_seed(), one.failures[0].0.0 + 1);
    let two = run(2, 1);
    assert_eq!(two.distinct.len(), 2);
    assert!(two.seeds < SEEDS && two.invalid > 1);
    let (last, _) = two.failures.last().unwrap();
    assert_eq!((two.next_seed(), two.distinct[1].first), (last.0 + 1, *last));
    assert_eq!(two, run(2, 2));
    let all = run(1_000_000, 2);
    let classified: u64 = all.distinct.iter().map(|distinct| distinct.seeds).sum();
    assert_eq!((all.seeds, classified), (SEEDS, all.invalid));
    assert_eq!(all.digest, WHOLE.digest, "classification must not change the runs");
}

/// In each seed, the same bug appears at another time and at other nodes.
#[test]
fn failures_at_other_times_and_nodes_are_not_distinct() {
    let case = bully_with("1/50");
    let campaign = Campaign { seeds: 0..100, distinct: NonZeroU64::new(5), ..Campaign::default() };
    let summary = campaign.run(&*case, Hooks::none());
    assert!(summary.invalid > 10, "{}", summary.invalid);
    let shapes: Vec<_> = summary.distinct.iter().map(|d| (d.property.as_str(), d.seeds)).collect();
    assert_eq!(shapes, [("split-brain", summary.invalid)]);
}

/// Saves a campaign after this many seeds. Returns the folder, the file in it and the summary.
fn saved_after(reports: u64) -> (TempDir, std::path::PathBuf, Summary) {
    let folder = tempdir().unwrap();
    let file = folder.path().join("campaign.json");
    let (saved, so_far) = SavedCampaign::open(&file, &campaign(1), &**CASE).unwrap();
    assert_eq!(so_far, Summary::empty(Seed(7)));
    let summary = interrupted(&campaign(1), so_far, reports, u64::MAX);
    saved.save(&summary).unwrap();
    (folder, file, summary)
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 12, ..ProptestConfig::default() })]

    /// Stops campaigns after any seed or round, on one or two threads, several times.
    #[test]
    fn a_resumed_campaign_has_the_same_result(
        ends in prop::collection::vec((1..SEEDS, 1_u64..4, 1_usize..3), 1..4),
        jobs in 1_usize..3,
    ) {
        let folder = tempdir()?;
        let file = folder.path().join("campaign.json");
        let mut before = 0;
        for (reports, rounds, jobs) in ends {
            let campaign = campaign(jobs);
            let (saved, so_far) = SavedCampaign::open(&file, &campaign, &**CASE).unwrap();
            prop_assert_eq!(so_far.seeds, before);
            let summary = interrupted(&campaign, so_far, reports, rounds);
            saved.save(&summary).unwrap();
            before = summary.seeds;
        }
        let campaign = campaign(jobs);
        let (saved, so_far) = SavedCampaign::open(&file, &campaign, &**CASE).unwrap();
        let summary = campaign.resume(&**CASE, so_far, Hooks::none());
        prop_assert_eq!(&summary, &*WHOLE);
        // Resuming a finished campaign does not change it.
        saved.save(&summary).unwrap();
        let (_, so_far) = SavedCampaign::open(&file, &campaign, &**CASE).unwrap();
        prop_assert_eq!(campaign.resume(&**CASE, so_far, Hooks::none()), summary);
        let files = fs::read_dir(folder.path())?.count();
        prop_assert_eq!(files, 1, "saving must not leave other files");
    }
}

/// The bytes of a valid file, and its summary.
static GOOD: LazyLock<(Vec<u8>, Summary)> = LazyLock::new(|| {
    let (_folder, file, summary) = saved_after(40);
    (fs::read(file).unwrap(), summary)
});

/// Opens a file with this content as a saved campaign.
fn open_bytes(bytes: &[u8]) -> Result<Summary, ResumeError> {
    let folder = tempdir().unwrap();
    let file = folder.path().join("campaign.json");
    fs::write(&file, bytes).unwrap();
    let result = SavedCampaign::open(&file, &campaign(1), &**CASE).map(|(_, summary)| summary);
    assert_eq!(fs::read(&file).unwrap(), bytes, "the file must not change");
    if let Err(error) = &result {
        let text = error.to_string();
        let starts_with_path = text.starts_with(file.to_str().unwrap());
        assert!(starts_with_path && text.lines().count() == 1, "{text}");
    }
    result
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 1_000, ..ProptestConfig::default() })]

    #[test]
    fn a_truncated_file_is_rejected(at in any::<Index>()) {
        let (good, _) = &*GOOD;
        // Only the line break at the end may be missing.
        let error = open_bytes(&good[..at.index(good.len() - 1)]);
        prop_assert!(matches!(error, Err(ResumeError::Damaged { .. })), "{error:?}");
    }

    /// A flipped bit is either detected or does not change the content.
    #[test]
    fn a_file_with_a_flipped_bit_is_rejected_or_unchanged(at in any::<Index>(), bit in 0_u8..8) {
        let (good, summary) = &*GOOD;
        let mut bytes = good.clone();
        *at.get_mut(&mut bytes) ^= 1 << bit;
        if let Ok(read) = open_bytes(&bytes) {
            prop_assert_eq!(&read, summary);
        }
    }

    #[test]
    fn random_bytes_are_rejected(bytes in prop::collection::vec(any::<u8>(), 0..200)) {
        prop_assert!(open_bytes(&bytes).is_err());
    }
}

#[test]
fn edited_fields_are_rejected() {
    let (good, summary) = &*GOOD;
    let text = String::from_utf8(good.clone()).unwrap();
    let changed = text.replace(
        &format!("\"valid\":{}", summary.valid),
        &format!("\"valid\":{}", summary.valid + 1),
    );
    for (changed, expected) in [
        (changed, "damaged: its checksum"),
        (text.replacen("\"format\":3", "\"format\":9", 1), "format 9: expected format 1"),
        (text.replacen("\"version\":\"", "\"version\":\"9.", 1), "version: found 9."),
    ] {
        assert_ne!(text, changed);
        let error = open_bytes(changed.as_bytes()).unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
}

/// A saved campaign can be resumed after probes were added, removed or moved. The counters of a
/// probe are stored with its name.
#[test]
fn a_campaign_with_other_probes_is_resumed() {
    let (_folder, file, _) = saved_after(40);
    let (saved, so_far) = SavedCampaign::open(&file, &campaign(1), &**CASE).unwrap();
    let mut other = so_far.clone();
    other.probes.swap(0, 1);
    let missing = other.probes.remove(2);
    other.probes.push(Probe { name: "removed".to_owned(), seeds: 1, times: 1 });
    saved.save(&other).unwrap();
    let (_, resumed) = SavedCampaign::open(&file, &campaign(1), &**CASE).unwrap();
    let mut expected = so_far;
    expected.probes[2] = Probe { seeds: 0, times: 0, ..missing };
    assert_eq!(resumed, expected);
}

/// Control characters from a file must not reach the terminal. Every error is one line.
#[test]
fn errors_escape_the_content_of_the_file() {
    let (_folder, file, _) = saved_after(1);
    for text in [
        r#"{"format":1,"campaign":{"version":"a\nb\u001b[2J"}}"#,
        r#"{"format":1,"campaign":{"version":"a"},"x\n\u001b":1}"#,
    ] {
        fs::write(&file, text).unwrap();
        let error = SavedCampaign::open(&file, &campaign(1), &**CASE).unwrap_err();
        let error = error.to_string();
        assert!(!error.chars().any(char::is_control), "{error:?}");
    }
}

#[test]
fn another_campaign_is_rejected() {
    let (_folder, file, _) = saved_after(40);
    let with_distinct = |distinct| Campaign { distinct: NonZeroU64::new(distinct), ..campaign(1) };
    let difference = |file: &Path, campaign: &Campaign, case: &dyn Case| match SavedCampaign::open(
        file, campaign, case,
    ) {
        Err(ResumeError::Other { what, .. }) => what,
        other => panic!("expected an error about another campaign: {other:?}"),
    };
    let same = &**CASE;
    let range = Campaign { seeds: 7..8 + SEEDS, ..campaign(1) };
    let first = Campaign { stop_at_first: true, ..campaign(1) };
    let more = Campaign { tell_apart: 11, ..campaign(1) };
    let healthy = load("bully/healthy", &[]).unwrap();
    for (campaign, case, expected) in [
        (&campaign(1), &*healthy, "scenario"),
        (&campaign(1), &*bully_with("1/11"), "scenario content (fingerprint)"),
        (&range, same, "range of seeds"),
        (&first, same, "stop at the first violation"),
        (&more, same, "number of failures to classify"),
        (&with_distinct(1), same, "number of distinct failures to find"),
    ] {
        assert_eq!(difference(&file, campaign, case), expected);
    }
    assert!(SavedCampaign::open(&file, &campaign(2), same).is_ok());

    // A resumed campaign may look for more distinct failures, but not for fewer.
    let folder = tempdir().unwrap();
    let file = folder.path().join("campaign.json");
    let (one, two) = (with_distinct(1), with_distinct(2));
    let (saved, so_far) = SavedCampaign::open(&file, &one, same).unwrap();
    saved.save(&one.resume(same, so_far, Hooks::none())).unwrap();
    let (saved, so_far) = SavedCampaign::open(&file, &two, same).unwrap();
    let summary = two.resume(same, so_far, Hooks::none());
    assert_eq!(summary, two.run(same, Hooks::none()));
    saved.save(&summary).unwrap();
    assert_eq!(difference(&file, &one, same), "number of distinct failures to find");
}

#[test]
fn an_unwritable_file_is_reported_before_the_campaign_starts() {
    let folder = tempdir().unwrap();
    let open = |file: &Path| SavedCampaign::open(file, &campaign(1), &**CASE).unwrap_err();
    assert!(matches!(open(folder.path()), ResumeError::Read { .. }));
    let nowhere = folder.path().join("nowhere/campaign.json");
    assert!(matches!(open(&nowhere), ResumeError::Write { .. }));
    assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 0);
}

/// A test as users write it.
fn user_test(sets: &[&str]) {
    let failures = tempdir().unwrap();
    let sets: Vec<String> = sets.iter().map(|&set| set.to_owned()).collect();
    let case = load("bully/partition-heals", &sets).unwrap();
    if let Err(message) = splitbrain::testing::check(&*case, 5, failures.path()) {
        let path = failures.path().to_str().unwrap();
        let written: Vec<_> = fs::read_dir(path).unwrap().map(Result::unwrap).collect();
        // An invalid variable causes an error without a failure folder.
        assert_eq!(written.len(), usize::from(message.contains(path)));
        assert!(written.iter().all(|folder| folder.path().join("shrunk/replay.json").exists()));
        let message = message.replace(path, "FAILURES");
        panic!("{message}");
    }
}

#[test]
#[ignore = "fails on purpose: the tests below run it and read its output"]
fn a_test_that_fails() {
    user_test(&["checks.skip=['agreement', 'convergence', 'one-leader-per-component']"]);
}

#[test]
#[ignore = "the test below runs it and reads its output"]
fn a_test_that_passes() {
    user_test(&[]);
}

/// Runs one of the tests above. Returns whether the test passes, and its output on both streams.
fn run_alone(test: &str, seed: Option<&str>) -> (bool, String) {
    let mut command = Command::new(std::env::current_exe().unwrap());
    // With a single thread, tests run on the main thread, which does not have the name of the test.
    command.args(["--exact", test, "--ignored", "--test-threads=2"]);
    for variable in ["SPLITBRAIN_SEED", "SPLITBRAIN_SEEDS", "RUST_BACKTRACE"] {
        command.env_remove(variable);
    }
    if let Some(seed) = seed {
        command.env("SPLITBRAIN_SEED", seed);
    }
    let output = command.output().unwrap();
    let text = [output.stderr, output.stdout].concat();
    (output.status.success(), String::from_utf8(text).unwrap())
}

fn assert_in_order(text: &str, expected: &[&str]) {
    let mut rest = text;
    for &expected in expected {
        let Some((_, after)) = rest.split_once(expected) else {
            panic!("expected {expected:?} in {rest}\nof {text}");
        };
        rest = after;
    }
}

#[test]
fn a_failing_test_prints_the_verdict_the_size_and_how_to_repeat_both_runs() {
    let (passed, output) = run_alone("a_test_that_fails", None);
    assert!(!passed);
    assert_in_order(
        &output,
        &[
            "\nbully/partition-heals: seed 0 violates split-brain, which the scenario does not expect\n",
            "seed 0, invalid: split-brain at 2.450s: ",
            "shrunk from 1 fault, 36 operations, 5 servers, 20s\n         to 1 fault, 0 operations, ",
            " runs:\n",
            "== partition halves: ",
            " !! split-brain !!",
            " both believe themselves coordinator ",
            "see FAILURES/bully-partition-heals-0\n",
            "repeat the shrunk run: SPLITBRAIN_REPLAY=FAILURES/bully-partition-heals-0/shrunk/replay.json cargo test a_test_that_fails\n",
            "repeat with: SPLITBRAIN_SEED=0x0 cargo test a_test_that_fails\n",
        ],
    );
    let commands = output.matches("cargo ").count() + output.matches("splitbrain replay").count();
    assert_eq!(commands, 2, "expected one command for each run: {output}");
    assert!(!output.contains("seed 0 (0x0)"), "only a single seed prints its details");
}

#[test]
fn a_single_seed_prints_its_details_even_if_it_passes() {
    let (passed, output) = run_alone("a_test_that_fails", Some("0x3"));
    assert!(!passed);
    assert_in_order(
        &output,
        &[
            "\nbully/partition-heals: after each partition",
            "== partition halves: ",
            " !! split-brain !!",
            "\nseed 3 (0x3): invalid: split-brain: ",
            "1 fault in 2.450s of virtual time; digest ",
            "\"partitions\":1,",
            "repeat with: SPLITBRAIN_SEED=0x3 cargo test a_test_that_fails\n",
        ],
    );
    // The standard harness hides the captured output of passing tests, so the details are written
    // directly to standard error.
    let (passed, output) = run_alone("a_test_that_passes", Some("3"));
    assert!(passed, "{output}");
    assert_in_order(
        &output,
        &[
            "\nbully/partition-heals: after each partition",
            "== partition halves: ",
            "== partition heals: ",
            "\nseed 3 (0x3): valid\n",
            " faults in ",
            "\"partitions\":",
        ],
    );
    let (passed, output) = run_alone("a_test_that_passes", None);
    assert!(passed && !output.contains("partition"), "{output}");
    let (passed, output) = run_alone("a_test_that_passes", Some("3x"));
    assert!(!passed && output.contains("SPLITBRAIN_SEED=3x: "), "{output}");
}
