//! The history of all logs in a run. The invariants share it, so that each entry is examined only
//! once.

use super::journal::{Journal, Stored};
use super::server_state::{Changes, ServerState};
use super::{Peer, PerNode, server};
use crate::raft::{Command, Entry, Index, Log, Membership, Server, Term};
use splitbrain_core::{Cluster, Effect, Input, NodeId, SortedSet};
use std::cell::{Cell, Ref, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;

/// The observations that all invariants of one run share.
#[derive(Clone, Debug, Default)]
pub(super) struct Observations {
    shared: Rc<Shared>,
    /// Identifies this copy. Each invariant has its own copy, and all copies refer to `shared`.
    number: usize,
}

#[derive(Debug, Default)]
struct Shared {
    history: RefCell<LogHistory>,
    /// The parts of the state that the last event has changed.
    changes: Cell<Changes>,
    /// The state of the server before that event. Only valid if the event has changed something.
    before: Cell<ServerState>,
    /// The invariant that updates the shared state: the first one that was called. The invariants
    /// are called in the same order after every event, so it always comes before the others.
    updater: Cell<Option<usize>>,
    /// Like `updater`, among the invariants that read traffic.
    traffic_reader: Cell<Option<usize>>,
}

impl Observations {
    /// Creates a copy for another invariant. All copies are created before one is dropped, so the
    /// count of copies is a new number each time.
    pub(super) fn share(&self) -> Observations {
        Observations { shared: self.shared.clone(), number: Rc::strong_count(&self.shared) }
    }

    /// Returns the parts of the state that the event at `touched` has changed. The first invariant
    /// that calls this function must call it after every event, because only its calls update the
    /// shared state. The other invariants may skip events.
    #[inline]
    pub(super) fn changes(&self, cluster: &Cluster<'_, Peer>, touched: NodeId) -> Changes {
        let updater = self.shared.updater.get();
        if updater.is_none_or(|updater| updater == self.number) {
            self.update(cluster, touched);
        }
        self.shared.changes.get()
    }

    /// Whether the event at `touched` changed any of these parts.
    #[inline]
    pub(super) fn has_changed(
        &self,
        parts: Changes,
        cluster: &Cluster<'_, Peer>,
        touched: NodeId,
    ) -> bool {
        self.changes(cluster, touched).overlaps(parts)
    }

    /// Returns the server at `touched` and its state before the event, if it is up and the event
    /// changed any of these parts. Calls [`has_changed`](Self::has_changed).
    #[inline]
    pub(super) fn changed_server<'a>(
        &self,
        parts: Changes,
        cluster: &Cluster<'a, Peer>,
        touched: NodeId,
    ) -> Option<(&'a Server, ServerState)> {
        let server =
            self.has_changed(parts, cluster, touched).then(|| server(cluster, touched))??;
        Some((server, self.shared.before.get()))
    }

    // A separate function, so that the common path of `changes` stays small enough to inline.
    #[inline(never)]
    fn update(&self, cluster: &Cluster<'_, Peer>, touched: NodeId) {
        self.shared.updater.set(Some(self.number));
        let before = &self.shared.before;
        self.shared.changes.set(self.shared.history.borrow_mut().observe(cluster, touched, before));
    }

    #[inline]
    fn is_traffic_reader(&self) -> bool {
        let reader = self.shared.traffic_reader.get().unwrap_or(self.number);
        self.shared.traffic_reader.set(Some(reader));
        reader == self.number
    }

    /// Updates the record of a journal. Each invariant that asks what is durable must call this.
    #[inline]
    pub(super) fn on_input(&self, node: NodeId, input: Input<'_, Peer>) {
        if matches!(input, Input::Start | Input::Synced(_) | Input::SyncFailed(..))
            && self.is_traffic_reader()
        {
            self.shared.history.borrow_mut().journals.get_mut(node).on_input(input);
        }
    }

    /// See [`on_input`](Self::on_input).
    #[inline]
    pub(super) fn on_effects(
        &self,
        cluster: &Cluster<'_, Peer>,
        node: NodeId,
        effects: &[Effect<Peer>],
    ) {
        if self.is_traffic_reader()
            && let Some(server) = server(cluster, node)
        {
            self.shared.history.borrow_mut().journals.get_mut(node).on_effects(server, effects);
        }
    }

    /// The history up to this event.
    #[inline]
    pub(super) fn history(&self) -> Ref<'_, LogHistory> {
        self.shared.history.borrow()
    }
}

/// Implements the methods of `Invariant` that pass the traffic on to `self.observations`.
macro_rules! reads_journals {
    () => {
        fn reads_traffic(&self) -> bool {
            true
        }

        #[inline]
        fn on_input(
            &mut self,
            _: Cluster<'_, Peer>,
            node: NodeId,
            input: splitbrain_core::Input<'_, Peer>,
        ) {
            self.observations.on_input(node, input);
        }

        #[inline]
        fn on_effects(
            &mut self,
            cluster: Cluster<'_, Peer>,
            node: NodeId,
            effects: &[splitbrain_core::Effect<Peer>],
        ) -> Result<(), Violation> {
            self.observations.on_effects(&cluster, node, effects);
            Ok(())
        }
    };
}

