//! The contacts of a watched host, and resets of connections.

use super::names::name_hosts;
use super::{Cluster, N1, N2, N3, N4, is_installed, repeats};
use crate::machine::{Contacts, DnsFault, Trouble, TroubleKind};
use splitbrain::world::Unsynced;
use splitbrain::{LinkSet, NodeId};
use std::task::Poll;

/// Does what the path of a request says.
const SERVER: &str = "import struct
server = socket.create_server(('', 80)); kept = []
while True:
    s = server.accept()[0]; kept.append(s); request = s.recv(999)
    answer = lambda status, body: s.send(b'HTTP/1.1 %d A\\r\\nContent-Length: 2\\r\\n\\r\\n%s' % (status, body))
    if b'/ok' in request: answer(200, b'ok'); s.close()
    if b'/404' in request: answer(404, b'no')
    if b'/503' in request: answer(503, b'no')
    if b'/half' in request: answer(200, b'o'); s.close()
    if b'/close' in request: s.close()
    if b'/reset' in request: s.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack('ii', 1, 0)); s.close()";

pub(super) fn trouble(cluster: &mut Cluster, host: NodeId) -> Option<(NodeId, TroubleKind)> {
    cluster.machine.take_contacts(host).trouble.map(|Trouble { peer, kind, .. }| (peer, kind))
}

#[test]
fn each_way_in_which_a_request_fails_is_trouble() {
    if !is_installed("curl") {
        return;
    }
    repeats(|cluster| {
        cluster.machine.watch_contacts(N1);
        cluster.start_python(N2, SERVER);
        cluster.await_port(N2, 80);
        cluster.machine.power_off(N3, Unsynced::Lost);
        for (options, expected) in [
            ("n2/ok", None),
            ("n2/404", None),
            ("-m 0.05 n2/silent", None),
            ("-m 1 n2/silent", Some((N2, TroubleKind::Unanswered))),
            ("n2/503 n2:81", Some((N2, TroubleKind::HttpStatus(503)))),
            ("n2/half", Some((N2, TroubleKind::ClosedByPeer))),
            ("n2/close", Some((N2, TroubleKind::ClosedByPeer))),
            ("n2/reset", Some((N2, TroubleKind::Reset))),
            ("n4", Some((N4, TroubleKind::Refused))),
            ("-m 1 n3", Some((N3, TroubleKind::NeverConnected))),
            ("n3", Some((N3, TroubleKind::NeverConnected))),
            ("localhost", None),
        ] {
            cluster.shell(N1, &format!("curl -s {options}"));
            assert_eq!(trouble(cluster, N1), expected, "{options}");
        }
        cluster.shell(N1, "curl -s n2/ok n4");
        assert_eq!(cluster.machine.take_contacts(N1).sent_to, [N2].into());
        // A server begins nothing.
        cluster.machine.watch_contacts(N2);
        cluster.shell(N1, "curl -s n2/503; curl -s n2/reset");
        assert_eq!(cluster.machine.take_contacts(N2), Contacts::default());
    });
}

#[test]
fn an_included_client_has_contacts() {
    let mut cluster = Cluster::new(0);
    cluster.machine.watch_contacts(N1);
    cluster.start_python(N2, SERVER);
    let connection = cluster.machine.open(N1, ([10, 0, 0, 2], 80).into()).unwrap();
    cluster.run(1.0);
    assert!(matches!(cluster.machine.poll_write(connection, b"any protocol"), Poll::Ready(Ok(12))));
    cluster.run(1.0);
    assert_eq!(cluster.machine.take_contacts(N1), Contacts { sent_to: [N2].into(), trouble: None });
    cluster.machine.close(connection);
    let expected =
        Trouble { peer: N2, port: 80, at: cluster.machine.now(), kind: TroubleKind::Unanswered };
    assert_eq!(cluster.machine.take_contacts(N1).trouble, Some(expected));
}

#[test]
fn a_failed_lookup_is_trouble_but_an_unknown_name_is_not() {
    repeats(|cluster| {
        name_hosts(cluster);
        for host in [N1, N4] {
            cluster.machine.watch_contacts(host);
            cluster.shell(host, "getent ahosts api other");
            assert_eq!(trouble(cluster, host), None);
            for (delay_s, fails) in [(0, true), (60, false)] {
                cluster.machine.dns().set_fault(
                    host,
                    DnsFault { delay: std::time::Duration::from_secs(delay_s), fails },
                );
                cluster.shell(host, "getent ahosts api");
                assert_eq!(
                    trouble(cluster, host),
                    Some((N4, TroubleKind::LookupFailed("api".to_owned())))
                );
            }
        }
    });
}

