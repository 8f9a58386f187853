//! Invariant: a lease ends if nobody renews it.

use super::super::client::Release;
use super::super::{Peer, Settings};
use super::releases::SeenReleases;
use super::{LeaderTime, LeaderTimeMark, Property};
use crate::kv::{LeaseId, Store};
use splitbrain_core::{Cluster, Node, NodeId, Time};
use splitbrain_core::{NodeMap, SortedMap, SortedSet};
use std::time::Duration;

/// A lease without a holder ends within twice its time to live plus an allowance. (In etcd #13294
/// and #17132, each change of leader restarted the whole time to live, so a lease could exist
/// forever.)
///
/// A client holds a lease only until it is asked to abandon or revoke it.
///
/// Time counts only while a leader is running and decides about leases. The second time to live
/// covers clock drift and slow commits. The allowance is five seconds. Each change of leader adds
/// [`Settings::lease_checkpoint_ms`] and two election timeouts to it.
#[derive(Debug)]
pub struct LeaseEnds {
    allowance: Duration,
    per_change: Duration,
    leader_time: LeaderTime,
    /// For each lease without a holder: the time when it was last held or first seen.
    unheld: SortedMap<LeaseId, LeaderTimeMark>,
    /// The leases of each client.
    held: NodeMap<Vec<LeaseId>>,
    all_held: SortedSet<LeaseId>,
    releases: SeenReleases,
    /// The leases that each client still has, although it was asked to give them up.
    given_up: NodeMap<Vec<LeaseId>>,
    /// The time of the latest check. Checks happen only every [`CHECK_INTERVAL`], as there may be
    /// many leases.
    checked_at: Option<Time>,
}

/// Interval between two checks. It is short compared with the allowance.
const CHECK_INTERVAL: Duration = Duration::from_millis(50);

impl LeaseEnds {
    /// Creates the invariant for servers with these settings.
    pub fn new(settings: &Settings) -> LeaseEnds {
        let ms = Duration::from_millis;
        LeaseEnds {
            allowance: ms(5_000),
            per_change: ms(settings.lease_checkpoint_ms + 2 * settings.raft.election_ms_max),
            leader_time: LeaderTime::default(),
            unheld: SortedMap::new(),
            held: NodeMap::new(),
            all_held: SortedSet::new(),
            releases: SeenReleases::default(),
            given_up: NodeMap::new(),
            checked_at: None,
        }
    }

    fn set_held(&mut self, client: NodeId, leases: Vec<LeaseId>) {
        let before = self.held.or_default(client);
        if *before == leases {
            return;
        }
        // A lease has only one holder, which is the client that created it.
        for lease in &*before {
            self.all_held.remove(lease);
        }
        for lease in &leases {
            self.unheld.remove(lease);
            self.all_held.insert(*lease);
        }
        *before = leases;
    }

    fn check_store(&mut self, store: &Store) -> Result<(), String> {
        let mark = self.leader_time.mark();
        self.unheld.retain(|id, _| store.lease(*id).is_some());
        for (id, lease) in store.leases() {
            if self.all_held.contains(&id) {
                self.unheld.remove(&id);
                continue;
            }
            let elapsed = self.leader_time.since(*self.unheld.or_insert(id, mark));
            let changes = elapsed.changes;
            let ttl = Duration::from_millis(lease.ttl_ms());
            let limit = 2 * ttl + self.allowance + changes * self.per_change;
            if elapsed.time > limit {
                return Err(format!(
                    "lease {id} with a time to live of {}ms still exists, although it had no holder for {}ms with a leader \
                     ({changes} changes of leader)",
                    lease.ttl_ms(),
                    elapsed.time.as_millis()
                ));
            }
        }
        Ok(())
    }
}

impl Property for LeaseEnds {
    fn property(&self) -> &'static str {
        "lease-ends"
    }

    fn check<N: Node>(
        &mut self,
        cluster: Cluster<'_, N>,
        touched: NodeId,
        part: fn(&N) -> Option<&Peer>,
    ) -> Result<(), String> {
        let peer = cluster.node(touched).and_then(part);
        self.leader_time.observe(cluster, touched, peer.and_then(Peer::server));
        match peer {
            Some(Peer::Client(client)) => {
                let given_up = self.given_up.or_default(touched);
                for release in self.releases.new_of(touched, client) {
                    let (Release::Abandon(lease) | Release::Revoke(lease)) = release;
                    given_up.push(*lease);
                }
                given_up.retain(|lease| client.assured_until(*lease).is_some());
                let leases = || client.held().map(|(id, _)| id).filter(|id| !given_up.contains(id));
                if !self.held.get(&touched).is_some_and(|held| leases().eq(held.iter().copied())) {
                    let leases = leases().collect();
                    self.set_held(touched, leases);
                }
            }
            Some(Peer::Server(_)) => {}
            None => self.set_held(touched, Vec::new()),
        }
        let is_due = self.checked_at.is_none_or(|last| last + CHECK_INTERVAL <= cluster.now);
        match peer {
            Some(Peer::Server(server)) if is_due && self.leader_time.is_lessor(touched) => {
                self.checked_at = Some(cluster.now);
                self.check_store(server.store())
            }
            _ => Ok(()),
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

    #[test]
    fn a_lease_without_a_holder_must_end() {
        let (server, client) = (NodeId::from_index(0), NodeId::from_index(3));
        let at = Time::from_secs;
        let mut store = Store::new();
        store.apply(&Op::LeaseGrant { lease: Some(lease()), ttl_ms: 3_000 });
        let mut property = LeaseEnds::new(&Settings::default());
        property.leader_time.set_lessor(Some((1, server)));
        property.set_held(client, vec![lease()]);
        property.leader_time.advance_to(at(100));
        assert_eq!(property.check_store(&store), Ok(()));
        property.set_held(client, vec![]);
        assert_eq!(property.check_store(&store), Ok(()));
        // The limit is twice 3 s plus 5 s.
        property.leader_time.advance_to(at(111));
        assert_eq!(property.check_store(&store), Ok(()));
        // Time without a leader does not count. The loss of a leader is one change, and the start
        // of the next one is another. Each adds to the allowance.
        property.leader_time.set_lessor(None);
        property.leader_time.advance_to(at(200));
        property.leader_time.set_lessor(Some((2, server)));
        property.leader_time.advance_to(at(203));
        assert_eq!(property.check_store(&store), Ok(()));
        property.leader_time.advance_to(at(207));
        assert_eq!(
            property.check_store(&store).unwrap_err(),
            "lease l7 with a time to live of 3000ms still exists, although it had no holder for 18000ms with a leader \
             (2 changes of leader)"
        );
        store.apply(&Op::LeaseRevoke { lease: lease() });
        assert_eq!(property.check_store(&store), Ok(()));
    }
}
