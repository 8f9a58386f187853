//! Servers that have applied the same entries are in the same state (§2, §5.4.3).

use super::Peer;
use super::observations::Observations;
use super::replay::Replay;
use super::server_state::Changes;
use crate::raft::Index;
use crate::replica::model::{ReplayedState, store_difference};
use splitbrain_core::{Cluster, Invariant, NodeId, Violation};

/// "Since the state machines are deterministic, each computes the same state" (§2). Servers that
/// have applied the log up to the same index must be in the same state, and a replay of the
/// committed entries must give that state too.
///
/// To save time, a server is usually compared only once per `COMPARED_EVERY` entries. After a
/// restart or a snapshot it is compared immediately.
#[derive(Debug, Default)]
pub struct AppliedStateEqual {
    pub(super) observations: Observations,
    pub(super) replay: Replay,
}

/// A server is compared when its last applied index has passed a multiple of this number.
const COMPARED_EVERY: u64 = 16;

impl AppliedStateEqual {
    /// This invariant can fail only after an event that has changed one of these parts.
    pub(super) const READS: Changes = Changes::APPLIED;
}

impl Invariant<Peer> for AppliedStateEqual {
    fn property(&self) -> &'static str {
        "applied-state-equal"
    }

    fn observe(&mut self, cluster: Cluster<'_, Peer>, touched: NodeId) -> Result<(), Violation> {
        let Some((this, before)) = self.observations.changed_server(Self::READS, &cluster, touched)
        else {
            return Ok(());
        };
        let (before, index) = (before.last_applied, this.last_applied());
        let is_due = before.0 / COMPARED_EVERY != index.0 / COMPARED_EVERY;
        if before == index || !(is_due || before < this.log().base() || before == Index::ZERO) {
            return Ok(());
        }
        let machine = this.machine();
        let mut peers = cluster.nodes().filter(|(id, _)| *id != touched);
        let other = peers.find_map(|(id, peer)| {
            let other = peer.server()?;
            let differs = other.last_applied() == index && other.machine() != machine;
            differs.then(|| {
                let what = store_difference(machine.store(), other.machine().store()).map_or_else(
                    || "their sessions differ".to_owned(),
                    |what| format!("on {touched}, {what}"),
                );
                format!("{touched} and {id} both applied the log up to index {index}, but {what}")
            })
        });
        let found = other.or_else(|| {
            let difference = |state: &ReplayedState| state.difference(machine);
            let what = self.replay.at(&self.observations.history(), index, difference).flatten()?;
            Some(format!(
                "{touched} applied the log up to index {index}, but a replay of the entries gives \
                 another state: {what}"
            ))
        });
        found.map_or(Ok(()), |what| self.violated(what))
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::{State, observe_all, put, register};
    use super::*;

    fn state(value: &str) -> State {
        let mut state = State::follower(1).log(&[]);
        state.server().log.splice(Index(1), [register(1), put(1, value)]);
        state.applied(2)
    }

    #[test]
    fn different_states_at_the_same_index_are_a_violation() {
        let mut invariant = AppliedStateEqual::default();
        let behind = State::follower(1).log(&[1]);
        let states = [state("1"), behind, state("1")];
        assert_eq!(observe_all(&mut invariant, &states), Ok(()));
        let mut other = state("1");
        other.server().machine = state("2").server().machine.clone();
        let states = [State::down(), other, state("1")];
        let violation = observe_all(&mut invariant, &states).unwrap_err();
        assert_eq!(
            violation.to_string(),
            "applied-state-equal: n2 and n3 both applied the log up to index 2, but on n2, x is 2 \
             instead of 1"
        );
    }

    #[test]
    fn a_state_that_differs_from_the_replay_is_a_violation() {
        let mut invariant = AppliedStateEqual::default();
        let states = [State::down(), state("1")];
        assert_eq!(observe_all(&mut invariant, &states), Ok(()));
        let mut other = State::follower(1).installed(2, 1);
        other.server().machine = state("2").server().machine.clone();
        let violation = observe_all(&mut invariant, &[other, State::down()]).unwrap_err();
        assert_eq!(
            violation.to_string(),
            "applied-state-equal: n1 applied the log up to index 2, but a replay of the entries \
             gives another state: x is 2 instead of 1"
        );
    }
}
