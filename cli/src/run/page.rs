//! Writes the page about a campaign: what was run, the failures, the latency and availability of
//! operations, and the probes.
//!
//! The page is one file without scripts. Equal campaigns produce equal pages.

mod charts;
mod links;
mod measurements;
mod plots;

pub(super) use measurements::Measurements;

use super::text::pattern;
use super::{Arguments, ScenarioRun, ShownFailure, Status, cannot_write};
use crate::count;
use crate::html::{self, escape, shell_word};
use crate::session::EndReason;
use anyhow::Context as _;
use links::relative_url;
use splitbrain::campaign::{Probe, Summary};
use splitbrain::report::FailureFolder;
use splitbrain_catalog::KERNEL;
use std::fmt::{self, Write as _};
use std::fs;
use std::path::Path;

/// Maximum number of failures, and of seeds without a verdict, that the page lists for each
/// scenario.
const LISTED_MAX: usize = 100;

/// The files of a failure that the page links to, if they exist.
const LINKED: [(&str, &str); 2] = [("run.html", "page"), ("report.txt", "report")];

/// Writes the page about these scenarios.
pub(super) fn write(
    file: &Path,
    arguments: &Arguments,
    runs: &[ScenarioRun<'_>],
) -> anyhow::Result<()> {
    let page = Page { file, arguments };
    let mut text = String::new();
    page.write(runs, &mut text)?;
    fs::write(file, text).with_context(|| cannot_write(file))
}

struct Page<'a> {
    /// The file of the page. Links are relative to its folder.
    file: &'a Path,
    arguments: &'a Arguments,
}

/// Returns a CSS class and a short word for the result.
fn status(run: &ScenarioRun<'_>) -> (&'static str, &'static str) {
    match run.status() {
        Status::Valid => ("good", "as expected"),
        Status::Invalid => ("bad", "NOT as expected"),
        Status::Unknown => ("unknown", "unknown"),
    }
}

