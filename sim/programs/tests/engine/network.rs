//! What programs see of the network and of its faults.

use crate::support::{Hosts, N1, N2};
use splitbrain::world::Unsynced;
use splitbrain::{LinkProfile, LinkSet, Ratio};

/// Prints each line that a client sends.
const SERVER: &str =
    "for line in socket.create_server(('', 7000)).accept()[0].makefile(): print(line.strip())";

const CONNECT: &str = "time.sleep(1); peer = socket.create_connection(('n1', 7000))\n";

/// Waits for the server, and prints how the connection ends.
const LISTEN: &str = "try: print(peer.recv(1))\nexcept OSError as error: print(error.strerror)";

fn both_ways() -> LinkSet {
    [(N1, N2), (N2, N1)].into_iter().collect()
}

fn connected(client: &str) -> Hosts {
    let mut hosts = Hosts::new(0);
    hosts.python(N1, SERVER);
    hosts.python(N2, &format!("{CONNECT}{client}"));
    assert_eq!(hosts.run(2), [""; 0]);
    hosts
}

#[test]
fn a_partition_delays_a_stream_and_loses_nothing() {
    let mut hosts = connected("for n in range(3): time.sleep(2); peer.send(b'%d\\n' % n)");
    hosts.machine.cut(&both_ways(), true);
    assert_eq!(hosts.run(10), [""; 0]);
    hosts.machine.mend(&both_ways());
    assert_eq!(hosts.run(10), ["0", "1", "2"]);
}

#[test]
fn a_stream_stalls_without_acknowledgements() {
    let mut hosts = connected("for n in range(3): time.sleep(2); peer.send(b'%d\\n' % n)");
    let back: LinkSet = [(N1, N2)].into_iter().collect();
    hosts.machine.cut(&back, true);
    assert_eq!(hosts.run(10), ["0"]);
    hosts.machine.mend(&back);
    assert_eq!(hosts.run(10), ["1", "2"]);
}

#[test]
fn a_large_stream_arrives_in_order_over_a_lossy_link() {
    let mut hosts = Hosts::new(3);
    let lossy = LinkProfile { loss: Ratio::new(1, 10).unwrap(), ..LinkProfile::default() };
    hosts.machine.network().set_all(&lossy);
    let data = "import random; data = random.Random(1).randbytes(8_000_000)\n";
    hosts.python(N1, &format!("{data}print(socket.create_server(('', 7000)).accept()[0].makefile('rb').read() == data)"));
    hosts.python(N2, &format!("{data}{CONNECT}peer.sendall(data)"));
    assert_eq!(hosts.run(100), ["True"]);
    assert!(hosts.machine.stats().dropped_by_loss > 5);
}

#[test]
fn a_kill_closes_connections() {
    let mut hosts = connected(LISTEN);
    hosts.machine.kill_all(N1);
    assert_eq!(hosts.run(1), ["b''"]);
}

#[test]
fn a_loss_of_power_is_silent_until_the_host_resets_the_connection() {
    let mut hosts = connected(&format!("time.sleep(5); peer.send(b'x')\n{LISTEN}"));
    hosts.machine.power_off(N1, Unsynced::Lost);
    assert_eq!(hosts.run(20), [""; 0]);
    hosts.machine.power_on(N1);
    assert_eq!(hosts.run(30), ["Connection reset by peer"]);
}

#[test]
fn keep_alives_notice_a_silent_peer() {
    let options = "peer.setsockopt(1, socket.SO_KEEPALIVE, 1)\n\
        for name in [socket.TCP_KEEPIDLE, socket.TCP_KEEPINTVL, socket.TCP_KEEPCNT]: peer.setsockopt(6, name, 3)\n";
    let mut hosts = connected(&format!("{options}{LISTEN}"));
    assert_eq!(hosts.run(60), [""; 0]);
    hosts.machine.cut(&both_ways(), true);
    assert_eq!(hosts.run(8), [""; 0]);
    assert_eq!(hosts.run(5), ["Connection timed out"]);
}

#[test]
fn connections_are_refused_time_out_or_have_no_route() {
    let mut hosts = Hosts::new(0);
    let code = "for ip in ['10.0.0.1', '10.0.0.9', '10.0.0.1']:\n  \
        print(os.strerror(socket.socket().connect_ex((ip, 7000))), int(time.monotonic()) % 1000); time.sleep(1)";
    hosts.python(N2, code);
    assert_eq!(hosts.run(1), ["Connection refused 0"]);
    hosts.machine.cut(&both_ways(), true);
    assert_eq!(hosts.run(200), ["Network is unreachable 1", "Connection timed out 129"]);
    assert!(hosts.machine.warnings().iter().any(|text| text.contains("10.0.0.9:7000")));
}

