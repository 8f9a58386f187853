//! `setsockopt` and `getsockopt`. An option that is not here or in `options.rs` fails with
//! `ENOPROTOOPT`, as on a kernel without it.

use super::options::{self, BUFFER_BYTES, IP, IPV6, Key, SOCKET, TCP, UDP};
use super::{Effect, Family, Identity, Protocol, Socket, SocketId, Stack, fail};
use crate::machine::net::interfaces::{self, ETHERNET, LOOPBACK};
use crate::machine::net::tcp::{BufferSize, Connection, Delay, KeepAlive, Settings};
use crate::machine::objects::ALL_EVENTS;
use crate::machine::trace::tracee::{Errno, SysResult};
use std::time::Duration;

/// `SOCK_MIN_SNDBUF` and `SOCK_MIN_RCVBUF`.
const SEND_BYTES_MIN: i32 = 4608;
const RECEIVE_BYTES_MIN: i32 = 2304;

/// The default in `net.ipv4.tcp_wmem`, and what Linux makes of it on the loopback interface.
const UNCONNECTED_SEND_BYTES: i32 = 16_384;
const LOOPBACK_SEND_BYTES: usize = 2_626_560;

/// The buffers of [`Stack::has_small_buffers`]. The window holds two segments.
const SMALL_SEND_BUFFER: BufferSize = BufferSize::fixed(SEND_BYTES_MIN as usize);
const SMALL_RECEIVE_BUFFER: BufferSize = BufferSize::fixed(8192);

/// The size of the headers of IPv4 and TCP, and of the option for timestamps.
const HEADER_BYTES: usize = 40;
const TIMESTAMP_BYTES: usize = 12;

/// `net.ipv4.tcp_synack_retries`.
const SYN_ACK_RETRIES: u32 = 5;

const SECOND_NS: i64 = 1_000_000_000;

fn text(value: &[u8]) -> &[u8] {
    value.split(|&byte| byte == 0).next().unwrap_or_default()
}

fn ints<const N: usize>(value: &[u8]) -> SysResult<[i32; N]> {
    let words = value.as_chunks().0.first_chunk().ok_or(Errno(libc::EINVAL))?;
    Ok(words.map(i32::from_le_bytes))
}

/// Reads a `timeval`.
fn timeout_ns(value: &[u8]) -> SysResult<i64> {
    let words = value.as_chunks().0.first_chunk().ok_or(Errno(libc::EINVAL))?;
    let [seconds, microseconds] = words.map(i64::from_le_bytes);
    match microseconds {
        0..1_000_000 if seconds < 0 => Ok(-1),
        0..1_000_000 => Ok(seconds.saturating_mul(SECOND_NS).saturating_add(microseconds * 1000)),
        _ => fail(libc::EDOM),
    }
}

impl Socket {
    fn check_level(&self, level: i32, reads: bool) -> SysResult<()> {
        match (level, self.family, self.protocol) {
            (SOCKET, ..)
            | (IP, Family::Ipv4 | Family::Ipv6, _)
            | (IPV6, Family::Ipv6, _)
            | (TCP, _, Protocol::Tcp)
            | (UDP, _, Protocol::Udp) => Ok(()),
            (_, Family::Unix, _) => fail(libc::EOPNOTSUPP),
            (_, Family::Ipv4, _) if reads => fail(libc::EOPNOTSUPP),
            _ => fail(libc::ENOPROTOOPT),
        }
    }

