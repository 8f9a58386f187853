//! Readers that decompress, count and limit their data.

use std::cell::Cell;
use std::fs::File;
use std::io::{self, BufReader, Read, Seek, SeekFrom, Write};
use std::path::Path;

use crate::error::{InCache, Problem};
use crate::limits;

pub(crate) const BUFFER_BYTES: usize = 128 << 10;

#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Compression {
    None,
    Gzip,
    Zstd,
    Unsupported(&'static str),
}

impl Compression {
    pub(crate) const MAGIC_BYTES: u64 = 10;

    /// Looks at the first bytes. Media types are often wrong, and `docker save` has none.
    pub(crate) fn of(start: &[u8]) -> Self {
        match start {
            [0x1f, 0x8b, 8, ..] => Self::Gzip,
            // The second pattern is a skippable frame (RFC 8878, section 3.1.2).
            [0x28, 0xb5, 0x2f, 0xfd, ..] | [0x50..=0x5f, 0x2a, 0x4d, 0x18, ..] => Self::Zstd,
            [0xfd, b'7', b'z', b'X', b'Z', 0, ..] => Self::Unsupported("xz"),
            [b'B', b'Z', b'h', _, b'1', b'A', b'Y', b'&', b'S', b'Y'] => Self::Unsupported("bzip2"),
            _ => Self::None,
        }
    }
}

pub(crate) fn decompressed<'a>(mut input: impl Read + 'a) -> Result<Box<dyn Read + 'a>, Problem> {
    let mut start = Vec::new();
    let mut magic = input.by_ref().take(Compression::MAGIC_BYTES);
    magic.read_to_end(&mut start).map_err(Problem::of_reading)?;
    let compression = Compression::of(&start);
    let input = BufReader::with_capacity(BUFFER_BYTES, io::Cursor::new(start).chain(input));
    Ok(match compression {
        Compression::None => Box::new(input),
        Compression::Gzip => Box::new(flate2::bufread::MultiGzDecoder::new(input)),
        Compression::Zstd => {
            Box::new(zstd::Decoder::with_buffer(input).map_err(Problem::of_reading)?)
        }
        Compression::Unsupported(name) => return Err(Problem::Compression(name)),
    })
}

/// Reports the number of bytes after each MiB, and fails above [`limits::BYTES`].
pub(crate) struct Counting<R, F> {
    inner: R,
    bytes: u64,
    report: F,
}

impl<R, F: FnMut(u64)> Counting<R, F> {
    pub(crate) fn new(inner: R, mut report: F) -> Self {
        report(0);
        Self { inner, bytes: 0, report }
    }
}

impl<R: Read, F: FnMut(u64)> Read for Counting<R, F> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.inner.read(buffer)?;
        let before = self.bytes;
        self.bytes += count as u64;
        limits::BYTES.check(self.bytes).map_err(io::Error::other)?;
        if before >> 20 != self.bytes >> 20 {
            (self.report)(self.bytes);
        }
        Ok(count)
    }
}

/// Limits the headers of a tar file. The parser would read a long name of any size into memory.
#[derive(Default)]
pub(crate) struct HeaderGuard {
    /// The bytes of the current header, or nothing while the content of an entry is read.
    header_bytes: Cell<Option<u64>>,
}

pub(crate) struct Guarded<'a, R> {
    inner: R,
    guard: &'a HeaderGuard,
}

impl HeaderGuard {
    pub(crate) fn watch<R>(&self, inner: R) -> Guarded<'_, R> {
        Guarded { inner, guard: self }
    }

    pub(crate) fn next<T>(
        &self,
        entries: &mut impl Iterator<Item = io::Result<T>>,
    ) -> Result<Option<T>, Problem> {
        self.header_bytes.set(Some(0));
        let entry = entries.next();
        self.header_bytes.set(None);
        entry.transpose().map_err(Problem::of_reading)
    }
}

impl<R: Read> Read for Guarded<'_, R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.inner.read(buffer)?;
        if let Some(before) = self.guard.header_bytes.get() {
            let bytes = before + count as u64;
            self.guard.header_bytes.set(Some(bytes));
            limits::HEADER_BYTES.check(bytes).map_err(io::Error::other)?;
        }
        Ok(count)
    }
}

impl<R: Seek> Seek for Guarded<'_, R> {
    fn seek(&mut self, to: SeekFrom) -> io::Result<u64> {
        self.inner.seek(to)
    }
}

/// Copies into a file in `folder`. Unlike [`io::copy`], it tells which side has failed.
pub(crate) fn copy(
    from: &mut dyn Read,
    to: &mut File,
    folder: &Path,
    buffer: &mut [u8],
) -> Result<u64, Problem> {
    let mut bytes = 0;
    loop {
        match from.read(buffer) {
            Ok(0) => return Ok(bytes),
            Ok(count) => {
                to.write_all(&buffer[..count]).in_cache(folder)?;
                bytes += count as u64;
            }
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(Problem::of_reading(error)),
        }
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    /// A test of the public interface would need root to mount a small disk.
    #[test]
    fn a_full_disk_is_not_taken_for_a_damaged_archive() {
        let mut full = File::options().write(true).open("/dev/full").unwrap();
        let problem = copy(&mut &b"data"[..], &mut full, Path::new("/cache"), &mut [0; 8]);
        let message = problem.unwrap_err().to_string();
        assert!(message.starts_with("the disk of the cache is full at /cache;"), "{message}");
    }
}
