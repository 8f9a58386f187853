//! The calls of a client take place in the order in which it made them.

use super::reference::{Deliveries, Delivery, Learning, Reference};
use super::{client, server};
use crate::zab::znodes::{Learnt, SessionId};
use crate::zab::{Peer, Zxid};
use splitbrain_core::{Cluster, Invariant, NodeId, NodeMap, SortedMap, Violation};

/// A client never sees an older state than before, even if it connects to another server. So a read
/// sees the earlier writes of the same client (*ZooKeeper*, §2.3). Each read returns the state
/// after a prefix of the transactions.
#[derive(Clone, Debug, Default)]
pub struct FifoClientOrder {
    reference: Reference,
    deliveries: Deliveries,
    learning: Learning,
    /// For each session, the number of the latest request that has changed something.
    changed: SortedMap<SessionId, u64>,
    /// The latest transaction that each client has seen in its session.
    seen: NodeMap<(SessionId, Zxid)>,
}

impl Invariant<Peer> for FifoClientOrder {
    fn property(&self) -> &'static str {
        "fifo-client-order"
    }

    fn observe(&mut self, cluster: Cluster<'_, Peer>, touched: NodeId) -> Result<(), Violation> {
        self.reference.read(&cluster, touched);
        if let Some(server) = server(&cluster, touched) {
            for delivery in self.deliveries.read(server).unwrap_or_default() {
                let Delivery { zxid, session, number, change } = delivery;
                if !change.has_effect() {
                    continue;
                }
                let known = self.changed.insert(session, number);
                if let Some(later) = known.filter(|known| *known > number) {
                    return self.violated(format!(
                        "transaction {zxid} `{change}` is request {number} of session {session}, and \
                         takes place after request {later}"
                    ));
                }
            }
        }
        let Some(client) = client(&cluster, touched) else {
            return Ok(());
        };
        let session = client.session();
        for learnt in self.learning.read(client) {
            let Learnt::Answer { call, zxid, answer, .. } = learnt else {
                continue;
            };
            let known = self.seen.insert(touched, (session, *zxid));
            if let Some((_, seen)) = known.filter(|known| known.0 == session && known.1 > *zxid) {
                return self.violated(format!(
                    "{touched} got an answer from the state after {zxid}, but it had already seen \
                     {seen}"
                ));
            }
            let state = self.reference.at(*zxid).filter(|_| call.is_read());
            let expected = state.map(|tree| tree.read(call));
            if let Some(expected) = expected.filter(|expected| expected != answer) {
                return self.violated(format!(
                    "{touched} got the answer `{answer}` to `{call:?}`, but in the state after \
                     {zxid} it is `{expected}`"
                ));
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::{ClientState, State, observe};
    use super::*;
    use crate::zab::znodes::{Answer, Call, Change};

    #[test]
    fn writes_in_another_order_are_a_violation() {
        let set =
            |data: &str, version| Change::SetData { path: "/".into(), data: data.into(), version };
        let server = |numbers: [u64; 2]| {
            let state = State::new().request(1, numbers[0], &set("a", 1));
            state.request(2, numbers[1], &set("b", 2)).delivered()
        };
        assert_eq!(observe(&mut FifoClientOrder::default(), &[&server([1, 2])]), Ok(()));
        let violation = observe(&mut FifoClientOrder::default(), &[&server([2, 1])]).unwrap_err();
        assert!(violation.what.ends_with("takes place after request 2"), "{violation}");
    }

    #[test]
    fn an_older_or_wrong_state_is_a_violation() {
        let server = State::new().set_root(1, 1, "a").set_root(1, 2, "b").delivered();
        let read = Call::GetData { path: "/".into(), watch: false };
        let answer = |data: &str, version| Answer::Data(Some((data.into(), version)));
        let client = ClientState::new(1).called(1, &read).called(2, &read);
        let mut invariant = FifoClientOrder::default();
        let newer = client.answered(1, 2, answer("b", 2));
        assert_eq!(observe(&mut invariant, &[&server, &newer.clone().into()]), Ok(()));
        let older = newer.clone().answered(2, 1, answer("a", 1));
        let violation = observe(&mut invariant, &[&server, &older.into()]).unwrap_err();
        assert!(violation.what.ends_with("it had already seen 1.2"), "{violation}");
        let mut invariant = FifoClientOrder::default();
        let wrong = newer.answered(2, 2, answer("a", 1));
        let violation = observe(&mut invariant, &[&server, &wrong.into()]).unwrap_err();
        assert!(violation.what.contains("in the state after 1.2 it is `b"), "{violation}");
    }
}
