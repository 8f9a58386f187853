//! Reads, writes and readiness of TCP sockets.

use super::streams::flow;
use super::{
    Control, Effect, Happening, Incoming, Outgoing, Socket, SocketId, Stack, Write, fail, options,
    when,
};
use crate::machine::net::tcp::{Ending, PACKET_BYTES, Urgent};
use crate::machine::objects::{HUNG_UP, READABLE, URGENT, WRITABLE};
use crate::machine::trace::tracee::SysResult;
use bytes::{Buf as _, Bytes};

impl Socket {
    pub(super) fn tcp_readiness(&self) -> u32 {
        if let Some(listener) = &self.listener {
            return when(!listener.ready.is_empty(), READABLE);
        }
        let (common, state) = (self.common_readiness(), self.tcp_state());
        let Some(connection) = &self.tcp.connection else { return common | HUNG_UP | WRITABLE };
        if state.is_opening() {
            return common;
        }
        common
            | when(state.is_over(), HUNG_UP)
            | when(connection.is_readable(), READABLE)
            | when(self.shutdown.writing || connection.is_writable(), WRITABLE)
            | when(matches!(connection.urgent(), Some(Urgent::Arrived(_))), URGENT)
    }
}

impl Stack {
    /// Returns the bytes that a read would get, and the number of bytes that a write would send.
    /// Returns `None` unless this is an open connection to another host, in its ordinary state and
    /// with at most `bytes_max` unread bytes.
    pub(crate) fn outlook(&self, id: SocketId, bytes_max: usize) -> Option<(Vec<u8>, usize)> {
        let Socket { tcp, error, shutdown, .. } = &self.sockets[id];
        let is_plain = tcp.peer_host.is_some() && tcp.rest.is_empty() && *error == 0;
        let is_open = !shutdown.reading && !shutdown.writing;
        tcp.connection.as_ref().filter(|_| is_plain && is_open)?.outlook(bytes_max)
    }

    pub(super) fn send_tcp(&mut self, id: SocketId, outgoing: &Outgoing<'_>) -> SysResult<Bytes> {
        // Linux answers the same if `net.ipv4.tcp_fastopen` is 0.
        if outgoing.has(libc::MSG_FASTOPEN) {
            return fail(libc::EOPNOTSUPP);
        }
        let socket = &mut self.sockets[id];
        socket.take_error()?;
        let connection = match &mut socket.tcp.connection {
            Some(connection) if connection.state().is_opening() => return fail(libc::EAGAIN),
            Some(connection) if !socket.shutdown.writing => connection,
            _ => return fail(libc::EPIPE),
        };
        if outgoing.length == 0 {
            return Ok(Bytes::new());
        }
        let wanted = outgoing.length.min(PACKET_BYTES);
        let count = connection.reserve(wanted, outgoing.limit);
        if count == 0 {
            return fail(libc::EAGAIN);
        }
        let bytes = self.take_from_message(id, outgoing, count)?;
        let ending = match bytes.len() == outgoing.length {
            true if outgoing.has(libc::MSG_OOB) => Ending::Urgent,
            _ if !self.sockets[id].tcp.rest.is_empty() => Ending::Cut,
            true if outgoing.has(libc::MSG_MORE) => Ending::More,
            _ => Ending::Push,
        };
        self.with_connection(id, |connection, now| connection.write(now, bytes.clone(), ending));
        Ok(bytes)
    }

    /// Returns up to `count` bytes. They continue the last message if the program offers its rest
    /// again. Otherwise, they begin a new one.
    fn take_from_message(
        &mut self,
        id: SocketId,
        outgoing: &Outgoing<'_>,
        count: usize,
    ) -> SysResult<Bytes> {
        let rest = &mut self.sockets[id].tcp.rest;
        if !rest.is_empty() {
            let bytes = outgoing.bytes(count.min(rest.len()))?;
            if rest.starts_with(&bytes) {
                rest.advance(bytes.len());
                return Ok(bytes);
            }
        }
        let mut bytes = outgoing.bytes(outgoing.length.min(PACKET_BYTES))?;
        let Socket { tcp, ip, .. } = &self.sockets[id];
        if let (Some(to), Some(connection), Some(remote)) =
            (tcp.peer_host, &tcp.connection, ip.remote)
        {
            let figures = connection.figures();
            self.effects.push(Effect::Wrote(Write {
                flow: flow(connection),
                to,
                port: if connection.is_server() { ip.local.port() } else { remote.port() },
                start: figures.written_bytes,
                acknowledged: figures.acknowledged_bytes,
                bytes: bytes.clone(),
            }));
            self.tell(id, || Happening::Sent(bytes.clone()));
        }
        self.sockets[id].tcp.rest = bytes.split_off(count);
        Ok(bytes)
    }

