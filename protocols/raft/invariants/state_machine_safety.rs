//! State-machine safety (§5.4.3, Figure 3).

use super::Peer;
use super::observations::{LogHistory, Observations};
use super::server_state::Changes;
use crate::raft::{Entry, Index, Server, Term};
use splitbrain_core::{Cluster, Invariant, NodeId, Violation};

/// "If a server has applied a log entry at a given index to its state machine, no other server will
/// ever apply a different log entry for the same index" (§5.4.3, Figure 3; `StateMachineSafety` in
/// TLA+ specifications).
///
/// A server with a snapshot counts as having applied all entries up to the last one of the
/// snapshot. This last entry must be the one that other servers applied at the same index. By log
/// matching, the entries before it are then the same too.
#[derive(Debug, Default)]
pub struct StateMachineSafety {
    pub(super) observations: Observations,
    /// The entry that was first applied at each index, and the server that applied it. Index `i` is
    /// in slot `i - 1`.
    pub(super) applied: Vec<Option<(Entry, NodeId)>>,
}

impl StateMachineSafety {
    /// Records that server `by` has applied this entry. Describes the violation if another server
    /// has applied another entry at this index.
    fn apply(&mut self, index: Index, entry: &Entry, by: NodeId) -> Option<String> {
        let slot = index.since(Index::FIRST);
        if slot >= self.applied.len() {
            self.applied.resize(slot + 1, None);
        }
        let (first, first_by) = self.applied[slot].get_or_insert_with(|| (entry.clone(), by));
        (first != entry).then(|| {
            format!(
                "at index {index}, {first_by} applied `{}` of term {}, but {by} applied `{}` of \
                 term {}",
                first.command, first.term, entry.command, entry.term
            )
        })
    }

    /// Records that server `by` has applied everything up to this entry through a snapshot. Only
    /// the term of the entry is known.
    fn apply_snapshot(
        &mut self,
        history: &LogHistory,
        last: (Index, Term),
        by: NodeId,
    ) -> Option<String> {
        let (mut index, mut term) = last;
        while index > Index::ZERO {
            let slot = index.since(Index::FIRST);
            if let Some(Some((first, first_by))) = self.applied.get(slot) {
                return (first.term != term).then(|| {
                    format!(
                        "at index {index}, {first_by} applied `{}` of term {}, but {by} applied an \
                         entry of term {term}",
                        first.command, first.term
                    )
                });
            }
            // No server was seen to apply this entry, because the first one applied and compacted
            // it in the same event. If no log was seen to contain it either, there is nothing to
            // compare.
            self.apply(index, history.entry(index, term)?, by);
            term = history.previous_term(index, term)?;
            index = index.previous();
        }
        None
    }

    fn check(
        &mut self,
        history: &LogHistory,
        server: &Server,
        id: NodeId,
        from: Index,
    ) -> Option<String> {
        let (log, last) = (server.log(), server.last_applied());
        if from < log.base() {
            let term = log.term_at(log.base())?;
            let different = self.apply_snapshot(history, (log.base(), term), id);
            if different.is_some() {
                return different;
            }
        }
        let mut index = from.max(log.base()).next();
        let count = last.next().since(index);
        for entry in log.starting_at(index).iter().take(count) {
            let different = self.apply(index, entry, id);
            if different.is_some() {
                return different;
            }
            index = index.next();
        }
        None
    }
}

impl StateMachineSafety {
    /// This invariant can fail only after an event that has changed one of these parts.
    pub(super) const READS: Changes = Changes::APPLIED;
}

impl Invariant<Peer> for StateMachineSafety {
    fn property(&self) -> &'static str {
        "state-machine-safety"
    }

    fn observe(&mut self, cluster: Cluster<'_, Peer>, touched: NodeId) -> Result<(), Violation> {
        let Some((server, before)) =
            self.observations.changed_server(Self::READS, &cluster, touched)
        else {
            return Ok(());
        };
        if before.last_applied == server.last_applied() {
            return Ok(());
        }
        let observations = self.observations.clone();
        let history = observations.history();
        let different = self.check(&history, server, touched, before.last_applied);
        different.map_or(Ok(()), |what| self.violated(what))
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::{State, observe_all, put};
    use super::*;

    fn applied(value: &str, up_to: u64) -> State {
        let mut state = State::follower(2).log(&[1]);
        state.server().log.splice(Index(2), [put(2, value)]);
        state.committed(up_to)
    }

    #[test]
    fn different_entries_applied_at_one_index_are_a_violation() {
        let mut invariant = StateMachineSafety::default();
        let behind = applied("2", 1);
        assert_eq!(observe_all(&mut invariant, &[applied("1", 2), behind]), Ok(()));
        let violation = observe_all(&mut invariant, &[applied("1", 2), applied("2", 2)]);
        assert_eq!(
            violation.unwrap_err().to_string(),
            "state-machine-safety: at index 2, n1 applied `put x = 1 (s1#1)` of term 2, \
             but n2 applied `put x = 2 (s1#1)` of term 2"
        );
    }

    #[test]
    fn a_restarted_server_must_apply_the_same_entries() {
        let mut invariant = StateMachineSafety::default();
        assert_eq!(observe_all(&mut invariant, &[applied("1", 2)]), Ok(()));
        assert_eq!(observe_all(&mut invariant, &[State::down()]), Ok(()));
        assert_eq!(observe_all(&mut invariant, &[applied("1", 1)]), Ok(()));
        assert!(observe_all(&mut invariant, &[applied("2", 2)]).is_err());
    }

    #[test]
    fn a_snapshot_must_end_with_the_entry_that_others_applied() {
        let whole = State::follower(2).log(&[1, 1, 2]).committed(3);
        let with = |other: State| {
            let mut invariant = StateMachineSafety::default();
            observe_all(&mut invariant, &[whole.clone(), other])
        };
        let other = State::follower(2);
        assert_eq!(with(other.clone().installed(3, 2)), Ok(()));
        assert_eq!(with(other.clone().installed(2, 1).appended(&[2])), Ok(()));
        let violation = with(other.installed(3, 1)).unwrap_err();
        assert_eq!(
            violation.to_string(),
            "state-machine-safety: at index 3, n1 applied `no-op` of term 2, but n2 applied an \
             entry of term 1"
        );
    }

    #[test]
    fn entries_compacted_in_the_event_that_applied_them_are_compared() {
        let mut invariant = StateMachineSafety::default();
        let log = State::follower(2).log(&[1, 1, 2]);
        assert_eq!(observe_all(&mut invariant, std::slice::from_ref(&log)), Ok(()));
        let compacted = log.committed(3).compacted(3);
        let other = State::follower(2).log(&[1, 2]).committed(2);
        let violation = observe_all(&mut invariant, &[compacted, other]).unwrap_err();
        assert!(violation.what.starts_with("at index 2, n1"), "{violation}");
    }
}
