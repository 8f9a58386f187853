//! Invariant: one failed renewal does not cost a client its lease.

use super::super::client::Release;
use super::super::{Client, KeepAlive, KeepAliveReply, KeepAliveResult, Message, Peer};
use super::Property;
use super::releases::SeenReleases;
use super::traffic::{Output, ReadsTraffic, ShowsService};
use crate::kv::LeaseId;
use splitbrain_core::{Cluster, Node, NodeId, NodeMap, SortedMap, SortedSet, Status, Time};
use std::collections::VecDeque;
use std::time::Duration;

/// A client must accept the answers to at least this many of its latest requests for a lease.
const REQUESTS_MAX: usize = 32;

/// A timer of a running node is at most this late, because of rounding.
const PUNCTUAL: Duration = Duration::from_micros(1);

/// A client does not lose a lease only because one renewal has failed, as long as there is time for
/// another one. So it keeps a lease that still exists until the assured time. And it does not let
/// the lease expire without a request in the second half of its time to live, unless the client was
/// paused or too slow.
///
/// A lease is lost if the client stops holding it without being asked to abandon or revoke it.
#[derive(Debug, Default)]
pub struct LeaseRetried {
    /// Whether this property sees the requests. Otherwise it has to ask the client for their times.
    reads_traffic: bool,
    /// The leases of each client after its previous event.
    held: NodeMap<SortedMap<LeaseId, Held>>,
    releases: SeenReleases,
    /// The nonce of the latest request that a server has refused. A client passes such a request on
    /// to the leader, which does not make it a new one.
    refused: Option<u64>,
    /// The time that the clock of each client showed when its latest pause began.
    paused_at: NodeMap<Time>,
    /// The leases that a client has begun to revoke without holding them.
    revoked: SortedSet<LeaseId>,
}

/// A lease of a client. The times are those of the client's clock.
#[derive(Clone, Debug)]
struct Held {
    ttl: Duration,
    /// The time of the latest request to grant or renew the lease.
    requested_at: Time,
    assured_until: Time,
    /// The nonces and times of the latest requests to renew it.
    requests: VecDeque<(u64, Time)>,
}

impl LeaseRetried {
    pub(super) fn reading_traffic() -> LeaseRetried {
        LeaseRetried { reads_traffic: true, ..LeaseRetried::default() }
    }

    /// Updates the leases of a client. Returns those that it has lost.
    fn update(&mut self, node: NodeId, client: &Client) -> Vec<(LeaseId, Held)> {
        let leases = self.held.or_default(node);
        for release in self.releases.new_of(node, client) {
            let (Release::Abandon(lease) | Release::Revoke(lease)) = *release;
            if leases.remove(&lease).is_none() && *release == Release::Revoke(lease) {
                self.revoked.insert(lease);
            }
        }
        for (lease, assured_until) in client.held() {
            let Some((ttl, requested_at)) = client.lease_timing(lease) else { continue };
            let new = || Held { ttl, requested_at, assured_until, requests: VecDeque::new() };
            let held = leases.or_insert_with(lease, new);
            held.assured_until = held.assured_until.max(assured_until);
            if !self.reads_traffic {
                held.requested_at = requested_at;
            }
        }
        let mut lost = Vec::new();
        leases.retain(|lease, held| {
            let is_held = client.assured_until(*lease).is_some();
            if !is_held {
                lost.push((*lease, held.clone()));
            }
            is_held
        });
        lost
    }

