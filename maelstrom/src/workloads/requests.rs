//! The requests and answers of each operation in Maelstrom's protocol.

use super::Operation;
use serde_json::{Map, Value, json};
use std::collections::BTreeMap;

/// Returns the next step of an operation. The last argument is the answer to the last request, or
/// `None` at the start. The caller handles answers of type `error`.
pub(super) type Exchange = fn(&mut Client, &Operation, Option<&Value>) -> Step;

/// What a client does next.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Step {
    /// It sends a request with this body.
    Request(Value),
    /// The operation succeeded. This is its value in the history.
    Done(Value),
    /// The answer does not follow the protocol.
    Malformed(String),
    /// The client crashes.
    Crash,
}

/// The state that a client keeps between its operations.
#[derive(Clone, Debug, Default)]
pub(super) struct Client {
    /// The next offset to poll for each assigned log.
    offsets: BTreeMap<String, i64>,
    /// The result of the current operation, while its second request runs. Only `kafka` uses this:
    /// after a poll, the client commits its offsets.
    result: Option<Value>,
}

/// Checks the type of an answer and returns one of its fields.
fn field<'a>(answer: &'a Value, kind: &str, name: &str) -> Result<&'a Value, String> {
    check_kind(answer, kind)?;
    answer.get(name).ok_or_else(|| format!("`{kind}` without the field `{name}`"))
}

fn check_kind(answer: &Value, kind: &str) -> Result<(), String> {
    if answer["type"] == kind {
        return Ok(());
    }
    Err(format!("expected an answer of type `{kind}`, found {}", answer["type"]))
}

fn done(result: Result<Value, String>) -> Step {
    result.map_or_else(Step::Malformed, Step::Done)
}

/// Reads an answer without a result.
fn confirmed(operation: &Operation, answer: &Value) -> Step {
    done(check_kind(answer, &format!("{}_ok", operation.f)).map(|()| operation.value.clone()))
}

pub(super) fn echo(_: &mut Client, operation: &Operation, answer: Option<&Value>) -> Step {
    match answer {
        None => Step::Request(json!({ "type": "echo", "echo": operation.value })),
        Some(answer) => done(field(answer, "echo_ok", "echo").cloned()),
    }
}

pub(super) fn unique_id(_: &mut Client, _: &Operation, answer: Option<&Value>) -> Step {
    match answer {
        None => Step::Request(json!({ "type": "generate" })),
        Some(answer) => done(field(answer, "generate_ok", "id").cloned()),
    }
}

pub(super) fn broadcast(_: &mut Client, operation: &Operation, answer: Option<&Value>) -> Step {
    elements(("message", "messages"), operation, answer)
}

pub(super) fn set(_: &mut Client, operation: &Operation, answer: Option<&Value>) -> Step {
    elements(("element", "value"), operation, answer)
}

/// `one` is the field of an element in a request, and `all` that of the list in an answer.
fn elements((one, all): (&str, &str), operation: &Operation, answer: Option<&Value>) -> Step {
    match (operation.f, answer) {
        ("read", None) => Step::Request(json!({ "type": "read" })),
        (add, None) => Step::Request(json!({ "type": add, one: operation.value })),
        ("read", Some(answer)) => done(field(answer, "read_ok", all).and_then(|list| match list {
            // Programs in Go write an empty list as null.
            Value::Null => Ok(json!([])),
            Value::Array(_) => Ok(list.clone()),
            _ => Err(format!("`read_ok`: expected a list in `{all}`, found {list}")),
        })),
        (_, Some(answer)) => confirmed(operation, answer),
    }
}

pub(super) fn counter(_: &mut Client, operation: &Operation, answer: Option<&Value>) -> Step {
    match (operation.f, answer) {
        ("read", None) => Step::Request(json!({ "type": "read" })),
        (_, None) => Step::Request(json!({ "type": "add", "delta": operation.value })),
        ("read", Some(answer)) => done(field(answer, "read_ok", "value").and_then(|value| {
            let expected = || format!("`read_ok`: expected an integer in `value`, found {value}");
            value.is_i64().then(|| value.clone()).ok_or_else(expected)
        })),
        (_, Some(answer)) => confirmed(operation, answer),
    }
}

pub(super) fn register(_: &mut Client, operation: &Operation, answer: Option<&Value>) -> Step {
    let (key, value) = (&operation.value[0], &operation.value[1]);
    match (operation.f, answer) {
        ("read", None) => Step::Request(json!({ "type": "read", "key": key })),
        ("write", None) => Step::Request(json!({ "type": "write", "key": key, "value": value })),
        (_, None) => {
            Step::Request(json!({ "type": "cas", "key": key, "from": value[0], "to": value[1] }))
        }
        ("read", Some(answer)) => {
            done(field(answer, "read_ok", "value").map(|read| json!([key, read])))
        }
        (_, Some(answer)) => confirmed(operation, answer),
    }
}

