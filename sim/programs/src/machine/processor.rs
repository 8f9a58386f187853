//! Keeps a machine and its programs on one processor. Only one of them runs at a time, and a switch
//! between them costs several times as much if it has to wake another processor.

use super::trace::sys;
use std::sync::{Mutex, PoisonError};

/// The processor of each machine of this process.
static CLAIMED: Mutex<Vec<usize>> = Mutex::new(Vec::new());

/// Restricts the current thread to one processor until it is dropped.
#[derive(Debug)]
pub(super) struct Processor {
    claimed: usize,
    allowed_before: Vec<usize>,
}

impl Processor {
    /// Takes the processor with the fewest machines. Among equals, it keeps the current one, which
    /// the system has chosen with regard to other processes.
    pub(super) fn claim() -> Processor {
        let (current, allowed) = sys::processors();
        let mut all = CLAIMED.lock().unwrap_or_else(PoisonError::into_inner);
        let load = |cpu: &usize| (all.iter().filter(|used| *used == cpu).count(), *cpu != current);
        let claimed = allowed.iter().copied().min_by_key(load).unwrap_or(current);
        all.push(claimed);
        sys::use_processors(0, &[claimed]);
        Processor { claimed, allowed_before: allowed }
    }

    /// Moves a real thread to this processor.
    pub(super) fn take_in(&self, thread: i32) {
        sys::use_processors(thread, &[self.claimed]);
    }
}

impl Drop for Processor {
    fn drop(&mut self) {
        let mut all = CLAIMED.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(position) = all.iter().position(|&cpu| cpu == self.claimed) {
            all.swap_remove(position);
        }
        sys::use_processors(0, &self.allowed_before);
    }
}
