//! The properties of the database that hold at all times.
//!
//! A [`Basis`] is the number of a transaction. *Database value 3* is the state of the database
//! after transaction 3.

mod peers;

pub use peers::{AsOf, SessionOrder, SyncGuarantee};

use super::{Basis, Entity, Fact, Hash, LogReader, Process, Segment, Storage, Txn};
use splitbrain_core::{Cluster, Invariant, NodeId, NodeMap, SortedMap, Violation};
use std::sync::Arc;

/// All invariants.
pub fn all() -> Vec<Box<dyn Invariant<Process>>> {
    vec![
        Box::new(LogComplete::default()),
        Box::new(ValuesImmutable::default()),
        Box::new(AsOf::default()),
        Box::new(SyncGuarantee::default()),
        // The last one, because it also reports reads that violate one of the other two.
        Box::new(SessionOrder::default()),
    ]
}

/// The segments with transactions after `basis`, the newest first. `None` if one of them is not
/// stored.
fn segments_after(storage: &Storage, basis: Basis) -> Option<Vec<Arc<Segment>>> {
    let mut segments = Vec::new();
    let mut next = (storage.root().basis > basis).then_some(storage.root().head);
    while let Some(hash) = next {
        let segment = storage.segment(hash)?;
        next = segment.previous.filter(|_| segment.first().0 > basis.0 + 1);
        segments.push(segment.clone());
    }
    Some(segments)
}

/// The root refers only to segments that are stored, and the log keeps every transaction.
#[derive(Clone, Debug, Default)]
pub struct LogComplete {
    /// The last segment of the log.
    head: Hash,
    /// The last transaction of the log.
    last: Option<Txn>,
}

impl Invariant<Process> for LogComplete {
    fn property(&self) -> &'static str {
        "log-complete"
    }

    fn observe(&mut self, cluster: Cluster<'_, Process>, touched: NodeId) -> Result<(), Violation> {
        let Some(storage) = cluster.node(touched).and_then(Process::storage) else {
            return Ok(());
        };
        let (basis, head) = (storage.root().basis, storage.root().head);
        let before = self.last.as_ref().map_or(Basis(0), |last| last.basis);
        if basis < before {
            return self
                .violated(format!("the log went back from transaction {before} to {basis}"));
        }
        if head == self.head {
            return Ok(());
        }
        let Some(segments) = segments_after(storage, Basis(before.0.saturating_sub(1))) else {
            return self.violated(format!(
                "the log up to transaction {basis} has a segment that is not stored"
            ));
        };
        let mut txns = segments.iter().flat_map(|segment| &segment.txns);
        if self.last.as_ref().is_some_and(|last| !txns.any(|txn| txn == last)) {
            return self.violated(format!("another transaction has replaced transaction {before}"));
        }
        self.last = segments.first().and_then(|segment| segment.txns.last()).cloned();
        self.head = head;
        Ok(())
    }
}

/// A database value never changes: all peers have the same facts up to the same transaction. The
/// copies of the peers contain only committed transactions.
#[derive(Clone, Debug, Default)]
pub struct ValuesImmutable {
    /// The last committed transaction.
    basis: Basis,
    /// The committed facts about each entity, the oldest first. This is no `Database`, because the
    /// invariant would share its bugs.
    facts: SortedMap<Entity, Vec<Fact>>,
    /// The last transaction of each peer at its latest check.
    checked: NodeMap<Basis>,
}

impl Invariant<Process> for ValuesImmutable {
    fn property(&self) -> &'static str {
        "values-immutable"
    }

    fn observe(&mut self, cluster: Cluster<'_, Process>, touched: NodeId) -> Result<(), Violation> {
        match cluster.node(touched) {
            Some(Process::Storage(storage)) => {
                // `LogComplete` reports missing segments.
                let new = segments_after(storage, self.basis).unwrap_or_default();
                let txns = new.iter().rev().flat_map(|segment| &segment.txns);
                let known = self.basis;
                for txn in txns.filter(|txn| txn.basis > known) {
                    self.basis = txn.basis;
                    for fact in txn.facts.iter() {
                        self.facts.or_default(fact.entity.clone()).push(fact.clone());
                    }
                }
                Ok(())
            }
            // While the storage service is down, `facts` may lack a transaction. After a sync,
            // the service first sends the confirmation and then updates the root that this check
            // reads. It may have crashed in between.
            Some(Process::Peer(peer))
                if cluster.nodes().any(|(_, other)| other.storage().is_some()) =>
            {
                self.check(touched, peer.log())
            }
            _ => Ok(()),
        }
    }
}

