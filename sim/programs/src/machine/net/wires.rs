//! Carries packets between hosts, with the delays and faults of the kernel's network.

use super::stack::{Content, Flow, Packet};
use super::stories::Stories;
use super::tcp::{Body, Segment};
use crate::machine::timers::Timer;
use crate::machine::{Action, Machine};
use crate::quirks::Quirk;
use crate::wire::{Decoded, Side};
use splitbrain::engine::parts::{Delivery, Network, SpecialEffect};
use splitbrain::world::{CrashPoint, TraceKind};
use splitbrain::{LinkProfile, LinkSet, Links, NodeId, Purpose, Rng, Seed, Time};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

/// The size of the headers of Ethernet, IP and TCP, for links with a limited capacity.
const HEADER_BYTES: usize = 66;

/// The shortest delay. Without any, two hosts could exchange packets forever at one instant. It is
/// also about the time of one segment at 1 Gbit/s.
const DELAY_MIN_NS: u64 = 10_000;

const BURSTS: Purpose = Purpose::User(51);

#[derive(Clone)]
pub(crate) struct Flight {
    from: NodeId,
    to: NodeId,
    packet: Packet,
    /// Whether it is a message for the statistics and the faults of links. Acknowledgements and
    /// probes are none, and neither is the rest of a packet that has begun to arrive.
    is_message: bool,
    /// The messages that the trace shows for it, if the machine records one.
    words: Vec<Rc<str>>,
    sent_at: Time,
}

#[derive(Clone)]
pub(crate) struct Wires {
    network: Network,
    links: Links,
    /// The packets on clogged links, each with the delay that it still needs.
    held: Vec<(Flight, u64)>,
    /// The delay of the last message between two hosts, in either direction.
    delays_ns: BTreeMap<(NodeId, NodeId), u64>,
    /// Decides which segments of a packet arrive together.
    bursts: Rng,
    pub(super) stories: Stories,
}

impl Wires {
    pub(crate) fn new(seed: Seed, hosts: usize, profile: &LinkProfile) -> Wires {
        Wires {
            network: Network::new(seed, hosts, profile),
            links: Links::all_connected(hosts),
            held: Vec::new(),
            delays_ns: BTreeMap::new(),
            bursts: seed.stream(BURSTS),
            stories: Stories::default(),
        }
    }

    pub(crate) fn reseed(&mut self, seed: Seed) {
        self.network.reseed(seed);
        self.bursts = seed.stream(BURSTS);
    }
}

impl Machine {
    /// The links that partitions have cut.
    pub fn links(&self) -> &Links {
        &self.wires.links
    }

    /// The delays, losses and capacities of the links.
    pub fn network(&mut self) -> &mut Network {
        &mut self.wires.network
    }

    fn existing(&self, links: &LinkSet) -> Vec<(NodeId, NodeId)> {
        links.iter().filter(|(from, to)| from.index().max(to.index()) < self.hosts.len()).collect()
    }

    /// Cuts links. Returns the receivers of the packets that were lost in flight.
    pub fn cut(&mut self, cuts: &LinkSet, cut_in_flight: bool) -> Vec<NodeId> {
        for (from, to) in self.existing(cuts) {
            self.wires.links.cut(from, to);
        }
        let is_lost = |flight: &Flight| cut_in_flight && cuts.contains(flight.from, flight.to);
        let mut lost = self.timers.take_flights(is_lost);
        lost.extend(
            self.wires.held.extract_if(.., |(flight, _)| is_lost(flight)).map(|held| held.0),
        );
        lost.retain(|flight| flight.is_message);
        for flight in &lost {
            self.stats.dropped_by_partition += 1;
            self.lose(flight, "cut in flight");
        }
        lost.iter().map(|flight| flight.to).collect()
    }

    /// Reverts one cut of these links.
    pub fn mend(&mut self, cuts: &LinkSet) {
        for (from, to) in self.existing(cuts) {
            self.wires.links.mend(from, to);
        }
    }

    /// Adds a fault that makes these links hold their packets if `more` is true. Otherwise, removes
    /// one.
    pub fn clog(&mut self, links: &LinkSet, more: bool) {
        for (from, to) in self.existing(links) {
            if self.wires.network.clog(from, to, more) {
                let is_free = |held: &mut (Flight, u64)| (held.0.from, held.0.to) == (from, to);
                let free: Vec<_> = self.wires.held.extract_if(.., is_free).collect();
                for (flight, delay_ns) in free {
                    self.schedule_arrival(flight, delay_ns);
                }
            }
        }
    }

