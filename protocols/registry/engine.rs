//! The engine that makes calls, used by clients and proxies. It chooses an instance, applies
//! timeouts, and retries on another instance.

use super::message::{Call, CallFailure, CallReply, Message, RelayReply};
use super::op::{CompletedCall, Ret};
use super::pool::{ChosenInstance, Pick, Pool};
use super::probes::PROBES;
use super::{Peer, Settings, Timer};
use crate::discovery::Label;
use crate::discovery::balance::Policy;
use crate::discovery::breaker::{Breaker, Permit};
use crate::discovery::cache::{Cache, Filter, Found, HealthFilter, Lookup};
use crate::discovery::retry::{Backoff, RetryBudget};
use crate::service::set_timer_at;
use splitbrain_core::{Context, NodeId, OpId, Outcome, SortedMap, Time, probe};
use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

/// The origin of a call. It receives the result.
#[derive(Clone, Copy, Debug)]
pub(super) enum CallOrigin {
    /// An operation of this client.
    Op(OpId),
    /// A client that uses this proxy, with the nonce of its request.
    Node(NodeId, u64),
}

/// Makes calls to services.
#[derive(Clone, Debug)]
pub struct Engine {
    settings: Arc<Settings>,
    pub(super) cache: Cache,
    pools: SortedMap<Label, Pool>,
    budget: RetryBudget,
    /// The pending calls, by number in order of arrival.
    calls: SortedMap<u64, PendingCall>,
    next_call: u64,
    tally: Tally,
}

/// Counters of an engine, for invariants.
#[derive(Clone, Debug)]
pub struct Tally {
    /// The local time at which the engine started.
    pub began_at: Time,
    /// The local time of its latest action.
    pub as_of: Time,
    /// Number of calls, without retries.
    pub requests: u64,
    /// Number of retries.
    pub retries: u64,
    /// The latest retry delays, at most [`DRAWS_MAX`]. The number before each delay counts the
    /// retries of its call, starting at 1.
    pub draws: VecDeque<(u64, Duration)>,
}

/// How many retry delays the engine remembers.
pub const DRAWS_MAX: usize = 32;

#[derive(Clone, Debug)]
struct PendingCall {
    origin: CallOrigin,
    service: Label,
    key: String,
    tried: BTreeSet<Label>,
    attempts: u64,
    /// Whether an attempt has timed out, so that the instance may have executed the call.
    may_have_run: bool,
    backoff: Backoff,
    give_up_at: Time,
    stage: CallStage,
}

#[derive(Clone, Debug)]
enum CallStage {
    /// Waits for the next attempt.
    Waiting {
        until: Time,
    },
    Trying(CallAttempt),
}

#[derive(Clone, Debug)]
struct CallAttempt {
    nonce: u64,
    instance: Label,
    node: NodeId,
    /// The circuit breaker's permission for this attempt.
    permit: Permit,
    /// The end of the half-open phase, if a half-open breaker has let this attempt through.
    trial: Option<Time>,
    until: Time,
    /// The age of the cached data from which the instance was chosen, whether it was stale, and
    /// whether panic mode applied: so few instances were passing that the caller chose among all
    /// that are not in maintenance.
    age: Duration,
    stale: bool,
    panic: bool,
}

/// State for invariants and reports.
impl Engine {
    /// The cache of known instances.
    pub fn cache(&self) -> &Cache {
        &self.cache
    }

    /// The engine's counters.
    pub fn tally(&self) -> &Tally {
        &self.tally
    }

    /// The circuit breakers, with the service and ID of their instance.
    pub fn breakers(&self) -> impl Iterator<Item = (&Label, &Label, &Breaker)> {
        self.pools.iter().flat_map(|(service, pool)| {
            pool.breakers().map(move |(id, breaker)| (service, id, breaker))
        })
    }

    /// For each service, how often an instance was chosen, and the latest choices.
    pub fn picks(&self) -> impl Iterator<Item = (&Label, u64, &VecDeque<Pick>)> {
        self.pools.iter().map(|(service, pool)| {
            let (count, latest) = pool.picks();
            (service, count, latest)
        })
    }

    /// For each pending call, the end of its present wait and its deadline.
    pub fn waits(&self) -> impl Iterator<Item = (Time, Time)> {
        let calls = self.calls.values();
        calls.map(|call| (call.due_at(), call.give_up_at))
    }

    /// Returns the number of pending calls that a half-open breaker has let through. `until` is the
    /// end of the half-open phase and identifies it.
    pub fn trials(&self, service: &Label, instance: &Label, until: Time) -> u64 {
        let trial = |call: &&PendingCall| match &call.stage {
            CallStage::Trying(attempt) => {
                call.service == *service
                    && attempt.instance == *instance
                    && attempt.trial == Some(until)
            }
            CallStage::Waiting { .. } => false,
        };
        self.calls.values().filter(trial).count() as u64
    }
}

