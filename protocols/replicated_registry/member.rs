//! The member: operations, messages and timers.

use super::processes::Process;
use super::sync::Sync;
use super::{Ack, Config, Delta, Key, Message, Op, Registrations, Replica, Ret, Settings, Timer};
use crate::discovery::Label;
use crate::names::{self, Keys};
use crate::swim;
use splitbrain_core::{
    Contains, Context, Journal, Node, NodeId, OpId, Outcome, PartEffects, SortedMap, concatenated,
    probe,
};
use std::sync::Arc;
use std::time::Duration;

/// Rare situations. Each of them must occur in some test run, or else its code is not tested.
pub(super) const PROBES: &[&str] = &[
    "a process lost its name to another process",
    "a registration was restored, because others had removed it",
    "the registrations of a member that was gone were removed",
    "a restarted member removed the registrations of its earlier process",
    "a child ended, because another member also ran it",
    "a member was too far behind for deltas",
];

const COUNT: usize = PROBES.len() + <swim::Member as Node>::PROBES.len();
const ALL_PROBES: [&str; COUNT] = concatenated(&[PROBES, <swim::Member as Node>::PROBES]);

/// A member with a copy of all registrations.
#[derive(Clone, Debug)]
pub struct Member {
    pub(super) settings: Settings,
    pub(super) swim: swim::Member,
    swim_effects: PartEffects<swim::Member>,
    pub(super) replica: Replica,
    pub(super) registrations: Registrations,
    pub(super) sync: Sync,
    /// The processes on this member.
    pub(super) processes: SortedMap<Key, Process>,
    /// The versions of the list of members and of the registrations after the latest `reconcile`.
    pub(super) reconciled: (u64, u64),
}

impl Member {
    /// Returns the SWIM member.
    pub fn swim(&self) -> &swim::Member {
        &self.swim
    }

    /// Returns the registrations that this member knows.
    pub fn registrations(&self) -> &Registrations {
        &self.registrations
    }

    /// Returns the key of each process on this member: a registered name or the name of a child.
    pub fn processes(&self) -> impl Iterator<Item = &Key> {
        self.processes.keys()
    }

    fn new_replica(cx: &mut Context<'_, Self>) -> Replica {
        bug!(ReusesDots => return Replica { node: cx.id(), incarnation: 0 });
        Replica { node: cx.id(), incarnation: cx.rng().next_u64() }
    }

    /// Merges an update of this member into its state, and keeps the update for the other members.
    pub(super) fn update(&mut self, delta: Registrations) {
        self.registrations.merge(&delta);
        self.sync.record(Arc::new(delta));
    }

    /// Returns the members with a process of this name. Like Horde, `newest_wins` hides the losers.
    fn holders(&self, key: &Key) -> Vec<NodeId> {
        if self.settings.newest_wins && self.settings.keys == Keys::Unique {
            let newest = self.registrations.newest(key);
            return newest.iter().map(|(_, dot)| dot.replica.node).collect();
        }
        self.registrations.of(key).map(|dot| dot.replica.node).collect()
    }

    fn register(&mut self, id: OpId, name: Label, lasting_ms: u64, cx: &mut Context<'_, Self>) {
        let key = Key::Name(name);
        let holder = match self.settings.keys {
            Keys::Unique => self.holders(&key).first().copied(),
            Keys::Duplicate => self.processes.contains_key(&key).then_some(cx.id()),
        };
        if let Some(by) = holder {
            cx.complete(id, Outcome::Ok(Ret::Names(names::Ret::Taken { by })));
            return;
        }
        self.start_process(key, Some(id), cx);
        cx.set_timer(Timer::Exit(id), Duration::from_millis(lasting_ms));
    }

    /// Ends the process that an operation has started, if it has not ended before.
    fn exit(&mut self, id: OpId, cx: &mut Context<'_, Self>) {
        let process = self.processes.iter().find(|(_, process)| process.op == Some(id));
        if let Some((key, _)) = process {
            let key = key.clone();
            self.end_process(&key, None, cx);
        }
    }

    /// Leaves the group. The member forgets everything, as after a crash.
    fn leave(&mut self, id: OpId, lasting_ms: u64, cx: &mut Context<'_, Self>) {
        let keys: Vec<Key> = self.processes.keys().cloned().collect();
        for key in &keys {
            self.end_process(key, None, cx);
        }
        let Member { swim, swim_effects, .. } = self;
        cx.part(swim_effects, |cx| swim.on_invoke(id, swim::Op::Leave { lasting_ms }, cx));
        // SWIM's answer is dropped, because the operation gets its own answer below.
        while swim_effects.next_completed().is_some() {}
        self.replica = Member::new_replica(cx);
        self.registrations = Registrations::default();
        self.sync = Sync::new();
        cx.complete(id, Outcome::Ok(Ret::Done {}));
    }

    fn send_updates(&mut self, cx: &mut Context<'_, Self>) {
        if !self.swim.is_away()
            && let Some((to, delta, is_too_far_behind)) =
                self.sync.next(self.replica, &self.registrations, &self.swim)
        {
            if is_too_far_behind {
                probe!(cx, "a member was too far behind for deltas");
            }
            cx.send(to, Message::Delta(delta));
        }
        cx.set_timer(Timer::Sync, Duration::from_millis(self.settings.sync_ms));
    }

