//! What a host tells about its sockets: the tables in `/proc/net`, `TCP_INFO`, and `ioctl`.

use super::{Family, Protocol, Socket, SocketId, Stack, fail};
use crate::machine::net::table::SocketRow;
use crate::machine::net::tcp::State;
use crate::machine::trace::tracee::SysResult;
use splitbrain::Time;
use std::net::SocketAddr;
use std::time::Duration;

/// `TCP_LISTEN` of `net/tcp_states.h`.
const LISTENING: u8 = 10;

/// `SIOCATMARK` and `SIOCOUTQNSD` of linux/sockios.h.
const AT_MARK: u64 = 0x8905;
const UNSENT: u64 = 0x894b;

/// The size of `tcp_info` in Linux 6.1.
const INFO_BYTES: usize = 232;

impl Socket {
    fn state_number(&self) -> u8 {
        let has_peer = self.ip.remote.is_some() || self.unix.peer.is_some();
        match self.protocol {
            _ if self.listener.is_some() => LISTENING,
            Protocol::Tcp => self.tcp_state() as u8,
            _ if has_peer => State::Established as u8,
            _ => State::Closed as u8,
        }
    }

    /// The offsets are those of `struct tcp_info` in linux/tcp.h.
    pub(super) fn tcp_info(&self, now: Time) -> Vec<u8> {
        let mut info = vec![0; INFO_BYTES];
        let mut set = |offset: usize, size: usize, value: u64| {
            info[offset..offset + size].copy_from_slice(&value.to_le_bytes()[..size]);
        };
        let is_over = self.listener.is_none() && self.tcp_state().is_over();
        set(0, 1, if is_over { State::Closed as u64 } else { self.state_number().into() });
        if let Some(listener) = &self.listener {
            set(24, 4, listener.ready.len() as u64);
            set(28, 4, listener.backlog.into());
        } else if let Some(it) = self.tcp.connection.as_ref().map(|it| it.figures()) {
            let microseconds = |time: Duration| time.as_micros() as u64;
            let (segment, silence) = (it.segment_bytes as u64, now.since(it.heard_at));
            set(2, 1, it.retries.into());
            set(4, 1, it.retries.into());
            set(8, 4, microseconds(it.timeout));
            set(16, 4, segment);
            set(20, 4, segment);
            set(24, 4, ((it.queued_bytes - it.unsent_bytes) as u64).div_ceil(segment));
            set(52, 4, silence.as_millis() as u64);
            set(56, 4, silence.as_millis() as u64);
            set(68, 4, microseconds(it.round_trip).max(1));
            set(72, 4, microseconds(it.deviation));
            // The congestion window has its initial size.
            set(80, 4, 10);
            set(84, 4, segment);
            set(100, 4, it.retransmissions.into());
            set(120, 8, it.acknowledged_bytes);
            set(128, 8, it.received_bytes);
            set(144, 4, it.unsent_bytes as u64);
            set(200, 8, it.written_bytes - it.unsent_bytes as u64);
        }
        info
    }
}

impl Stack {
    /// Lists the Unix sockets, and the TCP and UDP sockets that can get packets.
    pub(crate) fn rows(&self) -> Vec<SocketRow> {
        let is_listed = |socket: &Socket| match socket.protocol {
            Protocol::Tcp => socket.state_number() != State::Closed as u8,
            Protocol::Udp => socket.ip.has_port,
            _ => socket.family == Family::Unix,
        };
        let row = |id: SocketId| {
            let socket = &self.sockets[id];
            let figures = socket.tcp.connection.as_ref().map(|it| it.figures());
            let waiting = socket.listener.as_ref().map(|listener| listener.ready.len());
            SocketRow {
                object: socket.object,
                family: socket.family,
                style: socket.protocol.style(),
                local: self.local_address(id),
                remote: self.remote_address(id),
                state: socket.state_number(),
                send_queue_bytes: figures.map_or(socket.unix.sent_bytes, |it| it.queued_bytes),
                receive_queue_bytes: waiting
                    .or(figures.map(|it| it.readable_bytes))
                    .unwrap_or(socket.inbox.charged_bytes),
            }
        };
        self.sockets.find_all(is_listed).into_iter().map(row).collect()
    }

    /// The addresses of the TCP listeners, in the order of their creation.
    pub(crate) fn listening_on(&self) -> Vec<SocketAddr> {
        let mut ids: Vec<_> = self.ports.listeners.iter().map(|&(_, id)| id).collect();
        ids.sort_unstable();
        ids.into_iter().map(|id| self.sockets[id].ip.local).collect()
    }

    /// Answers an `ioctl` whose result is a number. `None` for other requests.
    pub(crate) fn count(&self, id: SocketId, request: u64) -> Option<SysResult<usize>> {
        let socket = &self.sockets[id];
        let (connection, is_tcp) =
            (socket.tcp.connection.as_ref(), socket.protocol == Protocol::Tcp);
        let figures = connection.map(|connection| connection.figures());
        Some(Ok(match request {
            libc::FIONREAD if socket.listener.is_some() => return Some(fail(libc::EINVAL)),
            libc::TIOCOUTQ | UNSENT if socket.listener.is_some() && is_tcp => {
                return Some(fail(libc::EINVAL));
            }
            libc::FIONREAD if is_tcp => figures.map_or(0, |it| it.readable_bytes),
            libc::FIONREAD if socket.protocol.connects() => socket.inbox.bytes(),
            libc::FIONREAD => socket.inbox.messages.front().map_or(0, |first| first.bytes.len()),
            libc::TIOCOUTQ => figures.map_or(socket.unix.sent_bytes, |it| it.queued_bytes),
            UNSENT if is_tcp => figures.map_or(0, |it| it.unsent_bytes),
            AT_MARK if is_tcp => connection.is_some_and(|it| it.is_at_mark()).into(),
            _ => return None,
        }))
    }
}
