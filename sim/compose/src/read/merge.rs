//! Merges a later file or service into an earlier one, as in "Merge and override" of the Compose
//! Specification. Both are in their long forms.

use super::shape::{Shape, unique};
use crate::node::{Data, Merge, Node};

/// The tags of `over` stay in the result. So `!reset` in a service acts on the service that it
/// extends, and then on the earlier files. [`settle`] removes the tags.
pub(crate) fn merge(base: &mut Node, over: Node, shape: &Shape) {
    match (shape.long(), &mut base.data, over.data) {
        (Shape::Command | Shape::Test, _, data) => *base = Node { data, ..over },
        (_, _, data) if over.merge != Merge::Add => *base = Node { data, ..over },
        (_, _, Data::Null) => {}
        (shape, Data::List(items), Data::List(further)) => {
            items.extend(further);
            if let Shape::List(_, identity) | Shape::Ports(_, identity) = shape {
                *items = unique(std::mem::take(items), *identity);
            }
        }
        (shape, Data::Map(map), Data::Map(further)) => {
            for (key, value) in further {
                // A variable without a value replaces one that has a value.
                let is_pair = matches!(shape, Shape::Pairs(_));
                match map.get_mut(&key) {
                    Some(old) if !(is_pair || key == "logging" && other_driver(old, &value)) => {
                        merge(old, value, shape.child(&key));
                    }
                    _ => drop(map.insert(key, value)),
                }
            }
        }
        (_, _, data) => *base = Node { data, ..over },
    }
}

fn other_driver(old: &Node, new: &Node) -> bool {
    old.get("driver").zip(new.get("driver")).is_some_and(|(old, new)| old.text() != new.text())
}

/// Removes the values with `!reset`, and all tags.
pub(crate) fn settle(node: &mut Node) {
    node.merge = Merge::Add;
    match &mut node.data {
        Data::List(items) => items.retain(|item| item.merge != Merge::Reset),
        Data::Map(map) => map.retain(|_, value| value.merge != Merge::Reset),
        _ => {}
    }
    node.children_mut().into_iter().for_each(settle);
}
