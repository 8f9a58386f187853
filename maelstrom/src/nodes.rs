//! The processes of the nodes, with a virtual or the real clock.

pub(crate) mod guard;
pub(crate) mod real;
#[cfg(all(target_os = "linux", target_arch = "x86_64"))]
mod simulated;
#[cfg(not(all(target_os = "linux", target_arch = "x86_64")))]
#[path = "nodes/unsupported.rs"]
mod simulated;

pub(crate) use simulated::{check_virtual_time, restore, simulate};
use splitbrain::replay::Environment;
use std::process::ExitStatus;

pub(crate) const SECOND_NS: u64 = 1_000_000_000;

/// A line that a node has printed.
#[derive(Debug)]
pub(crate) enum Line {
    Complete(Vec<u8>),
    /// The first 16 MiB of a longer line. The rest is skipped.
    TooLong(Vec<u8>),
}

/// What a node has done.
#[derive(Debug)]
pub(crate) enum Event {
    Printed(Line),
    /// A line of the standard error. In real time, the node writes it straight to its log.
    #[cfg_attr(
        not(all(target_os = "linux", target_arch = "x86_64")),
        expect(dead_code, reason = "there is only real time")
    )]
    Logged(Vec<u8>),
    /// The node has ended by itself. It counts as running until it is killed.
    Ended(ExitStatus),
}

/// Why a node could not be started, or could not continue. The caller decides what this means for
/// the test. Other errors of [`Nodes`] are those of the machine.
#[derive(Debug)]
pub(crate) enum Obstacle {
    /// The reason why the test has to be repeated in real time.
    NeedsRealTime(String),
    /// The system does not find the interpreter of a script, or the loader of a program.
    #[cfg_attr(
        not(all(target_os = "linux", target_arch = "x86_64")),
        expect(dead_code, reason = "in real time, such a node ends with a message")
    )]
    NoInterpreter,
}

impl std::fmt::Display for Obstacle {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Obstacle::NeedsRealTime(reason) => reason,
            Obstacle::NoInterpreter => {
                "cannot be started: the interpreter of the program does not exist"
            }
        })
    }
}

impl std::error::Error for Obstacle {}

/// The processes of the nodes. Dropping them ends all processes.
pub(crate) trait Nodes {
    /// The time since the start of the test.
    fn now_ns(&self) -> u64;

    /// Starts a node that is neither running nor paused.
    fn start(&mut self, node: usize) -> anyhow::Result<()>;

    /// Ends all processes of a node, if it is running.
    fn kill(&mut self, node: usize);

    fn set_paused(&mut self, node: usize, is_paused: bool);

    /// Adds a line to the input of a node, if it is running. This never waits for the node.
    fn send(&mut self, node: usize, line: &str);

    /// The number of bytes that wait because the input pipe of a node is full.
    fn backlog_bytes(&self, node: usize) -> usize;

    /// Lets the nodes run until they do something, and returns what each has done. Returns an empty
    /// list if they have done nothing until `until_ns`.
    fn run_until(&mut self, until_ns: u64) -> anyhow::Result<Vec<(usize, Event)>>;

    /// The [last lines](crate::logs::last_lines) of the log of a node.
    fn last_lines(&self, node: usize) -> String;

    /// Ends the nodes. Returns what they have done that virtual time does not cover.
    fn finish(&mut self) -> anyhow::Result<Vec<String>>;

    /// The number of system calls of the nodes. It is only known in virtual time.
    fn system_calls(&self) -> u64 {
        0
    }

    /// What a replay in virtual time needs from this machine.
    fn environment(&self) -> Option<Environment> {
        None
    }
}
