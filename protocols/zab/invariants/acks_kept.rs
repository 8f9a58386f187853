//! A server never loses a transaction that it has acknowledged.

use super::acknowledgements::Acknowledgements;
use super::server;
use crate::zab::server::Role;
use crate::zab::{Epoch, Peer, QuorumMessage, Zxid};
use splitbrain_core::{Cluster, Input, Invariant, NodeId, NodeMap, Violation};

/// A server has every transaction that it has acknowledged, also after a crash.
/// Only the leader of a later epoch may remove it. Without this invariant, such a loss shows only
/// if a whole quorum loses it at the same time.
#[derive(Clone, Debug, Default)]
pub struct AcksKept {
    /// For each server: the latest acknowledgement that has arrived or that a leader has counted,
    /// with the epoch of this leader. The acknowledgements of a leader itself are no messages.
    counted: NodeMap<(Epoch, Zxid)>,
    acknowledgements: Acknowledgements,
}

impl AcksKept {
    fn count(&mut self, id: NodeId, epoch: Epoch, ack: Option<Zxid>) {
        let Some(ack) = ack else { return };
        let counted = self.counted.or_default(id);
        *counted = (epoch, ack).max(*counted);
    }
}

impl Invariant<Peer> for AcksKept {
    fn property(&self) -> &'static str {
        "acks-kept"
    }

    fn reads_traffic(&self) -> bool {
        true
    }

    fn on_input(&mut self, _: Cluster<'_, Peer>, node: NodeId, input: Input<'_, Peer>) {
        if let Some((
            follower,
            epoch,
            QuorumMessage::AckNewLeader(last) | QuorumMessage::Ack(last),
        )) = self.acknowledgements.read(node, input)
        {
            self.count(follower, epoch, Some(*last));
        }
    }

    fn observe(&mut self, cluster: Cluster<'_, Peer>, touched: NodeId) -> Result<(), Violation> {
        let Some(server) = server(&cluster, touched) else {
            return Ok(());
        };
        if let Role::Leading(leading) = &server.role
            && let Some(epoch) = leading.epoch
        {
            self.count(touched, epoch, leading.own_ack);
            for (id, follower) in &leading.followers {
                self.count(*id, epoch, follower.ack);
            }
        }
        let (epoch, ack) = self.counted.get(&touched).copied().unwrap_or_default();
        let last = server.history().last();
        if last < ack && server.accepted_epoch() == epoch {
            return self.violated(format!(
                "{touched} has acknowledged transaction {ack} in epoch {epoch}, but now its history \
                 ends at {last}"
            ));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::{State, acknowledge, observe};
    use super::*;

    #[test]
    fn only_a_later_leader_may_remove_an_acknowledged_transaction() {
        let mut invariant = AcksKept::default();
        let complete = State::new().epochs(1, 1).accepted(1, 1, "a");
        let leader = complete.clone().leader(1).acknowledged_by(1);
        for follower in [complete, State::down(), State::new().epochs(2, 1)] {
            assert_eq!(observe(&mut invariant, &[&leader, &follower]), Ok(()));
        }
        let violation =
            observe(&mut invariant, &[&leader, &State::new().epochs(1, 1)]).unwrap_err();
        assert_eq!(
            violation.what,
            "n2 has acknowledged transaction 1.1 in epoch 1, but now its history ends at 0.0"
        );
    }

    #[test]
    fn an_acknowledgement_counts_although_the_leader_has_not_recorded_it() {
        let mut invariant = AcksKept::default();
        acknowledge(&mut invariant, 1, QuorumMessage::Ack(Zxid { epoch: 1, counter: 1 }));
        let violation =
            observe(&mut invariant, &[&State::down(), &State::new().epochs(1, 1)]).unwrap_err();
        assert!(violation.what.starts_with("n2 has acknowledged transaction 1.1"), "{violation}");
    }
}
