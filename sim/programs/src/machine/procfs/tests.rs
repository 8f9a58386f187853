use super::*;
use crate::machine::family::Member;

#[test]
fn the_fields_of_stat_are_at_their_places() {
    let member = Member {
        parent: 7,
        group: 8,
        session: 9,
        exit_signal: 17,
        started_ns: 1_230_000_000,
        ..Member::default()
    };
    let mut facts = ProcessFacts {
        pid: 10,
        tid: 11,
        state: 'S',
        threads: 3,
        member,
        ..ProcessFacts::default()
    };
    (facts.thread.nice, facts.thread.policy, facts.signals) =
        (5, libc::SCHED_BATCH, [1, 0, 2, 4, 8]);
    facts.thread.set_name(b"a_name_that_is_too_long");
    let text = facts.file("stat").unwrap();
    let fields: Vec<&str> = text.split_whitespace().collect();
    // `proc_pid_stat(5)` counts from 1.
    let shown =
        [1, 2, 3, 4, 5, 6, 18, 19, 20, 22, 24, 31, 32, 33, 34, 38, 41].map(|it| fields[it - 1]);
    assert_eq!(shown.join(" "), "11 (a_name_that_is_) S 7 8 9 25 5 3 123 8192 1 2 4 8 17 3");
    assert_eq!(fields.len(), 52);
}

#[test]
fn listeners_come_first_and_addresses_are_little_endian() {
    let socket = |family, local: &str, state| SocketFacts {
        family,
        style: libc::SOCK_STREAM,
        local: local.parse().ok(),
        state,
        inode: 42,
        ..SocketFacts::default()
    };
    let all = [
        socket(libc::AF_INET, "10.0.0.1:80", 1),
        socket(libc::AF_INET6, "127.0.0.1:81", 1),
        socket(libc::AF_INET, "127.0.0.1:8080", 10),
        SocketFacts { path: b"\0name".to_vec(), ..socket(libc::AF_UNIX, "", 10) },
    ];
    let columns = |name, wanted: &[usize]| {
        let pick = |line: &str| {
            wanted
                .iter()
                .map(|&it| line.split_whitespace().nth(it).unwrap())
                .collect::<Vec<_>>()
                .join(" ")
        };
        socket_table(name, &all).lines().skip(1).map(pick).collect::<Vec<_>>()
    };
    assert_eq!(columns("tcp", &[1, 3, 9]), ["0100007F:1F90 0A 42", "0100000A:0050 01 42"]);
    assert_eq!(columns("tcp6", &[1]), ["0000000000000000FFFF00000100007F:0051"]);
    assert_eq!(columns("unix", &[3, 6, 7]), ["00010000 42 @name"]);
    assert_eq!(columns("udp", &[1]), [""; 0]);
}

#[test]
fn maps_lose_their_devices_and_inodes() {
    let real = "1000-2000 r-xp 00001000 fe:01 1234       /real/a b\n2000-3000 rw-p 00000000 00:00 0 \n\
                3000-4000 r--p 00000000 00:00 0    [vvar]\n";
    let text = maps(real, |start, name| (start < 0x3000).then(|| name.replace("/real", "")));
    let lines: Vec<String> =
        text.lines().map(|it| it.split_whitespace().collect::<Vec<_>>().join(" ")).collect();
    assert_eq!(lines, ["1000-2000 r-xp 00001000 00:00 0 /a b", "2000-3000 rw-p 00000000 00:00 0"]);
}
