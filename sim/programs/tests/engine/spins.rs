//! Threads that wait without any system call.

use crate::runtimes::build;
use crate::support::{Hosts, N1, is_installed};
use splitbrain_programs::machine::Event;
use std::time::Duration;

fn program(name: &str, level: &str) -> String {
    build(name, &["cc", level, "-g", "-o", "OUT", "spins.c"])
}

fn run(program: &str, way: &str, compute_max: Duration) -> Hosts {
    let mut hosts = Hosts::with_limit(0, compute_max);
    hosts.start(N1, &[program, way]);
    hosts.run(5);
    hosts
}

/// Returns what the program prints, which must be the same in two runs.
fn output(program: &str, way: &str) -> String {
    let [first, second] = [(); 2].map(|()| {
        let hosts = run(program, way, Duration::from_secs(20));
        let has_ended =
            matches!(hosts.events[..], [Event::Exited { status, .. }] if status.success());
        assert!(has_ended, "{way}: {:?}", hosts.events);
        (hosts.lines.concat(), hosts.machine.digest())
    });
    assert_eq!(first, second, "{way}");
    first.0
}

#[test]
fn a_thread_that_polls_lets_the_others_run_and_repeats() {
    if !is_installed("cc") {
        return;
    }
    for level in ["-O0", "-O2"] {
        let program = program(&format!("spins{level}"), level);
        for way in ["flag", "mutex", "spinlock", "process", "alarm"] {
            assert_eq!(output(&program, way), "0 0");
        }
        assert_ne!(output(&program, "counting"), "0 0");
        assert_ne!(output(&program, "counting-32"), "0 0");
        // A branch depends on this counter, so no round may be skipped.
        assert_eq!(output(&program, "bounded"), "200000000 0");
    }
}

#[test]
fn python_switches_away_from_a_thread_that_polls() {
    let mut hosts = Hosts::new(0);
    let code = "import threading\ndone = []\nthreading.Timer(2, done.append, [1]).start()\n\
        while not done: pass\nprint('over')";
    hosts.python(N1, code);
    assert_eq!(hosts.run(3), ["over"], "{:?}", hosts.events);
}

#[test]
fn a_loop_that_cannot_go_on_names_its_thread_and_function() {
    if !is_installed("cc") {
        return;
    }
    let program = program("spins-stuck", "-O1");
    for (way, may_be_correct) in [("endless", false), ("hashing", true)] {
        let hosts = run(&program, way, Duration::from_millis(500));
        let [Event::NeverWaits { what, .. }] = &hosts.events[..] else {
            panic!("{:?}", hosts.events)
        };
        assert!(what.starts_with("has run for 500ms without any system call, in `main`"), "{what}");
        assert!(what.contains("of thread spins-stuck "), "{what}");
        assert_eq!(what.contains("may wait for another thread"), may_be_correct, "{what}");
    }
}
