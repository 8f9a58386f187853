//! Converts the trace of a run to the operations, events, messages and faults of its page.

use super::faults::RunFault;
use super::wording::Layout;
use crate::case::Case;
use crate::fault::{AnyFault, Fault};
use crate::run::Report;
use crate::span::Span;
use crate::world::{Trace, TraceKind, TracedOutcome};
use splitbrain_core::{NodeId, Status, Time, nanos};
use splitbrain_history::html::{self, Message, NodeEvent, NodeEventKind};
use splitbrain_history::{Bar, Outcome, Point};
use std::collections::BTreeMap;

/// All operations in order of invocation, and the node at which each started.
#[derive(Default)]
pub(super) struct Operations {
    pub(super) bars: Vec<Bar>,
    pub(super) places: Vec<usize>,
}

/// Collects the operations. The history that is saved in the folder may lack some of them, because
/// it contains only operations that the checker knows.
pub(super) fn operations(trace: &Trace) -> Operations {
    let mut operations = Operations::default();
    let mut open = BTreeMap::new();
    for (event, traced) in trace.events.iter().enumerate() {
        let point = Point { event, time_ns: traced.at.as_nanos() };
        match &traced.what {
            TraceKind::Invoke { node, process, op } => {
                open.insert(*process, operations.bars.len());
                operations.places.push(node.index());
                operations.bars.push(Bar {
                    process: *process,
                    invoked: point,
                    completed: None,
                    outcome: Outcome::Info,
                    words: op.clone(),
                    keys: Vec::new(),
                });
            }
            TraceKind::End { process, outcome, .. } => {
                let Some(index) = open.remove(process) else { continue };
                let bar = &mut operations.bars[index];
                bar.completed = Some(point);
                match TracedOutcome::of(outcome) {
                    TracedOutcome::Ok("") => bar.outcome = Outcome::Ok(()),
                    TracedOutcome::Ok(answer) => {
                        bar.outcome = Outcome::Ok(());
                        bar.words = format!("{} -> {answer}", bar.words);
                    }
                    TracedOutcome::Fail(reason) => {
                        bar.outcome = Outcome::Fail;
                        bar.words = format!("{} -> failed: {reason}", bar.words);
                    }
                    TracedOutcome::Info => {}
                }
            }
            _ => {}
        }
    }
    operations
}

pub(super) fn node_events(trace: &Trace) -> Vec<NodeEvent<'_>> {
    let event = |at: Time, node: NodeId, kind, words| NodeEvent {
        at_ns: at.as_nanos(),
        node: node.index(),
        kind,
        words,
    };
    let recorded = &trace.picture_data;
    let roles = recorded.roles.iter();
    let mut events: Vec<NodeEvent<'_>> =
        roles.map(|&(at, node, role)| event(at, node, NodeEventKind::Role, role)).collect();
    events.extend(recorded.statuses.iter().map(|&(at, node, status)| {
        let kind = match status {
            Status::Up => NodeEventKind::Up,
            Status::Down => NodeEventKind::Down,
            Status::Paused => NodeEventKind::Paused,
        };
        event(at, node, kind, "")
    }));
    events.extend(trace.events.iter().filter_map(|traced| match &traced.what {
        TraceKind::Note { node, words } => {
            Some(event(traced.at, *node, NodeEventKind::Note, words))
        }
        TraceKind::Synced { node } => Some(event(traced.at, *node, NodeEventKind::Synced, "")),
        _ => None,
    }));
    events.sort_by_key(|event| event.at_ns);
    events
}

/// Connects the sending of each message with its arrival or loss.
pub(super) fn messages(trace: &Trace) -> Vec<Message<'_>> {
    let mut messages: Vec<Message<'_>> = Vec::new();
    // The messages in flight on each link, in order of sending.
    let mut in_flight: BTreeMap<(NodeId, NodeId), Vec<usize>> = BTreeMap::new();
    let mut sent_times = trace.picture_data.sent_at.iter().peekable();
    for (index, event) in trace.events.iter().enumerate() {
        let at_ns = event.at.as_nanos();
        let recorded = sent_times.next_if(|(recorded, _)| *recorded == index);
        let sent_ns = recorded.map(|(_, sent_at)| sent_at.as_nanos());
        let (from, to, words, lost) = match &event.what {
            TraceKind::Send { from, to, message } => {
                in_flight.entry((*from, *to)).or_default().push(messages.len());
                let (from, to) = (from.index(), to.index());
                let words = message;
                messages.push(Message {
                    from,
                    to,
                    sent_ns: at_ns,
                    ended_ns: None,
                    lost: None,
                    words,
                });
                continue;
            }
            TraceKind::Deliver { from, to, message } => (*from, *to, Some(&**message), None),
            TraceKind::Drop { from, to, why } => (*from, *to, None, Some(*why)),
            _ => continue,
        };
        let waiting = in_flight.entry((from, to)).or_default();
        let fits = |&message: &usize| {
            let Message { words: sent_words, sent_ns: time_ns, .. } = messages[message];
            words.is_none_or(|words| words == sent_words)
                && sent_ns.is_none_or(|sent_ns| sent_ns == time_ns)
        };
        let place = match lost {
            // The trace does not say which message was lost. Most messages are lost when they are
            // sent, so this takes the latest message that was sent at this time, or else the oldest
            // one.
            Some(_) if sent_ns.is_none() => {
                let now = waiting.iter().rposition(|&message| messages[message].sent_ns == at_ns);
                now.or((!waiting.is_empty()).then_some(0))
            }
            _ => waiting.iter().position(fits),
        };
        match (place, words) {
            (Some(place), _) => {
                let message = &mut messages[waiting.remove(place)];
                (message.ended_ns, message.lost) = (Some(at_ns), lost);
            }
            // The network has duplicated the message.
            (None, Some(words)) => messages.push(Message {
                from: from.index(),
                to: to.index(),
                sent_ns: sent_ns.unwrap_or(at_ns),
                ended_ns: Some(at_ns),
                lost: None,
                words,
            }),
            // A copy of a message that has already ended was lost.
            (None, None) => {}
        }
    }
    messages.sort_by_key(|message| message.sent_ns);
    messages
}

