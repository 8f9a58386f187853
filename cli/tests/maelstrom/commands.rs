//! The other commands work for the scenarios and the failures of Maelstrom's nodes.

use super::{example, has_python, splitbrain};
use serde_json::Value;
use std::fs;
use std::path::Path;
use tempfile::TempDir;

/// A test of `broadcast.py` in which a partition loses a value.
const LOSING: &str = "maelstrom test -w broadcast --node-count 2 --time-limit 3 --rate 10 --latency 50 \
    --nemesis partition --nemesis-interval 1 --shrink 0 --bin python3 -- broadcast.py --send-once";

/// Runs a command in this folder, checks its exit status, and returns its output.
#[track_caller]
fn run(folder: &Path, command: &str, status: i32) -> String {
    let output =
        splitbrain().args(command.split_whitespace()).current_dir(folder).output().unwrap();
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert_eq!(output.status.code(), Some(status), "{command}:\n{text}");
    text
}

#[track_caller]
fn assert_contains(text: &str, expected: &str) {
    assert!(text.contains(expected), "expected `{expected}`:\n{text}");
}

fn json(file: &Path) -> Value {
    serde_json::from_slice(&fs::read(file).unwrap()).unwrap()
}

/// Returns a folder with the node, and with its failed test in `store/latest`.
fn failed_test() -> TempDir {
    let folder = tempfile::tempdir().unwrap();
    fs::copy(example("broadcast.py"), folder.path().join("broadcast.py")).unwrap();
    assert_contains(&run(folder.path(), LOSING, 1), "run `splitbrain replay store/broadcast/");
    folder
}

#[test]
fn a_failure_is_replayed_compared_and_shrunk() {
    if !has_python() {
        return;
    }
    let test = failed_test();
    let (folder, failure) = (test.path(), test.path().join("store/latest"));
    let replay = run(folder, "replay store/latest", 1);
    assert_contains(&replay, "is missing in a final read");
    assert_contains(&replay, " as recorded");
    let report = fs::read_to_string(failure.join("report.txt")).unwrap();
    assert!(report.contains("messages take") && !report.contains("syncs"), "{report}");

    // The replay finds the script in the folder of the test.
    let elsewhere = tempfile::tempdir().unwrap();
    let replay = run(elsewhere.path(), &format!("replay {} --trace", failure.display()), 1);
    assert_contains(&replay, "n0 -x- n1  dropped: the link is cut");
    assert_contains(&replay, "client-0 --> n0  ");
    assert_contains(&replay, " as recorded");

    assert_contains(&run(folder, "diff store/latest", 1), "B: the same run without `partition");
    // The scenario and the seed give the same run as the flags.
    run(folder, "diff store/latest store/latest/scenario.toml@0", 0);

    run(folder, "shrink store/latest --report small --budget 6000000", 0);
    let count = |folder: &Path, list: &str| {
        json(&folder.join("replay.json"))[list].as_array().unwrap().len()
    };
    let small = folder.join("small");
    assert!(count(&failure, "operations") > 5);
    assert_eq!((count(&small, "faults"), count(&small, "operations")), (1, 1));
    assert_contains(&run(folder, "replay small", 1), " as recorded");

    let node = folder.join("broadcast.py");
    let fixed = fs::read_to_string(&node).unwrap().replace("--send-once", "--another-flag");
    fs::write(&node, fixed).unwrap();
    assert_contains(&run(folder, "replay store/latest", 2), "broadcast.py has changed");
}

#[test]
fn shards_of_a_campaign_find_the_same_failures_as_one_process() {
    if !has_python() {
        return;
    }
    let test = failed_test();
    let (folder, options) = (test.path(), "--shrink 0 --report-max 1 --json");
    let campaign = format!("run store/latest/scenario.toml --seeds 0..4 --jobs 1 {options}");
    let summary = |output: &str| {
        let json: Value = serde_json::from_str(output.lines().next().unwrap()).unwrap();
        ["seeds", "valid", "invalid", "failures", "stats"]
            .map(|key| json.get(key).expect(key).clone())
    };
    let whole = summary(&run(folder, &campaign, 1));
    assert_eq!(whole[0], 4);
    for part in [1, 2] {
        let shard = format!("{campaign} --shard {part}/2 --resume {part}.json");
        splitbrain().args(shard.split_whitespace()).current_dir(folder).output().unwrap();
    }
    assert_eq!(summary(&run(folder, &format!("merge 1.json 2.json {options}"), 1)), whole);
}

