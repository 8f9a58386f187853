//! Calls that create, connect and configure sockets.

use super::{Answer, Call, Reply, SUCCESS, fail};
use crate::machine::Machine;
use crate::machine::host::USER_ID;
use crate::machine::net::address::Address;
use crate::machine::net::socket::{BUFFER_BYTES, Family, Socket, State};
use crate::machine::objects::{ALL_EVENTS, Kind, ObjectId};
use crate::machine::trace::tracee::{Errno, Memory, SysResult};
use std::collections::VecDeque;
use std::ffi::OsStr;
use std::os::unix::ffi::{OsStrExt as _, OsStringExt as _};
use std::path::Path;
use syscalls::Sysno;

/// The largest `sockaddr`, and the largest option that is stored.
const VALUE_BYTES_MAX: usize = 256;

pub(super) fn read_address(memory: Memory, address: u64, length: u64) -> SysResult<Address> {
    Address::parse(&memory.read(address, (length as u32 as usize).min(VALUE_BYTES_MAX))?)
}

/// Writes as much of a value as fits, and its whole length. Does nothing for the null pointer.
pub(super) fn write_address(
    memory: Memory,
    [address, length]: [u64; 2],
    value: &[u8],
) -> SysResult<()> {
    if address == 0 {
        return Ok(());
    }
    let capacity = memory.int(length)?.max(0) as usize;
    memory.write(address, &value[..value.len().min(capacity)])?;
    memory.set_int(length, value.len() as i32)
}

/// Returns the path of a Unix socket with a file.
fn socket_path(address: &Address) -> Option<&Path> {
    let Address::Unix(name) = address else { return None };
    name.first().filter(|&&first| first != 0).map(|_| Path::new(OsStr::from_bytes(name)))
}

impl Machine {
    /// Different paths can name the same socket. Returns the one under which it was bound, and whether
    /// its file is missing.
    pub(super) fn destination(&mut self, call: &Call, to: Address) -> SysResult<(Address, bool)> {
        let Some(path) = socket_path(&to) else { return Ok((to, false)) };
        let (path, exists) = self.files(call).find_socket(path)?;
        Ok((Address::Unix(path.into_os_string().into_vec()), !exists))
    }

    /// Fails a call whose first argument is not a socket.
    pub(super) fn no_socket<T>(&self, call: &Call) -> SysResult<T> {
        let is_open = self.descriptor_path(call, call.arguments[0]).is_symlink();
        fail(if is_open { libc::ENOTSOCK } else { libc::EBADF })
    }

    pub(super) fn socket_of(&self, call: &Call, descriptor: u64) -> SysResult<ObjectId> {
        let is_socket = |&id: &ObjectId| self.get_socket(id).is_some();
        self.simulated(call, descriptor).filter(is_socket).map_or_else(|| self.no_socket(call), Ok)
    }

    pub(super) fn create_socket(
        &mut self,
        call: &Call,
        domain: u64,
        kind: u64,
        protocol: u64,
    ) -> Answer {
        let (domain, style, protocol) = (domain as i32, kind as i32 & 0xf, protocol as i32);
        let is_tcp_or_udp = matches!(
            (style, protocol),
            (libc::SOCK_STREAM, 0 | libc::IPPROTO_TCP) | (libc::SOCK_DGRAM, 0 | libc::IPPROTO_UDP)
        );
        let socket = match domain {
            libc::AF_INET if is_tcp_or_udp => Socket::new(Family::Ipv4, style),
            libc::AF_INET6 if is_tcp_or_udp => Socket::new(Family::Ipv6, style),
            libc::AF_UNIX => Socket::new(Family::Unix, style),
            libc::AF_NETLINK if protocol == libc::NETLINK_ROUTE => {
                Socket::new(Family::Netlink, libc::SOCK_DGRAM)
            }
            // `ss` then reads the tables in /proc/net.
            libc::AF_NETLINK if protocol == libc::NETLINK_SOCK_DIAG => {
                return fail(libc::EPROTONOSUPPORT);
            }
            // Go tries Multipath TCP first.
            _ if protocol == libc::IPPROTO_MPTCP => return fail(libc::EPROTONOSUPPORT),
            _ => {
                let _ = self.not_simulated(call, &format!("socket({domain}, {style}, {protocol})"));
                return fail(libc::EPROTONOSUPPORT);
            }
        };
        let object = self.add_object(call.host, Kind::Socket(socket));
        self.install(call, object, kind).map(Reply::Value)
    }

