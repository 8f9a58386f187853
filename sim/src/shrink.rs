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

mod faults;
mod list;
mod nearest;
mod network;
mod random;
mod removal;
mod removing;
mod search;
mod shape;
mod simplify;
mod stalls;

pub(crate) use nearest::{Decision, reliable_network, without_decision};
pub use nearest::{NearestPassingRun, SimilarRun, nearest_passing_run, similar_run};
pub(crate) use removal::Removal;
pub use removal::RemovedCause;
pub(crate) use search::steps;
#[cfg(test)]
pub(crate) use shape::shape;
pub use shape::{FailureShape, FaultShape, SHAPE_BUDGET_STEPS};

use crate::case::{Case, Change, LoadedCase, RunSize, with_stalls};
use crate::fault::Injection;
use crate::run::{Finding, Report, Request, Script, Verdict};
use crate::span::Span;
use crate::threads::FEW_STALLS;
use search::{Found, Search, Trial};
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
    /// Maximum number of steps: the events of all runs, plus a constant for each run.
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
    let (_, first) =
        Search::new(property, Limits::steps(u64::MAX), &mut |_, _| {}).first([trial], 0)?;
    let (attempt, _) = shrink_from(&*case, Best::from(first), limits, on_progress)?;
    Some(attempt)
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
    let first = Best {
        case: scripted(&*case)?,
        seed,
        script,
        finding: finding.clone(),
        steps: steps(&*case, report),
        stuck_since: report.stuck_since(),
    };
    let (attempt, is_smaller) = shrink_from(&*case, first, limits, on_progress)?;
    // If no smaller run failed, it is still unknown whether the script reproduces the failure.
    let fails = || {
        let Shrunk { case, seed, script, .. } = &attempt.shrunk;
        let verdict = case.run(*seed, script, None).verdict;
        matches!(verdict, Verdict::Invalid(found) if found.property == *property)
    };
    (is_smaller || fails()).then_some(attempt)
}

/// Makes a shrunk run easier to read, with milder faults, earlier times and a better network.
/// Shrinking ends with these changes, so only a search that was [stopped](Limits::stop) lacks them.
pub fn simplify_within(
    shrunk: Shrunk,
    limits: Limits<'_>,
    on_progress: &mut dyn FnMut(u64, usize),
) -> Shrunk {
    let Shrunk { case, seed, script, finding, runs, steps: spent } = shrunk;
    let report = case.run(seed, &script, None);
    let (steps, stuck_since) = (steps(&*case, &report), report.stuck_since());
    let best = Best { case: Arc::clone(&case), seed, script, finding, steps, stuck_since };
    let (attempt, _) = reduce(best, case, limits, on_progress, &|shrinking| shrinking.simplify());
    let simpler = attempt.shrunk;
    Shrunk { runs: runs + simpler.runs, steps: spent + simpler.steps, ..simpler }
}

/// Prepares a scenario for scripted runs. They draw no faults, and the requirements of the scenario
/// do not matter for them.
fn scripted(case: &dyn Case) -> Option<Arc<dyn Case>> {
    case.changed(&Change::ScriptOnly).map(Arc::from)
}

/// Shrinks a failing run of this scenario. Also returns whether any smaller run failed.
fn shrink_from(
    case: &dyn Case,
    best: Best,
    limits: Limits<'_>,
    on_progress: &mut dyn FnMut(u64, usize),
) -> Option<(ShrinkAttempt, bool)> {
    let drawn = case.changed(&Change::RequireNothing)?;
    // A run with new stalls would not be smaller.
    let drawn = Arc::from(drawn.as_loaded().map(LoadedCase::without_drawn_stalls).unwrap_or(drawn));
    // One eighth of the budget is reserved for the changes that make the small run easier to read.
    let removing = Limits { steps: limits.steps - limits.steps / 8, ..limits };
    Some(reduce(best, drawn, removing, on_progress, &|shrinking| {
        shrinking.remove_decisions();
        shrinking.search.set_budget(limits.steps);
        shrinking.simplify();
    }))
}

