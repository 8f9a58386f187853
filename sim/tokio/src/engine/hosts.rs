//! Starts, runs and stops the processes.

use super::Tokio;
use crate::context::Context;
use crate::crash_points::CrashPoints;
use crate::disk::{self, Disk};
use crate::logs;
use crate::process::{Process as Running, Report};
use crate::threads::Threads;
use splitbrain::engine::parts::EventTag;
use splitbrain::engine::{Engine as _, HostState, Hosts, Ledger, LinkState, WithLedger, record};
use splitbrain::service::{Process, ProcessInfo, Service};
use splitbrain::volume::outage_key;
use splitbrain::world::{CrashPoint, Stop, TraceKind, Unsynced};
use splitbrain::{LinkSet, NodeId, Purpose, Seed, Status};
use std::sync::{Arc, Mutex};

/// The simulated computer of a process. It keeps its disk and its faults when the process crashes.
pub(super) struct Host {
    pub(super) config: ProcessInfo,
    pub(super) process: Option<Running>,
    pub(super) disk: Disk,
    pub(super) incarnation: u32,
    pub(super) is_held_down: bool,
    pub(super) starting: bool,
    /// The reason why the process halted itself, if it has done so since its last start.
    pub(super) halted: Option<String>,
    pub(super) crash_points: Vec<CrashPoint>,
}

impl Host {
    /// Tells the process at which points it crashes.
    fn update_crash_points(&self) {
        if let Some(process) = &self.process {
            process.context.crash_points.arm(self.crash_points.clone());
        }
    }
}

impl<S: Service> WithLedger for Tokio<S> {
    fn ledger(&mut self) -> &mut Ledger {
        &mut self.ledger
    }
}

/// The engine refuses the faults that would change the other parts of a state.
impl<S: Service> Hosts for Tokio<S> {
    fn set_host(&mut self, node: NodeId, state: &HostState) {
        let host = &mut self.hosts[node.index()];
        host.disk.set_sync_latency(&state.sync_latency);
        host.crash_points.clone_from(&state.crash_points);
        host.update_crash_points();
        if std::mem::replace(&mut host.is_held_down, state.is_held_down) {
            self.start_again(node);
        }
    }

    fn set_link(&mut self, from: NodeId, to: NodeId, state: &LinkState) {
        self.network.set_link(from, to, state);
    }
}

impl<S: Service> Tokio<S> {
    /// Whether this node is a server. The others are clients.
    fn is_server(&self, node: NodeId) -> bool {
        let config = self.hosts[node.index()].config;
        node.index() < config.servers
    }

    pub(super) fn exists(&self, node: NodeId) -> bool {
        node.index() < self.hosts.len()
    }

    /// Runs work in the context of a process: socket and file operations refer to its host.
    pub(super) fn within<T>(&self, node: NodeId, work: impl FnOnce(&Host) -> T) -> T {
        let host = &self.hosts[node.index()];
        self.network.enter(node);
        let _files = host.disk.enter(self.now);
        work(host)
    }

    fn start(&mut self, node: NodeId) {
        self.network.reset_connections(node);
        let seed = self.process_seed(node);
        let (files, disk) = self.hosts[node.index()].disk.share();
        let context = Context {
            node,
            nodes: self.hosts.len(),
            dns: S::dns(),
            rng: Mutex::new(Seed(seed).stream(Purpose::User(0))),
            files,
            disk,
            crash_points: CrashPoints::default(),
            threads: Threads::default(),
            requests: Arc::default(),
            warnings: Arc::clone(&self.warnings),
            #[cfg(replaces_sockets)]
            closed_elsewhere: Mutex::default(),
        };
        let process = Running::new(self.now, seed, context);
        if self.is_server(node) {
            let (config, reports) = (self.hosts[node.index()].config, &self.reports);
            process.spawn(reports, async move {
                S::serve(config).await;
                Report::Returned
            });
        }
        let host = &mut self.hosts[node.index()];
        host.starting = false;
        host.process = Some(process);
        host.update_crash_points();
        let incarnation = host.incarnation;
        self.nodes[node.index()] = Some(Process::new());
        self.status[node.index()] = Status::Up;
        self.status_changes.push(node);
        let detail = (u64::from(incarnation) << 32) | node.index() as u64;
        self.recorder.mark(self.now, EventTag::Start, detail);
        self.recorder.note(self.now, || TraceKind::Start { node, incarnation });
    }

