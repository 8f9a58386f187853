//! What the harness and an engine share during a run: the clock, the network and the records.

use super::{Ending, Layout};
use crate::case::{OnUpdate, RunUpdate};
use crate::engine::ledger::Ledger;
use crate::network::{Delivery, LinkProfile, LinkSet, Network};
use crate::node_names::NodeNames;
use crate::run::simulation::{EndedOperation, OutcomeKind};
use crate::scenario::ClusterSpec;
use crate::world::{
    Digest, Stats, Trace, TraceDetail, TraceEvent, TraceKind, TracedOutcome, WorldConfig,
};
use splitbrain_core::{NodeId, Seed, Status, Time, nanos};
use splitbrain_history::ProcessId;
use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

/// A trace has this many messages and lines of logs, so that a browser can open its page.
const TRACED_MAX: usize = 200_000;

/// The reason why a message does not arrive.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Loss {
    /// The link has lost it.
    Random,
    /// The link is cut, or was cut on the way.
    Partition,
    /// The receiver has no process.
    Down,
}

/// The state of a server.
#[derive(Clone, Copy, Debug)]
pub(super) struct Server {
    pub(super) status: Status,
    /// Whether it has ended by itself. It then stays down.
    pub(super) has_halted: bool,
    starts: u32,
    /// Its messages to other servers since the start of the last fault.
    pub(super) traffic: u64,
}

/// The clock, the network and the records of a run.
pub struct Stage {
    seed: Seed,
    pub(super) layout: Layout,
    pub(super) names: NodeNames,
    cluster: ClusterSpec,
    now: Time,
    /// When the servers were ready.
    pub(super) epoch: Time,
    pub(super) servers: Vec<Server>,
    pub(super) ledger: Ledger,
    /// The properties of links without faults.
    pub(super) links: LinkProfile,
    /// It has a node for each server, one for all services, and one for all clients.
    network: Network,
    /// When the last ordered message of each link arrives.
    last_arrivals: BTreeMap<(NodeId, NodeId), Time>,
    /// The partitions that have dropped the messages in flight, in the order of their starts.
    pub(super) cuts_in_flight: Vec<(Time, LinkSet)>,
    pub(super) active_faults: usize,
    pub(super) last_fault_end: Time,
    /// The operation of each client that has not ended, and its start.
    open: Vec<Option<(ProcessId, Time)>>,
    pub(super) ended: Vec<EndedOperation>,
    /// The start and the end of each operation in the time of the run, and whether it has succeeded.
    pub(super) timings: Vec<(Time, Time, bool)>,
    pub(super) stats: Stats,
    pub(super) digest: Digest,
    pub(super) trace: Option<Trace>,
    traced: usize,
    pub(crate) on_update: Option<OnUpdate>,
}

impl fmt::Debug for Stage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Stage").field("now", &self.now).finish_non_exhaustive()
    }
}

impl Layout {
    pub(crate) fn names(&self) -> NodeNames {
        NodeNames::new([&self.servers[..], &self.clients, &self.services].concat())
    }
}

impl Stage {
    pub(crate) fn new(
        seed: Seed,
        layout: Layout,
        cluster: ClusterSpec,
        world: &WorldConfig,
    ) -> Self {
        let servers = cluster.servers.get();
        let server = Server { status: Status::Down, has_halted: false, starts: 0, traffic: 0 };
        Stage {
            seed,
            names: layout.names(),
            layout,
            cluster,
            now: Time::ZERO,
            epoch: Time::ZERO,
            servers: vec![server; servers],
            ledger: Ledger::new(servers, world),
            links: world.links,
            network: Network::new(seed, servers + 2, &world.links),
            last_arrivals: BTreeMap::new(),
            cuts_in_flight: Vec::new(),
            active_faults: 0,
            last_fault_end: Time::ZERO,
            open: vec![None; cluster.clients.get()],
            ended: Vec::new(),
            timings: Vec::new(),
            stats: Stats::default(),
            digest: Digest::new(),
            trace: None,
            traced: 0,
            on_update: None,
        }
    }

    /// The seed of the run.
    pub fn seed(&self) -> Seed {
        self.seed
    }

    /// The numbers of servers and clients.
    pub fn cluster(&self) -> ClusterSpec {
        self.cluster
    }

    /// The time since the hosts were created.
    pub fn now(&self) -> Time {
        self.now
    }

    /// Converts a time of the stage to the time that users see, which starts when the servers are
    /// ready.
    pub fn shown(&self, time: Time) -> Time {
        Time::ZERO + time.since(self.epoch)
    }

    /// Moves the clock, unless it already shows a later time.
    pub fn advance(&mut self, to: Time) {
        self.now = self.now.max(to);
    }

