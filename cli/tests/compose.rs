//! Runs Compose files with the command. The images are those of `examples/compose/images`.
#![cfg(all(target_os = "linux", target_arch = "x86_64"))]

#[path = "compose/containers.rs"]
mod containers;
#[path = "compose/examples.rs"]
mod examples;
#[path = "compose/files.rs"]
mod files;

use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::LazyLock;
use std::{env, fs};
use tempfile::TempDir;

const BINARY: &str = env!("CARGO_BIN_EXE_splitbrain");

/// Saving a failure would take several further runs.
const UNSAVED: &str = "--shrink 0 --report-max 0";

fn example(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../examples").join(path)
}

/// Builds the images once.
static IMAGES: LazyLock<Result<(), String>> = LazyLock::new(|| {
    let output = Command::new(example("compose/images")).output().map_err(|it| it.to_string())?;
    output.status.success().then_some(()).ok_or(String::from_utf8_lossy(&output.stderr).into())
});

/// A folder with the files of a user.
struct Project {
    folder: TempDir,
    cache: PathBuf,
    variables: Vec<(&'static str, &'static str)>,
}

impl Project {
    /// Returns `None` unless the images can be built.
    fn new(files: &[(&str, &str)]) -> Option<Project> {
        if let Err(reason) = &*IMAGES {
            assert!(env::var_os("SPLITBRAIN_ALL_TESTS").is_none(), "{reason}");
            // The test harness would hide the output of `eprintln!`.
            let _ = writeln!(std::io::stderr(), "\n*** SKIPPED: no images: {reason}\n");
            return None;
        }
        let cache = Path::new(env!("CARGO_TARGET_TMPDIR")).join("images");
        let project = Project { folder: TempDir::new().unwrap(), cache, variables: Vec::new() };
        for (name, text) in files {
            project.write(name, text);
        }
        Some(project)
    }

    fn of_example(name: &str) -> Option<Project> {
        let project = Project::new(&[])?;
        let mut copy = Command::new("cp");
        assert!(
            copy.arg("-r")
                .arg(example(name).join("."))
                .arg(project.path(""))
                .status()
                .unwrap()
                .success()
        );
        Some(project)
    }

    fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    /// A text that starts with `#!` is executable.
    fn write(&self, name: &str, text: &str) {
        use std::os::unix::fs::PermissionsExt as _;
        let (file, mode) = (self.path(name), if text.starts_with("#!") { 0o755 } else { 0o644 });
        fs::create_dir_all(file.parent().unwrap()).unwrap();
        fs::write(&file, text.replace("BUSYBOX", "splitbrain-example/busybox")).unwrap();
        fs::set_permissions(file, fs::Permissions::from_mode(mode)).unwrap();
    }

    fn read(&self, name: &str) -> String {
        fs::read_to_string(self.path(name)).unwrap()
    }

    /// Returns the output of a command, which must end with this status and print these texts.
    #[track_caller]
    fn run(&self, line: &str, status: i32, texts: &[&str]) -> String {
        let mut command = Command::new(BINARY);
        command.args(line.split(' ')).current_dir(&self.folder);
        command.env("SPLITBRAIN_CACHE_DIR", &self.cache).envs(self.variables.iter().copied());
        expect(&mut command, status, texts)
    }
}

#[track_caller]
fn expect(command: &mut Command, status: i32, texts: &[&str]) -> String {
    let output = command.stdin(Stdio::null()).output().unwrap();
    let printed = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert_eq!(output.status.code(), Some(status), "{command:?}\n{printed}");
    for text in texts {
        assert!(printed.contains(text), "expected `{text}` from {command:?}\n{printed}");
    }
    printed
}
