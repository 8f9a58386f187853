//! The leader does not close the session of a client that it could hear from.

use super::server;
use crate::replica::traffic::sent;
use crate::zab::znodes::{Change, ClientMessage, SessionId};
use crate::zab::{Message, Packet, Peer, QuorumMessage, Record, Server, Timer, Txn, Zxid};
use splitbrain_core::{
    Cluster, Effect, Input, Invariant, NodeId, NodeMap, SortedMap, Time, Violation,
};
use std::time::Duration;

/// The leader closes a session only if the client was silent for the session timeout, or if
/// messages were lost (*ZooKeeper*, §4.4).
///
/// A client sends pings to its server. Followers answer each ping of the leader with a report of
/// the clients that they have heard from. All reports of a session timeout can get lost, although
/// other messages arrive. So the invariant checks each step of this path in the traffic:
///
/// 1. The leader pings the follower of a live client.
/// 2. The follower answers each ping with a report to this leader.
/// 3. The leader respects each report and each packet of a client that arrives.
#[derive(Clone, Debug, Default)]
pub struct LiveSessions {
    servers: NodeMap<Seen>,
    /// The input of the current event, if it matters.
    cause: Option<Cause>,
}

#[derive(Clone, Copy, Debug)]
enum Cause {
    /// A packet of a client. The first one of a connection names the session.
    Client { id: NodeId, opened: Time, session: Option<SessionId> },
    /// A ping of the leader that the server is connected to.
    Ping(NodeId),
}

/// What a server has sent and received since it started. Times are those of its own clock.
#[derive(Clone, Debug, Default)]
struct Seen {
    /// The connected clients.
    clients: NodeMap<Contact>,
    /// The last delivered transaction that was read.
    delivered: Zxid,
    /// While it follows: the leader, and the times that identify the connection.
    leader: Option<(NodeId, Time, Option<Time>)>,
    /// While it leads: when phase 3 began.
    leads_since: Option<Time>,
    followers: NodeMap<Follower>,
    /// The latest news about each session, and where it came from.
    news: SortedMap<SessionId, (Time, &'static str)>,
    /// The time for which its timer `Tick` was set. Unlike the clock, this leaves out pauses.
    tick: Duration,
}

#[derive(Clone, Copy, Debug)]
struct Contact {
    opened: Time,
    session: SessionId,
    heard_at: Time,
}

/// A connection that a follower has opened.
#[derive(Clone, Copy, Debug, Default)]
struct Follower {
    opened: Time,
    heard_at: Time,
    /// The sum of the ticks since the last ping. `None` unless the follower is up to date, and was
    /// never silent for so long that the leader may have dropped it.
    unpinged: Option<Duration>,
}

impl Seen {
    fn on_quorum_packet(
        &mut self,
        from: NodeId,
        packet: &Packet<QuorumMessage>,
        server: &Server,
        now: Time,
    ) {
        let follower = self.followers.or_default(from);
        let is_current = packet.opened == follower.opened && packet.started.is_some();
        if packet.opened > follower.opened {
            *follower = Follower { opened: packet.opened, heard_at: now, unpinged: None };
        } else if is_current {
            let has_gap = now.since(follower.heard_at) > server.member.settings.timeout();
            follower.unpinged.take_if(|_| has_gap);
            follower.heard_at = now;
        }
    }

    fn on_client_packet(
        &mut self,
        id: NodeId,
        opened: Time,
        session: Option<SessionId>,
        now: Time,
    ) {
        let known = self.clients.get(&id).filter(|contact| contact.opened == opened);
        if let Some(session) = session.or(known.map(|contact| contact.session)) {
            self.clients.insert(id, Contact { opened, session, heard_at: now });
            self.news.insert(session, (now, "it has heard from the client"));
        }
    }

    fn on_tick(&mut self, server: &Server, now: Time) {
        let (settings, tick) = (server.member.settings, self.tick);
        self.followers.retain(|_, follower| {
            follower.unpinged = follower.unpinged.map(|time| time + tick);
            now.since(follower.heard_at) <= settings.timeout()
        });
        self.news.retain(|_, (at, _)| now.since(*at) < session_timeout(server));
    }

