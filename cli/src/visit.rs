//! `splitbrain replay --at`: looks around in a system at one moment of its run.

use super::Status;
use crate::values::parse_moment;
use splitbrain::case::Case;
use splitbrain::replay::Replay;
use std::path::PathBuf;
use std::time::Duration;

#[derive(Debug, clap::Args)]
#[group(id = "visit")]
pub(super) struct Arguments {
    /// End the replay of real programs at this virtual time, and run a command or a shell on a host
    #[arg(long, value_name = "TIME", value_parser = parse_moment, requires = "host")]
    #[arg(conflicts_with_all = ["trace", "html", "logs", "stop_at"])]
    pub(super) at: Option<Duration>,
    /// The host for --at, such as n2 or db
    #[arg(long, value_name = "HOST", requires = "at")]
    host: Option<String>,
    /// Instead of a command, copy the data folder of the host to this new folder
    #[arg(long, value_name = "DIR", requires = "at", conflicts_with = "command")]
    export: Option<PathBuf>,
    /// The command for --at. Without one, a shell reads the standard input
    #[arg(last = true, requires = "at")]
    command: Vec<String>,
}

#[cfg(not(feature = "programs"))]
pub(super) fn visit(
    _: &dyn Case,
    _: &Replay,
    _: Duration,
    _: &Arguments,
) -> anyhow::Result<Status> {
    anyhow::bail!("--at: expected the replay of a scenario with real programs")
}

#[cfg(feature = "programs")]
pub(super) fn visit(
    case: &dyn Case,
    replay: &Replay,
    at: Duration,
    arguments: &Arguments,
) -> anyhow::Result<Status> {
    use anyhow::anyhow;
    use splitbrain::system::{self, Visit};

    let name = arguments.host.as_deref().unwrap_or_default();
    let hosts = crate::logs::nodes_named(case, name).map_err(|it| anyhow!("--host: {it}"))?;
    let [host] = hosts[..] else {
        anyhow::bail!("--host: expected one of {}", case.node_names().list(&hosts));
    };
    if let Some(folder) = arguments.export.as_ref().filter(|it| it.symlink_metadata().is_ok()) {
        anyhow::bail!("--export: {} exists: expected the name of a new folder", folder.display());
    }
    let (name, at) = (case.node_names().of(host), splitbrain::Time::ZERO + at);
    let work = |visit: &mut Visit<'_, '_>| {
        if let Some(folder) = &arguments.export {
            visit
                .export(host, folder)
                .map_err(|it| anyhow!("--export: {}: {it}", folder.display()))?;
            eprintln!("copied the data folder of {name} at {at} to {}", folder.display());
            return Ok(Status::Valid);
        }
        let shell = ["/bin/sh".to_owned()];
        let words = if arguments.command.is_empty() { &shell[..] } else { &arguments.command };
        let status = visit
            .run(host, words, &mut console::Terminal { host: &name })
            .map_err(|it| anyhow!(it))?;
        if !status.success() {
            eprintln!("the command has ended with {status}");
        }
        Ok(if status.success() { Status::Valid } else { Status::Invalid })
    };
    system::visit(case, (replay.seed, &replay.script), at, work)
        .map_err(|it| anyhow!("--at: {it}"))?
}

#[cfg(feature = "programs")]
mod console {
    use splitbrain::Time;
    use std::io::{self, IsTerminal as _, Write as _};

    pub(super) struct Terminal<'a> {
        pub(super) host: &'a str,
    }

    impl splitbrain::system::Console for Terminal<'_> {
        fn print(&mut self, is_standard: bool, line: &str) {
            // The command goes on if its reader has left, as after `| head`.
            _ = if is_standard {
                writeln!(io::stdout(), "{line}")
            } else {
                writeln!(io::stderr(), "{line}")
            };
        }

        fn read_line(&mut self, now: Time) -> Option<String> {
            if io::stdin().is_terminal() {
                eprint!("{} {now}> ", self.host);
            }
            io::stdin().lines().next()?.ok()
        }
    }
}
