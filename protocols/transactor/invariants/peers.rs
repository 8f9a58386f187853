//! What each peer is promised. Jepsen's report on Datomic Pro 1.0.7075 (2024) describes them.
//!
//! The invariants compare the answers of the peers, and remember them when a peer restarts.

use super::super::{Answered, Basis, Op, Peer, Process};
use splitbrain_core::{Cluster, Invariant, NodeId, NodeMap, Violation};

/// The number of the latest operation of each peer that an invariant has checked.
#[derive(Clone, Debug, Default)]
struct Checked(NodeMap<u64>);

impl Checked {
    /// Returns the answer that this peer got in the current event, if there is one.
    fn new_answer<'a>(&mut self, id: NodeId, peer: &'a Peer) -> Option<&'a Answered> {
        let answered = peer.answered()?;
        (self.0.insert(id, answered.number) != Some(answered.number)).then_some(answered)
    }
}

fn peer<'a>(cluster: &Cluster<'a, Process>, id: NodeId) -> Option<&'a Peer> {
    cluster.node(id).and_then(Process::peer)
}

/// A peer never returns to an older database value, and it sees its own transactions. Only a read
/// with `as_of` can return an older value.
#[derive(Clone, Debug, Default)]
pub struct SessionOrder {
    checked: Checked,
    /// The latest database value that each peer has seen.
    seen: NodeMap<Basis>,
}

impl Invariant<Process> for SessionOrder {
    fn property(&self) -> &'static str {
        "strong-session-serializability"
    }

    fn observe(&mut self, cluster: Cluster<'_, Process>, touched: NodeId) -> Result<(), Violation> {
        let answered =
            peer(&cluster, touched).and_then(|peer| self.checked.new_answer(touched, peer));
        let Some(Answered { op, ret, .. }) = answered else {
            return Ok(());
        };
        let (basis, seen) = (ret.basis(), self.seen.or_insert(touched, Basis(0)));
        let needed = match op {
            Op::Read { as_of: Some(as_of), .. } => (*seen).min(*as_of),
            _ => *seen,
        };
        *seen = basis.max(*seen);
        if basis < needed {
            return self.violated(format!(
                "{touched} reads database value {basis}, although it has already seen {needed}"
            ));
        }
        Ok(())
    }
}

/// A read with `as_of` returns this database value. If the peer's copy does not contain it yet, the
/// read returns the latest one of the copy.
#[derive(Clone, Debug, Default)]
pub struct AsOf {
    checked: Checked,
}

impl Invariant<Process> for AsOf {
    fn property(&self) -> &'static str {
        "as-of"
    }

    fn observe(&mut self, cluster: Cluster<'_, Process>, touched: NodeId) -> Result<(), Violation> {
        let Some(peer) = peer(&cluster, touched) else {
            return Ok(());
        };
        let Some(Answered { op: Op::Read { as_of: Some(as_of), .. }, ret, .. }) =
            self.checked.new_answer(touched, peer)
        else {
            return Ok(());
        };
        let (basis, latest) = (ret.basis(), peer.log().database().basis());
        if basis != latest.min(*as_of) {
            return self.violated(format!(
                "{touched} asked for database value {as_of} and got {basis}. Its copy contains all up \
                 to {latest}"
            ));
        }
        Ok(())
    }
}

/// A read after `sync` sees everything that any peer had seen before the `sync` began.
#[derive(Clone, Debug, Default)]
pub struct SyncGuarantee {
    checked: Checked,
    /// The latest database value that a peer has seen.
    latest: Basis,
    /// For each operation in progress: its number, and `latest` when it began.
    started: NodeMap<(u64, Basis)>,
}

