//! The protocol `service` of the scenarios: the coordination service.

mod history;
pub(crate) mod page;
mod revisions;

use crate::harness::{self, Entry};
use crate::kv::{
    self, Compare, Key, KeyRange, LeaseId, Operand, Range, Relation, Revision, Transaction, Value,
};
use crate::raft::{self, View};
use crate::service::{self, Config, Op, Peer, Ret, Settings};
use splitbrain::annotation::{Hold, Mark};
use splitbrain::protocol::{Given, HistoryOf, Judgement, Protocol};
use splitbrain::scenario::ClusterSpec;
use splitbrain::{Cluster, Invariant, NodeId, Rng};
use std::io;
use std::num::NonZeroU64;
use std::sync::Arc;

pub(crate) const CATALOG: &[Entry] = &[Entry::of::<Service>().with_mix(&MIX)];

const MIX: [(&str, &str); 9] = [
    ("transaction", "Writes two keys if the first one does not exist, or reads both otherwise."),
    ("range", "Reads all keys without a lease, sometimes with a limit."),
    ("delete-range", "Deletes a range of keys."),
    ("stale", "Reads a key from any server, which may return an old value."),
    ("watch", "Watches one, some or all keys for a while."),
    ("hold", "Holds a lease with a key, and then abandons it, revokes it or keeps it."),
    ("compact", "Removes the changes before a revision, and sometimes asks for one of them."),
    ("keep", "Sets how many of the latest changes the store keeps from then on."),
    ("revoke", "Lists all leases and revokes one of them, usually that of another client."),
];

/// The key-value store with transactions, leases and watches, replicated by Raft. Every write has a
/// unique value, so a read shows which write it saw. For reads and writes, the workload only uses
/// operations whose answers contain a revision, because these are fast to check (see `history.rs`).
///
/// Keys with a lease have their own names (`e1`, `e2`, ..), because they can disappear without an
/// operation.
#[derive(Clone, Copy, Debug)]
pub struct Service;