/// `needed` says for each injected fault whether the violation needs it. It may be empty.
pub(super) fn faults(
    case: &dyn Case,
    report: &Report,
    needed: &[Option<bool>],
) -> Vec<html::Fault> {
    let indices = |nodes: Vec<NodeId>| nodes.into_iter().map(NodeId::index).collect::<Vec<usize>>();
    let (layout, all) = (Layout::of(case), RunFault::shown_of(report, needed));
    let shown = |shown: &RunFault| {
        let RunFault { at, fault, origin, .. } = shown;
        let (words, sides, flap_ns) = match fault {
            AnyFault::Node(Fault::Partition { cuts, flap, .. }) => {
                let both_ways = cuts.both_ways();
                let sides =
                    both_ways.sides().unwrap_or_default().into_iter().map(indices).collect();
                let kind = if *cuts == both_ways { "partition" } else { "one-way partition" };
                let words = format!("{kind}: {}", layout.partition(cuts));
                (words, sides, flap.map_or(0, |flap| nanos(flap.0)))
            }
            // Per cent is easier to read than large numbers of parts per million.
            AnyFault::Node(Fault::Drift { ppm }) if ppm.values().all(|ppm| ppm.abs() >= 1000) => {
                let rates = ppm.iter().map(|(node, ppm)| {
                    let name = layout.names.of(*node);
                    match total_drift_ppm(&all, *node, *at) {
                        total if total == *ppm => format!("{name} {}", rate(*ppm)),
                        total => format!("{name} {} (in total {})", rate(*ppm), rate(total)),
                    }
                });
                let rates = rates.collect::<Vec<_>>().join(", ");
                (format!("clocks drift: {rates}"), Vec::new(), 0)
            }
            _ if fault.stall().is_some() => {
                (format!("{}, for {}", shown.description, shown.lasting), Vec::new(), 0)
            }
            _ => (fault.describe(&layout.names), Vec::new(), 0),
        };
        html::Fault {
            from_ns: shown.start().as_nanos(),
            until_ns: shown.end(case.duration(), report.virtual_time).as_nanos(),
            flap_ns,
            words: origin.describe(&words, &layout.names),
            nodes: indices(fault.nodes()),
            sides,
            needed: origin.is_needed(needed),
        }
    };
    all.iter().map(shown).collect()
}

/// Describes the drift of a clock: `40% faster`.
fn rate(ppm: i32) -> String {
    let direction = if ppm < 0 { "slower" } else { "faster" };
    format!("{:.1}% {direction}", f64::from(ppm).abs() / 1e4).replace(".0%", "%")
}

/// Returns the sum of the drifts that a node has at this time.
fn total_drift_ppm(faults: &[RunFault], node: NodeId, now: Span) -> i32 {
    let active = faults.iter().filter(|other| {
        now.0.checked_sub(other.at.0).is_some_and(|elapsed| elapsed < other.lasting.0)
    });
    let drifts = active.filter_map(|other| match &other.fault {
        AnyFault::Node(Fault::Drift { ppm }) => ppm.get(&node).copied(),
        _ => None,
    });
    // A simulated clock runs at least at a tenth of the normal speed.
    drifts.fold(0, i32::saturating_add).max(-900_000)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::world::TraceDetail;

    /// The second heartbeat overtakes the first, the third is lost, the fourth is duplicated, and
    /// the last is still in flight.
    #[test]
    fn equal_messages_are_told_apart_by_their_times() {
        let (from, to) = (NodeId::from_index(0), NodeId::from_index(1));
        let mut trace = Trace::new(TraceDetail::Everything);
        let message = || "Heartbeat".to_owned();
        let mut push = |ms, what: TraceKind, sent_ms: Option<u64>| {
            trace.push(Time::from_millis(ms), what);
            if let Some(sent_ms) = sent_ms {
                trace.set_sent_at(Time::from_millis(sent_ms));
            }
        };
        let send = || TraceKind::Send { from, to, message: message() };
        let deliver = || TraceKind::Deliver { from, to, message: message() };
        push(0, send(), None);
        push(10, send(), None);
        push(12, deliver(), Some(10));
        push(15, deliver(), Some(0));
        push(20, send(), None);
        push(20, TraceKind::Drop { from, to, why: "lost" }, None);
        push(30, send(), None);
        push(33, deliver(), Some(30));
        push(35, deliver(), Some(30));
        push(40, send(), None);
        let messages = messages(&trace);
        let ms = |ns: u64| ns / 1_000_000;
        let times = messages.iter().map(|message| (ms(message.sent_ns), message.ended_ns.map(ms)));
        assert_eq!(
            times.collect::<Vec<_>>(),
            [
                (0, Some(15)),
                (10, Some(12)),
                (20, Some(20)),
                (30, Some(33)),
                (30, Some(35)),
                (40, None)
            ]
        );
        let lost: Vec<_> = messages.iter().filter_map(|message| message.lost).collect();
        assert_eq!(lost, ["lost"]);
    }
}
