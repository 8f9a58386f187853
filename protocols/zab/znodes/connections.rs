//! The connections of a server to its clients (*ZooKeeper*, §4.4).
//!
//! A server answers reads itself, and passes all other requests to the leader. It answers the
//! requests of a client in their order: a read waits for the earlier writes of this client.

use super::action::{Action, Notice};
use super::call::{Answer, Call, ClientMessage, Request, SessionId, Watch};
use super::persistent::{PersistentWatch, WatchEvent};
use super::tree::{Change, Tree};
use crate::zab::Peer;
use crate::zab::connection::{Connection, Packet};
use crate::zab::message::{Message, QuorumMessage};
use crate::zab::probes::PROBES;
use crate::zab::server::{Phase, Role, Server};
use crate::zab::state::Txn;
use crate::zab::zxid::Zxid;
use splitbrain_core::{Context, NodeId, SortedMap, SortedSet, Time, probe};
use std::collections::VecDeque;
use std::time::Duration;

#[derive(Clone, Debug)]
pub(in crate::zab) struct ClientConnection {
    connection: Connection<ClientMessage>,
    session: SessionId,
    /// The requests that are not answered yet. The first one always waits for its transaction,
    /// because a read is answered immediately when it becomes the first request.
    waiting: VecDeque<(u64, Request)>,
    watches: SortedSet<Watch>,
    persistent: SortedSet<PersistentWatch>,
    /// The watches that the client had at its previous server, and the latest transaction that the
    /// client had seen. The `bool` of a watch tells whether the znode existed when the watch was
    /// set.
    earlier: (Vec<(Watch, bool)>, Zxid),
}

/// What the leader knows about the sessions.
#[derive(Clone, Debug, Default)]
pub(in crate::zab) struct Sessions {
    /// The state after all proposed transactions.
    pub(in crate::zab) tree: Tree,
    /// When any server has last heard from each client.
    heard_at: SortedMap<SessionId, Time>,
}

impl ClientConnection {
    /// When the last packet of the client arrived.
    fn heard_at(&self) -> Time {
        self.connection.heard_at()
    }

    fn send(&mut self, to: NodeId, message: ClientMessage, cx: &mut Context<'_, Peer>) {
        // Answers depend only on committed transactions, not on the disk of this server.
        cx.send_eager(to, Message::Client(self.connection.send(message, cx.now())));
    }

    /// Tells the client about a change, if it watches for it.
    fn notify(&mut self, id: NodeId, event: &WatchEvent, cx: &mut Context<'_, Peer>) {
        for watch in event.triggered() {
            if self.watches.remove(&watch) {
                probe!(cx, "a watch was triggered");
                self.send(id, ClientMessage::Event(watch), cx);
            }
        }
        if self.persistent.iter().any(|watch| watch.reports(event)) {
            probe!(cx, "a persistent watch reported a change");
            self.send(id, ClientMessage::Event(Notice::Changed(event.clone()).into()), cx);
        }
    }

    /// Answers the reads that do not have to wait for an earlier request.
    fn answer_reads(&mut self, id: NodeId, zxid: Zxid, tree: &Tree, cx: &mut Context<'_, Peer>) {
        while let Some((number, Request::Call(call))) = self.waiting.front()
            && is_local(call)
        {
            let (number, answer) = (*number, tree.read(call));
            match (Action::from(call), call.watch()) {
                (Action::AddWatch(watch), _) => _ = self.persistent.insert(watch),
                (Action::RemoveWatch(watch), _) => _ = self.persistent.remove(&watch),
                (_, Some(watch)) if !matches!(answer, Answer::Refused(_)) => {
                    self.watches.insert(watch);
                }
                _ => {}
            }
            self.waiting.pop_front();
            self.send(id, ClientMessage::Answer { number, zxid, answer }, cx);
        }
    }
}

/// Whether the client's server answers this call without the leader.
fn is_local(call: &Call) -> bool {
    bug!(SyncsLocally if *call == Call::Sync => return true);
    call.is_read()
}

