//! The history of the clients' operations, and its judgement.

use crate::levels::Check;
use crate::rewritten::Rewritten;
use crate::workloads::Operation;
use anyhow::Context as _;
use serde_json::{Value, json};
use splitbrain::protocol::Judgement;
use splitbrain::workload::find_violation;
use splitbrain_check::formats::{self, Format, Target};
use splitbrain_history::{History, ProcessId, What};
use std::io::Write as _;

/// An event of a client, as Jepsen records it.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Event {
    pub(crate) time_ns: u64,
    /// The client. It gets a new number after an operation with unknown outcome.
    pub(crate) process: usize,
    pub(crate) kind: Kind,
    pub(crate) operation: Operation,
    pub(crate) error: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Invoke,
    Ok,
    /// The operation did not happen.
    Fail,
    /// The outcome is unknown.
    Info,
}

impl Kind {
    fn name(self) -> &'static str {
        match self {
            Kind::Invoke => "invoke",
            Kind::Ok => "ok",
            Kind::Fail => "fail",
            Kind::Info => "info",
        }
    }
}

/// The fields of an operation in an event.
fn fields(Operation { f, value, is_final }: &Operation) -> Value {
    let mut fields = json!({ "f": f, "value": value });
    if *is_final {
        fields["final?"] = true.into();
    }
    fields
}

/// Returns the events as JSON, one per line.
pub(crate) fn json_lines(events: &[Event]) -> Vec<u8> {
    let mut text = Vec::new();
    for (index, event) in events.iter().enumerate() {
        let mut line = fields(&event.operation);
        (line["index"], line["time"]) = (index.into(), event.time_ns.into());
        (line["process"], line["type"]) = (event.process.into(), event.kind.name().into());
        if let Some(error) = &event.error {
            line["error"] = error.as_str().into();
        }
        // Writing to memory cannot fail.
        let _ = writeln!(text, "{line}");
    }
    text
}

/// Returns the events as Jepsen's `history.edn`.
pub(crate) fn edn(events: &[Event]) -> anyhow::Result<Vec<u8>> {
    let text = json_lines(events);
    let mut edn = Vec::new();
    if !events.is_empty() {
        let records = formats::plain_records(|| Ok(&text[..]), Some(Format::Json))?;
        formats::write_records(&records, Target::Edn, &mut edn)?;
    }
    // Jepsen names the steps of transactions by keywords: `[:append 9 1]`.
    let mut text = String::with_capacity(edn.len());
    for (line, event) in String::from_utf8(edn)?.lines().zip(events) {
        let mut line = line.to_owned();
        let names: &[&str] = match event.operation.f {
            "txn" => &["r", "w", "append"],
            "send" | "poll" => &["send", "poll"],
            _ => &[],
        };
        for name in names {
            line = line.replace(&format!("[\"{name}\""), &format!("[:{name}"));
        }
        text.push_str(&line);
        text.push('\n');
    }
    Ok(text.into_bytes())
}

/// Returns the events as Jepsen's `history.txt`: the process, type, function, value and error of an
/// event in each line, separated by tabs. Values look as in `history.edn`.
pub(crate) fn lines(events: &[Event]) -> anyhow::Result<Vec<u8>> {
    let plain = |event: &Event| {
        let mut event = Event { error: None, ..event.clone() };
        event.operation.is_final = false;
        event
    };
    let edn = String::from_utf8(edn(&events.iter().map(plain).collect::<Vec<_>>())?)?;
    let mut text = Vec::new();
    for (index, (event, line)) in events.iter().zip(edn.lines()).enumerate() {
        let (before, value) = line.split_once(", :value ").context("an event has no value")?;
        let end = format!(", :time {}, :index {index}}}", event.time_ns);
        let value = value.strip_suffix(&end).unwrap_or(value);
        // Jepsen writes the key and the value of a register as a pair.
        let value = match before.split_once(", :key ") {
            Some((_, key)) => format!("[{key} {value}]"),
            None => value.to_owned(),
        };
        let (kind, f) = (event.kind.name(), event.operation.f);
        write!(text, "{}\t:{kind}\t:{f}\t{value}", event.process)?;
        if let Some(error) = &event.error {
            write!(text, "\t{}", error.replace('\n', " "))?;
        }
        text.push(b'\n');
    }
    Ok(text)
}

/// The maximum number of transactions for which causal consistency is checked if the order of each
/// process does not count. The time grows with the square of this number.
const CAUSAL_MAX: usize = 4_000;

