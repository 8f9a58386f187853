//! Reads and writes of simulated descriptors.

use super::buffers::{CONTROL_LENGTH, MESSAGE_BYTES, MESSAGE_FLAGS, Transfer};
use super::sockets::{read_address, write_address};
use super::time::Unit;
use super::{Answer, Call, OnSignal, Reply, SUCCESS, fail, has};
use crate::machine::Machine;
use crate::machine::net::address::Address;
use crate::machine::net::socket::{BUFFER_BYTES, Family, Parcel, State};
use crate::machine::net::tcp::SEGMENT_BYTES;
use crate::machine::objects::{Kind, ObjectId, RealFile, WRITABLE};
use crate::machine::trace::tracee::{Errno, SysResult};
use std::fs::File;
use std::os::unix::fs::FileExt as _;
use syscalls::Sysno;

/// The header of a `cmsghdr` with descriptors, after its length.
const RIGHTS: u64 = libc::SOL_SOCKET as u64 | (libc::SCM_RIGHTS as u64) << 32;

impl Machine {
    /// Waits for an object, unless the call must not wait. `option` is the socket's timeout.
    pub(super) fn block(&mut self, call: &Call, id: ObjectId, flags: u64, option: i32) -> Answer {
        let timeout =
            self.get_socket(id).and_then(|socket| socket.options.get(&(libc::SOL_SOCKET, option)));
        let words = timeout.and_then(|bytes| bytes.as_chunks::<8>().0.first_chunk().copied());
        let timeout_ns =
            words.and_then(|words| Unit::Microseconds.to_ns(words.map(u64::from_le_bytes)).ok());
        let timeout_ns = timeout_ns.filter(|&ns| ns > 0);
        let must_not_wait = self.objects[id].is_nonblocking || has(flags, libc::MSG_DONTWAIT);
        if must_not_wait || self.has_timed_out(call, timeout_ns) {
            return match self.progress(call).moved_bytes {
                0 => fail(libc::EAGAIN),
                written => Ok(Reply::Value(written as i64)),
            };
        }
        self.wait_for(call, id);
        Ok(Reply::Wait(if timeout_ns.is_some() { OnSignal::Fails } else { OnSignal::MayRestart }))
    }

    pub(super) fn read(&mut self, call: &Call) -> Answer {
        let Some(id) = self.simulated(call, call.arguments[0]) else {
            return if call.is(Sysno::read) || call.is(Sysno::readv) {
                Ok(Reply::Real)
            } else {
                self.no_socket(call)
            };
        };
        let transfer = Transfer::of(call)?;
        let wanted = transfer.buffers.bytes();
        let count = |count: u64| (count > 0).then(|| count.to_le_bytes().to_vec());
        let bytes = match &mut self.objects[id].kind {
            Kind::Socket(_) => return self.read_socket(call, id, &transfer),
            &mut Kind::Pipe(end) => return self.read_pipe(call, id, end, &transfer),
            Kind::Random => {
                Some(self.hosts[call.host.index()].random_bytes(wanted.min(BUFFER_BYTES)))
            }
            &mut Kind::Counter(old) => return self.read_counter(call, id, old, &transfer),
            Kind::Silent => None,
            Kind::Printer(_) => return fail(libc::EBADF),
            Kind::Epoll(_) | Kind::File(_) | Kind::Process(_) => return fail(libc::EINVAL),
            _ if wanted < 8 => return fail(libc::EINVAL),
            Kind::Timer(alarm) => count(std::mem::take(&mut self.alarms[*alarm].expirations)),
            Kind::Signals { .. } if wanted < 128 => return fail(libc::EINVAL),
            &mut Kind::Signals { mask, .. } => {
                let signals =
                    std::iter::from_fn(|| self.take_signal(call, mask)).take(wanted / 128);
                Some(signals.flat_map(|it| it.descriptor_info()).collect::<Vec<_>>())
                    .filter(|it| !it.is_empty())
            }
        };
        match bytes {
            Some(bytes) => {
                Ok(Reply::Value(transfer.buffers.scatter(call.memory, 0, &bytes)? as i64))
            }
            None => self.block(call, id, 0, 0),
        }
    }

