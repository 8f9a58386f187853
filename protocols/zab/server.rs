//! The state of a server, the dispatch of messages, and the connections between leader and
//! followers.

use super::config::Settings;
use super::connection::{Connection, Packet};
use super::election::Looking;
use super::message::{Message, QuorumMessage};
use super::probes::PROBES;
use super::state::{Record, Recovered, Snapshot};
use super::znodes::{ClientConnection, Sessions, Tree};
use super::zxid::{Epoch, History, Position, Zxid};
use super::{Peer, Timer};
use crate::canary::BugState;
use crate::quorum::{Quorum, majority};
use crate::replica::{Index, Member, Replica};
use splitbrain_core::{Context, Journal, NodeId, SortedMap, SyncId, Time, probe};
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

/// What a server does.
#[derive(Clone, Debug)]
pub(super) enum Role {
    /// It takes part in an election.
    Looking(Looking),
    /// It follows the elected leader.
    Following(Following),
    /// It is the elected leader.
    Leading(Leading),
}

#[derive(Clone, Debug)]
pub(super) struct Following {
    pub(super) leader: NodeId,
    pub(super) connection: Connection<QuorumMessage>,
    /// Whether phase 2 is complete.
    pub(super) is_up_to_date: bool,
}

/// The phases of the paper (§IV), which numbers them from 1 to 3.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Phase {
    Discovery,
    Synchronization,
    Broadcast,
}

#[derive(Clone, Debug)]
pub(super) struct Leading {
    pub(super) phase: Phase,
    /// When it was elected.
    pub(super) since: Time,
    /// The epoch that it has proposed.
    pub(super) epoch: Option<Epoch>,
    /// The connected followers.
    pub(super) followers: SortedMap<NodeId, Follower>,
    /// The last transaction on its own disk. `None` until the new epoch is on this disk as well.
    pub(super) own_ack: Option<Zxid>,
    /// The sessions of all clients.
    pub(super) sessions: Sessions,
}

/// What a leader knows about a follower.
#[derive(Clone, Debug)]
pub(super) struct Follower {
    pub(super) connection: Connection<QuorumMessage>,
    pub(super) accepted_epoch: Epoch,
    /// Phase 1: whether it has accepted the epoch of this leader. An acceptance does not count if
    /// the follower had accepted the same epoch before, maybe from another leader.
    pub(super) has_accepted: bool,
    /// How recent its history was when it accepted the epoch. In phase 3, the leader answers with the
    /// missing transactions, and from then on also sends each new one.
    pub(super) position: Option<Position>,
    /// The last transaction that it has acknowledged. `None` until it has acknowledged the history
    /// of this epoch (`ACK-LD`).
    pub(super) ack: Option<Zxid>,
    /// Whether the leader has told it that phase 2 is complete.
    pub(super) is_up_to_date: bool,
}

impl Leading {
    /// The last transaction that a quorum has acknowledged. `None` if no quorum has the history of
    /// this epoch.
    pub(super) fn committed(&self, own_id: NodeId, servers: &[NodeId]) -> Option<Zxid> {
        let ack = |id: NodeId| match self.followers.get(&id) {
            Some(follower) => follower.ack,
            None => self.own_ack.filter(|_| id == own_id),
        };
        Quorum { voters: servers, outgoing: &[] }.reached(ack)
    }
}

/// A server of ZAB.
#[derive(Clone, Debug)]
pub struct Server {
    pub(super) id: NodeId,
    /// When it was started. Packets of connections from before the start contain an earlier time.
    pub(super) started: Time,
    pub(super) member: Member<Settings>,

    /// Persistent: the last epoch that it has accepted (`f.p` in the paper). The server does not
    /// follow a leader of an earlier epoch.
    pub(super) accepted_epoch: Epoch,
    /// Persistent: the epoch of the last leader whose history it has (`f.a`).
    pub(super) current_epoch: Epoch,
    /// Persistent: the accepted transactions after the snapshot (`h_f`). Also contains some earlier
    /// ones, for followers that are behind.
    pub(super) history: History,
    /// Persistent: the state after the transactions up to `snapshot.last`. The snapshot replaces
    /// the transactions that were removed from the history.
    pub(super) snapshot: Arc<Snapshot>,
    /// The syncs in progress. For each: the position of the history that is on the disk when the
    /// sync is done.
    syncing: VecDeque<(SyncId, Position)>,

