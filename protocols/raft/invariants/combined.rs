//! Calls only the invariants that an event can affect.

use super::Peer;
use super::observations::Observations;
use super::server_state::Changes;
use splitbrain_core::{Cluster, Effect, Input, Invariant, NodeId, Violation};
use std::fmt::Debug;

/// Finds out once per event which parts of the state have changed, and calls only the invariants
/// that read these parts.
#[derive(Debug)]
pub(super) struct Combined<L> {
    pub(super) observations: Observations,
    pub(super) invariants: L,
}

impl<L: InvariantList> Invariant<Peer> for Combined<L> {
    fn property(&self) -> &'static str {
        "raft"
    }

    fn observe(&mut self, cluster: Cluster<'_, Peer>, touched: NodeId) -> Result<(), Violation> {
        let changes = self.observations.changes(&cluster, touched);
        if changes.is_empty() {
            return Ok(());
        }
        self.invariants.observe(changes, &cluster, touched)
    }

    fn reads_traffic(&self) -> bool {
        true
    }

    fn on_input(&mut self, cluster: Cluster<'_, Peer>, node: NodeId, input: Input<'_, Peer>) {
        self.invariants.on_input(&cluster, node, input);
    }

    fn on_effects(
        &mut self,
        cluster: Cluster<'_, Peer>,
        node: NodeId,
        effects: &[Effect<Peer>],
    ) -> Result<(), Violation> {
        self.invariants.on_effects(&cluster, node, effects)
    }
}

/// Invariants, each with the parts of the state that it reads. `()` is the empty list.
///
/// The type of a list contains the types of its invariants, so the compiler can inline them. Most
/// of them return after a few comparisons, which cost less than a call through a pointer.
pub(super) trait InvariantList: Debug + Sized + 'static {
    /// Appends an invariant.
    fn and<I>(self, reads: Changes, invariant: I) -> Appended<Self, I> {
        Appended { earlier: self, reads, invariant }
    }

    /// Calls the invariants that read any of these parts, in the order of the list.
    fn observe(
        &mut self,
        changes: Changes,
        cluster: &Cluster<'_, Peer>,
        touched: NodeId,
    ) -> Result<(), Violation>;

    fn on_input(&mut self, _: &Cluster<'_, Peer>, _: NodeId, _: Input<'_, Peer>) {}

    fn on_effects(
        &mut self,
        _: &Cluster<'_, Peer>,
        _: NodeId,
        _: &[Effect<Peer>],
    ) -> Result<(), Violation> {
        Ok(())
    }

    /// Skips the properties that `is_checked` does not accept.
    fn select(&mut self, is_checked: &dyn Fn(&str) -> bool);

    fn into_vec(self) -> Vec<Box<dyn Invariant<Peer>>>;
}

impl InvariantList for () {
    #[inline]
    fn observe(&mut self, _: Changes, _: &Cluster<'_, Peer>, _: NodeId) -> Result<(), Violation> {
        Ok(())
    }

    fn select(&mut self, _: &dyn Fn(&str) -> bool) {}

    fn into_vec(self) -> Vec<Box<dyn Invariant<Peer>>> {
        Vec::new()
    }
}

/// A list of invariants: those in `earlier`, followed by one more.
#[derive(Debug)]
pub(super) struct Appended<L, I> {
    earlier: L,
    /// Empty if the property is not checked.
    reads: Changes,
    invariant: I,
}

impl<L: InvariantList, I: Invariant<Peer> + 'static> InvariantList for Appended<L, I> {
    #[expect(clippy::inline_always, reason = "the whole list must become one function")]
    #[inline(always)]
    fn observe(
        &mut self,
        changes: Changes,
        cluster: &Cluster<'_, Peer>,
        touched: NodeId,
    ) -> Result<(), Violation> {
        self.earlier.observe(changes, cluster, touched)?;
        if changes.overlaps(self.reads) {
            self.invariant.observe(*cluster, touched)?;
        }
        Ok(())
    }

    #[inline]
    fn on_input(&mut self, cluster: &Cluster<'_, Peer>, node: NodeId, input: Input<'_, Peer>) {
        self.earlier.on_input(cluster, node, input);
        if !self.reads.is_empty() {
            self.invariant.on_input(*cluster, node, input);
        }
    }

    #[inline]
    fn on_effects(
        &mut self,
        cluster: &Cluster<'_, Peer>,
        node: NodeId,
        effects: &[Effect<Peer>],
    ) -> Result<(), Violation> {
        self.earlier.on_effects(cluster, node, effects)?;
        if self.reads.is_empty() {
            Ok(())
        } else {
            self.invariant.on_effects(*cluster, node, effects)
        }
    }

    fn select(&mut self, is_checked: &dyn Fn(&str) -> bool) {
        self.earlier.select(is_checked);
        if !is_checked(self.invariant.property()) {
            self.reads = Changes::default();
        }
    }

    fn into_vec(self) -> Vec<Box<dyn Invariant<Peer>>> {
        let mut all = self.earlier.into_vec();
        all.push(Box::new(self.invariant));
        all
    }
}
