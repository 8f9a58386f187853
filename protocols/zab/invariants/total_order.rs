//! All servers deliver the same transactions in the same order.

use super::server;
use crate::replica::Index;
use crate::zab::{Peer, Txn, Zxid};
use splitbrain_core::{Cluster, Invariant, NodeId, NodeMap, SortedMap, Violation};
use std::sync::Arc;

/// The nth delivered transaction is the same at all servers (§III, total order and agreement).
#[derive(Clone, Debug, Default)]
pub struct TotalOrder {
    /// The nth transaction, as delivered by the first server that has reached this number.
    delivered: SortedMap<Index, (Zxid, Arc<Txn>)>,
    /// The last transaction that each server had delivered at its latest check.
    checked: NodeMap<Zxid>,
}

impl Invariant<Peer> for TotalOrder {
    fn property(&self) -> &'static str {
        "total-order"
    }

    fn observe(&mut self, cluster: Cluster<'_, Peer>, touched: NodeId) -> Result<(), Violation> {
        let Some(server) = server(&cluster, touched) else {
            self.checked.remove(&touched);
            return Ok(());
        };
        let last = server.delivered();
        // A server that has just started has delivered only the transactions in its snapshot.
        let before = self.checked.insert(touched, last).unwrap_or(last);
        if before == last {
            return Ok(());
        }
        let new = server.history().after(before).rev().skip_while(|(zxid, _)| *zxid > last);
        let mut index = server.applied();
        for (zxid, txn) in new {
            let (first, expected) = self.delivered.or_insert_with(index, || (zxid, txn.clone()));
            if (*first, &*expected) != (zxid, txn) {
                let what = format!(
                    "{touched} has delivered {zxid} `{txn}` as transaction number {index}, but \
                     another server {first} `{expected}`"
                );
                return self.violated(what);
            }
            index = index.previous();
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::{State, observe};
    use super::*;

    #[test]
    fn another_transaction_at_the_same_place_is_a_violation() {
        let mut invariant = TotalOrder::default();
        let [one, other] = ["a", "b"].map(|value| State::new().accepted(1, 1, value));
        assert_eq!(observe(&mut invariant, &[&one, &other]), Ok(()));
        assert_eq!(observe(&mut invariant, &[&one.clone().delivered(), &other]), Ok(()));
        let violation =
            observe(&mut invariant, &[&one.delivered(), &other.delivered()]).unwrap_err();
        assert!(violation.what.starts_with("n2 has delivered 1.1 `put x = b"), "{violation}");
    }
}
