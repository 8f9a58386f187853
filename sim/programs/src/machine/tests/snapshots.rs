//! Copies of a machine continue like the original.

use super::{Cluster, N1, N2, PROGRAMS, PYTHON, Snapshot, is_installed, run_outside};
use splitbrain::world::Unsynced;
use std::time::Duration;

/// The programs of a chain are busy for about this long.
const BUSY: Duration = Duration::from_secs(10);

/// Runs a test without copies, and in a chain of copies of copies. `SPLITBRAIN_COPIES` sets its length.
fn survives_chain(test: impl Fn(&mut Cluster) -> Vec<String>) -> Vec<String> {
    let copies = std::env::var("SPLITBRAIN_COPIES").map_or(12, |text| text.parse().unwrap());
    let mut plain = Cluster::new(1);
    let expected = (test(&mut plain), plain.machine.digest());
    drop(plain);
    let copy_every = BUSY / 2 / copies as u32;
    let mut chain = Cluster { copies_left: copies, copy_every, ..Cluster::new(1) };
    assert_eq!((test(&mut chain), chain.machine.digest()), expected);
    assert_eq!(chain.copies_left, 0, "{:?}", chain.refusal);
    expected.0
}

fn ticks_survive_chain(words: &[&str]) {
    let lines = survives_chain(|cluster| {
        let program = cluster.start(N1, words);
        cluster.finish(program)
    });
    assert_eq!(lines.len(), 100, "{lines:#?}");
}

#[test]
fn a_chain_of_copies_of_go_repeats() {
    if is_installed("go") {
        let folder = tempfile::tempdir().unwrap();
        let program = format!("{}/ticks", folder.path().display());
        run_outside(&["go", "build", "-o", &program, &format!("{PROGRAMS}/ticks.go")]);
        ticks_survive_chain(&[&program]);
    }
}

#[test]
fn a_chain_of_copies_of_java_repeats() {
    if is_installed("javac") {
        let folder = tempfile::tempdir().unwrap();
        let classes = folder.path().to_str().unwrap();
        run_outside(&["javac", "-d", classes, &format!("{PROGRAMS}/Ticks.java")]);
        ticks_survive_chain(&["java", "-Xmx16m", "-cp", classes, "Ticks"]);
    }
}

#[test]
fn a_chain_of_copies_of_node_repeats() {
    let code = "(async () => { for (let tick = 0; tick < 100; tick++) {
        await new Promise(done => setTimeout(done, 100));
        await fs.promises.appendFile('ticks', Buffer.alloc(100, tick));
        console.log(new Array(1 << 15).fill(Math.random())[tick], process.hrtime.bigint()) } })()";
    if is_installed("node") {
        ticks_survive_chain(&["node", "-e", code]);
    }
}

