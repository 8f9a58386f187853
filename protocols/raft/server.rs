//! The state of a Raft server (the "State" box of Figure 2) and the dispatch of events to handlers.

use super::canaries::Bugs;
use super::config::{Member, Settings};
use super::disk::Disk;
use super::leader::{Leader, ReplyTo};
use super::log::{Entry, Log};
use super::membership_history::MembershipHistory;
use super::message::Message;
use super::probes::PROBES;
use super::reads::{ForwardedRead, LastRead, PendingRead};
use super::record::{self, HardState, LogEnd, Record, Recovered};
use super::snapshot::{Snapshot, SnapshotParts};
use super::term::Term;
use super::{Peer, Timer};
use crate::canary::BugState;
use crate::kv;
use crate::replica::{Answer, Command, Index, Machine, MemberChange, Refusal, Request};
use splitbrain_core::SortedMap;
use splitbrain_core::{Context, Journal, NodeId, SyncId, Time, probe};
use std::fmt;
use std::sync::Arc;

/// The role of a server (§5.1).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Role {
    /// Answers requests from leaders and candidates.
    Follower,
    /// Asks whether it could win an election, without starting one yet (dissertation §9.6).
    PreCandidate,
    /// Asks for votes.
    Candidate,
    /// The only server that creates log entries in its term.
    Leader,
}

impl fmt::Display for Role {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Role::Follower => "follower",
            Role::PreCandidate => "pre-candidate",
            Role::Candidate => "candidate",
            Role::Leader => "leader",
        })
    }
}

/// Maps voters to their answers. The network may deliver an answer twice, so a count is not enough.
pub(super) type Votes = SortedMap<NodeId, bool>;

/// The role, with the data that only this role needs.
#[derive(Clone, Debug)]
pub(super) enum State {
    Follower,
    PreCandidate {
        /// Whether each server that answered would vote for this one in the next term.
        votes: Votes,
    },
    Candidate {
        /// Whether each server that answered has granted its vote in the current term.
        votes: Votes,
    },
    Leader(Box<Leader>),
}

/// A Raft server.
#[derive(Clone, Debug)]
pub struct Server {
    pub(super) id: NodeId,
    pub(super) settings: Settings,

    /// Persistent. [`persist`](Server::persist) writes it before the server sends anything that
    /// depends on it.
    pub(super) hard_state: HardState,
    /// Persistent. Only [`write_entries`](Server::write_entries) and snapshots change it.
    pub(super) log: Log,
    /// Persistent. Replaces the log up to `snapshot.last_index`, which lies between the log's base
    /// (the last compacted index) and `last_applied`.
    pub(super) snapshot: Arc<Snapshot>,
    /// Persistent. If the disk lost entries that the server had acknowledged: the latest term in
    /// which it may have acknowledged them. See [`is_recovering`](Server::is_recovering).
    pub(super) recovering: Option<Term>,
    /// Persistent. With `recovering_votes`: where the log ended before the disk lost entries. If
    /// the exact end is unknown, a later position: the server then refuses more candidates than
    /// necessary, which is safe.
    pub(super) lost_end: Option<LogEnd>,
    pub(super) disk: Disk,
    /// The memberships in the log, and the one at its base.
    pub(super) memberships: MembershipHistory,

    pub(super) state: State,
    /// The leader of the current term, if known.
    pub(super) leader: Option<NodeId>,
    /// When this server last received a message from the current leader. Initially the start time,
    /// because the server may have heard from a leader just before it restarted. For a while after
    /// this time it does not vote for others (dissertation §4.2.3).
    pub(super) leader_heard_at: Time,
    /// The greatest index known to be committed. Never decreases while the server runs.
    pub(super) commit_index: Index,
    /// The greatest index applied to the state machine. Equal to `commit_index` between events.
    pub(super) last_applied: Index,
    /// With `snapshot_bytes`: the size of the entries applied since the last snapshot.
    pub(super) bytes_since_snapshot: u64,
    /// Whether the server has caught up with its leader since it started. See
    /// [`is_current`](Server::is_current).
    pub(super) is_current: bool,
    pub(super) machine: Machine,
    /// Results for [`take_confirmed`](Server::take_confirmed): the caller's token, and whether this
    /// server led.
    pub(super) leadership_checks: Vec<(u64, bool)>,
    /// The snapshot that this server is receiving from a leader.
    pub(super) incoming: Option<SnapshotParts>,
    /// Client reads for which this server has asked the leader for a read index.
    pub(super) forwarded_reads: Vec<ForwardedRead>,
    /// Number of reads answered under a lease since the server started.
    pub(super) lease_reads: u64,
    pub(super) last_read: LastRead,
    pub(super) bugs: BugState<Bugs>,
}

