//! What a disk keeps after a loss of power, and its other faults.

use crate::support::{Hosts, N1, N2};
use splitbrain::world::{CrashPoint, Unsynced};
use splitbrain_programs::machine::Event;
use std::collections::BTreeSet;

const HELPERS: &str = "def put(name, data, sync=False, flags=os.O_APPEND):
    file = os.open(name, os.O_WRONLY | os.O_CREAT | flags)
    os.write(file, data)
    if sync: os.fsync(file)
";

/// Prints each file with the runs of equal bytes in it, such as `log a3 b2`. `_` is a zero.
const LIST: &str = "import itertools
for name in sorted(os.listdir()):
    print(name, *[f'{byte or 95:c}{len(list(run))}' for byte, run in itertools.groupby(open(name, 'rb').read())])";

fn after_writing(code: &str) -> Hosts {
    let mut hosts = Hosts::new(0);
    hosts.python(N1, &format!("{HELPERS}{code}"));
    assert_eq!(hosts.run(1), [""; 0]);
    hosts
}

fn list(hosts: &mut Hosts) -> Vec<String> {
    hosts.python(N1, LIST);
    hosts.run(1)
}

fn after_power_loss(code: &str, unsynced: Unsynced) -> Vec<String> {
    let mut hosts = after_writing(code);
    hosts.machine.power_off(N1, unsynced);
    list(&mut hosts)
}

#[test]
fn unsynced_writes_are_lost_with_the_power_but_not_with_the_process() {
    let code = "put('log', b'a' * 100, True); put('log', b'b' * 100); put('log', b'c' * 1000)";
    assert_eq!(after_power_loss(code, Unsynced::Lost), ["log a100"]);
    let mut killed = after_writing(code);
    killed.machine.kill_all(N1);
    assert_eq!(list(&mut killed), ["log a100 b100 c1000"]);
}

#[test]
fn each_file_can_be_lost_kept_or_torn() {
    let mut hosts = after_writing(
        "for byte in b'a', b'b':
    os.sync()
    for name in range(10, 99): put(str(name), byte * 1024, flags=0)",
    );
    hosts.machine.power_off(N1, Unsynced::Torn(0));
    let states: BTreeSet<String> = list(&mut hosts).iter().map(|line| line[3..].into()).collect();
    assert_eq!(Vec::from_iter(states), ["a1024", "a512 b512", "b1024", "b512 a512"]);
}

#[test]
fn a_sync_covers_only_the_content_of_its_file() {
    let code = "put('other', b'x'); put('log', b'a', True); put('synchronous', b's', flags=os.O_DSYNC); put('new', b'n')";
    assert_eq!(after_power_loss(code, Unsynced::Lost), ["log a1", "other", "synchronous s1"]);
}

#[test]
fn overwrites_truncations_and_removals_are_undone() {
    let code = "for name in 'abcd': put(name, name.encode() * 5, True)\n\
        put('a', b'xx', flags=0); put('b', b'y', flags=os.O_TRUNC); os.truncate('c', 1); os.remove('d'); os.mkdir('e')";
    let mut hosts = after_writing(code);
    let lost = hosts.machine.power_off(N1, Unsynced::Lost);
    assert_eq!(list(&mut hosts), ["a a5", "b b5", "c c5", "d d5"]);
    assert_eq!([&lost[0], &lost[2]], ["the removal of d", "bytes 0..2 of a"]);
}

#[test]
fn a_rename_is_atomic_and_needs_a_sync() {
    let code = "put('state', b'o', True); put('next', b'n', True); os.rename('next', 'state')";
    assert_eq!(after_power_loss(code, Unsynced::Lost), ["next n1", "state o1"]);
    let synced = format!("{code}; os.fsync(os.open('.', os.O_RDONLY))");
    assert_eq!(after_power_loss(&synced, Unsynced::Lost), ["state n1"]);
}

