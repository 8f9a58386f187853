//! The items of `Protocol` that are the same for all protocols that replicate the key-value store:
//! the workload, the check of histories, and the leader.

use super::Operation;
use crate::kv::{self, Key, Value};
use splitbrain::Rng;
use splitbrain::check::models::key_value::{self as model, KeyValue};
use splitbrain::check::{History, Part, What};
use splitbrain::protocol::Judgement;
use splitbrain::scenario::WorkloadSpec;

/// Implements `Protocol` for a `Peer` with a fixed set of servers. The adapter adds
/// `Node`, `Settings`, `NAME` and its invariants.
#[cfg_attr(not(feature = "consensus"), allow(unused_macros, reason = "Raft has its own items"))]
macro_rules! replicated_store {
    () => {
        $crate::replica::items::leader_items!();
        $crate::replica::items::store_items!();

        fn validate(given: splitbrain::protocol::Given<'_, Self::Settings>) -> Result<(), String> {
            $crate::replica::Settings::check(given.settings, given.cluster.servers.get())
        }

        fn nodes(
            given: splitbrain::protocol::Given<'_, Self::Settings>,
        ) -> Vec<$crate::replica::Config<Self::Settings>> {
            let (servers, clients) = (given.cluster.servers.get(), given.cluster.clients.get());
            $crate::replica::cluster(servers, clients, *given.settings)
        }
    };
}

/// Implements the leader and the convergence, for servers that are [`Observable`](super::Observable).
/// Operations start at the clients.
#[cfg_attr(not(feature = "consensus"), allow(unused_macros, reason = "Raft has its own items"))]
macro_rules! leader_items {
    () => {
        const HAS_PROGRESS: bool = true;
        const HAS_LEADER: bool = true;

        fn invoked_at(
            given: splitbrain::protocol::Given<'_, Self::Settings>,
        ) -> Vec<splitbrain::NodeId> {
            given.cluster.client_nodes()
        }

        fn leader(cluster: splitbrain::Cluster<'_, Self::Node>) -> Option<splitbrain::NodeId> {
            $crate::replica::leader(cluster)
        }

        fn is_led(cluster: splitbrain::Cluster<'_, Self::Node>) -> bool {
            $crate::replica::is_led(cluster)
        }

        fn converged(cluster: splitbrain::Cluster<'_, Self::Node>) -> Result<(), String> {
            $crate::replica::converged(cluster)
        }
    };
}

/// Implements the workload and the check of linearizability. `$special` may draw a special
/// operation instead of one on the store.
macro_rules! store_items {
    ($($special:path)?) => {
        const HISTORY_PROPERTY: Option<&'static str> = Some("linearizability");

        fn operation(
            given: splitbrain::protocol::Given<'_, Self::Settings>,
            nth: u64,
            previous: Option<(&splitbrain::protocol::OpOf<Self>, &splitbrain::protocol::RetOf<Self>)>,
            rng: &mut splitbrain::Rng,
        ) -> splitbrain::protocol::OpOf<Self> {
            $(if let Some(op) = $special(given, rng) {
                return op;
            })?
            $crate::replica::items::operation(given.workload, nth, previous, rng)
        }

        // `converged` compares all servers.
        const REPEATS_FINAL_OPERATIONS: bool = false;

        fn final_operations(
            given: splitbrain::protocol::Given<'_, Self::Settings>,
        ) -> Vec<splitbrain::protocol::OpOf<Self>> {
            $crate::replica::items::final_reads(given.workload)
        }

        fn judge(
            history: &splitbrain::protocol::HistoryOf<Self>,
            budget_steps: u64,
        ) -> splitbrain::protocol::Judgement {
            $crate::replica::items::judge(history, budget_steps)
        }

        fn write_history(
            history: &splitbrain::protocol::HistoryOf<Self>,
            out: &mut dyn std::io::Write,
        ) -> std::io::Result<()> {
            splitbrain::check::jsonl::write(&$crate::replica::items::checkable(history).history, out)
        }
    };
}

