//! Terms never decrease along a log (§5.3; dissertation, appendix B).

use super::Peer;
use super::observations::Observations;
use super::server_state::Changes;
use crate::raft::{Index, Server};
use splitbrain_core::{Cluster, Invariant, NodeId, Violation};

/// The terms of entries never decrease along a log, and no entry has a later term than the server
/// (lemmas in appendix B of the dissertation; `MonoLogInv` in TLA+ specifications). Raft relies on
/// this when it compares logs (§5.4.1) and when it searches for the point where two logs differ
/// (§5.3).
#[derive(Debug, Default)]
pub struct LogTerms {
    pub(super) observations: Observations,
}

/// Finds the first entry from index `from` on that has an earlier term than the entry before it.
fn find_decreasing_term(server: &Server, from: Index) -> Option<String> {
    let log = server.log();
    let mut index = from.max(log.base().next());
    let mut before = log.term_at(index.previous())?;
    for entry in log.starting_at(index) {
        if entry.term < before {
            let term = entry.term;
            return Some(format!(
                "has an entry of term {term} at index {index}, after one of term {before}"
            ));
        }
        before = entry.term;
        index = index.next();
    }
    None
}

impl LogTerms {
    /// This invariant can fail only after an event that has changed one of these parts.
    pub(super) const READS: Changes = Changes::LOG.or(Changes::ROLE);
}

impl Invariant<Peer> for LogTerms {
    fn property(&self) -> &'static str {
        "log-terms"
    }

    fn observe(&mut self, cluster: Cluster<'_, Peer>, touched: NodeId) -> Result<(), Violation> {
        let Some((server, before)) =
            self.observations.changed_server(Self::READS, &cluster, touched)
        else {
            return Ok(());
        };
        let changed_from = before.log_changed_from(server.log());
        let found = changed_from.and_then(|from| find_decreasing_term(server, from));
        let (last, term) = (server.log().last_term(), server.term());
        let found = found.or_else(|| {
            (last > term).then(|| format!("is in term {term}, but has an entry of term {last}"))
        });
        found.map_or(Ok(()), |what| self.violated(format!("{touched} {what}")))
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::{State, entry, observe};
    use super::*;

    #[test]
    fn terms_never_decrease_along_a_log() {
        let mut invariant = LogTerms::default();
        let mut state = State::follower(4).log(&[1, 1, 3]);
        assert_eq!(observe(&mut invariant, &state), Ok(()));
        state.server().log.splice(Index(4), [entry(4)]);
        assert_eq!(observe(&mut invariant, &state), Ok(()));
        state.server().log.splice(Index(4), [entry(3), entry(2)]);
        let violation = observe(&mut invariant, &state).unwrap_err();
        assert_eq!(
            violation.to_string(),
            "log-terms: n1 has an entry of term 2 at index 5, after one of term 3"
        );
        // A new invariant sees the whole log for the first time, as after a restart.
        assert!(observe(&mut LogTerms::default(), &state).is_err());
    }

    #[test]
    fn the_first_entry_after_a_snapshot_must_not_have_an_earlier_term() {
        let installed = State::follower(3).installed(2, 2);
        let good = installed.clone().appended(&[2, 3]);
        assert_eq!(observe(&mut LogTerms::default(), &good), Ok(()));
        let bad = installed.appended(&[1]);
        assert!(observe(&mut LogTerms::default(), &bad).is_err());
    }

    #[test]
    fn no_entry_may_have_a_later_term_than_the_server() {
        let mut invariant = LogTerms::default();
        let state = State::follower(3).log(&[1, 3]);
        assert_eq!(observe(&mut invariant, &state), Ok(()));
        let back = State::follower(2).log(&[1, 3]);
        let violation = observe(&mut invariant, &back).unwrap_err();
        assert_eq!(violation.to_string(), "log-terms: n1 is in term 2, but has an entry of term 3");
    }
}
