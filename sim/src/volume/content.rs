//! The pages and the size of one file, and their changes that are not durable.

use super::page_set::PageSet;
use super::rules::PerJournal;
use super::{PAGE_BYTES, Reader, pages_of};
use std::collections::BTreeMap;
use std::ops::Range;

/// About the memory of a [`Version`] and its [`SizeChange`], without the old bytes.
const VERSION_BYTES: u64 = 200;

const UNORDERED: PerJournal<u64> = PerJournal { ext4: u64::MAX, xfs: u64::MAX };

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Cause {
    /// A write to a page that has a block with data. It needs no journal.
    Overwrite,
    /// The first write to a hole or to a preallocated page. Only the journal makes it visible.
    FirstWrite,
    /// A truncation or a new hole. It takes effect with the [`SizeChange`] of the same number.
    Cut,
}

/// A change of one page.
#[derive(Clone, Debug)]
pub(super) struct Version {
    pub(super) number: u64,
    pub(super) cause: Cause,
    /// The changed bytes, as offsets in the file.
    pub(super) bytes: Range<u64>,
    /// What these bytes were. Those beyond its end were zeros.
    pub(super) old: Vec<u8>,
    /// The change is on the disk if the journal has the change with this number.
    pub(super) before: PerJournal<u64>,
    /// Whether its sync has failed. Linux marks the page as clean, so no later sync stores it
    /// (Rebello and others, "Can Applications Recover from fsync Failures?", 2020).
    pub(super) is_abandoned: bool,
}

impl Version {
    fn weight_bytes(&self) -> u64 {
        VERSION_BYTES + self.old.len() as u64
    }
}

#[derive(Clone, Debug)]
pub(super) struct SizeChange {
    pub(super) number: u64,
    pub(super) old_bytes: u64,
    pub(super) new_bytes: u64,
    /// A cut enters the journal at once. The size after an append can wait for the data.
    pub(super) is_cut: bool,
    /// As in [`Version`].
    pub(super) before: PerJournal<u64>,
}

impl SizeChange {
    pub(super) fn last_page(&self) -> u64 {
        self.new_bytes.saturating_sub(1) / PAGE_BYTES
    }
}

/// A truncation or a new hole.
pub(super) struct Cut {
    /// The bytes that become zeros.
    pub(super) bytes: Range<u64>,
    pub(super) size_bytes: u64,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Content {
    pub(super) size_bytes: u64,
    /// The pages that take space.
    allocated: PageSet,
    /// The pages that have data. All others read as zeros.
    written: PageSet,
    pub(super) pages: BTreeMap<u64, Vec<Version>>,
    pub(super) sizes: Vec<SizeChange>,
    pub(super) saved_bytes: u64,
    /// Whether it was truncated to nothing since its last `close`.
    pub(super) was_emptied: bool,
}

impl Content {
    pub(super) fn durable(size_bytes: u64) -> Content {
        let mut content = Content::default();
        content.correct_size(size_bytes);
        content
    }

    pub(super) fn correct_size(&mut self, size_bytes: u64) {
        let added = pages_of(&(self.size_bytes..size_bytes));
        self.allocated.insert(added.clone());
        self.written.insert(added);
        self.set_size(size_bytes);
    }

    fn set_size(&mut self, size_bytes: u64) {
        if size_bytes < self.size_bytes {
            self.free(size_bytes.div_ceil(PAGE_BYTES)..u64::MAX);
        }
        self.size_bytes = size_bytes;
    }

    fn free(&mut self, pages: Range<u64>) {
        self.allocated.remove(pages.clone());
        self.written.remove(pages);
    }

    pub(super) fn is_dirty(&self) -> bool {
        !self.pages.is_empty() || !self.sizes.is_empty()
    }

    pub(super) fn allocated_pages(&self) -> u64 {
        self.allocated.count()
    }

    pub(super) fn allocate(&mut self, pages: Range<u64>) {
        self.allocated.insert(pages);
    }

