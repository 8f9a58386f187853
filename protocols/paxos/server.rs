//! The state of a server, the dispatch of messages, and the requests of clients.

use super::ballot::{Ballot, Proposal, Slot};
use super::config::Settings;
use super::message::Message;
use super::probes::PROBES;
use super::proposer::{Leader, Preparing};
use super::record::{Record, Recovered, Snapshot};
use super::{Peer, Timer};
use crate::kv;
use crate::replica::{self, Answer, Member, Replica, Request, Server as _, reply};
use splitbrain_core::{Context, Journal, NodeId, SortedMap, SyncId, Time, probe};
use std::collections::VecDeque;
use std::sync::Arc;

/// The role of a server as a proposer.
#[derive(Clone, Debug, Default)]
pub(super) enum Role {
    /// Proposes nothing.
    #[default]
    Follower,
    /// Is in phase 1.
    Preparing(Preparing),
    /// Is in phase 2, as the distinguished proposer.
    Leader(Leader),
}

/// A server of Multi-Paxos: a proposer, an acceptor and a learner.
#[derive(Clone, Debug)]
pub struct Server {
    pub(super) id: NodeId,
    pub(super) member: Member<Settings>,

    /// Acceptor, persistent: it accepts no proposal with a lower ballot.
    pub(super) promised: Ballot,
    /// Acceptor, persistent: the latest proposal that it has accepted for each slot after the
    /// snapshot. Also contains some earlier slots, for servers that are behind.
    pub(super) log: SortedMap<Slot, Proposal>,
    /// Persistent. The state after the commands up to `snapshot.last`. The snapshot replaces the
    /// commands that are no longer in the log.
    pub(super) snapshot: Arc<Snapshot>,
    /// The latest sync that is in progress.
    pub(super) syncing: Option<SyncId>,
    /// Answers that wait until a sync is done, with their receivers.
    pub(super) answers: VecDeque<(SyncId, NodeId, Message)>,
    /// The highest ballot that the acceptor has answered. It must never forget this promise.
    pub(super) answered: Ballot,

    /// Proposer: its role.
    pub(super) role: Role,
    /// Proposer: the highest ballot that acceptors have named in their refusals. They refuse
    /// because they have already promised this ballot. The next attempt needs a higher ballot.
    pub(super) refused_for: Ballot,
    /// The leader whose messages this server accepts.
    pub(super) leader: Option<NodeId>,
    /// When this server last heard from the leader. Initially the start time, because the server
    /// may have heard from a leader just before it restarted.
    pub(super) leader_heard_at: Time,

    /// Learner: the commands up to this slot are chosen and applied.
    pub(super) chosen: Slot,
    pub(super) replica: Replica,
    /// Number of reads answered under a lease since the server started.
    pub(super) lease_reads: u64,
}

/// Read-only state, for invariants and reports.
impl Server {
    /// The role of this server as a proposer: `follower`, `candidate` or `leader`. A proposer in
    /// phase 1 is a `candidate`. This is the term of Raft, because the same scenarios select victims
    /// by their role in both protocols.
    pub fn role(&self) -> &'static str {
        match self.role {
            Role::Follower => "follower",
            Role::Preparing(_) => "candidate",
            Role::Leader(_) => "leader",
        }
    }

    /// The ballot of this server, if it is in phase 1 or leads.
    pub fn own_ballot(&self) -> Option<Ballot> {
        match &self.role {
            Role::Follower => None,
            Role::Preparing(preparing) => Some(preparing.ballot),
            Role::Leader(leader) => Some(leader.ballot),
        }
    }

    /// Whether this server is the distinguished proposer.
    pub fn is_leader(&self) -> bool {
        matches!(self.role, Role::Leader(_))
    }

    /// The leader that this server follows. A leader follows itself.
    pub fn leader(&self) -> Option<NodeId> {
        self.leader
    }

    /// The highest ballot that this acceptor has promised.
    pub fn promised(&self) -> Ballot {
        self.promised
    }

    /// The highest ballot that this acceptor has answered. The promise is certainly on its disk.
    pub fn answered(&self) -> Ballot {
        self.answered
    }

    /// Whether the acceptor has accepted a proposal with this ballot for this slot, but has not
    /// answered yet, because it waits for its disk.
    pub fn awaits_disk(&self, slot: Slot, ballot: Ballot) -> bool {
        self.answers.iter().any(|(_, _, answer)| match answer {
            Message::Accepted { ballot: answered, slots, .. } => {
                *answered == ballot && slots.contains(&slot)
            }
            _ => false,
        })
    }

    /// The accepted proposals that are not compacted.
    pub fn log(&self) -> &SortedMap<Slot, Proposal> {
        &self.log
    }

    /// The latest snapshot.
    pub fn snapshot(&self) -> &Snapshot {
        &self.snapshot
    }

    /// All slots up to here are known to be chosen, and are applied.
    pub fn chosen(&self) -> Slot {
        self.chosen
    }

    /// The state machine, with the clients that wait for it.
    pub fn replica(&self) -> &Replica {
        &self.replica
    }

    /// Number of reads that this server has answered under a lease since it started.
    pub fn lease_reads(&self) -> u64 {
        self.lease_reads
    }
}

