//! Sessions, and the znodes that depend on them.

use super::reference::{Deliveries, Delivery, Reference, changes_znodes};
use super::server;
use super::transcript::{Step, Transcript, reads_transcript};
use crate::zab::znodes::{Action, Answer, Call, Change, Path, Refusal, SessionId};
use crate::zab::{Peer, Zxid};
use splitbrain_core::{Cluster, Invariant, NodeId, NodeMap, SortedMap, SortedSet, Violation};

/// A session changes nothing after it has ended, and is never opened again. Otherwise, a client
/// that has lost its lock could still write, or would not notice the loss.
#[derive(Clone, Debug, Default)]
pub struct Sessions {
    deliveries: Deliveries,
    closed: SortedSet<SessionId>,
}

impl Invariant<Peer> for Sessions {
    fn property(&self) -> &'static str {
        "sessions"
    }

    fn observe(&mut self, cluster: Cluster<'_, Peer>, touched: NodeId) -> Result<(), Violation> {
        let Some(server) = server(&cluster, touched).filter(|it| self.deliveries.has_new(it))
        else {
            return Ok(());
        };
        for delivery in self.deliveries.read(server).unwrap_or_default() {
            let Delivery { zxid, session, change, .. } = delivery;
            if change == Change::Close {
                self.closed.insert(session);
            } else if self.closed.contains(&session) {
                if let Change::Connect(_) = change {
                    return self.violated(format!(
                        "transaction {zxid} opens session {session}, which was closed before"
                    ));
                }
                if changes_znodes(&change) {
                    return self.violated(format!(
                        "transaction {zxid} `{change}` belongs to session {session}, which is closed"
                    ));
                }
            }
        }
        Ok(())
    }
}

/// An ephemeral znode exists until its session ends or a client deletes it, and no longer.
#[derive(Clone, Debug, Default)]
pub struct EphemeralNodes {
    reference: Reference,
    transcript: Transcript,
    checked: NodeMap<Zxid>,
}

impl Invariant<Peer> for EphemeralNodes {
    fn property(&self) -> &'static str {
        "ephemeral-nodes"
    }

    reads_transcript!();

    fn observe(&mut self, cluster: Cluster<'_, Peer>, touched: NodeId) -> Result<(), Violation> {
        self.reference.read(&cluster, touched, &self.transcript.take());
        let Some(server) = server(&cluster, touched) else {
            return Ok(());
        };
        let delivered = server.delivered();
        if self.checked.insert(touched, delivered) == Some(delivered) {
            return Ok(());
        }
        let Some(expected) = self.reference.at(delivered) else {
            return Ok(());
        };
        let znodes = server.tree().znodes().iter();
        let actual = znodes.filter_map(|(path, znode)| Some((path, znode.owner?)));
        if actual.clone().eq(expected.ephemerals()) {
            return Ok(());
        }
        let is_extra =
            |znode: &(&Path, SessionId)| !expected.ephemerals().any(|each| each == *znode);
        let is_missing = |znode: &(&Path, SessionId)| !actual.clone().any(|each| each == *znode);
        if let Some((path, owner)) = actual.clone().find(is_extra) {
            return self.violated(format!(
                "{touched} still has the ephemeral znode {path} of session {owner} after transaction \
                 {delivered}"
            ));
        }
        if let Some((path, owner)) = expected.ephemerals().find(is_missing) {
            return self.violated(format!(
                "{touched} has lost the ephemeral znode {path} after transaction {delivered}, although \
                 its session {owner} is open"
            ));
        }
        Ok(())
    }
}

/// The numbers of sequential znodes increase, so such a znode never exists already. Only the numbers
/// of the root's children are compared. Any other parent can be deleted and created again, and then
/// the numbers of its children start again.
#[derive(Clone, Debug, Default)]
pub struct SequentialNodes {
    transcript: Transcript,
    created: SortedMap<Zxid, u64>,
}

