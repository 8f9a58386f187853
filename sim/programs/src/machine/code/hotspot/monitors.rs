//! Finds the `synchronized` block to which an atomic instruction in compiled code belongs. Only calls
//! have debug information. But if the instruction fails, the code soon calls the machine for the lock.

use super::Jvm;
use super::compiled::Blob;
use iced_x86::{Decoder, DecoderOptions, FlowControl, Instruction, Mnemonic, Register};
use std::collections::{BTreeSet, VecDeque};

/// The search looks at this many instructions on all paths.
const INSTRUCTIONS_MAX: usize = 150;
const INSTRUCTION_BYTES_MAX: u64 = 15;

/// Parts of the names of the stubs of both compilers.
const ENTERS: [&str; 2] = ["monitorenter", "complete_monitor_locking"];
const EXITS: &str = "monitorexit";

fn decode(jvm: &Jvm<'_>, address: u64) -> Option<Instruction> {
    let bytes = jvm.peek.bytes(address, INSTRUCTION_BYTES_MAX)?;
    Some(Decoder::with_ip(64, &bytes, address, DecoderOptions::NONE).decode())
}

/// A lock changes the first word of an object, or a word of a monitor. The pointer to that is larger
/// by 2. The fields of atomic classes have other offsets.
fn is_for_monitor(instruction: &Instruction) -> bool {
    let offset = instruction.memory_displacement64();
    instruction.mnemonic() == Mnemonic::Cmpxchg
        && instruction.memory_size().size() == 8
        && instruction.memory_index() == Register::None
        && (offset == 0 || offset % 8 == 6)
}

/// Returns the return address of the call that enters the same monitor as the instruction at `code`.
pub(super) fn slow_path(jvm: &Jvm<'_>, code: u64) -> Option<u64> {
    let first = decode(jvm, code).filter(is_for_monitor)?;
    let (mut queue, mut seen) = (VecDeque::from([first.next_ip()]), BTreeSet::new());
    while seen.len() < INSTRUCTIONS_MAX {
        let address = queue.pop_front()?;
        if !seen.insert(address) {
            continue;
        }
        let instruction = decode(jvm, address)?;
        let (next, target) = (instruction.next_ip(), instruction.near_branch_target());
        match instruction.flow_control() {
            // Another atomic instruction has its own slow path.
            FlowControl::Next if !instruction.has_lock_prefix() => queue.push_back(next),
            FlowControl::ConditionalBranch => queue.extend([target, next]),
            FlowControl::UnconditionalBranch => queue.push_back(target),
            // If the nearest call leaves a monitor, so does the instruction. C2 calls the machine
            // directly for that.
            FlowControl::IndirectCall => return None,
            FlowControl::Call => match Blob::at(jvm, target)?.name()? {
                name if ENTERS.iter().any(|it| name.contains(it)) => return Some(next),
                name if name.contains(EXITS) => return None,
                _ => {}
            },
            _ => {}
        }
    }
    None
}
