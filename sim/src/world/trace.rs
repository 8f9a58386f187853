//! A readable trace of a run. Replays record it, campaigns do not (docs/design.md, law 10).

use crate::node_names::NodeNames;
use splitbrain_core::{NodeId, Outcome, Status, Time};
use splitbrain_history::ProcessId;
use std::fmt::{self, Debug};

/// The amount of detail in a trace.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum TraceDetail {
    /// Only the events of a timeline: notes of nodes, faults, starts and operations.
    Notes,
    /// Also every message, timer, sync and probe.
    Everything,
}

/// The recorded events of a run.
#[derive(Clone, Debug)]
pub struct Trace {
    /// The amount of detail.
    pub detail: TraceDetail,
    /// The events in the order in which they happened.
    pub events: Vec<TraceEvent>,
    pub(crate) picture_data: PictureData,
    pub(crate) system_calls: Vec<SystemCall>,
    /// For each system call that has written bytes: its index, the descriptor, and their hash.
    pub(crate) written: Vec<(usize, i32, u64)>,
    /// Empty unless the run has tested a system of services.
    #[cfg(feature = "scenarios")]
    pub(crate) system: Box<crate::run::SystemTrace>,
    /// The data behind the verdict, if the harness has written its text.
    #[cfg(feature = "scenarios")]
    pub(crate) basis: Option<Box<crate::run::Basis>>,
}

/// A system call of a real program. There are too many of them for timelines and pages. They show
/// where two runs of a seed begin to differ.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SystemCall {
    /// The time at which the call returned.
    pub at: Time,
    /// The node of the program.
    pub node: NodeId,
    /// The ID of the thread, as the program sees it.
    pub thread: i32,
    /// The name of the call.
    pub name: &'static str,
    /// The result, or 0 if it has none that must repeat. A negative one is an error number.
    pub result: i64,
}

impl SystemCall {
    pub(crate) fn describe(&self, names: &NodeNames) -> String {
        let SystemCall { at, node, thread, name, result } = self;
        format!("{at} {} thread {thread}: {name} = {result}", names.of(*node))
    }
}

impl fmt::Display for SystemCall {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.describe(&NodeNames::NUMBERED))
    }
}

/// Data for pictures of a run. It is not part of [`TraceKind`], because programs and other engines
/// create and match the variants of that type, so new fields would break them.
#[derive(Clone, Debug, Default)]
pub(crate) struct PictureData {
    /// The indices of events at which a message arrived or was lost, in ascending order, and when
    /// that message was sent.
    pub(crate) sent_at: Vec<(usize, Time)>,
    /// Each change of the role of a node.
    pub(crate) roles: Vec<(Time, NodeId, &'static str)>,
    /// Each change of the status of a node.
    pub(crate) statuses: Vec<(Time, NodeId, Status)>,
    /// The leases, locks and names of the nodes.
    #[cfg(feature = "scenarios")]
    pub(crate) holds: Vec<crate::annotation::HeldPeriod>,
    /// The operations that the protocol has marked.
    #[cfg(feature = "scenarios")]
    pub(crate) marks: Vec<crate::annotation::Mark>,
    current_roles: Vec<&'static str>,
    /// For each message that the kernel sent: the sequence number that the next scheduled event
    /// got, and the time of sending.
    sends: Vec<(u64, Time)>,
}

/// One line of a trace.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TraceEvent {
    /// The time of the event.
    pub at: Time,
    /// The event.
    pub what: TraceKind,
}

