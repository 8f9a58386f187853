//! Creates, replaces and ends threads and processes.

use super::alarms::REAL_TIMER;
use super::futex::FutexKey;
use super::{Answer, Call, Flags, OnSignal, Pointer, Reply, children, fail};
use crate::machine::process::{Process, ProcessId};
use crate::machine::signals::Signal;
use crate::machine::trace::thread_ids;
use crate::machine::trace::tracee::SysResult;
use crate::machine::{Event, Machine};
use std::path::Path;
use syscalls::Sysno;

/// A host with more processes, or with more threads and zombies, is in an endless loop. The limits
/// protect the real machine, where the cost of each stop also grows with the number of threads.
const PROCESSES_MAX: usize = 1_000;
const THREADS_MAX: usize = 2_000;

/// A new thread or process counts as this many calls of a burst, because it costs as much.
const CALLS_PER_CLONE: u32 = 20;

/// The flags of `clone` that the machine understands, including the exit signal.
const KNOWN_FLAGS: i32 = libc::CLONE_VM
    | libc::CLONE_FS
    | libc::CLONE_FILES
    | libc::CLONE_SIGHAND
    | libc::CLONE_PIDFD
    | libc::CLONE_VFORK
    | libc::CLONE_PARENT
    | libc::CLONE_THREAD
    | libc::CLONE_SYSVSEM
    | libc::CLONE_SETTLS
    | libc::CLONE_PARENT_SETTID
    | libc::CLONE_CHILD_CLEARTID
    | libc::CLONE_CHILD_SETTID
    | libc::CLONE_DETACHED
    | EXIT_SIGNAL;

const EXIT_SIGNAL: i32 = 0xff;

/// Fails if the caller has reached `RLIMIT_NPROC`. Returns `false` if the host has reached a limit
/// of the machine, which ends the program: with an error, a loop of `fork` would go on forever.
fn has_room(machine: &mut Machine, call: &Call, is_thread: bool) -> SysResult<bool> {
    let (host, caller) = (&machine.hosts[call.host.index()], &machine.processes[call.process]);
    let (user, mut threads, mut of_user) = (caller.credentials.user.real, 0, 0);
    for process in host.processes.values().map(|&id| &machine.processes[id]) {
        threads += process.threads.len();
        of_user += if process.credentials.user.real == user { process.threads.len() } else { 0 };
    }
    if user != 0 && of_user as u64 >= caller.settings.limits.soft(libc::RLIMIT_NPROC) {
        return fail(libc::EAGAIN);
    }
    let what = if !is_thread && host.processes.len() >= PROCESSES_MAX {
        format!("has reached the limit of {PROCESSES_MAX} processes on a host")
    } else if threads + host.family.members.len() - host.processes.len() >= THREADS_MAX {
        format!("has reached the limit of {THREADS_MAX} threads and zombies on a host")
    } else {
        return Ok(true);
    };
    let program = caller.program;
    machine.kill(program);
    machine.events.push(Event::TooManyThreads { program, what });
    Ok(false)
}

/// `fork` and `vfork`.
pub(super) fn fork(machine: &mut Machine, call: &Call) -> Answer {
    let shares = if call.is(Sysno::vfork) { libc::CLONE_VM | libc::CLONE_VFORK } else { 0 };
    clone(machine, call, Flags(shares | libc::SIGCHLD), 0, Pointer(0), Pointer(0), 0)
}

