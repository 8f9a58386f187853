//! Phase 2, synchronization: the followers receive the history of the leader. As soon as a quorum
//! has it, everything in it is committed, and phase 3 begins.

use super::Peer;
use super::message::{Mode, QuorumMessage};
use super::probes::PROBES;
use super::server::{Leading, Phase, Role, Server};
use super::state::{Record, Snapshot, Txn};
use super::zxid::{Epoch, History, Zxid};
use splitbrain_core::{Context, NodeId, probe};
use std::sync::Arc;

impl Server {
    /// Leader: sends a follower what its history lacks (`NEWLEADER`).
    ///
    /// Two histories that contain the same transaction are equal up to this transaction. So the
    /// last common transaction is the last transaction of the leader that is not later than the end
    /// of the follower's history.
    pub(super) fn synchronize(&mut self, id: NodeId, cx: &mut Context<'_, Peer>) {
        let Role::Leading(Leading { followers, .. }) = &self.role else {
            return;
        };
        let Some(position) = followers.get(&id).and_then(|follower| follower.position) else {
            return;
        };
        let (mode, common) = if position.last < self.history.base() {
            probe!(cx, "a follower was synchronized with a snapshot");
            (Mode::Snap(self.snapshot.clone()), self.snapshot.last)
        } else {
            let common = self.history.last_up_to(position.last);
            if common == position.last {
                (Mode::Diff, common)
            } else {
                probe!(cx, "a follower had to remove transactions");
                (Mode::Trunc(common), common)
            }
        };
        let txns = self.history.after(common).map(|(zxid, txn)| (zxid, txn.clone())).collect();
        self.send_to_follower(id, QuorumMessage::Synchronize { mode, txns }, cx);
        self.send_to_follower(id, QuorumMessage::NewLeader(self.current_epoch), cx);
    }

    /// Follower: makes its history equal to that of the leader.
    pub(super) fn on_synchronize(
        &mut self,
        mode: Mode,
        txns: Vec<(Zxid, Arc<Txn>)>,
        cx: &mut Context<'_, Peer>,
    ) {
        bug!(WritesLateAfterTruncation => *self.has_truncated = matches!(mode, Mode::Trunc(_)));
        match mode {
            Mode::Diff => {}
            Mode::Trunc(last) => {
                self.history.truncate(last);
                if !bug!(TruncatesOnlyInMemory) {
                    cx.append(Record::Truncate(last));
                }
            }
            Mode::Snap(snapshot) => self.install(snapshot, cx),
        }
        for (zxid, txn) in txns {
            bug!(SyncsOnlyToDisk => { cx.append(Record::Txn(zxid, txn)); continue });
            bug!(WritesLateAfterTruncation if *self.has_truncated
                => { self.history.push(zxid, txn); continue });
            self.accept(zxid, txn, cx);
        }
    }

    /// Adds a transaction to the history.
    pub(super) fn accept(&mut self, zxid: Zxid, txn: Arc<Txn>, cx: &mut Context<'_, Peer>) {
        cx.append(Record::Txn(zxid, txn.clone()));
        self.history.push(zxid, txn);
    }

    /// Follower: records that it has the complete history of the leader (`NEWLEADER`). The paper
    /// requires that the history and the current epoch are written atomically. Here, the epoch is
    /// written after the history, which is also safe: until the epoch is on the disk, the history
    /// counts as that of an earlier leader.
    pub(super) fn on_new_leader(&mut self, epoch: Epoch, cx: &mut Context<'_, Peer>) {
        bug!(WritesLateAfterTruncation if *self.has_truncated => self.rewrite_journal(cx));
        self.current_epoch = epoch;
        cx.append(Record::CurrentEpoch(epoch));
        if !bug!(AcksHistoryBeforeSync) {
            self.sync(cx);
        }
        self.send_to_leader(QuorumMessage::AckNewLeader(self.history.last()), cx);
        bug!(AcksHistoryBeforeSync => self.sync(cx));
    }

    /// Leader: a server has everything up to this transaction on its disk. Handles `ACK-LD` and
    /// `ACK`.
    pub(super) fn on_ack(&mut self, from: NodeId, last: Zxid, cx: &mut Context<'_, Peer>) {
        let Role::Leading(leading) = &mut self.role else {
            return;
        };
        if from == self.id {
            leading.own_ack = Some(last);
        } else if let Some(follower) = leading.followers.get_mut(&from) {
            follower.ack = Some(last);
        }
        let Some(committed) = leading.committed(self.id, &self.member.servers) else {
            return;
        };
        let begins_broadcast = leading.phase == Phase::Synchronization;
        if begins_broadcast {
            leading.phase = Phase::Broadcast;
            cx.note(format_args!("leads in epoch {}", self.current_epoch));
        }
        self.commit(committed, cx);
        if let Role::Leading(leading) = &mut self.role
            && begins_broadcast
        {
            // Everything is delivered, and nothing is proposed yet.
            leading.sessions.tree = self.tree.clone();
        }
    }

    /// Follower: a quorum has the history of the leader (`COMMIT-LD`). The follower can now serve
    /// clients.
    pub(super) fn on_up_to_date(&mut self, committed: Zxid, cx: &mut Context<'_, Peer>) {
        if let Role::Following(following) = &mut self.role {
            following.is_up_to_date = true;
        }
        self.deliver(committed, cx);
    }

    /// Replaces the state by that of a snapshot.
    fn install(&mut self, snapshot: Arc<Snapshot>, cx: &mut Context<'_, Peer>) {
        self.delivered = snapshot.last;
        self.applied = snapshot.applied;
        self.replica.install(snapshot.machine.clone());
        self.tree = snapshot.tree.clone();
        self.history = History::starting_after(snapshot.last);
        self.snapshot = snapshot;
        self.rewrite_journal(cx);
    }

    /// Takes a snapshot if one is due, and removes old transactions from the history.
    pub(super) fn take_snapshot(&mut self, cx: &mut Context<'_, Peer>) {
        let settings = &self.member.settings;
        let since_last = self.applied.since(self.snapshot.applied) as u64;
        if settings.snapshot_entries == 0 || since_last < settings.snapshot_entries {
            return;
        }
        probe!(cx, "a server took a snapshot");
        self.history.compact(self.delivered, settings.snapshot_keeps);
        self.snapshot = Arc::new(self.state());
        self.rewrite_journal(cx);
    }

    fn rewrite_journal(&mut self, cx: &mut Context<'_, Peer>) {
        let mut records = vec![
            Record::AcceptedEpoch(self.accepted_epoch),
            Record::CurrentEpoch(self.current_epoch),
            Record::Snapshot(self.snapshot.clone()),
        ];
        let after = self.history.after(self.snapshot.last);
        records.extend(after.map(|(zxid, txn)| Record::Txn(zxid, txn.clone())));
        cx.compact(records);
        self.sync(cx);
    }
}
