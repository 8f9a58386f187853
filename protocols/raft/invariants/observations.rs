//! The history of all logs in a run. The invariants share it, so that each entry is examined only
//! once.

use super::{Peer, PerNode, server};
use crate::raft::{Entry, HardState, Index, Log, Role, Server, Term};
use splitbrain_core::{Cluster, NodeId};
use std::cell::{Cell, Ref, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;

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
}

/// The parts of a server's state that an event has changed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Changes(u8);

impl Changes {
    /// The entries or the base of the log.
    pub(super) const LOG: Changes = Changes(1);
    /// The commit index or the last applied index.
    pub(super) const APPLIED: Changes = Changes(2);
    /// The snapshot.
    pub(super) const SNAPSHOT: Changes = Changes(4);
    /// The role, the term and vote in memory or on disk, or the votes received.
    pub(super) const ROLE: Changes = Changes(8);
    /// The match indexes of a leader.
    pub(super) const MATCH: Changes = Changes(16);
    /// The reads that have arrived or were answered, with or without a lease.
    pub(super) const READ_COUNTS: Changes = Changes(32);
    /// The part of the log that is durable.
    const STORED: Changes = Changes(64);
    /// The number of rounds of heartbeats that no quorum has answered.
    pub(super) const ROUNDS: Changes = Changes(128);
    /// Everything: the server has started or crashed.
    const ALL: Changes = Changes(255);

    /// The parts that are in `self` or in `other`.
    pub(super) const fn or(self, other: Changes) -> Changes {
        Changes(self.0 | other.0)
    }

    /// Whether nothing has changed.
    pub(super) fn is_empty(self) -> bool {
        self.0 == 0
    }

    /// Whether `self` and `other` have a part in common.
    pub(super) fn overlaps(self, other: Changes) -> bool {
        self.0 & other.0 != 0
    }

    fn when(self, condition: bool) -> Changes {
        if condition { self } else { Changes(0) }
    }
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

    /// The history up to this event.
    #[inline]
    pub(super) fn history(&self) -> Ref<'_, LogHistory> {
        self.shared.history.borrow()
    }
}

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

/// The state of a server after an event. Before the first event since its start, all fields have
/// their default values.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct ServerState {
    /// `None` if the server is down.
    role: Option<Role>,
    log_version: u64,
    pub(super) overwrites: u64,
    /// The last compacted index.
    pub(super) base: Index,
    /// The last entry of the log, durable or not.
    pub(super) last: (Index, Term),
    pub(super) commit_index: Index,
    pub(super) last_applied: Index,
    pub(super) snapshot: Index,
    /// The term and vote, durable or not.
    hard_state: HardState,
    durable: HardState,
    votes: usize,
    /// A hash of all match indexes.
    matches: u64,
    pub(super) lease_reads: u64,
    reads: u64,
    /// The index up to which the server knew its log to be durable.
    durable_index: Index,
    recovering: bool,
    unanswered_rounds: u64,
}

/// Whether an entry or vote is on a server's disk. The values are in ascending order of certainty.
/// So [`Quorum::reached`](crate::quorum::Quorum::reached) returns how certain it is that a quorum
/// has the entry or vote.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Holds {
    #[default]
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
            let holds = server.is_recovering() || (server.durable_index() >= index && agrees);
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
        let state = self.states.get_mut(touched);
        let Some(server) = server(cluster, touched) else {
            if state.role.take().is_none() {
                return Changes::default();
            }
            // The event has stopped the server.
            before.set(ServerState::default());
            return Changes::ALL;
        };
        let now = ServerState::new(server);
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

