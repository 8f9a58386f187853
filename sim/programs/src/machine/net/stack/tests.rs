//! What depends on time or on a second host. `tests/engine/sockets.rs` compares the rest with the
//! real kernel.

use super::options::{self, IP, Key, SOCKET};
use super::*;
use crate::machine::objects::{READABLE, WRITABLE};
use std::time::Duration;

const AGAIN: Errno = Errno(libc::EAGAIN);

/// A socket with the index of its host.
type End = (usize, SocketId);

/// Three hosts on a network without delays.
struct Network {
    now: Time,
    stacks: Vec<Stack>,
    timers: Vec<(Time, End)>,
    ignored: Vec<&'static str>,
}

impl Network {
    fn new() -> Network {
        let stacks = (0..3).map(|index| Stack::new(NodeId::from_index(index), 3, 0)).collect();
        Network { now: Time::ZERO, stacks, timers: Vec::new(), ignored: Vec::new() }
    }

    fn call<T>(&mut self, (host, id): End, call: impl FnOnce(&mut Stack, SocketId) -> T) -> T {
        self.stacks[host].now = self.now;
        let result = call(&mut self.stacks[host], id);
        self.finish(host);
        result
    }

    fn finish(&mut self, host: usize) {
        for effect in self.stacks[host].finish() {
            match effect {
                Effect::Transmit(to, packet, _) => {
                    for other in (0..3).filter(|&other| other != host) {
                        let listens = self.stacks[other].listens_to(packet.to.ip());
                        if to.map_or(listens, |to| to.index() == other) {
                            self.stacks[other].now = self.now;
                            self.stacks[other].on_packet(packet.clone());
                            self.finish(other);
                        }
                    }
                }
                Effect::Timer(at, id) => self.timers.push((at, (host, id))),
                Effect::Ignored(name) => self.ignored.push(name),
                _ => {}
            }
        }
    }

    fn sleep(&mut self, seconds: u64) {
        let until = self.now + Duration::from_secs(seconds);
        while let Some(&first) = self.timers.iter().min().filter(|(at, _)| *at <= until) {
            self.timers.retain(|timer| *timer != first);
            self.now = first.0;
            self.call(first.1, Stack::on_timer);
        }
        self.now = until;
    }

    fn socket(&mut self, host: usize, protocol: Protocol, options: &[(Key, i32)]) -> End {
        let end = (host, self.stacks[host].create(Family::Ipv4, protocol));
        for (key, value) in options {
            self.set(end, *key, &value.to_le_bytes()).unwrap();
        }
        end
    }

    fn set(&mut self, end: End, key: Key, value: &[u8]) -> SysResult<()> {
        self.call(end, |stack, id| stack.set_option(id, key, value))
    }

    /// Returns a socket at port 7000.
    fn bound(&mut self, host: usize, protocol: Protocol, options: &[(Key, i32)]) -> SysResult<End> {
        let end = self.socket(host, protocol, options);
        self.call(end, |stack, id| stack.bind(id, place([0; 4]))).map(|()| end)
    }

    fn listener(&mut self, backlog: u32, options: &[(Key, i32)]) -> End {
        let end = self.bound(0, Protocol::Tcp, options).unwrap();
        self.call(end, |stack, id| stack.listen(id, backlog, Identity::UNKNOWN)).unwrap();
        end
    }

    fn client(&mut self, protocol: Protocol, options: &[(Key, i32)]) -> End {
        let end = self.socket(1, protocol, options);
        let _ =
            self.call(end, |stack, id| stack.connect(id, &place([10, 0, 0, 1]), Identity::UNKNOWN));
        end
    }

    fn accept(&mut self, listener: End) -> SysResult<End> {
        self.call(listener, Stack::accept).map(|id| (listener.0, id))
    }

    fn send(&mut self, end: End, length: usize, to: Option<[u8; 4]>) -> SysResult<usize> {
        let (to, read) = (to.map(place), |count| Ok(vec![7; count]));
        let outgoing = Outgoing { to: to.as_ref(), ..Outgoing::new(length, &read) };
        self.call(end, |stack, id| stack.send(id, &outgoing)).map(|sent| sent.len())
    }

