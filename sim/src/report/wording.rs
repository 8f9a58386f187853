//! Names faults in sentences.

use crate::case::{Case, system_of};
use crate::fault::{AnyFault, Fault, ServiceFault};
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
}
