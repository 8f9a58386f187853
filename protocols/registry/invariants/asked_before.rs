//! Invariant `asked-before`: a leader needs evidence to mark an instance critical.

use super::super::{CheckedInstance, Message, Peer, Settings};
use crate::discovery::health::{Attempt, Initial, Report, Status};
use crate::kv::Key;
use splitbrain_core::{
    Cluster, Effect, Input, Invariant, NodeId, NodeMap, SortedMap, Time, Violation,
};
use std::time::Duration;

/// A leader marks a healthy instance critical only after enough of its probes have failed in a row.
/// An instance that sends heartbeats becomes critical only if it reports this itself, or if this
/// leader has received no heartbeat for the time to live. A change of leader alone does not make an
/// instance critical. The evidence comes from the messages of the leader.
#[derive(Debug)]
pub struct AskedBefore {
    failures_min: u64,
    timeout: Duration,
    silence_min: Duration,
    leaders: NodeMap<Leader>,
}

/// What a leader has sent and received in its term. All times are those of its clock.
#[derive(Debug, Default)]
struct Leader {
    term: u64,
    since: Time,
    instances: SortedMap<Key, Signs>,
    /// The instance whose successful probe the leader is handling.
    succeeded: Option<Key>,
}

#[derive(Debug, Default)]
struct Signs {
    is_probed: bool,
    /// The number of failed probes since the instance last proved to be healthy.
    failures: u64,
    /// The unanswered probe, and when it times out.
    running: Option<(Attempt, Time)>,
    heartbeat: Option<(Report, Time)>,
}

impl AskedBefore {
    /// Creates the invariant. It uses the health checks from the settings.
    pub fn new(settings: &Settings) -> AskedBefore {
        AskedBefore {
            failures_min: match settings.probe.initial {
                // The first failed probe of a new instance makes it critical.
                Initial::Up => 1,
                Initial::FullyUp | Initial::Down | Initial::FullyDown => settings.probe.fall,
            },
            silence_min: Duration::from_millis(settings.ttl_ms),
            timeout: Duration::from_millis(settings.probe.timeout_ms),
            leaders: NodeMap::new(),
        }
    }

    fn check(
        &self,
        leader: &Leader,
        instance: CheckedInstance<'_>,
        now: Time,
    ) -> Result<(), String> {
        let was_well = matches!(instance.written, Status::Passing | Status::Warning);
        if !was_well || instance.found != Status::Critical {
            return Ok(());
        }
        let change = format!("{} was {} and became critical", instance.key, instance.written);
        let signs = leader.instances.get(instance.key);
        if let Some(Signs { is_probed: true, failures, running, .. }) = signs {
            let failures = failures + u64::from(running.is_some_and(|(_, until)| until <= now));
            if failures < self.failures_min {
                return Err(format!(
                    "{change} after {failures} failed probes: at least {} are necessary",
                    self.failures_min
                ));
            }
            return Ok(());
        }
        let silence = match signs.and_then(|signs| signs.heartbeat) {
            Some((Report::Critical, _)) => return Ok(()),
            Some((_, at)) => now.since(at),
            None => now.since(leader.since),
        };
        if silence < self.silence_min {
            return Err(format!(
                "{change} without a probe, after a silence of {}ms: at least {}ms are necessary",
                silence.as_millis(),
                self.silence_min.as_millis()
            ));
        }
        Ok(())
    }
}

impl Leader {
    fn receive(&mut self, message: &Message, now: Time) {
        match message {
            Message::Heartbeat(heartbeat) => {
                let signs = self.instances.or_default(heartbeat.key.clone());
                signs.heartbeat = Some((heartbeat.report, now));
            }
            Message::Probed(reply) if reply.probe.term == self.term => {
                let signs = self.instances.or_default(reply.probe.key.clone());
                match signs.running.take_if(|(attempt, _)| *attempt == reply.probe.attempt) {
                    Some((_, until)) if now < until && reply.report != Report::Critical => {
                        self.succeeded = Some(reply.probe.key.clone());
                    }
                    Some(_) => signs.failures += 1,
                    None => {}
                }
            }
            _ => {}
        }
    }

