//! One fault source of a scenario: it determines the times, kinds and victims of its faults.

use super::victims::Choice;
use super::{PlannedFault, Targets, start_time};
use crate::coverage::SourceCoverage;
use crate::fault::{AnyFault, Fault, Injection, ServiceFault, Timed, to_map};
use crate::network::{InFlight, LinkSet, Shape};
use crate::scenario::{
    AnyKind, FaultKind, FaultSpec, OneOrMany, ServiceFaultKind, ServiceKeys, UnsyncedKind,
};
use crate::span::Span;
use crate::world::{CrashPoint, FIRST_CHOICE_IN_FILES, Unsynced};
use splitbrain_core::{NodeId, Purpose, Rng, Seed, Time, nanos};
use std::collections::BTreeSet;
use std::time::Duration;

/// The maximum number of unsynced records that a crash can keep.
const KEPT_MAX: u64 = 8;

/// Draws the number of a crash or a corruption on a disk with files.
fn choice_in_files(rng: &mut Rng) -> u32 {
    rng.between(FIRST_CHOICE_IN_FILES.into()..=u32::MAX.into()) as u32
}

#[derive(Clone, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "they change independently of each other")]
pub(super) struct Source {
    spec: FaultSpec,
    pub(super) keys: ServiceKeys,
    /// Each source has its own stream of random numbers, so its draws do not depend on other
    /// sources.
    rng: Rng,
    /// Chooses what crashes leave of files. So `unsynced` does not change their times and victims.
    pages_rng: Rng,
    /// Whether this source is active with this seed.
    is_active: bool,
    /// The mean time between faults with this seed, if they happen at random times.
    every: Option<Duration>,
    /// No fault of this source starts at this time or later.
    until: Time,
    /// The time at which the next fault is drawn.
    pub(super) next: Option<Time>,
    /// Whether the faults affect the node that has reached the probe, instead of the usual victims.
    pub(super) targets_probe_node: bool,
    /// The node that has reached the probe.
    probe_node: Option<NodeId>,
    /// Whether the next fault waits for a probe.
    pub(super) is_waiting: bool,
    /// Whether a node has reached the probe that the next fault was waiting for.
    is_triggered: bool,
    /// The number of start times that have passed. It selects the next time in the list `at`, and
    /// the next victim of `rolling`.
    starts_passed: usize,
    /// The positions of the probes of its condition that a node has reached.
    matched: BTreeSet<usize>,
}

impl Source {
    /// Creates a source whose faults start between these times.
    pub(super) fn new(
        seed: Seed,
        index: usize,
        spec: &FaultSpec,
        from: Time,
        until: Time,
    ) -> Source {
        let mut rng = seed.stream(Purpose::Nemesis(index as u32));
        let is_active = spec.chance.is_none_or(|chance| rng.chance(chance));
        let every = spec.every.as_ref().map(|every| {
            let range = every.range();
            if range.start() == range.end() {
                *range.start()
            } else {
                log_uniform(&mut rng, *range.start(), *range.end())
            }
        });
        let is_before = |at: &&Span| Time::ZERO + at.0 < from;
        let source_end = spec.until.map_or(until, |until| Time::ZERO + until.0);
        let mut source = Source {
            spec: spec.clone(),
            keys: ServiceKeys::NONE,
            rng,
            pages_rng: Seed(seed.key(Purpose::Nemesis(index as u32))).stream(Purpose::Disk),
            is_active,
            every,
            until: until.min(source_end),
            next: None,
            targets_probe_node: false,
            probe_node: None,
            is_waiting: false,
            is_triggered: false,
            starts_passed: spec.at.iter().flat_map(OneOrMany::as_slice).filter(is_before).count(),
            matched: BTreeSet::new(),
        };
        source.schedule(from.max(Time::ZERO + spec.from.unwrap_or_default().0));
        source
    }

    /// Whether the seed decides if the source is active or how often its faults happen.
    pub(super) fn has_choices(&self) -> bool {
        let every = self.spec.every.as_ref().map(OneOrMany::range);
        self.spec.chance.is_some() || every.is_some_and(|every| every.start() != every.end())
    }

