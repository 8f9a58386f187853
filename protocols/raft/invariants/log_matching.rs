//! Log matching (§5.3, Figure 3).

use super::Peer;
use super::observations::Observations;
use super::server_state::Changes;
use splitbrain_core::{Cluster, Invariant, NodeId, Violation};

/// "If two logs contain an entry with the same index and term, then the logs are identical in all
/// entries up through the given index" (§5.3, Figure 3; `LogMatchingInv` in TLA+ specifications).
///
/// It is enough to check that the index and term of an entry determine its command and the term of
/// the entry before it. The rest follows by induction along the log. So each new entry needs a
/// single look-up instead of a comparison of whole logs. After compaction, a log still knows the
/// term of the last compacted entry, so the entry after it can also be checked.
#[derive(Debug, Default)]
pub struct LogMatching {
    pub(super) observations: Observations,
}

impl LogMatching {
    /// This invariant can fail only after an event that has changed one of these parts.
    pub(super) const READS: Changes = Changes::LOG;
}

impl Invariant<Peer> for LogMatching {
    fn property(&self) -> &'static str {
        "log-matching"
    }

    #[inline]
    fn observe(&mut self, cluster: Cluster<'_, Peer>, touched: NodeId) -> Result<(), Violation> {
        if !self.observations.has_changed(Self::READS, &cluster, touched) {
            return Ok(());
        }
        match &self.observations.history().mismatch {
            Some(mismatch) => self.violated(mismatch.clone()),
            None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::{State, observe_all, put};
    use super::*;
    use crate::raft::{Index, Term};

    #[test]
    fn logs_may_differ_in_entries_of_different_terms() {
        // Figure 7.
        let logs: [&[u64]; 7] = [
            &[1, 1, 1, 4, 4, 5, 5, 6, 6, 6],
            &[1, 1, 1, 4, 4, 5, 5, 6, 6],
            &[1, 1, 1, 4],
            &[1, 1, 1, 4, 4, 5, 5, 6, 6, 6, 6],
            &[1, 1, 1, 4, 4, 5, 5, 6, 6, 6, 7, 7],
            &[1, 1, 1, 4, 4, 4, 4],
            &[1, 1, 1, 2, 2, 2, 3, 3, 3, 3, 3],
        ];
        let states = logs.map(|log| State::follower(8).log(log));
        assert_eq!(observe_all(&mut LogMatching::default(), &states), Ok(()));
    }

    #[test]
    fn entries_with_the_same_index_and_term_must_have_the_same_command() {
        let states = ["1", "2"].map(|value| {
            let mut state = State::follower(2).log(&[1]);
            state.server().log.splice(Index(2), [put(2, value)]);
            state
        });
        let violation = observe_all(&mut LogMatching::default(), &states).unwrap_err();
        assert_eq!(
            violation.to_string(),
            "log-matching: n1 and n2 have had different logs up to index 2, where both have an \
             entry of term 2: the commands are `put x = 1 (s1#1)` and `put x = 2 (s1#1)`"
        );
    }

    #[test]
    fn logs_of_crashed_nodes_are_compared_too() {
        let mut invariant = LogMatching::default();
        let states = [State::follower(3).log(&[1, 1, 3]), State::follower(3)];
        assert_eq!(observe_all(&mut invariant, &states), Ok(()));
        let states = [State::down(), State::follower(3).log(&[1, 2, 3])];
        let violation = observe_all(&mut invariant, &states).unwrap_err();
        assert_eq!(
            violation.to_string(),
            "log-matching: n1 and n2 have had different logs up to index 3, where both have an \
             entry of term 3: the entries before are of terms 1 and 2"
        );
    }

    #[test]
    fn the_first_entry_after_a_snapshot_is_compared() {
        let mut invariant = LogMatching::default();
        let whole = State::follower(3).log(&[1, 1, 2, 3]);
        let compacted = State::follower(3).log(&[1, 1, 2, 3]).compacted(3);
        let installed = State::follower(3).installed(2, 1).appended(&[2, 3]);
        assert_eq!(observe_all(&mut invariant, &[whole, compacted, installed]), Ok(()));
        let other = State::follower(3).installed(2, 2).appended(&[2, 3]);
        let violation = observe_all(&mut invariant, &[other]).unwrap_err();
        assert_eq!(
            violation.to_string(),
            "log-matching: n1 and n1 have had different logs up to index 3, where both have an \
             entry of term 2: the entries before are of terms 1 and 2"
        );
    }

    #[test]
    fn compacted_entries_are_still_compared() {
        let mut invariant = LogMatching::default();
        let whole = State::follower(2).log(&[1, 1, 2]);
        assert_eq!(observe_all(&mut invariant, &[whole]), Ok(()));
        let gone = State::follower(2).installed(9, 2);
        assert_eq!(observe_all(&mut invariant, &[gone]), Ok(()));
        let mut other = State::follower(2).log(&[1, 1]);
        other.server().log.splice(Index(3), [put(2, "1")]);
        assert_eq!(other.server().log.last_term(), Term(2));
        assert!(observe_all(&mut invariant, &[State::down(), other]).is_err());
    }
}