/// The kinds of event in a trace.
#[expect(missing_docs, reason = "the variants describe their fields")]
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TraceKind {
    /// A node describes what it does, with [`Context::note`](splitbrain_core::Context::note).
    Note { node: NodeId, words: String },
    /// A fault that affects these nodes begins or ends.
    Fault { nodes: Vec<NodeId>, words: String },
    /// A client process starts an operation at a node.
    Invoke { node: NodeId, process: ProcessId, op: String },
    /// An operation ends. The outcome is the text of a [`TracedOutcome`].
    End { node: NodeId, process: ProcessId, outcome: String },
    /// A node starts. Its process has ended `incarnation` times before.
    Start { node: NodeId, incarnation: u32 },
    /// A message is sent.
    Send { from: NodeId, to: NodeId, message: String },
    /// A message is dropped, for this reason.
    Drop { from: NodeId, to: NodeId, why: &'static str },
    /// A message arrives.
    Deliver { from: NodeId, to: NodeId, message: String },
    /// A timer expires.
    Timer { node: NodeId, timer: String },
    /// A node is notified that a sync is durable.
    Synced { node: NodeId },
    /// A node reaches a probe.
    Probe { node: NodeId, probe: &'static str },
}

impl Trace {
    /// An empty trace.
    pub fn new(detail: TraceDetail) -> Trace {
        let picture_data = PictureData::default();
        Trace {
            detail,
            events: Vec::new(),
            picture_data,
            system_calls: Vec::new(),
            written: Vec::new(),
            #[cfg(feature = "scenarios")]
            system: Box::default(),
            #[cfg(feature = "scenarios")]
            basis: None,
        }
    }

    /// Adds a system call.
    pub fn push_system_call(&mut self, call: SystemCall) {
        self.system_calls.push(call);
    }

    /// Records that the last system call has written bytes with this hash to a descriptor.
    pub fn set_written(&mut self, descriptor: i32, hash: u64) {
        self.written.push((self.system_calls.len().saturating_sub(1), descriptor, hash));
    }

    /// Describes the first system call that has written other bytes than in another run, unless the
    /// calls themselves differ before.
    #[cfg(feature = "scenarios")]
    pub(crate) fn first_different_write(&self, other: &Trace) -> Option<String> {
        let mut writes = self.written.iter().zip(&other.written);
        let (index, descriptor, _) =
            writes.find(|(own, its)| own != its).map(|(a, b)| *a.min(b))?;
        let calls = self.system_calls.get(..=index)?;
        other.system_calls.starts_with(calls).then(|| {
            let call = calls[index].describe(&self.system.names);
            format!(
                "system call {index}: `{call}` writes different bytes to descriptor {descriptor}"
            )
        })
    }

    /// The system calls in the order in which they returned. Only real programs have some.
    pub fn system_calls(&self) -> &[SystemCall] {
        &self.system_calls
    }

    /// Adds an event.
    // `cold` keeps the code that describes events separate, so that runs without a trace are
    // faster.
    #[cold]
    pub fn push(&mut self, at: Time, what: TraceKind) {
        self.events.push(TraceEvent { at, what });
    }

    /// Records when the message of the last event was sent. Pictures need this if several equal
    /// messages are in flight. Does nothing if the trace contains no messages.
    pub fn set_sent_at(&mut self, sent_at: Time) {
        if self.detail == TraceDetail::Everything {
            self.picture_data.sent_at.push((self.events.len().saturating_sub(1), sent_at));
        }
    }

    /// Records the role of a node after an event.
    pub fn set_role(&mut self, at: Time, node: NodeId, role: &'static str) {
        let roles = &mut self.picture_data.current_roles;
        if roles.len() <= node.index() {
            roles.resize(node.index() + 1, "");
        }
        if roles[node.index()] != role {
            roles[node.index()] = role;
            self.picture_data.roles.push((at, node, role));
        }
    }

    /// Records that a node has started, crashed, paused or resumed.
    pub fn set_status(&mut self, at: Time, node: NodeId, status: Status) {
        self.picture_data.statuses.push((at, node, status));
    }

    /// Records that the kernel sends a message. `next_sequence` is the sequence number that the
    /// next scheduled event will get. If the message is not lost, that event is its delivery.
    pub(super) fn sending(&mut self, next_sequence: u64, sent_at: Time) {
        self.picture_data.sends.push((next_sequence, sent_at));
    }

    /// Returns the time at which a message was sent. `sequence` is the sequence number of its
    /// delivery.
    pub(super) fn sent_at(&self, sequence: u64) -> Option<Time> {
        let sends = &self.picture_data.sends;
        // A duplicated message has two deliveries, with consecutive numbers from the recorded one
        // on. So this looks for the last message with a number up to `sequence`.
        let later = sends.partition_point(|(first, _)| *first <= sequence);
        Some(sends.get(later.checked_sub(1)?)?.1)
    }
}

impl TraceEvent {
    /// Describes the event with its time, and with these names of the nodes.
    pub fn describe(&self, names: &NodeNames) -> String {
        let (nanos, what) = (self.at.as_nanos(), self.what.describe(names));
        format!("{:>4}.{:09} {what}", nanos / 1_000_000_000, nanos % 1_000_000_000)
    }
}

impl fmt::Display for TraceEvent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.describe(&NodeNames::NUMBERED))
    }
}

