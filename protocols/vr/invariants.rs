//! The properties that Viewstamped Replication guarantees at all times, in addition to those of
//! [`replica::invariants`].

use super::{Peer, View};
use crate::replica::{self, Command};
use splitbrain_core::{Cluster, Invariant, NodeId, NodeMap, Violation};
use std::sync::Arc;

/// All invariants.
pub fn all() -> Vec<Box<dyn Invariant<Peer>>> {
    let mut all = replica::invariants::all();
    all.insert(0, Box::new(PrimaryCompleteness::default()));
    all.insert(0, Box::new(ViewsKept::default()));
    all
}

/// A view starts with all commands that earlier views have committed, at the same positions. This
/// is the correctness condition of view changes (§8.1).
#[derive(Clone, Debug, Default)]
pub struct PrimaryCompleteness {
    /// The committed commands, each with the view of the first server that has applied it.
    committed: Vec<(Arc<Command>, View)>,
    /// The latest view in which each server was checked as the primary.
    checked: NodeMap<View>,
}

impl Invariant<Peer> for PrimaryCompleteness {
    fn property(&self) -> &'static str {
        "primary-completeness"
    }

    fn observe(&mut self, cluster: Cluster<'_, Peer>, touched: NodeId) -> Result<(), Violation> {
        let Some(server) = cluster.node(touched).and_then(Peer::server) else { return Ok(()) };
        let view = server.view;
        let new = server.log.iter().take(server.commit.0 as usize).skip(self.committed.len());
        self.committed.extend(new.map(|command| (command.clone(), view)));
        if !server.is_primary() || self.checked.insert(touched, view) == Some(view) {
            return Ok(());
        }
        for (position, (command, earlier)) in self.committed.iter().enumerate() {
            if *earlier < view && server.log.get(position) != Some(command) {
                let index = position + 1;
                return self.violated(format!(
                    "{touched} starts view {view} without `{command}`, which view {earlier} has \
                     committed as command {index}"
                ));
            }
        }
        Ok(())
    }
}

/// After a view has started, no majority works in earlier views, whatever servers crash and recover
/// (§8.2). Such a majority could commit commands that the later view lacks.
#[derive(Clone, Debug, Default)]
pub struct ViewsKept {
    /// The latest view that has started.
    latest: View,
}

impl Invariant<Peer> for ViewsKept {
    fn property(&self) -> &'static str {
        "views-kept"
    }

    fn observe(&mut self, cluster: Cluster<'_, Peer>, touched: NodeId) -> Result<(), Violation> {
        let Some(server) = cluster.node(touched).and_then(Peer::server) else { return Ok(()) };
        if server.view == self.latest || server.is_recovering() {
            return Ok(());
        }
        if server.is_primary() {
            self.latest = self.latest.max(server.view);
        }
        let servers = cluster.nodes().filter_map(|(id, peer)| Some((id, peer.server()?)));
        let behind =
            servers.filter(|(_, other)| !other.is_recovering() && other.view < self.latest);
        let behind: Vec<NodeId> = behind.map(|(id, _)| id).collect();
        if behind.len() < server.majority() {
            return Ok(());
        }
        let latest = self.latest;
        self.violated(format!("view {latest} has started, but {behind:?} are in earlier views"))
    }
}