    /// Corrects or refuses a number, as Linux does for some options.
    fn adjust(&self, key: Key, value: i32) -> SysResult<i32> {
        let doubled = (value as u32).min(BUFFER_BYTES as u32) as i32 * 2;
        let is_tcp = self.protocol == Protocol::Tcp;
        Ok(match key {
            options::SEND_BUFFER => doubled.max(SEND_BYTES_MIN),
            options::RECEIVE_BUFFER => doubled.max(RECEIVE_BYTES_MIN),
            options::LOW_WATER => {
                let most = self.options.chosen(options::RECEIVE_BUFFER);
                let most = most.unwrap_or(Settings::DEFAULT.receive_buffer.max_bytes as i32) / 2;
                (value as u32).clamp(1, if is_tcp { most } else { i32::MAX } as u32) as i32
            }
            // TCP keeps the bits of ECN for itself.
            options::CLASS | options::CLASS_6 if is_tcp => value & 0xfc,
            options::CLASS => value & 0xff,
            options::GROUP_HOPS | options::GROUP_DEVICE_6 | options::GROUP_HOPS_6 if is_tcp => {
                return fail(if key.0 == IP { libc::EINVAL } else { libc::ENOPROTOOPT });
            }
            options::GROUP_DEVICE_6 if value != 0 && interfaces::name(value).is_none() => {
                return fail(libc::ENODEV);
            }
            options::ONLY_IPV6 if self.ip.has_port => return fail(libc::EINVAL),
            options::SEGMENT_MAX if value != 0 && !(88..=32_767).contains(&value) => {
                return fail(libc::EINVAL);
            }
            options::WINDOW_MAX if value == 0 && !self.tcp_state().is_over() => {
                return fail(libc::EINVAL);
            }
            options::WINDOW_MAX if value != 0 => value.max(RECEIVE_BYTES_MIN / 2),
            options::FIN_TIMEOUT_S if value == 0 => 60,
            options::FIN_TIMEOUT_S => value.clamp(-1, 120),
            // The time of the retransmissions that cover this many seconds.
            options::DEFER_S => ((value.clamp(0, 127) as u32 + 1).next_power_of_two() - 1) as i32,
            _ => value,
        })
    }
}

impl Stack {
    pub(crate) fn set_option(&mut self, id: SocketId, key: Key, value: &[u8]) -> SysResult<()> {
        self.sockets[id].check_level(key.0, false)?;
        let own = &mut self.sockets[id].options;
        match key {
            (SOCKET, libc::SO_LINGER) => {
                let [is_on, seconds] = ints(value)?;
                own.linger = if is_on == 0 { (false, own.linger.1) } else { (true, seconds) };
            }
            (SOCKET, libc::SO_RCVTIMEO) => own.receive_timeout_ns = timeout_ns(value)?,
            (SOCKET, libc::SO_SNDTIMEO) => own.send_timeout_ns = timeout_ns(value)?,
            (SOCKET, libc::SO_BINDTODEVICE) => {
                let index =
                    if text(value).is_empty() { Some(0) } else { interfaces::index(text(value)) };
                own.set(options::DEVICE, index.ok_or(Errno(libc::ENODEV))?);
            }
            (TCP, libc::TCP_CONGESTION) => {
                if !matches!(text(value), b"cubic" | b"reno") {
                    return fail(if value.is_empty() { libc::EINVAL } else { libc::ENOENT });
                }
                own.is_reno = text(value) == b"reno";
                self.effects.push(Effect::Ignored("TCP_CONGESTION"));
            }
            (TCP, libc::TCP_ULP) => return fail(libc::ENOENT),
            // OpenSSH removes the options that a connection may have.
            (IP, libc::IP_OPTIONS) if value.is_empty() => {}
            options::GROUP_DEVICE => self.set_group_device(id, value)?,
            (IP, libc::IP_ADD_MEMBERSHIP)
            | (IPV6, libc::IPV6_ADD_MEMBERSHIP)
            | (IP | IPV6, libc::MCAST_JOIN_GROUP) => {
                self.change_membership(id, key, value, true)?;
            }
            (IP, libc::IP_DROP_MEMBERSHIP)
            | (IPV6, libc::IPV6_DROP_MEMBERSHIP)
            | (IP | IPV6, libc::MCAST_LEAVE_GROUP) => {
                self.change_membership(id, key, value, false)?;
            }
            // These need `CAP_NET_ADMIN`, which a container does not have.
            (SOCKET, libc::SO_SNDBUFFORCE | libc::SO_RCVBUFFORCE | libc::SO_MARK)
            | (IP, libc::IP_TRANSPARENT)
            | (IPV6, libc::IPV6_TRANSPARENT) => return fail(libc::EPERM),
            (SOCKET, libc::SO_DEBUG) => {
                return if ints(value)? == [0] { Ok(()) } else { fail(libc::EACCES) };
            }
            (SOCKET, libc::SO_ZEROCOPY | libc::SO_PEEK_OFF) | (TCP, libc::TCP_FASTOPEN_CONNECT) => {
                return fail(libc::EOPNOTSUPP);
            }
            (IP, _) if value.len() < 4 && !value.is_empty() => {
                self.set_number(id, key, value[0].into())?;
            }
            _ => self.set_number(id, key, ints::<1>(value)?[0])?,
        }
        Ok(())
    }

