//! Runs a folder of test commands. The prefix of each name says when the command runs, as in
//! Antithesis: <https://antithesis.com/docs/product/test_templates/test_composer_reference/>.

use super::stage::{Program, Stage, Task};
use super::{FolderEntry, ProgramId, drivers};
use crate::run::Coverage;
use splitbrain_core::{NodeId, Rng, Time};
use std::collections::{BTreeMap, BTreeSet};
use std::process::ExitStatus;

/// The number of parallel drivers that run at the same time.
const PARALLEL_MAX: usize = 3;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    First,
    Parallel,
    Serial,
    Singleton,
    Anytime,
    Eventually,
    Finally,
}

const PREFIXES: [(&str, Kind); 7] = [
    ("first_", Kind::First),
    ("parallel_driver_", Kind::Parallel),
    ("serial_driver_", Kind::Serial),
    ("singleton_driver_", Kind::Singleton),
    ("anytime_", Kind::Anytime),
    ("eventually_", Kind::Eventually),
    ("finally_", Kind::Finally),
];

#[derive(Clone, Debug)]
struct TestCommand {
    kind: Kind,
    /// The name of its file, which is also that of its property.
    name: String,
    path: String,
}

/// The commands of a folder that belong together.
#[derive(Clone, Debug)]
pub(crate) struct Template(Vec<TestCommand>);

/// Lists a folder of this machine.
pub(crate) type List<'a> = &'a dyn Fn(&str) -> Result<Vec<FolderEntry>, String>;

/// Reads a folder of commands, or a folder with one such folder for each template.
pub(crate) fn templates(folder: &str, list: List<'_>) -> Result<Vec<Template>, String> {
    let entries = |folder: &str| {
        let mut entries = list(folder)?;
        entries.retain(|entry| !entry.name.starts_with("helper_") && !entry.name.starts_with('.'));
        Ok::<_, String>(entries)
    };
    let (folder, top) = (folder.trim_end_matches('/'), entries(folder)?);
    if top.is_empty() || top.iter().any(|entry| !entry.is_folder) {
        return Ok(vec![template(folder, &top)?]);
    }
    let inner = top.iter().map(|entry| format!("{folder}/{}", entry.name));
    inner.map(|folder| template(&folder, &entries(&folder)?)).collect()
}

fn template(folder: &str, entries: &[FolderEntry]) -> Result<Template, String> {
    let mut commands = Vec::new();
    for FolderEntry { name, is_executable, .. } in entries.iter().filter(|entry| !entry.is_folder) {
        let path = format!("{folder}/{name}");
        let Some((_, kind)) = PREFIXES.into_iter().find(|(prefix, _)| name.starts_with(prefix))
        else {
            let prefixes = PREFIXES.map(|(prefix, _)| prefix).join(", ");
            return Err(format!("`{path}`: expected a name that starts with helper_, {prefixes}"));
        };
        if !is_executable {
            return Err(format!("`{path}` is not executable: run `chmod +x`"));
        }
        commands.push(TestCommand { kind, name: super::output::shown(name, 200), path });
    }
    let drives =
        |it: &TestCommand| !matches!(it.kind, Kind::First | Kind::Eventually | Kind::Finally);
    if !commands.iter().any(drives) {
        return Err(format!(
            "`{folder}` has no command that drives the test: expected one such as parallel_driver_x"
        ));
    }
    Ok(Template(commands))
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    First,
    Driving,
    /// No command starts, and the running ones may end.
    Draining,
    /// The last command must end by this time.
    Last(Time),
}

/// The test commands of one driver in one run.
#[derive(Clone, Debug)]
pub(super) struct TestCommands {
    pub(super) host: NodeId,
    /// The names of the commands of all templates, and those that have succeeded.
    all_names: Vec<String>,
    succeeded: BTreeSet<String>,
    commands: Vec<TestCommand>,
    rng: Rng,
    phase: Phase,
    is_up: bool,
    /// The positions of the running commands.
    running: BTreeMap<ProgramId, usize>,
    /// The command that starts as soon as the running drivers allow it.
    next_driver: Option<usize>,
    has_run_singleton: bool,
    last: Option<usize>,
    next_at: Option<Time>,
}

impl TestCommands {
    pub(super) fn new(host: NodeId, templates: &[Template], mut rng: Rng) -> TestCommands {
        TestCommands {
            host,
            all_names: templates.iter().flat_map(|it| &it.0).map(|it| it.name.clone()).collect(),
            succeeded: BTreeSet::new(),
            commands: rng.pick(templates).map(|it| it.0.clone()).unwrap_or_default(),
            rng,
            phase: Phase::First,
            is_up: false,
            running: BTreeMap::new(),
            next_driver: None,
            has_run_singleton: false,
            last: None,
            next_at: None,
        }
    }

    fn pick(&mut self, kinds: &[Kind]) -> Option<usize> {
        let all =
            (0..self.commands.len()).filter(|&index| kinds.contains(&self.commands[index].kind));
        self.rng.pick(&all.collect::<Vec<_>>()).copied()
    }

