//! Finds the parts of a Go program through `runtime.firstmoduledata`. Linkers for C merge some of its
//! sections, and no section marks the tables of inlined calls.

use super::{VERSIONS, half_word};
use crate::machine::code::binary::Elf;
use object::{Object as _, ObjectSection as _};

// The indexes of its words.
const HEADER: usize = 0;
const NAMES: usize = 1;
const FUNCTIONS: usize = 13;
const TEXT: usize = 22;

/// The field `gofunc` is one of these words. Its place changes between versions.
const FUNCTION_DATA: std::ops::Range<usize> = 38..48;

pub(super) struct ModuleData<'a> {
    pub(super) table: &'a [u8],
    pub(super) text: u64,
    /// The addresses at which the data of the functions may start.
    pub(super) function_data: Vec<u64>,
}

/// Returns the bytes from an address to the end of its section.
pub(super) fn bytes_from<'a>(file: &Elf<'a>, address: u64) -> Option<&'a [u8]> {
    let mut sections = file.sections().filter(|it| it.address() != 0 && it.file_range().is_some());
    let section =
        sections.find(|it| address.checked_sub(it.address()).is_some_and(|at| at < it.size()))?;
    section.data().ok()?.get((address - section.address()) as usize..)
}

pub(super) fn find<'a>(file: &Elf<'a>) -> Option<ModuleData<'a>> {
    let section = [".go.module", ".noptrdata"].iter().find_map(|it| file.section_by_name(it))?;
    let (words, _) = section.data().ok()?.as_chunks::<8>();
    words.windows(FUNCTION_DATA.end).find_map(|words| {
        let word = |index: usize| u64::from_le_bytes(words[index]);
        // The names follow the header, and their slice is full.
        let distance = word(NAMES).wrapping_sub(word(HEADER));
        if !(64..256).contains(&distance) || word(NAMES + 1) != word(NAMES + 2) {
            return None;
        }
        let bytes = word(FUNCTIONS).checked_add(word(FUNCTIONS + 1))?.checked_sub(word(HEADER))?;
        let table = bytes_from(file, word(HEADER))?.get(..bytes as usize)?;
        half_word(table, 0).filter(|version| VERSIONS.contains(version))?;
        Some(ModuleData {
            table,
            text: word(TEXT),
            function_data: FUNCTION_DATA.map(word).collect(),
        })
    })
}
