//! A model of a file system: which of its changes are durable, and what a loss of power leaves.
//!
//! An engine stores the files itself, and reports each change to a [`Volume`]. The volume remembers
//! how to undo the changes that are not durable. After a loss of power, it tells the engine how to
//! repair its files. This module is for the engines of this project, and may change in any release.
//!
//! All changes get ascending numbers. The journals of ext4 and XFS commit in this order, so one
//! number describes how far a journal is durable. A volume follows both journals under any rules,
//! and so it knows on which file systems a state can happen.
//!
//! | module | content |
//! |---|---|
//! | `tree` | the names, and their changes |
//! | `content` | the pages and the size of one file, and their changes |
//! | `syncs` | what syncs and timers make durable |
//! | `fates` | the random choices of a loss of power |
//! | `outage` | the state after a loss of power |
//! | `memory` | files in memory on a volume |

mod content;
mod fates;
mod memory;
mod outage;
mod page_set;
mod rules;
mod syncs;
#[cfg(test)]
mod tests;
mod tree;

pub use fates::{outage_key, unsynced_at_point};
pub use memory::MemoryFiles;
pub use outage::{Loss, Outage, Patch, Repair};
pub use rules::{FileSystem, FileSystems};
pub use syncs::{Mark, SyncScope};
pub use tree::{FileId, FileKind};

use content::{Content, Cut};
use rules::PerJournal;
use splitbrain_core::Time;
use std::collections::{BTreeSet, VecDeque};
use std::ops::Range;
use std::path::{Path, PathBuf};
use tree::Tree;

/// The unit of the page cache, and of the space on a disk.
pub const PAGE_BYTES: u64 = 4096;

/// A disk writes a sector completely or not at all.
pub const SECTOR_BYTES: u64 = 512;

/// Linux also writes back when too much memory is dirty. This bounds the memory of a volume.
const SAVED_BYTES_MAX: u64 = 256 << 20;

/// An engine keeps a removed file until its removal is durable. More than this commits the journal.
const REMOVED_PAGES_MAX: u64 = (32 << 20) / PAGE_BYTES;

/// Fills a buffer with the content that a file has at an offset, before the reported change.
pub type Reader<'a> = &'a dyn Fn(u64, &mut [u8]);

/// The pages that these bytes touch.
pub fn pages_of(bytes: &Range<u64>) -> Range<u64> {
    if bytes.is_empty() { 0..0 } else { bytes.start / PAGE_BYTES..bytes.end.div_ceil(PAGE_BYTES) }
}

/// What a file costs, or all files.
#[derive(Clone, Copy, Debug, Default)]
struct Usage {
    used_pages: u64,
    removed_pages: u64,
    saved_bytes: u64,
}

/// A file system. See the [module](self).
#[derive(Clone, Debug)]
pub struct Volume {
    rules: FileSystem,
    tree: Tree,
    /// The number of the next change.
    next: u64,
    /// The journals contain the changes before these numbers.
    committed: PerJournal<u64>,
    now: Time,
    /// The number of the first change at each time.
    moments: VecDeque<(Time, u64)>,
    next_sweep: Time,
    /// The files whose content is not durable.
    dirty: BTreeSet<FileId>,
    /// The files with a truncation or a hole that is not durable.
    resized: BTreeSet<FileId>,
    usage: Usage,
    capacity_pages: u64,
    /// The capacity while other files fill the disk.
    full_at_pages: Option<u64>,
    forgotten: Vec<FileId>,
}

impl Volume {
    /// Creates an empty volume.
    pub fn new(rules: FileSystem, capacity_bytes: u64) -> Volume {
        Volume {
            rules,
            tree: Tree::new(),
            next: 0,
            committed: PerJournal::both(0),
            now: Time::ZERO,
            moments: VecDeque::new(),
            next_sweep: Time::ZERO,
            dirty: BTreeSet::new(),
            resized: BTreeSet::new(),
            usage: Usage::default(),
            capacity_pages: capacity_bytes / PAGE_BYTES,
            full_at_pages: None,
            forgotten: Vec::new(),
        }
    }

    /// The rules that it follows.
    pub fn rules(&self) -> FileSystem {
        self.rules
    }

    /// Reserves numbers for changes, and returns the first one.
    fn numbers(&mut self, count: u64) -> u64 {
        if self.moments.back().is_none_or(|(at, _)| *at < self.now) {
            self.moments.push_back((self.now, self.next));
        }
        self.next += count;
        self.next - count
    }

