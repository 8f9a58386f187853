//! The protocol `primary` of the scenarios: a primary with replicas and automatic failover.

use crate::harness::Entry;
use crate::primary::{self, Config, Op, Process, Ret, Settings};
use crate::replica::Elections;
use crate::replica::items::key;
use splitbrain::check::Part;
use splitbrain::check::models::key_value::{self as model, KeyValue};
use splitbrain::protocol::{Given, HistoryOf, Protocol};
use splitbrain::{Cluster, Invariant, NodeId, Rng};
use std::time::Duration;

pub(crate) const CATALOG: &[Entry] = &[Entry::of::<PrimaryWithReplicas>()];

/// The database. The first server is the first primary. Half of the operations are writes, and each
/// written value is unique.
#[derive(Clone, Copy, Debug)]
pub struct PrimaryWithReplicas;

impl Protocol for PrimaryWithReplicas {
    type Node = Process;
    type Settings = Settings;
    const NAME: &'static str = "primary";
    const EARLY_INVARIANTS: &'static [&'static str] = &["fresh-reads"];
    const HAS_LEADER: bool = true;

    splitbrain::linearizable!(KeyValue, translate);

    fn validate(given: Given<'_, Settings>) -> Result<(), String> {
        given.settings.validate()
    }

    fn nodes(given: Given<'_, Settings>) -> Vec<Config> {
        primary::cluster(given.cluster.servers.get(), given.cluster.clients.get(), *given.settings)
    }

    fn invoked_at(given: Given<'_, Settings>) -> Vec<NodeId> {
        given.cluster.client_nodes()
    }

    fn operation(
        given: Given<'_, Settings>,
        nth: u64,
        _: Option<(&Op, &Ret)>,
        rng: &mut Rng,
    ) -> Op {
        let key = key(rng.index(given.workload.keys.get()));
        match rng.below(2) {
            0 => Op::Get { key },
            _ => Op::Put { key, value: nth.to_string().into() },
        }
    }

    // `converged` compares all servers.
    const REPEATS_FINAL_OPERATIONS: bool = false;

    fn final_operations(given: Given<'_, Settings>) -> Vec<Op> {
        (0..given.workload.keys.get()).map(|number| Op::Get { key: key(number) }).collect()
    }

    fn leader(cluster: Cluster<'_, Process>) -> Option<NodeId> {
        primary::newest_primary(cluster).map(|(id, _)| id)
    }

    fn election_limit(settings: &Settings, delay: Duration) -> Option<Duration> {
        let (election_ms_min, election_ms_max) = (settings.failover_ms, 2 * settings.failover_ms);
        Some(Elections { election_ms_min, election_ms_max, clock_drift_ppm_max: 0 }.limit(delay))
    }

    fn converged(cluster: Cluster<'_, Process>) -> Result<(), String> {
        primary::converged(cluster)
    }

    fn state_in_words(process: &Process) -> Option<String> {
        let server = process.server()?;
        let role = if server.is_primary() { "primary" } else { "replica" };
        Some(format!("{role} with {}", server.log()))
    }

    fn invariants(_: &Settings) -> Vec<Box<dyn Invariant<Process>>> {
        primary::invariants::all()
    }

    fn rule(property: &str) -> Option<&'static str> {
        match property {
            "one-primary-per-epoch" => Some("a failover promotes only one replica"),
            "confirmed-writes-kept" => {
                Some("the newest primary has every write that was confirmed to a client")
            }
            "fresh-reads" => Some("a primary that was replaced answers no later reads"),
            _ => None,
        }
    }
}

fn translate(history: &HistoryOf<PrimaryWithReplicas>) -> Part<model::Op, model::Ret> {
    let op = |op: &Op| match op.clone() {
        Op::Get { key } => model::Op::Get { key },
        Op::Put { key, value } => model::Op::Put { key, value },
    };
    let ret = |ret: &Ret| match ret {
        Ret::Value(value) => model::Ret::Value(value.clone()),
        Ret::Written => model::Ret::Written,
    };
    history.as_ref().map(op, ret).only(Some)
}
