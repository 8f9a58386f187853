//! UDP, with broadcasts, multicasts, and the errors that ICMP reports.

use super::effect::Datagram;
use super::inbox::Message;
use super::ports::{Route, at_port, device_of};
use super::udp_options::Header;
use super::{
    Content, Control, Effect, Family, Happening, Incoming, Outgoing, Packet, Socket, SocketId,
    Stack, fail, options,
};
use crate::machine::net::address::{self, Address};
use crate::machine::net::interfaces::{self, ETHERNET, LOOPBACK};
use crate::machine::objects::{FAILED, READABLE};
use crate::machine::trace::tracee::{Errno, SysResult};
use bytes::Bytes;
use std::collections::{BTreeMap, VecDeque};
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

/// `UDP_MAX_SEGMENTS` of Linux 6.1.
const SEGMENTS_MAX: usize = 64;

/// A host sends another one six ICMP errors in a burst, and then one in each second.
const ICMP_INTERVAL: Duration = Duration::from_secs(1);
const ICMP_BURST: u32 = 6;

/// The size of the largest ICMP error, with its headers and those of the datagram.
const ERROR_BYTES_MAX: usize = 576;
const ERROR_BYTES_MAX_6: usize = 1280;

/// A multicast group on the interface with this index.
pub(super) type Membership = (IpAddr, i32);

/// With the number of their members.
pub(super) type Groups = BTreeMap<Membership, usize>;

#[derive(Clone, Default)]
pub(super) struct UdpEnd {
    pub(super) groups: Vec<Membership>,
    /// The datagram that `UDP_CORK` or `MSG_MORE` holds back.
    corked: Option<(Route, Header, Vec<u8>)>,
    /// For `MSG_ERRQUEUE`: the datagrams that were refused, with their destinations.
    pub(super) errors: VecDeque<(SocketAddr, Bytes)>,
}

/// What a receiver can learn about a datagram.
#[derive(Clone, Copy)]
pub(super) struct Envelope {
    pub(super) to: SocketAddr,
    /// The address from which an answer would come.
    pub(super) local: IpAddr,
    pub(super) device: i32,
    pub(super) class: u8,
    pub(super) hops: u8,
    pub(super) earlier_drops: u32,
    /// The size of the datagrams that `UDP_GRO` has joined.
    pub(super) segment_bytes: Option<u16>,
    batch: u64,
}

/// The size of the headers of IP and UDP.
fn header_bytes(to: SocketAddr) -> usize {
    if to.is_ipv4() { 28 } else { 48 }
}

impl Stack {
    fn bind_udp_to_any_port(&mut self, id: SocketId) -> SysResult<()> {
        if self.sockets[id].ip.has_port {
            return Ok(());
        }
        self.claim_port(id, 0).map_err(|_| Errno(libc::EAGAIN))
    }

    /// `None` is `AF_UNSPEC`. It also forgets the source address: `getaddrinfo` connects one socket
    /// to addresses of both families, and aborts if the source does not fit.
    pub(super) fn connect_udp(&mut self, id: SocketId, to: Option<SocketAddr>) -> SysResult<()> {
        let Some(to) = to else {
            if self.sockets[id].ip.requested.port() == 0 {
                self.release_port(id);
            }
            let ip = &mut self.sockets[id].ip;
            (ip.local, ip.remote) = (ip.requested, None);
            return Ok(());
        };
        self.bind_udp_to_any_port(id)?;
        // Programs connect to a public address to learn their own one. This sends nothing.
        let header = self.sockets[id].header(to, &[])?;
        let route = self.addresses(id, (header.source, header.device), to)?;
        let socket = &mut self.sockets[id];
        socket.check_broadcast(to)?;
        if socket.ip.local.ip().is_unspecified() {
            socket.ip.local.set_ip(route.source);
        }
        socket.ip.remote = Some(route.to);
        Ok(())
    }

