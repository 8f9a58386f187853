//! The invariants of a primary with replicas.

use super::{Entry, Process, Write};
use crate::replica::{CountsReads, FreshReads, Index, ReadState};
use splitbrain_core::{Cluster, Invariant, NodeId, OpId, Violation};
use std::collections::{BTreeMap, BTreeSet};

/// Returns all invariants of this protocol.
pub fn all() -> Vec<Box<dyn Invariant<Process>>> {
    vec![
        Box::new(OnePrimaryPerEpoch::default()),
        Box::new(ConfirmedWritesKept::default()),
        Box::new(FreshReads::default()),
    ]
}

impl CountsReads for Process {
    fn read_state(&self) -> Option<ReadState> {
        let server = self.server()?;
        let leads = server.is_primary().then_some(server.log().epoch);
        // Servers keep no commit index. `confirmed-writes-kept` checks the log of the newest primary.
        Some(ReadState { reads: server.read_counter, committed: Index::ZERO, leads })
    }
}

/// No two servers are the primary of the same epoch.
#[derive(Clone, Debug, Default)]
pub struct OnePrimaryPerEpoch {
    primaries: BTreeMap<u64, NodeId>,
}

impl Invariant<Process> for OnePrimaryPerEpoch {
    fn property(&self) -> &'static str {
        "one-primary-per-epoch"
    }

    fn observe(&mut self, cluster: Cluster<'_, Process>, touched: NodeId) -> Result<(), Violation> {
        let server = cluster.node(touched).and_then(Process::server);
        let Some(server) = server.filter(|server| server.is_primary()) else { return Ok(()) };
        let epoch = server.log().epoch;
        let first = *self.primaries.entry(epoch).or_insert(touched);
        if first == touched {
            return Ok(());
        }
        self.violated(format!("{first} and {touched} are both the primary of epoch {epoch}"))
    }
}

/// The primary of the highest epoch has every write that was confirmed to a client.
///
/// **This does not hold with asynchronous replication.**
#[derive(Clone, Debug, Default)]
pub struct ConfirmedWritesKept {
    /// The confirmed writes, each with the server that has confirmed it.
    confirmed: Vec<(Write, NodeId)>,
    confirmed_ids: BTreeSet<OpId>,
    /// The highest epoch that had a primary, and this primary.
    newest: (u64, NodeId),
    /// The writes in the first `entries_read` entries of its log.
    kept: BTreeSet<OpId>,
    entries_read: usize,
    /// The number of confirmed writes that were found in this log.
    found: usize,
}

impl ConfirmedWritesKept {
    fn forget_log(&mut self) {
        self.kept.clear();
        (self.entries_read, self.found) = (0, 0);
    }
}

impl Invariant<Process> for ConfirmedWritesKept {
    fn property(&self) -> &'static str {
        "confirmed-writes-kept"
    }

    fn observe(&mut self, cluster: Cluster<'_, Process>, touched: NodeId) -> Result<(), Violation> {
        match cluster.node(touched) {
            Some(Process::Client(client)) => {
                let is_new = |(write, _): &&(Write, NodeId)| self.confirmed_ids.insert(write.id);
                self.confirmed.extend(client.confirmed().filter(is_new).cloned());
            }
            Some(Process::Server(server))
                if server.is_primary() && server.log().epoch > self.newest.0 =>
            {
                self.newest = (server.log().epoch, touched);
                self.forget_log();
            }
            // A crash may shorten the log.
            None if touched == self.newest.1 => self.forget_log(),
            _ => {}
        }
        let (epoch, primary) = self.newest;
        let server = cluster.node(primary).and_then(Process::server);
        let Some(server) = server.filter(|server| server.log().epoch == epoch) else {
            return Ok(());
        };
        let entries = server.log().entries();
        for entry in entries.get(self.entries_read..).unwrap_or_default() {
            if let Entry::Write(write) = entry {
                self.kept.insert(write.id);
            }
        }
        self.entries_read = entries.len();
        let unchecked = self.confirmed[self.found..].iter();
        let mut lost = unchecked.filter(|(write, _)| !self.kept.contains(&write.id));
        let Some((Write { client, key, value, .. }, by)) = lost.next() else {
            self.found = self.confirmed.len();
            return Ok(());
        };
        let more = match lost.count() {
            0 => String::new(),
            count => format!(", and {count} more confirmed writes"),
        };
        self.violated(format!(
            "{primary} is the primary of epoch {epoch}, but it lacks the write {key} = {value}, \
             which {by} has confirmed to {client}{more}"
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::primary::{self, Settings};
    use splitbrain_core::{
        Context, Journal, Links, Node as _, Purpose, Seed, Status, SyncId, Time,
    };

    #[test]
    fn two_primaries_of_one_epoch_are_a_violation() {
        let config = &primary::cluster(2, 0, Settings::default())[0];
        let (mut rng, mut sync, mut effects) =
            (Seed(0).stream(Purpose::User(0)), SyncId(0), Vec::new());
        let [n1, n2] = [0, 1].map(NodeId::from_index);
        let mut cx = Context::new(n1, Time::ZERO, &mut rng, &mut sync, &mut effects, None);
        let first = Process::start(config, Journal::from_records(Process::format(config)), &mut cx);
        let (nodes, links) = ([Some(first.clone()), Some(first)], Links::all_connected(2));
        let cluster = Cluster::new(Time::ZERO, &nodes, &[Status::Up; 2], &links);
        let mut invariant = OnePrimaryPerEpoch::default();
        assert_eq!(invariant.observe(cluster, n1), Ok(()));
        let violation = invariant.observe(cluster, n2).unwrap_err();
        assert_eq!(violation.what, "n1 and n2 are both the primary of epoch 1");
    }
}
