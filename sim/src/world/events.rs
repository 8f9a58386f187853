//! Takes events from the queue and calls the handlers of the nodes.

use super::disk::Mark;
use super::probes::kernel_probe;
use super::process::UnreportedFailure;
use super::queue::{Position, Slot};
use super::timers::EntryAction;
use super::traffic::Invariants;
use super::{
    CrashPoint, Event, Observer, Stop, TAG_DELIVER, TAG_INVOKE, TAG_START, TAG_SYNC_FAILED,
    TAG_SYNCED, TAG_TIMER, TraceKind, World, tag,
};
use crate::network::keyed;
use splitbrain_core::{Context, Input, Node, NodeId, OpId, Status, SyncError, SyncId, Time};

/// Calls a handler of a node that is up, and executes its effects. This is a macro, because a
/// function with a closure as its argument would copy a message several times.
macro_rules! call_handler {
    ($world:ident, $invariants:ident, $node:ident, $input:expr, |$state:ident, $cx:ident| $handler:expr) => {{
        $world.show_input($invariants, $node, $input);
        let role = $world.begin_handler($node);
        let (state, mut cx) = $world.state_and_context($node);
        if let Some($state) = state {
            let $cx = &mut cx;
            $handler;
        } else {
            debug_assert!(false, "a handler is called on a node that is up");
        }
        $world.end_handler($invariants, $node, role);
    }};
}

/// The result of processing an entry of the queue.
enum Handled {
    /// A handler of this node was called, or the node crashed.
    At(NodeId),
    /// No handler was called, for example because the event is outdated, or waits for a process
    /// that is paused or busy.
    Nothing,
    /// The event in [`World::next_from_backlog`] must be processed now.
    NextFromBacklog,
}

/// The result of a sync that the disk has finished.
enum SyncResult {
    Durable,
    /// The sync failed. All later syncs fail too until the process has been notified.
    Failed(SyncError),
    /// An earlier sync failed, so this one failed with it.
    AlreadyFailed,
    /// A fault crashed the node just before the sync became durable.
    Crashed,
}

impl<N: Node> World<N> {
    pub(super) fn run_events(&mut self, until: Time, observer: &mut impl Observer<N>) -> Stop {
        // Operations can also end between two calls, for example when the harness crashes a node.
        if !self.ended.is_empty() {
            return Stop::Ended;
        }
        for node in std::mem::take(&mut self.status_changes) {
            if let Err(violation) = observer.observe(self.cluster(), node) {
                return Stop::Violation(violation);
            }
        }
        self.traffic.select_readers(observer.invariants());
        while let Some((position, slot)) = self.queue.pop(until) {
            if position.at > self.now {
                self.now = position.at;
                self.events_this_instant = 0;
            }
            // A `Wake` event has no handler. It is replaced by the first event in the backlog.
            let (mut entry, mut waited) = ((position, slot), false);
            let node = loop {
                match self.handle(observer.invariants(), entry.0, entry.1, waited) {
                    Handled::At(node) => break Some(node),
                    Handled::Nothing => break None,
                    Handled::NextFromBacklog => match self.next_from_backlog.take() {
                        Some(other) => (entry, waited) = (other, true),
                        None => break None,
                    },
                }
            };
            let Some(node) = node else {
                continue;
            };
            self.stats.events += 1;
            self.events_this_instant += 1;
            if let Err(violation) = observer.observe(self.cluster(), node) {
                return Stop::Violation(violation);
            }
            if let Some(violation) = self.traffic.violation.take() {
                return Stop::Violation(violation);
            }
            if self.events_this_instant > self.events_per_instant_max {
                return Stop::Livelock { node, events: self.events_this_instant };
            }
            if self.stats.events >= self.next_limit_check
                && let Some(stop) = self.check_limits()
            {
                return stop;
            }
            if !self.ended.is_empty() {
                return Stop::Ended;
            }
        }
        if until > self.now {
            self.now = until;
            self.events_this_instant = 0;
        }
        Stop::Time
    }

    /// Checks whether the run has reached a limit or an awaited probe. This costs time, so it
    /// happens only every 256 events, and after an awaited probe.
    #[cold]
    fn check_limits(&mut self) -> Option<Stop> {
        const CHECK_EVERY: u64 = 256;
        let events = self.stats.events;
        self.next_limit_check = (events + CHECK_EVERY).min(self.events_max);
        let waiting = self.queue.len() + self.clogged.len();
        let exhausted = events >= self.events_max || waiting > self.waiting_max;
        if exhausted {
            return Some(Stop::Exhausted { events, waiting });
        }
        (!self.reached_probes.is_empty()).then_some(Stop::Ended)
    }

