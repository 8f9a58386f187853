//! What a traced run knows about its violation, as data for other programs.

use super::diagram::{Operations, operations};
use crate::run::{Basis, Incident, IncidentKind, Report, Verdict};
use crate::volume::Loss;
use serde::Serialize;
use serde_json::{Value, json};
use splitbrain_core::NodeId;
use splitbrain_history::{Counterexample, Outcome};
use std::path::Path;

/// A loss of power lists this many changes.
const LOSSES_MAX: usize = 100;

/// The data behind a [`Finding`](crate::run::Finding). `docs/cli.md` describes its JSON form.
#[derive(Clone, Debug, Serialize)]
pub struct Evidence {
    hosts: Vec<String>,
    subjects: Vec<String>,
    operations: Vec<Value>,
    counterexample: Option<Counterexample>,
    incidents: Vec<Value>,
}

impl Evidence {
    /// Returns `None` unless the run is traced and violates a property.
    pub fn of(report: &Report) -> Option<Evidence> {
        let (Verdict::Invalid(_), Some(trace)) = (&report.verdict, &report.trace) else {
            return None;
        };
        let (system, Operations { bars, places }) = (&trace.system, operations(trace));
        let operation = |&position: &usize| {
            let bar = bars.get(position)?;
            let outcome = match bar.outcome {
                Outcome::Ok(()) => "ok",
                Outcome::Fail => "fail",
                Outcome::Info => "info",
            };
            Some(json!({
                "operation": position,
                "words": bar.words,
                "outcome": outcome,
                "process": bar.process.0,
                "host": system.names.of(NodeId::from_index(places[position])),
                "start_ns": bar.invoked.time_ns,
                "end_ns": bar.completed.map(|point| point.time_ns),
            }))
        };
        let incident = |Incident { at, host, kind }: &Incident| {
            let mut object = incident_json(kind);
            object["at_ns"] = at.as_nanos().into();
            object["host"] = system.names.of(*host).into();
            object
        };
        Some(Evidence {
            hosts: system.violation_hosts.iter().map(|host| system.names.of(*host)).collect(),
            subjects: system.subjects.clone(),
            operations: report.contradiction.operations.iter().filter_map(operation).collect(),
            counterexample: match trace.basis.as_deref() {
                Some(Basis::Refuted(refutation)) => Some(refutation.counterexample.clone()),
                _ => None,
            },
            incidents: system.incidents.iter().map(incident).collect(),
        })
    }
}

fn incident_json(kind: &IncidentKind) -> Value {
    match kind {
        IncidentKind::Losses(losses) => {
            let listed: Vec<Value> = losses.iter().take(LOSSES_MAX).map(loss_json).collect();
            json!({ "kind": "losses", "count": losses.len(), "losses": listed })
        }
        IncidentKind::WrongBit { file, offset } => {
            json!({ "kind": "wrong-bit", "path": text(file), "offset": offset })
        }
        IncidentKind::Halt(reason) => json!({ "kind": "halt", "reason": reason }),
    }
}

fn loss_json(loss: &Loss) -> Value {
    let of_one = |kind: &str, path: &Path| json!({ "kind": kind, "path": text(path) });
    let of_two = |kind: &str, path: &Path, to: &Path| json!({ "kind": kind, "path": text(path), "to": text(to) });
    match loss {
        Loss::Creation(path) => of_one("creation", path),
        Loss::Removal(path) => of_one("removal", path),
        Loss::Size(path) => of_one("size", path),
        Loss::Rename { from, to } => of_two("rename", from, to),
        Loss::Exchange(one, other) => of_two("exchange", one, other),
        Loss::Bytes(path, bytes) => {
            json!({ "kind": "bytes", "path": text(path), "start": bytes.start, "end": bytes.end })
        }
    }
}

/// JSON must be Unicode, but a path may contain other bytes.
fn text(path: &Path) -> String {
    path.display().to_string()
}
