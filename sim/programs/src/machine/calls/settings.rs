//! The calls on the settings of a process or a thread: `prctl`, limits, priorities and affinity. Root
//! has the rights of a container, so nobody may raise a priority or a hard limit.

use super::{Answer, Call, Flags, Pointer, Reply, SUCCESS, fail};
use crate::machine::Machine;
use crate::machine::process::ThreadId;
use crate::machine::procfs::CoreSet;
use crate::machine::settings::{ThreadSettings, UNLIMITED};
use crate::machine::trace::tracee::{Errno, SysResult};
use crate::machine::trace::vdso;
use syscalls::Sysno;

/// The limits that the real kernel enforces.
const REAL_LIMITS: [u32; 5] = [
    libc::RLIMIT_FSIZE,
    libc::RLIMIT_DATA,
    libc::RLIMIT_STACK,
    libc::RLIMIT_NOFILE,
    libc::RLIMIT_AS,
];

const TIMER_SLACK_NS: u64 = 50_000;

fn value(value: impl TryInto<i64>) -> Answer {
    value.try_into().map(Reply::Value).map_err(|_| Errno(libc::EOVERFLOW))
}

pub(super) fn prctl(
    machine: &mut Machine,
    call: &Call,
    option: i32,
    first: u64,
    second: u64,
) -> Answer {
    let (process, memory) = (&mut machine.processes[call.process], call.memory);
    if let Some(result) = process.credentials.control(option, [first, second]) {
        return value(result?);
    }
    let (settings, thread) = (&mut process.settings, &mut machine.threads[call.thread]);
    let member = &mut machine.hosts[call.host.index()].family[process.pid];
    match (option, first) {
        (libc::PR_SET_PDEATHSIG, 0..=64) => member.death_signal = first as i32,
        (libc::PR_GET_PDEATHSIG, _) => memory.set_int(first, member.death_signal)?,
        (libc::PR_SET_CHILD_SUBREAPER, _) => member.is_subreaper = first != 0,
        (libc::PR_GET_CHILD_SUBREAPER, _) => memory.set_int(first, member.is_subreaper.into())?,
        (libc::PR_SET_DUMPABLE, 0 | 1) => settings.is_private = first == 0,
        (libc::PR_GET_DUMPABLE, _) => return value(!settings.is_private),
        (libc::PR_SET_NO_NEW_PRIVS, 1) => settings.has_no_new_privileges = true,
        (libc::PR_GET_NO_NEW_PRIVS, 0) => return value(settings.has_no_new_privileges),
        (libc::PR_SET_THP_DISABLE, _) => settings.refuses_huge_pages = first != 0,
        (libc::PR_GET_THP_DISABLE, 0) => return value(settings.refuses_huge_pages),
        (libc::PR_SET_TIMERSLACK, _) => {
            thread.settings.timer_slack_ns = (first != 0).then_some(first);
        }
        (libc::PR_GET_TIMERSLACK, _) => {
            return value(thread.settings.timer_slack_ns.unwrap_or(TIMER_SLACK_NS));
        }
        (libc::PR_SET_NAME, _) => {
            let name = memory.string(first, 15).or_else(|_| memory.read(first, 15))?;
            thread.settings.set_name(&name);
            // A debugger shows the real name.
            return Ok(Reply::Real);
        }
        (libc::PR_GET_NAME, _) => {
            let mut name = thread.settings.name.clone();
            name.resize(16, 0);
            memory.write(first, &name)?;
        }
        (libc::PR_GET_TID_ADDRESS, _) => memory.set_words(first, &[thread.clears])?,
        (libc::PR_GET_TSC, _) => memory.set_int(first, libc::PR_TSC_ENABLE)?,
        (libc::PR_SET_TSC, 1) | (libc::PR_GET_SECCOMP, _) => {}
        (libc::PR_SET_SECCOMP, _) => {
            return machine.not_simulated(call, "seccomp").or(fail(libc::EINVAL));
        }
        (libc::PR_SET_MM, _) => return fail(libc::EPERM),
        _ => return fail(libc::EINVAL),
    }
    SUCCESS
}

/// Addresses are never random, so that flag is the only one that a process can have.
pub(super) fn personality(machine: &mut Machine, call: &Call, new: u32) -> Answer {
    let own = &mut machine.processes[call.process].settings.personality;
    match new {
        u32::MAX => value(*own),
        _ if new & !libc::ADDR_NO_RANDOMIZE as u32 == 0 => value(std::mem::replace(own, new)),
        _ => fail(libc::EINVAL),
    }
}

