//! Invariant: a peer evicts nobody while too many heartbeats are missing.

use crate::eureka::{Action, Instance, Message, Peer, Server, Settings};
use splitbrain_core::{Cluster, Input, Invariant, Links, NodeId, NodeMap, Status, Time, Violation};
use std::time::Duration;

/// If at least this share of the heartbeats is missing, Eureka evicts nobody.
const MISSING_PERCENT_MIN: usize = 15;

/// A peer evicts no instance if the heartbeats of 15 % or more of its instances have been missing
/// for most of a lease.
///
/// Source: the page *Server Self Preservation Mode* of Eureka's wiki. The invariant does not use
/// the leases of the peer. It uses the links and the running nodes to compute which clients could
/// send heartbeats. An instance counts as evicted if it leaves the registry without a `Cancel`.
#[derive(Clone, Debug)]
pub struct SelfPreservation {
    /// After this time of silence, the heartbeats of a client count as missing. The time is shorter
    /// than a lease, because a lease starts with the last heartbeat, which arrived before the
    /// silence began. So the lease can expire before the silence has lasted for a whole lease.
    silence: Duration,
    links: Links,
    status: Vec<Status>,
    /// For each peer and client: since when no heartbeat of the client can reach the peer, not even
    /// through another peer.
    silent_since: Vec<Option<Time>>,
    /// The instances of each peer after its previous event, without those that were cancelled since.
    registered: NodeMap<Vec<Instance>>,
}

impl SelfPreservation {
    /// Creates the invariant for nodes with these settings.
    pub fn new(settings: &Settings) -> SelfPreservation {
        SelfPreservation {
            silence: Duration::from_millis(settings.expiry_ms() * 3 / 4),
            links: Links::all_connected(0),
            status: Vec::new(),
            silent_since: Vec::new(),
            registered: NodeMap::new(),
        }
    }

    /// Returns the instances that a peer has evicted since its previous event.
    fn evicted(&mut self, id: NodeId, server: &Server) -> Vec<Instance> {
        let (before, leases) = (self.registered.or_default(id), &server.registry.leases);
        if before.len() == leases.len() {
            return Vec::new();
        }
        let mut evicted = std::mem::replace(before, leases.keys().cloned().collect());
        evicted.retain(|instance| !leases.contains_key(instance));
        evicted
    }

    /// Updates the silent clients, if a link or the process `touched` has changed.
    fn update(&mut self, cluster: Cluster<'_, Peer>, touched: NodeId) {
        let is_same = self.status.get(touched.index()) == Some(&cluster.status(touched));
        if is_same && self.links == *cluster.links() {
            return;
        }
        self.links.clone_from(cluster.links());
        let nodes = || (0..cluster.len()).map(NodeId::from_index);
        self.status = nodes().map(|id| cluster.status(id)).collect();
        let servers: Vec<NodeId> =
            cluster.nodes().filter_map(|(id, peer)| peer.server().map(|_| id)).collect();
        let rows = servers.last().map_or(0, |last| last.index() + 1);
        if self.silent_since.len() < rows * cluster.len() {
            self.silent_since.resize(rows * cluster.len(), None);
        }
        for &server in &servers {
            for client in nodes() {
                let is_sending = cluster.status(client) == Status::Up;
                let is_heard = servers.iter().any(|&other| {
                    // Earlier heartbeats may wait at a paused peer.
                    let has_heartbeats = cluster.status(other) == Status::Paused
                        || is_sending && self.links.connected(client, other);
                    has_heartbeats && (other == server || self.links.connected(other, server))
                });
                let silent =
                    &mut self.silent_since[server.index() * cluster.len() + client.index()];
                *silent = (!is_heard).then(|| silent.unwrap_or(cluster.now));
            }
        }
    }
}

impl Invariant<Peer> for SelfPreservation {
    fn property(&self) -> &'static str {
        "self-preservation"
    }

    fn reads_traffic(&self) -> bool {
        true
    }

    fn on_input(&mut self, _: Cluster<'_, Peer>, node: NodeId, input: Input<'_, Peer>) {
        if let Input::Message { message: Message::Request(request), .. } = input
            && request.action == Action::Cancel
            && let Some(registered) = self.registered.get_mut(&node)
        {
            registered.retain(|instance| *instance != request.instance);
        }
    }

    fn observe(&mut self, cluster: Cluster<'_, Peer>, touched: NodeId) -> Result<(), Violation> {
        self.update(cluster, touched);
        let Some(server) = cluster.node(touched).and_then(Peer::server) else {
            self.registered.remove(&touched);
            return Ok(());
        };
        let all_evicted = self.evicted(touched, server);
        let Some(evicted) = all_evicted.first() else { return Ok(()) };
        let silent_since =
            |client: NodeId| self.silent_since[touched.index() * cluster.len() + client.index()];
        let is_silent = |client: NodeId| {
            silent_since(client).is_some_and(|since| cluster.now.since(since) > self.silence)
        };
        let instances = || server.instances().chain(&all_evicted);
        let expected = instances().count();
        let missing = instances().filter(|instance| is_silent(instance.node)).count();
        if missing * 100 < MISSING_PERCENT_MIN * expected {
            return Ok(());
        }
        self.violated(format!(
            "{touched} evicts {} on {} at {}, although the heartbeats of {missing} of {expected} instances are missing",
            evicted.name, evicted.node, cluster.now
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::TestCluster;
    use super::*;

    #[test]
    fn an_eviction_while_many_heartbeats_are_missing_is_a_violation() {
        let settings = Settings::default();
        let mut cluster = TestCluster::new(10);
        let evict = |cluster: &mut TestCluster, clients: &[usize]| {
            let Some(Peer::Server(server)) = &mut cluster.nodes[0] else { unreachable!() };
            let evicted = server.instances().filter(|it| clients.contains(&it.node.index()));
            for instance in evicted.cloned().collect::<Vec<Instance>>() {
                server.registry.remove(&instance, Time::ZERO);
            }
        };
        let mut invariant = SelfPreservation::new(&settings);
        cluster.links.cut(NodeId::from_index(1), NodeId::from_index(0));
        assert_eq!(cluster.observe(&mut invariant, 1_000, 0), Ok(()));
        evict(&mut cluster, &[1]);
        assert_eq!(cluster.observe(&mut invariant, 6_000, 0), Ok(()), "10 % are missing");
        for client in [2, 3] {
            cluster.links.cut(NodeId::from_index(client), NodeId::from_index(0));
        }
        assert_eq!(cluster.observe(&mut invariant, 7_000, 0), Ok(()));
        evict(&mut cluster, &[2]);
        let violation = cluster.observe(&mut invariant, 12_000, 0).unwrap_err();
        assert_eq!(
            violation.what,
            "n1 evicts app on n3 at 12.000s, although the heartbeats of 2 of 9 instances are missing"
        );
    }
}
