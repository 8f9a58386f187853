//! Invariant `place-listed`: the key of a valid holder is in the store.

use super::super::{Peer, Settings};
use crate::kv::{Key, Revision, Store};
use crate::service::{self, invariants::ObservedClocks};
use splitbrain_core::{Cluster, Invariant, NodeId, NodeMap, Time, Violation};

/// While a client validly holds a lock, the client's key is in the store of every server that has
/// applied the creation of this key. So all clients that list a queue or group, or ask for the
/// leader, can see the holder.
#[derive(Debug)]
pub struct PlaceListed {
    clocks: ObservedClocks,
    /// The keys of each holder.
    valid_keys: NodeMap<Vec<ValidKey>>,
    /// The revision and the number of keys of each server that was checked since a holder got
    /// another key. While both stay the same, no key has left its store.
    checked: NodeMap<(Revision, usize)>,
}

#[derive(Debug)]
struct ValidKey {
    key: Key,
    token: Revision,
    /// The earliest time at which its lease can expire.
    until: Time,
}

impl PlaceListed {
    /// Creates the invariant. It uses the clock drift from the settings.
    pub fn new(settings: &Settings) -> PlaceListed {
        let clocks = ObservedClocks::new(&settings.service);
        PlaceListed { clocks, valid_keys: NodeMap::new(), checked: NodeMap::new() }
    }

    /// Records the keys of a client, with their tokens and the earliest ends of their leases.
    fn set_keys<'a>(
        &mut self,
        client: NodeId,
        keys: impl Iterator<Item = (&'a Key, Revision, Time)>,
        now: Time,
    ) {
        let valid = self.valid_keys.or_default(client);
        let mut nth = 0;
        for (key, token, until) in keys {
            match valid.get_mut(nth) {
                // The servers were checked for this key, because it was valid all the time.
                Some(known) if known.token == token && known.key == *key && known.until > now => {
                    known.until = until;
                }
                _ => {
                    self.checked.clear();
                    valid.truncate(nth);
                    valid.push(ValidKey { key: key.clone(), token, until });
                }
            }
            nth += 1;
        }
        valid.truncate(nth);
    }

    fn check_store(&mut self, server: NodeId, store: &Store, now: Time) -> Result<(), String> {
        let state = (store.revision(), store.len());
        if self.checked.insert(server, state) == Some(state) {
            return Ok(());
        }
        for (client, keys) in self.valid_keys.iter() {
            for ValidKey { key, token, until } in keys {
                if now < *until && store.revision() >= *token && store.get(key).is_none() {
                    let left = until.since(now).as_millis();
                    return Err(format!(
                        "{server} has no key {key}, but {client} holds it for another {left}ms"
                    ));
                }
            }
        }
        Ok(())
    }
}

impl Invariant<Peer> for PlaceListed {
    fn property(&self) -> &'static str {
        "place-listed"
    }

    fn observe(&mut self, cluster: Cluster<'_, Peer>, touched: NodeId) -> Result<(), Violation> {
        let node = cluster.node(touched);
        if let Some(server) = node.and_then(Peer::service).and_then(service::Peer::server) {
            let checked = self.check_store(touched, server.store(), cluster.now);
            return checked.or_else(|what| self.violated(what));
        }
        if let Some(client) = node.and_then(Peer::client) {
            let clock = self.clocks.read(touched, client.clock(), cluster.now);
            let keys = client.held_locks().values().filter_map(|held| {
                let until = client.service_client().assured_until(held.lease)?;
                Some((&held.own, held.token, clock.earliest(until)))
            });
            self.set_keys(touched, keys, cluster.now);
        } else {
            self.valid_keys.remove(&touched);
            self.checked.remove(&touched);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kv;

    #[test]
    fn missing_key_is_a_violation_until_its_lease_expires() {
        let mut property = PlaceListed::new(&Settings::default());
        let (server, client) = (NodeId::from_index(0), NodeId::from_index(3));
        let key: Key = "group/a/m-7".into();
        let until = Time::from_millis(1_000);
        property.set_keys(client, [(&key, Revision(2), until)].into_iter(), Time::ZERO);
        let mut check = |store: &Store, now| {
            let now = Time::from_millis(now);
            property.check_store(server, store, now)
        };
        let mut store = Store::new();
        // The server has not applied the creation yet.
        assert_eq!(check(&store, 500), Ok(()));
        store.apply(&kv::Op::put(key.clone(), "7"));
        assert_eq!(check(&store, 500), Ok(()));
        store.apply(&kv::Op::Delete { key: key.clone() });
        assert_eq!(
            check(&store, 900).unwrap_err(),
            "n1 has no key group/a/m-7, but n4 holds it for another 100ms"
        );
        // The first invariant would not check the same store again.
        let mut fresh = PlaceListed::new(&Settings::default());
        fresh.set_keys(client, [(&key, Revision(2), until)].into_iter(), Time::ZERO);
        assert_eq!(fresh.check_store(server, &store, until), Ok(()));
    }

    #[test]
    fn an_unchanged_store_is_checked_again_if_a_holder_becomes_valid_again() {
        let mut property = PlaceListed::new(&Settings::default());
        let (server, client) = (NodeId::from_index(0), NodeId::from_index(3));
        let (key, at): (Key, _) = ("group/a/m-7".into(), Time::from_millis);
        let mut store = Store::new();
        store.apply(&kv::Op::put("other", "7"));
        property.set_keys(client, [(&key, Revision(2), at(1_000))].into_iter(), at(0));
        assert_eq!(property.check_store(server, &store, at(1_000)), Ok(()));
        property.set_keys(client, [(&key, Revision(2), at(2_000))].into_iter(), at(1_100));
        assert!(property.check_store(server, &store, at(1_200)).is_err());
    }
}
