//! Calls that describe the host, and the few calls on memory that the filter traps. Each host has
//! one processor.

use super::{Answer, Call, Flags, Pointer, Reply, SUCCESS, fail};
use crate::machine::Machine;
use crate::machine::host::clock::SECOND_NS;
use crate::machine::procfs::{KERNEL_RELEASE, KERNEL_VERSION, RESIDENT_BYTES, free_bytes};
use crate::machine::trace::image::{self, ARCH_SET_CPUID};
use crate::machine::trace::tracee::SysResult;
use crate::machine::trace::vdso::board::SYSTEM_WORDS;
use splitbrain::NodeId;
use syscalls::Sysno;

/// Linux returns at most this many random bytes at once.
const RANDOM_BYTES_MAX: usize = 32 << 20;

pub(super) fn getrandom(
    machine: &mut Machine,
    call: &Call,
    buffer: Pointer,
    count: usize,
    flags: Flags,
) -> Answer {
    flags.only((libc::GRND_NONBLOCK | libc::GRND_RANDOM | libc::GRND_INSECURE) as i32)?;
    let bytes = machine.hosts[call.host.index()].random_bytes(count.min(RANDOM_BYTES_MAX));
    call.memory.write(buffer, &bytes).map(|()| Reply::Value(bytes.len() as i64))
}

pub(super) fn uname(machine: &mut Machine, call: &Call, result: Pointer) -> Answer {
    let fields =
        ["Linux", machine.names.of(call.host), KERNEL_RELEASE, KERNEL_VERSION, "x86_64", "(none)"];
    call.memory
        .write(result, fields.map(|field| format!("{field:\0<65}")).concat().as_bytes())
        .and(SUCCESS)
}

pub(super) fn sysinfo(machine: &mut Machine, call: &Call, result: Pointer) -> Answer {
    call.memory.set_words(result, &describe(machine, call.host)).and(SUCCESS)
}

/// Returns a `struct sysinfo`.
pub(super) fn describe(machine: &Machine, host: NodeId) -> [u64; SYSTEM_WORDS] {
    let (threads, host) = (machine.threads_of(host).count(), &machine.hosts[host.index()]);
    let (uptime_s, total) =
        ((host.clock.shown_ns(false) / SECOND_NS) as u64, host.memory.limit_bytes);
    [uptime_s, 0, 0, 0, total, free_bytes(total), 0, 0, 0, 0, threads as u64, 0, 0, 1]
}

/// Writes a `struct rusage`. Computing takes no time.
pub(super) fn write_usage(call: &Call, result: Pointer) -> SysResult<()> {
    let mut words = [0; 18];
    words[4] = RESIDENT_BYTES >> 10;
    call.memory.set_words(result, &words)
}

pub(super) fn getrusage(_: &mut Machine, call: &Call, who: i32, result: Pointer) -> Answer {
    match who {
        libc::RUSAGE_SELF | libc::RUSAGE_THREAD | libc::RUSAGE_CHILDREN => {
            write_usage(call, result).and(SUCCESS)
        }
        _ => fail(libc::EINVAL),
    }
}

pub(super) fn times(machine: &mut Machine, call: &Call, result: Option<Pointer>) -> Answer {
    result.map_or(Ok(()), |at| call.memory.set_words(at, &[0; 4]))?;
    Ok(Reply::Value(machine.hosts[call.host.index()].clock.shown_ns(false) / (SECOND_NS / 100)))
}

pub(super) fn getcpu(
    _: &mut Machine,
    call: &Call,
    processor: Option<Pointer>,
    node: Option<Pointer>,
) -> Answer {
    processor.into_iter().chain(node).try_for_each(|at| call.memory.set_int(at, 0)).and(SUCCESS)
}

pub(super) fn arch_prctl(_: &mut Machine, _: &Call, option: u64) -> Answer {
    if option == ARCH_SET_CPUID { fail(libc::ENODEV) } else { Ok(Reply::Real) }
}

pub(super) fn brk(machine: &mut Machine, call: &Call, end: u64) -> Reply {
    let (process, thread) =
        (&mut machine.processes[call.process], &mut machine.threads[call.thread]);
    process.heap_end = image::move_break(&mut thread.tracee, process.heap_end, end);
    Reply::Value(process.heap_end as i64)
}

/// After `MADV_FREE`, Linux may drop the pages at any time. The real kernel would wait until the real
/// machine is short of memory.
pub(super) fn madvise(
    machine: &mut Machine,
    call: &Call,
    start: u64,
    bytes: u64,
    advice: i32,
) -> Answer {
    if advice != libc::MADV_FREE {
        return Ok(Reply::Real);
    }
    machine.real(call, Sysno::madvise, &[start, bytes, libc::MADV_DONTNEED as u64]).and(SUCCESS)
}