#[test]
fn old_writes_are_durable_without_a_sync() {
    let mut hosts = after_writing("put('log', b'a'); time.sleep(20); put('log', b'b')");
    hosts.run(30);
    hosts.machine.power_off(N1, Unsynced::Lost);
    assert_eq!(list(&mut hosts), ["log a1"]);
}

#[test]
fn a_second_sync_does_not_save_the_data_of_a_failed_one() {
    let mut hosts = after_writing(
        "put('log', b'a' * 3, True); time.sleep(1)\n\
        try: put('log', b'bb', True, 0)\nexcept OSError as error: print(error.strerror)\n\
        time.sleep(1); put('log', b'', True)",
    );
    hosts.machine.set_disk_faults(N1, true, false);
    assert_eq!(hosts.run(1), ["Input/output error"]);
    hosts.machine.set_disk_faults(N1, false, false);
    hosts.run(1);
    assert_eq!(list(&mut hosts), ["log b2 a1"]);
    hosts.machine.power_off(N1, Unsynced::Lost);
    assert_eq!(list(&mut hosts), ["log a3"]);
}

/// Runs each expression, and prints its result or the name of its error.
fn attempts(expressions: &[(&str, &str)]) -> String {
    let all: Vec<&str> = expressions.iter().map(|(expression, _)| *expression).collect();
    format!(
        "import ctypes, errno, mmap
libc = ctypes.CDLL(None, use_errno=True)
def c(name, *numbers):
    if getattr(libc, name)(*map(ctypes.c_long, numbers)): raise OSError(ctypes.get_errno(), name)
for expression in {all:?}:
    try: print(eval(expression))
    except OSError as error: print(errno.errorcode[error.errno])"
    )
}

#[track_caller]
fn assert_results(lines: &[String], expressions: &[(&str, &str)]) {
    let results = expressions.iter().zip(lines).map(|((code, _), line)| (*code, line.as_str()));
    assert_eq!(results.collect::<Vec<_>>(), expressions);
}

#[test]
fn a_full_disk_refuses_only_new_pages() {
    let expressions = [
        ("os.statvfs('.').f_bavail", "0"),
        ("os.writev(log, [b'b', b'c' * 5000])", "4096"),
        ("os.write(log, b'd')", "ENOSPC"),
        ("os.ftruncate(log, 3 << 30)", "None"),
        ("os.pwrite(log, b'd', 8192)", "ENOSPC"),
        ("c('fallocate', log, 0, 0, 8192)", "ENOSPC"),
        ("os.ftruncate(log, 4096)", "None"),
        ("os.pwrite(reserved, b'r', 4096)", "1"),
        ("os.unlink('old')", "None"),
        ("os.write(log, b'd' * 9000)", "4096"),
    ];
    let mut hosts = after_writing(&format!(
        "put('old', b'a'); os.close(3); put('log', b'aaa')
log, reserved = os.open('log', os.O_RDWR), os.open('reserved', os.O_RDWR | os.O_CREAT)
os.posix_fallocate(reserved, 0, 8192); time.sleep(1.5)\n{}",
        attempts(&expressions)
    ));
    hosts.machine.set_disk_faults(N1, false, true);
    assert_results(&hosts.run(1), &expressions);
    assert_eq!(list(&mut hosts), ["log b1 c4095 d4096", "reserved _4096 r1 _4095"]);
}

