//! `cargo zoo`: measures how well Splitbrain finds known bugs.
//!
//! This program contains all bugs of the protocols. It switches them on one at a time, and counts
//! the seeds until one of the expected properties is violated.

mod canary;
mod general;
mod page;
mod regression;
mod row;
mod series;
mod statistics;

use crate::canary::{Canary, SEEDS_MAX, load_scenario};
use crate::general::Comparison;
use crate::page::Page;
use crate::row::Row;
use crate::series::Search;
use anyhow::{Context as _, ensure};
use clap::{Parser, ValueEnum as _, value_parser};
use indicatif::{ProgressBar, ProgressFinish, ProgressStyle};
use serde::Serialize;
use splitbrain::case::Case;
use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::io::{Write as _, stdout};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;

/// Switch on known bugs, one at a time, and measure how soon each one is found.
#[derive(Debug, Parser)]
#[command(name = "cargo zoo", after_help = EXIT_STATUSES)]
struct Arguments {
    /// Only test these bugs, such as E1,L1. Can be given several times
    #[arg(long, value_name = "ID", value_delimiter = ',')]
    only: Vec<String>,
    /// Number of independent series of seeds for each bug
    #[arg(long, alias = "masters", value_name = "N", default_value_t = 5, value_parser = value_parser!(u64).range(1..=1000))]
    series: u64,
    /// Maximum number of seeds in each series. The default is the `budget` of each bug
    #[arg(long, value_name = "SEEDS", value_parser = value_parser!(u64).range(1..=SEEDS_MAX))]
    budget: Option<u64>,
    /// Use this scenario for all bugs: a name from the catalog or a TOML file
    #[arg(long, value_name = "SCENARIO", conflicts_with = "write")]
    scenario: Option<String>,
    /// Override a value of the scenarios, such as strikes=0. Can be given several times
    #[arg(long, value_name = "KEY=VALUE", conflicts_with_all = ["write", "save"])]
    set: Vec<String>,
    /// Shrink the first five failing runs of each bug, each with at most this many simulated events
    #[arg(long, value_name = "STEPS")]
    shrink: Option<u64>,
    /// Store the smallest shrunk run of each bug as tests/regressions/ID.json
    #[arg(long, requires = "only")]
    save: bool,
    /// Compare the searches in the general scenarios of each protocol. With --write, only update
    /// the column of the general scenarios
    #[arg(long, conflicts_with_all = ["shrink", "save"])]
    general: bool,
    /// The searches to compare, such as random,hunt. The first is the baseline. The default is all
    #[arg(long, value_name = "NAME", value_delimiter = ',', requires = "general")]
    search: Vec<Search>,
    /// Number of threads. Each series uses one. The default is the number of cores
    #[arg(long, value_name = "J", value_parser = value_parser!(u16).range(1..=1024))]
    jobs: Option<u16>,
    /// Folder with the files canaries.toml and the code of their bugs. The default is protocols
    #[arg(long, value_name = "DIR")]
    dir: Option<PathBuf>,
    /// Print one JSON object
    #[arg(long)]
    json: bool,
    /// Update the table in this Markdown file after each bug. With --only, the other rows do not
    /// change
    #[arg(long, value_name = "FILE")]
    write: Option<PathBuf>,
}

const EXIT_STATUSES: &str = "\
Exit status: 0 every series found its bug, and every stored run shows its bug; 1 some did not; 2 invalid arguments or \
input, or a violation without a bug.

For an even number of series, the median is the lower one of the two middle values.";

/// The budget for shrinking with `--save`, if `--shrink` is not given.
const SAVE_STEPS: u64 = 10_000_000;

fn main() -> ExitCode {
    match zoo(&Arguments::parse()) {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::FAILURE,
        Err(error) => {
            eprintln!("error: {error:#}");
            ExitCode::from(2)
        }
    }
}

/// A bug, and the scenarios in which to look for it, with their names.
type Task = (Canary, Vec<(String, Arc<dyn Case>)>);

/// Runs the command. Returns true if every bug was found.
fn zoo(arguments: &Arguments) -> anyhow::Result<bool> {
    // Errors in the input are reported before the first run.
    let tasks = arguments.tasks()?;
    arguments.write.as_deref().map(Page::read).transpose()?;
    let pool = rayon::ThreadPoolBuilder::new().num_threads(arguments.jobs.map_or(0, usize::from));
    pool.build_global().context("cannot start threads")?;
    splitbrain::parallel::with_threads(rayon::current_num_threads(), || {
        if arguments.general {
            let rows = compare_searches(arguments, &tasks)?;
            arguments.print(&rows, general::table)?;
            Ok(general::all_caught(&rows))
        } else {
            let rows = measure(arguments, &tasks)?;
            arguments.print(&rows, row::table)?;
            Ok(rows.iter().all(Row::is_fine))
        }
    })
}

