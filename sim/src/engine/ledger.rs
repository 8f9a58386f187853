//! The ledger of faults. It knows which faults are active, and tells an engine the resulting state
//! of each host and link. So an engine never counts faults, and cannot forget a kind of fault.

use crate::fault::{AnyFault, Fault, ServiceFault};
use crate::network::{InFlight, Latency, LinkProfile, LinkSet, Shape};
use crate::volume::{outage_key, unsynced_at_point};
use crate::world::clock::Clock;
use crate::world::{CrashPoint, FaultId, Unsynced, WorldConfig};
use splitbrain_core::{NodeId, Seed, Time};
use std::collections::{BTreeMap, BTreeSet};
use std::mem::discriminant;
use std::time::Duration;

/// The state of a host under all active faults.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
#[expect(clippy::struct_excessive_bools, reason = "each belongs to another kind of fault")]
pub struct HostState {
    /// Whether a fault prevents it from starting.
    pub is_held_down: bool,
    /// Whether its processes are stopped. They keep their memory.
    pub is_paused: bool,
    /// The additional time for each piece of work.
    pub slowdown: Duration,
    /// Its clocks. Without faults, they show the true time.
    pub clock: Clock,
    /// The duration of a sync.
    pub sync_latency: Latency,
    /// Whether syncs fail.
    pub fails_syncs: bool,
    /// Whether its disk is full.
    pub is_disk_full: bool,
    /// The points at which it must stop, and report that to the harness.
    pub crash_points: Vec<CrashPoint>,
    /// The time that the DNS server takes to answer it.
    pub dns_delay: Duration,
    /// Whether the DNS server answers it with an error.
    pub fails_dns: bool,
}

/// The state of a link in one direction under all active faults.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct LinkState {
    /// Its delays and losses.
    pub profile: LinkProfile,
    /// Whether it drops all new messages.
    pub is_cut: bool,
    /// Whether it holds its messages.
    pub is_clogged: bool,
}

/// What the ledger needs from an engine. A call may repeat the current state.
pub trait Hosts {
    /// Puts a host into this state.
    fn set_host(&mut self, host: NodeId, state: &HostState);
    /// Puts a link into this state.
    fn set_link(&mut self, from: NodeId, to: NodeId, state: &LinkState);
}

/// An [`Engine`](super::Engine) that leaves the bookkeeping of faults to a ledger.
pub trait WithLedger: Hosts {
    /// The ledger of this engine. Change it through [`record`].
    fn ledger(&mut self) -> &mut Ledger;
}

/// Changes the ledger of an engine, and tells the engine the resulting states.
pub fn record<T>(engine: &mut dyn WithLedger, change: impl FnOnce(&mut Ledger) -> T) -> T {
    let result = change(engine.ledger());
    engine.ledger().take_changes().apply(engine);
    result
}

/// The states that an engine does not know yet.
struct Changes {
    links: Vec<(NodeId, NodeId, LinkState)>,
    hosts: Vec<(NodeId, HostState)>,
}

impl Changes {
    fn apply(self, engine: &mut dyn Hosts) {
        self.links.iter().for_each(|(from, to, state)| engine.set_link(*from, *to, state));
        self.hosts.iter().for_each(|(host, state)| engine.set_host(*host, state));
    }
}

#[derive(Clone, Debug)]
struct Entry {
    id: FaultId,
    fault: AnyFault,
    /// The hosts on which the fault acts. A pause ends with the process, and a planned crash
    /// happens once.
    hosts: Vec<NodeId>,
    /// The hosts that have reached the point of a planned crash.
    crashed: Vec<NodeId>,
    started_at: Time,
    /// Whether this is a flapping partition that is healed at the moment.
    is_suspended: bool,
}

impl Entry {
    fn waits_for(&self, host: NodeId, reached: &CrashPoint) -> bool {
        matches!(&self.fault, AnyFault::Node(Fault::CrashAt { point, .. }) if point == reached)
            && self.hosts.contains(&host)
    }
}

/// The active faults, and the state of the hosts and links without them.
#[derive(Clone, Debug)]
pub struct Ledger {
    links: LinkProfile,
    special_links: BTreeMap<(NodeId, NodeId), LinkProfile>,
    sync_latency: Latency,
    /// A drift leaves a clock wrong after its end, so clocks are not derived from the entries.
    clocks: Vec<Clock>,
    /// In the order of their starts. A later fault overrides an earlier one.
    entries: Vec<Entry>,
    last_id: u32,
    changed_hosts: BTreeSet<NodeId>,
    changed_links: BTreeSet<(NodeId, NodeId)>,
}

