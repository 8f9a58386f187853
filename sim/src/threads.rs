//! What an engine and the harness exchange about threads: stalls and stacks.

use crate::node_names::NodeNames;
use crate::scenario::one_line;
use serde::{Deserialize, Serialize};
use splitbrain_core::{NodeId, Time};
use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

/// Reports name this many stalls one by one. They only summarise the stalls of a run that has more.
pub(crate) const FEW_STALLS: usize = 5;

/// Where the stalls of a run come from.
#[derive(Clone, Debug, PartialEq)]
pub enum StallPlan {
    /// The engine draws them from the seed.
    Drawn {
        /// The hosts whose threads may stall, each with the limit for one stall.
        longest: BTreeMap<NodeId, Duration>,
        /// The time over which the engine spreads them.
        duration: Duration,
    },
    /// Only these happen. The stalls that a run has reported repeat that run exactly. If the run
    /// differs, each waits for the next visits of its site, and may never happen.
    Given(Vec<TimedStall>),
}

/// A stall with its times.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TimedStall {
    /// The time of the engine from which the visits count. In a report, also the start of the stall.
    pub at: Time,
    /// How long the thread stands still.
    pub lasting: Duration,
    /// Which thread, and where.
    pub stall: Stall,
}

/// One thread stands still, while the others run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Stall {
    /// The host.
    pub node: NodeId,
    /// The place in the code.
    pub site: Site,
    /// The thread that makes this visit of the site stalls. The first visit is 1.
    pub visit: u32,
    /// For people. Only a run with a trace has it, and it does not influence a run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub label: Option<StallLabel>,
}

impl Stall {
    /// For example `` in `reserve` (stock.go:41) ``. Without a label, it names the address.
    pub(crate) fn place(&self) -> String {
        let Site { binary, address, .. } = &self.site;
        one_line(&match (&self.label, binary) {
            (Some(label), _) => format!("in {}", label.frame),
            (None, Some(binary)) => format!("at {binary}+{address:#x}"),
            (None, None) => format!("at {address:#x}"),
        })
    }

    /// For example ``the stall of shop in `reserve` (stock.go:41)``.
    pub(crate) fn name(&self, names: &NodeNames) -> String {
        format!("the stall of {} {}", names.of(self.node), self.place())
    }

    /// For example ``thread `api 7` of shop in `reserve` (stock.go:41), before the call `write` ``.
    pub(crate) fn describe(&self, host: &str) -> String {
        let thread = self.label.as_ref().map(|label| format!("thread `{}`", label.thread));
        let thread = thread.unwrap_or_else(|| "a thread".to_owned());
        one_line(&format!("{thread} of {host} {}, {}", self.place(), self.site.before))
    }
}

/// An instruction, reached through certain callers. It is only valid for the same build of a program.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Site {
    /// The name of the program or library. `None` for generated code.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub binary: Option<String>,
    /// The address in that file, as `objdump` shows it. For generated code, the address in memory.
    pub address: u64,
    /// A hash of the nearest callers.
    pub callers: u32,
    /// What the thread does there.
    pub before: Step,
}

/// What a stalled thread does next.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Step {
    /// It makes the system call with this name.
    Call(String),
    /// It returns from that call.
    Return(String),
    /// It executes an atomic instruction, usually for a lock.
    Atomic,
    /// It writes to memory without an atomic instruction.
    Store,
}

/// For example `` before the call `write` ``.
impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Step::Call(name) => write!(f, "before the call `{name}`"),
            Step::Return(name) => write!(f, "after the call `{name}`"),
            Step::Atomic => f.write_str("before an atomic instruction"),
            Step::Store => f.write_str("before a write to memory"),
        }
    }
}

/// The names that belong to a [`Stall`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct StallLabel {
    /// The thread.
    pub thread: ThreadName,
    /// The innermost frame that is not a part of a runtime or a standard library, if there is one.
    pub frame: Frame,
}

/// A thread, as its program sees it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ThreadName {
    /// The name that the program has given it, or that of the program.
    pub name: String,
    /// Its ID on the host, or the number of a goroutine.
    pub id: u64,
}

impl fmt::Display for ThreadName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.name, self.id)
    }
}

/// A function on a stack. The texts of this module come from programs, and need escapes.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Frame {
    /// The name of the function. Without symbols, its file and address: `server+0x1a2b`.
    pub function: String,
    /// The name of the source file, without its folder.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub file: Option<String>,
    /// The line in that file.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub line: Option<u32>,
    /// Whether it is a part of a runtime or a standard library.
    #[serde(skip)]
    pub is_runtime: bool,
}

/// For example `` `reserve` (stock.go:41) ``.
impl fmt::Display for Frame {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "`{}`", self.function)?;
        match (&self.file, self.line) {
            (Some(file), Some(line)) => write!(f, " ({file}:{line})"),
            (Some(file), None) => write!(f, " ({file})"),
            (None, _) => Ok(()),
        }
    }
}

/// What a thread or a goroutine does at the moment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ThreadStack {
    /// The name of the file of its process.
    pub process: String,
    /// The thread.
    pub thread: ThreadName,
    /// What it waits for.
    pub state: ThreadState,
    /// The innermost frame comes first.
    pub frames: Vec<Frame>,
}

/// What a thread waits for.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ThreadState {
    /// A lock that another thread has. A deadlock consists of such threads.
    WaitsForLock,
    /// A change of memory, in a loop without any system call.
    Spins,
    /// Anything else: the name of its system call, or the reason that its runtime gives.
    Waits(String),
    /// Nothing.
    Runs,
}
