//! The goroutines of a process. A stripped program has no symbols for the variables of its runtime,
//! so their addresses come from the code that uses them. The offsets of fields come from the
//! descriptions of types that the runtime has for reflection.

use super::GoTable;
use crate::machine::code::named::{Named, Origin};
use crate::machine::code::peek::{Peek, as_pointer};
use crate::machine::code::unwind::Position;
use crate::machine::code::{AddressSpace, Module};
use crate::machine::trace::sys::Registers;
use iced_x86::{Decoder, DecoderOptions, Instruction, Mnemonic};
use std::collections::BTreeMap;

/// Later goroutines are left out.
const GOROUTINES_MAX: u64 = 50_000;

/// In a description of a type: the target of a pointer, and the slice with the fields of a struct.
const TYPE_TARGET: u64 = 48;
const TYPE_FIELDS: u64 = 56;
const FIELDS_MAX: u64 = 200;

/// The current goroutine is in one of this many words of the storage of a thread.
const THREAD_WORDS_MAX: u64 = 32;

// The states of a goroutine. The collector adds a bit while it scans the stack.
const RUNNABLE: u64 = 1;
const RUNNING: u64 = 2;
const IN_CALL: u64 = 3;
const WAITING: u64 = 4;
const COPIES_STACK: u64 = 8;
const PREEMPTED: u64 = 9;
const LEAKED: u64 = 10;
const SCANNED: u64 = 0x1000;

/// The same for all processes of a program. Addresses are those in the file.
pub(crate) struct GoLayout {
    all: u64,
    reasons: Option<u64>,
    // The offsets in a goroutine, `runtime.g`.
    thread: u64,
    saved: u64,
    call_stack: u64,
    call_code: u64,
    status: u64,
    id: u64,
    reason: u64,
    start: u64,
    // The offsets in a thread, `runtime.m`.
    scheduler: u64,
    current: u64,
    clock_stack: u64,
    clock_code: u64,
}

/// Returns the addresses in memory that instructions of this kind in a function refer to.
fn references(peek: &Peek, module: &Module, function: &str, kind: Mnemonic) -> Vec<u64> {
    let search = || {
        let addresses = module.binary.go()?.functions().find(|it| it.name() == function)?.addresses;
        // The file has no traps in place of instructions.
        let code = module.binary.read(|file| {
            let bytes = addresses.end.checked_sub(addresses.start)? as usize;
            Some(super::module::bytes_from(file, addresses.start)?.get(..bytes)?.to_vec())
        })?;
        let start = addresses.start.wrapping_add(module.bias);
        let instructions = Decoder::with_ip(64, &code, start, DecoderOptions::NONE).into_iter();
        let refers = |it: &Instruction| it.mnemonic() == kind && it.is_ip_rel_memory_operand();
        let targets = instructions.filter(refers).map(|it| it.ip_rel_memory_address());
        Some(targets.filter(|&it| peek.u8(it).is_some()).collect())
    };
    search().unwrap_or_default()
}

/// Returns the type and the offset of each field of a struct.
fn fields(peek: &Peek, description: u64) -> Option<BTreeMap<String, (u64, u64)>> {
    let first = peek.pointer(description + TYPE_FIELDS)?;
    let count = peek.u64(description + TYPE_FIELDS + 8).filter(|&count| count <= FIELDS_MAX)?;
    let field = |at: u64| {
        // A name starts with its flags and its length.
        let name = peek.pointer(at)?;
        let name = peek.text(name + 2, peek.u8(name + 1)?.into())?;
        Some((name, (peek.pointer(at + 8)?, peek.u32(at + 16)?)))
    };
    (0..count).map(|index| field(first + 24 * index)).collect()
}

fn string(peek: &Peek, table: u64, index: u64) -> Option<String> {
    peek.text(peek.pointer(table + 16 * index)?, peek.u64(table + 16 * index + 8)?)
}

impl GoLayout {
    fn read(peek: &Peek, module: &Module) -> Option<GoLayout> {
        // This function appends to `allgs`, so it reads all three words of that slice.
        let words = references(peek, module, "runtime.allgadd", Mnemonic::Mov);
        let all =
            words.iter().find(|&it| words.contains(&(it + 8)) && words.contains(&(it + 16)))?;
        let types = references(peek, module, "runtime.malg", Mnemonic::Lea).into_iter();
        let g = types.filter_map(|it| fields(peek, it)).find(|it| it.contains_key("goid"))?;
        let m = fields(peek, peek.pointer(g.get("m")?.0 + TYPE_TARGET)?)?;
        // Go 1.18 has a flag in the lowest bit of each offset. This field follows two words.
        let shift = u32::from(g.get("stackguard0")?.1 == 32);
        let of_g = |name: &str| Some(g.get(name)?.1 >> shift);
        let of_m = |name: &str| Some(m.get(name)?.1 >> shift);
        let reasons = ["runtime.goroutineheader", "runtime.waitReason.String"]
            .iter()
            .flat_map(|function| references(peek, module, function, Mnemonic::Lea))
            .find(|&table| {
                let has = |index| string(peek, table, index).is_some_and(|it| it == "IO wait");
                // The first reason is empty.
                peek.u64(table + 8) == Some(0) && (1..8).any(has)
            });
        Some(GoLayout {
            all: module.in_file(*all),
            reasons: reasons.map(|table| module.in_file(table)),
            thread: of_g("m")?,
            saved: of_g("sched")?,
            call_stack: of_g("syscallsp")?,
            call_code: of_g("syscallpc")?,
            status: of_g("atomicstatus")?,
            id: of_g("goid")?,
            reason: of_g("waitreason")?,
            start: of_g("startpc")?,
            scheduler: of_m("g0")?,
            current: of_m("curg")?,
            clock_stack: of_m("vdsoSP")?,
            clock_code: of_m("vdsoPC")?,
        })
    }
}

