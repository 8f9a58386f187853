//! The protocols `zookeeper-recipes` and `service-recipes` of the scenarios.

use super::invariants::{CrashedUnlisted, HerdFree, OneHolder};
use super::leases::{self, Leases};
use super::znodes::{self, Znodes};
use super::{Config, Op, Peer, Recipe, Ret};
use crate::harness::Entry;
use crate::{raft, service, zab};
use splitbrain::protocol::{Given, Protocol};
use splitbrain::{Cluster, Invariant, NodeId, Rng};
use std::time::Duration;

pub(crate) const CATALOG: &[Entry] =
    &[Entry::of::<ServiceRecipes>(), Entry::of::<ZooKeeperRecipes>()];

/// Runs the recipes of etcd and Consul for locks and registration. The clients use the leases of
/// the coordination [`service`].
#[derive(Clone, Copy, Debug)]
pub struct ServiceRecipes;

impl Protocol for ServiceRecipes {
    type Node = Peer<Leases>;
    type Settings = leases::Settings;
    const NAME: &'static str = "service-recipes";
    raft::adapter::raft_protocol_items!(Peer<Leases>, raft_server, service.raft);

    fn validate(given: Given<'_, leases::Settings>) -> Result<(), String> {
        given.settings.check_ranges()?;
        let valid = given.settings.service.validate(given.cluster.servers.get());
        valid.map_err(|error| format!("service: {error}"))
    }

    fn nodes(given: Given<'_, leases::Settings>) -> Vec<Config<Leases>> {
        let (servers, clients) = (given.cluster.servers.get(), given.cluster.clients.get());
        let stores = service::cluster(servers, clients, given.settings.service).into_iter();
        stores.map(|store| Config { store, recipe: Leases::new(*given.settings) }).collect()
    }

    fn invoked_at(given: Given<'_, leases::Settings>) -> Vec<NodeId> {
        given.cluster.client_nodes()
    }

    fn operation(
        given: Given<'_, leases::Settings>,
        nth: u64,
        _: Option<(&Op, &Ret)>,
        rng: &mut Rng,
    ) -> Op {
        run(nth, given.settings.work_ms, rng)
    }

    fn converged(cluster: Cluster<'_, Peer<Leases>>) -> Result<(), String> {
        raft::View::new(cluster, raft_server).converged()?;
        service::converged(cluster, |peer| Some(peer.store()))
    }

    fn state_in_words(peer: &Peer<Leases>) -> Option<String> {
        state_in_words(peer)
    }

    fn invariants(settings: &leases::Settings) -> Vec<Box<dyn Invariant<Peer<Leases>>>> {
        let mut all = service::invariants::all_with_traffic(&settings.service);
        if settings.recipe.is_lock() {
            all.push(Box::new(OneHolder));
        } else {
            all.push(Box::new(CrashedUnlisted::new(settings.ttl_ms)));
        }
        all
    }

    fn rule(property: &str) -> Option<&'static str> {
        rule(property)
    }
}

impl service::invariants::ShowsService for Peer<Leases> {
    fn service_peer(&self) -> Option<&service::Peer> {
        Some(self.store())
    }

    fn service_message(message: &service::Message) -> Option<&service::Message> {
        Some(message)
    }
}

fn raft_server(peer: &Peer<Leases>) -> Option<&raft::Server> {
    peer.store().server().map(service::Server::raft)
}

/// Runs the recipes of ZooKeeper for elections and registration. The clients use the
/// [znodes](zab::znodes) of ZAB.
#[derive(Clone, Copy, Debug)]
pub struct ZooKeeperRecipes;

impl Protocol for ZooKeeperRecipes {
    type Node = Peer<Znodes>;
    type Settings = znodes::Settings;
    const NAME: &'static str = "zookeeper-recipes";
    const HAS_PROGRESS: bool = true;
    const HAS_LEADER: bool = true;

    fn validate(given: Given<'_, znodes::Settings>) -> Result<(), String> {
        given.settings.check_ranges()?;
        let valid = given.settings.zookeeper.validate_sessions();
        valid.map_err(|error| format!("zookeeper: {error}"))
    }

    fn nodes(given: Given<'_, znodes::Settings>) -> Vec<Config<Znodes>> {
        let (servers, clients) = (given.cluster.servers.get(), given.cluster.clients.get());
        let stores = zab::cluster(servers, clients, given.settings.zookeeper, zab::Config::Client);
        let config = |store| Config { store, recipe: Znodes::new(given.settings.recipe) };
        stores.into_iter().map(config).collect()
    }

    fn invoked_at(given: Given<'_, znodes::Settings>) -> Vec<NodeId> {
        given.cluster.client_nodes()
    }

    fn operation(
        given: Given<'_, znodes::Settings>,
        nth: u64,
        _: Option<(&Op, &Ret)>,
        rng: &mut Rng,
    ) -> Op {
        run(nth, given.settings.work_ms, rng)
    }

    fn leader(cluster: Cluster<'_, Peer<Znodes>>) -> Option<NodeId> {
        let servers = cluster.running().filter_map(|(id, peer)| Some((id, peer.store().server()?)));
        let leaders = servers.filter(|(_, server)| server.is_leader());
        leaders.max_by_key(|(_, server)| server.position()).map(|(id, _)| id)
    }

    fn state_in_words(peer: &Peer<Znodes>) -> Option<String> {
        let waits = peer.recipe().awaited().map(|name| format!("waits for the end of {name}"));
        waits.or_else(|| state_in_words(peer))
    }

    fn election_limit(settings: &znodes::Settings, _: Duration) -> Option<Duration> {
        Some(settings.zookeeper.election_limit())
    }

    fn invariants(settings: &znodes::Settings) -> Vec<Box<dyn Invariant<Peer<Znodes>>>> {
        if settings.recipe.is_election() {
            vec![Box::new(OneHolder), Box::new(HerdFree::default())]
        } else {
            vec![Box::new(CrashedUnlisted::new(settings.zookeeper.session_ms))]
        }
    }

    fn rule(property: &str) -> Option<&'static str> {
        rule(property)
    }
}

fn run(process: u64, work_ms: u64, rng: &mut Rng) -> Op {
    Op::Run { process, work_ms: rng.between(work_ms / 2..=work_ms) }
}

fn state_in_words<R: Recipe>(peer: &Peer<R>) -> Option<String> {
    if let Some(name) = peer.worker() {
        return Some(format!("process {name} works"));
    }
    let (_, names) = R::registered(peer.store()).filter(|(_, names)| !names.is_empty())?;
    Some(format!("lists {}", names.join(", ")))
}

fn rule(property: &str) -> Option<&'static str> {
    Some(match property {
        "one-holder" => "only one process works as the holder of the lock, or as the leader",
        "herd-free" => "the end of a process wakes at most one candidate",
        "crashed-unlisted" => "an instance that has crashed soon leaves the list",
        _ => return None,
    })
}
