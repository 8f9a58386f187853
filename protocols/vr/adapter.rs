//! The protocol `vr` of the scenarios: a key-value store on Viewstamped Replication.

use super::{Peer, Server, Settings, invariants};
use crate::harness::Entry;
use crate::quorum::majority;
use crate::replica::Observable;
use crate::replica::items::replicated_store;
use splitbrain::protocol::{Given, Protocol};
use splitbrain::{Cluster, Invariant, Node, NodeId};
use std::time::Duration;

pub(crate) const CATALOG: &[Entry] = &[Entry::of::<Vr>()];

/// The key-value store replicated by Viewstamped Replication.
#[derive(Clone, Copy, Debug)]
pub struct Vr;

impl Protocol for Vr {
    type Node = Peer;
    type Settings = Settings;
    const NAME: &'static str = "vr";
    replicated_store!();

    /// Disks do not matter, but a majority must still have its state.
    fn can_be_live(given: Given<'_, Settings>, cluster: Cluster<'_, Peer>, _: &[NodeId]) -> bool {
        let servers = cluster.nodes().filter_map(|(_, peer)| peer.server());
        let intact = servers.filter(|server| !server.is_recovering());
        intact.count() >= majority(given.cluster.servers.get())
    }

    fn state_in_words(peer: &Peer) -> Option<String> {
        let (role, server) = (peer.role(), peer.server()?);
        let (view, last, commit) = (server.view, server.last(), server.commit);
        Some(format!("{role} in view {view}, log up to {last}, committed up to {commit}"))
    }

    fn election_limit(settings: &Settings, _: Duration) -> Option<Duration> {
        // No votes split. Each view whose primary is still recovering costs one timeout.
        Some(10 * Duration::from_millis(settings.timeout_ms))
    }

    fn invariants(_: &Settings) -> Vec<Box<dyn Invariant<Peer>>> {
        invariants::all()
    }
}

impl Observable for Server {
    fn servers(&self) -> usize {
        self.member.servers.len()
    }

    fn follows(&self) -> Option<NodeId> {
        self.primary()
    }

    fn rank(&self) -> Option<impl Ord> {
        self.is_primary().then_some(self.view)
    }

    fn lag(&self, primary: &Server) -> Option<String> {
        let (view, commit, last) = (self.view, self.commit, primary.last());
        let is_behind = (view, commit) != (primary.view, last);
        is_behind.then(|| format!("has applied {commit} of {last} commands, in view {view}"))
    }
}
