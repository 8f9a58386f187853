//! A summary of the state of a server, and the parts of it that an event has changed.

use super::journal::Stored;
use crate::raft::{HardState, Index, Log, Role, Server, Term};
use splitbrain_core::NodeId;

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
    /// The part of the log that is durable.
    const STORED: Changes = Changes(32);
    /// Everything: the server has started or crashed.
    pub(super) const ALL: Changes = Changes(255);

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

/// The state of a server after an event. Before the first event since its start, all fields have
/// their default values.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct ServerState {
    /// `None` if the server is down.
    pub(super) role: Option<Role>,
    log_version: u64,
    overwrites: u64,
    /// The last compacted index.
    pub(super) base: Index,
    /// The last entry of the log, durable or not.
    pub(super) last: (Index, Term),
    pub(super) commit_index: Index,
    pub(super) last_applied: Index,
    pub(super) snapshot: Index,
    /// The term and vote, durable or not.
    pub(super) hard_state: HardState,
    durable: HardState,
    votes: usize,
    /// A hash of all match indexes.
    matches: u64,
    /// The index up to which its log was certainly durable.
    pub(super) durable_index: Index,
    pub(super) recovering: bool,
}

impl ServerState {
    #[inline]
    pub(super) fn new(server: &Server, durable: Stored) -> ServerState {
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
            durable: durable.hard_state,
            votes: match role {
                Role::Candidate => server.votes().count(),
                _ => 0,
            },
            matches: match role {
                Role::Leader => server.match_indexes().fold(0, add),
                _ => 0,
            },
            durable_index: durable.last,
            recovering: server.is_recovering(),
        }
    }

    /// The term, if the server was leader.
    pub(super) fn led_term(&self) -> Option<Term> {
        (self.role == Some(Role::Leader)).then_some(self.hard_state.term)
    }

    /// Whether the log has removed or replaced an entry since this state.
    #[inline]
    pub(super) fn was_overwritten(&self, log: &Log) -> bool {
        self.overwrites != log.overwrites() || self.has_lost_end(log)
    }

    #[inline]
    fn has_lost_end(&self, log: &Log) -> bool {
        let (index, term) = self.last;
        index >= log.base() && log.term_at(index) != Some(term)
    }

    /// The first index at which the log may have changed since this state. `None` if the log is the
    /// same. The log's own account counts only if it explains the new end of the log.
    #[inline]
    pub(super) fn log_changed_from(&self, log: &Log) -> Option<Index> {
        let noted = match self.role {
            Some(_) if self.log_version == log.version() => None,
            Some(_) if self.log_version + 1 == log.version() => Some(log.changed_from()),
            // The server has just started, or its log has changed several times: `changed_from`
            // describes only the last change.
            _ => Some(Index::FIRST),
        };
        let end = self.last.0;
        match noted {
            Some(from) if from <= end => noted,
            _ if self.has_lost_end(log) => Some(Index::FIRST),
            _ => (noted.is_some() || log.last_index() > end).then(|| end.next()),
        }
    }

    #[inline]
    pub(super) fn changes_since(&self, before: &ServerState) -> Changes {
        let (now, was) = (self, before);
        if was.role.is_none() {
            return Changes::ALL;
        }
        let log = (now.log_version, now.base, now.last) != (was.log_version, was.base, was.last);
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
            .or(Changes::STORED.when(stored))
    }
}
