//! The request `topology` of the workload `broadcast`.

use serde::{Deserialize, Serialize};
use serde_json::Value;

/// The neighbours of each node in `broadcast`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Topology {
    Grid,
    Line,
    Total,
    Tree,
    Tree2,
    Tree3,
    Tree4,
}

impl Topology {
    fn are_neighbours(self, nodes: usize, a: usize, b: usize) -> bool {
        let (low, high) = (a.min(b), a.max(b));
        let is_parent = |children: usize| high > 0 && (high - 1) / children == low;
        match self {
            _ if a == b => false,
            Topology::Total => true,
            Topology::Line => high == low + 1,
            Topology::Grid => {
                let side = (1..=nodes).find(|side| side * side >= nodes).unwrap_or(1);
                high == low + side || (high == low + 1 && high % side != 0)
            }
            Topology::Tree | Topology::Tree2 => is_parent(2),
            Topology::Tree3 => is_parent(3),
            Topology::Tree4 => is_parent(4),
        }
    }

    /// Maps the name of each node to the names of its neighbours.
    pub(super) fn map(self, names: &[String]) -> Value {
        let neighbours = |node: usize| -> Value {
            let all = names.iter().enumerate();
            let near = all.filter(|(other, _)| self.are_neighbours(names.len(), node, *other));
            near.map(|(_, name)| name.as_str()).collect()
        };
        let nodes = names.iter().enumerate();
        Value::Object(nodes.map(|(node, name)| (name.clone(), neighbours(node))).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn topologies_connect_all_nodes() {
        let names: Vec<String> = (0..25).map(|node| format!("n{node}")).collect();
        let map = |topology: Topology, nodes| topology.map(&names[..nodes]);
        assert_eq!(map(Topology::Grid, 5)["n4"], json!(["n1", "n3"]));
        assert_eq!(map(Topology::Line, 3)["n1"], json!(["n0", "n2"]));
        assert_eq!(map(Topology::Tree4, 25)["n1"], json!(["n0", "n5", "n6", "n7", "n8"]));
        assert_eq!(map(Topology::Total, 25)["n7"].as_array().map(Vec::len), Some(24));
        for topology in <Topology as clap::ValueEnum>::value_variants() {
            let mut reached = vec![0];
            let mut at = 0;
            while at < reached.len() {
                let near = (0..25).filter(|node| topology.are_neighbours(25, reached[at], *node));
                let new: Vec<usize> = near.filter(|node| !reached.contains(node)).collect();
                reached.extend(new);
                at += 1;
            }
            assert_eq!(reached.len(), 25, "{topology:?}");
        }
    }
}
