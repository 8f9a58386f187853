//! Runs scenarios as tests, for use with `cargo test`.

mod faults;
mod service_test;
mod shrinking;

pub use faults::{CRASHES, CRASHES_BEFORE_SYNC, PARTITIONS, PAUSES, nemesis_tables};
pub use service_test::{ServiceProtocol, ServiceTest, Tested, default_report_dir};

use crate::campaign::{Campaign, ExpectationResult, Hooks, Recording, Summary};
use crate::case::{Case, RunSize, system_of};
use crate::report::{RunFault, Timeline, counted, explanation, failure_folder, timeline};
use crate::run::{Finding, Report, Script, Verdict};
use crate::scenario::ExpectedVerdict;
use crate::shrink::Shrunk;
use crate::world::TraceDetail;
use serde_json::Value;
use splitbrain_core::{Seed, Time};
use std::cell::RefCell;
use std::fmt::{self, Write as _};
use std::io::Write as _;
use std::ops::Range;
use std::path::Path;
use std::time::Duration;
use std::{env, fs};

/// The reason why a test failed. The test harness prints the error of a test with `Debug`, so its
/// `Debug` text is as readable as its `Display` text.
#[derive(Clone, PartialEq, Eq)]
pub struct Failure(String);

impl fmt::Debug for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for Failure {}

impl From<String> for Failure {
    fn from(message: String) -> Failure {
        Failure(message)
    }
}

/// Runs this many seeds of a scenario, starting at zero, and checks that the result is what the
/// scenario expects. If a run violates a property although the scenario does not expect this, the
/// error message contains the verdict, the seed, a timeline of the shrunk run, and the command that
/// repeats the run. The run is saved below `report_dir`, with the shrunk run in a folder inside it.
///
/// The test stops at such a run, and prints its violation to standard error at once. Then it
/// shrinks the run for at most 10 seconds. The search for the cause may take a fifth of this time, for
/// the first run and for the shrunk one.
///
/// Environment variables change the test:
///
/// - `SPLITBRAIN_SEEDS=1000` or `=5000..6000` runs these seeds.
/// - `SPLITBRAIN_SEED=0x2a` runs only this seed, and prints its verdict, counters and timeline to
///   standard error, even if nothing is wrong.
/// - `SPLITBRAIN_REPLAY=FILE` repeats the run of a replay file of this scenario. Tests of other
///   scenarios ignore it.
/// - `SPLITBRAIN_SHRINK=2m` shrinks for at most this time, and `=0` does not shrink.
///
/// # Errors
/// Fails if the result is not the expected one, or if an environment variable is invalid.
pub fn run(case: &dyn Case, seeds: u64, report_dir: &Path) -> Result<Summary, Failure> {
    Ok(check(case, seeds, report_dir)?)
}

/// Like [`run`]. The error is a `String`: call `unwrap` only on the result of [`run`], because
/// `unwrap` prints the line breaks of a `String` as `\n`.
///
/// # Errors
/// As [`run`].
pub fn check(case: &dyn Case, seeds: u64, report_dir: &Path) -> Result<Summary, String> {
    case.check_machine().map_err(|reason| format!("{}: {reason}", case.name()))?;
    let variable = |name: &str| env::var(name).ok().filter(|value| !value.is_empty());
    if let Some(file) = variable("SPLITBRAIN_REPLAY")
        && let Some(result) = replay(case, Path::new(&file))?
    {
        return result;
    }
    let one = variable("SPLITBRAIN_SEED");
    let seeds = seeds_from(seeds, one.as_deref(), variable("SPLITBRAIN_SEEDS").as_deref())?;
    let shrink_time = shrinking::time_limit(variable("SPLITBRAIN_SHRINK").as_deref())?;
    if one.is_some() {
        print(&full_report(case, Seed(seeds.start)));
    }
    let single = seeds.end - seeds.start == 1;
    let stop_at_first = case.expect().verdict != ExpectedVerdict::Violation;
    let campaign = Campaign { seeds, stop_at_first, ..Campaign::default() };
    let (empty, coverage) = (Summary::empty(Seed(campaign.seeds.start)), RefCell::default());
    let recording = Recording { coverage: Some(&coverage), ..Recording::default() };
    let summary = campaign.resume_recording(case, empty, Hooks::none(), recording);
    let mut coverage = coverage.into_inner();
    if single {
        // One seed is expected to miss some sources of faults.
        coverage.sources.clear();
    }
    for warning in coverage.all_warnings(case) {
        print(&format!("{}: warning: {warning}\n", case.name()));
    }
    let reason = match coverage.complete(summary.expectation_result(case)) {
        ExpectationResult::Yes => return Ok(summary),
        // A single seed cannot show whether an expectation about many seeds is met. So the test
        // passes if the run is valid.
        ExpectationResult::Unknown(_) if single && summary.invalid == 0 && summary.unknown == 0 => {
            return Ok(summary);
        }
        ExpectationResult::No(reason) | ExpectationResult::Unknown(reason) => reason,
    };
    Err(message(case, &reason, &summary, report_dir, shrink_time))
}

