//! Describes, for the page of a failing run, the first event that differs from the most similar run
//! that does not fail.

use super::wording::{Layout, name};
use crate::compare::FirstDifference;
use crate::node_names::NodeNames;
use crate::shrink::Removal;
use crate::world::{TraceEvent, TraceKind};
use splitbrain_core::NodeId;
use splitbrain_history::html::{Difference, message_kind};

/// Describes the first event that differs between a failing run and the run without `removed`.
pub(super) fn difference(
    first: &FirstDifference,
    removed: &Removal,
    layout: &Layout,
) -> Difference {
    let [here, there] = [&first.a, &first.b].map(|events| describe(events.first(), &layout.names));
    let change = change(removed, layout);
    let words = format!("first difference from a run {change}: here, {here}; there, {there}");
    Difference { words, ..difference_between(first, [&layout.names; 2]) }
}

/// Describes the first event that differs between run A and run B, each with its names.
pub(super) fn difference_between(first: &FirstDifference, names: [&NodeNames; 2]) -> Difference {
    let [a, b] = [&first.a, &first.b].map(|events| events.first());
    let earliest = a.into_iter().chain(b).min_by_key(|event| event.at);
    Difference {
        at_ns: first.at().as_nanos(),
        node: earliest.and_then(node_of).map(NodeId::index),
        words: format!(
            "first difference: in A, {}; in B, {}",
            describe(a, names[0]),
            describe(b, names[1])
        ),
    }
}

/// Describes the other run: `without the crash of n1`.
pub(super) fn change(change: &Removal, layout: &Layout) -> String {
    match change {
        Removal::Faults(faults) if faults.len() <= 3 => {
            let names: Vec<String> =
                faults.iter().map(|injection| name(&injection.fault, layout)).collect();
            format!("without {}", names.join(" and "))
        }
        Removal::Faults(faults) => format!("without {} of the faults", faults.len()),
        Removal::Operations(operations) => match operations.len() {
            1 => "without one of the operations".to_owned(),
            count => format!("without {count} of the operations"),
        },
        Removal::Network(_) => "with a more reliable network".to_owned(),
    }
}

fn describe(event: Option<&TraceEvent>, names: &NodeNames) -> String {
    let Some(event) = event else {
        return "the run ends".to_owned();
    };
    let name = |node: &NodeId| names.of(*node);
    match &event.what {
        TraceKind::Note { node, words } => format!("{} {words}", name(node)),
        TraceKind::Fault { words, .. } => words.clone(),
        TraceKind::Invoke { node, .. } => format!("a client starts an operation at {}", name(node)),
        TraceKind::End { node, .. } => format!("a client gets an answer from {}", name(node)),
        TraceKind::Start { node, .. } => format!("{} starts", name(node)),
        TraceKind::Send { from, to, message } => {
            format!("{} sends {} to {}", name(from), message_kind(message), name(to))
        }
        TraceKind::Drop { from, to, why } => {
            format!("a message from {} to {} is lost ({why})", name(from), name(to))
        }
        TraceKind::Deliver { from, to, message } => {
            format!("{} receives {} from {}", name(to), message_kind(message), name(from))
        }
        TraceKind::Timer { node, timer } => format!("a timer of {} expires ({timer})", name(node)),
        TraceKind::Synced { node } => format!("a sync of {} ends", name(node)),
        TraceKind::Probe { node, probe } => format!("{} reaches `{probe}`", name(node)),
    }
}

/// Returns the node at which an event happened.
fn node_of(event: &TraceEvent) -> Option<NodeId> {
    match event.what {
        TraceKind::Note { node, .. }
        | TraceKind::Invoke { node, .. }
        | TraceKind::End { node, .. }
        | TraceKind::Start { node, .. }
        | TraceKind::Timer { node, .. }
        | TraceKind::Synced { node }
        | TraceKind::Probe { node, .. }
        | TraceKind::Send { from: node, .. }
        | TraceKind::Drop { from: node, .. }
        | TraceKind::Deliver { to: node, .. } => Some(node),
        TraceKind::Fault { .. } => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::compare::first_difference;
    use crate::fault::{Fault, Injection};
    use crate::span::Span;
    use splitbrain_core::Time;

    #[test]
    fn the_difference_names_the_removed_fault_and_both_events() {
        let [n1, n2] = [0, 1].map(NodeId::from_index);
        let event = |ms, what| TraceEvent { at: Time::from_millis(ms), what };
        let message = "Raft(Heartbeat { term: 2 })".to_owned();
        let lost = event(20, TraceKind::Drop { from: n1, to: n2, why: "lost" });
        let received = event(10, TraceKind::Deliver { from: n1, to: n2, message });
        let pause = Fault::Pause { nodes: vec![n1] };
        let pause = Injection { at: Span::default(), lasting: Span::from_secs(1), fault: pause };
        let removed = Removal::Faults(vec![pause.into()]);
        let between = |a: &[TraceEvent], b: &[TraceEvent]| {
            difference(
                &first_difference(a, b).unwrap(),
                &removed,
                &Layout { servers: 2, ..Layout::default() },
            )
        };
        let found = between(std::slice::from_ref(&lost), &[received]);
        assert_eq!((found.at_ns, found.node), (10_000_000, Some(1)));
        assert_eq!(
            found.words,
            "first difference from a run without the pause of n1: here, a message from n1 to n2 is \
             lost (lost); there, n2 receives Heartbeat from n1"
        );
        let found = between(&[lost], &[]);
        assert!(found.words.ends_with("there, the run ends"), "{}", found.words);
    }
}