    /// Counts work of the processes. The budgets for shrinking depend on it.
    pub fn count_events(&mut self, events: u64) {
        self.stats.events += events;
    }

    /// Whether any fault was active after this time.
    pub fn had_fault_since(&self, time: Time) -> bool {
        self.active_faults > 0 || self.last_fault_end > time
    }

    /// Records that a message is sent. `words` must contain all of its content.
    pub fn send(&mut self, from: NodeId, to: NodeId, words: &str) {
        self.stats.messages_sent += 1;
        self.digest.value(self.now.as_nanos(), &(from, to, words));
        if self.is_between_servers(from, to) {
            self.servers[from.index()].traffic += 1;
        }
        if self.has_room(TraceDetail::Everything) {
            self.traced += 1;
            self.record(|| TraceKind::Send { from, to, message: words.to_owned() });
        }
    }

    /// Returns when each copy of a message arrives that is sent now.
    ///
    /// # Errors
    /// The message is lost.
    pub fn route(&mut self, from: NodeId, to: NodeId) -> Result<Vec<Time>, Loss> {
        let is_of_client = self.is_client(from) || self.is_client(to);
        let profile = if self.is_between_servers(from, to) {
            let link = self.ledger.link(from, to);
            (!link.is_cut).then_some(link.profile).ok_or(Loss::Partition)?
        } else if is_of_client {
            LinkProfile { latency: self.layout.client_latency, ..LinkProfile::default() }
        } else {
            self.links.plain()
        };
        let (sender, receiver) = (self.node_of(from), self.node_of(to));
        self.network.set(sender, receiver, &profile);
        let delivery = self.network.next_delivery(sender, receiver, self.now);
        let Delivery::Delivered { delay_ns, copy_delay_ns } = delivery else {
            return Err(Loss::Random);
        };
        let after = |ns: u64| self.now + Duration::from_nanos(ns);
        let (mut first, copy) = (after(delay_ns), copy_delay_ns.map(after));
        let body_max = (profile.latency.mean.0 * 2).saturating_sub(profile.latency.min.0);
        if self.layout.is_ordered && !is_of_client && delay_ns <= nanos(body_max) {
            let last = self.last_arrivals.entry((from, to)).or_insert(first);
            first = first.max(*last);
            *last = first;
        }
        self.stats.duplicated += u64::from(copy.is_some());
        Ok([first].into_iter().chain(copy).collect())
    }

    /// Whether a partition has dropped a message on its way.
    pub fn is_cut_in_flight(&self, from: NodeId, to: NodeId, sent_at: Time) -> bool {
        let mut later = self.cuts_in_flight.iter().rev().take_while(|(at, _)| *at >= sent_at);
        later.any(|(_, cuts)| cuts.contains(from, to))
    }

    /// Records that a message has reached its receiver.
    pub fn deliver(&mut self, from: NodeId, to: NodeId, sent_at: Time, words: &str) {
        self.stats.events += 1;
        self.stats.messages_delivered += 1;
        self.digest.value(self.now.as_nanos(), &(from, to));
        self.end_message(sent_at, || TraceKind::Deliver { from, to, message: words.to_owned() });
    }

    /// Records that a message does not arrive.
    pub fn lose(&mut self, from: NodeId, to: NodeId, sent_at: Time, loss: Loss) {
        let (counter, why) = match loss {
            Loss::Random => (&mut self.stats.dropped_by_loss, "lost by the network"),
            Loss::Partition => (&mut self.stats.dropped_by_partition, "the link is cut"),
            Loss::Down => (&mut self.stats.dropped_at_dead_node, "the receiver is down"),
        };
        *counter += 1;
        self.end_message(sent_at, || TraceKind::Drop { from, to, why });
    }

    fn end_message(&mut self, sent_at: Time, event: impl FnOnce() -> TraceKind) {
        if self.has_room(TraceDetail::Everything) {
            self.record(event);
            let sent_at = self.shown(sent_at);
            self.trace.iter_mut().for_each(|trace| trace.set_sent_at(sent_at));
        }
    }

    fn is_between_servers(&self, from: NodeId, to: NodeId) -> bool {
        from.index().max(to.index()) < self.servers.len()
    }

    fn is_client(&self, host: NodeId) -> bool {
        let first = self.servers.len();
        (first..first + self.layout.clients.len()).contains(&host.index())
    }

    fn node_of(&self, host: NodeId) -> NodeId {
        let servers = self.servers.len();
        NodeId::from_index(host.index().min(servers) + usize::from(self.is_client(host)))
    }

    pub(super) fn host_of(&self, client: usize) -> NodeId {
        NodeId::from_index(self.servers.len() + client)
    }