impl Page<'_> {
    fn write(&self, runs: &[ScenarioRun<'_>], out: &mut String) -> fmt::Result {
        let title = match runs {
            [run] => run.case.name().to_owned(),
            runs => format!("{} scenarios", runs.len()),
        };
        html::head(&title, out)?;
        if runs.len() > 1 {
            writeln!(out, "<h1>{}</h1>", escape(&title))?;
            write_overview(runs, out)?;
        }
        for (index, run) in runs.iter().enumerate() {
            writeln!(out, "<section id=\"scenario-{index}\">")?;
            self.write_scenario(run, out)?;
            writeln!(out, "</section>")?;
        }
        html::end(out)
    }

    fn write_scenario(&self, run: &ScenarioRun<'_>, out: &mut String) -> fmt::Result {
        let Summary { first, seeds, valid, invalid, unknown, stats, virtual_ns, digest, .. } =
            &run.outcome.summary;
        let (class, _) = status(run);
        writeln!(out, "<h2>{}</h2>", escape(run.case.name()))?;
        writeln!(out, "<p>{}</p>", escape(run.case.summary()))?;
        writeln!(out, "<p class=\"result {class}\">{}</p>", escape(&run.result()))?;
        let end = first.0.saturating_add(*seeds);
        let stopped = match run.seeds_requested {
            _ if run.outcome.ended == EndReason::Time => ", until the time limit".to_owned(),
            None => ", stopped early".to_owned(),
            Some(requested) if *seeds < requested => format!(", {} not run", requested - seeds),
            Some(_) => String::new(),
        };
        writeln!(out, "<dl>")?;
        html::fact(
            "Seeds",
            &format!(
                "{first}..{end}: {valid} valid, {invalid} invalid, {unknown} unknown{stopped}"
            ),
            out,
        )?;
        let (messages, all, ok) = (stats.messages_sent, stats.ops_invoked, stats.ops_ok);
        let rest = if run.has_operations() {
            format!(", {messages} messages and {all} operations, of which {ok} succeeded")
        } else {
            format!(" and {messages} messages")
        };
        let (seconds, events) = (*virtual_ns as f64 / 1e9, stats.events);
        html::fact("Simulated", &format!("{seconds:.0} seconds with {events} events{rest}"), out)?;
        html::fact("Digest", &format!("{digest:016x}"), out)?;
        html::code_fact("Command", &self.command(run, &format!("--seeds {first}..{end}")), out)?;
        writeln!(out, "</dl>")?;
        charts::write_verdicts(run, out)?;
        self.write_failures(run, out)?;
        write_unknowns(&run.outcome.summary, out)?;
        self.write_operations(run, out)?;
        write_probes(&run.outcome.summary, run.case.required_probes(), out)
    }

    /// Returns the command that runs these seeds again.
    fn command(&self, run: &ScenarioRun<'_>, seeds: &str) -> String {
        let mut words =
            vec!["splitbrain run".to_owned(), shell_word(run.argument), seeds.to_owned()];
        for set in &self.arguments.campaign.sets {
            words.extend(["--set".to_owned(), shell_word(set)]);
        }
        if self.arguments.engine != KERNEL {
            words.extend(["--engine".to_owned(), shell_word(&self.arguments.engine)]);
        }
        words.join(" ")
    }

    fn write_failures(&self, run: &ScenarioRun<'_>, out: &mut String) -> fmt::Result {
        let failures: Vec<ShownFailure<'_>> = run.failures().collect();
        if failures.is_empty() {
            return Ok(());
        }
        let Summary { invalid, distinct, .. } = &run.outcome.summary;
        let (title, shown_seeds) = if distinct.is_empty() {
            ("Failures", failures.len().min(LISTED_MAX) as u64)
        } else {
            ("Distinct failures", distinct.iter().map(|failure| failure.seeds).sum())
        };
        writeln!(out, "<h3>{title}</h3>")?;
        for (position, failure) in failures.iter().take(LISTED_MAX).enumerate() {
            let picture = charts::picture(run, failure, position).unwrap_or_default();
            writeln!(
                out,
                "<article>\n{picture}<h4>{}. {}</h4>",
                position + 1,
                escape(&failure.finding.property)
            )?;
            self.write_failure(run, failure, out)?;
            writeln!(out, "</article>")?;
        }
        let more = failures.len().saturating_sub(LISTED_MAX);
        if more > 0 && !distinct.is_empty() {
            writeln!(out, "<p>{} not shown</p>", count(more as u64, "more distinct failure"))?;
        }
        match invalid.saturating_sub(shown_seeds) {
            0 => Ok(()),
            more => writeln!(out, "<p>{}</p>", count(more, "more failing seed")),
        }
    }

    fn write_failure(
        &self,
        run: &ScenarioRun<'_>,
        failure: &ShownFailure<'_>,
        out: &mut String,
    ) -> fmt::Result {
        let ShownFailure { seed, finding, distinct, folder } = failure;
        let first_line = finding.what.lines().next().unwrap_or_default();
        writeln!(out, "<p>Seed {seed} at {}: {}</p>", finding.at, escape(first_line))?;
        if let Some(failure) = distinct {
            let seeds = count(failure.seeds, "seed");
            writeln!(
                out,
                "<p>{seeds} with this pattern: {}</p>",
                escape(&pattern(run.case, failure))
            )?;
        }
        let shrunk = run.shrunk.iter().find(|(shrunk_seed, ..)| shrunk_seed == seed);
        let shrunk_folder = shrunk.map(|(_, _, folder)| ("Shrunk run", folder));
        for (name, folder) in
            shrunk_folder.into_iter().chain(folder.map(|folder| ("Whole run", folder)))
        {
            self.write_links(name, folder, out)?;
        }
        if folder.is_none() {
            let command = self.command(run, &format!("--seed {seed}"));
            writeln!(out, "<p><code>{}</code></p>", escape(&command))?;
        }
        Ok(())
    }

    fn write_links(&self, name: &str, folder: &FailureFolder, out: &mut String) -> fmt::Result {
        let folder = &folder.folder;
        write!(out, "<p>{name}: ")?;
        for (file, text) in LINKED {
            let target = folder.join(file);
            if target.exists() {
                let url = relative_url(self.file, &target);
                write!(out, "<a href=\"{}\">{text}</a>, ", escape(&url))?;
            }
        }
        let url = relative_url(self.file, folder);
        let command = html::replay_command(folder);
        writeln!(
            out,
            "<a href=\"{}/\">all files</a>, <code>{}</code></p>",
            escape(&url),
            escape(&command)
        )
    }

    fn write_operations(&self, run: &ScenarioRun<'_>, out: &mut String) -> fmt::Result {
        let Measurements { operations, seeds, slowest } = &run.measurements;
        if operations.latency().count() == 0 {
            return Ok(());
        }
        writeln!(out, "<h3>Operations</h3>")?;
        if *seeds < run.outcome.summary.seeds {
            let seeds = count(*seeds, "seed");
            writeln!(out, "<p>This part covers the {seeds} since the campaign was resumed.</p>")?;
        }
        plots::write_latency(operations, out)?;
        plots::write_availability(operations, out)?;
        if slowest.is_empty() {
            return Ok(());
        }
        writeln!(out, "<h3>Slowest seeds</h3>")?;
        html::table_head(
            &["Seed", "Verdict", "99th percentile", "Longest", "Operations", "Events", "Command"],
            out,
        )?;
        for slow in slowest {
            write!(out, "<tr><td>{}</td><td>{}</td>", slow.seed, slow.verdict)?;
            for us in [slow.percentile_99_us, slow.longest_us] {
                write!(out, "<td>{}</td>", plots::latency(us))?;
            }
            let command = self.command(run, &format!("--seed {}", slow.seed));
            writeln!(
                out,
                "<td>{}</td><td>{}</td><td><code>{}</code></td></tr>",
                slow.operations,
                slow.events,
                escape(&command)
            )?;
        }
        html::table_end(out)
    }
}

