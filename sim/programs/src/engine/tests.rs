//! Tests observed probes. The engine is private, so these tests cannot be in the folder `tests`.

use super::observer::TEXTS_MAX;
use super::*;
use splitbrain::system::HostEvent;
use splitbrain::world::Unsynced;

/// Both servers run this. n2 sends to n1.
const SERVER: &str = r#"
import os, socket, sys, time
os.chdir("/splitbrain/data")
if sys.argv[1] == "n1":
    link, _ = socket.create_server(("", 7000)).accept()
    time.sleep(1)
    print(time.ctime(), "org.example.store.Leader", os.urandom(8).hex(), "leads\n\tat a stack trace")
    print('{"level":"info","msg":"saves %d keys","peer":"any"}' % os.getpid())
    file = os.open("state-%d.tmp" % os.getpid(), os.O_WRONLY | os.O_CREAT)
    os.write(file, b"old")
    time.sleep(1)
    os.rename("state-%d.tmp" % os.getpid(), "state")
    os.write(file, b"new")
    os.fsync(file)
    os.fsync(os.open(".", os.O_RDONLY))
    os.rename("state", "state.old.koJuke")
    os.remove("state.old.koJuke")
else:
    time.sleep(0.5)
    link = socket.create_connection(("10.0.0.1", 7000))
    link.send(b"VOTE %d\n" % os.getpid())
    link.send(bytes(100))
    link.close()
time.sleep(99)
"#;

const END: Time = Time::from_secs(4);

fn supervisor(seed: u64, code: &str) -> Supervisor {
    // Version managers put a slow script in the `PATH`.
    let mut python = std::process::Command::new("python3");
    let python = python.args(["-c", "import sys; print(sys.executable)"]).output().unwrap().stdout;
    let python = String::from_utf8(python).unwrap();
    let setup = Setup {
        is_copied: false,
        cores: std::collections::BTreeMap::new(),
        seed: Seed(seed),
        servers: 2,
        names: vec!["n1".to_owned(), "n2".to_owned()],
        world: WorldConfig::default(),
        file_system: splitbrain::volume::FileSystem::Ext4,
        disk_bytes: None,
        date_s: 1_767_225_600,
        harness_host: None,
        testers: Vec::new(),
        containers: [].into(),
        addresses: vec![vec![[10, 0, 0, 1].into()], vec![[10, 0, 0, 2].into()]],
        watched_texts: Vec::new(),
        separated: [].into(),
        volumes: Vec::new(),
        users: [].into(),
        memory_bytes: [].into(),
        recorded: None,
    };
    let mut engine = Supervisor::new(&Settings::default(), &setup).unwrap();
    for host in (0..2).map(NodeId::from_index) {
        let text = format!("{} -S /splitbrain/data/server.py {host}", python.trim());
        engine.create_file(host, "/splitbrain/data/server.py", code).unwrap();
        engine.start(host, &Command { text, is_observed: true, ..Command::default() }).unwrap();
    }
    engine
}

/// Runs until the engine has something to report, and then to the end of that instant.
fn step(engine: &mut Supervisor) {
    engine.run_until(END);
    while let events @ [_, ..] = &*engine.take_events() {
        assert!(events.iter().all(|event| matches!(event, HostEvent::Line { .. })), "{events:?}");
        engine.run_until(engine.now());
    }
}

/// Runs until the end, or until the engine returns with the probe `last`.
fn observe(engine: &mut Supervisor, last: &str) -> Vec<String> {
    engine.observe_probes(true);
    let mut probes = Vec::new();
    while engine.now() < END && !probes.iter().any(|probe| probe == last) {
        step(engine);
        let reached = engine.take_probes();
        probes.extend(reached.iter().map(|(text, node)| format!("{node} {text}")));
    }
    probes
}

#[test]
fn all_seeds_have_the_same_texts_and_observing_does_not_change_a_run() {
    for seed in 0..2 {
        let mut engine = supervisor(seed, SERVER);
        let expected = [
            "n1 connection accepted: port 7000",
            "n2 sent: VOTE",
            "n2 sent: 64 to 255 bytes, port 7000",
            "n2 connection closed: port 7000",
            "n1 log: Leader * leads",
            "n1 log: saves * keys",
            "n1 write without fsync: state-*.tmp",
            "n1 rename: state-*.tmp to state",
            "n1 fsync starts: state",
            "n1 fsync ends: state",
            "n1 fsync starts: {data}",
            "n1 fsync ends: {data}",
            "n1 rename: state to state.old.*",
            "n1 removal: state.old.*",
        ];
        assert_eq!(observe(&mut engine, ""), expected);
        let observed = (engine.digest(), engine.stats());
        drop(engine);

        let mut engine = supervisor(seed, SERVER);
        while engine.now() < END {
            step(&mut engine);
        }
        assert_eq!((engine.now(), engine.take_probes()), (END, Vec::new()));
        assert_eq!((engine.digest(), engine.stats()), observed);
    }
}

#[test]
fn the_engine_returns_while_the_sync_is_in_progress() {
    let n1 = NodeId::from_index(0);
    for (probe, is_lost) in [("n1 fsync starts: state", true), ("n1 fsync ends: state", false)] {
        let mut engine = supervisor(0, SERVER);
        observe(&mut engine, probe);
        engine.stop(n1, Some(Unsynced::Lost));
        assert_eq!(engine.stats().records_lost > 0, is_lost, "{probe}");
    }
}

#[test]
fn a_log_with_too_many_texts_causes_a_warning_and_hides_no_other_probes() {
    let code = "import itertools, os, time
for letters in itertools.product('ghijklmnopq', repeat=3): os.write(1, ''.join(letters).encode() + b'\\n')
os.sync()
time.sleep(99)";
    let mut engine = supervisor(0, code);
    let probes = observe(&mut engine, "");
    assert_eq!(probes.iter().filter(|probe| probe.starts_with("n1 log: ")).count(), TEXTS_MAX);
    assert!(probes.contains(&"n1 fsync ends: {data}".to_owned()));
    let warnings = engine.warnings();
    assert!(warnings.iter().any(|text| text.contains("1000 different probes `log:`")));
}
