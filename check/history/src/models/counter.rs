//! A counter: add and read. It is 0 at first.
//!
//! In JSON: `{"f":"add","value":2}` has the answer `{}`, or `{"value":5}` with the new value;
//! `{"f":"read"}` has the answer `{"value":5}`.

use super::json;
use crate::{Effect, Model};
use serde::{Deserialize, Serialize};
use std::convert::Infallible;

/// The model; see the [module](self).
#[derive(Clone, Copy, Debug, Default)]
pub struct Counter;

/// An operation on the counter.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(tag = "f", rename_all = "snake_case")]
pub enum Op {
    /// Adds a number, which may be negative.
    #[serde(with = "json::value")]
    Add(i64),
    /// Reads the value.
    #[serde(deserialize_with = "json::no_fields")]
    Read,
}

/// The answer to an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Ret {
    /// The value of the counter after the operation. Optional in an answer to [`Op::Add`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub value: Option<i64>,
}

impl Model for Counter {
    type Op = Op;
    type Ret = Ret;
    /// Cannot overflow: the sum of all 64-bit numbers that fit into memory is smaller.
    type State = i128;
    type Key = Infallible;

    fn initial(&self) -> i128 {
        0
    }

    fn step(&self, state: &i128, op: &Op, ret: Option<&Ret>) -> Option<i128> {
        let after = match op {
            Op::Add(value) => state + i128::from(*value),
            Op::Read => *state,
        };
        let legal = match (op, ret.map(|ret| ret.value)) {
            (_, None) | (Op::Add(_), Some(None)) => true,
            (Op::Read, Some(None)) => false,
            (_, Some(Some(value))) => after == i128::from(value),
        };
        legal.then_some(after)
    }

    fn is_read_only(&self, op: &Op, _ret: Option<&Ret>) -> bool {
        matches!(op, Op::Read | Op::Add(0))
    }

    fn effect(&self, op: &Op) -> Effect<i128> {
        match op {
            Op::Add(0..) => Effect::Builds,
            Op::Add(_) | Op::Read => Effect::Other,
        }
    }

    fn state_after(&self, _op: &Op, ret: Option<&Ret>) -> Option<i128> {
        ret?.value.map(i128::from)
    }

    fn can_grow(&self, state: &i128, op: &Op, ret: &Ret) -> bool {
        !matches!((op, ret.value), (Op::Read, Some(value)) if i128::from(value) < *state)
    }

    fn describe(&self, op: &Op, ret: Option<&Ret>) -> String {
        let value = ret.and_then(|ret| ret.value);
        let answer = value.map_or_else(String::new, |value| format!(" -> {value}"));
        match op {
            Op::Add(value) => format!("add {value}{answer}"),
            Op::Read => format!("read{answer}"),
        }
    }

    fn needs(&self, op: &Op, ret: &Ret) -> String {
        match (op, ret.value) {
            (Op::Read, Some(value)) => format!("counter = {value}"),
            (Op::Add(added), Some(value)) => {
                format!("counter = {}", i128::from(value) - i128::from(*added))
            }
            _ => "another kind of answer".to_owned(),
        }
    }

    fn describe_state(&self, _key: Option<&Infallible>, state: &i128) -> String {
        format!("counter is {state}")
    }
}
