//! Prints the differences between two runs as text.

use super::{Side, changed_code};
use serde_json::Value;
use splitbrain::NodeNames;
use splitbrain::case::Case;
use splitbrain::compare::{Comparison, FirstDifference, InRun, ListDifference};
use splitbrain::report::RunFault;
use splitbrain::run::{Report, Request, Verdict};
use std::io::{self, Write};

/// Maximum number of faults or operations to list for each run.
const LISTED_MAX: usize = 10;

pub(super) fn print(
    a: &Side,
    b: &Side,
    comparison: &Comparison,
    out: &mut dyn Write,
) -> io::Result<()> {
    print_side("A", a, &comparison.a, out)?;
    print_side("B", b, &comparison.b, out)?;
    writeln!(out)?;
    print_settings(comparison, out)?;
    let fault = |it: &RunFault| format!("{} for {}: {}", it.at, it.lasting, it.description);
    print_list("faults", &comparison.all_faults(), &fault, out)?;
    let operation =
        |Request { at, client, op }: &Request<Value>| format!("{at}: client {client} starts {op}");
    let cases = [&*a.run.case, &*b.run.case];
    if cases.iter().any(|case| case.generates_operations()) {
        print_list("operations", &comparison.operations, &operation, out)?;
    }
    if let Some(first) = &comparison.first_difference {
        return print_events(first, cases.map(Case::node_names), out);
    }
    let events = comparison.a.trace.as_ref().map_or(0, |trace| trace.events.len());
    writeln!(out, "events: no difference ({events} in both)")
}

fn print_side(label: &str, side: &Side, report: &Report, out: &mut dyn Write) -> io::Result<()> {
    writeln!(out, "{label}: {}", side.name)?;
    if let Verdict::Invalid(finding) = &report.verdict {
        let first_line = finding.what.lines().next().unwrap_or_default();
        writeln!(out, "   invalid: {} at {}: {first_line}", finding.property, finding.at)?;
    } else {
        writeln!(out, "   {}", report.verdict)?;
    }
    match changed_code(side, report) {
        Some(changed) => writeln!(out, "   {changed}"),
        None => Ok(()),
    }
}

fn print_settings(comparison: &Comparison, out: &mut dyn Write) -> io::Result<()> {
    if comparison.settings.is_empty() {
        return writeln!(out, "settings: no difference");
    }
    writeln!(out, "settings:")?;
    let value = |value: &Option<Value>| match value {
        None => "not set".to_owned(),
        // The commands and files of a system can have several lines.
        Some(Value::String(text)) if !text.contains(char::is_control) => text.clone(),
        Some(value) => value.to_string(),
    };
    for setting in &comparison.settings {
        writeln!(out, "  {}: A {}, B {}", setting.key, value(&setting.a), value(&setting.b))?;
    }
    Ok(())
}

fn print_list<T>(
    name: &str,
    list: &ListDifference<T>,
    describe: &dyn Fn(&T) -> String,
    out: &mut dyn Write,
) -> io::Result<()> {
    let ListDifference { only_a, only_b, same } = list;
    if list.is_same() {
        return match same {
            0 => writeln!(out, "{name}: none"),
            _ => writeln!(out, "{name}: no difference ({same} in both)"),
        };
    }
    writeln!(
        out,
        "{name}: {} only in A, {} only in B, {same} in both",
        only_a.len(),
        only_b.len()
    )?;
    for (label, items) in [("A", only_a), ("B", only_b)] {
        for item in items.iter().take(LISTED_MAX) {
            writeln!(out, "  {label}  {}", describe(item))?;
        }
        if items.len() > LISTED_MAX {
            writeln!(out, "  {label}  .. and {} more", items.len() - LISTED_MAX)?;
        }
    }
    Ok(())
}

fn print_events(
    first: &FirstDifference,
    [a, b]: [&NodeNames; 2],
    out: &mut dyn Write,
) -> io::Result<()> {
    writeln!(out, "first different event, at {}:", first.at())?;
    for before in &first.before {
        let (label, names) = match before.run {
            InRun::Both => (" ", a),
            InRun::OnlyA => ("A", a),
            InRun::OnlyB => ("B", b),
        };
        writeln!(out, "  {label}  {}", before.event.describe(names))?;
    }
    for (label, events, names) in [("A", &first.a, a), ("B", &first.b, b)] {
        for event in events {
            writeln!(out, "  {label}  {}", event.describe(names))?;
        }
        if events.is_empty() {
            writeln!(out, "  {label}  (the run has ended)")?;
        }
    }
    writeln!(out, "next notes of the nodes:")?;
    for (label, notes, names) in [("A", &first.notes_a, a), ("B", &first.notes_b, b)] {
        for note in notes {
            writeln!(out, "  {label}  {}", note.describe(names))?;
        }
        if notes.is_empty() {
            writeln!(out, "  {label}  (none)")?;
        }
    }
    Ok(())
}
