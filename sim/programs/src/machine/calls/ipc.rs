//! The calls on the semaphores and the shared memory of System V.

use super::time::Unit;
use super::{Answer, Call, Flags, OnSignal, Pointer, Reply, SUCCESS, fail};
use crate::machine::Machine;
use crate::machine::credentials::Credentials;
use crate::machine::host::Host;
use crate::machine::host::clock::SECOND_NS;
use crate::machine::ipc::{DESTROYED, Ipc, Operation, VALUE_MAX};
use crate::machine::trace::tracee::{Errno, SysResult};
use crate::machine::trace::vdso;
use splitbrain::NodeId;
use std::fs::{self, File};
use std::os::unix::ffi::OsStrExt as _;
use std::path::PathBuf;
use syscalls::Sysno;

/// `SEMOPM` of Linux.
const OPERATIONS_MAX: u32 = 500;

/// The start of the name of the real file of a segment.
pub(crate) const SEGMENT_FILE: &str = "system-v-segment-";

/// Returns the objects of the host, the credentials and the ID of the caller, and the wall time.
fn parts<'a>(machine: &'a mut Machine, call: &Call) -> (&'a mut Ipc, &'a Credentials, i32, u64) {
    let (host, process) = (&mut machine.hosts[call.host.index()], &machine.processes[call.process]);
    let now_s = (host.clock.shown_ns(true) / SECOND_NS) as u64;
    (&mut host.ipc, &process.credentials, process.pid, now_s)
}

fn segment_file(host: &Host, id: i32) -> PathBuf {
    host.files.clock_file().with_file_name(format!("{SEGMENT_FILE}{id}"))
}

/// Removes the attachments that match, by their process and address.
pub(in crate::machine) fn detach(host: &mut Host, matches: impl Fn(i32, u64) -> bool) {
    for id in host.ipc.detach(matches) {
        let _ = fs::remove_file(segment_file(host, id));
    }
}

/// Removes everything, for a host without power.
pub(in crate::machine) fn clear(host: &mut Host) {
    for id in std::mem::take(&mut host.ipc).segments.entries.into_keys() {
        let _ = fs::remove_file(segment_file(host, id));
    }
}

/// Releases what a process that has ended has held.
pub(in crate::machine) fn leave(machine: &mut Machine, host: NodeId, pid: i32) {
    let state = &mut machine.hosts[host.index()];
    detach(state, |other, _| other == pid);
    let sets = state.ipc.semaphores.entries.iter_mut();
    let changed: Vec<i32> =
        sets.filter_map(|(id, it)| it.content.undo(pid).then_some(*id)).collect();
    for id in changed {
        wake_waiters(machine, host, id);
    }
}

fn wake_waiters(machine: &mut Machine, host: NodeId, id: i32) {
    let waits = |thread: &_| {
        let progress = machine.threads[*thread].call.as_ref();
        progress.and_then(|it| it.semaphore).is_some_and(|(set, _)| set == id)
    };
    for thread in machine.threads_of(host).filter(waits).collect::<Vec<_>>() {
        machine.wake(thread);
    }
}

pub(super) fn semget(
    machine: &mut Machine,
    call: &Call,
    key: i32,
    count: u32,
    flags: i32,
) -> Answer {
    let (ipc, user, _, now_s) = parts(machine, call);
    let (id, _) = ipc.semaphores.open((key, count as usize, flags), user, now_s)?;
    Ok(Reply::Value(id.into()))
}

