//! A DNS server for the names of hosts and services, like the one in a Docker network.

use crate::machine::names::Names;
use crate::machine::objects::ObjectId;
use crate::wire::dns::Lookup;
use domain::base::iana::{Class, Opcode, Rcode};
use domain::base::message_builder::{AnswerBuilder, PushError, StaticCompressor};
use domain::base::{Header, Message, MessageBuilder, Name, Rtype, Ttl};
use domain::rdata::{A, Ptr};
use splitbrain::{NodeId, Rng, Time};
use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

/// The owner can change the names at any time.
const TTL: Ttl = Ttl::from_secs(1);

/// The next server of a zone is asked after this time. Clients such as glibc wait for 5 seconds.
const UPSTREAM_TIMEOUT: Duration = Duration::from_secs(1);

/// Further queries are dropped.
const WAITING_MAX: usize = 10_000;

/// Further queries for zones fail. This also ends a loop between two servers.
const FORWARDED_MAX: usize = 1_000;

/// The limit of an answer over UDP without EDNS (RFC 1035, 4.2.1), and the limit of all answers.
const UDP_BYTES: u16 = 512;
const ANSWER_BYTES_MAX: u16 = 65_000;

/// The size of the record that says that the server knows EDNS.
const OPT_BYTES: u16 = 11;

type Target = StaticCompressor<Vec<u8>>;

/// How the server treats the queries of one host.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct DnsFault {
    /// A query waits this long before the server looks at it.
    pub(crate) delay: Duration,
    /// Whether the server answers `SERVFAIL`.
    pub(crate) fails: bool,
}

/// The sender or the receiver of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Peer {
    Udp(SocketAddr),
    Tcp(ObjectId),
}

#[derive(Clone)]
struct Query {
    host: NodeId,
    peer: Peer,
    bytes: Vec<u8>,
}

/// A query that the servers of its zone must answer.
#[derive(Clone)]
struct Forwarded {
    query: Query,
    zone: String,
    servers: Vec<SocketAddr>,
    asked: usize,
    /// When the next server is asked.
    due: Time,
}

#[derive(Clone)]
pub(crate) struct DnsServer {
    table: Table,
    /// The tables that replace it for some hosts.
    tables_for: BTreeMap<NodeId, Table>,
    /// The servers of each zone. The one that has answered last comes first.
    zones: BTreeMap<String, Vec<SocketAddr>>,
    faults: BTreeMap<NodeId, DnsFault>,
    /// By their time, and then by the number of their arrival.
    waiting: BTreeMap<(Time, u64), Query>,
    arrivals: u64,
    /// By the ID that the server has given them.
    forwarded: BTreeMap<u16, Forwarded>,
    last_id: u16,
    outbox: Vec<(Peer, Vec<u8>)>,
    pub(super) rng: Rng,
}

type Table = BTreeMap<String, Vec<NodeId>>;

fn table(names: impl IntoIterator<Item = (String, Vec<NodeId>)>) -> Table {
    let existing = names.into_iter().filter(|(_, hosts)| !hosts.is_empty());
    existing.map(|(name, hosts)| (normal(&name), hosts)).collect()
}

fn normal(name: &str) -> String {
    name.trim_matches('.').to_ascii_lowercase()
}

impl DnsServer {
    pub(super) fn new(rng: Rng) -> DnsServer {
        DnsServer {
            table: Table::new(),
            tables_for: BTreeMap::new(),
            zones: BTreeMap::new(),
            faults: BTreeMap::new(),
            waiting: BTreeMap::new(),
            arrivals: 0,
            forwarded: BTreeMap::new(),
            last_id: 0,
            outbox: Vec::new(),
            rng,
        }
    }

    /// Replaces all names. A name without hosts does not exist. The names of hosts are not added.
    pub(crate) fn set_names(&mut self, names: impl IntoIterator<Item = (String, Vec<NodeId>)>) {
        self.table = table(names);
    }

    /// Lets one host see these names, and no others.
    pub(crate) fn set_names_for(&mut self, host: NodeId, names: Table) {
        self.tables_for.insert(host, table(names));
    }

    /// Passes the queries for a zone such as `consul` to these servers over UDP, unless the table
    /// has the name. If no server answers, the client gets `SERVFAIL`.
    pub(crate) fn set_zone(&mut self, zone: &str, servers: Vec<SocketAddr>) {
        self.zones.insert(normal(zone), servers);
    }

