//! Creates, replaces and ends threads and processes.

use super::alarms::REAL_TIMER;
use super::futex::FutexKey;
use super::signals::Signal;
use super::{Answer, Call, OnSignal, Reply, SUCCESS, fail, has};
use crate::machine::Machine;
use crate::machine::process::{EndedChild, Process, ProcessId};
use crate::machine::trace::tracee::{Errno, SysResult};
use std::path::Path;
use syscalls::Sysno;

/// A host with more threads is probably in a fork bomb.
const THREADS_MAX: usize = 20_000;

/// The flags of `clone` that the machine understands, including the exit signal.
const KNOWN_FLAGS: i32 = libc::CLONE_VM
    | libc::CLONE_FS
    | libc::CLONE_FILES
    | libc::CLONE_SIGHAND
    | libc::CLONE_VFORK
    | libc::CLONE_THREAD
    | libc::CLONE_SYSVSEM
    | libc::CLONE_SETTLS
    | libc::CLONE_PARENT_SETTID
    | libc::CLONE_CHILD_CLEARTID
    | libc::CLONE_CHILD_SETTID
    | libc::CLONE_DETACHED
    | 0xff;

impl Machine {
    pub(super) fn clone(&mut self, call: &Call, arguments: [u64; 5]) -> Answer {
        let [flags, stack, parent_tid, child_tid, storage] = arguments;
        if let Some(pid) = self.progress(call).result {
            return Ok(Reply::Value(pid));
        }
        let vfork_wait = Ok(Reply::Wait(OnSignal::KeepsWaiting));
        if self.progress(call).has_started {
            return vfork_wait;
        }
        let is_thread = has(flags, libc::CLONE_THREAD);
        if has(flags, !KNOWN_FLAGS) || is_thread != has(flags, libc::CLONE_FILES) {
            return self.not_simulated(call, &format!("clone with the flags {flags:#x}"));
        }
        let processes = self.hosts[call.host.index()].processes.values();
        if processes.map(|&process| self.processes[process].threads.len()).sum::<usize>()
            >= THREADS_MAX
        {
            return fail(libc::EAGAIN);
        }
        // After a real `vfork`, the parent would wait in the kernel. With `CLONE_PARENT`, the
        // supervisor is the real parent of all processes, so no real `SIGCHLD` reaches a program.
        let adoption = if is_thread { 0 } else { libc::CLONE_PARENT as u64 };
        let real_flags = flags & !(libc::CLONE_VFORK as u64) | adoption;
        let tracee = &mut self.threads[call.thread].tracee;
        let child = tracee.clone_thread(&[real_flags, stack, parent_tid, child_tid, storage])?;

        let tid = self.hosts[call.host.index()].new_pid();
        // The kernel has written the real ID. It also ignores errors here.
        if has(flags, libc::CLONE_PARENT_SETTID) {
            let _ = call.memory.set_int(parent_tid, tid);
        }
        if has(flags, libc::CLONE_CHILD_SETTID) {
            let _ = child.memory().set_int(child_tid, tid);
        }
        let process = if is_thread { call.process } else { self.fork(call.process, tid) };
        let thread = self.add_thread(process, tid, child);
        if has(flags, libc::CLONE_CHILD_CLEARTID) {
            self.threads[thread].clears = child_tid;
        }
        if has(flags, libc::CLONE_VFORK) && !is_thread {
            self.processes[process].vfork_parent = Some(call.thread);
            self.progress(call).has_started = true;
            return vfork_wait;
        }
        Ok(Reply::Value(tid.into()))
    }

    fn fork(&mut self, id: ProcessId, pid: i32) -> ProcessId {
        let parent = &self.processes[id];
        let child = Process {
            group: parent.group,
            parent: Some(id),
            credentials: parent.credentials.clone(),
            umask: parent.umask,
            name: parent.name.clone(),
            descriptors: parent.descriptors.clone(),
            actions: parent.actions.clone(),
            heap_end: parent.heap_end,
            ..Process::new(parent.host, parent.program, pid)
        };
        for &object in child.descriptors.values() {
            self.retain(object);
        }
        self.add_process(child)
    }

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

    pub(super) fn exit_process(&mut self, call: &Call, status: u64) -> Reply {
        self.end_process(call.process, (status as i32 & 0xff) << 8);
        Reply::Done
    }

