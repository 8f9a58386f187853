//! Leader append-only (§5.3, Figure 3).

use super::Peer;
use super::observations::Observations;
use super::server_state::Changes;
use crate::raft::Role;
use splitbrain_core::{Cluster, Invariant, NodeId, Violation};

/// "A leader never overwrites or deletes entries in its log; it only appends new entries" (§5.3,
/// Figure 3; `LeaderAppendOnly` in TLA+ specifications).
#[derive(Debug, Default)]
pub struct LeaderAppendOnly {
    pub(super) observations: Observations,
}

impl LeaderAppendOnly {
    /// This invariant can fail only after an event that has changed one of these parts.
    pub(super) const READS: Changes = Changes::LOG;
}

impl Invariant<Peer> for LeaderAppendOnly {
    fn property(&self) -> &'static str {
        "leader-append-only"
    }

    #[inline]
    fn observe(&mut self, cluster: Cluster<'_, Peer>, touched: NodeId) -> Result<(), Violation> {
        let Some((server, before)) =
            self.observations.changed_server(Self::READS, &cluster, touched)
        else {
            return Ok(());
        };
        let (log, term) = (server.log(), server.term());
        let still_leads = server.role() == Role::Leader && before.led_term() == Some(term);
        if !still_leads || !before.was_overwritten(log) {
            return Ok(());
        }
        let from = before.log_changed_from(log).unwrap_or(before.last.0);
        self.violated(format!(
            "{touched} has overwritten or deleted entries of its log from index {from} on while it \
             leads term {term}"
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::{State, entry, observe};
    use super::*;
    use crate::raft::Index;

    #[test]
    fn a_leader_may_append_and_a_follower_may_overwrite() {
        let mut invariant = LeaderAppendOnly::default();
        let mut state = State::leader(2).log(&[1, 1, 2]);
        assert_eq!(observe(&mut invariant, &state), Ok(()));
        state.server().log.splice(Index(4), [entry(2)]);
        assert_eq!(observe(&mut invariant, &state), Ok(()));

        let mut state = state.becomes_follower();
        assert_eq!(observe(&mut invariant, &state), Ok(()));
        state.server().log.splice(Index(4), [entry(3)]);
        assert_eq!(observe(&mut invariant, &state), Ok(()));
    }

    #[test]
    fn a_leader_must_not_overwrite() {
        let mut invariant = LeaderAppendOnly::default();
        let mut state = State::leader(2).log(&[1, 1, 2]);
        assert_eq!(observe(&mut invariant, &state), Ok(()));
        state.server().log.splice(Index(3), [entry(2), entry(2)]);
        let violation = observe(&mut invariant, &state).unwrap_err();
        assert_eq!(
            violation.to_string(),
            "leader-append-only: n1 has overwritten or deleted entries of its log from index 3 on \
             while it leads term 2"
        );
    }

    #[test]
    fn a_lost_entry_is_noticed_although_the_log_has_not_counted_the_change() {
        let mut invariant = LeaderAppendOnly::default();
        assert_eq!(observe(&mut invariant, &State::leader(2).log(&[1, 2, 2])), Ok(()));
        // Both logs have the same version and no overwrites.
        assert!(observe(&mut invariant, &State::leader(2).log(&[1, 2])).is_err());
    }
}
