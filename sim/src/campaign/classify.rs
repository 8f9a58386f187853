//! Sorts the failures of a campaign into distinct failures, during the campaign or after it.
//!
//! The failures of each property are classified in the order of their seeds, without gaps. So the
//! number of classified failures says where to continue.

use super::{Campaign, Summary};
use crate::case::Case;
use crate::parallel;
use crate::run::{Finding, Report, Script, Verdict};
use crate::shrink::FailureShape;
use splitbrain_core::Seed;
use std::borrow::Cow;
use std::collections::BTreeMap;

/// Returns true to end the classification. Several threads call it.
type Stop<'a> = &'a (dyn Fn() -> bool + Sync);

/// The shape of a failure that was classified. `None` if the faults and operations of the run do
/// not reproduce the failure.
#[derive(Debug)]
pub(super) struct Classified(pub(super) Option<FailureShape>);

impl Campaign {
    /// Classifies the failures in a summary that are not classified yet. So a caller can run the
    /// seeds with a [`tell_apart`](Campaign::tell_apart) of 0, and show the verdict first. The
    /// result is the same as if this campaign had run the seeds.
    ///
    /// Returns false if `stop` has ended the classification. Another call continues it.
    pub fn classify(
        &self,
        case: &dyn Case,
        summary: &mut Summary,
        stop: &(dyn Fn() -> bool + Sync),
    ) -> bool {
        self.classify_known(case, summary, stop, None, &BTreeMap::new())
    }

    /// Like [`classify`](Campaign::classify), for the summary of a shard. Also adds the shapes to
    /// its log, so that they need not be found again after merging. The caller saves the shard.
    pub fn classify_shard(
        &self,
        case: &dyn Case,
        summary: &mut Summary,
        stop: &(dyn Fn() -> bool + Sync),
        shard: &super::SavedShard,
    ) -> bool {
        self.classify_known(case, summary, stop, Some(shard), &BTreeMap::new())
    }

    /// Like [`classify`](Campaign::classify), or with a shard, like
    /// [`classify_shard`](Campaign::classify_shard). The seeds in `known` do not run again.
    pub fn classify_known(
        &self,
        case: &dyn Case,
        summary: &mut Summary,
        stop: &(dyn Fn() -> bool + Sync),
        shard: Option<&super::SavedShard>,
        known: &BTreeMap<Seed, Report>,
    ) -> bool {
        self.classify_with(summary, stop, &|seed, property| {
            let repeat = || Cow::Owned(case.run(seed, &Script::DRAWN, None));
            let report = known.get(&seed).map_or_else(repeat, Cow::Borrowed);
            let classified = self.shape_of_property(case, &report, property, stop)?;
            if let Some(shard) = shard {
                shard.log.borrow_mut().set_shape(seed, &classified);
            }
            Some(classified)
        })
    }

    /// `shape` repeats the failing run with this seed and property, and returns its shape.
    pub(super) fn classify_with(
        &self,
        summary: &mut Summary,
        stop: Stop<'_>,
        shape: &dyn Fn(Seed, &str) -> Option<Classified>,
    ) -> bool {
        let mut counts: BTreeMap<&str, u64> = BTreeMap::new();
        let mut missing = Vec::new();
        for (seed, Finding { property, .. }) in &summary.failures {
            let earlier = counts.entry(property).or_default();
            if self.classifies(*earlier) && *earlier >= summary.classified(property) {
                missing.push((*seed, property.clone()));
            }
            *earlier += 1;
        }
        for (seed, property) in missing {
            let found = if stop() { None } else { shape(seed, &property) };
            let Some(Classified(found)) = found else { return false };
            summary.count_shape(seed, &property, found);
        }
        true
    }

    /// Returns whether this run failed and its failure has to be classified. Call this in the order
    /// of the seeds, because the answer depends on the failures before this one.
    pub(super) fn must_classify(&self, report: &Report, summary: &Summary) -> bool {
        let Verdict::Invalid(Finding { property, .. }) = &report.verdict else {
            return false;
        };
        self.classifies(summary.classified(property))
    }

    /// Returns whether a failure is classified if its property has this many earlier failures.
    fn classifies(&self, earlier: u64) -> bool {
        self.distinct.is_some() || earlier < self.tell_apart
    }

    /// Finds the shape of a failing run. Returns `None` if `stop` has ended the search.
    pub(super) fn shape(
        &self,
        case: &dyn Case,
        report: &Report,
        stop: Stop<'_>,
    ) -> Option<Classified> {
        if stop() {
            return None;
        }
        let shape = || FailureShape::of_report(case, report, stop);
        let shape = parallel::with_threads(self.jobs, shape);
        (!stop()).then_some(Classified(shape))
    }

    /// Like [`shape`](Campaign::shape), for a repeated run. A run that is not deterministic may have
    /// another verdict now.
    pub(super) fn shape_of_property(
        &self,
        case: &dyn Case,
        report: &Report,
        property: &str,
        stop: Stop<'_>,
    ) -> Option<Classified> {
        match &report.verdict {
            Verdict::Invalid(found) if found.property == property => self.shape(case, report, stop),
            _ => Some(Classified(None)),
        }
    }
}
