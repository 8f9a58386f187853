//! The calls of each client and proxy, according to its inputs and effects.
//!
//! A message does not say to which call it belongs, and the end of a wait causes no message. So
//! this record gives bounds where it cannot be exact.

use super::super::{Call, Message, Op, Peer, Settings, Timer, id_of};
use crate::discovery::Label;
use splitbrain_core::{Cluster, Effect, Input, NodeId, NodeMap, OpId, Time};
use std::time::Duration;

#[derive(Debug)]
pub(in crate::registry) struct Calls {
    timeout: Duration,
    deadline: Duration,
    callers: NodeMap<Caller>,
}

/// One incarnation of a client or proxy. All times are those of its clock.
#[derive(Debug, Default)]
pub(in crate::registry) struct Caller {
    pub(super) started_at: Time,
    /// The number of all calls, and of all their attempts.
    pub(super) begun: u64,
    pub(super) sent: u64,
    /// The calls that are not answered, oldest first.
    pending: Vec<PendingCall>,
    /// The attempts that the caller may still wait for.
    attempts: Vec<Attempt>,
    /// When the timer of the calls expires.
    pub(super) timer_at: Option<Time>,
    pub(super) cause: Cause,
}

/// The input of the latest handler call.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Cause {
    /// The timer of the calls has expired.
    Timer,
    /// An instance has refused an attempt.
    Refusal,
    #[default]
    Other,
}

/// Who waits for an answer: an operation of this node, or the request of another one with a nonce.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Origin {
    Op(OpId),
    Node(NodeId, u64),
}

#[derive(Debug)]
struct PendingCall {
    origin: Origin,
    service: Label,
    key: String,
    /// The deadline is between these times. They differ for the copy of a duplicated request,
    /// because the answers to both calls look the same.
    earliest: Time,
    latest: Time,
    /// Instances that it has certainly tried.
    tried: Vec<String>,
}

#[derive(Debug)]
struct Attempt {
    nonce: u64,
    instance: String,
    /// The caller stops waiting between these times.
    earliest: Time,
    latest: Time,
}

/// Returns the attempts that a handler has sent, each with its receiver.
pub(in crate::registry) fn attempts_in(
    effects: &[Effect<Peer>],
) -> impl Iterator<Item = (NodeId, &Call)> {
    effects.iter().filter_map(|effect| match effect {
        Effect::Send { to, message: Message::Call(call) } => Some((*to, call)),
        _ => None,
    })
}

/// Returns the origin of the call that an effect may answer.
pub(super) fn answered_by(effect: &Effect<Peer>) -> Option<Origin> {
    match effect {
        Effect::Complete { id, .. } => Some(Origin::Op(*id)),
        Effect::Send { to, message: Message::Relayed(reply) } => {
            Some(Origin::Node(*to, reply.nonce))
        }
        _ => None,
    }
}

impl Calls {
    pub(in crate::registry) fn new(settings: &Settings) -> Calls {
        Calls {
            timeout: Duration::from_millis(settings.call_timeout_ms),
            deadline: Duration::from_millis(settings.call_deadline_ms),
            callers: NodeMap::new(),
        }
    }

    #[cfg_attr(not(feature = "harness"), expect(dead_code, reason = "the adapter checks picks"))]
    pub(in crate::registry) fn of(&self, node: NodeId) -> Option<&Caller> {
        self.callers.get(&node)
    }

    pub(in crate::registry) fn on_input(
        &mut self,
        cluster: Cluster<'_, Peer>,
        node: NodeId,
        input: Input<'_, Peer>,
    ) {
        if let Input::Start = input {
            self.callers.remove(&node);
        }
        let Some(caller) = self.callers.get_mut(&node) else { return };
        let deadline = || cluster.clock(node) + self.deadline;
        caller.cause = Cause::Other;
        match input {
            Input::Operation { id, op: Op::Call { service, key, by_proxy: false } } => {
                caller.begin(Origin::Op(id), service, key, deadline());
            }
            Input::Message { from, message: Message::Relay(Call { nonce, service, key }) } => {
                caller.begin(Origin::Node(from, *nonce), service, key, deadline());
            }
            Input::Message { message: Message::Answer(answer), .. } => {
                caller.attempts.retain(|attempt| attempt.nonce != answer.nonce);
                if !answer.done {
                    caller.cause = Cause::Refusal;
                }
            }
            Input::Timer(Timer::Calls) => (caller.cause, caller.timer_at) = (Cause::Timer, None),
            _ => {}
        }
    }

