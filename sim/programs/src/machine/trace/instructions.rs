//! Emulates the instructions that show the real time, the real processor or its random numbers.
//! They raise `SIGSEGV` in a tracee.
//!
//! The kernel can turn off `rdtsc`, and on some processors `cpuid`. It cannot turn off `rdrand`,
//! `rdseed` and `rdpid`. So one byte of each is changed in the memory of the process, which makes it
//! `rdmsr`. Only the kernel may execute that, and the other bytes still name the operand.

use super::sys::{self, Registers};
use super::tracee::{Memory, SysResult, Tracee};
use crate::machine::code::unrepeatable::{OPCODE, REGISTER_FORM};
use crate::machine::code::{self, AddressSpace, Binary, Module};
use iced_x86::{Decoder, DecoderOptions, Mnemonic, Register};
use std::arch::x86_64::{__cpuid_count, CpuidResult};
use std::fs;
use std::ops::Range;
use std::path::Path;

const RDMSR: [u8; 2] = [0x0f, 0x32];

/// The longest of the emulated instructions has two prefixes.
const LENGTH_MAX: usize = 5;

/// The flags that `rdrand` changes: carry, parity, adjust, zero, sign and overflow.
const STATUS_FLAGS: u64 = 0x8d5;
const CARRY: u64 = 1;

/// Places the traps in a private mapping of these bytes of a file.
pub(crate) fn place_traps(
    tracee: &Tracee,
    binary: &Binary,
    start: u64,
    mapped: &Range<u64>,
) -> SysResult<()> {
    let changed_bytes = binary.unrepeatable_instructions().iter().map(|offset| offset + 1);
    changed_bytes
        .filter(|at| mapped.contains(at))
        .try_for_each(|at| tracee.patch(start + (at - mapped.start), RDMSR[1]))
}

/// Places the traps in the files that `exec` has mapped: the program and its loader. Returns them.
pub(super) fn place_first_traps(tracee: &Tracee) -> SysResult<AddressSpace> {
    let handle = format!("/proc/{}/exe", tracee.id);
    let (program, mut space) = (fs::read_link(&handle)?, AddressSpace::default());
    for mapping in code::mappings(tracee.id).into_iter().filter(|it| it.is_executable) {
        let Range { start, end } = mapping.addresses;
        let offsets = mapping.offset..mapping.offset + end - start;
        // A program can be deleted, or come from `memfd_create`.
        if let Some(path) = mapping.file
            && let Some(module) = Module::new(&path, Path::new(&handle), start, &offsets)
        {
            place_traps(tracee, &module.binary, start, &offsets)?;
            space.add(Module { is_program: path == program, ..module });
        }
    }
    Ok(space)
}

/// What an emulated instruction asks for.
#[derive(Clone, Copy)]
pub(crate) enum Reading {
    /// The time stamp counter. It ticks once per nanosecond.
    Ticks,
    Random,
}

/// If the thread has stopped at such an instruction, executes it in the saved registers and returns
/// true.
pub(crate) fn emulate(tracee: &mut Tracee, read: impl FnOnce(Reading) -> u64) -> bool {
    let (memory, registers) = (tracee.memory(), &mut tracee.registers);
    let mut code = code_at(memory, registers.rip);
    registers.rip += match code[..] {
        [0x0f, 0xa2, ..] => {
            let CpuidResult { eax, ebx, ecx, edx } =
                cpuid(registers.rax as u32, registers.rcx as u32);
            [registers.rax, registers.rbx, registers.rcx, registers.rdx] =
                [eax, ebx, ecx, edx].map(u64::from);
            2
        }
        [0x0f, 0x31, ..] | [0x0f, 0x01, 0xf9, ..] => {
            let ticks = read(Reading::Ticks);
            (registers.rax, registers.rdx) = (ticks & 0xffff_ffff, ticks >> 32);
            // `rdtscp` also returns the number of the processor.
            let is_rdtscp = code[1] == 0x01;
            registers.rcx = if is_rdtscp { 0 } else { registers.rcx };
            2 + u64::from(is_rdtscp)
        }
        _ => {
            let is_trap = |bytes: &[u8]| bytes[..2] == RDMSR && bytes[2] >= REGISTER_FORM;
            let Some(at) = code.windows(3).position(is_trap) else { return false };
            code[at + 1] = OPCODE[1];
            let instruction = Decoder::new(64, &code, DecoderOptions::NONE).decode();
            let value = match instruction.mnemonic() {
                Mnemonic::Rdpid => 0,
                Mnemonic::Rdrand | Mnemonic::Rdseed => {
                    registers.eflags = registers.eflags & !STATUS_FLAGS | CARRY;
                    read(Reading::Random)
                }
                _ => return false,
            };
            set(registers, instruction.op0_register(), value);
            instruction.len() as u64
        }
    };
    true
}

/// The page after an instruction may not be mapped.
fn code_at(memory: Memory, address: u64) -> Vec<u8> {
    (2..=LENGTH_MAX).rev().find_map(|length| memory.read(address, length).ok()).unwrap_or_default()
}

/// Writes a register of 16, 32 or 64 bits. Only the first keeps the upper bits.
fn set(registers: &mut Registers, register: Register, value: u64) {
    let all = sys::general_registers(registers);
    // `Register` lists the 16 registers in this order for each of the three sizes.
    let index = register as usize - Register::AX as usize;
    *all[index % 16] = match index / 16 {
        0 => *all[index % 16] & !0xffff | value & 0xffff,
        1 => value & 0xffff_ffff,
        _ => value,
    };
}

/// Returns the answer of the real processor, without its number and without the features whose
/// results differ between runs. The bits are those of the Intel and AMD manuals.
fn cpuid(leaf: u32, subleaf: u32) -> CpuidResult {
    const RDRAND: u32 = 1 << 30;
    const TRANSACTIONS_AND_RDSEED: u32 = 1 << 4 | 1 << 11 | 1 << 18;
    const RDPID: u32 = 1 << 22;
    let mut result = __cpuid_count(leaf, subleaf);
    match (leaf, subleaf) {
        (1, _) => {
            result.ebx &= 0x00ff_ffff;
            result.ecx &= !RDRAND;
        }
        (7, 0) => {
            result.ebx &= !TRANSACTIONS_AND_RDSEED;
            result.ecx &= !RDPID;
        }
        (0xb | 0x1f | 0x8000_0026, _) => result.edx = 0,
        (0x8000_001e, _) => (result.eax, result.ebx) = (0, result.ebx & !0xff),
        _ => {}
    }
    result
}
