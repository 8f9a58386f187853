//! Only one membership change at a time (dissertation §4.1, §4.3).

use super::Peer;
use super::observations::Observations;
use super::server_state::Changes;
use crate::raft::{Command, Entry};
use splitbrain_core::{Cluster, Invariant, NodeId, Violation};

/// At most one membership entry in a log is uncommitted. A change may begin only after the previous
/// one is committed (dissertation §4.1). The joint configuration must be committed before the
/// leader creates the entry that completes the change (§4.3).
#[derive(Debug, Default)]
pub struct OneUncommittedMembership {
    pub(super) observations: Observations,
}

fn is_membership(entry: &Entry) -> bool {
    matches!(*entry.command, Command::Members(_))
}

impl OneUncommittedMembership {
    /// This invariant can fail only after an event that has changed one of these parts.
    pub(super) const READS: Changes = Changes::LOG;
}

impl Invariant<Peer> for OneUncommittedMembership {
    fn property(&self) -> &'static str {
        "one-uncommitted-membership"
    }

    fn observe(&mut self, cluster: Cluster<'_, Peer>, touched: NodeId) -> Result<(), Violation> {
        let Some((server, before)) =
            self.observations.changed_server(Self::READS, &cluster, touched)
        else {
            return Ok(());
        };
        let log = server.log();
        let changed = before.log_changed_from(log).map_or(&[][..], |from| log.starting_at(from));
        if !changed.iter().any(is_membership) {
            return Ok(());
        }
        // An entry counts as committed if any server knows that it is committed. The observed
        // server may learn this later.
        let first = self.observations.history().commit_index().max(log.base()).next();
        let mut indexes = (first.0..).zip(log.starting_at(first));
        let mut uncommitted = indexes.by_ref().filter(|(_, entry)| is_membership(entry));
        if let (Some((one, first)), Some((other, second))) =
            (uncommitted.next(), uncommitted.next())
        {
            return self.violated(format!(
                "the log of {touched} has two uncommitted memberships: `{}` at index {one} and \
                 `{}` at index {other}",
                first.command, second.command
            ));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::{State, members, observe};
    use super::*;
    use crate::raft::Index;

    #[test]
    fn a_second_uncommitted_membership_is_a_violation() {
        let mut invariant = OneUncommittedMembership::default();
        let mut state = State::leader(1).log(&[1]);
        state.server().log.splice(Index(2), [members(1, 3)]);
        assert_eq!(observe(&mut invariant, &state), Ok(()));
        let mut early = state.clone();
        early.server().log.splice(Index(3), [members(1, 4)]);
        let violation = observe(&mut invariant, &early).unwrap_err();
        assert_eq!(
            violation.to_string(),
            "one-uncommitted-membership: the log of n1 has two uncommitted memberships: \
 `members {n1 n2 n3}` at index 2 and `members {n1 n2 n3 n4}` at index 3"
        );
        let mut invariant = OneUncommittedMembership::default();
        let mut state = state.committed(2);
        assert_eq!(observe(&mut invariant, &state), Ok(()));
        state.server().log.splice(Index(3), [members(1, 4)]);
        assert_eq!(observe(&mut invariant, &state), Ok(()));
    }
}
