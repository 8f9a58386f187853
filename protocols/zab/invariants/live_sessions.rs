//! The leader does not close the session of a client that it hears from.

use super::server;
use crate::zab::server::Server;
use crate::zab::znodes::{Change, ClientConnection, SessionId};
use crate::zab::{Epoch, Peer, Txn, Zxid};
use splitbrain_core::{Cluster, Invariant, NodeId, SortedMap, Time, Violation};
use std::time::Duration;

/// The leader closes a session only if no message of its client has reached the leader for the
/// session timeout, neither directly nor through the client's server (*ZooKeeper*, §4.4).
///
/// A client sends pings to its server. Followers answer each ping of the leader with a report of
/// the clients that they have heard from. All reports of a session timeout can get lost, although
/// other messages arrive. So the invariant checks both ends separately: a follower must send the
/// report, and the leader must respect each report that arrives.
///
/// The invariant does not check the path between these ends. If a leader sends no pings, or a
/// report goes to the wrong node, the servers are in the same state as after lost messages. The
/// leader then closes the session of a live client without a violation.
#[derive(Clone, Debug, Default)]
pub struct LiveSessions {
    servers: SortedMap<NodeId, Seen>,
}

/// What a server has done since it started. Times are those of its own clock.
#[derive(Clone, Debug, Default)]
struct Seen {
    /// The latest ping of a leader that was checked.
    pinged_at: Option<Time>,
    /// While it leads: its epoch, when phase 3 began, and its last transaction that was checked.
    leads: Option<(Epoch, Time, Zxid)>,
    /// When it has last heard from each client while it led.
    heard_at: SortedMap<SessionId, Time>,
}

impl Seen {
    /// If the server has just received a ping: a session that is missing in its report.
    fn unreported(&mut self, server: &Server) -> Option<SessionId> {
        let reports = &server.reports;
        if std::mem::replace(&mut self.pinged_at, reports.pinged_at) == reports.pinged_at {
            return None;
        }
        let (pinged_at, heartbeat) = (reports.pinged_at?, server.member.settings.heartbeat());
        let clients = server.clients.values();
        let heard = clients.filter(|client| pinged_at.since(client.heard_at()) <= heartbeat);
        let mut sessions = heard.map(ClientConnection::session);
        sessions.find(|session| reports.named_at.get(session) != Some(&pinged_at))
    }

    /// Describes a new transaction of this leader that closes a session too early.
    fn early_close(&mut self, leader: &Server, now: Time) -> Option<String> {
        for client in leader.clients.values() {
            self.heard_at.insert(client.session(), client.heard_at());
        }
        let (epoch, last) = (leader.position().current_epoch, leader.history().last());
        let known = self.leads.filter(|(known, ..)| *known == epoch);
        let (_, since, checked) = known.unwrap_or((epoch, now, last));
        self.leads = Some((epoch, since, last));
        if checked == last {
            return None;
        }
        let timeout = Duration::from_millis(leader.member.settings.session_ms);
        let is_recent = |at: &Time| now.since(*at) < timeout;
        leader.history().after(checked).find_map(|(zxid, txn)| {
            let Txn::Znodes { session, change: Change::Close, .. } = &**txn else { return None };
            let reason = if is_recent(&since) {
                "it has led for less than the session timeout"
            } else if self.heard_at.get(session).is_some_and(is_recent) {
                "it has heard from the client within the session timeout"
            } else if leader.reports.named_at.get(session).is_some_and(is_recent) {
                "a follower has reported the client within the session timeout"
            } else {
                return None;
            };
            Some(format!("closes session {session} with transaction {zxid}, although {reason}"))
        })
    }
}

impl Invariant<Peer> for LiveSessions {
    fn property(&self) -> &'static str {
        "live-sessions"
    }

    fn observe(&mut self, cluster: Cluster<'_, Peer>, touched: NodeId) -> Result<(), Violation> {
        let Some(server) = server(&cluster, touched) else {
            self.servers.remove(&touched);
            return Ok(());
        };
        let seen = self.servers.or_default(touched);
        if let Some(session) = seen.unreported(server) {
            return self.violated(format!(
                "{touched} has heard from the client of session {session}, but has not reported it \
                 to the leader"
            ));
        }
        if !server.is_leader() {
            seen.leads = None;
            return Ok(());
        }
        match seen.early_close(server, cluster.clock(touched)) {
            Some(what) => self.violated(format!("{touched} {what}")),
            None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::{State, observe_at, session};
    use super::*;

    #[test]
    fn a_leader_may_close_a_session_only_after_a_timeout_without_news() {
        let timeout_ms = crate::zab::Settings::default().session_ms;
        let [early, late, end] = [1, 3, 4].map(|halves| Time::from_millis(halves * timeout_ms / 2));
        let leader = State::new().leader(1).connected().delivered();
        for (before, now, reason) in [
            (leader.clone(), early, Some("it has led for less")),
            (leader.clone().serving(1, late), end, Some("it has heard from the client")),
            (leader.clone().reported(1, late), end, Some("a follower has reported the client")),
            (leader.clone().serving(1, early).reported(1, early), end, None),
        ] {
            let mut invariant = LiveSessions::default();
            assert_eq!(observe_at(&mut invariant, &[&leader], Time::ZERO), Ok(()));
            let closed = before.change_tree(1, 2, &Change::Close);
            match (observe_at(&mut invariant, &[&closed], now), reason) {
                (Err(violation), Some(reason)) => {
                    assert!(violation.what.contains(reason), "{violation}");
                }
                (result, reason) => assert_eq!((result, reason), (Ok(()), None)),
            }
        }
    }

    #[test]
    fn a_follower_must_report_a_client_that_it_has_just_heard_from() {
        let [old, now] = [100, 1000].map(Time::from_millis);
        let check = |state: State| observe_at(&mut LiveSessions::default(), &[&state], now);
        let pinged = State::new().pinged(now);
        assert_eq!(check(pinged.clone().serving(1, old)), Ok(()));
        assert_eq!(check(pinged.clone().serving(1, now).reported(1, now)), Ok(()));
        let violation = check(pinged.serving(1, now).reported(1, old)).unwrap_err();
        assert!(violation.what.contains(&format!("session {}, but", session(1))), "{violation}");
    }
}
