//! What reaches a node from outside.

use crate::{Node, NodeId, OpId, SyncError, SyncId};

/// The cause of one handler call. See [`Invariant::on_input`](crate::Invariant::on_input).
#[expect(missing_docs, reason = "the names of the fields describe them")]
#[derive(Debug)]
#[non_exhaustive]
pub enum Input<'a, N: Node> {
    /// The node starts, for the first time or after a crash.
    Start,
    /// A message has arrived.
    Message { from: NodeId, message: &'a N::Message },
    /// A timer has expired.
    Timer(N::Timer),
    /// A client starts an operation.
    Operation { id: OpId, op: &'a N::Op },
    /// This sync is durable, and the output that waited only for it has left.
    Synced(SyncId),
    /// This sync and all earlier pending ones have failed.
    SyncFailed(SyncId, SyncError),
}

#[expect(clippy::expl_impl_clone_on_copy, reason = "`derive` would require `N: Copy`")]
impl<N: Node> Clone for Input<'_, N> {
    fn clone(&self) -> Self {
        *self
    }
}
impl<N: Node> Copy for Input<'_, N> {}