/// Also `semtimedop`.
pub(super) fn semop(
    machine: &mut Machine,
    call: &Call,
    id: i32,
    list: Pointer,
    count: u32,
    timeout: Pointer,
) -> Answer {
    if !(1..=OPERATIONS_MAX).contains(&count) {
        return fail(if count == 0 { libc::EINVAL } else { libc::E2BIG });
    }
    let timeout = if call.is(Sysno::semop) { 0 } else { timeout.0 };
    let timeout_ns = Unit::Nanoseconds.read(call.memory, timeout)?;
    let decode = |bytes: &[u8; 6]| {
        let field = |at: usize| i16::from_le_bytes([bytes[at], bytes[at + 1]]);
        Operation {
            index: (field(0) as u16).into(),
            change: field(2).into(),
            flags: field(4).into(),
        }
    };
    let bytes = call.memory.read(list, 6 * count as usize)?;
    let all: Vec<Operation> = bytes.as_chunks().0.iter().map(decode).collect();
    let has_waited = machine.progress(call).semaphore.take().is_some();
    let (ipc, user, pid, now_s) = parts(machine, call);
    let entry =
        ipc.semaphores.get(id).map_err(|it| if has_waited { Errno(libc::EIDRM) } else { it })?;
    entry.check(user, if all.iter().any(|it| it.change != 0) { libc::W_OK } else { libc::R_OK })?;
    let Some(blocked) = entry.content.apply(pid, &all)? else {
        entry.content.operated_s = now_s;
        wake_waiters(machine, call.host, id);
        return SUCCESS;
    };
    if blocked.flags & libc::IPC_NOWAIT != 0 || machine.has_timed_out(call, timeout_ns) {
        return fail(libc::EAGAIN);
    }
    machine.progress(call).semaphore = Some((id, blocked));
    Ok(Reply::Wait(OnSignal::Fails))
}

pub(super) fn semctl(
    machine: &mut Machine,
    call: &Call,
    id: i32,
    index: u32,
    command: i32,
    argument: Pointer,
) -> Answer {
    let (index, memory) = (index as usize, call.memory);
    let waiting =
        machine.threads_of(call.host).filter_map(|it| machine.threads[it].call.as_ref()?.semaphore);
    let wants_zero = command == libc::GETZCNT;
    let waiters = waiting
        .filter(|(set, it)| (*set, it.index, it.change == 0) == (id, index, wants_zero))
        .count();
    let (ipc, user, pid, now_s) = parts(machine, call);
    let entry = ipc.semaphores.get(id)?;
    match command {
        libc::IPC_RMID | libc::IPC_SET => entry.check_owner(user)?,
        libc::SETVAL | libc::SETALL => entry.check(user, libc::W_OK)?,
        _ => entry.check(user, libc::R_OK)?,
    }
    let one = entry.content.values.get(index).copied().ok_or(Errno(libc::EINVAL));
    let count = entry.content.values.len();
    let checked =
        |value: i32| if (0..=VALUE_MAX).contains(&value) { Ok(value) } else { fail(libc::ERANGE) };
    match command {
        libc::GETVAL => return Ok(Reply::Value(one?.0.into())),
        libc::GETPID => return Ok(Reply::Value(one?.1.into())),
        libc::GETNCNT | libc::GETZCNT => return one.and(Ok(Reply::Value(waiters as i64))),
        libc::GETALL => {
            let values =
                entry.content.values.iter().flat_map(|(value, _)| (*value as u16).to_le_bytes());
            memory.write(argument, &values.collect::<Vec<_>>())?;
        }
        libc::IPC_STAT => {
            let rest = [entry.content.operated_s, 0, entry.changed_s, 0, count as u64, 0, 0];
            memory.set_words(argument, &[&entry.permissions()[..], &rest].concat())?;
        }
        libc::IPC_SET => entry.set_permissions(memory.words(argument)?, now_s),
        libc::SETVAL => entry.content.set(pid, index, one.and(checked(argument.0 as i32))?),
        libc::SETALL => {
            let bytes = memory.read(argument, 2 * count)?;
            let values =
                bytes.as_chunks().0.iter().map(|it| checked(u16::from_le_bytes(*it).into()));
            for (index, value) in values.collect::<SysResult<Vec<_>>>()?.into_iter().enumerate() {
                entry.content.set(pid, index, value);
            }
        }
        libc::IPC_RMID => _ = ipc.semaphores.entries.remove(&id),
        _ => return fail(libc::EINVAL),
    }
    wake_waiters(machine, call.host, id);
    SUCCESS
}

pub(super) fn shmget(
    machine: &mut Machine,
    call: &Call,
    key: i32,
    bytes: usize,
    flags: Flags,
) -> Answer {
    if flags.has(libc::SHM_HUGETLB) {
        return fail(libc::ENOMEM);
    }
    let (ipc, user, pid, now_s) = parts(machine, call);
    let (id, is_new) = ipc.segments.open((key, bytes, flags.0), user, now_s)?;
    if is_new {
        ipc.segments.get(id)?.content.creator_pid = pid;
        File::create(segment_file(&machine.hosts[call.host.index()], id))?.set_len(bytes as u64)?;
    }
    Ok(Reply::Value(id.into()))
}

