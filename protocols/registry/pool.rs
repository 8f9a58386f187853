//! The instances of one service from a caller's view. Chooses the instance for each call.

use super::Settings;
use super::entry::node_of;
use crate::discovery::balance::{Balancer, Request};
use crate::discovery::breaker::{Breaker, BreakerState, CallOutcome, Permit};
use crate::discovery::outlier::OutlierDetector;
use crate::discovery::{Instance, Label};
use splitbrain_core::{NodeId, Rng, SortedMap, Time};
use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

/// The instances of a service, and the results of earlier calls to them.
#[derive(Clone, Debug)]
pub(super) struct Pool {
    instances: Vec<Arc<Instance>>,
    balancer: Balancer,
    outliers: OutlierDetector,
    /// The breakers of all instances that were called.
    breakers: SortedMap<Label, Breaker>,
    /// Instances that have left the service but still have a breaker, with the time at which they
    /// left.
    removed_at: SortedMap<Label, Time>,
    /// How long to keep the breaker of an instance that has left. It covers the longest time for
    /// which a breaker can affect calls.
    breaker_retention: Duration,
    /// The number of choices so far, and the latest [`PICKS_MAX`] of them.
    picks: (u64, VecDeque<Pick>),
}

const PICKS_MAX: usize = 64;

/// A choice of the load balancer with its inputs, for invariants.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Pick {
    /// All instances with their number of outstanding calls.
    pub instances: Vec<(Label, u64)>,
    /// The instances that this call has already tried.
    pub tried: BTreeSet<Label>,
    /// The excluded instances: the call has already tried them, or their breakers have refused the
    /// call.
    pub avoided: BTreeSet<Label>,
    /// All instances ejected as outliers. If too many are ejected, some of them still get calls.
    pub ejected: BTreeSet<Label>,
    /// The chosen instance, or `None` if there was no candidate.
    pub picked: Option<Label>,
    /// The key of the request.
    pub key: String,
}

/// The instance that gets the next attempt.
#[derive(Clone, Debug)]
pub(super) struct ChosenInstance {
    pub(super) instance: Label,
    pub(super) node: NodeId,
    pub(super) permit: Permit,
    /// The end of the breaker's half-open phase, if it is half open. It identifies the phase.
    pub(super) trial: Option<Time>,
    /// How often breakers refused the call before this choice.
    pub(super) refused: usize,
}

impl Pool {
    pub(super) fn new(settings: &Settings, seed: u64) -> Pool {
        Pool {
            instances: Vec::new(),
            balancer: Balancer::new(settings.policy, seed),
            outliers: OutlierDetector::new(settings.outliers),
            breakers: SortedMap::new(),
            removed_at: SortedMap::new(),
            breaker_retention: Duration::from_millis(
                (settings.breaker.open_ms_max + settings.breaker.half_open_ms_max)
                    .max(settings.breaker.window_ms),
            ),
            picks: (0, VecDeque::new()),
        }
    }

    pub(super) fn picks(&self) -> (u64, &VecDeque<Pick>) {
        (self.picks.0, &self.picks.1)
    }

    /// Lets the balancer choose an instance that is neither excluded nor ejected.
    fn pick(
        &mut self,
        key: &str,
        (tried, avoided): (&BTreeSet<Label>, &BTreeSet<Label>),
        now: Time,
        rng: &mut Rng,
    ) -> Option<Label> {
        let balancer = &self.balancer;
        let ids = self.instances.iter().map(|instance| instance.id());
        let instances = ids.map(|id| (id.clone(), balancer.outstanding(id))).collect();
        let ejected = self.outliers.ejected(now).ids;
        let excluded = &ejected.union(avoided).cloned().collect();
        let picked = self.balancer.pick(&Request { key, excluded }, rng);
        let (count, latest) = &mut self.picks;
        *count += 1;
        if latest.len() >= PICKS_MAX {
            latest.pop_front();
        }
        latest.push_back(Pick {
            instances,
            tried: tried.clone(),
            avoided: avoided.clone(),
            ejected: self.outliers.all_ejected(now).cloned().collect(),
            picked: picked.clone(),
            key: key.to_owned(),
        });
        picked
    }

    /// Replaces the list of instances. The pool keeps the breakers of removed instances for some
    /// time: if the registry removes an instance only for a short time, its open breaker must stay
    /// open.
    pub(super) fn set_instances(&mut self, instances: &[Arc<Instance>], now: Time) {
        if self.instances == instances {
            return;
        }
        self.instances = instances.to_vec();
        self.balancer.set_instances(instances.iter().map(Arc::as_ref));
        let ids = || instances.iter().map(|instance| instance.id());
        self.outliers.set_instances(ids(), now);
        let ids: BTreeSet<&Label> = ids().collect();
        self.removed_at.retain(|id, _| !ids.contains(id));
        let Pool { balancer, removed_at, breaker_retention, .. } = self;
        self.breakers.retain(|id, _| {
            if ids.contains(id) {
                return true;
            }
            let since = *removed_at.or_insert(id.clone(), now);
            let retention = *breaker_retention;
            bug!(ForgetsOpenBreaker => let retention = retention / 1_000);
            // Pending calls still report their result to the breaker.
            let is_kept = balancer.outstanding(id) > 0 || now < since + retention;
            if !is_kept {
                removed_at.remove(id);
            }
            is_kept
        });
    }

