//! A read sees every command that any server has applied before. Other protocols use the same
//! invariant.

use crate::paxos::Peer;
use crate::replica::{CountsReads, ReadState};

impl CountsReads for Peer {
    #[inline]
    fn read_state(&self) -> Option<ReadState> {
        let server = self.server()?;
        // All reads use the lease, so `lease-exclusivity` already finds a later leader.
        Some(ReadState { reads: server.read_counter, committed: server.chosen(), leads: None })
    }
}
