//! The phases of a run. In the safety phase, faults happen. Then all faults end, and the cluster
//! must recover.

mod result;

use super::agenda::FaultAgenda;
use super::basis::{Basis, Overdue};
use super::clients::Clients;
use super::final_reads::{AtAnyClient, Progress, Round, ThroughEachServer};
use super::metrics::OperationMetrics;
use super::outage::OutageWatch;
use super::simulation::{EndedOperation, LateChecks, Simulation};
use super::verdict::{Finding, Unknown, Verdict};
use super::{FaultSource, Guidance, Request, RunOptions, RunRecord};
use crate::engine::MissingMethod;
use crate::fault::{self, ServiceFault, Timed};
use crate::nemesis::{Nemesis, StrikeContext};
use crate::panics;
use crate::protocol::Contradiction;
use crate::scenario::{AVAILABILITY, Checks, Regions, ScenarioOf};
use crate::span::Span;
use crate::world::Stats;
use splitbrain_core::{NodeId, Seed, Status, Time};
use std::time::Duration;

/// The time between two checks whether the cluster has converged.
const CHECK_INTERVAL: Duration = Duration::from_millis(10);

/// The properties that the harness checks for every protocol.
pub(crate) const HARNESS_PROPERTIES: [&str; 5] =
    ["panic", "livelock", LEADER_AFTER_HEALING, "convergence", "final-reads"];

/// The properties that the harness also checks for a system of services.
pub(crate) const SYSTEM_PROPERTIES: [&str; 3] = ["startup", "service-exit", "fail-on-log"];

const LEADER_AFTER_HEALING: &str = "leader-after-healing";

/// The properties that a system violates if it stops answering.
const HANGS: [&str; 4] = [LEADER_AFTER_HEALING, "convergence", "final-reads", AVAILABILITY];

/// Runs all phases. Returns the report, and the times and clients of the operations in the safety
/// phase. The report lacks the operations and the history, whose types only the caller knows.
pub(crate) fn execute<S>(
    scenario: &ScenarioOf<S>,
    options: &RunOptions<'_>,
    world: &mut dyn Simulation,
) -> (RunRecord, Vec<Request<()>>) {
    let mut run = ActiveRun::new(scenario, options, world);
    run.faults.watch_probes(run.world, options.guidance.is_some());
    let verdict = panics::catch(|| match MissingMethod::catch(|| run.run_phases()) {
        Err(missing) => Verdict::Unknown(Unknown::GaveUp(missing.to_string())),
        Ok(Err(verdict)) => verdict,
        Ok(Ok(())) => run.judge(),
    });
    // The engine catches panics of nodes. This panic came from other code, for example from an
    // invariant or a checker. The decisions of the run are still known, so a replay can repeat it.
    let verdict = verdict.unwrap_or_else(|message| {
        Verdict::Invalid(Finding::panic_outside_of_nodes(&message, run.world.now()))
    });
    let observed = run.faults.observed.take().unwrap_or_default();
    let moments = run.world.take_moments();
    let stalls = run.world.take_stalls();
    if let Verdict::Invalid(finding) = &verdict {
        run.world.record_stacks(HANGS.contains(&&*finding.property));
    }
    let mut coverage = run.coverage(&verdict);
    for stall in &stalls {
        coverage.count_fault(stall.fault.kind());
    }
    let (report, starts) = run.finish(verdict, stalls);
    let metrics = OperationMetrics::default();
    (RunRecord { report, coverage, metrics, moments, observed }, starts)
}

fn fault_source<S>(
    scenario: &ScenarioOf<S>,
    options: &RunOptions<'_>,
    world: &mut dyn Simulation,
) -> FaultSource {
    let (specs, until) = (&scenario.nemesis[..], Time::ZERO + scenario.duration.0);
    let context = StrikeContext { specs, servers: scenario.cluster.servers.get(), until };
    let keys = &options.additions.service_keys;
    if let Some(Guidance { faults, strikes }) = options.guidance {
        // A limit for outages holds only for the faults that the scenario states.
        let strikes = if options.additions.availability.is_some() { &[] } else { strikes };
        return FaultSource::Drawn(
            Nemesis::planned(faults, strikes, context).with_service_keys(keys),
        );
    }
    if let Some(faults) = options.faults {
        let mut faults = fault::merge(faults, options.service_faults);
        faults.retain(|it| it.fault.stall().is_none());
        return FaultSource::Scheduled(faults.into());
    }
    let (seed, share) = (options.seed, options.additions.strikes);
    let nemesis = Nemesis::new(seed, specs, until).with_service_keys(keys);
    FaultSource::Drawn(if share.is_never() {
        nemesis
    } else {
        nemesis.with_drawn_strikes(seed, share, &world.awaitable_probes(), context)
    })
}

