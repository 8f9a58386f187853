//! Stops a run at a chosen time, so that a debugger can look at the programs.

use crate::machine::StoppedProcess;
use splitbrain::Time;
use std::cell::RefCell;
use std::fmt;

/// A time at which a run stops.
pub struct Breakpoint {
    /// The virtual time.
    pub at: Time,
    /// Gets the processes of all nodes. They are stopped until this function returns.
    pub on_stop: OnStop,
}

type OnStop = Box<dyn FnOnce(&[StoppedProcess])>;

impl fmt::Debug for Breakpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Breakpoint").field("at", &self.at).finish_non_exhaustive()
    }
}

thread_local! {
    static BREAKPOINT: RefCell<Option<Breakpoint>> = const { RefCell::new(None) };
}

/// Calls `run`, which runs a scenario of programs on this thread. That run ends at the breakpoint:
/// a debugger can change a process, so the run could not continue as recorded. Returns whether the
/// run has reached the breakpoint.
pub fn with_breakpoint(breakpoint: Breakpoint, run: impl FnOnce()) -> bool {
    BREAKPOINT.set(Some(breakpoint));
    run();
    BREAKPOINT.take().is_none()
}

pub(super) fn time() -> Option<Time> {
    BREAKPOINT.with_borrow(|breakpoint| breakpoint.as_ref().map(|breakpoint| breakpoint.at))
}

/// Returns the breakpoint if the run has reached it.
pub(super) fn take_reached(now: Time) -> Option<Breakpoint> {
    BREAKPOINT.with_borrow_mut(|slot| slot.take_if(|breakpoint| breakpoint.at <= now))
}
