//! Reads and writes of sockets.

use super::ancillary::Attachments;
use super::buffers::{CONTROL_LENGTH, MESSAGE_BYTES, MESSAGE_FLAGS, Transfer};
use super::sockets::{ADDRESS_BYTES_MAX, write_address};
use super::time::Unit;
use super::{Answer, Call, Fd, Pointer, Reply, SUCCESS, fail, splice};
use crate::machine::Machine;
use crate::machine::net::address::Address;
use crate::machine::net::effects::Handle;
use crate::machine::net::stack::{Family, Outgoing, Place, Protocol};
use crate::machine::net::tcp::PACKET_BYTES;
use crate::machine::objects::Kind;
use crate::machine::trace::tracee::{Errno, SysResult};
use crate::quirks::Quirk;
use std::fs::File;
use std::os::unix::fs::FileExt as _;
use std::time::Duration;
use syscalls::Sysno;

/// Linux transfers at most this many bytes in one call.
const SENDFILE_BYTES_MAX: usize = 0x7fff_f000;

/// What a call sends.
struct Letter<'a> {
    length: usize,
    /// Takes the number of bytes to skip, and the number to return.
    read: &'a dyn Fn(usize, usize) -> SysResult<Vec<u8>>,
    flags: i32,
    to: Option<Place>,
    attachments: Attachments,
}

impl Machine {
    fn protocol(&self, socket: Handle) -> Protocol {
        self.stack(socket.host).kind(socket.id).1
    }

    pub(super) fn is_unix(&self, socket: Handle) -> bool {
        self.stack(socket.host).kind(socket.id).0 == Family::Unix
    }

    pub(super) fn read_socket(
        &mut self,
        call: &Call,
        socket: Handle,
        transfer: &Transfer,
    ) -> Answer {
        let (wanted, flags) = (transfer.buffers.bytes(), transfer.flags);
        if wanted == 0
            && [Sysno::read, Sysno::readv, Sysno::preadv2].into_iter().any(|it| call.is(it))
        {
            return SUCCESS;
        }
        let stack = self.stack(socket.host);
        let needed = match flags & libc::MSG_WAITALL {
            _ if !self.protocol(socket).is_stream() || self.must_not_wait(socket, flags) => 0,
            0 => wanted.min(stack.low_water_bytes(socket.id)),
            _ => wanted,
        };
        let never_waits = flags & (libc::MSG_ERRQUEUE | libc::MSG_OOB) != 0
            && self.protocol(socket) == Protocol::Tcp
            || flags & libc::MSG_ERRQUEUE != 0 && self.protocol(socket) == Protocol::Udp;
        loop {
            let earlier = self.progress(call).moved_bytes;
            // The error is for the next call.
            if earlier > 0 && self.stack(socket.host).would_fail(socket.id) {
                return Ok(Reply::Value(earlier as i64));
            }
            let (length, may_continue) = match self.receive_once(call, socket, transfer, earlier) {
                Err(Errno(libc::EAGAIN)) if !never_waits => {
                    return self.wait_for_socket(call, socket, flags);
                }
                result => result?,
            };
            if earlier + length >= needed || !may_continue {
                return Ok(Reply::Value((earlier + length) as i64));
            }
            if flags & libc::MSG_PEEK != 0 {
                // The next attempt sees the same bytes again.
                let waits = self.wait_for_socket(call, socket, flags).ok();
                let waits = waits.filter(|_| !self.is_interrupted(call));
                return Ok(waits.unwrap_or(Reply::Value(length as i64)));
            }
            self.progress(call).moved_bytes += length;
        }
    }

    /// Fills the buffers after their first `skipped` bytes. Returns the result of the read, and
    /// whether more bytes may be added.
    fn receive_once(
        &mut self,
        call: &Call,
        socket: Handle,
        transfer: &Transfer,
        skipped: usize,
    ) -> SysResult<(usize, bool)> {
        let limit = transfer.buffers.bytes() - skipped;
        let no_wait = if self.must_not_wait(socket, 0) { libc::MSG_DONTWAIT } else { 0 };
        let flags = transfer.flags | no_wait;
        let incoming =
            self.with_stack(socket.host, |stack| stack.receive(socket.id, limit, flags))?;
        let family = self.stack(socket.host).kind(socket.id).0;
        let (control_bytes, is_cut) = self.write_control(call, transfer, incoming.control)?;
        transfer.buffers.scatter(call.memory, skipped, &incoming.bytes)?;
        if skipped == 0 {
            let from = incoming.from.map(|from| Address::encode(Some(&from), family));
            let (name, length) = transfer.name;
            write_address(call.memory, (name, Pointer(length)), &from.unwrap_or_default())?;
        }
        if let Some(header) = transfer.header {
            let cut = if is_cut { libc::MSG_CTRUNC } else { 0 };
            let flags = incoming.flags | cut | flags & libc::MSG_CMSG_CLOEXEC;
            call.memory.set_words(header + CONTROL_LENGTH, &[control_bytes as u64])?;
            call.memory.set_int(header + MESSAGE_FLAGS, flags)?;
        }
        Ok((incoming.length, incoming.may_continue))
    }

