//! The simulated disk of one node: a journal whose first records are durable.

use serde::{Deserialize, Serialize};
use splitbrain_core::{Damage, Journal, SyncError, SyncId, Time};
use std::collections::BTreeSet;
use std::fmt;

/// For nodes with files, the number in a fault counts no records, but chooses among pages. The
/// nemesis draws these numbers from here on, so that a description can tell them apart.
pub(crate) const FIRST_CHOICE_IN_FILES: u32 = 1_000_000;

/// What happens to records that were appended but not synced when the node crashed.
///
/// Programs and tokio services have files instead of records. There, `Kept` keeps any of the dirty
/// pages, and `Torn` also parts of them. The seed and the number choose which.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Unsynced {
    /// All of them are lost.
    #[default]
    Lost,
    /// This many of them are on the disk, starting with the first one. If there are fewer, all of
    /// them are. A protocol must be correct whether these records are kept or lost.
    Kept(u32),
    /// This many of them are on the disk, starting with the first one, and the next one is torn. If
    /// there are fewer, the last one is torn.
    Torn(u32),
}

/// The text after `crash n1` in a trace. It is empty for the usual case `Lost`.
impl fmt::Display for Unsynced {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Unsynced::Lost => Ok(()),
            Unsynced::Kept(FIRST_CHOICE_IN_FILES..) => f.write_str(", some unsynced pages kept"),
            Unsynced::Torn(FIRST_CHOICE_IN_FILES..) => f.write_str(", some unsynced pages torn"),
            Unsynced::Kept(records) => write!(f, ", {records} unsynced records kept"),
            Unsynced::Torn(records) => write!(f, ", {records} unsynced records kept, one torn"),
        }
    }
}

/// The position in the journal at which a sync was called. The sync makes everything before it
/// durable.
#[derive(Clone, Copy, Debug)]
pub struct Mark {
    /// The number of the segment, counted from the start of the run.
    segment: u64,
    /// The number of records in the segment at the time of the call.
    len: usize,
    /// The ID of the sync.
    pub sync: SyncId,
}

/// The records since the start of the run or since a `compact`.
#[derive(Clone, Debug)]
struct Segment<R> {
    number: u64,
    records: Vec<R>,
    /// The number of records that are durable.
    durable: usize,
    /// Whether a sync after the `compact` that started this segment is durable. Until then a
    /// restart reads the previous segment, so a compaction is atomic.
    committed: bool,
}

/// The disk of one node.
#[derive(Clone, Debug)]
pub struct Disk<R> {
    /// Invariant: there is at least one segment, and only the first one is committed. When a later
    /// segment is committed, the earlier ones are removed.
    segments: Vec<Segment<R>>,
    /// The time at which the last sync finishes. Syncs finish in the order of their calls.
    pub busy_until: Time,
    /// The positions of unreadable records in the committed segment.
    corrupt: BTreeSet<usize>,
    /// Whether the last crash left a torn record at the end. The next start reports it and removes
    /// it.
    torn: bool,
    /// The number of active faults that make syncs fail.
    pub(super) failing: u32,
    /// The number of active faults that fill the disk. The durable journal still fits, but a longer
    /// one does not.
    pub(super) full: u32,
}

impl<R: Clone> Disk<R> {
    /// A disk that contains these records.
    pub fn new(records: Vec<R>) -> Disk<R> {
        Disk {
            segments: vec![Segment { number: 0, durable: records.len(), records, committed: true }],
            busy_until: Time::ZERO,
            corrupt: BTreeSet::new(),
            torn: false,
            failing: 0,
            full: 0,
        }
    }

    fn current(&mut self) -> &mut Segment<R> {
        self.segments.last_mut().expect("a disk has a segment")
    }

    /// Appends a record.
    pub fn append(&mut self, record: R) {
        self.current().records.push(record);
    }

    /// Replaces all records. The replacement takes effect on the disk when a later sync is durable.
    pub fn compact(&mut self, records: Vec<R>) {
        let number = self.current().number + 1;
        self.segments.push(Segment { number, records, durable: 0, committed: false });
    }

    /// Returns the position of a sync that is called now.
    pub fn mark(&mut self, sync: SyncId) -> Mark {
        let current = self.current();
        Mark { segment: current.number, len: current.records.len(), sync }
    }

    /// Whether a fault makes syncs fail or fills the disk.
    pub(super) fn is_faulty(&self) -> bool {
        self.failing + self.full > 0
    }

    /// The reason why this sync fails, or `None` if it succeeds.
    #[inline]
    pub(super) fn failure(&self, mark: Mark) -> Option<SyncError> {
        if self.failing > 0 {
            return Some(SyncError::Device);
        }
        let longer = || mark.len > self.segments[0].durable;
        (self.full > 0 && longer()).then_some(SyncError::Full)
    }

