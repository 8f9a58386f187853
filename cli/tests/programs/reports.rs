//! What users see of a system of services: reports, pages, logs and progress.

use super::{assert_contains, command, python, run};
use serde_json::json;
use std::fs;
use std::io::{BufRead as _, BufReader};
use std::process::{Command, Stdio};
use tempfile::TempDir;

fn folder_with(scenario: &str) -> TempDir {
    let folder = TempDir::new().unwrap();
    fs::write(folder.path().join("s.toml"), scenario.replace("PYTHON", &python())).unwrap();
    folder
}

fn read(folder: &TempDir, file: &str) -> String {
    fs::read_to_string(folder.path().join("failures/s-0").join(file)).unwrap()
}

/// Replaces the fractions of seconds, which depend on the versions of the programs, and shortens the
/// runs of `=` and `!`.
fn without_fractions(text: &str) -> String {
    let word = |word: &str| match word.split_once('.') {
        Some((whole, rest)) if whole.parse::<u8>().is_ok() && rest.get(3..4) == Some("s") => {
            format!("{whole}.___{}", &rest[3..])
        }
        _ if word.starts_with("===") || word.starts_with("!!!") => word[..2].to_owned(),
        _ => word.to_owned(),
    };
    let line = |line: &str| line.split(' ').map(word).collect::<Vec<_>>().join(" ") + "\n";
    text.lines().map(line).collect()
}

fn data_of(page: &str) -> serde_json::Value {
    let data = page.split("id=\"data\">").nth(1).unwrap().split("</script>").next().unwrap();
    serde_json::from_str(data).unwrap()
}

#[track_caller]
fn assert_has_no_numbered_host(text: &str) {
    let is_numbered =
        |word: &&str| word.strip_prefix('n').is_some_and(|it| it.parse::<u8>().is_ok());
    assert_eq!(text.split(|it: char| !it.is_alphanumeric()).find(is_numbered), None, "{text}");
}

#[test]
fn the_report_and_the_page_follow_the_subject() {
    let folder = folder_with(include_str!("till.toml"));
    let summary = run(&folder, "run s.toml --seed 0 --shrink 0", 1);
    assert!(!summary.contains("operations") && !summary.contains('\x1b'), "{summary}");
    let replayed = without_fractions(&run(&folder, "replay failures/s-0", 1));
    assert_eq!(replayed.split("reproduced;").next().unwrap(), include_str!("till.txt"));

    let report = read(&folder, "report.txt");
    assert_contains(&report, "services: 7 x idle, till; driver: shop; messages take");
    for fault in
        ["100ms: stop idle-1\n", "ms: pause idle-3, as shop requests\n", "ms: pause idle-2\n"]
    {
        assert_contains(&report, fault);
    }
    let trace = read(&folder, "trace.txt");
    let (start, rest) = trace.split_once("all services are ready").unwrap();
    assert_contains(start, "till  the till is open");
    assert_contains(rest, "shop --> till  POST /orders/52");
    assert_has_no_numbered_host(&(report + &trace));

    let page = read(&folder, "run.html");
    assert_contains(&page, ">order 52 (placed by p1) was charged &lt;b&gt;twice&lt;/b&gt;</h1>");
    let data = data_of(&page);
    assert_eq!(
        (&data["lanes"][7], &data["run"]["rule"]),
        (&"till".into(), &"no order is charged twice".into())
    );
    assert_eq!(data["run"]["focus"]["nodes"], json!([7, 8]));
    assert_eq!(data["run"]["faults"][1]["words"], "pause idle-3, as shop requests");
    assert_eq!(data["run"]["extras"]["subject"]["steps"].as_array().unwrap().len(), 7);
}

