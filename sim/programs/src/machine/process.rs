//! Processes and threads as programs see them, and their end.

use super::arena::Id;
use super::calls::alarms::AlarmId;
use super::calls::futex::FutexKey;
use super::calls::signals::{Actions, Pending, Signal};
use super::credentials::Credentials;
use super::host::clock::Deadline;
use super::ledger::Written;
use super::objects::ObjectId;
use super::timers::TimerKey;
use super::trace::tracee::Tracee;
use super::trace::{image, sys};
use super::{Machine, ProgramId};
use splitbrain::NodeId;
use std::collections::BTreeMap;

pub(super) type ProcessId = Id<Process>;
pub(super) type ThreadId = Id<Thread>;

pub(crate) struct Process {
    pub(super) host: NodeId,
    pub(super) program: ProgramId,
    /// The virtual ID. Real IDs differ between runs, so programs never see them.
    pub(super) pid: i32,
    pub(super) group: i32,
    pub(super) parent: Option<ProcessId>,
    pub(super) credentials: Credentials,
    /// The permissions that new files do not get.
    pub(super) umask: u32,
    /// The name of its program file, for messages.
    pub(super) name: String,
    /// The main thread comes first.
    pub(super) threads: Vec<ThreadId>,
    /// Its simulated descriptors, and those of files on the simulated disk.
    pub(super) descriptors: BTreeMap<i32, ObjectId>,
    /// Children that have ended and that the process has not waited for.
    pub(super) ended_children: Vec<EndedChild>,
    /// After `vfork`, the thread that waits until this process has called `exec` or has ended.
    pub(super) vfork_parent: Option<ThreadId>,
    pub(super) actions: Actions,
    /// Signals for the whole process that all its threads block.
    pub(super) pending: Pending,
    /// Its timers of `timer_create` by their IDs. That of `setitimer` has the ID -1.
    pub(super) alarms: BTreeMap<i32, AlarmId>,
    pub(super) is_stopped: bool,
    /// The thread whose short sleep lasts until the process needs it.
    pub(super) dozing: Option<ThreadId>,
    /// The end of the heap, if the machine has placed it.
    pub(super) heap_end: u64,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct EndedChild {
    pub(super) pid: i32,
    pub(super) group: i32,
    pub(super) status: i32,
}

impl Process {
    /// A process without threads and descriptors, in its own group.
    pub(super) fn new(host: NodeId, program: ProgramId, pid: i32) -> Process {
        Process {
            host,
            program,
            pid,
            group: pid,
            parent: None,
            credentials: Credentials::default(),
            umask: 0o022,
            name: String::new(),
            threads: Vec::new(),
            descriptors: BTreeMap::new(),
            ended_children: Vec::new(),
            vfork_parent: None,
            actions: Actions::default(),
            pending: Pending::default(),
            alarms: BTreeMap::new(),
            is_stopped: false,
            dozing: None,
            heap_end: image::HEAP,
        }
    }
}

pub(crate) struct Thread {
    pub(super) tracee: Tracee,
    pub(super) host: NodeId,
    pub(super) process: ProcessId,
    /// The virtual ID.
    pub(super) tid: i32,
    /// The state of the trapped call that has no answer yet.
    pub(super) call: Option<Progress>,
    /// What this call has written.
    pub(super) written: Option<Written>,
    /// Whether the thread is in the queue of its host, or runs.
    pub(super) is_runnable: bool,
    /// The signal that the thread gets when it continues, or 0.
    pub(super) delivers: i32,
    pub(super) pending: Pending,
    /// The signals in `pending` that the real kernel holds for the thread.
    pub(super) raised: u64,
    /// The address of the word that is cleared when the thread ends. `pthread_join` waits there.
    pub(super) clears: u64,
    /// How many of its latest calls have only yielded, or polled without a result.
    pub(super) idle_calls: u32,
    /// A main thread that has ended stays stopped until the other threads have ended.
    pub(super) has_exited: bool,
}

/// What a call remembers while it waits. The machine repeats the call whenever the thread wakes, so
/// a needless wake does no harm.
#[derive(Default)]
pub(super) struct Progress {
    pub(super) deadline: Option<Deadline>,
    pub(super) timer: Option<TimerKey>,
    /// The objects that wake the thread.
    pub(super) objects: Vec<ObjectId>,
    pub(super) futex: Option<FutexKey>,
    /// The end of a named pipe that waits for its partner, and the flags of its `open`. The call
    /// holds a reference to it.
    pub(super) opening: Option<ObjectId>,
    pub(super) opening_flags: super::calls::Flags,
    /// The result, if it is known before the wait ends.
    pub(super) result: Option<i64>,
    /// Whether the call has done the part of its work that it must not repeat.
    pub(super) has_started: bool,
    /// Whether the thread waits in a call other than those in which runtimes wait for work.
    pub(super) is_blocking: bool,
    /// The bytes that the call has written or read so far.
    pub(super) moved_bytes: usize,
    /// The signal mask during the wait, and its address.
    pub(super) mask: Option<(u64, u64)>,
    /// The signals that `sigtimedwait` waits for.
    pub(super) awaited_signals: u64,
    /// A sync covers the changes of the disk before this number.
    pub(super) sync_mark: Option<u64>,
}

impl Machine {
    pub(super) fn add_process(&mut self, process: Process) -> ProcessId {
        let (host, pid, program) = (process.host, process.pid, process.program);
        let id = self.processes.insert(process);
        self.hosts[host.index()].processes.insert(pid, id);
        self.programs[program.0].processes += 1;
        id
    }

