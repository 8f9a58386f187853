//! Stops a run at a chosen time, so that a debugger can look at the programs.

use crate::machine::{Machine, Snapshot, StoppedProcess};
use splitbrain::system::HostEvent;
use splitbrain::{NodeId, Time};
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
    /// The breakpoint, and whether the debugger gets a copy of the processes.
    static BREAKPOINT: RefCell<Option<(Breakpoint, bool)>> = const { RefCell::new(None) };
}

/// Calls `run`, which runs a scenario of programs on this thread. That run ends at the breakpoint:
/// a debugger can change a process, so the run could not continue as recorded. Returns whether the
/// run has reached the breakpoint.
pub fn with_breakpoint(breakpoint: Breakpoint, run: impl FnOnce()) -> bool {
    with(breakpoint, false, run)
}

/// Like [`with_breakpoint`], but the debugger gets a copy of the processes, and the run continues. It
/// still ends if the processes cannot be copied.
pub fn with_breakpoint_in_copy(breakpoint: Breakpoint, run: impl FnOnce()) -> bool {
    with(breakpoint, true, run)
}

fn with(breakpoint: Breakpoint, is_in_copy: bool, run: impl FnOnce()) -> bool {
    BREAKPOINT.set(Some((breakpoint, is_in_copy)));
    run();
    BREAKPOINT.take().is_none()
}

pub(super) fn time() -> Option<Time> {
    BREAKPOINT.with_borrow(|slot| slot.as_ref().map(|(breakpoint, _)| breakpoint.at))
}

/// `now` is the time that users see. Returns an event if the run must end.
pub(super) fn stop_if_reached(machine: &mut Machine, hosts: usize, now: Time) -> Option<HostEvent> {
    let (breakpoint, is_in_copy) =
        BREAKPOINT.with_borrow_mut(|slot| slot.take_if(|(it, _)| it.at <= now))?;
    let release = |machine: &mut Machine| {
        let hosts = (0..hosts).map(NodeId::from_index);
        let stopped: Vec<_> = hosts.flat_map(|host| machine.release_to_debugger(host)).collect();
        (breakpoint.on_stop)(&stopped);
    };
    let copy = is_in_copy.then(|| Snapshot::take(machine, u64::MAX)?.restore());
    let Some(Ok(mut copy)) = copy else {
        release(machine);
        return Some(HostEvent::GaveUp("the run has stopped at its breakpoint".to_owned()));
    };
    release(&mut copy);
    drop(copy);
    machine.speed_up_traps();
    None
}
