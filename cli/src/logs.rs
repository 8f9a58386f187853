//! The option `--logs` of `run` and `replay`: prints what some nodes log, with the faults.

use crate::print;
use crate::progress::LINES;
use splitbrain::case::{Case, RunUpdate};
use splitbrain::world::{Trace, TraceEvent, TraceKind};
use splitbrain::{NodeId, NodeNames};

/// The value of `--logs` without a name.
pub(crate) const ALL_NODES: &str = "*";

/// Returns the node with this name, or the replicas of a service.
pub(crate) fn nodes_named(case: &dyn Case, name: &str) -> Result<Vec<NodeId>, String> {
    let (names, all) = (case.node_names(), (0..case.nodes()).map(NodeId::from_index));
    let all: Vec<NodeId> = all.collect();
    let found = if name == ALL_NODES { all.clone() } else { names.find_all(name) };
    if found.first().is_some_and(|node| all.contains(node)) {
        return Ok(found);
    }
    let expected = if *names == NodeNames::NUMBERED {
        format!("n1 to n{}", all.len())
    } else {
        format!("one of {}", names.list(&all))
    };
    Err(format!("{} does not exist: expected {expected}", name.escape_debug()))
}

#[derive(Clone, Debug)]
pub(crate) struct Logs {
    nodes: Vec<NodeId>,
    names: NodeNames,
}

impl Logs {
    /// Reads the values of `--logs`. Returns `None` if there are none.
    pub(crate) fn of(case: &dyn Case, wanted: &[String]) -> anyhow::Result<Option<Logs>> {
        let mut nodes = Vec::new();
        for name in wanted {
            nodes.extend(nodes_named(case, name).map_err(|it| anyhow::anyhow!("--logs: {it}"))?);
        }
        Ok((!nodes.is_empty()).then(|| Logs { nodes, names: case.node_names().clone() }))
    }

    fn line(&self, event: &TraceEvent) -> Option<String> {
        let is_shown = match &event.what {
            TraceKind::Note { node, .. } | TraceKind::Start { node, .. } => {
                self.nodes.contains(node)
            }
            TraceKind::Fault { .. } => true,
            _ => false,
        };
        is_shown.then(|| event.describe(&self.names))
    }

    /// Prints the logs of a run that has ended.
    pub(crate) fn print_trace(&self, trace: Option<&Trace>) -> anyhow::Result<()> {
        let events = trace.iter().flat_map(|trace| &trace.events);
        let mut lines = events.filter_map(|event| self.line(event));
        print(|out| lines.try_for_each(|line| writeln!(out, "{line}")))
    }

    /// Prints the next line of a run that goes on, if the update is one.
    pub(crate) fn print_update(&self, update: RunUpdate<'_>) {
        let line = match update {
            RunUpdate::Event(event) => self.line(event),
            RunUpdate::Ready => Some(Trace::READY_LINE.to_owned()),
            _ => None,
        };
        if let Some(line) = line {
            // A run cannot fail here. The verdict goes to the same output, and reports the error.
            let _ = LINES.suspend(|| print(|out| writeln!(out, "{line}")));
        }
    }
}
