//! Terms never decrease, and votes never change (§5.1, §5.2).

use super::observations::{Holds, Observations, reads_journals};
use super::server_state::Changes;
use super::{Peer, PerNode, quorum_dependencies, server};
use crate::raft::{HardState, Role, Server, Term};
use splitbrain_core::SortedSet;
use splitbrain_core::{Cluster, Invariant, NodeId, Violation};

/// A server's term never decreases, and the server votes for at most one candidate per term (§5.1,
/// §5.2). A crash may undo only changes that were not yet on disk. That is safe, because a vote
/// counts only once it is on disk (Figure 2: "updated on stable storage before responding to
/// RPCs"). In TLA+ specifications: `MonotonicTermProp` and `LeaderVotesQuorum`.
///
/// The last write of a server that is down may or may not be durable. If another server counts a
/// vote from this write, the restarted server must still have the vote.
#[derive(Debug, Default)]
pub struct VotesDurable {
    pub(super) observations: Observations,
    pub(super) nodes: PerNode<NodeState>,
    /// All votes that were ever seen, durable or not: the term, the voter and the candidate.
    pub(super) votes_cast: SortedSet<(Term, NodeId, NodeId)>,
}

/// The state of a node, as last seen.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct NodeState {
    is_up: bool,
    is_leader: bool,
    /// Number of votes that it counts as a candidate.
    votes: usize,
    /// The term and vote in memory.
    state: HardState,
    /// The term and vote that are certainly on disk.
    durable: HardState,
}

/// Whether a server may change its term and vote from `before` to `now`.
fn may_change(before: HardState, now: HardState) -> bool {
    let kept = before.voted_for.is_none() || before.voted_for == now.voted_for;
    now.term > before.term || (now.term == before.term && kept)
}

fn describe(state: HardState) -> String {
    let vote = state.voted_for.map_or("no vote".to_owned(), |id| format!("a vote for {id}"));
    format!("term {} and {vote}", state.term)
}

impl VotesDurable {
    /// Whether the voter has durably voted for this candidate in this term. The voter may have
    /// entered a later term since.
    fn has_voted(&self, voter: NodeId, candidate: NodeId, term: Term) -> Holds {
        let votes_cast = self.votes_cast.contains(&(term, voter, candidate));
        let grants = |state: HardState| {
            (state.term > term && votes_cast)
                || (state.term == term && state.voted_for == Some(candidate))
        };
        match self.nodes.get(voter) {
            Some(seen) if grants(seen.durable) => Holds::Yes,
            Some(seen) if !seen.is_up && grants(seen.state) => Holds::Maybe,
            _ => Holds::No,
        }
    }

    fn check_votes(&mut self, id: NodeId, server: &Server) -> Option<String> {
        let term = server.term();
        let needed = if server.role() == Role::Leader {
            let (_, members) =
                self.observations.history().membership(server, server.log().last_index());
            let has_voted = |voter| self.has_voted(voter, id, term);
            let Some(needed) = quorum_dependencies(members, has_voted) else {
                return Some(format!(
                    "{id} is leader of term {term}, but no quorum of {members} has stored a vote \
                     for it"
                ));
            };
            needed
        } else {
            let has_not = |voter: &NodeId| self.has_voted(*voter, id, term) == Holds::No;
            if let Some(voter) = server.votes().find(has_not) {
                let durable = describe(self.nodes.get_mut(voter).durable);
                return Some(format!(
                    "{id} counts a vote of {voter} in term {term}, but the disk of {voter} has \
                     {durable}"
                ));
            }
            server.votes().collect()
        };
        for voter in needed {
            // This vote must have been durable before the crash. Anything written after it may be
            // lost.
            if self.has_voted(voter, id, term) == Holds::Maybe {
                self.nodes.get_mut(voter).durable = HardState { term, voted_for: Some(id) };
            }
        }
        None
    }
}

impl VotesDurable {
    /// This invariant can fail only after an event that has changed one of these parts.
    pub(super) const READS: Changes = Changes::ROLE;
}

