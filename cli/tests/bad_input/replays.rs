//! Replay files that are invalid, or whose run has changed since they were recorded.

use super::support::{REPLAY, SCENARIO, error_of, splitbrain, write};
use serde_json::{Value, json};
use tempfile::tempdir;

fn replay_with_edit(edit: impl FnOnce(&mut Value)) -> String {
    let mut value: Value = serde_json::from_str(&REPLAY).unwrap();
    edit(&mut value);
    serde_json::to_string_pretty(&value).unwrap()
}

fn replay_with(json_pointer: &str, value: Value) -> String {
    replay_with_edit(|file| *file.pointer_mut(json_pointer).unwrap() = value)
}

fn replay_without(field: &str) -> String {
    replay_with_edit(|file| drop(file.as_object_mut().unwrap().remove(field).unwrap()))
}

fn replay_with_crash(nodes: &Value, at: &str) -> String {
    let crash = json!({ "at": at, "lasting": "1s", "fault": { "crash": { "nodes": nodes } } });
    replay_with("/faults", json!([crash]))
}

#[test]
fn invalid_replay_files() {
    let folder = tempdir().unwrap();
    let half = &REPLAY[..REPLAY.len() / 2];
    let open = "[".repeat(1_000_000);
    #[rustfmt::skip] // One case per line.
    let cases: Vec<(String, &str)> = vec![
        (String::new(), "expected a replay file of format 1"),
        ("null".to_owned(), "expected a replay file of format 1"),
        ("[]".to_owned(), "expected a replay file of format 1"),
        ("{}".to_owned(), "missing field `format`: expected a replay file of format 1"),
        (SCENARIO.to_owned(), "r.json:1: expected value: expected a replay file of format 1"),
        (half.to_owned(), "EOF while parsing"),
        (REPLAY[..REPLAY.len() - 3].to_owned(), "EOF while parsing an object"),
        (format!("{}}}", *REPLAY), "trailing characters"),
        (open.clone(), "r.json:1: "),
        (format!("{{\"format\":1,\"x\":{open}"), "r.json:1: "),
        (format!("{{\"format\":1,\"scenario\":{{\"protocol\":\"bully\"}},\"faults\":{open}"), "r.json:1: "),
        (format!("{{\"format\":{}", "9".repeat(1_000_000)), "r.json:1: number out of range"),
        // A file of another format may have any structure, so the error must name the format.
        ("{\"format\": 7}".to_owned(), "r.json: this replay file has format 7: expected format 1"),
        (replay_with("/format", json!(3)), "this replay file has format 3: expected format 1"),
        (replay_with("/format", json!("one")), "invalid type: string \"one\", expected u32"),
        (replay_with("/format", json!(-1)), "invalid value: integer `-1`, expected u32"),
        (replay_with_edit(|file| file["sed"] = json!(3)), "unknown field `sed`, expected one of"),
        (replay_with_edit(|file| file["finding"]["wat"] = json!(3)), "unknown field `wat`, expected one of"),
        (replay_without("seed"), "missing field `seed`"),
        (replay_without("faults"), "missing field `faults`"),
        (replay_without("operations"), "missing field `operations`"),
        (replay_with("/operations", json!([{ "at": "1s", "client": 0, "op": { "f": "resign" } }])), "operations[0]: op: this is not an operation of bully: unknown variant `resign`"),
        (replay_with("/operations", json!([{ "at": "1s", "client": -1, "op": {} }])), "invalid value: integer `-1`, expected u32"),
        (replay_without("scenario"), "missing field `scenario`"),
        (replay_with("/seed", json!(-1)), "invalid value: integer `-1`, expected u64"),
        (replay_with("/seed", json!(1e300)), "invalid type: floating point"),
        (replay_with("/digest", json!("xyz")), "`xyz` is not a digest: expected 16 hexadecimal digits"),
        (replay_with("/digest", json!("12")), "`12` is not a digest: expected 16 hexadecimal digits"),
        (replay_with("/digest", json!("+000000000000012")), "is not a digest"),
        (replay_with("/digest", json!(12)), "invalid type: integer `12`"),
        (replay_with("/scenario/protocol", json!("chubby")), "no protocol `chubby`: expected one of bully, raft-kv"),
        (replay_with("/scenario/protocol", json!("raft-kv")), "unknown field"),
        (replay_with("/scenario/cluster/servers", json!(0)), "0 is out of range: expected 1 to 99"),
        (replay_with("/scenario/cluster/servers", json!(2)), "the cluster has 2 nodes"),
        (replay_with("/scenario/cluster/clients", json!(1)), "scenario.cluster: bully has no clients"),
        (replay_with("/scenario/duration", json!("-1s")), "`-1s` is not a duration"),
        (replay_with("/scenario/duration", json!("1s")), "is too late: faults end after 1s"),
        (replay_with("/scenario/settings/heartbeat_ms", json!(0)), "scenario.settings: heartbeat_ms = 0: expected 1 to 3600000"),
        (replay_with("/faults/0/lasting", json!("0s")), "faults[0]: lasting: expected more than 0s"),
        (replay_with("/faults/0/fault", json!({ "nothing": {} })), "unknown variant `nothing`, expected one of"),
        (replay_with_crash(&json!(["n6"]), "1s"), "faults[0]: n6 does not exist: the cluster has 5 nodes"),
        (replay_with_crash(&json!(["n4294967295"]), "1s"), "n4294967295 does not exist"),
        (replay_with_crash(&json!(["n99999999999"]), "1s"), "`n99999999999` is not a node: expected n1, n2, n3, .."),
        // A replay file names the nodes themselves, never a role such as the leader.
        (replay_with_crash(&json!(["leader"]), "1s"), "`leader` is not a node"),
        (replay_with_crash(&json!(["n1"]), "20s"), "faults[0]: at: 20s is too late: faults end after 20s"),
        (replay_with_crash(&json!(["n1"]), "-1s"), "`-1s` is not a duration"),
    ];
    for (text, expected) in cases {
        write(&folder.path().join("r.json"), &text);
        let error = error_of(folder.path(), &["replay", "r.json"]);
        let start: String = text.chars().take(300).collect();
        assert!(
            error.starts_with("error: r.json:") && error.contains(expected),
            "{start}\nexpected {expected}\nfound    {error}"
        );
        assert_eq!(error.lines().count(), 1, "{error}");
    }
}

