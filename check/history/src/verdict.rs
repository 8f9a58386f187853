//! The verdict of a checker, and the reasons for it.

use serde::Serialize;
use std::fmt;

/// [`Counterexample::wrong_answer`] only gives its reason if the text then has at most this many bytes.
const WRONG_ANSWER_BYTES_MAX: usize = 180;

/// The result of a check. Deciding linearizability is NP-complete, so a checker can also give up.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict<Why = Counterexample> {
    /// The history satisfies the model.
    Valid,
    /// The history does not satisfy the model, for this reason.
    Invalid(Why),
    /// The checker gave up.
    Unknown(Reason),
}

/// The reason why a checker gave up.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reason {
    /// The number of steps. The budget did not allow more.
    pub steps: u64,
    /// The keys without a verdict, in order.
    pub undecided: Vec<Undecided>,
}

/// The progress of a checker on a key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Undecided {
    /// The name of the key. `None` if the model cannot be split.
    pub key: Option<String>,
    /// The number of completed operations that the checker has ordered. They are the first ones to
    /// complete.
    pub linearized: usize,
    /// The number of completed operations.
    pub operations: usize,
}

impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "gave up after {} steps", self.steps)?;
        for Undecided { key, linearized, operations } in &self.undecided {
            f.write_str("; ")?;
            if let Some(key) = key {
                write!(f, "key {key}: ")?;
            }
            write!(f, "ordered the first {linearized} of {operations} completed operations")?;
        }
        Ok(())
    }
}

/// Operations of one key that have no legal order, as few as the checker could find.
///
/// Together with its start, the counterexample is a proof: any legal order of the whole history
/// would contain a legal order of [`operations`](Counterexample::operations), from one of the
/// states of [`start`](Counterexample::start).
///
/// * It ends at the return of the first operation that cannot be ordered. The later operations are
///   not needed, because every prefix of a linearizable history is linearizable.
/// * It starts at the beginning of the history, or at a later moment. Then
///   [`start`](Counterexample::start) contains every state that the key could be in at that moment.
///   An operation that was open at that moment is left out if it had taken effect in every order.
///   If it had taken effect in some orders only, it is shown as optional.
/// * It leaves out operations that the shown ones do not depend on: in every legal order of all
///   operations, the shown ones stay legal without the others. So a read can always be left out,
///   but not the write of a value that a shown operation read.
/// * Alternatively, it shows a few operations that contradict each other, whatever the order of
///   all other operations is. Then [`Start::open`] counts the other writes, and
///   [`Start::time_ns`] is `None`.
/// * Or it shows one operation whose answer is impossible in every order of the operations after
///   the start. [`Start::open`] then counts their writes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Counterexample {
    /// The key. `None` if the model cannot be split.
    pub key: Option<String>,
    /// The situation before the operations.
    pub start: Start,
    /// The operations, in order of invocation.
    pub operations: Vec<Shown>,
    /// The longest legal order found, as indices into `operations`.
    pub longest: Vec<usize>,
    /// The state after that order: `x is 2`.
    pub state: String,
    /// The operations that have to come next, and the reason why each cannot.
    pub blocked: Vec<Blocked>,
}

/// The situation before the operations of a [`Counterexample`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Start {
    /// The time in nanoseconds. `None` at the beginning of the history.
    pub time_ns: Option<u64>,
    /// The number of operations of the key that had completed.
    pub completed: usize,
    /// The states that the key could be in: `x is 2`. There is at least one, and
    /// [`Counterexample::longest`] starts in the first.
    pub states: Vec<String>,
    /// The number of writes that are left out although they may change the state after this moment.
    /// They do not make the operations legal.
    pub open: usize,
    /// The earlier operation that can have led to the first of `states`. If there are several, the
    /// one that was invoked last.
    pub last: Option<Shown>,
}

