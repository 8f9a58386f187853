//! Makes a failing run smaller, so that it is easy to understand. The small run violates the same
//! property with fewer faults, operations and nodes, in less time and with a better network. The
//! faults and operations of a run are called its decisions.
//!
//! This is delta debugging (Zeller and Hildebrandt, 2002) over the faults and operations of a run.
//! Random choices do not depend on each other, so removing one fault or operation does not change
//! the others. It does change the timing of later messages, though, and some violations depend on
//! that timing. Therefore a smaller run that does not violate the property is repeated with other
//! seeds, and much smaller runs are drawn at random. The result depends only on the run and the
//! budget, not on the number of threads.
//!
//! A budget covers only some tens of runs of real programs or services. Such slow runs have their own
//! order of attempts, which ends with a test of each remaining fault.

mod best;
mod clues;
mod faults;
mod list;
mod nearest;
mod network;
mod proof;
mod proving;
mod random;
mod removal;
mod removing;
mod repeater;
mod rounds;
mod search;
mod shape;
mod simplify;
mod slow;
mod stalls;

pub(crate) use nearest::{Decision, reliable_network, similar_run_by, without_decision};
pub use nearest::{NearestPassingRun, SimilarRun, nearest_passing_run, similar_run};
pub(crate) use proof::proof_about;
pub(crate) use removal::Removal;
pub use removal::RemovedCause;
pub(crate) use repeater::Repeater;
pub(crate) use search::{is_slow, steps};
#[cfg(test)]
pub(crate) use shape::shape;
pub use shape::{FailureShape, FaultShape, SHAPE_BUDGET_STEPS};

use crate::case::{Case, Change, LoadedCase, RunInput, RunSize};
use crate::fault::Injection;
use crate::protocol::Contradiction;
use crate::run::{Finding, Report, Request, Script, Verdict};
use crate::span::Span;
use best::Best;
use rounds::{Candidate, Shrinking};
use search::{Search, Trial, Tried};
use serde_json::Value;
use splitbrain_core::{Seed, Time};
use std::fmt;
use std::sync::Arc;

/// The result of shrinking a failing run.
#[derive(Debug)]
pub struct Shrunk {
    /// The scenario without the parts that the violation does not need.
    pub case: Arc<dyn Case>,
    /// The seed of the small run. It may differ from the original one.
    pub seed: Seed,
    /// The remaining faults and operations.
    pub script: Script<Value>,
    /// The violation in the small run.
    pub finding: Finding,
    /// The number of runs that shrinking took.
    pub runs: u64,
    /// The number of steps that shrinking took: the events of all runs, plus a constant for each
    /// run.
    pub steps: u64,
}

impl Shrunk {
    /// The number of remaining faults and operations.
    pub fn decisions(&self) -> usize {
        RunSize::of(&*self.case, &self.script).decisions()
    }

    /// Returns the scenario of the run that was shrunk, with what shrinking has shown about its
    /// faults. The reports and pages of this run then name its cause. `None` unless the run is a slow
    /// one: the page of any other run finds the cause by itself.
    pub fn explaining(&self, case: &dyn Case, report: &Report) -> Option<Box<dyn Case>> {
        let size = RunSize::of(&*self.case, &self.script);
        let proof = proof::for_original(proof::in_case(&*self.case)?, size, report)?;
        Some(case.as_loaded()?.with_proof(report.seed, Some(proof)))
    }
}

/// The result of shrinking within [`Limits`].
#[derive(Debug)]
#[non_exhaustive]
pub struct ShrinkAttempt {
    /// The smallest run that was found.
    pub shrunk: Shrunk,
    /// False if a limit has ended the search. A longer search may then find a smaller run.
    pub is_finished: bool,
}

/// When to end a search for smaller runs. The smallest run so far is then the result.
#[derive(Clone, Copy)]
pub struct Limits<'a> {
    /// Maximum number of steps: the events of all runs, plus a constant for each run. The last run
    /// of real programs or services may exceed it.
    pub steps: u64,
    /// Ends the search as soon as this returns true, for example after some time. The search calls
    /// it before every run, from several threads.
    pub stop: &'a (dyn Fn() -> bool + Sync),
}

impl Limits<'_> {
    /// Limits only the number of steps, so that the result is the same on every machine.
    pub fn steps(steps: u64) -> Limits<'static> {
        Limits { steps, stop: &|| false }
    }
}

impl fmt::Debug for Limits<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Limits").field("steps", &self.steps).finish_non_exhaustive()
    }
}

fn faults_of(script: &Script<Value>) -> &[Injection] {
    script.faults.as_deref().unwrap_or_default()
}

fn operations_of(script: &Script<Value>) -> &[Request<Value>] {
    script.operations.as_deref().unwrap_or_default()
}