    pub(super) fn socketpair(
        &mut self,
        call: &Call,
        domain: u64,
        kind: u64,
        result: u64,
    ) -> Answer {
        if domain as i32 != libc::AF_UNIX {
            return fail(libc::EOPNOTSUPP);
        }
        let ends = self.pair(call.host, [Family::Unix; 2], kind as i32 & 0xf);
        self.install_pair(call, ends, kind, result)
    }

    /// Reads an address, which must fit the family of the socket.
    fn address_for(
        &self,
        call: &Call,
        id: ObjectId,
        address: u64,
        length: u64,
    ) -> SysResult<Address> {
        let address = read_address(call.memory, address, length)?;
        match (self.socket(id).family, &address) {
            (Family::Ipv4, Address::Ip(ip)) if ip.is_ipv4() => Ok(address),
            (Family::Ipv6, Address::Ip(_))
            | (Family::Unix, Address::Unix(_))
            | (Family::Netlink, Address::Netlink) => Ok(address),
            _ => fail(libc::EAFNOSUPPORT),
        }
    }

    pub(super) fn bind_socket(
        &mut self,
        call: &Call,
        descriptor: u64,
        address: u64,
        length: u64,
    ) -> Answer {
        let id = self.socket_of(call, descriptor)?;
        let mut address = self.address_for(call, id, address, length)?;
        if let Some(path) = socket_path(&address) {
            address =
                Address::Unix(self.files(call).bind_socket(path)?.into_os_string().into_vec());
        }
        self.bind(id, address).and(SUCCESS)
    }

    pub(super) fn listen(&mut self, call: &Call, descriptor: u64) -> Answer {
        let id = self.socket_of(call, descriptor)?;
        self.bind_to_any_port(id)?;
        let socket = self.socket_mut(id);
        match socket.state {
            _ if socket.style == libc::SOCK_DGRAM => return fail(libc::EOPNOTSUPP),
            State::New => socket.state = State::Listening(VecDeque::new()),
            State::Listening(_) => {}
            State::Connecting | State::Connected => return fail(libc::EINVAL),
        }
        SUCCESS
    }

    pub(super) fn accept(
        &mut self,
        call: &Call,
        descriptor: u64,
        address: u64,
        length: u64,
        flags: u64,
    ) -> Answer {
        let id = self.socket_of(call, descriptor)?;
        let State::Listening(waiting) = &mut self.socket_mut(id).state else {
            return fail(libc::EINVAL);
        };
        let Some(connection) = waiting.pop_front() else {
            return self.block(call, id, 0, libc::SO_RCVTIMEO);
        };
        let socket = self.socket(connection);
        let remote = Address::encode(socket.remote.as_ref(), socket.family);
        let descriptor = self.install(call, connection, flags)?;
        write_address(call.memory, [address, length], &remote).map(|()| Reply::Value(descriptor))
    }

    pub(super) fn connect(
        &mut self,
        call: &Call,
        descriptor: u64,
        address: u64,
        length: u64,
    ) -> Answer {
        let id = self.socket_of(call, descriptor)?;
        let has_started = std::mem::replace(&mut self.progress(call).has_started, true);
        self.socket_mut(id).take_error()?;
        if self.socket(id).style == libc::SOCK_DGRAM {
            if call.memory.read(address, 2)? == [0, 0] {
                self.disconnect_datagrams(id);
                return SUCCESS;
            }
            let to = self.address_for(call, id, address, length)?;
            let (to, _) = self.destination(call, to)?;
            return self.connect_datagrams(id, to).and(SUCCESS);
        }
        let is_new = self.socket(id).state == State::New;
        if is_new {
            let to = self.address_for(call, id, address, length)?;
            let (to, is_missing) = self.destination(call, to)?;
            self.connect_stream(id, &to)
                .map_err(|errno| if is_missing { Errno(libc::ENOENT) } else { errno })?;
        }
        match self.socket(id).state {
            State::Connecting => match self.block(call, id, 0, libc::SO_SNDTIMEO) {
                Err(Errno(libc::EAGAIN)) => {
                    fail(if is_new || has_started { libc::EINPROGRESS } else { libc::EALREADY })
                }
                waits => waits,
            },
            State::Connected if is_new || has_started => SUCCESS,
            _ => fail(libc::EISCONN),
        }
    }

