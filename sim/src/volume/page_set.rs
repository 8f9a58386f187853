//! A set of pages, stored as ranges, so that a large file costs no more than a small one.

use std::collections::BTreeMap;
use std::ops::Range;

#[derive(Clone, Debug, Default)]
pub(super) struct PageSet {
    /// The end of each range, by its start. Ranges neither overlap nor touch.
    ranges: BTreeMap<u64, u64>,
    count: u64,
}

impl PageSet {
    pub(super) fn count(&self) -> u64 {
        self.count
    }

    pub(super) fn contains(&self, page: u64) -> bool {
        self.ranges.range(..=page).next_back().is_some_and(|(_, &end)| page < end)
    }

    /// The parts of the set inside of these pages, in order.
    pub(super) fn within(&self, pages: Range<u64>) -> impl Iterator<Item = Range<u64>> {
        let before = self.ranges.range(..=pages.start).next_back();
        let ranges = self.ranges.range(before.map_or(pages.start, |(&start, _)| start)..);
        ranges
            .take_while(move |(start, _)| **start < pages.end)
            .map(move |(&start, &end)| start.max(pages.start)..end.min(pages.end))
            .filter(|part| !part.is_empty())
    }

    pub(super) fn insert(&mut self, pages: Range<u64>) {
        let Range { mut start, mut end } = pages;
        while start < end
            && let Some((&first, &last)) = self.ranges.range(..=end).next_back()
            && last >= start
        {
            self.ranges.remove(&first);
            self.count -= last - first;
            (start, end) = (start.min(first), end.max(last));
        }
        self.add(start..end);
    }

    pub(super) fn remove(&mut self, pages: Range<u64>) {
        while !pages.is_empty()
            && let Some((&first, &last)) = self.ranges.range(..pages.end).next_back()
            && last > pages.start
        {
            self.ranges.remove(&first);
            self.count -= last - first;
            self.add(first..pages.start);
            self.add(pages.end..last);
        }
    }

    fn add(&mut self, pages: Range<u64>) {
        if !pages.is_empty() {
            self.ranges.insert(pages.start, pages.end);
            self.count += pages.end - pages.start;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use std::collections::BTreeSet;

    proptest! {
        #[test]
        fn it_behaves_like_a_set(steps in prop::collection::vec((any::<bool>(), 0..20_u64, 0..20_u64), 0..12)) {
            let (mut set, mut plain) = (PageSet::default(), BTreeSet::new());
            for (inserts, start, end) in steps {
                let expected: Vec<u64> = (start..end).filter(|page| plain.contains(page)).collect();
                prop_assert_eq!(set.within(start..end).flatten().collect::<Vec<_>>(), expected);
                prop_assert_eq!(set.contains(start), plain.contains(&start));
                if inserts {
                    set.insert(start..end);
                    plain.extend(start..end);
                } else {
                    set.remove(start..end);
                    plain.retain(|page| !(start..end).contains(page));
                }
                prop_assert_eq!(set.count(), plain.len() as u64);
            }
        }
    }
}
