//! A server between failovers: the primary answers clients and sends its log to the replicas.

use super::{Config, Entry, Log, Message, Op, PROBES, Process, Record, Replication, Ret};
use super::{Timer, Write};
use splitbrain_core::{Context, Damage, Journal, NodeId, OpId, SortedMap, Time, probe};
use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

/// The maximum number of entries in one message.
const ENTRIES_MAX: usize = 256;

pub(super) type Cx<'a> = Context<'a, Process>;

/// The primary or a replica.
#[derive(Clone, Debug)]
pub struct Server {
    pub(super) config: Config,
    pub(super) log: Log,
    /// The server accepts nothing from primaries of earlier epochs. At least the epoch of its log.
    pub(super) voted: u64,
    pub(super) role: Role,
    /// The time of the last message of its primary, or of its own start.
    pub(super) heard_at: Time,
}

#[derive(Clone, Debug)]
pub(super) enum Role {
    Primary(Primary),
    Replica,
    /// A replica that asks the others whether they have lost the primary too.
    Asking {
        agreeing: BTreeSet<NodeId>,
        voted_max: u64,
    },
    /// A replica that collects votes for the epoch `voted`, and the most advanced log of the voters.
    Candidate {
        voters: BTreeSet<NodeId>,
        best: Arc<Log>,
    },
}

#[derive(Clone, Debug, Default)]
pub(super) struct Primary {
    /// The number of entries that each replica has stored in this epoch.
    stored: SortedMap<NodeId, usize>,
    waiting: VecDeque<WaitingAnswer>,
}

/// An answer that may leave when enough servers have this many entries.
#[derive(Clone, Debug)]
struct WaitingAnswer {
    entries: usize,
    client: NodeId,
    id: OpId,
    ret: Ret,
}

impl Server {
    /// The log.
    pub fn log(&self) -> &Log {
        &self.log
    }

    /// Whether the server believes that it is the primary.
    pub fn is_primary(&self) -> bool {
        matches!(self.role, Role::Primary(_))
    }

    pub(super) fn start(config: &Config, journal: Journal<Record>, cx: &mut Cx<'_>) -> Server {
        // `Process::format` writes a record, so only a wiped disk is empty. A server that has
        // forgotten its votes or its entries must not be part of a majority.
        let mut damage = journal.is_empty().then(|| "its disk was wiped".to_owned());
        let (mut log, mut voted) = (Log::first(config.servers[0]), 0);
        for (position, record) in journal.into_iter().enumerate() {
            match record {
                Ok(Record::Voted(epoch)) => voted = epoch,
                Ok(Record::Log(whole)) => log = Log::clone(&whole),
                Ok(Record::Entry(entry)) => log.push(entry),
                // No message has depended on this record.
                Err(Damage::Torn) => {}
                Err(Damage::Corrupt) => {
                    damage = Some(format!("record {position} on its disk is corrupt"));
                }
            }
        }
        let voted = voted.max(log.epoch);
        let mut server =
            Server { config: config.clone(), log, voted, role: Role::Replica, heard_at: cx.now() };
        if let Some(damage) = damage {
            cx.halt(damage);
        } else if server.log.primary == cx.id() && server.log.epoch == voted {
            // Messages wait for syncs, so no replica has an entry that the crash has lost.
            server.become_primary(cx);
        } else {
            server.become_replica(cx);
        }
        server
    }

    pub(super) fn become_primary(&mut self, cx: &mut Cx<'_>) {
        cx.note(format_args!("is the primary of epoch {}", self.log.epoch));
        self.role = Role::Primary(Primary::default());
        cx.cancel_timer(Timer::Failover);
        self.on_heartbeat(cx);
    }

    pub(super) fn on_message(&mut self, from: NodeId, message: Message, cx: &mut Cx<'_>) {
        match message {
            Message::Request { id, op } => self.on_request(from, id, op, cx),
            Message::Replicate { epoch, from: position, entries } => {
                self.on_entries(from, epoch, position, entries, cx);
            }
            Message::Stored { epoch, entries } => self.on_stored(from, epoch, entries, cx),
            Message::NeedCopy if self.is_primary() => {
                cx.send(from, Message::Copy(Arc::new(self.log.clone())));
            }
            Message::Copy(log) => self.on_copy(log, cx),
            Message::Outdated { epoch } if epoch > self.voted => self.enter_epoch(epoch, cx),
            Message::IsPrimaryGone => self.on_question(from, cx),
            Message::PrimaryIsGone { voted } => self.on_agreement(from, voted, cx),
            Message::PromoteMe { epoch } => self.on_candidate(from, epoch, cx),
            Message::Vote { epoch, log } => self.on_vote(from, epoch, log, cx),
            Message::NeedCopy
            | Message::Outdated { .. }
            | Message::Answer { .. }
            | Message::AskPrimary { .. } => {}
        }
    }

