//! The calls of a client take place in the order in which it made them.

use super::reference::{Deliveries, Delivery, Reference, changes_znodes};
use super::server;
use super::transcript::{Step, Transcript, is_read};
use crate::zab::znodes::{Action, Answer, Call, SessionId};
use crate::zab::{Op, Peer, Ret, Zxid};
use splitbrain_core::{
    Cluster, Effect, Input, Invariant, NodeId, NodeMap, OpId, Outcome, SortedMap, Violation,
};

/// A client never sees an older state than before, even if it connects to another server. So a read
/// sees the earlier writes of the same client (*ZooKeeper*, §2.3). Each read returns the state
/// after a prefix of the transactions. An operation ends with the answers to its own calls, in
/// their order.
#[derive(Clone, Debug, Default)]
pub struct FifoClientOrder {
    reference: Reference,
    deliveries: Deliveries,
    transcript: Transcript,
    /// For each session, the number of the latest request that has changed something.
    changed: SortedMap<SessionId, u64>,
    /// The latest transaction that each client has seen in its session.
    seen: NodeMap<(SessionId, Zxid)>,
    /// The calls of the operations in progress.
    operations: SortedMap<OpId, Vec<Call>>,
    /// The answers that each client has received since its last successful operation.
    answers: NodeMap<Vec<(Action, Answer)>>,
    /// The operation that has succeeded in the current event.
    succeeded: Option<(Vec<Call>, Vec<Answer>)>,
}

impl FifoClientOrder {
    fn check_delivery(&mut self, delivery: &Delivery) -> Option<String> {
        let Delivery { zxid, session, number, change } = delivery;
        if !changes_znodes(change) {
            return None;
        }
        let later = self.changed.insert(*session, *number).filter(|known| known > number)?;
        Some(format!(
            "transaction {zxid} `{change}` is request {number} of session {session}, and takes \
             place after request {later}"
        ))
    }

    fn check_answer(&mut self, session: SessionId, step: Step) -> Option<String> {
        let Step::Answer { action, zxid, answer, .. } = step else { return None };
        let client = session.client;
        let known = self.seen.insert(client, (session, zxid));
        if let Some((_, seen)) = known.filter(|known| known.0 == session && known.1 > zxid) {
            return Some(format!(
                "{client} got an answer from the state after {zxid}, but it had already seen {seen}"
            ));
        }
        if let Action::Call(call) = &action
            && is_read(&action)
            && let Some(expected) = self.reference.at(zxid).map(|tree| tree.read(call))
            && expected != answer
        {
            return Some(format!(
                "{client} got the answer `{answer}` to `{call:?}`, but in the state after {zxid} it \
                 is `{expected}`"
            ));
        }
        self.answers.or_default(client).push((action, answer));
        None
    }

    fn check_success(&mut self, client: NodeId) -> Option<String> {
        let (calls, answers) = self.succeeded.take()?;
        let is_complete = calls.len() == answers.len();
        let returned: Vec<(Action, Answer)> = calls.iter().map(Action::from).zip(answers).collect();
        // The earlier answers belong to operations that the client has given up.
        let received = self.answers.remove(&client).unwrap_or_default();
        (!is_complete || !received.ends_with(&returned)).then(|| {
            format!(
                "{client} has ended an operation with {returned:?}, but has received {received:?}"
            )
        })
    }
}

impl Invariant<Peer> for FifoClientOrder {
    fn property(&self) -> &'static str {
        "fifo-client-order"
    }

    fn reads_traffic(&self) -> bool {
        true
    }

    fn on_input(&mut self, _: Cluster<'_, Peer>, node: NodeId, input: Input<'_, Peer>) {
        self.transcript.on_input(node, input);
        if let Input::Operation { id, op: Op::Calls(calls) } = input {
            self.operations.insert(id, calls.clone());
        }
    }

    fn on_effects(
        &mut self,
        cluster: Cluster<'_, Peer>,
        node: NodeId,
        effects: &[Effect<Peer>],
    ) -> Result<(), Violation> {
        self.transcript.on_effects(&cluster, node, effects);
        for effect in effects {
            if let Effect::Complete { id, outcome } = effect
                && let (Some(calls), Outcome::Ok(Ret::Calls(answers))) =
                    (self.operations.remove(id), outcome)
            {
                self.succeeded = Some((calls, answers.clone()));
            }
        }
        Ok(())
    }

    fn observe(&mut self, cluster: Cluster<'_, Peer>, touched: NodeId) -> Result<(), Violation> {
        let steps = self.transcript.take();
        self.reference.read(&cluster, touched, &steps);
        let found = if let Some(server) = server(&cluster, touched) {
            let deliveries = self.deliveries.read(server).unwrap_or_default();
            deliveries.iter().find_map(|delivery| self.check_delivery(delivery))
        } else {
            let wrong =
                steps.into_iter().find_map(|(session, step)| self.check_answer(session, step));
            wrong.or_else(|| self.check_success(touched))
        };
        found.map_or(Ok(()), |what| self.violated(what))
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::{ClientState, State, observe};
    use super::*;
    use crate::replica::traffic::show;
    use crate::zab::znodes::Change;
    use splitbrain_core::Time;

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

    #[test]
    fn an_operation_must_return_the_answers_that_have_arrived() {
        let client =
            ClientState::new(0).called(1, &Call::Sync).answered(1, 1, Answer::Synced).into();
        let returns = |answer| {
            let (mut invariant, id) = (FifoClientOrder::default(), OpId(1));
            assert_eq!(observe(&mut invariant, &[&client]), Ok(()));
            let input = Input::Operation { id, op: &Op::Calls(vec![Call::Sync]) };
            let end = Effect::Complete { id, outcome: Outcome::Ok(Ret::Calls(vec![answer])) };
            show(&mut invariant, (&[None], Time::ZERO), (0, input), &[end])
        };
        assert_eq!(returns(Answer::Synced), Ok(()));
        let what = returns(Answer::Deleted).unwrap_err();
        assert!(what.ends_with("but has received [(Sync, Synced)]"), "{what}");
    }
}