/// Checks the history with a model, at each of these levels in order. Returns the first judgement
/// that is not valid.
pub(crate) fn judge(model: &str, events: &[Event], checks: &[Check]) -> anyhow::Result<Judgement> {
    // If the nodes do not start, there are no operations.
    if events.is_empty() {
        return Ok(Judgement::Valid);
    }
    if checks.is_empty() {
        return judge_events(model, events, [None]);
    }
    let (usual, rewritten): (Vec<&Check>, Vec<&Check>) =
        checks.iter().partition(|check| check.has_sessions);
    let judgement = judge_events(model, events, usual.iter().map(|it| Some(it.level.name())))?;
    if !matches!(judgement, Judgement::Valid) || rewritten.is_empty() {
        return Ok(judgement);
    }
    let history = Rewritten::new(events);
    let is_long = history.events.len() / 2 > CAUSAL_MAX;
    let level = |check: &Check| match check.level.name() {
        "causal" if is_long => Some("read-atomic"),
        name => Some(name),
    };
    let levels = rewritten.into_iter().map(level);
    let mut judgement = judge_events("rw-register", &history.events, levels)?;
    if let Judgement::Invalid { what, contradiction } = &mut judgement {
        *what = history.restore(what);
        let positions = contradiction.operations.iter_mut().chain(&mut contradiction.mentioned);
        positions.for_each(|position| *position = history.original(*position));
    }
    Ok(judgement)
}