    /// A description such as `crash leader every 1.2s`, or `None` if the source is not active.
    pub(super) fn describe(&self) -> Option<String> {
        if !self.is_active {
            return None;
        }
        let mut description = self.keys.describe(&self.spec);
        if let Some(every) = self.every {
            description = format!("{description} every {}", Span(whole_ms(every)));
        }
        if let Some(probes) = self.condition() {
            description = format!("{description} when {}", probes.join(" or "));
        }
        Some(description)
    }

    /// Determines when the next fault is drawn: at the next time in the list `at`, or a random time
    /// after `now`.
    fn schedule(&mut self, now: Time) {
        let next = match (&self.spec.at, self.every) {
            (Some(at), _) => {
                let mut all: Vec<Span> = at.as_slice().to_vec();
                all.sort_unstable();
                all.get(self.starts_passed).map(|at| Time::ZERO + at.0)
            }
            (None, Some(every)) => {
                let between = self.rng.duration(every / 2..=every * 3 / 2);
                Some(now + whole_ms(between))
            }
            (None, None) => None,
        };
        self.next = next.filter(|&next| self.is_active && next < self.until);
    }

    /// The probes that the faults of this source wait for.
    pub(super) fn condition(&self) -> Option<&[String]> {
        self.spec.when.as_ref().map(OneOrMany::as_slice)
    }

    /// Lets the fault that is due wait, if it has a condition that is not met yet.
    pub(super) fn starts_to_wait(&mut self) -> bool {
        self.is_waiting = self.spec.when.is_some() && !self.is_triggered;
        if self.is_waiting {
            self.next = None;
        }
        self.is_waiting
    }

    /// Schedules the waiting fault for the time `start`, if `is_reached` accepts one of its probes.
    /// Returns whether it did.
    pub(super) fn on_probe(
        &mut self,
        is_reached: &dyn Fn(&str) -> bool,
        node: NodeId,
        start: Time,
    ) -> bool {
        let mut is_triggered = false;
        for (position, probe) in self.spec.when.iter().flat_map(OneOrMany::as_slice).enumerate() {
            if is_reached(probe) {
                self.matched.insert(position);
                is_triggered = self.is_waiting;
            }
        }
        if is_triggered {
            self.next = Some(start).filter(|&start| start < self.until);
            (self.is_waiting, self.is_triggered) = (false, true);
            self.probe_node = Some(node);
        }
        is_triggered
    }

    pub(super) fn coverage(
        &self,
        faults: u64,
        reached: &[&str],
        is_complete: bool,
    ) -> SourceCoverage {
        let matches =
            self.condition().into_iter().flatten().enumerate().map(|(position, probe)| {
                let has_matched = self.matched.contains(&position) || reached.contains(&&**probe);
                (probe.clone(), u64::from(has_matched))
            });
        let chances = u64::from(self.is_active && is_complete);
        SourceCoverage { chances, faults, matches: to_map(matches) }
    }

    /// Draws the fault that is due now. A [swizzle](Source::swizzle) and a fault with the key
    /// `spread` consist of several faults, some of which start later.
    pub(super) fn draw(&mut self, now: Time, targets: Targets<'_>) -> Vec<PlannedFault> {
        let at = now.since(Time::ZERO);
        let kind = match &self.keys.all_kinds(&self.spec)[..] {
            [kind] => *kind,
            kinds => kinds[self.rng.index(kinds.len())],
        };
        let mut drawn = if kind == AnyKind::Node(FaultKind::Swizzle) {
            self.swizzle(at, targets)
        } else {
            let lasting = self.lasting();
            let lasting =
                if self.keys.is_instant(kind) { whole_ms(Duration::ZERO) } else { lasting };
            let (fault, victim) = match kind {
                AnyKind::Node(kind) => {
                    let (fault, victim) = self.fault(kind, targets);
                    (AnyFault::Node(fault), victim)
                }
                AnyKind::Service(kind) => {
                    (AnyFault::Service(self.service_fault(kind, targets)), None)
                }
            };
            let until_behind = self.spec.until_behind.zip(victim);
            match self.spec.spread {
                // A source with several kinds can also draw faults of links. A link has two ends,
                // so these faults cannot be split by node.
                Some(spread)
                    if kind.allowed_keys().contains(&"spread") && fault.nodes().len() > 1 =>
                {
                    self.spread(at, spread.0, &fault)
                }
                _ => vec![PlannedFault {
                    injection: Timed { at: Span(at), lasting: Span(lasting), fault },
                    until_behind: until_behind.map(|(distance, victim)| (victim, distance)),
                    source: None,
                }],
            }
        };
        self.starts_passed += 1;
        self.is_triggered = false;
        self.schedule(now);
        drawn.retain(|drawn| start_time(drawn) < self.until);
        drawn
    }