/// Prints to standard error. The test harness would capture `eprint!`, and show it only after a
/// failed test.
fn print(text: &str) {
    let _ = std::io::stderr().lock().write_all(text.as_bytes());
}

/// Repeats the run of a replay file. Returns `None` if it belongs to another scenario.
fn replay(case: &dyn Case, file: &Path) -> Result<Option<Result<Summary, String>>, String> {
    let text = fs::read_to_string(file)
        .map_err(|error| format!("SPLITBRAIN_REPLAY={}: {error}", file.display()))?;
    // The operations of another scenario may have another type, so compare the names first.
    let name = serde_json::from_str::<Value>(&text).ok().and_then(|file| file.get("name").cloned());
    if name.is_some_and(|name| name != case.name()) {
        return Ok(None);
    }
    let loaded = case.load_replay(&text, file);
    let (case_of_replay, replay) = loaded.map_err(|error| format!("SPLITBRAIN_REPLAY: {error}"))?;
    let report = case_of_replay.run(replay.seed, &replay.script, Some(TraceDetail::Everything));
    let Verdict::Invalid(_) = &report.verdict else {
        if let Some(missed) = crate::report::missed_stalls(&*case_of_replay, &report) {
            return Err(format!("SPLITBRAIN_REPLAY={}: {missed}", file.display()));
        }
        // The bug is fixed, or the code has changed so much that the run is a different one.
        let no_seeds = Campaign::default().run(case, Hooks::none());
        return Ok(Some(Ok(no_seeds)));
    };
    let message = format!(
        "{}: the run of {} fails again\n\n{}",
        case.name(),
        file.display(),
        explanation(&*case_of_replay, &report)
    );
    Ok(Some(Err(message)))
}

/// Returns the command that runs the current test again. The standard test harness names each
/// thread after its test.
fn test_command(case: &dyn Case) -> String {
    let thread = std::thread::current();
    let test = thread.name().filter(|&name| name != "main").unwrap_or(case.name());
    format!("cargo test {test}")
}

/// Describes why a test has failed, and how to repeat the first failing seed.
fn message(
    case: &dyn Case,
    reason: &str,
    summary: &Summary,
    report_dir: &Path,
    shrink_time: Duration,
) -> String {
    let mut message = format!("{}: {reason}", case.name());
    let expected = case.expect().property.as_deref();
    let mut failures = summary.failures.iter();
    let unexpected = failures.find(|(_, finding)| Some(finding.property.as_str()) != expected);
    let seed = match (unexpected, summary.unknowns.first()) {
        (Some((seed, finding)), _) => {
            describe_failure(&mut message, case, *seed, finding, report_dir, shrink_time);
            *seed
        }
        (None, Some((seed, _))) => *seed,
        (None, None) => return message,
    };
    let _ = write!(message, "\nrepeat with: SPLITBRAIN_SEED={:#x} {}", seed.0, test_command(case));
    message
}

/// Appends the verdict, the size of the run before and after shrinking, the timeline of the shrunk
/// run with its finding, and the folder of the saved files.
fn describe_failure(
    message: &mut String,
    case: &dyn Case,
    seed: Seed,
    finding: &Finding,
    report_dir: &Path,
    shrink_time: Duration,
) {
    let (verdict, first_line) = (&finding.property, finding.what.lines().next());
    let _ = write!(
        message,
        "\nseed {seed}, invalid: {verdict} at {}: {}",
        finding.at,
        first_line.unwrap_or_default()
    );
    let (name, at, what) = (case.name(), finding.at, finding.what.trim_end());
    print(&format!("\n{name}: seed {seed} fails: {verdict} at {at}: {what}\n"));
    let report = case.run(seed, &Script::DRAWN, Some(TraceDetail::Everything));
    let fails_again =
        matches!(&report.verdict, Verdict::Invalid(found) if found.property == *verdict);
    if !fails_again {
        message.push_str(
            "\nthe second run of this seed did not fail: the protocol is not deterministic",
        );
        return;
    }
    // Save the failure first, because shrinking may take long or be interrupted.
    let folder = failure_folder(report_dir, case, seed);
    let mut saved = shrinking::save(&folder, case, &report, shrink_time);
    if let Ok(Some(saved)) = &saved {
        print(&format!("{name}: the trace is in {}\n", saved.folder.display()));
    }
    let (shrunk, was_cut_short) = shrinking::shrink(case, &report, shrink_time);
    if let Some(explained) = shrunk.as_ref().and_then(|it| it.explaining(case, &report)) {
        saved = shrinking::save(&folder, &*explained, &report, shrink_time);
    }
    let shrunk = shrunk.map(|Shrunk { case: small_case, seed, script, runs, .. }| {
        let from = size(case, RunSize::of_report(case, &report));
        let to = size(&*small_case, RunSize::of(&*small_case, &script));
        let _ = write!(
            message,
            "\n\nshrunk from {from}\n         to {to}, with seed {seed}, in {runs} runs:"
        );
        let small_report = small_case.run(seed, &script, Some(TraceDetail::Everything));
        (small_case, small_report)
    });
    let (shown_case, shown_report) = match &shrunk {
        Some((small_case, small_report)) => (&**small_case, small_report),
        None => (case, &report),
    };
    let _ = write!(message, "\n\n{}", explanation(shown_case, shown_report));
    if was_cut_short {
        message
            .push_str("\nshrinking has reached its time limit; SPLITBRAIN_SHRINK=2m allows more");
    }
    let saved = saved.and_then(|saved| match (saved, &shrunk) {
        (Some(saved), Some((small_case, small_report))) => {
            let folder = saved.folder.join("shrunk");
            let shrunk = shrinking::save(&folder, &**small_case, small_report, shrink_time)?;
            Ok(Some((saved.folder, shrunk.map(|shrunk| shrunk.replay))))
        }
        (saved, _) => Ok(saved.map(|saved| (saved.folder, None))),
    });
    let _ = match saved {
        Ok(Some((folder, shrunk))) => {
            let _ = write!(message, "\nsee {}", folder.display());
            shrunk.map_or(Ok(()), |replay| {
                let (replay, test) = (replay.display(), test_command(case));
                write!(message, "\nrepeat the shrunk run: SPLITBRAIN_REPLAY={replay} {test}")
            })
        }
        Ok(None) => Ok(()),
        Err(error) => write!(message, "\n(the failure could not be saved: {error})"),
    };
}

