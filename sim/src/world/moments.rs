//! Records the interesting moments of a run for a guided search (`splitbrain hunt`). The search
//! learns from them which settings and faults lead to rare situations.

use super::{Digest, World};
use splitbrain_core::{Node, NodeId, Time};

/// Maximum number of moments of one run. It limits the memory of very long runs.
const MOMENTS_MAX: usize = 20_000;

/// A moment at which something happened that can also happen in other runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Moment {
    /// The time.
    pub at: Time,
    /// The node.
    pub node: NodeId,
    /// What happened at the node.
    pub event: MomentEvent,
}

/// What happened at a [`Moment`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum MomentEvent {
    /// The node has reached the probe at this position in the list of all probes.
    Probe(u32),
    /// The role of the node has changed, or it has crashed. The number is a hash of the roles of
    /// all nodes that are not down, and of whether each of them is behind the latest
    /// [term](Node::term). The hash does not depend on which node has which role.
    Roles(u64),
}

/// The moments of a run so far.
#[derive(Clone, Debug, Default)]
pub(super) struct Moments {
    all: Vec<Moment>,
    /// The latest role of each node.
    roles: Vec<&'static str>,
}

impl Moments {
    fn push(&mut self, moment: Moment) {
        let is_repeated = |last: &Moment| (last.node, last.event) == (moment.node, moment.event);
        if self.all.len() < MOMENTS_MAX && !self.all.last().is_some_and(is_repeated) {
            self.all.push(moment);
        }
    }
}

impl<N: Node> World<N> {
    /// Starts to record moments. This does not change the run.
    pub(crate) fn record_moments(&mut self) {
        self.moments = Some(Box::default());
    }

    /// Returns the moments since [`record_moments`](World::record_moments) was called.
    pub(crate) fn take_moments(&mut self) -> Vec<Moment> {
        self.moments.take().map_or(Vec::new(), |moments| moments.all)
    }

    #[cold]
    pub(super) fn record_probe(&mut self, node: NodeId, probe: usize) {
        if let Some(moments) = &mut self.moments {
            let event = MomentEvent::Probe(probe as u32);
            moments.push(Moment { at: self.now, node, event });
        }
    }

    /// Records the roles of all nodes, if the role of this node has changed.
    #[cold]
    pub(super) fn record_roles(&mut self, node: NodeId) {
        let Some(moments) = &mut self.moments else {
            return;
        };
        let role = self.nodes[node.index()].as_ref().map_or("", N::role);
        moments.roles.resize(self.nodes.len(), "");
        if std::mem::replace(&mut moments.roles[node.index()], role) == role {
            return;
        }
        let running = || self.nodes.iter().flatten();
        let latest = running().map(N::term).max().unwrap_or(0);
        // Whether a node is one or many terms behind makes no difference.
        let mut states: Vec<(&str, u64)> =
            running().map(|node| (node.role(), (latest - node.term()).min(1))).collect();
        states.sort_unstable();
        let mut digest = Digest::new();
        digest.value(0, &states);
        let event = MomentEvent::Roles(digest.finish());
        moments.push(Moment { at: self.now, node, event });
    }
}
