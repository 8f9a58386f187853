//! The workloads `list-append` and `rw-register`: transactions over several keys, as in Elle
//! (Kingsbury & Alvaro, VLDB 2020).

use super::answer::{Fields, element, integer};
use super::key_value::key_name;
use super::recorded::shortened;
use super::typed::boxed;
use super::{AnyWorkload, Options, Turn, Workload};
use crate::scenario::WorkloadSpec;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use splitbrain_check::transactions::Name;
use splitbrain_core::Rng;
use std::collections::BTreeSet;

/// The most keys in one final read. Stores limit their transactions: etcd to 128 steps by default.
const FINAL_KEYS_MAX: usize = 32;

/// The keys and the size of transactions. All numbers are at least 1.
#[derive(Clone, Copy, Debug)]
pub struct TransactionShape {
    /// Whether a key holds a list instead of a number.
    pub has_lists: bool,
    /// Whether the keys are 0, 1, .. instead of `k1`, `k2`, ..
    pub has_numeric_keys: bool,
    /// The number of keys in use at a time.
    pub keys: usize,
    /// The most steps of a transaction.
    pub steps_max: u64,
    /// After this many writes, a new key replaces a key.
    pub writes_per_key: u64,
}

/// Each operation is a transaction. Half of its steps are reads.
#[derive(Clone, Debug)]
pub struct Transactions {
    shape: TransactionShape,
    /// [`Function::Append`] for lists, and [`Function::Write`] for registers.
    write: Function,
    /// The keys in use, each with the number of its writes.
    keys: Vec<(usize, u64)>,
    next_key: usize,
    /// Each value is written once, so that a read shows which write it saw.
    last_value: u64,
}

pub(super) fn lists(
    options: &mut Options<'_>,
    spec: &WorkloadSpec,
) -> Result<Box<dyn AnyWorkload>, String> {
    create(true, options, spec)
}

pub(super) fn registers(
    options: &mut Options<'_>,
    spec: &WorkloadSpec,
) -> Result<Box<dyn AnyWorkload>, String> {
    create(false, options, spec)
}

