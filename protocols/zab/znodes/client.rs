//! A client with a session.

use super::call::{Answer, Call, ClientMessage, SessionId, Watch};
use crate::replica::Member;
use crate::zab::connection::{Connection, Packet};
use crate::zab::probes::PROBES;
use crate::zab::zxid::Zxid;
use crate::zab::{Message, Peer, Ret, Settings, Timer};
use splitbrain_core::{Context, NodeId, OpId, Outcome, SortedMap, probe};
use std::collections::VecDeque;
use std::time::Duration;

/// A client. It is connected to one of the servers, and can make several calls without waiting for
/// the answers. If it hears nothing from its server, it continues its session at another one.
#[derive(Clone, Debug)]
pub struct Client {
    member: Member<Settings>,
    session: SessionId,
    /// Whether a server has opened the session. If the session does not exist later, it has
    /// expired.
    is_open: bool,
    /// The current server, as an index into the list of servers.
    server: usize,
    /// The connection to this server. `None` if the server has closed it.
    connection: Option<Connection<ClientMessage>>,
    /// Whether the server accepts calls.
    is_connected: bool,
    /// The number of the latest request.
    number: u64,
    /// The calls without an answer on this connection, in order.
    in_flight: VecDeque<(u64, Call)>,
    current: Option<Operation>,
    /// The watches that have not been triggered. The `bool` of a watch tells whether the znode
    /// existed when the watch was set.
    watches: SortedMap<Watch, bool>,
    /// The latest transaction that the client has seen.
    seen: Zxid,
    learnt: Vec<Learnt>,
    learnt_total: u64,
}

/// Calls that the client makes together.
#[derive(Clone, Debug)]
struct Operation {
    id: OpId,
    calls: Vec<Call>,
    /// The number of the first call, if the calls were sent on this connection.
    first: Option<u64>,
    answers: Vec<Answer>,
}

/// What a client learns.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Learnt {
    /// The answer to a call.
    Answer {
        /// The number of the call.
        number: u64,
        /// The call.
        call: Call,
        /// For a read: the last transaction in the state that was read. Otherwise the transaction
        /// of the call.
        zxid: Zxid,
        /// The answer.
        answer: Answer,
    },
    /// An event of this watch. The `bool` tells whether the client had set the watch. For a
    /// persistent watch, [`Watch::event`] returns the change.
    Event(Watch, bool),
}

impl Client {
    pub(in crate::zab) fn start(member: &Member<Settings>, cx: &mut Context<'_, Peer>) -> Client {
        let mut client = Client {
            member: member.clone(),
            session: SessionId { client: cx.id(), since: cx.now() },
            is_open: false,
            server: cx.rng().index(member.servers.len()),
            connection: None,
            is_connected: false,
            number: 0,
            in_flight: VecDeque::new(),
            current: None,
            watches: SortedMap::new(),
            seen: Zxid::ZERO,
            learnt: Vec::new(),
            learnt_total: 0,
        };
        client.connect(cx);
        cx.set_timer(Timer::Tick, member.settings.heartbeat());
        client
    }

    /// The session. It may have expired.
    pub fn session(&self) -> SessionId {
        self.session
    }

    /// The server that the client can call.
    pub fn connected_to(&self) -> Option<NodeId> {
        self.is_connected.then(|| self.member.servers[self.server])
    }

    /// The calls without an answer, with their numbers.
    pub fn in_flight(&self) -> impl Iterator<Item = &(u64, Call)> {
        self.in_flight.iter()
    }

    /// The watches that have not been triggered.
    pub fn watches(&self) -> impl Iterator<Item = &Watch> {
        self.watches.keys()
    }

    /// What the client has learnt from the latest event, in order.
    pub fn learnt(&self) -> &[Learnt] {
        &self.learnt
    }

    /// Number of items that the client has learnt since it started.
    pub fn learnt_total(&self) -> u64 {
        self.learnt_total
    }

    fn learn(&mut self, learnt: Learnt) {
        self.learnt.push(learnt);
        self.learnt_total += 1;
    }

    /// Connects to the next server.
    fn connect(&mut self, cx: &mut Context<'_, Peer>) {
        self.server = (self.server + 1) % self.member.servers.len();
        self.connection = Some(Connection::open(cx.now()));
        if !self.is_open {
            // The previous attempt may have opened a session, but no answer has arrived. The client
            // does not use that session.
            self.session = SessionId { client: cx.id(), since: cx.now() };
        }
        self.number += 1;
        let connect = ClientMessage::Connect {
            session: self.session,
            number: self.number,
            is_new: !self.is_open,
            watches: self
                .watches
                .iter()
                .map(|(watch, existed)| (watch.clone(), *existed))
                .collect(),
            seen: self.seen,
        };
        self.send(connect, cx);
    }

    fn send(&mut self, message: ClientMessage, cx: &mut Context<'_, Peer>) {
        if let Some(connection) = &mut self.connection {
            let packet = connection.send(message, cx.now());
            cx.send(self.member.servers[self.server], Message::Client(packet));
        }
    }

    /// Closes the connection. If the current operation has a call with an effect, its outcome is
    /// unknown, and the operation ends. Otherwise, the client makes its calls again on the next
    /// connection.
    fn lose_connection(&mut self, cx: &mut Context<'_, Peer>) {
        self.connection = None;
        self.is_connected = false;
        self.in_flight.clear();
        if let Some(current) = &mut self.current
            && current.first.take().is_some()
        {
            current.answers.clear();
            if current.calls.iter().any(Call::has_effect) {
                probe!(cx, "a client lost its connection during a write");
                self.finish(Outcome::Info, cx);
            }
        }
    }