    /// Updates what the volume knows about a file after a change, or forgets the file.
    fn account(&mut self, id: FileId) {
        let Some(node) = self.tree.get_mut(id) else { return };
        let (pages, is_used) = (node.content.allocated_pages(), node.is_named() || node.opens > 0);
        let is_needed = is_used || node.mentions > 0;
        let new = Usage {
            used_pages: if is_used { pages + u64::from(node.kind == FileKind::Folder) } else { 0 },
            removed_pages: if is_needed && !is_used { pages } else { 0 },
            saved_bytes: if is_needed { node.content.saved_bytes } else { 0 },
        };
        let (old, total) = (std::mem::replace(&mut node.usage, new), &mut self.usage);
        total.used_pages = total.used_pages + new.used_pages - old.used_pages;
        total.removed_pages = total.removed_pages + new.removed_pages - old.removed_pages;
        total.saved_bytes = total.saved_bytes + new.saved_bytes - old.saved_bytes;
        if is_needed && node.content.is_dirty() {
            self.dirty.insert(id);
        } else {
            self.dirty.remove(&id);
        }
        if !is_needed {
            self.forgotten.push(id);
            for child in self.tree.forget(id) {
                self.account(child);
            }
        }
    }

    /// Returns the files that have lost their last use since the last call.
    pub fn take_forgotten(&mut self) -> Vec<FileId> {
        std::mem::take(&mut self.forgotten)
    }

    /// Returns the entry at this path, if the volume knows it.
    pub fn find(&self, path: &Path) -> Option<FileId> {
        self.tree.find(path)
    }

    /// Returns the kind of an entry, unless the volume has forgotten it.
    pub fn kind(&self, id: FileId) -> Option<FileKind> {
        self.tree.get(id).map(|node| node.kind)
    }

    /// Returns a path of an entry, if it has one.
    pub fn path_of(&self, id: FileId) -> Option<PathBuf> {
        self.tree.path_of(id)
    }

    /// The number of names that an entry has.
    pub fn links(&self, id: FileId) -> usize {
        self.tree.get(id).map_or(0, |node| node.names.len())
    }

    /// All entries. A folder comes before its entries.
    pub fn entries(&self) -> Vec<(PathBuf, FileId)> {
        self.tree.entries()
    }

    /// Adds an entry that was there before, with its folders. All of them are durable.
    pub fn adopt(&mut self, path: &Path, kind: FileKind, size_bytes: u64) -> FileId {
        let id = self.tree.add_node(kind, Content::durable(size_bytes));
        self.adopt_link(path, id);
        id
    }

    /// Adds a durable name of a file.
    pub fn adopt_link(&mut self, path: &Path, id: FileId) {
        let replaced = self.tree.place(path, id);
        replaced.into_iter().chain([id]).for_each(|id| self.account(id));
    }

    /// Reports a new, empty entry.
    pub fn create(&mut self, path: &Path, kind: FileKind) -> FileId {
        let id = self.tree.add_node(kind, Content::durable(0));
        self.link(path, id);
        if let Some(node) = self.tree.get_mut(id) {
            node.created = self.next;
        }
        id
    }

    /// Reports a new name of a file.
    pub fn link(&mut self, path: &Path, id: FileId) {
        self.change_names(&[(path, Some(id))], Loss::Creation(path.to_owned()));
    }

    /// Reports the removal of a name.
    pub fn remove(&mut self, path: &Path) {
        if self.find(path).is_some() {
            self.change_names(&[(path, None)], Loss::Removal(path.to_owned()));
        }
    }

    /// Reports a rename, which is atomic under all rules.
    pub fn rename(&mut self, from: &Path, to: &Path) {
        let replaced = self.find(to);
        let Some(id) = self.find(from).filter(|id| Some(*id) != replaced) else { return };
        if let (Some(_), Some(node)) = (replaced, self.tree.get_mut(id)) {
            node.content.flush_new_pages_before(self.next);
        }
        let loss = Loss::Rename { from: from.to_owned(), to: to.to_owned() };
        self.change_names(&[(to, Some(id)), (from, None)], loss);
    }

    /// Reports that two entries have swapped their names.
    pub fn exchange(&mut self, one: &Path, other: &Path) {
        let edits = [(one, self.find(other)), (other, self.find(one))];
        self.change_names(&edits, Loss::Exchange(one.to_owned(), other.to_owned()));
    }

    fn change_names(&mut self, edits: &[(&Path, Option<FileId>)], loss: Loss) {
        let number = self.numbers(1);
        for id in self.tree.change(number, edits, loss) {
            self.account(id);
        }
        if self.usage.removed_pages > REMOVED_PAGES_MAX {
            self.store_names(self.next);
        }
    }

    /// Keeps a file and its space until [`close`](Volume::close), even without a name.
    pub fn open(&mut self, id: FileId) {
        if let Some(node) = self.tree.get_mut(id) {
            node.opens += 1;
        }
    }

    /// Ends one [`open`](Volume::open). Returns whether it was the last one.
    pub fn close(&mut self, id: FileId) -> bool {
        let Some(node) = self.tree.get_mut(id) else { return true };
        node.opens = node.opens.saturating_sub(1);
        let is_last = node.opens == 0;
        // The other case of `auto_da_alloc`: a file is emptied, written and closed.
        if std::mem::take(&mut node.content.was_emptied) {
            node.content.flush_new_pages_before(self.next);
            self.numbers(1);
        }
        self.account(id);
        is_last
    }

