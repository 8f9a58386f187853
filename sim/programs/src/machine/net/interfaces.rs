//! The network interfaces of a host: `lo` and `eth0`. glibc and Go list them with netlink, and the
//! JVM with `ioctl`. The layouts are those of rtnetlink(7) and netdevice(7).

use super::address::{self, Address, AddressPlan};
use super::stack::Family;
use crate::machine::trace::tracee::{Errno, SysResult};
use splitbrain::NodeId;
use std::net::{Ipv4Addr, Ipv6Addr};

// The indexes of the interfaces.
pub(crate) const LOOPBACK: i32 = 1;
pub(crate) const ETHERNET: i32 = 2;

const NAMES: [(i32, &str); 2] = [(LOOPBACK, "lo"), (ETHERNET, "eth0")];

/// The size of `ifreq`, which starts with a name of 16 bytes.
pub(crate) const REQUEST_BYTES: usize = 40;

pub(crate) fn name(index: i32) -> Option<&'static str> {
    NAMES.iter().find(|it| it.0 == index).map(|it| it.1)
}

pub(crate) fn index(name: &[u8]) -> Option<i32> {
    NAMES.iter().find(|it| it.1.as_bytes() == name).map(|it| it.0)
}

pub(crate) fn mtu_bytes(index: i32) -> usize {
    if index == LOOPBACK { 65_536 } else { 1500 }
}

struct Interface {
    index: i32,
    name: &'static str,
    /// The `ARPHRD_` constant.
    hardware: u16,
    mac: [u8; 6],
    flags: i32,
    ipv4: Ipv4Addr,
    ipv6: (Ipv6Addr, u8),
}

/// A host in its network.
type Host<'a> = (NodeId, &'a AddressPlan);

fn interfaces((host, addresses): Host<'_>) -> [Interface; 2] {
    let up = libc::IFF_UP | libc::IFF_RUNNING;
    let [a, b, c, d] = addresses.ipv4(host).octets();
    [
        Interface {
            index: LOOPBACK,
            name: NAMES[0].1,
            hardware: libc::ARPHRD_LOOPBACK,
            mac: [0; 6],
            flags: up | libc::IFF_LOOPBACK,
            ipv4: Ipv4Addr::LOCALHOST,
            ipv6: (Ipv6Addr::LOCALHOST, 128),
        },
        Interface {
            index: ETHERNET,
            name: NAMES[1].1,
            hardware: libc::ARPHRD_ETHER,
            mac: [2, 0, a, b, c, d],
            flags: up | libc::IFF_BROADCAST | libc::IFF_MULTICAST,
            ipv4: addresses.ipv4(host),
            ipv6: (address::ipv6(host), 64),
        },
    ]
}

fn attribute(kind: u16, value: &[u8]) -> Vec<u8> {
    let mut bytes = [&(4 + value.len() as u16).to_le_bytes(), &kind.to_le_bytes(), value].concat();
    bytes.resize(bytes.len().next_multiple_of(4), 0);
    bytes
}

impl Interface {
    fn link_message(&self) -> Vec<u8> {
        [
            &[0, 0][..],
            &self.hardware.to_le_bytes(),
            &self.index.to_le_bytes(),
            &self.flags.to_le_bytes(),
            &[0; 4],
            &attribute(libc::IFLA_IFNAME, format!("{}\0", self.name).as_bytes()),
            &attribute(libc::IFLA_MTU, &(mtu_bytes(self.index) as u32).to_le_bytes()),
            &attribute(libc::IFLA_ADDRESS, &self.mac),
        ]
        .concat()
    }

    fn address_message(&self, family: i32, prefix_bits: u8, ip: &[u8]) -> Vec<u8> {
        let scope =
            if self.index == LOOPBACK { libc::RT_SCOPE_HOST } else { libc::RT_SCOPE_UNIVERSE };
        let head = [family as u8, prefix_bits, 0x80, scope];
        let local =
            if family == libc::AF_INET { attribute(libc::IFA_LOCAL, ip) } else { Vec::new() };
        [&head[..], &self.index.to_le_bytes(), &attribute(libc::IFA_ADDRESS, ip), &local].concat()
    }
}

