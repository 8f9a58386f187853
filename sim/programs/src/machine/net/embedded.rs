//! Connections of the included clients, which run inside this process. No call waits:
//! [`Event::Wake`](crate::machine::Event::Wake) tells when to try again.

use super::address::Address;
use super::socket::{Family, Parcel, Socket, State};
use super::tcp::SEGMENT_BYTES;
use crate::machine::Machine;
use crate::machine::objects::{Kind, ObjectId, Owner};
use crate::machine::timers::Timer;
use splitbrain::{NodeId, Time};
use std::io;
use std::net::SocketAddr;
use std::task::Poll;

/// A TCP connection. Its owner must [close](Machine::close) it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Connection(pub(in crate::machine) ObjectId);

impl Machine {
    pub(crate) fn open(&mut self, host: NodeId, to: SocketAddr) -> io::Result<Connection> {
        let family = if to.is_ipv4() { Family::Ipv4 } else { Family::Ipv6 };
        let id = self.add_object(host, Kind::Socket(Socket::new(family, libc::SOCK_STREAM)));
        self.objects[id].owner = Owner::IncludedClient;
        self.connect_stream(id, &Address::Ip(to)).inspect_err(|_| self.release(id))?;
        Ok(Connection(id))
    }

    pub(crate) fn poll_connected(&mut self, Connection(id): Connection) -> Poll<io::Result<()>> {
        let socket = self.socket_mut(id);
        socket.take_error().map_err(io::Error::from)?;
        if socket.state == State::Connecting { Poll::Pending } else { Poll::Ready(Ok(())) }
    }

    /// Returns how many of the bytes were sent.
    pub(crate) fn poll_write(
        &mut self,
        Connection(id): Connection,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.check_writable(id).map_err(io::Error::from)?;
        let count = bytes.len().min(SEGMENT_BYTES).min(self.free_bytes(self.socket(id)));
        if count == 0 {
            return Poll::Pending;
        }
        self.ledger.add_bytes(id.number().into(), &bytes[..count]);
        self.send_parcel(id, Parcel { bytes: bytes[..count].to_vec(), ..Parcel::default() });
        Poll::Ready(Ok(count))
    }

    /// Returns no bytes at the end of the stream.
    pub(crate) fn poll_read(&mut self, Connection(id): Connection) -> Poll<io::Result<Vec<u8>>> {
        let socket = self.socket_mut(id);
        if socket.inbox.is_empty() {
            socket.take_error().map_err(io::Error::from)?;
            if !socket.is_read_closed {
                return Poll::Pending;
            }
        }
        Poll::Ready(Ok(self.read_inbox(id, usize::MAX, false).bytes))
    }

    pub(crate) fn close(&mut self, Connection(id): Connection) {
        self.release(id);
    }

    /// The time on the monotonic clock of a host, from the start of the run.
    pub(crate) fn host_time(&self, host: NodeId) -> Time {
        self.hosts[host.index()].clock.faulty.monotonic(self.now)
    }

    /// Wakes the client of a host when the clock of the host shows this time.
    pub(crate) fn wake_at(&mut self, host: NodeId, shown: Time) {
        let left =
            self.hosts[host.index()].clock.faulty.true_time(shown.since(self.host_time(host)));
        self.timers.set(self.now + left, Timer::Wake(host));
    }
}
