//! The workload `lin-kv`: registers with reads, writes and compare-and-set. Unlike in the workload
//! `key-value` of the harness, groups of clients move on to new keys, because the flags ask for
//! thousands of operations.

use super::Completion;
use serde::{Deserialize, Serialize};
use splitbrain::workload::{Fields, Turn, Workload};
use splitbrain_core::{Outcome, Rng};

/// After this many operations, clients continue with another key. Long histories of one register
/// are slow to check.
const OPERATIONS_PER_KEY: u64 = 200;

#[derive(Clone, Debug)]
pub(super) struct Registers {
    /// The number of clients that use a key at the same time.
    clients_per_key: usize,
    groups: Vec<Group>,
}

/// The clients that use the same key.
#[derive(Clone, Debug, Default)]
struct Group {
    operations: u64,
    /// The last value that a client has written or read.
    latest: u64,
}

/// The first number is the key. A compare-and-set has the expected and the new value.
#[derive(Serialize, Deserialize)]
#[serde(tag = "f", content = "value", rename_all = "lowercase", deny_unknown_fields)]
pub(super) enum Op {
    Read(u64, ()),
    Write(u64, u64),
    Cas(u64, [u64; 2]),
}

impl Registers {
    pub(super) fn new(nodes: usize, clients: usize) -> Registers {
        let clients_per_key = (2 * nodes).min(clients).max(1);
        let groups = vec![Group::default(); clients.div_ceil(clients_per_key)];
        Registers { clients_per_key, groups }
    }
}

impl Workload for Registers {
    type Op = Op;
    type Ret = Completion;

    fn draw(&mut self, turn: Turn<Op, Completion>, rng: &mut Rng) -> Op {
        let (place, groups) = (turn.client / self.clients_per_key, self.groups.len() as u64);
        let group = &mut self.groups[place];
        let key = group.operations / OPERATIONS_PER_KEY * groups + place as u64;
        group.operations += 1;
        // Every value is written once. If values were repeated, a write whose outcome is unknown
        // could explain a wrong read of the same value.
        let new = group.operations;
        match rng.below(10) {
            0..4 => Op::Read(key, ()),
            4..8 => Op::Write(key, new),
            8 => Op::Cas(key, [group.latest, new]),
            _ => Op::Cas(key, [rng.below(new), new]),
        }
    }

    fn observe(&mut self, client: usize, op: Op, outcome: Outcome<Completion>) {
        let Outcome::Ok(Completion { value }) = outcome else { return };
        self.groups[client / self.clients_per_key].latest = match op {
            Op::Read(..) => value[1].as_u64().unwrap_or(0),
            Op::Write(_, new) | Op::Cas(_, [_, new]) => new,
        };
    }

    fn read_answer(&self, _: &Op, fields: &Fields) -> Result<Completion, String> {
        Completion::read(fields)
    }

    fn model(&self) -> Option<&'static str> {
        Some("cas-register")
    }
}
