//! TCP between hosts: the handshake, ordered delivery, retransmission and resets.
//!
//! Acknowledgements are not packets here. A sender learns at once whether a segment has arrived,
//! unless the link back to it is cut. There is no congestion control. The times are the defaults
//! of Linux, from tcp(7).

use super::address::{self, Address};
use super::socket::{Socket, State};
use super::wires::Packet;
use crate::machine::arena::Id;
use crate::machine::contacts::Happening;
use crate::machine::objects::{Kind, ObjectId, READABLE, WRITABLE};
use crate::machine::timers::{Timer, TimerKey};
use crate::machine::trace::tracee::{Errno, SysResult};
use crate::machine::{Action, Machine};
use crate::wire::{Decoded, Decoder, Side};
use splitbrain::world::CrashPoint;
use splitbrain::{LinkSet, NodeId, Time};
use std::collections::VecDeque;
use std::net::SocketAddr;
use std::rc::Rc;
use std::time::Duration;

const SYN_TIMEOUT: Duration = Duration::from_secs(1);
const SYN_ATTEMPTS: u32 = 7;
const RETRANSMIT_MIN: Duration = Duration::from_millis(200);
const RETRANSMIT_MAX: Duration = Duration::from_mins(2);
/// The time of 15 retransmissions.
const GIVE_UP_AFTER: Duration = Duration::from_secs(924);

/// The most bytes in one packet, as with segmentation offload.
pub(crate) const SEGMENT_BYTES: usize = 64 << 10;

pub(crate) type ChannelId = Id<Channel>;

pub(crate) enum Payload {
    /// The answer to a `SYN`.
    Accepted,
    Bytes(Vec<u8>),
    End,
    Reset,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Stage {
    Unsent,
    InFlight,
    Arrived,
}

struct Segment {
    payload: Payload,
    stage: Stage,
    words: Option<Rc<str>>,
}

/// One direction of a connection. It outlives its sender until everything is delivered.
pub(crate) struct Channel {
    pub(super) link: (NodeId, NodeId),
    /// The port at which the connection was accepted.
    port: u16,
    sender: ObjectId,
    pub(super) receiver: ObjectId,
    /// The segments that the receiver does not have yet, and the number of the first.
    segments: VecDeque<Segment>,
    first: u64,
    pub(crate) queued_bytes: usize,
    stall: Option<Stall>,
    side: Side,
    /// The channel of the other direction. Only one of the two has the decoder.
    twin: Option<ChannelId>,
    decoder: Option<Decoder>,
}

/// A channel that has lost a segment sends nothing until its next retransmission.
struct Stall {
    since: Time,
    timeout: Duration,
    timer: Option<TimerKey>,
}

impl Machine {
    /// Begins to connect a stream socket. It is connected at once if the listener is on its host.
    pub(crate) fn connect_stream(&mut self, id: ObjectId, to: &Address) -> SysResult<()> {
        let (host, style) = (self.objects[id].host, self.socket(id).style);
        let mut to = to.clone();
        if let Address::Ip(ip) = &mut to {
            let target = self.route(host, *ip)?;
            let source = address::source(host, ip.ip());
            if ip.ip().is_unspecified() {
                ip.set_ip(source);
            }
            let bound = self.socket(id).local.as_ref().and_then(Address::ip);
            let mut local =
                bound.unwrap_or_else(|| (source, self.hosts[host.index()].new_port()).into());
            if local.ip().is_unspecified() {
                local.set_ip(source);
            }
            self.hosts[host.index()].bound.retain(|other| *other != id);
            let socket = self.socket_mut(id);
            (socket.local, socket.remote) = (Some(Address::Ip(local)), Some(Address::Ip(*ip)));
            if target != host {
                socket.state = State::Connecting;
                self.watch_socket(id, |watch, now| watch.on_connect(now, id, (target, ip.port())));
                self.send_syn(id, 0);
                return Ok(());
            }
        }
        let listener = self.find_bound(host, style, &to).ok_or(Errno(libc::ECONNREFUSED))?;
        self.socket_mut(id).remote = Some(to.clone());
        self.add_connection(listener, id, to);
        self.socket_mut(id).state = State::Connected;
        Ok(())
    }

    /// Returns the host with this address.
    pub(crate) fn route(&mut self, from: NodeId, to: SocketAddr) -> SysResult<NodeId> {
        address::route(from, to.ip(), self.hosts.len()).ok_or_else(|| {
            self.stats.dropped_unknown_node += 1;
            self.warn(|| {
                format!("a program has tried to reach {to}, which is outside the simulation")
            });
            Errno(libc::ENETUNREACH)
        })
    }

