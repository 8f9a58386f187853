//! Which files a process has mapped as code, and where.

use super::Binary;
use super::peek::as_pointer;
use super::points::PointKind;
use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::fs;
use std::ops::Range;
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// A line of `/proc/PID/maps`.
pub(crate) struct Mapping {
    pub(crate) addresses: Range<u64>,
    pub(crate) is_executable: bool,
    pub(crate) is_shared: bool,
    /// Whether it is private, and not writable.
    pub(crate) is_constant: bool,
    pub(crate) offset: u64,
    /// `None` for anonymous memory.
    pub(crate) file: Option<PathBuf>,
}

/// Returns the mappings of a real thread, in order.
pub(crate) fn mappings(thread: i32) -> Vec<Mapping> {
    let text = fs::read(format!("/proc/{thread}/maps")).unwrap_or_default();
    // A line has the range, the permissions, the offset, the device, the inode and the path.
    let parse = |line: &[u8]| {
        let fields: Vec<&[u8]> = line.splitn(6, |&byte| byte == b' ').collect();
        let [range, &[_, write, execute, share], offset, _, inode, path] = fields[..] else {
            return None;
        };
        let number = |digits| u64::from_str_radix(str::from_utf8(digits).ok()?, 16).ok();
        let mut bounds = range.split(|&byte| byte == b'-').filter_map(number);
        Some(Mapping {
            addresses: bounds.next()?..bounds.next()?,
            is_executable: execute == b'x',
            is_shared: share == b's',
            is_constant: share != b's' && write != b'w',
            offset: number(offset)?,
            file: (inode != b"0").then(|| OsStr::from_bytes(path.trim_ascii_start()).into()),
        })
    };
    text.split(|&byte| byte == b'\n').filter_map(parse).collect()
}

/// The code of a file in a process.
#[derive(Clone)]
pub(crate) struct Module {
    /// The name of the file, without its folder.
    pub(crate) name: Arc<str>,
    pub(crate) binary: Binary,
    /// Whether it is the program itself, and no library.
    pub(crate) is_program: bool,
    pub(crate) addresses: Range<u64>,
    /// An address in memory minus its address in the file.
    pub(crate) bias: u64,
    /// The kind of its points that may have traps.
    pub(crate) planted: Option<PointKind>,
    /// The part of the padding behind its code that holds detours.
    pub(crate) used_padding_bytes: u64,
}

impl Module {
    /// `path` is the one that the kernel shows. If that file is deleted, `handle` opens it.
    pub(crate) fn new(
        path: &Path,
        handle: &Path,
        start: u64,
        offsets: &Range<u64>,
    ) -> Option<Module> {
        let binary = Binary::open(path).or_else(|| Binary::open(handle))?;
        Some(Module {
            name: path.file_name()?.to_string_lossy().into(),
            is_program: false,
            addresses: start..start.checked_add(offsets.end - offsets.start)?,
            bias: start.wrapping_sub(binary.address_of(offsets)?),
            binary,
            planted: None,
            used_padding_bytes: 0,
        })
    }

    pub(crate) fn in_file(&self, address: u64) -> u64 {
        address.wrapping_sub(self.bias)
    }

    /// The addresses between the end of its code and the end of that page, as far as they are unused.
    pub(crate) fn free_padding(&self) -> Option<Range<u64>> {
        let last = self.binary.end_of_code(self.in_file(self.addresses.start))?.checked_sub(1)?;
        let end = self.in_memory(last)? + 1;
        Some(end + self.used_padding_bytes..end.next_multiple_of(0x1000))
    }

    /// Returns the address in memory of a variable through which a runtime describes itself.
    pub(super) fn export(&self, name: &str) -> Option<u64> {
        as_pointer(self.binary.runtime_exports().get(name)?.wrapping_add(self.bias))
    }

    /// `None` if another mapping has this address of the file.
    pub(crate) fn in_memory(&self, address: u64) -> Option<u64> {
        Some(address.wrapping_add(self.bias)).filter(|it| self.addresses.contains(it))
    }
}

/// The modules of a process. They follow its calls, so they are the same in each run. `munmap` does
/// not stop a process, so a module can outlive its mapping.
#[derive(Clone, Default)]
pub(crate) struct AddressSpace {
    /// In the order of their addresses.
    pub(crate) modules: Vec<Module>,
    /// The trapped calls of each instruction that could get a detour.
    pub(crate) calls: BTreeMap<u64, u32>,
    pub(crate) has_detours: bool,
}

impl AddressSpace {
    pub(crate) fn add(&mut self, module: Module) {
        let Range { start, end } = module.addresses;
        self.modules.retain(|old| old.addresses.end <= start || end <= old.addresses.start);
        let position = self.modules.partition_point(|old| old.addresses.start < start);
        self.modules.insert(position, module);
    }

    pub(crate) fn module_at(&self, address: u64) -> Option<&Module> {
        let position = self.modules.partition_point(|module| module.addresses.end <= address);
        self.modules.get(position).filter(|module| module.addresses.contains(&address))
    }
}
