//! A peer: an application with its own copy of the database.
//!
//! It reads from this copy without any message. Only transactions and `sync` need the transactor.
//!
//! As in Datomic, a *database value* is the state of the whole database after one transaction.

use super::database::{Basis, Entity, Fact, Root, Segment, Step};
use super::log_reader::LogReader;
use super::message::{Message, Outcome, Request};
use super::probes::PROBES;
use super::{Member, Process, Timer};
use serde::{Deserialize, Serialize};
use splitbrain_core::{self as core, Context, NodeId, OpId, probe};
use std::sync::Arc;
use std::time::Duration;

/// An operation of a peer.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum Op {
    /// Makes a transaction.
    Transact {
        /// Its steps. At least one.
        steps: Vec<Step>,
    },
    /// Reads from the peer's own copy of the database.
    Read {
        /// The entities.
        entities: Vec<Entity>,
        /// The database value to read. If this is `None`, or the copy does not contain this
        /// database value yet, the peer reads the latest one in its copy.
        as_of: Option<Basis>,
    },
    /// Reads the latest database value. The peer first asks the transactor for its basis.
    SyncRead {
        /// The entities.
        entities: Vec<Entity>,
    },
}

/// The result of an [`Op`].
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Ret {
    /// The transaction has created this database value.
    Committed(Basis),
    /// The transaction was aborted: in this database value, an entity did not have the expected
    /// value.
    Aborted(Basis),
    /// What the peer has read.
    Facts {
        /// The database value.
        basis: Basis,
        /// The latest fact about each entity, in the order of the operation. It names the
        /// transaction that has added it, like a datom of Datomic. If there is no fact yet, its
        /// basis is 0.
        facts: Vec<Fact>,
    },
}

impl Ret {
    /// The database value that the result depends on.
    pub fn basis(&self) -> Basis {
        let (Ret::Committed(basis) | Ret::Aborted(basis) | Ret::Facts { basis, .. }) = self;
        *basis
    }
}

/// A peer.
#[derive(Clone, Debug)]
pub struct Peer {
    member: Member,
    log: LogReader,
    /// The first root that the storage has sent since the peer started. The peer answers no read
    /// before its copy contains all transactions up to this root, so its reads never go back in
    /// time after a crash.
    first_root: Option<Root>,
    /// The latest transaction of this peer. Its result can arrive before the copy contains it. Then
    /// the next read waits for the copy.
    own: Basis,
    /// The transactor that the peer believes to be active, as an index into the list.
    transactor: usize,
    /// The number of the latest request.
    number: u64,
    current: Option<Current>,
    /// The latest successful operation since the peer started.
    answered: Option<Answered>,
}

/// A successful operation.
#[derive(Clone, Debug)]
pub struct Answered {
    /// The number of the operation.
    pub number: u64,
    /// The operation.
    pub op: Op,
    /// Its result.
    pub ret: Ret,
}

/// The operation that waits for the transactor or for the log.
#[derive(Clone, Debug)]
struct Current {
    id: OpId,
    op: Op,
    /// Whether the peer has sent a request. If no answer arrives, the outcome of a transaction is
    /// unknown.
    is_sent: bool,
    /// Whether a transactor has refused the latest request because it was not active. The peer
    /// sends a transaction again only in this case. The network may still deliver a copy of the
    /// refused request to an active transactor, but transactors ignore a request that is in the
    /// log.
    is_refused: bool,
    /// The latest database value, which the transactor has named after a `sync`. The operation ends
    /// when the copy contains it.
    synced: Option<Basis>,
}

impl Peer {
    pub(super) fn start(member: &Member, cx: &mut Context<'_, Process>) -> Peer {
        cx.set_timer(Timer::Tick, member.settings.heartbeat());
        cx.send(member.storage, Message::ReadRoot);
        Peer {
            member: member.clone(),
            log: LogReader::default(),
            first_root: None,
            own: Basis(0),
            transactor: 0,
            // Higher than before a restart. Otherwise, transactors would ignore new requests,
            // because these requests would look like copies of old ones.
            number: cx.now().as_nanos(),
            current: None,
            answered: None,
        }
    }

    /// The copy of the log.
    pub fn log(&self) -> &LogReader {
        &self.log
    }

    /// The number of the operation in progress.
    pub fn in_progress(&self) -> Option<u64> {
        self.current.as_ref().map(|_| self.number)
    }

    /// The latest successful operation since the peer started.
    pub fn answered(&self) -> Option<&Answered> {
        self.answered.as_ref()
    }

    pub(super) fn on_invoke(&mut self, id: OpId, op: Op, cx: &mut Context<'_, Process>) {
        if self.current.is_some() {
            cx.complete(id, core::Outcome::Fail("the peer is busy with another operation"));
            return;
        }
        self.number += 1;
        self.current = Some(Current { id, op, is_sent: false, is_refused: false, synced: None });
        let deadline = Duration::from_millis(self.member.settings.client_deadline_ms);
        cx.set_timer(Timer::Deadline, deadline);
        self.send_request(cx);
        self.complete(cx);
    }

    fn read(&self, entities: &[Entity], basis: Basis) -> Ret {
        let fact = |entity| self.log.database().fact(entity, basis);
        Ret::Facts { basis, facts: entities.iter().map(fact).collect() }
    }

