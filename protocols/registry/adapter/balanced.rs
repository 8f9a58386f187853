//! Checks that callers select instances according to the load-balancing policy.

use super::key_orders::KeyOrders;
use crate::discovery::Label;
use crate::discovery::balance::Policy;
use crate::discovery::outlier::OutlierSettings;
use crate::registry::invariants::calls::{Caller, Calls, attempts_in};
use crate::registry::{Peer, Pick, Settings, id_of};
use crate::service::invariants::keeps_record;
use splitbrain::check::balance::{self, Claim, Name, PickChecker};
use splitbrain::{Cluster, Effect, Invariant, NodeId, Time, Violation};
use std::collections::{BTreeMap, VecDeque};

/// While the instances of a service stay the same, each client or proxy must pick them according to
/// its policy. In scenarios, all instances have the same weight.
///
/// This check does not use the caller's code to determine which instances the caller may pick.
/// Ejected outliers are excluded, unless so many are ejected that the others would be overloaded.
/// With consistent hashing, all callers must agree on the instance for a key.
///
/// The caller records each pick with its inputs. Its messages must confirm this record: the
/// receivers, the outstanding calls, and the instances that a call has tried.
#[derive(Debug)]
pub(super) struct Balanced {
    /// What the policy guarantees.
    claim: Claim,
    outliers: OutlierSettings,
    key_orders: KeyOrders,
    /// Maps a caller and a service to the picks.
    seen: BTreeMap<(NodeId, Label), SeenPicks>,
    calls: Calls,
}

/// The picks of one caller for one service.
///
/// A pick chooses an instance for an attempt of a call. If the circuit breaker of this instance
/// refuses the call, the caller picks again. It picks an instance that failed in an earlier attempt
/// only if no other one is left.
#[derive(Debug, Default)]
struct SeenPicks {
    count: u64,
    checker: Option<PickChecker>,
    /// The last pick. The flag is true if the breakers of all untried instances have refused the
    /// call. Then the call may go to a tried instance again. `None` if this check has missed picks.
    last: Option<(Pick, bool)>,
}

impl SeenPicks {
    /// Checks that a retry goes to an untried instance, unless the breakers of all untried
    /// instances have refused the call.
    fn check_retry(&mut self, pick: &Pick) -> Result<(), String> {
        let all_refused = self.last.take().is_none_or(|(last, all_refused)| {
            // If the last pick found no instance, the caller now also picks from the tried ones.
            let Some(refused) = last.picked else {
                return true;
            };
            // The picks belong to the same call if the previously picked instance refused it.
            let is_same_call = pick.avoided.len() == last.avoided.len() + 1;
            all_refused && is_same_call && pick.avoided.contains(&refused)
        });
        self.last = Some((pick.clone(), all_refused));
        match &pick.picked {
            Some(picked) if pick.tried.contains(picked) && !all_refused => {
                Err(format!("a retry went to {picked} again, although untried instances were left"))
            }
            _ => Ok(()),
        }
    }
}

impl Balanced {
    pub(super) fn new(settings: &Settings) -> Balanced {
        let claim = match settings.policy {
            Policy::RoundRobin => Claim::RoundRobin,
            Policy::LeastOutstanding => Claim::LeastOutstanding,
            Policy::PowerOfTwoChoices => Claim::TwoChoices,
            Policy::ConsistentHashing { load_percent_max } => {
                Claim::BoundedLoads { factor: (u64::from(load_percent_max), 100) }
            }
            // After an average of 50 picks per instance, the probability that one instance has ten
            // times fewer picks than another is below 1 in 10^13.
            Policy::WeightedRoundRobin | Policy::Random => {
                Claim::Spread { ratio_max: (10, 1), picks_each_min: 50 }
            }
        };
        Balanced {
            claim,
            outliers: settings.outliers,
            key_orders: KeyOrders::default(),
            seen: BTreeMap::new(),
            calls: Calls::new(settings),
        }
    }

    /// Forgets the picks of a node that has stopped. After a restart, the node counts from zero.
    fn forget(&mut self, node: NodeId) {
        self.seen.retain(|(caller, _), _| *caller != node);
    }

