//! Notes the real files on which a run depends, so that a replay can say which one has changed.

use super::Machine;
use super::calls::Call;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

/// A program that reads a whole tree must not fill the memory.
const FILES_MAX: usize = 10_000;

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

    /// Returns the real paths of the noted files. Some may not exist.
    pub(crate) fn take_used_files(&mut self) -> BTreeSet<PathBuf> {
        let mut all = self.used_files.take().map(|used| used.all).unwrap_or_default();
        all.retain(|path| !self.hosts.iter().any(|host| host.files.contains(path)));
        all
    }

    pub(super) fn note_used_file(&mut self, real: PathBuf) {
        if let Some(used) = self.used_files.as_mut().filter(|used| used.all.len() < FILES_MAX) {
            used.all.insert(real);
        }
    }

    /// Call this when a program opens a file for reading.
    pub(super) fn note_read_file(&mut self, call: &Call, folder: Option<u64>, seen: &Path) {
        let Some(used) = &self.used_files else { return };
        // The root folder also contains the system.
        let is_own =
            |real: &PathBuf| used.folder.parent().is_some() && real.starts_with(&used.folder);
        if let Some(real) =
            self.resolve(call, folder, seen).filter(|real| is_own(real) && real.is_file())
        {
            self.note_used_file(real);
        }
    }
}
