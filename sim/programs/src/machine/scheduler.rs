//! Decides which thread runs, and when virtual time passes.
//!
//! Computing takes no virtual time. Packets between hosts always take some, so the hosts do not
//! influence each other within one instant, and can run one after the other.

use super::calls::{Call, Reply, promises};
use super::objects::ObjectId;
use super::process::{Progress, ThreadId};
use super::threads::{self, spins, stalls, stretch};
use super::timers::Timer;
use super::trace::tracee::{Errno, Stop, Tracee};
use super::{Event, Machine, memory};
use splitbrain::{NodeId, Time};
use std::time::Duration;

/// After this many calls, a thread lets the other threads of its host run.
const CALLS_PER_TURN: u32 = 200;

/// After this many calls without a break, a host is busy for some virtual time. Otherwise, threads
/// that keep each other busy would stop the clock.
const CALLS_PER_BURST: u32 = 2_000;

/// The time for which a host is busy after its first burst. It doubles after every fourth burst in
/// a row, up to 64 times this value.
const BUSY_TIME: Duration = Duration::from_millis(1);

/// A host with this many bursts in a row never waits.
const BURSTS_MAX: u32 = 250;

impl Machine {
    /// Runs the programs until this time. Returns earlier if there are [events](Event).
    /// In both cases, all threads wait. The run does not depend on where these
    /// calls end.
    pub fn run_until(&mut self, until: Time) {
        loop {
            for host in (0..self.hosts.len()).map(NodeId::from_index) {
                self.run_host(host);
            }
            let next = self.timers.next_at();
            let has_news = !self.events.is_empty() || !self.notices.is_empty();
            if next.is_none_or(|next| next > self.now) && has_news {
                return;
            }
            let Some(next) = next.filter(|&next| next <= until) else {
                self.now = self.now.max(until);
                return;
            };
            self.now = self.now.max(next);
            self.fire_timers();
        }
    }

    /// The time at which something happens next, if the owner does nothing.
    pub fn next_at(&self) -> Option<Time> {
        let can_run = self.hosts.iter().any(|host| host.can_run(self.now));
        if can_run { Some(self.now) } else { self.timers.next_at() }
    }

    fn run_host(&mut self, id: NodeId) {
        let host = &mut self.hosts[id.index()];
        if !host.can_run(self.now) {
            return;
        }
        host.clock.publish(self.now);
        host.disk.advance(self.now);
        host.burst_calls = 0;
        stalls::begin_instant(self, id);
        if let Some(flags) = &mut self.flags {
            flags.renew();
        }
        loop {
            let host = &mut self.hosts[id.index()];
            if !host.can_run(self.now) {
                host.bursts = 0;
                let slowdown = host.slowdown;
                return self.keep_busy(id, slowdown);
            }
            // The seed decides races between threads.
            let thread = host.runnable.swap_remove(host.scheduling.index(host.runnable.len()));
            if host.burst_calls >= CALLS_PER_BURST {
                return self.end_burst(id, thread);
            }
            self.run_thread(thread);
            spins::check(self, id);
        }
    }

    fn end_burst(&mut self, id: NodeId, next_thread: ThreadId) {
        let host = &mut self.hosts[id.index()];
        host.runnable.push(next_thread);
        host.bursts += 1;
        // The threads may wait for one that stalls.
        if host.stalls.until > self.now {
            host.bursts = host.bursts.min(BURSTS_MAX / 2);
        }
        let time = BUSY_TIME * (1 << (host.bursts / 4).min(6)) + host.slowdown;
        if host.bursts >= BURSTS_MAX {
            host.bursts = 0;
            let calls = BURSTS_MAX * CALLS_PER_BURST;
            let registers = self.threads[next_thread].tracee.registers;
            let place = threads::whereabouts(self, next_thread, &registers);
            let what = format!("has made {calls} system calls without waiting, {place}");
            self.stop_runaway(next_thread, what);
        }
        self.keep_busy(id, time);
    }

    fn keep_busy(&mut self, host: NodeId, time: Duration) {
        if !time.is_zero() {
            self.hosts[host.index()].busy_until = self.now + time;
            self.timers.set(self.now + time, Timer::HostIsFree);
        }
    }

    /// Runs a thread until it waits or ends, or until its turn is over.
    fn run_thread(&mut self, id: ThreadId) {
        let host = self.threads[id].host.index();
        self.hosts[host].turn_calls_left = CALLS_PER_TURN;
        while self.hosts[host].turn_calls_left > 0 {
            self.hosts[host].turn_calls_left -= 1;
            let thread = &mut self.threads[id];
            if self.processes[thread.process].is_stopped || thread.has_exited {
                thread.is_runnable = false;
                return;
            }
            if thread.call.is_some() && !self.continue_call(id) {
                return;
            }
            let Some(thread) = self.threads.get(id) else { return };
            if self.hosts[host].is_at_crash_point || self.processes[thread.process].is_stopped {
                break;
            }
            if !self.resume(id) {
                return;
            }
        }
        self.end_doze(self.threads[id].process);
        self.requeue(id);
    }

    fn requeue(&mut self, id: ThreadId) {
        self.hosts[self.threads[id].host.index()].runnable.push(id);
    }

