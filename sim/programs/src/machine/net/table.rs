//! The sockets of a host as data, for the tables in `/proc/net`.

use super::address::Address;
use super::stack::Family;
use crate::machine::Machine;
use crate::machine::objects::ObjectId;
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
    /// The number of `net/tcp_states.h`, which Linux uses for all kinds of sockets.
    pub(crate) state: u8,
    pub(crate) send_queue_bytes: usize,
    /// For a listener, the number of connections that wait.
    pub(crate) receive_queue_bytes: usize,
}

impl Machine {
    pub(crate) fn sockets_of(&self, host: NodeId) -> Vec<SocketRow> {
        self.stack(host).rows()
    }
}
