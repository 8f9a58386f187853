//! Removes decisions in rounds, each of which spends more steps on other seeds and on random runs.

use super::search::{Search, Trial};
use super::{Best, change, random};
use crate::case::{Case, Change, with_stalls};
use crate::run::Script;
use crate::span::Span;
use crate::threads::FEW_STALLS;
use serde_json::Value;
use splitbrain_core::Seed;
use std::sync::Arc;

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
pub(super) struct Candidate {
    pub(super) case: Option<Arc<dyn Case>>,
    pub(super) script: Script<Value>,
}

/// The state of a search. Other modules add their passes to it.
pub(super) struct Shrinking<'a> {
    pub(super) search: Search<'a>,
    pub(super) best: Best,
    /// The original scenario with its sources of faults.
    pub(super) drawn: Arc<dyn Case>,
    /// Whether any smaller run has failed.
    pub(super) is_smaller: bool,
}

impl Shrinking<'_> {
    /// Removes as many decisions as possible.
    pub(super) fn remove_decisions(&mut self) {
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
    pub(super) fn take_first(&mut self, candidates: Vec<Candidate>, steps: u64) -> Option<usize> {
        let best = &self.best;
        let seeds = (steps / best.steps.max(1)).min(SEEDS_MAX);
        let each = seeds as usize + 1;
        let trials = candidates.into_iter().flat_map(|Candidate { case, script }| {
            let case = case.unwrap_or_else(|| Arc::clone(&best.case));
            let seeds = std::iter::once(best.seed).chain((1..=seeds).map(Seed));
            seeds.map(move |seed| Trial { case: Arc::clone(&case), seed, script: script.clone() })
        });
        let (index, found) = self.search.first(trials, best.decisions())?;
        self.adopt(found);
        self.search.report_progress(self.best.decisions());
        Some(index / each)
    }

    /// Makes this run the smallest one so far.
    pub(super) fn adopt(&mut self, mut found: Best) {
        if self.search.is_slow() {
            found.descend_from(&self.best);
        }
        (self.best, self.is_smaller) = (found, true);
    }

    /// Calls [`take_first`](Shrinking::take_first) with candidates for the smallest run so far,
    /// until no candidate violates the property. Returns whether any did.
    pub(super) fn take_repeatedly(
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
                self.adopt(found);
                return true;
            }
        }
        false
    }
}
