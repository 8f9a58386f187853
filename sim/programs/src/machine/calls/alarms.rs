//! Timers that programs set: `alarm`, `setitimer`, `timer_create` and `timerfd_create`.

use super::time::{ClockKind, Unit};
use super::{Answer, Call, Fd, Flags, Pointer, Reply, SUCCESS, fail};
use crate::machine::Machine;
use crate::machine::arena::Id;
use crate::machine::host::clock::{Deadline, SECOND_NS};
use crate::machine::objects::{Kind, ObjectId, READABLE};
use crate::machine::process::{ProcessId, ThreadId};
use crate::machine::signals::Signal;
use crate::machine::timers::{Timer, TimerKey};
use crate::machine::trace::tracee::{Errno, SysResult};
use splitbrain::NodeId;
use syscalls::Sysno;

pub(crate) type AlarmId = Id<Alarm>;

/// The key of the timer of `alarm` and `setitimer` among the timers of a process.
pub(crate) const REAL_TIMER: i32 = -1;

/// A timer with a shorter period rings this often, and counts the periods in between.
const PERIOD_MIN_NS: i64 = 100_000;

#[derive(Clone, Copy)]
enum Bell {
    Silent,
    Object(ObjectId),
    Process(ProcessId, Signal),
    Thread(ThreadId, Signal),
}

#[derive(Clone)]
pub(crate) struct Alarm {
    pub(crate) host: NodeId,
    bell: Bell,
    is_wall: bool,
    deadline: Option<Deadline>,
    period_ns: i64,
    timer: Option<TimerKey>,
    /// The expirations that a `timerfd` has not reported.
    pub(crate) expirations: u64,
}

impl Alarm {
    pub(crate) fn will_ring(&self) -> bool {
        self.timer.is_some()
    }
}

impl Machine {
    fn add_alarm(&mut self, host: NodeId, clock: ClockKind, bell: Bell) -> AlarmId {
        let is_wall = clock == ClockKind::Wall;
        self.alarms.insert(Alarm {
            host,
            bell,
            is_wall,
            deadline: None,
            period_ns: 0,
            timer: None,
            expirations: 0,
        })
    }

    pub(crate) fn delete_alarm(&mut self, id: AlarmId) {
        let timer = self.alarms.remove(id).and_then(|alarm| alarm.timer);
        self.timers.cancel(timer);
    }

    pub(crate) fn delete_alarms(&mut self, process: ProcessId, matches: impl Fn(i32) -> bool) {
        let deleted: Vec<_> =
            self.processes[process].alarms.extract_if(.., |key, _| matches(*key)).collect();
        for (_, alarm) in deleted {
            self.delete_alarm(alarm);
        }
    }

    pub(crate) fn schedule_alarm(&mut self, id: AlarmId) {
        let alarm = &mut self.alarms[id];
        self.timers.cancel(alarm.timer);
        let clock = &self.hosts[alarm.host.index()].clock;
        let earliest_ns = |deadline: Deadline| {
            clock.shown_ns(deadline.is_wall) + alarm.period_ns.min(1) * PERIOD_MIN_NS
        };
        let deadline = alarm.deadline.map(|at| Deadline { ns: at.ns.max(earliest_ns(at)), ..at });
        let at = deadline.and_then(|deadline| clock.true_time(deadline, self.now));
        alarm.timer = at.map(|at| self.timers.set(at, Timer::Alarm(id)));
    }

    pub(crate) fn ring(&mut self, id: AlarmId) {
        let alarm = &mut self.alarms[id];
        let clock = &self.hosts[alarm.host.index()].clock;
        clock.publish(self.now);
        let Some(deadline) = alarm.deadline else { return };
        let late_ns = clock.shown_ns(deadline.is_wall) - deadline.ns;
        if late_ns < 0 {
            return self.schedule_alarm(id);
        }
        let periods = 1 + late_ns.checked_div(alarm.period_ns).unwrap_or(0);
        alarm.expirations += periods as u64;
        let next =
            Deadline { ns: deadline.ns.saturating_add(periods * alarm.period_ns), ..deadline };
        alarm.deadline = (alarm.period_ns > 0).then_some(next);
        let (bell, overruns) = (alarm.bell, (periods - 1).min(i32::MAX.into()) as u32);
        let late = |it: Signal| {
            if it.code == libc::SI_TIMER { Signal { user: overruns, ..it } } else { it }
        };
        self.schedule_alarm(id);
        match bell {
            Bell::Silent => {}
            Bell::Object(object) => self.notify(object, READABLE),
            Bell::Process(process, signal) => self.signal_process(process, late(signal)),
            Bell::Thread(thread, signal) => self.signal_thread(thread, late(signal)),
        }
    }

