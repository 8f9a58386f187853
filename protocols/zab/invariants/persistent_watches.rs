//! A persistent watch reports every change, in order.

use super::client;
use super::reference::{Learning, Reference};
use crate::zab::znodes::{
    Client, EventKind, Learnt, PersistentWatch, SessionId, Watch, WatchEvent,
};
use crate::zab::{Peer, Zxid};
use splitbrain_core::{Cluster, Invariant, NodeId, NodeMap, SortedSet, Violation};
use std::collections::VecDeque;

/// While a client is connected, it gets one event for each change that its persistent watches
/// cover, and no other. The events have the order of the changes, and arrive before the client sees
/// a later state (ZooKeeper Programmer's Guide, *Persistent, Recursive Watches*).
#[derive(Clone, Debug, Default)]
pub struct PersistentWatches {
    /// `None` until a client sets a persistent watch, so that other runs cost nothing.
    reference: Option<Reference>,
    learning: Learning,
    watchers: NodeMap<Watcher>,
}

/// What a client must be told in its session.
#[derive(Clone, Debug)]
struct Watcher {
    session: SessionId,
    /// The number of the request that has opened the current connection.
    connect_number: u64,
    watches: SortedSet<PersistentWatch>,
    /// The changes up to this transaction are in `due`, or were reported. `None` if the invariant
    /// does not know since when the client gets events.
    through: Option<Zxid>,
    due: VecDeque<WatchEvent>,
}

/// Whether a watch covers a change. The servers have their own code for this.
fn covers(watch: &PersistentWatch, event: &WatchEvent) -> bool {
    let parts = |path| str::split(path, '/').filter(|part| !part.is_empty()).collect::<Vec<_>>();
    if watch.recursive {
        event.kind != EventKind::ChildrenChanged
            && parts(&event.path).starts_with(&parts(&watch.path))
    } else {
        event.path == watch.path
    }
}

impl Watcher {
    fn new(client: &Client) -> Watcher {
        Watcher {
            session: client.session(),
            connect_number: 0,
            watches: client.watches().filter_map(Watch::persistent).collect(),
            through: None,
            due: VecDeque::new(),
        }
    }

    /// Adds the changes up to this transaction to `due`. Returns false if they are not known.
    fn advance(&mut self, reference: &Reference, zxid: Zxid) -> bool {
        let Some(events) = self.through.and_then(|through| reference.events(through, zxid)) else {
            self.through = None;
            self.due.clear();
            return false;
        };
        let is_covered = |event: &&WatchEvent| self.watches.iter().any(|own| covers(own, event));
        self.due.extend(events.filter(is_covered).cloned());
        self.through = self.through.max(Some(zxid));
        true
    }

    fn learn(&mut self, reference: &Reference, learnt: &Learnt) -> Result<(), String> {
        match learnt {
            Learnt::Event(watch, _) => {
                let Some(event) = watch.event().filter(|event| self.advance(reference, event.zxid))
                else {
                    return Ok(());
                };
                match self.due.pop_front() {
                    Some(due) if due == event => Ok(()),
                    Some(due) => Err(format!("was told `{event}`, but the next change is `{due}`")),
                    None => Err(format!("was told `{event}`, but its watches have no such change")),
                }
            }
            Learnt::Answer { call, zxid, .. } => {
                self.advance(reference, *zxid);
                if let Some(due) = self.due.front() {
                    return Err(format!(
                        "has seen the state after {zxid}, but its persistent watch has not \
                         reported `{due}`"
                    ));
                }
                self.through = self.through.max(Some(*zxid));
                self.watches.extend(call.watch().and_then(|watch| watch.persistent()));
                if let Some(watch) = call.removed_watch().and_then(|watch| watch.persistent()) {
                    self.watches.remove(&watch);
                }
                Ok(())
            }
        }
    }
}

impl Invariant<Peer> for PersistentWatches {
    fn property(&self) -> &'static str {
        "persistent-watches"
    }

    fn observe(&mut self, cluster: Cluster<'_, Peer>, touched: NodeId) -> Result<(), Violation> {
        let client = client(&cluster, touched);
        if self.reference.is_none() {
            let calls = client.into_iter().flat_map(Client::in_flight);
            let mut watches = calls.filter_map(|(_, call)| call.watch());
            self.reference = watches.any(|own| own.persistent().is_some()).then(Reference::default);
        }
        let Some(reference) = &mut self.reference else {
            return Ok(());
        };
        reference.read(&cluster, touched);
        let Some(client) = client else {
            return Ok(());
        };
        let (session, learnt) = (client.session(), self.learning.read(client));
        let Some(watcher) = self.watchers.get_mut(&touched).filter(|own| own.session == session)
        else {
            // What the client has learnt in this event belongs to its previous session.
            self.watchers.insert(touched, Watcher::new(client));
            return Ok(());
        };
        if !learnt.is_empty() && watcher.connect_number != client.connect_number() {
            // The changes between two connections are not reported.
            watcher.connect_number = client.connect_number();
            watcher.through = reference.connected(session, watcher.connect_number);
            watcher.due.clear();
        }
        let checked = learnt.iter().try_for_each(|learnt| watcher.learn(reference, learnt));
        checked.or_else(|what| self.violated(format!("{touched} {what}")))
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::{ClientState, State, observe};
    use super::*;
    use crate::zab::znodes::{Answer, Call};

    #[test]
    fn a_missing_or_repeated_or_early_event_is_a_violation() {
        let add = Call::add_watch(&PersistentWatch { path: "/".into(), recursive: true });
        let set = |data: &str| Call::SetData { path: "/".into(), data: data.into(), version: None };
        let client = ClientState::new(1).called(0, &add).called(1, &set("a")).called(2, &set("b"));
        let mut invariant = PersistentWatches::default();
        assert_eq!(observe(&mut invariant, &[&State::down(), &client.clone().into()]), Ok(()));
        let server = State::new().connected().set_root(1, 1, "a").set_root(1, 2, "b").delivered();
        let check = |events: &[u64]| {
            let mut client = client.clone().answered(0, 0, Answer::Data(None));
            for counter in events {
                let zxid = Zxid { epoch: 1, counter: *counter };
                let event = WatchEvent { kind: EventKind::DataChanged, path: "/".into(), zxid };
                client = client.notified(&event.encoded());
            }
            let client = client.answered(1, 1, Answer::Written(1)).into();
            observe(&mut invariant.clone(), &[&server, &client]).map_err(|error| error.what)
        };
        assert_eq!(check(&[1]), Ok(()));
        assert!(check(&[]).unwrap_err().ends_with("has not reported `/ data changed in 1.1`"));
        assert!(check(&[1, 1]).unwrap_err().ends_with("its watches have no such change"));
        assert!(check(&[2]).unwrap_err().ends_with("the next change is `/ data changed in 1.1`"));
    }
}
