//! Runs one seed of a scenario: safety phase, healing, convergence, final reads, verdict.

mod agenda;
mod basis;
mod clients;
pub(crate) mod controls;
mod final_reads;
mod incident;
mod inject;
pub(crate) mod metrics;
mod outage;
mod phases;
mod rehearsal;
mod report;
pub(crate) mod simulation;
mod system_trace;
mod typed;
mod verdict;
mod visits;

pub use crate::coverage::{AssertionCoverage, CheckCoverage, Coverage, SourceCoverage};
pub(crate) use basis::{Basis, Refutation};
pub(crate) use incident::{Incident, IncidentKind};
pub(crate) use inject::Undo;
pub(crate) use phases::{HARNESS_PROPERTIES, SYSTEM_PROPERTIES, execute};
pub use report::{GuidedRun, Report, RunRecord};
pub(crate) use system_trace::SystemTrace;
pub use verdict::{Finding, Unknown, Verdict};

use crate::engine::Engine;
use crate::fault::{AnyFault, Injection, ServiceFault, Timed};
use crate::nemesis::{FaultPlan, Nemesis, Strike};
use crate::protocol::{Contradiction, Given, HistoryOf, OpOf, Protocol, WorldOf};
use crate::scenario::system::System;
use crate::scenario::{Additions, FullScenario, Invalid, ScenarioOf};
use crate::span::Span;
use crate::world::{Moment, Stats, Trace, TraceDetail};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use splitbrain_core::{Node, Seed, Time};
use std::collections::VecDeque;
use std::marker::PhantomData;
use typed::TypedSimulation;

/// Decisions that are made before a run starts. All other decisions are drawn from the seed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Script<Op> {
    /// The faults, with the nodes that they affect. `None`: draw them as the scenario specifies.
    pub faults: Option<Vec<Injection>>,
    /// The operations of the clients. `None`: draw them from the workload.
    pub operations: Option<Vec<Request<Op>>>,
}

impl<Op> Script<Op> {
    /// A script without any decisions: everything is drawn from the seed.
    pub const DRAWN: Script<Op> = Script { faults: None, operations: None };

    /// The number of faults and the number of operations in this script.
    pub fn counts(&self) -> (usize, usize) {
        (self.faults.as_ref().map_or(0, Vec::len), self.operations.as_ref().map_or(0, Vec::len))
    }

    /// The number of faults and operations together.
    pub fn decisions(&self) -> usize {
        let (faults, operations) = self.counts();
        faults + operations
    }
}

/// An operation of a client, and when it starts. It starts later if the client is still busy or its
/// node is down at that time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Request<Op> {
    /// The start time, counted from the start of the run.
    pub at: Span,
    /// The index of the client, from zero.
    pub client: u32,
    /// The operation.
    pub op: Op,
}

/// Returns the kind of an operation: the name in its field `f`, as in `{"f": "read", "key": 1}`, or
/// the name of its enum variant, as in `{"put": 1}`.
pub(crate) fn operation_kind(op: &Value) -> &str {
    match op {
        Value::String(name) => name,
        Value::Object(fields) => match fields.get("f") {
            Some(Value::String(name)) => name,
            _ => match fields.keys().next() {
                Some(variant) if fields.len() == 1 => variant,
                _ => "operation",
            },
        },
        _ => "operation",
    }
}

/// Where the faults of a run come from.
#[derive(Clone, Debug)]
pub(crate) enum FaultSource {
    Drawn(Nemesis),
    Scheduled(VecDeque<Timed<AnyFault>>),
}

/// The result of a run.
#[expect(missing_docs, reason = "`Report` documents the fields of the same names")]
#[derive(Debug)]
pub struct Run<P: Protocol> {
    pub seed: Seed,
    pub verdict: Verdict,
    pub digest: u64,
    pub stats: Stats,
    pub probes: Vec<u64>,
    pub virtual_time: Time,
    pub leader_after_healing_ms: Option<u64>,
    /// The sources of faults that this seed selected, and how frequent their faults are, if the
    /// scenario leaves that to the seed.
    pub swarm: Option<String>,
    pub faults: Vec<Injection>,
    /// The operations that clients started in the safety phase.
    pub operations: Vec<Request<OpOf<P>>>,
    /// The history of all operations.
    pub history: HistoryOf<P>,
    pub contradiction: Contradiction,
    pub states: Option<Vec<String>>,
    pub trace: Option<Trace>,
    /// The moments from which a guided search (`splitbrain hunt`) learns. Empty for other runs.
    pub moments: Vec<Moment>,
}

/// The number of steps that the history checker may use for one run.
pub(crate) const CHECK_BUDGET_STEPS: u64 = 5_000_000;

