//! Shares the debug registers of a host among the instructions that it executes.
//!
//! A register only gets a new instruction at the start of an instant. So it sees all visits of that
//! instant, and a replay can count them in the same way.

use super::stalls::Places;
use crate::machine::code::points::PointKind;
use crate::machine::trace::breakpoints::SLOTS;
use splitbrain::engine::parts::keyed;
use splitbrain::system::Site;
use std::collections::BTreeMap;

/// A hit costs about as much as a call. There is at most one for this many calls.
const CALLS_PER_HIT: i64 = 4;
const SAVED_CALLS_MAX: i64 = 2_000;

/// A watch ends after this many calls, or after 4 to 128 hits.
const WATCH_CALLS: u32 = 200;

/// The first test of an instruction in generated code lasts this many calls. Each further one lasts
/// twice as long, up to 32 times this number.
const TEST_CALLS: u32 = 16;

/// The registers that test instructions, if there are any.
const TESTING_SLOTS: usize = 2;

#[derive(Clone, Default)]
struct Record {
    /// The watches that had a hit, and those that had none.
    successes: u32,
    misses: u32,
    /// The different callers that have reached it.
    callers: u32,
}

#[derive(Clone)]
struct Watch {
    place: Site,
    calls_left: u32,
    hits_left: u32,
    has_hit: bool,
    /// Whether it only finds out if the instruction is in use.
    is_test: bool,
}

#[derive(Clone)]
pub(super) struct Watches {
    pub(super) kind: PointKind,
    pub(super) key: u64,
    /// All known instructions. Their sites have no callers.
    records: BTreeMap<Site, Record>,
    /// The instructions in use that have no watch, and those in generated code that may be in use.
    /// The least key comes next.
    busy: BTreeMap<(u32, u64), Site>,
    untested: BTreeMap<(u32, u64), Site>,
    /// The instructions in files that need a new trap, which tells when they are in use again.
    pub(super) resting: Vec<Site>,
    slots: [Option<Watch>; SLOTS],
    pub(super) places: Places,
    saved_calls: i64,
    draws: u64,
}

impl Watches {
    pub(super) fn new(kind: PointKind, key: u64) -> Watches {
        Watches {
            kind,
            key,
            records: BTreeMap::new(),
            busy: BTreeMap::new(),
            untested: BTreeMap::new(),
            resting: Vec::new(),
            slots: Default::default(),
            places: Places::default(),
            saved_calls: 0,
            draws: 0,
        }
    }

    fn draw(&mut self) -> u64 {
        self.draws += 1;
        keyed(self.key, [self.draws, 0, u64::MAX])
    }

    /// Queues an instruction that is in use. One with many callers gets more turns.
    fn queue(&mut self, place: Site) {
        let record = &self.records[&place];
        let turn = 16 * (record.successes + record.misses) / record.callers.max(1).isqrt();
        let order = (turn, self.draw());
        self.busy.insert(order, place);
    }

    /// A thread has reached the trap on this instruction. Many run only once, so the first time does
    /// not count.
    pub(super) fn on_trap(&mut self, place: Site) {
        if self.records.contains_key(&place) {
            let mut known =
                self.slots.iter().flatten().map(|it| &it.place).chain(self.busy.values());
            if !known.any(|other| *other == place) {
                self.queue(place);
            }
        } else {
            self.records.insert(place.clone(), Record::default());
            self.resting.push(place);
        }
    }

    /// Adds an instruction in generated code.
    pub(super) fn suggest(&mut self, place: Site) {
        if !self.records.contains_key(&place) {
            self.records.insert(place.clone(), Record::default());
            let order = (0, self.draw());
            self.untested.insert(order, place);
        }
    }

    fn retire(&mut self, Watch { place, has_hit, .. }: Watch) {
        let record = self.records.entry(place.clone()).or_default();
        *(if has_hit { &mut record.successes } else { &mut record.misses }) += 1;
        // An instruction that was in use has a good chance to be so again.
        let doubt = record.misses.saturating_sub(record.successes);
        if has_hit {
            self.queue(place);
        } else if place.binary.is_some() {
            self.resting.push(place);
        } else {
            let order = (doubt, self.draw());
            self.untested.insert(order, place);
        }
    }

    fn next_watch(&mut self, slot: usize) -> Option<Watch> {
        let is_test = !self.untested.is_empty() && (slot < TESTING_SLOTS || self.busy.is_empty());
        let ((doubt, draw), place) =
            if is_test { &mut self.untested } else { &mut self.busy }.pop_first()?;
        let (calls_left, hits_left) =
            if is_test { (TEST_CALLS << doubt.min(5), 1) } else { (WATCH_CALLS, 4 << (draw % 6)) };
        Some(Watch { place, calls_left, hits_left, has_hit: false, is_test })
    }

    /// Without `may_stall`, only the tests go on.
    pub(super) fn begin_instant(&mut self, may_stall: bool) {
        for slot in 0..SLOTS {
            let is_over = |watch: &mut Watch| watch.calls_left == 0 || watch.hits_left == 0;
            if let Some(watch) = self.slots[slot].take_if(is_over) {
                self.retire(watch);
            }
            if self.slots[slot].is_none() {
                self.slots[slot] = self.next_watch(slot);
            }
            let is_armed = |watch: &&Watch| watch.is_test || may_stall && self.saved_calls > 0;
            let place = self.slots[slot].as_ref().filter(is_armed).map(|watch| &watch.place);
            if place != self.places[slot].as_ref() {
                self.places[slot] = place.cloned();
            }
        }
    }

    pub(super) fn count_call(&mut self) {
        self.saved_calls = (self.saved_calls + 1).min(SAVED_CALLS_MAX);
        for (watch, place) in self.slots.iter_mut().zip(&self.places) {
            if let (Some(watch), Some(_)) = (watch, place) {
                watch.calls_left = watch.calls_left.saturating_sub(1);
            }
        }
    }

    /// A stall ends its watch.
    pub(super) fn on_hit(&mut self, site: &Site, has_new_callers: bool, stalls: bool) {
        self.saved_calls -= CALLS_PER_HIT;
        for (watch, armed) in self.slots.iter_mut().zip(&mut self.places) {
            if let Some(watch) = watch
                && (watch.place.address, &watch.place.binary) == (site.address, &site.binary)
            {
                watch.has_hit = true;
                watch.hits_left = if stalls { 0 } else { watch.hits_left.saturating_sub(1) };
                armed.take_if(|_| watch.hits_left == 0);
                if let Some(record) = self.records.get_mut(&watch.place) {
                    record.callers += u32::from(has_new_callers);
                }
            }
        }
    }
}