    fn read_socket(&mut self, call: &Call, id: ObjectId, transfer: &Transfer) -> Answer {
        let (wanted, flags) = (transfer.buffers.bytes(), transfer.flags);
        let earlier = self.progress(call).moved_bytes;
        let socket = self.socket_mut(id);
        let (family, is_stream) = (socket.family, socket.style == libc::SOCK_STREAM);
        if has(flags, libc::MSG_ERRQUEUE | libc::MSG_OOB) {
            return fail(libc::EAGAIN);
        }
        let gathers = is_stream && has(flags, libc::MSG_WAITALL) && !has(flags, libc::MSG_PEEK);
        if socket.inbox.is_empty() && earlier == 0 {
            socket.take_error()?;
            let is_unconnected = matches!(socket.state, State::New | State::Listening(_));
            if is_unconnected && socket.style != libc::SOCK_DGRAM {
                return fail(libc::ENOTCONN);
            }
        }
        if socket.inbox.is_empty() && !socket.is_read_closed && (wanted > 0 || !is_stream) {
            return self.block(call, id, flags, libc::SO_RCVTIMEO);
        }
        let is_last = socket.is_read_closed;
        let parcel = self.read_inbox(id, wanted - earlier, has(flags, libc::MSG_PEEK));
        let copied = earlier + transfer.buffers.scatter(call.memory, earlier, &parcel.bytes)?;
        if gathers && copied < wanted && !is_last && parcel.rights.is_empty() {
            self.progress(call).moved_bytes = copied;
            return self.block(call, id, flags, libc::SO_RCVTIMEO);
        }
        let from = parcel.from.map(|from| Address::encode(Some(&from), family)).unwrap_or_default();
        write_address(call.memory, transfer.name, &from)?;
        let is_control_cut = self.install_rights(call, transfer, parcel.rights)?;
        if transfer.header != 0 {
            let cut = |is_cut: bool, flag: i32| if is_cut { flag } else { 0 };
            let flags = cut(copied < parcel.bytes.len(), libc::MSG_TRUNC)
                | cut(is_control_cut, libc::MSG_CTRUNC);
            call.memory.set_int(transfer.header + MESSAGE_FLAGS, flags)?;
        }
        Ok(Reply::Value(
            if has(flags, libc::MSG_TRUNC) { parcel.bytes.len() } else { copied } as i64
        ))
    }

    /// Gives the reader the descriptors that have come with its bytes. Returns whether some of them
    /// did not fit.
    fn install_rights(
        &mut self,
        call: &Call,
        transfer: &Transfer,
        rights: Vec<ObjectId>,
    ) -> SysResult<bool> {
        let [control, capacity] = transfer.control;
        let flags =
            if has(transfer.flags, libc::MSG_CMSG_CLOEXEC) { libc::O_CLOEXEC as u64 } else { 0 };
        let (mut length, mut is_cut) = (16, false);
        for object in rights {
            is_cut |= length + 4 > capacity;
            if is_cut {
                self.release(object);
            } else {
                call.memory.set_int(control + length, self.install(call, object, flags)? as i32)?;
                length += 4;
            }
        }
        if length > 16 {
            call.memory.set_words(control, &[length, RIGHTS])?;
        }
        if transfer.header != 0 {
            let used = if length > 16 { length.next_multiple_of(8).min(capacity) } else { 0 };
            call.memory.set_words(transfer.header + CONTROL_LENGTH, &[used])?;
        }
        Ok(is_cut)
    }

    pub(super) fn write(&mut self, call: &Call) -> Answer {
        let Some(id) = self.simulated(call, call.arguments[0]) else {
            return if call.is(Sysno::write) || call.is(Sysno::writev) {
                self.write_file(call)
            } else {
                self.no_socket(call)
            };
        };
        let transfer = Transfer::of(call)?;
        let total = transfer.buffers.bytes();
        match &mut self.objects[id].kind {
            Kind::Socket(_) => return self.write_socket(call, id, &transfer),
            &mut Kind::Pipe(end) => return self.write_pipe(call, id, end, &transfer),
            Kind::Printer(_) => return self.print(call, id, &transfer),
            &mut Kind::Counter(old) => return self.write_counter(call, id, old, &transfer),
            Kind::Random => {}
            _ => return fail(libc::EINVAL),
        }
        Ok(Reply::Value(total as i64))
    }

    /// Writes to an output or to a line file.
    pub(super) fn print(&mut self, call: &Call, id: ObjectId, transfer: &Transfer) -> Answer {
        let total = transfer.buffers.bytes();
        for start in (0..total).step_by(BUFFER_BYTES) {
            let bytes =
                transfer.buffers.gather(call.memory, start, (total - start).min(BUFFER_BYTES))?;
            self.record_bytes(call, &bytes);
            if let Kind::Printer(printer) | Kind::File(RealFile::Lines(printer)) =
                &mut self.objects[id].kind
            {
                printer.print(&bytes, &mut self.events, &mut self.notices);
            }
        }
        // Output counts as work, so that the owner gets its turn before memory runs out.
        self.hosts[call.host.index()].burst_calls += (total / 4096) as u32;
        Ok(Reply::Value(total as i64))
    }

