//! The workloads `echo`, `unique-ids`, `broadcast`, `g-set`, `g-counter` and `pn-counter`.

use super::{Client, Operation, Settings, Step, Topology, Workload, check_kind, done, field};
use serde_json::{Value, json};
use splitbrain_core::Rng;

#[derive(Debug)]
struct Echo;

pub(super) fn echo(_: &Settings) -> Box<dyn Workload> {
    Box::new(Echo)
}

impl Workload for Echo {
    fn draw(&mut self, _: usize, _: &Client, rng: &mut Rng) -> Operation {
        Operation::new("echo", format!("Please echo {}", rng.below(128)).into())
    }

    fn next(&mut self, _: &mut Client, operation: &Operation, answer: Option<&Value>) -> Step {
        let sent = &operation.value;
        let Some(answer) = answer else {
            return Step::Request(json!({ "type": "echo", "echo": sent }));
        };
        done(field(answer, "echo_ok", "echo").and_then(|echo| {
            let is_same = echo == sent;
            is_same
                .then(|| echo.clone())
                .ok_or_else(|| format!("expected the echo {sent}, found {echo}"))
        }))
    }
}

#[derive(Debug)]
struct UniqueIds;

pub(super) fn unique_ids(_: &Settings) -> Box<dyn Workload> {
    Box::new(UniqueIds)
}

impl Workload for UniqueIds {
    fn draw(&mut self, _: usize, _: &Client, _: &mut Rng) -> Operation {
        Operation::new("generate", Value::Null)
    }

    fn next(&mut self, _: &mut Client, _: &Operation, answer: Option<&Value>) -> Step {
        match answer {
            None => Step::Request(json!({ "type": "generate" })),
            Some(answer) => done(field(answer, "generate_ok", "id").cloned()),
        }
    }
}

/// Adds elements, and reads all of them.
#[derive(Debug)]
struct Elements {
    /// The function that adds an element, and its field in the request.
    add: (&'static str, &'static str),
    /// The field with the elements in the answer to `read`.
    all: &'static str,
    topology: Option<Topology>,
    next: u64,
}

pub(super) fn broadcast(settings: &Settings) -> Box<dyn Workload> {
    let topology = Some(settings.topology);
    Box::new(Elements { add: ("broadcast", "message"), all: "messages", topology, next: 0 })
}

pub(super) fn set(_: &Settings) -> Box<dyn Workload> {
    Box::new(Elements { add: ("add", "element"), all: "value", topology: None, next: 0 })
}

impl Workload for Elements {
    fn setup(&self, names: &[String]) -> Option<Value> {
        let topology = self.topology?;
        Some(json!({ "type": "topology", "topology": topology.map(names) }))
    }

    fn draw(&mut self, _: usize, _: &Client, rng: &mut Rng) -> Operation {
        if rng.below(2) == 0 {
            return Operation::new("read", Value::Null);
        }
        self.next += 1;
        Operation::new(self.add.0, (self.next - 1).into())
    }

    fn final_operations(&self) -> Vec<Operation> {
        vec![Operation::new("read", Value::Null)]
    }

    fn next(&mut self, _: &mut Client, operation: &Operation, answer: Option<&Value>) -> Step {
        let (add, element) = self.add;
        let is_read = operation.f == "read";
        match answer {
            None if is_read => Step::Request(json!({ "type": "read" })),
            None => Step::Request(json!({ "type": add, element: operation.value })),
            // Programs in Go write an empty list as null.
            Some(answer) if is_read => done(match field(answer, "read_ok", self.all) {
                Ok(Value::Null) => Ok(json!([])),
                Ok(all) if all.is_array() => Ok(all.clone()),
                Ok(all) => {
                    Err(format!("`read_ok`: expected a list in `{}`, found {all}", self.all))
                }
                Err(reason) => Err(reason),
            }),
            Some(answer) => {
                done(check_kind(answer, &format!("{add}_ok")).map(|()| operation.value.clone()))
            }
        }
    }
}

#[derive(Debug)]
struct Counter {
    /// The smallest addition.
    min: i64,
}

pub(super) fn counter(_: &Settings) -> Box<dyn Workload> {
    Box::new(Counter { min: -5 })
}

pub(super) fn growing_counter(_: &Settings) -> Box<dyn Workload> {
    Box::new(Counter { min: 0 })
}

impl Workload for Counter {
    fn draw(&mut self, _: usize, _: &Client, rng: &mut Rng) -> Operation {
        if rng.below(2) == 0 {
            return Operation::new("read", Value::Null);
        }
        let additions = (5 - self.min).cast_unsigned();
        Operation::new("add", (self.min + rng.below(additions).cast_signed()).into())
    }

    fn final_operations(&self) -> Vec<Operation> {
        vec![Operation::new("read", Value::Null)]
    }

    fn next(&mut self, _: &mut Client, operation: &Operation, answer: Option<&Value>) -> Step {
        let is_read = operation.f == "read";
        match answer {
            None if is_read => Step::Request(json!({ "type": "read" })),
            None => Step::Request(json!({ "type": "add", "delta": operation.value })),
            Some(answer) if is_read => done(field(answer, "read_ok", "value").and_then(|value| {
                let expected =
                    || format!("`read_ok`: expected an integer in `value`, found {value}");
                value.is_i64().then(|| value.clone()).ok_or_else(expected)
            })),
            Some(answer) => done(check_kind(answer, "add_ok").map(|()| operation.value.clone())),
        }
    }
}
