//! Nodes in each language run in virtual time, and repeat exactly.
//!
//! The nodes in the folder `languages` answer `generate` with four words: the wall time in
//! milliseconds, the ticks of a timer with a period of 100 ms, the winner of a race between two
//! threads, and a random number. So the history shows each source of differences between runs.

#[path = "languages/node.rs"]
mod tokio_node;

use super::{has_python, maelstrom, script, tools};
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::Command;

/// The wall time at the start of each test, 2026-01-01.
const START_MS: u64 = 1_767_225_600_000;

fn source(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/maelstrom/languages").join(name)
}

fn compile(command: &mut Command) {
    let output = command.output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
}

/// Returns the winners of the races.
fn assert_repeats(program: &Path, arguments: &str) -> BTreeSet<String> {
    let flags = format!(
        "-w unique-ids --clock virtual --node-count 2 --time-limit 4 --rate 20 --shrink 0 \
         --nemesis kill,pause --nemesis-interval 1.5 -- {arguments}"
    );
    let [first, second] = [(); 2].map(|()| maelstrom("test", program, &flags));
    assert_eq!(first.status, 0, "{}", first.output);
    assert!(!first.output.contains("warning"), "{}", first.output);
    assert!(first.file("run.html").contains("crash n"), "no node has restarted");
    assert_eq!(first.file("history.edn"), second.file("history.edn"));
    let ids = first.ids();
    let words = |index| ids.iter().map(move |id| id.split(' ').nth(index).unwrap());
    let numbers = |index| words(index).map(|word| word.parse::<u64>().unwrap());
    assert!(ids.len() > 20, "{}", first.output);
    assert!(numbers(0).all(|now_ms| (START_MS..START_MS + 10_000).contains(&now_ms)), "{ids:?}");
    assert!(numbers(1).any(|ticks| ticks >= 10), "{ids:?}");
    let is_early = |(now_ms, ticks)| START_MS + 100 * ticks > now_ms;
    assert!(!numbers(0).zip(numbers(1)).any(is_early), "{ids:?}");
    assert_eq!(words(3).collect::<BTreeSet<_>>().len(), ids.len(), "{ids:?}");
    words(2).map(str::to_owned).collect()
}

#[test]
fn python_repeats() {
    if has_python() {
        assert_repeats(&source("node.py"), "");
    }
}

#[test]
fn ruby_repeats() {
    if tools::installed("ruby", "--version", "ruby") {
        assert_repeats(&source("node.rb"), "");
    }
}

#[test]
fn javascript_repeats() {
    if tools::installed("node", "--version", "nodejs") {
        assert_repeats(&source("node.js"), "");
    }
}

#[test]
fn java_repeats() {
    if tools::installed("javac", "-version", "default-jdk-headless") {
        let classes = tempfile::tempdir().unwrap();
        compile(Command::new("javac").arg("-d").arg(classes.path()).arg(source("Node.java")));
        assert_repeats(Path::new("java"), &format!("-cp {} Node", classes.path().display()));
    }
}

#[test]
fn go_repeats() {
    if tools::installed("go", "version", "golang-go") {
        let folder = tempfile::tempdir().unwrap();
        let program = folder.path().join("node");
        compile(Command::new("go").args(["build", "-o"]).arg(&program).arg(source("node.go")));
        assert_repeats(&program, "");
    }
}

#[test]
fn racing_threads_in_c_repeat_and_each_can_win() {
    if tools::installed("cc", "--version", "gcc") {
        let folder = tempfile::tempdir().unwrap();
        let program = folder.path().join("node");
        compile(Command::new("cc").args(["-pthread", "-o"]).arg(&program).arg(source("node.c")));
        assert_eq!(assert_repeats(&program, "").len(), 2);
    }
}

/// The program of this test is also the node, so the test needs no second build.
#[test]
fn tokio_repeats() {
    if std::env::var_os("IS_TOKIO_NODE").is_some() {
        return tokio_node::run();
    }
    let folder = tempfile::tempdir().unwrap();
    // The test harness prints to standard output. So the script swaps the two outputs.
    let text = "#!/bin/sh\nIS_TOKIO_NODE=1 exec \"$1\" --nocapture tokio_repeats 3>&1 1>&2 2>&3\n";
    let program = std::env::current_exe().unwrap();
    assert_repeats(&script(folder.path(), text), &program.display().to_string());
}
