//! Draws stalls from the seed.

use super::watches::Watches;
use crate::machine::code::points::PointKind;
use splitbrain::engine::parts::keyed;
use splitbrain::system::{Site, Step};
use splitbrain::{NodeId, Purpose, Seed, Time};
use std::collections::BTreeMap;
use std::time::Duration;
use xxhash_rust::xxh3::xxh3_64;

/// Where the threads of a run stall. A run has one method, because methods dilute each other.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Method {
    Calls,
    Instructions(PointKind),
}

const ATOMICS: Option<Method> = Some(Method::Instructions(PointKind::Atomic));
const CALLS: Option<Method> = Some(Method::Calls);
const STORES: Option<Method> = Some(Method::Instructions(PointKind::Store));
const METHODS: [Option<Method>; 10] =
    [None, None, CALLS, CALLS, CALLS, ATOMICS, ATOMICS, ATOMICS, ATOMICS, STORES];

/// A stall must outlast the spread of the latency, or no second request arrives. Python switches
/// threads after 5 ms, and Go after 10 to 20 ms. The last two cross the timers of programs.
const LONGEST_MS: [u64; 8] = [8, 24, 24, 48, 48, 48, 160, u64::MAX];

/// The shortest stall of a run is its longest one divided by 2 to this power.
const OCTAVES: u32 = 3;

/// The most stalls in a run.
const COUNTS: [u32; 3] = [100, 300, 1_000];

/// The stalls of a host last at most this part of the run. More would starve the workload.
const SHARE_DIVISOR: u32 = 4;

/// A host can save up for this many stalls.
const SAVED_MAX: i64 = 8;

/// The nth visit of a site stalls with the chance RARITY / (n + 2 RARITY). So rare sites come first,
/// and the stalls of a site grow only with the logarithm of its visits.
const RARITY: u64 = 8;

/// What a seed decides for all hosts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Choices {
    pub(super) method: Option<Method>,
    longest: Duration,
    count: u32,
}

impl Choices {
    pub(super) fn draw(seed: Seed) -> Choices {
        let mut rng = seed.stream(Purpose::User(60));
        Choices {
            method: METHODS[rng.index(METHODS.len())],
            longest: Duration::from_millis(LONGEST_MS[rng.index(LONGEST_MS.len())]),
            count: COUNTS[rng.index(COUNTS.len())],
        }
    }
}

/// The stalls of one host. Each costs some time, and the host earns time as the run goes on.
#[derive(Clone)]
pub(super) struct Drawn {
    key: u64,
    longest: Duration,
    price_min: Duration,
    credit_ns: i64,
    credited_until: Time,
    /// Whether it has had credit since the start of the instant. Only then are all visits counted.
    is_solvent: bool,
    visits: BTreeMap<Site, u32>,
    /// `None` if threads stall at calls.
    pub(super) watches: Option<Watches>,
}

impl Drawn {
    /// `span` is the duration of the run times the number of hosts that stall.
    pub(super) fn new(
        (seed, host): (Seed, NodeId),
        choices: Choices,
        (limit, span): (Duration, Duration),
        now: Time,
    ) -> Option<Drawn> {
        let key = keyed(seed.key(Purpose::User(61)), [host.index() as u64, 0, 0]);
        let watches = match choices.method? {
            Method::Calls => None,
            Method::Instructions(kind) => Some(Watches::new(kind, key)),
        };
        Some(Drawn {
            key,
            longest: choices.longest.min(limit),
            price_min: span / choices.count,
            credit_ns: 0,
            credited_until: now,
            is_solvent: false,
            visits: BTreeMap::new(),
            watches,
        })
    }

    fn price_ns(&self, lasting: Duration) -> i64 {
        (lasting * SHARE_DIVISOR).max(self.price_min).as_nanos().max(1) as i64
    }

    fn credit_max_ns(&self) -> i64 {
        self.price_ns(self.longest / 2).saturating_mul(SAVED_MAX)
    }

    pub(super) fn begin_instant(&mut self, now: Time) {
        let earned = now.since(std::mem::replace(&mut self.credited_until, now));
        self.credit_ns = (self.credit_ns + earned.as_nanos() as i64).min(self.credit_max_ns());
        self.is_solvent = self.credit_ns > 0;
        self.watches.iter_mut().for_each(|watches| watches.begin_instant(self.is_solvent));
    }

