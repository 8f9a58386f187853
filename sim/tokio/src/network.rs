//! The simulated network between the processes. `turmoil-net` provides the sockets and the TCP of
//! each host. This module decides whether each packet arrives, and when.
//!
//! The TCP of `turmoil-net` 0.1 does not recover from a lost acknowledgement, and it waits for a
//! number of calls, not for a time, before it sends a packet again. So its retransmission is turned
//! off. Instead, this module sends lost TCP packets again. It uses the intervals of Linux, up to a
//! maximum. Packets of a connection arrive in order.

use bytes::Bytes;
use splitbrain::engine::LinkState;
use splitbrain::engine::parts::{Delays, Recorder};
use splitbrain::service::ip;
use splitbrain::{LinkProfile, Links, Node, NodeId, Rng, Time};
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::mem;
use std::net::{IpAddr, SocketAddr};
use std::rc::{Rc, Weak};
use std::time::Duration;
use turmoil_net::{
    EnterGuard, HostId, KernelConfig, Net, NetstatState, Packet, TcpFlags, TcpSegment, Transport,
    UdpDatagram, netstat,
};

/// The first interval before a lost TCP packet is sent again, as in Linux for fast connections.
const RETRANSMIT_AFTER: Duration = Duration::from_millis(200);

/// The interval doubles up to this maximum. In Linux the maximum is two minutes, so a connection
/// may need as long to recover as the network was down. Scenarios are too short for that.
const RETRANSMIT_AFTER_MAX: Duration = Duration::from_millis(1600);

/// Datagrams up to the maximum size of UDP fit into one packet. Large packets also make transfers
/// of much data cheaper to simulate.
const PACKET_BYTES_MAX: u32 = 65_536;

/// The sender and the receiver of the packets of a TCP connection in one direction.
type Flow = (SocketAddr, SocketAddr);

/// A direction of a TCP connection.
#[derive(Default)]
struct FlowState {
    /// The arrival time of the last packet in flight. No later packet overtakes it.
    last_arrival: Time,
    /// Packets that wait until the first of them is sent again.
    waiting: VecDeque<Packet>,
    /// The interval before the next attempt.
    retransmit_after: Duration,
}

enum Event {
    Arrival(Packet),
    /// Sends the waiting packets of a connection again.
    Retransmit(Flow),
}

/// The hosts of `turmoil-net`, and the packets that they have produced in this step.
struct Wire {
    guard: EnterGuard,
    packets: RefCell<Vec<Packet>>,
    /// The number of packets at the moment when the running process reached a crash point.
    crash_mark: RefCell<Option<usize>>,
}

impl Wire {
    fn collect(&self) -> std::cell::RefMut<'_, Vec<Packet>> {
        let mut packets = self.packets.borrow_mut();
        self.guard.egress_all(&mut packets);
        packets
    }
}

thread_local! {
    static WIRE: RefCell<Weak<Wire>> = const { RefCell::new(Weak::new()) };
}

/// Marks the end of the packets that the running process has sent before its crash.
pub(crate) fn mark_crash() {
    if let Some(wire) = WIRE.with_borrow(Weak::upgrade) {
        wire.crash_mark.borrow_mut().get_or_insert_with(|| wire.collect().len());
    }
}

fn has_data(packet: &Packet) -> bool {
    match &packet.payload {
        Transport::Tcp(segment) => !segment.payload.is_empty(),
        Transport::Udp(_) => true,
    }
}

/// Returns whether a node has sent data in this step.
pub(crate) fn has_sent_data(node: NodeId) -> bool {
    let wire = WIRE.with_borrow(Weak::upgrade);
    wire.is_some_and(|wire| {
        wire.collect().iter().any(|sent| sent.src == ip(node) && has_data(sent))
    })
}

pub(crate) struct Network {
    wire: Rc<Wire>,
    pub(crate) hosts: Vec<HostId>,
    pub(crate) links: Links,
    profile: LinkProfile,
    /// The properties of links that differ from `profile`.
    special: BTreeMap<(NodeId, NodeId), LinkProfile>,
    /// The links that hold their packets.
    clogged: BTreeSet<(NodeId, NodeId)>,
    /// The links whose clogs have ended since the last step.
    freed: BTreeSet<(NodeId, NodeId)>,
    /// Datagrams on clogged links.
    held: Vec<(NodeId, NodeId, Packet)>,
    /// Half the length of a step. Packets are sent at the end of a step, which is half a step too
    /// late on average, so their latency is shorter by this time.
    half_step: Duration,
    rng: Rng,
    /// Future events. The number keeps events of the same time in order.
    events: BTreeMap<(Time, u64), Event>,
    next_event: u64,
    flows: BTreeMap<Flow, FlowState>,
    /// The sender and the receiver of each packet with data in the last delivery.
    pub(crate) arrived: Vec<(NodeId, NodeId)>,
}

