//! Reads the lines in which a client reports the outcomes of its operations.

use serde_json::{Map, Value};
use splitbrain_check::transactions::Name;
use splitbrain_core::Outcome;
use std::sync::Arc;

/// The line for a success without an answer.
pub(super) const OK: &str = r#"{"type":"ok"}"#;

pub(super) const BOOLEAN: &str = "true or false";

/// The fields of a line.
#[derive(Debug)]
pub struct Fields(pub(super) Map<String, Value>);

impl Fields {
    /// Returns a field. `kind` describes the values that `convert` accepts.
    ///
    /// # Errors
    /// The field is missing, or has another kind of value.
    pub fn required<'a, T>(
        &'a self,
        name: &str,
        kind: &str,
        convert: impl FnOnce(&'a Value) -> Option<T>,
    ) -> Result<T, String> {
        let value = self.0.get(name).ok_or_else(|| format!("`{name}` is missing"))?;
        convert(value).ok_or_else(|| format!("`{name}` is not {kind}"))
    }

    /// Returns a field that may be missing or `null`.
    pub(super) fn optional<'a, T>(
        &'a self,
        name: &str,
        kind: &str,
        convert: impl FnOnce(&'a Value) -> Option<T>,
    ) -> Result<Option<T>, String> {
        let is_given = self.0.get(name).is_some_and(|value| !value.is_null());
        is_given.then(|| self.required(name, kind, convert)).transpose()
    }

    /// Returns a field that may be `null`, but not missing. Otherwise, a typing error in its name
    /// would look like an empty answer of the system.
    pub(super) fn nullable<'a, T>(
        &'a self,
        name: &str,
        kind: &str,
        convert: impl FnOnce(&'a Value) -> Option<T>,
    ) -> Result<Option<T>, String> {
        self.required(name, kind, Some)?;
        self.optional(name, kind, convert)
    }
}

/// Reads the outcome in a line. `answer` reads the fields of a success.
pub(super) fn outcome(
    line: &str,
    answer: impl FnOnce(&Fields) -> Result<Value, String>,
) -> Result<Outcome<Value>, String> {
    let Ok(Value::Object(fields)) = serde_json::from_str(line) else {
        return Err("the line is not a JSON object".to_owned());
    };
    let fields = Fields(fields);
    match fields.required("type", "a string", Value::as_str)? {
        "ok" => answer(&fields).map(Outcome::Ok),
        "fail" | "failed" => Ok(Outcome::Fail("the client reports a failure")),
        "unknown" | "info" => Ok(Outcome::Info),
        other => Err(format!("`type` is {other:?}")),
    }
}

/// Returns a string, or the text of a number.
pub(super) fn text(value: &Value) -> Option<Arc<str>> {
    match value {
        Value::String(text) => Some(text.as_str().into()),
        Value::Number(number) => Some(number.to_string().into()),
        _ => None,
    }
}

/// Returns a whole number. Many stores return it as a string, and some libraries as `7.0`.
pub(super) fn integer(value: &Value) -> Option<i64> {
    let text = text(value)?;
    text.strip_suffix(".0").filter(|_| value.is_number()).unwrap_or(&text).parse().ok()
}

/// Returns an element that a system has returned. Any other text than a number was never written,
/// and the checker reports it.
pub(super) fn element(value: &Value) -> Option<Name> {
    integer(value).map(Name::Number).or_else(|| text(value).map(Name::Text))
}
