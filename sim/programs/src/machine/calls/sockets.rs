//! Calls that create, connect and configure sockets.

use super::{Answer, Call, Fd, Flags, OnSignal, Pointer, Reply, SUCCESS, fail};
use crate::machine::Machine;
use crate::machine::net::address::Address;
use crate::machine::net::effects::Handle;
use crate::machine::net::interfaces;
use crate::machine::net::stack::{Family, Identity, Place, Protocol};
use crate::machine::objects::Kind;
use crate::machine::trace::tracee::{Errno, Memory, SysResult};
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt as _;
use std::path::Path;
use syscalls::Sysno;

/// The size of `sockaddr_storage`, and of the largest option.
pub(super) const ADDRESS_BYTES_MAX: u32 = 128;
const VALUE_BYTES_MAX: usize = 256;

/// The bits of the type of a socket that are no flags.
const STYLE_BITS: i32 = 0xf;

// The requests of asm-generic/sockios.h that name the receiver of signals.
const FIOSETOWN: u64 = 0x8901;
const SIOCSPGRP: u64 = 0x8902;
const FIOGETOWN: u64 = 0x8903;
const SIOCGPGRP: u64 = 0x8904;

/// Reads the size of a buffer that the kernel fills.
fn capacity(memory: Memory, length: Pointer) -> SysResult<usize> {
    usize::try_from(memory.int(length)?).or(fail(libc::EINVAL))
}

/// Writes as much of an address as fits, and its whole length. Does nothing for the null pointer.
pub(super) fn write_address(
    memory: Memory,
    (address, length): (Option<Pointer>, Pointer),
    value: &[u8],
) -> SysResult<()> {
    let Some(address) = address else { return Ok(()) };
    memory.write(address, &value[..value.len().min(capacity(memory, length)?)])?;
    memory.set_int(length, value.len() as i32)
}

/// Returns the path of a Unix socket with a file.
fn socket_path(address: &Address) -> Option<&Path> {
    let Address::Unix(name) = address else { return None };
    name.first().filter(|&&first| first != 0).map(|_| Path::new(OsStr::from_bytes(name)))
}

fn unix_protocol(style: i32, protocol: i32) -> SysResult<Protocol> {
    match style {
        _ if ![0, libc::PF_UNIX].contains(&protocol) => fail(libc::EPROTONOSUPPORT),
        libc::SOCK_STREAM => Ok(Protocol::UnixStream),
        libc::SOCK_DGRAM | libc::SOCK_RAW => Ok(Protocol::UnixDatagrams),
        libc::SOCK_SEQPACKET => Ok(Protocol::UnixPackets),
        _ => fail(libc::ESOCKTNOSUPPORT),
    }
}

/// Splits the second argument of `socket`.
fn style_and_flags(kind: i32) -> SysResult<(i32, Flags)> {
    let flags = Flags(kind & !STYLE_BITS).only(libc::SOCK_NONBLOCK | libc::SOCK_CLOEXEC)?;
    Ok((kind & STYLE_BITS, flags))
}

impl Machine {
    pub(super) fn socket_of(&self, call: &Call, descriptor: Fd) -> SysResult<Handle> {
        self.simulated(call, descriptor).and_then(|object| self.socket(object)).ok_or_else(|| {
            let is_open = descriptor.0 >= 0 && self.descriptor_path(call, descriptor).is_symlink();
            Errno(if is_open { libc::ENOTSOCK } else { libc::EBADF })
        })
    }

    /// The identity for `SO_PEERCRED`.
    fn identity(&self, call: &Call) -> Identity {
        let process = &self.processes[call.process];
        let (user, group) = (process.credentials.user, process.credentials.group);
        Identity { pid: process.pid, user: user.effective, group: group.effective }
    }

    /// Returns whether a call on a socket returns instead of waiting.
    pub(super) fn must_not_wait(&self, socket: Handle, flags: i32) -> bool {
        self.objects[socket.object].is_nonblocking || flags & libc::MSG_DONTWAIT != 0
    }