impl replica::Server for Server {
    type Peer = Peer;
    type Member = Member<Settings>;
    type Message = Message;
    type Timer = Timer;
    type Record = Record;
    type Op = kv::Op;
    const PROBES: &'static [&'static str] = PROBES;
    const ROLES: &'static [&'static str] = &["follower", "candidate", "leader", "client"];

    /// A new disk has a record, so a disk without records must have been wiped.
    fn format(_: &Member<Settings>) -> Vec<Record> {
        vec![Record::Promised(Ballot::default())]
    }

    fn start(
        member: &Member<Settings>,
        journal: Journal<Record>,
        cx: &mut Context<'_, Peer>,
    ) -> Server {
        let recovered = Recovered::read(journal).unwrap_or_else(|damage| {
            cx.halt(damage);
            Recovered::default()
        });
        let Recovered { promised, accepted, snapshot } = recovered;
        if snapshot.last > Slot::ZERO {
            probe!(cx, "a server restarted from a snapshot");
        }
        if !accepted.is_empty() {
            probe!(cx, "a server restarted with accepted commands");
        }
        let server = Server {
            id: cx.id(),
            member: member.clone(),
            promised,
            log: accepted,
            syncing: None,
            answers: VecDeque::new(),
            answered: promised,
            role: Role::Follower,
            refused_for: Ballot::default(),
            leader: None,
            leader_heard_at: cx.now(),
            // The server learns again which later slots are chosen.
            chosen: snapshot.last,
            replica: Replica::new(snapshot.machine.clone()),
            snapshot,
            lease_reads: 0,
        };
        server.restart_election_timer(cx);
        server
    }

    fn on_message(&mut self, from: NodeId, message: Message, cx: &mut Context<'_, Peer>) {
        match message {
            Message::Prepare { ballot, first } => self.on_prepare(from, ballot, first, cx),
            Message::Promise { ballot, accepted, snapshot } => {
                self.on_promise(from, ballot, accepted, snapshot, cx);
            }
            Message::Accept { ballot, commands, chosen, sent_at } => {
                self.on_accept(from, ballot, commands, chosen, sent_at, cx);
            }
            Message::Accepted { ballot, slots, sent_at } => {
                self.on_accepted(from, ballot, &slots, sent_at, cx);
            }
            Message::Refused { ballot, promised } => self.on_refused(ballot, promised, cx),
            Message::CatchUp { chosen } => self.on_catch_up(from, chosen, cx),
            Message::Install { ballot, snapshot } => self.on_install(from, ballot, snapshot, cx),
            Message::Request(request) => self.on_request(from, request, cx),
            Message::Reply(_) => debug_assert!(false, "replies are for clients"),
        }
    }

    fn on_timer(&mut self, timer: Timer, cx: &mut Context<'_, Peer>) {
        match timer {
            Timer::Election => self.start_phase_1(cx),
            Timer::Heartbeat => self.on_heartbeat_timer(cx),
            Timer::Client(_) => debug_assert!(false, "a timer of clients"),
        }
    }

    /// Sends the answers that waited for this sync.
    fn on_synced(&mut self, sync: SyncId, cx: &mut Context<'_, Peer>) {
        self.syncing.take_if(|latest| *latest <= sync);
        while let Some((_, to, answer)) = self.answers.pop_front_if(|(needed, ..)| *needed <= sync)
        {
            self.send_answer(to, answer, cx);
        }
    }

    fn role(&self) -> &'static str {
        Server::role(self)
    }

    fn progress(&self) -> u64 {
        self.chosen.0
    }

    fn size_bytes(message: &Message) -> usize {
        message.size_bytes()
    }
}

impl Server {
    fn on_request(&mut self, client: NodeId, request: Request, cx: &mut Context<'_, Peer>) {
        let id = request.id();
        let Role::Leader(leader) = &self.role else {
            reply(client, id, Answer::NotLeader(self.leader), cx);
            return;
        };
        let unchosen = leader.acceptors.len();
        let last_proposed = self.chosen.plus(unchosen);
        if let Request::Read { op, .. } = &request {
            // The commands that the leader found in phase 1 may already be chosen. Earlier leaders
            // may then have answered clients with a state that includes them. So the leader answers
            // reads only after it has applied these commands. The client tries again after `Busy`.
            let is_current = self.chosen >= leader.found_up_to || bug!(ReadsBeforeChosen);
            let has_lease = self.has_lease(cx.now()) || bug!(ReadsWithoutLease);
            let answer = if is_current && has_lease {
                probe!(cx, "a read was answered by lease");
                self.lease_reads += 1;
                self.replica.machine().read(op)
            } else {
                Answer::Busy
            };
            reply(client, id, answer, cx);
            return;
        }
        let settings = &self.member.settings;
        if unchosen >= settings.waiting_max as usize {
            probe!(cx, "a leader rejected a request as busy");
            reply(client, id, Answer::Busy, cx);
            return;
        }
        if let Some(command) = self.replica.command(client, request, settings.sessions_max) {
            self.propose(&[(last_proposed.next(), Arc::new(command))], cx);
        }
    }
}

/// Functions that several handlers use.
impl Server {
    /// Sends an answer of the acceptor as soon as everything that it depends on is durable.
    /// `has_written` tells whether the acceptor has just written something.
    pub(super) fn answer(
        &mut self,
        to: NodeId,
        answer: Message,
        has_written: bool,
        cx: &mut Context<'_, Peer>,
    ) {
        if has_written {
            self.syncing = Some(cx.sync());
        }
        match self.syncing {
            Some(sync) => self.answers.push_back((sync, to, answer)),
            None => self.send_answer(to, answer, cx),
        }
    }

    fn send_answer(&mut self, to: NodeId, answer: Message, cx: &mut Context<'_, Peer>) {
        if let Message::Promise { ballot, .. } | Message::Accepted { ballot, .. } = answer {
            self.answered = self.answered.max(ballot);
        }
        self.send(to, answer, cx);
    }

    /// Sends a message that does not depend on a sync in progress. The proposer and the acceptor of
    /// the same server exchange messages without the network.
    pub(super) fn send(&mut self, to: NodeId, message: Message, cx: &mut Context<'_, Peer>) {
        if to == self.id {
            self.on_message(to, message, cx);
        } else {
            cx.send_eager(to, message);
        }
    }
}
