//! Servers that have delivered the same transactions have the same state.

use super::server;
use crate::zab::{Peer, Snapshot, Txn, Zxid};
use splitbrain_core::{Cluster, Invariant, NodeId, NodeMap, Violation};

/// The invariant applies the delivered transactions itself, and compares its state with that of
/// each server that has delivered the same transactions. So it also finds an incomplete snapshot.
#[derive(Clone, Debug, Default)]
pub struct AppliedStateEqual {
    expected: Snapshot,
    /// The last transaction up to which each server was checked.
    checked: NodeMap<Zxid>,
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
        let expected = &mut self.expected;
        if expected.last < server.history().base() {
            // The server has already compacted some transactions that `expected` lacks.
            *expected = server.state();
            return Ok(());
        }
        let new = server.history().after(expected.last);
        for (zxid, txn) in new.take_while(|(zxid, _)| *zxid <= delivered) {
            expected.last = zxid;
            expected.applied = expected.applied.next();
            match &**txn {
                Txn::Store(command) => {
                    expected.machine.apply(expected.applied, command);
                }
                Txn::Znodes { session, change, .. } => {
                    expected.tree.apply(zxid, *session, change);
                }
            }
        }
        let is_equal = || {
            expected.applied == server.applied()
                && expected.tree == *server.tree()
                && expected.machine == *server.replica().machine()
        };
        // A server that is behind is compared when it has caught up.
        if expected.last == delivered && !is_equal() {
            let what = format!(
                "{touched} has another state after transaction {delivered} than the others"
            );
            return self.violated(what);
        }
        Ok(())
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
}
