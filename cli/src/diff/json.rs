//! Writes the differences between two runs as JSON.

use super::{Side, changed_code};
use serde::Serialize;
use serde_json::{Value, json};
use splitbrain::NodeNames;
use splitbrain::compare::{Comparison, FirstDifference, InRun, ListDifference, SettingDifference};
use splitbrain::run::{Report, Verdict};
use splitbrain::world::TraceEvent;

pub(super) fn object(a: &Side, b: &Side, comparison: &Comparison) -> Value {
    let setting =
        |SettingDifference { key, a, b }: &SettingDifference| json!({ "key": key, "a": a, "b": b });
    let names = [a, b].map(|side| side.run.case.node_names());
    json!({
        "a": side(a, &comparison.a),
        "b": side(b, &comparison.b),
        "same": comparison.is_same(),
        "settings": comparison.settings.iter().map(setting).collect::<Vec<_>>(),
        "faults": list(&comparison.faults),
        "all_faults": list(&comparison.all_faults()),
        "operations": list(&comparison.operations),
        "first_difference": comparison.first_difference.as_ref().map(|first| first_difference(first, names)),
    })
}

fn side(side: &Side, report: &Report) -> Value {
    let (verdict, property, explanation) = match &report.verdict {
        Verdict::Valid => ("valid", None, None),
        Verdict::Invalid(finding) => {
            ("invalid", Some(&finding.property), Some(finding.what.clone()))
        }
        Verdict::Unknown(reason) => ("unknown", None, Some(reason.to_string())),
    };
    json!({
        "run": side.name,
        "scenario": side.run.case.name(),
        "seed": side.run.seed,
        "digest": format!("{:016x}", report.digest),
        "as_recorded": side.replay.as_ref().map(|_| changed_code(side, report).is_none()),
        "verdict": verdict,
        "property": property,
        "explanation": explanation,
    })
}

fn list<T: Serialize>(list: &ListDifference<T>) -> Value {
    json!({ "same": list.same, "only_a": list.only_a, "only_b": list.only_b })
}

fn first_difference(first: &FirstDifference, [a, b]: [&NodeNames; 2]) -> Value {
    let event = |event: &TraceEvent, names| json!({ "time_ns": event.at.as_nanos(), "event": event.what.describe(names) });
    let events =
        |events: &[TraceEvent], names| events.iter().map(|it| event(it, names)).collect::<Vec<_>>();
    let before = first.before.iter().map(|before| {
        let mut object = event(&before.event, if before.run == InRun::OnlyB { b } else { a });
        object["run"] = match before.run {
            InRun::Both => "both",
            InRun::OnlyA => "a",
            InRun::OnlyB => "b",
        }
        .into();
        object
    });
    json!({
        "time_ns": first.at().as_nanos(),
        "index_a": first.index_a,
        "index_b": first.index_b,
        "before": before.collect::<Vec<_>>(),
        "a": events(&first.a, a),
        "b": events(&first.b, b),
        "notes_a": events(&first.notes_a, a),
        "notes_b": events(&first.notes_b, b),
    })
}
