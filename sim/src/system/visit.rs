//! Looks around in a system at one moment of its run.
//!
//! The run ends there. The programs go on while a command runs, but the harness does nothing more: no
//! fault starts or ends, and no operation begins.

use super::stage::Stage;
use super::{Command, HostEvent};
use crate::case::{Case, Visitor};
use crate::run::Script;
use serde_json::Value;
use splitbrain_core::{NodeId, Seed, Time};
use std::path::Path;
use std::process::ExitStatus;
use std::time::Duration;

/// The virtual time within which a command must end, or ask for more input.
const PATIENCE: Duration = Duration::from_mins(10);

/// A command may wait for input this long before the visitor notices it.
const LOOK_EVERY: Duration = Duration::from_millis(10);

/// The input and the output of a command.
pub trait Console {
    /// The command has printed a line, to its standard output or to its standard error.
    fn print(&mut self, is_standard: bool, line: &str);
    /// The command waits for a line at this time of the run. `None` ends its input.
    fn read_line(&mut self, now: Time) -> Option<String>;
}

/// A system that stands still.
pub struct Visit<'a, 'b>(pub(super) &'a mut Stage<'b>);

impl std::fmt::Debug for Visit<'_, '_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("Visit").field(&self.0.shown_now()).finish()
    }
}

/// Runs a script until this time, and passes the system to `work`.
///
/// # Errors
/// The scenario has no real programs, or the run ends earlier.
pub fn visit<T>(
    case: &dyn Case,
    (seed, script): (Seed, &Script<Value>),
    at: Time,
    work: impl FnOnce(&mut Visit<'_, '_>) -> T,
) -> Result<T, String> {
    let loaded = case.as_loaded().filter(|it| it.system().is_some());
    let loaded = loaded.ok_or("expected the replay of a scenario with real programs")?;
    let (mut work, mut result) = (Some(work), None);
    let mut on_arrival = |visit: &mut Visit<'_, '_>| result = work.take().map(|work| work(visit));
    let end =
        loaded.visited(seed, script, Visitor { at, on_arrival: &mut on_arrival }).virtual_time;
    result.ok_or_else(|| format!("the run ends at {end}: expected this time or an earlier one"))
}

impl Visit<'_, '_> {
    /// Copies the data folder and the volumes of a host, as its programs see them, to a new real folder.
    ///
    /// # Errors
    /// The folder cannot be written.
    pub fn export(&mut self, host: NodeId, folder: &Path) -> Result<(), String> {
        self.0.runner.export(host, folder)
    }

    /// Runs a program on a host, with the variables of this host. The words may have placeholders.
    ///
    /// # Errors
    /// The program cannot start, or does not end.
    pub fn run(
        &mut self,
        host: NodeId,
        words: &[String],
        console: &mut dyn Console,
    ) -> Result<ExitStatus, String> {
        let stage = &mut *self.0;
        if stage.ledger.host(host).is_paused {
            return Err(format!(
                "{} is paused at this time: expected a host that can run",
                stage.name(host)
            ));
        }
        let expanded = words.iter().map(|word| stage.place(host).expand(word)).collect();
        let command = Command { may_be_daemon: false, ..stage.exactly(host, expanded) };
        let name = super::output::shown(words.first().map_or("", String::as_str), 200);
        let id = stage
            .runner
            .start(host, &command)
            .map_err(|it| format!("cannot start `{name}`: {it}"))?;
        let (mut deadline, mut has_input) = (stage.now() + PATIENCE, true);
        while stage.now() < deadline {
            stage.runner.run_until(stage.now() + LOOK_EVERY);
            // No time passes while the engine has these.
            stage.runner.take_unfinished_lines();
            stage.runner.take_probes();
            for event in stage.runner.take_events() {
                match event {
                    HostEvent::Line { program, is_standard, text } if program == id => {
                        console.print(is_standard, &text);
                    }
                    HostEvent::Exited { program, status } if program == id => return Ok(status),
                    HostEvent::NeverWaits { program, what }
                    | HostEvent::TooManyThreads { program, what }
                        if program == id =>
                    {
                        return Err(format!("`{name}` {what}"));
                    }
                    HostEvent::Reached { host: stopped, .. } if stopped == host => {
                        return Err(format!("a fault has stopped {}", stage.name(host)));
                    }
                    HostEvent::GaveUp(reason) => return Err(reason),
                    _ => {}
                }
            }
            if has_input && stage.runner.awaits_input(id) {
                deadline = stage.now() + PATIENCE;
                if let Some(line) = console.read_line(stage.shown_now()) {
                    stage.runner.write_line(id, &line);
                } else {
                    has_input = false;
                    stage.runner.close_input(id);
                }
            }
        }
        Err(format!("`{name}` has not ended within {PATIENCE:?} of virtual time"))
    }
}
