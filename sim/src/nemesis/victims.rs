//! Selects the nodes that a fault affects, from the state of the cluster.

use super::{ServerState, Targets};
use crate::scenario::Victims;
use crate::scenario::system::LEADER;
use splitbrain_core::{NodeId, Rng};

/// The meaning of the key `victims` at one moment.
pub(super) struct Choice {
    victims: Victims,
    /// The nodes to choose among, in ascending order.
    members: Vec<NodeId>,
    /// The replicas of the same services that a fault can add.
    spares: Vec<NodeId>,
    leader: Option<NodeId>,
    is_region: bool,
}

impl Choice {
    pub(super) fn of(victims: Option<&Victims>, targets: Targets<'_>) -> Choice {
        let state = |node: &NodeId| targets.server_states.get(node.index());
        let region = targets.regions.victims(victims);
        let system = targets.system.filter(|system| !system.is_short_form);
        let (victims, nodes, leader) = match (region, victims, system) {
            (Some(region), ..) => (Victims::All, region.iter().copied().collect(), None),
            (_, Some(Victims::Role(text)), Some(system))
                if let Ok((victims, hosts)) = system.selection(text) =>
            {
                let leads = |host: &&NodeId| state(host).is_some_and(|it| it.role == LEADER);
                let leader = hosts.iter().find(leads).copied();
                (victims, hosts, leader)
            }
            _ => {
                (victims.cloned().unwrap_or(Victims::One), targets.servers.to_vec(), targets.leader)
            }
        };
        let (members, spares) =
            nodes.into_iter().partition(|node| state(node).is_none_or(|it| it.is_member));
        Choice { victims, members, spares, leader, is_region: region.is_some() }
    }

    /// Whether this always selects a single node.
    pub(super) fn is_single(&self) -> bool {
        self.victims.is_one()
    }

    /// The nodes among which a partition has its shape. All others join a side at random.
    pub(super) fn shaped(&self, targets: Targets<'_>) -> Vec<NodeId> {
        if self.members.len() > 1 {
            return self.members.clone();
        }
        let mut nodes = Choice::of(None, targets).members;
        nodes.extend(self.members.iter().filter(|node| !targets.servers.contains(node)));
        nodes
    }

    /// Selects the replicas that a fault adds: all that are left, or the next one of a service.
    pub(super) fn spares(&self, targets: Targets<'_>, rng: &mut Rng) -> Vec<NodeId> {
        if self.victims == Victims::All {
            return self.spares.clone();
        }
        let group = |host: &NodeId| targets.system?.member(*host).map(|member| member.group);
        let drawn = rng.pick(&self.spares);
        let first = self.spares.iter().find(|host| group(host) == drawn.and_then(group));
        first.copied().into_iter().collect()
    }

    /// If no server is in the requested state, for example if there is no leader, selects a random
    /// one, so that the fault still happens. `turn` counts the earlier faults of the source.
    pub(super) fn select(&self, targets: Targets<'_>, turn: usize, rng: &mut Rng) -> Vec<NodeId> {
        let servers = &self.members;
        if self.is_region {
            return servers.clone();
        }
        let mut order = servers.clone();
        rng.shuffle(&mut order);
        let any = order.first().copied();
        let first_servers = |count: usize| order.iter().copied().take(count).collect::<Vec<_>>();
        let or_any = |node: Option<NodeId>| node.or(any).into_iter().collect::<Vec<_>>();
        // The servers are in random order, so that the choice between equal servers is random.
        let states = || order.iter().filter_map(|node| targets.server_states.get(node.index()));
        let find = |matches: &dyn Fn(&ServerState) -> bool| {
            states().find(|server| matches(server)).map(|server| server.node)
        };
        let up = || states().filter(|server| server.up);
        let is_follower = |server: &ServerState| {
            Some(server.node) != self.leader && (targets.system.is_none() || server.role != LEADER)
        };
        let mut nodes = match &self.victims {
            Victims::One => first_servers(1),
            Victims::Minority => first_servers(servers.len().saturating_sub(1) / 2),
            Victims::Majority => first_servers(servers.len() / 2 + 1),
            Victims::All => servers.clone(),
            Victims::Rolling => {
                servers.get(turn % servers.len().max(1)).copied().into_iter().collect()
            }
            Victims::Leader => or_any(self.leader),
            Victims::Follower => or_any(find(&is_follower)),
            Victims::Syncing => or_any(find(&|server| server.syncing)),
            Victims::Role(role) => or_any(find(&|server| server.role == &**role)),
            Victims::Behind => {
                or_any(up().min_by_key(|server| server.progress).map(|server| server.node))
            }
            Victims::Ahead => {
                let others = up().filter(|server| is_follower(server));
                or_any(others.max_by_key(|server| server.progress).map(|server| server.node))
            }
            Victims::Client => rng.pick(targets.clients).copied().into_iter().collect(),
            Victims::Node(node) => vec![*node],
        };
        nodes.sort_unstable();
        nodes
    }
}
