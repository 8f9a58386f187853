//! Puts fields that no model has into random histories of each format.

use serde_json::{Value, json};
use splitbrain_check::Verdict;
use splitbrain_check::formats::{self, Conclusion, Demand, Fail, Proof};
use splitbrain_check::generate::SplitMix;

/// An operation on a key: a write of the number, or a read that returns it.
#[derive(Clone, Copy, Debug)]
struct Op {
    is_write: bool,
    key: u64,
    number: u64,
    /// The revision of the store after the operation.
    revision: u64,
}

/// Returns a valid history. It starts with two writes of key 0, and ends with a read of this key.
fn operations(random: &mut SplitMix) -> Vec<Op> {
    let (mut values, mut revision) = ([0; 2], 1);
    let count = 4 + random.below(8);
    let op = |index| {
        let key = if index < 2 || index + 1 == count { 0 } else { random.below(2) };
        let value = &mut values[key as usize];
        let is_write = index < 2 || *value == 0 || index + 1 < count && random.below(2) == 0;
        if is_write {
            (*value, revision) = (index + 1, revision + 1);
        }
        Op { is_write, key, number: *value, revision }
    };
    (0..count).map(op).collect()
}

/// A way to write a history.
struct Style {
    name: &'static str,
    /// Returns the records of an operation that starts at this time.
    records: fn(Op, u64) -> Vec<Value>,
    write: fn(&Value) -> String,
}

fn jepsen(op: Op, time: u64) -> Vec<Value> {
    let (f, argument) =
        if op.is_write { ("write", json!(op.number)) } else { ("read", Value::Null) };
    let event =
        |kind, value| json!({"process": time % 3, "type": kind, "f": f, "value": [op.key, value]});
    vec![event("invoke", argument), event("ok", json!(op.number))]
}

fn elle(op: Op, time: u64) -> Vec<Value> {
    let (f, argument) = if op.is_write { ("w", json!(op.number)) } else { ("r", Value::Null) };
    let event = |kind, value| json!({"process": time % 3, "type": kind, "f": "txn", "value": [[f, op.key, value]]});
    vec![event("invoke", argument), event("ok", json!(op.number))]
}

fn completions(op: Op, _: u64) -> Vec<Value> {
    let f = if op.is_write { "write" } else { "read" };
    vec![json!({"process": 0, "type": "ok", "f": f, "key": op.key, "value": op.number})]
}

fn jsonl(op: Op, time: u64) -> Vec<Value> {
    let f = if op.is_write { "put" } else { "get" };
    let key = op.key.to_string();
    let mut events = vec![
        json!({"time_ns": time, "process": 0, "type": "invoke", "f": f, "key": key}),
        json!({"time_ns": time + 1, "process": 0, "type": "ok"}),
    ];
    events[usize::from(!op.is_write)]["value"] = op.number.to_string().into();
    events
}

fn porcupine(op: Op, time: u64) -> Vec<Value> {
    let (number, none) = (op.number.to_string(), String::new());
    let (argument, answer) = if op.is_write { (number, none) } else { (none, number) };
    let input = json!({"Op": u8::from(op.is_write), "Key": op.key.to_string(), "Value": argument});
    let output = json!({"Value": answer});
    vec![json!({"ClientId": 0, "Input": input, "Call": time, "Output": output, "Return": time + 1})]
}

fn flat(op: Op, time: u64) -> Vec<Value> {
    let f = if op.is_write { "put" } else { "get" };
    vec![
        json!({"client": "a", "f": f, "key": op.key, "value": op.number, "start": time, "end": time + 1}),
    ]
}

fn etcd(op: Op, time: u64) -> Vec<Value> {
    let (key, value) = (op.key.to_string(), json!({"Value": op.number.to_string()}));
    let (input, mut output) = if op.is_write {
        let put = json!({"Type": "put-operation", "Put": {"Key": key, "Value": value}});
        let txn = json!({"Conditions": null, "OperationsOnSuccess": [put]});
        (json!({"Type": "txn", "Txn": txn}), json!({"Txn": {"Results": [{"Count": 0}]}}))
    } else {
        let range = json!({"KVs": [{"Key": key, "Value": value}], "Count": 1});
        (json!({"Type": "range", "Range": {"Start": key, "End": ""}}), json!({"Range": range}))
    };
    output["Revision"] = op.revision.into();
    vec![json!({"ClientId": 0, "Input": input, "Call": time, "Output": output, "Return": time + 1})]
}

