//! A lease excludes other leaders (dissertation §6.4.1).

use super::Peer;
use super::observations::{Changes, Observations};
use crate::raft::{Role, Term};
use splitbrain_core::{Cluster, Invariant, NodeId, Violation};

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
}

impl LeaseExclusivity {
    /// This invariant can fail only after an event that has changed one of these parts.
    pub(super) const READS: Changes = Changes::READ_COUNTS.or(Changes::ROLE);
}

impl Invariant<Peer> for LeaseExclusivity {
    fn property(&self) -> &'static str {
        "lease-exclusivity"
    }

    fn observe(&mut self, cluster: Cluster<'_, Peer>, touched: NodeId) -> Result<(), Violation> {
        let Some((server, before)) =
            self.observations.changed_server(Self::READS, &cluster, touched)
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
        match self.elected {
            Some((latest, other)) if before.lease_reads < server.lease_reads() && latest > term => {
                self.violated(format!(
                    "{touched} answered a read under its lease in term {term}, after {other} had \
                     been elected leader of term {latest}"
                ))
            }
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::{State, observe_all};
    use super::*;
    use crate::raft::{Reads, server};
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
        let reading = |reads| {
            let mut state = State::leader(2);
            state.server().lease_reads = reads;
            state
        };
        let follower = State::follower(2);
        for states in [
            [reading(0), follower.clone()],
            [reading(1), follower],
            // The earlier leader answered its read before the election, so this is allowed.
            [reading(1), State::leader(3)],
        ] {
            assert_eq!(observe_all(&mut invariant, &states), Ok(()));
        }
        let violation = observe_all(&mut invariant, &[reading(2), State::down()]).unwrap_err();
        assert_eq!(
            violation.to_string(),
            "lease-exclusivity: n1 answered a read under its lease in term 2, after n2 had been \
             elected leader of term 3"
        );
    }
}
