//! Reads and writes of Unix sockets. A message goes straight into the inbox of its receiver, and
//! counts in the send buffer until it is read.

use super::inbox::Message;
use super::{Identity, Incoming, Outgoing, Protocol, SocketId, Stack, fail, options};
use crate::machine::net::address::Address;
use crate::machine::objects::READABLE;
use crate::machine::trace::tracee::{Errno, SysResult};
use bytes::{Buf as _, Bytes};

/// The most bytes of a stream in one `sk_buff`: 32 KiB in pages, and the rest of its own page.
const PIECE_BYTES: usize = 36_544;

impl Stack {
    pub(super) fn send_unix_stream(
        &mut self,
        id: SocketId,
        outgoing: &Outgoing<'_>,
    ) -> SysResult<Bytes> {
        let socket = &self.sockets[id];
        let peer = match (socket.unix.peer, outgoing.to) {
            // Linux answers the same without `CONFIG_AF_UNIX_OOB`.
            _ if outgoing.has(libc::MSG_OOB) => return fail(libc::EOPNOTSUPP),
            (None, Some(_)) => return fail(libc::EOPNOTSUPP),
            (Some(_), Some(_)) => return fail(libc::EISCONN),
            (None, None) => return fail(libc::ENOTCONN),
            (Some(peer), None) => peer,
        };
        if socket.shutdown.writing {
            return fail(libc::EPIPE);
        }
        if outgoing.length == 0 {
            return Ok(Bytes::new());
        }
        let count = outgoing.length.min(socket.options.send_buffer_bytes() / 2 - 64);
        self.check_buffer(id)?;
        self.post((id, peer), outgoing, count.min(PIECE_BYTES))
    }

    pub(super) fn send_unix_message(
        &mut self,
        id: SocketId,
        outgoing: &Outgoing<'_>,
    ) -> SysResult<Bytes> {
        let socket = &mut self.sockets[id];
        let is_connection = socket.protocol == Protocol::UnixPackets;
        if is_connection {
            socket.take_error()?;
        }
        let (to, peer) = (outgoing.to.filter(|_| !is_connection), socket.unix.peer);
        if outgoing.has(libc::MSG_OOB) && (!is_connection || peer.is_some()) {
            return fail(libc::EOPNOTSUPP);
        }
        if to.is_none() && peer.is_none() {
            return fail(libc::ENOTCONN);
        }
        self.name_for_credentials(id);
        if outgoing.length > self.sockets[id].options.send_buffer_bytes() - 32 {
            return fail(libc::EMSGSIZE);
        }
        self.check_buffer(id)?;
        let receiver = match to {
            Some(to) => self.find_name(id, to)?,
            None => peer.ok_or(Errno(libc::ENOTCONN))?,
        };
        match self.sockets.get(receiver) {
            None => {
                self.disconnect_datagrams(id);
                fail(libc::ECONNREFUSED)
            }
            Some(other) if other.refuses(id) => fail(libc::EPERM),
            Some(other) if other.shutdown.reading => fail(libc::EPIPE),
            Some(other) if receiver != id && other.is_full_for(id) => {
                self.wait_for_room(id, receiver)
            }
            Some(_) => self.post((id, receiver), outgoing, outgoing.length),
        }
    }

    fn check_buffer(&mut self, id: SocketId) -> SysResult<()> {
        let socket = &mut self.sockets[id];
        socket.take_error()?;
        if socket.shutdown.writing {
            return fail(libc::EPIPE);
        }
        let is_full = socket.unix.sent_bytes >= socket.options.send_buffer_bytes();
        if is_full { fail(libc::EAGAIN) } else { Ok(()) }
    }

    fn post(
        &mut self,
        (id, receiver): (SocketId, SocketId),
        outgoing: &Outgoing<'_>,
        count: usize,
    ) -> SysResult<Bytes> {
        let (bytes, socket) = (outgoing.bytes(count)?, &self.sockets[id]);
        let other = self.sockets.get(receiver).ok_or(Errno(libc::EPIPE))?;
        let is_named = |kind| outgoing.control.iter().any(|it| (it.level, it.kind) == kind);
        // A connection that was not accepted yet may still ask for the identity.
        let shows_identity = other.parent.is_some()
            || is_named((libc::SOL_SOCKET, libc::SCM_CREDENTIALS))
            || [socket, other].iter().any(|it| it.options.is_on(options::PASS_CREDENTIALS));
        let plain =
            Message::new(bytes.clone(), socket.unix.name.clone().map(Address::Unix), self.now);
        self.sockets[id].unix.sent_bytes += plain.charge_bytes;
        let sender = if shows_identity { outgoing.sender } else { Identity::UNKNOWN };
        let message =
            Message { payer: Some(id), sender, rights: self.hold(outgoing.rights), ..plain };
        self.sockets[receiver].inbox.push(message);
        if self.sockets[receiver].is_full_for(id) {
            // The sender may now wait in `poll`, without another attempt.
            let _ = self.wait_for_room::<()>(id, receiver);
        }
        self.notify(receiver, READABLE);
        Ok(bytes)
    }

    /// A read ends after bytes with descriptors. With `SO_PASSCRED`, it also ends before the bytes
    /// of another sender.
    pub(super) fn receive_unix_stream(
        &mut self,
        id: SocketId,
        limit: usize,
        flags: i32,
    ) -> SysResult<Incoming> {
        let (socket, peeks) = (&mut self.sockets[id], flags & libc::MSG_PEEK != 0);
        if socket.unix.peer.is_none() {
            return fail(libc::EINVAL);
        }
        if flags & libc::MSG_OOB != 0 {
            return fail(libc::EOPNOTSUPP);
        }
        let Some(first) = socket.inbox.messages.front() else {
            socket.take_error()?;
            let control = socket.unix_control(Identity::NONE, Vec::new());
            let end = Incoming { control, ..Incoming::default() };
            return if socket.shutdown.reading { Ok(end) } else { fail(libc::EAGAIN) };
        };
        let (sender, from) = (first.sender, socket.unix.peer_name.clone().map(Address::Unix));
        let separates = socket.options.is_on(options::PASS_CREDENTIALS);
        let (mut bytes, mut rights, mut emptied) = (Vec::new(), Vec::new(), 0);
        for message in &mut socket.inbox.messages {
            if separates && message.sender != sender {
                break;
            }
            let count = message.bytes.len().min(limit - bytes.len());
            bytes.extend_from_slice(&message.bytes[..count]);
            rights =
                if peeks { message.rights.clone() } else { std::mem::take(&mut message.rights) };
            message.bytes.advance(if peeks { 0 } else { count });
            emptied += usize::from(message.bytes.is_empty());
            // In Linux, a peek also returns the descriptors of bytes that do not fit.
            if bytes.len() == limit && !peeks || !rights.is_empty() {
                break;
            }
        }
        let is_drained = emptied == socket.inbox.messages.len();
        let may_continue = !peeks && is_drained && rights.is_empty() && !socket.shutdown.reading;
        let low_water = (socket.options.get(options::LOW_WATER) as usize).min(limit);
        let needed = if flags & libc::MSG_WAITALL == 0 { low_water } else { limit };
        if is_drained && rights.is_empty() && bytes.len() < needed {
            // Linux takes the error, but returns the bytes.
            socket.error = 0;
        }
        for _ in 0..emptied {
            self.pop_message(id);
        }
        let rights = if peeks { self.hold(&rights) } else { rights };
        let control = self.sockets[id].unix_control(sender, rights);
        Ok(Incoming { length: bytes.len(), bytes, flags: 0, from, control, may_continue })
    }
}