    pub(super) fn send_udp(&mut self, id: SocketId, outgoing: &Outgoing<'_>) -> SysResult<Bytes> {
        self.bind_udp_to_any_port(id)?;
        if outgoing.length > usize::from(u16::MAX) {
            return fail(libc::EMSGSIZE);
        }
        if outgoing.has(libc::MSG_OOB) {
            return fail(libc::EOPNOTSUPP);
        }
        let (route, header, mut whole) = match self.sockets[id].udp.corked.take() {
            Some(corked) => corked,
            None => self.begin_datagram(id, outgoing)?,
        };
        let (length, headers) = (whole.len() + outgoing.length, header_bytes(route.to));
        let mtu = interfaces::mtu_bytes(self.device_towards(route, header));
        // The length in the header of IPv6 does not count that header.
        let length_max = usize::from(u16::MAX) - if route.to.is_ipv4() { headers } else { 8 };
        let must_fit = header.forbids_fragments && header.segment_bytes == 0;
        if length > length_max || must_fit && length + headers > mtu {
            return fail(libc::EMSGSIZE);
        }
        let socket = &mut self.sockets[id];
        socket.take_error()?;
        if socket.shutdown.writing {
            return fail(libc::EPIPE);
        }
        let bytes = outgoing.bytes(outgoing.length)?;
        whole.extend_from_slice(&bytes);
        socket.udp.corked = Some((route, header, whole));
        if !outgoing.has(libc::MSG_MORE) && !socket.options.is_on(options::UDP_CORK) {
            self.push_datagram(id)?;
        }
        Ok(bytes)
    }

    fn begin_datagram(
        &mut self,
        id: SocketId,
        outgoing: &Outgoing<'_>,
    ) -> SysResult<(Route, Header, Vec<u8>)> {
        let socket = &self.sockets[id];
        let to = match outgoing.to.and_then(|to| to.address.ip()) {
            Some(to) if to.port() == 0 => return fail(libc::EINVAL),
            Some(to) => to,
            None => socket.ip.remote.ok_or(Errno(libc::EDESTADDRREQ))?,
        };
        let header = socket.header(to, outgoing.control)?;
        socket.check_broadcast(to)?;
        Ok((self.route(id, (header.source, header.device), to)?, header, Vec::new()))
    }

    fn device_towards(&self, route: Route, header: Header) -> i32 {
        let is_local = route.host == Some(self.host) || route.source.is_loopback();
        if is_local || header.device == LOOPBACK { LOOPBACK } else { ETHERNET }
    }

    /// Sends the datagram that the socket holds, or the segments into which it is cut.
    pub(super) fn push_datagram(&mut self, id: SocketId) -> SysResult<()> {
        let Some((route, header, whole)) = self.sockets[id].udp.corked.take() else {
            return Ok(());
        };
        let (device, mut rest) = (self.device_towards(route, header), Bytes::from(whole));
        let size = usize::from(header.segment_bytes);
        let is_too_large =
            size.min(rest.len()) + header_bytes(route.to) > interfaces::mtu_bytes(device);
        if size > 0 && (is_too_large || rest.len() > size * SEGMENTS_MAX) {
            return fail(libc::EINVAL);
        }
        self.counter += 1;
        let from = SocketAddr::new(route.source, self.sockets[id].ip.local.port());
        let (to, Header { class, hops, .. }) = (route.to, header);
        let device = if route.host.is_some() { device_of(to.ip()) } else { device };
        loop {
            let bytes = rest.split_to(if size == 0 { rest.len() } else { size.min(rest.len()) });
            if let Some(host) = route.host {
                let (from, to) = ((self.host, from.port()), (host, to.port()));
                self.tell(id, || Happening::DatagramSent { from, to, bytes: bytes.clone() });
            }
            let content =
                Content::Datagram(Datagram { bytes, class, hops, device, batch: self.counter });
            if route.host.is_some() {
                self.emit((from, to), content, None);
            } else {
                let packet = Packet { from, to, content };
                if header.loops || device == LOOPBACK {
                    self.loopback.push_back(packet.clone());
                }
                if device != LOOPBACK && hops > 0 {
                    self.effects.push(Effect::Transmit(None, packet, None));
                }
            }
            if rest.is_empty() {
                return Ok(());
            }
        }
    }