    /// Creates the server's end of a connection, and queues it for `accept`.
    fn add_connection(&mut self, listener: ObjectId, client: ObjectId, local: Address) -> ObjectId {
        let template = self.socket(listener);
        let server = Socket {
            state: State::Connected,
            local: Some(local),
            remote: self.socket(client).local.clone(),
            peer: Some(client),
            options: template.options.clone(),
            ..Socket::new(template.family, template.style)
        };
        let server = self.add_object(self.objects[listener].host, Kind::Socket(server));
        self.socket_mut(client).peer = Some(server);
        if let State::Listening(waiting) = &mut self.socket_mut(listener).state {
            waiting.push_back(server);
        }
        self.notify(listener, READABLE);
        server
    }

    pub(crate) fn send_syn(&mut self, id: ObjectId, attempts: u32) {
        let Some(socket) = self.get_socket(id).filter(|socket| socket.state == State::Connecting)
        else {
            return;
        };
        let (from, Some(Address::Ip(to))) = (self.objects[id].host, socket.remote.clone()) else {
            return;
        };
        if attempts == SYN_ATTEMPTS {
            return self.break_connection(id, libc::ETIMEDOUT);
        }
        self.timers
            .set(self.now + SYN_TIMEOUT * (1 << attempts), Timer::Reconnect(id, attempts + 1));
        if let Some(target) = address::route(from, to.ip(), self.hosts.len()) {
            let words = self.words(|| format!("SYN port {}", to.port()));
            self.transmit((from, target), Packet::Syn { socket: id, to }, 0, words);
        }
    }

    pub(crate) fn on_syn(
        &mut self,
        client: ObjectId,
        (from, to): (NodeId, NodeId),
        address: SocketAddr,
    ) {
        let is_waiting =
            |socket: &Socket| socket.state == State::Connecting && socket.peer.is_none();
        // The handshake cannot end without the link back. The client repeats its `SYN`.
        if !self.get_socket(client).is_some_and(is_waiting) || !self.links().connected(to, from) {
            return;
        }
        let Some(listener) = self.find_bound(to, libc::SOCK_STREAM, &Address::Ip(address)) else {
            self.hosts[from.index()].refused_at = Some(address);
            return self.send_reset((to, from), client);
        };
        let server = self.add_connection(listener, client, Address::Ip(address));
        let requests = self.add_channel((from, to), address.port(), client, server, None);
        let answers = self.add_channel((to, from), address.port(), server, client, Some(requests));
        self.channels[requests].twin = Some(answers);
        self.send_segment(answers, Payload::Accepted);
    }

    /// The client's channel comes first, so it has no twin yet.
    fn add_channel(
        &mut self,
        link: (NodeId, NodeId),
        port: u16,
        sender: ObjectId,
        receiver: ObjectId,
        twin: Option<ChannelId>,
    ) -> ChannelId {
        let channel = self.channels.insert(Channel {
            link,
            port,
            sender,
            receiver,
            segments: VecDeque::new(),
            first: 0,
            queued_bytes: 0,
            stall: None,
            side: if twin.is_none() { Side::Client } else { Side::Server },
            twin,
            decoder: None,
        });
        self.socket_mut(sender).channel = Some(channel);
        self.socket_mut(sender).keep_alive.heard_at = self.now;
        self.schedule_keep_alive(sender);
        channel
    }

    fn send_reset(&mut self, link: (NodeId, NodeId), socket: ObjectId) {
        let words = self.words(|| "RST".to_owned());
        self.transmit(link, Packet::Reset(socket), 0, words);
    }

    pub(crate) fn on_reset(&mut self, id: ObjectId) {
        let Some(socket) = self.get_socket(id) else { return };
        let error = match socket.state {
            State::Connecting => libc::ECONNREFUSED,
            State::Connected if socket.channel.is_none() => return,
            State::Connected if socket.is_read_closed => libc::EPIPE,
            State::Connected => libc::ECONNRESET,
            State::New | State::Listening(_) => return,
        };
        self.break_connection(id, error);
    }

