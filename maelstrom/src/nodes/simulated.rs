//! Nodes in virtual time. Each node has its own host in a [`Machine`], which runs one thread at a
//! time. So the seed determines everything that the nodes do.

use super::{Event, Line, Nodes, Obstacle};
use crate::logs::{self, Logs};
use crate::program::Program;
use anyhow::Context as _;
use splitbrain::WorldConfig;
use splitbrain::replay::Environment;
use splitbrain_core::{NodeId, Seed, Time};
use splitbrain_programs::environment;
pub(crate) use splitbrain_programs::environment::restore;
use splitbrain_programs::machine::{self, Command, Config, Machine, Output, ProgramId};
use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs::File;
use std::io::{self, Write as _};
use std::path::PathBuf;
use std::time::Duration;

/// A thread that uses this much processor time without a system call probably waits for another
/// thread in a loop. That only works in real time.
const COMPUTE_MAX: Duration = Duration::from_secs(5);

/// The virtual time between the starts of two nodes. Many programs seed their random numbers with
/// the time, for example `java.util.Random`. If two nodes started at the same time, they would draw
/// the same numbers. Clocks with a resolution of a microsecond show this gap.
const START_GAP: Duration = Duration::from_nanos(1_009);

/// The capacity of a real pipe. The input of a program in a machine has no limit.
const PIPE_BYTES: usize = 64 << 10;

#[derive(Debug)]
struct SimulatedNodes {
    machine: Machine,
    command: Command,
    names: Vec<String>,
    /// The environment of the nodes, without files.
    environment: Environment,
    /// Their working folder, unless it is the current one.
    folder: Option<PathBuf>,
    /// Empty if the logs are not stored.
    logs: Vec<File>,
    /// The end of each log.
    tails: Vec<Vec<u8>>,
    running: Vec<Option<ProgramId>>,
    /// The node of each program, also of those that have ended.
    nodes: BTreeMap<ProgramId, usize>,
    /// The events that the next `run_until` returns.
    events: Vec<(usize, Event)>,
}

/// Returns an error if the nodes cannot have virtual time on this machine.
pub(crate) fn check_virtual_time() -> Result<(), Obstacle> {
    let arguments = vec!["-c".to_owned(), ":".to_owned()];
    let shell = Program { path: "/bin/sh".into(), arguments, recorded: None };
    let started =
        simulate(&shell, None, &["n1".to_owned()], Seed(0)).and_then(|mut it| it.start(0));
    started.map_err(|error| Obstacle::NeedsRealTime(format!("{error:#}")))
}

/// Creates the hosts of the nodes.
pub(crate) fn simulate(
    program: &Program,
    logs: Option<&Logs>,
    names: &[String],
    seed: Seed,
) -> anyhow::Result<Box<dyn Nodes>> {
    let world = WorldConfig::default();
    let config = Config { hosts: names.len(), world, compute_max: COMPUTE_MAX };
    let machine = Machine::new(seed, &config).map_err(|error| {
        Obstacle::NeedsRealTime(format!("the folders of the nodes cannot be created ({error})"))
    })?;
    let current = environment::current();
    let environment = program.recorded.clone().unwrap_or_else(|| current.clone());
    let mut variables: BTreeMap<OsString, OsString> = std::env::vars_os().collect();
    if environment.variables != current.variables {
        variables.retain(|name, _| current.variables.keys().all(|replaced| name != &**replaced));
        variables.extend(environment.variables.iter().map(|(name, it)| (name.into(), it.into())));
    }
    variables.extend(Program::VARIABLES.map(|(name, value)| (name.into(), value.into())));
    let files = logs.into_iter().flat_map(|logs| (0..names.len()).map(|node| logs.open(node)));
    Ok(Box::new(SimulatedNodes {
        machine,
        command: Command {
            program: program.path.clone(),
            arguments: program.arguments.iter().map(OsString::from).collect(),
            environment: variables.into_iter().collect(),
        },
        names: names.to_vec(),
        folder: (environment.folder != current.folder).then(|| environment.folder.clone().into()),
        environment,
        logs: files.collect::<Result<_, _>>()?,
        tails: vec![Vec::new(); names.len()],
        running: vec![None; names.len()],
        nodes: BTreeMap::new(),
        events: Vec::new(),
    }))
}

