//! Follows one run through the [`Store`], and decides when it needs real hosts and new snapshots.

use super::call::{Answer, Call, Query};
use super::store::{Step, StepId, Store};
use crate::snapshots::Keep;
use crate::system::Runner;
use splitbrain_core::Time;
use std::rc::Rc;

/// Two snapshots on the way of a run are at least this many times their cost apart. So they make a run
/// a tenth slower at most.
const SPACING_IN_COSTS: u64 = 10;

/// A snapshot costs at least as much as this many events.
const COST_EVENTS_MIN: u64 = 500;

pub(crate) type Create<'a> = &'a dyn Fn() -> Result<Box<dyn Runner>, String>;

pub(super) struct Cursor<'a> {
    store: &'a mut Store,
    keep: Keep,
    create: Create<'a>,
    /// The last step of the run. `None` once the store has stopped following it.
    last: Option<StepId>,
    pub(super) now: Time,
    /// `None` while earlier runs have made the same calls.
    hosts: Option<Box<dyn Runner>>,
    /// The events of the hosts at their last snapshot.
    saved_events: u64,
    /// Whether the run may differ from one without snapshots. It has no hosts then.
    pub(super) is_broken: bool,
}

impl<'a> Cursor<'a> {
    pub(super) fn new(store: &'a mut Store, keep: Keep, key: String, create: Create<'a>) -> Self {
        store.begin_run();
        let (call, now) = (Call::Create(key), Time::ZERO);
        let first = store.find(None, &call).unwrap_or_else(|| {
            store.add(
                None,
                Step { call, answer: Rc::new(()), now, digest: None, queries: Vec::new() },
            )
        });
        let last = Some(first);
        Cursor { store, keep, create, last, now, hosts: None, saved_events: 0, is_broken: false }
    }

    /// `None` if the run is broken.
    pub(super) fn call(&mut self, call: Call) -> Option<Answer> {
        let known = self.last.and_then(|last| self.store.find(Some(last), &call));
        if let Some(known) = known.filter(|_| self.hosts.is_none()) {
            let step = self.store.step(known);
            (self.last, self.now) = (Some(known), step.now);
            return Some(Rc::clone(&step.answer));
        }
        let hosts = self.hosts()?;
        let answer = call.apply(hosts);
        let (now, digest) = (hosts.now(), digest_after(&call, hosts));
        if !hosts.is_reliable() {
            return self.give_up();
        }
        self.now = now;
        self.last = known.or_else(|| {
            let before = self.last.filter(|_| !self.store.is_full())?;
            let step = Step { call, answer: Rc::clone(&answer), now, digest, queries: Vec::new() };
            Some(self.store.add(Some(before), step))
        });
        Some(answer)
    }

    pub(super) fn query(&mut self, query: Query) -> Option<Answer> {
        let known = self.last.map(|last| &self.store.step(last).queries).into_iter().flatten();
        if let Some((_, answer)) = { known }.find(|(other, _)| *other == query) {
            return Some(Rc::clone(answer));
        }
        let answer = query.apply(self.hosts()?);
        if let Some(last) = self.last {
            self.store.step(last).queries.push((query, Rc::clone(&answer)));
        }
        Some(answer)
    }

    /// Returns the hosts for calls that the store does not know. It stops following the run.
    pub(super) fn leave(&mut self) -> Option<&mut dyn Runner> {
        self.hosts()?;
        self.last = None;
        self.hosts()
    }

    /// Call this where other runs will go another way.
    pub(super) fn expect_fork(&mut self) {
        if self.hosts.is_some() {
            self.save(1);
        }
    }

    /// Call this before the seed changes.
    pub(super) fn before_reseed(&mut self) {
        self.expect_fork();
        if self.keep == Keep::Starts {
            // The first seed continues in a copy, too. Its second run then checks the snapshot.
            if self.last.is_some_and(|last| self.store.snapshot(last).is_some()) {
                self.hosts = None;
            }
            self.leave();
        }
    }

    fn give_up<T>(&mut self) -> Option<T> {
        (self.is_broken, self.hosts, self.last) = (true, None, None);
        // The next run would probably break, too, and then cost twice.
        self.store.turn_off();
        None
    }

    fn hosts(&mut self) -> Option<&mut dyn Runner> {
        if self.hosts.is_none() && self.catch_up().is_none() {
            return self.give_up();
        }
        Some(&mut **self.hosts.as_mut()?)
    }

    /// Restores the last snapshot of the run, and repeats the calls since then. Only here is it known
    /// that two runs go the same way, so the run leaves snapshots for a third one.
    fn catch_up(&mut self) -> Option<()> {
        let way = self.store.way_to(self.last?);
        let restored = way.iter().enumerate().rev().find_map(|(position, &id)| {
            let hosts = self.store.snapshot(id)?.restore();
            hosts
                .or_else(|| {
                    self.store.discard(id);
                    None
                })
                .zip(Some(position))
        });
        let (hosts, position) = restored.or_else(|| (self.create)().ok().zip(Some(0)))?;
        self.saved_events = hosts.stats().events;
        self.hosts = Some(hosts);
        for &id in &way[position + 1..] {
            let (step, hosts) = (self.store.step(id), &mut **self.hosts.as_mut()?);
            step.call.apply(hosts);
            // The harness has already seen the earlier answers.
            if (hosts.now(), digest_after(&step.call, hosts)) != (step.now, step.digest) {
                return None;
            }
            self.last = Some(id);
            if step.digest.is_some() && self.keep == Keep::Moments {
                self.save(SPACING_IN_COSTS);
            }
        }
        self.save(2);
        self.hosts.as_ref()?.is_reliable().then_some(())
    }

    /// Takes a snapshot if it saves this many times its cost.
    fn save(&mut self, gain_in_costs: u64) {
        let Some((hosts, last)) = self.hosts.as_mut().zip(self.last) else { return };
        let (events, cost_events) =
            (hosts.stats().events, self.store.cost_events.max(COST_EVENTS_MIN));
        if events - self.saved_events < gain_in_costs * cost_events
            || self.store.snapshot(last).is_some()
        {
            return;
        }
        // A failed attempt has its cost, too.
        self.saved_events = events;
        if let Some(snapshot) = hosts.snapshot(self.store.bytes_max) {
            self.store.keep(last, snapshot);
        }
    }
}

fn digest_after(call: &Call, hosts: &dyn Runner) -> Option<u64> {
    matches!(call, Call::RunUntil(_)).then(|| hosts.digest())
}
