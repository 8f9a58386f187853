//! A key-value store or a register with an initial value.
//!
//! If an initial value is given, histories of registers, strings and key-value stores are all
//! converted for this model, so that the search is compiled only once for them.

use super::key_value::{Key, KeyValue, Op, Ret, Value};
use super::{cas_register, cell, register, strings};
use crate::{Effect, Footprint, History, HistoryError, Model, Outcome, What};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The model: a [`KeyValue`] store in which every key has the same initial value.
#[derive(Clone, Debug, Default)]
pub struct Started {
    /// The initial value. If it is the empty string, the store also returns it for absent keys.
    pub initial: Option<Value>,
}

/// An operation or an answer that can be converted into an operation or an answer of [`KeyValue`].
/// A *cell* is a register or a key, with its value.
pub trait OnCells {
    /// The type after the conversion.
    type Cell;
    /// Converts the operation or the answer.
    fn cell(&self) -> Self::Cell;
}

/// Converts an operation on a register.
fn register_op(action: cell::Action<'_, i64>) -> Op {
    let (key, text) = ("value".into(), |number: &i64| number.to_string().into());
    match action {
        cell::Action::Read => Op::Get { key },
        cell::Action::Write(value) => Op::Put { key, value: text(value) },
        cell::Action::Delete => Op::Delete { key },
        cell::Action::CompareAndSet { expected, value } => {
            Op::CompareAndSet { key, expected: expected.map(text), value: text(value) }
        }
    }
}

/// Converts an answer of a register.
fn register_ret(answer: cell::Answer<'_, i64>) -> Ret {
    match answer {
        cell::Answer::Value(value) => Ret::Value(value.map(|number| number.to_string().into())),
        cell::Answer::Written => Ret::Written,
        cell::Answer::Deleted(existed) => Ret::Deleted(existed),
        cell::Answer::Swapped(swapped) => Ret::Swapped(swapped),
    }
}

impl OnCells for register::Op {
    type Cell = Op;
    fn cell(&self) -> Op {
        register_op(self.action())
    }
}

impl OnCells for register::Ret {
    type Cell = Ret;
    fn cell(&self) -> Ret {
        register_ret(self.answer())
    }
}

impl OnCells for cas_register::Op {
    type Cell = Op;
    fn cell(&self) -> Op {
        register_op(self.action())
    }
}

impl OnCells for cas_register::Ret {
    type Cell = Ret;
    fn cell(&self) -> Ret {
        register_ret(self.answer())
    }
}

impl OnCells for Op {
    type Cell = Op;
    fn cell(&self) -> Op {
        self.clone()
    }
}

impl OnCells for Ret {
    type Cell = Ret;
    fn cell(&self) -> Ret {
        self.clone()
    }
}

impl OnCells for strings::Op {
    type Cell = Op;
    fn cell(&self) -> Op {
        match self.clone() {
            strings::Op::Get { key } => Op::Get { key },
            strings::Op::Put { key, value } => Op::Put { key, value },
            strings::Op::Append { key, value } => Op::Append { key, value },
        }
    }
}

impl OnCells for strings::Ret {
    type Cell = Ret;
    fn cell(&self) -> Ret {
        match self {
            strings::Ret::Value(value) => Ret::Value(Some(value.clone())),
            strings::Ret::Written => Ret::Written,
        }
    }
}

/// Converts a history into one of a key-value store.
pub fn cells<O, R>(history: &History<O, R>) -> History<Op, Ret>
where
    O: OnCells<Cell = Op>,
    R: OnCells<Cell = Ret>,
{
    let mut cells = History::new();
    for event in history.events() {
        let what = match &event.what {
            What::Invoke(op) => What::Invoke(op.cell()),
            What::Ok(ret) => What::Ok(ret.cell()),
            What::Fail => What::Fail,
            What::Info => What::Info,
        };
        cells.push(crate::Event { time_ns: event.time_ns, process: event.process, what });
    }
    cells
}

/// The operations on one key, with its possible initial values.
#[derive(Debug)]
pub struct Part {
    /// The key.
    pub key: Key,
    /// The operations on this key.
    pub history: History<Op, Ret>,
    /// The index of each operation in the whole history.
    pub places: Vec<usize>,
    /// The possible initial values. If they are complete and the history has a legal order, it also
    /// has a legal order that starts with one of these values.
    pub candidates: Vec<Option<Value>>,
    /// Whether the candidates are complete. If not, there were more than `CANDIDATES_MAX`.
    pub is_complete: bool,
}

/// The maximum number of initial values that are tried for a key.
const CANDIDATES_MAX: usize = 64;