    /// Checks a loss. `exists` tells whether a leader has the lease.
    fn check_loss(
        &self,
        client: NodeId,
        (lease, held): &(LeaseId, Held),
        lost_at: Time,
        exists: bool,
    ) -> Result<(), String> {
        let Held { ttl, requested_at, assured_until, .. } = *held;
        if lost_at < assured_until {
            if !exists || self.revoked.contains(lease) {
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
            self.held.remove(&touched);
            return Ok(());
        };
        if cluster.status(touched) == Status::Paused {
            self.paused_at.insert(touched, client.clock());
        }
        self.update(touched, client).iter().try_for_each(|loss| {
            let mut servers = cluster.nodes().filter_map(|(_, node)| part(node)?.server());
            let exists = servers
                .any(|own| own.raft().is_settled_leader() && own.store().lease(loss.0).is_some());
            self.check_loss(touched, loss, cluster.clock(touched), exists)
        })
    }
}

impl ReadsTraffic for LeaseRetried {
    fn on_message(&mut self, node: NodeId, message: &Message) {
        let Message::KeepAliveReply(KeepAliveReply { lease, nonce, kept }) = message else {
            return;
        };
        if *kept != KeepAliveResult::Alive {
            self.refused = Some(*nonce);
        } else if let Some(held) = self.held.or_default(node).get_mut(lease)
            && let Some((_, sent_at)) = held.requests.iter().find(|(sent, _)| sent == nonce)
        {
            held.assured_until = held.assured_until.max(*sent_at + held.ttl);
        }
    }

    fn on_output<N: ShowsService>(
        &mut self,
        cluster: Cluster<'_, N>,
        node: NodeId,
        output: Output<'_>,
    ) -> Result<(), String> {
        if let Output::Message(Message::KeepAlive(KeepAlive { lease, nonce })) = output
            && self.refused != Some(*nonce)
            && let Some(held) = self.held.or_default(node).get_mut(lease)
        {
            held.requested_at = cluster.clock(node);
            if held.requests.len() == REQUESTS_MAX {
                held.requests.pop_front();
            }
            held.requests.push_back((*nonce, held.requested_at));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const CLIENT: NodeId = NodeId::from_index(3);

    fn lease() -> LeaseId {
        LeaseId::new(7).unwrap()
    }

    /// A lease of 3 s that is assured until 3 s.
    fn held(requested_ms: u64) -> Held {
        let (ttl, requested_at) = (Duration::from_secs(3), Time::from_millis(requested_ms));
        Held { ttl, requested_at, assured_until: Time::ZERO + ttl, requests: VecDeque::new() }
    }

    fn lose(property: &LeaseRetried, held: Held, ms: u64, exists: bool) -> Result<(), String> {
        property.check_loss(CLIENT, &(lease(), held), Time::from_millis(ms), exists)
    }

    #[test]
    fn a_client_may_drop_a_lease_early_only_if_it_has_ended() {
        let mut property = LeaseRetried::default();
        assert_eq!(lose(&property, held(1_000), 1_010, false), Ok(()));
        assert_eq!(
            lose(&property, held(1_000), 1_010, true).unwrap_err(),
            "n4 dropped lease l7, although it exists and there were 1990ms left to renew it"
        );
        property.revoked.insert(lease());
        assert_eq!(lose(&property, held(1_000), 1_010, true), Ok(()));
    }

    #[test]
    fn a_running_client_must_repeat_a_renewal() {
        let mut property = LeaseRetried::default();
        assert_eq!(lose(&property, held(2_000), 3_000, true), Ok(()));
        assert_eq!(lose(&property, held(1_000), 3_200, true), Ok(()), "it was slow");
        assert_eq!(
            lose(&property, held(1_000), 3_000, true).unwrap_err(),
            "n4 let lease l7 expire, and did not try to renew it in the last 2000 of its 3000ms"
        );
        property.paused_at.insert(CLIENT, Time::from_secs(1));
        assert_eq!(lose(&property, held(1_000), 3_000, true), Ok(()));
    }

    #[test]
    fn an_answer_extends_a_lease_even_if_the_client_ignores_it() {
        let mut property = LeaseRetried::reading_traffic();
        let requested = Held { requests: [(5, Time::from_secs(2))].into(), ..held(2_000) };
        property.held.or_default(CLIENT).insert(lease(), requested);
        let reply = KeepAliveReply { lease: lease(), nonce: 5, kept: KeepAliveResult::Alive };
        property.on_message(CLIENT, &Message::KeepAliveReply(reply));
        let extended = property.held[&CLIENT][&lease()].clone();
        let error = lose(&property, extended, 3_000, true).unwrap_err();
        assert!(error.ends_with("2000ms left to renew it"), "{error}");
    }
}
