//! What programs and traces see of segments and quirks.

use super::{Cluster, N1, N2};
use crate::quirks::{Choices, Quirk, Quirks};
use serde_json::{Value, json};
use splitbrain::Seed;

/// Prints the sizes of its reads. It relies on the edges of `epoll`, as nginx and tokio do.
const SERVER: &str = "import select
peer = socket.create_server(('', 7000)).accept()[0]; peer.setblocking(False)
poller = select.epoll(); poller.register(peer, select.EPOLLIN | select.EPOLLET); sizes = []
for _ in range(40):
    left = SIZE
    while left: poller.poll(); sizes.append(len(peer.recv(left))); left -= sizes[-1]
    peer.send(b'k')
print(len(sizes), all(size % 1448 in (0, SIZE % 1448) for size in sizes))";

/// Prints the number of its writes. After a short one, it waits for an edge.
const CLIENT: &str = "import select
peer = socket.create_connection(('n1', 7000)); peer.setblocking(False)
poller = select.epoll(); poller.register(peer, select.EPOLLOUT | select.EPOLLET); writes = 0
for number in range(40):
    rest = (b'message %d\\n' % number).ljust(SIZE)
    while rest:
        poller.poll(0); rest = rest[peer.send(rest):]; writes += 1
        if rest: poller.poll()
    select.select([peer], [], []); peer.recv(1)
print(writes)";

/// Turns off the quirks that `choices` does not name.
fn cluster_with(choices: &Value) -> Cluster {
    let mut all = json!(Choices::all(false));
    all.as_object_mut().unwrap().extend(choices.as_object().unwrap().clone());
    let mut cluster = Cluster::new(1);
    cluster.machine.set_quirks(Quirks::draw(Seed(1), &serde_json::from_value(all).unwrap()));
    cluster
}

/// Sends 40 messages. Returns the number of reads, whether they have all ended with a segment, the
/// number of writes, and the quirks that the run has used.
fn transfer(choices: &Value, size_bytes: usize) -> (usize, bool, usize, Vec<Quirk>) {
    let mut cluster = cluster_with(choices);
    cluster.decode_messages();
    let server = cluster.start_python(N1, &SERVER.replace("SIZE", &size_bytes.to_string()));
    cluster.await_port(N1, 7000);
    let writes = cluster.python(N2, &CLIENT.replace("SIZE", &size_bytes.to_string()));
    let reads = cluster.finish(server).concat();
    let (reads, has_whole_segments) = reads.split_once(' ').unwrap();
    let shown = cluster.messages.iter().filter(|text| !["k", "FIN"].contains(&text.as_str()));
    let expected = (0..40).map(|number| format!("message {number}"));
    assert!(shown.skip(2).cloned().eq(expected), "{:#?}", cluster.messages);
    let used = cluster.machine.quirks.used().collect();
    (reads.parse().unwrap(), has_whole_segments == "True", writes[0].parse().unwrap(), used)
}

#[test]
fn without_quirks_only_a_write_of_several_segments_arrives_in_parts() {
    assert_eq!(transfer(&json!({}), 1448), (40, true, 40, vec![]));
    assert!(matches!(transfer(&json!({}), 30_000), (50.., true, 40, _)));
}

#[test]
fn each_quirk_splits_messages_but_a_trace_shows_them_whole() {
    let (reads, _, writes, used) = transfer(&json!({ "short-reads": true }), 20);
    assert_eq!((reads > 40, writes, used), (true, 40, vec![Quirk::ShortReads]));
    let (_, _, writes, used) = transfer(&json!({ "short-writes": true }), 20);
    assert_eq!((writes > 40, used), (true, vec![Quirk::ShortWrites]));
    let (_, _, writes, used) = transfer(&json!({ "small-buffers": true }), 10_000);
    assert_eq!((writes >= 120, used), (true, vec![Quirk::SmallBuffers]));
}

#[test]
fn a_wait_for_a_futex_can_end_without_a_reason() {
    let code = "from ctypes import CDLL, byref, c_int, c_long; FUTEX = 202
wait = lambda: CDLL(None).syscall(FUTEX, byref(c_int(0)), 0, 0, (c_long * 2)(0, 1000))
print(sorted({wait() for _ in range(60)}))";
    for (is_on, results) in [(false, "[-1]"), (true, "[-1, 0]")] {
        assert_eq!(cluster_with(&json!({ "spurious-wakeups": is_on })).python(N1, code), [results]);
    }
}
