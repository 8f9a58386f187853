//! A [`Protocol`] in an [`Engine`]: everything in a run that depends on the type of the protocol.

use super::controls::Nodes;
use super::inject::{self, Controlled, Undo};
use super::simulation::{
    EndedOperation, FinalRead, OperationSource, OutcomeKind, Route, Simulation,
};
use super::visits::Visits;
use super::{CHECK_BUDGET_STEPS, Coverage, Finding, Request, Unknown, Verdict};
use crate::annotation::Recorder;
use crate::engine::Engine;
use crate::fault::AnyFault;
use crate::nemesis::ServerState;
use crate::network::{InFlight, Latency, LinkProfile};
use crate::node_names::NodeNames;
use crate::protocol::{Given, HistoryOf, Judgement, OpOf, Protocol, RetOf};
use crate::scenario::{Checks, NetworkSpec};
use crate::world::{Moment, Stats, Stop, Trace, TraceDetail, World, probes};
use serde_json::Value;
use splitbrain_core::{Invariant, Node, NodeId, Outcome, Seed, Status, Time};
use splitbrain_history::ProcessId;
use std::marker::PhantomData;
use std::sync::Arc;

/// An operation, with its result if it has succeeded.
type Answered<P> = (OpOf<P>, Option<RetOf<P>>);

/// The protocol `P` in the engine `E`.
pub(super) struct TypedSimulation<'a, P: Protocol, E> {
    engine: E,
    given: Given<'a, P::Settings>,
    invariants: Vec<Box<dyn Invariant<P::Node>>>,
    /// The node of each client.
    invoked_at: Vec<NodeId>,
    /// The last operation of each client.
    previous: Vec<Option<Answered<P>>>,
    scripted: &'a [OpOf<P>],
    /// The operations that clients started in the safety phase.
    started: Vec<OpOf<P>>,
    final_operations: Vec<OpOf<P>>,
    /// Exists from the start of the final operations on, if they must reach every server.
    visits: Option<Visits>,
}

impl<'a, P: Protocol, E: Engine<P::Node>> TypedSimulation<'a, P, E> {
    pub(super) fn set_file_system(&mut self, rules: crate::volume::FileSystem) {
        self.engine.set_file_system(rules);
    }

    /// `expected` is the property that the run is expected to violate.
    pub(super) fn new(
        seed: Seed,
        given: Given<'a, P::Settings>,
        nodes: Vec<<P::Node as Node>::Config>,
        network: &NetworkSpec,
        checks: &Checks,
        expected: Option<&str>,
        scripted: &'a [OpOf<P>],
    ) -> Self {
        let engine = E::new(seed, &network.world_config(), nodes);
        let hides_expected = |property: &str| {
            P::EARLY_INVARIANTS.contains(&property) && expected.is_some_and(|it| it != property)
        };
        let is_checked =
            |property: &str| !super::phases::skipped(checks, property) && !hides_expected(property);
        let invoked_at = P::invoked_at(given);
        TypedSimulation {
            engine,
            given,
            invariants: P::invariants_of(given.settings, &is_checked),
            previous: vec![None; invoked_at.len()],
            invoked_at,
            scripted,
            started: Vec::new(),
            final_operations: Vec::new(),
            visits: None,
        }
    }

    fn controls(&mut self) -> Controlled<'_, P::Node, E> {
        Controlled(&mut self.engine, PhantomData)
    }

    /// Starts to record the leases and locks of the nodes, for the page of the run.
    pub(super) fn record_holds(&mut self) -> Recorder {
        let recorder = Recorder::default();
        self.invariants.insert(0, recorder.observer(P::holds));
        recorder
    }

    /// Returns the history, and the operations of the safety phase. `starts` has their times and
    /// clients.
    pub(super) fn finish(self, starts: &[Request<()>]) -> (HistoryOf<P>, Vec<Request<OpOf<P>>>) {
        let mut operations = Vec::with_capacity(starts.len());
        for (op, start) in self.started.into_iter().zip(starts) {
            operations.push(Request { at: start.at, client: start.client, op });
        }
        (self.engine.into_history(), operations)
    }
}

