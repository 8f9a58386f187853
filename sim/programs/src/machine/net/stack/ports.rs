//! The ports of TCP and UDP: who may bind them, who gets their packets, and where packets go.

use super::options::{self, Key};
use super::{Content, Effect, Family, Flow, Packet, Protocol, Socket, SocketId, Stack, fail};
use crate::machine::host::FIRST_DYNAMIC_PORT;
use crate::machine::net::address;
use crate::machine::net::interfaces::{ETHERNET, LOOPBACK};
use crate::machine::net::tcp::State;
use crate::machine::trace::tracee::{Errno, SysResult};
use splitbrain::NodeId;
use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// The size of `net.ipv4.ip_local_port_range`.
const DYNAMIC_PORTS: u32 = 28_232;

#[derive(Clone, Copy)]
pub(super) struct IpEnd {
    /// An IPv4 address is stored as such, even in an IPv6 socket.
    pub(super) local: SocketAddr,
    pub(super) remote: Option<SocketAddr>,
    /// The argument of `bind`. The end of a connection only keeps what it has named.
    pub(super) requested: SocketAddr,
    /// Whether the socket occupies the port of `local`.
    pub(super) has_port: bool,
}

impl IpEnd {
    pub(super) fn new(family: Family) -> IpEnd {
        let any: IpAddr = match family {
            Family::Ipv6 => Ipv6Addr::UNSPECIFIED.into(),
            _ => Ipv4Addr::UNSPECIFIED.into(),
        };
        IpEnd { local: (any, 0).into(), remote: None, requested: (any, 0).into(), has_port: false }
    }
}

#[derive(Clone)]
pub(super) struct Ports {
    tcp: BTreeSet<(u16, SocketId)>,
    pub(super) udp: BTreeSet<(u16, SocketId)>,
    pub(super) listeners: BTreeSet<(u16, SocketId)>,
    /// How many dynamic ports were tried.
    tried: u32,
    key: u64,
}

impl Ports {
    pub(super) fn new(key: u64) -> Ports {
        let [tcp, udp, listeners] = Default::default();
        Ports { tcp, udp, listeners, tried: 0, key }
    }

    fn of(&self, protocol: Protocol) -> &BTreeSet<(u16, SocketId)> {
        if protocol == Protocol::Tcp { &self.tcp } else { &self.udp }
    }

    fn of_mut(&mut self, protocol: Protocol) -> &mut BTreeSet<(u16, SocketId)> {
        if protocol == Protocol::Tcp { &mut self.tcp } else { &mut self.udp }
    }
}

pub(super) fn at_port(
    table: &BTreeSet<(u16, SocketId)>,
    port: u16,
) -> impl Iterator<Item = SocketId> {
    table.range((port, SocketId::FIRST)..).take_while(move |it| it.0 == port).map(|it| it.1)
}

/// The way of a packet.
#[derive(Clone, Copy)]
pub(super) struct Route {
    pub(super) source: IpAddr,
    pub(super) to: SocketAddr,
    /// `None` for a broadcast or a multicast.
    pub(super) host: Option<NodeId>,
}

impl Socket {
    /// Returns whether packets for this address can belong to the socket.
    pub(super) fn covers(&self, ip: IpAddr) -> bool {
        let own = self.ip.local.ip();
        let is_dual = own.is_ipv6() && !self.options.is_on(options::ONLY_IPV6);
        own == ip || own.is_unspecified() && (own.is_ipv4() == ip.is_ipv4() || is_dual)
    }

    pub(super) fn uses_device(&self, device: i32) -> bool {
        [0, device].contains(&self.options.get(options::DEVICE))
    }

    fn conflicts_with(&self, other: &Socket) -> bool {
        let both = |option: Key| self.options.is_on(option) && other.options.is_on(option);
        let device = other.options.get(options::DEVICE);
        let is_shared =
            both(options::REUSE_PORT) || both(options::REUSE_ADDRESS) && other.listener.is_none();
        (self.covers(other.ip.local.ip()) || other.covers(self.ip.local.ip()))
            && (device == 0 || self.uses_device(device))
            && !is_shared
    }
}

