//! A value that may be absent: the common part of registers and the keys of a key-value store.

use super::json::present;
use crate::monitors::{self, Datum};
use serde::{Deserialize, Serialize};
use std::fmt::Display;

/// An operation on the value.
pub(super) enum Action<'a, V> {
    Read,
    Write(&'a V),
    Delete,
    CompareAndSet { expected: Option<&'a V>, value: &'a V },
}

/// The answer to an [`Action`].
pub(super) enum Answer<'a, V> {
    Value(Option<&'a V>),
    Written,
    /// Whether there was a value.
    Deleted(bool),
    /// Whether the value was the expected one.
    Swapped(bool),
}

// Not derived: a derive would require `V: Copy`.
impl<V> Copy for Action<'_, V> {}
impl<V> Clone for Action<'_, V> {
    fn clone(&self) -> Self {
        *self
    }
}
impl<V> Copy for Answer<'_, V> {}
impl<V> Clone for Answer<'_, V> {
    fn clone(&self) -> Self {
        *self
    }
}

/// See [`crate::Model::step`]. An answer that does not belong to the action is impossible.
#[expect(clippy::option_option, clippy::ref_option, reason = "the state itself is an `Option`")]
pub(super) fn step<V: Clone + Eq>(
    state: &Option<V>,
    action: Action<'_, V>,
    answer: Option<Answer<'_, V>>,
) -> Option<Option<V>> {
    match action {
        Action::Read => match answer {
            None => Some(state.clone()),
            Some(Answer::Value(value)) => (state.as_ref() == value).then(|| state.clone()),
            Some(_) => None,
        },
        Action::Write(value) => match answer {
            None | Some(Answer::Written) => Some(Some(value.clone())),
            Some(_) => None,
        },
        Action::Delete => match answer {
            // The answer may leave out whether there was a value.
            None | Some(Answer::Written) => Some(None),
            Some(Answer::Deleted(existed)) => (existed == state.is_some()).then_some(None),
            Some(_) => None,
        },
        Action::CompareAndSet { expected, value } => {
            let swaps = state.as_ref() == expected;
            match answer {
                Some(Answer::Swapped(swapped)) if swapped != swaps => None,
                None | Some(Answer::Swapped(_)) if swaps => Some(Some(value.clone())),
                None | Some(Answer::Swapped(_)) => Some(state.clone()),
                Some(_) => None,
            }
        }
    }
}

/// See [`crate::Model::is_read_only`]. A compare-and-set that did not match and a delete of an
/// absent value change nothing.
pub(super) fn is_read_only<V>(action: Action<'_, V>, answer: Option<Answer<'_, V>>) -> bool {
    matches!(action, Action::Read)
        || matches!(answer, Some(Answer::Deleted(false) | Answer::Swapped(false)))
}

/// See [`crate::Model::state_after`].
#[expect(clippy::option_option, reason = "the state itself is an `Option`")]
pub(super) fn state_after<V: Clone>(
    action: Action<'_, V>,
    answer: Option<Answer<'_, V>>,
) -> Option<Option<V>> {
    match (action, answer) {
        (Action::Read, Some(Answer::Value(value))) => Some(value.cloned()),
        (Action::Write(value), _)
        | (Action::CompareAndSet { value, .. }, Some(Answer::Swapped(true))) => {
            Some(Some(value.clone()))
        }
        (Action::Delete, _) => Some(None),
        _ => None,
    }
}

/// See [`crate::Model::action`]. `datum` returns the value as the monitors need it.
pub(super) fn monitored<'a, V>(
    action: Action<'a, V>,
    answer: Option<Answer<'a, V>>,
    datum: impl Fn(&'a V) -> Datum<'a>,
) -> Option<monitors::Action<'a>> {
    match (action, answer) {
        (Action::Write(value), None | Some(Answer::Written)) => {
            Some(monitors::Action::Put { value: datum(value), priority: 0 })
        }
        (Action::Read, Some(Answer::Value(None))) => Some(monitors::Action::ReadNothing),
        (Action::Read, Some(Answer::Value(Some(value)))) => {
            Some(monitors::Action::Read(datum(value)))
        }
        _ => None,
    }
}

/// Describes the state that an answer needs. `name` is the name of the value.
pub(super) fn needs<V: Display>(
    name: &dyn Display,
    action: Action<'_, V>,
    answer: Answer<'_, V>,
) -> String {
    match (action, answer) {
        (Action::Read, Answer::Value(Some(value)))
        | (Action::CompareAndSet { expected: Some(value), .. }, Answer::Swapped(true)) => {
            format!("{name} = {value}")
        }
        (Action::Read, Answer::Value(None))
        | (Action::Delete, Answer::Deleted(false))
        | (Action::CompareAndSet { expected: None, .. }, Answer::Swapped(true)) => {
            format!("{name} absent")
        }
        (Action::Delete, Answer::Deleted(true))
        | (Action::CompareAndSet { expected: None, .. }, Answer::Swapped(false)) => {
            format!("{name} present")
        }
        (Action::CompareAndSet { expected: Some(value), .. }, Answer::Swapped(false)) => {
            format!("{name} other than {value}")
        }
        _ => "another kind of answer".to_owned(),
    }
}

