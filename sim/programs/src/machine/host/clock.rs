//! The clocks that the programs of a host read.

use crate::machine::trace::sys::SharedWords;
use crate::machine::trace::vdso::board::Board;
use crate::machine::trace::vdso::{self, MONOTONIC_NS, READINGS_LEFT, THREAD_ID, WALL_OFFSET_NS};
use splitbrain::engine::parts::Clock;
use splitbrain::{Rng, Time};
use std::fs::File;
use std::io;
use std::ops::Range;
use std::path::Path;
use std::rc::Rc;
use std::time::Duration;

pub(crate) const SECOND_NS: i64 = 1_000_000_000;

/// The wall time at the start of a run, unless the owner sets one: 2026-01-01T00:00:00Z.
const START_S: i64 = 1_767_225_600;

/// The years 1971 to 2199. They leave room for the uptime, and for jumps in 63 bits of nanoseconds.
pub(crate) const START_RANGE_S: Range<i64> = 31_536_000..7_258_118_400;

/// The monotonic time at the start of a run. Some programs take a small time for "never".
const UPTIME_S: i64 = 100_000;

/// The monotonic time at which programs start after a loss of power.
const BOOT_S: i64 = 30;

/// A time on one of the two clocks of a host.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Deadline {
    pub(crate) is_wall: bool,
    pub(crate) ns: i64,
}

/// Computing takes no time. But each reading of the processor time advances it by this much, so that a
/// loop that waits for it ends.
const PROCESSOR_READING_NS: i64 = 10_000;

#[derive(Clone)]
pub(crate) struct HostClock {
    /// Converts the true time, with the drifts and jumps of this host.
    pub(crate) faulty: Clock,
    /// The wall time and the monotonic time at the start of the run.
    start_s: i64,
    uptime_ns: i64,
    processor_ns: i64,
    /// The page that the programs read. Each reading advances it, so it can be slightly ahead.
    page: Rc<SharedWords>,
}

impl HostClock {
    /// The clocks of hosts differ by up to a millisecond. Otherwise, programs that seed their random
    /// numbers with the time would draw the same ones on each host and in each run.
    pub(crate) fn create(path: &Path, rng: &mut Rng) -> io::Result<HostClock> {
        let file = File::options().read(true).write(true).create_new(true).open(path)?;
        file.set_len(vdso::SHARED_BYTES)?;
        let mut faulty = Clock::new();
        let mut shifted_ns = |seconds: i64| seconds * SECOND_NS + rng.below(1_000_000) as i64;
        faulty.jump(shifted_ns(START_S));
        let clock = HostClock {
            faulty,
            start_s: START_S,
            uptime_ns: shifted_ns(UPTIME_S),
            processor_ns: 0,
            page: Rc::new(SharedWords::map(&file)?),
        };
        clock.publish(Time::ZERO);
        Ok(clock)
    }

    /// Makes a clone use the copy of its file.
    pub(crate) fn map_again(&mut self, path: &Path) -> io::Result<()> {
        self.page = Rc::new(SharedWords::map(&File::options().read(true).write(true).open(path)?)?);
        Ok(())
    }

    pub(crate) fn set_start(&mut self, start_s: i64, now: Time) {
        self.faulty.jump((start_s - self.start_s) * SECOND_NS);
        self.start_s = start_s;
        self.publish(now);
    }

    /// Lets the monotonic clock begin again.
    pub(crate) fn reboot(&mut self, now: Time) {
        let monotonic_ns = self.exact(now).0;
        self.uptime_ns += BOOT_S * SECOND_NS + monotonic_ns % SECOND_NS - monotonic_ns;
        self.page.set(MONOTONIC_NS, 0);
        self.publish(now);
    }

    /// The wall time at which the monotonic clock has started.
    pub(crate) fn boot_s(&self) -> i64 {
        self.page.get(WALL_OFFSET_NS) / SECOND_NS
    }

    /// Returns the monotonic time and the offset of the wall clock, without the readings.
    fn exact(&self, now: Time) -> (i64, i64) {
        let monotonic_ns = self.faulty.monotonic(now).as_nanos() as i64 + self.uptime_ns;
        (monotonic_ns, self.faulty.wall(now).as_nanos() as i64 - monotonic_ns)
    }

    /// Shows this time to the programs.
    pub(crate) fn publish(&self, now: Time) {
        let (monotonic_ns, wall_offset_ns) = self.exact(now);
        self.page.set(MONOTONIC_NS, self.page.get(MONOTONIC_NS).max(monotonic_ns));
        self.page.set(WALL_OFFSET_NS, wall_offset_ns);
    }

    /// Prepares the page for the thread with this ID, which runs next.
    pub(crate) fn hand_to(&self, tid: i32) {
        self.page.set(THREAD_ID, tid.into());
        self.page.set(READINGS_LEFT, vdso::READINGS_PER_CALL);
    }

    /// The promises for threads, which are in the same file.
    pub(crate) fn board(&self) -> Board<'_> {
        Board(&self.page)
    }

    /// The published time.
    pub(crate) fn shown_ns(&self, is_wall: bool) -> i64 {
        let offset_ns = if is_wall { self.page.get(WALL_OFFSET_NS) } else { 0 };
        self.page.get(MONOTONIC_NS).saturating_add(offset_ns)
    }

    /// Reads the clock for a program.
    pub(crate) fn read_ns(&self, is_wall: bool) -> i64 {
        self.page.set(MONOTONIC_NS, self.shown_ns(false).saturating_add(vdso::READING_NS));
        self.shown_ns(is_wall)
    }

    pub(crate) fn read_processor_ns(&mut self) -> i64 {
        self.processor_ns += PROCESSOR_READING_NS;
        self.processor_ns
    }

    pub(crate) fn after(&self, ns: i64) -> Deadline {
        Deadline { is_wall: false, ns: self.shown_ns(false).saturating_add(ns) }
    }

    pub(crate) fn left_ns(&self, deadline: Deadline) -> i64 {
        deadline.ns.saturating_sub(self.shown_ns(deadline.is_wall)).max(0)
    }

    /// Returns the true time at which the clock reaches a deadline. `None` if no run is that long.
    pub(crate) fn true_time(&self, deadline: Deadline, now: Time) -> Option<Time> {
        let (monotonic_ns, wall_offset_ns) = self.exact(now);
        let shown_ns = monotonic_ns + if deadline.is_wall { wall_offset_ns } else { 0 };
        let left_ns = deadline.ns.saturating_sub(shown_ns).max(1);
        let left = Duration::from_nanos(left_ns as u64);
        (left_ns < 365 * 86_400 * SECOND_NS).then(|| now + self.faulty.true_time(left))
    }
}
