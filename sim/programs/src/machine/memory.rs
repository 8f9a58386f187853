//! The limit of the memory of a host.
//!
//! A host is out of memory at the first stop of a thread at which its processes use more than the
//! limit. Only the pages that they have written count, so the use is the same in each run.
//!
//! Measuring walks all page tables. But the use only grows by one page for each page fault, which
//! the kernel reports with each stop, and by the pages that the machine writes. So a measurement is
//! only due when these could have filled the free memory. How often that happens depends on the
//! real machine, and the result does not.
//!
//! After a snapshot, the kernel divides each page among the copies, so the use cannot be measured.
//! An upper bound can. A run that exceeds the limit by this bound must be repeated without a snapshot.

use super::calls::ipc::SEGMENT_FILE;
use super::process::{ProcessId, ThreadId};
use super::trace::sys;
use super::{Event, Machine};
use splitbrain::NodeId;
use std::collections::BTreeSet;
use std::fs;

const DEFAULT_LIMIT_BYTES: u64 = 4 << 30;

const FAR_BYTES: u64 = 1 << 30;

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

impl MemoryAccount {
    /// Whether a call may skip its check of the limit. A thread needs so long to fill this much memory
    /// that the watchdog stops it before, and then its calls are trapped again.
    pub(super) fn is_far_from_limit(&self) -> bool {
        self.bound_bytes() + FAR_BYTES <= self.limit_bytes
    }

    fn bound_bytes(&self) -> u64 {
        self.charged_bytes + (sys::written_pages() - self.written_pages) * PAGE_BYTES
    }
}

/// Returns the size in a line of `smaps` such as `Pss: 12 kB`.
pub(super) fn bytes_in(line: &str, name: &str) -> Option<u64> {
    let text = line.strip_prefix(name)?.trim().strip_suffix(" kB")?;
    text.parse::<u64>().ok().map(|kibibytes| kibibytes << 10)
}

/// Returns a real process's share of the pages that belong to no file of the host. See
/// `proc_pid_smaps(5)`.
pub(super) fn used_bytes(real_pid: i32) -> u64 {
    let private = private_bytes(real_pid, ["Pss_Anon:", "SwapPss:"]);
    private + shared_memory(real_pid, "Pss:").iter().map(|(_, bytes)| bytes).sum::<u64>()
}

/// Returns a bound for what real processes use together, whoever else has their pages.
fn used_bytes_max(real_pids: impl Iterator<Item = i32>) -> u64 {
    let (mut private, mut shared) = (0, BTreeSet::new());
    for pid in real_pids {
        private += private_bytes(pid, ["Anonymous:", "Swap:"]);
        shared.extend(shared_memory(pid, "Size:"));
    }
    private + shared.iter().map(|(_, bytes)| bytes).sum::<u64>()
}

fn read(real_pid: i32, name: &str) -> String {
    let bytes = fs::read(format!("/proc/{real_pid}/{name}")).unwrap_or_default();
    String::from_utf8_lossy(&bytes).into_owned()
}

fn private_bytes(real_pid: i32, names: [&str; 2]) -> u64 {
    let totals = read(real_pid, "smaps_rollup");
    totals.lines().filter_map(|line| names.iter().find_map(|name| bytes_in(line, name))).sum()
}

/// Returns each mapping of shared memory: its offset and its file, and the size with this name.
fn shared_memory(real_pid: i32, name: &str) -> Vec<(String, u64)> {
    let (text, mut all, mut part) = (read(real_pid, "smaps"), Vec::new(), None);
    for line in text.lines() {
        // Only the first line of a mapping starts without a capital letter.
        if !line.starts_with(char::is_uppercase) {
            let is_memory =
                [" /dev/zero", " /memfd:", SEGMENT_FILE].iter().any(|it| line.contains(it));
            let mut fields = line.splitn(3, ' ').skip(1);
            let is_shared = fields.next().is_some_and(|access| access.ends_with('s'));
            part = fields.next().filter(|_| is_shared && is_memory);
        } else if let Some((part, bytes)) = part.zip(bytes_in(line, name)) {
            all.push((part.to_owned(), bytes));
        }
    }
    all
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
    if account.bound_bytes() <= account.limit_bytes {
        return;
    }
    if machine.copying.shares_memory {
        let host = &mut machine.hosts[host.index()];
        let main =
            |&id: &ProcessId| machine.threads[machine.processes[id].threads[0]].tracee.process;
        host.memory.charged_bytes = used_bytes_max(host.processes.values().map(main));
        host.memory.written_pages = sys::written_pages();
        if host.memory.charged_bytes <= host.memory.limit_bytes {
            return;
        }
        machine.copying.is_unreliable = true;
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
    machine.copying.is_unreliable |= machine.copying.shares_memory;
    let process = &machine.processes[id];
    let limit_bytes = machine.hosts[process.host.index()].memory.limit_bytes;
    let (program, name) = (process.program, process.name.clone());
    machine.events.push(Event::OutOfMemory { program, name, limit_bytes });
    machine.end_process(id, libc::SIGKILL);
}
