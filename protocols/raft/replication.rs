//! Log replication on the leader (§5.3): the commitment rule (§5.4.2) and pipelining (dissertation
//! §10.2.1, §10.2.2).

use super::leader::Follower;
use super::log::{Entry, Log};
use super::message::{AppendEntries, AppendEntriesReply, Appended, InstallSnapshot, Message};
use super::probes::PROBES;
use super::progress::{Batch, Heartbeat};
use super::server::{Server, State};
use super::snapshot_transfer::Chunk;
use super::term::Term;
use super::{Peer, Timer};
use crate::replica::{Answer, Command, Index};
use splitbrain_core::{Context, NodeId, probe};
use std::time::Duration;

/// The leader's state in `AppendEntries` and `InstallSnapshot`. Only `AppendEntries` contains
/// `commit_index`.
#[derive(Clone, Copy)]
struct LeaderHeader {
    term: Term,
    round: u64,
    commit_index: Index,
}

impl Server {
    /// Appends an entry to the log and sends it to the followers. They receive it while this server
    /// is still writing it to its own disk (dissertation §10.2.1). The leader counts its own copy
    /// only after this copy is durable. While the disk is busy, entries wait and are then written
    /// together.
    pub(super) fn propose(&mut self, command: Command, cx: &mut Context<'_, Peer>) {
        let index = self.log.last_index().next();
        let term = self.term();
        let is_membership = matches!(command, Command::Members(_));
        self.write_entries(index, [Entry::new(term, command)]);
        if is_membership && let State::Leader(leader) = &mut self.state {
            // The new membership is in force immediately (dissertation §4.1).
            leader.add_followers(self.id, self.memberships.latest(), index.previous());
        }
        if !self.disk.is_busy() {
            self.persist(cx);
        }
        self.replicate(cx);
    }

    /// Sends each follower the entries or snapshot chunks that it can receive now.
    pub(super) fn replicate(&mut self, cx: &mut Context<'_, Peer>) {
        let State::Leader(leader) = &self.state else {
            return;
        };
        for follower in 0..leader.followers.len() {
            self.replicate_to(follower, cx);
        }
    }

    fn replicate_to(&mut self, follower: usize, cx: &mut Context<'_, Peer>) {
        let (term, commit_index) = (self.term(), self.commit_index);
        let State::Leader(leader) = &mut self.state else {
            return;
        };
        let header = LeaderHeader { term, round: leader.rounds.latest(), commit_index };
        let Follower { id, progress, .. } = &mut leader.followers[follower];
        if progress.needs_snapshot(&self.log) {
            probe!(cx, "a leader sent a snapshot in place of entries");
            progress.start_snapshot(self.snapshot.clone());
        }
        // These messages need not wait for this server's disk: the term is already durable, and the
        // leader does not count its own copy of an entry before this copy is durable.
        while let Some(batch) =
            progress.next_batch(progress.batch_end(&self.log, &self.settings), &self.settings)
        {
            cx.send_eager(*id, append_entries(header, &self.log, batch));
        }
        if let Some(chunk) = progress.next_chunk(&self.settings) {
            cx.send_eager(*id, install_snapshot(header, chunk));
        }
    }

    /// Sends heartbeats to all followers, so that none of them starts an election (§5.2) and lost
    /// messages are noticed. With `check_quorum`, steps down instead if no quorum has answered for
    /// too long.
    pub(super) fn on_heartbeat(&mut self, cx: &mut Context<'_, Peer>) {
        let State::Leader(leader) = &self.state else {
            return;
        };
        let timeout = Duration::from_millis(self.settings.election_ms_max);
        let now = cx.now();
        bug!(LeaseByWallClock => let now = cx.wall_clock());
        let is_cut_off = leader.rounds.time_without_quorum(now) > timeout;
        if self.settings.check_quorum && is_cut_off && !bug!(LeadsWithoutQuorum) {
            // A leader without a quorum can commit nothing, so its clients must find another leader
            // (dissertation §6.2).
            probe!(cx, "a leader stepped down, as no quorum answered");
            self.step_down(cx);
            return;
        }
        self.expire_stalled_requests(cx);
        self.start_round(cx);
        let after = Duration::from_millis(self.settings.heartbeat_ms);
        cx.set_timer(Timer::Heartbeat, after);
    }

    /// Stops leading, although no other leader is known.
    pub(super) fn step_down(&mut self, cx: &mut Context<'_, Peer>) {
        self.leader = None;
        if let State::Leader(leader) = &mut self.state
            && let Some(transfer) = leader.transfer.take()
        {
            // The transfer has failed. The client must ask the next leader.
            transfer.reply_to.answer(Answer::NotLeader(None), cx);
        }
        self.become_follower(self.term(), cx);
    }

    /// Starts a new round: sends a heartbeat to every follower.
    pub(super) fn start_round(&mut self, cx: &mut Context<'_, Peer>) {
        let State::Leader(leader) = &mut self.state else {
            return;
        };
        let now = cx.now();
        bug!(LeaseByWallClock => let now = cx.wall_clock());
        leader.rounds.start(now);
        for follower in 0..leader.followers.len() {
            self.send_heartbeat(follower, cx);
        }
        // A leader that is the only voter has its quorum immediately.
        self.confirm_rounds(cx);
    }

    /// Sends a heartbeat to a follower. It carries entries or a snapshot chunk if possible.
    pub(super) fn send_heartbeat(&mut self, follower: usize, cx: &mut Context<'_, Peer>) {
        let (term, commit_index) = (self.term(), self.commit_index);
        let State::Leader(leader) = &mut self.state else {
            return;
        };
        let header = LeaderHeader { term, round: leader.rounds.latest(), commit_index };
        let Follower { id, progress, .. } = &mut leader.followers[follower];
        if progress.needs_snapshot(&self.log) {
            progress.start_snapshot(self.snapshot.clone());
        }
        let batch_end = progress.batch_end(&self.log, &self.settings);
        let message = match progress.heartbeat(batch_end, &self.settings) {
            Heartbeat::Entries(batch) => append_entries(header, &self.log, batch),
            Heartbeat::Chunk(chunk) => install_snapshot(header, chunk),
        };
        cx.send_eager(*id, message);
    }

