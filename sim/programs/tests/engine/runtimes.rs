//! Programs in each language run in virtual time and repeat exactly, and system calls behave as in
//! the real kernel.

use crate::support::{FOLDER, Hosts, N1, N2, is_installed, python};
use seccompiler::{BpfProgram, SeccompAction, SeccompFilter, TargetArch};
use std::process::Command;

fn run_echo(seed: u64, words: &[&str]) -> (Vec<String>, u64) {
    let mut hosts = Hosts::new(seed);
    hosts.start(N1, words);
    hosts.start(N2, words);
    let lines = hosts.run(40);
    assert!(hosts.machine.warnings().is_empty(), "{:?}", hosts.machine.warnings());
    (lines, hosts.machine.digest())
}

/// The client sleeps for 30 seconds, prints random values, and then the answer with the time.
fn check_echo(words: &[&str]) {
    let first = run_echo(1, words);
    let (random, answer) = (&first.0[0], &first.0[first.0.len() - 1]);
    assert!(random.starts_with("random") && answer == "answer HELLO 1767225630", "{:#?}", first.0);
    assert_eq!(first, run_echo(1, words));
    assert_ne!(*random, run_echo(2, words).0[0]);
}

fn check_script(interpreter: &str, file: &str) {
    check_echo(&[interpreter, &format!("{FOLDER}/runtimes/{file}")]);
}

/// Builds a program. Returns the path that `OUT` in the command stands for.
pub(crate) fn build(name: &str, words: &[&str]) -> String {
    let out = format!("{}/{name}", env!("CARGO_TARGET_TMPDIR"));
    let arguments = words[1..].iter().map(|word| word.replace("OUT", &out));
    let built =
        Command::new(words[0]).args(arguments).current_dir(format!("{FOLDER}/runtimes")).status();
    assert!(built.unwrap().success());
    out
}

#[test]
fn python_repeats() {
    check_script(&python(), "echo.py");
}

#[test]
fn ruby_node_and_erlang_repeat() {
    for (interpreter, file) in [("ruby", "echo.rb"), ("node", "echo.js"), ("escript", "echo.erl")] {
        if is_installed(interpreter) {
            check_script(interpreter, file);
        }
    }
}

#[test]
fn go_repeats() {
    if is_installed("go") {
        check_echo(&[&build("echo-go", &["go", "build", "-o", "OUT", "echo.go"])]);
    }
}

#[test]
fn java_repeats() {
    if is_installed("javac") {
        check_echo(&[
            "java",
            "-cp",
            &build("echo-java", &["javac", "-d", "OUT", "Echo.java"]),
            "Echo",
        ]);
    }
}

#[test]
fn c_plus_plus_repeats() {
    if is_installed("g++") {
        check_echo(&[&build("echo-cc", &["g++", "-pthread", "-o", "OUT", "echo.cc"])]);
    }
}

#[test]
fn random_numbers_of_the_processor_repeat() {
    if !is_installed("cc") || !is_x86_feature_detected!("rdseed") {
        return;
    }
    let program = build("random", &["cc", "-s", "-o", "OUT", "random.c"]);
    let fixed = build("random-static", &["cc", "-static", "-o", "OUT", "random.c"]);
    let library = build("random.so", &["cc", "-shared", "-fPIC", "-o", "OUT", "random.c"]);
    let load = format!("import ctypes; ctypes.CDLL('{library}').main()");
    for words in [&[&*program][..], &[&fixed], &[&python(), "-S", "-c", &load]] {
        let (first, other) = (run_echo(1, words), run_echo(2, words));
        assert_eq!(first.0[1], "fixed 1 0 ffffffffffff 90f0c70f90 c7", "{words:?}");
        assert_eq!(first, run_echo(1, words));
        let mut pairs = first.0[0].split(' ').zip(other.0[0].split(' ')).skip(1);
        assert!(pairs.all(|(one, other)| one != other), "{first:?}, {other:?}");
    }
}

