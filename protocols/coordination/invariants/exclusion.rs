//! Invariant `exclusion`: a lock never has more valid holders than its mode allows.

use super::super::{LockMode, Peer, Settings};
use super::places::Places;
use crate::kv::Key;
use crate::service::invariants::{ObservedClocks, keeps_record};
use splitbrain_core::SortedMap;
use splitbrain_core::{Cluster, Invariant, NodeId, Status, Time, Violation};

/// At any moment, a mutex or an election has at most one valid holder, a lock with a writer has no
/// readers, and a semaphore has at most as many holders as permits (Gray and Cheriton, *Leases*,
/// SOSP 1989).
///
/// A holder is valid until its lease expires by the holder's own clock. A paused client may still
/// believe that it holds the lock, but it checks its clock before it acts. The operations and
/// answers of the clients tell who holds a lock, and in which mode.
#[derive(Debug)]
pub struct Exclusion {
    clocks: ObservedClocks,
    places: Places,
    /// For each lock (by the prefix of its wait queue), its holders with their mode and the
    /// earliest time at which their lease can expire.
    holders: SortedMap<Key, SortedMap<NodeId, (LockMode, Time)>>,
}

impl Exclusion {
    /// Creates the invariant. It uses the clock drift from the settings.
    pub fn new(settings: &Settings) -> Exclusion {
        let clocks = ObservedClocks::new(&settings.service);
        Exclusion { clocks, places: Places::default(), holders: SortedMap::new() }
    }

    fn forget(&mut self, client: NodeId) {
        for holders in self.holders.values_mut() {
            holders.remove(&client);
        }
    }

    /// Records that a client holds a lock until `until`. Fails if another valid holder excludes
    /// this client.
    fn add_holder(
        &mut self,
        client: NodeId,
        prefix: &Key,
        mode: LockMode,
        until: Time,
        now: Time,
    ) -> Result<(), String> {
        // The lease has expired during a pause. The client has not handled an event since, so it
        // does not know this yet.
        if until <= now {
            return Ok(());
        }
        let holders = self.holders.or_default(prefix.clone());
        holders.retain(|_, (_, until)| *until > now);
        let mut others = holders.iter().filter(|(other, _)| **other != client);
        // A holder that excludes this client, and the maximum number of holders.
        let conflict = match mode {
            LockMode::Member => None,
            LockMode::Exclusive => others.next().map(|other| (other, 1)),
            LockMode::Shared => {
                let writer = others.find(|(_, (mode, _))| *mode == LockMode::Exclusive);
                writer.map(|other| (other, 1))
            }
            LockMode::Permit(permits) => {
                let count = others.clone().count() as u64;
                let other = others.next().filter(|_| count >= permits.get());
                other.map(|other| (other, permits.get()))
            }
        };
        if let Some(((other, (_, other_until)), most)) = conflict {
            let left = other_until.since(now).as_millis();
            return Err(format!(
                "{client} holds {prefix}, but {other} also holds it for another {left}ms: the limit is {most}"
            ));
        }
        holders.insert(client, (mode, until));
        Ok(())
    }
}

impl Invariant<Peer> for Exclusion {
    fn property(&self) -> &'static str {
        "exclusion"
    }

    keeps_record!(inputs and effects: places);

    fn observe(&mut self, cluster: Cluster<'_, Peer>, touched: NodeId) -> Result<(), Violation> {
        let client = cluster.node(touched).and_then(Peer::client);
        if client.is_some() || cluster.status(touched) == Status::Down {
            self.forget(touched);
        }
        let Some(client) = client else {
            return Ok(());
        };
        let now = cluster.now;
        let clock = self.clocks.read(touched, client.clock(), now);
        let valid = self.places.held(touched).filter_map(|(prefix, place)| {
            Some((prefix.clone(), place.mode, place.assured_until(cluster, touched)?))
        });
        for (prefix, mode, until) in valid.collect::<Vec<_>>() {
            let added = self.add_holder(touched, &prefix, mode, clock.earliest(until), now);
            added.or_else(|what| self.violated(what))?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::num::NonZeroU64;

    fn add_holder(
        property: &mut Exclusion,
        client: usize,
        mode: LockMode,
        now: u64,
    ) -> Result<(), String> {
        let (until, now) = (Time::from_millis(now + 1_000), Time::from_millis(now));
        let client = NodeId::from_index(client);
        property.add_holder(client, &"lock/a/".into(), mode, until, now)
    }

    #[test]
    fn second_mutex_holder_is_a_violation_until_the_first_lease_expires() {
        let mut property = Exclusion::new(&Settings::default());
        assert_eq!(add_holder(&mut property, 3, LockMode::Exclusive, 0), Ok(()));
        assert_eq!(add_holder(&mut property, 3, LockMode::Exclusive, 100), Ok(()));
        let both = add_holder(&mut property, 4, LockMode::Exclusive, 1_000);
        assert_eq!(
            both.unwrap_err(),
            "n5 holds lock/a/, but n4 also holds it for another 100ms: the limit is 1"
        );
        assert_eq!(add_holder(&mut property, 4, LockMode::Exclusive, 1_100), Ok(()));
        // The first client resumes after a pause. Its lease has expired, but it does not know this
        // yet.
        let (resumed, now) = (NodeId::from_index(3), Time::from_millis(1_100));
        let resumed_holder =
            property.add_holder(resumed, &"lock/a/".into(), LockMode::Exclusive, now, now);
        assert_eq!(resumed_holder, Ok(()));
        property.forget(NodeId::from_index(4));
        assert_eq!(add_holder(&mut property, 5, LockMode::Exclusive, 1_200), Ok(()));
    }

    #[test]
    fn readers_share_a_lock_but_not_with_a_writer() {
        let mut property = Exclusion::new(&Settings::default());
        for reader in [3, 4] {
            assert_eq!(add_holder(&mut property, reader, LockMode::Shared, 0), Ok(()));
        }
        assert!(add_holder(&mut property, 5, LockMode::Exclusive, 10).is_err());
        let mut property = Exclusion::new(&Settings::default());
        assert_eq!(add_holder(&mut property, 5, LockMode::Exclusive, 0), Ok(()));
        assert!(add_holder(&mut property, 3, LockMode::Shared, 10).is_err());
    }

    #[test]
    fn semaphore_has_at_most_as_many_holders_as_permits() {
        let two = LockMode::Permit(NonZeroU64::MIN.saturating_add(1));
        let mut property = Exclusion::new(&Settings::default());
        for holder in [3, 4] {
            assert_eq!(add_holder(&mut property, holder, two, 0), Ok(()));
        }
        assert!(add_holder(&mut property, 5, two, 10).is_err());
    }
}
