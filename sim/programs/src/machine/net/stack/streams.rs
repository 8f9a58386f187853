//! TCP sockets: how they get, keep and lose their connections.

use super::ports::{IpEnd, device_of};
use super::socket::{Listener, Shutdown};
use super::{Content, Effect, Flow, Happening, Protocol, Socket, SocketId, Stack, fail, options};
use crate::machine::net::tcp::{Body, Connection, Nonce, Output, Segment, Settings, State};
use crate::machine::objects::{ALL_EVENTS, READABLE, URGENT, WRITABLE};
use crate::machine::trace::tracee::SysResult;
use crate::wire::Side;
use bytes::Bytes;
use splitbrain::{NodeId, Time};
use std::net::SocketAddr;
use std::time::Duration;

/// What the calls of `connect` have reported. It lags behind the state of the connection.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Phase {
    #[default]
    Unconnected,
    Connecting,
    Connected,
    /// `shutdown` has come between a failed attempt and its report.
    Disconnecting,
}

#[derive(Clone, Default)]
pub(super) struct TcpEnd {
    pub(super) connection: Option<Box<Connection>>,
    phase: Phase,
    /// The host of the peer, unless it is this one.
    pub(super) peer_host: Option<NodeId>,
    /// Whether `connect` has chosen its port.
    pub(super) shares_port: bool,
    /// Whether its owner has closed it.
    is_orphan: bool,
    /// The bytes of the last message that the buffer did not take.
    pub(super) rest: Bytes,
    /// The earliest timer that was asked for.
    timer_at: Option<Time>,
}

pub(super) fn flow(connection: &Connection) -> Flow {
    let side = if connection.is_server() { Side::Server } else { Side::Client };
    Flow { connection: connection.id(), side }
}

impl Socket {
    pub(super) fn tcp_state(&self) -> State {
        self.tcp.connection.as_ref().map_or(State::Closed, |connection| connection.state())
    }
}

impl Stack {
    fn new_nonce(&mut self) -> Nonce {
        self.counter += 1;
        (self.host.index() as u64) << 40 | self.counter
    }

    pub(super) fn prepare_tcp_listener(&mut self, id: SocketId) -> SysResult<()> {
        if self.sockets[id].tcp.phase != Phase::Unconnected {
            return fail(libc::EINVAL);
        }
        if self.sockets[id].listener.is_none() {
            // Two sockets with `SO_REUSEADDR` can bind one port, but only one can listen.
            let IpEnd { local, has_port, .. } = self.sockets[id].ip;
            self.claim_port(id, if has_port { local.port() } else { 0 })?;
            self.ports.listeners.insert((self.sockets[id].ip.local.port(), id));
        }
        Ok(())
    }

    /// `None` is `AF_UNSPEC`, which ends the connection.
    pub(super) fn connect_tcp(&mut self, id: SocketId, to: Option<SocketAddr>) -> SysResult<()> {
        let Some(to) = to else {
            self.disconnect_tcp(id);
            return Ok(());
        };
        match self.sockets[id].tcp.phase {
            Phase::Disconnecting => fail(libc::EINVAL),
            Phase::Connecting => self.finish_connecting(id),
            Phase::Unconnected if self.sockets[id].listener.is_none() => {
                self.open_connection(id, to).and(fail(libc::EINPROGRESS))
            }
            Phase::Connected | Phase::Unconnected => fail(libc::EISCONN),
        }
    }

    /// Fails with `EALREADY` until the handshake has ended.
    pub(crate) fn finish_connecting(&mut self, id: SocketId) -> SysResult<()> {
        let socket = &mut self.sockets[id];
        if socket.tcp_state().is_opening() {
            return fail(libc::EALREADY);
        }
        if socket.tcp_state().is_open() {
            socket.tcp.phase = Phase::Connected;
            return Ok(());
        }
        let error = socket.take_error().and(fail(libc::ECONNABORTED));
        self.disconnect_tcp(id);
        error
    }

    fn open_connection(&mut self, id: SocketId, to: SocketAddr) -> SysResult<()> {
        let socket = &self.sockets[id];
        let route =
            self.route(id, (socket.ip.local.ip(), socket.options.get(options::DEVICE)), to)?;
        let Some(host) = route.host else { return fail(libc::ENETUNREACH) };
        if !self.sockets[id].ip.has_port {
            self.claim_port_towards(id, route)?;
        }
        let local = SocketAddr::new(route.source, self.sockets[id].ip.local.port());
        if !self.is_unused(local, route.to) && !self.is_in_time_wait(local, route.to) {
            return fail(libc::EADDRNOTAVAIL);
        }
        let (nonce, socket) = (self.new_nonce(), &mut self.sockets[id]);
        (socket.tcp.phase, socket.error) = (Phase::Connecting, 0);
        if host != self.host {
            self.tell(id, || Happening::Connecting(host, route.to.port()));
        }
        self.add_connection(id, (local, route.to), |now, settings| {
            Connection::connect(now, nonce, settings)
        });
        Ok(())
    }

