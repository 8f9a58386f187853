//! The client: runs one recipe at a time and knows which locks it holds.

mod access;
mod locks;

use super::barrier::{Enter, Leave};
use super::config::Settings;
use super::configuration::{self, Await};
use super::lock_waiter::LockWaiter;
use super::message::{Access, Message};
use super::op::{LockMode, Name, Op, Ret};
use super::probes::PROBES;
use super::queue::{self, Dequeue};
use super::single_op::SingleOp;
use super::step::{Step, StepReply};
use super::{Peer, Timer, election, group};
use crate::kv::{Key, LeaseId, Revision};
use crate::service;
use splitbrain_core::{Context, Journal, Node, NodeId, OpId, Outcome, PartEffects, Time, probe};
use std::collections::BTreeMap;
use std::num::NonZeroU64;
use std::time::Duration;

/// A client that runs recipes.
#[derive(Clone, Debug)]
pub struct Client {
    settings: Settings,
    resource: NodeId,
    service: service::Peer,
    effects: PartEffects<service::Peer>,
    /// The ID of the client's next operation at the service.
    next_op: u64,
    /// The local clock at the client's latest event.
    clock: Time,
    running: Option<Running>,
    /// The held locks, by the prefix of their wait queue.
    held_locks: BTreeMap<Key, HeldLock>,
    /// How often this client has joined a wait queue.
    queued_count: u64,
    /// How often this client was woken while it waited for an exclusive lock.
    woken_count: u64,
    /// Leases that the client has found expired, but that the service client may still have.
    lapsed: Vec<LeaseId>,
}

/// A lock that the client holds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HeldLock {
    /// The mode in which the client holds the lock.
    pub how: LockMode,
    /// The lease of the client's key. The lock is lost when the lease expires.
    pub lease: LeaseId,
    /// The key of this client in the wait queue.
    pub own: Key,
    /// The fencing token: the create revision of the key. It is greater than the tokens of all
    /// clients that joined the wait queue earlier.
    pub token: Revision,
    /// Number of accesses to the resource with this token.
    accesses: u64,
}

#[derive(Clone, Debug)]
struct Running {
    id: OpId,
    deadline: Time,
    recipe: Recipe,
    /// The ID of the pending request to the service. During an access to the resource, no such
    /// request is pending, and this is `u64::MAX`.
    request: OpId,
}

#[derive(Clone, Debug)]
enum Recipe {
    /// Waits for a lock. At a barrier, also contains the number of parties.
    Acquire(LockWaiter, Option<NonZeroU64>),
    /// Releases a lock, and then continues with this step.
    Release(AfterRelease),
    EnterBarrier(Enter),
    LeaveBarrier(Leave),
    /// Publishes a value as leader of the election with this prefix.
    Proclaim(Key, SingleOp),
    Single(SingleOp),
    Dequeue(Dequeue),
    AwaitConfig(Await),
    /// Accesses the resource with the lock that has this prefix.
    Access(Key, Access),
}

#[derive(Clone, Debug)]
enum AfterRelease {
    Nothing,
    /// Wait for the lock again, with a new key.
    Acquire(LockWaiter, Option<NonZeroU64>),
    /// Wait until all parties have left the barrier.
    LeaveBarrier(Leave),
}

/// State for invariants and reports.
impl Client {
    /// The embedded client of the service.
    pub fn service(&self) -> &service::Peer {
        &self.service
    }

    /// The locks that the client believes it holds, by the prefix of their wait queue.
    pub fn held_locks(&self) -> &BTreeMap<Key, HeldLock> {
        &self.held_locks
    }

    /// The local clock at the client's latest event.
    pub fn clock(&self) -> Time {
        self.clock
    }

    /// Returns the local time until which the client may use this lock. The client must check this
    /// itself: during a partition, no message can tell it that the lock is lost (consul #18271).
    pub fn relies_until(&self, held: &HeldLock) -> Option<Time> {
        let until = self.service_client().assured_until(held.lease);
        bug!(HoldsUntilTold if until.is_none() => return Some(Time::MAX));
        until
    }

    /// Returns how often this client has joined a wait queue since its start, and how often it was
    /// woken while it waited for an exclusive lock.
    pub fn wait_counts(&self) -> (u64, u64) {
        (self.queued_count, self.woken_count)
    }

    /// The waiter, if the client tries to get a lock.
    pub(super) fn waiter(&self) -> Option<&LockWaiter> {
        match &self.running.as_ref()?.recipe {
            Recipe::Acquire(waiter, _) => Some(waiter),
            _ => None,
        }
    }

