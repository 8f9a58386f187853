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
use splitbrain_check::{History, HistoryError, Part};
use splitbrain_core::Rng;
use std::collections::BTreeSet;
use std::sync::Arc;

/// The most keys in one final read. Stores limit their transactions: etcd to 128 steps by default.
const FINAL_KEYS_MAX: usize = 32;

#[derive(Clone, Debug)]
struct Transactions {
    /// [`Function::Append`] for lists, and [`Function::Write`] for registers.
    write: Function,
    steps_max: u64,
    writes_per_key: u64,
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
    create(Function::Append, options, spec)
}

pub(super) fn registers(
    options: &mut Options<'_>,
    spec: &WorkloadSpec,
) -> Result<Box<dyn AnyWorkload>, String> {
    create(Function::Write, options, spec)
}

fn create(
    write: Function,
    options: &mut Options<'_>,
    spec: &WorkloadSpec,
) -> Result<Box<dyn AnyWorkload>, String> {
    Ok(boxed(Transactions {
        write,
        steps_max: options.number("steps_max", 1..=100)?.unwrap_or(4),
        writes_per_key: options.number("writes_per_key", 1..=10_000)?.unwrap_or(32),
        keys: (0..spec.keys.get()).map(|key| (key, 0)).collect(),
        next_key: spec.keys.get(),
        last_value: 0,
    }))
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
#[derive(Clone, Serialize, Deserialize)]
struct Step(Function, Arc<str>, Value);

#[derive(Serialize, Deserialize)]
#[serde(tag = "f", rename_all = "snake_case", deny_unknown_fields)]
enum Op {
    Txn { value: Vec<Step> },
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Ret {
    value: Vec<Step>,
}

impl Op {
    fn steps(&self) -> &[Step] {
        let Op::Txn { value } = self;
        value
    }
}

impl Transactions {
    fn has_lists(&self) -> bool {
        self.write == Function::Append
    }

    fn draw_step(&mut self, rng: &mut Rng) -> Step {
        let place = rng.index(self.keys.len());
        let (key, writes) = self.keys[place];
        if rng.index(2) == 0 {
            return Step(Function::Read, key_name(key), Value::Null);
        }
        self.keys[place] = (key, writes + 1);
        // A new key takes its place, so that the reads of lists stay short.
        if writes + 1 == self.writes_per_key {
            self.keys[place] = (self.next_key, 0);
            self.next_key += 1;
        }
        self.last_value += 1;
        Step(self.write, key_name(key), self.last_value.into())
    }

    /// Reads what a client has printed for a step.
    fn read_step(&self, asked: &Step, printed: &Value) -> Result<Step, String> {
        let Step(function, key, written) = asked;
        let value = match printed.as_array().map(Vec::as_slice) {
            Some([f, k, value]) if *f == json!(function) && k.as_str() == Some(key) => Some(value),
            _ => None,
        };
        let value = value
            .filter(|value| *function == Function::Read || integer(value) == written.as_i64())
            .ok_or_else(|| format!("is not the step {} of the operation", json!(asked)))?;
        let value = match (function, value) {
            (Function::Read, Value::Null) if self.has_lists() => json!([]),
            (Function::Read, Value::Null) => Value::Null,
            (Function::Read, _) if self.has_lists() => {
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
        let steps = rng.between(1..=self.steps_max);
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
        let fits = |Step(function, _, value): &Step| match function {
            Function::Read => value.is_null(),
            write => *write == self.write && value.is_i64(),
        };
        if op.steps().is_empty() || !op.steps().iter().all(fits) {
            let write = json!(self.write);
            return Err(format!(r#"expected steps such as ["r","k1",null] and [{write},"k1",7]"#));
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
            step.2 = if self.has_lists() { json!([1, 2]) } else { json!(7) };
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
        Some(if self.has_lists() { "list-append" } else { "rw-register" })
    }

    fn translate(
        &self,
        history: &History<Op, Ret>,
    ) -> Result<Part<impl Serialize, impl Serialize>, HistoryError> {
        Ok(history.as_ref().only(Some))
    }
}
