//! The workload `kafka`: logs to which clients append messages, and which they poll.

use super::Completion;
use serde::{Deserialize, Serialize};
use splitbrain::workload::{Fields, Turn, Workload};
use splitbrain_core::{Outcome, Rng};
use std::collections::BTreeSet;

/// The number of polls by each client at the end of the test. These polls show which messages are
/// lost.
const LAST_POLLS: usize = 8;

#[derive(Clone, Debug)]
pub(super) struct Logs {
    /// The number of messages that were sent to each log. The messages of a log are the numbers 1,
    /// 2, 3 and so on, so no two are equal.
    sent: Vec<u64>,
    /// The clients that have logs to poll.
    assigned: BTreeSet<usize>,
}

/// Jepsen writes a send and a poll as a transaction with one step, which repeats the function.
#[derive(Clone, Serialize, Deserialize)]
#[serde(tag = "f", content = "value", rename_all = "lowercase", deny_unknown_fields)]
pub(super) enum Op {
    Assign(Vec<String>),
    Poll([[Poll; 1]; 1]),
    /// The key and the message.
    Send([(Send, String, u64); 1]),
    Crash,
}

#[derive(Clone, Copy, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Poll {
    Poll,
}

#[derive(Clone, Copy, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Send {
    Send,
}

const POLL: Op = Op::Poll([[Poll::Poll]]);

impl Logs {
    pub(super) fn new(keys: usize) -> Logs {
        Logs { sent: vec![0; keys], assigned: BTreeSet::new() }
    }

    fn keys(&self) -> Vec<String> {
        (0..self.sent.len()).map(|key| key.to_string()).collect()
    }
}

impl Workload for Logs {
    type Op = Op;
    type Ret = Completion;

    fn draw(&mut self, turn: Turn<Op, Completion>, rng: &mut Rng) -> Op {
        let draw = rng.below(100);
        if !self.assigned.contains(&turn.client) || draw < 3 {
            let mut keys = self.keys();
            rng.shuffle(&mut keys);
            keys.truncate(rng.between(1..=keys.len() as u64) as usize);
            return Op::Assign(keys);
        }
        if draw < 50 {
            return POLL;
        }
        if draw == 50 {
            return Op::Crash;
        }
        let key = rng.index(self.sent.len());
        self.sent[key] += 1;
        Op::Send([(Send::Send, key.to_string(), self.sent[key])])
    }

    /// After an unknown outcome, a client starts again without logs.
    fn observe(&mut self, client: usize, op: Op, outcome: Outcome<Completion>) {
        match (op, outcome) {
            (Op::Assign(_), Outcome::Ok(_)) => _ = self.assigned.insert(client),
            (_, Outcome::Info) => _ = self.assigned.remove(&client),
            _ => {}
        }
    }

    fn final_operations(&self, _: impl Iterator<Item = Op>) -> Vec<Op> {
        let mut all = vec![Op::Assign(self.keys())];
        all.resize(1 + LAST_POLLS, POLL);
        all
    }

    fn read_answer(&self, _: &Op, fields: &Fields) -> Result<Completion, String> {
        Completion::read(fields)
    }

    fn model(&self) -> Option<&'static str> {
        Some("log")
    }
}
