//! Failure detection: direct and indirect pings, and suspicion.
//!
//! With the optional extension Lifeguard, a member that misses answers becomes more patient. It
//! keeps a counter of its own bad health. The higher the counter is, the longer the member waits.

use super::config::HEALTH_MAX;
use super::node::PROBES;
use super::{Content, Member, ProbeId, State, Timer, Update};
use splitbrain_core::{Context, NodeId, Time, probe};
use std::time::Duration;

/// The ping of the current period.
#[derive(Clone, Debug)]
pub(super) struct Ping {
    number: u64,
    target: NodeId,
    /// The incarnation of the target when the ping began. A later incarnation proves that the
    /// target was alive during the ping.
    incarnation: u32,
    is_answered: bool,
    /// Number of members that were asked to ping the target.
    relays: u32,
    /// Number of relays that have reported that the target is silent. Only Lifeguard has such
    /// reports.
    nacks: u32,
}

/// A ping that this member has sent on behalf of another one, and that is not answered yet.
#[derive(Clone, Debug)]
pub(super) struct Relay {
    pub(super) ping: ProbeId,
    due: Time,
}

impl Member {
    /// Ends the current ping and starts the next one.
    pub(super) fn on_period(&mut self, cx: &mut Context<'_, Self>) {
        if let Some(ping) = self.ping.take() {
            self.finish_ping(&ping, cx);
        }
        if let Some(target) = self.next_target(cx) {
            self.pings_started += 1;
            let number = self.pings_started;
            let incarnation = self.entries[&target].incarnation;
            self.ping =
                Some(Ping { number, target, incarnation, is_answered: false, relays: 0, nacks: 0 });
            self.send(target, Content::Ping(ProbeId { origin: self.id, number }), cx);
            cx.set_timer(Timer::Ack, self.scaled(self.config.settings.ack_timeout_ms));
        }
        cx.set_timer(Timer::Period, self.scaled(self.config.settings.period_ms));
    }

    /// Returns the next member to ping. The pings go to all members in random order, and then to
    /// all members again in another order. So a failed member is pinged in a bounded time (section
    /// 4.3 of the paper).
    fn next_target(&mut self, cx: &mut Context<'_, Self>) -> Option<NodeId> {
        for _ in 0..=self.ping_order.len() {
            if self.next_ping >= self.ping_order.len() {
                cx.rng().shuffle(&mut self.ping_order);
                self.next_ping = 0;
            }
            let target = *self.ping_order.get(self.next_ping)?;
            self.next_ping += 1;
            if self.lists(target) {
                return Some(target);
            }
        }
        None
    }

    /// Asks other members to ping the target, because the direct link may be the problem.
    pub(super) fn on_ack_timeout(&mut self, cx: &mut Context<'_, Self>) {
        let Some(target) = self.ping.as_ref().filter(|ping| !ping.is_answered) else {
            return;
        };
        let (target, number) = (target.target, target.number);
        let ping = ProbeId { origin: self.id, number };
        let relays = self.random_members(self.config.settings.indirect_probes, Some(target), cx);
        for &relay in &relays {
            self.send(relay, Content::PingRequest { probe: ping, target }, cx);
        }
        if let Some(ping) = &mut self.ping {
            ping.relays = relays.len() as u32;
        }
    }

    /// Pings the target on behalf of the member that has started the ping.
    pub(super) fn relay(&mut self, ping: ProbeId, target: NodeId, cx: &mut Context<'_, Self>) {
        if self.config.settings.lifeguard {
            let timeout = Duration::from_millis(self.config.settings.ack_timeout_ms);
            if self.relays.is_empty() {
                cx.set_timer(Timer::Relay, timeout);
            }
            self.relays.push_back(Relay { ping, due: cx.now() + timeout });
        }
        self.send(target, Content::Ping(ping), cx);
    }

    /// Reports each target that has not answered in time to the member that has asked for the ping.
    pub(super) fn on_relay_timeout(&mut self, cx: &mut Context<'_, Self>) {
        while let Some(relay) = self.relays.front() {
            if relay.due > cx.now() {
                cx.set_timer(Timer::Relay, relay.due.since(cx.now()));
                return;
            }
            let ping = relay.ping;
            self.relays.pop_front();
            self.send(ping.origin, Content::Nack(ping), cx);
        }
    }

    pub(super) fn on_ack(&mut self, from: NodeId, id: ProbeId, cx: &mut Context<'_, Self>) {
        bug!(AcceptsLateAck => let id = ProbeId { number: self.pings_started, ..id });
        let Some(ping) = self.ping.as_mut().filter(|ping| ping.number == id.number) else {
            return;
        };
        if from != ping.target && !ping.is_answered {
            probe!(cx, "a member answered only an indirect probe");
        }
        ping.is_answered = true;
    }

    pub(super) fn on_nack(&mut self, number: u64) {
        if let Some(ping) = self.ping.as_mut().filter(|ping| ping.number == number) {
            ping.nacks += 1;
        }
    }

    /// Suspects the target if no answer has arrived, directly or through another member.
    fn finish_ping(&mut self, ping: &Ping, cx: &mut Context<'_, Self>) {
        if ping.is_answered {
            if self.health > 0 {
                probe!(cx, "a slow member waited longer for answers");
            }
            self.health = self.health.saturating_sub(1);
            return;
        }
        // If the relays have answered and only the target is silent, this member is healthy.
        let missed = if ping.relays == 0 { 1 } else { ping.relays.saturating_sub(ping.nacks) };
        self.unhealthy_probes += u64::from(missed > 0);
        self.lose_health(missed);
        let Ping { target, incarnation, .. } = *ping;
        cx.note(format_args!("gets no answer from {target}"));
        bug!(SkipsSuspicion => return self.declare_dead(target, incarnation, cx));
        self.learn(Update { member: target, incarnation, state: State::Suspect, by: self.id }, cx);
    }

    /// Counts signs that this member is slow or has bad links. Only Lifeguard uses the count.
    pub(super) fn lose_health(&mut self, signs: u32) {
        if self.config.settings.lifeguard && !bug!(IgnoresOwnHealth) {
            self.health = (self.health + signs).min(HEALTH_MAX);
        }
    }

    /// Returns a time that is longer if this member is in bad health.
    fn scaled(&self, ms: u64) -> Duration {
        Duration::from_millis(ms * u64::from(1 + self.health))
    }

    /// Declares a member dead that has not refuted a suspicion in time.
    pub(super) fn on_suspicion_timeout(&mut self, suspect: NodeId, cx: &mut Context<'_, Self>) {
        let Some(entry) = self.entries.get(&suspect) else { return };
        let is_suspect = entry.state == State::Suspect;
        bug!(KeepsRefutedSuspicion => let is_suspect = entry.state.is_listed());
        if !is_suspect {
            return;
        }
        let incarnation = entry.incarnation;
        self.declare_dead(suspect, incarnation, cx);
    }
}
