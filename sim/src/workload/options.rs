//! Reads the options of a workload or a model.

use super::unknown;
use serde_json::{Map, Value};
use std::ops::RangeInclusive;

/// A table of options. It remembers which keys were asked for, so that it can refuse the others.
#[derive(Debug)]
pub(super) struct Options<'a> {
    /// The name of the workload or model.
    owner: &'a str,
    given: &'a Map<String, Value>,
    known: Vec<&'static str>,
}

impl<'a> Options<'a> {
    pub(super) fn new(owner: &'a str, given: &'a Map<String, Value>) -> Options<'a> {
        Options { owner, given, known: Vec::new() }
    }

    /// Returns an option, if it is given. `expected` describes the values that `convert` accepts.
    pub(super) fn get<T>(
        &mut self,
        key: &'static str,
        expected: &str,
        convert: impl FnOnce(&Value) -> Option<T>,
    ) -> Result<Option<T>, String> {
        self.known.push(key);
        let read = |value| {
            convert(value).ok_or_else(|| {
                format!("option `{key}` of `{}`: expected {expected}, found {value}", self.owner)
            })
        };
        self.given.get(key).map(read).transpose()
    }

    pub(super) fn number(
        &mut self,
        key: &'static str,
        range: RangeInclusive<u64>,
    ) -> Result<Option<u64>, String> {
        let expected = format!("a whole number from {} to {}", range.start(), range.end());
        self.get(key, &expected, |value| value.as_u64().filter(|number| range.contains(number)))
    }

    /// Returns an option that is `false` by default.
    pub(super) fn flag(&mut self, key: &'static str) -> Result<bool, String> {
        Ok(self.get(key, "true or false", Value::as_bool)?.unwrap_or(false))
    }

    /// Refuses the keys that nobody has asked for.
    pub(super) fn finish(self) -> Result<(), String> {
        let Some(key) = self.given.keys().filter(|key| !self.known.contains(&key.as_str())).min()
        else {
            return Ok(());
        };
        Err(if self.known.is_empty() {
            format!("`{}` has no options, found `{}`", self.owner, key.escape_debug())
        } else {
            format!("`{}`: {}", self.owner, unknown("option", key, &self.known))
        })
    }
}
