//! `splitbrain replay`: runs a failing seed again.

use super::{Status, print, replay_stop, run_page, visit};
use crate::engines::{load_replay_to_run, not_reproduced, why_different};
use crate::logs::{ALL_NODES, Logs};
use crate::values::parse_time;
use crate::watch::watched;
use anyhow::bail;
use splitbrain::case::{Case, Report, RunSize};
use splitbrain::report::{explanation, missed_stalls, title};
use splitbrain::run::{Finding, Verdict};
use splitbrain::world::{Trace, TraceDetail};
use std::io::{self, Write};
use std::path::PathBuf;
use std::time::Duration;

#[derive(Debug, clap::Args)]
pub(super) struct Arguments {
    /// A replay file, or the folder of a failure
    #[arg(value_name = "FILE-OR-FOLDER")]
    path: PathBuf,
    /// Print every event: messages, timers, syncs and faults
    #[arg(long)]
    trace: bool,
    /// Write an HTML page that shows the nodes, messages, faults and operations. It works offline
    #[arg(long, value_name = "FILE")]
    html: Option<PathBuf>,
    /// Print only the faults and what this node or service logs, such as n2 or db. Can be given
    /// several times. Without a name: all nodes
    #[arg(long, value_name = "NODE", num_args = 0..=1, default_missing_value = ALL_NODES, conflicts_with = "trace")]
    logs: Vec<String>,
    /// Stop a copy of the real programs at this virtual time, so that you can attach a debugger
    #[arg(long, value_name = "TIME", value_parser = parse_time)]
    stop_at: Option<Duration>,
    /// Run real programs in the current folder and with the current PATH, not with the recorded ones
    #[arg(long)]
    here: bool,
    #[command(flatten)]
    visit: visit::Arguments,
}

pub(super) fn replay(arguments: &Arguments) -> anyhow::Result<Status> {
    let (case, replay) = load_replay_to_run(&arguments.path, arguments.here)?;
    let logs = Logs::of(&*case, &arguments.logs)?;
    if let Some(at) = arguments.visit.at {
        return visit::visit(&*case, &replay, at, &arguments.visit);
    }
    let size = RunSize::of(&*case, &replay.script).describe(", ");
    print(|out| writeln!(out, "{}\nseed {}, {size}", title(&*case), replay.seed))?;
    let case = watched(case, logs.clone());
    // The timeline needs the messages to find the nodes of the violation.
    let run = || case.run(replay.seed, &replay.script, Some(TraceDetail::Everything));
    let report = match arguments.stop_at {
        Some(time) => replay_stop::stop_at(&*case, time, replay.digest, &run)?,
        None => run(),
    };
    if let Some(logs) = logs.filter(|_| !case.runs_programs()) {
        logs.print_trace(report.trace.as_ref())?;
    }
    print(|out| show(out, &*case, &report, arguments))?;
    if let Some(file) = &arguments.html {
        run_page::write(file, &*case, &report, Some(&arguments.path))?;
    }
    let recorded = format!("{:016x}, recorded by version {}", replay.digest, replay.version);
    let digest = report.digest;
    match &report.verdict {
        Verdict::Invalid(finding) if finding.property == replay.finding.property => {
            print(|out| {
                if digest == replay.digest {
                    return writeln!(out, "reproduced; digest {digest:016x} as recorded");
                }
                writeln!(
                    out,
                    "reproduced, but the run differs because {}: digest {digest:016x}, expected {recorded}",
                    why_different(&*case)
                )
            })?;
            Ok(Status::Invalid)
        }
        verdict if let Some(missed) = missed_stalls(&*case, &report) => bail!(
            "{}: expected a violation of {}, but the run is {verdict}: {missed}",
            arguments.path.display(),
            replay.finding.property,
        ),
        verdict => bail!(
            "{}: {}: expected a violation of {}, \
             but the run is {verdict} (digest {digest:016x}, expected {recorded}); run the replay with \
             the code that recorded it",
            arguments.path.display(),
            not_reproduced(&*case, "replay"),
            replay.finding.property,
        ),
    }
}

/// Prints the whole trace, or unless there were logs, a timeline of the events that led to the finding.
/// Then prints the finding.
fn show(
    out: &mut dyn Write,
    case: &dyn Case,
    report: &Report,
    arguments: &Arguments,
) -> io::Result<()> {
    if arguments.trace {
        report.trace.iter().flat_map(Trace::lines).try_for_each(|line| writeln!(out, "{line}"))?;
    } else if arguments.logs.is_empty() {
        return write!(out, "\n{}", explanation(case, report));
    }
    match &report.verdict {
        Verdict::Invalid(Finding { property, what, at }) => {
            writeln!(out, "{property} at {at}: {what}")
        }
        _ => Ok(()),
    }
}
