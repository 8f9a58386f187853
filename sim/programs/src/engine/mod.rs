//! The implementation of [`Engine`] on a [`Machine`].

pub(crate) mod debugging;
mod events;
mod nodes;
mod observer;
#[cfg(test)]
mod tests;
mod warnings;

use crate::machine::{self, Machine};
use crate::protocol::{NodeConfig, Observed};
use crate::settings::{Crash, Settings};
use crate::workload::{Op, Ret};
use nodes::NodeState;
use observer::Observer;
use splitbrain::check::{History, ProcessId};
use splitbrain::engine::parts::{Clock, EventTag, FaultId, Recorder};
use splitbrain::engine::{Engine, EngineFeature};
use splitbrain::world::{
    CrashPoint, Ended, Stats, Stop, Trace, TraceDetail, TraceKind, Unsynced, WorldConfig,
};
use splitbrain::{
    Cluster, Degradation, Invariant, Latency, LinkProfile, LinkSet, Links, NodeId, OpId, Seed,
    Status, Time,
};
use std::cell::{RefCell, RefMut};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

/// A run with more system calls has no verdict. They take several minutes.
const CALLS_MAX: u64 = 20_000_000;

const LOST_RECORDS: &str = "a crash lost records that were not synced";
const CUT_IN_FLIGHT: &str = "a partition dropped a message in flight";

/// Runs the servers and clients of a scenario as real programs.
pub(crate) struct Supervisor {
    seed: Seed,
    settings: Rc<Settings>,
    /// The included clients use the machine, too.
    machine: Rc<RefCell<Machine>>,
    recorder: Recorder<Observed>,
    observer: Observer,
    states: Vec<NodeState>,
    nodes: Vec<Option<Observed>>,
    status: Vec<Status>,
    /// A copy of the machine's links, because a [`Cluster`] borrows them.
    links: Links,
    sync_latency: Latency,
    last_fault: u32,
    /// The result that has ended the run. Nothing happens after it.
    finding: Option<Stop>,
}

impl Supervisor {
    fn machine(&self) -> RefMut<'_, Machine> {
        self.machine.borrow_mut()
    }

    fn all_nodes(&self) -> impl Iterator<Item = NodeId> + use<> {
        (0..self.states.len()).map(NodeId::from_index)
    }

    fn new_fault(&mut self) -> FaultId {
        self.last_fault += 1;
        FaultId::new(self.last_fault)
    }

    /// Tells the machine the faults of a node's disk, and its crash points.
    fn apply_faults(&self, node: NodeId) {
        let (state, mut machine) = (&self.states[node.index()], self.machine());
        machine.set_sync_latency(
            node,
            state.slow_syncs.last().map_or(&self.sync_latency, |(_, latency)| latency),
        );
        machine.set_disk_faults(node, state.failing_syncs > 0, state.full_disks > 0);
        let waiting = state.armed.iter().filter(|armed| !armed.has_crashed);
        machine.set_crash_points(node, waiting.map(|armed| armed.point.clone()).collect());
    }

    fn change_clock(&mut self, node: NodeId, change: impl FnOnce(&mut Clock, Time)) {
        let now = self.now();
        self.machine().change_clock(node, |clock| change(clock, now));
        if let Some(task) = &mut self.states[node.index()].task {
            task.forget_alarm();
        }
        self.poll_client(node);
    }

    fn set_status(&mut self, node: NodeId, status: Status, tag: EventTag) {
        self.status[node.index()] = status;
        self.recorder.mark(self.now(), tag, node.index() as u64);
    }
}

fn count(faults: &mut u32, more: bool) {
    *faults = if more { *faults + 1 } else { faults.saturating_sub(1) };
}