impl Stack {
    pub(super) fn host_of(&self, ip: IpAddr) -> Option<NodeId> {
        self.addresses.route(self.host, ip)
    }

    pub(super) fn is_own(&self, ip: IpAddr) -> bool {
        self.host_of(ip) == Some(self.host)
    }

    pub(super) fn bind_port(&mut self, id: SocketId, local: SocketAddr) -> SysResult<()> {
        let (socket, ip) = (&self.sockets[id], local.ip());
        let is_free =
            socket.options.is_on(options::FREE_BIND) || socket.options.is_on(options::FREE_BIND_6);
        if !self.is_own(ip) && !address::is_for_many(ip) && !is_free {
            return fail(libc::EADDRNOTAVAIL);
        }
        if socket.tcp_state() == State::TimeWait {
            self.detach_connection(id);
        }
        let socket = &mut self.sockets[id];
        let is_bound = socket.ip.has_port || !socket.tcp_state().is_over();
        if is_bound || ip.is_ipv4() && socket.options.is_on(options::ONLY_IPV6) {
            return fail(libc::EINVAL);
        }
        let mut old = socket.ip;
        socket.ip = IpEnd { local, requested: local, ..old };
        if local.port() == 0 && socket.options.is_on(options::BIND_WITHOUT_PORT) {
            return Ok(());
        }
        old.local.set_ip(IpEnd::new(socket.family).local.ip());
        self.claim_port(id, local.port()).inspect_err(|_| self.sockets[id].ip = old)
    }

    /// Takes a port for the local address of a socket. 0 stands for any port that is free.
    pub(super) fn claim_port(&mut self, id: SocketId, port: u16) -> SysResult<()> {
        let protocol = self.sockets[id].protocol;
        let port = if port == 0 {
            let is_free =
                |stack: &Stack, port| at_port(stack.ports.of(protocol), port).count() == 0;
            self.find_dynamic_port(is_free)
        } else {
            let mut others = at_port(self.ports.of(protocol), port).filter(|&other| other != id);
            let conflicts = |other| self.sockets[id].conflicts_with(&self.sockets[other]);
            (!others.any(conflicts)).then_some(port)
        };
        self.occupy_port(id, port.ok_or(Errno(libc::EADDRINUSE))?);
        Ok(())
    }

    /// Takes a port for a connection. Connections to different peers can have the same one.
    pub(super) fn claim_port_towards(&mut self, id: SocketId, route: Route) -> SysResult<()> {
        let is_free = |stack: &Stack, port| {
            let is_client = |other| stack.sockets[other].tcp.shares_port;
            at_port(&stack.ports.tcp, port).all(is_client)
                && stack.is_unused((route.source, port).into(), route.to)
        };
        let port = self.find_dynamic_port(is_free).ok_or(Errno(libc::EADDRNOTAVAIL))?;
        self.sockets[id].tcp.shares_port = true;
        self.occupy_port(id, port);
        Ok(())
    }

    fn find_dynamic_port(&mut self, is_free: impl Fn(&Stack, u16) -> bool) -> Option<u16> {
        (0..DYNAMIC_PORTS).find_map(|_| {
            self.ports.tried = (self.ports.tried + 1) % DYNAMIC_PORTS;
            Some(FIRST_DYNAMIC_PORT + self.ports.tried as u16).filter(|&port| is_free(self, port))
        })
    }

    pub(super) fn occupy_port(&mut self, id: SocketId, port: u16) {
        let socket = &mut self.sockets[id];
        socket.ip.local.set_port(port);
        socket.ip.has_port = true;
        self.ports.of_mut(socket.protocol).insert((port, id));
    }

    pub(super) fn release_port(&mut self, id: SocketId) {
        let socket = &mut self.sockets[id];
        if std::mem::take(&mut socket.ip.has_port) {
            socket.tcp.shares_port = false;
            self.ports.of_mut(socket.protocol).remove(&(socket.ip.local.port(), id));
        }
    }

