//! The calls that send signals, wait for them, or set their actions.

use super::time::Unit;
use super::{Answer, Call, Fd, Flags, OnSignal, Pointer, Reply, SUCCESS, children, fail};
use crate::machine::Machine;
use crate::machine::family::{LAUNCHER, Target};
use crate::machine::objects::Kind;
use crate::machine::signals::{Effect, FIRST_REAL_TIME, Signal, UNBLOCKABLE, bit};
use crate::machine::trace::tracee::SysResult;
use syscalls::Sysno;

/// The size of the kernel's `sigset_t`.
const SET_BYTES: usize = 8;

fn read_set(call: &Call, at: Pointer, bytes: usize) -> SysResult<u64> {
    if bytes != SET_BYTES {
        return fail(libc::EINVAL);
    }
    call.memory.words(at).map(|[set]| set & !UNBLOCKABLE)
}

pub(super) fn sigaction(
    machine: &mut Machine,
    call: &Call,
    number: i32,
    new: Option<Pointer>,
    _old: Option<Pointer>,
    set_bytes: usize,
) -> Answer {
    let is_valid =
        set_bytes == SET_BYTES && (1..=64).contains(&number) && bit(number) & UNBLOCKABLE == 0;
    if let Some(new) = new.filter(|_| is_valid) {
        let actions = &mut machine.processes[call.process].actions;
        actions.0.insert(number, call.memory.words(new)?);
        if actions.effect(number) == Effect::Nothing {
            machine.discard_signals(call.process, bit(number));
        }
    }
    Ok(Reply::Real)
}

/// Returns the answer, unless a signal has ended the caller.
pub(super) fn after_signal(machine: &Machine, call: &Call, answer: Answer) -> Answer {
    if machine.threads.get(call.thread).is_some() { answer } else { Ok(Reply::Done) }
}

/// Fails unless the caller may send this signal to a process.
fn check(machine: &Machine, call: &Call, pid: i32, signal: Signal) -> SysResult<()> {
    let (caller, host) = (&machine.processes[call.process], &machine.hosts[call.host.index()]);
    let user = machine.credentials_of(call.host, pid)?.user;
    let continues_own_job = signal.number == libc::SIGCONT
        && host.family[pid].session == host.family[caller.pid].session;
    if !caller.credentials.may_signal(user) && !continues_own_job {
        return fail(libc::EPERM);
    }
    let Some(&id) = host.processes.get(&pid).filter(|_| signal.number >= FIRST_REAL_TIME) else {
        return Ok(());
    };
    let target = &machine.processes[id];
    let of_threads: usize =
        target.threads.iter().map(|&it| machine.threads[it].pending.count()).sum();
    let queued = (target.pending.count() + of_threads) as u64;
    if queued < target.settings.limits.soft(libc::RLIMIT_SIGPENDING) {
        Ok(())
    } else {
        fail(libc::EAGAIN)
    }
}

/// Succeeds if one of the targets may get the signal.
fn send(machine: &mut Machine, call: &Call, target: Target, signal: Signal) -> Answer {
    let (own, host) = (machine.processes[call.process].pid, &machine.hosts[call.host.index()]);
    let (mut result, mut receivers) = (fail(libc::ESRCH), Vec::new());
    for (pid, _) in host.family.select(target) {
        if target == Target::All && (pid <= LAUNCHER || pid == own) {
            continue;
        }
        let checked = check(machine, call, pid, signal);
        receivers.extend(host.processes.get(&pid).copied().filter(|_| checked.is_ok()));
        result = result.or(checked.and(SUCCESS));
    }
    for process in receivers {
        machine.signal_process(process, signal);
    }
    after_signal(machine, call, result)
}

/// Returns the signal that a program describes. Only to itself may it pose as the kernel or as `kill`.
fn described(
    machine: &Machine,
    call: &Call,
    pid: i32,
    number: i32,
    info: Pointer,
) -> SysResult<Signal> {
    let signal = Signal::with_info(number, call.memory.words(info)?)?;
    let is_forged = signal.code >= 0 || signal.code == libc::SI_TKILL;
    if is_forged && pid != machine.processes[call.process].pid {
        fail(libc::EPERM)
    } else {
        Ok(signal)
    }
}

pub(super) fn kill(machine: &mut Machine, call: &Call, pid: i32, number: i32) -> Answer {
    let caller = &machine.processes[call.process];
    let signal = Signal::new(number, libc::SI_USER, caller.sender())?;
    let own_group = machine.hosts[call.host.index()].family[caller.pid].group;
    let pid = if pid > 0 { machine.named_pid(call, pid) } else { pid };
    // With a full queue, `kill` loses the signal without an error.
    let sent = send(machine, call, Target::of(pid, own_group), signal);
    if sent == fail(libc::EAGAIN) { SUCCESS } else { sent }
}

pub(super) fn sigqueue(
    machine: &mut Machine,
    call: &Call,
    pid: i32,
    number: i32,
    info: Pointer,
) -> Answer {
    let signal = described(machine, call, pid, number, info)?;
    send(machine, call, Target::Process(pid), signal)
}

