//! Finds the entries of folders in the layer and in the base, and copies them up.
//!
//! The layer is a real folder with the paths that programs see. Unlike in overlayfs, whiteouts are
//! in memory, and each copied folder remembers its source. So a folder of the base can be renamed.

use super::mounts::Content;
use super::nodes::{Node, key_of, real_mode};
use super::{
    ANONYMOUS_DEVICE, Entry, Origin, Special, Status, Storage, View, bytes, fail, inside, joined,
};
use crate::machine::host::files::write_and_close;
use crate::machine::trace::tracee::{Errno, SysResult};
use rustix::fs::{CWD, FileType, Mode};
use std::ffi::OsStr;
use std::fs::{self, File, Metadata, Permissions};
use std::io;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};
use xxhash_rust::xxh3::xxh3_64;

/// The numbers of new files in the root start here, above those of the base.
const FIRST_INODE_OF_LAYER: u64 = 1 << 40;

/// The limit for a file that is copied to the layer, and for the first content of a volume.
pub(super) const COPIED_BYTES_MAX: u64 = 1 << 30;

/// Like `lstat`, but a missing file is no error.
fn look_at(real: &Path) -> SysResult<Option<Metadata>> {
    match real.symlink_metadata() {
        Ok(file) => Ok(Some(file)),
        Err(error) if error.raw_os_error() == Some(libc::ENOENT) => Ok(None),
        Err(error) => Err(error.into()),
    }
}

/// The files of the system are written again for each use, so their real inodes change.
pub(super) fn system_inode(seen: &Path) -> u64 {
    xxh3_64(bytes(seen)) >> 33 | 1 << 41
}

