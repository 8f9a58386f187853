//! Measures how long the cluster had a leader.

use super::super::Server;
use splitbrain_core::SortedMap;
use splitbrain_core::{Cluster, Node, NodeId, Status, Time};
use std::time::Duration;

/// Measures for how long the cluster had a running lessor: a leader that decides when leases
/// expire. Also counts how often the lessor has changed. The loss of a lessor is one change, and
/// the start of the next one is another. Invariants give a leader a limited amount of this time for
/// its actions.
#[derive(Debug, Default)]
pub(crate) struct LeaderTime {
    /// The total time with a leader until `as_of`.
    time: Duration,
    as_of: Time,
    /// The servers that believe that they are the lessor, with their terms.
    lessors: SortedMap<NodeId, u64>,
    /// The running lessor, with its term. If there are several, the one with the latest term.
    lessor: Option<(u64, NodeId)>,
    /// How often `lessor` has changed, also to and from `None`.
    changes: u32,
}

/// A point in the measured time, or a difference between two points: the time with a leader and the
/// number of leader changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LeaderTimeMark {
    pub(crate) time: Duration,
    pub(crate) changes: u32,
}

impl LeaderTime {
    /// Handles an event at `touched`. `server` is the server at that node, if there is one.
    pub(crate) fn observe<N: Node>(
        &mut self,
        cluster: Cluster<'_, N>,
        touched: NodeId,
        server: Option<&Server>,
    ) {
        self.advance_to(cluster.now);
        // Raft says who must decide about leases, even if this server has failed to notice it.
        match server.filter(|server| server.raft().is_settled_leader()) {
            Some(server) => self.lessors.insert(touched, server.raft().term().0),
            None => self.lessors.remove(&touched),
        };
        let up = self.lessors.iter().filter(|(id, _)| cluster.status(**id) == Status::Up);
        let latest = up.max_by_key(|(_, term)| **term);
        self.set_lessor(latest.map(|(id, term)| (*term, *id)));
    }

    /// Advances the time. The lessor has not changed since the previous event.
    pub(crate) fn advance_to(&mut self, now: Time) {
        if self.lessor.is_some() {
            self.time += now.since(self.as_of);
        }
        self.as_of = now;
    }

    pub(crate) fn set_lessor(&mut self, lessor: Option<(u64, NodeId)>) {
        if self.lessor != lessor {
            self.lessor = lessor;
            self.changes += 1;
        }
    }

    pub(crate) fn is_lessor(&self, server: NodeId) -> bool {
        self.lessor.is_some_and(|(_, id)| id == server)
    }

    /// Returns the current point.
    pub(crate) fn mark(&self) -> LeaderTimeMark {
        LeaderTimeMark { time: self.time, changes: self.changes }
    }

    /// Returns the time with a leader and the number of leader changes since `mark`.
    pub(crate) fn since(&self, mark: LeaderTimeMark) -> LeaderTimeMark {
        LeaderTimeMark {
            time: self.time.saturating_sub(mark.time),
            changes: self.changes - mark.changes,
        }
    }
}
