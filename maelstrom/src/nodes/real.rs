//! Nodes in real time: ordinary processes with pipes.

use super::{Event, Line, Nodes, guard};
use crate::logs::Logs;
use crate::program::Program;
use anyhow::Context as _;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::ioctl_fionbio;
use rustix::process::{Resource, Rlimit, Signal, getrlimit, setrlimit};
use std::collections::VecDeque;
use std::fs::File;
use std::io::{self, Read as _, Write as _};
use std::os::unix::process::CommandExt as _;
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};
use std::time::Instant;

/// A longer line is reported and skipped.
const LINE_BYTES_MAX: usize = 16 << 20;

/// After this many bytes from one node, the test continues, even if the node prints more.
const READ_BYTES_MAX: usize = 1 << 20;

/// The end of a node wakes nobody if its children keep its output open. So a wait lasts at most
/// this long.
const WAIT_NS_MAX: u64 = 20_000_000;

#[derive(Debug)]
pub(crate) struct RealNodes {
    program: Program,
    logs: Logs,
    processes: Vec<Option<Process>>,
    /// When the nodes first ran. The time for starting them does not count.
    started: Option<Instant>,
}

impl RealNodes {
    pub(crate) fn new(program: &Program, logs: &Logs, count: usize) -> RealNodes {
        // Each node needs two pipes, and the usual limit is too low for 1000 nodes.
        let maximum = getrlimit(Resource::Nofile).maximum;
        let _ = setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum });
        RealNodes {
            program: program.clone(),
            logs: logs.clone(),
            processes: (0..count).map(|_| None).collect(),
            started: None,
        }
    }

    /// Waits until a node has printed something or can take more input, or until the time is over.
    fn wait(&self, longest_ns: u64) -> io::Result<()> {
        let mut files = Vec::new();
        for Process { input, output, unsent, .. } in self.processes.iter().flatten() {
            let input = input.as_ref().filter(|_| !unsent.is_empty());
            files.extend(input.map(|input| PollFd::new(input, PollFlags::OUT)));
            files.extend(output.as_ref().map(|output| PollFd::new(output, PollFlags::IN)));
        }
        let timeout = Timespec { tv_sec: 0, tv_nsec: longest_ns.min(WAIT_NS_MAX).cast_signed() };
        match poll(&mut files, Some(&timeout)) {
            Ok(_) | Err(rustix::io::Errno::INTR) => Ok(()),
            Err(error) => Err(error.into()),
        }
    }
}

impl Nodes for RealNodes {
    fn now_ns(&self) -> u64 {
        self.started.map_or(0, |started| started.elapsed().as_nanos() as u64)
    }

    fn start(&mut self, node: usize) -> anyhow::Result<()> {
        self.processes[node] = Some(Process::start(&self.program, self.logs.open(node)?)?);
        Ok(())
    }

    fn kill(&mut self, node: usize) {
        self.processes[node] = None;
    }

    fn set_paused(&mut self, node: usize, is_paused: bool) {
        if let Some(process) = &self.processes[node] {
            process.signal(if is_paused { Signal::STOP } else { Signal::CONT });
        }
    }

    fn send(&mut self, node: usize, line: &str) {
        if let Some(process) = &mut self.processes[node] {
            process.unsent.extend(line.as_bytes());
            process.write();
        }
    }

    fn backlog_bytes(&self, node: usize) -> usize {
        self.processes[node].as_ref().map_or(0, |process| process.unsent.len())
    }

    fn run_until(&mut self, until_ns: u64) -> anyhow::Result<Vec<(usize, Event)>> {
        self.started.get_or_insert_with(Instant::now);
        let mut events = Vec::new();
        while events.is_empty() && self.now_ns() < until_ns {
            self.wait(until_ns.saturating_sub(self.now_ns()))?;
            for (node, process) in self.processes.iter_mut().enumerate() {
                let Some(process) = process else { continue };
                process.write();
                // The check comes first, so that the last lines of a node come before its end.
                let status = process.child.try_wait()?;
                let lines = process.read()?;
                events.extend(lines.into_iter().map(|line| (node, Event::Printed(line))));
                events.extend(status.map(|status| (node, Event::Ended(status))));
            }
        }
        Ok(events)
    }

