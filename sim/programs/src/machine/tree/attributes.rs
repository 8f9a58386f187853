//! Owners, modes, times and extended attributes, with the checks of Linux.

use super::nodes::{Node, real_mode};
use super::{Entry, Origin, Status, Storage, View, fail};
use crate::machine::credentials::Capability;
use crate::machine::trace::tracee::{Errno, SysResult};
use rustix::fs::{Access, AtFlags, CWD, Timespec, Timestamps};
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;

const SECOND_NS: i128 = 1_000_000_000;

/// ext4 stores the times from 1901 to 2446.
const SECONDS: std::ops::RangeInclusive<i128> = -(1 << 31)..=(1 << 34) - 1 - (1 << 31);

/// ext4 has one block for the extended attributes of a file, in which each one has a header.
const EXTENDED_BYTES_MAX: usize = 4096 - 36;
const EXTENDED_HEADER_BYTES: usize = 16;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum NewTime {
    Now,
    Unchanged,
    /// Nanoseconds since 1970.
    At(i128),
}

impl View<'_> {
    /// The node of an entry. A file outside of the machine gets one with its first change.
    pub(super) fn node(&mut self, entry: &Entry) -> &mut Node {
        let is_outside = matches!(entry.origin, Origin::Base | Origin::Real | Origin::System);
        let nodes = if is_outside { &mut self.tree.changed } else { &mut self.nodes.all };
        nodes.entry(entry.key).or_insert_with(|| Node { status: entry.status, ..Node::default() })
    }

    /// Call this when the content of a file or a folder has changed.
    pub(crate) fn touch(&mut self, entry: &Entry) {
        if entry.origin == Origin::Own {
            self.nodes.touch(entry.real_inode(), self.now_ns);
        }
    }

    pub(crate) fn status(&mut self, entry: &Entry) -> Status {
        let is_merged = entry.origin == Origin::Own
            && entry.is_folder()
            && !entry.is_removed
            && (entry.lower.is_some() || self.tree.holds_mount(&entry.seen));
        if is_merged && let Ok(entries) = self.entries(entry) {
            let folders = entries.iter().filter(|it| it.kind == libc::S_IFDIR).count();
            return Status { links: 2 + folders as u64, ..entry.status };
        }
        entry.status
    }

    /// The answer of `access`.
    pub(crate) fn access(&self, entry: &Entry, wanted: i32) -> SysResult<()> {
        self.check(entry, wanted)?;
        if entry.origin == Origin::Real && !entry.is_link() {
            rustix::fs::access(&entry.real, Access::from_bits_retain(wanted as u32))?;
        }
        Ok(())
    }

    /// Returns the entry whose attributes can change.
    fn changeable(&mut self, entry: &Entry) -> SysResult<Entry> {
        match (entry.origin, self.tree.mount_of(entry).storage) {
            (Origin::System, Storage::Layered) => self.copy_up(entry, true),
            (Origin::System, _) => fail(libc::EPERM),
            _ => self.check_mount(entry).map(|()| entry.clone()),
        }
    }

    fn change(&mut self, entry: &Entry, change: impl FnOnce(&mut Node)) {
        let now_ns = self.now_ns.into();
        let node = self.node(entry);
        node.status.changed_ns = now_ns;
        change(node);
        self.nodes.generation += u64::from(entry.is_folder());
    }

    /// Whether the user may set `S_ISGID` for a file of this group.
    pub(super) fn keeps_group_bit(&self, group: u32) -> bool {
        self.user.is_in_group(group) || self.user.can(Capability::KeepSetId)
    }

    pub(crate) fn set_mode(&mut self, entry: &Entry, mode: u32) -> SysResult<()> {
        let entry = self.changeable(entry)?;
        if entry.is_link() {
            return fail(libc::EOPNOTSUPP);
        }
        if !self.owns(&entry) {
            return fail(libc::EPERM);
        }
        let allowed = if self.keeps_group_bit(entry.status.owner.1) { 0o7777 } else { 0o5777 };
        let mode = entry.kind() | mode & allowed;
        let real = if entry.origin == Origin::Real { mode } else { real_mode(mode) };
        if entry.origin != Origin::Base {
            fs::set_permissions(&entry.real, Permissions::from_mode(real))?;
        }
        self.change(&entry, |node| node.status.mode = mode);
        Ok(())
    }

    /// `None` keeps the user or the group. The real owner never changes.
    pub(crate) fn set_owner(&mut self, entry: &Entry, new: [Option<u32>; 2]) -> SysResult<()> {
        let entry = self.changeable(entry)?;
        let Status { owner, mode, .. } = entry.status;
        let loses_group_bit = mode & libc::S_IXGRP != 0 || !self.keeps_group_bit(owner.1);
        let lost = libc::S_ISUID | if loses_group_bit { libc::S_ISGID } else { 0 };
        let lost = if entry.is_folder() { 0 } else { mode & lost };
        if !self.user.may_change_owner(owner, new) || lost != 0 && !self.owns(&entry) {
            return fail(libc::EPERM);
        }
        self.change(&entry, |node| {
            node.status.owner = (new[0].unwrap_or(owner.0), new[1].unwrap_or(owner.1));
            node.status.mode &= !lost;
        });
        Ok(())
    }

    /// Sets the times of the last access and of the last modification.
    pub(crate) fn set_times(&mut self, entry: &Entry, times: [NewTime; 2]) -> SysResult<()> {
        // `touch /dev/null` is common, and the times of the system are always the present one.
        let is_touch = times == [NewTime::Now; 2];
        if is_touch && entry.kind() == libc::S_IFCHR && entry.origin == Origin::System {
            return self.check(entry, libc::W_OK);
        }
        let entry = self.changeable(entry)?;
        if !self.owns(&entry) {
            if is_touch { self.check(&entry, libc::W_OK) } else { fail(libc::EPERM) }?;
        }
        if entry.origin == Origin::Real {
            let [last_access, last_modification] = times.map(|time| match time {
                NewTime::Now => Timespec { tv_sec: 0, tv_nsec: libc::UTIME_NOW },
                NewTime::Unchanged => Timespec { tv_sec: 0, tv_nsec: libc::UTIME_OMIT },
                NewTime::At(ns) => Timespec {
                    tv_sec: ns.div_euclid(SECOND_NS) as i64,
                    tv_nsec: ns.rem_euclid(SECOND_NS) as i64,
                },
            });
            let flags = if entry.is_link() { AtFlags::SYMLINK_NOFOLLOW } else { AtFlags::empty() };
            let times = Timestamps { last_access, last_modification };
            return Ok(rustix::fs::utimensat(CWD, &entry.real, &times, flags)?);
        }
        let now_ns = self.now_ns.into();
        self.change(&entry, |Node { status, .. }| {
            for (time, stored) in
                times.iter().zip([&mut status.accessed_ns, &mut status.modified_ns])
            {
                *stored = match *time {
                    NewTime::Now => now_ns,
                    NewTime::Unchanged => *stored,
                    NewTime::At(ns) => {
                        ns.clamp(SECONDS.start() * SECOND_NS, SECONDS.end() * SECOND_NS)
                    }
                };
            }
        });
        Ok(())
    }

    /// Only the names in `user.` exist, as on a file system without access control lists and
    /// labels. See `xattr(7)`.
    fn check_extended(&self, entry: &Entry, name: &[u8], wanted: i32) -> SysResult<()> {
        let absent = fail(if wanted == libc::W_OK { libc::EPERM } else { libc::ENODATA });
        if name.starts_with(b"trusted.") || name.starts_with(b"security.") {
            return absent;
        }
        if name.starts_with(b"system.") || entry.origin == Origin::System {
            return fail(libc::EOPNOTSUPP);
        }
        let is_known = name.starts_with(b"user.");
        let is_sticky = entry.is_folder() && entry.status.mode & libc::S_ISVTX != 0;
        if is_known && !entry.is_file() && !entry.is_folder()
            || is_known && is_sticky && wanted == libc::W_OK && !self.owns(entry)
        {
            return absent;
        }
        self.check(entry, wanted)?;
        match name {
            b"user." => fail(libc::EINVAL),
            _ if is_known => Ok(()),
            _ => fail(libc::EOPNOTSUPP),
        }
    }

    fn existing_node(&self, entry: &Entry) -> Option<&Node> {
        self.nodes.all.get(&entry.key).or_else(|| self.tree.changed.get(&entry.key))
    }

    pub(crate) fn extended(&self, entry: &Entry, name: &[u8]) -> SysResult<Vec<u8>> {
        self.check_extended(entry, name, libc::R_OK)?;
        let value = self.existing_node(entry).and_then(|node| node.extended.get(name));
        value.cloned().ok_or(Errno(libc::ENODATA))
    }

    /// The names of all extended attributes, each with a final zero.
    pub(crate) fn extended_names(&self, entry: &Entry) -> Vec<u8> {
        let names = self.existing_node(entry).into_iter().flat_map(|node| node.extended.keys());
        names.flat_map(|name| name.iter().chain(&[0])).copied().collect()
    }

    /// `None` removes the attribute. `flags` may have `XATTR_CREATE` or `XATTR_REPLACE`.
    pub(crate) fn set_extended(
        &mut self,
        entry: &Entry,
        name: &[u8],
        value: Option<Vec<u8>>,
        flags: i32,
    ) -> SysResult<()> {
        self.check_extended(entry, name, libc::W_OK)?;
        let mut all = self.existing_node(entry).map(|it| it.extended.clone()).unwrap_or_default();
        match all.remove(name) {
            Some(_) if flags & libc::XATTR_CREATE != 0 => return fail(libc::EEXIST),
            None if flags & libc::XATTR_REPLACE != 0 || value.is_none() => {
                return fail(libc::ENODATA);
            }
            _ => all.extend(value.map(|value| (name.to_vec(), value))),
        }
        let space = |(name, value): (&Vec<u8>, &Vec<u8>)| {
            let name_bytes = name.len() - "user.".len();
            EXTENDED_HEADER_BYTES + name_bytes.next_multiple_of(4) + value.len().next_multiple_of(4)
        };
        if all.iter().map(space).sum::<usize>() > EXTENDED_BYTES_MAX {
            return fail(libc::ENOSPC);
        }
        self.change(entry, |node| node.extended = all);
        Ok(())
    }
}
