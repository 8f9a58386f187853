//! Tells the log lines that may explain a failure from those that healthy runs print, too.

use super::faults::RunFault;
use crate::run::Report;
use crate::world::{Trace, TraceEvent, TraceKind};
use splitbrain_core::{NodeId, Time};
use std::collections::BTreeSet;

/// A line of a program.
#[derive(Clone, Copy, Debug)]
pub(super) struct LogLine<'a> {
    /// The position in the trace.
    pub(super) position: usize,
    pub(super) at: Time,
    pub(super) host: NodeId,
    pub(super) words: &'a str,
}

/// How alarming a line sounds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Severity {
    Error,
    Warning,
    Other,
}

impl LogLine<'_> {
    /// Returns the lines that programs have printed since the start of the run.
    pub(super) fn all_of(trace: &Trace) -> impl Iterator<Item = LogLine<'_>> {
        trace.system.log_lines.iter().filter_map(|&position| {
            let TraceEvent { at, what } = &trace.events[position];
            let TraceKind::Note { node, words } = what else { return None };
            Some(LogLine { position, at: *at, host: *node, words })
        })
    }

    pub(super) fn severity(&self) -> Severity {
        let line = self.words.to_ascii_lowercase();
        let has = |words: &[&str]| words.iter().any(|word| line.contains(word));
        if has(&["error", "fatal", "panic", "exception"]) {
            Severity::Error
        } else if has(&["warn", "corrupt", "discard", "truncat", "rollback"]) {
            Severity::Warning
        } else {
            Severity::Other
        }
    }

    /// Repetitions of a line have the same template.
    pub(super) fn template(&self) -> String {
        template(self.words)
    }
}

/// Returns the words without digits. The others are times, addresses and IDs.
fn template(line: &str) -> String {
    let words = line.split(|letter: char| !letter.is_alphanumeric());
    let words = words.filter(|word| !word.is_empty() && !word.contains(char::is_numeric));
    words.collect::<Vec<_>>().join(" ")
}

/// The templates of the lines that say nothing about a failure. Finding them takes no further run.
#[derive(Debug, Default)]
pub(super) struct Routine(BTreeSet<String>);

impl Routine {
    /// Takes the lines of the start of the system, those before the first fault that can be a cause,
    /// and all lines of a run that passes. `needed` says for each injected fault whether it is a cause.
    pub(super) fn of(report: &Report, needed: &[Option<bool>], passing: Option<&Trace>) -> Routine {
        let Some(trace) = &report.trace else { return Routine::default() };
        let faults = RunFault::all_of(report);
        // Threads stall from the start of every run, so a stall only counts as a proven cause.
        let can_be_cause =
            |it: &&RunFault| it.origin.is_needed(needed).unwrap_or(it.fault.stall().is_none());
        // Without such a fault, any line of this run may be part of the failure.
        let healthy_until = faults.iter().find(can_be_cause).map_or(Time::ZERO, RunFault::start);
        let start = trace.system.start.iter().filter_map(|event| match &event.what {
            TraceKind::Note { words, .. } => Some(template(words)),
            _ => None,
        });
        let early = LogLine::all_of(trace).take_while(|line| line.at < healthy_until);
        let healthy = early.chain(passing.into_iter().flat_map(LogLine::all_of));
        Routine(start.chain(healthy.map(|line| line.template())).collect())
    }

    pub(super) fn contains(&self, line: &LogLine<'_>) -> bool {
        self.0.contains(&line.template())
    }
}
