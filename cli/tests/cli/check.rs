//! Tests of `splitbrain check`.

use super::{Sandbox, status, text};
use serde_json::Value;
use std::path::{Path, PathBuf};
use std::process::Stdio;

/// The path of a published history in the test data of the checkers.
fn history(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../check/tests/data/porcupine").join(name)
}

#[test]
fn check_prints_its_results_as_json() {
    let sandbox = Sandbox::new();
    let path = history("etcd_000.log");
    let path = path.to_str().unwrap();
    let (object, status) = sandbox.json(&["check", path, "--json"]);
    assert_eq!(status, 1);
    for (key, expected) in [
        ("history", Value::from(path)),
        ("verdict", Value::from("invalid")),
        ("model", Value::from("cas-register")),
        ("model_guessed", Value::from(true)),
        ("format", Value::from("log")),
        ("events", Value::from(170)),
        ("operations", Value::from(85)),
        ("ok", Value::from(49)),
        ("failed", Value::from(20)),
        ("unknown", Value::from(16)),
        ("concurrency_max", Value::from(5)),
        ("timed", Value::from(false)),
        ("key", Value::Null),
    ] {
        assert_eq!(object[key], expected, "{key}");
    }
    let why = object["why"].as_str().unwrap();
    let contradiction = object["contradiction"].as_array().unwrap();
    assert!(!contradiction.is_empty());
    let counterexample = &object["counterexample"];
    assert_eq!(counterexample["operations"], object["contradiction"]);
    let needs = counterexample["blocked"][0]["needs"].as_str().unwrap();
    assert!(why.contains(&format!(" needs {needs}, ")), "{why}");
    for operation in contradiction {
        assert!(operation["operation"].as_u64().unwrap() < 85);
        assert!(why.contains(operation["words"].as_str().unwrap()), "{why}");
    }

    // With several files, the output lists their results in the given order, followed by the
    // totals. An unreadable file does not stop the checks of the other files.
    let good = history("etcd_018.log");
    let good = good.to_str().unwrap();
    let output = sandbox.run(&["check", good, "nowhere", path, "--json", "--jobs", "2"]);
    assert_eq!(self::status(&output), 2);
    assert!(text(&output.stderr).starts_with("error: nowhere: "));
    let object: Value = serde_json::from_slice(&output.stdout).unwrap();
    let checks = object["checks"].as_array().unwrap();
    let verdicts: Vec<Option<&str>> =
        checks.iter().map(|check| check["verdict"].as_str()).collect();
    assert_eq!(verdicts, [Some("valid"), None, Some("invalid")]);
    assert!(checks[1]["error"].is_string());
    assert_eq!(
        (&object["valid"], &object["invalid"], &object["unreadable"]),
        (&1.into(), &1.into(), &1.into())
    );
}

/// Verdicts and counterexamples do not depend on the number of threads.
#[test]
fn check_gives_the_same_result_on_any_number_of_threads() {
    let sandbox = Sandbox::new();
    let names = ["etcd_000.log", "c10-bad.txt", "etcd_018.log", "c01-bad.txt", "etcd_099.log"];
    let paths: Vec<String> = names.map(|name| history(name).display().to_string()).into();
    let checks = |jobs: &str| {
        let mut arguments = vec!["check", "--json", "--jobs", jobs];
        arguments.extend(paths.iter().map(String::as_str));
        let (mut object, status) = sandbox.json(&arguments);
        assert_eq!(status, 1);
        for check in object["checks"].as_array_mut().unwrap() {
            let check = check.as_object_mut().unwrap();
            assert!(
                check.remove("import_seconds").is_some() && check.remove("wall_seconds").is_some()
            );
        }
        object
    };
    let alone = checks("1");
    for jobs in ["2", "8"] {
        assert_eq!(checks(jobs), alone, "{jobs}");
    }
}

/// A compressed history on standard input gives the same output and the same HTML page as the plain
/// history.
#[test]
fn a_compressed_history_on_standard_input_gives_the_same_output() {
    let sandbox = Sandbox::new();
    let plain = std::fs::read(history("c01-bad.txt")).unwrap();
    let mut packed = Vec::new();
    let mut encoder = flate2::read::GzEncoder::new(&plain[..], flate2::Compression::fast());
    std::io::Read::read_to_end(&mut encoder, &mut packed).unwrap();
    let check = |bytes: &[u8], page: &str| {
        let mut child = sandbox
            .command(&["check", "-", "--html", page])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        std::io::Write::write_all(child.stdin.as_mut().unwrap(), bytes).unwrap();
        drop(child.stdin.take());
        let output = child.wait_with_output().unwrap();
        assert_eq!(status(&output), 1);
        let words = text(&output.stdout).to_owned();
        let time = words.rfind("at a time; ").unwrap();
        assert!(words[time..].contains('\n'));
        (words[..time].to_owned(), std::fs::read(sandbox.file(page)).unwrap())
    };
    let first = check(&plain, "a.html");
    assert!(first.0.starts_with("standard input: invalid\n  strings (guessed), edn (guessed): "));
    assert!(text(&first.1).contains("<!doctype html>"));
    assert_eq!(check(&packed, "b.html"), first);
}