    pub(super) role: Role,
    /// The number of the latest election.
    pub(super) round: u64,

    /// The last delivered transaction.
    pub(super) delivered: Zxid,
    /// Number of delivered transactions.
    pub(super) applied: Index,
    pub(super) replica: Replica,
    /// The tree of znodes.
    pub(super) tree: Tree,
    /// The connected clients.
    pub(super) clients: SortedMap<NodeId, ClientConnection>,
    /// When each node has opened its latest connection to this server. A late packet must not open
    /// an earlier connection again.
    opened: SortedMap<NodeId, Time>,
    /// `WritesLateAfterTruncation`: whether the latest synchronization has removed transactions.
    pub(super) has_truncated: BugState<bool>,
}

/// Read-only state, for invariants and reports.
impl Server {
    /// What this server does: `looking`, `following` or `leading`.
    pub fn role(&self) -> &'static str {
        match self.role {
            Role::Looking(_) => "looking",
            Role::Following(_) => "following",
            Role::Leading(_) => "leading",
        }
    }

    /// The leader that this server follows. A leader follows itself.
    pub fn leader(&self) -> Option<NodeId> {
        match &self.role {
            Role::Looking(_) => None,
            Role::Following(following) => Some(following.leader),
            Role::Leading(_) => Some(self.id),
        }
    }

    /// Whether phase 2 is complete for this server, so that it can serve clients.
    pub fn is_up_to_date(&self) -> bool {
        match &self.role {
            Role::Following(following) => following.is_up_to_date,
            _ => self.is_leader(),
        }
    }

    /// The last epoch that this server has accepted.
    pub fn accepted_epoch(&self) -> Epoch {
        self.accepted_epoch
    }

    /// How recent the history of this server is.
    pub fn position(&self) -> Position {
        Position { current_epoch: self.current_epoch, last: self.history.last() }
    }

    /// The accepted transactions that are not compacted.
    pub fn history(&self) -> &History {
        &self.history
    }

    /// The last delivered transaction.
    pub fn delivered(&self) -> Zxid {
        self.delivered
    }

    /// The state after all delivered transactions.
    pub fn state(&self) -> Snapshot {
        Snapshot {
            last: self.delivered,
            applied: self.applied,
            tree: self.tree.clone(),
            machine: self.replica.machine().clone(),
        }
    }

    /// Number of delivered transactions.
    pub fn applied(&self) -> Index {
        self.applied
    }

    /// The tree of znodes.
    pub fn tree(&self) -> &Tree {
        &self.tree
    }

    /// The key-value store, with the clients that wait for it.
    pub fn replica(&self) -> &Replica {
        &self.replica
    }
}

/// Event handlers.
impl Server {
    pub(super) fn start(
        member: &Member<Settings>,
        journal: Journal<Record>,
        cx: &mut Context<'_, Peer>,
    ) -> Server {
        let recovered = Recovered::read(journal).unwrap_or_else(|damage| {
            cx.halt(damage);
            Recovered::default()
        });
        let Recovered { accepted_epoch, current_epoch, history, snapshot } = recovered;
        if snapshot.last > Zxid::ZERO {
            probe!(cx, "a server restarted from a snapshot");
        }
        let mut server = Server {
            id: cx.id(),
            started: cx.now(),
            member: member.clone(),
            accepted_epoch,
            current_epoch,
            history,
            syncing: VecDeque::new(),
            role: Role::Looking(Looking::default()),
            round: 0,
            // The server learns again which later transactions are committed.
            delivered: snapshot.last,
            applied: snapshot.applied,
            replica: Replica::new(snapshot.machine.clone()),
            tree: snapshot.tree.clone(),
            clients: SortedMap::new(),
            opened: SortedMap::new(),
            has_truncated: BugState::default(),
            snapshot,
        };
        server.start_election(cx);
        cx.set_timer(Timer::Tick, server.member.settings.heartbeat());
        server
    }

