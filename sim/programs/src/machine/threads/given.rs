//! The stalls of a replay.

use super::stalls::Places;
use splitbrain::Time;
use splitbrain::system::{Site, Step, TimedStall};
use std::collections::VecDeque;
use std::time::Duration;

/// A stall is given up after this many hits of its instruction. It must exceed the hits of any
/// drawn watch, and it bounds the cost of a stall whose callers never come.
const HITS_MAX: u32 = 5_000;

#[derive(Clone)]
struct Waiting {
    site: Site,
    lasting: Duration,
    visits_left: u32,
    hits_left: u32,
}

impl Waiting {
    fn is_at(&self, place: &Site) -> bool {
        (self.site.address, &self.site.binary) == (place.address, &place.binary)
    }
}

#[derive(Clone, Default)]
pub(super) struct Given {
    /// In the order of their times.
    future: VecDeque<TimedStall>,
    /// Those whose time has come, the oldest one first.
    waiting: Vec<Waiting>,
    pub(super) places: Places,
}

impl Given {
    pub(super) fn add(&mut self, stall: TimedStall) {
        let position = self.future.partition_point(|it| it.at <= stall.at);
        self.future.insert(position, stall);
    }

    /// The newest stalls get the registers. A run has at most as many in one instant.
    pub(super) fn begin_instant(&mut self, now: Time, new_address: impl Fn(&Site) -> Option<u64>) {
        while let Some(TimedStall { lasting, stall, .. }) =
            self.future.pop_front_if(|it| it.at <= now)
        {
            let address = new_address(&stall.site).unwrap_or(stall.site.address);
            let (site, visits_left) = (Site { address, ..stall.site }, stall.visit.max(1));
            self.waiting.push(Waiting { site, lasting, visits_left, hits_left: HITS_MAX });
        }
        self.places = Places::default();
        for waiting in self.waiting.iter().rev() {
            if matches!(waiting.site.before, Step::Atomic | Step::Store)
                && !self.places.iter().flatten().any(|place| waiting.is_at(place))
                && let Some(free) = self.places.iter_mut().find(|place| place.is_none())
            {
                *free = Some(Site { callers: 0, ..waiting.site.clone() });
            }
        }
    }

    pub(super) fn awaits_calls(&self) -> bool {
        self.waiting.iter().any(|it| matches!(it.site.before, Step::Call(_) | Step::Return(_)))
    }

    pub(super) fn awaits_call(&self, name: &str) -> bool {
        let awaits = |it: &Waiting| matches!(&it.site.before, Step::Call(own) | Step::Return(own) if own == name);
        self.waiting.iter().any(awaits)
    }

    pub(super) fn visit(&mut self, site: &Site) -> Option<Duration> {
        let is_hit = matches!(site.before, Step::Atomic | Step::Store);
        for waiting in &mut self.waiting {
            waiting.visits_left =
                waiting.visits_left.saturating_sub((waiting.site == *site).into());
            waiting.hits_left -= u32::from(is_hit && waiting.is_at(site));
        }
        let due = self.waiting.iter().position(|it| it.visits_left == 0 && it.site == *site);
        let lasting = due.map(|position| self.waiting.remove(position).lasting);
        self.waiting.retain(|waiting| waiting.hits_left > 0);
        for place in &mut self.places {
            place.take_if(|place| !self.waiting.iter().any(|waiting| waiting.is_at(place)));
        }
        lasting
    }
}
