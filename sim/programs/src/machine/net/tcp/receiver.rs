//! The bytes of a connection from their arrival to the read.

use super::segment::{Ack, Piece};
use super::settings::Settings;
use bytes::{Buf as _, Bytes};
use splitbrain::Time;
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

/// The byte of `MSG_OOB`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Urgent {
    Announced,
    Arrived(u8),
    Taken,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Receiver {
    /// The bytes from `read` to `next`.
    queue: VecDeque<Bytes>,
    read: u64,
    pub(super) next: u64,
    /// The end of the window that the peer was told. It never moves back.
    edge: u64,
    /// The pieces behind a gap, by their start.
    early: BTreeMap<u64, Piece>,
    pub(super) has_ended: bool,
    /// With its position.
    pub(super) urgent: Option<(u64, Urgent)>,
    pub(super) buffer_bytes: usize,
    /// The start of the current measurement of the reader's speed.
    measured_from: (Time, u64),
}

impl Receiver {
    /// Linux keeps half of the buffer for its own structures.
    fn window_bytes(&self, settings: &Settings) -> u64 {
        (self.buffer_bytes / 2).min(settings.window_bytes_max) as u64
    }

    /// Opens the window as far as possible, and returns what to tell the peer.
    pub(super) fn ack(&mut self, settings: &Settings) -> Ack {
        self.edge = self.edge.max(self.read + self.window_bytes(settings));
        Ack { next: self.next + u64::from(self.has_ended), edge: self.edge, echo: None }
    }

    /// Like Linux, a reader only tells the peer if that doubles a window that is at least half full.
    pub(super) fn owes_update(&self, settings: &Settings, segment_bytes: usize) -> bool {
        let (whole, told) = (self.window_bytes(settings), self.edge.saturating_sub(self.next));
        let open = (self.read + whole).saturating_sub(self.next);
        told * 2 <= whole && open >= (told * 2).max((whole / 2).min(segment_bytes as u64))
    }

    pub(super) fn unread_bytes(&self) -> usize {
        (self.next - self.read) as usize
    }

    pub(super) fn unread(&self) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(self.unread_bytes());
        self.queue.iter().for_each(|part| bytes.extend_from_slice(part));
        bytes
    }

    /// The position of the urgent byte, if reads skip it.
    fn skipped_at(&self, settings: &Settings) -> Option<u64> {
        self.urgent.filter(|_| !settings.is_urgent_inline).map(|(at, _)| at)
    }

    /// The answer to `FIONREAD`.
    pub(super) fn bytes_before_mark(&self, settings: &Settings) -> usize {
        (self.skipped_at(settings).map_or(self.next, |at| at.min(self.next)) - self.read) as usize
    }

    pub(super) fn is_at_mark(&self) -> bool {
        self.urgent.is_some_and(|(at, _)| at == self.read)
    }

    pub(super) fn is_readable(&self, settings: &Settings) -> bool {
        let skipped = usize::from(self.skipped_at(settings) == Some(self.read));
        // No more bytes can come through a closed window.
        let wanted = if self.next >= self.edge { 1 } else { settings.low_water_bytes };
        self.unread_bytes() >= wanted + skipped
    }

    /// Returns whether this is news.
    pub(super) fn announce_urgent(&mut self, at: u64, settings: &Settings) -> bool {
        if at < self.next || self.urgent.is_some_and(|(known, _)| known >= at) {
            return false;
        }
        // An earlier urgent byte becomes normal data, unless it is the next to be read.
        if self.skipped_at(settings) == Some(self.read) && self.read < self.next {
            self.consume(1);
        }
        self.urgent = Some((at, Urgent::Announced));
        true
    }

    /// Takes a piece, and calls `deliver` for all bytes that become readable.
    pub(super) fn accept(&mut self, piece: Piece, mut deliver: impl FnMut(&Piece)) {
        if piece.start > self.next {
            let known = self.early.entry(piece.start).or_insert_with(|| piece.clone());
            if known.end() < piece.end() {
                *known = piece;
            }
            return;
        }
        let mut ready = Some(piece);
        while let Some(mut piece) = ready {
            self.has_ended |= piece.is_fin();
            if !piece.is_fin() && piece.end() > self.next {
                piece.bytes.advance((self.next - piece.start) as usize);
                (piece.start, self.next) = (self.next, self.next + piece.bytes.len() as u64);
                if let Some((at, byte @ Urgent::Announced)) = &mut self.urgent
                    && *at < self.next
                {
                    *byte = Urgent::Arrived(piece.bytes[(*at - piece.start) as usize]);
                }
                deliver(&piece);
                self.queue.push_back(piece.bytes);
            }
            let first = self.early.first_entry().filter(|first| *first.key() <= self.next);
            ready = first.map(std::collections::btree_map::OccupiedEntry::remove);
        }
    }

    /// Returns up to `limit` bytes. A read does not cross the position of an urgent byte.
    pub(super) fn read(&mut self, limit: usize, peeks: bool, settings: &Settings) -> Vec<u8> {
        let end = self.urgent.map(|(at, _)| at).filter(|&at| at > self.read).unwrap_or(u64::MAX);
        let available = (end.min(self.next) - self.read) as usize;
        let skipped = usize::from(self.skipped_at(settings) == Some(self.read)).min(available);
        let count = skipped + limit.min(available - skipped);
        let mut bytes = Vec::with_capacity(count);
        for part in &self.queue {
            bytes.extend_from_slice(&part[..part.len().min(count - bytes.len())]);
            if bytes.len() == count {
                break;
            }
        }
        bytes.drain(..skipped);
        if !peeks {
            self.consume(count);
        }
        bytes
    }

    fn consume(&mut self, mut count: usize) {
        self.read += count as u64;
        self.urgent.take_if(|(at, _)| *at < self.read);
        while let Some(first) = self.queue.pop_front_if(|first| first.len() <= count) {
            count -= first.len();
        }
        if let Some(first) = self.queue.front_mut() {
            first.advance(count);
        }
    }

    /// Doubles the buffer if the reader has emptied the whole window within a few round trips.
    pub(super) fn tune(&mut self, now: Time, round_trip: Duration, settings: &Settings) {
        let (since, start) = self.measured_from;
        if now.since(since) > round_trip * 4 {
            self.measured_from = (now, self.read);
        } else if self.read - start >= self.window_bytes(settings) {
            self.buffer_bytes = settings.receive_buffer.limit(self.buffer_bytes * 2);
            self.measured_from = (now, self.read);
        }
    }

    pub(super) fn discard(&mut self) {
        (self.queue, self.early, self.read) = (VecDeque::new(), BTreeMap::new(), self.next);
        self.urgent = None;
    }
}
