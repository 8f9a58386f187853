//! The clocks of nodes, as an invariant can observe them.

use super::super::Settings;
use splitbrain_core::{NodeId, NodeMap, Time, nanos};
use std::time::Duration;

/// The latest reading of each node's clock. An invariant sees only the time that a clock showed at
/// the node's latest event. The maximum drift limits what it shows at other times. The *true time*
/// is that of the simulation, which has no drift.
#[derive(Debug)]
pub(crate) struct ObservedClocks {
    drift_ppm_max: u64,
    readings: NodeMap<ClockReading>,
}

/// A reading of a clock.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ClockReading {
    shown: Time,
    /// The true time at which the clock was first seen to show this time.
    seen_at: Time,
    drift_ppm_max: u64,
}

impl ObservedClocks {
    /// Creates an instance without readings. The maximum clock drift comes from the settings.
    pub(crate) fn new(settings: &Settings) -> ObservedClocks {
        let drift_ppm_max = settings.raft.clock_drift_ppm_max;
        ObservedClocks { drift_ppm_max, readings: NodeMap::new() }
    }

    /// Records that the clock of a node shows `shown` at the true time `now`. `shown` is the time
    /// at the latest event that the node has handled. Other events, like a resume after a pause, do
    /// not change it, so the reading stays the same.
    #[inline]
    pub(crate) fn read(&mut self, node: NodeId, shown: Time, now: Time) -> ClockReading {
        let new = ClockReading { shown, seen_at: now, drift_ppm_max: self.drift_ppm_max };
        let reading = self.readings.or_insert(node, new);
        if reading.shown != shown {
            *reading = new;
        }
        *reading
    }
}

impl ClockReading {
    /// Returns the earliest true time at which the clock can show `later`: it may run as fast as
    /// allowed.
    pub(crate) fn earliest(self, later: Time) -> Time {
        self.seen_at
            + true_time(later.since(self.shown), 1_000_000_u64.saturating_add(self.drift_ppm_max))
    }

    /// Returns the earliest true time at which the clock can have shown `before`: it may have run
    /// as slowly as allowed. `None` if it may have shown it at any time since the start.
    pub(crate) fn earliest_before(self, before: Time) -> Option<Time> {
        let slowest = 1_000_000_u64.saturating_sub(self.drift_ppm_max).max(1);
        let longest = true_time(self.shown.since(before), slowest);
        let ago = nanos(longest + Duration::from_nanos(1));
        self.seen_at.as_nanos().checked_sub(ago).map(Time::from_nanos)
    }
}

/// Returns the true time that passes while a clock advances by `shown`. In each true second, the
/// clock advances by `micros_per_second`.
fn true_time(shown: Duration, micros_per_second: u64) -> Duration {
    // This fits for up to five hours, and avoids a slow division of 128 bits.
    if let Some(product) = nanos(shown).checked_mul(1_000_000) {
        return Duration::from_nanos(product / micros_per_second);
    }
    let true_time = u128::from(nanos(shown)) * 1_000_000 / u128::from(micros_per_second);
    Duration::from_nanos(u64::try_from(true_time).unwrap_or(u64::MAX))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pause_does_not_extend_the_time_until_a_clock_shows_a_time() {
        let (node, at) = (NodeId::from_index(3), Time::from_millis);
        let mut clocks = ObservedClocks::new(&Settings::default());
        let until = clocks.read(node, at(400), at(5_000)).earliest(at(1_400));
        assert!(until > at(5_900) && until <= at(6_000), "{until}");
        // The node was paused and has only been resumed: its clock reading is three seconds old.
        assert_eq!(clocks.read(node, at(400), at(8_000)).earliest(at(1_400)), until);
        let later = clocks.read(node, at(1_000), at(8_000)).earliest(at(1_400));
        assert!(later > at(8_300) && later <= at(8_400), "{later}");
    }
}
