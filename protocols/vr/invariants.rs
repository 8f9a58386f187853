//! The properties that Viewstamped Replication guarantees at all times, in addition to those of
//! [`replica::invariants`].

use super::{Message, Peer, Server, View};
use crate::replica::model::is_majority;
use crate::replica::traffic::sent;
use crate::replica::{self, Command};
use splitbrain_core::{Cluster, Effect, Input, Invariant, NodeId, NodeMap, Violation};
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
    /// The view of the latest message with which each server has taken part since its start.
    active: NodeMap<View>,
}

impl ViewsKept {
    /// The view in which a server works. Its messages count, even if it claims to be recovering.
    fn view_of(&self, id: NodeId, server: &Server) -> Option<View> {
        if server.is_recovering() { self.active.get(&id).copied() } else { Some(server.view) }
    }
}

impl Invariant<Peer> for ViewsKept {
    fn property(&self) -> &'static str {
        "views-kept"
    }

    fn observe(&mut self, cluster: Cluster<'_, Peer>, touched: NodeId) -> Result<(), Violation> {
        let Some(server) = cluster.node(touched).and_then(Peer::server) else { return Ok(()) };
        if self.view_of(touched, server).is_none_or(|view| view == self.latest) {
            return Ok(());
        }
        if server.is_primary() {
            self.latest = self.latest.max(server.view);
        }
        let servers = cluster.nodes().filter_map(|(id, peer)| Some((id, peer.server()?)));
        let behind = servers
            .filter(|(id, other)| self.view_of(*id, other).is_some_and(|view| view < self.latest));
        let behind: Vec<NodeId> = behind.map(|(id, _)| id).collect();
        if !is_majority(behind.len(), server.member.servers.len()) {
            return Ok(());
        }
        let latest = self.latest;
        self.violated(format!("view {latest} has started, but {behind:?} are in earlier views"))
    }

    fn reads_traffic(&self) -> bool {
        true
    }

    fn on_input(&mut self, _: Cluster<'_, Peer>, node: NodeId, input: Input<'_, Peer>) {
        if let Input::Start = input {
            self.active.remove(&node);
        }
    }

    fn on_effects(
        &mut self,
        _: Cluster<'_, Peer>,
        node: NodeId,
        effects: &[Effect<Peer>],
    ) -> Result<(), Violation> {
        for (_, message) in sent(effects) {
            if let Message::Prepare { view, .. }
            | Message::PrepareOk { view, .. }
            | Message::DoViewChange { view, .. } = message
            {
                self.active.insert(node, *view);
            }
        }
        Ok(())
    }
}
