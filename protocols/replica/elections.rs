//! The times of elections and leases, for protocols that elect a leader after a random timeout.

use super::{ConfigError, check_max};
use splitbrain_core::Rng;
use std::time::Duration;

/// The maximum of `clock_drift_ppm_max`. With more drift, leases would be too short to be useful.
pub(crate) const DRIFT_PPM_MAX: u64 = 900_000;

/// The settings that determine election timeouts and leases.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Elections {
    pub(crate) election_ms_min: u64,
    pub(crate) election_ms_max: u64,
    pub(crate) clock_drift_ppm_max: u64,
}

impl Elections {
    /// Checks that the times fit together. None of them may be zero.
    pub(crate) fn validate(&self, heartbeat_ms: u64) -> Result<(), ConfigError> {
        let (min, max) = (self.election_ms_min, self.election_ms_max);
        check_max("election_ms_min", min, max, "election_ms_max", "")?;
        let reason = "followers start elections although the leader is healthy";
        check_max("heartbeat_ms", heartbeat_ms, min - 1, "election_ms_min - 1", reason)
    }

    /// A random election timeout.
    pub(crate) fn timeout(&self, rng: &mut Rng) -> Duration {
        rng.duration(
            Duration::from_millis(self.election_ms_min)
                ..=Duration::from_millis(self.election_ms_max),
        )
    }

    /// A time in which a healthy cluster elects a leader, except in one of a billion cases. `delay`
    /// is the mean time that a request for a vote needs.
    ///
    /// In the worst case, two servers need each other's votes. They split the votes if their
    /// timeouts expire within `delay` of each other (dissertation §9.2).
    #[cfg(feature = "harness")]
    pub(crate) fn limit(&self, delay: Duration) -> Duration {
        let spread = Duration::from_millis(self.election_ms_max - self.election_ms_min);
        // Even without a spread, the random delays of messages separate the servers in the end.
        let split = (2.0 * delay.as_secs_f64() / spread.as_secs_f64()).min(0.9);
        let all_split = std::iter::successors(Some(1.0), |chance| Some(chance * split));
        let splits = all_split.take_while(|chance| *chance > 1e-9).count() as u64;
        // One more timeout passes before the servers miss the former leader.
        Duration::from_millis((splits + 1) * self.election_ms_max)
    }

    /// After a follower has heard from a leader, it does not vote for another candidate during this
    /// time. The follower measures this time by its own clock.
    pub(crate) fn vote_refusal_time(&self) -> Duration {
        Duration::from_millis(self.election_ms_min)
    }

    /// The duration of a lease, by the leader's clock. It starts when the leader sends a message
    /// that a quorum then answers (dissertation §6.4.1).
    ///
    /// Followers refuse other candidates for `election_ms_min` by their own clocks. A fast clock
    /// makes that time shorter than it should be, and a slow clock of the leader makes the lease
    /// longer. So the lease is shorter than that time by the maximum drift of both clocks.
    pub(crate) fn lease(&self) -> Duration {
        bug!(ReadLeaseIgnoresDrift => return self.vote_refusal_time());
        let nanos = u128::from(self.election_ms_min) * 1_000_000;
        let (slow, fast) =
            (1_000_000 - self.clock_drift_ppm_max, 1_000_000 + self.clock_drift_ppm_max);
        Duration::from_nanos((nanos * u128::from(slow) / u128::from(fast)) as u64)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lease_ends_before_followers_vote_despite_clock_drift() {
        let exact =
            Elections { election_ms_min: 150, election_ms_max: 300, clock_drift_ppm_max: 0 };
        assert_eq!(exact.lease(), exact.vote_refusal_time());
        // After 150 ms by a clock that is 10 % fast, 136.36 ms have passed. A clock that is 10 %
        // slow then shows 122.72 ms.
        let drifting = Elections { clock_drift_ppm_max: 100_000, ..exact };
        assert_eq!(drifting.lease().as_micros(), 122_727);
    }
}
