//! `splitbrain replay`: runs a failing seed again.

use super::{Status, count, print, replay_stop, run_page};
use crate::engines::{load_replay_to_run, not_reproduced, why_different};
use crate::values::parse_time;
use anyhow::bail;
use splitbrain::case::{Case, Report};
use splitbrain::report::explanation;
use splitbrain::run::{Finding, Verdict};
use splitbrain::world::{TraceDetail, TraceEvent, TraceKind};
use splitbrain::{NodeId, NodeNames};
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
    /// Print only what this node has logged, such as n2 or db, with the faults. Can be given several times
    #[arg(long, value_name = "NODE", conflicts_with = "trace")]
    logs: Vec<String>,
    /// First stop real programs at this virtual time, so that you can attach a debugger
    #[arg(long, value_name = "TIME", value_parser = parse_time)]
    stop_at: Option<Duration>,
    /// Run real programs in the current folder and with the current PATH, not with the recorded ones
    #[arg(long)]
    here: bool,
}

fn node_named(case: &dyn Case, name: &str) -> anyhow::Result<NodeId> {
    let (names, last) = (case.node_names(), NodeId::from_index(case.nodes() - 1));
    names.find(name).filter(|node| *node <= last).ok_or_else(|| {
        let all: Vec<NodeId> = (0..case.nodes()).map(NodeId::from_index).collect();
        let expected = if *names == NodeNames::NUMBERED {
            format!("n1 to {last}")
        } else {
            format!("one of {}", names.list(&all))
        };
        anyhow::anyhow!("--logs: {} does not exist: expected {expected}", name.escape_debug())
    })
}

pub(super) fn replay(arguments: &Arguments) -> anyhow::Result<Status> {
    let (case, replay) = load_replay_to_run(&arguments.path, arguments.here)?;
    let logged = arguments.logs.iter().map(|name| node_named(&*case, name));
    let logged = logged.collect::<anyhow::Result<Vec<NodeId>>>()?;
    if let Some(time) = arguments.stop_at {
        replay_stop::stop_at(&*case, &replay, time)?;
    }
    // The timeline needs the messages to find the nodes of the violation.
    let report = case.run(replay.seed, &replay.script, Some(TraceDetail::Everything));
    print(|out| {
        let (faults, operations) = replay.script.counts();
        writeln!(
            out,
            "{}: {}\nseed {}, {}, {}",
            case.name(),
            case.summary(),
            replay.seed,
            count(faults as u64, "fault"),
            count(operations as u64, "operation"),
        )?;
        show(out, &*case, &report, arguments.trace, &logged)
    })?;
    if let Some(file) = &arguments.html {
        run_page::write(file, &*case, &report)?;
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

/// Prints the whole trace, the logs of some nodes, or a timeline of the events that led to the finding. Then prints the
/// finding.
fn show(
    out: &mut dyn Write,
    case: &dyn Case,
    report: &Report,
    is_trace: bool,
    logged: &[NodeId],
) -> io::Result<()> {
    let Some(trace) = &report.trace else {
        return Ok(());
    };
    if is_trace || !logged.is_empty() {
        let is_shown = |event: &&TraceEvent| match &event.what {
            TraceKind::Note { node, .. } | TraceKind::Start { node, .. } => {
                is_trace || logged.contains(node)
            }
            TraceKind::Fault { .. } => true,
            _ => is_trace,
        };
        for event in trace.events.iter().filter(is_shown) {
            writeln!(out, "{event}")?;
        }
        if let Verdict::Invalid(Finding { property, what, at }) = &report.verdict {
            writeln!(out, "{property} at {at}: {what}")?;
        }
        return Ok(());
    }
    write!(out, "\n{}", explanation(case, report))
}