    fn on_request(&mut self, client: NodeId, id: OpId, op: Op, cx: &mut Cx<'_>) {
        if !self.is_primary() {
            cx.send(client, Message::AskPrimary { id, primary: self.log.primary });
            return;
        }
        let ret = match op {
            Op::Get { key } => {
                let needs_proof = self.config.settings.replication == Replication::Majority;
                if needs_proof && !bug!(ReadsWithoutMajority) {
                    self.append(Entry::Read, cx);
                }
                Ret::Value(self.log.value(&key))
            }
            Op::Put { key, value } => {
                match self.log.last_write_of(client) {
                    // The client has given up this write.
                    Some(last) if id < last => return,
                    Some(last) if id == last => probe!(cx, "a primary recognised a repeated write"),
                    _ => self.append(Entry::Write(Write { client, id, key, value }), cx),
                }
                Ret::Written
            }
        };
        if let Role::Primary(primary) = &mut self.role {
            primary.waiting.push_back(WaitingAnswer { entries: self.log.len(), client, id, ret });
        }
        self.answer_clients(cx);
    }

    fn append(&mut self, entry: Entry, cx: &mut Cx<'_>) {
        let (epoch, from) = (self.log.epoch, self.log.len());
        cx.append(Record::Entry(entry.clone()));
        cx.sync();
        for replica in self.config.others(cx.id()) {
            cx.send(replica, Message::Replicate { epoch, from, entries: vec![entry.clone()] });
        }
        self.log.push(entry);
    }

    /// Answers the operations that enough replicas have stored. Each answer also waits for the
    /// local sync.
    fn answer_clients(&mut self, cx: &mut Cx<'_>) {
        let Role::Primary(Primary { stored, waiting }) = &mut self.role else { return };
        let replicas = match self.config.settings.replication {
            Replication::Async => 0,
            Replication::Majority => self.config.majority() - 1,
        };
        let is_ready = |answer: &mut WaitingAnswer| {
            stored.values().filter(|entries| **entries >= answer.entries).count() >= replicas
        };
        while let Some(WaitingAnswer { client, id, ret, .. }) = waiting.pop_front_if(is_ready) {
            cx.send(client, Message::Answer { id, ret });
        }
    }

    /// Sends each replica the entries that it has not confirmed.
    pub(super) fn on_heartbeat(&mut self, cx: &mut Cx<'_>) {
        let Role::Primary(primary) = &self.role else { return };
        for replica in self.config.others(cx.id()) {
            let from = primary.stored.get(&replica).copied().unwrap_or(self.log.len());
            let entries = self.log.entries().iter().skip(from).take(ENTRIES_MAX).cloned().collect();
            cx.send(replica, Message::Replicate { epoch: self.log.epoch, from, entries });
        }
        cx.set_timer(Timer::Heartbeat, Duration::from_millis(self.config.settings.heartbeat_ms));
    }

    fn on_stored(&mut self, replica: NodeId, epoch: u64, entries: usize, cx: &mut Cx<'_>) {
        if let Role::Primary(primary) = &mut self.role
            && epoch == self.log.epoch
        {
            let stored = primary.stored.or_default(replica);
            *stored = entries.max(*stored);
            self.answer_clients(cx);
        }
    }

    /// Follows the primary of this epoch, unless this server has voted in a later one.
    fn follow(&mut self, primary: NodeId, epoch: u64, cx: &mut Cx<'_>) -> bool {
        let is_outdated = epoch < self.voted;
        bug!(FollowsAfterVote => let is_outdated = epoch < self.log.epoch);
        if is_outdated {
            cx.send(primary, Message::Outdated { epoch: self.voted });
            return false;
        }
        if epoch > self.voted {
            self.enter_epoch(epoch, cx);
        }
        self.heard_at = cx.now();
        self.become_replica(cx);
        true
    }

    fn on_entries(
        &mut self,
        primary: NodeId,
        epoch: u64,
        from: usize,
        entries: Vec<Entry>,
        cx: &mut Cx<'_>,
    ) {
        if !self.follow(primary, epoch, cx) {
            return;
        }
        if epoch > self.log.epoch {
            cx.send(primary, Message::NeedCopy);
            return;
        }
        // After a gap, the next heartbeat repeats the missing entries.
        if let Some(known) = self.log.len().checked_sub(from).filter(|known| *known < entries.len())
        {
            for entry in entries.into_iter().skip(known) {
                cx.append(Record::Entry(entry.clone()));
                self.log.push(entry);
            }
            cx.sync();
        }
        cx.send(primary, Message::Stored { epoch, entries: self.log.len() });
    }

    fn on_copy(&mut self, log: Arc<Log>, cx: &mut Cx<'_>) {
        let (primary, epoch) = (log.primary, log.epoch);
        if epoch > self.log.epoch && self.follow(primary, epoch, cx) {
            self.replace_log(log, cx);
            cx.send(primary, Message::Stored { epoch, entries: self.log.len() });
        }
    }

    pub(super) fn replace_log(&mut self, log: Arc<Log>, cx: &mut Cx<'_>) {
        let discarded = self.log.writes_missing_in(&log);
        if discarded > 0 {
            probe!(cx, "a server discarded writes that the new primary lacks");
            cx.note(format_args!("discards writes that {} lacks: {discarded}", log.primary));
        }
        self.log = Log::clone(&log);
        cx.append(Record::Log(log));
        cx.sync();
    }
}
