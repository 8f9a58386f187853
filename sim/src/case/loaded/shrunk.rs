//! The changes that only the search of a slow run makes to a scenario.

use super::{Case, LoadedCase, validate_for_protocol};
use crate::replay::Proof;
use crate::scenario::system::{DriverSpec, When};
use crate::span::Span;
use splitbrain_core::Seed;
use std::sync::Arc;

/// The checkers of these workloads are right about any start of a history. Others, such as that of a
/// queue, would miss the final reads.
const WITHOUT_FINAL_READS: [&str; 6] =
    ["key-value", "lock", "list-append", "rw-register", "bank", "unique-ids"];

impl LoadedCase {
    pub(crate) fn proof(&self) -> Option<&Proof> {
        self.scenario.recorded.proof.as_deref()
    }

    /// Replaces the proof, and the `[draw]` table by the values of this seed.
    pub(crate) fn with_proof(&self, seed: Seed, proof: Option<Proof>) -> Box<dyn Case> {
        let mut scenario = self.fixed_by(seed);
        scenario.recorded.proof = proof.map(Arc::new);
        self.with_scenario(scenario)
    }

    /// Returns the scenario whose runs end with their safety phase: they wait neither for open
    /// operations nor for final reads. The safety phase itself stays the same. `None` if such a run
    /// cannot judge `property`. `is_of_history` says that a history has violated it.
    pub(crate) fn ending_early(
        &self,
        property: &str,
        is_of_history: bool,
    ) -> Option<Box<dyn Case>> {
        let mut skipped = vec!["convergence", "final-reads", "leader-after-healing"];
        if let Some(system) = self.system() {
            for (name, spec) in &system.spec.properties {
                let is_late = spec.commands().any(|(when, ..)| when != When::Always);
                skipped.extend(is_late.then_some(name.as_str()));
            }
            let needs_final_reads = |driver: &&DriverSpec| {
                driver.workload.as_deref().is_none_or(|it| !WITHOUT_FINAL_READS.contains(&it))
            };
            let drivers = system.spec.drivers.values().filter(needs_final_reads);
            skipped.extend(drivers.filter_map(DriverSpec::history_property));
        } else if is_of_history && property != "linearizability" {
            return None;
        }
        if skipped.contains(&property) || !self.combinations.is_empty() {
            return None;
        }
        let mut scenario = self.scenario.clone();
        // A replay file needs a time above zero.
        (scenario.converge_within, scenario.leader_within) = (Span::from_millis(1), None);
        scenario.expect.property.take_if(|expected| skipped.contains(&expected.as_str()));
        for name in skipped {
            if scenario.checks.skip.iter().all(|other| other != name) {
                scenario.checks.skip.push(name.to_owned());
            }
        }
        validate_for_protocol(self.entry.protocol, &mut scenario).ok()?;
        Some(self.with_scenario(scenario))
    }
}