    fn write_socket(&mut self, call: &Call, id: ObjectId, transfer: &Transfer) -> Answer {
        let (total, style) = (transfer.buffers.bytes(), self.socket(id).style);
        if style != libc::SOCK_STREAM && total > BUFFER_BYTES / 2 {
            return fail(libc::EMSGSIZE);
        }
        if style == libc::SOCK_DGRAM {
            let [name, length] = transfer.name;
            let to = (name != 0).then(|| read_address(call.memory, name, length)).transpose()?;
            let to = to.map(|to| self.destination(call, to)).transpose()?.map(|(to, _)| to);
            let parcel = self.parcel(call, transfer, 0, total)?;
            let rights = parcel.rights.clone();
            self.send_datagram(id, to, parcel)
                .inspect_err(|_| rights.iter().for_each(|&right| self.release(right)))?;
            return Ok(Reply::Value(total as i64));
        }
        loop {
            let written = self.progress(call).moved_bytes;
            match self.check_writable(id) {
                Err(_) if written > 0 => return Ok(Reply::Value(written as i64)),
                Err(Errno(libc::EPIPE)) if !has(transfer.flags, libc::MSG_NOSIGNAL) => {
                    return self.raise_broken_pipe(call);
                }
                result => result?,
            }
            if written == total {
                return Ok(Reply::Value(total as i64));
            }
            let socket = self.socket(id);
            let (free, left) = (self.free_bytes(socket), total - written);
            // A small write to a pipe is never split, and neither is a message.
            let is_whole = style != libc::SOCK_STREAM;
            if socket.state == State::Connecting || free < left.min(libc::PIPE_BUF) {
                return self.block(call, id, transfer.flags, libc::SO_SNDTIMEO);
            }
            let count = if is_whole { left } else { left.min(free).min(SEGMENT_BYTES) };
            let parcel = self.parcel(call, transfer, written, count)?;
            self.send_parcel(id, parcel);
            self.progress(call).moved_bytes += count;
            if written + count == total {
                return Ok(Reply::Value(total as i64));
            }
        }
    }

    /// Reads a part of the bytes of a write. The first part carries the passed descriptors.
    fn parcel(
        &mut self,
        call: &Call,
        transfer: &Transfer,
        start: usize,
        count: usize,
    ) -> SysResult<Parcel> {
        let bytes = transfer.buffers.gather(call.memory, start, count)?;
        self.record_bytes(call, &bytes);
        let mut rights = Vec::new();
        let [control, control_bytes] = transfer.control;
        let is_local = self
            .simulated(call, call.arguments[0])
            .is_some_and(|id| self.socket(id).family == Family::Unix);
        let mut offset = 0;
        while is_local && start == 0 && offset + 16 <= control_bytes.min(0x1000) {
            let [length, kind] = call.memory.words(control + offset)?;
            let length = length.clamp(16, 0x1000);
            for at in (16..length).step_by(4).filter(|_| kind == RIGHTS) {
                let Some(object) =
                    self.simulated(call, call.memory.int(control + offset + at)? as u64)
                else {
                    self.not_simulated(call, "SCM_RIGHTS with a regular file")?;
                    continue;
                };
                rights.push(object);
            }
            offset += length.next_multiple_of(8);
        }
        for &object in &rights {
            self.retain(object);
        }
        Ok(Parcel { bytes, from: None, rights })
    }

    /// `recvmmsg` and `sendmmsg` transfer one message here. Callers repeat them for the rest.
    pub(super) fn transfer_messages(&mut self, call: &Call) -> Answer {
        let [descriptor, header, count, flags, ..] = call.arguments;
        let id = self.socket_of(call, descriptor)?;
        if count as u32 == 0 {
            return SUCCESS;
        }
        let transfer = Transfer::of_message(call, header, flags)?;
        let reply = if call.is(Sysno::recvmmsg) {
            self.read_socket(call, id, &transfer)?
        } else {
            self.write_socket(call, id, &transfer)?
        };
        let Reply::Value(bytes) = reply else { return Ok(reply) };
        call.memory.set_int(header + MESSAGE_BYTES - 8, bytes as i32).map(|()| Reply::Value(1))
    }

    pub(super) fn sendfile(
        &mut self,
        call: &Call,
        to: u64,
        from: u64,
        offset: u64,
        count: u64,
    ) -> Answer {
        let is_stream = |&id: &ObjectId| {
            self.get_socket(id).is_some_and(|socket| socket.style == libc::SOCK_STREAM)
        };
        // After this error, programs use `read` and `write`, which the simulated disk sees.
        let id = self.simulated(call, to).filter(is_stream).ok_or(Errno(libc::EINVAL))?;
        if self.simulated(call, from).is_some() {
            return fail(libc::EINVAL);
        }
        self.check_writable(id)?;
        if self.readiness(id) & WRITABLE == 0 {
            return self.block(call, id, 0, libc::SO_SNDTIMEO);
        }
        let [start] = if offset == 0 {
            [self.file_position(call, from)?.0]
        } else {
            call.memory.words(offset)?
        };
        let mut bytes =
            vec![0; (count as usize).min(SEGMENT_BYTES).min(self.free_bytes(self.socket(id)))];
        let read = File::open(self.descriptor_path(call, from))?.read_at(&mut bytes, start)?;
        bytes.truncate(read);
        if offset == 0 {
            self.real(call, Sysno::lseek, &[from, read as u64, libc::SEEK_CUR as u64])?;
        } else {
            call.memory.set_words(offset, &[start + read as u64])?;
        }
        if read > 0 {
            self.record_bytes(call, &bytes);
            self.send_parcel(id, Parcel { bytes, ..Parcel::default() });
        }
        Ok(Reply::Value(read as i64))
    }
}
