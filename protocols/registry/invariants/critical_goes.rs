//! Invariant `critical-goes`: the registry removes instances that stay critical.

use super::super::checks::record_interval;
use super::super::{Peer, Settings, check_of, entry, fence_of, status_of};
use crate::discovery::Instance;
use crate::discovery::health::Status;
use crate::kv::{Change, Key, KeyRange, KeyValue, Revision, Store};
use crate::service::invariants::{LeaderTime, LeaderTimeMark};
use splitbrain_core::SortedMap;
use splitbrain_core::{Cluster, Invariant, NodeId, Violation};
use std::time::Duration;

/// If an instance with a health check has been critical for the configured time, the registry
/// removes the instance (Consul: `deregister_critical_service_after`). The invariant counts only
/// the time in which a leader could act, and adds an allowance to the configured time. The time
/// continues when the leader changes: if each leader started to count from zero, a dead instance
/// would never be removed.
///
/// The allowance is half of the configured time for clock drift, two probe intervals, and three
/// seconds for commits. Each change of leader increases the allowance by the time that the old
/// leader had not recorded, by one probe, and by the time until a new leader starts. If instances
/// send heartbeats, the allowance and each of its increases also include one time to live, because
/// a new leader first waits for heartbeats.
#[derive(Debug)]
pub struct CriticalGoes {
    within: Duration,
    per_change: Duration,
    /// Measures only the time in which there is a leader that can act.
    leader_time: LeaderTime,
    /// For each critical entry, when it became critical. A new registration starts the time again.
    since: SortedMap<Key, LeaderTimeMark>,
    /// The revision of the leader's store at the last check.
    seen: Revision,
}

impl CriticalGoes {
    /// Creates the invariant. It uses the timeouts from the settings.
    pub fn new(settings: &Settings) -> CriticalGoes {
        let ms = Duration::from_millis;
        let within = ms(settings.deregister_after_ms);
        // After an election or a pause, a leader first waits for heartbeats.
        let listen_time = match settings.reporting_instances {
            0 => Duration::ZERO,
            _ => ms(settings.ttl_ms),
        };
        let attempts = ms(2 * settings.probe.interval_ms);
        let allowance = within / 2 + attempts + listen_time + ms(3_000);
        let raft = &settings.service.raft;
        CriticalGoes {
            within: within + allowance,
            per_change: record_interval(within)
                + listen_time
                + ms(settings.probe.timeout_ms + 2 * raft.election_ms_max),
            leader_time: LeaderTime::default(),
            since: SortedMap::new(),
            seen: Revision::ZERO,
        }
    }

    /// Processes the changes in the leader's store since the last check.
    fn process_changes(&mut self, store: &Store) {
        if store.revision() <= self.seen {
            return;
        }
        let range = entry::all();
        let now = self.leader_time.mark();
        if let Ok(changes) = store.changes_of(&range, self.seen.next()) {
            for change in changes {
                if !change.current().is_some_and(|found| is_critical(&found)) {
                    self.since.remove(change.key());
                } else if is_registration(store, change) {
                    self.since.insert(change.key().clone(), now);
                } else {
                    // While the instance stays critical, the registry writes the status repeatedly.
                    self.since.or_insert(change.key().clone(), now);
                }
            }
        } else {
            // The changes are compacted, so the counting starts again.
            self.since.clear();
            let keys = store.iter().map(|(key, _)| key);
            for key in keys.filter(|key| range.contains(key)) {
                if store.key_value(key).is_some_and(|found| is_critical(&found)) {
                    self.since.insert(key.clone(), now);
                }
            }
        }
        self.seen = store.revision();
    }

    fn check(&self) -> Result<(), String> {
        for (key, since) in &self.since {
            let elapsed = self.leader_time.since(*since);
            if elapsed.time > self.within + elapsed.changes * self.per_change {
                return Err(format!(
                    "{key} is critical and was not removed, although there was a leader for {}ms, with {} changes of leader",
                    elapsed.time.as_millis(),
                    elapsed.changes
                ));
            }
        }
        Ok(())
    }
}

/// Returns whether an entry has a health check and the status `critical`.
fn is_critical(found: &KeyValue) -> bool {
    let instance = Instance::decode(&found.key, &found.value);
    instance.is_ok_and(|it| status_of(&it) == Status::Critical && check_of(&it).is_some())
}

