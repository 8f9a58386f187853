//! Simulated files with the interface of `tokio::fs`.
//!
//! ```ignore
//! #[cfg(test)]
//! use splitbrain_tokio::fs;
//! #[cfg(not(test))]
//! use tokio::fs;
//! ```
//!
//! Each process has its own disk. A crash is a loss of power: changes that were not synced can be
//! lost, kept or torn, as on ext4 or another file system. Call `sync_all` for a file. After a rename,
//! also open its folder and call `sync_all` for it.
//!
//! A sync takes as long as `network.sync` in the scenario says, and other operations take no
//! time. For blocking code, use [`blocking`] instead of `std::fs`.
#![allow(clippy::unused_async, reason = "the interface is that of tokio")]

pub mod blocking;
mod common;
mod tracked;

use crate::crash_points::after_rename;
use crate::disk::wait_for_sync;
use crate::forward::at_once;
use common::{Opened, interface, plain};
use splitbrain::volume::{FileId, SyncScope};
use std::io::{self, SeekFrom};
use std::path::Path;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use tokio::io::{AsyncRead, AsyncSeek, AsyncWrite, ReadBuf};
use tracked::Handle;
use turmoil_fs::shim::tokio::fs as simulated;

/// The types that need no change.
pub use turmoil_fs::shim::tokio::fs::*;

interface!([async] [.await]);

/// Returns whether there is an entry at this path.
///
/// # Errors
/// Never fails.
pub async fn try_exists<P: AsRef<Path>>(path: P) -> io::Result<bool> {
    Ok(blocking::exists(path))
}

/// An open file or folder.
#[derive(Debug)]
pub struct File(Opened<simulated::File>, Handle);

impl File {
    /// Makes the content and the metadata of a file durable, or the entries of a folder.
    ///
    /// # Errors
    /// As in `std::fs`.
    pub async fn sync_all(&self) -> io::Result<()> {
        self.sync(SyncScope::File).await
    }

    /// Makes the content of a file durable, or the entries of a folder.
    ///
    /// # Errors
    /// As in `std::fs`.
    pub async fn sync_data(&self) -> io::Result<()> {
        self.sync(SyncScope::Data).await
    }

    async fn sync(&self, scope: fn(FileId) -> SyncScope) -> io::Result<()> {
        let mark = tracked::mark();
        wait_for_sync().await;
        self.1.sync(scope, mark);
        self.0.settle(|file| at_once(file.sync_all()))
    }

    /// Reads at this offset, and does not move the cursor. Returns the number of bytes.
    ///
    /// # Errors
    /// As in `std::fs`.
    pub async fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<usize> {
        self.0.file()?.read_at(buffer, offset).await
    }

    /// Writes at this offset, and does not move the cursor. Returns the number of bytes.
    ///
    /// # Errors
    /// As in `std::fs`.
    pub async fn write_at(&self, data: &[u8], offset: u64) -> io::Result<usize> {
        let count = self.0.file()?.write_at(data, offset).await?;
        self.1.has_written(offset, &data[..count]);
        Ok(count)
    }
}

impl AsyncRead for File {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(self.0.file_mut()?).poll_read(cx, buffer)
    }
}

impl AsyncWrite for File {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        data: &[u8],
    ) -> Poll<io::Result<usize>> {
        let mut file = Pin::new(self.0.file_mut()?);
        let count = ready!(file.as_mut().poll_write(cx, data))?;
        // This returns the position, and never waits.
        let end = ready!(file.poll_complete(cx))?;
        self.1.has_written(end - count as u64, &data[..count]);
        Poll::Ready(Ok(count))
    }
    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.0.file_mut().map_or(Poll::Ready(Ok(())), |file| Pin::new(file).poll_flush(cx))
    }
    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.poll_flush(cx)
    }
}

impl AsyncSeek for File {
    fn start_seek(mut self: Pin<&mut Self>, position: SeekFrom) -> io::Result<()> {
        Pin::new(self.0.file_mut()?).start_seek(position)
    }
    fn poll_complete(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<u64>> {
        Pin::new(self.0.file_mut()?).poll_complete(cx)
    }
}
