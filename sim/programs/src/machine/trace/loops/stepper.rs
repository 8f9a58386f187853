//! Runs a thread one instruction at a time, and records what each one uses.

use crate::machine::code::points;
use crate::machine::signals::bit;
use crate::machine::trace::breakpoints::RESUME_FLAG;
use crate::machine::trace::sys::{self, Registers};
use crate::machine::trace::tracee::{Memory, Stop, Tracee};
use crate::machine::trace::vdso::board;
use iced_x86::{
    Decoder, DecoderOptions, Instruction, InstructionInfoFactory, Mnemonic, OpAccess, Register,
    UsedMemory, UsedRegister,
};
use std::collections::BTreeMap;
use std::rc::Rc;
use xxhash_rust::xxh3::xxh3_64;

const INSTRUCTION_BYTES_MAX: usize = 15;

/// An operand that counts from `rbp` is in the frame if it is this close to `rsp`.
const FRAME_BYTES_MAX: u64 = 1 << 16;

/// The general registers in the order of their numbers.
pub(super) fn general(registers: &Registers) -> [u64; 16] {
    sys::general_registers(&mut { *registers }).map(|register| *register)
}

pub(super) struct Decoded {
    pub(super) instruction: Instruction,
    pub(super) registers: Vec<UsedRegister>,
    memory: Vec<UsedMemory>,
    pub(super) is_atomic: bool,
}

/// An operand in memory.
pub(super) struct Access {
    pub(super) address: u64,
    /// The bytes before the instruction.
    pub(super) bytes: Vec<u8>,
    /// Whether these bytes can have an effect.
    pub(super) reads: bool,
    pub(super) writes: bool,
    /// Whether it is outside of the stack.
    pub(super) is_shared: bool,
}

impl Access {
    pub(super) fn polls(&self) -> bool {
        self.reads && self.is_shared
    }

    /// Its first eight bytes.
    pub(super) fn value(&self) -> u64 {
        self.bytes.iter().take(8).rev().fold(0, |value, &byte| value << 8 | u64::from(byte))
    }
}

/// Whether the old value of an operand can have an effect, and whether it can change.
pub(super) fn reads_and_writes(access: OpAccess) -> (bool, bool) {
    (access != OpAccess::Write, !matches!(access, OpAccess::Read | OpAccess::CondRead))
}

/// The state before an instruction.
pub(super) struct Step {
    pub(super) decoded: Rc<Decoded>,
    pub(super) registers: Registers,
    /// A hash of the registers of x87 and SSE.
    pub(super) vectors: u64,
    pub(super) accesses: Vec<Access>,
}

impl Step {
    /// Whether both are at the same instruction in the same frame.
    pub(super) fn is_at(&self, other: &Step) -> bool {
        (self.registers.rip, self.registers.rsp) == (other.registers.rip, other.registers.rsp)
    }

    pub(super) fn has_registers_of(&self, other: &Step) -> bool {
        let all =
            |it: &Step| (general(&it.registers), it.registers.eflags & !RESUME_FLAG, it.vectors);
        all(self) == all(other)
    }
}

/// Why a search has ended without a result.
pub(crate) enum Halt {
    /// The thread can continue.
    Unclear,
    /// The thread has stopped as it would have without the search.
    Stopped(Stop),
}

pub(crate) struct Stepper<'a> {
    pub(super) tracee: &'a mut Tracee,
    decoded: BTreeMap<u64, Rc<Decoded>>,
    /// The signal mask, if it blocks `SIGTRAP`. The kernel would remove the handler of that signal.
    mask: Option<u64>,
}

impl Drop for Stepper<'_> {
    fn drop(&mut self) {
        let _ = self.mask.map(|mask| sys::set_signal_mask(self.tracee.id, mask));
    }
}

