//! The invariants of a primary with replicas.

use super::{Entry, Message, Op, Process, Replication, Write};
use crate::replica::{FreshReads, ReadState, ReadStep, ServesReads};
use splitbrain_core::{Cluster, Effect, Input, Invariant, NodeId, OpId, Outcome, Violation};
use std::collections::{BTreeMap, BTreeSet};

/// Returns all invariants of this protocol.
pub fn all() -> Vec<Box<dyn Invariant<Process>>> {
    vec![
        Box::new(OnePrimaryPerEpoch::default()),
        Box::new(ConfirmedWritesKept::default()),
        Box::new(FreshReads::default()),
    ]
}

impl ServesReads for Process {
    fn read_state(&self) -> Option<ReadState> {
        let server = self.server()?;
        let leads = server.is_primary().then_some(server.log().epoch);
        let is_promised = server.config.settings.replication == Replication::Majority;
        // Servers keep no commit index. `confirmed-writes-kept` checks the log of the newest primary.
        is_promised.then_some(ReadState { leads, ..ReadState::default() })
    }

    fn read_step(message: &Message) -> Option<ReadStep> {
        match message {
            Message::Request { id, op: Op::Get { .. } } => Some(ReadStep::Request(id.0)),
            Message::Answer { id, .. } => Some(ReadStep::Answer(id.0)),
            Message::AskPrimary { id, .. } => Some(ReadStep::Refusal(id.0)),
            _ => None,
        }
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
    /// The writes that clients have started and not ended.
    started: BTreeMap<OpId, Write>,
    /// The sender of the latest message that has arrived.
    sender: NodeId,
    /// The highest epoch that had a primary, and this primary.
    newest: (u64, NodeId),
    /// The writes in the first `entries_read` entries of its log.
    kept: BTreeSet<OpId>,
    entries_read: usize,
    /// The last of these entries. If it is gone, the primary has changed its log.
    last_read: Option<Entry>,
    /// The number of confirmed writes that were found in this log.
    found: usize,
}

impl ConfirmedWritesKept {
    fn forget_log(&mut self) {
        self.kept.clear();
        (self.entries_read, self.last_read, self.found) = (0, None, 0);
    }
}

impl Invariant<Process> for ConfirmedWritesKept {
    fn property(&self) -> &'static str {
        "confirmed-writes-kept"
    }

    fn observe(&mut self, cluster: Cluster<'_, Process>, touched: NodeId) -> Result<(), Violation> {
        match cluster.node(touched) {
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
        let last_read = self.entries_read.checked_sub(1).and_then(|last| entries.get(last));
        if last_read != self.last_read.as_ref() {
            self.forget_log();
        }
        for entry in &entries[self.entries_read..] {
            if let Entry::Write(write) = entry {
                self.kept.insert(write.id);
            }
        }
        if self.entries_read < entries.len() {
            (self.entries_read, self.last_read) = (entries.len(), entries.last().cloned());
        }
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

    fn reads_traffic(&self) -> bool {
        true
    }

    fn on_input(&mut self, _: Cluster<'_, Process>, client: NodeId, input: Input<'_, Process>) {
        match input {
            Input::Operation { id, op: Op::Put { key, value } } => {
                self.started
                    .insert(id, Write { client, id, key: key.clone(), value: value.clone() });
            }
            Input::Message { from, .. } => self.sender = from,
            _ => {}
        }
    }

    fn on_effects(
        &mut self,
        _: Cluster<'_, Process>,
        _: NodeId,
        effects: &[Effect<Process>],
    ) -> Result<(), Violation> {
        for effect in effects {
            if let Effect::Complete { id, outcome } = effect
                && let (Some(write), Outcome::Ok(_)) = (self.started.remove(id), outcome)
            {
                self.confirmed.push((write, self.sender));
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::primary::{self, Ret, Settings};
    use crate::replica::traffic::show;
    use splitbrain_core::{
        Context, Journal, Links, Node as _, Purpose, Seed, Status, SyncId, Time,
    };

    fn first_primary() -> Process {
        let config = &primary::cluster(2, 0, Settings::default())[0];
        let (mut rng, mut sync, mut effects) =
            (Seed(0).stream(Purpose::User(0)), SyncId(0), Vec::new());
        let n1 = NodeId::from_index(0);
        let mut cx = Context::new(n1, Time::ZERO, &mut rng, &mut sync, &mut effects, None);
        Process::start(config, Journal::from_records(Process::format(config)), &mut cx)
    }

    #[test]
    fn a_write_counts_when_it_succeeds_although_no_client_has_recorded_it() {
        let (nodes, id) = ([Some(first_primary()), None], OpId(1));
        let op = &Op::Put { key: "x".into(), value: "1".into() };
        let ends_with = |outcome| {
            let mut invariant = ConfirmedWritesKept::default();
            show(&mut invariant, (&nodes, Time::ZERO), (0, Input::Start), &[])?;
            let (event, end) = ((1, Input::Operation { id, op }), Effect::Complete { id, outcome });
            show(&mut invariant, (&nodes, Time::ZERO), event, &[end])
        };
        assert_eq!(ends_with(Outcome::Info), Ok(()));
        let what = ends_with(Outcome::Ok(Ret::Written)).unwrap_err();
        assert!(what.contains("it lacks the write x = 1"), "{what}");
    }

    #[test]
    fn two_primaries_of_one_epoch_are_a_violation() {
        let ([n1, n2], first) = ([0, 1].map(NodeId::from_index), first_primary());
        let (nodes, links) = ([Some(first.clone()), Some(first)], Links::all_connected(2));
        let cluster = Cluster::new(Time::ZERO, &nodes, &[Status::Up; 2], &links);
        let mut invariant = OnePrimaryPerEpoch::default();
        assert_eq!(invariant.observe(cluster, n1), Ok(()));
        let violation = invariant.observe(cluster, n2).unwrap_err();
        assert_eq!(violation.what, "n1 and n2 are both the primary of epoch 1");
    }
}
