//! Reads and writes of simulated descriptors.

use super::buffers::{BUFFER_BYTES, Transfer};
use super::{Answer, Call, Fd, OnSignal, Reply, fail};
use crate::machine::Machine;
use crate::machine::objects::{Kind, ObjectId, RealFile};
use crate::machine::signals::Signal;

impl Machine {
    /// Waits for an object, unless it has `O_NONBLOCK`.
    fn block(&mut self, call: &Call, id: ObjectId) -> Answer {
        if self.objects[id].is_nonblocking {
            return fail(libc::EAGAIN);
        }
        self.wait_for(call, id);
        Ok(Reply::Wait(OnSignal::MayRestart))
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
            Kind::Silent => None,
            Kind::Printer(_) => return fail(libc::EBADF),
            Kind::Epoll(_) | Kind::File(_) | Kind::Process(_) => return fail(libc::EINVAL),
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
            None => self.block(call, id),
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
}
