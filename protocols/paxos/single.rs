//! Paxos for a single value: the algorithm of *Paxos Made Simple*, §2, and nothing else.
//!
//! Each server is a proposer, an acceptor and a learner. An operation proposes a value, and returns
//! the value that is chosen. All operations return the same value, which one of them has proposed.
//!
//! The interaction scripts in `tests/scripts/paxos-single` show the algorithm step by step.

use super::Ballot;
use crate::quorum::majority;
use crate::replica::model::is_majority;
use splitbrain_core::{
    Cluster, Context, Invariant, Journal, Node, NodeId, OpId, Outcome, SortedMap, SortedSet,
    SyncId, Violation,
};
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

/// A value that can be chosen.
pub type Value = Arc<str>;

/// A proposal: a value with the ballot of its proposer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Proposal {
    /// The number of the proposal.
    pub ballot: Ballot,
    /// The proposed value.
    pub value: Value,
}

impl fmt::Display for Proposal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.ballot, self.value)
    }
}

/// The messages of §2.2 and §2.3. A server also sends them to itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Message {
    /// Phase 1 (a): asks an acceptor for a promise.
    Prepare(Ballot),
    /// Phase 1 (b): promises to accept no proposal with a lower ballot.
    Promise {
        /// The ballot of the request.
        ballot: Ballot,
        /// The proposal with the highest ballot that the acceptor has accepted.
        accepted: Option<Proposal>,
    },
    /// Phase 2 (a): asks an acceptor to accept a proposal.
    Accept(Proposal),
    /// Phase 2 (b): the acceptor has accepted the proposal with this ballot.
    Accepted(Ballot),
    /// The acceptor has promised a higher ballot to another proposer.
    Refused(Ballot),
    /// Tells a learner the chosen value.
    Chosen(Value),
}

/// The timer of a proposer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Timer {
    /// The proposer has not succeeded. It tries again with a higher ballot.
    Retry,
}

/// A record of the journal of an acceptor.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Record {
    /// It has made a promise.
    Promised(Ballot),
    /// It has accepted a proposal.
    Accepted(Proposal),
}

/// A server.
#[derive(Clone, Debug)]
pub struct Server {
    servers: Arc<[NodeId]>,
    /// Acceptor, persistent: it accepts no proposal with a lower ballot.
    promised: Ballot,
    /// Acceptor, persistent: the proposal with the highest ballot that it has accepted.
    accepted: Option<Proposal>,
    /// The sync in progress. Until it is done, a crash may undo the latest promise.
    syncing: Option<SyncId>,
    proposer: Option<Proposer>,
    /// Proposer: the highest ballot that acceptors have named in their refusals. They refuse
    /// because they have already promised this ballot. The next attempt needs a higher ballot.
    refused_for: Ballot,
    /// Learner: the chosen value, if it is known.
    chosen: Option<Value>,
    /// The operations that wait for the chosen value.
    waiting: Vec<OpId>,
}

/// The state of a proposer.
#[derive(Clone, Debug)]
struct Proposer {
    /// The value to propose if no acceptor in phase 1 reports a proposal.
    wanted: Value,
    ballot: Ballot,
    phase: Phase,
}

#[derive(Clone, Debug)]
enum Phase {
    /// Phase 1. Contains the promises, with what each acceptor has accepted.
    Prepare(SortedMap<NodeId, Option<Proposal>>),
    /// Phase 2. Contains the value, and the acceptors that have accepted it.
    Accept(Value, SortedSet<NodeId>),
}

impl Server {
    /// The highest ballot that the acceptor has promised.
    pub fn promised(&self) -> Ballot {
        self.promised
    }

    /// The proposal that the acceptor has accepted.
    pub fn accepted(&self) -> Option<&Proposal> {
        self.accepted.as_ref()
    }

    /// The chosen value, if this server knows it.
    pub fn chosen(&self) -> Option<&Value> {
        self.chosen.as_ref()
    }