/// Event handlers, which the node that contains the server calls.
impl Server {
    /// Starts a server from the contents of its disk.
    pub fn start(member: &Member, journal: Journal<Record>, cx: &mut Context<'_, Peer>) -> Server {
        let recovered = Recovered::from(journal).unwrap_or_else(|lost| {
            // Without its old term and vote, the server could vote twice in a term, or lack entries
            // that it has acknowledged.
            cx.halt(lost.to_string());
            Recovered::empty()
        });
        let (mut snapshot, log) = (recovered.snapshot, recovered.log);
        if snapshot.last_index == Index::ZERO {
            // The founding snapshot comes from the configuration, so a lost record cannot lose it.
            snapshot = Arc::new(member.founding_snapshot());
        }
        if log.last_index() > Index::ZERO {
            probe!(cx, "a server restarted with entries in its log");
            cx.note(format_args!(
                "restarts with a log up to {} that is applied up to {}",
                log.last_index(),
                snapshot.last_index
            ));
        }
        if snapshot.last_index > Index::ZERO {
            probe!(cx, "a server restarted from a snapshot");
        }
        let first = log.base().next();
        let memberships =
            MembershipHistory::new(snapshot.membership.clone(), log.base(), log.starting_at(first));
        let mut server = Server {
            id: cx.id(),
            settings: member.settings,
            hard_state: recovered.hard_state,
            disk: Disk::new(recovered.hard_state, &log),
            recovering: recovered.recovering,
            lost_end: recovered.lost_end.filter(|_| member.settings.recovering_votes),
            memberships,
            state: State::Follower,
            leader: None,
            // The server may have heard from a leader just before the crash, and a lease may rely
            // on that.
            leader_heard_at: cx.now(),
            // The commit index is not persisted. The leader sends it again, and the server applies
            // the log again.
            commit_index: snapshot.last_index,
            last_applied: snapshot.last_index,
            bytes_since_snapshot: 0,
            is_current: false,
            machine: snapshot.machine.clone(),
            snapshot,
            log,
            leadership_checks: Vec::new(),
            incoming: None,
            forwarded_reads: Vec::new(),
            lease_reads: 0,
            last_read: LastRead::default(),
            bugs: BugState::default(),
        };
        bug!(VotesAfterRestart => server.leader_heard_at = Time::ZERO);
        if server.is_recovering() {
            probe!(cx, "a server found that it had lost entries");
            cx.note(format_args!("has lost entries and does not vote until it has them back"));
        }
        if recovered.needs_rewrite {
            probe!(cx, "a server compacted its journal");
            server.rewrite_journal(cx);
        }
        server.restart_election_timer(cx);
        server
    }

    /// Handles a message from another server or from a client.
    pub fn on_message(&mut self, from: NodeId, message: Message, cx: &mut Context<'_, Peer>) {
        match message {
            Message::RequestPreVote(request) => self.on_request_pre_vote(from, request, cx),
            Message::RequestPreVoteReply(reply) => self.on_request_pre_vote_reply(from, reply, cx),
            Message::RequestVote(request) => self.on_request_vote(from, request, cx),
            Message::RequestVoteReply(reply) => self.on_request_vote_reply(from, reply, cx),
            Message::AppendEntries(request) => self.on_append_entries(from, request, cx),
            Message::AppendEntriesReply(reply) => self.on_append_entries_reply(from, reply, cx),
            Message::InstallSnapshot(request) => self.on_install_snapshot(from, request, cx),
            Message::InstallSnapshotReply(reply) => self.on_install_snapshot_reply(from, reply, cx),
            Message::TimeoutNow(request) => self.on_timeout_now(from, request, cx),
            Message::ReadIndex(request) => self.on_read_index(from, request, cx),
            Message::ReadIndexReply(reply) => self.on_read_index_reply(reply, cx),
            Message::Request(request) => self.on_request(from, request, cx),
            Message::Reply(_) => debug_assert!(false, "replies are for clients"),
        }
    }

