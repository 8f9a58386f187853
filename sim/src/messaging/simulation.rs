//! Shows a [`Testbed`] to the phases of a run, and applies their faults to it.

use super::{Stage, Testbed};
use crate::case::RunUpdate;
use crate::fault::{AnyFault, Fault};
use crate::nemesis::ServerState;
use crate::network::{InFlight, Latency, LinkProfile, LinkSet};
use crate::node_names::NodeNames;
use crate::protocol::Judgement;
use crate::run::controls::Nodes;
use crate::run::metrics::OperationMetrics;
use crate::run::simulation::{EndedOperation, FinalRead, OperationSource, Route, Simulation};
use crate::run::{Coverage, Undo, Verdict};
use crate::span::Span;
use crate::world::{Stats, Trace, TraceDetail, TraceKind, probes};
use serde_json::Value;
use splitbrain_core::{NodeId, Status, Time};
use splitbrain_history::ProcessId;
use std::collections::BTreeSet;
use std::sync::Arc;

pub(crate) struct MessageSimulation<'a> {
    testbed: &'a mut dyn Testbed,
    /// The host of each client.
    clients: Vec<NodeId>,
    scripted: Vec<Value>,
    /// The operations of the safety phase, in the order of their starts.
    pub(crate) started: Vec<Value>,
    /// The final operations of one client. The positions of all clients follow each other.
    final_operations: Vec<Value>,
    duration: Span,
    recovered_at: Time,
}

impl<'a> MessageSimulation<'a> {
    pub(crate) fn new(testbed: &'a mut dyn Testbed, scripted: Vec<Value>, duration: Span) -> Self {
        MessageSimulation {
            clients: testbed.stage().cluster().client_nodes(),
            final_operations: testbed.final_operations(),
            testbed,
            scripted,
            started: Vec::new(),
            duration,
            recovered_at: Time::ZERO,
        }
    }

    pub(crate) fn history_jsonl(&self) -> Vec<u8> {
        self.testbed.history_jsonl()
    }

    pub(crate) fn measure(&self, metrics: &mut OperationMetrics) {
        for (start, end, is_ok) in &self.stage().timings {
            metrics.add(start.as_nanos(), end.as_nanos(), *is_ok);
        }
    }

    fn stage(&self) -> &Stage {
        self.testbed.stage()
    }

    fn final_operation(&self, position: usize) -> &Value {
        &self.final_operations[position % self.final_operations.len()]
    }

    /// Puts a server into the state that results from the active faults.
    fn follow_ledger(&mut self, server: NodeId) {
        let stage = self.testbed.stage_mut();
        let (state, known) = (stage.ledger.host(server), stage.servers[server.index()]);
        let status = match () {
            () if state.is_held_down || known.has_halted => Status::Down,
            () if state.is_paused => Status::Paused,
            () => Status::Up,
        };
        if status == known.status {
            return;
        }
        stage.set_status(server, status);
        match (known.status, status) {
            (_, Status::Down) => stage.stats.crashes += 1,
            (_, Status::Paused) => stage.stats.pauses += 1,
            (Status::Paused, Status::Up) => {
                let words = format!("resume {}", stage.names.of(server));
                self.trace_fault(&[server], &words);
            }
            (_, Status::Up) => {}
        }
        self.testbed.change_status(server, known.status, status);
    }
}

fn cut(stage: &mut Stage, cuts: &LinkSet, in_flight: InFlight) {
    stage.stats.partitions += 1;
    if in_flight == InFlight::Cut {
        stage.cuts_in_flight.push((stage.now(), cuts.clone()));
    }
}