    /// The size of a file.
    pub fn size_bytes(&self, id: FileId) -> u64 {
        self.tree.get(id).map_or(0, |node| node.content.size_bytes)
    }

    /// The space that a file takes.
    pub fn allocated_bytes(&self, id: FileId) -> u64 {
        self.tree.get(id).map_or(0, |node| node.content.allocated_pages() * PAGE_BYTES)
    }

    /// Tells the real size of a file, in case a reported change has failed.
    pub fn correct_size(&mut self, id: FileId, size_bytes: u64) {
        if self.size_bytes(id) != size_bytes {
            self.edit(id, |content| content.correct_size(size_bytes));
        }
    }

    /// The pages of a file that have data, and no change that waits for the disk.
    pub fn durable_pages(&self, id: FileId) -> Vec<u64> {
        self.tree.get(id).map_or(Vec::new(), |node| node.content.durable_pages())
    }

    fn edit(&mut self, id: FileId, edit: impl FnOnce(&mut Content)) {
        if let Some(node) = self.tree.get_mut(id) {
            edit(&mut node.content);
            node.touched = self.next;
            self.account(id);
        }
        // The older half goes first. Pages whose sync has failed stay.
        for limit in [self.oldest_number().midpoint(self.next), self.next] {
            if self.usage.saved_bytes > SAVED_BYTES_MAX {
                self.write_back(limit);
            }
        }
    }

    /// Call this before a write.
    pub fn write(&mut self, id: FileId, bytes: Range<u64>, old: Reader<'_>) {
        // The limit of the memory also applies within one large write.
        const PART_BYTES: u64 = 1 << 20;
        let mut start = bytes.start;
        while start < bytes.end {
            let part = start..(start - start % PART_BYTES + PART_BYTES).min(bytes.end);
            let pages = pages_of(&part);
            let first = self.numbers(pages.end - pages.start);
            start = part.end;
            self.edit(id, |content| content.write(first, &part, old));
        }
    }

    /// Call this before a truncation, which can also extend the file.
    pub fn resize(&mut self, id: FileId, size_bytes: u64, old: Reader<'_>) {
        let end = if size_bytes <= self.size_bytes(id) { u64::MAX } else { size_bytes };
        self.cut(id, &Cut { bytes: size_bytes..end, size_bytes }, old);
    }

    /// Call this before a part of a file becomes a hole.
    pub fn punch(&mut self, id: FileId, bytes: Range<u64>, old: Reader<'_>) {
        self.cut(id, &Cut { bytes, size_bytes: self.size_bytes(id) }, old);
    }

    fn cut(&mut self, id: FileId, cut: &Cut, old: Reader<'_>) {
        let Some(node) = self.tree.get(id) else { return };
        let is_too_large = node.content.written_bytes_in(&cut.bytes) > SAVED_BYTES_MAX / 2;
        let number = self.numbers(1);
        self.resized.insert(id);
        self.edit(id, |content| content.cut(number, cut, (!is_too_large).then_some(old)));
        if is_too_large {
            self.sync(&SyncScope::File(id), self.mark());
        }
    }

    /// Reserves space for a part of a file, and leaves its size as it is.
    pub fn allocate(&mut self, id: FileId, bytes: &Range<u64>) {
        self.edit(id, |content| content.allocate(pages_of(bytes)));
    }

    /// How many of these bytes fit on the disk, from the first one on.
    pub fn fitting_bytes(&self, id: FileId, bytes: &Range<u64>) -> u64 {
        let free_pages = self.free_bytes() / PAGE_BYTES;
        let first_beyond =
            |node: &tree::Node| node.content.page_beyond(pages_of(bytes), free_pages);
        let end = self.tree.get(id).and_then(first_beyond).map_or(bytes.end, |it| it * PAGE_BYTES);
        end.saturating_sub(bytes.start)
    }

    /// The size of the disk.
    pub fn capacity_bytes(&self) -> u64 {
        self.capacity_pages * PAGE_BYTES
    }

    /// The space that is left.
    pub fn free_bytes(&self) -> u64 {
        let capacity_pages = self.full_at_pages.unwrap_or(u64::MAX).min(self.capacity_pages);
        capacity_pages.saturating_sub(self.usage.used_pages) * PAGE_BYTES
    }

    /// Lets other files take all space that is free now, or removes them.
    pub fn set_full(&mut self, is_full: bool) {
        self.full_at_pages = is_full.then(|| self.full_at_pages.unwrap_or(self.usage.used_pages));
    }

    /// Whether other files fill the disk.
    pub fn is_full(&self) -> bool {
        self.full_at_pages.is_some()
    }
}
