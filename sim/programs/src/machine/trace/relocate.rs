//! Moves a new program to fixed addresses, if the system does not allow turning off random ones.
//! Docker's default profile does not. Addresses influence runs, for example through hash tables
//! with pointers as keys.

use super::image::InitialStack;
use super::sys::STACK_BYTES;
use super::tracee::{SysResult, Tracee};
use super::vdso;
use std::fs;
use std::ops::Range;
use syscalls::Sysno;

/// Where the kernel puts position-independent programs, and where it puts loaders, stacks and all
/// later mappings. See arch/x86/mm/mmap.c.
const RANDOM_AREAS: [Range<u64>; 2] =
    [0x5500_0000_0000..0x6e00_0000_0000, 0x6e00_0000_0000..0x7fff_ffff_f000];
/// The new addresses of the program and of its loader.
const FIXED_BASES: [u64; 2] = [0x5000_0000_0000, 0x5100_0000_0000];
const STACK_END: u64 = 0x5200_0000_0000;
pub(crate) const HEAP: u64 = 0x5300_0000_0000;

const WRITABLE: u64 = (libc::PROT_READ | libc::PROT_WRITE) as u64;

/// Whether only the kernel's choice can have put a mapping of a moved program at this address.
pub(crate) fn is_random(address: u64) -> bool {
    address >= RANDOM_AREAS[1].start
}

fn map(tracee: &mut Tracee, range: Range<u64>, access: u64) -> SysResult<u64> {
    let flags =
        libc::MAP_PRIVATE | libc::MAP_ANONYMOUS | libc::MAP_NORESERVE | libc::MAP_FIXED_NOREPLACE;
    let arguments = [range.start, range.end - range.start, access, flags as u64, u64::MAX, 0];
    tracee.call(Sysno::mmap, &arguments)
}

/// Returns the mappings of the kernel, such as the stack, and all others.
fn mappings(tracee: &Tracee) -> SysResult<[Vec<Range<u64>>; 2]> {
    let (mut special, mut loaded) = (Vec::new(), Vec::new());
    let text = fs::read(format!("/proc/{}/maps", tracee.id))?;
    for line in String::from_utf8_lossy(&text).lines() {
        let mut numbers = line.split(['-', ' ']).map(|text| u64::from_str_radix(text, 16));
        if let (Some(Ok(start)), Some(Ok(end))) = (numbers.next(), numbers.next()) {
            let is_special = line.ends_with("[stack]") || line.contains(" [v");
            if is_special { &mut special } else { &mut loaded }.push(start..end);
        }
    }
    Ok([special, loaded])
}

pub(super) fn to_fixed_addresses(tracee: &mut Tracee) -> SysResult<()> {
    let [special, loaded] = mappings(tracee)?;
    let first_in = |area: &Range<u64>| loaded.iter().map(|m| m.start).find(|at| area.contains(at));
    let moved = |address: u64| {
        let area = RANDOM_AREAS.iter().position(|area| area.contains(&address));
        let new = |area: usize| {
            Some(FIXED_BASES[area] + address.checked_sub(first_in(&RANDOM_AREAS[area])?)?)
        };
        area.and_then(new).unwrap_or(address)
    };
    for mapping in loaded.iter().filter(|mapping| moved(mapping.start) != mapping.start) {
        let (bytes, flags) =
            (mapping.end - mapping.start, libc::MREMAP_MAYMOVE | libc::MREMAP_FIXED);
        let arguments = [mapping.start, bytes, bytes, flags as u64, moved(mapping.start)];
        tracee.call(Sysno::mremap, &arguments)?;
    }
    tracee.registers.rip = moved(tracee.registers.rip);
    move_stack(tracee, &moved)?;

    // The kernel places later mappings in the highest gap below a random address. Without any gap
    // in the random area, they start at its lower end.
    let Range { start: mut free, end } = RANDOM_AREAS[1];
    for taken in special.into_iter().filter(|taken| taken.start < end).chain(Some(end..end)) {
        if free < taken.start {
            map(tracee, free..taken.start, libc::PROT_NONE as u64)?;
        }
        free = free.max(taken.end);
    }
    Ok(())
}

/// Builds the initial stack again. The old one stays, because `/proc/self/cmdline` reads it.
fn move_stack(tracee: &mut Tracee, moved: &dyn Fn(u64) -> u64) -> SysResult<()> {
    map(tracee, STACK_END - STACK_BYTES..STACK_END, WRITABLE)?;
    let memory = tracee.memory();
    let old = InitialStack::read(memory, tracee.registers.rsp)?;
    let mut top = STACK_END - 8;
    let mut push = |bytes: Vec<u8>| {
        // The new stack is filled with zeros, so strings get their final zero.
        top -= bytes.len() as u64 + 1;
        memory.write(top, &bytes).map(|()| top)
    };
    let string = |address| memory.string(address, STACK_BYTES as usize);
    // Programs that change their title expect the strings in ascending order, without gaps.
    let mut words = Vec::new();
    for list in old.strings.iter().rev() {
        words.push(0);
        for &address in list.iter().rev() {
            words.push(push(string(address)?)?);
        }
    }
    words.push(old.strings[0].len() as u64);
    words.reverse();
    for [key, value] in old.auxiliary {
        let value = match key {
            libc::AT_PHDR | libc::AT_ENTRY | libc::AT_BASE => moved(value),
            libc::AT_EXECFN | libc::AT_PLATFORM => push(string(value)?)?,
            libc::AT_RANDOM => push(vec![0; 16])?,
            libc::AT_SYSINFO_EHDR => vdso::LIBRARY,
            _ => value,
        };
        words.extend([key, value]);
    }
    words.extend([0, 0]);
    tracee.registers.rsp = (top - 8 * words.len() as u64) & !15;
    memory.set_words(tracee.registers.rsp, &words)
}

/// Implements `brk` for a heap at [`HEAP`]. Returns its new end.
pub(crate) fn move_break(tracee: &mut Tracee, end: u64, wanted: u64) -> u64 {
    if !(HEAP..RANDOM_AREAS[0].start).contains(&wanted) {
        return end;
    }
    let [mapped, needed] = [end, wanted].map(|address| address.next_multiple_of(0x1000));
    let changed = match needed.cmp(&mapped) {
        std::cmp::Ordering::Greater => map(tracee, mapped..needed, WRITABLE),
        std::cmp::Ordering::Less => tracee.call(Sysno::munmap, &[needed, mapped - needed]),
        std::cmp::Ordering::Equal => Ok(0),
    };
    changed.map_or(end, |_| wanted)
}
