//! Calls about the attributes of files. Real times, inode numbers and free space would differ between runs.

use super::time::Unit;
use super::{Answer, Call, Reply, SUCCESS, has};
use crate::machine::Machine;
use crate::machine::host::USER_ID;
use crate::machine::objects::{Kind, ObjectId};
use std::fs;
use syscalls::Sysno;

// The words of `struct stat`.
const WORDS: usize = 18;
const DEVICE: usize = 0;
const INODE: usize = 1;
const LINKS: usize = 2;
const MODE_AND_USER: usize = 3;
const GROUP: usize = 4;
const SPECIAL_DEVICE: usize = 5;
const SIZE: usize = 6;
const BLOCK_SIZE: usize = 7;
const BLOCKS: usize = 8;
/// The times of the last access, modification and change, with two words each.
const TIMES: usize = 9;

fn set_owner(status: &mut [u64; WORDS], mode: u32) {
    status[MODE_AND_USER] = u64::from(mode) | u64::from(USER_ID) << 32;
    status[GROUP] = USER_ID.into();
    status[BLOCK_SIZE] = 4096;
}

impl Machine {
    pub(super) fn stat(&mut self, call: &Call) -> Answer {
        let mut arguments = call.arguments;
        let (named, result) = match call.kind() {
            Some(Sysno::fstat) => (None, arguments[1]),
            Some(Sysno::newfstatat) => {
                (Some(self.translate(call, &mut arguments, Some(0), 1, 0)?), arguments[2])
            }
            _ => (Some(self.translate(call, &mut arguments, None, 0, 0)?), arguments[1]),
        };
        // Without this flag, an empty path is an error. Rust passes null pointers to test for `statx`.
        let may_be_empty = call.is(Sysno::newfstatat) && has(arguments[3], libc::AT_EMPTY_PATH);
        let named = named.filter(|named| !(may_be_empty && named.is_empty()));
        if let (None, Some(object)) = (&named, self.simulated(call, arguments[0])) {
            return call.memory.set_words(result, &self.status_of(object)).and(SUCCESS);
        }
        self.real_with(call, arguments)?;
        let mut status: [u64; WORDS] = call.memory.words(result)?;
        let is_link = status[MODE_AND_USER] as u32 & libc::S_IFMT == libc::S_IFLNK;
        let real = match &named {
            _ if status[DEVICE] != self.sandbox.device => None,
            Some(named) if is_link => self.resolve_named(call, named),
            Some(named) => {
                self.resolve_named(call, named).map(|real| real.canonicalize().unwrap_or(real))
            }
            None => fs::read_link(self.descriptor_path(call, arguments[0])).ok(),
        };
        let (host, real) = (&self.hosts[call.host.index()], real.unwrap_or_default());
        let mut modified = [status[TIMES + 2], status[TIMES + 3]];
        // A file without links is deleted, or comes from `memfd_create`.
        if status[LINKS] == 0 || host.files.contains(&real) {
            // The size of a link is the length of its target, which may be a real path.
            if is_link && let Ok(target) = fs::read_link(&real) {
                status[SIZE] = host.files.seen_path(&target).as_os_str().len() as u64;
            }
            let now_ns = host.clock.shown_ns(true);
            let identities = self.identities(call.host, &real);
            let identity = *identities.get(status[INODE], now_ns);
            let mode = status[MODE_AND_USER] as u32;
            if mode & libc::S_IFMT == libc::S_IFDIR {
                status[SIZE] = 4096;
            }
            (status[DEVICE], status[INODE], status[BLOCKS]) =
                (identities.device, identity.inode, status[SIZE].div_ceil(512));
            set_owner(&mut status, mode);
            modified = Unit::Nanoseconds.words(identity.modified_ns);
        }
        status[TIMES..TIMES + 6].copy_from_slice([modified; 3].as_flattened());
        call.memory.set_words(result, &status).and(SUCCESS)
    }