impl Invariant<Peer> for SequentialNodes {
    fn property(&self) -> &'static str {
        "sequential-nodes"
    }

    reads_transcript!();

    fn observe(&mut self, _: Cluster<'_, Peer>, touched: NodeId) -> Result<(), Violation> {
        for (_, step) in &self.transcript.take() {
            let Step::Answer { action: Action::Call(call), zxid, answer, .. } = step else {
                continue;
            };
            let Call::Create { path: prefix, sequential: true, .. } = call else {
                continue;
            };
            if *answer == Answer::Refused(Refusal::NodeExists) {
                return self.violated(format!(
                    "with transaction {zxid}, {touched} could not create {prefix}, as the servers had \
                     chosen the number of an existing znode"
                ));
            }
            let Answer::Created(path) = answer else {
                continue;
            };
            if prefix.rfind('/') != Some(0) {
                continue;
            }
            // The servers have appended ten digits to the requested path.
            let number = path[prefix.len()..].parse().unwrap_or(0);
            let earlier = self.created.range(..*zxid).next_back();
            let later = self.created.range(*zxid..).next();
            let is_wrong = earlier.is_some_and(|(_, earlier)| *earlier >= number)
                || later.is_some_and(|(_, later)| *later <= number);
            if is_wrong {
                return self.violated(format!(
                    "{path} was created with transaction {zxid}, but an earlier znode has the same \
                     or a higher number, or a later one has a lower number"
                ));
            }
            self.created.insert(*zxid, number);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::{ClientState, State, observe, session};
    use super::*;

    fn create(ephemeral: bool) -> Call {
        Call::Create { path: "/n-".into(), data: "".into(), ephemeral, sequential: true }
    }

    #[test]
    fn a_change_of_a_closed_session_is_a_violation() {
        let connect = Change::Connect(NodeId::from_index(0));
        let set = Change::SetData { path: "/".into(), data: "a".into(), version: 1 };
        let open = State::new().change_tree(1, 1, &connect).change_tree(1, 2, &set);
        assert_eq!(observe(&mut Sessions::default(), &[&open.clone().delivered()]), Ok(()));
        let closed = open.change_tree(1, 3, &Change::Close);
        for (change, expected) in [(&set, "belongs to session"), (&connect, "opens session")] {
            let state = closed.clone().change_tree(1, 4, change).delivered();
            let violation = observe(&mut Sessions::default(), &[&state]).unwrap_err();
            assert!(violation.what.starts_with("transaction 1.4"), "{violation}");
            assert!(violation.what.contains(expected), "{violation}");
        }
    }

    #[test]
    fn an_ephemeral_znode_exists_as_long_as_its_session() {
        let call =
            Call::Create { path: "/e".into(), data: "".into(), ephemeral: true, sequential: false };
        let owner = Some(session(1));
        let change = Change::Create { path: "/e".into(), data: "".into(), owner };
        let client = ClientState::new(1).called(1, &call).into();
        let mut invariant = EphemeralNodes::default();
        assert_eq!(observe(&mut invariant, &[&State::down(), &client]), Ok(()));
        let connected = State::new().connected().delivered();
        let created = connected.clone().change_tree(1, 1, &change).delivered();
        let closed = created.clone().change_tree(1, 2, &Change::Close).delivered();
        for server in [&connected, &created] {
            assert_eq!(observe(&mut invariant, &[server]), Ok(()));
        }
        let lost = connected.skipped_to(1, 1);
        let violation = observe(&mut invariant, &[&created, &lost]).unwrap_err();
        assert!(violation.what.starts_with("n2 has lost the ephemeral znode /e"), "{violation}");
        assert_eq!(observe(&mut invariant, &[&closed]), Ok(()));
        let kept = created.skipped_to(1, 2);
        let violation = observe(&mut invariant, &[&closed, &kept]).unwrap_err();
        assert!(violation.what.starts_with("n2 still has the ephemeral znode /e"), "{violation}");
    }

    #[test]
    fn a_number_that_is_used_twice_is_a_violation() {
        let mut invariant = SequentialNodes::default();
        let created = |client, zxid, number| {
            let answer = Answer::Created(format!("/n-{number:010}").into());
            ClientState::new(client).called(1, &create(true)).answered(1, zxid, answer).into()
        };
        let down = State::down();
        assert_eq!(observe(&mut invariant, &[&created(0, 3, 8), &created(1, 2, 7)]), Ok(()));
        let violation = observe(&mut invariant, &[&down, &down, &created(2, 4, 8)]).unwrap_err();
        assert!(violation.what.starts_with("/n-0000000008 was created with"), "{violation}");
        let refused = Answer::Refused(Refusal::NodeExists);
        let refused = ClientState::new(0).called(1, &create(true)).answered(1, 9, refused).into();
        let violation = observe(&mut SequentialNodes::default(), &[&refused]).unwrap_err();
        assert!(violation.what.contains("the number of an existing znode"), "{violation}");
    }
}
