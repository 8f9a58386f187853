//! The program of the nodes.

use anyhow::Context as _;
use splitbrain::replay::Environment;
use std::ffi::OsString;
use std::fs::File;
use std::io::Read as _;
use std::path::{Path, PathBuf};

/// How to start the nodes of a test.
#[derive(Clone, Debug)]
pub(crate) struct Program {
    pub(crate) path: PathBuf,
    pub(crate) arguments: Vec<String>,
    /// The folder and the variables of a replay file. They replace those of this process.
    pub(crate) recorded: Option<Environment>,
}

impl Program {
    /// The variables that nodes get in addition to the environment of the command. Without the
    /// first, Python iterates over sets in another order in each process. Without the second, the
    /// first test writes compiled modules, and so differs from its repetition.
    pub(crate) const VARIABLES: [(&str, &str); 2] =
        [("PYTHONHASHSEED", "0"), ("PYTHONDONTWRITEBYTECODE", "1")];

    /// Finds a program, or explains why it cannot be started.
    pub(crate) fn find(
        path: &Path,
        arguments: &[String],
        recorded: Option<&Environment>,
    ) -> anyhow::Result<Program> {
        let path = executable(path, recorded)?;
        Ok(Program { path, arguments: arguments.to_vec(), recorded: recorded.cloned() })
    }

    /// Like [`find`](Program::find), for the command line.
    pub(crate) fn of_flags(bin: &Path, arguments: &[String]) -> anyhow::Result<Program> {
        Program::find(bin, arguments, None).map_err(|error| anyhow::anyhow!("--bin {error:#}"))
    }
}

fn executable(path: &Path, recorded: Option<&Environment>) -> anyhow::Result<PathBuf> {
    use std::os::unix::fs::PermissionsExt as _;
    let shown = path.display();
    let folder = Path::new(recorded.map_or("", |it| &it.folder));
    let found = match folder.join(path).canonicalize() {
        Ok(found) => found,
        // A program such as `python3`, which the system finds.
        Err(_) if path.components().count() == 1 && is_in_search_path(path, recorded) => {
            return Ok(path.to_owned());
        }
        Err(_) => {
            let text = shown.to_string();
            let program = text.split(' ').next().filter(|start| Path::new(start).is_file());
            let hint = program.map_or("", |_| "; put the arguments of the program after `--`");
            anyhow::bail!("{shown}: there is no such file{hint}");
        }
    };
    let metadata = found.metadata().with_context(|| format!("{shown}: cannot be read"))?;
    anyhow::ensure!(metadata.is_file(), "{shown}: this is not a file");
    anyhow::ensure!(
        metadata.permissions().mode() & 0o111 != 0,
        "{shown}: the file is not executable: run `chmod +x {shown}`"
    );
    let mut start = [0; 2];
    let is_readable = File::open(&found).and_then(|mut file| file.read_exact(&mut start)).is_ok();
    // The system would run any other text file as a shell script.
    anyhow::ensure!(
        !is_readable
            || start == *b"#!"
            || !start.iter().all(|byte| byte.is_ascii_graphic() || byte.is_ascii_whitespace()),
        "{shown}: expected a program, or a script whose first line names its interpreter, like \
         `#!/usr/bin/env python3`"
    );
    Ok(found)
}

fn is_in_search_path(program: &Path, recorded: Option<&Environment>) -> bool {
    let recorded = recorded.and_then(|it| it.variables.get("PATH")).map(OsString::from);
    let folders = recorded.or_else(|| std::env::var_os("PATH")).unwrap_or_default();
    std::env::split_paths(&folders).any(|folder| folder.join(program).is_file())
}
