//! Tracks which part of a server's state is in its journal, and which part of that is durable.
//!
//! The other modules first change the state of the server. They call [`Disk::persist`] before they
//! send anything that depends on the change. Messages that [`Context::send`] sends after this call
//! wait until the change is durable.

use super::Peer;
use super::log::Log;
use super::record::{HardState, Record};
use crate::replica::Index;
use splitbrain_core::{Context, SyncId};
use std::collections::VecDeque;

/// A state of the journal: the term and vote, and the last index of the log.
#[derive(Clone, Copy, Debug)]
struct JournalState {
    hard_state: HardState,
    last_index: Index,
}

/// What a server knows about the contents of its journal.
#[derive(Clone, Debug)]
pub(super) struct Disk {
    /// The state of the journal once all writes are durable.
    written: JournalState,
    /// The log and the written journal match up to this index, which is at most
    /// `written.last_index`.
    matching_index: Index,
    /// The durable state of the journal. `last_index` counts only entries that still match the log.
    durable: JournalState,
    /// Syncs in progress, oldest first, with the state that each one makes durable.
    syncs: VecDeque<(SyncId, JournalState)>,
}

impl Disk {
    /// The journal of a server that has just started with this state.
    pub(super) fn new(hard_state: HardState, log: &Log) -> Disk {
        let last_index = log.last_index();
        let state = JournalState { hard_state, last_index };
        Disk { written: state, matching_index: last_index, durable: state, syncs: VecDeque::new() }
    }

    /// Records that the log has changed from this index on. From there on, the entries in the
    /// journal no longer match the log.
    pub(super) fn log_changed(&mut self, from: Index) {
        let kept = from.previous();
        self.matching_index = self.matching_index.min(kept);
        self.durable.last_index = self.durable.last_index.min(kept);
        for (_, state) in &mut self.syncs {
            state.last_index = state.last_index.min(kept);
        }
    }

    /// Writes all changes. Messages that [`Context::send`] sends after this call wait until the
    /// changes are durable.
    pub(super) fn persist(&mut self, hard_state: HardState, log: &Log, cx: &mut Context<'_, Peer>) {
        let state = JournalState { hard_state, last_index: log.last_index() };
        let hard_state_changed = hard_state != self.written.hard_state;
        let truncated = self.matching_index < self.written.last_index;
        let appended = self.matching_index < state.last_index;
        if !(hard_state_changed || truncated || appended) {
            return;
        }
        if hard_state_changed {
            // Two copies, so that a single corrupt record cannot lose the term and vote.
            cx.append(Record::HardState(hard_state));
            cx.append(Record::HardState(hard_state));
        }
        if truncated {
            let from = self.matching_index.next();
            cx.append(Record::Truncate { from });
        }
        assert!(
            self.matching_index >= log.base(),
            "the log no longer has the entries after index {}, which the journal lacks",
            self.matching_index
        );
        for entry in log.starting_at(self.matching_index.next()) {
            cx.append(Record::Append(entry.clone()));
        }
        self.start_sync(state, cx);
    }

    /// Replaces the journal with these records, which contain the current state.
    pub(super) fn rewrite(
        &mut self,
        hard_state: HardState,
        records: Vec<Record>,
        log: &Log,
        cx: &mut Context<'_, Peer>,
    ) {
        cx.compact(records);
        self.start_sync(JournalState { hard_state, last_index: log.last_index() }, cx);
    }

    /// Writes a record that the lost entries have been restored. The entries themselves are already
    /// in the journal.
    pub(super) fn write_recovered(&mut self, cx: &mut Context<'_, Peer>) {
        debug_assert_eq!(self.matching_index, self.written.last_index);
        cx.append(Record::Recovered);
        self.start_sync(self.written, cx);
    }

    fn start_sync(&mut self, state: JournalState, cx: &mut Context<'_, Peer>) {
        self.written = state;
        self.matching_index = state.last_index;
        self.syncs.push_back((cx.sync(), state));
    }

    pub(super) fn on_synced(&mut self, sync: SyncId) {
        bug!(TrustsLaterSyncs => let sync = self.syncs.back().map_or(sync, |(last, _)| *last));
        while let Some((_, state)) = self.syncs.pop_front_if(|(earlier, _)| *earlier <= sync) {
            self.durable = state;
        }
    }

