//! A client gets one event for each watch, and gets it before it can read the new data.

use super::client;
use super::reference::{Learning, Reference};
use crate::zab::znodes::{Learnt, SessionId, Watch};
use crate::zab::{Peer, Zxid};
use splitbrain_core::{Cluster, Invariant, NodeId, NodeMap, SortedMap, Violation};

/// If a client watches for a change, it gets the event before it sees any state after the change
/// (*ZooKeeper*, §2.3). It gets one event for each watch.
#[derive(Clone, Debug, Default)]
pub struct Watches {
    reference: Reference,
    learning: Learning,
    /// The session and the watches of each client. Each watch has a zxid: the client set the watch
    /// when it read the state after this transaction.
    set: NodeMap<(Option<SessionId>, SortedMap<Watch, Zxid>)>,
}

impl Watches {
    /// Returns a watch whose znode or list of children has changed since the watch was set, up to
    /// this transaction.
    fn missed(&self, set: &SortedMap<Watch, Zxid>, zxid: Zxid) -> Option<Watch> {
        let now = self.reference.at(zxid)?;
        let is_missed = |(watch, since): &(&Watch, &Zxid)| {
            let before = self.reference.at(**since);
            before.is_some_and(|before| before.last_change(watch) != now.last_change(watch))
        };
        set.iter().find(is_missed).map(|(watch, _)| watch.clone())
    }
}

impl Invariant<Peer> for Watches {
    fn property(&self) -> &'static str {
        "watches"
    }

    fn observe(&mut self, cluster: Cluster<'_, Peer>, touched: NodeId) -> Result<(), Violation> {
        self.reference.read(&cluster, touched);
        let Some(client) = client(&cluster, touched) else {
            return Ok(());
        };
        let session = Some(client.session());
        let (known, mut set) = self.set.remove(&touched).unwrap_or_default();
        if known != session {
            set.clear();
        }
        for learnt in self.learning.read(client) {
            match learnt {
                Learnt::Event(watch, false) => {
                    return self.violated(format!(
                        "{touched} was told about the {watch}, but it has no such watch"
                    ));
                }
                Learnt::Event(watch, true) => {
                    set.remove(watch);
                }
                Learnt::Answer { call, zxid, .. } => {
                    if let Some(watch) = self.missed(&set, *zxid) {
                        return self.violated(format!(
                            "{touched} has seen the state after {zxid}, but was not told before that \
                             the {watch} had changed"
                        ));
                    }
                    let watch =
                        call.watch().filter(|watch| client.watches().any(|own| own == watch));
                    set.extend(watch.map(|watch| (watch, *zxid)));
                }
            }
        }
        self.set.insert(touched, (session, set));
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::{ClientState, State, observe};
    use super::*;
    use crate::zab::znodes::{Answer, Call};

    #[test]
    fn new_data_before_the_event_is_a_violation() {
        let server = State::new().connected().set_root(1, 1, "a").set_root(1, 2, "b").delivered();
        let set = |data: &str| Call::SetData { path: "/".into(), data: data.into(), version: None };
        let writer = ClientState::new(1).called(1, &set("a")).called(2, &set("b")).into();
        let mut invariant = Watches::default();
        assert_eq!(observe(&mut invariant, &[&State::down(), &writer]), Ok(()));
        let read = |watch| Call::GetData { path: "/".into(), watch };
        let answer = |data: &str, version| Answer::Data(Some((data.into(), version)));
        let client = ClientState::new(1).called(1, &read(true)).called(2, &read(false));
        let client = client.answered(1, 1, answer("a", 1));
        let event = Watch::Data("/".into());

        let mut first = invariant.clone();
        let notified = client.clone().notified(&event).answered(2, 2, answer("b", 2));
        assert_eq!(observe(&mut first, &[&server, &notified.clone().into()]), Ok(()));
        let violation =
            observe(&mut first, &[&server, &notified.notified(&event).into()]).unwrap_err();
        assert!(violation.what.ends_with("it has no such watch"), "{violation}");

        let not_notified = client.answered(2, 2, answer("b", 2));
        let violation = observe(&mut invariant, &[&server, &not_notified.into()]).unwrap_err();
        assert!(violation.what.ends_with("that the data of / had changed"), "{violation}");
    }
}
