//! The state of a run: the nodes and the recorded data. Tasks never borrow it across an `await`.

use crate::driver::Envelope;
use crate::process::{DueEvent, Outgoing, Process};
use splitbrain::check::ProcessId;
use splitbrain::engine::parts::{self, Delays, EventTag, Mark, Recorder};
use splitbrain::world::{Stop, TraceKind, Unsynced};
use splitbrain::{
    Cluster as View, Context, Effect, Input, Invariant, LinkProfile, Links, Node, NodeId, OpId,
    Outcome, Output, Purpose, Rng, Seed, Status, Time, Violation,
};
use std::collections::BTreeMap;
use std::time::Duration;

/// The maximum number of events in a run, as in Splitbrain's own engine.
const EVENTS_MAX: u64 = 50_000_000;

pub(crate) struct Cluster<N: Node> {
    pub(crate) seed: Seed,
    pub(crate) now: Time,
    pub(crate) nodes: Vec<Option<N>>,
    pub(crate) status: Vec<Status>,
    pub(crate) links: Links,
    pub(crate) processes: Vec<Process<N>>,
    /// The properties of the links. This crate implements long delays and duplication itself,
    /// because madsim does not support them.
    pub(crate) profile: LinkProfile,
    pub(crate) sync_delays: Delays,
    /// The random numbers for long delays and duplication.
    pub(crate) network_rng: Rng,
    disk_rng: Rng,
    /// Maps each link to the last time at which a fault dropped its messages in flight.
    pub(crate) cut_at: BTreeMap<(NodeId, NodeId), Time>,
    pub(crate) recorder: Recorder<N>,
    pub(crate) invariants: Vec<Box<dyn Invariant<N>>>,
    /// The reason why the run has ended. Nothing happens after it is set.
    pub(crate) finding: Option<Stop>,
    /// The number of messages that madsim's network has accepted.
    pub(crate) messages_accepted: u64,
    effects: Vec<Effect<N>>,
    notes: Vec<String>,
}

impl<N: Node> Cluster<N> {
    pub(crate) fn new(
        seed: Seed,
        profile: LinkProfile,
        sync_delays: Delays,
        nodes: Vec<N::Config>,
    ) -> Cluster<N> {
        let count = nodes.len();
        Cluster {
            seed,
            now: Time::ZERO,
            nodes: (0..count).map(|_| None).collect(),
            status: vec![Status::Down; count],
            links: Links::all_connected(count),
            processes: nodes.into_iter().map(Process::new).collect(),
            profile,
            sync_delays,
            network_rng: seed.stream(Purpose::Network),
            disk_rng: seed.stream(Purpose::Disk),
            cut_at: BTreeMap::new(),
            recorder: Recorder::default(),
            invariants: Vec::new(),
            finding: None,
            messages_accepted: 0,
            effects: Vec::new(),
            notes: Vec::new(),
        }
    }

