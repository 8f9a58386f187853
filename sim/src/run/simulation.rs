//! Everything in a run that depends on the type of the protocol.
//!
//! The phases, clients and faults of a run only see the trait object [`Simulation`], so they are
//! compiled once and not for each protocol. They call it a few times per operation or fault. The
//! loop over the events stays inside the engine, where the type of the nodes is known.

use super::controls::Nodes;
use super::{CHECK_BUDGET_STEPS, Request};
use crate::annotation::Recorder;
use crate::engine::Engine;
use crate::protocol::{Given, HistoryOf, Judgement, OpOf, Protocol, RetOf};
use crate::scenario::{Checks, NetworkSpec};
use crate::world::{Stop, WorldConfig};
use serde_json::Value;
use splitbrain_core::{Invariant, Node, NodeId, Outcome, Rng, Seed, Time};
use splitbrain_history::ProcessId;

/// The source of an operation.
pub(super) enum OperationSource<'a> {
    /// The protocol draws it. `nth` is different for every operation of a run.
    Drawn { nth: u64, rng: &'a mut Rng },
    /// It has this position in the script.
    Scripted(usize),
    /// It has this position among the final operations.
    Final(usize),
}

/// An operation of the last phase.
#[derive(Clone, Copy, Debug)]
pub(super) struct FinalRead {
    /// `None` if any client can run it, through any server.
    pub(super) through: Option<Route>,
}

/// The way of a [`FinalRead`] to one server.
#[derive(Clone, Copy, Debug)]
pub(super) struct Route {
    pub(super) client: usize,
    /// The server, or the node of the client if only the client knows its server.
    pub(super) node: NodeId,
    /// Whether a failure violates a property. Otherwise, it causes a warning.
    pub(super) is_required: bool,
    /// The position of a read of the first round. If this client has run it, this one is left out.
    pub(super) unless_run: Option<usize>,
}

/// An operation that has ended, without its result.
#[derive(Clone, Copy, Debug)]
pub(super) struct EndedOperation {
    pub(super) client: usize,
    pub(super) outcome: OutcomeKind,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum OutcomeKind {
    Ok,
    Fail,
    Info,
}

/// A protocol in an engine. [`Protocol`] documents the methods of the same names.
pub(super) trait Simulation: Nodes {
    /// Runs the engine, and checks the invariants after every event.
    fn run_until(&mut self, until: Time) -> Stop;
    fn invoked_at(&self) -> &[NodeId];
    /// Starts an operation of a client.
    fn invoke(&mut self, client: usize, process: ProcessId, source: OperationSource<'_>);
    /// Returns an operation of the safety phase as JSON. `position` is its index in the order in
    /// which the operations started.
    fn started_operation(&self, position: usize) -> Value;
    fn take_ended(&mut self) -> Vec<EndedOperation>;
    /// Asks the protocol for its final operations.
    fn prepare_final_operations(&mut self) -> Vec<FinalRead>;
    fn describe_final_operation(&self, position: usize) -> String;
    fn is_led(&self) -> bool;
    fn converged(&self) -> Result<(), String>;
    fn can_be_live(&self, damaged: &[NodeId]) -> bool;
    fn history_property(&self) -> Option<&'static str>;
    fn judge(&self) -> Judgement;
    fn state_in_words(&self, node: NodeId) -> Option<String>;
}

/// An operation, with its result if it has succeeded.
type Answered<P> = (OpOf<P>, Option<RetOf<P>>);

/// The protocol `P` in the engine `E`.
pub(super) struct TypedSimulation<'a, P: Protocol, E> {
    pub(super) engine: E,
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
}

impl<'a, P: Protocol, E: Engine<P::Node>> TypedSimulation<'a, P, E> {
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
        let config = WorldConfig {
            links: network.profile(),
            sync_latency: network.sync,
            ..WorldConfig::default()
        };
        let engine = E::new(seed, &config, nodes);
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
        }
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
    fn run_until(&mut self, until: Time) -> Stop {
        self.engine.run_until(until, &mut self.invariants)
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
            all.push(EndedOperation { client, outcome });
        }
        all
    }

    fn prepare_final_operations(&mut self) -> Vec<FinalRead> {
        let operations = P::final_operations(self.given);
        let mut reads = vec![FinalRead { through: None }; operations.len()];
        // Client i usually talks to server i, so further clients would repeat the same reads.
        let count = self.invoked_at.len().min(self.given.cluster.servers.get());
        let count = if P::REPEATS_FINAL_OPERATIONS && count > 1 { count } else { 0 };
        self.final_operations.clone_from(&operations);
        for (client, &node) in self.invoked_at[..count].iter().enumerate() {
            let route = |first| Route { client, node, is_required: false, unless_run: Some(first) };
            let routes = (0..operations.len()).map(route);
            reads.extend(routes.map(|route| FinalRead { through: Some(route) }));
            self.final_operations.extend_from_slice(&operations);
        }
        reads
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

    fn history_property(&self) -> Option<&'static str> {
        P::HISTORY_PROPERTY
    }

    fn judge(&self) -> Judgement {
        P::judge(self.engine.history(), CHECK_BUDGET_STEPS)
    }

    fn state_in_words(&self, node: NodeId) -> Option<String> {
        self.engine.cluster().node(node).and_then(P::state_in_words)
    }
}
