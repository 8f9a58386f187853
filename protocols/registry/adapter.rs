//! The protocol `registry` of the scenarios: service discovery.

mod balanced;
mod history;
mod key_orders;

use crate::discovery::Label;
use crate::discovery::dns::RecordKind;
use crate::harness::{self, Entry};
use crate::raft::{self, View};
use crate::registry::{self, Config, Op, Order, Peer, RegistrationState, Ret, Settings, Source};
use crate::service;
use balanced::Balanced;
use splitbrain::annotation::Hold;
use splitbrain::protocol::{Given, HistoryOf, Judgement, Protocol};
use splitbrain::scenario::ClusterSpec;
use splitbrain::{Cluster, Invariant, NodeId, Rng};
use std::io;

pub(crate) const CATALOG: &[Entry] = &[Entry::of::<Registry>().with_mix(&MIX)];

const MIX: [(&str, &str); 8] = [
    ("proxy", "Calls a service through a proxy."),
    ("look-up", "Looks up a service in the cache, in the registry or at any server."),
    ("resolve", "Looks up a service by DNS."),
    ("deregister", "Makes an instance deregister for a while."),
    ("maintenance", "Puts an instance into maintenance for a while."),
    ("slow", "Makes an instance slow for a while."),
    ("failing", "Makes an instance fail for a while."),
    ("warning", "Makes an instance report a warning for a while."),
];

/// Service discovery: services whose instances join and leave, a registry that lists them, and
/// clients that call them.
///
/// The clients of a scenario have three roles, in this order: instances, proxies and callers. The
/// settings `proxies` and `callers` define how many clients are proxies and callers. By default,
/// half of the clients are callers.
#[derive(Clone, Copy, Debug)]
pub struct Registry;

impl Protocol for Registry {
    type Node = Peer;
    type Settings = Settings;
    const NAME: &'static str = "registry";
    const MIX: &'static [&'static str] = &harness::names(&MIX);
    raft::adapter::raft_protocol_items!(Peer, raft_server, service.raft);
    const HISTORY_PROPERTY: Option<&'static str> = Some("registry-sound");

    fn validate(given: Given<'_, Settings>) -> Result<(), String> {
        let ClusterSpec { servers, clients } = given.cluster;
        let valid = given.settings.validate(servers.get(), clients.get());
        valid.map_err(|error| error.to_string())?;
        let mut mix = given.workload.mix.names();
        if mix.any(|name| name == "proxy") && given.settings.proxies == 0 {
            return Err("the mix contains `proxy`, but there are no proxies: set \
                        `settings.proxies` to at least 1"
                .to_owned());
        }
        Ok(())
    }

    fn nodes(given: Given<'_, Settings>) -> Vec<Config> {
        let ClusterSpec { servers, clients } = given.cluster;
        let settings = given.settings.clone();
        registry::cluster(servers.get(), clients.get(), settings)
            .unwrap_or_else(|error| unreachable!("the settings were validated: {error}"))
    }

    fn invoked_at(given: Given<'_, Settings>) -> Vec<NodeId> {
        let ClusterSpec { servers, clients } = given.cluster;
        let nodes = servers.get() + clients.get();
        (nodes - given.settings.callers(clients.get())..nodes).map(NodeId::from_index).collect()
    }

    fn operation(
        given: Given<'_, Settings>,
        nth: u64,
        _: Option<(&Op, &Ret)>,
        rng: &mut Rng,
    ) -> Op {
        let number = 1 + rng.below(given.settings.services);
        let Ok(service) = registry::service_name(number) else {
            unreachable!("a letter and a number are a valid name")
        };
        let order = |order, rng: &mut Rng| {
            let first = given.cluster.servers.get();
            let instances = given.settings.instances(given.cluster.clients.get());
            let instance = first + rng.index(instances as usize);
            Op::Order {
                instance: NodeId::from_index(instance),
                order,
                lasting_ms: rng.between(200..=3_000),
            }
        };
        let tag = |rng: &mut Rng| match rng.below(6) {
            0 => Label::new("blue").ok(),
            1 => Label::new("green").ok(),
            _ => None,
        };
        let call = |by_proxy| Op::Call {
            service: service.clone(),
            key: format!("k{}", nth % given.workload.keys.get() as u64),
            by_proxy,
        };
        match given.workload.special(rng) {
            None => call(false),
            Some("proxy") => call(true),
            Some("look-up") => Op::LookUp {
                service: service.clone(),
                tag: tag(rng),
                passing: rng.below(2) == 0,
                from: match rng.below(3) {
                    0 => Source::Cache,
                    1 => Source::Registry,
                    _ => Source::AnyServer,
                },
            },
            Some("resolve") => Op::Resolve {
                service: service.clone(),
                tag: tag(rng),
                // Real clients also ask for IPv6 addresses. No instance has one.
                records: match rng.below(6) {
                    0..3 => RecordKind::Srv,
                    3..5 => RecordKind::A,
                    _ => RecordKind::Aaaa,
                },
            },
            Some("deregister") => order(Order::Deregister, rng),
            Some("maintenance") => order(Order::Maintenance, rng),
            Some("slow") => order(Order::Slow, rng),
            Some("failing") => order(Order::Failing, rng),
            Some(_) => order(Order::Warning, rng),
        }
    }

    // `converged` compares all servers.
    const REPEATS_FINAL_OPERATIONS: bool = false;

    fn final_operations(given: Given<'_, Settings>) -> Vec<Op> {
        let services =
            (1..=given.settings.services).filter_map(|number| registry::service_name(number).ok());
        let look_up =
            |service| Op::LookUp { service, tag: None, passing: true, from: Source::Registry };
        services.map(look_up).collect()
    }

    fn converged(cluster: Cluster<'_, Peer>) -> Result<(), String> {
        View::new(cluster, raft_server).converged()?;
        service::converged(cluster, |peer: &Peer| Some(peer.service()))?;
        registry::converged(cluster)
    }

    fn holds(cluster: Cluster<'_, Peer>, node: NodeId) -> Vec<Hold> {
        let leases = |peer: &Peer| service::adapter::page::leases(node, peer.service());
        cluster.node(node).map(leases).unwrap_or_default()
    }

    fn state_in_words(peer: &Peer) -> Option<String> {
        if let Some(server) = raft_server(peer) {
            let (role, term) = (server.role(), server.term());
            let revision = server.machine().store().revision();
            return Some(format!("{role} in term {term}, at revision {revision}"));
        }
        if let Some(instance) = peer.instance() {
            return Some(match instance.phase() {
                RegistrationState::Unknown => format!("{}, not registered", instance.key()),
                RegistrationState::Registered { at, .. } => {
                    format!("{}, registered at {at}", instance.key())
                }
                RegistrationState::Deregistered { at } => {
                    format!("{}, deregistered at {at}", instance.key())
                }
            });
        }
        let tally = peer.engine()?.tally();
        let (requests, retries) = (tally.requests, tally.retries);
        Some(format!("{requests} calls, {retries} retries"))
    }

    fn invariants(settings: &Settings) -> Vec<Box<dyn Invariant<Peer>>> {
        let mut all = registry::invariants::all(settings);
        all.push(Box::new(Balanced::new(settings)));
        all
    }

    fn judge(history: &HistoryOf<Self>, _: u64) -> Judgement {
        history::judge(history)
    }

    fn write_history(history: &HistoryOf<Self>, out: &mut dyn io::Write) -> io::Result<()> {
        history::write(history, out)
    }
}

fn raft_server(peer: &Peer) -> Option<&raft::Server> {
    peer.service().server().map(service::Server::raft)
}
