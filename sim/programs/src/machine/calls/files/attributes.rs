//! Calls that change the owner, the mode, the times and the extended attributes of a file.

use super::{At, CURRENT, FileCall, Target};
use crate::machine::calls::{Answer, Flags, Pointer, Reply, SUCCESS, fail};
use crate::machine::trace::tracee::{Errno, SysResult};
use crate::machine::tree::{Caller as _, Entry, NewTime, Origin};
use syscalls::Sysno;

// `XATTR_NAME_MAX` and `XATTR_SIZE_MAX` of linux/limits.h.
const NAME_BYTES_MAX: usize = 255;
const VALUE_BYTES_MAX: usize = 65_536;

/// The unit of the times in a call.
#[derive(Clone, Copy)]
pub(super) enum TimeFormat {
    Seconds,
    Microseconds,
    Nanoseconds,
}

impl FileCall<'_> {
    pub(super) fn chmod(&mut self, target: Target, mode: u32) -> Answer {
        let entry = self.find(target)?;
        self.view().set_mode(&entry, mode)?;
        self.tell_watches(&entry, libc::IN_ATTRIB);
        SUCCESS
    }

    pub(super) fn chown(&mut self, target: Target, ids: [u32; 2]) -> Answer {
        let entry = self.find(target)?;
        self.view().set_owner(&entry, ids.map(|id| (id != u32::MAX).then_some(id)))?;
        if ids != [u32::MAX; 2] {
            self.tell_watches(&entry, libc::IN_ATTRIB);
        }
        SUCCESS
    }

    fn read_times(&self, times: Pointer, format: TimeFormat) -> SysResult<[NewTime; 2]> {
        let at = |seconds: u64, ns: u64| {
            NewTime::At(i128::from(seconds as i64) * 1_000_000_000 + i128::from(ns))
        };
        if let TimeFormat::Seconds = format {
            return Ok(self.call.memory.words(times)?.map(|seconds| at(seconds, 0)));
        }
        let time = |seconds: u64, rest: u64| match (format, rest as i64) {
            (TimeFormat::Microseconds, 0..1_000_000) => Ok(at(seconds, rest * 1_000)),
            (TimeFormat::Nanoseconds, 0..1_000_000_000) => Ok(at(seconds, rest)),
            (TimeFormat::Nanoseconds, libc::UTIME_NOW) => Ok(NewTime::Now),
            (TimeFormat::Nanoseconds, libc::UTIME_OMIT) => Ok(NewTime::Unchanged),
            _ => fail(libc::EINVAL),
        };
        let words: [u64; 4] = self.call.memory.words(times)?;
        Ok([time(words[0], words[1])?, time(words[2], words[3])?])
    }

    pub(super) fn set_times(
        &mut self,
        at: At,
        times: Option<Pointer>,
        format: TimeFormat,
        flags: Flags,
    ) -> Answer {
        let times = times.map_or(Ok([NewTime::Now; 2]), |times| self.read_times(times, format))?;
        // Linux does not even look for the file.
        if times == [NewTime::Unchanged; 2] {
            return SUCCESS;
        }
        let target = match at {
            At(descriptor, Pointer(0)) if descriptor != CURRENT => {
                flags.only(0).map(|_| Target::Open(descriptor))?
            }
            at => Target::Path(at, flags),
        };
        let entry = self.find(target)?;
        self.view().set_times(&entry, times)?;
        let event = match times {
            [NewTime::Unchanged, _] => libc::IN_MODIFY,
            [_, NewTime::Unchanged] => libc::IN_ACCESS,
            _ => libc::IN_ATTRIB,
        };
        self.tell_watches(&entry, event);
        SUCCESS
    }

    fn read_name(&self, name: Pointer) -> SysResult<Vec<u8>> {
        match self.call.memory.string(name, NAME_BYTES_MAX) {
            Ok(name) if (1..=NAME_BYTES_MAX).contains(&name.len()) => Ok(name),
            Ok(_) | Err(Errno(libc::ENAMETOOLONG)) => fail(libc::ERANGE),
            error => error,
        }
    }

    /// Lets the real kernel answer a call about the extended attributes of a real file.
    fn pass_extended(&mut self, target: Target, entry: &Entry) -> Answer {
        let mut arguments = self.call.arguments;
        if let Target::Path(..) = target {
            arguments[0] = self.place_path(&entry.real)?;
        }
        let kind = self.call.kind().unwrap_or(Sysno::getxattr);
        self.machine.real(self.call, kind, &arguments).map(Reply::Value)
    }

    /// Without a capacity, the caller only asks for the length.
    fn write_value(&self, value: &[u8], buffer: Pointer, capacity: usize) -> Answer {
        match capacity {
            0 => {}
            _ if capacity < value.len() => return fail(libc::ERANGE),
            _ => self.call.memory.write(buffer, value)?,
        }
        Ok(Reply::Value(value.len() as i64))
    }

    pub(super) fn getxattr(
        &mut self,
        target: Target,
        name: Pointer,
        buffer: Pointer,
        capacity: usize,
    ) -> Answer {
        let entry = self.find(target)?;
        if entry.origin == Origin::Real {
            return self.pass_extended(target, &entry);
        }
        let name = self.read_name(name)?;
        let value = self.view().extended(&entry, &name)?;
        self.write_value(&value, buffer, capacity)
    }

    pub(super) fn listxattr(&mut self, target: Target, buffer: Pointer, capacity: usize) -> Answer {
        let entry = self.find(target)?;
        if entry.origin == Origin::Real {
            return self.pass_extended(target, &entry);
        }
        let names = self.view().extended_names(&entry);
        self.write_value(&names, buffer, capacity)
    }

    /// Without a value and its length, the call removes the attribute.
    pub(super) fn setxattr(
        &mut self,
        target: Target,
        name: Pointer,
        value: Option<(Pointer, usize)>,
        flags: Flags,
    ) -> Answer {
        flags.only(libc::XATTR_CREATE | libc::XATTR_REPLACE)?;
        let name = self.read_name(name)?;
        let value = match value {
            Some((_, length)) if length > VALUE_BYTES_MAX => return fail(libc::E2BIG),
            value => value.map(|(at, length)| self.call.memory.read(at, length)).transpose()?,
        };
        let entry = self.find(target)?;
        if entry.origin == Origin::Real {
            self.view().check(&entry, libc::W_OK)?;
            return self.pass_extended(target, &entry);
        }
        self.view().set_extended(&entry, &name, value, flags.0)?;
        self.tell_watches(&entry, libc::IN_ATTRIB);
        SUCCESS
    }
}
