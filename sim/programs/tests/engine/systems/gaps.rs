//! A run is not valid without a word if it has missed an error, or has tested little.

use super::{Run, WEB, assert_contains, load, run, try_load};
use splitbrain::run::Verdict;
use std::os::unix::fs::PermissionsExt as _;

const PAUSE: &str = "[[nemesis]]\nfault = 'pause'\nvictims = 'web'\nat = '1s'\n";

impl Run {
    #[track_caller]
    fn warns(self, part: &str) {
        assert_contains(&format!("{:?}", self.valid().coverage.warnings), part);
    }
}

#[test]
fn a_script_is_not_joined_to_one_command() {
    let tables = |command| format!("{WEB}[properties.p]\nat_end = '''\n{command}\n'''");
    for script in
        ["echo checking\nfalse", "true;\n# now\nfalse", "if true; then\n  true\n  false\nfi"]
    {
        assert_contains(
            &try_load(&tables(script)).err().unwrap(),
            "a line break counts as a space",
        );
    }
    for command in ["echo checking &&\nfalse", "test 1\n  = 2", "test 1 \\\n= 2"] {
        run(&tables(command)).violates("p");
    }
}

#[test]
fn an_error_of_a_check_needs_a_fault_as_its_excuse() {
    let property = "[properties.p]\nalways = 'test -e {shared}/ok || CURL web:81'\nevery = '5s'\n";
    let driver = "[drivers.d]\ncommand = 'sleep 17; touch {shared}/ok'\n";
    let tables = format!("duration = '21s'\n{WEB}{property}{driver}");
    run(&tables).violates("p");
    run(&format!("{tables}{PAUSE}lasting = '1s'"))
        .warns("p had no result long after the last fault");
}

#[test]
fn a_property_that_was_hardly_checked_is_named() {
    let rare = "[properties.p]\nalways = 'true'\nevery = '1m'\n";
    run(&format!("{WEB}{rare}")).warns("p had no result within `duration`");
    let starved = "[properties.a]\nalways = 'sleep 4'\nevery = '1s'\n[properties.b]\nalways = 'true'\nevery = '1s'";
    run(&format!("{WEB}{starved}")).warns("b was checked much less often");
}

#[test]
fn a_leader_that_never_appears_is_named() {
    let request =
        r#"curl -qs splitbrain/faults -d "{\"fault\":\"crash\",\"victims\":\"leader of web\"}""#;
    let tables = format!(
        "{WEB}leader = 'leads'\n[drivers.d]\ncommand = '{request}; curl -qs -X POST splitbrain/pause/d'"
    );
    let run = run(&tables).logs(&["none of these hosts is a leader", "cannot stop itself"]);
    run.warns("no replica has printed `leads`");
}

#[test]
fn a_crash_after_the_signal_to_stop_is_a_violation() {
    let command = r#"command = 'trap "kill -SEGV $$" TERM; sleep 99 & wait'"#;
    let stop = "[[nemesis]]\nfault = 'stop'\nvictims = 's'\nat = '1s'\nlasting = '1s'";
    run(&format!("[services.s]\n{command}\n{stop}")).violates("service-exit");
    run(&format!("{WEB}[drivers.d]\n{command}\nrun = 'until-stopped'")).violates("d");
}

#[test]
fn readiness_is_checked_again_after_the_faults() {
    let service = "[services.s]\ncommand = 'WEB & sleep 2; kill $!; sleep 99'\nready = 80";
    assert_contains(&run(service).violates("convergence").what, "expected port 80");
}

#[test]
fn a_text_is_found_in_a_line_with_colours() {
    let service = r#"[services.s]
        command = 'sleep 2; printf "\033[31mERROR\033[0m: bad\n"; sleep 99'
        fail_on_log = 'ERROR: bad'"#;
    run(service).violates("fail-on-log");
}

#[test]
fn a_misspelled_assertion_has_no_verdict() {
    let line = r#"{\"antithesis_asert\":{\"assert_type\":\"always\"} }"#;
    let driver =
        format!("[drivers.d]\ncommand = 'echo \"{line}\" >> $ANTITHESIS_SDK_LOCAL_OUTPUT'");
    let verdict = run(&format!("{WEB}{driver}")).verdict;
    assert!(matches!(verdict, Verdict::Unknown(_)), "{verdict}");
    assert_contains(&verdict.to_string(), "expected the assertion inside");
}