/// The program prints one error in every run, and a line that looks like a loss of its disk.
#[test]
fn the_story_has_the_lost_bytes_and_only_unusual_errors() {
    let folder = folder_with(include_str!("state.toml"));
    let output = run(&folder, "run s.toml --seed 0 --shrink 0 --json", 1);
    let output: serde_json::Value = serde_json::from_str(output.lines().next().unwrap()).unwrap();
    let evidence = &output["failures"][0]["evidence"];
    assert_eq!(evidence["hosts"], json!(["db"]));
    let lost = json!([{ "kind": "bytes", "path": "state", "start": 0, "end": 6 }]);
    assert_eq!(
        evidence["incidents"],
        json!([{ "kind": "losses", "at_ns": 2_000_000_000, "host": "db", "count": 1, "losses": lost }])
    );

    let data = data_of(&read(&folder, "run.html"));
    let words_of = |kind: &str| {
        let events = data["run"]["extras"]["key_events"].as_array().unwrap().iter();
        let events = events.filter(|event| event["item"]["type"] == kind);
        events.map(|event| event["words"].as_str().unwrap()).collect::<Vec<_>>()
    };
    assert_eq!(words_of("incident"), ["loses bytes 0..6 of state"]);
    assert_eq!(words_of("note"), ["loses bytes 0..9 of nothing", "ERROR: cannot load"]);
}

#[test]
fn the_message_suggests_a_subject_and_a_missing_one_is_reported() {
    let till = include_str!("till.toml");
    for (about, expected) in [
        ("true", "the log lines and messages about `order 52`"),
        ("echo about: order 5", "no log line or message contains `order 5`"),
    ] {
        let folder = folder_with(&till.replace("echo \"about: order $order\"", about));
        run(&folder, "run s.toml --seed 0 --shrink 0", 1);
        assert_contains(&read(&folder, "report.txt"), expected);
    }
}

#[test]
fn a_number_that_only_the_failing_driver_prints_is_no_subject() {
    let folder = folder_with(
        "summary = 's'\nduration = '1s'\nservices.idle.command = 'sleep 99'\n\
         drivers.d.command = 'echo E assert 1 == 2; echo FAILED assert 1 == 2; exit 1'",
    );
    run(&folder, "run s.toml --seed 0 --shrink 0", 1);
    assert_contains(&read(&folder, "report.txt"), "no faults\n\n     time  host");
}

