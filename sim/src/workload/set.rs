//! A set that never loses a confirmed element. Clients add elements, and read the set at the end.
//! The special operation `read` also reads it earlier.

use super::answer::{Fields, OK, element};
use super::model::malformed;
use super::typed::boxed;
use super::{AnyWorkload, Options, Turn, Workload};
use crate::protocol::{Contradiction, Judgement};
use crate::scenario::WorkloadSpec;
use serde_json::Value;
use splitbrain_check::History;
use splitbrain_check::laws::set::{self, Op, Ret, Violation};
use splitbrain_check::transactions::Name;
use splitbrain_core::{Ratio, Rng};

pub(super) const READ: &str = "read";
pub(super) const MIX: &[&str] = &[READ];

/// Clients add different numbers, and read all of them.
#[derive(Clone, Debug)]
pub struct Set {
    /// The share of the reads before the end.
    pub reads: Ratio,
    /// The next element, if the elements are consecutive. Otherwise, an element is the number of
    /// its operation.
    pub next_element: Option<i64>,
}

#[expect(clippy::unnecessary_wraps, reason = "all rows of the table have this type")]
pub(super) fn create(
    _: &mut Options<'_>,
    spec: &WorkloadSpec,
) -> Result<Box<dyn AnyWorkload>, String> {
    Ok(boxed(Set { reads: spec.mix.share(READ), next_element: None }))
}

/// Removes duplicates, because queues may deliver a message more than once.
fn elements(value: &Value) -> Option<Vec<Name>> {
    let mut elements: Vec<Name> = value.as_array()?.iter().map(element).collect::<Option<_>>()?;
    elements.sort_unstable();
    elements.dedup();
    Some(elements)
}

fn judge(violations: &[Violation]) -> Judgement {
    let is_lost = |violation: &&Violation| matches!(violation, Violation::Lost { .. });
    // A loss is worse than a stale read, so it comes first.
    let Some(worst) = violations.iter().find(is_lost).or(violations.first()) else {
        return Judgement::Valid;
    };
    let what = match (worst, violations.iter().filter(is_lost).count()) {
        (Violation::AddedTwice { .. }, _) => return malformed(worst),
        (_, 0 | 1) => worst.to_string(),
        (_, lost) => format!("{worst}; {lost} elements are lost in all"),
    };
    let operations = worst.operations().iter().map(|shown| shown.operation).collect();
    Judgement::Invalid { what, contradiction: Contradiction { operations, mentioned: Vec::new() } }
}

impl Workload for Set {
    type Op = Op;
    type Ret = Ret;

    fn draw(&mut self, turn: Turn<Op, Ret>, rng: &mut Rng) -> Op {
        if !self.reads.is_never() && self.reads.hits(rng.next_u64()) {
            return Op::Read {};
        }
        let element = self.next_element.unwrap_or(turn.unique.cast_signed());
        self.next_element = self.next_element.map(|element| element + 1);
        Op::Add { element: element.into() }
    }

    fn final_operations(&self, _: impl Iterator<Item = Op>) -> Vec<Op> {
        vec![Op::Read {}]
    }

    fn check_operation(&self, op: &Op) -> Result<(), String> {
        match op {
            Op::Add { element: Name::Text(_) } => Err("`element` is not a number".to_owned()),
            _ => Ok(()),
        }
    }

    fn read_answer(&self, op: &Op, fields: &Fields) -> Result<Ret, String> {
        let read = || fields.required("elements", "a list of numbers", elements);
        Ok(Ret { elements: matches!(op, Op::Read {}).then(read).transpose()? })
    }

    fn example(&self, op: &Op) -> String {
        match op {
            Op::Add { .. } => OK.to_owned(),
            Op::Read {} => r#"{"type":"ok","elements":[1,2]}"#.to_owned(),
        }
    }

    fn describe(op: &Op) -> String {
        match op {
            Op::Add { element } => format!("Add({element})"),
            Op::Read {} => "Read".to_owned(),
        }
    }

    fn describe_answer(_: &Op, ret: &Ret) -> String {
        match &ret.elements {
            Some(elements) => format!("{} elements", elements.len()),
            None => "Written".to_owned(),
        }
    }

    fn model(&self) -> Option<&'static str> {
        Some("set-full")
    }

    /// The verdict is that of the model, but the text has only the worst violation.
    fn judge(history: &History<Op, Ret>, _: u64) -> Option<Judgement> {
        Some(set::check(history).map_or_else(malformed, |violations| judge(&violations)))
    }
}
