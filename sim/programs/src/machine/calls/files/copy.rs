//! Copies between two files. They become a read and a write, so the disk and the digest see them.

use super::{FileCall, Target};
use crate::machine::calls::{Answer, Call, Fd, Flags, Pointer, Reply, fail};
use crate::machine::trace::tracee::SysResult;
use crate::machine::tree::Entry;
use syscalls::Sysno;

/// One call copies at most this much. Linux may also copy less than the caller wants.
const COPIED_BYTES_MAX: u64 = 4 << 20;

/// One end of a copy.
struct End {
    descriptor: Fd,
    /// Where the caller keeps the offset. Without it, the descriptor moves.
    stored_at: Option<Pointer>,
    offset: u64,
    appends: bool,
    entry: Entry,
}

impl FileCall<'_> {
    fn end(&mut self, descriptor: Fd, stored_at: Option<Pointer>) -> SysResult<End> {
        let entry = self.find(Target::Open(descriptor))?;
        let (position, appends) = self.machine.file_position(self.call, descriptor.into())?;
        let [offset] = stored_at.map_or(Ok([position]), |at| self.call.memory.words(at))?;
        if (offset as i64) < 0 {
            return fail(libc::EINVAL);
        }
        Ok(End { descriptor, stored_at, offset, appends, entry })
    }

    /// `sendfile` to a descriptor that is not simulated.
    pub(super) fn sendfile(
        &mut self,
        to: Fd,
        from: Fd,
        offset: Option<Pointer>,
        count: u64,
    ) -> Answer {
        let (from, to) = (self.end(from, offset)?, self.end(to, None)?);
        if !from.entry.is_file() || to.appends {
            return fail(libc::EINVAL);
        }
        self.copy(&from, &to, count)
    }

    pub(super) fn copy_file_range(
        &mut self,
        from: (Fd, Option<Pointer>),
        to: (Fd, Option<Pointer>),
        count: u64,
        flags: Flags,
    ) -> Answer {
        let (from, to) = (self.end(from.0, from.1)?, self.end(to.0, to.1)?);
        flags.only(0)?;
        let (source, target) = (&from.entry, &to.entry);
        let count = count.min(source.status.bytes.saturating_sub(from.offset));
        let overlaps =
            source.status.inode == target.status.inode && from.offset.abs_diff(to.offset) < count;
        match () {
            () if source.is_folder() || target.is_folder() => fail(libc::EISDIR),
            () if !source.is_file() || !target.is_file() => fail(libc::EINVAL),
            () if to.appends => fail(libc::EBADF),
            () if source.status.device != target.status.device => fail(libc::EXDEV),
            () if overlaps => fail(libc::EINVAL),
            () => self.copy(&from, &to, count),
        }
    }

    fn copy(&mut self, from: &End, to: &End, count: u64) -> Answer {
        let (count, call) = (count.min(COPIED_BYTES_MAX), self.call);
        let reply = self.with_buffer(count, |it, buffer| {
            let arguments = [from.descriptor.into(), buffer, count, from.offset];
            let read = it.machine.real(call, Sysno::pread64, &arguments)? as u64;
            it.write_buffer(to.descriptor, to.stored_at.and(Some(to.offset)), [buffer, read])
        });
        // After a wait for a sync, the call runs again, and the write then has its result.
        let Ok(Reply::Value(copied)) = reply else { return reply };
        for (end, has_moved) in [(from, false), (to, true)] {
            let offset = end.offset + copied as u64;
            if let Some(at) = end.stored_at {
                call.memory.set_words(at, &[offset])?;
            } else if !has_moved {
                let arguments = [end.descriptor.into(), offset, libc::SEEK_SET as u64];
                self.machine.real(call, Sysno::lseek, &arguments)?;
            }
        }
        reply
    }

    /// Writes bytes of the machine to a real descriptor. Without an offset, the descriptor moves.
    pub(in crate::machine::calls) fn write_bytes(
        &mut self,
        to: Fd,
        offset: Option<u64>,
        bytes: &[u8],
    ) -> Answer {
        self.with_buffer(bytes.len() as u64, |it, buffer| {
            it.call.memory.write(buffer, bytes)?;
            it.write_buffer(to, offset, [buffer, bytes.len() as u64])
        })
    }

    /// Gives `work` the address of a buffer in the memory of the caller.
    fn with_buffer(&mut self, bytes: u64, work: impl FnOnce(&mut Self, u64) -> Answer) -> Answer {
        let access = (libc::PROT_READ | libc::PROT_WRITE) as u64;
        let private = (libc::MAP_PRIVATE | libc::MAP_ANONYMOUS) as u64;
        let arguments = [0, bytes + 1, access, private, u64::MAX, 0];
        let buffer = self.machine.real(self.call, Sysno::mmap, &arguments)? as u64;
        let answer = work(self, buffer);
        self.machine.real(self.call, Sysno::munmap, &[buffer, bytes + 1]).and(answer)
    }

    fn write_buffer(&mut self, to: Fd, offset: Option<u64>, [buffer, bytes]: [u64; 2]) -> Answer {
        let kind = if offset.is_some() { Sysno::pwrite64 } else { Sysno::write };
        let arguments = [to.into(), buffer, bytes, offset.unwrap_or(0), 0, 0];
        let write = Call { number: kind.id() as u64, arguments, ..*self.call };
        match self.machine.write_file(&write)? {
            Reply::Real => {
                let written = self.machine.real_with(&write, arguments)?;
                self.machine.record_file_write(&write, written);
                Ok(Reply::Value(written))
            }
            reply => Ok(reply),
        }
    }
}