impl Invariant<Peer> for VotesDurable {
    fn property(&self) -> &'static str {
        "hard-state"
    }

    reads_journals!();

    fn observe(&mut self, cluster: Cluster<'_, Peer>, touched: NodeId) -> Result<(), Violation> {
        if !self.observations.has_changed(Self::READS, &cluster, touched) {
            return Ok(());
        }
        let seen = self.nodes.get_mut(touched);
        let Some(server) = server(&cluster, touched) else {
            (seen.is_up, seen.is_leader, seen.votes) = (false, false, 0);
            return Ok(());
        };
        let role = server.role();
        let now = NodeState {
            is_up: true,
            is_leader: role == Role::Leader,
            votes: if role == Role::Candidate { server.votes().count() } else { 0 },
            state: server.hard_state,
            durable: self.observations.history().durable(touched, server).hard_state,
        };
        let before = std::mem::replace(seen, now);
        if let Some(candidate) = now.state.voted_for
            && before.state != now.state
        {
            self.votes_cast.insert((now.state.term, touched, candidate));
        }
        // After a crash, the server must continue from the state on its disk.
        let earlier = if before.is_up { before.state } else { before.durable };
        if earlier != now.state && !may_change(earlier, now.state) {
            let (earlier, now) = (describe(earlier), describe(now.state));
            return self.violated(format!("{touched} changed from {earlier} to {now}"));
        }
        if now.votes > before.votes || (now.is_leader && !before.is_leader) {
            let found = self.check_votes(touched, server);
            return found.map_or(Ok(()), |what| self.violated(what));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::{State, observe, observe_all};
    use super::*;

    #[test]
    fn terms_never_decrease_and_votes_never_change() {
        let mut invariant = VotesDurable::default();
        for state in [
            State::follower(1),
            State::follower(1).voted(1),
            State::follower(2),
            State::follower(2).voted(2),
        ] {
            assert_eq!(observe(&mut invariant, &state), Ok(()));
        }
        let violation = observe(&mut invariant, &State::follower(2).voted(1)).unwrap_err();
        assert_eq!(
            violation.to_string(),
            "hard-state: n1 changed from term 2 and a vote for n3 to term 2 and a vote for n2"
        );
        let mut invariant = VotesDurable::default();
        assert_eq!(observe(&mut invariant, &State::follower(2)), Ok(()));
        assert!(observe(&mut invariant, &State::follower(1)).is_err());
    }

    #[test]
    fn a_crash_may_undo_only_writes_that_were_not_durable() {
        let durable = State::follower(2).voted(2);
        let voted = State::follower(3).voted(1).durably(2, Some(2));
        let mut invariant = VotesDurable::default();
        for state in [voted.clone(), State::down(), durable.clone()] {
            assert_eq!(observe(&mut invariant, &state), Ok(()));
        }
        let mut invariant = VotesDurable::default();
        for state in [voted, State::down()] {
            assert_eq!(observe(&mut invariant, &state), Ok(()));
        }
        assert!(observe(&mut invariant, &State::follower(2).voted(0)).is_err());
    }

    #[test]
    fn a_counted_vote_must_be_durable() {
        let candidate = State::candidate(3, &[0, 1]).voted(0);
        let voter = State::follower(3).voted(0);
        let with = |voter: State| {
            let mut invariant = VotesDurable::default();
            observe_all(&mut invariant, &[State::down(), voter.clone()])?;
            observe_all(&mut invariant, &[candidate.clone(), voter])
        };
        assert_eq!(with(voter.clone()), Ok(()));
        let violation = with(voter.clone().durably(2, None)).unwrap_err();
        assert_eq!(
            violation.to_string(),
            "hard-state: n1 counts a vote of n2 in term 3, but the disk of n2 has term 2 and no \
             vote"
        );
        // A server in a later term may or may not have voted in the earlier one.
        let in_later_term = State::follower(4);
        assert!(with(in_later_term.clone()).is_err());
        let mut invariant = VotesDurable::default();
        for (first, second) in [
            (State::down(), voter),
            (State::down(), in_later_term.clone()),
            (candidate, in_later_term),
        ] {
            assert_eq!(observe_all(&mut invariant, &[first, second]), Ok(()));
        }
    }

    #[test]
    fn a_vote_counted_for_a_crashed_server_must_survive_the_restart() {
        let leader = State::leader(3).voted(0).voters(3);
        let voted = State::follower(3).voted(0).durably(2, None);
        let lost = State::follower(2);
        for (third, result) in [(State::down(), false), (State::follower(3).voted(0), true)] {
            let mut invariant = VotesDurable::default();
            let mut observed = |states: [State; 3]| observe_all(&mut invariant, &states);
            let before = State::candidate(3, &[]).voted(0);
            let first = third.clone();
            assert_eq!(observed([before, voted.clone(), first]), Ok(()));
            assert_eq!(observed([State::down(), State::down(), third.clone()]), Ok(()));
            assert_eq!(observed([leader.clone(), State::down(), third.clone()]), Ok(()));
            // If the third server has voted, the vote of the second is not needed.
            assert_eq!(observed([leader.clone(), lost.clone(), third]).is_ok(), result);
        }
    }

    #[test]
    fn writes_after_a_counted_vote_may_be_lost() {
        let mut invariant = VotesDurable::default();
        let candidate = |votes: &[usize]| State::candidate(3, votes).voted(0);
        let voted = State::follower(3).voted(0);
        let in_later_term = State::candidate(4, &[]).voted(1).durably(3, Some(0));
        for (first, second) in [
            (candidate(&[]), voted.clone()),
            (candidate(&[]), in_later_term),
            (candidate(&[]), State::down()),
            (candidate(&[1]), State::down()),
            (candidate(&[1]), voted),
        ] {
            assert_eq!(observe_all(&mut invariant, &[first, second]), Ok(()));
        }
    }

    #[test]
    fn a_leader_needs_a_quorum_of_durable_votes() {
        let leader = State::leader(3).voted(0).voters(3);
        let with = |second: State| {
            let mut invariant = VotesDurable::default();
            let followers = [State::down(), second.clone(), State::follower(2)];
            observe_all(&mut invariant, &followers)?;
            observe_all(&mut invariant, &[leader.clone(), second])
        };
        assert_eq!(with(State::follower(3).voted(0)), Ok(()));
        assert!(with(State::follower(3).voted(1)).is_err());
    }
}
