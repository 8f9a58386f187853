//! The operations of `turmoil-fs`, each with its report to the [disk](crate::disk).

use crate::crash_points::around_sync;
use crate::disk::record;
use splitbrain::volume::{FileId, FileKind, Mark, SyncScope};
use std::io;
use std::path::{Path, PathBuf};
use turmoil_fs::shim::std::fs as simulated;

pub(super) use simulated::{
    canonicalize, metadata, read, read_dir, read_link, read_to_string, set_permissions,
    symlink_metadata,
};

/// An open file on the disk. It is empty if the process had crashed before.
#[derive(Debug)]
pub(super) struct Handle(Option<FileId>);

impl Handle {
    /// Call this after `turmoil-fs` has opened a file or a folder.
    pub(super) fn open(path: &Path, empties: bool) -> Handle {
        let path = read_link(path).unwrap_or_else(|_| path.to_owned());
        Handle(record(|files| {
            let volume = &mut files.memory.volume;
            let known = volume.find(&path);
            let id = known.unwrap_or_else(|| volume.create(&path, FileKind::File));
            volume.open(id);
            if empties && known.is_some() {
                files.memory.resize(id, 0);
            }
            id
        }))
    }

    pub(super) fn has_written(&self, offset: u64, bytes: &[u8]) {
        self.0.and_then(|id| record(|files| files.memory.write(id, offset, bytes)));
    }

    pub(super) fn has_resized(&self, size_bytes: u64) {
        self.0.and_then(|id| record(|files| files.memory.resize(id, size_bytes)));
    }

    /// Ends a sync that has begun at `mark`.
    pub(super) fn sync(&self, scope: fn(FileId) -> SyncScope, mark: Option<Mark>) {
        around_sync(|| {
            if let Some((id, mark)) = self.0.zip(mark) {
                record(|files| files.memory.volume.sync(&scope(id), mark));
            }
        });
    }
}

impl Clone for Handle {
    fn clone(&self) -> Handle {
        self.0.and_then(|id| record(|files| files.memory.volume.open(id)));
        Handle(self.0)
    }
}

impl Drop for Handle {
    fn drop(&mut self) {
        self.0.and_then(|id| record(|files| files.memory.volume.close(id)));
    }
}

/// Call this when a sync begins.
pub(super) fn mark() -> Option<Mark> {
    record(|files| files.memory.volume.mark())
}

pub(super) fn sync_dir(path: &Path) -> io::Result<()> {
    simulated::sync_dir(path)?;
    Handle::open(path, false).sync(SyncScope::File, mark());
    Ok(())
}

/// Reports the folders that `create` adds above and at this path, even if it then fails.
pub(super) fn creating_folders(
    path: &Path,
    create: impl FnOnce(&Path) -> io::Result<()>,
) -> io::Result<()> {
    let missing: Vec<&Path> = path.ancestors().filter(|it| !simulated::exists(it)).collect();
    let result = create(path);
    for folder in missing.into_iter().rev().filter(|it| simulated::exists(it)) {
        record(|files| files.memory.volume.create(folder, FileKind::Folder));
    }
    result
}

pub(super) fn create_dir(path: impl AsRef<Path>) -> io::Result<()> {
    creating_folders(path.as_ref(), |path| simulated::create_dir(path))
}

pub(super) fn create_dir_all(path: impl AsRef<Path>) -> io::Result<()> {
    creating_folders(path.as_ref(), |path| simulated::create_dir_all(path))
}

/// Reports the removal of an entry, after that of all entries inside of it.
fn has_removed(path: &Path) {
    record(|files| {
        let volume = &mut files.memory.volume;
        if volume.find(path).and_then(|id| volume.kind(id)) != Some(FileKind::Folder) {
            return volume.remove(path);
        }
        let inside = volume.entries().into_iter().rev().filter(|(it, _)| it.starts_with(path));
        inside.for_each(|(entry, _)| volume.remove(&entry));
    });
}

pub(super) fn remove_dir(path: impl AsRef<Path>) -> io::Result<()> {
    simulated::remove_dir(&path).map(|()| has_removed(path.as_ref()))
}

pub(super) fn remove_dir_all(path: impl AsRef<Path>) -> io::Result<()> {
    simulated::remove_dir_all(&path).map(|()| has_removed(path.as_ref()))
}

pub(super) fn remove_file(path: impl AsRef<Path>) -> io::Result<()> {
    simulated::remove_file(&path).map(|()| has_removed(path.as_ref()))
}

pub(super) fn rename(from: &Path, to: &Path) -> io::Result<()> {
    // `turmoil-fs` would move a folder into itself.
    if to != from && to.starts_with(from) {
        return Err(io::ErrorKind::InvalidInput.into());
    }
    simulated::rename(from, to)?;
    record(|files| files.memory.volume.rename(from, to));
    Ok(())
}

pub(super) fn write(path: &Path, content: &[u8]) -> io::Result<()> {
    simulated::write(path, content)?;
    Handle::open(path, true).has_written(0, content);
    Ok(())
}

pub(super) fn copy(from: impl AsRef<Path>, to: impl AsRef<Path>) -> io::Result<u64> {
    let content = read(from)?;
    write(to.as_ref(), &content).map(|()| content.len() as u64)
}

pub(super) fn hard_link(from: impl AsRef<Path>, to: impl AsRef<Path>) -> io::Result<()> {
    simulated::hard_link(&from, &to)?;
    record(|files| {
        let volume = &mut files.memory.volume;
        volume.find(from.as_ref()).map(|id| volume.link(to.as_ref(), id))
    });
    Ok(())
}

pub(super) fn symlink(target: PathBuf, path: impl AsRef<Path>) -> io::Result<()> {
    simulated::symlink(&target, &path)?;
    record(|files| {
        let id = files.memory.volume.create(path.as_ref(), FileKind::Other);
        files.link_targets.insert(id, target)
    });
    Ok(())
}
