//! Invariant `breaker-law`: an open circuit breaker stays open for its time, and a half-open one
//! limits its trial calls.

use super::super::{Peer, Settings, id_of};
use super::calls::{Calls, attempts_in};
use crate::discovery::Label;
use crate::discovery::breaker::BreakerState;
use crate::service::invariants::keeps_record;
use splitbrain_core::{Cluster, Effect, Invariant, NodeId, NodeMap, SortedMap, Time, Violation};

/// An open breaker stays open until its time is over, unless the client or proxy that it belongs to
/// stops. In particular, the breaker must stay open if the registry removes the instance for a
/// short time. Until then, the instance gets no call from this caller.
///
/// A half-open breaker counts its pending trial calls correctly and never has more than allowed.
/// Otherwise a recovering instance gets the load that broke it (opossum #119), or the breaker waits
/// for a trial call that has already ended and stays half open (opossum #276).
#[derive(Debug)]
pub struct BreakerLaw {
    probes_max: u64,
    /// For each node, the breakers that were open at the last check (by service and instance), and
    /// the local time until which they must stay open.
    open: NodeMap<SortedMap<(Label, Label), Time>>,
    calls: Calls,
    /// For each node, the attempts that it has sent while their breaker was half open.
    trials: NodeMap<Vec<Trial>>,
}

#[derive(Debug)]
struct Trial {
    nonce: u64,
    /// The instance, and the end of the half-open phase of its breaker.
    phase: (NodeId, Time),
}

impl BreakerLaw {
    /// Creates the invariant. It uses the breaker limits from the settings.
    pub fn new(settings: &Settings) -> BreakerLaw {
        BreakerLaw {
            probes_max: settings.breaker.probes_max,
            open: NodeMap::new(),
            calls: Calls::new(settings),
            trials: NodeMap::new(),
        }
    }

    fn check(&self, counted: u64, under_way: u64) -> Result<(), &'static str> {
        if under_way > self.probes_max {
            Err("more trial calls are pending than allowed")
        } else if counted != under_way {
            Err("the count differs from the pending trial calls")
        } else {
            Ok(())
        }
    }

    /// Checks the attempts that a handler has sent against the states of the breakers.
    fn check_attempts(
        &mut self,
        cluster: Cluster<'_, Peer>,
        node: NodeId,
        effects: &[Effect<Peer>],
    ) -> Result<(), String> {
        let engine = cluster.node(node).and_then(Peer::engine);
        let Some((engine, (caller, now))) =
            engine.zip(self.calls.on_effects(cluster, node, effects))
        else {
            return Ok(());
        };
        for (to, call) in attempts_in(effects) {
            let instance = id_of(&call.service, to);
            let mut open = self.open.get(&node).into_iter().flatten();
            let open = open.find(|((_, id), until)| id.as_str() == instance && now < **until);
            if let Some((_, until)) = open {
                return Err(format!(
                    "{node} calls {instance} at {now}, although its breaker is open until {until}"
                ));
            }
            let breaker = engine.breakers().find(|(_, id, _)| id.as_str() == instance);
            if let Some(BreakerState::HalfOpen { until, .. }) = breaker.map(|it| it.2.state(now)) {
                let (trials, phase) = (self.trials.or_default(node), (to, until));
                trials.retain(|trial| caller.awaits(trial.nonce, now));
                trials.push(Trial { nonce: call.nonce, phase });
                let pending = trials.iter().filter(|trial| trial.phase == phase).count() as u64;
                if pending > self.probes_max {
                    return Err(format!(
                        "{node} waits for {pending} calls to {instance}, although its breaker is half open: at most {} are \
                         allowed",
                        self.probes_max
                    ));
                }
            }
        }
        Ok(())
    }

    /// Compares the open breakers of a node with those of the last check.
    fn check_open(
        &mut self,
        node: NodeId,
        now: Time,
        open: SortedMap<(Label, Label), Time>,
    ) -> Result<(), String> {
        let before = self.open.or_default(node);
        let lost = before
            .iter()
            .find(|(breaker, until)| now < **until && open.get(breaker) != Some(until));
        if let Some(((service, instance), until)) = lost {
            return Err(format!(
                "at {node}, the breaker of {instance} of {service} must stay open until {until}, but it is not open at {now}"
            ));
        }
        *before = open;
        Ok(())
    }
}

impl Invariant<Peer> for BreakerLaw {
    fn property(&self) -> &'static str {
        "breaker-law"
    }

    keeps_record!(inputs: calls);

    fn on_effects(
        &mut self,
        cluster: Cluster<'_, Peer>,
        node: NodeId,
        effects: &[Effect<Peer>],
    ) -> Result<(), Violation> {
        self.check_attempts(cluster, node, effects).or_else(|what| self.violated(what))
    }

    fn observe(&mut self, cluster: Cluster<'_, Peer>, touched: NodeId) -> Result<(), Violation> {
        let Some(engine) = cluster.node(touched).and_then(Peer::engine) else {
            self.open.remove(&touched);
            return Ok(());
        };
        let now = engine.tally().as_of;
        let mut open = SortedMap::new();
        for (service, instance, breaker) in engine.breakers() {
            let (probes, until) = match breaker.state(now) {
                BreakerState::HalfOpen { probes, until } => (probes, until),
                BreakerState::Open { until } => {
                    open.insert((service.clone(), instance.clone()), until);
                    continue;
                }
                BreakerState::Closed => continue,
            };
            let under_way = engine.trials(service, instance, until);
            if let Err(why) = self.check(probes, under_way) {
                return self.violated(format!(
                    "at {touched}, the breaker of {instance} is half open and counts {probes} pending trial calls: {under_way} are \
                     pending, and at most {} are allowed: {why}",
                    self.probes_max
                ));
            }
        }
        let opened = self.check_open(touched, now, open);
        opened.or_else(|what| self.violated(what))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn too_many_or_lost_trial_calls_are_violations() {
        let law = BreakerLaw::new(&Settings::default());
        assert_eq!(law.check(0, 0), Ok(()));
        assert_eq!(law.check(1, 1), Ok(()));
        assert!(law.check(2, 2).unwrap_err().contains("than allowed"));
        assert!(law.check(1, 2).unwrap_err().contains("than allowed"));
        assert!(law.check(1, 0).unwrap_err().contains("the count differs"));
    }

    #[test]
    fn forgotten_open_breaker_is_a_violation() {
        let mut law = BreakerLaw::new(&Settings::default());
        let (node, at) = (NodeId::from_index(7), Time::from_millis);
        let label = |text| Label::new(text).unwrap();
        let open = |until| SortedMap::from([((label("s1"), label("s1-n4")), at(until))]);
        assert_eq!(law.check_open(node, at(100), open(600)), Ok(()));
        assert_eq!(law.check_open(node, at(599), open(600)), Ok(()));
        assert_eq!(law.check_open(node, at(600), SortedMap::new()), Ok(()), "the time is over");
        assert_eq!(law.check_open(node, at(700), open(900)), Ok(()));
        assert_eq!(
            law.check_open(node, at(800), SortedMap::new()).unwrap_err(),
            "at n8, the breaker of s1-n4 of s1 must stay open until 0.900s, but it is not open at 0.800s"
        );
    }
}
