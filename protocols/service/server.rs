//! A server of the service: a Raft server together with the leader's lessor and the watches of its
//! clients.
//!
//! Everything that the servers must agree on goes through Raft into the store. All other state in
//! this file is lost in a crash, and that is harmless: a new leader measures all leases again, and
//! the clients know the positions of their watches.

use super::config::{Config, Settings};
use super::lessor::{LeaseAction, Lessor};
use super::message::{
    KeepAlive, KeepAliveReply, KeepAliveResult, Message, StaleRead, StaleReadRefused,
    StaleReadReply,
};
use super::probes::PROBES;
use super::watches::Watches;
use super::{Peer, Timer, set_timer_at};
use crate::kv::watch::Hub;
use crate::kv::{self, LeaseId, Revision, Store};
use crate::raft::{self, Index, Role, Term};
use splitbrain_core::{
    Context, Journal, Node, NodeId, PartEffects, SortedMap, SyncError, SyncId, probe,
};
use std::time::Duration;

/// A server of the service.
#[derive(Clone, Debug)]
pub struct Server {
    settings: Settings,
    raft: raft::Peer,
    raft_effects: PartEffects<raft::Peer>,
    /// The state of a leader. It exists only while this server leads and has applied everything
    /// that its predecessors committed.
    leading: Option<Leadership>,
    /// Renewals that wait for a confirmation that this server still leads, by number.
    unconfirmed: SortedMap<u64, PendingRenewal>,
    /// The number of the next renewal.
    next_renewal: u64,
    watches: Watches,
    /// The revision of the store when the watches were last updated.
    watched_revision: Revision,
    /// See [`Server::answered_revision`].
    answered_revision: Option<Revision>,
}

#[derive(Clone, Debug)]
struct Leadership {
    term: Term,
    /// Decides when leases expire.
    lessor: Lessor,
    /// The number of the latest renewal that the lessor knows.
    renewals: u64,
    /// A checkpoint is a log entry with the remaining time of a lease. For each lease, this is the
    /// index of its latest checkpoint, until this server has applied the checkpoint. The store does
    /// not contain the shorter time yet, but a successor would start with it. So a renewal of such
    /// a lease must be recorded in the log before the client gets its answer.
    shortened: SortedMap<LeaseId, Index>,
    /// Renewals that are recorded in the log. Each is answered when the entry at this index is
    /// applied.
    recorded: Vec<(PendingRenewal, Index)>,
}

/// A request to renew a lease, and the client that sent it.
#[derive(Clone, Copy, Debug)]
struct PendingRenewal {
    client: NodeId,
    request: KeepAlive,
}

/// Access for nodes that contain a server, for invariants and for reports.
impl Server {
    /// Returns the Raft server.
    pub fn raft(&self) -> &raft::Server {
        let Some(server) = self.raft.server() else {
            unreachable!("`start` creates a Raft server");
        };
        server
    }

    pub(super) fn raft_peer(&self) -> &raft::Peer {
        &self.raft
    }

    /// Returns the store with everything that this server has applied.
    pub fn store(&self) -> &Store {
        self.raft().machine().store()
    }

    /// Returns the store for answers from local state. After a start, returns `None` until the
    /// server has caught up with a leader: before that, it may only have its latest snapshot, and
    /// clients would go back in time. (In contrast, etcd's servers store on disk how much of the
    /// log they have applied.) From then on it always returns the store, with or without a leader.
    pub fn own_store(&self) -> Option<&Store> {
        bug!(ReadsWhileCatchingUp => return Some(self.store()));
        self.raft().is_current().then(|| self.store())
    }

    /// Returns the revision of the latest answer from local state since the start.
    pub fn answered_revision(&self) -> Option<Revision> {
        self.answered_revision
    }

    #[expect(missing_docs, reason = "the deprecation note is enough")]
    #[deprecated(note = "renamed to `answered_revision`")]
    pub fn told(&self) -> Option<Revision> {
        self.answered_revision()
    }

    /// Returns whether this server decides about leases: it leads and has applied everything that
    /// its predecessors committed.
    pub fn is_lessor(&self) -> bool {
        self.leading.is_some()
    }

    /// Returns the hub that serves the watches.
    pub fn hub(&self) -> &Hub {
        self.watches.hub()
    }
}

/// Event handlers.
impl Server {
    pub(super) fn start(
        config: &Config,
        journal: Journal<raft::Record>,
        cx: &mut Context<'_, Peer>,
    ) -> Server {
        let mut raft_effects = PartEffects::new();
        let raft = cx.part(&mut raft_effects, |cx| raft::Peer::start(&config.raft, journal, cx));
        Server {
            settings: config.settings,
            raft,
            raft_effects,
            leading: None,
            unconfirmed: SortedMap::new(),
            next_renewal: 0,
            watches: Watches::new(config.settings),
            watched_revision: Revision::ZERO,
            answered_revision: None,
        }
    }

