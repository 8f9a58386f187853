//! The locks that each client holds or waits for, according to its operations and answers.

use super::super::{LockMode, Message, Name, Op, Peer, Ret};
use crate::kv::{self, Key, LeaseId, Revision};
use crate::{raft, service};
use splitbrain_core::{Cluster, Effect, Input, NodeId, NodeMap, OpId, Outcome, SortedMap, Time};

/// A client holds a lock from the answer that says so. It holds it until it is asked to release it,
/// until a use of the lock is refused or has an unknown outcome, or until its lease expires.
#[derive(Debug, Default)]
pub(super) struct Places {
    clients: NodeMap<ClientPlaces>,
    /// How often a client has begun to wait for a lock.
    pub(super) waits: u64,
}

#[derive(Debug, Default)]
struct ClientPlaces {
    running: Option<(OpId, Purpose)>,
    /// The held locks, by the prefix of their wait queue.
    held: SortedMap<Key, Place>,
}

/// The place of a client in a wait queue.
#[derive(Clone, Copy, Debug)]
pub(super) struct Place {
    /// The mode that the caller has asked for.
    pub(super) mode: LockMode,
    /// `None` until the client has requested a lease.
    pub(super) lease: Option<LeaseId>,
}

/// What an operation does with the lock that has this prefix.
#[derive(Debug)]
enum Purpose {
    Acquire(Key, Place),
    Use(Key),
    Release(Key),
    Other,
}

impl Purpose {
    fn of(op: &Op) -> Purpose {
        let prefix = |kind: &str, name: &Name| Key::from(format!("{kind}/{name}/"));
        let acquire = |prefix, mode| Purpose::Acquire(prefix, Place { mode, lease: None });
        match op {
            Op::Acquire { lock, how, .. } => acquire(prefix("lock", lock), *how),
            Op::Campaign { election, .. } => {
                acquire(prefix("election", election), LockMode::Exclusive)
            }
            Op::Join { group, .. } => acquire(prefix("group", group), LockMode::Member),
            Op::EnterBarrier { barrier, .. } => {
                acquire(prefix("barrier", barrier), LockMode::Member)
            }
            Op::Write { lock, .. } | Op::Read { lock } => Purpose::Use(prefix("lock", lock)),
            Op::Proclaim { election, .. } => Purpose::Use(prefix("election", election)),
            Op::Release { lock } => Purpose::Release(prefix("lock", lock)),
            Op::Resign { election } => Purpose::Release(prefix("election", election)),
            Op::Leave { group } => Purpose::Release(prefix("group", group)),
            Op::LeaveBarrier { barrier, .. } => Purpose::Release(prefix("barrier", barrier)),
            _ => Purpose::Other,
        }
    }
}

impl Place {
    /// Returns when the lease expires, by the clock of its client.
    pub(super) fn assured_until(&self, cluster: Cluster<'_, Peer>, node: NodeId) -> Option<Time> {
        cluster.node(node)?.client()?.service_client().assured_until(self.lease?)
    }
}

impl Places {
    pub(super) fn on_input(&mut self, _: Cluster<'_, Peer>, node: NodeId, input: Input<'_, Peer>) {
        match input {
            Input::Start => {
                self.clients.remove(&node);
            }
            Input::Operation { id, op } => {
                let client = self.clients.or_default(node);
                // A client refuses a second operation.
                if client.running.is_some() {
                    return;
                }
                let purpose = Purpose::of(op);
                if let Purpose::Acquire(prefix, _) | Purpose::Release(prefix) = &purpose {
                    client.held.remove(prefix);
                }
                self.waits += u64::from(matches!(purpose, Purpose::Acquire(..)));
                client.running = Some((id, purpose));
            }
            _ => {}
        }
    }

    pub(super) fn on_effects(
        &mut self,
        cluster: Cluster<'_, Peer>,
        node: NodeId,
        effects: &[Effect<Peer>],
    ) {
        let Some(ClientPlaces { running, held }) = self.clients.get_mut(&node) else { return };
        for effect in effects {
            if let Some(kv::Op::LeaseGrant { lease, .. }) = request_in(effect)
                && let Some((_, Purpose::Acquire(_, place))) = running
            {
                place.lease = *lease;
            }
            let Effect::Complete { id, outcome } = effect else { continue };
            match (running.take_if(|(running, _)| running == id), outcome) {
                (Some((_, Purpose::Acquire(prefix, place))), Outcome::Ok(_)) => {
                    held.insert(prefix, place);
                }
                (
                    Some((_, Purpose::Use(prefix))),
                    Outcome::Ok(Ret::Fenced { .. }) | Outcome::Info,
                ) => {
                    held.remove(&prefix);
                }
                _ => {}
            }
        }
        held.retain(|_, place| place.assured_until(cluster, node) > Some(cluster.clock(node)));
    }

    pub(super) fn held(&self, node: NodeId) -> impl Iterator<Item = (&Key, &Place)> {
        self.clients.get(&node).into_iter().flat_map(|client| &client.held)
    }

    /// Returns the lock that a client waits for.
    pub(super) fn awaited(&self, node: NodeId) -> Option<(&Key, &Place)> {
        match &self.clients.get(&node)?.running {
            Some((_, Purpose::Acquire(prefix, place))) => Some((prefix, place)),
            _ => None,
        }
    }
}

/// Returns the operation that an effect sends to the store.
pub(super) fn request_in(effect: &Effect<Peer>) -> Option<&kv::Op> {
    match service_message_in(effect)? {
        service::Message::Raft(raft::Message::Request(
            raft::Request::Apply { op, .. } | raft::Request::Read { op, .. },
        )) => Some(op),
        _ => None,
    }
}

/// Returns the revision up to which a handler has last acknowledged the events of a watch, and the
/// effects after that.
pub(super) fn last_delivery(effects: &[Effect<Peer>]) -> Option<(Revision, &[Effect<Peer>])> {
    effects.iter().enumerate().rev().find_map(|(nth, effect)| match service_message_in(effect)? {
        service::Message::WatchAck(ack) => Some((ack.through, &effects[nth + 1..])),
        _ => None,
    })
}

fn service_message_in(effect: &Effect<Peer>) -> Option<&service::Message> {
    match effect {
        Effect::Send { message: Message::Service(message), .. } => Some(message),
        _ => None,
    }
}
