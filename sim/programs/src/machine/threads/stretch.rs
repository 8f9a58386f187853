//! Runs a thread until something happens that the run may depend on.

use super::{discovery, spins, stalls};
use crate::machine::calls::promises;
use crate::machine::process::ThreadId;
use crate::machine::trace::loops::{self, Halt};
use crate::machine::trace::sys;
use crate::machine::trace::tracee::Stop;
use crate::machine::trace::vdso::board;
use crate::machine::trace::watchdog::Alarm;
use crate::machine::{Machine, delivery, memory};
use std::collections::BTreeSet;

/// A search that repeated registers have caused may take at least this many steps.
const FIRST_STEPS: usize = 3_000;

/// A counter in a register keeps the registers from repeating. So these samples cause a search with
/// so many steps anyway. Each costs about a tenth of the time that the thread has used.
const FORCED_SEARCHES: [(usize, usize); 4] = [(64, 100), (210, 600), (250, 2_500), (400, 10_000)];

/// What the interruptions of one stretch have shown. A thread that computes never has the same
/// registers twice, so single steps hardly slow it down.
struct Samples {
    seen: BTreeSet<u64>,
    count: usize,
    searches: u32,
    /// The length of the last loop in which the thread has spun.
    loop_steps: usize,
}

impl Samples {
    fn new(loop_steps: usize) -> Samples {
        Samples { seen: BTreeSet::new(), count: 0, searches: 0, loop_steps }
    }

    /// Returns the number of steps for a search, if one is due. Failed ones make the next one rarer.
    fn add(&mut self, fingerprint: u64) -> Option<usize> {
        self.count += 1;
        if !self.seen.insert(fingerprint) && self.count >= 2 << self.searches.min(20) {
            self.searches += 1;
            return Some(FIRST_STEPS.max(100 * self.count));
        }
        let known = (self.loop_steps > 0).then_some((2, 2 * self.loop_steps + 1));
        let mut forced = known.into_iter().chain(FORCED_SEARCHES);
        forced.find(|(count, _)| *count == self.count).map(|(_, steps)| steps)
    }
}

/// Returns why the thread has stopped. `None` if it stalls, spins or no longer exists.
pub(crate) fn run(machine: &mut Machine, id: ThreadId) -> Option<Stop> {
    if machine.threads[id].streak.is_some() {
        spins::leave(machine, id);
    }
    let thread = &mut machine.threads[id];
    let (host, process) = (thread.host.index(), thread.process);
    let mut signal = std::mem::take(&mut thread.delivers);
    let (mut samples, mut may_promise) = (begin(machine, id), true);
    loop {
        let tracee = &mut machine.threads[id].tracee;
        let wanted = machine.hosts[host].stalls.breakpoints(&machine.processes[process].code);
        if tracee.breakpoints != wanted {
            tracee.breakpoints.change_to(wanted, tracee.id);
        }
        let has_promises = may_promise && promises::make(machine, id);
        let (stop, was_signalled) = resume(machine, id, std::mem::take(&mut signal));
        let has_called = has_promises && promises::redeem(machine, id);
        let is_watchdog = was_signalled || stop == Stop::Signal(libc::SIGSTOP);
        may_promise &= !is_watchdog;
        let alarm = is_watchdog.then(|| machine.watchdog.take_alarm()).flatten();
        if has_called && (is_watchdog || stop != Stop::Trap) {
            // Each call ends a stretch, so the limits begin again.
            samples = begin(machine, id);
            if stop == Stop::Signal(libc::SIGSTOP) {
                continue;
            }
        }
        let tracee = &mut machine.threads[id].tracee;
        match (stop, alarm) {
            (Stop::Ended(libc::SIGKILL), Some(Alarm::Killed)) => {
                memory::kill(machine, process);
                return None;
            }
            // The pending signal would interrupt the call, so the thread takes it first.
            (Stop::Trap, _) if was_signalled => tracee.rewind(),
            (Stop::Signal(libc::SIGSTOP), Some(Alarm::Time)) => {
                spins::give_up(machine, id);
                return None;
            }
            (Stop::Signal(libc::SIGSTOP), Some(_)) => {
                memory::enforce(machine, id);
                machine.threads.get(id)?;
            }
            (Stop::Signal(libc::SIGSTOP), None) => {
                let Some(steps) = samples.add(loops::fingerprint(tracee)) else { continue };
                match spins::try_to_park(machine, id, steps) {
                    Ok(()) => return None,
                    Err(Halt::Unclear) => {}
                    Err(Halt::Stopped(stop)) => return Some(stop),
                }
            }
            (Stop::Signal(libc::SIGTRAP), _) => match on_trap(machine, id) {
                Trap::OfProgram => return Some(stop),
                Trap::Stalls => return None,
                Trap::Passed => {}
            },
            _ => return Some(stop),
        }
    }
}

fn begin(machine: &Machine, id: ThreadId) -> Samples {
    let thread = &machine.threads[id];
    let limit_bytes = machine.hosts[thread.host.index()].memory.limit_bytes;
    machine.watchdog.begin(limit_bytes, thread.loop_steps > 0);
    Samples::new(thread.loop_steps)
}

/// Runs a thread until it stops outside of the code of the board, which all threads of a host share.
/// Also returns whether the watchdog has sent a signal for that stop.
fn resume(machine: &mut Machine, id: ThreadId, mut signal: i32) -> (Stop, bool) {
    loop {
        let tracee = &mut machine.threads[id].tracee;
        let (stop, was_signalled) =
            machine.watchdog.guard(tracee, |it| it.run(std::mem::take(&mut signal)));
        let Stop::Signal(number) = stop else { return (stop, was_signalled) };
        if !board::CODE.contains(&tracee.registers.rip) {
            return (stop, was_signalled);
        }
        // A limit that is still exceeded raises its alarm again.
        machine.watchdog.take_alarm();
        if [libc::SIGSEGV, libc::SIGBUS].contains(&number) {
            // A program that has jumped here or overwritten the board could fault forever.
            if !board::can_decline(&tracee.registers) {
                return (stop, was_signalled);
            }
            // The buffer of the call is invalid. With a trap, the call fails as it should.
            tracee.registers.rip = board::DECLINE;
            tracee.store_registers();
            delivery::undo_forced_signal(machine, id, number);
        }
    }
}

enum Trap {
    OfProgram,
    Stalls,
    Passed,
}

fn on_trap(machine: &mut Machine, id: ThreadId) -> Trap {
    let tracee = &machine.threads[id].tracee;
    let slot = tracee.breakpoints.0.iter().position(|&address| address == tracee.registers.rip);
    match (sys::signal_info(tracee.id).map(|info| sys::signal_code(&info)), slot) {
        (Ok(libc::TRAP_HWBKPT), Some(slot)) => {
            delivery::undo_forced_signal(machine, id, libc::SIGTRAP);
            if stalls::at_breakpoint(machine, id, slot) { Trap::Stalls } else { Trap::Passed }
        }
        (Ok(libc::SI_KERNEL), _) if discovery::remove_trap(machine, id) => {
            machine.threads[id].tracee.store_registers();
            delivery::undo_forced_signal(machine, id, libc::SIGTRAP);
            Trap::Passed
        }
        _ => Trap::OfProgram,
    }
}
