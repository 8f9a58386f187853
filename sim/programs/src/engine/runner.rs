//! The hosts of one run: a [`Runner`] on a [`Machine`].

use super::launch::Launcher;
use super::observer::Observer;
use super::{debugging, environment, hosts, words};
use crate::clients::io::Task;
use crate::machine::{
    self, DnsFault, Ending, Event, Machine, Notice, Output, RequestId, spins, stalls,
};
use crate::quirks::Quirk;
use crate::settings::Settings;
use serde_json::Value;
use splitbrain::engine::parts::Clock;
use splitbrain::engine::{HostState, Hosts, LinkState};
use splitbrain::replay::Environment;
use splitbrain::system::{
    Command, Contacts, DnsTable, HostEvent, HostFacts, IncludedClient, ProgramId, RecordFile,
    Runner, Setup, Signal, StallPlan, ThreadStack,
};
use splitbrain::volume::Outage;
use splitbrain::world::{Stats, Trace, Unsynced};
use splitbrain::{LinkSet, NodeId, Time};
use std::cell::{RefCell, RefMut};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::sync::Arc;

/// A run with more system calls has no verdict. They take several minutes.
const CALLS_MAX: u64 = 20_000_000;

struct Host {
    name: String,
    /// The wall time at the start, in nanoseconds since 1970.
    start_ns: i64,
    /// Its clock, as the ledger has last told it.
    clock: Clock,
    is_paused: bool,
    client: Option<(ProgramId, Task)>,
}

struct Process {
    id: ProgramId,
    host: NodeId,
    is_observed: bool,
}

pub(super) struct Supervisor {
    /// The included clients use the machine, too.
    machine: Rc<RefCell<Machine>>,
    launcher: Launcher,
    hosts: Vec<Host>,
    servers: usize,
    /// The programs that run as processes, until they end or are killed.
    running: BTreeMap<machine::ProgramId, Process>,
    started: usize,
    clogged: BTreeSet<(NodeId, NodeId)>,
    requests: BTreeMap<u64, RequestId>,
    last_request: u64,
    observer: Observer,
    events: Vec<HostEvent>,
    /// The lines without a line break that the harness has not seen, by their program and by whether
    /// they are in its standard output.
    unfinished: BTreeMap<(ProgramId, bool), Vec<u8>>,
    /// When all services were ready.
    epoch: Option<Time>,
}

impl Supervisor {
    pub(super) fn new(settings: &Settings, setup: &Setup<'_>) -> io::Result<Supervisor> {
        let launcher = Launcher::new(setup.recorded);
        let mut machine = hosts::create(settings, setup, &launcher.environment.folder)?;
        let host = |(index, name): (usize, &String)| {
            let mut start_ns = 0;
            machine.change_clock(NodeId::from_index(index), |it| {
                start_ns = it.wall(Time::ZERO).as_nanos() as i64;
            });
            Host {
                name: name.clone(),
                start_ns,
                clock: Clock::new(),
                is_paused: false,
                client: None,
            }
        };
        Ok(Supervisor {
            hosts: setup.names.iter().enumerate().map(host).collect(),
            machine: Rc::new(RefCell::new(machine)),
            launcher,
            servers: setup.servers,
            running: BTreeMap::new(),
            started: 0,
            clogged: BTreeSet::new(),
            requests: BTreeMap::new(),
            last_request: 0,
            observer: Observer::default(),
            events: Vec::new(),
            unfinished: BTreeMap::new(),
            epoch: None,
        })
    }

