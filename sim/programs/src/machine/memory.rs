//! The limit of the memory of a host.
//!
//! A host is out of memory at the first stop of a thread at which its processes use more than the
//! limit. Only the pages that they have written count, so the use is the same in each run.
//!
//! Measuring walks all page tables. But the use only grows by one page for each page fault, which
//! the kernel reports with each stop, and by the pages that the machine writes. So a measurement is
//! only due when these could have filled the free memory. How often that happens depends on the
//! real machine, and the result does not.

use super::calls::ipc::SEGMENT_FILE;
use super::process::{ProcessId, ThreadId};
use super::trace::sys;
use super::{Event, Machine};
use splitbrain::NodeId;
use std::fs;

const DEFAULT_LIMIT_BYTES: u64 = 4 << 30;

const PAGE_BYTES: u64 = 0x1000;

/// The filter traps calls that free this much memory, so that a short peak counts, too.
pub(super) const LARGE_BYTES: u64 = 32 << 20;

#[derive(Clone, Debug)]
pub(super) struct MemoryAccount {
    pub(super) limit_bytes: u64,
    /// The last measurement, and a page for each fault since then.
    charged_bytes: u64,
    /// [`sys::written_pages`] at that time.
    written_pages: u64,
}

impl Default for MemoryAccount {
    fn default() -> MemoryAccount {
        let written_pages = sys::written_pages();
        MemoryAccount { limit_bytes: DEFAULT_LIMIT_BYTES, charged_bytes: 0, written_pages }
    }
}

/// Returns the size in a line of `smaps` such as `Pss: 12 kB`.
fn bytes_in(line: &str, name: &str) -> Option<u64> {
    let text = line.strip_prefix(name)?.trim().strip_suffix(" kB")?;
    text.parse::<u64>().ok().map(|kibibytes| kibibytes << 10)
}

/// Returns a real process's share of the pages that belong to no file of the host. See
/// `proc_pid_smaps(5)`.
pub(super) fn used_bytes(real_pid: i32) -> u64 {
    let read = |name| {
        let bytes = fs::read(format!("/proc/{real_pid}/{name}")).unwrap_or_default();
        String::from_utf8_lossy(&bytes).into_owned()
    };
    let private = |line| bytes_in(line, "Pss_Anon:").or_else(|| bytes_in(line, "SwapPss:"));
    let (totals, mut is_shared_memory) = (read("smaps_rollup"), false);
    let mut total: u64 = totals.lines().filter_map(private).sum();
    for line in read("smaps").lines() {
        // Only the first line of a mapping starts without a capital letter.
        if !line.starts_with(char::is_uppercase) {
            let is_shared = line.split(' ').nth(1).is_some_and(|access| access.ends_with('s'));
            is_shared_memory = is_shared
                && [" /dev/zero", " /memfd:", SEGMENT_FILE].iter().any(|it| line.contains(it));
        } else if is_shared_memory {
            total += bytes_in(line, "Pss:").unwrap_or(0);
        }
    }
    total
}

impl Machine {
    /// Sets the memory of a host. The default is 4 GiB.
    pub(crate) fn set_memory_limit(&mut self, host: NodeId, bytes: u64) {
        self.hosts[host.index()].memory.limit_bytes = bytes;
    }
}

/// Call this after a thread has run. Kills the largest processes until the others fit.
pub(super) fn enforce(machine: &mut Machine, id: ThreadId) {
    let thread = &machine.threads[id];
    let (host, faults) = (thread.host, thread.tracee.page_faults);
    let before = std::mem::replace(&mut machine.processes[thread.process].page_faults, faults);
    let account = &mut machine.hosts[host.index()].memory;
    account.charged_bytes += faults.saturating_sub(before) * PAGE_BYTES;
    let written_bytes = (sys::written_pages() - account.written_pages) * PAGE_BYTES;
    if account.charged_bytes + written_bytes <= account.limit_bytes {
        return;
    }
    loop {
        let measure = |&id: &ProcessId| {
            let process = &machine.processes[id];
            let real_pid = machine.threads[process.threads[0]].tracee.process;
            (!process.borrows_memory).then(|| (used_bytes(real_pid), id))
        };
        let sizes: Vec<_> =
            machine.hosts[host.index()].processes.values().filter_map(measure).collect();
        let account = &mut machine.hosts[host.index()].memory;
        account.charged_bytes = sizes.iter().map(|(bytes, _)| bytes).sum();
        account.written_pages = sys::written_pages();
        match sizes.into_iter().max() {
            Some((_, largest)) if account.charged_bytes > account.limit_bytes => {
                kill(machine, largest);
            }
            _ => return,
        }
    }
}

/// Ends a process as the OOM killer of Linux does.
pub(super) fn kill(machine: &mut Machine, id: ProcessId) {
    let process = &machine.processes[id];
    let limit_bytes = machine.hosts[process.host.index()].memory.limit_bytes;
    let (program, name) = (process.program, process.name.clone());
    machine.events.push(Event::OutOfMemory { program, name, limit_bytes });
    machine.end_process(id, libc::SIGKILL);
}