impl Ledger {
    /// A ledger without faults, for an engine that was created with this configuration.
    pub fn new(hosts: usize, config: &WorldConfig) -> Ledger {
        Ledger {
            links: config.links,
            special_links: BTreeMap::new(),
            sync_latency: config.sync_latency,
            clocks: vec![Clock::new(); hosts],
            entries: Vec::new(),
            last_id: 0,
            changed_hosts: BTreeSet::new(),
            changed_links: BTreeSet::new(),
        }
    }

    fn all_hosts(&self) -> impl Iterator<Item = NodeId> + Clone + use<> {
        (0..self.clocks.len()).map(NodeId::from_index)
    }

    /// Sets the properties that every link has without faults.
    pub fn set_links(&mut self, profile: &LinkProfile) {
        self.links = *profile;
        self.special_links.clear();
        let hosts = self.all_hosts();
        let links = hosts.clone().flat_map(|from| hosts.clone().map(move |to| (from, to)));
        self.changed_links.extend(links);
    }

    /// Sets the properties that one link has without faults.
    pub(crate) fn set_link(&mut self, from: NodeId, to: NodeId, profile: &LinkProfile) {
        self.special_links.insert((from, to), *profile);
        self.changed_links.insert((from, to));
    }

    /// Sets how long syncs take without faults.
    pub fn set_sync_latency(&mut self, latency: &Latency) {
        self.sync_latency = *latency;
        self.changed_hosts.extend(self.all_hosts());
    }

    /// Starts a fault. Its single events, such as the crash itself, are left to the caller.
    pub(crate) fn start(&mut self, fault: AnyFault, now: Time) -> FaultId {
        self.last_id += 1;
        let (id, hosts) = (FaultId::new(self.last_id), fault.nodes());
        let entry =
            Entry { id, fault, hosts, crashed: Vec::new(), started_at: now, is_suspended: false };
        self.change_clocks(&entry, true, now);
        self.mark_changed(&entry);
        self.entries.push(entry);
        id
    }

    /// Ends a fault, and returns it. `None` if it is not active.
    pub(crate) fn end(&mut self, id: FaultId, now: Time) -> Option<AnyFault> {
        let entry = self.entries.remove(self.entries.iter().position(|entry| entry.id == id)?);
        self.change_clocks(&entry, false, now);
        self.mark_changed(&entry);
        Some(entry.fault)
    }

    /// Cuts these links once more.
    pub fn cut(&mut self, cuts: &LinkSet) {
        self.count(partition(cuts), true);
    }

    /// Reverts one cut of each of these links.
    pub fn mend(&mut self, cuts: &LinkSet) {
        self.count(partition(cuts), false);
    }

    /// Adds a fault that holds a host down if `more` is true. Otherwise, removes one.
    pub fn hold_down(&mut self, host: NodeId, more: bool) {
        self.count(Fault::Crash { nodes: vec![host], unsynced: Unsynced::Lost }, more);
    }

    /// Starts a fault that has no ID if `more` is true. Otherwise, takes each of its links and hosts
    /// out of one active fault with the same effect. It must not be a fault of clocks.
    pub(crate) fn count(&mut self, fault: Fault, more: bool) {
        if more {
            self.start(AnyFault::Node(fault), Time::ZERO);
            return;
        }
        let mut hosts: BTreeSet<NodeId> = fault.nodes().into_iter().collect();
        let mut links: BTreeSet<(NodeId, NodeId)> = BTreeSet::new();
        match &fault {
            Fault::Partition { cuts: all, .. } | Fault::Clog { links: all } => {
                links.extend(all.iter());
                self.changed_links.extend(all.iter());
            }
            _ => self.changed_hosts.extend(&hosts),
        }
        self.entries.retain_mut(|entry| match (&mut entry.fault, &fault) {
            (AnyFault::Node(Fault::Partition { cuts: own, .. }), Fault::Partition { .. })
            | (AnyFault::Node(Fault::Clog { links: own }), Fault::Clog { .. }) => {
                *own = own.iter().filter(|link| !links.remove(link)).collect();
                !own.is_empty()
            }
            (AnyFault::Node(Fault::Slow { per_event: own, .. }), Fault::Slow { per_event, .. })
                if own != per_event =>
            {
                true
            }
            (AnyFault::Node(own), _) if discriminant(own) == discriminant(&fault) => {
                entry.hosts.retain(|host| !hosts.remove(host));
                !entry.hosts.is_empty()
            }
            _ => true,
        });
    }