/// Splits the history by key, for a store with unknown initial values.
///
/// # Errors
/// If the events of the history contradict each other.
pub fn parts(history: &History<Op, Ret>) -> Result<Vec<Part>, HistoryError> {
    let operations = history.operations()?;
    let mut parts: BTreeMap<&Key, Part> = BTreeMap::new();
    let mut event_keys = vec![None; history.len()];
    for operation in &operations {
        let completed = operation.completed.map(|point| point.event);
        for event in completed.into_iter().chain([operation.invoked.event]) {
            event_keys[event] = Some(operation.op.key());
        }
    }
    // The number of invocations so far: the index of the next operation.
    let mut invoked = 0;
    for (event, key) in history.events().iter().zip(event_keys) {
        let Some(key) = key else {
            continue;
        };
        let part = parts.entry(key).or_insert_with(|| Part {
            key: Arc::clone(key),
            history: History::new(),
            places: Vec::new(),
            candidates: Vec::new(),
            is_complete: false,
        });
        if matches!(event.what, What::Invoke(_)) {
            part.places.push(invoked);
            invoked += 1;
        }
        part.history.push(event.clone());
    }
    let mut parts: Vec<Part> = parts.into_values().collect();
    for part in &mut parts {
        (part.candidates, part.is_complete) = candidates(&part.history)?;
    }
    Ok(parts)
}

/// Returns the value before an operation, if it follows from the operation: the result of a read,
/// or the expected value of a compare-and-set.
#[expect(clippy::option_option, reason = "the outer option: whether anything follows")]
fn value_before<'a>(op: &'a Op, outcome: Outcome<&'a Ret>) -> Option<Option<&'a Value>> {
    match (op, outcome) {
        (_, Outcome::Ok(Ret::Value(value))) => Some(value.as_ref()),
        (Op::CompareAndSet { expected, .. }, Outcome::Ok(Ret::Swapped(true)) | Outcome::Info) => {
            Some(expected.as_ref())
        }
        _ => None,
    }
}

/// Returns the possible initial values of a key, and whether they are complete.
fn candidates(history: &History<Op, Ret>) -> Result<(Vec<Option<Value>>, bool), HistoryError> {
    let operations = history.operations()?;
    let appended = operations.iter().filter_map(|operation| match operation.op {
        Op::Append { value, .. } => Some(&**value),
        _ => None,
    });
    let appended: BTreeSet<&str> = appended.collect();
    let has_appends = !appended.is_empty();
    // The first invocation that writes each value.
    let mut written: BTreeMap<Option<&Value>, usize> = BTreeMap::new();
    for operation in &operations {
        let value = match operation.op {
            Op::Put { value, .. } | Op::CompareAndSet { value, .. } => Some(value),
            Op::Delete { .. } => None,
            Op::Get { .. } | Op::Append { .. } => continue,
        };
        written.entry(value).or_insert(operation.invoked.event);
    }
    let is_written = |value, before| written.get(&value).is_some_and(|invoked| *invoked < before);
    let mut candidates = Vec::new();
    let mut is_complete = true;
    'operations: for operation in &operations {
        let Some(value) = value_before(operation.op, operation.outcome) else {
            continue;
        };
        if let (false, Some(completed), Outcome::Ok(_)) =
            (has_appends, operation.completed, operation.outcome)
            && !is_written(value, completed.event)
        {
            // No earlier operation has written this value, so the key had it at the start.
            return Ok((vec![value.cloned()], true));
        }
        // The value may consist of the initial value and of values that were appended. So a prefix
        // of the value is a candidate if an appended value may start directly after this prefix.
        let prefixes = value.filter(|_| has_appends).into_iter().flat_map(|value| {
            let ends = value.char_indices().map(|(end, _)| end);
            let ends = ends.filter(|end| starts_with_any(&value[*end..], &appended));
            ends.map(|end| Some(Value::from(&value[..end])))
        });
        for candidate in prefixes.chain([value.cloned()]) {
            if candidates.contains(&candidate) {
                continue;
            }
            if candidates.len() == CANDIDATES_MAX {
                is_complete = false;
                break 'operations;
            }
            candidates.push(candidate);
        }
    }
    if !candidates.contains(&None) {
        candidates.insert(0, None);
    }
    Ok((candidates, is_complete))
}

/// Returns whether the text starts with one of the values.
fn starts_with_any(text: &str, values: &BTreeSet<&str>) -> bool {
    // If the text starts with a value `v`, then `v` is not greater than the text, and all values
    // between `v` and the text start with `v`. So the loop takes the greatest value that is not
    // greater than the text. If the text does not start with this value, the loop cuts the text to
    // the part that both have in common. This part still starts with `v`.
    let mut text = text;
    while let Some(value) = values.range(..=text).next_back() {
        if text.starts_with(value) {
            return true;
        }
        let common = text.char_indices().zip(value.chars()).find(|((_, a), b)| a != b);
        text = &text[..common.map_or(text.len().min(value.len()), |((end, _), _)| end)];
    }
    false
}

