//! An ELF file, and what is known about it. Each fact is computed once for all runs of a command.

use super::frames::{CallFrames, FrameRule};
use super::go::GoTable;
use super::go::goroutines::GoLayout;
use super::hotspot::JvmLayout;
use super::named::Named;
use super::native::{self, NativeNames};
use super::points::{self, Point, PointKind};
use super::unrepeatable;
use object::read::elf::{ElfFile64, ProgramHeader as _, SectionHeader as _};
use object::{Endianness, ReadCache, ReadRef as _, elf};
use std::collections::BTreeMap;
use std::fs::{File, Metadata};
use std::ops::Range;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

/// The facts of a file stay valid as long as these do: device, inode, size, time of the last change.
type Version = (u64, u64, u64, i64, i64);

/// Programs can create any number of executable files.
const CACHED_FILES_MAX: usize = 10_000;

static CACHE: Mutex<BTreeMap<Version, Arc<Facts>>> = Mutex::new(BTreeMap::new());

pub(super) type Elf<'a> = ElfFile64<'a, Endianness, &'a ReadCache<File>>;

/// Executable bytes, with their offset in the file and their address.
pub(super) struct Text<'a> {
    pub(super) bytes: &'a [u8],
    pub(super) offset: u64,
    pub(super) address: u64,
}

#[derive(Default)]
struct Facts {
    /// The offsets of each executable segment, and what to add to get its addresses.
    segments: OnceLock<Vec<(Range<u64>, u64)>>,
    unrepeatable: OnceLock<Vec<u64>>,
    frames: OnceLock<CallFrames>,
    go: OnceLock<Option<GoTable>>,
    rules: Mutex<BTreeMap<u64, Option<FrameRule>>>,
    atomics: OnceLock<Vec<Point>>,
    stores: OnceLock<Vec<Point>>,
    /// Without and with debug information.
    names: [Mutex<Names>; 2],
    runtime_exports: OnceLock<BTreeMap<String, u64>>,
    go_layout: OnceLock<GoLayout>,
    jvm_layout: OnceLock<JvmLayout>,
}

#[derive(Default)]
struct Names {
    native: Option<NativeNames>,
    known: BTreeMap<u64, Vec<Named>>,
}

/// A program or a library. Its addresses are those in the file, before any relocation.
#[derive(Clone)]
pub(crate) struct Binary {
    path: PathBuf,
    /// The device and the inode.
    file: (u64, u64),
    facts: Arc<Facts>,
}

impl Binary {
    /// A file that is no ELF file has no code. The path must stay valid while facts are asked for.
    pub(crate) fn open(path: &Path) -> Option<Binary> {
        let file = path.metadata().ok().filter(Metadata::is_file)?;
        let version = (file.dev(), file.ino(), file.len(), file.ctime(), file.ctime_nsec());
        let mut cache = CACHE.lock().unwrap_or_else(PoisonError::into_inner);
        if cache.len() >= CACHED_FILES_MAX {
            cache.clear();
        }
        let facts = Arc::clone(cache.entry(version).or_default());
        Some(Binary { path: path.to_owned(), file: (file.dev(), file.ino()), facts })
    }

