//! A leader's match indexes are correct (Figure 2).

use super::observations::{LogHistory, Observations, reads_journals};
use super::relied::ReliedEntries;
use super::server_state::Changes;
use super::{Peer, PerNode};
use crate::raft::{Index, Role, Server, Term};
use splitbrain_core::{Cluster, Invariant, NodeId, Violation};

/// "`matchIndex[]`: for each server, index of highest log entry known to be replicated on server (…
/// increases monotonically)" (Figure 2; `MonotonicMatchIndexProp` and `MatchIndexBoundedByLogInv`
/// in TLA+ specifications). Up to that index, the follower's log must match the leader's and be on
/// the follower's disk.
///
/// There are two exceptions. A follower in a later term may have overwritten entries that it
/// acknowledged before. A follower whose disk has lost entries does not vote until it has them
/// back, so the leader may still count them.
#[derive(Debug, Default)]
pub struct MatchIndex {
    pub(super) observations: Observations,
    /// The latest term in which each node led, and the latest match indexes of this term.
    pub(super) match_indexes: PerNode<(Term, Vec<(NodeId, Index)>)>,
    pub(super) relied: ReliedEntries,
}

/// Checks a match index that has changed. Describes the error, if any.
fn check_match_index(
    history: &LogHistory,
    cluster: &Cluster<'_, Peer>,
    (id, leader): (NodeId, &Server),
    (follower, before, index): (NodeId, Index, Index),
    relied: &mut ReliedEntries,
) -> Option<String> {
    let (log, term) = (leader.log(), leader.term());
    if index < before {
        return Some(format!(
            "{id} is leader of term {term}, and its match index for {follower} decreased from \
             {before} to {index}"
        ));
    }
    // The leader has compacted only committed entries.
    let committed = || history.committed(index).map(|committed| committed.term);
    let entry_term = log.term_at(index).or_else(committed);
    let is_valid = history.term_of(cluster, follower) > term
        || entry_term.is_some_and(|term| relied.holds((history, cluster), follower, (index, term)));
    (!is_valid).then(|| {
        format!(
            "{id} is leader of term {term} and has match index {index} for {follower}, but \
             {follower} has not stored the leader's log up to there"
        )
    })
}

impl MatchIndex {
    /// This invariant can fail only after an event that has changed one of these parts.
    pub(super) const READS: Changes = Changes::MATCH;
}

impl Invariant<Peer> for MatchIndex {
    fn property(&self) -> &'static str {
        "match-index"
    }

    reads_journals!();

    fn observe(&mut self, cluster: Cluster<'_, Peer>, touched: NodeId) -> Result<(), Violation> {
        let Some((server, _)) = self.observations.changed_server(Self::READS, &cluster, touched)
        else {
            return Ok(());
        };
        let history = self.observations.history();
        if let Some(missing) = self.relied.missing((&history, &cluster), touched) {
            return self.violated(missing);
        }
        if server.role() != Role::Leader {
            return Ok(());
        }
        let (term, match_indexes) = self.match_indexes.get_mut(touched);
        if *term != server.term() {
            *term = server.term();
            match_indexes.clear();
        }
        if server.match_indexes().eq(match_indexes.iter().copied()) {
            return Ok(());
        }
        let mut found = None;
        for (place, (id, index)) in server.match_indexes().enumerate() {
            let known = match_indexes[place.min(match_indexes.len())..].iter();
            // Followers may have been added or removed since the last call. `removed` is the number
            // of removed followers directly before this follower, or `None` if this follower was
            // added.
            let removed = known.clone().position(|(earlier, _)| *earlier == id);
            match removed {
                Some(0) => {}
                Some(removed) => drop(match_indexes.drain(place..place + removed)),
                None => match_indexes.insert(place, (id, Index::ZERO)),
            }
            let earlier = std::mem::replace(&mut match_indexes[place].1, index);
            if earlier != index && found.is_none() {
                let relied = &mut self.relied;
                found = check_match_index(
                    &history,
                    &cluster,
                    (touched, server),
                    (id, earlier, index),
                    relied,
                );
            }
        }
        match_indexes.truncate(server.match_indexes().count());
        found.map_or(Ok(()), |what| self.violated(what))
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::{State, observe_all};
    use super::*;

    fn observed(index: u64, follower: State) -> Result<(), Violation> {
        let mut invariant = MatchIndex::default();
        let leader = State::leader(2).log(&[1, 2, 2]).voters(2);
        let states = [leader.clone(), follower.clone()];
        assert_eq!(observe_all(&mut invariant, &states), Ok(()));
        observe_all(&mut invariant, &[leader.matched(1, index), follower])
    }

    #[test]
    fn the_follower_must_have_stored_the_matching_entries() {
        let follower = State::follower(2).log(&[1, 2]);
        assert_eq!(observed(2, follower.clone().durable(2)), Ok(()));
        let violation = observed(2, follower.durable(1)).unwrap_err();
        assert_eq!(
            violation.to_string(),
            "match-index: n1 is leader of term 2 and has match index 2 for n2, but n2 has not \
             stored the leader's log up to there"
        );
        let other = State::follower(2).log(&[1, 1]).durable(2);
        assert_eq!(observed(1, other.clone()), Ok(()));
        assert!(observed(2, other).is_err());
    }

    #[test]
    fn followers_in_a_later_term_or_in_recovery_are_exempt() {
        assert_eq!(observed(2, State::follower(3).durable(0)), Ok(()));
        let mut recovering = State::follower(2).durable(0);
        assert!(observed(2, recovering.clone()).is_err());
        recovering.server().recovering = Some(Term(2));
        assert_eq!(observed(2, recovering), Ok(()));
    }
}
