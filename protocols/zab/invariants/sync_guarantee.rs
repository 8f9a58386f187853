//! After `sync`, a client reads everything that was written before.

use super::transcript::{Step, Transcript, is_read, is_write, reads_transcript};
use crate::zab::znodes::{Action, Call, SessionId};
use crate::zab::{Peer, Zxid};
use splitbrain_core::{Cluster, Invariant, NodeId, SortedMap, Violation};

/// After a client has called `sync`, its reads see all writes whose answers had arrived before the
/// call (*ZooKeeper*, §2.3).
#[derive(Clone, Debug, Default)]
pub struct SyncGuarantee {
    transcript: Transcript,
    /// The latest write whose answer has arrived.
    acknowledged: Zxid,
    /// For each `sync` in progress: the latest write whose answer had arrived before the call.
    started: SortedMap<(SessionId, u64), Zxid>,
    /// What later reads of each session must see.
    promised: SortedMap<SessionId, Zxid>,
}

impl Invariant<Peer> for SyncGuarantee {
    fn property(&self) -> &'static str {
        "sync"
    }

    reads_transcript!();

    fn observe(&mut self, _: Cluster<'_, Peer>, touched: NodeId) -> Result<(), Violation> {
        for (session, step) in self.transcript.take() {
            if let Step::Call { number, action: Action::Call(Call::Sync), .. } = step {
                self.started.insert((session, number), self.acknowledged);
            }
            let Step::Answer { number, action, zxid, .. } = step else {
                continue;
            };
            if let Some(before) = self.started.remove(&(session, number)) {
                let promised = self.promised.or_insert(session, before);
                *promised = before.max(*promised);
            }
            let promised = self.promised.get(&session).copied().unwrap_or_default();
            if is_read(&action) && zxid < promised {
                return self.violated(format!(
                    "{touched} read the state after {zxid}, although {promised} was answered before \
                     it called sync"
                ));
            }
            if is_write(&action) {
                self.acknowledged = self.acknowledged.max(zxid);
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::{ClientState, State, observe};
    use super::*;
    use crate::zab::znodes::Answer;

    #[test]
    fn a_read_after_sync_that_misses_a_write_is_a_violation() {
        let set = Call::SetData { path: "/".into(), data: "a".into(), version: None };
        let writer = ClientState::new(0).called(1, &set).answered(1, 5, Answer::Written(1));
        let reader = ClientState::new(1).called(1, &Call::Sync);
        let read = Call::GetData { path: "/".into(), watch: false };
        let down = State::down();
        for (zxid, is_valid) in [(5, true), (4, false)] {
            let mut invariant = SyncGuarantee::default();
            let (writer, waiting) = (writer.clone().into(), reader.clone().into());
            assert_eq!(observe(&mut invariant, &[&writer, &waiting]), Ok(()));
            let synced = reader.clone().called(2, &read).answered(1, 4, Answer::Synced);
            let synced = synced.answered(2, zxid, Answer::Data(None));
            let result = observe(&mut invariant, &[&down, &synced.into()]);
            assert_eq!(result.is_ok(), is_valid, "{result:?}");
        }
    }
}
