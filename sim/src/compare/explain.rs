//! Names the fault or operation without which a run does not fail, for reports and pages.

use super::{FirstDifference, events_of, first_difference};
use crate::case::{Case, RunSize};
use crate::node_names::NodeNames;
use crate::run::{Report, Verdict};
use crate::shrink::{
    Decision, Removal, Repeater, SimilarRun, is_slow, similar_run_by, steps, without_decision,
};
use crate::world::{TraceDetail, TraceEvent};
use splitbrain_history::record::shortened;
use std::fmt::Write as _;

/// A run with more faults and operations than this is large: a search in it takes many runs.
const DECISIONS_MAX: usize = 20;

/// The search in a large run stops after about this many runs. It starts only if the run has faults
/// and the budget covers these runs.
const SEARCH_RUNS: u64 = 100;

/// The search in a slow run starts only if the budget covers this many runs.
const SLOW_SEARCH_RUNS: u64 = 10;

/// The most similar run that does not violate the same property.
#[derive(Debug)]
pub(crate) struct NearestRun {
    /// Its difference to the failing run.
    pub(crate) change: Removal,
    /// The run, with a full trace.
    pub(crate) report: Report,
    /// The first event that differs. Run A is the failing run.
    pub(crate) first_difference: Option<FirstDifference>,
}

/// Finds the most similar run that does not violate the same property, and the first event in which
/// it differs. `report` must contain a full trace. `cause` is a fault or an operation without which
/// this violation does not happen. If that gives no valid run, searches for another one, provided
/// that the budget allows it.
pub(crate) fn nearest_run(
    repeater: &Repeater<'_>,
    case: &dyn Case,
    report: &Report,
    cause: Option<Decision>,
    budget_steps: u64,
) -> Option<NearestRun> {
    let (size, steps) = (RunSize::of_report(case, report), steps(case, report));
    let is_slow = is_slow(case, steps);
    if is_slow && steps > budget_steps {
        return None;
    }
    // The search tries about one run for each decision before it looks at its budget.
    let is_cheap =
        size.decisions() <= DECISIONS_MAX && size.decisions() as u64 * steps <= budget_steps;
    let search_steps = if is_slow {
        Some(budget_steps).filter(|_| is_cheap && SLOW_SEARCH_RUNS * steps <= budget_steps)
    } else if is_cheap || size.is_small(case, DECISIONS_MAX) {
        Some(budget_steps)
    } else {
        Some(SEARCH_RUNS * steps)
            .filter(|steps| *steps <= budget_steps && size.faults + size.stalls > 0)
    };
    let traced = |nearest: SimilarRun| {
        let other =
            (!repeater.is_stopped()).then(|| nearest.run.run(Some(TraceDetail::Everything)));
        Some((nearest, other?))
    };
    // Without the `cause`, the violation does not happen at the same time. But it may
    // happen later, so the whole run must be valid.
    let first =
        cause.and_then(|decision| without_decision(case, report, decision)).and_then(traced);
    let found = first.filter(|(_, other)| matches!(other.verdict, Verdict::Valid));
    let search = || similar_run_by(repeater, case, report, search_steps?).and_then(traced);
    let (nearest, other) = found.or_else(search)?;
    Some(NearestRun {
        change: nearest.change,
        first_difference: first_difference(events_of(report), events_of(&other)),
        report: other,
    })
}

/// Describes the first of these events.
fn describe(events: &[TraceEvent], names: &NodeNames) -> String {
    match events.first() {
        Some(event) => format!("`{}`", shortened(&event.what.describe(names))),
        None => "the end of the run".to_owned(),
    }
}

impl NearestRun {
    /// Describes the other run and the first difference, in one or two lines.
    pub(crate) fn describe(&self, names: &NodeNames) -> String {
        let violated = match &self.report.verdict {
            Verdict::Invalid(finding) => format!("{} instead", finding.property),
            _ => "nothing".to_owned(),
        };
        let mut text =
            format!("the same run {} violates {violated}\n", self.change.describe(names));
        if let Some(first) = &self.first_difference {
            let (at, a, b) = (first.at(), describe(&first.a, names), describe(&first.b, names));
            let _ =
                writeln!(text, "  first difference at {at}: {a} in this run, {b} in the other run");
        }
        text
    }
}