#[test]
fn datagrams_are_lost_duplicated_and_reordered() {
    let mut hosts = Hosts::new(0);
    let fifth = Ratio::new(1, 5).unwrap();
    hosts.machine.network().set_all(&LinkProfile {
        loss: fifth,
        duplication: fifth,
        ..LinkProfile::default()
    });
    let socket =
        "own = socket.socket(socket.AF_INET6, socket.SOCK_DGRAM); own.bind(('::', 7000))\n";
    hosts.python(
        N1,
        &format!("{socket}while True: data, sender = own.recvfrom(9); print(data[0], sender[0])"),
    );
    hosts.python(
        N2,
        &format!("{socket}for n in range(100): own.sendto(bytes([n]), ('fd00::1', 7000))"),
    );
    let number = |line: &String| line.strip_suffix(" fd00::2").unwrap().parse().unwrap();
    let mut numbers: Vec<u8> = hosts.run(1).iter().map(number).collect();
    assert!(!numbers.is_sorted());
    numbers.sort_unstable();
    let received = numbers.len();
    numbers.dedup();
    assert!((60..95).contains(&numbers.len()) && received > numbers.len());
}

#[test]
fn a_close_with_linger_waits_for_the_peer_or_for_its_time() {
    let close = "peer.setsockopt(1, socket.SO_LINGER, bytes([1, 0, 0, 0, 5, 0, 0, 0])); time.sleep(2)\n\
        start = time.time(); peer.close(); print(round(time.time() - start))";
    assert_eq!(connected(close).run(9), ["0"]);
    let mut hosts = connected(close);
    hosts.machine.cut(&both_ways(), true);
    assert_eq!(hosts.run(9), ["5"]);
}

/// quinn-udp sets these options, and sends and receives in this way.
#[test]
fn datagrams_have_the_options_of_quic() {
    let mut hosts = Hosts::new(0);
    let options = "import struct; own = socket.socket(socket.AF_INET6, socket.SOCK_DGRAM)\n\
        IP_MTU_DISCOVER, IP_PKTINFO, IPV6_MTU_DISCOVER, UDP_SEGMENT, UDP_GRO = 10, 8, 23, 103, 104\n\
        for option in [(0, socket.IP_RECVTOS, 1), (17, UDP_GRO, 1), (0, IP_MTU_DISCOVER, 3), (41, IPV6_MTU_DISCOVER, 3),\n  \
        (41, socket.IPV6_RECVPKTINFO, 1), (41, socket.IPV6_RECVTCLASS, 1), (41, socket.IPV6_DONTFRAG, 1)]: own.setsockopt(*option)\n\
        own.bind(('::', 443))\n";
    let receive = "while True:\n  data, [(_, _, info), (_, _, ecn)], _, _ = own.recvmsg(9999, 99)\n  \
        print(len(data), socket.inet_ntop(socket.AF_INET6, info[:16]), ecn[0])";
    let send = "time.sleep(1); size = (17, UDP_SEGMENT, struct.pack('H', 1200))\n\
        own.sendmsg([bytes(2400)], [size, (41, socket.IPV6_TCLASS, struct.pack('i', 2))], 0, ('fd00::1', 443)); time.sleep(1)\n\
        own.sendmsg([bytes(9)], [(0, socket.IP_TOS, struct.pack('i', 1))], 0, ('::ffff:10.0.0.1', 443)); time.sleep(1)\n\
        try: own.sendto(bytes(1453), ('fd00::1', 443))\nexcept OSError as error: print(error.strerror)";
    hosts.python(N1, &format!("{options}{receive}"));
    hosts.python(N2, &format!("{options}{send}"));
    let expected = ["1200 fd00::1 2", "1200 fd00::1 2", "9 ::ffff:10.0.0.1 1", "Message too long"];
    assert_eq!(hosts.run(5), expected);
    assert!(hosts.machine.warnings().is_empty());
}

#[test]
fn a_paused_host_still_accepts_connections_and_data() {
    let mut hosts = Hosts::new(0);
    hosts.python(N1, SERVER);
    hosts.run(1);
    hosts.machine.set_paused(N1, true);
    hosts.python(N2, &format!("{CONNECT}peer.send(b'late\\n'); print('sent')"));
    assert_eq!(hosts.run(5), ["sent"]);
    hosts.machine.set_paused(N1, false);
    assert_eq!(hosts.run(1), ["late"]);
}

#[test]
fn no_packet_reaches_a_real_socket() {
    let real = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    real.set_nonblocking(true).unwrap();
    let mut hosts = Hosts::new(0);
    let port = real.local_addr().unwrap().port();
    hosts.python(
        N1,
        &format!("print(os.strerror(socket.socket().connect_ex(('127.0.0.1', {port}))))"),
    );
    assert_eq!(hosts.run(1), ["Connection refused"]);
    assert!(real.accept().is_err());
}
