//! Gives each replica of a system its host.
//!
//! The replicas of the services are the servers of the cluster, and those of the drivers are its
//! clients. The hosts of jobs and that of the harness follow them, so no fault selects these.

use super::{DriverSpec, ServiceSpec, SystemSpec};
use crate::node_names::NodeNames;
use crate::scenario::{ClusterSpec, Victims, did_you_mean};
use splitbrain_core::NodeId;
use std::collections::BTreeSet;
use std::net::Ipv4Addr;
use std::ops::Range;

/// The name of the host that runs the checks of properties, the DNS server and the control server.
pub(crate) const HARNESS_HOST: &str = "splitbrain";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Role {
    Service,
    Driver,
    Job,
}

/// The hosts of one service or driver.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Group {
    pub(crate) name: String,
    pub(crate) role: Role,
    /// The number of hosts that run at first. The others wait for a fault that adds them.
    pub(crate) replicas: usize,
    indexes: Range<usize>,
}

impl Group {
    pub(crate) fn hosts(&self) -> impl Iterator<Item = NodeId> + Clone + use<> {
        self.indexes.clone().map(NodeId::from_index)
    }

    pub(crate) fn contains(&self, host: NodeId) -> bool {
        self.indexes.contains(&host.index())
    }
}

/// The place of a host in its group.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Member<'a> {
    pub(crate) group: &'a Group,
    /// Counted from 0.
    pub(crate) replica: usize,
}

/// A valid description of a system, and its hosts.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct System {
    pub(crate) spec: SystemSpec,
    /// Whether the scenario has the released short form, with equal servers and clients. Its hosts
    /// are called n1, n2, .., they all start at once, and there is no host of the harness.
    pub(crate) is_short_form: bool,
    /// In the order of their hosts.
    pub(crate) groups: Vec<Group>,
    pub(crate) names: NodeNames,
    /// The IPv4 addresses of each host.
    pub(crate) addresses: Vec<Vec<Ipv4Addr>>,
}

impl System {
    pub(crate) fn new(spec: SystemSpec, is_short_form: bool) -> System {
        let services = |job: bool, role| {
            let all = spec.services.iter().filter(move |(_, service)| service.job == job);
            all.map(move |(name, it)| (name, role, it.replicas, it.replicas_max))
        };
        let drivers = spec.drivers.iter().map(|(name, it)| (name, Role::Driver, it.replicas, None));
        let all = services(false, Role::Service).chain(drivers).chain(services(true, Role::Job));
        let (mut groups, mut names) = (Vec::new(), Vec::new());
        for (name, role, replicas, replicas_max) in all {
            let (first, count) = (names.len(), replicas_max.unwrap_or(replicas));
            names.extend((1..=count).map(|number| match count {
                1 => name.clone(),
                _ => format!("{name}-{number}"),
            }));
            groups.push(Group { name: name.clone(), role, replicas, indexes: first..names.len() });
        }
        names.push(HARNESS_HOST.to_owned());
        let names = if is_short_form { NodeNames::NUMBERED } else { NodeNames::new(names) };
        let system = System { spec, is_short_form, groups, names, addresses: Vec::new() };
        System { addresses: system.assign_addresses(), ..system }
    }

    fn count(&self, role: Role) -> usize {
        let groups = self.groups.iter().filter(|group| group.role == role);
        groups.map(|group| group.indexes.len()).sum()
    }

    pub(crate) fn cluster(&self) -> ClusterSpec {
        ClusterSpec::of(self.count(Role::Service), self.count(Role::Driver))
    }

    /// The number of all hosts, including those of jobs and of the harness.
    pub(crate) fn hosts(&self) -> usize {
        self.groups.last().map_or(0, |group| group.indexes.end) + usize::from(!self.is_short_form)
    }

    /// The hosts that belong to their group at the start.
    pub(crate) fn initial_members(&self) -> BTreeSet<NodeId> {
        self.groups.iter().flat_map(|group| group.hosts().take(group.replicas)).collect()
    }

    pub(crate) fn harness_host(&self) -> Option<NodeId> {
        (!self.is_short_form).then(|| NodeId::from_index(self.hosts() - 1))
    }

    /// The texts of the key `fail_on_log` that applies to a host.
    pub(crate) fn forbidden_texts(&self, host: NodeId) -> &[String] {
        let of_service = self.service(host).map(|it| &it.fail_on_log);
        let texts = of_service.or_else(|| self.driver(host).map(|it| &it.fail_on_log));
        texts.map_or(&[], |texts| texts.as_slice())
    }