    /// Handles a failure of all syncs in progress. The caller must write the whole state again.
    pub(super) fn on_sync_failed(&mut self) {
        self.syncs.clear();
    }

    /// Whether some writes are not yet known to be durable.
    pub(super) fn is_busy(&self) -> bool {
        !self.syncs.is_empty()
    }

    pub(super) fn durable_hard_state(&self) -> HardState {
        self.durable.hard_state
    }

    /// The journal contains the log up to this index, once all writes are durable.
    pub(super) fn written_index(&self) -> Index {
        self.matching_index
    }

    pub(super) fn durable_index(&self) -> Index {
        self.durable.last_index
    }
}

#[cfg(test)]
mod tests {
    use super::super::log::Entry;
    use super::super::term::Term;
    use super::*;
    use crate::replica::Command;
    use splitbrain_core::{Effect, NodeId, Purpose, Rng, Seed, Time};

    /// A log with a disk, and the context that the disk writes through.
    struct Host {
        rng: Rng,
        next_sync: SyncId,
        hard_state: HardState,
        log: Log,
        disk: Disk,
    }

    impl Host {
        fn new() -> Host {
            Host {
                rng: Seed(0).stream(Purpose::User(0)),
                next_sync: SyncId(0),
                hard_state: HardState::default(),
                log: Log::default(),
                disk: Disk::new(HardState::default(), &Log::default()),
            }
        }

        fn write(&mut self, first: u64, terms: &[u64]) {
            let entries = terms.iter().map(|&term| entry(term));
            self.log.splice(Index(first), entries);
            self.disk.log_changed(Index(first));
        }

        /// Persists the log. Returns the records that were written, or `None` if nothing was
        /// written.
        fn persist(&mut self) -> Option<Vec<Record>> {
            let mut effects = Vec::new();
            let (rng, next_sync) = (&mut self.rng, &mut self.next_sync);
            let id = NodeId::from_index(0);
            let mut cx = Context::new(id, Time::ZERO, rng, next_sync, &mut effects, None);
            self.disk.persist(self.hard_state, &self.log, &mut cx);
            let sync = effects.pop()?;
            assert!(matches!(sync, Effect::Sync(_)), "{sync:?}");
            let record = |effect| match effect {
                Effect::Append(record) => record,
                effect => panic!("{effect:?}"),
            };
            Some(effects.into_iter().map(record).collect())
        }
    }

    fn entry(term: u64) -> Entry {
        Entry::new(Term(term), Command::Noop)
    }

    #[test]
    fn persist_writes_only_changes() {
        let mut host = Host::new();
        assert_eq!(host.persist(), None);
        host.hard_state.term = Term(1);
        host.write(1, &[1, 1]);
        let vote = Record::HardState(host.hard_state);
        let append = |term| Record::Append(entry(term));
        let both = vec![vote.clone(), vote, append(1), append(1)];
        assert_eq!(host.persist(), Some(both));
        assert_eq!(host.persist(), None);
        host.write(2, &[2]);
        let truncate = Record::Truncate { from: Index(2) };
        assert_eq!(host.persist(), Some(vec![truncate, append(2)]));
        // These entries were replaced before they were ever persisted, so no truncation is written.
        host.write(3, &[2, 2]);
        host.write(4, &[3]);
        assert_eq!(host.persist(), Some(vec![append(2), append(3)]));
    }

    #[test]
    fn entries_overwritten_during_a_sync_are_not_durable() {
        let mut host = Host::new();
        host.write(1, &[1, 1, 1]);
        host.persist();
        host.write(2, &[2]);
        host.persist();
        assert_eq!(host.disk.durable_index(), Index::ZERO);
        host.disk.on_synced(SyncId(0));
        assert_eq!(host.disk.durable_index(), Index(1));
        host.disk.on_synced(SyncId(1));
        assert_eq!(host.disk.durable_index(), Index(2));
        host.write(2, &[3]);
        assert_eq!(host.disk.durable_index(), Index(1));
    }

    #[test]
    fn a_vote_is_durable_after_its_sync() {
        let mut host = Host::new();
        host.hard_state = HardState { term: Term(1), voted_for: Some(NodeId::from_index(0)) };
        host.persist();
        assert_ne!(host.disk.durable_hard_state(), host.hard_state);
        host.disk.on_synced(SyncId(0));
        assert_eq!(host.disk.durable_hard_state(), host.hard_state);
    }
}
