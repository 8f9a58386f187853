//! Invariant `maintained`: an instance stays in maintenance until its order ends.

use super::super::{Order, Peer, status_of};
use super::orders::Orders;
use crate::discovery::Instance;
use crate::discovery::health::Status;
use crate::kv::{Key, Revision, Store};
use crate::service::invariants::keeps_record;
use splitbrain_core::{Cluster, Invariant, NodeId, Violation};

/// After an instance has confirmed the order for maintenance, and until this order ends, its status
/// is `maintenance` in every store that has applied this change, whatever the health checks find.
/// (In Consul, maintenance mode is a separate check that only the agent ends.)
#[derive(Debug, Default)]
pub struct Maintained {
    orders: Orders,
}

fn check(
    server: NodeId,
    store: &Store,
    (node, key, since): (NodeId, &Key, Revision),
) -> Result<(), String> {
    let value = store.get(key).filter(|_| store.revision() >= since);
    let found = value.and_then(|value| Instance::decode(key, value).ok());
    match found.as_ref().map(status_of) {
        None | Some(Status::Maintenance) => Ok(()),
        Some(status) => Err(format!(
            "{server} is at revision {} and has {key} with status {status}, but {node} has been in maintenance since revision {since}",
            store.revision()
        )),
    }
}

impl Invariant<Peer> for Maintained {
    fn property(&self) -> &'static str {
        "maintained"
    }

    keeps_record!(inputs and effects: orders, Order::Maintenance);

    fn observe(&mut self, cluster: Cluster<'_, Peer>, touched: NodeId) -> Result<(), Violation> {
        let Some(Peer::Server(server)) = cluster.node(touched) else { return Ok(()) };
        let mut ordered = self.orders.in_effect(cluster);
        let checked = ordered.try_for_each(|instance| check(touched, server.store(), instance));
        checked.or_else(|what| self.violated(what))
    }
}

#[cfg(test)]
mod tests {
    use super::super::super::entry::{address_of, with_status};
    use super::*;
    use crate::kv::Op;

    fn instance(status: Status) -> Instance {
        let node = NodeId::from_index(3);
        let instance = Instance::new("web", "web-n4", address_of(node), 80).unwrap();
        with_status(&instance, status).unwrap()
    }

    fn store(status: Status) -> Store {
        let mut store = Store::new();
        let instance = instance(status);
        store.apply(&Op::put(instance.key(), instance.encode()));
        store
    }

    #[test]
    fn other_status_during_maintenance_is_a_violation() {
        let (server, node) = (NodeId::from_index(0), NodeId::from_index(3));
        let key = instance(Status::Passing).key();
        let checked = |store: &Store| check(server, store, (node, &key, Revision(2)));
        assert_eq!(checked(&Store::new()), Ok(()), "the server has not applied the change");
        assert_eq!(checked(&store(Status::Maintenance)), Ok(()));
        let passing = checked(&store(Status::Passing));
        assert_eq!(
            passing.unwrap_err(),
            "n1 is at revision 2 and has /services/web/web-n4 with status passing, but n4 has been in maintenance since revision 2"
        );
    }
}
