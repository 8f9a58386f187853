//! Histories that a driver records itself.
//!
//! An event has one of two forms. In Splitbrain's form, the fields are those of the model:
//! `"f":"enqueue","element":1`. In Jepsen's form, `value` holds all arguments and answers. In a
//! file, the name of the time tells them apart. A driver writes no times, so the fields decide.

use super::checker::Examined;
use super::model::{Model, malformed};
use crate::protocol::Judgement;
use serde_json::{Map, Value};
use splitbrain_check::formats::{Bar, ImportError, Imported};
use splitbrain_check::{Event, History, Operation, Outcome, Pairing, What};
use std::collections::BTreeMap;
use std::io;

/// The most characters of a description.
const CHARS_MAX: usize = 200;

/// A line of the history file of a driver.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct RecordedEvent {
    /// The client within the driver. Empty if the line names none.
    pub(crate) process: String,
    /// An operation or an answer is an object with the other fields of the line.
    pub(crate) what: What<Value, Value>,
}

impl RecordedEvent {
    /// Returns whether the event describes a fault, as in Jepsen. It does not belong in a history.
    pub(crate) fn is_of_nemesis(&self) -> bool {
        self.process == "nemesis"
    }
}

/// Reads a line of the history file of a driver. A time in the line is ignored.
///
/// # Errors
/// What is wrong with the line, and an example of a correct one.
pub(crate) fn read_event(line: &str) -> Result<RecordedEvent, String> {
    event(line).map_err(|problem| {
        format!(
            r#"{problem}; expected {{"process":0,"type":"invoke","f":"read"}} before an operation, and the `type` "ok", "fail" or "info" after it"#
        )
    })
}

fn event(line: &str) -> Result<RecordedEvent, String> {
    let Ok(Value::Object(mut fields)) = serde_json::from_str(line) else {
        return Err("the line is not a JSON object".to_owned());
    };
    let process = match fields.remove("process") {
        None | Some(Value::Null) => String::new(),
        Some(Value::String(name)) => name,
        Some(Value::Number(number)) => number.to_string(),
        Some(_) => return Err("`process` is not a number or a string".to_owned()),
    };
    let kind = fields.remove("type").ok_or("`type` is missing")?;
    fields.retain(|name, _| !matches!(name.as_str(), "time" | "time_ns" | "index"));
    let what = match kind.as_str() {
        Some("invoke") => What::Invoke(fields.into()),
        Some("ok") => What::Ok(fields.into()),
        Some("fail" | "failed") => What::Fail,
        Some("info" | "unknown") => What::Info,
        _ => return Err(format!("`type` is {}", shortened(kind.to_string()))),
    };
    Ok(RecordedEvent { process, what })
}

/// Describes a recorded operation or answer on one line: `put(key x, 7)`, `[1,2]`, `ok`.
pub(crate) fn describe_recorded(op_or_answer: &Value) -> String {
    let Value::Object(fields) = op_or_answer else {
        return shortened(plain(op_or_answer));
    };
    let others = fields.iter().filter(|(name, _)| !matches!(name.as_str(), "f" | "value"));
    let others: BTreeMap<&String, &Value> = others.collect();
    let others = others.iter().map(|(name, value)| format!("{name} {}", plain(value)));
    let words = others.chain(fields.get("value").map(plain)).collect::<Vec<_>>().join(", ");
    shortened(match fields.get("f") {
        Some(f) if words.is_empty() => plain(f),
        Some(f) => format!("{}({words})", plain(f)),
        None if words.is_empty() => "ok".to_owned(),
        None => words,
    })
}

fn plain(value: &Value) -> String {
    value.as_str().filter(|text| !text.is_empty()).map_or_else(|| value.to_string(), str::to_owned)
}

/// Shortens a text of a driver or a client for a report, and escapes its control characters.
pub(super) fn shortened(text: impl AsRef<str>) -> String {
    let mut short = String::new();
    for (count, character) in text.as_ref().chars().enumerate() {
        match character {
            _ if count == CHARS_MAX => return short + "..",
            _ if character.is_control() => short.extend(character.escape_default()),
            _ => short.push(character),
        }
    }
    short
}