    pub(super) fn service_client(&self) -> &service::Client {
        match self.service.client() {
            Some(client) => client,
            None => unreachable!("`start` creates a client of the service"),
        }
    }
}

/// Event handlers.
impl Client {
    pub(super) fn start(
        config: &service::Config,
        resource: NodeId,
        settings: Settings,
        cx: &mut Context<'_, Peer>,
    ) -> Client {
        let mut effects = PartEffects::new();
        let service =
            cx.part(&mut effects, |cx| service::Peer::start(config, Journal::empty(), cx));
        Client {
            settings,
            resource,
            service,
            effects,
            next_op: 0,
            clock: cx.now(),
            running: None,
            held_locks: BTreeMap::new(),
            queued_count: 0,
            woken_count: 0,
            lapsed: Vec::new(),
        }
    }

    pub(super) fn on_message(
        &mut self,
        from: NodeId,
        message: Message,
        cx: &mut Context<'_, Peer>,
    ) {
        match message {
            Message::Service(message) => {
                let Client { service, effects, .. } = self;
                cx.part(effects, |cx| service.on_message(from, message, cx));
                self.handle_completed_requests(cx);
            }
            Message::AccessReply(reply) => {
                self.drop_expired_locks(cx);
                self.on_access_reply(reply, cx);
            }
            Message::Access(_) => debug_assert!(false, "only the resource receives accesses"),
        }
    }

    pub(super) fn on_timer(&mut self, timer: Timer, cx: &mut Context<'_, Peer>) {
        match timer {
            Timer::Service(timer) => {
                let Client { service, effects, .. } = self;
                cx.part(effects, |cx| service.on_timer(timer, cx));
                self.handle_completed_requests(cx);
            }
            Timer::Access => {
                bug!(RepeatsUnchecked => return self.send_access(true, cx));
                self.drop_expired_locks(cx);
                self.send_access(true, cx);
            }
        }
    }

    pub(super) fn on_invoke(&mut self, id: OpId, op: Op, cx: &mut Context<'_, Peer>) {
        self.drop_expired_locks(cx);
        if self.running.is_some() {
            cx.complete(id, Outcome::Fail("the client does something else"));
            return;
        }
        let default_wait_ms = self.settings.service.raft.client_deadline_ms;
        match op {
            Op::Acquire { lock, how, wait_ms } => {
                let prefix = prefix("lock", &lock);
                bug!(AsksForMorePermits if matches!(how, LockMode::Permit(_))
                    => let how = LockMode::Permit(NonZeroU64::MAX));
                self.join_wait_queue(id, &prefix, (how, None), "".into(), wait_ms, cx);
            }
            Op::Campaign { election, value, wait_ms } => {
                let (prefix, mode) = (prefix("election", &election), LockMode::Exclusive);
                self.join_wait_queue(id, &prefix, (mode, None), value, wait_ms, cx);
            }
            Op::Join { group, value } => {
                let (prefix, mode) = (prefix("group", &group), LockMode::Member);
                self.join_wait_queue(id, &prefix, (mode, None), value, default_wait_ms, cx);
            }
            Op::EnterBarrier { barrier, parties, wait_ms } => {
                let (prefix, mode) = (prefix("barrier", &barrier), LockMode::Member);
                self.join_wait_queue(id, &prefix, (mode, Some(parties)), "".into(), wait_ms, cx);
            }
            Op::LeaveBarrier { barrier, wait_ms } => {
                let prefix = prefix("barrier", &barrier);
                let then = AfterRelease::LeaveBarrier(Leave::new(prefix.clone()));
                self.release_then(id, &prefix, then, wait_ms, cx);
            }
            Op::Release { lock } => self.release(id, &prefix("lock", &lock), cx),
            Op::Resign { election } => self.release(id, &prefix("election", &election), cx),
            Op::Leave { group } => self.release(id, &prefix("group", &group), cx),
            Op::Write { lock, value } => self.use_lock(id, lock, Some(value), cx),
            Op::Read { lock } => self.use_lock(id, lock, None, cx),
            Op::Proclaim { election, value } => {
                self.proclaim(id, prefix("election", &election), value, cx);
            }
            Op::Line { lock } => self.run_single(id, group::members(&prefix("lock", &lock)), cx),
            Op::Members { group } => {
                self.run_single(id, group::members(&prefix("group", &group)), cx);
            }
            Op::Observe { election } => {
                self.run_single(id, election::observe(&prefix("election", &election)), cx);
            }
            Op::Enqueue { queue, value } => {
                self.run_single(id, queue::enqueue(&prefix("queue", &queue), value), cx);
            }
            Op::Dequeue { queue } => {
                let dequeue = Dequeue::new(prefix("queue", &queue));
                let first = dequeue.begin();
                self.run(id, default_wait_ms, Recipe::Dequeue(dequeue), first, cx);
            }
            Op::SetConfig { config, value } => {
                self.run_single(id, configuration::set(&prefix("config", &config), value), cx);
            }
            Op::GetConfig { config } => {
                self.run_single(id, configuration::get(&prefix("config", &config)), cx);
            }
            Op::AwaitConfig { config, after, wait_ms } => {
                let await_config = Await::new(prefix("config", &config), after);
                let first = await_config.begin(Duration::from_millis(wait_ms));
                self.run(id, wait_ms, Recipe::AwaitConfig(await_config), first, cx);
            }
        }
    }

