//! UDP, and datagrams between the sockets of one host.

use super::address::{self, Address};
use super::socket::{BUFFER_BYTES, Family, Parcel};
use super::wires::Packet;
use crate::machine::Machine;
use crate::machine::objects::ObjectId;
use crate::machine::trace::tracee::{Errno, SysResult};
use crate::wire::Decoded;
use splitbrain::NodeId;
use splitbrain::world::CrashPoint;
use std::net::{IpAddr, SocketAddr};

/// The largest payload of UDP over IPv4.
const UDP_BYTES_MAX: usize = 65_507;

/// All hosts are in one network, and all are members of every multicast group.
pub(crate) fn is_for_all(ip: IpAddr) -> bool {
    ip.is_multicast() || ip == address::BROADCAST || ip == IpAddr::from([255; 4])
}

impl Machine {
    /// Sets the only address with which a socket exchanges datagrams.
    pub(crate) fn connect_datagrams(&mut self, id: ObjectId, to: Address) -> SysResult<()> {
        let host = self.objects[id].host;
        if matches!(to, Address::Unix(_)) && self.find_bound(host, libc::SOCK_DGRAM, &to).is_none()
        {
            return Err(Errno(libc::ENOENT));
        }
        if let Address::Ip(to) = to {
            // Programs connect to a public address to learn their own one. This sends nothing.
            self.bind_to_any_port(id)?;
            let socket = self.socket_mut(id);
            if let Some(Address::Ip(local)) = &mut socket.local
                && local.ip().is_unspecified()
            {
                socket.wildcard = Some(local.ip());
                local.set_ip(address::source(host, to.ip()));
            }
        }
        self.socket_mut(id).remote = Some(to);
        Ok(())
    }

    /// Also forgets the source address that `connect` has chosen. `getaddrinfo` relies on this: it
    /// connects one socket to addresses of both families, and aborts if the source does not fit.
    pub(crate) fn disconnect_datagrams(&mut self, id: ObjectId) {
        let socket = self.socket_mut(id);
        socket.remote = None;
        if let (Some(Address::Ip(local)), Some(ip)) = (&mut socket.local, socket.wildcard.take()) {
            local.set_ip(ip);
        }
    }

    /// `to` is `None` for the address that the socket is connected to.
    pub(crate) fn send_datagram(
        &mut self,
        id: ObjectId,
        to: Option<Address>,
        parcel: Parcel,
    ) -> SysResult<()> {
        self.socket_mut(id).take_error()?;
        let (socket, host) = (self.socket(id), self.objects[id].host);
        if socket.family == Family::Netlink {
            return self.answer_netlink(id, &parcel.bytes);
        }
        let receiver = match to.or_else(|| socket.remote.clone()) {
            Some(Address::Ip(to)) => return self.send_udp(id, to, &parcel.bytes),
            Some(to) => self.find_bound(host, libc::SOCK_DGRAM, &to),
            None if socket.peer.is_some() => self.peer(id),
            None => return Err(Errno(libc::EDESTADDRREQ)),
        };
        let receiver = receiver.ok_or(Errno(libc::ECONNREFUSED))?;
        if self.socket(receiver).inbox.bytes() >= BUFFER_BYTES {
            return Err(Errno(libc::ENOBUFS));
        }
        self.receive(receiver, Parcel { from: socket.local.clone(), ..parcel });
        Ok(())
    }

    fn send_udp(&mut self, id: ObjectId, to: SocketAddr, bytes: &[u8]) -> SysResult<()> {
        if bytes.len() > UDP_BYTES_MAX {
            return Err(Errno(libc::EMSGSIZE));
        }
        self.bind_to_any_port(id)?;
        let host = self.objects[id].host;
        let local = self.socket(id).local.as_ref().and_then(Address::ip);
        let mut from = local.ok_or(Errno(libc::EINVAL))?;
        if from.ip().is_unspecified() || from.ip().is_multicast() {
            from.set_ip(address::source(host, to.ip()));
        }
        let targets = if is_for_all(to.ip()) {
            (0..self.hosts.len()).map(NodeId::from_index).collect()
        } else {
            vec![self.route(host, to)?]
        };
        for target in targets {
            let (source, destination) = ((host, from.port()), (target, to.port()));
            self.watch_socket(id, |watch, now| {
                watch.on_datagram_sent(now, id, source, destination, bytes);
            });
            if target != host {
                self.ledger.add_route((host, target), to.port());
                if self.observes_link((host, target)) {
                    // An answer goes to a port that the kernel has chosen, which is a high one.
                    let port = from.port().min(to.port());
                    self.report(host, |machine| {
                        Some(machine.sent(port, &Decoded::datagram(bytes), bytes))
                    });
                }
                let words = self.words(|| Decoded::datagram(bytes).text);
                let packet = Packet::Datagram { from, to, bytes: bytes.to_vec() };
                self.transmit((host, target), packet, bytes.len(), words);
                self.reach(host, CrashPoint::AfterSend);
            } else if !self.deliver_datagram(host, from, to, bytes.to_vec())
                && self.socket(id).remote.is_some()
            {
                // Resolvers rely on this error if there is no local name server.
                self.socket_mut(id).error = libc::ECONNREFUSED;
                self.notify(id, crate::machine::objects::ALL_EVENTS);
            }
        }
        Ok(())
    }

    /// Returns whether the host has a socket for the datagram.
    pub(crate) fn deliver_datagram(
        &mut self,
        host: NodeId,
        from: SocketAddr,
        to: SocketAddr,
        bytes: Vec<u8>,
    ) -> bool {
        let Some(id) = self.find_bound(host, libc::SOCK_DGRAM, &Address::Ip(to)) else {
            return false;
        };
        let (socket, from) = (self.socket(id), Some(Address::Ip(from)));
        if socket.inbox.bytes() < BUFFER_BYTES && (socket.remote.is_none() || socket.remote == from)
        {
            self.watch_socket(id, |watch, now| watch.on_datagram_received(now, id, &bytes));
            self.receive(id, Parcel { bytes, from, rights: Vec::new() });
        }
        true
    }
}
