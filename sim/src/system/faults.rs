//! Starts and ends the faults of a system. The ledger holds their lasting effects, and this module
//! causes their single events.

use super::changes::Changes;
use super::hosts::Hosts;
use super::stage::{Stage, Task};
use super::stalls::Stalls;
use super::{CUT_IN_FLIGHT, ProgramId};
use crate::fault::{AnyFault, Fault, ServiceFault, Timed};
use crate::network::{InFlight, LinkSet};
use crate::span::Span;
use crate::world::{CrashPoint, FaultId};
use splitbrain_core::{NodeId, Status, Time};

/// A fault that has started.
#[derive(Clone, Debug)]
pub(super) struct Started {
    pub(super) id: FaultId,
    pub(super) fault: AnyFault,
    pub(super) from: Time,
    pub(super) until: Option<Time>,
    /// The host of the driver that has caused it.
    pub(super) driver: Option<NodeId>,
    /// The programs of a fault `command`, except for those that have failed.
    commands: Vec<ProgramId>,
}

impl Started {
    /// Whether this is a command that has failed on all its hosts.
    pub(super) fn has_failed(&self) -> bool {
        matches!(self.fault, AnyFault::Service(ServiceFault::Command { .. }))
            && self.commands.is_empty()
    }
}

#[derive(Clone, Debug, Default)]
pub(super) struct Faults {
    /// All faults so far except for stalls, in the order of their starts.
    pub(super) all: Vec<Started>,
    pub(super) changes: Changes,
    pub(super) stalls: Stalls,
}

impl Faults {
    /// Starts a fault on the hosts that it can affect. Returns `None` if there are none.
    pub(super) fn start(
        &mut self,
        stage: &mut Stage<'_>,
        hosts: &mut Hosts,
        mut fault: AnyFault,
        driver: Option<NodeId>,
    ) -> Option<&Started> {
        let victims = self.victims(stage, hosts, &fault);
        fault.retain(&|host| victims.contains(&host));
        let victims = fault.nodes();
        if victims.is_empty() {
            return None;
        }
        let names = &stage.system.names;
        stage.note_fault(&victims, || match driver {
            Some(driver) => format!("{}, as {} requests", fault.describe(names), names.of(driver)),
            None => fault.describe(names),
        });
        let (id, from) = (stage.ledger.start(fault.clone(), stage.now()), stage.now());
        stage.apply_ledger();
        let mut commands = Vec::new();
        match &fault {
            AnyFault::Node(fault) => strike_nodes(stage, hosts, fault),
            AnyFault::Service(fault) => commands = self.strike_services(stage, hosts, fault),
        }
        self.all.push(Started { id, fault, from, until: None, driver, commands });
        self.all.last()
    }

    fn victims(&self, stage: &Stage<'_>, hosts: &Hosts, fault: &AnyFault) -> Vec<NodeId> {
        let mut victims = fault.nodes();
        victims.retain(|host| host.index() < stage.scenario.cluster.nodes());
        victims.retain(|&host| match fault {
            AnyFault::Node(Fault::Crash { .. }) => hosts.is_running_or_starting(host),
            AnyFault::Service(ServiceFault::Stop { .. }) => {
                hosts.is_running_or_starting(host) && stage.system.service(host).is_some()
            }
            AnyFault::Node(Fault::Pause { .. })
            | AnyFault::Service(ServiceFault::Command { .. }) => hosts[host].status == Status::Up,
            AnyFault::Service(ServiceFault::Upgrade { .. }) => stage.system.service(host).is_some(),
            AnyFault::Service(ServiceFault::AddReplica { .. }) => self.changes.can_add(stage, host),
            _ => true,
        });
        match fault {
            AnyFault::Service(ServiceFault::RemoveReplica { .. }) => {
                self.changes.removable(stage, &victims)
            }
            _ => victims,
        }
    }

    /// Returns the programs of a fault `command`.
    fn strike_services(
        &mut self,
        stage: &mut Stage<'_>,
        hosts: &mut Hosts,
        fault: &ServiceFault,
    ) -> Vec<ProgramId> {
        let mut commands = Vec::new();
        if let ServiceFault::Reset { links } = fault {
            let count = stage.runner.reset_connections(links);
            stage.mark(&count);
            return commands;
        }
        for host in fault.nodes() {
            match fault {
                ServiceFault::Stop { .. } => hosts.ask_to_stop(stage, host),
                ServiceFault::Upgrade { command, .. } => {
                    self.changes.upgrade(stage, host, command.clone());
                }
                ServiceFault::AddReplica { .. } => Changes::add(stage, hosts, host),
                ServiceFault::RemoveReplica { .. } => self.changes.remove(stage, hosts, host),
                ServiceFault::Command { command, .. } => {
                    commands.extend(stage.start(host, Task::Fault, &stage.command(host, command)));
                }
                ServiceFault::Reset { .. }
                | ServiceFault::SlowDns { .. }
                | ServiceFault::FailDns { .. }
                | ServiceFault::Stall(_) => {}
            }
        }
        commands
    }

    pub(super) fn on_failed_command(&mut self, program: ProgramId) {
        self.all.iter_mut().for_each(|started| started.commands.retain(|it| *it != program));
    }