    pub(crate) fn send_segment(&mut self, id: ChannelId, payload: Payload) {
        let Some(&Channel { link, port, .. }) = self.channels.get(id) else { return };
        let is_observed = self.observes_link(link);
        let decoded = match &payload {
            Payload::Bytes(bytes) if is_observed || self.is_tracing() => {
                Some(self.decode(id, bytes))
            }
            _ => None,
        };
        if is_observed {
            self.report(link.0, |machine| match &payload {
                Payload::Accepted => Some(Action::Accepted { port }),
                Payload::Bytes(bytes) => Some(machine.sent(port, decoded.as_ref()?, bytes)),
                Payload::End | Payload::Reset => Some(Action::Closed { port }),
            });
        }
        let words = self.words(|| match &payload {
            Payload::Accepted => "SYN-ACK".to_owned(),
            Payload::Bytes(_) => decoded.map(|decoded| decoded.text).unwrap_or_default(),
            Payload::End => "FIN".to_owned(),
            Payload::Reset => "RST".to_owned(),
        });
        let channel = &mut self.channels[id];
        let (from, index) = (link.0, channel.segments.len());
        let has_bytes = matches!(payload, Payload::Bytes(_));
        if let Payload::Bytes(bytes) = &payload {
            channel.queued_bytes += bytes.len();
            self.ledger.add_route(link, port);
        }
        channel.segments.push_back(Segment { payload, stage: Stage::Unsent, words });
        if channel.stall.is_none() {
            self.transmit_segment(id, index);
        }
        if has_bytes {
            self.reach(from, CrashPoint::AfterSend);
        }
    }

    fn decode(&mut self, id: ChannelId, bytes: &[u8]) -> Decoded {
        let Channel { side, twin, port, .. } = self.channels[id];
        let has_decoder =
            |&twin: &ChannelId| self.channels.get(twin).is_some_and(|twin| twin.decoder.is_some());
        let holder = twin.filter(has_decoder).unwrap_or(id);
        self.channels[holder].decoder.get_or_insert_with(|| Decoder::new(port)).decode(side, bytes)
    }

    fn transmit_segment(&mut self, id: ChannelId, index: usize) {
        let channel = &mut self.channels[id];
        let segment = &mut channel.segments[index];
        segment.stage = Stage::InFlight;
        let bytes = if let Payload::Bytes(bytes) = &segment.payload { bytes.len() } else { 0 };
        let (link, words) = (channel.link, segment.words.clone());
        let packet = Packet::Segment(id, channel.first + index as u64);
        self.transmit(link, packet, bytes, words);
    }

    fn set_stage(&mut self, id: ChannelId, number: u64, stage: Stage) -> Option<&mut Channel> {
        let channel = self.channels.get_mut(id)?;
        channel.segments.get_mut(number.checked_sub(channel.first)? as usize)?.stage = stage;
        Some(channel)
    }

    pub(crate) fn on_lost_segment(&mut self, id: ChannelId, number: u64) {
        if self.set_stage(id, number, Stage::Unsent).is_some() {
            self.stall(id);
        }
    }

    fn stall(&mut self, id: ChannelId) {
        let new = Stall { since: self.now, timeout: RETRANSMIT_MIN, timer: None };
        let stall = self.channels[id].stall.get_or_insert(new);
        if stall.timer.is_none() {
            stall.timer = Some(self.timers.set(self.now + stall.timeout, Timer::Retransmit(id)));
        }
    }

    /// Sends the first lost segment again. The others follow when it has arrived.
    pub(crate) fn retransmit(&mut self, id: ChannelId) {
        let Some(channel) = self.channels.get_mut(id) else { return };
        let (sender, (from, to)) = (channel.sender, channel.link);
        let Some(stall) = &mut channel.stall else { return };
        (stall.timer, stall.timeout) = (None, (stall.timeout * 2).min(RETRANSMIT_MAX));
        let stalled = self.now.since(stall.since);
        let unsent = channel.segments.iter().position(|segment| segment.stage == Stage::Unsent);
        let socket = self.get_socket(sender);
        let limit_ms =
            socket.and_then(|socket| socket.option(libc::IPPROTO_TCP, libc::TCP_USER_TIMEOUT));
        let limit = limit_ms.filter(|&ms| ms > 0).map(|ms| Duration::from_millis(ms as u64));
        if stalled >= limit.unwrap_or(GIVE_UP_AFTER) {
            return match socket {
                Some(_) => self.break_connection(sender, libc::ETIMEDOUT),
                None => self.drop_channel(id),
            };
        }
        match unsent {
            // The sender still waits for an acknowledgement, so it sends nothing new.
            _ if self.links().connected(from, to) && !self.links().connected(to, from) => {
                self.stall(id);
            }
            Some(index) => self.transmit_segment(id, index),
            None => self.channels[id].stall = None,
        }
    }