    /// Processes an entry of the queue. `waited` is true if the event comes from the backlog of its
    /// process.
    #[inline]
    fn handle(
        &mut self,
        invariants: &mut Invariants<N>,
        position: Position,
        slot: Slot,
        waited: bool,
    ) -> Handled {
        // A timer event often goes back into the queue or waits. So look at it before removing it
        // from the slab.
        match *self.queue.get(slot) {
            Event::Timer { node, incarnation, slot: number } => {
                return self.handle_timer(
                    invariants,
                    (position, slot),
                    node,
                    incarnation,
                    number,
                    waited,
                );
            }
            Event::Deliver { to: node, incarnation, .. }
            | Event::Invoke { node, incarnation, .. }
                if !waited && self.must_wait(node, incarnation) =>
            {
                return self.wait(node, position, slot);
            }
            Event::Synced { node, incarnation, mark }
                if !waited && self.must_wait(node, incarnation) =>
            {
                // The disk continues to work while the process is paused or busy. Only the
                // notification waits.
                match self.finish_sync(node, mark) {
                    SyncResult::Crashed => {
                        self.queue.remove(slot);
                        return Handled::At(node);
                    }
                    SyncResult::Failed(error) => {
                        *self.queue.get_mut(slot) = Event::SyncFailed { node, incarnation, error };
                    }
                    SyncResult::Durable if self.status[node.index()] == Status::Paused => self
                        .reach_kernel_probe(
                            node,
                            kernel_probe!("a sync became durable while its process was paused"),
                        ),
                    SyncResult::Durable | SyncResult::AlreadyFailed => {}
                }
                return self.wait(node, position, slot);
            }
            Event::Deliver { from, to, incarnation, .. } => {
                return self.deliver(invariants, from, to, incarnation, position.sequence, slot);
            }
            Event::Synced { node, incarnation, mark } => {
                self.queue.remove(slot);
                return self.synced(invariants, node, incarnation, mark, waited);
            }
            _ => {}
        }
        self.handle_rare(invariants, slot)
    }

    /// Handles rare events. They are in a separate function to keep `handle` fast.
    #[cold]
    fn handle_rare(&mut self, invariants: &mut Invariants<N>, slot: Slot) -> Handled {
        match self.queue.remove(slot) {
            Event::SyncFailed { node, incarnation, error } => {
                self.sync_failed(invariants, node, incarnation, error)
            }
            Event::Start { node, incarnation } => self.start(invariants, node, incarnation),
            Event::Invoke { node, incarnation, id, op } => {
                self.invoked(invariants, node, incarnation, id, op)
            }
            Event::Wake { node, incarnation } => self.wake(node, incarnation),
            Event::Cut => Handled::Nothing,
            _ => unreachable!("`handle` handles all other events"),
        }
    }

    /// Whether an event for this incarnation of a process must wait, because the process is paused
    /// or busy.
    #[inline]
    fn must_wait(&self, node: NodeId, incarnation: u32) -> bool {
        let process = &self.processes[node.index()];
        process.waiting && process.incarnation == incarnation
    }

    /// Adds an event to the backlog of its process.
    #[cold]
    fn wait(&mut self, node: NodeId, position: Position, slot: Slot) -> Handled {
        self.stats.waited += 1;
        let backlog = &mut self.processes[node.index()].backlog;
        backlog.push_back((position, slot));
        Handled::Nothing
    }

    /// Handles a process that has resumed or is no longer busy: it takes the first event of its
    /// backlog.
    #[cold]
    fn wake(&mut self, node: NodeId, incarnation: u32) -> Handled {
        let process = &mut self.processes[node.index()];
        if process.incarnation != incarnation {
            return Handled::Nothing;
        }
        process.waking = false;
        if self.status[node.index()] == Status::Paused {
            return Handled::Nothing; // resuming schedules another `Wake`
        }
        if process.busy_until > self.now {
            let busy_until = process.busy_until;
            self.wake_at(node, busy_until);
            return Handled::Nothing;
        }
        self.next_from_backlog = process.backlog.pop_front();
        if self.next_from_backlog.is_none() {
            process.waiting = false;
            return Handled::Nothing;
        }
        // The process checks its backlog again after this event.
        self.wake_at(node, self.now);
        Handled::NextFromBacklog
    }