    pub(super) fn on_message(
        &mut self,
        from: NodeId,
        message: Message,
        cx: &mut Context<'_, Peer>,
    ) {
        match message {
            Message::Raft(message) => {
                self.with_raft(cx, |raft, cx| raft.on_message(from, message, cx));
            }
            Message::StaleRead(read) => self.on_stale_read(from, &read, cx),
            Message::KeepAlive(request) => self.on_keep_alive(from, request, cx),
            Message::Watch(watch) => {
                // A watch without a start revision starts at the state of this server, so that
                // state must be recent enough.
                let has_start = watch.after.is_some() || self.store_for_answer().is_some();
                let can_serve = self.knows_leader() && has_start;
                let Server { raft, watches, .. } = self;
                let store = store_of(raft);
                watches.on_watch(from, watch, store, can_serve, cx);
            }
            Message::WatchAck(ack) => {
                let Server { raft, watches, .. } = self;
                watches.on_ack(from, ack, store_of(raft), cx);
            }
            Message::Unwatch(unwatch) => self.watches.remove(from, unwatch.watch),
            _ => debug_assert!(false, "unexpected message for a server"),
        }
    }

    pub(super) fn on_timer(&mut self, timer: Timer, cx: &mut Context<'_, Peer>) {
        match timer {
            Timer::Raft(timer) => self.with_raft(cx, |raft, cx| raft.on_timer(timer, cx)),
            Timer::Leases => self.run_lease_actions(cx),
            Timer::Watches => self.watches.on_timer(cx),
            _ => debug_assert!(false, "unexpected timer for a server"),
        }
    }

    pub(super) fn on_synced(&mut self, sync: SyncId, cx: &mut Context<'_, Peer>) {
        self.with_raft(cx, |raft, cx| raft.on_synced(sync, cx));
    }

    pub(super) fn on_sync_failed(
        &mut self,
        sync: SyncId,
        error: SyncError,
        cx: &mut Context<'_, Peer>,
    ) {
        self.with_raft(cx, |raft, cx| raft.on_sync_failed(sync, error, cx));
    }

    pub(super) fn compact_journal(&mut self, cx: &mut Context<'_, Peer>) {
        self.with_raft(cx, |raft, cx| {
            if let Some(server) = raft.server_mut() {
                server.compact_journal(cx);
            }
        });
    }

    /// Passes an event to Raft and handles the consequences.
    fn with_raft(
        &mut self,
        cx: &mut Context<'_, Peer>,
        event: impl FnOnce(&mut raft::Peer, &mut Context<'_, raft::Peer>),
    ) {
        let Server { raft, raft_effects, .. } = self;
        cx.part(raft_effects, |cx| event(raft, cx));
        let term = self.raft().is_settled_leader().then(|| self.raft().term());
        if self.leading.as_ref().map(|leading| leading.term) != term {
            self.on_leadership_change(term, cx);
        }
        if self.leading.is_some() {
            self.update_lessor(cx);
        }
        self.handle_confirmations(cx);
        let store = store_of(&self.raft);
        if store.revision() != self.watched_revision {
            self.watched_revision = store.revision();
            self.watches.send_events(store, cx);
        }
    }

    fn knows_leader(&self) -> bool {
        let raft = self.raft();
        match raft.role() {
            Role::Leader => true,
            Role::Follower => raft.leader().is_some(),
            Role::PreCandidate | Role::Candidate => false,
        }
    }

    fn on_stale_read(&mut self, client: NodeId, read: &StaleRead, cx: &mut Context<'_, Peer>) {
        let nonce = read.nonce;
        let store = if bug!(ReadsAnyState) { Some(self.store()) } else { self.store_for_answer() };
        let reply = if let Some(store) = store {
            Message::StaleReadReply(StaleReadReply {
                nonce,
                ret: store.read(&read.op),
                revision: store.revision(),
            })
        } else {
            probe!(
                cx,
                "a server refused a stale read, because it had not caught up since its start"
            );
            Message::StaleReadRefused(StaleReadRefused { nonce })
        };
        cx.send(client, reply);
    }

    /// Returns the [local store](Server::own_store) for an answer, and records its revision.
    pub(super) fn store_for_answer(&mut self) -> Option<&Store> {
        if self.own_store().is_some() {
            self.answered_revision = Some(self.store().revision());
        }
        self.own_store()
    }
}

/// The leader's work on leases.
impl Server {
    /// Handles the start of leadership in this term, or its end (`None`).
    fn on_leadership_change(&mut self, term: Option<Term>, cx: &mut Context<'_, Peer>) {
        let before = self.leading.take();
        for (renewal, _) in before.into_iter().flat_map(|leading| leading.recorded) {
            answer(renewal, KeepAliveResult::NotLeader(None), cx);
        }
        cx.cancel_timer(Timer::Leases);
        let Some(term) = term else {
            return;
        };
        let (now, timing) = (cx.now(), self.settings.lease_timing());
        let store = self.store();
        let mut lessor = Lessor::default();
        for (id, lease) in store.leases() {
            if lease.remaining_ms() < lease.ttl_ms() {
                probe!(cx, "a new leader started with the recorded remaining time of a lease");
            }
            let left = remaining(lease);
            bug!(EndsInheritedLeases => let left = Duration::ZERO);
            bug!(RestartsLeases => let left = ttl(lease));
            lessor.take_over(id, ttl(lease), left, now, timing);
        }
        let renewals = store.lease_renewals();
        self.leading = Some(Leadership {
            term,
            lessor,
            renewals,
            shortened: SortedMap::new(),
            recorded: Vec::new(),
        });
        self.set_lease_timer(cx);
    }