pub(super) fn list_transaction(
    _: &mut Client,
    operation: &Operation,
    answer: Option<&Value>,
) -> Step {
    let Some(answer) = answer else {
        return Step::Request(json!({ "type": "txn", "txn": operation.value }));
    };
    done(field(answer, "txn_ok", "txn").and_then(|steps| {
        // The generator compares the steps with the request. It would take "7" for 7.
        let is_step = |step: &Value| step[0] == "r" || step[2].is_number();
        let are_steps = steps.as_array().is_some_and(|steps| steps.iter().all(is_step));
        let expected =
            || format!("`txn_ok`: expected the same steps as in the request, found {steps}");
        are_steps.then(|| steps.clone()).ok_or_else(expected)
    }))
}

/// A read of 0 stands for null. Maps in Go return 0 for a missing key, and no transaction writes 0.
pub(super) fn register_transaction(
    client: &mut Client,
    operation: &Operation,
    answer: Option<&Value>,
) -> Step {
    let mut next = list_transaction(client, operation, answer);
    if let Step::Done(Value::Array(steps)) = &mut next {
        let is_missing = |step: &&mut Value| step[0] == "r" && step[2].as_f64() == Some(0.0);
        steps.iter_mut().filter(is_missing).for_each(|step| step[2] = Value::Null);
    }
    next
}

pub(super) fn log(client: &mut Client, operation: &Operation, answer: Option<&Value>) -> Step {
    match operation.f {
        "crash" => Step::Crash,
        "send" => send(operation, answer),
        "assign" => assign(client, operation, answer),
        _ => poll(client, answer),
    }
}

fn send(operation: &Operation, answer: Option<&Value>) -> Step {
    let (key, message) = (&operation.value[0][1], &operation.value[0][2]);
    let Some(answer) = answer else {
        return Step::Request(json!({ "type": "send", "key": key, "msg": message }));
    };
    done(field(answer, "send_ok", "offset").and_then(|offset| {
        let expected = || format!("`send_ok`: expected an integer in `offset`, found {offset}");
        offset.is_i64().then(|| json!([["send", key, [offset, message]]])).ok_or_else(expected)
    }))
}

/// The final reads start at the beginning of each log. Earlier polls continue at the client's own
/// offset. If the client has no offset for a log yet, they start at the committed offset.
fn assign(client: &mut Client, operation: &Operation, answer: Option<&Value>) -> Step {
    let keys = operation.value.as_array().into_iter().flatten().filter_map(Value::as_str);
    if operation.is_final {
        client.offsets = keys.map(|key| (key.to_owned(), 0)).collect();
        return Step::Done(operation.value.clone());
    }
    let Some(answer) = answer else {
        let keys = &operation.value;
        return Step::Request(json!({ "type": "list_committed_offsets", "keys": keys }));
    };
    done(field(answer, "list_committed_offsets_ok", "offsets").map(|committed| {
        let next = |key: &str| {
            let known = client.offsets.get(key).copied().or_else(|| committed[key].as_i64());
            (key.to_owned(), known.unwrap_or(0))
        };
        client.offsets = keys.map(next).collect();
        operation.value.clone()
    }))
}

fn poll(client: &mut Client, answer: Option<&Value>) -> Step {
    let Some(answer) = answer else {
        client.result = None;
        return Step::Request(json!({ "type": "poll", "offsets": client.offsets }));
    };
    if let Some(result) = client.result.take() {
        return done(check_kind(answer, "commit_offsets_ok").map(|()| result));
    }
    let polled = match field(answer, "poll_ok", "msgs").and_then(last_offsets) {
        Ok(polled) => polled,
        Err(reason) => return Step::Malformed(reason),
    };
    let result = json!([["poll", answer["msgs"]]]);
    if polled.is_empty() {
        return Step::Done(result);
    }
    for (key, offset) in &polled {
        let next = client.offsets.entry(key.clone()).or_default();
        *next = (*next).max(offset.as_i64().unwrap_or(0) + 1);
    }
    client.result = Some(result);
    Step::Request(json!({ "type": "commit_offsets", "offsets": polled }))
}

/// Returns the greatest offset of each log with messages.
fn last_offsets(messages: &Value) -> Result<Map<String, Value>, String> {
    let expected = || {
        format!("`poll_ok`: expected {{key: [[offset, message], ..]}} in `msgs`, found {messages}")
    };
    let mut last = Map::new();
    for (key, pairs) in messages.as_object().ok_or_else(expected)? {
        // Programs in Go write an empty list as null.
        if pairs.is_null() {
            continue;
        }
        let pairs = pairs.as_array().ok_or_else(expected)?;
        let offsets: Option<Vec<i64>> = pairs
            .iter()
            .map(|pair| pair.as_array().filter(|pair| pair.len() == 2)?[0].as_i64())
            .collect();
        if let Some(offset) = offsets.ok_or_else(expected)?.into_iter().max() {
            last.insert(key.clone(), offset.into());
        }
    }
    Ok(last)
}
