//! Programs that misbehave, or that use what is not simulated.

use crate::support::{Hosts, N1};
use splitbrain_programs::machine::Event;
use std::path::Path;
use std::time::Duration;

fn runaway(code: &str, compute_max: Duration) -> String {
    let mut hosts = Hosts::with_limit(0, compute_max);
    hosts.python(N1, code);
    hosts.run(60);
    let [Event::NeverWaits { what, .. }] = &hosts.events[..] else {
        panic!("{:?} {:?}", hosts.events, hosts.lines);
    };
    what.clone()
}

#[test]
fn a_loop_without_calls_is_stopped() {
    let what = runaway("while True: pass", Duration::from_millis(500));
    assert!(what.starts_with("has run for 500ms without any system call, in `"), "{what}");
}

#[test]
fn a_loop_with_calls_is_stopped() {
    let what = runaway("while True: os.getppid()", Duration::from_secs(20));
    assert!(what.contains("system calls without waiting, in `"), "{what}");
}

#[test]
fn loops_that_poll_let_time_pass() {
    for body in ["pass", "os.sched_yield()", "select.select([0], [], [], 0)"] {
        let mut hosts = Hosts::new(0);
        let code = format!(
            "import select\nend = time.time() + 0.5\nwhile time.time() < end: {body}\nprint('over')"
        );
        hosts.python(N1, &code);
        assert_eq!(hosts.run(1), ["over"]);
    }
}

#[test]
fn what_is_not_simulated_is_named() {
    let mut hosts = Hosts::new(0);
    let shared = format!("{}/shared-file", env!("CARGO_TARGET_TMPDIR"));
    let code = format!(
        "open('{shared}', 'w')\n\
        import ctypes; ctypes.CDLL(None, use_errno=True).unshare(0); print(os.strerror(ctypes.get_errno()))"
    );
    hosts.python(N1, &code);
    assert_eq!(hosts.run(1), ["Function not implemented"]);
    let warnings: Vec<&String> = hosts.machine.warnings().iter().collect();
    for expected in ["`unshare`, which is not simulated", "shared-file, a real file"] {
        assert!(warnings.iter().any(|warning| warning.contains(expected)), "{warnings:?}");
    }
}

#[test]
fn a_debugger_gets_stopped_processes_and_none_survives() {
    let mut hosts = Hosts::new(0);
    hosts.python(N1, "if os.fork() == 0:\n  os.setsid()\n  if os.fork() == 0: time.sleep(999)\nelse: time.sleep(999)");
    hosts.run(1);
    let processes = hosts.machine.release_to_debugger(N1);
    assert_eq!(processes.len(), 2);
    for process in &processes {
        let status = std::fs::read_to_string(format!("/proc/{}/status", process.pid)).unwrap();
        assert!(status.contains("TracerPid:\t0\n"), "{status}");
    }
    drop(hosts);
    assert!(processes.iter().all(|process| !Path::new(&format!("/proc/{}", process.pid)).exists()));
}

#[test]
fn a_daemon_keeps_its_program_running() {
    let mut hosts = Hosts::new(0);
    hosts.python(N1, "if os.fork() == 0: time.sleep(5)");
    hosts.run(4);
    assert_eq!(hosts.events, []);
    hosts.run(2);
    assert!(matches!(hosts.events[..], [Event::Exited { status, .. }] if status.success()));
}

#[test]
fn an_endless_line_is_cut() {
    let mut hosts = Hosts::new(0);
    hosts.python(N1, "print('x' * 40_000_000); print('next')");
    let lengths: Vec<usize> = hosts.run(1).iter().map(String::len).collect();
    assert!(matches!(lengths[..], [16_000_000..18_000_000, 4]), "{lengths:?}");
}
