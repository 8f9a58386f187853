//! The processes of nodes: their start, their clock, their pipes and their end.

use super::{Run, example, has_python, maelstrom, node, script, splitbrain};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

/// The code of a node that answers each request.
const ANSWER: &str = "m = json.loads(line); b = m['body']; \
    r = {'type': b['type'] + '_ok', 'in_reply_to': b['msg_id'], 'echo': b.get('echo')}; \
    print(json.dumps({'src': m['dest'], 'dest': m['src'], 'body': r}), flush=True)";

/// Writes a node that first starts a child process with `subprocess`, and then answers requests.
fn node_with_child(folder: &Path, start: &str) -> PathBuf {
    let program = node(folder, ANSWER);
    let text = fs::read_to_string(&program).unwrap();
    let import = "import sys, json\n";
    assert!(text.contains(import), "{text}");
    fs::write(&program, text.replace(import, &format!("import sys, json, subprocess\n{start}\n")))
        .unwrap();
    program
}

/// Returns whether a process with this argument is running.
fn is_running(argument: &str) -> bool {
    fs::read_dir("/proc").unwrap().flatten().any(|process| {
        let command = fs::read(process.path().join("cmdline")).unwrap_or_default();
        String::from_utf8_lossy(&command).contains(argument)
    })
}

fn wait_until(what: &str, is_done: impl Fn() -> bool) {
    for _ in 0..600 {
        if is_done() {
            return;
        }
        #[expect(clippy::disallowed_methods, reason = "waits for a process, outside of any run")]
        std::thread::sleep(std::time::Duration::from_millis(50));
    }
    panic!("{what}: this did not happen within 30 s");
}

/// The test starts a script, and the script starts the program. If the test is killed, the system
/// ends only the script. Then the guard of the test must end the program.
#[test]
fn the_processes_of_a_script_end_with_a_killed_test() {
    if !has_python() {
        return;
    }
    let folder = tempfile::tempdir().unwrap();
    let sleep = "python3 -c 'import time; time.sleep(1000)' --child-of-a-script";
    let script = script(folder.path(), &format!("#!/bin/sh\n{sleep} &\nwait\n"));
    let mut test = splitbrain()
        .args(["maelstrom", "test", "-w", "echo", "--clock", "real", "--bin"])
        .arg(&script)
        .current_dir(folder.path())
        .stdout(std::process::Stdio::null())
        .spawn()
        .unwrap();
    wait_until("the script starts its program", || is_running("--child-of-a-script"));
    test.kill().unwrap();
    test.wait().unwrap();
    wait_until("the program ends", || !is_running("--child-of-a-script"));
}

/// The random numbers of a node follow the seed, but differ between nodes, processes and restarts.
#[test]
fn the_seed_determines_random_numbers() {
    if !has_python() {
        return;
    }
    let folder = tempfile::tempdir().unwrap();
    let program = node(
        folder.path(),
        "import os, random, uuid; m = json.loads(line); b = m['body']; out, into = os.pipe(); \
         os.fork() or (os.write(into, os.urandom(4)), os._exit(0)); os.wait(); \
         file = open('/dev/urandom', 'rb', 0); \
         id = f'{uuid.uuid4()} {random.random()} {file.read(4).hex()} {os.read(out, 4).hex()}'; \
         [os.close(end) for end in (out, into)]; \
         r = {'type': b['type'] + '_ok', 'in_reply_to': b['msg_id'], 'id': id}; \
         print(json.dumps({'src': m['dest'], 'dest': m['src'], 'body': r}), flush=True)",
    );
    let flags = "-w unique-ids --clock virtual --node-count 3 --time-limit 4 --rate 20 --nemesis kill --nemesis-interval 1";
    let [first, same, other] =
        [0, 0, 2].map(|seed| maelstrom("test", &program, &format!("{flags} --seed {seed}")));
    assert_eq!(first.status, 0, "{}", first.output);
    assert_eq!(first.file("history.edn"), same.file("history.edn"));
    assert_ne!(first.file("history.edn"), other.file("history.edn"));
}

