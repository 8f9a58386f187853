//! What a connection does with a segment of its peer.

use super::segment::{Ack, Body, Data, Segment};
use super::timers::{Retry, TIME_WAIT};
use super::{Connection, Output, Reader, State};
use splitbrain::Time;

impl Connection {
    pub(crate) fn on_segment(&mut self, now: Time, segment: Segment) {
        let is_own = segment.receiver == self.own;
        let is_known = is_own && (segment.sender == self.peer || self.state == State::SynSent);
        match (self.state, segment.body) {
            (State::Closed, body) => self.refuse(&Segment { body, ..segment }),
            (_, Body::Reset(_)) if !is_own => {}
            // The reset has overtaken data. The peer repeats it when it gets this answer.
            (_, Body::Reset(position)) if position > self.receiver.next => self.send_ack(None),
            (_, Body::Reset(_)) => self.reset(),
            (State::SynSent, Body::Syn(offer)) => {
                (self.state, self.peer) = (State::SynReceived, segment.sender);
                self.sender.accept_offer(offer, &self.settings);
                self.send_offer(false);
            }
            (State::SynReceived, Body::Syn(_)) if segment.sender == self.peer => {
                self.send_offer(true);
            }
            // A peer that has lost this connection answers with a reset (RFC 5961, 4.2).
            (_, Body::Syn(_)) => self.send_ack(None),
            (_, body) if !is_known => self.refuse(&Segment { body, ..segment }),
            (State::SynSent, Body::SynAck(offer)) => {
                self.peer = segment.sender;
                self.sender.accept_offer(offer, &self.settings);
                self.establish(now);
                self.send_ack(None);
            }
            (State::SynSent, _) => {}
            (_, body) => self.on_known_segment(now, body),
        }
    }

    fn on_known_segment(&mut self, now: Time, body: Body) {
        if self.state == State::SynReceived {
            self.establish(now);
        }
        (self.heard_at, self.probes) = (now, None);
        match body {
            Body::Ack(ack) => self.on_ack(now, ack),
            Body::Data(data) => {
                self.on_ack(now, data.ack);
                self.on_data(now, data);
            }
            _ => self.send_ack(None),
        }
    }

    fn establish(&mut self, now: Time) {
        if let Some(Retry { since, count: 0, .. }) = self.retry.take() {
            self.round_trip.measure(since, now);
        }
        (self.state, self.heard_at) = (State::Established, now);
        self.outputs.push(Output::Established);
    }

    fn on_ack(&mut self, now: Time, ack: Ack) {
        if !self.state.is_open() {
            return;
        }
        let (was_writable, was_probing) = (self.is_writable(), !self.sender.is_flying());
        if self.sender.on_ack(ack, &self.settings) {
            if let Some((_, sent_at)) = ack.echo {
                self.round_trip.measure(sent_at, now);
            }
            self.retry = None;
            for piece in self.sender.recover() {
                self.send_piece(now, piece, true);
            }
        } else if was_probing && !self.sender.is_window_closed() {
            self.retry = None;
        }
        self.transmit(now);
        self.wake_writer(was_writable);
        if self.is_flushing() && self.sender.has_finished() {
            self.outputs.push(Output::Flushed);
            match self.state {
                State::FinWait1 => self.state = State::FinWait2,
                State::Closing => self.begin_time_wait(now),
                _ => self.end(None),
            }
            self.limit_orphan(now);
        }
    }

    pub(super) fn wake_writer(&mut self, was_writable: bool) {
        if self.state.is_open() && self.is_writable() && (self.sender.is_awaited || !was_writable) {
            self.sender.is_awaited = false;
            self.outputs.push(Output::Writable);
        }
    }

    fn on_data(&mut self, now: Time, Data { piece, urgent_at, sent_at, .. }: Data) {
        if self.state == State::Closed {
            return;
        }
        let (echo, had_ended) = (Some((piece.end(), sent_at)), self.receiver.has_ended);
        let is_new = !piece.is_fin() && piece.end() > self.receiver.next;
        if is_new
            && self.reader != Reader::Open
            && matches!(self.state, State::FinWait1 | State::FinWait2)
        {
            return self.abort(Some(libc::ECONNRESET));
        }
        if urgent_at.is_some_and(|at| self.receiver.announce_urgent(at, &self.settings)) {
            self.outputs.push(Output::Urgent);
        }
        self.receiver.accept(piece, |piece| self.outputs.push(Output::Arrived(piece.clone())));
        self.send_ack(echo);
        if self.receiver.has_ended && !had_ended {
            self.outputs.push(Output::PeerClosed);
            match self.state {
                State::Established => self.state = State::CloseWait,
                State::FinWait1 => self.state = State::Closing,
                _ => self.begin_time_wait(now),
            }
        }
    }

    fn begin_time_wait(&mut self, now: Time) {
        self.end(None);
        (self.state, self.ends_at) = (State::TimeWait, Some(now + TIME_WAIT));
    }
}
