//! What the real kernel knows about a stopped thread, and what `fork` and `clone` do not copy.

use super::sys::{self, Registers};
use super::tracee::{Stop, Tracee};
use super::vdso::{SCRATCH, SYSCALL};
use std::{fs, io};
use syscalls::Sysno;

/// The size of `struct robust_list_head`.
const ROBUST_HEAD_BYTES: u64 = 24;

/// Where a thread has stopped. Calls of the supervisor change all of this.
#[derive(Clone)]
struct Position {
    /// The registers in the kernel. They differ from `own` after a call of the supervisor.
    real: Registers,
    own: Registers,
    is_in_trap: bool,
    blocked: u64,
}

impl Position {
    fn of(tracee: &Tracee) -> io::Result<Position> {
        Ok(Position {
            real: sys::registers(tracee.id)?,
            own: tracee.registers,
            is_in_trap: tracee.is_in_trap(),
            blocked: sys::signal_mask(tracee.id)?,
        })
    }

    /// The thread must block all signals.
    fn give_to(&self, tracee: &mut Tracee) -> io::Result<()> {
        let mut real = self.real;
        if self.is_in_trap {
            // The kernel reads the number and the arguments of a call again after its trap.
            enter_trap(tracee)?;
        } else {
            real.orig_rax = u64::MAX;
            if tracee.is_in_trap() {
                tracee.call(Sysno::getpid, &[])?;
            }
        }
        sys::set_registers(tracee.id, real)?;
        tracee.registers = self.own;
        sys::set_signal_mask(tracee.id, self.blocked)
    }
}

/// Brings a thread that blocks all signals into a trapped call. Only from there does a call of the
/// supervisor pass a known number of stops.
pub(crate) fn enter_trap(tracee: &mut Tracee) -> io::Result<()> {
    if tracee.is_in_trap() {
        return Ok(());
    }
    let (rax, rip) = (Sysno::getpid.id() as u64, SYSCALL);
    sys::set_registers(tracee.id, Registers { orig_rax: u64::MAX, rax, rip, ..tracee.registers })?;
    match tracee.run(0) {
        Stop::Trap => Ok(()),
        other => Err(io::Error::other(format!("a thread has stopped with {other:?}"))),
    }
}

/// Why calls in a borrowed thread have no result.
#[derive(Debug)]
pub(crate) enum BorrowError {
    /// The thread is as it was.
    Failed(io::Error),
    /// The thread is in an unknown state.
    Damaged,
}

impl From<io::Error> for BorrowError {
    fn from(error: io::Error) -> BorrowError {
        BorrowError::Failed(error)
    }
}

/// Lets `work` make calls in a thread at any stop, and leaves the thread as it was. The thread must
/// not be about to deliver a signal.
pub(crate) fn borrow<T>(
    tracee: &mut Tracee,
    work: impl FnOnce(&mut Tracee) -> io::Result<T>,
) -> Result<T, BorrowError> {
    let position = Position::of(tracee)?;
    // A call would swallow a pending signal.
    sys::set_signal_mask(tracee.id, u64::MAX)?;
    let result = enter_trap(tracee).and_then(|()| work(tracee));
    position.give_to(tracee).or(Err(BorrowError::Damaged))?;
    Ok(result?)
}

#[derive(Clone)]
pub(crate) struct ThreadState {
    position: Position,
    /// The registers of `xsave`.
    extended: Vec<u8>,
    /// The signals that wait for the thread or for its process.
    pub(crate) pending: u64,
    /// A `stack_t`. `None` for a main thread, because `fork` copies it.
    alternate_stack: Option<[u64; 3]>,
    robust_list: Option<u64>,
}

impl ThreadState {
    pub(crate) fn read(tracee: &mut Tracee) -> Result<ThreadState, BorrowError> {
        let status = fs::read(format!("/proc/{}/task/{}/status", tracee.process, tracee.id))?;
        let status = String::from_utf8_lossy(&status);
        let sets = status
            .lines()
            .filter_map(|line| line.strip_prefix("SigPnd:").or(line.strip_prefix("ShdPnd:")));
        let sets = sets.filter_map(|set| u64::from_str_radix(set.trim(), 16).ok());
        let is_main = tracee.id == tracee.process;
        let read_stack = |tracee: &mut Tracee| {
            tracee.call(Sysno::sigaltstack, &[0, SCRATCH])?;
            Ok(tracee.memory().words(SCRATCH)?)
        };
        Ok(ThreadState {
            position: Position::of(tracee)?,
            extended: sys::extended_state(tracee.id)?,
            pending: sets.fold(0, |all, set| all | set),
            robust_list: sys::robust_list(tracee.id),
            alternate_stack: (!is_main).then(|| borrow(tracee, read_stack)).transpose()?,
        })
    }

    /// Gives the state to a new thread, which blocks all signals.
    pub(crate) fn give_to(&self, tracee: &mut Tracee) -> io::Result<()> {
        if let Some([start, flags, bytes]) = self.alternate_stack
            && flags & libc::SS_DISABLE as u64 == 0
        {
            let flags = flags & !(libc::SS_ONSTACK as u64);
            tracee.memory().set_words(SCRATCH, &[start, flags, bytes])?;
            tracee.call(Sysno::sigaltstack, &[SCRATCH, 0])?;
        }
        if let Some(head) = self.robust_list {
            tracee.call(Sysno::set_robust_list, &[head, ROBUST_HEAD_BYTES])?;
        }
        // The kernel would drop a signal that the thread ignores and does not block.
        for signal in (1..=64).filter(|signal| self.pending >> (signal - 1) & 1 == 1) {
            sys::signal_thread(tracee.process, tracee.id, signal)?;
        }
        self.position.give_to(tracee)?;
        sys::set_extended_state(tracee.id, &self.extended)
    }
}
