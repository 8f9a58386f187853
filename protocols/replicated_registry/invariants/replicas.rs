//! Invariant: copies that know the same updates are equal.

use super::{Fingerprint, fingerprint};
use crate::replicated_registry::Member;
use splitbrain_core::{Cluster, Invariant, NodeId, NodeMap, Violation};

/// Two members that know the same updates have the same registrations.
///
/// Source: strong eventual consistency, the defining property of a CRDT. The result does not depend
/// on the order of the updates, or on how often each of them arrived.
#[derive(Clone, Debug, Default)]
pub struct ReplicasEqual {
    /// The fingerprint of each member at its last event. While it does not change, there is nothing
    /// to compare.
    fingerprints: NodeMap<Fingerprint>,
    /// The number of updates that each member knows. Most members differ in this number.
    updates: NodeMap<u64>,
}

impl Invariant<Member> for ReplicasEqual {
    fn property(&self) -> &'static str {
        "replicas-equal"
    }

    fn observe(&mut self, cluster: Cluster<'_, Member>, touched: NodeId) -> Result<(), Violation> {
        let Some(member) = cluster.node(touched) else { return Ok(()) };
        if self.fingerprints.insert(touched, fingerprint(member)) == Some(fingerprint(member)) {
            return Ok(());
        }
        let own = &member.registrations;
        let updates = own.context().updates();
        self.updates.insert(touched, updates);
        let similar =
            self.updates.iter().filter(|(id, known)| **known == updates && **id != touched);
        let mut similar = similar.filter_map(|(id, _)| Some((*id, cluster.node(*id)?)));
        // The other members with these updates were already compared, so one stands for all.
        let same = similar.find(|(_, other)| other.registrations.context() == own.context());
        let Some((id, other)) = same.filter(|(_, other)| other.registrations != *own) else {
            return Ok(());
        };
        let lacks = |a: &Member, b: &Member| {
            let missing = a.registrations.iter().find(|(dot, _)| !b.registrations.contains(dot));
            missing.map(|(dot, key)| format!("{key:?} of {}", dot.replica.node))
        };
        let what = match (lacks(other, member), lacks(member, other)) {
            (Some(missing), _) => format!("{touched} lacks {missing}"),
            (None, Some(missing)) => format!("{id} lacks {missing}"),
            (None, None) => "the same registrations have different names".to_owned(),
        };
        self.violated(format!(
            "{touched} and {id} know the same updates at {}, but {what}",
            cluster.now
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::TestCluster;
    use super::*;
    use crate::discovery::Label;
    use crate::replicated_registry::{Key, Registrations};

    #[test]
    fn a_change_that_the_member_has_not_recorded_is_checked() {
        let (mut cluster, mut invariant) = (TestCluster::new(2), ReplicasEqual::default());
        let key = |name| Key::Name(Label::new(name).unwrap());
        cluster.start_process(0, key("a"));
        for id in [0, 1] {
            assert_eq!(cluster.observe(&mut invariant, 1, id), Ok(()));
        }
        let (_, delta) = Registrations::default().add(cluster.member(0).replica, key("b"));
        cluster.member(1).registrations.merge(&delta);
        assert!(cluster.observe(&mut invariant, 2, 1).is_err());
    }

    #[test]
    fn different_registrations_after_the_same_updates_are_a_violation() {
        let mut cluster = TestCluster::new(2);
        let mut invariant = ReplicasEqual::default();
        let key = |name| Key::Name(Label::new(name).unwrap());
        cluster.start_process(0, key("a"));
        assert_eq!(cluster.observe(&mut invariant, 1, 0), Ok(()));
        // The same update adds another name on the other member.
        let replica = cluster.member(0).replica;
        let (_, delta) = Registrations::default().add(replica, key("b"));
        cluster.member(1).update(delta);
        let violation = cluster.observe(&mut invariant, 2, 1).unwrap_err();
        assert_eq!(
            violation.what,
            "n2 and n1 know the same updates at 0.002s, but the same registrations have different names"
        );
    }
}
