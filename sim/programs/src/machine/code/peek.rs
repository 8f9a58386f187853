//! Reads the data structures of a stopped process. Any of their bytes may be wrong.

use crate::machine::trace::tracee::Memory;
use std::cell::RefCell;
use std::collections::BTreeMap;

/// A block never crosses the end of a page, so it is readable as a whole or not at all.
const BLOCK_BYTES: u64 = 0x400;
const BLOCKS_MAX: usize = 0x4000;

/// No read is longer, whatever length the process states.
const READ_BYTES_MAX: u64 = 1 << 20;

const NAME_BYTES_MAX: u64 = 0x400;

/// Programs have no memory from here on.
const ADDRESSES_END: u64 = 1 << 47;

/// The memory of a process, with a cache. It is valid until the process runs again.
pub(super) struct Peek {
    pub(super) memory: Memory,
    blocks: RefCell<BTreeMap<u64, Option<Vec<u8>>>>,
}

/// Sums of such addresses and of 32-bit numbers cannot overflow.
pub(super) fn as_pointer(word: u64) -> Option<u64> {
    (1..ADDRESSES_END).contains(&word).then_some(word)
}

impl Peek {
    pub(super) fn new(memory: Memory) -> Peek {
        Peek { memory, blocks: RefCell::default() }
    }

    fn fill(&self, address: u64, mut into: &mut [u8]) -> Option<()> {
        let (mut address, mut blocks) = (as_pointer(address)?, self.blocks.borrow_mut());
        if blocks.len() >= BLOCKS_MAX {
            blocks.clear();
        }
        while !into.is_empty() {
            let start = address - address % BLOCK_BYTES;
            let read = || self.memory.read(start, BLOCK_BYTES as usize).ok();
            let block = blocks.entry(start).or_insert_with(read).as_ref()?;
            let known = &block[(address - start) as usize..];
            let (part, rest) = into.split_at_mut(known.len().min(into.len()));
            part.copy_from_slice(&known[..part.len()]);
            (address, into) = (start + BLOCK_BYTES, rest);
        }
        Some(())
    }

    fn array<const N: usize>(&self, address: u64) -> Option<[u8; N]> {
        let mut bytes = [0; N];
        self.fill(address, &mut bytes).map(|()| bytes)
    }

    pub(super) fn bytes(&self, address: u64, length: u64) -> Option<Vec<u8>> {
        let mut bytes = vec![0; (length <= READ_BYTES_MAX).then_some(length as usize)?];
        self.fill(address, &mut bytes).map(|()| bytes)
    }

    pub(super) fn u8(&self, address: u64) -> Option<u8> {
        self.array(address).map(u8::from_le_bytes)
    }

    pub(super) fn u16(&self, address: u64) -> Option<u64> {
        self.array(address).map(u16::from_le_bytes).map(u64::from)
    }

    pub(super) fn u32(&self, address: u64) -> Option<u64> {
        self.array(address).map(u32::from_le_bytes).map(u64::from)
    }

    pub(super) fn u64(&self, address: u64) -> Option<u64> {
        self.array(address).map(u64::from_le_bytes)
    }

    /// `None` for null, and for what cannot be an address.
    pub(super) fn pointer(&self, address: u64) -> Option<u64> {
        as_pointer(self.u64(address)?)
    }

    /// Reads a name in UTF-8.
    pub(super) fn text(&self, address: u64, length: u64) -> Option<String> {
        Some(String::from_utf8_lossy(&self.bytes(address, length.min(NAME_BYTES_MAX))?).into())
    }

    /// Reads a name that ends with a zero byte, through the pointer at an address.
    pub(super) fn c_text_at(&self, address: u64) -> Option<String> {
        let start = self.pointer(address)?;
        let length = (0..NAME_BYTES_MAX).find(|at| self.u8(start + at).is_none_or(|it| it == 0))?;
        self.text(start, length)
    }
}