    pub(super) fn list_folder(&mut self, call: &Call, descriptor: u64, buffer: u64) -> Answer {
        let real = fs::read_link(self.descriptor_path(call, descriptor)).unwrap_or_default();
        if !self.hosts[call.host.index()].files.contains(&real) {
            return Ok(Reply::Real);
        }
        let length = self.real_with(call, call.arguments)?;
        let mut bytes = call.memory.read(buffer, length as usize)?;
        let now_ns = self.hosts[call.host.index()].clock.shown_ns(true);
        let identities = self.identities(call.host, &real);
        let mut at = 0;
        // An entry starts with its inode, a position, and its own length.
        while let Some(([inode, _], [low, high, ..])) =
            bytes.get_mut(at..at + 18).map(<[u8]>::as_chunks_mut::<8>)
        {
            *inode = identities.get(u64::from_le_bytes(*inode), now_ns).inode.to_le_bytes();
            at += usize::from(u16::from_le_bytes([*low, *high])).max(1);
        }
        call.memory.write(buffer, &bytes).map(|()| Reply::Value(length))
    }

    /// `utime` and its successors. Only the time of the modification is kept.
    pub(super) fn set_times(&mut self, call: &Call) -> Answer {
        let has_folder = call.is(Sysno::utimensat) || call.is(Sysno::futimesat);
        let (mut arguments, index) = (call.arguments, usize::from(has_folder));
        let named = self.translate(call, &mut arguments, has_folder.then_some(0), index, 0)?;
        self.real_with(call, arguments)?;
        let real = self.resolve_named(call, &named).unwrap_or_default();
        let host = &mut self.hosts[call.host.index()];
        let (times, now_ns) = (arguments[index + 1], host.clock.shown_ns(true));
        let modified_ns = match call.kind() {
            _ if times == 0 => now_ns,
            Some(Sysno::utime) => {
                Unit::Nanoseconds.to_ns([call.memory.words::<2>(times)?[1], 0]).unwrap_or(0)
            }
            Some(Sysno::utimensat) => match call.memory.words(times + 16)? {
                [_, special] if special == libc::UTIME_OMIT as u64 => return SUCCESS,
                time => Unit::Nanoseconds.to_ns(time).unwrap_or(now_ns),
            },
            _ => Unit::Microseconds.to_ns(call.memory.words(times + 16)?).unwrap_or(0),
        };
        if host.files.contains(&real) {
            self.identities(call.host, &real).set_modified(&real, modified_ns);
        }
        SUCCESS
    }

    fn status_of(&self, object: ObjectId) -> [u64; WORDS] {
        let mut status = [0; WORDS];
        let kind = match &self.objects[object].kind {
            Kind::Socket(_) => libc::S_IFSOCK,
            Kind::Pipe(_) | Kind::Printer(_) => libc::S_IFIFO,
            Kind::Random => {
                status[SPECIAL_DEVICE] = libc::makedev(1, 9);
                libc::S_IFCHR
            }
            _ => 0,
        };
        (status[DEVICE], status[INODE], status[LINKS]) = (2, u64::from(object.number()) + 1, 1);
        set_owner(&mut status, kind | 0o600);
        status
    }

    /// Each file system is an ext4 of 64 GiB, half of which is free unless the disk is full.
    pub(super) fn statfs(&mut self, call: &Call) -> Answer {
        let mut arguments = call.arguments;
        if call.is(Sysno::statfs) {
            self.translate(call, &mut arguments, None, 0, 0)?;
        }
        self.real_with(call, arguments)?;
        let blocks = 1 << 24;
        let free = if self.hosts[call.host.index()].disk.is_full { 0 } else { blocks / 2 };
        let words = [0xef53, 4096, blocks, free, free, blocks, blocks / 2, 0, 255, 4096, 0];
        call.memory.set_words(arguments[1], &words).and(SUCCESS)
    }
}