type Operations<'h> = [Operation<&'h Value, &'h Value>];

#[derive(Clone, Copy, PartialEq, Eq)]
enum Form {
    Splitbrain,
    Jepsen,
}

/// Returns the form that a history probably has. Some histories can be read in both forms, and
/// only one has the right meaning.
fn likely_form(model: &Model, operations: &Operations<'_>) -> Form {
    /// Fields of models that Jepsen's form would ignore.
    const OWN_FIELDS: [&str; 12] = [
        "amount", "balances", "changed", "element", "elements", "fence", "id", "limit", "row",
        "rows", "steps", "values",
    ];
    let has_own = |fields: &Value| OWN_FIELDS.iter().any(|name| fields.get(name).is_some());
    let (mut has_own_field, mut has_both_values) = (false, false);
    for operation in operations {
        has_own_field |= has_own(operation.op);
        let Outcome::Ok(answer) = operation.outcome else { continue };
        has_own_field |= has_own(answer);
        if let (Some(argument), Some(value)) = (operation.op.get("value"), answer.get("value")) {
            // In Splitbrain's form, only an addition to a counter has a `value` in both events.
            let is_new_sum = argument != value && value.as_i64().is_some_and(|sum| sum != 0);
            if model.is("counter") && argument.is_i64() && is_new_sum {
                return Form::Splitbrain;
            }
            has_both_values = true;
        }
    }
    if has_own_field && !has_both_values { Form::Splitbrain } else { Form::Jepsen }
}

