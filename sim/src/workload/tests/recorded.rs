//! Histories that drivers record, for every model of `splitbrain check`.

use super::*;
use crate::workload::recorded::RecordedEvent;
use splitbrain_check::formats::{CATALOG, Target};
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

/// Reads lines as the harness does. An event keeps its `time_ns`, or else takes a millisecond.
fn record(lines: &str) -> History<Value, Value> {
    let (mut history, mut processes) = (History::new(), BTreeMap::new());
    for (index, line) in (0..).zip(lines.lines()) {
        let RecordedEvent { process, what } = read_event(line).unwrap();
        let next = ProcessId(processes.len() as u64);
        let time_ns = serde_json::from_str::<Value>(line).unwrap()["time_ns"].as_u64();
        let process = *processes.entry(process).or_insert(next);
        history.push(Event { time_ns: time_ns.unwrap_or(index * 1_000_000), process, what });
    }
    history
}

/// Builds the lines of one client, from the other fields of each operation and its answer.
fn serial(operations: &[(&str, &str)]) -> History<Value, Value> {
    let line = |kind, fields: &str| {
        let comma = if fields.is_empty() { "" } else { "," };
        format!("{{\"type\":\"{kind}\"{comma}{fields}}}\n")
    };
    let lines = operations.iter().flat_map(|(op, answer)| [line("invoke", op), line("ok", answer)]);
    record(&lines.collect::<String>())
}

fn checker(model: &str) -> Checker {
    let options = if model.ends_with("semaphore") { json!({ "permits": 2 }) } else { json!({}) };
    Checker::new(model, None, &table(&options)).unwrap()
}

fn marked(checker: &Checker, history: &History<Value, Value>) -> Option<Vec<usize>> {
    let marked = violation(checker, history).map(|(_, marked)| marked);
    assert_eq!(is_valid_as_file(checker, history), marked.is_none());
    marked
}

fn in_repository(path: &str) -> String {
    fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(path)).unwrap()
}

/// Converts a history in the format `log` to Jepsen's form and to Splitbrain's form.
fn both_forms(model: &str, log: &str) -> [String; 2] {
    let open = || Ok(log.as_bytes());
    let (mut jepsen, mut own) = (Vec::new(), Vec::new());
    let records = formats::plain_records(open, None).unwrap();
    formats::write_records(&records, Target::Jsonl, &mut jepsen).unwrap();
    let read = formats::import(open, None, &formats::candidates(Some(model), None), Fail::Dropped);
    read.unwrap().reading.write_jsonl(&mut own).unwrap();
    [jepsen, own].map(|text| String::from_utf8(text).unwrap())
}

