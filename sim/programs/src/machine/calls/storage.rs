//! Calls that change the content of files.

use super::arguments::{Fd, Flags, Pointer};
use super::buffers::{Buffers, Transfer};
use super::{Answer, Call, Reply, SUCCESS, fail, has, with_watches};
use crate::machine::host::disk::OpenFile;
use crate::machine::objects::{Kind, RealFile};
use crate::machine::trace::tracee::{Errno, SysResult};
use crate::machine::{Action, Machine};
use splitbrain::volume::{FileId, PAGE_BYTES, SECTOR_BYTES, SyncScope};
use std::fs;
use std::io::Read as _;
use std::ops::Range;
use syscalls::Sysno;

/// The largest file on ext4.
const FILE_BYTES_MAX: u64 = (16 << 40) - PAGE_BYTES;

/// Linux writes at most this much in one call.
const WRITE_BYTES_MAX: u64 = (1 << 31) - PAGE_BYTES;

/// Returns the position of a real descriptor, and its flags.
fn describe(thread: i32, descriptor: Fd) -> SysResult<(u64, Flags)> {
    let mut bytes = [0; 64];
    let length =
        fs::File::open(format!("/proc/{thread}/fdinfo/{}", descriptor.0))?.read(&mut bytes)?;
    // The text starts with `pos: 123` and `flags: 0100002`.
    let text = String::from_utf8_lossy(&bytes[..length]);
    let field = |index, radix| u64::from_str_radix(text.split_whitespace().nth(index)?, radix).ok();
    let (position, flags) = field(1, 10).zip(field(3, 8)).ok_or(Errno(libc::EIO))?;
    Ok((position, Flags(flags as i32)))
}

/// The arguments of `write` and its relatives.
struct FileWrite {
    /// The addresses and the lengths of its buffers.
    buffers: Vec<[u64; 2]>,
    /// `None` for the position of the descriptor.
    offset: Option<u64>,
    flags: Flags,
}

impl FileWrite {
    fn of(call: &Call) -> SysResult<FileWrite> {
        const FLAGS: i32 = libc::RWF_HIPRI | libc::RWF_DSYNC | libc::RWF_SYNC | libc::RWF_APPEND;
        let [_, data, count, offset, _, flags] = call.arguments;
        let flags = Flags(if call.is(Sysno::pwritev2) { flags as i32 } else { 0 });
        flags.only(FLAGS).or(fail(libc::EOPNOTSUPP))?;
        let offset = match offset as i64 {
            _ if call.is(Sysno::write) || call.is(Sysno::writev) => None,
            -1 if call.is(Sysno::pwritev2) => None,
            ..0 => return fail(libc::EINVAL),
            _ => Some(offset),
        };
        let is_plain = call.is(Sysno::write) || call.is(Sysno::pwrite64);
        let buffers =
            if is_plain { vec![[data, count]] } else { Buffers::list(call.memory, data, count)?.0 };
        Ok(FileWrite { buffers, offset, flags })
    }

    fn bytes(&self) -> u64 {
        let lengths = self.buffers.iter().map(|[_, length]| WRITE_BYTES_MAX.min(*length));
        WRITE_BYTES_MAX.min(lengths.sum())
    }

    /// `O_DIRECT` needs whole sectors.
    fn is_aligned(&self, start: u64) -> bool {
        self.buffers.iter().flatten().chain([&start]).all(|it| it.is_multiple_of(SECTOR_BYTES))
    }
}

impl Machine {
    fn real_file(&self, call: &Call, descriptor: Fd) -> Option<&RealFile> {
        let object = self.object_of(call, descriptor)?;
        if let Kind::File(file) = &self.objects[object].kind { Some(file) } else { None }
    }

    pub(super) fn open_file(&self, call: &Call, descriptor: Fd) -> Option<OpenFile> {
        if let RealFile::Data(file) = self.real_file(call, descriptor)? {
            Some(*file)
        } else {
            None
        }
    }

    fn tell_of_write(&mut self, call: &Call, descriptor: Fd) {
        if let Some(object) = self.object_of(call, descriptor) {
            with_watches(self, |watches| watches.has_written(object));
        }
    }

    /// Call this before a call changes a file. Returns `false` for a line file, which must stay empty.
    fn may_change(&mut self, call: &Call, descriptor: Fd) -> bool {
        match self.real_file(call, descriptor) {
            Some(&RealFile::Plain(inode)) => {
                self.nodes.touch(inode, self.hosts[call.host.index()].clock.shown_ns(true));
                self.tell_of_write(call, descriptor);
                true
            }
            file => !matches!(file, Some(RealFile::Lines(_))),
        }
    }

