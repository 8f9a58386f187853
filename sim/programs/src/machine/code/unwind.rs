//! Walks the stack of a stopped thread.

use super::frames::FrameRule;
use super::{AddressSpace, Module};
use crate::machine::trace::sys::Registers;
use crate::machine::trace::tracee::Memory;
use crate::machine::trace::vdso;

const PAGE_BYTES: u64 = 0x1000;

/// The registers that locate a frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Position {
    /// An address inside the current instruction. For a caller, that is its `call`.
    pub(crate) code: u64,
    pub(crate) stack: u64,
    pub(crate) base: u64,
}

impl Position {
    pub(crate) fn of(registers: &Registers) -> Position {
        // After a system call, the next instruction may belong to another function.
        let is_in_call = registers.orig_rax as i64 >= 0;
        let code = registers.rip.wrapping_sub(is_in_call.into());
        Position { code, stack: registers.rsp, base: registers.rbp }
    }
}

/// The functions that read the clock have no file. They only keep return addresses on the stack.
pub(super) fn is_in_vdso(code: u64) -> bool {
    (vdso::LIBRARY..vdso::SHARED).contains(&code)
}

/// Yields the frames from the innermost one on. It ends after the first frame in generated code, or
/// without a known layout.
pub(crate) struct Unwinder<'a> {
    space: &'a AddressSpace,
    memory: Memory,
    next: Option<Position>,
    /// The start and the bytes of the part of the stack that was read last.
    window: (u64, Vec<u8>),
}

impl<'a> Unwinder<'a> {
    pub(crate) fn new(space: &'a AddressSpace, memory: Memory, start: Position) -> Unwinder<'a> {
        Unwinder { space, memory, next: Some(start), window: (0, Vec::new()) }
    }

    fn word(&mut self, address: u64) -> Option<u64> {
        let known = |(start, bytes): &(u64, Vec<u8>)| {
            let rest = bytes.get(address.checked_sub(*start)? as usize..)?;
            rest.first_chunk().copied().map(u64::from_le_bytes)
        };
        known(&self.window).or_else(|| {
            // The next page may not be mapped.
            let bytes = (PAGE_BYTES - address % PAGE_BYTES).max(8);
            self.window = (address, self.memory.read(address, bytes as usize).ok()?);
            known(&self.window)
        })
    }

    fn caller(&mut self, module: Option<&Module>, at: Position) -> Option<Position> {
        let rule = match module {
            Some(module) => module.binary.frame_rule(module.in_file(at.code))?,
            None if is_in_vdso(at.code) => FrameRule::of_size(0),
            None => return None,
        };
        let top = if rule.uses_base { at.base } else { at.stack }.checked_add_signed(rule.top)?;
        let base = match rule.saved_base {
            Some(offset) => self.word(top.checked_add_signed(offset)?)?,
            None => at.base,
        };
        let code = self.word(top.checked_sub(8)?)?.checked_sub((!rule.interrupts).into())?;
        // The stack grows downwards, so a damaged one cannot cause an endless walk.
        (top > at.stack).then_some(Position { code, stack: top, base })
    }
}

impl<'a> Iterator for Unwinder<'a> {
    type Item = (Position, Option<&'a Module>);

    fn next(&mut self) -> Option<Self::Item> {
        let position = self.next.take()?;
        let module = self.space.module_at(position.code);
        self.next = self.caller(module, position);
        Some((position, module))
    }
}
