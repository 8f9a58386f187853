//! Lets a program that often asks for the ID of its thread read this ID from the shared page. A third
//! of the calls of a JVM are `gettid`, and a trap costs as much as thousands of instructions.

use super::tracee::{SysResult, Tracee};
use super::vdso;

/// Only the code of a process with this many calls of `gettid` changes.
pub(crate) const CALLS_BEFORE_SHORTCUT: u32 = 100;

/// `mov eax, 186; syscall`, as in the function `gettid` of glibc.
const DIRECT: [u8; 7] = [0xb8, 0xba, 0, 0, 0, 0x0f, 0x05];

/// The function `syscall` of glibc. It moves each argument to the register of the kernel. Five more
/// bytes move the last one, or lead to a [detour](super::detours). Then comes the instruction `syscall`.
const GENERAL: [u8; 18] = [
    0x48, 0x89, 0xf8, 0x48, 0x89, 0xf7, 0x48, 0x89, 0xd6, 0x48, 0x89, 0xca, 0x4d, 0x89, 0xc2, 0x4d,
    0x89, 0xc8,
];
const GENERAL_REST_BYTES: u64 = 7;

/// Changes the code that has led a thread into a trapped `gettid`, if it has a known form. The place of
/// all other calls stays the same, and so do their stacks.
pub(crate) fn add_shortcut(tracee: &Tracee) -> SysResult<()> {
    let start_of = |code: &[u8], rest_bytes: u64| {
        let start = tracee.registers.rip.wrapping_sub(code.len() as u64 + rest_bytes);
        tracee.memory().read(start, code.len()).is_ok_and(|it| it == code).then_some(start)
    };
    let (start, code) = if let Some(start) = start_of(&DIRECT, 0) {
        // mov eax, [address]
        let address = vdso::SHARED as u32 + 8 * vdso::THREAD_ID as u32;
        (start, [&[0x8b, 0x04, 0x25][..], &address.to_le_bytes()].concat())
    } else if let Some(start) = start_of(&GENERAL, GENERAL_REST_BYTES) {
        // mov eax, address; call rax; nop
        let address = vdso::CHOOSE_CALL as u32;
        (start, [&[0xb8][..], &address.to_le_bytes(), &[0xff, 0xd0, 0x66, 0x90]].concat())
    } else {
        return Ok(());
    };
    (start..).zip(code).try_for_each(|(address, byte)| tracee.patch(address, byte))
}
