//! The built-in HTTP server, and the descriptions of HTTP.

use super::{Cluster, N1, N2, N4, is_installed, repeats};
use crate::machine::{Notice, Request, RequestId};
use serde_json::json;

fn next_request(cluster: &mut Cluster) -> Request {
    cluster.run_until(5.0, |cluster| !cluster.notices.is_empty());
    match cluster.notices.pop() {
        Some(Notice::Request(request)) => request,
        other => panic!("{other:?}: {:#?}", cluster.lines),
    }
}

/// Sends bytes in pieces, ends the stream, and prints the first line of the answer.
fn raw_client(pieces: &str) -> String {
    format!(
        "s = socket.create_connection(('10.0.0.4', 80))\n\
         for piece in {pieces}: s.sendall(piece); time.sleep(0.01)\n\
         s.shutdown(socket.SHUT_WR); print(s.makefile('rb').read().decode().splitlines()[0])"
    )
}

#[test]
fn the_owner_answers_the_requests_of_curl_later() {
    if !is_installed("curl") {
        return;
    }
    repeats(|cluster| {
        cluster.machine.serve_http(N4).unwrap();
        let large = "x".repeat(1 << 20);
        for (host, options, method, body) in [
            (N1, "", "GET", ""),
            (N4, "-d a=1", "POST", "a=1"),
            (N2, "--http1.0 -X PUT -d a", "PUT", "a"),
            (N1, "-H 'Transfer-Encoding: chunked' -d @large", "POST", &large),
            (N1, "-H 'Expect: 100-continue' --expect100-timeout 60 -d @large", "POST", &large),
        ] {
            cluster.machine.create_file(host, "large".as_ref(), large.as_bytes()).unwrap();
            let script = format!(
                "curl -sS -w '%{{http_code}} %{{content_type}}' {options} '10.0.0.4/a?b=c'"
            );
            let client = cluster.start_shell(host, &script);
            let request = next_request(cluster);
            assert_eq!(
                (request.host, &*request.method, &*request.target),
                (host, method, "/a?b=c")
            );
            assert!(request.body == body.as_bytes(), "{options}");
            cluster.run(3.0);
            assert!(cluster.machine.answer_request(request.id, 409, &json!({ "a": 1 })));
            assert!(!cluster.machine.answer_request(request.id, 200, &json!(null)));
            assert_eq!(cluster.finish(client), [r#"{"a":1}"#, "409 application/json"]);
        }
        let client = cluster.start_shell(N1, "curl -sS 10.0.0.4 | wc -c");
        let id = next_request(cluster).id;
        cluster.machine.answer_request(id, 200, &json!(large.repeat(3)));
        assert_eq!(cluster.finish(client), [(3 * large.len() + 3).to_string()]);
        assert_eq!(cluster.notices, []);
    });
}

#[test]
fn the_owner_learns_that_a_client_has_left() {
    repeats(|cluster| {
        cluster.machine.serve_http(N4).unwrap();
        let code = "s = socket.create_connection(('10.0.0.4', 80)); s.send(b'GET / HTTP/1.1\\r\\n\\r\\n'); s.recv(1)";
        let mut ids: Vec<RequestId> = Vec::new();
        for host in [N1, N4] {
            let client = cluster.start_python(host, code);
            let id = next_request(cluster).id;
            cluster.machine.kill(client);
            cluster.run(1.0);
            assert_eq!(std::mem::take(&mut cluster.notices), [Notice::ClientLeft(id)]);
            assert!(!cluster.machine.answer_request(id, 200, &json!(1)) && !ids.contains(&id));
            ids.push(id);
        }
        // This client only ends its own direction.
        let request = r"b'POST / HTTP/1.1\nTransfer-Encoding: chunked\n\n1;a\r\na\r\n2\r\nbc\r\n0\r\nA: b\r\n\r\n'";
        let client =
            cluster.start_python(N1, &raw_client(&format!("[bytes([b]) for b in {request}]")));
        let request = next_request(cluster);
        cluster.run(1.0);
        assert!(cluster.machine.answer_request(request.id, 204, &json!(null)));
        assert_eq!(request.body, b"abc");
        assert_eq!(cluster.finish(client), ["HTTP/1.1 204 No Content"]);
    });
}

#[test]
fn bad_requests_never_reach_the_owner() {
    let mut cluster = Cluster::new(0);
    cluster.machine.serve_http(N4).unwrap();
    assert!(cluster.machine.serve_http(N4).is_err());
    let post = r"b'POST / HTTP/1.1\r\n'";
    for (pieces, status) in [
        (r"[b'\x16\x03\x01']".to_owned(), 400),
        (r"[b'GET /\r\n\r\n']".to_owned(), 400),
        (format!(r"[{post}, b'A: ' + b'a' * 70000]"), 400),
        (format!(r"[{post}, b'Content-Length: -1\r\n\r\n']"), 400),
        (format!(r"[{post}, b'Content-Length: 1\r\nContent-Length: 2\r\n\r\nab']"), 400),
        (format!(r"[{post}, b'Content-Length: 5\r\n\r\nab']"), 400),
        (format!(r"[{post}, b'Transfer-Encoding: chunked\r\n\r\nx\r\n']"), 400),
        (format!(r"[{post}, b'Content-Length: 3000000\r\n\r\n', bytes(3000000)]"), 413),
        (
            format!(r"[{post}, b'Transfer-Encoding: chunked\r\n\r\n100001\r\n', bytes(0x100001)]"),
            413,
        ),
    ] {
        let lines = cluster.python(N1, &raw_client(&pieces));
        assert!(lines[0].starts_with(&format!("HTTP/1.1 {status} ")), "{pieces}: {lines:?}");
    }
    assert_eq!(cluster.notices, []);
}

#[test]
fn descriptions_show_a_body_that_follows_its_head() {
    let mut cluster = Cluster::new(0);
    cluster.machine.serve_http(N4).unwrap();
    cluster.decode_messages();
    let code = "import http.client, json; c = http.client.HTTPConnection('10.0.0.4')
c.request('POST', '/orders', json.dumps({'password': 'hunter2', 'note': 'order 52'}, indent=1))
print(c.getresponse().read())";
    let client = cluster.start_python(N1, code);
    let id = next_request(&mut cluster).id;
    cluster.machine.answer_request(id, 201, &json!({ "id": 52 }));
    cluster.finish(client);
    let messages = [
        "POST /orders",
        r#"body { "password": *, "note": "order 52" }"#,
        r#"HTTP 201 Created {"id":52}"#,
    ];
    cluster.assert_decoded(&messages, &["POST /orders", "HTTP 201"]);
}
