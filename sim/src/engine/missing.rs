//! The error of an engine that neither supports nor refuses a feature.

use std::cell::Cell;
use std::fmt;
use std::panic::{self, AssertUnwindSafe};

thread_local! {
    /// Whether this thread is within [`MissingMethod::catch`].
    static IS_CAUGHT: Cell<bool> = const { Cell::new(false) };
}

/// A method of [`Engine`](super::Engine) whose default does not work for this engine.
#[derive(Clone, Copy, Debug)]
pub(crate) struct MissingMethod {
    pub(super) engine: &'static str,
    pub(super) method: &'static str,
}

impl fmt::Display for MissingMethod {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let MissingMethod { engine, method } = self;
        // A ledger has no records.
        let ledger = if *method == "corrupt" { "" } else { " a ledger in `with_ledger`," };
        write!(
            f,
            "the engine {engine} lacks `Engine::{method}`: expected this method,{ledger} or an \
             error from `refuse`"
        )
    }
}

impl MissingMethod {
    /// Leaves the method. The released methods return no errors, so this unwinds the stack.
    ///
    /// # Panics
    /// Panics if other code than the harness has called the method.
    pub(super) fn raise(self) -> ! {
        assert!(IS_CAUGHT.get(), "{self}");
        panic::resume_unwind(Box::new(self))
    }

    /// Runs `work` until it needs a missing method. Panics pass through.
    pub(crate) fn catch<T>(work: impl FnOnce() -> T) -> Result<T, MissingMethod> {
        let outer = IS_CAUGHT.replace(true);
        let result = panic::catch_unwind(AssertUnwindSafe(work));
        IS_CAUGHT.set(outer);
        result.map_err(|payload| match payload.downcast() {
            Ok(missing) => *missing,
            Err(other) => panic::resume_unwind(other),
        })
    }
}
