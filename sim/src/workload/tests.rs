//! Tests of the workloads and the checkers, through the interface that the harness uses.

mod generated;
mod lines;
mod recorded;
mod released;
mod systems;

use super::*;
use crate::protocol::Judgement;
use serde_json::json;
use splitbrain_check::formats::{self, Consistency, Demand, Fail};
use splitbrain_check::{Budget, Event, History, ProcessId, Verdict, What};

const BUDGET_STEPS: u64 = 10_000_000;

fn table(options: &Value) -> Map<String, Value> {
    options.as_object().cloned().unwrap_or_default()
}

/// `spec` is the table `[workload]` of a scenario.
fn create(name: &str, options: &Value, spec: &str) -> Result<Generator, String> {
    Generator::new(name, &table(options), &toml::from_str(spec).unwrap())
}

fn generator(name: &str) -> Generator {
    create(name, &Value::Null, "").unwrap()
}

/// The start and the end of an operation, the operation, and its answer. The answer `null` is an
/// unknown outcome.
type Timed = (u64, u64, Value, Value);

/// Builds a history in which each operation has its own process.
fn history(operations: &[Timed]) -> History<Value, Value> {
    let mut events = Vec::new();
    for (process, (start, end, op, answer)) in (0..).map(ProcessId).zip(operations) {
        let outcome = if answer.is_null() { What::Info } else { What::Ok(answer.clone()) };
        events.push(Event { time_ns: *start, process, what: What::Invoke(op.clone()) });
        events.push(Event { time_ns: *end, process, what: outcome });
    }
    events.sort_by_key(|event| event.time_ns);
    let mut history = History::new();
    for event in events {
        history.push(event);
    }
    history
}

/// Returns the text and the marked operations of a violation. Panics without a verdict.
fn violation(checker: &Checker, history: &History<Value, Value>) -> Option<(String, Vec<usize>)> {
    match checker.judge(history, BUDGET_STEPS).judgement {
        Judgement::Valid => None,
        Judgement::Invalid { what, contradiction } => Some((what, contradiction.operations)),
        Judgement::Unknown(reason) => panic!("{reason}\n{}", file(checker, history)),
    }
}

fn file(checker: &Checker, history: &History<Value, Value>) -> String {
    let mut text = Vec::new();
    checker.write(history, &mut text).unwrap();
    String::from_utf8(text).unwrap()
}

/// Checks the file of a history in the way of `splitbrain check`, with the checker's arguments.
fn is_valid_as_file(checker: &Checker, history: &History<Value, Value>) -> bool {
    let (text, arguments) = (file(checker, history), checker.arguments(history));
    let argument = |name| arguments.chunks(2).find(|pair| pair[0] == name).map(|pair| &*pair[1]);
    let level = argument("--level").and_then(Consistency::named);
    let permits = argument("--permits").map(|permits| permits.parse().unwrap());
    let candidates = formats::candidates(argument("--model"), level);
    let read = formats::import(|| Ok(text.as_bytes()), None, &candidates, Fail::Dropped).unwrap();
    let demand = Demand { level, permits, budget: Budget { steps: BUDGET_STEPS } };
    match read.reading.judge(&demand).unwrap().verdict {
        Verdict::Valid => true,
        Verdict::Invalid(_) => false,
        Verdict::Unknown(reason) => panic!("{reason}"),
    }
}