    /// Ends the process. It loses its memory, and its disk loses power.
    pub(super) fn stop(&mut self, node: NodeId, unsynced: Unsynced) {
        let host = &mut self.hosts[node.index()];
        host.starting = false;
        host.incarnation += 1;
        if let Some(process) = host.process.take() {
            // The destructors close the sockets.
            self.within(node, |_| process.end());
        }
        let key = outage_key(self.seed, node);
        let outage = self.hosts[node.index()].disk.crash(self.now, unsynced, key);
        if let Some(trace) = &mut self.recorder.trace {
            trace.add_outage(self.now, node, &outage);
            for words in disk::describe(&outage) {
                self.recorder.note(self.now, || TraceKind::Note { node, words });
            }
        }
        self.nodes[node.index()] = None;
        self.status[node.index()] = Status::Down;
        self.status_changes.push(node);
        self.recorder.end_ops_of(self.now, node);
    }

    /// Lets a process start at the beginning of the next step, unless a fault holds it down.
    pub(super) fn start_again(&mut self, node: NodeId) {
        let host = &mut self.hosts[node.index()];
        if !host.is_held_down && host.process.is_none() {
            host.halted = None;
            host.starting = true;
        }
    }

    /// Runs all processes for one step.
    pub(super) fn run_step(&mut self) {
        let nodes = (0..self.hosts.len()).map(NodeId::from_index);
        for node in nodes.clone() {
            if self.hosts[node.index()].starting {
                self.start(node);
            }
        }
        self.network.release(self.now, &mut self.recorder);
        self.network.deliver(self.now, &mut self.recorder);
        let until = self.now + self.step;
        let mut crashes = Vec::new();
        for node in nodes {
            if self.status[node.index()] == Status::Up {
                self.within(node, |host| {
                    if let Some(process) = &host.process
                        && !process.is_idle()
                    {
                        process.run(self.now, until);
                        if let Some(point) = process.context.crash_points.reached() {
                            self.network.discard_after_crash(node);
                            crashes.push((node, point));
                        }
                    }
                });
            }
        }
        self.now = until;
        // A crashed process ran to the end of the step, so its results may come from after the crash.
        self.reports.borrow_mut().retain(|(_, node, report)| {
            matches!(report, Report::Panicked(_)) || crashes.iter().all(|crash| crash.0 != *node)
        });
        self.handle_reports();
        self.network.send_all(until, &mut self.recorder);
        for (node, point) in crashes {
            self.crash_at(node, &point);
        }
    }

    /// Crashes a node that has reached a point. It stays down until its fault ends.
    fn crash_at(&mut self, node: NodeId, point: &CrashPoint) {
        let unsynced = self.ledger.unsynced_at(self.seed, node, point);
        if record(self, |ledger| ledger.crashes_at(node, point)) {
            self.recorder.stats.crashes_at_a_point += 1;
            self.trace_fault(&[node], || format!("crash {node} {}", point.words()));
            self.crash_keeping(node, unsynced);
        }
    }

    fn handle_reports(&mut self) {
        let mut lines = logs::take();
        lines.sort_by_key(|(at, node, _)| (*at, *node));
        for (at, node, words) in lines {
            self.recorder.note(at, || TraceKind::Note { node, words });
        }
        for (node, words) in self.warnings.take() {
            self.recorder.note(self.now, || TraceKind::Note { node, words });
        }
        let mut reports = std::mem::take(&mut *self.reports.borrow_mut());
        // The processes ran one after the other, each for the whole step. So the reports are not in
        // the order of time yet.
        reports.sort_by_key(|(at, node, _)| (*at, *node));
        for (at, node, report) in reports {
            self.recorder.stats.events += 1;
            match report {
                Report::Ended(id, outcome) => self.recorder.end(at, id, outcome),
                Report::Returned => self.halt(node, "the server function has returned".to_owned()),
                Report::Panicked(message) => {
                    self.finding.get_or_insert(Stop::Panic { node, message });
                }
            }
        }
    }

    fn halt(&mut self, node: NodeId, reason: String) {
        self.recorder.stats.halts += 1;
        self.recorder.mark(self.now, EventTag::Halt, node.index() as u64);
        let words = format!("halts: {reason}");
        self.recorder.note(self.now, || TraceKind::Note { node, words });
        self.stop(node, Unsynced::Lost);
        self.hosts[node.index()].halted = Some(reason);
    }

    fn process_seed(&self, node: NodeId) -> u64 {
        let incarnation = self.hosts.get(node.index()).map_or(0, |host| host.incarnation);
        self.seed.key(Purpose::Node { node, incarnation })
    }

    /// The links of this set between existing nodes.
    pub(super) fn existing(&self, links: &LinkSet) -> Vec<(NodeId, NodeId)> {
        links.iter().filter(|(from, to)| self.exists(*from) && self.exists(*to)).collect()
    }
}
