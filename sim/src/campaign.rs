//! Runs many seeds of one scenario on several threads. The result does not depend on the number of
//! threads.

mod classify;
mod gaps;
mod hunt;
mod saved;
mod shard;
mod summary;

pub use crate::nemesis::{AimedFault, FaultPlan, Strike};
pub use crate::run::metrics::{Histogram, MetricsSlot, OperationMetrics};
pub use crate::run::{Coverage, SourceCoverage};
pub use hunt::HuntSummary;
pub use saved::{ResumeError, SavedCampaign};
pub use shard::{MergedCampaign, SavedShard, SeedLog, Shard, ShardSource, merge_shards};
#[expect(deprecated, reason = "the old name must stay available")]
pub use summary::Met;
pub use summary::{DistinctFailure, ExpectationResult, Summary};

use crate::case::Case;
use crate::network::derive;
use crate::parallel;
use crate::run::{Finding, Report, RunRecord, Script, Verdict};
use crate::world::{Trace, TraceDetail};
use classify::Classified;
use serde::{Deserialize, Serialize};
use splitbrain_core::{Seed, Time};
use std::cell::RefCell;
use std::num::NonZeroU64;
use std::ops::{ControlFlow, Range, RangeInclusive};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};

/// Number of seeds per thread in one round. After each round, the reports are added to the summary
/// in the order of their seeds, and the campaign can be saved. Rounds grow with the campaign, so
/// that slow runs are saved soon, and threads seldom wait for each other in a long campaign.
const ROUND_PER_JOB: RangeInclusive<u64> = 4..=32;

/// The probes that a scenario requires are only checked in campaigns of at least this many seeds.
/// Fewer seeds may miss a probe by chance. `cargo test-all` runs at least this many seeds of each
/// scenario that requires probes.
pub const PROBES_WITHIN_SEEDS: u64 = 20;

/// On average, one in `RERUN_ONE_IN` seeds is run twice. The two runs must be identical, because a
/// run is a pure function of its scenario and seed.
const RERUN_ONE_IN: u64 = 20;

/// Returns whether a seed of the campaign with these seeds runs twice. The first seed does, so that a
/// short campaign checks determinism, too. A single seed runs once: it is used to study a failure.
fn runs_twice(seed: Seed, seeds: &Range<u64>) -> bool {
    (seed.0 == seeds.start && seeds.end - seeds.start > 1)
        || derive(seed.0, 1).is_multiple_of(RERUN_ONE_IN)
}

/// A campaign: the seeds to run, and when to stop. By default it has no seeds, uses one thread and
/// does not classify failures.
///
/// Failures are classified to tell different bugs apart: each failing run is shrunk. Failures with
/// the same property and a similar [shape](crate::shrink::FailureShape) of the shrunk run count as
/// one distinct failure.
#[derive(Clone, Debug)]
pub struct Campaign {
    /// The seeds to run.
    pub seeds: Range<u64>,
    /// Number of threads. It affects the speed of the campaign, not its result.
    pub jobs: usize,
    /// Stop at the first violation.
    pub stop_at_first: bool,
    /// Stop after this many distinct failures. If this is set, every failure is classified.
    pub distinct: Option<NonZeroU64>,
    /// Number of failures of each property to classify by their shape. Each
    /// classification shrinks a failing run and takes at most
    /// [`SHAPE_BUDGET_STEPS`](crate::shrink::SHAPE_BUDGET_STEPS) steps, and fewer for short runs.
    pub tell_apart: u64,
}

impl Default for Campaign {
    fn default() -> Campaign {
        Campaign { seeds: 0..0, jobs: 1, stop_at_first: false, distinct: None, tell_apart: 0 }
    }
}

/// Callbacks of a running campaign, and a flag that stops it.
#[derive(Clone, Copy)]
pub struct Hooks<'a> {
    /// Set this flag to stop the campaign. No further run starts, and those in progress finish.
    pub stop: &'a AtomicBool,
    /// Called with every report as soon as its run ends, in no particular order.
    pub on_report: &'a (dyn Fn(&Report) + Sync),
    /// Called with the summary so far after every round of seeds that `stop` did not interrupt.
    /// Return `Break` to end the campaign.
    pub on_round: &'a dyn Fn(&Summary) -> ControlFlow<()>,
}