pub(crate) struct Goroutine {
    pub(crate) address: u64,
    pub(crate) id: u64,
    /// The reason that the runtime gives, if it waits.
    pub(crate) waits_for: Option<String>,
    /// Whether the runtime has started it for itself.
    pub(crate) is_of_runtime: bool,
}

/// The runtime of Go in a process.
pub(crate) struct GoRuntime<'a> {
    peek: &'a Peek,
    module: &'a Module,
    table: &'a GoTable,
    layout: &'a GoLayout,
}

impl<'a> GoRuntime<'a> {
    pub(in crate::machine::code) fn find(
        space: &'a AddressSpace,
        peek: &'a Peek,
    ) -> Option<GoRuntime<'a>> {
        let module = space.modules.iter().find(|it| it.is_program && it.binary.go().is_some())?;
        let layout = module.binary.go_layout(|| GoLayout::read(peek, module))?;
        Some(GoRuntime { peek, module, table: module.binary.go()?, layout })
    }

    fn variable(&self, address: u64) -> Option<u64> {
        as_pointer(address.wrapping_add(self.module.bias))
    }

    /// Returns the living goroutines.
    pub(crate) fn goroutines(&self) -> Option<Vec<Goroutine>> {
        let slice = self.variable(self.layout.all)?;
        let (first, count) = (self.peek.pointer(slice)?, self.peek.u64(slice + 8)?);
        let goroutine = |index| self.goroutine(self.peek.pointer(first + 8 * index)?);
        Some((0..count.min(GOROUTINES_MAX)).filter_map(goroutine).collect())
    }

    fn goroutine(&self, address: u64) -> Option<Goroutine> {
        let GoRuntime { peek, layout, .. } = self;
        let reason = || {
            let index = peek.u8(address + layout.reason)?;
            string(peek, self.variable(layout.reasons?)?, index.into())
        };
        let waits_for = match peek.u32(address + layout.status)? & !SCANNED {
            WAITING | LEAKED => Some(reason().unwrap_or_else(|| "waiting".to_owned())),
            RUNNABLE | RUNNING | IN_CALL | COPIES_STACK | PREEMPTED => None,
            _ => return None,
        };
        let start = self.module.in_file(peek.u64(address + layout.start)?);
        let start = self.table.function_at(start).map(|it| it.name()).unwrap_or_default();
        let is_of_runtime = start != "runtime.main"
            && ["runtime.", "unique.runtime_"].iter().any(|it| start.starts_with(it));
        Some(Goroutine { address, id: peek.u64(address + layout.id)?, waits_for, is_of_runtime })
    }

    /// Returns the address of the `runtime.m` of a thread. A thread of C code has none.
    pub(crate) fn thread(&self, registers: &Registers) -> Option<u64> {
        let GoRuntime { peek, layout, .. } = self;
        (1..=THREAD_WORDS_MAX).find_map(|index| {
            let goroutine = peek.pointer(registers.fs_base.wrapping_sub(8 * index))?;
            let thread = peek.pointer(goroutine + layout.thread)?;
            let scheduler = peek.pointer(thread + layout.scheduler)?;
            (peek.pointer(scheduler + layout.thread)? == thread).then_some(thread)
        })
    }

    /// Returns the address of the goroutine for which a thread works.
    pub(crate) fn goroutine_of(&self, thread: u64) -> Option<u64> {
        self.peek.pointer(thread + self.layout.current)
    }

    /// Returns where a goroutine has left its own stack.
    pub(crate) fn position(&self, goroutine: u64) -> Option<Position> {
        let GoRuntime { peek, layout, .. } = self;
        let pair = |stack, code| peek.pointer(stack).zip(peek.pointer(code));
        let thread = peek.pointer(goroutine + layout.thread);
        let (stack, next) = thread
            .and_then(|thread| pair(thread + layout.clock_stack, thread + layout.clock_code))
            .or_else(|| pair(goroutine + layout.call_stack, goroutine + layout.call_code))
            .or_else(|| pair(goroutine + layout.saved, goroutine + layout.saved + 8))?;
        // A new goroutine is at the start of a function, and not after a call.
        let in_file = self.module.in_file(next);
        let is_at_start = self.table.function_at(in_file)?.addresses.start == in_file;
        Some(Position { code: next - u64::from(!is_at_start), stack, base: 0 })
    }
}

/// Whether the innermost frames are those of `sync.Mutex` or `sync.RWMutex`.
pub(in crate::machine::code) fn takes_lock(frames: &[Named]) -> bool {
    let locks = ["sync.(*Mutex).Lock", "sync.(*RWMutex).Lock", "sync.(*RWMutex).RLock"];
    let mut of_runtime = frames.iter().take_while(|it| it.origin == Origin::Runtime);
    of_runtime.any(|frame| locks.contains(&frame.function.as_str()))
}
