//! Tests nodes with `splitbrain maelstrom`.
#![cfg(all(target_os = "linux", target_arch = "x86_64"))]

#[path = "maelstrom/commands.rs"]
mod commands;
#[path = "maelstrom/languages.rs"]
mod languages;
#[path = "maelstrom/processes.rs"]
mod processes;
#[path = "../../tests/servers/tools.rs"]
mod tools;

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::LazyLock;
use tempfile::TempDir;

struct Run {
    status: i32,
    output: String,
    folder: TempDir,
}

impl Run {
    /// Reads a file of the last test.
    fn file(&self, name: &str) -> String {
        fs::read_to_string(self.folder.path().join("store/latest").join(name)).unwrap()
    }

    /// Returns the IDs of a valid test of `unique-ids`, sorted.
    fn ids(&self) -> Vec<String> {
        assert_eq!(self.status, 0, "{}", self.output);
        let history = self.file("history.edn");
        let lines = history.lines().filter_map(|line| line.split_once(":value \""));
        let mut ids: Vec<String> =
            lines.map(|(_, id)| id.split('"').next().unwrap().to_owned()).collect();
        ids.sort();
        ids
    }
}

/// The search path, with the real Python first. A version manager such as pyenv would start dozens
/// of processes for each node.
static PATH: LazyLock<String> = LazyLock::new(|| {
    let code = "import os, sys; print(end=os.path.dirname(sys.executable) + ':')";
    let folder = Command::new("python3").args(["-c", code]).output().map(|output| output.stdout);
    String::from_utf8(folder.unwrap_or_default()).unwrap() + &std::env::var("PATH").unwrap()
});

fn splitbrain() -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_splitbrain"));
    command.env("PATH", &*PATH);
    command
}

/// Runs `splitbrain maelstrom`. `flags` are separated by spaces.
fn maelstrom(command: &str, program: &Path, flags: &str) -> Run {
    let folder = tempfile::tempdir().unwrap();
    let output = splitbrain()
        .args(["maelstrom", command, "--bin"])
        .arg(program)
        .args(flags.split_whitespace())
        .current_dir(folder.path())
        .output()
        .unwrap();
    let text = String::from_utf8_lossy(&output.stdout) + String::from_utf8_lossy(&output.stderr);
    Run { status: output.status.code().unwrap(), output: text.into_owned(), folder }
}

fn has_python() -> bool {
    tools::installed("python3", "--version", "python3")
}

fn example(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../examples/any-language").join(name)
}

/// Writes an executable file.
fn script(folder: &Path, text: &str) -> PathBuf {
    let file = folder.join("script");
    fs::write(&file, text).unwrap();
    fs::set_permissions(&file, fs::Permissions::from_mode(0o755)).unwrap();
    file
}

/// Writes a node in Python. `answer` is the code that handles each line of input.
fn node(folder: &Path, answer: &str) -> PathBuf {
    let start = "#!/usr/bin/env python3\nimport sys, json\nfor line in sys.stdin:";
    script(folder, &format!("{start}\n    {answer}\n"))
}

#[test]
fn a_lost_broadcast_is_found_repeated_and_shrunk() {
    if !has_python() {
        return;
    }
    let flags = "-w broadcast --time-limit 10 --rate 10 --latency 50 --nemesis partition --nemesis-interval 2";
    let run = maelstrom("test", &example("broadcast.py"), flags);
    assert_eq!(run.status, 0, "{}", run.output);
    assert!(run.output.contains("Everything looks good!"), "{}", run.output);
    let results = run.file("results.edn");
    assert!(results.contains(":stable-latencies") && results.contains(":msgs-per-op"), "{results}");
    assert!(results.lines().any(|line| line.trim().starts_with(":msgs-per-op ")), "{results}");
    assert!(results.contains(":lost-count 0"), "{results}");
    assert!(run.file("history.txt").contains("\t:invoke\t:broadcast\t0\n"));
    assert!(run.folder.path().join("store/current/history.txt").is_file());

    let run = maelstrom("test", &example("broadcast.py"), &format!("{flags} -- --send-once"));
    assert_eq!(run.status, 1, "{}", run.output);
    for expected in ["is missing in a final read", "repeated: the same ", "smaller: "] {
        assert!(run.output.contains(expected), "{expected}: {}", run.output);
    }
    assert!(run.file("shrunk/run.html").contains("not contain it"));
}

#[test]
fn a_stale_read_is_found_and_the_same_seed_gives_the_same_test() {
    if !has_python() {
        return;
    }
    let flags = "--node-count 3 --concurrency 2n --time-limit 5 --rate 50 --latency 10 --latency-dist exponential";
    let valid = maelstrom("test", &example("lin_kv.py"), flags);
    assert_eq!(valid.status, 0, "{}", valid.output);
    let same = maelstrom("test", &example("lin_kv.py"), flags);
    assert_eq!(valid.file("history.edn"), same.file("history.edn"));
    let other = maelstrom("test", &example("lin_kv.py"), &format!("{flags} --seed 1"));
    assert_ne!(valid.file("history.edn"), other.file("history.edn"));
    let stale = maelstrom("test", &example("lin_kv.py"), &format!("{flags} --shrink 0 -- --cache"));
    assert_eq!(stale.status, 1, "{}", stale.output);
    assert!(stale.output.contains("no order of these operations is legal"), "{}", stale.output);
}

