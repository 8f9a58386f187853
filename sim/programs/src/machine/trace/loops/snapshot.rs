//! Some bytes of a process, to notice a change.

use super::stepper::Access;
use crate::machine::trace::tracee::Memory;
use std::collections::{BTreeMap, BTreeSet};

const PAGE_BYTES: u64 = 0x1000;

#[derive(Clone)]
pub(crate) struct Snapshot {
    /// The addresses and values, by their page. One read covers a page.
    pages: Vec<Vec<(u64, u8)>>,
}

impl Snapshot {
    pub(super) fn of(bytes: &BTreeMap<u64, u8>) -> Snapshot {
        let all: Vec<(u64, u8)> = bytes.iter().map(|(&address, &byte)| (address, byte)).collect();
        let pages = all.chunk_by(|a, b| a.0 / PAGE_BYTES == b.0 / PAGE_BYTES);
        Snapshot { pages: pages.map(<[_]>::to_vec).collect() }
    }

    /// Reads the present values of these operands.
    pub(super) fn take<'a>(memory: Memory, accesses: impl Iterator<Item = &'a Access>) -> Snapshot {
        let ranges: BTreeSet<_> = accesses.map(|it| (it.address, it.bytes.len())).collect();
        let read =
            |(address, length)| (address..).zip(memory.read(address, length).unwrap_or_default());
        Snapshot::of(&ranges.into_iter().flat_map(read).collect())
    }

    pub(crate) fn addresses(&self) -> impl Iterator<Item = u64> {
        self.pages.iter().flatten().map(|(address, _)| *address)
    }

    pub(crate) fn differs(&self, memory: Memory) -> bool {
        self.pages.iter().any(|page| {
            let (start, last) = (page[0].0, page[page.len() - 1].0);
            let Ok(now) = memory.read(start, (last - start) as usize + 1) else { return true };
            page.iter().any(|&(address, byte)| now[(address - start) as usize] != byte)
        })
    }
}
