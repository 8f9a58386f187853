//! Invariant: with Lifeguard, a member that gets no answers pings less often.

use crate::swim::{Member, Settings};
use splitbrain_core::{Cluster, Invariant, NodeId, NodeMap, Time, Violation};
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
    /// For each member: its latest start, the number of unhealthy pings since then, and when the
    /// latest ones ended.
    unhealthy: NodeMap<(Time, u64, VecDeque<Time>)>,
}

impl SlowMembersWait {
    /// Creates the invariant for members with these settings.
    pub fn new(settings: &Settings) -> SlowMembersWait {
        let window = Duration::from_millis(PERIODS * settings.period_ms);
        SlowMembersWait { window, unhealthy: NodeMap::new() }
    }
}

impl Invariant<Member> for SlowMembersWait {
    fn property(&self) -> &'static str {
        "slow-members-wait"
    }

    fn observe(&mut self, cluster: Cluster<'_, Member>, touched: NodeId) -> Result<(), Violation> {
        let Some(member) = cluster.node(touched) else { return Ok(()) };
        let (started, count, times) =
            self.unhealthy.or_insert(touched, (member.started, 0, VecDeque::new()));
        if *started != member.started {
            (*started, *count) = (member.started, 0);
            times.clear();
        }
        if member.unhealthy_probes() == *count {
            return Ok(());
        }
        *count = member.unhealthy_probes();
        times.push_back(cluster.now);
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

    #[test]
    fn a_member_that_misses_an_answer_in_each_period_is_a_violation() {
        let settings = Settings { lifeguard: true, ..Settings::default() };
        let miss = |every_ms: u64| {
            let mut cluster = TestCluster::new();
            let mut invariant = SlowMembersWait::new(&settings);
            (1..=100).try_for_each(|number| {
                cluster.member(1).unhealthy_probes += 1;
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
