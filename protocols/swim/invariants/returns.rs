//! Invariants about members that return: after their death, or after a restart.

use super::groups::Groups;
use super::limit::Limit;
use super::lists::describe;
use crate::swim::{Member, Settings};
use splitbrain_core::{Cluster, Invariant, NodeId, NodeMap, Time, Violation};

/// If a member knows that another one is dead or has left, only a higher incarnation number brings
/// the other one back into its list.
///
/// Source: the order of messages in section 4.2 of the paper. A message with the same number may be
/// older than the death, so it proves nothing. The rule ends when the member restarts or forgets
/// the dead one.
#[derive(Clone, Debug, Default)]
pub struct DeadStayDead {
    observers: NodeMap<Observer>,
}

/// What a member knew after its latest event.
#[derive(Clone, Debug, Default)]
struct Observer {
    started: Time,
    /// The members that were dead or had left, with their incarnation numbers.
    gone: Vec<(NodeId, u32)>,
}

impl Invariant<Member> for DeadStayDead {
    fn property(&self) -> &'static str {
        "dead-stay-dead"
    }

    fn observe(&mut self, cluster: Cluster<'_, Member>, touched: NodeId) -> Result<(), Violation> {
        let Some(member) = cluster.node(touched) else {
            self.observers.remove(&touched);
            return Ok(());
        };
        let before = self.observers.or_default(touched);
        let is_revived = |(id, incarnation): &(NodeId, u32)| {
            let entry = member.entries.get(id);
            entry.is_some_and(|entry| entry.state.is_listed() && entry.incarnation <= *incarnation)
        };
        let is_same_process = before.started == member.started;
        let revived = before.gone.iter().copied().find(is_revived).filter(|_| is_same_process);
        let gone = member.entries.iter().filter(|(_, entry)| !entry.state.is_listed());
        before.started = member.started;
        before.gone.clear();
        before.gone.extend(gone.map(|(id, entry)| (*id, entry.incarnation)));
        let Some((id, incarnation)) = revived else { return Ok(()) };
        self.violated(format!(
            "{touched} considers {id} {} again at {}, although it knew of the end of incarnation {incarnation}, \
             and knows no later one",
            describe(member.state_of(id)),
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
}

impl RestartsRefute {
    /// Creates the invariant for members with these settings.
    pub fn new(settings: &Settings) -> RestartsRefute {
        RestartsRefute {
            limit: Limit::new(settings, Settings::rejoin),
            groups: Groups::new(settings.indirect_probes),
        }
    }
}

impl Invariant<Member> for RestartsRefute {
    fn property(&self) -> &'static str {
        "restarts-refute"
    }

    fn observe(&mut self, cluster: Cluster<'_, Member>, touched: NodeId) -> Result<(), Violation> {
        let limit = self.limit.of(cluster.len());
        let Some(observer) = self.groups.stable_observer(cluster, touched, limit) else {
            return Ok(());
        };
        let since = self.groups.since;
        for (id, _) in self.groups.others(touched).filter(|(_, is_reachable)| *is_reachable) {
            if let (Some(entry), Some(member)) = (observer.entries.get(&id), cluster.node(id))
                && entry.incarnation > member.incarnation
            {
                return self.violated(format!(
                    "{id} is in incarnation {} at {}, although {touched} knows its earlier incarnation {}, and \
                     both could reach each other since {since}",
                    member.incarnation, cluster.now, entry.incarnation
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
    use crate::swim::State;

    #[test]
    fn only_a_higher_incarnation_brings_a_dead_member_back() {
        let mut cluster = TestCluster::new();
        let mut invariant = DeadStayDead::default();
        cluster.set(2, 3, 4, State::Dead);
        assert_eq!(cluster.observe(&mut invariant, [0]), Ok(()));
        cluster.set(2, 3, 5, State::Alive);
        assert_eq!(cluster.observe(&mut invariant.clone(), [1]), Ok(()));
        cluster.member(2).entries.get_mut(&n(3)).unwrap().incarnation = 4;
        let violation = cluster.observe(&mut invariant.clone(), [1]).unwrap_err();
        assert!(violation.what.starts_with("n2 considers n3 alive again"), "{violation}");
        cluster.member(2).started = Time::from_millis(1);
        assert_eq!(cluster.observe(&mut invariant, [1]), Ok(()), "n2 has restarted");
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
    }
}