impl Engine {
    pub(super) fn new(settings: Arc<Settings>, now: Time) -> Engine {
        Engine {
            cache: Cache::new(settings.cache),
            pools: SortedMap::new(),
            budget: RetryBudget::new(settings.budget, now),
            calls: SortedMap::new(),
            next_call: 0,
            tally: Tally {
                began_at: now,
                as_of: now,
                requests: 0,
                retries: 0,
                draws: VecDeque::new(),
            },
            settings,
        }
    }

    pub(super) fn call(
        &mut self,
        origin: CallOrigin,
        service: Label,
        key: String,
        cx: &mut Context<'_, Peer>,
    ) {
        let now = cx.now();
        self.budget.on_request(now);
        self.tally.as_of = now;
        self.tally.requests += 1;
        let call = PendingCall {
            origin,
            service,
            key,
            tried: BTreeSet::new(),
            attempts: 0,
            may_have_run: false,
            backoff: Backoff::new(self.settings.backoff),
            give_up_at: now + Duration::from_millis(self.settings.call_deadline_ms),
            stage: CallStage::Waiting { until: now },
        };
        let number = self.next_call;
        self.next_call += 1;
        self.start_attempt(number, call, cx);
        self.set_timer(cx);
    }

    /// Chooses an instance and sends the call to it. If no instance is available, the call waits.
    fn start_attempt(&mut self, number: u64, mut call: PendingCall, cx: &mut Context<'_, Peer>) {
        let now = cx.now();
        if call.give_up_at <= now {
            finish(&call, Err(call.failure()), cx);
            return;
        }
        let wanted = Filter { tag: None, health: HealthFilter::Passing };
        let chosen = match self.cache.get(call.service.as_str(), &wanted, now) {
            Lookup::Found(found) => self.choose(&call, &found, cx).map(|chosen| (chosen, found)),
            Lookup::Absent { .. } | Lookup::Unknown => None,
        };
        let Some((chosen, found)) = chosen else {
            probe!(cx, "a call found no available instance");
            let wait = Duration::from_millis(self.settings.nobody_wait_ms);
            let until = call.give_up_at.min(now + wait);
            call.stage = CallStage::Waiting { until };
            self.calls.insert(number, call);
            return;
        };
        if call.attempts > 0 && !call.tried.contains(&chosen.instance) {
            probe!(cx, "a call was retried at another instance");
        }
        call.attempts += 1;
        let nonce = cx.rng().next_u64();
        let message =
            Message::Call(Call { nonce, service: call.service.clone(), key: call.key.clone() });
        cx.send(chosen.node, message);
        let timeout = Duration::from_millis(self.settings.call_timeout_ms);
        call.stage = CallStage::Trying(CallAttempt {
            nonce,
            instance: chosen.instance,
            node: chosen.node,
            permit: chosen.permit,
            trial: chosen.trial,
            until: call.give_up_at.min(now + timeout),
            age: found.age,
            stale: found.stale,
            panic: found.panic,
        });
        self.calls.insert(number, call);
    }

    fn choose(
        &mut self,
        call: &PendingCall,
        found: &Found,
        cx: &mut Context<'_, Peer>,
    ) -> Option<ChosenInstance> {
        let (now, settings) = (cx.now(), &self.settings);
        self.tally.as_of = now;
        let rng = cx.rng();
        // All callers must use the same hash ring. With the other policies, each caller needs its
        // own seed, so that the callers do not all start with the same instance.
        let seed = match settings.policy {
            Policy::ConsistentHashing { .. } if !bug!(OwnHashRing) => 0,
            _ => rng.next_u64(),
        };
        let new = || Pool::new(settings, seed);
        let pool = self.pools.or_insert_with(call.service.clone(), new);
        pool.set_instances(&found.instances, now);
        let chosen = pool.choose(&call.key, &call.tried, settings, now, rng);
        let refused = match &chosen {
            Ok(chosen) => chosen.refused,
            Err(refused) => *refused,
        };
        if refused > 0 {
            probe!(cx, "a breaker refused a call");
        }
        chosen.ok()
    }

