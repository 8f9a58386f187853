//! Moves bytes between a pipe and another descriptor, as splice(2), tee(2) and vmsplice(2) describe.
//!
//! The bytes are copied. Linux shares their pages instead, but no program may count on that.

use super::buffers::{BUFFER_BYTES, Buffers, Transfer};
use super::{Answer, Call, Fd, Flags, OnSignal, Pointer, Reply, SUCCESS, fail};
use crate::machine::Machine;
use crate::machine::net::effects::Handle;
use crate::machine::objects::{Kind, ObjectId};
use crate::machine::pipe::PipeId;
use crate::machine::trace::tracee::{Errno, SysResult};
use std::fs::File;
use std::os::unix::fs::FileExt as _;
use syscalls::Sysno;

const NO_WAIT: i32 = libc::SPLICE_F_NONBLOCK as i32;
const MORE: i32 = libc::SPLICE_F_MORE as i32;
const FLAGS: i32 = NO_WAIT | MORE | (libc::SPLICE_F_MOVE | libc::SPLICE_F_GIFT) as i32;

/// Linux gives a socket the bytes of 16 pages at once.
const SENT_BYTES_MAX: usize = 64 << 10;

#[derive(Clone, Copy)]
struct PipeEnd {
    object: ObjectId,
    pipe: PipeId,
}

/// The source or the target of a call.
#[derive(Clone, Copy)]
enum Side {
    Pipe(PipeEnd),
    /// An output of the program, which is a pipe that never fills up.
    Printer(ObjectId),
    Socket(Handle),
    /// With the address of its offset. Without one, the descriptor moves.
    File(Fd, Option<Pointer>),
    Other,
}

impl Side {
    fn of(machine: &mut Machine, call: &Call, descriptor: Fd, writes: bool) -> SysResult<Side> {
        let Some(object) = machine.simulated(call, descriptor) else {
            let arguments = [descriptor.into(), libc::F_GETFL as u64];
            let flags = machine.real(call, Sysno::fcntl, &arguments)? as i32;
            let wrong = if writes { libc::O_RDONLY } else { libc::O_WRONLY };
            let is_usable = flags & libc::O_PATH == 0 && flags & libc::O_ACCMODE != wrong;
            return if is_usable { Ok(Side::File(descriptor, None)) } else { fail(libc::EBADF) };
        };
        match machine.objects[object].kind {
            Kind::Pipe(end) if if writes { end.writes } else { end.reads } => {
                Ok(Side::Pipe(PipeEnd { object, pipe: end.pipe }))
            }
            Kind::Printer(_) if writes => Ok(Side::Printer(object)),
            Kind::Pipe(_) | Kind::Printer(_) => fail(libc::EBADF),
            _ => Ok(machine.socket(object).map_or(Side::Other, Side::Socket)),
        }
    }

    fn at(self, offset: Option<Pointer>) -> SysResult<Side> {
        match (self, offset) {
            (_, None) => Ok(self),
            (Side::File(descriptor, _), _) => Ok(Side::File(descriptor, offset)),
            (Side::Pipe(_) | Side::Printer(_), _) => fail(libc::ESPIPE),
            _ => fail(libc::EINVAL),
        }
    }
}

/// A call that moves up to `count` bytes.
struct Move<'a> {
    machine: &'a mut Machine,
    call: &'a Call,
    /// The call with its target as the first argument, as the digest expects of a write.
    write: Call,
    count: usize,
    flags: Flags,
}

pub(super) fn splice(
    machine: &mut Machine,
    call: &Call,
    from: Fd,
    from_offset: Option<Pointer>,
    to: Fd,
    to_offset: Option<Pointer>,
) -> Answer {
    let [.., count, flags] = call.arguments;
    if count == 0 {
        return SUCCESS;
    }
    // The bytes have moved, and the call only waits for a synchronous file.
    if machine.progress(call).sync.is_some() {
        return machine.sync(call, |_| fail(libc::EIO));
    }
    let flags = Flags(flags as i32).only(FLAGS)?;
    let sides = (Side::of(machine, call, from, false)?, Side::of(machine, call, to, true)?);
    let sides = (sides.0.at(from_offset)?, sides.1.at(to_offset)?);
    Move::new(machine, call, to, count as usize, flags).run(sides)
}

pub(super) fn tee(
    machine: &mut Machine,
    call: &Call,
    from: Fd,
    to: Fd,
    count: usize,
    flags: Flags,
) -> Answer {
    flags.only(FLAGS)?;
    if count == 0 {
        return SUCCESS;
    }
    match (Side::of(machine, call, from, false)?, Side::of(machine, call, to, true)?) {
        sides @ (Side::Pipe(_), Side::Pipe(_) | Side::Printer(_)) => {
            Move::new(machine, call, to, count, flags).run(sides)
        }
        _ => fail(libc::EINVAL),
    }
}

