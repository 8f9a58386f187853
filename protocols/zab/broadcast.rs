//! Phase 3, broadcast: a two-phase commit without aborts. The leader proposes transactions, and
//! commits them in the same order as soon as a quorum has them on the disk.

use super::Peer;
use super::message::QuorumMessage;
use super::probes::PROBES;
use super::server::{Phase, Role, Server};
use super::state::Txn;
use super::zxid::Zxid;
use crate::replica::{Answer, Request, reply};
use splitbrain_core::{Context, NodeId, probe};
use std::sync::Arc;

impl Server {
    /// Handles a request of a client of the key-value store.
    pub(super) fn on_request(
        &mut self,
        client: NodeId,
        request: Request,
        cx: &mut Context<'_, Peer>,
    ) {
        if !self.is_leader() {
            reply(client, request.id(), Answer::NotLeader(self.leader()), cx);
            return;
        }
        let settings = &self.member.settings;
        if self.history.after(self.delivered).len() as u64 >= settings.waiting_max {
            probe!(cx, "a leader rejected a request as busy");
            reply(client, request.id(), Answer::Busy, cx);
            return;
        }
        if let Some(command) = self.replica.command(client, request, settings.sessions_max) {
            self.propose(Txn::Store(command), cx);
        }
    }

    /// Leader: proposes a transaction. It does not wait for its own disk, so a follower may write
    /// the transaction earlier than the leader.
    pub(super) fn propose(&mut self, txn: Txn, cx: &mut Context<'_, Peer>) {
        let Role::Leading(leading) = &mut self.role else {
            return;
        };
        let first = Zxid { epoch: self.current_epoch, counter: 0 };
        let zxid = self.history.last().max(first).next();
        if let Txn::Znodes { session, change, .. } = &txn {
            leading.sessions.tree.apply(zxid, *session, change);
        }
        let txn = Arc::new(txn);
        for (id, follower) in leading.followers.iter_mut() {
            if follower.position.is_some() {
                follower.send(*id, QuorumMessage::Propose(zxid, txn.clone()), cx);
            }
        }
        self.accept(zxid, txn, cx);
        self.sync(cx);
    }

    /// Follower: acknowledges the transaction as soon as it is on the disk.
    pub(super) fn on_propose(&mut self, zxid: Zxid, txn: Arc<Txn>, cx: &mut Context<'_, Peer>) {
        self.accept(zxid, txn, cx);
        if !bug!(AcksProposalBeforeSync) {
            self.sync(cx);
        }
        self.send_to_leader(QuorumMessage::Ack(zxid), cx);
        bug!(AcksProposalBeforeSync => self.sync(cx));
    }

    /// Leader: commits everything up to this transaction, because a quorum has it on the disk.
    /// Sends the commit to the followers that have the history of this epoch.
    pub(super) fn commit(&mut self, committed: Zxid, cx: &mut Context<'_, Peer>) {
        let is_new = committed > self.delivered;
        self.deliver(committed, cx);
        let Role::Leading(leading) = &mut self.role else {
            return;
        };
        for (id, follower) in leading.followers.iter_mut() {
            if follower.ack.is_some() && !follower.is_up_to_date {
                follower.is_up_to_date = true;
                follower.send(*id, QuorumMessage::UpToDate(self.delivered), cx);
            } else if follower.is_up_to_date && is_new {
                follower.send(*id, QuorumMessage::Commit(committed), cx);
            }
        }
    }

    /// Delivers the committed transactions up to this one, in order.
    pub(super) fn deliver(&mut self, committed: Zxid, cx: &mut Context<'_, Peer>) {
        let txns = self.history.after(self.delivered).take_while(|(zxid, _)| *zxid <= committed);
        let txns: Vec<(Zxid, Arc<Txn>)> = txns.map(|(zxid, txn)| (zxid, txn.clone())).collect();
        for (zxid, txn) in txns {
            self.delivered = zxid;
            self.applied = self.applied.next();
            match &*txn {
                Txn::Store(command) => self.replica.apply(self.applied, command, cx),
                Txn::Znodes { session, number, change } => {
                    self.deliver_change(zxid, *session, *number, change, cx);
                }
            }
        }
        self.take_snapshot(cx);
    }

    /// Whether this server is the leader, and has completed phase 2.
    pub fn is_leader(&self) -> bool {
        matches!(&self.role, Role::Leading(leading) if leading.phase == Phase::Broadcast)
    }
}
