//! The state of a socket.

use super::address::{self, Address};
use super::keep_alive::KeepAlive;
use super::tcp::{ChannelId, Payload};
use crate::machine::Machine;
use crate::machine::contacts::Happening;
use crate::machine::objects::{
    ALL_EVENTS, FAILED, HUNG_UP, Kind, ObjectId, PEER_CLOSED, READABLE, WRITABLE,
};
use crate::machine::trace::tracee::{Errno, SysResult};
use splitbrain::NodeId;
use std::collections::{BTreeMap, VecDeque};
use std::net::IpAddr;

/// The bytes that can be on their way to a socket or wait in it. Writers wait when it is reached.
pub(crate) const BUFFER_BYTES: usize = 1 << 20;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Family {
    Ipv4,
    Ipv6,
    Unix,
    Netlink,
}

impl Family {
    pub(crate) fn number(self) -> i32 {
        match self {
            Family::Ipv4 => libc::AF_INET,
            Family::Ipv6 => libc::AF_INET6,
            Family::Netlink => libc::AF_NETLINK,
            Family::Unix => libc::AF_UNIX,
        }
    }
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum State {
    New,
    /// With the connections that were not accepted yet.
    Listening(VecDeque<ObjectId>),
    Connecting,
    Connected,
}

/// Bytes that have arrived together.
#[derive(Default)]
pub(crate) struct Parcel {
    pub(crate) bytes: Vec<u8>,
    pub(crate) from: Option<Address>,
    /// Descriptors that the sender has passed. Each holds a reference.
    pub(crate) rights: Vec<ObjectId>,
}

#[derive(Default)]
pub(crate) struct Inbox {
    parcels: VecDeque<Parcel>,
    /// The bytes of the first parcel that were read.
    read_bytes: usize,
    bytes: usize,
}

impl Inbox {
    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.parcels.is_empty()
    }

    pub(crate) fn first_bytes(&self) -> usize {
        self.parcels.front().map_or(0, |parcel| parcel.bytes.len())
    }

    /// Returns up to `limit` bytes of a stream.
    pub(crate) fn read_stream(&mut self, limit: usize, peeks: bool) -> Parcel {
        let mut read = Parcel::default();
        let mut skipped = self.read_bytes;
        for parcel in &mut self.parcels {
            let rest = &parcel.bytes[std::mem::take(&mut skipped)..];
            read.bytes.extend_from_slice(&rest[..rest.len().min(limit - read.bytes.len())]);
            if !peeks {
                read.rights = std::mem::take(&mut parcel.rights);
            }
            // Descriptors belong to their bytes, so a read ends after them.
            if read.bytes.len() == limit || !read.rights.is_empty() {
                break;
            }
        }
        if !peeks {
            self.bytes -= read.bytes.len();
            self.read_bytes += read.bytes.len();
            while let Some(first) =
                self.parcels.pop_front_if(|first| first.bytes.len() <= self.read_bytes)
            {
                self.read_bytes -= first.bytes.len();
            }
        }
        read
    }

    pub(crate) fn read_message(&mut self, peeks: bool) -> Parcel {
        if let Some(Parcel { bytes, from, .. }) = self.parcels.front().filter(|_| peeks) {
            return Parcel { bytes: bytes.clone(), from: from.clone(), rights: Vec::new() };
        }
        let parcel = self.parcels.pop_front().unwrap_or_default();
        self.bytes -= parcel.bytes.len();
        parcel
    }
}

pub(crate) struct Socket {
    pub(crate) family: Family,
    /// `SOCK_STREAM`, `SOCK_DGRAM` or `SOCK_SEQPACKET`.
    pub(crate) style: i32,
    pub(crate) state: State,
    pub(crate) local: Option<Address>,
    /// The unspecified address that `local` had before a datagram socket was connected.
    pub(crate) wildcard: Option<IpAddr>,
    pub(crate) remote: Option<Address>,
    /// The other end of the connection. It may have been closed.
    pub(crate) peer: Option<ObjectId>,
    /// Carries the bytes to the peer, if the peer is on another host.
    pub(crate) channel: Option<ChannelId>,
    pub(crate) inbox: Inbox,
    /// Whether reads return the end of the stream after the inbox.
    pub(crate) is_read_closed: bool,
    pub(crate) is_write_closed: bool,
    /// The error that the next call reports, or 0.
    pub(crate) error: i32,
    /// The values of `setsockopt`, by level and name.
    pub(crate) options: BTreeMap<(i32, i32), Vec<u8>>,
    pub(crate) keep_alive: KeepAlive,
}