    /// Sets a timer to a period and a first expiration, if `new` is given. Returns the old values.
    fn exchange_alarm(
        &mut self,
        id: AlarmId,
        new: Option<[i64; 2]>,
        is_absolute: bool,
    ) -> [i64; 2] {
        let alarm = &mut self.alarms[id];
        let clock = &self.hosts[alarm.host.index()].clock;
        let old =
            [alarm.period_ns, alarm.deadline.map_or(0, |deadline| clock.left_ns(deadline).max(1))];
        if let Some([period_ns, ns]) = new {
            let deadline =
                if is_absolute { Deadline { is_wall: alarm.is_wall, ns } } else { clock.after(ns) };
            (alarm.deadline, alarm.period_ns, alarm.expirations) =
                ((ns > 0).then_some(deadline), period_ns, 0);
            self.schedule_alarm(id);
        }
        old
    }

    /// Like [`exchange_alarm`](Machine::exchange_alarm), with addresses of `itimerspec` or `itimerval`.
    fn exchange_in_memory(
        &mut self,
        call: &Call,
        id: AlarmId,
        unit: Unit,
        flags: Flags,
        new: Option<Pointer>,
        old: Option<Pointer>,
    ) -> Answer {
        let read = |address| -> SysResult<[i64; 2]> {
            let [a, b, c, d] = call.memory.words(address)?;
            Ok([unit.to_ns([a, b])?, unit.to_ns([c, d])?])
        };
        let values =
            self.exchange_alarm(id, new.map(read).transpose()?, flags.has(libc::TIMER_ABSTIME));
        if let Some(old) = old {
            call.memory.set_words(old, values.map(|ns| unit.words(ns)).as_flattened())?;
        }
        SUCCESS
    }

    fn real_timer(&mut self, call: &Call) -> AlarmId {
        if let Some(&alarm) = self.processes[call.process].alarms.get(&REAL_TIMER) {
            return alarm;
        }
        let bell = Bell::Process(call.process, Signal::of_kernel(libc::SIGALRM));
        let alarm = self.add_alarm(call.host, ClockKind::Monotonic, bell);
        self.processes[call.process].alarms.insert(REAL_TIMER, alarm);
        alarm
    }

    #[expect(clippy::unnecessary_wraps, reason = "all calls have the same type")]
    pub(super) fn alarm(&mut self, call: &Call, seconds: u32) -> Answer {
        let alarm = self.real_timer(call);
        let [_, left_ns] =
            self.exchange_alarm(alarm, Some([0, i64::from(seconds) * SECOND_NS]), false);
        // Linux rounds to the nearest second, but never down to "no alarm".
        Ok(Reply::Value(((left_ns + SECOND_NS / 2) / SECOND_NS).max(left_ns.min(1))))
    }

    pub(super) fn setitimer(
        &mut self,
        call: &Call,
        which: i32,
        new: Option<Pointer>,
        old: Option<Pointer>,
    ) -> Answer {
        let alarm = match which {
            libc::ITIMER_REAL => self.real_timer(call),
            libc::ITIMER_VIRTUAL | libc::ITIMER_PROF => {
                let value = new.map(|new| call.memory.words::<2>(new + 16)).transpose()?;
                if value.is_some_and(|value| value != [0; 2]) {
                    self.warn_of_processor_timer(call);
                }
                return old.map_or(Ok(()), |old| call.memory.set_words(old, &[0; 4])).and(SUCCESS);
            }
            _ => return fail(libc::EINVAL),
        };
        self.exchange_in_memory(call, alarm, Unit::Microseconds, Flags(0), new, old)
    }

