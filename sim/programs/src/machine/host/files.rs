//! The folders of the hosts. Each host has its own data folder, `/tmp` and `/dev/shm`, and sees the
//! real file system everywhere else.
//!
//! Programs see the same paths in every run, because runs depend on them. The machine translates
//! paths in system calls. A mount namespace would need rights that containers do not have.

use crate::machine::Command;
use splitbrain::NodeId;
use std::collections::BTreeSet;
use std::ffi::{OsStr, OsString};
use std::fs::{self, File};
use std::io::{self, Write as _};
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};
use std::sync::Once;
use tempfile::TempDir;

/// The data folder as programs see it.
pub(crate) const DATA_FOLDER: &str = "/splitbrain/data";

/// The folder that several hosts can have in common.
pub(crate) const SHARED_FOLDER: &str = "/splitbrain/shared";

/// Contains these two folders. No fault touches its other entries.
pub(crate) const OWN_FOLDER: &str = "/splitbrain";

/// The folders that each host has for itself, with their real names.
const PRIVATE: [(&str, &str); 4] =
    [(OWN_FOLDER, "disk"), ("/tmp", "tmp"), ("/var/tmp", "var-tmp"), ("/dev/shm", "shm")];

const PREFIX: &str = "splitbrain-run-";

/// The real folder of a machine.
pub(crate) struct Sandbox {
    path: PathBuf,
    /// The device of its file system.
    pub(crate) device: u64,
    _folder: TempDir,
    /// Shows other processes that the folder is in use.
    _lock: File,
}

impl Sandbox {
    pub(crate) fn create() -> io::Result<Sandbox> {
        static SWEEP: Once = Once::new();
        let create_in = |parent: &Path| {
            let folder = tempfile::Builder::new().prefix(PREFIX).tempdir_in(parent)?;
            SWEEP.call_once(|| remove_abandoned(parent));
            io::Result::Ok(folder)
        };
        // Memory is faster than a disk, unless the user has chosen a folder.
        let folder = match std::env::var_os("SPLITBRAIN_TMPDIR") {
            Some(parent) => create_in(Path::new(&parent))?,
            None => {
                create_in(Path::new("/dev/shm")).or_else(|_| create_in(&std::env::temp_dir()))?
            }
        };
        let lock = File::open(folder.path())?;
        lock.lock()?;
        let (path, device) = (folder.path().canonicalize()?, lock.metadata()?.dev());
        Ok(Sandbox { path, device, _folder: folder, _lock: lock })
    }
}

/// Deletes the folders of commands that were killed.
fn remove_abandoned(parent: &Path) {
    for entry in fs::read_dir(parent).into_iter().flatten().flatten() {
        let path = entry.path();
        // A machine locks its folder before it creates the hosts.
        if entry.file_name().to_string_lossy().starts_with(PREFIX)
            && entry.file_type().is_ok_and(|kind| kind.is_dir())
            && path.join("0000").exists()
            && File::open(&path).is_ok_and(|folder| folder.try_lock().is_ok())
        {
            let _ = fs::remove_dir_all(path);
        }
    }
}

/// The files of a host.
pub(crate) struct Files {
    root: PathBuf,
    /// Real files and folders inside the private folders that programs see all the same.
    visible: BTreeSet<PathBuf>,
    /// The real path of the shared folder, if the host has it.
    shared: Option<PathBuf>,
}

impl Files {
    pub(crate) fn create(sandbox: &Sandbox, host: NodeId) -> io::Result<Files> {
        let root = sandbox.path.join(format!("{:04}", host.index()));
        let files = Files { root, visible: BTreeSet::new(), shared: None };
        for folder in [files.data(), files.trash(), files.system()] {
            fs::create_dir_all(folder)?;
        }
        files.clear_temporary();
        Ok(files)
    }

    pub(crate) fn data(&self) -> PathBuf {
        self.root.join("disk/data")
    }

    /// Keeps deleted files until their deletion is durable.
    pub(crate) fn trash(&self) -> PathBuf {
        self.root.join("trash")
    }

    /// Contains the replacements of files such as `/etc/hosts`.
    pub(crate) fn system(&self) -> PathBuf {
        self.root.join("system")
    }

    pub(crate) fn clock_file(&self) -> PathBuf {
        self.root.join("clock")
    }

    pub(crate) fn contains(&self, real: &Path) -> bool {
        real.starts_with(&self.root) || self.is_shared(real)
    }

    pub(crate) fn has_shared_folder(&self) -> bool {
        self.shared.is_some()
    }

    pub(crate) fn is_shared(&self, real: &Path) -> bool {
        self.shared.as_ref().is_some_and(|shared| real.starts_with(shared))
    }

