//! Finds out whether a thread spins: whether its registers and its memory return to the same state.
//!
//! Such a thread changes nothing, however many rounds it makes. So it can stop at any place of its
//! loop, and the run stays the same. The choice of that place must not depend on where the search
//! has begun.

use super::breakpoints::RESUME_FLAG;
use super::sys::{self, Registers};
use super::tracee::{Memory, Stop, Tracee};
use crate::machine::code::points;
use crate::machine::signals::bit;
use iced_x86::{
    Decoder, DecoderOptions, Instruction, InstructionInfoFactory, Mnemonic, OpAccess, Register,
    UsedMemory,
};
use std::collections::{BTreeMap, BTreeSet};
use xxhash_rust::xxh3::xxh3_64_with_seed;

const PAGE_BYTES: u64 = 0x1000;

/// Only this many atomic instructions of a loop are compared.
const ATOMICS_MAX: usize = 32;

/// The general registers in the order of their numbers, and the others that a program can change.
fn words(r: &Registers) -> [u64; 19] {
    let flags = r.eflags & !RESUME_FLAG;
    [
        r.rax, r.rcx, r.rdx, r.rbx, r.rsp, r.rbp, r.rsi, r.rdi, r.r8, r.r9, r.r10, r.r11, r.r12,
        r.r13, r.r14, r.r15, r.rip, flags, r.fs_base,
    ]
}

/// A hash of the general and vector registers of a stopped thread.
pub(crate) fn fingerprint(tracee: &Tracee) -> u64 {
    let vectors = sys::vector_registers(tracee.id).unwrap_or([0; 512]);
    let general = words(&tracee.registers).map(u64::to_le_bytes);
    xxh3_64_with_seed(general.as_flattened(), xxh3_64_with_seed(&vectors, 0))
}

struct Access {
    address: u64,
    /// The bytes before the instruction.
    bytes: Vec<u8>,
    /// Whether it reads memory that is not on the stack.
    polls: bool,
    /// Whether it writes such memory.
    publishes: bool,
}

/// The state before an instruction.
struct Step {
    /// Covers the registers and the operands.
    hash: u64,
    registers: Registers,
    is_atomic: bool,
    accesses: Vec<Access>,
}

/// Why the search has ended without a result.
pub(crate) enum Halt {
    /// The thread can continue.
    Unclear,
    /// The thread has stopped as it would have without the search.
    Stopped(Stop),
}

