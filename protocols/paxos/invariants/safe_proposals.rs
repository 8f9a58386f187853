//! A proposal has the same command as every earlier one that may have been chosen.

use super::votes::{Votes, servers};
use crate::paxos::{Peer, Proposal};
use crate::replica::model::is_majority;
use splitbrain_core::{Cluster, Invariant, NodeId, Violation};

/// If a command may have been chosen for a slot, every proposal with a higher ballot has the same
/// command (§2.2, P2b). The command may have been chosen if the acceptors that have accepted it and
/// those that can still accept it form a majority.
///
/// This is stronger than [`OneChosenValue`](super::OneChosenValue). A wrong proposal is found even
/// if no majority accepts it. The invariant also checks that two proposals with the same ballot for
/// a slot have the same command.
#[derive(Clone, Debug, Default)]
pub struct SafeProposals {
    votes: Votes,
}

impl Invariant<Peer> for SafeProposals {
    fn property(&self) -> &'static str {
        "safe-proposals"
    }

    fn observe(&mut self, cluster: Cluster<'_, Peer>, touched: NodeId) -> Result<(), Violation> {
        for key in self.votes.read(cluster, touched) {
            let (slot, ballot) = key;
            let Some(accepted) = self.votes.proposal(key) else {
                continue;
            };
            let server = super::server(&cluster, touched);
            let own = server.and_then(|server| server.log().get(&slot));
            let is_other =
                |own: &&Proposal| own.ballot == ballot && own.command != accepted.command;
            if let Some(own) = own.filter(is_other) {
                let (one, other) = (&accepted.command, &own.command);
                return self.violated(format!(
                    "ballot {ballot} has two commands for slot {slot}: `{one}` and `{other}`"
                ));
            }
            if accepted.acceptors.len() > 1 {
                // The proposal was checked when the first acceptor accepted it.
                continue;
            }
            for (earlier_ballot, earlier) in self.votes.earlier(key) {
                let possible = self.votes.possible_acceptors(cluster, earlier_ballot, earlier);
                if earlier.command != accepted.command
                    && is_majority(possible, servers(cluster).len())
                {
                    return self.violated(format!(
                        "ballot {ballot} proposes `{}` for slot {slot}, although `{}` may have been \
                         chosen with ballot {earlier_ballot}",
                        accepted.command, earlier.command
                    ));
                }
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::{State, observe};
    use super::*;

    #[test]
    fn a_higher_ballot_must_propose_what_may_have_been_chosen() {
        let first = State::new().accepted(1, 1, "a");
        let promised = State::new().promised(2);
        let second = State::new().accepted(1, 2, "b");
        // Two of three acceptors have promised ballot 2 and have not accepted `a`.
        let mut invariant = SafeProposals::default();
        assert_eq!(observe(&mut invariant, &[&first, &promised, &promised]), Ok(()));
        assert_eq!(observe(&mut invariant, &[&first, &promised, &second]), Ok(()));
        // The second acceptor can still accept `a`.
        let mut invariant = SafeProposals::default();
        let nothing = State::new();
        assert_eq!(observe(&mut invariant, &[&first, &nothing, &nothing]), Ok(()));
        let violation = observe(&mut invariant, &[&first, &nothing, &second]).unwrap_err();
        assert!(violation.what.contains("may have been chosen with ballot 1"), "{violation}");
    }

    #[test]
    fn two_commands_with_the_same_ballot_are_a_violation() {
        let mut invariant = SafeProposals::default();
        let one = State::new().accepted(1, 1, "a");
        let other = State::new().accepted(1, 1, "b");
        let violation = observe(&mut invariant, &[&one, &other]).unwrap_err();
        assert!(violation.what.contains("has two commands for slot 1"), "{violation}");
    }
}
