//! The way of a message from its sender to its receiver.

use super::{Cluster, Event, Owner};
use crate::message::{Message, Place};
use crate::recording::{Arrival, MessageId};
use crate::services;
use crate::verdict::JournalEntry;
use splitbrain::engine::parts::keyed;
use splitbrain::messaging::Loss;
use splitbrain_core::{NodeId, Purpose, Time};
use std::collections::BTreeMap;
use std::time::Duration;

#[derive(Debug, Default)]
pub(super) struct Links {
    /// The number of messages that were sent on each link.
    sent: BTreeMap<(Place, Place), u64>,
    /// The number of messages that have arrived.
    pub(super) arrived: usize,
    /// The number of messages in the queue of events.
    pub(super) on_the_way: usize,
}

/// Converts a uniformly distributed number to a delay with this mean.
fn exponential(mean: Duration, draw: u64) -> Duration {
    let part = ((draw >> 11) + 1) as f64 / (1_u64 << 53) as f64;
    mean.mul_f64(libm::log(part).abs())
}

impl Cluster {
    /// Returns the host of a participant in the [layout](crate::settings::Plan::layout).
    fn host(&self, place: Place) -> NodeId {
        let (nodes, clients) = (self.plan.names.len(), self.plan.clients);
        NodeId::from_index(match place {
            Place::Node(node) => node,
            Place::Client(client) => match self.addresses[client].owner {
                Owner::Worker(worker) => nodes + worker,
                Owner::Setup { .. } => nodes + clients,
            },
            Place::Service(service) => nodes + clients + 1 + service,
        })
    }

    pub(super) fn send(&mut self, from: Place, to: Place, message: &Message) {
        let (sent_at, words) = (self.stage.now(), message.words());
        let sent = self.links.sent.entry((from, to)).or_default();
        let id = MessageId { from, to, number: *sent };
        *sent += 1;
        let (sender, receiver) = (self.host(from), self.host(to));
        self.stage.send(sender, receiver, &words);
        let entry = JournalEntry { id, sent_at, arrival: None, words };
        match self.arrivals(id) {
            Err(loss) => {
                self.stage.lose(sender, receiver, sent_at, loss);
                self.record.journal.push(entry);
            }
            Ok(arrivals) => {
                for key in arrivals {
                    let (message, journal) = (message.clone(), self.record.journal.len());
                    self.record.journal.push(entry.clone());
                    self.links.on_the_way += 1;
                    self.queue.insert(key, Event::Arrive { message, journal });
                }
            }
        }
    }

    /// Returns the place of each copy of a new message in the queue of events.
    fn arrivals(&mut self, id: MessageId) -> Result<Vec<(Time, u64)>, Loss> {
        let now = self.stage.now();
        if let Some(recorded) = self.replay.as_mut().and_then(|replay| replay.take(id)) {
            let key = |it: &Arrival| (Time::from_nanos(it.at_ns).max(now), it.position as u64);
            let keys: Vec<_> = recorded.iter().map(key).collect();
            return if keys.is_empty() { Err(Loss::Random) } else { Ok(keys) };
        }
        let (from, to) = (self.host(id.from), self.host(id.to));
        let mean = if id.is_of_client() {
            Duration::ZERO
        } else {
            self.plan.settings.exponential_latency.0
        };
        let seed = self.stage.seed().key(Purpose::User(1));
        let link = (from.index() as u64) << 32 | to.index() as u64;
        let mut keys = Vec::new();
        for at in self.stage.route(from, to)? {
            // The time of the arrival differs for all messages of a link, except in real time.
            let draw = keyed(seed, [link, at.as_nanos(), if at == now { id.number } else { 0 }]);
            keys.push((at + exponential(mean, draw), self.next_event));
            self.next_event += 1;
        }
        Ok(keys)
    }

    /// `number` is the number of this arrival in the queue of events.
    pub(super) fn arrive(&mut self, number: u64, mut message: Message, journal: usize) {
        self.links.on_the_way -= 1;
        let JournalEntry { id: MessageId { from, to, .. }, sent_at, .. } =
            self.record.journal[journal];
        if let Place::Node(node) = to
            && self.inboxes[node].holds(from)
        {
            return self.inboxes[node].hold(number, Event::Arrive { message, journal });
        }
        let (sender, receiver) = (self.host(from), self.host(to));
        // In a replay, a partition must not stop a message that has arrived in the recorded test.
        if self.replay.is_none() && self.stage.is_cut_in_flight(sender, receiver, sent_at) {
            return self.stage.lose(sender, receiver, sent_at, Loss::Partition);
        }
        let arrival = Arrival { position: self.links.arrived, at_ns: self.stage.now().as_nanos() };
        self.record.journal[journal].arrival = Some(arrival);
        self.links.arrived += 1;
        if matches!(to, Place::Node(node) if self.inboxes[node].drops(from, &message)) {
            return self.stage.lose(sender, receiver, sent_at, Loss::Down);
        }
        self.stage.deliver(sender, receiver, sent_at, &self.record.journal[journal].words);
        match to {
            Place::Node(node) => {
                message.id = Some(journal as u64);
                self.deliver(node, message.line());
            }
            Place::Client(client) => self.receive_answer(client, &message),
            Place::Service(service) => {
                let (name, request) = (services::NAMES[service], &message.body);
                let mut body =
                    self.services.answer(name, &message.src, request, &mut self.service_rng);
                body["in_reply_to"] = request["msg_id"].clone();
                let answer = Message { id: None, src: name.to_owned(), dest: message.src, body };
                self.send(to, from, &answer);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exponential_delays_have_their_mean() {
        let delay = |nth| exponential(Duration::from_millis(1), keyed(7, [nth, 0, 0]));
        let mean = (0..20_000).map(delay).sum::<Duration>() / 20_000;
        assert!((970..1030).contains(&mean.as_micros()), "{mean:?}");
    }
}
