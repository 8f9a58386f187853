//! The networks of a container, and the names that it resolves.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;

use super::{Service, Translator, set_list};
use crate::error::Result;
use crate::node::{Data, Node};

/// Stands for the real machine. RFC 5737 reserves it for documentation, so no host has it.
const HOST_GATEWAY: &str = "192.0.2.1";
const OWN_NETWORK: &str = "each simulated host has its own address; use `networks`";
const NO_IPV6: &str = "simulated hosts have only IPv4";

impl Translator<'_> {
    pub(super) fn networks(&mut self, service: Service<'_>, container: &mut Node) -> Result<()> {
        let node = service.node;
        let mut networks = Node::map([], &node.get("networks").unwrap_or(node).spot);
        if let Some(mode) = node.given("network_mode") {
            let name = match mode.text() {
                "none" => None,
                "bridge" | "default" => Some("bridge"),
                text if text == "host" || text.contains(':') => {
                    let reason = format!("it is `{text}`, but {OWN_NETWORK}");
                    return Err(service.refused(mode, "network_mode", &reason));
                }
                text => {
                    let mut all = self.project.root.entries_of("networks");
                    Some(
                        all.find(|(_, it)| it.text_of("name") == text).map_or(text, |(key, _)| key),
                    )
                }
            };
            if let Some(name) = name {
                networks.set(name, self.attachment(service, &Node::map([], &mode.spot))?);
            }
        }
        for (key, attachment) in node.entries_of("networks") {
            let network = self.project.root.at(&["networks", key]).unwrap_or(attachment);
            if network.text_of("name") == "host" || network.text_of("driver") == "host" {
                let reason = format!("`{key}` is the network of the real machine");
                return Err(service.refused(attachment, "networks", &reason));
            }
            let name = self.networks.get(key).copied().unwrap_or(key);
            networks.set(name, self.attachment(service, attachment)?);
        }
        container.set("networks", networks);
        let mut links = Node::map([], &node.get("links").unwrap_or(node).spot);
        for link in node.items_of("links") {
            if let Some((other, alias)) = link.text().split_once(':')
                && let Some(name) = self.names.get(other).filter(|_| alias != other)
            {
                links.set(alias, Node::new(name.as_str(), &link.spot));
            }
        }
        for (key, table) in [("links", links), ("extra_hosts", self.extra_hosts(service)?)] {
            if table.is_set() {
                container.set(key, table);
            }
        }
        Ok(())
    }

    fn attachment(&mut self, service: Service<'_>, attachment: &Node) -> Result<Node> {
        let node = service.node;
        for (key, reason) in [
            ("ipv6_address", NO_IPV6),
            ("link_local_ips", "a host has one address in each network"),
            ("interface_name", "a simulated host has one interface with a fixed name"),
        ] {
            if let Some(value) = attachment.given(key) {
                return Err(service.refused(value, &format!("networks.{key}"), reason));
            }
        }
        let mut result = Node::map([], &attachment.spot);
        let full = node.given("hostname").zip(node.given("domainname")).map(|(host, domain)| {
            Node::new(Data::Text(format!("{}.{}", host.text(), domain.text())), &domain.spot)
        });
        let own = ["container_name", "hostname"].into_iter().filter_map(|key| node.given(key));
        let all = attachment.items_of("aliases").iter().chain(own).cloned().chain(full);
        let mut aliases = BTreeMap::new();
        for alias in all.chain([Node::new(service.name, &node.spot)]).filter(Node::is_set) {
            self.budget.spend(alias.weight(), &alias.spot)?;
            aliases.entry(alias.text().to_owned()).or_insert(alias);
        }
        aliases.remove(&self.names[service.name]);
        set_list(&mut result, "aliases", aliases.into_values().collect());
        if let Some(address) = attachment.given("ipv4_address") {
            if address.text().parse::<Ipv4Addr>().is_err() {
                let text =
                    format!("is `{}`; expected an address like `172.20.0.5`", address.text());
                return Err(service.invalid(address, "networks.ipv4_address", &text));
            }
            result.set("address", address.clone());
        }
        Ok(result)
    }

    fn extra_hosts(&mut self, service: Service<'_>) -> Result<Node> {
        let mut hosts =
            Node::map([], &service.node.get("extra_hosts").unwrap_or(service.node).spot);
        for item in service.node.items_of("extra_hosts") {
            let (name, mut address) = item.text().split_once('=').unwrap_or_default();
            if address == "host-gateway" {
                let text = format!("has `{name}` for the real machine, which a run cannot reach");
                self.warn(service, item, "extra_hosts", &text);
                address = HOST_GATEWAY;
            }
            if address.parse::<std::net::Ipv6Addr>().is_ok() {
                return Err(service.refused(item, "extra_hosts", NO_IPV6));
            }
            if address.parse::<Ipv4Addr>().is_err() {
                let text = format!("has `{address}`; expected an address like `10.0.0.1`");
                return Err(service.invalid(item, "extra_hosts", &text));
            }
            if hosts.get(name).is_some() {
                let reason = format!("`{name}` has several addresses; expected one");
                return Err(service.refused(item, "extra_hosts", &reason));
            }
            hosts.set(name, Node::new(address, &item.spot));
        }
        Ok(hosts)
    }
}
