//! Saves everything about a failing run in a folder.

use super::cause::{Explanation, FOLDER_STEPS_MAX};
use super::explain::{SMALL_RUN_MAX, conditions, explanation};
use super::page::page_of;
use crate::case::Case;
use crate::engine::KERNEL;
use crate::fault::Injection;
use crate::replay::ReplayError;
use crate::run::{Report, Script, Verdict};
use crate::world::TraceDetail;
use serde_json::Value;
use splitbrain_core::Seed;
use std::fmt::Write as _;
use std::fs;
use std::path::{Path, PathBuf};

/// The saved files of a failing run.
#[derive(Clone, Debug)]
pub struct FailureFolder {
    /// The folder.
    pub folder: PathBuf,
    /// The replay file in this folder.
    pub replay: PathBuf,
    /// The timeline and the description of the finding, as in the report.
    pub explanation: String,
}

/// Runs a seed and saves everything about the run if it fails: `run.html`, `replay.json`,
/// `history.jsonl`, `trace.txt` and `report.txt`. Returns `None` if it does not fail.
///
/// The folder is `<dir>/<scenario>-<seed>/`, or `<dir>/<scenario>-<engine>-<seed>/` for engines
/// other than the [kernel](crate::World), because each engine runs the same seed differently.
/// Real programs have only one engine, so their folders do not name it.
///
/// # Errors
/// Fails if a file cannot be written, or if the [operations](Report::operations) of the run are
/// unknown.
pub fn write_failure(
    dir: &Path,
    case: &dyn Case,
    seed: Seed,
) -> Result<Option<FailureFolder>, ReplayError> {
    write_report(dir, case, &case.run(seed, &Script::DRAWN, Some(TraceDetail::Everything)))
}

/// Like [`write_failure`], for a run that was already traced with [`TraceDetail::Everything`].
///
/// # Errors
/// Fails if a file cannot be written, or if the [operations](Report::operations) of the run are
/// unknown.
pub fn write_report(
    dir: &Path,
    case: &dyn Case,
    report: &Report,
) -> Result<Option<FailureFolder>, ReplayError> {
    let is_special = |c: char| !c.is_ascii_alphanumeric() && !"-_".contains(c);
    let mut name = case.name().replace(is_special, "-");
    if case.engine() != KERNEL && !case.runs_programs() {
        name = format!("{name}-{}", case.engine());
    }
    write_report_into(&dir.join(format!("{name}-{}", report.seed)), case, report)
}

/// Like [`write_failure`], for a run that follows a script. `folder` is the folder of this run.
///
/// # Errors
/// Fails if a file cannot be written, or if the [operations](Report::operations) of the run are
/// unknown.
pub fn write_run(
    folder: &Path,
    case: &dyn Case,
    seed: Seed,
    script: &Script<Value>,
) -> Result<Option<FailureFolder>, ReplayError> {
    write_report_into(folder, case, &case.run(seed, script, Some(TraceDetail::Everything)))
}

/// Like [`write_report`], into exactly this folder.
///
/// # Errors
/// Fails if a file cannot be written, or if the [operations](Report::operations) of the run are
/// unknown.
pub fn write_report_into(
    folder: &Path,
    case: &dyn Case,
    report: &Report,
) -> Result<Option<FailureFolder>, ReplayError> {
    let Verdict::Invalid(finding) = &report.verdict else {
        return Ok(None);
    };
    let replay = folder.join("replay.json");
    let write = |file: &str, text: &[u8]| {
        let file = folder.join(file);
        // Delete an old file instead of truncating it. Some file systems flush truncated files to
        // disk, which is slow.
        let _ = fs::remove_file(&file);
        fs::write(&file, text).map_err(|source| ReplayError::Write { file, source })
    };
    fs::create_dir_all(folder)
        .map_err(|source| ReplayError::Write { file: folder.to_owned(), source })?;
    write("replay.json", case.replay_json(report, finding)?.as_bytes())?;
    let history = report.history_jsonl.as_deref().unwrap_or_default();
    write("history.jsonl", history)?;
    let repeated = Explanation::of(case, report, FOLDER_STEPS_MAX);
    let page = page_of(case, report, &repeated);
    write("run.html", &page)?;
    // Earlier versions used this name, so existing links to the page still work.
    write("history.html", &page)?;
    let mut lines = String::new();
    for event in report.trace.iter().flat_map(|trace| &trace.events) {
        let _ = writeln!(lines, "{event}");
    }
    write("trace.txt", lines.as_bytes())?;
    let mut explanation = explanation(case, report);
    // In a large run, the first difference is too far from the violation to explain it in a line.
    if let Some(nearest) = repeated.nearest.filter(|_| report.script().decisions() <= SMALL_RUN_MAX)
    {
        explanation = format!("{explanation}\n{nearest}");
    }
    let text = report_text(case, report, &explanation, &replay);
    write("report.txt", text.as_bytes())?;
    Ok(Some(FailureFolder { folder: folder.to_owned(), replay, explanation }))
}

fn report_text(case: &dyn Case, report: &Report, explanation: &str, replay: &Path) -> String {
    let mut text = String::new();
    let _ = writeln!(text, "{}: {}\n", case.name(), case.summary());
    let _ = writeln!(text, "seed {}, {} in the safety phase", report.seed, case.duration());
    let _ = writeln!(text, "{}\n", conditions(case));
    if let Some(swarm) = &report.swarm {
        let _ = writeln!(text, "this seed drew: {swarm}\n");
    }
    let _ = writeln!(text, "{}", if report.faults.is_empty() { "no faults" } else { "faults:" });
    for Injection { at, lasting, fault } in &report.faults {
        let _ = writeln!(text, "  {at:>10} for {lasting:>10}: {fault}");
    }
    let replay = replay.display();
    let _ = if case.replays_in_command() {
        writeln!(text, "\n{explanation}\nreplay: splitbrain replay {replay}")
    } else {
        writeln!(text, "\n{explanation}\nreplay: SPLITBRAIN_REPLAY={replay} cargo test")
    };
    text
}
