//! Invariant `gone`: an instance that has deregistered stays out of the registry until its order
//! ends.

use super::super::{Order, Peer};
use super::orders::Orders;
use crate::kv::{Key, Revision, Store};
use crate::service::invariants::keeps_record;
use splitbrain_core::{Cluster, Invariant, NodeId, Violation};

/// After an instance has confirmed the order to deregister, and until this order ends, its entry is
/// in no store that has applied the removal. Neither the instance itself, nor a delayed
/// registration, nor a status update of the registry may restore it.
#[derive(Debug, Default)]
pub struct Gone {
    orders: Orders,
}

fn check(
    server: NodeId,
    store: &Store,
    (node, key, since): (NodeId, &Key, Revision),
) -> Result<(), String> {
    if store.revision() >= since && store.get(key).is_some() {
        return Err(format!(
            "{server} is at revision {} and has an entry {key}, but {node} has deregistered at revision {since}",
            store.revision()
        ));
    }
    Ok(())
}

impl Invariant<Peer> for Gone {
    fn property(&self) -> &'static str {
        "gone"
    }

    keeps_record!(inputs and effects: orders, Order::Deregister);

    fn observe(&mut self, cluster: Cluster<'_, Peer>, touched: NodeId) -> Result<(), Violation> {
        let Some(Peer::Server(server)) = cluster.node(touched) else { return Ok(()) };
        let mut ordered = self.orders.in_effect(cluster);
        let checked = ordered.try_for_each(|instance| check(touched, server.store(), instance));
        checked.or_else(|what| self.violated(what))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kv::Op;

    #[test]
    fn entry_of_a_deregistered_instance_is_a_violation_after_the_removal() {
        let (server, node) = (NodeId::from_index(0), NodeId::from_index(3));
        let key: Key = "/services/web/n4".into();
        let gone = (node, &key, Revision(3));
        let mut store = Store::new();
        store.apply(&Op::put(key.clone(), "x"));
        assert_eq!(check(server, &store, gone), Ok(()), "the server has not applied the removal");
        store.apply(&Op::Delete { key: key.clone() });
        assert_eq!(check(server, &store, gone), Ok(()));
        store.apply(&Op::put(key.clone(), "x"));
        assert_eq!(
            check(server, &store, gone).unwrap_err(),
            "n1 is at revision 4 and has an entry /services/web/n4, but n4 has deregistered at revision 3"
        );
    }
}
