//! Lets a caller follow the runs of real programs, which take seconds or minutes.

use crate::span::Span;
use crate::world::TraceEvent;
use splitbrain_core::{Seed, Time};
use std::sync::Arc;

/// Gets the seed of each run that begins, on the thread of this run. The result receives the updates
/// of the run, and is dropped at its end.
pub type Watcher = Arc<dyn Fn(Seed) -> OnUpdate + Send + Sync>;

/// Receives the updates of one run. It cannot influence the run.
pub type OnUpdate = Box<dyn FnMut(RunUpdate<'_>)>;

/// What a run has just done.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub enum RunUpdate<'a> {
    /// The services have had this much time to become ready.
    Starting(Time),
    /// All services are ready. The times of later updates count from here.
    Ready,
    /// The run has reached this time. Its safety phase has this duration.
    Running(Time, Span),
    /// An event has happened. Messages, syncs and probes appear only if the run has a full trace.
    Event(&'a TraceEvent),
}

/// Gets the system of a run at one time. The run ends there.
#[cfg(feature = "checkers")]
pub(crate) struct Visitor<'a> {
    pub(crate) at: Time,
    pub(crate) on_arrival: &'a mut dyn FnMut(&mut crate::system::Visit<'_, '_>),
}