#[test]
fn a_workload_whose_writes_all_fail_is_named() {
    let client = r#"[drivers.d]
        workload = 'key-value'
        command = 'sh {data}/client'
        files.client = """while read op; do case $op in
            *put*) echo '{"type":"fail"}';; *) echo '{"type":"ok","value":null}';; esac; done"""
    "#;
    run(&format!("{WEB}{client}")).warns("no `put` has succeeded");
    let error = try_load(&format!("{WEB}{client}final_reads = 'every'")).err().unwrap();
    assert_contains(&error, "cannot go through every replica");
}

#[test]
fn a_crash_loop_at_the_start_shows_its_error() {
    let service =
        "[services.s]\ncommand = 'echo boom; exit 3'\nrestart = 'always'\nready_within = '3s'";
    assert_contains(&run(service).violates("startup").what, "exit status: 3, after `boom`");
}

#[test]
fn test_commands_are_found_in_the_folder_of_their_driver() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("t/singleton_driver_x");
    std::fs::create_dir(folder.path().join("t")).unwrap();
    std::fs::write(&file, "#!/bin/sh\nexit 1\n").unwrap();
    std::fs::set_permissions(&file, std::fs::Permissions::from_mode(0o755)).unwrap();
    let driver = format!("[drivers.d]\ntests = 't'\nworking_dir = '{}'", folder.path().display());
    run(&format!("{WEB}{driver}")).violates("singleton_driver_x");
}

#[test]
fn a_misspelled_property_is_refused_or_named() {
    let service = "[services.s]\ncommand = 'sleep 99'\n[properties.paid]\nat_end = 'true'";
    for typo in [
        "checks.skip = ['panik']",
        "checks.skip = ['Paid']",
        "expect = { verdict = 'violation', property = 'piad' }",
    ] {
        let error = try_load(&format!("{typo}\n{service}")).expect_err(typo);
        assert_contains(&error, "is not a property of");
    }
    // Only the runs show that no assertion has this name.
    let tables = format!("checks.skip = ['start']\n{service}");
    let warnings = run(&tables).valid().coverage.all_warnings(&*load(&tables));
    let expected = "checks.skip: `start` is no property, and no run had an assertion or a test \
        command of this name; did you mean `startup`?";
    assert_eq!(warnings, [expected]);
}

#[test]
fn a_command_that_has_failed_is_no_fault() {
    let tables = "[services.s]\ncommand = 'sleep 99'\n\
        [[nemesis]]\nfault = 'command'\nvictims = 's'\nat = '1s'\ncommand = 'false'";
    let coverage = run(tables).valid().coverage;
    assert!(coverage.faults.is_empty(), "{coverage:?}");
    assert_eq!((coverage.valid_without_faults, coverage.sources[0].faults), (1, 0));
    let required = run(&format!("require.faults = 1\n{tables}")).verdict;
    assert_contains(&required.to_string(), "0 faults, but the scenario requires 1");
}

#[test]
fn a_text_is_found_in_a_line_without_a_line_break() {
    let service = "[services.s]\ncommand = 'sleep 2; printf \"ready> \"; sleep 3; printf bad; sleep 99'\n\
        ready = { log = 'ready>' }\n";
    run(service).valid();
    let forbidden = run(&format!("{service}fail_on_log = 'bad'"));
    let finding = forbidden.violates("fail-on-log");
    assert_eq!(
        (&*finding.what, finding.at.as_nanos() / 1_000_000),
        ("s prints `ready> bad`", 3000)
    );
    // A line that is written in several parts at one time counts as a whole.
    let parts = "[services.s]\ncommand = 'sleep 2; printf bad; echo \" luck\"; sleep 99'\nfail_on_log = 'bad'";
    assert_contains(&run(parts).violates("fail-on-log").what, "s prints `bad luck`");
}

#[test]
fn a_recorded_history_without_reads_is_named() {
    let recording = |second: &str| {
        format!(
            r#"require.ops_ok = 2
            [services.s]
            command = 'sleep 99'
            [drivers.d]
            model = 'register'
            command = 'cat {{data}}/lines >> {{history}}'
            files.lines = '''
            {{"type":"invoke","f":"write","value":1}}
            {{"type":"ok"}}
            {{"type":"invoke","f":{second}}}
            {{"type":"ok","value":1}}
            '''"#
        )
    };
    run(&recording(r#""write","value":1"#)).warns("no successful read, so register says nothing");
    assert!(run(&recording(r#""read""#)).valid().coverage.warnings.is_empty());
}