    fn receive(&mut self, end: End) -> SysResult<usize> {
        self.call(end, |stack, id| stack.receive(id, usize::MAX, 0)).map(|it| it.length)
    }

    fn is(&self, (host, id): End, events: u32) -> bool {
        self.stacks[host].readiness(id) & events != 0
    }
}

fn place(ip: [u8; 4]) -> Place {
    SocketAddr::from((ip, 7000)).into()
}

#[test]
fn a_full_backlog_delays_connections_until_they_repeat_their_syn() {
    let mut network = Network::new();
    let listener = network.listener(1, &[]);
    let clients = [(); 3].map(|()| network.client(Protocol::Tcp, &[]));
    assert_eq!(clients.map(|client| network.is(client, WRITABLE)), [true, true, false]);
    network.accept(listener).unwrap();
    assert!(!network.is(clients[2], WRITABLE));
    network.sleep(1);
    assert!(network.is(clients[2], WRITABLE));
}

#[test]
fn time_wait_holds_a_port_unless_both_sockets_reuse_addresses() {
    for (old, new) in [(0, 0), (0, 1), (1, 0), (1, 1)] {
        let mut network = Network::new();
        let listener = network.listener(1, &[(options::REUSE_ADDRESS, old)]);
        let client = network.client(Protocol::Tcp, &[]);
        for end in [network.accept(listener).unwrap(), client, listener] {
            network.call(end, Stack::close);
        }
        network.sleep(59);
        let again = network.bound(0, Protocol::Tcp, &[(options::REUSE_ADDRESS, new)]);
        assert_eq!(again.err(), (old + new < 2).then_some(Errno(libc::EADDRINUSE)));
        network.sleep(1);
        assert_eq!(network.stacks[0].rows(), []);
        assert!(again.is_ok() || network.bound(0, Protocol::Tcp, &[]).is_ok());
    }
}

#[test]
fn listeners_that_reuse_a_port_share_its_connections() {
    let mut network = Network::new();
    let listeners = [(); 2].map(|()| network.listener(99, &[(options::REUSE_PORT, 1)]));
    (0..40).for_each(|_| _ = network.client(Protocol::Tcp, &[]));
    let [a, b] = listeners.map(|it| std::iter::from_fn(|| network.accept(it).ok()).count());
    assert!(a + b == 40 && a.min(b) >= 10, "{a} {b}");
}

#[test]
fn a_deferred_accept_waits_for_data_or_for_its_time() {
    let mut network = Network::new();
    let listener = network.listener(9, &[(options::DEFER_S, 5)]);
    let [_, talker] = [(); 2].map(|()| network.client(Protocol::Tcp, &[]));
    network.send(talker, 1, None).unwrap();
    for (seconds, is_ready) in [(0, true), (6, false), (1, true)] {
        network.sleep(seconds);
        assert_eq!(network.accept(listener).is_ok(), is_ready);
    }
}

#[test]
fn buffers_and_low_water_marks_follow_their_options() {
    let mut network = Network::new();
    let listener = network.listener(1, &[(options::RECEIVE_BUFFER, 4096), (options::LOW_WATER, 9)]);
    let client = network.client(Protocol::Tcp, &[(options::SEND_BUFFER, 4096)]);
    let server = network.accept(listener).unwrap();
    network.send(client, 8, None).unwrap();
    assert!(!network.is(server, READABLE));
    let taken: usize = std::iter::from_fn(|| network.send(client, 900_000, None).ok()).sum();
    assert_eq!(8 + taken, 4096 + 8192);
    assert!(network.is(server, READABLE) && !network.is(client, WRITABLE));
    network.set(client, (SOCKET, libc::SO_LINGER), &[1, 0, 0, 0, 5, 0, 0, 0]).unwrap();
    assert_eq!(network.call(client, Stack::linger), Some(Duration::from_secs(5)));
    while network.receive(server) != Ok(0) {}
    assert_eq!(network.call(client, Stack::linger), None);
}

