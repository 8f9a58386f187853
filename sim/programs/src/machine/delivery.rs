//! Delivers signals, and stops and continues processes.
//!
//! The machine decides which thread gets a signal, and when. It then raises the real signal in that
//! thread, so that the kernel builds the frame of the handler. A real signal for which the machine
//! has no pending one is discarded, unless the thread itself has caused it.

use super::Machine;
use super::calls::{Answer, Call, OnSignal, Reply};
use super::family::CONTINUED;
use super::objects::{Kind, READABLE};
use super::process::{ProcessId, ThreadId};
use super::signals::{Effect, STOPPING, Signal, UNBLOCKABLE, bit};
use super::trace::tracee::Errno;
use super::trace::{instructions, sys, vdso};
use syscalls::Sysno;

/// The calls that fail with `EINTR` after a stop, even without a handler.
const INTERRUPTED_BY_STOP: [Sysno; 6] = [
    Sysno::epoll_wait,
    Sysno::epoll_pwait,
    Sysno::epoll_pwait2,
    Sysno::rt_sigtimedwait,
    Sysno::semop,
    Sysno::semtimedop,
];

const INTERRUPTED: Answer = Err(Errno(libc::EINTR));

impl Machine {
    /// The signals that a thread blocks at the moment.
    pub(super) fn blocked(&self, id: ThreadId) -> u64 {
        let thread = &self.threads[id];
        let during_call = thread.call.as_ref().and_then(|progress| progress.mask);
        let mask = during_call
            .map_or_else(|| sys::signal_mask(thread.tracee.id).unwrap_or(0), |(mask, _)| mask);
        mask & !UNBLOCKABLE
    }

    pub(crate) fn signal_process(&mut self, id: ProcessId, signal: Signal) {
        let Some(process) = self.processes.get(id).filter(|_| signal.number != 0) else { return };
        let accepts = |&thread: &ThreadId| {
            let awaited = self.threads[thread].call.as_ref().map_or(0, |call| call.awaited_signals);
            !self.threads[thread].has_exited
                && (!self.blocked(thread) | awaited) & bit(signal.number) != 0
        };
        // A signal must not overtake those of its number that already wait for the process.
        let thread = process.threads.iter().copied().find(accepts);
        if let Some(thread) = thread.filter(|_| process.pending.bits() & bit(signal.number) == 0) {
            return self.signal_thread(thread, signal);
        }
        control_job(self, id, signal.number);
        let Some(process) = self.processes.get_mut(id) else { return };
        process.pending.add(signal);
        if let Some(thread) = thread {
            self.wake(thread);
        }
        notify_readers(self, id);
    }

    pub(crate) fn signal_thread(&mut self, id: ThreadId, signal: Signal) {
        let Some(thread) = self.threads.get(id).filter(|_| signal.number != 0) else { return };
        let (process, is_blocked) = (thread.process, self.blocked(id) & bit(signal.number) != 0);
        control_job(self, process, signal.number);
        let Some(state) = self.processes.get(process) else { return };
        // A stopped process only ends after `SIGCONT`.
        let is_awake = !state.is_stopped || signal.number == libc::SIGKILL;
        match state.actions.effect(signal.number) {
            Effect::Nothing if !is_blocked => {}
            Effect::Ends if !is_blocked && is_awake => self.end_process(process, signal.number),
            Effect::Stops if !is_blocked => stop(self, process, signal.number),
            _ => {
                self.threads[id].pending.add(signal);
                self.wake(id);
                notify_readers(self, process);
            }
        }
    }

    /// Removes pending signals from all queues of a process. The real kernel does the same.
    pub(super) fn discard_signals(&mut self, id: ProcessId, set: u64) {
        let process = &mut self.processes[id];
        process.pending.discard(set);
        for &thread in &process.threads {
            self.threads[thread].pending.discard(set);
            self.threads[thread].raised &= !set;
        }
    }

    /// The signals that wait for a process or for its main thread.
    pub(crate) fn pending_in(&self, process: ProcessId) -> u64 {
        let process = self.processes.get(process);
        process.map_or(0, |process| {
            process.pending.bits() | self.threads[process.threads[0]].pending.bits()
        })
    }

    pub(super) fn pending_for(&self, id: ThreadId) -> u64 {
        let thread = &self.threads[id];
        thread.pending.bits() | self.processes[thread.process].pending.bits()
    }