    /// Resets the established connections that use one of these links in either direction. Both ends
    /// learn it at once, even in a partition. Returns the number of connections.
    pub(crate) fn reset_connections(&mut self, links: &LinkSet) -> usize {
        let mut connections = BTreeSet::new();
        for host in (0..self.hosts.len()).map(NodeId::from_index) {
            let is_hit = |peer| links.contains(host, peer) || links.contains(peer, host);
            connections.extend(self.with_stack(host, |stack| stack.reset_connections(is_hit)));
        }
        connections.len()
    }

    /// Sends a packet to another host.
    pub(super) fn transmit(&mut self, link: (NodeId, NodeId), packet: Packet, flow: Option<Flow>) {
        let (from, to) = link;
        if !self.hosts[from.index()].is_on {
            return;
        }
        let (is_message, payload_bytes, is_new_data) = match &packet.content {
            Content::Segment(Segment { body, is_repeated, .. }) => match body {
                Body::Ack(_) | Body::Probe => (false, 0, false),
                Body::Data(data) => {
                    (true, data.piece.bytes.len(), !is_repeated && !data.piece.is_fin())
                }
                _ => (true, 0, false),
            },
            Content::Datagram(datagram) => {
                self.ledger.add_route(link, packet.to.port());
                (true, datagram.bytes.len(), true)
            }
            Content::PortUnreachable(bytes) => (true, bytes.len(), false),
        };
        if self.observes_link(link) {
            let action = self.action(&packet, flow);
            self.report(from, |_| action);
        }
        let words = if self.is_tracing() { self.words(&packet, flow) } else { Vec::new() };
        let flight = Flight { from, to, packet, is_message, words, sent_at: self.now };
        if is_message {
            self.send_message(flight, payload_bytes);
        } else if self.wires.links.connected(from, to) {
            let delay_ns = self.wires.delays_ns.get(&(from.min(to), from.max(to)));
            self.schedule_arrival(flight, delay_ns.copied().unwrap_or(0));
        }
        if is_new_data {
            self.reach(from, CrashPoint::AfterSend);
        }
    }

    /// The data of TCP is no action here, because each write is one.
    fn action(
        &mut self,
        Packet { from, to, content }: &Packet,
        flow: Option<Flow>,
    ) -> Option<Action> {
        let body = match content {
            Content::Datagram(datagram) => {
                // An answer goes to a port that the kernel has chosen, which is a high one.
                let (port, bytes) = (from.port().min(to.port()), &datagram.bytes);
                return Some(self.sent(port, &Decoded::datagram(bytes), bytes));
            }
            Content::Segment(Segment { body, is_repeated: false, .. }) => body,
            _ => return None,
        };
        let port = if flow?.side == Side::Server { from.port() } else { to.port() };
        match body {
            Body::SynAck(_) => Some(Action::Accepted { port }),
            Body::Data(data) if !data.piece.is_fin() => None,
            Body::Data(_) | Body::Reset(_) => {
                self.wires.stories.close(flow?).then_some(Action::Closed { port })
            }
            _ => None,
        }
    }

    fn words(&self, packet: &Packet, flow: Option<Flow>) -> Vec<Rc<str>> {
        let text = match &packet.content {
            Content::Datagram(datagram) => Decoded::datagram(&datagram.bytes).text,
            Content::PortUnreachable(_) => format!("ICMP port {} unreachable", packet.from.port()),
            Content::Segment(segment) => match &segment.body {
                Body::Ack(_) | Body::Probe => return Vec::new(),
                Body::Syn(_) => format!("SYN port {}", packet.to.port()),
                Body::SynAck(_) => "SYN-ACK".to_owned(),
                Body::Reset(_) => "RST".to_owned(),
                Body::Data(data) if data.piece.is_fin() => "FIN".to_owned(),
                Body::Data(data) => {
                    let begun = flow.map(|flow| self.wires.stories.messages_in(flow, &data.piece));
                    let begun = begun.unwrap_or_default();
                    if !begun.is_empty() || !segment.is_repeated {
                        return begun;
                    }
                    format!("rest ({} bytes)", data.piece.bytes.len())
                }
            },
        };
        vec![text.into()]
    }