    pub(crate) fn on_segment(&mut self, id: ChannelId, number: u64) {
        let Some(channel) = self.set_stage(id, number, Stage::Arrived) else { return };
        let (sender, receiver, (from, to)) = (channel.sender, channel.receiver, channel.link);
        let is_end =
            matches!(channel.segments[(number - channel.first) as usize].payload, Payload::End);
        // A socket without a channel has given up the connection.
        if self.get_socket(receiver).is_none_or(|socket| socket.channel.is_none()) {
            if self.get_socket(sender).is_none() {
                return self.drop_channel(id);
            }
            if !is_end {
                // If the reset is lost, the retransmission causes another one.
                self.on_lost_segment(id, number);
                self.send_reset((to, from), sender);
            }
            return;
        }
        self.socket_mut(receiver).keep_alive.heard_at = self.now;
        let has_arrived = |segment: &mut Segment| segment.stage == Stage::Arrived;
        let mut has_advanced = false;
        while let Some(segment) = self.channels[id].segments.pop_front_if(has_arrived) {
            has_advanced = true;
            self.channels[id].first += 1;
            match segment.payload {
                Payload::Accepted => {
                    self.socket_mut(receiver).state = State::Connected;
                    self.tell_watch(receiver, Happening::Connected);
                    self.notify(receiver, WRITABLE);
                }
                Payload::Bytes(bytes) => {
                    self.channels[id].queued_bytes -= bytes.len();
                    self.tell_watch(receiver, Happening::Received(&bytes));
                    self.receive_bytes(receiver, bytes);
                }
                Payload::End => {
                    self.tell_watch(receiver, Happening::PeerClosed);
                    self.end_stream(receiver);
                }
                Payload::Reset => self.on_reset(receiver),
            }
        }
        if self.channels[id].segments.is_empty() && self.get_socket(sender).is_none() {
            self.drop_channel(id);
        } else if !self.links().connected(to, from) {
            self.stall(id);
        } else if has_advanced && let Some(stall) = self.channels[id].stall.take() {
            self.timers.cancel(stall.timer);
            for index in 0..self.channels[id].segments.len() {
                if self.channels[id].segments[index].stage == Stage::Unsent {
                    self.transmit_segment(id, index);
                }
            }
        }
    }

    /// Tells the peer that the sender of a channel has closed its socket.
    pub(crate) fn close_channel(&mut self, id: ChannelId, resets: bool, has_sent_end: bool) {
        if resets {
            self.send_segment(id, Payload::Reset);
        } else if !has_sent_end {
            self.send_segment(id, Payload::End);
        } else if self.channels.get(id).is_some_and(|channel| channel.segments.is_empty()) {
            self.drop_channel(id);
        }
    }

    pub(crate) fn drop_channel(&mut self, id: ChannelId) {
        let Some(Channel { stall, twin, decoder, .. }) = self.channels.remove(id) else { return };
        self.timers.cancel(stall.and_then(|stall| stall.timer));
        if let Some(twin) = twin.and_then(|twin| self.channels.get_mut(twin)) {
            twin.decoder = twin.decoder.take().or(decoder);
        }
    }

    /// Resets the established connections that use one of these links in either direction. Both ends
    /// learn it at once, even in a partition. Returns the number of connections.
    pub(crate) fn reset_connections(&mut self, links: &LinkSet) -> usize {
        let is_hit = |channel: &Channel| {
            let ((from, to), state) =
                (channel.link, |id| self.get_socket(id).map(|socket| &socket.state));
            (links.contains(from, to) || links.contains(to, from))
                && state(channel.sender) == Some(&State::Connected)
                && state(channel.receiver) != Some(&State::Connecting)
        };
        let hit = self.channels.find_all(is_hit);
        // The second channel of a connection does not count.
        let is_first = |&&id: &&ChannelId| {
            self.channels[id].twin.is_none_or(|twin| id < twin || hit.binary_search(&twin).is_err())
        };
        let count = hit.iter().filter(is_first).count();
        for id in hit {
            self.on_reset(self.channels[id].sender);
        }
        count
    }

    /// Makes a host forget its connections. What it has already sent still arrives.
    pub(crate) fn drop_channels_from(&mut self, host: NodeId) {
        for id in self.channels.find_all(|channel| channel.link.0 == host) {
            let channel = &mut self.channels[id];
            let is_sent = |segment: &&Segment| {
                segment.stage != Stage::Unsent && matches!(segment.payload, Payload::Bytes(_))
            };
            channel.segments.truncate(channel.segments.iter().take_while(is_sent).count());
            if channel.segments.is_empty() || channel.stall.is_some() {
                self.drop_channel(id);
            }
        }
    }
}