    pub(super) fn write_socket(
        &mut self,
        call: &Call,
        socket: Handle,
        transfer: &Transfer,
    ) -> Answer {
        let read = |skipped, count| transfer.buffers.gather(call.memory, skipped, count);
        let letter = self.letter(call, socket, transfer, &read)?;
        self.send_all(call, socket, &letter)
    }

    fn letter<'a>(
        &mut self,
        call: &Call,
        socket: Handle,
        transfer: &Transfer,
        read: &'a dyn Fn(usize, usize) -> SysResult<Vec<u8>>,
    ) -> SysResult<Letter<'a>> {
        let protocol = self.protocol(socket);
        let to = match (transfer.name, protocol) {
            ((None, _) | (_, 0), _) | (_, Protocol::Tcp | Protocol::UnixPackets) => None,
            (_, Protocol::UnixStream) => Some(Place { address: Address::Unspecified, file: None }),
            ((Some(name), length), _) => {
                // Unlike `sendto`, `sendmsg` cuts an address that is too long.
                let most = if transfer.header.is_some() { ADDRESS_BYTES_MAX } else { u32::MAX };
                Some(self.read_destination(call, socket, (name, (length as u32).min(most)))?)
            }
        };
        let attachments = self.read_control(call, socket, transfer.control)?;
        Ok(Letter {
            length: transfer.buffers.bytes(),
            read,
            flags: transfer.flags,
            to,
            attachments,
        })
    }

    /// Sends a message, or as much of a stream as the call may wait for.
    fn send_all(&mut self, call: &Call, socket: Handle, letter: &Letter<'_>) -> Answer {
        let may_be_short = self.must_not_wait(socket, letter.flags)
            && self.stack(socket.host).leaves_host(socket.id);
        loop {
            let written = self.progress(call).moved_bytes;
            // The error is for the next call.
            if written > 0 && self.stack(socket.host).has_error(socket.id) {
                return Ok(Reply::Value(written as i64));
            }
            let most = (letter.length - written).min(PACKET_BYTES);
            let limit =
                if may_be_short { self.quirks.shorten(Quirk::ShortWrites, most) } else { most };
            let count = match self.send_once(call, socket, letter, (written, limit)) {
                Err(Errno(libc::EAGAIN)) => {
                    return self.wait_for_socket(call, socket, letter.flags);
                }
                Err(_) if written > 0 => return Ok(Reply::Value(written as i64)),
                Err(Errno(libc::EPIPE))
                    if letter.flags & libc::MSG_NOSIGNAL == 0
                        && self.protocol(socket).is_stream() =>
                {
                    return self.raise_broken_pipe(call);
                }
                result => result?,
            };
            self.progress(call).moved_bytes += count;
            if written + count == letter.length || limit < most {
                return Ok(Reply::Value((written + count) as i64));
            }
        }
    }

    /// Sends as many of these bytes as the socket takes at once.
    pub(super) fn send_bytes(
        &mut self,
        call: &Call,
        socket: Handle,
        bytes: &[u8],
        flags: i32,
    ) -> SysResult<usize> {
        let read = |skipped: usize, count: usize| Ok(bytes[skipped..][..count].to_vec());
        let attachments = self.read_control(call, socket, (Pointer(0), 0))?;
        let letter = Letter { length: bytes.len(), read: &read, flags, to: None, attachments };
        self.send_once(call, socket, &letter, (0, bytes.len()))
    }

    fn send_once(
        &mut self,
        call: &Call,
        socket: Handle,
        letter: &Letter<'_>,
        (skipped, limit): (usize, usize),
    ) -> SysResult<usize> {
        let Attachments { sender, rights, others } = &letter.attachments;
        let outgoing = Outgoing {
            length: letter.length - skipped,
            limit,
            read: &|count| (letter.read)(skipped, count),
            flags: letter.flags,
            to: letter.to.as_ref(),
            sender: *sender,
            rights: if skipped == 0 { rights } else { &[] },
            control: others,
        };
        let sent = self.with_stack(socket.host, |stack| stack.send(socket.id, &outgoing))?;
        self.record_bytes(call, &sent);
        Ok(sent.len())
    }

    /// `recvmmsg` and `sendmmsg`. A stream only takes one message in each call.
    pub(super) fn transfer_messages(
        &mut self,
        call: &Call,
        descriptor: Fd,
        headers: Pointer,
        count: u32,
        flags: i32,
        timeout: u64,
    ) -> Answer {
        let (socket, reads) = (self.socket_of(call, descriptor)?, call.is(Sysno::recvmmsg));
        let is_stream = self.protocol(socket).is_stream();
        let timeout_ns = Unit::Nanoseconds.read(call.memory, if reads { timeout } else { 0 })?;
        let now = self.now;
        let started_at = *self.progress(call).started_at.get_or_insert(now);
        // For messages, the progress of the call is their number.
        let mut done = if is_stream { 0 } else { self.progress(call).moved_bytes };
        while done < (count as usize).min(if is_stream { 1 } else { libc::UIO_MAXIOV as usize }) {
            if done > 0 && self.stack(socket.host).has_error(socket.id) {
                break;
            }
            let has_one = done > 0 && flags & libc::MSG_WAITFORONE != 0;
            let flags = if has_one { flags | libc::MSG_DONTWAIT } else { flags };
            let header = headers + done as u64 * MESSAGE_BYTES;
            let length = match self.transfer_message(call, socket, header, flags) {
                Ok(Reply::Value(length)) => length,
                Err(Errno(libc::EAGAIN)) if !is_stream && flags & libc::MSG_ERRQUEUE == 0 => {
                    return self.wait_for_socket(call, socket, flags);
                }
                Err(_) if done > 0 => break,
                other => return other,
            };
            call.memory.set_int(header + (MESSAGE_BYTES - 8), length as i32)?;
            done += 1;
            self.progress(call).moved_bytes = done;
            // Linux only looks at the timeout after a message.
            if timeout_ns.is_some_and(|ns| now.since(started_at) >= Duration::from_nanos(ns as u64))
            {
                break;
            }
        }
        if let Some(ns) = timeout_ns {
            let left_ns = (ns - now.since(started_at).as_nanos() as i64).max(0);
            call.memory.set_words(timeout, &Unit::Nanoseconds.words(left_ns))?;
        }
        Ok(Reply::Value(done as i64))
    }

    /// Only waits for a stream.
    fn transfer_message(
        &mut self,
        call: &Call,
        socket: Handle,
        header: Pointer,
        flags: i32,
    ) -> Answer {
        let transfer = Transfer::of_message(call, header, flags)?;
        let length = match (call.is(Sysno::recvmmsg), self.protocol(socket).is_stream()) {
            (true, true) => return self.read_socket(call, socket, &transfer),
            (false, true) => return self.write_socket(call, socket, &transfer),
            (true, false) => self.receive_once(call, socket, &transfer, 0)?.0,
            (false, false) => {
                let read = |skipped, count| transfer.buffers.gather(call.memory, skipped, count);
                let letter = self.letter(call, socket, &transfer, &read)?;
                self.send_once(call, socket, &letter, (0, letter.length))?
            }
        };
        Ok(Reply::Value(length as i64))
    }

    pub(super) fn sendfile(
        &mut self,
        call: &Call,
        to: Fd,
        from: Fd,
        offset: Option<Pointer>,
        count: usize,
    ) -> Answer {
        let socket = match self.socket_of(call, to) {
            Ok(socket) if self.protocol(socket).is_stream() => socket,
            Err(_) => return splice::send_to_pipe(self, call, to, from, offset, count),
            // After this error, programs use `read` and `write`, which the simulated disk sees.
            Ok(_) => return fail(libc::EINVAL),
        };
        if self
            .object_of(call, from)
            .is_some_and(|id| !matches!(self.objects[id].kind, Kind::File(_)))
        {
            return fail(libc::EINVAL);
        }
        // This checks that the descriptor is open for reading.
        self.real(call, Sysno::pread64, &[from.into(), 0, 0, 0])?;
        let file = File::open(self.descriptor_path(call, from))?;
        let [position] = match offset {
            Some(offset) => call.memory.words(offset)?,
            None => [self.file_position(call, from.into())?.0],
        };
        if (position as i64) < 0 {
            return fail(libc::EINVAL);
        }
        // The position has already moved by what this call has sent before it waited.
        let earlier = self.progress(call).moved_bytes;
        let (metadata, start) = (file.metadata()?, position.saturating_sub(earlier as u64));
        let size = if metadata.is_file() { metadata.len() } else { u64::MAX };
        let length = count.min(SENDFILE_BYTES_MAX).min(size.saturating_sub(start) as usize);
        if length <= earlier {
            return Ok(Reply::Value(earlier as i64));
        }
        let read = |skipped: usize, count: usize| {
            let mut bytes = vec![0; count];
            file.read_exact_at(&mut bytes, start + skipped as u64).or(fail(libc::EINVAL))?;
            Ok(bytes)
        };
        let attachments = self.read_control(call, socket, (Pointer(0), 0))?;
        let letter = Letter { length, read: &read, flags: 0, to: None, attachments };
        let reply = self.send_all(call, socket, &letter)?;
        if reply != Reply::Done {
            let end = start + self.progress(call).moved_bytes as u64;
            match offset {
                Some(offset) => call.memory.set_words(offset, &[end])?,
                None => {
                    self.real(call, Sysno::lseek, &[from.into(), end, libc::SEEK_SET as u64])?;
                }
            }
        }
        Ok(reply)
    }
}