impl<'a> Stepper<'a> {
    pub(crate) fn new(tracee: &'a mut Tracee) -> Stepper<'a> {
        let mask = sys::signal_mask(tracee.id).ok().filter(|it| it & bit(libc::SIGTRAP) != 0);
        let _ = mask.map(|mask| sys::set_signal_mask(tracee.id, mask & !bit(libc::SIGTRAP)));
        Stepper { tracee, decoded: BTreeMap::new(), mask }
    }

    pub(super) fn memory(&self) -> Memory {
        self.tracee.memory()
    }

    /// `None` if the next instruction must not be stepped, or if its effect is not known.
    pub(super) fn observe(&mut self) -> Option<Step> {
        use Mnemonic::{Int, Int1, Int3, Popf, Popfq, Pushf, Pushfq, Syscall, Sysenter};
        let (memory, registers) = (self.memory(), self.tracee.registers);
        let known = self.decoded.entry(registers.rip);
        let decoded = Rc::clone(known.or_insert_with(|| Rc::new(decode(memory, registers.rip))));
        let instruction = &decoded.instruction;
        // Some of these would show the flag for single steps to the program. The board stands for a call.
        if matches!(
            instruction.mnemonic(),
            Int | Int1 | Int3 | Popf | Popfq | Pushf | Pushfq | Syscall | Sysenter
        ) || instruction.is_invalid()
            || board::CODE.contains(&registers.rip)
            || self.tracee.breakpoints.0.contains(&registers.rip)
        {
            return None;
        }
        let access = |operand: &UsedMemory| {
            let address = operand.virtual_address(0, |name, _, _| value(&registers, name))?;
            // Each step of a string instruction moves one element.
            let is_string = instruction.is_string_instruction();
            let size = if is_string { instruction.memory_size() } else { operand.memory_size() };
            let bytes = memory.read(address, size.size()).ok().filter(|it| !it.is_empty())?;
            let is_in_frame = operand.base() == Register::RSP
                || operand.base() == Register::RBP
                    && address.abs_diff(registers.rsp) < FRAME_BYTES_MAX;
            // Go compares `rsp` with a limit in each function, and changes that limit to preempt it.
            let is_shared = !is_in_frame && instruction.op0_register() != Register::RSP;
            let (reads, writes) = reads_and_writes(operand.access());
            Some(Access { address, bytes, reads, writes, is_shared })
        };
        let accesses = decoded.memory.iter().map(access).collect::<Option<_>>()?;
        let vectors = xxh3_64(&sys::vector_registers(self.tracee.id).ok()?);
        Some(Step { decoded, registers, vectors, accesses })
    }

    pub(super) fn advance(&mut self) -> Result<(), Halt> {
        loop {
            match self.tracee.step() {
                Stop::Signal(libc::SIGTRAP) => return Ok(()),
                // The watchdog has sent it just before the search.
                Stop::Signal(libc::SIGSTOP) => {}
                stop => return Err(Halt::Stopped(stop)),
            }
        }
    }
}

fn decode(memory: Memory, address: u64) -> Decoded {
    // The next page may not be mapped.
    let code = (1..=INSTRUCTION_BYTES_MAX).rev().find_map(|bytes| memory.read(address, bytes).ok());
    let code = code.unwrap_or_default();
    let instruction = Decoder::with_ip(64, &code, address, DecoderOptions::NONE).decode();
    let mut factory = InstructionInfoFactory::new();
    let info = factory.info(&instruction);
    let memory = info.used_memory().iter().filter(|it| it.access() != OpAccess::NoMemAccess);
    Decoded {
        instruction,
        registers: info
            .used_registers()
            .iter()
            .filter(|it| it.register().is_gpr())
            .copied()
            .collect(),
        memory: memory.copied().collect(),
        is_atomic: points::is_atomic(&instruction),
    }
}

/// The value of a register in an address.
fn value(registers: &Registers, name: Register) -> Option<u64> {
    match name {
        Register::FS => Some(registers.fs_base),
        Register::GS => Some(registers.gs_base),
        _ if name.is_segment_register() => Some(0),
        _ if name.is_gpr64() => Some(general(registers)[name.number()]),
        _ if name.is_gpr32() => Some(general(registers)[name.number()] & 0xffff_ffff),
        _ => None,
    }
}