pub(crate) use store_items;
#[cfg_attr(
    not(feature = "consensus"),
    allow(unused_imports, reason = "Raft has its own items")
)]
pub(crate) use {leader_items, replicated_store};

/// Returns the key with this number. The first key is `k1`.
pub(crate) fn key(number: usize) -> Key {
    format!("k{}", number + 1).into()
}

/// Draws the next operation of a client. `nth` makes every written value unique. `previous` is the
/// last operation of this client with its result.
///
/// Clients read, write, delete and compare-and-set. They often change a key that they have just
/// read. A read shows which write it saw, because all values are different.
pub(crate) fn operation<O: Operation>(
    workload: &WorkloadSpec,
    nth: u64,
    previous: Option<(&O, &O::Ret)>,
    rng: &mut Rng,
) -> O {
    let any_key = key(rng.index(workload.keys.get()));
    let value: Value = nth.to_string().into();
    let draw = rng.below(100);
    O::from(match previous.and_then(|(op, ret)| op.kv().zip(O::kv_ret(ret))) {
        Some((kv::Op::Get { key }, kv::Ret::Value(seen))) if draw < 50 => {
            kv::Op::CompareAndSet { key: key.clone(), expected: seen.clone(), value }
        }
        _ if draw < 60 => kv::Op::Get { key: any_key },
        _ if draw < 93 => kv::Op::put(any_key, value),
        _ => kv::Op::Delete { key: any_key },
    })
}

/// Returns a read of each key.
pub(crate) fn final_reads<O: Operation>(workload: &WorkloadSpec) -> Vec<O> {
    (0..workload.keys.get()).map(|number| kv::Op::Get { key: key(number) }.into()).collect()
}

/// Checks that the operations on the store are linearizable.
pub(crate) fn judge<O: Operation>(history: &History<O, O::Ret>, budget_steps: u64) -> Judgement {
    let mut invoked = history.events().iter().filter_map(|event| match &event.what {
        What::Invoke(op) => op.kv(),
        _ => None,
    });
    // A read can be left out, but later answers may depend on a write.
    if let Some(op) = invoked.find(|op| !op.is_read() && store_op(op).is_none()) {
        return Judgement::Unknown(format!("the checker has no model of `{op}`"));
    }
    Judgement::of_part(&KeyValue, &checkable(history), budget_steps)
}

/// Translates the operations on the store for the checker. Leaves out all others.
pub(crate) fn checkable<O: Operation>(history: &History<O, O::Ret>) -> Part<model::Op, model::Ret> {
    let part = history.as_ref().only(|op| store_op(op.kv()?));
    part.map(|op| op, |ret| store_ret(O::kv_ret(ret)))
}

/// Translates an operation for the model of the checker. Returns `None` if the model does not
/// support it.
fn store_op(op: &kv::Op) -> Option<model::Op> {
    Some(match op {
        kv::Op::Get { key } => model::Op::Get { key: key.clone() },
        kv::Op::Put { key, value, lease: None, .. } => {
            model::Op::Put { key: key.clone(), value: value.clone() }
        }
        kv::Op::Delete { key } => model::Op::Delete { key: key.clone() },
        kv::Op::CompareAndSet { key, expected, value } => model::Op::CompareAndSet {
            key: key.clone(),
            expected: expected.clone(),
            value: value.clone(),
        },
        _ => return None,
    })
}

/// Translates an answer for the model of the checker.
fn store_ret(ret: Option<&kv::Ret>) -> model::Ret {
    match ret {
        Some(kv::Ret::Value(value)) => model::Ret::Value(value.clone()),
        Some(kv::Ret::Written | kv::Ret::Put(_)) => model::Ret::Written,
        Some(kv::Ret::Deleted(existed)) => model::Ret::Deleted(*existed),
        Some(kv::Ret::Swapped(swapped)) => model::Ret::Swapped(*swapped),
        _ => unreachable!("an answer to an operation that was left out"),
    }
}