    /// Handles a timer that this server has set.
    pub fn on_timer(&mut self, timer: Timer, cx: &mut Context<'_, Peer>) {
        match timer {
            Timer::Election => self.on_election_timeout(cx),
            Timer::Heartbeat => self.on_heartbeat(cx),
            Timer::Try | Timer::Deadline => debug_assert!(false, "timers of clients"),
        }
    }

    /// Handles the completion of a disk sync.
    ///
    /// A server counts its own vote (§5.2) and its own copy of an entry (§5.3) only after they are
    /// durable. Other servers report theirs only when they are durable, too, because
    /// [`Context::send`] waits for the disk.
    pub fn on_synced(&mut self, sync: SyncId, cx: &mut Context<'_, Peer>) {
        self.disk.on_synced(sync);
        bug!(WritesQueue => self.propose_queue(cx));
        match self.state {
            State::Follower | State::PreCandidate { .. } => {}
            State::Candidate { .. } => {
                if self.disk.durable_hard_state() == self.hard_state {
                    self.count_vote(self.id, true, cx);
                }
            }
            State::Leader(_) => {
                // Write the entries that arrived while the disk was busy.
                self.persist(cx);
                self.advance_commit_index(cx);
            }
        }
    }

    /// Appends an operation that no client has requested, if this server leads and is not
    /// transferring leadership. Returns the index of the new entry. The caller is not notified when
    /// the entry is committed, and another leader may remove it before that.
    pub fn propose_own(&mut self, op: kv::Op, cx: &mut Context<'_, Peer>) -> Option<Index> {
        self.leader_state().filter(|leader| leader.transfer.is_none())?;
        self.propose(Command::Own { op }, cx);
        Some(self.log.last_index())
    }

    fn on_request(&mut self, client: NodeId, request: Request, cx: &mut Context<'_, Peer>) {
        if let Request::Read { nonce, op } = request {
            self.on_read(client, nonce, op, cx);
            return;
        }
        let reply_to = ReplyTo::new(client, &request);
        let State::Leader(leader) = &mut self.state else {
            reply_to.answer(Answer::NotLeader(self.leader), cx);
            return;
        };
        // A leader that is transferring leadership creates no more entries. Otherwise its successor
        // could never catch up with the log (dissertation §3.10). A leader also rejects requests
        // while `waiting_max` entries are uncommitted, including entries of earlier terms.
        let uncommitted = self.log.last_index().since(self.commit_index);
        if leader.transfer.is_some() || uncommitted >= self.settings.waiting_max as usize {
            probe!(cx, "a leader rejected a request as busy");
            reply_to.answer(Answer::Busy, cx);
            return;
        }
        let command = match request {
            Request::Register { nonce } => {
                Command::Register { nonce, sessions_max: self.settings.sessions_max as u32 }
            }
            Request::Apply { session, sequence, op } => Command::Apply { session, sequence, op },
            Request::ChangeMembers { target, .. } => {
                self.on_change_members(reply_to, &target, cx);
                return;
            }
            Request::TransferLeadership { to, .. } => {
                self.on_transfer_leadership(reply_to, to, cx);
                return;
            }
            Request::ChangeMember { change, .. } => {
                let current = self.memberships.latest();
                if let MemberChange::Promote(id) = change
                    && !current.contains(id)
                {
                    reply_to.answer(Answer::Refused(Refusal::NotAMember), cx);
                    return;
                }
                let target = Arc::new(current.with(change));
                self.on_change_members(reply_to, &target, cx);
                return;
            }
            Request::Read { .. } => unreachable!("handled above"),
        };
        bug!(WritesQueue if self.disk.is_busy() => return self.bugs.queue.push((client, command)));
        leader.await_commit(self.log.last_index().next(), client);
        self.propose(command, cx);
    }
}

