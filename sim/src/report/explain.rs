//! Explains a run with a timeline and a description of the violation.

use super::diagram::messages;
use super::faults::RunFault;
use super::listing::{self, Logs};
use super::logs::Routine;
use super::page::violation_nodes;
use super::stacks::Stacks;
use super::stalls;
use super::story::Story;
use super::timeline::{Timeline, timeline_of};
use crate::case::{Case, RunSize, system_of};
use crate::protocol::Contradiction;
use crate::run::{Finding, Report, Verdict};
use crate::scenario::one_line;
use crate::world::{Trace, TraceKind};
use splitbrain_core::{NodeId, Time};
use std::fmt::Write as _;
use std::time::Duration;

/// The timeline starts this long before the finding.
const LEAD_IN: Duration = Duration::from_secs(5);

/// Runs with at most this many faults and operations are shown from the start.
pub(super) const SMALL_RUN_MAX: usize = 20;

/// The story of a subject has at most this many rows.
const STORY_STEPS_MAX: usize = 40;

/// A timeline has room for the columns of this many servers.
const SERVERS_MAX: usize = 7;

/// Returns the name and the summary of a scenario, as one line for a terminal.
pub fn title(case: &dyn Case) -> String {
    one_line(&format!("{}: {}", case.name(), case.summary()))
}

/// Draws the timeline of a traced run and, below it, describes the finding. The operations in the
/// counterexample are marked in the timeline. If the run has no finding, the timeline shows the end
/// of the run. If a violation of a system has a subject, the timeline follows this subject.
pub fn explanation(case: &dyn Case, report: &Report) -> String {
    let finding = match &report.verdict {
        Verdict::Invalid(finding) => Some(finding),
        _ => None,
    };
    let mut text = report
        .trace
        .as_ref()
        .map_or(String::new(), |trace| draw_timeline(case, report, trace, finding));
    if let Some(summary) = stalls::summary(report) {
        let advice = finding.map(|_| "; `splitbrain shrink FOLDER` finds those that matter");
        let _ = writeln!(text, "(not shown: {summary}{})", advice.unwrap_or_default());
    }
    if let Some(finding) = finding {
        let _ = write!(text, "\n{}", describe_finding(report, finding));
        if let Some(rule) = system_of(case).and(case.describe_property(&finding.property)) {
            let _ = writeln!(text, "{} demands: {}", finding.property, one_line(rule));
        }
        if let Some(possible_on) = report.trace.as_ref().and_then(|it| it.system.possible_on) {
            let _ =
                writeln!(text, "file systems that can lose what this run has lost: {possible_on}");
        }
        text.extend(Stacks::of(report).map(|stacks| stacks.short()));
        text.extend(
            stalls::violation_with_stalls(case, report).map(|words| format!("\n{words}\n")),
        );
        text.extend(super::proven_cause(case, report).map(|words| format!("\nwhy: {words}\n")));
    }
    text
}

fn describe_finding(report: &Report, finding: &Finding) -> String {
    let Finding { property, what, at } = finding;
    let others = if report.contradiction.mentioned.is_empty() {
        ""
    } else {
        "; other mentioned operations are marked *"
    };
    let marked = match report.contradiction.operations.len() {
        0 => String::new(),
        1 => format!(" (marked *1 above{others})"),
        last => format!(" (marked *1 to *{last} above{others})"),
    };
    let (first, rest) = what.split_once('\n').unwrap_or((what, ""));
    let line_end = if rest.is_empty() { "" } else { "\n" };
    format!("{property} at {at}: {first}{marked}{line_end}{rest}\n")
}