    /// Makes everything before this mark durable.
    pub fn durable(&mut self, mark: Mark) {
        let Some(index) = self.segments.iter().position(|segment| segment.number == mark.segment)
        else {
            return; // a later compaction is durable already
        };
        if index > 0 {
            self.segments.drain(..index);
            // The compaction has replaced the unreadable records.
            self.corrupt.clear();
        }
        let segment = &mut self.segments[0];
        segment.committed = true;
        segment.durable = segment.durable.max(mark.len);
    }

    /// Whether a crash would lose records.
    pub fn has_unsynced(&self) -> bool {
        self.segments
            .iter()
            .any(|segment| !segment.committed || segment.durable < segment.records.len())
    }

    /// Handles a failed sync. The device may have written some of the records before the error, so
    /// the first records become durable. `draw` determines how many (none if the disk is full). The
    /// other records are lost, and records that are appended later follow the durable ones. Returns
    /// the number of lost records.
    pub(super) fn fail(&mut self, error: SyncError, draw: u64) -> usize {
        let compacted: usize = self.segments[1..].iter().map(|s| s.records.len()).sum();
        self.segments.truncate(1);
        let segment = &mut self.segments[0];
        let not_durable = (segment.records.len() - segment.durable) as u64;
        let kept = match error {
            SyncError::Device => ((u128::from(draw) * u128::from(not_durable + 1)) >> 64) as usize,
            SyncError::Full => 0,
        };
        segment.durable += kept;
        segment.records.truncate(segment.durable);
        // All pending syncs have failed too, so the next one does not wait for them.
        self.busy_until = Time::ZERO;
        not_durable as usize - kept + compacted
    }

    /// Simulates a power failure. Records that are not durable are lost, except for those that
    /// `unsynced` keeps. Returns the number of lost records.
    pub fn crash(&mut self, unsynced: Unsynced) -> usize {
        let compacted: usize = self.segments[1..].iter().map(|s| s.records.len()).sum();
        self.segments.truncate(1);
        let segment = &mut self.segments[0];
        debug_assert!(segment.committed, "the oldest segment is the committed one");
        let not_durable = segment.records.len() - segment.durable;
        let kept = match unsynced {
            Unsynced::Lost => 0,
            Unsynced::Kept(kept) => not_durable.min(kept as usize),
            Unsynced::Torn(kept) => not_durable.saturating_sub(1).min(kept as usize),
        };
        self.torn = not_durable > kept && matches!(unsynced, Unsynced::Torn(_));
        segment.durable += kept;
        segment.records.truncate(segment.durable);
        self.busy_until = Time::ZERO;
        not_durable - kept + compacted
    }

    /// Removes all records. Call this after [`crash`](Disk::crash), which removes pending
    /// compactions.
    pub fn wipe(&mut self) {
        let segment = &mut self.segments[0];
        segment.records.clear();
        segment.durable = 0;
        self.corrupt.clear();
        self.torn = false;
    }

    /// Makes a durable record unreadable. Returns false if the record does not exist or is already
    /// unreadable.
    pub(super) fn corrupt(&mut self, position: usize) -> bool {
        position < self.durable_len() && self.corrupt.insert(position)
    }

    pub(super) fn is_corrupt(&self, position: usize) -> bool {
        self.corrupt.contains(&position)
    }

    /// The number of records that a restart would find.
    pub fn durable_len(&self) -> usize {
        self.segments[0].durable
    }

