//! The optional parts of the page of a run: leases and locks, marked events, and the story of a
//! subject.

use super::{Curve, Diagram, Page};
use serde::Serialize;

/// Everything that a page shows about one run.
#[derive(Clone, Copy, Debug)]
pub struct Run<'a> {
    /// The verdict and the operations.
    pub page: &'a Page<'a>,
    /// The nodes, messages and faults.
    pub diagram: &'a Diagram<'a>,
    /// The optional parts.
    pub extras: &'a Extras,
}

/// The optional parts of a run. Start with [`Extras::default`] and set the fields.
#[derive(Clone, Debug, Default, Serialize)]
#[non_exhaustive]
pub struct Extras {
    /// The heading of the run, if the page shows two runs side by side.
    pub caption: String,
    /// Whether the page opens with both runs. Otherwise, a button shows the second run.
    pub opens_side_by_side: bool,
    /// Describes the cluster and its network.
    pub conditions: String,
    /// Whether the notes are log lines of real programs. The page shortens these.
    pub notes_are_logs: bool,
    /// The leases, locks and names of the nodes, in order of their start.
    pub holds: Vec<Hold>,
    /// Events that are worth a look. The page of a valid run opens at the first one.
    pub marks: Vec<Mark>,
    /// What each node is, such as `service`. If this is empty, the nodes are servers and clients.
    pub node_nouns: Vec<String>,
    /// The headline, if it is not the first line of the explanation.
    #[serde(skip)]
    pub headline: Option<String>,
    /// Whether the explanation has the words of a tested program. All nodes in its first line then
    /// belong to the violation.
    pub quotes_program: bool,
    /// Nodes that the violation concerns, even if its text does not name them.
    pub involved: Vec<usize>,
    /// What the violation is about. The page tells its story, instead of choosing events itself.
    pub subject: Option<Subject>,
    /// Events for the story of a violation without a subject. With this list, the page does not choose
    /// log lines itself.
    pub key_events: Option<Vec<Step>>,
    /// The stacks of the threads at the violation, as text.
    #[serde(skip)]
    pub threads: String,
    /// When the violation has become inevitable.
    #[serde(skip)]
    pub curve: Option<Curve>,
}

/// What a violation is about, and what has happened to it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Subject {
    /// For example `order 52`.
    pub names: Vec<String>,
    /// At most 26 events, in order.
    pub steps: Vec<Step>,
    /// The number of further events.
    pub left_out: usize,
}

/// An event in a story.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Step {
    at_ns: u64,
    pub(super) item: StepItem,
    words: String,
}

impl Step {
    /// `words` describe the event. For a note, they are its text.
    pub fn new(at_ns: u64, item: StepItem, words: String) -> Step {
        Step { at_ns, item, words }
    }
}

/// The part of the picture that shows a [`Step`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(tag = "type", content = "i", rename_all = "lowercase")]
#[non_exhaustive]
pub enum StepItem {
    /// A note of this node.
    Note(usize),
    /// A note of the harness about this node, such as what its disk has lost.
    Incident(usize),
    /// An index in [`Diagram::messages`].
    Message(usize),
    /// An index in [`Diagram::faults`].
    Fault(usize),
}

/// A time in which a node holds a lease, a lock or a name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Hold {
    /// What the node holds. Equal names share a row.
    pub name: String,
    /// The text of the bar, for example `token 12`. May be empty.
    pub detail: String,
    /// The holder.
    pub node: usize,
    /// The start.
    pub from_ns: u64,
    /// The end, or the end of the run.
    pub until_ns: u64,
    /// The time that is left at the end of the run, by the clock of the holder.
    pub left_ns: Option<u64>,
}

/// An event that is worth a look, such as a stale read.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Mark {
    /// A noun for all such events, for example `stale read`.
    pub kind: String,
    /// Describes this event.
    pub words: String,
    /// The start.
    pub from_ns: u64,
    /// The end.
    pub until_ns: u64,
    /// The nodes that the event concerns. The last one gets the mark.
    pub nodes: Vec<usize>,
    /// The operations of the event, as indices in [`Page::bars`].
    pub operations: Vec<usize>,
    /// The holds of the event, as indices in [`Extras::holds`].
    pub holds: Vec<usize>,
}
