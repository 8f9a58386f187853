//! A client: an application that registers itself with a server, and has a copy of the registry.
//! Eureka calls the servers peers.

use super::registry::hash;
use super::{Action, Config, Instance, Message, PROBES, Peer, Request, Settings, Timer};
use crate::discovery::Label;
use crate::names::{Keys, Op, Ret};
use splitbrain_core::{Context, NodeId, OpId, Outcome, SortedMap, SortedSet, Time, probe};
use std::sync::Arc;
use std::time::Duration;

/// An instance that runs on this client.
#[derive(Clone, Debug)]
pub(super) struct Process {
    /// See [`Request::since`].
    since: u64,
    /// When a peer first accepted the registration.
    registered: Option<Time>,
    /// The operation that started the process, and how long the process lives. `None` for the
    /// application itself.
    op: Option<(OpId, Duration)>,
}

/// A client of the registry. The application itself is always registered, as in Eureka. Operations
/// can start further processes.
#[derive(Clone, Debug)]
pub struct Client {
    settings: Settings,
    peers: Arc<[NodeId]>,
    /// The index of the peer that the client uses.
    peer: usize,
    /// Whether the client has sent a request to the peer, and has received nothing from it since.
    is_waiting: bool,
    /// The copy of the registry. `None` before the first answer.
    cache: Option<SortedSet<Instance>>,
    /// Number of fetches so far. Only the answer to the latest fetch is used.
    pub(super) fetches: u64,
    /// With the setting `fetch_ms`: when the next heartbeats and the next fetch are due.
    renew_at: Time,
    fetch_at: Time,
    /// The processes on this client, by name.
    pub(super) processes: SortedMap<Label, Process>,
}

impl Client {
    /// Returns the instances that this client knows, or `None` before it has received the registry.
    pub fn known_instances(&self) -> Option<&SortedSet<Instance>> {
        self.cache.as_ref()
    }

    /// Returns the names of the processes on this client.
    pub fn processes(&self) -> impl Iterator<Item = &Label> {
        self.processes.keys()
    }

    pub(super) fn start(config: &Config, cx: &mut Context<'_, Peer>) -> Client {
        let mut client = Client {
            settings: config.settings,
            peers: Arc::clone(&config.servers),
            peer: cx.rng().index(config.servers.len()),
            is_waiting: false,
            cache: None,
            fetches: 0,
            renew_at: cx.now(),
            fetch_at: cx.now(),
            processes: SortedMap::new(),
        };
        let since = cx.wall_clock().as_nanos();
        client.processes.insert(application(), Process { since, registered: None, op: None });
        if client.settings.fetch_ms.is_some() {
            client.on_timer(Timer::Heartbeat, cx);
            return client;
        }
        // The first interval is random, so that clients which start together do not act together.
        let interval = Duration::from_millis(client.settings.heartbeat_ms);
        let first = cx.rng().duration(Duration::ZERO..=interval);
        cx.set_timer(Timer::Heartbeat, first);
        client
    }

    fn send(&mut self, message: Message, cx: &mut Context<'_, Peer>) {
        cx.send(self.peers[self.peer], message);
        if !self.is_waiting {
            self.is_waiting = true;
            cx.set_timer(Timer::Silence, Duration::from_millis(self.settings.try_ms));
        }
    }

    fn request(&mut self, action: Action, name: &Label, since: u64, cx: &mut Context<'_, Peer>) {
        let instance = Instance { name: name.clone(), node: cx.id() };
        self.send(Message::Request(Request { action, instance, since }), cx);
    }

    fn contact_peer(&mut self, cx: &mut Context<'_, Peer>) {
        self.renew(cx);
        self.fetch(self.cache.is_none(), cx);
    }

    /// Sends the heartbeats and the fetch if they are due. Returns the time until the next ones.
    fn on_interval(&mut self, cx: &mut Context<'_, Peer>) -> Duration {
        let (now, heartbeat) = (cx.now(), Duration::from_millis(self.settings.heartbeat_ms));
        let Some(fetch_ms) = self.settings.fetch_ms else {
            self.contact_peer(cx);
            return heartbeat;
        };
        if self.renew_at <= now {
            self.renew(cx);
            self.renew_at = now + heartbeat;
        }
        if self.fetch_at <= now {
            self.fetch(self.cache.is_none(), cx);
            self.fetch_at = now + Duration::from_millis(fetch_ms);
        }
        self.renew_at.min(self.fetch_at).since(now)
    }

