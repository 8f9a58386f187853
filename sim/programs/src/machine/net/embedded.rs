//! Connections of the included clients and the built-in servers, which run inside this process. No
//! call waits: [`Event::Wake`](crate::machine::Event::Wake) tells when to try again.

use super::effects::Handle;
use super::stack::{Family, Identity, Outgoing, Protocol};
use crate::machine::Machine;
use crate::machine::objects::Owner;
use crate::machine::timers::Timer;
use crate::machine::trace::tracee::{Errno, SysResult};
use splitbrain::{NodeId, Time};
use std::io;
use std::net::SocketAddr;
use std::task::Poll;

/// A TCP connection. Its owner must [close](Machine::close) it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Connection(pub(in crate::machine) Handle);

fn poll<T>(result: SysResult<T>) -> Poll<io::Result<T>> {
    match result {
        Err(Errno(libc::EAGAIN | libc::EALREADY)) => Poll::Pending,
        result => Poll::Ready(result.map_err(io::Error::from)),
    }
}

impl Machine {
    /// Like most libraries for clients and servers, it turns off Nagle's algorithm.
    pub(in crate::machine) fn add_own_socket(
        &mut self,
        host: NodeId,
        (family, protocol): (Family, Protocol),
        owner: Owner,
    ) -> SysResult<Handle> {
        let id = self.with_stack(host, |stack| {
            let id = stack.create(family, protocol);
            if protocol == Protocol::Tcp {
                stack.set_option(id, (libc::IPPROTO_TCP, libc::TCP_NODELAY), &[1, 0, 0, 0])?;
            }
            SysResult::Ok(id)
        })?;
        let socket = self.add_socket(host, id);
        self.objects[socket.object].owner = owner;
        Ok(socket)
    }

    pub(crate) fn open(&mut self, host: NodeId, to: SocketAddr) -> io::Result<Connection> {
        let family = if to.is_ipv4() { Family::Ipv4 } else { Family::Ipv6 };
        let socket = self.add_own_socket(host, (family, Protocol::Tcp), Owner::IncludedClient)?;
        match self.with_stack(host, |stack| stack.connect(socket.id, &to.into(), Identity::UNKNOWN))
        {
            Ok(()) | Err(Errno(libc::EINPROGRESS)) => Ok(Connection(socket)),
            Err(errno) => {
                self.release(socket.object);
                Err(errno.into())
            }
        }
    }

    pub(crate) fn poll_connected(
        &mut self,
        Connection(socket): Connection,
    ) -> Poll<io::Result<()>> {
        poll(self.with_stack(socket.host, |stack| stack.finish_connecting(socket.id)))
    }

    /// Returns how many of the bytes were sent.
    pub(crate) fn poll_write(
        &mut self,
        Connection(socket): Connection,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let read = |count: usize| Ok(bytes[..count].to_vec());
        let outgoing = Outgoing::new(bytes.len(), &read);
        poll(self.with_stack(socket.host, |stack| stack.send(socket.id, &outgoing)).map(|sent| {
            self.ledger.add_bytes(socket.object.number().into(), &sent);
            sent.len()
        }))
    }

    /// Returns no bytes at the end of the stream.
    pub(crate) fn poll_read(
        &mut self,
        Connection(socket): Connection,
    ) -> Poll<io::Result<Vec<u8>>> {
        let incoming =
            self.with_stack(socket.host, |stack| stack.receive(socket.id, usize::MAX, 0));
        poll(incoming.map(|incoming| incoming.bytes))
    }

    pub(crate) fn close(&mut self, Connection(socket): Connection) {
        self.release(socket.object);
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
