//! A snapshot equals the replay of its entries (dissertation §5.1).

use super::Peer;
use super::observations::{LogHistory, Observations};
use super::replay::Replay;
use super::server_state::Changes;
use crate::raft::{Index, Membership, Snapshot};
use crate::replica::model::ReplayedState;
use splitbrain_core::{Cluster, Invariant, NodeId, Violation};
use std::sync::Arc;

/// A snapshot must contain the result of the committed entries up to its last index: the state with
/// the client sessions (dissertation §5.1, §6.3), the term of the last entry, and the membership at
/// that index. This applies to snapshots that the server has taken, received from a leader or found
/// on its disk.
#[derive(Debug, Default)]
pub struct SnapshotEqualsReplay {
    pub(super) observations: Observations,
    pub(super) replay: Replay,
    /// The founding members of the cluster, which apply until an entry changes them.
    pub(super) founders: Option<Arc<Membership>>,
}

impl SnapshotEqualsReplay {
    /// This invariant can fail only after an event that has changed one of these parts.
    pub(super) const READS: Changes = Changes::SNAPSHOT;

    /// Describes the first difference between the snapshot and a replay. Returns `None` also if
    /// some of the entries are unknown, because no log was seen to contain them. There is then
    /// nothing to compare the snapshot with.
    fn difference(&self, history: &LogHistory, snapshot: &Snapshot) -> Option<String> {
        let (index, term) = (snapshot.last_index, snapshot.last_term);
        let committed = history.committed(index)?;
        if committed.term != term {
            let expected = committed.term;
            return Some(format!("its last term is {term} instead of {expected}"));
        }
        let compare = |state: &ReplayedState| {
            let expected = state.membership.as_ref().or(self.founders.as_ref());
            let members = &snapshot.membership;
            match expected {
                Some(expected) if expected != members => {
                    Some(format!("the members are {members} instead of {expected}"))
                }
                _ => state.difference(&snapshot.machine),
            }
        };
        self.replay.at(history, index, compare).flatten()
    }
}

impl Invariant<Peer> for SnapshotEqualsReplay {
    fn property(&self) -> &'static str {
        "snapshot-equals-replay"
    }

    fn observe(&mut self, cluster: Cluster<'_, Peer>, touched: NodeId) -> Result<(), Violation> {
        let Some((server, before)) =
            self.observations.changed_server(Self::READS, &cluster, touched)
        else {
            return Ok(());
        };
        let snapshot = server.snapshot();
        // A founder starts with a snapshot at index zero that names all founders. The first
        // snapshot of a spare server is also at index zero, but names no members.
        if self.founders.is_none()
            && !snapshot.membership.voters().is_empty()
            && snapshot.last_index == Index::ZERO
        {
            self.founders = Some(snapshot.membership.clone());
        }
        let index = snapshot.last_index;
        if before.snapshot == index {
            return Ok(());
        }
        let found = self.difference(&self.observations.history(), snapshot);
        found.map_or(Ok(()), |what| {
            self.violated(format!(
                "the snapshot of {touched} up to index {index} differs from a replay of its \
                 entries: {what}"
            ))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::{State, observe_all, put, register};
    use super::*;
    use crate::raft::{Machine, Term};

    fn with_whole_log() -> State {
        let mut state = State::follower(1);
        let entries = [register(1), put(1, "1"), put(1, "2")];
        state.server().log.splice(Index(1), entries);
        state.applied(3)
    }

    fn observed(change: impl Fn(&mut Snapshot)) -> Result<(), Violation> {
        let mut invariant = SnapshotEqualsReplay::default();
        let mut other = State::follower(1).installed(3, 1);
        let mut snapshot = Snapshot {
            machine: with_whole_log().server().machine.clone(),
            ..other.server().snapshot().clone()
        };
        change(&mut snapshot);
        other.server().snapshot = Arc::new(snapshot);
        observe_all(&mut invariant, &[with_whole_log(), other])
    }

    #[test]
    fn the_store_the_sessions_and_the_last_term_are_compared() {
        assert_eq!(observed(|_| {}), Ok(()));
        let violation = observed(|snapshot| snapshot.machine = Machine::default()).unwrap_err();
        assert_eq!(
            violation.to_string(),
            "snapshot-equals-replay: the snapshot of n2 up to index 3 differs from a replay of its \
             entries: x is nothing instead of 1"
        );
        // A snapshot with the store but without the sessions.
        let without = |snapshot: &mut Snapshot| {
            let store = snapshot.machine.store().clone();
            snapshot.machine = Machine::new(store, [].into());
        };
        let violation = observed(without).unwrap_err();
        assert!(violation.what.ends_with("session s1 is missing"), "{violation}");
        assert!(observed(|snapshot| snapshot.last_term = Term(2)).is_err());
    }
}
