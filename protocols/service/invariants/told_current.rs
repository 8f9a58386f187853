//! Invariant: no server answers from an older state than it has reached before.

use super::super::{Message, Peer, Watch};
use super::Property;
use super::traffic::{Output, ReadsTraffic, ShowsService};
use crate::kv::Revision;
use splitbrain_core::{Cluster, Node, NodeId, NodeMap};

/// When a server answers from its local state (a stale read, or DNS), this state is never older
/// than one that the server has reached before. This also holds after a restart. A restarted server
/// that has not reached its old state must refuse to answer instead of reporting that a key does
/// not exist. Resolvers would cache that answer (RFC 2308), and a client that reads only from this
/// server would go back in time (etcd #3879, Consul #2644).
#[derive(Debug, Default)]
pub struct ToldCurrent {
    servers: NodeMap<ServerState>,
    /// The watch that the current event starts at the present state of its server.
    starting_watch: Option<u64>,
}

#[derive(Debug, Default)]
struct ServerState {
    /// The latest revision that the server's store has reached.
    revision: Revision,
    /// The revision of the server's latest answer since its start.
    answered: Option<Revision>,
}

fn check_answer(server: NodeId, answered: Revision, reached: Revision) -> Result<(), String> {
    if answered >= reached {
        return Ok(());
    }
    Err(format!(
        "{server} answered from revision {answered} after it had reached revision {reached}"
    ))
}

impl ToldCurrent {
    fn check_server(
        &mut self,
        server: NodeId,
        revision: Revision,
        answered: Option<Revision>,
    ) -> Result<(), String> {
        let state = self.servers.or_default(server);
        let is_new = state.answered != answered;
        state.answered = answered;
        if let Some(answered) = answered.filter(|_| is_new) {
            check_answer(server, answered, state.revision)?;
        }
        state.revision = state.revision.max(revision);
        Ok(())
    }
}

impl Property for ToldCurrent {
    fn property(&self) -> &'static str {
        "told-current"
    }

    fn check<N: Node>(
        &mut self,
        cluster: Cluster<'_, N>,
        touched: NodeId,
        part: fn(&N) -> Option<&Peer>,
    ) -> Result<(), String> {
        self.starting_watch = None;
        match cluster.node(touched).and_then(part).and_then(Peer::server) {
            Some(server) => {
                self.check_server(touched, server.store().revision(), server.answered_revision())
            }
            None => Ok(()),
        }
    }
}

impl ReadsTraffic for ToldCurrent {
    fn on_message(&mut self, _: NodeId, message: &Message) {
        if let Message::Watch(Watch { watch, after: None, .. }) = message {
            self.starting_watch = Some(*watch);
        }
    }

    fn on_output<N: ShowsService>(
        &mut self,
        cluster: Cluster<'_, N>,
        node: NodeId,
        output: Output<'_>,
    ) -> Result<(), String> {
        let is_local_answer = match output {
            Output::Message(Message::StaleReadReply(_)) | Output::LocalAnswer => true,
            Output::Message(Message::Events(events)) => self.starting_watch == Some(events.watch),
            _ => false,
        };
        if is_local_answer
            && let Some(Peer::Server(server)) = cluster.node(node).and_then(N::service_peer)
        {
            check_answer(node, server.store().revision(), self.servers.or_default(node).revision)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_answer_from_an_older_state_after_a_restart_is_a_violation() {
        let (server, mut property) = (NodeId::from_index(1), ToldCurrent::default());
        let mut check = |revision, answered: Option<u64>| {
            property.check_server(server, Revision(revision), answered.map(Revision))
        };
        assert_eq!(check(3, None), Ok(()));
        assert_eq!(check(3, Some(3)), Ok(()));
        assert_eq!(check(9, Some(3)), Ok(()), "the answer is an earlier one");
        // The server has restarted.
        assert_eq!(check(0, None), Ok(()));
        assert_eq!(
            check(0, Some(0)).unwrap_err(),
            "n2 answered from revision 0 after it had reached revision 9"
        );
        assert_eq!(check(0, None), Ok(()));
        assert_eq!(check(9, Some(9)), Ok(()));
    }
}