/// Errors in replay files have the same form as errors in scenarios: `file:line: message`.
#[test]
fn errors_contain_the_line_number() {
    let folder = tempdir().unwrap();
    let line_of = |text: &str| 1 + REPLAY.split(text).next().unwrap().matches('\n').count();
    let seed = REPLAY.replacen("\"seed\": 1,", "\"seed\": \"x\",", 1);
    let shape = REPLAY.replacen("\"halves\"", "\"thirds\"", 1);
    let mut not_utf8 = REPLAY.clone().into_bytes();
    let in_summary = REPLAY.find("\"summary\": \"").unwrap() + 15;
    not_utf8[in_summary] = 0xff;
    for (bytes, line, expected) in [
        (seed.into_bytes(), line_of("\"seed\""), "invalid type: string \"x\", expected u64"),
        (shape.into_bytes(), line_of("\"halves\""), "unknown variant `thirds`"),
        (not_utf8, line_of("\"summary\""), "not UTF-8: expected a replay file"),
    ] {
        write(&folder.path().join("r.json"), bytes);
        let error = error_of(folder.path(), &["replay", "r.json"]);
        let expected = format!("error: r.json:{line}: {expected}");
        assert!(error.starts_with(&expected), "expected {expected}\nfound    {error}");
    }
}

