//! Invariant `fencing`: the resource never accepts a write after an access with a newer token, and
//! never a read after a write with a newer token.

use super::super::{AccessReply, ConfirmedAccess, Message, Name, Peer, Verdict};
use crate::kv::Revision;
use splitbrain_core::{
    Cluster, Effect, Input, Invariant, NodeId, NodeMap, SortedMap, SyncId, Violation,
};
use std::collections::VecDeque;

/// After the resource has confirmed an access with a token, it confirms no write with a smaller
/// token. After it has confirmed a write, it also confirms no read with a smaller token. It
/// confirms writes with the same token in their order, and none of them twice (M. Kleppmann, *How
/// to do distributed locking*, 2016). This also holds across crashes of the resource.
///
/// An access is confirmed when a reply that accepts it leaves the resource.
#[derive(Debug, Default)]
pub struct Fencing {
    resources: NodeMap<Replies>,
    /// For each lock of each resource: the greatest token of any access, and the latest write. The
    /// write is stored as its token and its number among the accesses with this token.
    newest: SortedMap<(NodeId, Name), (Revision, (Revision, u64))>,
}

/// The replies of a running resource.
#[derive(Debug, Default)]
struct Replies {
    /// Whether the latest request was a write.
    is_write: bool,
    /// The latest sync that the resource has requested, and the latest durable one.
    requested: Option<SyncId>,
    durable: Option<SyncId>,
    /// The accepted accesses whose replies have not left, with the sync that each waits for.
    waiting: VecDeque<(Option<SyncId>, ConfirmedAccess)>,
}

impl Fencing {
    fn check(&mut self, resource: NodeId, access: &ConfirmedAccess) -> Result<(), String> {
        let ConfirmedAccess { lock, token, nth, is_write } = access;
        let (seen, written) = self.newest.or_default((resource, lock.clone()));
        let newer = if *is_write { *seen } else { written.0 };
        let what = if *is_write { "write" } else { "read" };
        if *token < newer {
            return Err(format!(
                "{resource} confirmed a {what} under {lock} with token {token} after an access with the newer token {newer}"
            ));
        }
        if *is_write && (*token, *nth) <= *written {
            return Err(format!(
                "{resource} confirmed write {nth} under {lock} with token {token} after write {}",
                written.1
            ));
        }
        if *is_write {
            *written = (*token, *nth);
        }
        *seen = (*seen).max(*token);
        Ok(())
    }
}

impl Invariant<Peer> for Fencing {
    fn property(&self) -> &'static str {
        "fencing"
    }

    fn reads_traffic(&self) -> bool {
        true
    }

    fn on_input(&mut self, _: Cluster<'_, Peer>, node: NodeId, input: Input<'_, Peer>) {
        match input {
            Input::Start => {
                self.resources.remove(&node);
            }
            Input::Message { message: Message::Access(access), .. } => {
                self.resources.or_default(node).is_write = access.write.is_some();
            }
            Input::Synced(sync) => {
                if let Some(replies) = self.resources.get_mut(&node) {
                    replies.durable = Some(sync);
                }
            }
            _ => {}
        }
    }

    fn on_effects(
        &mut self,
        _: Cluster<'_, Peer>,
        node: NodeId,
        effects: &[Effect<Peer>],
    ) -> Result<(), Violation> {
        let Some(replies) = self.resources.get_mut(&node) else { return Ok(()) };
        for effect in effects {
            if let Effect::Sync(sync) = effect {
                replies.requested = Some(*sync);
            }
            let (reply, sync) = match effect {
                Effect::Send { message: Message::AccessReply(reply), .. } => {
                    (reply, replies.requested)
                }
                Effect::SendEager { message: Message::AccessReply(reply), .. } => (reply, None),
                _ => continue,
            };
            if let AccessReply { lock, token, nth, verdict: Verdict::Accepted(value) } = reply {
                // The reply to a copy of a write has no value. Like a read, it changes nothing.
                let is_write = replies.is_write && value.is_some();
                let access =
                    ConfirmedAccess { lock: lock.clone(), token: *token, nth: *nth, is_write };
                replies.waiting.push_back((sync, access));
            }
        }
        let left = replies.waiting.iter().take_while(|(sync, _)| *sync <= replies.durable).count();
        for (_, access) in replies.waiting.drain(..left).collect::<Vec<_>>() {
            self.check(node, &access).or_else(|what| self.violated(what))?;
        }
        Ok(())
    }

    fn observe(&mut self, _: Cluster<'_, Peer>, _: NodeId) -> Result<(), Violation> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn confirms(property: &mut Fencing, token: u64, nth: u64, is_write: bool) -> bool {
        let access = ConfirmedAccess { lock: "l1".into(), token: Revision(token), nth, is_write };
        property.check(NodeId::from_index(9), &access).is_ok()
    }

    #[test]
    fn outdated_accesses_are_violations_but_concurrent_readers_are_not() {
        let mut property = Fencing::default();
        assert!(confirms(&mut property, 5, 1, true));
        assert!(confirms(&mut property, 7, 1, true));
        assert!(!confirms(&mut property, 5, 2, true));
        assert!(!confirms(&mut property, 5, 2, false));
        assert!(!confirms(&mut property, 7, 1, true), "the same write twice");
        assert!(confirms(&mut property, 9, 1, false));
        assert!(confirms(&mut property, 8, 1, false), "another reader");
        assert!(!confirms(&mut property, 8, 2, true), "a later reader fences this write");
    }
}
