//! The names and connections of Unix sockets. See unix(7).

use super::socket::{Shutdown, WRITABLE_IN_BAND};
use super::{
    Family, Identity, Place, Protocol, Socket, SocketFile, SocketId, Stack, fail, options, when,
};
use crate::machine::net::address::Address;
use crate::machine::objects::{ALL_EVENTS, HUNG_UP, READABLE};
use crate::machine::trace::tracee::{Errno, SysResult};

/// `net.unix.max_dgram_qlen`.
const DATAGRAMS_MAX: usize = 10;

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Key {
    File(SocketFile),
    /// Each type of socket has its own abstract names.
    Abstract(Protocol, Vec<u8>),
}

#[derive(Clone, Default)]
pub(super) struct UnixEnd {
    /// As the program has given it.
    pub(super) name: Option<Vec<u8>>,
    key: Option<Key>,
    /// The peer may have been closed.
    pub(super) peer: Option<SocketId>,
    pub(super) peer_name: Option<Vec<u8>>,
    /// For `SO_PEERCRED`. A listener has its own identity here.
    pub(super) peer_identity: Option<Identity>,
    /// The memory of its messages that were not read yet.
    pub(super) sent_bytes: usize,
    /// The sockets that wait for room in its queue.
    blocked: Vec<SocketId>,
}

impl Socket {
    /// Like Linux, `poll` waits until three quarters of the buffer are free.
    fn has_room(&self) -> bool {
        self.unix.sent_bytes * 4 <= self.options.send_buffer_bytes()
    }

    /// The limit on the number of datagrams does not hold for the socket's own peer.
    pub(super) fn is_full_for(&self, sender: SocketId) -> bool {
        self.unix.peer != Some(sender) && self.inbox.messages.len() > DATAGRAMS_MAX
    }

    pub(super) fn refuses(&self, sender: SocketId) -> bool {
        self.unix.peer.is_some_and(|peer| peer != sender)
    }
}

impl Stack {
    fn key(&self, id: SocketId, place: &Place) -> SysResult<Key> {
        match (&place.file, &place.address) {
            (Some(file), _) => Ok(Key::File(file.clone())),
            (None, Address::Unix(name)) if !name.is_empty() => {
                Ok(Key::Abstract(self.sockets[id].protocol, name.clone()))
            }
            _ => fail(libc::EINVAL),
        }
    }

    /// A socket on the real disk takes the path from an earlier one.
    pub(super) fn bind_name(&mut self, id: SocketId, place: Place) -> SysResult<()> {
        if place.address == Address::Unix(Vec::new()) {
            self.bind_to_any_name(id);
            return Ok(());
        }
        let key = self.key(id, &place)?;
        let (Address::Unix(name), None) = (place.address, &self.sockets[id].unix.name) else {
            return fail(libc::EINVAL);
        };
        if matches!(key, Key::Abstract(..)) && self.names.contains_key(&key) {
            return fail(libc::EADDRINUSE);
        }
        self.names.insert(key.clone(), id);
        let unix = &mut self.sockets[id].unix;
        (unix.name, unix.key) = (Some(name.clone()), Some(key));
        if let Some(peer) = unix.peer.and_then(|peer| self.sockets.get_mut(peer))
            && peer.unix.peer == Some(id)
        {
            peer.unix.peer_name = Some(name);
        }
        Ok(())
    }

    fn bind_to_any_name(&mut self, id: SocketId) {
        while self.sockets[id].unix.name.is_none() {
            self.counter += 1;
            let name = format!("\0{:05x}", self.counter & 0xf_ffff).into_bytes();
            // If the name is taken, the next one is tried.
            let _ = self.bind_name(id, Place { address: Address::Unix(name), file: None });
        }
    }

    /// A socket with `SO_PASSCRED` gets a name when it connects or sends a datagram.
    pub(super) fn name_for_credentials(&mut self, id: SocketId) {
        if self.sockets[id].options.is_on(options::PASS_CREDENTIALS) {
            self.bind_to_any_name(id);
        }
    }

    pub(crate) fn has_socket_at(&self, file: &SocketFile) -> bool {
        self.names.contains_key(&Key::File(file.clone()))
    }

    pub(super) fn find_name(&self, id: SocketId, place: &Place) -> SysResult<SocketId> {
        let other = *self.names.get(&self.key(id, place)?).ok_or(Errno(libc::ECONNREFUSED))?;
        let fits = self.sockets[other].protocol == self.sockets[id].protocol;
        if fits { Ok(other) } else { fail(libc::EPROTOTYPE) }
    }

    pub(crate) fn pair(&mut self, protocol: Protocol, caller: Identity) -> [SocketId; 2] {
        let [a, b] = [(); 2].map(|()| self.create(Family::Unix, protocol));
        self.link(a, b, Some(caller));
        self.link(b, a, Some(caller));
        [a, b]
    }

    fn link(&mut self, id: SocketId, peer: SocketId, identity: Option<Identity>) {
        let name = self.sockets[peer].unix.name.clone();
        let unix = &mut self.sockets[id].unix;
        (unix.peer, unix.peer_name, unix.peer_identity) = (Some(peer), name, identity);
    }

    pub(super) fn prepare_unix_listener(
        &mut self,
        id: SocketId,
        caller: Identity,
    ) -> SysResult<()> {
        let unix = &mut self.sockets[id].unix;
        if unix.name.is_none() || unix.peer.is_some() {
            return fail(libc::EINVAL);
        }
        unix.peer_identity = Some(caller);
        Ok(())
    }

