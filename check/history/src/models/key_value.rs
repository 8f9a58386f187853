//! A key-value store: get, put, append, delete and compare-and-set. Keys and values are strings.
//! Every key is absent at first.
//!
//! In JSON: `{"f":"get","key":"x"}` has the answer `{"value":"1"}` or `{"value":null}`;
//! `{"f":"put","key":"x","value":"1"}` has the answer `{}`, and so has
//! `{"f":"append","key":"x","value":"1"}`; `{"f":"delete","key":"x"}` has the answer
//! `{"deleted":true}`, or `false` if the key was absent;
//! `{"f":"compare_and_set","key":"x","expected":"1","value":"2"}` has the answer
//! `{"swapped":true}`, where `"expected":null` expects the key to be absent.

use super::cell::{self, Action, Answer, AnswerForm};
use crate::monitors::{self, Datum, Object};
use crate::{Effect, Footprint, Model};
use serde::{Deserialize, Serialize};
use std::sync::Arc;

/// The name of a key.
pub type Key = Arc<str>;
/// The value of a key.
pub type Value = Arc<str>;

/// The model; see the [module](self).
#[derive(Clone, Copy, Debug, Default)]
pub struct KeyValue;

/// An operation on one key.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(tag = "f", rename_all = "snake_case", deny_unknown_fields)]
pub enum Op {
    /// Reads a key.
    Get {
        /// The key.
        key: Key,
    },
    /// Writes a key.
    Put {
        /// The key.
        key: Key,
        /// The new value.
        value: Value,
    },
    /// Adds a text at the end of the value. An absent key gets this text as its value.
    Append {
        /// The key.
        key: Key,
        /// The text.
        value: Value,
    },
    /// Removes a key.
    Delete {
        /// The key.
        key: Key,
    },
    /// Writes a key if it has the expected value.
    CompareAndSet {
        /// The key.
        key: Key,
        /// The expected value. `None` if the key must be absent.
        #[serde(deserialize_with = "Option::deserialize")]
        expected: Option<Value>,
        /// The new value.
        value: Value,
    },
}

/// The answer to an operation.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(try_from = "AnswerForm<Value>", into = "AnswerForm<Value>")]
pub enum Ret {
    /// The answer to [`Op::Get`]: the value, or `None` if the key was absent.
    Value(Option<Value>),
    /// The answer to [`Op::Put`] and [`Op::Append`], and to [`Op::Delete`] if the system does not
    /// tell whether the key existed.
    Written,
    /// The answer to [`Op::Delete`]: whether the key existed.
    Deleted(bool),
    /// The answer to [`Op::CompareAndSet`]: whether the key had the expected value and was written.
    Swapped(bool),
}

impl Op {
    /// Returns the key of the operation.
    pub fn key(&self) -> &Key {
        match self {
            Op::Get { key }
            | Op::Put { key, .. }
            | Op::Append { key, .. }
            | Op::Delete { key }
            | Op::CompareAndSet { key, .. } => key,
        }
    }

    /// Converts the operation into one of the [common operations](Action) on a value. Append is not
    /// one of them.
    fn action(&self) -> Option<Action<'_, Value>> {
        Some(match self {
            Op::Append { .. } => return None,
            Op::Get { .. } => Action::Read,
            Op::Put { value, .. } => Action::Write(value),
            Op::Delete { .. } => Action::Delete,
            Op::CompareAndSet { expected, value, .. } => {
                Action::CompareAndSet { expected: expected.as_ref(), value }
            }
        })
    }
}

impl Ret {
    fn answer(&self) -> Answer<'_, Value> {
        match self {
            Ret::Value(value) => Answer::Value(value.as_ref()),
            Ret::Written => Answer::Written,
            Ret::Deleted(existed) => Answer::Deleted(*existed),
            Ret::Swapped(swapped) => Answer::Swapped(*swapped),
        }
    }
}

impl From<Ret> for AnswerForm<Value> {
    fn from(ret: Ret) -> Self {
        ret.answer().into()
    }
}

