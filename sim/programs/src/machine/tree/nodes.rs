//! What the tree remembers about each file. Real owners, times and inode numbers would differ
//! between runs, and real modes would lock out the machine itself.

use super::Owner;
use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::fs::Metadata;
use std::os::unix::fs::MetadataExt as _;
use std::path::PathBuf;

/// The real device and inode of a file.
pub(super) type Key = (u64, u64);

pub(super) fn key_of(file: &Metadata) -> Key {
    (file.dev(), file.ino())
}

/// What `stat` shows. Times are nanoseconds since 1970.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Status {
    pub(crate) device: u64,
    pub(crate) inode: u64,
    /// The type and the permissions.
    pub(crate) mode: u32,
    pub(crate) links: u64,
    pub(crate) owner: Owner,
    pub(crate) special_device: u64,
    pub(crate) bytes: u64,
    pub(crate) accessed_ns: i128,
    pub(crate) modified_ns: i128,
    pub(crate) changed_ns: i128,
    pub(crate) created_ns: i128,
}

impl Status {
    /// A status with four equal times.
    pub(crate) fn at(time_ns: i128) -> Status {
        Status {
            accessed_ns: time_ns,
            modified_ns: time_ns,
            changed_ns: time_ns,
            created_ns: time_ns,
            ..Status::default()
        }
    }
}

#[derive(Clone, Debug, Default)]
pub(super) struct Node {
    /// The size and the number of links are those of the real file.
    pub(super) status: Status,
    /// The number of its names, if the tree has counted them. The disk adds real links of its own.
    pub(super) names: Option<u64>,
    /// Whether it comes from `O_TMPFILE`, and may still get its first name.
    pub(super) awaits_name: bool,
    pub(super) extended: BTreeMap<Vec<u8>, Vec<u8>>,
    /// The real path of the file of the base that it is a copy of.
    pub(super) lower: Option<PathBuf>,
    /// The whiteouts of a folder: the names in `lower` that no longer count.
    pub(super) hidden: BTreeSet<OsString>,
}

/// The files of all hosts of a machine. Hosts can share folders, so they share this table.
#[derive(Clone)]
pub(crate) struct Nodes {
    /// The real device with the folders of the machine.
    pub(super) real_device: u64,
    pub(super) all: BTreeMap<Key, Node>,
    /// The last inode number of each simulated device.
    numbers: BTreeMap<u64, u64>,
    /// Increases whenever a path may lead to another folder than before.
    pub(super) generation: u64,
}

impl Nodes {
    pub(crate) fn new(real_device: u64) -> Nodes {
        Nodes { real_device, all: BTreeMap::new(), numbers: BTreeMap::new(), generation: 0 }
    }

    pub(super) fn new_inode(&mut self, device: u64) -> u64 {
        let last = self.numbers.entry(device).or_insert(1);
        *last += 1;
        *last
    }

    /// The status of a named pipe of the machine, by its real device and inode.
    pub(crate) fn find(&self, key: Key) -> Option<Status> {
        self.all.get(&key).map(|node| Status { links: node.names.unwrap_or(1), ..node.status })
    }

    /// Call this when the content of a file of the machine changes.
    pub(crate) fn touch(&mut self, real_inode: u64, now_ns: i64) {
        if let Some(Node { status, .. }) = self.all.get_mut(&(self.real_device, real_inode)) {
            (status.modified_ns, status.changed_ns) = (now_ns.into(), now_ns.into());
        }
    }
}

/// The permissions of the real file. The machine can always use it, and other real users cannot
/// change it.
pub(super) fn real_mode(mode: u32) -> u32 {
    let is_executable = mode & libc::S_IFMT == libc::S_IFDIR || mode & 0o111 != 0;
    mode & 0o755 | if is_executable { 0o700 } else { 0o600 }
}