/// `sendfile` to a simulated descriptor that is no socket.
pub(super) fn send_to_pipe(
    machine: &mut Machine,
    call: &Call,
    to: Fd,
    from: Fd,
    offset: Option<Pointer>,
    count: usize,
) -> Answer {
    match (Side::of(machine, call, from, false)?.at(offset)?, Side::of(machine, call, to, true)?) {
        (Side::Pipe(_), _) => fail(libc::EINVAL),
        _ if count == 0 => SUCCESS,
        sides => Move::new(machine, call, to, count, Flags(0)).run(sides),
    }
}

/// Unlike `writev`, it returns as soon as some bytes are in the pipe. It ignores `O_NONBLOCK`.
pub(super) fn vmsplice(
    machine: &mut Machine,
    call: &Call,
    descriptor: Fd,
    list: u64,
    length: u64,
    flags: Flags,
) -> Answer {
    flags.only(FLAGS)?;
    let target = Side::of(machine, call, descriptor, true);
    let side = target.or_else(|_| Side::of(machine, call, descriptor, false))?;
    let buffers = Buffers::list(call.memory, list, length)?;
    let mut it = Move::new(machine, call, descriptor, buffers.bytes(), flags);
    match side {
        _ if it.count == 0 => SUCCESS,
        Side::Pipe(from) if target.is_err() => it.wait_for_bytes(from).unwrap_or_else(|| {
            let bytes = it.machine.pipes.all[from.pipe].peek(it.count);
            let count = buffers.scatter(call.memory, 0, &bytes)?;
            it.machine.drain_pipe(from.pipe, count);
            Ok(Reply::Value(count as i64))
        }),
        Side::Pipe(_) | Side::Printer(_) => it.wait_for_room(side).unwrap_or_else(|| {
            let bytes = buffers.gather(call.memory, 0, it.room(side))?;
            Ok(it.put(side, &bytes))
        }),
        _ => fail(libc::EBADF),
    }
}

impl<'a> Move<'a> {
    fn new(machine: &'a mut Machine, call: &'a Call, to: Fd, count: usize, flags: Flags) -> Self {
        let write = Call { arguments: [to.into(), 0, 0, 0, 0, 0], ..*call };
        Move { machine, call, write, count, flags }
    }

    fn run(mut self, (from, to): (Side, Side)) -> Answer {
        // `O_NONBLOCK` of one pipe counts for the whole call.
        for side in [from, to] {
            if matches!(side, Side::Pipe(end) if self.machine.objects[end.object].is_nonblocking) {
                self.flags.0 |= NO_WAIT;
            }
        }
        match (from, to) {
            (Side::Pipe(from), Side::Pipe(to)) if from.pipe == to.pipe => fail(libc::EINVAL),
            (Side::Pipe(from), Side::Socket(to)) => self.send(from, to),
            (Side::Pipe(from), Side::File(to, offset)) => self.store(from, to, offset),
            (Side::Other, _) | (_, Side::Other | Side::File(..) | Side::Socket(_)) => {
                fail(libc::EINVAL)
            }
            _ => self.fill(from, to),
        }
    }

    fn wait(&mut self, end: PipeEnd) -> Answer {
        if self.flags.has(NO_WAIT) {
            return fail(libc::EAGAIN);
        }
        self.machine.wait_for(self.call, end.object);
        Ok(Reply::Wait(OnSignal::MayRestart))
    }

    /// Returns the answer of the call if the pipe is empty.
    fn wait_for_bytes(&mut self, from: PipeEnd) -> Option<Answer> {
        let pipe = &self.machine.pipes.all[from.pipe];
        let has_ended = pipe.writers().is_empty();
        pipe.is_empty().then(|| if has_ended { SUCCESS } else { self.wait(from) })
    }

    /// Returns the answer of the call if the target takes no bytes.
    fn wait_for_room(&mut self, to: Side) -> Option<Answer> {
        let Side::Pipe(to) = to else { return None };
        let pipe = &self.machine.pipes.all[to.pipe];
        if pipe.readers().is_empty() {
            return Some(self.machine.raise_broken_pipe(self.call));
        }
        pipe.is_full().then(|| self.wait(to))
    }

    fn room(&self, to: Side) -> usize {
        let Side::Pipe(to) = to else { return self.count.min(BUFFER_BYTES) };
        self.count.min(self.machine.pipes.all[to.pipe].free_bytes())
    }

    /// Writes to a pipe or an output.
    fn put(&mut self, to: Side, bytes: &[u8]) -> Reply {
        match to {
            _ if bytes.is_empty() => {}
            Side::Pipe(to) => {
                self.machine.record_bytes(&self.write, bytes);
                self.machine.fill_pipe(to.pipe, bytes, false);
            }
            Side::Printer(object) => self.machine.print_bytes(&self.write, object, bytes),
            _ => {}
        }
        Reply::Value(bytes.len() as i64)
    }

