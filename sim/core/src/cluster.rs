//! A view of all nodes at one instant, and the invariants that check it.

use crate::{Effect, Input, Node, NodeId, Time};
use std::fmt;
use std::sync::Arc;

/// The state of a node's process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Status {
    /// Running.
    Up,
    /// The process is stopped but keeps its memory. When it resumes, it gets no notice of the
    /// pause: only its clocks show that time has passed. Such pauses cause many bugs in protocols
    /// with leases.
    Paused,
    /// The process has crashed, has stopped itself or has not started yet. Only its journal exists.
    Down,
}

/// Which links between the nodes are cut. The two directions of a link can be cut separately.
///
/// A clone shares its memory until one of the two changes. So an invariant can keep a clone, and
/// compare it with the current links after every event in constant time.
#[derive(Clone, Debug, Eq)]
pub struct Links {
    nodes: usize,
    /// For each link, the number of faults that cut it. The link works if this is 0. The index is
    /// `sender * nodes + receiver`.
    cuts: Arc<[u16]>,
}

impl PartialEq for Links {
    #[inline]
    fn eq(&self, other: &Links) -> bool {
        Arc::ptr_eq(&self.cuts, &other.cuts) || self.cuts == other.cuts
    }
}

impl Links {
    /// The links between `nodes` nodes. None of them is cut.
    pub fn all_connected(nodes: usize) -> Links {
        Links { nodes, cuts: vec![0; nodes * nodes].into() }
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `all_connected`")]
    pub fn whole(nodes: usize) -> Links {
        Links::all_connected(nodes)
    }

    /// Cuts the link. It works again after as many calls of [`mend`](Links::mend) as of `cut`, so
    /// several faults can cut the same link.
    pub fn cut(&mut self, from: NodeId, to: NodeId) {
        Arc::make_mut(&mut self.cuts)[from.index() * self.nodes + to.index()] += 1;
    }

    /// Undoes one call of [`cut`](Links::cut).
    pub fn mend(&mut self, from: NodeId, to: NodeId) {
        let cuts = &mut Arc::make_mut(&mut self.cuts)[from.index() * self.nodes + to.index()];
        *cuts = cuts.saturating_sub(1);
    }

    /// Replaces all cuts of the link from `from` to `to` by one, or by none.
    pub fn set_cut(&mut self, from: NodeId, to: NodeId, is_cut: bool) {
        Arc::make_mut(&mut self.cuts)[from.index() * self.nodes + to.index()] = is_cut.into();
    }

    /// Whether no fault cuts the link from `from` to `to`.
    #[inline]
    pub fn connected(&self, from: NodeId, to: NodeId) -> bool {
        self.cuts[from.index() * self.nodes + to.index()] == 0
    }

    /// Whether no fault cuts the link between `a` and `b`, in either direction.
    pub fn mutually_connected(&self, a: NodeId, b: NodeId) -> bool {
        self.connected(a, b) && self.connected(b, a)
    }
}

/// The monotonic clocks of all nodes. A simulator whose clocks can drift implements this trait.
pub trait Clocks: Sync {
    /// The time that the monotonic clock of this node shows at the true time `now`.
    fn monotonic(&self, node: NodeId, now: Time) -> Time;
}

/// The true state of all nodes at one instant, which no single node can see.
pub struct Cluster<'a, N> {
    /// The true time, which the nodes' own clocks may not show.
    pub now: Time,
    nodes: &'a [Option<N>],
    status: &'a [Status],
    links: &'a Links,
    /// `None` if all clocks show the true time.
    clocks: Option<&'a dyn Clocks>,
}

impl<N: fmt::Debug> fmt::Debug for Cluster<'_, N> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Cluster { now, nodes, status, links, clocks: _ } = self;
        f.debug_struct("Cluster")
            .field("now", now)
            .field("nodes", nodes)
            .field("status", status)
            .field("links", links)
            .finish_non_exhaustive()
    }
}

// `derive` would require `N: Clone`, but only references are copied.
impl<N> Clone for Cluster<'_, N> {
    fn clone(&self) -> Self {
        *self
    }
}
impl<N> Copy for Cluster<'_, N> {}

// Invariants may pass a cluster to other threads.
const _: () = {
    const fn requires_send_and_sync<T: Send + Sync>() {}
    requires_send_and_sync::<Cluster<'static, ()>>();
};

impl<'a, N> Cluster<'a, N> {
    /// Creates a view of these nodes. A node that is down is `None`. Simulators call this function,
    /// and so do tests that construct a state with a violation.
    ///
    /// # Panics
    /// If `nodes`, `status` and `links` have different numbers of nodes.
    pub fn new(now: Time, nodes: &'a [Option<N>], status: &'a [Status], links: &'a Links) -> Self {
        assert!(
            nodes.len() == status.len() && nodes.len() == links.nodes,
            "nodes, status and links have different numbers of nodes"
        );
        Cluster { now, nodes, status, links, clocks: None }
    }

