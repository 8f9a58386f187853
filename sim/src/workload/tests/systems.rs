//! A system in memory for every workload, and clients that talk to it through lines.

use super::*;
use splitbrain_core::Seed;
use std::collections::{BTreeMap, VecDeque};

/// A linearizable system, unless it has a bug.
#[derive(Default)]
pub(super) struct System {
    /// Whether every fifth write goes wrong. Most workloads lose it.
    pub(super) has_bug: bool,
    /// Whether a queue delivers every fifth element again.
    pub(super) redelivers: bool,
    /// Whether a queue returns its newest element.
    pub(super) is_stack: bool,
    values: BTreeMap<String, Value>,
    elements: VecDeque<Value>,
    /// The change of each account, the counter, the last identifier, the last fence.
    numbers: BTreeMap<u64, i64>,
    holder: Value,
    writes: u64,
}

impl System {
    pub(super) fn with(change: impl FnOnce(&mut System)) -> System {
        let mut system = System::default();
        change(&mut system);
        system
    }

    /// Counts a write, and returns whether it works.
    fn works(&mut self) -> bool {
        self.writes += 1;
        !self.has_bug || !self.writes.is_multiple_of(5)
    }

    fn add(&mut self, number: u64, amount: i64) -> i64 {
        *self.numbers.entry(number).or_default() += amount;
        self.numbers[&number]
    }

    fn value(&self, key: &Value) -> Value {
        self.values.get(&key.to_string()).cloned().unwrap_or_default()
    }

    fn put(&mut self, key: &Value, value: Value) {
        if self.works() {
            self.values.insert(key.to_string(), value);
        }
    }

    /// Executes a line, and returns the line of a client that prints the operation with its outcome.
    fn execute(&mut self, line: &str) -> String {
        let mut op: Value = serde_json::from_str(line).unwrap();
        op["type"] = "ok".into();
        let (key, value) = (&op["key"].clone(), op["value"].clone());
        let amount = op["amount"].as_i64().unwrap_or(0);
        match op["f"].as_str().unwrap() {
            "get" => op["value"] = self.value(key),
            "put" | "delete" => self.put(key, value),
            "compare_and_set" => {
                op["swapped"] = (self.value(key) == op["expected"]).into();
                if op["swapped"] == true {
                    self.put(key, value);
                }
            }
            "add" | "enqueue" => {
                if self.works() {
                    self.add(0, amount);
                    self.elements.extend(op.get("element").cloned());
                }
            }
            "read" => {
                op["elements"] = json!(self.elements);
                op["value"] = self.add(0, 0).into();
                op["balances"] = (0..5).map(|account| 100 + self.add(account, 0)).collect();
            }
            "dequeue" => op["element"] = self.dequeue(),
            "transfer" => {
                let (from, to) = (op["from"].as_u64().unwrap(), op["to"].as_u64().unwrap());
                if 100 + self.add(from, 0) < amount {
                    return r#"{"type":"fail"}"#.to_owned();
                }
                let arrived = if self.works() { amount } else { 0 };
                self.add(from, -amount);
                self.add(to, arrived);
            }
            "generate" | "acquire" => {
                let step = self.works().into();
                op["id"] = self.add(0, step).into();
                op["fence"] = op["id"].clone();
                self.holder = op["owner"].clone();
            }
            "release" => op["held"] = (self.holder == op["owner"]).into(),
            "txn" => op["value"].as_array_mut().unwrap().iter_mut().for_each(|one| self.step(one)),
            other => panic!("{other}"),
        }
        op.to_string()
    }

    fn dequeue(&mut self) -> Value {
        let taken =
            if self.is_stack { self.elements.pop_back() } else { self.elements.pop_front() };
        self.writes += u64::from(self.redelivers);
        if self.redelivers && self.writes.is_multiple_of(5) {
            self.elements.extend(taken.clone());
        }
        taken.unwrap_or_default()
    }

    fn step(&mut self, step: &mut Value) {
        match step[0].as_str().unwrap() {
            "r" => step[2] = self.value(&step[1]),
            "w" => self.put(&step[1], step[2].clone()),
            _ => {
                let mut list = self.value(&step[1]).as_array().cloned().unwrap_or_default();
                list.push(step[2].clone());
                self.put(&step[1], list.into());
            }
        }
    }
}

/// A client. Its operation starts, takes effect and ends in three separate steps.
#[derive(Default)]
struct Client {
    process: ProcessId,
    open: Option<Value>,
    line: Option<String>,
}

/// The settings of a run.
#[derive(Clone, Copy)]
pub(super) struct Run {
    pub(super) seed: u64,
    pub(super) operations: usize,
    /// Whether some operations fail or have an unknown outcome.
    pub(super) has_faults: bool,
}

impl Run {
    /// Runs the drawn operations, or those of a script, and then the final ones. Returns the history
    /// and the operations before the final ones.
    pub(super) fn of(
        self,
        generator: &Generator,
        mut system: System,
        script: Option<&[Value]>,
    ) -> (History<Value, Value>, Vec<Value>) {
        let mut generator = generator.clone();
        let mut rng = Seed(self.seed).stream(splitbrain_core::Purpose::Workload(0));
        let operations = script.map_or(self.operations, <[_]>::len);
        let new_client = |number| Client { process: ProcessId(number), ..Client::default() };
        let mut clients: Vec<Client> = (0..4).map(new_client).collect();
        let (mut history, mut started) = (History::new(), Vec::new());
        while started.len() < operations || clients.iter().any(|client| client.open.is_some()) {
            let (index, now) = (rng.index(clients.len()), history.len() as u64 * 1_000_000);
            let client = &mut clients[index];
            match (client.open.clone(), client.line.take()) {
                (None, _) if started.len() == operations => {}
                (None, _) => {
                    let op = match script {
                        Some(script) => script[started.len()].clone(),
                        None => generator.draw(index, started.len() as u64, &mut rng),
                    };
                    generator.check_operation(&op).unwrap();
                    history.invoke(now, client.process, op.clone());
                    started.push(op.clone());
                    client.open = Some(op);
                }
                (Some(op), None) => {
                    let fault = if self.has_faults { rng.index(60) } else { usize::MAX };
                    let line = (fault > 1).then(|| system.execute(&generator.line(&op)));
                    client.line = match fault {
                        0 => Some(r#"{"type":"fail"}"#.to_owned()),
                        1 | 2 => Some(r#"{"type":"unknown"}"#.to_owned()),
                        _ => line,
                    };
                }
                (Some(op), Some(line)) => {
                    client.open = None;
                    let outcome = generator.read_answer(&op, &line).unwrap();
                    generator.end(index, op, outcome.clone());
                    match outcome {
                        Outcome::Ok(answer) => history.ok(now, client.process, answer),
                        Outcome::Fail(_) => history.fail(now, client.process),
                        Outcome::Info => {
                            history.info(now, client.process);
                            client.process.0 += 4;
                        }
                    }
                }
            }
        }
        for client in &clients[..2] {
            for op in generator.final_operations(&started) {
                loop {
                    let line = system.execute(&generator.line(&op));
                    let Ok(Outcome::Ok(answer)) = generator.read_answer(&op, &line) else {
                        panic!("{line}");
                    };
                    history.invoke(history.len() as u64 * 1_000_000, client.process, op.clone());
                    history.ok(history.len() as u64 * 1_000_000, client.process, answer.clone());
                    if !generator.repeats_final(&op, &answer) {
                        break;
                    }
                }
            }
        }
        (history, started)
    }
}
