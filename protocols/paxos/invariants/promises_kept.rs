//! An acceptor never forgets a promise.

use super::server;
use crate::paxos::{Ballot, Message, Peer};
use crate::replica::traffic::sent;
use splitbrain_core::{Cluster, Effect, Invariant, NodeId, NodeMap, Violation};

/// The promise of an acceptor never decreases below a ballot that it has answered, not even after a
/// crash (§2.2, §2.5). The acceptor never agrees to a lower ballot again.
#[derive(Clone, Debug, Default)]
pub struct PromisesKept {
    /// The highest ballot that each acceptor has answered. The answers to its own proposer are no
    /// messages, so only the server knows them.
    answered: NodeMap<Ballot>,
    /// The highest ballot to which each acceptor has agreed in a message.
    sent: NodeMap<Ballot>,
}

impl Invariant<Peer> for PromisesKept {
    fn property(&self) -> &'static str {
        "promises-kept"
    }

    fn observe(&mut self, cluster: Cluster<'_, Peer>, touched: NodeId) -> Result<(), Violation> {
        let Some(server) = server(&cluster, touched) else {
            return Ok(());
        };
        let answered = self.answered.or_default(touched);
        if server.promised() < *answered {
            let what = format!(
                "{touched} has promised ballot {answered}, but now accepts ballot {}",
                server.promised()
            );
            return self.violated(what);
        }
        *answered = server.answered().max(*answered);
        Ok(())
    }

    fn reads_traffic(&self) -> bool {
        true
    }

    fn on_effects(
        &mut self,
        _: Cluster<'_, Peer>,
        node: NodeId,
        effects: &[Effect<Peer>],
    ) -> Result<(), Violation> {
        for (_, message) in sent(effects) {
            let (Message::Promise { ballot, .. } | Message::Accepted { ballot, .. }) = *message
            else {
                continue;
            };
            if let Some(promised) =
                self.sent.insert(node, ballot).filter(|earlier| *earlier > ballot)
            {
                return self.violated(format!(
                    "{node} has promised ballot {promised}, but now agrees to ballot {ballot}"
                ));
            }
            let answered = self.answered.or_default(node);
            *answered = ballot.max(*answered);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::{State, observe};
    use super::*;

    #[test]
    fn a_forgotten_promise_is_a_violation() {
        let mut invariant = PromisesKept::default();
        let promised = State::new().promised(3);
        assert_eq!(observe(&mut invariant, &[&promised]), Ok(()));
        assert_eq!(observe(&mut invariant, &[&State::down()]), Ok(()));
        let forgotten = State::new().promised(2);
        let violation = observe(&mut invariant, &[&forgotten]).unwrap_err();
        assert_eq!(violation.what, "n1 has promised ballot 3.n1, but now accepts ballot 2.n1");
    }

    #[test]
    fn the_messages_count_and_not_what_the_acceptor_has_noted() {
        let promise = |round| {
            let ballot = Ballot { round, proposer: NodeId::from_index(0) };
            Message::Promise { ballot, accepted: Vec::new(), snapshot: None }
        };
        let (mut invariant, acceptor) = (PromisesKept::default(), State::new().promised(3));
        assert_eq!(acceptor.sends(&mut invariant, promise(3)), Ok(()));
        let what = acceptor.sends(&mut invariant.clone(), promise(2)).unwrap_err();
        assert_eq!(what, "n1 has promised ballot 3.n1, but now agrees to ballot 2.n1");
        let what = acceptor.sends(&mut invariant, promise(4)).unwrap_err();
        assert_eq!(what, "n1 has promised ballot 4.n1, but now accepts ballot 3.n1");
    }
}
