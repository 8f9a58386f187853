//! A service that never returns the same identifier twice.

use super::answer::Fields;
use super::recorded::shortened;
use super::typed::boxed;
use super::{AnyWorkload, Options, Turn, Workload};
use crate::scenario::WorkloadSpec;
use serde_json::Value;
use splitbrain_check::laws::ids::{Op, Ret};
use splitbrain_check::transactions::Name;
use splitbrain_core::Rng;

/// Each operation asks for a new identifier.
#[derive(Clone, Debug)]
pub struct UniqueIds;

#[expect(clippy::unnecessary_wraps, reason = "all rows of the table have this type")]
pub(super) fn create(
    _: &mut Options<'_>,
    _: &WorkloadSpec,
) -> Result<Box<dyn AnyWorkload>, String> {
    Ok(boxed(UniqueIds))
}

/// A number above 64 bits is refused. The parser rounds it, so two of them could seem equal.
fn identifier(value: &Value) -> Option<Name> {
    let text = match value {
        Value::String(text) => text.clone(),
        Value::Number(number) if !number.is_f64() => number.to_string(),
        _ => return None,
    };
    // `7` and `"7"` are the same identifier, but `"07"` is another one.
    let number = text.parse().ok().filter(|number: &i64| number.to_string() == text);
    Some(number.map_or_else(|| Name::Text(text.into()), Name::Number))
}

impl Workload for UniqueIds {
    type Op = Op;
    type Ret = Ret;

    fn draw(&mut self, _: Turn<Op, Ret>, _: &mut Rng) -> Op {
        Op::Generate {}
    }

    /// A server that has forgotten its state in the last fault only shows it afterwards.
    fn final_operations(&self, _: impl Iterator<Item = Op>) -> Vec<Op> {
        vec![Op::Generate {}]
    }

    fn read_answer(&self, _: &Op, fields: &Fields) -> Result<Ret, String> {
        Ok(Ret { id: fields.required("id", "a string or a whole number of 64 bits", identifier)? })
    }

    fn example(&self, _: &Op) -> String {
        r#"{"type":"ok","id":"a7"}"#.to_owned()
    }

    fn describe(_: &Op) -> String {
        "Generate".to_owned()
    }

    fn describe_answer(_: &Op, ret: &Ret) -> String {
        format!("Id({})", shortened(ret.id.to_string()))
    }

    fn model(&self) -> Option<&'static str> {
        Some("unique-ids")
    }
}