pub(super) use reads_journals;

/// All entries that any log has contained, and which of them are committed. Compaction removes
/// nothing from this history.
#[derive(Debug, Default)]
pub(super) struct LogHistory {
    /// The first entry seen at each index. The entry at index `i` is in slot `i - 1`.
    first_seen: Vec<Option<KnownEntry>>,
    /// Entries with another term at the same index.
    others_seen: BTreeMap<(Index, Term), KnownEntry>,
    /// The first violation of log matching.
    pub(super) mismatch: Option<String>,
    /// The committed entries, where index `i` is in slot `i - 1`. `None` if no log was seen to
    /// contain the entry.
    committed: Vec<Option<CommittedEntry>>,
    /// The state of each server after its latest event. For a server that is down, this shows what
    /// may be on its disk.
    states: PerNode<ServerState>,
    journals: PerNode<Journal>,
    /// The indexes at which any log has had a membership.
    membership_indexes: SortedSet<Index>,
}

/// An entry that some log has contained.
#[derive(Clone, Debug)]
struct KnownEntry {
    entry: Entry,
    previous_term: Term,
    /// The first server whose log contained the entry.
    node: NodeId,
}

/// Information about a committed entry.
#[derive(Clone, Copy, Debug)]
pub(super) struct CommittedEntry {
    /// The term of the entry.
    pub(super) term: Term,
    /// The term of the first server that knew the entry to be committed.
    pub(super) in_term: Term,
    /// The first server that knew the entry to be committed.
    pub(super) by: NodeId,
}

/// Whether an entry or vote is on a server's disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Holds {
    No,
    /// The server had written the entry or vote when it crashed, but did not know yet that it was
    /// durable. If another server relies on the entry or vote, it must still be there after the
    /// restart.
    Maybe,
    Yes,
}

impl LogHistory {
    /// The greatest index that any server has known to be committed.
    pub(super) fn commit_index(&self) -> Index {
        Index::ZERO.plus(self.committed.len())
    }

    /// The committed entry at `index`, if known.
    pub(super) fn committed(&self, index: Index) -> Option<CommittedEntry> {
        let slot = (index.0 as usize).checked_sub(1)?;
        self.committed.get(slot).copied().flatten()
    }

    /// The entry at `index` with this term, if any log has contained it.
    pub(super) fn entry(&self, index: Index, term: Term) -> Option<&Entry> {
        self.known_entry(index, term).map(|known| &known.entry)
    }

    /// The term of the entry directly before the entry that has this index and term.
    pub(super) fn previous_term(&self, index: Index, term: Term) -> Option<Term> {
        self.known_entry(index, term).map(|known| known.previous_term)
    }

    fn known_entry(&self, index: Index, term: Term) -> Option<&KnownEntry> {
        let slot = (index.0 as usize).checked_sub(1)?;
        let first = self.first_seen.get(slot)?.as_ref()?;
        if first.entry.term == term {
            return Some(first);
        }
        self.others_seen.get(&(index, term))
    }

    /// What is certainly on the disk of a server that is up.
    #[inline]
    pub(super) fn durable(&self, id: NodeId, server: &Server) -> Stored {
        self.journals.get(id).unwrap_or(&Journal::Unknown).durable(server)
    }