impl Server {
    /// Opens a connection, or receives the requests of a client. Ignores packets that were sent to
    /// this server before its last restart.
    pub(in crate::zab) fn on_client_packet(
        &mut self,
        from: NodeId,
        packet: Packet<ClientMessage>,
        cx: &mut Context<'_, Peer>,
    ) {
        let opened = packet.opened;
        if !self.is_up_to_date() {
            cx.send_eager(from, Message::Disconnected(opened));
            return;
        }
        if packet.started.is_none() {
            cx.send_eager(from, Message::Client(packet.answer(self.started)));
        }
        if packet.started != Some(self.started) {
            return;
        }
        let known = self.clients.get(&from);
        if !known.is_some_and(|client| client.connection.contains(&packet)) {
            let Some((1, ClientMessage::Connect { session, watches, seen, .. })) = &packet.message
            else {
                return;
            };
            if !self.is_new_connection(from, opened) {
                return;
            }
            let client = ClientConnection {
                connection: Connection::accept(&packet, cx.now()),
                session: *session,
                waiting: VecDeque::new(),
                watches: SortedSet::new(),
                persistent: SortedSet::new(),
                earlier: (watches.clone(), *seen),
            };
            self.clients.insert(from, client);
        }
        let Some(client) = self.clients.get_mut(&from) else {
            return;
        };
        let (is_ping, session) = (packet.message.is_none(), client.session);
        let messages = client.connection.receive(packet, cx.now());
        if is_ping {
            cx.send_eager(from, Message::Client(client.connection.ping()));
        }
        let mut requests = Vec::new();
        for message in messages {
            let (number, request) = match message {
                ClientMessage::Connect { number, is_new, .. } => {
                    (number, Request::Connect { is_new })
                }
                ClientMessage::Call(number, call) => (number, Request::Call(call)),
                _ => continue,
            };
            client.waiting.push_back((number, request.clone()));
            if !matches!(&request, Request::Call(call) if is_local(call)) {
                requests.push((number, request));
            }
        }
        client.answer_reads(from, self.delivered, &self.tree, cx);
        self.on_sessions([session], cx.now());
        for (number, request) in requests {
            if self.is_leader() {
                self.order(self.id, session, number, &request, cx);
            } else {
                self.send_to_leader(QuorumMessage::Request { session, number, request }, cx);
            }
        }
    }

    /// Leader: turns a request that arrived at `server` into a transaction.
    pub(in crate::zab) fn order(
        &mut self,
        server: NodeId,
        session: SessionId,
        number: u64,
        request: &Request,
        cx: &mut Context<'_, Peer>,
    ) {
        if let Role::Leading(leading) = &self.role {
            let tree = &leading.sessions.tree;
            bug!(PreparesOnCommitted => let tree = &self.tree);
            let change = tree.prepare(session, server, request);
            self.propose(Txn::Znodes { session, number, change }, cx);
        }
    }

    /// Delivers a transaction: first tells the clients that watch for the change, then answers the
    /// request. So a client never sees the new state before the event.
    pub(in crate::zab) fn deliver_change(
        &mut self,
        zxid: Zxid,
        session: SessionId,
        number: u64,
        change: &Change,
        cx: &mut Context<'_, Peer>,
    ) {
        let events = self.tree.perform(zxid, session, change);
        for (id, client) in self.clients.iter_mut() {
            for event in &events {
                client.notify(*id, event, cx);
            }
        }
        let id = session.client;
        let Some(client) = self.clients.get_mut(&id).filter(|client| client.session == session)
        else {
            return;
        };
        let is_next = client.waiting.front().is_some_and(|(next, _)| *next == number);
        match change {
            Change::Close => {
                client.send(id, ClientMessage::Expired, cx);
                self.clients.remove(&id);
                return;
            }
            Change::Connect(server) if *server != self.id => {
                probe!(cx, "a server dropped a client that had moved to another server");
                self.clients.remove(&id);
                return;
            }
            // The request did not arrive through this connection, so it gets no answer here.
            _ if !is_next => return,
            _ => {}
        }
        let is_connect = matches!(client.waiting.pop_front(), Some((_, Request::Connect { .. })));
        let answer = match change {
            Change::Refused(_) if is_connect => ClientMessage::Expired,
            _ if is_connect => {
                let (watches, seen) = std::mem::take(&mut client.earlier);
                for (watch, existed) in watches {
                    if let Some(watch) = watch.persistent() {
                        bug!(ForgetsPersistentWatches => continue);
                        client.persistent.insert(watch);
                        continue;
                    }
                    let has_changed = self.tree.has_changed(&watch, existed, seen);
                    bug!(LosesWatchEvents if existed => let has_changed = false);
                    if has_changed {
                        probe!(cx, "a client received a missed watch event from its next server");
                        client.send(id, ClientMessage::Event(watch), cx);
                    } else {
                        client.watches.insert(watch);
                    }
                }
                ClientMessage::Connected
            }
            change => ClientMessage::Answer { number, zxid, answer: change.answer() },
        };
        client.send(id, answer, cx);
        client.answer_reads(id, zxid, &self.tree, cx);
    }

