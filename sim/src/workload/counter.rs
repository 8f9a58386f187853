//! A counter. Each read lies between the sum of the confirmed additions and the sum of all that may
//! have happened.

use super::answer::{Fields, OK, integer};
use super::typed::boxed;
use super::{AnyWorkload, Options, Turn, Workload};
use crate::scenario::WorkloadSpec;
use splitbrain_check::laws::counter::{Op, Ret};
use splitbrain_core::Rng;
use std::ops::RangeInclusive;

/// Half of the operations add an amount, and the others read the sum.
#[derive(Clone, Debug)]
pub struct Counter {
    /// The amounts to add.
    pub amounts: RangeInclusive<i64>,
}

pub(super) fn create(
    options: &mut Options<'_>,
    _: &WorkloadSpec,
) -> Result<Box<dyn AnyWorkload>, String> {
    let amount_max = options.number("amount_max", 1..=1_000_000)?.unwrap_or(5);
    Ok(boxed(Counter { amounts: 1..=amount_max.cast_signed() }))
}

impl Workload for Counter {
    type Op = Op;
    type Ret = Ret;

    fn draw(&mut self, _: Turn<Op, Ret>, rng: &mut Rng) -> Op {
        if rng.index(2) == 0 {
            return Op::Read {};
        }
        let (least, greatest) = self.amounts.clone().into_inner();
        Op::Add { amount: least.saturating_add_unsigned(rng.between(0..=greatest.abs_diff(least))) }
    }

    fn final_operations(&self, _: impl Iterator<Item = Op>) -> Vec<Op> {
        vec![Op::Read {}]
    }

    fn read_answer(&self, op: &Op, fields: &Fields) -> Result<Ret, String> {
        // Stores return nothing for a counter before its first addition.
        let read = || Ok(fields.nullable("value", "a whole number", integer)?.unwrap_or(0));
        matches!(op, Op::Read {}).then(read).transpose().map(|value| Ret { value })
    }

    fn example(&self, op: &Op) -> String {
        match op {
            Op::Add { .. } => OK.to_owned(),
            Op::Read {} => r#"{"type":"ok","value":7}"#.to_owned(),
        }
    }

    fn describe(op: &Op) -> String {
        match op {
            Op::Add { amount } => format!("Add({amount})"),
            Op::Read {} => "Read".to_owned(),
        }
    }

    fn describe_answer(_: &Op, ret: &Ret) -> String {
        ret.value.map_or_else(|| "Added".to_owned(), |value| format!("Value({value})"))
    }

    fn model(&self) -> Option<&'static str> {
        Some("counter-bounds")
    }
}