/// Applies `passes` to a failing run. `drawn` is its scenario with the sources of faults. Also
/// returns whether any smaller run failed.
fn reduce(
    mut best: Best,
    mut drawn: Arc<dyn Case>,
    limits: Limits<'_>,
    on_progress: &mut dyn FnMut(u64, usize),
    passes: &dyn Fn(&mut Shrinking<'_>),
) -> (ShrinkAttempt, bool) {
    let converge_within = drawn.converge_within();
    // If the violation happens in the safety phase, the smaller runs do not have to converge.
    let in_safety = best.finding.at < Time::ZERO + drawn.duration().0;
    if in_safety {
        change(&mut best.case, &Change::ConvergeWithin(Span::default()));
        change(&mut drawn, &Change::ConvergeWithin(Span::default()));
    }
    let property = best.finding.property.clone();
    let search = Search::new(&property, limits, on_progress);
    let mut shrinking = Shrinking { search, best, drawn, is_smaller: false };
    passes(&mut shrinking);
    let Shrinking { search, mut best, is_smaller, .. } = shrinking;
    if in_safety {
        change(&mut best.case, &Change::ConvergeWithin(converge_within));
    }
    let Best { case, seed, script, finding, .. } = best;
    let shrunk = Shrunk { case, seed, script, finding, runs: search.runs, steps: search.steps };
    (ShrinkAttempt { shrunk, is_finished: search.is_complete() }, is_smaller)
}

/// The smallest failing run so far.
#[derive(Clone, Debug)]
struct Best {
    case: Arc<dyn Case>,
    seed: Seed,
    script: Script<Value>,
    finding: Finding,
    /// The cost of this run.
    steps: u64,
    /// See [`Report::stuck_since`].
    stuck_since: Option<Span>,
}

impl Best {
    fn size(&self) -> RunSize {
        RunSize::of(&*self.case, &self.script)
    }

    fn decisions(&self) -> usize {
        self.size().decisions()
    }
}

impl From<Found> for Best {
    fn from(found: Found) -> Best {
        let Found { trial: Trial { case, seed, script }, finding, steps, stuck_since } = found;
        Best { case, seed, script, finding, steps, stuck_since }
    }
}

/// Applies a change to a scenario, if that is possible.
fn change(case: &mut Arc<dyn Case>, change: &Change) {
    if let Some(changed) = case.changed(change) {
        *case = Arc::from(changed);
    }
}

/// How many steps to spend on each kind of attempt, in one round of shrinking.
#[derive(Clone, Copy, Debug)]
struct Effort {
    /// The round ends as soon as the run has at most this many decisions.
    above_decisions: usize,
    /// Steps for repeating each smaller run with other seeds.
    repeat_steps: u64,
    /// Steps for drawing runs of each size at random.
    random_steps: u64,
}

/// One entry for each round. Later rounds spend more steps, but only on runs that still have many
/// decisions. A run with few decisions is already easy to read.
const EFFORTS: [Effort; 4] = [
    Effort { above_decisions: 0, repeat_steps: 5_000, random_steps: 50_000 },
    Effort { above_decisions: 1, repeat_steps: 10_000, random_steps: 200_000 },
    Effort { above_decisions: 3, repeat_steps: 50_000, random_steps: 1_000_000 },
    Effort { above_decisions: 8, repeat_steps: 200_000, random_steps: 3_000_000 },
];

/// The maximum number of other seeds with which one smaller run is repeated.
const SEEDS_MAX: u64 = 10_000;

/// A smaller run to try. `case` is `None` if only the script changes.
struct Candidate {
    case: Option<Arc<dyn Case>>,
    script: Script<Value>,
}

struct Shrinking<'a> {
    search: Search<'a>,
    best: Best,
    /// The original scenario with its sources of faults.
    drawn: Arc<dyn Case>,
    /// Whether any smaller run has failed.
    is_smaller: bool,
}

