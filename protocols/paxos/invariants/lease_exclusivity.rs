//! While a leader has a lease, there is no other leader with a higher ballot.

use super::server;
use crate::paxos::{Ballot, Peer};
use crate::replica::traffic::sent;
use crate::replica::{ReadStep, ServesReads};
use splitbrain_core::{Cluster, Effect, Invariant, NodeId, Violation};

/// When a leader answers a read under its lease, no proposer with a higher ballot has been elected
/// (*Paxos Made Live*, §5.2). This relies on clocks that drift no more than the settings allow.
#[derive(Clone, Debug, Default)]
pub struct LeaseExclusivity {
    /// The highest ballot with which a server has led, and this server.
    elected: Option<(Ballot, NodeId)>,
}

impl Invariant<Peer> for LeaseExclusivity {
    fn property(&self) -> &'static str {
        "lease-exclusivity"
    }

    fn observe(&mut self, cluster: Cluster<'_, Peer>, touched: NodeId) -> Result<(), Violation> {
        if let Some(leader) = server(&cluster, touched).filter(|server| server.is_leader()) {
            self.elected = self.elected.max(leader.own_ballot().zip(Some(touched)));
        }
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
        let is_answer =
            |(_, message)| matches!(Peer::read_step(message), Some(ReadStep::Answer(_)));
        match self.elected {
            Some((_, other)) if other != node && sent(effects).any(is_answer) => self.violated(format!(
                "{node} has answered a read under its lease, but {other} was elected with a higher \
                 ballot"
            )),
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::{State, observe};
    use super::*;
    use crate::kv;
    use crate::replica::{Answer, Reply, RequestId};

    #[test]
    fn a_read_after_a_later_election_is_a_violation_although_the_server_has_not_counted_it() {
        let mut invariant = LeaseExclusivity::default();
        let (old, new) = (State::new().leader(1), State::new().leader(2));
        let reply = Reply {
            request: RequestId::Other { nonce: 7 },
            answer: Answer::Done(kv::Ret::Written),
        };
        assert_eq!(old.sends(&mut invariant, reply.clone().into()), Ok(()));
        assert_eq!(observe(&mut invariant, &[&old, &new]), Ok(()));
        let what = old.sends(&mut invariant, reply.into()).unwrap_err();
        assert!(what.ends_with("but n2 was elected with a higher ballot"), "{what}");
    }
}
