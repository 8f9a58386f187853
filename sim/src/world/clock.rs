//! The monotonic clock and the wall clock of each node.

use splitbrain_core::{Clocks, NodeId, Time, nanos};
use std::ops::{Index, IndexMut};
use std::time::Duration;

const PPM: i128 = 1_000_000;

/// The clocks of a node. Only the simulator knows the true time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Clock {
    /// The sum of all drifts in parts per million. If it is positive, the monotonic clock runs too
    /// fast.
    drift_ppm: i64,
    /// The time that the monotonic clock showed at the true time `since`, when its speed last
    /// changed.
    shown: Time,
    since: Time,
    /// The difference between the wall clock and the monotonic clock in nanoseconds, without
    /// strobes.
    offset_ns: i64,
    /// The active strobes. Only the last one has an effect.
    strobes: Vec<Strobe>,
}

/// A fault that moves the wall clock by `by_ns` and back again, with one jump per `every_ns`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Strobe {
    /// The ID of the fault. Only the end of this fault removes the strobe.
    fault: u32,
    since: Time,
    by_ns: i64,
    every_ns: u64,
}

impl Default for Clock {
    fn default() -> Clock {
        Clock::new()
    }
}

impl Clock {
    /// A clock that shows the true time.
    pub fn new() -> Clock {
        Clock {
            drift_ppm: 0,
            shown: Time::ZERO,
            since: Time::ZERO,
            offset_ns: 0,
            strobes: Vec::new(),
        }
    }

    /// The time that the monotonic clock shows.
    pub fn monotonic(&self, now: Time) -> Time {
        // Most clocks do not drift, and a division of 128 bits is slow.
        if self.drift_ppm == 0 {
            let passed_ns = now.as_nanos().saturating_sub(self.since.as_nanos());
            return Time::from_nanos(self.shown.as_nanos().saturating_add(passed_ns));
        }
        let passed = i128::from(nanos(now.since(self.since))) * self.speed() / PPM;
        self.shown + Duration::from_nanos(u64::try_from(passed).unwrap_or(u64::MAX))
    }

    /// The time that the wall clock shows.
    pub fn wall(&self, now: Time) -> Time {
        let strobe_ns = self.strobes.last().map_or(0, |strobe| {
            // The clock jumps when the fault starts, and then back and forth.
            let jumps = nanos(now.since(strobe.since)) / strobe.every_ns.max(1);
            if jumps.is_multiple_of(2) { strobe.by_ns } else { 0 }
        });
        let offset_ns = self.offset_ns.saturating_add(strobe_ns);
        Time::from_nanos(self.monotonic(now).as_nanos().saturating_add_signed(offset_ns))
    }

    /// The speed of the monotonic clock, where `PPM` is the normal speed. The minimum is a tenth of
    /// that, so the clock never stops, even if several faults slow it down.
    fn speed(&self) -> i128 {
        (PPM + i128::from(self.drift_ppm)).max(PPM / 10)
    }

    /// Converts a duration on the monotonic clock to true time.
    pub fn true_time(&self, shown: Duration) -> Duration {
        if self.drift_ppm == 0 {
            return shown;
        }
        // Rounded up, so that no timer expires early on the clock of its node.
        let product = i128::from(nanos(shown)) * PPM;
        let speed = self.speed();
        let true_ns = (product + speed - 1) / speed;
        Duration::from_nanos(u64::try_from(true_ns).unwrap_or(u64::MAX))
    }

    /// Changes the speed of the monotonic clock by this many parts per million.
    pub fn drift(&mut self, by_ppm: i32, now: Time) {
        self.shown = self.monotonic(now);
        self.since = now;
        self.drift_ppm += i64::from(by_ppm);
    }

    /// Moves the wall clock by this many nanoseconds.
    pub fn jump(&mut self, by_ns: i64) {
        self.offset_ns = self.offset_ns.saturating_add(by_ns);
    }

    /// Makes the wall clock jump by `by_ns` and back again, with one jump per `every`.
    pub fn strobe(&mut self, fault: u32, by_ns: i64, every: Duration, now: Time) {
        self.strobes.push(Strobe { fault, since: now, by_ns, every_ns: nanos(every) });
    }

    /// Ends the strobe of this fault.
    pub fn end_strobe(&mut self, fault: u32) {
        self.strobes.retain(|strobe| strobe.fault != fault);
    }
}

/// The clocks of all nodes.
#[derive(Clone, Debug)]
pub(super) struct NodeClocks(Vec<Clock>);

impl NodeClocks {
    pub(super) fn new(nodes: usize) -> NodeClocks {
        NodeClocks(vec![Clock::new(); nodes])
    }

    pub(super) fn get(&self, node: NodeId) -> Option<&Clock> {
        self.0.get(node.index())
    }

    pub(super) fn get_mut(&mut self, node: NodeId) -> Option<&mut Clock> {
        self.0.get_mut(node.index())
    }

    pub(super) fn end_strobe(&mut self, fault: u32) {
        for clock in &mut self.0 {
            clock.end_strobe(fault);
        }
    }
}

impl Index<NodeId> for NodeClocks {
    type Output = Clock;

    fn index(&self, node: NodeId) -> &Clock {
        &self.0[node.index()]
    }
}

impl IndexMut<NodeId> for NodeClocks {
    fn index_mut(&mut self, node: NodeId) -> &mut Clock {
        &mut self.0[node.index()]
    }
}

impl Clocks for NodeClocks {
    fn monotonic(&self, node: NodeId, now: Time) -> Time {
        self.get(node).map_or(now, |clock| clock.monotonic(now))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ms(ms: u64) -> Time {
        Time::from_millis(ms)
    }

    #[test]
    fn drift_changes_the_speed_of_a_clock_without_a_jump() {
        let mut clock = Clock::new();
        assert_eq!(clock.monotonic(ms(1000)), ms(1000));
        clock.drift(100_000, ms(1000));
        assert_eq!(clock.monotonic(ms(1000)), ms(1000));
        assert_eq!(clock.monotonic(ms(2000)), ms(2100));
        clock.drift(-200_000, ms(2000));
        assert_eq!(clock.monotonic(ms(3000)), ms(3000));
        assert_eq!(clock.true_time(Duration::from_millis(90)), Duration::from_millis(100));
        clock.drift(100_000, ms(3000));
        assert_eq!(clock.wall(ms(9000)), ms(9000));
    }

    #[test]
    fn jumps_and_strobes_affect_only_the_wall_clock() {
        let mut clock = Clock::new();
        clock.jump(-500_000_000);
        assert_eq!(clock.wall(ms(2000)), ms(1500));
        assert_eq!(clock.wall(ms(100)), Time::ZERO, "no time is before the start");
        clock.strobe(7, 1_000_000_000, Duration::from_millis(10), ms(2000));
        let shown = [2000, 2009, 2010, 2020].map(|time| clock.wall(ms(time)));
        assert_eq!(shown, [2500, 2509, 1510, 2520].map(ms));
        clock.end_strobe(6);
        assert_eq!(clock.wall(ms(2000)), ms(2500));
        clock.end_strobe(7);
        clock.jump(500_000_000);
        assert_eq!(clock.wall(ms(2000)), ms(2000));
        assert_eq!(clock.monotonic(ms(2000)), ms(2000));
    }
}
