//! The options and control messages that change a datagram, or describe one. See ip(7), ipv6(7),
//! udp(7) and RFC 3542.

use super::datagrams::{Envelope, Membership};
use super::options::{self, IP, IPV6, Key, UDP};
use super::ports::device_of;
use super::{Control, Family, Protocol, RawControl, Socket, SocketId, Stack, fail};
use crate::machine::net::address::Address;
use crate::machine::net::interfaces::{self, ETHERNET};
use crate::machine::trace::tracee::{Errno, SysResult};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};

/// `net.ipv4.igmp_max_memberships`.
const MEMBERSHIPS_MAX: usize = 20;

const INVALID: Errno = Errno(libc::EINVAL);

/// How to send a datagram.
#[derive(Clone, Copy)]
pub(super) struct Header {
    pub(super) source: IpAddr,
    /// The index of an interface, or 0.
    pub(super) device: i32,
    pub(super) class: u8,
    pub(super) hops: u8,
    /// 0 unless the datagram is cut into several.
    pub(super) segment_bytes: u16,
    pub(super) forbids_fragments: bool,
    /// Whether the sending host gets a copy of a multicast.
    pub(super) loops: bool,
}

fn field<const N: usize>(bytes: &[u8], offset: usize) -> SysResult<[u8; N]> {
    bytes.get(offset..).and_then(<[u8]>::first_chunk).copied().ok_or(INVALID)
}

fn int(bytes: &[u8], offset: usize) -> SysResult<i32> {
    field(bytes, offset).map(i32::from_le_bytes)
}

fn existing(device: i32) -> SysResult<i32> {
    if device == 0 || interfaces::name(device).is_some() { Ok(device) } else { fail(libc::ENODEV) }
}

impl Header {
    fn apply(&mut self, RawControl { level, kind, bytes }: &RawControl) -> SysResult<()> {
        let whole_int = || <[u8; 4]>::try_from(&bytes[..]).map(i32::from_le_bytes).or(Err(INVALID));
        let byte = |value: i32| u8::try_from(value).or(Err(INVALID));
        let mut choose = |source: IpAddr, device: i32| {
            self.source = if source.is_unspecified() { self.source } else { source };
            self.device = if device == 0 { self.device } else { device };
        };
        match (*level, *kind) {
            (IP, libc::IP_PKTINFO) if bytes.len() == 12 => {
                choose(field::<4>(bytes, 4)?.into(), existing(int(bytes, 0)?)?);
            }
            (IPV6, libc::IPV6_PKTINFO) => {
                let source = IpAddr::from(field::<16>(bytes, 0)?).to_canonical();
                choose(source, existing(int(bytes, 16)?)?);
            }
            (IP, libc::IP_TOS) if bytes.len() == 1 => self.class = bytes[0],
            (IPV6, libc::IPV6_TCLASS | libc::IPV6_HOPLIMIT) if whole_int()? == -1 => {}
            (IP, libc::IP_TOS) | (IPV6, libc::IPV6_TCLASS) => self.class = byte(whole_int()?)?,
            (IP, libc::IP_TTL) if whole_int()? == 0 => return Err(INVALID),
            (IP, libc::IP_TTL) | (IPV6, libc::IPV6_HOPLIMIT) => self.hops = byte(whole_int()?)?,
            (IPV6, libc::IPV6_DONTFRAG) => self.forbids_fragments = whole_int()? != 0,
            (UDP, libc::UDP_SEGMENT) if bytes.len() == 2 => {
                self.segment_bytes = u16::from_le_bytes(field(bytes, 0)?);
            }
            _ => return Err(INVALID),
        }
        Ok(())
    }
}

impl Socket {
    pub(super) fn header(&self, to: SocketAddr, control: &[RawControl]) -> SysResult<Header> {
        let is_multicast = to.ip().is_multicast();
        let get = |v4: Key, v6: Key| self.options.get(if to.is_ipv4() { v4 } else { v6 });
        let (device, hops) = if is_multicast {
            let device = get(options::GROUP_DEVICE, options::GROUP_DEVICE_6);
            (device, get(options::GROUP_HOPS, options::GROUP_HOPS_6))
        } else {
            (0, get(options::HOPS, options::HOPS_6))
        };
        let discovery = get(options::MTU_DISCOVERY, options::MTU_DISCOVERY_6);
        let mut header = Header {
            source: self.ip.local.ip(),
            device: if device == 0 { self.options.get(options::DEVICE) } else { device },
            class: get(options::CLASS, options::CLASS_6) as u8,
            hops: hops as u8,
            segment_bytes: self.options.get(options::UDP_SEGMENT) as u16,
            forbids_fragments: (libc::IP_PMTUDISC_DO..=libc::IP_PMTUDISC_INTERFACE)
                .contains(&discovery)
                || to.is_ipv6() && self.options.is_on(options::NO_FRAGMENTS_6),
            loops: !is_multicast || get(options::GROUP_LOOP, options::GROUP_LOOP_6) != 0,
        };
        // Linux skips the messages for another version of IP.
        let applies = |message: &&RawControl| match (message.level, message.kind) {
            (IPV6, libc::IPV6_PKTINFO) => self.family == Family::Ipv6,
            (level, _) => level == UDP || level == if to.is_ipv4() { IP } else { IPV6 },
        };
        control.iter().filter(applies).try_for_each(|message| header.apply(message))?;
        Ok(header)
    }

