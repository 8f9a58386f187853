//! A leader steps down if no quorum answers it (dissertation §6.2).

use super::observations::Observations;
use super::server_state::Changes;
use super::{Peer, PerNode, server};
use crate::raft::{Membership, Message, Role, Settings, Term, Timer};
use crate::replica::model::has_majorities;
use splitbrain_core::{Cluster, Effect, Input, Invariant, NodeId, Violation};
use std::sync::Arc;

/// A leader that no quorum answers must step down after an election timeout (dissertation §6.2).
/// Otherwise its clients would wait for answers that never come, and followers that still hear from
/// it would not elect another leader. The timeout runs by the leader's own clock, which may be slow
/// or paused. So this invariant does not measure time. It counts rounds: in each, the leader sends
/// a heartbeat to all followers.
///
/// This type reads the leader's own count. The invariant in [`all`](super::all) also counts the
/// heartbeats and answers itself.
#[derive(Clone, Copy, Debug, Default)]
pub struct CheckQuorum;

/// Maximum number of unanswered rounds in addition to `election_ms_max / heartbeat_ms` regular
/// ones: one for a read, one for removed members, one for the election, and one because the leader
/// notices the end of the timeout only at its next heartbeat.
const OTHER_ROUNDS: u64 = 4;

fn rounds_max(settings: &Settings) -> u64 {
    settings.election_ms_max / settings.heartbeat_ms + OTHER_ROUNDS
}

impl Invariant<Peer> for CheckQuorum {
    fn property(&self) -> &'static str {
        "check-quorum"
    }

    #[inline]
    fn observe(&mut self, cluster: Cluster<'_, Peer>, touched: NodeId) -> Result<(), Violation> {
        let Some(server) = server(&cluster, touched) else {
            return Ok(());
        };
        let settings = server.settings();
        let rounds = server.unanswered_rounds();
        if !settings.check_quorum || rounds <= rounds_max(settings) {
            return Ok(());
        }
        self.violated(format!(
            "{touched} still leads term {}, although no quorum answered its last {rounds} rounds",
            server.term()
        ))
    }
}

/// [`CheckQuorum`], with a record of the answers that have reached each leader. So it also finds a
/// leader that wrongly believes that a quorum answers.
#[derive(Debug, Default)]
pub(super) struct HearsQuorum {
    pub(super) observations: Observations,
    pub(super) leaders: PerNode<Silence>,
    /// Whether the current event is a heartbeat timer.
    pub(super) is_heartbeat: bool,
}

/// The heartbeats of a leader, and the answers that have reached it.
#[derive(Clone, Debug, Default)]
pub(super) struct Silence {
    /// The leader's term and members. The count starts again if they change.
    since: (Term, Arc<Membership>),
    heartbeats: u64,
    /// The number of the latest heartbeat that an answer of each server has followed.
    answered: PerNode<u64>,
}

impl HearsQuorum {
    /// The invariant works with the traffic, but the shared history must be up to date.
    pub(super) const READS: Changes = Changes::ROLE;
}

impl Invariant<Peer> for HearsQuorum {
    fn property(&self) -> &'static str {
        CheckQuorum.property()
    }

    fn observe(&mut self, cluster: Cluster<'_, Peer>, touched: NodeId) -> Result<(), Violation> {
        self.observations.changes(&cluster, touched);
        Ok(())
    }

    fn reads_traffic(&self) -> bool {
        true
    }

    #[inline]
    fn on_input(&mut self, _: Cluster<'_, Peer>, node: NodeId, input: Input<'_, Peer>) {
        self.is_heartbeat = matches!(input, Input::Timer(Timer::Heartbeat));
        let Input::Message { from, message } = input else { return };
        let term = match message {
            Message::AppendEntriesReply(reply) => reply.term,
            Message::InstallSnapshotReply(reply) => reply.term,
            _ => return,
        };
        let silence = self.leaders.get_mut(node);
        if term == silence.since.0 {
            *silence.answered.get_mut(from) = silence.heartbeats;
        }
    }

    #[inline]
    fn on_effects(
        &mut self,
        cluster: Cluster<'_, Peer>,
        node: NodeId,
        _: &[Effect<Peer>],
    ) -> Result<(), Violation> {
        if !self.is_heartbeat {
            return Ok(());
        }
        CheckQuorum.observe(cluster, node)?;
        let leader = server(&cluster, node).filter(|server| server.role() == Role::Leader);
        let Some(leader) = leader.filter(|leader| leader.settings().check_quorum) else {
            return Ok(());
        };
        let (_, members) =
            self.observations.history().membership(leader, leader.log().last_index());
        let (silence, term) = (self.leaders.get_mut(node), leader.term());
        if silence.since.0 != term || silence.since.1 != *members {
            *silence = Silence { since: (term, members.clone()), ..Silence::default() };
        }
        silence.heartbeats += 1;
        let most = rounds_max(leader.settings());
        let silent_for = |id| silence.heartbeats - silence.answered.get(id).copied().unwrap_or(0);
        if has_majorities(members, |id| id == node || silent_for(id) <= most) {
            return Ok(());
        }
        self.violated(format!(
            "{node} still leads term {term}, although no quorum answered its last {most} heartbeats"
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::{State, observe_all, show};
    use super::*;
    use crate::raft::{AppendEntriesReply, Appended, Index};

    #[test]
    fn too_many_unanswered_rounds_are_a_violation() {
        let unanswered = |rounds| State::leader(2).voters(3).rounds(rounds);
        let observe = |state| observe_all(&mut CheckQuorum, &[state, State::follower(2)]);
        assert_eq!(observe(unanswered(10)), Ok(()));
        let violation = observe(unanswered(11)).unwrap_err();
        assert_eq!(
            violation.to_string(),
            "check-quorum: n1 still leads term 2, although no quorum answered its last 11 rounds"
        );
        assert_eq!(observe(unanswered(11).becomes_follower()), Ok(()));
        let mut unchecked = unanswered(11);
        unchecked.server().settings.check_quorum = false;
        assert_eq!(observe(unchecked), Ok(()));
    }

    #[test]
    fn a_leader_that_believes_in_answers_that_never_arrived_is_a_violation() {
        let leader = State::leader(2).voters(5);
        let answered_by = |followers: &[usize]| {
            let mut invariant = HearsQuorum::default();
            let reply = AppendEntriesReply {
                term: Term(2),
                round: 1,
                appended: Appended::Matched(Index::ZERO),
            };
            let message = &Message::AppendEntriesReply(reply);
            (0..30).try_for_each(|_| {
                for from in followers.iter().map(|index| NodeId::from_index(*index)) {
                    show(&mut invariant, &leader, Input::Message { from, message }, &[])?;
                }
                show(&mut invariant, &leader, Input::Timer(Timer::Heartbeat), &[])
            })
        };
        assert_eq!(answered_by(&[1, 4]), Ok(()));
        assert_eq!(
            answered_by(&[1, 1]).unwrap_err(),
            "n1 still leads term 2, although no quorum answered its last 10 heartbeats"
        );
    }
}
