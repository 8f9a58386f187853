//! Servers that have delivered the same transactions have the same state.

use super::server;
use crate::replica::Command;
use crate::replica::model::ReplayedState;
use crate::zab::znodes::Tree;
use crate::zab::{Peer, Server, Txn, Zxid};
use splitbrain_core::{Cluster, Invariant, NodeId, NodeMap, Violation};
use std::collections::VecDeque;

/// The number of trees that are kept. A server that is further behind is compared later.
const TREES_MAX: usize = 16;

/// The invariant applies the commands of the store to a model, and compares each server that has
/// delivered the same transactions. It compares the trees of the servers with each other. So it
/// also finds an incomplete snapshot. The guarantees for clients compare the trees with a model.
#[derive(Clone, Debug, Default)]
pub struct AppliedStateEqual {
    /// The store after the transactions up to `last`.
    expected: ReplayedState,
    last: Zxid,
    /// The tree of the first server that has delivered up to each of the latest transactions.
    trees: VecDeque<(Zxid, Tree)>,
    /// The last transaction up to which each server was checked.
    checked: NodeMap<Zxid>,
}

impl AppliedStateEqual {
    /// Continues with the transactions that this server is the first to deliver.
    fn advance(&mut self, server: &Server) {
        let (history, delivered) = (server.history(), server.delivered());
        if self.last < history.base() {
            // The server has already compacted some transactions that `expected` lacks.
            self.expected = ReplayedState::copy_of(server.applied(), server.replica().machine());
        } else {
            for (_, txn) in history.after(self.last).take_while(|(zxid, _)| *zxid <= delivered) {
                self.expected.apply(match &**txn {
                    Txn::Store(command) => command,
                    Txn::Znodes { .. } => &Command::Noop,
                });
            }
        }
        self.last = delivered;
        if self.trees.len() == TREES_MAX {
            self.trees.pop_front();
        }
        self.trees.push_back((delivered, server.tree().clone()));
    }

    fn difference(&self, server: &Server) -> Option<String> {
        let delivered = server.delivered();
        let (_, tree) = self.trees.iter().rfind(|(zxid, _)| *zxid == delivered)?;
        if tree != server.tree() {
            Some("its znodes or sessions differ".to_owned())
        } else if delivered < self.last {
            None
        } else if server.applied() == self.expected.index {
            self.expected.difference(server.replica().machine())
        } else {
            Some(format!(
                "it counts {} transactions, not {}",
                server.applied(),
                self.expected.index
            ))
        }
    }
}

impl Invariant<Peer> for AppliedStateEqual {
    fn property(&self) -> &'static str {
        "applied-state-equal"
    }

    fn observe(&mut self, cluster: Cluster<'_, Peer>, touched: NodeId) -> Result<(), Violation> {
        let Some(server) = server(&cluster, touched) else {
            self.checked.remove(&touched);
            return Ok(());
        };
        let delivered = server.delivered();
        if self.checked.insert(touched, delivered) == Some(delivered) {
            return Ok(());
        }
        if delivered > self.last {
            self.advance(server);
        }
        self.difference(server).map_or(Ok(()), |what| {
            self.violated(format!(
                "{touched} has another state after transaction {delivered} than the others: {what}"
            ))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::{State, observe};
    use super::*;

    #[test]
    fn different_states_after_the_same_transaction_are_a_violation() {
        let mut invariant = AppliedStateEqual::default();
        let accepted = || State::new().accepted(1, 1, "a");
        let delivered = accepted().delivered();
        assert_eq!(observe(&mut invariant, &[&delivered, &State::down()]), Ok(()));
        let without_effect = accepted().skipped_to(1, 1);
        let violation = observe(&mut invariant, &[&delivered, &without_effect]).unwrap_err();
        assert!(violation.what.starts_with("n2 has another state after transaction 1.1"));
    }

    #[test]
    fn different_trees_after_the_same_transaction_are_a_violation() {
        let accepted = || State::new().set_root(1, 1, "a");
        let states = [&accepted().delivered(), &accepted().skipped_to(1, 1)];
        let violation = observe(&mut AppliedStateEqual::default(), &states).unwrap_err();
        assert!(violation.what.ends_with("its znodes or sessions differ"), "{violation}");
    }
}
