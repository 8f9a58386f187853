//! One run of a system. It passes the events of the engine to the parts of the harness, and shows
//! the whole to the phases of a run as a [`Simulation`].

use super::assertions::{Assertions, Effect};
use super::checks::Checks;
use super::clients::{self, Clients};
use super::control::{self, Control, Parts, Request};
use super::drivers::Drivers;
use super::faults::{self, Faults};
use super::histories::Histories;
use super::hosts::{self, Hosts, Notice};
use super::output::shown;
use super::stage::{Stage, Task};
use super::test_commands::{Template, TestCommands};
use super::{HostEvent, ProgramId, RecordFile, Runner};
use crate::fault::AnyFault;
use crate::nemesis::ServerState;
use crate::network::{InFlight, Latency, LinkProfile};
use crate::node_names::NodeNames;
use crate::protocol::Judgement;
use crate::run::controls::Nodes;
use crate::run::metrics::OperationMetrics;
use crate::run::simulation::{EndedOperation, FinalRead, LateChecks, OperationSource, Simulation};
use crate::run::{Coverage, Undo, Verdict};
use crate::scenario::FullScenario;
use crate::scenario::system::{DriverSpec, LEADER, Role, System};
use crate::world::{CrashPoint, Stats, Trace, TraceDetail};
use serde_json::Value;
use splitbrain_core::{NodeId, Purpose, Seed, Status, Time};
use splitbrain_history::ProcessId;
use std::process::ExitStatus;
use std::sync::Arc;
use std::time::Duration;

/// The time within which a `first_` test command must end.
const FIRST_COMMAND_MAX: Duration = Duration::from_mins(10);

/// A program can name this many subjects.
const SUBJECTS_MAX: usize = 20;

/// What a run needs besides its scenario.
pub(crate) struct Inputs<'a> {
    pub(crate) seed: Seed,
    pub(crate) runner: Box<dyn Runner>,
    pub(crate) histories: Histories,
    /// The operations of the script.
    pub(crate) scripted: Vec<Value>,
    /// The host of each driver with test commands, and its templates.
    pub(crate) templates: Vec<(NodeId, Vec<Template>)>,
    /// Whether every replica must answer this driver, unless it says otherwise.
    pub(crate) serves_everywhere: &'a dyn Fn(&DriverSpec) -> bool,
}

pub(crate) struct SystemSimulation<'a> {
    stage: Stage<'a>,
    hosts: Hosts,
    faults: Faults,
    control: Control,
    drivers: Drivers,
    tests: Vec<TestCommands>,
    clients: Clients<'a>,
    checks: Checks<'a>,
    assertions: Assertions,
    histories: Histories,
    serves_everywhere: &'a dyn Fn(&DriverSpec) -> bool,
    /// The observed probes that the nemesis has not seen. `None` while it observes none.
    probes: Option<Vec<(Arc<str>, NodeId)>>,
    /// The end of the break that a program has asked for.
    quiet_until: Time,
    /// Whether the nemesis must act before more time passes.
    has_news: bool,
}

impl<'a> SystemSimulation<'a> {
    pub(crate) fn new(
        scenario: &'a FullScenario<()>,
        system: &'a System,
        inputs: Inputs<'a>,
    ) -> Self {
        let Inputs { seed, runner, histories, scripted, templates, serves_everywhere } = inputs;
        let stage = Stage::new(scenario, system, runner);
        let tests = |(host, all): &(NodeId, Vec<Template>)| {
            TestCommands::new(*host, all, stream(seed, *host, 0))
        };
        SystemSimulation {
            hosts: Hosts::new(&stage),
            faults: Faults::default(),
            control: Control::new(seed.stream(Purpose::User(0))),
            drivers: Drivers::new(&stage),
            tests: templates.iter().map(tests).collect(),
            clients: Clients::new(&stage, &histories, seed, scripted),
            checks: Checks::new(&stage),
            assertions: Assertions::default(),
            histories,
            serves_everywhere,
            probes: None,
            quiet_until: Time::ZERO,
            has_news: false,
            stage,
        }
    }

    /// The operations of the safety phase, in the order of their starts.
    pub(crate) fn operations(&self) -> impl Iterator<Item = &Value> {
        self.clients.started.iter().map(|(_, op)| op)
    }

