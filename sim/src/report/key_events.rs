//! Chooses the faults, damaged disks and log lines for the story of a violation without a subject. The
//! page adds the proven causes, the operations and the new leaders.

use super::faults::{Origin, RunFault};
use super::logs::{LogLine, Routine, Severity};
use crate::case::Case;
use crate::run::{IncidentKind, Report, Verdict};
use crate::world::{Trace, TraceEvent, TraceKind};
use splitbrain_core::{NodeId, Time};
use splitbrain_history::Bar;
use splitbrain_history::html::{Step, StepItem};
use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::time::Duration;

/// The story has at most this many faults that are not proven, incidents, and log lines.
const SUSPECTS_MAX: usize = 3;
const INCIDENTS_MAX: usize = 3;
const LINES_MAX: usize = 4;

/// Log lines count from the first fault of the story, but at least for this time before the violation.
const LEAD_IN: Duration = Duration::from_secs(5);

/// The part of a run that a violation concerns.
pub(super) struct Scene<'a> {
    case: &'a dyn Case,
    report: &'a Report,
    trace: &'a Trace,
    /// The times of the contradicting operations that have ended.
    operations: Vec<RangeInclusive<Time>>,
    /// The start of the first operation that the finding mentions.
    since: Option<Time>,
    /// The end of the last contradicting operation, or else the time of the violation.
    until: Time,
    /// The first line of the finding.
    headline: &'a str,
    /// Empty if the violation points to no server. Its cause can then be anywhere.
    hosts: Vec<usize>,
}

