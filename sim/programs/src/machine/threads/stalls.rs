//! Holds a thread back while the others run, as a busy real machine does.

use super::discovery::{self, Discovery};
use super::drawn::{Choices, Drawn, Method};
use super::generated;
use super::given::Given;
use super::watches::Watches;
use crate::machine::calls::Call;
use crate::machine::code::AddressSpace;
use crate::machine::code::unwind::{Position, Unwinder};
use crate::machine::process::{ProcessId, ThreadId};
use crate::machine::timers::{Timer, TimerKey};
use crate::machine::trace::breakpoints::{self, Breakpoints, SLOTS};
use crate::machine::trace::tracee::Tracee;
use crate::machine::{Machine, Notice};
use splitbrain::engine::parts::keyed;
use splitbrain::system::{Site, Stall, StallPlan, Step, TimedStall};
use splitbrain::{NodeId, Time};
use std::collections::BTreeMap;
use syscalls::Sysno;

/// The instruction of each debug register.
pub(super) type Places = [Option<Site>; SLOTS];

/// The frames that tell sites apart. A log line of Go is ten calls away from its system call, and a
/// lock of Rust without optimisation is five calls away from its instruction.
const CALL_FRAMES: usize = 12;
const INSTRUCTION_FRAMES: usize = 7;

/// Runtimes make these calls for themselves, so a stall at one would rarely open a race.
const DULL_CALLS: [Sysno; 14] = [
    Sysno::sched_yield,
    Sysno::nanosleep,
    Sysno::clock_gettime,
    Sysno::getrusage,
    Sysno::getpid,
    Sysno::gettid,
    Sysno::tgkill,
    Sysno::rt_sigaction,
    Sysno::brk,
    Sysno::mmap,
    Sysno::munmap,
    Sysno::madvise,
    Sysno::exit,
    Sysno::exit_group,
];

const NO_BREAKPOINTS: &str = "debug registers do not work on this machine, so threads only stall at \
    system calls: races between two calls stay hidden";

#[derive(Clone)]
enum Source {
    Drawn(Box<Drawn>),
    Given(Box<Given>),
}

/// The stalls of a host.
#[derive(Clone, Default)]
pub(crate) struct Stalls {
    source: Option<Source>,
    discovery: Discovery,
    instant: Option<Time>,
    /// The visits of this instant.
    visits: BTreeMap<Site, u32>,
    held: BTreeMap<ThreadId, (ProcessId, TimerKey)>,
    /// When the last stall ends.
    pub(crate) until: Time,
}

impl Stalls {
    pub(crate) fn holds(&self, process: ProcessId) -> bool {
        self.held.values().any(|(own, _)| *own == process)
    }

    /// Whether a call in this instant can be a site.
    pub(crate) fn may_hold_at_calls(&self) -> bool {
        match &self.source {
            Some(Source::Drawn(drawn)) => drawn.awaits_calls(),
            Some(Source::Given(given)) => given.awaits_calls(),
            None => false,
        }
    }

    pub(super) fn search(&mut self) -> Option<(&mut Discovery, &mut Watches)> {
        let Some(Source::Drawn(drawn)) = &mut self.source else { return None };
        Some((&mut self.discovery, drawn.watches.as_mut()?))
    }

    fn places(&self) -> Option<&Places> {
        match self.source.as_ref()? {
            Source::Drawn(drawn) => drawn.watches.as_ref().map(|watches| &watches.places),
            Source::Given(given) => Some(&given.places),
        }
    }

    /// The debug registers for the threads of a process.
    pub(super) fn breakpoints(&self, space: &AddressSpace) -> Breakpoints {
        let address = |place: &Site| match &place.binary {
            Some(name) => {
                let mut modules = space.modules.iter().filter(|module| *module.name == **name);
                modules.find_map(|module| module.in_memory(place.address))
            }
            None => space.module_at(place.address).is_none().then_some(place.address),
        };
        let all = self.places().map(|all| all.each_ref().map(|it| it.as_ref().and_then(address)));
        Breakpoints(all.unwrap_or_default().map(Option::unwrap_or_default))
    }
}

/// Lets threads stall from now on. Given stalls add to the earlier ones.
pub(crate) fn begin(machine: &mut Machine, plan: StallPlan) {
    let (seed, now) = (machine.seed, machine.now);
    let mut lacks_breakpoints = false;
    match plan {
        StallPlan::Drawn { longest, duration } => {
            let mut choices = Choices::draw(seed);
            if matches!(choices.method, Some(Method::Instructions(_)))
                && !longest.is_empty()
                && !breakpoints::are_available()
            {
                (choices.method, lacks_breakpoints) = (Some(Method::Calls), true);
            }
            let span = duration * longest.len() as u32;
            for (host, limit) in longest {
                let drawn = Drawn::new((seed, host), choices, (limit, span), now);
                machine.hosts[host.index()].stalls.source =
                    drawn.map(|it| Source::Drawn(Box::new(it)));
            }
        }
        StallPlan::Given(stalls) => {
            for timed in stalls {
                let needs_breakpoints =
                    matches!(timed.stall.site.before, Step::Atomic | Step::Store);
                lacks_breakpoints |= needs_breakpoints && !breakpoints::are_available();
                let Some(host) = machine.hosts.get_mut(timed.stall.node.index()) else { continue };
                if let Source::Given(given) =
                    host.stalls.source.get_or_insert(Source::Given(Box::default()))
                {
                    given.add(timed);
                }
            }
        }
    }
    if lacks_breakpoints {
        machine.warn(|| NO_BREAKPOINTS.to_owned());
    }
}

