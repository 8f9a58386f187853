//! The names of functions in C, C++ and Rust, from the tables of symbols and from DWARF.

use super::binary::{self, Elf};
use super::demangle::{is_mangled, short_name};
use super::named::{FRAMES_MAX, Named, Origin};
use gimli::{EndianArcSlice, LittleEndian, SectionId};
use object::read::elf::Sym as _;
use object::{CompressionFormat, Object as _, ObjectSection as _, ReadRef as _, elf};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::io::Read as _;
use std::ops::Range;
use std::path::PathBuf;

/// A file with a larger section of debug information only shows its symbols.
const SECTION_BYTES_MAX: u64 = 512 << 20;

const RUNTIME_NAMESPACES: [&str; 7] =
    ["std", "core", "alloc", "__rustc", "__gnu_cxx", "__cxxabiv1", "__gnu_pbds"];
const RUNTIME_FOLDERS: [&str; 6] =
    ["/rustc/", "/rustlib/src/", "/rust/deps/", "/usr/include/", "/include/c++/", "/lib/gcc/"];
const LIBRARY_FOLDERS: [&str; 3] = [REGISTRY, "/git/checkouts/", "/usr/local/include/"];

/// Cargo unpacks each crate to `REGISTRY/INDEX/NAME-VERSION`.
const REGISTRY: &str = "/registry/src/";

/// The variables through which runtimes describe themselves start with these.
const RUNTIME_EXPORTS: [&str; 3] = ["gHotSpotVM", "_PyRuntime", "Py_Version"];

type Table<'a> = object::read::elf::SymbolTable<
    'a,
    elf::FileHeader64<object::Endianness>,
    &'a object::ReadCache<std::fs::File>,
>;

/// Returns the names of a table at once. The reader of `object` makes a call for each.
fn strings<'a>(file: &Elf<'a>, table: &Table<'a>) -> &'a [u8] {
    file.section_by_index(table.string_section()).and_then(|it| it.data()).unwrap_or_default()
}

fn string_at(strings: &[u8], at: usize) -> &str {
    let name = strings.get(at..).and_then(|it| std::ffi::CStr::from_bytes_until_nul(it).ok());
    name.and_then(|it| it.to_str().ok()).unwrap_or_default()
}

/// Returns the addresses of the variables through which a runtime describes itself.
pub(super) fn runtime_exports(file: &Elf<'_>) -> BTreeMap<String, u64> {
    let (table, order) = (file.elf_dynamic_symbol_table(), file.endian());
    let strings = strings(file, table);
    let variables =
        table.iter().filter(|it| it.st_type() == elf::STT_OBJECT && !it.is_undefined(order));
    variables
        .map(|it| (string_at(strings, it.st_name(order) as usize), it.st_value(order)))
        .filter(|(name, _)| RUNTIME_EXPORTS.iter().any(|it| name.starts_with(it)))
        .map(|(name, address)| (name.to_owned(), address))
        .collect()
}

/// Distributions keep the symbols of a stripped file under its build ID.
fn debug_file(file: &Elf<'_>) -> Option<PathBuf> {
    let (first, rest) = file.build_id().ok()??.split_first()?;
    let mut path = format!("/usr/lib/debug/.build-id/{first:02x}/");
    rest.iter().try_for_each(|byte| write!(path, "{byte:02x}")).ok()?;
    Some(PathBuf::from(path + ".debug")).filter(|path| path.is_file())
}

#[derive(Default)]
struct Symbols {
    strings: Vec<u8>,
    /// In the order of their addresses.
    functions: Vec<Function>,
}

struct Function {
    addresses: Range<u64>,
    /// The offset in `strings`.
    name: usize,
    /// Whether it is local to an object file without the name of its source, as in static libraries
    /// of the system.
    is_prebuilt: bool,
}

