//! Explores all runs of a small cluster, instead of a random sample.
//!
//! [`explore`] starts with the nodes and a few operations, and follows every order in which
//! messages can arrive, timers can expire and operations can start. It also tries every moment for
//! the faults that its [`Scope`] allows. It visits each state once, the nearest ones first. So a
//! violation comes with one of the shortest runs that lead to it.
//!
//! The number of states grows exponentially with the number of messages. Two or three nodes with
//! one or two operations are feasible. For anything larger, run random seeds.
//!
//! The clocks of the nodes are independent. The timers of one node expire in the order of their
//! deadlines, but messages can take any time, and another node can be much slower or faster. So use
//! an exploration for properties that must hold regardless of time, such as the safety of a
//! consensus protocol. A correct protocol with leases violates its properties here, because leases
//! assume that clocks run at a similar speed.
//!
//! ```
//! # use splitbrain::{Context, Journal, Node, NodeId, OpId, Outcome};
//! use splitbrain::explore::{Explored, Scope, explore};
//!
//! /// Counts requests, but answers before the count is durable.
//! #[derive(Clone, Debug)]
//! struct Counter(u64);
//!
//! impl Node for Counter {
//! #   type Message = ();
//! #   type Timer = ();
//! #   type Record = u64;
//! #   type Op = ();
//! #   type Ret = u64;
//! #   type Config = ();
//! #   fn start((): &(), journal: Journal<u64>, _: &mut Context<'_, Self>) -> Self {
//! #       Counter(journal.into_iter().flatten().last().unwrap_or(0))
//! #   }
//! #   fn on_message(&mut self, _: NodeId, (): (), _: &mut Context<'_, Self>) {}
//! #   fn on_timer(&mut self, (): (), _: &mut Context<'_, Self>) {}
//!     fn on_invoke(&mut self, id: OpId, (): (), cx: &mut Context<'_, Self>) {
//!         self.0 += 1;
//!         cx.append(self.0);
//!         cx.complete(id, Outcome::Ok(self.0)); // A `cx.sync()` is missing before this line.
//!     }
//!     // ...
//! }
//!
//! let server = NodeId::from_index(0);
//! let operations = [(server, ()), (server, ())];
//! let scope = Scope { crashes: 1, ..Scope::default() };
//! let explored = explore::<Counter>(&[()], &operations, scope, |view| {
//!     let counts = view.answers().map(|(_, count)| *count);
//!     if counts.eq([1, 1]) { Err("both clients got 1".to_owned()) } else { Ok(()) }
//! });
//! let Explored::Violated { steps, .. } = explored else { panic!("the bug was not found") };
//! assert_eq!(steps.len(), 3);
//! assert_eq!(steps[1], "n1 crashes and restarts, and loses what it had not synced");
//! ```

#[cfg(feature = "scenarios")]
mod advice;
mod decisions;
mod independence;
mod names;
#[cfg(feature = "scenarios")]
pub(crate) mod scenario;
mod search;
mod state;
#[cfg(test)]
mod tests;

use crate::{Node, NodeId};
#[cfg(feature = "scenarios")]
pub use advice::{Advice, SuggestedSetting};
pub use decisions::Decision;
#[cfg(feature = "scenarios")]
pub use scenario::{Explorable, ExploredScenario, Plan};
use search::Search;
use splitbrain_history::{History, What};
use state::{Inputs, State};
use std::fmt::{self, Debug};

/// The limits of an exploration.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Scope {
    /// The number of timers that may expire in a run, at all nodes together.
    pub timers: u8,
    /// The number of crashes in a run. A node restarts immediately. It loses its memory, and either
    /// all or none of the records that it has appended since its last durable sync.
    pub crashes: u8,
    /// The number of messages that may arrive twice in a run.
    pub duplicates: u8,
    /// Whether nodes behave the same if they exchange their names. Then states that differ only by
    /// such an exchange are visited once. This applies only to nodes at which no operation starts,
    /// and whose configurations differ only by names.
    ///
    /// The nodes must not compare names, as the bully algorithm does, and not store them as numbers
    /// or strings. The search tests this for some states, and panics if it is wrong.
    pub symmetric: bool,
    /// The maximum number of states. A million states need several hundred megabytes.
    pub states_max: usize,
    /// Whether to follow all steps, also those that cannot lead to new results. This takes much
    /// longer and finds the same violations. It exists to measure and test the difference.
    pub full: bool,
}

/// No timers and no faults, and at most two million states.
impl Default for Scope {
    fn default() -> Scope {
        Scope {
            timers: 0,
            crashes: 0,
            duplicates: 0,
            symmetric: false,
            states_max: 2_000_000,
            full: false,
        }
    }
}