#[test]
fn a_chain_of_copies_of_erlang_repeats() {
    let code = "Main = self(), [begin
        spawn(fun() -> timer:sleep(100), Main ! rand:uniform() end),
        file:write_file(\"ticks\", <<Tick>>, [append, sync]),
        receive Number -> io:format(\"~p ~p~n\", [Number, os:system_time()]) end
        end || Tick <- lists:seq(1, 100)], halt().";
    if is_installed("erl") {
        ticks_survive_chain(&["erl", "-noshell", "-eval", code]);
    }
}

#[test]
fn a_chain_of_copies_of_postgresql_repeats_with_a_loss_of_power() {
    if !is_installed("initdb") {
        return;
    }
    let lines = survives_chain(|cluster| {
        let copies = std::mem::take(&mut cluster.copies_left);
        cluster.shell(
            N2,
            "initdb --no-sync -D pg -U app && echo 'host all all all trust' >> pg/pg_hba.conf",
        );
        cluster.machine.sync_disk(N2);
        cluster.copies_left = copies;
        let serve = "exec postgres -D pg -h '*' -k /tmp";
        cluster.start_shell(N2, serve);
        let psql = "psql -h n2 -U app -Atq postgres";
        let inserts = "yes 'insert into ticks select random() from pg_sleep(0.1);' | head -n 99";
        let script = format!("sleep 1; (echo 'create table ticks (n float);'; {inserts}) | {psql}");
        cluster.start_shell(N1, &script);
        cluster.run(4.0);
        cluster.machine.power_off(N2, Unsynced::Lost);
        cluster.start_shell(N2, serve);
        cluster.shell(N1, &format!("sleep 5; {psql} -c 'select count(*) > 20, sum(n) from ticks'"))
    });
    assert!(lines[0].starts_with("t|"), "{lines:?}");
}

#[test]
fn a_copy_has_the_state_that_fork_leaves_out_and_shares_none() {
    let mut cluster = Cluster::new(1);
    let program = cluster.start(N1, &[&PYTHON, "-S", &format!("{PROGRAMS}/state.py")]);
    cluster.run(1.5);
    let mut snapshot = Snapshot::take(&mut cluster.machine, u64::MAX).unwrap();
    let original = (cluster.finish(program), cluster.machine.digest());
    let expected = [
        "rounding True",
        "positions b'23' b'45' b'01'",
        "links X123456789 2",
        "sparse 1073741824 b'end'",
        "removed b'old' new /splitbrain/data/folder/removed (deleted)",
        "unnamed b'sealed' 4",
        "locks True True",
        "fifo b'queued' 10 /splitbrain/data/folder",
        "memory b'child' b'shared' b'm' b'p' b'm' b'hidden'",
        "code /splitbrain/data/folder/sleep 6422626",
        "signal",
    ];
    assert_eq!(
        original.0.get(..expected.len()),
        Some(&expected.map(String::from)[..]),
        "{original:#?}"
    );
    assert!(snapshot.bytes < 40 << 20, "holes must stay holes: {}", snapshot.bytes);
    for copies_left in [0, 3] {
        cluster = Cluster { machine: snapshot.restore().unwrap(), copies_left, ..Cluster::new(1) };
        assert_eq!((cluster.finish(program), cluster.machine.digest()), original);
    }
}

#[test]
fn a_machine_that_cannot_be_copied_says_why_and_goes_on() {
    let real = tempfile::tempdir().unwrap();
    let passes_file = "a, b = socket.socketpair(); socket.send_fds(a, [b'x'], [os.open('.', 0)])";
    let cases = [
        (format!("open('{}/log', 'w')", real.path().display()), "changed a real file"),
        ("import fcntl; f = open('/bin/sh'); fcntl.flock(f, fcntl.LOCK_SH)".into(), "locked"),
        ("os.mkdir('gone'); os.chdir('gone'); os.rmdir('../gone')".into(), "working folder"),
        (passes_file.into(), "descriptor is on its way"),
        ("open('large', 'w').write('x' * (32 << 20))".into(), "too large"),
    ];
    for (code, reason) in cases {
        let mut cluster = Cluster::new(1);
        let program = cluster.start_python(N1, &format!("{code}\ntime.sleep(2); print('done')"));
        cluster.run(1.0);
        let error = Snapshot::take(&mut cluster.machine, 24 << 20).err().expect(reason).to_string();
        assert!(error.contains(reason), "{error}");
        assert_eq!(cluster.finish(program), ["done"]);
    }
}

#[test]
fn a_lack_of_memory_after_a_snapshot_makes_the_run_unreliable() {
    let mut cluster = Cluster::new(1);
    cluster.machine.set_memory_limit(N1, 40 << 20);
    cluster.start_python(
        N1,
        "a = b'x' * (20 << 20); time.sleep(2); b = b'x' * (20 << 20); time.sleep(9)",
    );
    cluster.run(1.0);
    let _snapshot = Snapshot::take(&mut cluster.machine, u64::MAX).unwrap();
    cluster.run(0.5);
    assert!(!cluster.machine.copying.is_unreliable);
    cluster.run(2.0);
    assert!(cluster.machine.copying.is_unreliable);
}
