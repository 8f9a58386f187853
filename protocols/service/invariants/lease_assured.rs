//! Invariant: a lease exists as long as its holder may rely on it.

use super::super::client::Release;
use super::super::{Peer, Settings};
use super::releases::SeenReleases;
use super::{ChangedNodes, ObservedClocks, Property};
use crate::kv::{LeaseId, Store};
use splitbrain_core::{Cluster, Node, NodeId, NodeMap, SortedMap, SortedSet, Time};

/// No server ends a lease while its holder may still rely on it. Otherwise something that depends on
/// the lease, like a lock or an entry in a registry, could already belong to somebody else (etcd
/// #15247; Gray and Cheriton, *Leases*, SOSP 1989). The clock of the holder decides how long the
/// holder may rely on the lease. Only another client may end it earlier, by revoking it.
#[derive(Debug)]
pub struct LeaseAssured {
    clocks: ObservedClocks,
    /// The leases of each client, with the earliest time of the simulation at which the client's
    /// clock can show that the lease is over. This clock may drift.
    held: NodeMap<Vec<(LeaseId, Time)>>,
    /// A store numbers all grants and renewals of leases in one sequence. This map contains the
    /// latest number of each lease at the time when the invariant first found the lease in a store.
    /// A store that has reached this number has applied the grant. If it lacks the lease, the lease
    /// has ended.
    granted: SortedMap<LeaseId, u64>,
    /// The leases that a client has begun to revoke without holding them.
    revoked: SortedSet<LeaseId>,
    releases: SeenReleases,
    changed: ChangedNodes,
    /// The state of each server at the latest check. A server needs a new check only when something
    /// has changed, as the passage of time alone causes no violation.
    checked: NodeMap<CheckedState>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct CheckedState {
    /// The number of changes of held leases.
    changes: u64,
    /// The number of leases and the number of renewals. If both are unchanged, no lease has ended:
    /// a new lease in its place would count as a renewal.
    leases: (usize, u64),
}

impl LeaseAssured {
    /// Creates the invariant for servers with these settings.
    pub fn new(settings: &Settings) -> LeaseAssured {
        LeaseAssured {
            clocks: ObservedClocks::new(settings),
            held: NodeMap::new(),
            granted: SortedMap::new(),
            revoked: SortedSet::new(),
            releases: SeenReleases::default(),
            changed: ChangedNodes::default(),
            checked: NodeMap::new(),
        }
    }

    /// Records the leases of a client, with the earliest time at which each can end.
    fn set_held(
        &mut self,
        client: NodeId,
        leases: impl Iterator<Item = (LeaseId, Time)>,
        now: Time,
    ) {
        let held = self.held.or_default(client);
        let mut nth = 0;
        let mut has_changed = false;
        for (lease, until) in leases {
            match held.get_mut(nth) {
                // The time differs after most events of a client. A server that has passed its
                // check would pass it again, unless the earlier time was over.
                Some((known, earlier)) if *known == lease => {
                    has_changed |= *earlier <= now && now < until;
                    *earlier = until;
                }
                _ => {
                    has_changed = true;
                    held.truncate(nth);
                    held.push((lease, until));
                }
            }
            nth += 1;
        }
        held.truncate(nth);
        if has_changed {
            self.changed.note(client);
        }
    }

    /// Checks a server's store. Looks only at what has changed since the latest check of this
    /// server.
    fn check_store(&mut self, server: NodeId, store: &Store, now: Time) -> Result<(), String> {
        let state = CheckedState {
            changes: self.changed.count(),
            leases: (store.leases().len(), store.lease_renewals()),
        };
        let clients: Vec<NodeId> = match self.checked.insert(server, state) {
            Some(last) if last == state => return Ok(()),
            Some(last) if last.leases == state.leases => self.changed.since(last.changes).collect(),
            _ => self.held.keys().copied().collect(),
        };
        let mut clients = clients.into_iter();
        clients.try_for_each(|client| self.check_client(client, server, store, now))
    }