pub(super) fn shmat(
    machine: &mut Machine,
    call: &Call,
    id: i32,
    at: Pointer,
    flags: Flags,
) -> Answer {
    let (ipc, user, ..) = parts(machine, call);
    let (entry, writes) = (ipc.segments.get(id)?, !flags.has(libc::SHM_RDONLY));
    entry.check(user, libc::R_OK | if writes { libc::W_OK } else { 0 })?;
    let (bytes, at) =
        (entry.content.bytes as u64, if flags.has(libc::SHM_RND) { at.0 & !0xfff } else { at.0 });
    let bit_if = |holds: bool, bit: i32| if holds { bit as u64 } else { 0 };
    let access = libc::PROT_READ as u64
        | bit_if(writes, libc::PROT_WRITE)
        | bit_if(flags.has(libc::SHM_EXEC), libc::PROT_EXEC);
    let fixed =
        if flags.has(libc::SHM_REMAP) { libc::MAP_FIXED } else { libc::MAP_FIXED_NOREPLACE };
    let kind = libc::MAP_SHARED as u64 | bit_if(at != 0, fixed);

    let file = segment_file(&machine.hosts[call.host.index()], id);
    call.memory.write(vdso::SCRATCH, &[file.as_os_str().as_bytes(), &[0]].concat())?;
    let descriptor = machine.real(call, Sysno::open, &[vdso::SCRATCH, libc::O_RDWR as u64])? as u64;
    let mapped = machine.real(call, Sysno::mmap, &[at, bytes, access, kind, descriptor, 0]);
    machine.real(call, Sysno::close, &[descriptor])?;
    let address =
        mapped.map_err(|it| if it.0 == libc::EEXIST { Errno(libc::EINVAL) } else { it })?;

    let (ipc, _, pid, now_s) = parts(machine, call);
    let segment = &mut ipc.segments.get(id)?.content;
    segment.attachments.push((pid, address as u64));
    (segment.last_pid, segment.attached_s) = (pid, now_s);
    Ok(Reply::Value(address))
}

pub(super) fn shmdt(machine: &mut Machine, call: &Call, at: Pointer) -> Answer {
    let (ipc, _, pid, now_s) = parts(machine, call);
    let mut segments = ipc.segments.entries.values_mut().map(|entry| &mut entry.content);
    let segment =
        segments.find(|it| it.attachments.contains(&(pid, at.0))).ok_or(Errno(libc::EINVAL))?;
    (segment.last_pid, segment.detached_s) = (pid, now_s);
    let bytes = segment.bytes as u64;
    detach(&mut machine.hosts[call.host.index()], |other, address| (other, address) == (pid, at.0));
    machine.real(call, Sysno::munmap, &[at.0, bytes]).and(SUCCESS)
}

pub(super) fn shmctl(
    machine: &mut Machine,
    call: &Call,
    id: i32,
    command: i32,
    status: Pointer,
) -> Answer {
    let (ipc, user, _, now_s) = parts(machine, call);
    let entry = ipc.segments.get(id)?;
    if command == libc::IPC_STAT {
        entry.check(user, libc::R_OK)
    } else {
        entry.check_owner(user)
    }?;
    match command {
        libc::IPC_STAT => {
            let it = &entry.content;
            let pids = it.creator_pid as u64 | (it.last_pid as u64) << 32;
            let times = [it.attached_s, it.detached_s, entry.changed_s];
            let rest = [pids, it.attachments.len() as u64, 0, 0];
            let words = [&entry.permissions()[..], &[it.bytes as u64], &times, &rest].concat();
            call.memory.set_words(status, &words)?;
        }
        libc::IPC_SET => entry.set_permissions(call.memory.words(status)?, now_s),
        libc::IPC_RMID => {
            (entry.key, entry.mode) = (libc::IPC_PRIVATE, entry.mode | DESTROYED);
            detach(&mut machine.hosts[call.host.index()], |_, _| false);
        }
        // A host has no swap, so all memory is locked.
        libc::SHM_LOCK | libc::SHM_UNLOCK => {}
        _ => return fail(libc::EINVAL),
    }
    SUCCESS
}
