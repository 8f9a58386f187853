//! Each operation takes effect at most once (dissertation §6.3).

use super::Peer;
use super::observations::Observations;
use super::replay::Replay;
use super::server_state::Changes;
use crate::kv;
use crate::raft::Command;
use crate::replica::model::{ReplayedState, store_difference};
use splitbrain_core::{Cluster, Invariant, NodeId, Violation};

/// A client's request changes the store only once, even if it was committed several times: "If it
/// receives a command whose serial number has already been executed, it responds immediately
/// without re-executing the request" (§8, dissertation §6.3). After its session has expired, a
/// request has no effect at all.
///
/// For each applied entry that should have no effect, this invariant looks up the key that the
/// operation could change, on the server and in a replay of the log. Both must have the same value.
/// If the operation can change more than one key, the whole stores are compared.
#[derive(Debug, Default)]
pub struct SessionAtMostOnce {
    pub(super) observations: Observations,
    pub(super) replay: Replay,
}

impl SessionAtMostOnce {
    /// This invariant can fail only after an event that has changed one of these parts.
    pub(super) const READS: Changes = Changes::APPLIED;
}

impl Invariant<Peer> for SessionAtMostOnce {
    fn property(&self) -> &'static str {
        "session-at-most-once"
    }

    fn observe(&mut self, cluster: Cluster<'_, Peer>, touched: NodeId) -> Result<(), Violation> {
        let Some((server, before)) =
            self.observations.changed_server(Self::READS, &cluster, touched)
        else {
            return Ok(());
        };
        let history = self.observations.history();
        let (from, to) = (before.last_applied, server.last_applied());
        for (index, entry) in self.replay.without_effect(&history, from, to) {
            let Command::Apply { op, .. } = &*entry.command else {
                continue;
            };
            let store = server.machine().store();
            let differs = |state: &ReplayedState| difference(op, store, &state.store);
            if let Some(what) = self.replay.at(&history, to, differs).flatten() {
                return self.violated(format!(
                    "{touched} performed `{}` at index {index}, which should have had no effect: \
                     after index {to}, {what}",
                    entry.command,
                ));
            }
        }
        Ok(())
    }
}

/// Describes how two stores differ where the operation could have changed them.
fn difference(op: &kv::Op, found: &kv::Store, expected: &kv::Store) -> Option<String> {
    let Some(key) = op.key() else {
        return store_difference(found, expected);
    };
    let (found, expected) = (found.key_value(key), expected.key_value(key));
    if found == expected {
        return None;
    }
    let describe = |found: &Option<kv::KeyValue>| match found {
        Some(found) => found.value.to_string(),
        None => "nothing".to_owned(),
    };
    let value = describe(&found);
    if value != describe(&expected) {
        return Some(format!("{key} is {value}"));
    }
    let revision = |found: Option<kv::KeyValue>| found.map(|found| found.mod_revision);
    let (found, expected) = (revision(found)?, revision(expected)?);
    Some(format!("{key} was written at revision {found} instead of {expected}"))
}

#[cfg(test)]
mod tests {
    use super::super::testing::{State, observe, put, register};
    use super::*;
    use crate::raft::Index;
    use std::sync::Arc;

    /// The log: put x = 1, then put x = 2, then the first operation again.
    fn state() -> State {
        let mut second = put(1, "2");
        if let Command::Apply { sequence, .. } = Arc::make_mut(&mut second.command) {
            *sequence = 2;
        }
        let mut state = State::follower(1);
        let entries = [register(1), put(1, "1"), second, put(1, "1")];
        state.server().log.splice(Index(1), entries);
        state
    }

    #[test]
    fn a_retry_must_have_no_effect() {
        let mut invariant = SessionAtMostOnce::default();
        for applied in 1..=4 {
            let state = state().applied(applied);
            assert_eq!(observe(&mut invariant, &state), Ok(()));
        }
        let mut invariant = SessionAtMostOnce::default();
        let mut twice = state().applied(4);
        twice.server().machine = state().applied(2).server().machine.clone();
        let violation = observe(&mut invariant, &twice).unwrap_err();
        assert_eq!(
            violation.to_string(),
            "session-at-most-once: n1 performed `put x = 1 (s1#1)` at index 4, which should have \
             had no effect: after index 4, x is 1"
        );
    }
}
