//! Linearizable reads without log entries (dissertation §6.4): by ReadIndex or by lease (§6.4.1).
//!
//! A server may answer a read from its state if that state includes everything that was committed
//! when the read began. A leader knows the committed entries once it has committed an entry of its
//! own term. It must also confirm that it was still the leader after the read arrived.

use super::Peer;
use super::config::Reads;
use super::message::{Message, ReadIndex, ReadIndexReply};
use super::probes::PROBES;
use super::server::{Server, State};
use crate::kv;
use crate::replica::{Answer, Index, RequestId, reply};
use splitbrain_core::{Context, NodeId, Time, probe};
use std::fmt;
use std::time::Duration;

/// The last applied index at the latest answer to a read. A server can apply more entries later in
/// the same event. With this index, `fresh-reads` does not count them for the answer.
#[derive(Clone, Copy, Default)]
pub(super) struct LastRead(pub(super) Index);

// Exploration compares states by their `Debug` text. States that differ only in this index behave
// the same, so the text leaves it out.
impl fmt::Debug for LastRead {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("LastRead")
    }
}

/// A read that waits at the leader.
#[derive(Clone, Debug)]
pub(super) struct PendingRead {
    origin: ReadOrigin,
    /// The state machine must have applied the log up to here before the answer. Covers everything
    /// that may have been committed when the read arrived.
    index: Index,
    /// A round of heartbeats that starts after the read arrived. If a quorum answers it, this
    /// server was still the leader when the read arrived.
    round: u64,
}

/// Where a read comes from.
#[derive(Clone, Debug)]
enum ReadOrigin {
    Client {
        client: NodeId,
        nonce: u64,
        op: kv::Op,
    },
    Server {
        server: NodeId,
        nonce: u64,
    },
    /// The node that contains this server. It only asks whether this server leads.
    ContainingNode {
        token: u64,
    },
}

impl PendingRead {
    /// Rejects the read, because this server has stopped leading. If another server has forwarded
    /// the read, it gets no answer, and the client tries again after a timeout.
    pub(super) fn reject(self, server: &mut Server, cx: &mut Context<'_, Peer>) {
        if let ReadOrigin::Client { client, nonce, op } = self.origin {
            let answer = Answer::NotLeader(None);
            bug!(ReadsWhenDeposed => let answer = server.read(&op));
            reply(client, RequestId::Other { nonce }, answer, cx);
        }
    }

    /// The token of a leadership check by the node that contains this server.
    pub(super) fn token(&self) -> Option<u64> {
        if let ReadOrigin::ContainingNode { token } = self.origin { Some(token) } else { None }
    }
}

/// A client's read at a follower. The follower asks the leader up to which index the log must be
/// applied.
#[derive(Clone, Debug)]
pub(super) struct ForwardedRead {
    nonce: u64,
    /// The read index, once the leader has answered.
    index: Option<Index>,
    client: NodeId,
    request: RequestId,
    op: kv::Op,
    /// When the read arrived.
    since: Time,
}

impl Server {
    pub(super) fn on_read(
        &mut self,
        client: NodeId,
        nonce: u64,
        op: kv::Op,
        cx: &mut Context<'_, Peer>,
    ) {
        let request = RequestId::Other { nonce };
        match (&self.state, self.leader) {
            (State::Leader(_), _) => self.start_read(ReadOrigin::Client { client, nonce, op }, cx),
            (_, Some(leader)) if self.settings.reads == Reads::Follower => {
                // Forget the reads whose clients no longer wait for this server. A client has one
                // operation at a time, and after `client_try_ms` it asks another server.
                let (now, timeout) = (cx.now(), Duration::from_millis(self.settings.client_try_ms));
                self.forwarded_reads
                    .retain(|read| read.client != client && now.since(read.since) <= timeout);
                if self.forwarded_reads.len() >= self.settings.waiting_max as usize {
                    reply(client, request, Answer::Busy, cx);
                    return;
                }
                let nonce = cx.rng().next_u64();
                let read = ForwardedRead { nonce, index: None, client, request, op, since: now };
                self.forwarded_reads.push(read);
                cx.send(leader, Message::ReadIndex(ReadIndex { nonce }));
            }
            (_, leader) => reply(client, request, Answer::NotLeader(leader), cx),
        }
    }

