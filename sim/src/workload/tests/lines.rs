//! The lines of clients, and the errors for bad lines, operations and options.

use super::*;
use std::collections::BTreeSet;

fn read(name: &str, op: &Value, line: &str) -> Result<Outcome<Value>, String> {
    generator(name).read_answer(op, line)
}

fn transaction() -> Value {
    json!({ "f": "txn", "value": [["append", "k1", 3], ["r", "k2", null]] })
}

#[test]
fn answers_get_a_normal_form_and_a_description() {
    let (get, all) = (json!({ "f": "get", "key": "k1" }), json!({ "f": "read" }));
    let generate = json!({ "f": "generate" });
    let register = json!({ "f": "txn", "value": [["r", "k1", null]] });
    let mut words = Vec::new();
    for (name, op, fields) in [
        ("key-value", &get, r#","value":7"#),
        ("key-value", &get, r#","f":"get","value":null"#),
        ("key-value", &json!({ "f": "put", "key": "k1", "value": "7" }), ""),
        ("key-value", &json!({ "f": "delete", "key": "k1" }), r#","deleted":false"#),
        ("set", &all, r#","elements":[2,"1",2,"x"]"#),
        ("lock", &json!({ "f": "acquire", "owner": 1 }), ""),
        ("lock", &json!({ "f": "acquire", "owner": 1 }), r#","fence":"12""#),
        ("lock", &json!({ "f": "release", "owner": 1 }), r#","held":false"#),
        ("list-append", &transaction(), r#","value":[["append","k1",3.0],["r","k2",null]]"#),
        ("list-append", &transaction(), r#","value":[["append","k1",3],["r","k2",["1",2]]]"#),
        ("rw-register", &register, r#","value":[["r","k1","7"]]"#),
        ("bank", &all, r#","balances":[1,"2",3.0,null,5]"#),
        ("bank", &json!({ "f": "transfer", "from": 0, "to": 1, "amount": 5 }), ""),
        ("queue", &json!({ "f": "dequeue" }), r#","element":null"#),
        ("counter", &all, r#","value":null"#),
        ("unique-ids", &generate, r#","id":"7""#),
        ("unique-ids", &generate, r#","id":"07\n""#),
        ("unique-ids", &generate, r#","id":18446744073709551615"#),
    ] {
        let Ok(Outcome::Ok(answer)) = read(name, op, &format!(r#"{{"type":"ok"{fields}}}"#)) else {
            panic!("{fields}");
        };
        let generator = generator(name);
        let described = generator.describe_answer(op, &answer);
        words.push(format!("{} -> {described}: {answer}", generator.describe(op)));
    }
    insta::assert_snapshot!(words.join("\n"));
    assert_eq!(read("key-value", &get, r#"{"type":"info","error":"timeout"}"#), Ok(Outcome::Info));
    assert!(matches!(read("key-value", &get, r#"{"type":"failed"}"#), Ok(Outcome::Fail(_))));
}

#[test]
fn a_bad_line_is_explained_with_an_example() {
    let (release, all) = (json!({ "f": "release", "owner": 1 }), json!({ "f": "read" }));
    let errors = [
        ("lock", &release, "ok"),
        ("lock", &release, r#"{"type":"done"}"#),
        ("lock", &release, r#"{"type":"ok"}"#),
        ("lock", &release, r#"{"type":"ok","held":1}"#),
        ("key-value", &json!({ "f": "get", "key": "k1" }), r#"{"type":"ok","val":"7"}"#),
        ("set", &all, r#"{"type":"ok","elements":7}"#),
        ("list-append", &transaction(), r#"{"type":"ok","value":[["r","k2",[]]]}"#),
        (
            "list-append",
            &transaction(),
            r#"{"type":"ok","value":[["append","k1",4],["r","k2",[]]]}"#,
        ),
        (
            "list-append",
            &transaction(),
            r#"{"type":"ok","value":[["append","k1",3],["r","k2",1]]}"#,
        ),
        ("bank", &all, r#"{"type":"ok","balances":[250,250]}"#),
        ("queue", &json!({ "f": "dequeue" }), r#"{"type":"ok","value":7}"#),
        ("counter", &all, r#"{"type":"ok","value":1.5}"#),
        ("unique-ids", &json!({ "f": "generate" }), r#"{"type":"ok","id":18446744073709551616}"#),
    ];
    let end = r#", {"type":"fail"} or {"type":"unknown"}"#;
    let errors = errors.map(|(name, op, line)| {
        read(name, op, line).unwrap_err().strip_suffix(end).unwrap().to_owned()
    });
    insta::assert_snapshot!(errors.join("\n"));
}

#[test]
fn operations_of_other_workloads_are_refused() {
    let errors = [
        ("key-value", json!({ "f": "read" })),
        ("key-value", json!(["get", "k1"])),
        ("set", json!({ "f": "add", "element": "x" })),
        ("rw-register", transaction()),
        ("list-append", json!({ "f": "txn", "value": [] })),
        ("bank", json!({ "f": "transfer", "from": 0, "to": 5, "amount": 1 })),
        ("queue", json!({ "f": "dequeue", "key": "k1" })),
    ];
    let errors = errors.map(|(name, op)| {
        let judgement = generator(name)
            .checker(None)
            .unwrap()
            .judge(&history(&[(0, 1, op.clone(), Value::Null)]), BUDGET_STEPS)
            .judgement;
        assert!(matches!(judgement, Judgement::Unknown(_)), "{op}");
        generator(name).check_operation(&op).unwrap_err()
    });
    insta::assert_snapshot!(errors.join("\n"));
}

#[test]
fn bad_settings_get_one_message() {
    let workloads = [
        ("lst-append", json!({}), ""),
        ("zzz", json!({}), ""),
        ("bank", json!({ "acounts": 3 }), ""),
        ("bank", json!({ "accounts": 1 }), ""),
        ("set", json!({ "accounts": 3 }), ""),
        ("queue", json!({ "ordered": "yes" }), ""),
        ("queue", json!({ "ordered": true, "duplicates": true }), ""),
        ("set", json!({}), "mix = { delete = '1/2' }"),
        ("lock", json!({}), "mix = { read = '1/2' }"),
    ];
    let workloads =
        workloads.map(|(name, options, spec)| create(name, &options, spec).unwrap_err());
    let levels = [("lock", "sequential"), ("key-value", "causal"), ("list-append", "serialisable")];
    let levels = levels.map(|(name, level)| generator(name).checker(Some(level)).unwrap_err());
    let models = [
        ("cas-regster", None, json!({})),
        ("serializable", Some("causal"), json!({})),
        ("semaphore", None, json!({})),
        ("mutex", None, json!({ "permits": 2 })),
        ("queue", None, json!({ "initial": 2 })),
        ("register", None, json!({ "fail": "yes" })),
    ];
    let models = models
        .map(|(name, level, options)| Checker::new(name, level, &table(&options)).unwrap_err());
    insta::assert_snapshot!([&workloads[..], &levels, &models].concat().join("\n"));
}

#[test]
fn the_special_operations_are_those_of_the_table() {
    let of_rows: BTreeSet<&&str> = TABLE.iter().flat_map(|row| row.mix).collect();
    assert_eq!(of_rows, MIX.iter().collect());
}
