//! Starts and ends the faults of a run at the right times.

use super::controls::Nodes;
use super::inject::Undo;
use crate::fault::{AnyFault, Fault, Timed};
use crate::nemesis::{PlannedFault, ServerState, Targets};
use crate::network::InFlight;
use crate::run::{FaultSource, SourceCoverage};
use crate::scenario::Regions;
use crate::scenario::system::System;
use crate::span::Span;
use crate::world::FaultId;
use splitbrain_core::{NodeId, Time};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

/// The time between two checks whether a node is far enough behind, for faults with the key
/// `until_behind`.
const CHECK_PROGRESS_EVERY: Duration = Duration::from_millis(10);

/// The maximum number of observed probes that a run keeps. It limits the memory of long runs.
const OBSERVED_MAX: usize = 200_000;

/// All faults of a run: past, active and scheduled.
#[derive(Clone, Debug)]
pub(super) struct FaultAgenda<'a> {
    pub(super) source: FaultSource,
    pub(super) servers: Vec<NodeId>,
    pub(super) clients: Vec<NodeId>,
    regions: &'a Regions,
    system: Option<&'a System>,
    /// The maximum number of servers whose disks may be damaged (`budget.disks` in the scenario).
    disks_max: usize,
    /// The servers whose disks were damaged.
    pub(super) damaged: BTreeSet<NodeId>,
    active: Vec<ActiveFault>,
    /// The faults injected so far, with the nodes that they affected.
    pub(super) injected: Vec<Timed<AnyFault>>,
    /// For each of them, its source in the scenario, and its ID if a ledger has it.
    origins: Vec<(Option<usize>, Option<FaultId>)>,
    watches_probes: bool,
    /// The observed probes so far, if a guided search needs them.
    pub(super) observed: Option<Vec<(Arc<str>, NodeId)>>,
}

#[derive(Clone, Debug)]
struct ActiveFault {
    until: Time,
    undo: Undo,
    /// Its index in [`FaultAgenda::injected`].
    index: usize,
    /// Set if this is a partition that repeatedly heals and returns.
    flap: Option<Flap>,
    /// Set if the fault ends when a node is far enough behind.
    until_behind: Option<UntilBehind>,
}

/// Ends a fault when `node` is at least `distance` behind the server with the most progress.
#[derive(Clone, Copy, Debug)]
struct UntilBehind {
    node: NodeId,
    distance: u64,
    next_check: Time,
}

/// The state of a flapping partition: one that repeatedly heals and returns.
#[derive(Clone, Copy, Debug)]
struct Flap {
    /// The time between two changes.
    every: Duration,
    /// The time of the next change.
    next: Time,
    /// Whether the partition is healed at the moment.
    healed: bool,
    /// Whether messages in flight are lost each time the partition returns.
    in_flight: InFlight,
}

impl<'a> FaultAgenda<'a> {
    pub(super) fn new(
        source: FaultSource,
        servers: Vec<NodeId>,
        clients: Vec<NodeId>,
        regions: &'a Regions,
        system: Option<&'a System>,
        disks_max: usize,
    ) -> Self {
        FaultAgenda {
            source,
            servers,
            clients,
            regions,
            system,
            disks_max,
            damaged: BTreeSet::new(),
            active: Vec::new(),
            injected: Vec::new(),
            origins: Vec::new(),
            watches_probes: false,
            observed: None,
        }
    }

    /// Returns when [`act`](FaultAgenda::act) has to be called next.
    pub(super) fn next_at(&self) -> Option<Time> {
        let next_change = |fault: &ActiveFault| {
            let flap = fault.flap.map(|flap| flap.next);
            let check = fault.until_behind.map(|until| until.next_check);
            [Some(fault.until), flap, check].into_iter().flatten().min()
        };
        let ends = self.active.iter().filter_map(next_change).min();
        let begins = match &self.source {
            FaultSource::Drawn(nemesis) => nemesis.next_at(),
            FaultSource::Scheduled(schedule) => schedule.front().map(|next| Time::ZERO + next.at.0),
        };
        ends.into_iter().chain(begins).min()
    }

