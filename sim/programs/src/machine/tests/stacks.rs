//! The stacks of programs that have a deadlock, in each language.

use super::{Cluster, N1, PROGRAMS, PYTHON, is_installed, run_outside};
use crate::machine::code::{AddressSpace, Binary, Module, symbols};
use crate::machine::stacks;
use crate::machine::trace::sys::Registers;
use splitbrain::system::{ThreadStack, ThreadState};
use std::fs;
use tempfile::TempDir;

/// Starts a program, and runs it until it has its deadlock.
fn deadlocked(words: &[&str]) -> Cluster {
    let mut cluster = Cluster::new(1);
    cluster.start(N1, words);
    let is_ready = cluster.run_until(60.0, |it| it.lines.iter().any(|(_, line)| line == "ready"));
    assert!(is_ready, "{:#?}", cluster.lines);
    cluster.run(0.1);
    cluster
}

/// Builds a program with a command that takes `-o`, and returns its path.
fn build(folder: &TempDir, name: &str, command: &str, source: &str) -> String {
    let (path, source) =
        (format!("{}/{name}", folder.path().display()), format!("{PROGRAMS}/{source}"));
    run_outside(&command.split(' ').chain(["-o", &path, &source]).collect::<Vec<_>>());
    path
}

/// Asserts that exactly these threads have frames of the program. Each is given by whether it waits
/// for a lock, and by its innermost own functions. A comment in `source` marks the line of each.
#[track_caller]
fn assert_threads(all: &[ThreadStack], source: Option<&str>, expected: &[(bool, &[&str])]) {
    let place = |function: &&str| {
        let Some(source) = source else { return format!("`{function}`") };
        let text = fs::read_to_string(format!("{PROGRAMS}/{source}")).unwrap();
        let mark = format!("line of {}", function.rsplit(['.', ':']).next().unwrap());
        let line = text.lines().position(|line| line.ends_with(&mark)).unwrap() + 1;
        format!("`{function}` ({source}:{line})")
    };
    let own = |stack: &ThreadStack| {
        let frames = stack.frames.iter().filter(|frame| !frame.is_runtime);
        (stack.state == ThreadState::WaitsForLock, frames.map(ToString::to_string).collect())
    };
    let mut left: Vec<(bool, Vec<String>)> = all.iter().map(own).collect();
    left.retain(|(waits_for_lock, frames)| *waits_for_lock || !frames.is_empty());
    for (waits_for_lock, functions) in expected {
        let frames: Vec<String> = functions.iter().map(place).collect();
        let found = left.iter().position(|it| it.0 == *waits_for_lock && it.1.starts_with(&frames));
        left.remove(found.unwrap_or_else(|| panic!("no {waits_for_lock} {frames:?} in {left:#?}")));
    }
    assert_eq!(left, []);
}

fn stacks_of(words: &[&str]) -> Vec<ThreadStack> {
    let cluster = deadlocked(words);
    let all = stacks(&cluster.machine, N1);
    survives_wrong_registers(&cluster);
    all
}

/// Any word on a stack may turn up in any register.
fn survives_wrong_registers(cluster: &Cluster) {
    let machine = &cluster.machine;
    let thread = &machine.threads[machine.threads_of(N1).last().unwrap()];
    let (space, tracee) = (&machine.processes[thread.process].code, &thread.tracee);
    let words: [u64; 16] = tracee.memory().words(tracee.registers.rsp).unwrap();
    for word in words.into_iter().chain([0, 1, 1 << 47, u64::MAX]) {
        let real = tracee.registers;
        let wrong = [
            Registers { rip: word, rbp: word, ..real },
            Registers { rsp: word, ..real },
            Registers { fs_base: word, ..real },
        ];
        for registers in wrong {
            assert!(!symbols::own_frame(space, tracee.memory(), &registers).function.is_empty());
        }
    }
}

#[test]
fn a_stripped_go_program_shows_its_goroutines() {
    if !is_installed("go") {
        return;
    }
    let folder = TempDir::new().unwrap();
    let all = stacks_of(&[&build(&folder, "bank", "go build -ldflags=-s", "deadlock.go")]);
    let transfer: (bool, &[&str]) = (true, &["main.take", "main.transfer"]);
    let others: [(bool, &[&str]); 3] =
        [(true, &["main.audit"]), (false, &["main.idle"]), (false, &["main.main"])];
    assert_threads(&all, Some("deadlock.go"), &[&[transfer; 2], &others[..]].concat());
    assert_eq!(all.len(), 5, "the runtime's own goroutines and threads are shown");
    assert_eq!((&*all[0].process, all[0].thread.to_string()), ("bank", "goroutine 1".to_owned()));
    for reason in ["pause", "chan receive"] {
        assert!(all.iter().any(|it| it.state == ThreadState::Waits(reason.to_owned())), "{reason}");
    }
}

#[test]
fn a_cpp_program_shows_what_its_file_knows() {
    if !is_installed("g++") {
        return;
    }
    let folder = TempDir::new().unwrap();
    let program = build(&folder, "bank", "g++ -std=c++17 -O2 -g -gz -pthread", "deadlock.cpp");
    let expected = |transfer| {
        let others: [(bool, &[&str]); 4] = [
            (true, &["bank::audit"]),
            (true, &["bank::record"]),
            (false, &["bank::idle"]),
            (false, &["main"]),
        ];
        [&[(true, transfer); 2], &others[..]].concat()
    };
    let with_inlined = expected(&["bank::take", "bank::transfer"][..]);
    assert_threads(&stacks_of(&[&program]), Some("deadlock.cpp"), &with_inlined);
    run_outside(&["strip", "--strip-debug", &program]);
    assert_threads(&stacks_of(&[&program]), None, &expected(&["bank::transfer"]));
    run_outside(&["strip", &program]);
    let all = stacks_of(&[&program]);
    assert_eq!(all.iter().filter(|it| it.state == ThreadState::WaitsForLock).count(), 4);
    for stack in all {
        let own = stack.frames.iter().find(|frame| !frame.is_runtime).unwrap();
        assert!(own.function.starts_with("bank+0x"), "{own}");
    }
}

