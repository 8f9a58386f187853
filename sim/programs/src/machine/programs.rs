//! Starts programs, and connects them to the owner of the machine.

use super::credentials::Credentials;
use super::launcher::{self, Prepared};
use super::lines::{Destination, Printer};
use super::objects::Kind;
use super::pipe::PipeId;
use super::process::{Process, ThreadId};
use super::signals::Signal;
use super::trace::tracee::{Stop, SysResult, Tracee};
use super::trace::{image, sys};
use super::{Event, Machine};
use splitbrain::NodeId;
use std::ffi::OsString;
use std::os::unix::process::ExitStatusExt as _;
use std::path::{Path, PathBuf};
use std::process::{ExitStatus, Stdio};
use std::{fs, io};

/// A program that was started, with all its descendants.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ProgramId(pub(super) usize);

/// How to start a program.
#[derive(Clone, Debug, Default)]
pub struct Command {
    /// The file of the program. A name without a slash is looked up in the `PATH` of `environment`.
    pub program: PathBuf,
    /// The arguments, without the name of the program.
    pub arguments: Vec<OsString>,
    /// All environment variables.
    pub environment: Vec<(OsString, OsString)>,
}

/// The settings of a program that are not in its [`Command`].
#[derive(Clone, Debug, Default)]
pub(crate) struct StartOptions {
    /// The working folder as programs see it, if it is not the current folder. A relative path starts
    /// at the current folder. A missing folder in `/splitbrain` is created.
    pub(crate) folder: Option<PathBuf>,
    /// Whether the program ends with its first process, like a container. The other processes are
    /// then killed before [`Event::Exited`].
    pub(crate) ends_with_first_process: bool,
}

/// An output of a program.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Output {
    /// The standard output.
    Standard,
    /// The standard error.
    Error,
}

#[derive(Clone)]
pub(super) struct Program {
    pub(super) host: NodeId,
    first_pid: i32,
    ends_with_first_process: bool,
    /// The number of its processes.
    pub(super) processes: usize,
    /// Whether it was stopped for a loop that may be correct.
    pub(super) is_undecided: bool,
    /// The pipe to its standard input. The end for writing stays open.
    input: PipeId,
    /// Whether the owner knows that the program has ended.
    is_over: bool,
}

/// Adds advice to the error of a system that forbids tracing.
fn with_advice(error: io::Error) -> io::Error {
    if error.raw_os_error() != Some(libc::EPERM) {
        return error;
    }
    let advice = "this system forbids `ptrace`. Set `kernel.yama.ptrace_scope` to 0 or 1, allow \
        `ptrace` in the seccomp profile of the container, and do not run \
        this command in a debugger that follows child processes";
    io::Error::new(error.kind(), advice)
}

impl Machine {
    /// Sets who starts the programs of a host and owns its folders. Call this before it has any files.
    pub(crate) fn set_user(&mut self, host: NodeId, user: Credentials) {
        let host = &mut self.hosts[host.index()];
        (host.tree.user, host.user) = ((user.user.real, user.group.real), user);
    }

    /// Starts a program in the current folder. It runs during the next
    /// [`run_until`](Machine::run_until).
    ///
    /// # Errors
    /// Fails if the program cannot be executed, or if the system forbids tracing it.
    pub fn start(&mut self, host: NodeId, command: &Command) -> io::Result<ProgramId> {
        self.start_with(host, command, &StartOptions::default())
    }

    /// Like [`start`](Machine::start), in another working folder.
    #[doc(hidden)]
    pub fn start_in(
        &mut self,
        host: NodeId,
        command: &Command,
        folder: Option<PathBuf>,
    ) -> io::Result<ProgramId> {
        self.start_with(host, command, &StartOptions { folder, ..StartOptions::default() })
    }

    /// Like [`start`](Machine::start). A relative path of the program starts at its working folder.
    pub(crate) fn start_with(
        &mut self,
        host: NodeId,
        command: &Command,
        options: &StartOptions,
    ) -> io::Result<ProgramId> {
        let folder = options.folder.as_deref();
        let folder =
            self.administer(host, |view| launcher::working_folder(view, command, folder))?;
        let credentials = self.hosts[host.index()].user.clone();
        let mut view = self.hosts[host.index()].view(&mut self.nodes, &credentials);
        let Prepared { mut real, name, entry } = launcher::prepare(&mut view, command, &folder)?;
        self.note_used_file(&entry);
        // These pipes are only placeholders.
        real.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        sys::start_traced(&mut real);
        let id = real.spawn().map_err(with_advice)?.id() as i32;
        let mut tracee = Tracee::new(id, id, id);
        let has_stopped = tracee.wait() == Stop::Signal(libc::SIGTRAP);
        tracee.load_registers();

        let (input, reader, _) = self.new_pipe(host);
        let (program, pid) = (ProgramId(self.programs.len()), self.hosts[host.index()].new_pid());
        self.programs.push(Program {
            host,
            first_pid: pid,
            ends_with_first_process: options.ends_with_first_process,
            processes: 0,
            input,
            is_undecided: false,
            is_over: false,
        });
        self.hosts[host.index()].switch_on(self.now);
        let mut process = Process { credentials, ..Process::new(host, program, pid) };
        process.descriptors.insert(0, reader);
        for (descriptor, output) in [(1, Output::Standard), (2, Output::Error)] {
            let printer = Printer::new(program, Destination::Output(output));
            process.descriptors.insert(descriptor, self.add_object(host, Kind::Printer(printer)));
        }
        self.relocates = image::has_random_addresses(&tracee);
        let process = self.add_process(process);
        let thread = self.add_thread(process, pid, tracee);
        let prepared = if has_stopped {
            sys::set_options(id).and_then(|()| Ok(self.prepare_first_thread(thread, &name)?))
        } else {
            Err(io::Error::other("the program has ended before its first instruction"))
        };
        if let Err(error) = prepared {
            self.kill(program);
            return Err(with_advice(error));
        }
        Ok(program)
    }