fn create(
    has_lists: bool,
    options: &mut Options<'_>,
    spec: &WorkloadSpec,
) -> Result<Box<dyn AnyWorkload>, String> {
    Ok(boxed(Transactions::new(TransactionShape {
        has_lists,
        has_numeric_keys: false,
        keys: spec.keys.get(),
        steps_max: options.number("steps_max", 1..=100)?.unwrap_or(4),
        writes_per_key: options.number("writes_per_key", 1..=10_000)?.unwrap_or(32),
    })))
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum Function {
    #[serde(rename = "r")]
    Read,
    #[serde(rename = "w")]
    Write,
    #[serde(rename = "append")]
    Append,
}

/// A function, a key and a value. In an operation, the value of a read is `null`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Step(Function, Name, Value);

#[derive(Debug, Serialize, Deserialize)]
#[serde(tag = "f", rename_all = "snake_case", deny_unknown_fields)]
pub enum Op {
    Txn { value: Vec<Step> },
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Ret {
    value: Vec<Step>,
}

impl Op {
    fn steps(&self) -> &[Step] {
        let Op::Txn { value } = self;
        value
    }
}

impl Transactions {
    /// Creates the workload.
    pub fn new(shape: TransactionShape) -> Transactions {
        Transactions {
            shape,
            write: if shape.has_lists { Function::Append } else { Function::Write },
            keys: (0..shape.keys).map(|key| (key, 0)).collect(),
            next_key: shape.keys,
            last_value: 0,
        }
    }

    fn name(&self, key: usize) -> Name {
        if self.shape.has_numeric_keys {
            Name::Number((key as u64).cast_signed())
        } else {
            Name::Text(key_name(key))
        }
    }

    fn draw_step(&mut self, rng: &mut Rng) -> Step {
        let place = rng.index(self.keys.len());
        let (key, writes) = self.keys[place];
        if rng.index(2) == 0 {
            return Step(Function::Read, self.name(key), Value::Null);
        }
        self.keys[place] = (key, writes + 1);
        // A new key takes its place, so that the reads of lists stay short.
        if writes + 1 == self.shape.writes_per_key {
            self.keys[place] = (self.next_key, 0);
            self.next_key += 1;
        }
        self.last_value += 1;
        Step(self.write, self.name(key), self.last_value.into())
    }

    /// Reads what a client has printed for a step.
    fn read_step(&self, asked: &Step, printed: &Value) -> Result<Step, String> {
        let Step(function, key, written) = asked;
        let value = match printed.as_array().map(Vec::as_slice) {
            Some([f, k, value]) if *f == json!(function) && *k == json!(key) => Some(value),
            _ => None,
        };
        let value = value
            .filter(|value| *function == Function::Read || integer(value) == written.as_i64())
            .ok_or_else(|| format!("is not the step {} of the operation", json!(asked)))?;
        let value = match (function, value) {
            (Function::Read, Value::Null) if self.shape.has_lists => json!([]),
            (Function::Read, Value::Null) => Value::Null,
            (Function::Read, _) if self.shape.has_lists => {
                let list: Option<Vec<_>> =
                    value.as_array().and_then(|list| list.iter().map(element).collect());
                json!(list.ok_or("does not have a list of numbers or null")?)
            }
            (Function::Read, _) => json!(element(value).ok_or("does not have a number or null")?),
            _ => written.clone(),
        };
        Ok(Step(*function, key.clone(), value))
    }
}

impl Workload for Transactions {
    type Op = Op;
    type Ret = Ret;

    fn draw(&mut self, _: Turn<Op, Ret>, rng: &mut Rng) -> Op {
        let steps = rng.between(1..=self.shape.steps_max);
        Op::Txn { value: (0..steps).map(|_| self.draw_step(rng)).collect() }
    }

    fn final_operations(&self, started: impl Iterator<Item = Op>) -> Vec<Op> {
        let mut seen = BTreeSet::new();
        let reads: Vec<Step> = started
            .flat_map(|Op::Txn { value }| value)
            .filter(|Step(function, key, _)| {
                *function != Function::Read && seen.insert(key.clone())
            })
            .map(|Step(_, key, _)| Step(Function::Read, key, Value::Null))
            .collect();
        reads.chunks(FINAL_KEYS_MAX).map(|reads| Op::Txn { value: reads.to_vec() }).collect()
    }

    fn check_operation(&self, op: &Op) -> Result<(), String> {
        let fits = |Step(function, key, value): &Step| match function {
            _ if matches!(key, Name::Number(_)) != self.shape.has_numeric_keys => false,
            Function::Read => value.is_null(),
            write => *write == self.write && value.is_i64(),
        };
        if op.steps().is_empty() || !op.steps().iter().all(fits) {
            let (write, key) = (json!(self.write), json!(self.name(0)));
            return Err(format!(
                r#"expected steps such as ["r",{key},null] and [{write},{key},7]"#
            ));
        }
        Ok(())
    }

    fn read_answer(&self, op: &Op, fields: &Fields) -> Result<Ret, String> {
        let asked = op.steps();
        let printed = fields.required("value", "a list of steps", Value::as_array)?;
        if printed.len() != asked.len() {
            return Err("`value` does not have as many steps as the operation".to_owned());
        }
        let steps = (1..).zip(asked.iter().zip(printed)).map(|(nth, (asked, printed))| {
            self.read_step(asked, printed).map_err(|problem| format!("step {nth} {problem}"))
        });
        Ok(Ret { value: steps.collect::<Result<_, _>>()? })
    }

    fn example(&self, op: &Op) -> String {
        let mut steps = op.steps().to_vec();
        for step in steps.iter_mut().filter(|step| step.0 == Function::Read) {
            step.2 = if self.shape.has_lists { json!([1, 2]) } else { json!(7) };
        }
        format!(r#"{{"type":"ok","value":{}}} (null if a key is absent)"#, json!(steps))
    }

    fn describe(op: &Op) -> String {
        let steps = op.steps().iter().map(|Step(function, key, value)| match function {
            Function::Read => format!("read {key}"),
            Function::Write => format!("write {key} {value}"),
            Function::Append => format!("append {key} {value}"),
        });
        format!("Txn({})", shortened(steps.collect::<Vec<_>>().join(", ")))
    }

    fn describe_answer(_: &Op, ret: &Ret) -> String {
        let reads = ret.value.iter().filter(|step| step.0 == Function::Read);
        let reads = reads.map(|Step(_, key, value)| match value {
            Value::Null => format!("{key} absent"),
            value => format!("{key} {value}"),
        });
        match reads.collect::<Vec<_>>().join(", ") {
            reads if reads.is_empty() => "Committed".to_owned(),
            reads => format!("Committed({})", shortened(reads)),
        }
    }

    fn model(&self) -> Option<&'static str> {
        Some(if self.shape.has_lists { "list-append" } else { "rw-register" })
    }
}