impl Invariant<Process> for SyncGuarantee {
    fn property(&self) -> &'static str {
        "sync"
    }

    fn observe(&mut self, cluster: Cluster<'_, Process>, touched: NodeId) -> Result<(), Violation> {
        let Some(peer) = peer(&cluster, touched) else {
            return Ok(());
        };
        // A peer that answers `sync` without the transactor ends it in the event that started it.
        let answered = self.checked.new_answer(touched, peer);
        let number = peer.in_progress().or(answered.map(|answered| answered.number));
        if let Some(number) = number
            && self.started.get(&touched).is_none_or(|(known, _)| *known != number)
        {
            self.started.insert(touched, (number, self.latest));
        }
        let Some(Answered { op, ret, .. }) = answered else {
            return Ok(());
        };
        let (basis, before) = (ret.basis(), self.started.get(&touched).map(|(_, before)| *before));
        if let Some(before) = before.filter(|before| basis < *before)
            && matches!(op, Op::SyncRead { .. })
        {
            return self.violated(format!(
                "{touched} reads database value {basis} after sync, although {before} existed before \
                 the sync began"
            ));
        }
        self.latest = self.latest.max(basis);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::{handle, observe, peer, segment};
    use super::*;
    use crate::transactor::Ret;

    /// The result of an operation that depends on this database value.
    fn facts(basis: u64) -> Ret {
        Ret::Facts { basis: Basis(basis), facts: Vec::new() }
    }

    fn read(as_of: Option<u64>) -> Op {
        Op::Read { entities: Vec::new(), as_of: as_of.map(Basis) }
    }

    fn sync() -> Op {
        Op::SyncRead { entities: Vec::new() }
    }

    fn start(process: &mut Process, op: Op) {
        let Process::Peer(peer) = process else { unreachable!("it is a peer") };
        peer.start_operation(op);
    }

    fn end(process: &mut Process, basis: u64) {
        let Process::Peer(peer) = process else { unreachable!("it is a peer") };
        handle(|cx| peer.end_operation(facts(basis), cx));
    }

    /// Checks operations of one peer, each with the database value that it returns. The peer restarts
    /// before each operation.
    fn check(
        invariant: &mut dyn Invariant<Process>,
        operations: &[(Op, u64)],
    ) -> Result<(), Violation> {
        for (number, (op, basis)) in (1..).zip(operations) {
            let mut process = peer(Some(segment(9, "a")));
            (0..number).for_each(|_| start(&mut process, op.clone()));
            end(&mut process, *basis);
            observe(invariant, [process, peer(None)])?;
        }
        Ok(())
    }

    #[test]
    fn a_peer_returns_to_an_older_database_value_only_with_as_of() {
        let check = |operations: &[(Op, u64)]| check(&mut SessionOrder::default(), operations);
        assert_eq!(check(&[(read(None), 5), (read(Some(3)), 3), (read(None), 5)]), Ok(()));
        let violation = check(&[(read(None), 5), (read(None), 4)]).unwrap_err();
        assert!(violation.what.ends_with("already seen 5"), "{violation}");
        let violation = check(&[(read(None), 5), (read(Some(3)), 2)]).unwrap_err();
        assert!(violation.what.ends_with("already seen 3"), "{violation}");
    }

    #[test]
    fn a_read_returns_the_past_database_value_that_it_names() {
        let check = |as_of, basis| check(&mut AsOf::default(), &[(read(Some(as_of)), basis)]);
        assert_eq!(check(3, 3), Ok(()));
        // The copy contains the database values up to 9.
        assert_eq!(check(12, 9), Ok(()));
        for (as_of, basis) in [(3, 9), (3, 2), (12, 8)] {
            assert!(check(as_of, basis).is_err(), "{as_of} {basis}");
        }
    }

    #[test]
    fn a_read_after_sync_that_misses_an_earlier_transaction_is_a_violation() {
        let mut invariant = SyncGuarantee::default();
        let [mut first, mut second] = [peer(None), peer(None)];
        start(&mut second, sync());
        assert_eq!(observe(&mut invariant, [first.clone(), second.clone()]), Ok(()));
        start(&mut first, read(None));
        end(&mut first, 5);
        assert_eq!(observe(&mut invariant, [first.clone(), second.clone()]), Ok(()));
        // This `sync` began before anybody had seen database value 5.
        end(&mut second, 4);
        assert_eq!(observe(&mut invariant, [first.clone(), second.clone()]), Ok(()));
        start(&mut second, sync());
        end(&mut second, 4);
        let violation = observe(&mut invariant, [first, second]).unwrap_err();
        assert!(violation.what.contains("although 5 existed"), "{violation}");
    }
}