/// The child leaves the process group of its node.
#[test]
fn daemons_and_files_of_nodes_do_not_remain() {
    if !has_python() {
        return;
    }
    let folder = tempfile::tempdir().unwrap();
    let program = node_with_child(
        folder.path(),
        "subprocess.Popen([sys.executable, '-c', 'import time; time.sleep(10**6)', '--daemon-of-a-node'], \
         start_new_session=True, stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL)",
    );
    let files = tempfile::tempdir().unwrap();
    let count_files = || fs::read_dir(files.path()).unwrap().count();
    let start = |clock, time_limit| {
        splitbrain()
            .args(["maelstrom", "test", "-w", "echo", "--node-count", "1", "--clock", clock])
            .args(["--time-limit", time_limit, "--bin"])
            .arg(&program)
            .env("SPLITBRAIN_TMPDIR", files.path())
            .current_dir(folder.path())
            .stdout(std::process::Stdio::null())
            .spawn()
            .unwrap()
    };
    for (clock, folders) in [("virtual", 1), ("real", 0)] {
        let mut test = start(clock, "1000000");
        wait_until("the node starts", || is_running("--daemon-of-a-node"));
        test.kill().unwrap();
        test.wait().unwrap();
        wait_until("the daemon ends", || !is_running("--daemon-of-a-node"));
        // The next test removes the files of the killed one.
        assert_eq!(count_files(), folders);
        assert!(start(clock, "1").wait().unwrap().success());
        assert!(!is_running("--daemon-of-a-node"));
        assert_eq!(count_files(), 0);
    }
}

/// Runs `counting.py` in real time. Its IDs show the order of the messages.
fn count_in_real_time(flags: &str) -> Run {
    let program = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/maelstrom/counting.py");
    let common = "-w unique-ids --clock real --node-count 3 --latency-dist exponential";
    maelstrom("test", &program, &format!("{common} {flags}"))
}

#[test]
fn a_replay_in_real_time_repeats_the_order_of_messages() {
    if !has_python() {
        return;
    }
    let flags = "--time-limit 2 --rate 100 --latency 10";
    let first = count_in_real_time(flags);
    let recorded = first.folder.path().join("store/latest");
    let replay = count_in_real_time(&format!("{flags} --replay {}", recorded.display()));
    assert!(first.ids().len() > 50, "{}", first.output);
    assert_eq!(first.ids(), replay.ids());
}

#[test]
fn the_order_of_messages_of_a_release_is_repeated() {
    if !has_python() {
        return;
    }
    let recorded = Path::new(env!("CARGO_MANIFEST_DIR")).join("../tests/released/529eeecc");
    let flags = format!("--time-limit 0.3 --rate 50 --latency 30 --replay {}", recorded.display());
    let expected = "n0-10 n0-17 n0-19 n0-4 n0-9 n1-10 n1-14 n1-15 n1-16 n1-18 n1-19 n1-2 n1-20 n1-3 n1-7 n2-12 n2-14 n2-19 n2-2 n2-4 n2-6 n2-9";
    assert_eq!(count_in_real_time(&flags).ids().join(" "), expected);
}

#[test]
fn nodes_run_in_real_time_and_no_process_remains() {
    if !has_python() {
        return;
    }
    let flags = "-w broadcast --clock real --time-limit 1 --rate 20 --node-count 3 -- --marker-of-this-test";
    let run = maelstrom("test", &example("broadcast.py"), flags);
    assert_eq!(run.status, 0, "{}", run.output);
    assert!(run.output.contains(" real seconds in "), "{}", run.output);
    assert!(!is_running("--marker-of-this-test"));
}

#[test]
fn a_timer_ends_after_its_deadline() {
    if !has_python() {
        return;
    }
    let folder = tempfile::tempdir().unwrap();
    let program = node(
        folder.path(),
        "import time; until = time.monotonic_ns() + 5_000_000; time.sleep(0.005); \
         time.monotonic_ns() > until or sys.exit('early'); \
         m = json.loads(line); b = m['body']; r = {'type': b['type'] + '_ok', 'in_reply_to': b['msg_id'], 'echo': b.get('echo')}; \
         print(json.dumps({'src': m['dest'], 'dest': m['src'], 'body': r}), flush=True)",
    );
    let run = maelstrom("test", &program, "-w echo --clock virtual --time-limit 2 --node-count 1");
    assert_eq!(run.status, 0, "{}", run.output);
}