    /// Forgets the clients whose sessions have ended or have moved to another server.
    fn on_deliveries(&mut self, id: NodeId, server: &Server) {
        let (history, delivered) = (server.history(), server.delivered());
        let read = std::mem::replace(&mut self.delivered, delivered);
        if read == delivered {
            return;
        }
        if read < history.base() {
            // Some of the transactions are already compacted.
            self.clients.clear();
        }
        for (_, txn) in history.after(read).take_while(|(zxid, _)| *zxid <= delivered) {
            if let Txn::Znodes {
                session,
                change: change @ (Change::Close | Change::Connect(_)),
                ..
            } = &**txn
                && *change != Change::Connect(id)
            {
                self.clients.retain(|_, contact| contact.session != *session);
            }
        }
    }

    fn on_output(&mut self, server: &Server, effects: &[Effect<Peer>], now: Time) {
        self.leads_since = server.is_leader().then(|| self.leads_since.unwrap_or(now));
        for (to, message) in sent(effects) {
            match message {
                Message::Disconnected(opened) => {
                    self.clients.retain(|id, contact| (*id, contact.opened) != (to, *opened));
                }
                Message::Quorum(packet) if self.leads_since.is_none() => {
                    self.leader = Some((to, packet.opened, packet.started));
                }
                Message::Quorum(packet) => {
                    let follower = self.followers.get_mut(&to);
                    let Some(follower) = follower.filter(|it| it.opened == packet.opened) else {
                        continue;
                    };
                    match packet.message {
                        None => follower.unpinged = follower.unpinged.and(Some(Duration::ZERO)),
                        Some((_, QuorumMessage::UpToDate(_))) => {
                            _ = follower.unpinged.get_or_insert_default();
                        }
                        Some(_) => {}
                    }
                }
                _ => {}
            }
        }
        if self.leads_since.is_some() {
            self.leader = None;
        } else {
            self.followers.retain(|_, follower| follower.unpinged.is_none());
        }
        for effect in effects {
            if let Effect::SetTimer { timer: Timer::Tick, after } = effect {
                self.tick = *after;
            }
        }
    }

    /// A session that is missing in the answer to a ping of this leader.
    fn unreported(
        &self,
        leader: NodeId,
        server: &Server,
        effects: &[Effect<Peer>],
        now: Time,
    ) -> Option<SessionId> {
        let is_reported = |session: &SessionId| {
            sent(effects).any(|(to, message)| {
                matches!(message, Message::Sessions(named) if to == leader && named.contains(session))
            })
        };
        let contacts = self.clients.iter().map(|(_, contact)| contact);
        let heard =
            contacts.filter(|it| now.since(it.heard_at) <= server.member.settings.heartbeat());
        heard.map(|contact| contact.session).find(|session| !is_reported(session))
    }
}

/// Whether a server has accepted a packet of a client. If the connection has ended, it does nothing,
/// or says so.
fn is_accepted(effects: &[Effect<Peer>]) -> bool {
    !effects.is_empty() && !sent(effects).any(|(_, it)| matches!(it, Message::Disconnected(_)))
}

fn session_timeout(server: &Server) -> Duration {
    Duration::from_millis(server.member.settings.session_ms)
}

impl LiveSessions {
    /// Why a leader must not close this session now.
    fn objection(
        &self,
        cluster: &Cluster<'_, Peer>,
        id: NodeId,
        session: SessionId,
    ) -> Option<String> {
        let (seen, leader) = (self.servers.get(&id)?, server(cluster, id)?);
        let is_recent = |node, at: Time| cluster.clock(node).since(at) < session_timeout(leader);
        if is_recent(id, seen.leads_since?) {
            return Some("it has led for less than the session timeout".to_owned());
        }
        if let Some((_, source)) = seen.news.get(&session).filter(|(at, _)| is_recent(id, *at)) {
            return Some(format!("{source} within the session timeout"));
        }
        seen.followers.iter().find_map(|(&follower, state)| {
            let time =
                state.unpinged.filter(|time| *time > 2 * leader.member.settings.heartbeat())?;
            let contact = self.servers.get(&follower)?.clients.get(&session.client)?;
            (contact.session == session && is_recent(follower, contact.heard_at)).then(|| {
                format!(
                    "{follower} hears from the client, and got no ping for {}ms to answer with a \
                     report",
                    time.as_millis()
                )
            })
        })
    }

