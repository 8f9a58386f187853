//! `poll` and `select`.

use super::time::{MILLISECOND_NS, Unit};
use super::{Answer, Call, Fd, Pointer, Reply, fail};
use crate::machine::Machine;
use crate::machine::objects::{FAILED, HUNG_UP, READABLE, WRITABLE};
use crate::machine::trace::sys::OPEN_FILES_MAX;
use syscalls::Sysno;

/// Converts a timeout of `poll` or `epoll_wait`. A negative one means forever.
///
/// Programs round the time until their next timer down to milliseconds, and wait again for the rest.
/// So a timeout of several milliseconds ends a millisecond late, which saves the second wait.
pub(super) fn milliseconds(timeout_ms: i32) -> Option<i64> {
    let timeout_ms = i64::from(timeout_ms);
    (timeout_ms >= 0).then(|| (timeout_ms + i64::from(timeout_ms > 1)) * MILLISECOND_NS)
}

impl Machine {
    /// Returns the events of a descriptor, and lets its changes wake the call. A real file is
    /// always ready. `None` if the descriptor is closed.
    fn watch(&mut self, call: &Call, descriptor: Fd) -> Option<u32> {
        let Some(object) = self.simulated(call, descriptor) else {
            return self
                .descriptor_path(call, descriptor)
                .is_symlink()
                .then_some(READABLE | WRITABLE);
        };
        self.wait_for(call, object);
        Some(self.readiness(object))
    }

    /// Returns whether a call that has found this many ready descriptors returns now.
    pub(super) fn stops_polling(
        &mut self,
        call: &Call,
        ready: usize,
        timeout_ns: Option<i64>,
    ) -> bool {
        if ready > 0 {
            self.threads[call.thread].idle_calls = 0;
            return true;
        }
        let timeout_ns = self.idle_timeout_ns(call, timeout_ns);
        self.has_timed_out(call, timeout_ns)
    }

    pub(super) fn poll(
        &mut self,
        call: &Call,
        list: Pointer,
        count: u32,
        timeout_ms: i32,
    ) -> Answer {
        self.poll_list(call, (list, count), milliseconds(timeout_ms), 0)
    }

    pub(super) fn ppoll(
        &mut self,
        call: &Call,
        list: Pointer,
        count: u32,
        timeout: u64,
        mask: u64,
    ) -> Answer {
        let timeout_ns = Unit::Nanoseconds.read(call.memory, timeout)?;
        let answer = self.poll_list(call, (list, count), timeout_ns, mask);
        self.show_time_left(
            call,
            Unit::Nanoseconds,
            timeout,
            !matches!(answer, Ok(Reply::Wait(_))),
        );
        answer
    }

    /// Writes the rest of a timeout back, if the call ends. Linux ignores an error here.
    fn show_time_left(&mut self, call: &Call, unit: Unit, timeout: u64, stops: bool) {
        if timeout != 0
            && self.progress(call).deadline.is_some()
            && (stops || self.is_interrupted(call))
        {
            let _ = call.memory.set_words(timeout, &unit.words(self.time_left_ns(call)));
        }
    }

    fn poll_list(
        &mut self,
        call: &Call,
        (list, count): (Pointer, u32),
        timeout_ns: Option<i64>,
        mask: u64,
    ) -> Answer {
        if u64::from(count) > OPEN_FILES_MAX {
            return fail(libc::EINVAL);
        }
        let mut bytes = call.memory.read(list, count as usize * 8)?;
        let mut ready = 0;
        for entry in bytes.as_chunks_mut::<8>().0 {
            let word = u64::from_le_bytes(*entry);
            let wanted = u32::from((word >> 32) as u16) | FAILED | HUNG_UP;
            let events = match word as i32 {
                ..0 => 0,
                descriptor => self
                    .watch(call, Fd(descriptor))
                    .map_or(libc::POLLNVAL as u32, |events| events & wanted),
            };
            entry[6..].copy_from_slice(&(events as u16).to_le_bytes());
            ready += usize::from(events != 0);
        }
        if !self.stops_polling(call, ready, timeout_ns) {
            return self.wait_with_mask(call, mask);
        }
        call.memory.write(list, &bytes).map(|()| Reply::Value(ready as i64))
    }

    pub(super) fn select(&mut self, call: &Call, count: i32) -> Answer {
        let [_, reads, writes, exceptions, timeout, mask] = call.arguments;
        let count = u64::try_from(count).or(fail(libc::EINVAL))?.min(OPEN_FILES_MAX) as usize;
        let (unit, [mask]) = match (call.is(Sysno::select), mask) {
            (true, _) => (Unit::Microseconds, [0]),
            (false, 0) => (Unit::Nanoseconds, [0]),
            (false, pair) => (Unit::Nanoseconds, call.memory.words(pair)?),
        };
        let timeout_ns = unit.read(call.memory, timeout)?;
        let (mut ready, mut results) = (0, Vec::new());
        let sets = [
            (reads, READABLE | HUNG_UP | FAILED),
            (writes, WRITABLE | FAILED),
            (exceptions, libc::EPOLLPRI as u32),
        ];
        for (address, wanted) in sets.into_iter().filter(|(address, _)| *address != 0) {
            let mut set = call.memory.read(address, count.div_ceil(8))?;
            for descriptor in 0..count {
                let (byte, bit) = (&mut set[descriptor / 8], 1 << (descriptor % 8));
                if *byte & bit != 0 {
                    let Some(events) = self.watch(call, Fd(descriptor as i32)) else {
                        return fail(libc::EBADF);
                    };
                    if events & wanted == 0 { *byte &= !bit } else { ready += 1 }
                }
            }
            results.push((address, set));
        }
        let stops = self.stops_polling(call, ready, timeout_ns);
        self.show_time_left(call, unit, timeout, stops);
        if !stops {
            return self.wait_with_mask(call, mask);
        }
        for (address, set) in results {
            call.memory.write(address, &set)?;
        }
        Ok(Reply::Value(ready as i64))
    }
}