    /// Makes a clone read the copy of its file, if it has one.
    pub(crate) fn relocate(&mut self, copy: &crate::machine::snapshot::FileCopy) {
        (self.path, self.file) = (copy.path(&self.path), copy.known_key(self.file));
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    /// Returns the default if another file has taken the path.
    pub(super) fn read<T: Default>(&self, work: impl FnOnce(&Elf<'_>) -> T) -> T {
        let is_same = self.path.metadata().is_ok_and(|it| (it.dev(), it.ino()) == self.file);
        if is_same { read(&self.path, work) } else { T::default() }
    }

    /// Returns the address that the start of an executable mapping of these offsets has.
    pub(super) fn address_of(&self, offsets: &Range<u64>) -> Option<u64> {
        let segments = self.facts.segments.get_or_init(|| {
            self.read(|file| {
                let shift = |(offset, bytes, address): (u64, u64, u64)| {
                    (offset..offset.saturating_add(bytes), address.wrapping_sub(offset))
                };
                segments(file).map(shift).collect()
            })
        });
        let overlaps = |own: &Range<u64>| own.start < offsets.end && offsets.start < own.end;
        let (_, shift) = segments.iter().find(|(own, _)| overlaps(own))?;
        Some(offsets.start.wrapping_add(*shift))
    }

    /// The end of the first executable segment that reaches beyond an address. Call
    /// [`address_of`](Binary::address_of) first.
    pub(super) fn end_of_code(&self, address: u64) -> Option<u64> {
        let ends =
            self.facts.segments.get()?.iter().map(|(own, shift)| own.end.wrapping_add(*shift));
        ends.filter(|&end| end > address).min()
    }

    /// The offsets of the instructions whose results differ between runs.
    pub(crate) fn unrepeatable_instructions(&self) -> &[u64] {
        let search = |file: &Elf<'_>| unrepeatable::search(self, file);
        self.facts.unrepeatable.get_or_init(|| self.read(search))
    }

    pub(super) fn frames(&self) -> &CallFrames {
        self.facts.frames.get_or_init(|| self.read(CallFrames::of))
    }

    pub(super) fn go(&self) -> Option<&GoTable> {
        self.facts.go.get_or_init(|| self.read(GoTable::of)).as_ref()
    }

    /// The addresses of the function that contains an address.
    pub(crate) fn function_at(&self, address: u64) -> Option<Range<u64>> {
        let of_go = self.go().and_then(|table| table.function_at(address)).map(|it| it.addresses);
        let other = || self.frames().function_before(address).map(|(range, _)| range.clone());
        of_go.or_else(other).filter(|range| range.contains(&address))
    }

    /// Returns how to find the caller of the instruction at an address.
    pub(super) fn frame_rule(&self, address: u64) -> Option<FrameRule> {
        let mut rules = self.facts.rules.lock().unwrap_or_else(PoisonError::into_inner);
        *rules.entry(address).or_insert_with(|| {
            let of_go = self.go().and_then(|table| table.function_at(address));
            match of_go {
                Some(function) => function.frame_rule(address),
                None => self.frames().rule(address),
            }
        })
    }

    /// Returns the function at an address, after those that are inlined there.
    pub(super) fn names(&self, address: u64, details: bool) -> Vec<Named> {
        let names = &self.facts.names[usize::from(details)];
        let Names { native, known } = &mut *names.lock().unwrap_or_else(PoisonError::into_inner);
        let look_up = || match self.go().and_then(|table| table.function_at(address)) {
            Some(function) => function.names(address),
            None => native
                .get_or_insert_with(|| self.read(|it| NativeNames::of(it, details)))
                .at(address),
        };
        known.entry(address).or_insert_with(look_up).clone()
    }

    pub(super) fn runtime_exports(&self) -> &BTreeMap<String, u64> {
        self.facts.runtime_exports.get_or_init(|| self.read(native::runtime_exports))
    }

    pub(super) fn go_layout(&self, read: impl FnOnce() -> Option<GoLayout>) -> Option<&GoLayout> {
        from_process(&self.facts.go_layout, read)
    }

    pub(super) fn jvm_layout(
        &self,
        read: impl FnOnce() -> Option<JvmLayout>,
    ) -> Option<&JvmLayout> {
        from_process(&self.facts.jvm_layout, read)
    }

    /// The instructions of this kind at which a thread can stall, in the order of their addresses.
    pub(crate) fn points(&self, kind: PointKind) -> &[Point] {
        let known = match kind {
            PointKind::Atomic => &self.facts.atomics,
            PointKind::Store => &self.facts.stores,
        };
        known.get_or_init(|| self.read(|file| points::search(self, file, kind)))
    }
}

pub(super) fn read<T: Default>(path: &Path, work: impl FnOnce(&Elf<'_>) -> T) -> T {
    let Ok(data) = File::open(path).map(ReadCache::new) else { return T::default() };
    Elf::parse(&data).map(|file| work(&file)).unwrap_or_default()
}

/// Keeps a fact that comes from the memory of a process. A failure is not kept, because the process
/// may only be starting.
fn from_process<T>(fact: &OnceLock<T>, read: impl FnOnce() -> Option<T>) -> Option<&T> {
    fact.get().or_else(|| read().map(|value| fact.get_or_init(|| value)))
}

/// The offset, the size and the address of each executable segment.
fn segments<'a>(file: &Elf<'a>) -> impl Iterator<Item = (u64, u64, u64)> + use<'a> {
    let order = file.endian();
    let all = file.elf_program_headers().iter();
    all.filter(move |it| it.p_type(order) == elf::PT_LOAD && it.p_flags(order).contains(elf::PF_X))
        .map(move |it| (it.p_offset(order), it.p_filesz(order), it.p_vaddr(order)))
}

/// An executable segment can also contain constants, so sections come first.
pub(super) fn texts<'a>(file: &Elf<'a>) -> Vec<Text<'a>> {
    let order = file.endian();
    let text = |(offset, bytes, address)| {
        Some(Text { bytes: file.data().read_bytes_at(offset, bytes).ok()?, offset, address })
    };
    let sections = file.elf_section_table();
    if sections.is_empty() {
        return segments(file).filter_map(text).collect();
    }
    sections
        .iter()
        .filter(|one| one.sh_flags(order).contains(elf::SHF_EXECINSTR))
        .filter_map(|one| {
            let (offset, bytes) = one.file_range(order)?;
            text((offset, bytes, one.sh_addr(order)))
        })
        .collect()
}
