//! Finds the instructions of a program or library whose results differ between runs.
//!
//! The same bytes can be a part of another instruction, or of a table between two functions. So the
//! search decodes from the start of the function, which the tables for unwinding name. Stripped files
//! have these tables, too.

use gimli::{BaseAddresses, CieOrFde, EhFrame, LittleEndian, UnwindSection as _};
use iced_x86::{Decoder, DecoderOptions, Instruction, Mnemonic};
use object::read::elf::{ElfFile64, ProgramHeader as _, SectionHeader as _};
use object::{Endianness, Object as _, ObjectSection as _, ReadCache, ReadRef as _, elf};
use std::collections::BTreeMap;
use std::fs::{File, Metadata};
use std::ops::Range;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};

/// The opcode of `rdrand`, `rdseed` and `rdpid`. The next byte is at least [`REGISTER_FORM`] in these
/// three, and smaller in `cmpxchg16b` and `xsavec`.
pub(super) const OPCODE: [u8; 2] = [0x0f, 0xc7];
pub(super) const REGISTER_FORM: u8 = 0xf0;

/// Without a known start of the function, decoding starts this far before an instruction. A decoder
/// that starts inside an instruction finds the true boundaries after a few more.
const RUN_UP_BYTES: usize = 256;

/// The result for a file stays valid as long as these do: device, inode, size, time of the last change.
type Version = (u64, u64, u64, i64, i64);

/// Programs can create any number of executable files.
const CACHED_FILES_MAX: usize = 10_000;

static CACHE: Mutex<BTreeMap<Version, Arc<[u64]>>> = Mutex::new(BTreeMap::new());

type Elf<'a> = ElfFile64<'a, Endianness, &'a ReadCache<File>>;

/// Executable bytes, with their offset in the file and their address.
struct Text<'a> {
    bytes: &'a [u8],
    offset: u64,
    address: u64,
}

/// Returns the offsets of the [`OPCODE`] of these instructions in a file. Only ELF files have any.
pub(super) fn unrepeatable_instructions(path: &Path) -> Arc<[u64]> {
    let Some(metadata) = path.metadata().ok().filter(Metadata::is_file) else { return [].into() };
    let version =
        (metadata.dev(), metadata.ino(), metadata.len(), metadata.ctime(), metadata.ctime_nsec());
    // The lock is held during the search, so that parallel seeds search a file only once.
    let mut cache = CACHE.lock().unwrap_or_else(PoisonError::into_inner);
    if cache.len() >= CACHED_FILES_MAX {
        cache.clear();
    }
    Arc::clone(cache.entry(version).or_insert_with(|| search(path).unwrap_or_default().into()))
}

fn search(path: &Path) -> Option<Vec<u64>> {
    let data = ReadCache::new(File::open(path).ok()?);
    let file = Elf::parse(&data).ok()?;
    let (mut offsets, mut known_functions) = (Vec::new(), None);
    for text in texts(&file) {
        for at in memchr::memmem::find_iter(text.bytes, &OPCODE) {
            if text.bytes.get(at + OPCODE.len()).is_some_and(|&next| next >= REGISTER_FORM)
                && text
                    .has_instruction_at(at, known_functions.get_or_insert_with(|| functions(&file)))
            {
                offsets.push(text.offset + at as u64);
            }
        }
    }
    Some(offsets)
}

/// An executable segment can also contain constants, so sections come first.
fn texts<'a>(file: &Elf<'a>) -> Vec<Text<'a>> {
    let order = file.endian();
    let text = |(offset, bytes), address| {
        Some(Text { bytes: file.data().read_bytes_at(offset, bytes).ok()?, offset, address })
    };
    let sections = file.elf_section_table();
    if sections.is_empty() {
        let segments = file.elf_program_headers().iter();
        return segments
            .filter(|one| {
                one.p_type(order) == elf::PT_LOAD && one.p_flags(order).contains(elf::PF_X)
            })
            .filter_map(|one| text(one.file_range(order), one.p_vaddr(order)))
            .collect();
    }
    sections
        .iter()
        .filter(|one| one.sh_flags(order).contains(elf::SHF_EXECINSTR))
        .filter_map(|one| text(one.file_range(order)?, one.sh_addr(order)))
        .collect()
}

/// Returns the addresses of the functions that have a table for unwinding, in order.
fn functions(file: &Elf<'_>) -> Vec<Range<u64>> {
    let Some(section) = file.section_by_name(".eh_frame") else { return Vec::new() };
    let frames = EhFrame::new(section.data().unwrap_or_default(), LittleEndian);
    let bases = BaseAddresses::default().set_eh_frame(section.address());
    let (mut entries, mut functions) = (frames.entries(&bases), Vec::new());
    while let Ok(Some(entry)) = entries.next() {
        if let CieOrFde::Fde(entry) = entry
            && let Ok(entry) = entry.parse(EhFrame::cie_from_offset)
        {
            functions.push(entry.initial_address()..entry.end_address());
        }
    }
    functions.sort_unstable_by_key(|function| function.start);
    functions
}

impl Text<'_> {
    /// Returns whether the opcode at this index belongs to one of the three instructions.
    fn has_instruction_at(&self, at: usize, functions: &[Range<u64>]) -> bool {
        let address = self.address.wrapping_add(at as u64);
        let index = |address: u64| (address.saturating_sub(self.address) as usize).min(at);
        let before = functions[..functions.partition_point(|one| one.start <= address)].last();
        let own = before.filter(|function| function.contains(&address));
        let start = match own {
            Some(function) => index(function.start),
            None => before.map_or(0, |one| index(one.end)).max(at.saturating_sub(RUN_UP_BYTES)),
        };
        let mut decoder =
            Decoder::with_ip(64, &self.bytes[start..], start as u64, DecoderOptions::NONE);
        let (mut found, mut last_invalid) = (Instruction::default(), None);
        while found.next_ip() <= at as u64 && decoder.can_decode() {
            decoder.decode_out(&mut found);
            last_invalid = if found.is_invalid() { Some(found.ip()) } else { last_invalid };
        }
        let is_aligned = found.next_ip() == (at + OPCODE.len() + 1) as u64
            && matches!(found.mnemonic(), Mnemonic::Rdrand | Mnemonic::Rdseed | Mnemonic::Rdpid);
        // Other bytes only count if they look like code, and test whether a number was available.
        let follows_code = last_invalid.is_none_or(|ip| at as u64 - ip > RUN_UP_BYTES as u64 / 2);
        is_aligned && (own.is_some() || follows_code && decoder.iter().take(4).any(reads_carry))
    }
}

fn reads_carry(instruction: Instruction) -> bool {
    use Mnemonic::{Adc, Cmovae, Cmovb, Jae, Jb, Sbb, Setae, Setb};
    matches!(instruction.mnemonic(), Jb | Jae | Setb | Setae | Cmovb | Cmovae | Adc | Sbb)
}