impl Network {
    pub(crate) fn new(nodes: usize, profile: LinkProfile, step: Duration, rng: Rng) -> Network {
        // The limits turn off the retransmission of `turmoil-net`.
        let config = KernelConfig::default()
            .mtu(PACKET_BYTES_MAX)
            .retx_threshold(u32::MAX)
            .retx_max(u32::MAX);
        let mut net = Net::with_config(config);
        let hosts = (0..nodes).map(|index| net.add_host(ip(NodeId::from_index(index)))).collect();
        let (packets, crash_mark) = Default::default();
        let wire = Rc::new(Wire { guard: net.enter(), packets, crash_mark });
        WIRE.set(Rc::downgrade(&wire));
        Network {
            wire,
            hosts,
            links: Links::all_connected(nodes),
            profile,
            special: BTreeMap::new(),
            clogged: BTreeSet::new(),
            freed: BTreeSet::new(),
            held: Vec::new(),
            half_step: step / 2,
            rng,
            events: BTreeMap::new(),
            next_event: 0,
            flows: BTreeMap::new(),
            arrived: Vec::new(),
        }
    }

    /// Lets socket calls of this thread refer to the host of this node.
    pub(crate) fn enter(&self, node: NodeId) {
        self.wire.guard.set_current(self.hosts[node.index()]);
    }

    pub(crate) fn set_link(&mut self, from: NodeId, to: NodeId, state: &LinkState) {
        let link = (from, to);
        self.links.set_cut(from, to, state.is_cut);
        if state.profile == self.profile {
            self.special.remove(&link);
        } else {
            self.special.insert(link, state.profile);
        }
        if state.is_clogged {
            self.clogged.insert(link);
        } else if self.clogged.remove(&link) {
            self.freed.insert(link);
        }
    }

    /// Sends the packets on links that are no longer clogged.
    pub(crate) fn release<N: Node>(&mut self, now: Time, recorder: &mut Recorder<N>) {
        if self.freed.is_empty() {
            return;
        }
        let links = mem::take(&mut self.freed);
        for (from, to, packet) in mem::take(&mut self.held) {
            self.send_datagram(from, to, packet, now, recorder);
        }
        let waiting = self.flows.iter().filter(|(_, state)| !state.waiting.is_empty());
        let flows: Vec<Flow> = waiting.map(|(flow, _)| *flow).collect();
        for flow in flows {
            if links.iter().any(|&(from, to)| flow.0.ip() == ip(from) && flow.1.ip() == ip(to)) {
                self.schedule(now, Event::Retransmit(flow));
            }
        }
    }

    /// Drops the packets in flight on these links. TCP packets are sent again later. Returns the
    /// links of the dropped datagrams.
    pub(crate) fn cut_in_flight(&mut self, links: &[(NodeId, NodeId)]) -> Vec<(NodeId, NodeId)> {
        let cut_link = |packet: &Packet| {
            links
                .iter()
                .copied()
                .find(|(from, to)| packet.src == ip(*from) && packet.dst == ip(*to))
        };
        let mut dropped = Vec::new();
        let mut retransmitted = Vec::new();
        self.events.retain(|(at, _), event| {
            let Event::Arrival(packet) = event else { return true };
            let Some(link) = cut_link(packet) else { return true };
            match flow_of(packet) {
                Some(flow) => retransmitted.push((*at, flow, packet.clone())),
                None => dropped.push(link),
            }
            false
        });
        // These packets were sent before the packets that are already in `waiting`. They are added
        // in reverse order, so that the first one is in front in the end.
        for (at, flow, packet) in retransmitted.into_iter().rev() {
            let state = self.flows.entry(flow).or_default();
            let is_first = state.waiting.is_empty();
            state.waiting.push_front(packet);
            if is_first {
                state.retransmit_after = RETRANSMIT_AFTER;
                self.schedule(at + RETRANSMIT_AFTER, Event::Retransmit(flow));
            }
        }
        dropped
    }

    fn schedule(&mut self, at: Time, event: Event) {
        self.events.insert((at, self.next_event), event);
        self.next_event += 1;
    }