    /// Changes the clocks of a host for good.
    pub(crate) fn change_clock(&mut self, host: NodeId, change: impl FnOnce(&mut Clock)) {
        if let Some(clock) = self.clocks.get_mut(host.index()) {
            change(clock);
            self.changed_hosts.insert(host);
        }
    }

    /// Returns an active fault.
    pub(crate) fn fault(&self, id: FaultId) -> Option<&AnyFault> {
        self.entries.iter().find(|entry| entry.id == id).map(|entry| &entry.fault)
    }

    /// Heals a flapping partition, or lets it return.
    pub(crate) fn suspend(&mut self, id: FaultId, is_suspended: bool) {
        if let Some(position) = self.entries.iter().position(|entry| entry.id == id) {
            self.entries[position].is_suspended = is_suspended;
            self.mark_changed(&self.entries[position].clone());
        }
    }

    /// Ends the pause of a host whose processes have ended.
    pub(crate) fn forget_processes(&mut self, host: NodeId) {
        for entry in &mut self.entries {
            if matches!(entry.fault, AnyFault::Node(Fault::Pause { .. })) {
                entry.hosts.retain(|other| *other != host);
            }
        }
        self.changed_hosts.insert(host);
    }

    /// What the files of a host keep if it [crashes at](Ledger::crashes_at) this point now.
    #[doc(hidden)]
    pub fn unsynced_at(&self, seed: Seed, host: NodeId, reached: &CrashPoint) -> Unsynced {
        let entry = self.entries.iter().find(|entry| entry.waits_for(host, reached));
        entry.map_or(Unsynced::Lost, |it| unsynced_at_point(outage_key(seed, host), it.started_at))
    }

    /// Returns whether a host must crash at this point. It then stays down until that fault ends.
    pub fn crashes_at(&mut self, host: NodeId, reached: &CrashPoint) -> bool {
        let entry = self.entries.iter_mut().find(|entry| entry.waits_for(host, reached));
        let Some(entry) = entry else { return false };
        entry.hosts.retain(|other| *other != host);
        entry.crashed.push(host);
        self.changed_hosts.insert(host);
        true
    }

    fn change_clocks(&mut self, entry: &Entry, starts: bool, now: Time) {
        let sign = if starts { 1 } else { -1 };
        let ns = |ms: i64| ms.saturating_mul(1_000_000);
        let AnyFault::Node(fault) = &entry.fault else { return };
        for host in &entry.hosts {
            let Some(clock) = self.clocks.get_mut(host.index()) else { continue };
            match fault {
                Fault::Drift { ppm } => clock.drift(ppm[host] * sign, now),
                Fault::Jump { by_ms } => clock.jump(ns(by_ms[host] * i64::from(sign))),
                Fault::Strobe { by_ms, every, .. } if starts => {
                    clock.strobe(entry.id.number(), ns(*by_ms), every.0, now);
                }
                Fault::Strobe { .. } => clock.end_strobe(entry.id.number()),
                _ => {}
            }
        }
    }

    fn mark_changed(&mut self, entry: &Entry) {
        match &entry.fault {
            AnyFault::Node(
                Fault::Partition { cuts: links, .. }
                | Fault::Degrade { links, .. }
                | Fault::Clog { links },
            ) => self.changed_links.extend(links.iter()),
            _ => self.changed_hosts.extend(entry.hosts.iter().chain(&entry.crashed)),
        }
    }

