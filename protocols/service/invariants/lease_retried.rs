//! Invariant: one failed renewal does not cost a client its lease.

use super::super::Peer;
use super::super::client::LostLease;
use super::Property;
use crate::kv::LeaseId;
use splitbrain_core::{Cluster, Node, NodeId, NodeMap, SortedSet, Status, Time};
use std::time::Duration;

/// A timer of a running node is at most this late, because of rounding.
const PUNCTUAL: Duration = Duration::from_micros(1);

/// A client does not lose a lease only because one renewal has failed, as long as there is time for
/// another one. So it keeps a lease that still exists until the assured time. And it does not let
/// the lease expire without a request in the second half of its time to live, unless the client was
/// paused or too slow.
#[derive(Debug, Default)]
pub struct LeaseRetried {
    /// The number of losses of each client that were checked.
    checked: NodeMap<u64>,
    /// The time that the clock of each client showed when its latest pause began.
    paused_at: NodeMap<Time>,
    /// The leases that a client has begun to revoke without holding them.
    revoked: SortedSet<LeaseId>,
}

impl LeaseRetried {
    /// Checks a loss. `exists` tells whether a leader has the lease.
    fn check_loss(&self, client: NodeId, loss: &LostLease, exists: bool) -> Result<(), String> {
        let LostLease { lease, ttl, requested_at, assured_until, lost_at } = *loss;
        if lost_at < assured_until {
            if !exists || self.revoked.contains(&lease) {
                return Ok(());
            }
            return Err(format!(
                "{client} dropped lease {lease}, although it exists and there were {}ms left to renew it",
                assured_until.since(lost_at).as_millis()
            ));
        }
        let was_paused = self.paused_at.get(&client).is_some_and(|at| *at >= requested_at);
        let silence = assured_until.since(requested_at);
        if was_paused || lost_at.since(assured_until) > PUNCTUAL || silence <= ttl / 2 {
            return Ok(());
        }
        Err(format!(
            "{client} let lease {lease} expire, and did not try to renew it in the last {} of its {}ms",
            silence.as_millis(),
            ttl.as_millis()
        ))
    }
}

impl Property for LeaseRetried {
    fn property(&self) -> &'static str {
        "lease-retried"
    }

    fn check<N: Node>(
        &mut self,
        cluster: Cluster<'_, N>,
        touched: NodeId,
        part: fn(&N) -> Option<&Peer>,
    ) -> Result<(), String> {
        let Some(client) = cluster.node(touched).and_then(part).and_then(Peer::client) else {
            return Ok(());
        };
        if cluster.status(touched) == Status::Paused {
            self.paused_at.insert(touched, client.clock());
        }
        self.revoked.extend(client.foreign_revocation());
        // After a restart, the count is zero again.
        let (count, losses) = client.losses();
        let new = count.saturating_sub(self.checked.insert(touched, count).unwrap_or(0));
        losses.iter().rev().take(new as usize).try_for_each(|loss| {
            let mut servers = cluster.nodes().filter_map(|(_, node)| part(node)?.server());
            let exists =
                servers.any(|own| own.is_lessor() && own.store().lease(loss.lease).is_some());
            self.check_loss(touched, loss, exists)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A lease of 3 s that is assured until 3 s.
    fn loss(requested_ms: u64, lost_ms: u64) -> LostLease {
        LostLease {
            lease: LeaseId::new(7).unwrap(),
            ttl: Duration::from_secs(3),
            requested_at: Time::from_millis(requested_ms),
            assured_until: Time::from_secs(3),
            lost_at: Time::from_millis(lost_ms),
        }
    }

    #[test]
    fn a_client_may_drop_a_lease_early_only_if_it_has_ended() {
        let (client, mut property) = (NodeId::from_index(3), LeaseRetried::default());
        let early = loss(1_000, 1_010);
        assert_eq!(property.check_loss(client, &early, false), Ok(()));
        assert_eq!(
            property.check_loss(client, &early, true).unwrap_err(),
            "n4 dropped lease l7, although it exists and there were 1990ms left to renew it"
        );
        property.revoked.insert(early.lease);
        assert_eq!(property.check_loss(client, &early, true), Ok(()));
    }

    #[test]
    fn a_running_client_must_repeat_a_renewal() {
        let (client, mut property) = (NodeId::from_index(3), LeaseRetried::default());
        assert_eq!(property.check_loss(client, &loss(2_000, 3_000), true), Ok(()));
        assert_eq!(property.check_loss(client, &loss(1_000, 3_200), true), Ok(()), "it was slow");
        assert_eq!(
            property.check_loss(client, &loss(1_000, 3_000), true).unwrap_err(),
            "n4 let lease l7 expire, and did not try to renew it in the last 2000 of its 3000ms"
        );
        property.paused_at.insert(client, Time::from_secs(1));
        assert_eq!(property.check_loss(client, &loss(1_000, 3_000), true), Ok(()));
    }
}
