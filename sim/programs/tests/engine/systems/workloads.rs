//! Histories of drivers, and the final reads through each replica.

use super::{WEB, assert_contains, run};
use splitbrain::run::Verdict;

/// The replicas of `web.py` share nothing, so only a read through the second one shows that.
const TWO: &str = "[workload]\nkeys = 1\noperations = 9\n[require]\nops_ok = 1\n";

/// A client that asks the server in its argument.
const CLIENT: &str = r#"
workload = "key-value"
files."client.py" = '''
import json, socket, sys
for line in sys.stdin:
    op = json.loads(line)
    value = op.get("value", "")
    try:
        link = socket.create_connection((sys.argv[1], 80))
    except OSError:
        print('{"type":"fail"}')
        continue
    link.sendall(f"{op['f'].upper()} /{op['key']} HTTP/1.0\r\nContent-Length: {len(str(value))}\r\n\r\n{value}".encode())
    print(json.dumps(dict(type="ok", value=link.makefile("rb").read().decode().split("\r\n\r\n")[1] or None)))
'''
"#;

fn with_client(service: &str, client: &str) -> String {
    format!("{TWO}{service}replicas = 2\n[drivers.client]\n{client}")
}

#[test]
fn the_final_reads_find_a_replica_that_no_client_has_used() {
    let own = format!("command = 'PYTHON {{data}}/client.py {{server}}'{CLIENT}");
    let included = "workload = 'key-value'\nclient = { kind = 'http', port = 80 }";
    for client in [&own, included] {
        let run = run(&with_client(WEB, client)).logs(&["to read through web-2"]);
        assert_contains(&run.violates("key-value").what, "absent");
    }
}

#[test]
fn an_included_client_visits_each_replica_during_the_run() {
    let client = "workload = 'key-value'\nclient = { kind = 'http', port = 80 }";
    let run = run(&with_client(WEB, client).replace("operations = 9", "operations = 25"));
    run.violates("key-value");
    let (before_the_end, _) = run.log.split_once("healed").unwrap();
    let read_by_second =
        before_the_end.lines().filter(|line| line.contains("/k1") && line.contains("--> web-2"));
    assert!(read_by_second.count() > 0, "{before_the_end}");
}

#[test]
fn a_replica_that_the_final_reads_cannot_ask_is_named() {
    let fixed = format!("command = 'PYTHON {{data}}/client.py web-1'{CLIENT}");
    let warnings = run(&with_client(WEB, &fixed)).valid().coverage.warnings;
    assert_contains(warnings.first().unwrap(), "the final reads have not gone through web-2");

    let passive = "[services.web]\ncommand = '{first:WEB}{rest:sleep 999}'\n";
    let own = format!("command = 'PYTHON {{data}}/client.py {{server}}'{CLIENT}");
    assert_contains(&run(&with_client(passive, &own)).violates("final-reads").what, "web-2");
    let warnings = run(&with_client(passive, &format!("final_reads = 'any'\n{own}")))
        .valid()
        .coverage
        .warnings;
    assert_contains(warnings.first().unwrap(), "web-2");
}

#[test]
fn a_driver_records_a_history_for_any_model() {
    let recording = |popped: u32| {
        format!(
            r#"require.ops_ok = 3
{WEB}[drivers.d]
            model = "stack"
            property = "last-in-first-out"
            command = "while read -r line; do echo $line >> {{history}}; sleep 0.1; done < {{data}}/lines"
            files.lines = '''
            {{"type":"invoke","f":"push","value":1}}
            {{"type":"ok"}}
            {{"type":"invoke","f":"push","value":2}}
            {{"type":"ok"}}
            {{"type":"invoke","f":"pop"}}
            {{"type":"ok","value":{popped}}}
            '''"#
        )
    };
    run(&recording(2)).valid();
    run(&recording(1)).violates("last-in-first-out");
    let silent = run(&format!("{WEB}[drivers.d]\nmodel = 'stack'\ncommand = 'true'"));
    assert!(matches!(silent.verdict, Verdict::Unknown(_)), "{}", silent.verdict);
}