    fn run(&mut self, stage: &mut Stage<'_>, index: usize) {
        let TestCommand { path, name, .. } = &self.commands[index];
        let mut command = stage.command(self.host, "");
        command.text = format!("'{}'", path.replace('\'', r"'\''"));
        stage.note(self.host, || format!("runs {name}"));
        self.running
            .extend(stage.start(self.host, Task::TestCommand, &command).map(|id| (id, index)));
    }

    fn count_running(&self, kinds: &[Kind]) -> usize {
        self.running.values().filter(|&&index| kinds.contains(&self.commands[index].kind)).count()
    }

    pub(super) fn on_start(&mut self, stage: &mut Stage<'_>) {
        self.is_up = true;
        match self.phase {
            Phase::First => {
                self.pick(&[Kind::First]).into_iter().for_each(|it| self.run(stage, it));
            }
            Phase::Driving => self.next_at = Some(stage.now()),
            Phase::Draining | Phase::Last(_) => {}
        }
    }

    pub(super) fn on_stop(&mut self) {
        // A killed command leaves the state unknown, which a `finally_` command does not expect.
        if !self.running.is_empty() {
            self.last = self.pick(&[Kind::Eventually]);
        }
        (self.is_up, self.next_at) = (false, None);
        self.running.clear();
    }

    /// Names a command that the run waits for.
    pub(super) fn unfinished(&self) -> Option<String> {
        let (_, &index) = self.running.first_key_value()?;
        Some(format!("the test command {} has not ended", self.commands[index].name))
    }

    pub(super) fn begin(&mut self, rng: Rng, now: Time) {
        (self.rng, self.phase, self.next_at) = (rng, Phase::Driving, Some(now));
        self.next_driver = self.pick(&[Kind::Parallel, Kind::Serial, Kind::Singleton]);
        self.last = self.pick(&[Kind::Eventually, Kind::Finally]);
    }

    pub(super) fn next_due(&self) -> Option<Time> {
        match self.phase {
            Phase::Driving => self.next_at,
            Phase::Last(deadline) => Some(deadline).filter(|_| !self.running.is_empty()),
            Phase::First | Phase::Draining => None,
        }
    }

    pub(super) fn act(&mut self, stage: &mut Stage<'_>) {
        if self.next_due().is_none_or(|due| due > stage.now()) {
            return;
        }
        if let Phase::Last(_) = self.phase {
            for (id, index) in std::mem::take(&mut self.running) {
                let (name, within) = (&self.commands[index].name, stage.scenario.converge_within);
                let log = stage.kill(id).map(|it| it.output.quoted(&stage.name(self.host)));
                let what = format!("{name} has not ended within {within} (`converge_within`)");
                stage.violate_by_hang(name, what + &log.unwrap_or_default(), self.host);
            }
            return;
        }
        let think = stage.scenario.workload.think.0;
        self.next_at = Some(stage.now() + self.rng.duration(think / 2..=think * 3 / 2));
        let (parallel, alone) = (
            self.count_running(&[Kind::Parallel]),
            self.count_running(&[Kind::Serial, Kind::Singleton]),
        );
        if let Some(index) = self.next_driver.filter(|_| alone == 0) {
            let kind = self.commands[index].kind;
            if parallel == 0 || kind == Kind::Parallel && parallel < PARALLEL_MAX {
                self.run(stage, index);
                self.has_run_singleton |= kind == Kind::Singleton;
                self.next_driver =
                    self.pick(&[Kind::Parallel, Kind::Serial]).filter(|_| !self.has_run_singleton);
            }
        }
        // Checks run less often than drivers, because each is a process.
        if self.count_running(&[Kind::Anytime]) == 0 && self.rng.below(4) == 0 {
            self.pick(&[Kind::Anytime]).into_iter().for_each(|index| self.run(stage, index));
        }
    }

    pub(super) fn on_exit(
        &mut self,
        stage: &mut Stage<'_>,
        id: ProgramId,
        program: &Program,
        status: ExitStatus,
    ) {
        let Some(index) = self.running.remove(&id) else { return };
        let name = &self.commands[index].name;
        if status.success() {
            self.succeeded.insert(name.clone());
        } else {
            drivers::fail(stage, name, program, status);
        }
    }

    /// Starts no further driver. An `eventually_` command does not wait for the running ones.
    pub(super) fn finish(&mut self, stage: &mut Stage<'_>) {
        self.phase = Phase::Draining;
        if self.last.is_some_and(|index| self.commands[index].kind == Kind::Eventually) {
            for id in std::mem::take(&mut self.running).into_keys() {
                stage.kill(id);
            }
        }
    }

    pub(super) fn run_last(&mut self, stage: &mut Stage<'_>) {
        self.phase = Phase::Last(stage.now() + stage.scenario.converge_within.0);
        self.last.filter(|_| self.is_up).into_iter().for_each(|index| self.run(stage, index));
    }

    /// A campaign must complete each command at least once.
    pub(super) fn add_coverage(&self, coverage: &mut Coverage) {
        for name in &self.all_names {
            *coverage.test_commands.entry(name.clone()).or_default() |=
                u64::from(self.succeeded.contains(name));
        }
    }
}
