//! For a failing run, finds the most similar run that does not fail.

use super::{Limits, Removal, RemovedCause, Repeater, network, operations_of, scripted, search};
use crate::case::{Case, Change, RunInput};
use crate::fault::{AnyFault, Timed};
use crate::parallel;
use crate::run::{Finding, Report, Script, Verdict};
use crate::scenario::NetworkSpec;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

/// The number of runs that are tried in parallel. It is constant, because the result must not
/// depend on the number of threads.
const BATCH: usize = 8;

/// A run that differs from a failing run in one respect, and does not violate the same property.
#[derive(Clone, Debug)]
pub struct NearestPassingRun {
    /// The run.
    pub run: RunInput,
    /// The difference to the failing run.
    pub change: RemovedCause,
}

/// Like [`NearestPassingRun`]. The difference can also be a fault of services.
#[derive(Clone, Debug)]
pub struct SimilarRun {
    /// The run.
    pub run: RunInput,
    pub(crate) change: Removal,
}

impl SimilarRun {
    /// Describes the difference to the failing run: ``without `stop db` at 2s``.
    pub fn describe(&self) -> String {
        self.change.describe(self.run.case.node_names())
    }
}

/// Like [`similar_run`], with the difference as data.
pub fn nearest_passing_run(
    case: &dyn Case,
    report: &Report,
    limits: Limits<'_>,
) -> Option<NearestPassingRun> {
    let SimilarRun { run, change } = similar_run(case, report, limits)?;
    Some(NearestPassingRun { run, change: change.released() })
}

/// Returns a run that does not fail, and is as similar as possible to this failing run: without one
/// of its faults, without several of them, without some of its operations, or with a more reliable
/// network. Later faults are removed first, because the two runs are then the same for longer.
///
/// If all similar runs violate some property, returns one that does not violate the same property
/// as this run.
///
/// Returns `None` if the run did not fail, if its operations are unknown, or if the search finds no
/// run within its limits. The result does not depend on the number of threads.
pub fn similar_run(case: &dyn Case, report: &Report, limits: Limits<'_>) -> Option<SimilarRun> {
    similar_run_by(&Repeater::new(limits.stop), case, report, limits.steps)
}

/// Like [`similar_run`], as a part of a larger search.
pub(crate) fn similar_run_by(
    repeater: &Repeater<'_>,
    case: &dyn Case,
    report: &Report,
    budget_steps: u64,
) -> Option<SimilarRun> {
    let Verdict::Invalid(Finding { property, .. }) = &report.verdict else {
        return None;
    };
    let (failing, faults) = (input_of(case, report)?, report.injected());
    let mut search =
        PassingSearch { property, allows_others: false, repeater, budget_steps, steps: 0 };
    search.nearest(&failing, &faults).or_else(|| {
        search.allows_others = true;
        search.nearest(&failing, &faults)
    })
}

/// A part of a run that can be removed. An operation has its position in the script, and a fault
/// has that in [`Report::injected`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Decision {
    Fault(usize),
    Operation(usize),
    UnreliableNetwork,
}

/// Returns a network whose default links neither lose nor duplicate messages, and have no rare long
/// delays.
pub(crate) fn reliable_network(network: &NetworkSpec) -> NetworkSpec {
    network.with_profile(network.profile().plain())
}

/// Returns this run without one of its parts. `None` if the operations of the run are
/// unknown.
pub(crate) fn without_decision(
    case: &dyn Case,
    report: &Report,
    decision: Decision,
) -> Option<SimilarRun> {
    let mut run = input_of(case, report)?;
    let change = match decision {
        Decision::Fault(index) => {
            let mut faults = report.injected();
            let removed = faults.remove(index);
            run = run.with_faults(faults);
            Removal::Faults(vec![removed])
        }
        Decision::Operation(index) => {
            Removal::Operations(vec![run.script.operations.as_mut()?.remove(index)])
        }
        Decision::UnreliableNetwork => {
            let network = reliable_network(run.case.network());
            run.case = Arc::from(run.case.changed(&Change::Network(network.clone()))?);
            Removal::Network(network)
        }
    };
    Some(SimilarRun { run, change })
}

/// Returns the input that repeats this run. `None` if its operations are unknown.
fn input_of(case: &dyn Case, report: &Report) -> Option<RunInput> {
    let script = report.script();
    script.operations.as_ref()?;
    let case = scripted(&*case.repeating(report)?)?;
    Some(RunInput { case, seed: report.seed, script })
}

fn without<T: Clone>(items: &[T], removed: &[usize]) -> Vec<T> {
    let mut is_kept = vec![true; items.len()];
    for &index in removed {
        is_kept[index] = false;
    }
    let kept = items.iter().zip(is_kept).filter(|(_, is_kept)| *is_kept);
    kept.map(|(item, _)| item.clone()).collect()
}