    pub(super) fn written_bytes_in(&self, bytes: &Range<u64>) -> u64 {
        self.written.within(pages_of(bytes)).map(|part| (part.end - part.start) * PAGE_BYTES).sum()
    }

    pub(super) fn durable_pages(&self) -> Vec<u64> {
        let written = self.written.within(0..u64::MAX).flatten();
        written.filter(|page| !self.pages.contains_key(page)).collect()
    }

    /// The first of these pages for which `free_pages` new ones are not enough.
    pub(super) fn page_beyond(&self, pages: Range<u64>, free_pages: u64) -> Option<u64> {
        let mut reached = pages.start.saturating_add(free_pages);
        for part in self.allocated.within(pages.clone()) {
            if part.start <= reached {
                reached = reached.saturating_add(part.end - part.start);
            }
        }
        (reached < pages.end).then_some(reached)
    }

    fn push(&mut self, number: u64, cause: Cause, bytes: Range<u64>, read: Reader<'_>) {
        let old_end = if cause == Cause::FirstWrite { 0 } else { bytes.end.min(self.size_bytes) };
        let mut old = vec![0; old_end.saturating_sub(bytes.start) as usize];
        if !old.is_empty() {
            read(bytes.start, &mut old);
        }
        let versions = self.pages.entry(bytes.start / PAGE_BYTES).or_default();
        // The page is dirty again.
        if versions.last().is_some_and(|last| last.is_abandoned) {
            for version in &mut *versions {
                version.is_abandoned = false;
            }
        }
        let version = Version { number, cause, bytes, old, before: UNORDERED, is_abandoned: false };
        self.saved_bytes += version.weight_bytes();
        versions.push(version);
    }

    fn push_size(&mut self, number: u64, new_bytes: u64, is_cut: bool) {
        let old_bytes = std::mem::replace(&mut self.size_bytes, new_bytes);
        self.sizes.push(SizeChange { number, old_bytes, new_bytes, is_cut, before: UNORDERED });
    }

    /// Each page gets its own number, from `first` on.
    pub(super) fn write(&mut self, first: u64, bytes: &Range<u64>, old: Reader<'_>) {
        for (number, page) in (first..).zip(pages_of(bytes)) {
            let (part, is_written) = (part_in(page, bytes), self.written.contains(page));
            let cause = if is_written { Cause::Overwrite } else { Cause::FirstWrite };
            self.push(number, cause, part.clone(), old);
            if part.end > self.size_bytes {
                self.push_size(number, part.end, false);
            }
        }
        self.allocated.insert(pages_of(bytes));
        self.written.insert(pages_of(bytes));
    }

    /// Without `old`, the cut cannot be undone, and the caller must sync the file.
    pub(super) fn cut(&mut self, number: u64, cut: &Cut, old: Option<Reader<'_>>) {
        // XFS writes appended data before it logs a size that covers it (`xfs_setattr_size`).
        if let Some(append) = self.sizes.iter().find(|change| !change.is_cut) {
            let versions =
                self.pages.range_mut(append.old_bytes / PAGE_BYTES..).flat_map(|it| it.1);
            versions.for_each(|version| version.before.xfs = version.before.xfs.min(number));
        }
        let pages = pages_of(&cut.bytes);
        if let Some(old) = old {
            let written: Vec<Range<u64>> = self.written.within(pages).collect();
            for page in written.into_iter().flatten() {
                self.push(number, Cause::Cut, part_in(page, &cut.bytes), old);
            }
        } else {
            self.drop_versions(pages, |_, versions| versions.len());
        }
        self.free(cut.bytes.start.div_ceil(PAGE_BYTES)..cut.bytes.end / PAGE_BYTES);
        self.was_emptied |= cut.size_bytes == 0;
        self.push_size(number, cut.size_bytes, true);
    }