impl Protocol for Service {
    type Node = Peer;
    type Settings = Settings;
    const NAME: &'static str = "service";
    const MIX: &'static [&'static str] = &harness::names(&MIX);
    raft::adapter::raft_protocol_items!(Peer, raft_server, raft);
    const HISTORY_PROPERTY: Option<&'static str> = Some("linearizability");

    fn validate(given: Given<'_, Settings>) -> Result<(), String> {
        let valid = given.settings.validate(given.cluster.servers.get());
        valid.map_err(|error| error.to_string())
    }

    fn nodes(given: Given<'_, Settings>) -> Vec<Config> {
        let ClusterSpec { servers, clients } = given.cluster;
        service::cluster(servers.get(), clients.get(), *given.settings)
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
        if let Some(op) = previous.and_then(|(op, ret)| next(nth, op, ret, rng)) {
            return op;
        }
        let keys = given.workload.keys.get();
        let key = |rng: &mut Rng| key(rng.index(keys));
        match given.workload.special(rng) {
            None => {}
            Some("transaction") => {
                return Op::Kv(transaction(key(rng), None, Some(key(rng)), nth));
            }
            Some("range") => return Op::Kv(range(keys, rng)),
            Some("delete-range") => {
                let first = rng.index(keys);
                return Op::Kv(kv::Op::DeleteRange {
                    keys: KeyRange::Between(self::key(first), self::key(first + 2)),
                    previous: false,
                });
            }
            Some("stale") => {
                let read = get(key(rng));
                return Op::Stale { read };
            }
            Some("watch") => return watch(watched(keys, rng), None, rng),
            Some("hold") => {
                // Zero is not a valid id.
                let lease = LeaseId::new(rng.next_u64().max(1));
                let ttl_ms = rng.between(1_000..=3_000);
                if let Some(lease) = lease {
                    return Op::Hold { lease, ttl_ms };
                }
            }
            Some("revoke") => return Op::Kv(kv::Op::Leases),
            Some("compact") => {
                // Without a known revision, the client first reads a key to learn one.
                return Op::Kv(match previous.and_then(|(_, ret)| history::revision_of(ret)) {
                    Some(latest) => compact(latest, rng),
                    None => get(key(rng)),
                });
            }
            Some(_) => {
                // A small number, so that the history is compacted soon.
                let changes = rng.between(10..=100);
                return Op::Kv(kv::Op::Keep { changes });
            }
        }
        let draw = rng.below(100);
        Op::Kv(match previous {
            Some((Op::Kv(kv::Op::Range(range)), Ret::Kv(kv::Ret::Range(found)))) if draw < 50 => {
                let seen = range.keys.start().clone();
                let value = found.keys.first().map(|found| found.value.clone());
                let other = (draw < 15).then(|| key(rng));
                transaction(seen, value, other, nth)
            }
            // Reads an earlier revision.
            Some((_, Ret::Kv(kv::Ret::Range(found)))) if draw < 56 => {
                let ago = rng.below(30);
                read_at(Revision(found.revision.0.saturating_sub(ago).max(1)))
            }
            _ if draw < 60 => get(key(rng)),
            _ if draw < 93 => put(key(rng), nth, None),
            _ => kv::Op::DeleteRange { keys: KeyRange::Key(key(rng)), previous: false },
        })
    }

    // `converged` compares all servers.
    const REPEATS_FINAL_OPERATIONS: bool = false;

    fn final_operations(given: Given<'_, Settings>) -> Vec<Op> {
        let all = Range::of(KeyRange::all());
        let range = Op::Kv(kv::Op::Range(Arc::new(all)));
        let keys = 0..given.workload.keys.get();
        keys.map(|number| Op::Kv(get(key(number)))).chain([range]).collect()
    }

    fn converged(cluster: Cluster<'_, Peer>) -> Result<(), String> {
        View::new(cluster, raft_server).converged()?;
        service::converged(cluster, |peer| Some(peer))
    }

    fn holds(cluster: Cluster<'_, Peer>, node: NodeId) -> Vec<Hold> {
        cluster.node(node).map(|peer| page::leases(node, peer)).unwrap_or_default()
    }

    fn marks(history: &HistoryOf<Self>) -> Vec<Mark> {
        page::stale_reads(history)
    }

    fn state_in_words(peer: &Peer) -> Option<String> {
        let server = peer.server()?;
        let (role, term) = (server.raft().role(), server.raft().term());
        let (revision, leases) = (server.store().revision(), server.store().leases().len());
        let watches = server.hub().len();
        Some(format!(
            "{role} in term {term}, at revision {revision}, {leases} leases, {watches} watches"
        ))
    }

    fn invariants(settings: &Settings) -> Vec<Box<dyn Invariant<Peer>>> {
        service::invariants::all_with_traffic(settings)
    }

    fn judge(history: &HistoryOf<Self>, budget_steps: u64) -> Judgement {
        history::judge(history, budget_steps)
    }

    fn write_history(history: &HistoryOf<Self>, out: &mut dyn io::Write) -> io::Result<()> {
        history::write(history, out)
    }
}

fn raft_server(peer: &Peer) -> Option<&raft::Server> {
    peer.server().map(service::Server::raft)
}

fn key(number: usize) -> Key {
    format!("k{}", number + 1).into()
}

