//! Waits for a lock in any [`LockMode`]: a mutex, a read-write lock, a permit, leadership or group
//! membership.
//!
//! 1. The client gets a lease of its own and keeps it alive.
//! 2. One transaction creates the client's key under the lease and reads the wait queue. Repeating
//!    the transaction is harmless.
//! 3. If the client does not hold the lock yet, it watches the keys that its [`QueuePosition`]
//!    names. The watch starts at the revision of the last read, so it misses no change. After a
//!    change the client reads the queue again, because its predecessor may have given up without
//!    ever holding the lock.
//! 4. Before the client reports success, it checks that its own lease is still valid. (In etcd
//!    #11456, `Lock` returned after the wait although the lease had expired.)
//!
//! To leave the queue, the client revokes its lease. If that request is lost, the lease expires.

use super::op::LockMode;
use super::step::{Step, StepReply};
use super::wait_queue::{QueuePosition, own_key, queue_position, read_queue};
use crate::kv::watch::{Event, EventKind};
use crate::kv::{self, Compare, Key, KeyRange, LeaseId, RangeResult, Revision, Transaction, Value};
use crate::service;
use splitbrain_core::Outcome;
use std::sync::Arc;

/// A client that waits for a lock.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LockWaiter {
    prefix: Key,
    key: Key,
    mode: LockMode,
    lease: LeaseId,
    ttl_ms: u64,
    value: Value,
    phase: WaiterPhase,
    /// How often a change of the watched keys made the waiter read the queue again.
    woken: u64,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum WaiterPhase {
    /// Requests the lease.
    GrantingLease,
    /// Creates its key and reads the queue.
    CreatingKey,
    /// Reads the queue again.
    ReadingQueue,
    /// Watches these keys for changes after this revision.
    Waiting(KeyRange, Revision),
    /// Holds a permit, and rewrites its key to wake the next waiter.
    Announcing(Revision),
    /// Has reached its deadline, and revokes its lease.
    Leaving,
}

impl LockWaiter {
    /// Creates a waiter for the lock below `prefix`. `lease` must be a new ID. Clients that list
    /// the queue see `value`.
    pub fn new(
        prefix: &str,
        mode: LockMode,
        lease: LeaseId,
        ttl_ms: u64,
        value: Value,
    ) -> LockWaiter {
        LockWaiter {
            prefix: prefix.into(),
            key: own_key(prefix, mode, lease),
            mode,
            lease,
            ttl_ms,
            value,
            phase: WaiterPhase::GrantingLease,
            woken: 0,
        }
    }

    /// The waiter's lease.
    pub fn lease(&self) -> LeaseId {
        self.lease
    }

    /// The prefix of the lock's wait queue. It identifies the lock.
    pub fn prefix(&self) -> &Key {
        &self.prefix
    }

    /// The waiter's key in the queue.
    pub fn key(&self) -> &Key {
        &self.key
    }

    /// The mode in which the client wants to hold the lock.
    pub fn mode(&self) -> LockMode {
        self.mode
    }

    /// How often a change of the watched keys woke the waiter.
    pub fn woken(&self) -> u64 {
        self.woken
    }

    /// Whether the client waits for others to release the lock.
    pub fn is_waiting(&self) -> bool {
        matches!(self.phase, WaiterPhase::Waiting(..))
    }

    /// Whether the client has reached its deadline and leaves the queue.
    pub fn is_leaving(&self) -> bool {
        self.phase == WaiterPhase::Leaving
    }

    /// Returns the first step.
    pub fn begin(&self) -> Step<Revision> {
        Step::Ask(service::Op::Hold { lease: self.lease, ttl_ms: self.ttl_ms })
    }