    /// Checks the new picks of a caller. `count` is the number of all its picks, and `latest`
    /// contains the last ones. Returns an error if a pick violates the policy.
    fn check_picks(
        &mut self,
        node: NodeId,
        service: &Label,
        count: u64,
        latest: &VecDeque<Pick>,
    ) -> Option<String> {
        let key = (node, service.clone());
        let seen = self.seen.entry(key).or_default();
        let new = match count.checked_sub(seen.count) {
            Some(new) => usize::try_from(new).unwrap_or(usize::MAX),
            // The node has restarted, and this check was not called while it was down. So all picks
            // are new.
            None => usize::MAX,
        };
        seen.count = count;
        if new > latest.len() {
            (seen.checker, seen.last) = (None, None);
        }
        let skipped = latest.len().saturating_sub(new);
        for pick in latest.iter().skip(skipped) {
            if let Err(error) = seen.check_retry(pick) {
                return Some(format!("{node} calls {service}: {error}"));
            }
            let pick = to_checked_pick(pick, &self.outliers);
            let checker = match &mut seen.checker {
                Some(checker) if checker.is_among(&pick) => checker,
                checker => checker.insert(PickChecker::new(self.claim, &pick)),
            };
            if let Err(error) = checker.pick(&pick).and_then(|()| checker.spread()) {
                return Some(format!("{node} calls {service}: {error}"));
            }
            if let Claim::BoundedLoads { factor } = self.claim
                && let Err(error) = self.key_orders.pick(service, &pick, factor)
            {
                return Some(format!("{node} calls {service}: {error}"));
            }
        }
        None
    }
}

/// Compares the picks of one handler call with its effects. `caller` does not include these effects.
fn confirm_picks<'a>(
    (caller, now): (&Caller, Time),
    service: &Label,
    picks: &(impl Iterator<Item = &'a Pick> + Clone),
    effects: &[Effect<Peer>],
) -> Result<(), String> {
    let sent = attempts_in(effects).filter(|(_, call)| call.service == *service);
    let sent: Vec<String> = sent.map(|(to, _)| id_of(service, to)).collect();
    let picked = || picks.clone().filter_map(|pick| pick.picked.as_ref());
    if let Some(instance) = sent.iter().find(|sent| !picked().any(|id| id.as_str() == *sent)) {
        return Err(format!("{instance} gets a call, but was not picked"));
    }
    for pick in picks.clone() {
        let is_known = |tried: &str| pick.tried.iter().any(|id| id.as_str() == tried);
        if let Some(tried) = caller.tried(service, &pick.key).iter().find(|it| !is_known(it)) {
            return Err(format!("a retry does not know that its call has tried {tried}"));
        }
        for (instance, counted) in &pick.instances {
            let (min, max) = caller.outstanding(instance, now);
            let max = max + sent.iter().filter(|sent| *sent == instance.as_str()).count() as u64;
            if !(min..=max).contains(counted) {
                return Err(format!(
                    "it counts {counted} outstanding calls to {instance}, but has {min} to {max}"
                ));
            }
        }
    }
    Ok(())
}

/// Converts a pick for the checker. Determines which instances the caller could pick.
fn to_checked_pick(pick: &Pick, outliers: &OutlierSettings) -> balance::Pick {
    let name = |label: &Label| -> Name { label.as_str().into() };
    let (all, ejected) = (pick.instances.len() as u64, pick.ejected.len() as u64);
    let left = all.saturating_sub(ejected);
    let is_panic = left == 0 || left * 100 < all * outliers.panic_percent;
    let is_eligible =
        |id: &Label| (is_panic || !pick.ejected.contains(id)) && !pick.avoided.contains(id);
    let eligible = pick.instances.iter().filter(|(id, _)| is_eligible(id));
    balance::Pick {
        eligible: eligible.map(|(id, outstanding)| (name(id), *outstanding)).collect(),
        picked: pick.picked.as_ref().map(name),
        key: Some(pick.key.as_str().into()),
    }
}

