//! Invariant: a watch delivers every change once, in order, with whole revisions.

use super::super::{Delivery, Op, Peer, Ret};
use super::Property;
use super::history_equal::Committed;
use super::releases::newest;
use super::traffic::{Output, ReadsTraffic, ShowsService};
use crate::kv::watch::{Event, WatchId};
use crate::kv::{KeyRange, Revision};
use splitbrain_core::{Cluster, Node, NodeId, NodeMap, OpId, SortedMap};
use std::sync::Arc;

/// Each delivery to a client contains exactly the committed changes after one revision and up to
/// another, and continues where the previous delivery ended. This covers all guarantees of etcd's
/// watches: *ordered*, *unique*, *reliable*, *atomic* (a revision is never split), *resumable* (at
/// any server) and *bookmarkable* (a progress report never exceeds what was delivered).
///
/// Also, a server never moves a watch back to an earlier revision. (In etcd #15271, a server did
/// this after it had installed a snapshot.) The clients of this service would not notice, as they
/// ignore repeated events. Clients of other kinds may rely on the order.
#[derive(Debug, Default)]
pub struct WatchExact {
    committed: Committed,
    /// The revision of each server when it was last checked.
    seen: NodeMap<Revision>,
    /// The number of checked deliveries of each client.
    checked: NodeMap<u64>,
    /// The keys and the start revision of the operations that wait for changes at each client.
    waiting: NodeMap<SortedMap<OpId, (KeyRange, Option<Revision>)>>,
    /// The position of each watch of each client.
    delivered: NodeMap<SortedMap<u64, Revision>>,
    /// For each server: the generation of its hub, and the positions of its watches in ascending
    /// order of ID. The generation is a number that changes when a position changes.
    positions: NodeMap<(u64, Vec<(WatchId, Revision)>)>,
}

impl WatchExact {
    fn check_positions(
        &mut self,
        server: NodeId,
        generation: u64,
        positions: impl Iterator<Item = (WatchId, Revision)>,
    ) -> Result<(), String> {
        let (seen, last) = self.positions.or_default(server);
        if std::mem::replace(seen, generation) == generation {
            return Ok(());
        }
        let mut nth = 0;
        for (watch, position) in positions {
            // Remove the watches that have ended.
            while last.get(nth).is_some_and(|(known, _)| *known < watch) {
                last.remove(nth);
            }
            match last.get_mut(nth) {
                Some((known, before)) if *known == watch => {
                    if position < *before {
                        return Err(format!(
                            "{server} moved a watch back from revision {before} to {position} (ordered)"
                        ));
                    }
                    *before = position;
                }
                _ => last.insert(nth, (watch, position)),
            }
            nth += 1;
        }
        last.truncate(nth);
        Ok(())
    }

    /// Checks that a delivery continues where the previous one ended. Also checks that a server
    /// does not end a watch because of compacted changes that the client already has.
    fn check_order(&mut self, client: NodeId, delivery: &Delivery) -> Result<(), String> {
        let Delivery { watch, keys, after, .. } = delivery;
        let watches = self.delivered.or_default(client);
        if let Some(compacted) = delivery.compacted {
            watches.remove(watch);
            if *after >= compacted {
                return Err(format!(
                    "{client} has all changes to {keys} up to revision {after}, but a server refused its watch because those up to {compacted} were compacted (resumable)"
                ));
            }
            return Ok(());
        }
        match watches.insert(*watch, delivery.through) {
            Some(before) if before != *after => Err(format!(
                "{client} received changes to {keys} up to revision {before}, and then from after {after} on (resumable)"
            )),
            _ => Ok(()),
        }
    }

    fn check_delivery(&mut self, client: NodeId, delivery: &Delivery) -> Result<(), String> {
        self.check_order(client, delivery)?;
        let Delivery { keys, after, through, events, .. } = delivery;
        self.check_events(client, keys, (after, through), events)
    }

