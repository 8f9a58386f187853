//! One lock that may expire. Each client takes it and releases it.
//!
//! A client that pauses can lose its lock at any time, and no service can prevent this (Kleppmann
//! 2016, "How to do distributed locking"). So a second grant alone is no violation. Two rules
//! remain:
//!
//! * If a release says that its client has held the lock, nobody else got the lock in between.
//! * Each grant has a greater fencing token than all earlier grants.

use super::answer::{BOOLEAN, Fields, text};
use super::model::malformed;
use super::typed::boxed;
use super::{AnyWorkload, Options, Turn, Workload};
use crate::protocol::Judgement;
use crate::scenario::WorkloadSpec;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use splitbrain_check::models::{fenced_lock, mutex::Op};
use splitbrain_check::{History, HistoryError, Model, Outcome, Part, ProcessId, What};
use splitbrain_core::Rng;
use std::collections::BTreeSet;
use std::convert::Infallible;

#[derive(Clone, Debug)]
struct Lock;

#[expect(clippy::unnecessary_wraps, reason = "all rows of the table have this type")]
pub(super) fn create(
    _: &mut Options<'_>,
    _: &WorkloadSpec,
) -> Result<Box<dyn AnyWorkload>, String> {
    Ok(boxed(Lock))
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Ret {
    /// The fencing token of a grant, if the system has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    fence: Option<u64>,
    /// Whether the client has held the lock until it began to release it. `false` if the lock may
    /// have expired.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    held: Option<bool>,
}

/// The last holder never releases the lock, so there are no final operations.
impl Workload for Lock {
    type Op = Op;
    type Ret = Ret;

    fn draw(&mut self, turn: Turn<Op, Ret>, _: &mut Rng) -> Op {
        match turn.previous {
            Some((Op::Acquire { owner }, _)) => Op::Release { owner },
            _ => Op::Acquire { owner: turn.unique },
        }
    }

    fn read_answer(&self, op: &Op, fields: &Fields) -> Result<Ret, String> {
        Ok(match op {
            Op::Acquire { .. } => {
                let number = |value: &Value| text(value)?.parse().ok();
                Ret {
                    fence: fields.optional("fence", "a whole number from 0", number)?,
                    held: None,
                }
            }
            Op::Release { .. } => {
                Ret { fence: None, held: Some(fields.required("held", BOOLEAN, Value::as_bool)?) }
            }
        })
    }

    fn example(&self, op: &Op) -> String {
        match op {
            Op::Acquire { .. } => r#"{"type":"ok"}, {"type":"ok","fence":7}"#.to_owned(),
            Op::Release { .. } => r#"{"type":"ok","held":true}"#.to_owned(),
        }
    }

    fn describe(op: &Op) -> String {
        match op {
            Op::Acquire { owner } => format!("Acquire({owner})"),
            Op::Release { owner } => format!("Release({owner})"),
        }
    }

    fn describe_answer(_: &Op, ret: &Ret) -> String {
        match (ret.held, ret.fence) {
            (Some(true), _) => "Released".to_owned(),
            (Some(false), _) => "Expired".to_owned(),
            (None, Some(fence)) => format!("Acquired(fence {fence})"),
            (None, None) => "Acquired".to_owned(),
        }
    }

    fn model(&self) -> Option<&'static str> {
        None
    }

    fn model_of_file(history: &History<Op, Ret>) -> Option<&'static str> {
        Some(if has_fences(history) { "fenced-lock" } else { "mutex" })
    }

    /// The locks of `splitbrain check` do not expire, so each grant that may have expired gets a
    /// release of unknown outcome, by a process of its own.
    fn translate(
        &self,
        history: &History<Op, Ret>,
    ) -> Result<Part<impl Serialize, impl Serialize>, HistoryError> {
        let certain = certain(history)?;
        let mut released = BTreeSet::new();
        let has_fences = has_fences(history);
        for event in certain.history.events() {
            if let What::Invoke(Op::Release { owner }) = event.what {
                released.insert(owner);
            }
        }
        let processes = history.events().iter().map(|event| event.process.0);
        let mut last_process = processes.max().unwrap_or(0);
        let mut places = certain.places.iter();
        let mut part = Part { history: History::new(), places: Vec::new() };
        for event in certain.history.events() {
            part.history.push(event.clone());
            let What::Invoke(op) = event.what else { continue };
            let place = places.next();
            part.places.extend(place);
            if let Op::Acquire { owner } = op
                && !released.contains(&owner)
            {
                last_process += 1;
                part.history.invoke(event.time_ns, ProcessId(last_process), Op::Release { owner });
                part.history.info(event.time_ns, ProcessId(last_process));
                part.places.extend(place);
            }
        }
        // Without a token, `{"done":true}` is the answer to both operations.
        let answer = |ret: Ret| match ret.fence {
            Some(fence) if has_fences => fenced_lock::Ret::Fence(fence),
            _ => fenced_lock::Ret::Released,
        };
        Ok(part.map(|op| op, answer))
    }

    fn judge(history: &History<Op, Ret>, budget_steps: u64) -> Option<Judgement> {
        let judge = |part| Judgement::of_part(&ExpiringLock, &part, budget_steps);
        Some(certain(history).map_or_else(malformed, judge))
    }
}

