//! The tables of sockets in `/proc/net`.

use std::fmt::Write as _;
use std::net::{IpAddr, SocketAddr};

pub(crate) const SOCKET_TABLES: [&str; 7] = ["raw", "raw6", "tcp", "tcp6", "udp", "udp6", "unix"];

// The states of net/tcp_states.h.
const ESTABLISHED: u8 = 1;
const LISTENING: u8 = 10;

#[derive(Clone, Debug, Default)]
pub(crate) struct SocketFacts {
    /// `AF_INET`, `AF_INET6` or `AF_UNIX`.
    pub(crate) family: i32,
    /// Such as `SOCK_STREAM`.
    pub(crate) style: i32,
    pub(crate) local: Option<SocketAddr>,
    pub(crate) remote: Option<SocketAddr>,
    /// The name of a Unix socket. An abstract one starts with a zero.
    pub(crate) path: Vec<u8>,
    pub(crate) state: u8,
    pub(crate) send_queue_bytes: usize,
    pub(crate) receive_queue_bytes: usize,
    pub(crate) user: u32,
    /// 0 if no process has the socket.
    pub(crate) inode: u64,
}

/// Linux prints an address as words of 32 bits in the byte order of the processor.
fn hexadecimal(address: Option<SocketAddr>, is_ipv6: bool) -> String {
    let bytes = match (address.map(|it| it.ip().to_canonical()), is_ipv6) {
        (None, _) => vec![0; if is_ipv6 { 16 } else { 4 }],
        (Some(IpAddr::V4(ip)), false) => ip.octets().to_vec(),
        (Some(IpAddr::V4(ip)), true) => ip.to_ipv6_mapped().octets().to_vec(),
        (Some(IpAddr::V6(ip)), _) => ip.octets().to_vec(),
    };
    let mut text = String::new();
    for word in bytes.as_chunks().0 {
        let _ = write!(text, "{:08X}", u32::from_le_bytes(*word));
    }
    format!("{text}:{:04X}", address.map_or(0, |it| it.port()))
}

/// `name` is one of [`SOCKET_TABLES`].
pub(crate) fn socket_table(name: &str, all: &[SocketFacts]) -> String {
    if name == "unix" {
        return unix_table(all);
    }
    let is_ipv6 = name.ends_with('6');
    let family = if is_ipv6 { libc::AF_INET6 } else { libc::AF_INET };
    let (style, last_columns, rest) = match &name[..3] {
        "tcp" => (libc::SOCK_STREAM, "", "1 0000000000000000 100 0 0 10 0"),
        "udp" => (libc::SOCK_DGRAM, " ref pointer drops", "2 0000000000000000 0"),
        _ => (libc::SOCK_RAW, " ref pointer drops", ""),
    };
    let addresses = if is_ipv6 {
        "local_address                         remote_address                        "
    } else {
        "local_address rem_address   "
    };
    let mut text = format!(
        "  sl  {addresses}st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout inode{last_columns}\n"
    );
    let mut sockets: Vec<_> =
        all.iter().filter(|it| (it.family, it.style) == (family, style)).collect();
    sockets.sort_by_key(|it| it.state != LISTENING);
    for (index, it) in sockets.into_iter().enumerate() {
        let SocketFacts { state, send_queue_bytes, receive_queue_bytes, user, inode, .. } = it;
        let [local, remote] = [it.local, it.remote].map(|address| hexadecimal(address, is_ipv6));
        let _ = writeln!(
            text,
            "{index:4}: {local} {remote} {state:02X} {send_queue_bytes:08X}:{receive_queue_bytes:08X} \
             00:00000000 00000000 {user:5}        0 {inode} {rest}"
        );
    }
    text
}

fn unix_table(all: &[SocketFacts]) -> String {
    let mut text = "Num       RefCount Protocol Flags    Type St Inode Path\n".to_owned();
    for SocketFacts { style, state, inode, path, .. } in
        all.iter().filter(|it| it.family == libc::AF_UNIX)
    {
        // `__SO_ACCEPTCON`, and `SS_CONNECTED` or `SS_UNCONNECTED`.
        let flags = if *state == LISTENING { 1 << 16 } else { 0 };
        let state = if *state == ESTABLISHED { 3 } else { 1 };
        let path = String::from_utf8_lossy(path).replace('\0', "@");
        let line = format!(
            "{:016}: 00000002 00000000 {flags:08X} {style:04X} {state:02X} {inode:5} {path}",
            0
        );
        let _ = writeln!(text, "{}", line.trim_end());
    }
    text
}
