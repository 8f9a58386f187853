//! A map with a slot for each node.

use crate::NodeId;
use std::fmt;
use std::ops::Index;

/// A map from nodes to values, with the methods of a [`SortedMap`](crate::SortedMap).
///
/// It finds a value without a search, so it suits the state that an invariant reads after every
/// event. Its memory and the time of an iteration grow with the highest ID that it has contained.
/// For a few nodes of a large cluster, a `SortedMap` is better.
#[derive(Clone)]
pub struct NodeMap<V> {
    /// The entry of a node is at the index of this node.
    slots: Vec<Option<(NodeId, V)>>,
    len: usize,
}

impl<V> NodeMap<V> {
    /// Creates an empty map.
    pub const fn new() -> Self {
        NodeMap { slots: Vec::new(), len: 0 }
    }

    /// The number of entries.
    pub fn len(&self) -> usize {
        self.len
    }

    /// Whether the map has no entries.
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Removes all entries.
    pub fn clear(&mut self) {
        self.slots.clear();
        self.len = 0;
    }

    /// The entries in ascending order of their nodes.
    pub fn iter(&self) -> impl Iterator<Item = (&NodeId, &V)> + Clone {
        self.slots.iter().filter_map(parts)
    }

    /// The entries of the nodes after this one, in ascending order.
    pub fn after(&self, node: NodeId) -> impl Iterator<Item = (&NodeId, &V)> + Clone {
        self.slots.get(node.index() + 1..).unwrap_or_default().iter().filter_map(parts)
    }

    /// The nodes in ascending order.
    pub fn keys(&self) -> impl Iterator<Item = &NodeId> + Clone {
        self.iter().map(|(node, _)| node)
    }

    /// Whether this node has a value.
    #[inline]
    pub fn contains_key(&self, node: &NodeId) -> bool {
        self.get(node).is_some()
    }

    /// The value of this node.
    #[inline]
    pub fn get(&self, node: &NodeId) -> Option<&V> {
        self.slots.get(node.index())?.as_ref().map(|(_, value)| value)
    }

    /// The value of this node, for changing it.
    #[inline]
    pub fn get_mut(&mut self, node: &NodeId) -> Option<&mut V> {
        self.slots.get_mut(node.index())?.as_mut().map(|(_, value)| value)
    }

    /// Sets the value of a node, and returns its earlier value.
    #[inline]
    pub fn insert(&mut self, node: NodeId, value: V) -> Option<V> {
        self.make_room(node);
        let earlier = self.slots[node.index()].replace((node, value));
        self.len += usize::from(earlier.is_none());
        earlier.map(|(_, value)| value)
    }

    /// Removes and returns the value of a node.
    #[inline]
    pub fn remove(&mut self, node: &NodeId) -> Option<V> {
        let (_, value) = self.slots.get_mut(node.index())?.take()?;
        self.len -= 1;
        Some(value)
    }

    /// Returns the value of a node. If it has none, inserts this one.
    #[inline]
    pub fn or_insert(&mut self, node: NodeId, value: V) -> &mut V {
        self.or_insert_with(node, || value)
    }

    /// Returns the value of a node. If it has none, inserts the result of `value`.
    #[inline]
    pub fn or_insert_with(&mut self, node: NodeId, value: impl FnOnce() -> V) -> &mut V {
        self.make_room(node);
        let entry = self.slots[node.index()].get_or_insert_with(|| {
            self.len += 1;
            (node, value())
        });
        &mut entry.1
    }

    /// Returns the value of a node. If it has none, inserts the default value.
    #[inline]
    pub fn or_default(&mut self, node: NodeId) -> &mut V
    where
        V: Default,
    {
        self.or_insert_with(node, V::default)
    }

    /// Removes the entries for which `keep` returns false.
    pub fn retain(&mut self, mut keep: impl FnMut(&NodeId, &mut V) -> bool) {
        for slot in &mut self.slots {
            let removed = slot.take_if(|(node, value)| !keep(node, value));
            self.len -= usize::from(removed.is_some());
        }
    }

    #[inline]
    fn make_room(&mut self, node: NodeId) {
        if node.index() >= self.slots.len() {
            self.grow(node.index() + 1);
        }
    }

    #[cold]
    fn grow(&mut self, slots: usize) {
        self.slots.resize_with(slots, || None);
    }
}

#[expect(clippy::ref_option, reason = "this is the item of an iterator over the slots")]
fn parts<V>(slot: &Option<(NodeId, V)>) -> Option<(&NodeId, &V)> {
    slot.as_ref().map(|(node, value)| (node, value))
}

impl<V> Default for NodeMap<V> {
    fn default() -> Self {
        NodeMap::new()
    }
}

impl<V: fmt::Debug> fmt::Debug for NodeMap<V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self.iter()).finish()
    }
}

/// Panics if the node has no value.
impl<V> Index<&NodeId> for NodeMap<V> {
    type Output = V;

    fn index(&self, node: &NodeId) -> &V {
        self.get(node).unwrap_or_else(|| panic!("the map has no value for {node}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Purpose, Seed};
    use std::collections::BTreeMap;
    use std::ops::Bound::{Excluded, Unbounded};

    #[test]
    fn random_changes_give_the_same_results_as_in_a_btree_map() {
        let mut rng = Seed(0).stream(Purpose::User(0));
        let (mut map, mut model) = (NodeMap::new(), BTreeMap::new());
        for value in 0..2_000 {
            let node = NodeId::from_index(rng.index(12));
            match rng.index(20) {
                0 => {
                    map.clear();
                    model.clear();
                }
                1 => {
                    map.retain(|_, value| *value % 2 == 0);
                    model.retain(|_, value| *value % 2 == 0);
                }
                2..8 => assert_eq!(map.remove(&node), model.remove(&node)),
                8..14 => assert_eq!(map.insert(node, value), model.insert(node, value)),
                _ => assert_eq!(map.or_insert(node, value), model.entry(node).or_insert(value)),
            }
            assert_eq!((map.len(), map.get(&node)), (model.len(), model.get(&node)));
            assert!(map.iter().eq(&model));
            assert!(map.after(node).eq(model.range((Excluded(node), Unbounded))));
        }
    }
}
