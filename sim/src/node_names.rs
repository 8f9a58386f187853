//! The names of nodes in reports.

use splitbrain_core::NodeId;

/// The names of the nodes of a scenario, such as `db` and `api-2`. A node without a name of its own
/// is called n1, n2, and so on.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NodeNames(Vec<String>);

impl NodeNames {
    /// No node has a name of its own.
    pub const NUMBERED: NodeNames = NodeNames(Vec::new());

    pub(crate) fn new(names: Vec<String>) -> NodeNames {
        NodeNames(names)
    }

    /// The number of nodes with a name of their own.
    pub(crate) fn count(&self) -> usize {
        self.0.len()
    }

    /// The name of a node.
    pub fn of(&self, node: NodeId) -> String {
        self.0.get(node.index()).cloned().unwrap_or_else(|| node.to_string())
    }

    /// The names of several nodes, with spaces between them.
    pub fn list<'a>(&self, nodes: impl IntoIterator<Item = &'a NodeId>) -> String {
        let names: Vec<String> = nodes.into_iter().map(|&node| self.of(node)).collect();
        names.join(" ")
    }

    /// Returns the node with this name. Every node can also be named by its number, as in `n2`.
    pub fn find(&self, name: &str) -> Option<NodeId> {
        let position = self.0.iter().position(|own| own == name);
        position.map(NodeId::from_index).or_else(|| name.parse().ok())
    }

    /// Like [`find`](NodeNames::find). The name of a service or a driver means all its replicas.
    pub fn find_all(&self, name: &str) -> Vec<NodeId> {
        let is_replica = |own: &str| {
            own.rsplit_once('-')
                .is_some_and(|(group, nth)| group == name && nth.parse::<u32>().is_ok())
        };
        let replicas = self.0.iter().enumerate().filter(|(_, own)| is_replica(own));
        let replicas = replicas.map(|(index, _)| NodeId::from_index(index));
        self.find(name).map_or_else(|| replicas.collect(), |node| vec![node])
    }
}
