//! The disk of a host: real files, and a [`Volume`] that knows which of their changes are durable.
//!
//! The handlers of calls report each change here. The volume learns of an older entry when a call
//! first uses it. A removed entry waits in the trash until its removal is durable.

mod copy;
mod damage;
mod mapped;
mod real;
#[cfg(test)]
mod tests;

use mapped::Shadow;
use splitbrain::engine::parts::Delays;
use splitbrain::volume::{FileId, FileKind, FileSystem, Mark, Reader, SyncScope, Volume};
use splitbrain::{Latency, Time};
use std::collections::BTreeMap;
use std::fs::{self, File, Metadata};
use std::io;
use std::ops::Range;
use std::os::unix::fs::{FileExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};
use std::rc::Rc;

/// The size of a disk, unless the scenario has one. Its files are usually in the real memory.
pub(crate) const DEFAULT_DISK_BYTES: u64 = 4 << 30;

/// A file on the disk that a program has opened for writing.
#[derive(Clone, Copy)]
pub(crate) struct OpenFile {
    pub(crate) file: FileId,
    /// Whether each write includes a sync (`O_SYNC` or `O_DSYNC`).
    pub(crate) is_synchronous: bool,
}

/// Why a run cannot go on, although no program has made a mistake.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Exhaustion {
    /// The programs of a host need more than [`DEFAULT_DISK_BYTES`].
    DefaultSize,
    /// The real file system with the files of the hosts is full.
    RealFolder,
}

#[derive(Clone)]
pub(crate) struct Disk {
    volume: Volume,
    /// The real folders on this disk, each with its path in the volume and in reports.
    folders: Vec<(PathBuf, PathBuf)>,
    trash: PathBuf,
    /// The real inode of each entry that the volume knows, and the reverse.
    inodes: BTreeMap<FileId, u64>,
    by_inode: BTreeMap<u64, FileId>,
    /// The files that programs have open for writing. These descriptors only read, because nobody
    /// can execute a file that is open for writing.
    readers: BTreeMap<FileId, Rc<File>>,
    shadows: BTreeMap<FileId, Shadow>,
    next_scan: Time,
    has_default_size: bool,
    pub(crate) exhaustion: Option<Exhaustion>,
    pub(crate) delays: Delays,
    pub(crate) busy_until: Time,
    pub(crate) is_failing: bool,
    /// When a call has last failed because syncs fail or the disk is full.
    pub(crate) failed_at: Option<Time>,
}

/// An entry that a call may remove.
pub(crate) struct Kept {
    real: PathBuf,
    metadata: Metadata,
    /// A second name for it, in the trash.
    copy: PathBuf,
}

impl Drop for Kept {
    fn drop(&mut self) {
        let _ = fs::remove_file(&self.copy);
    }
}

fn kind_of(metadata: &Metadata) -> FileKind {
    match metadata {
        _ if metadata.is_file() => FileKind::File,
        _ if metadata.is_dir() => FileKind::Folder,
        _ => FileKind::Other,
    }
}

impl Disk {
    pub(crate) fn new(data: PathBuf, trash: PathBuf, latency: &Latency) -> Disk {
        let mut disk = Disk {
            volume: Volume::new(FileSystem::default(), DEFAULT_DISK_BYTES),
            folders: Vec::new(),
            trash,
            inodes: BTreeMap::new(),
            by_inode: BTreeMap::new(),
            readers: BTreeMap::new(),
            shadows: BTreeMap::new(),
            next_scan: Time::ZERO,
            has_default_size: true,
            exhaustion: None,
            delays: Delays::new(latency),
            busy_until: Time::ZERO,
            is_failing: false,
            failed_at: None,
        };
        disk.add_folder(data, PathBuf::new());
        disk
    }

    /// Puts a real folder on this disk. Its present content is durable.
    pub(crate) fn add_folder(&mut self, real: PathBuf, shown_as: PathBuf) {
        self.folders.push((real, shown_as));
    }

    /// Starts again with another file system. All real files count as durable.
    pub(crate) fn format(&mut self, rules: FileSystem, size_bytes: Option<u64>) {
        self.has_default_size = size_bytes.is_none();
        let is_full = self.volume.is_full();
        self.volume = Volume::new(rules, size_bytes.unwrap_or(DEFAULT_DISK_BYTES));
        self.volume.set_full(is_full);
        (self.inodes, self.by_inode, self.readers, self.shadows) = Default::default();
        real::empty(&self.trash);
    }