#[test]
fn broadcasts_need_permission_and_multicasts_need_members() {
    let mut network = Network::new();
    let ends = [0, 1, 2].map(|host| network.bound(host, Protocol::Udp, &[]).unwrap());
    let reached = |network: &mut Network, to| {
        network.send(ends[0], 1, Some(to)).map(|_| ends.map(|end| network.receive(end).is_ok()))
    };
    assert_eq!(reached(&mut network, [255; 4]), Err(Errno(libc::EACCES)));
    network.set(ends[0], options::BROADCAST, &[1, 0, 0, 0]).unwrap();
    assert_eq!(reached(&mut network, [10, 255, 255, 255]), Ok([true; 3]));
    let (group, request) = ([239, 1, 2, 3], [239, 1, 2, 3, 0, 0, 0, 0]);
    for end in [ends[0], ends[1]] {
        network.set(end, (IP, libc::IP_ADD_MEMBERSHIP), &request).unwrap();
    }
    assert_eq!(reached(&mut network, group), Ok([true, true, false]));
    network.set(ends[0], options::GROUP_LOOP, &[0]).unwrap();
    assert_eq!(reached(&mut network, group), Ok([false, true, false]));
    network.set(ends[1], (IP, libc::IP_DROP_MEMBERSHIP), &request).unwrap();
    assert_eq!(reached(&mut network, group), Ok([false; 3]));
}

#[test]
fn a_closed_port_refuses_datagrams_at_a_limited_rate() {
    let mut network = Network::new();
    let client = network.client(Protocol::Udp, &[]);
    let is_refused = |network: &mut Network| {
        network.send(client, 1, None).unwrap();
        network.receive(client) == Err(Errno(libc::ECONNREFUSED))
    };
    assert_eq!((0..9).filter(|_| is_refused(&mut network)).count(), 6);
    network.sleep(1);
    assert!(is_refused(&mut network));
}

#[test]
fn datagrams_are_cut_corked_limited_and_dropped() {
    let mut network = Network::new();
    let server = network.bound(0, Protocol::Udp, &[]).unwrap();
    let cut = network.client(Protocol::Udp, &[(options::UDP_SEGMENT, 1200)]);
    network.send(cut, 2500, None).unwrap();
    assert_eq!(
        [(); 4].map(|()| network.receive(server)),
        [Ok(1200), Ok(1200), Ok(100), Err(AGAIN)]
    );
    let corked = network.client(Protocol::Udp, &[(options::UDP_CORK, 1)]);
    (0..2).for_each(|_| _ = network.send(corked, 5, None));
    assert_eq!(network.receive(server), Err(AGAIN));
    network.set(corked, options::UDP_CORK, &[0; 4]).unwrap();
    assert_eq!(network.receive(server), Ok(10));
    let whole = network.client(Protocol::Udp, &[(options::MTU_DISCOVERY, libc::IP_PMTUDISC_PROBE)]);
    assert_eq!(network.send(whole, 1473, None), Err(Errno(libc::EMSGSIZE)));
    (0..200).for_each(|_| _ = network.send(whole, 1472, None).unwrap());
    assert_eq!(std::iter::from_fn(|| network.receive(server).ok()).count(), 93);
}

#[test]
fn an_option_that_does_not_work_fails_or_warns() {
    let mut network = Network::new();
    let end = network.socket(0, Protocol::Tcp, &[((SOCKET, libc::SO_MAX_PACING_RATE), 9)]);
    assert_eq!(network.ignored, ["SO_MAX_PACING_RATE"]);
    for name in [libc::SO_ATTACH_FILTER, libc::SO_TIMESTAMPING, libc::SO_BUSY_POLL] {
        assert_eq!(network.set(end, (SOCKET, name), &[1; 16]), Err(Errno(libc::ENOPROTOOPT)));
    }
}