    /// The journal that a restart finds. Call this after [`crash`](Disk::crash) or on a new disk. A
    /// torn record is reported once and then removed.
    pub fn journal(&mut self) -> Journal<R> {
        let torn = std::mem::take(&mut self.torn);
        let record = |(position, record): (usize, &R)| {
            if self.corrupt.contains(&position) { Err(Damage::Corrupt) } else { Ok(record.clone()) }
        };
        let records = self.segments[0].records.iter().enumerate().map(record);
        records.chain(torn.then_some(Err(Damage::Torn))).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The journal after a crash.
    fn journal_after(disk: &Disk<u32>, unsynced: Unsynced) -> Vec<Result<u32, Damage>> {
        let mut crashed = disk.clone();
        crashed.crash(unsynced);
        crashed.journal().into_iter().collect()
    }

    /// The readable records that survive a crash.
    fn durable_records(disk: &Disk<u32>) -> Vec<u32> {
        journal_after(disk, Unsynced::Lost).into_iter().map(Result::unwrap).collect()
    }

    #[test]
    fn a_crash_keeps_exactly_the_synced_records() {
        let mut disk = Disk::new(Vec::new());
        disk.append(1);
        let first = disk.mark(SyncId(0));
        disk.append(2);
        assert!(durable_records(&disk).is_empty());
        disk.durable(first);
        assert_eq!(durable_records(&disk), [1], "2 came after the sync was called");
    }

    #[test]
    fn a_compaction_is_atomic() {
        let mut disk = Disk::new(Vec::new());
        disk.append(1);
        let before = disk.mark(SyncId(0));
        disk.compact(vec![10]);
        disk.append(11);
        let within = disk.mark(SyncId(1));
        disk.compact(vec![20]);
        assert!(durable_records(&disk).is_empty());
        disk.durable(before);
        assert_eq!(durable_records(&disk), [1]);
        disk.durable(within);
        assert_eq!(durable_records(&disk), [10, 11]);
        let after = disk.mark(SyncId(2));
        disk.durable(after);
        assert_eq!(durable_records(&disk), [20]);
        disk.durable(within);
        assert_eq!(
            durable_records(&disk),
            [20],
            "a late completion of an older sync changes nothing"
        );
    }

    #[test]
    fn an_unsynced_tail_is_lost_kept_or_torn() {
        let mut disk = Disk::new(vec![1]);
        (2..5).for_each(|record| disk.append(record));
        assert_eq!(journal_after(&disk, Unsynced::Lost), [Ok(1)]);
        assert_eq!(journal_after(&disk, Unsynced::Kept(2)), [Ok(1), Ok(2), Ok(3)]);
        assert_eq!(journal_after(&disk, Unsynced::Torn(1)), [Ok(1), Ok(2), Err(Damage::Torn)]);
        let all = [Ok(1), Ok(2), Ok(3), Ok(4)];
        assert_eq!(journal_after(&disk, Unsynced::Kept(9)), all);
        let torn_at_the_end = [Ok(1), Ok(2), Ok(3), Err(Damage::Torn)];
        assert_eq!(journal_after(&disk, Unsynced::Torn(9)), torn_at_the_end);
        let idle = Disk::new(vec![1]);
        assert_eq!(journal_after(&idle, Unsynced::Torn(0)), [Ok(1)], "nothing to tear");
        disk.crash(Unsynced::Torn(0));
        assert_eq!(disk.journal().damage().count(), 1);
        assert_eq!(disk.journal().damage().count(), 0, "reading removes the torn record");
    }

    #[test]
    fn only_durable_records_can_be_corrupted_and_a_compaction_removes_them() {
        let mut disk = Disk::new(vec![1, 2, 3]);
        disk.append(4);
        assert!(disk.corrupt(1) && !disk.corrupt(1) && !disk.corrupt(3));
        assert_eq!(journal_after(&disk, Unsynced::Lost), [Ok(1), Err(Damage::Corrupt), Ok(3)]);
        disk.compact(vec![9]);
        let mark = disk.mark(SyncId(0));
        assert_eq!(journal_after(&disk, Unsynced::Lost).len(), 3);
        disk.durable(mark);
        assert_eq!(durable_records(&disk), [9]);
        disk.wipe();
        assert!(durable_records(&disk).is_empty());
    }

    #[test]
    fn a_failed_sync_keeps_a_prefix_and_later_records_follow_it() {
        let mut lengths = BTreeSet::new();
        for draw in [0, u64::MAX / 2, u64::MAX] {
            let mut disk = Disk::new(vec![1]);
            disk.append(2);
            disk.append(3);
            let failed = disk.mark(SyncId(0));
            disk.failing = 1;
            assert_eq!(disk.failure(failed), Some(SyncError::Device));
            disk.fail(SyncError::Device, draw);
            lengths.insert(durable_records(&disk).len());
            disk.failing = 0;
            disk.append(4);
            let later = disk.mark(SyncId(1));
            disk.durable(later);
            let records = durable_records(&disk);
            assert_eq!((records[0], records.last()), (1, Some(&4)));
        }
        assert_eq!(lengths, BTreeSet::from([1, 2, 3]));
    }

    #[test]
    fn a_full_disk_rejects_more_records_but_accepts_a_shorter_journal() {
        let mut disk = Disk::new(vec![1, 2]);
        disk.full = 1;
        disk.append(3);
        let longer = disk.mark(SyncId(0));
        assert_eq!(disk.failure(longer), Some(SyncError::Full));
        disk.fail(SyncError::Full, u64::MAX);
        assert_eq!(durable_records(&disk), [1, 2]);
        disk.compact(vec![12]);
        let shorter = disk.mark(SyncId(1));
        assert_eq!(disk.failure(shorter), None);
        disk.durable(shorter);
        assert_eq!(durable_records(&disk), [12]);
    }
}
