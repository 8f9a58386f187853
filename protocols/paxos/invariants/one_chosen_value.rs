//! At most one command is chosen for each slot.

use super::server;
use super::votes::{Votes, servers};
use crate::paxos::{Ballot, Peer, Slot};
use crate::replica::Command;
use crate::replica::model::is_majority;
use splitbrain_core::{Cluster, Invariant, NodeId, NodeMap, SortedMap, Violation};
use std::sync::Arc;

/// For each slot, at most one command is chosen. A command is chosen when a majority has accepted
/// it with the same ballot. Servers apply only chosen commands (§2.1).
#[derive(Clone, Debug, Default)]
pub struct OneChosenValue {
    votes: Votes,
    /// The chosen commands, each with the ballot in which it was chosen first.
    chosen: SortedMap<Slot, (Ballot, Arc<Command>)>,
    /// The slot up to which each server knew the chosen commands after its latest event.
    known: NodeMap<Slot>,
}

impl Invariant<Peer> for OneChosenValue {
    fn property(&self) -> &'static str {
        "one-chosen-value"
    }

    fn observe(&mut self, cluster: Cluster<'_, Peer>, touched: NodeId) -> Result<(), Violation> {
        for key in self.votes.read(cluster, touched) {
            let Some(accepted) = self.votes.proposal(key) else {
                continue;
            };
            let ((slot, ballot), command) = (key, &accepted.command);
            if !is_majority(accepted.acceptors.len(), servers(cluster).len()) {
                continue;
            }
            let (first, chosen) = self.chosen.or_insert_with(slot, || (ballot, command.clone()));
            if chosen != command {
                let what = format!(
                    "slot {slot} has two chosen commands: `{chosen}` with ballot {first}, and \
                     `{command}` with ballot {ballot}"
                );
                return self.violated(what);
            }
        }
        let Some(server) = server(&cluster, touched) else {
            self.known.remove(&touched);
            return Ok(());
        };
        let now = server.chosen();
        // A server that has just started has applied only the commands in its snapshot.
        let before = self.known.insert(touched, now).unwrap_or(now);
        for (slot, applied) in server.log().range(before.next()..now.next()) {
            let all = servers(cluster).len();
            // An acceptor may have answered just before it crashed: see `votes.rs`.
            if !self.chosen.contains_key(slot)
                && let Some(ballot) = self.votes.possibly_chosen(*slot, &applied.command, all)
            {
                self.chosen.insert(*slot, (ballot, applied.command.clone()));
            }
            let chosen = self.chosen.get(slot).map(|(_, command)| command);
            if chosen != Some(&applied.command) {
                let chosen = chosen.map_or("nothing".to_owned(), |command| format!("`{command}`"));
                return self.violated(format!(
                    "{touched} has applied `{}` in slot {slot}, for which {chosen} is chosen",
                    applied.command
                ));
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
    fn two_chosen_commands_for_a_slot_are_a_violation() {
        let mut invariant = OneChosenValue::default();
        let first = State::new().accepted(1, 1, "a");
        let nothing = State::new();
        assert_eq!(observe(&mut invariant, &[&first, &first, &nothing]), Ok(()));
        // A single acceptor may accept another command later, but a majority must not.
        let second = State::new().accepted(1, 2, "b");
        assert_eq!(observe(&mut invariant, &[&first, &first, &second]), Ok(()));
        let violation = observe(&mut invariant, &[&first, &second, &second]).unwrap_err();
        assert!(violation.what.starts_with("slot 1 has two chosen commands"), "{violation}");
    }

    #[test]
    fn applying_a_command_that_is_not_chosen_is_a_violation() {
        let mut invariant = OneChosenValue::default();
        let accepted = State::new().accepted(1, 1, "a");
        let nothing = State::new();
        assert_eq!(observe(&mut invariant, &[&accepted, &nothing, &nothing]), Ok(()));
        let applied = accepted.clone().applied(1);
        let violation = observe(&mut invariant, &[&applied, &nothing, &nothing]).unwrap_err();
        assert!(violation.what.ends_with("for which nothing is chosen"), "{violation}");
    }
}
