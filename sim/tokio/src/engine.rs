//! The implementation of [`Engine`] on tokio.

mod hosts;

use crate::disk::Disk;
use crate::logs;
use crate::network::Network;
use crate::process::{Report, Reports};
use crate::warnings::Warnings;
use hosts::Host;
use splitbrain::check::{History, ProcessId};
use splitbrain::engine::parts::{EventTag, Recorder};
use splitbrain::engine::{Engine, EngineFeature, Ledger, WithLedger, record};
use splitbrain::scenario::NetworkSpec;
use splitbrain::service::{Process, ProcessInfo, Service};
use splitbrain::volume::FileSystem;
use splitbrain::world::{Ended, Stats, Stop, Trace, TraceDetail, TraceKind, Unsynced, WorldConfig};
use splitbrain::{
    Cluster, Input, Invariant, Latency, LinkProfile, LinkSet, NodeId, OpId, Outcome, Purpose, Seed,
    Status, Time,
};
use std::fmt;
use std::sync::Arc;
use std::time::Duration;
use tracing::subscriber::DefaultGuard;

/// Runs a [`Service`] on tokio. Each process has its own single-threaded runtime. In a shared
/// runtime, it would be unknown which process uses a socket. All runtimes run one after the other
/// in steps of virtual time.
///
/// Create it in a [separate thread](Engine::isolated): sockets, files and the keys of hash maps
/// belong to the thread.
pub struct Tokio<S: Service> {
    seed: Seed,
    now: Time,
    step: Duration,
    recorder: Recorder<Process<S>>,
    reports: Reports<S::Ret>,
    nodes: Vec<Option<Process<S>>>,
    status: Vec<Status>,
    hosts: Vec<Host>,
    network: Network,
    ledger: Ledger,
    /// Nodes that were started, crashed, paused or resumed since the last check of the invariants.
    status_changes: Vec<NodeId>,
    /// The result that ended the run, if there is one. Nothing happens after it.
    finding: Option<Stop>,
    warnings: Arc<Warnings>,
    /// Receives the events of `tracing`.
    _logs: DefaultGuard,
}

/// The supported kinds of fault.
const FAULTS: [&str; 9] =
    ["partition", "degrade", "clog", "swizzle", "crash", "crash-at", "wipe", "pause", "slow-sync"];

/// The supported probes of the kernel.
const PROBES: [&str; 2] = ["a crash ended an operation", "a partition dropped a message in flight"];

impl<S: Service> fmt::Debug for Tokio<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Tokio").field("now", &self.now).finish_non_exhaustive()
    }
}

/// Returns the length of a step: the minimum time that a message takes, because no process can
/// influence another one sooner. A step lasts at least 1 ms, which is the resolution of tokio's
/// timers, and at most 10 ms.
fn step(latency: &Latency) -> Duration {
    let ms = latency.min.0.as_millis().clamp(1, 10);
    Duration::from_millis(ms as u64)
}

impl<S: Service> Engine<Process<S>> for Tokio<S> {
    const NAME: &'static str = "tokio";
    const HAS_FILES: bool = true;
    /// An estimate. Each event needs the code of the service, and all runtimes also run between
    /// events.
    const STEPS_PER_EVENT: u64 = 10;
    const LIKELY_LEAK: &'static str = "`tokio::select!` without `biased`, `tokio::sync::watch`, \
        `std::thread`, real files, or a static variable";

    fn new(seed: Seed, config: &WorldConfig, nodes: Vec<ProcessInfo>) -> Self {
        #[cfg(replaces_clocks)]
        {
            crate::system::seed(seed.key(Purpose::User(0)));
            crate::system::set_now_ns(0);
        }
        let count = nodes.len();
        let step = step(&config.links.latency);
        let host = |(index, config_of_node)| {
            let purpose = Purpose::Node { node: NodeId::from_index(index), incarnation: 0 };
            Host {
                config: config_of_node,
                process: None,
                disk: Disk::new(seed.key(purpose), &config.sync_latency, seed.stream(purpose)),
                incarnation: 0,
                is_held_down: false,
                starting: true,
                halted: None,
                crash_points: Vec::new(),
            }
        };
        Tokio {
            seed,
            now: Time::ZERO,
            step,
            recorder: Recorder::default(),
            reports: Reports::default(),
            nodes: (0..count).map(|_| None).collect(),
            status: vec![Status::Down; count],
            hosts: nodes.into_iter().enumerate().map(host).collect(),
            network: Network::new(count, config.links, step, seed.stream(Purpose::Network)),
            ledger: Ledger::new(count, config),
            status_changes: Vec::new(),
            finding: None,
            warnings: Arc::new(Warnings::new(std::any::type_name::<S>())),
            _logs: logs::capture(),
        }
    }

