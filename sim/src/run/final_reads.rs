//! The last phase of a run: operations, usually reads, that show what the healed cluster has kept.
//!
//! A client can avoid a server that has lost its data. So the operations run twice: first at any
//! client, and then through each server.

use super::clients::Clients;
use super::simulation::{EndedOperation, FinalRead, OutcomeKind, Simulation};
use splitbrain_core::{NodeId, Time};
use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

/// The time between two attempts of the first round, and the first such time of the second round.
const RETRY_AFTER: Duration = Duration::from_millis(10);

/// In the second round, the time between two attempts doubles up to this value.
const RETRY_AFTER_MAX: Duration = Duration::from_secs(1);

/// The number of attempts of a read that need not succeed. The last one starts after 1.3 seconds.
const OPTIONAL_ATTEMPTS: u32 = 8;

/// A round of final reads. The caller runs the cluster between the calls.
pub(super) trait Round {
    /// Starts the reads that are due.
    fn step(&mut self, world: &mut dyn Simulation, clients: &mut Clients<'_>) -> Progress;
    fn on_end(&mut self, ended: EndedOperation, now: Time);
}

pub(super) enum Progress {
    Done,
    /// Call [`Round::step`] again at this time at the latest.
    WaitsUntil(Time),
    /// The read at this position has not succeeded in time.
    Late(usize),
}

/// Runs each read once, at whichever client is free. Failed reads are repeated.
pub(super) struct AtAnyClient<'a> {
    reads: &'a [FinalRead],
    pending: VecDeque<usize>,
    /// The read of each client.
    in_progress: Vec<Option<usize>>,
    /// The reads that have succeeded, each with its client.
    pub(super) done: BTreeSet<(usize, usize)>,
    retry_at: Time,
    within: Duration,
    deadline: Time,
}

impl<'a> AtAnyClient<'a> {
    pub(super) fn new(reads: &'a [FinalRead], clients: usize, now: Time, within: Duration) -> Self {
        let pending = (0..reads.len()).filter(|&position| reads[position].through.is_none());
        AtAnyClient {
            reads,
            pending: pending.collect(),
            in_progress: vec![None; clients],
            done: BTreeSet::new(),
            retry_at: now,
            within,
            deadline: now + within,
        }
    }
}

impl Round for AtAnyClient<'_> {
    fn step(&mut self, world: &mut dyn Simulation, clients: &mut Clients<'_>) -> Progress {
        let now = world.now();
        let slots = self.in_progress.iter_mut().enumerate();
        for (client, slot) in slots.filter(|(_, slot)| slot.is_none()) {
            let fits = |&read: &usize| {
                self.reads[read].clients.as_ref().is_none_or(|it| it.contains(&client))
            };
            if let Some(next) = self.pending.iter().position(fits).filter(|_| now >= self.retry_at)
                && clients.try_start_final(world, client, self.pending[next])
            {
                *slot = self.pending.remove(next);
            }
        }
        match self.in_progress.iter().flatten().chain(&self.pending).next() {
            None => Progress::Done,
            Some(&read) if now >= self.deadline => Progress::Late(read),
            Some(_) => Progress::WaitsUntil((now + RETRY_AFTER).min(self.deadline)),
        }
    }

    fn on_end(&mut self, ended: EndedOperation, now: Time) {
        let read = self.in_progress[ended.client].take();
        self.done.extend(read.filter(|_| ended.outcome == OutcomeKind::Ok).zip(Some(ended.client)));
        if ended.outcome != OutcomeKind::Ok {
            self.pending.extend(read);
            self.retry_at = now + RETRY_AFTER;
        } else if ended.runs_again {
            self.pending.extend(read);
            self.deadline = now + self.within;
        }
    }
}

/// Runs each read through its own server. Each one has the whole time limit, because one client may
/// have to visit many servers.
pub(super) struct ThroughEachServer {
    queues: Vec<Queue>,
    within: Duration,
    /// The nodes through which a read that need not succeed has failed.
    pub(super) missed: BTreeSet<NodeId>,
}

/// The reads of one client.
#[derive(Default)]
struct Queue {
    /// The position of each read, its server, and whether it must succeed.
    reads: VecDeque<(usize, NodeId, bool)>,
    /// When the first read of the queue was first due.
    since: Option<Time>,
    attempts: u32,
    retry_at: Time,
    is_busy: bool,
}

impl ThroughEachServer {
    /// A server with a damaged disk need not answer.
    pub(super) fn new(
        reads: &[FinalRead],
        clients: usize,
        done: &BTreeSet<(usize, usize)>,
        damaged: &BTreeSet<NodeId>,
        within: Duration,
    ) -> Self {
        let mut queues: Vec<Queue> = (0..clients).map(|_| Queue::default()).collect();
        for (position, read) in reads.iter().enumerate() {
            if let Some(through) = read.through
                && !through.unless_run.is_some_and(|first| done.contains(&(first, through.client)))
            {
                let is_required = through.is_required && !damaged.contains(&through.node);
                queues[through.client].reads.push_back((position, through.node, is_required));
            }
        }
        ThroughEachServer { queues, within, missed: BTreeSet::new() }
    }
}

impl Round for ThroughEachServer {
    fn step(&mut self, world: &mut dyn Simulation, clients: &mut Clients<'_>) -> Progress {
        let now = world.now();
        for (client, queue) in self.queues.iter_mut().enumerate() {
            while let Some(&(read, node, is_required)) = queue.reads.front() {
                let is_late = now >= *queue.since.get_or_insert(now) + self.within;
                if is_required && is_late {
                    return Progress::Late(read);
                }
                let has_failed_often = !queue.is_busy && queue.attempts >= OPTIONAL_ATTEMPTS;
                if is_required || !(is_late || has_failed_often) {
                    if !queue.is_busy && now >= queue.retry_at {
                        queue.is_busy = clients.try_start_final(world, client, read);
                        if !queue.is_busy {
                            queue.retry_later(now);
                        }
                    }
                    break;
                }
                self.missed.insert(node);
                queue.reads.retain(|(_, other, _)| *other != node);
                *queue = Queue { reads: std::mem::take(&mut queue.reads), ..Queue::default() };
            }
        }
        if self.queues.iter().all(|queue| queue.reads.is_empty()) {
            return Progress::Done;
        }
        Progress::WaitsUntil(now + RETRY_AFTER)
    }

    fn on_end(&mut self, ended: EndedOperation, now: Time) {
        let queue = &mut self.queues[ended.client];
        // Otherwise, this is the late end of a read that was given up.
        if !std::mem::take(&mut queue.is_busy) {
            return;
        }
        if ended.outcome == OutcomeKind::Ok {
            queue.reads.pop_front_if(|_| !ended.runs_again);
            (queue.since, queue.attempts) = (None, 0);
        } else {
            queue.retry_later(now);
        }
    }
}

impl Queue {
    fn retry_later(&mut self, now: Time) {
        self.retry_at = now + (RETRY_AFTER * (1 << self.attempts.min(8))).min(RETRY_AFTER_MAX);
        self.attempts += 1;
    }
}
