//! A view of all Raft servers of a cluster at one instant: the leader, and whether the cluster is
//! healthy.

use super::record::LogEnd;
use super::server::{Role, Server};
use crate::replica::model::has_majorities;
use splitbrain_core::{Cluster, NodeId, Status};

/// The Raft servers in the nodes of a cluster. The nodes may also contain other parts.
#[derive(Debug)]
pub struct View<'a, N> {
    cluster: Cluster<'a, N>,
    server: fn(&N) -> Option<&Server>,
}

impl<'a, N> View<'a, N> {
    /// Creates a view of a cluster. `server` returns the Raft server of a node, if it has one.
    pub fn new(cluster: Cluster<'a, N>, server: fn(&N) -> Option<&Server>) -> View<'a, N> {
        View { cluster, server }
    }

    /// All servers that are not down, by ascending id.
    fn servers(&self) -> impl Iterator<Item = (NodeId, &'a Server)> {
        let server = self.server;
        let nodes = self.cluster.nodes();
        nodes.filter_map(move |(id, node)| Some((id, server(node)?)))
    }

    /// All servers that are running, which excludes paused ones.
    fn running(&self) -> impl Iterator<Item = (NodeId, &'a Server)> {
        let server = self.server;
        self.cluster.running().filter_map(move |(id, node)| Some((id, server(node)?)))
    }

    fn leading_server(&self) -> Option<(NodeId, &'a Server)> {
        self.running()
            .filter(|(_, server)| server.role() == Role::Leader)
            .max_by_key(|(_, server)| server.term())
    }

    /// The running leader with the highest term.
    pub fn leader(&self) -> Option<NodeId> {
        self.leading_server().map(|(id, _)| id)
    }

    /// Whether a quorum of the voters follows the running leader with the highest term. That leader
    /// can then commit entries.
    pub fn is_led(&self) -> bool {
        self.leading_server().is_some_and(|(leader_id, leader)| {
            let follows = |id| {
                let server = self.cluster.node(id).and_then(self.server);
                server.is_some_and(|server| {
                    server.term() == leader.term() && server.leader() == Some(leader_id)
                })
            };
            has_majorities(leader.membership(), follows)
        })
    }

    /// Whether the cluster can make progress although the disks of the servers in `damaged` were
    /// damaged: the servers that have not recovered must not be needed for a quorum. The membership
    /// is that of the most up-to-date log, which is the one that can win an election.
    pub fn can_be_live(&self, damaged: &[NodeId]) -> bool {
        let end = |server: &Server| LogEnd {
            term: server.log().last_term(),
            index: server.log().last_index(),
        };
        let intact = self.servers().filter(|(_, server)| !server.is_recovering());
        let best_intact_end = intact.map(|(_, server)| end(server)).max().unwrap_or_default();
        let is_lost = |id: NodeId| {
            let server = self.cluster.node(id).and_then(self.server);
            let down = self.cluster.status(id) == Status::Down;
            let cannot_vote = server.is_some_and(|server| !server.accepts_log(best_intact_end));
            damaged.contains(&id) && (down || cannot_vote)
        };
        let logs = self.servers().map(|(_, server)| (end(server), server.membership()));
        // Until the first election, all logs are empty, and spare servers know no voters.
        let most_up_to_date =
            logs.max_by_key(|(end, membership)| (*end, !membership.voters().is_empty()));
        most_up_to_date.is_some_and(|(_, membership)| has_majorities(membership, |id| !is_lost(id)))
    }

    /// Checks that all running members follow one leader and have applied its whole log, and that
    /// no membership change is in progress.
    ///
    /// # Errors
    /// The first condition that is not met yet.
    pub fn converged(&self) -> Result<(), String> {
        let Some((leader_id, leader)) = self.leading_server() else {
            let Some((id, server)) = self.running().max_by_key(|(_, server)| server.term()) else {
                return Err("no server is running".to_owned());
            };
            let (term, role) = (server.term(), server.role());
            return Err(format!(
                "no server leads; the latest term is {term}, in which {id} is a {role}"
            ));
        };
        let (term, last) = (leader.term(), leader.log().last_index());
        let (members, changed_at) = (leader.membership(), leader.membership_index());
        if members.is_joint() || changed_at > leader.commit_index() {
            return Err(format!(
                "{leader_id} leads term {term}, but the members {members} are not committed"
            ));
        }
        for (id, server) in self.running().filter(|(id, _)| members.contains(*id)) {
            let reason = if server.term() != term {
                format!("is in term {}", server.term())
            } else if server.leader() != Some(leader_id) {
                "does not follow it".to_owned()
            } else if server.log().last_index() != last {
                format!("has a log up to {}, not {last}", server.log().last_index())
            } else if server.last_applied() != last {
                format!("has applied up to {}, not {last}", server.last_applied())
            } else {
                continue;
            };
            return Err(format!("{leader_id} leads term {term}, but {id} {reason}"));
        }
        Ok(())
    }
}