    pub(crate) fn history_jsonl(&self) -> Option<Vec<u8>> {
        self.histories.jsonl()
    }

    pub(crate) fn measure(&self, metrics: &mut OperationMetrics) {
        self.histories.measure(metrics);
    }

    fn parts(&mut self) -> (&mut Control, Parts<'_, 'a>) {
        let SystemSimulation { stage, hosts, faults, control, .. } = self;
        (control, Parts { stage, hosts, faults })
    }

    fn next_due(&self) -> Option<Time> {
        let all = [
            self.hosts.next_due(&self.stage),
            self.faults.changes.next_due(),
            self.control.next_due(),
            self.drivers.next_due(),
            self.clients.next_due(&self.hosts),
            self.checks.next_due(),
        ];
        all.into_iter().chain(self.tests.iter().map(TestCommands::next_due)).flatten().min()
    }

    /// Lets everything happen that is due now. The harness acts only between instants, so a run
    /// does not depend on when else it gets control.
    fn finish_instant(&mut self) -> Result<(), Verdict> {
        let now = self.stage.now();
        while self.stage.verdict.is_none() {
            self.stage.runner.run_until(now);
            let events = self.stage.runner.take_events();
            let has_events = !events.is_empty();
            for event in events {
                self.on_event(event);
                self.pass_notices();
            }
            let has_acted = self.act();
            if !has_events && !has_acted && self.next_due().is_none_or(|due| due > now) {
                break;
            }
        }
        let reached = self.stage.runner.take_probes();
        if let Some(probes) = &mut self.probes {
            probes.extend(reached);
            self.has_news |= !probes.is_empty();
        }
        self.stage.verdict.clone().map_or(Ok(()), Err)
    }

    /// Lets each part do what is due, or has become possible. Returns whether a program may have new
    /// input, such as a signal or an answer.
    fn act(&mut self) -> bool {
        if !self.stage.has_begun {
            self.hosts.start_first(&self.stage, &[Role::Service, Role::Job]);
        }
        let was_due = self.next_due().is_some_and(|due| due <= self.stage.now());
        for host in self.hosts.ids() {
            self.hosts.act(&mut self.stage, host);
            self.pass_notices();
        }
        let has_changed = self.faults.changes.act(&mut self.stage, &mut self.hosts);
        let (control, mut parts) = self.parts();
        let has_answered = control.act(&mut parts);
        self.pass_notices();
        self.drivers.act(&mut self.stage);
        self.tests.iter_mut().for_each(|tests| tests.act(&mut self.stage));
        self.clients.act(&mut self.stage, &self.hosts, &mut self.histories);
        self.checks.act(&mut self.stage);
        was_due || has_changed || has_answered
    }

    fn pass_notices(&mut self) {
        while !self.hosts.notices.is_empty() {
            let stage = &mut self.stage;
            match self.hosts.notices.remove(0) {
                Notice::DriverStarted(host) => {
                    self.drivers.on_start(host, stage.now());
                    self.clients.on_start(stage, &self.hosts, host);
                    self.tests
                        .iter_mut()
                        .filter(|it| it.host == host)
                        .for_each(|it| it.on_start(stage));
                }
                Notice::Stopped(host) => {
                    self.drivers.on_stop(host);
                    self.clients.on_stop(stage, &mut self.histories, host);
                    self.tests
                        .iter_mut()
                        .filter(|it| it.host == host)
                        .for_each(TestCommands::on_stop);
                    self.clean_up_after(host);
                }
                Notice::BecameLeader(host) => {
                    faults::reach(stage, &mut self.hosts, host, &CrashPoint::RoleChange);
                }
            }
        }
    }

    /// Ends what the programs of a driver have left open: operations, and after the last one, faults.
    fn clean_up_after(&mut self, host: NodeId) {
        self.histories.forget_ended_programs(&mut self.stage);
        if self.stage.programs.values().all(|program| program.host != host) {
            control::end_all(&mut self.parts().1, &|fault| fault.driver == Some(host));
        }
    }

