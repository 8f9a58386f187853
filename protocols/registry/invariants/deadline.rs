//! Invariant `deadline-kept`: no call waits beyond its deadline.

use super::super::{Peer, Settings};
use super::calls::{Calls, Cause};
use crate::service::invariants::keeps_record;
use splitbrain_core::{Cluster, Effect, Invariant, NodeId, Time, Violation};

/// Each attempt, and each delay before a retry, ends by the call's deadline. The origin of the call
/// stops waiting at the deadline, so later work would be useless (gRPC: callers set one deadline
/// per call, not a timeout per attempt).
#[derive(Debug, Default)]
pub struct DeadlineKept;

impl DeadlineKept {
    fn check(waits: impl Iterator<Item = (Time, Time)>) -> Result<(), String> {
        for (until, deadline) in waits {
            if until > deadline {
                return Err(format!("a call waits until {until}, but its deadline is {deadline}"));
            }
        }
        Ok(())
    }
}

impl Invariant<Peer> for DeadlineKept {
    fn property(&self) -> &'static str {
        "deadline-kept"
    }

    fn observe(&mut self, cluster: Cluster<'_, Peer>, touched: NodeId) -> Result<(), Violation> {
        match cluster.node(touched).and_then(Peer::engine) {
            Some(engine) => {
                let checked = DeadlineKept::check(engine.waits());
                checked.or_else(|what| self.violated(format!("at {touched}, {what}")))
            }
            None => Ok(()),
        }
    }
}

/// [`DeadlineKept`] asks the caller for the deadlines. This invariant also computes them from the
/// arrival of each call. The caller's timer must expire by then, and must end the call.
#[derive(Debug)]
pub(super) struct DeadlineKeptFromArrival {
    calls: Calls,
}

impl DeadlineKeptFromArrival {
    pub(super) fn new(settings: &Settings) -> DeadlineKeptFromArrival {
        DeadlineKeptFromArrival { calls: Calls::new(settings) }
    }
}

impl Invariant<Peer> for DeadlineKeptFromArrival {
    fn property(&self) -> &'static str {
        DeadlineKept.property()
    }

    keeps_record!(inputs: calls);

    fn on_effects(
        &mut self,
        cluster: Cluster<'_, Peer>,
        node: NodeId,
        effects: &[Effect<Peer>],
    ) -> Result<(), Violation> {
        let Some((caller, now)) = self.calls.on_effects(cluster, node, effects) else {
            return Ok(());
        };
        let Some(deadline) = caller.next_deadline() else { return Ok(()) };
        // A caller that was paused or is slow may handle other events before its timer.
        let limit = if caller.cause == Cause::Timer { deadline } else { deadline.max(now) };
        let checked = match caller.timer_at {
            Some(until) if until <= limit => Ok(()),
            Some(until) => DeadlineKept::check([(until, deadline)].into_iter()),
            None => Err(format!("a call waits without a timer, but its deadline is {deadline}")),
        };
        checked.or_else(|what| self.violated(format!("at {node}, {what}")))
    }

    fn observe(&mut self, cluster: Cluster<'_, Peer>, touched: NodeId) -> Result<(), Violation> {
        DeadlineKept.observe(cluster, touched)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wait_beyond_the_deadline_is_a_violation() {
        let check = |until, deadline| {
            let at = Time::from_millis;
            DeadlineKept::check([(at(1), at(9)), (at(until), at(deadline))].into_iter())
        };
        assert_eq!(check(300, 300), Ok(()));
        assert_eq!(
            check(301, 300).unwrap_err(),
            "a call waits until 0.301s, but its deadline is 0.300s"
        );
    }
}
