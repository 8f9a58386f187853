//! Interrupts a thread that runs for long without a system call. No other thread can run meanwhile.
//!
//! The place of an interruption differs between runs, so it must have no effect on the run. The
//! supervisor only looks whether the thread spins. Only an [`Alarm`] ends the thread.
#![expect(clippy::disallowed_types, clippy::disallowed_methods, reason = "it watches real time")]

use super::sys;
use super::tracee::Tracee;
use crate::machine::memory;
use std::fs;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

/// Most threads stop many times within this period.
const IDLE_PERIOD: Duration = Duration::from_millis(20);

/// A thread that may spin is interrupted this often, up to [`QUICK_SAMPLES_MAX`] times.
const QUICK_PERIOD: Duration = Duration::from_micros(500);
const QUICK_SAMPLES_MAX: u32 = 200;

/// The period of the checks that read `/proc`.
const CHECK_PERIOD: Duration = Duration::from_millis(250);

/// A thread that sleeps in a real call is stopped after this time, for example in the `open` of a
/// real named pipe.
const SLEEP_MAX: Duration = Duration::from_secs(30);

/// A process is stopped if it alone uses this much more than the memory of its host.
const MEMORY_MARGIN_BYTES: u64 = 256 << 20;

/// A limit that a thread has exceeded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Alarm {
    /// It has run for too long, and gets `SIGSTOP`.
    Time,
    /// It fills the real memory, and gets `SIGSTOP`.
    Memory,
    /// It went on filling the memory, and gets `SIGKILL`. Only that interrupts `MAP_POPULATE`.
    Killed,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Running {
    process: i32,
    thread: i32,
    /// Whether it runs its own code. A signal would change the result of a real call.
    may_be_sampled: bool,
}

#[derive(Debug, Default)]
struct Shared {
    /// Changes whenever a thread begins a stretch.
    stretch: u64,
    running: Option<Running>,
    /// The memory of the host that runs.
    memory_bytes: u64,
    has_signalled: bool,
    alarm: Option<Alarm>,
    /// Whether the thread has just spun, and probably does so again.
    expects_spin: bool,
    is_over: bool,
}

#[derive(Debug)]
pub(crate) struct Watchdog {
    shared: Arc<Mutex<Shared>>,
    thread: Option<JoinHandle<()>>,
}

fn lock(shared: &Mutex<Shared>) -> MutexGuard<'_, Shared> {
    shared.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Watchdog {
    /// `limit` is processor time, so a busy machine does not cause a false alarm.
    pub(crate) fn start(limit: Duration) -> io::Result<Watchdog> {
        let shared = Arc::<Mutex<Shared>>::default();
        let watched = Arc::clone(&shared);
        let thread = thread::Builder::new().spawn(move || watch(&watched, limit))?;
        Ok(Watchdog { shared, thread: Some(thread) })
    }

    /// Begins a stretch: all that a thread does until its next system call. The limits apply to it.
    pub(crate) fn begin(&self, memory_bytes: u64, expects_spin: bool) {
        let mut shared = lock(&self.shared);
        shared.stretch += 1;
        (shared.memory_bytes, shared.expects_spin) = (memory_bytes, expects_spin);
        drop(shared);
        self.thread.iter().filter(|_| expects_spin).for_each(|it| it.thread().unpark());
    }

    /// Runs `work`, which resumes this thread. Also returns whether the watchdog has sent `SIGSTOP`.
    /// That signal is still pending if the thread has stopped for another reason.
    pub(crate) fn guard<T>(
        &self,
        tracee: &mut Tracee,
        work: impl FnOnce(&mut Tracee) -> T,
    ) -> (T, bool) {
        let (process, thread, may_be_sampled) = (tracee.process, tracee.id, !tracee.is_in_trap());
        lock(&self.shared).running = Some(Running { process, thread, may_be_sampled });
        let result = work(tracee);
        let mut shared = lock(&self.shared);
        shared.running = None;
        (result, std::mem::take(&mut shared.has_signalled))
    }

    pub(crate) fn take_alarm(&self) -> Option<Alarm> {
        lock(&self.shared).alarm.take()
    }
}

