//! A server uses the latest membership in its log (dissertation §4.1).

use super::Peer;
use super::observations::Observations;
use super::server_state::Changes;
use splitbrain_core::{Cluster, Invariant, NodeId, Violation};

/// "A server always uses the latest configuration in its log, regardless of whether the entry is
/// committed" (§6, dissertation §4.1). If that entry is removed, the previous membership applies
/// again. If the log contains none, the membership of the snapshot applies (dissertation §5.1).
#[derive(Debug, Default)]
pub struct MembershipMatchesLog {
    pub(super) observations: Observations,
}

impl MembershipMatchesLog {
    /// This invariant can fail only after an event that has changed one of these parts.
    pub(super) const READS: Changes =
        Changes::LOG.or(Changes::SNAPSHOT).or(Changes::APPLIED).or(Changes::ROLE);
}

impl Invariant<Peer> for MembershipMatchesLog {
    fn property(&self) -> &'static str {
        "membership-matches-log"
    }

    fn observe(&mut self, cluster: Cluster<'_, Peer>, touched: NodeId) -> Result<(), Violation> {
        let Some((server, _)) = self.observations.changed_server(Self::READS, &cluster, touched)
        else {
            return Ok(());
        };
        let (index, expected) =
            self.observations.history().membership(server, server.log().last_index());
        let now = server.membership();
        if expected == now {
            return Ok(());
        }
        let source = if index > server.snapshot().last_index { "its log" } else { "its snapshot" };
        self.violated(format!(
            "{touched} uses the members {now}, but {source} has {expected} at index {index}"
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::{State, entry, members, observe};
    use super::*;
    use crate::raft::Index;

    #[test]
    fn the_latest_membership_in_the_log_must_be_used() {
        let mut invariant = MembershipMatchesLog::default();
        let mut state = State::follower(1).voters(2);
        assert_eq!(observe(&mut invariant, &state), Ok(()));
        state.server().log.splice(Index(1), [entry(1), members(1, 3)]);
        let violation = observe(&mut MembershipMatchesLog::default(), &state).unwrap_err();
        assert_eq!(
            violation.to_string(),
            "membership-matches-log: n1 uses the members {n1 n2}, but its log has {n1 n2 n3} at \
             index 2"
        );
        let mut good = state.clone().uses_voters(3);
        assert_eq!(observe(&mut invariant, &good), Ok(()));
        good.server().log.splice(Index(2), [entry(2)]);
        let violation = observe(&mut invariant, &good).unwrap_err();
        assert!(violation.what.ends_with("its snapshot has {n1 n2} at index 0"), "{violation}");
        let mut invariant = MembershipMatchesLog::default();
        assert_eq!(observe(&mut invariant, &good.voters(2)), Ok(()));
    }
}