/// Java and other languages seed their random numbers with the time at the start of the program.
/// Nodes that start at the same time would draw the same numbers.
#[test]
fn nodes_do_not_start_at_the_same_time() {
    if !has_python() {
        return;
    }
    let folder = tempfile::tempdir().unwrap();
    let program = node(folder.path(), "");
    let text = "#!/usr/bin/env python3\nimport json, random, sys, time\n\
                draw = random.Random(time.monotonic_ns() // 1000)\n\
                for line in sys.stdin:\n    \
                m = json.loads(line); b = m['body']\n    \
                r = {'type': b['type'] + '_ok', 'in_reply_to': b['msg_id'], 'id': draw.getrandbits(64)}\n    \
                print(json.dumps({'src': m['dest'], 'dest': m['src'], 'body': r}), flush=True)\n";
    fs::write(&program, text).unwrap();
    let flags = "-w unique-ids --clock virtual --time-limit 2 --rate 50";
    let run = maelstrom("test", &program, flags);
    assert_eq!(run.status, 0, "{}", run.output);
}

/// The first two nodes ask for input in a loop, without waiting. The loop of the third makes no
/// system calls, so its other thread can only run in real time.
#[test]
fn nodes_in_busy_loops_are_tested() {
    if !has_python() {
        return;
    }
    let folder = tempfile::tempdir().unwrap();
    for (wait, expected) in [
        ("while not select.select([0], [], [], 0)[0]: pass", " virtual seconds in "),
        ("while not has_input(): pass", " virtual seconds in "),
        ("wait_in_thread()", " virtual seconds in "),
        ("wait_in_thread(hash_until_free)", ": the test runs in real time"),
    ] {
        let answer = "m = json.loads(sys.stdin.readline()); b = m['body']; \
                      r = {'type': b['type'] + '_ok', 'in_reply_to': b['msg_id'], 'echo': b.get('echo')}; \
                      print(json.dumps({'src': m['dest'], 'dest': m['src'], 'body': r}), flush=True)";
        let has_input = "def has_input():\n    \
                         return fcntl.ioctl(0, termios.FIONREAD, bytes(4)) != bytes(4)\n\
                         def hash_until_free(lock, x=1):\n    \
                         while ctypes.PyDLL(None).pthread_spin_trylock(lock): x = (x * 48271) % 2147483647\n\
                         def wait_in_thread(take=None):\n    \
                         ready = ctypes.c_int(); libc = ctypes.CDLL(None)\n    \
                         libc.pthread_spin_init(ctypes.byref(ready), 0); libc.pthread_spin_lock(ctypes.byref(ready))\n    \
                         wait = lambda: (select.select([0], [], []), libc.pthread_spin_unlock(ctypes.byref(ready)))\n    \
                         threading.Thread(target=wait).start(); (take or libc.pthread_spin_lock)(ctypes.byref(ready))";
        let program = node(folder.path(), "");
        let text = format!(
            "#!/usr/bin/env python3\nimport ctypes, fcntl, json, select, sys, termios, threading\n{has_input}\n\
             while True:\n    {wait}\n    {answer}\n"
        );
        fs::write(&program, text).unwrap();
        let run = maelstrom("test", &program, "-w echo --time-limit 1 --node-count 1");
        assert_eq!(run.status, 0, "{}", run.output);
        assert!(run.output.contains(expected), "{expected}: {}", run.output);
    }
}

#[test]
fn an_ended_child_of_a_node_does_not_prevent_virtual_time() {
    if !has_python() {
        return;
    }
    let folder = tempfile::tempdir().unwrap();
    // The node never waits for its child, so the system keeps the process ID of the child.
    let program = node_with_child(folder.path(), "child = subprocess.Popen(['true'])");
    let run = maelstrom("test", &program, "-w echo --time-limit 1 --node-count 1");
    assert_eq!(run.status, 0, "{}", run.output);
    assert!(!run.output.contains("real time"), "{}", run.output);
}

/// Runs the command where `ptrace` fails, as in some containers.
#[test]
fn nodes_keep_the_real_clock_if_tracing_is_forbidden() {
    if !has_python() {
        return;
    }
    // The instructions of the filter: load the number of the call, compare it with that of
    // `ptrace`, return EPERM, allow the call.
    let forbid = "import ctypes, os, struct, sys\n\
        code = struct.pack('HBBI' * 4, 0x20, 0, 0, 0, 0x15, 0, 1, 101, 6, 0, 0, 0x50001, 6, 0, 0, 0x7fff0000)\n\
        code = ctypes.create_string_buffer(code)\n\
        prctl = ctypes.CDLL(None).prctl\n\
        assert prctl(38, 1, 0, 0, 0) == 0\n\
        assert prctl(22, 2, struct.pack('HP', 4, ctypes.addressof(code))) == 0\n\
        os.execv(sys.argv[1], sys.argv[1:])";
    let folder = tempfile::tempdir().unwrap();
    let program = node(folder.path(), ANSWER);
    for (clock, status, expected) in
        [("auto", 0, "the test runs in real time"), ("virtual", 254, "--clock virtual: ")]
    {
        let output = Command::new("python3")
            .args(["-c", forbid, env!("CARGO_BIN_EXE_splitbrain"), "maelstrom", "test"])
            .args(["-w", "echo", "--time-limit", "0.5", "--node-count", "1", "--clock", clock])
            .arg("--bin")
            .arg(&program)
            .current_dir(folder.path())
            .output()
            .unwrap();
        let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert_eq!(output.status.code(), Some(status), "{text}");
        assert!(text.contains(expected) && text.contains("forbids `ptrace`"), "{text}");
    }
}

