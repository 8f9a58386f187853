//! The data that crosses the border of a [`Stack`](super::Stack).

use super::SocketId;
use super::control::{Control, Identity, RawControl, Right};
use crate::machine::net::address::Address;
use crate::machine::net::tcp::{Nonce, Segment};
use crate::machine::objects::ObjectId;
use crate::machine::trace::tracee::SysResult;
use crate::machine::tree::FileKey;
use crate::wire::Side;
use bytes::Bytes;
use splitbrain::{NodeId, Time};
use std::net::SocketAddr;
use std::path::PathBuf;

#[derive(Clone, Debug)]
pub(crate) struct Packet {
    pub(crate) from: SocketAddr,
    pub(crate) to: SocketAddr,
    pub(crate) content: Content,
}

#[derive(Clone, Debug)]
pub(crate) enum Content {
    Segment(Segment),
    Datagram(Datagram),
    /// The answer of ICMP to a datagram that had no receiver, with the start of its bytes.
    PortUnreachable(Bytes),
}

#[derive(Clone, Debug)]
pub(crate) struct Datagram {
    pub(crate) bytes: Bytes,
    /// The type of service or the traffic class, with the bits of ECN.
    pub(super) class: u8,
    pub(super) hops: u8,
    /// The index of the interface on which it arrives.
    pub(super) device: i32,
    /// The same for all datagrams of one call with `UDP_SEGMENT`.
    pub(super) batch: u64,
}

/// One direction of a connection.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Flow {
    pub(crate) connection: Nonce,
    pub(crate) side: Side,
}

/// A message that a program sends to another host: at most 64 KiB of one write. If the buffer takes
/// only a part, the writes of the rest are no new messages.
#[derive(Clone, Debug)]
pub(crate) struct Write {
    pub(crate) flow: Flow,
    pub(crate) to: NodeId,
    /// The port at which the connection was accepted.
    pub(crate) port: u16,
    /// The position of the bytes in the stream, and the position that the peer has acknowledged.
    pub(crate) start: u64,
    pub(crate) acknowledged: u64,
    pub(crate) bytes: Bytes,
}

/// What the owner of a stack must do or know.
#[derive(Clone, Debug)]
pub(crate) enum Effect {
    /// These events of `poll` may have begun.
    Notify(ObjectId, u32),
    /// The owner of the socket gets `SIGURG`.
    Urgent(ObjectId),
    /// A packet leaves for this host, or for all that listen to its address. Its flow is known if
    /// a connection has sent it.
    Transmit(Option<NodeId>, Packet, Option<Flow>),
    /// Call `on_timer` at this time.
    Timer(Time, SocketId),
    /// A passed descriptor has one more reference, or one less.
    Hold(ObjectId),
    Release(ObjectId),
    Wrote(Write),
    /// A connection to another host sends nothing more.
    Finished(Flow),
    Happened(ObjectId, Happening),
    /// A program has tried an address outside of the network.
    Unreachable(SocketAddr),
    /// A program has set this option, which has no effect here.
    Ignored(&'static str),
}

/// What has happened to a UDP socket, or to a TCP socket whose peer is on another host.
#[derive(Clone, Debug)]
pub(crate) enum Happening {
    Connecting(NodeId, u16),
    Connected,
    Sent(Bytes),
    /// With whether a message of the peer ends here.
    Received(Bytes, bool),
    PeerClosed,
    /// With the error that the program gets.
    Broken(i32),
    Closed,
    DatagramSent {
        from: (NodeId, u16),
        to: (NodeId, u16),
        bytes: Bytes,
    },
    DatagramReceived(Bytes),
}

/// An address in a call.
#[derive(Clone, Debug)]
pub(crate) struct Place {
    pub(crate) address: Address,
    /// The file to which the path of a Unix socket leads.
    pub(crate) file: Option<SocketFile>,
}

/// The file of a Unix socket.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum SocketFile {
    /// Each of its names leads to the socket.
    Stored(FileKey),
    /// On the real disk, a file would stand in the way of other hosts and of later runs. So the
    /// socket only has a path.
    Absent(PathBuf),
}

impl From<SocketAddr> for Place {
    fn from(address: SocketAddr) -> Place {
        Place { address: Address::Ip(address), file: None }
    }
}

/// What a call wants to send.
#[derive(Clone, Copy)]
pub(crate) struct Outgoing<'a> {
    pub(crate) length: usize,
    /// TCP takes at most this many bytes.
    pub(crate) limit: usize,
    /// Returns this many of the first bytes.
    pub(crate) read: &'a dyn Fn(usize) -> SysResult<Vec<u8>>,
    /// Those of `send`.
    pub(crate) flags: i32,
    pub(crate) to: Option<&'a Place>,
    pub(crate) sender: Identity,
    pub(crate) rights: &'a [Right],
    /// The other control messages.
    pub(crate) control: &'a [RawControl],
}

impl<'a> Outgoing<'a> {
    pub(crate) fn new(
        length: usize,
        read: &'a dyn Fn(usize) -> SysResult<Vec<u8>>,
    ) -> Outgoing<'a> {
        let (limit, sender) = (length, Identity::UNKNOWN);
        Outgoing { length, limit, read, flags: 0, to: None, sender, rights: &[], control: &[] }
    }

    pub(super) fn has(&self, flag: i32) -> bool {
        self.flags & flag != 0
    }

    pub(super) fn bytes(&self, count: usize) -> SysResult<Bytes> {
        (self.read)(count).map(Bytes::from)
    }
}

/// What a call receives.
#[derive(Debug, Default)]
pub(crate) struct Incoming {
    pub(crate) bytes: Vec<u8>,
    /// The result of the call. With `MSG_TRUNC`, it can be more than the number of bytes.
    pub(crate) length: usize,
    /// Those of `msghdr`.
    pub(crate) flags: i32,
    pub(crate) from: Option<Address>,
    /// The caller must release the objects among them.
    pub(crate) control: Vec<Control>,
    /// Whether a read that wants more bytes goes on.
    pub(crate) may_continue: bool,
}
