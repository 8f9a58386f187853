//! What shrinking has shown about the faults of a slow run. It is stored in the replay file, because
//! reports and pages cannot afford the runs to find it again.

use super::Best;
use crate::case::{Case, RunSize};
use crate::fault::{AnyFault, Timed};
use crate::replay::Hex;
use crate::run::Report;
use serde::{Deserialize, Serialize};

/// The results of runs without single faults. A fault has its position in [`Report::injected`].
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Proof {
    /// The digest of the failing run. The rest says nothing about any other run.
    digest: Hex,
    /// If set, the tests have used this smaller version of the run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) shrunk_to: Option<SmallSize>,
    /// Without any one of these faults, the same seed gives a valid run.
    pub(crate) needed: Vec<usize>,
    /// The faults that the smaller version lacks. Stalls are not listed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) removed: Vec<usize>,
    /// The number of other seeds that were tried. None of them fails without a needed fault.
    pub(crate) other_seeds: u64,
    /// The number of these seeds that fail with all faults.
    pub(crate) failing_seeds: u64,
    /// For each fault, its position in the run with which the search has begun, if this is known.
    #[serde(skip)]
    origins: Vec<Option<usize>>,
}

/// The size of a shrunk run.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct SmallSize {
    faults: usize,
    stalls: usize,
    operations: Option<usize>,
}

impl From<SmallSize> for RunSize {
    fn from(SmallSize { faults, stalls, operations }: SmallSize) -> RunSize {
        RunSize { faults, stalls, operations }
    }
}

impl Proof {
    /// Nothing is known yet.
    pub(super) fn of_digest(digest: u64) -> Proof {
        Proof {
            digest: Hex(digest),
            shrunk_to: None,
            needed: Vec::new(),
            removed: Vec::new(),
            other_seeds: 0,
            failing_seeds: 0,
            origins: Vec::new(),
        }
    }

    pub(super) fn in_case(case: &dyn Case) -> Option<&Proof> {
        case.as_loaded()?.proof()
    }

    /// Returns the proof that a scenario has about exactly this run.
    pub(crate) fn about<'a>(case: &'a dyn Case, report: &Report) -> Option<&'a Proof> {
        Proof::in_case(case).filter(|proof| proof.describes(report))
    }

    pub(crate) fn describes(&self, report: &Report) -> bool {
        let faults = report.faults.len() + report.service_faults().len();
        self.digest.0 == report.digest && self.validate(faults).is_ok()
    }

    /// Checks the values of a replay file that has this many faults.
    pub(crate) fn validate(&self, faults: usize) -> Result<(), String> {
        if let Some(position) = self.needed.iter().chain(&self.removed).find(|it| **it >= faults) {
            return Err(format!(
                "{position} is no position of a fault: expected less than {faults}"
            ));
        }
        if self.failing_seeds > self.other_seeds {
            return Err("failing_seeds: expected at most other_seeds".to_owned());
        }
        Ok(())
    }

    /// Translates the proof about a shrunk run of this size to the run with which the search has
    /// begun. `None` if it says nothing about that run.
    pub(super) fn for_original(&self, size: RunSize, original: &Report) -> Option<Proof> {
        let faults = original.injected();
        let RunSize { faults: left, stalls, operations } = size;
        let is_same_run = self.digest.0 == original.digest && left + stalls == faults.len();
        if is_same_run {
            return (!self.needed.is_empty()).then(|| self.clone());
        }
        let origin = |position: &usize| *self.origins.get(*position)?;
        // A fault of unknown origin can stand for any of the original ones.
        let kept: Option<Vec<usize>> = (0..left + stalls).map(|it| origin(&it)).collect();
        let is_removed = |position: &usize| {
            faults[*position].fault.stall().is_none()
                && kept.as_ref().is_some_and(|kept| !kept.contains(position))
        };
        Some(Proof {
            shrunk_to: Some(SmallSize { faults: left, stalls, operations }),
            needed: self.needed.iter().filter_map(origin).collect(),
            removed: (0..faults.len()).filter(is_removed).collect(),
            other_seeds: self.other_seeds,
            failing_seeds: self.failing_seeds,
            ..Proof::of_digest(original.digest)
        })
    }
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
        if let Some(known) = Proof::in_case(&*self.case).filter(is_valid) {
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
