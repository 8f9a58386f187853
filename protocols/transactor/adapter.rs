//! The protocol `transactor` of the scenarios: a database like Datomic.

mod history;
mod matching;

use crate::harness::{self, Entry, operations};
use crate::transactor::{self, Basis, Config, Entity, Op, Process, Ret, Settings, Step};
use splitbrain::protocol::{Given, HistoryOf, Judgement, Protocol};
use splitbrain::{Cluster, Invariant, NodeId, Rng, Status};
use std::time::Duration;

pub(crate) const CATALOG: &[Entry] = &[Entry::of::<Transactor>().with_mix(&MIX)];

const MIX: [(&str, &str); 1] =
    [("conflict", "Adds two values for one entity in a transaction, which must abort.")];

/// The database. The first server is the storage service, and the others are transactors. Clients
/// are peers. Every written value is unique, so a read shows which transaction it saw.
#[derive(Clone, Copy, Debug)]
pub struct Transactor;

impl Protocol for Transactor {
    type Node = Process;
    type Settings = Settings;
    const NAME: &'static str = "transactor";
    const MIX: &'static [&'static str] = &harness::names(&MIX);
    const HAS_LEADER: bool = true;
    const HISTORY_PROPERTY: Option<&'static str> = Some("strict-serializability");

    fn validate(given: Given<'_, Settings>) -> Result<(), String> {
        given.settings.validate(given.cluster.servers.get())
    }

    fn nodes(given: Given<'_, Settings>) -> Vec<Config> {
        let (servers, peers) = (given.cluster.servers.get(), given.cluster.clients.get());
        transactor::cluster(servers, peers, *given.settings)
    }

    fn invoked_at(given: Given<'_, Settings>) -> Vec<NodeId> {
        given.cluster.client_nodes()
    }

    fn operation(
        given: Given<'_, Settings>,
        nth: u64,
        previous: Option<(&Op, &Ret)>,
        rng: &mut Rng,
    ) -> Op {
        let keys = given.workload.keys.get();
        let (first, second) = (entity(rng.index(keys)), entity(rng.index(keys)));
        let add = |entity: Entity| Step::Add { entity, value: nth.to_string().into() };
        if given.workload.special(rng).is_some() {
            let other = Step::Add { entity: first.clone(), value: format!("{nth}'").into() };
            return Op::Transact { steps: vec![add(first), add(second), other] };
        }
        // Changes an entity that the peer has just read, unless another peer has changed it since.
        if let Some((Op::Read { entities, .. } | Op::SyncRead { entities }, ret)) = previous
            && let Ret::Facts { facts, .. } = ret
            && rng.below(2) == 0
        {
            let (entity, value) = (entities[0].clone(), facts[0].value.clone());
            let expect = Step::Expect { entity: entity.clone(), value };
            let mut steps = vec![expect, add(entity), add(second)];
            // The order of the steps does not matter.
            steps.rotate_left(rng.index(3));
            return Op::Transact { steps };
        }
        match rng.below(10) {
            0..3 => Op::Read { entities: vec![first, second], as_of: None },
            3 => {
                let as_of = Some(Basis(rng.below(200)));
                Op::Read { entities: vec![first, second], as_of }
            }
            4..6 => Op::SyncRead { entities: vec![first, second] },
            6..9 => Op::Transact { steps: vec![add(first), add(second)] },
            _ => Op::Transact { steps: vec![Step::Retract { entity: first }] },
        }
    }

    // `converged` compares all servers.
    const REPEATS_FINAL_OPERATIONS: bool = false;

    fn final_operations(given: Given<'_, Settings>) -> Vec<Op> {
        let keys = 0..given.workload.keys.get();
        keys.map(|number| Op::SyncRead { entities: vec![entity(number)] }).collect()
    }

    fn leader(cluster: Cluster<'_, Process>) -> Option<NodeId> {
        transactor::active(cluster)
    }

    fn election_limit(settings: &Settings, _: Duration) -> Option<Duration> {
        // No votes split. A standby waits again if a late change of the root arrives.
        Some(10 * Duration::from_millis(settings.takeover_ms))
    }

    fn converged(cluster: Cluster<'_, Process>) -> Result<(), String> {
        transactor::converged(cluster)
    }

    /// The storage service is a single node here. If it has lost data, no node can continue.
    fn can_be_live(
        _: Given<'_, Settings>,
        cluster: Cluster<'_, Process>,
        damaged: &[NodeId],
    ) -> bool {
        let storage = NodeId::from_index(0);
        !damaged.contains(&storage) || cluster.status(storage) == Status::Up
    }

    fn state_in_words(process: &Process) -> Option<String> {
        Some(match process {
            Process::Storage(storage) => storage.root().to_string(),
            Process::Transactor(transactor) => {
                let state = if transactor.is_active() { "active" } else { "standby" };
                format!("{state}, knows {}", transactor.root())
            }
            Process::Peer(peer) => format!("has basis {}", peer.log().database().basis()),
        })
    }

    fn invariants(_: &Settings) -> Vec<Box<dyn Invariant<Process>>> {
        transactor::invariants::all()
    }

    fn judge(history: &HistoryOf<Self>, _: u64) -> Judgement {
        operations::judge(history, history::check)
    }
}

fn entity(number: usize) -> Entity {
    format!("e{}", number + 1).into()
}