impl ServerState {
    #[inline]
    pub(super) fn new(server: &Server) -> ServerState {
        let role = server.role();
        let add = |sum: u64, (id, index): (NodeId, Index)| {
            let next = (id.index() as u64) << 48 ^ index.0;
            (sum.rotate_left(5) ^ next).wrapping_mul(0x9e37_79b9_7f4a_7c15)
        };
        let log = server.log();
        ServerState {
            role: Some(role),
            log_version: log.version(),
            overwrites: log.overwrites(),
            base: log.base(),
            last: (log.last_index(), log.last_term()),
            commit_index: server.commit_index(),
            last_applied: server.last_applied(),
            snapshot: server.snapshot().last_index,
            hard_state: server.hard_state,
            durable: server.durable_hard_state(),
            votes: match role {
                Role::Candidate => server.votes().count(),
                _ => 0,
            },
            matches: match role {
                Role::Leader => server.match_indexes().fold(0, add),
                _ => 0,
            },
            lease_reads: server.lease_reads(),
            reads: server.read_counter.changes(),
            durable_index: server.durable_index(),
            recovering: server.is_recovering(),
            unanswered_rounds: server.unanswered_rounds(),
        }
    }

    /// The term, if the server was leader.
    pub(super) fn led_term(&self) -> Option<Term> {
        (self.role == Some(Role::Leader)).then_some(self.hard_state.term)
    }

    /// The first index at which the log may have changed since this state. `None` if the log is the
    /// same.
    #[inline]
    pub(super) fn log_changed_from(&self, log: &Log) -> Option<Index> {
        match self.role {
            Some(_) if self.log_version == log.version() => None,
            Some(_) if self.log_version + 1 == log.version() => Some(log.changed_from()),
            // The server has just started, or its log has changed several times: `changed_from`
            // describes only the last change.
            _ => Some(Index::FIRST),
        }
    }

    #[inline]
    fn changes_since(&self, before: &ServerState) -> Changes {
        let (now, was) = (self, before);
        if was.role.is_none() {
            return Changes::ALL;
        }
        let log = (now.log_version, now.base) != (was.log_version, was.base);
        let applied = (now.commit_index, now.last_applied) != (was.commit_index, was.last_applied);
        let hard_state = now.hard_state != was.hard_state || now.durable != was.durable;
        let role = hard_state || now.role != was.role || now.votes != was.votes;
        let stored = (now.durable_index, now.recovering) != (was.durable_index, was.recovering);
        Changes::LOG
            .when(log)
            .or(Changes::APPLIED.when(applied))
            .or(Changes::SNAPSHOT.when(now.snapshot != was.snapshot))
            .or(Changes::ROLE.when(role))
            .or(Changes::MATCH.when(now.matches != was.matches))
            .or(Changes::READ_COUNTS
                .when((now.lease_reads, now.reads) != (was.lease_reads, was.reads)))
            .or(Changes::STORED.when(stored))
            .or(Changes::ROUNDS.when(now.unanswered_rounds != was.unanswered_rounds))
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

/// The latest entry that each server must still have after a restart, because another server relies
/// on it.
#[derive(Clone, Debug, Default)]
pub(super) struct ReliedEntries(PerNode<Option<(Index, Term)>>);

impl ReliedEntries {
    /// Records that another server relies on this entry on the disk of server `id`.
    pub(super) fn rely(&mut self, id: NodeId, entry: (Index, Term)) {
        let relied = self.0.get_mut(id);
        *relied = (*relied).max(Some(entry));
    }

    /// Whether the server has the entry, as far as is known. If that is uncertain because the
    /// server is down, it is checked after the restart.
    pub(super) fn holds(
        &mut self,
        (history, cluster): (&LogHistory, &Cluster<'_, Peer>),
        id: NodeId,
        entry: (Index, Term),
    ) -> bool {
        let holds = history.holds(cluster, id, entry);
        if holds == Holds::Maybe {
            self.rely(id, entry);
        }
        holds != Holds::No
    }

    /// Checks a server that has just restarted. Returns a description of the entry that it should
    /// have but does not.
    pub(super) fn missing(
        &mut self,
        (history, cluster): (&LogHistory, &Cluster<'_, Peer>),
        id: NodeId,
    ) -> Option<String> {
        server(cluster, id)?;
        let (index, term) = self.0.get_mut(id).take()?;
        (history.holds(cluster, id, (index, term)) == Holds::No).then(|| {
            format!(
                "{id} restarted without the entry of term {term} at index {index}, although \
                 another server had counted on it"
            )
        })
    }
}