    #[inline]
    fn deliver(
        &mut self,
        invariants: &mut Invariants<N>,
        from: NodeId,
        to: NodeId,
        incarnation: u32,
        sequence: u64,
        slot: Slot,
    ) -> Handled {
        let alive = self.status[to.index()] == Status::Up
            && self.processes[to.index()].incarnation == incarnation;
        let Event::Deliver { message, .. } = self.queue.remove(slot) else {
            unreachable!("`handle` has found a message in this slot");
        };
        if !alive {
            self.stats.dropped_at_dead_node += 1;
            if self.status[to.index()] == Status::Up {
                self.reach_kernel_probe(
                    to,
                    kernel_probe!("a message from before a crash arrived after the restart"),
                );
            }
            self.trace_detail(|| TraceKind::Drop {
                from,
                to,
                why: "the receiver has crashed since then",
            });
            if self.traces_details() {
                self.trace_sent_at(sequence);
            }
            return Handled::Nothing;
        }
        self.stats.messages_delivered += 1;
        let endpoints = ((from.index() as u64) << 32) | to.index() as u64;
        self.digest.pair(tag(TAG_DELIVER, 0, self.now), endpoints);
        if self.traces_details() {
            self.trace_delivery(from, to, &message, sequence);
        }
        call_handler!(
            self,
            invariants,
            to,
            Input::Message { from, message: &message },
            |state, cx| state.on_message(from, message, cx)
        );
        Handled::At(to)
    }

    #[inline]
    fn handle_timer(
        &mut self,
        invariants: &mut Invariants<N>,
        (position, slot): (Position, Slot),
        node: NodeId,
        incarnation: u32,
        number: u32,
        waited: bool,
    ) -> Handled {
        let process = &mut self.processes[node.index()];
        if process.incarnation != incarnation {
            self.queue.remove(slot);
            return Handled::Nothing;
        }
        if process.waiting && !waited && process.timers.is_due(number, position) {
            return self.wait(node, position, slot);
        }
        match process.timers.on_entry_reached(number, position) {
            EntryAction::Requeue(position) => {
                self.queue.requeue(position, slot);
                Handled::Nothing
            }
            EntryAction::Stale => {
                self.queue.remove(slot);
                Handled::Nothing
            }
            EntryAction::Fire(timer) => {
                self.queue.remove(slot);
                self.digest.pair(tag(TAG_TIMER, u64::from(number), self.now), node.index() as u64);
                self.trace_detail(|| TraceKind::Timer { node, timer: format!("{timer:?}") });
                call_handler!(self, invariants, node, Input::Timer(timer), |state, cx| state
                    .on_timer(timer, cx));
                Handled::At(node)
            }
        }
    }

    /// Handles the end of a sync on the disk.
    fn finish_sync(&mut self, node: NodeId, mark: Mark) -> SyncResult {
        if self.processes[node.index()].has_failed(mark.sync) {
            return SyncResult::AlreadyFailed;
        }
        if self.crashes_at(node, &CrashPoint::BeforeSync) {
            return SyncResult::Crashed;
        }
        let process = &mut self.processes[node.index()];
        if let Some(error) = process.disk.failure(mark) {
            process.unreported_failure = Some(UnreportedFailure::CauseRemains);
            return SyncResult::Failed(error);
        }
        process.disk.durable(mark);
        SyncResult::Durable
    }

    /// Notifies the process of a finished sync. If the event has waited in the backlog,
    /// `finished_on_disk` is true: `handle` has called [`finish_sync`](World::finish_sync) when the
    /// event arrived.
    fn synced(
        &mut self,
        invariants: &mut Invariants<N>,
        node: NodeId,
        incarnation: u32,
        mark: Mark,
        finished_on_disk: bool,
    ) -> Handled {
        let process = &self.processes[node.index()];
        if process.incarnation != incarnation || process.has_failed(mark.sync) {
            return Handled::Nothing;
        }
        if !finished_on_disk {
            match self.finish_sync(node, mark) {
                SyncResult::Durable => {}
                SyncResult::Failed(error) => {
                    return self.sync_failed(invariants, node, incarnation, error);
                }
                SyncResult::Crashed => return Handled::At(node),
                SyncResult::AlreadyFailed => return Handled::Nothing,
            }
        }
        if self.crashes_at(node, &CrashPoint::AfterSync) {
            return Handled::At(node);
        }
        self.processes[node.index()].outbox.open(mark.sync);
        self.stats.syncs += 1;
        self.digest.pair(tag(TAG_SYNCED, 0, self.now), node.index() as u64);
        self.trace_detail(|| TraceKind::Synced { node });
        self.release(node);
        if self.processes[node.index()].incarnation == incarnation {
            call_handler!(self, invariants, node, Input::Synced(mark.sync), |state, cx| state
                .on_synced(mark.sync, cx));
        }
        Handled::At(node)
    }