fn draw_timeline(
    case: &dyn Case,
    report: &Report,
    trace: &Trace,
    finding: Option<&Finding>,
) -> String {
    let until = finding.map_or(report.virtual_time, |finding| finding.at);
    let size = RunSize::of_report(case, report);
    let operations = size.operations.unwrap_or(report.stats.ops_invoked as usize);
    let is_small = operations + size.faults <= SMALL_RUN_MAX;
    let from = if is_small {
        Time::ZERO
    } else {
        let from = until - LEAD_IN;
        first_invoked(trace, &report.contradiction).map_or(from, |first| first.min(from))
    };
    let options = Timeline {
        nodes: case.nodes(),
        from,
        until,
        operations: is_small,
        marked: Some(&report.contradiction),
        rows_max: 60,
        width: 110,
        finding,
        states: report.states.as_deref().unwrap_or_default(),
    };
    if case.runs_programs() {
        return list_programs(case, report, trace, &options);
    }
    let columns = columns(case, report);
    timeline_of(trace, &columns, &Timeline { nodes: columns.len(), ..options })
}

/// Tells the story of the subject of the violation. Without one, lists the last events.
fn list_programs(
    case: &dyn Case,
    report: &Report,
    trace: &Trace,
    options: &Timeline<'_>,
) -> String {
    let (names, mut text) = (case.node_names(), String::new());
    if let Some(mut story) = Story::of(case, report, &messages(trace), &[]) {
        let subjects = format!("`{}`", story.subjects.join("` or `"));
        if !story.steps.is_empty() {
            let left_out = story.shorten(STORY_STEPS_MAX);
            let rows = listing::draw(listing::story_rows(&story, names), names, options);
            text = format!(
                "the log lines and messages about {subjects}, and the faults between them:\n{rows}"
            );
            if left_out > 0 {
                let rows = counted(left_out, "row");
                let _ = writeln!(
                    text,
                    "({rows} left out; `splitbrain replay FOLDER --trace` prints all events)"
                );
            }
            return text;
        }
        text = format!("no log line or message contains {subjects}; these are the last events:\n");
    }
    // The list begins with the faults that are active at its first event.
    let faults = RunFault::shown_of(report, &[]);
    let active =
        faults.iter().find(|it| it.end(case.duration(), report.virtual_time) > options.from);
    let from = active.map_or(options.from, |fault| fault.start().min(options.from));
    let options = &Timeline { from, ..*options };
    // A history has a cause at the hosts that have answered. Other violations can have it anywhere.
    let involved = violation_nodes(case, report);
    let has_history = !report.contradiction.operations.is_empty();
    let is_relevant = |host| !has_history || involved.contains(&host);
    let logs = Logs::choose(trace, options, &Routine::of(report, &[], None), &is_relevant);
    text += &listing::draw(listing::event_rows(trace, options, &logs), names, options);
    if logs.left_out > 0 {
        let host = names.of(involved.first().copied().unwrap_or(NodeId::from_index(0)));
        let hint = format!("`splitbrain replay FOLDER --logs {host}` prints those of {host}");
        let _ = writeln!(text, "({} left out; {hint})", counted(logs.left_out, "log line"));
    }
    text
}

/// Returns the nodes that get a column: those of the violation, as on the page. Returns all servers
/// if they fit and show the violation too. Marked operations of clients need no column.
fn columns(case: &dyn Case, report: &Report) -> Vec<NodeId> {
    let servers = (0..case.servers()).map(NodeId::from_index).collect();
    let servers_fit = case.servers() <= SERVERS_MAX;
    if servers_fit && !report.contradiction.operations.is_empty() {
        return servers;
    }
    let involved = violation_nodes(case, report);
    let has_client = involved.iter().any(|node| node.index() >= case.servers());
    if involved.is_empty() || (servers_fit && !has_client) {
        return servers;
    }
    // The violation of a single client has its cause at the servers.
    if servers_fit && involved.len() == 1 { [servers, involved].concat() } else { involved }
}

/// Returns when the first operation that the counterexample mentions started.
fn first_invoked(trace: &Trace, contradiction: &Contradiction) -> Option<Time> {
    let Contradiction { operations, mentioned } = contradiction;
    let first = operations.iter().chain(mentioned).min()?;
    let mut starts =
        trace.events.iter().filter(|event| matches!(event.what, TraceKind::Invoke { .. }));
    starts.nth(*first).map(|event| event.at)
}

/// Returns a number with its noun: `1 fault`, `2 faults`.
pub(crate) fn counted(number: usize, noun: &str) -> String {
    format!("{number} {noun}{}", if number == 1 { "" } else { "s" })
}
