//! Runs the commands of the properties, one at a time, on the host of the harness.

use super::ProgramId;
use super::faults::Faults;
use super::hosts::Hosts;
use super::stage::{Program, Stage, Task};
use crate::run::simulation::LateChecks;
use crate::run::{CheckCoverage, Coverage};
use crate::scenario::system::{PropertySpec, When};
use crate::span::Span;
use splitbrain_core::{NodeId, Time};
use std::process::ExitStatus;
use std::time::Duration;

/// The exit status with which a check says that it cannot tell: `EX_TEMPFAIL` of `sysexits.h`.
const CANNOT_TELL: i32 = 75;

const EVERY: Span = Span::from_secs(2);
const WITHIN: Span = Span::from_secs(30);
const TIMEOUT: Span = Span::from_secs(10);

/// A system may need this long to notice that a fault has ended.
const RECOVERY: Duration = Duration::from_secs(10);

struct Check<'a> {
    name: &'a str,
    spec: &'a PropertySpec,
    when: When,
    text: &'a str,
    next_at: Option<Time>,
    /// After the faults: when the check has begun to need a success, and when it must have one.
    open: Option<(Time, Time)>,
    coverage: CheckCoverage,
}

struct Running {
    check: usize,
    program: ProgramId,
    since: Time,
}

pub(super) struct Checks<'a> {
    all: Vec<Check<'a>>,
    running: Option<Running>,
}

impl Check<'_> {
    fn every(&self) -> Duration {
        self.spec.every.unwrap_or(EVERY).0
    }

    fn timeout(&self) -> Span {
        self.spec.timeout.unwrap_or(TIMEOUT)
    }
}