    /// Chooses an instance. It prefers instances that the call has not tried. If no instance is
    /// available, returns how often breakers refused the call.
    pub(super) fn choose(
        &mut self,
        key: &str,
        tried: &BTreeSet<Label>,
        settings: &Settings,
        now: Time,
        rng: &mut Rng,
    ) -> Result<ChosenInstance, usize> {
        let mut refused = 0;
        let passes = [tried.clone(), BTreeSet::new()];
        bug!(RetriesSameInstance => let passes = [BTreeSet::new(), tried.clone()]);
        for mut avoided in passes {
            while let Some(id) = self.pick(key, (tried, &avoided), now, rng) {
                let new = || Breaker::new(settings.breaker);
                let breaker = self.breakers.or_insert_with(id.clone(), new);
                bug!(RetriesBypassBreaker if !tried.is_empty() => let breaker = &mut new());
                let node = self.instances.iter().find(|instance| *instance.id() == id);
                let node = node.and_then(|instance| node_of(instance.address()));
                if let Some(node) = node
                    && let Ok(permit) = breaker.try_call(now)
                {
                    let trial = match breaker.state(now) {
                        BreakerState::HalfOpen { until, .. } => Some(until),
                        BreakerState::Closed | BreakerState::Open { .. } => None,
                    };
                    return Ok(ChosenInstance { instance: id, node, permit, trial, refused });
                }
                refused += 1;
                self.balancer.finished(&id);
                avoided.insert(id);
            }
        }
        Err(refused)
    }

    /// Records the result of a call. Returns whether it opened the breaker, and whether it ejected
    /// the instance.
    pub(super) fn report(
        &mut self,
        id: &Label,
        permit: Permit,
        is_success: bool,
        now: Time,
    ) -> (bool, bool) {
        if is_success || !bug!(KeepsFailedAttempts) {
            self.balancer.finished(id);
        }
        let outcome = if is_success { CallOutcome::Succeeded } else { CallOutcome::Failed };
        let is_open = |breaker: &Breaker| matches!(breaker.state(now), BreakerState::Open { .. });
        let opened = self.breakers.get_mut(id).is_some_and(|breaker| {
            let was_open = is_open(breaker);
            breaker.report(permit, outcome, now);
            !was_open && is_open(breaker)
        });
        let ejected = self.outliers.report(id, is_success, now).is_some();
        (opened, ejected)
    }

    pub(super) fn breakers(&self) -> impl Iterator<Item = (&Label, &Breaker)> {
        self.breakers.iter()
    }
}

#[cfg(test)]
mod tests {
    use super::super::entry::address_of;
    use super::*;
    use splitbrain_core::{Purpose, Seed};

    fn instances(count: usize) -> Vec<Arc<Instance>> {
        let instance = |nth| {
            let address = address_of(NodeId::from_index(nth));
            Arc::new(Instance::new("web", &format!("n{nth}"), address, 80).unwrap())
        };
        (1..=count).map(instance).collect()
    }

    fn pool(count: usize) -> (Pool, Settings, Rng) {
        let settings = Settings::default();
        let mut pool = Pool::new(&settings, 1);
        pool.set_instances(&instances(count), Time::ZERO);
        (pool, settings, Seed(3).stream(Purpose::User(0)))
    }

    #[test]
    fn call_prefers_untried_instances() {
        let (mut pool, settings, mut rng) = pool(2);
        let mut tried = BTreeSet::new();
        for expected_new in [true, true, false] {
            let chosen = pool.choose("k", &tried, &settings, Time::ZERO, &mut rng);
            let chosen = chosen.unwrap();
            assert_eq!(tried.insert(chosen.instance.clone()), expected_new);
            let node = format!("n{}", chosen.node.index());
            assert_eq!(chosen.instance.as_str(), node);
            pool.report(&chosen.instance, chosen.permit, true, Time::ZERO);
        }
    }

    #[test]
    fn failing_instance_gets_no_calls_and_then_one_trial_call() {
        let (mut pool, settings, mut rng) = pool(1);
        let (tried, mut now) = (BTreeSet::new(), Time::ZERO);
        let mut opened = 0;
        while let Ok(chosen) = pool.choose("k", &tried, &settings, now, &mut rng) {
            assert_eq!(chosen.trial, None);
            let (opens, _) = pool.report(&chosen.instance, chosen.permit, false, now);
            opened += usize::from(opens);
        }
        assert_eq!(opened, 1);
        now = Time::from_millis(settings.breaker.open_ms);
        let pick = pool.choose("k", &tried, &settings, now, &mut rng).unwrap();
        assert!(pick.trial.is_some());
        let second = pool.choose("k", &tried, &settings, now, &mut rng);
        assert!(matches!(second, Err(2)), "refused with and without `tried`");
    }

    #[test]
    fn breaker_stays_open_while_its_instance_is_removed_for_a_moment() {
        let (mut pool, settings, mut rng) = pool(1);
        let (tried, at) = (BTreeSet::new(), Time::from_millis);
        while let Ok(chosen) = pool.choose("k", &tried, &settings, at(0), &mut rng) {
            pool.report(&chosen.instance, chosen.permit, false, at(0));
        }
        pool.set_instances(&[], at(10));
        pool.set_instances(&instances(1), at(20));
        assert!(pool.choose("k", &tried, &settings, at(30), &mut rng).is_err());
        let open_ms = settings.breaker.open_ms;
        let pick = pool.choose("k", &tried, &settings, at(open_ms), &mut rng);
        let pick = pick.unwrap();
        assert!(pick.trial.is_some());
        pool.report(&pick.instance, pick.permit, false, at(open_ms));
        // Breakers of instances that stay away are removed, so the pool does not grow without
        // limit.
        pool.set_instances(&[], at(open_ms));
        pool.set_instances(&instances(2)[1..], at(open_ms + 1));
        assert_eq!(pool.breakers().count(), 1);
        pool.set_instances(&[], at(open_ms + 20_000));
        assert_eq!((pool.breakers().count(), pool.removed_at.len()), (0, 0));
    }
}
