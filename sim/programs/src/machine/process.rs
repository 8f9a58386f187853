//! Processes and threads as programs see them, and their end.

use super::arena::Id;
use super::calls::alarms::AlarmId;
use super::calls::futex::FutexKey;
use super::calls::promises::Favourites;
use super::calls::{Call, ipc, jobs};
use super::code::AddressSpace;
use super::credentials::Credentials;
use super::family::{Remains, Target};
use super::host::clock::Deadline;
use super::ipc::Operation;
use super::ledger::Written;
use super::objects::ObjectId;
use super::settings::{ProcessSettings, ThreadSettings};
use super::signals::{Actions, Pending, Signal};
use super::threads::spins::Streak;
use super::timers::TimerKey;
use super::trace::tracee::{Errno, SysResult, Tracee};
use super::trace::{image, sys};
use super::{Machine, ProgramId};
use splitbrain::NodeId;
use splitbrain::system::Site;
use std::collections::BTreeMap;
use std::path::Path;

pub(super) type ProcessId = Id<Process>;
pub(super) type ThreadId = Id<Thread>;

#[derive(Clone)]
pub(crate) struct Process {
    pub(super) host: NodeId,
    pub(super) program: ProgramId,
    /// The virtual ID. Real IDs differ between runs, so programs never see them.
    pub(super) pid: i32,
    pub(super) credentials: Credentials,
    /// The permissions that new files do not get.
    pub(super) umask: u32,
    pub(super) settings: ProcessSettings,
    /// The folder that it has chosen with `chroot`.
    pub(super) root: Option<std::path::PathBuf>,
    /// The name of its program file, for messages.
    pub(super) name: String,
    /// The real path of this file, if a snapshot has copied it. The kernel still shows the original.
    pub(super) copied_program: Option<std::path::PathBuf>,
    /// The main thread comes first.
    pub(super) threads: Vec<ThreadId>,
    /// Its simulated descriptors, and those of files on the simulated disk.
    pub(super) descriptors: BTreeMap<i32, ObjectId>,
    pub(super) favourites: Favourites,
    /// The objects of `pidfd_open` that stand for it. Some may be closed.
    pub(super) watchers: Vec<ObjectId>,
    /// After `vfork`, the thread that waits until this process has called `exec` or has ended.
    pub(super) vfork_parent: Option<ThreadId>,
    pub(super) actions: Actions,
    /// Signals for the whole process that all its threads block.
    pub(super) pending: Pending,
    /// Its timers of `timer_create` by their IDs. That of `setitimer` has the ID -1.
    pub(super) alarms: BTreeMap<i32, AlarmId>,
    /// The overruns of the last signal of each timer.
    pub(super) overruns: BTreeMap<i32, u32>,
    pub(super) is_stopped: bool,
    /// The thread whose short sleep lasts until the process needs it.
    pub(super) dozing: Option<ThreadId>,
    /// The end of the heap, if the machine has placed it.
    pub(super) heap_end: u64,
    /// The auxiliary vector with which its program has started.
    pub(super) auxiliary: Vec<[u64; 2]>,
    pub(super) code: AddressSpace,
    /// Whether it uses the memory of its parent, as after `vfork`.
    pub(super) borrows_memory: bool,
    /// Its trapped calls of `gettid` since the last attempt to remove their trap.
    pub(super) gettid_calls: u32,
    /// Its real page faults so far. They differ between runs.
    pub(super) page_faults: u64,
}

impl Process {
    /// A process without threads and descriptors.
    pub(super) fn new(host: NodeId, program: ProgramId, pid: i32) -> Process {
        Process {
            host,
            program,
            pid,
            credentials: Credentials::default(),
            umask: 0o022,
            settings: ProcessSettings::default(),
            root: None,
            name: String::new(),
            copied_program: None,
            threads: Vec::new(),
            descriptors: BTreeMap::new(),
            favourites: Favourites::default(),
            watchers: Vec::new(),
            vfork_parent: None,
            actions: Actions::default(),
            pending: Pending::default(),
            alarms: BTreeMap::new(),
            overruns: BTreeMap::new(),
            is_stopped: false,
            dozing: None,
            heap_end: image::HEAP,
            auxiliary: Vec::new(),
            code: AddressSpace::default(),
            borrows_memory: false,
            gettid_calls: 0,
            page_faults: 0,
        }
    }

