//! Invariant `registered`: clients can find every instance with a valid lease.

use super::super::{Peer, RegistrationState, Settings};
use crate::kv::{Key, Revision, Store};
use crate::service::invariants::{ChangedNodes, ObservedClocks};
use splitbrain_core::{Cluster, Invariant, NodeId, NodeMap, Time, Violation};

/// While a registered instance has a valid lease, its entry is in the store of every server that
/// has applied the registration. (This is the accuracy property of the failure detectors by Chandra
/// and Toueg: no healthy process is suspected.)
#[derive(Debug)]
pub struct Registered {
    clocks: ObservedClocks,
    /// For each registered node, the key of its entry, the revision of the registration, and the
    /// earliest true time at which its lease can expire.
    expected: NodeMap<(Key, Revision, Time)>,
    /// The nodes in the order of their latest change in `expected`. Each check of a server's store
    /// covers only the nodes that have changed since the last check of this store, unless the store
    /// may have removed a key.
    changed: ChangedNodes,
    /// For each server, the state at its last check: the count of `changed` and the store's
    /// revision. Without a change of either, the result stays the same.
    last_checked: NodeMap<(u64, Revision)>,
}

impl Registered {
    /// Creates the invariant. It uses the clock drift from the settings.
    pub fn new(settings: &Settings) -> Registered {
        Registered {
            clocks: ObservedClocks::new(&settings.service),
            expected: NodeMap::new(),
            changed: ChangedNodes::default(),
            last_checked: NodeMap::new(),
        }
    }

    /// Checks the instances that have changed since the server's last check, or all of them if the
    /// store may have removed a key. The invariant `history-equal` checks whether the server
    /// applied the registration correctly.
    fn check(&mut self, server: NodeId, store: &Store, now: Time) -> Result<(), String> {
        let state = (self.changed.count(), store.revision());
        let nodes: Vec<NodeId> = match self.last_checked.insert(server, state) {
            Some(last) if last == state => return Ok(()),
            Some((changes, revision)) if !may_have_removed(store, revision) => {
                self.changed.since(changes).collect()
            }
            _ => self.expected.keys().copied().collect(),
        };
        for node in nodes {
            let Some((key, since, until)) = self.expected.get(&node) else {
                continue;
            };
            if store.revision() >= *since && now < *until && store.get(key).is_none() {
                return Err(format!(
                    "{server} is at revision {} and has no entry {key}, although {node} registered it at revision {since} and \
                     holds a valid lease",
                    store.revision()
                ));
            }
        }
        Ok(())
    }
}

/// Whether a key may have been removed since the store had this revision.
fn may_have_removed(store: &Store, revision: Revision) -> bool {
    if store.revision() <= revision {
        // A smaller revision means that the server has restarted.
        return store.revision() < revision;
    }
    let since = Revision(revision.0 + 1);
    let changes = store.changes_since(since);
    changes.map_or(true, |mut changes| changes.any(|change| !change.is_put()))
}

impl Invariant<Peer> for Registered {
    fn property(&self) -> &'static str {
        "registered"
    }

    fn observe(&mut self, cluster: Cluster<'_, Peer>, touched: NodeId) -> Result<(), Violation> {
        match cluster.node(touched) {
            Some(Peer::Instance(instance)) => {
                let before = self.expected.remove(&touched);
                if let (RegistrationState::Registered { at, .. }, Some((until, shown))) =
                    (instance.phase(), instance.assured())
                {
                    let clock = self.clocks.read(touched, shown, cluster.now);
                    let entry = (instance.key().clone(), *at, clock.earliest(until));
                    self.expected.insert(touched, entry);
                }
                if before.as_ref() != self.expected.get(&touched) {
                    self.changed.note(touched);
                }
                Ok(())
            }
            Some(Peer::Server(server)) => {
                let checked = self.check(touched, server.store(), cluster.now);
                checked.or_else(|what| self.violated(what))
            }
            Some(_) => Ok(()),
            None => {
                self.expected.remove(&touched);
                Ok(())
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kv::Op;

    #[test]
    fn missing_entry_of_a_valid_lease_is_a_violation() {
        let (server, node) = (NodeId::from_index(0), NodeId::from_index(3));
        let mut property = Registered::new(&Settings::default());
        let key: Key = "/services/web/n4".into();
        let until = Time::from_secs(5);
        property.expected.insert(node, (key.clone(), Revision(2), until));
        let mut store = Store::new();
        let at = Time::from_secs(1);
        assert_eq!(
            property.check(server, &store, at),
            Ok(()),
            "the server has not applied the registration"
        );
        store.apply(&Op::put(key.clone(), "x"));
        assert_eq!(property.check(server, &store, at), Ok(()));
        store.apply(&Op::Delete { key });
        let error = property.check(server, &store, at).unwrap_err();
        assert!(error.contains("has no entry /services/web/n4"), "{error}");
        assert_eq!(property.check(server, &store, until), Ok(()));
    }
}