    pub(super) fn exit_thread(&mut self, call: &Call, status: u64) -> Reply {
        let threads = &self.processes[call.process].threads;
        if threads.iter().all(|&other| other == call.thread || self.threads[other].has_exited) {
            return self.exit_process(call, status);
        }
        let is_main = threads[0] == call.thread;
        self.abandon_robust_locks(call.thread);
        let thread = &mut self.threads[call.thread];
        let clears = thread.clears;
        if is_main {
            thread.has_exited = true;
            let _ = call.memory.set_int(clears, 0);
        } else {
            // The real call ends the thread and clears the word.
            let _ = thread.tracee.call(Sysno::exit, &[status]);
            self.remove_thread(call.thread);
        }
        self.futex_wake(call.host, FutexKey::shared(clears), 1, u32::MAX);
        Reply::Done
    }

    /// Returns a child that has ended, or `None` if the call must wait. `target` is as in `wait4`.
    fn ended_child(
        &mut self,
        call: &Call,
        target: i32,
        keeps: bool,
    ) -> SysResult<Option<EndedChild>> {
        let own_group = self.processes[call.process].group;
        let matches = |pid: i32, group: i32| match target {
            -1 => true,
            0 => group == own_group,
            ..0 => group == target.wrapping_neg(),
            _ => pid == target,
        };
        let ended = &mut self.processes[call.process].ended_children;
        if let Some(index) = ended.iter().position(|child| matches(child.pid, child.group)) {
            return Ok(Some(if keeps { ended[index] } else { ended.remove(index) }));
        }
        let mut all =
            self.hosts[call.host.index()].processes.values().map(|&id| &self.processes[id]);
        let has_child =
            all.any(|child| child.parent == Some(call.process) && matches(child.pid, child.group));
        if has_child { Ok(None) } else { fail(libc::ECHILD) }
    }

    pub(super) fn wait4(
        &mut self,
        call: &Call,
        target: i32,
        status: u64,
        options: u64,
        usage: u64,
    ) -> Answer {
        let Some(child) = self.ended_child(call, target, false)? else {
            return if has(options, libc::WNOHANG) {
                SUCCESS
            } else {
                Ok(Reply::Wait(OnSignal::MayRestart))
            };
        };
        if status != 0 {
            call.memory.set_int(status, child.status)?;
        }
        if usage != 0 {
            call.memory.set_words(usage, &[0; 18])?;
        }
        Ok(Reply::Value(child.pid.into()))
    }

    pub(super) fn waitid(
        &mut self,
        call: &Call,
        kind: u64,
        id: i32,
        info: u64,
        options: u64,
    ) -> Answer {
        let target = match kind as u32 {
            libc::P_ALL => -1,
            libc::P_PID => id,
            libc::P_PGID => id.wrapping_neg(),
            _ => return fail(libc::EINVAL),
        };
        let child = self.ended_child(call, target, has(options, libc::WNOWAIT))?;
        if child.is_none() && !has(options, libc::WNOHANG) {
            return Ok(Reply::Wait(OnSignal::MayRestart));
        }
        if info != 0 {
            let signal = child.map(|child| Signal::of_child(child.pid, child.status));
            call.memory.write(info, &signal.map_or([0; 128], Signal::info))?;
        }
        SUCCESS
    }

    pub(crate) fn parent_pid(&self, process: ProcessId) -> i32 {
        // A program whose parent is process 1 may believe that it runs under systemd, as etcd does.
        let Some(parent) = self.processes[process].parent else { return 2 };
        self.processes.get(parent).map_or(1, |parent| parent.pid)
    }

    /// The calls about IDs. A session is the same as a process group here.
    pub(super) fn identify(&mut self, call: &Call, kind: Sysno) -> Answer {
        let [a, b, ..] = call.arguments;
        let named = match a as i32 {
            0 => Ok(call.process),
            pid => {
                self.hosts[call.host.index()].processes.get(&pid).copied().ok_or(Errno(libc::ESRCH))
            }
        };
        let id = match kind {
            Sysno::set_tid_address => {
                self.threads[call.thread].clears = a;
                self.real_with(call, call.arguments).map(|_| call.tid)?
            }
            Sysno::gettid => call.tid,
            Sysno::getppid => self.parent_pid(call.process),
            Sysno::getpgrp => self.processes[call.process].group,
            Sysno::getpgid | Sysno::getsid => self.processes[named?].group,
            Sysno::setpgid => {
                let process = &mut self.processes[named?];
                process.group = if b as i32 == 0 { process.pid } else { b as i32 };
                0
            }
            Sysno::setsid => {
                let process = &mut self.processes[call.process];
                process.group = process.pid;
                process.pid
            }
            _ => self.processes[call.process].pid,
        };
        Ok(Reply::Value(id.into()))
    }
}