/// A small compressed file can contain more data than fits in memory. The check must stop at its
/// limit.
#[cfg(target_os = "linux")]
#[test]
fn check_stops_at_its_memory_limit() {
    let sandbox = Sandbox::new();
    let value = "x".repeat(1 << 10);
    let put = format!(
        "{{:process 0, :type :invoke, :f :put, :key 1, :value \"{value}\"}}\n\
         {{:process 0, :type :ok, :f :put, :key 1, :value nil}}\n"
    );
    let packed = zstd::encode_all(put.repeat(1 << 10).as_bytes(), 1).unwrap();
    std::fs::write(sandbox.file("bomb.edn.zst"), packed.repeat(1 << 10)).unwrap();
    let arguments = ["check", "bomb.edn.zst", "--memory", "64"];
    let output = sandbox.run(&arguments);
    assert_eq!(status(&output), 3);
    // On a slow machine, the command reports its progress.
    let errors = text(&output.stderr);
    assert!(errors.lines().all(|line| line.ends_with(" s so far")), "{errors}");
    let words = text(&output.stdout);
    assert!(words.starts_with("bomb.edn.zst: unknown\nstopped after reading "), "{words}");
    assert!(words.ends_with(": the checks need more than 64 MiB (--memory)\n"), "{words}");
    let (object, status) = sandbox.json(&[&arguments[..], &["--json"]].concat());
    assert_eq!((&object["verdict"], status), (&Value::from("unknown"), 3));
}

/// The input never ends, so only the limit can end the check.
#[test]
fn check_stops_at_its_time_limit() {
    let sandbox = Sandbox::new();
    let mut command = sandbox.command(&["check", "-", "--for", "50ms", "--json"]);
    let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    let _open_input = child.stdin.take();
    let output = child.wait_with_output().unwrap();
    assert_eq!(status(&output), 3);
    let object: Value = serde_json::from_slice(&output.stdout).unwrap();
    let why = object["why"].as_str().unwrap();
    assert!(why.ends_with(": the checks need more than 50ms (--for)"), "{why}");
}

#[test]
fn check_says_whether_valid_is_a_proof() {
    let sandbox = Sandbox::new();
    let write = "0 :invoke :write 1\n0 :ok\n";
    std::fs::write(sandbox.file("write.txt"), write).unwrap();
    std::fs::write(sandbox.file("read.txt"), format!("{write}0 :invoke :read\n0 :ok 1\n")).unwrap();
    std::fs::write(sandbox.file("signal.txt"), "0 :invoke :release\n0 :ok\n").unwrap();
    for (arguments, proof, expected, words) in [
        ("read.txt --for 1h", Some(true), 0, "; valid is a proof\n"),
        (
            "read.txt --level monotonic-writes",
            Some(false),
            0,
            "\nnot a proof: no anomaly was found",
        ),
        ("write.txt", None, 3, "register accepts every such history: select the model"),
        ("write.txt --model register", Some(true), 0, "write.txt: valid\n"),
        ("signal.txt --permits 0", Some(true), 0, "counting-semaphore (guessed)"),
        ("signal.txt --model counting-semaphore --permits 2", None, 1, "--initial 0\n"),
    ] {
        let mut arguments: Vec<&str> = ["check"].into_iter().chain(arguments.split(' ')).collect();
        let output = sandbox.run(&arguments);
        assert!(text(&output.stdout).contains(words), "{}", text(&output.stdout));
        arguments.push("--json");
        let (object, status) = sandbox.json(&arguments);
        assert_eq!((object["proof"].as_bool(), status), (proof, expected), "{arguments:?}");
    }
}

#[test]
fn check_names_unknown_fields_and_can_ignore_them() {
    let sandbox = Sandbox::new();
    let text_of = |read: u8| {
        let start = "0 :invoke :write 1\n0 :ok\n0 :invoke :write 2\n0 :ok\n";
        format!("{start}0 :invoke :read nil {{:stale? true, :host n1}}\n0 :ok :read {read}\n")
    };
    std::fs::write(sandbox.file("old.txt"), text_of(1)).unwrap();
    std::fs::write(sandbox.file("new.txt"), text_of(2)).unwrap();
    let advice = "\nif it does not matter: --ignore-field 'stale?'\n";
    for (file, expected, ignoring) in [("new.txt", 0, 0), ("old.txt", 3, 1)] {
        let output = sandbox.run(&["check", file]);
        let words = text(&output.stdout);
        assert!(
            words.contains("\n  not understood: `stale?`\n") && words.contains(advice),
            "{words}"
        );
        assert!(!words.contains("valid is a proof"), "{words}");
        let (object, status) = sandbox.json(&["check", file, "--json"]);
        assert_eq!((status, &object["unknown_fields"][0]), (expected, &Value::from("stale?")));
        assert_eq!(object["deciding_fields"].as_array().unwrap().len(), usize::from(status == 3));
        let (object, status) = sandbox.json(&["check", file, "--json", "--ignore-field", "stale?"]);
        assert_eq!(
            (status, object["proof"].as_bool()),
            (ignoring, (ignoring == 0).then_some(true))
        );
    }
    let output = sandbox.run(&["convert", "old.txt", "-", "--to", "jsonl"]);
    assert!(text(&output.stderr).starts_with("warning: the field `stale?` is not understood"));
}
