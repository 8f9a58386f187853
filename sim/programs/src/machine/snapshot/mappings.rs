//! Moves the mappings of a copy to its own files. `fork` only copies private, anonymous memory.

use super::files::{FileCopy, Key, RealName};
use super::refuse;
use crate::machine::host::files::Sandbox;
use crate::machine::memory::bytes_in;
use crate::machine::trace::courier::Route;
use crate::machine::trace::tracee::Tracee;
use crate::machine::trace::vdso::SCRATCH;
use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::fs::{self, File};
use std::io;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::FileExt as _;
use std::path::Path;
use syscalls::Sysno;

/// In a copy, a `memfd` with this name stands for anonymous shared memory.
pub(crate) const SHARED_MEMORY: &str = "splitbrain-shared-memory";

const PAGE_BYTES: u64 = 0x1000;

/// The scratch memory has room for the answer of `mincore` about this many pages.
const PAGES_PER_QUERY: usize = 0x4000;

/// The flags of mappings that `fork` leaves out or wipes, each with the advice that removes the flag
/// and the advice that sets it. Node.js uses the first one.
const HIDING: [(&str, [i32; 2]); 2] = [
    ("dc", [libc::MADV_DOFORK, libc::MADV_DONTFORK]),
    ("wf", [libc::MADV_KEEPONFORK, libc::MADV_WIPEONFORK]),
];

/// An entry of `/proc/PID/smaps`. See `proc_pid_smaps(5)`.
struct Mapping {
    start: u64,
    bytes: u64,
    access: i32,
    is_shared: bool,
    offset: u64,
    file: Option<RealName>,
    /// The pages that the process has written to private memory, and those in the swap space.
    anonymous_bytes: u64,
    swapped_bytes: u64,
    flags: String,
}

impl Mapping {
    fn parse(line: &[u8], sandbox: &Sandbox) -> Option<Mapping> {
        let fields: Vec<&[u8]> = line.splitn(6, |&byte| byte == b' ').collect();
        let [range, access, offset, device, inode, ref rest @ ..] = fields[..] else { return None };
        let text = |field| str::from_utf8(field).ok();
        let number = |digits| u64::from_str_radix(digits, 16).ok();
        let ((start, end), (major, minor)) =
            (text(range)?.split_once('-')?, text(device)?.split_once(':')?);
        let path =
            Path::new(OsStr::from_bytes(rest.first().map_or(&[], |it| it.trim_ascii_start())));
        let device = libc::makedev(number(major)? as u32, number(minor)? as u32);
        // On some file systems, `stat` shows another device.
        let device = if path.starts_with(&sandbox.path) { sandbox.device } else { device };
        let (inode, bit) =
            (text(inode)?.parse().ok()?, |letter, bit| i32::from(access.contains(&letter)) * bit);
        Some(Mapping {
            start: number(start)?,
            bytes: number(end)? - number(start)?,
            access: bit(b'r', libc::PROT_READ)
                | bit(b'w', libc::PROT_WRITE)
                | bit(b'x', libc::PROT_EXEC),
            is_shared: access.ends_with(b"s"),
            offset: number(text(offset)?)?,
            file: (inode != 0).then(|| RealName::new((device, inode), path)),
            anonymous_bytes: 0,
            swapped_bytes: 0,
            flags: String::new(),
        })
    }

    fn has(&self, flag: &str) -> bool {
        self.flags.split(' ').any(|own| own == flag)
    }

    fn pages(&self) -> u64 {
        self.bytes / PAGE_BYTES
    }

    /// For each page of a private mapping, whether the process has written to it. See
    /// `proc_pid_pagemap(5)`.
    fn written_pages(&self, pid: i32) -> io::Result<Vec<bool>> {
        if self.is_shared || self.anonymous_bytes + self.swapped_bytes == 0 {
            return Ok(vec![false; self.pages() as usize]);
        }
        let mut entries = vec![[0; 8]; self.pages() as usize];
        let table = File::open(format!("/proc/{pid}/pagemap"))?;
        table.read_exact_at(entries.as_flattened_mut(), self.start / PAGE_BYTES * 8)?;
        // The three highest bits say: present, swapped, and part of a file.
        let is_own = |entry: [u8; 8]| matches!(u64::from_le_bytes(entry) >> 61, 0b100 | 0b010);
        Ok(entries.into_iter().map(is_own).collect())
    }

    /// For each page of shared memory, whether it is in the real memory. Reading any other page would
    /// allocate it, and databases map far more than they use.
    fn resident_pages(&self, tracee: &mut Tracee) -> io::Result<Vec<bool>> {
        let mut all = Vec::new();
        for first in (0..self.pages()).step_by(PAGES_PER_QUERY) {
            let count = (self.pages() - first).min(PAGES_PER_QUERY as u64);
            let start = self.start + first * PAGE_BYTES;
            tracee.call(Sysno::mincore, &[start, count * PAGE_BYTES, SCRATCH])?;
            all.extend(tracee.memory().read(SCRATCH, count as usize)?.iter().map(|it| it & 1 == 1));
        }
        Ok(all)
    }
}

/// The files that are only mapped, and whose content must come from the memory of processes.
#[derive(Default)]
pub(super) struct Filling {
    files: BTreeSet<Key>,
    /// The parts of these files that are complete, each with its offset and its size.
    parts: BTreeSet<(Key, u64, u64)>,
}

/// The mappings of one process.
pub(super) struct Mappings(Vec<Mapping>);

