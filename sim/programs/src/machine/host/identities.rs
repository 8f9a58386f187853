//! What programs see of a file instead of values that differ between runs.

use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

#[derive(Clone, Copy)]
pub(crate) struct Identity {
    pub(crate) inode: u64,
    pub(crate) modified_ns: i64,
}

/// The files of a host, or those of the shared folder.
#[derive(Clone)]
pub(crate) struct Identities {
    /// The number of their device, as programs see it.
    pub(crate) device: u64,
    /// By the real number of the inode.
    known: BTreeMap<u64, Identity>,
    made: u64,
}

impl Identities {
    pub(crate) fn of_host() -> Identities {
        Identities { device: 1, known: BTreeMap::new(), made: 0 }
    }

    /// Sockets and pipes have the device 2.
    pub(crate) fn of_shared_folder() -> Identities {
        Identities { device: 3, ..Identities::of_host() }
    }

    pub(crate) fn get(&mut self, inode: u64, now_ns: i64) -> &mut Identity {
        self.known.entry(inode).or_insert_with(|| {
            self.made += 1;
            Identity { inode: self.made, modified_ns: now_ns }
        })
    }

    /// Sets the time at which the file or folder at this path was modified.
    pub(crate) fn set_modified(&mut self, real: &Path, time_ns: i64) {
        if let Ok(metadata) = real.metadata() {
            self.get(metadata.ino(), time_ns).modified_ns = time_ns;
        }
    }

    /// Call this for each new file. The real file system may use the number of an old inode again.
    pub(crate) fn forget(&mut self, real: &Path) {
        if let Ok(metadata) = real.symlink_metadata() {
            self.known.remove(&metadata.ino());
        }
    }
}