    fn machine(&self) -> RefMut<'_, Machine> {
        self.machine.borrow_mut()
    }

    fn next_id(&mut self) -> ProgramId {
        self.started += 1;
        ProgramId(self.started - 1)
    }

    fn process(&self, id: ProgramId) -> Option<machine::ProgramId> {
        self.running.iter().find(|(_, process)| process.id == id).map(|(real, _)| *real)
    }

    fn host_of_client(&self, id: ProgramId) -> Option<NodeId> {
        let has_it = |host: &Host| host.client.as_ref().is_some_and(|(own, _)| *own == id);
        self.hosts.iter().position(has_it).map(NodeId::from_index)
    }

    /// Lets the included client of a host run, if it has one.
    fn poll_client(&mut self, host: NodeId) {
        if let Host { client: Some((program, task)), is_paused: false, .. } =
            &mut self.hosts[host.index()]
        {
            let line =
                |(is_standard, text)| HostEvent::Line { program: *program, is_standard, text };
            self.events.extend(task.poll().into_iter().map(line));
        }
    }

    /// Translates what the machine reports. Returns whether there was anything.
    fn collect(&mut self) -> bool {
        let notices = self.machine().take_notices();
        let events = self.machine().take_events();
        self.check_space(None);
        let has_any = !notices.is_empty() || !events.is_empty();
        for notice in notices {
            self.on_notice(notice);
        }
        for event in events {
            self.on_event(event);
        }
        has_any
    }

    /// Ends the run if a host lacks space without a fault, before its programs get the blame.
    fn check_space(&mut self, suspect: Option<NodeId>) {
        let exhaustion = self.machine().take_exhaustion(suspect);
        let reason =
            exhaustion.map(|(host, it)| words::exhaustion(it, &self.hosts[host.index()].name));
        self.events.extend(reason.map(HostEvent::GaveUp));
    }

    fn on_notice(&mut self, notice: Notice) {
        match notice {
            Notice::Line { program, file, bytes, ending } => {
                let Some(Process { id: program, .. }) = self.running.get(&program) else { return };
                // A process that was killed may have written half a line.
                if ending != Ending::Missing || serde_json::from_slice::<Value>(&bytes).is_ok() {
                    let text = String::from_utf8_lossy(&bytes).into_owned();
                    self.events.push(HostEvent::Record {
                        program: *program,
                        file: RecordFile::ALL[file],
                        text,
                    });
                }
            }
            Notice::Unfinished { program, output, bytes } => {
                let Some(process) = self.running.get(&program) else { return };
                self.unfinished.insert((process.id, output == Output::Standard), bytes);
                self.unfinished.retain(|_, bytes| !bytes.is_empty());
            }
            Notice::Request(machine::Request { id, host: from, method, target, body }) => {
                self.last_request += 1;
                self.requests.insert(self.last_request, id);
                self.events.push(HostEvent::Request {
                    id: self.last_request,
                    from,
                    method,
                    target,
                    body,
                });
            }
            Notice::Stalled(stall) => self.events.push(HostEvent::Stalled(stall)),
            Notice::ClientLeft(id) => self.requests.retain(|_, other| *other != id),
        }
    }

    fn on_event(&mut self, event: Event) {
        let now = self.now();
        match event {
            Event::Trace { kind, sent_at } => self.events.push(HostEvent::Trace { kind, sent_at }),
            Event::Reached { host, point } => self.events.push(HostEvent::Reached { host, point }),
            Event::Wake(host) => self.poll_client(host),
            // The kernel closes connections after a crash, and an interrupted setup begins again, so
            // these moments are of no use for faults.
            Event::Acted { host, action } => {
                if self.running.values().any(|process| process.host == host && process.is_observed)
                {
                    self.observer.on_action(now, host, action);
                }
            }
            Event::Line { program, output, bytes, .. } => {
                let Some(process) = self.running.get(&program) else { return };
                let text = String::from_utf8_lossy(&bytes).into_owned();
                if self.observer.is_on && process.is_observed {
                    self.observer.on_line(now, process.host, &text);
                }
                self.events.push(HostEvent::Line {
                    program: process.id,
                    is_standard: output == Output::Standard,
                    text,
                });
            }
            Event::Exited { program, status } => {
                // Other processes of a program that has failed could still print.
                self.machine().kill(program);
                let ended = self.running.remove(&program);
                self.check_space(ended.as_ref().map(|it| it.host).filter(|_| !status.success()));
                self.events.extend(ended.map(|it| HostEvent::Exited { program: it.id, status }));
            }
            Event::NeverWaits { program, what } => {
                let Some(Process { id, host, .. }) = self.running.remove(&program) else { return };
                self.events.push(if spins::is_undecided(&self.machine.borrow(), program) {
                    let name = &self.hosts[host.index()].name;
                    HostEvent::GaveUp(format!("a program of {name} {what}"))
                } else {
                    HostEvent::NeverWaits { program: id, what }
                });
            }
            Event::TooManyThreads { program, what } => {
                let ended = self.running.remove(&program);
                self.events
                    .extend(ended.map(|it| HostEvent::TooManyThreads { program: it.id, what }));
            }
            Event::OutOfMemory { program, name, limit_bytes } => {
                let Some(&Process { id: program, .. }) = self.running.get(&program) else { return };
                self.events.push(HostEvent::OutOfMemory { program, name, limit_bytes });
            }
        }
    }

    fn stop_at_breakpoint(&mut self, epoch: Time) {
        if let Some(breakpoint) = debugging::take_reached(Time::ZERO + self.now().since(epoch)) {
            let hosts = (0..self.hosts.len()).map(NodeId::from_index);
            let stopped: Vec<_> =
                hosts.flat_map(|host| self.machine().release_to_debugger(host)).collect();
            (breakpoint.on_stop)(&stopped);
            self.events.push(HostEvent::GaveUp("the run has stopped at its breakpoint".to_owned()));
        }
    }
}

