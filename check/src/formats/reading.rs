//! The interface of a history that is read and then checked, and the results of a check.

use super::conclusion::Caveats;
use super::{Bar, Consistency, Demand, FormatErrorKind, Kind, Record};
use crate::{Counterexample, History, HistoryError, Shown, Verdict};

/// A history of one model. It takes the events one by one, and then checks them.
pub trait Reading: Send {
    /// Takes the next event.
    ///
    /// # Errors
    /// If the model has no such operation or answer, or the event contradicts the events before it.
    fn push(&mut self, record: &Record<'_>) -> Result<(), FormatErrorKind>;

    /// Returns counts of operations and clients.
    fn statistics(&self) -> Statistics;

    /// Checks the history. Fields that the model does not understand play no part: see
    /// [`Imported::conclude`](super::Imported::conclude).
    ///
    /// # Errors
    /// If the model does not support this level, or the history lacks something that the check
    /// needs.
    fn judge(&self, demand: &Demand) -> Result<Judgement, JudgeError>;

    /// Does the same as [`Reading::judge`], and also returns whether *valid* is a proof.
    ///
    /// # Errors
    /// As [`Reading::judge`].
    fn prove(&self, demand: &Demand) -> Result<(Judgement, Proof), JudgeError> {
        let judgement = self.judge(demand)?;
        // A law is only a necessary condition: no system may be able to give all the answers.
        let is_law = judgement.level == Consistency::Law;
        Ok((judgement, if is_law { Proof::Incomplete } else { Proof::Complete }))
    }

    /// Returns whether some answer depends on the state of the system. If none does, as in a
    /// history of only writes, the model accepts every such history.
    fn observes(&self) -> bool {
        true
    }

    /// Returns all operations for display.
    fn bars(&self) -> Vec<Bar>;

    /// Sets the values that the objects had before the first operation. [`Reading::judge`] uses
    /// them.
    ///
    /// # Errors
    /// If the objects of the model always start empty.
    fn start_with(&mut self, initial: &Initial) -> Result<(), JudgeError> {
        match initial {
            Initial::Model => Ok(()),
            _ => Err(starts_empty("its model")),
        }
    }

    /// Returns the initial value that makes an invalid history valid, if there is one.
    fn missing_initial(&self, _demand: &Demand) -> Option<Initial> {
        None
    }

    /// Distinguishes the number `1` from the text `"1"`, even if the model has only text.
    #[doc(hidden)]
    fn respect_types(&mut self) {}

    /// Returns whether the model has used this field in [`Record::more`] of the last event.
    #[doc(hidden)]
    fn understood(&self, _field: &str) -> bool {
        true
    }

    /// Returns what the model could not take from the file, if there is something.
    #[doc(hidden)]
    fn caveats(&self) -> Option<&Caveats> {
        None
    }

    /// As [`Reading::caveats`].
    #[doc(hidden)]
    fn caveats_mut(&mut self) -> Option<&mut Caveats> {
        None
    }

    /// Returns the events with Jepsen's functions and values, if the model has them.
    #[doc(hidden)]
    fn records(&self) -> Option<Vec<Record<'static>>> {
        None
    }

    /// Writes the history as [`jsonl`](super::jsonl), if its model supports that. Returns whether it does.
    #[doc(hidden)]
    fn write_jsonl(&self, _out: &mut dyn std::io::Write) -> std::io::Result<bool> {
        Ok(false)
    }
}

pub(super) fn starts_empty(model: &str) -> JudgeError {
    JudgeError::Law(format!(
        "{model} always starts empty: --initial is only for registers, key-value stores, counters and counting semaphores"
    ))
}

/// The values of the objects before the first operation.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Initial {
    /// The default of the model: 0 for counters, the empty string for `strings`, and no value
    /// otherwise.
    #[default]
    Model,
    /// This value for each object.
    Value(String),
    /// Each object may have had any value.
    Unknown,
}