    /// Returns whether a broadcast or a multicast from another host reaches this one.
    pub(crate) fn listens_to(&self, ip: IpAddr) -> bool {
        self.is_member((ip, ETHERNET))
    }

    fn is_member(&self, membership @ (ip, _): Membership) -> bool {
        address::is_for_all(ip) || self.groups.contains_key(&membership)
    }

    pub(super) fn on_datagram(&mut self, from: SocketAddr, to: SocketAddr, datagram: &Datagram) {
        let membership = (to.ip(), datagram.device);
        if address::is_for_many(to.ip()) {
            let wants = |&id: &SocketId| self.sockets[id].wants(from, membership);
            let receivers = at_port(&self.ports.udp, to.port()).filter(wants);
            for id in receivers.filter(|_| self.is_member(membership)).collect::<Vec<_>>() {
                self.deliver(id, (from, to), datagram);
            }
        } else if let Some(id) = self.choose(&self.ports.udp, (from, to), datagram.device) {
            self.deliver(id, (from, to), datagram);
        } else if self.may_send_error(from.ip()) {
            let most = if to.is_ipv4() { ERROR_BYTES_MAX } else { ERROR_BYTES_MAX_6 };
            let quoted =
                datagram.bytes.slice(..datagram.bytes.len().min(most - 2 * header_bytes(to)));
            self.emit((to, from), Content::PortUnreachable(quoted), None);
        }
    }

    fn may_send_error(&mut self, to: IpAddr) -> bool {
        let Some(host) = self.host_of(to).filter(|&host| host != self.host) else { return true };
        let free_at = self.icmp_limits.entry(host).or_insert(self.now);
        let is_allowed = free_at.since(self.now) <= ICMP_INTERVAL * (ICMP_BURST - 1);
        if is_allowed {
            *free_at = self.now.max(*free_at) + ICMP_INTERVAL;
        }
        is_allowed
    }

    fn deliver(&mut self, id: SocketId, (from, to): (SocketAddr, SocketAddr), datagram: &Datagram) {
        let Datagram { ref bytes, class, hops, device, batch } = *datagram;
        let socket = &mut self.sockets[id];
        let (from, inbox) = (Some(Address::Ip(from)), &mut socket.inbox);
        if inbox.charged_bytes > socket.options.receive_buffer_bytes() {
            inbox.drops += 1;
            return;
        }
        if socket.options.is_on(options::UDP_GRO)
            && let Some(last) = inbox.messages.back_mut()
            && let Some(envelope) = &mut last.envelope
            && (envelope.batch, &last.from, last.at) == (batch, &from, self.now)
            && let size = envelope.segment_bytes.map_or(last.bytes.len(), usize::from)
            && (1..=size).contains(&bytes.len())
            && last.bytes.len().is_multiple_of(size)
            && last.bytes.len() < size * SEGMENTS_MAX
            && u16::try_from(last.bytes.len() + bytes.len()).is_ok()
        {
            envelope.segment_bytes = Some(size as u16);
            last.bytes = [&last.bytes[..], &bytes[..]].concat().into();
            last.charge_bytes += bytes.len();
            inbox.charged_bytes += bytes.len();
        } else {
            let local = match to.ip() {
                ip if !address::is_for_many(ip) => ip,
                _ if device == LOOPBACK => std::net::Ipv4Addr::LOCALHOST.into(),
                ip => self.addresses.source(self.host, ip),
            };
            let (earlier_drops, segment_bytes) = (inbox.drops, None);
            let envelope = Some(Envelope {
                to,
                local,
                device,
                class,
                hops,
                earlier_drops,
                segment_bytes,
                batch,
            });
            inbox.push(Message { envelope, ..Message::new(bytes.clone(), from, self.now) });
        }
        self.tell(id, || Happening::DatagramReceived(bytes.clone()));
        self.notify(id, READABLE);
    }