#[test]
fn no_message_reaches_a_node_before_it_has_handled_init() {
    if !has_python() {
        return;
    }
    let program = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/maelstrom/handshake.py");
    let faults = "--nemesis kill,pause --nemesis-interval 0.3";
    for flags in [
        format!("{faults} -- sleep"),
        format!("{faults} -- ask impatient"),
        format!("{faults} --clock real -- sleep"),
        // These nodes cannot answer `init` without messages.
        "-- ask".to_owned(),
        "-- listen".to_owned(),
    ] {
        let common = "-w unique-ids --node-count 3 --concurrency 20n --time-limit 2 --rate 50";
        let run = maelstrom("test", &program, &format!("{common} --shrink 0 {flags}"));
        assert_eq!(run.status, 0, "{flags}: {}", run.output);
    }
}

/// Each ID is the number of IDs in a file of the node. The node writes its answer in two parts, so
/// kills interrupt some lines.
#[test]
fn each_node_has_its_own_tmp_which_survives_kills() {
    if !has_python() {
        return;
    }
    let folder = tempfile::tempdir().unwrap();
    let program = node(
        folder.path(),
        "import os, time; m = json.loads(line); b = m['body']; \
         file = open('/tmp/ids-of-a-node', 'ab', 0); file.write(m['dest'].encode()); \
         assert set(open(file.name).read()) == set(m['dest']); \
         r = {'type': b['type'] + '_ok', 'in_reply_to': b['msg_id'], 'id': [m['dest'], file.tell()]}; \
         text = json.dumps({'src': m['dest'], 'dest': m['src'], 'body': r}); \
         print(text[:9], end='', flush=True); time.sleep(0.05); print(text[9:], flush=True); \
         open('shared', 'w')",
    );
    let flags = "-w unique-ids --node-count 2 --concurrency 20n --time-limit 3 --rate 50 --shrink 0 \
                 --nemesis kill --nemesis-interval 0.5";
    let run = maelstrom("test", &program, flags);
    assert_eq!(run.status, 0, "{}", run.output);
    assert!(!Path::new("/tmp/ids-of-a-node").exists());
    assert!(run.output.contains("shared, a real file that all nodes"), "{}", run.output);
}

#[test]
fn nodes_that_misuse_their_pipes_are_reported() {
    if !has_python() {
        return;
    }
    let folder = tempfile::tempdir().unwrap();
    let send = "print(json.dumps({'src': 'n0', 'dest': 'n0', 'body': 'x' * 10**5}), flush=True)";
    for (code, expected) in [
        (format!("{send}; import time; time.sleep(100)"), "n0 does not read its input"),
        ("print('x' * (17 << 20), flush=True)".to_owned(), "a line of more than 16 MiB"),
        ("[print('x' * (1 << 20)) for _ in iter(int, 1)]".to_owned(), "n0 prints without end"),
    ] {
        let program =
            node(folder.path(), &format!("{ANSWER}; b['type'] == 'init' and exec({code:?})"));
        let run = maelstrom("test", &program, "-w echo --node-count 1 --time-limit 20 --shrink 0");
        assert_eq!(run.status, 1, "{}", run.output);
        assert!(run.output.contains(expected), "{expected}: {}", run.output);
    }
}

#[test]
fn a_missing_interpreter_is_reported() {
    let folder = tempfile::tempdir().unwrap();
    let program = script(folder.path(), "#!/no/such/interpreter\n");
    let run = maelstrom("test", &program, "-w echo --node-count 2");
    assert_eq!(run.status, 1, "{}", run.output);
    assert!(run.output.contains("n0, n1 cannot be started: the interpreter"), "{}", run.output);
}
