//! The faults that only a system of services can have, and the type for a fault of any kind.
//!
//! [`Fault`] and [`Script`](crate::run::Script) are released and cannot grow. So a scripted run gets
//! its [`ServiceFault`]s from its [`Case`](crate::case::Case), and a run reports them in its
//! [`Trace`](crate::world::Trace). [`Case::repeating`](crate::case::Case::repeating) connects the two.

use super::{Fault, Injection};
use crate::network::LinkSet;
use crate::node_names::NodeNames;
use crate::scenario::ServiceFaultKind;
use crate::span::Span;
use crate::threads::Stall;
use serde::{Deserialize, Serialize};
use splitbrain_core::NodeId;

/// The kind of a [`ServiceFault::Stall`].
pub(crate) const STALL: &str = "stall";

/// A fault of services, with concrete hosts. `docs/systems.md` describes the kinds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub(crate) enum ServiceFault {
    Stop {
        nodes: Vec<NodeId>,
    },
    Reset {
        links: LinkSet,
    },
    /// The hosts restart one after the other. Without a command, they keep their own.
    Upgrade {
        nodes: Vec<NodeId>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        command: Option<String>,
    },
    AddReplica {
        nodes: Vec<NodeId>,
    },
    RemoveReplica {
        nodes: Vec<NodeId>,
    },
    Command {
        nodes: Vec<NodeId>,
        command: String,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        undo: Option<String>,
    },
    SlowDns {
        nodes: Vec<NodeId>,
        delay: Span,
    },
    FailDns {
        nodes: Vec<NodeId>,
    },
    /// The engine draws these, and no source of faults. It is boxed, because it is much larger.
    Stall(Box<Stall>),
}

impl ServiceFault {
    pub(crate) fn kind(&self) -> &'static str {
        let kind = match self {
            ServiceFault::Stop { .. } => ServiceFaultKind::Stop,
            ServiceFault::Reset { .. } => ServiceFaultKind::Reset,
            ServiceFault::Upgrade { .. } => ServiceFaultKind::Upgrade,
            ServiceFault::AddReplica { .. } => ServiceFaultKind::AddReplica,
            ServiceFault::RemoveReplica { .. } => ServiceFaultKind::RemoveReplica,
            ServiceFault::Command { .. } => ServiceFaultKind::Command,
            ServiceFault::SlowDns { .. } => ServiceFaultKind::SlowDns,
            ServiceFault::FailDns { .. } => ServiceFaultKind::FailDns,
            ServiceFault::Stall(_) => return STALL,
        };
        kind.name()
    }

    pub(crate) fn stall(&self) -> Option<&Stall> {
        if let ServiceFault::Stall(stall) = self { Some(stall) } else { None }
    }

    /// The affected hosts. For a fault of links, these are the ends of the links.
    pub(crate) fn nodes(&self) -> Vec<NodeId> {
        match self {
            ServiceFault::Reset { links } => links.nodes().into_iter().collect(),
            ServiceFault::Stall(stall) => vec![stall.node],
            ServiceFault::Stop { nodes }
            | ServiceFault::Upgrade { nodes, .. }
            | ServiceFault::AddReplica { nodes }
            | ServiceFault::RemoveReplica { nodes }
            | ServiceFault::Command { nodes, .. }
            | ServiceFault::SlowDns { nodes, .. }
            | ServiceFault::FailDns { nodes } => nodes.clone(),
        }
    }

    /// Renames the hosts. Hosts without a new name are removed, and their links too. A stall keeps
    /// such a host, because it cannot be without one.
    pub(crate) fn rename(&mut self, name: &dyn Fn(NodeId) -> Option<NodeId>) {
        match self {
            ServiceFault::Stall(stall) => stall.node = name(stall.node).unwrap_or(stall.node),
            ServiceFault::Reset { links } => *links = links.renamed(name),
            ServiceFault::Stop { nodes }
            | ServiceFault::Upgrade { nodes, .. }
            | ServiceFault::AddReplica { nodes }
            | ServiceFault::RemoveReplica { nodes }
            | ServiceFault::Command { nodes, .. }
            | ServiceFault::SlowDns { nodes, .. }
            | ServiceFault::FailDns { nodes } => {
                *nodes = nodes.iter().copied().filter_map(name).collect();
            }
        }
    }

    pub(crate) fn describe(&self, names: &NodeNames) -> String {
        let quoted = |command: &str| crate::scenario::one_line(command);
        let hosts = names.list(&self.nodes());
        match self {
            ServiceFault::Stop { .. } => format!("stop {hosts}"),
            ServiceFault::Reset { links } => {
                format!("reset connections: {}", links.describe_with(names))
            }
            ServiceFault::Upgrade { command: Some(command), .. } => {
                format!("upgrade {hosts} to `{}`", quoted(command))
            }
            ServiceFault::Upgrade { .. } => format!("restart {hosts} in turn"),
            ServiceFault::AddReplica { .. } => format!("add {hosts}"),
            ServiceFault::RemoveReplica { .. } => format!("remove {hosts}"),
            ServiceFault::Command { command, .. } => {
                format!("run `{}` on {hosts}", quoted(command))
            }
            ServiceFault::SlowDns { delay, .. } => format!("DNS takes {delay} for {hosts}"),
            ServiceFault::FailDns { .. } => format!("DNS fails for {hosts}"),
            ServiceFault::Stall(stall) => format!("stall {}", stall.describe(&hosts)),
        }
    }
}

