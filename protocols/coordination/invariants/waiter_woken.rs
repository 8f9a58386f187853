//! Invariant `waiter-woken`: a waiter wakes up when nobody is before it any more.

use super::super::{LockMode, Peer};
use super::places::{Places, last_delivery, request_in};
use crate::kv::{Change, Key, KeyValue, LeaseId, Revision, Store};
use crate::service::invariants::keeps_record;
use splitbrain_core::{Cluster, Effect, Invariant, NodeId, Violation};

/// If a waiter has watched the queue up to a revision and still sleeps, an older key is in the queue
/// at this revision. Otherwise the waiter has missed its turn, and blocks the lock until its
/// deadline. Waiters for a permit are not checked, because they wake each other one by one.
///
/// A waiter sleeps on if it acknowledges the events of its watch, and then sends no request.
#[derive(Debug, Default)]
pub struct WaiterWoken {
    places: Places,
}

/// Returns whether the key with this lease was certainly the first below `prefix` at a revision. It
/// does not read this revision with a range operation, which is under test itself.
fn was_first(store: &Store, prefix: &Key, lease: LeaseId, at: Revision) -> bool {
    let is_queued = |key: &Key| key.starts_with(&**prefix);
    let keys = || store.iter().map(|(key, _)| key).filter(|key| is_queued(key));
    let queue = || keys().filter_map(|key| store.key_value(key));
    let own = queue().find(|entry| entry.lease == Some(lease) && entry.create_revision <= at);
    let (Some(own), Ok(later)) = (own, store.changes_since(at.next())) else { return false };
    let replaced = later.filter(|change| is_queued(change.key())).filter_map(Change::previous);
    let is_older = |entry: KeyValue| entry.create_revision < own.create_revision;
    !queue().chain(replaced).any(is_older)
}

impl Invariant<Peer> for WaiterWoken {
    fn property(&self) -> &'static str {
        "waiter-woken"
    }

    keeps_record!(inputs: places);

    fn on_effects(
        &mut self,
        cluster: Cluster<'_, Peer>,
        node: NodeId,
        effects: &[Effect<Peer>],
    ) -> Result<(), Violation> {
        self.places.on_effects(cluster, node, effects);
        let mut stores =
            cluster.nodes().filter_map(|(_, node)| Some(node.service()?.server()?.store()));
        if let Some((prefix, place)) = self.places.awaited(node)
            && let (LockMode::Exclusive | LockMode::Shared, Some(lease)) = (place.mode, place.lease)
            && let Some((through, later)) = last_delivery(effects)
            && !later.iter().any(|effect| request_in(effect).is_some())
            && let Some(store) = stores.find(|store| store.revision() >= through)
            && was_first(store, prefix, lease, through)
        {
            return self.violated(format!(
                "{node} has watched {prefix} up to revision {through} and still sleeps, although it is \
                 the first in the queue"
            ));
        }
        Ok(())
    }

    fn observe(&mut self, _: Cluster<'_, Peer>, _: NodeId) -> Result<(), Violation> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kv::Op;

    #[test]
    fn a_waiter_is_the_first_from_the_end_of_its_predecessor_on() {
        let (lease, prefix) = (LeaseId::new(7), Key::from("lock/a/"));
        let mut store = Store::keeping(99);
        store.apply(&Op::LeaseGrant { lease, ttl_ms: 1_000 });
        store.apply(&Op::put("lock/b/x-8", ""));
        store.apply(&Op::put("lock/a/x-9", ""));
        store.apply(&Op::Put {
            key: "lock/a/x-7".into(),
            value: "".into(),
            lease,
            previous: false,
        });
        let queued = store.revision();
        assert!(!was_first(&store, &prefix, lease.unwrap(), queued));
        store.apply(&Op::Delete { key: "lock/a/x-9".into() });
        assert!(!was_first(&store, &prefix, lease.unwrap(), queued));
        assert!(was_first(&store, &prefix, lease.unwrap(), store.revision()));
    }
}