    fn on_event(&mut self, event: HostEvent) {
        let stage = &mut self.stage;
        match event {
            _ if stage.verdict.is_some() => {}
            HostEvent::Line { program, is_standard, text } => {
                self.on_line(program, is_standard, &text);
            }
            HostEvent::Record { program, file, text } => self.on_record(program, file, &text),
            HostEvent::Exited { program, status } => self.on_exit(program, status),
            HostEvent::NeverWaits { program, what } => {
                let Some(program) = stage.programs.remove(&program) else { return };
                let (name, host) = (&program.name, stage.name(program.host));
                let advice = "It may spin until another thread changes a variable, which cannot \
                    happen here. If it only computes for long, raise `compute_max`.";
                let what =
                    format!("{name} on {host} {what}\n{advice}{}", program.output.quoted(&host));
                stage.violate("livelock", what.clone(), program.host);
                stage.give_up(what);
            }
            HostEvent::Reached { host, point } => {
                faults::reach(stage, &mut self.hosts, host, &point);
            }
            HostEvent::Request { id, from, method, target, body } => {
                let servers = (0..stage.scenario.cluster.servers.get()).map(NodeId::from_index);
                let servers: Vec<ServerState> =
                    servers.map(|node| self.server_state(node)).collect();
                self.clients.follow_pauses(&self.hosts, self.stage.now());
                let (control, mut parts) = self.parts();
                control.on_request(
                    &mut parts,
                    &Request { id, from, method, target, body },
                    &servers,
                );
            }
            HostEvent::Trace { kind, sent_at } => {
                stage.record(|| kind);
                let sent_at = sent_at.map(|time| stage.shown_time(time));
                stage.trace.iter_mut().zip(sent_at).for_each(|(trace, at)| trace.set_sent_at(at));
            }
            HostEvent::GaveUp(reason) => stage.give_up(reason),
        }
    }

    fn on_line(&mut self, id: ProgramId, is_standard: bool, line: &str) {
        let (now, stage) = (self.stage.now(), &mut self.stage);
        let Some((host, task)) = stage.programs.get(&id).map(|it| (it.host, it.task)) else {
            return;
        };
        if task == Task::Client
            && is_standard
            && self.clients.on_line(stage, &mut self.histories, host, line)
        {
            return;
        }
        let Some(program) = stage.programs.get_mut(&id) else { return };
        let names_subjects = matches!(task, Task::Check | Task::Driver | Task::TestCommand);
        match line
            .strip_prefix("about:")
            .map(str::trim)
            .filter(|it| names_subjects && !it.is_empty())
        {
            Some(subject) if program.subjects.len() < SUBJECTS_MAX => {
                program.subjects.push(shown(subject, 200));
            }
            Some(_) => {}
            None => program.output.push(line, now),
        }
        // A check for readiness prints the same line again and again.
        if task == Task::ReadyCheck {
            return;
        }
        stage.log(host, line);
        let system = stage.system;
        let texts = system
            .service(host)
            .map(|it| &it.fail_on_log)
            .or(system.driver(host).map(|it| &it.fail_on_log));
        if texts.is_some_and(|texts| texts.as_slice().iter().any(|text| line.contains(text))) {
            let name = stage.name(host);
            let log = stage.programs[&id].output.quoted(&name);
            stage.violate(
                "fail-on-log",
                format!("{name} prints `{}`{log}", shown(line, 2_000)),
                host,
            );
        }
        if task == Task::Main || task == Task::Setup && system.is_short_form {
            self.hosts.on_line(stage, host, line);
        }
    }

    fn on_record(&mut self, program: ProgramId, file: RecordFile, line: &str) {
        let stage = &mut self.stage;
        let Some(host) = stage.programs.get(&program).map(|program| program.host) else { return };
        if file == RecordFile::History {
            return self.histories.on_line(stage, program, host, line);
        }
        match self.assertions.on_line(stage, host, line) {
            Effect::SetupComplete if self.hosts.get(host).is_some() => {
                self.hosts[host].readiness.on_setup_complete(stage, host);
            }
            Effect::Break(time) => {
                (self.quiet_until, self.has_news) =
                    (self.quiet_until.max(stage.now() + time), true);
            }
            Effect::Probe(text) => {
                self.probes.iter_mut().for_each(|all| all.push((Arc::clone(&text), host)));
            }
            Effect::SetupComplete | Effect::None => {}
        }
    }

