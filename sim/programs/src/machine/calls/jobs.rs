//! Controlling terminals and job control, as credentials(7) and `ioctl_tty(2)` describe them.

use super::signals::after_signal;
use super::{Answer, Call, OnSignal, Pointer, Reply, SUCCESS, fail};
use crate::machine::Machine;
use crate::machine::family::Target;
use crate::machine::host::Host;
use crate::machine::process::ProcessId;
use crate::machine::signals::{Effect, Signal, bit};
use crate::machine::terminal::{Control, Side};
use crate::machine::trace::tracee::{Errno, SysResult};
use splitbrain::NodeId;

fn processes(host: &Host, target: Target) -> Vec<ProcessId> {
    host.family.select(target).filter_map(|(pid, _)| host.processes.get(&pid).copied()).collect()
}

/// Sends signals to a group. Returns the answer, unless they have ended the caller.
pub(super) fn signal_group(
    machine: &mut Machine,
    call: &Call,
    group: i32,
    signals: &[i32],
    answer: Answer,
) -> Answer {
    for &number in signals {
        for process in processes(&machine.hosts[call.host.index()], Target::Group(group)) {
            machine.signal_process(process, Signal::of_kernel(number));
        }
    }
    after_signal(machine, call, answer)
}

/// Sends signals while descriptors are being closed. So a process only ends when it runs next.
fn signal_later(machine: &mut Machine, host: NodeId, target: Target, signals: &[i32]) {
    for id in processes(&machine.hosts[host.index()], target) {
        for &number in signals {
            let process = &mut machine.processes[id];
            if process.actions.effect(number) == Effect::Ends {
                process.pending.add(Signal::of_kernel(number));
                process.threads.clone().into_iter().for_each(|thread| machine.wake(thread));
            } else {
                machine.signal_process(id, Signal::of_kernel(number));
            }
        }
    }
}

/// Makes a terminal the controlling one of the caller.
pub(super) fn acquire(machine: &mut Machine, call: &Call, side: Side) -> SysResult<()> {
    let (pid, host) = (machine.processes[call.process].pid, &mut machine.hosts[call.host.index()]);
    let (member, terminal) = (&mut host.family[pid], &mut host.terminals[side.number]);
    match terminal.control {
        Some(control) if control.session == pid => Ok(()),
        None if member.session == pid
            && member.terminal.is_none()
            && side.access != libc::O_WRONLY =>
        {
            terminal.control = Some(Control { session: pid, foreground: member.group });
            (member.terminal, member.last_foreground) = (Some(side.number), None);
            Ok(())
        }
        _ => fail(libc::EPERM),
    }
}

/// Takes a terminal from its session.
fn detach(host: &mut Host, number: u32) -> Option<Control> {
    for member in host.family.members.values_mut() {
        member.terminal.take_if(|own| *own == number);
    }
    host.terminals[number].control.take()
}

/// Call this when a master is closed. Only the leader hears of it, until it ends.
pub(super) fn hang_up(machine: &mut Machine, host: NodeId, number: u32) {
    let state = &mut machine.hosts[host.index()];
    let Some(Control { session, foreground }) = detach(state, number) else { return };
    state.family[session].last_foreground = Some(foreground);
    signal_later(machine, host, Target::Process(session), &[libc::SIGHUP, libc::SIGCONT]);
}

/// Call this when a process has become a zombie, and has closed its descriptors.
pub(crate) fn leave(machine: &mut Machine, host: NodeId, pid: i32) {
    let state = &mut machine.hosts[host.index()];
    let member = &state.family[pid];
    if let Some(group) = member.last_foreground {
        signal_later(machine, host, Target::Group(group), &[libc::SIGHUP, libc::SIGCONT]);
    } else if let Some(number) = member.terminal.filter(|_| member.session == pid)
        && let Some(control) = detach(state, number)
    {
        signal_later(machine, host, Target::Group(control.foreground), &[libc::SIGHUP]);
    }
}

/// Returns the answer of a call that a job in the background may not make on its terminal. The job
/// gets `signal`, which is `SIGTTIN` or `SIGTTOU`, and repeats the call when it continues.
pub(super) fn check(machine: &mut Machine, call: &Call, side: Side, signal: i32) -> Option<Answer> {
    let (process, host) = (&machine.processes[call.process], &machine.hosts[call.host.index()]);
    let (member, control) = (&host.family[process.pid], host.terminals[side.number].control?);
    if side.is_master()
        || member.terminal != Some(side.number)
        || member.group == control.foreground
    {
        return None;
    }
    if process.actions.is_ignored(signal) || machine.blocked(call.thread) & bit(signal) != 0 {
        return (signal == libc::SIGTTIN).then(|| fail(libc::EIO));
    }
    if host.family.is_orphaned(member.group) {
        return Some(fail(libc::EIO));
    }
    for process in processes(host, Target::Group(member.group)) {
        // Only a handler in this thread ends the wait.
        if process == call.process {
            machine.signal_thread(call.thread, Signal::of_kernel(signal));
        } else {
            machine.signal_process(process, Signal::of_kernel(signal));
        }
    }
    Some(after_signal(machine, call, Ok(Reply::Wait(OnSignal::MayRestart))))
}

/// The requests that concern the session of a terminal.
pub(super) fn control(
    machine: &mut Machine,
    call: &Call,
    side: Side,
    request: u64,
    argument: Pointer,
) -> Answer {
    if request == libc::TIOCSCTTY {
        return acquire(machine, call, side).and(SUCCESS);
    }
    let (pid, host) = (machine.processes[call.process].pid, &mut machine.hosts[call.host.index()]);
    let is_own = host.family[pid].terminal == Some(side.number);
    let control = &mut host.terminals[side.number].control;
    match (request, control) {
        (libc::TIOCGPGRP, control) if is_own || side.is_master() => {
            call.memory.set_int(argument, control.map_or(0, |it| it.foreground))?;
        }
        (libc::TIOCGSID, Some(control)) if is_own || side.is_master() => {
            call.memory.set_int(argument, control.session)?;
        }
        (libc::TIOCSPGRP, Some(control)) if is_own => {
            let group = call.memory.int(argument)?;
            let member = host.family.select(Target::Group(group)).next().map(|(_, it)| it);
            let member = member.or(host.family.get(group).ok());
            let missing = Errno(if group < 0 { libc::EINVAL } else { libc::ESRCH });
            if member.ok_or(missing)?.session != control.session {
                return fail(libc::EPERM);
            }
            control.foreground = group;
        }
        (libc::TIOCNOTTY, &mut Some(control)) if is_own && !side.is_master() => {
            host.family[pid].terminal = None;
            if control.session == pid {
                detach(host, side.number);
                let signals = [libc::SIGHUP, libc::SIGCONT];
                return signal_group(machine, call, control.foreground, &signals, SUCCESS);
            }
        }
        _ => return fail(libc::ENOTTY),
    }
    SUCCESS
}
