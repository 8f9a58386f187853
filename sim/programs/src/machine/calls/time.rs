//! Clocks, sleeps and timeouts.

use super::arguments::Argument;
use super::{Answer, Call, Flags, OnSignal, Pointer, Reply, SUCCESS, fail};
use crate::machine::Machine;
use crate::machine::host::clock::{Deadline, SECOND_NS};
use crate::machine::process::{ProcessId, ThreadId};
use crate::machine::trace::tracee::{Memory, SysResult};
use crate::machine::trace::vdso;

pub(super) const MILLISECOND_NS: i64 = 1_000_000;

/// Shorter sleeps last this long. That is legal, and makes loops that poll much cheaper.
const SLEEP_MIN_NS: i64 = MILLISECOND_NS;

/// The monitor thread of Go sleeps for exactly this time after each burst of work (`sysmon` in
/// runtime/proc.go). Its calls would be a third of the cost of a run.
const GO_MONITOR_SLEEP_NS: i64 = 20_000;

/// The monitor is only needed while another thread is in a blocking call, or is busy. Until then,
/// its sleep lasts up to this long.
const DOZE_NS: i64 = 100 * MILLISECOND_NS;

/// After this many yields or empty polls in a row, a thread probably waits for time to pass. Each
/// further one lasts [`SLEEP_MIN_NS`].
pub(super) const IDLE_CALLS_MAX: u32 = 50;

/// The unit of the second field of a time: `timespec` or `timeval`.
#[derive(Clone, Copy)]
pub(super) enum Unit {
    Nanoseconds = 1,
    Microseconds = 1_000,
}

impl Unit {
    pub(super) fn to_ns(self, [seconds, fraction]: [u64; 2]) -> SysResult<i64> {
        if (seconds as i64) < 0 || fraction >= (SECOND_NS / self as i64) as u64 {
            return fail(libc::EINVAL);
        }
        Ok((seconds as i64).saturating_mul(SECOND_NS).saturating_add(fraction as i64 * self as i64))
    }

    pub(super) fn words(self, ns: i64) -> [u64; 2] {
        [(ns / SECOND_NS) as u64, (ns % SECOND_NS / self as i64) as u64]
    }

    /// Reads a time. The null pointer means no timeout.
    pub(super) fn read(self, memory: Memory, address: u64) -> SysResult<Option<i64>> {
        if address == 0 { Ok(None) } else { self.to_ns(memory.words(address)?).map(Some) }
    }
}

/// The kinds of the IDs of `clock_gettime`.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum ClockKind {
    Wall,
    Monotonic,
    /// The processor time of a process or thread.
    Processor,
    Unknown,
}

impl ClockKind {
    pub(super) fn known(self) -> SysResult<ClockKind> {
        if self == ClockKind::Unknown { fail(libc::EINVAL) } else { Ok(self) }
    }
}

impl Argument for ClockKind {
    fn from_register(register: u64) -> ClockKind {
        let is_in = |set: u32| set.checked_shr(register as u32).is_some_and(|bits| bits & 1 == 1);
        match register as i32 {
            _ if is_in(vdso::WALL_CLOCKS) => ClockKind::Wall,
            _ if is_in(vdso::MONOTONIC_CLOCKS) => ClockKind::Monotonic,
            libc::CLOCK_PROCESS_CPUTIME_ID | libc::CLOCK_THREAD_CPUTIME_ID => ClockKind::Processor,
            // A negative ID names a process or a thread, or a descriptor if its lowest bits are 3.
            id @ ..0 if id & 3 != 3 => ClockKind::Processor,
            _ => ClockKind::Unknown,
        }
    }
}

fn write_if_wanted(call: &Call, result: Option<Pointer>, words: &[u64]) -> Answer {
    result.map_or(Ok(()), |result| call.memory.set_words(result, words)).and(SUCCESS)
}

impl Machine {
    pub(super) fn clock_gettime(
        &mut self,
        call: &Call,
        kind: ClockKind,
        result: Pointer,
    ) -> Answer {
        let clock = &mut self.hosts[call.host.index()].clock;
        let ns = match kind.known()? {
            ClockKind::Processor => clock.read_processor_ns(),
            _ => clock.read_ns(kind == ClockKind::Wall),
        };
        call.memory.set_words(result, &Unit::Nanoseconds.words(ns)).and(SUCCESS)
    }

    #[expect(clippy::unused_self, reason = "all calls have the same type")]
    pub(super) fn clock_getres(
        &mut self,
        call: &Call,
        kind: ClockKind,
        result: Option<Pointer>,
    ) -> Answer {
        kind.known()?;
        write_if_wanted(call, result, &[0, 1])
    }

    pub(super) fn gettimeofday(
        &mut self,
        call: &Call,
        time: Option<Pointer>,
        zone: Option<Pointer>,
    ) -> Answer {
        let ns = self.hosts[call.host.index()].clock.read_ns(true);
        write_if_wanted(call, time, &Unit::Microseconds.words(ns)).and(write_if_wanted(
            call,
            zone,
            &[0],
        ))
    }