pub(super) fn clone(
    machine: &mut Machine,
    call: &Call,
    flags: Flags,
    stack: u64,
    parent_tid: Pointer,
    child_tid: Pointer,
    storage: u64,
) -> Answer {
    if let Some(pid) = machine.progress(call).result {
        return Ok(Reply::Value(pid));
    }
    let vfork_wait = Ok(Reply::Wait(OnSignal::KeepsWaiting));
    if machine.progress(call).has_started {
        return vfork_wait;
    }
    let is_thread = flags.has(libc::CLONE_THREAD);
    let tables = libc::CLONE_FILES | libc::CLONE_SIGHAND;
    if flags.has(!KNOWN_FLAGS) || flags.0 & tables != if is_thread { tables } else { 0 } {
        return machine.not_simulated(call, &format!("clone with the flags {:#x}", flags.0));
    }
    if flags.0 & EXIT_SIGNAL > 64
        || flags.has(libc::CLONE_PIDFD) && flags.has(libc::CLONE_THREAD | libc::CLONE_PARENT_SETTID)
    {
        return fail(libc::EINVAL);
    }
    if !has_room(machine, call, is_thread)? {
        return Ok(Reply::Done);
    }
    // After a real `vfork`, the parent would wait in the kernel. With `CLONE_PARENT`, the
    // supervisor is the real parent of all processes, so no real `SIGCHLD` reaches a program.
    let adoption = if is_thread { 0 } else { libc::CLONE_PARENT };
    let real_flags = Flags(flags.0 & !(libc::CLONE_VFORK | libc::CLONE_PIDFD) | adoption);
    let tracee = &mut machine.threads[call.thread].tracee;
    let child =
        tracee.clone_thread(&[real_flags.into(), stack, parent_tid.0, child_tid.0, storage])?;

    let host = &mut machine.hosts[call.host.index()];
    host.burst_calls += CALLS_PER_CLONE;
    let tid = host.new_pid();
    // The kernel has written the real ID. It also ignores errors here.
    if flags.has(libc::CLONE_PARENT_SETTID) {
        let _ = call.memory.set_int(parent_tid, tid);
    }
    if flags.has(libc::CLONE_CHILD_SETTID) {
        let _ = child.memory().set_int(child_tid, tid);
    }
    let process = if is_thread { call.process } else { copy_process(machine, call, tid, flags) };
    let thread = machine.add_thread(process, tid, child);
    machine.threads[thread].settings = machine.threads[call.thread].settings.of_child();
    if flags.has(libc::CLONE_CHILD_CLEARTID) {
        machine.threads[thread].clears = child_tid.0;
    }
    if flags.has(libc::CLONE_PIDFD) {
        let descriptor = children::open_process(machine, call, tid, Flags(0)).unwrap_or(-1);
        let _ = call.memory.set_int(parent_tid, descriptor as i32);
    }
    if flags.has(libc::CLONE_VFORK) && !is_thread {
        machine.processes[process].vfork_parent = Some(call.thread);
        machine.progress(call).has_started = true;
        return vfork_wait;
    }
    Ok(Reply::Value(tid.into()))
}

fn copy_process(machine: &mut Machine, call: &Call, pid: i32, flags: Flags) -> ProcessId {
    let (parent, host) = (&machine.processes[call.process], &mut machine.hosts[call.host.index()]);
    let child = Process {
        credentials: parent.credentials.clone(),
        umask: parent.umask,
        root: parent.root.clone(),
        settings: parent.settings.clone(),
        name: parent.name.clone(),
        copied_program: parent.copied_program.clone(),
        descriptors: parent.descriptors.clone(),
        actions: parent.actions.clone(),
        heap_end: parent.heap_end,
        auxiliary: parent.auxiliary.clone(),
        code: parent.code.clone(),
        borrows_memory: flags.has(libc::CLONE_VM),
        ..Process::new(parent.host, parent.program, pid)
    };
    host.family.fork(parent.pid, call.tid, pid, flags.0 & EXIT_SIGNAL, host.clock.shown_ns(false));
    if flags.has(libc::CLONE_PARENT) {
        let (sibling, member) = (host.family[parent.pid].clone(), &mut host.family[pid]);
        (member.parent, member.parent_thread) = (sibling.parent, sibling.parent_thread);
        member.exit_signal = sibling.exit_signal;
    }
    host.ipc.fork(parent.pid, pid);
    for &object in child.descriptors.values() {
        machine.retain(object);
    }
    machine.add_process(child)
}