    /// Its ID and its user, as the receiver of a signal sees them.
    pub(super) fn sender(&self) -> (i32, u32) {
        (self.pid, self.credentials.user.real)
    }
}

#[derive(Clone)]
pub(crate) struct Thread {
    pub(super) tracee: Tracee,
    pub(super) host: NodeId,
    pub(super) process: ProcessId,
    /// The virtual ID.
    pub(super) tid: i32,
    pub(super) settings: ThreadSettings,
    /// The state of the trapped call that has no answer yet.
    pub(super) call: Option<Progress>,
    /// Whether that call has its answer, and the thread has not returned from it.
    pub(super) is_returning: bool,
    /// The place of that call, if it is known.
    pub(super) call_site: Option<Site>,
    /// `None` unless it has spun since its last call.
    pub(super) streak: Option<Streak>,
    /// The instructions of the last loop in which it has spun, or 0.
    pub(super) loop_steps: usize,
    /// What this call has written.
    pub(super) written: Option<Written>,
    /// Whether the thread is in the queue of its host, or runs.
    pub(super) is_runnable: bool,
    /// The signal that the thread gets when it continues, or 0.
    pub(super) delivers: i32,
    pub(super) pending: Pending,
    /// The signals that the real kernel holds for the thread.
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
#[derive(Clone, Default)]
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
    pub(super) started_at: Option<splitbrain::Time>,
    /// The bytes that the call has written or read so far.
    pub(super) moved_bytes: usize,
    /// The signal mask during the wait, and its address.
    pub(super) mask: Option<(u64, u64)>,
    /// The signals that `sigtimedwait` waits for.
    pub(super) awaited_signals: u64,
    /// Whether the process was stopped during the call.
    pub(super) was_stopped: bool,
    /// The set of semaphores and the operation that `semop` waits for.
    pub(super) semaphore: Option<(i32, Operation)>,
    pub(super) sync: Option<super::calls::syncs::PendingSync>,
}

impl Machine {
    pub(super) fn threads_of(&self, host: NodeId) -> impl Iterator<Item = ThreadId> {
        let processes = self.hosts[host.index()].processes.values();
        processes.flat_map(|&process| &self.processes[process].threads).copied()
    }

    pub(super) fn find_thread(&self, call: &Call, tid: i32) -> SysResult<ThreadId> {
        let found = self.threads_of(call.host).find(|&thread| self.threads[thread].tid == tid);
        found.ok_or(Errno(libc::ESRCH))
    }

    /// Most calls take 0 for the caller, and the ID of a thread for its process.
    pub(super) fn named_pid(&self, call: &Call, id: i32) -> i32 {
        let thread = if id == 0 { Ok(call.thread) } else { self.find_thread(call, id) };
        thread.map_or(id, |thread| self.processes[self.threads[thread].process].pid)
    }

    /// The process may be a zombie.
    pub(super) fn credentials_of(&self, host: NodeId, pid: i32) -> SysResult<&Credentials> {
        let host = &self.hosts[host.index()];
        Ok(match &host.family.get(pid)?.remains {
            Some(remains) => &remains.credentials,
            None => &self.processes[host.processes[&pid]].credentials,
        })
    }

    /// Applies `exec` to the state of a process. Call this when the program at this path is ready.
    pub(super) fn begin_program(&mut self, id: ThreadId, path: &Path) -> SysResult<()> {
        let thread = &mut self.threads[id];
        let (process, host) =
            (&mut self.processes[thread.process], &mut self.hosts[thread.host.index()]);
        process.credentials.execute();
        (process.settings.is_private, process.borrows_memory) = (false, false);
        host.family[process.pid].has_executed = true;
        host.family[process.pid].exit_signal = libc::SIGCHLD;
        ipc::detach(host, |pid, _| pid == process.pid);
        let Credentials { user, group, .. } = process.credentials;
        process.auxiliary = image::show_ids(
            &thread.tracee,
            [user.real, user.effective, group.real, group.effective],
        )?;
        thread.settings.set_name(path.file_name().unwrap_or_default().as_encoded_bytes());
        Ok(())
    }