    fn check_client(
        &mut self,
        client: NodeId,
        server: NodeId,
        store: &Store,
        now: Time,
    ) -> Result<(), String> {
        for (lease, until) in self.held.get(&client).into_iter().flatten() {
            if let Some(found) = store.lease(*lease) {
                if !self.granted.contains_key(lease) {
                    self.granted.insert(*lease, found.renewals());
                    // A server that is further ahead may already have ended the lease.
                    self.changed.note(client);
                }
                continue;
            }
            let was_granted =
                self.granted.get(lease).is_some_and(|granted| *granted <= store.lease_renewals());
            if was_granted && now < *until && !self.revoked.contains(lease) {
                let left = until.since(now).as_millis();
                return Err(format!(
                    "{server} ended lease {lease}, although {client} may rely on it for another {left}ms"
                ));
            }
        }
        Ok(())
    }
}

impl Property for LeaseAssured {
    fn property(&self) -> &'static str {
        "lease-assured"
    }

    fn check<N: Node>(
        &mut self,
        cluster: Cluster<'_, N>,
        touched: NodeId,
        part: fn(&N) -> Option<&Peer>,
    ) -> Result<(), String> {
        match cluster.node(touched).and_then(part) {
            Some(Peer::Client(client)) => {
                for release in self.releases.new_of(touched, client) {
                    let mut held = self.held.get(&touched).into_iter().flatten();
                    if let Release::Revoke(lease) = release
                        && !held.any(|(own, _)| own == lease)
                    {
                        self.revoked.insert(*lease);
                    }
                }
                let clock = self.clocks.read(touched, client.clock(), cluster.now);
                let leases = client.held().map(|(id, until)| (id, clock.earliest(until)));
                self.set_held(touched, leases, cluster.now);
                Ok(())
            }
            Some(Peer::Server(server)) if !self.held.is_empty() => {
                self.check_store(touched, server.store(), cluster.now)
            }
            Some(Peer::Server(_)) => Ok(()),
            None => {
                self.held.remove(&touched);
                Ok(())
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kv::Op;

    fn lease() -> LeaseId {
        LeaseId::new(7).unwrap()
    }

    fn granted() -> Store {
        let mut store = Store::new();
        store.apply(&Op::LeaseGrant { lease: Some(lease()), ttl_ms: 3_000 });
        store
    }

    fn ended() -> Store {
        let mut store = granted();
        store.apply(&Op::LeaseRevoke { lease: lease() });
        store
    }

    #[test]
    fn a_lease_may_not_end_while_its_holder_relies_on_it() {
        let (server, client) = (NodeId::from_index(0), NodeId::from_index(3));
        let at = Time::from_millis;
        let mut property = LeaseAssured::new(&Settings::default());
        property.set_held(client, [(lease(), at(1_500))].into_iter(), at(500));
        // The lease is not granted yet.
        assert_eq!(property.check_store(server, &Store::new(), at(600)), Ok(()));
        assert_eq!(property.check_store(server, &granted(), at(600)), Ok(()));
        assert_eq!(
            property.check_store(server, &ended(), at(1_400)).unwrap_err(),
            "n1 ended lease l7, although n4 may rely on it for another 100ms"
        );
        assert_eq!(property.check_store(server, &ended(), at(1_500)), Ok(()));
        property.set_held(client, [].into_iter(), at(1_500));
        assert_eq!(property.check_store(server, &ended(), at(800)), Ok(()));
    }

    #[test]
    fn an_unchanged_store_is_checked_again_if_the_holder_relies_on_an_ended_lease_again() {
        let (server, client) = (NodeId::from_index(0), NodeId::from_index(3));
        let at = Time::from_millis;
        let mut property = LeaseAssured::new(&Settings::default());
        property.set_held(client, [(lease(), at(1_500))].into_iter(), at(500));
        assert_eq!(property.check_store(server, &granted(), at(600)), Ok(()));
        assert_eq!(property.check_store(server, &ended(), at(1_600)), Ok(()));
        property.set_held(client, [(lease(), at(2_000))].into_iter(), at(1_700));
        assert!(property.check_store(server, &ended(), at(1_800)).is_err());
    }

    #[test]
    fn an_unchanged_store_is_checked_again_if_a_slower_server_shows_the_grant() {
        let [fast, slow, client] = [0, 1, 3].map(NodeId::from_index);
        let at = Time::from_millis;
        let mut property = LeaseAssured::new(&Settings::default());
        property.set_held(client, [(lease(), at(1_500))].into_iter(), at(500));
        assert_eq!(property.check_store(fast, &ended(), at(600)), Ok(()));
        assert_eq!(property.check_store(slow, &granted(), at(700)), Ok(()));
        assert!(property.check_store(fast, &ended(), at(800)).is_err());
    }
}