/// Nodes that several threads can explore. All types that fulfil the conditions implement this
/// trait.
pub trait SharedNode:
    Node<
        Message: Send + Sync,
        Timer: Send + Sync,
        Record: Send + Sync,
        Op: Send + Sync,
        Ret: Send + Sync,
        Config: Sync,
    > + Debug
    + Send
    + Sync
{
}

impl<N> SharedNode for N where
    N: Node<
            Message: Send + Sync,
            Timer: Send + Sync,
            Record: Send + Sync,
            Op: Send + Sync,
            Ret: Send + Sync,
            Config: Sync,
        > + Debug
        + Send
        + Sync
{
}

/// The result of an exploration.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Explored {
    /// No run within the scope violates the property.
    Holds {
        /// The number of different states.
        states: usize,
        /// The number of steps to the farthest state.
        steps: usize,
    },
    /// A run violates the property, or a handler panics.
    Violated {
        /// The message of the check, or of the panic.
        what: String,
        /// The steps that lead to the violation. No other run has fewer.
        steps: Vec<String>,
        /// The number of different states before the violation was found.
        states: usize,
    },
    /// There are more than [`Scope::states_max`] states. No run with at most `steps` steps violates
    /// the property.
    TooLarge {
        /// The number of different states that were found.
        states: usize,
        /// All states that can be reached in this number of steps were visited.
        steps: usize,
    },
}

impl fmt::Display for Explored {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Explored::Holds { states, steps } => {
                write!(f, "the property holds in all {states} states, after up to {steps} steps")
            }
            Explored::Violated { what, steps, .. } => {
                for (number, step) in (1..).zip(steps) {
                    writeln!(f, "{number:>3}. {step}")?;
                }
                write!(f, "=> {what}")
            }
            Explored::TooLarge { steps, .. } => {
                write!(f, "too many states: the property holds up to {steps} steps")
            }
        }
    }
}

/// One state of the cluster, for the check of a property.
#[derive(Debug)]
pub struct View<'a, N: Node> {
    state: &'a State<N>,
}

impl<N: Node> View<'_, N> {
    /// The state of a node, or `None` if it has stopped itself.
    ///
    /// # Panics
    /// If there is no such node.
    pub fn node(&self, id: NodeId) -> Option<&N> {
        self.state.node(id)
    }

    /// The states of all nodes that have not stopped themselves.
    pub fn nodes(&self) -> impl Iterator<Item = &N> {
        self.state.nodes()
    }

    /// The invocations and answers so far. The process of an operation is its number in the call of
    /// [`explore`].
    pub fn history(&self) -> &History<N::Op, N::Ret> {
        self.state.history()
    }

    /// The successful answers, in the order in which they arrived, each with the number of its
    /// operation.
    pub fn answers(&self) -> impl Iterator<Item = (usize, &N::Ret)> {
        self.history().events().iter().filter_map(|event| match &event.what {
            What::Ok(ret) => Some((event.process.0 as usize, ret)),
            _ => None,
        })
    }
}

/// Explores all runs within a scope. Each node starts with its configuration, and each operation
/// starts once, at its node and at any moment. `check` is called once for each state.
///
/// The result depends only on the arguments. Each call of a handler gives a node the same sequence
/// of random numbers.
///
/// # Panics
/// If an operation names a node that does not exist.
pub fn explore<N: SharedNode>(
    configs: &[N::Config],
    operations: &[(NodeId, N::Op)],
    scope: Scope,
    check: impl Fn(&View<'_, N>) -> Result<(), String> + Sync,
) -> Explored {
    for (node, _) in operations {
        assert!(
            node.index() < configs.len(),
            "an operation starts at {node}, which does not exist"
        );
    }
    search(configs, operations, scope, &Check(check))
}

fn search<N: SharedNode>(
    configs: &[N::Config],
    operations: &[(NodeId, N::Op)],
    scope: Scope,
    property: &impl Property<N>,
) -> Explored {
    Search { inputs: Inputs { configs, operations }, scope, property }.run()
}

/// What must hold in every state.
trait Property<N: Node>: Sync {
    /// The values that a node regards as final. All nodes must agree on them.
    fn decisions(&self, _id: NodeId, _node: &N) -> Vec<Decision> {
        Vec::new()
    }

    fn check(&self, view: &View<'_, N>) -> Result<(), String>;
}

/// The argument of [`explore`].
struct Check<F>(F);

impl<N: Node, F: Fn(&View<'_, N>) -> Result<(), String> + Sync> Property<N> for Check<F> {
    fn check(&self, view: &View<'_, N>) -> Result<(), String> {
        self.0(view)
    }
}