impl Nodes for MessageSimulation<'_> {
    fn now(&self) -> Time {
        self.stage().shown(self.stage().now())
    }
    fn stats(&self) -> Stats {
        self.stage().stats
    }
    fn digest(&self) -> u64 {
        self.stage().digest.finish()
    }
    fn probes(&self) -> Vec<u64> {
        vec![0; probes::PROBES.len()]
    }
    fn trace(&mut self, detail: TraceDetail) {
        self.testbed.stage_mut().trace = Some(Trace::new(detail));
    }
    fn take_trace(&mut self) -> Option<Trace> {
        let mut trace = self.testbed.stage_mut().trace.take()?;
        trace.system.names = self.stage().names.clone();
        trace.system.environment = self.testbed.environment();
        Some(trace)
    }
    fn trace_fault(&mut self, nodes: &[NodeId], description: &str) {
        let event = || TraceKind::Fault { nodes: nodes.to_vec(), words: description.to_owned() };
        self.testbed.stage_mut().record(event);
    }

    fn node_count(&self) -> usize {
        self.stage().cluster().nodes()
    }
    fn names(&self) -> &NodeNames {
        &self.stage().names
    }
    fn status(&self, node: NodeId) -> Status {
        self.stage().servers.get(node.index()).map_or(Status::Up, |server| server.status)
    }
    /// The engine reports a server that has ended as a violation of its own.
    fn halted(&self, _: NodeId) -> Option<&str> {
        None
    }
    fn server_state(&self, node: NodeId) -> ServerState {
        ServerState {
            node,
            up: self.status(node) == Status::Up,
            is_member: self.stage().servers.get(node.index()).is_none_or(|it| !it.has_halted),
            role: "",
            progress: 0,
            syncing: false,
            records: Some(0),
        }
    }
    fn progress(&self, node: NodeId) -> Option<u64> {
        (self.status(node) != Status::Down).then_some(0)
    }
    /// The messages do not show roles. But a leader usually sends more than the others.
    fn leader(&self) -> Option<NodeId> {
        let talking = self.stage().servers.iter().enumerate().filter(|(_, it)| it.traffic > 0);
        talking.max_by_key(|(_, server)| server.traffic).map(|(index, _)| NodeId::from_index(index))
    }

    fn set_links(&mut self, profile: &LinkProfile) {
        let stage = self.testbed.stage_mut();
        stage.links = *profile;
        stage.ledger.set_links(profile);
    }
    fn set_link(&mut self, from: NodeId, to: NodeId, profile: &LinkProfile) {
        self.testbed.stage_mut().ledger.set_link(from, to, profile);
    }
    fn set_sync_latency(&mut self, latency: &Latency) {
        self.testbed.stage_mut().ledger.set_sync_latency(latency);
    }
    fn start_fault(&mut self, fault: AnyFault) -> Option<(AnyFault, Undo)> {
        let AnyFault::Node(mut fault) = fault else { return None };
        let stage = self.testbed.stage_mut();
        let can_hit = |node: &NodeId| match (stage.servers.get(node.index()), &fault) {
            (None, _) => false,
            (Some(server), Fault::Crash { .. }) => server.status != Status::Down,
            (Some(server), Fault::Pause { .. }) => server.status == Status::Up,
            (Some(_), _) => true,
        };
        let victims: BTreeSet<NodeId> = fault.nodes().into_iter().filter(can_hit).collect();
        fault.retain(&|node| victims.contains(&node));
        let victims = fault.nodes();
        if victims.is_empty() {
            return None;
        }
        let id = stage.ledger.start(AnyFault::Node(fault.clone()), stage.now());
        stage.active_faults += 1;
        stage.servers.iter_mut().for_each(|server| server.traffic = 0);
        match &fault {
            Fault::Partition { cuts, in_flight, .. } => cut(stage, cuts, *in_flight),
            Fault::Crash { .. } => victims.iter().for_each(|it| stage.ledger.forget_processes(*it)),
            _ => {}
        }
        let words = fault.describe(&stage.names);
        self.trace_fault(&victims, &words);
        for server in victims {
            self.follow_ledger(server);
        }
        Some((AnyFault::Node(fault), Undo::InLedger(id)))
    }
    fn end_fault(&mut self, undo: &Undo, is_healed: bool) {
        let (Undo::InLedger(id), stage) = (undo, self.testbed.stage_mut()) else { return };
        let Some(AnyFault::Node(fault)) = stage.ledger.end(*id, stage.now()) else { return };
        stage.active_faults -= 1;
        stage.last_fault_end = stage.now();
        let victims = fault.nodes();
        if let Some(words) = fault.describe_end(&stage.names).filter(|_| !is_healed) {
            self.trace_fault(&victims, &words);
        }
        for server in victims {
            self.follow_ledger(server);
        }
    }
    fn flap(&mut self, undo: &Undo, returns: Option<InFlight>) {
        let (Undo::InLedger(id), stage) = (undo, self.testbed.stage_mut()) else { return };
        stage.ledger.suspend(*id, returns.is_none());
        if let (Some(AnyFault::Node(Fault::Partition { cuts, .. })), Some(in_flight)) =
            (stage.ledger.fault(*id).cloned(), returns)
        {
            cut(stage, &cuts, in_flight);
        }
    }
    /// No fault makes a server halt, so no cause can have been fixed.
    fn restart_halted(&mut self) {}

    fn observe_probes(&mut self, _: bool) {}
    fn take_observed_probes(&mut self) -> Vec<(Arc<str>, NodeId)> {
        Vec::new()
    }
}