impl<P: Protocol, E: Engine<P::Node>> Simulation for TypedSimulation<'_, P, E> {
    fn run_until(&mut self, until: Time) -> Result<bool, Verdict> {
        meaning(self.engine.run_until(until, &mut self.invariants), self.engine.now())
    }

    fn invoked_at(&self) -> &[NodeId] {
        &self.invoked_at
    }

    fn invoke(&mut self, client: usize, process: ProcessId, source: OperationSource<'_>) {
        let is_final = matches!(source, OperationSource::Final(_));
        let op = match source {
            OperationSource::Drawn { nth, rng } => {
                let last = self.previous[client].as_ref();
                let previous = last.and_then(|(op, ret)| Some((op, ret.as_ref()?)));
                P::operation(self.given, nth, previous, rng)
            }
            OperationSource::Scripted(position) => self.scripted[position].clone(),
            OperationSource::Final(position) => self.final_operations[position].clone(),
        };
        if !is_final {
            self.previous[client] = Some((op.clone(), None));
            self.started.push(op.clone());
        }
        self.engine.invoke(process, self.invoked_at[client], op);
    }

    fn started_operation(&self, position: usize) -> Value {
        serde_json::to_value(&self.started[position]).unwrap_or_default()
    }

    fn take_ended(&mut self) -> Vec<EndedOperation> {
        let mut all = Vec::new();
        for ended in self.engine.take_ended() {
            // See `Clients::process`.
            let client = (ended.process.0 % self.invoked_at.len() as u64) as usize;
            let (outcome, ret) = match ended.outcome {
                Outcome::Ok(ret) => (OutcomeKind::Ok, Some(ret)),
                Outcome::Fail(_) => (OutcomeKind::Fail, None),
                Outcome::Info => (OutcomeKind::Info, None),
            };
            if let Some((_, answer)) = &mut self.previous[client] {
                *answer = ret;
            }
            all.push(EndedOperation { client, outcome, runs_again: false });
        }
        all
    }

    fn prepare_final_operations(&mut self) -> Vec<FinalRead> {
        let operations = P::final_operations(self.given);
        let mut reads = vec![FinalRead { clients: None, through: None }; operations.len()];
        // Client i usually talks to server i, so further clients would repeat the same reads.
        let count = self.invoked_at.len().min(self.given.cluster.servers.get());
        let count = if P::REPEATS_FINAL_OPERATIONS && count > 1 { count } else { 0 };
        if P::REPEATS_FINAL_OPERATIONS && P::HISTORY_PROPERTY.is_some() {
            let visits = self.visits.insert(Visits::new(self.given.cluster.servers.get()));
            self.invariants.push(Box::new(visits.clone()));
        }
        self.final_operations.clone_from(&operations);
        for (client, &node) in self.invoked_at[..count].iter().enumerate() {
            let route = |first| Route { client, node, is_required: false, unless_run: Some(first) };
            let routes = (0..operations.len()).map(route);
            reads.extend(routes.map(|route| FinalRead { clients: None, through: Some(route) }));
            self.final_operations.extend_from_slice(&operations);
        }
        reads
    }

    fn add_coverage(&mut self, coverage: &mut Coverage) {
        let (repetitions, advice) = if self.final_operations.is_empty() {
            (0, "define `final_operations`")
        } else {
            (self.invoked_at.len(), "give each server a client that reads from it")
        };
        let missed = self.visits.iter().flat_map(|visits| visits.missed(repetitions));
        coverage.warn(missed.filter(|&node| self.engine.incarnation(node) > 0).map(|node| {
            format!(
                "no final read has reached {node} after its crash, so a loss of its data can stay \
                 hidden: {advice}"
            )
        }));
    }

    fn describe_final_operation(&self, position: usize) -> String {
        format!("{:?}", self.final_operations[position])
    }

    fn is_led(&self) -> bool {
        P::is_led(self.engine.cluster())
    }

    fn converged(&self) -> Result<(), String> {
        P::converged(self.engine.cluster())
    }

    fn can_be_live(&self, damaged: &[NodeId]) -> bool {
        P::can_be_live(self.given, self.engine.cluster(), damaged)
    }

    fn judge(&mut self, is_skipped: &dyn Fn(&str) -> bool) -> Option<(String, Judgement)> {
        let property = P::HISTORY_PROPERTY.filter(|property| !is_skipped(property))?;
        Some((property.to_owned(), P::judge(self.engine.history(), CHECK_BUDGET_STEPS)))
    }

    fn state_in_words(&self, node: NodeId) -> Option<String> {
        self.engine.cluster().node(node).and_then(P::state_in_words)
    }
}

/// Returns whether operations have ended, or the verdict if the run cannot continue.
fn meaning(stop: Stop, now: Time) -> Result<bool, Verdict> {
    let (property, what) = match stop {
        Stop::Time => return Ok(false),
        Stop::Ended => return Ok(true),
        Stop::Violation(violation) => (violation.property, violation.what),
        Stop::Panic { node, message } => ("panic", format!("{node} panics: {message}")),
        Stop::Livelock { node, events } => (
            "livelock",
            format!("{events} events happened at the same virtual time, the last one at {node}"),
        ),
        Stop::Exhausted { events, waiting } => {
            let reason = format!("{events} events until {now}, and {waiting} more are pending");
            return Err(Verdict::Unknown(Unknown::GaveUp(reason)));
        }
    };
    Err(Verdict::Invalid(Finding { property: property.to_owned(), what, at: now }))
}