    pub(super) fn on_answer(
        &mut self,
        from: NodeId,
        answer: CallReply,
        cx: &mut Context<'_, Peer>,
    ) {
        let mut calls = self.calls.iter();
        let found = calls.find_map(|(number, call)| match &call.stage {
            CallStage::Trying(attempt) if attempt.nonce == answer.nonce && attempt.node == from => {
                Some((*number, attempt.clone()))
            }
            _ => None,
        });
        let Some((number, attempt)) = found else {
            // The reply is late or duplicated.
            return;
        };
        let Some(call) = self.calls.remove(&number) else {
            return;
        };
        // Another instance may have taken over the address.
        let is_expected = answer.instance == attempt.instance && answer.service == call.service;
        if answer.done && is_expected {
            self.report(&call, &attempt, true, cx);
            if attempt.stale {
                probe!(cx, "a call was served from a stale cache");
            }
            let called = CompletedCall {
                service: answer.service,
                instance: answer.instance,
                attempts: call.attempts,
                age_ms: attempt.age.as_millis() as u64,
                stale: attempt.stale,
                panic: attempt.panic,
            };
            finish(&call, Ok(called), cx);
        } else {
            self.on_attempt_failed(number, call, &attempt, cx);
        }
        self.set_timer(cx);
    }

    fn report(
        &mut self,
        call: &PendingCall,
        attempt: &CallAttempt,
        is_success: bool,
        cx: &mut Context<'_, Peer>,
    ) {
        let now = cx.now();
        self.tally.as_of = now;
        let Some(pool) = self.pools.get_mut(&call.service) else {
            return;
        };
        let permit = attempt.permit.clone();
        let (opened, ejected) = pool.report(&attempt.instance, permit, is_success, now);
        if opened {
            probe!(cx, "a breaker opened");
        }
        if ejected {
            probe!(cx, "an instance was ejected as an outlier");
        }
    }

    /// Handles a failed attempt: retries the call if the limits allow it.
    fn on_attempt_failed(
        &mut self,
        number: u64,
        mut call: PendingCall,
        attempt: &CallAttempt,
        cx: &mut Context<'_, Peer>,
    ) {
        self.report(&call, attempt, false, cx);
        let now = cx.now();
        self.tally.as_of = now;
        call.tried.insert(attempt.instance.clone());
        bug!(ForgetsTried => call.tried.clear());
        let is_last = call.attempts >= self.settings.attempts_max || call.give_up_at <= now;
        if bug!(RetriesUncounted) && !is_last {
            return self.start_attempt(number, call, cx);
        }
        if is_last || !self.budget.try_retry(now) {
            if !is_last {
                probe!(cx, "a call was not retried, because the retry budget was used up");
            }
            finish(&call, Err(call.failure()), cx);
            return;
        }
        self.tally.retries += 1;
        let wait = call.backoff.next_wait(cx.rng());
        if self.tally.draws.len() >= DRAWS_MAX {
            self.tally.draws.pop_front();
        }
        self.tally.draws.push_back((call.backoff.attempts(), wait));
        bug!(RestartsDeadline
            => call.give_up_at = now + Duration::from_millis(self.settings.call_deadline_ms));
        let until = call.give_up_at.min(now + wait);
        call.stage = CallStage::Waiting { until };
        self.calls.insert(number, call);
    }

    /// Continues the calls whose wait has ended.
    pub(super) fn on_timer(&mut self, cx: &mut Context<'_, Peer>) {
        let now = cx.now();
        let due = |(number, call): (&u64, &PendingCall)| (call.due_at() <= now).then_some(*number);
        let due: Vec<u64> = self.calls.iter().filter_map(due).collect();
        for number in due {
            let Some(mut call) = self.calls.remove(&number) else {
                continue;
            };
            match call.stage.clone() {
                CallStage::Waiting { .. } => self.start_attempt(number, call, cx),
                CallStage::Trying(attempt) => {
                    call.may_have_run = true;
                    self.on_attempt_failed(number, call, &attempt, cx);
                }
            }
        }
        self.set_timer(cx);
    }

    fn set_timer(&self, cx: &mut Context<'_, Peer>) {
        let due = self.calls.values().map(PendingCall::due_at).min();
        set_timer_at(Timer::Calls, due, cx);
    }
}

impl PendingCall {
    fn due_at(&self) -> Time {
        match &self.stage {
            CallStage::Waiting { until } | CallStage::Trying(CallAttempt { until, .. }) => *until,
        }
    }

    fn failure(&self) -> CallFailure {
        if self.may_have_run { CallFailure::Perhaps } else { CallFailure::Never }
    }
}

fn finish(
    call: &PendingCall,
    result: Result<CompletedCall, CallFailure>,
    cx: &mut Context<'_, Peer>,
) {
    match call.origin {
        CallOrigin::Op(id) => cx.complete(id, to_outcome(result)),
        CallOrigin::Node(node, nonce) => {
            cx.send(node, Message::Relayed(RelayReply { nonce, result }));
        }
    }
}

pub(super) fn to_outcome(result: Result<CompletedCall, CallFailure>) -> Outcome<Ret> {
    match result {
        Ok(called) => Outcome::Ok(Ret::Called(called)),
        Err(CallFailure::Never) => Outcome::Fail("no instance has done it"),
        Err(CallFailure::Perhaps) => Outcome::Info,
    }
}