    /// Uses a separate thread for each run.
    fn isolated<T: Send>(run: impl FnOnce() -> T + Send) -> T {
        // The first handler of a signal creates a static hash map. In a run, that would change the
        // keys of all later hash maps, so the run would differ from its repetition.
        #[cfg(replaces_sockets)]
        #[expect(deprecated, reason = "no other function only creates the map")]
        signal_hook_registry::unregister_signal(0);
        std::thread::scope(|scope| {
            let thread = scope.spawn(run);
            thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
        })
    }

    fn refuse(feature: EngineFeature<'_>) -> Result<(), String> {
        match feature {
            EngineFeature::Fault(kind) if !FAULTS.contains(&kind) => {
                Err(format!("cannot do `{kind}`: expected one of {}", FAULTS.join(", ")))
            }
            EngineFeature::KernelProbe(probe) if !PROBES.contains(&probe) => {
                Err(format!("does not count the probe `{probe}`"))
            }
            EngineFeature::Network(NetworkSpec { bursts: Some(_), .. }) => {
                Err("has no `bursts`".to_owned())
            }
            EngineFeature::Network(NetworkSpec { capacity: Some(_), .. }) => {
                Err("has no `capacity`: the throughput of links is unlimited".to_owned())
            }
            _ => Ok(()),
        }
    }

    fn with_ledger(&mut self) -> Option<&mut dyn WithLedger> {
        Some(self)
    }