    pub(super) fn receive_tcp(
        &mut self,
        id: SocketId,
        limit: usize,
        flags: i32,
    ) -> SysResult<Incoming> {
        let has = |flag: i32| flags & flag != 0;
        if has(libc::MSG_ERRQUEUE) {
            return fail(libc::EAGAIN);
        }
        if self.sockets[id].listener.is_some() {
            return fail(libc::ENOTCONN);
        }
        if has(libc::MSG_OOB) {
            return self.receive_urgent(id, limit, flags);
        }
        let read = self.with_connection(id, |connection, now| {
            let had_bytes = connection.has_unread();
            let bytes = connection.read(now, limit, has(libc::MSG_PEEK));
            (!bytes.is_empty() || limit == 0 && had_bytes).then_some(bytes)
        });
        let socket = &mut self.sockets[id];
        let (Some(Some(bytes)), Some(connection)) = (read, &socket.tcp.connection) else {
            if !socket.tcp.connection.as_ref().is_some_and(|it| it.has_peer_closed()) {
                socket.take_error()?;
            }
            return match socket.tcp_state().is_over() {
                _ if socket.shutdown.reading => Ok(Incoming::default()),
                true => fail(libc::ENOTCONN),
                false => fail(libc::EAGAIN),
            };
        };
        let stops_at_mark = if has(libc::MSG_PEEK) {
            connection.urgent().is_some()
        } else {
            connection.is_at_mark()
        };
        let mut control = Vec::new();
        if socket.options.is_on(options::TIMESTAMP) || socket.options.is_on(options::TIMESTAMP_NS) {
            control.extend(socket.timestamp(connection.figures().heard_at));
        }
        if socket.options.is_on(options::REPORT_UNREAD) {
            // The end of the stream counts as a byte, so that the program reads it.
            let left =
                connection.figures().unread_bytes + usize::from(connection.has_peer_closed());
            control.push(Control::int(libc::IPPROTO_TCP, libc::TCP_CM_INQ, left as i32));
        }
        Ok(Incoming {
            length: bytes.len(),
            bytes: if has(libc::MSG_TRUNC) { Vec::new() } else { bytes },
            control,
            may_continue: !stops_at_mark && !socket.shutdown.reading,
            ..Incoming::default()
        })
    }

    fn receive_urgent(&mut self, id: SocketId, limit: usize, flags: i32) -> SysResult<Incoming> {
        let socket = &mut self.sockets[id];
        let is_inline = socket.options.is_on(options::URGENT_INLINE);
        let Some(connection) = socket.tcp.connection.as_mut().filter(|_| !is_inline) else {
            return fail(libc::EINVAL);
        };
        let byte = match connection.urgent() {
            None | Some(Urgent::Taken) => return fail(libc::EINVAL),
            _ if connection.state().is_over() && !connection.has_peer_closed() => {
                return fail(libc::ENOTCONN);
            }
            Some(Urgent::Announced) if socket.shutdown.reading => return Ok(Incoming::default()),
            Some(Urgent::Announced) => return fail(libc::EAGAIN),
            Some(Urgent::Arrived(byte)) => byte,
        };
        if flags & libc::MSG_PEEK == 0 {
            connection.take_urgent();
        }
        let length = limit.min(1);
        Ok(Incoming {
            bytes: vec![byte; if flags & libc::MSG_TRUNC == 0 { length } else { 0 }],
            length,
            flags: libc::MSG_OOB | if limit == 0 { libc::MSG_TRUNC } else { 0 },
            ..Incoming::default()
        })
    }
}