impl Mappings {
    pub(super) fn read(pid: i32, sandbox: &Sandbox) -> io::Result<Mappings> {
        let mut all: Vec<Mapping> = Vec::new();
        for line in fs::read(format!("/proc/{pid}/smaps"))?.split(|&byte| byte == b'\n') {
            // Only the first line of a mapping starts without a capital letter.
            match (line.first(), all.last_mut()) {
                (Some(b'A' | b'S' | b'V'), Some(last)) => {
                    let line = str::from_utf8(line).unwrap_or_default();
                    last.anonymous_bytes += bytes_in(line, "Anonymous:").unwrap_or(0);
                    last.swapped_bytes += bytes_in(line, "Swap:").unwrap_or(0);
                    last.flags += line.strip_prefix("VmFlags:").unwrap_or_default();
                }
                (None | Some(b'A'..=b'Z'), _) => {}
                _ => match Mapping::parse(line, sandbox) {
                    Some(mapping) => all.push(mapping),
                    None => return refuse("the kernel describes a mapping in an unknown way"),
                },
            }
        }
        Ok(Mappings(all))
    }

    pub(super) fn anonymous_bytes(&self) -> u64 {
        self.0.iter().map(|it| it.anonymous_bytes + it.swapped_bytes).sum()
    }

    fn private_files<'a>(&'a self, files: &FileCopy) -> Vec<(&'a Mapping, &'a RealName)> {
        let all = self.0.iter().filter_map(|mapping| Some((mapping, mapping.file.as_ref()?)));
        all.filter(|(_, name)| files.is_private(name)).collect()
    }

    /// Copies the mapped files that have neither a name nor a descriptor. `/proc/PID/map_files` could
    /// open them, but it needs root.
    pub(super) fn copy_content(
        &self,
        tracee: &mut Tracee,
        files: &mut FileCopy,
        filling: &mut Filling,
    ) -> io::Result<()> {
        for (mapping, name) in self.private_files(files) {
            let part = (name.key, mapping.offset, mapping.bytes);
            let is_needed =
                name.is_removed && (!files.has(name.key) || filling.files.contains(&name.key));
            if !is_needed || filling.parts.contains(&part) {
                continue;
            }
            filling.files.insert(name.key);
            filling.parts.extend(mapping.is_shared.then_some(part));
            let file = File::options().write(true).open(files.locate(name, None)?)?;
            let mut wanted: Vec<bool> =
                mapping.written_pages(tracee.id)?.iter().map(|it| !it).collect();
            if name.memory_name().is_some() && mapping.is_shared {
                let resident = mapping.resident_pages(tracee)?;
                // `mincore` does not see the swap space, so that must be empty afterwards.
                if !has_swapped(tracee.id)? {
                    wanted = resident;
                }
            }
            file.set_len(file.metadata()?.len().max(mapping.offset + mapping.bytes))?;
            let memory = File::open(format!("/proc/{}/mem", tracee.id))?;
            let mut page = [0; PAGE_BYTES as usize];
            for at in offsets(&wanted) {
                // A page beyond the end of the file cannot be read.
                if memory.read_exact_at(&mut page, mapping.start + at).is_ok() && page != [0; _] {
                    files.charge(PAGE_BYTES)?;
                    file.write_all_at(&page, mapping.offset + at)?;
                }
            }
        }
        Ok(())
    }

    fn advise(&self, tracee: &mut Tracee, hides: bool) -> io::Result<()> {
        for mapping in &self.0 {
            for (_, advices) in HIDING.iter().filter(|(flag, _)| mapping.has(flag)) {
                let advice = advices[usize::from(hides)] as u64;
                // The kernel has hidden its own mappings, and programs do not use these.
                if !mapping.has("io") && !mapping.has("dp") {
                    tracee.call(Sysno::madvise, &[mapping.start, mapping.bytes, advice])?;
                }
            }
        }
        Ok(())
    }

    pub(super) fn show_to_fork(&self, tracee: &mut Tracee) -> io::Result<()> {
        self.advise(tracee, false)
    }

    pub(super) fn hide_from_fork(&self, tracee: &mut Tracee) -> io::Result<()> {
        self.advise(tracee, true)
    }

    /// Maps the copies of files in a child of the real process `parent`.
    pub(super) fn map_again(
        &self,
        parent: i32,
        child: &mut Tracee,
        route: &Route,
        files: &mut FileCopy,
    ) -> io::Result<()> {
        for (mapping, name) in self.private_files(files) {
            let Mapping { start, bytes, access, is_shared, offset, .. } = *mapping;
            let writes = is_shared && mapping.has("mw");
            let file = File::options().read(true).write(writes).open(files.locate(name, None)?)?;
            let flags =
                libc::MAP_FIXED | if is_shared { libc::MAP_SHARED } else { libc::MAP_PRIVATE };
            route.lend(child, &file, |child, file| {
                child.call(Sysno::mmap, &[start, bytes, access as u64, flags as u64, file, offset])
            })?;
            let written = mapping.written_pages(parent)?;
            if written.contains(&true) {
                // These files also reach pages without the right to read or write.
                let old = File::open(format!("/proc/{parent}/mem"))?;
                let new = File::options().write(true).open(format!("/proc/{}/mem", child.id))?;
                let mut page = [0; PAGE_BYTES as usize];
                for at in offsets(&written) {
                    old.read_exact_at(&mut page, start + at)?;
                    new.write_all_at(&page, start + at)?;
                }
            }
        }
        self.hide_from_fork(child)
    }
}

/// The offsets of the chosen pages.
fn offsets(pages: &[bool]) -> impl Iterator<Item = u64> {
    (0..).zip(pages).filter(|(_, is_chosen)| **is_chosen).map(|(page, _)| page * PAGE_BYTES)
}

fn has_swapped(pid: i32) -> io::Result<bool> {
    let totals = fs::read_to_string(format!("/proc/{pid}/smaps_rollup"))?;
    Ok(totals.lines().find_map(|line| bytes_in(line, "Swap:")) != Some(0))
}
