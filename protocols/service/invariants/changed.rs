//! Tracks which nodes have changed since an earlier check.

use splitbrain_core::{NodeId, NodeMap, SortedMap};

/// Nodes in the order of their latest change. With this order, a check finds the nodes that have
/// changed since the previous check, without looking at the others. A change costs O(log n) time.
#[derive(Debug, Default)]
pub(crate) struct ChangedNodes {
    count: u64,
    /// The number of the latest change of each node. `by_change` is the inverse map.
    last: NodeMap<u64>,
    by_change: SortedMap<u64, NodeId>,
}

impl ChangedNodes {
    /// Records a change of a node.
    pub(crate) fn note(&mut self, node: NodeId) {
        self.count += 1;
        if let Some(before) = self.last.insert(node, self.count) {
            self.by_change.remove(&before);
        }
        self.by_change.insert(self.count, node);
    }

    /// Returns the number of changes so far.
    pub(crate) fn count(&self) -> u64 {
        self.count
    }

    /// Returns the nodes that have changed after the change with this number.
    pub(crate) fn since(&self, count: u64) -> impl Iterator<Item = NodeId> {
        self.by_change.range(count + 1..).map(|(_, node)| *node)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_node_is_listed_once_at_its_latest_change() {
        let node = NodeId::from_index;
        let mut changed = ChangedNodes::default();
        for index in [1, 2, 1, 3] {
            changed.note(node(index));
        }
        let since = |count| changed.since(count).collect::<Vec<_>>();
        assert_eq!(since(0), [node(2), node(1), node(3)]);
        assert_eq!(since(2), [node(1), node(3)]);
        assert_eq!(since(changed.count()), []);
    }
}
