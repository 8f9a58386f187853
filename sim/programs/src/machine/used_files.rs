//! Notes the real files on which a run depends, so that a replay can say which one has changed.

use super::Machine;
use super::tree::{Entry, Origin};
use std::collections::BTreeSet;
use std::path::PathBuf;

/// A program that reads a whole tree must not fill the memory.
const FILES_MAX: usize = 10_000;

#[derive(Clone)]
pub(super) struct UsedFiles {
    folder: PathBuf,
    all: BTreeSet<PathBuf>,
}

impl Machine {
    /// Starts to note the programs that run, and the files in this folder that they read. This does
    /// not change the run.
    pub(crate) fn watch_files(&mut self, folder: PathBuf) {
        self.used_files = Some(UsedFiles { folder, all: BTreeSet::new() });
    }

    /// Returns the real paths of the noted files.
    pub(crate) fn take_used_files(&mut self) -> BTreeSet<PathBuf> {
        self.used_files.take().map(|used| used.all).unwrap_or_default()
    }

    pub(super) fn note_used_file(&mut self, entry: &Entry) {
        if let Some(used) = self.used_files.as_mut().filter(|used| used.all.len() < FILES_MAX)
            && self.hosts.iter().all(|host| !host.tree.base.has_in_image(&entry.real))
            && matches!(entry.origin, Origin::Base | Origin::Real)
        {
            used.all.insert(entry.real.clone());
        }
    }

    /// Call this when a program opens a file for reading.
    pub(super) fn note_read_file(&mut self, entry: &Entry) {
        // The root folder also contains the system.
        let is_own = |used: &UsedFiles| {
            used.folder.parent().is_some() && entry.real.starts_with(&used.folder)
        };
        if self.used_files.as_ref().is_some_and(is_own) {
            self.note_used_file(entry);
        }
    }
}
