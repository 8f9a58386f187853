//! Invariant `waiter-woken`: a waiter wakes up when nobody is before it any more.

use super::super::{LockMode, LockWaiter, Peer};
use crate::kv::{self, KeyRange, Range, Revision, Store};
use splitbrain_core::{Cluster, Invariant, NodeId, NodeMap, Violation};
use std::sync::Arc;

/// If a waiter has watched the queue up to a revision and still sleeps, an older key is in the queue
/// at this revision. Otherwise the waiter has missed its turn, and blocks the lock until its
/// deadline. Waiters for a permit are not checked, because they wake each other one by one.
#[derive(Debug, Default)]
pub struct WaiterWoken {
    /// The revision after which each client waited at its latest check.
    checked: NodeMap<Revision>,
}

fn check(
    client: NodeId,
    waiter: &LockWaiter,
    after: Revision,
    store: &Store,
) -> Result<(), String> {
    let prefix = waiter.prefix();
    let range = Range { revision: Some(after), ..Range::of(KeyRange::Prefix(prefix.clone())) };
    // The revision may have been compacted.
    let kv::Ret::Range(queue) = store.read(&kv::Op::Range(Arc::new(range))) else {
        return Ok(());
    };
    match queue.keys.iter().min_by_key(|entry| entry.create_revision) {
        Some(first) if first.key == *waiter.key() => Err(format!(
            "{client} has watched {prefix} up to revision {after} and still sleeps, although it is \
             the first in the queue"
        )),
        _ => Ok(()),
    }
}

impl Invariant<Peer> for WaiterWoken {
    fn property(&self) -> &'static str {
        "waiter-woken"
    }

    fn observe(&mut self, cluster: Cluster<'_, Peer>, touched: NodeId) -> Result<(), Violation> {
        if let Some(client) = cluster.node(touched).and_then(Peer::client)
            && let Some(waiter) = client.waiter()
            && let Some(after) = waiter.waits_after()
            && !matches!(waiter.mode(), LockMode::Permit(_))
            && self.checked.insert(touched, after) != Some(after)
        {
            let mut stores =
                cluster.nodes().filter_map(|(_, node)| Some(node.service()?.server()?.store()));
            if let Some(store) = stores.find(|store| store.revision() >= after) {
                check(touched, waiter, after, store).or_else(|what| self.violated(what))?;
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kv::LeaseId;

    #[test]
    fn sleeping_after_the_end_of_the_predecessor_is_a_violation() {
        let lease = LeaseId::new(7).unwrap();
        let waiter = LockWaiter::new("lock/a/", LockMode::Exclusive, lease, 1_000, "".into());
        let mut store = Store::new();
        store.apply(&kv::Op::put("lock/a/x-9", ""));
        store.apply(&kv::Op::put(waiter.key().clone(), ""));
        let queued = store.revision();
        store.apply(&kv::Op::Delete { key: "lock/a/x-9".into() });
        let client = NodeId::from_index(3);
        assert_eq!(check(client, &waiter, queued, &store), Ok(()));
        let error = check(client, &waiter, store.revision(), &store).unwrap_err();
        assert!(error.ends_with("although it is the first in the queue"), "{error}");
    }
}
