//! Signals.
//!
//! The machine decides which thread gets a signal, and when. It then raises the real signal in that
//! thread, so that the kernel builds the frame of the handler. A real signal that the machine has
//! not raised is discarded, unless an instruction has caused it.

use super::time::Unit;
use super::{Answer, Call, OnSignal, Reply, SUCCESS, fail};
use crate::machine::Machine;
use crate::machine::host::USER_ID;
use crate::machine::objects::{Kind, READABLE};
use crate::machine::process::{ProcessId, ThreadId};
use crate::machine::trace::sys::{self, SignalInfo};
use crate::machine::trace::tracee::{Errno, SysResult};
use crate::machine::trace::{instructions, vdso};
use std::collections::BTreeMap;
use syscalls::Sysno;

/// A signal with the fields of its `siginfo_t`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Signal {
    pub(super) number: i32,
    pub(super) code: i32,
    /// The ID of the sending process, or of the timer.
    pub(super) sender: i32,
    /// The status of a child, or the value of a timer.
    pub(super) value: u64,
}

impl Signal {
    fn new(number: i32, code: i32, sender: i32, value: u64) -> SysResult<Signal> {
        if (0..=64).contains(&number) {
            Ok(Signal { number, code, sender, value })
        } else {
            fail(libc::EINVAL)
        }
    }

    pub(crate) fn of_kernel(number: i32) -> Signal {
        Signal { number, code: libc::SI_KERNEL, sender: 0, value: 0 }
    }

    /// The sender is outside of the host, so it has no ID there.
    pub(crate) fn of_owner(number: i32) -> Option<Signal> {
        Signal::new(number, libc::SI_USER, 0, 0).ok().filter(|_| number != 0)
    }

    pub(crate) fn of_timer(number: i32, timer: i32, value: u64) -> SysResult<Signal> {
        Signal::new(number, libc::SI_TIMER, timer, value)
    }

    /// `status` is that of `wait`.
    pub(crate) fn of_child(pid: i32, status: i32) -> Signal {
        let (code, value) = match libc::WTERMSIG(status) {
            0 => (libc::CLD_EXITED, libc::WEXITSTATUS(status)),
            signal => (libc::CLD_KILLED, signal),
        };
        Signal { number: libc::SIGCHLD, code, sender: pid, value: value as u64 }
    }

    pub(super) fn info(self) -> SignalInfo {
        let user = if self.code == libc::SI_TIMER { 0 } else { USER_ID as i32 };
        let ints = [self.number, 0, self.code, 0, self.sender, user].map(i32::to_le_bytes);
        let mut info = [0; 128];
        info[..24].copy_from_slice(ints.as_flattened());
        info[24..32].copy_from_slice(&self.value.to_le_bytes());
        info
    }
}

fn bit(number: i32) -> u64 {
    1 << (number - 1)
}

/// Signals that wait for their delivery. Equal signals merge, also real-time signals.
#[derive(Default)]
pub(crate) struct Pending(BTreeMap<i32, Signal>);

impl Pending {
    fn bits(&self) -> u64 {
        self.0.keys().fold(0, |bits, &number| bits | bit(number))
    }

    /// Removes the lowest signal of a set.
    fn take(&mut self, set: u64) -> Option<Signal> {
        let number = *self.0.keys().find(|&&number| set & bit(number) != 0)?;
        self.0.remove(&number)
    }

    fn add(&mut self, signal: Signal) {
        self.0.entry(signal.number).or_insert(signal);
    }
}

/// The `sigaction` of each signal that has one: handler, flags, restorer and mask.
#[derive(Clone, Default)]
pub(crate) struct Actions(BTreeMap<i32, [u64; 4]>);

#[derive(Clone, Copy, PartialEq, Eq)]
enum Effect {
    Nothing,
    Ends,
    Stops,
    RunsHandler,
}

impl Actions {
    fn has_flag(&self, number: i32, flag: i32) -> bool {
        self.0.get(&number).is_some_and(|action| super::has(action[1], flag))
    }

    fn handler(&self, number: i32) -> usize {
        self.0.get(&number).map_or(libc::SIG_DFL, |action| action[0] as usize)
    }

    fn effect(&self, number: i32) -> Effect {
        match (self.handler(number), number) {
            (libc::SIG_IGN, _)
            | (libc::SIG_DFL, libc::SIGCHLD | libc::SIGURG | libc::SIGWINCH | libc::SIGCONT) => {
                Effect::Nothing
            }
            (libc::SIG_DFL, libc::SIGSTOP | libc::SIGTSTP | libc::SIGTTIN | libc::SIGTTOU) => {
                Effect::Stops
            }
            (libc::SIG_DFL, _) => Effect::Ends,
            _ => Effect::RunsHandler,
        }
    }

