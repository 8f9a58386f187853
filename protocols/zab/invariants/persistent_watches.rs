//! A persistent watch reports every change, in order.

use super::reference::Reference;
use super::transcript::{Step, Transcript, reads_transcript};
use crate::zab::znodes::{Action, EventKind, Notice, PersistentWatch, SessionId, WatchEvent};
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
    transcript: Transcript,
    watchers: NodeMap<Watcher>,
}

/// What a client must be told in its session.
#[derive(Clone, Debug)]
struct Watcher {
    session: SessionId,
    /// The number of the request to connect, until the first answer or event of this connection.
    connecting: Option<u64>,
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
    fn new(session: SessionId) -> Watcher {
        Watcher {
            session,
            connecting: None,
            watches: SortedSet::new(),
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

    fn learn(&mut self, reference: &Reference, step: Step) -> Result<(), String> {
        if let Step::Notice(_) | Step::Answer { .. } = step
            && let Some(number) = self.connecting.take()
        {
            // The changes between two connections are not reported.
            self.through = reference.connected(self.session, number);
            self.due.clear();
        }
        match step {
            Step::Connect { number } => self.connecting = Some(number),
            Step::Notice(Notice::Changed(event)) => {
                let is_known = self.advance(reference, event.zxid);
                return match self.due.pop_front() {
                    Some(due) if due == event => Ok(()),
                    Some(due) => Err(format!("was told `{event}`, but the next change is `{due}`")),
                    None if !is_known && self.watches.iter().any(|own| covers(own, &event)) => {
                        Ok(())
                    }
                    None => Err(format!("was told `{event}`, but its watches have no such change")),
                };
            }
            Step::Answer { action, zxid, .. } => {
                self.advance(reference, zxid);
                if let Some(due) = self.due.front() {
                    return Err(format!(
                        "has seen the state after {zxid}, but its persistent watch has not \
                         reported `{due}`"
                    ));
                }
                self.through = self.through.max(Some(zxid));
                match action {
                    Action::AddWatch(watch) => _ = self.watches.insert(watch),
                    Action::RemoveWatch(watch) => _ = self.watches.remove(&watch),
                    Action::Multi(_) | Action::Call(_) => {}
                }
            }
            Step::Call { .. } | Step::Notice(Notice::Triggered(_)) => {}
        }
        Ok(())
    }
}

impl Invariant<Peer> for PersistentWatches {
    fn property(&self) -> &'static str {
        "persistent-watches"
    }

    reads_transcript!();

    fn observe(&mut self, cluster: Cluster<'_, Peer>, touched: NodeId) -> Result<(), Violation> {
        let steps = self.transcript.take();
        let is_persistent = |(_, step): &(_, Step)| {
            matches!(
                step,
                Step::Call { action: Action::AddWatch(_), .. } | Step::Notice(Notice::Changed(_))
            )
        };
        if steps.iter().any(is_persistent) {
            self.reference.get_or_insert_default();
        }
        let Some(reference) = &mut self.reference else {
            return Ok(());
        };
        reference.read(&cluster, touched, &steps);
        let checked = steps.into_iter().try_for_each(|(session, step)| {
            let watcher = self.watchers.or_insert_with(touched, || Watcher::new(session));
            if watcher.session != session {
                *watcher = Watcher::new(session);
            }
            watcher.learn(reference, step)
        });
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
                client = client.notified(Notice::Changed(event));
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
