//! The implementation of [`Engine`] for madsim.

use crate::cluster::Cluster;
use crate::driver::{self, Drive, Nodes, Shared};
use crate::refuse::{self, MESSAGE_OVERHEAD};
use madsim::net::{self, NetSim};
use madsim::runtime::Runtime;
use madsim::{Config, task};
use send_wrapper::SendWrapper;
use splitbrain::check::{History, ProcessId};
use splitbrain::engine::parts::{Delays, EventTag};
use splitbrain::engine::{
    Engine, EngineFeature, HostState, Hosts, Ledger, LinkState, WithLedger, record,
};
use splitbrain::service::ip;
use splitbrain::world::{Ended, Stats, Stop, Trace, TraceDetail, TraceKind, Unsynced, WorldConfig};
use splitbrain::{
    Cluster as View, Invariant, Latency, LinkProfile, LinkSet, Node, NodeId, OpId, Purpose, Seed,
    Status, Time,
};
use std::cell::RefCell;
use std::fmt;
use std::marker::PhantomData;
use std::ops::Range;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Notify;

/// A cluster of nodes on madsim. Create it in a [separate thread](Engine::isolated): the order of
/// madsim's hash maps is reproducible only for the first runtime of a thread.
///
/// The processes run the code `D`, by default a node.
pub struct Madsim<N: Node + 'static, D = Nodes> {
    runtime: Runtime,
    network: Arc<NetSim>,
    /// The madsim IDs of the nodes.
    ids: Vec<task::NodeId>,
    /// `None` only while the runtime is running.
    cluster: Option<Box<Cluster<N>>>,
    shared: Rc<Shared<N>>,
    ledger: Ledger,
    /// Nodes that were crashed, paused or resumed since the last check of the invariants.
    status_changes: Vec<NodeId>,
    drive: PhantomData<D>,
}

impl<N: Node, D> fmt::Debug for Madsim<N, D> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Madsim").finish_non_exhaustive()
    }
}

impl<N: Node, D> Madsim<N, D> {
    fn cluster(&self) -> &Cluster<N> {
        self.cluster.as_deref().expect("the tasks own the cluster only while the runtime runs")
    }

    fn cluster_mut(&mut self) -> &mut Cluster<N> {
        let cluster = self.cluster.as_deref_mut();
        cluster.expect("the tasks own the cluster only while the runtime runs")
    }

    /// Runs the tasks until an operation, the run, or the current time step ends.
    ///
    /// Each return has side effects: madsim draws random numbers and lets time pass. So the times
    /// of the returns must not depend on the faults and operations of the harness. Otherwise a
    /// replay without some of these faults or operations would be a different run.
    fn run(&mut self) {
        let now_ns = self.cluster().now.as_nanos();
        // madsim cannot sleep for less than a millisecond.
        let step = (now_ns + 1_000_000) / STEP_NS + 1;
        let until = Time::from_nanos(step * STEP_NS);
        self.shared.cluster.replace(self.cluster.take());
        let shared = self.shared.clone();
        self.runtime.block_on(async move {
            tokio::select! {
                biased;
                () = shared.wake_engine.notified() => {}
                () = driver::sleep_until(until) => {}
            }
            if let Some(cluster) = shared.cluster.borrow_mut().as_mut() {
                cluster.now = driver::now();
            }
        });
        self.cluster = self.shared.cluster.take();
    }

    /// Returns the links of this set between existing nodes.
    fn existing_links(&self, links: &LinkSet) -> Vec<(NodeId, NodeId)> {
        let nodes = self.ids.len();
        let exists = |link: &(NodeId, NodeId)| link.0.index().max(link.1.index()) < nodes;
        links.iter().filter(exists).collect()
    }

    /// Ends all tasks of a process. Resumes it first, because madsim drops the tasks of a paused
    /// process outside of its runtime, and their destructors may need the runtime for the time and
    /// for random numbers.
    fn kill(&self, id: task::NodeId) {
        self.runtime.handle().resume(id);
        self.runtime.handle().kill(id);
    }