/// Describes a state: `x is 2`.
pub(super) fn describe_state<V: Display>(name: &dyn Display, state: Option<&V>) -> String {
    format!("{name} is {}", or_absent(state))
}

/// Describes an answer: ` -> 2`. Returns an empty text if the answer contains nothing.
pub(super) fn describe_answer<V: Display>(answer: Option<Answer<'_, V>>) -> String {
    match answer {
        None | Some(Answer::Written) => String::new(),
        Some(Answer::Value(value)) => format!(" -> {}", or_absent(value)),
        Some(Answer::Deleted(answer) | Answer::Swapped(answer)) => format!(" -> {answer}"),
    }
}

/// Formats a value, or `absent`.
pub(super) fn or_absent<V: Display>(value: Option<&V>) -> String {
    value.map_or_else(|| "absent".to_owned(), V::to_string)
}

/// The fields of an answer in JSON. At most one of them is present.
#[expect(clippy::option_option, reason = "a field that is `null` is not one that is missing")]
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields, bound(deserialize = "V: Deserialize<'de>"))]
pub(super) struct AnswerForm<V> {
    #[serde(default, deserialize_with = "present", skip_serializing_if = "Option::is_none")]
    pub(super) value: Option<Option<V>>,
    #[serde(default, deserialize_with = "present", skip_serializing_if = "Option::is_none")]
    pub(super) deleted: Option<bool>,
    #[serde(default, deserialize_with = "present", skip_serializing_if = "Option::is_none")]
    pub(super) swapped: Option<bool>,
}

impl<V: Clone> From<Answer<'_, V>> for AnswerForm<V> {
    fn from(answer: Answer<'_, V>) -> Self {
        let mut form = AnswerForm { value: None, deleted: None, swapped: None };
        match answer {
            Answer::Value(value) => form.value = Some(value.cloned()),
            Answer::Written => {}
            Answer::Deleted(existed) => form.deleted = Some(existed),
            Answer::Swapped(swapped) => form.swapped = Some(swapped),
        }
        form
    }
}

/// Implements [`Model`](crate::Model) for a register of integers whose `Op` has the method
/// `action`, and whose `Ret` has the method `answer`. Further methods of the model follow in the
/// braces.
macro_rules! register_model {
    ($model:ident { $($methods:tt)* }) => {
        impl $crate::Model for $model {
            type Op = Op;
            type Ret = Ret;
            type State = Option<i64>;
            type Key = std::convert::Infallible;

            fn initial(&self) -> Option<i64> {
                None
            }

            fn step(&self, state: &Option<i64>, op: &Op, ret: Option<&Ret>) -> Option<Option<i64>> {
                cell::step(state, op.action(), ret.map(Ret::answer))
            }

            fn is_read_only(&self, op: &Op, ret: Option<&Ret>) -> bool {
                cell::is_read_only(op.action(), ret.map(Ret::answer))
            }

            fn state_after(&self, op: &Op, ret: Option<&Ret>) -> Option<Option<i64>> {
                cell::state_after(op.action(), ret.map(Ret::answer))
            }

            fn object(&self) -> Option<$crate::monitors::Object> {
                Some($crate::monitors::Object::Register)
            }

            fn action<'a>(
                &self,
                op: &'a Op,
                ret: Option<&'a Ret>,
            ) -> Option<$crate::monitors::Action<'a>> {
                let number = |value: &i64| $crate::monitors::Datum::Number(*value);
                cell::monitored(op.action(), ret.map(Ret::answer), number)
            }

            fn describe(&self, op: &Op, ret: Option<&Ret>) -> String {
                let operation = match op.action() {
                    Action::Read => "read".to_owned(),
                    Action::Write(value) => format!("write {value}"),
                    Action::Delete => "delete".to_owned(),
                    Action::CompareAndSet { expected, value } => {
                        format!("compare-and-set from {} to {value}", cell::or_absent(expected))
                    }
                };
                operation + &cell::describe_answer(ret.map(Ret::answer))
            }

            fn needs(&self, op: &Op, ret: &Ret) -> String {
                cell::needs(&"value", op.action(), ret.answer())
            }

            fn describe_state(&self, _key: Option<&Self::Key>, state: &Option<i64>) -> String {
                cell::describe_state(&"value", state.as_ref())
            }

            $($methods)*
        }
    };
}
pub(super) use register_model;
