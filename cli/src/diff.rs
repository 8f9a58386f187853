//! `splitbrain diff`: compares two runs.

mod json;
mod text;

use super::values::parse_seed;
use super::{Status, print};
use crate::engines::{check_machine, load_on};
use crate::load_replay;
use crate::timer::{STEP_TIME, Timer};
use crate::watch::watched;
use anyhow::{anyhow, bail};
use splitbrain::compare::{RunInput, compare};
use splitbrain::replay::Replay;
use splitbrain::report::comparison_page;
use splitbrain::run::{Report, Script, Verdict};
use splitbrain::shrink::{Limits, similar_run};
use splitbrain::world::TraceDetail;
use splitbrain_catalog::KERNEL;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// Maximum number of steps for finding a similar run that does not fail. Two cores need a few
/// seconds for them.
const STEPS_MAX: u64 = 20_000_000;

#[derive(Debug, clap::Args)]
pub(super) struct Arguments {
    /// The folder of a failure, a replay file, or SCENARIO@SEED, such as raft/mixed@7
    #[arg(value_name = "RUN")]
    a: PathBuf,
    /// The run to compare it with. By default, this is the most similar run that does not fail, for
    /// example the same run without one of its faults
    #[arg(value_name = "OTHER-RUN")]
    b: Option<PathBuf>,
    /// Print one JSON object
    #[arg(long)]
    json: bool,
    /// Also write a page that shows both runs side by side
    #[arg(long, value_name = "FILE")]
    html: Option<PathBuf>,
}

/// One of the two runs.
struct Side {
    /// The argument that names this run, or how this run was derived from the other run.
    name: String,
    run: RunInput,
    /// The replay file, if the run comes from one.
    replay: Option<Replay>,
}

pub(super) fn diff(arguments: &Arguments) -> anyhow::Result<Status> {
    let a = load(&arguments.a)?;
    check_machine(&*a.run.case)?;
    let b = match &arguments.b {
        Some(b) => load(b)?,
        None => nearest(&a)?,
    };
    let comparison = compare(&a.run, &b.run)?;
    print(|out| {
        if arguments.json {
            writeln!(out, "{}", json::object(&a, &b, &comparison))
        } else {
            text::print(&a, &b, &comparison, out)
        }
    })?;
    if let Some(file) = &arguments.html {
        let page = comparison_page([&*a.run.case, &*b.run.case], [&a.name, &b.name], &comparison);
        crate::html::save(file, &page)?;
    }
    Ok(if comparison.is_same() { Status::Valid } else { Status::Invalid })
}

/// Loads a run: a replay file, the folder of a failure, or a scenario with a seed.
fn load(argument: &Path) -> anyhow::Result<Side> {
    let name = argument.display().to_string();
    let is_scenario = argument.extension().is_some_and(|extension| extension == "toml");
    if argument.exists() && !is_scenario {
        let (case, replay) = load_replay(argument)?;
        let run = RunInput {
            case: Arc::from(watched(case, None)),
            seed: replay.seed,
            script: replay.script.clone(),
        };
        return Ok(Side { name, run, replay: Some(replay) });
    }
    if let Some((scenario, seed)) = name.rsplit_once('@') {
        let seed =
            parse_seed(seed).map_err(|error| anyhow!("{name}: `{seed}` is not a seed: {error}"))?;
        let case = load_on(KERNEL, scenario, &[])?;
        let run = RunInput { case: Arc::from(watched(case, None)), seed, script: Script::DRAWN };
        return Ok(Side { name, run, replay: None });
    }
    if is_scenario || load_on(KERNEL, &name, &[]).is_ok() {
        bail!("{name}: this scenario needs a seed: expected {name}@SEED, as in {name}@0");
    }
    bail!(
        "{name}: no such file or folder: expected the folder of a failure, a replay file, or \
         SCENARIO@SEED, as in raft/mixed@7"
    )
}

/// Finds the most similar run that does not fail.
fn nearest(failing: &Side) -> anyhow::Result<Side> {
    let name = &failing.name;
    let report = failing.run.run(Some(TraceDetail::Notes));
    if !matches!(report.verdict, Verdict::Invalid(_)) {
        let changed = match changed_code(failing, &report) {
            Some(changed) => format!(" ({changed})"),
            None => String::new(),
        };
        bail!(
            "{name}: this run is {}{changed}: expected a run that fails, or a second run to compare \
             it with",
            report.verdict
        );
    }
    let timer = Timer::start(Some(STEP_TIME), None);
    let limits = Limits { steps: STEPS_MAX, stop: &|| timer.is_over() };
    let Some(nearest) = similar_run(&*failing.run.case, &report, limits) else {
        let within = if timer.is_late() { format!(" within {STEP_TIME:?}") } else { String::new() };
        bail!(
            "{name}: found no similar run without this failure{within}: give a second run to compare \
             it with, for example another seed"
        );
    };
    Ok(Side {
        name: format!("the same run {}", nearest.describe()),
        run: nearest.run,
        replay: None,
    })
}

/// Returns an explanation if the run differs from the one that its replay file recorded.
fn changed_code(side: &Side, report: &Report) -> Option<String> {
    let replay = side.replay.as_ref().filter(|replay| replay.digest != report.digest)?;
    Some(format!(
        "{}: digest {:016x}, expected {:016x}, recorded by version {}",
        crate::engines::not_reproduced(&*side.run.case, "run"),
        report.digest,
        replay.digest,
        replay.version
    ))
}
