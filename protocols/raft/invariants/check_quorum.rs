//! A leader steps down if no quorum answers it (dissertation §6.2).

use super::observations::Changes;
use super::{Peer, server};
use splitbrain_core::{Cluster, Invariant, NodeId, Violation};

/// A leader that no quorum answers must step down after an election timeout (dissertation §6.2).
/// Otherwise its clients would wait for answers that never come, and followers that still hear from
/// it would not elect another leader. The timeout runs by the leader's own clock, which may be slow
/// or paused. So this invariant does not measure time. It counts rounds: in each, the leader sends
/// a heartbeat to all followers.
#[derive(Clone, Copy, Debug, Default)]
pub struct CheckQuorum;

/// Maximum number of unanswered rounds in addition to `election_ms_max / heartbeat_ms` regular
/// ones: one for a read, one for removed members, one for the election, and one because the leader
/// notices the end of the timeout only at its next heartbeat.
const OTHER_ROUNDS: u64 = 4;

impl CheckQuorum {
    /// This invariant can fail only after an event that has changed one of these parts.
    pub(super) const READS: Changes = Changes::ROUNDS;
}

impl Invariant<Peer> for CheckQuorum {
    fn property(&self) -> &'static str {
        "check-quorum"
    }

    #[inline]
    fn observe(&mut self, cluster: Cluster<'_, Peer>, touched: NodeId) -> Result<(), Violation> {
        let Some(server) = server(&cluster, touched) else {
            return Ok(());
        };
        let settings = server.settings();
        let rounds = server.unanswered_rounds();
        let most = settings.election_ms_max / settings.heartbeat_ms + OTHER_ROUNDS;
        if !settings.check_quorum || rounds <= most {
            return Ok(());
        }
        self.violated(format!(
            "{touched} still leads term {}, although no quorum answered its last {rounds} rounds",
            server.term()
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::{State, observe_all};
    use super::*;

    #[test]
    fn too_many_unanswered_rounds_are_a_violation() {
        let unanswered = |rounds| State::leader(2).voters(3).rounds(rounds);
        let observe = |state| observe_all(&mut CheckQuorum, &[state, State::follower(2)]);
        assert_eq!(observe(unanswered(10)), Ok(()));
        let violation = observe(unanswered(11)).unwrap_err();
        assert_eq!(
            violation.to_string(),
            "check-quorum: n1 still leads term 2, although no quorum answered its last 11 rounds"
        );
        assert_eq!(observe(unanswered(11).becomes_follower()), Ok(()));
        let mut unchecked = unanswered(11);
        unchecked.server().settings.check_quorum = false;
        assert_eq!(observe(unchecked), Ok(()));
    }
}
