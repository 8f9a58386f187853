//! A second implementation of sessions and majorities, for invariants. An invariant that called the
//! code of the servers would share its bugs.
//!
//! The model uses the same `kv::Store` as the servers. `linearizability` checks that store with a
//! model of its own.

use super::{Command, Index, Machine, Membership, SessionId};
use crate::kv;
use splitbrain_core::{NodeId, SortedMap};
use std::sync::Arc;

/// Whether `count` servers are more than half of `all`.
pub(crate) fn is_majority(count: usize, all: usize) -> bool {
    2 * count > all
}

/// Whether a majority of the voters agrees. A joint configuration also needs a majority of the old
/// voters (dissertation §4.3).
pub(crate) fn has_majorities(members: &Membership, agrees: impl Fn(NodeId) -> bool) -> bool {
    let decides =
        |ids: &[NodeId]| is_majority(ids.iter().filter(|id| agrees(**id)).count(), ids.len());
    decides(members.voters()) && (members.outgoing().is_empty() || decides(members.outgoing()))
}

/// The state after a prefix of the log, by the rules of dissertation §6.3.
#[derive(Clone, Debug, Default)]
pub(crate) struct ReplayedState {
    /// The position of the last command.
    pub(crate) index: Index,
    pub(crate) store: kv::Store,
    sessions: SortedMap<SessionId, ReplayedSession>,
    /// The latest membership in that prefix.
    pub(crate) membership: Option<Arc<Membership>>,
}

#[derive(Clone, Debug, Default)]
struct ReplayedSession {
    sequence: u64,
    ret: Option<kv::Ret>,
    last_used: Index,
}

impl ReplayedState {
    /// Copies the state of a server, for commands that the invariant has not seen.
    pub(crate) fn copy_of(index: Index, machine: &Machine) -> ReplayedState {
        let sessions = machine.sessions().iter().map(|(id, session)| {
            let (sequence, last_used) = (session.sequence(), session.last_used());
            (*id, ReplayedSession { sequence, ret: session.ret().cloned(), last_used })
        });
        let (store, sessions) = (machine.store().clone(), sessions.collect());
        ReplayedState { index, store, sessions, membership: None }
    }

    /// Applies the next entry. Returns whether it had an effect.
    pub(crate) fn apply(&mut self, command: &Command) -> bool {
        self.index = self.index.next();
        let index = self.index;
        match command {
            Command::Noop => true,
            Command::Members(members) => {
                self.membership = Some(members.clone());
                true
            }
            Command::Register { sessions_max, .. } => {
                let last_used = index;
                let client = ReplayedSession { last_used, ..ReplayedSession::default() };
                self.sessions.insert(SessionId(index), client);
                while self.sessions.len() > *sessions_max as usize {
                    let clients = self.sessions.iter();
                    let oldest = clients.min_by_key(|(_, client)| client.last_used);
                    let Some(id) = oldest.map(|(id, _)| *id) else {
                        break;
                    };
                    self.sessions.remove(&id);
                }
                true
            }
            Command::Apply { session, sequence, op } => {
                let Some(client) = self.sessions.get_mut(session) else {
                    return false;
                };
                client.last_used = index;
                let is_new = *sequence > client.sequence;
                if is_new {
                    client.sequence = *sequence;
                    client.ret = Some(self.store.apply(op));
                }
                is_new
            }
            Command::Own { op } => {
                self.store.apply(op);
                true
            }
        }
    }

    /// Describes the first difference between a server's state machine and this state.
    pub(crate) fn difference(&self, machine: &Machine) -> Option<String> {
        if let Some(what) = store_difference(machine.store(), &self.store) {
            return Some(what);
        }
        if let Some(id) = machine.sessions().keys().find(|id| self.sessions.get(id).is_none()) {
            return Some(format!("session {id} exists, but should not"));
        }
        let sessions = self.sessions.iter();
        for (id, client) in sessions {
            let Some(session) = machine.sessions().get(id) else {
                return Some(format!("session {id} is missing"));
            };
            if (session.sequence(), session.ret(), session.last_used())
                != (client.sequence, client.ret.as_ref(), client.last_used)
            {
                let (found, expected) = (session.sequence(), client.sequence);
                return Some(format!(
                    "session {id} differs: its latest operation is {found}, and should be \
                     {expected}"
                ));
            }
        }
        None
    }
}

/// Describes the first difference between a store and the expected one.
pub(crate) fn store_difference(found: &kv::Store, expected: &kv::Store) -> Option<String> {
    if found == expected {
        return None;
    }
    let both = || found.iter().chain(expected.iter()).map(|(key, _)| key);
    if let Some(key) = both().find(|key| found.get(key) != expected.get(key)) {
        let describe =
            |value: Option<&kv::Value>| value.map_or("nothing".to_owned(), ToString::to_string);
        let (found, expected) = (describe(found.get(key)), describe(expected.get(key)));
        return Some(format!("{key} is {found} instead of {expected}"));
    }
    let (revision, expected_revision) = (found.revision(), expected.revision());
    if revision != expected_revision {
        return Some(format!("the revision is {revision} instead of {expected_revision}"));
    }
    if let Some(key) = both().find(|key| found.key_value(key) != expected.key_value(key)) {
        return Some(format!("{key} has the wrong revision, version or lease"));
    }
    if found.leases().ne(expected.leases()) {
        return Some("the leases differ".to_owned());
    }
    let (first, expected_first) = (found.compacted(), expected.compacted());
    Some(format!(
        "the stored changes differ: they start at revision {first}, and should start at \
         {expected_first}"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_joint_configuration_needs_both_majorities() {
        let members =
            |ids: std::ops::Range<usize>| Membership::new(ids.map(NodeId::from_index), []);
        let joint = members(0..3).joint(&members(2..6));
        let decide = |ids: &[usize]| has_majorities(&joint, |id| ids.contains(&id.index()));
        assert!(decide(&[1, 2, 3, 4]));
        assert!(!decide(&[0, 1, 2, 3]), "half of the new voters");
        assert!(!decide(&[2, 3, 4, 5]), "one of the old voters");
        assert!(!has_majorities(&Membership::default(), |_| true));
    }
}