impl Hooks<'_> {
    /// No callbacks, and a stop flag that is never set.
    pub fn none() -> Hooks<'static> {
        static NEVER: AtomicBool = AtomicBool::new(false);
        Hooks { stop: &NEVER, on_report: &|_| {}, on_round: &|_| ControlFlow::Continue(()) }
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `Hooks::none`")]
    pub fn nobody() -> Hooks<'static> {
        Hooks::none()
    }
}

/// Receives the report of a seed, and the latency and success of its operations.
pub type OnMeasuredSeed<'a> = &'a mut dyn FnMut(&Report, &OperationMetrics);

/// What a campaign records besides its [`Summary`]. By default, it records nothing.
#[derive(Default)]
#[non_exhaustive]
pub struct Recording<'a> {
    /// Gets the coverage of each seed that the summary counts.
    pub coverage: Option<&'a RefCell<Coverage>>,
    /// Called for each seed that the summary counts, in the order of the seeds.
    pub on_seed: Option<OnMeasuredSeed<'a>>,
    /// The shard whose [seeds](Shard::seeds) are those of the campaign. Its log stores the results
    /// that a summary does not contain.
    pub shard: Option<&'a SavedShard>,
}

impl std::fmt::Debug for Recording<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Recording").field("coverage", &self.coverage).finish_non_exhaustive()
    }
}

#[doc(hidden)]
#[deprecated(note = "renamed to `Hooks`")]
pub type Watch<'a> = Hooks<'a>;

impl std::fmt::Debug for Hooks<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Hooks").field("stop", self.stop).finish_non_exhaustive()
    }
}

/// How often the runs of a campaign reached a [probe](splitbrain_core::probe!), a rare situation
/// that at least one run should reach.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Probe {
    /// The text of the probe.
    pub name: String,
    /// Number of seeds that reached it.
    pub seeds: u64,
    /// Number of times that it was reached, over all seeds.
    pub times: u64,
}

impl Probe {
    fn unreached(name: &str) -> Probe {
        Probe { name: name.to_owned(), seeds: 0, times: 0 }
    }
}

impl Campaign {
    /// Runs the seeds, and returns what they found.
    pub fn run(&self, case: &dyn Case, hooks: Hooks<'_>) -> Summary {
        self.resume(case, Summary::empty(Seed(self.seeds.start)), hooks)
    }

    /// Continues a campaign that was stopped early. `so_far` is the summary at that point. The
    /// result is the same as that of an uninterrupted campaign.
    pub fn resume(&self, case: &dyn Case, so_far: Summary, hooks: Hooks<'_>) -> Summary {
        self.resume_recording(case, so_far, hooks, Recording::default())
    }

    /// Like [`resume`](Campaign::resume), and also measures the operations of the clients. Calls
    /// `on_seed` for each seed that the summary counts, in the order of the seeds.
    pub fn resume_measured(
        &self,
        case: &dyn Case,
        so_far: Summary,
        hooks: Hooks<'_>,
        on_seed: OnMeasuredSeed<'_>,
    ) -> Summary {
        let recording = Recording { on_seed: Some(on_seed), ..Recording::default() };
        self.resume_recording(case, so_far, hooks, recording)
    }

