//! Invariant: only a member itself increases its incarnation number.

use super::knowledge::{Heard, in_group};
use crate::swim::Member;
use splitbrain_core::{Cluster, Input, Invariant, NodeId, NodeMap, Violation};

/// Incarnation numbers only grow, and nobody knows a higher one than the member itself has used. A
/// member knows the highest number that it has received.
///
/// Source: section 4.2 of the paper. Without this rule, a higher number would not prove that a
/// statement about a member is newer.
#[derive(Clone, Debug, Default)]
pub struct IncarnationsGrow {
    /// The highest number that each member has used.
    highest: NodeMap<u32>,
    /// The numbers that each member knew after its last event.
    known: NodeMap<NodeMap<u32>>,
    heard: Heard,
}

impl Invariant<Member> for IncarnationsGrow {
    fn property(&self) -> &'static str {
        "incarnations-grow"
    }

    fn reads_traffic(&self) -> bool {
        true
    }

    fn on_input(&mut self, cluster: Cluster<'_, Member>, node: NodeId, input: Input<'_, Member>) {
        self.heard.on_input(cluster, node, input);
    }

    fn observe(&mut self, cluster: Cluster<'_, Member>, touched: NodeId) -> Result<(), Violation> {
        self.heard.update(cluster, touched);
        let Some(member) = in_group(cluster, touched) else {
            self.known.remove(&touched);
            return Ok(());
        };
        for (id, heard) in self.heard.by(touched) {
            if let Some(entry) = member.entries.get(&id).filter(|entry| entry.incarnation < heard) {
                return self.violated(format!(
                    "{touched} knows incarnation {} of {id} at {}, although it has received {heard}",
                    entry.incarnation, cluster.now
                ));
            }
        }
        let highest = self.highest.or_default(touched);
        *highest = member.incarnation.max(*highest);
        let known = self.known.or_default(touched);
        known.retain(|id, _| *id == touched || member.entries.contains_key(id));
        let entries = member.entries.iter().map(|(&id, entry)| (id, entry.incarnation));
        for (id, incarnation) in entries.chain([(touched, member.incarnation)]) {
            let highest = self.highest.get(&id).copied().unwrap_or(0);
            if incarnation > highest {
                let what = format!(
                    "{touched} knows incarnation {incarnation} of {id} at {}, but {id} has only reached {highest}",
                    cluster.now
                );
                return self.violated(what);
            }
            let before = known.insert(id, incarnation).unwrap_or(0);
            if incarnation < before {
                let what = format!(
                    "{touched} knows incarnation {incarnation} of {id} at {}, and knew {before} earlier",
                    cluster.now
                );
                return self.violated(what);
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::{TestCluster, n};
    use super::*;
    use crate::swim::{self, Settings, State, Update};
    use splitbrain_core::{
        Context, Journal, Links, Node as _, Purpose, Seed, Status, SyncId, Time,
    };

    #[test]
    fn numbers_that_fall_or_that_others_have_chosen_are_violations() {
        let config = &swim::cluster(2, 2, Settings::default())[0];
        let (mut rng, mut sync) = (Seed(0).stream(Purpose::User(0)), SyncId(0));
        let mut effects = Vec::new();
        let ids = [0, 1].map(NodeId::from_index);
        let mut cx = Context::new(ids[0], Time::ZERO, &mut rng, &mut sync, &mut effects, None);
        let mut members = ids.map(|_| Some(Member::start(config, Journal::empty(), &mut cx)));
        let mut invariant = IncarnationsGrow::default();
        let mut observe = |members: &[Option<Member>], touched: usize| {
            let links = Links::all_connected(2);
            let cluster = Cluster::new(Time::ZERO, members, &[Status::Up; 2], &links);
            invariant.observe(cluster, ids[touched])
        };
        members[1].as_mut().unwrap().incarnation = 3;
        assert_eq!(observe(&members, 1), Ok(()));
        let update =
            |incarnation| Update { member: ids[1], incarnation, state: State::Alive, by: ids[1] };
        members[0].as_mut().unwrap().learn(update(3), &mut cx);
        assert_eq!(observe(&members, 0), Ok(()));
        let mut wrong = members.clone();
        wrong[0].as_mut().unwrap().learn(update(4), &mut cx);
        let violation = observe(&wrong, 0).unwrap_err();
        assert_eq!(
            violation.what,
            "n1 knows incarnation 4 of n2 at 0.000s, but n2 has only reached 3"
        );
        members[0].as_mut().unwrap().entries.get_mut(&ids[1]).unwrap().incarnation = 2;
        let violation = observe(&members, 0).unwrap_err();
        assert_eq!(violation.what, "n1 knows incarnation 2 of n2 at 0.000s, and knew 3 earlier");
    }

    #[test]
    fn a_number_that_was_received_but_not_stored_is_a_violation() {
        let mut cluster = TestCluster::new();
        let mut invariant = IncarnationsGrow::default();
        cluster.member(1).incarnation = 2;
        cluster.tell(&mut invariant, 2, 1, 2, State::Dead);
        assert_eq!(cluster.observe(&mut invariant.clone(), [0]), Ok(()));
        cluster.member(2).entries.get_mut(&n(1)).unwrap().incarnation = 0;
        assert_eq!(
            cluster.observe(&mut invariant, [0]).unwrap_err().what,
            "n2 knows incarnation 0 of n1 at 0.000s, although it has received 2"
        );
    }
}