impl Shrinking<'_> {
    /// Removes as many decisions as possible.
    fn remove_decisions(&mut self) {
        // The first attempts use only the original seed, which is cheap. Later attempts spend more
        // and more effort.
        while self.remove_each_once(0) {}
        for (round, effort) in (0..).zip(EFFORTS) {
            while self.best.decisions() > effort.above_decisions
                && (self.draw_runs(effort.random_steps, round)
                    || self.remove_each_once(effort.repeat_steps))
            {
                while self.remove_each_once(0) {}
            }
        }
    }

    /// Tries these candidates and takes the first one that violates the property. Each candidate
    /// runs with the current seed and then with as many others as `steps` allow. Returns the index
    /// of the candidate.
    fn take_first(&mut self, candidates: Vec<Candidate>, steps: u64) -> Option<usize> {
        let best = &self.best;
        let seeds = (steps / best.steps.max(1)).min(SEEDS_MAX);
        let each = seeds as usize + 1;
        let trials = candidates.into_iter().flat_map(|Candidate { case, script }| {
            let case = case.unwrap_or_else(|| Arc::clone(&best.case));
            let seeds = std::iter::once(best.seed).chain((1..=seeds).map(Seed));
            seeds.map(move |seed| Trial { case: Arc::clone(&case), seed, script: script.clone() })
        });
        let (index, found) = self.search.first(trials, best.decisions())?;
        self.best = Best::from(found);
        self.is_smaller = true;
        self.search.report_progress(self.best.decisions());
        Some(index / each)
    }

    /// Calls [`take_first`](Shrinking::take_first) with candidates for the smallest run so far,
    /// until no candidate violates the property. Returns whether any did.
    fn take_repeatedly(
        &mut self,
        steps: u64,
        candidates: impl Fn(&Best) -> Vec<Candidate>,
    ) -> bool {
        let mut is_smaller = false;
        while self.take_first(candidates(&self.best), steps).is_some() {
            is_smaller = true;
        }
        is_smaller
    }

    /// Draws smaller runs at random. They have no stalls, so they cannot help if a few are left: the
    /// violation then needs these.
    fn draw_runs(&mut self, steps: u64, round: u64) -> bool {
        !(1..=FEW_STALLS).contains(&self.best.size().stalls)
            && (self.redraw_faults(steps, round) || self.draw_smaller_runs(steps, round))
    }

    /// Draws much smaller runs at random, the smallest first. All runs of one size together may
    /// take this many steps.
    fn draw_smaller_runs(&mut self, steps: u64, round: u64) -> bool {
        let decisions = self.best.script.decisions();
        // The sizes are 0 to 7, and then 8, 12, 16, 24, 32, 48 and so on.
        for size in (0..8).chain((3..).flat_map(|n| [1 << n, 3 << (n - 1)])) {
            if size >= decisions || self.search.exhausted {
                return false;
            }
            let case = with_stalls(&self.best.case, self.best.seed, Vec::new());
            let best = Best { case, ..self.best.clone() };
            if self.take_first_violation(random::trials(&best, size, round), steps) {
                return true;
            }
        }
        false
    }

    /// Lets the original scenario draw new faults in much shorter runs, the shortest first. All
    /// runs of one duration together may take this many steps. Such faults can follow the leader of
    /// the new run, while those of a script always hit the same nodes.
    fn redraw_faults(&mut self, steps: u64, round: u64) -> bool {
        let longest = self.best.case.duration();
        let durations = (0..).map(|doubling| Span::from_millis(250 << doubling));
        for duration in durations.take_while(|&duration| duration < longest) {
            let (best, drawn) = (self.best.clone(), Arc::clone(&self.drawn));
            let trials = random::redrawn(&best, &drawn, duration, round);
            if self.take_first_violation(trials, steps) {
                change(&mut self.best.case, &Change::ScriptOnly);
                return true;
            }
        }
        false
    }

    /// Takes the first of these trials that violates the property, within this many steps.
    fn take_first_violation(
        &mut self,
        mut trials: impl Iterator<Item = Trial>,
        steps: u64,
    ) -> bool {
        let decisions = self.best.decisions();
        let until = self.search.steps.saturating_add(steps);
        while self.search.steps < until && !self.search.exhausted {
            let some = trials.by_ref().take(256);
            if let Some((_, found)) = self.search.first(some, decisions) {
                self.best = Best::from(found);
                self.is_smaller = true;
                return true;
            }
        }
        false
    }
}