    /// Lets the real thread run until it stops. Returns whether it can continue its turn.
    fn resume(&mut self, id: ThreadId) -> bool {
        self.raise_pending_signals(id);
        let thread = &mut self.threads[id];
        let (host, process) = (thread.host.index(), thread.process);
        if thread.tracee.is_in_trap() {
            let call = Call::of(id, thread);
            self.watchdog.begin(self.hosts[host].memory.limit_bytes, false);
            if let (Some(result), _) = self.watchdog.guard(&mut thread.tracee, Tracee::pass) {
                self.record_real(&call, result);
            }
        }
        if std::mem::take(&mut self.threads[id].is_returning) && stalls::at_call(self, id, true) {
            return false;
        }
        self.hosts[host].burst_calls += 1;
        self.hosts[host].clock.hand_to(self.threads[id].tid);
        let stop = stretch::run(self, id);
        if self.threads.get(id).is_some() && !matches!(stop, Some(Stop::Ended(_))) {
            memory::enforce(self, id);
        }
        let Some((thread, stop)) = self.threads.get_mut(id).zip(stop) else { return false };
        match stop {
            Stop::Trap => {
                (thread.call, thread.streak) = (Some(Progress::default()), None);
                promises::on_trap(self, id);
                return !stalls::at_call(self, id, false);
            }
            Stop::Signal(signal) => self.on_real_signal(id, signal),
            // Whether the real kernel dumps a core depends on its settings.
            Stop::Ended(status) => self.end_process(process, status & !0x80),
            Stop::Boundary | Stop::Cloned | Stop::Executed => {}
        }
        self.threads.get(id).is_some()
    }

    /// Tries to end the trapped call of a thread. Returns whether the thread can continue its turn.
    fn continue_call(&mut self, id: ThreadId) -> bool {
        self.stop_waiting(id);
        let call = Call::of(id, &self.threads[id]);
        let mut reply = self.dispatch(&call);
        if let Ok(Reply::Wait(kind)) = reply {
            let Some(interrupted) = self.interrupt(&call, kind) else {
                if !call.waits_for_work() {
                    self.progress(&call).is_blocking = true;
                    self.end_doze(call.process);
                }
                self.start_waiting(id);
                return false;
            };
            reply = interrupted;
        }
        let result = match reply {
            Ok(Reply::Value(value)) => Some(value),
            Ok(Reply::Yield) => Some(0),
            Err(Errno(errno)) => Some(-i64::from(errno)),
            Ok(Reply::Real | Reply::Done | Reply::Wait(_)) => None,
        };
        let disk = &mut self.hosts[call.host.index()].disk;
        if (disk.is_failing || disk.volume().is_full())
            && matches!(reply, Err(Errno(libc::EIO | libc::ENOSPC)))
        {
            disk.failed_at = Some(self.now);
        }
        self.stats.events += 1;
        if reply != Ok(Reply::Real) {
            self.record(&call, result.unwrap_or(0));
        }
        self.forget_call(id);
        let Some(thread) = self.threads.get_mut(id) else { return false };
        if let Some(result) = result {
            thread.tracee.answer(result);
        }
        thread.is_returning = reply != Ok(Reply::Done);
        if thread.has_exited {
            thread.is_runnable = false;
            return false;
        }
        if matches!(reply, Ok(Reply::Yield)) {
            self.requeue(id);
            return false;
        }
        true
    }

    /// Lets a thread check whether its call can end.
    pub(super) fn wake(&mut self, id: ThreadId) {
        if let Some(thread) = self.threads.get_mut(id)
            && !thread.is_runnable
        {
            thread.is_runnable = true;
            self.hosts[thread.host.index()].runnable.push(id);
        }
    }

    /// Wakes a thread whose call has this result.
    pub(super) fn wake_with(&mut self, id: ThreadId, result: i64) {
        if let Some(progress) = self.threads.get_mut(id).and_then(|thread| thread.call.as_mut()) {
            progress.result = Some(result);
            self.wake(id);
        }
    }

    pub(super) fn wake_client(&mut self, host: NodeId) {
        if !self.events.contains(&Event::Wake(host)) {
            self.events.push(Event::Wake(host));
        }
    }

    /// Makes a change of this object wake the thread of the call, if the call waits.
    pub(super) fn wait_for(&mut self, call: &Call, object: ObjectId) {
        self.progress(call).objects.push(object);
    }

    fn start_waiting(&mut self, id: ThreadId) {
        let thread = &mut self.threads[id];
        thread.is_runnable = false;
        let Some(progress) = &mut thread.call else { return };
        for &object in &progress.objects {
            self.objects[object].waiters.push(id);
        }
        let clock = &self.hosts[thread.host.index()].clock;
        let at = progress.deadline.and_then(|deadline| clock.true_time(deadline, self.now));
        progress.timer = at.map(|at| self.timers.set(at, Timer::Thread(id)));
    }

    fn stop_waiting(&mut self, id: ThreadId) {
        let Some(progress) = self.threads.get_mut(id).and_then(|thread| thread.call.as_mut())
        else {
            return;
        };
        self.timers.cancel(progress.timer.take());
        for object in progress.objects.drain(..) {
            if let Some(object) = self.objects.get_mut(object) {
                object.waiters.retain(|waiter| *waiter != id);
            }
        }
    }

    pub(super) fn forget_call(&mut self, id: ThreadId) {
        self.stop_waiting(id);
        let Some(thread) = self.threads.get_mut(id) else { return };
        if let Some(process) = self.processes.get_mut(thread.process) {
            process.dozing.take_if(|dozing| *dozing == id);
        }
        let Some(Progress { futex, opening, .. }) = thread.call.take() else { return };
        if let Some(key) = futex {
            self.hosts[thread.host.index()].futexes.remove(key, id);
        }
        if let Some(end) = opening {
            self.release(end);
        }
    }
}
