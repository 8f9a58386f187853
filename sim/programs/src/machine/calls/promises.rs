//! Answers frequent calls without a trap.
//!
//! Nothing else happens on a host while a thread runs. So the results of some calls are known before:
//! an empty poll, the wake of a futex, or a read or write that need not wait. The machine promises
//! these results on the [`board`]. At the next stop of the thread, it makes the logged calls as if each
//! had been trapped. So a promise never changes a run, and a run must not depend on which are made.

use super::time::IDLE_CALLS_MAX;
use super::{Call, Reply, futex, system};
use crate::machine::Machine;
use crate::machine::objects::{Kind, ObjectId};
use crate::machine::process::{ProcessId, ThreadId};
use crate::machine::threads::stalls;
use crate::machine::trace::detours;
use crate::machine::trace::tracee::Errno;
use crate::machine::trace::vdso::board::{self, Answered, Promise, Stream, Terms};
use crate::quirks::Quirk;
use splitbrain::world::CrashPoint;
use syscalls::Sysno;

const TRANSFERS: [Sysno; 4] = [Sysno::read, Sysno::write, Sysno::recvfrom, Sysno::sendto];
const POLLS: [Sysno; 2] = [Sysno::epoll_wait, Sysno::epoll_pwait];

fn is_any(call: &Call, kinds: &[Sysno]) -> bool {
    kinds.iter().any(|&kind| call.is(kind))
}

/// The descriptors of a process that get promises. The one that was used last comes first.
#[derive(Clone, Default)]
pub(crate) struct Favourites(Vec<i32>);

impl Favourites {
    pub(super) fn add(&mut self, descriptor: i32) {
        if let Some(position) = self.0.iter().position(|&it| it == descriptor) {
            self.0[..=position].rotate_right(1);
        } else {
            self.0.truncate(board::DESCRIPTORS_MAX - 1);
            self.0.insert(0, descriptor);
        }
    }
}

/// Notes the descriptor of a call. Returns whether promises can cover calls like it.
fn observe(machine: &mut Machine, call: &Call) -> bool {
    let [descriptor, operation, _, timeout, ..] = call.arguments;
    if call.is(Sysno::futex) {
        return operation as i32 == libc::FUTEX_WAKE | libc::FUTEX_PRIVATE_FLAG;
    }
    if is_any(call, &[Sysno::getpid, Sysno::sysinfo]) {
        return true;
    }
    let is_usual = is_any(call, &TRANSFERS) || is_any(call, &POLLS) && timeout as i32 == 0;
    let has_promises = |id: ObjectId| {
        let kind = &machine.objects[id].kind;
        matches!(kind, Kind::Socket(_) | Kind::Pipe(_) | Kind::Counter(_) | Kind::Epoll(_))
    };
    let is_covered = is_usual && machine.object_of(call, descriptor).is_some_and(has_promises);
    if is_covered {
        machine.processes[call.process].favourites.add(descriptor as i32);
    }
    is_covered
}

/// Call this when a thread has stopped in a trap.
pub(crate) fn on_trap(machine: &mut Machine, id: ThreadId) {
    let call = Call::of(id, &machine.threads[id]);
    if observe(machine, &call) && !machine.processes[call.process].borrows_memory {
        let space = &mut machine.processes[call.process].code;
        detours::count_call(&machine.threads[id].tracee, space);
    }
}

/// Makes the promises for a thread that is about to run. Returns whether it needs [`redeem`].
pub(crate) fn make(machine: &mut Machine, id: ThreadId) -> bool {
    let thread = &machine.threads[id];
    let (process, host) = (thread.process, &mut machine.hosts[thread.host.index()]);
    let Some(futex_tag) = futex::tag(process.number()) else { return false };
    if !machine.processes[process].code.has_detours
        || host.stalls.may_hold_at_calls()
        || !host.memory.is_far_from_limit()
    {
        return false;
    }
    host.futexes.publish(host.clock.board());
    let host = &machine.hosts[thread.host.index()];
    let terms = Terms {
        calls: host.turn_calls_left,
        polls: IDLE_CALLS_MAX.saturating_sub(thread.idle_calls),
        pid: machine.processes[process].pid,
        futex_tag,
        system: system::describe(machine, thread.host),
    };
    host.clock.board().open(&terms, promises(machine, process));
    true
}