    pub(in crate::zab) fn on_invoke(
        &mut self,
        id: OpId,
        calls: Vec<Call>,
        cx: &mut Context<'_, Peer>,
    ) {
        self.learnt.clear();
        if self.current.is_some() {
            cx.complete(id, Outcome::Fail("the client is busy with another operation"));
            return;
        }
        self.current = Some(Operation { id, calls, first: None, answers: Vec::new() });
        let deadline = Duration::from_millis(self.member.settings.client_deadline_ms);
        cx.set_timer(Timer::Deadline, deadline);
        self.send_calls(cx);
    }

    /// Sends all calls of the current operation, without waiting for answers.
    fn send_calls(&mut self, cx: &mut Context<'_, Peer>) {
        let Some(current) = self.current.as_mut().filter(|_| self.is_connected) else {
            return;
        };
        current.first = Some(self.number + 1);
        let calls = current.calls.clone();
        for call in calls {
            self.number += 1;
            self.in_flight.push_back((self.number, call.clone()));
            self.send(ClientMessage::Call(self.number, call), cx);
        }
    }

    pub(in crate::zab) fn on_deadline(&mut self, cx: &mut Context<'_, Peer>) {
        self.learnt.clear();
        let was_sent = self.current.as_ref().is_some_and(|current| current.first.is_some());
        let outcome = if was_sent {
            Outcome::Info
        } else {
            Outcome::Fail("no connection, so it was not sent")
        };
        self.finish(outcome, cx);
    }

    fn finish(&mut self, outcome: Outcome<Ret>, cx: &mut Context<'_, Peer>) {
        if let Some(current) = self.current.take() {
            cx.complete(current.id, outcome);
            cx.cancel_timer(Timer::Deadline);
        }
    }

    /// Keeps the session alive, or looks for another server.
    pub(in crate::zab) fn on_tick(&mut self, cx: &mut Context<'_, Peer>) {
        self.learnt.clear();
        let (settings, now) = (self.member.settings, cx.now());
        // This leaves time to reach another server before the session expires.
        let silence = Duration::from_millis(settings.session_ms / 3);
        match &mut self.connection {
            Some(connection) if now.since(connection.heard_at()) <= silence => {
                let server = self.member.servers[self.server];
                cx.send(server, Message::Client(connection.ping()));
                for packet in connection.repeat(now, 2 * settings.heartbeat()) {
                    cx.send(server, Message::Client(packet));
                }
            }
            _ => {
                self.lose_connection(cx);
                self.connect(cx);
            }
        }
        cx.set_timer(Timer::Tick, settings.heartbeat());
    }

    pub(in crate::zab) fn on_message(
        &mut self,
        from: NodeId,
        message: Message,
        cx: &mut Context<'_, Peer>,
    ) {
        self.learnt.clear();
        let opened = match &message {
            Message::Client(Packet { opened, .. }) | Message::Disconnected(opened) => *opened,
            _ => return,
        };
        let is_current = |connection: &&mut Connection<_>| connection.opened() == opened;
        let Some(connection) = self.connection.as_mut().filter(is_current) else {
            return;
        };
        if from != self.member.servers[self.server] {
            return;
        }
        let Message::Client(packet) = message else {
            // At its next tick, the client connects to another server.
            self.lose_connection(cx);
            return;
        };
        for waiting in connection.on_answer(&packet, cx.now()) {
            cx.send(from, Message::Client(waiting));
        }
        if !connection.contains(&packet) {
            return;
        }
        for message in connection.receive(packet, cx.now()) {
            self.on_client_message(message, cx);
        }
    }

    fn on_client_message(&mut self, message: ClientMessage, cx: &mut Context<'_, Peer>) {
        match message {
            ClientMessage::Connected => {
                (self.is_open, self.is_connected) = (true, true);
                self.send_calls(cx);
            }
            ClientMessage::Expired => {
                probe!(cx, "a client learnt that its session had expired");
                self.lose_connection(cx);
                self.watches.clear();
                self.is_open = false;
                self.connect(cx);
            }
            ClientMessage::Answer { number, zxid, answer } => {
                self.on_answer(number, zxid, answer, cx);
            }
            ClientMessage::Event(watch) => self.on_event(watch),
            ClientMessage::Connect { .. } | ClientMessage::Call(..) => {
                debug_assert!(false, "requests are for servers");
            }
        }
    }

    fn on_event(&mut self, watch: Watch) {
        let was_set = match watch.event() {
            Some(event) => {
                self.watches().filter_map(Watch::persistent).any(|own| own.reports(&event))
            }
            None => self.watches.remove(&watch).is_some(),
        };
        self.learn(Learnt::Event(watch, was_set));
    }

    fn on_answer(&mut self, number: u64, zxid: Zxid, answer: Answer, cx: &mut Context<'_, Peer>) {
        let Some((expected, call)) = self.in_flight.pop_front() else {
            return;
        };
        debug_assert_eq!(number, expected, "answers arrive in the order of the calls");
        self.seen = self.seen.max(zxid);
        if let Some(watch) = call.watch().filter(|_| !matches!(answer, Answer::Refused(_))) {
            self.watches.insert(watch, answer != Answer::Data(None));
        }
        if let Some(watch) = call.removed_watch() {
            self.watches.remove(&watch);
        }
        self.learn(Learnt::Answer { number, call, zxid, answer: answer.clone() });
        // An answer to an operation that was given up does not count.
        let is_current =
            |current: &&mut Operation| current.first.is_some_and(|first| first <= number);
        if let Some(current) = self.current.as_mut().filter(is_current) {
            current.answers.push(answer);
            if current.answers.len() == current.calls.len() {
                let answers = std::mem::take(&mut current.answers);
                self.finish(Outcome::Ok(Ret::Calls(answers)), cx);
            }
        }
    }
}
