//! Hosts with a layer above a base.

use super::{Cluster, N1, N2, command, repeats, run_outside};
use crate::machine::Base;
use crate::machine::credentials::Credentials;
use splitbrain::world::Unsynced;
use std::fs;
use std::path::Path;

fn give_roots(cluster: &mut Cluster, base: &Path) {
    for host in [N1, N2] {
        cluster.machine.set_root(host, Base::new(base).unwrap(), true).unwrap();
    }
}

#[test]
fn changes_stay_in_the_layer_of_their_host_until_a_wipe() {
    let folder = tempfile::tempdir().unwrap();
    fs::create_dir_all(folder.path().join("old/inner")).unwrap();
    for name in ["file", "gone", "old/inner/deep"] {
        fs::write(folder.path().join(name), "real\n").unwrap();
    }
    let folder = folder.path().display();
    let show = format!("cd {folder}; grep -r . | sort");
    let real = ["file:real", "gone:real", "old/inner/deep:real"];
    repeats(|cluster| {
        give_roots(cluster, Path::new("/"));
        cluster.machine.set_disk_faults(N1, true, true);
        let script = format!(
            "cd {folder}/old/inner; echo own >> ../../file; rm ../../gone; mv ../../old ../../new
             echo own > more; sync more deep; pwd -P"
        );
        assert_eq!(cluster.shell(N1, &script), [format!("{folder}/new/inner")]);
        assert_eq!(cluster.machine.power_off(N1, Unsynced::Lost), [""; 0]);
        let changed = ["file:own", "file:real", "new/inner/deep:real", "new/inner/more:own"];
        assert_eq!(cluster.shell(N1, &show), changed);
        assert_eq!(cluster.shell(N2, &show), real);
        cluster.machine.wipe(N1);
        assert_eq!(cluster.shell(N1, &show), real);
        let warning = format!(
            "sync syncs files in {folder}/new/inner, which no fault of the disk reaches: add this \
             folder to the key `volumes` of its service, or use {{data}}"
        );
        assert_eq!(Vec::from_iter(cluster.machine.warnings()), [&warning]);
    });
    assert_eq!(run_outside(&["sh", "-c", &show]), real.join("\n"));
}

#[test]
fn another_base_has_its_own_links_interpreters_and_loader() {
    let base = tempfile::tempdir().unwrap();
    let libraries = run_outside(&["ldd", "/bin/sh"]);
    for path in libraries.split_whitespace().filter(|it| it.starts_with('/')).chain(["/bin/sh"]) {
        let copy = base.path().join(&path[1..]);
        fs::create_dir_all(copy.parent().unwrap()).unwrap();
        fs::copy(path, copy).unwrap();
    }
    fs::create_dir(base.path().join("work")).unwrap();
    // Only the base has this link, and its target is not the real shell.
    std::os::unix::fs::symlink("/../bin/sh", base.path().join("shell")).unwrap();
    let base = base.path().canonicalize().unwrap();
    let mut cluster = Cluster::new(1);
    give_roots(&mut cluster, &base);
    let script =
        "#!/shell\necho /s* /usr/bin/e*; echo new > /work/file; read -r line < /bin/../work/file
        echo $line";
    cluster.machine.install_file(N1, "/script".as_ref(), script.as_bytes(), true).unwrap();
    let program = cluster.start(N1, &["/script"]);
    let lines = cluster.finish(program);
    assert_eq!(lines, ["/script /shell /splitbrain /sys /usr/bin/e*", "new"]);
    assert!(!base.join("work/file").exists() && !base.join("script").exists());

    // The loader of the base runs, and not the real one.
    let loader = libraries.split_whitespace().rfind(|it| it.starts_with('/')).unwrap();
    cluster.machine.install_file(N1, loader.as_ref(), &[0; 999], true).unwrap();
    let options = super::StartOptions { folder: Some("/".into()), ..Default::default() };
    let error = cluster.machine.start_with(N1, &command(&["/script"]), &options).unwrap_err();
    assert_eq!(error.raw_os_error(), Some(libc::ELIBBAD));
    let program = cluster.start(N2, &["/bin/sh", "-c", "echo /s*"]);
    assert_eq!(cluster.finish(program), ["/shell /splitbrain /sys"]);
}

