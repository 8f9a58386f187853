//! The transactions by which each process touched each key.

use super::scan::{Place, Scan};
use crate::transactions::grouped::Grouped;
use crate::transactions::history::Key;
use std::ops::Range;

/// The transactions by which one process touched one key.
pub(crate) struct Track {
    pub(crate) session: u32,
    /// Their range in [`Tracks::places`].
    start: u32,
    end: u32,
    /// The place where the last search ended.
    next: u32,
}

impl Track {
    /// Returns the last transaction of this track among the first `known` transactions of the
    /// process.
    ///
    /// The next caller usually passes a similar `known`, so the search starts where the last one
    /// ended.
    pub(crate) fn last_before(&mut self, places: &[u32], known: u32) -> Option<u32> {
        let (start, end, mut next) = (self.start as usize, self.end as usize, self.next as usize);
        let before = |place: &u32| *place < known;
        if next > start && !before(&places[next - 1]) {
            next = start + places[start..next].partition_point(before);
        } else if next < end && before(&places[next]) {
            next += 1;
            if next < end && before(&places[next]) {
                next += places[next..end].partition_point(before);
            }
        }
        self.next = next as u32;
        (next > start).then(|| places[next - 1])
    }

    /// Returns the places of all transactions of this track, in order.
    pub(crate) fn all<'p>(&self, places: &'p [u32]) -> &'p [u32] {
        &places[self.start as usize..self.end as usize]
    }
}

/// The tracks of all keys.
pub(crate) struct Tracks {
    /// For each key, in order of the processes.
    by_key: Grouped<Track>,
    /// The places of the transactions within their processes.
    places: Vec<u32>,
}

impl Tracks {
    /// Collects the keys that `touched` returns for each transaction.
    pub(crate) fn new<K: Iterator<Item = Key>>(scan: &Scan, touched: impl Fn(u32) -> K) -> Tracks {
        let mut touches: Vec<(usize, Place)> = Vec::new();
        for &transaction in scan.sessions().flatten() {
            let place = scan.places[transaction as usize];
            touches.extend(touched(transaction).map(|key| (key.0 as usize, place)));
        }
        let touches = Grouped::new(scan.keys, touches.iter().copied());
        let mut tracks = Tracks {
            by_key: Grouped::default(),
            places: touches.all.iter().map(|place| place.place).collect(),
        };
        for key in 0..scan.keys {
            let mut start = touches.range(key).start;
            for same in touches.of(key).chunk_by(|one, other| one.session == other.session) {
                let end = start + same.len() as u32;
                tracks.by_key.all.push(Track { session: same[0].session, start, end, next: start });
                start = end;
            }
            tracks.by_key.end_group();
        }
        tracks
    }

    /// Returns the tracks of a key, and the places for [`Track::last_before`].
    pub(crate) fn of_key(&mut self, key: Key) -> (&mut [Track], &[u32]) {
        let Range { start, end } = self.by_key.range(key.0 as usize);
        (&mut self.by_key.all[start as usize..end as usize], &self.places)
    }
}
