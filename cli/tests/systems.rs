//! Runs the examples of docs/systems.md with the command.
#![cfg(all(target_os = "linux", target_arch = "x86_64"))]

use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::{env, fs};
use tempfile::TempDir;

/// A copy of an example, and the `PATH` of its programs.
struct Example {
    folder: TempDir,
    path: std::ffi::OsString,
}

impl Example {
    /// Returns `None` unless these programs are installed, and a `python3` that has these modules.
    fn new(name: &str, programs: &[&str], modules: &str) -> Option<Example> {
        let mut path: Vec<PathBuf> = env::split_paths(&env::var_os("PATH")?).collect();
        path.push("/usr/sbin".into());
        let has_modules = |folder: &&PathBuf| {
            let mut python = Command::new(folder.join("python3"));
            let output = python.args(["-c", &format!("import {modules}")]).output();
            output.is_ok_and(|output| output.status.success())
        };
        let is_installed = |program| path.iter().any(|folder| folder.join(program).is_file());
        let python = path.iter().find(has_modules).filter(|_| programs.iter().all(is_installed));
        let Some(python) = python.cloned() else {
            let reason = format!("{name} needs {programs:?}, and Python with {modules}");
            assert!(env::var_os("SPLITBRAIN_ALL_TESTS").is_none(), "{reason}");
            // The test harness would hide the output of `eprintln!`.
            let _ = writeln!(std::io::stderr(), "\n*** SKIPPED: {reason}\n");
            return None;
        };
        path.insert(0, python);
        let folder = TempDir::new().unwrap();
        let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("../examples").join(name);
        for file in fs::read_dir(source).unwrap().flatten().filter(|it| it.path().is_file()) {
            fs::copy(file.path(), folder.path().join(file.file_name())).unwrap();
        }
        Some(Example { folder, path: env::join_paths(path).unwrap() })
    }

    /// Returns the output of a command, which must end with this status and print these texts.
    #[track_caller]
    fn run(&self, line: &str, status: i32, texts: &[&str]) -> String {
        let mut command = Command::new(env!("CARGO_BIN_EXE_splitbrain"));
        command.args(line.split(' ')).current_dir(&self.folder).env("PATH", &self.path);
        let output = command.stdin(Stdio::null()).output().unwrap();
        let printed = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert_eq!(output.status.code(), Some(status), "{line}\n{printed}");
        for text in texts {
            assert!(printed.contains(text), "expected `{text}` from {line}\n{printed}");
        }
        printed
    }

    #[track_caller]
    fn edit(&self, file: &str, old: &str, new: &str) {
        let file = self.folder.path().join(file);
        let text = fs::read_to_string(&file).unwrap();
        assert!(text.contains(old), "{old}");
        fs::write(file, text.replace(old, new)).unwrap();
    }
}

fn orders() -> Option<Example> {
    let programs = ["nginx", "pg_ctlcluster", "redis-server"];
    Example::new("orders", &programs, "fastapi, psycopg2, redis, uvicorn")
}

fn lists() -> Option<Example> {
    Example::new("lists", &["etcd"], "antithesis, pytest")
}

/// Stops at the first failure. Saving it would take several further runs.
const FIND: &str = "--stop-at-first --shrink 0 --report-max 0 --set";

#[test]
fn the_correct_orders_are_valid() {
    let Some(orders) = orders() else { return };
    let printed = orders.run("run orders.toml --seed 0", 0, &["1 valid", "charged-once: "]);
    assert!(!printed.contains("warning"), "{printed}");
}

#[test]
fn a_double_charge_is_found_under_its_name() {
    let Some(orders) = orders() else { return };
    let line = format!(
        "run orders.toml --seeds 6..40 --jobs 1 {FIND} services.api.environment.BUG=double-charge"
    );
    orders.run(&line, 1, &["charged-once", "was charged 2 times"]);
}

#[test]
fn transactions_on_etcd_are_checked_with_list_append() {
    let Some(lists) = lists() else { return };
    let printed = lists.run("run lists.toml --seed 0", 0, &["assertions: 2, of which 0 never"]);
    assert!(!printed.contains("warning"), "{printed}");
    let line = format!("run lists.toml {FIND} services.app.environment.BUG=write-skew");
    lists.run(&line, 1, &["list-append", "ruled out: repeatable read"]);
}

#[test]
fn the_sdk_for_python_reports_false_and_missing_assertions() {
    let Some(lists) = lists() else { return };
    let alone = "run lists.toml --seed 0 --shrink 0 --report-max 0 --set drivers.client.replicas=1 --set duration=5s";
    lists.edit("app.py", "sometimes(not answer", "False and sometimes(not answer");
    lists.run(alone, 0, &["the assertion `two transactions conflict` was never satisfied"]);
    lists.edit("app.py", "+ [element]", "+ [element, element]");
    lists.run(alone, 1, &["no list has an element twice"]);
}

#[test]
fn pytest_is_a_driver() {
    let Some(lists) = lists() else { return };
    lists.run("run tests.toml --seed 0", 0, &["1 valid", "1 crash"]);
    lists.edit("test_app.py", r#"["r", "b", [2]]"#, r#"["r", "b", [3]]"#);
    lists.run("run tests.toml --seed 0 --shrink 0", 1, &["test_a_list_survives_a_loss_of_power"]);
}