    /// Removes a signal of this set that waits for the thread of a call.
    pub(super) fn take_signal(&mut self, call: &Call, set: u64) -> Option<Signal> {
        take(self, call.thread, set)
    }

    /// Returns whether a signal that the thread does not block waits for it.
    pub(super) fn is_interrupted(&self, call: &Call) -> bool {
        let pending = self.pending_for(call.thread);
        pending != 0 && pending & !self.blocked(call.thread) != 0
    }

    /// Ends a call that would wait, if a signal interrupts it.
    pub(crate) fn interrupt(&mut self, call: &Call, kind: OnSignal) -> Option<Answer> {
        while kind != OnSignal::KeepsWaiting && self.is_interrupted(call) {
            let signal = self.take_signal(call, !self.blocked(call.thread))?;
            let actions = &self.processes[call.process].actions;
            let restarts =
                kind == OnSignal::MayRestart && actions.has_flag(signal.number, libc::SA_RESTART);
            match actions.effect(signal.number) {
                Effect::Nothing => continue,
                Effect::Stops => {
                    stop(self, call.process, signal.number);
                    match self.processes.get(call.process) {
                        None => return Some(Ok(Reply::Done)),
                        Some(process) if process.is_stopped => return None,
                        Some(_) => continue,
                    }
                }
                Effect::Ends => {
                    self.end_process(call.process, signal.number);
                    return Some(Ok(Reply::Done));
                }
                Effect::RunsHandler => self.threads[call.thread].pending.put_back(signal),
            }
            let progress = self.progress(call);
            if progress.moved_bytes > 0 {
                return Some(Ok(Reply::Value(progress.moved_bytes as i64)));
            }
            if let Some((_, address)) = progress.mask {
                // This call returns at once. It makes the kernel run the handler with the mask of
                // the waiting call, and restore the old mask afterwards.
                self.raise_pending_signals(call.thread);
                let _ = self.threads[call.thread].tracee.call(Sysno::rt_sigsuspend, &[address, 8]);
            } else if restarts {
                self.threads[call.thread].tracee.rewind();
                return Some(Ok(Reply::Done));
            }
            return Some(INTERRUPTED);
        }
        let is_affected = || INTERRUPTED_BY_STOP.iter().any(|it| it.id() as u64 == call.number);
        (self.progress(call).was_stopped && is_affected()).then_some(INTERRUPTED)
    }

    /// Hands the signals of a thread and its process to the real kernel, which notices when the
    /// thread unblocks them. Call this just before the thread runs.
    pub(crate) fn raise_pending_signals(&mut self, id: ThreadId) {
        let mut missing = self.pending_for(id) & !self.threads[id].raised;
        let thread = &mut self.threads[id];
        thread.raised |= missing;
        while missing != 0 {
            let number = missing.trailing_zeros() as i32 + 1;
            let _ = sys::signal_thread(thread.tracee.process, thread.tracee.id, number);
            missing &= !bit(number);
        }
    }

    /// Handles a real signal that is about to be delivered.
    pub(crate) fn on_real_signal(&mut self, id: ThreadId, number: i32) {
        let thread = &mut self.threads[id];
        let (process, real) = (thread.process, thread.tracee.id);
        let info = sys::signal_info(real).unwrap_or([0; 128]);
        let code = sys::signal_code(&info);
        let host = &mut self.hosts[thread.host.index()];
        let read = |reading| match reading {
            instructions::Reading::Ticks => host.clock.read_ns(false) as u64,
            instructions::Reading::Random => host.entropy.next_u64(),
        };
        if (number, code) == (libc::SIGSEGV, libc::SI_KERNEL)
            && instructions::emulate(&mut thread.tracee, read)
        {
            thread.tracee.store_registers();
            return undo_forced_signal(self, id, libc::SIGSEGV);
        }
        let faults = [libc::SIGSEGV, libc::SIGBUS, libc::SIGFPE, libc::SIGILL, libc::SIGTRAP];
        if code <= 0 || !faults.contains(&number) {
            thread.raised &= !bit(number);
            // The real kernel enforces `RLIMIT_FSIZE`, and sends its signal with this code.
            let is_of_limit = (number, code) == (libc::SIGXFSZ, libc::SI_USER);
            let of_limit = Signal::new(number, code, self.processes[process].sender()).ok();
            let signal = take(self, id, bit(number)).or(of_limit.filter(|_| is_of_limit));
            let Some(signal) = signal else { return };
            let _ = sys::set_signal_info(real, signal.info());
        }
        let actions = &mut self.processes[process].actions;
        match actions.effect(number) {
            Effect::Ends => self.end_process(process, number),
            Effect::Stops => stop(self, process, number),
            effect => {
                if effect == Effect::RunsHandler && actions.has_flag(number, libc::SA_RESETHAND) {
                    actions.0.remove(&number);
                }
                self.threads[id].delivers = number;
            }
        }
    }
}

