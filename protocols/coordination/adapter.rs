//! The protocol `coordination` of the scenarios: the coordination recipes.

mod configurations;
mod history;
mod holders;

use crate::coordination::{self, Config, LockMode, Name, Op, Peer, Ret, Settings};
use crate::harness::{self, Entry};
use crate::kv::Value;
use crate::raft::{self, View};
use crate::service;
use splitbrain::annotation::Hold;
use splitbrain::protocol::{Given, HistoryOf, Judgement, Protocol};
use splitbrain::scenario::ClusterSpec;
use splitbrain::{Cluster, Invariant, NodeId, Rng};
use std::io;
use std::num::NonZeroU64;

pub(crate) const CATALOG: &[Entry] = &[Entry::of::<Coordination>().with_mix(&MIX)];

const MIX: [(&str, &str); 8] = [
    ("read-write", "Acquires a lock as a reader or writer."),
    ("semaphore", "Acquires one of two permits."),
    ("election", "Campaigns, proclaims a value and resigns."),
    ("observe", "Asks for the elected client."),
    ("queue", "Enqueues or dequeues a value."),
    ("group", "Joins a group, leaves it or lists its members."),
    ("barrier", "Enters and leaves a barrier, in pairs."),
    ("config", "Writes a configuration, reads it or waits for a change."),
];

type Operations<'a> = harness::operations::Operations<'a, Op, Ret>;

/// Locks with fencing tokens, elections, queues, groups and configurations, built on the
/// coordination service. The last client of a scenario is the resource that the locks protect. The
/// other clients use it. Every write has a unique value.
///
/// Without a `mix`, the workload only uses mutexes. Each mutex protects one register.
#[derive(Clone, Copy, Debug)]
pub struct Coordination;

/// The number of permits of each semaphore, and also the number of clients that meet at a barrier:
/// two.
const PERMITS: NonZeroU64 = NonZeroU64::MIN.saturating_add(1);