    /// Phase 1 (a): selects a new ballot, and asks all acceptors for a promise.
    fn prepare(&mut self, wanted: Value, cx: &mut Context<'_, Server>) {
        let ballot = self.promised.max(self.refused_for).next_of(cx.id());
        // The acceptor of this server makes the promise first. So the ballot is on the disk before
        // it is used, and the proposer never uses it again after a crash (§2.5).
        self.write(Record::Promised(ballot), cx);
        self.proposer = Some(Proposer { wanted, ballot, phase: Phase::Prepare(SortedMap::new()) });
        self.send_all(&Message::Prepare(ballot), cx);
        let (min, max) = (Duration::from_millis(100), Duration::from_millis(300));
        let timeout = cx.rng().duration(min..=max);
        cx.set_timer(Timer::Retry, timeout);
    }

    /// Phase 1 (b).
    fn on_prepare(&mut self, from: NodeId, ballot: Ballot, cx: &mut Context<'_, Server>) {
        if ballot < self.promised {
            cx.send(from, Message::Refused(self.promised));
            return;
        }
        if ballot > self.promised {
            self.write(Record::Promised(ballot), cx);
        }
        cx.send(from, Message::Promise { ballot, accepted: self.accepted.clone() });
    }

    /// Phase 2 (a): with promises of a majority, proposes the value of the highest-numbered
    /// proposal among the answers. This value may have been chosen. If there is no such proposal,
    /// the proposer proposes its own value.
    fn on_promise(
        &mut self,
        from: NodeId,
        ballot: Ballot,
        accepted: Option<Proposal>,
        cx: &mut Context<'_, Server>,
    ) {
        let Some(Proposer { wanted, phase, .. }) =
            self.proposer.as_mut().filter(|proposer| proposer.ballot == ballot)
        else {
            return;
        };
        let Phase::Prepare(promises) = phase else {
            return;
        };
        promises.insert(from, accepted);
        if promises.len() < majority(self.servers.len()) {
            return;
        }
        let highest = promises.values().flatten().max_by_key(|proposal| proposal.ballot);
        let value = highest.map_or(&*wanted, |proposal| &proposal.value).clone();
        *phase = Phase::Accept(value.clone(), SortedSet::new());
        self.send_all(&Message::Accept(Proposal { ballot, value }), cx);
    }

    /// Phase 2 (b).
    fn on_accept(&mut self, from: NodeId, proposal: Proposal, cx: &mut Context<'_, Server>) {
        let ballot = proposal.ballot;
        if ballot < self.promised {
            cx.send(from, Message::Refused(self.promised));
            return;
        }
        self.write(Record::Accepted(proposal), cx);
        cx.send(from, Message::Accepted(ballot));
    }

    /// A value is chosen as soon as a majority has accepted it with the same ballot (§2.3).
    fn on_accepted(&mut self, from: NodeId, ballot: Ballot, cx: &mut Context<'_, Server>) {
        let Some(proposer) = self.proposer.as_mut().filter(|proposer| proposer.ballot == ballot)
        else {
            return;
        };
        if let Phase::Accept(value, acceptors) = &mut proposer.phase
            && acceptors.insert(from)
            && acceptors.len() == majority(self.servers.len())
        {
            let chosen = Message::Chosen(value.clone());
            self.send_all(&chosen, cx);
        }
    }

    fn on_chosen(&mut self, value: Value, cx: &mut Context<'_, Server>) {
        for id in self.waiting.drain(..) {
            cx.complete(id, Outcome::Ok(value.clone()));
        }
        self.chosen = Some(value);
        self.proposer = None;
        cx.cancel_timer(Timer::Retry);
    }

    /// Changes the state of the acceptor. Messages that are sent after this call wait until the
    /// change is on the disk.
    fn write(&mut self, record: Record, cx: &mut Context<'_, Server>) {
        self.read(&record);
        cx.append(record);
        self.syncing = Some(cx.sync());
    }

    /// Applies a record to the state of the acceptor. Accepting a proposal is also a promise.
    fn read(&mut self, record: &Record) {
        match record {
            Record::Promised(ballot) => self.promised = *ballot,
            Record::Accepted(proposal) => {
                self.promised = proposal.ballot;
                self.accepted = Some(proposal.clone());
            }
        }
    }

