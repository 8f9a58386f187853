//! Sends updates to the other members: Algorithm 2 of the paper, with delta-intervals.

use super::{Registrations, Replica};
use crate::swim;
use splitbrain_core::{NodeId, NodeMap};
use std::collections::VecDeque;
use std::sync::Arc;

/// Number of deltas that a replica keeps. A member that needs older ones gets the whole state.
const DELTAS_MAX: usize = 16;

/// Updates for another member.
#[derive(Clone, Debug)]
pub struct Delta {
    /// The sender.
    pub from: Replica,
    /// The version of the sender's state that the receiver must already have. 0 if the updates are
    /// the whole state.
    pub after: u64,
    /// The version of the sender's state that the receiver has after it has merged the updates.
    pub through: u64,
    /// The updates.
    pub updates: Arc<Registrations>,
}

/// Confirms that a member has merged a [`Delta`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Ack {
    /// The replica that has merged it.
    pub from: Replica,
    /// The replica that sent the `Delta`. Answers to an earlier replica of the same member do not
    /// count.
    pub of: Replica,
    /// Copied from the `Delta`.
    pub after: u64,
    /// Copied from the `Delta`.
    pub through: u64,
}

/// What another member has confirmed.
#[derive(Clone, Copy, Debug)]
struct Neighbor {
    replica: Replica,
    /// The version that the other member has confirmed, or 0 if it may have nothing.
    acked: u64,
}

/// The updates that a replica has made or received lately, and who has them.
#[derive(Clone, Debug)]
pub(super) struct Sync {
    /// Number of updates, plus one for the empty state. So a new replica also has something to
    /// send: its empty state. The other members learn from it that they must send their own state.
    version: u64,
    /// The deltas that led to the latest versions.
    deltas: VecDeque<Arc<Registrations>>,
    neighbors: NodeMap<Neighbor>,
    /// The member that got the last delta.
    last: Option<NodeId>,
    /// The updates of the last delta, and the version after which they begin. The next member often
    /// needs the same ones. `None` after a change of the state.
    prepared: Option<(u64, Arc<Registrations>)>,
}

impl Sync {
    pub(super) fn new() -> Sync {
        let neighbors = NodeMap::new();
        Sync { version: 1, deltas: VecDeque::new(), neighbors, last: None, prepared: None }
    }

    /// Returns a number that increases with each update.
    pub(super) fn version(&self) -> u64 {
        self.version
    }

    /// Records an update that was merged into the state.
    pub(super) fn record(&mut self, delta: Arc<Registrations>) {
        self.version += 1;
        self.prepared = None;
        if self.deltas.len() == DELTAS_MAX {
            self.deltas.pop_front();
        }
        self.deltas.push_back(delta);
    }

    fn acked(&self, member: NodeId) -> u64 {
        self.neighbors.get(&member).map_or(0, |neighbor| neighbor.acked)
    }

    /// Returns a delta for the next member that lacks updates. All members get their turn. The
    /// returned `bool` is true if the member had confirmed a version, but needs deltas that were
    /// removed.
    pub(super) fn next(
        &mut self,
        own: Replica,
        state: &Registrations,
        group: &swim::Member,
    ) -> Option<(NodeId, Delta, bool)> {
        let mut others = group.others_after(self.last).filter(|&id| id != own.node);
        let to = others.find(|&id| self.acked(id) < self.version)?;
        self.last = Some(to);
        let acked = self.acked(to);
        let has_deltas = (self.version - acked) as usize <= self.deltas.len();
        let after = if has_deltas { acked } else { 0 };
        let prepared = self.prepared.take().filter(|(prepared, _)| *prepared == after);
        let updates = prepared.map_or_else(|| self.updates_after(after, state), |(_, same)| same);
        self.prepared = Some((after, updates.clone()));
        let delta = Delta { from: own, after, through: self.version, updates };
        Some((to, delta, acked > 0 && !has_deltas))
    }

    /// Returns the updates after this version, or the whole state if the version is 0.
    fn updates_after(&self, version: u64, state: &Registrations) -> Arc<Registrations> {
        if version == 0 {
            return Arc::new(state.clone());
        }
        let mut interval = Registrations::default();
        for delta in self.deltas.range(self.deltas.len() - (self.version - version) as usize..) {
            interval.merge(delta);
        }
        Arc::new(interval)
    }

    /// Records the current replica of a member, from which a message has arrived. A new replica has
    /// not confirmed anything yet.
    pub(super) fn set_replica(&mut self, replica: Replica) {
        let neighbor = self.neighbors.or_insert(replica.node, Neighbor { replica, acked: 0 });
        if neighbor.replica != replica {
            *neighbor = Neighbor { replica, acked: 0 };
        }
    }

    pub(super) fn on_ack(&mut self, own: Replica, ack: Ack) {
        self.set_replica(ack.from);
        let Some(neighbor) = self.neighbors.get_mut(&ack.from.node) else { return };
        if ack.of == own && ack.after <= neighbor.acked {
            neighbor.acked = neighbor.acked.max(ack.through);
        }
    }
}
