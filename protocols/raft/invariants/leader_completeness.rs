//! Leader completeness (§5.4, Figure 3).

use super::Peer;
use super::observations::{LogHistory, Observations};
use super::server_state::Changes;
use crate::raft::{Index, Role, Server};
use splitbrain_core::{Cluster, Invariant, NodeId, Violation};

/// "If a log entry is committed in a given term, then that entry will be present in the logs of the
/// leaders for all higher-numbered terms" (§5.4, Figure 3; `LeaderCompleteness` in TLA+
/// specifications).
///
/// Compacted entries count as present under two conditions: the leader's snapshot covers them, and
/// the last of them has the same term as the committed entry at its index.
#[derive(Debug, Default)]
pub struct LeaderCompleteness {
    pub(super) observations: Observations,
    /// All running leaders were checked against the committed entries up to this index.
    pub(super) checked: Index,
}

/// Checks a leader against the committed entries from `first` on. Describes the first missing
/// entry.
fn find_missing_entry(
    history: &LogHistory,
    id: NodeId,
    leader: &Server,
    first: Index,
) -> Option<String> {
    let log = leader.log();
    // If the log was compacted beyond the snapshot, the compacted entries are lost.
    let snapshot_covers_base = log.base() <= leader.snapshot().last_index;
    let mut index =
        if snapshot_covers_base { first.max(log.base()).max(Index::FIRST) } else { first };
    while index <= history.commit_index() {
        let held = log.term_at(index).filter(|_| snapshot_covers_base || index > log.base());
        if let Some(committed) = history.committed(index)
            && committed.in_term < leader.term()
            && held != Some(committed.term)
        {
            let held =
                held.map_or("no entry".to_owned(), |term| format!("an entry of term {term}"));
            return Some(format!(
                "{id} is leader of term {}, but lacks the entry of term {} at index {index}, which \
                 {} committed in term {}; {id} has {held} there",
                leader.term(),
                committed.term,
                committed.by,
                committed.in_term,
            ));
        }
        index = index.next();
    }
    None
}

impl LeaderCompleteness {
    /// This invariant can fail only after an event that has changed one of these parts.
    pub(super) const READS: Changes = Changes::APPLIED.or(Changes::ROLE);
}

impl Invariant<Peer> for LeaderCompleteness {
    fn property(&self) -> &'static str {
        "leader-completeness"
    }

    fn observe(&mut self, cluster: Cluster<'_, Peer>, touched: NodeId) -> Result<(), Violation> {
        let Some((server, before)) =
            self.observations.changed_server(Self::READS, &cluster, touched)
        else {
            return Ok(());
        };
        let history = self.observations.history();
        let mut found = None;
        if history.commit_index() > self.checked {
            let first_new = self.checked.next();
            self.checked = history.commit_index();
            let peers = cluster.nodes();
            let servers = peers.filter_map(|(id, peer)| Some((id, peer.server()?)));
            let mut leaders = servers.filter(|(_, server)| server.role() == Role::Leader);
            found = leaders
                .find_map(|(id, leader)| find_missing_entry(&history, id, leader, first_new));
        }
        if server.role() == Role::Leader && before.led_term() != Some(server.term()) {
            found = found.or_else(|| find_missing_entry(&history, touched, server, Index::FIRST));
        }
        found.map_or(Ok(()), |what| self.violated(what))
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::{State, observe_all};
    use super::*;

    #[test]
    fn a_later_leader_must_have_committed_entries() {
        // Figure 8: n1 commits its entry of term 2 by counting replicas and crashes. Then n2, which
        // lacks the entry, is elected.
        let mut invariant = LeaderCompleteness::default();
        let behind = State::follower(3).log(&[1, 3]);
        let before = [State::leader(4).log(&[1, 2]).committed(2), behind];
        assert_eq!(observe_all(&mut invariant, &before), Ok(()));
        let after = [State::down(), State::leader(5).log(&[1, 3])];
        let violation = observe_all(&mut invariant, &after).unwrap_err();
        assert_eq!(
            violation.to_string(),
            "leader-completeness: n2 is leader of term 5, but lacks the entry of term 2 at index \
             2, which n1 committed in term 4; n2 has an entry of term 3 there"
        );
    }

    #[test]
    fn a_current_leader_must_have_entries_that_an_earlier_leader_commits() {
        let mut invariant = LeaderCompleteness::default();
        let later = State::leader(2).log(&[]);
        let before = [State::leader(1).log(&[1]), later.clone()];
        assert_eq!(observe_all(&mut invariant, &before), Ok(()));
        let after = [State::leader(1).log(&[1]).committed(1), later];
        assert!(observe_all(&mut invariant, &after).is_err());
    }

    #[test]
    fn an_earlier_leader_may_lack_later_committed_entries() {
        let mut invariant = LeaderCompleteness::default();
        let states = [
            State::leader(1).log(&[1, 1]).committed(1),
            State::leader(2).log(&[1, 2]).committed(2),
        ];
        assert_eq!(observe_all(&mut invariant, &states), Ok(()));
        assert_eq!(observe_all(&mut invariant, &states), Ok(()));
    }

    #[test]
    fn a_leader_may_have_committed_entries_in_its_snapshot() {
        let committed = State::leader(2).log(&[1, 1, 2]).committed(3);
        let with = |leader: State| {
            let mut invariant = LeaderCompleteness::default();
            observe_all(&mut invariant, &[committed.clone(), leader])
        };
        let leader = State::leader(3);
        assert_eq!(with(leader.clone().log(&[1, 1, 2]).compacted(2)), Ok(()));
        assert_eq!(with(leader.clone().installed(2, 1).appended(&[2])), Ok(()));
        assert_eq!(with(leader.clone().installed(3, 2)), Ok(()));
        assert!(with(leader.clone().installed(2, 1)).is_err());
        assert!(with(leader.clone().installed(3, 1)).is_err());
        let mut lost = leader.log(&[1, 1, 2]);
        lost.server().log.compact(Index(2));
        let violation = with(lost).unwrap_err().to_string();
        assert!(violation.contains("has no entry there"), "{violation}");
    }
}
