//! The workloads: which operations clients run, and the requests and answers of each.

mod logs;
mod registers;
mod simple;
mod transactions;

use serde::{Deserialize, Serialize};
use serde_json::Value;
use splitbrain_core::Rng;
use std::collections::BTreeMap;
use std::fmt;

/// An operation of a client.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Operation {
    /// The function in the history, such as `read`.
    pub(crate) f: &'static str,
    pub(crate) value: Value,
    /// Whether it belongs to the final reads, after all faults have ended.
    pub(crate) is_final: bool,
}

impl Operation {
    fn new(f: &'static str, value: Value) -> Operation {
        Operation { f, value, is_final: false }
    }

    /// The operation in a script. [`NamedWorkload::operation`] reads it.
    pub(crate) fn json(&self) -> Value {
        serde_json::json!({ "f": self.f, "value": self.value })
    }
}

/// What a client does next.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Step {
    /// It sends a request with this body.
    Request(Value),
    /// The operation succeeded. This is its value in the history.
    Done(Value),
    /// The answer does not follow the protocol.
    Malformed(String),
    /// The client crashes.
    Crash,
}

/// The state that a client keeps between its operations.
#[derive(Clone, Debug, Default)]
pub(crate) struct Client {
    /// The next offset to poll for each assigned log.
    pub(crate) offsets: BTreeMap<String, i64>,
    /// The result of the current operation, while its second request runs. Only `kafka` uses this:
    /// after a poll, the client commits its offsets.
    pub(crate) result: Option<Value>,
}

/// The settings of a workload.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Settings {
    pub(crate) nodes: usize,
    pub(crate) clients: usize,
    pub(crate) topology: Topology,
    pub(crate) key_count: Option<usize>,
    pub(crate) max_txn_length: usize,
    pub(crate) max_writes_per_key: usize,
}

/// A workload. It draws the operations, and translates them to requests.
pub(crate) trait Workload: fmt::Debug {
    /// Returns the request that each node gets before the first operation.
    fn setup(&self, _names: &[String]) -> Option<Value> {
        None
    }

    /// Draws the next operation of a client. `worker` is the index of the client.
    fn draw(&mut self, worker: usize, client: &Client, rng: &mut Rng) -> Operation;

    /// Returns the operations that each client runs at the end of the test.
    fn final_operations(&self) -> Vec<Operation> {
        Vec::new()
    }

    /// Returns the next step of an operation. `answer` is the answer to the last request, or `None`
    /// at the start. The caller handles answers of type `error`.
    fn next(&mut self, client: &mut Client, operation: &Operation, answer: Option<&Value>) -> Step;
}

/// A workload with its name and properties.
#[derive(Debug)]
pub(crate) struct NamedWorkload {
    pub(crate) name: &'static str,
    /// The model that judges the history. `None` if each answer shows by itself whether it is
    /// correct.
    pub(crate) model: Option<&'static str>,
    /// Whether its operations are transactions, which have isolation levels.
    pub(crate) has_levels: bool,
    /// The name of the property that the model checks.
    pub(crate) property: &'static str,
    /// The functions of its operations.
    functions: &'static [&'static str],
    pub(crate) create: fn(&Settings) -> Box<dyn Workload>,
}

impl NamedWorkload {
    /// Reads an operation of a script.
    pub(crate) fn operation(&self, op: &Value) -> Result<Operation, String> {
        let f = self.functions.iter().find(|f| op["f"] == **f);
        let expected = || format!("expected `f` with one of {}", self.functions.join(", "));
        let value = op.get("value").ok_or("expected the field `value`")?;
        Ok(Operation::new(f.ok_or_else(expected)?, value.clone()))
    }
}

pub(crate) fn named(name: &str) -> Option<&'static NamedWorkload> {
    let all: &'static [NamedWorkload] = &ALL;
    all.iter().find(|workload| workload.name == name)
}

/// All workloads.
pub(crate) const ALL: [NamedWorkload; 10] = [
    NamedWorkload {
        name: "echo",
        model: None,
        has_levels: false,
        property: "protocol",
        functions: &["echo"],
        create: simple::echo,
    },
    NamedWorkload {
        name: "unique-ids",
        model: Some("unique-ids"),
        has_levels: false,
        property: "uniqueness",
        functions: &["generate"],
        create: simple::unique_ids,
    },
    NamedWorkload {
        name: "broadcast",
        model: Some("g-set"),
        has_levels: false,
        property: "elements",
        functions: &["broadcast", "read"],
        create: simple::broadcast,
    },
    NamedWorkload {
        name: "g-set",
        model: Some("g-set"),
        has_levels: false,
        property: "elements",
        functions: &["add", "read"],
        create: simple::set,
    },
    NamedWorkload {
        name: "g-counter",
        model: Some("g-counter"),
        has_levels: false,
        property: "sum",
        functions: &["add", "read"],
        create: simple::growing_counter,
    },
    NamedWorkload {
        name: "pn-counter",
        model: Some("g-counter"),
        has_levels: false,
        property: "sum",
        functions: &["add", "read"],
        create: simple::counter,
    },
    NamedWorkload {
        name: "lin-kv",
        model: Some("cas-register"),
        has_levels: false,
        property: "linearizability",
        functions: &["read", "write", "cas"],
        create: registers::registers,
    },
    NamedWorkload {
        name: "txn-list-append",
        model: Some("list-append"),
        has_levels: true,
        property: "isolation",
        functions: &["txn"],
        create: transactions::lists,
    },
    NamedWorkload {
        name: "txn-rw-register",
        model: Some("rw-register"),
        has_levels: true,
        property: "isolation",
        functions: &["txn"],
        create: transactions::registers,
    },
    NamedWorkload {
        name: "kafka",
        model: Some("log"),
        has_levels: false,
        property: "log-order",
        functions: &["send", "poll", "assign", "crash"],
        create: logs::logs,
    },
];

/// Checks the type of an answer and returns one of its fields.
fn field<'a>(answer: &'a Value, kind: &str, name: &str) -> Result<&'a Value, String> {
    check_kind(answer, kind)?;
    answer.get(name).ok_or_else(|| format!("`{kind}` without the field `{name}`"))
}

fn check_kind(answer: &Value, kind: &str) -> Result<(), String> {
    if answer["type"] == kind {
        return Ok(());
    }
    Err(format!("expected an answer of type `{kind}`, found {}", answer["type"]))
}

fn done(result: Result<Value, String>) -> Step {
    result.map_or_else(Step::Malformed, Step::Done)
}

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
    fn map(self, names: &[String]) -> Value {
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