    fn send_request(&mut self, cx: &mut Context<'_, Process>) {
        let Some(current) = &mut self.current else {
            return;
        };
        let steps: Arc<[Step]> = match &current.op {
            Op::Transact { .. } if current.is_sent && !current.is_refused => return,
            Op::Transact { steps } => steps.clone().into(),
            Op::SyncRead { .. } => [].into(),
            Op::Read { .. } => return,
        };
        (current.is_sent, current.is_refused) = (true, false);
        let request = Request { number: self.number, steps };
        cx.send(self.member.transactors[self.transactor], Message::Request(request));
        cx.set_timer(Timer::Try, Duration::from_millis(self.member.settings.client_try_ms));
    }

    /// Tries the next transactor.
    pub(super) fn on_try(&mut self, cx: &mut Context<'_, Process>) {
        self.transactor = (self.transactor + 1) % self.member.transactors.len();
        self.send_request(cx);
    }

    pub(super) fn on_deadline(&mut self, cx: &mut Context<'_, Process>) {
        let is_unknown = self
            .current
            .as_ref()
            .is_some_and(|current| current.is_sent && matches!(current.op, Op::Transact { .. }));
        if is_unknown {
            probe!(cx, "a peer does not know whether its transaction took place");
            self.finish(core::Outcome::Info, cx);
            return;
        }
        let waits_for_storage = self.current.as_ref().is_some_and(|current| {
            matches!(current.op, Op::Read { .. }) || current.synced.is_some()
        });
        let reason = if waits_for_storage {
            "the storage has not sent the log in time"
        } else {
            "no active transactor has answered"
        };
        self.finish(core::Outcome::Fail(reason), cx);
    }

    pub(super) fn on_tick(&mut self, cx: &mut Context<'_, Process>) {
        let basis = self.log.database().basis();
        match &self.first_root {
            None => cx.send(self.member.storage, Message::ReadRoot),
            Some(root) => {
                let head = (basis < root.basis).then_some(root.head);
                self.log.request_missing(head, self.member.storage, cx);
            }
        }
        cx.set_timer(Timer::Tick, self.member.settings.heartbeat());
    }

    pub(super) fn on_message(
        &mut self,
        from: NodeId,
        message: Message,
        cx: &mut Context<'_, Process>,
    ) {
        match message {
            Message::CurrentRoot(root) => {
                if self.first_root.is_none() {
                    self.first_root = Some(root);
                    self.log.request_missing(Some(root.head), self.member.storage, cx);
                }
                self.complete(cx);
            }
            Message::Found(segment) | Message::Report(segment) => self.on_segment(segment, cx),
            Message::Done { number, outcome, segment } => {
                if number == self.number {
                    self.on_outcome(outcome, cx);
                }
                self.on_segment(segment, cx);
            }
            Message::NotActive { number, owner } => {
                let Some(current) = self.current.as_mut().filter(|_| number == self.number) else {
                    return;
                };
                current.is_refused = true;
                let transactors = &self.member.transactors;
                // After a restart, a transactor can still own the root without being active. Then
                // the peer tries the next one after a while (`Timer::Try`).
                if owner != from
                    && let Some(active) = transactors.iter().position(|id| *id == owner)
                {
                    self.transactor = active;
                    self.send_request(cx);
                }
            }
            _ => debug_assert!(false, "this message is not for peers"),
        }
    }

    fn on_outcome(&mut self, outcome: Outcome, cx: &mut Context<'_, Process>) {
        let ret = match outcome {
            Outcome::Synced(basis) => {
                if let Some(current) = &mut self.current {
                    current.synced = Some(basis);
                    cx.cancel_timer(Timer::Try);
                }
                return;
            }
            Outcome::Committed(basis) => Ret::Committed(basis),
            Outcome::Aborted(basis) => Ret::Aborted(basis),
        };
        self.own = ret.basis();
        self.succeed(ret, cx);
    }

    fn on_segment(&mut self, segment: Arc<Segment>, cx: &mut Context<'_, Process>) {
        self.log.read(segment, self.member.storage, cx);
        self.complete(cx);
    }

    /// Ends a read as soon as the copy contains the database value that it depends on.
    fn complete(&mut self, cx: &mut Context<'_, Process>) {
        let basis = self.log.database().basis();
        let Some(current) = &self.current else {
            return;
        };
        let (entities, as_of, needed) = match &current.op {
            Op::Read { entities, as_of } if bug!(ReadsAfterRestart) => {
                (entities, *as_of, Some(self.own))
            }
            Op::Read { entities, as_of } => {
                (entities, *as_of, self.first_root.map(|root| root.basis.max(self.own)))
            }
            Op::SyncRead { entities } if bug!(SyncDoesNotWait) => {
                (entities, None, current.synced.map(|_| basis))
            }
            Op::SyncRead { entities } => (entities, None, current.synced),
            Op::Transact { .. } => return,
        };
        if needed.is_some_and(|needed| needed <= basis) {
            bug!(AsOfOffByOne => let as_of = as_of.map(|as_of| Basis(as_of.0.saturating_sub(1))));
            let ret = self.read(entities, as_of.map_or(basis, |as_of| as_of.min(basis)));
            self.succeed(ret, cx);
        }
    }

    fn succeed(&mut self, ret: Ret, cx: &mut Context<'_, Process>) {
        if let Some(Current { op, .. }) = &self.current {
            self.answered =
                Some(Answered { number: self.number, op: op.clone(), ret: ret.clone() });
        }
        self.finish(core::Outcome::Ok(ret), cx);
    }

    fn finish(&mut self, outcome: core::Outcome<Ret>, cx: &mut Context<'_, Process>) {
        if let Some(current) = self.current.take() {
            cx.complete(current.id, outcome);
            cx.cancel_timer(Timer::Deadline);
            cx.cancel_timer(Timer::Try);
        }
    }
}