#[test]
fn the_scenario_of_the_documentation_is_valid() {
    if has_python() {
        let output = run(&example(""), "run broadcast.toml --seeds 0..2 --jobs 1", 0);
        assert_contains(&output, "2 valid");
    }
}

#[test]
fn a_replay_shows_why_a_node_has_ended() {
    if !has_python() {
        return;
    }
    let folder = tempfile::tempdir().unwrap();
    super::node(folder.path(), "sys.exit('no such module')");
    run(folder.path(), "maelstrom test -w echo --nodes a,b --bin ./script", 1);
    let logs = run(folder.path(), "replay store/latest --logs b", 1);
    assert_contains(&logs, "b  no such module\n");
    let of_seed = "run store/latest/scenario.toml --seed 0 --shrink 0 --logs a";
    assert_contains(&run(folder.path(), of_seed, 1), "a  no such module\n");
    assert_contains(&logs, "startup at 10.000s: 2 of 2 nodes did not answer `init`");
}

#[test]
fn bad_scenarios_get_one_message_with_their_line() {
    let folder = tempfile::tempdir().unwrap();
    let start = "summary = 'a test'\nprotocol = 'maelstrom'\nduration = '1s'\n\
                 cluster = { servers = 2, clients = 2 }\n";
    let with_bin = |text: &str| format!("settings.bin = '/bin/sh'\n{text}");
    let fault =
        |keys: &str| with_bin(&format!("nemesis = [{{ at = '0s', lasting = '1s', {keys} }}]"));
    for (text, expected) in [
        ("settings.rate = 1".to_owned(), ":5: settings.bin: expected the program"),
        (
            "settings.bin = './missing'".to_owned(),
            ":5: settings.bin: ./missing: there is no such file",
        ),
        (with_bin("settings.workload = 'chess'"), ":6: settings.workload: `chess` is unknown"),
        (with_bin("settings.nodes = ['a']"), ":6: settings.nodes: expected 2 names"),
        (with_bin("settings.rate = nan"), ":6: settings.rate: expected 0, or"),
        (with_bin("workload.think = '5ms'"), ":6: workload: expected only `operations`"),
        (
            fault("fault = 'wipe', victims = 'one'"),
            ":6: nemesis.0.fault: maelstrom cannot do `wipe`",
        ),
        (
            fault("fault = 'crash', victims = 'client'"),
            ":6: nemesis.0.victims: clients have no faults",
        ),
    ] {
        fs::write(folder.path().join("bad.toml"), format!("{start}{text}\n")).unwrap();
        let output = run(folder.path(), "run bad.toml", 2);
        assert_contains(&output, expected);
        assert_eq!(output.lines().count(), 1, "{output}");
    }
}

#[test]
fn the_settings_of_the_engines_can_be_pasted_into_a_scenario() {
    let folder = tempfile::tempdir().unwrap();
    for (engine, example, missing) in [
        ("maelstrom", "# The most steps of a transaction.\nmax_txn_length = 4\n", "settings.bin"),
        ("programs", "\ncompute_max = \"10s\"\n", "`server` is missing"),
    ] {
        let tables = run(folder.path(), &format!("settings {engine}"), 0);
        assert_contains(&tables, example);
        let text = format!(
            "summary = 's'\nprotocol = '{engine}'\nduration = '1s'\n\
             cluster = {{ servers = 1, clients = 1 }}\n{tables}"
        );
        fs::write(folder.path().join("pasted.toml"), text).unwrap();
        assert_contains(&run(folder.path(), "run pasted.toml", 2), missing);
    }
    assert_contains(&run(folder.path(), "settings malstrom", 2), "did you mean `maelstrom`?");
}