    fn prepare_first_thread(&mut self, thread: ThreadId, name: &Path) -> SysResult<()> {
        self.prepare_image(thread, name)?;
        let tracee = &mut self.threads[thread].tracee;
        image::install_filter(tracee, self.relocates)?;
        tracee.store_registers();
        Ok(())
    }

    /// Prepares a thread whose process has just called `exec` with this path.
    pub(super) fn prepare_image(&mut self, thread: ThreadId, name: &Path) -> SysResult<()> {
        let file = fs::read_link(format!("/proc/{}/exe", self.threads[thread].tracee.id));
        let file = file.unwrap_or_default();
        let (id, thread) = (thread, &mut self.threads[thread]);
        let (process, host) =
            (&mut self.processes[thread.process], &mut self.hosts[thread.host.index()]);
        process.name = file.file_name().map_or(Path::new(""), Path::new).display().to_string();
        (process.heap_end, process.copied_program) = (image::HEAP, None);
        let random = [host.entropy.next_u64(), host.entropy.next_u64()];
        process.code = image::prepare(
            &mut thread.tracee,
            &host.files.clock_file(),
            random,
            self.relocates,
            name,
        )?;
        self.begin_program(id, name)
    }

    /// Adds bytes to the standard input of a program. They wait until the program reads them.
    pub fn write_input(&mut self, program: ProgramId, bytes: &[u8]) {
        let input = self.programs[program.0].input;
        if !self.pipes.all[input].readers().is_empty() {
            self.fill_pipe(input, bytes, false);
        }
    }

    /// Whether a program has read all of its standard input, and waits for more.
    pub(crate) fn awaits_input(&self, program: ProgramId) -> bool {
        let input = &self.pipes.all[self.programs[program.0].input];
        let mut readers = input.readers().iter().map(|&reader| &self.objects[reader]);
        input.bytes() == 0 && readers.any(|it| !it.waiters.is_empty() || !it.watchers.is_empty())
    }

    /// Ends the standard input of a program. The owner must not use this input again.
    pub(crate) fn close_input(&mut self, program: ProgramId) {
        if let Some(&writer) = self.pipes.all[self.programs[program.0].input].writers().first() {
            self.release(writer);
        }
    }

    /// The number of bytes of its standard input that a program has not read.
    pub fn unread_input_bytes(&self, program: ProgramId) -> usize {
        let input = &self.pipes.all[self.programs[program.0].input];
        if input.readers().is_empty() { 0 } else { input.bytes() }
    }

    /// Sends a signal such as `libc::SIGTERM` to the first process of a program. Returns `false` if
    /// that process has ended, or if the number is not that of a signal.
    pub(crate) fn signal(&mut self, program: ProgramId, number: i32) -> bool {
        let Program { host, first_pid, .. } = self.programs[program.0];
        let first = self.hosts[host.index()].processes.get(&first_pid).copied();
        let target = first.zip(Signal::of_owner(number));
        target.map(|(process, signal)| self.signal_process(process, signal)).is_some()
    }

    /// Kills all processes of a program, like `SIGKILL`. There is no [`Event::Exited`].
    pub fn kill(&mut self, program: ProgramId) {
        self.programs[program.0].is_over = true;
        let host = &self.hosts[self.programs[program.0].host.index()];
        let processes: Vec<_> = host.processes.values().copied().collect();
        // The end of one process can end others, with `SIGCHLD` or `SIGPIPE`.
        for process in processes {
            if self.processes.get(process).is_some_and(|process| process.program == program) {
                self.end_process(process, libc::SIGKILL);
            }
        }
    }

    /// Kills a program that never waits, and tells the owner.
    pub(super) fn stop_runaway(&mut self, thread: ThreadId, what: String) {
        let program = self.processes[self.threads[thread].process].program;
        self.kill(program);
        self.events.push(Event::NeverWaits { program, what });
    }

    pub(super) fn count_ended_process(&mut self, id: ProgramId, pid: i32, status: i32) {
        let program = &mut self.programs[id.0];
        program.processes -= 1;
        let ends = pid == program.first_pid && (status != 0 || program.ends_with_first_process);
        if !program.is_over && (ends || program.processes == 0) {
            program.is_over = true;
            if program.ends_with_first_process {
                self.kill(id);
            }
            self.events.push(Event::Exited { program: id, status: ExitStatus::from_raw(status) });
        }
    }
}
