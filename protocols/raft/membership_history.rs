//! The memberships that a server knows from its log and its snapshot (dissertation §4.1).

use super::log::Entry;
use crate::quorum::Quorum;
use crate::replica::{Command, Index, Membership};
use std::sync::Arc;

/// The memberships in a server's log, and the membership at the log's base, which is the last
/// compacted index.
///
/// A server uses the latest membership in its log, committed or not (dissertation §4.1). If the
/// entry with this membership is removed from the log, the previous membership is in force again.
#[derive(Clone, Debug)]
pub(super) struct MembershipHistory {
    /// The membership at the log's base.
    base: Arc<Membership>,
    /// The index of the entry that introduced `base`. If `base` came with a snapshot: the last
    /// index of the snapshot.
    base_index: Index,
    /// The memberships after the base, by ascending index.
    changes: Vec<(Index, Arc<Membership>)>,
}

impl MembershipHistory {
    /// The memberships of a log with the membership `base` at `base_index`, and `entries` after it.
    pub(super) fn new(
        base: Arc<Membership>,
        base_index: Index,
        entries: &[Entry],
    ) -> MembershipHistory {
        let mut memberships = MembershipHistory { base, base_index, changes: Vec::new() };
        memberships.on_splice(base_index.next(), entries);
        memberships
    }

    /// The membership in force.
    #[inline]
    pub(super) fn latest(&self) -> &Arc<Membership> {
        self.changes.last().map_or(&self.base, |(_, membership)| membership)
    }

    /// The voters that this server needs for a decision.
    #[inline]
    pub(super) fn quorum(&self) -> Quorum<'_> {
        self.latest().quorum()
    }

    /// The index of the entry that introduced the membership in force. If it came with a snapshot:
    /// the last index of the snapshot.
    #[inline]
    pub(super) fn latest_index(&self) -> Index {
        self.changes.last().map_or(self.base_index, |(index, _)| *index)
    }

    /// The membership that was in force at `index`, which must not be before the base.
    pub(super) fn at(&self, index: Index) -> &Arc<Membership> {
        let mut newest_first = self.changes.iter().rev();
        let change = newest_first.find(|(changed_at, _)| *changed_at <= index);
        change.map_or(&self.base, |(_, membership)| membership)
    }

    /// Updates the memberships after the log has replaced everything from `first` on with
    /// `entries`.
    #[inline]
    pub(super) fn on_splice(&mut self, first: Index, entries: &[Entry]) {
        while !bug!(KeepsRemovedMembers)
            && self.changes.pop_if(|(index, _)| *index >= first).is_some()
        {}
        let mut index = first;
        for entry in entries {
            if let Command::Members(membership) = &*entry.command {
                self.changes.push((index, membership.clone()));
            }
            index = index.next();
        }
    }

    /// Updates the memberships after the log was compacted up to this index.
    pub(super) fn on_compaction(&mut self, up_to: Index) {
        let kept = self.changes.partition_point(|(index, _)| *index <= up_to);
        if let Some((index, membership)) = self.changes.drain(..kept).next_back() {
            self.base = membership;
            self.base_index = index;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::term::Term;
    use super::*;
    use splitbrain_core::NodeId;

    fn members(voters: &[usize]) -> Membership {
        Membership::new(voters.iter().map(|&id| NodeId::from_index(id)), [])
    }

    fn entry(membership: &Membership) -> Entry {
        Entry::new(Term(1), Command::Members(Arc::new(membership.clone())))
    }

    fn noop() -> Entry {
        Entry::new(Term(1), Command::Noop)
    }

    #[test]
    fn removing_an_entry_restores_the_previous_membership() {
        let base = Arc::new(members(&[0]));
        let (second, third) = (members(&[0, 1]), members(&[1]));
        let log = [noop(), entry(&second), noop(), entry(&third)];
        let mut memberships = MembershipHistory::new(base.clone(), Index(10), &log);
        assert_eq!(**memberships.latest(), third);
        assert_eq!(memberships.latest_index(), Index(14));
        assert_eq!(**memberships.at(Index(13)), second);
        assert_eq!(*memberships.at(Index(11)), base);
        memberships.on_splice(Index(14), &[noop()]);
        assert_eq!(**memberships.latest(), second);
        let mut compacted = memberships.clone();
        compacted.on_compaction(Index(13));
        assert_eq!(**compacted.latest(), second);
        assert_eq!(compacted.latest_index(), Index(12));
        memberships.on_splice(Index(11), &[]);
        assert_eq!(*memberships.latest(), base);
    }
}