fn edn(value: &Value) -> String {
    let joined = |parts: Vec<String>| parts.join(" ");
    match value {
        Value::Null => "nil".to_owned(),
        Value::Array(list) => format!("[{}]", joined(list.iter().map(edn).collect())),
        Value::Object(map) => {
            let fields = map.iter().map(|(name, value)| format!(":{name} {}", edn(value)));
            format!("{{{}}}", joined(fields.collect()))
        }
        other => other.to_string(),
    }
}

fn log(event: &Value) -> String {
    let mut more = event.as_object().unwrap().clone();
    let [process, kind, f, value] =
        ["process", "type", "f", "value"].map(|name| more.remove(name).unwrap());
    let (kind, f) = (kind.as_str().unwrap(), f.as_str().unwrap());
    format!("INFO jepsen.util - {process} :{kind} :{f} {} {}", edn(&value), edn(&more.into()))
}

const STYLES: [Style; 11] = [
    Style { name: "edn", records: jepsen, write: edn },
    Style { name: "json", records: jepsen, write: Value::to_string },
    Style { name: "log", records: jepsen, write: log },
    Style { name: "jsonl", records: jsonl, write: Value::to_string },
    Style { name: "elle", records: elle, write: edn },
    Style { name: "completions", records: completions, write: edn },
    Style { name: "porcupine", records: porcupine, write: Value::to_string },
    Style { name: "porcupine in edn", records: porcupine, write: edn },
    Style { name: "flat", records: flat, write: Value::to_string },
    Style { name: "etcd", records: etcd, write: Value::to_string },
    Style { name: "etcd in edn", records: etcd, write: edn },
];

/// Returns the JSON pointers of all maps in a value.
fn maps(value: &Value, pointer: &str) -> Vec<String> {
    let inside = |(name, value): (String, &Value)| maps(value, &format!("{pointer}/{name}"));
    match value {
        Value::Object(map) => {
            let fields = map.iter().map(|(name, value)| (name.clone(), value));
            fields.flat_map(inside).chain([pointer.to_owned()]).collect()
        }
        Value::Array(list) => list
            .iter()
            .enumerate()
            .map(|(at, value)| (at.to_string(), value))
            .flat_map(inside)
            .collect(),
        _ => Vec::new(),
    }
}

/// A history with the records of each operation.
struct File<'a> {
    style: &'a Style,
    records: Vec<Vec<Value>>,
}

