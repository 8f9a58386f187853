//! Prints the results of explorations, as text and as JSON.

use super::limits::{FLAGS, Limits};
use super::survey::{Survey, Tried};
use crate::count;
use serde_json::{Value, json};
use splitbrain::explore::{Explored, SuggestedSetting};
use std::io::{self, Write};

/// The results of the command.
pub(super) struct Report<'a> {
    pub(super) name: &'a str,
    /// The scope that decides the verdict.
    pub(super) decisive: &'a Tried,
    /// All scopes, if the command has chosen them.
    pub(super) survey: Option<&'a Survey>,
    /// Whether the scenario expects the violation that was found.
    pub(super) is_expected: bool,
    /// The command that repeats the violation, or explores the next scope.
    pub(super) command: Option<String>,
    pub(super) suggested: &'a [SuggestedSetting],
    /// The same command with the suggested settings.
    pub(super) suggested_command: String,
}

/// Returns the name of the violated property. It is the first word of the description.
pub(super) fn violated_property(explored: &Explored) -> Option<&str> {
    match explored {
        Explored::Violated { what, .. } => what.split_once(": ").map(|(property, _)| property),
        _ => None,
    }
}

impl Report<'_> {
    pub(super) fn write(&self, out: &mut dyn Write) -> io::Result<()> {
        if let Some(survey) = self.survey {
            self.write_survey(survey, out)?;
        }
        if self.survey.is_some() && self.decisive.is_complete() {
            writeln!(out, "  valid in the covered runs")?;
        } else {
            self.write_decisive(out)?;
        }
        let is_violated = self.decisive.is_violated();
        if let Some(command) = &self.command {
            writeln!(out, "  {}: {command}", if is_violated { "repeat" } else { "next" })?;
        }
        if !is_violated && !self.suggested.is_empty() {
            writeln!(out, "  reaches more: {}", self.suggested_command)?;
            for SuggestedSetting { set, reason } in self.suggested {
                writeln!(out, "    without {set}, {reason}")?;
            }
        }
        Ok(())
    }

    fn write_survey(&self, survey: &Survey, out: &mut dyn Write) -> io::Result<()> {
        writeln!(
            out,
            "{}: tried {} from the smallest upward, with {}",
            self.name,
            count(survey.tried.len() as u64, "scope"),
            count(survey.states as u64, "state"),
        )?;
        let mut incomplete: Vec<&Tried> = survey.incomplete().collect();
        incomplete.sort_by_key(|tried| tried.limits);
        let mut rows = [survey.largest_complete(), incomplete].concat();
        // The rows of all clusters would fill a screen.
        let nodes = self.decisive.limits.nodes;
        rows.retain(|tried| tried.limits.nodes == nodes);
        if !rows.is_empty() {
            writeln!(out, "  {}    states  covered", FLAGS.join("  "))?;
        }
        for tried in rows {
            for (flag, number) in FLAGS.into_iter().zip(tried.limits.numbers()) {
                write!(out, "  {number:>0$}", flag.len())?;
            }
            let covered = match tried.result.explored {
                Explored::TooLarge { steps, .. } => {
                    format!("up to {}", count(steps as u64, "step"))
                }
                _ => "all runs".to_owned(),
            };
            writeln!(out, " {:>9}  {covered}", tried.states())?;
        }
        let others = || survey.tried.iter().filter(|tried| tried.limits.nodes != nodes);
        if others().next().is_some() {
            writeln!(
                out,
                "  other numbers of servers: {} of {} complete; --json lists them",
                others().filter(|tried| tried.is_complete()).count(),
                count(others().count() as u64, "scope"),
            )?;
        }
        Ok(())
    }

    fn write_decisive(&self, out: &mut dyn Write) -> io::Result<()> {
        let Tried { limits, result } = self.decisive;
        let Limits { nodes, operations, timers, crashes, duplicates } = *limits;
        writeln!(
            out,
            "{}: all runs of {} with {}, and at most {}, {} and {}",
            self.name,
            count(nodes, "server"),
            count(operations, "operation"),
            count(timers, "expired timer"),
            count(crashes, "crash"),
            count(duplicates, "repeated message"),
        )?;
        for operation in &result.operations {
            writeln!(out, "  operation at {operation}")?;
        }
        match &result.explored {
            Explored::Holds { states, steps } => {
                writeln!(out, "  complete: {states} states, up to {steps} steps")?;
                writeln!(out, "  valid")
            }
            Explored::Violated { what, steps, states } => {
                writeln!(out, "  found after {}:", count(*states as u64, "state"))?;
                for (number, step) in (1..).zip(steps) {
                    writeln!(out, "  {number:>3}. {step}")?;
                }
                writeln!(out, "  => {}", what.replace('\n', "\n     "))?;
                writeln!(out, "  no run violates a property in fewer steps")?;
                let verdict = if self.is_expected { "as expected: violates" } else { "violates" };
                let property = violated_property(&result.explored).unwrap_or(what);
                writeln!(out, "  {verdict} {property}")
            }
            Explored::TooLarge { states, steps } => {
                writeln!(out, "  incomplete: stopped after {states} states")?;
                let steps = count(*steps as u64, "step");
                writeln!(out, "  valid for up to {steps}, unknown for more")
            }
        }
    }

    pub(super) fn json(&self) -> Value {
        let explored = &self.decisive.result.explored;
        let (what, steps) = match explored {
            Explored::Violated { what, steps, .. } => (Some(what), Some(steps)),
            _ => (None, None),
        };
        let all = self.survey.map_or(std::slice::from_ref(self.decisive), |survey| &survey.tried);
        let suggested = |it: &SuggestedSetting| json!({ "set": it.set, "reason": it.reason });
        let mut object = scope_as_json(self.decisive);
        object["scenario"] = json!(self.name);
        object["property"] = json!(violated_property(explored));
        object["what"] = json!(what);
        object["steps"] = json!(steps);
        object["scopes"] = all.iter().map(scope_as_json).collect();
        object["states_total"] = json!(self.survey.map_or(self.decisive.states(), |it| it.states));
        object["command"] = json!(self.command);
        object["suggested_settings"] = self.suggested.iter().map(suggested).collect();
        object
    }
}

fn scope_as_json(tried: &Tried) -> Value {
    let Limits { nodes, timers, crashes, duplicates, .. } = tried.limits;
    let (result, steps_max) = match &tried.result.explored {
        Explored::Holds { steps, .. } => ("valid", *steps),
        Explored::Violated { steps, .. } => ("invalid", steps.len()),
        Explored::TooLarge { steps, .. } => ("unknown", *steps),
    };
    json!({
        "nodes": nodes,
        "operations": tried.result.operations,
        "timers": timers,
        "crashes": crashes,
        "duplicates": duplicates,
        "result": result,
        "complete": tried.is_complete(),
        "states": tried.states(),
        "steps_max": steps_max,
    })
}