#[test]
fn special_files_and_long_paths_work_in_a_host() {
    let code = "import errno, fcntl, stat
def fails(call, *arguments):
    try: call(*arguments)
    except OSError as error: return errno.errorcode[error.errno]
server = socket.socket(socket.AF_UNIX); server.bind('socket'); server.listen()
os.symlink('/splitbrain/data', '/tmp/link'); connect = lambda path: socket.socket(socket.AF_UNIX).connect(path)
print(fails(connect, '/tmp/link/socket'), fails(connect, 'no'), fails(socket.socket(socket.AF_UNIX).bind, 'socket'))
os.chmod('socket', 0o500); print(fails(connect, 'socket'), stat.filemode(os.stat('socket').st_mode))
os.mkfifo('pipe'); pipe = os.open('/tmp/link/pipe', os.O_RDWR); print(os.path.samestat(os.fstat(pipe), os.stat('pipe')))
print(fails(os.rename, 'pipe', '/tmp/pipe'), fails(os.rmdir, '/splitbrain/data'), fails(os.mkdir, '/usr/new'), fails(open, '/etc/passwd', 'a'))
for _ in range(50): os.mkdir('x' * 99); os.chdir('x' * 99)
open('file', 'w').write('deep'); os.chdir('..'); print(open('x' * 99 + '/file').read(), len(os.getcwd()))
memory = os.memfd_create('a'); os.write(memory, open('/bin/echo', 'rb').read())
fcntl.flock(os.open('/bin/sh', 0), fcntl.LOCK_SH)
os.execve(memory, ['echo', 'from memory'], {})";
    repeats(|cluster| {
        give_roots(cluster, Path::new("/"));
        let expected = [
            "None ENOENT EADDRINUSE",
            "EACCES sr-x------",
            "True",
            "EXDEV EBUSY EACCES EACCES",
            "deep 4916",
            "from memory",
        ];
        assert_eq!(cluster.python(N1, code), expected);
        let warnings = Vec::from_iter(cluster.machine.warnings());
        assert!(matches!(warnings[..], [it] if it.contains("locks the real file")), "{warnings:?}");
    });
}

#[test]
fn root_prepares_folders_for_another_user_and_changes_its_root() {
    let script =
        "set -e; mkdir -p /var/lib/app /jail/inner; chown 7:8 /var/lib/app; chmod 700 /var/lib/app
        echo '1.2.3.4 extra' >> /etc/hosts; sed -i s/extra/other/ /etc/hosts; tail -n 1 /etc/hosts
        mknod /jail/null c 1 3; echo a > /jail/null; mknod /jail/disk b 8 0; cat /jail/disk || true
        as() { user=$1; shift; setpriv --reuid $user --regid 8 --clear-groups \"$@\"; }
        as 7 touch /var/lib/app/file; as 9 ls /var/lib/app || stat -c '%u %g %a' /var/lib/app/file
        ln -s /inner /jail/link; $PYTHON -S -c \"import os
os.chroot('/jail'); os.chdir('/../link'); print(os.getcwd(), sorted(os.listdir('../..')))\"";
    let mut cluster = Cluster::new(1);
    cluster.machine.set_user(N1, Credentials::new(0, 0, Vec::new()));
    give_roots(&mut cluster, Path::new("/"));
    let expected = [
        "1.2.3.4 other",
        "cat: /jail/disk: Operation not permitted",
        "ls: cannot open directory '/var/lib/app': Permission denied",
        "7 8 644",
        "/inner ['disk', 'inner', 'link', 'null']",
    ];
    assert_eq!(cluster.shell(N1, script), expected);
    assert!(!Path::new("/jail").exists());
}

#[test]
fn a_huge_file_of_the_base_is_not_copied() {
    let file = tempfile::NamedTempFile::new().unwrap();
    file.as_file().set_len(3 << 30).unwrap();
    let mut cluster = Cluster::new(1);
    give_roots(&mut cluster, Path::new("/"));
    let path = file.path().display();
    let script = format!(
        "echo a >> {path}; chmod 400 {path}; stat -c %a {path}; chmod 600 {path}; echo b > {path}; cat {path}"
    );
    let lines = cluster.shell(N1, &script);
    assert!(
        lines[0].ends_with("No space left on device") && lines[1..] == ["400", "b"],
        "{lines:?}"
    );
    assert!(cluster.machine.warnings().first().unwrap().contains("at most 1 GiB"));
    assert_eq!(file.as_file().metadata().unwrap().len(), 3 << 30);
}

#[test]
fn a_loss_of_power_restores_entries_with_their_owners_and_modes() {
    let mut cluster = Cluster::new(1);
    cluster.machine.set_user(N1, Credentials::new(0, 0, Vec::new()));
    let show = "stat -c '%n %u %a %h %i' folder folder/file link";
    let script = format!(
        "mkdir -m 2770 folder; touch folder/file; ln folder/file link; chown -R 7 folder; sync
         {show}; rm -r folder; stat -c %h link"
    );
    let before = cluster.shell(N1, &script);
    assert!(before[0].starts_with("folder 7 2770 2 ") && before[3] == "1", "{before:?}");
    assert!(!cluster.machine.power_off(N1, Unsynced::Lost).is_empty());
    assert_eq!(cluster.shell(N1, show), before[..3]);
}