#[test]
fn an_optimised_rust_program_shows_its_inlined_functions() {
    let folder = TempDir::new().unwrap();
    let program = build(&folder, "bank", "rustc --edition=2021 -O -g", "deadlock.rs");
    let expected = |transfer| {
        let others: [(bool, &[&str]); 3] = [
            (true, &["deadlock::audit"]),
            (false, &["deadlock::idle"]),
            (false, &["deadlock::main"]),
        ];
        [&[(true, transfer); 2], &others[..]].concat()
    };
    let all = stacks_of(&[&program]);
    assert_threads(
        &all,
        Some("deadlock.rs"),
        &expected(&["deadlock::take", "deadlock::transfer"][..]),
    );
    assert!(all.iter().any(|stack| stack.thread.name == "auditor"));
    run_outside(&["strip", "--strip-debug", &program]);
    assert_threads(&stacks_of(&[&program]), None, &expected(&["deadlock::transfer"]));
}

#[test]
fn java_shows_interpreted_and_compiled_methods() {
    if !is_installed("javac") {
        return;
    }
    let folder = TempDir::new().unwrap();
    let classes = folder.path().to_str().unwrap();
    run_outside(&["javac", "-d", classes, &format!("{PROGRAMS}/Deadlock.java")]);
    let transfer: (bool, &[&str]) = (true, &["Deadlock.take", "Deadlock.transfer"]);
    let others: [(bool, &[&str]); 3] =
        [(true, &["Deadlock.audit"]), (false, &["Deadlock.idle"]), (false, &["Deadlock.main"])];
    // `-Xbatch` waits for the compiler.
    for (mode, rounds) in [("-Xint", "0"), ("-Xbatch", "30000")] {
        let all = stacks_of(&["java", mode, "-cp", classes, "Deadlock", rounds]);
        assert_threads(&all, Some("Deadlock.java"), &[&[transfer; 2], &others[..]].concat());
    }
}

#[test]
fn python_tells_locks_from_queues_and_events() {
    let is_known = "import sys; print((3, 11) <= sys.version_info < (3, 15))";
    if run_outside(&[PYTHON.as_str(), "-c", is_known]) != "True" {
        assert!(std::env::var_os("SPLITBRAIN_ALL_TESTS").is_none(), "Python is not 3.11 to 3.14");
        return;
    }
    let words = [PYTHON.as_str(), "-S", &format!("{PROGRAMS}/deadlock.py")];
    let mut read = deadlocked(&words);
    let all = stacks(&read.machine, N1);
    survives_wrong_registers(&read);
    let transfer: (bool, &[&str]) = (true, &["take", "transfer"]);
    let idle: (bool, &[&str]) = (false, &["idle"]);
    let expected = [
        transfer,
        transfer,
        (true, &["audit"]),
        idle,
        idle,
        (false, &["größe"]),
        (false, &["<module>"]),
    ];
    assert_threads(&all, Some("deadlock.py"), &expected);

    read.run(2000.0);
    let digest = read.machine.digest();
    drop(read);
    let mut unread = deadlocked(&words);
    unread.run(2000.0);
    assert_eq!(digest, unread.machine.digest(), "reading has changed the run");
    drop(unread);
    assert_eq!(stacks(&deadlocked(&words).machine, N1), all);
}

#[test]
fn damaged_files_give_some_name() {
    let folder = TempDir::new().unwrap();
    let mut programs = Vec::new();
    if is_installed("g++") {
        programs.push(build(&folder, "cpp", "g++ -std=c++17 -g1 -pthread", "deadlock.cpp"));
    }
    if is_installed("go") {
        programs.push(build(&folder, "go", "go build -ldflags=-s", "deadlock.go"));
    }
    for program in programs {
        let (cluster, original) = (deadlocked(&[&program]), fs::read(&program).unwrap());
        let machine = &cluster.machine;
        let mut state = 1_u64;
        let mut below = |end: usize| {
            state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            (state >> 33) as usize % end
        };
        for round in 0..30 {
            let mut bytes = original.clone();
            // The headers of the sections are at the start of a Go program, and at the end of others.
            for _ in 0..1 << (round % 12) {
                let at = [below(bytes.len()), below(0x800), bytes.len() - 1 - below(0x800)];
                bytes[at[if below(50) == 0 { 1 + below(2) } else { 0 }]] =
                    [0, 0xff, below(256) as u8][below(3)];
            }
            if round % 10 == 9 {
                bytes.truncate(below(bytes.len()));
            }
            let damaged = tempfile::NamedTempFile::new_in(&folder).unwrap();
            fs::write(&damaged, bytes).unwrap();
            for id in machine.threads_of(N1) {
                let thread = &machine.threads[id];
                let mut space = AddressSpace::default();
                for module in machine.processes[thread.process].code.modules.iter().cloned() {
                    let binary = Binary::open(damaged.path()).filter(|_| module.is_program);
                    space.add(Module { binary: binary.unwrap_or(module.binary), ..module });
                }
                let frames =
                    symbols::frames(&space, thread.tracee.memory(), &thread.tracee.registers);
                assert!(!frames.is_empty() && frames.iter().all(|it| !it.function.is_empty()));
            }
        }
    }
}