    pub(super) fn on_message(
        &mut self,
        from: NodeId,
        message: Message,
        cx: &mut Context<'_, Peer>,
    ) {
        match message {
            Message::Notification(notification) => self.on_notification(from, notification, cx),
            Message::Quorum(packet) => self.on_packet(from, packet, cx),
            Message::Sessions(sessions) => {
                bug!(IgnoresFollowerSessions => return);
                self.on_sessions(sessions, cx.now());
            }
            Message::Client(packet) => self.on_client_packet(from, packet, cx),
            Message::Request(request) => self.on_request(from, request, cx),
            Message::Disconnected(_) | Message::Reply(_) => {
                debug_assert!(false, "this message is for clients");
            }
        }
    }

    fn on_quorum_message(
        &mut self,
        from: NodeId,
        message: QuorumMessage,
        cx: &mut Context<'_, Peer>,
    ) {
        match message {
            QuorumMessage::AcceptedEpoch(epoch) => self.on_accepted_epoch(from, epoch, cx),
            QuorumMessage::NewEpoch(epoch) => self.on_new_epoch(epoch, cx),
            QuorumMessage::AckEpoch { is_new, position } => {
                self.on_ack_epoch(from, is_new, position, cx);
            }
            QuorumMessage::Synchronize { mode, txns } => self.on_synchronize(mode, txns, cx),
            QuorumMessage::NewLeader(epoch) => self.on_new_leader(epoch, cx),
            QuorumMessage::AckNewLeader(last) | QuorumMessage::Ack(last) => {
                self.on_ack(from, last, cx);
            }
            QuorumMessage::UpToDate(committed) => self.on_up_to_date(committed, cx),
            QuorumMessage::Propose(zxid, txn) => self.on_propose(zxid, txn, cx),
            QuorumMessage::Commit(committed) => self.deliver(committed, cx),
            QuorumMessage::Request { session, number, request } => {
                self.order(from, session, number, &request, cx);
            }
        }
    }

    /// Makes everything durable that this server has written.
    pub(super) fn sync(&mut self, cx: &mut Context<'_, Peer>) {
        self.syncing.push_back((cx.sync(), self.position()));
    }

    /// The leader acknowledges its own transactions as soon as they are on its disk.
    pub(super) fn on_synced(&mut self, sync: SyncId, cx: &mut Context<'_, Peer>) {
        while let Some((_, position)) = self.syncing.pop_front_if(|(needed, _)| *needed <= sync) {
            // A sync that began before the new epoch was written does not count.
            if let Role::Leading(leading) = &self.role
                && leading.epoch == Some(position.current_epoch)
            {
                self.on_ack(self.id, position.last, cx);
            }
        }
    }

    /// Sends pings, repeats lost messages, and checks that the other servers still answer.
    pub(super) fn on_tick(&mut self, cx: &mut Context<'_, Peer>) {
        let Settings { init_ms, .. } = self.member.settings;
        let (heartbeat, timeout) =
            (self.member.settings.heartbeat(), self.member.settings.timeout());
        let now = cx.now();
        let is_silent =
            |connection: &Connection<QuorumMessage>| now.since(connection.heard_at()) > timeout;
        let mut must_elect = false;
        match &mut self.role {
            Role::Looking(_) => self.notify_all(cx),
            Role::Following(Following { leader, connection, .. }) => {
                must_elect = is_silent(connection);
                if must_elect {
                    probe!(cx, "a follower heard nothing from its leader");
                }
                for packet in connection.repeat(now, heartbeat) {
                    cx.send(*leader, Message::Quorum(packet));
                }
            }
            Role::Leading(leading) => {
                leading.followers.retain(|_, follower| !is_silent(&follower.connection));
                must_elect = if leading.phase == Phase::Broadcast {
                    leading.followers.len() + 1 < majority(self.member.servers.len())
                } else {
                    now.since(leading.since) > Duration::from_millis(init_ms)
                };
                if must_elect {
                    probe!(cx, "a leader stepped down, as it had no quorum");
                }
                for (id, follower) in leading.followers.iter_mut() {
                    bug!(PingsOnlySilentFollowers
                        if now.since(follower.connection.heard_at()) < heartbeat => continue);
                    cx.send_eager(*id, Message::Quorum(follower.connection.ping()));
                    for packet in follower.connection.repeat(now, heartbeat) {
                        cx.send(*id, Message::Quorum(packet));
                    }
                }
            }
        }
        if must_elect {
            self.start_election(cx);
        }
        self.check_clients(cx);
        cx.set_timer(Timer::Tick, heartbeat);
    }
}

