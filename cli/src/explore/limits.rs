//! The five numbers that define a scope, and the ranges in which they may vary.

use splitbrain::explore::Advice;
use std::ops::RangeInclusive;

/// The flags that set the limits, in the order of [`Limits::numbers`].
pub(super) const FLAGS: [&str; 5] = ["nodes", "operations", "timers", "crashes", "duplicates"];

/// The smallest cluster in which a majority can continue without one server.
pub(super) const USUAL_NODES: u8 = 3;

/// The limits of one scope.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Limits {
    pub(super) nodes: u8,
    pub(super) operations: u8,
    pub(super) timers: u8,
    pub(super) crashes: u8,
    pub(super) duplicates: u8,
}

impl From<[u8; 5]> for Limits {
    fn from([nodes, operations, timers, crashes, duplicates]: [u8; 5]) -> Limits {
        Limits { nodes, operations, timers, crashes, duplicates }
    }
}

impl Limits {
    pub(super) fn numbers(self) -> [u8; 5] {
        [self.nodes, self.operations, self.timers, self.crashes, self.duplicates]
    }

    /// Whether each run of `other` is also a run of this scope. A run need not start all operations
    /// or use all faults, but it cannot leave out a server.
    pub(super) fn includes(self, other: Limits) -> bool {
        let mut pairs = self.numbers().into_iter().zip(other.numbers());
        self.nodes == other.nodes && pairs.all(|(own, other)| own >= other)
    }

    /// Returns the flags that select exactly this scope.
    pub(super) fn flags(self) -> Vec<String> {
        flags(self.numbers().map(Some))
    }
}

/// Returns the flags that set these limits.
pub(super) fn flags(limits: [Option<u8>; 5]) -> Vec<String> {
    let flag = |(name, limit): (&str, Option<u8>)| Some(format!("--{name} {}", limit?));
    FLAGS.into_iter().zip(limits).filter_map(flag).collect()
}

/// The values that each limit may have, in the order of [`FLAGS`].
#[derive(Clone, Debug)]
pub(super) struct Ranges(pub(super) [RangeInclusive<u8>; 5]);

impl Ranges {
    /// Keeps the limits that the user has given, and takes the other ranges from the protocol.
    pub(super) fn new(given: [Option<u8>; 5], advice: &Advice) -> Ranges {
        let Advice { servers, operations, timers, crashes, duplicates, .. } = advice;
        let advised = [servers, operations, timers, crashes, duplicates];
        Ranges(std::array::from_fn(|index| {
            given[index].map_or_else(|| advised[index].clone(), |limit| limit..=limit)
        }))
    }

    pub(super) fn smallest(&self) -> Limits {
        self.0.each_ref().map(|range| *range.start()).into()
    }

    /// Returns by how much the limits together exceed those of the smallest scope. Servers count
    /// only beyond [`USUAL_NODES`], because few bugs show with fewer. Then they count twice, because
    /// it takes two more servers to tolerate one more failure.
    pub(super) fn size(&self, limits: Limits) -> u32 {
        let smallest = self.smallest();
        let servers = limits.nodes.saturating_sub(smallest.nodes.max(USUAL_NODES));
        let others = limits.numbers().into_iter().zip(smallest.numbers()).skip(1);
        2 * u32::from(servers) + others.map(|(limit, min)| u32::from(limit - min)).sum::<u32>()
    }

    /// Returns the scopes in which one limit is larger by 1.
    pub(super) fn above(&self, limits: Limits) -> impl Iterator<Item = Limits> {
        self.neighbours(limits, 1)
    }

    /// Returns the scopes in which one limit is smaller by 1.
    pub(super) fn below(&self, limits: Limits) -> impl Iterator<Item = Limits> {
        self.neighbours(limits, -1)
    }

    fn neighbours(&self, limits: Limits, change: i8) -> impl Iterator<Item = Limits> {
        self.0.iter().enumerate().filter_map(move |(index, range)| {
            let mut numbers = limits.numbers();
            numbers[index] = numbers[index].checked_add_signed(change)?;
            range.contains(&numbers[index]).then(|| numbers.into())
        })
    }
}
