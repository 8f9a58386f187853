//! Acquiring and releasing locks, and publishing a leader's value.

use super::super::lock_waiter::LockWaiter;
use super::super::op::LockMode;
use super::super::step::Step;
use super::super::{Peer, election};
use super::{AfterRelease, Client, NOT_HELD, Recipe, to_op_step};
use crate::kv::{Key, LeaseId, Value};
use crate::service;
use splitbrain_core::{Context, Node, OpId, Outcome};
use std::num::NonZeroU64;

impl Client {
    /// Waits for a lock. If the client already holds this lock, it first releases the lock.
    pub(super) fn join_wait_queue(
        &mut self,
        id: OpId,
        prefix: &Key,
        (mode, parties): (LockMode, Option<NonZeroU64>),
        value: Value,
        wait_ms: u64,
        cx: &mut Context<'_, Peer>,
    ) {
        // Zero is not a valid lease ID.
        let Some(lease) = LeaseId::new(cx.rng().next_u64().max(1)) else {
            return;
        };
        let waiter = LockWaiter::new(prefix, mode, lease, self.settings.ttl_ms, value);
        self.queued_count += 1;
        if let Some(held) = self.held_locks.remove(prefix) {
            let then = AfterRelease::Acquire(waiter, parties);
            self.run(id, wait_ms, Recipe::Release(then), Step::revoke(held.lease), cx);
        } else {
            let first = to_op_step(waiter.begin());
            self.run(id, wait_ms, Recipe::Acquire(waiter, parties), first, cx);
        }
    }

    /// Releases a lock. No further step follows, so the operation needs no waiting time.
    pub(super) fn release(&mut self, id: OpId, prefix: &Key, cx: &mut Context<'_, Peer>) {
        self.release_then(id, prefix, AfterRelease::Nothing, 0, cx);
    }

    /// Releases a lock, and then continues with `then` for at most `wait_ms`.
    pub(super) fn release_then(
        &mut self,
        id: OpId,
        prefix: &Key,
        then: AfterRelease,
        wait_ms: u64,
        cx: &mut Context<'_, Peer>,
    ) {
        // The client stops using the lock before another client can get it.
        let Some(held) = self.held_locks.remove(prefix) else {
            cx.complete(id, Outcome::Fail(NOT_HELD));
            return;
        };
        self.run(id, wait_ms, Recipe::Release(then), Step::revoke(held.lease), cx);
    }

    /// Gives up a lock without telling the service. The client stops renewing the lease, so the
    /// lease expires.
    pub(super) fn abandon(&mut self, prefix: &Key, cx: &mut Context<'_, Peer>) {
        if let Some(held) = self.held_locks.remove(prefix) {
            self.abandon_lease(held.lease, cx);
        }
    }

    /// Remembers the lease of a wait that has failed because this lease had expired.
    pub(super) fn record_lapse(&mut self, recipe: &Recipe) {
        let lease = match recipe {
            Recipe::Acquire(waiter, _) => waiter.lease(),
            Recipe::EnterBarrier(enter) => enter.lease(),
            _ => return,
        };
        self.lapsed.push(lease);
    }

    /// After a pause, the answer to a renewal can extend a lease whose lock or place the client has
    /// just dropped. The service client would renew this lease forever, and its key would block the
    /// queue.
    pub(super) fn abandon_revived_leases(&mut self, cx: &mut Context<'_, Peer>) {
        bug!(RenewsLapsedLease => return);
        for lease in std::mem::take(&mut self.lapsed) {
            match self.service_client().assured_until(lease) {
                Some(until) if until > cx.now() => self.abandon_lease(lease, cx),
                Some(_) => self.lapsed.push(lease),
                None => {}
            }
        }
    }

    fn abandon_lease(&mut self, lease: LeaseId, cx: &mut Context<'_, Peer>) {
        let id = OpId(self.next_op);
        self.next_op += 1;
        let op = service::Op::Abandon { lease };
        let Client { service, effects, .. } = self;
        cx.part(effects, |cx| service.on_invoke(id, op, cx));
    }

    pub(super) fn proclaim(
        &mut self,
        id: OpId,
        prefix: Key,
        value: Value,
        cx: &mut Context<'_, Peer>,
    ) {
        let Some(held) = self.held_locks.get(&prefix) else {
            cx.complete(id, Outcome::Fail(NOT_HELD));
            return;
        };
        // A single request has no further steps, so its recipe needs no deadline.
        let single = election::proclaim(&held.own, held.token, held.lease, value);
        let first = single.begin();
        self.run(id, 0, Recipe::Proclaim(prefix, single), first, cx);
    }
}