    pub(super) fn on_append_entries_reply(
        &mut self,
        from: NodeId,
        reply: AppendEntriesReply,
        cx: &mut Context<'_, Peer>,
    ) {
        let Some(follower) = self.accept_reply(from, reply.term, reply.round, cx) else {
            return;
        };
        let State::Leader(leader) = &mut self.state else {
            return;
        };
        let progress = &mut leader.followers[follower].progress;
        match reply.appended {
            Appended::Matched(index) => {
                // The commit index can advance only if a match index has advanced.
                if progress.on_match(index) && index > self.commit_index {
                    self.advance_commit_index(cx);
                }
            }
            Appended::Conflict(conflict) => {
                if progress.on_conflict(conflict, &self.log) {
                    probe!(cx, "a leader reduced the next index of a follower by more than one");
                }
            }
            Appended::StaleTerm => {}
        }
        self.on_follower_progress(from, cx);
    }

    /// Checks the term of a follower's reply, and records the round that it answers. Returns the
    /// follower's position in `followers`, or `None` if the reply is not for this leader in this
    /// term.
    pub(super) fn accept_reply(
        &mut self,
        from: NodeId,
        term: Term,
        round: u64,
        cx: &mut Context<'_, Peer>,
    ) -> Option<usize> {
        if term > self.term() {
            self.become_follower(term, cx);
            self.persist(cx);
        }
        // This reply is for the leader of an earlier term. The follower may have overwritten the
        // acknowledged entries since.
        if term < self.term() {
            probe!(cx, "a reply to an earlier term's entries was ignored");
            return None;
        }
        let State::Leader(leader) = &mut self.state else {
            return None;
        };
        let position = leader.followers.iter().position(|follower| follower.id == from)?;
        let follower = &mut leader.followers[position];
        follower.answered_round = follower.answered_round.max(round);
        if round > leader.rounds.confirmed() {
            self.confirm_rounds(cx);
        }
        Some(position)
    }

    /// Continues after a follower has answered: sends it more entries, and continues a transfer or
    /// membership change if possible.
    pub(super) fn on_follower_progress(&mut self, from: NodeId, cx: &mut Context<'_, Peer>) {
        let State::Leader(leader) = &self.state else {
            return;
        };
        let mut followers = leader.followers.iter();
        if let Some(follower) = followers.position(|follower| follower.id == from) {
            self.replicate_to(follower, cx);
        }
        self.continue_transfer(cx);
        self.continue_change(cx);
    }

    /// Commits the entries that a majority has stored durably (§5.3, §5.4.2; Figure 2, leaders).
    pub(super) fn advance_commit_index(&mut self, cx: &mut Context<'_, Peer>) {
        let State::Leader(leader) = &self.state else {
            return;
        };
        let quorum = self.memberships.quorum();
        let index = quorum.reached(|id| {
            if id == self.id {
                bug!(CountsUnsyncedCopy => return self.log.last_index());
                self.disk.durable_index()
            } else {
                let follower = leader.follower(id);
                follower.map_or(Index::ZERO, |follower| follower.progress.match_index())
            }
        });
        bug!(CountsLearners => let index = self.reached_by_any(leader, quorum));
        bug!(CountsRemovedSelf => let index = self.reached_with_self(leader, quorum));
        bug!(SortsPartly => let index = self.reached_by_order());
        if index <= self.commit_index {
            return;
        }
        // An entry of an earlier term can be stored on a majority and still be overwritten (Figure
        // 8). It is committed only together with a later entry of the leader's own term.
        if self.log.term_at(index) != Some(self.term()) && !bug!(CommitsOldTerm) {
            probe!(
                cx,
                "a majority had an entry of an earlier term, but the leader did not commit it"
            );
            return;
        }
        if self.log.term_at(self.commit_index.next()) != Some(self.term()) {
            probe!(cx, "an entry of an earlier term was committed indirectly");
            let term = self.log.term_at(index).unwrap_or_default();
            cx.note(format_args!(
                "commits its log up to index {index} of term {term}, because a majority stores it"
            ));
        }
        let before = self.commit_index;
        self.commit_index = index;
        self.apply_committed(cx);
        self.on_commit_advanced(before, cx);
    }
}

/// Creates the message for a batch. The term before the batch is known: if the log no longer had
/// it, the leader would send a snapshot instead.
fn append_entries(header: LeaderHeader, log: &Log, batch: Batch) -> Message {
    let (entries, count) = (log.starting_at(batch.previous.next()), batch.count);
    bug!(SilentWithEmptyLog => let count = count.min(entries.len()));
    Message::AppendEntries(AppendEntries {
        term: header.term,
        round: header.round,
        previous_index: batch.previous,
        previous_term: log.term_at(batch.previous).unwrap_or_default(),
        entries: entries[..count].to_vec(),
        commit_index: header.commit_index,
    })
}

fn install_snapshot(header: LeaderHeader, chunk: Chunk) -> Message {
    Message::InstallSnapshot(InstallSnapshot {
        term: header.term,
        round: header.round,
        last_index: chunk.snapshot.last_index,
        last_term: chunk.snapshot.last_term,
        membership: chunk.snapshot.membership.clone(),
        store: chunk.snapshot.machine.store().header(),
        offset: chunk.offset,
        parts: chunk.parts,
        done: chunk.done,
    })
}
