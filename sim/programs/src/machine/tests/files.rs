//! Line files, and the shared folder.

use super::{Cluster, N1, N2, N3, repeats};
use crate::machine::{Ending, Notice, ProgramId, SHARED_FOLDER};
use splitbrain::world::Unsynced;

const SDK: &str = "/splitbrain/output/sdk.jsonl";

fn add_line_files(cluster: &mut Cluster) {
    let paths = ["/splitbrain/output/history.jsonl", SDK];
    assert_eq!(paths.map(|path| cluster.machine.add_line_file(path.as_ref()).unwrap()), [0, 1]);
}

/// Returns the lines of the second file, all of which this program must have written.
fn take_lines(cluster: &mut Cluster, writer: ProgramId) -> Vec<String> {
    let line = |notice| match notice {
        Notice::Line { program, file: 1, bytes, ending } if program == writer => match ending {
            Ending::Complete => String::from_utf8(bytes).unwrap(),
            Ending::TooLong => "too long".to_owned(),
            Ending::Missing => format!("{} without an end", bytes.escape_ascii()),
        },
        other => panic!("{other:?}"),
    };
    cluster.notices.drain(..).map(line).collect()
}

#[test]
fn a_line_file_takes_each_way_to_write() {
    repeats(|cluster| {
        add_line_files(cluster);
        let script = format!(
            "set -e; test -f {SDK}; echo a >> {SDK}; echo b > {SDK}; echo c > ../output/sdk.jsonl
             echo d > own; cat own >> {SDK}; cp own {SDK}; ln -s {SDK} link; echo e | tee link > /dev/null
             (echo f > /dev/stdout) > {SDK}; echo g > ../output/new; mv ../output/new {SDK}
             rm {SDK}; echo h >> {SDK}; wc -c < {SDK}"
        );
        let program = cluster.start_shell(N1, &script);
        assert_eq!(cluster.finish(program), ["0"]);
        assert_eq!(take_lines(cluster, program), ["a", "b", "c", "d", "d", "e", "f", "g", "h"]);

        let code = format!(
            "import stat
a, b = os.open('{SDK}', os.O_RDWR | os.O_CREAT), os.open('{SDK}', os.O_WRONLY | os.O_APPEND | os.O_SYNC)
os.write(a, b'1'); os.write(b, b'x'); os.ftruncate(a, 0); os.lseek(a, 9, 0); os.fsync(a)
os.writev(a, [b'2', b'\\n3']); os.pwrite(os.dup(b), b'y\\n', 0); os.write(a, b'\\n')
os.ftruncate(a, 5); os.truncate('{SDK}', 5); os.posix_fallocate(a, 0, 5)
os.write(a, bytes(17 << 20) + b'\\nlast\\nhalf')
print(stat.S_ISREG(os.fstat(a).st_mode), os.fstat(a).st_size, os.pread(a, 1, 0))"
        );
        let program = cluster.start_python(N2, &code);
        assert_eq!(cluster.finish(program), ["True 0 b''"]);
        assert_eq!(
            take_lines(cluster, program),
            ["12", "xy", "3", "too long", "last", "half without an end"]
        );
        assert!(cluster.machine.warnings().is_empty(), "{:?}", cluster.machine.warnings());
    });
}

#[test]
fn faults_lose_no_lines() {
    repeats(|cluster| {
        add_line_files(cluster);
        cluster.machine.set_disk_faults(N1, true, true);
        for _ in 0..2 {
            let script = format!("echo a >> {SDK} && sync {SDK} && printf 'no end' && sleep 9");
            let program = cluster.start_shell(N1, &script);
            cluster.run(1.0);
            assert_eq!(cluster.machine.power_off(N1, Unsynced::Lost), [""; 0]);
            cluster.machine.wipe(N1);
            cluster.run(1.0);
            assert_eq!(take_lines(cluster, program), ["a"]);
            assert_eq!(cluster.lines_of(program), ["no end"]);
        }
        for path in
            [SDK, "/etc/lines", "/splitbrain/data/a", "/splitbrain/../a", "a", "/splitbrain"]
        {
            assert!(cluster.machine.add_line_file(path.as_ref()).is_err(), "{path}");
        }
    });
}

fn share(cluster: &mut Cluster) {
    for host in [N1, N2, N2] {
        cluster.machine.share_folder_with(host).unwrap();
    }
}

#[test]
fn some_hosts_share_a_folder_that_faults_do_not_touch() {
    repeats(|cluster| {
        share(cluster);
        cluster.machine.set_disk_faults(N1, true, true);
        let script = "cd /splitbrain/shared; ls; pwd -P; mkdir d; echo a > d/f; sync d/f; sleep 5; echo b >> d/f";
        assert_eq!(cluster.shell(N1, script), [SHARED_FOLDER]);
        cluster.machine.power_off(N1, Unsynced::Lost);
        cluster.machine.wipe(N1);
        let script = "sleep 9; cat ../shared/d/f; stat -c '%F %i %Y' /splitbrain/shared /splitbrain/shared/d/f";
        for host in [N1, N2] {
            let expected = ["a", "b", "directory 2 1767225600", "regular file 4 1767225605"];
            assert_eq!(cluster.shell(host, script), expected);
        }
        assert_eq!(cluster.shell(N3, "test -e /splitbrain/shared || echo absent"), ["absent"]);
        assert!(cluster.machine.warnings().is_empty(), "{:?}", cluster.machine.warnings());
    });
}

#[test]
fn locks_in_the_shared_folder_work_across_hosts() {
    // Each host adds 1 to a number ten times, and sleeps between reading and writing.
    let count = "import fcntl, sqlite3
os.chdir('/splitbrain/shared')
db = sqlite3.connect('db', timeout=60, isolation_level=None)
db.execute('create table if not exists counter as select 0 as n')
for _ in range(10):
    db.execute('begin immediate'); n, = db.execute('select n from counter').fetchone(); time.sleep(0.02)
    db.execute('update counter set n = ?', [n + 1]); db.execute('commit')
    with open('file', 'a+') as file:
        fcntl.flock(file, fcntl.LOCK_EX); file.seek(0); n = int(file.read() or 0); time.sleep(0.02)
        file.truncate(0); file.write(str(n + 1))
time.sleep(5); print(db.execute('select n from counter').fetchone()[0], open('file').read())";
    repeats(|cluster| {
        share(cluster);
        let programs = [N1, N2].map(|host| cluster.start_python(host, count));
        assert_eq!(programs.map(|program| cluster.finish(program)), [["20 20"]; 2]);
    });
}

#[test]
fn a_watch_in_the_shared_folder_wakes_at_the_change_of_another_host() {
    let watcher = "import ctypes; libc = ctypes.CDLL(None); instance = libc.inotify_init()\n\
        libc.inotify_add_watch(instance, b'/splitbrain/shared', 8)\n\
        print(os.read(instance, 99)[16:].rstrip(b'\\0'), int(time.time()) % 100)";
    let mut cluster = Cluster::new(0);
    share(&mut cluster);
    let program = cluster.start_python(N1, watcher);
    cluster.start_python(
        N2,
        "time.sleep(5); open('/splitbrain/shared/news', 'w').close(); time.sleep(9)",
    );
    assert_eq!(cluster.finish(program), ["b'news' 5"]);
    assert!(cluster.machine.warnings().is_empty());
}
