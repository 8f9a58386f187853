//! A read sees every command that any server has applied before. Other protocols use the same
//! invariant.

use crate::paxos::{Message, Peer};
use crate::replica::{ReadState, ReadStep, ServesReads};

impl ServesReads for Peer {
    #[inline]
    fn read_state(&self) -> Option<ReadState> {
        let chosen = self.server()?.chosen();
        // All reads use the lease, so `lease-exclusivity` already finds a later leader.
        Some(ReadState { committed: chosen, applied: chosen, leads: None })
    }

    #[inline]
    fn read_step(message: &Message) -> Option<ReadStep> {
        match message {
            Message::Request(request) => ReadStep::of_request(request),
            Message::Reply(reply) => ReadStep::of_reply(reply),
            _ => None,
        }
    }
}
