//! The history of the clients' operations, and its judgement.

use crate::levels::Check;
use crate::rewritten::Rewritten;
use crate::workloads::{NamedWorkload, Operation};
use anyhow::Context as _;
use serde_json::json;
use splitbrain_check::formats::{
    self, Consistency, Demand, Fail, Format, ImportError, Judgement, Target,
};
use splitbrain_check::{Budget, Verdict};
use splitbrain_history::{Bar, Shown};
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

/// Returns the events as JSON, one per line.
pub(crate) fn json_lines(events: &[Event]) -> Vec<u8> {
    let mut text = Vec::new();
    for (index, event) in events.iter().enumerate() {
        let Operation { f, value, is_final } = &event.operation;
        let mut line = json!({
            "index": index, "time": event.time_ns, "process": event.process,
            "type": event.kind.name(), "f": f, "value": value,
        });
        if *is_final {
            line["final?"] = true.into();
        }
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

/// Checks the history with the model of the workload, at each of these levels in order. Returns the
/// first judgement that is not valid. If all are valid, returns the last judgement.
pub(crate) fn judge(
    workload: &NamedWorkload,
    events: &[Event],
    checks: &[Check],
) -> anyhow::Result<Option<Judgement>> {
    // If the nodes do not start, there are no operations.
    let Some(model) = workload.model.filter(|_| !events.is_empty()) else { return Ok(None) };
    let (usual, rewritten): (Vec<&Check>, Vec<&Check>) =
        checks.iter().partition(|check| check.has_sessions);
    let mut last = None;
    if checks.is_empty() || !usual.is_empty() {
        let levels: Vec<Consistency> = usual.iter().map(|check| check.level).collect();
        last = judge_events(model, events, &levels)?;
    }
    let is_valid = last.as_ref().is_none_or(|judgement| judgement.verdict == Verdict::Valid);
    if !is_valid || rewritten.is_empty() {
        return Ok(last);
    }
    let history = Rewritten::new(events);
    let is_long = history.events.len() / 2 > CAUSAL_MAX;
    let level = |check: &&Check| match check.level.name() {
        "causal" if is_long => Consistency::named("read-atomic").unwrap_or(check.level),
        _ => check.level,
    };
    let levels: Vec<Consistency> = rewritten.iter().map(level).collect();
    let mut judgement = judge_events("rw-register", &history.events, &levels)?;
    if let Some(Judgement { verdict: Verdict::Invalid(wrong), .. }) = &mut judgement {
        wrong.what = history.restore(&wrong.what);
        for shown in &mut wrong.operations {
            shown.words = history.restore(&shown.words);
            shown.operation = history.original(shown.operation);
        }
    }
    Ok(judgement)
}

fn judge_events(
    model: &'static str,
    events: &[Event],
    levels: &[Consistency],
) -> anyhow::Result<Option<Judgement>> {
    let text = json_lines(events);
    let candidates = formats::candidates(Some(model), None);
    let imported =
        formats::import(|| Ok(&text[..]), Some(Format::Json), &candidates, Fail::Dropped);
    let reading = match imported {
        Ok(imported) => imported.reading,
        Err(ImportError::Open(error)) => return Err(error.into()),
        Err(error) => return Err(error).context("the history cannot be checked"),
    };
    let levels = levels.iter().map(|level| Some(*level)).chain(levels.is_empty().then_some(None));
    let mut last = None;
    for level in levels {
        let mut judgement =
            reading.judge(&Demand { level, permits: None, budget: Budget::default() })?;
        if let Verdict::Invalid(wrong) = &mut judgement.verdict {
            renumber_operations(events, &reading.bars(), &mut wrong.operations);
        }
        let is_valid = judgement.verdict == Verdict::Valid;
        last = Some(judgement);
        if !is_valid {
            break;
        }
    }
    Ok(last)
}

/// Replaces the numbers that the checker uses for the operations by the numbers of their
/// invocations in `events`. These numbers differ, because the checkers leave out some operations.
fn renumber_operations(events: &[Event], bars: &[Bar], operations: &mut Vec<Shown>) {
    let invocations = || events.iter().filter(|event| event.kind == Kind::Invoke);
    operations.retain_mut(|shown| {
        let Some(bar) = bars.get(shown.operation) else { return false };
        let is_same = |event: &Event| {
            event.process as u64 == bar.process.0 && event.time_ns == bar.invoked.time_ns
        };
        let place = invocations().position(is_same);
        shown.operation = place.unwrap_or_default();
        place.is_some()
    });
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use crate::{levels, workloads};
    use serde_json::Value;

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

    fn workload(name: &str) -> &'static NamedWorkload {
        workloads::named(name).unwrap()
    }

    #[test]
    fn a_lost_broadcast_and_a_stale_register_are_invalid() {
        let verdict = |name: &str, events: &[Event]| {
            judge(workload(name), events, &[]).unwrap().unwrap().verdict
        };
        let mut lost = vec![
            event(0, 0, Kind::Invoke, "broadcast", json!(7)),
            event(1, 0, Kind::Ok, "broadcast", json!(7)),
            event(2, 1, Kind::Invoke, "read", Value::Null),
            event(3, 1, Kind::Ok, "read", json!([])),
        ];
        lost[2].operation.is_final = true;
        lost[3].operation.is_final = true;
        assert!(matches!(verdict("broadcast", &lost), Verdict::Invalid(_)));
        lost[3].operation.value = json!([7]);
        assert_eq!(verdict("broadcast", &lost), Verdict::Valid);
        let mut stale = vec![
            event(0, 0, Kind::Invoke, "write", json!([1, 3])),
            event(1, 0, Kind::Ok, "write", json!([1, 3])),
            event(2, 0, Kind::Invoke, "write", json!([1, 4])),
            event(3, 0, Kind::Ok, "write", json!([1, 4])),
            event(4, 1, Kind::Invoke, "read", json!([1, null])),
            event(5, 1, Kind::Ok, "read", json!([1, 3])),
        ];
        assert!(matches!(verdict("lin-kv", &stale), Verdict::Invalid(_)));
        stale[5].operation.value = json!([1, 4]);
        assert_eq!(verdict("lin-kv", &stale), Verdict::Valid);
        assert!(String::from_utf8(edn(&stale).unwrap()).unwrap().contains(":f :write"));
        stale[5].error = Some("timeout".to_owned());
        let text = String::from_utf8(lines(&stale).unwrap()).unwrap();
        assert!(text.starts_with("0\t:invoke\t:write\t[1 3]\n"), "{text}");
        assert!(text.ends_with("1\t:ok\t:read\t[1 4]\ttimeout\n"), "{text}");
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
            judge(workload("txn-list-append"), events, &checks).unwrap().unwrap().verdict
        };
        assert_eq!(verdict("read-committed", &events), Verdict::Valid);
        for level in ["monotonic-atomic-view", "read-atomic", "parallel-snapshot-isolation"] {
            let Verdict::Invalid(wrong) = verdict(level, &events) else { panic!("{level}") };
            let reader = "{read 2 -> [3], read 1 -> [1]} by p2 (0.004s..0.005s) saw it";
            assert!(wrong.what.contains(reader), "{level}: {}", wrong.what);
            assert!(!wrong.what.contains("p1000"), "{}", wrong.what);
            assert!(wrong.operations.iter().all(|shown| shown.operation < 4));
            assert_eq!(verdict(level, &events[..6]), Verdict::Valid, "{level}");
        }
        // A process may go back if only different processes can notice it.
        let mut stale = events[..4].to_vec();
        for (ms, value) in [(10, json!([["r", 1, [1, 2]]])), (12, json!([["r", 1, [1]]]))] {
            stale.push(event(ms, 2, Kind::Invoke, "txn", value.clone()));
            stale.push(event(ms + 1, 2, Kind::Ok, "txn", value));
        }
        assert_eq!(verdict("causal-cerone", &stale), Verdict::Valid);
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