    pub(super) fn getitimer(&mut self, call: &Call, which: i32, old: Pointer) -> Answer {
        self.setitimer(call, which, None, Some(old))
    }

    fn warn_of_processor_timer(&mut self, call: &Call) {
        let program = self.processes[call.process].name.clone();
        self.warn(|| format!("{program} has a timer for processor time, which never rings: computing takes no time"));
    }

    pub(super) fn timer_create(
        &mut self,
        call: &Call,
        clock: ClockKind,
        event: Option<Pointer>,
        result: Pointer,
    ) -> Answer {
        let alarms = &self.processes[call.process].alarms;
        let key = alarms.last_key_value().map_or(0, |(last, _)| last + 1);
        let default = [key as u64, libc::SIGALRM as u64, 0];
        let [value, signal_and_kind, tid] =
            event.map_or(Ok(default), |event| call.memory.words(event))?;
        let signal = || Signal::of_timer(signal_and_kind as i32, key, value);
        let bell = match (signal_and_kind >> 32) as i32 {
            _ if clock.known()? == ClockKind::Processor => {
                self.warn_of_processor_timer(call);
                Bell::Silent
            }
            libc::SIGEV_NONE => Bell::Silent,
            libc::SIGEV_THREAD_ID => Bell::Thread(self.find_thread(call, tid as i32)?, signal()?),
            libc::SIGEV_SIGNAL | libc::SIGEV_THREAD => Bell::Process(call.process, signal()?),
            _ => return fail(libc::EINVAL),
        };
        call.memory.set_int(result, key)?;
        let alarm = self.add_alarm(call.host, clock, bell);
        self.processes[call.process].alarms.insert(key, alarm);
        SUCCESS
    }

    pub(super) fn timer_delete(&mut self, call: &Call, key: i32) -> Answer {
        let alarm = self.processes[call.process].alarms.remove(&key).ok_or(Errno(libc::EINVAL))?;
        self.delete_alarm(alarm);
        SUCCESS
    }

    pub(super) fn timerfd_create(&mut self, call: &Call, clock: ClockKind, flags: Flags) -> Answer {
        let flags = flags.only(libc::TFD_CLOEXEC | libc::TFD_NONBLOCK)?;
        if clock.known()? == ClockKind::Processor {
            return fail(libc::EINVAL);
        }
        let alarm = self.add_alarm(call.host, clock, Bell::Silent);
        let object = self.add_object(call.host, Kind::Timer(alarm));
        self.alarms[alarm].bell = Bell::Object(object);
        self.install(call, object, flags).map(Reply::Value)
    }

    /// `key` is the ID of a timer, or a descriptor.
    fn find_timer(&self, call: &Call, key: i32) -> SysResult<AlarmId> {
        let alarm = if call.is(Sysno::timer_settime) || call.is(Sysno::timer_gettime) {
            self.processes[call.process].alarms.get(&key).copied().filter(|_| key != REAL_TIMER)
        } else {
            let kind = self.simulated(call, Fd(key)).map(|object| &self.objects[object].kind);
            if let Some(Kind::Timer(alarm)) = kind { Some(*alarm) } else { None }
        };
        alarm.ok_or(Errno(libc::EINVAL))
    }

    pub(super) fn set_timer(
        &mut self,
        call: &Call,
        key: i32,
        flags: Flags,
        new: Pointer,
        old: Option<Pointer>,
    ) -> Answer {
        let alarm = self.find_timer(call, key)?;
        if flags.has(libc::TFD_TIMER_CANCEL_ON_SET) && call.is(Sysno::timerfd_settime) {
            let program = self.processes[call.process].name.clone();
            self.warn(|| format!("{program} uses `TFD_TIMER_CANCEL_ON_SET`, which is not simulated: a jump of the clock does not cancel the timer"));
        }
        self.exchange_in_memory(call, alarm, Unit::Nanoseconds, flags, Some(new), old)
    }

    pub(super) fn get_timer(&mut self, call: &Call, key: i32, old: Pointer) -> Answer {
        let alarm = self.find_timer(call, key)?;
        self.exchange_in_memory(call, alarm, Unit::Nanoseconds, Flags(0), None, Some(old))
    }
}
