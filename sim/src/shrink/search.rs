//! Tries many smaller runs in parallel, within a budget. The result does not depend on the number
//! of threads.

use super::{Best, Repeater};
use crate::case::{Case, RunInput, service_faults, with_stalls};
use crate::engine::KERNEL;
use crate::parallel;
use crate::run::{Report, Verdict};
use crate::world::Stats;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use xxhash_rust::xxh3::xxh3_128;

/// The most trials that run in parallel.
const BATCH: u64 = 64;

/// The virtual time that costs a step in an engine with ticks, even if nothing happens.
const TICK_NS: u64 = 2_000_000;

/// A run of programs is slow if it costs more steps than this.
const SLOW_STEPS_OF_PROGRAMS: u64 = 20_000;

/// The same for async services. Tests build them without optimisation, so their steps take longer.
const SLOW_STEPS_OF_SERVICES: u64 = 5_000;

/// A run to try. If its script does not define the faults, they are drawn as the scenario
/// specifies.
pub(super) type Trial = RunInput;

/// The result of a trial.
#[derive(Clone, Debug)]
pub(super) struct Tried {
    steps: u64,
    /// The run, if it has violated the property.
    pub(super) found: Option<Box<Best>>,
    pub(super) is_valid: bool,
}

/// What the search of a slow run remembers, so that no trial runs twice.
struct Memory {
    /// By the [`key`] of their trials.
    results: BTreeMap<u128, Remembered>,
    /// The cost of the last failing run, as an estimate for the next trials.
    usual_steps: u64,
}

struct Remembered {
    tried: Tried,
    /// False for a trial that a thread has started early, but that the search has not needed yet.
    /// Which of these exist depends on the threads, so no decision may depend on them.
    is_counted: bool,
}

/// Finds trials that violate the property, and counts the cost.
pub(super) struct Search<'a> {
    property: &'a str,
    budget_steps: u64,
    /// If it stops the search, the result depends on the time of the stop.
    repeater: &'a Repeater<'a>,
    on_progress: &'a mut dyn FnMut(u64, usize),
    memory: Option<Memory>,
    pub(super) steps: u64,
    pub(super) runs: u64,
    /// Set if the budget or the repeater has not allowed the next trial.
    pub(super) exhausted: bool,
    /// Whether the search was exhausted before its budget was raised.
    was_exhausted: bool,
}

