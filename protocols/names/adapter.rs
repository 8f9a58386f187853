//! The protocol `names` of the scenarios: unique names in the coordination service. The protocols
//! `eureka` and `replicated-registry` use the same workload.

pub mod registries;

use crate::discovery::Label;
use crate::harness::Entry;
use crate::harness::operations;
use crate::names::{self, Config, Op, Peer, Ret, Settings};
use crate::raft::{self, View};
use crate::service;
use registries::shared_name;
use splitbrain::check::jsonl;
use splitbrain::protocol::{Given, HistoryOf, Judgement, Protocol};
use splitbrain::scenario::{ClusterSpec, WorkloadSpec};
use splitbrain::{Cluster, Rng};
use std::io;

pub(crate) const CATALOG: &[Entry] = &[Entry::of::<Names>()];

/// Unique names of processes, stored in the coordination service. The workload registers names and
/// looks them up.
#[derive(Clone, Copy, Debug)]
pub struct Names;

impl Protocol for Names {
    type Node = Peer;
    type Settings = Settings;
    const NAME: &'static str = "names";
    raft::adapter::raft_protocol_items!(Peer, raft_server, service.raft);
    const HISTORY_PROPERTY: Option<&'static str> = Some("names-exclusive");

    fn validate(given: Given<'_, Settings>) -> Result<(), String> {
        if given.cluster.clients.get() == 0 {
            return Err("clients = 0: expected at least 1".to_owned());
        }
        given.settings.validate(given.cluster.servers.get())
    }

    fn nodes(given: Given<'_, Settings>) -> Vec<Config> {
        let ClusterSpec { servers, clients } = given.cluster;
        names::cluster(servers.get(), clients.get(), *given.settings)
    }

    fn operation(
        given: Given<'_, Settings>,
        _nth: u64,
        _previous: Option<(&Op, &Ret)>,
        rng: &mut Rng,
    ) -> Op {
        operation(given.workload, given.settings.lifetime_ms, rng)
    }

    // `converged` compares all servers.
    const REPEATS_FINAL_OPERATIONS: bool = false;

    fn final_operations(given: Given<'_, Settings>) -> Vec<Op> {
        let keys = 0..given.workload.keys.get();
        keys.map(|number| Op::LookUp { name: name('k', number) }).collect()
    }

    fn converged(cluster: Cluster<'_, Peer>) -> Result<(), String> {
        View::new(cluster, raft_server).converged()?;
        service::converged(cluster, |peer: &Peer| Some(peer.service()))
    }

    fn state_in_words(peer: &Peer) -> Option<String> {
        let Some(server) = raft_server(peer) else {
            return Some(if peer.runs_process() { "runs a process" } else { "is idle" }.to_owned());
        };
        let revision = server.machine().store().revision();
        Some(format!("{} in term {}, at revision {revision}", server.role(), server.term()))
    }

    fn judge(history: &HistoryOf<Self>, _: u64) -> Judgement {
        operations::judge(history, shared_name)
    }

    fn write_history(history: &HistoryOf<Self>, out: &mut dyn io::Write) -> io::Result<()> {
        jsonl::write(history, out)
    }
}

fn raft_server(peer: &Peer) -> Option<&raft::Server> {
    peer.service().server().map(service::Server::raft)
}

/// Returns the name with this number, counted from zero.
pub(crate) fn name(prefix: char, number: usize) -> Label {
    let name = Label::new(&format!("{prefix}{}", number + 1));
    name.unwrap_or_else(|error| unreachable!("a letter and a number are a valid name: {error}"))
}

/// Draws a look-up or, one time in eight, the registration of a process that lives for up to
/// `lifetime_ms`.
pub(crate) fn operation(workload: &WorkloadSpec, lifetime_ms: u64, rng: &mut Rng) -> Op {
    let name = name('k', rng.index(workload.keys.get()));
    match rng.below(8) {
        0 => Op::Register { name, lasting_ms: rng.between(lifetime_ms / 10..=lifetime_ms) },
        _ => Op::LookUp { name },
    }
}
