//! The commands work with scenarios of real programs. The programs are those of the guide.
#![cfg(all(target_os = "linux", target_arch = "x86_64"))]

#[path = "programs/reports.rs"]
mod reports;

use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};
use tempfile::TempDir;

const EXAMPLES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../examples/programs");

/// The command for Python. Version managers put a slow script in the `PATH`.
fn python() -> String {
    let python = Command::new("python3").args(["-c", "import sys; print(sys.executable)"]).output();
    format!("{} -S", String::from_utf8(python.unwrap().stdout).unwrap().trim())
}

/// A copy of the example with short runs. `option` is for its servers.
fn example(option: &str) -> TempDir {
    let folder = TempDir::new().unwrap();
    let python = python();
    for name in ["store.py", "client.py", "store.toml"] {
        let text = fs::read_to_string(Path::new(EXAMPLES).join(name)).unwrap();
        let text = text.replace("\"python3", &format!("\"{python}"));
        let text =
            text.replace("{ips}", &format!("{{ips}} {option}")).replace("\"20s\"", "\"14s\"");
        fs::write(folder.path().join(name), text).unwrap();
    }
    folder
}

fn command(folder: &TempDir, line: &str) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_splitbrain"));
    command.args(line.split(' ')).current_dir(folder).stdin(Stdio::null());
    command
}

/// Returns both outputs of a command, which must end with this status.
fn run(folder: &TempDir, line: &str, status: i32) -> String {
    let output = command(folder, line).output().unwrap();
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert_eq!(output.status.code(), Some(status), "{line}\n{text}");
    text
}

#[track_caller]
fn assert_contains(text: &str, expected: &str) {
    assert!(text.contains(expected), "expected `{expected}` in\n{text}");
}

#[test]
fn a_failure_is_found_replayed_compared_and_debugged() {
    let folder = example("--cache");
    let found = run(&folder, "run store.toml --stop-at-first --shrink 0", 1);
    let failure = found.split("replay: splitbrain replay ").nth(1).unwrap().lines().next().unwrap();
    let replayed = run(&folder, &format!("replay {failure}"), 1);
    for part in ["time  host  event", "*1 p", " operations\n", "as recorded"] {
        assert_contains(&replayed, part);
    }
    let logs = run(&folder, &format!("replay {failure} --logs n2"), 1);
    assert!(logs.contains("n2  forwards") && !logs.contains("serves as primary"), "{logs}");
    let page = fs::read_to_string(folder.path().join(failure).join("run.html")).unwrap();
    assert!(page.contains("SYN port 7000") && page.contains("answers from its cache"));
    assert_contains(&run(&folder, &format!("check {failure}/history.jsonl"), 1), "invalid");
    run(&folder, &format!("diff {failure} store.toml@1000"), 1);

    let stopped = run(&folder, &format!("replay {failure} --stop-at 1s"), 1);
    assert!(stopped.contains("gdb -p ") && stopped.contains("as recorded"), "{stopped}");
    assert_contains(&run(&folder, &format!("replay {failure} --stop-at 1h"), 2), "the run ends at");
    assert_contains(&run(&folder, &format!("replay {failure} --logs n9"), 2), "n1 to n6");
    look_around(&folder, failure);
    let shrink = format!("shrink {failure} --budget 1000000");
    let without = command(&folder, &shrink).env("SPLITBRAIN_SNAPSHOT_MIB", "0").output().unwrap();
    let shrunk = run(&folder, &shrink, 0);
    assert_contains(&shrunk, "shrunk from");
    assert_eq!(shrunk, String::from_utf8(without.stdout).unwrap());

    assert_contains(&run(&folder, &format!("when {failure}/shrunk --runs 1"), 0), "1 of 1  ###");
    let page = fs::read_to_string(folder.path().join(failure).join("shrunk/run.html")).unwrap();
    assert_contains(&page, "<dt>When</dt>");
}

fn look_around(folder: &TempDir, failure: &str) {
    let at = |rest: &str| format!("replay {failure} --at 500ms --host {rest}");
    assert_contains(&run(folder, &at("n1 -- ls {data}"), 0), "journal\n");
    assert_contains(&run(folder, &at("n1 -- false"), 1), "exit status: 1");
    assert_contains(
        &run(folder, &at("n1 -- no-such-program"), 2),
        "cannot start `no-such-program`",
    );
    assert_contains(&run(folder, &at("n9"), 2), "n1 to n6");
    assert_contains(
        &run(folder, &format!("replay {failure} --at 1h --host n1"), 2),
        "the run ends at",
    );
    run(folder, &at("n1 --export data"), 0);
    assert!(folder.path().join("data/journal").is_file());
    assert_contains(&run(folder, &at("n1 --export data"), 2), "expected the name of a new folder");

    fs::write(folder.path().join("input"), "cd /splitbrain/data\nsleep 2; pwd\ndate +%s\n")
        .unwrap();
    let input = fs::File::open(folder.path().join("input")).unwrap();
    let shell = command(folder, &at("n2")).stdin(input).output().unwrap();
    assert_eq!(String::from_utf8(shell.stdout).unwrap(), "/splitbrain/data\n1767225602\n");
}

