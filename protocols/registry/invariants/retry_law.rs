//! Invariant `retry-law`: retries stay within the budget, and their delays are random.

use super::super::engine::{DRAWS_MAX, Tally};
use super::super::{Peer, Settings, Timer};
use super::calls::{Calls, Cause, answered_by, attempts_in};
use crate::discovery::retry::{BackoffSettings, Jitter, RetryBudgetSettings};
use crate::service::invariants::keeps_record;
use splitbrain_core::{Cluster, Effect, Invariant, NodeId, NodeMap, Time, Violation, nanos};
use std::time::Duration;

/// In any period, a caller makes no more retries than the budget allows for the length of the
/// period and for the calls in it. No delay is longer than the limit. The delays are spread, so
/// that calls that failed at the same time are not all repeated at the same time (Bronson et al.,
/// *Metastable Failures in Distributed Systems*, HotOS 2021).
///
/// With full jitter, each delay is drawn between zero and a bound. The probability that
/// [`DRAWS_MAX`] delays in a row all lie in the last tenth of their range is 1 in 10^32.
///
/// The caller's own [`Tally`] is exact, but may leave out a retry. So the budget and the limit of the
/// delays are also checked against the bounds that follow from the caller's messages and timers.
#[derive(Debug)]
pub struct RetryLaw {
    budget: RetryBudgetSettings,
    backoff: BackoffSettings,
    /// The lowest balance of each running node: by its tally, and by its messages.
    lowest: NodeMap<LowestBalance>,
    lowest_sent: NodeMap<LowestBalance>,
    calls: Calls,
}

/// What one incarnation of a caller has done between two times of its clock.
#[derive(Clone, Copy, Debug)]
struct Spending {
    began_at: Time,
    as_of: Time,
    requests: u64,
    retries: i128,
    /// So many later attempts may need no budget any more: one for each pending call.
    uncertain: u64,
}

/// The moment at which a node had the most saved retries.
///
/// The invariant tracks the retries minus the earned budget. This balance increases with each retry
/// and decreases with time and calls. So the difference between the present balance and the lowest
/// one tells how much of the saved budget was used since then.
#[derive(Clone, Copy, Debug)]
struct LowestBalance {
    /// When the node started. It distinguishes two incarnations.
    began_at: Time,
    balance: i128,
    at: Time,
}

/// The cost of one retry. The unit is so small that two amounts are whole numbers: the budget that
/// is earned in one nanosecond, and one hundredth of a retry.
const RETRY_COST: i128 = 100 * PERCENT;
/// The cost of one hundredth of a retry.
const PERCENT: i128 = 1_000_000_000;

impl RetryLaw {
    /// Creates the invariant. It uses the budget and the delays from the settings.
    pub fn new(settings: &Settings) -> RetryLaw {
        RetryLaw {
            budget: settings.budget,
            backoff: settings.backoff,
            lowest: NodeMap::new(),
            lowest_sent: NodeMap::new(),
            calls: Calls::new(settings),
        }
    }

    /// Checks the number of retries in a tally against the budget.
    fn check_budget(&mut self, node: NodeId, tally: &Tally) -> Result<(), String> {
        let Tally { began_at, as_of, requests, retries, .. } = *tally;
        let spending =
            Spending { began_at, as_of, requests, retries: retries.into(), uncertain: 0 };
        spending.check(self.budget, &mut self.lowest, node)
    }

    /// Checks the length and the spread of the delays.
    fn check_delays(&self, tally: &Tally) -> Result<(), String> {
        let cap = Duration::from_millis(self.backoff.cap_ms);
        if let Some((nth, wait)) = tally.draws.iter().find(|(_, wait)| *wait > cap) {
            return Err(format!("retry {nth} of a call waited {wait:?}: the limit is {cap:?}"));
        }
        let is_full = tally.draws.len() >= DRAWS_MAX && self.backoff.jitter == Jitter::Full;
        let is_late = |(nth, wait): &(u64, Duration)| *wait * 10 >= self.bound(*nth) * 9;
        if is_full && tally.draws.iter().all(is_late) {
            return Err(format!(
                "the last {DRAWS_MAX} retries all waited for almost the longest possible time: their delays are not random"
            ));
        }
        Ok(())
    }

    /// Returns the longest delay before the nth retry of a call.
    fn bound(&self, nth: u64) -> Duration {
        let doubled = u32::try_from(nth.saturating_sub(1)).ok();
        let factor = doubled.and_then(|times| 1_u64.checked_shl(times));
        let bound_ms = factor.and_then(|factor| self.backoff.base_ms.checked_mul(factor));
        Duration::from_millis(bound_ms.unwrap_or(u64::MAX).min(self.backoff.cap_ms))
    }
}