    /// Waits for a socket. If the call must not wait any longer, returns what it has done so far.
    pub(super) fn wait_for_socket(&mut self, call: &Call, socket: Handle, flags: i32) -> Answer {
        use Sysno as S;
        let is_at =
            |index: usize| self.simulated(call, call.arguments[index]) == Some(socket.object);
        let sends = match call.kind() {
            Some(
                S::accept
                | S::accept4
                | S::read
                | S::readv
                | S::preadv2
                | S::recvfrom
                | S::recvmsg
                | S::recvmmsg,
            ) => false,
            Some(S::splice) => !is_at(0),
            Some(S::sendfile) => is_at(0),
            _ => true,
        };
        let timeout_ns = self.stack(socket.host).timeout_ns(socket.id, sends);
        if self.must_not_wait(socket, flags) || self.has_timed_out(call, timeout_ns) {
            return match self.progress(call).moved_bytes {
                0 => fail(libc::EAGAIN),
                moved => Ok(Reply::Value(moved as i64)),
            };
        }
        self.wait_for(call, socket.object);
        Ok(Reply::Wait(if timeout_ns.is_some() { OnSignal::Fails } else { OnSignal::MayRestart }))
    }

    pub(super) fn create_socket(
        &mut self,
        call: &Call,
        domain: i32,
        kind: i32,
        protocol: i32,
    ) -> Answer {
        let (style, flags) = style_and_flags(kind)?;
        let ip = if domain == libc::AF_INET { Family::Ipv4 } else { Family::Ipv6 };
        let is_ip = matches!(domain, libc::AF_INET | libc::AF_INET6);
        let (family, protocol) = match (domain, style, protocol) {
            (libc::AF_UNIX, ..) => (Family::Unix, unix_protocol(style, protocol)?),
            (_, libc::SOCK_STREAM, 0 | libc::IPPROTO_TCP) if is_ip => (ip, Protocol::Tcp),
            (_, libc::SOCK_DGRAM, 0 | libc::IPPROTO_UDP) if is_ip => (ip, Protocol::Udp),
            (libc::AF_NETLINK, libc::SOCK_RAW | libc::SOCK_DGRAM, libc::NETLINK_ROUTE) => {
                (Family::Netlink, Protocol::Netlink)
            }
            // `ss` then reads the tables in /proc/net, `su` writes no audit log, and Go uses plain TCP.
            (libc::AF_NETLINK, _, libc::NETLINK_SOCK_DIAG | libc::NETLINK_AUDIT)
            | (_, _, libc::IPPROTO_MPTCP) => {
                return fail(libc::EPROTONOSUPPORT);
            }
            _ => {
                let _ = self.not_simulated(call, &format!("socket({domain}, {style}, {protocol})"));
                let is_known = is_ip || domain == libc::AF_NETLINK;
                return fail(if is_known { libc::EPROTONOSUPPORT } else { libc::EAFNOSUPPORT });
            }
        };
        let id = self.with_stack(call.host, |stack| stack.create(family, protocol));
        let socket = self.add_socket(call.host, id);
        self.install(call, socket.object, flags).map(Reply::Value)
    }

    pub(super) fn socketpair(
        &mut self,
        call: &Call,
        domain: i32,
        kind: i32,
        protocol: i32,
        result: Pointer,
    ) -> Answer {
        let (style, flags) = style_and_flags(kind)?;
        if domain != libc::AF_UNIX {
            return fail(libc::EOPNOTSUPP);
        }
        let (protocol, caller) = (unix_protocol(style, protocol)?, self.identity(call));
        let ends = self.with_stack(call.host, |stack| stack.pair(protocol, caller));
        let [a, b] = ends.map(|id| self.add_socket(call.host, id).object);
        self.install_pair(call, (a, b), flags.into(), result.into())
    }

    fn read_address(
        &self,
        call: &Call,
        socket: Handle,
        name: (Pointer, u32),
    ) -> SysResult<Address> {
        if name.1 > ADDRESS_BYTES_MAX {
            return fail(libc::EINVAL);
        }
        let (family, protocol) = self.stack(socket.host).kind(socket.id);
        Address::parse(&call.memory.read(name.0, name.1 as usize)?, family, protocol)
    }

