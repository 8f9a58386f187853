//! Leader election (§5.2), the restriction on who can be elected (§5.4.1), and the RequestVote RPC
//! of Figure 2.

use super::leader::Leader;
use super::log::Entry;
use super::message::{Message, RequestVote, RequestVoteReply};
use super::probes::PROBES;
use super::record::{HardState, LogEnd};
use super::server::{Server, State, Votes};
use super::term::Term;
use super::{Peer, Timer};
use crate::quorum::Tally;
use crate::replica::{Command, Index};
use splitbrain_core::{Context, NodeId, probe};

impl Server {
    /// Handles an election timeout: the server has heard from no leader since the timer started
    /// (§5.2). Starts an election, or first a pre-vote, if this server may campaign.
    pub(super) fn on_election_timeout(&mut self, cx: &mut Context<'_, Peer>) {
        match self.state {
            State::Candidate { .. } => probe!(cx, "an election ended without a winner"),
            State::Leader(_) => return,
            State::Follower | State::PreCandidate { .. } => {}
        }
        if !self.may_campaign() {
            self.restart_election_timer(cx);
        } else if self.settings.pre_vote {
            self.start_pre_vote(cx);
        } else {
            self.start_election(false, cx);
        }
    }

    /// Whether this server may ask for votes. Voters may, unless they are recovering. A server that
    /// was a voter may do so too, while the change that removes it is not committed. Perhaps no
    /// other server has the entry of this change. The other servers may then need this server's
    /// vote, but it does not vote for a log that is behind its own. So perhaps only this server can
    /// win (dissertation §4.2.2).
    pub(super) fn may_campaign(&self) -> bool {
        let is_voter = self.membership().is_voter(self.id);
        let was_voter = || {
            let changed_at = self.membership_index();
            changed_at > self.commit_index
                && self.memberships.at(changed_at.previous()).is_voter(self.id)
        };
        !self.is_recovering() && (is_voter || was_voter())
    }

    /// Becomes a candidate (§5.2). `transfer` means that the leader has asked for this election
    /// (dissertation §3.10).
    pub(super) fn start_election(&mut self, transfer: bool, cx: &mut Context<'_, Peer>) {
        self.hard_state = HardState { term: self.term().next(), voted_for: Some(self.id) };
        self.leader = None;
        // This server's own vote counts only after it is durable: see `on_synced`.
        self.state = State::Candidate { votes: Votes::new() };
        bug!(CountsVotesTwice => self.bugs.votes = 0);
        cx.note(format_args!("starts an election for term {}", self.term()));
        self.restart_election_timer(cx);
        self.persist(cx);
        let request = RequestVote {
            term: self.term(),
            last_index: self.log.last_index(),
            last_term: self.log.last_term(),
            transfer,
        };
        for voter in self.other_voters() {
            cx.send(voter, Message::RequestVote(request));
        }
    }

    /// All other voters of the latest membership in the log, whether or not they know of that
    /// membership.
    pub(super) fn other_voters(&self) -> Vec<NodeId> {
        let mut voters = self.membership().members();
        voters.retain(|&id| id != self.id && self.membership().is_voter(id));
        voters
    }

    /// Whether this server leads, or may have heard from a leader within the minimum election
    /// timeout. If so, it does not vote for others, unless the leader itself has asked for the
    /// election. So a server that was cut off or removed cannot depose a healthy leader
    /// (dissertation §4.2.3). Leases rely on this, too (§6.4.1). Always false without
    /// `check_quorum`.
    pub(super) fn hears_leader(&self, cx: &Context<'_, Peer>) -> bool {
        let heard_recently =
            cx.now().since(self.leader_heard_at) < self.settings.elections().vote_refusal_time();
        self.settings.check_quorum && (heard_recently || matches!(self.state, State::Leader(_)))
    }

    /// Whether a log that ends with this entry is at least as up to date as this server's log
    /// (§5.4.1). The later last term wins. If the last terms are equal, the longer log wins.
    pub(super) fn is_up_to_date(&self, last_index: Index, last_term: Term) -> bool {
        let (own_term, own_index) = (self.log.last_term(), self.log.last_index());
        bug!(NeedsTermAndLength => return last_term >= own_term && last_index >= own_index);
        bug!(ComparesOnlyLength => return last_index >= own_index);
        (last_term, last_index) >= (own_term, own_index)
    }

