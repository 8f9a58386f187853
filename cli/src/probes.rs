//! Prints the probes of a campaign: their numbers, and on request the probes that the scenario
//! requires and those that some seeds did not reach. Programs also have observed probes.

use comfy_table::{CellAlignment, Table, presets};
use splitbrain::campaign::{FaultPlan, Probe, Summary};
use splitbrain::case::Case;
use splitbrain::{Seed, Span};
use std::collections::BTreeMap;
use std::io::Write;

/// Prints which probes a campaign reached. `noun` says what the campaign counts: seeds or runs.
/// Without `is_listed`, prints one line, or nothing for a single seed: other seeds may reach the
/// probes that this seed misses.
pub(super) fn print(
    summary: &Summary,
    noun: &str,
    case: &dyn Case,
    is_listed: bool,
    out: &mut dyn Write,
) -> std::io::Result<()> {
    let counted = || summary.probes.iter().filter(|probe| case.counts_probe(&probe.name));
    let required = case.required_probes();
    if (summary.seeds < 2 && !is_listed) || counted().next().is_none() {
        return Ok(());
    }
    let (never, reached): (Vec<&Probe>, Vec<&Probe>) =
        counted().partition(|probe| probe.seeds == 0);
    let always = reached.iter().filter(|probe| probe.seeds == summary.seeds);
    let always = always.count();
    let hint = if is_listed { "" } else { "; --probes lists them" };
    writeln!(
        out,
        "  {} probes: {always} reached in every {noun}, {} in some, {} in none{hint}",
        counted().count(),
        reached.len() - always,
        never.len()
    )?;
    if !is_listed {
        return Ok(());
    }
    let (required_reached, mut some): (Vec<&Probe>, Vec<&Probe>) =
        reached.into_iter().partition(|probe| required.contains(&probe.name));
    some.retain(|probe| probe.seeds < summary.seeds);
    // The rarest come first, because a shorter campaign would miss them.
    some.sort_by_key(|probe| (probe.seeds, probe.times));
    table(&required_reached, noun, "reached, as required", out)?;
    table(&some, noun, &format!("reached in some {noun}s"), out)?;
    if !never.is_empty() {
        writeln!(out, "  NEVER reached:")?;
    }
    for probe in never {
        let is_required = required.contains(&probe.name);
        let required = if is_required { " (required)" } else { "" };
        writeln!(out, "    {}{required}", probe.name)?;
    }
    if case.runs_programs() {
        print_observed(case, summary.first, out)?;
    }
    Ok(())
}

/// Prints the texts that `when` can name. A campaign does not count observed probes, so this needs
/// one more run. The engine has removed control characters from the texts.
fn print_observed(case: &dyn Case, seed: Seed, out: &mut dyn Write) -> std::io::Result<()> {
    let faults = FaultPlan { drawn_from: Some(Span::default()), seed, ..FaultPlan::default() };
    let mut counts = BTreeMap::new();
    for (text, _) in case.run_guided(seed, &faults, &[]).observed {
        *counts.entry(text).or_insert(0_u64) += 1;
    }
    writeln!(out, "  observed in a run of seed {seed}, without strikes:")?;
    if counts.is_empty() {
        writeln!(out, "    nothing")?;
    }
    for (text, times) in counts {
        writeln!(out, "  {times:>7}  {text}")?;
    }
    Ok(())
}

fn table(probes: &[&Probe], noun: &str, header: &str, out: &mut dyn Write) -> std::io::Result<()> {
    if probes.is_empty() {
        return Ok(());
    }
    let mut table = Table::new();
    table.load_style(presets::NOTHING);
    table.set_header([&format!("{noun}s"), "times", header]);
    for probe in probes {
        table.add_row([probe.seeds.to_string(), probe.times.to_string(), probe.name.clone()]);
    }
    for column in table.column_iter_mut().take(2) {
        column.set_cell_alignment(CellAlignment::Right);
    }
    for line in table.lines() {
        writeln!(out, "  {}", line.trim_end())?;
    }
    Ok(())
}
