//! Pre-vote (dissertation §9.6). Before a server starts an election, it asks the others whether it
//! could win. The question changes no term and no vote. So a server that returns from a partition,
//! or was removed from the cluster, does not disrupt the others.

use super::Peer;
use super::message::{Message, RequestPreVote, RequestPreVoteReply};
use super::probes::PROBES;
use super::record::LogEnd;
use super::server::{Server, State, Votes};
use crate::quorum::Tally;
use splitbrain_core::{Context, NodeId, probe};

impl Server {
    /// Asks the other voters whether they would vote for this server in the next term.
    pub(super) fn start_pre_vote(&mut self, cx: &mut Context<'_, Peer>) {
        self.leader = None;
        self.state = State::PreCandidate { votes: Votes::new() };
        self.restart_election_timer(cx);
        let request = RequestPreVote {
            term: self.term().next(),
            last_index: self.log.last_index(),
            last_term: self.log.last_term(),
        };
        // The others learn this server's term from the request, so it must be durable first.
        self.persist(cx);
        for voter in self.other_voters() {
            cx.send(voter, Message::RequestPreVote(request));
        }
        self.count_pre_vote(self.id, true, cx);
    }

    /// Answers whether this server would vote for the sender. Changes no state.
    pub(super) fn on_request_pre_vote(
        &mut self,
        sender: NodeId,
        request: RequestPreVote,
        cx: &mut Context<'_, Peer>,
    ) {
        let has_leader = self.hears_leader(cx);
        if has_leader {
            probe!(cx, "a pre-vote was refused: there is a leader");
        }
        let granted = !has_leader
            && self.accepts_log(LogEnd { term: request.last_term, index: request.last_index })
            && request.term > self.term()
            && self.is_up_to_date(request.last_index, request.last_term);
        let reply = RequestPreVoteReply { term: self.term(), asked_term: request.term, granted };
        cx.send(sender, Message::RequestPreVoteReply(reply));
    }

    pub(super) fn on_request_pre_vote_reply(
        &mut self,
        voter: NodeId,
        reply: RequestPreVoteReply,
        cx: &mut Context<'_, Peer>,
    ) {
        if reply.term > self.term() && !bug!(IgnoresPreVoteTerm) {
            // Servers that were cut off from each other may be in different terms. They must adopt
            // the latest one, or they would refuse each other forever.
            probe!(cx, "a later term was learnt from a refused pre-vote");
            self.become_follower(reply.term, cx);
            self.persist(cx);
        } else if reply.asked_term == self.term().next() {
            self.count_pre_vote(voter, reply.granted, cx);
        }
    }

    fn count_pre_vote(&mut self, voter: NodeId, granted: bool, cx: &mut Context<'_, Peer>) {
        let State::PreCandidate { votes } = &mut self.state else {
            return;
        };
        votes.insert(voter, granted);
        let quorum = self.memberships.quorum();
        match quorum.tally(|id| votes.get(&id).copied()) {
            Tally::Won => self.start_election(false, cx),
            Tally::Lost => {
                probe!(cx, "a server did not win its pre-vote");
                self.become_follower(self.term(), cx);
            }
            Tally::Open => {}
        }
    }
}
