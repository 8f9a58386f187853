//! Tests whether the violation of a slow run disappears without each of its faults.
//!
//! Removing a fault also changes the timing of all later events, so a valid run with the same seed is
//! a weak proof. Each other seed that fails with all faults, but not without one, makes it stronger.

use super::search::Trial;
use super::{Best, Shrinking, list};
use crate::threads::FEW_STALLS;
use splitbrain_core::Seed;

/// The tests end after this many other seeds, or when this many of them have failed.
const SEEDS_MAX: u64 = 8;
const FAILING_SEEDS_WANTED: u64 = 4;

impl Best {
    /// The positions of the faults that are worth a run each, the last one first. The run without a
    /// late fault is the same as this one for longer.
    pub(super) fn single_faults(&self) -> Vec<usize> {
        let (faults, has_few_stalls) = (self.faults(), self.size().stalls <= FEW_STALLS);
        let positions = (0..faults.len()).rev();
        positions.filter(|&it| has_few_stalls || faults[it].fault.stall().is_none()).collect()
    }

    pub(super) fn without_fault(&self, position: usize) -> Trial {
        self.input().with_faults(list::without_range(&self.faults(), position, 1))
    }

    /// The runs of one other seed: without each needed fault, and then with all faults.
    fn trials_of_other_seed(&self, nth: u64) -> Vec<Trial> {
        let seed = Seed(nth + u64::from(nth >= self.seed.0));
        let without = self.proof.needed.iter().map(|&position| self.without_fault(position));
        without.chain([self.input()]).map(|trial| Trial { seed, ..trial }).collect()
    }
}

impl Shrinking<'_> {
    /// Completes the proof as far as the limits allow. A run that fails without a fault is a smaller
    /// one, so the tests then start again with it.
    pub(super) fn prove(&mut self) {
        while self.test_own_seed() || self.test_other_seeds() {}
    }

    /// Returns whether the run became smaller. Usually, the search already knows all results.
    fn test_own_seed(&mut self) -> bool {
        let mut open = self.best.single_faults();
        open.retain(|position| !self.best.proof.needed.contains(position));
        let trials: Vec<Trial> = open.iter().map(|&it| self.best.without_fault(it)).collect();
        if self.take_first(trials.iter().cloned().map(Into::into).collect(), 0).is_some() {
            return true;
        }
        let proof = &mut self.best.proof;
        for (position, trial) in open.into_iter().zip(&trials) {
            if self.search.known(trial).is_some_and(|tried| tried.is_valid) {
                proof.needed.push(position);
                // The other seeds have not run without this fault.
                (proof.other_seeds, proof.failing_seeds) = (0, 0);
            }
        }
        proof.needed.sort_unstable();
        false
    }

    /// Returns whether the run became smaller.
    fn test_other_seeds(&mut self) -> bool {
        loop {
            let (best, proof) = (&self.best, &self.best.proof);
            if proof.needed.is_empty() || proof.failing_seeds >= FAILING_SEEDS_WANTED {
                return false;
            }
            let seeds = proof.other_seeds..SEEDS_MAX;
            let trials: Vec<Vec<Trial>> = seeds.map(|nth| best.trials_of_other_seed(nth)).collect();
            let each = proof.needed.len() + 1;
            match self.search.first(trials.iter().flatten().cloned(), best.decisions()) {
                Some((index, _)) if index % each == each - 1 => {
                    self.best.proof.other_seeds += (index / each) as u64 + 1;
                    self.best.proof.failing_seeds += 1;
                }
                Some((_, smaller)) => {
                    self.adopt(smaller);
                    return true;
                }
                None => {
                    let is_known = |trial: &Trial| self.search.known(trial).is_some();
                    let complete = trials.iter().take_while(|it| it.iter().all(is_known)).count();
                    self.best.proof.other_seeds += complete as u64;
                    return false;
                }
            }
        }
    }
}
