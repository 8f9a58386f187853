//! Strikes: faults that are bound to a probe automatically.
//!
//! A strike takes its faults from one source of the scenario. It changes their times and victims,
//! and may shorten them. It never adds a new kind of fault to the scenario.

use super::source::{Source, log_uniform};
use crate::scenario::{FaultKind, FaultSpec, OneOrMany, Victims};
use crate::span::Span;
use splitbrain_core::{NodeId, Purpose, Ratio, Rng, Seed, Time};
use std::sync::Arc;
use std::time::Duration;

const MILLISECOND: Duration = Duration::from_millis(1);

/// Binds the faults of a source to a probe.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Strike {
    /// The text of the probe.
    pub probe: Arc<str>,
    /// Selects the source among those that strikes can use, modulo their number.
    pub source: u64,
    /// Decides all other choices: the occurrences of the probe, the delay and the victims.
    pub seed: Seed,
}

/// Returns the sources that strikes can use. A source with fixed times often stands for a single
/// event, so strikes use such sources only if there are no others.
pub(crate) fn usable_sources(specs: &[FaultSpec]) -> Vec<&FaultSpec> {
    // A source without a kind has only faults of services, which strikes do not use.
    let is_usable = |spec: &&FaultSpec| {
        !spec.fault.as_slice().is_empty()
            && !adds_up(spec)
            && !spec.chance.is_some_and(Ratio::is_never)
    };
    let mut usable: Vec<&FaultSpec> = specs.iter().filter(is_usable).collect();
    if usable.iter().any(|spec| spec.every.is_some()) {
        usable.retain(|spec| spec.every.is_some());
    }
    usable
}

/// Whether more faults of this source could exceed an assumption of the protocol. The errors of
/// clocks and the delays of processes add up, and leases tolerate only a limited sum.
fn adds_up(spec: &FaultSpec) -> bool {
    let is_gradual = |kind: &FaultKind| matches!(kind, FaultKind::Drift | FaultKind::Slow);
    // Two faults start at least half of `every` apart. If the scenario lets five of its own jumps
    // overlap, it assumes no useful limit for wall clocks.
    let piles_up =
        |every: &OneOrMany<Span>| *every.range().start() * 2 < *spec.lasting.range().end();
    spec.fault.as_slice().iter().any(is_gradual)
        || jumps(spec) && !spec.every.as_ref().is_some_and(piles_up)
}

fn jumps(spec: &FaultSpec) -> bool {
    spec.fault.as_slice().iter().any(|kind| matches!(kind, FaultKind::Jump | FaultKind::Strobe))
}

/// The nodes that the faults of a source can hit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Scope {
    AnyServer,
    AnyClient,
    /// The scenario names the victims, or spares the leader. A strike keeps these victims.
    Restricted,
}

impl Scope {
    fn of(spec: &FaultSpec) -> Scope {
        use Victims::{Ahead, Client, Follower, Node, Role};
        match &spec.victims {
            _ if spec.cuts.is_some() || spec.between.is_some() => Scope::Restricted,
            Some(Node(_) | Role(_) | Follower | Ahead) => Scope::Restricted,
            Some(Client) => Scope::AnyClient,
            _ => Scope::AnyServer,
        }
    }
}

/// A strike in a run.
#[derive(Clone, Debug)]
pub(super) struct ArmedStrike {
    pub(super) probe: Arc<str>,
    spec: FaultSpec,
    rng: Rng,
    /// Whether the faults hit the node that has reached the probe, if the scope allows it.
    targets_probe_node: bool,
    /// The time between the probe and the fault.
    delay: Duration,
    /// The minimum time between two faults. The cluster must make progress between them.
    gap: Duration,
    /// The number of occurrences of the probe that pass before the first fault.
    occurrences_skipped: u64,
    /// The number of faults that may still start. With this limit, a frequent probe gets no more
    /// faults than a rare one.
    pub(super) faults_left: u64,
    /// The strike ignores the probe before this time.
    ready_at: Time,
    until: Time,
}

impl ArmedStrike {
    /// Draws the choices of a strike. All times scale with the safety phase, which ends at `until`.
    /// Returns `None` if there is no source.
    pub(super) fn new(strike: &Strike, sources: &[&FaultSpec], until: Time) -> Option<ArmedStrike> {
        let source = strike.source.checked_rem(sources.len() as u64)?;
        let mut spec = sources[source as usize].clone();
        let mut rng = strike.seed.stream(Purpose::Nemesis(0));
        let phase = until.since(Time::ZERO);
        if rng.below(2) == 0 {
            let longest = *spec.lasting.range().end();
            let lasting = log_uniform(&mut rng, longest.min(4 * MILLISECOND), longest);
            spec.lasting = OneOrMany::One(Span(lasting));
        }
        let victims = rng.below(10);
        if victims >= 7 && Scope::of(&spec) == Scope::AnyServer {
            spec.victims = Some(Victims::Leader);
        } else if spec.victims == Some(Victims::Rolling) {
            // Each fault of a strike has its own source, which would always start at n1.
            spec.victims = Some(Victims::One);
        }
        let is_delayed = rng.below(10) < 4;
        let delay = log_uniform(&mut rng, phase / 20_000, phase / 100);
        let skips = rng.below(10) < 3;
        Some(ArmedStrike {
            probe: strike.probe.clone(),
            targets_probe_node: victims < 4,
            delay: if is_delayed { delay } else { Duration::ZERO },
            gap: log_uniform(&mut rng, phase / 400, phase / 10),
            occurrences_skipped: if skips { 1 << rng.below(4) } else { 0 },
            faults_left: (4 << rng.below(4)).min(if jumps(&spec) { 1 } else { u64::MAX }),
            ready_at: Time::ZERO + spec.from.unwrap_or_default().0,
            until: spec.until.map_or(until, |end| until.min(Time::ZERO + end.0)),
            spec,
            rng,
        })
    }

    /// Handles an occurrence of the probe. Returns a source with a single fault, if one is due.
    pub(super) fn on_probe(&mut self, node: NodeId, is_server: bool, now: Time) -> Option<Source> {
        if now < self.ready_at || self.faults_left == 0 {
            return None;
        }
        if self.occurrences_skipped > 0 {
            self.occurrences_skipped -= 1;
            return None;
        }
        self.faults_left -= 1;
        self.ready_at = now + self.gap;
        let scope = if is_server { Scope::AnyServer } else { Scope::AnyClient };
        let hits_node = self.targets_probe_node && Scope::of(&self.spec) == scope;
        let spec = FaultSpec {
            at: Some(OneOrMany::One(Span(next_microsecond(now + self.delay).since(Time::ZERO)))),
            victims: if hits_node { Some(Victims::Node(node)) } else { self.spec.victims.clone() },
            every: None,
            from: None,
            until: None,
            when: None,
            chance: None,
            ..self.spec.clone()
        };
        Some(Source::new(Seed(self.rng.next_u64()), 0, &spec, Time::ZERO, self.until))
    }
}

/// A fault cannot start at the instant of its probe, because a replay starts a fault only after all
/// events of the same time.
pub(super) fn next_microsecond(now: Time) -> Time {
    Time::from_nanos((now.as_nanos() / 1000 + 1) * 1000)
}