/// Docker's default profile refuses these calls, among others. The programs print addresses.
#[test]
fn programs_repeat_with_the_restrictions_of_docker() {
    let refused =
        [libc::SYS_personality, libc::SYS_pidfd_getfd, libc::SYS_unshare, libc::SYS_mount];
    let rules = refused.map(|call| (call, Vec::new())).into();
    let refusal = SeccompAction::Errno(libc::EPERM as u32);
    let filter = SeccompFilter::new(rules, SeccompAction::Allow, refusal, TargetArch::x86_64);
    let filter: BpfProgram = filter.unwrap().try_into().unwrap();
    // A filter stays with its thread, so it needs a thread of its own.
    std::thread::scope(|scope| {
        scope.spawn(|| {
            seccompiler::apply_filter(&filter).unwrap();
            check_script(&python(), "echo.py");
            if is_installed("g++") {
                check_echo(&[&build("echo-docker", &["g++", "-pthread", "-o", "OUT", "echo.cc"])]);
            }
            if is_installed("javac") {
                let classes = build("echo-docker-java", &["javac", "-d", "OUT", "Echo.java"]);
                check_echo(&["java", "-cp", &classes, "Echo"]);
            }
        });
    });
}

fn assert_prints_the_same_as_on_linux(words: &[&str]) {
    let real = Command::new(words[0]).args(&words[1..]).output().unwrap();
    assert!(real.status.success(), "{}", String::from_utf8_lossy(&real.stderr));
    let mut hosts = Hosts::new(0);
    hosts.start(N1, words);
    let simulated = hosts.run(60);
    for (index, expected) in String::from_utf8(real.stdout).unwrap().lines().enumerate() {
        assert_eq!(simulated.get(index).map(String::as_str), Some(expected), "{simulated:#?}");
    }
    assert_eq!(simulated.last().unwrap(), "done");
}

#[test]
fn system_calls_have_the_results_of_the_real_kernel() {
    assert_prints_the_same_as_on_linux(&[&python(), &format!("{FOLDER}/calls.py")]);
}

#[test]
fn terminals_behave_as_in_the_real_kernel() {
    assert_prints_the_same_as_on_linux(&[&python(), &format!("{FOLDER}/terminals.py")]);
}

#[test]
fn splices_behave_as_in_the_real_kernel() {
    assert_prints_the_same_as_on_linux(&[&python(), &format!("{FOLDER}/splices.py")]);
}

#[test]
fn inotify_reports_the_events_of_the_real_kernel() {
    assert_prints_the_same_as_on_linux(&[&python(), &format!("{FOLDER}/watches.py")]);
}

#[test]
fn locks_pipes_and_timers_behave_as_in_the_real_kernel() {
    if is_installed("cc") {
        let program = build("waits", &["cc", "-pthread", "-o", "OUT", "../waits.c"]);
        assert_prints_the_same_as_on_linux(&[&program]);
    }
}

#[test]
fn processes_and_signals_behave_as_in_the_real_kernel() {
    if is_installed("cc") {
        let program = build("processes", &["cc", "-pthread", "-o", "OUT", "../processes.c"]);
        assert_prints_the_same_as_on_linux(&[&program]);
    }
}

#[test]
fn the_seed_decides_races_between_threads() {
    let code = "import threading\ngo, order = threading.Event(), []\n\
        threads = [threading.Thread(target=lambda n=n: (go.wait(), order.append(n))) for n in range(5)]\n\
        [thread.start() for thread in threads]; time.sleep(1); go.set(); time.sleep(1); print(order)";
    let order = |seed| {
        let mut hosts = Hosts::new(seed);
        hosts.python(N1, code);
        hosts.run(3)
    };
    assert_eq!(order(0), order(0));
    assert!((1..6).any(|seed| order(seed) != order(0)));
}

#[test]
fn timers_follow_the_clocks_of_their_host() {
    let mut hosts = Hosts::new(0);
    let code = "start = time.time(); time.sleep(10); print(socket.gethostname(), round(time.time() - start))";
    hosts.python(N1, code);
    hosts.python(N2, code);
    hosts.run(2);
    let now = hosts.machine.now();
    hosts.machine.change_clock(N1, |clock| clock.drift(1_000_000, now));
    hosts.machine.change_clock(N2, |clock| clock.jump(-3_600_000_000_000));
    assert_eq!(hosts.run(5), ["n1 10"]);
    assert_eq!(hosts.run(5), ["n2 -3590"]);
}
