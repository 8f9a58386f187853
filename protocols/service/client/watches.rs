//! Watches: delivers events to the caller and requests more from the servers.

use super::super::message::{
    Events, Message, Unwatch, Watch, WatchAck, WatchRefusal, WatchRefused,
};
use super::super::op::{Ret, WatchKeys};
use super::super::probes::PROBES;
use super::super::{Peer, Timer, set_timer_at};
use super::Client;
use super::stream::{Received, Stream};
use crate::kv::Revision;
use crate::kv::watch::Event;
use splitbrain_core::{Context, NodeId, OpId, Outcome, Time, probe};
use std::sync::Arc;
use std::time::Duration;

/// Events that a watch has delivered: all changes to the keys after one revision and up to another.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Delivery {
    /// The watch. Each delivery continues where the previous one of the same watch ended.
    pub watch: u64,
    /// The watched keys.
    pub keys: Arc<WatchKeys>,
    /// The delivery contains the changes after this revision.
    pub after: Revision,
    /// The delivery contains the changes up to this revision, including it.
    pub through: Revision,
    /// The changes in ascending order of revision.
    pub events: Vec<Arc<Event>>,
    /// Set in the last delivery of a watch that ended because changes after `after` were compacted.
    /// The changes up to this revision were compacted.
    pub compacted: Option<Revision>,
}

impl Client {
    pub(super) fn wait_for_changes(
        &mut self,
        id: OpId,
        keys: WatchKeys,
        after: Option<Revision>,
        wait: Duration,
        cx: &mut Context<'_, Peer>,
    ) {
        let now = cx.now();
        let mut streams = self.streams.iter();
        let idle = streams.position(|stream| *stream.keys == keys && stream.waiting.is_none());
        let nth = match idle {
            Some(nth) if self.streams[nth].delivered() == after => nth,
            _ => {
                // An idle watch at another revision is not needed any more.
                if let Some(nth) = idle {
                    self.unwatch(nth, cx);
                }
                if self.streams.len() >= self.settings.client_queue_max as usize {
                    cx.complete(id, Outcome::Fail("the client has too many watches"));
                    return;
                }
                let (watch, server) = (cx.rng().next_u64(), cx.rng().index(self.servers.len()));
                let stream = Stream::new(watch, Arc::new(keys), after, server, now);
                self.streams.push(stream);
                self.streams.len() - 1
            }
        };
        let stream = &mut self.streams[nth];
        (stream.waiting, stream.used_at) = (Some((id, now + wait)), now);
        self.deliver(nth, cx);
        self.refresh_streams(cx);
    }

    /// Completes the waiting operation if there are changes or its time is over.
    fn deliver(&mut self, nth: usize, cx: &mut Context<'_, Peer>) {
        let stream = &mut self.streams[nth];
        let Some((id, until)) = stream.waiting else {
            return;
        };
        if !stream.has_changes() && cx.now() < until {
            return;
        }
        (stream.waiting, stream.used_at) = (None, cx.now());
        let (after, through, events) = match (stream.take(), stream.delivered()) {
            (Some(events), _) => (events.after, events.through, events.events),
            (None, Some(delivered)) => (delivered, delivered, Vec::new()),
            (None, None) => {
                cx.complete(id, Outcome::Fail("no server has answered"));
                return;
            }
        };
        self.delivered += 1;
        self.deliveries.push(Delivery {
            watch: stream.watch,
            keys: stream.keys.clone(),
            after,
            through,
            events: events.clone(),
            compacted: None,
        });
        // Tell the server that there is room for more events.
        let ack = WatchAck { watch: stream.watch, through };
        cx.send(self.servers[stream.server], Message::WatchAck(ack));
        bug!(ReturnsFirstEvent => let events = events.into_iter().take(1).collect());
        cx.complete(id, Outcome::Ok(Ret::Changes { after, through, events }));
    }

