//! Working folders, executable files of a host, and signals.

use super::{Cluster, N1, command, repeats};
use crate::machine::{ProgramId, StartOptions};
use splitbrain::world::Unsynced;
use std::io;
use std::os::unix::process::ExitStatusExt as _;

fn start_in(cluster: &mut Cluster, folder: &str, words: &[&str]) -> io::Result<ProgramId> {
    let options = StartOptions { folder: Some(folder.into()), ..StartOptions::default() };
    cluster.machine.start_with(N1, &command(words), &options)
}

fn install(cluster: &mut Cluster, path: &str, content: &str) {
    cluster.machine.install_file(N1, path.as_ref(), content.as_bytes(), true).unwrap();
}

#[test]
fn a_program_starts_in_its_working_folder() {
    let real = tempfile::tempdir().unwrap();
    std::fs::write(real.path().join("real-file"), "").unwrap();
    let (real, source) =
        (real.path().to_str().unwrap(), format!("{}/src", env!("CARGO_MANIFEST_DIR")));
    repeats(|cluster| {
        for (folder, seen, entry) in [
            ("src", &*source, "lib.rs"),
            (real, real, "real-file"),
            ("/splitbrain/data/new/folder", "/splitbrain/data/new/folder", "."),
            ("/var/tmp", "/var/tmp", "."),
        ] {
            let program =
                start_in(cluster, folder, &["sh", "-c", &format!("pwd -P; ls -d {entry}")])
                    .unwrap();
            assert_eq!(cluster.finish(program), [seen, entry]);
        }
        let error = start_in(cluster, "/no/such", &["true"]).unwrap_err();
        assert_eq!(error.to_string(), "the working folder /no/such does not exist");
    });
}

#[test]
fn the_owner_and_programs_run_the_files_of_a_host() {
    repeats(|cluster| {
        install(cluster, "/splitbrain/bin/show", "#! /bin/sh  -e \necho $0 $# $1 $2");
        install(cluster, "nested", "#!/splitbrain/bin/show an option\n");
        install(cluster, "loop", "#!/splitbrain/data/loop\n");
        install(cluster, "text", "echo text");
        cluster.machine.install_file(N1, "plain".as_ref(), b"#!/bin/sh\n", false).unwrap();
        let echo = std::fs::read("/bin/echo").unwrap();
        cluster.machine.install_file(N1, "/tmp/echo-of-a-host".as_ref(), &echo, true).unwrap();
        for (words, expected) in [
            (["/splitbrain/bin/show", "a"], "/splitbrain/bin/show 1 a"),
            (["../bin/show", "a"], "../bin/show 1 a"),
            (["./nested", "a"], "/splitbrain/bin/show 3 an option ./nested"),
            (["/tmp/echo-of-a-host", "a"], "a"),
        ] {
            let program = cluster.start(N1, &words);
            assert_eq!(cluster.finish(program), [expected]);
            assert_eq!(cluster.shell(N1, &words.join(" ")), [expected]);
        }
        let mut by_name = command(&["show"]);
        by_name.environment.push(("PATH".into(), "/bin:/splitbrain/bin".into()));
        let program = cluster.machine.start(N1, &by_name).unwrap();
        assert_eq!(cluster.finish(program), ["/splitbrain/bin/show 0"]);
        assert_eq!(
            cluster.shell(N1, "/splitbrain/bin/show $(seq 9000)"),
            ["/splitbrain/bin/show 9000 1 2"]
        );

        for (name, errno) in [
            ("plain", libc::EACCES),
            ("loop", libc::ELOOP),
            ("text", libc::ENOEXEC),
            ("no", libc::ENOENT),
        ] {
            let path = format!("/splitbrain/data/{name}");
            assert_eq!(
                cluster.machine.start(N1, &command(&[&path])).unwrap_err().raw_os_error(),
                Some(errno)
            );
            let code = format!(
                "try: os.execv('{path}', ['a'])\nexcept OSError as error: print(error.errno)"
            );
            assert_eq!(cluster.python(N1, &code), [errno.to_string()]);
        }
        for path in ["/no/such/file", "../../file"] {
            assert!(cluster.machine.install_file(N1, path.as_ref(), b"", false).is_err());
        }
    });
}