fn socket_address(ip: Ipv4Addr) -> Vec<u8> {
    Address::encode(Some(&Address::Ip((ip, 0).into())), Family::Ipv4)
}

/// Answers a request for all links or addresses. All other lists, such as routes, are empty. As in a
/// container, nobody may change anything.
pub(crate) fn answer_netlink(host: Host<'_>, request: &[u8]) -> SysResult<Vec<u8>> {
    let head: &[u8; 17] = request.first_chunk().ok_or(Errno(libc::EINVAL))?;
    let message = |kind: u16, flags: i32, body: &[u8]| {
        let start = [&(16 + body.len() as u32).to_le_bytes()[..], &kind.to_le_bytes()].concat();
        // The sequence number of the request, and the port of the socket.
        [&start[..], &(flags as u16).to_le_bytes(), &head[8..12], &[0; 4], body].concat()
    };
    let kind = u16::from_le_bytes([head[4], head[5]]);
    // The types come in groups of four: new, delete, get and set.
    if kind % 4 != libc::RTM_GETLINK % 4 {
        let error = [&(-libc::EPERM).to_le_bytes(), &head[..16]].concat();
        return Ok(message(libc::NLMSG_ERROR as u16, 0, &error));
    }
    let mut bytes = Vec::new();
    let mut add = |kind: u16, body: &[u8]| bytes.extend(message(kind, libc::NLM_F_MULTI, body));
    for interface in interfaces(host) {
        let (v4, (v6, prefix_bits)) = (interface.ipv4.octets(), interface.ipv6);
        if kind == libc::RTM_GETLINK {
            add(libc::RTM_NEWLINK, &interface.link_message());
        }
        let all = [(libc::AF_INET, 8, &v4[..]), (libc::AF_INET6, prefix_bits, &v6.octets())];
        for (family, bits, ip) in all {
            if kind == libc::RTM_GETADDR && [libc::AF_UNSPEC, family].contains(&head[16].into()) {
                add(libc::RTM_NEWADDR, &interface.address_message(family, bits, ip));
            }
        }
    }
    add(libc::NLMSG_DONE as u16, &[0; 4]);
    Ok(bytes)
}

impl Interface {
    fn request(&self, value: &[u8]) -> [u8; REQUEST_BYTES] {
        let mut bytes = [0; REQUEST_BYTES];
        bytes[..self.name.len()].copy_from_slice(self.name.as_bytes());
        bytes[16..16 + value.len()].copy_from_slice(value);
        bytes
    }
}

/// The answer to `SIOCGIFCONF`.
pub(crate) fn list(host: Host<'_>) -> Vec<[u8; REQUEST_BYTES]> {
    interfaces(host).iter().map(|it| it.request(&socket_address(it.ipv4))).collect()
}

/// Answers an `ioctl` about one interface.
pub(crate) fn answer_request(
    host: Host<'_>,
    request: u64,
    bytes: &mut [u8; REQUEST_BYTES],
) -> SysResult<()> {
    let is_meant = |interface: &Interface| match request {
        libc::SIOCGIFNAME => bytes[16..].starts_with(&interface.index.to_le_bytes()),
        _ => bytes.split(|&byte| byte == 0).next() == Some(interface.name.as_bytes()),
    };
    let interface = interfaces(host).into_iter().find(is_meant).ok_or(Errno(libc::ENODEV))?;
    *bytes = interface.request(&match request {
        libc::SIOCGIFFLAGS => interface.flags.to_le_bytes().to_vec(),
        libc::SIOCGIFNAME | libc::SIOCGIFINDEX => interface.index.to_le_bytes().to_vec(),
        libc::SIOCGIFMTU => mtu_bytes(interface.index).to_le_bytes().to_vec(),
        libc::SIOCGIFADDR => socket_address(interface.ipv4),
        libc::SIOCGIFBRDADDR => socket_address(address::BROADCAST),
        libc::SIOCGIFNETMASK => socket_address(Ipv4Addr::new(255, 0, 0, 0)),
        libc::SIOCGIFHWADDR => [&interface.hardware.to_le_bytes()[..], &interface.mac].concat(),
        _ => return Err(Errno(libc::EOPNOTSUPP)),
    });
    Ok(())
}