    /// Chooses the socket that fits a packet best. Among equals, the newest wins, unless they have
    /// `SO_REUSEPORT`: then each peer always reaches the same one.
    pub(super) fn choose(
        &self,
        table: &BTreeSet<(u16, SocketId)>,
        (from, to): (SocketAddr, SocketAddr),
        device: i32,
    ) -> Option<SocketId> {
        let score = |id: SocketId| {
            let socket = &self.sockets[id];
            let remote = socket.ip.remote.filter(|_| socket.protocol == Protocol::Udp);
            let fits = socket.covers(to.ip()) && remote.is_none_or(|remote| remote == from);
            (fits && socket.uses_device(device)).then(|| {
                let has_device = socket.options.is_on(options::DEVICE);
                let is_exact = socket.ip.local.ip() == to.ip();
                (is_exact, remote.is_some(), has_device, socket.family == Family::Ipv4)
            })
        };
        let best = at_port(table, to.port()).filter_map(score).max()?;
        let equals: Vec<_> =
            at_port(table, to.port()).filter(|&id| score(id) == Some(best)).collect();
        let newest = *equals.last()?;
        if equals.len() == 1 || !self.sockets[newest].options.is_on(options::REUSE_PORT) {
            return Some(newest);
        }
        let hash = xxh3_64_with_seed(from.to_string().as_bytes(), self.ports.key);
        Some(equals[hash as usize % equals.len()])
    }

    /// Completes the addresses of a packet. `source` is the address that the socket has chosen, and
    /// `device` the index of its interface or 0.
    pub(super) fn addresses(
        &self,
        id: SocketId,
        (source, device): (IpAddr, i32),
        mut to: SocketAddr,
    ) -> SysResult<Route> {
        let is_chosen = !source.is_unspecified() && !address::is_for_many(source);
        if to.is_ipv4() && self.sockets[id].options.is_on(options::ONLY_IPV6) {
            return fail(libc::ENETUNREACH);
        }
        if source.is_ipv4() != to.is_ipv4() && (source.is_ipv4() || is_chosen) {
            return fail(if source.is_ipv4() { libc::EAFNOSUPPORT } else { libc::ENETUNREACH });
        }
        let default = match to.ip() {
            IpAddr::V4(_) if device == LOOPBACK => Ipv4Addr::LOCALHOST.into(),
            IpAddr::V6(_) if device == LOOPBACK => Ipv6Addr::LOCALHOST.into(),
            ip => self.addresses.source(self.host, ip),
        };
        let source = if is_chosen { source } else { default };
        if to.ip().is_unspecified() {
            to.set_ip(source);
        }
        Ok(Route { source, to, host: None })
    }

    /// Like [`addresses`](Stack::addresses), for a packet that must be able to leave.
    pub(super) fn route(
        &mut self,
        id: SocketId,
        origin @ (_, device): (IpAddr, i32),
        to: SocketAddr,
    ) -> SysResult<Route> {
        let route = self.addresses(id, origin, to)?;
        if !self.is_own(route.source) {
            return fail(libc::ENETUNREACH);
        }
        if address::is_for_many(route.to.ip()) {
            return Ok(route);
        }
        match self.host_of(route.to.ip()) {
            Some(host) if host == self.host => Ok(Route { host: Some(host), ..route }),
            Some(_) if device == LOOPBACK => fail(libc::ENETUNREACH),
            _ if route.source.is_loopback() && device != LOOPBACK => fail(libc::EINVAL),
            Some(host) => Ok(Route { host: Some(host), ..route }),
            None => {
                self.effects.push(Effect::Unreachable(to));
                fail(libc::ENETUNREACH)
            }
        }
    }

    /// Sends a packet to one host.
    pub(super) fn emit(
        &mut self,
        (from, to): (SocketAddr, SocketAddr),
        content: Content,
        flow: Option<Flow>,
    ) {
        let packet = Packet { from, to, content };
        match self.host_of(to.ip()) {
            Some(host) if host == self.host => self.loopback.push_back(packet),
            Some(host) => self.effects.push(Effect::Transmit(Some(host), packet, flow)),
            None => {}
        }
    }
}

/// The index of the interface with this address.
pub(super) fn device_of(ip: IpAddr) -> i32 {
    if ip.is_loopback() { LOOPBACK } else { ETHERNET }
}
