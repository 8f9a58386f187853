//! The one place through which a search repeats runs without a trace.

use crate::case::RunInput;
use crate::run::Report;
use crate::snapshots::{Keep, Snapshots};

/// Repeats the runs of one search, and lives as long as this search. Several threads use it.
pub(crate) struct Repeater<'a> {
    stop: &'a (dyn Fn() -> bool + Sync),
    snapshots: Snapshots,
}

impl<'a> Repeater<'a> {
    /// The search must end as soon as `stop` returns true.
    pub(crate) fn new(stop: &'a (dyn Fn() -> bool + Sync)) -> Repeater<'a> {
        Repeater { stop, snapshots: Snapshots::new(Keep::Moments) }
    }

    pub(crate) fn is_stopped(&self) -> bool {
        (self.stop)()
    }

    /// Returns `None` if the search must end.
    pub(crate) fn run_unless_stopped(&self, run: &RunInput) -> Option<Report> {
        (!self.is_stopped()).then(|| self.run(run))
    }

    /// For a run without which the search has no result.
    pub(crate) fn run(&self, run: &RunInput) -> Report {
        let record = self.snapshots.worker().try_run(&*run.case, run.seed, &run.script, false);
        record.map_or_else(|| run.run(None), |record| record.report)
    }
}