    /// Checks that the events are exactly the committed changes between the two revisions.
    fn check_events(
        &self,
        client: NodeId,
        keys: &KeyRange,
        (after, through): (&Revision, &Revision),
        events: &[Arc<Event>],
    ) -> Result<(), String> {
        let delivered = format_args!(
            "{client} received changes to {keys} after revision {after} up to {through}"
        );
        let end = self.committed.end();
        // A client may watch from a future revision. Before the store reaches this revision, it
        // gets only empty deliveries.
        if *through > end.max(*after) {
            return Err(format!("{delivered}, but the latest revision is {end} (bookmarkable)"));
        }
        let Some(committed) = self.committed.between(*after, *through, keys) else {
            return Ok(());
        };
        let mut committed = committed.peekable();
        let mut last: Option<&Event> = None;
        for event in events {
            if committed.next_if(|change| Event::of(change, false) == **event).is_some() {
                last = Some(event);
                continue;
            }
            let what = format!("{} at {}", event.key_value.key, event.key_value.mod_revision);
            let guarantee = match last {
                Some(last) if *last == **event => "unique",
                Some(last) if last.key_value.mod_revision > event.key_value.mod_revision => {
                    "ordered"
                }
                _ if event.key_value.mod_revision <= *after => "unique",
                _ => match committed.peek() {
                    Some(missed) => {
                        let missed = format!("{} at {}", missed.key(), missed.revision());
                        return Err(format!(
                            "{delivered}: {what} arrived, but {missed} did not (reliable)"
                        ));
                    }
                    None => "no such change was committed",
                },
            };
            return Err(format!("{delivered}: {what} ({guarantee})"));
        }
        match committed.next() {
            Some(missed) => {
                let same =
                    last.is_some_and(|last| last.key_value.mod_revision == missed.revision());
                let guarantee = if same { "atomic" } else { "reliable" };
                Err(format!(
                    "{delivered}: {} at {} is missing ({guarantee})",
                    missed.key(),
                    missed.revision()
                ))
            }
            None => Ok(()),
        }
    }
}

impl Property for WatchExact {
    fn property(&self) -> &'static str {
        "watch"
    }

    fn check<N: Node>(
        &mut self,
        cluster: Cluster<'_, N>,
        touched: NodeId,
        part: fn(&N) -> Option<&Peer>,
    ) -> Result<(), String> {
        match cluster.node(touched).and_then(part) {
            Some(Peer::Server(server)) => {
                let store = server.store();
                let before = self.seen.insert(touched, store.revision());
                // Differences between servers are reported by `HistoryEqual`.
                let _ = self.committed.learn(touched, before.unwrap_or_default(), store);
                let hub = server.hub();
                self.check_positions(touched, hub.generation(), hub.positions())
            }
            Some(Peer::Client(client)) => {
                let (count, deliveries) = client.delivered();
                let checked = self.checked.insert(touched, count).unwrap_or_default();
                let mut deliveries = newest(deliveries, count, checked).iter();
                deliveries.try_for_each(|delivery| self.check_delivery(touched, delivery))
            }
            None => {
                self.seen.remove(&touched);
                self.checked.remove(&touched);
                self.waiting.remove(&touched);
                self.delivered.remove(&touched);
                self.positions.remove(&touched);
                Ok(())
            }
        }
    }
}

/// A client's record of a delivery may differ from what its caller gets.
impl ReadsTraffic for WatchExact {
    fn on_operation(&mut self, node: NodeId, id: OpId, op: &Op) {
        if let Op::Changes { keys, after, .. } = op {
            self.waiting.or_default(node).insert(id, (keys.clone(), *after));
        }
    }

    fn on_output<N: ShowsService>(
        &mut self,
        _: Cluster<'_, N>,
        node: NodeId,
        output: Output<'_>,
    ) -> Result<(), String> {
        let Output::Answer(id, ret) = output else { return Ok(()) };
        let (Some((keys, asked)), Some(Ret::Changes { after, through, events })) =
            (self.waiting.or_default(node).remove(&id), ret)
        else {
            return Ok(());
        };
        if let Some(asked) = asked.filter(|asked| asked != after) {
            return Err(format!(
                "{node} was asked for changes to {keys} after revision {asked}, and returned those after {after} (resumable)"
            ));
        }
        self.check_events(node, &keys, (after, through), events)
    }
}

#[cfg(test)]
mod tests {
    use super::super::history_equal::tests::store;
    use super::*;
    use crate::kv::{Change, Op, Transaction};

    /// Returns the invariant and the changes of a store: x at revision 2, y at 3, both x and y at
    /// 4.
    fn property() -> (WatchExact, Vec<Change>) {
        let mut store = store(&[("x", "1"), ("y", "2")]);
        let both = Transaction {
            then: vec![Op::put("x", "3"), Op::put("y", "4")],
            ..Transaction::default()
        };
        store.apply(&Op::Transaction(Arc::new(both)));
        let mut property = WatchExact::default();
        let server = NodeId::from_index(0);
        property.committed.learn(server, Revision::ZERO, &store).unwrap();
        let changes = store.changes_since(Revision::FIRST.next());
        let changes = changes.unwrap().cloned().collect();
        (property, changes)
    }

