//! Runs many seeds of one scenario on several threads. The result does not depend on the number of
//! threads.

mod classify;
mod gaps;
mod hunt;
mod repetition;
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

use crate::case::{Case, LoadedCase};
use crate::parallel;
use crate::run::{Report, RunRecord, Verdict};
use crate::snapshots::{Keep, Snapshots, Worker};
use classify::Classified;
use serde::{Deserialize, Serialize};
use splitbrain_core::Seed;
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
        let block = case.as_loaded().map_or(1, LoadedCase::seeds_per_start);
        let snapshots = Snapshots::new(Keep::Starts);
        while !self.is_over(&summary) {
            let per_job = summary.seeds / jobs / 4;
            let per_job = per_job.clamp(*ROUND_PER_JOB.start(), *ROUND_PER_JOB.end());
            let next = summary.next_seed();
            let end = (next - next % block).saturating_add(jobs * per_job.next_multiple_of(block));
            let shares = shares(next..self.seeds.end.min(end), block, jobs);
            // With `stop_at_first`, seeds after the first violation do not count. All seeds before
            // it run, even if another thread finds a later violation first.
            let first_violation = AtomicU64::new(u64::MAX);
            let run_seed = |seed, worker: Option<&mut Worker<'_>>| {
                if is_stopped() || first_violation.load(Relaxed) < seed {
                    return None;
                }
                let record = repetition::run(case, Seed(seed), is_measured, &all_seeds, worker);
                on_report(&record.report);
                if self.stop_at_first && matches!(record.report.verdict, Verdict::Invalid(_)) {
                    first_violation.fetch_min(seed, Relaxed);
                }
                Some(record)
            };
            let run_share = |nth: usize| {
                let seeds = shares[nth].clone();
                let mut worker = (seeds.end - seeds.start > 1).then(|| snapshots.worker());
                seeds.map(|seed| run_seed(seed, worker.as_mut())).collect::<Vec<_>>()
            };
            let reports =
                parallel::with_threads(self.jobs, || parallel::map(shares.len(), &run_share));
            for record in reports.into_iter().flatten() {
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

/// Divides the seeds of a round among the threads. A thread gets a whole block of seeds that share a
/// start, unless other threads would then have no work.
fn shares(round: Range<u64>, block: u64, jobs: u64) -> Vec<Range<u64>> {
    let seeds_max = (round.end - round.start).div_ceil(jobs);
    let (mut all, mut next) = (Vec::new(), round.start);
    while next < round.end {
        let end = round.end.min(next.saturating_add(seeds_max.min(block - next % block)));
        all.push(std::mem::replace(&mut next, end)..end);
    }
    all
}