    fn lasting(&mut self) -> Duration {
        whole_ms(self.rng.duration(self.spec.lasting.range()))
    }

    /// Draws a fault of this kind. Also returns the victim if it is a partition with a victim,
    /// because `until_behind` compares the progress of this node with the others.
    fn fault(&mut self, kind: FaultKind, targets: Targets<'_>) -> (Fault, Option<NodeId>) {
        if kind == FaultKind::Partition {
            return self.partition(targets);
        }
        let nodes = self.victims(targets);
        let fault = match kind {
            FaultKind::Degrade => {
                Fault::Degrade { links: self.links(&nodes, targets), by: self.spec.degradation() }
            }
            // `draw` handles swizzles, and partitions are handled above.
            FaultKind::Clog | FaultKind::Swizzle | FaultKind::Partition => {
                Fault::Clog { links: self.links(&nodes, targets) }
            }
            FaultKind::Crash => Fault::Crash { nodes, unsynced: self.unsynced(targets) },
            FaultKind::CrashAt => Fault::CrashAt { nodes, point: self.point() },
            FaultKind::Wipe => Fault::Wipe { nodes },
            FaultKind::Pause => Fault::Pause { nodes },
            FaultKind::Slow => Fault::Slow { nodes, per_event: self.per_event() },
            FaultKind::Drift => {
                Fault::Drift { ppm: to_map(nodes.iter().map(|&node| (node, self.ppm()))) }
            }
            FaultKind::Jump => {
                Fault::Jump { by_ms: to_map(nodes.iter().map(|&node| (node, self.by_ms()))) }
            }
            FaultKind::Strobe => Fault::Strobe {
                nodes,
                by_ms: self.by_ms(),
                every: self.spec.period.unwrap_or(Span::from_secs(1)),
            },
            FaultKind::SlowSync => Fault::SlowSync {
                nodes,
                sync: self.spec.sync.unwrap_or_else(|| crate::WorldConfig::default().sync_latency),
            },
            FaultKind::FailSync => Fault::FailSync { nodes },
            FaultKind::FullDisk => Fault::FullDisk { nodes },
            FaultKind::Corrupt => self.corrupt(&nodes, targets),
        };
        (fault, None)
    }

    fn service_fault(&mut self, kind: ServiceFaultKind, targets: Targets<'_>) -> ServiceFault {
        let nodes = match kind {
            ServiceFaultKind::AddReplica => self.choice(targets).spares(targets, &mut self.rng),
            _ => self.victims(targets),
        };
        let ServiceKeys { command, undo, delay, .. } = self.keys.clone();
        match kind {
            ServiceFaultKind::Stop => ServiceFault::Stop { nodes },
            ServiceFaultKind::Reset => ServiceFault::Reset { links: self.links(&nodes, targets) },
            ServiceFaultKind::Upgrade => ServiceFault::Upgrade { nodes, command },
            ServiceFaultKind::AddReplica => ServiceFault::AddReplica { nodes },
            ServiceFaultKind::RemoveReplica => ServiceFault::RemoveReplica { nodes },
            ServiceFaultKind::Command => {
                ServiceFault::Command { nodes, command: command.unwrap_or_default(), undo }
            }
            ServiceFaultKind::SlowDns => {
                ServiceFault::SlowDns { nodes, delay: delay.unwrap_or_default() }
            }
            ServiceFaultKind::FailDns => ServiceFault::FailDns { nodes },
        }
    }

