//! The workload `kafka`: logs to which clients append messages, and which they poll.

use super::{Client, Operation, Settings, Step, Workload, check_kind, done, field};
use serde_json::{Map, Value, json};
use splitbrain_core::Rng;

const KEY_COUNT: usize = 4;

/// The number of polls by each client at the end of the test. These polls show which messages are
/// lost.
const LAST_POLLS: usize = 8;

#[derive(Debug)]
struct Logs {
    /// The number of messages that were sent to each log. The messages of a log are the numbers 1,
    /// 2, 3 and so on, so no two are equal.
    sent: Vec<u64>,
}

pub(super) fn logs(settings: &Settings) -> Box<dyn Workload> {
    Box::new(Logs { sent: vec![0; settings.key_count.unwrap_or(KEY_COUNT).max(1)] })
}

impl Logs {
    fn keys(&self) -> Vec<String> {
        (0..self.sent.len()).map(|key| key.to_string()).collect()
    }
}

impl Workload for Logs {
    fn draw(&mut self, _: usize, client: &Client, rng: &mut Rng) -> Operation {
        let draw = rng.below(100);
        if client.offsets.is_empty() || draw < 3 {
            let mut keys = self.keys();
            rng.shuffle(&mut keys);
            keys.truncate(rng.between(1..=keys.len() as u64) as usize);
            return Operation::new("assign", keys.into());
        }
        if draw < 50 {
            return Operation::new("poll", json!([["poll"]]));
        }
        if draw == 50 {
            return Operation::new("crash", Value::Null);
        }
        let key = rng.index(self.sent.len());
        self.sent[key] += 1;
        Operation::new("send", json!([["send", key.to_string(), self.sent[key]]]))
    }

    fn final_operations(&self) -> Vec<Operation> {
        let mut all = vec![Operation::new("assign", self.keys().into())];
        all.resize(1 + LAST_POLLS, Operation::new("poll", json!([["poll"]])));
        all
    }

    fn next(&mut self, client: &mut Client, operation: &Operation, answer: Option<&Value>) -> Step {
        match operation.f {
            "crash" => Step::Crash,
            "send" => send(operation, answer),
            "assign" => assign(client, operation, answer),
            _ => poll(client, answer),
        }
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