#[test]
fn two_owners_of_a_name_in_an_erlang_registry_are_found() {
    if !tools::installed("escript", "--version", "erlang-jiffy") {
        return;
    }
    let flags = "--node-count 2 --concurrency 2n --time-limit 2 --rate 100 --latency 20 --shrink 0";
    let valid = maelstrom("test", &example("registry.erl"), flags);
    assert_eq!(valid.status, 0, "{}", valid.output);
    let twice = maelstrom("test", &example("registry.erl"), &format!("{flags} -- --check-first"));
    assert_eq!(twice.status, 1, "{}", twice.output);
    for expected in ["no order of these operations is legal", "repeated: the same "] {
        assert!(twice.output.contains(expected), "{expected}: {}", twice.output);
    }
}

/// Other tests use `echo`, `broadcast` and `lin-kv`.
#[test]
fn the_other_workloads_work_with_the_services() {
    if !has_python() {
        return;
    }
    let program = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/maelstrom/all_workloads.py");
    for workload in [
        "unique-ids",
        "g-set",
        "g-counter",
        "pn-counter",
        "txn-list-append",
        "txn-rw-register",
        "kafka",
    ] {
        let data = if workload == "g-set" { "set" } else { "counter" };
        let flags = format!(
            "-w {workload} --node-count 3 --time-limit 5 --rate 20 --latency 5 --availability 0.9 -- {data}"
        );
        let run = maelstrom("test", &program, &flags);
        assert_eq!(run.status, 0, "{workload}: {}", run.output);
        assert!(run.file("history.edn").lines().count() > 100, "{workload}");
    }
}

/// These are command lines of the course Gossip Glomers, with a shorter time limit. They set no
/// latency, but operations must still overlap. One of them contains an en dash, as in the course.
#[test]
fn faulty_solutions_of_the_course_are_found_with_its_command_lines() {
    if !has_python() {
        return;
    }
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/maelstrom");
    let flags = "--node-count 2 --concurrency 2n --time-limit 1 --rate 1000";
    let race = format!("-w kafka {flags} --shrink 0 -- race");
    let race = maelstrom("test", &folder.join("all_workloads.py"), &race);
    assert_eq!(race.status, 1, "{}", race.output);
    assert!(race.output.contains(" has "), "{}", race.output);

    let flags = format!(
        "-w txn-rw-register {flags} --consistency-models read-committed --availability total \
         –-nemesis partition --nemesis-interval 0.3 --key-count 2"
    );
    let program = folder.join("threads.py");
    let valid = maelstrom("test", &program, &flags);
    assert_eq!(valid.status, 0, "{}", valid.output);
    assert!(valid.output.contains("virtual seconds"), "{}", valid.output);
    assert!(valid.output.contains("faults: "), "{}", valid.output);
    let same = maelstrom("test", &program, &flags);
    assert!(valid.file("history.edn") == same.file("history.edn"), "the order of threads differs");
    let partial = maelstrom("test", &program, &format!("{flags} --shrink 0 -- --separately"));
    assert_eq!(partial.status, 1, "{}", partial.output);
    assert!(partial.output.contains("repeated: the same "), "{}", partial.output);
}

/// The timers of this Raft use the virtual clock. Its leaders are often cut off from the other
/// nodes. With an odd-numbered seed, some messages also arrive after newer ones.
#[test]
fn rafts_that_read_without_a_quorum_or_truncate_their_log_are_found() {
    if !has_python() {
        return;
    }
    let program = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/maelstrom/raft.py");
    let flags = "--node-count 3 --concurrency 2n --time-limit 10 --rate 60 --latency 20 \
                 --latency-dist exponential --nemesis partition --nemesis-interval 2 --shrink 0";
    let run = maelstrom("test", &program, &format!("{flags} --seeds 0..2"));
    assert_eq!(run.status, 0, "{}", run.output);
    for bug in ["--local-reads", "--truncate"] {
        let run = maelstrom("test", &program, &format!("{flags} --seeds 0..50 -- {bug}"));
        assert_eq!(run.status, 1, "{bug}: {}", run.output);
        for expected in ["no order of these operations is legal", "repeated: the same "] {
            assert!(run.output.contains(expected), "{bug}, {expected}: {}", run.output);
        }
    }
}