    fn send_message(&mut self, flight: Flight, payload_bytes: usize) {
        let Flight { from, to, .. } = flight;
        self.stats.messages_sent += 1;
        for words in &flight.words {
            self.trace(None, || TraceKind::Send { from, to, message: words.to_string() });
        }
        if !self.wires.links.connected(from, to) {
            self.stats.dropped_by_partition += 1;
            return self.lose(&flight, "partition");
        }
        let network = &mut self.wires.network;
        let Delivery::Delivered { delay_ns, copy_delay_ns } =
            network.next_delivery(from, to, self.now)
        else {
            self.stats.dropped_by_loss += 1;
            return self.lose(&flight, "lost");
        };
        self.wires.delays_ns.insert((from.min(to), from.max(to)), delay_ns);
        let effect = if network.has_special_links() {
            network.special_effect(from, to, self.now, HEADER_BYTES + payload_bytes)
        } else {
            SpecialEffect::Delayed { wait_ns: 0 }
        };
        match effect {
            SpecialEffect::LostInBurst => {
                self.stats.dropped_by_loss += 1;
                self.stats.dropped_in_bursts += 1;
                self.lose(&flight, "lost in a burst");
            }
            SpecialEffect::Overflow => {
                self.stats.dropped_by_overflow += 1;
                self.lose(&flight, "the queue of the link is full");
            }
            SpecialEffect::Clogged { wait_ns } => {
                self.stats.clogged += 1;
                self.wires.held.push((flight, wait_ns + delay_ns));
            }
            SpecialEffect::Delayed { wait_ns } => {
                // TCP hides duplicates from programs.
                if let (Some(delay_ns), Content::Datagram(_)) =
                    (copy_delay_ns, &flight.packet.content)
                {
                    self.stats.duplicated += 1;
                    self.schedule_arrival(flight.clone(), wait_ns + delay_ns);
                }
                self.schedule_arrival(flight, wait_ns + delay_ns);
            }
        }
    }

    fn schedule_arrival(&mut self, flight: Flight, delay_ns: u64) {
        let delay = Duration::from_nanos(delay_ns.max(DELAY_MIN_NS));
        self.timers.set(self.now + delay, Timer::Arrival(Box::new(flight)));
    }

    fn lose(&mut self, flight: &Flight, why: &'static str) {
        let Flight { from, to, sent_at, .. } = *flight;
        for _ in &flight.words {
            self.trace(Some(sent_at), || TraceKind::Drop { from, to, why });
        }
    }

    pub(crate) fn arrive(&mut self, mut flight: Flight) {
        let Flight { from, to, sent_at, is_message, .. } = flight;
        if !self.hosts[to.index()].is_on {
            self.stats.dropped_at_dead_node += u64::from(is_message);
            return self.lose(&flight, "the receiver is down");
        }
        self.stats.messages_delivered += u64::from(is_message);
        for words in std::mem::take(&mut flight.words) {
            self.trace(Some(sent_at), || TraceKind::Deliver {
                from,
                to,
                message: words.to_string(),
            });
        }
        if let Some(packet) = self.split_off_rest(&mut flight.packet) {
            let rest = Flight { packet, is_message: false, words: Vec::new(), ..flight };
            self.schedule_arrival(rest, DELAY_MIN_NS);
        }
        self.with_stack(to, |stack| stack.on_packet(flight.packet));
    }

    /// A real host gets the segments of a packet one by one, and joins those that it finds at once.
    /// So each packet with several segments is cut with a chance of one half, and its rest again.
    fn split_off_rest(&mut self, packet: &mut Packet) -> Option<Packet> {
        let Content::Segment(Segment { body: Body::Data(data), sender, receiver, is_repeated }) =
            &mut packet.content
        else {
            return None;
        };
        let (length, bursts) = (data.piece.bytes.len(), &mut self.wires.bursts);
        let mut count = self.quirks.shorten(Quirk::ShortReads, length);
        if count == length && length > data.segment_bytes && bursts.below(2) == 0 {
            count = data.segment_bytes * (1 + bursts.index((length - 1) / data.segment_bytes));
        }
        let body = Body::Data((count < length).then(|| data.split_off(count))?);
        let rest =
            Segment { sender: *sender, receiver: *receiver, is_repeated: *is_repeated, body };
        Some(Packet { content: Content::Segment(rest), ..*packet })
    }
}
