//! The sockets of a host as data, for the tables in `/proc/net`.

use super::address::Address;
use super::socket::{Family, State};
use crate::machine::Machine;
use crate::machine::objects::{Kind, ObjectId};
use splitbrain::NodeId;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct SocketRow {
    /// `None` if no program has the socket, as in `TIME_WAIT`.
    pub(crate) object: Option<ObjectId>,
    pub(crate) family: Family,
    /// `SOCK_STREAM`, `SOCK_DGRAM` or `SOCK_SEQPACKET`.
    pub(crate) style: i32,
    pub(crate) local: Option<Address>,
    pub(crate) remote: Option<Address>,
    /// The number of net/tcp_states.h, which Linux uses for all kinds of sockets.
    pub(crate) state: u8,
    pub(crate) send_queue_bytes: usize,
    /// For a listener, the number of connections that wait.
    pub(crate) receive_queue_bytes: usize,
}

impl Machine {
    /// Lists the Unix sockets of a host, and its TCP and UDP sockets that have a port.
    pub(crate) fn sockets_of(&self, host: NodeId) -> Vec<SocketRow> {
        let is_socket = |object: &crate::machine::objects::Object| {
            object.host == host && matches!(object.kind, Kind::Socket(_))
        };
        let row = |id| {
            let socket = self.socket(id);
            let (state, receive_queue_bytes) = match &socket.state {
                State::New => (7, socket.inbox.bytes()),
                State::Listening(waiting) => (10, waiting.len()),
                State::Connecting => (2, 0),
                State::Connected => (1, socket.inbox.bytes()),
            };
            let channel = socket.channel.and_then(|channel| self.channels.get(channel));
            SocketRow {
                object: Some(id),
                family: socket.family,
                style: socket.style,
                local: socket.local.clone(),
                remote: socket.remote.clone(),
                state,
                send_queue_bytes: channel.map_or(0, |channel| channel.queued_bytes),
                receive_queue_bytes,
            }
        };
        let is_listed = |row: &SocketRow| match row.family {
            Family::Unix => true,
            Family::Netlink => false,
            _ => row.local.is_some() && (row.state != 7 || row.style == libc::SOCK_DGRAM),
        };
        self.objects.find_all(is_socket).into_iter().map(row).filter(is_listed).collect()
    }
}