impl Started {
    /// Returns whether the store returns the empty string for absent keys.
    fn hides_absent_keys(&self) -> bool {
        self.initial.as_deref() == Some("")
    }
}

impl Model for Started {
    type Op = Op;
    type Ret = Ret;
    type State = Option<Value>;
    type Key = Key;

    fn initial(&self) -> Option<Value> {
        self.initial.clone()
    }

    fn footprint<'a>(&self, op: &'a Op) -> Footprint<'a, Key> {
        KeyValue.footprint(op)
    }

    fn step(&self, state: &Option<Value>, op: &Op, ret: Option<&Ret>) -> Option<Option<Value>> {
        let after = KeyValue.step(state, op, ret);
        if !self.hides_absent_keys() {
            return after;
        }
        // A key with the initial value, the empty string, may also be absent. So an answer is legal
        // if it is legal for the empty string or for an absent key.
        let is_missing = *state == self.initial;
        let may_create = matches!((op, ret), (Op::CompareAndSet { expected: None, .. }, None));
        let after = after.filter(|_| !(is_missing && may_create));
        let after = after.or_else(|| is_missing.then(|| KeyValue.step(&None, op, ret)).flatten());
        after.map(|after| after.or_else(|| self.initial.clone()))
    }

    fn is_read_only(&self, op: &Op, ret: Option<&Ret>) -> bool {
        KeyValue.is_read_only(op, ret)
    }

    fn effect(&self, op: &Op) -> Effect<Option<Value>> {
        KeyValue.effect(op)
    }

    fn state_after(&self, op: &Op, ret: Option<&Ret>) -> Option<Option<Value>> {
        let after = KeyValue.state_after(op, ret)?;
        Some(after.or_else(|| self.initial.clone().filter(|_| self.hides_absent_keys())))
    }

    fn can_grow(&self, state: &Option<Value>, op: &Op, ret: &Ret) -> bool {
        self.hides_absent_keys() || KeyValue.can_grow(state, op, ret)
    }

    fn heap_bytes(&self, state: &Option<Value>) -> usize {
        KeyValue.heap_bytes(state)
    }

    fn describe(&self, op: &Op, ret: Option<&Ret>) -> String {
        KeyValue.describe(op, ret)
    }

    fn needs(&self, op: &Op, ret: &Ret) -> String {
        KeyValue.needs(op, ret)
    }

    fn describe_state(&self, key: Option<&Key>, state: &Option<Value>) -> String {
        KeyValue.describe_state(key, state)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::generate::serial;
    use crate::{Budget, Verdict, check};

    fn get(value: Option<&str>) -> (Op, Ret) {
        (Op::Get { key: "x".into() }, Ret::Value(value.map(Value::from)))
    }

    #[test]
    fn a_key_has_its_initial_value_until_it_is_overwritten() {
        let put = (Op::Put { key: "x".into(), value: "2".into() }, Ret::Written);
        let history = serial([get(Some("1")), put, get(Some("2"))]);
        let started = Started { initial: Some("1".into()) };
        let verdict = |model: &Started| check(model, &history, Budget::default()).unwrap();
        assert_eq!(verdict(&started), Verdict::Valid);
        assert!(matches!(verdict(&Started::default()), Verdict::Invalid(_)));
        let parts = parts(&history).unwrap();
        assert_eq!(parts[0].candidates, [Some("1".into())]);
    }

    #[test]
    fn candidates_end_where_an_appended_value_starts() {
        let append =
            |text: &str| (Op::Append { key: "x".into(), value: text.into() }, Ret::Written);
        let history = serial([append("ab"), append("c"), get(Some("long start, abc"))]);
        let part = parts(&history).unwrap().remove(0);
        let start = |text: &str| Some(Value::from(text));
        let expected =
            [None, start("long start, "), start("long start, ab"), start("long start, abc")];
        assert_eq!(part.candidates, expected);
        assert!(part.is_complete);
        let text = "a".repeat(100);
        let history = serial([append("a"), get(Some(&text))]);
        assert!(!parts(&history).unwrap()[0].is_complete);
    }

    #[test]
    fn an_absent_key_can_be_read_as_the_empty_string() {
        let delete = |existed| (Op::Delete { key: "x".into() }, Ret::Deleted(existed));
        let put = (Op::Put { key: "x".into(), value: "2".into() }, Ret::Written);
        let history =
            serial([delete(false), get(Some("")), put, delete(true), get(Some("")), get(None)]);
        let started = Started { initial: Some("".into()) };
        let verdict = check(&started, &history, Budget::default()).unwrap();
        assert_eq!(verdict, Verdict::Valid);
    }
}