    /// Delivers the packets that have arrived by now.
    pub(crate) fn deliver<N: Node>(&mut self, now: Time, recorder: &mut Recorder<N>) {
        self.arrived.clear();
        while let Some(entry) = self.events.first_entry().filter(|entry| entry.key().0 <= now) {
            match entry.remove() {
                Event::Arrival(packet) => {
                    if let (Some(text), Some((from, to))) = (describe(&packet), link_of(&packet)) {
                        recorder.message_delivered(now, from, to, text);
                        if has_data(&packet) {
                            self.arrived.push((from, to));
                        }
                    }
                    if !resets_handshake(&packet) {
                        self.wire.guard.deliver(packet);
                    }
                }
                Event::Retransmit(flow) => self.retransmit(flow, now),
            }
        }
    }

    /// Sends the packets that the hosts have produced since the last call.
    pub(crate) fn send_all<N: Node>(&mut self, now: Time, recorder: &mut Recorder<N>) {
        let mut packets = mem::take(&mut *self.wire.collect());
        for packet in packets.drain(..) {
            let Some((from, to)) = link_of(&packet).filter(|(_, to)| to.index() < self.hosts.len())
            else {
                recorder.stats.dropped_unknown_node += 1;
                continue;
            };
            if let Some(text) = describe(&packet) {
                recorder.message_sent(now, from, to, text);
            }
            match flow_of(&packet) {
                None => self.send_datagram(from, to, packet, now, recorder),
                Some(flow) => {
                    let state = self.flows.entry(flow).or_default();
                    let is_first = state.waiting.is_empty();
                    state.waiting.push_back(packet);
                    if is_first {
                        state.retransmit_after = RETRANSMIT_AFTER;
                        self.retransmit(flow, now);
                    }
                }
            }
        }
        // The next step reuses the allocation.
        *self.wire.packets.borrow_mut() = packets;
    }

    /// Discards what a node has sent since [`mark_crash`]. A connection cannot continue after such a
    /// gap, so it is reset.
    pub(crate) fn discard_after_crash(&self, node: NodeId) {
        let Some(mark) = self.wire.crash_mark.take() else { return };
        let mut packets = self.wire.collect();
        for mut packet in packets.split_off(mark) {
            match &mut packet.payload {
                _ if packet.src != ip(node) => {}
                Transport::Udp(_) => continue,
                Transport::Tcp(segment) => {
                    let flags = TcpFlags { rst: true, ..TcpFlags::default() };
                    (segment.flags, segment.payload) = (flags, Bytes::new());
                }
            }
            packets.push(packet);
        }
    }

    fn profile(&self, link: (NodeId, NodeId)) -> LinkProfile {
        self.special.get(&link).copied().unwrap_or(self.profile)
    }

    fn delay(&mut self, profile: &LinkProfile) -> Duration {
        let delay_ns = Delays::new(&profile.latency).draw(self.rng.next_u64());
        Duration::from_nanos(delay_ns).saturating_sub(self.half_step)
    }

    fn is_lost(&mut self, profile: &LinkProfile) -> bool {
        !profile.loss.is_never() && profile.loss.hits(self.rng.next_u64())
    }

    fn send_datagram<N: Node>(
        &mut self,
        from: NodeId,
        to: NodeId,
        packet: Packet,
        now: Time,
        recorder: &mut Recorder<N>,
    ) {
        if !self.links.connected(from, to) {
            recorder.stats.dropped_by_partition += 1;
            recorder.message_dropped(now, from, to, "the link is cut");
            return;
        }
        if self.clogged.contains(&(from, to)) {
            recorder.stats.clogged += 1;
            self.held.push((from, to, packet));
            return;
        }
        let profile = self.profile((from, to));
        if self.is_lost(&profile) {
            recorder.stats.dropped_by_loss += 1;
            recorder.message_dropped(now, from, to, "lost");
            return;
        }
        if !profile.duplication.is_never() && profile.duplication.hits(self.rng.next_u64()) {
            recorder.stats.duplicated += 1;
            let at = now + self.delay(&profile);
            self.schedule(at, Event::Arrival(packet.clone()));
        }
        let at = now + self.delay(&profile);
        self.schedule(at, Event::Arrival(packet));
    }

    /// Tries to send the waiting packets of a connection. If the link is cut or loses the first of
    /// them, they wait for the next attempt.
    fn retransmit(&mut self, flow: Flow, now: Time) {
        let (Some(from), Some(to)) = (node_at(flow.0.ip()), node_at(flow.1.ip())) else { return };
        let profile = self.profile((from, to));
        let passes = self.links.connected(from, to)
            && !self.clogged.contains(&(from, to))
            && !self.is_lost(&profile);
        let delay = if passes { self.delay(&profile) } else { Duration::ZERO };
        let Some(state) = self.flows.get_mut(&flow) else { return };
        if state.waiting.is_empty() {
            return;
        }
        if !passes {
            let next = now + state.retransmit_after;
            state.retransmit_after = (state.retransmit_after * 2).min(RETRANSMIT_AFTER_MAX);
            self.schedule(next, Event::Retransmit(flow));
            return;
        }
        let at = (now + delay).max(state.last_arrival);
        state.last_arrival = at;
        for packet in mem::take(&mut state.waiting) {
            self.schedule(at, Event::Arrival(packet));
        }
    }

