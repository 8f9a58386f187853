//! The options of sockets whose value is a number, with their defaults and ranges. The sources are
//! socket(7), tcp(7), udp(7), ip(7) and ipv6(7). `configure.rs` has the options with other values.

use super::fail;
use crate::machine::trace::tracee::SysResult;
use Values::{Any, Between, Flag, Ignored, OrDefault};
use std::collections::BTreeMap;

/// The level and the name.
pub(super) type Key = (i32, i32);

pub(super) const SOCKET: i32 = libc::SOL_SOCKET;
pub(super) const IP: i32 = libc::IPPROTO_IP;
pub(super) const IPV6: i32 = libc::IPPROTO_IPV6;
pub(super) const TCP: i32 = libc::IPPROTO_TCP;
pub(super) const UDP: i32 = libc::IPPROTO_UDP;

/// The default of `net.core.wmem_default`, `rmem_default`, `wmem_max` and `rmem_max` in Linux 6.1.
pub(super) const BUFFER_BYTES: i32 = 212_992;

#[derive(Clone, Copy)]
enum Values {
    /// Any number but 0 is stored as 1.
    Flag,
    Between(i32, i32),
    /// From this number to 255. -1 restores the default.
    OrDefault(i32),
    Any,
    /// The option has no effect here, so the report warns of any value but the default.
    Ignored(&'static str),
}

pub(super) const REUSE_ADDRESS: Key = (SOCKET, libc::SO_REUSEADDR);
pub(super) const REUSE_PORT: Key = (SOCKET, libc::SO_REUSEPORT);
pub(super) const KEEP_ALIVE: Key = (SOCKET, libc::SO_KEEPALIVE);
pub(super) const BROADCAST: Key = (SOCKET, libc::SO_BROADCAST);
pub(super) const URGENT_INLINE: Key = (SOCKET, libc::SO_OOBINLINE);
pub(super) const PASS_CREDENTIALS: Key = (SOCKET, libc::SO_PASSCRED);
pub(super) const TIMESTAMP: Key = (SOCKET, libc::SO_TIMESTAMP);
pub(super) const TIMESTAMP_NS: Key = (SOCKET, libc::SO_TIMESTAMPNS);
pub(super) const REPORT_DROPS: Key = (SOCKET, libc::SO_RXQ_OVFL);
pub(super) const SEND_BUFFER: Key = (SOCKET, libc::SO_SNDBUF);
pub(super) const RECEIVE_BUFFER: Key = (SOCKET, libc::SO_RCVBUF);
pub(super) const LOW_WATER: Key = (SOCKET, libc::SO_RCVLOWAT);
pub(super) const DEVICE: Key = (SOCKET, libc::SO_BINDTOIFINDEX);
pub(super) const CLASS: Key = (IP, libc::IP_TOS);
pub(super) const HOPS: Key = (IP, libc::IP_TTL);
pub(super) const MTU_DISCOVERY: Key = (IP, libc::IP_MTU_DISCOVER);
pub(super) const QUEUE_ERRORS: Key = (IP, libc::IP_RECVERR);
pub(super) const FREE_BIND: Key = (IP, libc::IP_FREEBIND);
pub(super) const BIND_WITHOUT_PORT: Key = (IP, libc::IP_BIND_ADDRESS_NO_PORT);
pub(super) const GROUP_DEVICE: Key = (IP, libc::IP_MULTICAST_IF);
pub(super) const GROUP_HOPS: Key = (IP, libc::IP_MULTICAST_TTL);
pub(super) const GROUP_LOOP: Key = (IP, libc::IP_MULTICAST_LOOP);
pub(super) const ALL_GROUPS: Key = (IP, libc::IP_MULTICAST_ALL);
pub(super) const ONLY_IPV6: Key = (IPV6, libc::IPV6_V6ONLY);
pub(super) const CLASS_6: Key = (IPV6, libc::IPV6_TCLASS);
pub(super) const HOPS_6: Key = (IPV6, libc::IPV6_UNICAST_HOPS);
pub(super) const MTU_DISCOVERY_6: Key = (IPV6, libc::IPV6_MTU_DISCOVER);
pub(super) const NO_FRAGMENTS_6: Key = (IPV6, libc::IPV6_DONTFRAG);
pub(super) const QUEUE_ERRORS_6: Key = (IPV6, libc::IPV6_RECVERR);
pub(super) const FREE_BIND_6: Key = (IPV6, libc::IPV6_FREEBIND);
pub(super) const GROUP_DEVICE_6: Key = (IPV6, libc::IPV6_MULTICAST_IF);
pub(super) const GROUP_HOPS_6: Key = (IPV6, libc::IPV6_MULTICAST_HOPS);
pub(super) const GROUP_LOOP_6: Key = (IPV6, libc::IPV6_MULTICAST_LOOP);
pub(super) const ALL_GROUPS_6: Key = (IPV6, libc::IPV6_MULTICAST_ALL);
pub(super) const NO_DELAY: Key = (TCP, libc::TCP_NODELAY);
pub(super) const CORK: Key = (TCP, libc::TCP_CORK);
pub(super) const SEGMENT_MAX: Key = (TCP, libc::TCP_MAXSEG);
pub(super) const IDLE_S: Key = (TCP, libc::TCP_KEEPIDLE);
pub(super) const INTERVAL_S: Key = (TCP, libc::TCP_KEEPINTVL);
pub(super) const PROBES: Key = (TCP, libc::TCP_KEEPCNT);
pub(super) const SYN_RETRIES: Key = (TCP, libc::TCP_SYNCNT);
pub(super) const FIN_TIMEOUT_S: Key = (TCP, libc::TCP_LINGER2);
pub(super) const DEFER_S: Key = (TCP, libc::TCP_DEFER_ACCEPT);
pub(super) const WINDOW_MAX: Key = (TCP, libc::TCP_WINDOW_CLAMP);
pub(super) const USER_TIMEOUT_MS: Key = (TCP, libc::TCP_USER_TIMEOUT);
pub(super) const UNSENT_MAX: Key = (TCP, libc::TCP_NOTSENT_LOWAT);
pub(super) const REPORT_UNREAD: Key = (TCP, libc::TCP_INQ);
pub(super) const UDP_CORK: Key = (UDP, libc::UDP_CORK);
pub(super) const UDP_SEGMENT: Key = (UDP, libc::UDP_SEGMENT);
pub(super) const UDP_GRO: Key = (UDP, libc::UDP_GRO);

/// Returns the default and the values of an option.
fn lookup(key: Key) -> Option<(i32, Values)> {
    Some(match key {
        REUSE_ADDRESS
        | REUSE_PORT
        | KEEP_ALIVE
        | BROADCAST
        | URGENT_INLINE
        | PASS_CREDENTIALS
        | TIMESTAMP
        | TIMESTAMP_NS
        | REPORT_DROPS
        | QUEUE_ERRORS
        | FREE_BIND
        | BIND_WITHOUT_PORT
        | ONLY_IPV6
        | NO_FRAGMENTS_6
        | QUEUE_ERRORS_6
        | FREE_BIND_6
        | NO_DELAY
        | CORK
        | UDP_CORK
        | UDP_GRO
        | (IP, libc::IP_PKTINFO | libc::IP_RECVTTL | libc::IP_RECVTOS | libc::IP_ORIGDSTADDR)
        | (
            IPV6,
            libc::IPV6_RECVPKTINFO
            | libc::IPV6_RECVHOPLIMIT
            | libc::IPV6_RECVTCLASS
            | libc::IPV6_ORIGDSTADDR,
        ) => (0, Flag),
        GROUP_LOOP | ALL_GROUPS_6 => (1, Flag),
        ALL_GROUPS | GROUP_LOOP_6 => (1, Between(0, 1)),
        REPORT_UNREAD => (0, Between(0, 1)),
        SEND_BUFFER | RECEIVE_BUFFER => (BUFFER_BYTES, Any),
        LOW_WATER => (1, Any),
        CLASS | DEFER_S | WINDOW_MAX | UNSENT_MAX | SEGMENT_MAX | GROUP_DEVICE_6 => (0, Any),
        DEVICE | USER_TIMEOUT_MS => (0, Between(0, i32::MAX)),
        HOPS => (64, OrDefault(1)),
        HOPS_6 => (64, OrDefault(0)),
        CLASS_6 => (0, OrDefault(0)),
        GROUP_HOPS | GROUP_HOPS_6 => (1, OrDefault(0)),
        MTU_DISCOVERY | MTU_DISCOVERY_6 => (libc::IP_PMTUDISC_WANT, Between(0, 5)),
        IDLE_S => (7200, Between(1, 32_767)),
        INTERVAL_S => (75, Between(1, 32_767)),
        PROBES => (9, Between(1, 127)),
        SYN_RETRIES => (6, Between(1, 127)),
        FIN_TIMEOUT_S => (60, Any),
        UDP_SEGMENT => (0, Between(0, 65_535)),
        (TCP, libc::TCP_THIN_LINEAR_TIMEOUTS) => (0, Ignored("TCP_THIN_LINEAR_TIMEOUTS")),
        (SOCKET, libc::SO_MAX_PACING_RATE) => (-1, Ignored("SO_MAX_PACING_RATE")),
        _ => return lookup_harmless(key),
    })
}

/// The options that would change nothing on a real host of this kind either.
fn lookup_harmless(key: Key) -> Option<(i32, Values)> {
    Some(match key {
        // All hosts are neighbours, and no packet is damaged or has optional headers.
        (SOCKET, libc::SO_DONTROUTE | libc::SO_NO_CHECK)
        | (IP, libc::IP_RECVOPTS | libc::IP_RETOPTS)
        | (IPV6, libc::IPV6_RECVHOPOPTS | libc::IPV6_RECVDSTOPTS | libc::IPV6_RECVRTHDR) => {
            (0, Flag)
        }
        // The only queue of a host is never busy, and the host has one processor.
        (SOCKET, libc::SO_PRIORITY) => (0, Between(0, 6)),
        (SOCKET, libc::SO_INCOMING_CPU) => (-1, Any),
        // As on a route with `quickack`, and with 0 in `net.ipv4.tcp_fastopen`.
        (TCP, libc::TCP_QUICKACK) => (1, Flag),
        (TCP, libc::TCP_FASTOPEN) => (0, Between(0, i32::MAX)),
        _ => return None,
    })
}

/// Returns the value to store, and the name of the option if the report must warn of it.
pub(super) fn validate(key: Key, value: i32) -> SysResult<(i32, Option<&'static str>)> {
    let Some((default, values)) = lookup(key) else { return fail(libc::ENOPROTOOPT) };
    let value = match values {
        Flag => (value != 0).into(),
        Between(low, high) if (low..=high).contains(&value) => value,
        OrDefault(low) if (low..=255).contains(&value) => value,
        OrDefault(_) if value == -1 => default,
        Between(..) | OrDefault(_) => return fail(libc::EINVAL),
        Any => value,
        Ignored(name) => return Ok((value, (value != default).then_some(name))),
    };
    Ok((value, None))
}

pub(super) fn exists(key: Key) -> bool {
    lookup(key).is_some()
}

#[derive(Clone, Default)]
pub(super) struct Options {
    numbers: BTreeMap<Key, i32>,
    /// The fields of `struct linger`.
    pub(super) linger: (bool, i32),
    /// In nanoseconds. 0 means no timeout, and a negative one means no wait.
    pub(super) receive_timeout_ns: i64,
    pub(super) send_timeout_ns: i64,
    /// The address in `IP_MULTICAST_IF`.
    pub(super) group_source: [u8; 4],
    /// Whether `TCP_CONGESTION` has chosen Reno instead of CUBIC.
    pub(super) is_reno: bool,
}

impl Options {
    /// Returns `None` unless the program has set the option.
    pub(super) fn chosen(&self, key: Key) -> Option<i32> {
        self.numbers.get(&key).copied()
    }

    pub(super) fn get(&self, key: Key) -> i32 {
        self.chosen(key).or_else(|| Some(lookup(key)?.0)).unwrap_or(0)
    }

    pub(super) fn is_on(&self, key: Key) -> bool {
        self.get(key) != 0
    }

    pub(super) fn set(&mut self, key: Key, value: i32) {
        self.numbers.insert(key, value);
    }

    pub(super) fn send_buffer_bytes(&self) -> usize {
        self.get(SEND_BUFFER) as usize
    }

    pub(super) fn receive_buffer_bytes(&self) -> usize {
        self.get(RECEIVE_BUFFER) as usize
    }

    pub(super) fn linger_s(&self) -> Option<u32> {
        self.linger.0.then_some(self.linger.1 as u32)
    }

    /// How often `TCP_DEFER_ACCEPT` repeats the answer to a `SYN`. The delay starts with 1 s.
    pub(super) fn deferred_retries(&self) -> u32 {
        self.get(DEFER_S).checked_ilog2().map_or(0, |bits| bits + 1)
    }
}