#[test]
fn the_end_of_tls_is_no_trouble_unless_a_request_waits() {
    if !is_installed("openssl") {
        return;
    }
    let server = "import ssl
context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER); context.load_cert_chain('cert', 'key')
server = context.wrap_socket(socket.create_server(('', 443)), server_side=True); kept = []
while True:
    s = server.accept()[0]; kept.append(s); s.recv(9); s.send(b'answer')";
    repeats(|cluster| {
        cluster.machine.watch_contacts(N1);
        cluster.shell(
            N2,
            "openssl req -x509 -newkey ed25519 -nodes -subj /CN=n2 -keyout key -out cert",
        );
        cluster.start_python(N2, server);
        cluster.await_port(N2, 443);
        for version in ["TLSv1_2", "TLSv1_3"] {
            for (more, expected) in
                [("", None), ("s.send(b'again');", Some((N2, TroubleKind::Unanswered)))]
            {
                // `unwrap` sends the alert, and waits in vain for that of the server.
                let client = format!(
                    "import ssl; context = ssl._create_unverified_context()\n\
                     context.maximum_version = ssl.TLSVersion.{version}\n\
                     s = context.wrap_socket(socket.create_connection(('n2', 443), 1))\n\
                     s.send(b'first'); print(s.recv(9)); {more} time.sleep(1); s.unwrap()"
                );
                assert_eq!(cluster.python(N1, &client)[0], "b'answer'");
                assert_eq!(trouble(cluster, N1), expected, "{version} {more}");
            }
        }
    });
}

#[test]
fn a_call_of_grpc_without_a_leader_is_trouble() {
    if !is_installed("etcdctl") {
        return;
    }
    let mut cluster = Cluster::new(0);
    cluster.machine.watch_contacts(N1);
    for (host, ip) in [(N2, "10.0.0.2"), (N3, "10.0.0.3")] {
        let script = format!(
            "etcd --name {host} --listen-client-urls http://{ip}:2379 --advertise-client-urls http://{ip}:2379 \
             --listen-peer-urls http://{ip}:2380 --initial-advertise-peer-urls http://{ip}:2380 \
             --initial-cluster n2=http://10.0.0.2:2380,n3=http://10.0.0.3:2380"
        );
        cluster.start_shell(host, &script);
    }
    cluster.run(5.0);
    let control = "ETCDCTL_API=3 etcdctl --endpoints n2:2379";
    assert_eq!(
        cluster.shell(N1, &format!("{control} put a 1; timeout 3 env {control} watch a")),
        ["OK"]
    );
    assert_eq!(trouble(&mut cluster, N1), None);
    cluster.machine.kill_all(N3);
    cluster.shell(N1, &format!("{control} --command-timeout 20s put a 2"));
    assert_eq!(trouble(&mut cluster, N1), Some((N2, TroubleKind::GrpcStatus(14))));
    cluster.shell(N1, &format!("(sleep 1; kill $$) & exec env {control} get a"));
    assert_eq!(trouble(&mut cluster, N1), Some((N2, TroubleKind::Unanswered)));
}

#[test]
fn a_reset_ends_the_connections_of_some_links_at_both_ends() {
    let wait = "def wait(s):
    for action in lambda: s.recv(9), lambda: s.recv(9), lambda: s.send(b'a'):
        try: print(action())
        except OSError as error: print(type(error).__name__)
";
    repeats(|cluster| {
        let code = format!(
            "{wait}server = socket.create_server(('', 80)); s = server.accept()[0]; wait(s); time.sleep(9)"
        );
        let server = cluster.start_python(N2, &code);
        let connect = "socket.create_connection(('n2', 80))";
        let client = cluster.start_python(
            N1,
            &format!("{wait}s, second = {connect}, {connect}; wait(s); {connect}"),
        );
        cluster.run(1.0);
        let other = cluster.start_python(N3, &format!("{wait}wait({connect})"));
        cluster.run(1.0);
        let links: LinkSet = [(N2, N1)].into_iter().collect();
        assert_eq!(cluster.machine.reset_connections(&links), 2);
        assert_eq!(cluster.machine.reset_connections(&links), 0);
        cluster.run(1.0);
        let expected = ["ConnectionResetError", "b''", "BrokenPipeError"];
        assert_eq!([server, client].map(|program| cluster.lines_of(program)), [expected; 2]);
        assert!(cluster.status(client).unwrap().success() && cluster.lines_of(other).is_empty());
    });
}
