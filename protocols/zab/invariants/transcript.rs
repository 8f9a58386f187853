//! What the clients of the tree have sent and received, according to their packets. A client that
//! forgets a watch or an answer must not make the invariants forget it.

use super::client;
use crate::replica::traffic::sent;
use crate::zab::znodes::{Action, Answer, Call, ClientMessage, Notice, SessionId};
use crate::zab::{Message, Packet, Peer, Zxid};
use splitbrain_core::{Cluster, Effect, Input, NodeId, NodeMap, SortedMap, Time};

/// A message that a client has sent for the first time, or has received in order.
#[derive(Clone, Debug)]
pub(super) enum Step {
    /// The client opens its session, or continues it at another server.
    Connect {
        number: u64,
    },
    Call {
        number: u64,
        action: Action,
        server: NodeId,
    },
    Answer {
        number: u64,
        action: Action,
        zxid: Zxid,
        answer: Answer,
    },
    Notice(Notice),
}

/// Whether an action can change znodes.
pub(super) fn is_write(action: &Action) -> bool {
    use Call::{Create, Delete, SetData};
    matches!(
        action,
        Action::Multi(_) | Action::Call(Create { .. } | Delete { .. } | SetData { .. })
    )
}

/// Whether an action needs no transaction.
pub(super) fn is_read(action: &Action) -> bool {
    !is_write(action) && *action != Action::Call(Call::Sync)
}

#[derive(Clone, Debug, Default)]
pub(super) struct Transcript {
    /// The session that each client has named last.
    sessions: NodeMap<SessionId>,
    /// The current connection of each client.
    links: NodeMap<Link>,
    steps: Vec<(SessionId, Step)>,
}

#[derive(Clone, Debug, Default)]
struct Link {
    server: NodeId,
    opened: Time,
    started: Option<Time>,
    /// The numbers of the latest messages in both directions.
    sent: u64,
    received: u64,
    /// Messages that have overtaken an earlier one.
    early: SortedMap<u64, ClientMessage>,
    /// The calls without an answer.
    calls: SortedMap<u64, Action>,
}

impl Transcript {
    /// Returns the steps since the last call, each with its session.
    #[inline]
    pub(super) fn take(&mut self) -> Vec<(SessionId, Step)> {
        std::mem::take(&mut self.steps)
    }

    /// The session that a client has named last since it started.
    pub(super) fn session(&self, client: NodeId) -> Option<SessionId> {
        self.sessions.get(&client).copied()
    }

    #[inline]
    pub(super) fn on_input(&mut self, node: NodeId, input: Input<'_, Peer>) {
        match input {
            Input::Start => {
                self.sessions.remove(&node);
                self.links.remove(&node);
            }
            Input::Message { from, message: Message::Disconnected(opened) }
                if self.links.get(&node).is_some_and(|link| link.is(from, *opened)) =>
            {
                self.links.remove(&node);
            }
            Input::Message { from, message: Message::Client(packet) } => {
                self.receive(node, from, packet);
            }
            _ => {}
        }
    }

    fn receive(&mut self, client: NodeId, from: NodeId, packet: &Packet<ClientMessage>) {
        let Some((number, message)) = &packet.message else { return };
        let (Some(link), Some(&session)) =
            (self.links.get_mut(&client), self.sessions.get(&client))
        else {
            return;
        };
        if !link.is(from, packet.opened)
            || link.started != packet.started
            || *number <= link.received
        {
            return;
        }
        link.early.insert(*number, message.clone());
        while let Some(message) = link.early.remove(&(link.received + 1)) {
            link.received += 1;
            let step = match message {
                ClientMessage::Answer { number, zxid, answer } => link
                    .calls
                    .remove(&number)
                    .map(|action| Step::Answer { number, action, zxid, answer }),
                ClientMessage::Event(watch) => Some(Step::Notice(Notice::from(&watch))),
                _ => None,
            };
            self.steps.extend(step.map(|step| (session, step)));
        }
    }

    #[inline]
    pub(super) fn on_effects(
        &mut self,
        cluster: &Cluster<'_, Peer>,
        node: NodeId,
        effects: &[Effect<Peer>],
    ) {
        if client(cluster, node).is_some() {
            for (server, message) in sent(effects) {
                if let Message::Client(packet) = message {
                    self.send(node, server, packet);
                }
            }
        }
    }

    fn send(&mut self, client: NodeId, server: NodeId, packet: &Packet<ClientMessage>) {
        let link = self.links.or_default(client);
        if !link.is(server, packet.opened) {
            *link = Link { server, opened: packet.opened, ..Link::default() };
        }
        link.started = packet.started;
        let Some((nth, message)) = packet.message.as_ref().filter(|(nth, _)| *nth > link.sent)
        else {
            return;
        };
        link.sent = *nth;
        let step = match *message {
            ClientMessage::Connect { session, number, .. } => {
                self.sessions.insert(client, session);
                Step::Connect { number }
            }
            ClientMessage::Call(number, ref call) => {
                let action = link.calls.or_insert(number, Action::from(call)).clone();
                Step::Call { number, action, server }
            }
            _ => return,
        };
        self.steps.extend(self.sessions.get(&client).map(|session| (*session, step)));
    }
}

impl Link {
    fn is(&self, server: NodeId, opened: Time) -> bool {
        (self.server, self.opened) == (server, opened)
    }
}

/// Implements the methods of `Invariant` that pass the traffic on to `self.transcript`. `observe`
/// must take the steps after each event.
macro_rules! reads_transcript {
    () => {
        fn reads_traffic(&self) -> bool {
            true
        }

        fn on_input(
            &mut self,
            _: Cluster<'_, Peer>,
            node: NodeId,
            input: splitbrain_core::Input<'_, Peer>,
        ) {
            self.transcript.on_input(node, input);
        }

        fn on_effects(
            &mut self,
            cluster: Cluster<'_, Peer>,
            node: NodeId,
            effects: &[splitbrain_core::Effect<Peer>],
        ) -> Result<(), Violation> {
            self.transcript.on_effects(&cluster, node, effects);
            Ok(())
        }
    };
}

pub(super) use reads_transcript;
