//! The process of a node: everything except the state of the node itself.

use splitbrain::engine::parts::{Disk, Mark};
use splitbrain::world::Unsynced;
use splitbrain::{Node, NodeId, OpId, Outbox, Purpose, Rng, Seed, SyncId, Time};
use std::collections::{BTreeMap, VecDeque};
use std::rc::Rc;
use tokio::sync::Notify;

pub(crate) struct Process<N: Node> {
    pub(crate) config: N::Config,
    /// How often this process has ended, by a crash or by halting itself.
    pub(crate) incarnation: u32,
    /// True while madsim starts the process and its node has not started yet.
    pub(crate) starting: bool,
    rng: Option<Rng>,
    pub(crate) disk: Disk<N::Record>,
    pub(crate) next_sync: SyncId,
    /// The pending syncs and the times at which they finish, in the order of their calls.
    pub(crate) syncs: VecDeque<(Mark, Time)>,
    /// Output that waits for syncs.
    pub(crate) outbox: Outbox<N>,
    /// The deadline of each timer that is set.
    pub(crate) timers: BTreeMap<N::Timer, Time>,
    /// Operations that the node has not received yet.
    pub(crate) pending_ops: VecDeque<(OpId, N::Op)>,
    /// Wakes the task of the process when an operation arrives.
    pub(crate) op_arrived: Rc<Notify>,
    /// Messages that the task of the process must send.
    pub(crate) outgoing: Vec<Outgoing<N::Message>>,
    /// Whether a fault holds the process down.
    pub(crate) is_held_down: bool,
    /// The reason why the process halted itself, if it has done so since its last start.
    pub(crate) halted: Option<String>,
}

/// A message that a node has sent, and that madsim has not received yet.
pub(crate) struct Outgoing<M> {
    pub(crate) to: NodeId,
    /// When the node sent it.
    pub(crate) created_at: Time,
    pub(crate) message: M,
}

/// An event that happens at a certain time.
pub(crate) enum DueEvent<N: Node> {
    Synced(Mark),
    Timer(N::Timer),
}

impl<N: Node> Process<N> {
    pub(crate) fn new(config: N::Config) -> Process<N> {
        Process {
            disk: Disk::new(N::format(&config)),
            config,
            incarnation: 0,
            starting: true,
            rng: None,
            next_sync: SyncId(0),
            syncs: VecDeque::new(),
            outbox: Outbox::new(),
            timers: BTreeMap::new(),
            pending_ops: VecDeque::new(),
            op_arrived: Rc::default(),
            outgoing: Vec::new(),
            is_held_down: false,
            halted: None,
        }
    }

    /// Resets everything except the durable data. Returns the number of lost records.
    pub(crate) fn crash(&mut self, unsynced: Unsynced, now: Time) -> usize {
        // The disk also works while the process is paused, so some of the pending syncs may be
        // durable.
        for (mark, at) in self.syncs.drain(..) {
            if at <= now {
                self.disk.durable(mark);
            }
        }
        self.incarnation += 1;
        self.starting = false;
        self.rng = None;
        self.next_sync = SyncId(0);
        self.outbox.clear();
        self.timers.clear();
        self.pending_ops.clear();
        self.outgoing.clear();
        // A notification for the old process must not reach the new one.
        self.op_arrived = Rc::default();
        self.disk.crash(unsynced)
    }

    pub(crate) fn rng(&mut self, seed: Seed, node: NodeId) -> &mut Rng {
        let incarnation = self.incarnation;
        self.rng.get_or_insert_with(|| seed.stream(Purpose::Node { node, incarnation }))
    }

    /// The time of the next sync or timer.
    pub(crate) fn next_at(&self) -> Option<Time> {
        let sync = self.syncs.front().map(|(_, at)| *at);
        let timer = self.timers.values().min().copied();
        sync.into_iter().chain(timer).min()
    }

    /// Removes and returns the earliest event that is due now.
    pub(crate) fn take_due(&mut self, now: Time) -> Option<DueEvent<N>> {
        let at = self.next_at().filter(|at| *at <= now)?;
        if self.syncs.front().is_some_and(|(_, sync)| *sync == at) {
            return self.syncs.pop_front().map(|(mark, _)| DueEvent::Synced(mark));
        }
        let due = |(timer, due): (&N::Timer, &Time)| (*due == at).then_some(*timer);
        let timer = self.timers.iter().find_map(due)?;
        self.timers.remove(&timer);
        Some(DueEvent::Timer(timer))
    }
}
