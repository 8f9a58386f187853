//! The entries of a folder, from the layer, the base and the mounts.
//!
//! As in ext4, the position of an entry is a hash of its name. So a descriptor needs no other state
//! than its position, and the order does not depend on the real file system.

use super::layer::system_inode;
use super::{Caller, Entry, Follow, Origin, View, fail};
use crate::machine::trace::tracee::SysResult;
use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::fs::FileType;
use std::os::unix::fs::{DirEntryExt as _, FileTypeExt as _};
use std::path::{Path, PathBuf};
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// The position after the last entry. Each real file system accepts it.
pub(crate) const END_OF_LISTING: u64 = (1 << 31) - 1;

#[derive(Clone, Debug)]
pub(crate) struct Listed {
    pub(crate) name: OsString,
    pub(crate) inode: u64,
    /// The type, such as `S_IFREG`.
    pub(crate) kind: u32,
    /// Several entries can have the same one.
    pub(crate) position: u64,
}

/// The last listing. A large folder needs many calls.
#[derive(Clone, Default)]
pub(super) struct Cache {
    folder: Option<(PathBuf, u64)>,
    entries: Vec<Listed>,
}

fn kind_of(kind: FileType) -> u32 {
    match () {
        () if kind.is_file() => libc::S_IFREG,
        () if kind.is_dir() => libc::S_IFDIR,
        () if kind.is_symlink() => libc::S_IFLNK,
        () if kind.is_fifo() => libc::S_IFIFO,
        () if kind.is_socket() => libc::S_IFSOCK,
        () if kind.is_char_device() => libc::S_IFCHR,
        () => libc::S_IFBLK,
    }
}

impl View<'_> {
    /// Returns the entries from this position on, in their order. `described` has the names and
    /// types that the system has in the folder.
    pub(crate) fn list(
        &mut self,
        folder: &Entry,
        position: u64,
        described: BTreeMap<String, u32>,
    ) -> SysResult<&[Listed]> {
        if folder.is_removed {
            return fail(libc::ENOENT);
        }
        let identity = Some((folder.seen.clone(), folder.status.inode));
        if position == 0 || self.tree.listing.folder != identity {
            // The order of an image is the same wherever it runs.
            let order = if folder.mount == 0 { 0 } else { self.tree.order };
            let mut entries = self.entries(folder)?;
            entries.extend(described.into_iter().map(|(name, kind)| Listed {
                inode: system_inode(&folder.seen.join(&name)),
                name: name.into(),
                kind,
                position: 0,
            }));
            for entry in &mut entries {
                let hash = xxh3_64_with_seed(entry.name.as_encoded_bytes(), order);
                // Processes and descriptors are in the order of their numbers.
                let name = entry.name.to_str().filter(|_| folder.origin == Origin::System);
                let number = name.and_then(|name| name.parse().ok());
                entry.position = 2 + number.unwrap_or(hash) % (END_OF_LISTING - 2);
            }
            let parent =
                folder.seen.parent().and_then(|it| self.resolve(None, it, Follow::Yes).ok());
            let parent = parent.and_then(|found| found.entry).map_or(folder.status, |it| it.status);
            for (position, name, inode) in [(0, ".", folder.status.inode), (1, "..", parent.inode)]
            {
                entries.push(Listed { name: name.into(), inode, kind: libc::S_IFDIR, position });
            }
            entries.sort_unstable_by(|a, b| (a.position, &a.name).cmp(&(b.position, &b.name)));
            self.tree.listing = Cache { folder: identity, entries };
        }
        let entries = &self.tree.listing.entries;
        Ok(&entries[entries.partition_point(|entry| entry.position < position)..])
    }

    /// Returns the entries without `.` and `..`, in any order and without positions.
    pub(super) fn entries(&mut self, folder: &Entry) -> SysResult<Vec<Listed>> {
        let (mut entries, mut taken) = (Vec::new(), BTreeSet::new());
        for mount in &self.tree.mounts {
            if let Some(name) =
                mount.at.file_name().filter(|_| mount.at.parent() == Some(&folder.seen))
                && taken.insert(name.to_owned())
            {
                let kind = if mount.real.is_file() { libc::S_IFREG } else { libc::S_IFDIR };
                let inode = system_inode(&mount.at);
                entries.push(Listed { name: name.to_owned(), inode, kind, position: 0 });
            }
        }
        if folder.origin == Origin::System {
            return Ok(entries);
        }
        if folder.origin != Origin::Own {
            self.add_real_entries(&folder.real, &taken, &mut entries)?;
            return Ok(entries);
        }
        let mut own = Vec::new();
        for entry in folder.real.read_dir()? {
            let entry = entry?;
            own.push((entry.file_name(), entry.ino()));
        }
        // Files that the tree has not seen get their numbers in this order.
        own.sort_unstable();
        for (name, real_inode) in own {
            let status = match self.nodes.all.get(&(folder.key.0, real_inode)) {
                Some(node) => Some(node.status),
                None => self.child(folder, &name, None)?.map(|entry| entry.status),
            };
            if let Some(status) = status.filter(|_| taken.insert(name.clone())) {
                let kind = status.mode & libc::S_IFMT;
                entries.push(Listed { name, inode: status.inode, kind, position: 0 });
            }
        }
        if let Some(lower) = &folder.lower {
            let node = self.nodes.all.get(&folder.key);
            taken.extend(node.into_iter().flat_map(|node| node.hidden.iter().cloned()));
            self.add_real_entries(lower, &taken, &mut entries)?;
        }
        Ok(entries)
    }

    fn add_real_entries(
        &self,
        real: &Path,
        taken: &BTreeSet<OsString>,
        entries: &mut Vec<Listed>,
    ) -> SysResult<()> {
        let device = super::nodes::key_of(&real.metadata()?).0;
        for entry in real.read_dir()? {
            let entry = entry?;
            let name = entry.file_name();
            if let (false, Ok(kind)) = (taken.contains(&name), entry.file_type()) {
                let (inode, kind) = match self.tree.base.in_image(&real.join(&name)) {
                    Some(file) => (file.inode, file.mode & libc::S_IFMT),
                    None => (self.tree.base.inode((device, entry.ino())), kind_of(kind)),
                };
                entries.push(Listed { name, inode, kind, position: 0 });
            }
        }
        Ok(())
    }
}