    fn on_delta(&mut self, delta: Delta, cx: &mut Context<'_, Self>) {
        let Delta { from, after, through, updates } = delta;
        self.sync.set_replica(from);
        if self.registrations.merge(&updates) {
            self.sync.record(updates);
        }
        bug!(YieldsOnMerge => for key in self.processes.keys().cloned().collect::<Vec<_>>() {
            let rival = self.registrations.of(&key).find(|dot| dot.replica.node != cx.id());
            if let Some(rival) = rival.filter(|_| self.settings.keys == Keys::Unique) {
                self.end_process(&key, Some(rival.replica.node), cx);
            }
        });
        let ack = Ack { from: self.replica, of: from, after, through };
        cx.send(from.node, Message::Ack(ack));
    }
}

impl Contains<swim::Member> for Member {
    const PROBES_FROM: usize = PROBES.len();

    fn message(message: swim::Message) -> Message {
        Message::Swim(message)
    }

    fn timer(timer: swim::Timer) -> Timer {
        Timer::Swim(timer)
    }

    fn record(record: swim::NoRecord) -> swim::NoRecord {
        record
    }
}

impl Node for Member {
    type Message = Message;
    type Timer = Timer;
    type Record = swim::NoRecord;
    type Op = Op;
    type Ret = Ret;
    type Config = Config;
    const PROBES: &'static [&'static str] = &ALL_PROBES;
    const ROLES: &'static [&'static str] = <swim::Member as Node>::ROLES;

    fn start(config: &Config, _: Journal<swim::NoRecord>, cx: &mut Context<'_, Self>) -> Member {
        let mut swim_effects = PartEffects::new();
        let start =
            |cx: &mut Context<'_, _>| swim::Member::start(&config.swim, Journal::empty(), cx);
        let swim = cx.part(&mut swim_effects, start);
        cx.set_timer(Timer::Sync, Duration::from_millis(config.settings.sync_ms));
        Member {
            settings: config.settings,
            swim,
            swim_effects,
            replica: Member::new_replica(cx),
            registrations: Registrations::default(),
            sync: Sync::new(),
            processes: SortedMap::new(),
            reconciled: (0, 0),
        }
    }

    fn on_message(&mut self, from: NodeId, message: Message, cx: &mut Context<'_, Self>) {
        match message {
            Message::Swim(message) => {
                let Member { swim, swim_effects, .. } = self;
                cx.part(swim_effects, |cx| swim.on_message(from, message, cx));
            }
            // This member ignores messages of a sender that is not in its list of members. The
            // sender gets no answer, so it repeats its updates until this member lists it again.
            _ if self.swim.is_away() || !self.swim.lists(from) => {}
            Message::Delta(delta) => self.on_delta(delta, cx),
            Message::Ack(ack) => self.sync.on_ack(self.replica, ack),
        }
        self.reconcile(cx);
    }

    fn on_timer(&mut self, timer: Timer, cx: &mut Context<'_, Self>) {
        match timer {
            Timer::Swim(timer) => {
                let Member { swim, swim_effects, .. } = self;
                cx.part(swim_effects, |cx| swim.on_timer(timer, cx));
            }
            Timer::Sync => self.send_updates(cx),
            Timer::Exit(id) => self.exit(id, cx),
        }
        self.reconcile(cx);
    }

    fn on_invoke(&mut self, id: OpId, op: Op, cx: &mut Context<'_, Self>) {
        match op {
            _ if self.swim.is_away() => cx.complete(id, Outcome::Fail("the member has left")),
            Op::Names(names::Op::Register { name, lasting_ms }) => {
                self.register(id, name, lasting_ms, cx);
            }
            Op::Names(names::Op::LookUp { name }) => {
                let at = self.holders(&Key::Name(name));
                cx.complete(id, Outcome::Ok(Ret::Names(names::Ret::Found { at })));
            }
            Op::StartChild { child } => {
                let key = Key::Wanted(child);
                if self.registrations.of(&key).next().is_none() {
                    let (_, delta) = self.registrations.add(self.replica, key);
                    self.update(delta);
                }
                cx.complete(id, Outcome::Ok(Ret::Done {}));
            }
            Op::StopChild { child } => {
                let wanted = self.registrations.of(&Key::Wanted(child));
                let delta = self.registrations.remove(self.replica, wanted);
                self.update(delta);
                cx.complete(id, Outcome::Ok(Ret::Done {}));
            }
            Op::Leave { lasting_ms } => self.leave(id, lasting_ms, cx),
        }
        self.reconcile(cx);
    }

    fn role(&self) -> &'static str {
        self.swim.role()
    }

    /// Counts 32 bytes for each registration, and 32 for the rest of a message.
    fn size_bytes(message: &Message) -> usize {
        match message {
            Message::Swim(message) => swim::Member::size_bytes(message),
            Message::Delta(delta) => 32 * (1 + delta.updates.len()),
            Message::Ack(_) => 32,
        }
    }
}