    /// Passes new leases and renewals from the store to the lessor, and answers the renewals that
    /// were applied.
    fn update_lessor(&mut self, cx: &mut Context<'_, Peer>) {
        let (now, timing) = (cx.now(), self.settings.lease_timing());
        let applied = self.raft().last_applied();
        let store = store_of(&self.raft);
        let Some(leading) = &mut self.leading else {
            return;
        };
        leading.recorded.retain(|(renewal, index)| {
            let waits = *index > applied;
            if !waits {
                let exists = store.lease(renewal.request.lease).is_some();
                let result = if exists { KeepAliveResult::Alive } else { KeepAliveResult::Gone };
                answer(*renewal, result, cx);
            }
            waits
        });
        if store.lease_renewals() == leading.renewals {
            return;
        }
        leading.shortened.retain(|_, index| *index > applied);
        for (id, lease) in store.leases_renewed_after(leading.renewals) {
            leading.lessor.renewed(id, ttl(lease), remaining(lease), now, timing);
        }
        leading.renewals = store.lease_renewals();
        self.set_lease_timer(cx);
    }

    fn on_keep_alive(&mut self, client: NodeId, request: KeepAlive, cx: &mut Context<'_, Peer>) {
        let renewal = PendingRenewal { client, request };
        let raft = self.raft();
        if raft.role() != Role::Leader {
            answer(renewal, KeepAliveResult::NotLeader(raft.leader()), cx);
            return;
        }
        bug!(RenewsUnconfirmed => return self.keep_alive(renewal, cx));
        // Another leader may have been elected and may have ended the lease. Only a confirmed
        // leader may renew it.
        let number = self.next_renewal;
        self.next_renewal += 1;
        self.unconfirmed.insert(number, renewal);
        self.with_raft(cx, |raft, cx| {
            if let Some(server) = raft.server_mut() {
                server.confirm_leadership(number, cx);
            }
        });
    }

    /// Raft checks for each renewal whether this server is still the leader. This method handles
    /// the renewals whose check has ended.
    fn handle_confirmations(&mut self, cx: &mut Context<'_, Peer>) {
        let Some(server) = self.raft.server_mut() else {
            return;
        };
        for (number, confirmed) in server.take_confirmed() {
            let Some(renewal) = self.unconfirmed.remove(&number) else {
                continue;
            };
            if confirmed {
                self.keep_alive(renewal, cx);
            } else {
                answer(renewal, KeepAliveResult::NotLeader(None), cx);
            }
        }
    }

    fn keep_alive(&mut self, renewal: PendingRenewal, cx: &mut Context<'_, Peer>) {
        let (now, timing) = (cx.now(), self.settings.lease_timing());
        let id = renewal.request.lease;
        let Some(lease) = store_of(&self.raft).lease(id) else {
            bug!(RenewsRevokedLease
                if self.leading.as_mut().is_some_and(|own| own.lessor.keep_alive(id, now, timing).is_some())
                => return answer(renewal, KeepAliveResult::Alive, cx));
            answer(renewal, KeepAliveResult::Gone, cx);
            return;
        };
        let applied = self.raft().last_applied();
        let is_whole = lease.remaining_ms() >= lease.ttl_ms();
        let ttl_ms = lease.ttl_ms();
        let Some(leading) = &mut self.leading else {
            answer(renewal, KeepAliveResult::NotLeader(None), cx);
            return;
        };
        if leading.lessor.keep_alive(id, now, timing).is_none() {
            // The lease has expired. Its end may already have been proposed, or even committed. The
            // client gets no answer and asks again.
            probe!(cx, "a request to keep a lease alive came too late");
            return;
        }
        let is_shortened = leading.shortened.get(&id).is_some_and(|index| *index > applied);
        if is_whole && !is_shortened {
            answer(renewal, KeepAliveResult::Alive, cx);
        } else {
            // A successor would start with the recorded remaining time (etcd #13294). So the client
            // gets its answer only after the renewal is recorded, too.
            probe!(cx, "a leader renewed a lease whose remaining time had been recorded");
            self.record_renewal(renewal, ttl_ms, cx);
        }
        self.set_lease_timer(cx);
    }

