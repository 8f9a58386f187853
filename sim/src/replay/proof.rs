//! What shrinking has shown about the faults of a slow run. It is stored in the replay file, because
//! reports and pages cannot afford the runs to find it again.

use super::Hex;
use crate::run::Report;
use serde::{Deserialize, Serialize};

/// The results of runs without single faults. A fault has its position in [`Report::injected`].
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Proof {
    /// The digest of the failing run. The rest says nothing about any other run.
    pub(crate) digest: Hex,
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
    pub(crate) origins: Vec<Option<usize>>,
}

/// The size of a shrunk run.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct SmallSize {
    pub(crate) faults: usize,
    pub(crate) stalls: usize,
    pub(crate) operations: Option<usize>,
}

impl Proof {
    /// Nothing is known yet.
    pub(crate) fn of_digest(digest: u64) -> Proof {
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
}