pub(super) fn exit_process(machine: &mut Machine, call: &Call) -> Reply {
    machine.end_process(call.process, (call.arguments[0] as i32 & 0xff) << 8);
    Reply::Done
}

pub(super) fn exit_thread(machine: &mut Machine, call: &Call) -> Reply {
    let Process { threads, pid, .. } = &machine.processes[call.process];
    if threads.iter().all(|&other| other == call.thread || machine.threads[other].has_exited) {
        return exit_process(machine, call);
    }
    let (is_main, pid) = (threads[0] == call.thread, *pid);
    machine.abandon_robust_locks(call.thread);
    let thread = &mut machine.threads[call.thread];
    let (clears, mut pending) = (thread.clears, std::mem::take(&mut thread.pending));
    if is_main {
        thread.has_exited = true;
        let _ = call.memory.set_int(clears, 0);
    } else {
        // The real call ends the thread and clears the word.
        let _ = thread.tracee.call(Sysno::exit, &call.arguments[..1]);
        machine.remove_thread(call.thread);
    }
    machine.futex_wake(call.host, FutexKey::shared(clears), 1, u32::MAX);
    let sender = machine.processes[call.process].sender();
    // Another thread gets the signals that were meant for the process.
    let is_for_process =
        |signal: &Signal| signal.code != libc::SI_TKILL && signal.number != libc::SIGPIPE;
    for signal in std::iter::from_fn(|| pending.take(u64::MAX)).filter(is_for_process) {
        machine.signal_process(call.process, signal);
    }
    let signals = machine.hosts[call.host.index()].family.end_thread(pid, call.tid);
    machine.signal_children(call.host, sender, signals);
    Reply::Done
}

pub(super) fn gettid(machine: &mut Machine, call: &Call) -> Reply {
    let calls = &mut machine.processes[call.process].gettid_calls;
    *calls = (*calls + 1) % thread_ids::CALLS_BEFORE_SHORTCUT;
    if *calls == 0 {
        // Code that cannot change keeps its trap.
        let _ = thread_ids::add_shortcut(&machine.threads[call.thread].tracee);
    }
    Reply::Value(call.tid.into())
}

pub(super) fn set_tid_address(machine: &mut Machine, call: &Call, address: u64) -> Answer {
    machine.threads[call.thread].clears = address;
    machine.real_with(call, call.arguments).map(|_| Reply::Value(call.tid.into()))
}

impl Machine {
    /// Call this after the real kernel has replaced the program with the one at the path `name`.
    pub(super) fn finish_execution(&mut self, call: &Call, name: &Path) -> Reply {
        for other in self.processes[call.process].threads.clone() {
            if other != call.thread {
                self.remove_thread(other);
            }
        }
        self.delete_alarms(call.process, |key| key != REAL_TIMER);
        let (process, thread) = (&mut self.processes[call.process], &mut self.threads[call.thread]);
        (thread.tid, thread.clears) = (process.pid, 0);
        process.actions.reset_handlers();
        let real = thread.tracee.id;
        let is_closed =
            |number: &i32| !Path::new(&format!("/proc/{real}/fd/{number}")).is_symlink();
        let closed: Vec<i32> = process.descriptors.keys().copied().filter(is_closed).collect();
        for number in closed {
            self.set_descriptor(call.process, number, None);
        }
        self.release_vfork_parent(call.process);
        match self.prepare_image(call.thread, name) {
            Ok(()) => self.threads[call.thread].tracee.store_registers(),
            Err(errno) => {
                let (name, error) =
                    (self.processes[call.process].name.clone(), std::io::Error::from(errno));
                self.warn(|| format!("{name} cannot be simulated, and was killed: {error}"));
                self.end_process(call.process, libc::SIGKILL);
            }
        }
        Reply::Done
    }
}