    /// Notifies the process of a failed sync. All its pending syncs have failed too, so it gets
    /// only one notification.
    fn sync_failed(
        &mut self,
        invariants: &mut Invariants<N>,
        node: NodeId,
        incarnation: u32,
        error: SyncError,
    ) -> Handled {
        let process = &mut self.processes[node.index()];
        if process.incarnation != incarnation {
            return Handled::Nothing;
        }
        let last = SyncId(process.next_sync.0 - 1);
        process.failed_sync = Some(last);
        let cause_fixed = process.unreported_failure.take() == Some(UnreportedFailure::CauseFixed);
        process.outbox.clear();
        // The high bit distinguishes this draw from the one that determines how long a sync takes.
        let address = [(1 << 32) | node.index() as u64, self.now.as_nanos(), last.0];
        self.stats.records_lost += process.disk.fail(error, keyed(self.disk_key, address)) as u64;
        self.stats.syncs_failed += 1;
        self.digest.pair(tag(TAG_SYNC_FAILED, 0, self.now), node.index() as u64);
        self.trace_note(|| TraceKind::Note { node, words: error.to_string() });
        call_handler!(self, invariants, node, Input::SyncFailed(last, error), |state, cx| state
            .on_sync_failed(last, error, cx));
        if cause_fixed && self.halted(node).is_some() {
            self.start_again(node);
        }
        Handled::At(node)
    }

    fn start(&mut self, invariants: &mut Invariants<N>, node: NodeId, incarnation: u32) -> Handled {
        let index = node.index();
        if self.processes[index].incarnation != incarnation || self.status[index] != Status::Down {
            return Handled::Nothing;
        }
        self.digest
            .pair(tag(TAG_START, 0, self.now), (u64::from(incarnation) << 32) | index as u64);
        self.trace_note(|| TraceKind::Start { node, incarnation });
        let process = &mut self.processes[index];
        process.starting = false;
        let journal = process.disk.journal();
        self.stats.records_damaged += journal.damage().count() as u64;
        let config = process.config.clone();
        self.show_input(invariants, node, Input::Start);
        self.status[index] = Status::Up;
        self.trace_status(node);
        let role = self.begin_handler(node);
        let (state, mut cx) = self.state_and_context(node);
        *state = Some(N::start(&config, journal, &mut cx));
        self.end_handler(invariants, node, role);
        Handled::At(node)
    }

    fn invoked(
        &mut self,
        invariants: &mut Invariants<N>,
        node: NodeId,
        incarnation: u32,
        id: OpId,
        op: N::Op,
    ) -> Handled {
        if self.processes[node.index()].incarnation != incarnation {
            return Handled::Nothing; // the crash has ended the operation with the outcome `Info`
        }
        self.digest.pair(tag(TAG_INVOKE, 1, self.now), id.0);
        call_handler!(self, invariants, node, Input::Operation { id, op: &op }, |state, cx| state
            .on_invoke(id, op, cx));
        Handled::At(node)
    }

    /// Prepares the call of a handler. Returns the role of the node for
    /// [`end_handler`](World::end_handler), if a crash is armed for its change. A node that
    /// starts has no role yet, so its first role is not a change.
    #[inline]
    fn begin_handler(&mut self, node: NodeId) -> Option<&'static str> {
        let role =
            if self.is_armed(node, &CrashPoint::RoleChange) { self.role(node) } else { None };
        self.running_handler = Some(node);
        role
    }

    /// Returns the state of a node, and the context for one call of a handler.
    #[inline]
    fn state_and_context(&mut self, node: NodeId) -> (&mut Option<N>, Context<'_, N>) {
        let (now, wall_clock) = self.clocks(node);
        let notes = self.trace.is_some().then_some(&mut self.notes);
        let (rng, next_sync) = self.processes[node.index()].rng_and_next_sync(self.seed, node);
        let cx = Context::new(node, now, rng, next_sync, &mut self.effects, notes)
            .with_wall_clock(wall_clock);
        (&mut self.nodes[node.index()], cx)
    }

    /// Executes the effects of a handler that has returned. `role` is the result of
    /// [`begin_handler`](World::begin_handler).
    #[inline]
    fn end_handler(
        &mut self,
        invariants: &mut Invariants<N>,
        node: NodeId,
        role: Option<&'static str>,
    ) {
        self.running_handler = None;
        self.show_effects(invariants, node);
        if self.needs_slow_path {
            self.start_busy_period(node);
        }
        self.apply_effects(node);
        if let Some(role) = role {
            self.crash_at_role_change(node, role);
        }
    }

    /// Makes a slow process busy after an event.
    #[cold]
    fn start_busy_period(&mut self, node: NodeId) {
        let process = &mut self.processes[node.index()];
        if !process.per_event.is_zero() {
            let until = self.now + process.per_event;
            process.busy_until = until;
            self.wake_at(node, until);
        }
    }

    /// Crashes the node if a crash is armed for a change of its role. `before` is the role before
    /// the event.
    #[cold]
    fn crash_at_role_change(&mut self, node: NodeId, before: &'static str) {
        if self.role(node).is_some_and(|after| after != before) {
            self.crashes_at(node, &CrashPoint::RoleChange);
        }
    }

    fn role(&self, node: NodeId) -> Option<&'static str> {
        self.nodes[node.index()].as_ref().map(N::role)
    }
}