/// Shrinks the run of a script. The search may take `budget_steps` steps in addition to those of
/// the first run, which checks the violation. Returns `None` if the script does not violate the
/// property.
///
/// Only operations in the script can be removed one by one. If the script leaves them to the
/// workload, use [`shrink_report`], which knows the operations of the run.
///
/// `on_progress` is called with the number of steps so far and the number of remaining faults and
/// operations.
pub fn shrink(
    case: &dyn Case,
    seed: Seed,
    script: &Script<Value>,
    property: &str,
    budget_steps: u64,
    on_progress: &mut dyn FnMut(u64, usize),
) -> Option<Shrunk> {
    shrink_within(case, seed, script, property, Limits::steps(budget_steps), on_progress)
}

/// Like [`shrink`], but can be stopped.
pub fn shrink_within(
    case: &dyn Case,
    seed: Seed,
    script: &Script<Value>,
    property: &str,
    limits: Limits<'_>,
    on_progress: &mut dyn FnMut(u64, usize),
) -> Option<Shrunk> {
    try_shrink(case, seed, script, property, limits, on_progress).map(|attempt| attempt.shrunk)
}

/// Like [`shrink_within`], but also says whether a limit has ended the search.
pub fn try_shrink(
    case: &dyn Case,
    seed: Seed,
    script: &Script<Value>,
    property: &str,
    limits: Limits<'_>,
    on_progress: &mut dyn FnMut(u64, usize),
) -> Option<ShrinkAttempt> {
    let case = case.changed(&Change::AsDrawn(seed))?;
    let trial = Trial { case: scripted(&*case)?, seed, script: script.clone() };
    let repeater = Repeater::new(limits.stop);
    let report = repeater.run(&trial);
    let is_slow = is_slow_run(&*case, &report);
    let first = Tried::new(&trial, &report, property, is_slow).found?;
    let task = Task { repeater: &repeater, budget_steps: limits.steps, is_slow, proves: true };
    Some(task.shrink(&*case, *first, on_progress)?.0)
}

/// Like [`shrink`], for a run that has just failed. The run is not repeated to check the violation.
/// Returns `None` if the run did not fail, or if its faults and operations do not reproduce the
/// failure.
pub fn shrink_report(
    case: &dyn Case,
    report: &Report,
    budget_steps: u64,
    on_progress: &mut dyn FnMut(u64, usize),
) -> Option<Shrunk> {
    shrink_report_within(case, report, Limits::steps(budget_steps), on_progress)
}

/// Like [`shrink_report`], but can be stopped.
pub fn shrink_report_within(
    case: &dyn Case,
    report: &Report,
    limits: Limits<'_>,
    on_progress: &mut dyn FnMut(u64, usize),
) -> Option<Shrunk> {
    try_shrink_report(case, report, limits, on_progress).map(|attempt| attempt.shrunk)
}

/// Like [`shrink_report_within`], but also says whether a limit has ended the search.
pub fn try_shrink_report(
    case: &dyn Case,
    report: &Report,
    limits: Limits<'_>,
    on_progress: &mut dyn FnMut(u64, usize),
) -> Option<ShrinkAttempt> {
    shrink_failed(case, report, limits, true, on_progress)
}

/// `proves` is that of [`Task`].
fn shrink_failed(
    case: &dyn Case,
    report: &Report,
    limits: Limits<'_>,
    proves: bool,
    on_progress: &mut dyn FnMut(u64, usize),
) -> Option<ShrinkAttempt> {
    let Verdict::Invalid(finding) = &report.verdict else {
        return None;
    };
    let (seed, script, property) = (report.seed, report.script(), &finding.property);
    if script.operations.is_none() {
        // The operations are unknown, because two runs of this seed differed, or code outside of
        // the nodes panicked at the start or end of the run.
        return try_shrink(case, seed, &script, property, limits, on_progress);
    }
    let case = case.repeating(report)?;
    let first = Best::new(RunInput { case: scripted(&*case)?, seed, script }, report, finding);
    let (repeater, is_slow) = (Repeater::new(limits.stop), is_slow_run(&*case, report));
    let task = Task { repeater: &repeater, budget_steps: limits.steps, is_slow, proves };
    let (attempt, is_smaller) = task.shrink(&*case, first, on_progress)?;
    // If no smaller run failed, it is still unknown whether the script reproduces the failure. A slow
    // run does not get the time for this test after a stop.
    let fails = || {
        let Shrunk { case, seed, script, .. } = &attempt.shrunk;
        let run = RunInput { case: Arc::clone(case), seed: *seed, script: script.clone() };
        matches!(repeater.run(&run).verdict, Verdict::Invalid(found) if found.property == *property)
    };
    (is_smaller || is_slow && repeater.is_stopped() || fails()).then_some(attempt)
}

/// A run that comes from a slow one stays slow, so that a further search keeps testing its faults.
fn is_slow_run(case: &dyn Case, report: &Report) -> bool {
    is_slow(case, steps(case, report)) || proof_about(case, report).is_some()
}

