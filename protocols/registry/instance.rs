//! An instance of a service: keeps its entry in the registry up to date and executes calls.
//!
//! Clients can send orders to an instance, for example to enter maintenance. These orders determine
//! which entry the registry should have. The instance compares this desired entry with the entry in
//! the registry and corrects differences (Consul: anti-entropy). It sends one request to the
//! registry at a time.
//!
//! Each entry has a *fence*: a second key that every registration and deregistration writes. It
//! lets the store refuse requests that arrive too late (see `entry.rs`).

mod heartbeats;
mod work;

use super::entry::{self, address_of, with_check, with_status};
use super::message::{CallReply, Message, OrderRequest, ProbeReply};
use super::op::{Op, Order, Ret};
use super::probes::PROBES;
use super::{Config, Peer, Settings, Timer};
use crate::discovery::health::{CheckKind, CheckSettings, Report, Status};
use crate::discovery::{Instance as Entry, InstanceError, Label};
use crate::kv::{self, Key, LeaseId, Revision, Value};
use crate::service;
use heartbeats::Heartbeats;
use splitbrain_core::{
    Context, Journal, Node, NodeId, OpId, Outcome, PartEffects, SortedMap, Time, probe,
};
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

/// An instance of a service.
#[derive(Clone, Debug)]
pub struct Instance {
    settings: Arc<Settings>,
    service: service::Peer,
    effects: PartEffects<service::Peer>,
    entry: Entry,
    key: Key,
    /// The health check. Without one, the entry has a lease.
    check: Option<CheckSettings>,
    /// The heartbeats, if the health check needs them.
    heartbeats: Option<Heartbeats>,
    /// A random number that identifies this incarnation. The instance writes it to the fence.
    incarnation: u64,
    /// The orders in effect, and when each ends.
    orders: SortedMap<Order, Time>,
    /// The senders of orders that have not taken effect yet.
    order_waiters: Vec<(Order, OrderOrigin)>,
    lease: Option<LeaseId>,
    phase: RegistrationState,
    /// The revision of the fence, if it was read and not used yet.
    fence: Option<Revision>,
    in_flight: Option<RegistryRequest>,
    /// The ID of the next request.
    next_request: u64,
    /// The earliest time for the next request after a failure.
    retry_at: Time,
    /// When to check that the entry still exists.
    verify_at: Time,
    /// The accepted calls in order, and when each is finished.
    work: VecDeque<(Time, NodeId, CallReply)>,
}

/// What an instance knows about its entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RegistrationState {
    /// The instance does not know whether the entry exists.
    Unknown,
    /// The instance has written the entry at this revision. Since then, only the registry may have
    /// changed it.
    Registered {
        /// The revision.
        at: Revision,
        /// The value that the instance has written.
        value: Value,
    },
    /// The instance has removed the entry at this revision and has not registered again.
    Deregistered {
        /// The revision.
        at: Revision,
    },
}

#[derive(Clone, Copy, Debug)]
enum OrderOrigin {
    Op(OpId),
    Node(NodeId, u64),
}

#[derive(Clone, Debug)]
enum RegistryRequest {
    Hold(LeaseId),
    ReadFence,
    Register(Value),
    Deregister,
    Revoke,
    Verify,
}

/// State for invariants and reports.
impl Instance {
    /// The embedded client of the coordination service.
    pub fn service(&self) -> &service::Peer {
        &self.service
    }

    /// The description with which the instance registers.
    pub fn entry(&self) -> &Entry {
        &self.entry
    }

    /// The key of the entry.
    pub fn key(&self) -> &Key {
        &self.key
    }

    /// What the instance knows about its entry.
    pub fn phase(&self) -> &RegistrationState {
        &self.phase
    }

    /// For an instance with a lease, returns the local time until which its entry certainly exists,
    /// and the present local time.
    pub fn assured(&self) -> Option<(Time, Time)> {
        let client = self.service.client()?;
        Some((client.assured_until(self.lease?)?, client.clock()))
    }

    /// Returns the revision at which the instance entered maintenance. `None` if it is not in
    /// maintenance, if the order for maintenance has ended, or if it has already requested another
    /// change of its entry.
    pub fn in_maintenance(&self) -> Option<Revision> {
        match &self.phase {
            RegistrationState::Registered { at, value }
                if self.orders.contains_key(&Order::Maintenance)
                    && !self.is_changing()
                    && self.desired_value().as_ref() == Some(value) =>
            {
                Some(*at)
            }
            _ => None,
        }
    }