    fn partition(&mut self, targets: Targets<'_>) -> (Fault, Option<NodeId>) {
        let shapes = self.spec.shape.as_ref().map_or(&Shape::ALL[..], |shape| shape.as_slice());
        let shape = self.rng.pick(shapes).copied().unwrap_or(Shape::Halves);
        // This number is drawn even if the scenario fixes the value, so that the later draws stay
        // the same.
        let drawn = if self.rng.below(2) == 0 { InFlight::Keep } else { InFlight::Cut };
        let victims = if self.spec.victims.is_some() { self.victims(targets) } else { Vec::new() };
        let (victim, choice) = (victims.first().copied(), self.choice(targets));
        let all = targets.servers.iter().chain(targets.clients).copied();
        let cut_off = || {
            let (inside, outside) = all.clone().partition(|node| victims.contains(node));
            self.spec.cuts_between(&[inside, outside])
        };
        let named = (!choice.is_single()).then(cut_off).or_else(|| self.spec.named_cuts());
        let (shape, cuts) = if let Some(cuts) = named {
            (Shape::Named, cuts)
        } else {
            let inside = choice.shaped(targets);
            let others: Vec<NodeId> = all.filter(|node| !inside.contains(node)).collect();
            (shape, shape.draw(&inside, &others, victim, &mut self.rng))
        };
        let fault = Fault::Partition {
            shape,
            in_flight: self.spec.in_flight.unwrap_or(drawn),
            flap: self.spec.flap,
            cuts,
        };
        (fault, victim)
    }

    fn links(&self, victims: &[NodeId], targets: Targets<'_>) -> LinkSet {
        let nodes = targets.servers.len() + targets.clients.len();
        match &self.spec.between {
            Some(groups) => self.spec.cuts_between(groups),
            None => LinkSet::of(victims, nodes, self.spec.direction.unwrap_or_default()),
        }
    }

    fn unsynced(&mut self, targets: Targets<'_>) -> Unsynced {
        if targets.server_states.iter().any(|server| server.records.is_none()) {
            return self.unsynced_pages();
        }
        let Some(kinds) = &self.spec.unsynced else {
            return Unsynced::Lost;
        };
        let kind = self.rng.pick(kinds.as_slice()).copied();
        let kept = self.rng.below(KEPT_MAX) as u32;
        match kind {
            None | Some(UnsyncedKind::Lost) => Unsynced::Lost,
            Some(UnsyncedKind::Kept) => Unsynced::Kept(kept + 1),
            Some(UnsyncedKind::Torn) => Unsynced::Torn(kept),
        }
    }

    /// For files, the number chooses the pages that are kept. Without the key, all kinds happen.
    fn unsynced_pages(&mut self) -> Unsynced {
        const ALL: [UnsyncedKind; 3] = [UnsyncedKind::Lost, UnsyncedKind::Kept, UnsyncedKind::Torn];
        let kinds = self.spec.unsynced.as_ref().map_or(&ALL[..], OneOrMany::as_slice);
        let number = choice_in_files(&mut self.pages_rng);
        match self.pages_rng.pick(kinds) {
            None | Some(UnsyncedKind::Lost) => Unsynced::Lost,
            Some(UnsyncedKind::Kept) => Unsynced::Kept(number),
            Some(UnsyncedKind::Torn) => Unsynced::Torn(number),
        }
    }

    fn point(&mut self) -> CrashPoint {
        let points = self.spec.point.as_ref();
        let points = points.map_or(&CrashPoint::ALL[..], |point| point.as_slice());
        self.rng.pick(points).cloned().unwrap_or(CrashPoint::AfterSync)
    }

    fn per_event(&mut self) -> Span {
        let range = self.spec.per_event.as_ref().map(OneOrMany::range);
        let drawn = range.map(|range| self.rng.duration(range)).unwrap_or_default();
        // Rounded to whole microseconds, to keep reports readable.
        Span(Duration::from_micros((drawn.as_micros() as u64).max(1)))
    }

