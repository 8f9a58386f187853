//! The result of a run with the type of the protocol removed.

use super::metrics::OperationMetrics;
use super::{Coverage, Request, Script, Verdict};
use crate::fault::{AnyFault, Injection, ServiceFault, Timed, merge};
use crate::protocol::Contradiction;
use crate::span::Span;
use crate::world::{Moment, Stats, Trace};
use serde_json::Value;
use splitbrain_core::{NodeId, Seed, Time};
use std::sync::Arc;

/// The result of one run, for any protocol.
#[derive(Clone, Debug)]
pub struct Report {
    /// The seed.
    pub seed: Seed,
    /// The verdict.
    pub verdict: Verdict,
    /// A digest of everything that happened.
    pub digest: u64,
    /// Event counters.
    pub stats: Stats,
    /// How often each probe was reached, also after healing, in the order of
    /// [`Case::probes`](crate::case::Case::probes).
    pub probes: Vec<u64>,
    /// The duration of the run in virtual time.
    pub virtual_time: Time,
    /// The time between healing and the first leader, if the scenario sets `leader_within`.
    pub leader_after_healing_ms: Option<u64>,
    /// The choices that the scenario leaves to the seed: drawn settings, kinds of faults and their
    /// frequency, and the quirks that programs have met.
    pub swarm: Option<String>,
    /// The injected faults, with the nodes that they affected.
    pub faults: Vec<Injection>,
    /// The operations that clients started in the safety phase. `None` if the run was not traced
    /// and violated no property, or if no script can repeat the failure: two runs of this seed
    /// differed, or code outside of the nodes panicked at the start or end of the run.
    pub operations: Option<Vec<Request<Value>>>,
    /// The operations in the counterexample, if the history is incorrect.
    pub contradiction: Contradiction,
    /// The final state of each node in words, if the run was traced.
    pub states: Option<Vec<String>>,
    /// The trace, if one was requested.
    pub trace: Option<Trace>,
    /// The history as JSON, one object per line, if the run was traced.
    pub history_jsonl: Option<Vec<u8>>,
}

impl Report {
    /// Returns the decisions of this run, so that another run can repeat them. The operations are
    /// only included if the run was traced or violated a property.
    pub fn script(&self) -> Script<Value> {
        Script { faults: Some(self.faults.clone()), operations: self.operations.clone() }
    }

    /// The faults that a replay injects, in the order of their starts. Drivers cause further ones.
    pub(crate) fn injected(&self) -> Vec<Timed<AnyFault>> {
        merge(&self.faults, self.service_faults())
    }

    pub(crate) fn service_faults(&self) -> &[Timed<ServiceFault>] {
        self.trace.as_ref().map_or(&[], |trace| &trace.system.faults)
    }

    pub(crate) fn stuck_since(&self) -> Option<Span> {
        self.trace.as_ref()?.system.stuck_since
    }

    /// Drops the history and the events. The result can still be repeated and shrunk.
    #[must_use]
    pub fn without_events(self) -> Report {
        let stuck_since = self.stuck_since();
        let faults = self.trace.map(|trace| trace.system.faults).filter(|all| !all.is_empty());
        let trace = faults.map(|faults| {
            let mut trace = Trace::new(crate::world::TraceDetail::Notes);
            (trace.system.faults, trace.system.stuck_since) = (faults, stuck_since);
            trace
        });
        Report { trace, history_jsonl: None, ..self }
    }
}

/// Everything that is known about a run. [`Report`] cannot get new fields, so they are here.
#[derive(Debug)]
#[non_exhaustive]
pub struct RunRecord {
    /// The report.
    pub report: Report,
    /// What the run has tested.
    pub coverage: Coverage,
    /// The latencies of the operations, if they were requested.
    pub metrics: OperationMetrics,
    /// In a guided search: the declared probes and the changes of roles, if the engine reports them.
    pub moments: Vec<Moment>,
    /// In a guided search: the [observed probes](crate::engine::Engine::OBSERVED_PROBE_KINDS) of
    /// the safety phase, in order, each with its node.
    pub observed: Vec<(Arc<str>, NodeId)>,
}

/// The record of a run of a guided search (`splitbrain hunt`).
pub type GuidedRun = RunRecord;

impl From<Report> for RunRecord {
    fn from(report: Report) -> RunRecord {
        let kinds = report.faults.iter().map(|injection| injection.fault.kind());
        RunRecord {
            coverage: Coverage::of_run(kinds, report.verdict == Verdict::Valid),
            report,
            metrics: OperationMetrics::default(),
            moments: Vec::new(),
            observed: Vec::new(),
        }
    }
}
