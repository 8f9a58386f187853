//! A linearizable store with `get` and `put`. The special operations are `compare_and_set` and
//! `delete`.

use super::answer::{BOOLEAN, Fields, OK, text};
use super::typed::boxed;
use super::{AnyWorkload, Options, Turn, Workload};
use crate::protocol::Judgement;
use crate::scenario::WorkloadSpec;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use splitbrain_check::models::key_value::{self, Ret};
use splitbrain_check::{History, HistoryError, Part};
use splitbrain_core::Rng;
use std::sync::Arc;

pub(super) const COMPARE_AND_SET: &str = "compare_and_set";
pub(super) const DELETE: &str = "delete";
pub(super) const MIX: &[&str] = &[COMPARE_AND_SET, DELETE];

#[derive(Clone, Debug)]
struct KeyValue(WorkloadSpec);

#[expect(clippy::unnecessary_wraps, reason = "all rows of the table have this type")]
pub(super) fn create(
    _: &mut Options<'_>,
    spec: &WorkloadSpec,
) -> Result<Box<dyn AnyWorkload>, String> {
    Ok(boxed(KeyValue(spec.clone())))
}

/// Each value is written once. `expected` is `None` if the key must be absent.
#[derive(Clone, Serialize, Deserialize)]
#[serde(tag = "f", rename_all = "snake_case", deny_unknown_fields)]
enum Op {
    Get { key: Arc<str> },
    Put { key: Arc<str>, value: Arc<str> },
    Delete { key: Arc<str> },
    CompareAndSet { key: Arc<str>, expected: Option<Arc<str>>, value: Arc<str> },
}

pub(super) fn key_name(index: usize) -> Arc<str> {
    format!("k{}", index + 1).into()
}

fn of_model(history: &History<Op, Ret>) -> Part<key_value::Op, Ret> {
    let op = |op: &Op| match op.clone() {
        Op::Get { key } => key_value::Op::Get { key },
        Op::Put { key, value } => key_value::Op::Put { key, value },
        Op::Delete { key } => key_value::Op::Delete { key },
        Op::CompareAndSet { key, expected, value } => {
            key_value::Op::CompareAndSet { key, expected, value }
        }
    };
    history.as_ref().only(Some).map(op, Ret::clone)
}

impl Workload for KeyValue {
    type Op = Op;
    type Ret = Ret;

    fn draw(&mut self, turn: Turn<Op, Ret>, rng: &mut Rng) -> Op {
        let key = key_name(rng.index(self.0.keys.get()));
        let value = turn.unique.to_string().into();
        match self.0.special(rng) {
            Some(DELETE) => Op::Delete { key },
            Some(COMPARE_AND_SET) => {
                // Values are unique, so only a value that the client has just seen can match.
                let (key, expected) = match turn.previous {
                    Some((Op::Get { key }, Ret::Value(seen))) => (key, seen),
                    Some((Op::Put { key, value } | Op::CompareAndSet { key, value, .. }, _)) => {
                        (key, Some(value))
                    }
                    Some((Op::Delete { key }, _)) => (key, None),
                    _ => (key, None),
                };
                Op::CompareAndSet { key, expected, value }
            }
            _ if rng.index(2) == 0 => Op::Get { key },
            _ => Op::Put { key, value },
        }
    }

    fn final_operations(&self, _: impl Iterator<Item = Op>) -> Vec<Op> {
        (0..self.0.keys.get()).map(|index| Op::Get { key: key_name(index) }).collect()
    }

    fn read_answer(&self, op: &Op, fields: &Fields) -> Result<Ret, String> {
        Ok(match op {
            Op::Put { .. } => Ret::Written,
            Op::Get { .. } => Ret::Value(fields.nullable("value", "a string or null", text)?),
            Op::Delete { .. } => {
                let existed = fields.optional("deleted", BOOLEAN, Value::as_bool)?;
                existed.map_or(Ret::Written, Ret::Deleted)
            }
            Op::CompareAndSet { .. } => {
                Ret::Swapped(fields.required("swapped", BOOLEAN, Value::as_bool)?)
            }
        })
    }

    fn example(&self, op: &Op) -> String {
        let example = match op {
            Op::Get { .. } => r#"{"type":"ok","value":"7"} (null if the key is absent)"#,
            Op::Put { .. } => OK,
            Op::Delete { .. } => r#"{"type":"ok"}, {"type":"ok","deleted":true}"#,
            Op::CompareAndSet { .. } => r#"{"type":"ok","swapped":true}"#,
        };
        example.to_owned()
    }

    fn describe(op: &Op) -> String {
        match op {
            Op::Get { key } => format!("Get({key})"),
            Op::Put { key, value } => format!("Put({key}, {value})"),
            Op::Delete { key } => format!("Delete({key})"),
            Op::CompareAndSet { key, expected, value } => {
                let expected = expected.as_deref().unwrap_or("absent").escape_debug();
                format!("CompareAndSet({key}, {expected} to {value})")
            }
        }
    }

    fn describe_answer(_: &Op, ret: &Ret) -> String {
        match ret {
            Ret::Written => "Written".to_owned(),
            Ret::Value(None) => "Absent".to_owned(),
            Ret::Value(Some(value)) => format!("Value({})", value.escape_debug()),
            Ret::Deleted(existed) => format!("Deleted({existed})"),
            Ret::Swapped(swapped) => format!("Swapped({swapped})"),
        }
    }

    fn model(&self) -> Option<&'static str> {
        Some("key-value")
    }

    fn translate(
        &self,
        history: &History<Op, Ret>,
    ) -> Result<Part<impl Serialize, impl Serialize>, HistoryError> {
        Ok(of_model(history))
    }

    /// The verdict is that of the model, without the time to write and parse the history.
    fn judge(history: &History<Op, Ret>, budget_steps: u64) -> Option<Judgement> {
        Some(Judgement::of_part(&key_value::KeyValue, &of_model(history), budget_steps))
    }
}