    pub(super) fn on_read_index(
        &mut self,
        server: NodeId,
        request: ReadIndex,
        cx: &mut Context<'_, Peer>,
    ) {
        self.start_read(ReadOrigin::Server { server, nonce: request.nonce }, cx);
    }

    /// Whether this server leads and knows everything that earlier leaders committed: it has
    /// committed and applied an entry of its own term.
    pub fn is_settled_leader(&self) -> bool {
        self.leader_state().is_some_and(|leader| self.last_applied >= leader.term_start)
    }

    /// Checks that this server leads, in the same way as for a read.
    /// [`take_confirmed`](Server::take_confirmed) returns the result. If it is positive, no later
    /// leader had been elected when the check began, and everything that was committed by then is
    /// applied here.
    pub fn confirm_leadership(&mut self, token: u64, cx: &mut Context<'_, Peer>) {
        if let State::Leader(_) = self.state {
            self.start_read(ReadOrigin::ContainingNode { token }, cx);
        } else {
            self.leadership_checks.push((token, false));
        }
    }

    /// Returns the results of [`confirm_leadership`](Server::confirm_leadership) since the last
    /// call: each token, and whether this server led. `false` means that the check failed, not that
    /// another server led. Call this function after each event.
    pub fn take_confirmed(&mut self) -> Vec<(u64, bool)> {
        std::mem::take(&mut self.leadership_checks)
    }

    /// Whether this server is a leader that answers reads under its lease at the time `now` on its
    /// clock.
    pub(super) fn has_lease(&self, now: Time) -> bool {
        let State::Leader(leader) = &self.state else {
            return false;
        };
        self.settings.reads == Reads::Lease
            && !leader.lease_forfeited
            && (self.commit_index >= leader.term_start || bug!(LeaseBeforeOwnCommit))
            && leader.rounds.has_lease(now, self.settings.elections().lease())
    }

    /// Answers a read from the state machine.
    fn read(&mut self, op: &kv::Op) -> Answer {
        self.last_read = LastRead(self.last_applied);
        self.machine.read(op)
    }

    /// Handles a read, if this server leads.
    fn start_read(&mut self, origin: ReadOrigin, cx: &mut Context<'_, Peer>) {
        let has_lease = self.has_lease(cx.now());
        bug!(LeaseByWallClock => let has_lease = self.has_lease(cx.wall_clock()));
        let State::Leader(leader) = &mut self.state else {
            return;
        };
        if let ReadOrigin::Client { client, nonce, op } = &origin
            && has_lease
        {
            // No other leader was elected during the lease, so this leader knows everything that is
            // committed.
            probe!(cx, "a read was answered by lease");
            self.lease_reads += 1;
            let answer = self.read(op);
            reply(*client, RequestId::Other { nonce: *nonce }, answer, cx);
            return;
        }
        if leader.reads.len() >= self.settings.waiting_max as usize {
            match origin {
                ReadOrigin::Client { client, nonce, .. } => {
                    reply(client, RequestId::Other { nonce }, Answer::Busy, cx);
                }
                // The other server gets no answer. Its client tries again after a timeout.
                ReadOrigin::Server { .. } => {}
                ReadOrigin::ContainingNode { token } => self.leadership_checks.push((token, false)),
            }
            return;
        }
        // Until the leader has committed an entry of its own term, it does not know which earlier
        // entries are committed. But all committed entries come before that entry in its log.
        let index = self.commit_index.max(leader.term_start);
        bug!(ReadsBeforeOwnCommit => let index = self.commit_index);
        if index > self.commit_index {
            probe!(cx, "a read waited for the leader's first commit");
        }
        let round = leader.rounds.latest() + 1;
        bug!(JoinsOpenRound => let round = leader.rounds.confirmed() + 1);
        let round_in_progress = leader.rounds.confirmed() < leader.rounds.latest();
        leader.reads.push_back(PendingRead { origin, index, round });
        // Reads that arrive during a round share the next round.
        if !round_in_progress {
            self.start_round(cx);
        }
    }