    pub(crate) fn view(&self) -> View<'_, N> {
        View::new(self.now, &self.nodes, &self.status, &self.links)
    }

    /// Whether the task of this node must end, because the node or the run has ended.
    pub(crate) fn is_over(&self, node: NodeId) -> bool {
        self.finding.is_some() || self.nodes[node.index()].is_none()
    }

    /// Adds an event to the digest.
    pub(crate) fn hash(&mut self, tag: EventTag, value: u64) {
        self.recorder.mark(self.now, tag, value);
    }

    /// Counts an event at this node, and checks the invariants and the limits.
    fn after_event(&mut self, node: NodeId) {
        self.recorder.stats.events += 1;
        self.observe(node);
        if self.recorder.stats.events >= EVENTS_MAX && self.finding.is_none() {
            // madsim does not tell how many events are waiting.
            self.finding = Some(Stop::Exhausted { events: self.recorder.stats.events, waiting: 0 });
        }
    }

    /// Checks the invariants after an event at this node. A violation ends the run.
    pub(crate) fn observe(&mut self, node: NodeId) {
        let view = View::new(self.now, &self.nodes, &self.status, &self.links);
        for invariant in &mut self.invariants {
            if let Err(violation) = invariant.observe(view, node) {
                self.finding.get_or_insert(Stop::Violation(violation));
                return;
            }
        }
    }

    /// Starts the node in a process that madsim has just started.
    pub(crate) fn start(&mut self, node: NodeId) {
        let index = node.index();
        let process = &mut self.processes[index];
        process.starting = false;
        let incarnation = process.incarnation;
        let journal = process.disk.journal();
        let config = process.config.clone();
        self.recorder.stats.records_damaged += journal.damage().count() as u64;
        self.hash(EventTag::Start, (u64::from(incarnation) << 32) | index as u64);
        self.note(|| TraceKind::Start { node, incarnation });
        self.show_input(node, Input::Start);
        self.status[index] = Status::Up;
        self.call(node, |state, cx| {
            *state = Some(N::start(&config, journal, cx));
        });
    }

    pub(crate) fn deliver(&mut self, to: NodeId, envelope: Envelope<N::Message>) {
        let Envelope { from, created_at, sent_at, message } = envelope;
        let cut = self.cut_at.get(&(from, to));
        if cut.is_some_and(|cut| sent_at <= *cut) {
            self.recorder.stats.dropped_by_partition += 1;
            self.reach_kernel_probe(to, "a partition dropped a message in flight");
            self.trace_lost(from, to, created_at, "cut in flight");
            return;
        }
        self.recorder.stats.messages_delivered += 1;
        self.hash(EventTag::Deliver, ((from.index() as u64) << 32) | to.index() as u64);
        self.detail(|| TraceKind::Deliver { from, to, message: format!("{message:?}") });
        if let Some(trace) = &mut self.recorder.trace {
            trace.set_sent_at(created_at);
        }
        self.show_input(to, Input::Message { from, message: &message });
        self.call_running(to, |state, cx| state.on_message(from, message, cx));
    }

    /// Processes the next due sync or timer of this node. Returns false if there is none.
    pub(crate) fn process_due_event(&mut self, node: NodeId) -> bool {
        let due = self.processes[node.index()].take_due(self.now);
        match due {
            None => return false,
            Some(DueEvent::Synced(mark)) => self.synced(node, mark),
            Some(DueEvent::Timer(timer)) => {
                self.hash(EventTag::Timer, node.index() as u64);
                self.detail(|| TraceKind::Timer { node, timer: format!("{timer:?}") });
                self.show_input(node, Input::Timer(timer));
                self.call_running(node, |state, cx| state.on_timer(timer, cx));
            }
        }
        true
    }

    fn synced(&mut self, node: NodeId, mark: Mark) {
        let process = &mut self.processes[node.index()];
        process.disk.durable(mark);
        process.outbox.open(mark.sync);
        self.recorder.stats.syncs += 1;
        self.hash(EventTag::Synced, node.index() as u64);
        self.detail(|| TraceKind::Synced { node });
        while let Some(output) = self.processes[node.index()].outbox.next_released() {
            match output {
                Output::Send { to, message } => self.send(node, to, message),
                Output::Complete { id, outcome } => self.end_op(id, outcome),
            }
        }
        self.show_input(node, Input::Synced(mark.sync));
        self.call_running(node, |state, cx| state.on_synced(mark.sync, cx));
    }

    /// Removes and returns the next operation for this node.
    pub(crate) fn take_pending_op(&mut self, node: NodeId) -> Option<(OpId, N::Op)> {
        let pending = self.processes[node.index()].pending_ops.pop_front()?;
        self.hash(EventTag::Invoke, pending.0.0);
        Some(pending)
    }

    /// Invokes the next operation at the node. Returns false if there is none.
    pub(crate) fn invoke_next_op(&mut self, node: NodeId) -> bool {
        let Some((id, op)) = self.take_pending_op(node) else {
            return false;
        };
        self.show_input(node, Input::Operation { id, op: &op });
        self.call_running(node, |state, cx| state.on_invoke(id, op, cx));
        true
    }

    fn call_running(&mut self, node: NodeId, handler: impl FnOnce(&mut N, &mut Context<'_, N>)) {
        self.call(node, |state, cx| {
            if let Some(state) = state {
                handler(state, cx);
            }
        });
    }

    /// Calls a handler and executes its effects.
    fn call(&mut self, node: NodeId, handler: impl FnOnce(&mut Option<N>, &mut Context<'_, N>)) {
        if self.finding.is_some() {
            return;
        }
        let seed = self.seed;
        let process = &mut self.processes[node.index()];
        let mut next_sync = process.next_sync;
        let notes = self.recorder.trace.is_some().then_some(&mut self.notes);
        let rng = process.rng(seed, node);
        let mut cx = Context::new(node, self.now, rng, &mut next_sync, &mut self.effects, notes);
        let state = &mut self.nodes[node.index()];
        let result = parts::catch(|| handler(state, &mut cx));
        process.next_sync = next_sync;
        if let Err(message) = result {
            self.effects.clear();
            self.notes.clear();
            self.stop(node, Unsynced::Lost);
            self.finding.get_or_insert(Stop::Panic { node, message });
            return;
        }
        for words in std::mem::take(&mut self.notes) {
            self.note(|| TraceKind::Note { node, words });
        }
        if let Some(trace) = &mut self.recorder.trace {
            let state = self.nodes[node.index()].as_ref();
            trace.set_role(self.now, node, state.map_or("", N::role));
        }
        let violation = self.show_effects(node);
        self.execute_effects(node);
        self.after_event(node);
        if let Some(violation) = violation {
            self.finding.get_or_insert(Stop::Violation(violation));
        }
    }

    fn show_input(&mut self, node: NodeId, input: Input<'_, N>) {
        let view = View::new(self.now, &self.nodes, &self.status, &self.links);
        for invariant in self.invariants.iter_mut().filter(|it| it.reads_traffic()) {
            invariant.on_input(view, node, input);
        }
    }

    fn show_effects(&mut self, node: NodeId) -> Option<Violation> {
        let view = View::new(self.now, &self.nodes, &self.status, &self.links);
        let mut readers = self.invariants.iter_mut().filter(|it| it.reads_traffic());
        readers.find_map(|invariant| invariant.on_effects(view, node, &self.effects).err())
    }

    /// Executes the effects of the last handler call in order (docs/design.md, law 4).
    fn execute_effects(&mut self, node: NodeId) {
        let mut effects = std::mem::take(&mut self.effects);
        for effect in effects.drain(..) {
            let process = &mut self.processes[node.index()];
            match effect {
                Effect::Send { to, message } if process.outbox.is_empty() => {
                    self.send(node, to, message);
                }
                Effect::Send { to, message } => {
                    process.outbox.hold(Output::Send { to, message });
                }
                Effect::SendEager { to, message } => self.send(node, to, message),
                Effect::Complete { id, outcome } if process.outbox.is_empty() => {
                    self.end_op(id, outcome);
                }
                Effect::Complete { id, outcome } => {
                    process.outbox.hold(Output::Complete { id, outcome });
                }
                Effect::SetTimer { timer, after } => {
                    process.timers.insert(timer, self.now + after);
                }
                Effect::CancelTimer(timer) => {
                    process.timers.remove(&timer);
                }
                Effect::Append(record) => process.disk.append(record),
                Effect::Compact(records) | Effect::CompactInBackground(records) => {
                    process.disk.compact(records);
                }
                Effect::Sync(sync) => {
                    let delay_ns = self.sync_delays.draw(self.disk_rng.next_u64());
                    let at = self.now + Duration::from_nanos(delay_ns);
                    // Syncs finish in the order of their calls.
                    let at = process.syncs.back().map_or(at, |(_, last)| at.max(*last));
                    process.syncs.push_back((process.disk.mark(sync), at));
                    process.outbox.sync(sync);
                }
                Effect::Halt(reason) => {
                    self.halt(node, reason);
                    break; // the effects after a halt are dropped
                }
                Effect::Probe(index) => {
                    self.recorder.probes[index] += 1;
                    self.detail(|| TraceKind::Probe { node, probe: N::PROBES[index] });
                }
            }
        }
        self.effects = effects;
    }

    fn send(&mut self, from: NodeId, to: NodeId, message: N::Message) {
        self.recorder.stats.messages_sent += 1;
        self.detail(|| TraceKind::Send { from, to, message: format!("{message:?}") });
        if to.index() >= self.nodes.len() {
            self.recorder.stats.dropped_unknown_node += 1;
            self.trace_drop(from, to, "there is no such node");
            return;
        }
        let created_at = self.now;
        let process = &mut self.processes[from.index()];
        let duplication = self.profile.duplication;
        if !duplication.is_never() && duplication.hits(self.network_rng.next_u64()) {
            self.recorder.stats.duplicated += 1;
            process.outgoing.push(Outgoing { to, created_at, message: message.clone() });
        }
        process.outgoing.push(Outgoing { to, created_at, message });
    }

    pub(crate) fn halt(&mut self, node: NodeId, reason: String) {
        self.recorder.stats.halts += 1;
        self.hash(EventTag::Halt, node.index() as u64);
        self.note(|| TraceKind::Note { node, words: format!("halts: {reason}") });
        self.stop(node, Unsynced::Lost);
        self.processes[node.index()].halted = Some(reason);
    }

    /// Stops the process. It loses its memory. `unsynced` determines how much of its unsynced data
    /// remains.
    pub(crate) fn stop(&mut self, node: NodeId, unsynced: Unsynced) {
        let index = node.index();
        self.nodes[index] = None;
        self.status[index] = Status::Down;
        let process = &mut self.processes[index];
        let (records, output) = (process.disk.has_unsynced(), process.outbox.holds_output());
        self.recorder.stats.records_lost += process.crash(unsynced, self.now) as u64;
        for (reached, probe) in [
            (records, "a crash lost records that were not synced"),
            (output, "a crash lost output that waited for a sync"),
        ] {
            if reached {
                self.reach_kernel_probe(node, probe);
            }
        }
        self.recorder.end_ops_of(self.now, node);
    }

    pub(crate) fn invoke(&mut self, process: ProcessId, node: NodeId, op: N::Op) -> OpId {
        let id = self.recorder.invoke(self.now, process, node, &op);
        match self.status.get(node.index()) {
            Some(Status::Up | Status::Paused) => {
                let process = &mut self.processes[node.index()];
                process.pending_ops.push_back((id, op));
                process.op_arrived.notify_one();
            }
            _ => self.end_op(id, Outcome::Fail("the node is down")),
        }
        id
    }

    pub(crate) fn end_op(&mut self, id: OpId, outcome: Outcome<N::Ret>) {
        self.recorder.end(self.now, id, outcome);
    }

    /// Counts a probe that does not depend on the protocol. `text` is one of
    /// [`PROBES`](crate::refuse::PROBES).
    pub(crate) fn reach_kernel_probe(&mut self, node: NodeId, text: &'static str) {
        self.recorder.reach_kernel_probe(self.now, node, text);
    }

    pub(crate) fn trace_drop(&mut self, from: NodeId, to: NodeId, why: &'static str) {
        self.recorder.message_dropped(self.now, from, to, why);
    }

    /// Like [`trace_drop`](Cluster::trace_drop), for a message that the node sent at a known time.
    pub(crate) fn trace_lost(
        &mut self,
        from: NodeId,
        to: NodeId,
        created_at: Time,
        reason: &'static str,
    ) {
        self.trace_drop(from, to, reason);
        if let Some(trace) = &mut self.recorder.trace {
            trace.set_sent_at(created_at);
        }
    }

    /// Records an event that appears in a timeline.
    pub(crate) fn note(&mut self, event: impl FnOnce() -> TraceKind) {
        self.recorder.note(self.now, event);
    }

    /// Records an event that appears only in a full trace.
    pub(crate) fn detail(&mut self, event: impl FnOnce() -> TraceKind) {
        self.recorder.detail(self.now, event);
    }
}
