//! Prepares a process that has just called `exec`, before its first instruction.

use super::tracee::{Errno, Memory, SysResult, Tracee};
use super::{filter, instructions, relocate, sys, vdso};
use crate::machine::code::AddressSpace;
use std::fs;
use std::os::unix::ffi::OsStrExt as _;
use std::path::Path;
use syscalls::Sysno;

/// `ARCH_SET_CPUID` of asm/prctl.h.
pub(crate) const ARCH_SET_CPUID: u64 = 0x1012;

/// The values that the kernel has put on the stack of a new program.
pub(super) struct InitialStack {
    /// The addresses of the arguments, and those of the environment variables.
    pub(super) strings: [Vec<u64>; 2],
    /// The auxiliary vector: pairs of a key and a value. See getauxval(3).
    pub(super) auxiliary: Vec<[u64; 2]>,
    auxiliary_address: u64,
}

impl InitialStack {
    pub(super) fn read(memory: Memory, stack_pointer: u64) -> SysResult<InitialStack> {
        // The first word is the number of arguments.
        let mut at = stack_pointer;
        let mut next = || {
            at += 8;
            memory.words::<1>(at).map(|[word]| word)
        };
        let mut strings = [Vec::new(), Vec::new()];
        for list in &mut strings {
            while let address @ 1.. = next()? {
                list.push(address);
            }
        }
        let mut auxiliary = Vec::new();
        while let key @ 1.. = next()? {
            auxiliary.push([key, next()?]);
        }
        let auxiliary_address = at - 16 * auxiliary.len() as u64;
        Ok(InitialStack { strings, auxiliary, auxiliary_address })
    }
}

/// Returns whether the kernel gives this process random addresses.
pub(crate) fn has_random_addresses(tracee: &Tracee) -> bool {
    let text = fs::read_to_string(format!("/proc/{}/personality", tracee.id)).unwrap_or_default();
    let flags = i32::from_str_radix(text.trim(), 16).unwrap_or(0);
    flags & libc::ADDR_NO_RANDOMIZE == 0
}

/// Gives the program the virtual clock in `shared_file`, and replaces the random bytes that the
/// kernel has given it. If `relocates` is set, moves the program to fixed addresses.
/// `name` replaces the real path of its file, which is at least as long.
pub(crate) fn prepare(
    tracee: &mut Tracee,
    shared_file: &Path,
    random: [u64; 2],
    relocates: bool,
    name: &Path,
) -> SysResult<AddressSpace> {
    // The selector of 64-bit code. The filter and the library do not work with other code.
    if tracee.registers.cs != 0x33 {
        return Err(Errno(libc::ENOEXEC));
    }
    map_library(tracee, shared_file)?;
    if relocates {
        relocate::to_fixed_addresses(tracee)?;
    }
    let memory = tracee.memory();
    let mut stack = InitialStack::read(memory, tracee.registers.rsp)?;
    for [key, value] in &mut stack.auxiliary {
        match *key {
            libc::AT_SYSINFO_EHDR => *value = vdso::LIBRARY,
            libc::AT_RANDOM => memory.set_words(*value, &random)?,
            libc::AT_EXECFN => {
                let real = memory.string(*value, 2 * libc::PATH_MAX as usize)?;
                let mut name = name.as_os_str().as_bytes().to_vec();
                name.resize(real.len(), 0);
                memory.write(*value, &name)?;
            }
            _ => {}
        }
    }
    memory.set_words(stack.auxiliary_address, stack.auxiliary.as_flattened())?;
    // Not all processors can trap `cpuid`.
    let _ = tracee.call(Sysno::arch_prctl, &[ARCH_SET_CPUID, 0]);
    instructions::place_first_traps(tracee)
}

/// Shows the real and the effective user and group to a prepared program. Returns its auxiliary vector.
pub(crate) fn show_ids(tracee: &Tracee, ids: [u32; 4]) -> SysResult<Vec<[u64; 2]>> {
    let mut stack = InitialStack::read(tracee.memory(), tracee.registers.rsp)?;
    for [key, value] in &mut stack.auxiliary {
        match *key {
            libc::AT_UID..=libc::AT_EGID => *value = ids[(*key - libc::AT_UID) as usize].into(),
            libc::AT_SECURE => *value = (ids[0] != ids[1] || ids[2] != ids[3]).into(),
            _ => {}
        }
    }
    tracee.memory().set_words(stack.auxiliary_address, stack.auxiliary.as_flattened())?;
    Ok(stack.auxiliary)
}

fn map_library(tracee: &mut Tracee, shared_file: &Path) -> SysResult<()> {
    let memory = tracee.memory();
    // Until the library exists, calls need a `syscall` instruction elsewhere.
    let entry = tracee.registers.rip;
    let [first_instruction] = memory.words(entry)?;
    sys::poke(tracee.id, entry, first_instruction & !0xffff | 0x050f)?;
    let writable = (libc::PROT_READ | libc::PROT_WRITE) as u64;
    let private = (libc::MAP_PRIVATE | libc::MAP_ANONYMOUS | libc::MAP_FIXED_NOREPLACE) as u64;
    let bytes = vdso::SHARED + vdso::SHARED_BYTES - vdso::LIBRARY;
    tracee.call_at(entry, Sysno::mmap, &[vdso::LIBRARY, bytes, writable, private, u64::MAX, 0])?;
    memory.write(vdso::LIBRARY, &vdso::library())?;
    let executable = (libc::PROT_READ | libc::PROT_EXEC) as u64;
    tracee.call_at(entry, Sysno::mprotect, &[vdso::LIBRARY, 0x1000, executable])?;
    sys::poke(tracee.id, entry, first_instruction)?;

    memory.write(vdso::SCRATCH, shared_file.as_os_str().as_bytes())?;
    let file = tracee.call(Sysno::open, &[vdso::SCRATCH, libc::O_RDWR as u64])?;
    let shared = (libc::MAP_SHARED | libc::MAP_FIXED) as u64;
    tracee.call(Sysno::mmap, &[vdso::SHARED, vdso::SHARED_BYTES, writable, shared, file, 0])?;
    tracee.call(Sysno::close, &[file]).map(drop)
}

/// Installs the filter in the first process of a program. All its descendants inherit it.
pub(crate) fn install_filter(tracee: &mut Tracee, traps_heap: bool) -> SysResult<()> {
    let instructions = filter::instructions(traps_heap).map_err(|_| Errno(libc::EINVAL))?;
    let (memory, start) = (tracee.memory(), vdso::SCRATCH + 16);
    memory.set_words(vdso::SCRATCH, &[instructions.len() as u64 / 8, start])?;
    memory.write(start, &instructions)?;
    // Without this flag, kernels before 5.16 turn on a slow mitigation for the program.
    let flags = libc::SECCOMP_FILTER_FLAG_SPEC_ALLOW;
    let mode = libc::SECCOMP_SET_MODE_FILTER.into();
    tracee.call(Sysno::seccomp, &[mode, flags, vdso::SCRATCH]).map(drop)
}

pub(crate) use relocate::{HEAP, is_random, move_break};
