//! The workloads `txn-list-append` and `txn-rw-register`: transactions over several keys.

use super::{Client, Operation, Settings, Step, Workload, done, field};
use serde_json::{Value, json};
use splitbrain_core::Rng;

const KEY_COUNT: usize = 10;

#[derive(Debug)]
struct Transactions {
    /// The name of a write in a transaction.
    write: &'static str,
    length_max: u64,
    writes_per_key: usize,
    /// The keys in use, with the number of their writes.
    keys: Vec<(usize, usize)>,
    next_key: usize,
}

fn transactions(settings: &Settings, write: &'static str) -> Box<dyn Workload> {
    let count = settings.key_count.unwrap_or(KEY_COUNT).max(1);
    Box::new(Transactions {
        write,
        length_max: settings.max_txn_length.max(1) as u64,
        writes_per_key: settings.max_writes_per_key.max(1),
        keys: (0..count).map(|key| (key, 0)).collect(),
        next_key: count,
    })
}

pub(super) fn lists(settings: &Settings) -> Box<dyn Workload> {
    transactions(settings, "append")
}

pub(super) fn registers(settings: &Settings) -> Box<dyn Workload> {
    transactions(settings, "w")
}

impl Workload for Transactions {
    fn draw(&mut self, _: usize, _: &Client, rng: &mut Rng) -> Operation {
        let mut steps = Vec::new();
        for _ in 0..rng.between(1..=self.length_max) {
            let place = rng.index(self.keys.len());
            let (key, writes) = &mut self.keys[place];
            if rng.below(2) == 0 {
                steps.push(json!(["r", key, null]));
                continue;
            }
            *writes += 1;
            // Every value is written once, so that a read shows which write it saw.
            steps.push(json!([self.write, key, writes]));
            if *writes >= self.writes_per_key {
                self.keys[place] = (self.next_key, 0);
                self.next_key += 1;
            }
        }
        Operation::new("txn", steps.into())
    }

    fn next(&mut self, _: &mut Client, operation: &Operation, answer: Option<&Value>) -> Step {
        let Some(answer) = answer else {
            return Step::Request(json!({ "type": "txn", "txn": operation.value }));
        };
        done(field(answer, "txn_ok", "txn").and_then(|steps| {
            let asked = operation.value.as_array().map_or(&[][..], Vec::as_slice);
            // Some programs return a written value as a floating-point number.
            let fits = |(step, asked): (&Value, &Value)| {
                let is_read = asked[0] == "r";
                (&step[0], &step[1]) == (&asked[0], &asked[1])
                    && (is_read || step[2].as_f64() == asked[2].as_f64())
            };
            let is_complete = steps.as_array().is_some_and(|steps| {
                steps.len() == asked.len() && steps.iter().zip(asked).all(fits)
            });
            let expected =
                || format!("`txn_ok`: expected the same steps as in the request, found {steps}");
            is_complete.then(|| self.with_missing(steps.clone())).ok_or_else(expected)
        }))
    }
}

impl Transactions {
    /// Replaces 0 by null in reads of registers. Maps in Go return 0 for a missing key, and no
    /// transaction writes 0.
    fn with_missing(&self, mut steps: Value) -> Value {
        for step in steps.as_array_mut().into_iter().flatten() {
            if self.write == "w" && step[0] == "r" && step[2].as_f64() == Some(0.0) {
                step[2] = Value::Null;
            }
        }
        steps
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::arguments::tests::test;

    #[test]
    fn a_read_of_a_missing_register_may_return_0() {
        let mut workload = test(&["-w", "txn-rw-register"]).plan.create_workload();
        let operation = Operation::new("txn", json!([["r", 3, null], ["w", 3, 1], ["r", 3, null]]));
        let answer = json!({ "type": "txn_ok", "txn": [["r", 3, 0], ["w", 3, 1], ["r", 3, 1]] });
        let step = workload.next(&mut Client::default(), &operation, Some(&answer));
        assert_eq!(step, Step::Done(json!([["r", 3, null], ["w", 3, 1], ["r", 3, 1]])));
    }

    #[test]
    fn an_answer_must_contain_the_written_values() {
        let mut workload = test(&["-w", "txn-rw-register"]).plan.create_workload();
        let operation = Operation::new("txn", json!([["w", 3, 1]]));
        let mut answer = |value: Value| {
            let answer = json!({ "type": "txn_ok", "txn": [["w", 3, value]] });
            workload.next(&mut Client::default(), &operation, Some(&answer))
        };
        assert!(matches!(answer(json!(1.0)), Step::Done(_)));
        assert!(matches!(answer(json!(2)), Step::Malformed(_)));
    }
}