    /// Handles the requests that the service has completed.
    fn handle_completed_requests(&mut self, cx: &mut Context<'_, Peer>) {
        self.drop_expired_locks(cx);
        while let Some((request, outcome)) = self.effects.next_completed() {
            // The reply may belong to a request that the client has given up.
            if self.running.as_ref().is_some_and(|running| running.request == request) {
                self.on_service_reply(&outcome, cx);
            }
        }
    }

    /// Removes locks whose lease has expired. Every event handler calls this before it uses a lock,
    /// so the client never uses an expired one.
    fn drop_expired_locks(&mut self, cx: &mut Context<'_, Peer>) {
        let now = cx.now();
        self.clock = now;
        let is_lost = |held: &HeldLock| self.relies_until(held).is_none_or(|until| until <= now);
        let lost = self.held_locks.iter().filter(|(_, held)| is_lost(held));
        let lost: Vec<Key> = lost.map(|(prefix, _)| prefix.clone()).collect();
        for prefix in lost {
            probe!(cx, "a client lost a lock that it held");
            cx.note(format_args!("lost {prefix}"));
            self.lapsed.extend(self.held_locks.remove(&prefix).map(|held| held.lease));
        }
        self.abandon_revived_leases(cx);
    }
}

impl Client {
    /// Starts a recipe with its first step.
    fn run(
        &mut self,
        id: OpId,
        wait_ms: u64,
        recipe: Recipe,
        first: Step<Ret>,
        cx: &mut Context<'_, Peer>,
    ) {
        let deadline = cx.now() + Duration::from_millis(wait_ms);
        self.running = Some(Running { id, deadline, recipe, request: OpId(self.next_op) });
        self.run_step(first, cx);
        self.handle_completed_requests(cx);
    }

    fn run_single(&mut self, id: OpId, single: SingleOp, cx: &mut Context<'_, Peer>) {
        let wait_ms = self.settings.service.raft.client_deadline_ms;
        let first = single.begin();
        self.run(id, wait_ms, Recipe::Single(single), first, cx);
    }

    fn run_step(&mut self, step: Step<Ret>, cx: &mut Context<'_, Peer>) {
        match step {
            Step::Ask(op) => {
                let request = OpId(self.next_op);
                self.next_op += 1;
                if let Some(running) = &mut self.running {
                    running.request = request;
                }
                let Client { service, effects, .. } = self;
                cx.part(effects, |cx| service.on_invoke(request, op, cx));
            }
            Step::Done(ret) => self.end(Outcome::Ok(ret), cx),
            Step::Failed(reason) => self.end(Outcome::Fail(reason), cx),
            Step::Unknown => self.end(Outcome::Info, cx),
        }
    }

    fn end(&mut self, outcome: Outcome<Ret>, cx: &mut Context<'_, Peer>) {
        if let Some(running) = self.running.take() {
            cx.complete(running.id, outcome);
        }
    }

