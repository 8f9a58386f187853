//! Invariants about members that return: after their death, or after a restart.

use super::groups::Groups;
use super::knowledge::{Heard, KnownEnds};
use super::limit::Limit;
use super::lists::describe;
use crate::swim::{Member, Settings};
use splitbrain_core::{Cluster, Effect, Input, Invariant, NodeId, NodeMap, Violation};

/// If a member knows that another one is dead or has left, only a higher incarnation number brings
/// the other one back into its list.
///
/// Source: the order of messages in section 4.2 of the paper. A message with the same number may be
/// older than the death, so it proves nothing. The rule ends when the member restarts, or
/// forgets the dead one after [`Settings::forget_ms`].
#[derive(Clone, Debug, Default)]
pub struct DeadStayDead {
    ends: KnownEnds,
}

impl Invariant<Member> for DeadStayDead {
    fn property(&self) -> &'static str {
        "dead-stay-dead"
    }

    fn reads_traffic(&self) -> bool {
        true
    }

    fn on_input(&mut self, cluster: Cluster<'_, Member>, node: NodeId, input: Input<'_, Member>) {
        self.ends.heard.on_input(cluster, node, input);
    }

    fn observe(&mut self, cluster: Cluster<'_, Member>, touched: NodeId) -> Result<(), Violation> {
        let Some((id, end)) = self.ends.update(cluster, touched) else { return Ok(()) };
        let incarnation = end.incarnation;
        self.violated(format!(
            "{touched} considers {id} {} again at {}, although it knew of the end of incarnation {incarnation}, \
             and knows no later one",
            describe(cluster.node(touched).and_then(|member| member.state_of(id))),
            cluster.now
        ))
    }
}

/// If no link and no process has changed for [`Settings::rejoin`], nobody knows a higher
/// incarnation number of a reachable member than this member itself.
///
/// A restarted member begins with the number 0. It must learn the number of its earlier process and
/// choose a higher one, even if all lists look correct. Otherwise the others ignore what it says
/// about itself, for example that it leaves. Source: `refute` in memberlist's `state.go`.
#[derive(Clone, Debug)]
pub struct RestartsRefute {
    limit: Limit,
    groups: Groups,
    heard: Heard,
    /// The incarnation number in the latest message of each member.
    announced: NodeMap<u32>,
}

impl RestartsRefute {
    /// Creates the invariant for members with these settings.
    pub fn new(settings: &Settings) -> RestartsRefute {
        RestartsRefute {
            limit: Limit::new(settings, Settings::rejoin),
            groups: Groups::new(settings.indirect_probes),
            heard: Heard::default(),
            announced: NodeMap::new(),
        }
    }
}

impl Invariant<Member> for RestartsRefute {
    fn property(&self) -> &'static str {
        "restarts-refute"
    }

    fn reads_traffic(&self) -> bool {
        true
    }

    fn on_input(&mut self, cluster: Cluster<'_, Member>, node: NodeId, input: Input<'_, Member>) {
        self.heard.on_input(cluster, node, input);
    }

    fn on_effects(
        &mut self,
        _: Cluster<'_, Member>,
        node: NodeId,
        effects: &[Effect<Member>],
    ) -> Result<(), Violation> {
        for effect in effects {
            if let Effect::Send { message, .. } = effect {
                self.announced.insert(node, message.incarnation);
            }
        }
        Ok(())
    }

    fn observe(&mut self, cluster: Cluster<'_, Member>, touched: NodeId) -> Result<(), Violation> {
        self.heard.update(cluster, touched);
        let limit = self.limit.of(cluster.len());
        let Some(observer) = self.groups.stable_observer(cluster, touched, limit) else {
            return Ok(());
        };
        let since = self.groups.since;
        for (id, _) in self.groups.others(touched).filter(|(_, is_reachable)| *is_reachable) {
            let (Some(entry), Some(member)) = (observer.entries.get(&id), cluster.node(id)) else {
                continue;
            };
            let known = entry.incarnation.max(self.heard.of(touched, id));
            let own = member.incarnation.min(*self.announced.get(&id).unwrap_or(&u32::MAX));
            if known > own {
                return self.violated(format!(
                    "{id} is in incarnation {own} at {}, although {touched} knows its earlier incarnation {known}, and \
                     both could reach each other since {since}",
                    cluster.now
                ));
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::{TestCluster, n};
    use super::*;
    use crate::swim::{Content, State, Timer};

    #[test]
    fn only_a_higher_incarnation_brings_a_dead_member_back() {
        let mut cluster = TestCluster::new();
        let mut invariant = DeadStayDead::default();
        cluster.set(2, 3, 4, State::Dead);
        assert_eq!(cluster.observe(&mut invariant, [0]), Ok(()));
        let mut informed = invariant.clone();
        cluster.tell(&mut informed, 2, 3, 5, State::Alive);
        assert_eq!(cluster.observe(&mut informed, [1]), Ok(()));
        // The list has the number 5, but this copy of the invariant has seen no such message.
        let violation = cluster.observe(&mut invariant.clone(), [1]).unwrap_err();
        assert!(violation.what.starts_with("n2 considers n3 alive again"), "{violation}");
        cluster.member(2).is_away = true;
        assert_eq!(cluster.observe(&mut invariant, [1]), Ok(()));
        cluster.member(2).is_away = false;
        assert_eq!(cluster.observe(&mut invariant, [1]), Ok(()), "n2 has joined again");
    }

    #[test]
    fn a_dead_member_may_be_forgotten_only_after_its_time() {
        let revive_at = |ms| {
            let (mut cluster, mut invariant) = (TestCluster::new(), DeadStayDead::default());
            cluster.set(2, 3, 0, State::Dead);
            cluster.observe(&mut invariant, [0])?;
            cluster.member(2).entries.remove(&n(3));
            cluster.observe(&mut invariant, [ms])?;
            cluster.tell(&mut invariant, 2, 3, 0, State::Alive);
            cluster.observe(&mut invariant, [ms])
        };
        let forget_ms = Settings::default().forget_ms;
        assert!(revive_at(forget_ms).is_err());
        assert_eq!(revive_at(forget_ms + 1), Ok(()));
    }

    #[test]
    fn a_member_that_stays_behind_its_earlier_process_is_a_violation() {
        let settings = Settings::default();
        let limit = settings.rejoin(4).as_millis() as u64;
        let mut cluster = TestCluster::new();
        let mut invariant = RestartsRefute::new(&settings);
        cluster.set(2, 3, 4, State::Alive);
        assert_eq!(cluster.observe(&mut invariant, [0, limit]), Ok(()));
        let violation = cluster.observe(&mut invariant, [limit + 1]).unwrap_err();
        assert!(violation.what.starts_with("n3 is in incarnation 0"), "{violation}");
        cluster.set(3, 3, 4, State::Alive);
        assert_eq!(cluster.observe(&mut invariant, [limit + 1]), Ok(()));
        // n3 has stored the higher number, but sends the old one.
        cluster.show(&mut invariant, limit + 1, 3, Input::Timer(Timer::Period), [Content::News]);
        assert_eq!(cluster.observe(&mut invariant, [limit + 1]), Err(violation));
    }
}