    /// Follower: tells the leader which clients it has heard from recently.
    pub(in crate::zab) fn report_sessions(&mut self, leader: NodeId, cx: &mut Context<'_, Peer>) {
        let recent = 2 * self.member.settings.heartbeat();
        let is_heard = |client: &&ClientConnection| cx.now().since(client.heard_at()) <= recent;
        let sessions = self.clients.values().filter(is_heard).map(|client| client.session);
        let sessions: Vec<SessionId> = sessions.collect();
        if !sessions.is_empty() && !bug!(ReportsNoSessions) {
            cx.send_eager(leader, Message::Sessions(sessions));
        }
    }

    /// Leader: records that the clients of these sessions are alive. Ignores late reports from before
    /// phase 3: clients need the whole session timeout to reach a server after an election.
    pub(in crate::zab) fn on_sessions(
        &mut self,
        sessions: impl IntoIterator<Item = SessionId>,
        now: Time,
    ) {
        if let Role::Leading(leading) = &mut self.role
            && leading.phase == Phase::Broadcast
        {
            leading.sessions.heard_at.extend(sessions.into_iter().map(|session| (session, now)));
        }
    }

    /// Sends lost messages to clients again. The leader closes the sessions of silent clients.
    pub(in crate::zab) fn check_clients(&mut self, cx: &mut Context<'_, Peer>) {
        let (now, heartbeat) = (cx.now(), self.member.settings.heartbeat());
        let timeout = Duration::from_millis(self.member.settings.session_ms);
        self.clients.retain(|_, client| now.since(client.connection.heard_at()) <= timeout);
        for (id, client) in self.clients.iter_mut() {
            for packet in client.connection.repeat(now, 2 * heartbeat) {
                cx.send_eager(*id, Message::Client(packet));
            }
        }
        if !self.is_leader() {
            return;
        }
        let Role::Leading(leading) = &mut self.role else {
            return;
        };
        let Sessions { tree, heard_at } = &mut leading.sessions;
        heard_at.retain(|session, _| tree.sessions().contains_key(session));
        let open = tree.sessions().keys();
        let expired = open.filter(|id| {
            bug!(KeepsInheritedSessions if !heard_at.contains_key(*id) => return false);
            now.since(*heard_at.or_insert(**id, now)) > timeout
        });
        for session in expired.copied().collect::<Vec<SessionId>>() {
            probe!(cx, "the leader closed the session of a silent client");
            // No request of a client has the number 0.
            self.order(self.id, session, 0, &Request::Close, cx);
        }
    }

    /// Ends all connections. The clients connect to another server.
    pub(in crate::zab) fn disconnect_clients(&mut self, cx: &mut Context<'_, Peer>) {
        self.replica.reject_clients(cx);
        for (id, client) in std::mem::take(&mut self.clients) {
            cx.send_eager(id, Message::Disconnected(client.connection.opened()));
        }
    }
}

#[cfg(test)]
impl Sessions {
    /// The sessions of a leader that starts with this tree.
    pub(in crate::zab) fn of(tree: Tree) -> Sessions {
        Sessions { tree, heard_at: SortedMap::new() }
    }
}