    /// Draws a clock drift. The key `ppm` is set, because scenarios without it are invalid.
    fn ppm(&mut self) -> i32 {
        let [min, max] = self.spec.ppm.unwrap_or_default();
        min.saturating_add_unsigned(self.rng.between(0..=max.abs_diff(min).into()) as u32)
    }

    /// Draws a clock jump. The key `by_ms` is set, because scenarios without it are invalid.
    fn by_ms(&mut self) -> i64 {
        let [min, max] = self.spec.by_ms.unwrap_or_default();
        min.saturating_add_unsigned(self.rng.between(0..=max.abs_diff(min)))
    }

    fn corrupt(&mut self, nodes: &[NodeId], targets: Targets<'_>) -> Fault {
        let mut record = |&node: &NodeId| {
            let server = targets.server_states.iter().find(|server| server.node == node);
            let Some(records) = server.map_or(Some(0), |server| server.records) else {
                return Some((node, choice_in_files(&mut self.rng)));
            };
            let position = self.rng.index(records);
            (records > 0).then_some((node, position as u32))
        };
        Fault::Corrupt { records: to_map(nodes.iter().filter_map(&mut record)) }
    }

    /// Splits a fault into one fault for each victim, each with its own start time and duration.
    fn spread(&mut self, at: Duration, within: Duration, fault: &AnyFault) -> Vec<PlannedFault> {
        let fault_of = |node: NodeId| {
            let mut fault = fault.clone();
            fault.retain(&|other| other == node);
            let delay = Duration::from_millis(self.rng.between(0..=nanos(within) / 1_000_000));
            Timed { at: Span(at + delay), lasting: Span(self.lasting()), fault }.into()
        };
        fault.nodes().into_iter().map(fault_of).collect()
    }

    /// Clogs the links of one victim after another in the first half of the time, and unclogs them
    /// in another random order in the second half.
    fn swizzle(&mut self, at: Duration, targets: Targets<'_>) -> Vec<PlannedFault> {
        let lasting = self.lasting();
        let mut victims = self.victims(targets);
        self.rng.shuffle(&mut victims);
        let step = (lasting / 2) / (victims.len().max(1) as u32);
        let mut ends: Vec<u32> = (1..=victims.len() as u32).collect();
        self.rng.shuffle(&mut ends);
        let clog = |(nth, (victim, end)): (usize, (&NodeId, u32))| {
            let from = whole_ms(step * nth as u32);
            let until = whole_ms(lasting / 2 + step * end);
            PlannedFault::from(Injection {
                at: Span(at + from),
                lasting: Span(whole_ms(until.saturating_sub(from))),
                fault: Fault::Clog { links: self.links(&[*victim], targets) },
            })
        };
        victims.iter().zip(ends).enumerate().map(clog).collect()
    }

    fn choice(&self, targets: Targets<'_>) -> Choice {
        Choice::of(self.spec.victims.as_ref(), targets)
    }

    /// Selects the nodes that a fault affects.
    fn victims(&mut self, targets: Targets<'_>) -> Vec<NodeId> {
        match self.probe_node.filter(|_| self.targets_probe_node) {
            Some(node) => vec![node],
            None => self.choice(targets).select(targets, self.starts_passed, &mut self.rng),
        }
    }
}

/// Rounds down to whole milliseconds, to keep schedules readable. The result is at least 1 ms.
fn whole_ms(duration: Duration) -> Duration {
    Duration::from_millis((duration.as_millis() as u64).max(1))
}

/// Draws a duration on a logarithmic scale. The range from `min` to `max` is divided into parts.
/// Each part ends at twice its start, or at `max` if that is earlier. This function chooses one of
/// these parts, and then a uniform value within it. It uses integers, so the result is the same on
/// every machine.
pub(crate) fn log_uniform(rng: &mut Rng, min: Duration, max: Duration) -> Duration {
    let (min, max) = (nanos(min).max(1), nanos(max).max(1));
    let complete = (max / min).max(1).ilog2();
    let doublings = (complete + u32::from(min << complete < max)).max(1);
    let start = min << rng.below(u64::from(doublings));
    Duration::from_nanos(rng.between(start..=max.min(start.saturating_mul(2))))
}
