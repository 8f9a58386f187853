//! Explains a run with a timeline and a description of the violation.

use super::page::violation_nodes;
use super::timeline::{Timeline, timeline_of};
use crate::case::Case;
use crate::network::{Bursts, Capacity, Latency, LinkProfile};
use crate::protocol::Contradiction;
use crate::run::{Finding, Report, Verdict};
use crate::scenario::NetworkSpec;
use crate::span::Span;
use crate::world::{Trace, TraceDetail, TraceEvent, TraceKind};
use splitbrain_core::{NodeId, Time};
use std::fmt::Write as _;
use std::time::Duration;

/// The timeline starts this long before the finding.
const LEAD_IN: Duration = Duration::from_secs(5);

/// Runs with at most this many faults and operations are shown from the start.
pub(super) const SMALL_RUN_MAX: usize = 20;

/// A timeline shows the logs of real programs if they have at most this many bytes.
const LOG_BYTES_MAX: usize = 1_500;

/// A timeline has room for the columns of this many servers.
const SERVERS_MAX: usize = 7;

/// Links with their own properties are described one by one if there are at most this many.
const LINKS_MAX: usize = 4;

/// Draws the timeline of a traced run and, below it, describes the finding. The operations in the
/// counterexample are marked in the timeline. If the run has no finding, the timeline shows the end
/// of the run.
pub fn explanation(case: &dyn Case, report: &Report) -> String {
    let finding = match &report.verdict {
        Verdict::Invalid(finding) => Some(finding),
        _ => None,
    };
    let mut text = report
        .trace
        .as_ref()
        .map_or(String::new(), |trace| draw_timeline(case, report, trace, finding));
    if let Some(finding) = finding {
        let _ = write!(text, "\n{}", describe_finding(report, finding));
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
    let operations = report.operations.as_ref().map_or(0, Vec::len);
    let is_small = operations + report.faults.len() <= SMALL_RUN_MAX;
    let from = if is_small {
        Time::ZERO
    } else {
        let from = until - LEAD_IN;
        first_invoked(trace, &report.contradiction).map_or(from, |first| first.min(from))
    };
    let columns = columns(case, report);
    let options = Timeline {
        nodes: columns.len(),
        from,
        until,
        operations: is_small,
        marked: Some(&report.contradiction),
        rows_max: 60,
        width: 110,
        finding,
        states: report.states.as_deref().unwrap_or_default(),
    };
    if case.runs_programs()
        && let Some((without, lines)) = without_logs(trace, from)
    {
        let hint = "`splitbrain replay FOLDER --logs n1` prints those of n1";
        return format!(
            "{}({lines} lines of logs are left out; {hint})\n",
            timeline_of(&without, &columns, &options)
        );
    }
    timeline_of(trace, &columns, &options)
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

/// Removes the logs of real programs, if they would hide everything else. Returns the rest of the
/// trace and the number of removed lines. The engine's notes about disks and exits stay.
fn without_logs(trace: &Trace, from: Time) -> Option<(Trace, usize)> {
    let log_bytes = |event: &TraceEvent| match &event.what {
        TraceKind::Note { words, .. }
            if !words.starts_with("loses ") && !words.starts_with("halts: ") =>
        {
            words.len()
        }
        _ => 0,
    };
    let shown = trace.events.iter().filter(|event| event.at >= from);
    if shown.map(log_bytes).sum::<usize>() <= LOG_BYTES_MAX {
        return None;
    }
    let mut without = Trace::new(TraceDetail::Notes);
    without.events.extend(trace.events.iter().filter(|event| log_bytes(event) == 0).cloned());
    let lines = trace.events.len() - without.events.len();
    Some((without, lines))
}

/// Returns when the first operation that the counterexample mentions started.
fn first_invoked(trace: &Trace, contradiction: &Contradiction) -> Option<Time> {
    let Contradiction { operations, mentioned } = contradiction;
    let first = operations.iter().chain(mentioned).min()?;
    let mut starts =
        trace.events.iter().filter(|event| matches!(event.what, TraceKind::Invoke { .. }));
    starts.nth(*first).map(|event| event.at)
}

/// Describes the cluster: `3 servers and 1 client; messages take 1ms to 10ms, 1/10 are lost; syncs
/// take 1ms`.
pub(super) fn conditions(case: &dyn Case) -> String {
    let clients = case.nodes() - case.servers();
    let mut text = counted(case.servers(), "server");
    if clients > 0 {
        let _ = write!(text, " and {}", counted(clients, "client"));
    }
    let network = case.network();
    let _ = write!(text, "; {}", link(&network.profile()));
    let NetworkSpec { links, sync, .. } = network;
    if links.len() <= LINKS_MAX {
        for special in links {
            let (from, to) = (special.from, special.to);
            let _ = write!(text, "; {from} to {to}: {}", link(&special.profile(network)));
        }
    } else {
        let _ = write!(text, "; {} links have their own properties", links.len());
    }
    for description in case.describe_nodes() {
        let _ = write!(text, "; {description}");
    }
    let _ = write!(text, "; syncs take {}", latency(sync));
    text
}

/// Returns a number with its noun: `1 fault`, `2 faults`.
pub(crate) fn counted(number: usize, noun: &str) -> String {
    format!("{number} {noun}{}", if number == 1 { "" } else { "s" })
}

fn link(profile: &LinkProfile) -> String {
    let mut text = format!("messages take {}", latency(&profile.latency));
    for (ratio, effect) in [(profile.loss, "are lost"), (profile.duplication, "are duplicated")] {
        if !ratio.is_never() {
            let _ = write!(text, ", {ratio} {effect}");
        }
    }
    if let Some(Bursts { good, bad, loss }) = profile.bursts {
        let _ = write!(text, ", {loss} are lost in bursts of {bad}, {good} apart");
    }
    if let Some(Capacity { bytes_per_s, queue_bytes }) = profile.capacity {
        let _ =
            write!(text, ", bandwidth {bytes_per_s} bytes/s with a queue of {queue_bytes} bytes");
    }
    text
}

fn latency(latency: &Latency) -> String {
    let Latency { min, mean, tail, tail_max } = latency;
    let max = Span((mean.0 * 2).saturating_sub(min.0));
    let mut text = min.to_string();
    if max > *min {
        let _ = write!(text, " to {max}");
    }
    if !tail.is_never() {
        let _ = write!(text, ", {tail} up to {tail_max}");
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;
    use splitbrain_core::Ratio;

    #[test]
    fn the_description_of_a_link_contains_all_its_faults() {
        let bad = LinkProfile {
            loss: Ratio::new(1, 10).unwrap(),
            bursts: Some(Bursts {
                good: Span::from_secs(1),
                bad: Span::from_millis(100),
                loss: Ratio::new(1, 2).unwrap(),
            }),
            capacity: Some(Capacity { bytes_per_s: 1000, queue_bytes: 64 }),
            ..LinkProfile::default()
        };
        let expected = "messages take 1ms to 10ms, 1/10 are lost, \
            1/2 are lost in bursts of 100ms, 1s apart, \
            bandwidth 1000 bytes/s with a queue of 64 bytes";
        assert_eq!(link(&bad), expected);
        assert_eq!(link(&bad.plain()), "messages take 1ms to 10ms");
    }
}
