//! Invariant `place-freed`: a client that has given up leaves the queue, and its lease ends.

use super::super::{LockWaiter, Peer};
use super::places::Places;
use crate::kv::LeaseId;
use crate::service::invariants::keeps_record;
use splitbrain_core::{Cluster, Effect, Invariant, NodeId, Time, Violation};

/// A client renews only the leases of the locks that it holds or waits for. A wait that has failed
/// does not count. By `lease-ends`, every other lease ends, and its key leaves the queue. Otherwise
/// the key would reach the head of the queue and block the lock forever.
#[derive(Clone, Copy, Debug)]
pub struct PlaceFreed;

/// [`PlaceFreed`] asks the client which locks it holds or waits for. This invariant also applies
/// the rule to the locks that follow from the client's operations and answers.
#[derive(Debug, Default)]
pub(super) struct PlaceFreedAsAnswered {
    places: Places,
}

/// `held` contains the leases of the client, and until when it relies on each.
fn check(
    client: NodeId,
    clock: Time,
    mut held: impl Iterator<Item = (LeaseId, Time)>,
    is_needed: impl Fn(LeaseId) -> bool,
) -> Result<(), String> {
    match held.find(|(lease, until)| *until > clock && !is_needed(*lease)) {
        Some((lease, _)) => Err(format!(
            "{client} has given up its place in a queue, but still renews its lease {lease}"
        )),
        None => Ok(()),
    }
}

impl Invariant<Peer> for PlaceFreed {
    fn property(&self) -> &'static str {
        "place-freed"
    }

    fn observe(&mut self, cluster: Cluster<'_, Peer>, touched: NodeId) -> Result<(), Violation> {
        let Some(client) = cluster.node(touched).and_then(Peer::client) else {
            return Ok(());
        };
        let is_needed = |lease| {
            client.waiter().map(LockWaiter::lease) == Some(lease)
                || client.held_locks().values().any(|held| held.lease == lease)
        };
        let checked = check(touched, client.clock(), client.service_client().held(), is_needed);
        checked.or_else(|what| self.violated(what))
    }
}

impl Invariant<Peer> for PlaceFreedAsAnswered {
    fn property(&self) -> &'static str {
        PlaceFreed.property()
    }

    keeps_record!(inputs: places);

    fn on_effects(
        &mut self,
        cluster: Cluster<'_, Peer>,
        node: NodeId,
        effects: &[Effect<Peer>],
    ) -> Result<(), Violation> {
        self.places.on_effects(cluster, node, effects);
        let Some(client) = cluster.node(node).and_then(Peer::client) else { return Ok(()) };
        let places = || self.places.held(node).chain(self.places.awaited(node));
        let is_needed = |lease| places().any(|(_, place)| place.lease == Some(lease));
        let checked = check(node, cluster.clock(node), client.service_client().held(), is_needed);
        checked.or_else(|what| self.violated(what))
    }

    fn observe(&mut self, cluster: Cluster<'_, Peer>, touched: NodeId) -> Result<(), Violation> {
        PlaceFreed.observe(cluster, touched)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_valid_lease_without_a_purpose_is_a_violation() {
        let checked = |clock, is_needed| {
            let held = [(LeaseId::new(7).unwrap(), Time::from_secs(2))].into_iter();
            check(NodeId::from_index(3), Time::from_secs(clock), held, |_| is_needed)
        };
        assert_eq!((checked(1, true), checked(2, false)), (Ok(()), Ok(())));
        assert_eq!(
            checked(1, false).unwrap_err(),
            "n4 has given up its place in a queue, but still renews its lease l7"
        );
    }
}
