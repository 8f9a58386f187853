//! What clients ask of a system, and how their answers are checked.
//!
//! Operations and answers are JSON objects. An operation is the line that a client reads. An answer
//! is the line that it prints, without `type` and in a normal form. A [`Generator`] draws the
//! operations. A driver can also record its own: see `read_event`. A `Checker` judges both.
//!
//! To add a workload, implement [`Workload`] in a file of its own, and add a row to `TABLE`.
//! An engine with its own clients passes its workloads to [`Generator::of`]. This module is for the
//! engines of this project, and may change in any release.

mod answer;
mod bank;
mod checker;
mod counter;
mod key_value;
mod lock;
mod model;
mod options;
mod queue;
mod recorded;
mod set;
#[cfg(test)]
mod tests;
mod transactions;
mod typed;
mod unique_ids;

pub use answer::Fields;
pub(crate) use checker::{Checker, Examined};
pub use counter::Counter;
pub use recorded::find_violation;
pub(crate) use recorded::{describe_recorded, read_event};
pub use set::Set;
pub use transactions::{TransactionShape, Transactions};
pub use typed::{Turn, Workload};
pub use unique_ids::UniqueIds;

use crate::scenario::{WorkloadSpec, did_you_mean};
use options::Options;
use serde_json::{Map, Value};
use splitbrain_core::{Outcome, Rng};
use std::collections::BTreeMap;
use typed::AnyWorkload;

/// A workload that can be generated.
struct Row {
    name: &'static str,
    /// Its special operations. [`MIX`] must contain them.
    mix: &'static [&'static str],
    create: Create,
}