#[test]
fn files_that_are_not_replays() {
    let folder = tempdir().unwrap();
    std::fs::create_dir(folder.path().join("folder")).unwrap();
    std::fs::write(folder.path().join("binary"), [0xff; 5_000]).unwrap();
    for (path, expected) in [
        ("nowhere.json", "nowhere.json: cannot be read: No such file"),
        ("folder", "folder/replay.json: cannot be read: No such file"),
        ("binary", "binary:1: not UTF-8: expected a replay file"),
        ("", "a value is required"),
    ] {
        let error = error_of(folder.path(), &["replay", path]);
        let expected = format!("error: {expected}");
        assert!(error.starts_with(&expected), "expected {expected}\nfound    {error}");
    }
}

/// If a run has changed since it was recorded, the output must report it.
#[test]
fn replay_reports_changed_code() {
    let folder = tempdir().unwrap();
    let replay = |text: String| {
        write(&folder.path().join("r.json"), text);
        let output = splitbrain(folder.path(), &["replay", "r.json"]);
        let text = |bytes| String::from_utf8(bytes).unwrap();
        (output.status.code(), text(output.stdout), text(output.stderr))
    };
    let (status, stdout, _) = replay(REPLAY.clone());
    assert_eq!(status, Some(1));
    assert!(stdout.contains("\nreproduced; digest "), "{stdout}");

    // The run differs but violates the same property.
    let (status, stdout, stderr) = replay(replay_with("/digest", json!("00000000000000ff")));
    assert_eq!((status, stderr.as_str()), (Some(1), ""));
    let changed = "\nreproduced, but the run differs because the code has changed: digest ";
    let recorded = "expected 00000000000000ff, recorded by version ";
    assert!(stdout.contains(changed) && stdout.contains(recorded), "{stdout}");

    // The recorded violation does not occur: the run is valid, or violates another property.
    let without_faults = replay_with("/faults", json!([]));
    let other_property = replay_with("/finding/property", json!("agreement"));
    for (text, verdict, recorded) in [
        (without_faults, "valid", "split-brain"),
        (other_property, "invalid: split-brain", "agreement"),
    ] {
        let (status, stdout, stderr) = replay(text);
        assert_eq!(status, Some(2), "{stdout}{stderr}");
        assert!(!stdout.contains("reproduced"), "{stdout}");
        let expected = format!(
            "error: r.json: the code has changed since this replay was recorded: expected a violation \
             of {recorded}, but the run is {verdict}"
        );
        assert!(stderr.starts_with(&expected), "expected {expected}\nfound    {stderr}");
    }
}

/// If another version recorded a replay file, this version may produce a different run from it.
/// `diff` uses the new run for the comparison, and reports that the run has changed.
#[test]
fn diff_reports_changed_code() {
    let folder = tempdir().unwrap();
    let diff = |text: String| {
        write(&folder.path().join("r.json"), text);
        let output = splitbrain(folder.path(), &["diff", "r.json", "bully/partition@1"]);
        (output.status.code(), String::from_utf8(output.stdout).unwrap())
    };
    let (status, stdout) = diff(REPLAY.clone());
    assert_eq!(status, Some(0), "{stdout}");
    assert!(!stdout.contains("changed"), "{stdout}");
    let (status, stdout) = diff(replay_with("/digest", json!("00000000000000ff")));
    assert_eq!(status, Some(0), "{stdout}");
    let changed = "the code has changed since this run was recorded: digest ";
    assert!(stdout.contains(changed) && stdout.contains("expected 00000000000000ff"), "{stdout}");

    write(&folder.path().join("r.json"), replay_with("/format", json!(3)));
    let error = error_of(folder.path(), &["diff", "bully/partition@1", "r.json"]);
    assert!(error.contains("r.json: this replay file has format 3: expected format 1"), "{error}");
    write(&folder.path().join("r.json"), replay_with("/faults", json!([])));
    let error = error_of(folder.path(), &["diff", "r.json"]);
    assert!(error.starts_with("error: r.json: this run is valid (the code has changed"), "{error}");
}
