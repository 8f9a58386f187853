//! Committed entries are stored on a quorum (§5.3).

use super::observations::{Holds, Observations, reads_journals};
use super::relied::ReliedEntries;
use super::server_state::Changes;
use super::{Peer, quorum_dependencies, voters};
use crate::raft::Role;
use splitbrain_core::SortedSet;
use splitbrain_core::{Cluster, Invariant, NodeId, Violation};

/// "A log entry is committed once the leader that created the entry has replicated it on a majority
/// of the servers" (§5.3; `ReplicationInv` and `QuorumLogInv` in TLA+ specifications). The entry
/// must be on their disks. In a joint configuration it needs a majority of the old and of the new
/// voters (dissertation §4.3).
///
/// The voters are those of the leader's log when the leader counted the replicas. If a server is
/// down, the entries on its disk count. If a server is recovering because its disk has lost
/// entries, all entries count that it may have acknowledged.
#[derive(Debug, Default)]
pub struct CommittedOnQuorum {
    pub(super) observations: Observations,
    pub(super) relied: ReliedEntries,
}

impl CommittedOnQuorum {
    /// This invariant can fail only after an event that has changed one of these parts.
    pub(super) const READS: Changes = Changes::LOG.or(Changes::APPLIED).or(Changes::ROLE);
}

impl Invariant<Peer> for CommittedOnQuorum {
    fn property(&self) -> &'static str {
        "committed-on-quorum"
    }

    reads_journals!();

    fn observe(&mut self, cluster: Cluster<'_, Peer>, touched: NodeId) -> Result<(), Violation> {
        let Some((server, before)) =
            self.observations.changed_server(Self::READS, &cluster, touched)
        else {
            return Ok(());
        };
        let history = self.observations.history();
        if let Some(missing) = self.relied.missing((&history, &cluster), touched) {
            return self.violated(missing);
        }
        let (term, index) = (server.term(), server.commit_index());
        let still_leads = server.role() == Role::Leader && before.led_term() == Some(term);
        if !still_leads || before.commit_index == index {
            return Ok(());
        }
        // Entries that were appended after the leader counted the replicas must not affect the
        // membership.
        let (_, membership) = history.membership(server, before.last.0);
        let entry_term = server.log().term_at(index).unwrap_or_default();
        let entry = (index, entry_term);
        let holds = |id| history.holds(&cluster, id, entry);
        if let Some(needed) = quorum_dependencies(membership, holds) {
            for id in needed {
                self.relied.rely(id, entry);
            }
            return Ok(());
        }
        let holders: SortedSet<NodeId> =
            voters(membership).filter(|&id| holds(id) != Holds::No).collect();
        let holders: Vec<String> = holders.iter().map(ToString::to_string).collect();
        let holders = if holders.is_empty() { "none".to_owned() } else { holders.join(" ") };
        self.violated(format!(
            "{touched} committed the entry of term {entry_term} at index {index} in term {term}, \
             but of {membership} only these have stored it: {holders}"
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::{State, observe_all};
    use super::*;
    use crate::raft::Term;

    fn observed(followers: [State; 2]) -> Result<(), Violation> {
        let mut invariant = CommittedOnQuorum::default();
        let leader = State::leader(1).log(&[1, 1]).voters(3).durable(2);
        let [second, third] = followers;
        let mut states = [leader.clone(), second, third];
        assert_eq!(observe_all(&mut invariant, &states), Ok(()));
        states[0] = leader.committed(2);
        observe_all(&mut invariant, &states)
    }

    #[test]
    fn a_majority_must_have_the_entry_on_disk() {
        let follower = State::follower(1).log(&[1, 1]);
        let behind = State::follower(1).log(&[1]).durable(1);
        assert_eq!(observed([follower.clone().durable(2), behind.clone()]), Ok(()));
        let violation = observed([follower.durable(1), behind]).unwrap_err();
        assert_eq!(
            violation.to_string(),
            "committed-on-quorum: n1 committed the entry of term 1 at index 2 in term 1, \
             but of {n1 n2 n3} only these have stored it: n1"
        );
    }

    #[test]
    fn a_recovering_server_counts_but_another_entry_does_not() {
        let behind = State::follower(2).durable(0);
        let other = State::follower(2).log(&[1, 2]).durable(2);
        assert!(observed([other, behind.clone()]).is_err());
        let mut recovering = State::follower(2).durable(0);
        recovering.server().recovering = Some(Term(1));
        assert_eq!(observed([behind, recovering]), Ok(()));
    }

    #[test]
    fn an_entry_counted_on_a_crashed_server_must_survive_the_restart() {
        let mut invariant = CommittedOnQuorum::default();
        let leader = State::leader(1).log(&[1, 1]).voters(3).durable(2);
        let follower = State::follower(1).log(&[1, 1]);
        let up = [leader.clone(), follower.clone().durable(1), State::down()];
        assert_eq!(observe_all(&mut invariant, &up), Ok(()));
        let leader = leader.committed(2);
        // The entry may have become durable just before the crash.
        let down = [leader.clone(), State::down(), State::down()];
        assert_eq!(observe_all(&mut invariant, &down), Ok(()));
        let again = [leader.clone(), State::follower(1).log(&[1]), State::down()];
        let violation = observe_all(&mut invariant, &again).unwrap_err();
        assert_eq!(
            violation.to_string(),
            "committed-on-quorum: n2 restarted without the entry of term 1 at index 2, although \
             another server had counted on it"
        );
    }

    #[test]
    fn a_crashed_server_does_not_count_for_entries_it_never_had() {
        let mut invariant = CommittedOnQuorum::default();
        let leader = State::leader(1).log(&[1, 1]).voters(3).durable(2);
        let up = [leader.clone(), State::follower(1).log(&[1]), State::down()];
        assert_eq!(observe_all(&mut invariant, &up), Ok(()));
        let down = [leader.committed(2), State::down(), State::down()];
        assert!(observe_all(&mut invariant, &down).is_err());
    }

    #[test]
    fn the_voters_are_those_of_the_log_and_not_those_that_the_leader_uses() {
        let mut invariant = CommittedOnQuorum::default();
        let leader = State::leader(1).log(&[1]).voters(3).uses_voters(1).durable(1);
        assert_eq!(observe_all(&mut invariant, std::slice::from_ref(&leader)), Ok(()));
        let violation =
            observe_all(&mut invariant, &[leader.committed(1), State::down(), State::down()])
                .unwrap_err();
        assert!(violation.what.ends_with("only these have stored it: n1"), "{violation}");
    }
}
