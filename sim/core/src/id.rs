//! IDs of nodes, operations and syncs.

use serde::{Deserialize, Serialize};
use std::fmt;
use std::str::FromStr;

/// A node of the cluster, stored as an index from zero. The first node is written `n1`, the next
/// `n2`, and so on.
///
/// Nodes are ordered by index. The bully algorithm uses this order: a higher index is a higher ID.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct NodeId(u32);

impl NodeId {
    /// The node with this index, counted from zero.
    #[inline]
    pub const fn from_index(index: usize) -> NodeId {
        NodeId(index as u32)
    }

    /// The index of this node, counted from zero.
    #[inline]
    pub const fn index(self) -> usize {
        self.0 as usize
    }
}

/// The same text as `Display`, so that the operations in traces and reports are easy to read.
impl fmt::Debug for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl fmt::Display for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&format!("n{}", u64::from(self.0) + 1))
    }
}

/// The error for a text that is not a node ID.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NotANode(pub String);

impl fmt::Display for NotANode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "`{}` is not a node: expected n1, n2, n3, ..", self.0)
    }
}

impl std::error::Error for NotANode {}

impl FromStr for NodeId {
    type Err = NotANode;
    fn from_str(text: &str) -> Result<NodeId, NotANode> {
        let number =
            text.strip_prefix('n').filter(|digits| digits.bytes().all(|b| b.is_ascii_digit()));
        match number.and_then(|digits| digits.parse::<u32>().ok()) {
            Some(number) if number > 0 => Ok(NodeId(number - 1)),
            _ => Err(NotANode(text.to_owned())),
        }
    }
}

impl TryFrom<String> for NodeId {
    type Error = NotANode;
    fn try_from(text: String) -> Result<NodeId, NotANode> {
        text.parse()
    }
}

impl From<NodeId> for String {
    fn from(id: NodeId) -> String {
        id.to_string()
    }
}

/// The ID of a client operation. The simulator numbers the operations of a run from zero, in the
/// order of their invocation. A node that passes operations to a [part](crate::Contains) chooses
/// their IDs itself.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
#[serde(transparent)]
pub struct OpId(pub u64);

/// The ID of a call of [`Context::sync`](crate::Context::sync). Syncs are numbered from zero after
/// each start of a node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SyncId(pub u64);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn node_ids_round_trip_and_invalid_text_is_rejected() {
        for index in [0, 1, 41] {
            let id = NodeId::from_index(index);
            assert_eq!(id.to_string().parse(), Ok(id));
        }
        assert_eq!(NodeId::from_index(0).to_string(), "n1");
        for junk in ["", "n", "n0", "n-1", "n+1", "1", "m1", "n1 ", "n99999999999"] {
            assert_eq!(junk.parse::<NodeId>(), Err(NotANode(junk.into())), "{junk}");
        }
    }
}
