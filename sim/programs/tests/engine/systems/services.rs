//! Services start in order, have names, and are watched.

use super::{WEB, assert_contains, run};
use crate::support::is_installed;

#[test]
fn a_service_starts_when_its_dependencies_are_ready() {
    let ways = ["80", "{ log = 'serving as' }", "'CURL db/name'"];
    for ready in ways {
        let tables = format!(
            "[services.db]\ncommand = 'sleep 30; exec WEB'\nready = {ready}\n\
             [services.migrate]\njob = true\ndepends_on = ['db']\ncommand = 'CURL -X PUT -d v2 db/schema'\n\
             [services.api]\ndepends_on = ['migrate']\nreplicas = 2\nready = 80\n\
             command = 'exec WEB {{name}}-$(CURL db/schema)'\n\
             [drivers.test]\ncommand = 'date +%T; CURL api-2/name'"
        );
        let run = run(&tables).valid().logs(&["00:00:3", "api-2-v2"]);
        assert!(run.log.trim_start().starts_with("0.000000000"), "{}", run.log);
    }
}

#[test]
fn a_service_that_never_gets_ready_is_reported_with_its_log() {
    let run = run(&format!("{WEB}ready = 5432\nready_within = '3s'"));
    let what = &run.violates("startup").what;
    assert_contains(what, "web is not ready after 3s: expected port 5432, but it listens on 80");
    assert_contains(what, "web| serving as web");
}

#[test]
fn a_failed_job_ends_the_run() {
    let job =
        "[services.migrate]\njob = true\ncommand = 'echo ERROR: no table >&2; echo done; exit 3'";
    let run = run(&format!("{WEB}{job}"));
    assert_contains(&run.violates("startup").what, "status: 3, after `ERROR: no table`");
}

#[test]
fn an_end_violates_a_property_unless_the_service_restarts() {
    let service =
        "[services.worker]\nready = { log = 'up' }\ncommand = 'echo up; sleep 3; exit 1'\n";
    let driver = "\n[drivers.wait]\ncommand = 'sleep 5'";
    assert_eq!(
        run(&format!("{service}{driver}")).violates("service-exit").at.as_nanos() / 1_000_000_000,
        3
    );
    run(&format!("{service}restart = 'on-failure'{driver}"))
        .valid()
        .logs(&["halts", "restarts", "up"]);
}

#[test]
fn a_forbidden_line_is_a_violation() {
    let tables = format!("{WEB}fail_on_log = ['request failed']\n[drivers.bad]\n");
    let driver = r#"command = '''PYTHON -c "import socket, time; socket.create_connection(('web', 80)).close(); time.sleep(1)"'''"#;
    assert_contains(
        &run(&(tables + driver)).violates("fail-on-log").what,
        "web prints `request failed",
    );
}

#[test]
fn files_variables_and_folders_belong_to_their_service() {
    let tables = r##"
        environment = { A = "all", B = "all" }
        [services.own]
        command = "./show"
        working_dir = "{data}"
        environment = { B = 7 }
        files = { show = "#!/bin/sh\nsleep 2\necho {service} $A $B $PWD\nexec sleep 99" }
        [drivers.other]
        command = "sleep 3; echo {name} $A $B; test ! -e {data}/show"
    "##;
    run(tables).valid().logs(&["own all 7 /splitbrain/data", "other all all"]);
}

#[test]
fn a_zone_is_answered_by_its_service() {
    let tables = r#"
        [services.names]
        command = "PYTHON {data}/dns.py"
        dns = { zone = "consul", port = 8600 }
        files."dns.py" = '''
import socket
server = socket.socket(type=socket.SOCK_DGRAM)
server.bind(("", 8600))
while True:
    query, client = server.recvfrom(512)
    question = query[12:query.index(0, 12) + 5]
    is_a = question[-3] == 1
    answer = bytes([192, 12, 0, 1, 0, 1, 0, 0, 0, 0, 0, 4, 10, 9, 8, 7]) * is_a
    server.sendto(query[:2] + bytes([0x85, 0x80, 0, 1, 0, is_a, 0, 0, 0, 0]) + question + answer, client)
'''
        [drivers.ask]
        command = "getent ahostsv4 web.service.consul && ! getent ahostsv4 other.example"
    "#;
    run(tables).valid().logs(&["10.9.8.7"]);
}

#[test]
fn a_certificate_that_is_not_yet_valid_names_the_date() {
    if !is_installed("openssl") {
        return;
    }
    let tables = format!(
        "{WEB}[drivers.tls]\nworking_dir = '{{data}}'\ncommand = 'openssl verify -CAfile a.pem a.pem'\n\
         files.'a.pem' = '''{}'''",
        include_str!("2030.pem")
    );
    let early = run(&tables);
    let what = &early.violates("tls").what;
    assert_contains(what, "a.pem is not yet valid on 2026-01-01");
    assert_contains(what, "set `date = \"2030-01-02\"`");
    run(&format!("date = 2030-01-02\n{tables}")).valid();
}

#[test]
fn a_command_can_start_with_a_word_of_the_shell() {
    run("[services.web]\ncommand = 'exec WEB'\n[drivers.test]\ncommand = 'exit 3'")
        .violates("test");
}