    /// Records in the log that a lease has its whole time to live again. The client gets its answer
    /// when the entry is applied. If the entry cannot be proposed now, the client asks again.
    fn record_renewal(&mut self, renewal: PendingRenewal, ttl_ms: u64, cx: &mut Context<'_, Peer>) {
        let lease = renewal.request.lease;
        let op = kv::Op::LeaseCheckpoint { lease, remaining_ms: ttl_ms };
        let Some(index) = self.propose(op, cx) else {
            return;
        };
        if index <= self.raft().last_applied() {
            // The server is a quorum by itself and has applied the entry immediately.
            answer(renewal, KeepAliveResult::Alive, cx);
        } else if let Some(leading) = &mut self.leading {
            // The client may have repeated its request. The answer to the latest request is enough,
            // because it extends the lease the furthest.
            leading.recorded.retain(|(other, _)| {
                other.client != renewal.client || other.request.lease != lease
            });
            leading.recorded.push((renewal, index));
        }
    }

    /// Proposes the end or the checkpoint of all leases for which this is due.
    fn run_lease_actions(&mut self, cx: &mut Context<'_, Peer>) {
        let (now, timing) = (cx.now(), self.settings.lease_timing());
        let retry_after = Duration::from_millis(self.settings.raft.election_ms_max);
        while let Some(due) = {
            let leading = self.leading.as_mut();
            leading.and_then(|leading| leading.lessor.due(now, retry_after, timing))
        } {
            let (LeaseAction::Expire(id) | LeaseAction::Checkpoint(id, _)) = due;
            let Some(lease) = self.store().lease(id) else {
                // The lease has ended already.
                if let Some(leading) = &mut self.leading {
                    leading.lessor.forget(id);
                }
                continue;
            };
            let op = match due {
                LeaseAction::Expire(lease_id) => {
                    probe!(cx, "a leader found an expired lease");
                    kv::Op::LeaseExpire { lease: lease_id, renewals: lease.renewals() }
                }
                LeaseAction::Checkpoint(lease_id, remaining) => {
                    probe!(cx, "a leader recorded the remaining time of a lease");
                    kv::Op::LeaseCheckpoint {
                        lease: lease_id,
                        // Rounded up, so that no lease ends early.
                        remaining_ms: remaining.as_nanos().div_ceil(1_000_000) as u64,
                    }
                }
            };
            let index = self.propose(op, cx);
            if let (LeaseAction::Checkpoint(..), Some(index), Some(leading)) =
                (due, index, &mut self.leading)
            {
                leading.shortened.insert(id, index);
            }
        }
        self.set_lease_timer(cx);
    }

    /// Proposes an operation that no client has requested. Returns its log index, or `None` if it
    /// cannot be proposed now. Lease actions are then due again later.
    pub(super) fn propose(&mut self, op: kv::Op, cx: &mut Context<'_, Peer>) -> Option<Index> {
        let mut proposed = None;
        self.with_raft(cx, |raft, cx| {
            let server = raft.server_mut();
            proposed = server.and_then(|server| server.propose_own(op, cx));
        });
        proposed
    }

    fn set_lease_timer(&self, cx: &mut Context<'_, Peer>) {
        let due = self.leading.as_ref().and_then(|leading| leading.lessor.next_due());
        set_timer_at(Timer::Leases, due, cx);
    }
}

fn store_of(raft: &raft::Peer) -> &Store {
    match raft.server() {
        Some(server) => server.machine().store(),
        None => unreachable!("`start` creates a Raft server"),
    }
}

fn ttl(lease: &kv::Lease) -> Duration {
    Duration::from_millis(lease.ttl_ms())
}

fn remaining(lease: &kv::Lease) -> Duration {
    Duration::from_millis(lease.remaining_ms())
}

fn answer(renewal: PendingRenewal, result: KeepAliveResult, cx: &mut Context<'_, Peer>) {
    let KeepAlive { lease, nonce } = renewal.request;
    let reply = KeepAliveReply { lease, nonce, kept: result };
    cx.send(renewal.client, Message::KeepAliveReply(reply));
}