    fn is_in_time_wait(&self, local: SocketAddr, remote: SocketAddr) -> bool {
        let old = self.connections.get(&(local, remote));
        old.is_some_and(|&old| self.sockets[old].tcp_state() == State::TimeWait)
    }

    /// Returns whether `connect` may choose these addresses. With the default of `tcp_tw_reuse`,
    /// `TIME_WAIT` does not hold them on the loopback interface.
    pub(super) fn is_unused(&self, local: SocketAddr, remote: SocketAddr) -> bool {
        !self.connections.contains_key(&(local, remote))
            || self.is_own(remote.ip()) && self.is_in_time_wait(local, remote)
    }

    /// Replaces a connection in `TIME_WAIT` with the same addresses.
    fn add_connection(
        &mut self,
        id: SocketId,
        ends @ (local, remote): (SocketAddr, SocketAddr),
        create: impl FnOnce(Time, Settings) -> Connection,
    ) {
        if let Some(&old) = self.connections.get(&ends) {
            self.with_connection(old, |connection, _| connection.end(None));
        }
        let peer_host = self.host_of(remote.ip()).filter(|&host| host != self.host);
        let socket = &mut self.sockets[id];
        (socket.ip.local, socket.ip.remote, socket.tcp.peer_host) =
            (local, Some(remote), peer_host);
        let settings = self.tcp_settings(id);
        self.sockets[id].tcp.connection = Some(Box::new(create(self.now, settings)));
        self.connections.insert(ends, id);
        self.with_connection(id, |_, _| ());
    }

    /// Makes a socket as good as new, but for its options and the arguments of `bind`.
    fn disconnect_tcp(&mut self, id: SocketId) {
        if self.sockets[id].listener.is_some() {
            self.stop_listening(id);
            self.release_dynamic_port(id);
        }
        if !self.sockets[id].tcp_state().is_over() {
            self.with_connection(id, |connection, _| connection.abort(Some(libc::ECONNRESET)));
        }
        self.detach_connection(id);
        let socket = &mut self.sockets[id];
        socket.ip.local.set_ip(socket.ip.requested.ip());
        (socket.tcp, socket.ip.remote) = (TcpEnd::default(), None);
        socket.shutdown = Shutdown::default();
    }

    /// Lets a connection in `TIME_WAIT` go on without its socket.
    pub(super) fn detach_connection(&mut self, id: SocketId) {
        let socket = &mut self.sockets[id];
        let (State::TimeWait, Some(remote)) = (socket.tcp_state(), socket.ip.remote) else {
            return;
        };
        let mut orphan = Socket { object: None, ..socket.clone() };
        (orphan.tcp.is_orphan, orphan.tcp.timer_at) = (true, None);
        let local = socket.ip.local;
        self.with_connection(id, |connection, _| connection.end(None));
        let orphan = self.sockets.insert(orphan);
        self.occupy_port(orphan, local.port());
        self.connections.insert((local, remote), orphan);
        self.touched.push(orphan);
    }

    fn release_dynamic_port(&mut self, id: SocketId) {
        if self.sockets[id].ip.requested.port() == 0 {
            self.release_port(id);
        }
    }

    pub(super) fn shut_down_tcp(&mut self, id: SocketId, how: Shutdown) -> SysResult<()> {
        let socket = &mut self.sockets[id];
        let state = socket.tcp_state();
        if socket.tcp.phase == Phase::Connecting {
            socket.tcp.phase =
                if state.is_open() { Phase::Connected } else { Phase::Disconnecting };
        }
        if socket.listener.is_some() || state.is_opening() {
            // Programs use this to wake a thread that waits in `accept`.
            if how.reading || state.is_opening() {
                self.disconnect_tcp(id);
            }
            return Ok(());
        }
        socket.shutdown.add(how);
        self.with_connection(id, |connection, now| {
            if how.reading {
                connection.shut_down_reading();
            }
            if how.writing {
                connection.shut_down_writing(now);
            }
        });
        if state.is_over() { fail(libc::ENOTCONN) } else { Ok(()) }
    }