    /// Moves bytes to a pipe or an output.
    fn fill(&mut self, from: Side, to: Side) -> Answer {
        if let Side::Pipe(from) = from
            && let Some(answer) = self.wait_for_bytes(from)
        {
            return answer;
        }
        if let Some(answer) = self.wait_for_room(to) {
            return answer;
        }
        let (count, call) = (self.room(to), self.call);
        let bytes = match from {
            Side::Pipe(from) => {
                let bytes = self.machine.pipes.all[from.pipe].peek(count);
                if !call.is(Sysno::tee) {
                    self.machine.drain_pipe(from.pipe, bytes.len());
                }
                bytes
            }
            Side::Socket(socket) => {
                let Some(bytes) = self.receive(socket, count)? else {
                    // TCP only looks at the flags of its own descriptor.
                    let is_unix = self.machine.is_unix(socket);
                    let flags =
                        if is_unix && self.flags.has(NO_WAIT) { libc::MSG_DONTWAIT } else { 0 };
                    return self.machine.wait_for_socket(call, socket, flags);
                };
                bytes
            }
            Side::File(descriptor, offset) => self.load(descriptor, offset, count)?,
            Side::Printer(_) | Side::Other => return fail(libc::EINVAL),
        };
        Ok(self.put(to, &bytes))
    }

    /// `None` if nothing has arrived.
    fn receive(&mut self, socket: Handle, count: usize) -> SysResult<Option<Vec<u8>>> {
        let machine = &mut *self.machine;
        match machine.with_stack(socket.host, |stack| stack.receive(socket.id, count, 0)) {
            Err(Errno(libc::EAGAIN)) => Ok(None),
            Err(errno) => Err(errno),
            Ok(incoming) => {
                // Without a buffer for them, the descriptors in the message are closed.
                let nowhere = Transfer::plain(Buffers(Vec::new()));
                machine.write_control(self.call, &nowhere, incoming.control)?;
                Ok(Some(incoming.bytes))
            }
        }
    }

    fn load(&mut self, from: Fd, offset: Option<Pointer>, count: usize) -> SysResult<Vec<u8>> {
        let (machine, call) = (&mut *self.machine, self.call);
        let [start] = match offset {
            Some(at) => call.memory.words(at)?,
            None => [machine.file_position(call, from.into())?.0],
        };
        let mut bytes = vec![0; count];
        let file = File::open(machine.descriptor_path(call, from))?;
        let length = file.read_at(&mut bytes, start).or(fail(libc::EINVAL))?;
        bytes.truncate(length);
        let end = start + length as u64;
        match offset {
            Some(at) => call.memory.set_words(at, &[end])?,
            None => {
                machine.real(call, Sysno::lseek, &[from.into(), end, libc::SEEK_SET as u64])?;
            }
        }
        Ok(bytes)
    }

    fn store(&mut self, from: PipeEnd, to: Fd, offset: Option<Pointer>) -> Answer {
        if self.machine.file_position(self.call, to.into())?.1 {
            return fail(libc::EINVAL);
        }
        if let Some(answer) = self.wait_for_bytes(from) {
            return answer;
        }
        let (machine, call) = (&mut *self.machine, self.call);
        let bytes = machine.pipes.all[from.pipe].peek(self.count);
        let start = offset.map(|at| call.memory.words(at).map(|[start]| start)).transpose()?;
        let reply = machine.files(call).write_bytes(to, start, &bytes)?;
        let count = match reply {
            Reply::Value(count) => count,
            _ => machine.progress(call).sync.as_ref().map_or(0, |sync| sync.result),
        };
        machine.drain_pipe(from.pipe, count as usize);
        if let Some((at, start)) = offset.zip(start) {
            call.memory.set_words(at, &[start + count as u64])?;
        }
        Ok(reply)
    }

    /// Like a `send`, it waits until the socket has taken all bytes that the pipe has.
    fn send(&mut self, from: PipeEnd, to: Handle) -> Answer {
        loop {
            let moved = self.machine.progress(self.call).moved_bytes;
            let done = Ok(Reply::Value(moved as i64));
            let limit = (self.count - moved).min(SENT_BYTES_MAX);
            let bytes = self.machine.pipes.all[from.pipe].peek(limit);
            if moved > 0 && (bytes.is_empty() || self.machine.stack(to.host).has_error(to.id)) {
                return done;
            }
            if let Some(answer) = self.wait_for_bytes(from) {
                return answer;
            }
            let flags = if self.flags.has(MORE) { libc::MSG_MORE } else { 0 };
            let count = match self.machine.send_bytes(&self.write, to, &bytes, flags) {
                Err(Errno(libc::EAGAIN)) => return self.machine.wait_for_socket(self.call, to, 0),
                Err(_) if moved > 0 => return done,
                Err(Errno(libc::EPIPE)) => return self.machine.raise_broken_pipe(self.call),
                count => count?,
            };
            self.machine.drain_pipe(from.pipe, count);
            self.machine.progress(self.call).moved_bytes += count;
        }
    }
}