    fn is_changing(&self) -> bool {
        matches!(self.in_flight, Some(RegistryRequest::Register(_) | RegistryRequest::Deregister))
    }

    /// Whether an order is in effect.
    pub fn is_ordered(&self) -> bool {
        !self.orders.is_empty()
    }
}

impl Instance {
    pub(super) fn start(
        config: &Config,
        (name, port, check): (&Label, u16, Option<CheckSettings>),
        cx: &mut Context<'_, Peer>,
    ) -> Instance {
        let mut effects = PartEffects::new();
        let journal = Journal::empty();
        let service =
            cx.part(&mut effects, |cx| service::Peer::start(&config.service, journal, cx));
        let sends_heartbeats = matches!(check.map(|check| check.kind), Some(CheckKind::Ttl(_)));
        let entry = build_entry(name, port, check.as_ref(), cx.id());
        let entry = entry.expect("`Settings::validate` has checked names and ports");
        let mut instance = Instance {
            settings: config.settings.clone(),
            service,
            effects,
            key: entry.key(),
            entry,
            check,
            heartbeats: sends_heartbeats.then(|| Heartbeats::new(config, cx.now())),
            incarnation: cx.rng().next_u64(),
            orders: SortedMap::new(),
            order_waiters: Vec::new(),
            lease: None,
            phase: RegistrationState::Unknown,
            fence: None,
            in_flight: None,
            next_request: 0,
            retry_at: cx.now(),
            verify_at: cx.now(),
            work: VecDeque::new(),
        };
        instance.reconcile(cx);
        instance
    }

    pub(super) fn on_message(
        &mut self,
        from: NodeId,
        message: Message,
        cx: &mut Context<'_, Peer>,
    ) {
        match message {
            Message::Service(message) => {
                let Instance { service, effects, .. } = self;
                cx.part(effects, |cx| service.on_message(from, message, cx));
                self.reconcile(cx);
            }
            Message::Probe(probe) => {
                // A slow instance misses the probe's deadline. A failing one replies that it is
                // critical.
                if probe.key == self.key && !self.orders.contains_key(&Order::Slow) {
                    let report = self.report();
                    cx.send(from, Message::Probed(ProbeReply { probe, report }));
                }
            }
            Message::Call(call) => self.on_call(from, &call, cx),
            Message::Order(OrderRequest { nonce, order, lasting }) => {
                self.on_order(order, lasting, OrderOrigin::Node(from, nonce), cx);
            }
            _ => debug_assert!(false, "unexpected message for an instance"),
        }
    }

    pub(super) fn on_timer(&mut self, timer: Timer, cx: &mut Context<'_, Peer>) {
        match timer {
            Timer::Service(timer) => {
                let Instance { service, effects, .. } = self;
                cx.part(effects, |cx| service.on_timer(timer, cx));
                self.reconcile(cx);
            }
            Timer::Upkeep => self.reconcile(cx),
            Timer::Work => self.answer_finished_calls(cx),
            _ => debug_assert!(false, "unexpected timer for an instance"),
        }
    }

    pub(super) fn on_invoke(&mut self, id: OpId, op: &Op, cx: &mut Context<'_, Peer>) {
        match *op {
            Op::Order { instance, order, lasting_ms } if instance == cx.id() => {
                let lasting = Duration::from_millis(lasting_ms);
                self.on_order(order, lasting, OrderOrigin::Op(id), cx);
            }
            _ => cx.complete(id, Outcome::Fail("an instance takes orders only")),
        }
    }
}

/// Registration.
impl Instance {
    fn report(&self) -> Report {
        if self.orders.contains_key(&Order::Failing) {
            Report::Critical
        } else if self.orders.contains_key(&Order::Warning) {
            Report::Warning
        } else {
            Report::Passing
        }
    }

    fn on_order(
        &mut self,
        order: Order,
        lasting: Duration,
        origin: OrderOrigin,
        cx: &mut Context<'_, Peer>,
    ) {
        cx.note(format_args!("is ordered to {order}"));
        bug!(RegistersEarly if order == Order::Deregister => let lasting = lasting / 2);
        bug!(LeavesMaintenanceEarly if order == Order::Maintenance => let lasting = lasting / 2);
        self.orders.insert(order, cx.now() + lasting);
        self.order_waiters.push((order, origin));
        self.make_heartbeat_due(cx.now());
        self.reconcile(cx);
    }

