//! Finds the instructions before which a stall can open a race.
//!
//! A wrong address would damage the program, because a trap is written there. So only functions with
//! known bounds count, and only if all their bytes are instructions.

use super::binary::{Binary, Elf, Text, texts};
use super::go::GoTable;
use iced_x86::{Decoder, DecoderOptions, Instruction, Mnemonic, OpKind, Register};
use std::ops::Range;

const LOCK: u8 = 0xf0;

/// A store counts if one of this many earlier instructions has read the same field.
const READS_MAX: usize = 64;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PointKind {
    /// An instruction with `lock`, or `xchg` with memory. Each lock has one.
    Atomic,
    /// A store to a field that the function has just read: "check, then act" without any lock.
    Store,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Point {
    pub(crate) address: u64,
    /// Its first bytes. No instruction with a memory operand is shorter.
    pub(crate) code: [u8; 2],
}

pub(super) fn search(binary: &Binary, file: &Elf<'_>, kind: PointKind) -> Vec<Point> {
    // The atomic instructions of Go's runtime outnumber those of a program, and open no races in it.
    let of_go = binary.go().into_iter().flat_map(GoTable::functions).filter(|function| {
        let is_runtime =
            || ["runtime", "internal/runtime"].iter().any(|it| function.name().starts_with(it));
        !(function.is_standard() && (kind == PointKind::Store || is_runtime()))
    });
    let functions = of_go.map(|function| function.addresses).chain(binary.frames().functions());
    let (texts, mut points) = (texts(file), Vec::new());
    let hints: Vec<u64> = if kind == PointKind::Atomic { hints(&texts) } else { Vec::new() };
    for function in functions {
        let first_hint = hints.get(hints.partition_point(|&hint| hint < function.start));
        if kind == PointKind::Store || first_hint.is_some_and(|hint| function.contains(hint)) {
            let bytes = texts.iter().find_map(|text| text.bytes_of(&function));
            points.extend(
                bytes.and_then(|it| in_function(it, function.start, kind)).into_iter().flatten(),
            );
        }
    }
    points.sort_unstable_by_key(|point: &Point| point.address);
    points.dedup();
    points
}

impl Text<'_> {
    fn bytes_of(&self, addresses: &Range<u64>) -> Option<&[u8]> {
        let index = |address: u64| address.checked_sub(self.address).map(|it| it as usize);
        self.bytes.get(index(addresses.start)?..index(addresses.end)?)
    }
}

