//! Sites in code that a program generates, such as the JVM.
//!
//! The address of such code depends on the order of compilations, which changes when shrinking removes
//! a stall. So a site also has the shape of its code, by which it can be found again.

use crate::machine::code::{self, points};
use crate::machine::trace::tracee::{Memory, Tracee};
use iced_x86::{Decoder, DecoderOptions};
use splitbrain::engine::parts::keyed;
use splitbrain::system::Site;

/// A larger mapping is mostly reserved space.
const MAPPING_BYTES_MAX: u64 = 64 << 20;
const CHUNK_BYTES: usize = 1 << 16;

/// The code of all locks is alike, so a shape must reach into the code that follows.
const SHAPE_BYTES: usize = 160;

/// This bit of [`Site::callers`] marks a shape.
const IS_SHAPE: u32 = 1;

/// Returns the addresses of the atomic instructions in the generated code of a process.
pub(super) fn atomics(tracee: &Tracee) -> Vec<u64> {
    let (mut chunk, empty, mut found) = (vec![0; CHUNK_BYTES], vec![0; CHUNK_BYTES], Vec::new());
    let all = code::mappings(tracee.id).into_iter();
    let all = all.filter(|it| it.is_executable && it.file.is_none()).map(|it| it.addresses);
    let mut ranges: Vec<_> = all.collect();
    // After `fork`, the kernel joins fewer neighbours. That must not change what is found.
    ranges.dedup_by(|next, last| (last.end == next.start).then(|| last.end = next.end).is_some());
    for range in ranges {
        let end = range.end.min(range.start.saturating_add(MAPPING_BYTES_MAX));
        for start in (range.start..end).step_by(CHUNK_BYTES) {
            let chunk = &mut chunk[..CHUNK_BYTES.min((end - start) as usize)];
            if tracee.memory().read_into(start, chunk).is_ok() && *chunk != empty[..chunk.len()] {
                found.extend(points::in_generated_code(chunk).map(|offset| start + offset as u64));
            }
        }
    }
    found
}

/// Returns what stands for the callers of a thread that has stopped in generated code.
///
/// The interpreter of the JVM has one instruction for all `synchronized` blocks. It keeps the address
/// of the current bytecode in `r13`, and the method three words below `rbp`. The bytecodes follow the
/// structure that the second word of the method points to.
pub(super) fn callers(tracee: &Tracee) -> u32 {
    let (memory, registers) = (tracee.memory(), &tracee.registers);
    let method = memory.words(registers.rbp.wrapping_sub(24)).and_then(|[it]| memory.words(it));
    match method.map(|[_, constants]| registers.r13.wrapping_sub(constants)) {
        Ok(1..0x2_0000) => (registers.r13 as u32) << 1,
        _ => shape(memory, registers.rip),
    }
}

/// A hash of the instructions from an address on, without their addresses and constants.
fn shape(memory: Memory, address: u64) -> u32 {
    let code = memory.read(address, SHAPE_BYTES).unwrap_or_default();
    let instructions = Decoder::new(64, &code, DecoderOptions::NONE).into_iter();
    let parts = instructions
        .map(|it| [it.code() as u64, it.op0_register() as u64, it.memory_base() as u64]);
    parts.fold(0, keyed) as u32 | IS_SHAPE
}

/// Returns the address of a site whose code has moved in a process.
pub(super) fn new_address(tracee: &Tracee, site: &Site) -> Option<u64> {
    let memory = tracee.memory();
    let is_in_place = || {
        let code = memory.read(site.address, 4).unwrap_or_default();
        points::in_generated_code(&code).next() == Some(0)
    };
    if site.binary.is_some() || site.callers & IS_SHAPE == 0 || is_in_place() {
        return None;
    }
    let alike = atomics(tracee).into_iter().filter(|&it| shape(memory, it) == site.callers);
    alike.min_by_key(|address| address.abs_diff(site.address))
}