    pub(super) fn begin_operation(&mut self, client: usize, process: ProcessId, op: String) {
        self.stats.ops_invoked += 1;
        self.digest.value(self.now.as_nanos(), &(process.0, &op));
        self.open[client] = Some((process, self.now));
        let node = self.host_of(client);
        self.record(|| TraceKind::Invoke { node, process, op });
    }

    /// Ends the operation of a client.
    pub fn end_operation(&mut self, client: usize, ending: &Ending) {
        let Some((process, start)) = self.open[client].take() else { return };
        let (counter, outcome) = match ending {
            Ending::Ok(_) => (&mut self.stats.ops_ok, OutcomeKind::Ok),
            Ending::Fail(_) => (&mut self.stats.ops_fail, OutcomeKind::Fail),
            Ending::Info => (&mut self.stats.ops_info, OutcomeKind::Info),
        };
        *counter += 1;
        self.digest.value(self.now.as_nanos(), &(process.0, ending));
        self.timings.push((self.shown(start), self.shown(self.now), outcome == OutcomeKind::Ok));
        self.ended.push(EndedOperation { client, outcome, runs_again: false });
        let node = self.host_of(client);
        self.record(|| {
            let outcome = match ending {
                Ending::Ok(answer) => TracedOutcome::Ok(answer),
                Ending::Fail(reason) => TracedOutcome::Fail(reason),
                Ending::Info => TracedOutcome::Info,
            };
            TraceKind::End { node, process, outcome: outcome.to_string() }
        });
    }

    /// Whether operations have ended that the harness has not seen.
    pub fn has_ended_operations(&self) -> bool {
        !self.ended.is_empty()
    }

    /// Records something that a host has done.
    pub fn note(&mut self, node: NodeId, words: &str) {
        self.record(|| TraceKind::Note { node, words: words.to_owned() });
    }

    /// Records a line of the log of a host. The text must be safe to print.
    pub fn log(&mut self, node: NodeId, line: impl FnOnce() -> String) {
        if self.has_room(TraceDetail::Notes) {
            self.traced += 1;
            self.trace.iter_mut().for_each(|it| it.system.log_lines.push(it.events.len()));
            self.record(|| TraceKind::Note { node, words: line() });
        } else if let Some(on_update) = &mut self.on_update {
            let (at, what) =
                (Time::ZERO + self.now.since(self.epoch), TraceKind::Note { node, words: line() });
            on_update(RunUpdate::Event(&TraceEvent { at, what }));
        }
    }

    /// Records that a server has ended without a fault. The harness does not start it again.
    pub fn halt(&mut self, server: NodeId) {
        self.stats.halts += 1;
        self.servers[server.index()].has_halted = true;
        self.set_status(server, Status::Down);
    }

    pub(super) fn set_status(&mut self, node: NodeId, status: Status) {
        let server = &mut self.servers[node.index()];
        if std::mem::replace(&mut server.status, status) == Status::Down && status == Status::Up {
            let incarnation = server.starts;
            server.starts += 1;
            self.record(|| TraceKind::Start { node, incarnation });
        }
        self.digest.value(self.now.as_nanos(), &(node, status as u8));
        let at = self.shown(self.now);
        self.trace.iter_mut().for_each(|trace| trace.set_status(at, node, status));
    }

    /// Sets the time of the run to zero. All earlier events move to this time.
    pub(super) fn begin(&mut self) {
        self.epoch = self.now;
        self.update(RunUpdate::Ready);
        let Some(trace) = &mut self.trace else { return };
        trace.events.iter_mut().for_each(|event| event.at = Time::ZERO);
        let pictures = &mut trace.picture_data;
        pictures.sent_at.iter_mut().for_each(|(_, at)| *at = Time::ZERO);
        pictures.statuses.iter_mut().for_each(|(at, ..)| *at = Time::ZERO);
    }

    fn has_room(&mut self, detail: TraceDetail) -> bool {
        if self.traced == TRACED_MAX {
            self.traced += 1;
            let words =
                format!("the trace is full: it has {TRACED_MAX} messages and lines of logs");
            self.note(NodeId::from_index(0), &words);
        }
        self.traced < TRACED_MAX && self.trace.as_ref().is_some_and(|trace| trace.detail >= detail)
    }

    pub(super) fn update(&mut self, update: RunUpdate<'_>) {
        if let Some(on_update) = &mut self.on_update {
            on_update(update);
        }
    }

    /// Passes an event to the watcher and the trace, if they exist.
    pub(super) fn record(&mut self, event: impl FnOnce() -> TraceKind) {
        if self.trace.is_none() && self.on_update.is_none() {
            return;
        }
        let event = TraceEvent { at: self.shown(self.now), what: event() };
        self.update(RunUpdate::Event(&event));
        if let Some(trace) = &mut self.trace {
            trace.events.push(event);
        }
    }
}