    fn delivered(after: u64, through: u64, events: &[&Change]) -> Result<(), String> {
        let delivery = delivery(after, through, events);
        property().0.check_delivery(NodeId::from_index(4), &delivery)
    }

    fn delivery(after: u64, through: u64, events: &[&Change]) -> Delivery {
        Delivery {
            watch: 7,
            keys: Arc::new(KeyRange::all()),
            after: Revision(after),
            through: Revision(through),
            events: events.iter().map(|change| Arc::new(Event::of(change, false))).collect(),
            compacted: None,
        }
    }

    #[test]
    fn a_delivery_must_continue_where_the_previous_one_ended() {
        let (mut property, changes) = property();
        let client = NodeId::from_index(4);
        let [a, b, ..] = &changes[..] else { panic!("{changes:?}") };
        let mut delivered = |delivery: &Delivery| property.check_delivery(client, delivery);
        assert_eq!(delivered(&delivery(1, 2, &[a])), Ok(()));
        assert_eq!(delivered(&delivery(2, 3, &[b])), Ok(()));
        let again = delivered(&delivery(2, 3, &[b])).unwrap_err();
        assert!(
            again.ends_with("up to revision 3, and then from after 2 on (resumable)"),
            "{again}"
        );
        let refused = |after, compacted| Delivery {
            compacted: Some(Revision(compacted)),
            ..delivery(after, after, &[])
        };
        assert_eq!(delivered(&refused(3, 4)), Ok(()));
        let has = delivered(&refused(3, 3)).unwrap_err();
        assert!(has.ends_with("those up to 3 were compacted (resumable)"), "{has}");
        // Another watch may start anywhere.
        let other = Delivery { watch: 8, ..delivery(1, 2, &[a]) };
        assert_eq!(delivered(&other), Ok(()));
    }

    #[test]
    fn a_watch_that_moves_back_is_a_violation() {
        use crate::kv::Store;
        use crate::kv::watch::{Hub, Watch};
        let (server, store) = (NodeId::from_index(0), Store::new());
        let mut hub = Hub::new();
        let [a, b] = [(); 2].map(|()| hub.watch(&store, Watch::of(KeyRange::all())));
        let (mut property, _) = property();
        let mut generation = 0;
        let mut at = |positions: &[(WatchId, u64)]| {
            generation += 1;
            let positions = positions.iter().map(|(id, at)| (*id, Revision(*at)));
            property.check_positions(server, generation, positions)
        };
        assert_eq!(at(&[(a, 3), (b, 7)]), Ok(()));
        assert_eq!(at(&[(a, 5), (b, 7)]), Ok(()));
        let back = at(&[(a, 4), (b, 9)]).unwrap_err();
        assert_eq!(back, "n1 moved a watch back from revision 5 to 4 (ordered)");
        // The watch has ended, so its position is forgotten.
        assert_eq!(at(&[(b, 9)]), Ok(()));
        assert_eq!(at(&[(a, 4), (b, 9)]), Ok(()));
    }

    #[test]
    fn each_difference_from_the_committed_changes_is_reported() {
        let (_, changes) = property();
        let [a, b, c, d] = &changes[..] else { panic!("{changes:?}") };
        assert_eq!(delivered(1, 4, &[a, b, c, d]), Ok(()));
        assert_eq!(delivered(2, 3, &[b]), Ok(()));
        assert_eq!(delivered(4, 4, &[]), Ok(()));
        // A watch of a future revision gets only empty deliveries.
        assert_eq!(delivered(9, 9, &[]), Ok(()));
        for (after, through, events, guarantee) in [
            (1, 5, vec![a, b, c, d], "the latest revision is 4 (bookmarkable)"),
            (9, 10, vec![], "the latest revision is 4 (bookmarkable)"),
            (9, 9, vec![a], "x at 2 (unique)"),
            (1, 3, vec![b], "y at 3 arrived, but x at 2 did not (reliable)"),
            (1, 3, vec![a], "y at 3 is missing (reliable)"),
            (1, 4, vec![a, b, c], "y at 4 is missing (atomic)"),
            (1, 3, vec![a, a, b], "x at 2 (unique)"),
            (2, 3, vec![a, b], "x at 2 (unique)"),
            (1, 4, vec![a, b, d, c], "y at 4 arrived, but x at 4 did not (reliable)"),
            (1, 4, vec![a, b, c, a, d], "x at 2 (ordered)"),
            (1, 2, vec![a, b], "y at 3 (no such change was committed)"),
        ] {
            let error = delivered(after, through, &events).unwrap_err();
            assert!(error.ends_with(guarantee), "{error}");
        }
    }
}