/// Makes a shrunk run easier to read, with milder faults, earlier times and a better network. For a
/// slow run, tests instead whether the violation disappears without each fault. Shrinking ends with
/// this work, so only a search that was [stopped](Limits::stop) lacks it.
pub fn simplify_within(
    shrunk: Shrunk,
    limits: Limits<'_>,
    on_progress: &mut dyn FnMut(u64, usize),
) -> Shrunk {
    let Shrunk { case, seed, script, finding, runs, steps: spent } = shrunk;
    let (repeater, proof) = (Repeater::new(limits.stop), proof::in_case(&*case).cloned());
    let is_slow = proof.is_some();
    let best = if let Some(proof) = proof {
        // The tests need no details of the run, so it is not repeated.
        let (steps, contradiction) = (spent / runs.max(1), Contradiction::default());
        let case = Arc::clone(&case);
        Best { case, seed, script, finding, steps, stuck_since: None, contradiction, proof }
    } else {
        let run = RunInput { case: Arc::clone(&case), seed, script };
        let report = repeater.run(&run);
        Best::new(run, &report, &finding)
    };
    let task = Task { repeater: &repeater, budget_steps: limits.steps, is_slow, proves: true };
    let (attempt, _) = task.reduce(best, case, on_progress, &|shrinking| {
        shrinking.search.set_budget(limits.steps);
        if is_slow { shrinking.prove() } else { shrinking.simplify() }
    });
    let simpler = attempt.shrunk;
    Shrunk { runs: runs + simpler.runs, steps: spent + simpler.steps, ..simpler }
}

/// Prepares a scenario for scripted runs. They draw no faults, and the requirements of the scenario
/// do not matter for them.
fn scripted(case: &dyn Case) -> Option<Arc<dyn Case>> {
    case.changed(&Change::ScriptOnly).map(Arc::from)
}

/// One search for a smaller run.
struct Task<'a> {
    repeater: &'a Repeater<'a>,
    budget_steps: u64,
    is_slow: bool,
    /// Whether the search of a slow run ends with a test of each fault.
    proves: bool,
}

impl Task<'_> {
    /// Shrinks a failing run of this scenario. Also returns whether any smaller run failed.
    fn shrink(
        &self,
        case: &dyn Case,
        mut best: Best,
        on_progress: &mut dyn FnMut(u64, usize),
    ) -> Option<(ShrinkAttempt, bool)> {
        let drawn = case.changed(&Change::RequireNothing)?;
        // A run with new stalls would not be smaller.
        let drawn = drawn.as_loaded().map(LoadedCase::without_drawn_stalls).unwrap_or(drawn);
        let (steps, proves) = (self.budget_steps, self.proves);
        if self.is_slow {
            best.begin_proof();
        }
        Some(self.reduce(best, Arc::from(drawn), on_progress, &|shrinking| {
            if !self.is_slow {
                // An eighth of the budget is for the changes that make the small run easier to read.
                shrinking.search.set_budget(steps - steps / 8);
                shrinking.remove_decisions();
                shrinking.search.set_budget(steps);
                return shrinking.simplify();
            }
            shrinking.search.set_budget(if proves { steps - steps / 4 } else { steps });
            shrinking.shrink_slow_run();
            if proves {
                shrinking.search.set_budget(steps);
                shrinking.prove();
            }
        }))
    }

    /// Applies `passes` to a failing run. `drawn` is its scenario with the sources of faults. Also
    /// returns whether any smaller run failed.
    fn reduce(
        &self,
        mut best: Best,
        mut drawn: Arc<dyn Case>,
        on_progress: &mut dyn FnMut(u64, usize),
        passes: &dyn Fn(&mut Shrinking<'_>),
    ) -> (ShrinkAttempt, bool) {
        let converge_within = drawn.converge_within();
        // If the violation happens in the safety phase, the smaller runs do not have to converge. A
        // slow run has its own way to end early.
        let in_safety = !self.is_slow && best.finding.at < Time::ZERO + drawn.duration().0;
        if in_safety {
            change(&mut best.case, &Change::ConvergeWithin(Span::default()));
            change(&mut drawn, &Change::ConvergeWithin(Span::default()));
        }
        let (property, slow_steps) =
            (best.finding.property.clone(), self.is_slow.then_some(best.steps));
        let search = Search::new(&property, self.repeater, slow_steps, on_progress);
        let mut shrinking = Shrinking { search, best, drawn, is_smaller: false };
        passes(&mut shrinking);
        let Shrinking { search, mut best, is_smaller, .. } = shrinking;
        if in_safety {
            change(&mut best.case, &Change::ConvergeWithin(converge_within));
        }
        let Best { mut case, seed, script, finding, proof, .. } = best;
        if let Some(loaded) = case.as_loaded() {
            case = loaded.with_proof(seed, self.is_slow.then_some(proof)).into();
        }
        let shrunk = Shrunk { case, seed, script, finding, runs: search.runs, steps: search.steps };
        (ShrinkAttempt { shrunk, is_finished: search.is_complete() }, is_smaller)
    }
}

/// Applies a change to a scenario, if that is possible.
fn change(case: &mut Arc<dyn Case>, change: &Change) {
    if let Some(changed) = case.changed(change) {
        *case = Arc::from(changed);
    }
}