    /// Compares the entry with the desired one and sends the requests that correct it.
    fn reconcile(&mut self, cx: &mut Context<'_, Peer>) {
        let now = cx.now();
        self.orders.retain(|_, until| *until > now);
        loop {
            while let Some((_, outcome)) = self.effects.next_completed() {
                if let Some(request) = self.in_flight.take() {
                    self.on_registry_reply(request, outcome, cx);
                }
            }
            if self.in_flight.is_some() || now < self.retry_at {
                break;
            }
            let Some((request, op)) = self.next_request_to_send(cx) else {
                break;
            };
            self.in_flight = Some(request);
            let id = OpId(self.next_request);
            self.next_request += 1;
            let Instance { service, effects, .. } = self;
            cx.part(effects, |cx| service.on_invoke(id, op, cx));
        }
        self.confirm_orders(cx);
        let report = self.report();
        if let Some(heartbeats) = &mut self.heartbeats {
            heartbeats.send_if_due(&self.key, report, cx);
        }
        let order_ends = self.orders.values().copied();
        let lease_end = self.assured().map(|(until, _)| until);
        let heartbeat = self.heartbeats.as_ref().map(Heartbeats::next_at);
        let due_times =
            order_ends.chain([self.retry_at, self.verify_at]).chain(lease_end).chain(heartbeat);
        service::set_timer_at(Timer::Upkeep, due_times.filter(|due| *due > now).min(), cx);
    }

    /// Makes the next heartbeat due, because the reported health may have changed.
    fn make_heartbeat_due(&mut self, now: Time) {
        if let Some(heartbeats) = &mut self.heartbeats {
            heartbeats.make_due(now);
        }
    }

    /// Returns the entry that the registry should contain, or `None` if it should contain none.
    fn desired_value(&self) -> Option<Value> {
        if self.orders.contains_key(&Order::Deregister) {
            return None;
        }
        let status = if self.orders.contains_key(&Order::Maintenance) {
            Status::Maintenance
        } else {
            match self.check.map(|check| check.kind) {
                // The instance is critical until the registry has probed it.
                Some(CheckKind::Probe(_)) => Status::Critical,
                None if self.orders.contains_key(&Order::Warning) => Status::Warning,
                // The instance reports its own health, starting with passing.
                None | Some(CheckKind::Ttl(_)) => Status::Passing,
            }
        };
        let written = with_status(&self.entry, status);
        Some(written.as_ref().unwrap_or(&self.entry).encode())
    }

    fn next_request_to_send(
        &mut self,
        cx: &mut Context<'_, Peer>,
    ) -> Option<(RegistryRequest, service::Op)> {
        let Some(value) = self.desired_value() else {
            if let RegistrationState::Deregistered { .. } = self.phase {
                let lease = self.lease.take()?;
                let revoke = kv::Op::LeaseRevoke { lease };
                return Some((RegistryRequest::Revoke, service::Op::Kv(revoke)));
            }
            let Some(fence) = self.fence.take() else {
                return Some(self.read_fence());
            };
            // If the reply is lost, the instance does not know whether the entry is gone.
            self.phase = RegistrationState::Unknown;
            let op = entry::deregister(&self.key, fence, self.incarnation);
            return Some((RegistryRequest::Deregister, service::Op::Kv(op)));
        };
        let now = cx.now();
        let is_assured = self.assured().is_some_and(|(until, _)| until > now);
        if self.check.is_none() && !is_assured {
            if self.lease.take().is_some() {
                probe!(cx, "an instance registered again, because it had lost its lease");
            }
            self.phase = RegistrationState::Unknown;
            // Zero is not a valid lease ID.
            let lease = LeaseId::new(cx.rng().next_u64().max(1))?;
            let ttl_ms = self.settings.ttl_ms;
            return Some((RegistryRequest::Hold(lease), service::Op::Hold { lease, ttl_ms }));
        }
        match &self.phase {
            RegistrationState::Registered { value: written, .. } if *written == value => {
                let verify = service::Op::Kv(entry::read(&self.key));
                (self.verify_at <= now).then_some((RegistryRequest::Verify, verify))
            }
            _ => {
                let Some(fence) = self.fence.take() else {
                    return Some(self.read_fence());
                };
                // From now on, the entry may exist again.
                if let RegistrationState::Deregistered { .. } = self.phase {
                    self.phase = RegistrationState::Unknown;
                }
                let op = entry::register(&self.key, &value, self.lease, fence, self.incarnation);
                Some((RegistryRequest::Register(value), service::Op::Kv(op)))
            }
        }
    }

