//! Names faults and causes in sentences.

use super::explain::counted;
use crate::case::{Case, system_of};
use crate::fault::{AnyFault, Fault, ServiceFault, Timed};
use crate::network::LinkSet;
use crate::node_names::NodeNames;
use crate::scenario::NetworkSpec;
use splitbrain_core::NodeId;

/// The names, servers and regions of a cluster. They give the sides of a partition short names.
#[derive(Debug, Default)]
pub(super) struct Layout {
    pub(super) names: NodeNames,
    /// The number of the first nodes that the description of a partition names.
    pub(super) servers: usize,
    pub(super) regions: Vec<(String, Vec<NodeId>)>,
}

impl Layout {
    pub(super) fn of(case: &dyn Case) -> Layout {
        // It matters on which side a driver is, because it has only one address to talk to.
        let servers = if system_of(case).is_some() { case.nodes() } else { case.servers() };
        Layout { names: case.node_names().clone(), servers, regions: case.regions() }
    }

    /// Describes a partition: `east [n1 n2] | n3`. A side has a name if it consists of whole
    /// regions.
    pub(super) fn partition(&self, cuts: &LinkSet) -> String {
        let sides = if self.regions.is_empty() { None } else { cuts.sides() };
        let has_name = |side: &Vec<NodeId>| self.name_of(side).is_some();
        let Some(sides) = sides.filter(|sides| sides.iter().any(has_name)) else {
            return cuts_of_servers(cuts, self.servers).describe_cuts(&self.names);
        };
        let describe = |side: &Vec<NodeId>| {
            let is_server = |node: &NodeId| node.index() < self.servers;
            let has_server = side.iter().any(is_server);
            let shown = side.iter().filter(|node| is_server(node) || !has_server);
            let nodes = self.names.list(shown);
            match self.name_of(side) {
                Some(name) => format!("{name} [{nodes}]"),
                None => nodes,
            }
        };
        sides.iter().map(describe).collect::<Vec<_>>().join(" | ")
    }

    fn name_of(&self, side: &[NodeId]) -> Option<String> {
        let regions = self.regions.iter();
        let within = regions.filter(|(_, nodes)| nodes.iter().all(|node| side.contains(node)));
        let size: usize = within.clone().map(|(_, nodes)| nodes.len()).sum();
        let names: Vec<&str> = within.map(|(name, _)| name.as_str()).collect();
        (size == side.len()).then(|| names.join(" + "))
    }
}

/// Describes what makes a network unreliable: `lost or very late messages`.
pub(super) fn unreliable_messages(network: &NetworkSpec) -> String {
    let link = network.profile();
    let kinds = [
        (!link.loss.is_never() || link.bursts.is_some() || link.capacity.is_some(), "lost"),
        (!link.duplication.is_never(), "duplicated"),
        (!link.latency.tail.is_never(), "very late"),
    ];
    let kinds: Vec<&str> = kinds.iter().filter(|kind| kind.0).map(|kind| kind.1).collect();
    format!("{} messages", kinds.join(" or "))
}

/// Describes what the violation needs. `operations` is the number of operations if all of them are
/// needed, and otherwise 0. `no_fault` are the words for a run without these faults.
pub(super) fn describe(
    faults: &[Timed<AnyFault>],
    needed: &[Option<bool>],
    operations: usize,
    no_fault: &str,
    layout: &Layout,
) -> String {
    let needed = faults.iter().zip(needed).filter(|(_, needed)| **needed == Some(true));
    let needed: Vec<&Timed<AnyFault>> = needed.map(|(injection, _)| injection).collect();
    if needed.len() > LISTED_MAX {
        let all = if needed.len() == faults.len() { "all " } else { "" };
        let and = match operations {
            0 => String::new(),
            1 => " and the operation".to_owned(),
            _ => format!(" and all {}", counted(operations, "operation")),
        };
        return format!("The violation needs {all}{} faults{and}.", needed.len());
    }
    let names: Vec<String> =
        needed.iter().map(|injection| name(&injection.fault, layout)).collect();
    let with_time = |(name, injection): (&String, &&Timed<AnyFault>)| {
        let is_unique = names.iter().filter(|other| *other == name).count() == 1;
        if is_unique { name.clone() } else { format!("{name} at {}", injection.shown_at()) }
    };
    let mut causes: Vec<String> = names.iter().zip(&needed).map(with_time).collect();
    match operations {
        0 => {}
        _ if causes.is_empty() => {
            return format!(
                "The violation needs {no_fault}, only {}.",
                counted(operations, "operation")
            );
        }
        1 => causes.push("the operation".to_owned()),
        _ => causes.push(format!("any one of the {}", counted(operations, "operation"))),
    }
    let Some(last) = causes.pop() else {
        return String::new();
    };
    if causes.is_empty() {
        return format!("Without {last}, nothing is violated.");
    }
    format!("Without {} or {last}, nothing is violated.", causes.join(", "))
}

/// More faults than this are only counted. The list of events on the page names them.
const LISTED_MAX: usize = 3;

/// Names a fault in a sentence: `the pause of n3`.
pub(super) fn name(fault: &AnyFault, layout: &Layout) -> String {
    match fault {
        AnyFault::Node(fault) => name_of_node_fault(fault, layout),
        AnyFault::Service(fault) => name_of_service_fault(fault, &layout.names),
    }
}

