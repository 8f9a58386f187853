//! The acknowledgements of followers, according to the messages that have arrived.

use crate::zab::{Epoch, Message, Packet, Peer, QuorumMessage};
use splitbrain_core::{Input, NodeId, SortedMap, Time};

#[derive(Clone, Debug, Default)]
pub(super) struct Acknowledgements {
    /// The epoch that a leader has proposed in each connection. The key is the time at which the
    /// connection was opened, its follower, and its leader.
    epochs: SortedMap<(Time, NodeId, NodeId), Epoch>,
}

impl Acknowledgements {
    /// If an acknowledgement arrives: returns its sender and its epoch too. It has left the
    /// sender, so whatever it confirms must be on the sender's disk.
    #[inline]
    pub(super) fn read<'a>(
        &mut self,
        node: NodeId,
        input: Input<'a, Peer>,
    ) -> Option<(NodeId, Epoch, &'a QuorumMessage)> {
        let Input::Message { from, message: Message::Quorum(packet) } = input else { return None };
        let Packet { opened, message: Some((_, message)), .. } = packet else { return None };
        match message {
            QuorumMessage::NewEpoch(epoch) => {
                self.epochs.insert((*opened, node, from), *epoch);
                None
            }
            QuorumMessage::AckEpoch { .. }
            | QuorumMessage::AckNewLeader(_)
            | QuorumMessage::Ack(_) => {
                Some((from, *self.epochs.get(&(*opened, from, node))?, message))
            }
            _ => None,
        }
    }
}