/// Returns the next operation of a client whose previous operation needs a follow-up.
fn next(nth: u64, op: &Op, ret: &Ret, rng: &mut Rng) -> Option<Op> {
    match (op, ret) {
        // A client usually continues its watch.
        (Op::Changes { keys, .. }, Ret::Changes { through, .. }) if rng.below(10) > 0 => {
            Some(watch(keys.clone(), Some(*through), rng))
        }
        (Op::Changes { keys, .. }, Ret::Compacted(from)) => {
            Some(watch(keys.clone(), Some(*from), rng))
        }
        // A client sometimes asks for a revision that it has just compacted.
        (Op::Kv(kv::Op::Compact { revision }), _) => {
            let ago = rng.between(1..=5);
            let compacted = Revision(revision.0.saturating_sub(ago).max(1));
            match rng.below(3) {
                0 => Some(watch(KeyRange::all(), Some(compacted), rng)),
                1 => Some(Op::Kv(read_at(compacted))),
                _ => None,
            }
        }
        (_, Ret::Kv(kv::Ret::Leases(leases))) if !leases.is_empty() => {
            Some(Op::Kv(kv::Op::LeaseRevoke { lease: leases[rng.index(leases.len())] }))
        }
        (Op::Hold { lease, .. }, Ret::Held) => {
            let key = format!("e{}", 1 + rng.below(3)).into();
            Some(Op::Kv(put(key, nth, Some(*lease))))
        }
        (Op::Kv(kv::Op::Put { lease: Some(lease), .. }), _) => match rng.below(10) {
            0..5 => Some(Op::Abandon { lease: *lease }),
            5..8 => Some(Op::Kv(kv::Op::LeaseRevoke { lease: *lease })),
            // The client keeps the lease until it crashes or is disconnected for too long.
            _ => None,
        },
        _ => None,
    }
}

/// Draws the keys to watch: in half of the cases all keys, otherwise one key, a prefix or a range.
fn watched(keys: usize, rng: &mut Rng) -> KeyRange {
    let first = rng.index(keys);
    match rng.below(8) {
        0 => KeyRange::Key(key(first)),
        1 => KeyRange::Prefix("k".into()),
        2 => KeyRange::Prefix(key(first)),
        3 => KeyRange::Between(key(first), key(first + 2)),
        _ => KeyRange::all(),
    }
}

fn watch(keys: KeyRange, after: Option<Revision>, rng: &mut Rng) -> Op {
    Op::Changes { keys, after, wait_ms: rng.between(100..=1_000) }
}

/// A read of one key whose answer contains a revision.
fn get(key: Key) -> kv::Op {
    kv::Op::Range(Arc::new(Range::of(KeyRange::Key(key))))
}

/// A read of all keys without a lease, at an earlier revision.
fn read_at(revision: Revision) -> kv::Op {
    let mut range = Range::of(KeyRange::Prefix("k".into()));
    range.revision = Some(revision);
    kv::Op::Range(Arc::new(range))
}

/// Removes the history before one of the last 20 revisions.
fn compact(latest: Revision, rng: &mut Rng) -> kv::Op {
    let revision = Revision(latest.0.saturating_sub(rng.below(20)).max(1));
    kv::Op::Compact { revision }
}

/// A write whose answer contains a revision.
fn put(key: Key, nth: u64, lease: Option<LeaseId>) -> kv::Op {
    kv::Op::Put { key, value: nth.to_string().into(), lease, previous: true }
}

/// A transaction that writes `key` and `other`, if `key` has the value `found`. If `found` is
/// `None`, `key` must not exist. If the condition is false, the transaction reads the keys.
fn transaction(key: Key, found: Option<Value>, other: Option<Key>, nth: u64) -> kv::Op {
    let compare = match found {
        Some(value) => Compare::key(key.clone(), Relation::Equal, Operand::Value(value)),
        None => Compare::missing(key.clone()),
    };
    let mut then = vec![kv::Op::put(key.clone(), nth.to_string())];
    if let Some(other) = other.clone().filter(|other| *other != key) {
        then.push(kv::Op::put(other, format!("{nth}'")));
    }
    let read = |key| kv::Op::Get { key };
    let otherwise = [key].into_iter().chain(other).map(read).collect();
    kv::Op::Transaction(Arc::new(Transaction { compare: vec![compare], then, otherwise }))
}

/// A read of all keys without a lease, sometimes with a limit.
fn range(keys: usize, rng: &mut Rng) -> kv::Op {
    let mut range = Range::of(KeyRange::Prefix("k".into()));
    if rng.below(3) == 0 {
        range.limit = NonZeroU64::new(rng.between(1..=keys as u64));
    }
    kv::Op::Range(Arc::new(range))
}
