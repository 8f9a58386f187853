//! Invariant: all servers make the same changes at each revision.

use super::super::Peer;
use super::Property;
use crate::kv::{Change, KeyRange, Revision, Store};
use splitbrain_core::{Cluster, Node, NodeId, NodeMap, SortedMap};

/// All committed changes that were found in the stores of servers, except old ones that were
/// removed.
#[derive(Debug, Default)]
pub struct Committed {
    /// The changes of each revision after `begin`, up to `end`.
    changes: SortedMap<Revision, Vec<Change>>,
    /// The changes of this revision and earlier ones are unknown.
    begin: Revision,
    /// The latest known revision.
    end: Revision,
    /// The compacted revision of each server when it was last checked. This includes stopped
    /// servers, as they can restart with old changes.
    compacted: SortedMap<NodeId, Revision>,
}

/// Old revisions are removed in groups of at least this size.
const REMOVED_MIN: u64 = 1_000;

impl Committed {
    /// Returns the latest revision that any server has reached.
    pub fn end(&self) -> Revision {
        self.end
    }

    /// Returns the changes to some keys after one revision and up to another, or `None` if some of
    /// them are unknown.
    pub fn between(
        &self,
        after: Revision,
        through: Revision,
        keys: &KeyRange,
    ) -> Option<impl Iterator<Item = &Change>> {
        let known = after >= self.begin && through <= self.end.max(after) && after <= through;
        let range = known.then(|| self.changes.range(after.next()..through.next()))?;
        let changes = range.flat_map(|(_, changes)| changes);
        Some(changes.filter(|change| keys.contains(change.key())))
    }

    /// Adds the new changes in a server's store and compares the others with the known ones.
    /// `before` is the revision of the store when the server was last checked.
    ///
    /// # Errors
    /// The first revision at which the store differs from another server's store.
    pub fn learn(
        &mut self,
        server: NodeId,
        before: Revision,
        store: &Store,
    ) -> Result<(), Revision> {
        let revision = store.revision();
        if revision <= before {
            return Ok(());
        }
        self.remove_old(server, store.compacted());
        // After installing a snapshot, a server does not have the changes that it skipped.
        let from = before.max(store.compacted());
        if from > self.end {
            self.changes.clear();
            (self.begin, self.end) = (from, from);
        }
        // This always succeeds, because `from` is not before the compacted revision.
        let Ok(changes) = store.changes_since(from.next()) else {
            return Ok(());
        };
        let mut next = from.max(self.begin).next();
        let mut changes: Vec<&Change> = changes.collect();
        // They are out of order if the revision of a faulty store has gone back.
        changes.sort_by_key(|change| change.revision());
        let mut changes = changes.into_iter().peekable();
        while changes.next_if(|change| change.revision() < next).is_some() {}
        while next <= self.end.min(revision) {
            let found = std::iter::from_fn(|| changes.next_if(|change| change.revision() == next));
            if found.ne(self.changes.get(&next).into_iter().flatten()) {
                return Err(next);
            }
            next = next.next();
        }
        if revision > self.end {
            for change in changes {
                self.changes.or_default(change.revision()).push(change.clone());
            }
            self.end = revision;
        }
        Ok(())
    }

    /// Removes old changes, so that the memory does not grow with the length of the run. A change
    /// can be removed after all servers have compacted it. But clients may still receive events
    /// about the latest of these changes. So some compacted revisions are kept: at least as many as
    /// there are revisions that not all servers have compacted.
    fn remove_old(&mut self, server: NodeId, compacted: Revision) {
        if self.compacted.insert(server, compacted) == Some(compacted) {
            return;
        }
        let Some(Revision(all)) = self.compacted.values().min().copied() else {
            return;
        };
        let horizon = all.saturating_sub(self.end.0.saturating_sub(all));
        if self.begin.0 + REMOVED_MIN <= horizon {
            self.begin = Revision(horizon);
            self.changes = self.changes.split_off(&self.begin.next());
        }
    }
}

/// Any two servers have made the same changes at each revision. In etcd #13766, a server that had
/// lost applied changes continued without them and stayed different from the others. ZOOKEEPER-2846
/// is similar.
#[derive(Debug, Default)]
pub struct HistoryEqual {
    committed: Committed,
    /// The revision of each server when it was last checked.
    seen: NodeMap<Revision>,
}