    fn set_number(&mut self, id: SocketId, key: Key, value: i32) -> SysResult<()> {
        let socket = &mut self.sockets[id];
        let (value, ignored) = options::validate(key, value)?;
        let value = socket.adjust(key, value)?;
        if matches!(key, options::TIMESTAMP | options::TIMESTAMP_NS) {
            socket.options.set(options::TIMESTAMP, 0);
            socket.options.set(options::TIMESTAMP_NS, 0);
        }
        socket.options.set(key, value);
        self.effects.extend(ignored.map(Effect::Ignored));
        match (key, value) {
            (options::QUEUE_ERRORS | options::QUEUE_ERRORS_6, 0) => socket.udp.errors.clear(),
            // Linux also drops the error of this datagram.
            (options::UDP_CORK, 0) => _ = self.push_datagram(id),
            (options::LOW_WATER | options::SEND_BUFFER, _) => self.notify(id, ALL_EVENTS),
            _ => {}
        }
        if self.sockets[id].tcp.connection.is_some() {
            let settings = self.tcp_settings(id);
            self.with_connection(id, |connection, now| connection.configure(now, settings));
            if matches!((key, value), (options::NO_DELAY, 1) | (options::CORK, 0)) {
                self.with_connection(id, Connection::push);
            }
        }
        Ok(())
    }

    pub(crate) fn get_option(&mut self, id: SocketId, key: Key) -> SysResult<Vec<u8>> {
        self.sockets[id].check_level(key.0, true)?;
        let (socket, own) = (&self.sockets[id], &self.sockets[id].options);
        let timeval = |ns: i64| {
            [ns.max(0) / SECOND_NS, ns.max(0) % SECOND_NS / 1000].map(i64::to_le_bytes).concat()
        };
        Ok(match key {
            (SOCKET, libc::SO_LINGER) => {
                [own.linger.0.into(), own.linger.1].map(i32::to_le_bytes).concat()
            }
            (SOCKET, libc::SO_RCVTIMEO) => timeval(own.receive_timeout_ns),
            (SOCKET, libc::SO_SNDTIMEO) => timeval(own.send_timeout_ns),
            (SOCKET, libc::SO_BINDTODEVICE) => {
                let name = interfaces::name(own.get(options::DEVICE));
                name.map(|name| format!("{name}\0").into_bytes()).unwrap_or_default()
            }
            (SOCKET, libc::SO_PEERCRED) => {
                socket.unix.peer_identity.unwrap_or(Identity::NONE).bytes()
            }
            (TCP, libc::TCP_CONGESTION) => {
                format!("{:\0<16}", if own.is_reno { "reno" } else { "cubic" }).into_bytes()
            }
            (TCP, libc::TCP_INFO) => socket.tcp_info(self.now),
            (IP, libc::IP_OPTIONS) => Vec::new(),
            options::GROUP_DEVICE => own.group_source.to_vec(),
            _ => self.get_number(id, key)?.to_le_bytes().to_vec(),
        })
    }

    fn get_number(&mut self, id: SocketId, key: Key) -> SysResult<i32> {
        let socket = &self.sockets[id];
        let (chosen, is_tcp) = (socket.options.chosen(key), socket.protocol == Protocol::Tcp);
        Ok(match (key, socket.tcp.connection.as_ref().map(|it| it.figures())) {
            ((SOCKET, libc::SO_ERROR), _) => std::mem::take(&mut self.sockets[id].error),
            ((SOCKET, libc::SO_TYPE), _) => socket.protocol.style(),
            ((SOCKET, libc::SO_DOMAIN), _) => socket.family.number(),
            ((SOCKET, libc::SO_PROTOCOL), _) if is_tcp => TCP,
            ((SOCKET, libc::SO_PROTOCOL), _) if socket.protocol == Protocol::Udp => UDP,
            ((SOCKET, libc::SO_PROTOCOL | libc::SO_DEBUG | libc::SO_MARK), _) => 0,
            ((SOCKET, libc::SO_ACCEPTCONN), _) => socket.listener.is_some().into(),
            ((SOCKET, libc::SO_SNDLOWAT), _) => 1,
            (options::SEND_BUFFER, Some(figures)) => figures.send_buffer_bytes as i32,
            (options::RECEIVE_BUFFER, Some(figures)) => figures.receive_buffer_bytes as i32,
            (options::SEGMENT_MAX, Some(figures)) => figures.segment_bytes as i32,
            (options::SEND_BUFFER, None) if is_tcp => chosen.unwrap_or(UNCONNECTED_SEND_BYTES),
            (options::RECEIVE_BUFFER, None) if is_tcp => {
                self.tcp_settings(id).receive_buffer.min_bytes as i32
            }
            (options::SEGMENT_MAX, None) => chosen.filter(|&bytes| bytes > 0).unwrap_or(536),
            ((IP, libc::IP_MTU) | (IPV6, libc::IPV6_MTU), _) => {
                socket.ip.remote.ok_or(Errno(libc::ENOTCONN))?;
                self.path_mtu_bytes(id).min(if key.0 == IP { 65_535 } else { usize::MAX }) as i32
            }
            _ if options::exists(key) => socket.options.get(key),
            _ => return fail(libc::ENOPROTOOPT),
        })
    }

