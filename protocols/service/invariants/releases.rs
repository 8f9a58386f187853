//! Finds the operations that have given up a lease in the latest event.

use super::super::Client;
use super::super::client::Release;
use splitbrain_core::{NodeId, NodeMap};

/// The number of releases of each client that an invariant has seen.
#[derive(Debug, Default)]
pub(super) struct SeenReleases(NodeMap<u64>);

impl SeenReleases {
    /// Returns the releases since the previous call for this node.
    pub(super) fn new_of<'a>(&mut self, node: NodeId, client: &'a Client) -> &'a [Release] {
        let (count, latest) = client.released();
        newest(latest, count, self.0.insert(node, count).unwrap_or(0))
    }
}

/// Returns the unseen items of a list that ends with item number `count`. After a restart, `count`
/// is zero again.
pub(super) fn newest<T>(latest: &[T], count: u64, seen: u64) -> &[T] {
    &latest[latest.len().saturating_sub(count.saturating_sub(seen) as usize)..]
}
