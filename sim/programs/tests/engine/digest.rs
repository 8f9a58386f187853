//! The digest notices each difference in what programs write, and in the results of real calls.

use crate::support::{Hosts, N1};
use splitbrain::campaign::{Campaign, Hooks};
use splitbrain_programs::PROTOCOL;
use std::fs;
use std::path::Path;

/// Runs the code once for each content of a real file. `source` is its path, and `data` its content.
fn digests<const N: usize>(code: &str, contents: [&str; N]) -> [u64; N] {
    let file = tempfile::NamedTempFile::new().unwrap();
    let code = format!(
        "source = '{}'\ndata = open(source, 'rb').read()\n\
         out = os.open('out', os.O_WRONLY | os.O_CREAT)\n{code}\nos.write(2, b'done\\n')",
        file.path().display()
    );
    contents.map(|content| {
        fs::write(&file, content).unwrap();
        let mut hosts = Hosts::new(0);
        hosts.python(N1, &code);
        let lines = hosts.run(1);
        assert_eq!(lines.last().unwrap(), "done", "{code}: {lines:?}");
        hosts.machine.digest()
    })
}

#[test]
fn each_way_to_write_changes_the_digest() {
    let udp = "socket.socket(type=socket.SOCK_DGRAM)";
    for code in [
        "os.write(1, data + b'\\n')",
        "os.write(out, data)",
        "os.writev(out, [b'a', data])",
        "os.pwrite(out, data, 7)",
        "os.pwrite(out, b'a', int(data))",
        "os.pwritev(out, [b'a', data], 7)",
        "os.write(out, bytes(3 << 20) + data)",
        "os.write(os.open('out', os.O_WRONLY | os.O_DSYNC), data)",
        "os.write(os.open('/tmp/out', os.O_WRONLY | os.O_CREAT), data)",
        "os.write(os.pipe()[1], data)",
        "a, b = socket.socketpair(); a.sendmsg([data])",
        "a, b = socket.socketpair(); os.sendfile(a.fileno(), os.open(source, os.O_RDONLY), 0, 9)",
        &format!("{udp}.sendto(data, ('127.0.0.1', 9))"),
        &format!("{udp}.sendto(data, ('10.0.0.2', 9))"),
        &format!("{udp}.sendto(b'a', ('10.0.0.2', int(data)))"),
        // These try `sendfile` and `copy_file_range` first.
        "import shutil; shutil.copyfile(source, 'copy')",
        "os.spawnlp(os.P_WAIT, 'cp', 'cp', source, 'copy')",
        "os.fork() or os._exit(int(data)); os.wait()",
    ] {
        let [first, again, other] = digests(code, ["11", "11", "12"]);
        assert!(first == again && first != other, "{code}");
    }
}

#[test]
fn the_result_of_a_real_call_changes_the_digest_but_unused_bytes_do_not() {
    let [first, same_length, longer] = digests("", ["12345", "54321", &"1".repeat(32)]);
    assert_eq!(first, same_length);
    assert_ne!(first, longer);
}

#[test]
fn a_new_entry_in_a_real_folder_does_not_change_the_digest() {
    let folder = tempfile::tempdir().unwrap();
    let digest = || {
        let mut hosts = Hosts::new(0);
        hosts.python(N1, &format!("print(len(os.listdir('{}')) < 9)", folder.path().display()));
        (hosts.run(1), hosts.machine.digest())
    };
    let first = digest();
    fs::create_dir(folder.path().join("failures")).unwrap();
    assert_eq!(first, digest());
}

#[test]
fn the_report_names_the_first_call_with_other_bytes() {
    let counter = tempfile::NamedTempFile::new().unwrap();
    fs::write(&counter, "100\n").unwrap();
    let text = format!(
        "summary = 'a server counts its runs'\nprotocol = 'programs'\nduration = '1s'\n\
         cluster = {{ servers = 1, clients = 1 }}\n[programs]\nclient = 'sleep 1000'\n\
         server = \"sh -c 'read n < {0}; echo $((n + 1)) > {0}; sleep 1000'\"\n",
        counter.path().display()
    );
    let case = PROTOCOL.load("counter", &text, Path::new("counter.toml"), &[]).unwrap();
    // This seed runs twice.
    let summary = Campaign { seeds: 29..30, ..Campaign::default() }.run(&*case, Hooks::none());
    let (_, finding) = &summary.failures[0];
    assert_eq!(finding.property, "determinism");
    let expected = "write = 4` writes different bytes to descriptor 1";
    assert!(finding.what.contains(expected), "{}", finding.what);
}