    /// Begins to close a socket with `SO_LINGER`. Returns the limit of the wait, unless the peer has
    /// acknowledged everything.
    pub(crate) fn linger(&mut self, id: SocketId) -> Option<Duration> {
        let socket = &self.sockets[id];
        let seconds = socket.options.linger_s().filter(|&seconds| seconds > 0)?;
        if socket.tcp.connection.as_ref()?.has_unread() {
            return None;
        }
        self.with_connection(id, Connection::shut_down_writing);
        let is_flushing = self.sockets[id].tcp.connection.as_ref()?.is_flushing();
        is_flushing.then(|| Duration::from_secs(seconds.into()))
    }

    pub(super) fn close_tcp(&mut self, id: SocketId) {
        let socket = &mut self.sockets[id];
        (socket.tcp.is_orphan, socket.tcp.rest) = (true, Bytes::new());
        let aborts = socket.options.linger_s() == Some(0) && socket.tcp_state().is_open();
        let closed = self.with_connection(id, |connection, now| {
            if aborts { connection.abort(None) } else { connection.close(now) }
        });
        if closed.is_none() {
            self.remove(id);
        }
    }

    pub(super) fn on_segment(&mut self, from: SocketAddr, to: SocketAddr, segment: Segment) {
        let is_syn = matches!(segment.body, Body::Syn(_));
        let known = self.connections.get(&(to, from)).copied();
        if is_syn
            && (known.is_none() || self.is_in_time_wait(to, from))
            && let Some(listener) =
                self.choose(&self.ports.listeners, (from, to), device_of(to.ip()))
        {
            return self.on_syn(listener, (to, from), segment);
        }
        if let Some(id) = known.filter(|_| !is_syn || !self.is_in_time_wait(to, from)) {
            if !self.stays_half_open(id, &segment) {
                self.with_connection(id, |connection, now| connection.on_segment(now, segment));
            }
        } else if let Some(reset) = segment.refusal() {
            self.emit((to, from), Content::Segment(reset), None);
        }
    }

    /// A listener with a full queue ignores the `SYN`, and the client repeats it.
    fn on_syn(&mut self, parent: SocketId, ends: (SocketAddr, SocketAddr), syn: Segment) {
        let template = &self.sockets[parent];
        if template.listener.as_ref().is_none_or(Listener::is_full) {
            return;
        }
        let mut child = Socket::new(template.family, Protocol::Tcp);
        (child.options, child.parent) = (template.options.clone(), Some(parent));
        child.ip.requested.set_ip(template.ip.requested.ip());
        child.tcp.phase = Phase::Connected;
        let (id, nonce) = (self.sockets.insert(child), self.new_nonce());
        if let Some(listener) = &mut self.sockets[parent].listener {
            listener.half_open.insert(id);
        }
        self.occupy_port(id, ends.0.port());
        self.add_connection(id, ends, |now, settings| {
            Connection::accept(now, nonce, syn, settings)
        });
    }

    /// Returns whether a listener ignores the end of a handshake, because its queue is full, or
    /// because `TCP_DEFER_ACCEPT` waits for data.
    fn stays_half_open(&self, id: SocketId, segment: &Segment) -> bool {
        let socket = &self.sockets[id];
        let (Some(parent), Some(connection)) = (socket.parent, &socket.tcp.connection) else {
            return false;
        };
        let parent = &self.sockets[parent];
        let is_full = parent.listener.as_ref().is_some_and(Listener::is_full);
        let defers = || connection.figures().retries < parent.options.deferred_retries();
        connection.state() == State::SynReceived
            && match segment.body {
                Body::Syn(_) | Body::Reset(_) => false,
                Body::Data(_) => is_full,
                _ => is_full || defers(),
            }
    }

    /// Changes the connection of a socket, and does what follows from it. A closed socket can be
    /// gone afterwards.
    pub(super) fn with_connection<T>(
        &mut self,
        id: SocketId,
        change: impl FnOnce(&mut Connection, Time) -> T,
    ) -> Option<T> {
        let socket = &mut self.sockets[id];
        let (connection, ends) = (socket.tcp.connection.as_mut()?, socket.ip);
        let (ends, result) = ((ends.local, ends.remote?), change(connection, self.now));
        let (flow, state) = (flow(connection), connection.state());
        for output in connection.take_outputs() {
            self.on_output(id, ends, flow, output);
        }
        if state != State::Closed {
            self.touched.push(id);
            return Some(result);
        }
        if self.connections.get(&ends) == Some(&id) {
            self.connections.remove(&ends);
            self.release_dynamic_port(id);
        }
        let parent = self.sockets[id].parent;
        let listener = parent.and_then(|parent| self.sockets[parent].listener.as_mut());
        if listener.is_some_and(|it| it.half_open.remove(&id)) || self.sockets[id].tcp.is_orphan {
            self.remove(id);
        }
        Some(result)
    }