    /// Counts a call. Returns whether it is a site.
    pub(super) fn on_call(&mut self) -> bool {
        self.watches.iter_mut().for_each(Watches::count_call);
        self.awaits_calls()
    }

    pub(super) fn awaits_calls(&self) -> bool {
        self.watches.is_none() && self.is_solvent
    }

    pub(super) fn visit(&mut self, site: &Site) -> Option<Duration> {
        let visits = self.visits.entry(site.clone()).and_modify(|count| *count += 1).or_insert(1);
        let (visits, step) = (u64::from(*visits), matches!(site.before, Step::Return(_)));
        let binary = xxh3_64(site.binary.as_deref().unwrap_or_default().as_bytes());
        let identity = [binary ^ site.address, u64::from(site.callers) << 1 | u64::from(step)];
        let draw =
            |purpose: u64| keyed(self.key, [identity[0], identity[1], visits << 2 | purpose]);
        // Without this draw, the first call of each request would use up the credit. Watches take
        // turns, so they do not need it.
        let is_affordable = self.watches.is_some()
            || ((draw(0) % self.credit_max_ns() as u64) as i64) < self.credit_ns;
        let stalls = self.is_solvent && is_affordable && draw(1) % (visits + 2 * RARITY) < RARITY;
        let lasting = stalls.then(|| self.length(draw(2)));
        if let Some(lasting) = lasting {
            self.credit_ns -= self.price_ns(lasting);
            self.is_solvent = self.credit_ns > 0;
        }
        self.watches.iter_mut().for_each(|it| it.on_hit(site, visits == 1, stalls));
        lasting
    }

    /// Each octave is equally likely. Lengths have two digits, because people read them.
    fn length(&self, draw: u64) -> Duration {
        let most_us = self.longest.as_micros() as u64 >> (draw as u32 % OCTAVES);
        let us = (most_us - (draw >> 32) % (most_us / 2 + 1)).max(1);
        Duration::from_micros(us - us % 10_u64.pow(us.ilog10().saturating_sub(1)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    const RUN: Duration = Duration::from_secs(20);
    const LIMIT: Duration = Duration::from_millis(500);

    /// Visits site 0 twenty times in each millisecond, and then site 1 once in each second.
    fn stalls(seed: u64) -> Vec<(u64, Duration)> {
        let choices = Choices { method: CALLS, ..Choices::draw(Seed(seed)) };
        let mut drawn =
            Drawn::new((Seed(seed), NodeId::from_index(0)), choices, (LIMIT, RUN), Time::ZERO)
                .unwrap();
        let mut all = Vec::new();
        for ms in (0..RUN.as_millis() as u64).step_by(20) {
            drawn.begin_instant(Time::from_millis(ms));
            for address in std::iter::repeat_n(0, 20).chain((ms % 1000 == 0).then_some(1)) {
                let site =
                    Site { binary: None, address, callers: 0, before: Step::Call("write".into()) };
                all.extend(
                    drawn.on_call().then(|| drawn.visit(&site)).flatten().map(|it| (address, it)),
                );
            }
        }
        all
    }

    #[test]
    fn stalls_prefer_rare_sites_and_leave_most_of_the_time() {
        let mut counts = [0, 0];
        for all in (0..20).map(stalls) {
            let total: Duration = all.iter().map(|(_, lasting)| *lasting).sum();
            assert!(total <= RUN / SHARE_DIVISOR + LIMIT, "{total:?}");
            assert!(all.iter().all(|(_, lasting)| !lasting.is_zero() && *lasting <= LIMIT));
            for (address, _) in all {
                counts[address as usize] += 1;
            }
        }
        // Site 0 has a thousand times the visits.
        assert!(counts[0] < 50 * counts[1], "{counts:?}");
    }

    #[test]
    fn seeds_draw_each_method_with_each_length() {
        let pair = |seed| Choices { count: 0, ..Choices::draw(Seed(seed)) };
        let all: BTreeSet<String> = (0..999).map(|seed| format!("{:?}", pair(seed))).collect();
        assert_eq!(all.len(), 4 * 5);
    }
}
