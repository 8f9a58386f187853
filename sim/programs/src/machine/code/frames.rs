//! The section `.eh_frame`. It has the bounds of functions, and the layout of their frames.

use super::binary::Elf;
use gimli::{
    BaseAddresses, CfaRule, CieOrFde, EhFrame, EhFrameOffset, LittleEndian, RegisterRule,
    UnwindContext, UnwindSection as _, X86_64,
};
use object::{Object as _, ObjectSection as _};
use std::ops::Range;

/// How to find the caller of an instruction. The return address is just below the frame's top.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct FrameRule {
    /// Whether the top counts from `rbp`, and not from `rsp`.
    pub(super) uses_base: bool,
    pub(super) top: i64,
    /// Where the `rbp` of the caller is, counted from the top. `None` if it is still in its register.
    pub(super) saved_base: Option<i64>,
    /// Whether the caller was interrupted before the instruction at the return address.
    pub(super) interrupts: bool,
}

impl FrameRule {
    /// The rule for a function that keeps this many bytes below its return address, and `rbp` as it is.
    pub(super) fn of_size(bytes: i64) -> FrameRule {
        FrameRule { uses_base: false, top: bytes + 8, saved_base: None, interrupts: false }
    }
}

#[derive(Default)]
pub(super) struct CallFrames {
    section: Vec<u8>,
    address: u64,
    /// The addresses of each function, in order, and the offset of its entry.
    functions: Vec<(Range<u64>, usize)>,
}

impl CallFrames {
    pub(super) fn of(file: &Elf<'_>) -> CallFrames {
        let Some(section) = file.section_by_name(".eh_frame") else { return CallFrames::default() };
        let (bytes, address) = (section.data().unwrap_or_default(), section.address());
        let frames = EhFrame::new(bytes, LittleEndian);
        let bases = BaseAddresses::default().set_eh_frame(address);
        let (mut entries, mut functions) = (frames.entries(&bases), Vec::new());
        while let Ok(Some(entry)) = entries.next() {
            if let CieOrFde::Fde(entry) = entry
                && let Ok(entry) = entry.parse(EhFrame::cie_from_offset)
            {
                functions.push((entry.initial_address()..entry.end_address(), entry.offset()));
            }
        }
        functions.sort_unstable_by_key(|(function, _)| function.start);
        CallFrames { section: bytes.to_vec(), address, functions }
    }

    pub(super) fn functions(&self) -> impl Iterator<Item = Range<u64>> {
        self.functions.iter().map(|(function, _)| function.clone())
    }

    /// The last function that starts at or before an address. It may end before it.
    pub(super) fn function_before(&self, address: u64) -> Option<&(Range<u64>, usize)> {
        self.functions[..self.functions.partition_point(|(it, _)| it.start <= address)].last()
    }

    /// `None` for the first function of a thread, for frames of signals, and without an entry.
    pub(super) fn rule(&self, address: u64) -> Option<FrameRule> {
        let offset = EhFrameOffset(self.function_before(address)?.1);
        let frames = EhFrame::new(&self.section, LittleEndian);
        let bases = BaseAddresses::default().set_eh_frame(self.address);
        let entry = frames.fde_from_offset(&bases, offset, EhFrame::cie_from_offset).ok()?;
        let mut context = UnwindContext::new();
        let row = entry.unwind_info_for_address(&frames, &bases, &mut context, address).ok()?;
        let saved = |register| match row.register(register) {
            Some(RegisterRule::Offset(offset)) => Some(offset),
            _ => None,
        };
        match *row.cfa() {
            CfaRule::RegisterAndOffset { register, offset }
                if [X86_64::RSP, X86_64::RBP].contains(&register)
                    && saved(X86_64::RA) == Some(-8) =>
            {
                let uses_base = register == X86_64::RBP;
                let saved_base = saved(X86_64::RBP);
                Some(FrameRule { uses_base, top: offset, saved_base, interrupts: false })
            }
            _ => None,
        }
    }
}