impl<P: Protocol, E: Engine<P::Node>> Nodes for TypedSimulation<'_, P, E> {
    fn now(&self) -> Time {
        self.engine.now()
    }
    fn stats(&self) -> Stats {
        self.engine.stats()
    }
    fn digest(&self) -> u64 {
        self.engine.digest()
    }
    fn probes(&self) -> Vec<u64> {
        self.engine.probes()
    }
    fn trace(&mut self, detail: TraceDetail) {
        self.engine.trace(detail);
    }
    fn take_trace(&mut self) -> Option<Trace> {
        self.engine.take_trace()
    }
    fn trace_fault(&mut self, nodes: &[NodeId], description: &str) {
        self.engine.trace_fault(nodes, || description.to_owned());
    }

    fn node_count(&self) -> usize {
        self.engine.cluster().len()
    }
    fn names(&self) -> &NodeNames {
        const { &NodeNames::NUMBERED }
    }
    fn status(&self, node: NodeId) -> Status {
        self.engine.cluster().status(node)
    }
    fn halted(&self, node: NodeId) -> Option<&str> {
        self.engine.halted(node)
    }
    fn server_state(&self, node: NodeId) -> ServerState {
        let state = self.engine.cluster().node(node);
        ServerState {
            node,
            up: self.status(node) == Status::Up,
            is_member: true,
            role: state.map_or("", Node::role),
            progress: state.map_or(0, Node::progress),
            syncing: self.engine.is_syncing(node),
            records: (!E::HAS_FILES).then(|| self.engine.durable_records(node)),
        }
    }
    fn progress(&self, node: NodeId) -> Option<u64> {
        self.engine.cluster().node(node).map(Node::progress)
    }
    fn leader(&self) -> Option<NodeId> {
        P::leader(self.engine.cluster())
    }

    fn set_links(&mut self, profile: &LinkProfile) {
        self.engine.set_links(profile);
    }
    fn set_link(&mut self, from: NodeId, to: NodeId, profile: &LinkProfile) {
        self.engine.set_link(from, to, profile);
    }
    fn set_sync_latency(&mut self, latency: &Latency) {
        self.engine.set_sync_latency(latency);
    }
    fn start_fault(&mut self, fault: AnyFault) -> Option<(AnyFault, Undo)> {
        // Only scenarios with services have the other kinds.
        let AnyFault::Node(fault) = fault else { return None };
        let (fault, undo) = inject::inject(&mut self.controls(), fault)?;
        Some((AnyFault::Node(fault), undo))
    }
    fn end_fault(&mut self, undo: &Undo, is_healed: bool) {
        if !is_healed {
            inject::undo(&mut self.controls(), undo);
        }
    }
    fn flap(&mut self, undo: &Undo, returns: Option<InFlight>) {
        match (undo, returns) {
            (Undo::ReconnectLinks(cuts), None) => self.engine.mend(cuts),
            (Undo::ReconnectLinks(cuts), Some(it)) => self.engine.cut(cuts, it == InFlight::Cut),
            _ => {}
        }
    }
    fn restart_halted(&mut self) {
        let all: Vec<NodeId> = (0..self.node_count()).map(NodeId::from_index).collect();
        inject::restart_halted(&mut self.controls(), &all);
    }

    fn observe_probes(&mut self, is_on: bool) {
        self.engine.observe_probes(is_on);
    }
    fn take_observed_probes(&mut self) -> Vec<(Arc<str>, NodeId)> {
        self.engine.take_observed_probes()
    }
    fn awaitable_probes(&mut self) -> Vec<&'static str> {
        self.engine.kernel().map_or(Vec::new(), |_| probes::names::<P::Node>().collect())
    }
    fn await_probes(&mut self, probes: &mut dyn Iterator<Item = &str>) {
        if let Some(world) = self.engine.kernel() {
            world.await_probes(probes);
        }
    }
    fn take_reached_probes(&mut self) -> Vec<(&'static str, NodeId)> {
        self.engine.kernel().map_or(Vec::new(), World::take_reached_probes)
    }
    fn record_moments(&mut self) {
        if let Some(world) = self.engine.kernel() {
            world.record_moments();
        }
    }
    fn take_moments(&mut self) -> Vec<Moment> {
        self.engine.kernel().map_or(Vec::new(), World::take_moments)
    }
}
