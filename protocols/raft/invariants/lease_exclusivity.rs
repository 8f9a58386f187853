//! A lease excludes other leaders (dissertation §6.4.1).

use super::observations::Observations;
use super::server_state::Changes;
use super::{Peer, server};
use crate::raft::{Reads, Role, Term};
use crate::replica::traffic::sent;
use crate::replica::{ReadStep, ServesReads};
use splitbrain_core::{Cluster, Effect, Input, Invariant, NodeId, Violation};

/// While a leader has a lease, no leader of a later term may be elected (dissertation §6.4.1).
/// Otherwise reads under the lease may lack writes that the later leader committed. This holds only
/// if the clocks drift no more than the settings allow.
///
/// The check runs at each election. It also runs whenever a leader answers a read under its lease,
/// because the lease may have started after the election of the later leader: the answers of the
/// quorum can arrive late.
#[derive(Debug, Default)]
pub struct LeaseExclusivity {
    pub(super) observations: Observations,
    /// The latest term with a leader, and that leader.
    pub(super) elected: Option<(Term, NodeId)>,
    /// The read that arrives in the current event. An answer in the same event relies on the lease.
    pub(super) arriving: Option<u64>,
}

impl LeaseExclusivity {
    /// This invariant can fail only after an event that has changed one of these parts.
    pub(super) const READS: Changes = Changes::ROLE;
}

impl Invariant<Peer> for LeaseExclusivity {
    fn property(&self) -> &'static str {
        "lease-exclusivity"
    }

    fn observe(&mut self, cluster: Cluster<'_, Peer>, touched: NodeId) -> Result<(), Violation> {
        let Some((server, _)) = self.observations.changed_server(Self::READS, &cluster, touched)
        else {
            return Ok(());
        };
        let term = server.term();
        if server.role() == Role::Leader && self.elected.is_none_or(|(latest, _)| latest < term) {
            self.elected = Some((term, touched));
            let earlier = cluster.nodes().filter_map(|(id, peer)| Some((id, peer.server()?)));
            for (id, leader) in earlier.filter(|(_, other)| other.term() < term) {
                if leader.has_lease(cluster.clock(id)) {
                    return self.violated(format!(
                        "{touched} was elected leader of term {term} while {id} had a lease in \
                         term {}",
                        leader.term()
                    ));
                }
            }
        }
        Ok(())
    }

    fn reads_traffic(&self) -> bool {
        true
    }

    #[inline]
    fn on_input(&mut self, _: Cluster<'_, Peer>, _: NodeId, input: Input<'_, Peer>) {
        if let Input::Message { message, .. } = input
            && let Some(ReadStep::Request(number)) = Peer::read_step(message)
        {
            self.arriving = Some(number);
        }
    }

    #[inline]
    fn on_effects(
        &mut self,
        cluster: Cluster<'_, Peer>,
        node: NodeId,
        effects: &[Effect<Peer>],
    ) -> Result<(), Violation> {
        if let Some(answer) = self.arriving.take().map(ReadStep::Answer)
            && let (Some(server), Some((latest, other))) = (server(&cluster, node), self.elected)
            && server.settings().reads == Reads::Lease
            && server.term() < latest
            && sent(effects).any(|(_, message)| Peer::read_step(message) == Some(answer))
        {
            return self.violated(format!(
                "{node} answered a read under its lease in term {}, after {other} had been elected \
                 leader of term {latest}",
                server.term()
            ));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::{State, observe_all, read};
    use super::*;
    use crate::raft::server;
    use splitbrain_core::Time;

    #[test]
    fn an_election_during_a_lease_is_a_violation() {
        let mut leader = State::leader(2).committed(1);
        leader.server().settings.reads = Reads::Lease;
        assert_eq!(
            observe_all(&mut LeaseExclusivity::default(), &[leader.clone(), State::leader(3)]),
            Ok(()),
            "no quorum has answered the leader"
        );
        if let server::State::Leader(leader) = &mut leader.server().state {
            let round = leader.rounds.start(Time::ZERO);
            leader.rounds.confirm(round);
        }
        let mut invariant = LeaseExclusivity::default();
        assert_eq!(observe_all(&mut invariant, &[leader.clone(), State::follower(3)]), Ok(()));
        let violation = observe_all(&mut invariant, &[leader, State::leader(3)]).unwrap_err();
        assert_eq!(
            violation.to_string(),
            "lease-exclusivity: n2 was elected leader of term 3 while n1 had a lease in term 2"
        );
    }

    #[test]
    fn a_lease_read_after_another_election_is_a_violation() {
        let mut invariant = LeaseExclusivity::default();
        // This leader does not count its reads, and does not believe that it has a lease.
        let mut leader = State::leader(2);
        leader.server().settings.reads = Reads::Lease;
        assert_eq!(read(&mut invariant, &leader), Ok(()));
        assert_eq!(observe_all(&mut invariant, &[leader.clone(), State::leader(3)]), Ok(()));
        assert_eq!(
            read(&mut invariant, &leader).unwrap_err(),
            "n1 answered a read under its lease in term 2, after n2 had been elected leader of term 3"
        );
    }
}
