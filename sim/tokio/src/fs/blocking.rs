//! Simulated files with the interface of `std::fs`. Their syncs take no time.
//!
//! Tasks and the work of `tokio::task::spawn_blocking` can use them.

use super::common::{Opened, interface, plain};
use super::tracked::{self, Handle};
use crate::crash_points::after_rename;
use splitbrain::volume::{FileId, SyncScope};
use std::io::{self, SeekFrom};
use std::path::{Path, PathBuf};
use turmoil_fs::shim::std::fs as simulated;

/// The types that need no change.
pub use turmoil_fs::shim::std::fs::*;

interface!([] []);

/// Returns whether there is an entry at this path.
pub fn exists<P: AsRef<Path>>(path: P) -> bool {
    simulated::exists(plain(path))
}

/// An open file or folder.
#[derive(Debug)]
pub struct File(Opened<simulated::File>, Handle);

impl File {
    /// Makes the content and the metadata of a file durable, or the entries of a folder.
    ///
    /// # Errors
    /// As in `std::fs`.
    pub fn sync_all(&self) -> io::Result<()> {
        self.sync(SyncScope::File)
    }

    /// Makes the content of a file durable, or the entries of a folder.
    ///
    /// # Errors
    /// As in `std::fs`.
    pub fn sync_data(&self) -> io::Result<()> {
        self.sync(SyncScope::Data)
    }

    fn sync(&self, scope: fn(FileId) -> SyncScope) -> io::Result<()> {
        self.1.sync(scope, tracked::mark());
        self.0.settle(simulated::File::sync_all)
    }

    /// Whether the file was opened with [`OpenOptions::direct_io`].
    pub fn is_direct_io(&self) -> bool {
        self.0.file().is_ok_and(simulated::File::is_direct_io)
    }

    /// Returns the path of the file or folder, if it is known.
    pub fn path(&self) -> Option<PathBuf> {
        match &self.0 {
            Opened::File(file) => file.path(),
            Opened::Folder(path) => Some(path.clone()),
        }
    }
}

impl io::Read for File {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.0.file_mut()?.read(buffer)
    }
}

impl io::Write for File {
    fn write(&mut self, data: &[u8]) -> io::Result<usize> {
        let file = self.0.file_mut()?;
        let count = file.write(data)?;
        self.1.has_written(io::Seek::stream_position(file)? - count as u64, &data[..count]);
        Ok(count)
    }
    fn flush(&mut self) -> io::Result<()> {
        self.0.file_mut().map_or(Ok(()), io::Write::flush)
    }
}

impl io::Seek for File {
    fn seek(&mut self, position: SeekFrom) -> io::Result<u64> {
        self.0.file_mut()?.seek(position)
    }
}

#[cfg(unix)]
impl std::os::unix::fs::FileExt for File {
    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<usize> {
        self.0.file()?.read_at(buffer, offset)
    }
    fn write_at(&self, data: &[u8], offset: u64) -> io::Result<usize> {
        let count = self.0.file()?.write_at(data, offset)?;
        self.1.has_written(offset, &data[..count]);
        Ok(count)
    }
}
