//! The faults that change the real files of a disk.

use super::{Disk, real};
use splitbrain::Time;
use splitbrain::engine::parts::keyed;
use splitbrain::volume::{Outage, PAGE_BYTES};
use splitbrain::world::Unsynced;
use std::fs;
use std::os::unix::fs::FileExt as _;
use std::path::PathBuf;
use xxhash_rust::xxh3::xxh3_64_with_seed;

impl Disk {
    /// Changes the real files to a state after a loss of power. No program may run.
    pub(crate) fn lose_power(&mut self, now: Time, unsynced: Unsynced, key: u64) -> Outage {
        self.scan_all();
        (self.readers, self.shadows, self.busy_until) = Default::default();
        self.volume.advance(now);
        let outage = self.volume.lose_power(unsynced, key);
        // An error means that a program has changed a folder in a way that the disk does not see.
        // That change then counts as durable.
        for (_, file, source) in &outage.added {
            if let Some(source) = source {
                let _ = fs::hard_link(self.real_path(source), self.trash_path(*file));
            }
        }
        for (name, file) in &outage.removed {
            real::move_away(&self.real_path(name), &self.trash_path(*file));
        }
        for (name, file, _) in &outage.added {
            let _ = real::bring_back(&self.trash_path(*file), &self.real_path(name));
        }
        for repair in &outage.repairs {
            if real::repair(&self.real_path(&repair.path), repair).is_err() {
                self.check_real_space();
            }
        }
        self.free_forgotten();
        real::empty(&self.trash);
        outage
    }

    /// Flips a bit in a durable page of a file that programs have written. Returns the file and the
    /// offset, unless there is no such page.
    pub(crate) fn corrupt(&mut self, key: u64) -> Option<(PathBuf, u64)> {
        /// Databases fill their files with zeros in advance, and nobody would miss those.
        const PAGES_TRIED: u64 = 64;
        self.scan_all();
        let mut files = self.volume.entries();
        files.sort_by_key(|(name, _)| xxh3_64_with_seed(name.as_os_str().as_encoded_bytes(), key));
        files.into_iter().find_map(|(name, file)| {
            let (pages, path) = (self.volume.durable_pages(file), self.real_path(&name));
            let reader = (!pages.is_empty()).then(|| real::open_to_read(&path))?.ok()?;
            // The later tries prefer the start of the file.
            let (offset, byte) = (0..PAGES_TRIED).find_map(|attempt| {
                let (draw, count) = (keyed(key, [attempt, 0, 0]), pages.len() >> (attempt / 2));
                let start = pages[draw as usize % count.max(1)] * PAGE_BYTES;
                let bytes = (start..).zip(real::read_page(&reader, start));
                let data: Vec<(u64, u8)> = bytes.filter(|(_, byte)| *byte != 0).collect();
                data.get((draw >> 32) as usize % data.len().max(1)).copied()
            })?;
            real::change(&path, |it| it.write_all_at(&[byte ^ 1 << (key % 8)], offset)).ok()?;
            self.has_written(file, &(offset..offset + 1));
            Some((name, offset))
        })
    }
}