    /// Sends heartbeats for all registered processes, and registers the others.
    fn renew(&mut self, cx: &mut Context<'_, Peer>) {
        for (name, process) in self.processes.clone() {
            let is_registered = process.registered.is_some();
            let action = if is_registered { Action::Renew } else { Action::Register };
            self.request(action, &name, process.since, cx);
        }
    }

    fn fetch(&mut self, is_full: bool, cx: &mut Context<'_, Peer>) {
        self.fetches += 1;
        self.send(Message::Fetch { number: self.fetches, is_full }, cx);
    }

    fn try_next_peer(&mut self, cx: &mut Context<'_, Peer>) {
        self.peer = (self.peer + 1) % self.peers.len();
        self.is_waiting = false;
        self.contact_peer(cx);
    }

    pub(super) fn on_message(
        &mut self,
        from: NodeId,
        message: Message,
        cx: &mut Context<'_, Peer>,
    ) {
        if from == self.peers[self.peer] {
            self.is_waiting = false;
            cx.cancel_timer(Timer::Silence);
        }
        match message {
            Message::Accepted(request) => self.on_accepted(&request, cx),
            Message::NotFound(_) if bug!(RegistersOnce) => {}
            Message::NotFound(Request { instance, .. }) if bug!(AcceptsNotFound) => {
                if let Some(process) = self.processes.get_mut(&instance.name) {
                    process.registered = Some(cx.now());
                }
            }
            Message::NotFound(Request { instance, since, .. })
                if self.processes.get(&instance.name).is_some_and(|own| own.since == since) =>
            {
                probe!(cx, "an instance registered again, because a peer did not know it");
                self.request(Action::Register, &instance.name, since, cx);
            }
            Message::Changes { number, is_full, changes, hash } if number == self.fetches => {
                self.on_changes(is_full, changes, hash, cx);
            }
            // The client keeps its copy, which is better than the empty one of the peer. It asks
            // another peer at its next heartbeat.
            Message::NotReady if from == self.peers[self.peer] => {
                probe!(cx, "a client was refused by a peer that had just started");
                self.peer = (self.peer + 1) % self.peers.len();
            }
            // An answer to an earlier request, or a message for peers.
            _ => {}
        }
    }

    fn on_accepted(&mut self, request: &Request, cx: &mut Context<'_, Peer>) {
        let Some(process) = self.processes.get_mut(&request.instance.name) else { return };
        if process.since != request.since || process.registered.is_some() {
            return;
        }
        process.registered = Some(cx.now());
        if let Some((id, life)) = process.op {
            cx.cancel_timer(Timer::Deadline(id));
            cx.set_timer(Timer::Exit(id), life);
        }
    }

    fn on_changes(
        &mut self,
        is_full: bool,
        changes: Vec<(Instance, bool)>,
        expected_hash: u64,
        cx: &mut Context<'_, Peer>,
    ) {
        // A full answer replaces the copy.
        let mut cache = self.cache.take().filter(|_| !is_full).unwrap_or_default();
        for (instance, is_added) in changes {
            if is_added {
                cache.insert(instance);
            } else {
                cache.remove(&instance);
            }
        }
        if hash(cache.iter()) != expected_hash && !bug!(IgnoresHash) {
            probe!(cx, "a client fetched the whole registry, because its copy was different");
            self.fetch(true, cx);
        }
        self.remove_old_registrations(&cache, cx);
        self.resolve_conflicts(&cache, cx);
        self.cache = Some(cache);
    }

    /// Cancels registrations of this client whose processes have ended. Such registrations remain
    /// if the client has restarted or its `Cancel` was lost. Eureka does not need this: there, a
    /// restarted application has the same ID and replaces its registration.
    fn remove_old_registrations(
        &mut self,
        cache: &SortedSet<Instance>,
        cx: &mut Context<'_, Peer>,
    ) {
        for Instance { name, node } in cache {
            if *node == cx.id() && !self.processes.contains_key(name) {
                probe!(cx, "a client found a registration of its earlier process");
                self.request(Action::Cancel, name, cx.wall_clock().as_nanos(), cx);
            }
        }
    }

