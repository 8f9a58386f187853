//! What runs have really tested. A valid verdict says nothing about the rest.

use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// A program that uses many different paths or addresses must not fill the report.
const WARNINGS_MAX: usize = 30;

/// What one run has tested, or all runs of a campaign. The sum does not depend on how the runs are
/// grouped, so shards can be merged.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct Coverage {
    /// The number of runs that the other fields count. A campaign has more seeds than this if a
    /// release without these counters began it.
    pub runs: u64,
    /// The number of runs that ran twice, to check that they are deterministic.
    pub repeated: u64,
    /// The number of valid runs in which no fault happened.
    pub valid_without_faults: u64,
    /// The number of faults of each kind.
    pub faults: BTreeMap<String, u64>,
    /// One entry for each `[[nemesis]]` table, in the order of the file.
    pub sources: Vec<SourceCoverage>,
    /// What the runs could not simulate or check, as sentences for the user.
    pub warnings: BTreeSet<String>,
}

/// What a source of faults has done.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct SourceCoverage {
    /// The number of runs in which it was active, and had the whole safety phase to strike.
    pub chances: u64,
    /// The number of its faults.
    pub faults: u64,
    /// For each text of its key `when`, the number of runs in which a node reached it.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub matches: BTreeMap<String, u64>,
}

impl Coverage {
    /// The coverage of one run with faults of these kinds.
    pub(crate) fn of_run<'a>(kinds: impl Iterator<Item = &'a str>, is_valid: bool) -> Coverage {
        let mut faults = BTreeMap::new();
        kinds.for_each(|kind| count(&mut faults, kind, 1));
        let valid_without_faults = u64::from(is_valid && faults.is_empty());
        Coverage { runs: 1, valid_without_faults, faults, ..Coverage::default() }
    }

    /// Adds the counters of other runs.
    pub fn add(&mut self, other: &Coverage) {
        self.runs += other.runs;
        self.repeated += other.repeated;
        self.valid_without_faults += other.valid_without_faults;
        other.faults.iter().for_each(|(kind, faults)| count(&mut self.faults, kind, *faults));
        if self.sources.len() < other.sources.len() {
            self.sources.resize(other.sources.len(), SourceCoverage::default());
        }
        for (source, other) in self.sources.iter_mut().zip(&other.sources) {
            source.chances += other.chances;
            source.faults += other.faults;
            other.matches.iter().for_each(|(text, runs)| count(&mut source.matches, text, *runs));
        }
        self.warn(other.warnings.iter().cloned());
    }

    /// Adds warnings. The first ones in alphabetical order stay, whatever the order of the runs.
    pub(crate) fn warn(&mut self, warnings: impl IntoIterator<Item = String>) {
        self.warnings.extend(warnings);
        while self.warnings.len() > WARNINGS_MAX {
            self.warnings.pop_last();
        }
    }
}

fn count(counters: &mut BTreeMap<String, u64>, name: &str, more: u64) {
    match counters.get_mut(name) {
        Some(counter) => *counter += more,
        None => _ = counters.insert(name.to_owned(), more),
    }
}
