//! The trait of a workload, which has its own types, and its adapter to JSON.

use super::answer::{self, Fields};
use super::describe_recorded;
use super::model::{Model, malformed};
use crate::protocol::Judgement;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use splitbrain_check::{Event, History, HistoryError, Part, What, jsonl};
use splitbrain_core::{Outcome, Rng};
use std::{fmt, io};

/// What a workload knows when it draws an operation.
#[derive(Debug)]
pub struct Turn<Op, Ret> {
    /// The position of the client.
    pub client: usize,
    /// A number from 1 that no other operation of the run has.
    pub unique: u64,
    /// The last operation of this client with its answer, if it succeeded.
    pub previous: Option<(Op, Ret)>,
}

/// A workload. Shrinking removes any operations of a run, so a correct system must pass the check
/// with every subset of them.
pub trait Workload: Clone + fmt::Debug + Send + Sync + 'static {
    /// An operation. Its JSON is the line that a client reads.
    type Op: Serialize + DeserializeOwned;
    /// An answer. Its JSON is an object.
    type Ret: Serialize + DeserializeOwned;

    /// Draws the next operation of a client.
    fn draw(&mut self, turn: Turn<Self::Op, Self::Ret>, rng: &mut Rng) -> Self::Op;

    /// Learns how an operation of a client has ended, before any client draws its next one.
    fn observe(&mut self, _client: usize, _op: Self::Op, _outcome: Outcome<Self::Ret>) {}

    /// See [`Generator::final_operations`](super::Generator::final_operations).
    fn final_operations(&self, _started: impl Iterator<Item = Self::Op>) -> Vec<Self::Op> {
        Vec::new()
    }

    /// Returns whether a final operation must run again at once after this answer.
    fn repeats_final(_op: &Self::Op, _ret: &Self::Ret) -> bool {
        false
    }

    /// Checks what the type of an operation does not ensure.
    ///
    /// # Errors
    /// What is wrong with the operation.
    fn check_operation(&self, _op: &Self::Op) -> Result<(), String> {
        Ok(())
    }

    /// Reads the fields of a line of the type `ok`. Other fields than those of the answer are
    /// ignored, so a client may print the operation with its outcome added.
    ///
    /// # Errors
    /// What is wrong with the fields.
    fn read_answer(&self, op: &Self::Op, fields: &Fields) -> Result<Self::Ret, String>;

    /// Returns the lines that report a success of this operation, for errors.
    fn example(&self, _op: &Self::Op) -> String {
        answer::OK.to_owned()
    }

    /// Describes an operation for a report.
    fn describe(op: &Self::Op) -> String {
        describe_recorded(&json(op))
    }

    /// Describes an answer for a report.
    fn describe_answer(_op: &Self::Op, ret: &Self::Ret) -> String {
        describe_recorded(&json(ret))
    }

    /// Returns the model of `splitbrain check` that judges the result of [`Workload::translate`].
    /// Without a model, the workload has no levels. Only [`Workload::judge`] or
    /// [`Workload::read_answer`] can then find an error.
    fn model(&self) -> Option<&'static str>;

    /// Returns the model for the file of a history, if the workload itself has none.
    fn model_of_file(_history: &History<Self::Op, Self::Ret>) -> Option<&'static str> {
        None
    }

    /// Returns the history as `splitbrain check` reads it.
    ///
    /// # Errors
    /// The history is malformed.
    fn translate(
        &self,
        history: &History<Self::Op, Self::Ret>,
    ) -> Result<Part<impl Serialize, impl Serialize>, HistoryError> {
        Ok(history.as_ref().only(Some))
    }

    /// Judges a history instead of the model, unless the user has selected a level.
    fn judge(_history: &History<Self::Op, Self::Ret>, _budget_steps: u64) -> Option<Judgement> {
        None
    }
}

/// A [`Workload`] whose operations and answers are JSON.
pub(super) trait AnyWorkload: fmt::Debug + Send + Sync {
    fn boxed(&self) -> Box<dyn AnyWorkload>;
    fn draw(
        &mut self,
        client: usize,
        nth: u64,
        previous: Option<(&Value, &Value)>,
        rng: &mut Rng,
    ) -> Value;
    fn observe(&mut self, client: usize, op: &Value, outcome: &Outcome<Value>);
    fn final_operations(&self, started: &[Value]) -> Vec<Value>;
    fn repeats_final(&self, op: &Value, answer: &Value) -> bool;
    fn check_operation(&self, op: &Value) -> Result<(), String>;
    fn line(&self, op: &Value) -> String;
    fn read_answer(&self, op: &Value, line: &str) -> Result<Outcome<Value>, String>;
    fn read_fields(&self, op: &Value, fields: &Fields) -> Result<Value, String>;
    fn describe(&self, op: &Value) -> String;
    fn describe_answer(&self, op: &Value, answer: &Value) -> String;
    fn model(&self) -> Option<&'static str>;
    fn model_of_file(&self, history: &History<Value, Value>) -> Option<&'static str>;
    fn judge(
        &self,
        history: &History<Value, Value>,
        model: Option<&Model>,
        budget_steps: u64,
    ) -> Judgement;
    fn write(&self, history: &History<Value, Value>, out: &mut dyn io::Write) -> io::Result<()>;
}

impl Clone for Box<dyn AnyWorkload> {
    fn clone(&self) -> Self {
        self.boxed()
    }
}

/// Returns a workload for a row of the table.
pub(super) fn boxed(workload: impl Workload) -> Box<dyn AnyWorkload> {
    Box::new(Json(workload))
}

#[derive(Debug)]
struct Json<W>(W);