impl SimulatedNodes {
    fn log(&mut self, node: usize, mut line: Vec<u8>) -> anyhow::Result<()> {
        line.push(b'\n');
        if let Some(file) = self.logs.get_mut(node) {
            let written = file.write_all(&line);
            written
                .with_context(|| format!("the log of {} cannot be written", self.names[node]))?;
        }
        let tail = &mut self.tails[node];
        tail.extend(&line);
        tail.drain(..tail.len().saturating_sub(logs::TAIL_BYTES as usize));
        line.pop();
        if !line.trim_ascii().is_empty() {
            self.events.push((node, Event::Logged(line)));
        }
        Ok(())
    }

    /// Writes the new lines of the logs, and keeps the other events.
    fn collect_events(&mut self) -> anyhow::Result<()> {
        for event in self.machine.take_events() {
            let (program, event) = match event {
                machine::Event::Line { program, output: Output::Error, bytes, .. } => {
                    let Some(&node) = self.nodes.get(&program) else { continue };
                    self.log(node, bytes)?;
                    continue;
                }
                machine::Event::Line { program, bytes, is_cut, .. } => {
                    let line = if is_cut { Line::TooLong(bytes) } else { Line::Complete(bytes) };
                    (program, Event::Printed(line))
                }
                machine::Event::Exited { program, status } => (program, Event::Ended(status)),
                machine::Event::NeverWaits { program, what }
                | machine::Event::TooManyThreads { program, what } => {
                    let name = &self.names[self.nodes[&program]];
                    return Err(Obstacle::NeedsRealTime(format!("{name} {what}")).into());
                }
                _ => continue,
            };
            // A kill can interrupt a line. The first part is no message, and no error of the node.
            let node =
                self.nodes.get(&program).filter(|node| self.running[**node] == Some(program));
            self.events.extend(node.map(|node| (*node, event)));
        }
        Ok(())
    }

    /// Lets the nodes do what they can do now. The machine keeps their events.
    fn settle(&mut self) {
        self.machine.run_until(self.machine.now());
    }
}

impl Nodes for SimulatedNodes {
    fn now_ns(&self) -> u64 {
        self.machine.now().as_nanos()
    }

    fn start(&mut self, node: usize) -> anyhow::Result<()> {
        let started =
            self.machine.start_in(NodeId::from_index(node), &self.command, self.folder.clone());
        let program = started.map_err(|error| match error.kind() {
            io::ErrorKind::NotFound => Obstacle::NoInterpreter,
            _ => Obstacle::NeedsRealTime(format!("the nodes cannot be traced ({error})")),
        })?;
        self.nodes.insert(program, node);
        self.running[node] = Some(program);
        let next_start = self.machine.now() + START_GAP;
        while self.machine.now() < next_start {
            self.machine.run_until(next_start);
            self.collect_events()?;
        }
        Ok(())
    }

    fn kill(&mut self, node: usize) {
        if let Some(program) = self.running[node].take() {
            self.machine.kill(program);
        }
    }

    fn set_paused(&mut self, node: usize, is_paused: bool) {
        self.machine.set_paused(NodeId::from_index(node), is_paused);
        self.settle();
    }

    fn send(&mut self, node: usize, line: &str) {
        if let Some(program) = self.running[node] {
            self.machine.write_input(program, line.as_bytes());
            self.settle();
        }
    }

    fn backlog_bytes(&self, node: usize) -> usize {
        let unread = self.running[node].map(|program| self.machine.unread_input_bytes(program));
        unread.unwrap_or(0).saturating_sub(PIPE_BYTES)
    }

    fn run_until(&mut self, until_ns: u64) -> anyhow::Result<Vec<(usize, Event)>> {
        let until = Time::from_nanos(until_ns).max(self.machine.now());
        self.collect_events()?;
        while self.events.is_empty() {
            self.machine.run_until(until);
            self.collect_events()?;
            if self.machine.now() == until {
                break;
            }
        }
        Ok(std::mem::take(&mut self.events))
    }

    fn last_lines(&self, node: usize) -> String {
        logs::last_lines(&self.tails[node])
    }

    fn finish(&mut self) -> anyhow::Result<Vec<String>> {
        (0..self.names.len()).for_each(|node| self.kill(node));
        // A log may end with an incomplete line.
        self.collect_events()?;
        // The private folder of a node is its `/tmp`.
        Ok(self.machine.warnings().iter().map(|text| text.replace("{data}", "/tmp")).collect())
    }

    fn system_calls(&self) -> u64 {
        self.machine.stats().events
    }

    /// It names the program, and the arguments that are files, such as a script.
    fn environment(&self) -> Option<Environment> {
        let Command { program, arguments, .. } = &self.command;
        let files = arguments.iter().map(PathBuf::from).chain([program.clone()]).collect();
        Some(environment::with_files(self.environment.clone(), &files))
    }
}
