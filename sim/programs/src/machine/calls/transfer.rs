//! Reads and writes of simulated descriptors.

use super::buffers::{BUFFER_BYTES, Transfer};
use super::terminals::TerminalCall;
use super::{Answer, Call, Fd, Flags, OnSignal, Reply, fail};
use crate::machine::Machine;
use crate::machine::objects::{Kind, ObjectId, RealFile};
use crate::machine::signals::Signal;
use syscalls::Sysno;

impl Machine {
    /// Waits for an object without a timeout, unless it has `O_NONBLOCK`.
    pub(super) fn wait_until_ready(&mut self, call: &Call, id: ObjectId) -> Answer {
        match (self.objects[id].is_nonblocking, self.progress(call).moved_bytes) {
            (true, 0) => fail(libc::EAGAIN),
            (true, written) => Ok(Reply::Value(written as i64)),
            (false, _) => {
                self.wait_for(call, id);
                Ok(Reply::Wait(OnSignal::MayRestart))
            }
        }
    }

    /// `recvfrom` and `recvmsg`.
    pub(super) fn receive(&mut self, call: &Call, descriptor: Fd) -> Answer {
        self.read_socket(call, self.socket_of(call, descriptor)?, &Transfer::of(call)?)
    }

    /// `sendto` and `sendmsg`.
    pub(super) fn send(&mut self, call: &Call, descriptor: Fd) -> Answer {
        self.write_socket(call, self.socket_of(call, descriptor)?, &Transfer::of(call)?)
    }

    pub(super) fn read(&mut self, call: &Call, descriptor: Fd) -> Answer {
        let Some(id) = self.simulated(call, descriptor) else { return Ok(Reply::Real) };
        let transfer = Transfer::of(call)?;
        let wanted = transfer.buffers.bytes();
        let count = |count: u64| (count > 0).then(|| count.to_le_bytes().to_vec());
        let bytes = match &mut self.objects[id].kind {
            Kind::Socket(_) => {
                return self.read_socket(call, self.socket_of(call, descriptor)?, &transfer);
            }
            &mut Kind::Pipe(end) => return self.read_pipe(call, id, end, &transfer),
            Kind::Random => {
                Some(self.hosts[call.host.index()].random_bytes(wanted.min(BUFFER_BYTES)))
            }
            &mut Kind::Counter(old) => return self.read_counter(call, id, old, &transfer),
            Kind::Watches => self.watches.read(id, wanted)?,
            &mut Kind::Terminal(side) => {
                return TerminalCall { machine: self, call, object: id, side }.read(&transfer);
            }
            Kind::Printer(_) => return fail(libc::EBADF),
            Kind::Epoll(_) | Kind::File(_) | Kind::Process(_) | Kind::Reserved => {
                return fail(libc::EINVAL);
            }
            _ if wanted < 8 => return fail(libc::EINVAL),
            Kind::Timer(alarm) => count(std::mem::take(&mut self.alarms[*alarm].expirations)),
            Kind::Signals { .. } if wanted < 128 => return fail(libc::EINVAL),
            &mut Kind::Signals { mask, .. } => {
                let signals =
                    std::iter::from_fn(|| self.take_signal(call, mask)).take(wanted / 128);
                Some(signals.flat_map(Signal::descriptor_info).collect::<Vec<_>>())
                    .filter(|it| !it.is_empty())
            }
        };
        match bytes {
            Some(bytes) => {
                Ok(Reply::Value(transfer.buffers.scatter(call.memory, 0, &bytes)? as i64))
            }
            None => self.wait_until_ready(call, id),
        }
    }

    pub(super) fn write(&mut self, call: &Call, descriptor: Fd) -> Answer {
        let Some(id) = self.simulated(call, descriptor) else { return self.write_file(call) };
        let transfer = Transfer::of(call)?;
        let total = transfer.buffers.bytes();
        match &mut self.objects[id].kind {
            Kind::Socket(_) => {
                return self.write_socket(call, self.socket_of(call, descriptor)?, &transfer);
            }
            &mut Kind::Pipe(end) => return self.write_pipe(call, id, end, &transfer),
            Kind::Printer(_) => return self.print(call, id, &transfer),
            &mut Kind::Counter(old) => return self.write_counter(call, id, old, &transfer),
            &mut Kind::Terminal(side) => {
                return TerminalCall { machine: self, call, object: id, side }.write(&transfer);
            }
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
            self.print_bytes(call, id, &bytes);
        }
        Ok(Reply::Value(total as i64))
    }

    pub(super) fn print_bytes(&mut self, call: &Call, id: ObjectId, bytes: &[u8]) {
        self.record_bytes(call, bytes);
        if let Kind::Printer(printer) | Kind::File(RealFile::Lines(printer)) =
            &mut self.objects[id].kind
        {
            printer.print(bytes, &mut self.events, &mut self.notices);
        }
        // Output counts as work, so that the owner gets its turn before memory runs out.
        self.hosts[call.host.index()].burst_calls += (bytes.len() / 4096) as u32;
    }
}

/// `preadv2` and `pwritev2`. The offset -1 stands for the position of the descriptor.
pub(super) fn with_flags(machine: &mut Machine, call: &Call, descriptor: Fd) -> Answer {
    const FLAGS: i32 =
        libc::RWF_HIPRI | libc::RWF_DSYNC | libc::RWF_SYNC | libc::RWF_NOWAIT | libc::RWF_APPEND;
    let [_, _, _, offset, _, flags] = call.arguments;
    let (offset, flags, reads) = (offset as i64, Flags(flags as i32), call.is(Sysno::preadv2));
    let Some(id) = machine.simulated(call, descriptor) else {
        if !reads {
            return machine.write_file(call);
        }
        // All pages are in the cache, so no flag changes a read.
        flags.only(FLAGS).or(fail(libc::EOPNOTSUPP))?;
        let kind = if offset == -1 { Sysno::readv } else { Sysno::preadv };
        return machine.real(call, kind, &call.arguments[..5]).map(Reply::Value);
    };
    // Linux 6.1 has `RWF_NOWAIT` for sockets, but not for pipes.
    let known = if machine.socket(id).is_some() { FLAGS } else { FLAGS & !libc::RWF_NOWAIT };
    match offset {
        0.. => fail(libc::ESPIPE),
        _ if offset != -1 => fail(libc::EINVAL),
        _ if flags.has(!known) => fail(libc::EOPNOTSUPP),
        _ if reads => machine.read(call, descriptor),
        _ => machine.write(call, descriptor),
    }
}
