//! The names of hosts, and the DNS server.

use super::{Cluster, N1, N2, N3, N4, PROGRAMS, is_installed, repeats, run_outside};
use crate::machine::DnsFault;
use splitbrain::NodeId;
use std::collections::BTreeSet;
use std::time::Duration;

/// n1 is `client`, n2 and n3 are `api`, and n4 has the DNS server.
pub(super) fn name_hosts(cluster: &mut Cluster) {
    let machine = &mut cluster.machine;
    for (host, name) in [(N1, "client"), (N2, "api-1"), (N3, "api-2")] {
        machine.set_host_name(host, name).unwrap();
    }
    machine.serve_dns(N4).unwrap();
    machine.use_dns(N4);
    let names =
        [("api", vec![N2, N3]), ("api-1", vec![N2]), ("API-2.", vec![N3]), ("stopped", vec![])];
    machine.dns().set_names(names.map(|(name, hosts)| (name.to_owned(), hosts)));
}

/// Prints the addresses of a name or the error, and the seconds that the lookup takes.
const LOOK_UP: &str = "def look_up(name):
    start = time.monotonic()
    try: found = sorted({entry[4][0] for entry in socket.getaddrinfo(name, 80)})
    except socket.gaierror as error: found = {socket.EAI_NONAME: 'unknown', socket.EAI_AGAIN: 'failed'}[error.errno]
    print(found, round(time.monotonic() - start))
";

fn look_up(cluster: &mut Cluster, host: NodeId, name: &str) -> String {
    cluster.python(host, &format!("{LOOK_UP}look_up('{name}')")).join("\n")
}

#[test]
fn a_host_has_its_name_with_and_without_dns() {
    repeats(|cluster| {
        cluster.machine.set_host_name(N2, "api-1").unwrap();
        let script =
            "uname -n; cat /etc/hostname; grep -c . /etc/hosts; getent hosts api-1 n3 | tr -s ' '";
        assert_eq!(
            cluster.shell(N2, script),
            ["api-1", "api-1", "6", "10.0.0.2 api-1", "10.0.0.3 n3"]
        );
        name_hosts(cluster);
        assert_eq!(cluster.shell(N2, script), ["api-1", "api-1", "3", "10.0.0.2 api-1"]);
        for name in ["", "a b", "a\n10.0.0.9 b", "a..b", &"a".repeat(64)] {
            assert!(cluster.machine.set_host_name(N1, name).is_err(), "{name}");
        }
    });
}

#[test]
fn glibc_finds_names_and_addresses() {
    repeats(|cluster| {
        name_hosts(cluster);
        let code = format!(
            "{LOOK_UP}for name in 'api', 'Api-2', 'stopped', 'example.com': look_up(name)\n\
             print(socket.gethostbyaddr('10.0.0.3')[0])"
        );
        // The host of the server can ask it, too.
        for host in [N1, N4] {
            let expected =
                ["['10.0.0.2', '10.0.0.3'] 0", "['10.0.0.3'] 0", "unknown 0", "unknown 0", "api-2"];
            assert_eq!(cluster.python(host, &code), expected);
        }
        cluster.machine.dns().set_names([("api".to_owned(), vec![N3])]);
        assert_eq!(look_up(cluster, N1, "api"), "['10.0.0.3'] 0");
        // So many addresses need TCP.
        cluster
            .machine
            .dns()
            .set_names([("many".to_owned(), (0..100).map(NodeId::from_index).collect())]);
        assert_eq!(cluster.python(N1, "print(len(socket.gethostbyname_ex('many')[2]))"), ["100"]);
        assert!(cluster.machine.warnings().is_empty(), "{:?}", cluster.machine.warnings());
    });
}

#[test]
fn dig_gets_each_kind_of_answer() {
    if !is_installed("dig") {
        return;
    }
    repeats(|cluster| {
        name_hosts(cluster);
        cluster.decode_messages();
        let script = "dig +noall +answer api-1 | tr -s '\t' ' '; dig +short +tcp api-2; dig +short -x 10.0.0.2
            for query in 'api AAAA' other '+opcode=status api' +header-only; do
                dig $query | grep -o 'status: [A-Z]*\\|ANSWER: [0-9]*' | xargs; done";
        let expected = [
            "api-1. 1 IN A 10.0.0.2",
            "10.0.0.3",
            "api-1.",
            "status: NOERROR ANSWER: 0",
            "status: NXDOMAIN ANSWER: 0",
            "status: NOTIMP ANSWER: 0",
            "status: FORMERR ANSWER: 0",
        ];
        assert_eq!(cluster.shell(N1, script), expected);
        let messages = [
            "DNS A api-1?",
            "DNS A api-2: 10.0.0.3",
            "DNS AAAA api: no records",
            "DNS A other: NXDOMAIN",
        ];
        cluster.assert_decoded(&messages, &["DNS query A", "DNS answer NXDOMAIN"]);
    });
    let first_address = |seed| {
        let mut cluster = Cluster::new(seed);
        name_hosts(&mut cluster);
        cluster.shell(N1, "dig +short api").swap_remove(0)
    };
    assert_eq!((0..6).map(first_address).collect::<BTreeSet<_>>().len(), 2);
}

