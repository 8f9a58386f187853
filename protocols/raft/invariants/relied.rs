//! The entries on the disks of crashed servers that other servers have counted.

use super::observations::{Holds, LogHistory};
use super::{Peer, PerNode, server};
use crate::raft::{Index, Term};
use splitbrain_core::{Cluster, NodeId};

/// The latest entry that each server must still have after a restart, because another server relies
/// on it.
#[derive(Clone, Debug, Default)]
pub(super) struct ReliedEntries(PerNode<Option<(Index, Term)>>);

impl ReliedEntries {
    /// Records that another server relies on this entry on the disk of server `id`.
    pub(super) fn rely(&mut self, id: NodeId, entry: (Index, Term)) {
        let relied = self.0.get_mut(id);
        *relied = (*relied).max(Some(entry));
    }

    /// Whether the server has the entry, as far as is known. If that is uncertain because the
    /// server is down, it is checked after the restart.
    pub(super) fn holds(
        &mut self,
        (history, cluster): (&LogHistory, &Cluster<'_, Peer>),
        id: NodeId,
        entry: (Index, Term),
    ) -> bool {
        let holds = history.holds(cluster, id, entry);
        if holds == Holds::Maybe {
            self.rely(id, entry);
        }
        holds != Holds::No
    }

    /// Checks a server that has just restarted. Returns a description of the entry that it should
    /// have but does not.
    pub(super) fn missing(
        &mut self,
        (history, cluster): (&LogHistory, &Cluster<'_, Peer>),
        id: NodeId,
    ) -> Option<String> {
        server(cluster, id)?;
        let (index, term) = self.0.get_mut(id).take()?;
        (history.holds(cluster, id, (index, term)) == Holds::No).then(|| {
            format!(
                "{id} restarted without the entry of term {term} at index {index}, although \
                 another server had counted on it"
            )
        })
    }
}
