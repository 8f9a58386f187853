//! The addresses of hosts and sockets.

use super::stack::{Family, Protocol};
use crate::machine::trace::tracee::{Errno, SysResult};
use splitbrain::NodeId;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::rc::Rc;

const IPV4_NETWORK: u32 = 10 << 24;
const IPV6_NETWORK: u128 = 0xfd00 << 112;
/// The size of `sun_path`.
const PATH_BYTES_MAX: usize = 108;
pub(crate) const BROADCAST: Ipv4Addr = Ipv4Addr::new(10, 255, 255, 255);

/// n1 is `fd00::1`.
pub(crate) fn ipv6(host: NodeId) -> Ipv6Addr {
    Ipv6Addr::from_bits(IPV6_NETWORK + host.index() as u128 + 1)
}

/// The addresses of all hosts, and which of them reach each other. Clones share the data.
#[derive(Clone, Debug)]
pub(crate) struct AddressPlan(Rc<Plan>);

#[derive(Debug)]
struct Plan {
    /// The address from which each host sends.
    of_hosts: Vec<Ipv4Addr>,
    hosts: BTreeMap<Ipv4Addr, NodeId>,
    separated: BTreeSet<(NodeId, NodeId)>,
}

impl AddressPlan {
    /// n1 is 10.0.0.1, as in the other engines.
    pub(crate) fn numbered(hosts: usize) -> AddressPlan {
        let of_host = |number| vec![Ipv4Addr::from_bits(IPV4_NETWORK + number as u32)];
        AddressPlan::new(&(1..=hosts).map(of_host).collect::<Vec<_>>(), BTreeSet::new())
    }

    /// Each host needs at least one address, and sends from its first one.
    pub(crate) fn new(all: &[Vec<Ipv4Addr>], separated: BTreeSet<(NodeId, NodeId)>) -> AddressPlan {
        let numbered = all.iter().enumerate();
        let hosts =
            numbered.flat_map(|(at, own)| own.iter().map(move |it| (*it, NodeId::from_index(at))));
        let of_hosts = all.iter().map(|own| own[0]).collect();
        AddressPlan(Rc::new(Plan { of_hosts, hosts: hosts.collect(), separated }))
    }

    /// A host that does not exist has an address, too, at which nothing answers.
    pub(crate) fn ipv4(&self, host: NodeId) -> Ipv4Addr {
        let numbered = Ipv4Addr::from_bits(IPV4_NETWORK + host.index() as u32 + 1);
        self.0.of_hosts.get(host.index()).copied().unwrap_or(numbered)
    }

    pub(crate) fn connects(&self, from: NodeId, to: NodeId) -> bool {
        !self.0.separated.contains(&(from, to))
    }

    /// Returns the host that a packet from `from` to this address reaches.
    pub(crate) fn route(&self, from: NodeId, to: IpAddr) -> Option<NodeId> {
        let host = match to {
            _ if to.is_loopback() || to.is_unspecified() => return Some(from),
            IpAddr::V4(ip) => *self.0.hosts.get(&ip)?,
            IpAddr::V6(ip) => {
                let index = usize::try_from(ip.to_bits().checked_sub(IPV6_NETWORK + 1)?).ok();
                NodeId::from_index(index.filter(|&index| index < self.0.of_hosts.len())?)
            }
        };
        self.connects(from, host).then_some(host)
    }

    /// Returns the source address of a packet from a host to this address.
    pub(crate) fn source(&self, host: NodeId, to: IpAddr) -> IpAddr {
        match (to, to.is_loopback() || to.is_unspecified()) {
            (IpAddr::V4(_), true) => Ipv4Addr::LOCALHOST.into(),
            (IpAddr::V6(_), true) => Ipv6Addr::LOCALHOST.into(),
            (IpAddr::V4(_), false) => self.ipv4(host).into(),
            (IpAddr::V6(_), false) => ipv6(host).into(),
        }
    }
}

pub(crate) fn is_broadcast(ip: IpAddr) -> bool {
    [BROADCAST, Ipv4Addr::BROADCAST].map(IpAddr::from).contains(&ip)
}