    pub(super) fn add_process(&mut self, process: Process) -> ProcessId {
        let (host, pid, program) = (process.host, process.pid, process.program);
        let id = self.processes.insert(process);
        let host = &mut self.hosts[host.index()];
        host.processes.insert(pid, id);
        if host.family.get(pid).is_err() {
            host.family.start(pid, host.clock.shown_ns(false));
        }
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
            settings: ThreadSettings::default(),
            call: None,
            is_returning: false,
            call_site: None,
            streak: None,
            loop_steps: 0,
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
        let name = self.threads[self.processes[id].threads[0]].settings.name.clone();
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
        let sender = process.sender();
        let Process { host, pid, program, credentials, .. } = process;
        let state = &mut self.hosts[host.index()];
        state.processes.remove(&pid);
        super::host::process_files::remove_folder(state, pid);
        let aftermath = state.family.end(pid, status, Remains { name, credentials });
        self.ledger.add_end(pid, status);
        for &object in process.descriptors.values() {
            self.release(object);
        }
        for watcher in process.watchers {
            self.notify(watcher, super::objects::READABLE);
        }
        ipc::leave(self, host, pid);
        jobs::leave(self, host, pid);
        for zombie in aftermath.zombies {
            self.tell_parent(host, zombie);
        }
        self.count_ended_process(program, pid, status);
        self.signal_children(host, sender, aftermath.signals);
        for group in aftermath.orphaned {
            hang_up_stopped_job(self, host, group);
        }
    }

    /// Tells the parent of a process that it has ended, stopped or continued.
    pub(super) fn tell_parent(&mut self, host: NodeId, pid: i32) {
        let Ok(user) = self.credentials_of(host, pid).map(|it| it.user.real) else { return };
        let host = &mut self.hosts[host.index()];
        let child = &host.family[pid];
        let (is_zombie, exit_signal) = (child.is_zombie(), child.exit_signal);
        let Some(status) = child.unreported else { return };
        let Some(&id) = host.processes.get(&child.parent) else { return host.family.collect(pid) };
        let Process { actions, threads, .. } = &self.processes[id];
        let number = if is_zombie { exit_signal } else { libc::SIGCHLD };
        if is_zombie && number == libc::SIGCHLD && !actions.keeps_ended_children() {
            host.family.collect(pid);
        }
        let is_silent = number == libc::SIGCHLD
            && (actions.is_ignored(number)
                || !is_zombie && actions.has_flag(number, libc::SA_NOCLDSTOP));
        for thread in threads.clone() {
            self.wake(thread);
        }
        if !is_silent {
            self.signal_process(id, Signal { number, ..Signal::of_child((pid, user), status) });
        }
    }

    /// Sends the signals of `PR_SET_PDEATHSIG`, each given by the ID of the child and its number.
    pub(super) fn signal_children(
        &mut self,
        host: NodeId,
        sender: (i32, u32),
        all: Vec<(i32, i32)>,
    ) {
        for (pid, number) in all {
            let child = self.hosts[host.index()].processes.get(&pid).copied();
            if let Some((child, signal)) =
                child.zip(Signal::new(number, libc::SI_USER, sender).ok())
            {
                self.signal_process(child, signal);
            }
        }
    }

    pub(super) fn release_vfork_parent(&mut self, child: ProcessId) {
        let pid = self.processes[child].pid;
        if let Some(parent) = self.processes[child].vfork_parent.take() {
            self.wake_with(parent, pid.into());
        }
    }
}

/// Nobody could continue the stopped processes of a group that has become orphaned.
fn hang_up_stopped_job(machine: &mut Machine, host: NodeId, group: i32) {
    let host = &machine.hosts[host.index()];
    let members = host.family.select(Target::Group(group));
    let job: Vec<ProcessId> =
        members.filter_map(|(pid, _)| host.processes.get(&pid).copied()).collect();
    if job.iter().any(|&id| machine.processes[id].is_stopped) {
        for number in [libc::SIGHUP, libc::SIGCONT] {
            for &id in &job {
                machine.signal_process(id, Signal::of_kernel(number));
            }
        }
    }
}
