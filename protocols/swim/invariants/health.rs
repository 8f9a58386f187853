//! Invariant: with Lifeguard, a member that gets no answers pings less often.

use super::knowledge::in_group;
use crate::swim::{Content, Member, Settings, Timer};
use splitbrain_core::{Cluster, Effect, Input, Invariant, NodeId, NodeMap, Time, Violation};
use std::collections::VecDeque;
use std::time::Duration;

/// The number of protocol periods that are examined together.
const PERIODS: u64 = 50;
/// Maximum number of unhealthy pings in 50 periods: see [`SlowMembersWait`]. Each one makes the
/// next periods longer, and only an answer makes them shorter again. So about 20 are possible with
/// Lifeguard, and 50 without it.
const UNHEALTHY_MAX: usize = 25;

/// A member has at most 25 unhealthy pings in 50 protocol periods. A ping is unhealthy if the
/// target has not answered, and at least one relay has not answered either or there was no relay.
///
/// Source: Lifeguard, section IV.A: a member that misses answers is probably slow itself, so it
/// waits longer and suspects fewer others.
#[derive(Clone, Debug)]
pub struct SlowMembersWait {
    window: Duration,
    members: NodeMap<Pings>,
}

/// The pings of a member since its latest start or return, according to its messages.
#[derive(Clone, Debug, Default)]
struct Pings {
    /// The ping of the current period, until it is answered.
    unanswered: Option<Ping>,
    /// When the latest unhealthy pings have ended.
    unhealthy: VecDeque<Time>,
}

#[derive(Clone, Copy, Debug)]
struct Ping {
    number: u64,
    relays: u32,
    nacks: u32,
}

impl SlowMembersWait {
    /// Creates the invariant for members with these settings.
    pub fn new(settings: &Settings) -> SlowMembersWait {
        let window = Duration::from_millis(PERIODS * settings.period_ms);
        SlowMembersWait { window, members: NodeMap::new() }
    }
}

impl Invariant<Member> for SlowMembersWait {
    fn property(&self) -> &'static str {
        "slow-members-wait"
    }

    fn reads_traffic(&self) -> bool {
        true
    }

    fn on_input(&mut self, cluster: Cluster<'_, Member>, node: NodeId, input: Input<'_, Member>) {
        let Some(Pings { unanswered, unhealthy }) = self.members.get_mut(&node) else { return };
        let Some(ping) = unanswered else { return };
        match input {
            Input::Timer(Timer::Period) => {
                if ping.relays == 0 || ping.nacks < ping.relays {
                    unhealthy.push_back(cluster.now);
                }
                *unanswered = None;
            }
            Input::Message { message, .. } => match message.content {
                Content::Ack(id) if id.origin == node && id.number == ping.number => {
                    *unanswered = None;
                }
                Content::Nack(id) if id.number == ping.number => ping.nacks += 1,
                _ => {}
            },
            _ => {}
        }
    }

    fn on_effects(
        &mut self,
        _: Cluster<'_, Member>,
        node: NodeId,
        effects: &[Effect<Member>],
    ) -> Result<(), Violation> {
        let unanswered = &mut self.members.or_default(node).unanswered;
        for effect in effects {
            let Effect::Send { message, .. } = effect else { continue };
            match (&message.content, &mut *unanswered) {
                (Content::Ping(id), _) if id.origin == node => {
                    *unanswered = Some(Ping { number: id.number, relays: 0, nacks: 0 });
                }
                (Content::PingRequest { .. }, Some(ping)) => ping.relays += 1,
                _ => {}
            }
        }
        Ok(())
    }

    fn observe(&mut self, cluster: Cluster<'_, Member>, touched: NodeId) -> Result<(), Violation> {
        if in_group(cluster, touched).is_none() {
            self.members.remove(&touched);
            return Ok(());
        }
        let times = &mut self.members.or_default(touched).unhealthy;
        if times.len() <= UNHEALTHY_MAX {
            return Ok(());
        }
        let since = times.pop_front().unwrap_or_default();
        if cluster.now.since(since) >= self.window {
            return Ok(());
        }
        self.violated(format!(
            "{touched} got no answers to {} pings from {since} to {}: with Lifeguard, it should ping less often",
            UNHEALTHY_MAX + 1,
            cluster.now
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::{TestCluster, n};
    use super::*;
    use crate::swim::ProbeId;

    #[test]
    fn a_member_that_misses_an_answer_in_each_period_is_a_violation() {
        let settings = Settings { lifeguard: true, ..Settings::default() };
        let miss = |every_ms: u64| {
            let cluster = TestCluster::new();
            let mut invariant = SlowMembersWait::new(&settings);
            (1..=100).try_for_each(|number| {
                let ping = Content::Ping(ProbeId { origin: n(1), number });
                let period = Input::Timer(Timer::Period);
                cluster.show(&mut invariant, number * every_ms, 1, period, [ping]);
                cluster.observe(&mut invariant, [number * every_ms])
            })
        };
        assert_eq!(miss(2 * settings.period_ms), Ok(()));
        let violation = miss(settings.period_ms).unwrap_err();
        assert!(
            violation.what.starts_with(&format!("{} got no answers to 26 pings", n(1))),
            "{violation}"
        );
    }
}