impl HistoryEqual {
    fn check_store(&mut self, server: NodeId, store: &Store) -> Result<(), String> {
        let before = self.seen.insert(server, store.revision()).unwrap_or_default();
        self.committed.learn(server, before, store).map_err(|revision| {
            format!("{server} and another server made different changes at revision {revision}")
        })
    }
}

impl Property for HistoryEqual {
    fn property(&self) -> &'static str {
        "history-equal"
    }

    fn check<N: Node>(
        &mut self,
        cluster: Cluster<'_, N>,
        touched: NodeId,
        part: fn(&N) -> Option<&Peer>,
    ) -> Result<(), String> {
        match cluster.node(touched).and_then(part) {
            Some(Peer::Server(server)) => self.check_store(touched, server.store()),
            Some(Peer::Client(_)) => Ok(()),
            None => {
                // The server restarts with the state on its disk.
                self.seen.remove(&touched);
                Ok(())
            }
        }
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use crate::kv::Op;

    /// Returns a store after these puts, with one revision each.
    pub(in super::super) fn store(puts: &[(&'static str, &'static str)]) -> Store {
        let mut store = Store::keeping(99);
        for (key, value) in puts {
            store.apply(&Op::put(*key, *value));
        }
        store
    }

    #[test]
    fn different_changes_are_found_at_their_revision() {
        let mut property = HistoryEqual::default();
        let [a, b, c] = [0, 1, 2].map(NodeId::from_index);
        assert_eq!(property.check_store(a, &store(&[("x", "1"), ("y", "2")])), Ok(()));
        assert_eq!(property.check_store(b, &store(&[("x", "1")])), Ok(()));
        assert_eq!(property.check_store(b, &store(&[("x", "1"), ("y", "2"), ("x", "3")])), Ok(()));
        assert_eq!(
            property.check_store(a, &store(&[("x", "1"), ("y", "2"), ("x", "4")])).unwrap_err(),
            "n1 and another server made different changes at revision 4"
        );
        assert_eq!(
            property.check_store(c, &store(&[("y", "1")])).unwrap_err(),
            "n3 and another server made different changes at revision 2"
        );
    }

    #[test]
    fn compacted_changes_are_not_compared() {
        let mut committed = Committed::default();
        let mut compacted = store(&[("x", "1"), ("x", "2"), ("y", "3")]);
        compacted.apply(&Op::Compact { revision: Revision(3) });
        assert_eq!(committed.learn(NodeId::from_index(0), Revision::ZERO, &compacted), Ok(()));
        let keys = KeyRange::all();
        assert!(committed.between(Revision(2), Revision(4), &keys).is_none());
        let changes = committed.between(Revision(3), Revision(4), &keys).unwrap();
        assert_eq!(changes.map(|change| &**change.key()).collect::<Vec<_>>(), ["y"]);
        assert!(committed.between(Revision(3), Revision(5), &keys).is_none());
        let none = KeyRange::Key("x".into());
        assert_eq!(committed.between(Revision(3), Revision(4), &none).unwrap().count(), 0);
    }

    #[test]
    fn changes_that_all_servers_have_compacted_are_removed() {
        let mut property = HistoryEqual::default();
        let [a, b] = [0, 1].map(NodeId::from_index);
        let mut stores = [Store::keeping(10), Store::keeping(10)];
        let mut put = |property: &mut HistoryEqual, nth: usize, times: u64| {
            for _ in 0..times {
                let value = stores[nth].revision().to_string();
                stores[nth].apply(&Op::put("x", value));
                property.check_store([a, b][nth], &stores[nth]).unwrap();
            }
            property.committed.changes.len()
        };
        // The second server has compacted nothing, so all changes are kept.
        put(&mut property, 1, 1);
        assert_eq!(put(&mut property, 0, 5_000), 5_000);
        put(&mut property, 1, 4_999);
        for _ in 0..5 {
            put(&mut property, 0, 5_000);
            put(&mut property, 1, 5_000);
        }
        let most = REMOVED_MIN as usize + 100;
        assert!(property.committed.changes.len() < 5_000 + most);
        // New differences are still found.
        stores[0].apply(&Op::put("y", "1"));
        property.check_store(a, &stores[0]).unwrap();
        stores[1].apply(&Op::put("y", "2"));
        assert!(property.check_store(b, &stores[1]).is_err());
    }
}
