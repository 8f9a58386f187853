//! What an observer sees of a cluster with a fixed set of servers: its leader, and whether all
//! servers have caught up.

use super::model::is_majority;
use splitbrain_core::{Cluster, Node, NodeId};

/// The state of a server that shows who leads.
pub trait Observable {
    /// The number of servers in the cluster.
    fn servers(&self) -> usize;

    /// The leader that this server follows. A leader follows itself.
    fn follows(&self) -> Option<NodeId>;

    /// If this server leads: a value that is greater for later leaders, such as its term.
    fn rank(&self) -> Option<impl Ord>;

    /// Describes what this server still lacks, as in "has applied only 3 of 5 commands". Returns
    /// `None` if it has applied everything that the leader has proposed.
    fn lag(&self, leader: &Self) -> Option<String>;
}

/// A type of node that can be a server.
pub trait HasServer: Node {
    /// The type of the servers.
    type Server;

    /// The server, if this node is one.
    fn server(&self) -> Option<&Self::Server>;
}

fn running<N: HasServer>(cluster: Cluster<'_, N>) -> impl Iterator<Item = (NodeId, &N::Server)> {
    cluster.running().filter_map(|(id, node)| Some((id, node.server()?)))
}

fn leading<N: HasServer<Server: Observable>>(
    cluster: Cluster<'_, N>,
) -> Option<(NodeId, &N::Server)> {
    let leaders = running(cluster).filter(|(_, server)| server.rank().is_some());
    leaders.max_by_key(|(_, server)| (*server).rank())
}

/// Returns the latest leader that is running.
pub fn leader<N: HasServer<Server: Observable>>(cluster: Cluster<'_, N>) -> Option<NodeId> {
    leading(cluster).map(|(id, _)| id)
}

/// Whether a majority of the servers follows the latest leader that is running.
pub fn is_led<N: HasServer<Server: Observable>>(cluster: Cluster<'_, N>) -> bool {
    leading(cluster).is_some_and(|(leader, server)| {
        let followers = running(cluster).filter(|(_, other)| other.follows() == Some(leader));
        is_majority(followers.count(), server.servers())
    })
}

/// Checks that all running servers follow one leader, and have applied all that it has proposed.
///
/// # Errors
/// The first condition that is not met yet.
pub fn converged<N: HasServer<Server: Observable>>(cluster: Cluster<'_, N>) -> Result<(), String> {
    let (leader, leading) = leading(cluster).ok_or("no server leads")?;
    running(cluster).try_for_each(|(id, server)| {
        let strays = (server.follows() != Some(leader)).then(|| "does not follow it".to_owned());
        let reason = strays.or_else(|| server.lag(leading));
        reason.map_or(Ok(()), |reason| Err(format!("{leader} leads, but {id} {reason}")))
    })
}

/// Defines `View`, which offers the functions of this file as methods, for the `Peer` in scope.
#[cfg(feature = "consensus")]
macro_rules! view {
    () => {
        /// The servers of a cluster.
        #[derive(Clone, Copy, Debug)]
        pub struct View<'a>(pub splitbrain_core::Cluster<'a, Peer>);

        impl View<'_> {
            /// See [`replica::leader`].
            pub fn leader(self) -> Option<NodeId> {
                replica::leader(self.0)
            }

            /// See [`replica::is_led`].
            pub fn is_led(self) -> bool {
                replica::is_led(self.0)
            }

            /// See [`replica::converged`].
            ///
            /// # Errors
            /// The first condition that is not met yet.
            pub fn converged(self) -> Result<(), String> {
                replica::converged(self.0)
            }
        }
    };
}

#[cfg(feature = "consensus")]
pub(crate) use view;