    /// The faults that drivers have caused, and that have had an effect.
    pub(super) fn requested(&self) -> impl Iterator<Item = &Started> {
        self.all.iter().filter(|started| started.driver.is_some() && !started.has_failed())
    }

    /// Ends a fault, if it is active. `is_healed` says that nothing is left to announce.
    pub(super) fn end(
        &mut self,
        stage: &mut Stage<'_>,
        hosts: &mut Hosts,
        id: FaultId,
        is_healed: bool,
    ) {
        let now = stage.now();
        let Some(fault) = stage.ledger.end(id, now) else { return };
        stage.apply_ledger();
        if let Some(started) = self.all.iter_mut().rfind(|started| started.id == id) {
            started.until = Some(now);
        }
        let victims = fault.nodes();
        if let Some(words) = describe_end(&fault, stage).filter(|_| !is_healed) {
            stage.note_fault(&victims, || words);
        }
        for host in victims {
            match &fault {
                AnyFault::Node(Fault::Pause { .. }) if hosts[host].status == Status::Paused => {
                    hosts.follow_pause(stage, host);
                    if hosts[host].status == Status::Up {
                        let name = stage.name(host);
                        stage.note_fault(&[host], || format!("resume {name}"));
                    }
                }
                AnyFault::Node(Fault::FailSync { .. } | Fault::FullDisk { .. })
                    if hosts[host].halted.is_some() =>
                {
                    hosts.start_again(stage, host);
                }
                AnyFault::Node(Fault::CrashAt { .. }) if hosts[host].halted.is_some() => {}
                AnyFault::Node(
                    Fault::Crash { .. } | Fault::Wipe { .. } | Fault::CrashAt { .. },
                )
                | AnyFault::Service(ServiceFault::Stop { .. }) => hosts.start_again(stage, host),
                AnyFault::Service(ServiceFault::Command { undo: Some(undo), .. })
                    if hosts[host].status != Status::Down =>
                {
                    stage.start(host, Task::Undo, &stage.command(host, undo));
                }
                _ => {}
            }
        }
    }

    /// The faults that drivers have caused, with their drivers and the times that users see.
    pub(super) fn of_drivers(&self, stage: &Stage<'_>) -> Vec<(NodeId, Timed<AnyFault>)> {
        let timed = |started: &Started| Timed {
            at: Span(started.from.since(stage.epoch)),
            lasting: Span(started.until.unwrap_or(stage.now()).since(started.from)),
            fault: started.fault.clone(),
        };
        self.all.iter().filter_map(|started| Some((started.driver?, timed(started)))).collect()
    }
}

fn strike_nodes(stage: &mut Stage<'_>, hosts: &mut Hosts, fault: &Fault) {
    if let Fault::Partition { cuts, in_flight, .. } = fault {
        return cut(stage, cuts, *in_flight);
    }
    for host in fault.nodes() {
        match fault {
            Fault::Crash { unsynced, .. } => hosts.crash(stage, host, *unsynced),
            Fault::Wipe { .. } => hosts.wipe(stage, host),
            Fault::Corrupt { records } => hosts.corrupt(stage, host, records[&host]),
            Fault::Pause { .. } => {
                stage.stats.pauses += 1;
                hosts.follow_pause(stage, host);
            }
            Fault::Jump { .. } | Fault::Strobe { .. } => stage.stats.clock_jumps += 1,
            _ => {}
        }
    }
}

fn cut(stage: &mut Stage<'_>, cuts: &LinkSet, in_flight: InFlight) {
    stage.stats.partitions += 1;
    if in_flight == InFlight::Cut {
        for receiver in stage.runner.drop_in_flight(cuts) {
            stage.reach(receiver, CUT_IN_FLIGHT);
        }
    }
}

/// Heals a flapping partition, or with `returns`, cuts its links again.
pub(super) fn flap(stage: &mut Stage<'_>, id: FaultId, returns: Option<InFlight>) {
    stage.ledger.suspend(id, returns.is_none());
    stage.apply_ledger();
    if let (Some(AnyFault::Node(Fault::Partition { cuts, .. })), Some(in_flight)) =
        (stage.ledger.fault(id).cloned(), returns)
    {
        cut(stage, &cuts, in_flight);
    }
}

/// Crashes a host if a fault waits for this point.
pub(super) fn reach(stage: &mut Stage<'_>, hosts: &mut Hosts, host: NodeId, point: &CrashPoint) {
    let unsynced = stage.ledger.unsynced_at(stage.seed, host, point);
    if stage.ledger.crashes_at(host, point) {
        stage.stats.crashes_at_a_point += 1;
        let name = stage.name(host);
        stage.note_fault(&[host], || format!("crash {name} {}", point.words()));
        hosts.crash(stage, host, unsynced);
    }
}

/// Describes the end of a fault. `None` if the trace shows it in another way, or if it has no end.
fn describe_end(fault: &AnyFault, stage: &Stage<'_>) -> Option<String> {
    match fault {
        AnyFault::Node(fault) => fault.describe_end(&stage.system.names),
        AnyFault::Service(ServiceFault::SlowDns { .. } | ServiceFault::FailDns { .. }) => {
            Some("DNS is normal again".to_owned())
        }
        AnyFault::Service(ServiceFault::Command { undo: Some(undo), .. }) => {
            Some(format!("undo: `{}`", crate::scenario::one_line(undo)))
        }
        AnyFault::Service(_) => None,
    }
}