/// The description of an operation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Shown {
    /// The index in [`History::operations`](crate::History::operations).
    pub operation: usize,
    /// The operation, its answer, client and times: `get x -> 1 by p2 (4.210s..4.300s)`.
    pub words: String,
    /// Whether the contradiction remains if this operation never took effect.
    pub optional: bool,
}

/// An operation that cannot come next.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Blocked {
    /// An index into [`Counterexample::operations`].
    pub operation: usize,
    /// The condition for its answer: `x = 1`.
    pub needs: String,
    /// The last moment at which the condition held.
    pub possible: Possible,
}

/// The last moment at which an operation could have given its answer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Possible {
    /// After this operation. If there are several such operations, this is the one that was invoked
    /// last before the answer came.
    After(Shown),
    /// Only in the initial state.
    AtFirst,
    /// Never: not in any state that an operation of the history leads to.
    Never,
}

impl Blocked {
    /// Describes the condition, and when it held. `name` describes an operation.
    fn describe(&self, name: &dyn Fn(&Shown) -> String) -> String {
        let needs = &self.needs;
        match &self.possible {
            Possible::After(shown) => format!("{needs}, which was last true after {}", name(shown)),
            Possible::AtFirst => format!("{needs}, which was only true at first"),
            Possible::Never => format!("{needs}, which is never true"),
        }
    }
}

impl Counterexample {
    /// Says in a few sentences which answer is wrong. `name` describes an operation. Returns `None`
    /// unless exactly one operation cannot follow the longest legal order.
    pub fn wrong_answer(&self, name: &dyn Fn(&Shown) -> String) -> Option<String> {
        let [blocked] = &self.blocked[..] else { return None };
        let operation = name(self.operations.get(blocked.operation)?);
        let answer = format!("Wrong answer: {operation}. At that time, {}.", self.state);
        let reason = format!(" The answer needs {}.", blocked.describe(name));
        let is_short = answer.len() + reason.len() <= WRONG_ANSWER_BYTES_MAX;
        Some(if is_short { answer + &reason } else { answer })
    }
}

impl fmt::Display for Counterexample {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(key) = &self.key {
            write!(f, "key {key}: ")?;
        }
        writeln!(f, "no order of these operations is legal")?;
        self.start.fmt(f)?;
        for (index, shown) in self.operations.iter().enumerate() {
            let optional = if shown.optional { "  (need not take effect)" } else { "" };
            writeln!(f, "  {}. {}{optional}", index + 1, shown.words)?;
        }
        if self.longest.is_empty() {
            write!(f, "no operation can come first: {}, but", self.state)?;
        } else {
            let numbers: Vec<String> = self.longest.iter().map(|i| (i + 1).to_string()).collect();
            let numbers = numbers.join(", ");
            write!(f, "the longest legal order found is {numbers}; then {}, but", self.state)?;
        }
        for blocked in &self.blocked {
            let needs = blocked.describe(&|shown| shown.words.clone());
            write!(f, "\n  {} needs {needs}", blocked.operation + 1)?;
        }
        Ok(())
    }
}

impl fmt::Display for Start {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let states = self.states.join(", or ");
        match self.time_ns {
            None => write!(f, "  at first {states}")?,
            Some(time_ns) => {
                let (time, completed) = (seconds(time_ns), self.completed);
                let operations = if completed == 1 { "operation" } else { "operations" };
                write!(f, "  at {time}, after {completed} {operations} in any order, {states}")?;
            }
        }
        if let Some(last) = &self.last {
            write!(f, ",\n     last changed by {}", last.words)?;
        }
        let open = self.open;
        if open > 0 && self.time_ns.is_none() {
            write!(f, "\n     (no order with the {open} other writes is legal either)")?;
        } else if open > 0 {
            write!(f, "\n     ({open} other writes were open then, and do not help in any order)")?;
        }
        writeln!(f)
    }
}

/// Formats a time in seconds, to the millisecond: `4.210s`.
pub fn seconds(time_ns: u64) -> String {
    let ms = time_ns / 1_000_000;
    format!("{}.{:03}s", ms / 1000, ms % 1000)
}
