//! The disk of a host: what its data folder would contain after a loss of power.
//!
//! Programs write real files. The disk remembers how to undo each change that is not durable yet.
//! A sync of a file makes its content durable. Any sync makes all earlier changes of names durable,
//! as the journal of ext4 does.

use super::files;
use crate::machine::trace::sys;
use splitbrain::engine::parts::Delays;
use splitbrain::world::Unsynced;
use splitbrain::{Latency, Time};
use std::collections::VecDeque;
use std::fs::{self, File};
use std::io;
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::{FileExt as _, MetadataExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::Duration;

/// Linux writes changes back after this time without a sync (`vm.dirty_expire_centisecs`).
const WRITE_BACK_AFTER: Duration = Duration::from_secs(30);

/// Linux also writes back when too much memory is dirty. This bounds the memory of the disk.
const UNSYNCED_BYTES_MAX: u64 = 256 << 20;

/// A disk writes a sector completely or not at all.
const SECTOR_BYTES: u64 = 512;
const PAGE_BYTES: u64 = 4096;

/// A file in the data folder.
pub(crate) struct DataFile {
    /// It is only open for reading, because nobody can execute a file that is open for writing.
    real: File,
    pub(crate) inode: u64,
    /// Its path inside the data folder when it was opened.
    name: PathBuf,
}

impl DataFile {
    pub(crate) fn size_bytes(&self) -> u64 {
        self.real.metadata().map_or(0, |metadata| metadata.len())
    }

    /// Changes the content, even if the file is read-only or has no name by now.
    fn change(&self, change: impl FnOnce(&File) -> io::Result<()>) -> io::Result<()> {
        let permissions = self.real.metadata()?.permissions();
        self.real.set_permissions(fs::Permissions::from_mode(0o600))?;
        let path = format!("/proc/self/fd/{}", self.real.as_raw_fd());
        let changed = files::write_and_close(Path::new(&path), change);
        self.real.set_permissions(permissions).and(changed)
    }
}

/// A [`DataFile`] that a program has opened for writing.
#[derive(Clone)]
pub(crate) struct OpenFile {
    pub(crate) file: Rc<DataFile>,
    /// Whether each write includes a sync (`O_SYNC` or `O_DSYNC`).
    pub(crate) is_synchronous: bool,
}

/// A write, or a change of the size of a file.
struct Write {
    file: Rc<DataFile>,
    offset: u64,
    /// The number of bytes written. 0 if only the size has changed.
    bytes: u64,
    /// The old content from `offset` on. It leaves out holes at the end of the file.
    old: Vec<u8>,
    old_size_bytes: u64,
}

enum Undo {
    Write(Write),
    /// Removes a new file, link or folder.
    Remove(PathBuf),
    /// Moves an entry back, after a `rename` or out of the trash.
    Move {
        from: PathBuf,
        to: PathBuf,
    },
    CreateFolder(PathBuf),
    Exchange(PathBuf, PathBuf),
}

struct Change {
    number: u64,
    at: Time,
    undo: Undo,
}

pub(crate) struct Disk {
    data: PathBuf,
    /// The real folders on this disk, each with its name in reports.
    folders: Vec<(PathBuf, PathBuf)>,
    trash: PathBuf,
    changes: VecDeque<Change>,
    changes_made: u64,
    unsynced_bytes: u64,
    /// Writes whose sync has failed. Linux marks their pages as clean, so no later sync stores
    /// them (Rebello and others, "Can Applications Recover from fsync Failures?", 2020).
    abandoned: Vec<Write>,
    pub(crate) delays: Delays,
    pub(crate) busy_until: Time,
    pub(crate) is_failing: bool,
    pub(crate) is_full: bool,
    /// When a call has last failed because of one of these two faults.
    pub(crate) failed_at: Option<Time>,
}

impl Disk {
    pub(crate) fn new(data: PathBuf, trash: PathBuf, latency: &Latency) -> Disk {
        let mut disk = Disk {
            data: data.clone(),
            folders: Vec::new(),
            trash,
            changes: VecDeque::new(),
            changes_made: 0,
            unsynced_bytes: 0,
            abandoned: Vec::new(),
            delays: Delays::new(latency),
            busy_until: Time::ZERO,
            is_failing: false,
            is_full: false,
            failed_at: None,
        };
        disk.add_folder(data, PathBuf::new());
        disk
    }

    /// Puts a real folder on this disk. Its present content is durable.
    pub(crate) fn add_folder(&mut self, real: PathBuf, shown_as: PathBuf) {
        self.folders.push((real, shown_as));
    }

    pub(crate) fn set_latency(&mut self, latency: &Latency) {
        self.delays = Delays::new(latency);
    }

    pub(crate) fn contains(&self, real: &Path) -> bool {
        self.folders.iter().any(|(folder, _)| real.starts_with(folder))
    }

    /// Returns the path of a file inside the data folder, if it is there.
    pub(crate) fn name_of(&self, real: &Path) -> Option<PathBuf> {
        let mut folders = self.folders.iter();
        folders.find_map(|(folder, shown_as)| Some(shown_as.join(real.strip_prefix(folder).ok()?)))
    }

    pub(crate) fn open(&self, real: &Path) -> io::Result<Rc<DataFile>> {
        // Opening a named pipe would wait.
        if !real.metadata()?.is_file() {
            return Err(io::Error::from_raw_os_error(if real.is_dir() {
                libc::EISDIR
            } else {
                libc::EINVAL
            }));
        }
        let file = File::open(real)?;
        let name = self.name_of(real).unwrap_or_else(|| real.to_owned());
        Ok(Rc::new(DataFile { inode: file.metadata()?.ino(), real: file, name }))
    }

    /// The number of the next change.
    pub(crate) fn mark(&self) -> u64 {
        self.changes_made
    }

    fn push(&mut self, now: Time, undo: Undo) {
        self.unsynced_bytes += undo.weight_bytes();
        self.changes.push_back(Change { number: self.changes_made, at: now, undo });
        self.changes_made += 1;
        self.write_back(now);
    }

    /// Makes the changes durable that Linux would have written by now.
    pub(crate) fn write_back(&mut self, now: Time) {
        while let Some(oldest) = self.changes.front()
            && (oldest.at + WRITE_BACK_AFTER <= now || self.unsynced_bytes > UNSYNCED_BYTES_MAX)
        {
            if let Some(change) = self.changes.pop_front() {
                self.make_durable(&change);
            }
        }
    }

    fn make_durable(&mut self, change: &Change) {
        self.unsynced_bytes -= change.undo.weight_bytes();
        if let Undo::Move { from, .. } = &change.undo
            && from.starts_with(&self.trash)
        {
            let _ = fs::remove_file(from);
        }
    }

    /// Call this before a write.
    pub(crate) fn will_write(&mut self, now: Time, file: &Rc<DataFile>, offset: u64, bytes: u64) {
        let end = offset.saturating_add(bytes);
        // A write makes its pages dirty again.
        self.abandoned.retain(|old| {
            old.file.inode != file.inode
                || (old.offset + old.bytes).div_ceil(PAGE_BYTES) <= offset / PAGE_BYTES
                || end.div_ceil(PAGE_BYTES) <= old.offset / PAGE_BYTES
        });
        self.push(now, Undo::Write(Write::before(file, offset, bytes, end)));
    }

    /// Call this before the size of a file changes.
    pub(crate) fn will_resize(&mut self, now: Time, file: &Rc<DataFile>, size_bytes: u64) {
        self.abandoned.retain(|old| old.file.inode != file.inode || old.offset < size_bytes);
        let end = sys::end_of_data(&file.real);
        self.push(now, Undo::Write(Write::before(file, size_bytes, 0, end)));
    }

    pub(crate) fn has_created(&mut self, now: Time, real: PathBuf) {
        self.push(now, Undo::Remove(real));
    }

    /// Call this before a call that may remove an entry. Pass the result to
    /// [`has_removed`](Disk::has_removed) if the call succeeds.
    pub(crate) fn keep(&self, real: &Path) -> Option<Kept> {
        if real.symlink_metadata().ok()?.is_dir() {
            return Some(Kept(Undo::CreateFolder(real.to_owned())));
        }
        let copy = self.trash.join(self.changes_made.to_string());
        let _ = fs::remove_file(&copy);
        fs::hard_link(real, &copy).ok()?;
        Some(Kept(Undo::Move { from: copy, to: real.to_owned() }))
    }

    pub(crate) fn has_removed(&mut self, now: Time, kept: Kept) {
        self.push(now, kept.0);
    }

    /// `replaced` is the entry that had the new name before.
    pub(crate) fn has_renamed(
        &mut self,
        now: Time,
        old: PathBuf,
        new: PathBuf,
        replaced: Option<Kept>,
    ) {
        if let Some(replaced) = replaced {
            self.has_removed(now, replaced);
        }
        self.push(now, Undo::Move { from: new, to: old });
    }

    /// Call this after `RENAME_EXCHANGE`.
    pub(crate) fn has_exchanged(&mut self, now: Time, one: PathBuf, other: PathBuf) {
        self.push(now, Undo::Exchange(one, other));
    }

    /// Ends a sync that began at `mark`. `inode` is that of the file, or `None` for all files.
    /// Returns whether the sync has succeeded.
    pub(crate) fn sync(&mut self, inode: Option<u64>, mark: u64) -> bool {
        for change in std::mem::take(&mut self.changes) {
            let is_covered = change.number < mark
                && match &change.undo {
                    Undo::Write(write) => inode.is_none_or(|inode| write.file.inode == inode),
                    _ => !self.is_failing,
                };
            if !is_covered {
                self.changes.push_back(change);
                continue;
            }
            self.make_durable(&change);
            if let (Undo::Write(write), true) = (change.undo, self.is_failing) {
                self.abandoned.push(write);
            }
        }
        !self.is_failing
    }

    pub(crate) fn sync_everything(&mut self) {
        self.abandoned.clear();
        for change in std::mem::take(&mut self.changes) {
            self.make_durable(&change);
        }
    }

    /// Undoes the changes that are lost, and describes them.
    pub(crate) fn lose_power(&mut self, unsynced: Unsynced) -> Vec<String> {
        let count = self.changes.len();
        let (mut kept, tears) = match unsynced {
            Unsynced::Lost => (0, false),
            Unsynced::Kept(kept) => ((kept as usize).min(count), false),
            Unsynced::Torn(kept) => ((kept as usize).min(count.saturating_sub(1)), true),
        };
        // A `rename` that replaces a file is two changes here, but is atomic.
        if let (Some(Undo::Move { to, .. }), Some(Undo::Move { from, .. })) = (
            kept.checked_sub(1).map(|last| &self.changes[last].undo),
            self.changes.get(kept).map(|first| &first.undo),
        ) && to == from
        {
            kept += 1;
        }
        let mut lost = Vec::new();
        for (index, change) in self.changes.split_off(kept).into_iter().enumerate().rev() {
            self.unsynced_bytes -= change.undo.weight_bytes();
            lost.push(change.undo.apply(tears && index == 0, &self.data));
        }
        for write in self.abandoned.drain(..).rev() {
            lost.push(write.erase());
        }
        self.sync_everything();
        self.busy_until = Time::ZERO;
        lost.reverse();
        lost
    }
}

/// An entry of a folder that can be restored.
pub(crate) struct Kept(Undo);

impl Undo {
    fn weight_bytes(&self) -> u64 {
        200 + if let Undo::Write(write) = self { write.old.len() as u64 } else { 0 }
    }

    /// Errors are ignored: the program may have made a folder read-only, or have changed it in a way
    /// that the disk does not see. The change then counts as durable.
    fn apply(self, tears: bool, data: &Path) -> String {
        let name = |path: &Path| path.strip_prefix(data).unwrap_or(path).display().to_string();
        match self {
            Undo::Write(write) => write.undo(tears),
            Undo::Remove(path) => {
                let _ = fs::remove_file(&path).or_else(|_| fs::remove_dir_all(&path));
                format!("the creation of {}", name(&path))
            }
            Undo::CreateFolder(path) => {
                let _ = fs::create_dir(&path);
                format!("the removal of {}", name(&path))
            }
            Undo::Exchange(one, other) => {
                use rustix::fs::{CWD, RenameFlags, renameat_with};
                let _ = renameat_with(CWD, &one, CWD, &other, RenameFlags::EXCHANGE);
                format!("the exchange of {} and {}", name(&one), name(&other))
            }
            Undo::Move { from, to } => {
                let _ = fs::rename(&from, &to);
                if from.starts_with(data) {
                    format!("the renaming of {} to {}", name(&to), name(&from))
                } else {
                    format!("the removal of {}", name(&to))
                }
            }
        }
    }
}

impl Write {
    /// Saves the content from `offset` to `end`.
    fn before(file: &Rc<DataFile>, offset: u64, bytes: u64, end: u64) -> Write {
        let old_size_bytes = file.size_bytes();
        let mut old = vec![0; end.min(old_size_bytes).saturating_sub(offset) as usize];
        let _ = file.real.read_exact_at(&mut old, offset);
        Write { file: Rc::clone(file), offset, bytes, old, old_size_bytes }
    }

    fn undo(&self, tears: bool) -> String {
        // The first boundary after the middle of the write, or else the last one before it.
        let half = self.offset + self.bytes / 2;
        let after = half.next_multiple_of(SECTOR_BYTES);
        let middle =
            if after < self.offset + self.bytes { after } else { half - half % SECTOR_BYTES };
        let is_torn = tears && self.offset < middle && middle < self.offset + self.bytes;
        let kept_bytes = if is_torn { middle - self.offset } else { 0 };
        let start = self.offset + kept_bytes;
        let _ = self.file.change(|real| {
            real.set_len(self.old_size_bytes.max(if is_torn { middle } else { 0 }))?;
            real.write_all_at(self.old.get(kept_bytes as usize..).unwrap_or_default(), start)
        });
        self.describe(start)
    }

    /// Restores the old content, but not the old size, because later writes may be durable.
    fn erase(mut self) -> String {
        let left_bytes = self.file.size_bytes().saturating_sub(self.offset);
        self.old.resize(self.bytes.min(left_bytes) as usize, 0);
        let _ = self.file.change(|real| real.write_all_at(&self.old, self.offset));
        self.describe(self.offset)
    }

    fn describe(&self, start: u64) -> String {
        let name = self.file.name.display();
        match self.bytes {
            0 => format!("the new size of {name}"),
            bytes => format!("bytes {start}..{} of {name}", self.offset + bytes),
        }
    }
}
