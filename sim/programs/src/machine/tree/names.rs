//! Creates, removes and renames entries. The checks have the order of Linux's `fs/namei.c`, because
//! that decides the error of a call with several mistakes.

use super::layer::create_real;
use super::nodes::{Node, key_of, real_mode};
use super::resolve::Last;
use super::{Entry, Found, Origin, Status, View, fail, inside, joined};
use crate::machine::credentials::Capability;
use crate::machine::trace::tracee::{Errno, SysResult};
use rustix::fs::{AtFlags, CWD, RenameFlags};
use std::fs::{self, Metadata, Permissions};
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};

/// A further folder that a loss of power restores gets the owner of the one above it.
const REMOVED_FOLDERS_MAX: usize = 10_000;

/// What a new name stands for. Modes are those after the `umask`.
#[derive(Clone, Copy, Debug)]
pub(crate) enum New<'a> {
    Folder(u32),
    /// A file, a named pipe, a socket or a device. The mode includes the type.
    Node {
        mode: u32,
        device: u64,
    },
    /// A symbolic link with this target.
    Link(&'a Path),
    /// A further name of this file.
    Name(&'a Entry),
}

/// What a rename does if the new name exists.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Rename {
    Replace,
    Refuse,
    Exchange,
}

impl View<'_> {
    pub(crate) fn create(&mut self, found: &Found, new: New<'_>) -> SysResult<Entry> {
        if found.name().is_none() || found.entry.is_some() {
            return fail(libc::EEXIST);
        }
        if found.has_slash && !matches!(new, New::Folder(_)) {
            return fail(libc::ENOENT);
        }
        let (mode, device) = match new {
            New::Name(entry) => return self.link(entry, found),
            New::Folder(mode) => (libc::S_IFDIR | mode & 0o1777, 0),
            New::Node { mode, device } => (mode, device),
            New::Link(_) => (libc::S_IFLNK | 0o777, 0),
        };
        let (folder, real) = self.prepare_name(found)?;
        let is_device = matches!(mode & libc::S_IFMT, libc::S_IFCHR | libc::S_IFBLK);
        if is_device && (found.is_real() || !self.user.can(Capability::MakeDevices)) {
            return fail(libc::EPERM);
        }
        match new {
            New::Link(target) => std::os::unix::fs::symlink(target, &real)?,
            _ => create_real(&real, mode & (libc::S_IFMT | 0o777))?,
        }
        let file = real.symlink_metadata()?;
        let mut entry = self.adopt(&folder, found.seen(), real, &file, mode)?;
        if is_device {
            entry.status.special_device = device;
            self.node(&entry).status.special_device = device;
        }
        Ok(entry)
    }

    /// Checks that the user may add a name. Returns its folder and its real path.
    pub(super) fn prepare_name(&mut self, found: &Found) -> SysResult<(Entry, PathBuf)> {
        self.check_adding(&found.folder)?;
        let folder = self.copy_up(&found.folder, true)?;
        let real = folder.real.join(found.name().unwrap_or_default());
        Ok((folder, real))
    }

    fn check_adding(&self, folder: &Entry) -> SysResult<()> {
        if folder.is_removed {
            return fail(libc::ENOENT);
        }
        self.check(folder, libc::W_OK | libc::X_OK)
    }

    /// Gives a new real file its owner, mode and times.
    pub(super) fn adopt(
        &mut self,
        folder: &Entry,
        seen: PathBuf,
        real: PathBuf,
        file: &Metadata,
        mut mode: u32,
    ) -> SysResult<Entry> {
        let (key, is_own) = (key_of(file), folder.origin == Origin::Own);
        // The real `umask` is not that of the program.
        let permissions = if is_own { real_mode(mode) } else { mode & 0o777 };
        if !file.is_symlink() && file.mode() & 0o777 != permissions {
            fs::set_permissions(&real, Permissions::from_mode(permissions))?;
        }
        // The real file system may use the number of an old inode again.
        self.tree.changed.remove(&key);
        if is_own {
            let mut owner = (self.user.user.for_files, self.user.group.for_files);
            if folder.status.mode & libc::S_ISGID != 0 {
                owner.1 = folder.status.owner.1;
                if file.is_dir() {
                    mode |= libc::S_ISGID;
                } else if mode & libc::S_IXGRP != 0 && !self.keeps_group_bit(owner.1) {
                    mode &= !libc::S_ISGID;
                }
            }
            let (device, inode) = (folder.status.device, self.new_inode(folder.mount));
            let status = Status { device, inode, mode, owner, ..Status::at(self.now_ns.into()) };
            let names = (!file.is_dir()).then(|| file.nlink());
            self.nodes.all.insert(key, Node { status, names, ..Node::default() });
        }
        if file.nlink() > 0 {
            self.touch(folder);
        }
        Ok(self.describe(folder.mount, folder.origin, seen, real, file))
    }

    fn link(&mut self, entry: &Entry, found: &Found) -> SysResult<Entry> {
        self.check_mount(&found.folder)?;
        if entry.mount != found.folder.mount
            || matches!(entry.origin, Origin::Anonymous | Origin::System)
        {
            return fail(libc::EXDEV);
        }
        // These are the rules of `fs.protected_hardlinks`, which distributions turn on.
        let mode = entry.status.mode;
        let gives_rights = mode & libc::S_ISUID != 0 || mode & 0o2010 == 0o2010;
        let is_harmless =
            entry.is_file() && !gives_rights && self.check(entry, libc::R_OK | libc::W_OK).is_ok();
        if !is_harmless && !self.owns(entry) {
            return fail(libc::EPERM);
        }
        self.check_adding(&found.folder)?;
        if entry.is_folder() {
            return fail(libc::EPERM);
        }
        let awaits_name = self.nodes.all.get(&entry.key).is_some_and(|node| node.awaits_name);
        if entry.status.links == 0 && entry.origin != Origin::Real && !awaits_name {
            return fail(libc::ENOENT);
        }
        let entry = self.copy_up(entry, true)?;
        let (folder, real) = self.prepare_name(found)?;
        let is_handle = entry.is_detached && !entry.is_link();
        let flags = if is_handle { AtFlags::SYMLINK_FOLLOW } else { AtFlags::empty() };
        rustix::fs::linkat(CWD, &entry.real, CWD, &real, flags)?;
        self.count_names(&entry, 1);
        self.touch(&folder);
        let file = real.symlink_metadata()?;
        Ok(self.describe(folder.mount, folder.origin, found.seen(), real, &file))
    }

    fn count_names(&mut self, entry: &Entry, change: i64) {
        if change < 0 && entry.is_folder() && self.tree.is_durable(entry) {
            if self.tree.removed_folders.len() == REMOVED_FOLDERS_MAX {
                self.tree.removed_folders.pop_first();
            }
            self.tree.removed_folders.insert(entry.real.clone(), entry.status);
        }
        let node = self.nodes.all.get_mut(&entry.key).filter(|_| entry.origin == Origin::Own);
        let Some(node) = node else { return };
        if !entry.is_folder() {
            node.names = Some(entry.status.links.saturating_add_signed(change));
        }
        (node.awaits_name, node.status.changed_ns) = (false, self.now_ns.into());
    }

    /// Checks that the user may take a name from a folder. The caller expects a folder, or none.
    fn check_removing(&self, folder: &Entry, entry: &Entry, is_folder: bool) -> SysResult<()> {
        self.check(folder, libc::W_OK | libc::X_OK)?;
        let is_sticky = folder.status.mode & libc::S_ISVTX != 0;
        if is_sticky && folder.status.owner.0 != self.user.user.for_files && !self.owns(entry) {
            return fail(libc::EPERM);
        }
        match (is_folder, entry.is_folder()) {
            (true, false) => fail(libc::ENOTDIR),
            (false, true) => fail(libc::EISDIR),
            _ => Ok(()),
        }
    }

    /// Mounts stay where they are. On the real disk, a file of the system covers one of the user.
    fn check_movable(&self, found: &Found) -> SysResult<()> {
        let is_fixed = found.entry.as_ref().is_some_and(|entry| {
            self.tree.holds_mount(&entry.seen) || found.is_real() && entry.origin == Origin::System
        });
        if is_fixed { fail(libc::EBUSY) } else { Ok(()) }
    }

    fn check_empty(&mut self, entry: &Entry) -> SysResult<()> {
        let is_mount = self.tree.mount_at(&entry.seen).is_some();
        // The real kernel checks all other folders.
        let is_merged = entry.lower.is_some() || self.tree.holds_mount(&entry.seen);
        if entry.is_folder() && is_merged && !is_mount && !self.entries(entry)?.is_empty() {
            return fail(libc::ENOTEMPTY);
        }
        Ok(())
    }

    /// `unlink`, or `rmdir`.
    pub(crate) fn remove(&mut self, found: &Found, is_folder: bool) -> SysResult<()> {
        match found.last {
            Last::Name(_) => self.check_mount(&found.folder)?,
            _ if !is_folder => return fail(libc::EISDIR),
            Last::Dot => return fail(libc::EINVAL),
            Last::DotDot => return fail(libc::ENOTEMPTY),
            Last::Root => return fail(libc::EBUSY),
        }
        let entry = found.entry.as_ref().ok_or(Errno(libc::ENOENT))?;
        if found.has_slash && !is_folder {
            return fail(if entry.is_folder() { libc::EISDIR } else { libc::ENOTDIR });
        }
        self.check_removing(&found.folder, entry, is_folder)?;
        self.check_empty(entry)?;
        self.check_movable(found)?;
        let folder = self.copy_up(&found.folder, true)?;
        match entry.origin {
            Origin::Base | Origin::System => {}
            _ if is_folder => fs::remove_dir(&entry.real)?,
            _ => fs::remove_file(&entry.real)?,
        }
        self.count_names(entry, -1);
        self.record_moves(&[(entry, None)]);
        self.leave(&folder, entry);
        Ok(())
    }

    /// Returns `false` if both names are those of one file. Nothing changes then.
    pub(crate) fn rename(&mut self, old: &Found, new: &Found, how: Rename) -> SysResult<bool> {
        let entry = self.check_rename_paths(old, new, how)?;
        if new.entry.as_ref().is_some_and(|other| other.key == entry.key) {
            return Ok(false);
        }
        let exchanged = new.entry.as_ref().filter(|_| how == Rename::Exchange);
        self.check_removing(&old.folder, entry, entry.is_folder())?;
        match &new.entry {
            Some(other) => {
                self.check_removing(&new.folder, other, exchanged.unwrap_or(entry).is_folder())?;
            }
            None => self.check_adding(&new.folder)?,
        }
        // A folder that moves gets another entry `..`.
        for moved in [entry].into_iter().chain(exchanged) {
            if moved.is_folder() && old.folder.seen != new.folder.seen {
                self.check(moved, libc::W_OK)?;
            }
        }
        self.check_movable(old)?;
        self.check_movable(new)?;
        let replaced = new.entry.as_ref().filter(|_| exchanged.is_none());
        replaced.map_or(Ok(()), |replaced| self.check_empty(replaced))?;

        let (from, to) = (self.copy_up(&old.folder, true)?, self.copy_up(&new.folder, true)?);
        let entry = self.copy_up(entry, true)?;
        let exchanged = exchanged.map(|other| self.copy_up(other, true)).transpose()?;
        let flags = if exchanged.is_some() { RenameFlags::EXCHANGE } else { RenameFlags::empty() };
        let real = to.real.join(new.name().unwrap_or_default());
        rustix::fs::renameat_with(CWD, &entry.real, CWD, real, flags)?;

        let mut moves = vec![(&entry, Some(new.seen()))];
        moves.extend(exchanged.as_ref().map(|other| (other, Some(old.seen()))));
        moves.extend(replaced.map(|other| (other, None)));
        self.record_moves(&moves);
        for ((entry, new_name), folder) in moves.into_iter().zip([&from, &to]) {
            self.count_names(entry, if new_name.is_some() { 0 } else { -1 });
            self.leave(folder, entry);
        }
        self.touch(&to);
        Ok(true)
    }

    /// The checks of a rename that do not depend on the user. Returns the entry that moves.
    fn check_rename_paths<'a>(
        &self,
        old: &'a Found,
        new: &Found,
        how: Rename,
    ) -> SysResult<&'a Entry> {
        match (old.name(), new.name()) {
            _ if old.folder.mount != new.folder.mount => return fail(libc::EXDEV),
            (Some(_), Some(_)) => self.check_mount(&old.folder)?,
            (Some(_), None) if how == Rename::Refuse => return fail(libc::EEXIST),
            _ => return fail(libc::EBUSY),
        }
        let entry = old.entry.as_ref().ok_or(Errno(libc::ENOENT))?;
        match (how, &new.entry) {
            (_, None) if how == Rename::Exchange || new.folder.is_removed => {
                return fail(libc::ENOENT);
            }
            (Rename::Refuse, Some(_)) => return fail(libc::EEXIST),
            (Rename::Exchange, Some(other)) if new.has_slash && !other.is_folder() => {
                return fail(libc::ENOTDIR);
            }
            _ => {}
        }
        if !entry.is_folder() && (old.has_slash || new.has_slash && how != Rename::Exchange) {
            return fail(libc::ENOTDIR);
        }
        if inside(&new.folder.seen, &entry.seen).is_some() {
            return fail(libc::EINVAL);
        }
        if new.entry.as_ref().is_some_and(|other| inside(&old.folder.seen, &other.seen).is_some()) {
            return fail(if how == Rename::Exchange { libc::EINVAL } else { libc::ENOTEMPTY });
        }
        Ok(entry)
    }

    /// Call this after an entry has left a folder. The base must not show through.
    fn leave(&mut self, folder: &Entry, entry: &Entry) {
        if let (Some(node), Some(_)) = (self.nodes.all.get_mut(&folder.key), &entry.lower) {
            node.hidden.extend(entry.seen.file_name().map(ToOwned::to_owned));
        }
        self.nodes.generation += u64::from(entry.is_folder() || entry.is_link());
        self.touch(folder);
    }

    /// Notes the new names of entries, for the descriptors that lead to the base.
    fn record_moves(&mut self, moves: &[(&Entry, Option<PathBuf>)]) {
        let is_layered = |it: &Entry| self.tree.mount_of(it).storage == super::Storage::Layered;
        let concerns_base = |it: &Entry| it.lower.is_some() || it.is_folder() && is_layered(it);
        if !moves.iter().any(|(entry, _)| concerns_base(entry)) {
            return;
        }
        for (entry, _) in moves {
            if let Some(lower) = &entry.lower {
                self.tree.moved.entry(lower.clone()).or_insert_with(|| Some(entry.seen.clone()));
            }
        }
        let follow = |name: &mut Option<PathBuf>| {
            let moved = moves.iter().find_map(|(entry, new)| {
                let rest = inside(name.as_ref()?, &entry.seen)?;
                Some(new.as_ref().map(|new| joined(new, rest)))
            });
            if let Some(moved) = moved {
                *name = moved;
            }
        };
        if moves.iter().any(|(entry, new)| entry.is_folder() && new.is_some()) {
            return self.tree.moved.values_mut().for_each(follow);
        }
        for lower in moves.iter().filter_map(|(entry, _)| entry.lower.as_ref()) {
            self.tree.moved.get_mut(lower).into_iter().for_each(follow);
        }
    }
}
