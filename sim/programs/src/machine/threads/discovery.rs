//! Finds the instructions that a host executes.
//!
//! A program has thousands of candidates, and a thread has four debug registers. So each candidate in
//! a file gets `int3`. The first thread that reaches it restores the byte, and reports it.

use super::generated;
use super::watches::Watches;
use crate::machine::Machine;
use crate::machine::code::Module;
use crate::machine::code::points::{Point, PointKind};
use crate::machine::process::ThreadId;
use crate::machine::trace::breakpoints::RESUME_FLAG;
use crate::machine::trace::tracee::Tracee;
use splitbrain::engine::parts::keyed;
use splitbrain::system::{Site, Step};
use splitbrain::{NodeId, Time};
use std::time::Duration;

const INT3: u8 = 0xcc;

/// The time between two looks at the processes of a host. A process gets traps at the second look, so
/// one that ends soon or checks its code at the start is spared.
const LOOK_PERIOD: Duration = Duration::from_millis(100);

/// The time between two searches of generated code grows up to this many looks.
const SEARCH_LOOKS_MAX: u32 = 32;

/// Each trap costs a copy of its page. A seed draws about this many of those in a file.
const TRAPS_MAX: u64 = 4_000;

/// The locks of the loader and of the JVM protect nothing of the program.
const SKIPPED_LIBRARIES: [&str; 3] = ["ld-linux", "ld-musl", "libjvm."];

#[derive(Clone, Default)]
pub(super) struct Discovery {
    next_look: Time,
    looks: u32,
    /// The last ID of a process at the previous look.
    known_pid: Option<i32>,
}

fn place(module: Option<&Module>, address: u64, kind: PointKind) -> Site {
    let before = if kind == PointKind::Atomic { Step::Atomic } else { Step::Store };
    Site { binary: module.map(|it| it.name.to_string()), address, callers: 0, before }
}

/// Plants the traps that are due, and searches generated code.
pub(super) fn look(machine: &mut Machine, host: NodeId) {
    let host = &mut machine.hosts[host.index()];
    let Some((discovery, watches)) = host.stalls.search() else { return };
    if machine.now < discovery.next_look {
        return;
    }
    (discovery.next_look, discovery.looks) = (machine.now + LOOK_PERIOD, discovery.looks + 1);
    let known_pid = discovery.known_pid.replace(host.last_pid).unwrap_or(0);
    let looks = discovery.looks;
    let searches = watches.kind == PointKind::Atomic
        && (looks.is_power_of_two() || looks.is_multiple_of(SEARCH_LOOKS_MAX));
    let resting = std::mem::take(&mut watches.resting);
    for (_, &id) in host.processes.range(..=known_pid) {
        let process = &mut machine.processes[id];
        if process.borrows_memory {
            continue;
        }
        let tracee = &machine.threads[process.threads[0]].tracee;
        for module in &mut process.code.modules {
            if module.planted.is_none() {
                plant_all(tracee, module, watches);
            } else {
                let own = resting.iter().filter(|it| it.binary.as_deref() == Some(&*module.name));
                own.filter_map(|it| point_at(module, it.address))
                    .for_each(|it| plant(tracee, module, it));
            }
        }
        if searches && process.threads.len() > 1 {
            for address in generated::atomics(tracee) {
                watches.suggest(place(None, address, PointKind::Atomic));
            }
        }
    }
}

fn plant_all(tracee: &Tracee, module: &mut Module, watches: &Watches) {
    // Stores are too many to look at those of libraries.
    let is_skipped = SKIPPED_LIBRARIES.iter().any(|name| module.name.starts_with(name))
        || watches.kind == PointKind::Store && !module.is_program;
    if !is_skipped {
        module.planted = Some(watches.kind);
        let all = module.binary.points(watches.kind);
        let is_drawn =
            |it: &&Point| keyed(watches.key, [it.address, 0, 0]) % (all.len() as u64) < TRAPS_MAX;
        all.iter().filter(is_drawn).for_each(|point| plant(tracee, module, point));
    }
}

fn plant(tracee: &Tracee, module: &Module, point: &Point) {
    // The library may be unloaded, and its addresses in use for something else.
    if let Some(address) = module.in_memory(point.address)
        && tracee.memory().read(address, point.code.len()).is_ok_and(|code| code == point.code)
    {
        let _ = tracee.patch(address, INT3);
    }
}

fn point_at(module: &Module, address: u64) -> Option<&Point> {
    let all = module.binary.points(module.planted?);
    all.get(all.binary_search_by_key(&address, |point| point.address).ok()?)
}

/// If a thread has stopped after one of these traps, removes it and returns true. The thread then
/// needs its [registers](Tracee::store_registers).
pub(super) fn remove_trap(machine: &mut Machine, id: ThreadId) -> bool {
    let thread = &mut machine.threads[id];
    let address = thread.tracee.registers.rip.wrapping_sub(1);
    let Some(module) = machine.processes[thread.process].code.module_at(address) else {
        return false;
    };
    let Some((point, kind)) = point_at(module, module.in_file(address)).zip(module.planted) else {
        return false;
    };
    let _ = thread.tracee.patch(address, point.code[0]);
    // A debug register with this address has already had its hit.
    thread.tracee.registers.rip = address;
    thread.tracee.registers.eflags |= RESUME_FLAG;
    if let Some((_, watches)) = machine.hosts[thread.host.index()].stalls.search() {
        watches.on_trap(place(Some(module), point.address, kind));
    }
    true
}
