//! The limits of a host, and its boots.

use super::{Cluster, N1, N2, repeats};
use crate::machine::Event;
use splitbrain::world::Unsynced;
use std::os::unix::process::ExitStatusExt as _;

/// Runs a program for a second, and returns its lines and the events of limits.
fn with_limits(cluster: &mut Cluster, code: &str) -> (Vec<String>, Vec<String>) {
    let program = cluster.start_python(N1, code);
    cluster.run(1.0);
    let describe = |event| match event {
        Event::OutOfMemory { limit_bytes, .. } => format!("{} MiB", limit_bytes >> 20),
        Event::TooManyThreads { what, .. } => what,
        other => panic!("{other:?}"),
    };
    (cluster.lines_of(program), cluster.limits.drain(..).map(describe).collect())
}

#[test]
fn the_largest_process_is_killed_when_all_together_use_too_much() {
    // The pages of `kept` count once, although three processes have them.
    let code = "kept = b'x' * 20_000_000\n\
        for count in [15, 10]:\n  \
          if os.fork() == 0:\n    \
            own = [os.urandom(1_000_000) for _ in range(count)]; time.sleep(0.5); os._exit(count)\n\
        time.sleep(0.3); print('fits')\n\
        import mmap; shared = mmap.mmap(-1, 50_000_000)\n\
        if os.fork() == 0:\n  \
          for _ in range(50): shared.write(kept[:1_000_000]); os.getppid()\n\
        print(sorted(os.wait()[1] for _ in range(3)))";
    repeats(|cluster| {
        cluster.machine.set_memory_limit(N1, 72 << 20);
        let (lines, limits) = with_limits(cluster, code);
        assert_eq!(lines, ["fits", "[9, 2560, 3840]"]);
        assert_eq!(limits, ["72 MiB"]);
    });
}

#[test]
fn memory_is_limited_in_a_loop_without_calls() {
    let mut cluster = Cluster::new(0);
    cluster.machine.set_memory_limit(N1, 32 << 20);
    // Without the limit, `compute_max` would end the loop.
    let code = "import mmap; pages = mmap.mmap(-1, 300 << 20, mmap.MAP_PRIVATE | mmap.MAP_POPULATE)\nwhile True: pass";
    assert_eq!(with_limits(&mut cluster, code).1, ["32 MiB"]);
    assert_eq!(cluster.exits[0].1.signal(), Some(libc::SIGKILL));
}

#[test]
fn a_loop_of_fork_meets_a_limit() {
    let mut cluster = Cluster::new(0);
    let script = "for i in $(seq 1100); do read line <&3 & done 3<&0; echo survived";
    let program = cluster.start_shell(N1, script);
    cluster.run(5.0);
    let [Event::TooManyThreads { what, .. }] = &cluster.limits[..] else {
        panic!("{:?}", cluster.lines)
    };
    assert_eq!(what, "has reached the limit of 1000 processes on a host");
    assert_eq!(cluster.lines_of(program), [""; 0]);

    let code = "import resource; resource.setrlimit(resource.RLIMIT_NPROC, (1, 1))\n\
        try: os.fork()\nexcept OSError as error: print(error.strerror)";
    assert_eq!(cluster.python(N2, code), ["Resource temporarily unavailable"]);
}

#[test]
fn a_boot_has_its_own_id_and_uptime() {
    let mut cluster = Cluster::new(0);
    let script = "cat /proc/sys/kernel/random/boot_id; cut -d. -f1 /proc/uptime; date +%Y";
    let first = cluster.shell(N1, script);
    cluster.machine.kill_all(N1);
    assert_eq!(cluster.shell(N1, script), first);
    cluster.machine.power_off(N1, Unsynced::Lost);
    cluster.run(5.0);
    let second = cluster.shell(N1, script);
    assert_ne!(second[0], first[0]);
    assert_eq!([&first[1], &second[1], &second[2]], ["100000", "30", "2026"]);
}

#[test]
fn the_tools_of_start_scripts_see_only_their_host() {
    if !["ps", "ss", "lsof", "netstat"].into_iter().all(super::is_installed) {
        return;
    }
    let server = "import threading\nlistener = socket.create_server(('', 80))\n\
        threading.Thread(target=time.sleep, args=[99]).start()\n\
        open('pid', 'w').write(str(os.getpid()))\n\
        if os.fork(): time.sleep(99)\nelse: os._exit(0)";
    let script = r#"
        pid=$(cat pid)
        sleep 99 & sleep 1; kill -STOP $!
        ps -eo user=,s=,nlwp=,comm= | sed 's/  */ /g; s/python[0-9.]*/python/'
        [ "$(pgrep -f 'create_serve[r]' | head -n 1)" = $pid ] && echo pgrep
        ss -Hltnp 'sport = :80' 2>&1 | grep -q "pid=$pid,fd=3" && echo ss
        netstat -ltnp 2>&1 | grep -q "0.0.0.0:80 .* LISTEN  *$pid/" && echo netstat
        [ "$(lsof -t -i :80)" = $pid ] && echo lsof
        free -m | grep -o 'Mem:  *4096' | tr -s ' '
        uptime -p
        pkill -KILL -x sleep; wait; pidof sleep || echo gone
        cat /proc/$pid/maps /proc/$pid/status /proc/mounts /proc/net/unix >/tmp/all
        grep -c splitbrain-run /tmp/all; echo /dev/*"#;
    repeats(|cluster| {
        cluster.start_shell(N2, "sleep 99");
        cluster.start_python(N1, server);
        cluster.run(1.0);
        let mut lines = cluster.shell(N1, script);
        // `sed` may still be a shell when `ps` looks.
        lines
            .retain(|line| !line.ends_with(" 1 sh") && !line.ends_with(" sed") && line != "Killed");
        let expected = [
            "root S 1 init",
            "root S 1 launcher",
            "nobody S 2 python",
            "nobody Z 1 python",
            "nobody T 1 sleep",
            "nobody R 1 ps",
            "pgrep",
            "ss",
            "netstat",
            "lsof",
            "Mem: 4096",
            "up 1 day, 3 hours, 46 minutes",
            "gone",
            "0",
            "/dev/fd /dev/full /dev/null /dev/ptmx /dev/pts /dev/random /dev/shm /dev/stderr \
             /dev/stdin /dev/stdout /dev/tty /dev/urandom /dev/zero",
        ];
        assert_eq!(lines, expected);
    });
}

#[test]
fn frequent_calls_of_gettid_need_no_trap() {
    repeats(|cluster| {
        let code = "import ctypes, threading\nlibc = ctypes.CDLL(None)\n\
            def check():\n \
                tid = int(os.readlink('/proc/thread-self').split('/')[-1])\n \
                for _ in range(5):\n  \
                    for ask in libc.gettid, lambda: libc.syscall(186): assert {ask() for _ in range(2000)} == {tid}\n  \
                    time.sleep(0.1)\n \
                libc.syscall(1, 1, b'right\\n', 6)\n\
            threading.Thread(target=check).start(); check()";
        assert_eq!(cluster.python(N1, code), ["right"; 2]);
        assert!(cluster.machine.stats().events < 2_000, "{:?}", cluster.machine.stats());
    });
}