/// Returns whether the instance has made this change: only then the fence changes with the entry.
/// The value does not tell, because a faulty registry can write one that looks like a registration.
fn is_registration(store: &Store, change: &Change) -> bool {
    let fence = KeyRange::Key(fence_of(change.key()));
    let next = store.changes_of(&fence, change.revision()).ok().and_then(|mut all| all.next());
    next.is_some_and(|next| next.revision() == change.revision())
}

impl Invariant<Peer> for CriticalGoes {
    fn property(&self) -> &'static str {
        "critical-goes"
    }

    fn observe(&mut self, cluster: Cluster<'_, Peer>, touched: NodeId) -> Result<(), Violation> {
        let server = cluster.node(touched).and_then(Peer::server);
        let service = server.and_then(|server| server.service().server());
        self.leader_time.observe(cluster, touched, service);
        match server {
            Some(server) if self.leader_time.is_lessor(touched) => {
                self.process_changes(server.store());
                self.check().or_else(|what| self.violated(what))
            }
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::super::entry::{
        address_of, register, with_check, with_critical_for, with_status,
    };
    use super::*;
    use crate::discovery::health::{CheckKind, CheckSettings, ProbeSettings};
    use crate::kv::Op;
    use splitbrain_core::Time;

    fn instance() -> Instance {
        let node = NodeId::from_index(3);
        let instance = Instance::new("web", "web-n4", address_of(node), 80).unwrap();
        let check = CheckSettings {
            kind: CheckKind::Probe(ProbeSettings::default()),
            deregister_after_ms: Some(5_000),
        };
        with_check(&instance, &check).unwrap()
    }

    /// Runs `every_second` on a store for 60 seconds, with a new leader every `term_s` seconds.
    /// Returns the second at which the invariant fails.
    fn found_at(term_s: u64, mut every_second: impl FnMut(u64, &mut Store)) -> Option<u64> {
        let mut property = CriticalGoes::new(&Settings::default());
        let mut store = Store::keeping(99);
        for second in 0..60 {
            property.leader_time.advance_to(Time::from_secs(second));
            let term = second / term_s;
            let server = NodeId::from_index((term % 3) as usize);
            property.leader_time.set_lessor(Some((term, server)));
            every_second(second, &mut store);
            property.process_changes(&store);
            if property.check().is_err() {
                return Some(second);
            }
        }
        None
    }

    fn put(store: &mut Store, instance: &Instance) {
        store.apply(&Op::put(instance.key(), instance.encode()));
    }

    #[test]
    fn instance_that_stays_critical_is_a_violation_despite_leader_changes() {
        let critical = |long_s| with_critical_for(&instance(), Duration::from_secs(long_s));
        let critical = |long_s| critical(long_s).unwrap();
        // The limit is 5 s, plus 2.5 s for clock drift, two probes, and 3 s for commits.
        let stays_critical = |second, store: &mut Store| {
            if second == 1 {
                put(store, &critical(0));
            }
        };
        assert_eq!(found_at(100, stays_critical), Some(13));
        // Each new leader forgets for how long the instance was critical.
        let forgets = |second: u64, store: &mut Store| {
            if second.is_multiple_of(4) {
                put(store, &critical(0));
            }
        };
        let found = found_at(4, forgets).unwrap();
        assert!((13..40).contains(&found), "{found}");
        // The registry writes values that look like registrations.
        let fresh = with_status(&instance(), Status::Critical).unwrap();
        assert_eq!(found_at(100, |_, store| put(store, &fresh)), Some(12));
    }

    #[test]
    fn recovery_or_new_registration_resets_the_time() {
        let critical = with_critical_for(&instance(), Duration::from_secs(1)).unwrap();
        for other in [Status::Passing, Status::Critical, Status::Maintenance] {
            let other = with_status(&instance(), other).unwrap();
            let comes_back = |second: u64, store: &mut Store| {
                // Both changes happen between two checks.
                if second.is_multiple_of(8) {
                    let fence = store.key_value(&fence_of(&other.key()));
                    let fence = fence.map_or(Revision::ZERO, |fence| fence.mod_revision);
                    store.apply(&register(&other.key(), &other.encode(), None, fence, 1));
                    put(store, &critical);
                }
            };
            assert_eq!(found_at(100, comes_back), None);
        }
    }
}