/// Functions that several handlers use.
impl Server {
    /// Becomes a follower in this term, which is the current one or a later one (§5.1).
    pub(super) fn become_follower(&mut self, term: Term, cx: &mut Context<'_, Peer>) {
        if term > self.term() {
            self.hard_state = HardState { term, voted_for: None };
            self.leader = None;
        }
        // `voted_for` is kept within a term. Otherwise the server could vote twice in it.
        bug!(ForgetsVote => self.hard_state.voted_for = None);
        match std::mem::replace(&mut self.state, State::Follower) {
            State::Follower | State::PreCandidate { .. } => {}
            State::Candidate { .. } => {
                cx.note(format_args!("gives up its candidacy"));
                probe!(cx, "a candidate became a follower");
            }
            State::Leader(leader) => {
                let unconfirmed = leader.reads.iter().filter_map(PendingRead::token);
                self.leadership_checks.extend(unconfirmed.map(|token| (token, false)));
                cx.note(format_args!("steps down in term {term}"));
                probe!(cx, "a leader was deposed");
                cx.cancel_timer(Timer::Heartbeat);
                // A leader has no election timer. In the other roles it is already running.
                self.restart_election_timer(cx);
                bug!(KeepsOldClients => self.bugs.old_clients.clone_from(&leader.waiting_clients));
                leader.reject_waiting_clients(self, cx);
            }
        }
    }

    /// Restarts the election timer with a new random timeout.
    pub(super) fn restart_election_timer(&self, cx: &mut Context<'_, Peer>) {
        let timeout = self.settings.elections().timeout(cx.rng());
        cx.set_timer(Timer::Election, timeout);
    }

    /// Replaces the log from `first` on with `entries`.
    #[inline]
    pub(super) fn write_entries(&mut self, first: Index, entries: impl IntoIterator<Item = Entry>) {
        self.log.splice(first, entries);
        self.memberships.on_splice(first, self.log.starting_at(first));
        self.disk.log_changed(first);
    }

    /// Writes all changes of the persistent state. Messages that [`Context::send`] sends after this
    /// call wait until the changes are durable (Figure 2: "updated on stable storage before
    /// responding to RPCs"). Does nothing if nothing has changed.
    #[inline]
    pub(super) fn persist(&mut self, cx: &mut Context<'_, Peer>) {
        self.disk.persist(self.hard_state, &self.log, cx);
    }

    pub(super) fn rewrite_journal(&mut self, cx: &mut Context<'_, Peer>) {
        let records = self.shortest_journal();
        self.disk.rewrite(self.hard_state, records, &self.log, cx);
    }

    /// The shortest journal with the current state. With `recovering_votes`, its last record is a
    /// truncation. It removes no entry, and only states the last index of the log. If another
    /// record is damaged later, the server still knows where its log ended.
    pub(super) fn shortest_journal(&self) -> Vec<Record> {
        let recovering = self.recovering.map(|since| match self.lost_end {
            Some(end) => Record::RecoveringUpTo { since, end },
            None => Record::Recovering { since },
        });
        let mut records =
            record::shortest_journal(self.hard_state, recovering, &self.snapshot, &self.log);
        let end = Record::Truncate { from: self.log.last_index().next() };
        records.extend(self.settings.recovering_votes.then_some(end));
        records
    }

    /// Updates `is_current`, given the commit index of the current leader. The server is current
    /// once it has applied everything up to that index, and the entry at its commit index is of the
    /// current term. A new leader commits an entry of its own term first (§8), so everything that
    /// earlier leaders committed comes before that entry.
    pub(super) fn update_is_current(&mut self, committed: Index) {
        let is_own_term = self.log.term_at(self.commit_index) == Some(self.term());
        self.is_current |= is_own_term && self.last_applied >= committed;
    }

    /// Applies the committed entries that are not yet applied (Figure 2, all servers), and answers
    /// the clients that wait for them. Takes a snapshot if one is due.
    pub(super) fn apply_committed(&mut self, cx: &mut Context<'_, Peer>) {
        while self.last_applied < self.commit_index {
            let index = self.last_applied.next();
            let Some(entry) = self.log.entry(index) else {
                // A leader's commit index is within its log, and a follower never adopts one beyond
                // its own log.
                unreachable!("entry {index} is committed, but the log has no such entry");
            };
            self.last_applied = index;
            if self.settings.snapshot_bytes > 0 {
                self.bytes_since_snapshot += entry.command.size_bytes() as u64;
            }
            let answer = self.machine.execute(index, &entry.command, cx);
            if let State::Leader(leader) = &mut self.state {
                leader.answer_client(index, &entry.command, answer, cx);
            }
        }
        if let State::Leader(_) = self.state {
            self.update_is_current(self.commit_index);
        }
        // An incoming snapshot is useless if it covers only entries that are committed here.
        self.incoming.take_if(|incoming| incoming.is_obsolete(self.commit_index));
        self.answer_reads(cx);
        self.take_snapshot(cx);
    }
}
