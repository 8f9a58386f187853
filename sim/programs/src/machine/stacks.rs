//! The stacks of all threads of a host.

use super::Machine;
use super::calls::Call;
use super::code::symbols::{self, StoppedThread};
use super::process::ThreadId;
use splitbrain::NodeId;
use splitbrain::system::{ThreadName, ThreadStack, ThreadState};

/// Returns the stacks in the order of the IDs of the processes. This does not change the run.
pub(crate) fn stacks(machine: &Machine, host: NodeId) -> Vec<ThreadStack> {
    let mut stacks = Vec::new();
    for &process in machine.hosts[host.index()].processes.values() {
        let process = &machine.processes[process];
        let living = process.threads.iter().filter(|&&id| !machine.threads[id].has_exited);
        let Some(&first) = living.clone().next() else { continue };
        let stopped = |&id: &ThreadId| {
            let thread = &machine.threads[id];
            let name = String::from_utf8_lossy(&thread.settings.name).into_owned();
            StoppedThread {
                name: ThreadName { name, id: thread.tid as u64 },
                state: state(machine, id),
                registers: &thread.tracee.registers,
            }
        };
        let (memory, threads) = (machine.threads[first].tracee.memory(), living.map(stopped));
        stacks.extend(symbols::stacks(&process.name, &process.code, memory, threads.collect()));
    }
    stacks
}

fn state(machine: &Machine, id: ThreadId) -> ThreadState {
    let thread = &machine.threads[id];
    if machine.hosts[thread.host.index()].spinners.contains(id) {
        return ThreadState::Spins;
    }
    if thread.call.is_none() || thread.is_runnable {
        return ThreadState::Runs;
    }
    let call = Call::of(id, thread);
    if waits_for_owner(machine, &call) {
        ThreadState::WaitsForLock
    } else {
        ThreadState::Waits(call.name().to_owned())
    }
}

/// A robust mutex and one with priority inheritance contain the ID of their owner. The C library
/// waits for them in functions without a symbol.
fn waits_for_owner(machine: &Machine, call: &Call) -> bool {
    let (operation, expected) = (call.arguments[1] as i32, call.arguments[2] as u32);
    let owner = (expected & libc::FUTEX_TID_MASK) as i32;
    call.number == libc::SYS_futex as u64
        && match operation & libc::FUTEX_CMD_MASK {
            libc::FUTEX_LOCK_PI | libc::FUTEX_LOCK_PI2 => true,
            libc::FUTEX_WAIT if operation & libc::FUTEX_PRIVATE_FLAG == 0 => {
                expected & libc::FUTEX_WAITERS != 0 && machine.find_thread(call, owner).is_ok()
            }
            _ => false,
        }
}