    /// The latest membership in the log of a server up to this index, and the index of its entry.
    /// If the log has none: the membership and the last index of the snapshot.
    #[inline]
    pub(super) fn membership<'a>(
        &self,
        server: &'a Server,
        up_to: Index,
    ) -> (Index, &'a Arc<Membership>) {
        let (log, snapshot) = (server.log(), server.snapshot());
        let indexes = self.membership_indexes.range(..=up_to).rev();
        let found = indexes.take_while(|index| **index > log.base()).find_map(|index| {
            let Command::Members(members) = &*log.entry(*index)?.command else { return None };
            Some((*index, members))
        });
        found.unwrap_or((snapshot.last_index, &snapshot.membership))
    }

    /// Whether a server has stored this entry durably or has compacted it. If the server is down,
    /// this depends on its state before the crash.
    ///
    /// A recovering server, whose disk has lost entries, counts as having everything that it may
    /// have acknowledged. That is safe, because it does not vote until it has those entries back.
    pub(super) fn holds(
        &self,
        cluster: &Cluster<'_, Peer>,
        id: NodeId,
        (index, term): (Index, Term),
    ) -> Holds {
        if let Some(server) = server(cluster, id) {
            let log = server.log();
            let agrees = index < log.base() || log.term_at(index) == Some(term);
            let holds =
                server.is_recovering() || (agrees && self.durable(id, server).last >= index);
            return if holds { Holds::Yes } else { Holds::No };
        }
        match self.states.get(id) {
            Some(stored) if stored.recovering => Holds::Yes,
            Some(stored) if self.log_contains((index, term), stored.last) => {
                if index <= stored.durable_index { Holds::Yes } else { Holds::Maybe }
            }
            _ => Holds::No,
        }
    }

    /// The latest term that a server has seen. If the server is down: its term when it was last up.
    pub(super) fn term_of(&self, cluster: &Cluster<'_, Peer>, id: NodeId) -> Term {
        let stored = || self.states.get(id).map(|stored| stored.hard_state.term);
        let now = server(cluster, id).map(Server::term);
        now.or_else(stored).unwrap_or_default()
    }

    /// Whether a log that ends with the entry `last` contains `entry`.
    fn log_contains(&self, entry: (Index, Term), last: (Index, Term)) -> bool {
        let (mut index, mut term) = last;
        while index > entry.0 {
            let Some(previous) = self.previous_term(index, term) else {
                // No log was seen to contain the entry at `index`, so it came with a snapshot. It
                // is therefore committed, and so are all entries before it.
                return self.committed(entry.0).is_some_and(|committed| committed.term == entry.1);
            };
            (index, term) = (index.previous(), previous);
        }
        (index, term) == entry
    }

    /// Returns the changes at `touched`. If there are any, stores the earlier state of the server
    /// in `before`.
    fn observe(
        &mut self,
        cluster: &Cluster<'_, Peer>,
        touched: NodeId,
        before: &Cell<ServerState>,
    ) -> Changes {
        let Some(server) = server(cluster, touched) else {
            if self.states.get_mut(touched).role.take().is_none() {
                return Changes::default();
            }
            // The event has stopped the server.
            before.set(ServerState::default());
            return Changes::ALL;
        };
        let now = ServerState::new(server, self.durable(touched, server));
        let state = self.states.get_mut(touched);
        let changes = now.changes_since(state);
        if changes.is_empty() {
            return changes;
        }
        if state.role.is_none() {
            *state = ServerState::default();
        }
        let (log, commit_index) = (server.log(), server.commit_index());
        let changed_from = state.log_changed_from(log);
        before.set(*state);
        *state = now;
        if let Some(from) = changed_from {
            self.add_entries(log, from, touched);
        }
        if commit_index > self.commit_index() {
            self.mark_committed(log, commit_index, server.term(), touched);
        }
        changes
    }

    /// Adds the entries from index `from` on to the history.
    fn add_entries(&mut self, log: &Log, from: Index, node: NodeId) {
        // If earlier entries were compacted in the same event, only the term of the last one is
        // known.
        let mut index = from.max(log.base().next());
        let mut previous_term = log.term_at(index.previous()).unwrap_or_default();
        for entry in log.starting_at(index) {
            if let Command::Members(_) = *entry.command {
                self.membership_indexes.insert(index);
            }
            let seen = self.find_or_insert(index, entry, previous_term, node);
            if seen.previous_term != previous_term || seen.entry.command != entry.command {
                let (what, first) = (seen.difference(entry, previous_term), seen.node);
                let term = entry.term;
                self.mismatch.get_or_insert_with(|| {
                    format!(
                        "{first} and {node} have had different logs up to index {index}, where \
                         both have an entry of term {term}: {what}"
                    )
                });
                return;
            }
            previous_term = entry.term;
            index = index.next();
        }
    }

    /// Returns the known entry with this index and term. If there is none, adds this one.
    fn find_or_insert(
        &mut self,
        index: Index,
        entry: &Entry,
        previous_term: Term,
        node: NodeId,
    ) -> &KnownEntry {
        let known = || KnownEntry { entry: entry.clone(), previous_term, node };
        let slot = index.since(Index::FIRST);
        if slot >= self.first_seen.len() {
            self.first_seen.resize(slot + 1, None);
        }
        let first = self.first_seen[slot].get_or_insert_with(known);
        if first.entry.term == entry.term {
            return first;
        }
        let key = (index, entry.term);
        self.others_seen.entry(key).or_insert_with(known)
    }

    /// Records that everything up to `commit_index` is committed.
    fn mark_committed(&mut self, log: &Log, commit_index: Index, in_term: Term, by: NodeId) {
        let first_new = self.commit_index().next();
        self.committed.resize(commit_index.0 as usize, None);
        let mut index = commit_index;
        let mut next_term = None;
        while index >= first_new {
            // If the entry was compacted in the same event, its term is known from the entry after
            // it.
            let follows = || self.previous_term(index.next(), next_term?);
            let term = log.term_at(index).or_else(follows);
            self.committed[index.since(Index::FIRST)] =
                term.map(|term| CommittedEntry { term, in_term, by });
            next_term = term;
            index = index.previous();
        }
    }
}

impl KnownEntry {
    fn difference(&self, entry: &Entry, previous_term: Term) -> String {
        if self.entry.command == entry.command {
            format!("the entries before are of terms {} and {previous_term}", self.previous_term)
        } else {
            format!("the commands are `{}` and `{}`", self.entry.command, entry.command)
        }
    }
}