    /// Sets how the queries of a host fare. The default value ends the fault.
    pub(crate) fn set_fault(&mut self, host: NodeId, fault: DnsFault) {
        self.faults.insert(host, fault);
    }

    /// Takes a message. Call [`poll`](DnsServer::poll) afterwards.
    pub(super) fn receive(&mut self, now: Time, host: NodeId, peer: Peer, bytes: Vec<u8>) {
        let Ok(message) = Message::from_slice(&bytes) else { return };
        if message.header().qr() {
            self.on_answer(now, peer, message.header(), bytes);
        } else if self.waiting.len() < WAITING_MAX {
            let delay = self.faults.get(&host).map_or(Duration::ZERO, |fault| fault.delay);
            self.arrivals += 1;
            self.waiting.insert((now + delay, self.arrivals), Query { host, peer, bytes });
        }
    }

    pub(super) fn owes_answer(&self, peer: Peer) -> bool {
        let forwarded = self.forwarded.values().map(|forwarded| &forwarded.query);
        self.waiting.values().chain(forwarded).any(|query| query.peer == peer)
    }

    /// When the server has something to do next.
    pub(super) fn next_at(&self) -> Option<Time> {
        let waiting = self.waiting.first_key_value().map(|((at, _), _)| *at);
        self.forwarded.values().map(|forwarded| forwarded.due).chain(waiting).min()
    }

    /// Does what is due, and returns the messages to send.
    pub(super) fn poll(&mut self, now: Time, names: &Names) -> Vec<(Peer, Vec<u8>)> {
        while let Some(entry) = self.waiting.first_entry().filter(|entry| entry.key().0 <= now) {
            let query = entry.remove();
            self.on_query(now, &query, names);
        }
        let due: Vec<_> =
            self.forwarded.extract_if(.., |_, forwarded| forwarded.due <= now).collect();
        for (id, forwarded) in due {
            self.ask_next(now, id, forwarded);
        }
        std::mem::take(&mut self.outbox)
    }

    fn on_query(&mut self, now: Time, query: &Query, names: &Names) {
        let name = match Lookup::parse(&query.bytes) {
            _ if self.faults.get(&query.host).is_some_and(|fault| fault.fails) => {
                return self.answer(query, Rcode::SERVFAIL, &[], None);
            }
            None => return self.answer(query, Rcode::FORMERR, &[], None),
            Some(lookup) => lookup.name(),
        };
        let is_in = |zone: &str| {
            name.strip_suffix(zone).is_some_and(|rest| rest.is_empty() || rest.ends_with('.'))
        };
        let zone =
            self.zones.iter().filter(|(zone, _)| is_in(zone)).max_by_key(|(zone, _)| zone.len());
        let address = |&host: &NodeId| names.addresses.ipv4(host);
        if let Some(hosts) = self.tables_for.get(&query.host).unwrap_or(&self.table).get(&name) {
            let mut hosts: Vec<Ipv4Addr> = hosts.iter().map(address).collect();
            self.rng.shuffle(&mut hosts);
            self.answer(query, Rcode::NOERROR, &hosts, None);
        } else if zone.is_some() && self.forwarded.len() >= FORWARDED_MAX {
            self.answer(query, Rcode::SERVFAIL, &[], None);
        } else if let Some((zone, servers)) = zone {
            while self.forwarded.contains_key(&self.last_id) {
                self.last_id = self.last_id.wrapping_add(1);
            }
            let (query, zone, servers) = (query.clone(), zone.clone(), servers.clone());
            self.forwarded
                .insert(self.last_id, Forwarded { query, zone, servers, asked: 0, due: now });
            self.last_id = self.last_id.wrapping_add(1);
        } else if let Some(host) = names.hosts().find(|host| reverse_name(address(host)) == name) {
            self.answer(query, Rcode::NOERROR, &[], Some(names.of(host)));
        } else {
            self.answer(query, Rcode::NXDOMAIN, &[], None);
        }
    }

    fn ask_next(&mut self, now: Time, id: u16, mut forwarded: Forwarded) {
        let server = forwarded.servers.get(forwarded.asked);
        let Some((&server, mut bytes)) = server.zip(upstream_query(&forwarded.query)) else {
            return self.answer(&forwarded.query, Rcode::SERVFAIL, &[], None);
        };
        Header::for_message_slice_mut(&mut bytes).set_id(id);
        self.outbox.push((Peer::Udp(server), bytes));
        (forwarded.asked, forwarded.due) = (forwarded.asked + 1, now + UPSTREAM_TIMEOUT);
        self.forwarded.insert(id, forwarded);
    }

