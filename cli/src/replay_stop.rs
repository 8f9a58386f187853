//! `splitbrain replay --stop-at`: stops the programs of a run for a debugger.

use splitbrain::case::{Case, Report};
use std::time::Duration;

const ONLY_FOR_PROGRAMS: &str =
    "--stop-at: expected the replay of a scenario with `protocol = \"programs\"`";

/// Runs a replay that has this digest. At this virtual time, it waits until the user has finished with
/// a copy of its processes.
#[cfg(all(feature = "programs", target_os = "linux", target_arch = "x86_64"))]
pub(super) fn stop_at(
    case: &dyn Case,
    time: Duration,
    digest: u64,
    run: &dyn Fn() -> Report,
) -> anyhow::Result<Report> {
    use splitbrain_programs::machine::StoppedProcess;
    use splitbrain_programs::{Breakpoint, PROTOCOL, with_breakpoint_in_copy};

    anyhow::ensure!(case.engine() == PROTOCOL.engine, ONLY_FOR_PROGRAMS);
    let at = splitbrain::Time::ZERO + time;
    let on_stop = Box::new(move |processes: &[StoppedProcess]| {
        eprintln!(
            "stopped at {at}; attach a debugger in another terminal (for Go: dlv attach PID):"
        );
        for StoppedProcess { host, name, pid } in processes {
            eprintln!("  {host} {}: gdb -p {pid}", name.escape_debug());
        }
        eprintln!("press Enter to end these processes, and to continue the replay");
        let _ = std::io::stdin().read_line(&mut String::new());
    });
    let mut report = None;
    let has_stopped = with_breakpoint_in_copy(Breakpoint { at, on_stop }, || report = Some(run()));
    let end = report.as_ref().map_or(at, |it| it.virtual_time);
    anyhow::ensure!(has_stopped, "--stop-at: the run ends at {end}: expected an earlier time");
    // If no copy was possible, the debugger has had the run itself.
    Ok(report.filter(|it| it.digest == digest).unwrap_or_else(run))
}

#[cfg(not(all(feature = "programs", target_os = "linux", target_arch = "x86_64")))]
pub(super) fn stop_at(
    _: &dyn Case,
    _: Duration,
    _: u64,
    _: &dyn Fn() -> Report,
) -> anyhow::Result<Report> {
    anyhow::bail!(ONLY_FOR_PROGRAMS)
}
