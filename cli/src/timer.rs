//! Time limits. The simulator reads no clock, so the command tells it when to stop.

use crate::session::Clock;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

/// The default time for each step that repeats failing runs: grouping, shrinking and saving them.
/// A number of runs or events cannot limit this time: a run of real programs takes seconds, and may
/// have few events.
pub(crate) const STEP_TIME: Duration = Duration::from_secs(10);

/// Ends some work after a time, or after Ctrl-C.
pub(crate) struct Timer<'a> {
    clock: Clock,
    limit: Option<Duration>,
    interrupt: Option<&'a AtomicBool>,
}

impl<'a> Timer<'a> {
    /// `interrupt` is the flag that Ctrl-C sets.
    pub(crate) fn start(limit: Option<Duration>, interrupt: Option<&'a AtomicBool>) -> Timer<'a> {
        Timer { clock: Clock::start(), limit, interrupt }
    }

    pub(crate) fn elapsed(&self) -> Duration {
        self.clock.elapsed()
    }

    /// Returns the remaining time, if there is a limit.
    pub(crate) fn left(&self) -> Option<Duration> {
        self.limit.map(|limit| limit.saturating_sub(self.elapsed()))
    }

    pub(crate) fn is_late(&self) -> bool {
        self.left() == Some(Duration::ZERO)
    }

    pub(crate) fn is_interrupted(&self) -> bool {
        self.interrupt.is_some_and(|flag| flag.load(Relaxed))
    }

    /// Returns whether the work must end.
    pub(crate) fn is_over(&self) -> bool {
        self.is_interrupted() || self.is_late()
    }

    /// Returns whether saving the results of the work must end, too. It gets a further quarter.
    pub(crate) fn is_long_over(&self) -> bool {
        let is_past = |limit: Duration| self.elapsed().saturating_sub(limit / 4) >= limit;
        self.is_interrupted() || self.limit.is_some_and(is_past)
    }
}
