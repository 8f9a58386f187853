//! Reads are not stale (dissertation §6.4). Other protocols use the same invariant.

use super::Peer;
use super::server_state::Changes;
use crate::raft::{Message, Role};
use crate::replica::{ReadState, ReadStep, ServesReads};

/// The invariant must see each event that has changed one of these parts.
pub(super) const READS: Changes = Changes::APPLIED.or(Changes::ROLE);

impl ServesReads for Peer {
    #[inline]
    fn read_state(&self) -> Option<ReadState> {
        let server = self.server()?;
        Some(ReadState {
            committed: server.commit_index(),
            applied: server.last_applied().min(server.last_read.0),
            leads: (server.role() == Role::Leader).then_some(server.term().0),
        })
    }

    #[inline]
    fn read_step(message: &Message) -> Option<ReadStep> {
        match message {
            Message::Request(request) => ReadStep::of_request(request),
            Message::Reply(reply) => ReadStep::of_reply(reply),
            Message::ReadIndex(request) => Some(ReadStep::Request(request.nonce)),
            Message::ReadIndexReply(reply) => Some(ReadStep::Position(reply.nonce, reply.index)),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::{State, observe_all, read};
    use crate::raft::Index;
    use crate::replica::FreshReads;

    #[test]
    fn a_stale_answer_is_found_although_the_server_has_noted_a_fresh_one() {
        let mut invariant = FreshReads::default();
        let follower = |applied| {
            let mut state = State::follower(1).log(&[1, 1]).committed(applied);
            state.server().last_read.0 = Index(2);
            state
        };
        assert_eq!(observe_all(&mut invariant, &[follower(1), follower(2)]), Ok(()));
        assert_eq!(read(&mut invariant, &follower(2)), Ok(()));
        let what = read(&mut invariant, &follower(1)).unwrap_err();
        assert!(what.contains("with the log up to 1, but n2 had committed it up to 2"), "{what}");
    }
}
