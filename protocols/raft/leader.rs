//! The state that only a leader has: its followers, and the requests that are waiting for an
//! answer.

use super::Peer;
use super::probes::PROBES;
use super::progress::Progress;
use super::reads::PendingRead;
use super::reconfiguration::Change;
use super::rounds::Rounds;
use super::server::Server;
use super::transfer::Transfer;
use crate::replica::{Answer, Command, Index, Membership, Request, RequestId, reply};
use splitbrain_core::{Context, NodeId, Time, probe};
use std::collections::VecDeque;

/// A server that receives the log from the leader.
#[derive(Clone, Debug)]
pub(super) struct Follower {
    pub(super) id: NodeId,
    pub(super) progress: Progress,
    /// The latest round of heartbeats that this server has answered.
    pub(super) answered_round: u64,
}

/// The state that only a leader has.
#[derive(Clone, Debug)]
pub(super) struct Leader {
    /// All other members. Includes members that an uncommitted change removes.
    pub(super) followers: Vec<Follower>,
    /// The first entry of the leader's own term. Once it is committed, everything that earlier
    /// leaders committed is committed here too.
    pub(super) term_start: Index,
    /// The clients that wait for an entry to be applied, by ascending index. These entries stay in
    /// the log: a leader overwrites no entries, and only applied entries are compacted.
    pub(super) waiting_clients: VecDeque<(Index, NodeId)>,
    pub(super) rounds: Rounds,
    /// Reads that wait until a quorum answers a round, by ascending round.
    pub(super) reads: VecDeque<PendingRead>,
    /// The membership change in progress, if a client has requested it from this leader.
    pub(super) change: Option<Change>,
    /// The leadership transfer in progress.
    pub(super) transfer: Option<Transfer>,
    /// Whether the leader has sent TimeoutNow in this term. The receiver can win an election at any
    /// later time, because even servers that still hear from this leader may vote for it. So this
    /// leader has no lease for the rest of its term (dissertation §6.4.1).
    pub(super) lease_forfeited: bool,
}

impl Leader {
    /// The leader of these members. It does not yet know how far their logs match its own.
    pub(super) fn new(id: NodeId, membership: &Membership, last_index: Index, now: Time) -> Leader {
        let mut leader = Leader {
            followers: Vec::new(),
            term_start: last_index.next(),
            waiting_clients: VecDeque::new(),
            rounds: Rounds::new(now),
            reads: VecDeque::new(),
            change: None,
            transfer: None,
            lease_forfeited: false,
        };
        leader.add_followers(id, membership, last_index);
        leader
    }

    /// Adds the members that are not followers yet, so that the leader sends them the log.
    pub(super) fn add_followers(&mut self, id: NodeId, membership: &Membership, last_index: Index) {
        for member in membership.members() {
            if member != id && self.follower(member).is_none() {
                let progress = Progress::new(last_index);
                self.followers.push(Follower { id: member, progress, answered_round: 0 });
            }
        }
        self.followers.sort_unstable_by_key(|follower| follower.id);
    }

    pub(super) fn remove_non_members(&mut self, membership: &Membership) {
        self.followers.retain(|follower| membership.contains(follower.id));
    }

    #[inline]
    pub(super) fn follower(&self, id: NodeId) -> Option<&Follower> {
        self.followers.iter().find(|follower| follower.id == id)
    }

    /// Registers a client that gets its answer when the entry at `index` has been applied.
    pub(super) fn await_commit(&mut self, index: Index, client: NodeId) {
        self.waiting_clients.push_back((index, client));
    }

    /// Answers the client that waits for the entry at `index`, which has just been applied.
    pub(super) fn answer_client(
        &mut self,
        index: Index,
        command: &Command,
        answer: Option<Answer>,
        cx: &mut Context<'_, Peer>,
    ) {
        let next = self.waiting_clients.pop_front_if(|(awaited, _)| *awaited == index);
        if let (Some((_, client)), Some(request), Some(answer)) = (next, command.request(), answer)
        {
            reply(client, request, answer, cx);
        }
    }

    /// Redirects all waiting clients, because this server has stopped leading. Only the client of a
    /// leadership transfer gets its result. The entries of the others may still be committed by the
    /// next leader. These clients send their requests again, and sessions make that safe
    /// (dissertation §6.3).
    pub(super) fn reject_waiting_clients(self, server: &mut Server, cx: &mut Context<'_, Peer>) {
        if !self.waiting_clients.is_empty() {
            probe!(cx, "a deposed leader redirected its waiting clients");
        }
        for (index, client) in self.waiting_clients {
            if let Some(request) = server.log.entry(index).and_then(|entry| entry.command.request())
            {
                reply(client, request, Answer::NotLeader(None), cx);
            }
        }
        for read in self.reads {
            read.reject(server, cx);
        }
        if let Some(change) = self.change {
            change.reply_to.answer(Answer::NotLeader(None), cx);
        }
        if let Some(transfer) = self.transfer {
            probe!(cx, "leadership was transferred");
            transfer.reply_to.answer(Answer::Transferred, cx);
        }
    }
}

/// Where to send the answer to a request that does not wait for a log entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct ReplyTo {
    client: NodeId,
    request: RequestId,
}

impl ReplyTo {
    pub(super) fn new(client: NodeId, request: &Request) -> ReplyTo {
        ReplyTo { client, request: request.id() }
    }

    pub(super) fn answer(self, answer: Answer, cx: &mut Context<'_, Peer>) {
        reply(self.client, self.request, answer, cx);
    }
}
