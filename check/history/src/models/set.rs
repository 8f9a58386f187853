//! A set of numbers. Empty at first.
//!
//! In JSON: `{"f":"add","value":1}` and `{"f":"remove","value":1}` have the answer `{}`, or
//! `{"changed":true}` if the operation changed the set and `{"changed":false}` if not.
//! `{"f":"contains","value":1}` has the answer `{"found":true}`. `{"f":"read"}` has the answer
//! `{"values":[1,2]}`, in any order.
//!
//! Each number is checked separately, unless the history contains a `read`.

use super::json;
use crate::{Effect, Footprint, Model, Touched};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// The model; see the [module](self).
#[derive(Clone, Copy, Debug, Default)]
pub struct Set;

/// An operation on the set.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(tag = "f", rename_all = "snake_case")]
pub enum Op {
    /// Adds a number.
    #[serde(with = "json::value")]
    Add(i64),
    /// Removes a number.
    #[serde(with = "json::value")]
    Remove(i64),
    /// Returns whether the set contains a number.
    #[serde(with = "json::value")]
    Contains(i64),
    /// Reads all numbers.
    #[serde(deserialize_with = "json::no_fields")]
    Read,
}

/// The answer to an operation.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(try_from = "RetForm", into = "RetForm")]
pub enum Ret {
    /// The answer to [`Op::Add`] and [`Op::Remove`] if the system does not tell whether the set
    /// changed.
    Done,
    /// The answer to [`Op::Add`] and [`Op::Remove`]: whether the set changed.
    Changed(bool),
    /// The answer to [`Op::Contains`].
    Found(bool),
    /// The answer to [`Op::Read`], in any order.
    Values(Vec<i64>),
}

#[derive(Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct RetForm {
    #[serde(skip_serializing_if = "Option::is_none")]
    changed: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    found: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    values: Option<Vec<i64>>,
}

impl From<Ret> for RetForm {
    fn from(ret: Ret) -> RetForm {
        let empty = RetForm::default();
        match ret {
            Ret::Done => empty,
            Ret::Changed(changed) => RetForm { changed: Some(changed), ..empty },
            Ret::Found(found) => RetForm { found: Some(found), ..empty },
            Ret::Values(values) => RetForm { values: Some(values), ..empty },
        }
    }
}

impl TryFrom<RetForm> for Ret {
    type Error = &'static str;

    fn try_from(form: RetForm) -> Result<Ret, Self::Error> {
        match (form.changed, form.found, form.values) {
            (None, None, None) => Ok(Ret::Done),
            (Some(changed), None, None) => Ok(Ret::Changed(changed)),
            (None, Some(found), None) => Ok(Ret::Found(found)),
            (None, None, Some(values)) => Ok(Ret::Values(values)),
            _ => Err("expected at most one of `changed`, `found` and `values`"),
        }
    }
}

impl Model for Set {
    type Op = Op;
    type Ret = Ret;
    type State = BTreeSet<i64>;
    type Key = i64;

    fn initial(&self) -> BTreeSet<i64> {
        BTreeSet::new()
    }

