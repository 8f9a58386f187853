//! Saves and shrinks the failing run of a test for a limited time, and shows the progress.
#![expect(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    reason = "the clock only ends searches; no run and no verdict depends on it"
)]

use super::print;
use crate::case::{Case, RunSize};
use crate::replay::ReplayError;
use crate::report::{FailureFolder, write_report_within};
use crate::run::Report;
use crate::shrink::{Limits, Shrunk, shrink_report_within, simplify_within};
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering::Relaxed};
use std::time::{Duration, Instant};

/// The number of steps for shrinking. In the [kernel](crate::World), shrinking normally reaches
/// this limit before the time limit, so the message is the same on every machine.
const STEPS: u64 = 5_000_000;

/// The default time limit. Runs of services can be a thousand times slower than those in the kernel.
const DEFAULT_TIME: Duration = Duration::from_secs(10);

/// The time between two lines that report the progress.
const PROGRESS_EVERY_S: u64 = 2;

/// Returns the time limit for this value of `SPLITBRAIN_SHRINK`.
pub(super) fn time_limit(value: Option<&str>) -> Result<Duration, String> {
    match value {
        None => Ok(DEFAULT_TIME),
        Some("0") => Ok(Duration::ZERO),
        Some(text) => humantime::parse_duration(text)
            .map_err(|_| format!("SPLITBRAIN_SHRINK={text}: expected a duration like 2m, or 0")),
    }
}

/// Saves a traced run. The search for its cause may take a fifth of the time for shrinking.
pub(super) fn save(
    folder: &Path,
    case: &dyn Case,
    report: &Report,
    limit: Duration,
) -> Result<Option<FailureFolder>, ReplayError> {
    let (started, limit) = (Instant::now(), if limit.is_zero() { DEFAULT_TIME } else { limit });
    write_report_within(folder, case, report, &|| started.elapsed() >= limit / 5)
}

/// Returns the smallest run that it has found, and whether the time has run out.
pub(super) fn shrink(case: &dyn Case, report: &Report, limit: Duration) -> (Option<Shrunk>, bool) {
    if limit.is_zero() {
        return (None, false);
    }
    let (name, shown_limit) = (case.name(), humantime::format_duration(limit));
    print(&format!("{name}: shrinking this run for at most {shown_limit}\n"));
    let left = AtomicUsize::new(RunSize::of_report(case, report).decisions());
    let (started, lines, is_over) = (Instant::now(), AtomicU64::new(0), AtomicBool::new(false));
    // The shrinker calls this before each run, even if it makes no progress.
    let stop_after = |limit: Duration| {
        let elapsed = started.elapsed();
        let due = elapsed.as_secs() / PROGRESS_EVERY_S;
        if elapsed >= limit {
            is_over.store(true, Relaxed);
        } else if lines.fetch_max(due, Relaxed) < due {
            let (left, seconds) = (left.load(Relaxed), elapsed.as_secs());
            print(&format!(
                "{name}: shrinking for {seconds}s: {left} faults and operations are left\n"
            ));
        }
        elapsed >= limit
    };
    let steps = STEPS.saturating_mul((limit.as_secs() / DEFAULT_TIME.as_secs()).max(1));
    // These steps would only cover a few runs of a large system.
    let steps = if case.runs_programs() { u64::MAX } else { steps };
    let mut on_progress = |_, now| left.store(now, Relaxed);
    // Services and programs rarely finish in time, so their last quarter is for the last part.
    let removing = if case.steps_per_event() > 1 { limit / 4 * 3 } else { limit };
    let limits = Limits { steps, stop: &|| stop_after(removing) };
    let shrunk = shrink_report_within(case, report, limits, &mut on_progress).map(|shrunk| {
        if !is_over.load(Relaxed) || stop_after(limit) {
            return shrunk;
        }
        let steps = steps.saturating_sub(shrunk.steps);
        simplify_within(shrunk, Limits { steps, stop: &|| stop_after(limit) }, &mut on_progress)
    });
    (shrunk, is_over.into_inner())
}