fn judge_events(
    model: &str,
    events: &[Event],
    levels: impl IntoIterator<Item = Option<&'static str>>,
) -> anyhow::Result<Judgement> {
    let mut history = History::new();
    for Event { time_ns, process, kind, operation, .. } in events {
        let what = match kind {
            Kind::Invoke => What::Invoke(fields(operation)),
            Kind::Ok => What::Ok(fields(operation)),
            Kind::Fail => What::Fail,
            Kind::Info => What::Info,
        };
        let process = ProcessId(*process as u64);
        history.push(splitbrain_history::Event { time_ns: *time_ns, process, what });
    }
    for level in levels {
        match find_violation(model, level, &history) {
            Ok(Judgement::Valid) => {}
            Ok(judgement) => return Ok(judgement),
            Err(problem) => anyhow::bail!("the history cannot be checked: {problem}"),
        }
    }
    Ok(Judgement::Valid)
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use crate::levels;
    use splitbrain_check::formats::Fail;

    pub(crate) fn event(
        ms: u64,
        process: usize,
        kind: Kind,
        f: &'static str,
        value: Value,
    ) -> Event {
        let operation = Operation { f, value, is_final: false };
        Event { time_ns: ms * 1_000_000, process, kind, operation, error: None }
    }

    #[test]
    fn a_lost_broadcast_and_a_stale_register_are_invalid() {
        let verdict = |model: &str, events: &[Event]| judge(model, events, &[]).unwrap();
        let mut lost = vec![
            event(0, 0, Kind::Invoke, "broadcast", json!(7)),
            event(1, 0, Kind::Ok, "broadcast", json!(7)),
            event(2, 1, Kind::Invoke, "read", Value::Null),
            event(3, 1, Kind::Ok, "read", json!([])),
        ];
        lost[2].operation.is_final = true;
        lost[3].operation.is_final = true;
        assert!(matches!(verdict("g-set", &lost), Judgement::Invalid { .. }));
        lost[3].operation.value = json!([7]);
        assert_eq!(verdict("g-set", &lost), Judgement::Valid);
        let mut stale = vec![
            event(0, 0, Kind::Invoke, "write", json!([1, 3])),
            event(1, 0, Kind::Ok, "write", json!([1, 3])),
            event(2, 0, Kind::Invoke, "write", json!([1, 4])),
            event(3, 0, Kind::Ok, "write", json!([1, 4])),
            event(4, 1, Kind::Invoke, "read", json!([1, null])),
            event(5, 1, Kind::Ok, "read", json!([1, 3])),
        ];
        assert!(matches!(verdict("cas-register", &stale), Judgement::Invalid { .. }));
        stale[5].operation.value = json!([1, 4]);
        assert_eq!(verdict("cas-register", &stale), Judgement::Valid);
        assert!(String::from_utf8(edn(&stale).unwrap()).unwrap().contains(":f :write"));
        stale[5].error = Some("timeout".to_owned());
        let text = String::from_utf8(lines(&stale).unwrap()).unwrap();
        assert!(text.starts_with("0\t:invoke\t:write\t[1 3]\n"), "{text}");
        assert!(text.ends_with("1\t:ok\t:read\t[1 4]\ttimeout\n"), "{text}");
    }

    #[test]
    fn an_operation_without_an_answer_belongs_to_its_key() {
        let events = |end: Kind| {
            [
                event(0, 0, Kind::Invoke, "write", json!([1, 3])),
                event(1, 1, Kind::Invoke, "cas", json!([2, [1, 2]])),
                event(2, 1, Kind::Fail, "cas", json!([2, [1, 2]])),
                event(3, 0, end, "write", json!([1, 3])),
                event(4, 1, Kind::Invoke, "read", json!([1, null])),
                event(5, 1, Kind::Ok, "read", json!([1, 3])),
            ]
        };
        assert_eq!(judge("cas-register", &events(Kind::Info), &[]).unwrap(), Judgement::Valid);
        let failed = judge("cas-register", &events(Kind::Fail), &[]).unwrap();
        let Judgement::Invalid { contradiction, .. } = failed else { panic!("{failed:?}") };
        assert_eq!(contradiction.operations, [2]);
    }

    /// The reader sees only one of two writes of a transaction. Only the order of the elements in
    /// the last read shows this for lists.
    #[test]
    fn weak_levels_of_lists_are_checked() {
        let mut events = Vec::new();
        let mut run = |process: usize, value: Value| {
            for kind in [Kind::Invoke, Kind::Ok] {
                events.push(event(events.len() as u64, process, kind, "txn", value.clone()));
            }
        };
        run(0, json!([["append", 1, 1]]));
        run(1, json!([["append", 1, 2], ["append", 2, 3]]));
        run(2, json!([["r", 2, [3]], ["r", 1, [1]]]));
        run(3, json!([["r", 1, [1, 2]]]));
        let text = String::from_utf8(lines(&events).unwrap()).unwrap();
        assert!(text.ends_with("3\t:ok\t:txn\t[[:r 1 [1 2]]]\n"), "{text}");
        let verdict = |level: &str, events: &[Event]| {
            let checks = levels::checks(level, true).unwrap().0;
            judge("list-append", events, &checks).unwrap()
        };
        assert_eq!(verdict("read-committed", &events), Judgement::Valid);
        for level in ["monotonic-atomic-view", "read-atomic", "parallel-snapshot-isolation"] {
            let Judgement::Invalid { what, contradiction } = verdict(level, &events) else {
                panic!("{level}")
            };
            let reader = "{read 2 -> [3], read 1 -> [1]} by p2 (0.004s..0.005s) saw it";
            assert!(what.contains(reader), "{level}: {what}");
            assert!(!what.contains("p1000"), "{what}");
            assert!(contradiction.operations.iter().all(|position| *position < 4));
            assert_eq!(verdict(level, &events[..6]), Judgement::Valid, "{level}");
        }
        // A process may go back if only different processes can notice it.
        let mut stale = events[..4].to_vec();
        for (ms, value) in [(10, json!([["r", 1, [1, 2]]])), (12, json!([["r", 1, [1]]]))] {
            stale.push(event(ms, 2, Kind::Invoke, "txn", value.clone()));
            stale.push(event(ms + 1, 2, Kind::Ok, "txn", value));
        }
        assert_eq!(verdict("causal-cerone", &stale), Judgement::Valid);
    }

    #[test]
    fn steps_have_keywords_that_the_checkers_read() {
        let mut events = Vec::new();
        for (ms, f, invoked, completed) in [
            (0, "send", json!([["send", "2", 5]]), json!([["send", "2", [0, 5]]])),
            (2, "poll", json!([["poll"]]), json!([["poll", { "2": [[0, 5]] }]])),
        ] {
            events.push(event(ms, 0, Kind::Invoke, f, invoked));
            events.push(event(ms + 1, 0, Kind::Ok, f, completed));
        }
        let text = edn(&events).unwrap();
        assert!(String::from_utf8_lossy(&text).contains("[[:poll {"));
        let candidates = formats::candidates(Some("log"), None);
        let imported =
            formats::import(|| Ok(&text[..]), Some(Format::Edn), &candidates, Fail::Dropped);
        assert_eq!(imported.unwrap().reading.bars().len(), 2);
    }
}