    fn footprint<'a>(&self, op: &'a Op) -> Footprint<'a, i64> {
        match op {
            Op::Add(value) | Op::Remove(value) | Op::Contains(value) => Footprint::Key(value),
            Op::Read => Footprint::Several(vec![Touched::Range(&i64::MIN, None)]),
        }
    }

    fn effect(&self, op: &Op) -> Effect<BTreeSet<i64>> {
        match op {
            Op::Add(_) => Effect::Builds,
            Op::Remove(_) | Op::Contains(_) | Op::Read => Effect::Other,
        }
    }

    fn state_after(&self, op: &Op, ret: Option<&Ret>) -> Option<BTreeSet<i64>> {
        match (op, ret?) {
            (Op::Read, Ret::Values(seen)) => Some(seen.iter().copied().collect()),
            _ => None,
        }
    }

    fn can_grow(&self, state: &BTreeSet<i64>, op: &Op, ret: &Ret) -> bool {
        match (op, ret) {
            (Op::Read, Ret::Values(seen)) => {
                let mut seen = seen.clone();
                seen.sort_unstable();
                state.iter().all(|value| seen.binary_search(value).is_ok())
            }
            (Op::Contains(value), Ret::Found(false)) => !state.contains(value),
            _ => true,
        }
    }

    fn step(&self, state: &BTreeSet<i64>, op: &Op, ret: Option<&Ret>) -> Option<BTreeSet<i64>> {
        if !is_possible(state, op, ret) {
            return None;
        }
        let mut after = state.clone();
        self.apply(&mut after, op, None).then_some(after)
    }

    fn apply(&self, state: &mut BTreeSet<i64>, op: &Op, ret: Option<&Ret>) -> bool {
        if !is_possible(state, op, ret) {
            return false;
        }
        match op {
            Op::Add(value) => drop(state.insert(*value)),
            Op::Remove(value) => drop(state.remove(value)),
            Op::Contains(_) | Op::Read => {}
        }
        true
    }

    fn heap_bytes(&self, state: &BTreeSet<i64>) -> usize {
        // The nodes of the tree are about half full.
        state.len() * 2 * size_of::<i64>()
    }

    fn is_read_only(&self, op: &Op, ret: Option<&Ret>) -> bool {
        matches!(op, Op::Contains(_) | Op::Read) || matches!(ret, Some(Ret::Changed(false)))
    }

    fn describe(&self, op: &Op, ret: Option<&Ret>) -> String {
        let answer = match ret {
            None | Some(Ret::Done) => String::new(),
            Some(Ret::Changed(answer) | Ret::Found(answer)) => format!(" -> {answer}"),
            Some(Ret::Values(values)) => format!(" -> {}", list(values.iter())),
        };
        match op {
            Op::Add(value) => format!("add {value}{answer}"),
            Op::Remove(value) => format!("remove {value}{answer}"),
            Op::Contains(value) => format!("contains {value}{answer}"),
            Op::Read => format!("read{answer}"),
        }
    }

    fn needs(&self, op: &Op, ret: &Ret) -> String {
        match (op, ret) {
            (Op::Add(value), Ret::Changed(false))
            | (Op::Remove(value), Ret::Changed(true))
            | (Op::Contains(value), Ret::Found(true)) => format!("{value} in the set"),
            (Op::Add(value), Ret::Changed(true))
            | (Op::Remove(value), Ret::Changed(false))
            | (Op::Contains(value), Ret::Found(false)) => format!("{value} not in the set"),
            (Op::Read, Ret::Values(values)) => {
                format!("the set to be {}, without duplicates", list(values.iter()))
            }
            _ => "another kind of answer".to_owned(),
        }
    }

    fn describe_state(&self, key: Option<&i64>, state: &BTreeSet<i64>) -> String {
        match key {
            Some(key) if state.contains(key) => format!("{key} is in the set"),
            Some(key) => format!("{key} is not in the set"),
            None => format!("the set is {}", list(state.iter())),
        }
    }
}

/// Returns whether the operation can give this answer.
fn is_possible(state: &BTreeSet<i64>, op: &Op, ret: Option<&Ret>) -> bool {
    match (op, ret) {
        (_, None) | (Op::Add(_) | Op::Remove(_), Some(Ret::Done)) => true,
        (Op::Add(value), Some(Ret::Changed(changed))) => *changed != state.contains(value),
        (Op::Remove(value), Some(Ret::Changed(changed))) => *changed == state.contains(value),
        (Op::Contains(value), Some(Ret::Found(found))) => *found == state.contains(value),
        (Op::Read, Some(Ret::Values(values))) => {
            values.len() == state.len() && values.iter().all(|value| state.contains(value)) && {
                let different: BTreeSet<&i64> = values.iter().collect();
                different.len() == values.len()
            }
        }
        _ => false,
    }
}

fn list<'a>(values: impl Iterator<Item = &'a i64>) -> String {
    let values: Vec<String> = values.map(i64::to_string).collect();
    format!("{{{}}}", values.join(", "))
}
