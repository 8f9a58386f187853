//! What is on the disk of a server, according to its writes and the syncs that have ended. The
//! server's own account is in `disk.rs`. A bug there makes the server rely on data that a crash can
//! lose, so the invariants must not believe it.

use super::Peer;
use crate::raft::{HardState, Index, Log, Record, Server, Term};
use splitbrain_core::{Effect, Input, SyncId};
use std::collections::VecDeque;

/// The term and vote in a journal, and the index of its last entry.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Stored {
    pub(super) hard_state: HardState,
    pub(super) last: Index,
}

/// The invariants' record of one journal.
#[derive(Clone, Debug, Default)]
pub(super) enum Journal {
    /// The invariants have not seen the server start, so they know only its own account.
    #[default]
    Unknown,
    Starting,
    Known(Writes),
}

#[derive(Clone, Debug)]
pub(super) struct Writes {
    /// The latest term and vote that were written.
    hard_state: HardState,
    /// The index before the first one of `terms`.
    base: Index,
    /// The terms of the entries that were written.
    terms: Vec<Term>,
    /// The syncs in progress, each with what it makes durable.
    syncs: VecDeque<(SyncId, Stored)>,
    durable: Stored,
}

impl Journal {
    #[inline]
    pub(super) fn on_input(&mut self, input: Input<'_, Peer>) {
        match (input, self) {
            (Input::Start, journal) => *journal = Journal::Starting,
            (Input::Synced(done), Journal::Known(writes)) => {
                while let Some((_, stored)) = writes.syncs.pop_front_if(|(id, _)| *id <= done) {
                    writes.durable = stored;
                }
            }
            (Input::SyncFailed(..), Journal::Known(writes)) => writes.syncs.clear(),
            _ => {}
        }
    }

    #[inline]
    pub(super) fn on_effects(&mut self, server: &Server, effects: &[Effect<Peer>]) {
        if let Journal::Starting = self {
            *self = Journal::Known(Writes::found_by(server));
        }
        let Journal::Known(writes) = self else { return };
        for effect in effects {
            match effect {
                Effect::Append(record) => writes.append(record),
                // The old journal stays until the next sync, and has the same entries.
                Effect::Compact(records) => records.iter().for_each(|record| writes.write(record)),
                Effect::Sync(id) => {
                    let stored = Stored { hard_state: writes.hard_state, last: writes.last() };
                    writes.syncs.push_back((*id, stored));
                }
                _ => {}
            }
        }
    }

    /// The durable term and vote, and the index up to which the log of the server is durable.
    #[inline]
    pub(super) fn durable(&self, server: &Server) -> Stored {
        match self {
            Journal::Known(writes) => writes.durable_part(server.log()),
            _ => Stored { hard_state: server.durable_hard_state(), last: server.durable_index() },
        }
    }
}

impl Writes {
    /// The journal from which a server has just started.
    fn found_by(server: &Server) -> Writes {
        let (log, hard_state) = (server.log(), server.durable_hard_state());
        Writes {
            hard_state,
            base: log.base(),
            terms: log.starting_at(log.base().next()).iter().map(|entry| entry.term).collect(),
            syncs: VecDeque::new(),
            durable: Stored { hard_state, last: log.last_index() },
        }
    }

    fn last(&self) -> Index {
        self.base.plus(self.terms.len())
    }

    fn append(&mut self, record: &Record) {
        // Earlier syncs do not cover this entry, even if they cover another one at its index.
        if let Record::Append(_) = record {
            let (kept, pending) = (self.last(), self.syncs.iter_mut().map(|(_, stored)| stored));
            for stored in pending.chain([&mut self.durable]) {
                stored.last = stored.last.min(kept);
            }
        }
        self.write(record);
    }

    fn write(&mut self, record: &Record) {
        match record {
            Record::HardState(hard_state) => self.hard_state = *hard_state,
            Record::Snapshot(snapshot) => {
                self.base = snapshot.last_index;
                self.terms.clear();
            }
            Record::Truncate { from } => self.terms.truncate(from.since(self.base.next())),
            Record::Append(entry) => self.terms.push(entry.term),
            Record::Recovering { .. } | Record::RecoveringUpTo { .. } | Record::Recovered => {}
        }
    }

    #[inline]
    fn durable_part(&self, log: &Log) -> Stored {
        let mut last = self.durable.last.min(self.last()).min(log.last_index());
        while last > self.base.max(log.base())
            && log.term_at(last) != Some(self.terms[last.since(self.base.next())])
        {
            last = last.previous();
        }
        Stored { last, ..self.durable }
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::{State, entry};
    use super::*;

    #[test]
    fn only_writes_before_a_finished_sync_are_durable_whatever_the_server_believes() {
        let mut journal = Journal::default();
        journal.on_input(Input::Start);
        journal.on_effects(State::follower(1).log(&[1]).durable(1).server(), &[]);
        let mut state = State::follower(2).log(&[1, 2, 2]).voted(1).durable(3);
        let vote = Effect::Append(Record::HardState(state.server().hard_state));
        let append = || Effect::Append(Record::Append(entry(2)));
        let sync = |id| Effect::Sync(SyncId(id));
        journal.on_effects(state.server(), &[append(), sync(0), vote, append(), sync(1)]);
        for (done, term, last) in [(0, 1, 2), (1, 2, 3)] {
            journal.on_input(Input::Synced(SyncId(done)));
            let durable = journal.durable(state.server());
            assert_eq!((durable.hard_state.term, durable.last), (Term(term), Index(last)));
        }
        // The server replaces an entry only in memory, and then also on its disk.
        let mut state = State::follower(3).log(&[1, 2, 3]).durable(3);
        assert_eq!(journal.durable(state.server()).last, Index(2));
        let records = [Record::Truncate { from: Index(3) }, Record::Append(entry(3))];
        journal.on_effects(state.server(), &records.map(Effect::Append));
        assert_eq!(journal.durable(state.server()).last, Index(2));
    }
}
