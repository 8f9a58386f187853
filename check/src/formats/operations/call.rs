//! Translates the input and the output of an operation into an invocation and a completion.
//!
//! The numbers of functions and the fields come from these public models for Porcupine:
//!
//! | model | input | output |
//! |---|---|---|
//! | Porcupine's register | `op` (`true` reads), `value` | the value |
//! | Porcupine's set | `op` (`true` adds), `value` | `values`, `unknown` |
//! | Porcupine's etcd, the test tool Chaos | `op` (read, write, cas), `arg1`, `arg2` | `ok`, `exists`, `value`, `unknown` |
//! | Porcupine's key-value store, MIT 6.824 | `Op` (get, put, append, append that returns the old value), `Key`, `Value` | `Value` |
//!
//! For the store with versions of MIT 6.5840, see [`versioned`](super::versioned).

use super::fields::{
    AMOUNT, ANSWER, ARG1, EXPECTED, FOUND, FUNCTION, Fields, Harmless, INPUT, KEY, More, NEW,
    OUTPUT, SWAPPED, VALUE, code, is_zero,
};
use super::habits::Habits;
use super::outcome::Outcome;
use super::versioned;
use crate::formats::catalog::FUNCTIONS;
use crate::formats::catalog::functions::{ACQUIRE, DELETE, GET, RELEASE};
use crate::formats::dictionary::{Answer, Arguments, TRANSFER_FIELDS};
use crate::formats::{Kind, Record, Value};
use std::borrow::Cow;

/// A record without its client and its times.
#[derive(Debug)]
pub(super) struct Call {
    pub(super) record: Fields,
    /// The input, if it is a map.
    pub(super) input: Option<Fields>,
    /// The output, if it is a map. Otherwise, it has no fields.
    pub(super) output: Fields,
    has_output_map: bool,
}

/// What a function does. It determines the meaning of the flags of an output.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Class {
    Read,
    Write,
    /// An append that returns the old value.
    FetchAndAppend,
    /// A compare-and-set.
    Swap,
    Delete,
    Contains,
    Lock,
}

pub(super) struct Function {
    pub(super) name: Cow<'static, str>,
    pub(super) class: Class,
}

impl Function {
    fn named(name: Cow<'static, str>) -> Function {
        let mut all = FUNCTIONS.iter().flat_map(|functions| functions.iter());
        let class = match all.find(|function| function.names.contains(&&*name)) {
            Some(function) if function.f == DELETE.f => Class::Delete,
            Some(function) if [ACQUIRE.f, RELEASE.f, "renew"].contains(&function.f) => Class::Lock,
            Some(function) => match (function.arguments, function.answer) {
                (Arguments::CompareAndSet, _) => Class::Swap,
                (Arguments::None, _) => Class::Read,
                (_, Answer::Flag(_)) => Class::Contains,
                _ => Class::Write,
            },
            None => Class::Write,
        };
        Function { name, class }
    }
}

impl Call {
    pub(super) fn new(mut record: Fields) -> Call {
        let (input, output) = (record.take_map(INPUT), record.take_map(OUTPUT));
        Call { record, input, has_output_map: output.is_some(), output: output.unwrap_or_default() }
    }

    /// Returns the fields that contain the arguments.
    pub(super) fn request(&self) -> &Fields {
        self.input.as_ref().unwrap_or(&self.record)
    }

    pub(super) fn request_mut(&mut self) -> &mut Fields {
        self.input.as_mut().unwrap_or(&mut self.record)
    }

    pub(super) fn answer(&self) -> &Fields {
        &self.output
    }

    /// Returns the fields that contain the flags of the answer.
    pub(super) fn flags_mut(&mut self) -> &mut Fields {
        if self.has_output_map { &mut self.output } else { &mut self.record }
    }

    pub(super) fn function(&self, habits: &Habits) -> Result<Function, String> {
        let request = self.request();
        let name = request.get(FUNCTION).or_else(|| self.record.get(FUNCTION));
        let name = name.ok_or("expected the function of the operation, in `op` or `f`")?;
        let has_text = || request.get(VALUE).is_some_and(|v| v.as_str().is_some() && !is_zero(v));
        let known = match name {
            Value::Text(name) | Value::Keyword(name) => {
                return Ok(Function::named(name.to_ascii_lowercase().into()));
            }
            Value::Bool(op) if *op != habits.true_writes => "get",
            Value::Bool(_) if habits.has_lists => "add",
            Value::Integer(0) => "get",
            Value::Bool(_) | Value::Integer(1) => "put",
            Value::Integer(2) if request.get(ARG1).is_some() => "cas",
            // Other harnesses use the next numbers for a delete and a compare-and-set.
            Value::Integer(2..) if request.get(EXPECTED).is_some() => "",
            Value::Integer(2) => "append",
            Value::Integer(3) if has_text() => {
                return Ok(Function { name: "append".into(), class: Class::FetchAndAppend });
            }
            _ => "",
        };
        if known.is_empty() {
            return Err(format!("expected the name of a function, such as \"get\", found {name}"));
        }
        Ok(Function::named(known.into()))
    }

