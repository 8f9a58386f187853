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
    /// The number of valid runs in which no fault happened, apart from stalls of threads.
    pub valid_without_faults: u64,
    /// The number of faults of each kind.
    pub faults: BTreeMap<String, u64>,
    /// One entry for each `[[nemesis]]` table, in the order of the file.
    pub sources: Vec<SourceCoverage>,
    /// For each property of a system that has a command, what its checks have shown.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub checks: BTreeMap<String, CheckCoverage>,
    /// The assertions that programs have declared or evaluated, by their messages.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub assertions: BTreeMap<String, AssertionCoverage>,
    /// For each test command of a driver, the number of runs in which it has succeeded.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub test_commands: BTreeMap<String, u64>,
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

/// The results of the command of a property.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct CheckCoverage {
    /// How often the command has succeeded.
    pub passed: u64,
    /// How often it had no result, for example because it could not reach the system.
    pub inconclusive: u64,
}

/// The results of an assertion of a program.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct AssertionCoverage {
    /// Whether some run of a campaign must satisfy it. Such an assertion is a probe.
    pub is_required: bool,
    /// The number of runs in which it was evaluated and true.
    pub runs: u64,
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
        for (name, other) in &other.checks {
            let check = self.checks.entry(name.clone()).or_default();
            check.passed += other.passed;
            check.inconclusive += other.inconclusive;
        }
        for (name, other) in &other.assertions {
            let assertion = self.assertions.entry(name.clone()).or_default();
            assertion.is_required |= other.is_required;
            assertion.runs += other.runs;
        }
        for (name, runs) in &other.test_commands {
            count(&mut self.test_commands, name, *runs);
        }
        self.warn(other.warnings.iter().cloned());
    }

    /// Counts one more fault of this kind.
    pub(crate) fn count_fault(&mut self, kind: &str) {
        count(&mut self.faults, kind, 1);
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