    fn send_probe(&mut self, key: &Key, attempt: Attempt, until: Time) {
        let signs = self.instances.or_default(key.clone());
        signs.is_probed = true;
        signs.failures += u64::from(signs.running.replace((attempt, until)).is_some());
    }
}

impl Invariant<Peer> for AskedBefore {
    fn property(&self) -> &'static str {
        "asked-before"
    }

    fn reads_traffic(&self) -> bool {
        true
    }

    fn on_input(&mut self, cluster: Cluster<'_, Peer>, node: NodeId, input: Input<'_, Peer>) {
        if let (Some(leader), Input::Message { message, .. }) = (self.leaders.get_mut(&node), input)
        {
            leader.receive(message, cluster.clock(node));
        }
    }

    fn on_effects(
        &mut self,
        cluster: Cluster<'_, Peer>,
        node: NodeId,
        effects: &[Effect<Peer>],
    ) -> Result<(), Violation> {
        let server = cluster.node(node).and_then(Peer::server);
        let Some(checks) = server.and_then(|server| server.checks()) else {
            self.leaders.remove(&node);
            return Ok(());
        };
        let (term, now) = (checks.term(), cluster.clock(node));
        let leader = self.leaders.or_default(node);
        if leader.term != term {
            *leader = Leader { term, since: now, ..Leader::default() };
        }
        // A critical instance may need further successes. Until then, its failures still count.
        if let Some(key) = leader.succeeded.take()
            && checks.instances().any(|it| *it.key == key && it.found != Status::Critical)
        {
            leader.instances.or_default(key).failures = 0;
        }
        for effect in effects {
            if let Effect::Send { message: Message::Probe(probe), .. } = effect {
                leader.send_probe(&probe.key, probe.attempt, now + self.timeout);
            }
        }
        let leader = &self.leaders[&node];
        let checked = checks.instances().try_for_each(|instance| self.check(leader, instance, now));
        checked.or_else(|what| self.violated(format!("according to {node}, {what}")))
    }

    fn observe(&mut self, _: Cluster<'_, Peer>, _: NodeId) -> Result<(), Violation> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::super::{Evidence, Heartbeat};
    use super::*;
    use Status::{Critical, Maintenance, Passing, Warning};

    const KEY: &str = "/services/web/web-n4";

    /// The leader always claims to have good evidence.
    fn check(leader: &Leader, written: Status, found: Status, ms: u64) -> Result<(), String> {
        let grounds = Evidence::Told(Report::Critical);
        let instance = CheckedInstance { key: &KEY.into(), written, found, grounds };
        AskedBefore::new(&Settings::default()).check(leader, instance, Time::from_millis(ms))
    }

    #[test]
    fn critical_status_without_enough_failed_probes_is_a_violation() {
        let mut leader = Leader::default();
        for (written, found) in [(Critical, Critical), (Maintenance, Critical), (Passing, Passing)]
        {
            assert_eq!(check(&leader, written, found, 0), Ok(()));
        }
        assert!(check(&leader, Warning, Critical, 0).is_err());
        for nth in 1..=3 {
            leader.send_probe(&KEY.into(), Attempt(nth), Time::from_secs(nth));
        }
        assert_eq!(check(&leader, Passing, Critical, 3_000), Ok(()));
        assert_eq!(
            check(&leader, Passing, Critical, 2_999).unwrap_err(),
            "/services/web/web-n4 was passing and became critical after 2 failed probes: at least 3 are necessary"
        );
    }

    #[test]
    fn critical_status_soon_after_a_good_heartbeat_is_a_violation() {
        let mut leader = Leader::default();
        let heartbeat = |report| Message::Heartbeat(Heartbeat { key: KEY.into(), report });
        leader.receive(&heartbeat(Report::Passing), Time::from_secs(1));
        assert_eq!(check(&leader, Passing, Critical, 4_000), Ok(()));
        assert!(check(&leader, Passing, Critical, 3_999).is_err());
        leader.receive(&heartbeat(Report::Critical), Time::from_secs(2));
        assert_eq!(check(&leader, Passing, Critical, 2_000), Ok(()));
    }
}
