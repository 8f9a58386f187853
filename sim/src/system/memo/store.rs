//! The calls of earlier runs as a tree, with snapshots at some of its steps.

use super::call::{Answer, Call, Query};
use crate::system::{HostEvent, Snapshot};
use splitbrain_core::Time;
use std::collections::BTreeMap;

/// The tree takes about this much memory at most. A run of etcd needs a twentieth of it.
const STEPS_BYTES_MAX: usize = 128 << 20;

/// A step with its allocations, but without the texts of its events.
const STEP_BYTES: usize = 160;

/// The position of a step. A step comes after the one before it.
pub(super) type StepId = usize;

pub(super) struct Step {
    pub(super) call: Call,
    pub(super) answer: Answer,
    /// The time after the call, and the digest if programs have run.
    pub(super) now: Time,
    pub(super) digest: Option<u64>,
    /// What runs have asked after the call.
    pub(super) queries: Vec<(Query, Answer)>,
}

impl Step {
    fn bytes(&self) -> usize {
        let bytes = |event: &HostEvent| match event {
            HostEvent::Line { text, .. } | HostEvent::Record { text, .. } => text.len(),
            HostEvent::Request { body, .. } => body.len(),
            _ => 0,
        };
        let events = self.answer.downcast_ref::<Vec<HostEvent>>().into_iter().flatten();
        STEP_BYTES + events.map(|event| size_of::<HostEvent>() + bytes(event)).sum::<usize>()
    }
}

struct Node {
    step: Step,
    before: Option<StepId>,
    /// The last step that was added after this one, and the next older one after the same step.
    after: Option<StepId>,
    sibling: Option<StepId>,
}

struct Kept {
    snapshot: Box<dyn Snapshot>,
    /// The number of the last run that has passed it.
    used_in: u64,
}

pub(crate) struct Store {
    nodes: Vec<Node>,
    /// The last first step that was added.
    first: Option<StepId>,
    steps_bytes: usize,
    snapshots: BTreeMap<StepId, Kept>,
    count_max: usize,
    pub(super) bytes_max: u64,
    runs: u64,
    /// What the last snapshot has cost, in events.
    pub(super) cost_events: u64,
}

impl Store {
    pub(crate) fn new(count_max: usize, bytes_max: u64) -> Store {
        Store {
            nodes: Vec::new(),
            first: None,
            steps_bytes: 0,
            snapshots: BTreeMap::new(),
            count_max,
            bytes_max,
            runs: 0,
            cost_events: 0,
        }
    }

    pub(crate) fn is_off(&self) -> bool {
        self.bytes_max == 0
    }

    pub(super) fn turn_off(&mut self) {
        *self = Store::new(0, 0);
    }

    /// Makes room for the steps of a run. This changes the IDs of the steps.
    pub(super) fn begin_run(&mut self) {
        self.runs += 1;
        if self.steps_bytes > STEPS_BYTES_MAX / 2 {
            self.keep_ways_to_snapshots();
        }
    }

    fn keep_ways_to_snapshots(&mut self) {
        let mut is_kept = vec![false; self.nodes.len()];
        for id in (0..self.nodes.len()).rev() {
            is_kept[id] |= self.snapshots.contains_key(&id);
            if let Some(before) = self.nodes[id].before {
                is_kept[before] |= is_kept[id];
            }
        }
        let (old, mut new_ids) = (std::mem::take(&mut self.nodes), Vec::new());
        (self.first, self.steps_bytes) = (None, 0);
        for (Node { step, before, .. }, is_kept) in old.into_iter().zip(is_kept) {
            let before = before.and_then(|before| new_ids[before]);
            new_ids.push(is_kept.then(|| self.add(before, step)));
        }
        let snapshots = std::mem::take(&mut self.snapshots).into_iter();
        self.snapshots = snapshots.filter_map(|(id, kept)| Some((new_ids[id]?, kept))).collect();
    }

    pub(super) fn is_full(&self) -> bool {
        self.steps_bytes > STEPS_BYTES_MAX
    }

    pub(super) fn step(&mut self, id: StepId) -> &mut Step {
        &mut self.nodes[id].step
    }

    /// Returns the step of an earlier run that has made this call after `before`.
    pub(super) fn find(&self, before: Option<StepId>, call: &Call) -> Option<StepId> {
        let newest = before.map_or(self.first, |before| self.nodes[before].after);
        let mut all = std::iter::successors(newest, |&id| self.nodes[id].sibling);
        all.find(|&id| call.repeats(&self.nodes[id].step.call, self.nodes[id].step.now))
    }

    pub(super) fn add(&mut self, before: Option<StepId>, step: Step) -> StepId {
        let id = self.nodes.len();
        let newest = before.map_or(&mut self.first, |before| &mut self.nodes[before].after);
        let sibling = newest.replace(id);
        self.steps_bytes += step.bytes();
        self.nodes.push(Node { step, before, after: None, sibling });
        id
    }

    /// Returns the steps that lead to this one, and itself. The snapshots among them count as used.
    pub(super) fn way_to(&mut self, last: StepId) -> Vec<StepId> {
        let mut way: Vec<_> =
            std::iter::successors(Some(last), |&id| self.nodes[id].before).collect();
        way.reverse();
        for (_, kept) in self.snapshots.iter_mut().filter(|(id, _)| way.binary_search(id).is_ok()) {
            kept.used_in = self.runs;
        }
        way
    }

    pub(super) fn snapshot(&mut self, id: StepId) -> Option<&mut (dyn Snapshot + 'static)> {
        self.snapshots.get_mut(&id).map(|kept| &mut *kept.snapshot)
    }

    pub(super) fn discard(&mut self, id: StepId) {
        self.snapshots.remove(&id);
    }

    /// Adds a snapshot, and discards those that were unused for the longest time. Among equals, the
    /// later ones go first, because fewer runs reach them.
    pub(super) fn keep(&mut self, id: StepId, snapshot: Box<dyn Snapshot>) {
        self.cost_events = snapshot.cost_events();
        let room_bytes = self.bytes_max.saturating_sub(snapshot.bytes());
        while self.snapshots.len() >= self.count_max
            || self.snapshots.values().map(|it| it.snapshot.bytes()).sum::<u64>() > room_bytes
        {
            let oldest = self.snapshots.iter().rev().min_by_key(|(_, kept)| kept.used_in);
            let Some((&oldest, _)) = oldest else { return };
            self.discard(oldest);
        }
        self.snapshots.insert(id, Kept { snapshot, used_in: self.runs });
    }
}
