//! Weak isolation levels: read committed, read atomic and causal consistency. For lists, see
//! [`lists`]. For registers, they are
//! defined by the axioms of Biswas & Enea, "On the complexity of checking transactional
//! consistency", OOPSLA 2019.
//!
//! All levels share one rule. Suppose that a transaction reads a key from the writer `a`, and that
//! it also sees another transaction `b` that writes the same key. Then `b` committed before `a`.
//! The levels differ in what a transaction sees. The order of commits also respects the order of
//! each process, and writers come before their readers.
//!
//! No search is needed: the rule gives the pairs of transactions that every order of commits must
//! contain, and a cycle of these pairs is a violation (Møldrup & Pavlogiannis, "AWDIT: an optimal
//! weak database isolation tester", PLDI 2025).

pub(super) mod clocks;
mod infer;
mod lists;
pub(super) mod order;
pub(super) mod scan;
pub(super) mod tracks;

use super::describe::show;
use super::graph::Link;
use super::history::History;
use super::paths::short_cycle;
use super::report::{Report, Unfit};
use crate::{Shown, Verdict};
pub(super) use infer::contradiction;
use infer::{NoOrder, Reason, infer};
use scan::Scan;
use std::fmt;

/// A weak isolation level.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum WeakLevel {
    /// If a transaction has read from another one, its later reads do not miss any write of that
    /// transaction.
    ReadCommitted,
    /// A transaction sees all or none of the writes of another one, and everything that its process
    /// did before. There are no fractured reads (Bailis et al., SIGMOD 2014).
    ReadAtomic,
    /// A transaction sees everything that it depends on, directly or not.
    Causal,
}

impl fmt::Display for WeakLevel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            WeakLevel::ReadCommitted => "read committed",
            WeakLevel::ReadAtomic => "read atomic",
            WeakLevel::Causal => "causal consistency",
        })
    }
}

/// The reason why a history violates a weak level.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum WeakViolation {
    /// Single reads are wrong: they show values that no transaction committed, or contradict
    /// earlier steps of their transaction.
    #[error("{0}")]
    Reads(Report),
    /// Transactions that must commit before each other in a cycle.
    #[error("no order of commits agrees with {level}:{}", Lines(.steps))]
    Circle {
        /// The level.
        level: WeakLevel,
        /// Each transaction comes before the next one, and the last one before the first.
        steps: Vec<WeakStep>,
    },
    /// A transaction read the initial value of a key although it had seen a transaction that wrote
    /// the key.
    #[error("a violation of {level}: {} saw no value of {key}, although it depends on {}", .read.words, .write.words)]
    InitialRead {
        /// The level.
        level: WeakLevel,
        /// The reader.
        read: Shown,
        /// The key.
        key: String,
        /// The writer that the reader had seen.
        write: Shown,
    },
}

/// One transaction of a cycle.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WeakStep {
    /// The transaction.
    pub transaction: Shown,
    /// The reason why it comes before the next one.
    pub why: String,
}

struct Lines<'a>(&'a [WeakStep]);

impl fmt::Display for Lines<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (index, step) in self.0.iter().enumerate() {
            let next = (index + 1) % self.0.len() + 1;
            write!(f, "\n  {}. {}", index + 1, step.transaction.words)?;
            write!(f, "\n     before {next}: {}", step.why)?;
        }
        Ok(())
    }
}

/// Decides whether the history is possible at the level.
///
/// A transaction of unknown outcome is treated as committed if another transaction read one of its
/// writes.
///
/// For read committed and read atomic, the time grows linearly with the number of steps if
/// transactions are short, and otherwise with the power 3/2 of this number. For causal consistency,
/// it grows with the number of steps times the number of processes.
///
/// # Errors
/// If there are steps on lists and on registers, a value was written to a key twice, or a committed
/// read has no result.
pub fn check_weak(history: &History, level: WeakLevel) -> Result<Verdict<WeakViolation>, Unfit> {
    if history.has_lists() {
        return lists::check(history, level);
    }
    let (scan, found) = Scan::new(history)?;
    let anomalies = found.into_vec();
    if !anomalies.is_empty() {
        let report = Report { anomalies, ..Report::default() };
        return Ok(Verdict::Invalid(WeakViolation::Reads(report)));
    }
    let name = |transaction: u32| show(history, transaction);
    let graph = match infer(&scan, level) {
        Ok(()) => return Ok(Verdict::Valid),
        Err(NoOrder::Initial(initial)) => {
            return Ok(Verdict::Invalid(WeakViolation::InitialRead {
                level,
                read: name(initial.reader),
                key: history.key_name(initial.key).to_string(),
                write: name(initial.writer),
            }));
        }
        Err(NoOrder::Circle(graph)) => graph,
    };
    let cycle = short_cycle(&graph).unwrap_or_default();
    Ok(Verdict::Invalid(WeakViolation::Circle { level, steps: steps(history, &cycle) }))
}

/// Describes a path or a cycle of transactions.
fn steps(history: &History, links: &[Link<Reason>]) -> Vec<WeakStep> {
    let step = |link: &Link<Reason>| WeakStep {
        transaction: show(history, link.from),
        why: match link.label {
            Reason::Process => "its process invoked the next one later".to_owned(),
            Reason::Read => "the next one read from it".to_owned(),
            Reason::Seen { reader, key } => {
                let (reader, key) = (show(history, reader).words, history.key_name(key));
                if history.has_lists() {
                    format!("{reader} saw the elements of both in {key}, in this order")
                } else {
                    format!(
                        "{reader} saw it, but read {key} from the next one; both wrote that key"
                    )
                }
            }
        },
    };
    links.iter().map(step).collect()
}
