//! Saves everything about a failing run in a folder.

use super::cause::{Explanation, FOLDER_STEPS_MAX, PAGE_STEPS_MAX};
use super::conditions::conditions;
use super::explain::{SMALL_RUN_MAX, explanation, title};
use super::faults::RunFault;
use super::page::page_of;
use super::stacks::{self, Stacks};
use super::stalls;
use crate::case::{Case, RunSize};
use crate::engine::KERNEL;
use crate::replay::ReplayError;
use crate::run::{Report, Script, Verdict};
use crate::shrink::Limits;
use crate::world::{Trace, TraceDetail};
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
/// `history.jsonl`, `trace.txt` and `report.txt`, and for real programs that hang, `stacks.txt`.
/// Returns `None` if it does not fail.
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
    write_report_into(&failure_folder(dir, case, report.seed), case, report)
}

/// Returns the folder in `dir` in which [`write_failure`] saves this seed.
pub fn failure_folder(dir: &Path, case: &dyn Case, seed: Seed) -> PathBuf {
    let is_special = |c: char| !c.is_ascii_alphanumeric() && !"-_".contains(c);
    let mut name = case.name().replace(is_special, "-");
    if case.engine() != KERNEL && !case.runs_programs() {
        name = format!("{name}-{}", case.engine());
    }
    dir.join(format!("{name}-{seed}"))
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
    write_report_within(folder, case, report, &|| false)
}

/// Like [`write_report_into`]. The search for the cause starts no further run after `stop` has
/// returned true. Steps alone cannot limit its time: a service may need long to start.
///
/// # Errors
/// Fails if a file cannot be written, or if the [operations](Report::operations) of the run are
/// unknown.
pub fn write_report_within(
    folder: &Path,
    case: &dyn Case,
    report: &Report,
    stop: &(dyn Fn() -> bool + Sync),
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
    let limits = Limits { steps: FOLDER_STEPS_MAX, stop };
    let repeated = Explanation::of(case, report, limits, Some(folder));
    let page = page_of(case, report, &repeated);
    write("run.html", &page)?;
    // Earlier versions used this name, so existing links to the page still work.
    write("history.html", &page)?;
    let mut lines = String::new();
    for line in report.trace.iter().flat_map(Trace::lines) {
        let _ = writeln!(lines, "{line}");
    }
    write("trace.txt", lines.as_bytes())?;
    match Stacks::of(report) {
        Some(stacks) => write(stacks::FILE, stacks.complete().as_bytes())?,
        // An earlier run in this folder may have had some.
        None => _ = fs::remove_file(folder.join(stacks::FILE)),
    }
    let mut explanation = explanation(case, report);
    // In a large run, the first difference is too far from the violation to explain it in a line.
    let is_small = RunSize::of_report(case, report).decisions() <= SMALL_RUN_MAX;
    if let Some(nearest) = repeated.nearest.filter(|_| is_small) {
        explanation = format!("{explanation}\n{}", nearest.describe(case.node_names()));
    }
    let text = report_text(case, report, &explanation, &replay);
    write("report.txt", text.as_bytes())?;
    Ok(Some(FailureFolder { folder: folder.to_owned(), replay, explanation }))
}

/// Like [`run_page`](super::run_page), for a run that has this folder or replay file. The commands on
/// the page name it.
pub fn saved_run_page(case: &dyn Case, report: &Report, saved: &Path) -> Vec<u8> {
    let repeated = Explanation::of(case, report, Limits::steps(PAGE_STEPS_MAX), Some(saved));
    page_of(case, report, &repeated)
}

fn report_text(case: &dyn Case, report: &Report, explanation: &str, replay: &Path) -> String {
    let mut text = String::new();
    let _ = writeln!(text, "{}\n", title(case));
    let _ = writeln!(text, "seed {}, {} in the safety phase", report.seed, case.duration());
    let _ = writeln!(text, "{}\n", conditions(case));
    if let Some(swarm) = &report.swarm {
        let _ = writeln!(text, "this seed drew: {swarm}\n");
    }
    let (faults, stalls) = (RunFault::shown_of(report, &[]), stalls::summary(report));
    let has_none = faults.is_empty() && stalls.is_none();
    let _ = writeln!(text, "{}", if has_none { "no faults" } else { "faults:" });
    for RunFault { at, lasting, description, .. } in &faults {
        let _ = writeln!(text, "  {at:>10} for {lasting:>10}: {description}");
    }
    text.extend(stalls.map(|summary| format!("  {summary}\n")));
    let history = replay.with_file_name("history.jsonl");
    let replay = replay.display();
    let _ = if case.replays_in_command() {
        writeln!(text, "\n{explanation}\nreplay: splitbrain replay {replay}")
    } else {
        writeln!(text, "\n{explanation}\nreplay: SPLITBRAIN_REPLAY={replay} cargo test")
    };
    if let Some(command) = check_command(report, &history) {
        let _ = writeln!(text, "check the history: {command}");
    }
    text
}

/// Returns the command that judges the history of a system as its run has done.
fn check_command(report: &Report, history: &Path) -> Option<String> {
    let arguments = &report.trace.as_ref()?.system.check_arguments;
    if arguments.is_empty() || report.history_jsonl.as_ref()?.is_empty() {
        return None;
    }
    let arguments: Vec<String> = arguments.iter().map(|word| shell_word(word)).collect();
    let history = shell_word(&history.to_string_lossy());
    Some(format!("splitbrain check {} {history}", arguments.join(" ")))
}

/// Returns a text as one word of a shell command.
pub(super) fn shell_word(word: &str) -> String {
    let is_plain = |it: char| it.is_ascii_alphanumeric() || "-_./".contains(it);
    if word.chars().all(is_plain) && !word.is_empty() {
        return word.to_owned();
    }
    format!("'{}'", word.replace('\'', "'\\''"))
}