fn write_overview(runs: &[ScenarioRun<'_>], out: &mut String) -> fmt::Result {
    html::table_head(&["Scenario", "Result", "Seeds", "Valid", "Invalid", "Unknown"], out)?;
    for (index, run) in runs.iter().enumerate() {
        let (class, word) = status(run);
        let Summary { seeds, valid, invalid, unknown, .. } = &run.outcome.summary;
        writeln!(
            out,
            "<tr><td><a href=\"#scenario-{index}\">{}</a></td><td class=\"{class}\">{word}</td>\
             <td>{seeds}</td><td>{valid}</td><td>{invalid}</td><td>{unknown}</td></tr>",
            escape(run.case.name())
        )?;
    }
    html::table_end(out)
}

fn write_unknowns(summary: &Summary, out: &mut String) -> fmt::Result {
    let unknowns = &summary.unknowns;
    if unknowns.is_empty() {
        return Ok(());
    }
    writeln!(out, "<h3>Seeds without a verdict</h3>\n<ul>")?;
    for (seed, reason) in unknowns.iter().take(LISTED_MAX) {
        writeln!(out, "<li>Seed {seed}: {}</li>", escape(&reason.to_string()))?;
    }
    if unknowns.len() > LISTED_MAX {
        writeln!(out, "<li>and {} more</li>", unknowns.len() - LISTED_MAX)?;
    }
    writeln!(out, "</ul>")
}

fn write_probes(summary: &Summary, required: &[String], out: &mut String) -> fmt::Result {
    if summary.probes.is_empty() || summary.seeds == 0 {
        return Ok(());
    }
    let (never, mut reached): (Vec<&Probe>, Vec<&Probe>) =
        summary.probes.iter().partition(|probe| probe.seeds == 0);
    // The rarest come first, because a shorter campaign would miss them.
    reached.sort_by_key(|probe| (probe.seeds, probe.times));
    writeln!(out, "<h3>Probes</h3>")?;
    for probe in never.iter().filter(|probe| required.contains(&probe.name)) {
        writeln!(out, "<p class=\"bad\">Required, but not reached: {}</p>", escape(&probe.name))?;
    }
    writeln!(out, "<details><summary>{} not reached</summary>\n<ul>", never.len())?;
    for probe in never {
        writeln!(out, "<li>{}</li>", escape(&probe.name))?;
    }
    writeln!(out, "</ul></details>\n<details><summary>{} reached</summary>", reached.len())?;
    html::table_head(&["Probe", "Seeds", "Times"], out)?;
    for Probe { name, seeds, times } in reached {
        let required = if required.contains(name) { " (required)" } else { "" };
        let name = escape(name);
        writeln!(out, "<tr><td>{name}{required}</td><td>{seeds}</td><td>{times}</td></tr>")?;
    }
    html::table_end(out)?;
    writeln!(out, "</details>")
}