    /// Forgets all files. The caller deletes them.
    pub(crate) fn wipe(&mut self) {
        let size_bytes = (!self.has_default_size).then(|| self.volume.capacity_bytes());
        self.format(self.volume.rules(), size_bytes);
    }

    pub(crate) fn set_latency(&mut self, latency: &Latency) {
        self.delays = Delays::new(latency);
    }

    pub(crate) fn set_full(&mut self, is_full: bool) {
        self.volume.set_full(is_full);
    }

    pub(crate) fn volume(&self) -> &Volume {
        &self.volume
    }

    pub(crate) fn contains(&self, real: &Path) -> bool {
        self.folders.iter().any(|(folder, _)| real.starts_with(folder))
    }

    /// Returns the path of a real file in the volume, if it is there.
    pub(crate) fn name_of(&self, real: &Path) -> Option<PathBuf> {
        let mut folders = self.folders.iter();
        folders.find_map(|(folder, shown_as)| Some(shown_as.join(real.strip_prefix(folder).ok()?)))
    }

    fn real_path(&self, name: &Path) -> PathBuf {
        let folders = self.folders.iter().filter(|(_, shown_as)| name.starts_with(shown_as));
        let inside = folders.filter_map(|(real, it)| Some((real, name.strip_prefix(it).ok()?)));
        let nearest = inside.min_by_key(|(_, rest)| rest.as_os_str().len());
        nearest.map_or_else(PathBuf::new, |(real, rest)| real.join(rest))
    }

    fn trash_path(&self, file: FileId) -> PathBuf {
        self.trash.join(file.to_string())
    }

    pub(crate) fn inode(&self, file: FileId) -> Option<u64> {
        self.inodes.get(&file).copied()
    }

    /// Returns the entry with this real inode, if the volume knows it.
    pub(crate) fn find_inode(&self, inode: u64) -> Option<FileId> {
        self.by_inode.get(&inode).copied()
    }

    fn identify(&mut self, file: FileId, metadata: &Metadata) -> FileId {
        self.inodes.insert(file, metadata.ino());
        self.by_inode.insert(metadata.ino(), file);
        file
    }

    /// Returns the entry with this name, and tells the volume about it if it is new there.
    fn adopt(&mut self, name: &Path, metadata: &Metadata) -> FileId {
        let is_same = |file: &FileId| self.inode(*file).is_none_or(|inode| inode == metadata.ino());
        let file = if let Some(file) = self.volume.find(name).filter(is_same) {
            file
        } else if let Some(file) = self.other_name(metadata) {
            self.volume.adopt_link(name, file);
            file
        } else {
            self.volume.adopt(name, kind_of(metadata), 0)
        };
        if metadata.is_file() {
            self.volume.correct_size(file, metadata.len());
        }
        self.identify(file, metadata)
    }

    /// Returns a known file of which this is a hard link.
    fn other_name(&self, metadata: &Metadata) -> Option<FileId> {
        self.find_inode(metadata.ino()).filter(|_| !metadata.is_dir() && metadata.nlink() > 1)
    }

    /// Returns the entry at a real path on this disk.
    pub(crate) fn find(&mut self, real: &Path) -> io::Result<FileId> {
        let name = self.name_of(real).ok_or(io::Error::from_raw_os_error(libc::EXDEV))?;
        Ok(self.adopt(&name, &real.metadata()?))
    }

    /// Returns the regular file at a real path on this disk.
    pub(crate) fn open(&mut self, real: &Path) -> io::Result<FileId> {
        let file = self.find(real)?;
        match self.volume.kind(file) {
            Some(FileKind::File) => Ok(file),
            Some(FileKind::Folder) => Err(io::Error::from_raw_os_error(libc::EISDIR)),
            _ => Err(io::Error::from_raw_os_error(libc::EINVAL)),
        }
    }

    /// Keeps a file readable until [`release`](Disk::release), whatever happens to its names.
    pub(crate) fn hold(&mut self, file: FileId) {
        self.volume.open(file);
        self.hold_reader(file);
    }

