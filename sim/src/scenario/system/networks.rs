//! Which hosts reach each other, and under which addresses and names.

use super::container::Attachment;
use super::{Container, HARNESS_HOST, System};
use crate::service::ip;
use splitbrain_core::NodeId;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr};

/// The hosts of each name.
pub(crate) type Names = BTreeMap<String, Vec<NodeId>>;

impl System {
    pub(crate) fn all_hosts(&self) -> impl Iterator<Item = NodeId> + Clone + use<> {
        (0..self.hosts()).map(NodeId::from_index)
    }

    /// `None` for a host that is in all networks.
    fn networks(&self, host: NodeId) -> Option<&BTreeMap<String, Attachment>> {
        self.container(host)?.networks.as_ref()
    }

    fn reaches(&self, from: NodeId, to: NodeId) -> bool {
        match (self.networks(from), self.networks(to)) {
            _ if from == to => true,
            (Some(own), Some(other)) => own.keys().any(|name| other.contains_key(name)),
            (Some(only), None) | (None, Some(only)) => !only.is_empty(),
            (None, None) => true,
        }
    }

    /// The pairs of hosts without a common network, in both directions.
    pub(crate) fn separated(&self) -> BTreeSet<(NodeId, NodeId)> {
        let pairs = self.all_hosts().flat_map(|from| self.all_hosts().map(move |to| (from, to)));
        pairs.filter(|&(from, to)| !self.reaches(from, to)).collect()
    }

    /// The addresses of each host. It sends from the first one. A host without a fixed address has
    /// the usual one, or a later one if another host has taken that.
    pub(super) fn assign_addresses(&self) -> Vec<Vec<Ipv4Addr>> {
        let fixed = |host| self.container(host).into_iter().flat_map(Container::fixed_addresses);
        let taken: BTreeSet<Ipv4Addr> = self.all_hosts().flat_map(fixed).collect();
        let free = |host| match ip(host) {
            IpAddr::V4(address) if !taken.contains(&address) => Some(address),
            _ => None,
        };
        let mut spare = (self.hosts()..).map(NodeId::from_index).filter_map(free);
        let assign = |host| match fixed(host).collect::<Vec<_>>() {
            own if own.is_empty() => free(host).or_else(|| spare.next()).into_iter().collect(),
            own => own,
        };
        self.all_hosts().map(assign).collect()
    }

    pub(crate) fn address(&self, host: NodeId) -> Ipv4Addr {
        self.addresses[host.index()][0]
    }

    /// The names of services and replicas, as a host that is in all networks knows them.
    pub(crate) fn host_names(&self, members: &BTreeSet<NodeId>) -> Names {
        let mut names = Names::new();
        names.extend(self.harness_host().map(|host| (HARNESS_HOST.to_owned(), vec![host])));
        for group in &self.groups {
            let replicas = group.hosts().zip(1..).filter(|(host, _)| members.contains(host));
            for (host, number) in replicas {
                names.insert(format!("{}-{number}", group.name), vec![host]);
                names.entry(group.name.clone()).or_default().push(host);
            }
        }
        names
    }

    /// The names that one host knows: those of `all` that it reaches, the aliases in its networks, and
    /// its links.
    pub(crate) fn names_for(
        &self,
        asker: NodeId,
        all: &Names,
        members: &BTreeSet<NodeId>,
    ) -> Names {
        let mut names = all.clone();
        for hosts in names.values_mut() {
            hosts.retain(|&host| self.reaches(asker, host));
        }
        let is_in =
            |network: &String| self.networks(asker).is_none_or(|it| it.contains_key(network));
        for &host in members {
            let common = self.networks(host).into_iter().flatten().filter(|(name, _)| is_in(name));
            for alias in common.flat_map(|(_, attachment)| &attachment.aliases) {
                let hosts = names.entry(alias.to_ascii_lowercase()).or_default();
                hosts.extend((!hosts.contains(&host)).then_some(host));
            }
        }
        for (alias, service) in self.container(asker).into_iter().flat_map(|it| &it.links) {
            let hosts = names.get(service).cloned().unwrap_or_default();
            names.insert(alias.to_ascii_lowercase(), hosts);
        }
        names
    }
}