    /// The option `auto_da_alloc` of ext4: if the file has pages without a block, all its pages
    /// reach the disk before the journal has this change (Documentation/admin-guide/ext4.rst).
    pub(super) fn flush_new_pages_before(&mut self, number: u64) {
        if self.pages.values().flatten().any(|version| version.cause == Cause::FirstWrite) {
            let versions = self.pages.values_mut().flatten().map(|version| &mut version.before);
            for before in versions.chain(self.sizes.iter_mut().map(|change| &mut change.before)) {
                before.ext4 = before.ext4.min(number);
            }
        }
    }

    /// Drops as many of the first versions of each page as `count` says.
    fn drop_versions(
        &mut self,
        pages: Range<u64>,
        mut count: impl FnMut(u64, &[Version]) -> usize,
    ) {
        let emptied = self.pages.extract_if(pages, |page, versions| {
            let dropped = versions.drain(..count(*page, versions));
            self.saved_bytes -= dropped.map(|version| version.weight_bytes()).sum::<u64>();
            versions.is_empty()
        });
        emptied.for_each(drop);
    }

    /// Makes the changes of these pages before `limit` durable, and all cuts. Returns whether that
    /// needs the journal.
    pub(super) fn store(&mut self, pages: &Range<u64>, limit: u64) -> bool {
        let mut needs_journal = self.store_cuts(limit);
        self.drop_versions(pages.clone(), |_, versions| {
            let covered = &versions[..versions.partition_point(|it| it.number < limit)];
            if covered.last().is_some_and(|last| last.is_abandoned) {
                return 0;
            }
            needs_journal |= covered.iter().any(|it| it.cause == Cause::FirstWrite);
            covered.len()
        });
        let is_covered = |it: &SizeChange| it.number < limit && pages.contains(&it.last_page());
        if let Some(last) = self.sizes.iter().rposition(is_covered) {
            self.sizes.drain(..=last);
            needs_journal = true;
        }
        needs_journal
    }

    /// Makes the cuts before `limit` durable. Returns whether there were any.
    pub(super) fn store_cuts(&mut self, limit: u64) -> bool {
        let Some(last) = self.sizes.iter().rposition(|it| it.is_cut && it.number < limit) else {
            return false;
        };
        self.sizes.drain(..=last);
        self.drop_versions(0..u64::MAX, |_, versions| {
            let is_stored = |it: &Version| it.cause == Cause::Cut && it.number < limit;
            versions.iter().rposition(is_stored).map_or(0, |last| last + 1)
        });
        true
    }

    /// The changes of these pages before `limit` could not be written.
    pub(super) fn abandon(&mut self, pages: Range<u64>, limit: u64) {
        for (_, versions) in self.pages.range_mut(pages) {
            // A later write has made the page dirty again.
            if versions.last().is_some_and(|last| last.number < limit) {
                let writes = versions.iter_mut().rev().take_while(|it| it.cause != Cause::Cut);
                writes.for_each(|version| version.is_abandoned = true);
            }
        }
    }

    /// Continues with the state after a loss of power. `first_lost` has the pages that have lost a
    /// change completely, each with the cause of the first such change.
    pub(super) fn restart(&mut self, size_bytes: u64, first_lost: &[(u64, Cause)]) {
        for &(page, cause) in first_lost {
            if cause == Cause::FirstWrite {
                self.written.remove(page..page + 1);
            } else {
                self.allocated.insert(page..page + 1);
                self.written.insert(page..page + 1);
            }
        }
        self.set_size(size_bytes);
        self.written.remove(size_bytes.div_ceil(PAGE_BYTES)..u64::MAX);
        (self.pages, self.sizes, self.saved_bytes) = (BTreeMap::new(), Vec::new(), 0);
        self.was_emptied = false;
    }
}

/// The part of these bytes that is in a page.
fn part_in(page: u64, bytes: &Range<u64>) -> Range<u64> {
    bytes.start.max(page * PAGE_BYTES)..bytes.end.min((page + 1) * PAGE_BYTES)
}
