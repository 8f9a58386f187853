//! The orders that instances have confirmed, according to their inputs and effects.

use super::super::{Message, Op, Order, OrderRequest, Peer, Ret};
use super::calls::Origin;
use crate::kv::{Key, Revision};
use splitbrain_core::{Cluster, Effect, Input, NodeId, Outcome, SortedMap, Time};
use std::time::Duration;

/// The orders of one kind. An order binds an instance from its confirmation until its time is over,
/// or until the instance stops.
#[derive(Debug, Default)]
pub(super) struct Orders {
    /// The greatest revision that any server has reached.
    latest: Revision,
    instances: SortedMap<NodeId, Ordered>,
}

#[derive(Debug, Default)]
struct Ordered {
    /// When the order ends, by the clock of the instance. A further order replaces this time.
    until: Time,
    origins: Vec<Origin>,
    /// The latest revision at the time of the first confirmation.
    confirmed_at: Option<Revision>,
}

impl Orders {
    pub(super) fn on_input(
        &mut self,
        kind: Order,
        cluster: Cluster<'_, Peer>,
        node: NodeId,
        input: Input<'_, Peer>,
    ) {
        let (origin, order, lasting) = match input {
            Input::Start => {
                self.instances.remove(&node);
                return;
            }
            Input::Message { from, message: Message::Order(request) } => {
                let OrderRequest { nonce, order, lasting } = *request;
                (Origin::Node(from, nonce), order, lasting)
            }
            Input::Operation { id, op: Op::Order { instance, order, lasting_ms } }
                if *instance == node =>
            {
                (Origin::Op(id), *order, Duration::from_millis(*lasting_ms))
            }
            _ => return,
        };
        if order == kind {
            let (ordered, now) = (self.instances.or_default(node), cluster.clock(node));
            if ordered.until <= now {
                *ordered = Ordered::default();
            }
            ordered.until = now + lasting;
            ordered.origins.push(origin);
        }
    }

    pub(super) fn on_effects(
        &mut self,
        cluster: Cluster<'_, Peer>,
        node: NodeId,
        effects: &[Effect<Peer>],
    ) {
        if let Some(Peer::Server(server)) = cluster.node(node) {
            self.latest = self.latest.max(server.store().revision());
        } else if let Some(ordered) = self.instances.get_mut(&node) {
            let mut confirmed = effects.iter().filter_map(|effect| match effect {
                Effect::Complete { id, outcome: Outcome::Ok(Ret::Obeyed) } => Some(Origin::Op(*id)),
                Effect::Send { to, message: Message::Obeyed(nonce) } => {
                    Some(Origin::Node(*to, *nonce))
                }
                _ => None,
            });
            if confirmed.any(|origin| ordered.origins.contains(&origin)) {
                ordered.confirmed_at.get_or_insert(self.latest);
            }
            if ordered.until <= cluster.clock(node) {
                self.instances.remove(&node);
            }
        }
    }

    /// Returns each instance that an order binds, with the key of its entry and the revision from
    /// which the order is in effect.
    pub(super) fn in_effect<'a>(
        &'a self,
        cluster: Cluster<'a, Peer>,
    ) -> impl Iterator<Item = (NodeId, &'a Key, Revision)> {
        self.instances.iter().filter_map(move |(&node, ordered)| {
            let since = ordered.confirmed_at.filter(|_| cluster.clock(node) < ordered.until)?;
            Some((node, cluster.node(node)?.instance()?.key(), since))
        })
    }
}
