//! The transactions of all clients as plain data, for the checkers.
//!
//! An importer creates a [`History`] from a file, for example from Jepsen's `:txn` operations with
//! the steps `[:append k v]`, `[:r k v]` and `[:w k v]`. Names are interned and all steps are in
//! two flat arrays, so a million transactions need only a few allocations.

use rustc_hash::FxHashMap;
use serde::{Deserialize, Serialize};
use splitbrain_history::history::{HistoryError, Pairing, Point, ProcessId, What};
use std::fmt;
use std::sync::Arc;

/// The name of a key or of a value, for example `3` or `x`. In JSON it is a number or a string.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(untagged)]
pub enum Name {
    /// An integer.
    Number(i64),
    /// Any other name, as text.
    Text(Arc<str>),
}

impl From<i64> for Name {
    fn from(number: i64) -> Self {
        Name::Number(number)
    }
}

impl From<&str> for Name {
    fn from(text: &str) -> Self {
        Name::Text(text.into())
    }
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Name::Number(number) => number.fmt(f),
            Name::Text(text) => f.write_str(text),
        }
    }
}

/// A key. The number is the index of its name, see [`History::key`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Key(pub u32);

/// A value of a register, or an element of a list. The number is the index of its name, see
/// [`History::value`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Value(pub u32);

/// The elements of a list that was read, see [`History::list`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct List {
    start: u32,
    end: u32,
}

/// The result of reading a register.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Seen {
    /// There is no answer.
    Unknown,
    /// The register had no value yet.
    Nothing,
    /// The register had this value.
    Value(Value),
}

/// A step of a transaction, which Elle calls a micro-operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Micro {
    /// Appends an element to a list. Lists are empty at first.
    Append {
        /// The list.
        key: Key,
        /// The new element.
        element: Value,
    },
    /// Reads a list.
    ReadList {
        /// The list.
        key: Key,
        /// The elements, if there is an answer.
        elements: Option<List>,
    },
    /// Writes a register.
    Write {
        /// The register.
        key: Key,
        /// The new value.
        value: Value,
    },
    /// Reads a register.
    Read {
        /// The register.
        key: Key,
        /// The result.
        seen: Seen,
    },
}

impl Micro {
    /// Returns the key of this step.
    pub fn key(&self) -> Key {
        match self {
            Micro::Append { key, .. }
            | Micro::ReadList { key, .. }
            | Micro::Write { key, .. }
            | Micro::Read { key, .. } => *key,
        }
    }
}

/// The outcome of a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Status {
    /// The transaction committed.
    Ok,
    /// The transaction was aborted. Its writes must never be visible.
    Fail,
    /// Unknown. The transaction may have committed, may still commit, or may never do so.
    Info,
}

/// A transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Transaction {
    /// The client that invoked it.
    pub process: ProcessId,
    /// The invocation.
    pub invoked: Point,
    /// The completion. `None` if the transaction is still open at the end of the history.
    pub completed: Option<Point>,
    /// The outcome.
    pub status: Status,
    /// The range of its steps, see [`History::micros`].
    steps: (u32, u32),
}

/// Transactions in order of their invocations.
#[derive(Clone, Debug, Default)]
pub struct History {
    keys: Interner,
    values: Interner,
    transactions: Vec<Transaction>,
    micros: Vec<Micro>,
    elements: Vec<Value>,
    pairing: Pairing,
    events: usize,
}

impl History {
    /// Creates an empty history.
    pub fn new() -> Self {
        History::default()
    }

    /// Returns the key with this name.
    pub fn key(&mut self, name: impl Into<Name>) -> Key {
        Key(self.keys.intern(name.into()))
    }

    /// Returns the value with this name.
    pub fn value(&mut self, name: impl Into<Name>) -> Value {
        Value(self.values.intern(name.into()))
    }

    /// Stores the elements of a list that was read.
    pub fn list(&mut self, elements: impl IntoIterator<Item = Value>) -> List {
        let start = self.elements.len() as u32;
        self.elements.extend(elements);
        List { start, end: self.elements.len() as u32 }
    }

    /// Appends an invocation of a transaction. Its reads have no results yet ([`Seen::Unknown`], no
    /// elements).
    ///
    /// # Errors
    /// If the process has an open transaction, or one of unknown outcome.
    pub fn invoke(
        &mut self,
        time_ns: u64,
        process: ProcessId,
        steps: &[Micro],
    ) -> Result<(), HistoryError> {
        let at = self.next_point(time_ns);
        self.pairing.next::<(), ()>(at.event, process, &What::Invoke(()))?;
        self.events += 1;
        let steps = self.store(steps);
        self.transactions.push(Transaction {
            process,
            invoked: at,
            completed: None,
            status: Status::Info,
            steps,
        });
        Ok(())
    }

    /// Appends an event: the open transaction of `process` committed with these steps and results.
    ///
    /// # Errors
    /// If the process has no transaction open.
    pub fn ok(
        &mut self,
        time_ns: u64,
        process: ProcessId,
        steps: &[Micro],
    ) -> Result<(), HistoryError> {
        let index = self.end(time_ns, process, &What::Ok(()), Status::Ok)?;
        let (start, end) = self.transactions[index].steps;
        let place = start as usize..end as usize;
        if place.len() == steps.len() {
            self.micros[place].copy_from_slice(steps);
        } else {
            self.transactions[index].steps = self.store(steps);
        }
        Ok(())
    }