impl Socket {
    pub(crate) fn new(family: Family, style: i32) -> Socket {
        Socket {
            family,
            style,
            state: State::New,
            local: None,
            wildcard: None,
            remote: None,
            peer: None,
            channel: None,
            inbox: Inbox::default(),
            is_read_closed: false,
            is_write_closed: false,
            error: 0,
            options: BTreeMap::new(),
            keep_alive: KeepAlive::default(),
        }
    }

    /// Returns an option whose value starts with an `int`.
    pub(crate) fn option(&self, level: i32, name: i32) -> Option<i32> {
        self.options.get(&(level, name))?.first_chunk().copied().map(i32::from_le_bytes)
    }

    pub(crate) fn is_on(&self, level: i32, name: i32) -> bool {
        self.option(level, name).is_some_and(|value| value != 0)
    }

    pub(crate) fn take_error(&mut self) -> SysResult<()> {
        match std::mem::take(&mut self.error) {
            0 => Ok(()),
            error => Err(Errno(error)),
        }
    }

    /// Returns whether packets for this address belong to the socket.
    fn is_bound_to(&self, to: &Address) -> bool {
        let (Some(Address::Ip(local)), Address::Ip(to)) = (&self.local, to) else {
            return self.local.as_ref() == Some(to);
        };
        let is_dual = local.is_ipv6() && !self.is_on(libc::IPPROTO_IPV6, libc::IPV6_V6ONLY);
        let covers = local.ip().is_unspecified() && (local.is_ipv4() == to.is_ipv4() || is_dual);
        local.port() == to.port() && (local.ip() == to.ip() || covers)
    }
}

impl Machine {
    pub(crate) fn get_socket(&self, id: ObjectId) -> Option<&Socket> {
        if let Kind::Socket(socket) = &self.objects.get(id)?.kind { Some(socket) } else { None }
    }

    #[track_caller]
    pub(crate) fn socket(&self, id: ObjectId) -> &Socket {
        self.get_socket(id).expect("the object is a socket")
    }

    #[track_caller]
    pub(crate) fn socket_mut(&mut self, id: ObjectId) -> &mut Socket {
        let Kind::Socket(socket) = &mut self.objects[id].kind else {
            unreachable!("the object is a socket")
        };
        socket
    }

    /// Returns the other end of a connection, if it is still open.
    pub(crate) fn peer(&self, id: ObjectId) -> Option<ObjectId> {
        self.get_socket(id)?.peer.filter(|&peer| self.objects.get(peer).is_some())
    }

    /// Creates two connected sockets on one host.
    pub(crate) fn pair(
        &mut self,
        host: NodeId,
        families: [Family; 2],
        style: i32,
    ) -> (ObjectId, ObjectId) {
        let [a, b] =
            families.map(|family| self.add_object(host, Kind::Socket(Socket::new(family, style))));
        for (own, other) in [(a, b), (b, a)] {
            let socket = self.socket_mut(own);
            (socket.state, socket.peer) = (State::Connected, Some(other));
        }
        (a, b)
    }

    /// Returns the socket of a host that receives connections or datagrams for an address.
    pub(crate) fn find_bound(&self, host: NodeId, style: i32, to: &Address) -> Option<ObjectId> {
        self.hosts[host.index()].bound.iter().copied().find(|&id| {
            let socket = self.socket(id);
            let is_ready = style == libc::SOCK_DGRAM || matches!(socket.state, State::Listening(_));
            socket.style == style && is_ready && socket.is_bound_to(to)
        })
    }