impl Invariant<Peer> for Balanced {
    fn property(&self) -> &'static str {
        "balanced"
    }

    keeps_record!(inputs: calls);

    fn on_effects(
        &mut self,
        cluster: Cluster<'_, Peer>,
        node: NodeId,
        effects: &[Effect<Peer>],
    ) -> Result<(), Violation> {
        let Some(engine) = cluster.node(node).and_then(Peer::engine) else { return Ok(()) };
        for (service, count, latest) in engine.picks() {
            let seen = self.seen.get(&(node, service.clone())).map_or(0, |seen| seen.count);
            // The caller keeps only its latest picks.
            if let Some(old) = latest.len().checked_sub(count.saturating_sub(seen) as usize)
                && let Some(caller) = self.calls.of(node)
                && let Err(error) = confirm_picks(
                    (caller, cluster.clock(node)),
                    service,
                    &latest.range(old..),
                    effects,
                )
            {
                return self.violated(format!("{node} calls {service}: {error}"));
            }
            if let Some(error) = self.check_picks(node, service, count, latest) {
                return self.violated(error);
            }
        }
        self.calls.on_effects(cluster, node, effects);
        Ok(())
    }

    fn observe(&mut self, cluster: Cluster<'_, Peer>, touched: NodeId) -> Result<(), Violation> {
        if cluster.node(touched).is_none() {
            self.forget(touched);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    fn label(text: &str) -> Label {
        Label::new(text).unwrap()
    }

    fn pick(outstanding: [u64; 3], picked: usize) -> Pick {
        let ids = ["a", "b", "c"].map(label);
        Pick {
            picked: Some(ids[picked].clone()),
            instances: ids.into_iter().zip(outstanding).collect(),
            tried: BTreeSet::new(),
            avoided: BTreeSet::new(),
            ejected: BTreeSet::new(),
            key: "k".to_owned(),
        }
    }

    /// Returns the error after each of these picks.
    fn errors(policy: Policy, picks: &[Pick]) -> Vec<Option<String>> {
        let mut balanced = Balanced::new(&Settings { policy, ..Settings::default() });
        let mut latest = VecDeque::new();
        let picks = picks.iter().zip(1..);
        let node = NodeId::from_index(7);
        picks
            .map(|(pick, count)| {
                latest.push_back(pick.clone());
                balanced.check_picks(node, &label("s1"), count, &latest)
            })
            .collect()
    }

    #[test]
    fn picks_must_follow_the_policy() {
        let in_turn = [0, 1, 2, 0].map(|nth| pick([0, 0, 0], nth));
        assert!(errors(Policy::RoundRobin, &in_turn).iter().all(Option::is_none));
        let twice = errors(Policy::RoundRobin, &[0, 0].map(|nth| pick([0, 0, 0], nth)));
        assert_eq!(
            twice,
            [None, Some("n8 calls s1: a was picked 2 times, and b 0 times, while the instances stayed the same".to_owned())]
        );
        let random = [0, 2, 2, 1].repeat(100).into_iter().map(|nth| pick([0, 0, 0], nth));
        let random: Vec<Pick> = random.collect();
        assert!(errors(Policy::Random, &random).iter().all(Option::is_none));
        let always_b = errors(Policy::Random, &vec![pick([0, 0, 0], 1); 150]);
        assert_eq!(always_b.iter().position(Option::is_some), Some(149));
        let bounded = Policy::ConsistentHashing { load_percent_max: 150 };
        for (policy, outstanding, picked, is_valid) in [
            (Policy::PowerOfTwoChoices, [3, 1, 2], 0, false),
            (Policy::PowerOfTwoChoices, [3, 1, 2], 2, true),
            (Policy::LeastOutstanding, [3, 1, 2], 2, false),
            (bounded, [5, 0, 0], 0, false),
            (bounded, [1, 1, 1], 0, true),
        ] {
            let error = errors(policy, &[pick(outstanding, picked)]).remove(0);
            assert_eq!(error.is_none(), is_valid, "{policy:?}: {error:?}");
        }
    }

    #[test]
    fn a_restarted_caller_begins_again() {
        let mut balanced =
            Balanced::new(&Settings { policy: Policy::RoundRobin, ..Settings::default() });
        let check = |balanced: &mut Balanced, picks: &[usize]| {
            let latest = picks.iter().map(|nth| pick([0, 0, 0], *nth)).collect();
            let count = picks.len() as u64;
            balanced.check_picks(NodeId::from_index(7), &label("s1"), count, &latest)
        };
        assert_eq!(check(&mut balanced, &[0]), None);
        balanced.forget(NodeId::from_index(7));
        // The caller starts with the same instance, and has as many picks as before the restart.
        assert_eq!(check(&mut balanced, &[0]), None);
        assert_eq!(check(&mut balanced, &[0, 1]), None);
        assert!(check(&mut balanced, &[0, 1, 1]).is_some());
    }

    #[test]
    fn a_retry_goes_to_an_untried_instance_if_one_accepts_it() {
        let retry = |avoided: &[&str], picked: Option<usize>| Pick {
            tried: [label("a")].into(),
            avoided: avoided.iter().map(|id| label(id)).collect(),
            picked: picked.map(|nth| label(["a", "b", "c"][nth])),
            ..pick([0, 0, 0], 0)
        };
        let first = pick([0, 0, 0], 0);
        let all_refuse = [
            first.clone(),
            retry(&["a"], Some(1)),
            retry(&["a", "b"], Some(2)),
            retry(&["a", "b", "c"], None),
            retry(&[], Some(1)),
            retry(&["b"], Some(0)),
        ];
        let no_errors = errors(Policy::Random, &all_refuse);
        assert!(no_errors.iter().all(Option::is_none), "{no_errors:?}");
        let same = errors(Policy::Random, &[first, retry(&[], Some(0))]).remove(1);
        assert_eq!(
            same.as_deref(),
            Some("n8 calls s1: a retry went to a again, although untried instances were left")
        );
    }

    #[test]
    fn an_ejected_instance_is_not_picked_unless_too_many_are_ejected() {
        let picked = |ejected: &[&str], picked| {
            let ejected = ejected.iter().map(|id| label(id)).collect();
            let pick = Pick { ejected, ..pick([0, 0, 0], picked) };
            errors(Policy::Random, &[pick]).remove(0)
        };
        assert_eq!(picked(&["a"], 1), None);
        let ejected = picked(&["a"], 0);
        assert_eq!(ejected.as_deref(), Some("n8 calls s1: a was picked, but is not eligible"));
        // Only one of three instances is left, which is less than half.
        assert_eq!(picked(&["a", "b"], 0), None);
    }
}