    fn send_all(&self, message: &Message, cx: &mut Context<'_, Server>) {
        for &server in self.servers.iter() {
            cx.send(server, message.clone());
        }
    }
}

impl Node for Server {
    type Message = Message;
    type Timer = Timer;
    type Record = Record;
    type Op = Value;
    type Ret = Value;
    /// All servers.
    type Config = Arc<[NodeId]>;

    fn start(
        servers: &Arc<[NodeId]>,
        journal: Journal<Record>,
        _: &mut Context<'_, Server>,
    ) -> Server {
        let mut server = Server {
            servers: servers.clone(),
            promised: Ballot::default(),
            accepted: None,
            syncing: None,
            proposer: None,
            refused_for: Ballot::default(),
            chosen: None,
            waiting: Vec::new(),
        };
        // The paper assumes that disks are not damaged. So damaged records are simply skipped.
        for record in journal.into_iter().flatten() {
            server.read(&record);
        }
        server
    }

    fn on_message(&mut self, from: NodeId, message: Message, cx: &mut Context<'_, Server>) {
        match message {
            Message::Prepare(ballot) => self.on_prepare(from, ballot, cx),
            Message::Promise { ballot, accepted } => self.on_promise(from, ballot, accepted, cx),
            Message::Accept(proposal) => self.on_accept(from, proposal, cx),
            Message::Accepted(ballot) => self.on_accepted(from, ballot, cx),
            Message::Refused(promised) => self.refused_for = self.refused_for.max(promised),
            Message::Chosen(value) => self.on_chosen(value, cx),
        }
    }

    fn on_timer(&mut self, Timer::Retry: Timer, cx: &mut Context<'_, Server>) {
        if let Some(proposer) = &self.proposer {
            self.prepare(proposer.wanted.clone(), cx);
        }
    }

    fn on_invoke(&mut self, id: OpId, value: Value, cx: &mut Context<'_, Server>) {
        if let Some(chosen) = &self.chosen {
            cx.complete(id, Outcome::Ok(chosen.clone()));
            return;
        }
        self.waiting.push(id);
        if self.proposer.is_none() {
            self.prepare(value, cx);
        }
    }

    fn on_synced(&mut self, sync: SyncId, _: &mut Context<'_, Server>) {
        self.syncing.take_if(|latest| *latest <= sync);
    }
}

/// At most one value is chosen. A value is chosen when a majority has accepted it with the same
/// ballot, even if no server knows this yet. Servers learn only the chosen value (§2.1).
#[derive(Clone, Debug, Default)]
pub struct OneChosenValue {
    /// For each ballot, its value and the acceptors that have accepted it.
    accepted: SortedMap<Ballot, (Value, SortedSet<NodeId>)>,
    chosen: Option<Value>,
}

impl OneChosenValue {
    /// The chosen value.
    pub fn chosen(&self) -> Option<&Value> {
        self.chosen.as_ref()
    }
}

impl Invariant<Server> for OneChosenValue {
    fn property(&self) -> &'static str {
        "one-chosen-value"
    }

    fn observe(&mut self, cluster: Cluster<'_, Server>, touched: NodeId) -> Result<(), Violation> {
        let Some(server) = cluster.node(touched) else {
            return Ok(());
        };
        if let Some(Proposal { ballot, value }) = &server.accepted
            && server.syncing.is_none()
        {
            let (first, acceptors) =
                self.accepted.or_insert_with(*ballot, || (value.clone(), SortedSet::new()));
            if first != value {
                let what = format!("ballot {ballot} has two values: {first} and {value}");
                return self.violated(what);
            }
            acceptors.insert(touched);
            if is_majority(acceptors.len(), cluster.len()) {
                let chosen = self.chosen.get_or_insert_with(|| value.clone());
                if chosen != value {
                    let what = format!("{chosen} was chosen, and then {value} in ballot {ballot}");
                    return self.violated(what);
                }
            }
        }
        match &server.chosen {
            Some(learnt) if self.chosen.as_ref() != Some(learnt) => {
                let chosen = self.chosen.as_deref().unwrap_or("nothing");
                self.violated(format!("{touched} learnt {learnt}, but {chosen} is chosen"))
            }
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests;
