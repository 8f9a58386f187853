//! A server never forgets an epoch that it has acknowledged.

use super::acknowledgements::Acknowledgements;
use super::server;
use crate::zab::server::Role;
use crate::zab::{Epoch, Peer, QuorumMessage};
use splitbrain_core::{Cluster, Input, Invariant, NodeId, NodeMap, Violation};

/// After a server has accepted the epoch of a leader, it accepts no earlier one. After it has
/// acknowledged the history of a leader, its history is never that of an earlier leader. This holds
/// after a crash as well.
#[derive(Clone, Debug, Default)]
pub struct EpochsKept {
    /// The last epochs that each server has acknowledged in phase 1 and in phase 2, according
    /// to its messages or to a leader.
    acknowledged: NodeMap<(Epoch, Epoch)>,
    acknowledgements: Acknowledgements,
}

impl Invariant<Peer> for EpochsKept {
    fn property(&self) -> &'static str {
        "epochs-kept"
    }

    fn reads_traffic(&self) -> bool {
        true
    }

    fn on_input(&mut self, _: Cluster<'_, Peer>, node: NodeId, input: Input<'_, Peer>) {
        let Some((follower, epoch, message)) = self.acknowledgements.read(node, input) else {
            return;
        };
        let (accepted, current) = self.acknowledged.or_default(follower);
        *accepted = epoch.max(*accepted);
        if let QuorumMessage::AckNewLeader(_) = message {
            *current = epoch.max(*current);
        }
    }

    fn observe(&mut self, cluster: Cluster<'_, Peer>, touched: NodeId) -> Result<(), Violation> {
        let Some(server) = server(&cluster, touched) else {
            return Ok(());
        };
        if let Role::Leading(leading) = &server.role
            && let Some(epoch) = leading.epoch
        {
            for (id, follower) in &leading.followers {
                let (accepted, current) = self.acknowledged.or_default(*id);
                if follower.has_accepted {
                    *accepted = epoch.max(*accepted);
                }
                if follower.ack.is_some() {
                    *current = epoch.max(*current);
                }
            }
        }
        let (accepted, current) = self.acknowledged.get(&touched).copied().unwrap_or_default();
        for (now, before, what) in [
            (server.accepted_epoch(), accepted, "accepted epoch"),
            (server.position().current_epoch, current, "acknowledged the history of epoch"),
        ] {
            if now < before {
                let what = format!("{touched} has {what} {before}, but now it is at epoch {now}");
                return self.violated(what);
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::{State, acknowledge, observe};
    use super::*;
    use crate::zab::Zxid;
    use splitbrain_core::Time;

    #[test]
    fn a_forgotten_epoch_is_a_violation() {
        let mut invariant = EpochsKept::default();
        let leader = State::new().leader(2).followed_by(1, Time::ZERO);
        let follower = State::new().epochs(2, 2);
        assert_eq!(observe(&mut invariant, &[&leader, &follower]), Ok(()));
        assert_eq!(observe(&mut invariant, &[&leader, &State::down()]), Ok(()));
        let violation =
            observe(&mut invariant, &[&leader, &State::new().epochs(1, 1)]).unwrap_err();
        assert_eq!(violation.what, "n2 has accepted epoch 2, but now it is at epoch 1");
        let violation =
            observe(&mut invariant, &[&leader, &State::new().epochs(2, 1)]).unwrap_err();
        assert!(violation.what.contains("the history of epoch 2"), "{violation}");
    }

    #[test]
    fn an_acknowledgement_counts_although_the_leader_has_not_recorded_it() {
        let mut invariant = EpochsKept::default();
        acknowledge(&mut invariant, 2, QuorumMessage::AckNewLeader(Zxid::ZERO));
        let violation =
            observe(&mut invariant, &[&State::down(), &State::new().epochs(2, 1)]).unwrap_err();
        assert!(violation.what.contains("the history of epoch 2"), "{violation}");
    }
}