pub(super) fn pidfd_send_signal(
    machine: &mut Machine,
    call: &Call,
    descriptor: Fd,
    number: i32,
    info: Option<Pointer>,
    flags: Flags,
) -> Answer {
    let pid = flags.only(0).and(children::pid_of(machine, call, descriptor))?;
    match info {
        Some(info) => sigqueue(machine, call, pid, number, info),
        None => kill(machine, call, pid, number),
    }
}

pub(super) fn tkill(machine: &mut Machine, call: &Call, tid: i32, number: i32) -> Answer {
    tgkill(machine, call, machine.named_pid(call, tid), tid, number, Pointer(0))
}

/// Also `rt_tgsigqueueinfo`.
pub(super) fn tgkill(
    machine: &mut Machine,
    call: &Call,
    pid: i32,
    tid: i32,
    number: i32,
    info: Pointer,
) -> Answer {
    if pid <= 0 || tid <= 0 {
        return fail(libc::EINVAL);
    }
    let thread = machine.find_thread(call, tid)?;
    if machine.processes[machine.threads[thread].process].pid != pid {
        return fail(libc::ESRCH);
    }
    let signal = if call.is(Sysno::rt_tgsigqueueinfo) {
        described(machine, call, pid, number, info)?
    } else {
        Signal::new(number, libc::SI_TKILL, machine.processes[call.process].sender())?
    };
    check(machine, call, pid, signal)?;
    machine.signal_thread(thread, signal);
    after_signal(machine, call, SUCCESS)
}

pub(super) fn sigpending(machine: &mut Machine, call: &Call, set: Pointer, bytes: usize) -> Answer {
    let pending = (machine.pending_for(call.thread) & machine.blocked(call.thread)).to_le_bytes();
    let Some(bytes) = pending.get(..bytes) else { return fail(libc::EINVAL) };
    call.memory.write(set, bytes).and(SUCCESS)
}

pub(super) fn sigsuspend(
    machine: &mut Machine,
    call: &Call,
    mask: Pointer,
    bytes: usize,
) -> Answer {
    read_set(call, mask, bytes)?;
    machine.wait_with_mask(call, mask.0)
}

pub(super) fn sigtimedwait(
    machine: &mut Machine,
    call: &Call,
    set: Pointer,
    info: Option<Pointer>,
    timeout: Pointer,
    bytes: usize,
) -> Answer {
    let (set, timeout_ns) =
        (read_set(call, set, bytes)?, Unit::Nanoseconds.read(call.memory, timeout.0)?);
    if let Some(signal) = machine.take_signal(call, set) {
        info.map_or(Ok(()), |at| call.memory.write(at, &signal.info()))?;
        return Ok(Reply::Value(signal.number.into()));
    }
    machine.progress(call).awaited_signals = set;
    if machine.has_timed_out(call, timeout_ns) {
        fail(libc::EAGAIN)
    } else {
        Ok(Reply::Wait(OnSignal::Fails))
    }
}

/// Also `signalfd4`.
pub(super) fn signalfd(
    machine: &mut Machine,
    call: &Call,
    descriptor: Fd,
    mask: Pointer,
    bytes: usize,
    flags: Flags,
) -> Answer {
    let flags = if call.is(Sysno::signalfd) { Flags(0) } else { flags };
    flags.only(libc::SFD_CLOEXEC | libc::SFD_NONBLOCK)?;
    let kind = Kind::Signals { process: call.process, mask: read_set(call, mask, bytes)? };
    if descriptor == Fd(-1) {
        let object = machine.add_object(call.host, kind);
        return machine.install(call, object, flags).map(Reply::Value);
    }
    match machine.simulated(call, descriptor).map(|object| &mut machine.objects[object].kind) {
        Some(old @ Kind::Signals { .. }) => *old = kind,
        _ => return fail(libc::EINVAL),
    }
    Ok(Reply::Value(descriptor.0.into()))
}

pub(super) fn timer_getoverrun(machine: &mut Machine, call: &Call, timer: i32) -> Answer {
    let process = &machine.processes[call.process];
    if timer < 0 || !process.alarms.contains_key(&timer) {
        return fail(libc::EINVAL);
    }
    Ok(Reply::Value(process.overruns.get(&timer).map_or(0, |&count| count.into())))
}

impl Machine {
    /// Fails a write to a connection that is closed.
    pub(super) fn raise_broken_pipe(&mut self, call: &Call) -> Answer {
        let sender = self.processes[call.process].sender();
        self.signal_thread(call.thread, Signal::new(libc::SIGPIPE, libc::SI_USER, sender)?);
        after_signal(self, call, fail(libc::EPIPE))
    }

    /// Makes a call wait with the signal mask at this address, unless the address is 0.
    pub(super) fn wait_with_mask(&mut self, call: &Call, address: u64) -> Answer {
        if address != 0 {
            let [mask] = call.memory.words(address)?;
            self.progress(call).mask = Some((mask, address));
        }
        Ok(Reply::Wait(OnSignal::Fails))
    }
}