    fn path_mtu_bytes(&self, id: SocketId) -> usize {
        let is_local = self.sockets[id].ip.remote.is_some_and(|remote| self.is_own(remote.ip()));
        interfaces::mtu_bytes(if is_local { LOOPBACK } else { ETHERNET })
    }

    /// The limit of a wait in nanoseconds, from `SO_SNDTIMEO` or `SO_RCVTIMEO`.
    pub(crate) fn timeout_ns(&self, id: SocketId, sends: bool) -> Option<i64> {
        let own = &self.sockets[id].options;
        let ns = if sends { own.send_timeout_ns } else { own.receive_timeout_ns };
        (ns != 0).then_some(ns.max(0))
    }

    /// The number of bytes for which a read of a stream waits.
    pub(crate) fn low_water_bytes(&self, id: SocketId) -> usize {
        self.sockets[id].options.get(options::LOW_WATER) as usize
    }

    pub(super) fn tcp_settings(&self, id: SocketId) -> Settings {
        let (socket, own) = (&self.sockets[id], &self.sockets[id].options);
        let Settings { mut send_buffer, mut receive_buffer, .. } = Settings::DEFAULT;
        if socket.tcp.peer_host.is_none() {
            send_buffer.min_bytes = LOOPBACK_SEND_BYTES;
        } else if self.has_small_buffers {
            (send_buffer, receive_buffer) = (SMALL_SEND_BUFFER, SMALL_RECEIVE_BUFFER);
        }
        let low_water_bytes = self.low_water_bytes(id);
        receive_buffer.min_bytes =
            (low_water_bytes * 2).clamp(receive_buffer.min_bytes, receive_buffer.max_bytes);
        let fixed = |key| own.chosen(key).map(|bytes| BufferSize::fixed(bytes as usize));
        let limit = |key| Some(own.get(key)).filter(|&value| value > 0).map(|value| value as usize);
        let seconds = |key| limit(key).map(|seconds| Duration::from_secs(seconds as u64));
        let headers = HEADER_BYTES + if socket.ip.local.is_ipv6() { 20 } else { 0 };
        let segment_bytes = self.path_mtu_bytes(id).min(65_535) - headers;
        let is_server = socket.parent.is_some() && own.chosen(options::SYN_RETRIES).is_none();
        let syn_retries =
            if is_server { SYN_ACK_RETRIES } else { own.get(options::SYN_RETRIES) as u32 };
        Settings {
            send_buffer: fixed(options::SEND_BUFFER).unwrap_or(send_buffer),
            receive_buffer: fixed(options::RECEIVE_BUFFER).unwrap_or(receive_buffer),
            window_bytes_max: limit(options::WINDOW_MAX).unwrap_or(usize::MAX),
            segment_bytes: segment_bytes.min(limit(options::SEGMENT_MAX).unwrap_or(usize::MAX))
                - TIMESTAMP_BYTES,
            delay: match (own.is_on(options::CORK), own.is_on(options::NO_DELAY)) {
                (true, _) => Delay::Cork,
                (false, true) => Delay::Never,
                (false, false) => Delay::Nagle,
            },
            unsent_bytes_max: limit(options::UNSENT_MAX).unwrap_or(usize::MAX),
            low_water_bytes,
            is_urgent_inline: own.is_on(options::URGENT_INLINE),
            keep_alive: own.is_on(options::KEEP_ALIVE).then(|| KeepAlive {
                idle: seconds(options::IDLE_S).unwrap_or_default(),
                interval: seconds(options::INTERVAL_S).unwrap_or_default(),
                probes: own.get(options::PROBES) as u32,
            }),
            user_timeout: limit(options::USER_TIMEOUT_MS)
                .map(|ms| Duration::from_millis(ms as u64)),
            syn_retries: syn_retries.max(own.deferred_retries() + 1),
            fin_timeout: seconds(options::FIN_TIMEOUT_S),
        }
    }
}