    fn restart(&mut self, node: NodeId) {
        let cluster = self.cluster_mut();
        let process = &mut cluster.processes[node.index()];
        let is_down = cluster.status[node.index()] == Status::Down && !process.starting;
        if !process.is_held_down && is_down {
            process.starting = true;
            process.halted = None;
            let id = self.ids[node.index()];
            // A process that has halted itself still uses its network address.
            self.kill(id);
            self.runtime.handle().restart(id);
        }
    }
}

impl<N: Node, D> WithLedger for Madsim<N, D> {
    fn ledger(&mut self) -> &mut Ledger {
        &mut self.ledger
    }
}

/// The engine refuses the faults that would change the other parts of a state.
impl<N: Node, D> Hosts for Madsim<N, D> {
    fn set_host(&mut self, node: NodeId, state: &HostState) {
        self.cluster_mut().processes[node.index()].is_held_down = state.is_held_down;
    }

    fn set_link(&mut self, from: NodeId, to: NodeId, state: &LinkState) {
        self.cluster_mut().links.set_cut(from, to, state.is_cut);
        let (from, to) = (self.ids[from.index()], self.ids[to.index()]);
        // In madsim, a clogged link drops its messages.
        if state.is_cut {
            self.network.clog_link(from, to);
        } else {
            self.network.unclog_link(from, to);
        }
    }
}

/// The time between two actions of the harness. So faults and operations can start up to this much
/// too late.
const STEP_NS: u64 = 2_000_000;

/// Returns the range of latencies for madsim. Together with the overhead of madsim, it gives the
/// configured latency without its long tail.
fn send_latency(latency: &Latency) -> Range<Duration> {
    let end = (latency.mean.0 * 2).saturating_sub(latency.min.0);
    let start = latency.min.0.saturating_sub(MESSAGE_OVERHEAD);
    let end = end.saturating_sub(MESSAGE_OVERHEAD);
    start..end.max(start + Duration::from_nanos(1))
}

fn net_config(profile: &LinkProfile) -> net::Config {
    let hitting = profile.loss.hitting() as f64;
    net::Config {
        packet_loss_rate: hitting / 2.0_f64.powi(64),
        send_latency: send_latency(&profile.latency),
    }
}

impl<N: Node, D: Drive<N>> Engine<N> for Madsim<N, D> {
    const NAME: &'static str = "madsim";
    const REPLAYS_IN_COMMAND: bool = true;
    const HAS_DISKS: bool = !D::IS_SERVICE;
    /// A packet of a service needs several tasks and timers of madsim.
    const STEPS_PER_EVENT: u64 = if D::IS_SERVICE { 10 } else { 1 };

    fn new(seed: Seed, config: &WorldConfig, nodes: Vec<N::Config>) -> Self {
        let count = nodes.len();
        let runtime = Runtime::with_seed_and_config(
            seed.key(Purpose::User(0)),
            Config { net: net_config(&config.links), ..Config::default() },
        );
        // No other task is running yet.
        let network = runtime.block_on(async { NetSim::current() });
        let shared = Rc::new(Shared { cluster: RefCell::new(None), wake_engine: Notify::new() });
        let node = |index| {
            let node = NodeId::from_index(index);
            let shared = SendWrapper::new(shared.clone());
            let builder = runtime.create_node().name(node.to_string());
            let builder = builder.ip(ip(node));
            let run = move || D::live((*shared).clone(), node);
            builder.init(run).build().id()
        };
        Madsim {
            ids: (0..count).map(node).collect(),
            cluster: Some(Box::new(Cluster::new(
                seed,
                config.links,
                Delays::new(&config.sync_latency),
                nodes,
            ))),
            shared,
            ledger: Ledger::new(count, config),
            runtime,
            network,
            status_changes: Vec::new(),
            drive: PhantomData,
        }
    }

    /// Uses a separate thread for each run.
    fn isolated<T: Send>(run: impl FnOnce() -> T + Send) -> T {
        std::thread::scope(|scope| {
            let thread = scope.spawn(run);
            thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
        })
    }

    fn refuse(feature: EngineFeature<'_>) -> Result<(), String> {
        refuse::refuse(feature)?;
        D::refuse(feature)
    }

    fn with_ledger(&mut self) -> Option<&mut dyn WithLedger> {
        Some(self)
    }

