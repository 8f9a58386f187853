//! Reads are not stale (dissertation §6.4). Other protocols use the same invariant.

use super::Peer;
use super::observations::Changes;
use crate::raft::Role;
use crate::replica::{CountsReads, ReadState};

/// The invariant must see each event that has changed one of these parts.
pub(super) const READS: Changes = Changes::READ_COUNTS.or(Changes::APPLIED).or(Changes::ROLE);

impl CountsReads for Peer {
    #[inline]
    fn read_state(&self) -> Option<ReadState> {
        let server = self.server()?;
        let leads = (server.role() == Role::Leader).then_some(server.term().0);
        Some(ReadState { reads: server.read_counter, committed: server.commit_index(), leads })
    }
}