    /// Adds a thread that can run.
    pub(super) fn add_thread(&mut self, process: ProcessId, tid: i32, tracee: Tracee) -> ThreadId {
        let thread = self.threads.insert(Thread {
            tracee,
            host: self.processes[process].host,
            process,
            tid,
            call: None,
            written: None,
            is_runnable: false,
            delivers: 0,
            pending: Pending::default(),
            raised: 0,
            clears: 0,
            idle_calls: 0,
            has_exited: false,
        });
        self.processes[process].threads.push(thread);
        self.wake(thread);
        thread
    }

    /// Forgets a thread that no longer exists.
    pub(super) fn remove_thread(&mut self, id: ThreadId) {
        self.forget_call(id);
        if let Some(thread) = self.threads.remove(id) {
            self.hosts[thread.host.index()].runnable.retain(|other| *other != id);
            if let Some(process) = self.processes.get_mut(thread.process) {
                process.threads.retain(|other| *other != id);
            }
        }
    }

    pub(super) fn kill_real_process(&mut self, process: ProcessId) {
        let threads = &self.processes[process].threads;
        // The ID of a process that was collected may belong to another process by now.
        if let Some(main) = threads.first().map(|&main| &self.threads[main].tracee)
            && main.ended.is_none()
        {
            let _ = sys::signal_thread(main.process, main.process, libc::SIGKILL);
        }
        // The kernel reports the main thread last.
        for &thread in threads.iter().rev() {
            self.threads[thread].tracee.collect();
        }
    }

    /// Ends a process with this status of `wait`, and tells its parent or the owner of the machine.
    pub(super) fn end_process(&mut self, id: ProcessId, status: i32) {
        for thread in self.processes[id].threads.clone() {
            self.abandon_robust_locks(thread);
        }
        self.kill_real_process(id);
        for thread in self.processes[id].threads.clone() {
            self.remove_thread(thread);
        }
        self.release_vfork_parent(id);
        self.delete_alarms(id, |_| true);
        let Some(process) = self.processes.remove(id) else { return };
        let Process { host, pid, group, program, .. } = process;
        self.hosts[host.index()].processes.remove(&pid);
        self.ledger.add_end(pid, status);
        for &object in process.descriptors.values() {
            self.release(object);
        }
        if let Some(parent) = process.parent.filter(|&parent| self.processes.get(parent).is_some())
        {
            let process = &mut self.processes[parent];
            if process.actions.keeps_ended_children() {
                process.ended_children.push(EndedChild { pid, group, status });
            }
            for thread in process.threads.clone() {
                self.wake(thread);
            }
            self.signal_process(parent, Signal::of_child(pid, status));
        }
        self.count_ended_process(program, pid, status);
    }

    pub(super) fn release_vfork_parent(&mut self, child: ProcessId) {
        let pid = self.processes[child].pid;
        if let Some(parent) = self.processes[child].vfork_parent.take() {
            self.wake_with(parent, pid.into());
        }
    }
}
