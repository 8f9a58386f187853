//! Runs the operations of a generator as requests, and gives them the form of Jepsen's histories.

use super::requests::{Client, Step};
use super::{Function, NamedWorkload, Test, Topology};
use crate::message::shortened;
use serde_json::{Map, Value, json};
use splitbrain::workload::Generator;
use splitbrain_core::{Outcome, Rng};

/// An operation in the form of Jepsen.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Operation {
    /// The function in the history, such as `read`.
    pub(crate) f: &'static str,
    pub(crate) value: Value,
    /// Whether it belongs to the final reads, after all faults have ended.
    pub(crate) is_final: bool,
}

/// The workload of one test, and the states of its clients.
#[derive(Debug)]
pub(crate) struct Clients {
    workload: &'static NamedWorkload,
    generator: Generator,
    topology: Topology,
    drawn: u64,
    states: Vec<Client>,
    /// The running operation of each client, as it was drawn.
    running: Vec<Option<(Function, Value)>>,
}

impl Clients {
    pub(crate) fn new(workload: &'static NamedWorkload, test: Test<'_>) -> Clients {
        Clients {
            workload,
            generator: (workload.generator)(workload.name, test),
            topology: test.settings.topology,
            drawn: 0,
            states: vec![Client::default(); test.clients],
            running: vec![None; test.clients],
        }
    }

    /// The model that judges the history. `None` if each answer shows by itself whether it is correct.
    pub(crate) fn model(&self) -> Option<&'static str> {
        self.workload.converging_model.or(self.generator.model())
    }

    /// Returns the request that each node gets before the first operation.
    pub(crate) fn setup(&self, names: &[String]) -> Option<Value> {
        let request = || json!({ "type": "topology", "topology": self.topology.map(names) });
        (self.workload.name == "broadcast").then(request)
    }

    pub(crate) fn draw(&mut self, client: usize, rng: &mut Rng) -> Value {
        self.drawn += 1;
        self.generator.draw(client, self.drawn - 1, rng)
    }

    /// Returns the operations that each client runs at the end of the test.
    pub(crate) fn final_operations(&self) -> Vec<Value> {
        let mut all = self.generator.final_operations(&[]);
        all.retain(|_| self.workload.has_final_operations);
        all
    }

    fn function(&self, op: &Value) -> Result<Function, String> {
        self.generator.check_operation(op)?;
        let function = self.workload.functions.iter().find(|it| op["f"] == it.drawn);
        function.copied().ok_or_else(|| format!("{} has no request", op["f"]))
    }

    /// Translates an operation of the generator or of a script.
    pub(crate) fn operation(&self, op: &Value) -> Result<Operation, String> {
        let Function { recorded, argument, .. } = self.function(op)?;
        Ok(Operation { f: recorded, value: op[argument].clone(), is_final: false })
    }

    /// Makes this the running operation of a client. Call [`next`](Clients::next) for its first step.
    pub(crate) fn begin(&mut self, client: usize, op: &Value) -> Result<Operation, String> {
        self.running[client] = Some((self.function(op)?, op.clone()));
        self.operation(op)
    }

    /// Returns the next step of the running operation. `answer` is the answer to its last request.
    pub(crate) fn next(
        &mut self,
        client: usize,
        operation: &Operation,
        answer: Option<&Value>,
    ) -> Step {
        let step = (self.workload.exchange)(&mut self.states[client], operation, answer);
        let (Step::Done(value), Some((function, op))) = (&step, &self.running[client]) else {
            return step;
        };
        if !function.has_checked_result {
            self.running[client] = None;
            return step;
        }
        match self.generator.read_fields(op, Map::from_iter([("value".to_owned(), value.clone())]))
        {
            Ok(answer) => {
                self.end(client, Outcome::Ok(answer));
                step
            }
            Err(problem) => {
                let found = shortened(value.to_string().as_bytes());
                Step::Malformed(format!("{problem}, found {found}"))
            }
        }
    }

    /// Ends the running operation of a client. After an unknown outcome, the client loses its state.
    pub(crate) fn end(&mut self, client: usize, outcome: Outcome<Value>) {
        if outcome == Outcome::Info {
            self.states[client] = Client::default();
        }
        if let Some((_, op)) = self.running[client].take() {
            self.generator.end(client, op, outcome);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::arguments::tests::test;
    use splitbrain_core::{Purpose, Seed};

    fn answered(workload: &str, op: &Value, answer: &Value) -> Step {
        let mut clients = test(&["-w", workload]).plan.create_clients();
        let operation = clients.begin(0, op).unwrap();
        clients.next(0, &operation, Some(answer))
    }

    fn transaction(asked: Value, steps: Value) -> Step {
        let op = Value::from_iter([("f", "txn".into()), ("value", asked)]);
        let answer = Value::from_iter([("type", "txn_ok".into()), ("txn", steps)]);
        answered("txn-rw-register", &op, &answer)
    }

    #[test]
    fn a_read_of_a_missing_register_may_return_0() {
        let asked = json!([["r", 3, null], ["w", 3, 1], ["r", 3, null]]);
        let step = transaction(asked, json!([["r", 3, 0], ["w", 3, 1], ["r", 3, 1]]));
        assert_eq!(step, Step::Done(json!([["r", 3, null], ["w", 3, 1], ["r", 3, 1]])));
    }

    #[test]
    fn an_answer_must_contain_the_written_values() {
        let answer = |steps: Value| transaction(json!([["w", 3, 1]]), steps);
        assert!(matches!(answer(json!([["w", 3, 1.0]])), Step::Done(_)));
        for steps in
            [json!([["w", 3, 2]]), json!([["w", 3, "1"]]), json!([["w", "3", 1]]), json!([])]
        {
            assert!(matches!(answer(steps), Step::Malformed(_)));
        }
    }

    #[test]
    fn an_identifier_can_be_any_json() {
        let answer = json!({ "type": "generate_ok", "id": ["n1", 2.5] });
        let step = answered("unique-ids", &json!({ "f": "generate" }), &answer);
        assert_eq!(step, Step::Done(json!(["n1", 2.5])));
    }

    #[test]
    fn all_drawn_operations_have_a_first_step() {
        for workload in &crate::workloads::ALL {
            let mut clients = test(&["-w", workload.name]).plan.create_clients();
            let mut rng = Seed(0).stream(Purpose::User(0));
            let mut all = clients.final_operations();
            for _ in 0..500 {
                all.push(clients.draw(0, &mut rng));
                clients.begin(0, &all[all.len() - 1]).unwrap();
                clients.end(0, Outcome::Ok(json!({ "value": null })));
            }
            let mut functions = std::collections::BTreeSet::new();
            for op in all {
                let operation = clients.begin(0, &op).unwrap();
                let step = clients.next(0, &operation, None);
                assert!(matches!(step, Step::Request(_) | Step::Crash), "{op}: {step:?}");
                functions.insert(operation.f);
            }
            assert_eq!(functions.len(), workload.functions.len(), "{}", workload.name);
            assert!(clients.operation(&json!({ "f": "other", "value": 1 })).is_err());
        }
    }
}