    /// Sets the clocks of the nodes. Without them, all clocks show the true time.
    #[must_use]
    pub fn with_clocks(self, clocks: &'a dyn Clocks) -> Self {
        Cluster { clocks: Some(clocks), ..self }
    }

    /// The number of nodes, including those that are down.
    pub fn len(&self) -> usize {
        self.nodes.len()
    }

    /// Whether the cluster has no nodes.
    pub fn is_empty(&self) -> bool {
        self.nodes.is_empty()
    }

    /// The state of a node, or `None` if it is down or does not exist.
    pub fn node(&self, id: NodeId) -> Option<&'a N> {
        self.nodes.get(id.index())?.as_ref()
    }

    /// The states of all nodes that are not down, in ascending order of their IDs.
    pub fn nodes(&self) -> impl Iterator<Item = (NodeId, &'a N)> + use<'a, N> {
        let with_state = |(index, node): (usize, &'a Option<N>)| {
            Some((NodeId::from_index(index), node.as_ref()?))
        };
        self.nodes.iter().enumerate().filter_map(with_state)
    }

    /// The states of all running nodes, in ascending order of their IDs. Paused nodes do not run.
    pub fn running(&self) -> impl Iterator<Item = (NodeId, &'a N)> + use<'a, N> {
        let cluster = *self;
        self.nodes().filter(move |(id, _)| cluster.status(*id) == Status::Up)
    }

    /// The process status of this node. It is `Down` if the node does not exist.
    pub fn status(&self, id: NodeId) -> Status {
        self.status.get(id.index()).copied().unwrap_or(Status::Down)
    }

    /// The time that the monotonic clock of this node shows.
    pub fn clock(&self, id: NodeId) -> Time {
        self.clocks.map_or(self.now, |clocks| clocks.monotonic(id, self.now))
    }

    /// The links that are cut.
    pub fn links(&self) -> &'a Links {
        self.links
    }
}

/// A violated property of the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// The name of the property in scenarios and reports, for example `election-safety`.
    pub property: &'static str,
    /// A description of the contradicting states.
    pub what: String,
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.property, self.what)
    }
}

/// A property of the cluster's state that is checked after every event.
///
/// An invariant stores the history that it needs, for example the leader of each term. It runs
/// after every event, so it must be cheap: check the node that the event touched, and the other
/// nodes only if that node changed.
///
/// Do not rely on a node's own account of what has happened, such as a counter of its retries. A
/// bug can corrupt this account too. Keep your own, from the node's *traffic*: its inputs and its
/// effects. For one handler call, the order is [`on_input`](Invariant::on_input), the handler,
/// [`on_effects`](Invariant::on_effects), the effects, and [`observe`](Invariant::observe).
pub trait Invariant<N: Node>: fmt::Debug {
    /// The name of this property in scenarios and reports, for example `election-safety`.
    fn property(&self) -> &'static str;

    /// Checks the cluster after an event at the node `touched`: a handler call, a start, a crash, a
    /// pause or a resume.
    ///
    /// # Errors
    /// The violation, with the contradicting states.
    fn observe(&mut self, cluster: Cluster<'_, N>, touched: NodeId) -> Result<(), Violation>;

    /// Whether the simulator must call [`on_input`](Invariant::on_input) and
    /// [`on_effects`](Invariant::on_effects). The result must not change.
    fn reads_traffic(&self) -> bool {
        false
    }

    /// Sees an input just before `node` handles it. So `cluster` has the earlier state of the node.
    fn on_input(&mut self, _cluster: Cluster<'_, N>, _node: NodeId, _input: Input<'_, N>) {}

    /// Sees the effects that a handler of `node` has requested, and the state after this handler.
    /// The effects have not happened yet: output may wait for a sync, and a crash may prevent it.
    ///
    /// # Errors
    /// The violation. The run ends with it after this event.
    fn on_effects(
        &mut self,
        _cluster: Cluster<'_, N>,
        _node: NodeId,
        _effects: &[Effect<N>],
    ) -> Result<(), Violation> {
        Ok(())
    }

    /// Returns a violation of this property as an error.
    ///
    /// # Errors
    /// Always.
    // This code rarely runs. `cold` keeps it apart from the code of the checks.
    #[cold]
    fn violated(&self, what: String) -> Result<(), Violation> {
        Err(Violation { property: self.property(), what })
    }
}