    /// Like [`resume`](Campaign::resume), for one [`Shard`], whose [seeds](Shard::seeds) must be
    /// those of this campaign. The log of the shard stores the results that a summary does not
    /// contain.
    pub fn resume_shard(
        &self,
        case: &dyn Case,
        so_far: Summary,
        hooks: Hooks<'_>,
        on_seed: Option<OnMeasuredSeed<'_>>,
        shard: &SavedShard,
    ) -> Summary {
        let on_seed = on_seed.map(|on_seed| on_seed as OnMeasuredSeed<'_>);
        let recording = Recording { on_seed, shard: Some(shard), coverage: None };
        self.resume_recording(case, so_far, hooks, recording)
    }

    /// Like [`resume`](Campaign::resume), and records more than the summary.
    pub fn resume_recording(
        &self,
        case: &dyn Case,
        so_far: Summary,
        hooks: Hooks<'_>,
        Recording { coverage, mut on_seed, shard }: Recording<'_>,
    ) -> Summary {
        // All shards together repeat the same seeds as a single machine.
        let all_seeds = shard.map_or(self.seeds.clone(), SavedShard::all_seeds);
        let is_measured = on_seed.is_some();
        let mut summary = so_far;
        if summary.seeds == 0 {
            summary.probes = case.probes().into_iter().map(Probe::unreached).collect();
        }
        let Hooks { stop, on_report, .. } = hooks;
        let is_stopped = || stop.load(Relaxed);
        if !self.classify(case, &mut summary, &is_stopped) {
            return summary;
        }
        let jobs = self.jobs.max(1) as u64;
        while !self.is_over(&summary) {
            let per_job = summary.seeds / jobs / 4;
            let per_round = jobs * per_job.clamp(*ROUND_PER_JOB.start(), *ROUND_PER_JOB.end());
            let next = summary.next_seed();
            let round = next..self.seeds.end.min(next.saturating_add(per_round));
            // With `stop_at_first`, seeds after the first violation do not count. All seeds before
            // it run, even if another thread finds a later violation first.
            let first_violation = AtomicU64::new(u64::MAX);
            let run_seed = |seed| {
                if is_stopped() || first_violation.load(Relaxed) < seed {
                    return None;
                }
                let record = run_one(case, Seed(seed), is_measured, &all_seeds);
                on_report(&record.report);
                if self.stop_at_first && matches!(record.report.verdict, Verdict::Invalid(_)) {
                    first_violation.fetch_min(seed, Relaxed);
                }
                Some(record)
            };
            let seeds = (round.end - round.start) as usize;
            let reports = parallel::with_threads(self.jobs, || {
                parallel::map(seeds, &|nth| run_seed(round.start + nth as u64))
            });
            for record in reports {
                let Some(RunRecord { report, metrics, coverage: covered, .. }) = record else {
                    return summary;
                };
                let must_classify = self.must_classify(&report, &summary);
                let shape = must_classify.then(|| self.shape(case, &report, &is_stopped)).flatten();
                let is_cut_short = must_classify && shape.is_none();
                // If the classification was stopped, the seed runs again when the campaign continues.
                // But a search for distinct failures keeps the failure, and classifies it later.
                if is_cut_short && self.distinct.is_none() {
                    return summary;
                }
                if let Some(on_seed) = &mut on_seed {
                    on_seed(&report, &metrics);
                }
                if let Some(shard) = shard {
                    shard.log.borrow_mut().add(&report, shape.as_ref());
                }
                if let Some(coverage) = coverage {
                    coverage.borrow_mut().add(&covered);
                }
                summary.add(report, shape);
                if is_cut_short {
                    return summary;
                }
                if self.is_over(&summary) {
                    break;
                }
            }
            if (hooks.on_round)(&summary).is_break() {
                break;
            }
        }
        summary
    }

    /// Returns whether the campaign is finished: every seed has run, or it [found
    /// enough](Campaign::found_enough).
    pub fn is_over(&self, summary: &Summary) -> bool {
        summary.next_seed() >= self.seeds.end || self.found_enough(summary)
    }

    /// Returns whether the failures in the summary are enough to stop the campaign.
    pub fn found_enough(&self, summary: &Summary) -> bool {
        let enough = |distinct: NonZeroU64| summary.distinct.len() as u64 >= distinct.get();
        (self.stop_at_first && summary.invalid > 0) || self.distinct.is_some_and(enough)
    }
}

/// Runs one of these seeds. Some seeds run a second time, to check that the run is deterministic.
fn run_one(case: &dyn Case, seed: Seed, is_measured: bool, seeds: &Range<u64>) -> RunRecord {
    let mut record = case.record(seed, is_measured);
    if runs_twice(seed, seeds) {
        record.coverage.repeated = 1;
        let report = &mut record.report;
        let second = case.run(seed, &Script::DRAWN, None);
        let is_same = second.digest == report.digest
            && second.verdict == report.verdict
            && second.stats == report.stats
            && second.probes == report.probes
            && second.injected() == report.injected();
        if !is_same {
            report.verdict = Verdict::Invalid(Finding {
                property: "determinism".to_owned(),
                what: first_difference(case, seed),
                at: Time::ZERO,
            });
            // The same faults and operations do not reproduce this failure, so do not report them.
            report.operations = None;
            record.coverage.valid_without_faults = 0;
        }
    }
    record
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
