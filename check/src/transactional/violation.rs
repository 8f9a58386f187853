//! The violations in histories of a store with transactions.

use crate::verdict::seconds;
use crate::{Counterexample, Shown};
use std::fmt;

/// A violation.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Violation {
    /// No order of the operations is legal. Only for histories whose answers do not show the order
    /// of writes.
    #[error("{0}")]
    NotLinearizable(Counterexample),
    /// No legal order of the operations also explains all stale reads. Only from the general
    /// search: see the [module](crate::transactional).
    #[error("a stale read is not correct at any time: {0}")]
    NotAnOldState(Counterexample),
    /// The answer does not match the kind of operation.
    #[error("{}: this operation cannot return this answer", .operation.words)]
    NoAnswerToThat {
        /// The operation.
        operation: Shown,
    },
    /// An operation has an earlier revision than the empty store, or a write has the revision of
    /// the empty store.
    #[error("{} has revision {revision}, but the empty store has {first_revision}", .operation.words)]
    BeforeFirst {
        /// The operation.
        operation: Shown,
        /// The revision in its answer.
        revision: u64,
        /// The revision of the empty store.
        first_revision: u64,
    },
    /// Two operations changed the store at the same revision.
    #[error("revision {revision} was written twice: by {} and by {}", .first.words, .second.words)]
    SameRevision {
        /// The revision.
        revision: u64,
        /// The operation that was invoked first.
        first: Shown,
        /// The operation that was invoked later.
        second: Shown,
    },
    /// The revision must exist, because later revisions exist, but no operation can have written
    /// it.
    #[error("no operation can have written revision {revision}: {reason}")]
    NoWriter {
        /// The revision.
        revision: u64,
        /// Why no operation with unknown outcome can have written it.
        reason: NoWriter,
    },
    /// The answer of an operation is wrong at its revision.
    #[error("{} is wrong at revision {revision}: it needs {needs}, but {state}", .operation.words)]
    WrongAnswer {
        /// The operation.
        operation: Shown,
        /// The revision that it read or wrote.
        revision: u64,
        /// The state that would explain the answer.
        needs: String,
        /// The actual state before the operation. Only contains the keys that the operation uses.
        state: String,
    },
    /// Revisions do not increase with real time.
    #[error("{} started after {} had returned, but its revision is not later ({revision} and {revision_before})", .operation.words, .before.words)]
    OutOfOrder {
        /// The later operation.
        operation: Shown,
        /// Its revision.
        revision: u64,
        /// The earlier operation.
        before: Shown,
        /// Its revision.
        revision_before: u64,
    },
    /// A read of an old state returned a revision that did not exist yet.
    #[error("{} returned revision {revision}, but {} started later and has this revision or an earlier one", .read.words, .write.words)]
    FromTheFuture {
        /// The read.
        read: Shown,
        /// Its revision.
        revision: u64,
        /// An operation that started after the read and has this revision or an earlier one.
        write: Shown,
    },
    /// A stale read is too old.
    #[error("{} has revision {revision}, but revision {known} was known {since}: {}", .read.words, .newer.words)]
    TooOld {
        /// The read.
        read: Shown,
        /// Its revision.
        revision: u64,
        /// The rule that it violates.
        since: Since,
        /// The oldest allowed revision.
        known: u64,
        /// The operation that had returned this revision.
        newer: Shown,
    },
    /// A stale read without a revision is not correct at any possible revision.
    #[error("{} is not correct at any revision from {from} to {to}", .read.words)]
    NoSuchState {
        /// The read.
        read: Shown,
        /// The oldest possible revision.
        from: u64,
        /// The newest revision that existed when the read returned.
        to: u64,
    },
}

impl Violation {
    /// Returns the operations that the message names, in its order.
    pub(crate) fn operations(&self) -> Vec<&Shown> {
        match self {
            Violation::NotLinearizable(why) | Violation::NotAnOldState(why) => {
                why.operations.iter().collect()
            }
            Violation::NoAnswerToThat { operation }
            | Violation::BeforeFirst { operation, .. }
            | Violation::WrongAnswer { operation, .. }
            | Violation::NoSuchState { read: operation, .. }
            | Violation::NoWriter { reason: NoWriter::NotSeen { reader: operation }, .. } => {
                vec![operation]
            }
            Violation::SameRevision { first, second, .. }
            | Violation::OutOfOrder { operation: first, before: second, .. }
            | Violation::FromTheFuture { read: first, write: second, .. }
            | Violation::TooOld { read: first, newer: second, .. } => vec![first, second],
            Violation::NoWriter { .. } => Vec::new(),
        }
    }
}

/// The rule that limits the age of a stale read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Since {
    /// The read must show everything that was answered this many nanoseconds before its invocation.
    Bound(u64),
    /// The read must not be older than earlier answers to the same process.
    Session,
}

/// The reason why no operation with unknown outcome can have written a revision.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NoWriter {
    /// There are more revisions without an answer than operations with unknown outcome.
    TooFew {
        /// Number of revisions without an answer.
        missing: u64,
        /// Number of operations with unknown outcome that may write.
        unknown: usize,
    },
    /// No such operation writes the value that an answer contains.
    NotSeen {
        /// The operation whose answer contains the value.
        reader: Shown,
    },
    /// Each such operation started too late, would change nothing, or is needed for another
    /// revision.
    NoneFits,
}

impl fmt::Display for Since {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Since::Bound(bound_ns) => write!(f, "{} before this read started", seconds(*bound_ns)),
            Since::Session => f.write_str("to the process of this read"),
        }
    }
}

impl fmt::Display for NoWriter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            NoWriter::TooFew { missing, unknown } => write!(
                f,
                "revisions without a known operation: {missing}, operations with unknown outcome: {unknown}"
            ),
            NoWriter::NotSeen { reader } => write!(
                f,
                "no remaining operation with unknown outcome writes the value in {}",
                reader.words
            ),
            NoWriter::NoneFits => f.write_str(
                "each operation with unknown outcome started too late, would change nothing, or is needed for another revision",
            ),
        }
    }
}