    pub(super) fn shutdown(&mut self, call: &Call, descriptor: u64, direction: u64) -> Answer {
        let id = self.socket_of(call, descriptor)?;
        let socket = self.socket_mut(id);
        match std::mem::replace(&mut socket.state, State::New) {
            State::Connected => socket.state = State::Connected,
            // Programs use this to wake a thread that waits in `accept`.
            State::Listening(waiting) => {
                for connection in waiting {
                    self.release(connection);
                }
            }
            State::Connecting => {
                socket.state = State::Connecting;
                self.break_connection(id, libc::ECONNRESET);
            }
            State::New if socket.style == libc::SOCK_DGRAM => socket.is_read_closed = true,
            State::New => return fail(libc::ENOTCONN),
        }
        if self.socket(id).state == State::Connected {
            self.socket_mut(id).is_read_closed |= direction as i32 != libc::SHUT_WR;
            if direction as i32 != libc::SHUT_RD {
                self.shut_down_writing(id);
            }
        }
        self.notify(id, ALL_EVENTS);
        SUCCESS
    }

    pub(super) fn socket_name(
        &mut self,
        call: &Call,
        descriptor: u64,
        address: u64,
        length: u64,
    ) -> Answer {
        let socket = self.socket(self.socket_of(call, descriptor)?);
        let is_connected = socket.state == State::Connected
            || socket.style == libc::SOCK_DGRAM && socket.remote.is_some();
        let name = match (call.is(Sysno::getsockname), is_connected) {
            (true, _) => &socket.local,
            (false, true) => &socket.remote,
            (false, false) => return fail(libc::ENOTCONN),
        };
        write_address(
            call.memory,
            [address, length],
            &Address::encode(name.as_ref(), socket.family),
        )
        .and(SUCCESS)
    }

    pub(super) fn setsockopt(
        &mut self,
        call: &Call,
        descriptor: u64,
        option: (i32, i32),
        value: u64,
        length: u64,
    ) -> Answer {
        let id = self.socket_of(call, descriptor)?;
        let value = call.memory.read(value, (length as u32 as usize).min(VALUE_BYTES_MAX))?;
        self.socket_mut(id).options.insert(option, value);
        self.schedule_keep_alive(id);
        SUCCESS
    }

    pub(super) fn getsockopt(
        &mut self,
        call: &Call,
        descriptor: u64,
        option: (i32, i32),
        value: u64,
        length: u64,
    ) -> Answer {
        let id = self.socket_of(call, descriptor)?;
        let capacity = (call.memory.int(length)?.max(0) as usize).min(VALUE_BYTES_MAX);
        let socket = self.socket_mut(id);
        let int = |value: i32| value.to_le_bytes().to_vec();
        let mut bytes = match option {
            (libc::SOL_SOCKET, libc::SO_ERROR) => int(std::mem::take(&mut socket.error)),
            (libc::SOL_SOCKET, libc::SO_TYPE) => int(socket.style),
            (libc::SOL_SOCKET, libc::SO_DOMAIN) => int(socket.family.number()),
            (libc::SOL_SOCKET, libc::SO_ACCEPTCONN) => {
                int(matches!(socket.state, State::Listening(_)).into())
            }
            (libc::SOL_SOCKET, libc::SO_PEERCRED) => {
                [1, USER_ID as i32, USER_ID as i32].map(int).concat()
            }
            _ if socket.options.contains_key(&option) => socket.options[&option].clone(),
            (libc::SOL_SOCKET, libc::SO_SNDBUF | libc::SO_RCVBUF) => int(BUFFER_BYTES as i32 / 4),
            (libc::IPPROTO_TCP, libc::TCP_MAXSEG) => int(1460),
            // The first field is the state: established, or closed.
            (libc::IPPROTO_TCP, libc::TCP_INFO) => {
                let state =
                    if socket.state == State::Connected && !socket.is_read_closed { 1 } else { 7 };
                [state].into_iter().chain([0; VALUE_BYTES_MAX]).collect()
            }
            (libc::IPPROTO_IP, libc::IP_OPTIONS) => Vec::new(),
            (libc::SOL_SOCKET, libc::SO_LINGER | libc::SO_RCVTIMEO | libc::SO_SNDTIMEO) => {
                vec![0; 16]
            }
            _ => int(0),
        };
        bytes.truncate(capacity);
        write_address(call.memory, [value, length], &bytes).and(SUCCESS)
    }
}
