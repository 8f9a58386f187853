//! `splitbrain when`: finds the moment at which a failure of real programs becomes inevitable.

use super::run::stop_on_interrupt;
use super::{Status, print};
use crate::engines::{load_replay_to_run, not_reproduced};
use crate::progress::LINES;
use crate::timer::Timer;
use crate::values::parse_time;
use crate::watch::watched;
use anyhow::{Context as _, ensure};
use splitbrain::Time;
use splitbrain::replay::Continuations;
use splitbrain::report::{continue_failure, title, with_curve, write_report_into};
use splitbrain::run::Verdict;
use splitbrain::world::TraceDetail;
use std::path::PathBuf;
use std::time::Duration;

/// The width of a bar if all continuations fail.
const BAR_CHARACTERS: u32 = 24;

#[derive(Debug, clap::Args)]
pub(super) struct Arguments {
    /// A replay file, or the folder of a failure. The page in the folder gets the result
    #[arg(value_name = "FILE-OR-FOLDER")]
    path: PathBuf,
    /// The number of continuations from each moment
    #[arg(long, value_name = "N", default_value_t = 8, value_parser = clap::value_parser!(u32).range(1..=1000))]
    runs: u32,
    /// Start no new run after this much wall-clock time
    #[arg(long = "for", value_name = "TIME", default_value = "5m", value_parser = parse_time)]
    time: Duration,
    /// Run real programs in the current folder and with the current PATH, not with the recorded ones
    #[arg(long)]
    here: bool,
}

pub(super) fn command(arguments: &Arguments) -> anyhow::Result<Status> {
    let Arguments { path, runs, .. } = arguments;
    let (case, replay) = load_replay_to_run(path, arguments.here)?;
    let no_programs =
        || format!("{}: expected the replay of a scenario with real programs", path.display());
    ensure!(case.runs_programs(), no_programs());
    let (case, property) = (watched(case, None), &replay.finding.property);
    let report = case.run(replay.seed, &replay.script, Some(TraceDetail::Everything));
    ensure!(
        matches!(&report.verdict, Verdict::Invalid(it) if it.property == *property),
        "{}: {}: expected a violation of {property}, but the run is {}",
        path.display(),
        not_reproduced(&*case, "replay"),
        report.verdict
    );
    print(|out| {
        writeln!(
            out,
            "{}\ncontinuing seed {} without further faults, {runs} times from each moment",
            title(&*case),
            replay.seed
        )
    })?;
    let interrupt = stop_on_interrupt()?;
    let timer = Timer::start(Some(arguments.time), Some(&interrupt));
    let mut on_moment = |it: Continuations| {
        _ = LINES.println(format!("  {} of {runs} fail from {}", it.failing, Time::ZERO + it.at.0));
    };
    let curve = continue_failure(&*case, &report, *runs, &|| timer.is_over(), &mut on_moment);
    let (curve, is_finished) = (curve.with_context(no_programs)?, !timer.is_over());
    // A run that differs must not replace the recorded one.
    let can_store = path.is_dir() && report.digest == replay.digest && curve.moments.len() > 1;
    let stored = with_curve(&*case, replay.seed, &curve).filter(|_| can_store);
    stored.as_ref().map(|case| write_report_into(path, &**case, &report)).transpose()?;
    print(|out| {
        writeln!(out, "\n{:>10}  violate {property}", "from")?;
        for Continuations { at, failing, .. } in &curve.moments {
            let (at, bar) = (
                (Time::ZERO + at.0).to_string(),
                "#".repeat((failing * BAR_CHARACTERS / runs) as usize),
            );
            writeln!(out, "{}", format!("{at:>10}  {failing:>4} of {runs}  {bar}").trim_end())?;
        }
        writeln!(out, "\n{}", curve.describe())?;
        if !is_finished {
            writeln!(out, "not finished; a longer --for gives a narrower step")?;
        }
        stored.iter().try_for_each(|_| writeln!(out, "page: {}", path.join("run.html").display()))
    })?;
    Ok(Status::Valid)
}
