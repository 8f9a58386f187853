//! Invariants about the lists of members: they contain the members that can be reached, and no
//! others.

use super::groups::Groups;
use super::limit::Limit;
use crate::swim::{Member, Settings, State};
use splitbrain_core::{Cluster, Invariant, NodeId, Time, Violation};

/// While two running members can reach each other, neither is missing in the list of the other for
/// longer than [`Settings::rejoin`].
///
/// Source: the accuracy of a failure detector, section 2 of the paper. The time limit is an
/// addition of this implementation. A lossy network can cause a false alarm, but the member then
/// refutes it.
#[derive(Clone, Debug)]
pub struct LiveMembersListed {
    limit: Limit,
    groups: Groups,
    /// For each pair of observer and member: since when the member is missing in the list.
    missing_since: Vec<Option<Time>>,
}

impl LiveMembersListed {
    /// Creates the invariant for members with these settings.
    pub fn new(settings: &Settings) -> LiveMembersListed {
        LiveMembersListed {
            limit: Limit::new(settings, Settings::rejoin),
            groups: Groups::new(settings.indirect_probes),
            missing_since: Vec::new(),
        }
    }
}

impl Invariant<Member> for LiveMembersListed {
    fn property(&self) -> &'static str {
        "live-members-listed"
    }

    fn observe(&mut self, cluster: Cluster<'_, Member>, touched: NodeId) -> Result<(), Violation> {
        self.groups.update(cluster, touched);
        let Some(observer) = cluster.node(touched) else { return Ok(()) };
        self.missing_since.resize(cluster.len() * cluster.len(), None);
        let limit = self.limit.of(cluster.len());
        for (id, is_reachable) in self.groups.others(touched) {
            let missing = &mut self.missing_since[touched.index() * cluster.len() + id.index()];
            if !is_reachable || observer.lists(id) {
                *missing = None;
                continue;
            }
            let since = (*missing.get_or_insert(cluster.now)).max(self.groups.since);
            if cluster.now.since(since) > limit {
                return self.violated(format!(
                    "{touched} considers {id} {} at {}, although both could reach each other since {since}, longer \
                     than the time to join again ({limit:?})",
                    describe(observer.state_of(id)),
                    cluster.now
                ));
            }
        }
        Ok(())
    }
}

/// If no link and no process has changed for [`Settings::rejoin`], each member lists all running
/// members that it can reach.
///
/// **This does not hold if the network loses many messages or is slow**: then a member can miss all
/// answers of a live member, and cannot distinguish it from a dead one.
#[derive(Clone, Debug)]
pub struct NoFalseDeaths {
    limit: Limit,
    groups: Groups,
}

impl NoFalseDeaths {
    /// Creates the invariant for members with these settings.
    pub fn new(settings: &Settings) -> NoFalseDeaths {
        NoFalseDeaths {
            limit: Limit::new(settings, Settings::rejoin),
            groups: Groups::new(settings.indirect_probes),
        }
    }
}

impl Invariant<Member> for NoFalseDeaths {
    fn property(&self) -> &'static str {
        "no-false-deaths"
    }

    fn observe(&mut self, cluster: Cluster<'_, Member>, touched: NodeId) -> Result<(), Violation> {
        let limit = self.limit.of(cluster.len());
        let Some(observer) = self.groups.stable_observer(cluster, touched, limit) else {
            return Ok(());
        };
        let since = self.groups.since;
        let is_wrong = |(id, is_reachable): &(NodeId, bool)| *is_reachable && !observer.lists(*id);
        let Some((id, _)) = self.groups.others(touched).find(is_wrong) else { return Ok(()) };
        self.violated(format!(
            "{touched} considers {id} {} at {}, although both could reach each other since {since}",
            describe(observer.state_of(id)),
            cluster.now
        ))
    }
}

/// If no link and no process has changed for [`Settings::detection`], no member lists another one
/// that it cannot reach.
///
/// Source: the completeness of a failure detector, section 2 of the paper, and the time-bounded
/// completeness of section 4.3.
#[derive(Clone, Debug)]
pub struct FailuresDetected {
    limit: Limit,
    groups: Groups,
}

impl FailuresDetected {
    /// Creates the invariant for members with these settings.
    pub fn new(settings: &Settings) -> FailuresDetected {
        FailuresDetected {
            limit: Limit::new(settings, Settings::detection),
            groups: Groups::new(settings.indirect_probes),
        }
    }
}

