//! Invariant `age-true`: a cache never claims to be fresher than it is.

use super::super::{Peer, Settings, entry};
use crate::discovery::cache::Cache;
use crate::discovery::{Instance, Label};
use crate::kv::{Revision, Store};
use crate::service::invariants::{ClockReading, ObservedClocks};
use splitbrain_core::{Cluster, Invariant, NodeId, NodeMap, SortedMap, Time, Violation};
use std::collections::VecDeque;

/// A cache says for each service at which time its data was complete. All changes to the service
/// before this time must be in the cache. Clients that see the age of an answer rely on this
/// (Consul: `X-Consul-LastContact`).
///
/// A change counts from the time at which the first server has applied it.
#[derive(Debug)]
pub struct AgeTrue {
    clocks: ObservedClocks,
    /// For each service, the revisions of the latest changes and the true times at which the first
    /// server had applied them.
    changes: SortedMap<Label, VecDeque<(u64, Time)>>,
    /// The greatest revision that any server has reached.
    seen: Revision,
    /// For each client and service, the revision and local time at the last check.
    last_checked: NodeMap<SortedMap<Label, (u64, Time)>>,
}

/// Number of remembered changes per service. If a cache lacks more changes than this, the check
/// only compares it with the remembered ones.
const CHANGES_MAX: usize = 256;

impl AgeTrue {
    /// Creates the invariant. It uses the clock drift from the settings.
    pub fn new(settings: &Settings) -> AgeTrue {
        AgeTrue {
            clocks: ObservedClocks::new(&settings.service),
            changes: SortedMap::new(),
            seen: Revision::ZERO,
            last_checked: NodeMap::new(),
        }
    }

    /// Records the changes that this server has applied before all other servers.
    fn record_changes(&mut self, store: &Store, now: Time) {
        if store.revision() <= self.seen {
            return;
        }
        let instances = entry::all();
        if let Ok(changes) = store.changes_of(&instances, self.seen.next()) {
            for change in changes {
                let Ok((service, _)) = Instance::parse_key(change.key()) else {
                    continue;
                };
                let latest = self.changes.or_default(service);
                if latest.len() >= CHANGES_MAX {
                    latest.pop_front();
                }
                latest.push_back((change.revision().0, now));
            }
        }
        self.seen = store.revision();
    }

    fn check(&mut self, client: NodeId, cache: &Cache, clock: ClockReading) -> Result<(), String> {
        let last_checked = self.last_checked.or_default(client);
        for (service, revision, as_of) in cache.known() {
            if last_checked.get(service) == Some(&(revision, as_of)) {
                continue;
            }
            last_checked.insert(service.clone(), (revision, as_of));
            // `None` means that the clock may have shown this time at the start of the run. There
            // were no changes before the start, so there is nothing to check.
            let Some(was_at) = clock.earliest_before(as_of) else {
                continue;
            };
            let unknown = self.changes.get(service).and_then(|changes| {
                let next = changes.partition_point(|(changed, _)| *changed <= revision);
                changes.get(next)
            });
            if let Some((changed, at)) = unknown.filter(|(_, at)| *at < was_at) {
                return Err(format!(
                    "{client} has {service} at revision {revision} and claims that this was complete at {was_at}, but it was changed at \
                     revision {changed}, which some server had applied at {at}"
                ));
            }
        }
        Ok(())
    }
}

impl Invariant<Peer> for AgeTrue {
    fn property(&self) -> &'static str {
        "age-true"
    }

    fn observe(&mut self, cluster: Cluster<'_, Peer>, touched: NodeId) -> Result<(), Violation> {
        let Some(peer) = cluster.node(touched) else {
            self.last_checked.remove(&touched);
            return Ok(());
        };
        if let Some(server) = peer.server() {
            self.record_changes(server.store(), cluster.now);
        }
        if let (Some(engine), Some(client)) = (peer.engine(), peer.service().client()) {
            let clock = self.clocks.read(touched, client.clock(), cluster.now);
            let checked = self.check(touched, engine.cache(), clock);
            return checked.or_else(|what| self.violated(what));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::discovery::cache::CacheSettings;
    use crate::kv::Op;

    #[test]
    fn cache_that_claims_to_be_too_fresh_is_a_violation() {
        let (client, at) = (NodeId::from_index(7), Time::from_secs);
        let settings = Settings::default();
        let mut property = AgeTrue::new(&settings);
        let mut store = Store::keeping(99);
        store.apply(&Op::put("/services/web/n4", "x"));
        property.record_changes(&store, at(10));
        let first = store.revision().0;
        store.apply(&Op::put("/services/db/n5", "x"));
        property.record_changes(&store, at(15));
        store.apply(&Op::put("/services/web/n4", "y"));
        property.record_changes(&store, at(20));
        let second = store.revision().0;
        // The client's clock is two seconds behind.
        let clock = property.clocks.read(client, at(28), at(30));
        let mut check = |revision, as_of| {
            let mut cache = Cache::new(CacheSettings::default());
            let web = Label::new("web").unwrap();
            cache.apply_lookup(&web, revision, [], at(as_of));
            property.check(client, &cache, clock)
        };
        assert_eq!(check(first, 12), Ok(()));
        assert_eq!(check(first, 18), Ok(()));
        assert_eq!(check(second, 28), Ok(()));
        let why = check(first, 27).unwrap_err();
        assert!(why.contains("which some server had applied at 20.000s"), "{why}");
        assert_eq!(check(first, 27), Ok(()), "each violation is reported once");
    }
}