impl Engine<Observed> for Supervisor {
    const NAME: &'static str = splitbrain::engine::PROGRAMS;
    /// A trapped call takes about 20 µs, with the work of the program.
    const STEPS_PER_EVENT: u64 = 30;
    const OBSERVED_PROBE_KINDS: &'static [&'static str] = observer::KINDS;
    const LIKELY_LEAK: &'static str = "a real file that changes, such as one outside of {data} \
        that the programs write, or the instruction `rdrand`";

    /// # Panics
    /// Panics if the folders of the nodes cannot be created. `check_machine` reports that earlier.
    fn new(seed: Seed, world: &WorldConfig, nodes: Vec<NodeConfig>) -> Self {
        let (hosts, settings) = (nodes.len(), Rc::clone(&nodes[0].settings));
        let config = machine::Config { hosts, world: *world, compute_max: settings.compute_max.0 };
        let mut machine = Machine::new(seed, &config)
            .unwrap_or_else(|error| panic!("cannot create the nodes: {error}"));
        machine.speed_up_traps();
        Supervisor {
            seed,
            settings,
            links: machine.links().clone(),
            machine: Rc::new(RefCell::new(machine)),
            recorder: Recorder::default(),
            observer: Observer::default(),
            states: nodes.iter().map(|config| NodeState::new(config.place)).collect(),
            nodes: vec![None; hosts],
            status: vec![Status::Down; hosts],
            sync_latency: world.sync_latency,
            last_fault: 0,
            finding: None,
        }
    }

    fn refuse(feature: EngineFeature<'_>) -> Result<(), String> {
        match feature {
            EngineFeature::Fault("corrupt") => {
                Err("cannot do `corrupt`, because files have no records".to_owned())
            }
            EngineFeature::KernelProbe(probe)
                if ![LOST_RECORDS, CUT_IN_FLIGHT].contains(&probe) =>
            {
                Err(format!("does not count the probe `{probe}`"))
            }
            _ => Ok(()),
        }
    }

    fn now(&self) -> Time {
        self.machine.borrow().now()
    }
    fn cluster(&self) -> Cluster<'_, Observed> {
        Cluster::new(self.now(), &self.nodes, &self.status, &self.links)
    }
    fn history(&self) -> &History<Op, Ret> {
        &self.recorder.history
    }
    fn into_history(mut self) -> History<Op, Ret> {
        std::mem::take(&mut self.recorder.history)
    }
    fn stats(&self) -> Stats {
        let mut stats = self.recorder.stats;
        stats += self.machine().stats();
        stats
    }
    fn digest(&self) -> u64 {
        let mut digest = self.recorder.digest.clone();
        digest.pair(0, self.machine().digest());
        digest.finish()
    }
    fn probes(&self) -> Vec<u64> {
        self.recorder.probes.clone()
    }
    fn observe_probes(&mut self, is_on: bool) {
        self.observer.is_on = is_on;
        let servers = self.states.iter().filter(|state| state.place.is_server()).count();
        self.machine().observe(if is_on { servers } else { 0 });
    }
    fn take_observed_probes(&mut self) -> Vec<(Arc<str>, NodeId)> {
        self.observer.take_reached()
    }
    fn trace(&mut self, detail: TraceDetail) {
        self.recorder.trace = Some(Trace::new(detail));
        if detail == TraceDetail::Everything {
            self.machine().record_trace();
        }
    }
    fn take_trace(&mut self) -> Option<Trace> {
        let mut trace = self.recorder.trace.take()?;
        self.machine().move_system_calls(&mut trace);
        Some(trace)
    }
    fn trace_fault(&mut self, nodes: &[NodeId], words: impl FnOnce() -> String) {
        self.recorder
            .note(self.now(), || TraceKind::Fault { nodes: nodes.to_vec(), words: words() });
    }

    fn invoke(&mut self, process: ProcessId, node: NodeId, op: Op) -> OpId {
        let id = self.recorder.invoke(self.now(), process, node, &op);
        self.begin_operation(node, id, op);
        id
    }
    fn take_ended(&mut self) -> Vec<Ended<Ret>> {
        std::mem::take(&mut self.recorder.ended)
    }

    /// The protocol has no invariants.
    fn run_until(&mut self, until: Time, _: &mut Vec<Box<dyn Invariant<Observed>>>) -> Stop {
        loop {
            self.finish_instant();
            let has_reached_probe = self.observer.finish_instant(self.now());
            self.check_breakpoint();
            if let Some(finding) = &self.finding {
                return finding.clone();
            }
            let events = self.machine().stats().events;
            if events > CALLS_MAX {
                return Stop::Exhausted { events, waiting: 0 };
            }
            if !self.recorder.ended.is_empty() {
                return Stop::Ended;
            }
            if has_reached_probe || self.now() >= until {
                return Stop::Time;
            }
            let due =
                self.all_nodes().filter_map(|node| self.next_due(node)).chain(debugging::time());
            let next = due.fold(until, Time::min);
            self.machine().run_until(next);
        }
    }

    fn set_links(&mut self, profile: &LinkProfile) {
        self.machine().network().set_all(profile);
    }
    fn set_link(&mut self, from: NodeId, to: NodeId, profile: &LinkProfile) {
        if from.index().max(to.index()) < self.states.len() {
            self.machine().network().set(from, to, profile);
        }
    }
    fn set_sync_latency(&mut self, latency: &Latency) {
        self.sync_latency = *latency;
        self.all_nodes().for_each(|node| self.apply_faults(node));
    }

    fn cut(&mut self, cuts: &LinkSet, cut_in_flight: bool) {
        self.recorder.stats.partitions += u64::from(!cuts.is_empty());
        let receivers = self.machine().cut(cuts, cut_in_flight);
        for receiver in receivers {
            self.recorder.reach_kernel_probe(self.now(), receiver, CUT_IN_FLIGHT);
        }
        self.links.clone_from(self.machine.borrow().links());
    }
    fn mend(&mut self, cuts: &LinkSet) {
        self.machine().mend(cuts);
        self.links.clone_from(self.machine.borrow().links());
    }
    fn degrade(&mut self, links: &LinkSet, by: Degradation) -> FaultId {
        let fault = self.new_fault();
        self.machine().network().degrade(fault.number(), links, by);
        fault
    }
    fn clog(&mut self, links: &LinkSet) {
        self.machine().clog(links, true);
    }
    fn unclog(&mut self, links: &LinkSet) {
        self.machine().clog(links, false);
    }

    fn slow_syncs(&mut self, nodes: &[NodeId], latency: &Latency) -> FaultId {
        let fault = self.new_fault();
        for &node in nodes {
            self.states[node.index()].slow_syncs.push((fault, *latency));
            self.apply_faults(node);
        }
        fault
    }
    fn fail_syncs(&mut self, node: NodeId, more: bool) {
        count(&mut self.states[node.index()].failing_syncs, more);
        self.apply_faults(node);
    }
    fn fill_disk(&mut self, node: NodeId, more: bool) {
        count(&mut self.states[node.index()].full_disks, more);
        self.apply_faults(node);
    }
    fn arm(&mut self, nodes: &[NodeId], point: &CrashPoint) -> FaultId {
        let fault = self.new_fault();
        for &node in nodes {
            self.states[node.index()].armed.push(nodes::ArmedCrash {
                fault,
                point: point.clone(),
                has_crashed: false,
            });
            self.apply_faults(node);
        }
        fault
    }
    fn slow_down(&mut self, node: NodeId, by: Duration, more: bool) {
        self.machine()
            .change_slowdown(node, |old| if more { old + by } else { old.saturating_sub(by) });
    }
    fn drift(&mut self, node: NodeId, by_ppm: i32) {
        self.change_clock(node, |clock, now| clock.drift(by_ppm, now));
    }
    fn jump(&mut self, node: NodeId, by_ns: i64) {
        self.recorder.stats.clock_jumps += 1;
        self.change_clock(node, |clock, _| clock.jump(by_ns));
    }
    fn strobe(&mut self, nodes: &[NodeId], by_ns: i64, every: Duration) -> FaultId {
        let fault = self.new_fault();
        for &node in nodes {
            self.recorder.stats.clock_jumps += 1;
            self.states[node.index()].strobes.push(fault);
            self.change_clock(node, |clock, now| clock.strobe(fault.number(), by_ns, every, now));
        }
        fault
    }
    fn end_fault(&mut self, fault: FaultId) {
        self.machine().network().restore(fault.number());
        for node in self.all_nodes() {
            let state = &mut self.states[node.index()];
            state.slow_syncs.retain(|(id, _)| *id != fault);
            let has_crashed =
                state.armed.iter().any(|armed| armed.fault == fault && armed.has_crashed);
            state.armed.retain(|armed| armed.fault != fault);
            if state.strobes.extract_if(.., |id| *id == fault).count() > 0 {
                self.change_clock(node, |clock, _| clock.end_strobe(fault.number()));
            }
            self.apply_faults(node);
            if has_crashed {
                self.let_up(node);
            }
        }
    }

    fn crash_keeping(&mut self, node: NodeId, unsynced: Unsynced) {
        if self.is_running_or_starting(node) {
            self.recorder.stats.crashes += 1;
            self.stop(
                node,
                EventTag::Crash,
                (self.settings.crash == Crash::PowerLoss).then_some(unsynced),
            );
        }
    }
    fn wipe(&mut self, node: NodeId) {
        if node.index() < self.states.len() {
            self.crash_keeping(node, Unsynced::Lost);
            self.recorder.stats.wipes += 1;
            self.machine().wipe(node);
            self.states[node.index()].forget_disk();
        }
    }
    fn hold_down(&mut self, node: NodeId) {
        self.states[node.index()].held_down += 1;
    }
    fn let_up(&mut self, node: NodeId) {
        count(&mut self.states[node.index()].held_down, false);
        self.start_again(node);
    }
    fn pause(&mut self, node: NodeId) {
        if self.status.get(node.index()) == Some(&Status::Up) {
            self.recorder.stats.pauses += 1;
            self.set_status(node, Status::Paused, EventTag::Pause);
            self.machine().set_paused(node, true);
        }
    }
    fn resume(&mut self, node: NodeId) {
        if self.status.get(node.index()) == Some(&Status::Paused) {
            self.set_status(node, Status::Up, EventTag::Resume);
            self.machine().set_paused(node, false);
            self.resume_client(node);
        }
    }
    fn restart_halted(&mut self, node: NodeId) {
        if self.halted(node).is_some() {
            self.start_again(node);
        }
    }

    fn incarnation(&self, node: NodeId) -> u32 {
        self.states[node.index()].incarnation
    }
    fn is_running_or_starting(&self, node: NodeId) -> bool {
        let is_starting = self.states.get(node.index()).map(|state| state.starts_at.is_some());
        is_starting
            .is_some_and(|is_starting| is_starting || self.status[node.index()] != Status::Down)
    }
    fn halted(&self, node: NodeId) -> Option<&str> {
        self.states.get(node.index())?.halted.as_deref()
    }
    /// Programs have files instead of records.
    fn durable_records(&self, _node: NodeId) -> usize {
        0
    }
    fn is_syncing(&self, node: NodeId) -> bool {
        self.machine().is_syncing(node)
    }
}