#[test]
fn a_program_runs_a_file_that_it_has_not_synced() {
    repeats(|cluster| {
        let script = "cp /bin/echo echo; ./echo new; sync; chmod 555 echo; printf '#!/bin/sh\\necho $0' > /tmp/script-of-a-host
            chmod +x /tmp/script-*; /tmp/script-of-a-host
            echo more > file; sync; echo lost >> file; chmod 400 file";
        assert_eq!(cluster.shell(N1, script), ["new", "/tmp/script-of-a-host"]);
        assert_eq!(cluster.machine.power_off(N1, Unsynced::Lost), ["bytes 5..10 of file"]);
        assert_eq!(
            cluster.shell(N1, "./echo again; cat file; stat -c %a file"),
            ["again", "more", "400"]
        );
    });
}

#[test]
fn the_real_folder_of_a_host_does_not_show() {
    repeats(|cluster| {
        let code = "import ctypes; f = ctypes.CDLL(None).getauxval; f.restype = ctypes.c_char_p; print(f(31).decode())";
        let script = format!(
            "ln -s $PYTHON python; /splitbrain/data/python -S -c '{code}'
             ln -s /tmp link; stat -c '%s %Y' link; stat -c %Y python"
        );
        assert_eq!(
            cluster.shell(N1, &script),
            ["/splitbrain/data/python", "4 1767225600", "1767225600"]
        );
    });
}

#[test]
fn a_signal_reaches_only_the_first_process() {
    repeats(|cluster| {
        let script = "trap 'echo stops; sleep 2; exit 0' TERM; (trap 'echo wrong' TERM; sleep 5; echo child) & wait";
        let container = StartOptions { ends_with_first_process: true, ..StartOptions::default() };
        for (options, expected) in
            [(container, &["stops"][..]), (StartOptions::default(), &["stops", "child"])]
        {
            let program =
                cluster.machine.start_with(N1, &command(&["sh", "-c", script]), &options).unwrap();
            cluster.run(1.0);
            assert!(!cluster.machine.signal(program, 0) && !cluster.machine.signal(program, 65));
            assert!(cluster.machine.signal(program, libc::SIGTERM));
            cluster.run(3.0);
            assert_eq!(cluster.status(program).is_some(), options.ends_with_first_process);
            assert!(!cluster.machine.signal(program, libc::SIGTERM));
            cluster.run(3.0);
            assert_eq!(cluster.lines_of(program), expected);
            assert!(cluster.status(program).unwrap().success());
        }
        let program = cluster.start_python(N1, "time.sleep(9)");
        cluster.run(1.0);
        cluster.machine.signal(program, libc::SIGINT);
        assert_eq!(cluster.finish(program).last().unwrap(), "KeyboardInterrupt");
    });
}

#[test]
fn a_container_ends_when_a_signal_kills_its_first_process() {
    repeats(|cluster| {
        let options = StartOptions { ends_with_first_process: true, ..StartOptions::default() };
        for (script, signal) in [
            ("sleep 9 & sleep 9", libc::SIGTERM),
            ("(kill -9 $$; echo alive) & wait", libc::SIGKILL),
        ] {
            let program =
                cluster.machine.start_with(N1, &command(&["sh", "-c", script]), &options).unwrap();
            cluster.run(1.0);
            cluster.machine.signal(program, libc::SIGTERM);
            assert_eq!(cluster.finish(program), [""; 0]);
            assert_eq!(cluster.status(program).unwrap().signal(), Some(signal));
            assert_eq!(cluster.machine.next_at(), None);
        }
    });
}
