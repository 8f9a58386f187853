//! Shows the inputs and the effects of handler calls to the invariants that read them.

use super::World;
use splitbrain_core::{Input, Invariant, Node, NodeId, Violation};

/// The invariants of a run.
pub(super) type Invariants<N> = [Box<dyn Invariant<N>>];

#[derive(Clone, Debug, Default)]
pub(super) struct Traffic {
    /// The positions of the invariants that read traffic. Calls of all others would only cost time.
    readers: Vec<usize>,
    /// The first violation in the current event. It is reported when the event is complete, so the
    /// digest of a run does not depend on the method in which an invariant has noticed it.
    pub(super) violation: Option<Violation>,
}

impl Traffic {
    pub(super) fn select_readers<N: Node>(&mut self, invariants: &Invariants<N>) {
        self.violation = None;
        self.readers.clear();
        self.readers.extend((0..invariants.len()).filter(|nth| invariants[*nth].reads_traffic()));
    }
}

impl<N: Node> World<N> {
    #[inline]
    pub(super) fn show_input(
        &mut self,
        invariants: &mut Invariants<N>,
        node: NodeId,
        input: Input<'_, N>,
    ) {
        for nth in &self.traffic.readers {
            invariants[*nth].on_input(self.cluster(), node, input);
        }
    }

    #[inline]
    pub(super) fn show_effects(&mut self, invariants: &mut Invariants<N>, node: NodeId) {
        for nth in &self.traffic.readers {
            if let Err(violation) = invariants[*nth].on_effects(self.cluster(), node, &self.effects)
            {
                self.traffic.violation.get_or_insert(violation);
            }
        }
    }
}
