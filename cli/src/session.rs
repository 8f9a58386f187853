//! Runs one campaign for the command line: shows its progress, enforces its time limit, and saves
//! it so that another process can resume it.

use super::progress::Progress;
use super::timer::Timer;
use splitbrain::Seed;
use splitbrain::campaign::{
    Campaign, Coverage, ExpectationResult, Hooks, HuntSummary, OnMeasuredSeed, Recording,
    ResumeError, SavedCampaign, SavedShard, Shard, ShardSource, Summary,
};
use splitbrain::case::{Case, Report};
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::path::Path;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::Duration;

/// Minimum time between two saves of a campaign. Slow saves are made less often, so that saving
/// takes at most a twentieth of the time.
const SAVE_EVERY: Duration = Duration::from_secs(3);

/// Time between two checks of the time limit and Ctrl-C, in addition to those after each seed.
const CHECK_EVERY: Duration = Duration::from_millis(20);

/// The result of a campaign.
#[derive(Debug)]
pub(super) struct Outcome {
    pub(super) summary: Summary,
    pub(super) coverage: Coverage,
    /// Whether the campaign met the expectation of its scenario.
    pub(super) result: ExpectationResult,
    /// Number of seeds that earlier processes ran. `None` unless the campaign is saved to a file.
    pub(super) done_before: Option<u64>,
    /// Wall-clock time of this process.
    pub(super) wall: Duration,
    pub(super) ended: EndReason,
    /// The error of the last save. A campaign continues if it cannot be saved, because its results
    /// still count.
    pub(super) save_error: Option<ResumeError>,
    /// The settings and sources of faults that the first seed drew, if this process ran it.
    pub(super) first_swarm: Option<String>,
    /// Further results of a guided search. Its field `summary` is empty, because the content has
    /// moved to the field `summary` above.
    pub(super) hunt: Option<HuntSummary>,
    /// The file of the campaign, if it has one.
    saved: Option<Saved>,
}

impl Outcome {
    /// Groups the failures, and saves the groups with the campaign. Returns false if `stop` has
    /// ended the grouping.
    pub(super) fn classify(
        &mut self,
        campaign: &Campaign,
        case: &dyn Case,
        stop: &(dyn Fn() -> bool + Sync),
        known: &BTreeMap<Seed, Report>,
    ) -> bool {
        let summary = &mut self.summary;
        let is_finished = match (&self.hunt, &self.saved) {
            (Some(hunt), _) => campaign.classify_hunt(hunt, summary, stop),
            (_, Some(Saved::Shard(shard))) => {
                campaign.classify_known(case, summary, stop, Some(shard), known)
            }
            _ => campaign.classify_known(case, summary, stop, None, known),
        };
        if let Some(saved) = self.saved.as_ref().filter(|_| !summary.distinct.is_empty()) {
            self.save_error = saved.save(summary, &self.coverage).err();
        }
        is_finished
    }
}

/// The reason why a campaign ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum EndReason {
    /// All seeds ran.
    AllSeeds,
    /// The campaign found as many failures as `--stop-at-first` or `--distinct` requires.
    Found,
    /// The campaign reached its time limit.
    Time,
    /// The user interrupted the campaign.
    Interrupted,
}

impl EndReason {
    /// Returns the name of the reason in JSON.
    pub(super) fn name(self) -> &'static str {
        match self {
            EndReason::AllSeeds => "all-seeds",
            EndReason::Found => "found",
            EndReason::Time => "time",
            EndReason::Interrupted => "interrupted",
        }
    }
}

/// Saves the campaign between rounds of seeds.
#[derive(Debug)]
struct RoundHook<'a> {
    saved: Option<&'a Saved>,
    coverage: &'a RefCell<Coverage>,
    /// When the last save ended, measured from the start of the campaign.
    last_save: Duration,
    /// Duration of the last save.
    save_duration: Duration,
    save_error: Option<ResumeError>,
}

/// An open file with the state of a campaign or of a shard.
#[derive(Debug)]
enum Saved {
    Campaign(SavedCampaign),
    Shard(SavedShard),
}

impl Saved {
    fn save(&self, summary: &Summary, coverage: &Coverage) -> Result<(), ResumeError> {
        match self {
            Saved::Campaign(saved) => saved.save_with(summary, coverage),
            Saved::Shard(saved) => saved.save_with(summary, coverage),
        }
    }

    fn coverage(&self) -> Coverage {
        match self {
            Saved::Campaign(saved) => saved.coverage().clone(),
            Saved::Shard(saved) => saved.coverage().clone(),
        }
    }
}

