//! The names of the hosts, and the files that tell programs how to look them up.

use super::Machine;
use super::net::address::AddressPlan;
use splitbrain::NodeId;
use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::io;
use std::net::IpAddr;

/// The limit of a label in DNS. `uname` has room for one more byte.
const NAME_BYTES_MAX: usize = 63;

#[derive(Clone)]
pub(super) struct Names {
    of_hosts: Vec<String>,
    pub(super) addresses: AddressPlan,
    /// Further lines of `/etc/hosts`.
    extra: BTreeMap<NodeId, BTreeMap<String, IpAddr>>,
    /// The host that programs ask. Without one, `/etc/hosts` has all names.
    dns_server: Option<NodeId>,
}

impl Names {
    pub(super) fn new(hosts: usize) -> Names {
        let of_hosts = (0..hosts).map(|index| NodeId::from_index(index).to_string()).collect();
        let addresses = AddressPlan::numbered(hosts);
        Names { of_hosts, addresses, extra: BTreeMap::new(), dns_server: None }
    }

    pub(super) fn of(&self, host: NodeId) -> &str {
        &self.of_hosts[host.index()]
    }

    pub(super) fn hosts(&self) -> impl Iterator<Item = NodeId> + use<> {
        (0..self.of_hosts.len()).map(NodeId::from_index)
    }

    /// Returns the content of a file about names on this host.
    pub(super) fn file(&self, path: &str, own: NodeId) -> Option<String> {
        Some(match (path, self.dns_server) {
            ("/etc/hostname" | "/proc/sys/kernel/hostname", _) => format!("{}\n", self.of(own)),
            ("/etc/hosts", server) => {
                let mut text = "127.0.0.1 localhost\n::1 ip6-localhost\n".to_owned();
                for host in self.hosts().filter(|&host| server.is_none() || host == own) {
                    let _ = writeln!(text, "{} {}", self.addresses.ipv4(host), self.of(host));
                }
                for (name, address) in self.extra.get(&own).into_iter().flatten() {
                    let _ = writeln!(text, "{address} {name}");
                }
                text
            }
            ("/etc/nsswitch.conf", server) => {
                let hosts = if server.is_some() { "files dns" } else { "files" };
                format!(
                    "passwd: files\ngroup: files\nhosts: {hosts}\nservices: files\nprotocols: files\n"
                )
            }
            ("/etc/resolv.conf", None) => String::new(),
            ("/etc/resolv.conf", Some(server)) => {
                format!("nameserver {}\noptions ndots:0\n", self.addresses.ipv4(server))
            }
            _ => return None,
        })
    }
}

impl Machine {
    /// Gives a host another name than n1, n2 and so on. Call it before the programs of the host start.
    pub(crate) fn set_host_name(&mut self, host: NodeId, name: &str) -> io::Result<()> {
        let is_allowed = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.');
        let has_labels = name.split('.').all(|label| !label.is_empty());
        if name.len() > NAME_BYTES_MAX || !has_labels || !name.chars().all(is_allowed) {
            let expected = format!("1 to {NAME_BYTES_MAX} letters, digits, `-`, `_` or inner dots");
            let text = format!("{name:?} cannot be the name of a host: expected {expected}");
            return Err(io::Error::new(io::ErrorKind::InvalidInput, text));
        }
        name.clone_into(&mut self.names.of_hosts[host.index()]);
        Ok(())
    }

    /// Replaces the numbered addresses. Call it before any socket exists.
    pub(crate) fn set_addresses(&mut self, addresses: AddressPlan) {
        self.hosts.iter_mut().for_each(|host| host.stack.addresses = addresses.clone());
        self.names.addresses = addresses;
    }

    pub(crate) fn address_of(&self, host: NodeId) -> IpAddr {
        self.names.addresses.ipv4(host).into()
    }

    /// Adds names to `/etc/hosts` of a host.
    pub(crate) fn set_extra_names(&mut self, host: NodeId, names: BTreeMap<String, IpAddr>) {
        self.names.extra.insert(host, names);
    }

    /// Makes all programs ask port 53 of this host for all names except for that of their own host.
    pub(crate) fn use_dns(&mut self, server: NodeId) {
        self.names.dns_server = Some(server);
    }
}
