//! Invariant `place-assured`: a client believes that it holds a lock only while its lease is valid.

use super::super::{Message, Peer};
use crate::kv::Key;
use splitbrain_core::{Cluster, Effect, Invariant, NodeId, Time, Violation};

/// After each event of a client, every lock that it believes it holds has a lease that is valid by
/// the client's clock. (In etcd #11456, `Lock` returned after the wait although the lease had
/// expired.) A client accesses the resource only with the token of such a lock.
#[derive(Clone, Copy, Debug)]
pub struct PlaceAssured;

fn check(
    prefix: &Key,
    assured_until: Option<Time>,
    clock: Time,
    client: NodeId,
) -> Result<(), String> {
    match assured_until {
        Some(until) if until > clock => Ok(()),
        Some(_) => Err(format!(
            "{client} believes that it holds {prefix}, but the lease has expired by its own clock"
        )),
        None => {
            Err(format!("{client} believes that it holds {prefix}, but it has no lease for it"))
        }
    }
}

impl Invariant<Peer> for PlaceAssured {
    fn property(&self) -> &'static str {
        "place-assured"
    }

    fn reads_traffic(&self) -> bool {
        true
    }

    fn on_effects(
        &mut self,
        cluster: Cluster<'_, Peer>,
        node: NodeId,
        effects: &[Effect<Peer>],
    ) -> Result<(), Violation> {
        let Some(client) = cluster.node(node).and_then(Peer::client) else { return Ok(()) };
        for (prefix, held) in client.held_locks() {
            let until = client.service_client().assured_until(held.lease);
            // The client's own record of the time is old if it has not looked at its clock.
            check(prefix, until, cluster.clock(node), node).or_else(|what| self.violated(what))?;
        }
        for effect in effects {
            if let Effect::Send { message: Message::Access(access), .. } = effect
                && !client.held_locks().values().any(|held| held.token == access.token)
            {
                let (lock, token) = (&access.lock, access.token);
                return self.violated(format!(
                    "{node} accesses the resource under {lock} with token {token}, which it does not hold"
                ));
            }
        }
        Ok(())
    }

    fn observe(&mut self, _: Cluster<'_, Peer>, _: NodeId) -> Result<(), Violation> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lock_without_a_valid_lease_is_a_violation() {
        let client = NodeId::from_index(3);
        let checked = |until: Option<u64>| {
            let until = until.map(Time::from_millis);
            check(&"lock/a/".into(), until, Time::from_millis(500), client)
        };
        assert_eq!(checked(Some(501)), Ok(()));
        assert!(checked(Some(500)).unwrap_err().contains("has expired"));
        assert!(checked(None).unwrap_err().contains("has no lease"));
    }
}
