//! Lets a thread that polls memory wait until that memory changes.

use super::whereabouts;
use crate::machine::code;
use crate::machine::process::{ProcessId, ThreadId};
use crate::machine::timers::{Timer, TimerKey};
use crate::machine::trace::loops::{self, Cycle, Halt, Snapshot, Stepper};
use crate::machine::trace::sys::Registers;
use crate::machine::{Machine, ProgramId};
use splitbrain::engine::parts::keyed;
use splitbrain::{NodeId, Time};
use std::collections::BTreeMap;
use std::time::Duration;

/// A loop with more instructions is not recognised.
const CYCLE_STEPS_MAX: usize = 50_000;

/// The instructions that show which memory a loop without a cycle polls.
const SURVEY_STEPS: usize = 2_000;

/// Finding a spin counts as this many calls of a burst, because it costs as much.
const CALLS_PER_SPIN: u32 = 100;

/// The virtual time after which a loop that probably never ends is stopped.
const PATIENCE: Duration = Duration::from_secs(1);

/// A loop that takes a lock could block others at the place where it waits. So it moves to a drawn
/// place after this time, and back after [`DETOUR`]. The time doubles up to 64 times this value.
const REST: Duration = Duration::from_millis(50);
const DETOUR: Duration = Duration::from_millis(1);

/// A thread that has spun for longer at the end of a run is worth a warning.
const REMARKABLE: Duration = Duration::from_secs(5);

#[derive(Clone)]
struct Spinner {
    process: ProcessId,
    polled: Snapshot,
    timer: Option<TimerKey>,
    /// Its registers in the function that has the loop.
    registers: Registers,
    /// Whether it has no cycle. Its state then differs between runs, so it never runs again.
    is_lost: bool,
}

/// A loop that only a signal can end.
#[derive(Clone)]
struct Endless {
    address: u64,
    since: Time,
    seen_at: Time,
}

/// The threads of a host that spin.
#[derive(Clone, Default)]
pub(crate) struct Spinners {
    waiting: BTreeMap<ThreadId, Spinner>,
    /// By process, because a goroutine moves between threads.
    endless: BTreeMap<ProcessId, Endless>,
    found: u64,
}

impl Spinners {
    pub(crate) fn contains(&self, thread: ThreadId) -> bool {
        self.waiting.contains_key(&thread)
    }

    pub(crate) fn has_thread_of(&self, process: ProcessId) -> bool {
        self.waiting.values().any(|spinner| spinner.process == process)
    }
}

/// How often a thread has spun since its last system call, and when it has begun.
#[derive(Clone, Copy)]
pub(crate) struct Streak {
    count: u32,
    since: Time,
}

/// Makes a thread wait if it spins. `steps_max` limits the search.
pub(super) fn try_to_park(
    machine: &mut Machine,
    id: ThreadId,
    steps_max: usize,
) -> Result<(), Halt> {
    let (now, thread) = (machine.now, &mut machine.threads[id]);
    let (host, process) = (&mut machine.hosts[thread.host.index()], thread.process);
    let streak = thread.streak.unwrap_or(Streak { count: 0, since: now });
    let mut stepper = Stepper::new(&mut thread.tracee);
    let cycle = Cycle::find(&mut stepper, steps_max.min(CYCLE_STEPS_MAX))?;
    let (place, rest) = match cycle.is_visible() {
        true if streak.count % 2 == 1 => {
            let draw = keyed(machine.seed.0, [host.spinners.found, 0, 0]);
            (draw as usize % cycle.len(), Some(DETOUR))
        }
        is_visible => {
            (cycle.calmest_place(), is_visible.then(|| REST * (1 << (streak.count / 2).min(6))))
        }
    };
    let polled = cycle.park(&mut stepper, place)?;
    drop(stepper);
    let registers = cycle.outermost().unwrap_or(thread.tracee.registers);
    (thread.is_runnable, thread.streak) =
        (false, Some(Streak { count: streak.count + 1, ..streak }));
    thread.loop_steps = cycle.len();
    host.spinners.found += 1;
    host.burst_calls += CALLS_PER_SPIN;
    let node = thread.host;
    let deadline = deadline(machine, id, &cycle, registers.rip);
    if deadline.is_some_and(|deadline| deadline <= now) {
        stop(machine, id, &registers, patience(machine));
        return Ok(());
    }
    let wakes_at = deadline.into_iter().chain(rest.map(|rest| now + rest)).min();
    let timer = wakes_at.map(|at| machine.timers.set(at, Timer::Thread(id)));
    let spinner = Spinner { process, polled, timer, registers, is_lost: false };
    machine.hosts[node.index()].spinners.waiting.insert(id, spinner);
    machine.end_doze(process);
    Ok(())
}

fn patience(machine: &Machine) -> Duration {
    machine.compute_max.min(PATIENCE)
}

/// Whether another thread could change any of these addresses of a thread.
fn can_change(machine: &Machine, id: ThreadId, polled: impl Iterator<Item = u64>) -> bool {
    let thread = &machine.threads[id];
    let (process, mut polled) = (&machine.processes[thread.process], polled.peekable());
    if process.threads.len() > 1 || process.borrows_memory {
        return polled.peek().is_some();
    }
    let mut shared = code::mappings(thread.tracee.id);
    shared.retain(|mapping| mapping.is_shared);
    polled.any(|address| shared.iter().any(|mapping| mapping.addresses.contains(&address)))
}