    /// Reads the address of a peer. Different paths can lead to the same Unix socket.
    pub(super) fn read_destination(
        &mut self,
        call: &Call,
        socket: Handle,
        name: (Pointer, u32),
    ) -> SysResult<Place> {
        let address = self.read_address(call, socket, name)?;
        let file =
            socket_path(&address).map(|path| self.files(call).find_socket(path)).transpose()?;
        Ok(Place { address, file })
    }

    pub(super) fn bind(
        &mut self,
        call: &Call,
        descriptor: Fd,
        name: Pointer,
        length: u32,
    ) -> Answer {
        let socket = self.socket_of(call, descriptor)?;
        let (address, mut file) = (self.read_address(call, socket, (name, length))?, None);
        if let Some(path) = socket_path(&address) {
            if self.stack(socket.host).local_address(socket.id).is_some() {
                return fail(libc::EINVAL);
            }
            file = Some(self.files(call).bind_socket(path)?);
        }
        self.with_stack(socket.host, |stack| stack.bind(socket.id, Place { address, file }))
            .and(SUCCESS)
    }

    pub(super) fn listen(&mut self, call: &Call, descriptor: Fd, backlog: u32) -> Answer {
        let (socket, caller) = (self.socket_of(call, descriptor)?, self.identity(call));
        self.with_stack(socket.host, |stack| stack.listen(socket.id, backlog, caller)).and(SUCCESS)
    }

    pub(super) fn accept(
        &mut self,
        call: &Call,
        descriptor: Fd,
        name: Option<Pointer>,
        length: Pointer,
        flags: Flags,
    ) -> Answer {
        let flags = if call.is(Sysno::accept4) { flags } else { Flags(0) };
        let listener = self.socket_of(call, descriptor)?;
        flags.only(libc::SOCK_NONBLOCK | libc::SOCK_CLOEXEC)?;
        match self.stack(listener.host).can_accept(listener.id) {
            Err(Errno(libc::EAGAIN)) => return self.wait_for_socket(call, listener, 0),
            result => result?,
        }
        // Without a free descriptor, the connection stays in the queue.
        let object = self.add_object(listener.host, Kind::Reserved);
        let descriptor = self.install(call, object, flags)?;
        let (id, remote) = self.with_stack(listener.host, |stack| {
            let id = stack.accept(listener.id)?;
            stack.attach(id, object);
            SysResult::Ok((
                id,
                Address::encode(stack.remote_address(id).as_ref(), stack.kind(id).0),
            ))
        })?;
        self.objects[object].kind = Kind::Socket(id);
        write_address(call.memory, (name, length), &remote).map(|()| Reply::Value(descriptor))
    }

    pub(super) fn connect(
        &mut self,
        call: &Call,
        descriptor: Fd,
        name: Pointer,
        length: u32,
    ) -> Answer {
        let (socket, caller) = (self.socket_of(call, descriptor)?, self.identity(call));
        if !self.progress(call).has_started {
            let to = self.read_destination(call, socket, (name, length))?;
            match self.with_stack(socket.host, |stack| stack.connect(socket.id, &to, caller)) {
                Err(Errno(libc::EINPROGRESS | libc::EALREADY))
                    if !self.must_not_wait(socket, 0) => {}
                Err(Errno(libc::EAGAIN)) => return self.wait_for_socket(call, socket, 0),
                result => return result.and(SUCCESS),
            }
            self.progress(call).has_started = true;
        }
        match self.with_stack(socket.host, |stack| stack.finish_connecting(socket.id)) {
            Err(Errno(libc::EALREADY)) => {
                self.wait_for_socket(call, socket, 0).or(fail(libc::EINPROGRESS))
            }
            result => result.and(SUCCESS),
        }
    }

    pub(super) fn shutdown(&mut self, call: &Call, descriptor: Fd, direction: i32) -> Answer {
        let socket = self.socket_of(call, descriptor)?;
        self.with_stack(socket.host, |stack| stack.shut_down(socket.id, direction)).and(SUCCESS)
    }

