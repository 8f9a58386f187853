//! A queue that neither loses nor invents an element. After the faults, it is drained.

use super::answer::{Fields, OK, integer};
use super::typed::boxed;
use super::{AnyWorkload, Options, Turn, Workload};
use crate::scenario::WorkloadSpec;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use splitbrain_check::{History, HistoryError, Operation, Outcome, Part, What};
use splitbrain_core::Rng;
use std::collections::BTreeSet;

#[derive(Clone, Debug)]
struct Queue {
    /// Whether an element may be dequeued several times.
    duplicates: bool,
    /// Whether the queue is linearizable: first in, first out.
    ordered: bool,
}

pub(super) fn create(
    options: &mut Options<'_>,
    _: &WorkloadSpec,
) -> Result<Box<dyn AnyWorkload>, String> {
    let queue =
        Queue { duplicates: options.flag("duplicates")?, ordered: options.flag("ordered")? };
    if queue.duplicates && queue.ordered {
        return Err("`queue`: expected either `duplicates` or `ordered`, because an element that \
                    is delivered again comes after later ones"
            .to_owned());
    }
    Ok(boxed(queue))
}

#[derive(Clone, Copy, Serialize, Deserialize)]
#[serde(tag = "f", rename_all = "snake_case", deny_unknown_fields)]
enum Op {
    Enqueue {
        element: i64,
    },
    Dequeue {
        /// Whether an empty answer must mean that no element is left.
        #[serde(rename = "final", default, skip_serializing_if = "std::ops::Not::not")]
        is_final: bool,
    },
}

#[derive(Clone, Copy, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Ret {
    /// The element that was dequeued.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    element: Option<i64>,
}

/// Returns the position of the dequeue that shows that the queue is empty at the end. It is the last
/// successful operation, and no element was confirmed after it began.
fn last_dequeue(operations: &[Operation<&Op, &Ret>]) -> Option<usize> {
    let is_ok = |operation: &Operation<&Op, &Ret>| matches!(operation.outcome, Outcome::Ok(_));
    let position = operations.iter().rposition(is_ok)?;
    let last = &operations[position];
    let is_empty = matches!(
        (last.op, last.outcome),
        (Op::Dequeue { is_final: true }, Outcome::Ok(Ret { element: None }))
    );
    let mut enqueues = operations.iter().filter(|one| matches!(one.op, Op::Enqueue { .. }));
    let is_late = |one: &Operation<&Op, &Ret>| {
        is_ok(one) && one.completed.is_some_and(|at| at.event > last.invoked.event)
    };
    (is_empty && !enqueues.any(is_late)).then_some(position)
}

impl Queue {
    /// Returns the operation and the answer in the model `total-queue`, or `None` if the operation
    /// shows nothing. A broker may answer that it has nothing while an element is on its way, so
    /// only the last empty answer counts.
    fn unordered(
        &self,
        operation: &Operation<&Op, &Ret>,
        is_last: bool,
        dequeued: &mut BTreeSet<i64>,
    ) -> Option<(Value, Value)> {
        let dequeue = json!({ "f": "dequeue" });
        match (operation.op, operation.outcome) {
            (Op::Enqueue { .. }, _) => Some((json!(operation.op), json!({}))),
            _ if is_last => Some((json!({ "f": "drain" }), json!({ "elements": [] }))),
            (_, Outcome::Ok(ret)) => {
                let is_new = dequeued.insert(ret.element?);
                (is_new || !self.duplicates).then(|| (dequeue, json!(ret)))
            }
            _ => Some((dequeue, json!({}))),
        }
    }
}

/// Returns the operation and the answer in the model `queue`.
fn ordered(operation: &Operation<&Op, &Ret>) -> (Value, Value) {
    match (operation.op, operation.outcome) {
        (Op::Enqueue { element }, _) => (json!({ "f": "enqueue", "value": element }), json!({})),
        (_, Outcome::Ok(ret)) => (json!({ "f": "dequeue" }), json!({ "value": ret.element })),
        _ => (json!({ "f": "dequeue" }), json!({})),
    }
}

impl Workload for Queue {
    type Op = Op;
    type Ret = Ret;

    fn draw(&mut self, turn: Turn<Op, Ret>, rng: &mut Rng) -> Op {
        if rng.index(2) == 0 {
            return Op::Dequeue { is_final: false };
        }
        Op::Enqueue { element: turn.unique.cast_signed() }
    }

    fn final_operations(&self, _: impl Iterator<Item = Op>) -> Vec<Op> {
        vec![Op::Dequeue { is_final: true }]
    }

    fn repeats_final(_: &Op, ret: &Ret) -> bool {
        ret.element.is_some()
    }

    fn read_answer(&self, op: &Op, fields: &Fields) -> Result<Ret, String> {
        let element = match op {
            Op::Enqueue { .. } => None,
            Op::Dequeue { .. } => fields.nullable("element", "a whole number or null", integer)?,
        };
        Ok(Ret { element })
    }

    fn example(&self, op: &Op) -> String {
        let example = match op {
            Op::Enqueue { .. } => OK,
            Op::Dequeue { .. } => r#"{"type":"ok","element":7} (null if the queue is empty)"#,
        };
        example.to_owned()
    }

    fn describe(op: &Op) -> String {
        match op {
            Op::Enqueue { element } => format!("Enqueue({element})"),
            Op::Dequeue { .. } => "Dequeue".to_owned(),
        }
    }

    fn describe_answer(op: &Op, ret: &Ret) -> String {
        match (op, ret.element) {
            (Op::Enqueue { .. }, _) => "Enqueued".to_owned(),
            (_, Some(element)) => format!("Element({element})"),
            (_, None) => "Empty".to_owned(),
        }
    }

    fn model(&self) -> Option<&'static str> {
        Some(if self.ordered { "queue" } else { "total-queue" })
    }

    fn translate(
        &self,
        history: &History<Op, Ret>,
    ) -> Result<Part<impl Serialize, impl Serialize>, HistoryError> {
        let operations = history.operations()?;
        let (last, mut dequeued) = (last_dequeue(&operations), BTreeSet::new());
        // In order of completion, so that the first delivery of an element is kept.
        let mut order: Vec<usize> = (0..operations.len()).collect();
        order.sort_by_key(|position| operations[*position].completed.map(|at| at.event));
        let mut events: Vec<Option<What<Value, Value>>> = vec![None; history.len()];
        let mut part = Part { history: History::new(), places: Vec::new() };
        for position in order {
            let operation = &operations[position];
            let translated = if self.ordered {
                Some(ordered(operation))
            } else {
                self.unordered(operation, last == Some(position), &mut dequeued)
            };
            let Some((op, answer)) = translated else { continue };
            part.places.push(position);
            events[operation.invoked.event] = Some(What::Invoke(op));
            if let Some(at) = operation.completed {
                events[at.event] = Some(match operation.outcome {
                    Outcome::Ok(_) => What::Ok(answer),
                    Outcome::Fail => What::Fail,
                    Outcome::Info => What::Info,
                });
            }
        }
        part.places.sort_unstable();
        for (event, what) in history.events().iter().zip(events) {
            if let Some(what) = what {
                let (time_ns, process) = (event.time_ns, event.process);
                part.history.push(splitbrain_check::Event { time_ns, process, what });
            }
        }
        Ok(part)
    }
}
