//! A failing run of a search, with what is known about it.

use super::search::steps;
use crate::case::{Case, RunInput, RunSize, service_faults, with_service_faults};
use crate::fault::{self, AnyFault, Timed};
use crate::protocol::Contradiction;
use crate::replay::Proof;
use crate::run::{Finding, Report, Script};
use crate::span::Span;
use serde_json::Value;
use splitbrain_core::Seed;
use std::sync::Arc;

/// A failing run. Shrinking keeps the smallest one so far.
#[derive(Clone, Debug)]
pub(super) struct Best {
    pub(super) case: Arc<dyn Case>,
    pub(super) seed: Seed,
    pub(super) script: Script<Value>,
    pub(super) finding: Finding,
    /// The cost of this run.
    pub(super) steps: u64,
    /// See [`Report::stuck_since`].
    pub(super) stuck_since: Option<Span>,
    pub(super) contradiction: Contradiction,
    /// Only the search of a slow run adds to this.
    pub(super) proof: Proof,
}

impl Best {
    /// `report` is the result of `run`.
    pub(super) fn new(run: RunInput, report: &Report, finding: &Finding) -> Best {
        let RunInput { case, seed, script } = run;
        Best {
            steps: steps(&*case, report),
            case,
            seed,
            script,
            finding: finding.clone(),
            stuck_since: report.stuck_since(),
            contradiction: report.contradiction.clone(),
            proof: Proof::of_digest(report.digest),
        }
    }

    /// Like [`new`](Best::new), with only the faults and operations that have happened. Positions in
    /// the script are then those in the report.
    pub(super) fn as_happened(run: &RunInput, report: &Report, finding: &Finding) -> Best {
        let case = with_service_faults(&run.case, run.seed, report.service_faults().to_vec());
        let mut script = report.script();
        script.operations = script.operations.or_else(|| run.script.operations.clone());
        Best::new(RunInput { case, seed: run.seed, script }, report, finding)
    }

    pub(super) fn input(&self) -> RunInput {
        RunInput { case: Arc::clone(&self.case), seed: self.seed, script: self.script.clone() }
    }

    /// The faults of all kinds, in the order of [`Report::injected`].
    pub(super) fn faults(&self) -> Vec<Timed<AnyFault>> {
        fault::merge(super::faults_of(&self.script), service_faults(&*self.case))
    }

    pub(super) fn size(&self) -> RunSize {
        RunSize::of(&*self.case, &self.script)
    }

    pub(super) fn decisions(&self) -> usize {
        self.size().decisions()
    }
}
