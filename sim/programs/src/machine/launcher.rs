//! Finds the working folder and the file of a program that the owner starts.

use super::Command;
use super::host::files::OWN_FOLDER;
use super::trace::tracee::{Errno, SysResult};
use super::tree::{Caller as _, Entry, Follow, Found, Launch, Origin, View};
use std::ffi::{OsStr, OsString};
use std::io;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};

/// Where the C library looks for programs without a `PATH`.
const DEFAULT_PATH: &str = "/bin:/usr/bin";

/// A program that can start.
pub(super) struct Prepared {
    /// The real command with its arguments, its variables and its working folder.
    pub(super) real: std::process::Command,
    /// The path of the program or the script, as the program sees it.
    pub(super) name: PathBuf,
    /// The binary that runs.
    pub(super) entry: Entry,
}

/// Returns the working folder of a command. `None` is the current folder.
pub(super) fn working_folder(
    view: &mut View<'_>,
    command: &Command,
    folder: Option<&Path>,
) -> io::Result<Entry> {
    // Docker creates a missing working folder.
    if view.tree.base.is_image() {
        return Ok(view.create_folders(folder.unwrap_or(Path::new("/")))?);
    }
    let current = std::env::current_dir();
    let seen = match folder {
        Some(folder) => std::path::absolute(folder)?,
        None => std::env::current_dir()?,
    };
    let current = current.unwrap_or_default();
    view.show_all(&current);
    // The entries of the real `/tmp` that a command names stay visible.
    let values = command.environment.iter().map(|(_, value)| value);
    let words = command.arguments.iter().chain(values).map(OsString::as_os_str);
    for word in words.chain([&command.program, &current, &seen].map(|path| path.as_os_str())) {
        let word = word.to_string_lossy();
        let parts = word.split([' ', ':', '=', ',', ';', '"', '\'']).chain([&*word]);
        parts.filter(|part| part.starts_with('/')).for_each(|part| view.show(Path::new(part)));
    }
    let is_own = seen.starts_with(OWN_FOLDER) && seen.iter().all(|name| name != "..");
    let entry = if is_own {
        view.create_folders(&seen)
    } else {
        view.resolve(None, &seen, Follow::Yes).and_then(Found::existing)
    };
    entry.ok().filter(Entry::is_folder).ok_or_else(|| {
        let text = format!("the working folder {} does not exist", seen.display());
        io::Error::new(io::ErrorKind::NotFound, text)
    })
}

/// Finds the program of a command like `execvp`.
pub(super) fn prepare(
    view: &mut View<'_>,
    command: &Command,
    folder: &Entry,
) -> SysResult<Prepared> {
    let (name, entry) = find(view, command, folder)?;
    let is_own = entry.origin == Origin::Own;
    let launch = match Launch::prepare(view, folder, entry, &name) {
        // Like a shell, the machine takes such a file of the user for a script.
        Err(Errno(libc::ENOEXEC)) if !is_own => {
            let shell = Path::new("/bin/sh");
            let entry = view.resolve(None, shell, Follow::Yes)?.existing()?;
            let words = vec![shell.into(), name.clone().into()];
            Launch { words, ..Launch::prepare(view, folder, entry, &name)? }
        }
        launch => launch?,
    };
    let mut real = std::process::Command::new(launch.real);
    match launch.words.split_first() {
        Some((interpreter, rest)) => real.arg0(interpreter).args(rest),
        None => real.arg0(&command.program),
    };
    real.args(&command.arguments).env_clear().envs(command.environment.iter().cloned());
    real.current_dir(&folder.real);
    Ok(Prepared { real, name, entry: launch.entry })
}

fn find(view: &mut View<'_>, command: &Command, folder: &Entry) -> SysResult<(PathBuf, Entry)> {
    let mut look_at = |name: PathBuf| {
        let entry = view.resolve(Some(folder.clone()), &name, Follow::Yes)?.existing()?;
        view.check_executable(&entry).map(|()| (name, entry))
    };
    let name = command.program.as_os_str();
    if name.is_empty() || name.as_encoded_bytes().contains(&b'/') {
        return look_at(command.program.clone());
    }
    let path = command.environment.iter().rfind(|(name, _)| name == "PATH");
    let mut error = Errno(libc::ENOENT);
    for entry in std::env::split_paths(path.map_or(OsStr::new(DEFAULT_PATH), |(_, path)| path)) {
        match look_at(entry.join(name)) {
            Err(denied @ Errno(libc::EACCES)) => error = denied,
            Err(_) => {}
            found => return found,
        }
    }
    Err(error)
}