#[test]
fn options_of_writes_and_syncs_work_or_fail_as_on_linux() {
    let expressions = [
        ("c('fallocate', file, 3, 1, 2)", "None"),
        ("c('fallocate', file, 16, 7, 3)", "None"),
        ("c('fallocate', file, 1, 0, 9000)", "None"),
        ("c('fallocate', file, 2, 0, 1)", "ENOTSUP"),
        ("c('fallocate', file, 8, 0, 4096)", "ENOTSUP"),
        ("c('fallocate', file, 0, 0, 0)", "EINVAL"),
        ("c('fallocate', file, 0, 0, 5 << 30)", "ENOSPC"),
        ("os.pread(file, 20, 0)", r"b'a\x00\x00aaaa\x00\x00\x00'"),
        ("c('sync_file_range', file, 0, 0, 7)", "None"),
        ("c('sync_file_range', file, 0, 0, 8)", "EINVAL"),
        ("c('sync_file_range', os.pipe()[0], 0, 0, 7)", "ESPIPE"),
        ("os.pwrite(file, b'x', 1 << 44)", "EFBIG"),
        ("os.write(os.open('file', os.O_RDONLY | os.O_CREAT), b'x')", "EBADF"),
        ("c('msync', 1, 1, 4)", "EINVAL"),
        ("c('msync', 4096, 1, 4)", "ENOMEM"),
        ("c('syncfs', 99)", "EBADF"),
        ("os.write(direct, b'x')", "EINVAL"),
        ("os.write(direct, mmap.mmap(-1, 512))", "512"),
    ];
    let mut hosts = after_writing(&format!(
        "put('file', b'a' * 8, True); time.sleep(1.5)
file, direct = os.open('file', os.O_RDWR), os.open('file', os.O_RDWR | os.O_DIRECT)\n{}",
        attempts(&expressions)
    ));
    assert_results(&hosts.run(1), &expressions);
    hosts.machine.power_off(N1, Unsynced::Lost);
    assert_eq!(list(&mut hosts), ["file a8"]);
}

#[test]
fn only_a_sync_that_needs_the_journal_stores_an_earlier_rename() {
    let code = "put('old', b'', True); put('log', b'a', True); os.rename('old', 'new')
log = os.open('log', os.O_WRONLY); os.write(log, b'b')";
    for (sync, name) in [("fdatasync", "old"), ("fsync", "new")] {
        let files = after_power_loss(&format!("{code}; os.{sync}(log)"), Unsynced::Lost);
        assert_eq!(files, ["log b1", name]);
    }
}

#[test]
fn a_host_stops_just_before_or_after_a_sync() {
    for (point, expected) in
        [(CrashPoint::BeforeSync, "log a1"), (CrashPoint::AfterSync, "log a1 b1")]
    {
        let mut hosts = after_writing(
            "put('log', b'a', True); time.sleep(1); put('log', b'b', True); print('answer')",
        );
        hosts.machine.set_crash_points(N1, vec![point.clone()]);
        assert_eq!(hosts.run(1), [""; 0]);
        assert_eq!(hosts.events, [Event::Reached { host: N1, point }]);
        hosts.machine.power_off(N1, Unsynced::Lost);
        assert_eq!(list(&mut hosts), [expected]);
    }
}

#[test]
fn each_host_has_its_own_files() {
    let mut hosts = after_writing("put('file', b'a'); put('/tmp/splitbrain-private', b'a')");
    hosts.python(N2, "print(os.listdir(), os.listdir('/tmp'), os.getcwd())");
    assert_eq!(hosts.run(1), ["[] [] /splitbrain/data"]);
    assert!(!std::path::Path::new("/tmp/splitbrain-private").exists());
}

#[test]
fn writes_through_mmap_are_lost_until_msync_or_for_30_seconds() {
    let code = "import mmap; put('db', b'a' * 12288, True)
file = os.open('db', os.O_RDWR); data = mmap.mmap(file, 12288)
data[0] = data[4096] = data[8192] = ord('m'); os.pwrite(file, b'w', 4097); data.flush(4096, 4096)
data[4098] = ord('m')";
    assert_eq!(after_power_loss(code, Unsynced::Lost), ["db a4096 m1 w1 a8190"]);
    let mut hosts = after_writing(&format!("{code}; time.sleep(99)"));
    hosts.run(30);
    hosts.machine.power_off(N1, Unsynced::Lost);
    assert_eq!(list(&mut hosts), ["db m1 a4095 m1 w1 m1 a4093 m1 a4095"]);
}
