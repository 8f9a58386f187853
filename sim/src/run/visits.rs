//! Finds the servers that the final operations of a protocol have not reached.
//!
//! The harness chooses the client of a final operation, but the client chooses the server.

use splitbrain_core::{Cluster, Input, Invariant, Node, NodeId, Violation};
use std::cell::RefCell;
use std::collections::BTreeSet;
use std::rc::Rc;

/// The servers that have got an operation, or a message of a client. A clone shares them, so one
/// can be among the invariants of the engine.
#[derive(Clone, Debug)]
pub(super) struct Visits {
    servers: usize,
    visited: Rc<RefCell<BTreeSet<NodeId>>>,
}

impl Visits {
    pub(super) fn new(servers: usize) -> Visits {
        Visits { servers, visited: Rc::default() }
    }

    /// Returns the servers without a visit. `repetitions` is the number of clients that have run the
    /// final operations.
    pub(super) fn missed(&self, repetitions: usize) -> Vec<NodeId> {
        let visited = self.visited.borrow();
        // Not every engine shows the messages of services. Each client is then assumed to have its
        // own server.
        if visited.is_empty() && repetitions >= self.servers {
            return Vec::new();
        }
        (0..self.servers).map(NodeId::from_index).filter(|it| !visited.contains(it)).collect()
    }
}

impl<N: Node> Invariant<N> for Visits {
    fn property(&self) -> &'static str {
        "final-reads"
    }

    fn observe(&mut self, _: Cluster<'_, N>, _: NodeId) -> Result<(), Violation> {
        Ok(())
    }

    fn reads_traffic(&self) -> bool {
        true
    }

    fn on_input(&mut self, _: Cluster<'_, N>, node: NodeId, input: Input<'_, N>) {
        let is_from_client = match input {
            Input::Operation { .. } => true,
            Input::Message { from, .. } => from.index() >= self.servers,
            _ => false,
        };
        if is_from_client && node.index() < self.servers {
            self.visited.borrow_mut().insert(node);
        }
    }
}
