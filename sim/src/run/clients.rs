//! The clients of a run. Each one runs one operation at a time, drawn from the workload or read
//! from a script.

use super::simulation::{EndedOperation, OperationSource, OutcomeKind, Simulation};
use crate::run::Request;
use crate::scenario::WorkloadSpec;
use crate::span::Span;
use splitbrain_core::{NodeId, Purpose, Rng, Seed, Status, Time, nanos};
use splitbrain_history::ProcessId;
use std::collections::VecDeque;
use std::time::Duration;

/// The delay after which a client with a script retries if its node is down.
const RETRY_AFTER: Duration = Duration::from_millis(10);

/// A client. In the history, it is a sequence of processes. A process runs its operations one after
/// the other, and ends after an operation with an unknown result.
#[derive(Clone, Debug)]
struct Client {
    node: NodeId,
    /// Number of process IDs that this client has retired. Each `Info` outcome retires one, because
    /// the operation may still take effect.
    retired_processes: u64,
    rng: Rng,
    /// Number of operations that it has started.
    started: u64,
    /// Whether an operation is in progress.
    busy: bool,
    /// When its next operation starts. `None` if there is none.
    next: Option<Time>,
    /// The times and script positions of its remaining operations. `None` if the workload draws
    /// them.
    script: Option<VecDeque<(Span, usize)>>,
}

/// Starts operations at a fixed mean rate, each at a random client that is free.
#[derive(Clone, Debug)]
struct Pace {
    /// The time between two starts is drawn up to this value.
    gap_max_ns: u64,
    rng: Rng,
    /// `None` at a rate of zero.
    next: Option<Time>,
}

/// All clients. Each has its own random stream and its own operation numbers, so what happens to
/// one client does not change what the others draw. They share only the maximum number of
/// operations.
#[derive(Clone, Debug)]
pub(super) struct Clients<'a> {
    workload: &'a WorkloadSpec,
    all: Vec<Client>,
    /// If set, it replaces the think times and the random streams of the clients.
    pace: Option<Pace>,
    /// The times and clients of the operations that were started in the safety phase, for replays.
    pub(super) started: Vec<Request<()>>,
}

