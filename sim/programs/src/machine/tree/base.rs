//! The folder below the layer of a host, and how its files appear.

use super::nodes::{Key, Status};
use super::{Owner, bytes, inside, joined};
use splitbrain_images::{Attributes, Index};
use std::fs::{self, Metadata};
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// If root runs the machine, its files in these folders are those of the system, not its own.
const OF_SYSTEM: [&str; 14] = [
    "/bin", "/boot", "/dev", "/etc", "/lib", "/lib32", "/lib64", "/libx32", "/proc", "/run",
    "/sbin", "/sys", "/usr", "/var",
];
/// These folders belong to the system, too, but their entries do not.
const OF_ALL_USERS: [&str; 7] = ["/", "/home", "/media", "/mnt", "/opt", "/srv", "/tmp"];

#[derive(Clone)]
pub(crate) struct Base {
    pub(super) folder: PathBuf,
    device: u64,
    /// The real user who runs the machine.
    user: u32,
    /// The real current folder and home folder. Each simulated user can reach them.
    entrances: [PathBuf; 2],
    /// The attributes of the files of an image. Those of its real files depend on the cache.
    index: Option<Arc<Index>>,
}

impl Base {
    pub(crate) fn new(folder: &Path) -> io::Result<Base> {
        let folder = folder.canonicalize()?;
        let home = std::env::var_os("HOME").unwrap_or_default().into();
        Ok(Base {
            device: folder.metadata()?.dev(),
            folder,
            user: fs::metadata("/proc/self")?.uid(),
            entrances: [std::env::current_dir().unwrap_or_default(), home],
            index: None,
        })
    }

    pub(crate) fn of_image(root: &Path, index: Arc<Index>) -> io::Result<Base> {
        Ok(Base { index: Some(index), ..Base::new(root)? })
    }

    pub(crate) fn is_image(&self) -> bool {
        self.index.is_some()
    }

    pub(crate) fn has_in_image(&self, real: &Path) -> bool {
        self.is_image() && inside(real, &self.folder).is_some()
    }

    /// Returns the attributes of a real file of the image.
    pub(super) fn in_image(&self, real: &Path) -> Option<&Attributes> {
        self.index.as_ref()?.get(&joined(Path::new("/"), inside(real, &self.folder)?))
    }

    pub(super) fn real_path(&self, seen: &Path) -> PathBuf {
        joined(&self.folder, inside(seen, Path::new("/")).unwrap_or(seen))
    }

    /// The base can have several real file systems, which become one.
    pub(super) fn inode(&self, (device, inode): Key) -> u64 {
        if device == self.device { inode } else { inode ^ device << 44 }
    }

    /// Describes a file outside of the machine. The files of the real user belong to `user`, so that
    /// a run does not depend on who starts it.
    pub(super) fn describe(&self, real: &Path, file: &Metadata, user: Owner) -> Status {
        if let Some(it) = self.in_image(real) {
            return Status {
                inode: it.inode,
                mode: it.mode,
                links: it.links,
                owner: (it.user, it.group),
                special_device: it.device,
                bytes: file.size(),
                ..Status::at(i128::from(it.modified_s) * 1_000_000_000)
            };
        }
        let is_users = file.uid() == self.user && (self.user != 0 || !self.is_of_system(real));
        let leads_in = |entrance: &PathBuf| inside(entrance, real).is_some();
        let is_opened =
            file.mode() & 0o011 != 0o011 && file.is_dir() && self.entrances.iter().any(leads_in);
        let modified_ns = i128::from(file.mtime()) * 1_000_000_000 + i128::from(file.mtime_nsec());
        Status {
            inode: self.inode((file.dev(), file.ino())),
            mode: file.mode() | if is_opened { 0o011 } else { 0 },
            links: file.nlink(),
            owner: if is_users { user } else { (file.uid(), file.gid()) },
            special_device: file.rdev(),
            bytes: file.size(),
            ..Status::at(modified_ns)
        }
    }

    fn is_of_system(&self, real: &Path) -> bool {
        let current = &self.entrances[0];
        if bytes(current).len() > 1 && inside(real, current).is_some() {
            return false;
        }
        let Some(rest) = inside(real, &self.folder) else { return false };
        let first = bytes(rest).split(|&byte| byte == b'/').next().unwrap_or_default();
        OF_SYSTEM.iter().rev().any(|folder| folder.as_bytes()[1..] == *first)
            || OF_ALL_USERS.iter().any(|folder| folder.as_bytes()[1..] == *bytes(rest))
    }
}
