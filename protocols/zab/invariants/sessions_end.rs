//! The session of a client that has crashed ends.

use super::server;
use super::transcript::{Transcript, reads_transcript};
use crate::zab::znodes::{Change, SessionId};
use crate::zab::{Epoch, Peer, Txn};
use splitbrain_core::{Cluster, Invariant, NodeId, SortedMap, Time, Violation};
use std::time::Duration;

/// The time for messages of a client that arrive after its end.
const ALLOWANCE: Duration = Duration::from_secs(5);

/// A leader closes a session that no client uses, within twice the session timeout plus five
/// seconds. Otherwise its ephemeral znodes would stay (*ZooKeeper*, §2.2). Each leader starts to
/// measure again, and the time in which it is paused does not count.
#[derive(Clone, Debug, Default)]
pub struct SessionsEnd {
    leaders: SortedMap<NodeId, Leader>,
    transcript: Transcript,
}

#[derive(Clone, Debug, Default)]
struct Leader {
    epoch: Epoch,
    /// The leader's clock at the latest check.
    checked_at: Time,
    /// How long each open session has had no client.
    unused: SortedMap<SessionId, Duration>,
}

impl Invariant<Peer> for SessionsEnd {
    fn property(&self) -> &'static str {
        "sessions-end"
    }

    reads_transcript!();

    fn observe(&mut self, cluster: Cluster<'_, Peer>, touched: NodeId) -> Result<(), Violation> {
        self.transcript.take();
        let Some(server) = server(&cluster, touched).filter(|server| server.is_leader()) else {
            return Ok(());
        };
        let (settings, now) = (server.member.settings, cluster.clock(touched));
        let leader = self.leaders.or_default(touched);
        if leader.epoch != server.accepted_epoch() {
            let epoch = server.accepted_epoch();
            *leader = Leader { epoch, checked_at: now, unused: SortedMap::new() };
        }
        let passed = now.since(leader.checked_at);
        if passed < settings.heartbeat() {
            return Ok(());
        }
        // A running leader has an event at each heartbeat.
        let passed = passed.min(2 * settings.heartbeat());
        let is_unused = |id: &&SessionId| {
            cluster.node(id.client).is_none() || self.transcript.session(id.client) != Some(**id)
        };
        // The commit of a proposed close can take long, but that is not the fault of the leader.
        let is_closing = |id: &SessionId| {
            server.history().after(server.delivered()).any(|(_, txn)| {
                matches!(&**txn, Txn::Znodes { session, change: Change::Close, .. } if session == id)
            })
        };
        let unused = server.tree().sessions().keys().filter(is_unused).filter(|id| !is_closing(id));
        let time =
            |session| leader.unused.get(session).map_or(Duration::ZERO, |time| *time + passed);
        leader.unused = unused.map(|session| (*session, time(session))).collect();
        leader.checked_at = now;
        let limit = 2 * Duration::from_millis(settings.session_ms) + ALLOWANCE;
        let Some((session, time)) = leader.unused.iter().find(|(_, time)| **time > limit) else {
            return Ok(());
        };
        let what = format!(
            "{touched} has not closed session {session}, although it has had no client for {}ms",
            time.as_millis()
        );
        self.violated(what)
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::{ClientState, State, observe_at};
    use super::*;

    #[test]
    fn an_open_session_without_a_client_is_a_violation() {
        // The leader has forgotten the session, but the replicated tree has it.
        let leader = State::new().leader(1).connected().delivered();
        let lasts = |client: &State, step_ms: u64| {
            let mut invariant = SessionsEnd::default();
            (0..=12_000 / step_ms).try_for_each(|nth| {
                observe_at(&mut invariant, &[&leader, client], Time::from_millis(nth * step_ms))
            })
        };
        assert_eq!(lasts(&ClientState::new(1).into(), 100), Ok(()));
        assert_eq!(lasts(&State::down(), 3_000), Ok(()), "the leader is paused");
        let violation = lasts(&State::down(), 100).unwrap_err();
        assert!(violation.what.ends_with("has had no client for 9100ms"), "{violation}");
    }
}