/// Returns whether an address is a broadcast or a multicast.
pub(crate) fn is_for_many(ip: IpAddr) -> bool {
    ip.is_multicast() || is_broadcast(ip)
}

/// Returns whether each host gets the packets for an address, without joining a group.
pub(crate) fn is_for_all(ip: IpAddr) -> bool {
    is_broadcast(ip)
        || ip == Ipv4Addr::new(224, 0, 0, 1)
        || ip == Ipv6Addr::new(0xff02, 0, 0, 0, 0, 0, 0, 1)
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Address {
    /// An IPv4 address is always stored as such, even for an IPv6 socket.
    Ip(SocketAddr),
    /// A path, or an abstract name that starts with a zero.
    Unix(Vec<u8>),
    Netlink,
    /// `AF_UNSPEC`.
    Unspecified,
}

impl Address {
    pub(crate) fn ip(&self) -> Option<SocketAddr> {
        if let Address::Ip(address) = self { Some(*address) } else { None }
    }

    /// Reads a `sockaddr`, which must fit the socket.
    pub(crate) fn parse(bytes: &[u8], family: Family, protocol: Protocol) -> SysResult<Address> {
        const INVALID: Errno = Errno(libc::EINVAL);
        let (&given, rest) = bytes.split_first_chunk().ok_or(INVALID)?;
        let ip = |ip: IpAddr, port: [u8; 2]| {
            Ok(Address::Ip(SocketAddr::new(ip.to_canonical(), u16::from_be_bytes(port))))
        };
        let (short, long) = (rest.first_chunk::<14>(), rest.first_chunk::<22>());
        match (family, i32::from(u16::from_le_bytes(given)), short, long) {
            (_, libc::AF_UNSPEC, ..) => Ok(Address::Unspecified),
            (Family::Netlink, libc::AF_NETLINK, ..) => Ok(Address::Netlink),
            (Family::Unix, libc::AF_UNIX, ..) if rest.len() <= PATH_BYTES_MAX => {
                let end = rest.iter().position(|&byte| byte == 0).filter(|&end| end > 0);
                Ok(Address::Unix(rest[..end.unwrap_or(rest.len())].to_vec()))
            }
            (Family::Ipv4 | Family::Ipv6, libc::AF_INET, Some(&[high, low, a, b, c, d, ..]), _)
                if family == Family::Ipv4 || protocol == Protocol::Udp =>
            {
                ip([a, b, c, d].into(), [high, low])
            }
            (Family::Ipv6, libc::AF_INET6, _, Some(&[high, low, _, _, _, _, address @ ..])) => {
                ip(address.into(), [high, low])
            }
            (Family::Ipv4, _, Some(_), _) | (Family::Ipv6, _, _, Some(_)) => {
                Err(Errno(libc::EAFNOSUPPORT))
            }
            _ => Err(INVALID),
        }
    }

    /// Writes a `sockaddr` for a socket of this family. `None` is the address of an unbound socket.
    pub(crate) fn encode(address: Option<&Address>, family: Family) -> Vec<u8> {
        let ip = address.and_then(Address::ip);
        let port = ip.map_or(0, |ip| ip.port()).to_be_bytes();
        let (v4, v6) = match ip.map(|ip| ip.ip()) {
            Some(IpAddr::V4(ip)) => (ip, ip.to_ipv6_mapped()),
            Some(IpAddr::V6(ip)) => (Ipv4Addr::UNSPECIFIED, ip),
            None => (Ipv4Addr::UNSPECIFIED, Ipv6Addr::UNSPECIFIED),
        };
        let mut bytes = (family.number() as u16).to_le_bytes().to_vec();
        match (family, address) {
            (Family::Ipv4, _) => bytes.extend([&port[..], &v4.octets(), &[0; 8]].concat()),
            (Family::Ipv6, _) => bytes.extend([&port[..], &[0; 4], &v6.octets(), &[0; 4]].concat()),
            (Family::Netlink, _) => bytes.extend([0; 10]),
            (_, Some(Address::Unix(name))) => {
                bytes.extend(name);
                bytes.extend(name.first().filter(|&&first| first != 0).map(|_| 0));
            }
            _ => {}
        }
        bytes
    }
}