impl Symbols {
    fn add(&mut self, file: &Elf<'_>) {
        let order = file.endian();
        for table in [file.elf_symbol_table(), file.elf_dynamic_symbol_table()] {
            let (names, mut is_in_object) = (strings(file, table), false);
            for symbol in table.iter() {
                let (start, bytes) = (symbol.st_value(order), symbol.st_size(order));
                let name = symbol.st_name(order) as usize;
                if symbol.st_type() == elf::STT_FILE {
                    is_in_object = string_at(names, name).rsplit('.').next() == Some("o");
                } else if symbol.st_type() == elf::STT_FUNC
                    && bytes > 0
                    && !symbol.is_undefined(order)
                {
                    self.functions.push(Function {
                        addresses: start..start.saturating_add(bytes),
                        name: self.strings.len() + name,
                        is_prebuilt: is_in_object && symbol.is_local(),
                    });
                }
            }
            self.strings.extend_from_slice(names);
        }
        self.functions.sort_unstable_by_key(|function| function.addresses.start);
    }

    /// Returns all symbols of the function that contains an address, with their names.
    fn at(&self, address: u64) -> impl Iterator<Item = (&Function, &str)> {
        let before =
            &self.functions[..self.functions.partition_point(|it| it.addresses.start <= address)];
        let start = before.last().map(|function| function.addresses.start);
        let aliases = before.iter().rev().take_while(move |it| Some(it.addresses.start) == start);
        let aliases = aliases.filter(move |it| address < it.addresses.end);
        aliases
            .map(|it| (it, string_at(&self.strings, it.name)))
            .filter(|(_, name)| !name.is_empty())
    }
}

/// The symbol, the path and the line of a frame.
type Source<'a> = (String, Option<&'a str>, Option<u32>);

type Dwarf = addr2line::Context<EndianArcSlice<LittleEndian>>;

fn section(file: &Elf<'_>, id: SectionId) -> Option<Vec<u8>> {
    // These describe variables and types.
    let unused = [
        SectionId::DebugLoc,
        SectionId::DebugLocLists,
        SectionId::DebugTypes,
        SectionId::DebugMacro,
        SectionId::DebugMacinfo,
        SectionId::DebugNames,
    ];
    let section = file.section_by_name(id.name()).filter(|_| !unused.contains(&id));
    let Some(section) = section else { return Some(Vec::new()) };
    let range = section.compressed_file_range().ok()?;
    if range.uncompressed_size.max(range.compressed_size) > SECTION_BYTES_MAX {
        return None;
    }
    let stored = file.data().read_bytes_at(range.offset, range.compressed_size).ok()?;
    match range.format {
        CompressionFormat::None => Some(stored.to_vec()),
        CompressionFormat::Zlib => {
            let mut bytes = Vec::new();
            let mut reader =
                flate2::bufread::ZlibDecoder::new(stored).take(range.uncompressed_size);
            reader.read_to_end(&mut bytes).ok().map(|_| bytes)
        }
        _ => None,
    }
}

fn dwarf(file: &Elf<'_>) -> Option<Dwarf> {
    file.section_by_name(".debug_info")?;
    let load =
        |id| section(file, id).map(|it| EndianArcSlice::new(it.into(), LittleEndian)).ok_or(());
    Dwarf::from_dwarf(gimli::Dwarf::load(load).ok()?).ok()
}

/// A Rust program contains the paths of its sources for its panics, even without debug information.
fn registry_crates(file: &Elf<'_>) -> BTreeSet<String> {
    let constants =
        file.section_by_name(".rodata").and_then(|it| it.data().ok()).unwrap_or_default();
    let name = |at: usize| {
        let rest = &constants[at + REGISTRY.len()..];
        let folder = rest[..rest.len().min(200)].split(|&byte| byte == b'/').nth(1)?;
        // The first dot is in the version.
        let (name, _) = str::from_utf8(folder).ok()?.split_once('.')?.0.rsplit_once('-')?;
        Some(name.replace('-', "_"))
    };
    memchr::memmem::find_iter(constants, REGISTRY).filter_map(name).collect()
}

/// What a file says about its functions.
#[derive(Default)]
pub(super) struct NativeNames {
    symbols: Symbols,
    dwarf: Option<Dwarf>,
    registry_crates: BTreeSet<String>,
}