/// Returns whether every grant has a token.
fn has_fences(history: &History<Op, Ret>) -> bool {
    let without_token = What::Ok(Ret { fence: None, held: None });
    history.events().iter().all(|event| event.what != without_token)
}

/// Keeps the grants, and the first release of each grant that says that the lock was held. Other
/// operations prove nothing, because the lock may expire at any time. Shrinking can leave a release
/// without its grant.
fn certain(history: &History<Op, Ret>) -> Result<Part<Op, Ret>, HistoryError> {
    let mut granted = BTreeSet::new();
    let mut operations = history.operations()?.into_iter();
    let part = history.as_ref().only(|op| match (*op, operations.next()?.outcome) {
        (Op::Acquire { owner }, Outcome::Ok(_)) => {
            granted.insert(owner);
            Some(*op)
        }
        (Op::Release { owner }, Outcome::Ok(Ret { held: Some(true), .. })) => {
            granted.remove(&owner).then_some(*op)
        }
        _ => None,
    });
    Ok(part.map(|op| op, |ret| *ret))
}

/// A lock whose holder loses it when the next client gets it.
struct ExpiringLock;

#[derive(Clone, Copy, Default, PartialEq, Eq, Hash)]
struct State {
    holder: Option<u64>,
    fence: Option<u64>,
}

impl Model for ExpiringLock {
    type Op = Op;
    type Ret = Ret;
    type State = State;
    type Key = Infallible;

    fn initial(&self) -> State {
        State::default()
    }

    fn step(&self, state: &State, op: &Op, ret: Option<&Ret>) -> Option<State> {
        match (*op, ret) {
            (Op::Acquire { owner }, Some(&Ret { fence: fence @ Some(_), .. })) => {
                (fence > state.fence).then_some(State { holder: Some(owner), fence })
            }
            (Op::Acquire { owner }, _) => Some(State { holder: Some(owner), ..*state }),
            (Op::Release { owner }, _) => {
                (state.holder == Some(owner)).then_some(State { holder: None, ..*state })
            }
        }
    }

    fn describe(&self, op: &Op, ret: Option<&Ret>) -> String {
        match (op, ret) {
            (Op::Acquire { owner }, Some(Ret { fence: Some(fence), .. })) => {
                format!("acquire for {owner} -> fence {fence}")
            }
            (Op::Acquire { owner }, _) => format!("acquire for {owner}"),
            (Op::Release { owner }, _) => format!("release by {owner}"),
        }
    }

    fn needs(&self, op: &Op, ret: &Ret) -> String {
        match (op, ret) {
            (Op::Acquire { .. }, Ret { fence: Some(fence), .. }) => {
                format!("the last fence below {fence}")
            }
            (Op::Acquire { .. }, _) => "the lock free".to_owned(),
            (Op::Release { owner }, _) => format!("the lock held by {owner}"),
        }
    }

    fn describe_state(&self, _key: Option<&Infallible>, state: &State) -> String {
        let fence =
            state.fence.map(|fence| format!(", the last fence was {fence}")).unwrap_or_default();
        match state.holder {
            Some(owner) => format!("the lock is held by {owner}{fence}"),
            None => format!("the lock is free{fence}"),
        }
    }
}
