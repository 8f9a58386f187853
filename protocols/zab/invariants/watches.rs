//! A client gets one event for each watch, and gets it before it can read the new data.

use super::reference::Reference;
use super::transcript::{Step, Transcript, reads_transcript};
use crate::zab::znodes::{Action, Answer, Call, Notice, SessionId, Watch};
use crate::zab::{Peer, Zxid};
use splitbrain_core::{Cluster, Invariant, NodeId, NodeMap, SortedMap, Violation};

/// If a client watches for a change, it gets the event before it sees any state after the change
/// (*ZooKeeper*, §2.3). It gets one event for each watch.
#[derive(Clone, Debug, Default)]
pub struct Watches {
    reference: Reference,
    transcript: Transcript,
    /// The session and the watches of each client. Each watch has a zxid: the client set the watch
    /// when it read the state after this transaction.
    set: NodeMap<(Option<SessionId>, SortedMap<Watch, Zxid>)>,
}

impl Watches {
    fn check(&mut self, session: SessionId, step: Step) -> Option<String> {
        let (known, set) = self.set.or_default(session.client);
        if known.replace(session) != Some(session) {
            set.clear();
        }
        match step {
            Step::Notice(Notice::Triggered(watch)) => {
                let is_unknown = set.remove(&watch).is_none();
                is_unknown.then(|| format!("was told about the {watch}, but it has no such watch"))
            }
            Step::Answer { action, zxid, answer, .. } => {
                if let Some(watch) = missed(&self.reference, set, zxid) {
                    return Some(format!(
                        "has seen the state after {zxid}, but was not told before that the {watch} \
                         had changed"
                    ));
                }
                let watch = match (action, answer) {
                    (_, Answer::Refused(_)) => return None,
                    (Action::Call(Call::GetData { path, watch: true }), _) => Watch::Data(path),
                    (Action::Call(Call::GetChildren { path, watch: true }), _) => {
                        Watch::Children(path)
                    }
                    _ => return None,
                };
                set.insert(watch, zxid);
                None
            }
            _ => None,
        }
    }
}

/// Returns a watch whose znode or list of children has changed since the watch was set, up to this
/// transaction.
fn missed<'a>(
    reference: &Reference,
    set: &'a SortedMap<Watch, Zxid>,
    zxid: Zxid,
) -> Option<&'a Watch> {
    let now = reference.at(zxid)?;
    let is_missed = |(watch, since): &(&Watch, &Zxid)| {
        let before = reference.at(**since);
        before.is_some_and(|before| before.last_change(watch) != now.last_change(watch))
    };
    set.iter().find(is_missed).map(|(watch, _)| watch)
}

impl Invariant<Peer> for Watches {
    fn property(&self) -> &'static str {
        "watches"
    }

    reads_transcript!();

    fn observe(&mut self, cluster: Cluster<'_, Peer>, touched: NodeId) -> Result<(), Violation> {
        let steps = self.transcript.take();
        self.reference.read(&cluster, touched, &steps);
        let found = steps.into_iter().find_map(|(session, step)| self.check(session, step));
        found.map_or(Ok(()), |what| self.violated(format!("{touched} {what}")))
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::{ClientState, State, observe};
    use super::*;

    #[test]
    fn new_data_before_the_event_is_a_violation() {
        let server = State::new().connected().set_root(1, 1, "a").set_root(1, 2, "b").delivered();
        let set = |data: &str| Call::SetData { path: "/".into(), data: data.into(), version: None };
        let writer = ClientState::new(1).called(1, &set("a")).called(2, &set("b"));
        let mut invariant = Watches::default();
        assert_eq!(observe(&mut invariant, &[&State::down(), &writer.clone().into()]), Ok(()));
        let read = |watch| Call::GetData { path: "/".into(), watch };
        let answer = |data: &str, version| Answer::Data(Some((data.into(), version)));
        let client = writer.called(3, &read(true)).called(4, &read(false));
        let client = client.answered(3, 1, answer("a", 1));
        let event = Watch::Data("/".into());

        let mut first = invariant.clone();
        let notified = client.clone().notified(Notice::Triggered(event.clone())).answered(
            2,
            2,
            answer("b", 2),
        );
        assert_eq!(observe(&mut first, &[&server, &notified.clone().into()]), Ok(()));
        let violation = observe(
            &mut first,
            &[&server, &notified.notified(Notice::Triggered(event.clone())).into()],
        )
        .unwrap_err();
        assert!(violation.what.ends_with("it has no such watch"), "{violation}");

        let not_notified = client.answered(4, 2, answer("b", 2));
        let violation = observe(&mut invariant, &[&server, &not_notified.into()]).unwrap_err();
        assert!(violation.what.ends_with("that the data of / had changed"), "{violation}");
    }
}