    /// Returns the record of the node and the time of its clock, if it is a client or proxy.
    pub(in crate::registry) fn on_effects(
        &mut self,
        cluster: Cluster<'_, Peer>,
        node: NodeId,
        effects: &[Effect<Peer>],
    ) -> Option<(&Caller, Time)> {
        cluster.node(node)?.engine()?;
        let now = cluster.clock(node);
        let caller =
            self.callers.or_insert_with(node, || Caller { started_at: now, ..Caller::default() });
        if caller.cause == Cause::Timer {
            caller.attempts.retain(|attempt| now < attempt.latest);
        }
        for effect in effects {
            match effect {
                Effect::Send { to, message: Message::Call(call) } => {
                    caller.send(*to, call, now + self.timeout);
                }
                Effect::SetTimer { timer: Timer::Calls, after } => {
                    caller.timer_at = Some(now + *after);
                }
                Effect::CancelTimer(Timer::Calls) => caller.timer_at = None,
                _ => {
                    if let Some(origin) = answered_by(effect)
                        && let Some(nth) = caller.pending.iter().position(|it| it.origin == origin)
                    {
                        caller.pending.remove(nth);
                    }
                }
            }
        }
        Some((caller, now))
    }
}

impl Caller {
    fn begin(&mut self, origin: Origin, service: &Label, key: &str, latest: Time) {
        let original = self.pending.iter().find(|call| call.origin == origin);
        let earliest = original.map_or(latest, |call| call.earliest);
        let (service, key) = (service.clone(), key.to_owned());
        self.pending.push(PendingCall {
            origin,
            service,
            key,
            earliest,
            latest,
            tried: Vec::new(),
        });
        self.begun += 1;
    }

    fn send(&mut self, to: NodeId, Call { nonce, service, key }: &Call, latest: Time) {
        let instance = id_of(service, to);
        let calls = self.pending.iter().filter(|call| call.is_for(service, key));
        let earliest = calls.map(|call| call.earliest).fold(latest, Time::min);
        if let Some(nth) = self.only_call(service, key) {
            self.pending[nth].tried.push(instance.clone());
        }
        self.attempts.push(Attempt { nonce: *nonce, instance, earliest, latest });
        self.sent += 1;
    }

    /// Returns the position of the pending call for this key, unless there are several.
    fn only_call(&self, service: &Label, key: &str) -> Option<usize> {
        let is_for_key = |call: &PendingCall| call.is_for(service, key);
        let first = self.pending.iter().position(is_for_key);
        first.filter(|_| first == self.pending.iter().rposition(is_for_key))
    }

    /// Returns instances that the pending call for this key has certainly tried.
    #[cfg_attr(not(feature = "harness"), expect(dead_code, reason = "the adapter checks picks"))]
    pub(in crate::registry) fn tried(&self, service: &Label, key: &str) -> &[String] {
        self.only_call(service, key).map_or(&[], |nth| &self.pending[nth].tried)
    }

    pub(super) fn pending(&self) -> u64 {
        self.pending.len() as u64
    }

    /// Returns a time by which one of the pending calls must have ended.
    pub(super) fn next_deadline(&self) -> Option<Time> {
        self.pending.first().map(|call| call.latest)
    }

    /// Returns whether the caller certainly waits for the answer to this attempt.
    pub(super) fn awaits(&self, nonce: u64, now: Time) -> bool {
        self.attempts.iter().any(|attempt| attempt.nonce == nonce && now < attempt.earliest)
    }

    /// Returns for how many answers of an instance the caller waits: at least and at most.
    #[cfg_attr(not(feature = "harness"), expect(dead_code, reason = "the adapter checks picks"))]
    pub(in crate::registry) fn outstanding(&self, instance: &Label, now: Time) -> (u64, u64) {
        let attempts = self.attempts.iter().filter(|it| it.instance == instance.as_str());
        attempts.fold((0, 0), |(min, max), it| (min + u64::from(now < it.earliest), max + 1))
    }
}

impl PendingCall {
    fn is_for(&self, service: &Label, key: &str) -> bool {
        self.service == *service && self.key == key
    }
}
