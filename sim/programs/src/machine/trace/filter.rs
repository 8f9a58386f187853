//! The `seccomp` filter. It lets harmless calls run at full speed, and traps all others. So a call
//! that this crate does not know can neither reach the real network nor wait in real time.

use crate::machine::memory::LARGE_BYTES;
use seccompiler::{
    BpfProgram, SeccompAction, SeccompCmpArgLen, SeccompCmpOp, SeccompCondition, SeccompFilter,
    SeccompRule, TargetArch,
};
use std::collections::BTreeMap;
use syscalls::Sysno;

/// Calls that never wait, and whose results depend only on the process and its files.
const HARMLESS: &[Sysno] = &[
    Sysno::mprotect,
    Sysno::mremap,
    Sysno::rt_sigprocmask,
    Sysno::rt_sigreturn,
    Sysno::sigaltstack,
    Sysno::set_robust_list,
    Sysno::lseek,
    Sysno::pread64,
    Sysno::preadv,
    Sysno::fadvise64,
    Sysno::readahead,
    Sysno::memfd_create,
    Sysno::restart_syscall,
];

/// Returns the instructions of the filter. `traps_heap` is for programs whose heap the supervisor
/// places.
pub(crate) fn instructions(traps_heap: bool) -> Result<Vec<u8>, seccompiler::BackendError> {
    let mut allowed: BTreeMap<i64, Vec<SeccompRule>> = BTreeMap::new();
    let heap = (!traps_heap).then_some(&Sysno::brk);
    allowed.extend(HARMLESS.iter().chain(heap).map(|call| (call.id().into(), Vec::new())));
    // The simulated disk must know which files can change through a shared mapping.
    let is_not_shared = SeccompCmpOp::MaskedEq(libc::MAP_SHARED as u64);
    let private = SeccompCondition::new(3, SeccompCmpArgLen::Dword, is_not_shared, 0)?;
    // The code of a file may need traps. Anonymous memory has no code yet.
    let has = |index, bit: i32, is_set: bool| {
        let (operation, value) = (SeccompCmpOp::MaskedEq(bit as u64), if is_set { bit } else { 0 });
        SeccompCondition::new(index, SeccompCmpArgLen::Dword, operation, value as u64)
    };
    let without_code = [has(2, libc::PROT_EXEC, false)?, has(3, libc::MAP_ANONYMOUS, true)?];
    let rules = without_code.map(|condition| SeccompRule::new(vec![private.clone(), condition]));
    allowed.insert(libc::SYS_mmap, rules.into_iter().collect::<Result<_, _>>()?);
    // The machine must see how much memory a process has used before it frees much of it.
    let is_small =
        SeccompCondition::new(1, SeccompCmpArgLen::Qword, SeccompCmpOp::Lt, LARGE_BYTES)?;
    let is_not_lazy = SeccompCondition::new(
        2,
        SeccompCmpArgLen::Dword,
        SeccompCmpOp::Ne,
        libc::MADV_FREE as u64,
    )?;
    allowed.insert(libc::SYS_madvise, vec![SeccompRule::new(vec![is_small.clone(), is_not_lazy])?]);
    allowed.insert(libc::SYS_munmap, vec![SeccompRule::new(vec![is_small])?]);
    let (trap, allow) = (SeccompAction::Trace(0), SeccompAction::Allow);
    let program: BpfProgram =
        SeccompFilter::new(allowed, trap, allow, TargetArch::x86_64)?.try_into()?;
    let mut bytes = Vec::new();
    for instruction in program {
        bytes.extend(instruction.code.to_le_bytes());
        bytes.extend([instruction.jt, instruction.jf]);
        bytes.extend(instruction.k.to_le_bytes());
    }
    Ok(bytes)
}