/// A run in progress. It does not use the settings `S`.
struct ActiveRun<'a, S> {
    scenario: &'a ScenarioOf<S>,
    regions: &'a Regions,
    seed: Seed,
    world: &'a mut dyn Simulation,
    faults: FaultAgenda<'a>,
    clients: Clients<'a>,
    /// Whether a script defines the operations.
    is_scripted: bool,
    /// The faults of services, if a script defines the faults.
    service_faults: Option<&'a [Timed<ServiceFault>]>,
    /// Whether any fault can happen, apart from stalls.
    has_faults: bool,
    outages: Option<OutageWatch<'a>>,
    leader: Option<NodeId>,
    /// How often another node became the leader, including the first leader.
    leaders: u64,
    /// The time between healing and the first leader, if the scenario sets `leader_within` and
    /// there was one.
    leader_after_healing_ms: Option<u64>,
    /// The counters at the end of the safety phase. The requirements of the scenario use these, so
    /// later events do not count.
    safety_stats: Option<Stats>,
    /// The operations in the counterexample, if the history is incorrect.
    contradiction: Contradiction,
    basis: Option<Basis>,
    /// Why the cluster cannot recover, if it cannot.
    unrecoverable: Option<String>,
    /// What the run could not check.
    warnings: Vec<String>,
}

impl<'a, S> ActiveRun<'a, S> {
    fn new(
        scenario: &'a ScenarioOf<S>,
        options: &RunOptions<'a>,
        world: &'a mut dyn Simulation,
    ) -> Self {
        let seed = options.seed;
        let servers = scenario.cluster.servers.get();
        let regions = &options.additions.regions;
        let limit = options.additions.availability.as_ref();
        let limit = limit.filter(|_| !skipped(&scenario.checks, AVAILABILITY));
        if let Some(detail) = options.trace {
            world.trace(detail);
        }
        let source = fault_source(scenario, options, world);
        let is_scheduled = matches!(source, FaultSource::Scheduled(_));
        let has_faults = !scenario.nemesis.is_empty()
            || matches!(&source, FaultSource::Scheduled(faults) if !faults.is_empty());
        let ids = |range: std::ops::Range<usize>| range.map(NodeId::from_index).collect();
        let starts = options.starts.as_deref();
        let exposed = if world.protects_clients() { servers } else { scenario.cluster.nodes() };
        let clients = Clients::new(seed, &scenario.workload, world.invoked_at(), starts);
        ActiveRun {
            scenario,
            regions,
            seed,
            faults: FaultAgenda::new(
                source,
                ids(0..servers),
                ids(servers..exposed),
                regions,
                options.system,
                scenario.budget.disks(servers),
            ),
            clients: clients.at_rate(seed, world.rate().filter(|_| starts.is_none())),
            is_scripted: starts.is_some(),
            service_faults: is_scheduled
                .then_some(options.service_faults)
                .or(options.draws_no_stalls.then_some(&[])),
            has_faults,
            outages: limit.map(|limit| OutageWatch::new(limit, regions, world.invoked_at())),
            world,
            leader: None,
            leaders: 0,
            leader_after_healing_ms: None,
            safety_stats: None,
            contradiction: Contradiction::default(),
            basis: None,
            unrecoverable: None,
            warnings: Vec::new(),
        }
    }

    fn run_phases(&mut self) -> Result<(), Verdict> {
        let network = &self.scenario.network;
        self.regions.special_links(network, &mut |from, to, it| self.world.set_link(from, to, &it));
        self.world.start()?;
        self.world.continue_with(self.seed);
        self.world.begin_stalls(self.service_faults);
        self.safety()?;
        self.heal();
        self.converge()?;
        if self.unrecoverable.is_some() {
            return Ok(());
        }
        self.check(LateChecks::Eventually)?;
        self.final_reads()?;
        self.check(LateChecks::AtEnd)
    }

    fn check(&mut self, checks: LateChecks) -> Result<(), Verdict> {
        self.world.begin_checks(checks);
        while self.world.has_open_checks() {
            self.advance(self.world.now() + CHECK_INTERVAL)?;
        }
        Ok(())
    }

