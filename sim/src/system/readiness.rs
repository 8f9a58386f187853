//! Finds out when a replica that has started is ready.

use super::ProgramId;
use super::stage::{Program, Stage, Task};
use crate::scenario::system::{HealthCheck, Ready};
use splitbrain_core::{NodeId, Time};
use std::process::ExitStatus;
use std::time::Duration;

/// The time between two looks at the ports of a host. They cost the programs nothing.
const LOOK_EVERY: Duration = Duration::from_millis(10);

/// Without the key `ready`, a replica that listens on no port is ready after this time.
const READY_ANYWAY_AFTER: Duration = Duration::from_secs(1);

/// The pause before each run of a command doubles within this range, because each run is a process.
const COMMAND_PAUSE: (Duration, Duration) = (Duration::from_millis(50), Duration::from_secs(1));

/// A command that has no result after this time is killed, and tried again.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Clone, Debug, Default)]
pub(super) enum Readiness {
    #[default]
    NotStarted,
    Waiting(Waiting),
    Since(Time),
}

#[derive(Clone, Debug)]
pub(super) struct Waiting {
    since: Time,
    /// When to look next. `None` if the replica itself tells that it is ready.
    next: Option<Time>,
    pause: Duration,
    command: Option<ProgramId>,
    /// The last failure of the command.
    failure: Option<String>,
}

fn condition<'a>(stage: &Stage<'a>, host: NodeId) -> Option<&'a Ready> {
    stage.system.service(host)?.ready.as_ref()
}

/// The health check of a container counts unless its service has the key `ready`, or is a job.
fn health_check<'a>(stage: &Stage<'a>, host: NodeId) -> Option<(&'a Vec<String>, &'a HealthCheck)> {
    let service = stage.system.service(host).filter(|it| it.ready.is_none() && !it.job)?;
    let container = service.container.as_ref()?;
    Some((container.health_words()?, &container.healthcheck))
}

impl Readiness {
    /// The state of a replica whose command starts now.
    pub(super) fn starting(stage: &Stage<'_>, host: NodeId) -> Readiness {
        let (since, pause) = (stage.now(), COMMAND_PAUSE.0);
        let next = match condition(stage, host) {
            _ if stage.system.is_short_form => return Readiness::Since(since),
            _ if stage.system.service(host).is_some_and(|service| service.job) => None,
            _ if health_check(stage, host).is_some() => Some(since + pause),
            Some(Ready::Log(_) | Ready::SetupComplete(_)) => None,
            Some(Ready::Command(_)) => Some(since + pause),
            Some(Ready::Port(_)) | None => Some(since + LOOK_EVERY),
        };
        Readiness::Waiting(Waiting { since, next, pause, command: None, failure: None })
    }

    /// Tries the port or the command of a ready replica again. A process can outlive its listener.
    pub(super) fn check_again(&mut self, stage: &Stage<'_>, host: NodeId) {
        let can_repeat = matches!(condition(stage, host), Some(Ready::Port(_) | Ready::Command(_)))
            || health_check(stage, host).is_some()
            || stage.listeners.contains(&host);
        if can_repeat && self.since().is_some() {
            *self = Readiness::starting(stage, host);
        }
    }

    pub(super) fn since(&self) -> Option<Time> {
        if let Readiness::Since(since) = self { Some(*since) } else { None }
    }

    pub(super) fn next_due(&self) -> Option<Time> {
        if let Readiness::Waiting(waiting) = self { waiting.next } else { None }
    }

    pub(super) fn set_ready(&mut self, stage: &mut Stage<'_>, host: NodeId) {
        if let Readiness::Waiting(_) = self {
            *self = Readiness::Since(stage.now());
            stage.mark(&("ready", host));
            stage.note(host, || "is ready".to_owned());
        }
    }

