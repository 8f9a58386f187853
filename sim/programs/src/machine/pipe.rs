//! Pipes and named pipes, as pipe(7) and fifo(7) describe them.
//!
//! Linux keeps a pipe in a ring of pages (fs/pipe.c). So a pipe can be full with fewer bytes than
//! its capacity, and a read only makes room when it empties a page.

use super::arena::{Arena, Id};
use super::objects::{FAILED, HUNG_UP, ObjectId, READABLE, WRITABLE};
use super::trace::tracee::{Errno, SysResult};
use splitbrain::NodeId;
use std::collections::{BTreeMap, VecDeque};

const PAGE_BYTES: usize = 4096;
const DEFAULT_PAGES: usize = 16;

/// The default of `/proc/sys/fs/pipe-max-size`.
const CAPACITY_BYTES_MAX: usize = 1 << 20;

pub(crate) type PipeId = Id<Pipe>;

/// The host, and the real device and inode of a named pipe.
pub(crate) type PipeName = (NodeId, u64, u64);

#[derive(Clone)]
struct Page {
    bytes: Vec<u8>,
    read_bytes: usize,
    /// A write with `O_DIRECT` is a packet. One read takes all of it.
    is_packet: bool,
}

/// An open file of a pipe. A named pipe can be opened for both directions.
#[derive(Clone, Copy)]
pub(crate) struct End {
    pub(crate) pipe: PipeId,
    pub(crate) reads: bool,
    pub(crate) writes: bool,
    /// If the other direction was closed when this end was opened: how often it had been opened.
    partner_opens: Option<u64>,
}

#[derive(Clone)]
pub(crate) struct Pipe {
    pages: VecDeque<Page>,
    /// The unread bytes in all pages.
    bytes: usize,
    pages_max: usize,
    readers: Vec<ObjectId>,
    writers: Vec<ObjectId>,
    reader_opens: u64,
    writer_opens: u64,
    pub(crate) name: Option<PipeName>,
}

impl Pipe {
    pub(crate) fn readers(&self) -> &[ObjectId] {
        &self.readers
    }

    pub(crate) fn writers(&self) -> &[ObjectId] {
        &self.writers
    }

    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.pages.is_empty()
    }

    pub(crate) fn is_full(&self) -> bool {
        self.pages.len() >= self.pages_max
    }

    pub(crate) fn capacity_bytes(&self) -> usize {
        self.pages_max * PAGE_BYTES
    }

    pub(crate) fn set_capacity(&mut self, bytes: u32) -> SysResult<()> {
        let pages = (bytes as usize).div_ceil(PAGE_BYTES).next_power_of_two();
        match () {
            () if bytes > 1 << 31 => return Err(Errno(libc::EINVAL)),
            () if pages * PAGE_BYTES > CAPACITY_BYTES_MAX => return Err(Errno(libc::EPERM)),
            () if pages < self.pages.len() => return Err(Errno(libc::EBUSY)),
            () => self.pages_max = pages,
        }
        Ok(())
    }

    /// The bytes at the start of a write that join the last page: those beyond whole pages.
    fn joining_bytes(&self, write_bytes: usize) -> usize {
        let odd = write_bytes % PAGE_BYTES;
        let has_room = |page: &Page| !page.is_packet && page.bytes.len() + odd <= PAGE_BYTES;
        if self.pages.back().is_some_and(has_room) { odd } else { 0 }
    }

    /// How much of a write fits now. A write of up to one page fits as a whole or not at all.
    pub(crate) fn room_for(&self, write_bytes: usize) -> usize {
        write_bytes.min(self.joining_bytes(write_bytes) + self.free_bytes())
    }

    /// The room in the pages that are not in use.
    pub(crate) fn free_bytes(&self) -> usize {
        self.pages_max.saturating_sub(self.pages.len()) * PAGE_BYTES
    }

    /// Adds bytes, even beyond the capacity.
    pub(crate) fn write(&mut self, bytes: &[u8], is_packet: bool) {
        let (joining, rest) = bytes.split_at(self.joining_bytes(bytes.len()));
        if let Some(last) = self.pages.back_mut() {
            last.bytes.extend_from_slice(joining);
        }
        self.bytes += bytes.len();
        let page = |bytes: &[u8]| Page { bytes: bytes.to_vec(), read_bytes: 0, is_packet };
        self.pages.extend(rest.chunks(PAGE_BYTES).map(page));
    }

    /// Returns what a read of this size gets.
    pub(crate) fn peek(&self, limit: usize) -> Vec<u8> {
        let mut bytes = Vec::new();
        for page in &self.pages {
            let rest = &page.bytes[page.read_bytes..];
            bytes.extend_from_slice(&rest[..rest.len().min(limit - bytes.len())]);
            if bytes.len() == limit || page.is_packet {
                break;
            }
        }
        bytes
    }

    /// Removes bytes that [`peek`](Pipe::peek) has returned.
    pub(crate) fn consume(&mut self, mut count: usize) {
        while let Some(page) = self.pages.front_mut().filter(|_| count > 0) {
            let rest = page.bytes.len() - page.read_bytes;
            let taken = if page.is_packet { rest } else { count.min(rest) };
            self.bytes -= taken;
            page.read_bytes += taken;
            count = count.saturating_sub(taken);
            self.pages.pop_front_if(|page| page.read_bytes == page.bytes.len());
        }
    }

    /// Returns whether the other direction was open at any time since this end was opened.
    pub(crate) fn has_met_partner(&self, end: End) -> bool {
        end.partner_opens != Some(if end.reads { self.writer_opens } else { self.reader_opens })
    }

    /// Returns the events of `poll` that hold for an end.
    pub(crate) fn readiness(&self, end: End) -> u32 {
        let when = |holds: bool, events: u32| if holds { events } else { 0 };
        when(end.reads && !self.is_empty(), READABLE)
            | when(end.reads && self.writers.is_empty() && self.has_met_partner(end), HUNG_UP)
            | when(end.writes && !self.is_full(), WRITABLE)
            | when(end.writes && self.readers.is_empty(), FAILED)
    }
}