/// Returns the addresses of the bytes that may belong to an atomic instruction, in order. Decoding
/// is slow, and most functions have none.
fn hints(texts: &[Text<'_>]) -> Vec<u64> {
    let mut hints = Vec::new();
    for Text { bytes, address, .. } in texts {
        for at in memchr::memchr3_iter(LOCK, 0x86, 0x87, bytes) {
            // The longest instruction has 15 bytes.
            let code = &bytes[at..bytes.len().min(at + 15)];
            // After 0x0f, these bytes are conditional jumps.
            let is_jump = bytes[at] != LOCK && at > 0 && bytes[at - 1] == 0x0f;
            if !is_jump && is_atomic(&Decoder::new(64, code, DecoderOptions::NONE).decode()) {
                hints.push(address.wrapping_add(at as u64));
            }
        }
    }
    hints.sort_unstable();
    hints
}

/// An atomic instruction on the stack is only a fence.
pub(crate) fn is_atomic(instruction: &Instruction) -> bool {
    let exchanges = instruction.mnemonic() == Mnemonic::Xchg && has_memory(instruction, 0);
    !instruction.is_invalid()
        && (instruction.has_lock_prefix() || exchanges)
        && instruction.memory_base() != Register::RSP
}

fn has_memory(instruction: &Instruction, operand: u32) -> bool {
    operand < instruction.op_count() && instruction.op_kind(operand) == OpKind::Memory
}

/// `None` if the function contains data.
fn in_function(bytes: &[u8], address: u64, kind: PointKind) -> Option<Vec<Point>> {
    let (mut points, mut fields) = (Vec::new(), FieldsRead::default());
    for instruction in Decoder::with_ip(64, bytes, address, DecoderOptions::NONE) {
        if instruction.is_invalid() {
            return None;
        }
        let is_point = match kind {
            PointKind::Atomic => is_atomic(&instruction),
            PointKind::Store => fields.is_written_by(&instruction),
        };
        if is_point {
            let code = *bytes[instruction.ip().wrapping_sub(address) as usize..].first_chunk()?;
            points.push(Point { address: instruction.ip(), code });
        }
    }
    Some(points)
}

/// The fields that the latest instructions have read. Registers change between a read and a write,
/// so a field is only its offset and its size.
#[derive(Default)]
struct FieldsRead {
    latest: std::collections::VecDeque<Option<(u64, usize)>>,
    has_frame_pointer: bool,
}

impl FieldsRead {
    fn is_written_by(&mut self, instruction: &Instruction) -> bool {
        use Mnemonic::{Add, Cmp, Dec, Inc, Lea, Mov, Nop, Sub, Test};
        let (mnemonic, base) = (instruction.mnemonic(), instruction.memory_base());
        self.has_frame_pointer |= mnemonic == Mov
            && (instruction.op0_register(), instruction.op1_register())
                == (Register::RBP, Register::RSP);
        let is_private = base == Register::RSP
            || base == Register::RBP && self.has_frame_pointer
            || instruction.segment_prefix() == Register::FS;
        let field = (instruction.memory_displacement64(), instruction.memory_size().size());
        let is_first = !is_private && has_memory(instruction, 0);
        let reads = !is_private && has_memory(instruction, 1) && !matches!(mnemonic, Lea | Nop)
            || is_first && matches!(mnemonic, Cmp | Test);
        let is_point = is_first
            && matches!(mnemonic, Mov | Add | Sub | Inc | Dec)
            && self.latest.contains(&Some(field));
        if self.latest.len() == READS_MAX {
            self.latest.pop_front();
        }
        self.latest.push_back(reads.then_some(field));
        is_point
    }
}

/// Returns the offsets of what looks like `lock cmpxchg` or `lock xadd` in generated code. Its
/// functions have no known bounds, so no trap may be written there.
pub(crate) fn in_generated_code(bytes: &[u8]) -> impl Iterator<Item = usize> {
    memchr::memchr_iter(LOCK, bytes).filter(|&at| {
        matches!(bytes[at + 1..], [0x0f, 0xb1 | 0xc1, ..] | [0x40..0x50, 0x0f, 0xb1 | 0xc1, ..])
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn offsets(code: &[&[u8]], kind: PointKind) -> Option<Vec<u64>> {
        let points = in_function(&code.concat(), 0, kind)?;
        Some(points.iter().map(|point| point.address).collect())
    }

    const CMPXCHG: &[u8] = &[0xf0, 0x0f, 0xb1, 0x17];

    #[test]
    fn only_whole_atomic_instructions_are_points() {
        let hidden_in_constant: &[u8] = &[0xb8, 0xf0, 0x0f, 0xb1, 0x17];
        let (exchange, fence): (&[u8], &[u8]) = (&[0x87, 0x07], &[0xf0, 0x83, 0x0c, 0x24, 0x00]);
        let code = [hidden_in_constant, CMPXCHG, exchange, fence];
        assert_eq!(offsets(&code, PointKind::Atomic), Some(vec![5, 9]));
        // 0x06 is no instruction in 64-bit code.
        assert_eq!(offsets(&[CMPXCHG, &[0x06, 0x90]], PointKind::Atomic), None);
    }

    #[test]
    fn a_store_is_a_point_after_a_read_of_its_field() {
        // `mov eax, [rdi + 8]`, and `mov [rsi + N], eax`.
        let (read, write) = ([0x8b, 0x47, 8], |offset| [0x89, 0x46, offset]);
        let code: [&[u8]; 4] = [&write(8), &read, &write(12), &write(8)];
        assert_eq!(offsets(&code, PointKind::Store), Some(vec![9]));
        let on_stack: [&[u8]; 2] = [&read, &[0x89, 0x44, 0x24, 8]];
        assert_eq!(offsets(&on_stack, PointKind::Store), Some(vec![]));
    }
}
