//! Invariant: the news of a failure reaches all members.

use super::groups::Groups;
use super::knowledge::KnownEnds;
use super::limit::Limit;
use super::lists::describe;
use crate::swim::{Member, Settings};
use splitbrain_core::{Cluster, Input, Invariant, NodeId, Violation};

/// If one member knows that another one is dead or has left, all members know it within
/// [`Settings::spreading`], unless a link or a process changes in this time.
///
/// Source: infection-style dissemination, section 4.1 of the paper. Without it, each member would
/// have to notice every failure with its own pings.
///
/// **This does not hold if the network loses many messages or is slow.**
#[derive(Clone, Debug)]
pub struct FailuresSpread {
    limit: Limit,
    groups: Groups,
    ends: KnownEnds,
}

impl FailuresSpread {
    /// Creates the invariant for members with these settings.
    pub fn new(settings: &Settings) -> FailuresSpread {
        FailuresSpread {
            limit: Limit::new(settings, Settings::spreading),
            groups: Groups::new(settings.indirect_probes),
            ends: KnownEnds::default(),
        }
    }
}

impl Invariant<Member> for FailuresSpread {
    fn property(&self) -> &'static str {
        "failures-spread"
    }

    fn reads_traffic(&self) -> bool {
        true
    }

    fn on_input(&mut self, cluster: Cluster<'_, Member>, node: NodeId, input: Input<'_, Member>) {
        self.ends.heard.on_input(cluster, node, input);
    }

    fn observe(&mut self, cluster: Cluster<'_, Member>, touched: NodeId) -> Result<(), Violation> {
        self.groups.update(cluster, touched);
        // `dead-stay-dead` reports a member that is listed again too early.
        self.ends.update(cluster, touched);
        let since = self.groups.since;
        let limit = self.limit.of(cluster.len());
        if cluster.now.since(since) <= limit {
            return Ok(());
        }
        let Some(observer) = cluster.node(touched) else { return Ok(()) };
        for (failed, _) in self.groups.others(touched).filter(|(_, is_reachable)| !is_reachable) {
            let Some(entry) = observer.entries.get(&failed).filter(|one| one.state.is_listed())
            else {
                continue;
            };
            let reachable = self.groups.others(touched).filter(|(_, is_reachable)| *is_reachable);
            for (other, _) in reachable {
                let state = cluster.node(other).and_then(|node| node.state_of(failed));
                let state = state.filter(|state| !state.is_listed());
                let Some(known) = state.and_then(|_| self.ends.of(other, failed)) else { continue };
                // The statement with the higher incarnation number wins.
                let is_newer = known.incarnation >= self.ends.heard.of(touched, failed);
                if is_newer && cluster.now.since(known.since.max(since)) > limit {
                    return self.violated(format!(
                        "{touched} considers {failed} {} at {}, although {other} considers it {} since {}, longer \
                         than the time to spread news ({limit:?})",
                        describe(Some(entry.state)),
                        cluster.now,
                        describe(state),
                        known.since
                    ));
                }
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::{TestCluster, n};
    use super::*;
    use crate::swim::State;
    use splitbrain_core::Time;

    #[test]
    fn a_failure_that_only_one_member_knows_is_a_violation() {
        let settings = Settings::default();
        let limit = settings.spreading(4).as_millis() as u64;
        let mut cluster = TestCluster::new();
        let mut invariant = FailuresSpread::new(&settings);
        cluster.crash(4);
        assert_eq!(cluster.observe(&mut invariant, [0, 2 * limit]), Ok(()), "nobody knows it");
        cluster.set(2, 4, 0, State::Dead);
        assert_eq!(cluster.observe(&mut invariant, [2 * limit, 3 * limit]), Ok(()));
        // Neither the time nor the number in a list counts.
        cluster.member(2).entries.get_mut(&n(4)).unwrap().since = Time::MAX;
        cluster.member(1).entries.get_mut(&n(4)).unwrap().incarnation = 1;
        let violation = cluster.observe(&mut invariant.clone(), [3 * limit + 1]).unwrap_err();
        assert!(violation.what.starts_with("n1 considers n4 alive at"), "{violation}");
        cluster.set(1, 4, 1, State::Dead);
        cluster.tell(&mut invariant, 3, 4, 2, State::Alive);
        assert_eq!(cluster.observe(&mut invariant, [3 * limit + 1]), Ok(()), "n3 has newer news");
    }
}