/// A history that cannot be checked.
#[derive(Debug, thiserror::Error)]
pub enum JudgeError {
    /// Its events contradict each other.
    #[error(transparent)]
    History(#[from] HistoryError),
    /// It is not a valid history of a store.
    #[error(transparent)]
    Store(#[from] crate::transactional::Error),
    /// Its transactions cannot be checked.
    #[error(transparent)]
    Transactions(#[from] crate::transactions::Unfit),
    /// Its model does not support this level.
    #[error("{model} does not support the level {level}: expected one of {}", names(.known))]
    Level {
        /// The name of the model.
        model: &'static str,
        /// The requested level.
        level: Consistency,
        /// The levels that the model supports.
        known: Vec<Consistency>,
    },
    /// The check does not support this history, for this reason. For example, the history lacks a
    /// value that the check needs, or contains duplicates.
    #[error("the history cannot be checked: {0}")]
    Law(String),
    /// The number of permits of the semaphore is unknown.
    #[error("the history does not contain the number of permits of the semaphore")]
    Permits,
}

fn names(levels: &[Consistency]) -> String {
    let names: Vec<&str> = levels.iter().map(|level| level.name()).collect();
    names.join(", ")
}

/// The result of a check.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Judgement {
    /// Whether the history is valid.
    pub verdict: Verdict<Wrong>,
    /// The consistency level of the check.
    pub level: Consistency,
    /// The number of steps, if the checker counts them.
    pub steps: Option<u64>,
}

/// Whether the verdict *valid* is a proof.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Proof {
    /// A system with the guarantees of the model and the level can have given these answers.
    Complete,
    /// No anomaly was found, but the search for a legal order used up its budget.
    OutOfSteps,
    /// No anomaly was found, but the check of this level does not find all.
    Incomplete,
    /// No anomaly was found, but operations have neither invocations nor processes. So the file
    /// does not show which operations came before them.
    Unordered,
    /// No anomaly was found, but a client continued after an operation of unknown outcome. Its later
    /// operations were checked as a new session.
    SplitSessions,
    /// No anomaly was found, but operations or answers have fields that were not understood: see
    /// [`Imported::unknown_fields`](super::Imported::unknown_fields).
    UnknownFields,
}

/// The violation that a check found.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Wrong {
    /// A description of one or more lines.
    pub what: String,
    /// The operations of the first contradiction, if the checker names them.
    pub operations: Vec<Shown>,
    /// Details of the same operations, if the history is not linearizable.
    pub counterexample: Option<Counterexample>,
}

impl Wrong {
    pub(super) fn new(what: String, operations: Vec<Shown>) -> Wrong {
        Wrong { what, operations, counterexample: None }
    }
}

/// Counts of a history.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Statistics {
    /// All operations.
    pub operations: usize,
    /// Operations that succeeded.
    pub ok: usize,
    /// Operations that did not happen.
    pub failed: usize,
    /// Operations with an unknown outcome.
    pub unknown: usize,
    /// Clients. Each has one operation at a time.
    pub processes: usize,
    /// The largest number of operations that were open at the same time.
    pub concurrency_max: usize,
    /// Whether the file has times. If not, each event takes one millisecond.
    pub timed: bool,
    /// Events with an earlier time than the previous event. Checks use the order of the events, not
    /// that of their times.
    pub times_back: usize,
}

/// The verdict, and the number of steps if the checker counts them.
pub type CheckResult = Result<(Verdict<Wrong>, Option<u64>), JudgeError>;

/// Checks a history for a consistency level.
pub type Check<Op, Ret> = fn(&History<Op, Ret>, Consistency, &Demand) -> CheckResult;

/// The times of events: those of the file, or one millisecond per event.
#[derive(Debug, Default)]
pub(super) struct Time {
    pub(super) timed: bool,
    /// See [`Statistics::times_back`].
    pub(super) back: usize,
    last_ns: u64,
}

impl Time {
    /// Returns the time of the event with this number. `in_file` is its time in the file.
    pub(super) fn of(&mut self, in_file: Option<u64>, event: usize) -> u64 {
        const UNTIMED_NS: u64 = 1_000_000;
        if event == 0 {
            self.timed = in_file.is_some();
        }
        match in_file {
            Some(time_ns) if self.timed => {
                self.back += usize::from(time_ns < self.last_ns);
                self.last_ns = time_ns;
            }
            // An event without a time gets that of the event before it.
            _ if self.timed => {}
            _ => self.last_ns = event as u64 * UNTIMED_NS,
        }
        self.last_ns
    }
}

/// Counts events while they are read.
#[derive(Debug, Default)]
pub(super) struct Counts {
    statistics: Statistics,
    /// The number of open operations.
    open: usize,
}

impl Counts {
    pub(super) fn add(&mut self, kind: Kind, is_new_process: bool) {
        let statistics = &mut self.statistics;
        match kind {
            Kind::Invoke => {
                statistics.processes += usize::from(is_new_process);
                statistics.operations += 1;
                self.open += 1;
                statistics.concurrency_max = statistics.concurrency_max.max(self.open);
                return;
            }
            Kind::Ok => statistics.ok += 1,
            Kind::Fail => statistics.failed += 1,
            Kind::Info => {}
        }
        self.open -= 1;
    }

    pub(super) fn operations(&self) -> usize {
        self.statistics.operations
    }

    pub(super) fn statistics(&self, time: &Time) -> Statistics {
        let counts = self.statistics;
        let unknown = counts.operations - counts.ok - counts.failed;
        Statistics { unknown, timed: time.timed, times_back: time.back, ..counts }
    }
}
