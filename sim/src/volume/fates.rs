//! The random choices of a loss of power.
//!
//! Each choice is a hash of the key and of its subject, such as a path and a page. So it does not
//! depend on the time or on other files, and mostly stays the same while a run shrinks.

use super::content::{Cause, Content, SizeChange, Version};
use super::{FileSystem, PAGE_BYTES, SECTOR_BYTES};
use crate::world::Unsynced;
use splitbrain_core::{NodeId, Purpose, Seed, Time};
use std::ops::RangeInclusive;
use std::path::Path;
use xxhash_rust::xxh3::xxh3_64_with_seed;

pub(super) const SECTORS: usize = (PAGE_BYTES / SECTOR_BYTES) as usize;

/// The key for the losses of power of a host.
pub fn outage_key(seed: Seed, host: NodeId) -> u64 {
    Dice(seed.key(Purpose::Disk)).of(host.index() as u64).0
}

/// What a disk keeps if a fault `crash-at` strikes. Replay files have no field for this, so it is a
/// function of the key of the host and of the start of the fault.
pub fn unsynced_at_point(key: u64, start: Time) -> Unsynced {
    let dice = Dice(key).of(start.as_nanos());
    let number = (dice.0 >> 32) as u32;
    [Unsynced::Lost, Unsynced::Kept(number), Unsynced::Torn(number)][dice.below(3) as usize]
}

#[derive(Clone, Copy)]
enum Subject {
    Journal,
    Names,
    Order,
    Size,
    Pages,
    Tear,
}

#[derive(Clone, Copy)]
pub(super) struct Dice(u64);

impl Dice {
    /// `None` if the loss of power keeps nothing.
    pub(super) fn new(key: u64, unsynced: Unsynced) -> Option<Dice> {
        match unsynced {
            Unsynced::Lost => None,
            Unsynced::Kept(number) | Unsynced::Torn(number) => Some(Dice(key).of(number.into())),
        }
    }

    fn of(self, number: u64) -> Dice {
        Dice(xxh3_64_with_seed(&number.to_le_bytes(), self.0))
    }

    fn about(self, subject: Subject) -> Dice {
        self.of(subject as u64)
    }

    pub(super) fn of_path(self, path: &Path) -> Dice {
        Dice(xxh3_64_with_seed(path.as_os_str().as_encoded_bytes(), self.0))
    }

    fn below(self, count: u64) -> u64 {
        self.0 % count
    }

    /// Picks evenly. If the range shrinks, the distance from its end stays the same if it can.
    fn pick(self, range: RangeInclusive<u64>) -> u64 {
        let (start, end) = range.into_inner();
        end - (0..=end.saturating_sub(start)).min_by_key(|it| self.of(*it).0).unwrap_or(0)
    }

    fn pick_index(self, range: RangeInclusive<usize>) -> usize {
        self.pick(*range.start() as u64..=*range.end() as u64) as usize
    }

    /// Picks one of these numbers, or `end`.
    fn pick_or(self, numbers: &[u64], end: u64) -> u64 {
        numbers.get(self.pick_index(0..=numbers.len())).copied().unwrap_or(end)
    }

    /// Chooses the first change that a journal lacks. `names` are the numbers of the changes of
    /// names, which get their own share because writes are far more frequent.
    pub(super) fn journal(self, range: RangeInclusive<u64>, names: &[u64]) -> u64 {
        let dice = self.about(Subject::Journal);
        match dice.below(3) {
            0 if !names.is_empty() => dice.pick_or(names, *range.end()),
            1 => dice.pick(range),
            _ => *range.end(),
        }
    }

    /// Without a journal, chooses whether the change of a name is on the disk. `age` is the number
    /// of later changes.
    pub(super) fn keeps_name(self, age: u64) -> bool {
        let dice = self.about(Subject::Names);
        dice.of(age).below(4) <= dice.below(3)
    }

    /// Without a journal, chooses the first change of its size that a file lacks.
    pub(super) fn journal_of_file(self, content: &Content) -> u64 {
        let dice = self.about(Subject::Journal);
        let numbers: Vec<u64> = content.sizes.iter().map(|change| change.number).collect();
        if dice.below(2) == 0 { u64::MAX } else { dice.pick_or(&numbers, u64::MAX) }
    }
}

/// How the dirty pages of a file have reached the disk. With independent pages alone, a large file
/// would never be complete, and never be cut off cleanly.
#[derive(Clone, Copy)]
enum Order {
    Nothing,
    OnlySize,
    /// The changes before this number.
    Until(u64),
    Any,
}

