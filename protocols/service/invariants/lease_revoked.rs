//! Invariant: a lease that another client has revoked is not renewed.

use super::super::Peer;
use super::super::client::Release;
use super::Property;
use super::releases::SeenReleases;
use crate::kv::{LeaseId, Store};
use splitbrain_core::{Cluster, Node, NodeId, SortedMap, Time};
use std::time::Duration;

/// If the holder of a lease asks for a renewal after the lease has ended, the renewal fails. So a
/// holder stops relying on a revoked lease within one time to live.
#[derive(Debug, Default)]
pub struct LeaseRevoked {
    releases: SeenReleases,
    /// The leases that a client has begun to revoke, and that still have a holder.
    leases: SortedMap<LeaseId, Revocation>,
}

#[derive(Clone, Copy, Debug)]
struct Revocation {
    holder: NodeId,
    /// The holder's clock at its latest event.
    clock: Time,
    phase: Phase,
}

#[derive(Clone, Copy, Debug)]
enum Phase {
    Requested,
    /// A store has the lease. A store with this many renewals has applied its grant.
    Exists {
        ttl: Duration,
        renewals: u64,
    },
    /// A store has ended the lease.
    Ended {
        ttl: Duration,
    },
    /// The holder has had an event since. A renewal from then on would assure the lease until this
    /// time or longer.
    Limited(Time),
}

impl LeaseRevoked {
    fn read_store(&mut self, store: &Store) {
        for (id, revocation) in self.leases.iter_mut() {
            revocation.phase = match (revocation.phase, store.lease(*id)) {
                (Phase::Requested, Some(lease)) => Phase::Exists {
                    ttl: Duration::from_millis(lease.ttl_ms()),
                    renewals: lease.renewals(),
                },
                (Phase::Exists { ttl, renewals }, None) if renewals <= store.lease_renewals() => {
                    Phase::Ended { ttl }
                }
                (phase, _) => phase,
            };
        }
    }

    /// `assured_until` returns until when the client relies on a lease.
    fn check_client(
        &mut self,
        client: NodeId,
        clock: Time,
        assured_until: impl Fn(LeaseId) -> Option<Time>,
    ) -> Result<(), String> {
        self.leases.retain(|id, own| own.holder != client || assured_until(*id).is_some());
        for (id, own) in self.leases.iter_mut().filter(|(_, own)| own.holder == client) {
            match own.phase {
                Phase::Ended { ttl } if clock > own.clock => {
                    own.phase = Phase::Limited(clock + ttl);
                }
                Phase::Limited(limit) if assured_until(*id) >= Some(limit) => {
                    return Err(format!(
                        "{client} has renewed lease {id}, although it had been revoked before the request"
                    ));
                }
                _ => {}
            }
            own.clock = clock;
        }
        Ok(())
    }
}

impl Property for LeaseRevoked {
    fn property(&self) -> &'static str {
        "lease-revoked"
    }

    fn check<N: Node>(
        &mut self,
        cluster: Cluster<'_, N>,
        touched: NodeId,
        part: fn(&N) -> Option<&Peer>,
    ) -> Result<(), String> {
        let client = match cluster.node(touched).and_then(part) {
            Some(Peer::Client(client)) => client,
            Some(Peer::Server(server)) => {
                self.read_store(server.store());
                return Ok(());
            }
            None => return Ok(()),
        };
        for release in self.releases.new_of(touched, client) {
            let Release::Revoke(lease) = *release else { continue };
            let mut clients =
                cluster.nodes().filter_map(|(id, node)| Some((id, part(node)?.client()?)));
            if let Some((holder, found)) =
                clients.find(|(_, own)| own.assured_until(lease).is_some())
            {
                let (clock, phase) = (found.clock(), Phase::Requested);
                self.leases.or_insert(lease, Revocation { holder, clock, phase });
            }
        }
        self.check_client(touched, client.clock(), |lease| client.assured_until(lease))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kv::Op;

    #[test]
    fn only_a_renewal_from_before_the_revocation_may_succeed() {
        let (lease, holder) = (LeaseId::new(7).unwrap(), NodeId::from_index(3));
        let mut property = LeaseRevoked::default();
        let revocation = Revocation { holder, clock: Time::from_secs(1), phase: Phase::Requested };
        property.leases.insert(lease, revocation);
        let mut store = Store::new();
        for op in [Op::LeaseGrant { lease: Some(lease), ttl_ms: 3_000 }, Op::LeaseRevoke { lease }]
        {
            store.apply(&op);
            property.read_store(&store);
        }
        let mut check = |clock, until| {
            property
                .check_client(holder, Time::from_millis(clock), |_| Some(Time::from_millis(until)))
        };
        // The answer to the request at 1 s arrives late.
        assert_eq!(check(1_500, 4_000), Ok(()));
        assert_eq!(check(2_000, 4_000), Ok(()));
        assert_eq!(
            check(2_010, 5_000).unwrap_err(),
            "n4 has renewed lease l7, although it had been revoked before the request"
        );
    }
}
