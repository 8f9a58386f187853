//! Invariant `herd-free`: a release wakes at most one waiter for an exclusive lock.

use super::super::Peer;
use splitbrain_core::{Cluster, Invariant, NodeId, NodeMap, Violation};

/// In total, waiters for exclusive locks wake up at most as often as clients have joined a wait
/// queue. Each key in a queue is deleted once, and at most one waiter for an exclusive lock watches
/// it: the client directly behind it (ZooKeeper: *Recipes*, "herd effect").
#[derive(Debug, Default)]
pub struct HerdFree {
    /// For each client, how often it had joined a wait queue and how often it was woken, from its
    /// latest start until its latest event.
    last: NodeMap<(u64, u64)>,
    /// Totals of all clients and incarnations: how often a client joined a wait queue, and how
    /// often a waiter was woken.
    queued: u64,
    woken: u64,
}

impl HerdFree {
    fn update(&mut self, client: NodeId, (queued, woken): (u64, u64)) -> Result<(), String> {
        let last = self.last.or_default(client);
        if queued < last.0 || woken < last.1 {
            // The client has restarted, so its counts begin at zero again.
            *last = (0, 0);
        }
        self.queued += queued - last.0;
        self.woken += woken - last.1;
        *last = (queued, woken);
        if self.woken <= self.queued {
            return Ok(());
        }
        Err(format!(
            "waiters were woken {} times, but only {} keys were ever queued",
            self.woken, self.queued
        ))
    }
}

impl Invariant<Peer> for HerdFree {
    fn property(&self) -> &'static str {
        "herd-free"
    }

    fn observe(&mut self, cluster: Cluster<'_, Peer>, touched: NodeId) -> Result<(), Violation> {
        let client = cluster.node(touched).and_then(Peer::client);
        let Some(client) = client else {
            return Ok(());
        };
        let update = self.update(touched, client.wait_counts());
        update.or_else(|what| self.violated(what))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn too_many_wakeups_are_found_across_incarnations() {
        let (a, b) = (NodeId::from_index(3), NodeId::from_index(4));
        let mut property = HerdFree::default();
        assert_eq!(property.update(a, (1, 0)), Ok(()));
        assert_eq!(property.update(b, (1, 1)), Ok(()));
        // Client `a` has crashed and then joined a queue again.
        assert_eq!(property.update(a, (0, 0)), Ok(()));
        assert_eq!(property.update(a, (1, 1)), Ok(()));
        assert_eq!(property.update(b, (1, 2)), Ok(()));
        assert!(property.update(b, (1, 3)).is_err());
    }
}