impl Drop for Watchdog {
    fn drop(&mut self) {
        lock(&self.shared).is_over = true;
        if let Some(thread) = self.thread.take() {
            thread.thread().unpark();
            let _ = thread.join();
        }
    }
}

/// What the watchdog knows about the stretch that it has seen last.
struct Stretch {
    number: u64,
    /// The processor time of the process at the first look, and at the last sample.
    used: Option<(Duration, Duration)>,
    samples: u32,
    checked_at: Instant,
    slept: Duration,
    was_too_large: bool,
}

fn watch(shared: &Mutex<Shared>, limit: Duration) {
    let (mut known, mut period) = (None::<Stretch>, IDLE_PERIOD);
    loop {
        thread::park_timeout(period);
        let Shared { stretch: number, running, memory_bytes, expects_spin, is_over, .. } =
            *lock(shared);
        if is_over {
            return;
        }
        let Some(stretch) = known.as_mut().filter(|it| it.number == number) else {
            let (checked_at, slept) = (Instant::now(), Duration::ZERO);
            known = Some(Stretch {
                number,
                used: None,
                samples: 0,
                checked_at,
                slept,
                was_too_large: false,
            });
            period = if expects_spin { QUICK_PERIOD } else { IDLE_PERIOD };
            continue;
        };
        let is_quick = stretch.samples < QUICK_SAMPLES_MAX && running.is_some();
        period = if is_quick { QUICK_PERIOD } else { IDLE_PERIOD };
        let Some(running) = running else { continue };
        let Some(alarm) = stretch.look(running, limit, memory_bytes) else { continue };
        // The lock keeps the thread from being resumed again, or its ID from being used again.
        let mut shared = lock(shared);
        if (shared.stretch, shared.running) == (number, Some(running)) {
            (shared.has_signalled, shared.alarm) = (true, alarm.or(shared.alarm));
            let signal = if alarm == Some(Alarm::Killed) { libc::SIGKILL } else { libc::SIGSTOP };
            let _ = sys::signal_thread(running.process, running.thread, signal);
        }
    }
}

impl Stretch {
    /// Returns `Some` if the thread must be interrupted, with or without an alarm.
    #[expect(clippy::option_option, reason = "an interruption need not be an alarm")]
    fn look(
        &mut self,
        running: Running,
        limit: Duration,
        memory_bytes: u64,
    ) -> Option<Option<Alarm>> {
        let used = sys::processor_time(running.process)?;
        if self.checked_at.elapsed() >= CHECK_PERIOD {
            self.checked_at = Instant::now();
            let (sleeps, resident_bytes) = activity(running.process, running.thread)?;
            let bytes_max = memory_bytes.saturating_add(MEMORY_MARGIN_BYTES);
            if resident_bytes > bytes_max && memory::used_bytes(running.process) > bytes_max {
                let kills = std::mem::replace(&mut self.was_too_large, true);
                return Some(Some(if kills { Alarm::Killed } else { Alarm::Memory }));
            }
            self.slept += if sleeps { CHECK_PERIOD } else { Duration::ZERO };
        }
        let (first, sampled) = self.used.get_or_insert((used, used));
        if used.saturating_sub(*first) >= limit || self.slept >= SLEEP_MAX {
            return Some(Some(Alarm::Time));
        }
        // A thread that waits for a real processor would show the same state twice.
        if !running.may_be_sampled || used.saturating_sub(*sampled) < QUICK_PERIOD / 4 {
            self.samples += u32::from(!running.may_be_sampled);
            return None;
        }
        (*sampled, self.samples) = (used, self.samples + 1);
        Some(None)
    }
}

/// Returns whether a thread sleeps, and the resident memory of its process. See `proc_pid_stat(5)`.
fn activity(process: i32, thread: i32) -> Option<(bool, u64)> {
    let text = fs::read(format!("/proc/{process}/task/{thread}/stat")).ok()?;
    let text = String::from_utf8_lossy(&text);
    let fields: Vec<&str> = text.rsplit_once(") ")?.1.split(' ').collect();
    Some((fields.first() == Some(&"S"), fields.get(21)?.parse::<u64>().ok()? << 12))
}