    /// Adds the control messages that the socket has asked for, in the order of Linux.
    pub(super) fn describe_arrival(&self, envelope: &Envelope, control: &mut Vec<Control>) {
        let Envelope { to, local, device, class, hops, earlier_drops, .. } = *envelope;
        let mut add = |option: Key, kind: i32, bytes: &dyn Fn() -> Vec<u8>| {
            if self.options.is_on(option) {
                control.push(Control::raw(option.0, kind, &bytes()));
            }
        };
        let int = |value: i32| move || value.to_le_bytes().to_vec();
        let destination = |family| move || Address::encode(Some(&Address::Ip(to)), family);
        if earlier_drops > 0 {
            add(options::REPORT_DROPS, libc::SO_RXQ_OVFL, &int(earlier_drops as i32));
        }
        if let Some(size) = envelope.segment_bytes {
            add(options::UDP_GRO, libc::UDP_GRO, &int(size.into()));
        }
        let long = match to.ip() {
            IpAddr::V4(ip) => ip.to_ipv6_mapped(),
            IpAddr::V6(ip) => ip,
        };
        let info = || [&long.octets()[..], &device.to_le_bytes()].concat();
        add((IPV6, libc::IPV6_RECVPKTINFO), libc::IPV6_PKTINFO, &info);
        if let (IpAddr::V4(to), IpAddr::V4(local)) = (to.ip(), local) {
            let info = || [device.to_le_bytes(), local.octets(), to.octets()].concat();
            add((IP, libc::IP_PKTINFO), libc::IP_PKTINFO, &info);
            add((IP, libc::IP_RECVTTL), libc::IP_TTL, &int(hops.into()));
            add((IP, libc::IP_RECVTOS), libc::IP_TOS, &|| vec![class]);
            add((IP, libc::IP_ORIGDSTADDR), libc::IP_ORIGDSTADDR, &destination(Family::Ipv4));
        } else {
            add((IPV6, libc::IPV6_RECVHOPLIMIT), libc::IPV6_HOPLIMIT, &int(hops.into()));
            add((IPV6, libc::IPV6_RECVTCLASS), libc::IPV6_TCLASS, &int(class.into()));
            add((IPV6, libc::IPV6_ORIGDSTADDR), libc::IPV6_ORIGDSTADDR, &destination(Family::Ipv6));
        }
    }
}

impl Stack {
    /// Returns the interface with this index, or else with this address, or 0 without either.
    fn named_device(&self, index: i32, ip: Ipv4Addr) -> SysResult<i32> {
        match index {
            0 if ip.is_unspecified() => Ok(0),
            0 if self.is_own(ip.into()) => Ok(device_of(ip.into())),
            0 => fail(libc::ENODEV),
            _ => existing(index),
        }
    }

    /// `IP_MULTICAST_IF` takes an `in_addr`, an `ip_mreq` or an `ip_mreqn`.
    pub(super) fn set_group_device(&mut self, id: SocketId, value: &[u8]) -> SysResult<()> {
        let ip = field::<4>(value, if value.len() < 8 { 0 } else { 4 })?;
        let device = self.named_device(int(value, 8).unwrap_or(0), ip.into());
        let device = device.or(fail(libc::EADDRNOTAVAIL))?;
        let options = &mut self.sockets[id].options;
        options.set(options::GROUP_DEVICE, device);
        options.group_source = ip;
        Ok(())
    }

    fn read_membership(&self, (level, name): Key, value: &[u8]) -> SysResult<Membership> {
        if [libc::MCAST_JOIN_GROUP, libc::MCAST_LEAVE_GROUP].contains(&name) {
            let family = if level == IP { Family::Ipv4 } else { Family::Ipv6 };
            let group = Address::parse(&field::<128>(value, 8)?, family, Protocol::Tcp)?.ip();
            Ok((group.ok_or(INVALID)?.ip(), existing(int(value, 0)?)?))
        } else if level == IP {
            let device = self.named_device(int(value, 8).unwrap_or(0), field(value, 4)?.into())?;
            Ok((field::<4>(value, 0)?.into(), device))
        } else {
            Ok((field::<16>(value, 0)?.into(), existing(int(value, 16)?)?))
        }
    }

    pub(super) fn change_membership(
        &mut self,
        id: SocketId,
        option: Key,
        value: &[u8],
        joins: bool,
    ) -> SysResult<()> {
        if self.sockets[id].protocol != Protocol::Udp {
            return fail(libc::EPROTO);
        }
        let (group, device) = self.read_membership(option, value)?;
        let groups = &mut self.sockets[id].udp.groups;
        let membership = (group, if device == 0 { ETHERNET } else { device });
        if !joins {
            let is_meant = |it: &&Membership| it.0 == group && [0, it.1].contains(&device);
            let membership = *groups.iter().find(is_meant).ok_or(Errno(libc::EADDRNOTAVAIL))?;
            self.leave_group(id, membership);
        } else if !group.is_multicast() {
            return fail(libc::EINVAL);
        } else if groups.contains(&membership) {
            return fail(libc::EADDRINUSE);
        } else if groups.len() >= MEMBERSHIPS_MAX {
            return fail(libc::ENOBUFS);
        } else {
            groups.push(membership);
            *self.groups.entry(membership).or_default() += 1;
        }
        Ok(())
    }
}
