//! Replays the committed entries with the model of the state machine.

use super::observations::LogHistory;
use crate::raft::{Entry, Index};
use crate::replica::model::ReplayedState;
use splitbrain_core::SortedMap;
use std::cell::RefCell;
use std::rc::Rc;

/// The replay that all invariants of one run share.
#[derive(Clone, Debug, Default)]
pub(super) struct Replay(Rc<RefCell<ReplayCache>>);

/// The distance between checkpoints. At most this many entries are replayed again to restore an
/// earlier state.
const CHECKPOINT_EVERY: usize = 64;

#[derive(Debug, Default)]
struct ReplayCache {
    latest: ReplayedState,
    /// The states after each multiple of `CHECKPOINT_EVERY` entries, without the initial state.
    checkpoints: Vec<ReplayedState>,
    /// The state for the latest request that was for an index before `latest`. The next such
    /// request can continue from it.
    earlier: ReplayedState,
    /// Entries without effect: repeated or outdated operations, and operations of an expired
    /// session.
    without_effect: SortedMap<Index, Entry>,
}

impl Replay {
    /// Passes the state after the entry at `index` to `examine`, if all entries up to there are
    /// known.
    pub(super) fn at<T>(
        &self,
        history: &LogHistory,
        index: Index,
        examine: impl FnOnce(&ReplayedState) -> T,
    ) -> Option<T> {
        self.0.borrow_mut().at(history, index).map(examine)
    }

    /// The entries after `from`, up to `to`, that have no effect.
    pub(super) fn without_effect(
        &self,
        history: &LogHistory,
        from: Index,
        to: Index,
    ) -> Vec<(Index, Entry)> {
        let mut cache = self.0.borrow_mut();
        cache.replay_to(history, to);
        if to <= from || cache.without_effect.is_empty() {
            return Vec::new();
        }
        let without_effect = cache.without_effect.range(from.next()..=to);
        without_effect.map(|(index, entry)| (*index, entry.clone())).collect()
    }
}

fn committed_entry(history: &LogHistory, index: Index) -> Option<&Entry> {
    history.entry(index, history.committed(index)?.term)
}

impl ReplayCache {
    fn replay_to(&mut self, history: &LogHistory, to: Index) {
        while self.latest.index < to {
            let next = self.latest.index.next();
            let Some(entry) = committed_entry(history, next) else {
                return;
            };
            if !self.latest.apply(&entry.command) {
                self.without_effect.insert(next, entry.clone());
            }
            if next.0.is_multiple_of(CHECKPOINT_EVERY as u64) {
                self.checkpoints.push(self.latest.clone());
            }
        }
    }

    fn at(&mut self, history: &LogHistory, index: Index) -> Option<&ReplayedState> {
        self.replay_to(history, index);
        if self.latest.index <= index {
            return (self.latest.index == index).then_some(&self.latest);
        }
        let checkpoint = index.0 as usize / CHECKPOINT_EVERY;
        let begin = Index((checkpoint * CHECKPOINT_EVERY) as u64);
        // Continue from `earlier`, unless it is after `index` or the checkpoint is closer.
        if self.earlier.index > index || self.earlier.index < begin {
            self.earlier = match checkpoint.checked_sub(1) {
                Some(number) => self.checkpoints[number].clone(),
                None => ReplayedState::default(),
            };
        }
        while self.earlier.index < index {
            let entry = committed_entry(history, self.earlier.index.next())?;
            self.earlier.apply(&entry.command);
        }
        Some(&self.earlier)
    }
}