    fn on_exit(&mut self, id: ProgramId, status: ExitStatus) {
        let stage = &mut self.stage;
        let Some(program) = stage.programs.remove(&id) else { return };
        let host = program.host;
        match program.task {
            Task::Setup | Task::Main => self.hosts.on_exit(stage, &program, status),
            Task::ReadyCheck => self.hosts[host].readiness.on_exit(stage, &program, status),
            Task::Check => self.checks.on_exit(stage, &self.hosts, &program, status),
            Task::Client => clients::fail(stage, host, stage.describe_end(&program, status)),
            Task::Driver => self.drivers.on_exit(stage, &program, status),
            Task::TestCommand => {
                self.tests.iter_mut().for_each(|it| it.on_exit(stage, id, &program, status));
            }
            Task::OnRemove | Task::Fault | Task::Undo if !status.success() => {
                let end = stage.describe_end(&program, status);
                let end = end.lines().next().unwrap_or_default();
                stage.note(host, || end.to_owned());
                stage.warnings.push(format!("the command of a fault has failed: {end}"));
            }
            Task::OnRemove | Task::Fault | Task::Undo => {}
        }
        if matches!(program.task, Task::Driver | Task::TestCommand) {
            self.clean_up_after(host);
        }
    }

    /// Runs while `is_waiting` holds, but at most until this time of the engine.
    fn run_while(
        &mut self,
        is_waiting: &dyn Fn(&Self) -> bool,
        until: Time,
    ) -> Result<(), Verdict> {
        loop {
            self.finish_instant()?;
            if !is_waiting(self) || self.stage.now() >= until {
                return Ok(());
            }
            self.stage.runner.run_until(self.next_due().map_or(until, |due| due.min(until)));
        }
    }
}

fn stream(seed: Seed, node: NodeId, step: u32) -> splitbrain_core::Rng {
    Seed(seed.key(Purpose::Node { node, incarnation: 0 })).stream(Purpose::Workload(step))
}

impl Nodes for SystemSimulation<'_> {
    fn now(&self) -> Time {
        self.stage.shown_now()
    }
    fn stats(&self) -> Stats {
        let mut stats = self.stage.stats;
        stats += self.stage.runner.stats();
        stats
    }
    fn digest(&self) -> u64 {
        let mut digest = self.stage.digest.clone();
        digest.pair(0, self.stage.runner.digest());
        digest.finish()
    }
    fn probes(&self) -> Vec<u64> {
        self.stage.probes.clone()
    }
    fn trace(&mut self, detail: TraceDetail) {
        self.stage.trace = Some(Trace::new(detail));
        self.stage.runner.record_trace(detail == TraceDetail::Everything);
    }
    fn take_trace(&mut self) -> Option<Trace> {
        let mut trace = self.stage.trace.take()?;
        trace.system.environment = self.stage.runner.finish_trace(&mut trace);
        trace.system_calls.iter_mut().for_each(|call| call.at = self.stage.shown_time(call.at));
        trace.system.check_arguments = self.histories.check_arguments();
        trace.system.faults_of_drivers = self.faults.of_drivers(&self.stage);
        Some(trace)
    }
    fn trace_fault(&mut self, nodes: &[NodeId], description: &str) {
        self.stage.note_fault(nodes, || description.to_owned());
    }

    fn node_count(&self) -> usize {
        self.stage.scenario.cluster.nodes()
    }
    fn names(&self) -> &NodeNames {
        &self.stage.system.names
    }
    fn status(&self, node: NodeId) -> Status {
        self.hosts[node].status
    }
    fn halted(&self, node: NodeId) -> Option<&str> {
        self.hosts[node].halted.as_deref()
    }
    fn server_state(&self, node: NodeId) -> ServerState {
        ServerState {
            node,
            up: self.status(node) == Status::Up,
            is_member: self.stage.members.contains(&node),
            role: if self.hosts[node].is_leader { LEADER } else { "" },
            progress: 0,
            syncing: self.stage.runner.inspect(node).is_syncing,
            records: 0,
        }
    }
    fn progress(&self, node: NodeId) -> Option<u64> {
        (self.status(node) != Status::Down).then_some(0)
    }
    fn leader(&self) -> Option<NodeId> {
        self.hosts.ids().find(|&host| self.hosts[host].is_leader)
    }

    fn set_links(&mut self, profile: &LinkProfile) {
        self.stage.ledger.set_links(profile);
        self.stage.apply_ledger();
    }
    fn set_link(&mut self, from: NodeId, to: NodeId, profile: &LinkProfile) {
        self.stage.ledger.set_link(from, to, profile);
        self.stage.apply_ledger();
    }
    fn set_sync_latency(&mut self, latency: &Latency) {
        self.stage.ledger.set_sync_latency(latency);
        self.stage.apply_ledger();
    }
    fn start_fault(&mut self, fault: AnyFault) -> Option<(AnyFault, Undo)> {
        let started = self.faults.start(&mut self.stage, &mut self.hosts, fault, None);
        let started = started.map(|it| (it.fault.clone(), Undo::InLedger(it.id)));
        self.pass_notices();
        started
    }
    fn end_fault(&mut self, undo: &Undo, is_healed: bool) {
        if let Undo::InLedger(id) = undo {
            self.clients.follow_pauses(&self.hosts, self.stage.now());
            self.faults.end(&mut self.stage, &mut self.hosts, *id, is_healed);
        }
    }
    fn flap(&mut self, undo: &Undo, returns: Option<InFlight>) {
        if let Undo::InLedger(id) = undo {
            faults::flap(&mut self.stage, *id, returns);
        }
    }
    fn restart_halted(&mut self) {
        for host in self.hosts.ids() {
            if self.hosts[host].halted.is_some() {
                self.hosts.start_again(&self.stage, host);
            }
        }
    }
    fn quiet_until(&self) -> Time {
        self.stage.shown_time(self.quiet_until)
    }

    fn observe_probes(&mut self, is_on: bool) {
        self.probes = is_on.then(Vec::new);
        self.stage.runner.observe_probes(is_on);
    }
    fn take_observed_probes(&mut self) -> Vec<(Arc<str>, NodeId)> {
        self.probes.as_mut().map(std::mem::take).unwrap_or_default()
    }
}