impl<'a> File<'a> {
    fn new(style: &'a Style, operations: &[Op]) -> File<'a> {
        let records = (0..).zip(operations).map(|(index, op)| (style.records)(*op, 10 * index));
        File { style, records: records.collect() }
    }

    /// Adds a field to a random map of an operation, and returns its path.
    fn add(&mut self, random: &mut SplitMix, operation: usize, name: &str, value: Value) -> String {
        let records = &mut self.records[operation];
        let index = random.index(records.len());
        let pointers = maps(&records[index], "");
        let pointer = &pointers[random.index(pointers.len())];
        records[index].pointer_mut(pointer).unwrap()[name] = value;
        let parents = pointer.split('/').filter(|part| part.starts_with(char::is_alphabetic));
        parents.chain([name]).collect::<Vec<_>>().join(".")
    }

    fn text(&self) -> String {
        self.records.iter().flatten().map(|record| (self.style.write)(record) + "\n").collect()
    }
}

fn conclusion(text: &str, model: Option<&str>, ignored: &[&str]) -> Conclusion {
    let mut imported = super::import(text.as_bytes(), model, None);
    for name in ignored {
        imported.ignore_field(name);
    }
    let (judgement, proof) = imported.reading.prove(&Demand::default()).unwrap();
    let conclusion = imported.conclude(judgement, proof);
    assert_eq!(conclusion.proof, proof, "{text}");
    conclusion
}

/// Calls `test` with valid histories of each style, and with the name and the value of a field.
fn for_each_case(test: impl Fn(&Style, Vec<Op>, &mut SplitMix, &str, Value)) {
    let cases = if crate::random::is_thorough() { 50 } else { 12 };
    for (style, seed) in STYLES.iter().flat_map(|style| (0..cases).map(move |seed| (style, seed))) {
        let mut random = SplitMix(seed);
        let operations = operations(&mut random);
        let letters: String = (0..6).map(|_| char::from(b'a' + random.below(26) as u8)).collect();
        let names = [&*letters, "Stale", "ttl_ms", "lease-id", "IfAbsent", "namespace"];
        let values = json!([true, false, null, 0, 17, "", "text", [1, 2], {"a": 1}]);
        let (name, value) = (names[random.index(names.len())], values[random.index(9)].clone());
        test(style, operations, &mut random, name, value);
    }
}

/// Lets the last read return the first value of its key.
fn make_stale(operations: &mut [Op]) -> usize {
    let last = operations.len() - 1;
    operations[last].number = 1;
    last
}

#[test]
fn an_unknown_field_is_named_and_prevents_a_proof() {
    for_each_case(|style, operations, random, name, value| {
        let mut file = File::new(style, &operations);
        let plain = conclusion(&file.text(), None, &[]);
        assert_eq!((&plain.judgement.verdict, plain.proof), (&Verdict::Valid, Proof::Complete));
        let operation = random.index(operations.len());
        let path = file.add(random, operation, name, value);
        let text = file.text();
        let found = conclusion(&text, None, &[]);
        assert_eq!(found.unknown_fields, [&*path], "{}\n{text}", style.name);
        assert_eq!(found.judgement.verdict, Verdict::Valid, "{text}");
        assert_eq!((found.model, found.proof), (plain.model, Proof::UnknownFields), "{text}");
        for ignored in [name, &path] {
            assert_eq!(conclusion(&text, None, &[ignored]), plain, "{text}");
        }
        assert_eq!(conclusion(&text, None, &[&name[1..]]), found, "{text}");
    });
}

#[test]
fn a_varying_field_in_the_counterexample_makes_the_verdict_unknown() {
    for_each_case(|style, mut operations, random, name, value| {
        let read = make_stale(&mut operations);
        let mut file = File::new(style, &operations);
        let plain = conclusion(&file.text(), None, &[]);
        let Verdict::Invalid(wrong) = &plain.judgement.verdict else { panic!("{plain:?}") };
        let path = file.add(random, read, name, value);
        let text = file.text();
        let found = conclusion(&text, None, &[]);
        assert!(matches!(found.judgement.verdict, Verdict::Unknown(_)), "{}\n{text}", style.name);
        let doubt = found.doubt.unwrap();
        assert_eq!((doubt.fields, &doubt.wrong), (vec![path], wrong), "{text}");
        assert_eq!(conclusion(&text, None, &[name]), plain, "{text}");
    });
}

#[test]
fn a_constant_field_or_one_of_another_operation_leaves_a_history_invalid() {
    for_each_case(|style, mut operations, random, name, value| {
        let read = make_stale(&mut operations);
        let revision = operations[read].revision + 1;
        operations.push(Op { is_write: true, key: 1, number: 99, revision });
        let (mut later, mut constant) =
            (File::new(style, &operations), File::new(style, &operations));
        later.add(random, read + 1, name, value.clone());
        for records in &mut constant.records {
            records[0][name] = value.clone();
        }
        for text in [later.text(), constant.text()] {
            let found = conclusion(&text, None, &[]);
            assert!(matches!(found.judgement.verdict, Verdict::Invalid(_)), "{text}");
            assert_eq!(found.unknown_fields.len(), 1, "{text}");
        }
    });
}

#[test]
fn fields_that_describe_an_event_are_harmless() {
    for_each_case(|style, mut operations, random, _, _| {
        if random.below(2) == 0 {
            make_stale(&mut operations);
        }
        let mut file = File::new(style, &operations);
        let plain = conclusion(&file.text(), None, &[]);
        for operation in 0..operations.len() {
            for name in ["host", "Hostname", "server_id", "latencyMs", "trace-id", "RequestID"] {
                let value = random.below(100).into();
                file.add(random, operation, name, value);
            }
            file.records[operation][0]["op-index"] = operation.into();
        }
        assert_eq!(conclusion(&file.text(), None, &[]), plain, "{}", file.text());
    });
}

#[test]
fn fields_inside_values_and_of_other_models_are_named() {
    for (model, events, names) in [
        ("register", "0 :invoke :read {:stale true, :node 1}; 0 :ok :read nil", "value.stale"),
        ("register", "0 :invoke :read {:zone a, :zone_id 1}; 0 :ok :read nil", "value.zone"),
        ("register", "0 :invoke :write 1; 0 :ok :write {:Retry true}", "value.Retry"),
        ("key-value", "0 :invoke :get [x {:at 7}]; 0 :ok :get [x nil]", "value.at"),
        ("register", "0 :invoke :write 1; 0 :ok :write {:durable false}", "value.durable"),
        ("mutex", "0 :invoke :acquire {:ttl 5}; 0 :ok :acquire nil", "value.ttl"),
        ("mutex", "0 :invoke :acquire nil {:owner 3, :permits 2}; 0 :ok", "permits"),
        ("locks", "0 :invoke :lock nil {:resource a, :shared true}; 0 :ok", "shared"),
        (
            "set",
            "0 :invoke :add [x 1]; 0 :ok; 0 :invoke :read [x nil] {:limit 0}; 0 :ok nil [1]",
            "limit",
        ),
        ("register", "0 :invoke :write 1 {:expected 0}; 0 :ok", "expected"),
        ("bank", "0 :invoke :transfer {:from 0, :to 1, :amount 5, :fee 1}; 0 :ok", "value.fee"),
        (
            "monotonic",
            "0 :invoke :add nil; 0 :ok :add {:val 1, :sts 1, :node 2, :gone true}",
            "value.gone",
        ),
        ("list-append", "0 :invoke :txn [[:append x 1]] {:key 2}; 0 :ok", "key"),
        (
            "log",
            "0 :invoke :send [[:send x 1]] {:acks 0}; 0 :ok :send [[:send x [0 1]]]; 1 :invoke :seek nil {:offset 1}; 1 :ok",
            "acks offset",
        ),
    ] {
        let found = conclusion(&events.replace("; ", "\n"), Some(model), &[]);
        assert_eq!(found.unknown_fields.join(" "), names, "{events}");
    }
}

#[test]
fn fields_of_operations_without_an_answer_are_named() {
    for (text, name) in [
        (
            r#"{"Input":{"Op":"put","Key":"k","Value":"a"},"Call":1,"Output":{"Unknown":true,"Acks":1},"Return":2}"#,
            "Output.Acks",
        ),
        (
            r#"{"Input":{"Op":"put","Key":"k","Value":"a"},"Call":1,"Output":{"Acks":1}}"#,
            "Output.Acks",
        ),
        (
            "{:process 0, :type :invoke, :f :write, :value 1} {:process 0, :type :fail, :sure false}",
            "sure",
        ),
        (
            r#"{"Input":{"Type":"compact","Compact":{"Revision":1,"Physical":true}},"Call":1,"Output":{},"Return":2}
               {"Input":{"Type":"range","Range":{"Start":"k"}},"Call":3,"Output":{"Revision":1},"Return":4}"#,
            "Input.Compact.Physical",
        ),
    ] {
        assert_eq!(conclusion(text, None, &[]).unknown_fields, [name]);
    }
}

/// Serde skips unknown fields by default, so the model itself does not notice them.
#[test]
fn fields_that_a_model_of_another_crate_skips_are_named() {
    #[derive(serde::Serialize, serde::Deserialize)]
    struct Ping {
        size: Option<u64>,
    }
    static PINGS: formats::Known = formats::Known::own("pings", "any ping is legal", |known, _| {
        formats::own_reading::<Ping, Ping>(known, |_, _, _| Ok((Verdict::Valid, None)))
    });
    let text = br#"{"time_ns":1,"process":0,"type":"invoke","size":3,"color":"red"}"#;
    let imported = formats::import(|| Ok(&text[..]), None, &[&PINGS], Fail::Dropped).unwrap();
    assert_eq!(imported.unknown_fields(), ["color"]);
}