impl Spending {
    fn check(
        self,
        budget: RetryBudgetSettings,
        lowest: &mut NodeMap<LowestBalance>,
        node: NodeId,
    ) -> Result<(), String> {
        let RetryBudgetSettings { retry_percent, retries_per_second_min, retries_saved_max } =
            budget;
        let Spending { began_at, as_of, requests, retries, uncertain } = self;
        let elapsed = i128::from(nanos(as_of.since(began_at)));
        let earned = i128::from(requests) * i128::from(retry_percent) * PERCENT
            + elapsed * i128::from(retries_per_second_min) * 100;
        let balance = retries * RETRY_COST - earned;
        let new = LowestBalance { began_at, balance: 0, at: began_at };
        let lowest = lowest.or_insert(node, new);
        if lowest.began_at != began_at {
            *lowest = new;
        }
        let highest = balance + i128::from(uncertain) * RETRY_COST;
        if highest < lowest.balance {
            (lowest.balance, lowest.at) = (highest, as_of);
        }
        if balance - lowest.balance > i128::from(retries_saved_max) * RETRY_COST {
            return Err(format!(
                "{retries} retries for {requests} calls: since {}, the retries exceed the earned budget by {}, but at most \
                 {retries_saved_max} retries can have been saved before",
                lowest.at,
                (balance - lowest.balance + RETRY_COST - 1) / RETRY_COST
            ));
        }
        Ok(())
    }
}

impl Invariant<Peer> for RetryLaw {
    fn property(&self) -> &'static str {
        "retry-law"
    }

    keeps_record!(inputs: calls);

    fn on_effects(
        &mut self,
        cluster: Cluster<'_, Peer>,
        node: NodeId,
        effects: &[Effect<Peer>],
    ) -> Result<(), Violation> {
        let Some((caller, as_of)) = self.calls.on_effects(cluster, node, effects) else {
            return Ok(());
        };
        let spending = Spending {
            began_at: caller.started_at,
            as_of,
            requests: caller.begun,
            retries: i128::from(caller.sent) - i128::from(caller.begun),
            uncertain: caller.pending(),
        };
        let is_retried = caller.cause == Cause::Refusal
            && attempts_in(effects).next().is_none()
            && effects.iter().all(|effect| answered_by(effect).is_none());
        let cap = Duration::from_millis(self.backoff.cap_ms);
        let checked = spending.check(self.budget, &mut self.lowest_sent, node);
        let checked = checked.and_then(|()| match effects.last() {
            Some(Effect::SetTimer { timer: Timer::Calls, after }) if is_retried && *after > cap => {
                Err(format!("a retry waits {after:?}: the limit is {cap:?}"))
            }
            _ => Ok(()),
        });
        checked.or_else(|what| self.violated(format!("at {node}, {what}")))
    }

    fn observe(&mut self, cluster: Cluster<'_, Peer>, touched: NodeId) -> Result<(), Violation> {
        let Some(engine) = cluster.node(touched).and_then(Peer::engine) else {
            self.lowest.remove(&touched);
            return Ok(());
        };
        let tally = engine.tally();
        let checked = self.check_budget(touched, tally);
        let checked = checked.and_then(|()| self.check_delays(tally));
        checked.or_else(|what| self.violated(format!("at {touched}, {what}")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use splitbrain_core::Time;

    fn tally() -> Tally {
        Tally {
            began_at: Time::from_secs(1),
            as_of: Time::from_secs(3),
            requests: 50,
            // The budget: 100 saved retries, 10 for the calls, and 20 for the time.
            retries: 130,
            draws: [(1, Duration::from_millis(20))].into(),
        }
    }

    #[test]
    fn retries_beyond_the_budget_are_a_violation_at_any_time() {
        let node = NodeId::from_index(7);
        let mut law = RetryLaw::new(&Settings::default());
        assert_eq!(law.check_budget(node, &tally()), Ok(()));
        let mut more = tally();
        more.retries += 1;
        let error = law.check_budget(node, &more).unwrap_err();
        assert!(error.contains("131 retries for 50 calls"), "{error}");
        // If the budget were only checked over the whole time, hundreds of retries would be allowed
        // after a quiet minute. But immediately after this minute, a node may only use its saved
        // retries.
        let mut quiet = tally();
        quiet.as_of = Time::from_secs(63);
        assert_eq!(law.check_budget(node, &quiet), Ok(()));
        quiet.retries += 100;
        assert_eq!(law.check_budget(node, &quiet), Ok(()));
        quiet.retries += 1;
        let error = law.check_budget(node, &quiet).unwrap_err();
        assert!(error.contains("the retries exceed the earned budget by 101,"), "{error}");
        // A new incarnation has its own budget.
        quiet.began_at = Time::from_secs(62);
        quiet.retries = 120;
        assert_eq!(law.check_budget(node, &quiet), Ok(()));
    }

    #[test]
    fn delays_beyond_the_limit_or_always_near_it_are_violations() {
        let law = RetryLaw::new(&Settings::default());
        assert_eq!(law.check_delays(&tally()), Ok(()));
        let mut long = tally();
        long.draws.push_back((9, Duration::from_millis(501)));
        assert!(law.check_delays(&long).unwrap_err().contains("the limit is 500ms"));
        let mut same = tally();
        let waits = [20, 40, 80, 160];
        same.draws = (0..DRAWS_MAX as u64)
            .map(|nth| (nth % 4 + 1, Duration::from_millis(waits[nth as usize % 4])))
            .collect();
        let error = law.check_delays(&same).unwrap_err();
        assert!(error.contains("delays are not random"), "{error}");
        same.draws[7].1 = Duration::from_millis(50);
        assert_eq!(law.check_delays(&same), Ok(()));
    }
}
