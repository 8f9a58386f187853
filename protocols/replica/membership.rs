//! The members of a cluster (dissertation §4), with joint consensus (§4.3) and non-voting members
//! (§4.2.1).

use crate::quorum::Quorum;
use serde::{Deserialize, Serialize};
use splitbrain_core::NodeId;
use std::fmt;

/// A change of the role of one server. Repeating a change has no effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum MemberChange {
    /// Adds a server as a learner. It receives the log but does not vote.
    Add(NodeId),
    /// Makes a server a voter.
    Promote(NodeId),
    /// Removes a server.
    Remove(NodeId),
}

impl fmt::Display for MemberChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            MemberChange::Add(id) => write!(f, "add {id}"),
            MemberChange::Promote(id) => write!(f, "promote {id}"),
            MemberChange::Remove(id) => write!(f, "remove {id}"),
        }
    }
}

/// The members of a cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Membership {
    /// The voters, ascending. In a joint configuration: the new voters.
    voters: Vec<NodeId>,
    /// In a joint configuration: the old voters, ascending. Every decision then needs a majority of
    /// the old and of the new voters. In all other configurations, this list is empty.
    outgoing: Vec<NodeId>,
    /// The members that receive the log but do not vote, ascending. Never overlaps with `voters`. A
    /// learner that is still in `outgoing` keeps its vote until the change is complete.
    learners: Vec<NodeId>,
}

impl Membership {
    /// Creates a membership. A server that is named as voter and as learner is a voter.
    pub fn new(
        voters: impl IntoIterator<Item = NodeId>,
        learners: impl IntoIterator<Item = NodeId>,
    ) -> Membership {
        let voters = ascending(voters);
        let mut learners = ascending(learners);
        learners.retain(|id| voters.binary_search(id).is_err());
        Membership { voters, outgoing: Vec::new(), learners }
    }

    /// The joint configuration between this membership and `target`.
    #[must_use]
    pub(crate) fn joint(&self, target: &Membership) -> Membership {
        debug_assert!(!self.is_joint() && !target.is_joint());
        Membership { outgoing: self.voters.clone(), ..target.clone() }
    }

    /// The membership that this joint configuration leads to.
    #[must_use]
    pub(crate) fn final_membership(&self) -> Membership {
        Membership { outgoing: Vec::new(), ..self.clone() }
    }

    /// This membership after a change. The result lacks the old voters of a joint configuration.
    /// This has no effect, because the leader refuses to change a joint configuration.
    #[must_use]
    pub(crate) fn with(&self, change: MemberChange) -> Membership {
        let (mut voters, mut learners) = (self.voters.clone(), self.learners.clone());
        match change {
            MemberChange::Add(id) => learners.push(id),
            MemberChange::Promote(id) => voters.push(id),
            MemberChange::Remove(id) => {
                voters.retain(|voter| *voter != id);
                learners.retain(|learner| *learner != id);
            }
        }
        Membership::new(voters, learners)
    }

    /// The quorum rule for decisions.
    #[inline]
    pub fn quorum(&self) -> Quorum<'_> {
        bug!(OldVotersDecide if self.is_joint()
            => return Quorum { voters: &self.outgoing, outgoing: &[] });
        Quorum { voters: &self.voters, outgoing: &self.outgoing }
    }

    /// The voters. In a joint configuration: the new voters.
    pub fn voters(&self) -> &[NodeId] {
        &self.voters
    }

    /// In a joint configuration: the old voters.
    pub fn outgoing(&self) -> &[NodeId] {
        &self.outgoing
    }

    /// The members that receive the log but do not vote.
    pub fn learners(&self) -> &[NodeId] {
        &self.learners
    }

    /// Whether this is a joint configuration, which means that the voters are being changed.
    pub fn is_joint(&self) -> bool {
        !self.outgoing.is_empty()
    }

    /// Whether this server votes.
    pub fn is_voter(&self, id: NodeId) -> bool {
        self.voters.binary_search(&id).is_ok() || self.outgoing.binary_search(&id).is_ok()
    }

    /// Whether this server is a voter or a learner.
    pub fn contains(&self, id: NodeId) -> bool {
        self.is_voter(id) || self.learners.binary_search(&id).is_ok()
    }

    /// All servers that receive the log, ascending.
    pub fn members(&self) -> Vec<NodeId> {
        let all = [&self.voters, &self.outgoing, &self.learners];
        ascending(all.into_iter().flatten().copied())
    }

    /// The approximate size in a message, in bytes.
    pub fn size_bytes(&self) -> usize {
        4 * (self.voters.len() + self.outgoing.len() + self.learners.len())
    }
}

fn ascending(ids: impl IntoIterator<Item = NodeId>) -> Vec<NodeId> {
    let mut ids: Vec<NodeId> = ids.into_iter().collect();
    ids.sort_unstable();
    ids.dedup();
    ids
}

/// Examples: `{n1 n2 n3}`; `{n1 n2 n3}>{n3 n4 n5}` for a joint configuration from the first set to
/// the second; `{n1}+{n2}` with the learner n2.
impl fmt::Display for Membership {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let set = |f: &mut fmt::Formatter<'_>, ids: &[NodeId]| {
            f.write_str("{")?;
            for (nth, id) in ids.iter().enumerate() {
                write!(f, "{}{id}", if nth == 0 { "" } else { " " })?;
            }
            f.write_str("}")
        };
        if self.is_joint() {
            set(f, &self.outgoing)?;
            f.write_str(">")?;
        }
        set(f, &self.voters)?;
        if !self.learners.is_empty() {
            f.write_str("+")?;
            set(f, &self.learners)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ids(ids: &[usize]) -> Vec<NodeId> {
        ids.iter().map(|&id| NodeId::from_index(id)).collect()
    }

    #[test]
    fn a_joint_configuration_contains_old_and_new_voters() {
        let target = Membership::new(ids(&[2, 4, 3]), ids(&[0, 2]));
        let joint = Membership::new(ids(&[0, 1, 2]), []).joint(&target);
        assert_eq!(joint.to_string(), "{n1 n2 n3}>{n3 n4 n5}+{n1}");
        assert!(joint.is_joint() && joint.is_voter(ids(&[0])[0]));
        assert_eq!(joint.members(), ids(&[0, 1, 2, 3, 4]));
        assert_eq!(joint.final_membership(), target);
        assert!(!target.is_voter(ids(&[0])[0]) && target.contains(ids(&[0])[0]));
    }

    #[test]
    fn a_change_of_one_server_keeps_the_roles_of_the_others() {
        let [n1, n4] = [0, 3].map(NodeId::from_index);
        let mut members = Membership::new(ids(&[0, 1, 2]), []);
        for (change, expected) in [
            (MemberChange::Add(n4), "{n1 n2 n3}+{n4}"),
            (MemberChange::Add(n4), "{n1 n2 n3}+{n4}"),
            (MemberChange::Add(n1), "{n1 n2 n3}+{n4}"),
            (MemberChange::Promote(n4), "{n1 n2 n3 n4}"),
            (MemberChange::Promote(n4), "{n1 n2 n3 n4}"),
            (MemberChange::Remove(n1), "{n2 n3 n4}"),
            (MemberChange::Remove(n1), "{n2 n3 n4}"),
        ] {
            members = members.with(change);
            assert_eq!(members.to_string(), expected, "{change}");
        }
    }
}