    /// Runs the cluster with faults and operations until the duration of the scenario is over.
    /// Without faults, there is nothing to wait for after the drivers have ended.
    fn safety(&mut self) -> Result<(), Verdict> {
        let end = Time::ZERO + self.scenario.duration.0;
        while self.world.now() < end && (self.has_faults || !self.world.is_finished()) {
            let agenda = self.faults.next_at().into_iter().chain(self.clients.next_at());
            let agenda = agenda.chain(self.outages.as_ref().and_then(OutageWatch::due));
            let until = agenda.min().map_or(end, |next| next.min(end));
            // This returns before `until` if an operation ends.
            let ended = self.advance(until)?;
            self.check_availability(&ended)?;
            self.faults.respect_break(self.world);
            if self.world.now() >= until && until < end {
                self.faults.act(self.world);
                self.clients.act(self.world);
                self.watch_new_operations();
            }
            self.faults.on_probes(self.world);
            self.observe_leader();
        }
        Ok(())
    }

    fn watch_new_operations(&mut self) {
        let Some(outages) = &mut self.outages else { return };
        while let Some(start) = self.clients.started.get(outages.seen) {
            let position = outages.seen;
            let operation = || self.world.started_operation(position);
            outages.on_start(start.client as usize, &operation, self.world.now());
        }
    }

    fn check_availability(&mut self, ended: &[EndedOperation]) -> Result<(), Verdict> {
        let now = self.world.now();
        let outage = self.outages.as_mut().and_then(|outages| outages.check(ended, now));
        outage.map_or(Ok(()), |what| Err(self.violation(AVAILABILITY, what)))
    }

    /// Runs until this time, or until operations end. Returns these operations.
    fn advance(&mut self, until: Time) -> Result<Vec<EndedOperation>, Verdict> {
        let has_ended = self.world.run_until(until)?;
        Ok(if has_ended { self.clients.finish_operations(self.world) } else { Vec::new() })
    }

    fn violation(&self, property: &str, what: String) -> Verdict {
        Verdict::Invalid(Finding { property: property.to_owned(), what, at: self.world.now() })
    }

    fn overdue(&mut self, property: &str, overdue: Overdue) -> Verdict {
        let what = overdue.describe("healing");
        self.basis = Some(Basis::Overdue(overdue));
        self.violation(property, what)
    }

    fn observe_leader(&mut self) {
        let leader = self.world.leader();
        if leader.is_some() && leader != self.leader {
            self.leader = leader;
            self.leaders += 1;
        }
    }

    /// Ends all faults and makes the network and the disks reliable. No faults happen after this.
    fn heal(&mut self) {
        self.safety_stats = Some(self.world.stats());
        self.faults.heal(self.world);
        let network = &self.scenario.network;
        self.world.set_links(&network.profile().plain());
        self.regions.special_links(network, &mut |from, to, profile| {
            self.world.set_link(from, to, &profile.plain());
        });
        self.world.set_sync_latency(&network.sync.without_tail());
        self.world.trace_fault(&[], "healed: no more faults from here on");
        self.world.end_workload();
    }

    /// Waits until all nodes are up (except for those that halted because of a damaged disk), all
    /// operations have ended and the cluster has converged. If the scenario sets `leader_within`,
    /// also waits until there was a leader.
    fn converge(&mut self) -> Result<(), Verdict> {
        let healed = self.world.now();
        let deadline = healed + self.scenario.converge_within.0;
        loop {
            let leader_within = self.leader_deadline(healed);
            if leader_within.is_none() && self.has_converged() {
                return Ok(());
            }
            self.unrecoverable = self.unrecoverable_reason();
            if self.unrecoverable.is_some() {
                return Ok(());
            }
            let reason =
                || self.not_converged_reason().unwrap_or_else(|| "there is no leader".to_owned());
            let leader_by = leader_within.map_or(deadline, |within| healed + within.0);
            if let Some(within) = leader_within.filter(|_| self.world.now() >= leader_by) {
                let overdue = Overdue { lack: "no leader", within, reason: reason() };
                return Err(self.overdue(LEADER_AFTER_HEALING, overdue));
            }
            if self.world.now() >= deadline {
                if skipped(&self.scenario.checks, "convergence") {
                    return Ok(());
                }
                let (lack, within) =
                    ("the cluster has not converged", self.scenario.converge_within);
                let overdue = Overdue { lack, within, reason: reason() };
                return Err(self.overdue("convergence", overdue));
            }
            let next = (self.world.now() + CHECK_INTERVAL).min(leader_by).min(deadline);
            self.advance(next)?;
        }
    }

