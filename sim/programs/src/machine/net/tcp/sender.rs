//! The bytes of a connection from the write to the acknowledgement.

use super::PACKET_BYTES;
use super::segment::{Ack, Offer, Piece};
use super::settings::{Delay, Settings};
use bytes::Bytes;
use std::collections::VecDeque;

/// Takes the place of congestion control.
const FLYING_BYTES_MAX: u64 = 1 << 20;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fate {
    Unknown,
    /// It has arrived behind a gap.
    Arrived,
    Lost,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Sender {
    unsent: VecDeque<Piece>,
    flying: VecDeque<(Piece, Fate)>,
    // Positions in the stream, in ascending order. A `FIN` counts in the first two.
    pub(super) acknowledged: u64,
    pub(super) sent: u64,
    pub(super) written: u64,
    edge: u64,
    /// The end of the last small segment. Linux uses this variant of Nagle's algorithm.
    small_end: u64,
    urgent_at: Option<u64>,
    is_closed: bool,
    /// After a timeout, nothing but the first lost piece is sent until the peer answers.
    is_stalled: bool,
    /// Whether a writer has had more bytes than the buffer took.
    pub(super) is_awaited: bool,
    pub(super) buffer_bytes: usize,
    pub(super) segment_bytes: usize,
}

impl Sender {
    pub(super) fn accept_offer(&mut self, offer: Offer, settings: &Settings) {
        self.edge = offer.window_bytes;
        self.segment_bytes = offer.segment_bytes.min(settings.segment_bytes);
    }

    pub(super) fn queued_bytes(&self) -> usize {
        self.written.saturating_sub(self.acknowledged) as usize
    }

    pub(super) fn unsent_bytes(&self) -> usize {
        self.written.saturating_sub(self.sent) as usize
    }

    pub(super) fn room(&self, settings: &Settings) -> usize {
        let is_ahead = self.unsent_bytes() >= settings.unsent_bytes_max;
        if is_ahead { 0 } else { self.buffer_bytes.saturating_sub(self.queued_bytes()) }
    }

    /// Like Linux, `poll` waits until a third of the buffer is free.
    pub(super) fn is_writable(&self, settings: &Settings) -> bool {
        self.room(settings) >= (self.queued_bytes() / 2).max(1)
            && self.unsent_bytes() * 2 < settings.unsent_bytes_max
    }

    pub(super) fn write(&mut self, bytes: Bytes, is_pushed: bool, is_urgent: bool) {
        let piece = Piece { start: self.written, bytes, is_pushed };
        self.written = piece.end();
        self.unsent.push_back(piece);
        if is_urgent {
            self.urgent_at = Some(self.written - 1);
        }
    }

    pub(super) fn urgent_at(&self) -> Option<u64> {
        self.urgent_at.filter(|&at| at >= self.acknowledged)
    }

    pub(super) fn close(&mut self) {
        self.is_closed = true;
    }

    /// Returns whether the peer has acknowledged the `FIN`.
    pub(super) fn has_finished(&self) -> bool {
        self.acknowledged > self.written
    }

    pub(super) fn is_flying(&self) -> bool {
        !self.flying.is_empty()
    }

    pub(super) fn is_window_closed(&self) -> bool {
        !self.unsent.is_empty() && self.sent >= self.edge
    }

    /// Returns the next piece that may leave for the first time.
    pub(super) fn next_piece(&mut self, delay: Delay) -> Option<Piece> {
        let piece = if self.is_stalled {
            return None;
        } else if self.is_closed && self.sent == self.written {
            Piece { start: self.sent, bytes: Bytes::new(), is_pushed: false }
        } else {
            let is_hurried = self.is_closed || self.urgent_at().is_some();
            self.take_unsent(self.sendable_bytes(if is_hurried { Delay::Never } else { delay }))?
        };
        self.sent = piece.end();
        if piece.bytes.len() < self.segment_bytes {
            self.small_end = self.sent;
        }
        self.flying.push_back((piece.clone(), Fate::Unknown));
        Some(piece)
    }

    fn sendable_bytes(&self, delay: Delay) -> usize {
        let edge = self.edge.min(self.acknowledged + FLYING_BYTES_MAX);
        let (window, unsent) = (edge.saturating_sub(self.sent) as usize, self.unsent_bytes());
        let count = window.min(unsent).min(PACKET_BYTES);
        match delay {
            // RFC 9293, 3.8.6.2.1: a tiny window waits for the acknowledgements that widen it.
            _ if window < unsent.min(self.segment_bytes) && self.is_flying() => 0,
            Delay::Cork if count == unsent => count - count % self.segment_bytes,
            Delay::Nagle if unsent < self.segment_bytes && self.small_end > self.acknowledged => 0,
            _ => count,
        }
    }

    /// Joins the writes that fit into `limit`. It only cuts a write that does not fit alone.
    fn take_unsent(&mut self, limit: usize) -> Option<Piece> {
        let mut piece = self.unsent.pop_front_if(|_| limit > 0)?;
        if piece.bytes.len() > limit {
            self.unsent.push_front(piece.split_off(limit));
        }
        let (mut joined, end) = (Vec::new(), piece.start + limit as u64);
        while let Some(next) = self.unsent.pop_front_if(|next| next.end() <= end) {
            if joined.is_empty() {
                joined.extend_from_slice(&piece.bytes);
            }
            joined.extend_from_slice(&next.bytes);
            piece.is_pushed = next.is_pushed;
        }
        if !joined.is_empty() {
            piece.bytes = joined.into();
        }
        Some(piece)
    }

    /// Returns whether the acknowledgement has advanced.
    pub(super) fn on_ack(&mut self, ack: Ack, settings: &Settings) -> bool {
        self.edge = self.edge.max(ack.edge);
        if let Some((end, _)) = ack.echo
            && let Ok(index) = self.flying.binary_search_by_key(&end, |(piece, _)| piece.end())
        {
            self.flying[index].1 = Fate::Arrived;
        }
        if ack.next <= self.acknowledged {
            return false;
        }
        if self.is_awaited {
            // In slow start, Linux keeps room for twice its congestion window.
            let grown = self.buffer_bytes + 2 * (ack.next - self.acknowledged) as usize;
            self.buffer_bytes = settings.send_buffer.limit(grown);
        }
        self.acknowledged = ack.next;
        while self.flying.pop_front_if(|(piece, _)| piece.end() <= ack.next).is_some() {}
        true
    }

    /// Gives up on all pieces without an answer, and returns the first.
    pub(super) fn on_timeout(&mut self) -> Option<Piece> {
        for (_, fate) in self.flying.iter_mut().skip(1).filter(|(_, fate)| *fate == Fate::Unknown) {
            *fate = Fate::Lost;
        }
        self.is_stalled = self.is_flying();
        self.flying.front().map(|(piece, _)| piece.clone())
    }

    /// Ends a stall, and returns the pieces that must be sent again.
    pub(super) fn recover(&mut self) -> Vec<Piece> {
        let mut lost = Vec::new();
        if std::mem::take(&mut self.is_stalled) {
            for (piece, fate) in self.flying.iter_mut().filter(|(_, fate)| *fate == Fate::Lost) {
                *fate = Fate::Unknown;
                lost.push(piece.clone());
            }
        }
        lost
    }

    pub(super) fn discard(&mut self) {
        (self.unsent, self.flying) = (VecDeque::new(), VecDeque::new());
        self.written = self.written.min(self.acknowledged);
    }
}