/// The file of a saved campaign.
pub(super) struct SaveFile<'a> {
    pub(super) path: &'a Path,
    /// The part of the campaign to run, and how to load its scenario again.
    pub(super) shard: Option<(Shard, ShardSource)>,
    /// The scenario with the text `summary` that it had in the first release, if this text has
    /// changed since. Files from the first release match only the old text.
    pub(super) released_case: Option<Box<dyn Case>>,
}

impl SaveFile<'_> {
    fn open(&self, campaign: &Campaign, case: &dyn Case) -> Result<(Saved, Summary), ResumeError> {
        if let Some((shard, source)) = &self.shard {
            let opened = SavedShard::open(self.path, campaign, *shard, source.clone(), case);
            return opened.map(|(saved, summary)| (Saved::Shard(saved), summary));
        }
        let opened = SavedCampaign::open(self.path, campaign, case);
        let opened = match (&opened, &self.released_case) {
            (Err(ResumeError::Other { .. }), Some(released)) => {
                SavedCampaign::open(self.path, campaign, &**released).or(opened)
            }
            _ => opened,
        };
        opened.map(|(saved, summary)| (Saved::Campaign(saved), summary))
    }
}

/// Shows the progress of a running campaign, and stops it after its time or after Ctrl-C.
struct Supervisor<'a> {
    /// Classifying failures would delay the verdict. So this campaign classifies them only for
    /// `--distinct`, which needs the groups to know when to stop.
    campaign: Campaign,
    timer: Timer<'a>,
    progress: Progress,
    stop: AtomicBool,
    /// The time limit applies after the first run, so that each command makes some progress.
    has_run: AtomicBool,
    first_swarm: OnceLock<Option<String>>,
}

impl<'a> Supervisor<'a> {
    fn start(
        campaign: &Campaign,
        case: &dyn Case,
        so_far: &Summary,
        interrupt: &'a AtomicBool,
        time: Option<Duration>,
    ) -> Supervisor<'a> {
        let seeds = campaign.seeds.end - campaign.seeds.start;
        Supervisor {
            campaign: Campaign { tell_apart: 0, ..campaign.clone() },
            timer: Timer::start(time, Some(interrupt)),
            progress: Progress::new(case.name(), seeds, so_far, time),
            stop: AtomicBool::new(interrupt.load(Relaxed)),
            has_run: AtomicBool::new(false),
            first_swarm: OnceLock::new(),
        }
    }

    fn check(&self) {
        if self.timer.is_interrupted() || (self.has_run.load(Relaxed) && self.timer.is_late()) {
            self.stop.store(true, Relaxed);
        }
    }

    fn on_report(&self, report: &Report) {
        self.progress.report(report);
        if report.seed.0 == self.campaign.seeds.start {
            self.first_swarm.get_or_init(|| report.swarm.clone());
        }
        self.has_run.store(true, Relaxed);
        self.check();
    }

    /// Calls `run`, which must run the campaign with these hooks.
    fn supervise<R>(
        &self,
        on_round: &dyn Fn(&Summary),
        run: impl FnOnce(&Campaign, Hooks<'_>) -> R,
    ) -> R {
        let hooks = Hooks {
            stop: &self.stop,
            on_report: &|report| self.on_report(report),
            on_round: &|summary| {
                self.progress.round(summary);
                on_round(summary);
                ControlFlow::Continue(())
            },
        };
        let result = thread::scope(|scope| {
            // The campaign calls no hook while it classifies a failure, so a thread checks as well.
            // The thread ends when the sender is dropped. The campaign also works without it.
            let (_running, ended) = mpsc::channel::<()>();
            let _ = thread::Builder::new().spawn_scoped(scope, move || {
                while ended.recv_timeout(CHECK_EVERY) == Err(RecvTimeoutError::Timeout) {
                    self.check();
                }
            });
            run(&self.campaign, hooks)
        });
        self.progress.finish();
        result
    }

    fn outcome(&self, summary: Summary, coverage: Coverage, result: ExpectationResult) -> Outcome {
        let ended = if self.campaign.found_enough(&summary) {
            EndReason::Found
        } else if self.campaign.is_over(&summary) {
            EndReason::AllSeeds
        } else if self.timer.is_interrupted() {
            EndReason::Interrupted
        } else {
            EndReason::Time
        };
        Outcome {
            summary,
            result: coverage.complete(result),
            coverage,
            done_before: None,
            wall: self.timer.elapsed(),
            ended,
            save_error: None,
            first_swarm: self.first_swarm.get().cloned().flatten(),
            hunt: None,
            saved: None,
        }
    }
}

