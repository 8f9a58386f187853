//! Files in memory on a [`Volume`].

use super::{FileId, FileSystem, Outage, Patch, Reader, Volume};
use crate::world::Unsynced;
use std::collections::BTreeMap;
use std::ops::Range;

/// Stores the content of the files of a volume.
#[derive(Clone, Debug)]
pub struct MemoryFiles {
    /// Report changes of names and syncs here.
    pub volume: Volume,
    contents: BTreeMap<FileId, Vec<u8>>,
}

impl MemoryFiles {
    /// Creates an empty disk without a limit.
    pub fn new(rules: FileSystem) -> MemoryFiles {
        MemoryFiles { volume: Volume::new(rules, u64::MAX), contents: BTreeMap::new() }
    }

    /// The content of a file.
    pub fn content(&self, id: FileId) -> &[u8] {
        self.contents.get(&id).map_or(&[], Vec::as_slice)
    }

    /// Reports a change, and returns the content to change.
    fn change(&mut self, id: FileId, report: impl FnOnce(&mut Volume, Reader<'_>)) -> &mut Vec<u8> {
        self.free_forgotten();
        let content = self.contents.entry(id).or_default();
        report(&mut self.volume, &|offset, into| {
            into.copy_from_slice(&content[offset as usize..][..into.len()]);
        });
        content
    }

    fn free_forgotten(&mut self) {
        for id in self.volume.take_forgotten() {
            self.contents.remove(&id);
        }
    }

    /// Writes to a file.
    pub fn write(&mut self, id: FileId, offset: u64, bytes: &[u8]) {
        let range = offset..offset + bytes.len() as u64;
        if !range.is_empty() {
            put(self.change(id, |volume, old| volume.write(id, range, old)), offset, bytes);
        }
    }

    /// Truncates or extends a file.
    pub fn resize(&mut self, id: FileId, size_bytes: u64) {
        self.change(id, |volume, old| volume.resize(id, size_bytes, old))
            .resize(size_bytes as usize, 0);
    }

    /// Makes a hole.
    pub fn punch(&mut self, id: FileId, bytes: Range<u64>) {
        let content = self.change(id, |volume, old| volume.punch(id, bytes.clone(), old));
        let [start, end] =
            [bytes.start, bytes.end].map(|offset| content.len().min(offset as usize));
        content[start..end].fill(0);
    }

    /// Cuts the power, and repairs the content of the files.
    pub fn lose_power(&mut self, unsynced: Unsynced, key: u64) -> Outage {
        let outage = self.volume.lose_power(unsynced, key);
        for repair in &outage.repairs {
            let content = self.contents.entry(repair.file).or_default();
            content.resize(repair.size_bytes as usize, 0);
            repair.patches.iter().for_each(|Patch { offset, bytes }| put(content, *offset, bytes));
        }
        self.free_forgotten();
        outage
    }
}

fn put(content: &mut Vec<u8>, offset: u64, bytes: &[u8]) {
    let (start, end) = (offset as usize, offset as usize + bytes.len());
    content.resize(content.len().max(end), 0);
    content[start..end].copy_from_slice(bytes);
}