#[test]
fn go_node_and_java_find_names() {
    let folder = tempfile::tempdir().unwrap();
    let out = folder.path().to_str().unwrap();
    let mut scripts = Vec::new();
    if is_installed("go") {
        run_outside(&[
            "go",
            "build",
            "-o",
            &format!("{out}/lookup"),
            &format!("{PROGRAMS}/lookup.go"),
        ]);
        scripts.extend(
            ["go", "cgo"].map(|resolver| format!("GODEBUG=netdns={resolver} {out}/lookup")),
        );
    }
    if is_installed("javac") {
        run_outside(&["javac", "-d", out, &format!("{PROGRAMS}/Lookup.java")]);
        scripts.push(format!("java -cp {out} Lookup"));
    }
    if is_installed("node") {
        // The first function uses the C library, and the second one c-ares.
        let print = "(error, found) => console.log(String(error ?? found))";
        scripts.extend(
            ["lookup", "resolve4"].map(|call| format!("node -e \"dns.{call}('api-2', {print})\"")),
        );
    }
    repeats(|cluster| {
        name_hosts(cluster);
        for script in &scripts {
            assert_eq!(cluster.shell(N1, script), ["10.0.0.3"], "{script}");
        }
        assert!(cluster.machine.now().as_secs_f64() < 5.0, "a lookup has timed out");
    });
}

#[test]
fn curl_and_nginx_follow_a_name_that_moves() {
    if !is_installed("nginx") || !is_installed("curl") {
        return;
    }
    let settings = "daemon off; master_process off; pid pid; events {} http { access_log off;
        client_body_temp_path t; proxy_temp_path t; fastcgi_temp_path t; uwsgi_temp_path t; scgi_temp_path t;
        resolver 10.0.0.4; server { listen 80; location /name { return 200 $hostname\\n; }
        location / { set $to db; proxy_pass http://$to/name; } } }";
    repeats(|cluster| {
        name_hosts(cluster);
        for host in [N2, N3] {
            cluster.machine.create_file(host, "nginx.conf".as_ref(), settings.as_bytes()).unwrap();
            cluster.start(
                host,
                &["nginx", "-e", "stderr", "-p", "/splitbrain/data", "-c", "nginx.conf"],
            );
            cluster.await_port(host, 80);
        }
        for (host, name) in [(N3, "api-2"), (N2, "api-1")] {
            cluster
                .machine
                .dns()
                .set_names([("proxy".to_owned(), vec![N2]), ("db".to_owned(), vec![host])]);
            assert_eq!(cluster.shell(N1, "sleep 3; curl -sS http://proxy/"), [name]);
        }
    });
}

#[test]
fn the_server_is_slow_or_fails_for_one_host() {
    repeats(|cluster| {
        name_hosts(cluster);
        for (seconds, fails, expected) in [
            (2, false, "['10.0.0.3'] 2"),
            (0, true, "failed 0"),
            (60, false, "failed 10"),
            (0, false, "['10.0.0.3'] 0"),
        ] {
            cluster
                .machine
                .dns()
                .set_fault(N1, DnsFault { delay: Duration::from_secs(seconds), fails });
            assert_eq!(look_up(cluster, N1, "api-2"), expected);
            assert_eq!(look_up(cluster, N2, "api-2"), "['10.0.0.3'] 0");
        }
    });
}

#[test]
fn a_zone_goes_to_the_next_server_that_answers() {
    // It answers each query for an IPv4 address with 10.0.0.77, unless it is told to fail.
    let agent = "s = socket.socket(type=socket.SOCK_DGRAM); s.bind(('', 8600))
while True:
    query, client = s.recvfrom(512)
    question = query[12:query.index(0, 12) + 5]
    record = bytes([192, 12, 0, 1, 0, 1, 0, 0, 0, 0, 0, 4, 10, 0, 0, 77]) if question[-3] == 1 else b''
    flags = [132, 2 * os.path.exists('fail'), 0, 1, 0, len(record) > 0, 0, 0, 0, 0]
    s.sendto(query[:2] + bytes(flags) + question + record, client)";
    repeats(|cluster| {
        name_hosts(cluster);
        let servers = [N1, N2, N3].map(|host| (cluster.machine.address_of(host), 8600).into());
        cluster.machine.dns().set_zone("consul.", servers.into());
        cluster.shell(N2, "touch fail");
        cluster.start_python(N2, agent);
        let working = cluster.start_python(N3, agent);
        // n1 is silent for a second. The next lookup starts with n3.
        assert_eq!(look_up(cluster, N1, "web.service.consul"), "['10.0.0.77'] 1");
        assert_eq!(look_up(cluster, N1, "web.service.consul"), "['10.0.0.77'] 0");
        assert_eq!(look_up(cluster, N1, "notconsul"), "unknown 0");
        let over_tcp = cluster.shell(N1, "RES_OPTIONS=use-vc getent ahostsv4 web.service.consul");
        assert!(over_tcp[0].starts_with("10.0.0.77 "), "{over_tcp:?}");
        cluster.machine.kill(working);
        assert_eq!(look_up(cluster, N1, "web.service.consul"), "failed 4");
    });
}

#[test]
fn the_server_survives_damaged_queries() {
    repeats(|cluster| {
        name_hosts(cluster);
        let itself = (cluster.machine.address_of(N4), 53).into();
        cluster.machine.dns().set_zone("api-9", vec![itself]);
        let code = "query = bytes([0, 1, 1, 0, 0, 1, 0, 0, 0, 0, 0, 0]) + b'\\x05api-1\\0\\0\\1\\0\\1'
udp, tcp = socket.socket(type=socket.SOCK_DGRAM), socket.create_connection(('10.0.0.4', 53))
for at in range(len(query)):
    for damaged in [query[:at]] + [query[:at] + bytes([byte]) + query[at + 1:] for byte in (0, 57, 192, 255)]:
        udp.sendto(damaged, ('10.0.0.4', 53)); tcp.send(bytes([0, len(damaged)]) + damaged)
time.sleep(5)";
        assert_eq!(cluster.python(N1, code), [""; 0]);
        assert_eq!(look_up(cluster, N1, "api-1"), "['10.0.0.2'] 0");
        assert!(cluster.machine.stats().messages_sent < 2_000);
    });
}