    /// Handles the reply to the last step and returns the next one. After success, the final step
    /// contains the fencing token.
    pub fn on_reply(&mut self, reply: StepReply<'_>) -> Step<Revision> {
        match (&self.phase, reply.outcome) {
            (WaiterPhase::Leaving, _) => Step::Failed("it was not in time"),
            (WaiterPhase::GrantingLease, Outcome::Ok(service::Ret::Held)) => self.create_key(),
            // The store may have granted the lease although the reply is missing. Then the lease
            // expires.
            (WaiterPhase::GrantingLease, _) => Step::Failed("no lease was granted"),
            _ if !reply.assured && !bug!(LocksWithoutLease) => Step::Failed(LEASE_EXPIRED),
            (WaiterPhase::Waiting(..), Outcome::Ok(ret)) => self.on_changes(ret, reply),
            (phase, _) => match (phase, reply.kv()) {
                (WaiterPhase::CreatingKey, Some(kv::Ret::Transaction(done))) => {
                    match done.rets.last() {
                        Some(kv::Ret::Range(queue)) => self.check_position(queue, reply),
                        _ => self.retry(reply),
                    }
                }
                (WaiterPhase::ReadingQueue, Some(kv::Ret::Range(queue))) => {
                    self.check_position(queue, reply)
                }
                (WaiterPhase::Announcing(token), Some(kv::Ret::Transaction(done))) => {
                    if done.succeeded { Step::Done(*token) } else { Step::Failed(LEASE_EXPIRED) }
                }
                // The store accepts no key for an expired lease.
                (_, Some(kv::Ret::Refused(_))) => Step::Failed(LEASE_EXPIRED),
                _ => self.retry(reply),
            },
        }
    }

    fn read_queue(&self) -> kv::Op {
        kv::Op::Range(Arc::new(read_queue(&self.prefix)))
    }

    fn put_key(&self) -> kv::Op {
        let lease = Some(self.lease);
        bug!(JoinsWithoutLease if self.mode == LockMode::Member => let lease = None);
        kv::Op::Put { key: self.key.clone(), value: self.value.clone(), lease, previous: false }
    }

    fn create_key(&mut self) -> Step<Revision> {
        self.phase = WaiterPhase::CreatingKey;
        let read = self.read_queue();
        Step::kv(kv::Op::Transaction(Arc::new(Transaction {
            compare: vec![Compare::missing(self.key.clone())],
            then: vec![self.put_key(), read.clone()],
            otherwise: vec![read],
        })))
    }

    fn read_queue_again(&mut self) -> Step<Revision> {
        self.phase = WaiterPhase::ReadingQueue;
        Step::kv(self.read_queue())
    }

    fn check_position(&mut self, queue: &RangeResult, reply: StepReply<'_>) -> Step<Revision> {
        match queue_position(&self.prefix, self.mode, &queue.keys, &self.key) {
            QueuePosition::Gone if bug!(LocksWithoutLease) && queue.keys.is_empty() => {
                self.on_granted(queue.revision)
            }
            QueuePosition::Gone => Step::Failed(LEASE_EXPIRED),
            QueuePosition::In(token) => self.on_granted(token),
            QueuePosition::Waits(keys) => self.watch(keys, queue.revision, reply),
        }
    }

    fn on_granted(&mut self, token: Revision) -> Step<Revision> {
        // A waiter for a permit watches only its predecessor, as long as this predecessor also
        // waits (see `wait_queue.rs`). So a client that had to wait rewrites its key when it gets a
        // permit. This wakes the waiter behind it.
        if self.woken == 0 || !matches!(self.mode, LockMode::Permit(_)) {
            return Step::Done(token);
        }
        self.phase = WaiterPhase::Announcing(token);
        self.announce(token)
    }

    fn announce(&self, token: Revision) -> Step<Revision> {
        Step::if_exists(&self.key, token, self.put_key())
    }

    fn watch(&mut self, keys: KeyRange, after: Revision, reply: StepReply<'_>) -> Step<Revision> {
        if reply.left.is_zero() {
            return self.leave();
        }
        self.phase = WaiterPhase::Waiting(keys.clone(), after);
        bug!(WaitsFromNow => return Step::Ask(service::Op::Changes { keys, after: None, wait_ms: 500 }));
        reply.watch(keys, after)
    }

    /// Whether the event can change this waiter's position. The deletion of a key always can. A new
    /// value of a key can do so only if the waiter waits for a permit (see `on_granted`): in an
    /// election, a new value only means that the leader has proclaimed it.
    fn is_relevant(&self, event: &Event) -> bool {
        event.kind == EventKind::Delete || matches!(self.mode, LockMode::Permit(_))
    }

    fn on_changes(&mut self, ret: &service::Ret, reply: StepReply<'_>) -> Step<Revision> {
        match (ret, &self.phase) {
            (service::Ret::Changes { through, .. }, WaiterPhase::Waiting(keys, _))
                if bug!(SleepsThroughRelease) && !reply.left.is_zero() =>
            {
                reply.watch(keys.clone(), *through)
            }
            (service::Ret::Changes { .. }, _) if bug!(PollsQueue) => self.read_queue_again(),
            (service::Ret::Changes { through, events, .. }, WaiterPhase::Waiting(keys, _))
                if !events.iter().any(|event| self.is_relevant(event)) =>
            {
                let keys = keys.clone();
                self.watch(keys, *through, reply)
            }
            (service::Ret::Changes { .. }, _) => {
                self.woken += 1;
                self.read_queue_again()
            }
            // The store has compacted the changes, so the waiter reads the whole queue.
            _ => self.read_queue_again(),
        }
    }