    pub(crate) fn keeps_ended_children(&self) -> bool {
        self.handler(libc::SIGCHLD) != libc::SIG_IGN
            && !self.has_flag(libc::SIGCHLD, libc::SA_NOCLDWAIT)
    }

    pub(super) fn reset_handlers(&mut self) {
        self.0.retain(|_, action| action[0] as usize == libc::SIG_IGN);
    }
}

impl Machine {
    /// The signals that a thread blocks at the moment.
    fn blocked(&self, id: ThreadId) -> u64 {
        let thread = &self.threads[id];
        let during_call = thread.call.as_ref().and_then(|progress| progress.mask);
        let mask = during_call
            .map_or_else(|| sys::signal_mask(thread.tracee.id).unwrap_or(0), |(mask, _)| mask);
        mask & !bit(libc::SIGKILL) & !bit(libc::SIGSTOP)
    }

    pub(crate) fn signal_process(&mut self, id: ProcessId, signal: Signal) {
        let Some(process) = self.processes.get(id).filter(|_| signal.number != 0) else { return };
        let accepts = |&thread: &ThreadId| {
            let awaited = self.threads[thread].call.as_ref().map_or(0, |call| call.awaited_signals);
            !self.threads[thread].has_exited
                && (!self.blocked(thread) | awaited) & bit(signal.number) != 0
        };
        // The real kernel notices when a thread unblocks a signal that it holds for this thread.
        let only_thread = if let [only] = process.threads[..] { Some(only) } else { None };
        if let Some(thread) = only_thread.or_else(|| process.threads.iter().copied().find(accepts))
        {
            return self.signal_thread(thread, signal);
        }
        self.processes[id].pending.add(signal);
        self.notify_signal_readers(id);
    }

    pub(crate) fn signal_thread(&mut self, id: ThreadId, signal: Signal) {
        let Some(thread) = self.threads.get(id).filter(|_| signal.number != 0) else { return };
        let (process, is_blocked) = (thread.process, self.blocked(id) & bit(signal.number) != 0);
        if signal.number == libc::SIGCONT && std::mem::take(&mut self.processes[process].is_stopped)
        {
            for thread in self.processes[process].threads.clone() {
                self.wake(thread);
            }
        }
        match self.processes[process].actions.effect(signal.number) {
            Effect::Nothing if !is_blocked => {}
            Effect::Ends if !is_blocked => self.end_process(process, signal.number),
            Effect::Stops if !is_blocked => self.processes[process].is_stopped = true,
            _ => {
                self.threads[id].pending.add(signal);
                self.wake(id);
                self.notify_signal_readers(process);
            }
        }
    }

    fn notify_signal_readers(&mut self, process: ProcessId) {
        let objects = self.processes[process].descriptors.values().copied();
        let readers: Vec<_> =
            objects.filter(|&id| matches!(self.objects[id].kind, Kind::Signals { .. })).collect();
        for reader in readers {
            self.notify(reader, READABLE);
        }
    }

    /// The signals that wait for a process or for its main thread.
    pub(crate) fn pending_in(&self, process: ProcessId) -> u64 {
        let process = self.processes.get(process);
        process.map_or(0, |process| {
            process.pending.bits() | self.threads[process.threads[0]].pending.bits()
        })
    }

    fn pending_for(&self, call: &Call) -> u64 {
        self.threads[call.thread].pending.bits() | self.processes[call.process].pending.bits()
    }

    /// Removes a signal of this set that waits for the thread of a call.
    pub(super) fn take_signal(&mut self, call: &Call, set: u64) -> Option<Signal> {
        let own = self.threads[call.thread].pending.take(set);
        own.or_else(|| self.processes[call.process].pending.take(set))
    }

    /// Returns whether a signal that the thread does not block waits for it.
    pub(super) fn is_interrupted(&self, call: &Call) -> bool {
        let pending = self.pending_for(call);
        pending != 0 && pending & !self.blocked(call.thread) != 0
    }

