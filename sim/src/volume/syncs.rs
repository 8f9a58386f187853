//! What syncs and timers make durable. `tests/observed.txt` shows each rule on real file systems.

use super::rules::PerJournal;
use super::tree::NameChange;
use super::{FileId, FileKind, Volume, pages_of};
use splitbrain_core::Time;
use std::ops::Range;
use std::time::Duration;

/// Linux writes data back after this time (`vm.dirty_expire_centisecs`), and XFS its log
/// (`fs.xfs.xfssyncd_centisecs`).
const WRITE_BACK_AFTER: Duration = Duration::from_secs(30);

/// The default of the option `commit` of ext4.
const EXT4_COMMIT_AFTER: Duration = Duration::from_secs(5);

/// Old changes are dropped this often. That only frees memory: a loss of power drops them, too.
const SWEEP_EVERY: Duration = Duration::from_secs(1);

const ALL_PAGES: Range<u64> = 0..u64::MAX;

/// The moment at which a sync has begun. It covers the earlier changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Mark(pub u64);

/// What a sync asks for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SyncScope {
    /// `sync` and `syncfs`.
    Everything,
    /// `fsync` of a file or a folder.
    File(FileId),
    /// `fdatasync` of a file or a folder.
    Data(FileId),
    /// `msync`, or a write with `O_DSYNC`.
    DataRange(FileId, Range<u64>),
    /// A write with `O_SYNC`.
    FileRange(FileId, Range<u64>),
}

impl SyncScope {
    /// The file, unless the sync is for all of them.
    pub fn file(&self) -> Option<FileId> {
        match *self {
            SyncScope::Everything => None,
            SyncScope::File(id)
            | SyncScope::Data(id)
            | SyncScope::DataRange(id, _)
            | SyncScope::FileRange(id, _) => Some(id),
        }
    }

    /// The bytes of the file.
    pub fn bytes(&self) -> Range<u64> {
        match self {
            SyncScope::DataRange(_, bytes) | SyncScope::FileRange(_, bytes) => bytes.clone(),
            _ => 0..u64::MAX,
        }
    }
}

impl Volume {
    /// Call this when a sync begins.
    pub fn mark(&self) -> Mark {
        Mark(self.next)
    }

    /// Ends a sync that has succeeded.
    pub fn sync(&mut self, scope: &SyncScope, Mark(limit): Mark) {
        let Some(id) = scope.file() else { return self.write_back(limit) };
        let Some(node) = self.tree.get_mut(id) else { return };
        // A sync commits the journal as far as the inode needs it (`ext4_sync_file`, `xfs_file_fsync`).
        let needed = match scope {
            _ if node.content.store(&pages_of(&scope.bytes()), limit) => PerJournal::both(limit),
            _ if node.kind == FileKind::Folder => PerJournal { ext4: limit, xfs: node.renamed },
            SyncScope::File(_) | SyncScope::FileRange(..) => PerJournal::both(node.touched),
            _ => PerJournal { ext4: node.created, xfs: node.renamed },
        };
        if node.kind == FileKind::Folder {
            let is_inside = |it: &NameChange| {
                it.number < limit && it.edits.iter().any(|it| it.entry.folder == id)
            };
            self.drop_names(self.tree.with_causes(is_inside));
        }
        self.account(id);
        self.commit(PerJournal { ext4: needed.ext4.min(limit), xfs: needed.xfs.min(limit) });
    }

    /// Ends a sync that has failed.
    pub fn fail_sync(&mut self, scope: &SyncScope, Mark(limit): Mark) {
        self.sweep();
        let files =
            scope.file().map_or_else(|| self.dirty.iter().copied().collect(), |id| vec![id]);
        for id in files {
            if let Some(node) = self.tree.get_mut(id) {
                node.content.abandon(pages_of(&scope.bytes()), limit);
            }
        }
    }

    /// Sets the time of the next changes.
    pub fn advance(&mut self, now: Time) {
        self.now = self.now.max(now);
        if self.now >= self.next_sweep {
            self.sweep();
        }
    }

    /// Makes the changes durable that the timers of Linux have written by now.
    pub(super) fn sweep(&mut self) {
        self.next_sweep = self.now + SWEEP_EVERY;
        let [recent, young] = [EXT4_COMMIT_AFTER, WRITE_BACK_AFTER]
            .map(|age| self.moments.partition_point(|(at, _)| *at + age <= self.now));
        let number = |index: usize| self.moments.get(index).map_or(self.next, |moment| moment.1);
        let (ext4, limit) = (number(recent), number(young));
        self.commit(PerJournal { ext4, xfs: 0 });
        if young > 0 {
            self.write_back(limit);
        }
    }

    /// The number of the oldest change that may not be durable.
    pub(super) fn oldest_number(&self) -> u64 {
        self.moments.front().map_or(self.next, |moment| moment.1)
    }

    /// Makes all changes before `limit` durable.
    pub(super) fn write_back(&mut self, limit: u64) {
        for id in self.dirty.clone() {
            self.tree.get_mut(id).map(|node| node.content.store(&ALL_PAGES, limit));
            self.account(id);
        }
        self.store_names(limit);
        while let Some(&(_, first)) = self.moments.front()
            && first < limit
        {
            if self.moments.get(1).map_or(self.next, |moment| moment.1) <= limit {
                self.moments.pop_front();
            } else {
                self.moments[0].1 = limit;
            }
        }
    }

    /// Makes all changes of names before `limit` durable.
    pub(super) fn store_names(&mut self, limit: u64) {
        self.drop_names_before(limit);
        self.commit(PerJournal::both(limit));
    }

    fn drop_names_before(&mut self, limit: u64) {
        if self.tree.changes.first().is_some_and(|first| first.number < limit) {
            self.drop_names(self.tree.changes.iter().map(|it| it.number < limit).collect());
        }
    }

    fn drop_names(&mut self, is_durable: Vec<bool>) {
        let (changes, mentioned) = self.tree.take(is_durable);
        // On any file system, a journal that has a change also has the earlier ones.
        let limit = changes.last().map_or(0, |last| last.number + 1);
        self.committed.merge(PerJournal::both(limit), u64::max);
        for id in mentioned {
            self.account(id);
        }
    }

    fn commit(&mut self, limits: PerJournal<u64>) {
        self.committed.merge(limits, u64::max);
        let Some(limit) = self.committed.of(self.rules) else { return };
        self.drop_names_before(limit);
        for id in std::mem::take(&mut self.resized) {
            let Some(node) = self.tree.get_mut(id) else { continue };
            let cuts = || node.content.sizes.iter().filter(|it| it.is_cut).map(|it| it.number);
            let stored = cuts().rfind(|number| *number < limit);
            self.resized.extend(cuts().any(|number| number >= limit).then_some(id));
            if let Some(number) = stored {
                node.content.store_cuts(limit);
                self.committed.merge(PerJournal::both(number + 1), u64::max);
                self.account(id);
            }
        }
    }
}