impl Simulation for SystemSimulation<'_> {
    fn start(&mut self) -> Result<(), Verdict> {
        if let Some(host) = self.stage.system.harness_host() {
            self.stage.publish_names();
            hosts::create_files(&mut self.stage, host);
            self.run_while(&|it| !it.hosts.have_started(&it.stage), Time::MAX)?;
            self.tests.iter().for_each(|tests| self.hosts.start_again(&self.stage, tests.host));
            let unfinished = |it: &Self| {
                it.tests.iter().find_map(|tests| Some((tests.host, tests.unfinished()?)))
            };
            self.run_while(&|it| unfinished(it).is_some(), self.stage.now() + FIRST_COMMAND_MAX)?;
            if let Some((host, what)) = unfinished(self) {
                self.stage.violate("startup", format!("{what} within {FIRST_COMMAND_MAX:?}"), host);
                self.finish_instant()?;
            }
        }
        self.stage.begin();
        // Faults cannot wait for what has happened before they could start.
        self.probes.iter_mut().for_each(Vec::clear);
        Ok(())
    }

    fn continue_with(&mut self, seed: Seed) {
        let now = self.stage.now();
        self.hosts.start_first(&self.stage, &[Role::Service, Role::Driver]);
        self.control = Control::new(seed.stream(Purpose::User(1)));
        self.tests.iter_mut().for_each(|tests| tests.begin(stream(seed, tests.host, 1), now));
        self.checks.begin(now);
    }

    fn run_until(&mut self, until: Time) -> Result<bool, Verdict> {
        let (until, was_finished) =
            (self.stage.epoch + until.since(Time::ZERO), self.is_finished());
        let is_waiting = |it: &Self| {
            it.clients.ended.is_empty() && !it.has_news && it.is_finished() == was_finished
        };
        self.run_while(&is_waiting, until)?;
        self.has_news = false;
        Ok(!self.clients.ended.is_empty())
    }

    fn is_finished(&self) -> bool {
        let drivers = self.stage.scenario.cluster.clients.get();
        drivers > 0 && self.drivers.done() == drivers
    }

    fn end_workload(&mut self) {
        self.drivers.finish(&mut self.stage);
        self.tests.iter_mut().for_each(|tests| tests.finish(&mut self.stage));
        for host in self.hosts.ids() {
            self.stage
                .running(host, Task::Fault)
                .into_iter()
                .for_each(|id| drop(self.stage.kill(id)));
        }
        for host in self.tests.iter().map(|tests| tests.host).collect::<Vec<_>>() {
            self.clean_up_after(host);
        }
    }

    fn begin_checks(&mut self, checks: LateChecks) {
        self.checks.open(&self.stage, checks);
        match checks {
            LateChecks::Eventually => {
                self.tests.iter_mut().for_each(|it| it.run_last(&mut self.stage));
            }
            LateChecks::AtEnd => self.clients.check_final_reads(&mut self.stage),
        }
    }

    fn has_open_checks(&self) -> bool {
        self.checks.has_open() || self.tests.iter().any(|tests| tests.unfinished().is_some())
    }

    fn own_faults(&self) -> usize {
        self.faults.all.iter().filter(|fault| fault.driver.is_some()).count()
    }

    fn add_coverage(&mut self, coverage: &mut Coverage) {
        let of_drivers = self.faults.all.iter().filter(|fault| fault.driver.is_some());
        of_drivers.for_each(|started| coverage.count_fault(started.fault.kind()));
        self.checks.add_coverage(coverage);
        self.assertions.add_coverage(coverage);
        self.tests.iter().for_each(|tests| tests.add_coverage(coverage));
        coverage.warn(self.clients.diagnosis(&self.stage));
        coverage.warn(std::mem::take(&mut self.stage.warnings));
        coverage.warn(self.stage.runner.warnings());
        coverage.warn(self.stage.runner.hints());
    }

    fn invoked_at(&self) -> &[NodeId] {
        &self.clients.hosts
    }

    fn invoke(&mut self, client: usize, process: ProcessId, source: OperationSource<'_>) {
        self.clients.invoke(
            (&mut self.stage, &self.hosts, &mut self.histories),
            client,
            process,
            source,
        );
    }

    fn started_operation(&self, position: usize) -> Value {
        self.clients.started[position].1.clone()
    }

    fn take_ended(&mut self) -> Vec<EndedOperation> {
        std::mem::take(&mut self.clients.ended)
    }

    fn prepare_final_operations(&mut self) -> Vec<FinalRead> {
        self.clients.prepare_final(&mut self.stage, &self.histories, self.serves_everywhere)
    }

    fn describe_final_operation(&self, position: usize) -> String {
        self.clients.describe_final(&self.stage, &self.histories, position)
    }

    /// Each service that names its leaders must have one.
    fn is_led(&self) -> bool {
        let system = self.stage.system;
        let has_leaders =
            |name: &String| system.spec.services.get(name).is_some_and(|it| it.leader.is_some());
        let mut groups = system.groups.iter().filter(|group| has_leaders(&group.name));
        self.leader().is_some()
            && groups.all(|it| it.hosts().any(|host| self.hosts[host].is_leader))
    }

    fn converged(&self) -> Result<(), String> {
        let stage = &self.stage;
        let unready = self.hosts.first_unready(stage).filter(|_| !stage.system.is_short_form);
        let undo = stage.programs.values().find(|program| program.task == Task::Undo);
        let reason = unready
            .map(|host| {
                format!("{} is not ready: {}", stage.name(host), self.hosts.lack(stage, host))
            })
            .or_else(|| self.faults.changes.unfinished(stage))
            .or_else(|| undo.map(|it| format!("`undo` has not ended on {}", stage.name(it.host))))
            .or_else(|| self.drivers.unfinished(stage))
            .or_else(|| self.tests.iter().find_map(TestCommands::unfinished));
        reason.map_or(Ok(()), Err)
    }

    /// In each service, fewer than half of the replicas may be down because of a damaged disk.
    fn can_be_live(&self, damaged: &[NodeId]) -> bool {
        let is_lost = |host: &NodeId| damaged.contains(host) && self.status(*host) != Status::Up;
        let mut services =
            self.stage.system.groups.iter().filter(|group| group.role == Role::Service);
        services.all(|group| {
            let members = || group.hosts().filter(|host| self.stage.members.contains(host));
            members().filter(is_lost).count() * 2 < members().count()
        })
    }

    fn judge(&mut self, is_skipped: &dyn Fn(&str) -> bool) -> Option<(String, Judgement)> {
        self.histories.judge(is_skipped)
    }

    fn state_in_words(&self, node: NodeId) -> Option<String> {
        self.hosts[node].is_leader.then(|| LEADER.to_owned())
    }
}