    /// Ends a call that would wait, if a signal interrupts it.
    pub(crate) fn interrupt(&mut self, call: &Call, kind: OnSignal) -> Option<Answer> {
        while kind != OnSignal::KeepsWaiting && self.is_interrupted(call) {
            let signal = self.take_signal(call, !self.blocked(call.thread))?;
            let process = &mut self.processes[call.process];
            let restarts = kind == OnSignal::MayRestart
                && process.actions.has_flag(signal.number, libc::SA_RESTART);
            match process.actions.effect(signal.number) {
                Effect::Nothing => continue,
                Effect::Stops => {
                    process.is_stopped = true;
                    continue;
                }
                Effect::Ends => {
                    self.end_process(call.process, signal.number);
                    return Some(Ok(Reply::Done));
                }
                Effect::RunsHandler => self.threads[call.thread].pending.add(signal),
            }
            let progress = self.progress(call);
            if progress.moved_bytes > 0 {
                return Some(Ok(Reply::Value(progress.moved_bytes as i64)));
            }
            if let Some((_, address)) = progress.mask {
                // This call returns at once. It makes the kernel run the handler with the mask of
                // the waiting call, and restore the old mask afterwards.
                self.raise_pending_signals(call.thread);
                let _ = self.real(call, Sysno::rt_sigsuspend, &[address, 8]);
            } else if restarts {
                self.threads[call.thread].tracee.rewind();
                return Some(Ok(Reply::Done));
            }
            return Some(fail(libc::EINTR));
        }
        None
    }

    /// Hands the signals of a thread to the real kernel. Call this just before the thread runs.
    pub(crate) fn raise_pending_signals(&mut self, id: ThreadId) {
        let process = self.threads[id].process;
        if !self.processes[process].pending.0.is_empty() {
            let unblocked = !self.blocked(id);
            while let Some(signal) = self.processes[process].pending.take(unblocked) {
                self.threads[id].pending.add(signal);
            }
        }
        let thread = &mut self.threads[id];
        for &number in thread.pending.0.keys().filter(|&&number| thread.raised & bit(number) == 0) {
            let _ = sys::signal_thread(thread.tracee.process, thread.tracee.id, number);
        }
        thread.raised = thread.pending.bits();
    }

    /// Handles a real signal that is about to be delivered.
    pub(crate) fn on_real_signal(&mut self, id: ThreadId, number: i32) {
        let thread = &mut self.threads[id];
        let (process, real) = (thread.process, thread.tracee.id);
        let info = sys::signal_info(real).unwrap_or([0; 128]);
        let code = i32::from_le_bytes([info[8], info[9], info[10], info[11]]);
        let host = &mut self.hosts[thread.host.index()];
        let read = |reading| match reading {
            instructions::Reading::Ticks => host.clock.read_ns(false) as u64,
            instructions::Reading::Random => host.entropy.next_u64(),
        };
        if (number, code) == (libc::SIGSEGV, libc::SI_KERNEL)
            && instructions::emulate(&mut thread.tracee, read)
        {
            self.restore_fault_handler(id);
            return self.threads[id].tracee.store_registers();
        }
        let faults = [libc::SIGSEGV, libc::SIGBUS, libc::SIGFPE, libc::SIGILL, libc::SIGTRAP];
        if code <= 0 || !faults.contains(&number) {
            thread.raised &= !bit(number);
            let Some(signal) = thread.pending.take(bit(number)) else { return };
            let _ = sys::set_signal_info(real, signal.info());
        }
        let process_state = &mut self.processes[process];
        match process_state.actions.effect(number) {
            Effect::Ends => self.end_process(process, number),
            Effect::Stops => process_state.is_stopped = true,
            Effect::Nothing | Effect::RunsHandler => {
                if process_state.actions.has_flag(number, libc::SA_RESETHAND) {
                    process_state.actions.0.remove(&number);
                }
                thread.delivers = number;
            }
        }
    }

    /// If a thread blocks `SIGSEGV` when an instruction raises it, the kernel unblocks it and removes
    /// its handler. An emulated instruction must not have this effect.
    fn restore_fault_handler(&mut self, id: ThreadId) {
        let thread = &mut self.threads[id];
        let actions = &self.processes[thread.process].actions;
        let Some(action) = actions.0.get(&libc::SIGSEGV).filter(|action| action[0] != 0) else {
            return;
        };
        let (tracee, memory) = (&mut thread.tracee, vdso::SCRATCH);
        let old = memory + 32;
        let is_restored = tracee.memory().set_words(memory, action).is_ok()
            && tracee.call(Sysno::rt_sigaction, &[libc::SIGSEGV as u64, memory, old, 8]).is_ok()
            && tracee.memory().words(old) == Ok([0]);
        if is_restored && let Ok(mask) = sys::signal_mask(tracee.id) {
            let _ = sys::set_signal_mask(tracee.id, mask | bit(libc::SIGSEGV));
        }
    }

