//! Only voters lead (dissertation §4.2.2).

use super::Peer;
use super::observations::{Changes, Observations};
use crate::raft::Role;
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
        let members = server.membership();
        if server.role() != Role::Leader || members.is_voter(touched) {
            return Ok(());
        }
        let changed_at = server.membership_index();
        let is_committed = changed_at <= server.commit_index();
        if !is_committed && server.memberships.at(changed_at.previous()).is_voter(touched) {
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
    use crate::raft::membership_history::MembershipHistory;
    use crate::raft::{Command, Entry, Index, Membership, Term};
    use std::sync::Arc;

    /// A leader whose log has the members n1 to n3, and then a change to n2 and n3.
    fn removed_leader() -> State {
        let members = |first| Arc::new(Membership::new((first..3).map(NodeId::from_index), []));
        let mut state = State::leader(2);
        let server = state.server();
        server.log.splice(Index(1), [Entry::new(Term(2), Command::Members(members(1)))]);
        let entries = server.log.starting_at(Index(1));
        server.memberships = MembershipHistory::new(members(0), Index::ZERO, entries);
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
        let entries = server.log.starting_at(Index(1));
        server.memberships = MembershipHistory::new(Arc::new(others), Index::ZERO, entries);
        let violation = observe(&mut LeaderIsVoter::default(), &learner).unwrap_err();
        assert!(violation.what.ends_with("of the latest members {n2 n3}"), "{violation}");
    }
}