impl TraceKind {
    /// Describes the event with these names of the nodes: `db  restarts (crash 1)`.
    pub fn describe(&self, names: &NodeNames) -> String {
        let name = |node: &NodeId| names.of(*node);
        match self {
            TraceKind::Note { node, words } => format!("{}  {words}", name(node)),
            TraceKind::Fault { nodes, words } => format!("FAULT {words} [{}]", names.list(nodes)),
            TraceKind::Invoke { node, process, op } => {
                format!("{}  {process} invokes {op}", name(node))
            }
            TraceKind::End { node, process, outcome } => {
                format!("{}  {process} {outcome}", name(node))
            }
            TraceKind::Start { node, incarnation: 0 } => format!("{}  starts", name(node)),
            TraceKind::Start { node, incarnation } => {
                format!("{}  restarts (crash {incarnation})", name(node))
            }
            TraceKind::Send { from, to, message } => {
                format!("{} --> {}  {message}", name(from), name(to))
            }
            TraceKind::Drop { from, to, why } => {
                format!("{} -x- {}  dropped: {why}", name(from), name(to))
            }
            TraceKind::Deliver { from, to, message } => {
                format!("{} <-- {}  {message}", name(to), name(from))
            }
            TraceKind::Timer { node, timer } => format!("{}  timer {timer}", name(node)),
            TraceKind::Synced { node } => format!("{}  synced", name(node)),
            TraceKind::Probe { node, probe } => format!("{}  reached: {probe}", name(node)),
        }
    }
}

impl fmt::Display for TraceKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.describe(&NodeNames::NUMBERED))
    }
}

/// The outcome in [`TraceKind::End`]. Any engine can create that event, so its text is a fixed format:
/// `ok`, `fail` or `info`, followed by the answer. This type writes and reads the format.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum TracedOutcome<'a> {
    /// The operation has this answer, which may be empty.
    Ok(&'a str),
    /// The operation has not happened, for this reason.
    Fail(&'a str),
    /// The result is unknown.
    Info,
}

impl TracedOutcome<'_> {
    /// Reads the outcome of an event.
    pub fn of(text: &str) -> TracedOutcome<'_> {
        match text.split_once(' ').unwrap_or((text, "")) {
            ("ok", answer) => TracedOutcome::Ok(answer),
            ("fail" | "fail:", reason) => TracedOutcome::Fail(reason),
            _ => TracedOutcome::Info,
        }
    }
}

impl fmt::Display for TracedOutcome<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            TracedOutcome::Ok("") => f.write_str("ok"),
            TracedOutcome::Ok(answer) => write!(f, "ok {answer}"),
            TracedOutcome::Fail(reason) => write!(f, "fail: {reason}"),
            TracedOutcome::Info => f.write_str("info: result unknown"),
        }
    }
}

/// Describes the outcome of an operation for a trace.
pub fn describe_outcome<Ret: Debug>(outcome: &Outcome<Ret>) -> String {
    match outcome {
        Outcome::Ok(ret) => TracedOutcome::Ok(&format!("{ret:?}")).to_string(),
        Outcome::Fail(why) => TracedOutcome::Fail(why).to_string(),
        Outcome::Info => TracedOutcome::Info.to_string(),
    }
}