/// Runs one seed of a scenario in the [kernel](crate::World). The result depends only on the
/// arguments. `trace` does not influence the run.
pub fn run<P: Protocol>(
    scenario: &ScenarioOf<P::Settings>,
    seed: Seed,
    script: &Script<OpOf<P>>,
    trace: Option<TraceDetail>,
) -> Run<P> {
    let options = RunOptions::new(seed, script, trace, None);
    let scripted = script.operations.iter().flatten().map(|request| request.op.clone());
    let scripted: Vec<OpOf<P>> = scripted.collect();
    let given = Given::from(scenario);
    let FinishedRun { result: RunRecord { report, moments, .. }, history, operations } =
        run_on::<P, WorldOf<P>, _>(scenario, given, P::nodes(given), &options, &scripted);
    Run {
        seed,
        verdict: report.verdict,
        digest: report.digest,
        stats: report.stats,
        probes: report.probes,
        virtual_time: report.virtual_time,
        leader_after_healing_ms: report.leader_after_healing_ms,
        swarm: report.swarm,
        faults: report.faults,
        operations,
        history,
        contradiction: report.contradiction,
        states: report.states,
        trace: report.trace,
        moments,
    }
}

/// The faults of a run of a guided search (`splitbrain hunt`).
#[derive(Clone, Copy)]
pub(crate) struct Guidance<'a> {
    pub(crate) faults: &'a FaultPlan,
    pub(crate) strikes: &'a [Strike],
}

/// The inputs of a run that do not depend on the protocol.
pub(crate) struct RunOptions<'a> {
    seed: Seed,
    faults: Option<&'a [Injection]>,
    /// The times and clients of the operations in the script.
    starts: Option<Vec<Request<()>>>,
    trace: Option<TraceDetail>,
    guidance: Option<Guidance<'a>>,
    additions: &'a Additions,
    system: Option<&'a System>,
    /// The faults that belong to the script, but that it cannot hold.
    service_faults: &'a [Timed<ServiceFault>],
    draws_no_stalls: bool,
    /// The violated property of the replay file.
    recorded: Option<&'a str>,
}

impl<'a> RunOptions<'a> {
    /// With `guidance`, its faults replace those of the script, and the run records its moments.
    pub(crate) fn new<Op>(
        seed: Seed,
        script: &'a Script<Op>,
        trace: Option<TraceDetail>,
        guidance: Option<Guidance<'a>>,
    ) -> RunOptions<'a> {
        let start =
            |request: &Request<Op>| Request { at: request.at, client: request.client, op: () };
        let starts = script.operations.as_ref().map(|all| all.iter().map(start).collect());
        let additions = const { &Additions::NONE };
        RunOptions {
            seed,
            faults: script.faults.as_deref(),
            starts,
            trace,
            guidance,
            additions,
            system: None,
            service_faults: &[],
            draws_no_stalls: false,
            recorded: None,
        }
    }

    /// Adds what [`ScenarioOf`] lacks.
    pub(crate) fn within<S>(self, scenario: &'a FullScenario<S>) -> RunOptions<'a> {
        RunOptions {
            additions: &scenario.additions,
            system: scenario.system.as_deref(),
            service_faults: &scenario.recorded.service_faults,
            draws_no_stalls: scenario.recorded.draws_no_stalls,
            recorded: scenario.recorded.property.as_deref(),
            ..self
        }
    }
}

/// The result of [`run_on`].
pub(crate) struct FinishedRun<P: Protocol> {
    /// Its report lacks the operations and the history.
    pub(crate) result: RunRecord,
    pub(crate) history: HistoryOf<P>,
    pub(crate) operations: Vec<Request<OpOf<P>>>,
}

/// Like [`run`], but in any engine. The settings come from `given`, and the operations of the
/// script from `scripted`.
pub(crate) fn run_on<P: Protocol, E: Engine<P::Node>, S>(
    scenario: &ScenarioOf<S>,
    given: Given<'_, P::Settings>,
    nodes: Vec<<P::Node as Node>::Config>,
    options: &RunOptions<'_>,
    scripted: &[OpOf<P>],
) -> FinishedRun<P> {
    let ScenarioOf { network, checks, expect, .. } = scenario;
    let expected = options.recorded.or(expect.property.as_deref());
    let mut world = TypedSimulation::<P, E>::new(
        options.seed,
        given,
        nodes,
        network,
        checks,
        expected,
        scripted,
    );
    world.set_file_system(options.additions.disk.unwrap_or_default().file_system);
    let recorder = (options.trace == Some(TraceDetail::Everything)).then(|| world.record_holds());
    let (mut result, starts) = execute(scenario, options, &mut world);
    let (history, operations) = world.finish(&starts);
    if let (Some(recorder), Some(trace)) = (recorder, &mut result.report.trace) {
        recorder.finish(&|| P::marks(&history), trace);
    }
    FinishedRun { result, history, operations }
}

/// Checks that an engine has the methods that the faults and the links of a scenario need.
pub(crate) fn check_methods<N: Node, E: Engine<N>, S>(
    scenario: &FullScenario<S>,
    nodes: Vec<N::Config>,
) -> Result<(), Invalid> {
    let mut engine = E::new(Seed(0), &scenario.network.world_config(), nodes);
    rehearsal::rehearse(&mut inject::Controlled(&mut engine, PhantomData), scenario)
}

#[cfg(test)]
mod tests;
