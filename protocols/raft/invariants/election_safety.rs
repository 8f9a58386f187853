//! Election safety (§5.2, Figure 3).

use super::Peer;
use super::observations::Observations;
use super::server_state::Changes;
use crate::raft::{Role, Term};
use splitbrain_core::SortedMap;
use splitbrain_core::{Cluster, Invariant, NodeId, Violation};

/// "At most one leader can be elected in a given term" (§5.2, Figure 3; `ElectionSafety`,
/// `MoreThanOneLeaderInv` in TLA+ specifications).
#[derive(Debug, Default)]
pub struct ElectionSafety {
    pub(super) observations: Observations,
    /// The leader of each term.
    pub(super) leaders: SortedMap<Term, NodeId>,
}

impl ElectionSafety {
    /// This invariant can fail only after an event that has changed one of these parts.
    pub(super) const READS: Changes = Changes::ROLE;
}

impl Invariant<Peer> for ElectionSafety {
    fn property(&self) -> &'static str {
        "election-safety"
    }

    #[inline]
    fn observe(&mut self, cluster: Cluster<'_, Peer>, touched: NodeId) -> Result<(), Violation> {
        let Some((server, _)) = self.observations.changed_server(Self::READS, &cluster, touched)
        else {
            return Ok(());
        };
        let term = server.term();
        if server.role() != Role::Leader {
            return Ok(());
        }
        match *self.leaders.or_insert(term, touched) {
            first if first == touched => Ok(()),
            first => self
                .violated(format!("{first} and {touched} were both elected leader of term {term}")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::{State, observe_all};
    use super::*;

    #[test]
    fn two_leaders_of_one_term_are_a_violation() {
        let mut invariant = ElectionSafety::default();
        let old = State::leader(1);
        assert_eq!(observe_all(&mut invariant, &[old.clone(), State::leader(2)]), Ok(()));
        let violation = observe_all(&mut invariant, &[old.clone(), State::leader(1)]).unwrap_err();
        assert_eq!(
            violation.to_string(),
            "election-safety: n1 and n2 were both elected leader of term 1"
        );
    }

    #[test]
    fn a_crashed_leader_still_counts_for_its_term() {
        let mut invariant = ElectionSafety::default();
        let up = State::follower(3);
        assert_eq!(observe_all(&mut invariant, &[State::leader(3), up.clone()]), Ok(()));
        assert_eq!(observe_all(&mut invariant, &[State::down(), up]), Ok(()));
        let now = [State::down(), State::leader(3)];
        assert!(observe_all(&mut invariant, &now).is_err());
    }
}
