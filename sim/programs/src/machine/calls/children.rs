//! The calls on the relations between processes: IDs, groups, sessions, `wait` and `pidfd`.

use super::system::write_usage;
use super::{Answer, Call, Fd, Flags, OnSignal, Pointer, Reply, SUCCESS, fail};
use crate::machine::Machine;
use crate::machine::family::Target;
use crate::machine::objects::Kind;
use crate::machine::signals::Signal;
use crate::machine::trace::tracee::{Errno, SysResult};
use syscalls::Sysno;

/// The options of `wait4` and `waitid` that choose among the children.
const SELECTING: i32 = libc::__WALL | libc::__WCLONE | libc::__WNOTHREAD;

const WAIT: Answer = Ok(Reply::Wait(OnSignal::MayRestart));

/// The calls that read or change an ID.
pub(super) fn identify(machine: &mut Machine, call: &Call, named: i32, group: i32) -> Answer {
    let (pid, other) = (machine.processes[call.process].pid, machine.named_pid(call, named));
    let family = &mut machine.hosts[call.host.index()].family;
    let id = match call.kind() {
        Some(Sysno::getppid) => family[pid].parent,
        Some(Sysno::getpgrp) => family[pid].group,
        Some(Sysno::getpgid) => family.get(other)?.group,
        Some(Sysno::getsid) => family.get(other)?.session,
        Some(Sysno::setpgid) => family.set_group(pid, named, group).map(|()| 0)?,
        _ => family.new_session(pid).map(|()| pid)?,
    };
    Ok(Reply::Value(id.into()))
}

/// Returns the signal and the status that describe the change of a child.
fn take_change(
    machine: &mut Machine,
    call: &Call,
    target: Target,
    options: Flags,
) -> SysResult<Option<(Signal, i32)>> {
    let waiter = (machine.processes[call.process].pid, call.tid);
    let family = &machine.hosts[call.host.index()].family;
    let Some((pid, status)) = family.changed_child(waiter, target, options.0)? else {
        return Ok(None);
    };
    let user = machine.credentials_of(call.host, pid)?.user.real;
    if !options.has(libc::WNOWAIT) {
        machine.hosts[call.host.index()].family.collect(pid);
    }
    Ok(Some((Signal::of_child((pid, user), status), status)))
}

fn own_group(machine: &Machine, call: &Call) -> i32 {
    machine.hosts[call.host.index()].family[machine.processes[call.process].pid].group
}

pub(super) fn wait4(
    machine: &mut Machine,
    call: &Call,
    pid: i32,
    status_at: Option<Pointer>,
    options: Flags,
    usage: Option<Pointer>,
) -> Answer {
    let options = options.only(libc::WNOHANG | libc::WUNTRACED | libc::WCONTINUED | SELECTING)?;
    let target = Target::of(pid, own_group(machine, call));
    let Some((signal, status)) =
        take_change(machine, call, target, Flags(options.0 | libc::WEXITED))?
    else {
        return if options.has(libc::WNOHANG) { SUCCESS } else { WAIT };
    };
    status_at.map_or(Ok(()), |at| call.memory.set_int(at, status))?;
    usage.map_or(Ok(()), |at| write_usage(call, at))?;
    Ok(Reply::Value(signal.sender.into()))
}

pub(super) fn waitid(
    machine: &mut Machine,
    call: &Call,
    kind: u32,
    id: i32,
    info: Option<Pointer>,
    options: Flags,
    usage: Option<Pointer>,
) -> Answer {
    let changes = libc::WEXITED | libc::WSTOPPED | libc::WCONTINUED;
    options.only(libc::WNOHANG | libc::WNOWAIT | changes | SELECTING)?;
    let target = match (kind, id) {
        _ if !options.has(changes) => return fail(libc::EINVAL),
        (libc::P_ALL, _) => Target::All,
        (libc::P_PID, 1..) => Target::Process(id),
        (libc::P_PGID, 0) => Target::Group(own_group(machine, call)),
        (libc::P_PGID, 1..) => Target::Group(id),
        (libc::P_PIDFD, 0..) => Target::Process(pid_of(machine, call, Fd(id))?),
        _ => return fail(libc::EINVAL),
    };
    let change = take_change(machine, call, target, options)?;
    if change.is_none() && !options.has(libc::WNOHANG) {
        let descriptor = machine.simulated(call, Fd(id)).filter(|_| kind == libc::P_PIDFD);
        let must_not_wait = descriptor.is_some_and(|it| machine.objects[it].is_nonblocking);
        return if must_not_wait { fail(libc::EAGAIN) } else { WAIT };
    }
    let bytes = change.map_or([0; 128], |(signal, _)| signal.info());
    info.map_or(Ok(()), |at| call.memory.write(at, &bytes))?;
    usage.filter(|_| change.is_some()).map_or(Ok(()), |at| write_usage(call, at)).and(SUCCESS)
}

/// Returns the process that a descriptor of `pidfd_open` stands for.
pub(super) fn pid_of(machine: &Machine, call: &Call, descriptor: Fd) -> SysResult<i32> {
    match machine.simulated(call, descriptor).map(|object| &machine.objects[object].kind) {
        Some(Kind::Process(pid)) => Ok(*pid),
        _ => Err(Errno(libc::EBADF)),
    }
}

pub(super) fn pidfd_open(machine: &mut Machine, call: &Call, pid: i32, flags: Flags) -> Answer {
    let flags = flags.only(libc::O_NONBLOCK)?;
    if pid <= 0 || machine.named_pid(call, pid) != pid {
        return fail(libc::EINVAL);
    }
    machine.hosts[call.host.index()].family.get(pid)?;
    open_process(machine, call, pid, flags).map(Reply::Value)
}

pub(super) fn open_process(
    machine: &mut Machine,
    call: &Call,
    pid: i32,
    flags: Flags,
) -> SysResult<i64> {
    let object = machine.add_object(call.host, Kind::Process(pid));
    if let Some(&process) = machine.hosts[call.host.index()].processes.get(&pid) {
        let watchers = &mut machine.processes[process].watchers;
        watchers.retain(|&watcher| machine.objects.get(watcher).is_some());
        watchers.push(object);
    }
    machine.install(call, object, Flags(flags.0 | libc::O_CLOEXEC))
}
