//! The checks of `open` and `truncate`. The real kernel then opens the real file.

use super::{Entry, Found, Origin, View, fail};
use crate::machine::terminal;
use crate::machine::trace::tracee::SysResult;
use std::path::{Path, PathBuf};

/// What an `open` has to do.
#[derive(Debug)]
pub(crate) enum Opening {
    Existing(Entry),
    /// It creates a file at this real path, and then calls [`has_created`](View::has_created).
    New {
        folder: Entry,
        seen: PathBuf,
        real: PathBuf,
    },
    /// It creates a file without a name, and then calls
    /// [`has_created_unnamed`](View::has_created_unnamed).
    Unnamed {
        folder: Entry,
    },
}

/// The real devices that programs may open, as in a container. All others could change the real machine.
const DEVICES: [(u32, u32, &str); 5] = [
    (1, 3, "/dev/null"),
    (1, 5, "/dev/zero"),
    (1, 7, "/dev/full"),
    (1, 8, "/dev/random"),
    (1, 9, "/dev/urandom"),
];

impl View<'_> {
    pub(crate) fn open(&mut self, found: Found, flags: i32) -> SysResult<Opening> {
        let has = |bits: i32| flags & bits == bits;
        if has(libc::O_CREAT) {
            match &found.entry {
                _ if found.has_slash && found.name().is_some() => return fail(libc::EISDIR),
                None => {
                    let (folder, real) = self.prepare_name(&found)?;
                    return Ok(Opening::New { folder, seen: found.seen(), real });
                }
                Some(_) if has(libc::O_EXCL) => return fail(libc::EEXIST),
                Some(entry) if entry.is_folder() => return fail(libc::EISDIR),
                Some(_) => {}
            }
        }
        let mut entry = found.existing()?;
        if has(libc::O_DIRECTORY) && !entry.is_folder() {
            return fail(libc::ENOTDIR);
        }
        if has(libc::O_PATH) {
            return Ok(Opening::Existing(entry));
        }
        if has(libc::O_TMPFILE) {
            self.check(&entry, libc::W_OK | libc::X_OK)?;
            return Ok(Opening::Unnamed { folder: self.copy_up(&entry, true)? });
        }
        let writes = flags & (libc::O_ACCMODE | libc::O_TRUNC) != 0;
        let reads = flags & libc::O_ACCMODE != libc::O_WRONLY;
        match entry.kind() {
            libc::S_IFLNK => return fail(libc::ELOOP),
            libc::S_IFDIR if writes => return fail(libc::EISDIR),
            _ => self.check(
                &entry,
                (libc::R_OK * i32::from(reads)) | (libc::W_OK * i32::from(writes)),
            )?,
        }
        if has(libc::O_NOATIME) && !self.owns(&entry) {
            return fail(libc::EPERM);
        }
        match entry.kind() {
            libc::S_IFREG if writes => entry = self.copy_up(&entry, !has(libc::O_TRUNC))?,
            libc::S_IFSOCK => return fail(libc::ENXIO),
            libc::S_IFBLK => return fail(libc::EPERM),
            libc::S_IFCHR if !terminal::is_device(entry.status.special_device) => {
                let number = entry.status.special_device;
                let known = DEVICES.iter().find(|it| libc::makedev(it.0, it.1) == number);
                let Some((.., real)) = known else { return fail(libc::EPERM) };
                entry.real = real.into();
            }
            _ => {}
        }
        Ok(Opening::Existing(entry))
    }

    /// The flags with which the real kernel opens an existing entry.
    pub(crate) fn real_flags(entry: &Entry, flags: i32) -> i32 {
        let is_handle = entry.is_detached && !entry.is_link();
        let checked = libc::O_CREAT | libc::O_NOATIME;
        flags & !checked & !if is_handle { libc::O_NOFOLLOW } else { 0 }
    }

    /// `mode` has the permissions after the `umask`.
    pub(crate) fn has_created(
        &mut self,
        folder: &Entry,
        [seen, real]: [PathBuf; 2],
        mode: u32,
    ) -> SysResult<Entry> {
        let file = real.metadata()?;
        self.adopt(folder, seen, real, &file, libc::S_IFREG | mode)
    }

    /// `handle` is the real path of the new descriptor.
    pub(crate) fn has_created_unnamed(
        &mut self,
        folder: &Entry,
        handle: &Path,
        mode: u32,
        may_get_name: bool,
    ) -> SysResult<Entry> {
        let entry = self.has_created(folder, [folder.seen.join("#"), handle.to_owned()], mode)?;
        if entry.origin == Origin::Own {
            self.node(&entry).awaits_name = may_get_name;
        }
        Ok(entry)
    }

    /// Checks a `truncate`. Returns the file whose size may change.
    pub(crate) fn prepare_resize(&mut self, entry: &Entry, size_bytes: u64) -> SysResult<Entry> {
        match entry.kind() {
            libc::S_IFREG => self.check(entry, libc::W_OK)?,
            libc::S_IFDIR => return fail(libc::EISDIR),
            _ => return fail(libc::EINVAL),
        }
        self.copy_up(entry, size_bytes > 0)
    }
}