type Create = fn(&mut Options<'_>, &WorkloadSpec) -> Result<Box<dyn AnyWorkload>, String>;

const TABLE: &[Row] = &[
    Row { name: "key-value", mix: key_value::MIX, create: key_value::create },
    Row { name: "set", mix: set::MIX, create: set::create },
    Row { name: "lock", mix: &[], create: lock::create },
    Row { name: "list-append", mix: &[], create: transactions::lists },
    Row { name: "rw-register", mix: &[], create: transactions::registers },
    Row { name: "bank", mix: &[], create: bank::create },
    Row { name: "queue", mix: &[], create: queue::create },
    Row { name: "counter", mix: &[], create: counter::create },
    Row { name: "unique-ids", mix: &[], create: unique_ids::create },
];

/// The names of the workloads that can be generated.
pub(crate) const NAMES: &[&str] = &{
    let mut names = [""; TABLE.len()];
    let mut row = 0;
    while row < names.len() {
        names[row] = TABLE[row].name;
        row += 1;
    }
    names
};

/// The special operations of all workloads, with their descriptions.
pub(crate) const SPECIAL_OPERATIONS: [(&str, &str); 3] = [
    (key_value::COMPARE_AND_SET, "For `key-value`: writes a key if it has the expected value."),
    (key_value::DELETE, "For `key-value`: deletes a key."),
    (set::READ, "For `set`: reads all elements, also before the end of the run."),
];

/// Their names.
pub(crate) const MIX: &[&str] = &match SPECIAL_OPERATIONS {
    [(first, _), (second, _), (third, _)] => [first, second, third],
};

/// Draws the operations of one run, and reads their answers.
#[derive(Clone, Debug)]
pub struct Generator {
    name: &'static str,
    workload: Box<dyn AnyWorkload>,
    /// The last operation of each client with its answer, if it has succeeded.
    previous: BTreeMap<usize, (Value, Value)>,
}

impl Generator {
    /// Creates the generator of a workload. `name` is for errors.
    pub fn of(name: &'static str, workload: impl Workload) -> Generator {
        Generator { name, workload: typed::boxed(workload), previous: BTreeMap::new() }
    }

    /// Creates the workload with this name. `options` are its own, such as `accounts` of `bank`.
    ///
    /// # Errors
    /// If the name is unknown, or an option or a special operation does not fit the workload.
    pub(crate) fn new(
        name: &str,
        options: &Map<String, Value>,
        spec: &WorkloadSpec,
    ) -> Result<Generator, String> {
        let row = TABLE.iter().find(|row| row.name == name);
        let row = row.ok_or_else(|| unknown("workload", name, NAMES))?;
        if let Some(special) = spec.mix.names().find(|special| !row.mix.contains(special)) {
            let expected = match row.mix {
                [] => "it has no special operations".to_owned(),
                names => format!("expected {}", one_of(names)),
            };
            let special = special.escape_debug();
            return Err(format!("workload.mix: the model `{name}` has no `{special}`: {expected}"));
        }
        let mut options = Options::new(row.name, options);
        let workload = (row.create)(&mut options, spec)?;
        options.finish()?;
        Ok(Generator { name: row.name, workload, previous: BTreeMap::new() })
    }

    /// Draws the next operation of a client. `nth` is unique in the run.
    pub fn draw(&mut self, client: usize, nth: u64, rng: &mut Rng) -> Value {
        let previous = self.previous.get(&client).map(|(op, answer)| (op, answer));
        self.workload.draw(client, nth, previous, rng)
    }

    /// Tells how an operation of a client has ended. Later draws can depend on this.
    pub fn end(&mut self, client: usize, op: Value, outcome: Outcome<Value>) {
        self.workload.observe(client, &op, &outcome);
        match outcome {
            Outcome::Ok(answer) => self.previous.insert(client, (op, answer)),
            Outcome::Fail(_) | Outcome::Info => self.previous.remove(&client),
        };
    }

    /// Returns the reads that show after the faults what the system has kept. Each is listed once,
    /// and can run any number of times. `started` are the operations of the run, because a
    /// scripted run never calls [`Generator::draw`].
    pub fn final_operations(&self, started: &[Value]) -> Vec<Value> {
        self.workload.final_operations(started)
    }

    /// Returns whether a final operation must run again at once after this answer.
    pub(crate) fn repeats_final(&self, op: &Value, answer: &Value) -> bool {
        self.workload.repeats_final(op, answer)
    }

    /// Checks an operation of a replay file.
    ///
    /// # Errors
    /// If this workload has no such operation.
    pub fn check_operation(&self, op: &Value) -> Result<(), String> {
        let checked = self.workload.check_operation(op);
        checked.map_err(|problem| format!("not an operation of `{}`: {problem}", self.name))
    }

    /// Returns the line that a client reads, without a line end. Unlike in the text of a [`Value`],
    /// the fields have the documented order. Clients that are shell scripts can depend on it.
    pub(crate) fn line(&self, op: &Value) -> String {
        self.workload.line(op)
    }

    /// Reads the line that a client prints.
    ///
    /// # Errors
    /// What is wrong with the line, and which lines are expected for this operation.
    pub(crate) fn read_answer(&self, op: &Value, line: &str) -> Result<Outcome<Value>, String> {
        self.workload.read_answer(op, line)
    }

    /// Reads the answer of a successful operation from the fields of its line.
    ///
    /// # Errors
    /// What is wrong with the fields.
    pub fn read_fields(&self, op: &Value, fields: Map<String, Value>) -> Result<Value, String> {
        self.workload.read_fields(op, &Fields(fields))
    }

    /// The model of `splitbrain check` that judges the histories of this workload, if there is one.
    pub fn model(&self) -> Option<&'static str> {
        self.workload.model()
    }

    /// Describes an operation for a report: `Put(k1, 7)`.
    pub(crate) fn describe(&self, op: &Value) -> String {
        self.workload.describe(op)
    }

    /// Describes an answer for a report: `Value(7)`.
    pub(crate) fn describe_answer(&self, op: &Value, answer: &Value) -> String {
        self.workload.describe_answer(op, answer)
    }

    /// Returns the checker for the histories of this workload. By default, it checks the strictest
    /// level.
    ///
    /// # Errors
    /// If the workload does not have this level.
    pub(crate) fn checker(&self, level: Option<&str>) -> Result<Checker, String> {
        Checker::of_workload(self.name, self.workload.clone(), level)
    }
}

/// Returns the error for a name that is not one of `names`. `what` is the kind of name.
fn unknown(what: &str, typed: &str, names: &[&str]) -> String {
    let hint = did_you_mean(typed, names.iter().copied());
    let hint = if hint.is_empty() { format!(": expected {}", one_of(names)) } else { hint };
    format!("unknown {what} `{}`{hint}", typed.escape_debug())
}

/// Lists names for an error: `` `a`, `b` or `c` ``.
fn one_of(names: &[&str]) -> String {
    match names.split_last() {
        None => "nothing".to_owned(),
        Some((last, [])) => format!("`{last}`"),
        Some((last, others)) => format!("`{}` or `{last}`", others.join("`, `")),
    }
}
