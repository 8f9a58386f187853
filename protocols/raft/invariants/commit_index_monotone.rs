//! The commit index and related indexes never decrease while a server runs (Figure 2).

use super::Peer;
use super::journal::Stored;
use super::observations::Observations;
use super::server_state::{Changes, ServerState};
use splitbrain_core::{Cluster, Invariant, NodeId, Violation};

/// "`commitIndex`: index of highest log entry known to be committed (… increases monotonically)".
/// While a server runs, the same holds for `lastApplied`, the snapshot index and the log base,
/// which is the last compacted index (Figure 2; `MonotonicCommitIndexProp` in TLA+ specifications).
///
/// The indexes also have a fixed order: log base ≤ snapshot ≤ last applied ≤ commit index ≤ end of
/// the log (dissertation §5.1).
#[derive(Debug, Default)]
pub struct CommitIndexMonotone {
    pub(super) observations: Observations,
}

const NAMES: [&str; 5] =
    ["log base", "snapshot index", "last applied index", "commit index", "last log index"];

impl CommitIndexMonotone {
    /// This invariant can fail only after an event that has changed one of these parts.
    pub(super) const READS: Changes = Changes::LOG.or(Changes::APPLIED).or(Changes::SNAPSHOT);
}

impl Invariant<Peer> for CommitIndexMonotone {
    fn property(&self) -> &'static str {
        "commit-index-monotone"
    }

    #[inline]
    fn observe(&mut self, cluster: Cluster<'_, Peer>, touched: NodeId) -> Result<(), Violation> {
        let Some((server, before)) =
            self.observations.changed_server(Self::READS, &cluster, touched)
        else {
            return Ok(());
        };
        let indexes = |state: &ServerState| {
            let ServerState { base, snapshot, last_applied, commit_index, last, .. } = *state;
            [base, snapshot, last_applied, commit_index, last.0]
        };
        let (before, now) =
            (indexes(&before), indexes(&ServerState::new(server, Stored::default())));
        for place in 0..4 {
            let (name, next) = (NAMES[place], NAMES[place + 1]);
            let (from, to) = (before[place], now[place]);
            if to < from {
                return self
                    .violated(format!("the {name} of {touched} decreased from {from} to {to}"));
            }
            if to > now[place + 1] {
                let beyond = now[place + 1];
                return self.violated(format!(
                    "the {name} of {touched} is {to}, but its {next} is only {beyond}"
                ));
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::{State, observe};
    use super::*;
    use crate::raft::Index;

    #[test]
    fn the_indexes_may_decrease_only_after_a_crash() {
        let mut invariant = CommitIndexMonotone::default();
        let state = State::follower(1).log(&[1, 1, 1]);
        for good in [
            state.clone().committed(1),
            state.clone().committed(3),
            state.clone().committed(3).compacted(2),
            State::down(),
            state.clone().committed(1),
        ] {
            assert_eq!(observe(&mut invariant, &good), Ok(()));
        }
        let violation = observe(&mut invariant, &state.committed(0)).unwrap_err();
        assert_eq!(
            violation.to_string(),
            "commit-index-monotone: the last applied index of n1 decreased from 1 to 0"
        );
    }

    #[test]
    fn the_indexes_must_be_in_order() {
        let mut invariant = CommitIndexMonotone::default();
        let state = State::follower(1).log(&[1, 1, 1]);
        assert!(observe(&mut invariant, &state.clone().committed(4)).is_err());
        let mut compacted = state.committed(3);
        compacted.server().log.compact(Index(2));
        let violation = observe(&mut CommitIndexMonotone::default(), &compacted).unwrap_err();
        assert_eq!(
            violation.to_string(),
            "commit-index-monotone: the log base of n1 is 2, but its snapshot index is only 0"
        );
    }
}