/// Returns the text of a history, with one line for each event.
fn text(history: &History<Value, Value>, form: Form) -> Vec<u8> {
    let time = if form == Form::Splitbrain { "time_ns" } else { "time" };
    let (mut text, mut pairing, mut invoked) = (String::new(), Pairing::default(), Vec::new());
    let no_fields = Map::new();
    for (index, Event { time_ns, process, what }) in history.events().iter().enumerate() {
        let operation = pairing.next(index, *process, what).ok();
        let (kind, fields) = match what {
            What::Invoke(op) => ("invoke", op.as_object()),
            What::Ok(answer) => ("ok", answer.as_object()),
            What::Fail => ("fail", None),
            What::Info => ("info", None),
        };
        let fields = fields.unwrap_or(&no_fields);
        // A driver may write its operation again, with the outcome added. Splitbrain's form has
        // only the answer.
        let is_repeated = form == Form::Splitbrain && kind == "ok" && fields.contains_key("f");
        let repeated: Option<&&Map<String, Value>> =
            operation.filter(|_| is_repeated).and_then(|operation| invoked.get(operation));
        let is_new = |(name, value): &(&String, &Value)| {
            repeated.is_none_or(|op| op.get(*name) != Some(value))
        };
        let fields_in_order: BTreeMap<&String, &Value> = fields.iter().filter(is_new).collect();
        let rest = fields_in_order
            .into_iter()
            .flat_map(|(name, value)| [format!(",{}:", Value::from(&**name)), value.to_string()]);
        text.extend([format!(r#"{{"{time}":{time_ns},"process":{},"type":"{kind}""#, process.0)]);
        text.extend(rest);
        text.push_str("}\n");
        if kind == "invoke" && operation.is_some() {
            invoked.push(fields);
        }
    }
    text.into_bytes()
}

/// Reads a history in the form that fits. If none fits, takes the form that fits the most events.
fn read(
    model: &Model,
    history: &History<Value, Value>,
    operations: &Operations<'_>,
) -> (Vec<u8>, Result<Imported, ImportError>) {
    let attempt = |form| {
        let text = text(history, form);
        let read = model.read(&text);
        (text, read)
    };
    let lines_read = |read: &Result<Imported, ImportError>| match read {
        Ok(_) => u64::MAX,
        Err(ImportError::Format(error)) => error.line,
        Err(ImportError::NoModel(misfits)) => {
            misfits.iter().map(|misfit| misfit.error.line).max().unwrap_or(0)
        }
        Err(_) => 0,
    };
    let likely = likely_form(model, operations);
    let first = attempt(likely);
    let refused = history.events().get(lines_read(&first.1).saturating_sub(1) as usize);
    let other = match (likely, refused.map(|event| &event.what)) {
        (Form::Splitbrain, Some(_)) => Form::Jepsen,
        // If only an answer is wrong, Splitbrain's form could ignore it and report a violation.
        (Form::Jepsen, Some(What::Invoke(_))) => Form::Splitbrain,
        _ => return first,
    };
    let second = attempt(other);
    if lines_read(&second.1) > lines_read(&first.1) { second } else { first }
}

pub(super) fn judge(model: &Model, history: &History<Value, Value>, budget_steps: u64) -> Examined {
    let operations = match history.operations() {
        Ok(operations) if operations.is_empty() => {
            return Judgement::Unknown("no operation was recorded".to_owned()).into();
        }
        Ok(operations) => operations,
        Err(error) => return malformed(error).into(),
    };
    let read = match read(model, history, &operations).1 {
        Ok(read) => read,
        Err(error) => return model.unreadable(&error).into(),
    };
    let judgement = renumbered(model.judge(&read, budget_steps), &read, &operations);
    Examined { judgement, lacks_reads: !read.reading.observes() }
}

/// Looks for a violation of a model of `splitbrain check`, as Jepsen does: a history without an
/// anomaly is valid, even if this does not prove the level. The positions in a contradiction are
/// those in [`History::operations`].
///
/// # Errors
/// The model or the level is unknown, or the model cannot read the history.
pub fn find_violation(
    model: &str,
    level: Option<&str>,
    history: &History<Value, Value>,
) -> Result<Judgement, String> {
    let model = Model::new(model, model, level, &Map::new())?;
    let operations = history.operations().map_err(|error| error.to_string())?;
    let read = read(&model, history, &operations).1.map_err(|error| error.to_string())?;
    Ok(renumbered(model.find_violation(&read)?, &read, &operations))
}

/// Replaces the positions of the model by those in `operations`.
fn renumbered(mut judgement: Judgement, read: &Imported, operations: &Operations<'_>) -> Judgement {
    if let Judgement::Invalid { contradiction, .. } = &mut judgement {
        let bars = read.reading.bars();
        let is_unchanged = bars.len() == operations.len()
            && bars.iter().zip(operations).all(|(bar, operation)| is_same(bar, operation));
        if !is_unchanged {
            for positions in [&mut contradiction.operations, &mut contradiction.mentioned] {
                let found =
                    positions.iter().filter_map(|bar| position(bars.get(*bar)?, operations));
                *positions = found.collect();
            }
        }
    }
    judgement
}

fn is_same(bar: &Bar, operation: &Operation<&Value, &Value>) -> bool {
    (bar.process, bar.invoked.time_ns) == (operation.process, operation.invoked.time_ns)
}

/// Finds the operation of a bar, for a model that splits or skips operations, as `log` does. A part
/// of an operation has its times, but can have a process of its own.
fn position(bar: &Bar, operations: &Operations<'_>) -> Option<usize> {
    let end = |operation: &Operation<&Value, &Value>| operation.completed.map(|at| at.time_ns);
    let starting = operations.iter().enumerate().rev();
    let starting = starting.filter(|(_, one)| one.invoked.time_ns == bar.invoked.time_ns);
    let best = starting.max_by_key(|(_, operation)| {
        (is_same(bar, operation), end(operation) == bar.completed.map(|at| at.time_ns))
    });
    best.map(|(position, _)| position)
}

/// Writes a history, even if it is malformed or does not fit the model. The user needs the file to
/// find the line of an error.
pub(super) fn write(
    model: &Model,
    history: &History<Value, Value>,
    out: &mut dyn io::Write,
) -> io::Result<()> {
    out.write_all(&read(model, history, &history.operations().unwrap_or_default()).0)
}