    /// Appends an event: the open transaction of `process` was aborted.
    ///
    /// # Errors
    /// If the process has no transaction open.
    pub fn fail(&mut self, time_ns: u64, process: ProcessId) -> Result<(), HistoryError> {
        self.end(time_ns, process, &What::Fail, Status::Fail)?;
        Ok(())
    }

    /// Appends an event: the outcome of the open transaction of `process` is unknown. The process
    /// must not invoke another one.
    ///
    /// # Errors
    /// If the process has no transaction open.
    pub fn info(&mut self, time_ns: u64, process: ProcessId) -> Result<(), HistoryError> {
        self.end(time_ns, process, &What::Info, Status::Info)?;
        Ok(())
    }

    fn end(
        &mut self,
        time_ns: u64,
        process: ProcessId,
        what: &What<(), ()>,
        status: Status,
    ) -> Result<usize, HistoryError> {
        let at = self.next_point(time_ns);
        let index = self.pairing.next(at.event, process, what)?;
        self.events += 1;
        let transaction = &mut self.transactions[index];
        transaction.completed = Some(at);
        transaction.status = status;
        Ok(index)
    }

    fn next_point(&self, time_ns: u64) -> Point {
        Point { event: self.events, time_ns }
    }

    fn store(&mut self, steps: &[Micro]) -> (u32, u32) {
        let start = self.micros.len() as u32;
        self.micros.extend_from_slice(steps);
        (start, self.micros.len() as u32)
    }

    /// Returns all transactions in order of their invocations.
    pub fn transactions(&self) -> &[Transaction] {
        &self.transactions
    }

    /// Returns the steps of a transaction in their order. Steps of a committed transaction have
    /// results.
    pub fn micros(&self, transaction: &Transaction) -> &[Micro] {
        let (start, end) = transaction.steps;
        &self.micros[start as usize..end as usize]
    }

    /// Returns the elements of a list in their order.
    pub fn elements(&self, list: List) -> &[Value] {
        &self.elements[list.start as usize..list.end as usize]
    }

    /// Returns the name of a key.
    pub fn key_name(&self, key: Key) -> &Name {
        &self.keys.names[key.0 as usize]
    }

    /// Returns the name of a value.
    pub fn value_name(&self, value: Value) -> &Name {
        &self.values.names[value.0 as usize]
    }

    /// Returns the names of a key and a value.
    pub(crate) fn names(&self, key: Key, value: Value) -> (String, String) {
        (self.key_name(key).to_string(), self.value_name(value).to_string())
    }

    /// Returns whether the first step is on a list.
    pub(crate) fn has_lists(&self) -> bool {
        let mut micros = self.transactions.iter().flat_map(|one| self.micros(one));
        matches!(micros.next(), Some(Micro::Append { .. } | Micro::ReadList { .. }))
    }

    /// Returns the number of keys. Keys are numbered from 0.
    pub fn key_count(&self) -> usize {
        self.keys.names.len()
    }

    /// Returns the number of values. Values are numbered from 0.
    pub fn value_count(&self) -> usize {
        self.values.names.len()
    }

    /// Returns the number of invocations and completions.
    pub fn event_count(&self) -> usize {
        self.events
    }

    /// Describes a step: `append x 3`, `read x -> [1 2]`, `write x 1`, `read x -> nothing`.
    pub fn micro_words(&self, micro: &Micro) -> String {
        let key = self.key_name(micro.key());
        match *micro {
            Micro::Append { element, .. } => format!("append {key} {}", self.value_name(element)),
            Micro::ReadList { elements: None, .. } => format!("read {key}"),
            Micro::ReadList { elements: Some(list), .. } => {
                format!("read {key} -> {}", self.list_words(self.elements(list)))
            }
            Micro::Write { value, .. } => format!("write {key} {}", self.value_name(value)),
            Micro::Read { seen, .. } => match seen {
                Seen::Unknown => format!("read {key}"),
                Seen::Nothing => format!("read {key} -> nothing"),
                Seen::Value(value) => format!("read {key} -> {}", self.value_name(value)),
            },
        }
    }

    /// Describes a list: `[1 2 3]`. Of a long list, it shows only the end.
    pub fn list_words(&self, elements: &[Value]) -> String {
        const SHOWN_MAX: usize = 12;
        let left_out = elements.len().saturating_sub(SHOWN_MAX);
        let mut words: Vec<String> = Vec::new();
        if left_out > 0 {
            words.push(format!("({left_out} more)"));
        }
        let shown = elements[left_out..].iter();
        words.extend(shown.map(|value| self.value_name(*value).to_string()));
        format!("[{}]", words.join(" "))
    }
}

/// Numbers names in order of their first use.
#[derive(Clone, Debug, Default)]
struct Interner {
    numbers: FxHashMap<i64, u32>,
    texts: FxHashMap<Arc<str>, u32>,
    names: Vec<Name>,
}

impl Interner {
    fn intern(&mut self, name: Name) -> u32 {
        let next = self.names.len() as u32;
        let index = match &name {
            Name::Number(number) => *self.numbers.entry(*number).or_insert(next),
            Name::Text(text) => match self.texts.get(text) {
                Some(index) => *index,
                None => *self.texts.entry(text.clone()).or_insert(next),
            },
        };
        if index == next {
            self.names.push(name);
        }
        index
    }
}