impl NativeNames {
    /// Debug information takes long to read, so the libraries of the system go without `details`.
    pub(super) fn of(file: &Elf<'_>, details: bool) -> NativeNames {
        let mut names = NativeNames::default();
        names.symbols.add(file);
        if details {
            (names.dwarf, names.registry_crates) = (dwarf(file), registry_crates(file));
            if let Some(path) = debug_file(file).filter(|_| names.dwarf.is_none()) {
                binary::read(&path, |file| {
                    names.symbols.add(file);
                    names.dwarf = dwarf(file);
                });
            }
        }
        names
    }

    /// Returns the function at an address, after those that are inlined there. Without a symbol, the
    /// name of the function is empty.
    pub(super) fn at(&self, address: u64) -> Vec<Named> {
        let underscores = |name: &str| name.bytes().take_while(|&byte| byte == b'_').count();
        let aliases = self.symbols.at(address).map(|(_, name)| name);
        let symbol = aliases.min_by_key(|it| (underscores(it), it.len(), *it));
        let mut found = self.in_dwarf(address).unwrap_or_default();
        if found.is_empty() {
            found.push(Default::default());
        }
        // The debug information of a local function can lack its namespace.
        if let Some((symbol, (name, ..))) = symbol.zip(found.last_mut())
            && !is_mangled(name)
        {
            symbol.clone_into(name);
        }
        // If the C library is linked into a program, its functions are local, or have a second name
        // such as `__write`.
        let is_reserved = self.symbols.at(address).any(|(function, name)| {
            function.is_prebuilt || name.starts_with('_') && !is_mangled(name)
        });
        let name = |(symbol, path, line): Source<'_>| {
            let function = short_name(&symbol);
            let is_of_c = is_reserved && path.is_none();
            let origin = if is_of_c { Origin::Runtime } else { self.origin(&function, path) };
            Named::new(&function, path, line, origin)
        };
        found.into_iter().map(name).collect()
    }

    fn in_dwarf(&self, address: u64) -> Option<Vec<Source<'_>>> {
        // The library adds 1 to the address.
        address.checked_add(1)?;
        let mut frames = self.dwarf.as_ref()?.find_frames(address).skip_all_loads().ok()?;
        let mut found = Vec::new();
        while let Some(frame) = frames.next().ok()?.filter(|_| found.len() < FRAMES_MAX) {
            let symbol = frame.function.and_then(|it| Some(it.raw_name().ok()?.into_owned()));
            let (path, line) = frame.location.map(|it| (it.file, it.line)).unwrap_or_default();
            found.push((symbol.unwrap_or_default(), path, line));
        }
        Some(found)
    }

    fn origin(&self, function: &str, path: Option<&str>) -> Origin {
        let namespace = function.split_once("::").map(|(first, _)| first).unwrap_or_default();
        let is_in =
            |folders: &[&str]| path.is_some_and(|it| folders.iter().any(|one| it.contains(one)));
        // Without debug information, the wrappers of libstdc++ for threads are only known by name.
        let is_wrapper = function.starts_with("__gthread_") || function.starts_with("__glibcxx_");
        // The wrappers of `parking_lot` never panic, so the program lacks their path. Rust generates
        // `main`, also for a program that comes from the registry.
        let is_of_registry = self.registry_crates.contains(namespace)
            || namespace == "lock_api"
            || function == "main" && !self.registry_crates.is_empty();
        if RUNTIME_NAMESPACES.contains(&namespace) || is_wrapper || is_in(&RUNTIME_FOLDERS) {
            Origin::Runtime
        } else if is_in(&LIBRARY_FOLDERS) || path.is_none() && is_of_registry {
            Origin::Library
        } else {
            Origin::Own
        }
    }
}

/// Whether a function of a C library, of Rust's standard library or of `parking_lot` takes a lock.
pub(super) fn takes_lock(function: &str) -> bool {
    let Some((path, name)) = function.rsplit_once("::") else {
        let name = function.trim_start_matches('_');
        let kind = name.strip_prefix("pthread_mutex_").or(name.strip_prefix("pthread_rwlock_"));
        return name.starts_with("lll_lock_wait")
            || kind.is_some_and(|kind| kind.contains("lock") && !kind.contains("unlock"));
    };
    path.starts_with("std::sys::")
        && ["lock_contended", "read_contended", "write_contended"].contains(&name)
        || path.starts_with("parking_lot::raw_")
            && (name.starts_with("lock_") || name == "wait_for_readers")
}