    /// Ends and starts the faults that are due. Faults end before others start, so that a fault can
    /// follow another at the same instant.
    pub(super) fn act(&mut self, world: &mut dyn Nodes) {
        let now = world.now();
        self.end_faults_of_nodes_far_behind(world);
        for ended in self.active.extract_if(.., |fault| fault.until <= now) {
            ended.end(world);
        }
        for fault in &mut self.active {
            fault.flap(world);
        }
        while let Some(PlannedFault { injection, until_behind, source }) = self.next_due(world) {
            let Timed { at, lasting, mut fault } = injection;
            if now < world.quiet_until() {
                continue;
            }
            // An engine may be slightly late. The schedule and replays use the planned time.
            let started = Time::ZERO + at.0;
            if let AnyFault::Node(fault) = &mut fault {
                self.respect_disk_budget(fault);
            }
            let Some((fault, undo)) = world.start_fault(fault) else {
                continue;
            };
            let id = if let Undo::InLedger(id) = undo { Some(id) } else { None };
            self.origins.push((source, id));
            if matches!(&fault, AnyFault::Node(fault) if fault.damages_disks()) {
                let servers = fault.nodes().into_iter().filter(|node| self.servers.contains(node));
                self.damaged.extend(servers);
            }
            let flap = match &fault {
                AnyFault::Node(Fault::Partition { flap: Some(every), in_flight, .. }) => {
                    Some(Flap {
                        every: every.0,
                        next: started + every.0,
                        healed: false,
                        in_flight: *in_flight,
                    })
                }
                _ => None,
            };
            self.active.push(ActiveFault {
                until: started + lasting.0,
                undo,
                index: self.injected.len(),
                flap,
                until_behind: until_behind.map(|(node, distance)| UntilBehind {
                    node,
                    distance,
                    next_check: started + CHECK_PROGRESS_EVERY,
                }),
            });
            self.injected.push(Timed { at, lasting, fault });
        }
    }

    /// Ends all faults early if a program has asked for a break. A replay ends them in the same way,
    /// so their recorded durations stay.
    pub(super) fn respect_break(&mut self, world: &mut dyn Nodes) {
        if !self.active.is_empty() && world.now() < world.quiet_until() {
            self.active.drain(..).for_each(|ended| ended.end(world));
        }
    }

    /// Lets the engine report the probes that faults or a guided search need. Call this before the
    /// nodes run.
    pub(super) fn watch_probes(&mut self, world: &mut dyn Nodes, is_guided: bool) {
        let needs_probes = matches!(&self.source, FaultSource::Drawn(it) if it.needs_probes());
        if is_guided {
            world.record_moments();
            self.observed = Some(Vec::new());
        }
        if is_guided || needs_probes {
            world.observe_probes(true);
            self.watches_probes = true;
            self.on_probes(world);
        }
    }

    /// Schedules the faults that were waiting for a probe that a node has now reached. Call this
    /// each time the engine returns.
    pub(super) fn on_probes(&mut self, world: &mut dyn Nodes) {
        let (true, FaultSource::Drawn(nemesis)) = (self.watches_probes, &mut self.source) else {
            return;
        };
        for (probe, node) in world.take_reached_probes() {
            nemesis.on_probe(probe, node, world.now());
        }
        for (probe, node) in world.take_observed_probes() {
            nemesis.on_observed_probe(&probe, node, world.now());
            if let Some(observed) = self.observed.as_mut().filter(|it| it.len() < OBSERVED_MAX) {
                observed.push((probe, node));
            }
        }
        if nemesis.take_awaited_change() {
            world.await_probes(&mut nemesis.awaited_probes());
        }
    }

    /// The positions of the injected faults that have had an effect.
    pub(super) fn effective(&self, world: &dyn Nodes) -> impl Iterator<Item = usize> {
        let has_failed =
            |index: &usize| self.origins[*index].1.is_some_and(|id| world.has_failed(id));
        (0..self.origins.len()).filter(move |index| !has_failed(index))
    }

