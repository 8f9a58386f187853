//! What each peer is promised. Jepsen's report on Datomic Pro 1.0.7075 (2024) describes them.
//!
//! The invariants compare the answers of the peers, and remember them when a peer restarts.

use super::super::{Basis, Op, Process};
use splitbrain_core::{
    Cluster, Effect, Input, Invariant, NodeId, NodeMap, OpId, Outcome, SortedMap, Violation,
};

/// The operations in progress, each with the latest database value that a peer had seen when it
/// began.
#[derive(Clone, Debug, Default)]
struct Operations {
    started: SortedMap<OpId, (Op, Basis)>,
    latest: Basis,
}

/// A successful operation.
struct Success {
    op: Op,
    /// The database value of its result.
    basis: Basis,
    /// The latest database value that a peer had seen when it began.
    before: Basis,
}

impl Operations {
    fn on_input(&mut self, input: Input<'_, Process>) {
        if let Input::Operation { id, op } = input {
            self.started.insert(id, (op.clone(), self.latest));
        }
    }

    fn on_effect(&mut self, effect: &Effect<Process>) -> Option<Success> {
        let Effect::Complete { id, outcome } = effect else { return None };
        let (op, before) = self.started.remove(id)?;
        let Outcome::Ok(ret) = outcome else { return None };
        self.latest = self.latest.max(ret.basis());
        Some(Success { op, basis: ret.basis(), before })
    }
}

/// Describes what is wrong with a successful operation of a peer.
type Check<I> = fn(&mut I, Cluster<'_, Process>, NodeId, Success) -> Option<String>;

/// Implements `Invariant` with a [`Check`].
macro_rules! checks_answers {
    ($invariant:ty, $property:literal, $check:expr) => {
        impl Invariant<Process> for $invariant {
            fn property(&self) -> &'static str {
                $property
            }

            fn observe(&mut self, _: Cluster<'_, Process>, _: NodeId) -> Result<(), Violation> {
                Ok(())
            }

            fn reads_traffic(&self) -> bool {
                true
            }

            fn on_input(&mut self, _: Cluster<'_, Process>, _: NodeId, input: Input<'_, Process>) {
                self.operations.on_input(input);
            }

            fn on_effects(
                &mut self,
                cluster: Cluster<'_, Process>,
                node: NodeId,
                effects: &[Effect<Process>],
            ) -> Result<(), Violation> {
                let check: Check<Self> = $check;
                let found = effects.iter().find_map(|effect| {
                    let success = self.operations.on_effect(effect)?;
                    check(self, cluster, node, success)
                });
                found.map_or(Ok(()), |what| self.violated(format!("{node} {what}")))
            }
        }
    };
}

/// A peer never returns to an older database value, and it sees its own transactions. Only a read
/// with `as_of` can return an older value.
#[derive(Clone, Debug, Default)]
pub struct SessionOrder {
    operations: Operations,
    /// The latest database value that each peer has seen.
    seen: NodeMap<Basis>,
}

checks_answers!(SessionOrder, "strong-session-serializability", |this, _, peer, success| {
    let (basis, seen) = (success.basis, this.seen.or_insert(peer, Basis(0)));
    let needed = match success.op {
        Op::Read { as_of: Some(as_of), .. } => (*seen).min(as_of),
        _ => *seen,
    };
    *seen = basis.max(*seen);
    (basis < needed)
        .then(|| format!("reads database value {basis}, although it has already seen {needed}"))
});

/// A read with `as_of` returns this database value. If the peer's copy does not contain it yet, the
/// read returns the latest one of the copy.
#[derive(Clone, Debug, Default)]
pub struct AsOf {
    operations: Operations,
}

checks_answers!(AsOf, "as-of", |_, cluster, peer, Success { op, basis, .. }| {
    let Op::Read { as_of: Some(as_of), .. } = op else { return None };
    let latest = cluster.node(peer)?.peer()?.log().database().basis();
    (basis != latest.min(as_of)).then(|| {
        format!(
            "asked for database value {as_of} and got {basis}. Its copy contains all up to {latest}"
        )
    })
});

/// A read after `sync` sees everything that any peer had seen before the `sync` began.
#[derive(Clone, Debug, Default)]
pub struct SyncGuarantee {
    operations: Operations,
}

checks_answers!(SyncGuarantee, "sync", |_, _, _, Success { op, basis, before }| {
    (matches!(op, Op::SyncRead { .. }) && basis < before).then(|| {
        format!(
            "reads database value {basis} after sync, although {before} existed before the sync \
             began"
        )
    })
});

#[cfg(test)]
mod tests {
    use super::super::tests::{peer, segment};
    use super::*;
    use crate::replica::traffic::show;
    use crate::transactor::Ret;
    use splitbrain_core::Time;

    fn read(as_of: Option<u64>) -> Op {
        Op::Read { entities: Vec::new(), as_of: as_of.map(Basis) }
    }

    fn sync() -> Op {
        Op::SyncRead { entities: Vec::new() }
    }

    /// Starts an operation at a peer. In the same event, the operation `ended` returns a database
    /// value. The state of the peer has no trace of either.
    fn event(
        invariant: &mut dyn Invariant<Process>,
        (id, op): (u64, &Op),
        ended: Option<(u64, u64)>,
    ) -> Result<(), String> {
        let end = ended.map(|(id, basis)| {
            let ret = Ret::Facts { basis: Basis(basis), facts: Vec::new() };
            Effect::Complete { id: OpId(id), outcome: Outcome::Ok(ret) }
        });
        let (nodes, input) =
            ([Some(peer(Some(segment(9, "a"))))], Input::Operation { id: OpId(id), op });
        show(invariant, (&nodes, Time::ZERO), (0, input), end.as_slice())
    }

    /// Checks operations of one peer, each with the database value that it returns.
    fn check(
        invariant: &mut dyn Invariant<Process>,
        operations: &[(Op, u64)],
    ) -> Result<(), String> {
        let mut numbered = (1..).zip(operations);
        numbered.try_for_each(|(id, (op, basis))| event(invariant, (id, op), Some((id, *basis))))
    }

    #[test]
    fn a_peer_returns_to_an_older_database_value_only_with_as_of() {
        let check = |operations: &[(Op, u64)]| check(&mut SessionOrder::default(), operations);
        assert_eq!(check(&[(read(None), 5), (read(Some(3)), 3), (read(None), 5)]), Ok(()));
        let what = check(&[(read(None), 5), (read(None), 4)]).unwrap_err();
        assert!(what.ends_with("already seen 5"), "{what}");
        let what = check(&[(read(None), 5), (read(Some(3)), 2)]).unwrap_err();
        assert!(what.ends_with("already seen 3"), "{what}");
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
        assert_eq!(event(&mut invariant, (1, &sync()), None), Ok(()));
        assert_eq!(event(&mut invariant, (2, &read(None)), Some((2, 5))), Ok(()));
        // The first `sync` began before anybody had seen database value 5.
        assert_eq!(event(&mut invariant, (3, &sync()), Some((1, 4))), Ok(()));
        let what = event(&mut invariant, (4, &sync()), Some((3, 4))).unwrap_err();
        assert!(what.contains("although 5 existed"), "{what}");
    }
}