    fn on_output(
        &mut self,
        id: SocketId,
        ends: (SocketAddr, SocketAddr),
        flow: Flow,
        output: Output,
    ) {
        let socket = &mut self.sockets[id];
        let is_remote = socket.tcp.peer_host.is_some();
        let (events, happening) = match output {
            Output::Send(segment) => return self.emit(ends, Content::Segment(segment), Some(flow)),
            Output::Established => {
                if let Some(parent) = socket.parent
                    && let Some(listener) = &mut self.sockets[parent].listener
                {
                    listener.half_open.remove(&id);
                    listener.ready.push_back(id);
                    self.notify(parent, READABLE);
                }
                (ALL_EVENTS, Some(Happening::Connected))
            }
            Output::Arrived(piece) => {
                (READABLE | URGENT, Some(Happening::Received(piece.bytes, piece.is_pushed)))
            }
            Output::Urgent => return self.effects.extend(socket.object.map(Effect::Urgent)),
            Output::Writable => (WRITABLE, None),
            Output::Flushed => (ALL_EVENTS, None),
            Output::PeerClosed => {
                socket.shutdown.reading = true;
                (ALL_EVENTS, Some(Happening::PeerClosed))
            }
            Output::Ended(error) => {
                (socket.shutdown, socket.error) = (Shutdown::BOTH, error.unwrap_or(socket.error));
                if is_remote {
                    self.effects.push(Effect::Finished(flow));
                    if error == Some(libc::ECONNREFUSED) {
                        self.refused_at = Some(ends.1);
                    }
                }
                (ALL_EVENTS, error.map(Happening::Broken))
            }
        };
        if let Some(happening) = happening.filter(|_| is_remote) {
            self.tell(id, || happening);
        }
        self.notify(id, events);
    }

    /// A timer is never cancelled. One that comes too early only sets the next.
    pub(super) fn arm_timer(&mut self, id: SocketId) {
        let Some(Socket { tcp, .. }) = self.sockets.get_mut(id) else { return };
        let deadline = tcp.connection.as_ref().and_then(|connection| connection.deadline());
        if let Some(at) = deadline.filter(|&at| tcp.timer_at.is_none_or(|armed| at < armed)) {
            tcp.timer_at = Some(at);
            self.effects.push(Effect::Timer(at.max(self.now), id));
        }
    }

    pub(crate) fn on_timer(&mut self, id: SocketId) {
        if let Some(socket) = self.sockets.get_mut(id) {
            socket.tcp.timer_at.take_if(|at| *at <= self.now);
            self.with_connection(id, Connection::on_timer);
        }
    }

    /// Resets the established connections to some hosts, without any packet. Returns those that a
    /// program has not closed yet.
    pub(crate) fn reset_connections(&mut self, is_hit: impl Fn(NodeId) -> bool) -> Vec<Nonce> {
        let mut reset = Vec::new();
        for id in self.connections.values().copied().collect::<Vec<_>>() {
            let TcpEnd { connection: Some(connection), peer_host: Some(host), is_orphan, .. } =
                &self.sockets[id].tcp
            else {
                continue;
            };
            if is_hit(*host) && connection.state().is_open() {
                reset.extend((!is_orphan).then(|| connection.id()));
                self.with_connection(id, |connection, _| connection.reset());
            }
        }
        reset
    }

    /// Forgets all connections, as after a loss of power.
    pub(crate) fn forget_connections(&mut self) {
        for id in self.connections.values().copied().collect::<Vec<_>>() {
            self.with_connection(id, |connection, _| connection.end(None));
        }
    }

    /// Returns whether a program has the end of a connection with this local and remote address.
    pub(crate) fn is_in_use(&self, ends: (SocketAddr, SocketAddr)) -> bool {
        self.connections.get(&ends).is_some_and(|&id| !self.sockets[id].tcp.is_orphan)
    }

    /// Returns whether the peer of a TCP socket is on another host.
    pub(crate) fn leaves_host(&self, id: SocketId) -> bool {
        self.sockets[id].tcp.peer_host.is_some()
    }
}