impl Invariant<Member> for FailuresDetected {
    fn property(&self) -> &'static str {
        "failures-detected"
    }

    fn observe(&mut self, cluster: Cluster<'_, Member>, touched: NodeId) -> Result<(), Violation> {
        let limit = self.limit.of(cluster.len());
        let Some(observer) = self.groups.stable_observer(cluster, touched, limit) else {
            return Ok(());
        };
        let since = self.groups.since;
        let is_wrong = |(id, is_reachable): &(NodeId, bool)| !*is_reachable && observer.lists(*id);
        let Some((id, _)) = self.groups.others(touched).find(is_wrong) else { return Ok(()) };
        self.violated(format!(
            "{touched} considers {id} {} at {}, although it could not reach it since {since}, longer than the time \
             to detect a failure ({limit:?})",
            describe(observer.state_of(id)),
            cluster.now
        ))
    }
}

pub(super) fn describe(state: Option<State>) -> &'static str {
    match state {
        None => "no member",
        Some(State::Alive) => "alive",
        Some(State::Suspect) => "suspect",
        Some(State::Dead) => "dead",
        Some(State::Left) => "gone",
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::{TestCluster, n};
    use super::*;

    fn limits_ms() -> (u64, u64) {
        let settings = Settings::default();
        (settings.rejoin(4).as_millis() as u64, settings.detection(4).as_millis() as u64)
    }

    #[test]
    fn a_live_member_that_is_missing_for_too_long_is_a_violation() {
        let (limit, _) = limits_ms();
        let mut cluster = TestCluster::new();
        let mut invariant = LiveMembersListed::new(&Settings::default());
        assert_eq!(cluster.observe(&mut invariant, [0, 50_000]), Ok(()));
        cluster.set(2, 3, 0, State::Dead);
        assert_eq!(cluster.observe(&mut invariant, [60_000, 60_000 + limit]), Ok(()));
        let violation = cluster.observe(&mut invariant, [60_001 + limit]).unwrap_err();
        assert!(violation.to_string().starts_with(
            "live-members-listed: n2 considers n3 dead at 66.401s, although both could reach each other since 60.000s"
        ), "{violation}");
        // The time is counted from zero again when the member has been listed.
        let mut invariant = LiveMembersListed::new(&Settings::default());
        assert_eq!(cluster.observe(&mut invariant, [0]), Ok(()));
        cluster.set(2, 3, 1, State::Alive);
        assert_eq!(cluster.observe(&mut invariant, [limit]), Ok(()));
        cluster.set(2, 3, 1, State::Dead);
        assert_eq!(cluster.observe(&mut invariant, [limit + 1, 2 * limit]), Ok(()));
    }

    #[test]
    fn a_false_death_is_a_violation_in_a_stable_network_only() {
        let (limit, _) = limits_ms();
        let mut cluster = TestCluster::new();
        cluster.set(2, 3, 0, State::Dead);
        let mut invariant = NoFalseDeaths::new(&Settings::default());
        assert_eq!(cluster.observe(&mut invariant, [0, limit]), Ok(()));
        // After a link was cut, the time is counted from zero again. n2 and n3 can still reach each
        // other through n4.
        cluster.links.cut(n(2), n(3));
        assert_eq!(cluster.observe(&mut invariant, [limit + 1, 2 * limit + 1]), Ok(()));
        assert!(cluster.observe(&mut invariant, [2 * limit + 2]).is_err());
    }

    #[test]
    fn an_unreachable_member_that_stays_listed_is_a_violation() {
        let (_, limit) = limits_ms();
        let mut cluster = TestCluster::new();
        let mut invariant = FailuresDetected::new(&Settings::default());
        assert_eq!(cluster.observe(&mut invariant, [0, 100_000]), Ok(()));
        cluster.crash(4);
        assert_eq!(cluster.observe(&mut invariant, [100_001, 100_001 + limit]), Ok(()));
        let violation = cluster.observe(&mut invariant.clone(), [100_002 + limit]).unwrap_err();
        assert!(violation.what.starts_with("n1 considers n4 alive"), "{violation}");
        for observer in 1..=3 {
            cluster.set(observer, 4, 0, State::Dead);
        }
        assert_eq!(cluster.observe(&mut invariant, [100_002 + limit]), Ok(()));
    }

    #[test]
    fn one_way_links_between_groups_promise_nothing() {
        let (_, limit) = limits_ms();
        let mut cluster = TestCluster::new();
        for other in 1..=3 {
            cluster.links.cut(n(4), n(other));
        }
        let mut invariant = FailuresDetected::new(&Settings::default());
        assert_eq!(cluster.observe(&mut invariant, [0, 2 * limit]), Ok(()));
        for other in 1..=3 {
            cluster.links.cut(n(other), n(4));
        }
        assert_eq!(cluster.observe(&mut invariant, [2 * limit + 1]), Ok(()));
        assert!(cluster.observe(&mut invariant, [3 * limit + 2]).is_err());
    }
}