    fn hold_reader(&mut self, file: FileId) {
        if !self.readers.contains_key(&file)
            && let Some(name) = self.volume.path_of(file)
            && let Ok(reader) = real::open_to_read(&self.real_path(&name))
        {
            self.readers.insert(file, Rc::new(reader));
        }
    }

    pub(crate) fn release(&mut self, file: FileId) {
        if self.volume.close(file) {
            self.readers.remove(&file);
        }
        self.free_forgotten();
    }

    fn free_forgotten(&mut self) {
        for file in self.volume.take_forgotten() {
            if let Some(inode) = self.inodes.remove(&file)
                && self.find_inode(inode) == Some(file)
            {
                self.by_inode.remove(&inode);
            }
            real::remove(&self.trash_path(file));
        }
    }

    /// Sets the time. Call this before the programs of the host run.
    pub(crate) fn advance(&mut self, now: Time) {
        if now >= self.next_scan {
            self.next_scan = now + mapped::SCAN_EVERY;
            self.scan_all();
        }
        self.volume.advance(now);
        self.free_forgotten();
    }

    /// Returns the size of a file that is held.
    pub(crate) fn size_bytes(&mut self, file: FileId) -> u64 {
        if let Some(Ok(metadata)) = self.readers.get(&file).map(|it| it.metadata()) {
            self.volume.correct_size(file, metadata.len());
        }
        self.volume.size_bytes(file)
    }

    /// Returns how many bytes of a write fit on the disk.
    pub(crate) fn room_for(&mut self, file: FileId, bytes: &Range<u64>) -> u64 {
        let fitting_bytes = self.volume.fitting_bytes(file, bytes);
        if fitting_bytes < bytes.end - bytes.start {
            self.has_lacked_space();
        }
        fitting_bytes
    }

    /// Returns whether a new entry fits. On ext4, only a folder needs a block, because the inodes
    /// exist in advance.
    pub(crate) fn has_room_for_entry(&mut self, is_folder: bool) -> bool {
        let is_free = !is_folder && self.volume.rules() == FileSystem::Ext4;
        let fits = is_free || self.volume.free_bytes() > 0;
        if !fits {
            self.has_lacked_space();
        }
        fits
    }

    fn has_lacked_space(&mut self) {
        if self.has_default_size && !self.volume.is_full() {
            self.exhaustion = Some(Exhaustion::DefaultSize);
        }
    }

    /// Notes it if the real file system is full, because programs would then get the blame.
    pub(crate) fn check_real_space(&mut self) {
        if real::is_full(&self.trash) {
            self.exhaustion = Some(Exhaustion::RealFolder);
        }
    }