impl Hosts for Supervisor {
    fn set_host(&mut self, id: NodeId, state: &HostState) {
        let (mut machine, host) = (self.machine.borrow_mut(), &mut self.hosts[id.index()]);
        machine.set_paused(id, state.is_paused);
        machine.change_slowdown(id, |_| state.slowdown);
        machine.set_sync_latency(id, &state.sync_latency);
        machine.set_disk_faults(id, state.fails_syncs, state.is_disk_full);
        machine.set_crash_points(id, state.crash_points.clone());
        machine.dns().set_fault(id, DnsFault { delay: state.dns_delay, fails: state.fails_dns });
        // A change of the clock wakes all threads of the host.
        if host.clock != state.clock {
            host.clock = state.clock.clone();
            machine.change_clock(id, |clock| {
                *clock = state.clock.clone();
                clock.jump(host.start_ns);
            });
            host.client.iter_mut().for_each(|(_, task)| task.forget_alarm());
        }
        host.is_paused = state.is_paused;
        drop(machine);
        self.poll_client(id);
    }

    fn set_link(&mut self, from: NodeId, to: NodeId, state: &LinkState) {
        let (mut machine, link) = (self.machine.borrow_mut(), LinkSet::from_iter([(from, to)]));
        machine.network().set(from, to, &state.profile);
        match (machine.links().connected(from, to), state.is_cut) {
            (true, true) => drop(machine.cut(&link, false)),
            (false, false) => machine.mend(&link),
            _ => {}
        }
        if if state.is_clogged {
            self.clogged.insert((from, to))
        } else {
            self.clogged.remove(&(from, to))
        } {
            machine.clog(&link, state.is_clogged);
        }
    }
}

impl Runner for Supervisor {
    fn now(&self) -> Time {
        self.machine.borrow().now()
    }

    fn run_until(&mut self, until: Time) {
        let breakpoint =
            self.epoch.zip(debugging::time()).map(|(epoch, at)| epoch + at.since(Time::ZERO));
        loop {
            let has_news =
                !self.events.is_empty() || !self.unfinished.is_empty() || self.observer.has_news();
            let until =
                if has_news { self.now() } else { breakpoint.map_or(until, |at| at.min(until)) };
            self.machine().run_until(until);
            let has_collected = self.collect();
            if self.stats().events > CALLS_MAX {
                self.events.push(HostEvent::GaveUp(format!(
                    "the programs have made more than {CALLS_MAX} system calls"
                )));
            }
            if !self.events.is_empty() {
                return;
            }
            if !has_collected {
                return self.epoch.into_iter().for_each(|epoch| self.stop_at_breakpoint(epoch));
            }
        }
    }

    fn take_events(&mut self) -> Vec<HostEvent> {
        std::mem::take(&mut self.events)
    }

    fn take_unfinished_lines(&mut self) -> Vec<(ProgramId, String)> {
        let all = std::mem::take(&mut self.unfinished).into_iter();
        all.map(|((id, _), bytes)| (id, String::from_utf8_lossy(&bytes).into_owned())).collect()
    }

    fn begin(&mut self) {
        self.epoch = Some(self.now());
    }

    fn power_on(&mut self, host: NodeId) {
        self.machine().power_on(host);
    }

    fn stop(&mut self, host: NodeId, unsynced: Option<Unsynced>) -> Option<Outage> {
        self.running.retain(|_, process| process.host != host);
        let outage = unsynced.map(|unsynced| self.machine().cut_power(host, unsynced));
        self.machine().kill_all(host);
        // This comes last, because a host without power cannot close its connections.
        self.hosts[host.index()].client = None;
        outage
    }

    fn corrupt(&mut self, host: NodeId, number: u32) -> Option<(PathBuf, u64)> {
        self.machine().corrupt(host, number)
    }

    fn wipe(&mut self, host: NodeId) {
        self.machine().wipe(host);
    }

    fn sync_disk(&mut self, host: NodeId) {
        self.machine().sync_disk(host);
    }

    fn create_file(&mut self, host: NodeId, path: &str, text: &str) -> Result<(), String> {
        let created = self.machine().install_file(
            host,
            Path::new(path),
            text.as_bytes(),
            text.starts_with("#!"),
        );
        created.map_err(|error| error.to_string())
    }

    fn inspect(&self, host: NodeId) -> HostFacts {
        let machine = self.machine.borrow();
        HostFacts {
            listening: machine.listening_on(host),
            is_syncing: machine.is_syncing(host),
            disk_failed_at: machine.disk_failed_at(host),
            refused_port: machine.refused_at(host).map(|address| address.port()),
        }
    }

    fn take_contacts(&mut self, host: NodeId) -> Contacts {
        let machine::Contacts { sent_to, trouble } = self.machine().take_contacts(host);
        let trouble = trouble.map(|it| words::trouble(&it, &self.hosts[it.peer.index()].name));
        Contacts { hosts: sent_to, trouble }
    }