#[test]
fn common_mistakes_are_found() {
    if !has_python() {
        return;
    }
    let folder = tempfile::tempdir().unwrap();
    let reply = "m = json.loads(line); b = m['body']; r = {'type': b['type'] + '_ok', 'in_reply_to': b['msg_id'], 'id': b['msg_id'], 'echo': b.get('echo')}; \
         n = b.get('node_ids') or globals().get('n'); send = lambda d, r: print(json.dumps({'src': m['dest'], 'dest': d, 'body': r}), flush=True)";
    let cases = [
        // Each client counts its own requests, so `msg_id` is not unique.
        ("unique-ids", format!("{reply}; send(m['src'], r)"), "1 was issued twice"),
        ("echo", format!("{reply}; b['msg_id'] == 3 or send(m['src'], r)"), "requests got no echo"),
        (
            "broadcast",
            format!(
                "{reply}; b.get('message') and [send(d, b) for d in n]; m['src'] in n or send(m['src'], r)"
            ),
            "message storm",
        ),
    ];
    for (workload, answer, expected) in &cases {
        let flags = format!("-w {workload} --time-limit 5 --node-count 3 --rate 10 --shrink 0");
        let run = maelstrom("test", &node(folder.path(), answer), &flags);
        assert_eq!(run.status, 1, "{workload}: {}", run.output);
        assert!(run.output.contains(expected), "{workload}: {}", run.output);
    }
    // In other workloads, a test without some answers may be valid, but the output says who does
    // not answer.
    let answer = format!(
        "{reply}; m['dest'] == 'n1' and b['msg_id'] > 1 or send(m['src'], r | {{'value': [b.get('element')]}})"
    );
    let run = maelstrom(
        "test",
        &node(folder.path(), &answer),
        "-w g-set --time-limit 20 --node-count 2 --shrink 0",
    );
    assert!(run.output.contains("n1 did not answer its last "), "{}", run.output);
}

#[test]
fn problems_of_nodes_are_explained() {
    if !has_python() {
        return;
    }
    let folder = tempfile::tempdir().unwrap();
    let reply = "m = json.loads(line); b = m['body']; r = {'type': b['type'] + '_ok', 'in_reply_to': b['msg_id'], 'echo': b.get('echo')}";
    let message = "print(json.dumps({'src': m['dest'], 'dest': m['src'], 'body': r}), flush=True)";
    let cases = [
        (
            format!("{reply}; print('debug', flush=True); {message}"),
            "printed a line that is not a message",
        ),
        (format!("{reply}; r.pop('in_reply_to'); {message}"), "expected `in_reply_to`"),
        (format!("{reply}; r['echo'] = 5; {message}"), "expected the echo"),
        (
            format!("{reply}; m['src'] = 'n77' if 'echo' in b else m['src']; {message}"),
            "\"n77\", which does not exist",
        ),
        (format!("{reply}; sys.exit('broken') if 'echo' in b else {message}"), "broken"),
    ];
    for (answer, expected) in &cases {
        let program = node(folder.path(), answer);
        let run = maelstrom("test", &program, "-w echo --time-limit 1 --node-count 1 --shrink 0");
        // Some of these nodes already fail at `init`. Then only `doctor` may name the problem.
        assert_eq!(run.status, 1, "{answer}: {}", run.output);
        let doctor = maelstrom("doctor", &program, "");
        assert!(
            run.output.contains(expected) || doctor.output.contains(expected),
            "{expected}:\n{}\n{}",
            run.output,
            doctor.output
        );
    }
    // If no node starts, there is no history. The problem is the same for all nodes, so the output
    // shows it once.
    let program = node(folder.path(), "");
    fs::write(&program, "#!/usr/bin/env python3\nraise SystemExit('\\tno such module')\n").unwrap();
    for workload in ["echo", "broadcast", "lin-kv"] {
        let run = maelstrom("test", &program, &format!("-w {workload} --node-count 3"));
        assert_eq!(run.status, 1, "{workload}: {}", run.output);
        let expected = "n0, n1, n2 ended with exit status 1\n          no such module\n";
        assert!(run.output.contains(expected), "{workload}: {}", run.output);
        assert_eq!(run.output.matches("no such module").count(), 1, "{workload}: {}", run.output);
    }
    let with_arguments = PathBuf::from(format!("{} --fast", program.display()));
    let run = maelstrom("test", &with_arguments, "-w echo");
    assert_eq!(run.status, 254);
    assert!(run.output.contains("put the arguments of the program after `--`"), "{}", run.output);
    let program = node(folder.path(), &format!("{reply}; {message}"));
    let doctor = maelstrom("doctor", &program, "");
    assert!(
        doctor.status == 0 && doctor.output.contains("follows the protocol"),
        "{}",
        doctor.output
    );
    fs::set_permissions(&program, fs::Permissions::from_mode(0o644)).unwrap();
    let run = maelstrom("test", &program, "");
    assert_eq!(run.status, 254);
    assert!(run.output.contains("the file is not executable: run `chmod +x"), "{}", run.output);
    assert_eq!(maelstrom("test", &program, "-w chess").status, 254);
}