    pub(super) fn connect_unix(
        &mut self,
        id: SocketId,
        to: &Place,
        caller: Identity,
    ) -> SysResult<()> {
        self.key(id, to)?;
        self.name_for_credentials(id);
        let parent = self.find_name(id, to)?;
        let (socket, template) = (&self.sockets[id], &self.sockets[parent]);
        match &template.listener {
            Some(_) if template.shutdown.reading => return fail(libc::ECONNREFUSED),
            None => return fail(libc::ECONNREFUSED),
            Some(listener) if listener.is_full() => return self.wait_for_room(id, parent),
            _ if socket.unix.peer.is_some() => return fail(libc::EISCONN),
            _ if socket.listener.is_some() => return fail(libc::EINVAL),
            _ => {}
        }
        let mut child = Socket::new(Family::Unix, template.protocol);
        child
            .options
            .set(options::PASS_CREDENTIALS, template.options.get(options::PASS_CREDENTIALS));
        (child.unix.name, child.parent) = (template.unix.name.clone(), Some(parent));
        let (server, child) = (template.unix.peer_identity, self.sockets.insert(child));
        self.link(id, child, server);
        self.link(child, id, Some(caller));
        if let Some(listener) = &mut self.sockets[parent].listener {
            listener.ready.push_back(child);
        }
        self.notify(parent, READABLE);
        Ok(())
    }

    pub(super) fn connect_unix_datagrams(&mut self, id: SocketId, to: &Place) -> SysResult<()> {
        if to.address == Address::Unspecified {
            self.disconnect_datagrams(id);
            return Ok(());
        }
        self.key(id, to)?;
        self.name_for_credentials(id);
        let peer = self.find_name(id, to)?;
        if self.sockets[peer].refuses(id) {
            return fail(libc::EPERM);
        }
        if self.sockets[id].unix.peer != Some(peer) {
            self.disconnect_datagrams(id);
            self.link(id, peer, self.sockets[id].unix.peer_identity);
        }
        if self.sockets[peer].is_full_for(id) {
            let _ = self.wait_for_room::<()>(id, peer);
        }
        Ok(())
    }

    /// Drops the datagrams of the old peer. It learns of the loss if it is connected to the socket.
    pub(super) fn disconnect_datagrams(&mut self, id: SocketId) {
        let socket = &mut self.sockets[id];
        socket.unix.peer_name = None;
        let Some(old) = socket.unix.peer.take().filter(|_| !socket.inbox.is_empty()) else {
            return;
        };
        self.purge(id);
        if let Some(peer) = self.sockets.get_mut(old).filter(|peer| peer.unix.peer == Some(id)) {
            peer.error = libc::ECONNRESET;
            self.notify(old, ALL_EVENTS);
        }
    }

    /// Fails with `EAGAIN`, and notifies `id` when the queue of `other` has changed.
    pub(super) fn wait_for_room<T>(&mut self, id: SocketId, other: SocketId) -> SysResult<T> {
        let blocked = &mut self.sockets[other].unix.blocked;
        if !blocked.contains(&id) {
            blocked.push(id);
        }
        fail(libc::EAGAIN)
    }

    pub(super) fn wake_senders(&mut self, id: SocketId) {
        for sender in std::mem::take(&mut self.sockets[id].unix.blocked) {
            self.notify(sender, WRITABLE_IN_BAND);
        }
    }

    pub(super) fn refund(&mut self, payer: SocketId, bytes: usize) {
        if let Some(socket) = self.sockets.get_mut(payer) {
            socket.unix.sent_bytes -= bytes;
            if socket.has_room() {
                self.notify(payer, WRITABLE_IN_BAND);
            }
        }
    }

    pub(super) fn shut_down_unix(&mut self, id: SocketId, how: Shutdown) {
        let socket = &mut self.sockets[id];
        socket.shutdown.add(how);
        if let Some(peer) = socket.unix.peer.filter(|_| socket.protocol.connects())
            && let Some(other) = self.sockets.get_mut(peer)
        {
            other.shutdown.add(Shutdown { reading: how.writing, writing: how.reading });
            self.notify(peer, ALL_EVENTS);
        }
    }

    pub(super) fn close_unix(&mut self, id: SocketId) {
        self.shut_down_unix(id, Shutdown::BOTH);
        self.wake_senders(id);
        let socket = &mut self.sockets[id];
        if let Some(key) = socket.unix.key.take().filter(|key| self.names.get(key) == Some(&id)) {
            self.names.remove(&key);
        }
        let loses_data = !socket.inbox.is_empty() || socket.parent.is_some();
        let peer = socket.unix.peer.filter(|_| loses_data && socket.protocol.connects());
        if let Some(peer) = peer.and_then(|peer| self.sockets.get_mut(peer)) {
            peer.error = libc::ECONNRESET;
        }
    }

    pub(super) fn unix_readiness(&self, id: SocketId) -> u32 {
        let socket = &self.sockets[id];
        if socket.listener.is_some() {
            return 0;
        }
        let peer = socket.unix.peer.and_then(|peer| self.sockets.get(peer));
        let is_blocked = peer.is_some_and(|peer| peer.is_full_for(id));
        when(socket.protocol.connects() && socket.unix.peer.is_none(), HUNG_UP)
            | when(socket.has_room() && !is_blocked, WRITABLE_IN_BAND)
    }
}
