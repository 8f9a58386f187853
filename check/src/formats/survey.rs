//! The functions of a file and the forms of their values.
//!
//! Names alone do not identify the model: `:read` returns the value of a register, a set, a
//! counter, the accounts of a bank or the steps of a transaction.

use super::catalog::functions::READ;
use super::prepare::Preparation;
use super::{Format, FormatError, Input, Kind, Record, Value, read_prepared};
use crate::ProcessId;
use std::collections::BTreeMap;

/// Forms of values, as a set.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Forms(u16);

impl Forms {
    pub(super) const NIL: Forms = Forms(1);
    pub(super) const NUMBER: Forms = Forms(2);
    /// Text or a keyword.
    pub(super) const TEXT: Forms = Forms(4);
    pub(super) const MAP: Forms = Forms(8);
    /// A list without elements.
    pub(super) const EMPTY: Forms = Forms(16);
    /// `[a b]`, where `a` is not `nil`, a list or a map.
    pub(super) const PAIR: Forms = Forms(32);
    /// Any other list.
    pub(super) const LIST: Forms = Forms(64);
    /// `[[:r x nil] [:append y 1]]`.
    pub(super) const STEPS: Forms = Forms(128);
    /// `[[:send x 1] [:poll]]`.
    pub(super) const MESSAGES: Forms = Forms(256);
    /// `[nil a]`: an unknown version, and a value.
    pub(super) const VERSIONED: Forms = Forms(512);
    /// Text that looks like a number or another value: `"1"`.
    pub(super) const LOOKALIKE: Forms = Forms(1024);
    /// `true`, or a number that is not an integer.
    pub(super) const SCALAR: Forms = Forms(2048);
    /// The forms of a set or a list.
    pub(super) const LISTS: Forms = Forms(16 | 32 | 64);

    pub(super) fn of(value: &Value<'_>) -> Forms {
        let list = match value {
            Value::Nil => return Forms::NIL,
            Value::Integer(_) => return Forms::NUMBER,
            Value::Text(text) if looks_like_value(text) => return Forms::LOOKALIKE,
            Value::Bool(_) | Value::Number(_) => return Forms::SCALAR,
            Value::Text(_) | Value::Keyword(_) => return Forms::TEXT,
            Value::Map(_) => return Forms::MAP,
            Value::List(list) => list,
        };
        let functions = |names: &[&str]| {
            list.iter().all(|step| {
                let step = step.as_list().unwrap_or_default();
                let name = step.first().and_then(Value::as_str);
                name.is_some_and(|name| names.contains(&name)) && step.len() <= 3
            })
        };
        match &list[..] {
            [] => Forms::EMPTY,
            _ if functions(&["r", "read", "w", "write", "append"]) => Forms::STEPS,
            _ if functions(&["send", "poll"]) => Forms::MESSAGES,
            [Value::Nil, _] => Forms::VERSIONED,
            [Value::List(_) | Value::Map(_), _] => Forms::LIST,
            [_, _] => Forms::PAIR,
            _ => Forms::LIST,
        }
    }

    fn add(&mut self, forms: Forms) {
        self.0 |= forms.0;
    }

    /// Returns whether the set contains any of these.
    pub(super) fn has(self, forms: Forms) -> bool {
        self.0 & forms.0 != 0
    }

    /// Returns whether the set is not empty and contains only these.
    pub(super) fn only(self, forms: Forms) -> bool {
        self.0 != 0 && self.0 & !forms.0 == 0
    }

    pub(super) const fn or(self, forms: Forms) -> Forms {
        Forms(self.0 | forms.0)
    }
}

/// Returns whether this text would be another value without its quotes.
pub(super) fn looks_like_value(text: &str) -> bool {
    matches!(text, "nil" | "null" | "true" | "false")
        || text.starts_with(|first: char| first.is_ascii_digit() || "+-.".contains(first))
            && text.parse::<f64>().is_ok()
}

/// The fields that can contain the name of a lock.
pub(super) const LOCK_FIELDS: [&str; 4] = ["lock", "name", "resource", "mutex"];

/// Returns the name of the lock that an operation uses. Harnesses write it as the value or in one
/// of several fields.
pub(super) fn lock_name<'r>(record: &'r Record<'_>) -> Option<&'r str> {
    let mut fields = record.more.iter().filter(|(name, _)| LOCK_FIELDS.contains(&&**name));
    let value = record.value.as_ref().and_then(Value::as_str);
    value.or_else(|| fields.find_map(|(_, value)| value.as_str()))
}

/// The forms of some values, and of the second elements of the pairs among them.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Values {
    pub(super) forms: Forms,
    pub(super) seconds: Forms,
}

impl Values {
    pub(super) fn is_empty(self) -> bool {
        self.forms == Forms::default()
    }

    fn add(&mut self, value: Option<&Value<'_>>) {
        let value = value.unwrap_or(&Value::Nil);
        let form = Forms::of(value);
        self.forms.add(form);
        if let (Forms::PAIR, Some([_, second])) = (form, value.as_list()) {
            self.seconds.add(Forms::of(second));
        }
    }
}