impl<'a> Clients<'a> {
    /// Creates one client per node. Operations of clients that do not exist are ignored: a replay
    /// file can contain any client number.
    pub(super) fn new(
        seed: Seed,
        workload: &'a WorkloadSpec,
        nodes: &[NodeId],
        script: Option<&[Request<()>]>,
    ) -> Clients<'a> {
        let mut scripts = vec![Vec::new(); nodes.len()];
        for (position, request) in script.unwrap_or_default().iter().enumerate() {
            if let Some(requests) = scripts.get_mut(request.client as usize) {
                requests.push((request.at, position));
            }
        }
        let client = |(index, &node): (usize, &NodeId)| {
            let mut requests = std::mem::take(&mut scripts[index]);
            requests.sort_unstable();
            let mut client = Client {
                node,
                retired_processes: 0,
                rng: seed.stream(Purpose::Workload(index as u32)),
                started: 0,
                busy: false,
                next: None,
                script: script.map(|_| requests.into()),
            };
            client.schedule(workload, Time::ZERO);
            client
        };
        let all = nodes.iter().enumerate().map(client).collect();
        Clients { workload, all, pace: None, started: Vec::new() }
    }

    /// With a rate, all clients together start this many operations per second.
    pub(super) fn at_rate(self, seed: Seed, rate: Option<f64>) -> Clients<'a> {
        let pace = rate.map(|rate| {
            let gap_max = Duration::try_from_secs_f64(2.0 / rate).ok();
            Pace {
                gap_max_ns: gap_max.map_or(0, nanos),
                rng: seed.stream(Purpose::Workload(0)),
                next: gap_max.map(|_| Time::ZERO),
            }
        });
        Clients { pace, ..self }
    }

    pub(super) fn len(&self) -> usize {
        self.all.len()
    }

    /// The current process ID of a client. All IDs of a client have the same remainder when divided
    /// by the number of clients, so the client of a process can be found.
    fn process(&self, index: usize) -> ProcessId {
        ProcessId(self.all[index].retired_processes * self.len() as u64 + index as u64)
    }

    fn all_started(&self) -> bool {
        self.started.len() >= self.workload.operations.get()
    }

    /// Returns when the next operation starts.
    pub(super) fn next_at(&self) -> Option<Time> {
        if self.all_started() {
            return None;
        }
        let mut free = self.all.iter().filter(|client| !client.busy);
        match &self.pace {
            Some(pace) => free.next().and(pace.next),
            None => free.filter_map(|client| client.next).min(),
        }
    }

    /// Starts at most one operation at each time, so that a script repeats them in the same order.
    fn keep_pace(&mut self, world: &mut dyn Simulation) {
        let now = world.now();
        let is_due = self.next_at().is_some_and(|next| next <= now);
        let Some(mut pace) = self.pace.take_if(|_| is_due) else { return };
        let free: Vec<usize> = (0..self.len()).filter(|&index| !self.all[index].busy).collect();
        if let Some(&index) = pace.rng.pick(&free) {
            let nth = self.started.len() as u64;
            self.all[index].busy = true;
            let at = Span(now.since(Time::ZERO));
            self.started.push(Request { at, client: index as u32, op: () });
            let source = OperationSource::Drawn { nth, rng: &mut pace.rng };
            world.invoke(index, self.process(index), source);
            pace.next = Some(now + Duration::from_nanos(pace.rng.below(pace.gap_max_ns).max(1)));
        }
        self.pace = Some(pace);
    }

    /// Starts the operations that are due.
    pub(super) fn act(&mut self, world: &mut dyn Simulation) {
        if self.pace.is_some() {
            return self.keep_pace(world);
        }
        let now = world.now();
        let count = self.len() as u64;
        for index in 0..self.len() {
            let all_started = self.all_started();
            let process = self.process(index);
            let client = &mut self.all[index];
            let Some(due) = client.next.filter(|&next| next <= now) else {
                continue;
            };
            if all_started || client.busy {
                continue;
            }
            if world.status(client.node) == Status::Down {
                client.retry_later(self.workload, now);
                continue;
            }
            let nth = client.started * count + index as u64;
            let source = match client.script.as_mut().map(VecDeque::pop_front) {
                None => OperationSource::Drawn { nth, rng: &mut client.rng },
                Some(Some((_, position))) => OperationSource::Scripted(position),
                Some(None) => continue,
            };
            client.started += 1;
            client.busy = true;
            let at = Span(due.since(Time::ZERO));
            self.started.push(Request { at, client: index as u32, op: () });
            world.invoke(index, process, source);
        }
    }

    /// Starts the final operation at this position. Returns false if the client is busy or its node
    /// is down.
    pub(super) fn try_start_final(
        &mut self,
        world: &mut dyn Simulation,
        index: usize,
        position: usize,
    ) -> bool {
        let process = self.process(index);
        let client = &mut self.all[index];
        if client.busy || world.status(client.node) == Status::Down {
            return false;
        }
        client.busy = true;
        world.invoke(index, process, OperationSource::Final(position));
        true
    }

    /// Returns the operations that have ended, and schedules the next ones.
    pub(super) fn finish_operations(&mut self, world: &mut dyn Simulation) -> Vec<EndedOperation> {
        let now = world.now();
        let all_ended = world.take_ended();
        for ended in &all_ended {
            let client = &mut self.all[ended.client];
            client.retired_processes += u64::from(ended.outcome == OutcomeKind::Info);
            client.busy = false;
            client.schedule(self.workload, now);
        }
        all_ended
    }

    /// The nodes of all clients that have an operation in progress.
    pub(super) fn waiting(&self) -> impl Iterator<Item = NodeId> + '_ {
        self.all.iter().filter(|client| client.busy).map(|client| client.node)
    }
}

impl Client {
    /// Schedules the next operation: after a random think time, or at the time in the script.
    fn schedule(&mut self, workload: &WorkloadSpec, now: Time) {
        self.next = match &self.script {
            Some(script) => script.front().map(|(at, _)| now.max(Time::ZERO + at.0)),
            None => Some(think(workload, &mut self.rng, now)),
        };
    }

    /// Postpones the next operation, because the node is down.
    fn retry_later(&mut self, workload: &WorkloadSpec, now: Time) {
        self.next = Some(match self.script {
            Some(_) => now + RETRY_AFTER,
            None => think(workload, &mut self.rng, now),
        });
    }
}

/// Returns when the think time of a client ends. It is rounded up to a whole millisecond to keep
/// scripts readable.
fn think(workload: &WorkloadSpec, rng: &mut Rng, now: Time) -> Time {
    let until = now + rng.duration(workload.think.0 / 2..=workload.think.0 * 3 / 2);
    Time::from_millis(until.as_nanos().div_ceil(1_000_000))
}