    /// Returns what each source of the scenario has done. `is_complete` says whether the run has
    /// reached the end of its safety phase.
    pub(super) fn coverage(&self, world: &mut dyn Nodes, is_complete: bool) -> Vec<SourceCoverage> {
        let FaultSource::Drawn(nemesis) = &self.source else { return Vec::new() };
        // The engine reports a declared probe only while a fault waits for it.
        let mut reached = Vec::new();
        if self.watches_probes {
            let counts = world.awaitable_probes().into_iter().zip(world.probes());
            reached.extend(counts.filter(|(_, times)| *times > 0).map(|(probe, _)| probe));
        }
        let struck = self.effective(world).filter_map(|index| self.origins[index].0);
        nemesis.coverage(&struck.collect::<Vec<_>>(), &reached, is_complete)
    }

    /// Removes nodes from a fault that damages disks, so that at most `disks_max` servers are
    /// damaged.
    fn respect_disk_budget(&self, fault: &mut Fault) {
        if !fault.damages_disks() {
            return;
        }
        let mut left = self.disks_max.saturating_sub(self.damaged.len());
        let mut allowed = self.damaged.clone();
        for node in fault.nodes() {
            if !self.servers.contains(&node) {
                // Damaged disks of clients do not prevent the cluster from recovering.
                allowed.insert(node);
            } else if left > 0 && allowed.insert(node) {
                left -= 1;
            }
        }
        fault.retain(&|node| allowed.contains(&node));
    }

    /// Ends the faults whose node is far enough behind. Their actual duration is recorded, because
    /// a replay ends them at that time.
    fn end_faults_of_nodes_far_behind(&mut self, world: &dyn Nodes) {
        let now = world.now();
        let is_due =
            |it: &ActiveFault| it.until_behind.is_some_and(|until| until.next_check <= now);
        if !self.active.iter().any(is_due) {
            return;
        }
        let progress = |id: NodeId| world.progress(id);
        let max_progress = self.servers.iter().filter_map(|&id| progress(id)).max();
        for fault in &mut self.active {
            let Some(until) = &mut fault.until_behind else {
                continue;
            };
            if until.next_check > now {
                continue;
            }
            let checked_at = until.next_check;
            until.next_check = checked_at + CHECK_PROGRESS_EVERY;
            // The progress of a node that is down is unknown.
            let Some(node_progress) = progress(until.node) else {
                continue;
            };
            if max_progress.unwrap_or(0) >= node_progress.saturating_add(until.distance) {
                let injected = &mut self.injected[fault.index];
                injected.lasting = Span(checked_at.since(Time::ZERO + injected.at.0));
                fault.until = now;
            }
        }
    }

    fn next_due(&mut self, world: &dyn Nodes) -> Option<PlannedFault> {
        let now = world.now();
        match &mut self.source {
            FaultSource::Drawn(nemesis) => {
                let at = nemesis.next_at().filter(|&at| at <= now)?;
                let server_states: Vec<ServerState> =
                    self.servers.iter().map(|&id| world.server_state(id)).collect();
                let targets = Targets {
                    servers: &self.servers,
                    clients: &self.clients,
                    regions: self.regions,
                    system: self.system,
                    leader: world.leader(),
                    server_states: &server_states,
                };
                nemesis.draw(at, targets)
            }
            FaultSource::Scheduled(schedule) => {
                schedule.front().filter(|next| Time::ZERO + next.at.0 <= now)?;
                let injection = schedule.pop_front()?;
                Some(injection.into())
            }
        }
    }

    /// Ends all faults immediately and restarts the nodes whose process halted itself.
    pub(super) fn heal(&mut self, world: &mut dyn Nodes) {
        for ended in self.active.drain(..) {
            ended.end(world);
        }
        world.await_probes(&mut std::iter::empty());
        world.observe_probes(false);
        world.restart_halted();
    }
}

impl ActiveFault {
    fn end(&self, world: &mut dyn Nodes) {
        world.end_fault(&self.undo, self.flap.is_some_and(|flap| flap.healed));
    }

    /// Heals a flapping partition or lets it return, if that is due.
    fn flap(&mut self, world: &mut dyn Nodes) {
        if let Some(flap) = self.flap.as_mut().filter(|flap| flap.next <= world.now()) {
            world.flap(&self.undo, flap.healed.then_some(flap.in_flight));
            flap.healed = !flap.healed;
            flap.next += flap.every;
        }
    }
}
