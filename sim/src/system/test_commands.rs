//! Runs a folder of test commands. The prefix of each name says when the command runs, as in
//! Antithesis: <https://antithesis.com/docs/product/test_templates/test_composer_reference/>.

use super::stage::{Program, Stage, Task};
use super::{FolderEntry, ProgramId, drivers};
use crate::run::Coverage;
use splitbrain_core::{NodeId, Rng, Time};
use std::collections::{BTreeMap, BTreeSet};
use std::process::ExitStatus;

/// The folder in which images for Antithesis have their templates.
pub(crate) const TEMPLATE_FOLDER: &str = "/opt/antithesis/test/v1";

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
    host: NodeId,
}

/// The commands that belong together, by the name of their folder.
type Templates = BTreeMap<String, Vec<TestCommand>>;

/// The templates from which each run chooses one.
#[derive(Clone, Debug)]
pub(crate) struct TestPlan {
    /// The host of the driver. `None` if the commands are in the containers of services.
    driver: Option<NodeId>,
    templates: Templates,
}

impl TestPlan {
    /// Joins the templates of the same name. `driver` is their host, unless services have them.
    pub(crate) fn new(
        driver: Option<NodeId>,
        parts: impl IntoIterator<Item = Found>,
    ) -> Result<Option<TestPlan>, String> {
        let mut templates = Templates::new();
        for (name, commands) in parts.into_iter().flat_map(|it| it.0) {
            templates.entry(name).or_default().extend(commands);
        }
        let drives =
            |it: &TestCommand| !matches!(it.kind, Kind::First | Kind::Eventually | Kind::Finally);
        if let Some((folder, _)) = templates.iter().find(|(_, all)| !all.iter().any(drives)) {
            return Err(format!(
                "`{folder}` has no command that drives the test: expected one such as parallel_driver_x"
            ));
        }
        Ok((!templates.is_empty()).then_some(TestPlan { driver, templates }))
    }

    /// The host whose random streams the commands use.
    pub(super) fn first_host(&self) -> NodeId {
        self.templates.values().flatten().next().map_or(NodeId::from_index(0), |it| it.host)
    }
}

/// The templates of one host.
pub(crate) struct Found(Templates);

/// Lists a folder of a host.
pub(crate) type List<'a> = &'a dyn Fn(&str) -> Result<Vec<FolderEntry>, String>;

/// Reads a folder of commands, or a folder with one such folder for each template.
pub(crate) fn templates(host: NodeId, folder: &str, list: List<'_>) -> Result<Found, String> {
    let entries = |folder: &str| {
        let mut entries = list(folder)?;
        entries.retain(|entry| !entry.name.starts_with("helper_") && !entry.name.starts_with('.'));
        Ok::<_, String>(entries)
    };
    let (folder, top) = (folder.trim_end_matches('/'), entries(folder)?);
    let folders = if top.is_empty() || top.iter().any(|entry| !entry.is_folder) {
        vec![folder.to_owned()]
    } else {
        top.iter().map(|entry| format!("{folder}/{}", entry.name)).collect()
    };
    let read = |folder: String| Ok((folder.clone(), template(host, &folder, &entries(&folder)?)?));
    folders.into_iter().map(read).collect::<Result<_, _>>().map(Found)
}

fn template(
    host: NodeId,
    folder: &str,
    entries: &[FolderEntry],
) -> Result<Vec<TestCommand>, String> {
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
        commands.push(TestCommand { kind, name: super::output::shown(name, 200), path, host });
    }
    Ok(commands)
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

/// The test commands of one driver, or those of all services, in one run.
#[derive(Clone, Debug)]
pub(super) struct TestCommands {
    pub(super) driver: Option<NodeId>,
    pub(super) first_host: NodeId,
    /// The names of the commands of all templates, and those that have succeeded.
    all_names: Vec<String>,
    succeeded: BTreeSet<String>,
    commands: Vec<TestCommand>,
    rng: Rng,
    phase: Phase,
    /// The hosts that can run commands.
    up: BTreeSet<NodeId>,
    /// The positions of the running commands.
    running: BTreeMap<ProgramId, usize>,
    /// The command that starts as soon as the running drivers allow it.
    next_driver: Option<usize>,
    has_run_singleton: bool,
    last: Option<usize>,
    next_at: Option<Time>,
}

impl TestCommands {
    pub(super) fn new(plan: &TestPlan, mut rng: Rng) -> TestCommands {
        let templates: Vec<_> = plan.templates.values().collect();
        TestCommands {
            driver: plan.driver,
            first_host: plan.first_host(),
            all_names: plan.templates.values().flatten().map(|it| it.name.clone()).collect(),
            succeeded: BTreeSet::new(),
            commands: rng.pick(&templates).map(|&it| it.clone()).unwrap_or_default(),
            rng,
            phase: Phase::First,
            up: BTreeSet::new(),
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
        let TestCommand { path, name, host, .. } = &self.commands[index];
        if self.up.contains(host) {
            stage.note(*host, || format!("runs {name}"));
            let command = stage.exactly(*host, vec![path.clone()]);
            self.running
                .extend(stage.start(*host, Task::TestCommand, &command).map(|it| (it, index)));
        }
    }

    fn count_running(&self, kinds: &[Kind]) -> usize {
        self.running.values().filter(|&&index| kinds.contains(&self.commands[index].kind)).count()
    }

    pub(super) fn on_start(&mut self, stage: &mut Stage<'_>, host: NodeId) {
        self.up.insert(host);
        match self.phase {
            _ if self.driver != Some(host) => {}
            Phase::First => self.run_first(stage),
            Phase::Driving => self.next_at = Some(stage.now()),
            Phase::Draining | Phase::Last(_) => {}
        }
    }

    pub(super) fn run_first(&mut self, stage: &mut Stage<'_>) {
        self.pick(&[Kind::First]).into_iter().for_each(|it| self.run(stage, it));
    }

    pub(super) fn on_stop(&mut self, host: NodeId) {
        let count = self.running.len();
        self.running.retain(|_, index| self.commands[*index].host != host);
        // A killed command leaves the state unknown, which a `finally_` command does not expect.
        if self.running.len() < count {
            self.last = self.pick(&[Kind::Eventually]);
        }
        self.up.remove(&host);
        self.next_at = self.next_at.filter(|_| self.driver != Some(host));
    }

    /// The hosts that have commands.
    pub(super) fn hosts(&self) -> BTreeSet<NodeId> {
        self.commands.iter().map(|command| command.host).collect()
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
                let TestCommand { name, host, .. } = &self.commands[index];
                let within = stage.scenario.converge_within;
                let log = stage.kill(id).map(|it| it.output.quoted(&stage.name(*host)));
                let what = format!("{name} has not ended within {within} (`converge_within`)");
                stage.violate_by_hang(name, what + &log.unwrap_or_default(), *host);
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
            let is_free = parallel == 0 || kind == Kind::Parallel && parallel < PARALLEL_MAX;
            if is_free && self.up.contains(&self.commands[index].host) {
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
        self.last.into_iter().for_each(|index| self.run(stage, index));
    }

    /// A campaign must complete each command at least once.
    pub(super) fn add_coverage(&self, coverage: &mut Coverage) {
        for name in &self.all_names {
            *coverage.test_commands.entry(name.clone()).or_default() |=
                u64::from(self.succeeded.contains(name));
        }
    }
}
