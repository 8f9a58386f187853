//! A key-value store without absent keys: get, put and append. Every value is the empty string at
//! first.
//!
//! Porcupine's key-value histories use this store. They come from test programs of the course MIT
//! 6.824.
//!
//! In JSON: `{"f":"get","key":"x"}` has the answer `{"value":"1"}`;
//! `{"f":"put","key":"x","value":"1"}` and `{"f":"append","key":"x","value":"2"}` have the answer
//! `{}`. The answer `{"value":null}` is the same as `{"value":""}`: the get found nothing.

use super::json;
use crate::{Effect, Footprint, Model};
use serde::{Deserialize, Serialize};
use std::sync::Arc;

/// The name of a key.
pub type Key = Arc<str>;
/// The value of a key.
pub type Value = Arc<str>;

/// The model; see the [module](self).
#[derive(Clone, Copy, Debug, Default)]
pub struct Strings;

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
    /// Adds a text at the end of the value.
    Append {
        /// The key.
        key: Key,
        /// The text.
        value: Value,
    },
}

/// The answer to an operation.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(from = "AnswerForm", into = "AnswerForm")]
pub enum Ret {
    /// The answer to [`Op::Get`].
    Value(Value),
    /// The answer to [`Op::Put`] and [`Op::Append`].
    Written,
}

#[expect(clippy::option_option, reason = "a field that is `null` is not one that is missing")]
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct AnswerForm {
    #[serde(default, deserialize_with = "json::present", skip_serializing_if = "Option::is_none")]
    value: Option<Option<Value>>,
}

impl From<AnswerForm> for Ret {
    fn from(form: AnswerForm) -> Ret {
        form.value.map_or(Ret::Written, |value| Ret::Value(value.unwrap_or_default()))
    }
}

impl From<Ret> for AnswerForm {
    fn from(ret: Ret) -> AnswerForm {
        let value = match ret {
            Ret::Value(value) => Some(Some(value)),
            Ret::Written => None,
        };
        AnswerForm { value }
    }
}

impl Op {
    /// Returns the key of the operation.
    pub fn key(&self) -> &Key {
        match self {
            Op::Get { key } | Op::Put { key, .. } | Op::Append { key, .. } => key,
        }
    }
}

impl Model for Strings {
    type Op = Op;
    type Ret = Ret;
    type State = Value;
    type Key = Key;

    fn initial(&self) -> Value {
        "".into()
    }

    fn footprint<'a>(&self, op: &'a Op) -> Footprint<'a, Key> {
        Footprint::Key(op.key())
    }

    fn step(&self, state: &Value, op: &Op, ret: Option<&Ret>) -> Option<Value> {
        // A file can have `"value":null` in the answer to a write.
        let is_plain = !matches!(ret, Some(Ret::Value(value)) if !value.is_empty());
        match (op, ret) {
            (Op::Get { .. }, Some(Ret::Value(value))) => (state == value).then(|| state.clone()),
            (Op::Get { .. }, None) => Some(state.clone()),
            (Op::Put { value, .. }, _) if is_plain => Some(value.clone()),
            (Op::Append { value, .. }, _) if is_plain => Some([&**state, &**value].concat().into()),
            _ => None,
        }
    }

    fn effect(&self, op: &Op) -> Effect<Value> {
        match op {
            Op::Put { value, .. } => Effect::Overwrites(value.clone()),
            Op::Append { .. } => Effect::Builds,
            Op::Get { .. } => Effect::Other,
        }
    }

    fn state_after(&self, op: &Op, ret: Option<&Ret>) -> Option<Value> {
        match (op, ret) {
            (Op::Put { value, .. }, _) | (Op::Get { .. }, Some(Ret::Value(value))) => {
                Some(value.clone())
            }
            _ => None,
        }
    }

    fn can_grow(&self, state: &Value, _op: &Op, ret: &Ret) -> bool {
        match ret {
            Ret::Value(seen) => seen.starts_with(&**state),
            Ret::Written => true,
        }
    }

    fn heap_bytes(&self, state: &Value) -> usize {
        state.len()
    }

    fn is_read_only(&self, op: &Op, _ret: Option<&Ret>) -> bool {
        matches!(op, Op::Get { .. })
    }

    fn describe(&self, op: &Op, ret: Option<&Ret>) -> String {
        match (op, ret) {
            (Op::Get { key }, Some(Ret::Value(value))) => format!("get {key} -> {value:?}"),
            (Op::Get { key }, _) => format!("get {key}"),
            (Op::Put { key, value }, _) => format!("put {key} = {value:?}"),
            (Op::Append { key, value }, _) => format!("append {value:?} to {key}"),
        }
    }

    fn needs(&self, op: &Op, ret: &Ret) -> String {
        match (op, ret) {
            (Op::Get { key }, Ret::Value(value)) => format!("{key} = {value:?}"),
            _ => "another kind of answer".to_owned(),
        }
    }

    fn describe_state(&self, key: Option<&Key>, state: &Value) -> String {
        format!("{} is {state:?}", key.map_or("", |key| key))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::generate::serial;
    use crate::{Budget, Verdict, check};

    /// Checks a put of `a`, an append of `b`, and a get with this answer.
    fn verdict_of(answer: &str) -> Verdict {
        let key: Key = "x".into();
        let get = |answer: &str| (Op::Get { key: key.clone() }, Ret::Value(answer.into()));
        let history = serial([
            get(""),
            (Op::Put { key: key.clone(), value: "a".into() }, Ret::Written),
            (Op::Append { key: key.clone(), value: "b".into() }, Ret::Written),
            get(answer),
        ]);
        check(&Strings, &history, Budget::default()).unwrap()
    }

    #[test]
    fn an_append_adds_a_text_at_the_end() {
        assert_eq!(verdict_of("ab"), Verdict::Valid);
        for wrong in ["", "a", "b", "ba"] {
            let Verdict::Invalid(why) = verdict_of(wrong) else {
                panic!("{wrong:?} must be wrong");
            };
            assert_eq!(why.state, "x is \"ab\"");
            assert_eq!(why.blocked[0].needs, format!("x = {wrong:?}"));
        }
    }
}