    /// Returns the invocation and the completion.
    pub(super) fn events(
        mut self,
        habits: &Habits,
        harmless: &mut Harmless,
    ) -> Result<(Record<'static>, Record<'static>), String> {
        let function = self.function(habits)?;
        // An append of nothing is probably another function with the same number.
        let is_doubtful = self.request().get(FUNCTION) == Some(&Value::Integer(2))
            && function.name == "append"
            && self.request().get(VALUE).is_none_or(is_zero);
        if !is_doubtful && self.request_mut().take(FUNCTION).is_none() {
            self.record.take(FUNCTION);
        }
        let key = self.request_mut().take(KEY).or_else(|| self.record.take(KEY));
        let (mut invoke, mut complete) = if habits.has_versions {
            versioned::events(&mut self, function.class, key)
        } else {
            self.plain_events(function, key, habits)
        };
        self.request_mut().take_unset(&[EXPECTED, NEW]);
        self.flags_mut().take_unset(&[FOUND, SWAPPED]);
        self.output.take_unset(&[ANSWER]);
        invoke.more.extend(self.record.unknown(harmless));
        invoke.more.extend(self.input.into_iter().flat_map(|input| input.unknown(harmless)));
        complete.more.extend(self.output.unknown(harmless));
        Ok((invoke, complete))
    }

    fn plain_events(
        &mut self,
        Function { mut name, class }: Function,
        key: Option<Value<'static>>,
        habits: &Habits,
    ) -> (Record<'static>, Record<'static>) {
        let outcome = Outcome::take(self, class, habits);
        let empty_is_absent = self.input.is_some() && habits.empty_is_absent(key.as_ref());
        let or_nil = |value: Value<'static>| {
            if empty_is_absent && value.as_str() == Some("") { Value::Nil } else { value }
        };
        let mut argument = self.take_argument(&name, class, or_nil);
        let mut answer = if self.has_output_map {
            self.output.take(ANSWER)
        } else {
            self.record.take(OUTPUT).or_else(|| argument.clone())
        };
        let mut more = More::new();
        let flag = match class {
            Class::Read if outcome.flag == Some(false) => {
                answer = Some(Value::Nil);
                None
            }
            Class::Read if outcome.flag.is_none() && GET.names.contains(&&*name) => {
                answer = answer.map(or_nil);
                None
            }
            // Given its answer, this is a compare-and-set that succeeded.
            Class::FetchAndAppend => {
                let texts =
                    answer.take().zip(argument.as_ref()).filter(|_| outcome.kind == Kind::Ok);
                if let Some((Value::Text(old), Value::Text(end))) = texts {
                    let new = Value::Text(format!("{old}{end}").into());
                    (name, argument) =
                        ("cas".into(), Some(Value::List(vec![or_nil(Value::Text(old)), new])));
                }
                None
            }
            Class::Write if habits.has_fetching_appends && name == "put" => {
                if argument.take_if(|value| value.as_str() == Some("")).is_some() {
                    name = "delete".into();
                }
                None
            }
            Class::Read | Class::Write => None,
            Class::Swap => Some("swapped"),
            Class::Delete => Some("deleted"),
            Class::Contains => Some("found"),
            Class::Lock => Some("done"),
        };
        if let Some((name, flag)) = flag.zip(outcome.flag) {
            more.push((name.into(), Value::Bool(flag)));
            answer = answer.filter(|answer| !is_zero(answer));
        }
        let invoke = Record { f: Some(name), key, value: argument, ..Record::default() };
        let (f, key) = (invoke.f.clone(), invoke.key.clone());
        (invoke, Record { kind: outcome.kind, f, key, value: answer, more, ..Record::default() })
    }

    /// Returns the value of the invocation in Jepsen's form.
    fn take_argument(
        &mut self,
        name: &str,
        class: Class,
        or_nil: impl Fn(Value<'static>) -> Value<'static>,
    ) -> Option<Value<'static>> {
        let request = self.request_mut();
        if class == Class::Swap
            && let Some(expected) = request.take(EXPECTED)
        {
            let new = request.take(NEW).or_else(|| request.take(VALUE));
            request.take_unset(&[VALUE]);
            return Some(Value::List([or_nil(expected)].into_iter().chain(new).collect()));
        }
        if name == "transfer" && request.get(AMOUNT).is_some() {
            let field =
                |name: &'static str| Some((Value::Text(name.into()), request.take(&[code(name)])?));
            return Some(Value::Map(TRANSFER_FIELDS.into_iter().filter_map(field).collect()));
        }
        request.take(VALUE).or_else(|| self.record.take(INPUT))
    }
}
