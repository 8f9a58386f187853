//! The code that HotSpot has generated, and the methods that it stands for.

use super::methods::{Method, Numbers};
use super::{Activation, Jvm, monitors};
use crate::machine::code::named::FRAMES_MAX;

const HEAPS_MAX: u64 = 8;

/// The limit for the steps from a segment of a heap to the start of its block.
const HOPS_MAX: usize = 10_000;
const FREE_SEGMENT: u8 = 0xff;

/// A `CodeBlob`: a compiled method or a stub.
pub(super) struct Blob<'j> {
    jvm: &'j Jvm<'j>,
    address: u64,
}

/// The addresses of the debug information of a compiled method.
struct Tables {
    code: u64,
    /// The sorted `PcDesc`s. There is one for each call.
    places: std::ops::Range<u64>,
    scopes: u64,
    methods: u64,
}

impl<'j> Blob<'j> {
    pub(super) fn at(jvm: &'j Jvm<'j>, code: u64) -> Option<Blob<'j>> {
        let heaps = jvm.peek.pointer(jvm.variable("CodeCache", "_heaps")?)?;
        let first = jvm.pointer(heaps, "GrowableArray<int>", "_data")?;
        let in_heap = |index| {
            let heap = jvm.peek.pointer(first + 8 * index)?;
            let bound =
                |part, name| jvm.pointer(jvm.at(heap, "CodeHeap", part)?, "VirtualSpace", name);
            let (low, high) = (bound("_memory", "_low")?, bound("_memory", "_high")?);
            let shift = jvm.int(heap, "CodeHeap", "_log2_segment_size").filter(|&it| it < 32)?;
            let mut segment = (low..high).contains(&code).then(|| (code - low) >> shift)?;
            // The map has a byte for each segment: how far to go back, or 0 at the start of a block.
            let map = bound("_segmap", "_low")?;
            for _ in 0..HOPS_MAX {
                match jvm.peek.u8(map + segment).filter(|&hop| hop != FREE_SEGMENT)? {
                    0 => return Some(low + (segment << shift) + jvm.layout.size("HeapBlock")?),
                    hop => segment = segment.checked_sub(hop.into())?,
                }
            }
            None
        };
        let count = jvm.int(heaps, "GrowableArrayBase", "_len")?;
        Some(Blob { jvm, address: (0..count.min(HEAPS_MAX)).find_map(in_heap)? })
    }

    pub(super) fn name(&self) -> Option<String> {
        self.jvm.peek.c_text_at(self.jvm.at(self.address, "CodeBlob", "_name")?)
    }

    /// `None` for a stub that uses `rbp` for its frame.
    pub(super) fn frame_bytes(&self) -> Option<u64> {
        let words = self.jvm.int(self.address, "CodeBlob", "_frame_size")?;
        (words as i32 > 0).then_some(8 * words)
    }

    fn tables(&self) -> Option<Tables> {
        let Blob { jvm, address } = *self;
        let offset = |name| jvm.int(address, "nmethod", name);
        // Newer versions keep the tables outside of the heap for code.
        Some(match jvm.pointer(address, "nmethod", "_immutable_data") {
            Some(data) => Tables {
                code: address + jvm.int(address, "CodeBlob", "_code_offset")?,
                places: data + offset("_scopes_pcs_offset")?..data + offset("_scopes_data_offset")?,
                scopes: data + offset("_scopes_data_offset")?,
                methods: jvm.pointer(address, "CodeBlob", "_mutable_data")?
                    + jvm.int(address, "CodeBlob", "_relocation_size")?,
            },
            None => Tables {
                code: jvm.pointer(address, "CodeBlob", "_code_begin")?,
                places: address + offset("_scopes_pcs_offset")?
                    ..address + offset("_dependencies_offset")?,
                scopes: jvm.pointer(address, "nmethod", "_scopes_data_begin")?,
                methods: address + offset("_metadata_offset")?,
            },
        })
    }

    /// Returns the compiled method after those that are inlined in it, each with the index of its
    /// bytecode. Only calls have that information, so most other instructions give the
    /// method alone.
    pub(super) fn methods(&self, frame: Activation) -> Option<Vec<(Method<'j>, Option<u64>)>> {
        let Blob { jvm, address } = *self;
        let kind = self.name()?;
        let own =
            jvm.pointer(address, "nmethod", "_method").filter(|_| kind.ends_with("nmethod"))?;
        let exact = || {
            let tables = self.tables()?;
            // If the code has become invalid, the frame returns to a handler, and keeps the old address.
            let original =
                || jvm.peek.pointer(frame.stack + jvm.int(address, "nmethod", "_orig_pc_offset")?);
            let scope = self.scope(&tables, frame.code).or_else(|| {
                let is_invalid = self.is_handler(frame.code);
                let call =
                    if is_invalid { original() } else { monitors::slow_path(jvm, frame.code) };
                self.scope(&tables, call?)
            })?;
            self.inlined(&tables, scope)
                .filter(|all| all.last().is_some_and(|it| it.0.address == own))
        };
        exact().or_else(|| Some(vec![(Method::at(jvm, own)?, None)]))
    }

    fn is_handler(&self, code: u64) -> bool {
        let Blob { jvm, address } = *self;
        let by_offset = || Some(address + jvm.int(address, "nmethod", "_deopt_handler_offset")?);
        jvm.pointer(address, "nmethod", "_deopt_handler_begin").or_else(by_offset) == Some(code)
    }

    /// Returns the offset of the innermost scope of the call that returns to an address.
    fn scope(&self, tables: &Tables, code: u64) -> Option<u64> {
        let jvm = self.jvm;
        let (wanted, bytes) = (code.checked_sub(tables.code)? as i64, jvm.layout.size("PcDesc")?);
        let mut indexes =
            0..tables.places.end.checked_sub(tables.places.start)?.checked_div(bytes)?;
        while !indexes.is_empty() {
            let middle = indexes.start.midpoint(indexes.end);
            let place = tables.places.start + middle * bytes;
            // The first entry has the offset -1.
            match i64::from(jvm.int(place, "PcDesc", "_pc_offset")? as i32) {
                offset if offset < wanted => indexes.start = middle + 1,
                offset if offset > wanted => indexes.end = middle,
                _ => return jvm.int(place, "PcDesc", "_scope_decode_offset"),
            }
        }
        None
    }

    /// A scope starts with the offset of its caller, the number of its method, and its index plus 1.
    fn inlined(&self, tables: &Tables, mut scope: u64) -> Option<Vec<(Method<'j>, Option<u64>)>> {
        let mut methods = Vec::new();
        while scope != 0 && methods.len() < FRAMES_MAX {
            let mut numbers = Numbers::at(self.jvm, tables.scopes + scope)?;
            scope = numbers.unsigned()?;
            let method =
                self.jvm.peek.pointer(tables.methods + 8 * numbers.unsigned()?.checked_sub(1)?)?;
            methods
                .push((Method::at(self.jvm, method)?, Some(numbers.unsigned()?.saturating_sub(1))));
        }
        Some(methods)
    }
}
