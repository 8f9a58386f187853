//! Drivers are plain commands, cause faults, or are a folder of test commands.

use super::{WEB, assert_contains, load, run};
use splitbrain::Seed;
use std::os::unix::fs::PermissionsExt as _;

#[test]
fn a_system_needs_no_driver() {
    run(WEB).valid();
}

#[test]
fn a_failed_driver_shows_its_error() {
    let driver = r#"[drivers.tests]
        command = '''PYTHON -c "import atexit; atexit.register(print, 'cleaned up'); assert 1 == 2, 'no stock'"'''"#;
    assert!(
        run(&format!("{WEB}{driver}"))
            .violates("tests")
            .what
            .starts_with("AssertionError: no stock\n")
    );
}

#[test]
fn a_driver_runs_once_repeatedly_or_until_it_is_stopped() {
    let lines = |command: &str, mode: &str| {
        let run = run(&format!("{WEB}[drivers.d]\ncommand = '{command}'\nrun = '{mode}'")).valid();
        run.log.matches("tick").count()
    };
    assert_eq!(lines("echo tick; sleep 1", "once"), 1);
    assert_eq!(lines("echo tick; sleep 1", "repeatedly"), 5);
    assert_eq!(lines("while echo tick; do sleep 0.8; done", "until-stopped"), 8);
    let endless = run(&format!("{WEB}[drivers.d]\ncommand = 'sleep 999'"));
    assert_contains(&endless.violates("convergence").what, "the driver d has not ended");
}

#[test]
fn a_driver_stops_and_starts_a_service() {
    let driver = r#"[drivers.script]
        command = "sh -e {data}/test.sh"
        files."test.sh" = '''
            ask() { curl -q -sS -X POST "$SPLITBRAIN_URL/$1"; }
            CURL -X PUT -d kept web/key
            ask stop/web
            if CURL web/key; then exit 1; fi
            sleep 20
            ask start/web
            test "$(CURL web/key)" = kept
            ask partition/script/web
            if CURL web/key; then exit 1; fi
            ask heal
            CURL web/key
            ask crash/wbe
        '''
        [properties.knows-faults]
        at_end = "CURL splitbrain/faults; CURL -X POST splitbrain/crash/web || true"
    "#;
    let order = [
        "stop web, as script requests",
        "bye",
        "serving",
        "did you mean `web`?",
        r#""kind":"stop""#,
        "only a driver",
    ];
    let run = run(&format!("duration = '60s'\n{WEB}{driver}")).valid().logs(&order);
    assert_eq!(run.coverage.describe_faults("seed"), "1 partition, 1 stop");
}

#[test]
fn a_program_can_ask_for_a_break_without_faults() {
    let crash =
        "[[nemesis]]\nfault = 'crash'\nvictims = 'web'\nat = ['1s', '3s']\nlasting = '4s'\n";
    let driver =
        "[drivers.d]\ncommand = 'sleep 2; $ANTITHESIS_STOP_FAULTS 3; sleep 2; CURL web/name'";
    assert_eq!(run(&format!("{WEB}{crash}{driver}")).valid().coverage.faults["crash"], 1);
}

#[test]
fn test_commands_run_as_their_prefixes_say() {
    let folder = tempfile::tempdir().unwrap();
    let write = |name: &str, code: &str| {
        let path = folder.path().join(name);
        std::fs::write(&path, format!("#!/bin/sh\ncd $SPLITBRAIN_SHARED\n{code}")).unwrap();
        std::fs::set_permissions(path, std::fs::Permissions::from_mode(0o755)).unwrap();
    };
    write("first_prepare", "sleep 1; mkdir running");
    write("parallel_driver_add", "set -e; touch running/$$; sleep 0.5; rm running/$$");
    write("serial_driver_alone", "set -e; rmdir running; sleep 0.5; mkdir running");
    write("anytime_look", "true");
    write("helper_fail", "false");
    write("finally_count", "rmdir running");
    let tables = format!("{WEB}[drivers.d]\ntests = '{}'", folder.path().display());
    let run_of = run(&tables).valid();
    assert_eq!(
        run_of.coverage.describe_properties(),
        ["test commands: 5, of which 0 never succeeded"]
    );

    write("finally_count", "echo 3 are missing; exit 1");
    assert!(run(&tables).violates("finally_count").what.starts_with("3 are missing\n"));
    let case = load(&tables);
    write("other", "true");
    assert_contains(&case.check_machine().unwrap_err(), "other`: expected a name that starts with");
    assert!(
        case.run(Seed(0), &splitbrain::run::Script::DRAWN, None).verdict
            != splitbrain::run::Verdict::Valid
    );
}