/// Looks for each bug in its own scenario, and checks its stored run.
fn measure(arguments: &Arguments, tasks: &[Task]) -> anyhow::Result<Vec<Row>> {
    let (progress, mut rows) = (progress(tasks.len()), Vec::new());
    for (canary, scenarios) in progress.wrap_iter(tasks.iter()) {
        progress.set_message(canary.id.clone());
        let budget = arguments.budget.unwrap_or(canary.budget);
        let seeds = series::seeds(arguments.series, budget);
        let (scenario, case) = &scenarios[0];
        let series = series::measure(canary, case, Search::Random, &seeds)
            .with_context(|| canary.id.clone())?;
        let steps = arguments.shrink.or(arguments.save.then_some(SAVE_STEPS));
        let shrunk = steps.map_or(Vec::new(), |steps| regression::shrink(canary, &series, steps));
        if arguments.save {
            regression::save(canary, &shrunk)?;
        }
        let sizes: Vec<u64> = shrunk.iter().map(|small| small.decisions() as u64).collect();
        let mut row = Row::new(canary, scenario, budget, &series, &sizes);
        if let Err(error) = regression::check(canary) {
            let id = &canary.id;
            let fix = format!("`cargo zoo --only {id} --save` stores a new run");
            row.problems.push(format!("tests/regressions/{id}.json: {error}; {fix}"));
        }
        arguments.update_page(|page, file| {
            page.put(&row);
            if arguments.only.is_empty() {
                page.retain(|id| tasks.iter().any(|(canary, _)| canary.id == id));
                page.set_command(arguments.command(file));
            }
            Ok(())
        })?;
        rows.push(row);
    }
    Ok(rows)
}

/// Looks for each bug in each of its scenarios with each search.
fn compare_searches(arguments: &Arguments, tasks: &[Task]) -> anyhow::Result<Vec<Comparison>> {
    let is_chosen = !arguments.search.is_empty();
    let searches = if is_chosen { &arguments.search } else { Search::value_variants() };
    ensure!(
        arguments.write.is_none() || searches.contains(&Search::Random),
        "--write stores the results of random seeds: expected `random` in --search"
    );
    let (progress, mut rows) = (progress(tasks.len()), Vec::new());
    for (canary, scenarios) in progress.wrap_iter(tasks.iter()) {
        let budget = arguments.budget.unwrap_or(canary.budget);
        let seeds = series::seeds(arguments.series, budget);
        for (scenario, case) in scenarios {
            progress.set_message(format!("{} in {scenario}", canary.id));
            let mut row = Comparison::new(&canary.id, scenario, budget);
            for &search in searches {
                let series = series::measure(canary, case, search, &seeds);
                row.add(search, series.with_context(|| canary.id.clone())?);
            }
            rows.push(row);
        }
        let best = general::best(&rows, &canary.id);
        arguments.update_page(|page, _| page.put_general(&canary.id, best))?;
    }
    Ok(rows)
}

/// Returns a progress line. It is only visible on a terminal, and is also removed after an error.
fn progress(bugs: usize) -> ProgressBar {
    let progress = ProgressBar::new(bugs as u64).with_finish(ProgressFinish::AndClear);
    if let Ok(style) = ProgressStyle::with_template("[{pos}/{len}] {msg} ({elapsed})") {
        progress.set_style(style);
    }
    progress
}

impl Arguments {
    fn tasks(&self) -> anyhow::Result<Vec<Task>> {
        let folder = self.dir.clone().unwrap_or_else(|| root().join("protocols"));
        let mut tasks = Vec::new();
        for canary in canary::select(canary::read_folder(&folder)?, &self.only)? {
            let names = match &self.scenario {
                Some(name) => vec![name.as_str()],
                None if self.general => general::scenarios_like(&canary.scenario),
                None => vec![canary.scenario.as_str()],
            };
            let place = if self.scenario.is_some() { "--scenario" } else { &canary.place };
            let load = |name: &str| Ok((name.to_owned(), load_scenario(name, &self.set)?));
            let scenarios: anyhow::Result<Vec<_>> = names.into_iter().map(load).collect();
            let scenarios = scenarios.with_context(|| place.to_owned())?;
            if scenarios.is_empty() {
                eprintln!("{} is not measured: its protocol has no general scenario", canary.id);
            } else {
                tasks.push((canary, scenarios));
            }
        }
        Ok(tasks)
    }

    fn print<R: Serialize>(&self, rows: &[R], table: fn(&[R]) -> String) -> anyhow::Result<()> {
        let mut out = stdout().lock();
        if self.json {
            writeln!(out, "{}", serde_json::to_string(&BTreeMap::from([("rows", rows)]))?)?;
        } else {
            write!(out, "{}", table(rows))?;
        }
        Ok(())
    }

    /// Changes the page of `--write`. Reads it each time, because it may be edited during the run.
    fn update_page(
        &self,
        change: impl FnOnce(&mut Page, &Path) -> anyhow::Result<()>,
    ) -> anyhow::Result<()> {
        let Some(file) = &self.write else { return Ok(()) };
        let mut page = Page::read(file)?;
        change(&mut page, file)?;
        page.write(file)
    }

    /// Returns the options that affect the numbers, for the page.
    fn command(&self, file: &Path) -> String {
        let mut command = format!("--series {}", self.series);
        for (option, value) in [("budget", self.budget), ("shrink", self.shrink)] {
            if let Some(value) = value {
                let _ = write!(command, " --{option} {value}");
            }
        }
        // The page must not contain absolute paths.
        let file = std::path::absolute(file).unwrap_or_else(|_| file.to_owned());
        let name = file.file_name().map_or(Path::new(""), Path::new);
        format!("{command} --write {}", file.strip_prefix(root()).unwrap_or(name).display())
    }
}

/// Returns the folder of the workspace.
fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap_or(Path::new(""))
}