    fn read_fence(&self) -> (RegistryRequest, service::Op) {
        let op = entry::read(&entry::fence_of(&self.key));
        (RegistryRequest::ReadFence, service::Op::Kv(op))
    }

    fn on_registry_reply(
        &mut self,
        request: RegistryRequest,
        outcome: Outcome<service::Ret>,
        cx: &mut Context<'_, Peer>,
    ) {
        let now = cx.now();
        let verify_at = now + Duration::from_millis(self.settings.verify_ms);
        match (request, outcome) {
            (RegistryRequest::Hold(lease), Outcome::Ok(service::Ret::Held)) => {
                self.lease = Some(lease);
            }
            (RegistryRequest::ReadFence, Outcome::Ok(service::Ret::Kv(kv::Ret::Range(found)))) => {
                let fence = found.keys.first();
                self.fence = Some(fence.map_or(Revision::ZERO, |found| found.mod_revision));
            }
            (
                request @ (RegistryRequest::Register(_) | RegistryRequest::Deregister),
                Outcome::Ok(service::Ret::Kv(kv::Ret::Transaction(done))),
            ) => {
                let at = done.revision;
                self.verify_at = verify_at;
                // The leader knows the entry at this point, so it accepts heartbeats.
                self.make_heartbeat_due(now);
                self.phase = match (request, done.succeeded) {
                    (RegistryRequest::Register(value), true) => {
                        RegistrationState::Registered { at, value }
                    }
                    (_, true) => RegistrationState::Deregistered { at },
                    (_, false) => {
                        probe!(
                            cx,
                            "an instance found that its entry had been written by another incarnation"
                        );
                        RegistrationState::Unknown
                    }
                };
            }
            (RegistryRequest::Verify, Outcome::Ok(service::Ret::Kv(kv::Ret::Range(found)))) => {
                self.verify_at = verify_at;
                if found.keys.is_empty() {
                    probe!(cx, "an instance found that it was not registered any more");
                    self.phase = RegistrationState::Unknown;
                }
            }
            // The instance does not renew this lease, so it expires even if the request has failed.
            (RegistryRequest::Revoke, _) => {}
            (_, _) => {
                // The request has failed, its outcome is unknown, or the store refused it because
                // the lease has expired.
                self.phase = RegistrationState::Unknown;
                self.retry_at = now + Duration::from_millis(self.settings.retry_ms);
            }
        }
    }

    /// Replies to the senders of orders that have taken effect.
    fn confirm_orders(&mut self, cx: &mut Context<'_, Peer>) {
        let (desired_value, phase) = (self.desired_value(), &self.phase);
        let is_applied = match phase {
            // The pending request may undo the desired state.
            _ if self.is_changing() => false,
            RegistrationState::Registered { value, .. } => desired_value.as_ref() == Some(value),
            RegistrationState::Deregistered { .. } => desired_value.is_none(),
            RegistrationState::Unknown => false,
        };
        let (orders, is_checked) = (&self.orders, self.check.is_some());
        self.order_waiters.retain(|(order, origin)| {
            // The order has ended before its effect was confirmed. A client on another node gets no
            // reply, and its request times out.
            if !orders.contains_key(order) {
                if let OrderOrigin::Op(id) = *origin {
                    cx.complete(id, Outcome::Info);
                }
                return false;
            }
            let is_immediate = match order {
                Order::Slow | Order::Failing => true,
                // Without a health check, the instance writes the warning to its own entry. The
                // order takes effect with this write.
                Order::Warning => is_checked,
                Order::Deregister | Order::Maintenance => false,
            };
            let is_in_effect = is_immediate || is_applied;
            if is_in_effect {
                match *origin {
                    OrderOrigin::Op(id) => cx.complete(id, Outcome::Ok(Ret::Obeyed)),
                    OrderOrigin::Node(node, nonce) => cx.send(node, Message::Obeyed(nonce)),
                }
            }
            !is_in_effect
        });
    }
}

fn build_entry(
    service: &Label,
    port: u16,
    check: Option<&CheckSettings>,
    node: NodeId,
) -> Result<Entry, InstanceError> {
    let id = id_of(service, node);
    let entry = Entry::new(service.as_str(), &id, address_of(node), port)?;
    let color = if node.index().is_multiple_of(2) { "blue" } else { "green" };
    let entry = entry.with_tags([color])?;
    match check {
        Some(check) => with_check(&entry, check),
        None => Ok(entry),
    }
}

/// Returns the instance ID of a service at a node. It contains the service's name.
pub fn id_of(service: &Label, node: NodeId) -> String {
    format!("{service}-{node}")
}
