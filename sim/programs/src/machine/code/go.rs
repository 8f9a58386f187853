//! The table of functions of a Go program. The runtime needs it, so stripped programs have it, too.
//! The layout is that of `pcHeader` and `_func` in the package `runtime`, since Go 1.18.

use super::binary::Elf;
use super::frames::FrameRule;
use object::{Object as _, ObjectSection as _};
use std::ops::Range;

/// The first words of the tables of Go 1.18 and Go 1.20.
const VERSIONS: [u32; 2] = [0xffff_fff0, 0xffff_fff1];

// The offsets of the fields of a function.
const NAME: usize = 4;
const STACK_SIZES: usize = 16;
const FILES: usize = 20;
const LINES: usize = 24;
const UNIT: usize = 32;

/// The first parts of the paths of the packages that come with Go.
const STANDARD_PACKAGES: &str = "archive bufio bytes cmp compress container context crypto database \
    debug embed encoding errors expvar flag fmt go hash html image index internal io iter log maps \
    math mime net os path plugin reflect regexp runtime slices sort strconv strings sync syscall \
    text time unicode unique vendor weak";

pub(super) struct GoTable {
    bytes: Vec<u8>,
    text: u64,
    count: usize,
    // The offsets of the parts.
    names: usize,
    units: usize,
    files: usize,
    values: usize,
    functions: usize,
}

#[derive(Clone)]
pub(super) struct GoFunction<'a> {
    table: &'a GoTable,
    pub(super) addresses: Range<u64>,
    /// The offset of its fields.
    at: usize,
}

fn half_word(bytes: &[u8], at: usize) -> Option<u32> {
    bytes.get(at..)?.first_chunk().copied().map(u32::from_le_bytes)
}

impl GoTable {
    pub(super) fn of(file: &Elf<'_>) -> Option<GoTable> {
        let names = [".gopclntab", ".data.rel.ro.gopclntab"];
        let bytes = names.iter().find_map(|name| file.section_by_name(name))?.data().ok()?;
        half_word(bytes, 0).filter(|version| VERSIONS.contains(version))?;
        let word = |at: usize| bytes.get(at..)?.first_chunk().copied().map(u64::from_le_bytes);
        let size = |at| word(at).map(|it| it as usize).filter(|&it| it <= bytes.len());
        let text = match word(24)? {
            // With a linker for C, other code comes first.
            0 if file.section_by_name(".eh_frame").is_some() => return None,
            0 => file.section_by_name(".text")?.address(),
            address => address,
        };
        Some(GoTable {
            bytes: bytes.to_vec(),
            text,
            count: size(8)?,
            names: size(32)?,
            units: size(40)?,
            files: size(48)?,
            values: size(56)?,
            functions: size(64)?,
        })
    }

    fn number(&self, at: usize) -> Option<usize> {
        half_word(&self.bytes, at).map(|it| it as usize)
    }

    fn string(&self, at: usize) -> Option<&str> {
        std::ffi::CStr::from_bytes_until_nul(self.bytes.get(at..)?).ok()?.to_str().ok()
    }

    fn function(&self, index: usize) -> Option<GoFunction<'_>> {
        let entry = self.functions + 8 * index;
        let address = |at| self.text.checked_add(self.number(at)? as u64);
        let (addresses, at) = (address(entry)?..address(entry + 8)?, self.number(entry + 4)?);
        Some(GoFunction { table: self, addresses, at: self.functions + at })
    }

    pub(super) fn functions(&self) -> impl Iterator<Item = GoFunction<'_>> {
        (0..self.count).map_while(|index| self.function(index))
    }

    pub(super) fn function_at(&self, address: u64) -> Option<GoFunction<'_>> {
        let mut indexes = 0..self.count;
        while !indexes.is_empty() {
            let middle = indexes.start.midpoint(indexes.end);
            match self.function(middle)? {
                function if address < function.addresses.start => indexes.end = middle,
                function if address >= function.addresses.end => indexes.start = middle + 1,
                function => return Some(function),
            }
        }
        None
    }
}

impl<'a> GoFunction<'a> {
    /// For example `net/http.(*conn).serve`.
    pub(super) fn name(&self) -> &'a str {
        let offset = self.table.number(self.at + NAME);
        offset.and_then(|it| self.table.string(self.table.names + it)).unwrap_or_default()
    }

    /// Whether its package comes with Go. Functions in assembler may have no package.
    pub(super) fn is_standard(&self) -> bool {
        let first = self.name().split_once(['.', '/', ':']);
        first.is_none_or(|(first, rest)| {
            // The path of another package can start with a domain, such as `go.etcd.io/raft`.
            let path = rest.split(['[', '(', '{']).next().unwrap_or_default();
            let is_domain = self.name().as_bytes()[first.len()] == b'.' && path.contains('/');
            first == "type" || !is_domain && STANDARD_PACKAGES.split(' ').any(|it| it == first)
        })
    }

    /// Looks an address up in the sequence that a field names. It has pairs of variable length: the
    /// change of the value, with its sign in the lowest bit, and the bytes of code that have it.
    fn value(&self, field: usize, address: u64) -> Option<i64> {
        let offset = self.table.number(self.at + field).filter(|&offset| offset != 0)?;
        let mut bytes = self.table.bytes.get(self.table.values + offset..)?.iter();
        let mut next = || {
            let mut number = 0;
            for (shift, byte) in (0..35).step_by(7).zip(&mut bytes) {
                number |= i64::from(byte & 0x7f) << shift;
                if byte & 0x80 == 0 {
                    return Some(number);
                }
            }
            None
        };
        let (mut value, mut end) = (-1, self.addresses.start);
        while end <= address {
            let change = next().filter(|&change| change != 0 || end == self.addresses.start)?;
            value += change >> 1 ^ -(change & 1);
            end = end.checked_add(next()? as u64)?;
        }
        Some(value)
    }

    pub(super) fn frame_rule(&self, address: u64) -> Option<FrameRule> {
        // These functions start a stack, or change to another one.
        let outermost = ["runtime.goexit", "runtime.mstart", "runtime.mcall", "runtime.morestack"];
        let bytes =
            self.value(STACK_SIZES, address).filter(|_| !outermost.contains(&self.name()))?;
        Some(FrameRule { uses_base: false, top: bytes + 8, saved_base: None })
    }

    /// The path of the source file and the line. For inlined code, they are those of its function.
    pub(super) fn source(&self, address: u64) -> Option<(&'a str, u32)> {
        let table = self.table;
        let file =
            table.number(self.at + UNIT)? + usize::try_from(self.value(FILES, address)?).ok()?;
        let path = table.string(table.files + table.number(table.units + 4 * file)?)?;
        Some((path, self.value(LINES, address)?.try_into().ok()?))
    }
}
