//! Runs some seeds of a campaign twice, to check that runs are deterministic.

use crate::case::Case;
use crate::network::derive;
use crate::run::{Finding, Report, RunRecord, Script, Verdict};
use crate::snapshots::Worker;
use crate::world::{Trace, TraceDetail};
use splitbrain_core::{Seed, Time};
use std::ops::Range;

/// On average, one in `RERUN_ONE_IN` seeds is run twice. The two runs must be identical, because a
/// run is a pure function of its scenario and seed.
const RERUN_ONE_IN: u64 = 20;

/// Returns whether a seed of the campaign with these seeds runs twice. The first seed does, so that a
/// short campaign checks determinism, too. A single seed runs once: it is used to study a failure.
pub(super) fn runs_twice(seed: Seed, seeds: &Range<u64>) -> bool {
    (seed.0 == seeds.start && seeds.end - seeds.start > 1)
        || derive(seed.0, 1).is_multiple_of(RERUN_ONE_IN)
}

const SNAPSHOT_DIFFERS: &str = "a run from a snapshot has differed from the same run without one, which \
    is a bug of Splitbrain: SPLITBRAIN_SNAPSHOT_MIB=0 turns snapshots off";

/// Runs one of these seeds. The second run never uses a snapshot, so it checks these, too.
pub(super) fn run(
    case: &dyn Case,
    seed: Seed,
    is_measured: bool,
    seeds: &Range<u64>,
    worker: Option<&mut Worker<'_>>,
) -> RunRecord {
    let of_worker =
        worker.and_then(|worker| worker.try_run(case, seed, &Script::DRAWN, is_measured));
    let is_from_snapshot = of_worker.is_some();
    let mut record = of_worker.unwrap_or_else(|| case.record(seed, is_measured));
    if !runs_twice(seed, seeds) {
        return record;
    }
    let second = case.run(seed, &Script::DRAWN, None);
    if is_from_snapshot && !is_same(&record.report, &second) {
        record = case.record(seed, is_measured);
        if is_same(&record.report, &second) {
            record.coverage.warn([SNAPSHOT_DIFFERS.to_owned()]);
        }
    }
    record.coverage.repeated = 1;
    if !is_same(&record.report, &second) {
        record.report.verdict = Verdict::Invalid(Finding {
            property: "determinism".to_owned(),
            what: first_difference(case, seed),
            at: Time::ZERO,
        });
        // The same faults and operations do not reproduce this failure, so do not report them.
        record.report.operations = None;
        record.coverage.valid_without_faults = 0;
    }
    record
}

fn is_same(first: &Report, second: &Report) -> bool {
    second.digest == first.digest
        && second.verdict == first.verdict
        && second.stats == first.stats
        && second.probes == first.probes
        && second.injected() == first.injected()
}

/// Describes the first system call or event in which two runs of the same seed differ.
fn first_difference(case: &dyn Case, seed: Seed) -> String {
    let trace = || {
        let report = case.run(seed, &Script::DRAWN, Some(TraceDetail::Everything));
        report.trace.unwrap_or_else(|| Trace::new(TraceDetail::Everything))
    };
    let (first, second) = (trace(), trace());
    let names = case.node_names();
    let calls = [first.system_calls(), second.system_calls()];
    let difference = first
        .first_different_write(&second)
        .or_else(|| differing("system call", calls, |call| call.describe(names)))
        .or_else(|| differing("event", [&first.events, &second.events], |it| it.describe(names)));
    match difference {
        Some(place) => {
            format!("two runs of this seed differ at {place}; likely cause: {}", case.likely_leak())
        }
        None => "two runs of this seed had different digests, but the events of two more runs were the same".to_owned(),
    }
}

/// Describes the first position at which two lists differ.
fn differing<T: PartialEq>(
    noun: &str,
    [first, second]: [&[T]; 2],
    describe: impl Fn(&T) -> String,
) -> Option<String> {
    let mut indexes = 0..first.len().max(second.len());
    let index = indexes.find(|&index| first.get(index) != second.get(index))?;
    let describe = |list: &[T]| list.get(index).map_or("nothing".to_owned(), &describe);
    Some(format!("{noun} {index}: `{}` and `{}`", describe(first), describe(second)))
}
