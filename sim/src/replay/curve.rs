//! What the [continuations](crate::report::continue_failure) of a failing run have shown.

use super::Hex;
use crate::run::Report;
use crate::span::Span;
use serde::{Deserialize, Serialize};
use splitbrain_core::Time;

/// The continuations of a failing run from one moment.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct Continuations {
    /// The moment.
    pub at: Span,
    /// How many of them violate the same property.
    pub failing: u32,
}

impl Continuations {
    pub(crate) fn rise_from(self, earlier: Continuations) -> u32 {
        self.failing.saturating_sub(earlier.failing)
    }
}

/// How many continuations of a failing run fail, for several moments.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct FailureCurve {
    /// The digest of the failing run. The curve says nothing about any other run.
    pub(crate) digest: Hex,
    /// The number of continuations from each moment.
    pub runs: u32,
    /// In the order of their times. The last one is the violation itself.
    pub moments: Vec<Continuations>,
}

impl FailureCurve {
    pub(crate) fn describes(&self, report: &Report) -> bool {
        self.digest.0 == report.digest
    }

    /// Checks the values of a replay file.
    pub(crate) fn validate(&self) -> Result<(), &'static str> {
        let is_valid = self.runs > 0
            && self.moments.iter().all(|it| it.failing <= self.runs)
            && self.moments.is_sorted_by_key(|it| it.at);
        is_valid
            .then_some(())
            .ok_or("expected moments in order, each with at most `runs` failing runs")
    }

    /// Says where the curve has its largest step.
    pub fn describe(&self) -> String {
        let (runs, time) = (self.runs, |it: &Continuations| Time::ZERO + it.at.0);
        let steps = self.moments.array_windows().filter(|[from, to]| to.rise_from(*from) > 0);
        match steps.rev().max_by_key(|[from, to]| to.rise_from(*from)) {
            Some([from, to]) => format!(
                "The largest step is between {} and {}: from {} to {} of {runs} continuations that fail.",
                time(from),
                time(to),
                from.failing,
                to.failing
            ),
            None if self.moments.len() < 2 => "No moment was measured.".to_owned(),
            None => "All continuations fail, even those from the beginning.".to_owned(),
        }
    }
}