/// Runs a thread one instruction at a time.
pub(crate) struct Stepper<'a> {
    tracee: &'a mut Tracee,
    decoded: BTreeMap<u64, (Instruction, Vec<UsedMemory>)>,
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

    /// `None` if the next instruction cannot be stepped, or if its effect is not known.
    fn observe(&mut self, fingerprint: u64) -> Option<Step> {
        use Mnemonic::{Int, Int1, Int3, Popf, Popfq, Pushf, Pushfq, Syscall, Sysenter};
        let (memory, registers) = (self.tracee.memory(), self.tracee.registers);
        let (instruction, operands) =
            self.decoded.entry(registers.rip).or_insert_with(|| decode(memory, registers.rip));
        // Some of these would show the flag for single steps to the program.
        let mnemonic = instruction.mnemonic();
        if matches!(
            mnemonic,
            Int | Int1 | Int3 | Popf | Popfq | Pushf | Pushfq | Syscall | Sysenter
        ) || instruction.is_invalid()
            || self.tracee.breakpoints.0.contains(&registers.rip)
        {
            return None;
        }
        let is_atomic = points::is_atomic(instruction);
        let mut step = Step { hash: fingerprint, registers, is_atomic, accesses: Vec::new() };
        // Go compares `rsp` with a limit in each function, and changes that limit to preempt it.
        let checks_stack = instruction.op0_register() == Register::RSP;
        for operand in operands.iter().filter(|it| it.access() != OpAccess::NoMemAccess) {
            let address = operand.virtual_address(0, |name, _, _| value(&registers, name))?;
            // Each step of a string instruction moves one element.
            let is_string = instruction.is_string_instruction();
            let size = if is_string { instruction.memory_size() } else { operand.memory_size() };
            let bytes = memory.read(address, size.size()).ok().filter(|it| !it.is_empty())?;
            step.hash = xxh3_64_with_seed(&bytes, step.hash);
            let is_shared = !checks_stack
                && operand.base() != Register::RSP
                && !(operand.base() == Register::RBP && address.abs_diff(registers.rsp) < 1 << 16);
            let access = operand.access();
            let polls = is_shared && !matches!(access, OpAccess::Write | OpAccess::CondWrite);
            let publishes = is_shared && !matches!(access, OpAccess::Read | OpAccess::CondRead);
            step.accesses.push(Access { address, bytes, polls, publishes });
        }
        Some(step)
    }

    fn advance(&mut self) -> Result<(), Halt> {
        loop {
            match self.tracee.step() {
                Stop::Signal(libc::SIGTRAP) => return Ok(()),
                // The watchdog has sent it just before the search.
                Stop::Signal(libc::SIGSTOP) => {}
                stop => return Err(Halt::Stopped(stop)),
            }
        }
    }

    /// Runs one round of the loop of the thread, if it has one of at most this many instructions.
    pub(crate) fn find_cycle(&mut self, steps_max: usize) -> Result<Cycle, Halt> {
        let (mut steps, mut first_bytes) = (Vec::new(), BTreeMap::new());
        let start = fingerprint(self.tracee);
        let mut current = start;
        while steps.len() < steps_max {
            let step = self.observe(current).ok_or(Halt::Unclear)?;
            for access in &step.accesses {
                for (address, &byte) in (access.address..).zip(&access.bytes) {
                    first_bytes.entry(address).or_insert(byte);
                }
            }
            steps.push(step);
            self.advance()?;
            current = fingerprint(self.tracee);
            if current == start && !Snapshot::of(&first_bytes).differs(self.tracee.memory()) {
                return Ok(Cycle::new(steps));
            }
        }
        Err(Halt::Unclear)
    }

    /// Runs the thread from the end of [`find_cycle`](Stepper::find_cycle) to a place of its loop.
    pub(crate) fn park(&mut self, cycle: &Cycle, place: usize) -> Result<Snapshot, Halt> {
        for _ in 0..(cycle.origin + place) % cycle.steps.len() {
            self.advance()?;
        }
        Ok(Snapshot::take(self.tracee.memory(), cycle.steps.iter().flat_map(|it| &it.accesses)))
    }

    /// Runs a thread that has no cycle for some instructions. Returns the memory that it has polled,
    /// and its registers in the outermost function.
    pub(crate) fn survey(&mut self, steps_max: usize) -> (Snapshot, Registers) {
        let mut steps = Vec::new();
        while steps.len() < steps_max
            && let Some(step) = self.observe(0)
            && self.advance().is_ok()
        {
            steps.push(step);
        }
        let polled = steps.iter().flat_map(|step| &step.accesses).filter(|access| access.polls);
        let snapshot = Snapshot::take(self.tracee.memory(), polled);
        (snapshot, outermost(&steps).unwrap_or(self.tracee.registers))
    }
}

fn outermost(steps: &[Step]) -> Option<Registers> {
    let all = steps.iter().map(|step| step.registers);
    all.max_by_key(|registers| (registers.rsp, std::cmp::Reverse(registers.rip)))
}

fn decode(memory: Memory, address: u64) -> (Instruction, Vec<UsedMemory>) {
    // The next page may not be mapped.
    let rest_bytes = (PAGE_BYTES - address % PAGE_BYTES) as usize;
    let code = memory.read(address, 15).or_else(|_| memory.read(address, rest_bytes.min(15)));
    let code = code.unwrap_or_default();
    let instruction = Decoder::with_ip(64, &code, address, DecoderOptions::NONE).decode();
    (instruction, InstructionInfoFactory::new().info(&instruction).used_memory().to_vec())
}

/// The value of a register in an address.
fn value(registers: &Registers, name: Register) -> Option<u64> {
    match name {
        Register::FS => Some(registers.fs_base),
        Register::GS => Some(registers.gs_base),
        _ if name.is_segment_register() => Some(0),
        _ if name.is_gpr64() => Some(words(registers)[name.number()]),
        _ if name.is_gpr32() => Some(words(registers)[name.number()] & 0xffff_ffff),
        _ => None,
    }
}