    /// Returns the position of a real descriptor, and whether its writes append.
    pub(super) fn file_position(&self, call: &Call, descriptor: u64) -> SysResult<(u64, bool)> {
        let (position, flags) = describe(self.threads[call.thread].tracee.id, descriptor.into())?;
        Ok((position, flags.has(libc::O_APPEND)))
    }

    /// Returns the position and the flags of a descriptor, unless it only reads.
    fn writable(&self, call: &Call, descriptor: Fd) -> SysResult<(u64, Flags)> {
        let (position, flags) = describe(self.threads[call.thread].tracee.id, descriptor)?;
        if flags.has(libc::O_WRONLY | libc::O_RDWR) {
            Ok((position, flags))
        } else {
            fail(libc::EBADF)
        }
    }

    fn set_modified(&mut self, call: &Call, file: FileId) {
        let host = &self.hosts[call.host.index()];
        if let Some(inode) = host.disk.inode(file) {
            self.nodes.touch(inode, host.clock.shown_ns(true));
        }
    }

    /// A write to a descriptor that is not simulated.
    pub(super) fn write_file(&mut self, call: &Call) -> Answer {
        let descriptor = Fd::from(call.arguments[0]);
        if !self.may_change(call, descriptor)
            && let Some(id) = self.object_of(call, descriptor)
        {
            return self.print(call, id, &Transfer::of(call)?);
        }
        let Some(OpenFile { file, is_synchronous }) = self.open_file(call, descriptor) else {
            let is_simulated = self.simulated(call, descriptor).is_some();
            return if is_simulated { fail(libc::ESPIPE) } else { Ok(Reply::Real) };
        };
        if self.progress(call).sync.is_some() {
            return self.sync(call, |_| fail(libc::EIO));
        }
        let (write, (position, flags)) = (FileWrite::of(call)?, self.writable(call, descriptor)?);
        let disk = &mut self.hosts[call.host.index()].disk;
        let appends = flags.has(libc::O_APPEND) || write.flags.has(libc::RWF_APPEND);
        let size_bytes = disk.size_bytes(file);
        let start = if appends { size_bytes } else { write.offset.unwrap_or(position) };
        let end = (start + write.bytes()).min(FILE_BYTES_MAX);
        let bytes = match () {
            () if write.bytes() == 0 => return Ok(Reply::Real),
            () if start >= end => return fail(libc::EFBIG),
            () if flags.has(libc::O_DIRECT) && !write.is_aligned(start) => {
                return fail(libc::EINVAL);
            }
            () => start..start + disk.room_for(file, &(start..end)),
        };
        if bytes.is_empty() {
            return fail(libc::ENOSPC);
        }
        disk.will_write(file, bytes.clone());
        let (is_short, is_mapped) = (bytes.end - start < write.bytes(), disk.is_mapped(file));
        self.set_modified(call, file);
        self.report_file(call, Some(file), Action::Wrote);
        self.tell_of_write(call, descriptor);
        let syncs = is_synchronous || write.flags.has(libc::RWF_DSYNC | libc::RWF_SYNC);
        if !syncs && !is_short && !is_mapped {
            return Ok(Reply::Real);
        }
        let written = if is_short {
            self.write_part(call, descriptor, &write, &bytes)?
        } else {
            self.real_with(call, call.arguments)?
        };
        self.record_file_write(call, written);
        self.hosts[call.host.index()].disk.has_written(file, &bytes);
        let has_times = flags.has(libc::O_SYNC & !libc::O_DSYNC) || write.flags.has(libc::RWF_SYNC);
        let scope = if has_times { SyncScope::FileRange } else { SyncScope::DataRange };
        self.sync(call, |_| Ok((syncs.then(|| scope(file, bytes)).into_iter().collect(), written)))
    }

    /// Writes only the first bytes, which go to this part of the file.
    fn write_part(
        &mut self,
        call: &Call,
        descriptor: Fd,
        write: &FileWrite,
        bytes: &Range<u64>,
    ) -> SysResult<i64> {
        let mut at = bytes.start;
        for &[address, length] in &write.buffers {
            let arguments = [descriptor.into(), address, length.min(bytes.end - at), at];
            at += self.real(call, Sysno::pwrite64, &arguments)? as u64;
        }
        if write.offset.is_none() {
            self.real(call, Sysno::lseek, &[descriptor.into(), at, libc::SEEK_SET as u64])?;
        }
        Ok((at - bytes.start) as i64)
    }