impl<'a> Checks<'a> {
    pub(super) fn new(stage: &Stage<'a>) -> Checks<'a> {
        let properties = stage.system.spec.properties.iter();
        let all =
            properties.filter(|(name, _)| stage.is_checked(name)).filter_map(|(name, spec)| {
                let (when, _, text) = spec.commands().next()?;
                let coverage = CheckCoverage::default();
                Some(Check { name, spec, when, text, next_at: None, open: None, coverage })
            });
        Checks { all: all.collect(), running: None }
    }

    pub(super) fn begin(&mut self, now: Time) {
        for check in self.all.iter_mut().filter(|check| check.when == When::Always) {
            check.next_at = Some(now + check.every());
        }
    }

    /// Warns of the properties that say nothing about the time of the faults. Call this at its end.
    pub(super) fn end_faults(&self, stage: &mut Stage<'_>) {
        if stage.shown_now() < Time::ZERO + stage.scenario.duration.0 {
            return;
        }
        let unchecked =
            self.all.iter().filter(|it| it.when == When::Always && it.coverage.passed == 0);
        stage.warnings.extend(unchecked.map(|Check { name, .. }| {
            format!("in some runs, {name} had no result within `duration`, so it was only checked at the end")
        }));
    }

    /// Demands one success from each check of this phase.
    pub(super) fn open(&mut self, stage: &Stage<'_>, phase: LateChecks) {
        let now = stage.now();
        for check in &mut self.all {
            let within = match (phase, check.when) {
                (LateChecks::Eventually, When::Eventually) => check.spec.within.unwrap_or(WITHIN),
                (LateChecks::AtEnd, When::Always | When::AtEnd) => stage.scenario.converge_within,
                _ => continue,
            };
            (check.open, check.next_at) = (Some((now, now + within.0)), Some(now));
        }
    }

    pub(super) fn has_open(&self) -> bool {
        self.all.iter().any(|check| check.open.is_some())
    }

    pub(super) fn next_due(&self) -> Option<Time> {
        match &self.running {
            Some(running) => Some(running.since + self.all[running.check].timeout().0),
            None => self.all.iter().filter_map(|check| check.next_at).min(),
        }
    }

    pub(super) fn act(&mut self, stage: &mut Stage<'_>) {
        let (now, Some(host)) = (stage.now(), stage.system.harness_host()) else { return };
        if self.next_due().is_none_or(|due| due > now) {
            return;
        }
        if let Some(running) = self.running.take() {
            let timeout = self.all[running.check].timeout();
            if let Some(program) = stage.kill(running.program) {
                self.fail(
                    stage,
                    &running,
                    &program,
                    Failure::Excused(format!("it has not ended within {timeout}")),
                    None,
                );
            }
            return;
        }
        let waiting = self.all.iter_mut().enumerate().filter(|(_, check)| check.next_at.is_some());
        let Some((index, check)) = waiting.min_by_key(|(_, check)| check.next_at) else { return };
        let waited = check.next_at.take().map_or(Duration::ZERO, |due| now.since(due));
        if check.open.is_none() && waited > 2 * check.every() {
            stage.warnings.push(format!(
                "{} was checked much less often than `every` says, because it waited for other properties",
                check.name
            ));
        }
        stage.runner.take_contacts(host);
        let command =
            stage.command_in(host, check.text, (&check.spec.environment, &check.spec.working_dir));
        let program = stage.start(host, Task::Check, &command);
        self.running = program.map(|program| Running { check: index, program, since: now });
    }

    pub(super) fn on_exit(
        &mut self,
        stage: &mut Stage<'_>,
        (hosts, faults): (&Hosts, &Faults),
        program: &Program,
        status: ExitStatus,
    ) {
        let Some(running) = self.running.take() else { return };
        if !status.success() {
            let excuse = excuse(
                stage,
                (hosts, faults),
                self.all[running.check].name,
                &running,
                program,
                status,
            );
            return self.fail(
                stage,
                &running,
                program,
                excuse.map_or(Failure::Real, Failure::Excused),
                Some(status),
            );
        }
        let check = &mut self.all[running.check];
        check.coverage.passed += 1;
        stage.note(program.host, || format!("{} holds", check.name));
        match check.open {
            // This run has begun too early to count, and the next one is due.
            Some((since, _)) if running.since < since => {}
            Some(_) => (check.open, check.next_at) = (None, None),
            None => check.next_at = Some(stage.now() + check.every()),
        }
    }

    fn fail(
        &mut self,
        stage: &mut Stage<'_>,
        running: &Running,
        program: &Program,
        failure: Failure,
        status: Option<ExitStatus>,
    ) {
        let (check, now) = (&mut self.all[running.check], stage.now());
        let name = check.name;
        let message = program.output.message(now);
        // The last attempt starts at the deadline, so the system gets the whole time.
        let deadline = check.open.map(|(_, deadline)| deadline);
        let is_late = deadline.is_some_and(|deadline| running.since >= deadline);
        match failure {
            Failure::Real if check.when != When::Eventually || is_late => {
                let ended =
                    || format!("`{}` has ended with {}", program.name, status.unwrap_or_default());
                let subjects = program.subjects.clone();
                stage.violate_about(name, message.unwrap_or_else(ended), program.host, subjects);
            }
            Failure::Real => stage.note(program.host, || format!("{name} does not hold yet")),
            Failure::Excused(reason) => {
                check.coverage.inconclusive += 1;
                stage.note(program.host, || format!("{name} has no result: {reason}"));
                if is_late {
                    let output = message.map(|message| format!("\n{message}")).unwrap_or_default();
                    let what = format!(
                        "{name} cannot be checked after the faults have ended: {reason}{output}"
                    );
                    if !stage.is_checked("convergence") {
                        stage.give_up(what.clone());
                    }
                    stage.violate("convergence", what, program.host);
                }
            }
        }
        let next = now + check.every();
        check.next_at.get_or_insert(deadline.map_or(next, |deadline| next.min(deadline.max(now))));
    }

    pub(super) fn add_coverage(&self, coverage: &mut Coverage) {
        coverage
            .checks
            .extend(self.all.iter().map(|check| (check.name.to_owned(), check.coverage.clone())));
    }
}

enum Failure {
    Real,
    /// The check could not see the system, for this reason.
    Excused(String),
}

/// Returns why a failed check says nothing about its property. A check that has named its subject
/// has seen enough.
fn excuse(
    stage: &mut Stage<'_>,
    (hosts, faults): (&Hosts, &Faults),
    name: &str,
    running: &Running,
    program: &Program,
    status: ExitStatus,
) -> Option<String> {
    if status.code() == Some(CANNOT_TELL) {
        return Some(format!("it has ended with status {CANNOT_TELL}"));
    }
    let contacts = stage.runner.take_contacts(program.host);
    let was_unready = |host: &&NodeId| {
        let since = hosts.get(**host).map(|host| host.readiness.since());
        stage.system.service(**host).is_some()
            && since.flatten().is_none_or(|it| it > running.since)
    };
    let unready = contacts.hosts.iter().find(was_unready);
    let unready = unready.map(|host| format!("{} was not ready", stage.name(*host)));
    if !program.subjects.is_empty() {
        return None;
    }
    let Some(trouble) = contacts.trouble else { return unready };
    let network = &stage.scenario.network;
    let loses = !network.loss.is_never() || network.bursts.is_some() || !network.links.is_empty();
    let was_stalled = faults.stalls.dominate(stage, running.since);
    if unready.is_none() && stage.stats.halts == 0 && !loses && !was_stalled {
        // Without any fault so far, the error is the system's own. After one, it may come late: a
        // pool finds a dead connection only when it uses that connection.
        let ended = faults.all.iter().map(|fault| fault.until.unwrap_or(running.since)).max()?;
        if running.since > ended + RECOVERY {
            stage
                .warnings
                .push(format!("{name} had no result long after the last fault: {trouble}"));
        }
    }
    Some(trouble)
}
