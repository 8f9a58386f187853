//! The faults and operations of a scripted run. A [`Script`] cannot hold the faults of services, so
//! they are in its [`Case`]. This module treats both kinds as one list.

use super::{Case, Report, RunInput};
use crate::fault::{self, AnyFault, ServiceFault, Timed};
use crate::report::counted;
use crate::run::Script;
use crate::scenario::system::System;
use serde_json::Value;
use splitbrain_core::Seed;
use std::sync::Arc;

/// Returns the system of a scenario that has `[services]`.
pub(crate) fn system_of(case: &dyn Case) -> Option<&System> {
    case.as_loaded()?.system().filter(|system| !system.is_short_form)
}

/// Returns the faults that a scripted run of this scenario has besides those of its script.
pub(crate) fn service_faults(case: &dyn Case) -> &[Timed<ServiceFault>] {
    case.as_loaded().map_or(&[], |loaded| loaded.service_faults())
}

/// Replaces the [`service_faults`].
pub(crate) fn with_service_faults(
    case: &Arc<dyn Case>,
    seed: Seed,
    faults: Vec<Timed<ServiceFault>>,
) -> Arc<dyn Case> {
    match case.as_loaded().filter(|loaded| loaded.service_faults() != faults) {
        Some(loaded) => loaded.with_service_faults(seed, faults).into(),
        None => Arc::clone(case),
    }
}

/// Returns the stalls among the [`service_faults`].
pub(crate) fn stalls(case: &dyn Case) -> Vec<Timed<ServiceFault>> {
    service_faults(case).iter().filter(|it| it.fault.stall().is_some()).cloned().collect()
}

/// Replaces the [`stalls`], and keeps the other faults of services.
pub(crate) fn with_stalls(
    case: &Arc<dyn Case>,
    seed: Seed,
    stalls: Vec<Timed<ServiceFault>>,
) -> Arc<dyn Case> {
    let others = service_faults(&**case).iter().filter(|it| it.fault.stall().is_none());
    let mut faults: Vec<_> = others.cloned().chain(stalls).collect();
    faults.sort_by_key(|fault| fault.at);
    with_service_faults(case, seed, faults)
}

impl RunInput {
    /// Returns the same run with other faults.
    pub(crate) fn with_faults(&self, faults: Vec<Timed<AnyFault>>) -> RunInput {
        let (of_nodes, of_services) = fault::split(faults);
        let script = Script { faults: Some(of_nodes), operations: self.script.operations.clone() };
        let case = with_service_faults(&self.case, self.seed, of_services);
        RunInput { case, seed: self.seed, script }
    }
}

/// The number of faults and operations that a replay repeats, and that shrinking can remove. What
/// the drivers of a system do by themselves does not count.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct RunSize {
    /// The faults, including those of services, but without stalls.
    pub faults: usize,
    /// The stalls of threads.
    pub stalls: usize,
    /// The operations. `None` if Splitbrain generates none for this scenario.
    pub operations: Option<usize>,
}

impl RunSize {
    /// The size of the run of a script.
    pub fn of(case: &dyn Case, script: &Script<Value>) -> RunSize {
        let (faults, operations) = script.counts();
        let operations = case.generates_operations().then_some(operations);
        RunSize { faults, stalls: 0, operations }.with(service_faults(case))
    }

    fn with(self, of_services: &[Timed<ServiceFault>]) -> RunSize {
        let stalls = of_services.iter().filter(|it| it.fault.stall().is_some()).count();
        RunSize { faults: self.faults + of_services.len() - stalls, stalls, ..self }
    }

    /// The size of a finished run.
    pub(crate) fn of_report(case: &dyn Case, report: &Report) -> RunSize {
        let size = RunSize { faults: report.faults.len(), ..RunSize::of(case, &report.script()) };
        size.with(report.service_faults())
    }

    /// The number of faults, stalls and operations together.
    pub fn decisions(self) -> usize {
        self.faults + self.stalls + self.operations.unwrap_or(0)
    }

    /// Whether the run has at most this many decisions, and little else happens in it. Drivers may do
    /// much between a few faults, so a run of drivers counts only after shrinking.
    pub(crate) fn is_small(self, case: &dyn Case, decisions_max: usize) -> bool {
        self.decisions() <= decisions_max
            && (self.operations.is_some() || case.nemesis().is_empty())
    }

    /// For example `2 faults, 1 operation`, if `separator` is a comma and a space.
    pub fn describe(self, separator: &str) -> String {
        let faults = match (counted(self.faults, "fault"), counted(self.stalls, "stall")) {
            (faults, _) if self.stalls == 0 => faults,
            (_, stalls) if self.faults == 0 => stalls,
            (faults, stalls) if self.operations.is_some() => format!("{faults}, {stalls}"),
            (faults, stalls) => format!("{faults}{separator}{stalls}"),
        };
        match self.operations {
            Some(count) => format!("{faults}{separator}{}", counted(count, "operation")),
            None => faults,
        }
    }
}