/// A fault with its start time and its duration, like [`Injection`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Timed<F> {
    pub(crate) at: Span,
    pub(crate) lasting: Span,
    pub(crate) fault: F,
}

/// A fault of any kind.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum AnyFault {
    Node(Fault),
    Service(ServiceFault),
}

impl AnyFault {
    pub(crate) fn kind(&self) -> &'static str {
        match self {
            AnyFault::Node(fault) => fault.kind(),
            AnyFault::Service(fault) => fault.kind(),
        }
    }

    pub(crate) fn nodes(&self) -> Vec<NodeId> {
        match self {
            AnyFault::Node(fault) => fault.nodes(),
            AnyFault::Service(fault) => fault.nodes(),
        }
    }

    pub(crate) fn stall(&self) -> Option<&Stall> {
        if let AnyFault::Service(fault) = self { fault.stall() } else { None }
    }

    /// Removes the nodes for which `keep` returns false, and their links.
    pub(crate) fn retain(&mut self, keep: &dyn Fn(NodeId) -> bool) {
        match self {
            AnyFault::Node(fault) => fault.retain(keep),
            AnyFault::Service(fault) => fault.rename(&|node| keep(node).then_some(node)),
        }
    }

    pub(crate) fn describe(&self, names: &NodeNames) -> String {
        match self {
            AnyFault::Node(fault) => fault.describe(names),
            AnyFault::Service(fault) => fault.describe(names),
        }
    }
}

impl From<Injection> for Timed<AnyFault> {
    fn from(Injection { at, lasting, fault }: Injection) -> Self {
        Timed { at, lasting, fault: AnyFault::Node(fault) }
    }
}

impl From<Timed<ServiceFault>> for Timed<AnyFault> {
    fn from(Timed { at, lasting, fault }: Timed<ServiceFault>) -> Self {
        Timed { at, lasting, fault: AnyFault::Service(fault) }
    }
}

impl Timed<AnyFault> {
    /// The start for people. A stall can begin at any nanosecond.
    pub(crate) fn shown_at(&self) -> Span {
        if self.fault.stall().is_some() { self.at.rounded() } else { self.at }
    }

    /// The order in which faults start. A replay has two lists, and must merge them as the first
    /// run did.
    pub(crate) fn order(&self) -> (Span, bool) {
        (self.at, matches!(self.fault, AnyFault::Service(_)))
    }
}

/// Merges the faults of a script and those of its case.
pub(crate) fn merge(
    of_nodes: &[Injection],
    of_services: &[Timed<ServiceFault>],
) -> Vec<Timed<AnyFault>> {
    let mut all: Vec<_> = of_nodes.iter().cloned().map(Timed::from).collect();
    all.extend(of_services.iter().cloned().map(Timed::from));
    all.sort_by_key(Timed::order);
    all
}

/// Splits faults into those of a script and those of a case.
pub(crate) fn split(all: Vec<Timed<AnyFault>>) -> (Vec<Injection>, Vec<Timed<ServiceFault>>) {
    let (mut of_nodes, mut of_services) = (Vec::new(), Vec::new());
    for Timed { at, lasting, fault } in all {
        match fault {
            AnyFault::Node(fault) => of_nodes.push(Injection { at, lasting, fault }),
            AnyFault::Service(fault) => of_services.push(Timed { at, lasting, fault }),
        }
    }
    (of_nodes, of_services)
}