fn name_of_service_fault(fault: &ServiceFault, names: &NodeNames) -> String {
    let words = match fault {
        ServiceFault::Reset { links } => {
            return format!("the reset connections ({})", links.describe_with(names));
        }
        ServiceFault::Stall(stall) => return stall.name(names),
        ServiceFault::Stop { .. } => "stop of",
        ServiceFault::Upgrade { command: Some(_), .. } => "upgrade of",
        ServiceFault::Upgrade { command: None, .. } => "restart of",
        ServiceFault::AddReplica { .. } => "addition of",
        ServiceFault::RemoveReplica { .. } => "removal of",
        ServiceFault::Command { .. } => "command on",
        ServiceFault::SlowDns { .. } => "slow DNS for",
        ServiceFault::FailDns { .. } => "failing DNS for",
    };
    format!("the {words} {}", names.list(&fault.nodes()))
}

fn name_of_node_fault(fault: &Fault, layout: &Layout) -> String {
    let links = |links: &LinkSet| links.describe_with(&layout.names);
    let noun = match fault {
        Fault::Partition { cuts, .. } => {
            return format!("the partition ({})", layout.partition(cuts));
        }
        Fault::Degrade { links: bad, .. } => return format!("the bad links ({})", links(bad)),
        Fault::Clog { links: held } => return format!("the clogged links ({})", links(held)),
        Fault::Crash { .. } | Fault::CrashAt { .. } => "crash",
        Fault::Wipe { .. } => "wiped disk",
        Fault::Pause { .. } => "pause",
        Fault::Slow { .. } => "slowness",
        Fault::Drift { .. } => "clock drift",
        Fault::Jump { .. } | Fault::Strobe { .. } => "clock jumps",
        Fault::SlowSync { .. } => "slow syncs",
        Fault::FailSync { .. } => "failed syncs",
        Fault::FullDisk { .. } => "full disk",
        Fault::Corrupt { .. } => "corrupt record",
    };
    format!("the {noun} of {}", layout.names.list(&fault.nodes()))
}

/// Reduces a partition to its servers, because there may be many clients. If it does not separate
/// servers, returns all of it.
fn cuts_of_servers(cuts: &LinkSet, servers: usize) -> LinkSet {
    let among_servers: LinkSet =
        cuts.iter().filter(|(from, to)| from.index().max(to.index()) < servers).collect();
    if among_servers.is_empty() { cuts.clone() } else { among_servers }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::span::Span;
    use crate::world::Unsynced;

    #[test]
    fn a_side_of_whole_regions_has_their_names() {
        let nodes = |indexes: &[usize]| indexes.iter().copied().map(NodeId::from_index).collect();
        let region = |name: &str, indexes: &[usize]| (name.to_owned(), nodes(indexes));
        let regions = vec![region("east", &[0, 3]), region("south", &[1]), region("west", &[2, 4])];
        let layout = Layout { servers: 3, regions, ..Layout::default() };
        let cut_off = |side: &[usize]| {
            let links = (0..5).flat_map(|from| (0..5).map(move |to| (from, to)));
            let cuts = links.filter(|(from, to)| side.contains(from) != side.contains(to));
            let n = NodeId::from_index;
            layout.partition(&cuts.map(|(from, to)| (n(from), n(to))).collect())
        };
        assert_eq!(cut_off(&[0, 3]), "east [n1] | south + west [n2 n3]");
        assert_eq!(cut_off(&[0]), "n1 | n2 n3", "a client of the region is on the other side");
    }

    #[test]
    fn the_cause_names_only_what_is_needed() {
        let nodes = vec![NodeId::from_index(2)];
        let injection = |fault| Timed {
            at: Span::default(),
            lasting: Span::from_secs(1),
            fault: AnyFault::Node(fault),
        };
        let faults = [
            injection(Fault::Pause { nodes: nodes.clone() }),
            injection(Fault::Crash { nodes: nodes.clone(), unsynced: Unsynced::Lost }),
            injection(Fault::Wipe { nodes }),
        ];
        let layout = Layout { servers: 3, ..Layout::default() };
        let words = |needed: [Option<bool>; 3], operations| {
            describe(&faults, &needed, operations, "no fault", &layout)
        };
        let one = [Some(true), Some(false), None];
        assert_eq!(words(one, 0), "Without the pause of n3, nothing is violated.");
        assert_eq!(
            words([Some(true); 3], 2),
            "Without the pause of n3, the crash of n3, the wiped disk of n3 or any one of the \
             2 operations, nothing is violated."
        );
        let crash =
            || Fault::Crash { nodes: vec![NodeId::from_index(1)], unsynced: Unsynced::Lost };
        let crashes = [(); 4].map(|()| injection(crash()));
        assert_eq!(
            describe(&crashes[..2], &[Some(true); 2], 0, "no fault", &layout),
            "Without the crash of n2 at 0s or the crash of n2 at 0s, nothing is violated."
        );
        assert_eq!(
            describe(&crashes, &[Some(true); 4], 1, "no fault", &layout),
            "The violation needs all 4 faults and the operation."
        );
        assert_eq!(words([None; 3], 0), "");
        assert_eq!(words([None; 3], 2), "The violation needs no fault, only 2 operations.");
    }
}