/// One round of a loop.
pub(crate) struct Cycle {
    /// They start at the rotation whose hashes are least, which is the same in each run.
    steps: Vec<Step>,
    /// The distance from the start of the search to the first of them.
    origin: usize,
}

impl Cycle {
    fn new(mut steps: Vec<Step>) -> Cycle {
        let from = |at: usize| steps[at..].iter().chain(&steps[..at]).map(|step| step.hash);
        let origin = (0..steps.len()).min_by(|&a, &b| from(a).cmp(from(b))).unwrap_or(0);
        steps.rotate_left(origin);
        Cycle { steps, origin }
    }

    pub(crate) fn len(&self) -> usize {
        self.steps.len()
    }

    /// The registers in the function that contains the loop.
    pub(crate) fn outermost(&self) -> Option<Registers> {
        outermost(&self.steps)
    }

    /// The addresses outside of its stack that the loop reads.
    pub(crate) fn polled(&self) -> impl Iterator<Item = u64> {
        let accesses = self.steps.iter().flat_map(|step| &step.accesses);
        accesses.filter(|access| access.polls).map(|access| access.address)
    }

    /// Whether other threads can see in which place of the loop the thread is.
    pub(crate) fn is_visible(&self) -> bool {
        let mut seen = BTreeMap::new();
        let accesses = self.steps.iter().flat_map(|step| &step.accesses);
        accesses
            .filter(|access| access.publishes)
            .any(|access| *seen.entry(access.address).or_insert(&access.bytes) != &access.bytes)
    }

    /// The place at which the thread probably holds no lock. Nearly all kinds of lock have their
    /// least value while they are free.
    pub(crate) fn calmest_place(&self) -> usize {
        let atomics = || (0..self.len()).filter(|&at| self.steps[at].is_atomic).take(ATOMICS_MAX);
        let locks: BTreeSet<u64> =
            atomics().flat_map(|at| &self.steps[at].accesses).map(|it| it.address).collect();
        let value_at = |at: usize, lock: u64| {
            let later = self.steps[at..].iter().chain(&self.steps[..at]);
            let next = later.flat_map(|step| &step.accesses).find(|it| it.address == lock);
            let bytes = next.into_iter().flat_map(|access| access.bytes.iter().take(8).rev());
            bytes.fold(0, |value, &byte| value << 8 | u128::from(byte))
        };
        let total = |&at: &usize| locks.iter().map(|&lock| value_at(at, lock)).sum::<u128>();
        atomics().min_by_key(total).unwrap_or(0)
    }
}

/// Some bytes of a process.
pub(crate) struct Snapshot {
    /// The addresses and values, by their page. One read covers a page.
    pages: Vec<Vec<(u64, u8)>>,
}

impl Snapshot {
    fn of(bytes: &BTreeMap<u64, u8>) -> Snapshot {
        let all: Vec<(u64, u8)> = bytes.iter().map(|(&address, &byte)| (address, byte)).collect();
        let pages = all.chunk_by(|a, b| a.0 / PAGE_BYTES == b.0 / PAGE_BYTES);
        Snapshot { pages: pages.map(<[_]>::to_vec).collect() }
    }

    fn take<'a>(memory: Memory, accesses: impl Iterator<Item = &'a Access>) -> Snapshot {
        let ranges: BTreeSet<_> = accesses.map(|it| (it.address, it.bytes.len())).collect();
        let read =
            |(address, length)| (address..).zip(memory.read(address, length).unwrap_or_default());
        Snapshot::of(&ranges.into_iter().flat_map(read).collect())
    }

    pub(crate) fn addresses(&self) -> impl Iterator<Item = u64> {
        self.pages.iter().flatten().map(|(address, _)| *address)
    }

    pub(crate) fn differs(&self, memory: Memory) -> bool {
        self.pages.iter().any(|page| {
            let (start, last) = (page[0].0, page[page.len() - 1].0);
            let Ok(now) = memory.read(start, (last - start) as usize + 1) else { return true };
            page.iter().any(|&(address, byte)| now[(address - start) as usize] != byte)
        })
    }
}