    fn on_service_reply(&mut self, outcome: &Outcome<service::Ret>, cx: &mut Context<'_, Peer>) {
        let Some(mut running) = self.running.take() else {
            return;
        };
        let now = cx.now();
        // For recipes with a lease, `assured` is set below.
        let mut reply = StepReply { outcome, assured: true, left: running.deadline.since(now) };
        let step = match &mut running.recipe {
            Recipe::Single(single) => single.on_reply(reply),
            Recipe::Dequeue(dequeue) => dequeue.on_reply(reply),
            Recipe::AwaitConfig(await_config) => await_config.on_reply(reply),
            Recipe::Proclaim(prefix, single) => {
                let step = single.on_reply(reply);
                if step == Step::Unknown {
                    // It is unknown which value is published, so the client gives up leadership.
                    let prefix = prefix.clone();
                    self.abandon(&prefix, cx);
                }
                step
            }
            // Before the client acquires a lock again or leaves a barrier, it revokes its old
            // lease. It continues without knowing whether this succeeded: if the request was lost,
            // the lease expires.
            Recipe::Release(then) => match (then.clone(), outcome) {
                (AfterRelease::Acquire(waiter, parties), _) => {
                    let step = to_op_step(waiter.begin());
                    running.recipe = Recipe::Acquire(waiter, parties);
                    step
                }
                (AfterRelease::LeaveBarrier(leave), _) => {
                    let step = leave.begin();
                    running.recipe = Recipe::LeaveBarrier(leave);
                    step
                }
                (AfterRelease::Nothing, Outcome::Ok(_)) => Step::Done(Ret::Out),
                (AfterRelease::Nothing, _) => Step::Unknown,
            },
            Recipe::Acquire(waiter, parties) => {
                reply.assured = self.is_lease_valid(waiter.lease(), now);
                let parties = *parties;
                let step = self.on_waiter_reply(waiter, reply, cx);
                let held = self.held_locks.get(waiter.prefix());
                match (parties, held, &step) {
                    // The party has created its key at the barrier. Now it waits for the others.
                    (Some(parties), Some(held), Step::Done(_)) => {
                        let (prefix, key) = (waiter.prefix().clone(), held.own.clone());
                        let enter = Enter::new(prefix, key, held.token, held.lease, parties);
                        let step = enter.begin();
                        running.recipe = Recipe::EnterBarrier(enter);
                        step
                    }
                    _ => step,
                }
            }
            Recipe::EnterBarrier(enter) => {
                reply.assured = self.is_lease_valid(enter.lease(), now);
                let step = enter.on_reply(reply);
                // The others must not count a party that has given up.
                if matches!(step, Step::Failed(_)) {
                    let prefix = enter.prefix().clone();
                    self.abandon(&prefix, cx);
                }
                step
            }
            Recipe::LeaveBarrier(leave) => leave.on_reply(reply),
            Recipe::Access(..) => unreachable!("an access sends no request to the service"),
        };
        if matches!(step, Step::Failed(_)) && !reply.assured {
            self.record_lapse(&running.recipe);
        }
        self.running = Some(running);
        self.run_step(step, cx);
    }

    fn is_lease_valid(&self, lease: LeaseId, now: Time) -> bool {
        let until = self.service_client().assured_until(lease);
        until.is_some_and(|until| until > now)
    }

    fn on_waiter_reply(
        &mut self,
        waiter: &mut LockWaiter,
        reply: StepReply<'_>,
        cx: &mut Context<'_, Peer>,
    ) -> Step<Ret> {
        let (woken_count, was_waiting, was_leaving) =
            (waiter.woken(), waiter.is_waiting(), waiter.is_leaving());
        let step = waiter.on_reply(reply);
        if waiter.woken() > woken_count {
            probe!(cx, "a client was woken by its predecessor");
            self.woken_count += u64::from(waiter.mode() == LockMode::Exclusive);
        }
        if !was_leaving && waiter.is_leaving() {
            probe!(cx, "a client waited too long for a lock and left the queue");
        }
        match &step {
            Step::Done(token) => {
                let held = HeldLock {
                    how: waiter.mode(),
                    lease: waiter.lease(),
                    own: waiter.key().clone(),
                    token: *token,
                    accesses: 0,
                };
                cx.note(format_args!("holds {} with token {token}", waiter.prefix()));
                self.held_locks.insert(waiter.prefix().clone(), held);
            }
            Step::Failed(_) if was_waiting && !reply.assured => {
                probe!(cx, "a waiting client lost its place in the queue");
            }
            _ => {}
        }
        to_op_step(step)
    }
}

/// The failure reason when the client does not hold the lock, or is not the leader, a group member
/// or a party of the barrier.
const NOT_HELD: &str = "the client does not hold it";

fn prefix(kind: &str, name: &Name) -> Key {
    format!("{kind}/{name}/").into()
}

/// Converts a waiter's step into a step of the client's operation.
fn to_op_step(step: Step<Revision>) -> Step<Ret> {
    match step {
        Step::Ask(op) => Step::Ask(op),
        Step::Done(token) => Step::Done(Ret::In { token }),
        Step::Failed(reason) => Step::Failed(reason),
        Step::Unknown => Step::Unknown,
    }
}
