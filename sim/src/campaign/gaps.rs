//! Tells users what a campaign has not tested.

use super::{ExpectationResult, PROBES_WITHIN_SEEDS};
use crate::case::Case;
use crate::fault::STALL;
use crate::report::counted;
use crate::run::{CheckCoverage, Coverage, SourceCoverage};
use crate::scenario::{did_you_mean, one_line};

impl Coverage {
    /// Describes the faults: `12 crash, 7 partition; 3 valid seeds had none`. `noun` says what the
    /// campaign counts: `seed` or `run`.
    pub fn describe_faults(&self, noun: &str) -> String {
        let kinds = self.faults.iter().filter(|(kind, _)| *kind != STALL);
        let kinds = kinds.map(|(kind, count)| format!("{count} {}", one_line(kind)));
        let kinds = kinds.collect::<Vec<_>>().join(", ");
        let faults = match self.valid_without_faults as usize {
            _ if kinds.is_empty() => "none".to_owned(),
            0 => kinds,
            runs => format!("{kinds}; {} had none", counted(runs, &format!("valid {noun}"))),
        };
        match self.faults.get(STALL) {
            Some(&stalls) => {
                format!("{faults}; besides, {} of threads", counted(stalls as usize, STALL))
            }
            None => faults,
        }
    }

    /// Says how often each property of a system was checked, and how many assertions and test
    /// commands have succeeded.
    pub fn describe_properties(&self) -> Vec<String> {
        let check = |(name, check): (&String, &CheckCoverage)| {
            let inconclusive = Some(check.inconclusive).filter(|count| *count > 0);
            let inconclusive = inconclusive.map(|count| format!(", {count} had no result"));
            let passed = counted(check.passed as usize, "check");
            format!("{}: {passed} passed{}", one_line(name), inconclusive.unwrap_or_default())
        };
        let mut lines: Vec<String> = self.checks.iter().map(check).collect();
        if !self.assertions.is_empty() {
            let (all, missed) = (self.assertions.len(), self.missed_assertions().count());
            lines.push(format!("assertions: {all}, of which {missed} never happened"));
        }
        if !self.test_commands.is_empty() {
            let (all, missed) = (self.test_commands.len(), self.missed_commands().count());
            lines.push(format!("test commands: {all}, of which {missed} never succeeded"));
        }
        lines
    }

    fn missed_commands(&self) -> impl Iterator<Item = String> {
        let missed = self.test_commands.iter().filter(|(_, runs)| **runs == 0);
        missed.map(|(name, _)| format!("`{}`", one_line(name)))
    }

    /// Warns of each name in `checks.skip` and `expect.property` that these runs do not know.
    fn unknown_properties(&self, case: &dyn Case) -> Vec<String> {
        let Some(loaded) = case.as_loaded().filter(|it| it.system().is_some() && self.runs > 0)
        else {
            return Vec::new();
        };
        let mut known = loaded.properties();
        known.extend(self.assertions.keys().chain(self.test_commands.keys()).cloned());
        let unknown = loaded.named_properties().filter(|(_, name)| !known.contains(name));
        let warning = |([table, key], name): ([&str; 2], &String)| {
            let hint = did_you_mean(name, known.iter().map(String::as_str));
            one_line(&format!(
                "{table}.{key}: `{name}` is no property, and no run had an assertion or a test \
                 command of this name{hint}"
            ))
        };
        unknown.map(warning).collect()
    }

    /// The messages of the assertions that some run must satisfy, and that none has.
    fn missed_assertions(&self) -> impl Iterator<Item = String> {
        let missed = self.assertions.iter().filter(|(_, it)| it.is_required && it.runs == 0);
        missed.map(|(message, _)| format!("`{}`", one_line(message)))
    }

    /// Completes the [result](super::Summary::expectation_result) of a campaign with these runs.
    /// Like a required probe, a *sometimes* that never happens makes a long campaign unknown.
    pub fn complete(&self, result: ExpectationResult) -> ExpectationResult {
        let commands = self.missed_commands().map(|name| format!("the test command {name}"));
        let missed: Vec<String> = self.missed_assertions().chain(commands).collect();
        let is_complete = missed.is_empty() || self.runs < PROBES_WITHIN_SEEDS;
        if result != ExpectationResult::Yes || is_complete {
            return result;
        }
        let missed = one_line(&missed.join(", "));
        ExpectationResult::Unknown(format!("none of {} runs has satisfied {missed}", self.runs))
    }

    /// Returns all warnings about these runs of a scenario: sources of faults that never struck,
    /// conditions that never matched, and what the runs could not simulate or check.
    pub fn all_warnings(&self, case: &dyn Case) -> Vec<String> {
        let mut all = Vec::new();
        for (index, source) in self.sources.iter().enumerate() {
            // A few seeds can leave out a source with a `chance`. That is its purpose.
            if source.chances > 0 || self.valid_without_faults >= PROBES_WITHIN_SEEDS {
                all.extend(gaps_of_source(case, index, source));
            }
        }
        all.extend(
            self.missed_assertions().map(|it| format!("the assertion {it} was never satisfied")),
        );
        all.extend(
            self.missed_commands().map(|it| format!("the test command {it} never succeeded")),
        );
        all.extend(self.unknown_properties(case));
        let mut others = self.warnings.clone();
        others.extend(case.warnings());
        all.extend(others.iter().map(|warning| one_line(warning)));
        all
    }
}

fn gaps_of_source(case: &dyn Case, index: usize, source: &SourceCoverage) -> Vec<String> {
    let name = match case.describe_source(index) {
        Some(description) => format!("nemesis.{index} ({description})"),
        None => format!("nemesis.{index}"),
    };
    let unmatched = source.matches.iter().filter(|(_, runs)| **runs == 0);
    let mut gaps: Vec<String> = unmatched
        .map(|(text, _)| {
            format!("{name}: `when` never matched `{}`; --probes lists the texts", one_line(text))
        })
        .collect();
    if source.faults == 0 {
        gaps.insert(0, format!("{name} never struck"));
    }
    gaps
}
