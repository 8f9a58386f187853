//! Tells from an exit status which signal has ended a program. The numbers are those of Linux.

use std::process::ExitStatus;

/// A shell reports a signal that has ended its command as 128 plus its number.
fn signal(status: ExitStatus) -> Option<i32> {
    #[cfg(unix)]
    if let Some(signal) = std::os::unix::process::ExitStatusExt::signal(&status) {
        return Some(signal);
    }
    status.code().filter(|code| *code > 128).map(|code| code - 128)
}

/// Whether it was `SIGTERM`.
pub(super) fn is_termination(status: ExitStatus) -> bool {
    signal(status) == Some(15)
}

/// Whether it was `SIGILL`, `SIGABRT`, `SIGBUS`, `SIGFPE` or `SIGSEGV`.
pub(super) fn is_crash(status: ExitStatus) -> bool {
    matches!(signal(status), Some(4 | 6 | 7 | 8 | 11))
}
