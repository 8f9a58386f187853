//! The protocol `sharded` of the scenarios.

use super::group::{Group, Slot};
use super::{Change, Config, GroupId, Layout, Op, Peer, Server, Settings, invariants};
use crate::harness::{self, Entry};
use crate::quorum::majority;
use crate::replica::items::store_items;
use splitbrain::protocol::{Given, Protocol};
use splitbrain::{Cluster, Invariant, NodeId, Rng};
use std::time::Duration;

pub(crate) const CATALOG: &[Entry] = &[Entry::of::<Sharded>().with_mix(&MIX)];

const MIX: [(&str, &str); 3] = [
    ("join", "Makes a random group a member. The controller refuses if it is one."),
    ("leave", "Removes a random group. The controller refuses if it is no member, or the last."),
    ("move", "Gives a random shard to a random group. The controller refuses if it is no member."),
];

/// The sharded key-value store.
#[derive(Clone, Copy, Debug)]
pub struct Sharded;

impl Protocol for Sharded {
    type Node = Peer;
    type Settings = Settings;
    const NAME: &'static str = "sharded";
    const MIX: &'static [&'static str] = &harness::names(&MIX);
    const HAS_PROGRESS: bool = true;
    const HAS_LEADER: bool = true;
    store_items!(special_operation);

    fn validate(given: Given<'_, Settings>) -> Result<(), String> {
        given.settings.validate(given.cluster.servers.get())
    }

    fn nodes(given: Given<'_, Settings>) -> Vec<Config> {
        Config::cluster(given.cluster.servers.get(), given.cluster.clients.get(), given.settings)
    }

    fn invoked_at(given: Given<'_, Settings>) -> Vec<NodeId> {
        given.cluster.client_nodes()
    }

    /// The leader of the controller. Faults select the leaders of groups by their roles.
    fn leader(cluster: Cluster<'_, Peer>) -> Option<NodeId> {
        leader(cluster, GroupId::CONTROLLER).map(|server| server.raft().id())
    }

    /// Whether the controller and each group have a leader that a majority follows.
    fn is_led(cluster: Cluster<'_, Peer>) -> bool {
        let Some(Server { layout, .. }) = leader(cluster, GroupId::CONTROLLER) else {
            return false;
        };
        layout.all_groups().all(|group| {
            leader(cluster, group).is_some_and(|leader| {
                let followers = running(cluster, group).filter(|server| follows(server, leader));
                followers.count() >= majority(layout.servers(group).len())
            })
        })
    }

    fn election_limit(settings: &Settings, delay: Duration) -> Option<Duration> {
        Some(settings.raft.elections().limit(delay))
    }

    /// All servers have applied the logs of their leaders, all groups have the latest
    /// configuration, and all moves have ended. So no previous owner still has a copy of a shard.
    fn converged(cluster: Cluster<'_, Peer>) -> Result<(), String> {
        let controller = caught_up(cluster, GroupId::CONTROLLER)?;
        let latest = controller.configuration();
        for group in controller.layout.all_groups().skip(1) {
            let leader = caught_up(cluster, group)?;
            if leader.configuration() != latest
                || leader.machine.group().is_some_and(Group::is_moving)
            {
                return Err(format!(
                    "the latest configuration is {latest}, but {}",
                    describe(leader)
                ));
            }
        }
        Ok(())
    }

    /// Each group needs a majority of its own.
    fn can_be_live(
        given: Given<'_, Settings>,
        cluster: Cluster<'_, Peer>,
        damaged: &[NodeId],
    ) -> bool {
        let layout = Layout::new(given.cluster.servers.get(), given.settings);
        let is_intact = |id: &NodeId| {
            let server = cluster.node(*id).and_then(Peer::server);
            !damaged.contains(id) || server.is_some_and(|server| !server.raft().is_recovering())
        };
        layout.all_groups().all(|group| {
            layout.servers(group).filter(is_intact).count() >= majority(layout.servers(group).len())
        })
    }

    fn state_in_words(peer: &Peer) -> Option<String> {
        let server = peer.server()?;
        let (role, term) = (server.raft().role(), server.raft().term());
        let (commands, state) = (server.log.position(), describe(server));
        Some(format!("{role} in term {term}; after {commands} commands, {state}"))
    }

    fn invariants(_: &Settings) -> Vec<Box<dyn Invariant<Peer>>> {
        invariants::all()
    }

    fn rule(property: &str) -> Option<&'static str> {
        invariants::rule(property)
    }
}

/// Sometimes draws an operation of [`MIX`].
fn special_operation(given: Given<'_, Settings>, rng: &mut Rng) -> Option<Op> {
    let name = given.workload.special(rng)?;
    let layout = Layout::new(given.cluster.servers.get(), given.settings);
    let group = GroupId(1 + rng.index(layout.groups));
    Some(Op::Change(match name {
        "join" => Change::Join(group),
        "leave" => Change::Leave(group),
        _ => Change::Move { shard: rng.index(layout.shards), to: group },
    }))
}

fn running(cluster: Cluster<'_, Peer>, group: GroupId) -> impl Iterator<Item = &Server> {
    let servers = cluster.running().filter_map(|(_, peer)| peer.server());
    servers.filter(move |server| server.group == group)
}

/// Returns the running leader of a group that has the highest term.
fn leader(cluster: Cluster<'_, Peer>, group: GroupId) -> Option<&Server> {
    let leaders = running(cluster, group).filter(|server| server.leading.is_some());
    leaders.max_by_key(|server| server.raft().term())
}

fn follows(server: &Server, leader: &Server) -> bool {
    let (server, leader) = (server.raft(), leader.raft());
    server.term() == leader.term() && server.leader() == Some(leader.id())
}

/// Returns the leader of a group, if all running servers of the group have applied its whole log.
fn caught_up(cluster: Cluster<'_, Peer>, group: GroupId) -> Result<&Server, String> {
    let leader = leader(cluster, group).ok_or_else(|| format!("{group} has no leader"))?;
    let (leader_id, last) = (leader.raft().id(), leader.raft().log().last_index());
    for server in running(cluster, group) {
        let (id, applied) = (server.raft().id(), server.raft().last_applied());
        if !follows(server, leader) {
            return Err(format!("{leader_id} leads {group}, but {id} does not follow it"));
        }
        if applied != last {
            return Err(format!("in {group}, {id} has applied {applied} of {last} entries"));
        }
    }
    Ok(leader)
}

/// Describes the replicated state of a server.
fn describe(server: &Server) -> String {
    let start = format!("{} has configuration {}", server.group, server.configuration());
    let slots = server.machine.group().into_iter().flat_map(|group| group.slots.iter().enumerate());
    let shards = slots.filter_map(|(shard, slot)| match slot {
        Slot::Absent => None,
        Slot::Awaited => Some(format!("waits for shard {shard}")),
        Slot::Serving(_) => Some(format!("serves shard {shard}")),
        Slot::Frozen(_) => Some(format!("hands over shard {shard}")),
    });
    std::iter::once(start).chain(shards).collect::<Vec<_>>().join(", ")
}
