//! Finds the writes through `mmap`, which make no system call.
//!
//! The disk keeps a copy of each file that is mapped for writing. It compares the file with this
//! copy before a sync, another change or a loss of power, and reports the differences as writes.

use super::{Disk, real};
use crate::machine::trace::sys;
use splitbrain::volume::{FileId, PAGE_BYTES, pages_of};
use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

/// Linux looks for old dirty pages this often (`vm.dirty_writeback_centisecs`).
pub(super) const SCAN_EVERY: Duration = Duration::from_secs(5);

const ZEROS: [u8; PAGE_BYTES as usize] = [0; PAGE_BYTES as usize];

/// The pages of a file as the volume knows them. A missing page has only zeros.
pub(super) type Shadow = BTreeMap<u64, Box<[u8; PAGE_BYTES as usize]>>;

impl Disk {
    /// Call this before a program maps a file that is held. Not each `munmap` and `mremap` is trapped,
    /// so the disk follows the whole file until [`unmap_all`](Disk::unmap_all).
    pub(crate) fn will_map(&mut self, file: FileId) {
        if !self.is_mapped(file) {
            self.hold(file);
            self.shadows.insert(file, Shadow::new());
            self.has_written(file, &(0..u64::MAX));
        }
    }

    pub(crate) fn is_mapped(&self, file: FileId) -> bool {
        self.shadows.contains_key(&file)
    }

    /// Call this when all programs of the host have ended.
    pub(crate) fn unmap_all(&mut self) {
        self.scan_all();
        for file in std::mem::take(&mut self.shadows).into_keys() {
            self.release(file);
        }
    }

    /// Call this after a write to a mapped file.
    pub(crate) fn has_written(&mut self, file: FileId, bytes: &Range<u64>) {
        self.compare(file, bytes, false);
    }

    /// Reports the writes through `mmap` to the pages of these bytes.
    pub(super) fn scan(&mut self, file: FileId, bytes: &Range<u64>) {
        self.compare(file, bytes, true);
    }

    pub(super) fn scan_all(&mut self) {
        for file in self.shadows.keys().copied().collect::<Vec<_>>() {
            self.scan(file, &(0..u64::MAX));
            if self.volume.links(file) == 0 {
                self.shadows.remove(&file);
                self.release(file);
            }
        }
    }

    fn compare(&mut self, file: FileId, bytes: &Range<u64>, reports: bool) {
        let (Some(shadow), Some(reader)) = (self.shadows.get_mut(&file), self.readers.get(&file))
        else {
            return;
        };
        let size_bytes = self.volume.size_bytes(file);
        let data = sys::data_ranges(reader, bytes.start..bytes.end.min(size_bytes));
        for page in data.iter().flat_map(pages_of) {
            let start = page * PAGE_BYTES;
            let (new, old) =
                (real::read_page(reader, start), shadow.get(&page).map_or(&ZEROS, |it| it));
            if new == *old {
                continue;
            }
            if reports {
                let changed = start..(start + PAGE_BYTES).min(size_bytes);
                let read = |_, into: &mut [u8]| into.copy_from_slice(&old[..into.len()]);
                self.volume.write(file, changed, &read);
            }
            shadow.insert(page, Box::new(new));
        }
    }

    /// These bytes of a file become zeros.
    pub(super) fn clear_shadow(&mut self, file: FileId, bytes: &Range<u64>) {
        let Some(shadow) = self.shadows.get_mut(&file) else { return };
        let emptied = shadow.extract_if(pages_of(bytes), |page, content| {
            let inside =
                |offset: u64| offset.saturating_sub(page * PAGE_BYTES).min(PAGE_BYTES) as usize;
            content[inside(bytes.start)..inside(bytes.end)].fill(0);
            **content == ZEROS
        });
        emptied.for_each(drop);
    }
}