    pub(super) fn sigaction(&mut self, call: &Call, number: u64, action: u64) -> Answer {
        let number = number as i32;
        if action != 0 && ![libc::SIGKILL, libc::SIGSTOP].contains(&number) {
            self.processes[call.process].actions.0.insert(number, call.memory.words(action)?);
        }
        Ok(Reply::Real)
    }

    /// Returns 0, unless the signal has ended the caller.
    fn after_signal(&self, call: &Call, answer: Answer) -> Answer {
        if self.threads.get(call.thread).is_some() { answer } else { Ok(Reply::Done) }
    }

    pub(super) fn kill_call(&mut self, call: &Call, target: i32, number: u64) -> Answer {
        let caller = &self.processes[call.process];
        let signal = Signal::new(number as i32, libc::SI_USER, caller.pid, 0)?;
        let is_target = |id: &ProcessId| match target {
            0 => self.processes[*id].group == caller.group,
            -1 => *id != call.process,
            ..0 => self.processes[*id].group == target.wrapping_neg(),
            _ => self.processes[*id].pid == target,
        };
        let processes = self.hosts[call.host.index()].processes.values().copied();
        let targets: Vec<ProcessId> = processes.filter(is_target).collect();
        if targets.is_empty() && !caller.ended_children.iter().any(|child| child.pid == target) {
            return fail(libc::ESRCH);
        }
        for process in targets {
            self.signal_process(process, signal);
        }
        self.after_signal(call, SUCCESS)
    }

    pub(super) fn find_thread(&self, call: &Call, tid: i32) -> SysResult<ThreadId> {
        let processes = self.hosts[call.host.index()].processes.values();
        let mut threads = processes.flat_map(|&process| &self.processes[process].threads).copied();
        threads.find(|&thread| self.threads[thread].tid == tid).ok_or(Errno(libc::ESRCH))
    }

    pub(super) fn kill_thread(&mut self, call: &Call, tid: i32, number: u64) -> Answer {
        let signal =
            Signal::new(number as i32, libc::SI_TKILL, self.processes[call.process].pid, 0)?;
        self.signal_thread(self.find_thread(call, tid)?, signal);
        self.after_signal(call, SUCCESS)
    }

    /// Fails a write to a connection that is closed.
    pub(super) fn raise_broken_pipe(&mut self, call: &Call) -> Answer {
        let sender = self.processes[call.process].pid;
        self.signal_thread(call.thread, Signal::new(libc::SIGPIPE, libc::SI_USER, sender, 0)?);
        self.after_signal(call, fail(libc::EPIPE))
    }

    pub(super) fn sigpending(&mut self, call: &Call, set: u64) -> Answer {
        call.memory.set_words(set, &[self.pending_for(call)]).and(SUCCESS)
    }

    /// Makes a call wait with the signal mask at this address, unless the address is 0.
    pub(super) fn wait_with_mask(&mut self, call: &Call, address: u64) -> Answer {
        if address != 0 {
            let [mask] = call.memory.words(address)?;
            self.progress(call).mask = Some((mask, address));
        }
        Ok(Reply::Wait(OnSignal::Fails))
    }

    pub(super) fn sigtimedwait(
        &mut self,
        call: &Call,
        set: u64,
        info: u64,
        timeout: u64,
    ) -> Answer {
        let [set] = call.memory.words(set)?;
        if let Some(signal) = self.take_signal(call, set) {
            if info != 0 {
                call.memory.write(info, &signal.info())?;
            }
            return Ok(Reply::Value(signal.number.into()));
        }
        self.progress(call).awaited_signals = set;
        let timeout_ns = Unit::Nanoseconds.read(call.memory, timeout)?;
        if self.has_timed_out(call, timeout_ns) {
            fail(libc::EAGAIN)
        } else {
            Ok(Reply::Wait(OnSignal::Fails))
        }
    }

    pub(super) fn signalfd(
        &mut self,
        call: &Call,
        descriptor: u64,
        mask: u64,
        flags: u64,
    ) -> Answer {
        let [mask] = call.memory.words(mask)?;
        let kind = Kind::Signals { process: call.process, mask };
        if descriptor as u32 == u32::MAX {
            let object = self.add_object(call.host, kind);
            return self.install(call, object, flags).map(Reply::Value);
        }
        match self.simulated(call, descriptor).map(|object| &mut self.objects[object].kind) {
            Some(old @ Kind::Signals { .. }) => *old = kind,
            _ => return fail(libc::EINVAL),
        }
        Ok(Reply::Value(descriptor as i64))
    }
}
