//! Finds the moment at which a violation becomes inevitable.
//!
//! A continuation repeats a failing run until some moment. From there, no further fault begins, and
//! another seed decides on delays, threads and random numbers. The operations stay the same.

use crate::case::{Case, Change, RunInput};
use crate::parallel;
use crate::replay::{Continuations, FailureCurve, Hex};
use crate::run::{Report, Verdict};
use crate::shrink::Repeater;
use crate::span::Span;
use splitbrain_core::{Purpose, Seed, Time};
use splitbrain_history::html;
use std::sync::Arc;
use std::time::Duration;

/// The search tries at most this many moments.
const MOMENTS_MAX: usize = 14;

/// Two moments are at least this far apart. A moment after a fault is this much later.
const RESOLUTION: Duration = Duration::from_millis(1);

/// The search looks between two moments if the share rises by at least one in this number.
const RISE_DIVISOR: u32 = 4;

/// Continues a failing run of real programs `runs` times from each moment. No run starts after `stop`
/// has returned true. Returns `None` for any other run.
pub fn continue_failure(
    case: &dyn Case,
    report: &Report,
    runs: u32,
    stop: &(dyn Fn() -> bool + Sync),
    on_moment: &mut dyn FnMut(Continuations),
) -> Option<FailureCurve> {
    let Verdict::Invalid(finding) = &report.verdict else { return None };
    let scripted = case.repeating(report)?.changed(&Change::ScriptOnly)?;
    let loaded = scripted.as_loaded().filter(|it| it.system().is_some())?;
    let (repeater, faults) = (Repeater::new(stop), report.injected());
    let fails = |at: Span, nth: usize| {
        let other = Seed(Seed(nth as u64).key(Purpose::Scenario));
        let case = Arc::from(loaded.branching(report.seed, at, other));
        let earlier = faults.iter().filter(|fault| fault.at < at).cloned().collect();
        let run = RunInput { case, seed: report.seed, script: report.script() };
        let verdict = repeater.run_unless_stopped(&run.with_faults(earlier))?.verdict;
        Some(matches!(verdict, Verdict::Invalid(it) if it.property == finding.property))
    };
    let end = Continuations { at: Span(finding.at.since(Time::ZERO)), failing: runs };
    let mut curve = FailureCurve { digest: Hex(report.digest), runs, moments: vec![end] };
    let starts: Vec<Duration> =
        faults.iter().filter(|it| it.fault.stall().is_none()).map(|it| it.at.0).collect();
    while let Some(at) = next_moment(&curve, &starts) {
        let results = parallel::map(runs as usize, &|nth| fails(at, nth));
        let Some(failing) = results.into_iter().map(|it| it.map(u32::from)).sum() else {
            break;
        };
        let position = curve.moments.partition_point(|it| it.at < at);
        curve.moments.insert(position, Continuations { at, failing });
        on_moment(curve.moments[position]);
    }
    Some(curve)
}

/// Divides the largest rise. `faults` are the times at which faults begin. A rise is most likely
/// there, so these come first.
fn next_moment(curve: &FailureCurve, faults: &[Duration]) -> Option<Span> {
    if curve.moments[0].at != Span::default() {
        return Some(Span::default());
    }
    let is_open = |[from, to]: &&[Continuations; 2]| {
        to.rise_from(*from) * RISE_DIVISOR >= curve.runs && from.at.0 + 2 * RESOLUTION <= to.at.0
    };
    let open = curve.moments.array_windows().filter(is_open);
    let [from, to] = open
        .max_by_key(|[from, to]| (to.rise_from(*from), to.at.0.saturating_sub(from.at.0)))
        .filter(|_| curve.moments.len() < MOMENTS_MAX)?
        .map(|it| it.at.0);
    let whole_ms = |time: Duration| Duration::from_millis(time.as_millis() as u64);
    let around = faults.iter().map(|at| whole_ms(*at)).flat_map(|at| [at, at + RESOLUTION]);
    let inside: Vec<Duration> = around.filter(|at| from < *at && *at < to).collect();
    Some(Span(inside.get(inside.len() / 2).copied().unwrap_or(whole_ms((from + to) / 2))))
}

/// Returns a scenario that stores this curve in its replay files, and shows it on its pages.
pub fn with_curve(case: &dyn Case, seed: Seed, curve: &FailureCurve) -> Option<Box<dyn Case>> {
    Some(case.as_loaded()?.with_curve(seed, curve.clone()))
}

/// Returns the curve for the page, if the scenario has one about exactly this run.
pub(super) fn shown(case: &dyn Case, report: &Report) -> Option<html::Curve> {
    let curve = case.as_loaded()?.curve().filter(|it| it.describes(report))?;
    let point = |it: &Continuations| (it.at.0.as_nanos() as u64, it.failing);
    Some(html::Curve::new(curve.describe(), curve.runs, curve.moments.iter().map(point).collect()))
}
