//! Invariant `herd-free`: a release wakes at most one waiter for an exclusive lock.

use super::super::{LockMode, Peer};
use super::places::{Places, last_delivery, request_in};
use crate::kv;
use crate::service::invariants::keeps_record;
use splitbrain_core::{Cluster, Effect, Invariant, NodeId, Violation};

/// In total, waiters for exclusive locks wake up at most as often as clients have joined a wait
/// queue. Each key in a queue is deleted once, and at most one waiter for an exclusive lock watches
/// it: the client directly behind it (ZooKeeper: *Recipes*, "herd effect").
///
/// A waiter wakes up when it reads the queue after an answer of its watch.
#[derive(Debug, Default)]
pub struct HerdFree {
    places: Places,
    /// How often a waiter was woken, in all clients and incarnations.
    woken: u64,
}

impl Invariant<Peer> for HerdFree {
    fn property(&self) -> &'static str {
        "herd-free"
    }

    keeps_record!(inputs: places);

    fn on_effects(
        &mut self,
        cluster: Cluster<'_, Peer>,
        node: NodeId,
        effects: &[Effect<Peer>],
    ) -> Result<(), Violation> {
        self.places.on_effects(cluster, node, effects);
        let is_read = |effect| matches!(request_in(effect), Some(kv::Op::Range(_)));
        if self.places.awaited(node).is_some_and(|(_, place)| place.mode == LockMode::Exclusive)
            && last_delivery(effects).is_some_and(|(_, later)| later.iter().any(is_read))
        {
            self.woken += 1;
        }
        if self.woken <= self.places.waits {
            return Ok(());
        }
        self.violated(format!(
            "waiters were woken {} times, but only {} keys were ever queued",
            self.woken, self.places.waits
        ))
    }

    fn observe(&mut self, _: Cluster<'_, Peer>, _: NodeId) -> Result<(), Violation> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::super::{Message, Op};
    use super::*;
    use crate::kv::{KeyRange, Range, Revision};
    use crate::{raft, service};
    use splitbrain_core::{Input, Links, OpId, Status, Time};

    #[test]
    fn too_many_wakeups_are_found_across_incarnations() {
        let (node, links) = (NodeId::from_index(0), Links::all_connected(1));
        let cluster = Cluster::new(Time::ZERO, &[None], &[Status::Up], &links);
        let send = |message| Effect::Send { to: node, message: Message::Service(message) };
        let ack = service::WatchAck { watch: 1, through: Revision(5) };
        let op = kv::Op::Range(Range::of(KeyRange::all()).into());
        let read = raft::Message::Request(raft::Request::Read { nonce: 1, op });
        let wakeup = [service::Message::WatchAck(ack), service::Message::Raft(read)].map(send);
        let op = &Op::Acquire { lock: "l1".into(), how: LockMode::Exclusive, wait_ms: 9 };
        let mut property = HerdFree::default();
        for id in [0, 1].map(OpId) {
            property.on_input(cluster, node, Input::Start);
            property.on_input(cluster, node, Input::Operation { id, op });
            assert_eq!(property.on_effects(cluster, node, &wakeup), Ok(()));
        }
        assert_eq!(property.on_effects(cluster, node, &wakeup[..1]), Ok(()), "it sleeps on");
        assert_eq!(property.on_effects(cluster, node, &wakeup[1..]), Ok(()), "a repeated read");
        assert_eq!(
            property.on_effects(cluster, node, &wakeup).unwrap_err().what,
            "waiters were woken 3 times, but only 2 keys were ever queued"
        );
    }
}