/// How a file uses a function.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Usage {
    /// The values of its invocations.
    pub(super) arguments: Values,
    /// The values of its successful answers.
    pub(super) answers: Values,
    /// Whether an event has the field `key`.
    pub(super) has_key: bool,
    /// Whether an event is in another format than `jsonl`.
    pub(super) is_foreign: bool,
}

/// The forms in a file, or in its start.
#[expect(clippy::struct_excessive_bools, reason = "these properties are independent")]
#[derive(Debug, Default)]
pub(super) struct Survey {
    /// Maps each function to its usage.
    pub(super) functions: BTreeMap<String, Usage>,
    pub(super) invocations: usize,
    pub(super) events: usize,
    /// Whether the file calls its times `time_ns`, as in `jsonl`, but also names the function in a
    /// completion. In `jsonl`, only invocations name the function.
    pub(super) repeats_function: bool,
    /// Whether an operation has a `key` that is not `nil`.
    pub(super) has_key_field: bool,
    /// Whether the empty string is written.
    pub(super) writes_empty: bool,
    /// Whether a read returns `nil`.
    pub(super) reads_nil: bool,
    /// See [`Preparation::has_seconds`].
    pub(super) has_seconds: bool,
    /// Whether locks have names. This is `false` if each client always uses the same value, and no
    /// other client uses it: then the value may be the name of the client.
    pub(super) has_lock_names: bool,
    /// Maps each lock to the first client that used it.
    locks: BTreeMap<String, ProcessId>,
    /// Maps each client to the first lock that it used.
    lockers: BTreeMap<ProcessId, String>,
}

impl Survey {
    fn add(&mut self, record: &Record<'_>) {
        self.events += 1;
        let is_invocation = record.kind == Kind::Invoke;
        self.repeats_function |= record.native && !is_invocation && record.f.is_some();
        self.invocations += usize::from(is_invocation);
        let value = record.value.as_ref().map(|value| match (&record.key, value.as_list()) {
            (None, Some([_, value])) => value,
            _ => value,
        });
        let is_read = record.f.as_deref().is_none_or(|name| READ.names.contains(&name));
        self.reads_nil |= record.kind == Kind::Ok && is_read && value == Some(&Value::Nil);
        self.writes_empty |= is_invocation && !is_read && value.and_then(Value::as_str) == Some("");
        self.has_key_field |= record.key.as_ref().is_some_and(|key| *key != Value::Nil);
        if !matches!(record.kind, Kind::Invoke | Kind::Ok) || record.native && record.f.is_none() {
            return;
        }
        let name = record.f.as_deref().unwrap_or_default();
        let usage = self.functions.entry(name.to_owned()).or_default();
        usage.has_key |= record.key.is_some();
        usage.is_foreign |= !record.native;
        let values = if is_invocation { &mut usage.arguments } else { &mut usage.answers };
        values.add(record.value.as_ref());
        if is_invocation && matches!(name, "acquire" | "lock" | "release" | "unlock") {
            self.lock(record);
        }
    }

    fn lock(&mut self, record: &Record<'_>) {
        let Some(lock) = lock_name(record) else {
            return;
        };
        let client = *self.locks.entry(lock.to_owned()).or_insert(record.process);
        let own = self.lockers.entry(record.process).or_insert_with(|| lock.to_owned());
        let is_field = record.value.as_ref().and_then(Value::as_str).is_none();
        self.has_lock_names |= client != record.process || own != lock || is_field;
    }

    /// Returns the usage of the functions with these names.
    pub(super) fn named(&self, names: &[&str]) -> impl Iterator<Item = &Usage> {
        names.iter().filter_map(|name| self.functions.get(*name))
    }

    /// Reads the start of a file. An error is reported when the whole text is read.
    pub(super) fn of_head(head: &[u8], format: Option<Format>) -> Survey {
        let preparation = Preparation { is_head: true, ..Preparation::default() };
        Survey::with(preparation, Box::new(head), format, |_| ()).0
    }

    /// Reads a text up to its first error, and passes each event to `each`.
    pub(super) fn of(
        text: Input<'_>,
        format: Option<Format>,
        each: impl FnMut(&mut Record<'_>) + Send,
    ) -> (Survey, Result<(), FormatError>) {
        Survey::with(Preparation::default(), text, format, each)
    }

    fn with(
        mut preparation: Preparation,
        text: Input<'_>,
        format: Option<Format>,
        mut each: impl FnMut(&mut Record<'_>) + Send,
    ) -> (Survey, Result<(), FormatError>) {
        let mut survey = Survey::default();
        let read = read_prepared(text, format, &mut preparation, &mut |record| {
            survey.add(record);
            each(record);
            Ok(())
        });
        survey.has_seconds = preparation.has_seconds;
        (survey, read.map(drop))
    }
}
