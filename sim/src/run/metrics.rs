//! Latency and success of client operations over virtual time.

use crate::span::Span;
use std::collections::BTreeMap;
use std::time::Duration;

/// The number of slots into which the safety phase, the part of a run with faults, is divided.
const SLOTS: usize = 60;

/// How fast and how often client operations succeed, over the virtual time of the safety phase.
///
/// The metrics of several runs can be added up. The result does not depend on their order.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OperationMetrics {
    slot_ns: u64,
    slots: Vec<MetricsSlot>,
}

/// The operations in a short part of the virtual time.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MetricsSlot {
    /// The latency of the successful operations that started in this slot.
    pub latency: Histogram,
    /// The number of operations that were in progress in this slot. Operations that are still open
    /// when a run ends do not count.
    pub in_progress: u64,
    /// The number of these operations that succeeded, in this slot or later.
    pub succeeded: u64,
}

impl OperationMetrics {
    /// Adds the operations of a history that have ended.
    pub(crate) fn add_history<Op, Ret>(&mut self, history: &splitbrain_history::History<Op, Ret>) {
        for operation in history.operations().unwrap_or_default() {
            let is_ok = matches!(operation.outcome, splitbrain_history::Outcome::Ok(_));
            if let Some(completed) = operation.completed {
                self.add(operation.invoked.time_ns, completed.time_ns, is_ok);
            }
        }
    }

    /// Metrics without operations, for runs with a safety phase of this duration.
    pub fn new(duration: Span) -> OperationMetrics {
        let duration_ns = u64::try_from(duration.0.as_nanos()).unwrap_or(u64::MAX);
        OperationMetrics {
            slot_ns: duration_ns.div_ceil(SLOTS as u64).max(1),
            slots: vec![MetricsSlot::default(); SLOTS],
        }
    }

    /// Adds an operation that has ended. Operations that start after the safety phase are ignored.
    pub fn add(&mut self, invoked_ns: u64, completed_ns: u64, is_ok: bool) {
        let slot = |ns: u64| usize::try_from(ns / self.slot_ns.max(1)).unwrap_or(usize::MAX);
        let (first, last) = (slot(invoked_ns), slot(completed_ns));
        for slot in self.slots.iter_mut().take(last.saturating_add(1)).skip(first) {
            slot.in_progress += 1;
            slot.succeeded += u64::from(is_ok);
        }
        if let Some(slot) = self.slots.get_mut(first).filter(|_| is_ok) {
            slot.latency.add(completed_ns.saturating_sub(invoked_ns) / 1000);
        }
    }

    /// Adds the operations of other runs. Their safety phase must have the same duration.
    pub fn merge(&mut self, other: &OperationMetrics) {
        if self.slots.is_empty() {
            self.clone_from(other);
            return;
        }
        for (slot, other) in self.slots.iter_mut().zip(&other.slots) {
            slot.latency.merge(&other.latency);
            slot.in_progress += other.in_progress;
            slot.succeeded += other.succeeded;
        }
    }

    /// The duration of each slot.
    pub fn slot_duration(&self) -> Duration {
        Duration::from_nanos(self.slot_ns)
    }

    /// The slots, in the order of time.
    pub fn slots(&self) -> &[MetricsSlot] {
        &self.slots
    }

    /// The latency of all successful operations.
    pub fn latency(&self) -> Histogram {
        let mut all = Histogram::default();
        for slot in &self.slots {
            all.merge(&slot.latency);
        }
        all
    }
}

/// Counts latencies by size. A latency that it returns is at most one sixteenth too low.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Histogram {
    /// The number of latencies in each bucket. All buckets between a power of two and the next one
    /// have the same size.
    buckets: BTreeMap<u16, u64>,
}

/// The base-2 logarithm of the number of buckets between a power of two and the next one.
const BUCKET_BITS: u32 = 4;

impl Histogram {
    fn add(&mut self, us: u64) {
        // The first buckets contain a single number each. Later buckets are wider: for example, 992
        // to 1023 us share a bucket.
        let shift = us.checked_ilog2().unwrap_or(0).saturating_sub(BUCKET_BITS);
        let bucket = (u64::from(shift) << BUCKET_BITS) + (us >> shift);
        *self.buckets.entry(bucket as u16).or_default() += 1;
    }

    fn merge(&mut self, other: &Histogram) {
        for (bucket, count) in &other.buckets {
            *self.buckets.entry(*bucket).or_default() += count;
        }
    }

    /// The number of latencies.
    pub fn count(&self) -> u64 {
        self.buckets.values().sum()
    }

    /// Returns the latency in microseconds that this many per cent of all latencies do not exceed.
    /// 100 returns the longest one. Returns `None` if there are no latencies.
    pub fn percentile_us(&self, per_cent: u64) -> Option<u64> {
        let rank = (self.count() * per_cent).div_ceil(100).max(1);
        let mut seen = 0;
        let (bucket, _) = self.buckets.iter().find(|(_, count)| {
            seen += **count;
            seen >= rank
        })?;
        let bucket = u64::from(*bucket);
        let shift = (bucket >> BUCKET_BITS).saturating_sub(1);
        Some((bucket - (shift << BUCKET_BITS)) << shift)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn percentiles_have_a_small_error() {
        let mut histogram = Histogram::default();
        assert_eq!(histogram.percentile_us(50), None);
        for us in 0..=100_000 {
            histogram.add(us);
        }
        for (per_cent, exact) in [(0, 0), (1, 1_000), (50, 50_000), (99, 99_000), (100, 100_000)] {
            let found = histogram.percentile_us(per_cent).unwrap();
            assert!(found <= exact && exact - found <= exact / 16, "{per_cent}: {found}");
        }
        let mut small = Histogram::default();
        for us in [u64::MAX, 31, 32, 33, 3] {
            small.add(us);
        }
        let found = [1, 21, 41, 61, 100].map(|per_cent| small.percentile_us(per_cent).unwrap());
        assert_eq!(found, [3, 31, 32, 32, 31 << 59]);
    }

    #[test]
    fn an_operation_counts_while_it_is_in_progress() {
        let seconds = |s: u64| s * 1_000_000_000;
        let mut metrics = OperationMetrics::new(Span::from_secs(60));
        assert_eq!(metrics.slot_duration(), Duration::from_secs(1));
        metrics.add(seconds(1), seconds(3), true);
        metrics.add(seconds(2), seconds(90), false);
        metrics.add(seconds(61), seconds(62), true);
        let counts = |slot: usize| {
            let MetricsSlot { latency, in_progress, succeeded } = &metrics.slots()[slot];
            (latency.count(), *in_progress, *succeeded)
        };
        assert_eq!(
            [0, 1, 2, 3, 4, 59].map(counts),
            [(0, 0, 0), (1, 1, 1), (0, 2, 1), (0, 2, 1), (0, 1, 0), (0, 1, 0)]
        );
        let mut twice = OperationMetrics::default();
        twice.merge(&metrics);
        twice.merge(&metrics);
        assert_eq!(twice.latency().count(), 2);
        assert_eq!(twice.slots()[2].in_progress, 4);
    }
}