    fn start(&mut self, host: NodeId, command: &Command) -> Result<ProgramId, String> {
        let (real, options) = self.launcher.prepare(command);
        let real =
            self.machine().start_with(host, &real, &options).map_err(|error| error.to_string())?;
        if command.has_watched_output {
            self.machine().watch_output(real);
        }
        let id = self.next_id();
        self.running.insert(real, Process { id, host, is_observed: command.is_observed });
        Ok(id)
    }

    fn start_client(
        &mut self,
        host: NodeId,
        client: &IncludedClient<'_>,
    ) -> Result<ProgramId, String> {
        let (task, id) = (Task::new(Rc::clone(&self.machine), host, client)?, self.next_id());
        self.hosts[host.index()].client = Some((id, task));
        self.poll_client(host);
        Ok(id)
    }

    fn write_line(&mut self, program: ProgramId, line: &str) {
        if let Some(host) = self.host_of_client(program) {
            self.hosts[host.index()].client.iter().for_each(|(_, task)| task.write_line(line));
            self.poll_client(host);
        } else if let Some(real) = self.process(program) {
            self.machine().write_input(real, format!("{line}\n").as_bytes());
        }
    }

    fn signal(&mut self, program: ProgramId, signal: Signal) {
        let number = match signal {
            Signal::Int => libc::SIGINT,
            Signal::Quit => libc::SIGQUIT,
            Signal::Hup => libc::SIGHUP,
            Signal::Usr1 => libc::SIGUSR1,
            Signal::Usr2 => libc::SIGUSR2,
            Signal::Winch => libc::SIGWINCH,
            _ => libc::SIGTERM,
        };
        if let Some(real) = self.process(program) {
            self.machine().signal(real, number);
        }
    }

    fn kill(&mut self, program: ProgramId) {
        if let Some(host) = self.host_of_client(program) {
            self.hosts[host.index()].client = None;
        } else if let Some(real) = self.process(program) {
            self.running.remove(&real);
            self.machine().kill(real);
        }
    }

    fn begin_stalls(&mut self, plan: StallPlan) {
        stalls::begin(&mut self.machine(), plan);
    }

    fn end_stalls(&mut self) {
        stalls::end(&mut self.machine());
    }

    fn stacks(&self, host: NodeId) -> Vec<ThreadStack> {
        crate::machine::stacks(&self.machine(), host)
    }

    fn drop_in_flight(&mut self, links: &LinkSet) -> Vec<NodeId> {
        // The machine counts the cuts of a link, so this leaves it as it was.
        let receivers = self.machine().cut(links, true);
        self.machine().mend(links);
        receivers
    }

    fn reset_connections(&mut self, links: &LinkSet) -> usize {
        self.machine().reset_connections(links)
    }

    fn publish(&mut self, table: &DnsTable) {
        self.machine().dns().set_names(table.names.clone());
        for (zone, (hosts, port)) in &table.zones {
            let servers: Vec<(NodeId, u16)> = hosts.iter().map(|host| (*host, *port)).collect();
            self.machine().dns().set_zone(zone, &servers);
        }
    }

    fn answer(&mut self, request: u64, status: u16, body: &Value) {
        if let Some(id) = self.requests.remove(&request) {
            self.machine().answer_request(id, status, body);
        }
    }

    fn observe_probes(&mut self, is_on: bool) {
        self.observer.is_on = is_on;
        self.machine().observe(if is_on { self.servers } else { 0 });
    }

    fn take_probes(&mut self) -> Vec<(Arc<str>, NodeId)> {
        self.observer.take_reached(self.now())
    }

    fn record_trace(&mut self, is_full: bool) {
        self.machine().watch_files(self.launcher.environment.folder.clone().into());
        self.machine().labels_stalls = true;
        if is_full {
            self.machine().record_trace();
        }
    }

    fn finish_trace(&mut self, trace: &mut Trace) -> Option<Environment> {
        self.machine().move_system_calls(trace);
        Some(environment::with_files(
            self.launcher.environment.clone(),
            &self.machine().take_used_files(),
        ))
    }

    fn stats(&self) -> Stats {
        self.machine.borrow().stats()
    }

    fn digest(&self) -> u64 {
        self.machine.borrow().digest()
    }

    fn warnings(&self) -> Vec<String> {
        let machine = self.machine.borrow();
        let of_machine = machine.warnings().iter().cloned().chain(spins::warnings(&machine));
        self.observer.warnings().chain(of_machine).collect()
    }

    fn used_quirks(&self) -> Vec<&'static str> {
        self.machine.borrow().quirks.used().map(Quirk::name).collect()
    }

    fn hints(&self) -> Vec<String> {
        let invalid = self.machine.borrow().invalid_certificates();
        let all = invalid
            .iter()
            .map(|(certificate, time_s)| words::invalid_certificate(certificate, *time_s));
        all.collect::<BTreeSet<_>>().into_iter().collect()
    }
}
