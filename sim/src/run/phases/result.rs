//! The verdict, the coverage and the report of a run whose phases have ended.

use super::{ActiveRun, skipped};
use crate::fault::{self, ServiceFault, Timed};
use crate::protocol::Judgement;
use crate::run::outage::OutageWatch;
use crate::run::{Basis, Coverage, FaultSource, Refutation, Report, Request, Unknown, Verdict};
use crate::span::Span;
use crate::world::{Trace, TraceDetail};
use splitbrain_core::{NodeId, Status, Time};

impl<S> ActiveRun<'_, S> {
    /// Returns the verdict on a run that violated no invariant: checks the history and the
    /// requirements of the scenario.
    pub(super) fn judge(&mut self) -> Verdict {
        let checks = &self.scenario.checks;
        let (judged, offers) =
            Refutation::collect(|| self.world.judge(&|property| skipped(checks, property)));
        match judged {
            None | Some((_, Judgement::Valid)) => {}
            Some((property, Judgement::Invalid { what, contradiction })) => {
                self.basis = offers.reported(&what, &contradiction).map(Basis::Refuted);
                self.contradiction = contradiction;
                return self.violation(&property, what);
            }
            Some((_, Judgement::Unknown(reason))) => {
                return Verdict::Unknown(Unknown::GaveUp(reason));
            }
        }
        if let Some(missing) = self.unmet_requirement() {
            return Verdict::Unknown(Unknown::Vacuous(missing));
        }
        let Some(reason) = self.unrecoverable.clone() else { return Verdict::Valid };
        self.basis = Some(Basis::Unrecoverable(self.faults.damaged.iter().copied().collect()));
        Verdict::Unknown(Unknown::Unrecoverable(reason))
    }

    /// Describes the first requirement of the scenario that was not met.
    fn unmet_requirement(&self) -> Option<String> {
        // A script may lack kinds of operations because shrinking has removed them.
        let outages = self.outages.as_ref().filter(|_| !self.is_scripted);
        if let Some(missing) = outages.and_then(OutageWatch::missing_kind) {
            return Some(missing);
        }
        let faults = (self.faults.effective(self.world).count() + self.world.own_faults()) as u64;
        let require = &self.scenario.require;
        let (name, min, found) = require.first_unmet(&self.safety_stats?, self.leaders, faults)?;
        Some(format!("{found} {}, but the scenario requires {min}", name.replace('_', " ")))
    }

    /// Describes the final state of each node.
    fn states(&self) -> Vec<String> {
        let state = |node| match self.world.status(node) {
            Status::Paused => {
                self.world.state_in_words(node).map(|words| format!("paused: {words}"))
            }
            _ if self.world.progress(node).is_none() => Some("down".to_owned()),
            _ => self.world.state_in_words(node),
        };
        let nodes = (0..self.world.node_count()).map(NodeId::from_index);
        nodes.map(|node| state(node).unwrap_or_default()).collect()
    }

    pub(super) fn coverage(&mut self, verdict: &Verdict) -> Coverage {
        let kinds =
            self.faults.effective(self.world).map(|index| self.faults.injected[index].fault.kind());
        let is_valid = *verdict == Verdict::Valid && self.world.own_faults() == 0;
        let mut coverage = Coverage::of_run(kinds, is_valid);
        coverage.sources = self.faults.coverage(self.world, self.safety_stats.is_some());
        coverage.warn(std::mem::take(&mut self.warnings));
        self.world.add_coverage(&mut coverage);
        coverage
    }

    pub(super) fn finish(
        self,
        verdict: Verdict,
        stalls: Vec<Timed<ServiceFault>>,
    ) -> (Report, Vec<Request<()>>) {
        let mut trace = self.world.take_trace();
        let states = trace.as_ref().map(|_| self.states());
        if let Some(trace) = &mut trace {
            trace.basis = self.basis.map(Box::new);
        }
        let (faults, mut service_faults) = fault::split(self.faults.injected);
        service_faults.extend(stalls);
        service_faults.sort_by_key(|fault| fault.at);
        if !service_faults.is_empty() {
            let trace = trace.get_or_insert_with(|| Trace::new(TraceDetail::Notes));
            trace.system.faults = service_faults;
            trace.system.stuck_since =
                self.world.stuck_since().map(|at| Span(at.since(Time::ZERO)));
        }
        let of_faults = match &self.faults.source {
            FaultSource::Drawn(nemesis) => nemesis.describe_choices(),
            FaultSource::Scheduled(_) => None,
        };
        let choices = of_faults.into_iter().chain(self.world.describe_choices());
        let report = Report {
            seed: self.seed,
            verdict,
            digest: self.world.digest(),
            stats: self.world.stats(),
            probes: self.world.probes(),
            virtual_time: self.world.now(),
            leader_after_healing_ms: self.leader_after_healing_ms,
            swarm: choices.reduce(|first, second| format!("{first}; {second}")),
            faults,
            operations: None,
            contradiction: self.contradiction,
            states,
            trace,
            history_jsonl: None,
        };
        (report, self.clients.started)
    }
}