fn only<T: Clone>(items: &[T], indexes: &[usize]) -> Vec<T> {
    indexes.iter().map(|&index| items[index].clone()).collect()
}

/// Looks for runs that do not violate the property, and counts the cost.
struct PassingSearch<'a> {
    property: &'a str,
    /// Whether the runs may violate other properties.
    allows_others: bool,
    repeater: &'a Repeater<'a>,
    budget_steps: u64,
    steps: u64,
}

impl PassingSearch<'_> {
    fn nearest(&mut self, failing: &RunInput, faults: &[Timed<AnyFault>]) -> Option<SimilarRun> {
        let without_faults = |removed: &[usize]| failing.with_faults(without(faults, removed));
        if let Some(removed) = self.removal(faults.len(), &without_faults) {
            let change = Removal::Faults(only(faults, &removed));
            return Some(SimilarRun { run: without_faults(&removed), change });
        }

        let operations = operations_of(&failing.script);
        let without_operations = |removed: &[usize]| {
            let faults = failing.script.faults.clone();
            let script = Script { faults, operations: Some(without(operations, removed)) };
            RunInput { script, ..failing.clone() }
        };
        if let Some(removed) = self.removal(operations.len(), &without_operations) {
            let change = Removal::Operations(only(operations, &removed));
            return Some(SimilarRun { run: without_operations(&removed), change });
        }

        let networks = network::simpler_networks(failing.case.network());
        let with_network = |index: usize| {
            let case = failing.case.changed(&Change::Network(networks[index].clone()))?;
            Some(RunInput { case: Arc::from(case), ..failing.clone() })
        };
        let index = self.first(networks.len(), &with_network)?;
        let change = Removal::Network(networks[index].clone());
        Some(SimilarRun { run: with_network(index)?, change })
    }

    fn passes(&self, verdict: &Verdict) -> bool {
        match verdict {
            Verdict::Valid => true,
            Verdict::Invalid(finding) => self.allows_others && finding.property != self.property,
            Verdict::Unknown(_) => false,
        }
    }

    /// Returns the positions of a few items without which the run passes, in ascending order.
    /// Tries single items first, then larger and larger groups. `run_without` returns the run
    /// without these items.
    fn removal(
        &mut self,
        items: usize,
        run_without: &(dyn Fn(&[usize]) -> RunInput + Sync),
    ) -> Option<Vec<usize>> {
        let latest_first: Vec<usize> = (0..items).rev().collect();
        let mut size = 1;
        loop {
            let groups: Vec<&[usize]> = latest_first.chunks(size).collect();
            if let Some(index) = self.first(groups.len(), &|index| Some(run_without(groups[index])))
            {
                let mut removed = groups[index].to_vec();
                self.put_back(&mut removed, run_without);
                removed.sort_unstable();
                return Some(removed);
            }
            if size >= items {
                return None;
            }
            size *= 2;
        }
    }

    /// Puts back each item that the run can have without failing.
    fn put_back(
        &mut self,
        removed: &mut Vec<usize>,
        run_without: &(dyn Fn(&[usize]) -> RunInput + Sync),
    ) {
        let mut index = 0;
        while removed.len() > 1 && index < removed.len() {
            let mut fewer = removed.clone();
            fewer.remove(index);
            if self.first(1, &|_| Some(run_without(&fewer))).is_some() {
                *removed = fewer;
            } else {
                index += 1;
            }
        }
    }

    /// Returns the number of the first run that passes. `run` returns the run with this number, if
    /// there is one.
    fn first(
        &mut self,
        count: usize,
        run: &(dyn Fn(usize) -> Option<RunInput> + Sync),
    ) -> Option<usize> {
        for start in (0..count).step_by(BATCH) {
            if self.steps >= self.budget_steps || self.repeater.is_stopped() {
                return None;
            }
            let first = AtomicUsize::new(usize::MAX);
            let try_one = |index: usize| {
                if first.load(Relaxed) < index {
                    return (0, false);
                }
                let Some(run) = run(start + index) else {
                    return (0, false);
                };
                let Some(report) = self.repeater.run_unless_stopped(&run) else {
                    return (0, false);
                };
                let passes = self.passes(&report.verdict);
                if passes {
                    first.fetch_min(index, Relaxed);
                }
                (search::steps(&*run.case, &report), passes)
            };
            let results = parallel::map(BATCH.min(count - start), &try_one);
            for (index, (steps, passes)) in results.into_iter().enumerate() {
                self.steps += steps;
                if passes {
                    return Some(start + index);
                }
            }
        }
        None
    }
}