impl<W: Workload> Json<W> {
    fn operation(&self, op: &Value) -> Result<W::Op, String> {
        // Serde would also take a list whose first element is the function.
        if !op.is_object() {
            return Err("expected a JSON object with the field `f`".to_owned());
        }
        let op = W::Op::deserialize(op).map_err(|error| error.to_string())?;
        self.0.check_operation(&op).map(|()| op)
    }

    fn pair(&self, op: &Value, answer: &Value) -> Option<(W::Op, W::Ret)> {
        Some((self.operation(op).ok()?, W::Ret::deserialize(answer).ok()?))
    }

    fn history(&self, history: &History<Value, Value>) -> Result<History<W::Op, W::Ret>, String> {
        let mut typed = History::new();
        for (index, Event { time_ns, process, what }) in history.events().iter().enumerate() {
            let what = match what {
                What::Invoke(op) => self.operation(op).map(What::Invoke),
                What::Ok(answer) => {
                    W::Ret::deserialize(answer).map(What::Ok).map_err(|error| error.to_string())
                }
                What::Fail => Ok(What::Fail),
                What::Info => Ok(What::Info),
            };
            let what = what.map_err(|problem| format!("event {index}: {problem}"))?;
            typed.push(Event { time_ns: *time_ns, process: *process, what });
        }
        Ok(typed)
    }
}

fn json(value: impl Serialize) -> Value {
    serde_json::to_value(value).expect("operations and answers are JSON objects")
}

impl<W: Workload> AnyWorkload for Json<W> {
    fn boxed(&self) -> Box<dyn AnyWorkload> {
        boxed(self.0.clone())
    }

    fn draw(
        &mut self,
        client: usize,
        nth: u64,
        previous: Option<(&Value, &Value)>,
        rng: &mut Rng,
    ) -> Value {
        let previous = previous.and_then(|(op, answer)| self.pair(op, answer));
        json(self.0.draw(Turn { client, unique: nth + 1, previous }, rng))
    }

    fn observe(&mut self, client: usize, op: &Value, outcome: &Outcome<Value>) {
        let outcome = match outcome {
            Outcome::Ok(answer) => W::Ret::deserialize(answer).map_or(Outcome::Info, Outcome::Ok),
            Outcome::Fail(reason) => Outcome::Fail(reason),
            Outcome::Info => Outcome::Info,
        };
        if let Ok(op) = self.operation(op) {
            self.0.observe(client, op, outcome);
        }
    }

    fn final_operations(&self, started: &[Value]) -> Vec<Value> {
        let started = started.iter().filter_map(|op| self.operation(op).ok());
        self.0.final_operations(started).into_iter().map(json).collect()
    }

    fn repeats_final(&self, op: &Value, answer: &Value) -> bool {
        self.pair(op, answer).is_some_and(|(op, ret)| W::repeats_final(&op, &ret))
    }

    fn check_operation(&self, op: &Value) -> Result<(), String> {
        self.operation(op).map(drop)
    }

    fn line(&self, op: &Value) -> String {
        let line = self.operation(op).ok().and_then(|op| serde_json::to_string(&op).ok());
        line.unwrap_or_else(|| op.to_string())
    }

    fn read_answer(&self, op: &Value, line: &str) -> Result<Outcome<Value>, String> {
        let op = self.operation(op)?;
        let outcome = answer::outcome(line, |fields| self.0.read_answer(&op, fields).map(json));
        outcome.map_err(|problem| {
            let success = self.0.example(&op);
            format!(r#"{problem}; expected {success}, {{"type":"fail"}} or {{"type":"unknown"}}"#)
        })
    }

    fn read_fields(&self, op: &Value, fields: &Fields) -> Result<Value, String> {
        self.0.read_answer(&self.operation(op)?, fields).map(json)
    }

    fn describe(&self, op: &Value) -> String {
        self.operation(op).map_or_else(|_| describe_recorded(op), |op| W::describe(&op))
    }

    fn describe_answer(&self, op: &Value, answer: &Value) -> String {
        let pair = self.pair(op, answer);
        pair.map_or_else(|| describe_recorded(answer), |(op, ret)| W::describe_answer(&op, &ret))
    }

    fn model(&self) -> Option<&'static str> {
        self.0.model()
    }

    fn model_of_file(&self, history: &History<Value, Value>) -> Option<&'static str> {
        W::model_of_file(&self.history(history).ok()?)
    }

    fn judge(
        &self,
        history: &History<Value, Value>,
        model: Option<&Model>,
        budget_steps: u64,
    ) -> Judgement {
        let history = match self.history(history) {
            Ok(history) => history,
            Err(problem) => return malformed(problem),
        };
        if model.is_none_or(|model| !model.has_level())
            && let Some(judgement) = W::judge(&history, budget_steps)
        {
            return judgement;
        }
        let Some(model) = model else { return Judgement::Valid };
        let part = match self.0.translate(&history) {
            Ok(part) if part.history.is_empty() => return Judgement::Valid,
            Ok(part) => part,
            Err(error) => return malformed(error),
        };
        let mut text = Vec::new();
        if let Err(error) = jsonl::write(&part.history, &mut text) {
            return malformed(error);
        }
        match model.read(&text) {
            Ok(read) => model.judge(&read, budget_steps).in_whole_history(&part),
            Err(error) => model.unreadable(&error),
        }
    }

    fn write(&self, history: &History<Value, Value>, out: &mut dyn io::Write) -> io::Result<()> {
        let history = self.history(history).map_err(io::Error::other)?;
        jsonl::write(&self.0.translate(&history).map_err(io::Error::other)?.history, out)
    }
}