impl ValuesImmutable {
    fn check(&mut self, peer: NodeId, log: &LogReader) -> Result<(), Violation> {
        let (database, last) = (log.database(), self.basis);
        let basis = database.basis();
        // The copy of a peer only changes together with its basis.
        if self.checked.insert(peer, basis) == Some(basis) {
            return Ok(());
        }
        if basis > last {
            return self.violated(format!(
                "{peer} reads database value {basis}, but transactions are committed only up to {last}"
            ));
        }
        let differs = |entity: &&Entity| {
            let facts = self.facts.get(*entity).into_iter().flatten();
            let found = database.fact(entity, basis);
            match facts.rev().find(|fact| fact.basis <= basis) {
                Some(committed) => found != *committed,
                None => found.value.is_some(),
            }
        };
        match self.facts.keys().find(differs) {
            Some(entity) => self.violated(format!(
                "{peer} reads another fact about {entity} in database value {basis} than was committed"
            )),
            None => Ok(()),
        }
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::super::{Config, Hash, Message, Root, Settings, cluster};
    use super::*;
    use crate::transactor::{Peer, Txn};
    use splitbrain_core::{Context, Journal, Links, Node, Purpose, Seed, Status, SyncId, Time};

    /// Lets a process handle an event, and ignores its effects.
    pub(super) fn handle<R>(event: impl FnOnce(&mut Context<'_, Process>) -> R) -> R {
        let mut rng = Seed(0).stream(Purpose::User(0));
        let (mut next_sync, mut effects) = (SyncId(0), Vec::new());
        let id = NodeId::from_index(0);
        event(&mut Context::new(id, Time::ZERO, &mut rng, &mut next_sync, &mut effects, None))
    }

    pub(super) fn segment(basis: u64, value: &str) -> Arc<Segment> {
        let basis = Basis(basis);
        let fact = Fact { basis, entity: "x".into(), value: Some(value.into()) };
        let txn = Txn { basis, request: (NodeId::from_index(1), basis.0), facts: [fact].into() };
        Arc::new(Segment { previous: None, txns: vec![txn] })
    }

    /// The storage with this root and segment.
    fn storage(basis: u64, head: Hash, stored: &Arc<Segment>) -> Process {
        let root = Root { version: basis, basis: Basis(basis), head, ..Root::default() };
        let records =
            vec![super::super::Record::Segment(stored.clone()), super::super::Record::Root(root)];
        handle(|cx| Process::start(&Config::Storage, Journal::from_records(records), cx))
    }

    pub(super) fn observe(
        invariant: &mut dyn Invariant<Process>,
        processes: [Process; 2],
    ) -> Result<(), Violation> {
        let (nodes, links) = (processes.map(Some), Links::all_connected(2));
        let cluster = Cluster::new(Time::ZERO, &nodes, &[Status::Up; 2], &links);
        (0..2).try_for_each(|index| invariant.observe(cluster, NodeId::from_index(index)))
    }

    /// A peer whose copy contains this segment.
    pub(super) fn peer(segment: Option<Arc<Segment>>) -> Process {
        let Some(Config::Peer(member)) = cluster(2, 1, Settings::default()).pop() else {
            unreachable!("the last process is a peer");
        };
        let mut peer = handle(|cx| Peer::start(&member, cx));
        if let Some(segment) = segment {
            handle(|cx| peer.on_message(NodeId::from_index(1), Message::Report(segment), cx));
        }
        Process::Peer(peer)
    }

    #[test]
    fn another_transaction_at_the_same_place_is_a_violation() {
        let mut invariant = LogComplete::default();
        for (value, is_valid) in [("a", true), ("b", false)] {
            let stored = segment(1, value);
            let storage = storage(1, stored.content_hash(), &stored);
            assert_eq!(observe(&mut invariant, [storage, peer(None)]).is_ok(), is_valid);
        }
    }

    #[test]
    fn a_missing_segment_or_a_shorter_log_is_a_violation() {
        let stored = segment(1, "a");
        let head = stored.content_hash();
        let mut invariant = LogComplete::default();
        assert_eq!(observe(&mut invariant, [storage(1, head, &stored), peer(None)]), Ok(()));
        let violation =
            observe(&mut invariant, [storage(0, head, &stored), peer(None)]).unwrap_err();
        assert_eq!(violation.what, "the log went back from transaction 1 to 0");
        let missing = storage(2, Hash(7), &stored);
        let violation = observe(&mut invariant, [missing, peer(None)]).unwrap_err();
        assert!(
            violation.what.starts_with("the log up to transaction 2 has a segment"),
            "{violation}"
        );
    }

    #[test]
    fn a_peer_with_other_or_uncommitted_values_is_a_violation() {
        let stored = segment(1, "a");
        let storage = || storage(1, stored.content_hash(), &stored);
        let check = |peer| observe(&mut ValuesImmutable::default(), [storage(), peer]);
        assert_eq!(check(peer(Some(stored.clone()))), Ok(()));
        let violation = check(peer(Some(segment(1, "b")))).unwrap_err();
        assert!(violation.what.contains("another fact about x"), "{violation}");
        let violation = check(peer(Some(segment(2, "b")))).unwrap_err();
        assert!(violation.what.ends_with("committed only up to 1"), "{violation}");
    }
}
