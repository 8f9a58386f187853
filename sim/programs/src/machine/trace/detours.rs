//! Changes the code before an instruction `syscall`, so that it first asks the [`board`] for an answer.
//!
//! The instruction itself stays, so each trap keeps its place and its stack. A jump of five bytes
//! cannot reach the board from a library. So it leads to the padding behind the code of the same file.

use super::tracee::{SysResult, Tracee};
use super::vdso::board;
use crate::machine::code::{self, AddressSpace};
use iced_x86::{Decoder, DecoderOptions};
use std::ops::Range;

/// Only an instruction with this many calls that the board might answer gets a detour.
const CALLS_BEFORE_DETOUR: u32 = 32;

const SYSCALL: [u8; 2] = [0x0f, 0x05];
const JUMP: u8 = 0xe9;
const JUMP_BYTES: u64 = 5;
const NOP: u8 = 0x90;

/// Only this much of a function is decoded.
const FUNCTION_BYTES_MAX: u64 = 1 << 16;

/// The instructions before `syscall` that can move, beside `mov eax, NUMBER`. They do not depend on
/// their address.
const MOVABLE: [&[u8]; 4] = [
    // `mov rsi, rcx; mov rdi, rbx` in `Syscall6` of Go
    &[0x48, 0x89, 0xce, 0x48, 0x89, 0xdf],
    // `mov edi, [rsp + 8]; xor eax, eax` in `read` of glibc
    &[0x8b, 0x7c, 0x24, 0x08, 0x31, 0xc0],
    // `mov r9, [rsp + 8]` in `syscall` of glibc
    &[0x4c, 0x8b, 0x4c, 0x24, 0x08],
    // `xor r10d, r10d; mov eax, r12d` in `pthread_cond_signal` of glibc
    &[0x45, 0x31, 0xd2, 0x44, 0x89, 0xe0],
];

/// Counts the trapped call of a thread, and adds a detour if its instruction is a frequent one.
pub(crate) fn count_call(tracee: &Tracee, space: &mut AddressSpace) {
    let syscall = tracee.registers.rip.wrapping_sub(SYSCALL.len() as u64);
    if space.module_at(syscall).is_none() {
        return;
    }
    let calls = space.calls.entry(syscall).or_default();
    *calls = calls.saturating_add(1);
    if *calls == CALLS_BEFORE_DETOUR {
        // Code that cannot change keeps its trap.
        space.has_detours |= add(tracee, space, syscall).is_some();
    }
}

fn add(tracee: &Tracee, space: &mut AddressSpace, syscall: u64) -> Option<()> {
    let number = [&[0xb8][..], &(tracee.registers.orig_rax as u32).to_le_bytes()].concat();
    let (start, moved) = MOVABLE.into_iter().chain([&number[..]]).find_map(|moved| {
        let (start, code) = (syscall.checked_sub(moved.len() as u64)?, [moved, &SYSCALL].concat());
        (tracee.memory().read(start, code.len()).ok()? == code).then_some((start, moved))
    })?;
    let module = space.modules.iter_mut().find(|it| it.addresses.contains(&start))?;
    let padding = module.free_padding()?;
    let function = module.binary.function_at(module.in_file(start))?;
    let (first, bytes) = (module.in_memory(function.start)?, function.end - function.start);
    let code = tracee.memory().read(first, bytes.min(FUNCTION_BYTES_MAX) as usize).ok()?;
    if !is_straight(&code, first, &(start..syscall)) {
        return None;
    }
    let after_address = padding.start + moved.len() as u64 + 7;
    // lea rcx, [syscall]; mov r11d, board; jmp r11
    let detour = [
        moved,
        &[0x48, 0x8d, 0x0d],
        &distance(after_address, syscall)?,
        &[0x41, 0xbb],
        &(board::CODE.start as u32).to_le_bytes(),
        &[0x41, 0xff, 0xe3],
    ]
    .concat();
    let mut jump = [&[JUMP][..], &distance(start + JUMP_BYTES, padding.start)?].concat();
    jump.resize(moved.len(), NOP);
    let end = padding.start + detour.len() as u64;
    // The module may have outlived its mapping. The padding of a writable one can hold variables.
    let mappings = code::mappings(tracee.id);
    let is_code = |address| {
        let mapping = mappings.iter().find(|it| it.addresses.contains(&address));
        mapping.is_some_and(|it| it.is_executable && it.is_constant && it.file.is_some())
    };
    if end > padding.end || !is_code(start) || !is_code(padding.start) {
        return None;
    }
    module.used_padding_bytes += detour.len() as u64;
    write(tracee, padding.start, &detour).and_then(|()| write(tracee, start, &jump)).ok()
}

/// Whether these addresses of a function are whole instructions, and none of its jumps leads into
/// their middle. Known bytes can also be the end of a longer instruction.
fn is_straight(function: &[u8], first: u64, part: &Range<u64>) -> bool {
    let mut bounds = 0;
    for instruction in Decoder::with_ip(64, function, first, DecoderOptions::NONE) {
        if (part.start + 1..part.end).contains(&instruction.near_branch_target()) {
            return false;
        }
        bounds += u32::from([part.start, part.end].contains(&instruction.ip()));
    }
    bounds == 2
}

fn distance(from: u64, to: u64) -> Option<[u8; 4]> {
    i32::try_from(to.wrapping_sub(from) as i64).ok().map(i32::to_le_bytes)
}

fn write(tracee: &Tracee, start: u64, code: &[u8]) -> SysResult<()> {
    (start..).zip(code).try_for_each(|(address, &byte)| tracee.patch(address, byte))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_whole_instructions_without_a_way_into_them_move() {
        let moves = |before: &[u8], moved: &[u8]| {
            let start = 0x1000 + before.len() as u64;
            let function = [before, moved, &SYSCALL].concat();
            is_straight(&function, 0x1000, &(start..start + moved.len() as u64))
        };
        let number = [0xb8, 0, 0, 0, 0];
        assert!(moves(&[NOP], &number));
        // With this prefix, the bytes are `mov r8d, 0`.
        assert!(!moves(&[0x41], &number));
        // `jz` leads to the first instruction, to the second one, and to `syscall`.
        assert_eq!([0, 3, 6].map(|to| moves(&[0x74, to], MOVABLE[0])), [true, false, true]);
    }
}