#[test]
fn shards_and_threads_do_not_change_the_digest() {
    let folder = example("");
    let digest = |text: String| text.split("digest ").nth(1).unwrap()[..16].to_owned();
    let whole = digest(run(&folder, "run store.toml --seeds 0..2 --jobs 2", 0));
    for part in 1..=2 {
        run(&folder, &format!("run store.toml --seeds 0..2 --jobs 1 --shard {part}/2"), 0);
    }
    assert_eq!(digest(run(&folder, "merge store-1-of-2.json store-2-of-2.json", 0)), whole);
    assert_contains(&run(&folder, "hunt store.toml --seeds 0..2", 0), "2 runs");
}

#[test]
fn observed_probes_are_listed_on_request() {
    let folder = example("");
    let line = "run store.toml --seed 3 --set duration=1s --set nemesis=[]";
    let listed = run(&folder, &format!("{line} --probes"), 0);
    assert_contains(&listed, "observed in a run of seed 3, without strikes:");
    assert_contains(&listed, " 2  log: forwards\n");
    assert_contains(&listed, "  fsync starts: journal\n");
    assert!(!run(&folder, line, 0).contains("observed"));
}

#[test]
fn a_difference_between_two_runs_names_the_system_call() {
    let folder = example("");
    // The server prints a real file that grows in each run.
    let text = "summary = 'leaks'\nprotocol = 'programs'\nduration = '1s'\n\
        cluster = { servers = 1, clients = 1 }\nchecks.skip = ['final-reads']\nconverge_within = '6s'\n\
        [programs]\nclient = 'http'\nserver = 'echo x >> shared; wc -c shared; cat shared | tr x y; sleep 99'";
    fs::write(folder.path().join("leaks.toml"), text).unwrap();
    let report = run(&folder, "run leaks.toml --stop-at-first --shrink 0", 1);
    assert_contains(&report, "two runs of this seed differ at system call");
    assert_contains(&report, "shared, a real file that all nodes and runs share");
}

#[test]
fn a_missing_package_is_named() {
    let output =
        command(&example(""), "run programs/etcd").env("PATH", "/no/such/folder").output().unwrap();
    assert_eq!(output.status.code(), Some(2));
    assert_contains(&String::from_utf8(output.stderr).unwrap(), "apt install etcd-server");
}

#[test]
fn no_program_survives_a_killed_command() {
    let folder = example("");
    let mut command = command(&folder, "run store.toml --seeds 0..1000 --jobs 1");
    let mut child = command.stdout(Stdio::null()).spawn().unwrap();
    let current = folder.path().canonicalize().unwrap();
    let processes = || {
        let all = fs::read_dir("/proc").unwrap().flatten();
        all.filter(|entry| fs::read_link(entry.path().join("cwd")).is_ok_and(|cwd| cwd == current))
            .count()
    };
    // The command, three servers and three clients. The loops end, because the campaign does.
    while processes() < 7 {
        assert!(child.try_wait().unwrap().is_none());
    }
    child.kill().unwrap();
    child.wait().unwrap();
    assert!((0..100_000).any(|_| processes() == 0));
}

/// A system whose driver fails. `folder` gets the scenario and the script of the driver.
fn failing_system(folder: &Path) {
    let scenario = "summary = 's'\nduration = '1s'\nservices.idle.command = 'sleep 99'\n\
                    drivers.test.command = 'sh test.sh'\n";
    fs::create_dir_all(folder).unwrap();
    fs::write(folder.join("s.toml"), scenario).unwrap();
    fs::write(folder.join("test.sh"), "echo $PATH $PWD\nexit 1\n").unwrap();
}

#[test]
fn a_replay_restores_its_environment_and_names_what_differs() {
    let top = TempDir::new().unwrap();
    let (first, second) = (top.path().join("first"), top.path().join("second"));
    failing_system(&first);
    let run_in = |folder: &Path, line: &str, path: &str, status: i32| {
        let output = command(&top, line).current_dir(folder).env("PATH", path).output().unwrap();
        let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert_eq!(output.status.code(), Some(status), "{line}\n{text}");
        text
    };
    let (usual, other) = ("/usr/bin:/bin", "/opt/tools:/usr/bin:/bin");
    run_in(&first, "run s.toml --seed 0 --shrink 0", usual, 1);
    let replay = format!("replay {}/failures/s-0", first.display());

    let restored = run_in(top.path(), &replay, other, 1);
    assert_contains(&restored, "as recorded");
    assert_contains(&restored, &format!("the folder {}, PATH", first.display()));
    assert_contains(
        &run_in(&first, &format!("{replay} --here"), other, 1),
        "PATH was not restored",
    );

    // A second checkout with a fix runs its own code.
    failing_system(&second);
    fs::write(second.join("test.sh"), "exit 0\n").unwrap();
    let fixed = run_in(&second, &replay, usual, 2);
    assert_contains(&fixed, "test.sh has changed");
    assert_contains(&fixed, &format!("the folder is {}", second.display()));
}

#[test]
fn a_short_campaign_finds_a_program_that_does_not_repeat() {
    let folder = TempDir::new().unwrap();
    failing_system(folder.path());
    // Only a real folder outlasts a run.
    let scenario = fs::read_to_string(folder.path().join("s.toml")).unwrap();
    fs::write(folder.path().join("s.toml"), scenario + "drivers.test.volumes = ['./real:/real']")
        .unwrap();
    fs::write(folder.path().join("test.sh"), "cd /real; echo . >> starts; wc -l starts\n").unwrap();
    assert_contains(&run(&folder, "run s.toml --seeds 0..2 --shrink 0", 1), "violates determinism");
    assert_contains(&run(&folder, "run s.toml --seed 0", 0), "no seed ran twice");
}