    pub(crate) fn bind(&mut self, id: ObjectId, mut local: Address) -> SysResult<()> {
        let host = self.objects[id].host;
        if self.socket(id).local.is_some() {
            return Err(Errno(libc::EINVAL));
        }
        if let Address::Ip(local) = &mut local {
            let is_own = address::route(host, local.ip(), self.hosts.len()) == Some(host);
            if !is_own && !local.ip().is_multicast() {
                return Err(Errno(libc::EADDRNOTAVAIL));
            }
            while local.port() == 0 {
                let port = self.hosts[host.index()].new_port();
                let has_port = |&id: &ObjectId| {
                    self.socket(id)
                        .local
                        .as_ref()
                        .and_then(Address::ip)
                        .is_some_and(|ip| ip.port() == port)
                };
                if !self.hosts[host.index()].bound.iter().any(has_port) {
                    local.set_port(port);
                }
            }
        }
        self.socket_mut(id).local = Some(local.clone());
        let socket = self.socket(id);
        let conflicts = |&other: &ObjectId| {
            let other = self.socket(other);
            let both = |name| [socket, other].iter().all(|one| one.is_on(libc::SOL_SOCKET, name));
            let is_listening = matches!(other.state, State::Listening(_));
            let is_shared = both(libc::SO_REUSEPORT) || both(libc::SO_REUSEADDR) && !is_listening;
            let overlaps =
                other.is_bound_to(&local) || other.local.iter().any(|its| socket.is_bound_to(its));
            other.style == socket.style && overlaps && !is_shared && local != Address::Netlink
        };
        if self.hosts[host.index()].bound.iter().any(conflicts) {
            self.socket_mut(id).local = None;
            return Err(Errno(libc::EADDRINUSE));
        }
        self.hosts[host.index()].bound.push(id);
        Ok(())
    }

    /// Binds an IP socket to a free port, unless it is bound.
    pub(crate) fn bind_to_any_port(&mut self, id: ObjectId) -> SysResult<()> {
        let socket = self.socket(id);
        let any: IpAddr = match socket.family {
            Family::Ipv4 if socket.local.is_none() => [0_u8; 4].into(),
            Family::Ipv6 if socket.local.is_none() => [0_u8; 16].into(),
            _ => return Ok(()),
        };
        self.bind(id, Address::Ip((any, 0).into()))
    }

    /// Returns how many bytes a connected socket can send now.
    pub(crate) fn free_bytes(&self, socket: &Socket) -> usize {
        let unread =
            socket.peer.and_then(|peer| self.get_socket(peer)).map_or(0, |peer| peer.inbox.bytes);
        let channel = socket.channel.and_then(|channel| self.channels.get(channel));
        BUFFER_BYTES.saturating_sub(unread + channel.map_or(0, |channel| channel.queued_bytes))
    }

    pub(crate) fn socket_readiness(&self, socket: &Socket) -> u32 {
        let when = |holds: bool, events: u32| if holds { events } else { 0 };
        let (has_data, has_failed) = (!socket.inbox.is_empty(), when(socket.error != 0, FAILED));
        let is_writable = socket.is_write_closed || self.free_bytes(socket) >= 4096;
        match (socket.family, &socket.state) {
            (_, State::Listening(waiting)) => when(!waiting.is_empty(), READABLE),
            (_, State::Connecting) => 0,
            _ if socket.style == libc::SOCK_DGRAM => {
                WRITABLE | when(has_data, READABLE) | has_failed
            }
            (_, State::New) => WRITABLE | HUNG_UP | has_failed,
            (_, State::Connected) => {
                when(has_data, READABLE)
                    | when(socket.is_read_closed, READABLE | PEER_CLOSED)
                    | when(is_writable, WRITABLE)
                    | when(socket.is_read_closed && socket.is_write_closed, HUNG_UP)
                    | has_failed
            }
        }
    }

    pub(crate) fn receive_bytes(&mut self, id: ObjectId, bytes: Vec<u8>) {
        self.receive(id, Parcel { bytes, ..Parcel::default() });
    }

    pub(crate) fn receive(&mut self, id: ObjectId, parcel: Parcel) {
        let inbox = &mut self.socket_mut(id).inbox;
        inbox.bytes += parcel.bytes.len();
        inbox.parcels.push_back(parcel);
        self.notify(id, READABLE);
    }

    /// Removes bytes from the inbox of a socket.
    pub(crate) fn read_inbox(&mut self, id: ObjectId, limit: usize, peeks: bool) -> Parcel {
        let is_full = |peer: &ObjectId| self.readiness(*peer) & WRITABLE == 0;
        let blocked_writer = self.peer(id).filter(is_full);
        let socket = self.socket_mut(id);
        let parcel = match socket.style {
            libc::SOCK_STREAM => socket.inbox.read_stream(limit, peeks),
            _ => socket.inbox.read_message(peeks),
        };
        if let Some(writer) = blocked_writer {
            self.notify(writer, WRITABLE);
        }
        parcel
    }

