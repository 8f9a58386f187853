//! Invalid scenario files.

use super::support::{SCENARIO, error_of, splitbrain, write};
use tempfile::tempdir;

/// In these protocols, only clients start operations, so a scenario without clients would have no
/// operations.
#[test]
fn protocols_that_need_clients_refuse_a_scenario_without_them() {
    let folder = tempdir().unwrap();
    let file = folder.path().join("s.toml");
    for protocol in
        ["raft-kv", "service", "paxos-kv", "zab-kv", "zookeeper", "transactor", "eureka", "names"]
    {
        let scenario = format!(
            "summary = \"x\"\nprotocol = \"{protocol}\"\nduration = \"1s\"\n[cluster]\nservers = 3\n"
        );
        write(&file, scenario);
        let error = error_of(folder.path(), &["run", "s.toml"]);
        assert!(error.contains("cluster") && error.contains("clients"), "{protocol}: {error}");
    }
}

#[test]
fn invalid_values() {
    let folder = tempdir().unwrap();
    let file = folder.path().join("s.toml");
    std::fs::write(&file, SCENARIO).unwrap();
    let good = splitbrain(folder.path(), &["run", "s.toml", "--seeds", "0..2"]);
    let stdout = String::from_utf8_lossy(&good.stdout);
    assert_eq!(good.status.code(), Some(0), "{stdout}");

    let summary = "\"a valid scenario\"";
    let deep_list = format!("\"x\"\nd = {}", "[".repeat(100_000));
    let deep_table = format!("\"x\"\nd = {}1{}", "{ a = ".repeat(50_000), "}".repeat(50_000));
    // The line that the error must name, the text to replace, its replacement and the expected
    // error.
    #[rustfmt::skip] // One case per line.
    let cases: &[(usize, &str, &str, &str)] = &[
        (1, "summary =", "sumary =", "unknown field `sumary`, expected one of `summary`"),
        (1, summary, "1", "invalid type: integer `1`, expected a string"),
        (1, summary, "\"a valid", "invalid basic string"),
        (1, summary, "", "string values must be quoted"),
        (2, summary, &deep_list, "recursion"),
        (2, summary, &deep_table, "recursion"),
        (2, "protocol =", "protocl =", "unknown field `protocl`, expected one of `summary`, `protocol`"),
        (2, "raft-kv", "raft", "no protocol `raft`; did you mean `raft-kv`?"),
        (2, "raft-kv", "chubby", "no protocol `chubby`: expected one of bully, raft-kv"),
        (3, "\"5s\"", "\"-5s\"", "`-5s` is not a duration"),
        (3, "\"5s\"", "\"300h\"", "`300h` is too long: expected at most an hour"),
        (3, "\"5s\"", "\"5 metres\"", "`5 metres` is not a duration"),
        (3, "\"5s\"", "\"99999999999999999999999s\"", "is not a duration"),
        (3, "\"5s\"", "\"0s\"", "duration: expected more than 0s"),
        (3, "\"5s\"", "5", "`5` has no unit: expected a time with a unit, such as \"5s\""),
        (3, "\"5s\"", "1979-05-27", "expected a time with a unit"),
        (5, "clients = 2", "", "no clients: set `cluster.clients` to at least 1"),
        (6, "servers = 3", "serves = 3", "unknown field `serves`, expected `servers` or `clients`"),
        (6, "servers = 3", "servers = 0", "0 is out of range: expected 1 to 99"),
        (6, "servers = 3", "servers = 100", "100 is out of range: expected 1 to 99"),
        (6, "servers = 3", "servers = -3", "-3 is out of range: expected 1 to 99"),
        (6, "servers = 3", "servers = \"3\"", "invalid type: string \"3\""),
        (6, "servers = 3", "servers = 3.0", "invalid type: floating point `3.0`"),
        (6, "servers = 3", "servers = 99999999999999999999", "99999999999999999999"),
        (6, "servers = 3", "servers = 1e999", "floating"),
        (7, "servers = 3", "servers = 3\nservers = 3", "duplicate key"),
        (10, "mean = \"5ms\"", "mean = \"0ms\"", "mean 0s is less than min 1ms"),
        (10, "mean = \"5ms\"", "means = \"5ms\"", "unknown field `means`"),
        (10, ", mean = \"5ms\"", "", "missing field `mean`"),
        (10, "mean = \"5ms\"", "mean = \"5ms\", tail = \"1%\"", "tail_max 0s must be more than 9ms"),
        (11, "\"1%\"", "\"101%\"", "`101%` is not a probability: expected one like \"1/100\""),
        (11, "\"1%\"", "\"4294967296/4294967297\"", "is not a probability"),
        (14, "20", "0", "0 is out of range: expected 1 to 1000000"),
        (14, "20", "10_000_000", "10000000 is out of range: expected 1 to 1000000"),
        (18, "\"partition\"", "\"nothing\"", "unknown variant `nothing`, expected one of `partition`, `degrade`, `clog`"),
        (18, "at = \"1s\"", "", "nemesis.0.fault: expected either `at` (fixed times) or `every` (random ones)"),
        (18, "at = \"1s\"", "at = \"1s\"\nevery = \"1s\"", "expected either `at` (fixed times) or `every` (random ones)"),
        (19, "\"halves\"", "\"thirds\"", "unknown variant `thirds`, expected one of `halves`"),
        (19, "\"halves\"", "[]", "nemesis.0.shape: expected at least one shape"),
        (20, "\"halves\"", "\"halves\"\nvictims = \"all\"", "a partition accepts a single victim"),
        (20, "at = \"1s\"", "at = \"5s\"", "nemesis.0.at: 5s is too late: faults end after 5s (`duration`)"),
        (20, "at = \"1s\"", "at = []", "nemesis.0.at: expected at least one time"),
        (21, "\"500ms\"", "\"0s\"", "nemesis.0.lasting: expected one duration, or two"),
        (25, "\"one\"", "\"two\"", "`two` is not a valid victim: expected `one`, `minority`"),
        (25, "\"one\"", "\"n6\"", "nemesis.1.victims: n6 does not exist: the cluster has 5 nodes"),
        (25, "\"one\"", "\"n0\"", "`n0` is not a valid victim"),
        (26, "\"2s\"", "\"1us\"", "nemesis.1.every: 1us is too short: expected at least 2ms"),
        (27, "[\"50ms\", \"1s\"]", "[\"1s\", \"50ms\"]", "expected one duration, or two in ascending order"),
        (27, "[\"50ms\", \"1s\"]", "[\"1s\", \"2s\", \"3s\"]", "expected one duration, or two"),
        (27, "[\"50ms\", \"1s\"]", "[1, 2]", "`1` has no unit"),
        (27, "[\"50ms\", \"1s\"]", "40", "expected a time with a unit, such as \"40s\""),
        (27, "[\"50ms\", \"1s\"]", "0.5", "expected a time with a unit"),
        (25, "\"one\"", "\"leeder\"", "; did you mean `leader`?"),
        (25, "\"one\"", "1", "invalid type: integer `1`, expected `one`, `minority`"),
        (18, "\"partition\"", "3", "invalid type: integer `3`, expected one of `partition`"),
        (18, "\"partition\"", "\"partiton\"", "; did you mean `partition`?"),
        (19, "shape = \"halves\"", "between = [[1], [2]]", "invalid type: integer `1`, expected a string"),
        (33, "\"valid\"", "true", "expected one of `valid`, `violation`"),
        (30, "ops_ok = 1", "ops_ok = -1", "invalid value: integer `-1`"),
        (31, "ops_ok = 1", "ops_ok = 1\nprobes = [\"no such probe\"]", "`no such probe` is not a probe of raft-kv: expected one of `an election ended without"),
        (32, "\"valid\"", "\"violation\"", "needs a `property`"),
        (33, "\"valid\"", "\"violated\"", "unknown variant `violated`, expected one of `valid`, `violation`"),
        (34, "\"valid\"", "\"violation\"\nproperty = \"split-brain\"", "`split-brain` is not a property of raft-kv: expected one of"),
    ];
    for &(line, good, bad, expected) in cases {
        write(&file, SCENARIO.replacen(good, bad, 1));
        let error = error_of(folder.path(), &["run", "s.toml"]);
        let place = format!("error: s.toml:{line}: ");
        let bad: String = bad.chars().take(60).collect();
        assert!(
            error.starts_with(&place) && error.contains(expected),
            "{good} -> {bad}\nexpected {place}{expected}\nfound    {error}"
        );
        assert_eq!(error.lines().count(), 1, "{error}");
    }
}

