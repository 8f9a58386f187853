//! Tries many smaller runs in parallel, within a budget. The result does not depend on the number
//! of threads.

use super::Limits;
use crate::case::{Case, RunSize, with_stalls};
use crate::engine::KERNEL;
use crate::parallel;
use crate::run::{Finding, Report, Script, Verdict};
use crate::span::Span;
use crate::world::Stats;
use serde_json::Value;
use splitbrain_core::Seed;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

/// The number of trials that run in parallel. It is constant, because the result must not depend on
/// the number of threads.
const BATCH: usize = 64;

/// The virtual time that costs a step in an engine with ticks, even if nothing happens.
const TICK_NS: u64 = 2_000_000;

/// A run to try. If its script does not define the faults, they are drawn as the scenario
/// specifies.
#[derive(Clone, Debug)]
pub(super) struct Trial {
    pub(super) case: Arc<dyn Case>,
    pub(super) seed: Seed,
    pub(super) script: Script<Value>,
}

/// A trial that has violated the property.
#[derive(Clone, Debug)]
pub(super) struct Found {
    pub(super) trial: Trial,
    pub(super) finding: Finding,
    /// The cost of the run.
    pub(super) steps: u64,
    pub(super) stuck_since: Option<Span>,
}

/// Finds trials that violate the property, and counts the cost.
pub(super) struct Search<'a> {
    property: &'a str,
    budget_steps: u64,
    /// The search ends early when this returns true. The result then depends on the time of the
    /// stop.
    stop: &'a (dyn Fn() -> bool + Sync),
    on_progress: &'a mut dyn FnMut(u64, usize),
    pub(super) steps: u64,
    pub(super) runs: u64,
    /// Set if the next trial would have exceeded the budget, or if `stop` has returned true.
    pub(super) exhausted: bool,
    /// Whether the search was exhausted before its budget was raised.
    was_exhausted: bool,
}

impl<'a> Search<'a> {
    pub(super) fn new(
        property: &'a str,
        Limits { steps: budget_steps, stop }: Limits<'a>,
        on_progress: &'a mut dyn FnMut(u64, usize),
    ) -> Search<'a> {
        Search {
            property,
            budget_steps,
            stop,
            on_progress,
            steps: 0,
            runs: 0,
            exhausted: false,
            was_exhausted: false,
        }
    }

    /// Sets a new budget. The steps that were already spent count towards it.
    pub(super) fn set_budget(&mut self, budget_steps: u64) {
        self.budget_steps = budget_steps;
        self.was_exhausted |= self.exhausted;
        self.exhausted = (self.stop)();
    }

    /// Returns whether no limit has made the search skip a trial.
    pub(super) fn is_complete(&self) -> bool {
        !self.exhausted && !self.was_exhausted
    }

    /// Reports the progress, with the number of decisions in the smallest run so far.
    pub(super) fn report_progress(&mut self, decisions: usize) {
        (self.on_progress)(self.steps, decisions);
    }

    /// Returns the first trial that violates the property, and its index. The cost does not include
    /// later trials. A trial with drawn faults counts only if its run has fewer than `decisions`
    /// faults and operations.
    pub(super) fn first(
        &mut self,
        trials: impl IntoIterator<Item = Trial>,
        decisions: usize,
    ) -> Option<(usize, Found)> {
        let mut trials = trials.into_iter();
        let mut index = 0;
        while !self.exhausted {
            let batch: Vec<Trial> = trials.by_ref().take(BATCH).collect();
            if batch.is_empty() {
                return None;
            }
            for tried in try_all(self.property, &batch, decisions, self.stop) {
                // All trials from here on come after the first violation or after the stop.
                let Some((steps, found)) = tried else { break };
                if self.steps.saturating_add(steps) > self.budget_steps {
                    self.exhausted = true;
                    break;
                }
                self.steps += steps;
                self.runs += 1;
                if let Some(found) = found {
                    return Some((index, found));
                }
                index += 1;
            }
            self.exhausted |= (self.stop)();
            self.report_progress(decisions);
        }
        None
    }
}

/// Runs the trials and returns the cost and the result of each. Trials after the first violation
/// may be skipped.
fn try_all(
    property: &str,
    trials: &[Trial],
    decisions: usize,
    stop: &(dyn Fn() -> bool + Sync),
) -> Vec<Option<(u64, Option<Found>)>> {
    let first = AtomicUsize::new(usize::MAX);
    let try_one = |index: usize| {
        if first.load(Relaxed) < index || stop() {
            return None;
        }
        let (steps, found) = try_one(property, &trials[index], decisions);
        if found.is_some() {
            first.fetch_min(index, Relaxed);
        }
        Some((steps, found))
    };
    parallel::map(trials.len(), &try_one)
}

fn try_one(property: &str, trial: &Trial, decisions: usize) -> (u64, Option<Found>) {
    let report = trial.case.run(trial.seed, &trial.script, None);
    let steps = steps(&*trial.case, &report);
    let Verdict::Invalid(finding) = report.verdict.clone() else {
        return (steps, None);
    };
    let mut trial = trial.clone();
    let drawn = trial.script.faults.is_none();
    if drawn && let Some(case) = trial.case.repeating(&report) {
        trial.case = case.into();
    } else {
        // Only the stalls that have happened stay, each with the time at which it has begun.
        let happened = report.service_faults().iter().filter(|it| it.fault.stall().is_some());
        trial.case = with_stalls(&trial.case, trial.seed, happened.cloned().collect());
    }
    let stuck_since = report.stuck_since();
    trial.script.faults.get_or_insert(report.faults);
    let fewer = !drawn || RunSize::of(&*trial.case, &trial.script).decisions() < decisions;
    let found = Found { trial, finding, steps, stuck_since };
    (steps, (fewer && found.finding.property == property).then_some(found))
}

/// The cost of a run: its events, plus a constant for the setup. Two lower limits cover the work
/// that an engine does not count as events, so that a budget always limits the number of runs.
pub(crate) fn steps(case: &dyn Case, report: &Report) -> u64 {
    let Stats { events, ops_invoked, .. } = report.stats;
    let of_events = events.max(ops_invoked) * case.steps_per_event();
    // The kernel and the engine for programs jump to the next event. Others run in ticks.
    let has_ticks = case.engine() != KERNEL && !case.runs_programs();
    let of_ticks = if has_ticks { report.virtual_time.as_nanos() / TICK_NS } else { 0 };
    of_events.max(of_ticks) + 50
}