pub(super) fn getrlimit(machine: &mut Machine, call: &Call, resource: u32, old: Pointer) -> Answer {
    prlimit(machine, call, 0, resource, None, Some(old))
}

pub(super) fn setrlimit(machine: &mut Machine, call: &Call, resource: u32, new: Pointer) -> Answer {
    prlimit(machine, call, 0, resource, Some(new), None)
}

pub(super) fn prlimit(
    machine: &mut Machine,
    call: &Call,
    pid: i32,
    resource: u32,
    new: Option<Pointer>,
    old: Option<Pointer>,
) -> Answer {
    let new = new.map(|at| call.memory.words(at)).transpose()?;
    let thread = &machine.threads[named_thread(machine, call, pid, true)?];
    let (real_pid, process) = (thread.tracee.process as u64, thread.process);
    let previous = machine.processes[process].settings.limits.exchange(resource, new)?;
    if let Some([soft, _]) = new.filter(|_| REAL_LIMITS.contains(&resource)) {
        // The real hard limit stays. It can be lower than the one that the program sees.
        machine.real(call, Sysno::prlimit64, &[real_pid, resource.into(), 0, vdso::SCRATCH])?;
        let [_, hard] = call.memory.words(vdso::SCRATCH)?;
        call.memory.set_words(vdso::SCRATCH, &[soft.min(hard)])?;
        machine.real(call, Sysno::prlimit64, &[real_pid, resource.into(), vdso::SCRATCH, 0])?;
    }
    old.map_or(Ok(()), |at| call.memory.set_words(at, &previous)).and(SUCCESS)
}

/// A host has no swap, so all memory is locked already. Only the limit can make the call fail.
pub(super) fn lock_memory(machine: &mut Machine, call: &Call, flags: Flags, bytes: u64) -> Answer {
    let locks_all = call.is(Sysno::mlockall);
    let is_valid = flags.only(libc::MCL_CURRENT | libc::MCL_FUTURE | libc::MCL_ONFAULT).is_ok()
        && flags.has(libc::MCL_CURRENT | libc::MCL_FUTURE);
    match machine.processes[call.process].settings.limits.soft(libc::RLIMIT_MEMLOCK) {
        _ if locks_all && !is_valid => fail(libc::EINVAL),
        0 => fail(libc::EPERM),
        limit if limit < if locks_all { UNLIMITED } else { bytes } => fail(libc::ENOMEM),
        _ => SUCCESS,
    }
}

fn check_same_user(machine: &Machine, call: &Call, thread: ThreadId) -> SysResult<()> {
    let user = |process| machine.processes[process].credentials.user;
    let (own, other) = (user(call.process).effective, user(machine.threads[thread].process));
    if [other.real, other.effective].contains(&own) { Ok(()) } else { fail(libc::EPERM) }
}

/// The ID 0 means the caller. If `needs_rights`, the thread must belong to the caller's user.
fn named_thread(
    machine: &Machine,
    call: &Call,
    tid: i32,
    needs_rights: bool,
) -> SysResult<ThreadId> {
    let thread = if tid == 0 { call.thread } else { machine.find_thread(call, tid)? };
    if needs_rights {
        check_same_user(machine, call, thread)?;
    }
    Ok(thread)
}

/// The threads of `PRIO_PROCESS`, `PRIO_PGRP` or `PRIO_USER`. There is at least one.
fn named_threads(machine: &Machine, call: &Call, which: u32, who: i32) -> SysResult<Vec<ThreadId>> {
    let family = &machine.hosts[call.host.index()].family;
    let property = |thread: ThreadId| {
        let process = &machine.processes[machine.threads[thread].process];
        match which {
            libc::PRIO_PROCESS => Ok(machine.threads[thread].tid),
            libc::PRIO_PGRP => Ok(family[process.pid].group),
            libc::PRIO_USER => Ok(process.credentials.user.real as i32),
            _ => fail(libc::EINVAL),
        }
    };
    let own = property(call.thread)?;
    let wanted = Ok(if who == 0 { own } else { who });
    let threads: Vec<_> =
        machine.threads_of(call.host).filter(|&it| property(it) == wanted).collect();
    if threads.is_empty() { fail(libc::ESRCH) } else { Ok(threads) }
}

pub(super) fn getpriority(machine: &mut Machine, call: &Call, which: u32, who: i32) -> Answer {
    let threads = named_threads(machine, call, which, who)?;
    value(20 - threads.iter().map(|&it| machine.threads[it].settings.nice).min().unwrap_or(0))
}