/// Describes the size of a run: `1 fault, 3 operations, 5 servers, 2 clients, 1s 200ms`.
fn size(case: &dyn Case, size: RunSize) -> String {
    let mut parts = vec![size.describe(", ")];
    // Shrinking does not change the hosts of a system.
    if system_of(case).is_none() {
        let clients = case.nodes() - case.servers();
        parts.push(counted(case.servers(), "server"));
        parts.extend((clients > 0).then(|| counted(clients, "client")));
    }
    parts.push(case.duration().to_string());
    parts.join(", ")
}

fn full_report(case: &dyn Case, seed: Seed) -> String {
    let report = case.run(seed, &Script::DRAWN, Some(TraceDetail::Notes));
    let Report { verdict, stats, swarm, trace, virtual_time, digest, .. } = &report;
    let finding = match verdict {
        Verdict::Invalid(finding) => Some(finding),
        Verdict::Valid | Verdict::Unknown(_) => None,
    };
    let options = Timeline {
        nodes: case.servers(),
        from: Time::ZERO,
        until: finding.map_or(*virtual_time, |finding| finding.at),
        operations: false,
        marked: Some(&report.contradiction),
        rows_max: 500,
        width: 110,
        finding,
        states: report.states.as_deref().unwrap_or_default(),
    };
    let drawing = trace.as_ref().map(|trace| timeline(trace, &options));
    let drawn = swarm.as_ref().map(|swarm| format!("this seed drew: {swarm}\n"));
    let counters = serde_json::to_string(stats).unwrap_or_default();
    format!(
        "\n{}: {}\n{}\nseed {seed} ({:#x}): {verdict}\n{} in {virtual_time} of virtual time; digest {digest:016x}\n{}{counters}\n",
        case.name(),
        case.summary(),
        drawing.unwrap_or_default(),
        seed.0,
        counted(RunFault::all_of(&report).len(), "fault"),
        drawn.unwrap_or_default(),
    )
}

/// Returns the seeds to run. `one` and `many` are the values of `SPLITBRAIN_SEED` and
/// `SPLITBRAIN_SEEDS`.
fn seeds_from(default: u64, one: Option<&str>, many: Option<&str>) -> Result<Range<u64>, String> {
    let parse = |name: &str, text: &str| {
        text.trim()
            .parse::<Seed>()
            .map(|seed| seed.0)
            .map_err(|error| format!("{name}={text}: {error}"))
    };
    match (one, many) {
        (Some(one), _) => {
            let seed = parse("SPLITBRAIN_SEED", one)?;
            Ok(seed..seed.saturating_add(1))
        }
        (None, Some(many)) => {
            let (start, end) = many.split_once("..").unwrap_or(("0", many));
            let range = parse("SPLITBRAIN_SEEDS", start)?..parse("SPLITBRAIN_SEEDS", end)?;
            if range.is_empty() {
                Err(format!("SPLITBRAIN_SEEDS={many}: this range of seeds is empty"))
            } else {
                Ok(range)
            }
        }
        (None, None) => Ok(0..default),
    }
}

#[cfg(test)]
mod tests {
    use super::seeds_from;

    #[test]
    fn the_environment_overrides_the_seeds() {
        assert_eq!(seeds_from(20, None, None), Ok(0..20));
        assert_eq!(seeds_from(20, None, Some("1000")), Ok(0..1000));
        assert_eq!(seeds_from(20, None, Some("0x10..20")), Ok(16..20));
        assert_eq!(seeds_from(20, Some("0x2a"), Some("1000")), Ok(42..43));
        for (one, many) in
            [(Some("x"), None), (None, Some("0")), (None, Some("9..3")), (None, Some("-1"))]
        {
            let error = seeds_from(20, one, many).unwrap_err();
            assert!(error.contains("SPLITBRAIN_SEED"), "{error}");
        }
    }
}