    /// The texts of all keys that look for something in logs.
    pub(crate) fn watched_texts(&self) -> Vec<String> {
        let mut texts: Vec<&String> =
            self.all_hosts().flat_map(|it| self.forbidden_texts(it)).collect();
        for service in self.spec.services.values() {
            texts.extend(&service.leader);
            if let Some(super::Ready::Log(text)) = &service.ready {
                texts.push(text);
            }
        }
        texts.into_iter().cloned().collect()
    }

    /// Returns `None` for the host of the harness.
    pub(crate) fn member(&self, host: NodeId) -> Option<Member<'_>> {
        let group = self.groups.iter().find(|group| group.contains(host))?;
        Some(Member { group, replica: host.index() - group.indexes.start })
    }

    pub(crate) fn group(&self, name: &str) -> Option<&Group> {
        self.groups.iter().find(|group| group.name == name)
    }

    /// Returns the service or the job of a host.
    pub(crate) fn service(&self, host: NodeId) -> Option<&ServiceSpec> {
        self.spec.services.get(&self.member(host)?.group.name)
    }

    pub(crate) fn driver(&self, host: NodeId) -> Option<&DriverSpec> {
        self.spec.drivers.get(&self.member(host)?.group.name)
    }

    /// The service to which a driver sends its operations. A single service needs no name.
    pub(crate) fn target(&self, driver: &DriverSpec) -> Option<&Group> {
        let mut services = self.groups.iter().filter(|group| group.role == Role::Service);
        match &driver.target {
            Some(name) => services.find(|group| group.name == *name),
            None => services.next().filter(|_| services.next().is_none()),
        }
    }

    /// The hosts of the drivers for which the harness generates operations.
    pub(crate) fn clients(&self) -> Vec<NodeId> {
        let has_workload =
            |host: &NodeId| self.driver(*host).is_some_and(|it| it.workload.is_some());
        self.groups.iter().flat_map(Group::hosts).filter(has_workload).collect()
    }

    /// Returns the hosts that faults can hit under this name: that of a service, a driver or a host.
    pub(crate) fn hosts_named(&self, name: &str) -> Result<Vec<NodeId>, String> {
        let groups = || self.groups.iter().filter(|group| group.role != Role::Job);
        if let Some(group) = groups().find(|group| group.name == name) {
            return Ok(group.hosts().collect());
        }
        let is_named = |host: &NodeId| {
            self.member(*host).is_some_and(|Member { group, replica }| {
                name.strip_prefix(&group.name) == Some(&format!("-{}", replica + 1))
            })
        };
        if let Some(host) = groups().flat_map(Group::hosts).find(is_named) {
            return Ok(vec![host]);
        }
        if self.group(name).is_some() {
            return Err(format!(
                "`{name}` is a job, which faults do not touch: expected a service"
            ));
        }
        let hosts: Vec<String> =
            groups().flat_map(Group::hosts).map(|it| self.names.of(it)).collect();
        let names: Vec<&str> = groups().map(|group| group.name.as_str()).collect();
        let hint =
            did_you_mean(name, names.iter().copied().chain(hosts.iter().map(String::as_str)));
        Err(format!(
            "`{name}` is not a service, a driver or a host: expected one of {}{hint}",
            names.join(", ")
        ))
    }

    /// Reads victims such as `one of api, db`. Returns how to choose, and among which hosts. Names
    /// without a quantity mean all their hosts.
    pub(crate) fn selection(&self, text: &str) -> Result<(Victims, Vec<NodeId>), String> {
        use Victims::{All, Follower, Leader, Majority, Minority, One, Rolling};
        let (quantity, names) = text.split_once(" of ").unwrap_or(("all", text));
        let Ok(quantity @ (One | Minority | Majority | All | Rolling | Leader | Follower)) =
            Victims::try_from(quantity.trim().to_owned())
        else {
            return Err(format!(
                "`{quantity}` cannot choose among hosts: expected one, minority, majority, all, \
                 rolling, leader or follower"
            ));
        };
        let mut hosts = BTreeSet::new();
        for name in names.split(',') {
            hosts.extend(self.hosts_named(name.trim())?);
        }
        Ok((quantity, hosts.into_iter().collect()))
    }
}