fn take(machine: &mut Machine, id: ThreadId, set: u64) -> Option<Signal> {
    let thread = &mut machine.threads[id];
    let process = &mut machine.processes[thread.process];
    let signal = thread.pending.take(set).or_else(|| process.pending.take(set))?;
    if signal.code == libc::SI_TIMER {
        process.overruns.insert(signal.sender, signal.user);
    }
    Some(signal)
}

/// Applies what `SIGCONT` and the stopping signals do when they are sent, even if they are blocked.
fn control_job(machine: &mut Machine, id: ProcessId, number: i32) {
    if bit(number) & STOPPING != 0 {
        machine.discard_signals(id, bit(libc::SIGCONT));
    } else if number == libc::SIGCONT {
        machine.discard_signals(id, STOPPING);
        if std::mem::take(&mut machine.processes[id].is_stopped) {
            for thread in machine.processes[id].threads.clone() {
                machine.wake(thread);
            }
            report(machine, id, CONTINUED);
        }
    }
}

fn stop(machine: &mut Machine, id: ProcessId, number: i32) {
    let process = &mut machine.processes[id];
    let family = &machine.hosts[process.host.index()].family;
    if process.is_stopped
        || number != libc::SIGSTOP && family.is_orphaned(family[process.pid].group)
    {
        return;
    }
    process.is_stopped = true;
    for &thread in &process.threads {
        let thread = &mut machine.threads[thread];
        if let Some(progress) = &mut thread.call {
            progress.was_stopped = true;
        }
    }
    report(machine, id, number << 8 | 0x7f);
}

fn report(machine: &mut Machine, id: ProcessId, status: i32) {
    let (host, pid) = (machine.processes[id].host, machine.processes[id].pid);
    machine.hosts[host.index()].family[pid].unreported = Some(status);
    machine.tell_parent(host, pid);
}

fn notify_readers(machine: &mut Machine, id: ProcessId) {
    let objects: Vec<_> = machine.processes[id].descriptors.values().copied().collect();
    for object in objects {
        if let Kind::Signals { process, .. } = &mut machine.objects[object].kind {
            // An inherited descriptor shows the signals of the process that reads it.
            *process = id;
            machine.notify(object, READABLE);
        }
    }
}

/// If a thread blocks the signal that one of its instructions raises, the kernel unblocks it and
/// removes its handler. The traps of the machine must not have this effect.
pub(super) fn undo_forced_signal(machine: &mut Machine, id: ThreadId, number: i32) {
    let thread = &mut machine.threads[id];
    let (tracee, memory) = (&mut thread.tracee, vdso::SCRATCH);
    let Ok(mask) = sys::signal_mask(tracee.id) else { return };
    let action = machine.processes[thread.process].actions.0.get(&number);
    let was_blocked = match action.filter(|action| action[0] != 0) {
        // The check costs as much as two traps. Go has a handler that blocks all signals, and its
        // threads block all or none.
        Some(&[.., u64::MAX]) if mask == 0 => false,
        Some(action) => {
            let old = memory + 32;
            let was_removed = tracee.memory().set_words(memory, action).is_ok()
                && tracee.call(Sysno::rt_sigaction, &[number as u64, memory, old, 8]).is_ok()
                && tracee.memory().words(old) == Ok([0]);
            tracee.store_registers();
            was_removed
        }
        // Nothing shows it then. A thread that blocks one signal for faults blocks all of them.
        None => mask & bit(libc::SIGFPE) != 0,
    };
    if was_blocked {
        let _ = sys::set_signal_mask(tracee.id, mask | bit(number));
    }
}