    fn on_answer(&mut self, now: Time, peer: Peer, header: Header, mut bytes: Vec<u8>) {
        let Some(forwarded) = self.forwarded.get_mut(&header.id()) else { return };
        let mut asked = forwarded.servers[..forwarded.asked].iter();
        let Some(index) = asked.position(|&server| Peer::Udp(server) == peer) else { return };
        if ![Rcode::NOERROR, Rcode::NXDOMAIN].contains(&header.rcode()) {
            if index + 1 == forwarded.asked {
                forwarded.due = now;
            }
            return;
        }
        let Some(Forwarded { query, zone, .. }) = self.forwarded.remove(&header.id()) else {
            return;
        };
        if let Some(servers) = self.zones.get_mut(&zone) {
            let position = servers.iter().position(|&server| Peer::Udp(server) == peer);
            servers.rotate_left(position.unwrap_or(0));
        }
        // Resolvers ignore an empty answer from a server that does not offer recursion.
        let header = Header::for_message_slice_mut(&mut bytes);
        header.set_id(Header::for_message_slice(&query.bytes).id());
        header.set_ra(true);
        self.outbox.push((query.peer, bytes));
    }

    /// Sends the records of the type that the query asks for: the addresses of `hosts`, or `name`.
    fn answer(&mut self, query: &Query, code: Rcode, hosts: &[Ipv4Addr], name: Option<&str>) {
        self.outbox.extend(encode(query, code, hosts, name).map(|bytes| (query.peer, bytes)));
    }
}

fn reverse_name(address: Ipv4Addr) -> String {
    let [a, b, c, d] = address.octets();
    format!("{d}.{c}.{b}.{a}.in-addr.arpa")
}

/// A query that has come over TCP allows an answer of any size.
fn upstream_query(query: &Query) -> Option<Vec<u8>> {
    if matches!(query.peer, Peer::Udp(_)) {
        return Some(query.bytes.clone());
    }
    let lookup = Lookup::parse(&query.bytes)?;
    let mut builder = MessageBuilder::new_vec().question();
    *builder.header_mut() = lookup.message.header();
    builder.push(lookup.question).ok()?;
    let mut builder = builder.additional();
    builder
        .opt(|opt| {
            opt.set_udp_payload_size(ANSWER_BYTES_MAX);
            Ok(())
        })
        .ok()?;
    Some(builder.finish())
}

fn encode(query: &Query, code: Rcode, hosts: &[Ipv4Addr], name: Option<&str>) -> Option<Vec<u8>> {
    let message = Message::from_slice(&query.bytes).ok()?;
    let accepted_bytes = message.opt().map(|opt| opt.udp_payload_size());
    let limit = match query.peer {
        Peer::Udp(_) => accepted_bytes.unwrap_or(0).clamp(UDP_BYTES, ANSWER_BYTES_MAX),
        Peer::Tcp(_) => ANSWER_BYTES_MAX,
    };
    let mut builder = MessageBuilder::from_target(Target::new(Vec::new())).ok()?.question();
    let (asked, header) = (message.header(), builder.header_mut());
    header.set_id(asked.id());
    header.set_opcode(asked.opcode());
    header.set_rd(asked.rd());
    header.set_qr(true);
    header.set_ra(true);
    header.set_rcode(if asked.opcode() == Opcode::QUERY { code } else { Rcode::NOTIMP });
    let Ok(question) = message.sole_question() else { return Some(builder.finish().into_target()) };
    builder.push(question).ok()?;
    let mut builder: AnswerBuilder<Target> = builder.answer();
    builder.set_push_limit((limit - OPT_BYTES).into());
    let pushed: Result<(), PushError> = match (question.qtype(), name) {
        (Rtype::PTR | Rtype::ANY, Some(name)) => builder.push((
            question.qname(),
            Class::IN,
            TTL,
            Ptr::new(name.parse::<Name<Vec<u8>>>().ok()?),
        )),
        (Rtype::A | Rtype::ANY, _) => hosts
            .iter()
            .try_for_each(|&host| builder.push((question.qname(), Class::IN, TTL, A::new(host)))),
        _ => Ok(()),
    };
    builder.header_mut().set_tc(pushed.is_err());
    let mut builder = builder.additional();
    builder.clear_push_limit();
    if accepted_bytes.is_some() {
        builder
            .opt(|opt| {
                opt.set_udp_payload_size(ANSWER_BYTES_MAX);
                Ok(())
            })
            .ok()?;
    }
    Some(builder.finish().into_target())
}
