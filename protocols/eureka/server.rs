//! A server, which Eureka calls a peer: passes requests on to the other peers, answers clients, and
//! evicts dead instances.

use super::registry::{Changes, Lease, Registry, ResponseCache};
use super::{Action, Config, Instance, Message, PROBES, Peer, Request, Settings, Timer};
use splitbrain_core::{Context, NodeId, Time, probe};
use std::sync::Arc;
use std::time::Duration;

/// A peer with a copy of the registry.
#[derive(Clone, Debug)]
pub struct Server {
    settings: Settings,
    /// All peers, including this one.
    peers: Arc<[NodeId]>,
    pub(super) registry: Registry,
    /// Whether the peer answers fetches. A peer that has just started does not know the registry.
    is_open: bool,
    /// When the next eviction is due.
    evict_at: Time,
    /// `None` without the setting `response_cache_ms`, and before the first fetch.
    cache: Option<ResponseCache>,
    /// When the next update of the cache is due.
    cache_at: Time,
}

impl Server {
    /// Returns the registered instances.
    pub fn instances(&self) -> impl Iterator<Item = &Instance> + Clone {
        self.registry.leases.keys()
    }

    /// Returns whether the peer answers fetches.
    pub fn is_open(&self) -> bool {
        self.is_open
    }

    pub(super) fn start(config: &Config, cx: &mut Context<'_, Peer>) -> Server {
        let mut server = Server {
            settings: config.settings,
            peers: Arc::clone(&config.servers),
            registry: Registry::default(),
            is_open: false,
            evict_at: cx.now(),
            cache: None,
            cache_at: cx.now(),
        };
        bug!(OpensBeforeCopy => server.is_open = true);
        cx.set_timer(Timer::Open, Duration::from_millis(config.settings.open_ms));
        server.on_timer(Timer::Evict, cx);
        server
    }

    fn send_to_peers(&self, message: &Message, cx: &mut Context<'_, Peer>) {
        let own = cx.id();
        for &peer in self.peers.iter().filter(|&&peer| peer != own) {
            cx.send(peer, message.clone());
        }
    }

    pub(super) fn on_message(
        &mut self,
        from: NodeId,
        message: Message,
        cx: &mut Context<'_, Peer>,
    ) {
        self.update_cache(cx.now());
        match message {
            Message::Request(request) => self.on_request(from, request, cx),
            // Another peer has missed the registration.
            Message::NotFound(Request { instance, .. }) => {
                if let Some(lease) = self.registry.leases.get(&instance) {
                    let since = lease.since;
                    let request = Request { action: Action::Register, instance, since };
                    cx.send(from, Message::Request(request));
                }
            }
            Message::Fetch { .. } if !self.is_open => cx.send(from, Message::NotReady),
            Message::Fetch { number, is_full } => {
                bug!(EvictsOnFetch => self.registry.leases.retain(|_, lease| {
                    cx.now().since(lease.renewed).as_millis() <= self.settings.expiry_ms().into()
                }));
                let (changes, hash) = self.answer(is_full, cx.now());
                cx.send(from, Message::Changes { number, is_full, changes, hash });
            }
            Message::Copy if self.is_open => {
                let leases = self.registry.leases.iter();
                let copy = leases.map(|(instance, lease)| (instance.clone(), lease.since));
                cx.send(from, Message::Copied(copy.collect()));
            }
            Message::Copied(instances) if !self.is_open => {
                probe!(cx, "a restarted peer copied the registry");
                for (instance, since) in instances {
                    let request = Request { action: Action::Register, instance, since };
                    self.registry.apply(&request, cx.now());
                }
                self.is_open = true;
            }
            // This peer does not know the registry yet, or does not need a copy any more.
            Message::Copy | Message::Copied(_)
            // Peers only send these messages to clients.
            | Message::Accepted(_) | Message::Changes { .. } | Message::NotReady => {}
        }
    }

    /// Returns the changes and the hash with which the peer answers a fetch.
    fn answer(&mut self, is_full: bool, now: Time) -> (Changes, u64) {
        if self.settings.response_cache_ms.is_some() && self.cache.is_none() {
            self.fill_cache(now);
        }
        match &self.cache {
            Some(cache) if is_full => (cache.all.clone(), cache.hash),
            Some(cache) => (cache.recent.clone(), cache.hash),
            None if is_full => (self.registry.all(), self.registry.hash()),
            None => (self.recent_changes(now), self.registry.hash()),
        }
    }