    /// A larger size is a hole, so it needs no space.
    fn will_resize(&mut self, call: &Call, file: FileId, size_bytes: i64) -> SysResult<()> {
        let size_bytes = u64::try_from(size_bytes).or(fail(libc::EINVAL))?;
        if size_bytes > FILE_BYTES_MAX {
            return fail(libc::EFBIG);
        }
        self.set_modified(call, file);
        self.hosts[call.host.index()].disk.will_resize(self.now, file, size_bytes);
        Ok(())
    }

    pub(super) fn ftruncate(&mut self, call: &Call, descriptor: Fd, size_bytes: i64) -> Answer {
        if !self.may_change(call, descriptor) {
            return SUCCESS;
        }
        if let Some(OpenFile { file, .. }) = self.open_file(call, descriptor) {
            self.writable(call, descriptor).or(fail(libc::EINVAL))?;
            self.will_resize(call, file, size_bytes)?;
            self.tell_of_write(call, descriptor);
        }
        Ok(Reply::Real)
    }

    pub(super) fn truncate(&mut self, call: &Call, path: Pointer, size_bytes: i64) -> Answer {
        let Some(entry) = self.files(call).prepare_resize(path, size_bytes as u64)? else {
            return SUCCESS;
        };
        let disk = &mut self.hosts[call.host.index()].disk;
        if disk.contains(&entry.real) {
            let file = disk.open(&entry.real)?;
            self.will_resize(call, file, size_bytes)?;
        }
        self.files(call).resize(&entry, size_bytes as u64)
    }

    /// Reserves space only on the simulated disk. The real files are in memory, and databases
    /// allocate far more than they use.
    pub(super) fn fallocate(
        &mut self,
        call: &Call,
        descriptor: Fd,
        mode: Flags,
        offset: i64,
        length: i64,
    ) -> Answer {
        const PUNCH: i32 = libc::FALLOC_FL_PUNCH_HOLE | libc::FALLOC_FL_KEEP_SIZE;
        if !self.may_change(call, descriptor) {
            return SUCCESS;
        }
        let Some(OpenFile { file, .. }) = self.open_file(call, descriptor) else {
            return Ok(Reply::Real);
        };
        if offset < 0 || length <= 0 {
            return fail(libc::EINVAL);
        }
        // Not all file systems can collapse, insert or unshare a range.
        let (punches, zeroes) = (mode.0 == PUNCH, mode.has(libc::FALLOC_FL_ZERO_RANGE));
        if !punches && mode.has(!(libc::FALLOC_FL_KEEP_SIZE | libc::FALLOC_FL_ZERO_RANGE)) {
            return fail(libc::EOPNOTSUPP);
        }
        self.writable(call, descriptor)?;
        let bytes = offset as u64..offset as u64 + length as u64;
        if bytes.end > FILE_BYTES_MAX {
            return fail(libc::EFBIG);
        }
        let disk = &mut self.hosts[call.host.index()].disk;
        let grows = !mode.has(libc::FALLOC_FL_KEEP_SIZE) && bytes.end > disk.size_bytes(file);
        if !punches && !disk.allocate(file, &bytes) {
            return fail(libc::ENOSPC);
        }
        if punches || zeroes {
            disk.will_punch(file, &bytes);
            if zeroes {
                disk.allocate(file, &bytes);
            }
            self.set_modified(call, file);
            let arguments = [descriptor.into(), PUNCH as u64, bytes.start, length as u64];
            self.real(call, Sysno::fallocate, &arguments)?;
        }
        if grows {
            self.will_resize(call, file, bytes.end as i64)?;
            self.real(call, Sysno::ftruncate, &[descriptor.into(), bytes.end])?;
        }
        self.tell_of_write(call, descriptor);
        SUCCESS
    }

    /// `mmap` with `MAP_SHARED`.
    #[expect(clippy::unnecessary_wraps, reason = "all calls have the same type")]
    pub(super) fn map_shared(&mut self, call: &Call) -> Answer {
        let [_, _, access, flags, descriptor, _] = call.arguments;
        if has(access, libc::PROT_WRITE)
            && !has(flags, libc::MAP_ANONYMOUS)
            && let Some(OpenFile { file, .. }) = self.open_file(call, descriptor.into())
        {
            self.hosts[call.host.index()].disk.will_map(file);
        }
        Ok(Reply::Real)
    }
}