    pub(crate) fn host(&self, host: NodeId) -> HostState {
        let mut state = HostState {
            is_held_down: self.entries.iter().any(|entry| entry.crashed.contains(&host)),
            is_paused: false,
            slowdown: Duration::ZERO,
            clock: self.clocks[host.index()].clone(),
            sync_latency: self.sync_latency,
            fails_syncs: false,
            is_disk_full: false,
            crash_points: Vec::new(),
            dns_delay: Duration::ZERO,
            fails_dns: false,
        };
        for entry in self.entries.iter().filter(|entry| entry.hosts.contains(&host)) {
            match &entry.fault {
                AnyFault::Node(Fault::Crash { .. } | Fault::Wipe { .. })
                | AnyFault::Service(ServiceFault::Stop { .. }) => state.is_held_down = true,
                AnyFault::Node(Fault::CrashAt { point, .. }) => {
                    state.crash_points.push(point.clone());
                }
                AnyFault::Node(Fault::Pause { .. }) => state.is_paused = true,
                AnyFault::Node(Fault::Slow { per_event, .. }) => state.slowdown += per_event.0,
                AnyFault::Node(Fault::SlowSync { sync, .. }) => state.sync_latency = *sync,
                AnyFault::Node(Fault::FailSync { .. }) => state.fails_syncs = true,
                AnyFault::Node(Fault::FullDisk { .. }) => state.is_disk_full = true,
                AnyFault::Service(ServiceFault::SlowDns { delay, .. }) => state.dns_delay = delay.0,
                AnyFault::Service(ServiceFault::FailDns { .. }) => state.fails_dns = true,
                // Faults of links and clocks, and single events.
                _ => {}
            }
        }
        state
    }

    pub(crate) fn link(&self, from: NodeId, to: NodeId) -> LinkState {
        let profile = self.special_links.get(&(from, to)).copied().unwrap_or(self.links);
        let mut state = LinkState { profile, is_cut: false, is_clogged: false };
        for entry in self.entries.iter().filter(|entry| !entry.is_suspended) {
            let AnyFault::Node(fault) = &entry.fault else { continue };
            match fault {
                Fault::Partition { cuts, .. } => state.is_cut |= cuts.contains(from, to),
                Fault::Clog { links } => state.is_clogged |= links.contains(from, to),
                Fault::Degrade { links, by } if links.contains(from, to) => {
                    state.profile = state.profile.degraded(by);
                }
                _ => {}
            }
        }
        state
    }

    /// Tells an engine the states that may have changed since the last call.
    pub(crate) fn tell(&mut self, engine: &mut dyn Hosts) {
        self.take_changes().apply(engine);
    }

    fn take_changes(&mut self) -> Changes {
        let links = std::mem::take(&mut self.changed_links).into_iter();
        let hosts = std::mem::take(&mut self.changed_hosts).into_iter();
        let exists = |host: &NodeId| host.index() < self.clocks.len();
        let links = links.filter(|(from, to)| exists(from) && exists(to));
        Changes {
            links: links.map(|(from, to)| (from, to, self.link(from, to))).collect(),
            hosts: hosts.filter(exists).map(|host| (host, self.host(host))).collect(),
        }
    }
}

fn partition(cuts: &LinkSet) -> Fault {
    let (shape, in_flight) = (Shape::Named, InFlight::Keep);
    Fault::Partition { shape, in_flight, flap: None, cuts: cuts.clone() }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::span::Span;

    const N1: NodeId = NodeId::from_index(0);
    const N2: NodeId = NodeId::from_index(1);

    #[test]
    fn a_link_stays_cut_until_each_of_its_cuts_is_mended() {
        let mut ledger = Ledger::new(2, &WorldConfig::default());
        let (there, both): (LinkSet, LinkSet) =
            ([(N1, N2)].into_iter().collect(), [(N1, N2), (N2, N1)].into_iter().collect());
        let cuts = |ledger: &Ledger| [ledger.link(N1, N2).is_cut, ledger.link(N2, N1).is_cut];
        ledger.cut(&there);
        ledger.cut(&both);
        ledger.count(Fault::Clog { links: both.clone() }, false);
        assert_eq!(cuts(&ledger), [true, true]);
        ledger.mend(&both);
        assert_eq!(cuts(&ledger), [true, false]);
        ledger.mend(&there);
        assert!(ledger.entries.is_empty());
    }

    #[test]
    fn counted_faults_of_a_host_end_one_at_a_time() {
        let mut ledger = Ledger::new(2, &WorldConfig::default());
        let slow = |ms| Fault::Slow { nodes: vec![N1], per_event: Span::from_millis(ms) };
        for ms in [1, 2] {
            ledger.hold_down(N1, true);
            ledger.count(slow(ms), true);
        }
        ledger.hold_down(N2, false);
        ledger.hold_down(N1, false);
        ledger.count(slow(2), false);
        let state = ledger.host(N1);
        assert_eq!((state.is_held_down, state.slowdown), (true, Duration::from_millis(1)));
        ledger.hold_down(N1, false);
        assert!(!ledger.host(N1).is_held_down);
    }
}