    fn now(&self) -> Time {
        self.cluster().now
    }
    fn cluster(&self) -> View<'_, N> {
        self.cluster().view()
    }
    fn history(&self) -> &History<N::Op, N::Ret> {
        &self.cluster().recorder.history
    }
    fn into_history(mut self) -> History<N::Op, N::Ret> {
        std::mem::take(&mut self.cluster_mut().recorder.history)
    }
    fn stats(&self) -> Stats {
        let mut stats = self.cluster().recorder.stats;
        if D::IS_SERVICE {
            stats.messages_sent = self.network.stat().msg_count;
            stats.events += stats.messages_sent + stats.ops_invoked;
        }
        stats
    }
    fn digest(&self) -> u64 {
        self.cluster().recorder.digest.finish()
    }
    fn probes(&self) -> Vec<u64> {
        self.cluster().recorder.probes.clone()
    }
    fn trace(&mut self, detail: TraceDetail) {
        self.cluster_mut().recorder.trace = Some(Trace::new(detail));
    }
    fn take_trace(&mut self) -> Option<Trace> {
        self.cluster_mut().recorder.trace.take()
    }
    fn trace_fault(&mut self, nodes: &[NodeId], words: impl FnOnce() -> String) {
        self.cluster_mut().note(|| TraceKind::Fault { nodes: nodes.to_vec(), words: words() });
    }

    fn invoke(&mut self, process: ProcessId, node: NodeId, op: N::Op) -> OpId {
        self.cluster_mut().invoke(process, node, op)
    }
    fn take_ended(&mut self) -> Vec<Ended<N::Ret>> {
        std::mem::take(&mut self.cluster_mut().recorder.ended)
    }

    fn run_until(&mut self, until: Time, invariants: &mut Vec<Box<dyn Invariant<N>>>) -> Stop {
        let status_changes = std::mem::take(&mut self.status_changes);
        let cluster = self.cluster_mut();
        std::mem::swap(&mut cluster.invariants, invariants);
        for node in status_changes {
            cluster.observe(node);
        }
        loop {
            let cluster = self.cluster_mut();
            let stop = match &cluster.finding {
                Some(finding) => finding.clone(),
                None if !cluster.recorder.ended.is_empty() => Stop::Ended,
                None if cluster.now >= until => Stop::Time,
                None => {
                    self.run();
                    continue;
                }
            };
            std::mem::swap(&mut cluster.invariants, invariants);
            return stop;
        }
    }

    fn set_links(&mut self, profile: &LinkProfile) {
        self.cluster_mut().profile = *profile;
        let config = net_config(profile);
        self.network.update_config(|old| *old = config);
    }
    fn set_sync_latency(&mut self, latency: &Latency) {
        self.cluster_mut().sync_delays = Delays::new(latency);
    }

    fn cut(&mut self, cuts: &LinkSet, cut_in_flight: bool) {
        let links = self.existing_links(cuts);
        let cluster = self.cluster_mut();
        cluster.recorder.stats.partitions += u64::from(!cuts.is_empty());
        cluster.hash(EventTag::Cut, links.len() as u64);
        if cut_in_flight {
            let now = cluster.now;
            cluster.cut_at.extend(links.into_iter().map(|link| (link, now)));
        }
        record(self, |ledger| ledger.cut(cuts));
    }
    fn mend(&mut self, cuts: &LinkSet) {
        let links = self.existing_links(cuts);
        self.cluster_mut().hash(EventTag::Mend, links.len() as u64);
        record(self, |ledger| ledger.mend(cuts));
    }
    fn crash_keeping(&mut self, node: NodeId, unsynced: Unsynced) {
        if self.is_running_or_starting(node) {
            let cluster = self.cluster_mut();
            cluster.recorder.stats.crashes += 1;
            cluster.hash(EventTag::Crash, node.index() as u64);
            cluster.stop(node, unsynced);
            self.status_changes.push(node);
            self.kill(self.ids[node.index()]);
        }
    }
    fn wipe(&mut self, node: NodeId) {
        if node.index() < self.ids.len() {
            self.crash_keeping(node, Unsynced::Lost);
            let cluster = self.cluster_mut();
            cluster.recorder.stats.wipes += 1;
            cluster.processes[node.index()].disk.wipe();
        }
    }
    fn hold_down(&mut self, node: NodeId) {
        record(self, |ledger| ledger.hold_down(node, true));
    }
    fn let_up(&mut self, node: NodeId) {
        record(self, |ledger| ledger.hold_down(node, false));
        self.restart(node);
    }
    fn pause(&mut self, node: NodeId) {
        let cluster = self.cluster_mut();
        if cluster.status.get(node.index()) == Some(&Status::Up) {
            cluster.recorder.stats.pauses += 1;
            cluster.hash(EventTag::Pause, node.index() as u64);
            cluster.status[node.index()] = Status::Paused;
            self.status_changes.push(node);
            self.runtime.handle().pause(self.ids[node.index()]);
        }
    }
    fn resume(&mut self, node: NodeId) {
        let cluster = self.cluster_mut();
        if cluster.status.get(node.index()) == Some(&Status::Paused) {
            cluster.hash(EventTag::Resume, node.index() as u64);
            cluster.status[node.index()] = Status::Up;
            let now = cluster.now;
            let process = &cluster.processes[node.index()];
            let has_synced = process.syncs.front().is_some_and(|(_, at)| *at < now);
            // Waiting messages are not counted, because madsim does not report them.
            let has_backlog =
                process.next_at().is_some_and(|at| at < now) || !process.pending_ops.is_empty();
            for (reached, probe) in [
                (has_synced, "a sync became durable while its process was paused"),
                (has_backlog, "a paused process found a backlog when it resumed"),
            ] {
                if reached {
                    cluster.reach_kernel_probe(node, probe);
                }
            }
            self.status_changes.push(node);
            self.runtime.handle().resume(self.ids[node.index()]);
        }
    }
    fn restart_halted(&mut self, node: NodeId) {
        let process = self.cluster().processes.get(node.index());
        if process.is_some_and(|process| process.halted.is_some()) {
            self.restart(node);
        }
    }

    fn incarnation(&self, node: NodeId) -> u32 {
        self.cluster().processes[node.index()].incarnation
    }
    fn is_running_or_starting(&self, node: NodeId) -> bool {
        let cluster = self.cluster();
        let process = cluster.processes.get(node.index());
        let running = cluster.view().status(node) != Status::Down;
        process.is_some_and(|process| process.starting || running)
    }
    fn halted(&self, node: NodeId) -> Option<&str> {
        let process = self.cluster().processes.get(node.index())?;
        process.halted.as_deref()
    }
    fn durable_records(&self, node: NodeId) -> usize {
        let process = self.cluster().processes.get(node.index());
        process.map_or(0, |process| process.disk.durable_len())
    }
    fn is_syncing(&self, node: NodeId) -> bool {
        let process = self.cluster().processes.get(node.index());
        process.is_some_and(|process| !process.outbox.is_empty())
    }
}