    /// Returns whether the `close` of a socket with `SO_LINGER` waits for the peer.
    pub(super) fn lingers(&mut self, call: &Call, descriptor: Fd) -> bool {
        let object = self.object_of(call, descriptor).filter(|&id| self.objects[id].is_unshared());
        let Some(socket) = object.and_then(|object| self.socket(object)) else { return false };
        let Some(limit) = self.with_stack(socket.host, |stack| stack.linger(socket.id)) else {
            return false;
        };
        // On the loopback interface, the acknowledgement has just arrived.
        let waits = self.with_stack(socket.host, |stack| stack.linger(socket.id)).is_some()
            && !self.is_interrupted(call)
            && !self.has_timed_out(call, Some(limit.as_nanos() as i64));
        if waits {
            self.wait_for(call, socket.object);
        }
        waits
    }

    /// `getsockname` and `getpeername`.
    pub(super) fn socket_name(
        &mut self,
        call: &Call,
        descriptor: Fd,
        name: Pointer,
        length: Pointer,
    ) -> Answer {
        let Handle { host, id, .. } = self.socket_of(call, descriptor)?;
        let stack = self.stack(host);
        let address = match call.is(Sysno::getsockname) {
            true => stack.local_address(id),
            false if stack.has_peer(id) => stack.remote_address(id),
            false => return fail(libc::ENOTCONN),
        };
        let bytes = Address::encode(address.as_ref(), stack.kind(id).0);
        write_address(call.memory, (Some(name), length), &bytes).and(SUCCESS)
    }

    pub(super) fn setsockopt(
        &mut self,
        call: &Call,
        descriptor: Fd,
        level: i32,
        name: i32,
        value: Pointer,
        length: i32,
    ) -> Answer {
        let socket = self.socket_of(call, descriptor)?;
        let length = usize::try_from(length).or(fail(libc::EINVAL))?;
        let value = call.memory.read(value, length.min(VALUE_BYTES_MAX))?;
        self.with_stack(socket.host, |stack| stack.set_option(socket.id, (level, name), &value))?;
        SUCCESS
    }

    pub(super) fn getsockopt(
        &mut self,
        call: &Call,
        descriptor: Fd,
        level: i32,
        name: i32,
        value: Pointer,
        length: Pointer,
    ) -> Answer {
        let (socket, capacity) =
            (self.socket_of(call, descriptor)?, capacity(call.memory, length)?);
        let mut bytes =
            self.with_stack(socket.host, |stack| stack.get_option(socket.id, (level, name)))?;
        bytes.truncate(capacity);
        call.memory.write(value, &bytes)?;
        call.memory.set_int(length, bytes.len() as i32).and(SUCCESS)
    }

    pub(super) fn control_socket(
        &mut self,
        call: &Call,
        socket: Handle,
        request: u64,
        argument: Pointer,
    ) -> SysResult<()> {
        let target = &mut self.objects[socket.object].signal_target;
        match request {
            FIOSETOWN | SIOCSPGRP => call.memory.int(argument).map(|id| *target = id),
            FIOGETOWN | SIOCGPGRP => call.memory.set_int(argument, *target),
            libc::SIOCGIFNAME..=libc::SIOCGIFINDEX => {
                control_interface(call, &self.names.addresses, request, argument)
            }
            _ => {
                let count = self.stack(socket.host).count(socket.id, request);
                call.memory.set_int(argument, count.unwrap_or(fail(libc::ENOTTY))? as i32)
            }
        }
    }
}

/// Answers an `ioctl` of netdevice(7).
fn control_interface(
    call: &Call,
    addresses: &crate::machine::AddressPlan,
    request: u64,
    argument: Pointer,
) -> SysResult<()> {
    let memory = call.memory;
    if request != libc::SIOCGIFCONF {
        let mut bytes = [0; interfaces::REQUEST_BYTES];
        memory.read_into(argument, &mut bytes)?;
        interfaces::answer_request((call.host, addresses), request, &mut bytes)?;
        return memory.write(argument, &bytes);
    }
    let ([capacity, list], mut requests) =
        (memory.words(argument)?, interfaces::list((call.host, addresses)));
    if list != 0 {
        requests.truncate(capacity as u32 as usize / interfaces::REQUEST_BYTES);
        memory.write(list, requests.as_flattened())?;
    }
    memory.set_int(argument, requests.as_flattened().len() as i32)
}
