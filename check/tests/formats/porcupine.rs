//! Tests of operations as the public models for Porcupine define them.

use serde_json::{Value, json};
use splitbrain_check::Verdict;
use splitbrain_check::formats::{self, Demand, Fail, Proof};

/// Returns the records of these inputs and outputs, one after the other.
fn file(operations: &[&(Value, Value)]) -> String {
    let record = |(time, (input, output)): (u64, &&(Value, Value))| {
        let (call, end) = (10 * time, 10 * time + 5);
        json!({"ClientId": time, "Input": input, "Call": call, "Output": output, "Return": end})
    };
    (0..).zip(operations).map(|one| record(one).to_string() + "\n").collect()
}

fn verdict(operations: &[&(Value, Value)]) -> &'static str {
    let imported = super::import(file(operations).as_bytes(), None, None);
    let (judgement, proof) = imported.reading.prove(&Demand::default()).unwrap();
    let conclusion = imported.conclude(judgement, proof);
    match conclusion.judgement.verdict {
        Verdict::Valid if conclusion.proof == Proof::Complete => "proof",
        Verdict::Valid => "valid",
        Verdict::Invalid(_) => "invalid",
        Verdict::Unknown(_) => "unknown",
    }
}

fn put(value: &str, output: Value) -> (Value, Value) {
    (json!({"Op": "put", "Key": "k", "Value": value}), output)
}

fn get(output: Value) -> (Value, Value) {
    (json!({"Op": "get", "Key": "k", "Value": ""}), output)
}

#[test]
fn a_write_with_an_unknown_outcome_may_not_have_happened() {
    let first = put("old", json!({}));
    let [old, new] = ["old", "new"].map(|value| get(json!({"Value": value})));
    for unsure in [
        json!({"Unknown": true}),
        json!({"timed_out": true}),
        json!({"Ok": false}),
        json!({"Ok": true, "Timeout": true}),
        json!({"Err": {}}),
        json!({"Status": "ok", "Error": "deadline exceeded"}),
    ] {
        let second = put("new", unsure);
        assert_eq!(verdict(&[&first, &second, &old, &new]), "proof", "{second:?}");
        assert_eq!(verdict(&[&first, &second, &new, &old]), "invalid", "{second:?}");
    }
    for sure in [json!({"Unknown": false, "Err": null}), json!({"Ok": true}), json!({"Err": "OK"})]
    {
        assert_eq!(verdict(&[&first, &put("new", sure), &old]), "invalid");
    }
}

#[test]
fn a_flag_that_is_always_false_reports_nothing() {
    let [old, new] = ["old", "new"].map(|value| put(value, json!({"Ok": false})));
    assert_eq!(verdict(&[&old, &new, &get(json!({"Value": "old", "Ok": true}))]), "invalid");
    assert_eq!(verdict(&[&old, &new, &get(json!({"Value": "new", "Ok": false}))]), "proof");
    // If nothing was ever read, all writes may really have failed.
    assert_eq!(verdict(&[&old, &new, &get(json!({"Value": "", "Ok": true}))]), "proof");
}

#[test]
fn a_read_can_report_an_absent_key() {
    let (write, found) = (put("a", json!({})), get(json!({"Value": "a", "Ok": true})));
    for absent in [
        json!({"Value": ""}),
        json!({"Value": "", "Found": false}),
        json!({"Value": "", "Err": "ErrNoKey"}),
        json!({"Value": "", "Ok": false, "Error": "key not found"}),
        json!({"Value": "", "Ok": false, "Unknown": false}),
    ] {
        let absent = get(absent);
        assert_eq!(verdict(&[&absent, &write, &found]), "proof", "{absent:?}");
        assert_eq!(verdict(&[&write, &found, &absent]), "invalid", "{absent:?}");
    }
    // The key was absent, or the read failed.
    assert_eq!(verdict(&[&write, &found, &get(json!({"Value": "", "Ok": false}))]), "unknown");
    // The empty string is a value if somebody writes it.
    assert_eq!(verdict(&[&write, &put("", json!({})), &get(json!({"Value": ""}))]), "proof");
}

#[test]
fn unused_arguments_are_unset() {
    let op = |name: &str, expected: &str, value: &str, swapped: bool| {
        let input = json!({"Op": name, "Key": "k", "Value": value, "Expected": expected});
        (input, json!({"Value": "", "Ok": true, "Swapped": swapped}))
    };
    let (create, write) = (op("cas", "", "a", true), op("put", "", "b", false));
    assert_eq!(verdict(&[&create, &write, &op("cas", "a", "c", false)]), "proof");
    assert_eq!(verdict(&[&create, &write, &op("cas", "a", "c", true)]), "invalid");
    assert_eq!(verdict(&[&create, &op("put", "z", "b", false)]), "valid");
}

#[test]
fn the_register_with_two_arguments() {
    let op = |op: u8, [arg1, arg2]: [u8; 2], ok: bool, value: Option<u8>, unknown: bool| {
        let (exists, value) = (value.is_some(), value.unwrap_or(0));
        let output = json!({"Ok": ok, "Exists": exists, "Value": value, "Unknown": unknown});
        (json!({"Op": op, "Arg1": arg1, "Arg2": arg2}), output)
    };
    let read = |value| op(0, [0, 0], false, value, false);
    let (write, swap) = (op(1, [0, 0], false, None, false), op(2, [0, 4], true, None, false));
    assert_eq!(verdict(&[&read(None), &write, &read(Some(0)), &swap, &read(Some(4))]), "proof");
    assert_eq!(verdict(&[&write, &read(None)]), "invalid");
    assert_eq!(verdict(&[&write, &op(2, [0, 4], false, None, false)]), "invalid");
    let timeouts = [op(2, [0, 4], false, None, true), op(0, [0, 0], false, None, true)];
    assert_eq!(verdict(&[&write, &timeouts[0], &timeouts[1], &read(Some(4))]), "proof");
}