#[test]
fn a_fault_of_a_service_is_a_cause_and_can_be_removed() {
    let folder = folder_with(include_str!("lock.toml"));
    let found = run(&folder, "run s.toml --seed 0 --shrink 3000000", 1);
    assert_contains(&found, "service-exit: stop of 1\n");
    assert_contains(&found, "shrunk to 1 fault with seed");
    let shrunk = read(&folder, "shrunk/report.txt");
    assert!(shrunk.contains(": stop db\n") && !shrunk.contains("api-"), "{shrunk}");

    let replayed = run(&folder, "replay failures/s-0/shrunk --html page.html", 1);
    let page = fs::read_to_string(folder.path().join("page.html")).unwrap();
    assert_contains(&page, "Without the stop of db, nothing is violated.");
    assert_contains(&page, "The same seed without the stop of db");
    assert_contains(&run(&folder, "replay failures/s-0", 1), "seed 0, 3 faults\n");

    let diff = run(&folder, "diff failures/s-0", 1);
    assert_contains(&diff, "B: the same run without `stop db` at 2s\n");
    assert_contains(&diff, "1 only in A, 0 only in B, 2 in both\n  A  2s for 1s: stop db\nfirst");
    let json = run(&folder, "diff failures/s-0 --json", 1);
    assert_contains(&json, r#""only_a":[{"at":"2s","description":"stop db","lasting":"1s"}]"#);
    assert_has_no_numbered_host(&[found, shrunk, replayed, diff].concat());
}

/// The system calls of the service `busy` make the run a slow one.
#[test]
fn shrinking_gives_both_pages_of_a_slow_run_their_cause() {
    let busy =
        "[services.busy]\ncommand = 'for i in $(seq 900); do : > /dev/null; done; exec sleep 99'";
    let folder = folder_with(&format!("{}{busy}", include_str!("lock.toml")));
    run(&folder, "run s.toml --seed 0 --shrink 0", 1);
    assert_contains(&read(&folder, "run.html"), "`splitbrain shrink failures/s-0` removes");

    let shrunk = run(&folder, "shrink failures/s-0 --budget 3000000", 0);
    let cause = shrunk.split("why: ").nth(1).unwrap().lines().next().unwrap();
    let (claim, certainty) = cause.split_once(". ").unwrap();
    assert_eq!(claim, "Without the stop of db, nothing is violated");
    assert_contains(certainty, "failed with the fault, and none without it");
    run(&folder, "replay failures/s-0/shrunk --html failures/s-0/small.html", 1);
    for file in ["shrunk/report.txt", "shrunk/run.html", "small.html"] {
        assert_contains(&read(&folder, file), cause);
    }
    assert_contains(&read(&folder, "small.html"), "The same seed without the stop of db");
    let replayed = run(&folder, "replay failures/s-0", 1);
    for text in [read(&folder, "run.html"), read(&folder, "report.txt"), replayed] {
        assert_contains(&text, &format!("{claim}. Shrinking has reduced this run to 1 fault in"));
    }
}

#[test]
fn the_logs_of_a_run_are_printed_once() {
    let folder = folder_with(include_str!("lock.toml"));
    let valid = run(&folder, "run s.toml --seed 0 --set nemesis.2.victims=api-2 --logs api", 0);
    let (start, rest) = valid.split_once("all services are ready").unwrap();
    assert!(start.contains("api-1  api-1 is up") && !valid.contains("db is up"), "{valid}");
    assert_contains(rest, "FAULT stop api-2 [api-2]");
    let digest = |text: &str| text.split("digest ").nth(1).unwrap()[..16].to_owned();
    assert_eq!(
        digest(&valid),
        digest(&run(&folder, "run s.toml --seed 0 --set nemesis.2.victims=api-2", 0))
    );

    // Saving and shrinking repeat the run.
    for line in ["run s.toml --seed 0 --shrink 100000 --logs", "replay failures/s-0 --logs db"] {
        assert_eq!(run(&folder, line, 1).matches("db  db is up").count(), 1, "{line}");
    }
    assert_contains(&run(&folder, "run s.toml --seed 0 --logs ap", 2), "one of api-1 api-2 db");
    assert_contains(&run(&folder, "run s.toml --logs db", 2), "expected one scenario and --seed");
    let built_in = run(&folder, "run bully/healthy --seed 0 --logs n5", 0);
    assert!(
        built_in.contains("n5  becomes coordinator") && !built_in.contains("n4  "),
        "{built_in}"
    );
}

/// The driver waits for a real file, which the test creates only after it has read the driver's line.
#[test]
fn logs_appear_while_the_run_goes_on() {
    let folder = folder_with(
        "summary = 's'\nduration = '1h'\nservices.idle.command = 'sleep 9999'\n\
         drivers.d.command = 'echo waits; until test -e seen; do sleep 1; done'",
    );
    let mut command = command(&folder, "run s.toml --seed 0 --shrink 0 --logs d");
    let mut child = command.stdout(Stdio::piped()).spawn().unwrap();
    let mut lines = BufReader::new(child.stdout.take().unwrap()).lines().map(Result::unwrap);
    assert!(lines.any(|line| line.ends_with("d  waits")));
    fs::write(folder.path().join("seen"), "").unwrap();
    assert_contains(&lines.collect::<String>(), "as expected: valid");
    assert!(child.wait().unwrap().success());
}

#[test]
fn only_a_terminal_shows_the_progress_of_a_seed() {
    let folder = folder_with(include_str!("lock.toml"));
    let line = "run s.toml --seed 0 --set nemesis.2.victims=api-2";
    assert!(!run(&folder, line, 0).contains("seed 0 ("));
    let mut terminal = Command::new("python3");
    terminal.args([
        "-c",
        "import pty, sys; pty.spawn(sys.argv[1:])",
        env!("CARGO_BIN_EXE_splitbrain"),
    ]);
    terminal.args(line.split(' ')).current_dir(&folder).env("TERM", "xterm").stdin(Stdio::null());
    let shown = String::from_utf8(terminal.output().unwrap().stdout).unwrap();
    assert_contains(&shown, "s): the services start, 0.000s of virtual time so far");
    assert_contains(&shown, "as expected: valid");
}