impl Simulation for MessageSimulation<'_> {
    fn start(&mut self) -> Result<(), Verdict> {
        for server in (0..self.stage().servers.len()).map(NodeId::from_index) {
            self.follow_ledger(server);
        }
        self.testbed.wait_until_ready()?;
        self.testbed.stage_mut().begin();
        Ok(())
    }

    fn run_until(&mut self, until: Time) -> Result<bool, Verdict> {
        self.testbed.run_until(self.stage().epoch + until.since(Time::ZERO))?;
        let progress = RunUpdate::Running(self.now(), self.duration);
        self.testbed.stage_mut().update(progress);
        Ok(self.stage().has_ended_operations())
    }

    fn rate(&self) -> Option<f64> {
        Some(self.stage().layout.rate)
    }

    fn protects_clients(&self) -> bool {
        true
    }

    fn end_workload(&mut self) {
        self.recovered_at = self.now() + self.stage().layout.recovery;
    }

    fn has_open_checks(&self) -> bool {
        self.now() < self.recovered_at
    }

    fn add_coverage(&mut self, coverage: &mut Coverage) {
        coverage.warn(self.testbed.finish());
    }

    fn invoked_at(&self) -> &[NodeId] {
        &self.clients
    }

    fn invoke(&mut self, client: usize, process: ProcessId, source: OperationSource<'_>) {
        let (op, is_final) = match source {
            OperationSource::Drawn { rng, .. } => (self.testbed.draw(client, rng), false),
            OperationSource::Scripted(position) => (self.scripted[position].clone(), false),
            OperationSource::Final(position) => (self.final_operation(position).clone(), true),
        };
        let words = self.testbed.describe(&op);
        self.testbed.stage_mut().begin_operation(client, process, words);
        self.testbed.invoke(client, process, &op, is_final);
        self.started.extend((!is_final).then_some(op));
    }

    fn started_operation(&self, position: usize) -> Value {
        self.started[position].clone()
    }

    fn take_ended(&mut self) -> Vec<EndedOperation> {
        std::mem::take(&mut self.testbed.stage_mut().ended)
    }

    fn prepare_final_operations(&mut self) -> Vec<FinalRead> {
        let reads_of = |client: usize| {
            let node = self.testbed.server_of(client);
            let through = Some(Route { client, node, is_required: false, unless_run: None });
            vec![FinalRead { clients: None, through }; self.final_operations.len()]
        };
        (0..self.clients.len()).flat_map(reads_of).collect()
    }

    fn describe_final_operation(&self, position: usize) -> String {
        self.testbed.describe(self.final_operation(position))
    }

    fn is_led(&self) -> bool {
        self.leader().is_some()
    }

    /// Only the final operations can show the state of the servers.
    fn converged(&self) -> Result<(), String> {
        Ok(())
    }

    /// No fault damages disks.
    fn can_be_live(&self, _: &[NodeId]) -> bool {
        true
    }

    fn judge(&mut self, is_skipped: &dyn Fn(&str) -> bool) -> Option<(String, Judgement)> {
        self.testbed.judge(is_skipped)
    }

    fn state_in_words(&self, _: NodeId) -> Option<String> {
        None
    }
}
