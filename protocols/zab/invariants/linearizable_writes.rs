//! Writes are linearizable.

use super::reference::Reference;
use super::transcript::{Step, Transcript, is_write, reads_transcript};
use crate::zab::znodes::SessionId;
use crate::zab::{Peer, Zxid};
use splitbrain_core::{Cluster, Invariant, NodeId, SortedMap, Violation};

/// A write takes effect after all writes whose answers had arrived before it began, and its answer
/// is the one that follows from the state at this point (*ZooKeeper*, §2.3).
#[derive(Clone, Debug, Default)]
pub struct LinearizableWrites {
    reference: Reference,
    transcript: Transcript,
    /// The latest write whose answer has arrived.
    acknowledged: Zxid,
    /// For each write in progress: the latest write whose answer had arrived before it began.
    started: SortedMap<(SessionId, u64), Zxid>,
}

impl Invariant<Peer> for LinearizableWrites {
    fn property(&self) -> &'static str {
        "linearizable-writes"
    }

    reads_transcript!();

    fn observe(&mut self, cluster: Cluster<'_, Peer>, touched: NodeId) -> Result<(), Violation> {
        let steps = self.transcript.take();
        self.reference.read(&cluster, touched, &steps);
        for (session, step) in steps {
            match step {
                Step::Call { number, action, .. } if is_write(&action) => {
                    self.started.insert((session, number), self.acknowledged);
                }
                Step::Answer { number, action, zxid, answer } if is_write(&action) => {
                    let started = self.started.remove(&(session, number));
                    if let Some(earlier) = started.filter(|earlier| *earlier >= zxid) {
                        return self.violated(format!(
                            "{touched} got the answer to `{action:?}` with transaction {zxid}, \
                             although {earlier} was answered before it began"
                        ));
                    }
                    self.acknowledged = self.acknowledged.max(zxid);
                    if let Some(expected) = self.reference.answer(zxid).filter(|it| **it != answer)
                    {
                        return self.violated(format!(
                            "{touched} got the answer `{answer}` to `{action:?}`, but in the state \
                             before transaction {zxid} the right answer is `{expected}`"
                        ));
                    }
                }
                _ => {}
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::{ClientState, State, observe};
    use super::*;
    use crate::zab::znodes::{Answer, Call};

    fn set(data: &str) -> Call {
        Call::SetData { path: "/".into(), data: data.into(), version: None }
    }

    #[test]
    fn a_later_write_that_precedes_an_acknowledged_one_is_a_violation() {
        let mut invariant = LinearizableWrites::default();
        let server = State::new().set_root(1, 1, "a").set_root(1, 2, "b").delivered();
        let first = ClientState::new(1).called(1, &set("b"));
        let answered = first.clone().answered(1, 2, Answer::Written(2));
        assert_eq!(observe(&mut invariant, &[&server, &first.into()]), Ok(()));
        assert_eq!(observe(&mut invariant, &[&server, &answered.into()]), Ok(()));
        let second = ClientState::new(2).called(1, &set("a"));
        let down = State::down();
        assert_eq!(observe(&mut invariant, &[&server, &down, &second.clone().into()]), Ok(()));
        let second = second.answered(1, 1, Answer::Written(1));
        let violation = observe(&mut invariant, &[&server, &down, &second.into()]).unwrap_err();
        assert!(violation.what.contains("1.2 was answered before it began"), "{violation}");
    }

    #[test]
    fn an_answer_that_does_not_follow_from_the_state_is_a_violation() {
        let mut invariant = LinearizableWrites::default();
        let server = State::new().connected().set_root(1, 1, "a").delivered();
        let client = ClientState::new(1).called(1, &set("a"));
        let answered = client.clone().answered(1, 1, Answer::Written(7));
        assert_eq!(observe(&mut invariant, &[&State::down(), &client.into()]), Ok(()));
        let violation = observe(&mut invariant, &[&server, &answered.into()]).unwrap_err();
        assert!(violation.what.ends_with("answer is `written, version 1`"), "{violation}");
    }
}
