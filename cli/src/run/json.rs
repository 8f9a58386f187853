//! The results of a scenario as JSON. `docs/cli.md` describes the fields.

use super::ScenarioRun;
use splitbrain::Seed;
use splitbrain::campaign::{DistinctFailure, ExpectationResult, HuntSummary, Summary};
use splitbrain::report::FailureFolder;
use splitbrain::run::Finding;

impl ScenarioRun<'_> {
    pub(super) fn json(&self) -> serde_json::Value {
        let Summary {
            first,
            seeds,
            valid,
            invalid,
            unknown,
            stats,
            virtual_ns,
            leader_after_healing_ms,
            digest,
            failures,
            unknowns,
            distinct,
            probes,
        } = &self.outcome.summary;
        // JSON must be Unicode, but a path may contain other bytes.
        let replay = |folder: Option<&FailureFolder>| {
            folder.map(|folder| folder.replay.display().to_string())
        };
        let failure = |(index, (seed, finding)): (usize, &(Seed, Finding))| {
            let shrunk = self.shrunk.iter().find(|(shrunk_seed, ..)| shrunk_seed == seed);
            let shrunk = shrunk.map(|(_, shrunk, folder)| {
                serde_json::json!({ "decisions": shrunk.decisions(), "finished": !self.unfinished.contains(seed), "seed": shrunk.seed, "runs": shrunk.runs, "steps": shrunk.steps, "replay": replay(Some(folder)) })
            });
            serde_json::json!({
                "seed": seed,
                "property": finding.property,
                "what": finding.what,
                "at_ns": finding.at.as_nanos(),
                "evidence": self.evidence.get(seed),
                "replay": replay(self.folder(index)),
                "shrunk": shrunk,
            })
        };
        let distinct_failure = |failure: &DistinctFailure| {
            serde_json::json!({
                "property": failure.property,
                "shape": failure.shape.as_ref().map(ToString::to_string),
                "seeds": failure.seeds,
                "first_seed": failure.first,
                "replay": replay(self.smallest_replay(failure.first)),
            })
        };
        let coverage = &self.outcome.coverage;
        let resumed_from = self.outcome.done_before.map(|done| first.0.saturating_add(done));
        let mut object = serde_json::json!({
            "scenario": self.case.name(),
            "engine": self.case.engine(),
            "first_seed": first,
            "seeds": seeds,
            "valid": valid,
            "invalid": invalid,
            "unknown": unknown,
            "expected": self.expected(),
            "met": self.outcome.result == ExpectationResult::Yes,
            "events": stats.events,
            "messages": stats.messages_sent,
            "ops": stats.ops_invoked,
            "virtual_seconds": *virtual_ns as f64 / 1e9,
            "leader_after_healing_ms": leader_after_healing_ms,
            "wall_seconds": self.outcome.wall.as_secs_f64(),
            "digest": format!("{digest:016x}"),
            "failures": failures.iter().enumerate().map(failure).collect::<Vec<_>>(),
            "distinct": distinct.iter().map(distinct_failure).collect::<Vec<_>>(),
            "distinct_finished": self.is_grouping_finished,
            "ended": self.outcome.ended.name(),
            "resumed_from": resumed_from,
            "unknowns": unknowns.iter().map(|(seed, reason)| serde_json::json!({ "seed": seed, "why": reason.to_string() })).collect::<Vec<_>>(),
            "stats": stats,
            "probes": probes,
            "faults": coverage.faults,
            "valid_without_faults": coverage.valid_without_faults,
            "repeated": coverage.repeated,
        });
        if let Some(HuntSummary { fresh, sequences, role_combinations, .. }) = &self.outcome.hunt {
            object["hunt"] = serde_json::json!({
                "fresh": fresh,
                "continued": seeds - fresh,
                "sequences": sequences,
                "role_combinations": role_combinations,
            });
        }
        if !coverage.checks.is_empty() {
            object["checks"] = serde_json::json!(coverage.checks);
        }
        if !coverage.assertions.is_empty() {
            object["assertions"] = serde_json::json!(coverage.assertions);
        }
        if !coverage.test_commands.is_empty() {
            object["test_commands"] = serde_json::json!(coverage.test_commands);
        }
        let warnings = coverage.all_warnings(self.case);
        if !warnings.is_empty() {
            object["warnings"] = warnings.into();
        }
        object
    }
}