fn promises(machine: &Machine, process: ProcessId) -> impl Iterator<Item = (i32, Promise)> {
    let process = &machine.processes[process];
    let mut seen = [None; board::DESCRIPTORS_MAX];
    process.favourites.0.iter().enumerate().filter_map(move |(index, &descriptor)| {
        // Two promises for one object would both offer the same bytes.
        let id = *process.descriptors.get(&descriptor).filter(|&&id| !seen.contains(&Some(id)))?;
        seen[index] = Some(id);
        Some((descriptor, promise(machine, id)?))
    })
}

fn promise(machine: &Machine, id: ObjectId) -> Option<Promise> {
    let object = &machine.objects[id];
    let (host, fails_if_empty) = (&machine.hosts[object.host.index()], object.is_nonblocking);
    match &object.kind {
        Kind::Epoll(epoll) => (!epoll.has_events(machine)).then_some(Promise::NoEvents),
        Kind::Socket(_) if host.crash_points.contains(&CrashPoint::AfterSend) => None,
        &Kind::Socket(socket) => {
            let (unread, room_bytes) = host.stack.outlook(socket, board::UNREAD_BYTES_MAX)?;
            let room_bytes = if machine.quirks.has(Quirk::ShortWrites) { 0 } else { room_bytes };
            Some(Promise::Connection(Stream { unread, fails_if_empty, room_bytes }))
        }
        Kind::Pipe(end) => {
            let pipe = &machine.pipes.all[end.pipe];
            let reads = end.reads && pipe.bytes() <= board::UNREAD_BYTES_MAX;
            let writes = end.writes && !pipe.readers().is_empty();
            Some(Promise::Pipe(Stream {
                unread: if reads { pipe.peek(usize::MAX) } else { Vec::new() },
                fails_if_empty: fails_if_empty && reads && !pipe.writers().is_empty(),
                room_bytes: if writes { pipe.free_bytes() } else { 0 },
            }))
        }
        Kind::Counter(counter) => Some(Promise::Counter(Stream {
            unread: counter.next_read().map_or(Vec::new(), |it| it.to_le_bytes().to_vec()),
            fails_if_empty,
            room_bytes: if counter.has_room_for(u32::MAX.into()) { 8 } else { 0 },
        })),
        _ => None,
    }
}

/// Ends the promises of a thread that has stopped, and makes the calls that they have answered.
/// Returns whether there were any.
pub(crate) fn redeem(machine: &mut Machine, id: ThreadId) -> bool {
    let host = machine.threads[id].host.index();
    let count = machine.hosts[host].clock.board().close();
    // The bytes of a process that was killed from outside cannot be read.
    if machine.threads[id].tracee.ended.is_some() {
        return false;
    }
    for index in 0..count {
        let answered = machine.hosts[host].clock.board().answered(index);
        if !repeat(machine, id, &answered) {
            let program = machine.processes[machine.threads[id].process].name.clone();
            machine.warn(|| {
                format!("{program} has got a wrong answer without a trap: the run may not repeat")
            });
            break;
        }
    }
    count > 0
}

/// Does what the scheduler does for a trapped call. Returns whether the result is the promised one.
fn repeat(machine: &mut Machine, id: ThreadId, answered: &Answered) -> bool {
    let Answered { number, arguments, result, copy } = *answered;
    let mut call = Call { number, arguments, ..Call::of(id, &machine.threads[id]) };
    if !observe(machine, &call) {
        return false;
    }
    // The thread has its results, and may have used its buffer again.
    call.memory = call.memory.without_writes();
    if is_any(&call, &[Sysno::write, Sysno::sendto]) {
        call.arguments[1] = copy;
    }
    let host = &mut machine.hosts[call.host.index()];
    host.turn_calls_left = host.turn_calls_left.saturating_sub(1);
    host.burst_calls += 1;
    stalls::count_call(&mut host.stalls);
    machine.threads[id].streak = None;
    let reply = machine.dispatch(&call);
    machine.stats.events += 1;
    machine.untrapped_calls += 1;
    machine.record(&call, result);
    machine.forget_call(id);
    reply
        == if result < 0 {
            Err(Errno(result.wrapping_neg() as i32))
        } else {
            Ok(Reply::Value(result))
        }
}