impl<'a> Search<'a> {
    /// `slow_steps` is the cost of the failing run, if this run is slow.
    pub(super) fn new(
        property: &'a str,
        repeater: &'a Repeater<'a>,
        slow_steps: Option<u64>,
        on_progress: &'a mut dyn FnMut(u64, usize),
    ) -> Search<'a> {
        Search {
            property,
            budget_steps: 0,
            repeater,
            on_progress,
            memory: slow_steps.map(|usual_steps| Memory { results: BTreeMap::new(), usual_steps }),
            steps: 0,
            runs: 0,
            exhausted: false,
            was_exhausted: false,
        }
    }

    pub(super) fn is_slow(&self) -> bool {
        self.memory.is_some()
    }

    /// Sets a new budget. The steps that were already spent count towards it.
    pub(super) fn set_budget(&mut self, budget_steps: u64) {
        self.budget_steps = budget_steps;
        self.was_exhausted |= self.exhausted;
        self.exhausted = self.repeater.is_stopped();
    }

    /// Returns whether no limit has made the search skip a trial.
    pub(super) fn is_complete(&self) -> bool {
        !self.exhausted && !self.was_exhausted
    }

    /// Reports the progress, with the number of decisions in the smallest run so far.
    pub(super) fn report_progress(&mut self, decisions: usize) {
        (self.on_progress)(self.steps, decisions);
    }

    /// Returns the result of a trial, if the search of a slow run has already paid for it.
    pub(super) fn known(&self, trial: &Trial) -> Option<&Tried> {
        let remembered = self.memory.as_ref()?.results.get(&key(trial, 0))?;
        remembered.is_counted.then_some(&remembered.tried)
    }

    /// Returns the first trial that violates the property, and its index. The cost does not include
    /// later trials. A trial with drawn faults counts only if its run has fewer than `decisions`
    /// faults and operations.
    pub(super) fn first(
        &mut self,
        trials: impl IntoIterator<Item = Trial>,
        decisions: usize,
    ) -> Option<(usize, Best)> {
        let mut trials = trials.into_iter();
        let mut index = 0;
        while !self.exhausted {
            let batch: Vec<Trial> = trials.by_ref().take(self.batch_size()).collect();
            if batch.is_empty() {
                return None;
            }
            for (key, tried) in self.try_all(&batch, decisions) {
                // All trials from here on come after the first violation or after a limit.
                let Some(tried) = tried.filter(|tried| self.pay(key, tried)) else {
                    self.exhausted = true;
                    break;
                };
                if let Some(found) = tried.found {
                    return Some((index, *found));
                }
                index += 1;
            }
            self.exhausted |= self.repeater.is_stopped();
            self.report_progress(decisions);
        }
        None
    }

    /// Slow trials do not start if the budget will hardly cover them. This changes no result.
    fn batch_size(&self) -> usize {
        let left = self.budget_steps.saturating_sub(self.steps);
        let affordable = self.memory.as_ref().map_or(BATCH, |it| left / it.usual_steps.max(1));
        affordable.clamp(1, BATCH) as usize
    }

    /// Counts the cost of a trial. Returns false if the budget does not allow it. A slow trial may
    /// exceed the budget, because its result is too valuable to drop.
    fn pay(&mut self, key: Option<u128>, tried: &Tried) -> bool {
        if let Some((memory, key)) = self.memory.as_mut().zip(key) {
            let Some(remembered) = memory.results.get_mut(&key) else { return false };
            if remembered.is_counted {
                return true;
            } else if self.steps >= self.budget_steps {
                return false;
            }
            remembered.is_counted = true;
            if tried.found.is_some() {
                memory.usual_steps = tried.steps;
            }
        } else if self.steps.saturating_add(tried.steps) > self.budget_steps {
            return false;
        }
        self.steps += tried.steps;
        self.runs += 1;
        true
    }

    /// Runs the trials. Returns the result of each, and its key if the search remembers it. Trials
    /// after the first violation may be skipped.
    fn try_all(
        &mut self,
        trials: &[Trial],
        decisions: usize,
    ) -> Vec<(Option<u128>, Option<Tried>)> {
        let (property, repeater, is_slow) = (self.property, self.repeater, self.is_slow());
        let keys: Vec<_> = trials.iter().map(|it| is_slow.then(|| key(it, decisions))).collect();
        let remembered = |key: &Option<u128>| self.memory.as_ref()?.results.get(key.as_ref()?);
        let remembered: Vec<Option<&Tried>> =
            keys.iter().map(|key| remembered(key).map(|it| &it.tried)).collect();
        let failing = remembered.iter().position(|it| it.is_some_and(|it| it.found.is_some()));
        let first = AtomicUsize::new(failing.unwrap_or(usize::MAX));
        let can_run = !is_slow || self.steps < self.budget_steps;
        let try_one = |index: usize| {
            if remembered[index].is_some() || !can_run || first.load(Relaxed) < index {
                return remembered[index].cloned();
            }
            let report = repeater.run_unless_stopped(&trials[index])?;
            let mut tried = Tried::new(&trials[index], &report, property, is_slow);
            let is_drawn = trials[index].script.faults.is_none();
            tried.found.take_if(|found| is_drawn && found.decisions() >= decisions);
            if tried.found.is_some() {
                first.fetch_min(index, Relaxed);
            }
            Some(tried)
        };
        let results = parallel::map(trials.len(), &try_one);
        for (key, tried) in keys.iter().zip(&results) {
            if let (Some(memory), Some(key), Some(tried)) = (&mut self.memory, key, tried) {
                let new = || Remembered { tried: tried.clone(), is_counted: false };
                memory.results.entry(*key).or_insert_with(new);
            }
        }
        keys.into_iter().zip(results).collect()
    }
}

impl Tried {
    /// `report` is the result of `trial`.
    pub(super) fn new(trial: &Trial, report: &Report, property: &str, is_slow: bool) -> Tried {
        let found = match &report.verdict {
            Verdict::Invalid(finding) if finding.property == property => {
                let run = repeating(trial, report);
                Some(Box::new(if is_slow {
                    Best::as_happened(&run, report, finding)
                } else {
                    Best::new(run, report, finding)
                }))
            }
            _ => None,
        };
        let (steps, is_valid) = (steps(&*trial.case, report), report.verdict == Verdict::Valid);
        Tried { steps, found, is_valid }
    }
}

/// Returns a trial that draws no faults, and repeats the run of this one.
fn repeating(trial: &Trial, report: &Report) -> Trial {
    let mut trial = trial.clone();
    if trial.script.faults.is_none()
        && let Some(case) = trial.case.repeating(report)
    {
        trial.case = case.into();
    } else {
        // Only the stalls that have happened stay, each with the time at which it has begun.
        let happened = report.service_faults().iter().filter(|it| it.fault.stall().is_some());
        trial.case = with_stalls(&trial.case, trial.seed, happened.cloned().collect());
    }
    trial.script.faults.get_or_insert_with(|| report.faults.clone());
    trial
}

/// Trials with the same key have the same result. `decisions` only matters for drawn faults.
pub(super) fn key(Trial { case, seed, script }: &Trial, decisions: usize) -> u128 {
    let decisions = script.faults.is_none().then_some(decisions);
    let all = (case.fingerprint(), service_faults(&**case), seed, script, decisions);
    xxh3_128(format!("{all:?}").as_bytes())
}

/// Whether a budget covers only few runs that cost this many steps. The runs of protocols never are
/// slow: shrinking soon makes them much cheaper.
pub(crate) fn is_slow(case: &dyn Case, steps: u64) -> bool {
    let limit = if case.runs_programs() { SLOW_STEPS_OF_PROGRAMS } else { SLOW_STEPS_OF_SERVICES };
    case.steps_per_event() > 1 && steps > limit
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