impl TryFrom<AnswerForm<Value>> for Ret {
    type Error = &'static str;

    fn try_from(form: AnswerForm<Value>) -> Result<Self, Self::Error> {
        match (form.value, form.deleted, form.swapped) {
            (Some(value), None, None) => Ok(Ret::Value(value)),
            (None, None, None) => Ok(Ret::Written),
            (None, Some(existed), None) => Ok(Ret::Deleted(existed)),
            (None, None, Some(swapped)) => Ok(Ret::Swapped(swapped)),
            _ => Err("expected at most one of `value`, `deleted` and `swapped`"),
        }
    }
}

impl Model for KeyValue {
    type Op = Op;
    type Ret = Ret;
    type State = Option<Value>;
    type Key = Key;

    fn initial(&self) -> Option<Value> {
        None
    }

    fn footprint<'a>(&self, op: &'a Op) -> Footprint<'a, Key> {
        Footprint::Key(op.key())
    }

    fn step(&self, state: &Option<Value>, op: &Op, ret: Option<&Ret>) -> Option<Option<Value>> {
        if let Some(action) = op.action() {
            return cell::step(state, action, ret.map(Ret::answer));
        }
        match (op, ret) {
            (Op::Append { value, .. }, None | Some(Ret::Written)) => Some(Some(match state {
                Some(before) => [&**before, &**value].concat().into(),
                None => value.clone(),
            })),
            _ => None,
        }
    }

    fn effect(&self, op: &Op) -> Effect<Option<Value>> {
        match op {
            Op::Put { value, .. } => Effect::Overwrites(Some(value.clone())),
            Op::Append { .. } => Effect::Builds,
            Op::Get { .. } | Op::Delete { .. } | Op::CompareAndSet { .. } => Effect::Other,
        }
    }

    fn state_after(&self, op: &Op, ret: Option<&Ret>) -> Option<Option<Value>> {
        cell::state_after(op.action()?, ret.map(Ret::answer))
    }

    fn can_grow(&self, state: &Option<Value>, op: &Op, ret: &Ret) -> bool {
        match (state, op, ret) {
            (Some(now), Op::Get { .. }, Ret::Value(seen)) => {
                seen.as_ref().is_some_and(|seen| seen.starts_with(&**now))
            }
            _ => true,
        }
    }

    fn heap_bytes(&self, state: &Option<Value>) -> usize {
        state.as_ref().map_or(0, |value| value.len())
    }

    fn is_read_only(&self, op: &Op, ret: Option<&Ret>) -> bool {
        op.action().is_some_and(|action| cell::is_read_only(action, ret.map(Ret::answer)))
    }

    fn object(&self) -> Option<Object> {
        Some(Object::Register)
    }

    fn action<'a>(&self, op: &'a Op, ret: Option<&'a Ret>) -> Option<monitors::Action<'a>> {
        cell::monitored(op.action()?, ret.map(Ret::answer), |value| Datum::Text(value))
    }

    fn describe(&self, op: &Op, ret: Option<&Ret>) -> String {
        let answer = cell::describe_answer(ret.map(Ret::answer));
        match op {
            Op::Get { key } => format!("get {key}{answer}"),
            Op::Put { key, value } => format!("put {key} = {value}{answer}"),
            Op::Append { key, value } => format!("append {value} to {key}{answer}"),
            Op::Delete { key } => format!("delete {key}{answer}"),
            Op::CompareAndSet { key, expected, value } => {
                let expected = cell::or_absent(expected.as_ref());
                format!("compare-and-set {key} from {expected} to {value}{answer}")
            }
        }
    }

    fn needs(&self, op: &Op, ret: &Ret) -> String {
        match op.action() {
            Some(action) => cell::needs(op.key(), action, ret.answer()),
            None => "another kind of answer".to_owned(),
        }
    }

    fn describe_state(&self, key: Option<&Key>, state: &Option<Value>) -> String {
        cell::describe_state(&key.map_or("", |key| key), state.as_ref())
    }
}
