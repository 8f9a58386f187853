//! Invariant `fencing`: the resource never accepts a write after an access with a newer token, and
//! never a read after a write with a newer token.

use super::super::{ConfirmedAccess, Name, Peer};
use crate::kv::Revision;
use splitbrain_core::{Cluster, Invariant, NodeId, NodeMap, SortedMap, Violation};

/// After the resource has confirmed an access with a token, it confirms no write with a smaller
/// token. After it has confirmed a write, it also confirms no read with a smaller token. It
/// confirms writes with the same token in their order, and none of them twice (M. Kleppmann, *How
/// to do distributed locking*, 2016). This also holds across crashes of the resource.
#[derive(Debug, Default)]
pub struct Fencing {
    /// Number of confirmed accesses of each resource at the last check.
    counts: NodeMap<u64>,
    /// For each lock of each resource: the greatest token of any access, and the latest write. The
    /// write is stored as its token and its number among the accesses with this token.
    newest: SortedMap<(NodeId, Name), (Revision, (Revision, u64))>,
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

    fn observe(&mut self, cluster: Cluster<'_, Peer>, touched: NodeId) -> Result<(), Violation> {
        let Some(resource) = cluster.node(touched).and_then(Peer::resource) else {
            return Ok(());
        };
        let (count, confirmed) = resource.confirmed();
        if self.counts.insert(touched, count) == Some(count) {
            return Ok(());
        }
        for access in confirmed {
            let checked = self.check(touched, access);
            checked.or_else(|what| self.violated(what))?;
        }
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