/// Lets all stalled threads continue. No thread stalls after this.
pub(crate) fn end(machine: &mut Machine) {
    for index in 0..machine.hosts.len() {
        let stalls = &mut machine.hosts[index].stalls;
        (stalls.source, stalls.until) = (None, stalls.until.min(machine.now));
        for thread in stalls.held.keys().copied().collect::<Vec<_>>() {
            release(machine, NodeId::from_index(index), thread);
        }
    }
}

pub(crate) fn release(machine: &mut Machine, host: NodeId, thread: ThreadId) {
    let host = &mut machine.hosts[host.index()];
    machine.timers.cancel(host.stalls.held.remove(&thread).map(|(_, timer)| timer));
    host.runnable.extend(machine.threads.get(thread).map(|_| thread));
}

/// Call this before the threads of a host run.
pub(crate) fn begin_instant(machine: &mut Machine, host: NodeId) {
    let (now, stalls) = (machine.now, &mut machine.hosts[host.index()].stalls);
    if stalls.source.is_none() || stalls.instant.replace(now) == Some(now) {
        return;
    }
    stalls.visits.clear();
    discovery::look(machine, host);
    let host = &mut machine.hosts[host.index()];
    let new_address = |site: &Site| {
        let processes = host.processes.values().map(|&id| &machine.processes[id]);
        let mut tracees = processes.map(|process| &machine.threads[process.threads[0]].tracee);
        tracees.find_map(|tracee| generated::new_address(tracee, site))
    };
    match &mut host.stalls.source {
        Some(Source::Drawn(drawn)) => drawn.begin_instant(now),
        Some(Source::Given(given)) => given.begin_instant(now, new_address),
        None => {}
    }
}

/// Replaces [`at_call`] for a call without a trap, which is no site.
pub(crate) fn count_call(stalls: &mut Stalls) {
    if let Some(Source::Drawn(drawn)) = &mut stalls.source {
        drawn.on_call();
    }
}

/// Returns whether a thread stalls before its call, or with `is_return` after it.
pub(crate) fn at_call(machine: &mut Machine, id: ThreadId, is_return: bool) -> bool {
    let thread = &mut machine.threads[id];
    let Some(source) = &mut machine.hosts[thread.host.index()].stalls.source else { return false };
    let known = thread.call_site.take().filter(|_| is_return);
    let call = Call::of(id, thread);
    let is_site = match source {
        Source::Drawn(drawn) if is_return => drawn.watches.is_none() && drawn.on_call(),
        Source::Drawn(drawn) => drawn.on_call(),
        Source::Given(given) => given.awaits_call(call.name()),
    };
    if !is_site || DULL_CALLS.iter().any(|kind| kind.id() as u64 == call.number) {
        return false;
    }
    let before = if is_return { Step::Return } else { Step::Call }(call.name().to_owned());
    let site = match known {
        Some(site) => Site { before, ..site },
        None => locate(&machine.processes[thread.process].code, &thread.tracee, before),
    };
    let stalls = visit(machine, id, &site);
    machine.threads[id].call_site = Some(site);
    stalls
}

/// Returns whether a thread stalls at the debug register that has stopped it.
pub(super) fn at_breakpoint(machine: &mut Machine, id: ThreadId, slot: usize) -> bool {
    let thread = &machine.threads[id];
    let places = machine.hosts[thread.host.index()].stalls.places();
    let Some(place) = places.and_then(|places| places[slot].as_ref()) else { return false };
    let site =
        locate(&machine.processes[thread.process].code, &thread.tracee, place.before.clone());
    visit(machine, id, &site)
}

fn locate(space: &AddressSpace, tracee: &Tracee, before: Step) -> Site {
    let start = Position::of(&tracee.registers);
    let Some(module) = space.module_at(start.code) else {
        return Site {
            binary: None,
            address: start.code,
            callers: generated::callers(tracee),
            before,
        };
    };
    let frames =
        if matches!(before, Step::Atomic | Step::Store) { INSTRUCTION_FRAMES } else { CALL_FRAMES };
    let callers = Unwinder::new(space, tracee.memory(), start).take(frames).skip(1);
    let callers = callers.filter_map(|(position, module)| Some(module?.in_file(position.code)));
    Site {
        binary: Some(module.name.to_string()),
        address: module.in_file(start.code),
        callers: callers.fold(0, |hash, address| keyed(hash, [address, 0, 0])) as u32,
        before,
    }
}

fn visit(machine: &mut Machine, id: ThreadId, site: &Site) -> bool {
    let (now, thread) = (machine.now, &machine.threads[id]);
    let (node, process, stalls) =
        (thread.host, thread.process, &mut machine.hosts[thread.host.index()].stalls);
    let visit = *stalls.visits.entry(site.clone()).and_modify(|count| *count += 1).or_insert(1);
    let lasting = match &mut stalls.source {
        Some(Source::Drawn(drawn)) => drawn.visit(site),
        Some(Source::Given(given)) => given.visit(site),
        None => None,
    };
    let Some(lasting) = lasting else { return false };
    // The thread counts as runnable, so nothing else wakes it.
    stalls.held.insert(id, (process, machine.timers.set(now + lasting, Timer::Stall(node, id))));
    stalls.until = stalls.until.max(now + lasting);
    machine.ledger.add_stall(thread.tid, now + lasting);
    let label = machine.labels_stalls.then(|| super::label(machine, id, &thread.tracee.registers));
    let stall = Stall { node, site: site.clone(), visit, label };
    machine.notices.push(Notice::Stalled(TimedStall { at: now, lasting, stall }));
    machine.end_doze(process);
    true
}