#[test]
fn files_that_are_not_scenarios() {
    let folder = tempdir().unwrap();
    let write = |name: &str, bytes: &[u8]| write(&folder.path().join(name), bytes);
    std::fs::create_dir(folder.path().join("folder.toml")).unwrap();
    std::fs::create_dir(folder.path().join("folder")).unwrap();
    write("empty.toml", b"");
    write("latin1.toml", b"summary = \"x\"\nprotocol = \"raft-kv\"\n# \xe9t\xe9\n");
    let (half, _) = SCENARIO.split_once("50ms").unwrap();
    write("half.toml", half.as_bytes());
    write("missing.toml", b"summary = \"x\"\nprotocol = \"raft-kv\"\n");
    let deep_key = format!("{SCENARIO}{}a = 1\n", "a.".repeat(50_000));
    write("deep_key.toml", deep_key.as_bytes());
    let binary: Vec<u8> = (128..=255).cycle().take(10_000).collect();
    write("binary", &binary);
    #[rustfmt::skip] // One case per line.
    let cases = [
        ("nowhere.toml", "nowhere.toml: cannot be read: No such file"),
        ("folder.toml", "folder.toml: cannot be read: Is a directory"),
        ("folder", "folder: cannot be read: Is a directory"),
        ("empty.toml", "empty.toml:1: missing field `summary`"),
        ("missing.toml", "missing.toml:1: missing field `duration`"),
        ("half.toml", "half.toml:15: invalid basic string"),
        ("latin1.toml", "latin1.toml:3: not UTF-8: expected a scenario in TOML"),
        ("deep_key.toml", "deep_key.toml: recursion limit"),
        ("binary", "binary:1: not UTF-8"),
    ];
    for (file, expected) in cases {
        let error = error_of(folder.path(), &["run", file]);
        assert!(
            error.starts_with(&format!("error: {expected}")),
            "{file}\nexpected {expected}\nfound    {error}"
        );
    }
}

/// Bully has no clients. The error must point to the table `[cluster]`, not to `[settings]`.
#[test]
fn clients_for_a_protocol_without_clients() {
    let folder = tempdir().unwrap();
    let scenario = "summary = 'x'\nprotocol = 'bully'\nduration = '5s'\n\n[cluster]\nservers = 3\nclients = 1\n";
    std::fs::write(folder.path().join("s.toml"), scenario).unwrap();
    let error = error_of(folder.path(), &["run", "s.toml"]);
    assert_eq!(
        error,
        "error: s.toml:5: cluster: bully has no clients, because operations begin at the members: remove `clients`\n"
    );
}
