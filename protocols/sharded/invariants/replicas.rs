//! The state of a group is a function of its commands.

use crate::sharded::Peer;
use splitbrain_core::{Cluster, Invariant, NodeId, NodeMap, Violation};

/// Servers of a group that have applied the same number of commands have the same state. It does
/// not matter whether they have loaded a checkpoint.
#[derive(Clone, Debug, Default)]
pub struct ReplicasAgree {
    /// The position at which each server was last compared with the others.
    compared: NodeMap<u64>,
}

impl Invariant<Peer> for ReplicasAgree {
    fn property(&self) -> &'static str {
        "replicas-agree"
    }

    fn observe(&mut self, cluster: Cluster<'_, Peer>, touched: NodeId) -> Result<(), Violation> {
        let Some(server) = cluster.node(touched).and_then(Peer::server) else {
            self.compared.remove(&touched);
            return Ok(());
        };
        let (group, position) = (server.group, server.log.position());
        if self.compared.insert(touched, position) == Some(position) {
            return Ok(());
        }
        for id in server.layout.servers(group).filter(|id| *id != touched) {
            if let Some(other) = cluster.node(id).and_then(Peer::server)
                && other.log.position() == position
                && other.machine != server.machine
            {
                return self.violated(format!(
                    "{touched} and {id} of {group} have different states after {position} commands"
                ));
            }
        }
        Ok(())
    }
}