    pub(super) fn time(&mut self, call: &Call, result: Option<Pointer>) -> Answer {
        let seconds = self.hosts[call.host.index()].clock.read_ns(true) / SECOND_NS;
        write_if_wanted(call, result, &[seconds as u64]).and(Ok(Reply::Value(seconds)))
    }

    /// Sets the deadline of a call when it first waits. Returns whether the deadline has passed.
    pub(super) fn has_passed(&mut self, call: &Call, deadline: Option<Deadline>) -> bool {
        let progress = self.progress(call);
        progress.deadline = progress.deadline.or(deadline);
        progress.deadline.is_some() && self.time_left_ns(call) == 0
    }

    /// Like [`has_passed`](Machine::has_passed), for a timeout that counts from the start of the call.
    pub(super) fn has_timed_out(&mut self, call: &Call, timeout_ns: Option<i64>) -> bool {
        let deadline = timeout_ns.map(|ns| self.hosts[call.host.index()].clock.after(ns));
        self.has_passed(call, deadline)
    }

    pub(super) fn time_left_ns(&mut self, call: &Call) -> i64 {
        let deadline = self.progress(call).deadline;
        deadline.map_or(0, |deadline| self.hosts[call.host.index()].clock.left_ns(deadline))
    }

    /// Returns the timeout to use for a call that has found nothing to do.
    pub(super) fn idle_timeout_ns(&mut self, call: &Call, timeout_ns: Option<i64>) -> Option<i64> {
        let idle_calls = &mut self.threads[call.thread].idle_calls;
        *idle_calls = if timeout_ns == Some(0) { idle_calls.saturating_add(1) } else { 0 };
        if *idle_calls > IDLE_CALLS_MAX { Some(SLEEP_MIN_NS) } else { timeout_ns }
    }

    pub(super) fn sched_yield(&mut self, call: &Call) -> Reply {
        let timeout_ns = self.idle_timeout_ns(call, Some(0));
        let is_over = self.has_timed_out(call, timeout_ns);
        if is_over { Reply::Yield } else { Reply::Wait(OnSignal::KeepsWaiting) }
    }

    pub(super) fn nanosleep(
        &mut self,
        call: &Call,
        time: Pointer,
        rest: Option<Pointer>,
    ) -> Answer {
        self.clock_nanosleep(call, ClockKind::Monotonic, Flags(0), time, rest)
    }

    pub(super) fn clock_nanosleep(
        &mut self,
        call: &Call,
        kind: ClockKind,
        flags: Flags,
        time: Pointer,
        rest: Option<Pointer>,
    ) -> Answer {
        if kind.known()? == ClockKind::Processor {
            return self.not_simulated(call, "clock_nanosleep with processor time");
        }
        let is_absolute = flags.has(libc::TIMER_ABSTIME);
        let mut deadline = self.progress(call).deadline;
        if deadline.is_none() {
            let ns = Unit::Nanoseconds.to_ns(call.memory.words(time)?)?;
            let dozes = ns == GO_MONITOR_SLEEP_NS && !is_absolute && self.may_doze(call);
            let min_ns = if dozes { DOZE_NS } else { SLEEP_MIN_NS };
            let relative = self.hosts[call.host.index()].clock.after(ns.max(min_ns));
            deadline = Some(if is_absolute {
                Deadline { is_wall: kind == ClockKind::Wall, ns }
            } else {
                relative
            });
        }
        if self.has_passed(call, deadline) {
            return SUCCESS;
        }
        if let Some(rest) = rest
            && !is_absolute
            && self.is_interrupted(call)
        {
            call.memory.set_words(rest, &Unit::Nanoseconds.words(self.time_left_ns(call)))?;
        }
        Ok(Reply::Wait(OnSignal::Fails))
    }

    /// Makes the caller the dozing thread of its process, if the process has other threads and all
    /// of them only wait for work.
    fn may_doze(&mut self, call: &Call) -> bool {
        let (process, host) = (&self.processes[call.process], &self.hosts[call.host.index()]);
        let is_blocked = |&thread: &ThreadId| {
            self.threads[thread].call.as_ref().is_some_and(|progress| progress.is_blocking)
        };
        let is_idle = process.dozing.is_none()
            && process.threads.len() > 2
            && host.bursts == 0
            && !host.stalls.holds(call.process)
            && !host.spinners.has_thread_of(call.process)
            && !process.threads.iter().any(is_blocked);
        if is_idle {
            self.processes[call.process].dozing = Some(call.thread);
        }
        is_idle
    }

    /// Ends the long sleep of the monitor of a process soon.
    pub(crate) fn end_doze(&mut self, process: ProcessId) {
        let Some(id) = self.processes[process].dozing.take() else { return };
        let thread = &mut self.threads[id];
        if let Some(progress) = &mut thread.call {
            progress.deadline =
                Some(self.hosts[thread.host.index()].clock.after(GO_MONITOR_SLEEP_NS));
            self.wake(id);
        }
    }
}