pub(super) fn setpriority(
    machine: &mut Machine,
    call: &Call,
    which: u32,
    who: i32,
    nice: i32,
) -> Answer {
    let (mut result, nice) = (SUCCESS, nice.clamp(-20, 19));
    for thread in named_threads(machine, call, which, who)? {
        let checked = check_same_user(machine, call, thread);
        let old = &mut machine.threads[thread].settings.nice;
        match checked {
            Err(errno) => result = Err(errno),
            Ok(()) if nice < *old => result = fail(libc::EACCES),
            Ok(()) => *old = nice,
        }
    }
    result
}

/// `ioprio_get` and `ioprio_set`. They count their kinds of targets from 1.
pub(super) fn disk_priority(
    machine: &mut Machine,
    call: &Call,
    which: u32,
    who: i32,
    new: i32,
) -> Answer {
    let threads = named_threads(machine, call, which.wrapping_sub(1), who)?;
    if call.is(Sysno::ioprio_get) {
        return value(
            threads.iter().map(|&it| machine.threads[it].settings.disk_priority).min().unwrap_or(0),
        );
    }
    // The classes: none, real time, best effort, and idle.
    match (new >> 13, new & 0x1fff) {
        (0, 0) | (2, 0..8) | (3, _) => {}
        (1, _) => return fail(libc::EPERM),
        _ => return fail(libc::EINVAL),
    }
    for thread in threads {
        check_same_user(machine, call, thread)?;
        machine.threads[thread].settings.disk_priority = new;
    }
    SUCCESS
}

/// The calls whose names start with `sched_`, and that name a thread.
pub(super) fn schedule(
    machine: &mut Machine,
    call: &Call,
    tid: i32,
    second: u64,
    third: Pointer,
) -> Answer {
    use Sysno as S;
    let (kind, memory) = (call.kind().ok_or(Errno(libc::ENOSYS))?, call.memory);
    let is_affinity = matches!(kind, S::sched_getaffinity | S::sched_setaffinity);
    if tid < 0 && !is_affinity {
        return fail(libc::EINVAL);
    }
    let changes = matches!(kind, S::sched_setaffinity | S::sched_setparam | S::sched_setscheduler);
    let (host, mut default) = (&machine.hosts[call.host.index()], ThreadSettings::default());
    let (cores, mask_bytes) = (host.cores, second as u32);
    let ThreadSettings { policy, affinity, .. } = match named_thread(machine, call, tid, changes) {
        // Zombies and the first two processes have no thread.
        Err(_) if !changes && host.family.get(tid).is_ok() => &mut default,
        thread => &mut machine.threads[thread?].settings,
    };
    match kind {
        S::sched_getaffinity if mask_bytes == 0 || mask_bytes % 8 != 0 => fail(libc::EINVAL),
        S::sched_getaffinity => {
            memory.set_words(third, &[affinity.unwrap_or(cores).0]).and(value(8))
        }
        S::sched_setaffinity if mask_bytes > 0 => {
            let bytes = memory.read(third, mask_bytes.min(8) as usize)?;
            let wanted = bytes.iter().rev().fold(0, |mask, byte| mask << 8 | u64::from(*byte));
            if wanted & cores.0 == 0 {
                return fail(libc::EINVAL);
            }
            *affinity = Some(CoreSet(wanted & cores.0));
            SUCCESS
        }
        S::sched_getscheduler => value(*policy),
        S::sched_getparam => memory.set_int(second, 0).and(SUCCESS),
        S::sched_setparam if memory.int(second)? == 0 => SUCCESS,
        S::sched_rr_get_interval => memory.set_words(second, &[0, 4_000_000]).and(SUCCESS),
        S::sched_setscheduler => {
            match (second as i32 & !libc::SCHED_RESET_ON_FORK, memory.int(third)?) {
                (libc::SCHED_FIFO | libc::SCHED_RR, 1..100) => fail(libc::EPERM),
                (libc::SCHED_OTHER | libc::SCHED_BATCH, 0) if *policy == libc::SCHED_IDLE => {
                    fail(libc::EPERM)
                }
                (libc::SCHED_OTHER | libc::SCHED_BATCH | libc::SCHED_IDLE, 0) => {
                    *policy = second as i32;
                    SUCCESS
                }
                _ => fail(libc::EINVAL),
            }
        }
        _ => fail(libc::EINVAL),
    }
}