    /// Checks whether a quorum has answered a later round than before, and continues the reads that
    /// wait for this round.
    pub(super) fn confirm_rounds(&mut self, cx: &mut Context<'_, Peer>) {
        let State::Leader(leader) = &mut self.state else {
            return;
        };
        let latest = leader.rounds.latest();
        let quorum = self.memberships.quorum();
        bug!(NewVotersGiveLease if self.settings.reads == Reads::Lease
            => let quorum = crate::quorum::Quorum { outgoing: &[], ..quorum });
        let round = quorum.reached(|id| {
            if id == self.id {
                latest
            } else {
                leader.follower(id).map_or(0, |follower| follower.answered_round)
            }
        });
        if !leader.rounds.confirm(round) {
            return;
        }
        // Reads that arrived during the latest round wait for the next one. It starts when the
        // latest round is complete.
        let next_round_needed = leader.reads.back().is_some_and(|read| read.round > latest);
        self.answer_reads(cx);
        if next_round_needed && round == latest {
            self.start_round(cx);
        }
    }

    /// Answers all reads that have become ready.
    pub(super) fn answer_reads(&mut self, cx: &mut Context<'_, Peer>) {
        let applied = self.last_applied;
        if !self.forwarded_reads.is_empty() {
            let (machine, last_read) = (&self.machine, &mut self.last_read);
            self.forwarded_reads.retain(|read| {
                let ready = read.index.is_some_and(|index| index <= applied);
                bug!(ReadsBeforeApplied => let ready = read.index.is_some());
                if ready {
                    probe!(cx, "a read was answered by a follower");
                    *last_read = LastRead(applied);
                    reply(read.client, read.request, machine.read(&read.op), cx);
                }
                !ready
            });
        }
        let mut behind = Vec::new();
        if let State::Leader(leader) = &mut self.state {
            let confirmed = leader.rounds.confirmed();
            while let Some(read) =
                leader.reads.pop_front_if(|read| read.round <= confirmed && read.index <= applied)
            {
                match read.origin {
                    ReadOrigin::Client { client, nonce, op } => {
                        probe!(cx, "a read was answered after a heartbeat round");
                        self.last_read = LastRead(applied);
                        let answer = self.machine.read(&op);
                        reply(client, RequestId::Other { nonce }, answer, cx);
                    }
                    ReadOrigin::Server { server, nonce } => {
                        let index = read.index;
                        let answer = ReadIndexReply { nonce, index };
                        // This answer need not wait for this server's disk: the entries up to the
                        // index are committed, so a quorum has stored them.
                        cx.send_eager(server, Message::ReadIndexReply(answer));
                        let mut followers = leader.followers.iter();
                        behind.extend(followers.position(|follower| follower.id == server));
                    }
                    ReadOrigin::ContainingNode { token } => {
                        self.leadership_checks.push((token, true));
                    }
                }
            }
        }
        // The follower can answer only after it has learned the new commit index.
        for follower in behind {
            self.send_heartbeat(follower, cx);
        }
    }

    /// Handles the leader's answer with a read index. The index stays valid if the leader changes:
    /// committed entries stay committed.
    pub(super) fn on_read_index_reply(
        &mut self,
        answer: ReadIndexReply,
        cx: &mut Context<'_, Peer>,
    ) {
        let mut reads = self.forwarded_reads.iter_mut();
        if let Some(read) = reads.find(|read| read.nonce == answer.nonce) {
            read.index = Some(answer.index);
            if answer.index > self.last_applied {
                probe!(cx, "a follower had to apply more before it could answer a read");
            }
            self.answer_reads(cx);
        }
    }
}