    fn last_lines(&self, node: usize) -> String {
        self.logs.last_lines(node)
    }

    fn finish(&mut self) -> anyhow::Result<Vec<String>> {
        self.processes.fill_with(|| None);
        Ok(Vec::new())
    }
}

/// The process of a node.
#[derive(Debug)]
struct Process {
    child: Child,
    /// `None` if the node has closed its end of the pipe.
    input: Option<ChildStdin>,
    /// `None` if the node has closed its end of the pipe.
    output: Option<ChildStdout>,
    /// The input that does not fit into the pipe to the node yet.
    unsent: VecDeque<u8>,
    /// The beginning of a line whose end the node has not printed yet.
    partial: Vec<u8>,
    /// Whether the rest of the current line is skipped, because the line is too long.
    skips_line: bool,
}

impl Process {
    fn start(program: &Program, log: File) -> anyhow::Result<Process> {
        // The new process first runs this program, which asks the system to end the process
        // together with the test. Then the process becomes the node.
        let starter = std::env::current_exe().context("cannot find this program")?;
        let mut command = Command::new(starter);
        command.args(["maelstrom", "start-node", "--"]).arg(&program.path).args(&program.arguments);
        command.envs(Program::VARIABLES).envs([guard::mark()]);
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(log).process_group(0);
        guard::start()?;
        let mut child = command.spawn().context("cannot start another process")?;
        guard::tell(child.id(), true);
        let (input, output) = (child.stdin.take(), child.stdout.take());
        input.iter().try_for_each(|input| ioctl_fionbio(input, true))?;
        output.iter().try_for_each(|output| ioctl_fionbio(output, true))?;
        let (unsent, partial) = (VecDeque::new(), Vec::new());
        Ok(Process { child, input, output, unsent, partial, skips_line: false })
    }

    /// Writes as much of the input as the pipe takes.
    fn write(&mut self) {
        while let Some(input) = self.input.as_mut().filter(|_| !self.unsent.is_empty()) {
            match input.write(self.unsent.as_slices().0) {
                Ok(length) => drop(self.unsent.drain(..length)),
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => break,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(_) => self.input = None,
            }
        }
    }

    /// Returns the lines that the node has printed.
    fn read(&mut self) -> io::Result<Vec<Line>> {
        let (mut buffer, mut total, mut lines) = ([0; 16_384], 0, Vec::new());
        while let Some(output) = self.output.as_mut().filter(|_| total < READ_BYTES_MAX) {
            match output.read(&mut buffer) {
                Ok(0) => self.output = None,
                Ok(length) => {
                    total += length;
                    self.split(&buffer[..length], &mut lines);
                }
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => break,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
        Ok(lines)
    }

    fn split(&mut self, mut text: &[u8], lines: &mut Vec<Line>) {
        while !text.is_empty() {
            let end = text.iter().position(|byte| *byte == b'\n');
            let part = &text[..end.unwrap_or(text.len())];
            text = &text[end.map_or(text.len(), |end| end + 1)..];
            if !self.skips_line {
                self.partial.extend_from_slice(part);
                if self.partial.len() > LINE_BYTES_MAX {
                    lines.push(Line::TooLong(std::mem::take(&mut self.partial)));
                    self.skips_line = true;
                }
            }
            if end.is_some() && !std::mem::take(&mut self.skips_line) {
                lines.push(Line::Complete(std::mem::take(&mut self.partial)));
            }
        }
    }

    /// Sends a signal to the node and its children.
    fn signal(&self, signal: Signal) {
        guard::signal_group(self.child.id(), signal);
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.signal(Signal::KILL);
        let _ = self.child.wait();
        guard::tell(self.child.id(), false);
    }
}

/// Replaces this process by a node. On Linux, the node ends when the test ends, even if the test is
/// killed. Only returns if the program cannot be started.
pub(crate) fn replace_process(command: &[String]) -> anyhow::Error {
    #[cfg(target_os = "linux")]
    let _ = rustix::process::set_parent_process_death_signal(Some(Signal::KILL));
    let Some((program, arguments)) = command.split_first() else {
        return anyhow::anyhow!("expected a program");
    };
    let error = Command::new(program).args(arguments).exec();
    anyhow::Error::new(error).context(format!("{program}: cannot be started"))
}