    /// Continues after a missing reply. The last request may have taken effect, but repeating it is
    /// harmless.
    fn retry(&mut self, reply: StepReply<'_>) -> Step<Revision> {
        if reply.left.is_zero() {
            return self.leave();
        }
        match self.phase {
            WaiterPhase::GrantingLease | WaiterPhase::CreatingKey => self.create_key(),
            WaiterPhase::Announcing(token) => self.announce(token),
            WaiterPhase::ReadingQueue | WaiterPhase::Waiting(..) | WaiterPhase::Leaving => {
                self.read_queue_again()
            }
        }
    }

    fn leave(&mut self) -> Step<Revision> {
        self.phase = WaiterPhase::Leaving;
        bug!(StaysInQueue => return Step::Failed("it was not in time"));
        Step::revoke(self.lease)
    }
}

/// The failure reason when the waiter's lease has expired.
const LEASE_EXPIRED: &str = "the lease ran out before it was in";

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kv::{KeyValue, Store};
    use std::time::Duration;

    fn lease(id: u64) -> LeaseId {
        LeaseId::new(id).unwrap()
    }

    fn waiter(id: u64, mode: LockMode) -> LockWaiter {
        LockWaiter::new("lock/a/", mode, lease(id), 1_000, "".into())
    }

    /// Applies steps to a store until the waiter holds the lock or waits. Returns the last step.
    fn run(waiter: &mut LockWaiter, store: &mut Store, mut step: Step<Revision>) -> Step<Revision> {
        loop {
            let outcome = Outcome::Ok(match &step {
                Step::Ask(service::Op::Hold { lease, ttl_ms }) => {
                    store.apply(&kv::Op::LeaseGrant { lease: Some(*lease), ttl_ms: *ttl_ms });
                    service::Ret::Held
                }
                Step::Ask(service::Op::Kv(op)) => service::Ret::Kv(store.apply(op)),
                _ => return step,
            });
            step = waiter.on_reply(StepReply::in_time(&outcome));
        }
    }

    fn enqueue(id: u64, mode: LockMode, store: &mut Store) -> (LockWaiter, Step<Revision>) {
        let mut waiter = waiter(id, mode);
        let begin = waiter.begin();
        let step = run(&mut waiter, store, begin);
        (waiter, step)
    }

    fn deleted(key: &Key, at: Revision) -> Outcome<service::Ret> {
        let key_value = KeyValue {
            key: key.clone(),
            value: "".into(),
            create_revision: Revision::ZERO,
            mod_revision: at,
            version: 0,
            lease: None,
        };
        let event = Event { kind: EventKind::Delete, key_value, previous: None };
        Outcome::Ok(service::Ret::Changes {
            after: at.previous(),
            through: at,
            events: vec![Arc::new(event)],
        })
    }

    #[test]
    fn second_waiter_gets_the_lock_and_a_greater_token_after_the_first() {
        let mut store = Store::new();
        let (first, step) = enqueue(1, LockMode::Exclusive, &mut store);
        let Step::Done(token) = step else { panic!("{step:?}") };
        let (mut second, step) = enqueue(2, LockMode::Exclusive, &mut store);
        let Step::Ask(service::Op::Changes { keys, after, .. }) = step else { panic!("{step:?}") };
        assert_eq!(keys, KeyRange::Key(first.key().clone()));
        assert_eq!(after, Some(store.revision()));
        store.apply(&kv::Op::LeaseRevoke { lease: lease(1) });
        let outcome = deleted(first.key(), store.revision());
        let step = second.on_reply(StepReply::in_time(&outcome));
        let step = run(&mut second, &mut store, step);
        assert!(matches!(step, Step::Done(later) if later > token));
        assert_eq!(second.woken(), 1);
    }

    #[test]
    fn waiter_whose_predecessor_gives_up_watches_the_next_predecessor() {
        let mut store = Store::new();
        let (first, _) = enqueue(1, LockMode::Exclusive, &mut store);
        let (second, _) = enqueue(2, LockMode::Exclusive, &mut store);
        let (mut third, _) = enqueue(3, LockMode::Exclusive, &mut store);
        store.apply(&kv::Op::LeaseRevoke { lease: lease(2) });
        let outcome = deleted(second.key(), store.revision());
        let step = third.on_reply(StepReply::in_time(&outcome));
        let step = run(&mut third, &mut store, step);
        let Step::Ask(service::Op::Changes { keys, .. }) = step else { panic!("{step:?}") };
        assert_eq!(keys, KeyRange::Key(first.key().clone()));
    }

    #[test]
    fn new_value_of_the_leader_wakes_no_candidate() {
        let mut store = Store::new();
        let (first, _) = enqueue(1, LockMode::Exclusive, &mut store);
        let (mut second, _) = enqueue(2, LockMode::Exclusive, &mut store);
        let Outcome::Ok(service::Ret::Changes { events, .. }) =
            deleted(first.key(), store.revision())
        else {
            unreachable!("`deleted` returns changes")
        };
        let put = Event { kind: EventKind::Put, ..(*events[0]).clone() };
        let outcome = Outcome::Ok(service::Ret::Changes {
            after: Revision(7),
            through: Revision(8),
            events: vec![Arc::new(put)],
        });
        let step = second.on_reply(StepReply::in_time(&outcome));
        let Step::Ask(service::Op::Changes { after, .. }) = step else { panic!("{step:?}") };
        assert_eq!((after, second.woken()), (Some(Revision(8)), 0));
    }

    #[test]
    fn waiter_fails_if_its_lease_expired_during_the_wait() {
        let mut store = Store::new();
        let (first, _) = enqueue(1, LockMode::Exclusive, &mut store);
        let (mut second, _) = enqueue(2, LockMode::Exclusive, &mut store);
        let mut unaware = second.clone();
        // The client knows that its lease has expired.
        store.apply(&kv::Op::LeaseRevoke { lease: lease(1) });
        let outcome = deleted(first.key(), store.revision());
        let lost = StepReply { assured: false, ..StepReply::in_time(&outcome) };
        assert_eq!(second.on_reply(lost), Step::Failed(LEASE_EXPIRED));
        // Only the store knows that the lease has expired.
        store.apply(&kv::Op::LeaseRevoke { lease: lease(2) });
        let step = unaware.on_reply(StepReply::in_time(&outcome));
        assert_eq!(run(&mut unaware, &mut store, step), Step::Failed(LEASE_EXPIRED));
    }

    #[test]
    fn repeated_requests_create_one_key() {
        let mut store = Store::new();
        let mut waiter = waiter(1, LockMode::Exclusive);
        store.apply(&kv::Op::LeaseGrant { lease: Some(lease(1)), ttl_ms: 1_000 });
        let Step::Ask(service::Op::Kv(create)) =
            waiter.on_reply(StepReply::in_time(&Outcome::Ok(service::Ret::Held)))
        else {
            panic!("expected a request that creates the key")
        };
        store.apply(&create);
        let token = store.revision();
        let step = waiter.on_reply(StepReply::in_time(&Outcome::Info));
        assert_eq!(run(&mut waiter, &mut store, step), Step::Done(token));
    }

    #[test]
    fn waiter_that_times_out_revokes_its_lease() {
        let mut store = Store::new();
        let _ = enqueue(1, LockMode::Exclusive, &mut store);
        let (mut second, _) = enqueue(2, LockMode::Exclusive, &mut store);
        let outcome = Outcome::Ok(service::Ret::Changes {
            after: store.revision(),
            through: store.revision(),
            events: Vec::new(),
        });
        let late = StepReply { left: Duration::ZERO, ..StepReply::in_time(&outcome) };
        let step = second.on_reply(late);
        let failed = run(&mut second, &mut store, step);
        assert_eq!(failed, Step::Failed("it was not in time"));
        assert_eq!(store.lease(lease(2)), None);
    }

    #[test]
    fn new_holder_of_a_permit_rewrites_its_key_for_the_next_waiter() {
        let one = LockMode::Permit(std::num::NonZeroU64::MIN);
        let mut store = Store::new();
        let (first, _) = enqueue(1, one, &mut store);
        let (mut second, _) = enqueue(2, one, &mut store);
        store.apply(&kv::Op::LeaseRevoke { lease: lease(1) });
        let before = store.revision();
        let outcome = deleted(first.key(), before);
        let step = second.on_reply(StepReply::in_time(&outcome));
        assert!(matches!(
            run(&mut second, &mut store, step),
            Step::Done(token) if token < before
        ));
        // Rewriting the key has created one revision.
        assert_eq!(store.revision(), before.next());
    }
}