impl<'a> Scene<'a> {
    /// Returns `None` unless the run is traced and invalid. `bars` are its operations.
    pub(super) fn of(
        case: &'a dyn Case,
        report: &'a Report,
        bars: &[Bar],
        involved: Vec<usize>,
    ) -> Option<Scene<'a>> {
        let (Verdict::Invalid(finding), Some(trace)) = (&report.verdict, &report.trace) else {
            return None;
        };
        let found = &report.contradiction;
        let all = found.operations.iter().chain(&found.mentioned);
        let since = all.filter_map(|it| Some(bars.get(*it)?.invoked.time_ns)).min();
        let period = |position: &usize| {
            let bar = bars.get(*position)?;
            Some(Time::from_nanos(bar.invoked.time_ns)..=Time::from_nanos(bar.completed?.time_ns))
        };
        let operations: Vec<_> = found.operations.iter().filter_map(period).collect();
        let until = operations.iter().map(|it| *it.end()).max().unwrap_or(finding.at);
        let has_server = involved.iter().any(|host| *host < case.servers());
        let hosts = if has_server { involved } else { Vec::new() };
        let (since, headline) =
            (since.map(Time::from_nanos), finding.what.lines().next().unwrap_or(""));
        Some(Scene { case, report, trace, operations, since, until, headline, hosts })
    }

    /// `needed` says for each injected fault whether it is a cause.
    pub(super) fn key_events(&self, needed: &[Option<bool>], routine: &Routine) -> Vec<Step> {
        let all = RunFault::shown_of(self.report, needed);
        let suspects = self.suspects(&all, needed);
        let causes = all.iter().filter(|it| it.origin.is_needed(needed) == Some(true));
        let told: Vec<&RunFault> = causes.chain(suspects.iter().map(|it| &all[*it])).collect();
        let step = |at: Time, item, words| Step::new(at.as_nanos(), item, words);
        let mut steps = Vec::new();
        for index in suspects {
            let fault = &all[index];
            steps.push(step(fault.start(), StepItem::Fault(index), fault.description.clone()));
        }
        let incidents = self.trace.system.incidents.iter().rev().filter(|incident| {
            let is_halt = matches!(incident.kind, IncidentKind::Halt(_));
            let is_told = told.iter().any(|it| it.explains(incident, self.case, self.report));
            incident.at <= self.until && (is_told || is_halt && self.concerns(incident.host))
        });
        // A server that cannot start halts again and again.
        let mut halted = BTreeSet::new();
        let incidents = incidents
            .filter(|it| !matches!(it.kind, IncidentKind::Halt(_)) || halted.insert(it.host));
        steps.extend(incidents.take(INCIDENTS_MAX).map(|incident| {
            step(incident.at, StepItem::Incident(incident.host.index()), incident.kind.to_string())
        }));
        let starts = told.iter().map(|fault| fault.start()).chain(self.since);
        let since = starts.fold(self.until - LEAD_IN, Time::min);
        let mut lines = self.lines(since, routine);
        lines.extend(self.lines_of_clients(since, routine));
        lines.sort_by_key(|line| line.position);
        lines.dedup_by_key(|line| line.position);
        steps.extend(
            lines.iter().map(|line| {
                step(line.at, StepItem::Note(line.host.index()), line.words.to_owned())
            }),
        );
        steps
    }

    fn concerns(&self, host: NodeId) -> bool {
        self.hosts.is_empty() || self.hosts.contains(&host.index())
    }

    /// Returns the positions of the faults that are likely causes. Runs of real programs are so slow
    /// that a proof is often missing, and a fault of a driver never has one.
    fn suspects(&self, all: &[RunFault], needed: &[Option<bool>]) -> Vec<usize> {
        let has_cause = needed.contains(&Some(true));
        let is_suspect = |index: &usize| {
            let fault = &all[*index];
            let is_open = match fault.origin {
                Origin::Injected(_) => !has_cause && fault.origin.is_needed(needed).is_none(),
                Origin::Driver(_) => true,
            };
            let hits = fault.fault.nodes().into_iter().any(|host| self.concerns(host));
            self.case.runs_programs() && is_open && hits && fault.start() <= self.until
        };
        let mut suspects: Vec<usize> = (0..all.len()).filter(is_suspect).collect();
        // A wrong answer has its cause during a contradicting operation, or soon after the first one.
        let end = |index: usize| all[index].end(self.case.duration(), self.report.virtual_time);
        let is_active = |index: &usize| self.since.is_some_and(|since| since <= end(*index));
        if suspects.iter().any(is_active) {
            suspects.retain(is_active);
            suspects.sort_by_key(|&index| {
                let mut operations = self.operations.iter();
                !operations.any(|it| all[index].start() <= *it.end() && *it.start() <= end(index))
            });
            suspects.truncate(SUSPECTS_MAX);
        }
        suspects.split_off(suspects.len().saturating_sub(SUSPECTS_MAX))
    }

    /// Returns unusual lines since this time: the last ones during contradicting operations, errors,
    /// warnings, and then the last lines of the program that has found the violation.
    fn lines(&self, since: Time, routine: &Routine) -> Vec<LogLine<'a>> {
        let is_unusual = |line: &LogLine<'_>| {
            (since..=self.until).contains(&line.at)
                && self.concerns(line.host)
                // Stack traces are indented.
                && !line.words.starts_with(' ')
                && !self.headline.contains(line.words)
                && !routine.contains(line)
        };
        let mut news: Vec<LogLine<'a>> = LogLine::all_of(self.trace).filter(is_unusual).collect();
        let mut seen = BTreeSet::new();
        let during = news.iter().rev().copied().filter(|line| {
            self.operations.iter().any(|it| it.contains(&line.at)) && seen.insert(line.template())
        });
        let mut chosen: Vec<LogLine<'a>> = during.take(LINES_MAX / 2).collect();
        news.retain(|line| seen.insert(line.template()));
        let of = |severity| news.iter().copied().filter(move |it| it.severity() == severity);
        for severity in [Severity::Error, Severity::Warning] {
            // The first lines show the start of the trouble, and the last ones its end.
            let (mut lines, room) = (of(severity).collect::<Vec<_>>(), LINES_MAX - chosen.len());
            if lines.len() > room {
                lines.drain(room / 2..lines.len() - room.div_ceil(2));
            }
            chosen.extend(lines);
        }
        let witnesses = &self.trace.system.violation_hosts;
        let last = of(Severity::Other).rev().filter(|line| witnesses.contains(&line.host));
        chosen.extend(last.take(LINES_MAX - chosen.len()));
        chosen
    }

    /// Returns the first unusual line of each client that has a contradicting operation. A client often
    /// knows what the servers do not log, such as the end of its lease.
    fn lines_of_clients(&self, since: Time, routine: &Routine) -> Vec<LogLine<'a>> {
        let invoker = |event: &TraceEvent| match event.what {
            TraceKind::Invoke { node, .. }
                if self.operations.iter().any(|it| *it.start() == event.at) =>
            {
                Some(node)
            }
            _ => None,
        };
        let mut clients: BTreeSet<NodeId> = self.trace.events.iter().filter_map(invoker).collect();
        let lines =
            LogLine::all_of(self.trace).filter(|line| (since..=self.until).contains(&line.at));
        let first = lines.filter(|line| !routine.contains(line) && clients.remove(&line.host));
        first.take(LINES_MAX / 2).collect()
    }
}
