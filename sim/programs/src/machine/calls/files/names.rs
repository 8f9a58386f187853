//! Calls that create, remove or rename an entry of a folder, except for `open`. The disk follows
//! those in durable folders.

use super::inotify::{leaving, subject, with_watches};
use super::{At, CURRENT, FileCall, Target};
use crate::machine::Action;
use crate::machine::calls::{Answer, Flags, Pointer, SUCCESS, fail};
use crate::machine::net::stack::SocketFile;
use crate::machine::trace::tracee::SysResult;
use crate::machine::tree::{Caller as _, FileKey, Follow, Found, New, Rename};
use splitbrain::world::CrashPoint;
use std::path::Path;

impl FileCall<'_> {
    /// Fails if the disk has no space for a new entry at this real path.
    pub(super) fn check_space(&mut self, real: &Path, is_folder: bool) -> SysResult<()> {
        let disk = &mut self.machine.hosts[self.call.host.index()].disk;
        let fits = !disk.contains(real) || disk.has_room_for_entry(is_folder);
        if fits { Ok(()) } else { fail(libc::ENOSPC) }
    }

    fn create(&mut self, found: &Found, new: New<'_>) -> SysResult<FileKey> {
        if found.entry.is_none() {
            self.check_space(&found.real(), matches!(new, New::Folder { .. }))?;
        }
        let entry = self.view().create(found, new)?;
        let created = subject(&entry, found.last_name());
        with_watches(self.machine, |watches| watches.has_created(&created));
        let disk = &mut self.machine.hosts[self.call.host.index()].disk;
        if disk.contains(&entry.real) {
            disk.has_created(self.machine.now, entry.real);
        } else if found.is_real() {
            self.warn_of_real_change(&entry.real);
        }
        Ok(created.file)
    }

    pub(super) fn mkdir(&mut self, at: At, mode: u32) -> Answer {
        let found = self.find_name(at)?;
        self.create(&found, New::Folder(self.masked(mode))).and(SUCCESS)
    }

    pub(super) fn mknod(&mut self, at: At, mode: u32, device: u32) -> Answer {
        let kind = match mode & libc::S_IFMT {
            0 | libc::S_IFREG => libc::S_IFREG,
            kind @ (libc::S_IFIFO | libc::S_IFSOCK | libc::S_IFCHR | libc::S_IFBLK) => kind,
            libc::S_IFDIR => return fail(libc::EPERM),
            _ => return fail(libc::EINVAL),
        };
        let found = self.find_name(at)?;
        self.create(&found, New::Node { mode: kind | self.masked(mode), device: device.into() })
            .and(SUCCESS)
    }

    pub(super) fn symlink(&mut self, target: Pointer, at: At) -> Answer {
        let target = self.read_path(target)?;
        if target.as_os_str().is_empty() {
            return fail(libc::ENOENT);
        }
        let found = self.find_name(at)?;
        self.create(&found, New::Link(&target)).and(SUCCESS)
    }

    pub(super) fn link(&mut self, old: At, new: At, flags: Flags) -> Answer {
        let follows =
            flags.only(libc::AT_SYMLINK_FOLLOW | libc::AT_EMPTY_PATH)?.has(libc::AT_SYMLINK_FOLLOW);
        let stays = if follows { 0 } else { libc::AT_SYMLINK_NOFOLLOW };
        let entry = self.find(Target::Path(old, Flags(flags.0 & libc::AT_EMPTY_PATH | stays)))?;
        let found = self.find_name(new)?;
        self.create(&found, New::Name(&entry)).and(SUCCESS)
    }

    pub(super) fn remove(&mut self, at: At, flags: Flags) -> Answer {
        let is_folder = flags.only(libc::AT_REMOVEDIR)?.has(libc::AT_REMOVEDIR);
        let (found, host) = (self.find_name(at)?, self.call.host);
        let (real, disk) = (found.real(), &self.machine.hosts[host.index()].disk);
        let kept = if disk.contains(&real) { disk.keep(&real) } else { None };
        self.view().remove(&found, is_folder)?;
        if let Some((removed, was_last)) = leaving(&found) {
            with_watches(self.machine, |watches| watches.has_removed(&removed, was_last));
        }
        if found.is_real() {
            self.warn_of_real_change(&real);
        }
        let machine = &mut *self.machine;
        machine.report(host, |it| it.hosts[host.index()].disk.name_of(&real).map(Action::Removed));
        if let Some(kept) = kept {
            machine.hosts[host.index()].disk.has_removed(machine.now, kept);
        }
        SUCCESS
    }

    pub(super) fn rename(&mut self, old: At, new: At, flags: u32) -> Answer {
        let how = match flags {
            0 => Rename::Replace,
            libc::RENAME_NOREPLACE => Rename::Refuse,
            libc::RENAME_EXCHANGE => Rename::Exchange,
            // Not all file systems have `RENAME_WHITEOUT`.
            _ => return fail(libc::EINVAL),
        };
        let (old, new, host) = (self.find_name(old)?, self.find_name(new)?, self.call.host);
        // After this error, `mv` copies the file, and so the lines of a line file are not lost.
        if self.machine.line_files.find(&new.seen()).is_some() {
            return fail(libc::EXDEV);
        }
        let (from, to, disk) = (old.real(), new.real(), &self.machine.hosts[host.index()].disk);
        let is_on_disk = disk.contains(&to);
        let replaced = if is_on_disk && how == Rename::Replace { disk.keep(&to) } else { None };
        if !self.view().rename(&old, &new, how)? {
            return SUCCESS;
        }
        let is_exchange = how == Rename::Exchange;
        for (from, to) in
            [(&old, &new), (&new, &old)].into_iter().take(1 + usize::from(is_exchange))
        {
            if let Some(entry) = &from.entry {
                let [left, reached] = [from, to].map(|found| subject(entry, found.last_name()));
                let replaced = leaving(to).filter(|_| !is_exchange);
                with_watches(self.machine, |watches| {
                    watches.has_moved(&left, &reached, replaced.as_ref());
                });
            }
        }
        if new.is_real() {
            self.warn_of_real_change(&to);
        }
        let machine = &mut *self.machine;
        if is_on_disk {
            machine.report(host, |machine| {
                let name = |real| machine.hosts[host.index()].disk.name_of(real);
                Some(Action::Renamed { from: name(&from)?, to: name(&to)? })
            });
            let disk = &mut machine.hosts[host.index()].disk;
            match how {
                Rename::Exchange => disk.has_exchanged(machine.now, from, to),
                _ => disk.has_renamed(machine.now, from, to, replaced),
            }
            machine.reach(host, CrashPoint::Compaction);
        }
        SUCCESS
    }

    /// Creates the file of a Unix socket.
    pub(in crate::machine::calls) fn bind_socket(&mut self, path: &Path) -> SysResult<SocketFile> {
        let found = self.walk(CURRENT, path, Follow::Never, 0)?;
        match found.entry {
            Some(_) => fail(libc::EADDRINUSE),
            None if found.is_real() => Ok(SocketFile::Absent(found.seen())),
            None => {
                let new = New::Node { mode: libc::S_IFSOCK | self.masked(0o777), device: 0 };
                self.create(&found, new).map(SocketFile::Stored)
            }
        }
    }

    /// Returns the file of a Unix socket, if the caller may connect to it.
    pub(in crate::machine::calls) fn find_socket(&mut self, path: &Path) -> SysResult<SocketFile> {
        let found = self.walk(CURRENT, path, Follow::Yes, 0)?;
        if found.is_real() {
            let file = SocketFile::Absent(found.seen());
            let exists =
                found.entry.is_some() || self.machine.stack(self.call.host).has_socket_at(&file);
            return if exists { Ok(file) } else { fail(libc::ENOENT) };
        }
        let entry = found.existing()?;
        self.view().check(&entry, libc::W_OK)?;
        if entry.kind() == libc::S_IFSOCK {
            Ok(SocketFile::Stored(entry.file()))
        } else {
            fail(libc::ECONNREFUSED)
        }
    }
}