/// The results of a campaign whose shards ran elsewhere.
pub(super) fn merged(summary: Summary, coverage: Coverage, case: &dyn Case) -> Outcome {
    Outcome {
        result: coverage.complete(summary.expectation_result(case)),
        summary,
        coverage,
        done_before: None,
        wall: Duration::ZERO,
        ended: EndReason::AllSeeds,
        save_error: None,
        first_swarm: None,
        hunt: None,
        saved: None,
    }
}

/// Runs a guided search.
pub(super) fn hunt(
    campaign: &Campaign,
    case: &dyn Case,
    stop: &AtomicBool,
    time: Option<Duration>,
) -> Outcome {
    let empty = Summary::empty(Seed(campaign.seeds.start));
    let supervisor = Supervisor::start(campaign, case, &empty, stop, time);
    let mut hunt = supervisor.supervise(&|_| {}, |campaign, hooks| campaign.hunt(case, hooks));
    let result = hunt.expectation_result(case);
    let outcome =
        supervisor.outcome(std::mem::take(&mut hunt.summary), hunt.coverage.clone(), result);
    Outcome { first_swarm: None, hunt: Some(hunt), ..outcome }
}

/// Runs a campaign. If the file `resume` exists, continues the campaign that it holds. `on_seed`
/// receives the report of each seed that this process runs, with the latency and success of its
/// operations.
///
/// # Errors
/// Fails if the file cannot be read or created, or holds another campaign.
pub(super) fn run(
    campaign: &Campaign,
    case: &dyn Case,
    stop: &AtomicBool,
    time: Option<Duration>,
    resume: Option<&SaveFile<'_>>,
    on_seed: Option<OnMeasuredSeed<'_>>,
) -> Result<Outcome, ResumeError> {
    let opened = resume.map(|file| file.open(campaign, case));
    let (saved, so_far) = match opened.transpose()? {
        Some((saved, so_far)) => (Some(saved), so_far),
        None => (None, Summary::empty(Seed(campaign.seeds.start))),
    };
    let done_before = saved.as_ref().map(|_| so_far.seeds);
    let shard = resume.and_then(|file| file.shard.as_ref());
    let campaign = &match shard {
        Some((shard, _)) => Campaign { seeds: shard.seeds(&campaign.seeds), ..campaign.clone() },
        None => campaign.clone(),
    };
    let supervisor = Supervisor::start(campaign, case, &so_far, stop, time);
    let clock = Clock::start();
    let coverage = RefCell::new(saved.as_ref().map(Saved::coverage).unwrap_or_default());
    let round_hook = RefCell::new(RoundHook {
        coverage: &coverage,
        saved: saved.as_ref(),
        last_save: Duration::ZERO,
        save_duration: Duration::ZERO,
        save_error: None,
    });
    let on_round = |summary: &Summary| round_hook.borrow_mut().round(summary, &clock);
    let mut recording = Recording::default();
    recording.coverage = Some(&coverage);
    recording.on_seed = on_seed.map(|on_seed| on_seed as OnMeasuredSeed<'_>);
    if let Some(Saved::Shard(shard)) = &saved {
        recording.shard = Some(shard);
    }
    let summary = supervisor.supervise(&on_round, |campaign, hooks| {
        campaign.resume_recording(case, so_far, hooks, recording)
    });
    let result = summary.expectation_result(case);
    let outcome = supervisor.outcome(summary, coverage.borrow().clone(), result);
    let mut round_hook = round_hook.into_inner();
    round_hook.save(&outcome.summary, &clock);
    let save_error = round_hook.save_error;
    Ok(Outcome { done_before, save_error, saved, ..outcome })
}

impl RoundHook<'_> {
    fn round(&mut self, summary: &Summary, clock: &Clock) {
        let since_save = clock.elapsed().saturating_sub(self.last_save);
        if since_save >= SAVE_EVERY.max(self.save_duration * 20) {
            self.save(summary, clock);
        }
    }

    fn save(&mut self, summary: &Summary, clock: &Clock) {
        let begin = clock.elapsed();
        // Only the last save counts. An earlier error, such as a full disk, may be resolved.
        self.save_error =
            self.saved.and_then(|saved| saved.save(summary, &self.coverage.borrow()).err());
        self.last_save = clock.elapsed();
        self.save_duration = self.last_save.saturating_sub(begin);
    }
}

/// The wall clock. It measures the campaign and never affects a run.
#[expect(clippy::disallowed_types, reason = "measures the harness, not a run")]
pub(super) struct Clock(std::time::Instant);

#[expect(
    clippy::disallowed_types,
    clippy::disallowed_methods,
    reason = "measures the harness, not a run"
)]
impl Clock {
    pub(super) fn start() -> Clock {
        Clock(std::time::Instant::now())
    }

    pub(super) fn elapsed(&self) -> Duration {
        self.0.elapsed()
    }
}