    /// Call this at [`next_due`](Readiness::next_due).
    pub(super) fn look(&mut self, stage: &mut Stage<'_>, host: NodeId) {
        let Readiness::Waiting(waiting) = self else { return };
        let now = stage.now();
        let command = match (condition(stage, host), health_check(stage, host)) {
            (Some(Ready::Command(text)), _) => Some((stage.command(host, text), None)),
            (_, Some((words, check))) => Some((stage.exactly(host, words.clone()), check.timeout)),
            _ => None,
        };
        if let Some((command, timeout)) = command {
            let timeout = timeout.map_or(COMMAND_TIMEOUT, |timeout| timeout.0);
            if let Some(late) = waiting.command.take() {
                stage.kill(late);
                waiting.failure = Some(format!("it has not ended within {timeout:?}"));
            }
            waiting.command = stage.start(host, Task::ReadyCheck, &command);
            waiting.next = Some(now + timeout);
            return;
        }
        let listening = stage.runner.inspect(host).listening;
        let is_ready = match condition(stage, host) {
            Some(Ready::Port(port)) => listening.iter().any(|address| address.port() == *port),
            _ if stage.listeners.contains(&host) => !listening.is_empty(),
            _ => !listening.is_empty() || now >= waiting.since + READY_ANYWAY_AFTER,
        };
        if !listening.is_empty() && !stage.has_begun && stage.system.container(host).is_some() {
            stage.listeners.insert(host);
        }
        waiting.next = Some(now + LOOK_EVERY);
        if is_ready {
            self.set_ready(stage, host);
        }
    }

    pub(super) fn on_line(
        &mut self,
        stage: &mut Stage<'_>,
        host: NodeId,
        has: &dyn Fn(&str) -> bool,
    ) {
        if matches!(condition(stage, host), Some(Ready::Log(text)) if has(text)) {
            self.set_ready(stage, host);
        }
    }

    pub(super) fn on_setup_complete(&mut self, stage: &mut Stage<'_>, host: NodeId) {
        if matches!(condition(stage, host), Some(Ready::SetupComplete(_))) {
            self.set_ready(stage, host);
        }
    }

    pub(super) fn on_exit(&mut self, stage: &mut Stage<'_>, check: &Program, status: ExitStatus) {
        let Readiness::Waiting(waiting) = self else { return };
        waiting.pause = (waiting.pause * 2).min(COMMAND_PAUSE.1);
        (waiting.command, waiting.next) = (None, Some(stage.now() + waiting.pause));
        let reason = check.output.reason(stage.now()).map(|line| format!(", after `{line}`"));
        waiting.failure = Some(format!("it has ended with {status}{}", reason.unwrap_or_default()));
        if status.success() {
            self.set_ready(stage, check.host);
        }
    }

    /// Says what a replica that is not ready still lacks.
    pub(super) fn lack(&self, stage: &Stage<'_>, host: NodeId) -> String {
        let Readiness::Waiting(waiting) = self else {
            return "its command is not running".to_owned();
        };
        let failure = waiting.failure.as_deref().unwrap_or("it has not ended");
        match condition(stage, host) {
            Some(Ready::Port(port)) => {
                let listening = stage.runner.inspect(host).listening;
                let ports: Vec<String> = listening.iter().map(|it| it.port().to_string()).collect();
                let ports =
                    if ports.is_empty() { "no port".to_owned() } else { ports.join(" and ") };
                format!("expected port {port}, but it listens on {ports}")
            }
            Some(Ready::Log(text)) => format!("it has not printed `{}`", text.escape_debug()),
            Some(Ready::SetupComplete(_)) => "it has not reported `antithesis_setup`".to_owned(),
            Some(Ready::Command(_)) => {
                format!("the command of `ready` has not succeeded: {failure}")
            }
            None if health_check(stage, host).is_some() => {
                format!("its health check has not succeeded: {failure}")
            }
            None if stage.system.service(host).is_some_and(|it| it.job) => {
                "its command has not ended".to_owned()
            }
            None if stage.listeners.contains(&host) => {
                "it listens on no port, but it did before the faults".to_owned()
            }
            None => "it has not listened on a port, and has not run for a second".to_owned(),
        }
    }
}