    /// Returns an error if a socket with a connection cannot send, now or later.
    pub(crate) fn check_writable(&mut self, id: ObjectId) -> SysResult<()> {
        let socket = self.socket_mut(id);
        socket.take_error()?;
        match socket.state {
            State::Connecting => Ok(()),
            State::Connected if !socket.is_write_closed => Ok(()),
            _ => Err(Errno(libc::EPIPE)),
        }
    }

    /// Sends bytes over the connection of a socket.
    pub(crate) fn send_parcel(&mut self, id: ObjectId, parcel: Parcel) {
        match (self.socket(id).channel, self.peer(id)) {
            (Some(channel), _) => {
                self.tell_watch(id, Happening::Sent(&parcel.bytes));
                self.send_segment(channel, Payload::Bytes(parcel.bytes));
            }
            (None, Some(peer)) => self.receive(peer, parcel),
            // The peer was a TCP socket on this host. Its kernel answers with a reset.
            (None, None) => self.break_connection(id, libc::EPIPE),
        }
    }

    pub(crate) fn shut_down_writing(&mut self, id: ObjectId) {
        let socket = self.socket_mut(id);
        if !std::mem::replace(&mut socket.is_write_closed, true) {
            match (socket.channel, self.peer(id)) {
                (Some(channel), _) => self.send_segment(channel, Payload::End),
                (None, Some(peer)) => self.end_stream(peer),
                (None, None) => {}
            }
        }
    }

    /// Tells a socket that no more bytes will arrive.
    pub(crate) fn end_stream(&mut self, id: ObjectId) {
        self.socket_mut(id).is_read_closed = true;
        self.notify(id, READABLE | PEER_CLOSED | HUNG_UP);
    }

    /// Ends both directions of a connection. `error` is 0 or what the next call reports.
    pub(crate) fn break_connection(&mut self, id: ObjectId, error: i32) {
        self.tell_watch(id, Happening::Broken(error));
        let socket = self.socket_mut(id);
        socket.error = error;
        if socket.state == State::Connecting {
            (socket.state, socket.peer) = (State::New, None);
        } else {
            (socket.is_read_closed, socket.is_write_closed) = (true, true);
        }
        if let Some(channel) = socket.channel.take() {
            self.drop_channel(channel);
        }
        self.notify(id, ALL_EVENTS);
    }

    /// Cleans up after the last reference to a socket is gone.
    pub(crate) fn close_socket(&mut self, id: ObjectId, host: NodeId, mut socket: Socket) {
        if let Some(watch) = &mut self.hosts[host.index()].watch {
            watch.on_socket(self.now, id, Happening::Closed);
        }
        self.hosts[host.index()].bound.retain(|other| *other != id);
        let lingers_not = socket.options.get(&(libc::SOL_SOCKET, libc::SO_LINGER));
        // RFC 2525, 2.17: a close with unread data resets the connection.
        let resets = !socket.inbox.is_empty()
            || lingers_not.is_some_and(|linger| linger[..] == [1, 0, 0, 0, 0, 0, 0, 0]);
        let peer = socket.peer.filter(|&peer| self.objects.get(peer).is_some());
        match (socket.channel, peer) {
            (Some(channel), _) => self.close_channel(channel, resets, socket.is_write_closed),
            _ if socket.style == libc::SOCK_DGRAM => {}
            (None, Some(peer)) if self.objects[peer].host != host => {}
            (None, Some(peer)) if resets => self.break_connection(peer, libc::ECONNRESET),
            (None, Some(peer)) if matches!(socket.family, Family::Ipv4 | Family::Ipv6) => {
                self.end_stream(peer);
            }
            (None, Some(peer)) => self.break_connection(peer, 0),
            (None, None) => {}
        }
        let mut held: Vec<ObjectId> =
            socket.inbox.parcels.drain(..).flat_map(|parcel| parcel.rights).collect();
        if let State::Listening(waiting) = socket.state {
            held.extend(waiting);
        }
        for object in held {
            self.release(object);
        }
    }
}