    /// Receives a RequestVote RPC (Figure 2).
    pub(super) fn on_request_vote(
        &mut self,
        candidate: NodeId,
        request: RequestVote,
        cx: &mut Context<'_, Peer>,
    ) {
        bug!(LearnerRefusesVote if !self.membership().is_voter(self.id) => return);
        if request.term > self.term() && !request.transfer && self.hears_leader(cx) {
            probe!(cx, "a candidate was ignored: there is a leader");
            return;
        }
        if request.term > self.term() {
            self.become_follower(request.term, cx);
        }
        let granted = request.term == self.term()
            // One vote per term, so that at most one candidate gets a majority.
            && self.voted_for().is_none_or(|voted_for| voted_for == candidate)
            // A log that lacks a committed entry is behind the logs of a majority, so it cannot win
            // (§5.4.1).
            && self.is_up_to_date(request.last_index, request.last_term)
            // The candidate must not lack an entry that this server has lost.
            && self.accepts_log(LogEnd { term: request.last_term, index: request.last_index })
            // The check at the start of this function does not apply if the server has already
            // learned this term from a reply. The leader of an earlier term may still have a lease
            // that relies on this server.
            && (self.voted_for() == Some(candidate) || request.transfer || !self.hears_leader(cx));
        if granted {
            if self.is_recovering() {
                probe!(
                    cx,
                    "a server that had lost entries voted for a candidate whose log was long enough"
                );
            }
            self.hard_state.voted_for = Some(candidate);
            self.restart_election_timer(cx);
        } else if request.term == self.term() {
            if self.is_recovering() {
                probe!(cx, "a vote was refused: the voter had lost entries");
            } else if self.voted_for().is_none()
                && self.is_up_to_date(request.last_index, request.last_term)
            {
                probe!(cx, "a vote was refused: the leader of an earlier term may have a lease");
            } else if self.voted_for().is_none() {
                probe!(cx, "a vote was refused: the candidate's log was behind");
            } else {
                probe!(cx, "a vote was refused: the voter had voted for another candidate");
                self.yield_to_better_candidate(&request, cx);
            }
        }
        // If a crash could undo the vote, the server could vote twice in one term (Figure 2:
        // persistent state is updated before responding).
        if !bug!(VotesBeforeSync) {
            self.persist(cx);
        }
        let term = self.term();
        let reply = RequestVoteReply { term, granted };
        cx.send(candidate, Message::RequestVoteReply(reply));
    }

    /// Restarts the election timer if this server is a candidate and the other candidate has a more
    /// up-to-date log. The other candidate may need this server's vote, but neither wins if both
    /// keep starting new terms. The paper relies on random timeouts alone to prevent this (§5.2).
    /// With random timeouts alone, an election took seconds in one of a million simulated runs: the
    /// third server could not vote because of a damaged disk, and pre-vote was off.
    fn yield_to_better_candidate(&self, request: &RequestVote, cx: &mut Context<'_, Peer>) {
        let own_log = (self.log.last_term(), self.log.last_index());
        let is_candidate = matches!(self.state, State::Candidate { .. });
        if is_candidate && (request.last_term, request.last_index) > own_log {
            probe!(cx, "a candidate waited longer, because another candidate's log was ahead");
            self.restart_election_timer(cx);
        }
    }

    pub(super) fn on_request_vote_reply(
        &mut self,
        voter: NodeId,
        reply: RequestVoteReply,
        cx: &mut Context<'_, Peer>,
    ) {
        if reply.term > self.term() {
            self.become_follower(reply.term, cx);
            self.persist(cx);
        }
        // A vote counts only in the term in which it was given, not in a later candidacy (§5.2).
        if reply.term < self.term() && !bug!(CountsOldVote) {
            probe!(cx, "a reply to a vote request of an earlier term was ignored");
            return;
        }
        self.count_vote(voter, reply.granted, cx);
    }

    /// Counts the answer of a voter in the current term. With a majority of votes this server
    /// becomes leader.
    pub(super) fn count_vote(&mut self, voter: NodeId, granted: bool, cx: &mut Context<'_, Peer>) {
        let State::Candidate { votes } = &mut self.state else {
            return;
        };
        // A delayed refusal does not revoke a vote that the voter has given since.
        *votes.or_default(voter) |= granted;
        let quorum = self.memberships.quorum();
        bug!(CountsVotesTwice if self.bugs.wins_with(granted, quorum)
            => return self.become_leader(cx));
        match quorum.tally(|id| votes.get(&id).copied()) {
            Tally::Won => self.become_leader(cx),
            // The server remains a candidate until its election timer expires or another server
            // leads.
            Tally::Lost => probe!(cx, "an election was lost"),
            Tally::Open => {}
        }
    }

    /// Takes over leadership after a majority has voted for this server (Figure 2, leaders).
    fn become_leader(&mut self, cx: &mut Context<'_, Peer>) {
        let term = self.term();
        cx.note(format_args!("becomes leader of term {term}"));
        let last_index = self.log.last_index();
        let now = cx.now();
        bug!(LeaseByWallClock => let now = cx.wall_clock());
        let leader = Leader::new(self.id, self.membership(), last_index, now);
        self.state = State::Leader(Box::new(leader));
        bug!(KeepsOldClients => self.restore_old_clients());
        bug!(SortsPartly => self.bugs.matches = super::canaries::Matches::default());
        self.leader = Some(self.id);
        self.incoming = None;
        cx.cancel_timer(Timer::Election);
        // By counting replicas, a leader can commit only entries of its own term (§5.4.2). This
        // no-op is such an entry. When it is committed, all entries before it are committed too,
        // even if no client sends a request (§8, dissertation §6.4).
        self.write_entries(last_index.next(), [Entry::new(term, Command::Noop)]);
        self.persist(cx);
        self.on_heartbeat(cx);
    }
}
