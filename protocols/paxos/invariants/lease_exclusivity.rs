//! While a leader has a lease, there is no other leader with a higher ballot.

use super::server;
use crate::paxos::{Peer, Server};
use splitbrain_core::{Cluster, Invariant, NodeId, NodeMap, Violation};

/// When a leader answers a read under its lease, no proposer with a higher ballot leads (*Paxos
/// Made Live*, §5.2). This relies on clocks that drift no more than the settings allow.
#[derive(Clone, Debug, Default)]
pub struct LeaseExclusivity {
    lease_reads: NodeMap<u64>,
}

impl Invariant<Peer> for LeaseExclusivity {
    fn property(&self) -> &'static str {
        "lease-exclusivity"
    }

    fn observe(&mut self, cluster: Cluster<'_, Peer>, touched: NodeId) -> Result<(), Violation> {
        let reads = server(&cluster, touched).map_or(0, Server::lease_reads);
        let before = self.lease_reads.insert(touched, reads).unwrap_or(0);
        let Some(leader) = server(&cluster, touched).filter(|_| reads > before) else {
            return Ok(());
        };
        let servers = cluster.nodes().filter_map(|(id, peer)| Some((id, peer.server()?)));
        let mut leaders = servers.filter(|(_, other)| other.is_leader());
        match leaders.find(|(_, other)| other.own_ballot() > leader.own_ballot()) {
            Some((other, _)) => self.violated(format!(
                "{touched} has answered a read under its lease, but {other} leads with a higher \
                 ballot"
            )),
            None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::{State, observe};
    use super::*;

    #[test]
    fn a_read_under_a_lease_beside_a_later_leader_is_a_violation() {
        let mut invariant = LeaseExclusivity::default();
        let (old, new) = (State::new().leader(1), State::new().leader(2));
        assert_eq!(observe(&mut invariant, &[&old, &new]), Ok(()));
        assert_eq!(observe(&mut invariant, &[&old, &new.clone().lease_reads(1)]), Ok(()));
        let violation = observe(&mut invariant, &[&old.lease_reads(1), &new]).unwrap_err();
        assert!(violation.what.contains("but n2 leads with a higher ballot"), "{violation}");
    }
}