impl Protocol for Coordination {
    type Node = Peer;
    type Settings = Settings;
    const NAME: &'static str = "coordination";
    const MIX: &'static [&'static str] = &harness::names(&MIX);
    raft::adapter::raft_protocol_items!(Peer, raft_server, service.raft);
    /// The module `history` describes the checks.
    const HISTORY_PROPERTY: Option<&'static str> = Some("order");

    fn validate(given: Given<'_, Settings>) -> Result<(), String> {
        if given.cluster.clients.get() < 2 {
            return Err(
                "coordination needs at least two clients, because the last one is the resource"
                    .to_owned(),
            );
        }
        given.settings.validate(given.cluster.servers.get())
    }

    fn nodes(given: Given<'_, Settings>) -> Vec<Config> {
        let ClusterSpec { servers, clients } = given.cluster;
        let clients = clients.get().saturating_sub(1);
        coordination::cluster(servers.get(), clients, *given.settings)
    }

    fn invoked_at(given: Given<'_, Settings>) -> Vec<NodeId> {
        let servers = given.cluster.servers.get();
        let clients = given.cluster.clients.get().saturating_sub(1);
        (servers..servers + clients).map(NodeId::from_index).collect()
    }

    fn operation(
        given: Given<'_, Settings>,
        nth: u64,
        previous: Option<(&Op, &Ret)>,
        rng: &mut Rng,
    ) -> Op {
        if let Some(op) = previous.and_then(|(op, ret)| next(nth, op, ret, rng)) {
            return op;
        }
        let number = 1 + rng.index(given.workload.keys.get());
        let name = |kind: &str| Name::from(format!("{kind}{number}"));
        let value: Value = nth.to_string().into();
        let wait_ms = rng.between(1_000..=6_000);
        match given.workload.special(rng) {
            None => Op::Acquire { lock: name("l"), how: LockMode::Exclusive, wait_ms },
            Some("read-write") => Op::Acquire {
                lock: name("r"),
                how: if rng.below(3) == 0 { LockMode::Exclusive } else { LockMode::Shared },
                wait_ms,
            },
            Some("semaphore") => {
                Op::Acquire { lock: name("s"), how: LockMode::Permit(PERMITS), wait_ms }
            }
            Some("election") => Op::Campaign { election: name("e"), value, wait_ms },
            Some("observe") => Op::Observe { election: name("e") },
            Some("queue") if rng.below(2) == 0 => Op::Dequeue { queue: name("q") },
            Some("queue") => Op::Enqueue { queue: name("q"), value },
            Some("group") => match rng.below(3) {
                0 => Op::Members { group: name("g") },
                1 => Op::Leave { group: name("g") },
                _ => Op::Join { group: name("g"), value },
            },
            Some("barrier") => Op::EnterBarrier { barrier: name("b"), parties: PERMITS, wait_ms },
            Some(_) => match rng.below(3) {
                0 => Op::SetConfig { config: name("c"), value },
                _ => Op::GetConfig { config: name("c") },
            },
        }
    }

    // `converged` compares all servers.
    const REPEATS_FINAL_OPERATIONS: bool = false;

    fn final_operations(given: Given<'_, Settings>) -> Vec<Op> {
        let queries = |number: usize| {
            let name = |kind: &str| Name::from(format!("{kind}{number}"));
            [
                Op::Line { lock: name("l") },
                Op::Observe { election: name("e") },
                Op::Members { group: name("g") },
                Op::Dequeue { queue: name("q") },
            ]
        };
        (1..=given.workload.keys.get()).flat_map(queries).collect()
    }

    fn converged(cluster: Cluster<'_, Peer>) -> Result<(), String> {
        View::new(cluster, raft_server).converged()?;
        service::converged(cluster, Peer::service)
    }

    fn holds(cluster: Cluster<'_, Peer>, node: NodeId) -> Vec<Hold> {
        let Some(client) = cluster.node(node).and_then(Peer::client) else { return Vec::new() };
        let holds = client.held_locks().iter().filter_map(|(prefix, held)| {
            // The prefix `lock/l2/` becomes `lock l2`.
            let name = prefix.trim_end_matches('/').replace('/', " ");
            let is_exclusive = held.how == LockMode::Exclusive;
            let hold = if is_exclusive { Hold::exclusive(name) } else { Hold::shared(name) };
            let until = client.relies_until(held)?;
            Some(hold.with_detail(format!("token {}", held.token)).until(until))
        });
        holds.collect()
    }

    fn state_in_words(peer: &Peer) -> Option<String> {
        if let Some(server) = peer.service().and_then(service::Peer::server) {
            let (role, term) = (server.raft().role(), server.raft().term());
            let (revision, leases) = (server.store().revision(), server.store().leases().len());
            return Some(format!("{role} in term {term}, at revision {revision}, {leases} leases"));
        }
        if let Some(resource) = peer.resource() {
            let registers = resource.registers().iter();
            let seen: Vec<String> = registers
                .map(|(lock, register)| format!("{lock} up to token {}", register.seen))
                .collect();
            return (!seen.is_empty()).then(|| format!("has seen {}", seen.join(", ")));
        }
        let locks = peer.client()?.held_locks().iter();
        let locks: Vec<String> =
            locks.map(|(name, lock)| format!("{name} with token {}", lock.token)).collect();
        (!locks.is_empty()).then(|| format!("believes that it holds {}", locks.join(", ")))
    }

    fn invariants(settings: &Settings) -> Vec<Box<dyn Invariant<Peer>>> {
        coordination::invariants::all(settings)
    }

    fn rule(property: &str) -> Option<&'static str> {
        Some(match property {
            "order" => "tokens increase, queues keep their order, and answers fit together",
            "exclusion" => "a lock has no more holders than allowed",
            "fencing" => {
                "after the next holder of a lock has used it, earlier holders write nothing"
            }
            "place-assured" => "a client holds a lock only while its lease is valid",
            "place-listed" => "the key of each lock holder is in the store",
            "herd-free" => "the release of an exclusive lock wakes at most one client",
            "place-freed" => "a client that has given up leaves the queue, and its lease ends",
            "waiter-woken" => "a waiter wakes up when nobody is before it any more",
            _ => return None,
        })
    }

    fn judge(history: &HistoryOf<Self>, _budget_steps: u64) -> Judgement {
        history::judge(history)
    }

    fn write_history(history: &HistoryOf<Self>, out: &mut dyn io::Write) -> io::Result<()> {
        history::write(history, out)
    }
}

fn raft_server(peer: &Peer) -> Option<&raft::Server> {
    let server = peer.service()?.server()?;
    Some(server.raft())
}

/// Returns the next operation of a client whose previous operation needs a follow-up. For example,
/// a client that holds a lock uses it and then releases it.
fn next(nth: u64, op: &Op, ret: &Ret, rng: &mut Rng) -> Option<Op> {
    let value: Value = nth.to_string().into();
    let release = |lock: &Name| Op::Release { lock: lock.clone() };
    Some(match (op, ret) {
        (Op::Acquire { lock, how, .. }, Ret::In { .. }) => match how {
            LockMode::Exclusive => Op::Write { lock: lock.clone(), value },
            LockMode::Shared => Op::Read { lock: lock.clone() },
            LockMode::Permit(_) | LockMode::Member => release(lock),
        },
        (Op::Write { lock, .. }, Ret::Written) => match rng.below(4) {
            0 => Op::Read { lock: lock.clone() },
            1 => Op::Write { lock: lock.clone(), value },
            _ => release(lock),
        },
        (Op::Read { lock }, Ret::Value(_)) => release(lock),
        (
            Op::Campaign { election, .. } | Op::Proclaim { election, .. },
            Ret::In { .. } | Ret::Written,
        ) => {
            if rng.below(2) == 0 {
                Op::Proclaim { election: election.clone(), value }
            } else {
                Op::Resign { election: election.clone() }
            }
        }
        (Op::EnterBarrier { barrier, .. }, Ret::In { .. }) => {
            Op::LeaveBarrier { barrier: barrier.clone(), wait_ms: rng.between(1_000..=3_000) }
        }
        (Op::GetConfig { config }, Ret::Config { revision, .. }) => Op::AwaitConfig {
            config: config.clone(),
            after: *revision,
            wait_ms: rng.between(100..=2_000),
        },
        _ => return None,
    })
}