    /// Reports a change of these bytes, with their present content.
    fn report(
        &mut self,
        file: FileId,
        bytes: &Range<u64>,
        tell: impl FnOnce(&mut Volume, Reader<'_>),
    ) {
        self.scan(file, bytes);
        if let Some(reader) = self.readers.get(&file) {
            tell(&mut self.volume, &|offset, into| _ = reader.read_exact_at(into, offset));
        }
    }

    /// Call this before a write. If the file [is mapped](Disk::is_mapped), also call
    /// [`has_written`](Disk::has_written) afterwards.
    pub(crate) fn will_write(&mut self, file: FileId, bytes: Range<u64>) {
        self.report(file, &bytes.clone(), |volume, old| volume.write(file, bytes, old));
    }

    /// Call this before the size of a file changes.
    pub(crate) fn will_resize(&mut self, now: Time, file: FileId, size_bytes: u64) {
        self.volume.advance(now);
        let is_held = self.readers.contains_key(&file);
        if !is_held {
            self.hold_reader(file);
        }
        let cut = size_bytes..u64::MAX;
        self.report(file, &cut, |volume, old| volume.resize(file, size_bytes, old));
        self.clear_shadow(file, &cut);
        if !is_held {
            self.readers.remove(&file);
        }
    }

    /// Call this before a part of a file becomes a hole.
    pub(crate) fn will_punch(&mut self, file: FileId, bytes: &Range<u64>) {
        self.report(file, bytes, |volume, old| volume.punch(file, bytes.clone(), old));
        self.clear_shadow(file, bytes);
    }

    /// Reserves space. Returns whether there was enough.
    pub(crate) fn allocate(&mut self, file: FileId, bytes: &Range<u64>) -> bool {
        let fits = self.volume.fitting_bytes(file, bytes) == bytes.end - bytes.start;
        if fits {
            self.volume.allocate(file, bytes);
        }
        fits
    }

    /// Call this after a call has created an entry, or a hard link.
    pub(crate) fn has_created(&mut self, now: Time, real: PathBuf) {
        let (Some(name), Ok(metadata)) = (self.name_of(&real), fs::symlink_metadata(real)) else {
            return;
        };
        self.volume.advance(now);
        if let Some(file) = self.other_name(&metadata) {
            return self.volume.link(&name, file);
        }
        let file = self.volume.create(&name, kind_of(&metadata));
        self.identify(file, &metadata);
        self.adopt(&name, &metadata);
    }

    /// Call this before a call that may remove an entry. Pass the result to
    /// [`has_removed`](Disk::has_removed) if the call succeeds.
    pub(crate) fn keep(&self, real: &Path) -> Option<Kept> {
        let (metadata, copy) = (real.symlink_metadata().ok()?, self.trash.join("next"));
        if !metadata.is_dir() {
            let _ = fs::hard_link(real, &copy);
        }
        Some(Kept { real: real.to_owned(), metadata, copy })
    }

    /// Puts an entry into the trash if it has lost its last name, and returns this name.
    fn discard(&mut self, kept: Kept) -> Option<PathBuf> {
        let name = self.name_of(&kept.real)?;
        let file = self.adopt(&name, &kept.metadata);
        let place = self.trash_path(file);
        if kept.metadata.is_dir() {
            let _ = fs::create_dir(&place);
            let _ = fs::set_permissions(&place, kept.metadata.permissions());
            // A folder has no hard links, so it comes back with the inode of this copy.
            if let Ok(copy) = place.metadata() {
                self.by_inode.remove(&kept.metadata.ino());
                self.identify(file, &copy);
            }
        } else if self.volume.links(file) == 1 {
            let _ = fs::rename(&kept.copy, place);
        }
        drop(kept);
        Some(name)
    }

    pub(crate) fn has_removed(&mut self, now: Time, kept: Kept) {
        self.volume.advance(now);
        if let Some(name) = self.discard(kept) {
            self.volume.remove(&name);
        }
        self.free_forgotten();
    }

    /// `replaced` is the entry that had the new name before.
    pub(crate) fn has_renamed(
        &mut self,
        now: Time,
        old: PathBuf,
        new: PathBuf,
        replaced: Option<Kept>,
    ) {
        let (Some(from), Some(to)) = (self.name_of(&old), self.name_of(&new)) else { return };
        // If both names belong to the same file, both stay.
        let (Err(_), Ok(metadata)) = (fs::symlink_metadata(old), fs::symlink_metadata(new)) else {
            return;
        };
        self.volume.advance(now);
        self.adopt(&from, &metadata);
        replaced.and_then(|replaced| self.discard(replaced));
        self.volume.rename(&from, &to);
        self.free_forgotten();
    }

    /// Call this after `RENAME_EXCHANGE`.
    pub(crate) fn has_exchanged(&mut self, now: Time, one: PathBuf, other: PathBuf) {
        let (Some(first), Some(second)) = (self.name_of(&one), self.name_of(&other)) else {
            return;
        };
        self.volume.advance(now);
        for (name, real) in [(&first, other), (&second, one)] {
            fs::symlink_metadata(real).ok().map(|metadata| self.adopt(name, &metadata));
        }
        self.volume.exchange(&first, &second);
    }

    /// Call this when a sync begins.
    pub(crate) fn begin_sync(&mut self, scopes: &[SyncScope]) -> Mark {
        for scope in scopes {
            match scope.file() {
                Some(file) => self.scan(file, &scope.bytes()),
                None => self.scan_all(),
            }
        }
        self.volume.mark()
    }

    /// Returns whether the sync has succeeded.
    pub(crate) fn end_sync(&mut self, scopes: &[SyncScope], mark: Mark) -> bool {
        let end = if self.is_failing { Volume::fail_sync } else { Volume::sync };
        for scope in scopes {
            end(&mut self.volume, scope, mark);
        }
        self.free_forgotten();
        !self.is_failing
    }

    pub(crate) fn sync_everything(&mut self) {
        let mark = self.begin_sync(&[SyncScope::Everything]);
        self.volume.sync(&SyncScope::Everything, mark);
        self.free_forgotten();
    }
}