#[test]
fn every_model_accepts_its_example_in_both_forms() {
    let page = in_repository("docs/checking.md");
    let mut tested = BTreeSet::new();
    for (model, rest) in
        page.lines().filter_map(|line| line.strip_prefix("| `")?.split_once("` | "))
    {
        let example = rest.strip_suffix("` |").and_then(|rest| rest.rsplit_once("| `"));
        let Some((_, log)) = example.filter(|(_, log)| log.contains(" :invoke ")) else { continue };
        // Transactions have only Jepsen's form.
        for lines in both_forms(model, &log.replace("; ", "\n")).iter().filter(|t| !t.is_empty()) {
            assert_eq!(marked(&checker(model), &record(lines)), None, "{model}\n{lines}");
            tested.insert(model);
        }
    }
    for model in ["watch", "leases", "registry", "balance", "breaker"] {
        let example = |end| in_repository(&format!("check/tests/data/traces/{model}-{end}.jsonl"));
        assert_eq!(marked(&checker(model), &record(&example("ok"))), None, "{model}");
        assert!(!marked(&checker(model), &record(&example("bad"))).unwrap().is_empty(), "{model}");
        tested.insert(model);
    }
    let put = (r#""f":"put","key":"x","value":"1""#, r#""revision":2"#);
    assert_eq!(marked(&checker("store"), &serial(&[put])), None);
    tested.insert("store");
    assert_eq!(tested, CATALOG.iter().map(|known| known.name).collect());
}

#[test]
fn the_form_is_detected_however_a_driver_writes_its_completions() {
    let (put, get) = (r#""f":"put","key":"x","value":"1""#, r#""f":"get","key":"x""#);
    for written in ["", put, r#""value":"1""#, r#""value":"OK""#, r#""value":null"#] {
        for (read, is_valid) in [(r#""value":"1""#, true), (r#""value":null"#, false)] {
            let found = marked(&checker("key-value"), &serial(&[(put, written), (get, read)]));
            assert_eq!(found.is_none(), is_valid, "{written} {read}");
        }
    }
    // Go leaves out a field without a value.
    assert_eq!(marked(&checker("key-value"), &serial(&[(get, "")])), None);
    let read = r#""f":"read""#;
    for (model, add, added, is_valid) in [
        ("counter-bounds", r#""f":"add","amount":5"#, r#""f":"add","amount":5"#, true),
        ("counter-bounds", r#""f":"add","value":5"#, "", true),
        ("counter-bounds", r#""f":"add","amount":4"#, "", false),
        ("counter", r#""f":"add","value":5"#, r#""value":5"#, true),
        ("counter", r#""f":"add","value":5"#, r#""value":6"#, false),
    ] {
        let found = marked(&checker(model), &serial(&[(add, added), (read, r#""value":5"#)]));
        assert_eq!(found.is_none(), is_valid, "{add} {added}");
    }
}

#[test]
fn a_level_can_stand_for_the_model() {
    let append = r#""f":"txn","value":[["append","x",1]]"#;
    let read = (r#""f":"txn","value":[["r","x",null]]"#, r#""value":[["r","x",[]]]"#);
    let stale = serial(&[(append, ""), read]);
    assert_eq!(marked(&checker("serializable"), &stale), None);
    let mut found = marked(&checker("strict-serializable"), &stale).unwrap();
    found.sort_unstable();
    assert_eq!(found, [0, 1]);
    let only_writes =
        checker("serializable").judge(&serial(&[(append, "")]), BUDGET_STEPS).judgement;
    assert!(matches!(only_writes, Judgement::Unknown(_)));
}

#[test]
fn options_change_the_verdict() {
    let is_valid = |model, options: Value, history: &History<Value, Value>| {
        violation(&Checker::new(model, None, &table(&options)).unwrap(), history).is_none()
    };
    let read = serial(&[(r#""f":"read""#, r#""value":3"#)]);
    assert!(!is_valid("register", json!({}), &read));
    assert!(is_valid("register", json!({ "initial": 3 }), &read));
    assert!(is_valid("register", json!({ "initial": "unknown" }), &read));
    let acquire = serial(&[(r#""f":"acquire","value":2"#, "")]);
    assert!(is_valid("semaphore", json!({ "permits": 2 }), &acquire));
    assert!(!is_valid("semaphore", json!({ "permits": 1 }), &acquire));
    let refused = record("{\"type\":\"invoke\",\"f\":\"acquire\"}\n{\"type\":\"fail\"}");
    assert!(is_valid("mutex", json!({}), &refused));
    assert!(!is_valid("mutex", json!({ "fail": "observed" }), &refused));
}

#[test]
fn positions_are_those_of_the_history_if_the_model_skips_operations() {
    let send = |value| {
        let op = format!(r#""f":"send","value":[["send","x",{value}]]"#);
        (op, format!(r#""f":"send","value":[["send","x",[0,{value}]]]"#))
    };
    let (first, second) = (send(7), send(8));
    let history = serial(&[(r#""f":"crash""#, ""), (&first.0, &first.1), (&second.0, &second.1)]);
    assert_eq!(marked(&checker("log"), &history), Some(vec![1, 2]));
}

#[test]
fn a_history_that_cannot_be_read_has_no_verdict() {
    let reasons = [
        History::new(),
        record(r#"{"type":"ok"}"#),
        serial(&[(r#""f":"write","value":1"#, ""), (r#""f":"enqueue","value":1"#, "")]),
        serial(&[(r#""f":"read""#, r#""result":1"#)]),
    ];
    let reasons = reasons.map(|history| {
        assert_eq!(file(&checker("register"), &history).lines().count(), history.len());
        match checker("register").judge(&history, BUDGET_STEPS).judgement {
            Judgement::Unknown(reason) => reason,
            other => panic!("{other:?}"),
        }
    });
    insta::assert_snapshot!(reasons.join("\n"));
}

#[test]
fn events_are_read_and_described() {
    let event =
        read_event(r#"{"process":"a","time":1.5,"type":"invoke","f":"put","key":"x\n","value":7}"#);
    let RecordedEvent { process, what: What::Invoke(op) } = event.unwrap() else { panic!() };
    assert_eq!((&*process, &*describe_recorded(&op)), ("a", r"put(key x\n, 7)"));
    assert_eq!(describe_recorded(&json!({})), "ok");
    assert_eq!(describe_recorded(&json!({ "value": vec![1; 1000] })).len(), 202);
    let unknown = RecordedEvent { process: "-3".to_owned(), what: What::Info };
    assert_eq!(read_event(r#"{"process":-3,"type":"unknown","error":"timeout"}"#), Ok(unknown));
    assert!(read_event(r#"{"process":"nemesis","type":"info"}"#).unwrap().is_of_nemesis());
    for (line, problem) in [
        ("[1]", "the line is not a JSON object; expected"),
        (r#"{"f":"read"}"#, "`type` is missing; expected"),
        (r#"{"type":"done"}"#, r#"`type` is "done"; expected"#),
        (r#"{"type":"ok","process":[]}"#, "`process` is not a number or a string; expected"),
    ] {
        assert!(read_event(line).unwrap_err().starts_with(problem), "{line}");
    }
}