    fn now(&self) -> Time {
        self.now
    }
    fn cluster(&self) -> Cluster<'_, Process<S>> {
        Cluster::new(self.now, &self.nodes, &self.status, &self.network.links)
    }
    fn history(&self) -> &History<S::Op, S::Ret> {
        &self.recorder.history
    }
    fn into_history(mut self) -> History<S::Op, S::Ret> {
        std::mem::take(&mut self.recorder.history)
    }
    fn stats(&self) -> Stats {
        self.recorder.stats
    }
    fn digest(&self) -> u64 {
        self.recorder.digest.finish()
    }
    fn probes(&self) -> Vec<u64> {
        self.recorder.probes.clone()
    }
    fn trace(&mut self, detail: TraceDetail) {
        self.recorder.trace = Some(Trace::new(detail));
        logs::record();
    }
    fn take_trace(&mut self) -> Option<Trace> {
        self.recorder.trace.take()
    }
    fn trace_fault(&mut self, nodes: &[NodeId], words: impl FnOnce() -> String) {
        self.recorder.note(self.now, || TraceKind::Fault { nodes: nodes.to_vec(), words: words() });
    }

    fn invoke(&mut self, process: ProcessId, node: NodeId, op: S::Op) -> OpId {
        let id = self.recorder.invoke(self.now, process, node, &op);
        let Some(Host { config, process: Some(running), .. }) = self.hosts.get(node.index()) else {
            self.recorder.end(self.now, id, Outcome::Fail("the node is down"));
            return id;
        };
        let config = *config;
        running.spawn(&self.reports, async move {
            let outcome = S::call(config, op).await;
            Report::Ended(id, outcome)
        });
        id
    }
    fn take_ended(&mut self) -> Vec<Ended<S::Ret>> {
        std::mem::take(&mut self.recorder.ended)
    }

    /// Returns at the end of a step. Steps do not depend on when the harness wants to act.
    /// Otherwise a replay, in which the harness acts at other times, would be a different run.
    fn run_until(
        &mut self,
        until: Time,
        invariants: &mut Vec<Box<dyn Invariant<Process<S>>>>,
    ) -> Stop {
        loop {
            for node in std::mem::take(&mut self.status_changes) {
                for invariant in &mut *invariants {
                    if let Err(violation) = invariant.observe(self.cluster(), node) {
                        self.finding.get_or_insert(Stop::Violation(violation));
                    }
                }
            }
            if let Some(finding) = &self.finding {
                return finding.clone();
            }
            if !self.recorder.ended.is_empty() {
                return Stop::Ended;
            }
            if self.now >= until {
                return Stop::Time;
            }
            self.run_step();
            for invariant in invariants.iter_mut().filter(|it| it.reads_traffic()) {
                for &(from, to) in &self.network.arrived {
                    invariant.on_input(self.cluster(), to, Input::Message { from, message: &() });
                }
            }
        }
    }

    fn set_links(&mut self, profile: &LinkProfile) {
        record(self, |ledger| ledger.set_links(profile));
    }
    fn set_sync_latency(&mut self, latency: &Latency) {
        record(self, |ledger| ledger.set_sync_latency(latency));
    }

    fn cut(&mut self, cuts: &LinkSet, cut_in_flight: bool) {
        let links = self.existing(cuts);
        self.recorder.stats.partitions += u64::from(!cuts.is_empty());
        self.recorder.mark(self.now, EventTag::Cut, links.len() as u64);
        record(self, |ledger| ledger.cut(cuts));
        if cut_in_flight {
            for (from, to) in self.network.cut_in_flight(&links) {
                self.recorder.stats.dropped_by_partition += 1;
                self.recorder.reach_kernel_probe(
                    self.now,
                    to,
                    "a partition dropped a message in flight",
                );
                self.recorder.message_dropped(self.now, from, to, "cut in flight");
            }
        }
    }
    fn mend(&mut self, cuts: &LinkSet) {
        let links = self.existing(cuts);
        self.recorder.mark(self.now, EventTag::Mend, links.len() as u64);
        record(self, |ledger| ledger.mend(cuts));
    }

    fn set_file_system(&mut self, rules: FileSystem) {
        self.hosts.iter_mut().for_each(|host| host.disk.format(Some(rules)));
    }

    fn crash_keeping(&mut self, node: NodeId, unsynced: Unsynced) {
        if self.is_running_or_starting(node) {
            self.recorder.stats.crashes += 1;
            self.recorder.mark(self.now, EventTag::Crash, node.index() as u64);
            self.stop(node, unsynced);
        }
    }
    fn wipe(&mut self, node: NodeId) {
        if self.exists(node) {
            self.crash_keeping(node, Unsynced::Lost);
            self.recorder.stats.wipes += 1;
            self.hosts[node.index()].disk.format(None);
        }
    }
    fn hold_down(&mut self, node: NodeId) {
        record(self, |ledger| ledger.hold_down(node, true));
    }
    fn let_up(&mut self, node: NodeId) {
        record(self, |ledger| ledger.hold_down(node, false));
        self.start_again(node);
    }
    fn pause(&mut self, node: NodeId) {
        if self.status.get(node.index()) == Some(&Status::Up) {
            self.recorder.stats.pauses += 1;
            self.recorder.mark(self.now, EventTag::Pause, node.index() as u64);
            self.status[node.index()] = Status::Paused;
            self.status_changes.push(node);
        }
    }
    fn resume(&mut self, node: NodeId) {
        if self.status.get(node.index()) == Some(&Status::Paused) {
            self.recorder.mark(self.now, EventTag::Resume, node.index() as u64);
            self.status[node.index()] = Status::Up;
            self.status_changes.push(node);
        }
    }
    fn restart_halted(&mut self, node: NodeId) {
        if self.hosts.get(node.index()).is_some_and(|host| host.halted.is_some()) {
            self.start_again(node);
        }
    }

    fn incarnation(&self, node: NodeId) -> u32 {
        self.hosts[node.index()].incarnation
    }
    fn is_running_or_starting(&self, node: NodeId) -> bool {
        let host = self.hosts.get(node.index());
        host.is_some_and(|host| host.starting || host.process.is_some())
    }
    fn halted(&self, node: NodeId) -> Option<&str> {
        self.hosts.get(node.index())?.halted.as_deref()
    }
    /// Services have files instead of records.
    fn durable_records(&self, _node: NodeId) -> usize {
        0
    }
    fn is_syncing(&self, _node: NodeId) -> bool {
        false
    }
}

/// Ends all processes while their sockets and files still exist.
impl<S: Service> Drop for Tokio<S> {
    fn drop(&mut self) {
        for node in (0..self.hosts.len()).map(NodeId::from_index) {
            if let Some(process) = self.hosts[node.index()].process.take() {
                self.within(node, |_| process.end());
            }
        }
    }
}
