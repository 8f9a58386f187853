//! Only voters lead (dissertation §4.2.2).

use super::observations::Observations;
use super::server_state::Changes;
use super::{Peer, voters};
use crate::raft::{Membership, Role};
use splitbrain_core::{Cluster, Invariant, NodeId, Violation};

/// A leader is a voter of the latest membership in its log. The only exception is a leader that the
/// latest change removes: it leads until this change is committed (dissertation §4.2.2).
#[derive(Debug, Default)]
pub struct LeaderIsVoter {
    pub(super) observations: Observations,
}

impl LeaderIsVoter {
    /// This invariant can fail only after an event that has changed one of these parts.
    pub(super) const READS: Changes = Changes::ROLE.or(Changes::LOG).or(Changes::APPLIED);
}

impl Invariant<Peer> for LeaderIsVoter {
    fn property(&self) -> &'static str {
        "leader-is-voter"
    }

    #[inline]
    fn observe(&mut self, cluster: Cluster<'_, Peer>, touched: NodeId) -> Result<(), Violation> {
        let Some((server, _)) = self.observations.changed_server(Self::READS, &cluster, touched)
        else {
            return Ok(());
        };
        if server.role() != Role::Leader {
            return Ok(());
        }
        let history = self.observations.history();
        let is_voter = |members: &Membership| voters(members).any(|id| id == touched);
        let (changed_at, members) = history.membership(server, server.log().last_index());
        if is_voter(members) {
            return Ok(());
        }
        let is_committed = changed_at <= server.commit_index();
        if !is_committed && is_voter(history.membership(server, changed_at.previous()).1) {
            return Ok(());
        }
        let state = if is_committed { "committed" } else { "latest" };
        self.violated(format!(
            "{touched} leads term {}, but it is not a voter of the {state} members {members}",
            server.term()
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::{State, observe};
    use super::*;
    use crate::raft::{Command, Entry, Index, Term};
    use std::sync::Arc;

    /// A leader whose log has the members n1 to n3, and then a change to n2 and n3. The leader
    /// itself has not noticed this change.
    fn removed_leader() -> State {
        let members = |first| Arc::new(Membership::new((first..3).map(NodeId::from_index), []));
        let mut state = State::leader(2).voters(3);
        let server = state.server();
        server.log.splice(Index(1), [Entry::new(Term(2), Command::Members(members(1)))]);
        state
    }

    #[test]
    fn a_removed_leader_leads_only_until_its_removal_is_committed() {
        let check = |state: &State| observe(&mut LeaderIsVoter::default(), state);
        assert_eq!(check(&removed_leader()), Ok(()));
        let violation = check(&removed_leader().committed(1)).unwrap_err();
        assert_eq!(
            violation.to_string(),
            "leader-is-voter: n1 leads term 2, but it is not a voter of the committed members \
             {n2 n3}"
        );
        assert_eq!(check(&removed_leader().committed(1).becomes_follower()), Ok(()));
    }

    #[test]
    fn a_server_that_was_no_voter_before_the_latest_change_must_not_lead() {
        let mut learner = removed_leader();
        let server = learner.server();
        let others = Membership::new([NodeId::from_index(1)], [NodeId::from_index(0)]);
        Arc::make_mut(&mut server.snapshot).membership = Arc::new(others);
        let violation = observe(&mut LeaderIsVoter::default(), &learner).unwrap_err();
        assert!(violation.what.ends_with("of the latest members {n2 n3}"), "{violation}");
    }
}