/// Chooses what the disk has of one file.
pub(super) struct Fate<'a> {
    content: &'a Content,
    rules: FileSystem,
    /// The first change that the journal lacks.
    journal: u64,
    order: Order,
    dice: Dice,
    tears: bool,
    /// The number of changes of the size that are on the disk.
    pub(super) sizes_kept: usize,
}

impl<'a> Fate<'a> {
    pub(super) fn draw(
        content: &'a Content,
        rules: FileSystem,
        journal: u64,
        dice: Option<Dice>,
        tears: bool,
    ) -> Fate<'a> {
        let order = dice.map_or(Order::Nothing, |dice| Fate::draw_order(content, dice));
        let dice = dice.unwrap_or(Dice(0));
        let mut fate = Fate { content, rules, journal, order, dice, tears, sizes_kept: 0 };
        fate.sizes_kept = fate.draw_size();
        fate
    }

    fn draw_order(content: &Content, dice: Dice) -> Order {
        let dice = dice.about(Subject::Order);
        match dice.below(8) {
            0 => Order::Nothing,
            1 => Order::OnlySize,
            2 => Order::Until(u64::MAX),
            3 | 4 => {
                let versions = content.pages.values().flatten();
                let mut numbers: Vec<u64> = versions.map(|version| version.number).collect();
                numbers.sort_unstable();
                Order::Until(dice.pick_or(&numbers, u64::MAX))
            }
            _ => Order::Any,
        }
    }

    fn draw_size(&self) -> usize {
        let sizes = &self.content.sizes;
        let most = sizes.partition_point(|change| change.number < self.journal);
        let is_certain = |it: &SizeChange| it.is_cut || self.is_ordered(it.before.of(self.rules));
        let least = sizes[..most].iter().rposition(is_certain).map_or(0, |last| last + 1);
        let dice = self.dice.about(Subject::Size);
        match self.order {
            Order::Nothing => least,
            Order::Until(limit) => {
                let is_begun =
                    |it: &SizeChange| it.number < limit || self.tears && it.number == limit;
                sizes.partition_point(is_begun).clamp(least, most)
            }
            Order::Any if dice.below(2) == 0 => dice.pick_index(least..=most),
            Order::Any | Order::OnlySize => most,
        }
    }

    fn is_ordered(&self, before: Option<u64>) -> bool {
        before.is_some_and(|number| number < self.journal)
    }

    /// The last append whose size is on the disk.
    pub(super) fn last_append(&self) -> Option<&SizeChange> {
        self.content.sizes[..self.sizes_kept].last().filter(|change| !change.is_cut)
    }

    /// Returns how many versions of a page each of its sectors has on the disk.
    pub(super) fn draw_page(&self, page: u64, versions: &[Version]) -> [usize; SECTORS] {
        let is_impossible = |it: &Version| {
            it.is_abandoned || it.cause != Cause::Overwrite && it.number >= self.journal
        };
        let most = versions.iter().position(is_impossible).unwrap_or(versions.len());
        // XFS logs the size after an append when the write has ended (`xfs_setfilesize`).
        let append = self.last_append().filter(|_| self.rules == FileSystem::Xfs);
        let is_certain = |it: &Version| {
            it.cause == Cause::Cut
                || self.is_ordered(it.before.of(self.rules))
                || append.is_some_and(|append| append.number == it.number)
        };
        let least = versions[..most].iter().rposition(is_certain).map_or(0, |last| last + 1);
        let dice = self.dice.about(Subject::Pages).of(page);
        let tear = dice.about(Subject::Tear);
        let (kept, other) = match self.order {
            Order::Nothing | Order::OnlySize => (least, least),
            Order::Until(limit) => {
                let count =
                    |limit| versions.partition_point(|it| it.number < limit).clamp(least, most);
                (count(limit), count(limit.saturating_add(1)))
            }
            Order::Any => (dice.pick_index(least..=most), tear.pick_index(least..=most)),
        };
        // A disk may have written the first sectors of the page, or any of them.
        let first_sectors = (2 << tear.of(u64::MAX).below(SECTORS as u64 - 1)) - 1;
        let mask = if tear.below(2) == 0 { first_sectors } else { tear.0 >> 8 };
        std::array::from_fn(
            |sector| if self.tears && mask >> sector & 1 == 1 { other } else { kept },
        )
    }
}
