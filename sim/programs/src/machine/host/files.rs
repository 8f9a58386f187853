//! The real folders of a machine and of its hosts. The [tree](crate::machine::tree) decides what
//! programs see of them.

use crate::machine::snapshot::FileCopy;
use splitbrain::NodeId;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::Once;
use tempfile::TempDir;

/// The data folder as programs see it.
pub(crate) const DATA_FOLDER: &str = "/splitbrain/data";

/// The folder that several hosts can have in common.
pub(crate) const SHARED_FOLDER: &str = "/splitbrain/shared";

/// Contains these two folders. No fault touches its other entries.
pub(crate) const OWN_FOLDER: &str = "/splitbrain";

const MEMORY: &str = "/dev/shm";
const PREFIX: &str = "splitbrain-run-";

/// The real folder of a machine.
pub(crate) struct Sandbox {
    pub(crate) path: PathBuf,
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
            None if forbids_programs(MEMORY) && !forbids_programs(std::env::temp_dir()) => {
                create_in(&std::env::temp_dir()).or_else(|_| create_in(Path::new(MEMORY)))?
            }
            None => create_in(Path::new(MEMORY)).or_else(|_| create_in(&std::env::temp_dir()))?,
        };
        let lock = File::open(folder.path())?;
        lock.lock()?;
        let (path, device) = (folder.path().canonicalize()?, lock.metadata()?.dev());
        Ok(Sandbox { path, device, _folder: folder, _lock: lock })
    }

    /// A folder that several hosts have.
    pub(crate) fn shared(&self, number: usize) -> PathBuf {
        self.path.join(format!("shared-{number}"))
    }
}

/// Whether a folder is mounted with `noexec`, as `/dev/shm` is in a Docker container.
fn forbids_programs(folder: impl AsRef<Path>) -> bool {
    let flags = rustix::fs::statvfs(folder.as_ref()).map(|it| it.f_flag);
    flags.is_ok_and(|flags| flags.contains(rustix::fs::StatVfsMountFlags::NOEXEC))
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

/// The real folders of a host.
#[derive(Clone)]
pub(crate) struct Files {
    pub(super) root: PathBuf,
}

impl Files {
    pub(crate) fn create(sandbox: &Sandbox, host: NodeId) -> io::Result<Files> {
        let files = Files { root: sandbox.path.join(format!("{:04}", host.index())) };
        for folder in [files.data(), files.trash(), files.system()] {
            fs::create_dir_all(folder)?;
        }
        Ok(files)
    }

    pub(crate) fn relocate(&mut self, copy: &FileCopy) {
        self.root = copy.path(&self.root);
    }

    pub(crate) fn data(&self) -> PathBuf {
        self.root.join("data")
    }

    /// The folder of a further mount.
    pub(crate) fn volume(&self, number: usize) -> PathBuf {
        self.root.join(format!("volume-{number}"))
    }

    /// Keeps deleted files until their deletion is durable.
    pub(crate) fn trash(&self) -> PathBuf {
        self.root.join("trash")
    }

    /// Contains the files that describe the host, such as `etc/hosts` and `proc/uptime`.
    pub(crate) fn system(&self) -> PathBuf {
        self.root.join("system")
    }

    pub(crate) fn clock_file(&self) -> PathBuf {
        self.root.join("clock")
    }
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