/// Returns when a loop counts as endless, if only a signal from another process can end it.
fn deadline(machine: &mut Machine, id: ThreadId, cycle: &Cycle, address: u64) -> Option<Time> {
    let (now, patience, thread) = (machine.now, patience(machine), &machine.threads[id]);
    let mut alarms = machine.processes[thread.process].alarms.values();
    if can_change(machine, id, cycle.polled()) || alarms.any(|&it| machine.alarms[it].will_ring()) {
        return None;
    }
    let host = &mut machine.hosts[thread.host.index()];
    let known = host.spinners.endless.remove(&thread.process);
    let known = known.filter(|it| it.address == address && now.since(it.seen_at) <= 2 * PATIENCE);
    let mut since = known.map_or(now, |known| known.since);
    // The sender of the signal may be stalled.
    if !machine.processes[thread.process].actions.0.is_empty() || cycle.polled().next().is_some() {
        since = since.max(host.stalls.until);
    }
    host.spinners.endless.insert(thread.process, Endless { address, since, seen_at: now });
    Some(since + patience)
}

fn stop(machine: &mut Machine, id: ThreadId, registers: &Registers, limit: Duration) {
    let place = whereabouts(machine, id, registers);
    machine.stop_runaway(id, format!("has run for {limit:?} without any system call, {place}"));
}

/// Handles a thread that has used up `compute_max` without a cycle. It may poll, and do more.
/// So the other threads run for a while, and show whether they change what it reads.
pub(super) fn give_up(machine: &mut Machine, id: ThreadId) {
    let (polled, registers) = loops::survey(&mut machine.threads[id].tracee, SURVEY_STEPS);
    if !can_change(machine, id, polled.addresses()) {
        return stop(machine, id, &registers, machine.compute_max);
    }
    let (host, process) = (machine.threads[id].host, machine.threads[id].process);
    let timer = Some(machine.timers.set(machine.now + PATIENCE, Timer::Runaway(id)));
    let spinner = Spinner { process, polled, timer, registers, is_lost: true };
    machine.hosts[host.index()].spinners.waiting.insert(id, spinner);
    machine.end_doze(process);
}

/// Ends the wait of [`give_up`]. `has_changed` tells whether the memory has.
pub(crate) fn judge(machine: &mut Machine, id: ThreadId, has_changed: bool) {
    let Some(thread) = machine.threads.get(id) else { return };
    let (host, program) =
        (&mut machine.hosts[thread.host.index()], machine.processes[thread.process].program);
    let Some(Spinner { registers, .. }) = host.spinners.waiting.remove(&id) else { return };
    let was_stalled = host.stalls.until > Time::ZERO && host.stalls.until + PATIENCE > machine.now;
    if has_changed || was_stalled || host.is_paused {
        let (limit, place) = (machine.compute_max, whereabouts(machine, id, &registers));
        let advice = if was_stalled { ". Try `stalls = false` for this service" } else { "" };
        let what = format!(
            "has run for {limit:?} without any system call, {place}. It may wait for another \
            thread, but its loop does more than count its rounds, so the run could not repeat{advice}"
        );
        machine.programs[program.0].is_undecided = true;
        machine.stop_runaway(id, what);
    } else {
        stop(machine, id, &registers, machine.compute_max);
    }
}

/// Whether a program that [never waits](crate::machine::Event::NeverWaits) may be correct.
pub(crate) fn is_undecided(machine: &Machine, program: ProgramId) -> bool {
    machine.programs[program.0].is_undecided
}

/// Wakes the spinners of a host whose memory has changed. Call this after a thread has run.
pub(crate) fn check(machine: &mut Machine, host: NodeId) {
    let waiting = &mut machine.hosts[host.index()].spinners.waiting;
    if waiting.is_empty() {
        return;
    }
    waiting.retain(|&id, _| machine.threads.get(id).is_some());
    let changed = waiting.iter().filter(|&(&id, spinner)| {
        let thread = &machine.threads[id];
        let waits = spinner.is_lost || !thread.is_runnable;
        waits
            && !machine.processes[thread.process].is_stopped
            && spinner.polled.differs(thread.tracee.memory())
    });
    for (id, is_lost) in changed.map(|(&id, it)| (id, it.is_lost)).collect::<Vec<_>>() {
        if is_lost { judge(machine, id, true) } else { machine.wake(id) }
    }
}

/// Call this before a thread runs.
pub(super) fn leave(machine: &mut Machine, id: ThreadId) {
    let thread = &machine.threads[id];
    let spinners = &mut machine.hosts[thread.host.index()].spinners;
    machine.timers.cancel(spinners.waiting.remove(&id).and_then(|spinner| spinner.timer));
}

/// Describes the threads that have been spinning for long. Such a thread may be stuck.
pub(crate) fn warnings(machine: &Machine) -> impl Iterator<Item = String> {
    let all = machine.hosts.iter().flat_map(|host| &host.spinners.waiting);
    all.filter_map(|(&id, spinner)| {
        machine.threads.get(id)?.streak.filter(|it| machine.now.since(it.since) > REMARKABLE)?;
        let (name, frame) = (
            &machine.processes[spinner.process].name,
            super::label(machine, id, &spinner.registers).frame,
        );
        let text =
            format!("{name} has spun in {frame} for more than {REMARKABLE:?}, until the end");
        Some(text.chars().flat_map(crate::machine::printable).collect())
    })
}