    fn recent_changes(&mut self, now: Time) -> Changes {
        self.registry.recent_changes(now, Duration::from_millis(self.settings.delta_ms))
    }

    fn fill_cache(&mut self, now: Time) {
        let recent = self.recent_changes(now);
        let (all, hash) = (self.registry.all(), self.registry.hash());
        self.cache = Some(ResponseCache { all, recent, hash });
    }

    /// Updates the cache if this was due. Each event begins with this call, so the registry has not
    /// changed since then, and the cache needs no timer.
    fn update_cache(&mut self, now: Time) {
        let Some(interval_ms) = self.settings.response_cache_ms else { return };
        if now < self.cache_at {
            return;
        }
        let intervals = now.since(self.cache_at).as_millis() as u64 / interval_ms + 1;
        self.cache_at += Duration::from_millis(intervals * interval_ms);
        if self.cache.is_some() {
            self.fill_cache(now);
        }
    }

    /// Carries out a request. If it comes from a client, passes it on to the other peers.
    fn on_request(&mut self, from: NodeId, request: Request, cx: &mut Context<'_, Peer>) {
        if !self.registry.apply(&request, cx.now()) {
            cx.send(from, Message::NotFound(request));
        } else if !self.peers.contains(&from) {
            self.send_to_peers(&Message::Request(request.clone()), cx);
            cx.send(from, Message::Accepted(request));
        }
    }

    pub(super) fn on_timer(&mut self, timer: Timer, cx: &mut Context<'_, Peer>) {
        self.update_cache(cx.now());
        match timer {
            Timer::Open => self.is_open = true,
            Timer::Evict => {
                if !self.is_open {
                    self.send_to_peers(&Message::Copy, cx);
                }
                self.evict(cx);
                let Settings { evict_ms, heartbeat_ms, .. } = self.settings;
                let interval = Duration::from_millis(evict_ms.unwrap_or(heartbeat_ms));
                self.evict_at = cx.now() + interval;
                cx.set_timer(Timer::Evict, interval);
            }
            // Only clients have these timers.
            Timer::Heartbeat | Timer::Silence | Timer::Deadline(_) | Timer::Exit(_) => {}
        }
    }

    /// Removes instances without heartbeats, unless the heartbeats of too many instances are
    /// missing.
    fn evict(&mut self, cx: &mut Context<'_, Peer>) {
        let now = cx.now();
        // If the process was paused, it may not have received the heartbeats of that time yet. So
        // the pause does not count as silence.
        let paused = now.since(self.evict_at);
        for lease in self.registry.leases.values_mut() {
            lease.renewed = now.min(lease.renewed + paused);
        }
        let Settings { heartbeat_ms, lease_ms, renewal_percent_min, .. } = self.settings;
        let is_silent = |lease: &Lease, ms| now.since(lease.renewed) > Duration::from_millis(ms);
        // Only a renewal doubles a lease, as in Eureka.
        let life_ms =
            |lease: &Lease| if lease.is_renewed { self.settings.expiry_ms() } else { lease_ms };
        let leases = || self.registry.leases.iter();
        let expired = leases().filter(|(_, lease)| is_silent(lease, life_ms(lease)));
        let expired: Vec<Instance> = expired.map(|(instance, _)| instance.clone()).collect();
        if expired.is_empty() {
            return;
        }
        let expected = self.registry.leases.len() as u64;
        // One heartbeat may be lost, so only instances that have missed two count as silent.
        let renewed =
            leases().filter(|(_, lease)| !is_silent(lease, 2 * heartbeat_ms)).count() as u64;
        if renewal_percent_min > 0
            && 100 * renewed <= renewal_percent_min * expected
            && !bug!(EvictsMany)
        {
            probe!(cx, "a peer evicted nobody, because too many heartbeats were missing");
            return;
        }
        probe!(cx, "a peer evicted an instance");
        for instance in &expired {
            cx.note(format_args!("evicts {} on {}", instance.name, instance.node));
            self.registry.remove(instance, now);
        }
    }
}