    /// Ends the connections that a dead process has left behind. Otherwise its successor could not
    /// listen at the same port, because `turmoil-net` has no `SO_REUSEADDR`.
    pub(crate) fn reset_connections(&mut self, node: NodeId) {
        for entry in netstat(ip(node)).entries {
            let (Some(peer), Some(state)) = (entry.peer, entry.state) else { continue };
            if state == NetstatState::Listen {
                continue;
            }
            let flags = TcpFlags { rst: true, ..TcpFlags::default() };
            let (src_port, dst_port) = (peer.port(), entry.local.port());
            let segment = TcpSegment { src_port, dst_port, flags, ..empty_segment() };
            let (src, dst) = (peer.ip(), entry.local.ip());
            self.wire.guard.deliver(Packet { src, dst, ttl: 64, payload: Transport::Tcp(segment) });
        }
        // The sockets are removed when the host sends its packets.
        self.wire.collect();
    }
}

fn empty_segment() -> TcpSegment {
    let payload = Bytes::new();
    let flags = TcpFlags::default();
    TcpSegment { src_port: 0, dst_port: 0, seq: 0, ack: 0, flags, window: 0, payload }
}

/// Returns the node with this address. It may not exist.
pub(crate) fn node_at(address: IpAddr) -> Option<NodeId> {
    let IpAddr::V4(address) = address else { return None };
    let [10, high, middle, low] = address.octets() else { return None };
    let number = u32::from_be_bytes([0, high, middle, low]);
    Some(NodeId::from_index(number.checked_sub(1)? as usize))
}

fn link_of(packet: &Packet) -> Option<(NodeId, NodeId)> {
    Some((node_at(packet.src)?, node_at(packet.dst)?))
}

/// Returns the connection of a packet. Datagrams have none.
fn flow_of(packet: &Packet) -> Option<Flow> {
    let Transport::Tcp(segment) = &packet.payload else { return None };
    Some(((packet.src, segment.src_port).into(), (packet.dst, segment.dst_port).into()))
}

/// Whether the packet resets a connection that a listener has not accepted yet, because the client
/// has given up. After such a packet, `turmoil-net` 0.1 would never free the socket, and its port
/// would stay in use. Without the packet, it frees the socket when it frees the listener.
fn resets_handshake(packet: &Packet) -> bool {
    let Transport::Tcp(TcpSegment { src_port, dst_port, flags, .. }) = &packet.payload else {
        return false;
    };
    let client = Some(SocketAddr::new(packet.src, *src_port));
    flags.rst
        && netstat(packet.dst).entries.iter().any(|socket| {
            socket.state == Some(NetstatState::SynReceived)
                && (socket.peer, socket.local.port()) == (client, *dst_port)
        })
}

/// Returns a function that describes a packet for a trace. Packets that only acknowledge others
/// have no description.
fn describe(packet: &Packet) -> Option<impl Fn() -> String + use<>> {
    let (port, label, data) = match &packet.payload {
        Transport::Udp(UdpDatagram { dst_port, payload, .. }) => (*dst_port, "udp", payload),
        Transport::Tcp(TcpSegment { dst_port, payload, flags, .. }) => {
            let label = match flags {
                TcpFlags { rst: true, .. } => "reset",
                TcpFlags { syn: true, ack: false, .. } => "connect",
                TcpFlags { fin: true, .. } => "close",
                _ if payload.is_empty() => return None,
                _ => "tcp",
            };
            (*dst_port, label, payload)
        }
    };
    let data = data.clone();
    Some(move || match preview(&data) {
        Some(text) => format!("{label} :{port} {} bytes: {text}", data.len()),
        None if data.is_empty() => format!("{label} :{port}"),
        None => format!("{label} :{port} {} bytes", data.len()),
    })
}

/// Returns the beginning of the data, if it is text.
fn preview(data: &[u8]) -> Option<&str> {
    const CHARACTERS_MAX: usize = 80;
    let line = data.split(|byte| matches!(byte, b'\r' | b'\n')).next()?;
    let text = str::from_utf8(&line[..line.len().min(CHARACTERS_MAX)]).ok()?;
    (!text.is_empty() && !text.contains(char::is_control)).then_some(text)
}