impl View<'_> {
    pub(super) fn new_inode(&mut self, mount: usize) -> u64 {
        let first = if mount == 0 || self.tree.mounts[mount].storage == Storage::Layered {
            FIRST_INODE_OF_LAYER
        } else {
            0
        };
        first + self.nodes.new_inode(self.tree.mounts[mount].device)
    }

    /// Combines what the real kernel and the tree know about a file.
    pub(super) fn describe(
        &mut self,
        mount: usize,
        origin: Origin,
        seen: PathBuf,
        real: PathBuf,
        file: &Metadata,
    ) -> Entry {
        let (key, now) = (key_of(file), Status::at(self.now_ns.into()));
        let mut device = self.tree.mounts[mount].device;
        let lower;
        let mut status = match origin {
            Origin::Own | Origin::Anonymous => {
                if !self.nodes.all.contains_key(&key) {
                    let status = self.first_status(mount, origin, &real, file);
                    self.nodes.all.insert(key, Node { status, ..Node::default() });
                }
                let node = &self.nodes.all[&key];
                (device, lower) = (node.status.device, node.lower.clone());
                Status { links: node.names.unwrap_or(file.nlink()), ..node.status }
            }
            Origin::Base | Origin::Real => {
                let status = self.tree.base.describe(&real, file, self.tree.user);
                lower = (origin == Origin::Base).then(|| real.clone());
                match self.tree.changed.get(&key) {
                    Some(node) if origin == Origin::Base => {
                        Status { links: status.links, ..node.status }
                    }
                    Some(node) => Status { owner: node.status.owner, ..status },
                    None => status,
                }
            }
            Origin::System => {
                let (inode, special_device) = (system_inode(&seen), file.rdev());
                let mode = file.mode() | if file.is_file() { 0o444 } else { 0 };
                lower = (mount == 0).then(|| real.clone());
                Status { inode, mode, special_device, links: 1 + u64::from(file.is_dir()), ..now }
            }
        };
        (status.device, status.bytes) = (device, if file.is_dir() { 4096 } else { file.size() });
        Entry {
            seen,
            real,
            origin,
            status,
            is_removed: false,
            is_detached: false,
            is_plain: false,
            mount,
            key,
            lower,
            link: None,
        }
    }

    /// The status of a file that the tree has not created.
    fn first_status(
        &mut self,
        index: usize,
        origin: Origin,
        real: &Path,
        file: &Metadata,
    ) -> Status {
        let status = Status { mode: file.mode(), ..Status::at(self.now_ns.into()) };
        if origin == Origin::Anonymous {
            let owner = (self.user.user.for_files, self.user.group.for_files);
            let inode = FIRST_INODE_OF_LAYER + self.nodes.new_inode(ANONYMOUS_DEVICE);
            return Status { device: ANONYMOUS_DEVICE, inode, owner, ..status };
        }
        if let Some(status) = self.tree.removed_folders.remove(real).filter(|_| file.is_dir()) {
            return status;
        }
        let inode = self.new_inode(index);
        let mount = &self.tree.mounts[index];
        let status = Status { device: mount.device, inode, owner: self.tree.user, ..status };
        if real == mount.real {
            let owner = if mount.storage == Storage::Temporary { (0, 0) } else { status.owner };
            return Status { mode: libc::S_IFDIR | mount.mode, owner, ..status };
        }
        // The disk has restored the file under another name.
        let folder = real.parent().and_then(|folder| folder.metadata().ok());
        let folder = folder.and_then(|folder| self.nodes.all.get(&key_of(&folder)));
        Status { owner: folder.map_or(status.owner, |folder| folder.status.owner), ..status }
    }

    fn entry_at(
        &mut self,
        mount: usize,
        origin: Origin,
        seen: PathBuf,
        real: PathBuf,
    ) -> SysResult<Option<Entry>> {
        Ok(look_at(&real)?.map(|file| self.describe(mount, origin, seen, real, &file)))
    }

    /// Returns an entry with its present status.
    pub(super) fn refreshed(&mut self, entry: Entry) -> SysResult<Entry> {
        if entry.origin == Origin::System || entry.is_removed {
            return Ok(entry);
        }
        let (file, is_detached) = (entry.real.metadata()?, entry.is_detached);
        let entry = self.describe(entry.mount, entry.origin, entry.seen, entry.real, &file);
        Ok(Entry { is_detached, ..entry })
    }

    /// The folder `/`.
    pub(super) fn top(&mut self) -> SysResult<Entry> {
        self.top_of(0)?.ok_or(Errno(libc::ENOENT))
    }

    /// The folder of a mount.
    fn top_of(&mut self, index: usize) -> SysResult<Option<Entry>> {
        let super::Mount { at, real, storage, content, .. } = self.tree.mounts[index].clone();
        match (storage, content) {
            (Storage::Real, _) => self.entry_at(index, Origin::Real, at, real),
            (Storage::Layered, Content::Real(lower)) if !real.exists() => {
                self.entry_at(index, Origin::Base, at, lower)
            }
            _ => self.entry_at(index, Origin::Own, at, real),
        }
    }

    /// Returns the folder that really has an entry: the one below a temporary folder, if the entry
    /// shows through.
    pub(super) fn holder(&mut self, folder: Entry, seen: &Path) -> SysResult<Entry> {
        if folder.mount != 0
            && self.tree.visible.contains(seen)
            && self.tree.mount_at(seen).is_none()
        {
            return Ok(self.stored_at(&folder.seen)?.unwrap_or(folder));
        }
        Ok(folder)
    }

    /// Whether [`stored`](View::stored) alone finds all entries of a folder.
    pub(super) fn is_plain(&self, folder: &Entry) -> bool {
        self.tree.mount_of(folder).storage != Storage::System
            && bytes(&folder.seen) != b"/etc"
            && !self.tree.holds_mount(&folder.seen)
    }

    /// Whether the system must be asked for this entry of a folder.
    pub(super) fn may_be_special(&self, folder: &Entry, seen: &Path) -> bool {
        let is_system = |mount: usize| self.tree.mounts[mount].storage == Storage::System;
        match self.tree.mount_at(seen) {
            Some(mount) => is_system(mount),
            None => is_system(folder.mount) || folder.mount == 0 && bytes(&folder.seen) == b"/etc",
        }
    }

    /// Returns an entry of a folder. `special` is what the system has there.
    pub(super) fn child(
        &mut self,
        folder: &Entry,
        name: &OsStr,
        special: Option<Special>,
    ) -> SysResult<Option<Entry>> {
        let seen = folder.seen.join(name);
        let mounted = self.tree.mount_at(&seen);
        let mount = mounted.unwrap_or(folder.mount);
        match self.tree.mounts[mount].storage {
            Storage::System => {
                let real = || Special::Real { real: seen.clone(), owner: (0, 0) };
                let special = special.unwrap_or_else(real);
                self.special(mount, seen, special)
            }
            _ if mounted.is_none() => self.stored(folder, name, seen, special),
            Storage::Temporary if self.tree.visible.contains(&seen) => self.stored_at(&seen),
            _ => self.top_of(mount),
        }
    }

    /// Like [`child`](View::child), but ignores mounts.
    pub(super) fn stored(
        &mut self,
        folder: &Entry,
        name: &OsStr,
        seen: PathBuf,
        special: Option<Special>,
    ) -> SysResult<Option<Entry>> {
        if folder.origin == Origin::Own {
            let real = folder.real.join(name);
            if let Some(file) = look_at(&real)? {
                let entry = self.describe(folder.mount, Origin::Own, seen, real, &file);
                return Ok(Some(Entry { is_detached: folder.is_detached, ..entry }));
            }
            if self.nodes.all.get(&folder.key).is_some_and(|node| node.hidden.contains(name)) {
                return Ok(None);
            }
        }
        match (special, &folder.lower) {
            (Some(special), _) => self.special(folder.mount, seen, special),
            (None, Some(lower)) => {
                self.entry_at(folder.mount, Origin::Base, seen, lower.join(name))
            }
            (None, None) if folder.origin == Origin::Real => {
                let entry = self.entry_at(folder.mount, Origin::Real, seen, folder.real.join(name));
                Ok(entry?.map(|entry| Entry { is_detached: folder.is_detached, ..entry }))
            }
            (None, None) => Ok(None),
        }
    }

    fn special(&mut self, mount: usize, seen: PathBuf, it: Special) -> SysResult<Option<Entry>> {
        let (real, owner, link) = match it {
            Special::Missing => return Ok(None),
            Special::Real { real, owner } => (real, owner, None),
            Special::Device { number, permissions, owner } => {
                let entry = self.entry_at(mount, Origin::System, seen, "/dev/null".into())?;
                let (mode, special_device) = (libc::S_IFCHR | permissions, number);
                let status = |status| Status { mode, owner, special_device, ..status };
                return Ok(entry.map(|entry| Entry { status: status(entry.status), ..entry }));
            }
            // `O_PATH` can open a link, so some real link must stand for it.
            Special::Link { target, handle } => {
                ("/proc/self".into(), (0, 0), Some((target, handle)))
            }
        };
        Ok(self.entry_at(mount, Origin::System, seen, real)?.map(|entry| {
            let length = link.as_ref().map(|(target, _)| bytes(target).len() as u64);
            let bytes = length.unwrap_or(entry.status.bytes);
            Entry { status: Status { owner, bytes, ..entry.status }, link, ..entry }
        }))
    }

    /// Returns the entry that the mount of the root has at a path without links.
    pub(super) fn stored_at(&mut self, seen: &Path) -> SysResult<Option<Entry>> {
        self.stored_in(0, seen)
    }

    /// Like [`stored_at`](View::stored_at), for the mount with this index.
    pub(super) fn stored_in(&mut self, mount: usize, seen: &Path) -> SysResult<Option<Entry>> {
        let rest = inside(seen, &self.tree.mounts[mount].at).unwrap_or(seen);
        let mut entry = self.top_of(mount)?.ok_or(Errno(libc::ENOENT))?;
        for name in rest {
            if !entry.is_folder() {
                return Ok(None);
            }
            let Some(next) = self.stored(&entry, name, entry.seen.join(name), None)? else {
                return Ok(None);
            };
            entry = next;
        }
        Ok(Some(entry))
    }

    /// Returns an entry that can change: itself, or its new copy in the layer.
    pub(super) fn copy_up(&mut self, entry: &Entry, has_content: bool) -> SysResult<Entry> {
        let is_below = matches!(entry.origin, Origin::Base | Origin::System);
        if !is_below || self.tree.mount_of(entry).storage != Storage::Layered {
            return Ok(entry.clone());
        }
        if entry.is_removed {
            return fail(libc::ENOENT);
        }
        if has_content && entry.status.bytes > COPIED_BYTES_MAX {
            self.tree.too_large = Some(entry.seen.clone());
            return fail(libc::ENOSPC);
        }
        let (mount, mut above) = (entry.mount, Vec::new());
        let super::Mount { at, real: layer, .. } = self.tree.mounts[mount].clone();
        let in_layer = |seen: &Path| joined(&layer, inside(seen, &at).unwrap_or(seen));
        for seen in entry.seen.ancestors().skip(1).take_while(|it| inside(it, &at).is_some()) {
            if in_layer(seen).symlink_metadata().is_ok() {
                break;
            }
            above.push(self.stored_in(mount, seen)?.ok_or(Errno(libc::ENOENT))?);
        }
        for entry in above.iter().rev().chain([entry]) {
            let real = in_layer(&entry.seen);
            if real.symlink_metadata().is_ok() {
                continue;
            }
            let changed = self.tree.changed.get(&entry.key).cloned();
            let mut node = changed.unwrap_or(Node { status: entry.status, ..Node::default() });
            // As in overlayfs, the other names of the file keep the old content.
            if !entry.is_folder() && entry.status.links > 1 {
                node.status.inode = self.new_inode(mount);
            }
            node.lower = Some(entry.real.clone());
            self.copy(&entry.real, &real, node, has_content)?;
            self.tree.moved.insert(entry.real.clone(), Some(entry.seen.clone()));
            self.nodes.generation += u64::from(entry.is_folder());
        }
        let copy = self.entry_at(mount, Origin::Own, entry.seen.clone(), in_layer(&entry.seen))?;
        copy.ok_or(Errno(libc::ENOENT))
    }

    /// Creates a file of the machine like a real one. A folder stays empty.
    pub(super) fn copy(
        &mut self,
        source: &Path,
        real: &Path,
        node: Node,
        has_content: bool,
    ) -> SysResult<()> {
        let mode = node.status.mode;
        match mode & libc::S_IFMT {
            libc::S_IFLNK => std::os::unix::fs::symlink(source.read_link()?, real)?,
            libc::S_IFREG if has_content => {
                let mut source = File::open(source)?;
                let copied =
                    write_and_close(real, |mut it| io::copy(&mut source, &mut it).map(drop));
                copied.inspect_err(|_| drop(fs::remove_file(real)))?;
            }
            _ => create_real(real, mode)?,
        }
        if mode & libc::S_IFMT != libc::S_IFLNK {
            fs::set_permissions(real, Permissions::from_mode(real_mode(mode)))?;
        }
        self.nodes.all.insert(key_of(&real.symlink_metadata()?), node);
        Ok(())
    }
}

/// Creates an empty real file or folder. A regular file stands for a device.
pub(super) fn create_real(real: &Path, mode: u32) -> SysResult<()> {
    let permissions = Mode::from_raw_mode(mode);
    let kind = match mode & libc::S_IFMT {
        libc::S_IFDIR => return Ok(rustix::fs::mkdir(real, permissions)?),
        libc::S_IFIFO => FileType::Fifo,
        libc::S_IFSOCK => FileType::Socket,
        _ => FileType::RegularFile,
    };
    Ok(rustix::fs::mknodat(CWD, real, kind, permissions, 0)?)
}