    fn early_close(
        &self,
        cluster: &Cluster<'_, Peer>,
        id: NodeId,
        effects: &[Effect<Peer>],
    ) -> Option<String> {
        effects.iter().find_map(|effect| {
            let Effect::Append(Record::Txn(zxid, txn)) = effect else { return None };
            let Txn::Znodes { session, change: Change::Close, .. } = &**txn else { return None };
            let reason = self.objection(cluster, id, *session)?;
            Some(format!(
                "{id} closes session {session} with transaction {zxid}, although {reason}"
            ))
        })
    }
}

impl Invariant<Peer> for LiveSessions {
    fn property(&self) -> &'static str {
        "live-sessions"
    }

    fn observe(&mut self, cluster: Cluster<'_, Peer>, touched: NodeId) -> Result<(), Violation> {
        if cluster.node(touched).is_none() {
            self.servers.remove(&touched);
        }
        Ok(())
    }

    fn reads_traffic(&self) -> bool {
        true
    }

    fn on_input(&mut self, cluster: Cluster<'_, Peer>, node: NodeId, input: Input<'_, Peer>) {
        self.cause = None;
        if let Input::Start = input {
            self.servers.remove(&node);
        }
        let Some(server) = server(&cluster, node) else { return };
        let (seen, now) = (self.servers.or_default(node), cluster.clock(node));
        match input {
            Input::Timer(Timer::Tick) => seen.on_tick(server, now),
            Input::Message { message: Message::Sessions(sessions), .. } => {
                let news = (now, "a follower has reported the client");
                seen.news.extend(sessions.iter().map(|session| (*session, news)));
            }
            Input::Message { from, message: Message::Quorum(packet) } => {
                if seen.leader != Some((from, packet.opened, packet.started)) {
                    seen.on_quorum_packet(from, packet, server, now);
                } else if packet.message.is_none() {
                    self.cause = Some(Cause::Ping(from));
                }
            }
            Input::Message { from, message: Message::Client(packet) }
                if packet.started.is_some() =>
            {
                let session = match packet.message {
                    Some((_, ClientMessage::Connect { session, .. })) => Some(session),
                    _ => None,
                };
                self.cause = Some(Cause::Client { id: from, opened: packet.opened, session });
            }
            _ => {}
        }
    }

    fn on_effects(
        &mut self,
        cluster: Cluster<'_, Peer>,
        node: NodeId,
        effects: &[Effect<Peer>],
    ) -> Result<(), Violation> {
        let Some(server) = server(&cluster, node) else { return Ok(()) };
        // This comes first, because a ping in the same event is too late for the session.
        if let Some(what) = self.early_close(&cluster, node, effects) {
            return self.violated(what);
        }
        let (seen, now) = (self.servers.or_default(node), cluster.clock(node));
        let mut unreported = None;
        match self.cause {
            Some(Cause::Client { id, opened, session }) if is_accepted(effects) => {
                seen.on_client_packet(id, opened, session, now);
            }
            Some(Cause::Ping(leader)) => unreported = seen.unreported(leader, server, effects, now),
            _ => {}
        }
        seen.on_deliveries(node, server);
        seen.on_output(server, effects, now);
        unreported.map_or(Ok(()), |session| {
            self.violated(format!(
                "{node} has heard from the client of session {session}, but has not reported it to \
                 the leader"
            ))
        })
    }
}

#[cfg(test)]
mod tests;