    /// Only a connected socket learns of the error, unless it has `IP_RECVERR`.
    pub(super) fn on_port_unreachable(&mut self, from: SocketAddr, to: SocketAddr, bytes: Bytes) {
        let Some(id) = self.choose(&self.ports.udp, (from, to), device_of(to.ip())) else { return };
        let socket = &mut self.sockets[id];
        let option = if from.is_ipv4() { options::QUEUE_ERRORS } else { options::QUEUE_ERRORS_6 };
        if !socket.options.is_on(option) && socket.ip.remote.is_none() {
            return;
        }
        let capacity = socket.options.receive_buffer_bytes() / super::inbox::charge_bytes(0);
        if socket.options.is_on(option) && socket.udp.errors.len() < capacity {
            socket.udp.errors.push_back((from, bytes));
        }
        socket.error = libc::ECONNREFUSED;
        self.notify(id, FAILED);
    }

    pub(super) fn leave_all_groups(&mut self, id: SocketId) {
        while let Some(&membership) = self.sockets[id].udp.groups.last() {
            self.leave_group(id, membership);
        }
    }

    pub(super) fn leave_group(&mut self, id: SocketId, membership: Membership) {
        self.sockets[id].udp.groups.retain(|other| *other != membership);
        self.groups.entry(membership).and_modify(|members| *members -= 1);
        self.groups.retain(|_, members| *members > 0);
    }
}

impl Socket {
    fn check_broadcast(&self, to: SocketAddr) -> SysResult<()> {
        let is_denied = address::is_broadcast(to.ip()) && !self.options.is_on(options::BROADCAST);
        if is_denied { fail(libc::EACCES) } else { Ok(()) }
    }

    /// By default, a socket also gets the groups that other sockets of its host have joined.
    fn wants(&self, from: SocketAddr, membership @ (ip, device): Membership) -> bool {
        let all = if ip.is_ipv4() { options::ALL_GROUPS } else { options::ALL_GROUPS_6 };
        self.covers(ip)
            && self.uses_device(device)
            && self.ip.remote.is_none_or(|remote| remote == from)
            && (!ip.is_multicast()
                || self.options.is_on(all)
                || self.udp.groups.contains(&membership))
    }

    /// Returns a refused datagram with its `sock_extended_err`.
    pub(super) fn receive_error(&mut self, limit: usize) -> SysResult<Incoming> {
        let (to, bytes) = self.udp.errors.pop_front().ok_or(Errno(libc::EAGAIN))?;
        self.error = if self.udp.errors.is_empty() { 0 } else { libc::ECONNREFUSED };
        // The origin, and the type and the code of "port unreachable".
        let icmp = if to.is_ipv4() { [2, 3, 3, 0] } else { [3, 1, 4, 0] };
        let offender = Address::encode(Some(&Address::Ip((to.ip(), 0).into())), self.family);
        let error = [&libc::ECONNREFUSED.to_le_bytes()[..], &icmp, &[0; 8], &offender].concat();
        let (level, kind) = if self.family == Family::Ipv4 {
            options::QUEUE_ERRORS
        } else {
            options::QUEUE_ERRORS_6
        };
        let length = bytes.len().min(limit);
        Ok(Incoming {
            bytes: bytes[..length].to_vec(),
            length,
            flags: libc::MSG_ERRQUEUE | if length < bytes.len() { libc::MSG_TRUNC } else { 0 },
            from: Some(Address::Ip(to)),
            control: vec![Control::raw(level, kind, &error)],
            may_continue: false,
        })
    }
}