/// All pipes that have an open end.
#[derive(Clone, Default)]
pub(crate) struct Pipes {
    pub(crate) all: Arena<Pipe>,
    named: BTreeMap<PipeName, PipeId>,
}

impl Pipes {
    /// Translates the real devices and inodes of the named pipes of a clone.
    pub(crate) fn relocate(&mut self, mut translate: impl FnMut((u64, u64)) -> (u64, u64)) {
        for ((host, device, inode), id) in std::mem::take(&mut self.named) {
            let (device, inode) = translate((device, inode));
            self.all[id].name = Some((host, device, inode));
            self.named.insert((host, device, inode), id);
        }
    }

    pub(crate) fn find(&self, name: PipeName) -> Option<PipeId> {
        self.named.get(&name).copied()
    }

    pub(crate) fn create(&mut self, name: Option<PipeName>) -> PipeId {
        let id = self.all.insert(Pipe {
            pages: VecDeque::new(),
            bytes: 0,
            pages_max: DEFAULT_PAGES,
            readers: Vec::new(),
            writers: Vec::new(),
            reader_opens: 0,
            writer_opens: 0,
            name,
        });
        self.named.extend(name.map(|name| (name, id)));
        id
    }

    /// Opens an end. `add` creates its object.
    pub(crate) fn open(
        &mut self,
        id: PipeId,
        (reads, writes): (bool, bool),
        add: impl FnOnce(End) -> ObjectId,
    ) -> ObjectId {
        let pipe = &mut self.all[id];
        let partner_opens = match (reads, writes) {
            (true, false) if pipe.writers.is_empty() => Some(pipe.writer_opens),
            (false, true) if pipe.readers.is_empty() => Some(pipe.reader_opens),
            _ => None,
        };
        let object = add(End { pipe: id, reads, writes, partner_opens });
        pipe.readers.extend(reads.then_some(object));
        pipe.writers.extend(writes.then_some(object));
        pipe.reader_opens += u64::from(reads);
        pipe.writer_opens += u64::from(writes);
        object
    }

    /// Closes an end. Returns the ends that have lost their last partner.
    pub(crate) fn close(&mut self, object: ObjectId, end: End) -> Vec<ObjectId> {
        let pipe = &mut self.all[end.pipe];
        pipe.readers.retain(|other| *other != object);
        pipe.writers.retain(|other| *other != object);
        match (pipe.readers.is_empty(), pipe.writers.is_empty()) {
            (false, false) => Vec::new(),
            (false, true) => pipe.readers.clone(),
            (true, false) => pipe.writers.clone(),
            (true, true) => {
                if let Some(name) = self.all.remove(end.pipe).and_then(|pipe| pipe.name) {
                    self.named.remove(&name);
                }
                Vec::new()
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use proptest::test_runner::{Config, RngSeed};
    use std::fs::File;
    use std::io::{Read as _, Write as _};
    use std::os::fd::AsRawFd as _;
    use std::os::unix::fs::OpenOptionsExt as _;

    /// A real pipe that never waits.
    fn real_pipe() -> File {
        let (reader, _writer) = std::io::pipe().unwrap();
        let mut options = File::options();
        options.read(true).write(true).custom_flags(libc::O_NONBLOCK);
        options.open(format!("/proc/self/fd/{}", reader.as_raw_fd())).unwrap()
    }

    proptest! {
        #![proptest_config(Config {
            cases: 100,
            rng_seed: RngSeed::Fixed(1),
            failure_persistence: None,
            ..Config::default()
        })]

        #[test]
        fn reads_and_writes_move_as_many_bytes_as_on_the_real_kernel(
            steps in prop::collection::vec(
                (prop::bool::weighted(0.65), prop_oneof![1..200_usize, 2000..9000_usize, 1..70_000_usize]),
                1..60,
            ),
        ) {
            let (mut real, mut pipes) = (real_pipe(), Pipes::default());
            let id = pipes.create(None);
            let pipe = &mut pipes.all[id];
            for (step, (writes, count)) in steps.into_iter().enumerate() {
                let mut bytes = vec![step as u8; count];
                if writes {
                    let room = pipe.room_for(count);
                    pipe.write(&bytes[..room], false);
                    prop_assert_eq!(room, real.write(&bytes).unwrap_or(0));
                } else {
                    let read = pipe.peek(count);
                    pipe.consume(read.len());
                    let length = real.read(&mut bytes).unwrap_or(0);
                    prop_assert!(read == bytes[..length]);
                }
            }
        }
    }
}