#[test]
fn a_flag_as_the_function_reads_or_writes() {
    for reads in [false, true] {
        let write = |value: u8| (json!({"Op": !reads, "Value": value}), json!(0));
        let read = |value: u8| (json!({"Op": reads, "Value": 0}), json!(value));
        assert_eq!(verdict(&[&write(5), &write(6), &read(6)]), "proof");
        assert_eq!(verdict(&[&write(5), &write(6), &read(5)]), "invalid");
    }
    let output = |values, unknown| json!({"Values": values, "Unknown": unknown});
    let add = (json!({"Op": true, "Value": 7}), output(Value::Null, false));
    let read = |values, unknown| (json!({"Op": false, "Value": 0}), output(values, unknown));
    let (empty, full) = (read(Value::Null, false), read(json!([7]), false));
    assert_eq!(verdict(&[&empty, &add, &read(Value::Null, true), &full]), "proof");
    assert_eq!(verdict(&[&add, &empty]), "invalid");
}

#[test]
fn an_append_can_return_the_old_value() {
    let op = |op: u8, value: &str, answer: &str| {
        (json!({"Op": op, "Key": "k", "Value": value}), json!({"Value": answer}))
    };
    let (clear, first) = (op(1, "", ""), op(3, "a", ""));
    assert_eq!(verdict(&[&first, &clear, &first, &op(3, "b", "a"), &op(0, "", "ab")]), "proof");
    assert_eq!(verdict(&[&first, &op(3, "b", "")]), "invalid");
    // With these arguments, the numbers probably stand for a delete.
    assert_eq!(verdict(&[&op(1, "a", ""), &op(2, "", ""), &op(0, "", "a")]), "valid");
    let text = file(&[&op(3, "", "")]);
    let all = formats::candidates(None, None);
    let error = formats::import(|| Ok(text.as_bytes()), None, &all, Fail::Dropped).unwrap_err();
    insta::assert_snapshot!(error, @r#"line 1, column 1: expected the name of a function, such as "get", found 3"#);
}

#[test]
fn a_put_can_depend_on_a_version() {
    let put = |value: &str, version: u8, error: &str| {
        let input = json!({"Op": 1, "Key": "k", "Value": value, "Version": version});
        (input, json!({"Value": "", "Version": 0, "Err": error}))
    };
    let get = |value: &str, version: u8, error: &str| {
        let input = json!({"Op": 0, "Key": "k", "Value": "", "Version": 0});
        (input, json!({"Value": value, "Version": version, "Err": error}))
    };
    let (absent, first) = (get("", 0, "ErrNoKey"), put("a", 0, "OK"));
    let refused = [put("z", 3, "ErrNoKey"), put("z", 0, "ErrVersion")];
    assert_eq!(verdict(&[&absent, &refused[0], &first, &refused[1], &get("a", 1, "OK")]), "proof");
    for wrong in [absent, put("b", 0, "OK"), put("b", 1, "ErrVersion"), get("a", 2, "OK")] {
        assert_eq!(verdict(&[&first, &wrong]), "invalid", "{wrong:?}");
    }
    assert_eq!(verdict(&[&first, &put("b", 1, "ErrMaybe"), &get("b", 2, "OK")]), "proof");
    assert_eq!(verdict(&[&first, &put("b", 0, "ErrMaybe"), &get("b", 2, "OK")]), "invalid");
}

#[test]
fn a_range_of_etcd_can_leave_out_its_values() {
    let put = |key: &str, output: Value| {
        let put = json!({"Type": "put-operation", "Put": {"Key": key, "Value": {"Value": "v"}}});
        (json!({"Type": "txn", "Txn": {"OperationsOnSuccess": [put]}}), output)
    };
    let range = |end: &str, keys_only: bool, entries: &[(&str, u8)]| {
        let entry = |(key, revision): &(&str, u8)| json!({"Key": key, "Value": {}, "ModRevision": revision});
        let entries: Vec<Value> = entries.iter().map(entry).collect();
        let input =
            json!({"Type": "range", "Range": {"Start": "m", "End": end, "KeysOnly": keys_only}});
        let range = json!({"Count": entries.len(), "KVs": entries});
        (input, json!({"Range": range, "Revision": 3, "member-id": "8e9e"}))
    };
    let first = put("m", json!({"Txn": {"Results": [{}]}, "Revision": 2}));
    let timeout = put("n", json!({"Error": "timeout"}));
    let after = |range| verdict(&[&first, &timeout, &range]);
    assert_eq!(after(range("z", true, &[("m", 2), ("n", 3)])), "proof");
    assert_eq!(after(range("", true, &[("m", 2)])), "proof");
    assert_eq!(after(range("z", false, &[("m", 2), ("n", 3)])), "invalid");
    for wrong in [&[("m", 2)][..], &[("m", 3), ("n", 2)], &[("m", 2), ("o", 3)]] {
        assert_eq!(after(range("z", true, wrong)), "invalid", "{wrong:?}");
    }
}