/// The connections between the leader and its followers.
impl Server {
    /// Whether a client opens a new connection.
    pub(super) fn is_new_connection(&mut self, client: NodeId, opened: Time) -> bool {
        is_latest(&mut self.opened, client, opened)
    }

    fn on_packet(
        &mut self,
        from: NodeId,
        packet: Packet<QuorumMessage>,
        cx: &mut Context<'_, Peer>,
    ) {
        let now = cx.now();
        let messages = match &mut self.role {
            Role::Looking(_) => return,
            Role::Following(Following { leader, connection, .. }) => {
                if *leader != from {
                    return;
                }
                // The first answer of the leader releases the messages that waited for this answer.
                let waiting = connection.on_answer(&packet, now);
                if !waiting.is_empty() || !connection.contains(&packet) {
                    for packet in waiting {
                        cx.send(from, Message::Quorum(packet));
                    }
                    return;
                }
                let is_ping = packet.message.is_none();
                let messages = connection.receive(packet, now);
                if is_ping {
                    cx.send_eager(from, Message::Quorum(connection.ping()));
                    self.report_sessions(from, cx);
                }
                messages
            }
            Role::Leading(leading) => {
                if packet.started.is_none() {
                    // The first packet of a connection: see `connection.rs`.
                    cx.send_eager(from, Message::Quorum(packet.answer(self.started)));
                }
                if packet.started != Some(self.started) {
                    return;
                }
                let known = leading.followers.get(&from);
                if !known.is_some_and(|known| known.connection.contains(&packet)) {
                    // Only the first message of a newer connection opens it.
                    if !matches!(packet.message, Some((1, _)))
                        || !is_latest(&mut self.opened, from, packet.opened)
                    {
                        return;
                    }
                    let connection = Connection::accept(&packet, now);
                    leading.followers.insert(from, Follower::connected(connection));
                }
                let Some(follower) = leading.followers.get_mut(&from) else {
                    return;
                };
                follower.connection.receive(packet, now)
            }
        };
        for message in messages {
            self.on_quorum_message(from, message, cx);
            if let Role::Looking(_) = self.role {
                // The server has started an election, which ends the connection.
                return;
            }
        }
    }

    /// Sends a message to the leader, after everything that this server has written is on its disk.
    pub(super) fn send_to_leader(&mut self, message: QuorumMessage, cx: &mut Context<'_, Peer>) {
        if let Role::Following(Following { leader, connection, .. }) = &mut self.role {
            cx.send(*leader, Message::Quorum(connection.send(message, cx.now())));
        }
    }

    pub(super) fn send_to_follower(
        &mut self,
        id: NodeId,
        message: QuorumMessage,
        cx: &mut Context<'_, Peer>,
    ) {
        let Role::Leading(leading) = &mut self.role else {
            return;
        };
        if let Some(follower) = leading.followers.get_mut(&id) {
            follower.send(id, message, cx);
        }
    }
}

/// Whether a node opens a new connection. If so, records when it was opened.
fn is_latest(latest: &mut SortedMap<NodeId, Time>, node: NodeId, opened: Time) -> bool {
    let is_latest = latest.get(&node).is_none_or(|latest| *latest < opened);
    if is_latest {
        latest.insert(node, opened);
    }
    is_latest
}

impl Follower {
    pub(super) fn connected(connection: Connection<QuorumMessage>) -> Follower {
        Follower {
            connection,
            accepted_epoch: 0,
            has_accepted: false,
            position: None,
            ack: None,
            is_up_to_date: false,
        }
    }

    /// Sends a message to this follower.
    pub(super) fn send(&mut self, id: NodeId, message: QuorumMessage, cx: &mut Context<'_, Peer>) {
        // The leader must not propose the same epoch again after a crash. No other message depends
        // on the leader's own disk.
        let depends_on_disk = matches!(message, QuorumMessage::NewEpoch(_));
        let packet = Message::Quorum(self.connection.send(message, cx.now()));
        if depends_on_disk { cx.send(id, packet) } else { cx.send_eager(id, packet) }
    }
}