/// Ends all tasks. Otherwise the runtime would leak memory.
impl<N: Node, D> Drop for Madsim<N, D> {
    fn drop(&mut self) {
        for id in &self.ids {
            self.kill(*id);
        }
        // madsim drops the tasks of a killed process only when the runtime runs again.
        self.runtime.block_on(async { madsim::time::sleep(Duration::from_millis(1)).await });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use splitbrain::{Ratio, Span};

    #[test]
    fn messages_have_the_configured_latency_including_the_overhead_of_madsim() {
        let ms = Span::from_millis;
        let range = |min, max| {
            let range = send_latency(&Latency::uniform(ms(min), ms(max)));
            (range.start.as_millis(), range.end.as_millis())
        };
        assert_eq!(range(3, 11), (1, 9));
        // A latency cannot be less than the overhead.
        assert_eq!(range(1, 9), (0, 7));
        let constant = send_latency(&Latency::constant(ms(5)));
        assert!(constant.start == Duration::from_millis(3) && !constant.is_empty());
    }

    #[test]
    fn the_loss_rate_is_the_configured_one() {
        let rate = |loss| {
            let profile = LinkProfile { loss, ..LinkProfile::default() };
            net_config(&profile).packet_loss_rate
        };
        assert!((rate(Ratio::new(1, 10).unwrap()) - 0.1).abs() < 1e-9);
        assert!(rate(Ratio::NEVER) < 1e-9 && rate(Ratio::ALWAYS) > 1.0 - 1e-9);
    }
}
