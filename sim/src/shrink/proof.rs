//! Finds the [`Proof`] of a run, and follows its faults through a search.

use super::Best;
use crate::case::{Case, RunSize};
use crate::fault::{AnyFault, Timed};
use crate::replay::{Proof, SmallSize};
use crate::run::Report;

impl From<SmallSize> for RunSize {
    fn from(SmallSize { faults, stalls, operations }: SmallSize) -> RunSize {
        RunSize { faults, stalls, operations }
    }
}

pub(super) fn in_case(case: &dyn Case) -> Option<&Proof> {
    case.as_loaded()?.proof()
}

/// Returns the proof that a scenario has about exactly this run.
pub(crate) fn proof_about<'a>(case: &'a dyn Case, report: &Report) -> Option<&'a Proof> {
    in_case(case).filter(|proof| proof.describes(report))
}

/// Translates the proof about a shrunk run of this size to the run with which the search has
/// begun. `None` if it says nothing about that run.
pub(super) fn for_original(proof: &Proof, size: RunSize, original: &Report) -> Option<Proof> {
    let faults = original.injected();
    let RunSize { faults: left, stalls, operations } = size;
    let is_same_run = proof.digest.0 == original.digest && left + stalls == faults.len();
    if is_same_run {
        return (!proof.needed.is_empty()).then(|| proof.clone());
    }
    let origin = |position: &usize| *proof.origins.get(*position)?;
    // A fault of unknown origin can stand for any of the original ones.
    let kept: Option<Vec<usize>> = (0..left + stalls).map(|it| origin(&it)).collect();
    let is_removed = |position: &usize| {
        faults[*position].fault.stall().is_none()
            && kept.as_ref().is_some_and(|kept| !kept.contains(position))
    };
    Some(Proof {
        shrunk_to: Some(SmallSize { faults: left, stalls, operations }),
        needed: proof.needed.iter().filter_map(origin).collect(),
        removed: (0..faults.len()).filter(is_removed).collect(),
        other_seeds: proof.other_seeds,
        failing_seeds: proof.failing_seeds,
        ..Proof::of_digest(original.digest)
    })
}

impl Best {
    /// Makes this run the start of a search. It keeps the results of an earlier search for the same run.
    pub(super) fn begin_proof(&mut self) {
        let faults = self.faults().len();
        let is_valid = |known: &&Proof| {
            known.digest == self.proof.digest
                && known.shrunk_to.is_none()
                && known.validate(faults).is_ok()
        };
        if let Some(known) = in_case(&*self.case).filter(is_valid) {
            self.proof = known.clone();
        }
        self.proof.origins = (0..faults).map(Some).collect();
    }

    /// Finds the origins of the faults of this run, which is a changed copy of `parent`.
    pub(super) fn descend_from(&mut self, parent: &Best) {
        let (old, new) = (parent.faults(), self.faults());
        let origin = |(index, fault): (usize, &Timed<AnyFault>)| {
            let position = match fault.fault.stall() {
                // Many stalls are alike, and shrinking copies them.
                Some(_) => only(&old, |it| it == fault),
                None => only(&old, |it| it == fault)
                    // The fault has moved.
                    .or_else(|| {
                        only(&old, |it| (&it.fault, it.lasting) == (&fault.fault, fault.lasting))
                    })
                    // It is milder, or its nodes have other numbers.
                    .or_else(|| {
                        only(&old, |it| (it.at, it.fault.kind()) == (fault.at, fault.fault.kind()))
                    })
                    // All faults have moved together, and some of them are alike.
                    .or_else(|| {
                        (old.len() == new.len() && old[index].fault == fault.fault).then_some(index)
                    }),
            };
            *parent.proof.origins.get(position?)?
        };
        self.proof.origins = new.iter().enumerate().map(origin).collect();
    }
}

/// Returns the position of the only item that matches.
fn only<T>(items: &[T], matches: impl Fn(&T) -> bool) -> Option<usize> {
    let mut positions = (0..items.len()).filter(|&position| matches(&items[position]));
    positions.next().filter(|_| positions.next().is_none())
}