    /// Completes operations whose time is over, sends the position of each watch to its server
    /// again, replaces silent servers, and ends unused watches.
    pub(super) fn refresh_streams(&mut self, cx: &mut Context<'_, Peer>) {
        let now = cx.now();
        let idle = Duration::from_millis(self.settings.watch_idle_ms);
        let silence = Duration::from_millis(self.settings.watch_silence_ms);
        let refresh = Duration::from_millis(self.settings.watch_refresh_ms);
        let mut nth = 0;
        while nth < self.streams.len() {
            if self.streams[nth].waiting.is_some_and(|(_, until)| until <= now) {
                self.deliver(nth, cx);
            }
            let stream = &self.streams[nth];
            if stream.waiting.is_none() && stream.used_at + idle <= now {
                self.unwatch(nth, cx);
                continue;
            }
            if stream.heard_at + silence <= now {
                probe!(cx, "a client continued its watch at another server");
                self.ask_next_server(nth, now);
            }
            let stream = &mut self.streams[nth];
            if stream.ask_at <= now {
                stream.ask_at = now + refresh;
                let message = Message::Watch(Watch {
                    watch: stream.watch,
                    keys: stream.keys.clone(),
                    after: stream.through(),
                });
                cx.send(self.servers[stream.server], message);
            }
            nth += 1;
        }
        let due = self.streams.iter().map(|stream| stream.next_due(idle)).min();
        set_timer_at(Timer::Streams, due, cx);
    }

    fn ask_next_server(&mut self, nth: usize, now: Time) {
        let next = self.next_server(self.streams[nth].server);
        let stream = &mut self.streams[nth];
        (stream.server, stream.heard_at, stream.ask_at) = (next, now, now);
    }

    /// Returns the index of the watch if `from` is its current server. Messages from earlier
    /// servers are ignored.
    fn stream_of(&mut self, from: NodeId, watch: u64, now: Time) -> Option<usize> {
        let server = self.server_index(from)?;
        let mut streams = self.streams.iter_mut();
        let nth = streams.position(|stream| stream.watch == watch)?;
        let stream = &mut self.streams[nth];
        if stream.server != server {
            return None;
        }
        stream.heard_at = now;
        Some(nth)
    }

    pub(super) fn on_events(&mut self, from: NodeId, events: Events, cx: &mut Context<'_, Peer>) {
        let Some(nth) = self.stream_of(from, events.watch, cx.now()) else {
            return;
        };
        let stream = &mut self.streams[nth];
        match stream.receive(events) {
            Received::Next => self.deliver(nth, cx),
            Received::Old => {}
            Received::Gap => {
                probe!(cx, "a client found a gap in its watch");
                // The server does not know that events were lost. Ask again immediately, not at the
                // next refresh.
                stream.ask_at = cx.now();
            }
        }
        self.refresh_streams(cx);
    }

    pub(super) fn on_watch_refused(
        &mut self,
        from: NodeId,
        refused: WatchRefused,
        cx: &mut Context<'_, Peer>,
    ) {
        let Some(nth) = self.stream_of(from, refused.watch, cx.now()) else {
            return;
        };
        match refused.why {
            WatchRefusal::Compacted(compacted) => {
                probe!(cx, "a client learnt that the changes for its watch were compacted");
                let stream = &mut self.streams[nth];
                // If the client already has these changes, the refusal answers an old request. The
                // server has removed the watch, so ask again immediately, not at the next refresh.
                let is_outdated = stream.through() >= Some(compacted);
                bug!(AcceptsLateRefusal if !stream.has_changes() => let is_outdated = false);
                if is_outdated {
                    probe!(cx, "a client received an outdated refusal of its watch");
                    stream.ask_at = cx.now();
                } else if !stream.has_changes() {
                    // If there are received events, the client delivers them first. The watch then
                    // ends at the next refusal.
                    self.end_compacted_watch(nth, compacted, cx);
                }
            }
            WatchRefusal::NoLeader | WatchRefusal::Busy => {
                probe!(cx, "a client continued its watch at another server");
                self.ask_next_server(nth, cx.now());
                let backoff = Duration::from_millis(self.settings.raft.client_backoff_ms);
                self.streams[nth].ask_at = cx.now() + backoff;
            }
        }
        self.refresh_streams(cx);
    }

    /// Ends a watch whose next changes were compacted.
    fn end_compacted_watch(&mut self, nth: usize, compacted: Revision, cx: &mut Context<'_, Peer>) {
        let stream = self.streams.remove(nth);
        if let Some(after) = stream.through() {
            self.delivered += 1;
            self.deliveries.push(Delivery {
                watch: stream.watch,
                keys: stream.keys.clone(),
                after,
                through: after,
                events: Vec::new(),
                compacted: Some(compacted),
            });
        }
        if let Some((id, _)) = stream.waiting {
            cx.complete(id, Outcome::Ok(Ret::Compacted(compacted)));
        }
    }

    fn unwatch(&mut self, nth: usize, cx: &mut Context<'_, Peer>) {
        let stream = self.streams.remove(nth);
        let unwatch = Unwatch { watch: stream.watch };
        cx.send(self.servers[stream.server], Message::Unwatch(unwatch));
    }
}