    /// Ends each process whose unique name is also registered by a client with a lower ID. The name
    /// of the application itself is never unique.
    fn resolve_conflicts(&mut self, cache: &SortedSet<Instance>, cx: &mut Context<'_, Peer>) {
        if self.settings.keys == Keys::Duplicate {
            return;
        }
        for (name, process) in self.processes.clone() {
            let winner = holders(cache, &name).next().filter(|&node| node < cx.id());
            if let (Some((id, _)), Some(_)) = (process.op, winner) {
                probe!(cx, "a process lost its name to another process");
                self.end_process(id, winner, cx);
            }
        }
    }

    /// Ends the process that an operation has started, if it has not ended before.
    fn end_process(&mut self, id: OpId, lost_to: Option<NodeId>, cx: &mut Context<'_, Peer>) {
        let is_own = |process: &Process| process.op.is_some_and(|(op, _)| op == id);
        let Some((name, process)) = self.processes.iter().find(|(_, process)| is_own(process))
        else {
            return;
        };
        let (name, since) = (name.clone(), process.since);
        let outcome = match process.registered {
            Some(registered) => Outcome::Ok(Ret::ended(registered, cx.now(), lost_to)),
            // A peer may have registered the process, but the client does not know.
            None => Outcome::Info,
        };
        cx.complete(id, outcome);
        self.processes.remove(&name);
        self.request(Action::Cancel, &name, since, cx);
    }

    pub(super) fn on_timer(&mut self, timer: Timer, cx: &mut Context<'_, Peer>) {
        match timer {
            Timer::Heartbeat => {
                let interval = self.on_interval(cx);
                cx.set_timer(Timer::Heartbeat, interval);
            }
            Timer::Silence => {
                probe!(cx, "a client asked the next peer");
                self.try_next_peer(cx);
            }
            Timer::Deadline(id) | Timer::Exit(id) => self.end_process(id, None, cx),
            // Only peers have these timers.
            Timer::Evict | Timer::Open => {}
        }
    }

    pub(super) fn on_invoke(&mut self, id: OpId, op: Op, cx: &mut Context<'_, Peer>) {
        let Some(cache) = &self.cache else {
            cx.complete(id, Outcome::Fail("the client has not received the registry yet"));
            return;
        };
        match op {
            Op::LookUp { name } => {
                let at = holders(cache, &name).collect();
                cx.complete(id, Outcome::Ok(Ret::Found { at }));
            }
            Op::Register { name, lasting_ms } => {
                let is_unique = self.settings.keys == Keys::Unique;
                let own = self.processes.contains_key(&name).then_some(cx.id());
                let holder = own.or(holders(cache, &name).next().filter(|_| is_unique));
                if let Some(by) = holder {
                    cx.complete(id, Outcome::Ok(Ret::Taken { by }));
                    return;
                }
                let since = cx.wall_clock().as_nanos();
                let op = Some((id, Duration::from_millis(lasting_ms)));
                self.processes.insert(name.clone(), Process { since, registered: None, op });
                self.request(Action::Register, &name, since, cx);
                let deadline = Duration::from_millis(self.settings.deadline_ms);
                cx.set_timer(Timer::Deadline(id), deadline);
            }
        }
    }
}

/// Returns the nodes that have registered a name, in ascending order.
fn holders<'a>(
    cache: &'a SortedSet<Instance>,
    name: &'a Label,
) -> impl Iterator<Item = NodeId> + 'a {
    let first = Instance { name: name.clone(), node: NodeId::from_index(0) };
    let from_first = cache.range(first..);
    from_first.take_while(move |instance| instance.name == *name).map(|instance| instance.node)
}

/// The name under which each client registers itself.
pub(super) fn application() -> Label {
    Label::new("app").unwrap_or_else(|error| unreachable!("the name is valid: {error}"))
}
