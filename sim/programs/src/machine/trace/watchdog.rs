//! Stops a thread that never makes a system call. No other thread could ever run after it.
//!
//! The thread cannot continue later: the place at which it was stopped would differ between runs.
//!
//! The watchdog also protects the real machine from a thread that fills memory without any call. The
//! machine would kill its process at the next call anyway.

use super::sys;
use super::tracee::Tracee;
use crate::machine::memory;
use std::fs;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst};
use std::thread::{self, JoinHandle};
use std::time::Duration;

const CHECK_EVERY: Duration = Duration::from_millis(250);

/// The kernel reports processor time in hundredths of a second.
const TICK: Duration = Duration::from_millis(10);

/// A thread that sleeps in a real call is stopped after this time, for example in the `open` of a
/// real named pipe.
const SLEEP_MAX: Duration = Duration::from_secs(30);

/// A process is stopped if it alone uses this much more than the memory of its host.
const MEMORY_MARGIN_BYTES: u64 = 256 << 20;

#[derive(Debug, Default)]
struct Shared {
    /// Changes whenever a thread is resumed.
    step: AtomicU64,
    /// The real IDs of the running process and thread in the two halves, or 0.
    running: AtomicU64,
    /// The memory of the host that runs.
    memory_bytes: AtomicU64,
    has_fired: AtomicBool,
    has_killed: AtomicBool,
    is_over: AtomicBool,
}

#[derive(Debug)]
pub(crate) struct Watchdog {
    shared: Arc<Shared>,
    thread: Option<JoinHandle<()>>,
}

impl Watchdog {
    /// `limit` is processor time, so a busy machine does not cause a false alarm.
    pub(crate) fn start(limit: Duration) -> io::Result<Watchdog> {
        let shared = Arc::<Shared>::default();
        let watched = Arc::clone(&shared);
        let thread = thread::Builder::new().spawn(move || watch(&watched, limit))?;
        Ok(Watchdog { shared, thread: Some(thread) })
    }

    /// Runs `work`, which resumes this thread. The thread gets `SIGSTOP` if it exceeds the limit.
    pub(crate) fn guard<T>(&self, tracee: &mut Tracee, work: impl FnOnce(&mut Tracee) -> T) -> T {
        self.shared.step.fetch_add(1, SeqCst);
        self.shared.running.store((tracee.process as u64) << 32 | tracee.id as u64, SeqCst);
        let result = work(tracee);
        self.shared.running.store(0, SeqCst);
        result
    }

    /// Returns whether the watchdog has stopped a thread since the last call.
    pub(crate) fn take_alarm(&self) -> bool {
        self.shared.has_fired.swap(false, SeqCst)
    }

    /// Returns whether it has killed a process for its use of memory since the last call.
    pub(crate) fn take_kill(&self) -> bool {
        self.shared.has_killed.swap(false, SeqCst)
    }

    pub(crate) fn set_memory(&self, bytes: u64) {
        self.shared.memory_bytes.store(bytes, SeqCst);
    }
}

impl Drop for Watchdog {
    fn drop(&mut self) {
        self.shared.is_over.store(true, SeqCst);
        if let Some(thread) = self.thread.take() {
            thread.thread().unpark();
            let _ = thread.join();
        }
    }
}

fn watch(shared: &Shared, limit: Duration) {
    let (mut step, mut used_at_first, mut slept) = (0, None, Duration::ZERO);
    let mut stopped_step = None;
    while !shared.is_over.load(SeqCst) {
        thread::park_timeout(CHECK_EVERY);
        let (running, current) = (shared.running.load(SeqCst), shared.step.load(SeqCst));
        if running == 0 || current != step {
            (step, used_at_first, slept) = (current, None, Duration::ZERO);
            continue;
        }
        let (process, thread) = ((running >> 32) as i32, running as i32);
        let Some((sleeps, used, resident_bytes)) = activity(process, thread) else { continue };
        let bytes_max = shared.memory_bytes.load(SeqCst).saturating_add(MEMORY_MARGIN_BYTES);
        if resident_bytes > bytes_max && memory::used_bytes(process) > bytes_max {
            // Only `SIGKILL` interrupts `MAP_POPULATE`.
            let kills = stopped_step.replace(step) == Some(step);
            shared.has_killed.store(kills, SeqCst);
            let _ = sys::signal_thread(
                process,
                thread,
                if kills { libc::SIGKILL } else { libc::SIGSTOP },
            );
            continue;
        }
        if sleeps {
            slept += CHECK_EVERY;
        }
        if used.saturating_sub(*used_at_first.get_or_insert(used)) >= limit || slept >= SLEEP_MAX {
            shared.has_fired.store(true, SeqCst);
            let _ = sys::signal_thread(process, thread, libc::SIGSTOP);
        }
    }
}

/// Returns whether a thread sleeps, its processor time, and the resident memory of its process. See
/// `proc_pid_stat(5)`.
fn activity(process: i32, thread: i32) -> Option<(bool, Duration, u64)> {
    let text = fs::read(format!("/proc/{process}/task/{thread}/stat")).ok()?;
    let text = String::from_utf8_lossy(&text);
    let fields: Vec<&str> = text.rsplit_once(") ")?.1.split(' ').collect();
    let ticks = |index: usize| fields.get(index)?.parse::<u32>().ok();
    let resident_bytes = fields.get(21)?.parse::<u64>().ok()? << 12;
    Some((fields.first() == Some(&"S"), TICK * (ticks(11)? + ticks(12)?), resident_bytes))
}
