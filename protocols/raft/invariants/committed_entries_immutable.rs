//! Committed entries are permanent (§5.4).

use super::Peer;
use super::observations::{CommittedEntry, LogHistory, Observations};
use super::server_state::Changes;
use crate::raft::{Index, Server, Term};
use splitbrain_core::{Cluster, Invariant, NodeId, Violation};

/// The committed entry at an index never changes, and a server that has it does not remove it: only
/// uncommitted entries may be removed from a log (§5.3, §5.4; `CommittedLogNeverChangesProp` and
/// `CommittedLogAppendOnlyProp` in TLA+ specifications).
///
/// There is one exception. A server may lose the entry while the server's term is earlier than the
/// term in which the entry was committed. A late request from the deposed leader of that earlier
/// term may overwrite the entry. That is safe: the leader that committed the entry did not count
/// this server's copy, and every later leader has the entry and sends it again (§5.4.3).
#[derive(Debug, Default)]
pub struct CommittedEntriesImmutable {
    pub(super) observations: Observations,
}

/// Finds a committed entry that this log has removed although it had to keep it. `before` is the
/// former last entry of the log.
fn find_removed_entry(
    history: &LogHistory,
    before: (Index, Term),
    id: NodeId,
    now: &Server,
) -> Option<String> {
    let (mut index, mut term) = before;
    // Go back to the last entry that was committed in the server's term or earlier. The log
    // contained it and everything before it.
    let had_to_keep =
        |committed: CommittedEntry, term| committed.term == term && committed.in_term <= now.term();
    while !history.committed(index).is_some_and(|committed| had_to_keep(committed, term)) {
        term = history.previous_term(index, term)?;
        index = index.previous();
    }
    let log = now.log();
    if index <= log.base() || log.term_at(index) == Some(term) {
        return None;
    }
    let by = history.committed(index)?.by;
    Some(format!(
        "{id} removed the entry of term {term} at index {index} from its log, although {by} knew \
         it to be committed"
    ))
}

/// Finds an index, from `first` on, at which this server considers an entry committed although
/// another entry is committed at that index.
fn find_conflicting_entry(
    history: &LogHistory,
    first: Index,
    id: NodeId,
    server: &Server,
) -> Option<String> {
    let log = server.log();
    let mut index = first.max(log.base()).max(Index::FIRST);
    while index <= server.commit_index() {
        if let (Some(term), Some(committed)) = (log.term_at(index), history.committed(index))
            && term != committed.term
        {
            let (by, first_term) = (committed.by, committed.term);
            return Some(format!(
                "the committed entry at index {index} is of term {first_term} on {by}, but of term \
                 {term} on {id}"
            ));
        }
        index = index.next();
    }
    None
}

impl CommittedEntriesImmutable {
    /// This invariant can fail only after an event that has changed one of these parts.
    pub(super) const READS: Changes = Changes::LOG.or(Changes::APPLIED);
}

impl Invariant<Peer> for CommittedEntriesImmutable {
    fn property(&self) -> &'static str {
        "committed-entries-immutable"
    }

    fn observe(&mut self, cluster: Cluster<'_, Peer>, touched: NodeId) -> Result<(), Violation> {
        let Some((server, before)) =
            self.observations.changed_server(Self::READS, &cluster, touched)
        else {
            return Ok(());
        };
        let history = self.observations.history();
        let overwritten = before.was_overwritten(server.log());
        let removed =
            overwritten.then(|| find_removed_entry(&history, before.last, touched, server));
        let first = before.commit_index.next();
        let found =
            removed.flatten().or_else(|| find_conflicting_entry(&history, first, touched, server));
        found.map_or(Ok(()), |what| self.violated(what))
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::{State, observe_all};
    use super::*;

    #[test]
    fn two_committed_entries_at_one_index_are_a_violation() {
        let mut invariant = CommittedEntriesImmutable::default();
        let first = State::follower(3).log(&[1, 2]).committed(2);
        let behind = State::follower(3).log(&[1, 3]).committed(1);
        let both = [first.clone(), behind];
        assert_eq!(observe_all(&mut invariant, &both), Ok(()));
        let both = [first, State::follower(3).log(&[1, 3]).committed(2)];
        let violation = observe_all(&mut invariant, &both).unwrap_err();
        assert_eq!(
            violation.to_string(),
            "committed-entries-immutable: the committed entry at index 2 is of term 2 on n1, \
             but of term 3 on n2"
        );
    }

    #[test]
    fn a_server_must_keep_an_entry_that_another_knows_to_be_committed() {
        let mut invariant = CommittedEntriesImmutable::default();
        let first = State::follower(3).log(&[1, 2]).committed(2);
        let mut second = State::follower(3).log(&[1, 2, 2]);
        let states = [first.clone(), second.clone()];
        assert_eq!(observe_all(&mut invariant, &states), Ok(()));
        // Uncommitted entries may be removed.
        second.server().log.splice(Index(3), []);
        let states = [first.clone(), second.clone()];
        assert_eq!(observe_all(&mut invariant, &states), Ok(()));
        second.server().log.splice(Index(2), []);
        let violation = observe_all(&mut invariant, &[first, second]).unwrap_err();
        assert_eq!(
            violation.to_string(),
            "committed-entries-immutable: n2 removed the entry of term 2 at index 2 from its log, \
             although n1 knew it to be committed"
        );
    }

    #[test]
    fn a_server_in_an_earlier_term_may_lose_a_committed_entry() {
        let mut invariant = CommittedEntriesImmutable::default();
        // Entry 3 was committed in term 4, and that committed the entries before it too.
        let first = State::follower(4).log(&[2, 2, 4]).committed(3);
        let mut behind = State::follower(3).log(&[2, 2]);
        let states = [first.clone(), behind.clone()];
        assert_eq!(observe_all(&mut invariant, &states), Ok(()));
        behind.server().log.splice(Index(2), [super::super::testing::entry(3)]);
        assert_eq!(observe_all(&mut invariant, &[first.clone(), behind]), Ok(()));

        // The same, but the second server is already in term 4.
        let mut invariant = CommittedEntriesImmutable::default();
        let mut in_term_4 = State::follower(4).log(&[2, 2]);
        let states = [first.clone(), in_term_4.clone()];
        assert_eq!(observe_all(&mut invariant, &states), Ok(()));
        in_term_4.server().log.splice(Index(2), [super::super::testing::entry(3)]);
        assert!(observe_all(&mut invariant, &[first, in_term_4]).is_err());
    }

    #[test]
    fn a_snapshot_may_replace_a_committed_entry() {
        let mut invariant = CommittedEntriesImmutable::default();
        let first = State::follower(3).log(&[1, 2, 2]).committed(3);
        let second = State::follower(3).log(&[1, 2]);
        let states = [first.clone(), second.clone()];
        assert_eq!(observe_all(&mut invariant, &states), Ok(()));
        let states = [first, second.installed(3, 2)];
        assert_eq!(observe_all(&mut invariant, &states), Ok(()));
    }
}
