//! The state of a socket.

use super::control::Control;
use super::datagrams::UdpEnd;
use super::inbox::Inbox;
use super::options::{self, Options};
use super::ports::IpEnd;
use super::streams::TcpEnd;
use super::unix::UnixEnd;
use super::{fail, when};
use crate::machine::arena::Id;
use crate::machine::objects::{FAILED, HUNG_UP, ObjectId, PEER_CLOSED, READABLE, WRITABLE};
use crate::machine::trace::tracee::SysResult;
use splitbrain::Time;
use std::collections::{BTreeSet, VecDeque};

pub(crate) type SocketId = Id<Socket>;

/// All sockets but those of TCP also report `POLLWRBAND`.
pub(super) const WRITABLE_IN_BAND: u32 = WRITABLE | libc::EPOLLWRBAND as u32;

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
            Family::Unix => libc::AF_UNIX,
            Family::Netlink => libc::AF_NETLINK,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Protocol {
    Tcp,
    Udp,
    UnixStream,
    UnixDatagrams,
    /// `SOCK_SEQPACKET`.
    UnixPackets,
    Netlink,
}

impl Protocol {
    /// The value of `SO_TYPE`.
    pub(crate) fn style(self) -> i32 {
        match self {
            Protocol::Tcp | Protocol::UnixStream => libc::SOCK_STREAM,
            Protocol::Udp | Protocol::UnixDatagrams => libc::SOCK_DGRAM,
            Protocol::UnixPackets => libc::SOCK_SEQPACKET,
            Protocol::Netlink => libc::SOCK_RAW,
        }
    }

    pub(crate) fn is_stream(self) -> bool {
        self.style() == libc::SOCK_STREAM
    }

    pub(super) fn connects(self) -> bool {
        self.is_stream() || self == Protocol::UnixPackets
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Shutdown {
    pub(super) reading: bool,
    pub(super) writing: bool,
}

impl Shutdown {
    pub(super) const BOTH: Shutdown = Shutdown { reading: true, writing: true };

    pub(super) fn parse(direction: i32) -> SysResult<Shutdown> {
        if !(libc::SHUT_RD..=libc::SHUT_RDWR).contains(&direction) {
            return fail(libc::EINVAL);
        }
        Ok(Shutdown { reading: direction != libc::SHUT_WR, writing: direction != libc::SHUT_RD })
    }

    pub(super) fn add(&mut self, other: Shutdown) {
        self.reading |= other.reading;
        self.writing |= other.writing;
    }
}

#[derive(Clone, Default)]
pub(super) struct Listener {
    pub(super) backlog: u32,
    /// The connections that wait for `accept`.
    pub(super) ready: VecDeque<SocketId>,
    /// The connections that wait for the end of their handshake.
    pub(super) half_open: BTreeSet<SocketId>,
}

impl Listener {
    /// Linux takes one connection more than the backlog.
    pub(super) fn is_full(&self) -> bool {
        self.ready.len() > self.backlog as usize
    }
}

/// A socket only uses the parts for its protocol.
#[derive(Clone)]
pub(crate) struct Socket {
    pub(super) family: Family,
    pub(super) protocol: Protocol,
    pub(super) object: Option<ObjectId>,
    pub(super) options: Options,
    /// The error that the next call reports, or 0.
    pub(super) error: i32,
    pub(super) shutdown: Shutdown,
    pub(super) listener: Option<Listener>,
    /// The listener that holds it until `accept`.
    pub(super) parent: Option<SocketId>,
    pub(super) inbox: Inbox,
    pub(super) ip: IpEnd,
    pub(super) tcp: TcpEnd,
    pub(super) udp: UdpEnd,
    pub(super) unix: UnixEnd,
}

impl Socket {
    pub(super) fn new(family: Family, protocol: Protocol) -> Socket {
        Socket {
            family,
            protocol,
            object: None,
            options: Options::default(),
            error: 0,
            shutdown: Shutdown::default(),
            listener: None,
            parent: None,
            inbox: Inbox::default(),
            ip: IpEnd::new(family),
            tcp: TcpEnd::default(),
            udp: UdpEnd::default(),
            unix: UnixEnd::default(),
        }
    }

    pub(super) fn take_error(&mut self) -> SysResult<()> {
        match std::mem::take(&mut self.error) {
            0 => Ok(()),
            error => fail(error),
        }
    }

    /// The events that mean the same for all protocols.
    pub(super) fn common_readiness(&self) -> u32 {
        let has_connection = self.listener.as_ref().is_some_and(|it| !it.ready.is_empty());
        when(self.error != 0 || !self.udp.errors.is_empty(), FAILED)
            | when(self.shutdown.reading, READABLE | PEER_CLOSED)
            | when(self.shutdown == Shutdown::BOTH, HUNG_UP)
            | when(!self.inbox.is_empty() || has_connection, READABLE)
    }

    pub(super) fn timestamp(&self, at: Time) -> Option<Control> {
        let is_on = |option: &options::Key| self.options.is_on(*option);
        let (_, kind) = [options::TIMESTAMP, options::TIMESTAMP_NS].into_iter().find(is_on)?;
        Some(Control::Arrival { kind, at })
    }
}
