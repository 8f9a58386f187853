//! Changes of a service that take several steps: rolling upgrades, and new and removed replicas.

use super::hosts::Hosts;
use super::stage::{Stage, Task};
use splitbrain_core::{NodeId, Status, Time};
use std::collections::{BTreeMap, BTreeSet, VecDeque};

#[derive(Clone, Debug, Default)]
pub(super) struct Changes {
    /// For each service, the replicas that wait for their upgrade, each with its new command.
    waiting: BTreeMap<String, VecDeque<(NodeId, Option<String>)>>,
    /// The replicas whose upgrade has begun, and that are not ready again.
    upgrading: BTreeSet<NodeId>,
    /// The replicas that run `on_remove`, and when they are stopped anyway.
    leaving: BTreeMap<NodeId, Time>,
    /// The removed replicas whose programs have not ended yet.
    removed: BTreeSet<NodeId>,
}

impl Changes {
    pub(super) fn upgrade(&mut self, stage: &Stage<'_>, host: NodeId, command: Option<String>) {
        if let Some(member) = stage.system.member(host) {
            self.waiting.entry(member.group.name.clone()).or_default().push_back((host, command));
        }
    }

    pub(super) fn can_add(&self, stage: &Stage<'_>, host: NodeId) -> bool {
        stage.system.service(host).is_some()
            && !stage.members.contains(&host)
            && !self.removed.contains(&host)
    }

    pub(super) fn add(stage: &mut Stage<'_>, hosts: &mut Hosts, host: NodeId) {
        stage.members.insert(host);
        stage.added.insert(host);
        stage.publish_names();
        hosts.start_again(stage, host);
    }

    /// Returns those of these replicas that can go, so that each service keeps its minimum.
    pub(super) fn removable(&self, stage: &Stage<'_>, hosts: &[NodeId]) -> Vec<NodeId> {
        let mut staying = stage.members.clone();
        staying.retain(|host| !self.leaving.contains_key(host));
        let can_go = |host: &NodeId| {
            let (member, service) = (stage.system.member(*host), stage.system.service(*host));
            let count =
                member.map_or(0, |it| it.group.hosts().filter(|it| staying.contains(it)).count());
            service.is_some_and(|service| count > service.replicas_min) && staying.remove(host)
        };
        hosts.iter().copied().filter(can_go).collect()
    }

    pub(super) fn remove(&mut self, stage: &mut Stage<'_>, hosts: &Hosts, host: NodeId) {
        let Some(service) = stage.system.service(host) else { return };
        if let Some(text) =
            service.on_remove.as_ref().filter(|_| hosts[host].status != Status::Down)
        {
            stage.start(host, Task::OnRemove, &stage.command(host, text));
        }
        self.leaving.insert(host, stage.now() + service.stop_grace_period.0);
    }

    pub(super) fn next_due(&self) -> Option<Time> {
        self.leaving.values().copied().min()
    }

    /// Says which change is not finished.
    pub(super) fn unfinished(&self, stage: &Stage<'_>) -> Option<String> {
        let waiting = self.waiting.values().filter_map(VecDeque::front).map(|(host, _)| host);
        let upgrade = self.upgrading.iter().chain(waiting).map(|host| (host, "upgrade"));
        let removal = self.leaving.keys().chain(&self.removed).map(|host| (host, "removal"));
        let (host, change) = upgrade.chain(removal).next()?;
        Some(format!("the {change} of {} is not finished", stage.name(*host)))
    }

    /// Takes the steps that are possible now. Returns whether there were any.
    pub(super) fn act(&mut self, stage: &mut Stage<'_>, hosts: &mut Hosts) -> bool {
        let mut has_acted = false;
        let has_left = |host: &NodeId, until: &mut Time| {
            *until <= stage.now() || stage.running(*host, Task::OnRemove).is_empty()
        };
        for (host, _) in self.leaving.extract_if(.., has_left).collect::<Vec<_>>() {
            stage.members.remove(&host);
            stage.publish_names();
            hosts.ask_to_stop(stage, host);
            has_acted |= self.removed.insert(host);
        }
        for host in self
            .removed
            .extract_if(.., |host| hosts[*host].status == Status::Down)
            .collect::<Vec<_>>()
        {
            hosts.clear_disk(stage, host);
            hosts[host].halted = None;
        }
        self.upgrading.retain(|host| stage.members.contains(host) && !hosts.is_ready(*host));
        for (name, waiting) in &mut self.waiting {
            let group = stage.system.group(name);
            while !self.upgrading.iter().any(|host| group.is_some_and(|it| it.contains(*host)))
                && let Some((host, command)) = waiting.pop_front()
            {
                if command.is_some() {
                    hosts[host].command = command;
                }
                if stage.members.contains(&host) {
                    stage.note(host, || "restarts for its upgrade".to_owned());
                    hosts.ask_to_stop(stage, host);
                    has_acted |= self.upgrading.insert(host);
                }
            }
        }
        has_acted
    }
}