    pub(crate) fn attach_shared_folder(&mut self, sandbox: &Sandbox) -> io::Result<()> {
        if self.shared.is_none() {
            let shared = sandbox.path.join("shared");
            fs::create_dir_all(&shared)?;
            // Relative paths are not translated, and follow this link.
            std::os::unix::fs::symlink(&shared, self.real_path(Path::new(SHARED_FOLDER)))?;
            self.shared = Some(shared);
        }
        Ok(())
    }

    pub(crate) fn clear_data(&self) {
        clear(&self.data());
    }

    pub(crate) fn clear_temporary(&self) {
        for (_, name) in &PRIVATE[1..] {
            clear(&self.root.join(name));
        }
    }

    /// Keeps the real entries of `/tmp` visible that a command needs: those with the current
    /// folder or with its working folder, and those that its words or variables name.
    pub(crate) fn show_named_folders(&mut self, command: &Command, folder: &Path) {
        let current = std::env::current_dir().unwrap_or_default();
        let values = command.environment.iter().map(|(_, value)| value);
        let words = command.arguments.iter().chain(values).map(OsString::as_os_str);
        for word in
            words.chain([command.program.as_os_str(), current.as_os_str(), folder.as_os_str()])
        {
            let word = word.to_string_lossy();
            let parts = word.split([' ', ':', '=', ',', ';', '"', '\'']).chain([&*word]);
            for (path, (private, _)) in parts.flat_map(|part| PRIVATE.map(|of| (part, of))) {
                let inside = Path::new(path).strip_prefix(private).ok();
                let entry = inside.and_then(|inside| inside.iter().next());
                let entry = entry.map(|entry| Path::new(private).join(entry));
                self.visible.extend(entry.filter(|entry| entry.exists()));
            }
        }
        if PRIVATE.iter().any(|(private, _)| current == Path::new(private)) {
            self.visible.insert(current);
        }
    }

    /// Translates a path that a program uses.
    pub(crate) fn real_path(&self, seen: &Path) -> PathBuf {
        // The text stays as it is: a final slash changes the meaning of a path.
        let rest_after = |folder: &str| {
            seen.strip_prefix(folder).ok()?;
            seen.as_os_str().as_bytes().strip_prefix(folder.as_bytes())
        };
        let shared =
            self.shared.as_ref().and_then(|real| Some((rest_after(SHARED_FOLDER)?, real.clone())));
        let private =
            |(folder, name): &(&str, &str)| Some((rest_after(folder)?, self.root.join(name)));
        match shared.or_else(|| PRIVATE.iter().find_map(private)) {
            Some((rest, mut real)) if !self.visible.iter().any(|path| seen.starts_with(path)) => {
                real.as_mut_os_string().push(OsStr::from_bytes(rest));
                real
            }
            _ => seen.to_owned(),
        }
    }

    /// Translates a real path into the one that programs see.
    pub(crate) fn seen_path(&self, real: &Path) -> PathBuf {
        let translate = |seen: &str, folder: &Path| {
            let rest = real.strip_prefix(folder).ok()?;
            Some(Path::new(seen).components().chain(rest.components()).collect())
        };
        let shared = self.shared.as_ref().and_then(|folder| translate(SHARED_FOLDER, folder));
        let private = |(seen, name): &(&str, &str)| translate(seen, &self.root.join(name));
        shared.or_else(|| PRIVATE.iter().find_map(private)).unwrap_or_else(|| real.to_owned())
    }
}

/// Creates or replaces a real file, and the folders above it.
pub(crate) fn create(real: &Path, content: &[u8], is_executable: bool) -> io::Result<()> {
    real.parent().map_or(Ok(()), fs::create_dir_all)?;
    write_and_close(real, |mut file| {
        file.set_len(0)?;
        file.set_permissions(fs::Permissions::from_mode(if is_executable {
            0o755
        } else {
            0o644
        }))?;
        file.write_all(content)
    })
}

/// Changes a file, and returns when it can be executed.
///
/// If another thread starts a process meanwhile, that process has the file open for writing until its
/// `exec`, which causes `ETXTBSY`. It also inherits the lock, so a second lock waits for it.
pub(crate) fn write_and_close(
    real: &Path,
    change: impl FnOnce(&File) -> io::Result<()>,
) -> io::Result<()> {
    let file = File::options().write(true).create(true).truncate(false).open(real)?;
    // A program may hold the lock.
    let is_locked = file.try_lock().is_ok();
    change(&file)?;
    drop(file);
    if is_locked { File::open(real)?.lock_shared() } else { Ok(()) }
}

/// A failure shows later, as an error of the program that uses the folder.
fn clear(folder: &Path) {
    let _ = fs::remove_dir_all(folder);
    let _ = fs::create_dir_all(folder);
}