    /// Records the time of the first leader after healing. Returns the limit for this time if there
    /// was no leader yet and the run checks the limit.
    fn leader_deadline(&mut self, healed: Time) -> Option<Span> {
        let within = self.scenario.leader_within?;
        if self.leader_after_healing_ms.is_some() {
            return None;
        }
        if self.world.is_led() {
            let after = self.world.now().since(healed);
            self.leader_after_healing_ms = Some(after.as_millis() as u64);
            return None;
        }
        (!skipped(&self.scenario.checks, LEADER_AFTER_HEALING)).then_some(within)
    }

    /// Whether all operations have ended and the cluster has converged. The protocol's check can
    /// be expensive, so it comes last.
    fn has_converged(&self) -> bool {
        self.clients.waiting().next().is_none() && self.not_converged_reason().is_none()
    }

    /// Returns what the healed cluster is still waiting for.
    fn not_converged_reason(&self) -> Option<String> {
        // Check the nodes first. The protocol cannot judge the state of a node that has not
        // started.
        let name = |node| self.world.names().of(node);
        for node in (0..self.world.node_count()).map(NodeId::from_index) {
            let is_damaged = || self.faults.damaged.contains(&node);
            match self.world.halted(node) {
                Some(_) if is_damaged() => {}
                Some(reason) => {
                    let node = name(node);
                    return Some(format!(
                        "{node} has halted although its disk is not damaged: {reason}"
                    ));
                }
                None if self.is_starting(node) => {
                    return Some(format!("{} has not started", name(node)));
                }
                None => {}
            }
        }
        if let Err(reason) = self.world.converged() {
            return Some(reason);
        }
        let waiting = self.clients.waiting().next();
        waiting.map(|node| format!("the last operation of {} has no result", name(node)))
    }

    /// Whether a node of the healed cluster has neither started nor halted.
    fn is_starting(&self, node: NodeId) -> bool {
        self.world.halted(node).is_none()
            && self.world.status(node) != Status::Up
            && self.world.server_state(node).is_member
    }

    /// Returns why the cluster cannot recover: too many servers have halted because of damaged
    /// disks, or the protocol keeps its state only in memory.
    fn unrecoverable_reason(&self) -> Option<String> {
        let servers = self.faults.servers.len();
        let damaged: Vec<NodeId> = self.faults.damaged.iter().copied().collect();
        // A server that has not started yet may still halt.
        if (0..servers).map(NodeId::from_index).any(|node| self.is_starting(node)) {
            return None;
        }
        if self.world.can_be_live(&damaged) {
            return None;
        }
        if damaged.is_empty() {
            return Some("too many servers have lost their state in crashes".to_owned());
        }
        let (count, names) = (damaged.len(), self.world.names().list(&damaged));
        Some(format!("{count} of {servers} servers have damaged disks: {names}"))
    }

    /// Runs the final operations, usually reads. They must succeed within `converge_within`.
    fn final_reads(&mut self) -> Result<(), Verdict> {
        let reads = self.world.prepare_final_operations();
        let (clients, within) = (self.clients.len(), self.scenario.converge_within.0);
        let mut first = AtAnyClient::new(&reads, clients, self.world.now(), within);
        if !self.run_round(&mut first)? {
            return Ok(());
        }
        let mut round =
            ThroughEachServer::new(&reads, clients, &first.done, &self.faults.damaged, within);
        self.run_round(&mut round)?;
        let missed = round.missed.difference(&self.faults.damaged);
        self.warnings.extend(missed.map(|&node| {
            let node = self.world.names().of(node);
            format!(
                "the final reads through {node} have failed, so a loss of its data can stay hidden"
            )
        }));
        Ok(())
    }

    /// Returns whether the round has ended in time.
    fn run_round(&mut self, round: &mut dyn Round) -> Result<bool, Verdict> {
        loop {
            match round.step(self.world, &mut self.clients) {
                Progress::Done => return Ok(true),
                Progress::WaitsUntil(until) => {
                    for ended in self.advance(until)? {
                        round.on_end(ended, self.world.now());
                    }
                }
                Progress::Late(_) if skipped(&self.scenario.checks, "final-reads") => {
                    return Ok(false);
                }
                Progress::Late(read) => {
                    let within = self.scenario.converge_within;
                    let read = self.world.describe_final_operation(read);
                    let what =
                        format!("{read} has not succeeded within {within} after convergence");
                    return Err(self.violation("final-reads", what));
                }
            }
        }
    }
}

pub(super) fn skipped(checks: &Checks, property: &str) -> bool {
    checks.skip.iter().any(|skipped| skipped == property)
}
