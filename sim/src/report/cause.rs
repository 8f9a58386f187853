//! Finds out which faults and operations a violation needs, by repeating the run without them. This
//! also finds a similar run that does not fail.
//!
//! Removing a fault changes the timing of the whole run, and the violation may need a certain
//! timing. So one valid run proves nothing. A fault counts as a cause only if the violation happens
//! with several seeds, and with none of these seeds after the fault is removed.
//!
//! No budget covers this search for a slow run. Its cause is the [proof](crate::replay::Proof) that shrinking has stored.

mod words;

use crate::case::{Case, Change, RunInput, RunSize};
use crate::compare::{NearestRun, nearest_run};
use crate::fault::{AnyFault, Timed};
use crate::run::{Report, Script, Unknown, Verdict};
use crate::scenario::NetworkSpec;
use crate::shrink::{Decision, Limits, Repeater, is_slow, proof_about, reliable_network, steps};
use crate::span::Span;
use splitbrain_core::Seed;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use words::{Advice, Writer, paragraph};

/// The number of steps that all runs for one explanation may take together. A campaign writes many
/// folders, so their limit is lower than that of a page that the user has asked for.
pub(super) const FOLDER_STEPS_MAX: u64 = 200_000;
pub(super) const PAGE_STEPS_MAX: u64 = 2_000_000;

/// The violation must happen with this many other seeds. Then the chance is at most 1 in 16 that it
/// disappears with all seeds although the removed fault does not matter.
const FAILING_SEEDS: u64 = 4;

/// If some seeds do not fail, the search looks for this many that do. The chance is then 1 in 128.
const FAILING_SEEDS_WANTED: u64 = 7;

/// The number of other seeds to try.
const SEEDS_MAX: u64 = 80;

/// The search needs at least this many runs: all seeds with the faults, and without them.
const RUNS_MIN: u64 = 2 * (FAILING_SEEDS + 1);

/// Runs with at most this many faults and operations are treated as shrunk.
const SHRUNK_MAX: usize = 10;

/// The faults and operations that a violation needs.
#[derive(Debug, Default)]
pub(super) struct Cause {
    /// For each [injected](Report::injected) fault, whether the violation happens only with it. `None`
    /// if this is unknown.
    pub(super) needed: Vec<Option<bool>>,
    /// The result in one or two sentences. Empty if nothing is known.
    pub(super) words: String,
}

impl Cause {
    /// `None` if the scenario has no proof about this run, or if the proof says nothing.
    fn proven(case: &dyn Case, report: &Report) -> Option<Cause> {
        let proof = proof_about(case, report)?;
        let mut needed = vec![None; report.injected().len()];
        proof.removed.iter().for_each(|&position| needed[position] = Some(false));
        proof.needed.iter().for_each(|&position| needed[position] = Some(true));
        let words = paragraph(Writer::new(case, report).proof(proof, &needed));
        (!words.is_empty()).then_some(Cause { needed, words })
    }
}

/// Says which faults a slow run needs for its violation, and how certain this is. It runs nothing:
/// [shrinking](crate::shrink) has tested the faults, and has stored the result in its scenario and in
/// the replay file. `None` if there is no such result for exactly this run.
pub fn proven_cause(case: &dyn Case, report: &Report) -> Option<String> {
    Cause::proven(case, report).map(|cause| cause.words)
}

/// What repeating a failing run has shown. Empty for other runs.
#[derive(Debug, Default)]
pub(super) struct Explanation {
    pub(super) cause: Cause,
    pub(super) nearest: Option<NearestRun>,
}

impl Explanation {
    /// Repeats a failing run with small changes, within these limits. `saved` is its folder or its
    /// replay file, if it has one.
    pub(super) fn of(
        case: &dyn Case,
        report: &Report,
        limits: Limits<'_>,
        saved: Option<&Path>,
    ) -> Explanation {
        if !matches!(
            report.verdict,
            Verdict::Invalid(_) | Verdict::Unknown(Unknown::Unrecoverable(_))
        ) {
            return Explanation::default();
        }
        let repeater = Repeater::new(limits.stop);
        if let Some((cause, proof)) = Cause::proven(case, report).zip(proof_about(case, report)) {
            // The page shows the run without the last cause, if the budget covers this one run.
            let tested = proof.needed.last().filter(|_| proof.shrunk_to.is_none());
            let nearest = tested.and_then(|&position| {
                nearest_run(&repeater, case, report, Some(Decision::Fault(position)), limits.steps)
            });
            return Explanation { cause, nearest };
        }
        let mut search = Search {
            repeater: &repeater,
            report,
            faults: report.injected(),
            seeds: Vec::new(),
            is_frequent: false,
            budget_steps: limits.steps,
            is_cut_short: false,
        };
        let outcome = search.find_cause(case).unwrap_or_default();
        let decisive = outcome.decisive.first().copied();
        let nearest = nearest_run(&repeater, case, report, decisive, search.budget_steps);
        let of_stalls = nearest.as_ref().and_then(|it| super::stalls::cause(case, report, it));
        // The search with several seeds knows more, if it has found anything.
        if let Some(cause) = of_stalls.filter(|_| !outcome.needed.contains(&Some(false))) {
            return Explanation { cause, nearest };
        }
        let advice = search.is_cut_short.then(|| advice(case, report, limits.steps));
        let found = Writer::new(case, report).outcome(&outcome, &network_of(case, report));
        let words =
            paragraph(found.into_iter().chain(advice.map(|it| words::unfinished(it, saved))));
        Explanation { cause: Cause { needed: outcome.needed, words }, nearest }
    }
}

/// The network that the seed of this run has drawn.
fn network_of(case: &dyn Case, report: &Report) -> NetworkSpec {
    let drawn = case.changed(&Change::AsDrawn(report.seed));
    drawn.as_deref().unwrap_or(case).network().clone()
}

/// Returns how to continue a search that has used up this budget.
fn advice(case: &dyn Case, report: &Report, budget_steps: u64) -> Advice {
    let steps = steps(case, report);
    let can_page_search = RUNS_MIN * steps <= PAGE_STEPS_MAX && !is_slow(case, steps);
    match report.verdict {
        // Only a violation has a folder.
        Verdict::Unknown(_) => Advice::ShorterDuration,
        _ if budget_steps < PAGE_STEPS_MAX && can_page_search => Advice::PageOrShrink,
        _ => Advice::Shrink,
    }
}

/// The result of a search.
#[derive(Default)]
struct Outcome {
    /// See [`Cause::needed`].
    needed: Vec<Option<bool>>,
    conclusion: Conclusion,
    needs_unreliable_network: bool,
    /// Without one of these, the same seed does not violate the property, at least not until the
    /// time of the original violation. The faults come first, in reverse order.
    decisive: Vec<Decision>,
}

#[derive(Clone, Copy, Default)]
enum Conclusion {
    #[default]
    Unknown,
    NoFault,
    /// The failure needs faults, but the budget has ended before the search has found one.
    SomeFault,
    NoSingleFault,
    /// It needs the marked faults. `operations` counts the operations if it needs all, and is else 0.
    Needs {
        operations: usize,
    },
}

fn is_same_failure(a: &Verdict, b: &Verdict) -> bool {
    use Unknown::Unrecoverable;
    match (a, b) {
        (Verdict::Invalid(a), Verdict::Invalid(b)) => a.property == b.property,
        (Verdict::Unknown(Unrecoverable(_)), Verdict::Unknown(Unrecoverable(_))) => true,
        _ => false,
    }
}

/// Whether a violation also happens without certain faults or operations.
#[derive(Clone, Copy, PartialEq, Eq)]
enum FailsWithout {
    Never,
    WithOtherSeeds,
    WithSameSeed,
    /// The violation is too rare, or the budget is used up.
    Unknown,
}

struct Search<'a> {
    repeater: &'a Repeater<'a>,
    report: &'a Report,
    faults: Vec<Timed<AnyFault>>,
    /// The other seeds with which each changed run is repeated.
    seeds: Vec<Seed>,
    /// Whether enough of these seeds fail with the unchanged script.
    is_frequent: bool,
    /// The steps that are left.
    budget_steps: u64,
    /// Whether the budget was too small for a run that the search needed.
    is_cut_short: bool,
}

impl Search<'_> {
    /// Repeats the run without its faults, and without each operation if there are few.
    fn find_cause(&mut self, original: &dyn Case) -> Option<Outcome> {
        let script = self.report.script();
        let (faults, operations) = (self.faults.len(), self.report.operations.as_deref()?);
        let run = RunInput {
            case: scripted(original, self.report)?.into(),
            seed: self.report.seed,
            script,
        };
        let case = &*run.case;
        // The script must reproduce the violation. Otherwise, the other runs prove nothing.
        if self.budget_steps < RUNS_MIN * steps(case, self.report) {
            self.is_cut_short = faults > 0;
            return None;
        }
        if !self.fails(&run, run.seed)? {
            return None;
        }
        let size = RunSize::of_report(original, self.report);
        self.choose_seeds(&run, size.is_small(original, SHRUNK_MAX));
        let mut cause = Outcome { needed: vec![None; faults], ..Outcome::default() };
        let without_faults = match faults {
            0 => FailsWithout::WithSameSeed,
            all => self.test_faults(&run, 0..all, &mut cause),
        };
        // The later tests only add details.
        let is_cut_short = self.is_cut_short && cause.needed.contains(&None);
        let needs_no_fault =
            matches!(without_faults, FailsWithout::WithSameSeed | FailsWithout::WithOtherSeeds);
        if needs_no_fault && (faults > 0 || size.operations.is_none_or(|count| count > SHRUNK_MAX))
        {
            cause.conclusion = Conclusion::NoFault;
            self.test_network(&run.with_faults(Vec::new()), &mut cause);
            self.is_cut_short = is_cut_short;
            return Some(cause);
        }
        // Removing each operation takes a run with several seeds. So this is only done for short
        // lists, as shrunk runs have.
        let few = if operations.len() <= SHRUNK_MAX { operations.len() } else { 0 };
        let is_needed = |index: &usize| {
            let operations = Some(without(operations, *index..*index + 1));
            let script = Script { operations, faults: run.script.faults.clone() };
            self.test(&RunInput { script, ..run.clone() }) == FailsWithout::Never
        };
        let needed_operations = (0..few).take_while(is_needed).count();
        cause.decisive.extend((0..needed_operations).rev().map(Decision::Operation));
        let all_operations = if needed_operations == few { few } else { 0 };
        let has_cause = cause.needed.contains(&Some(true));
        cause.conclusion = match without_faults {
            FailsWithout::Never if !has_cause && is_cut_short => Conclusion::SomeFault,
            FailsWithout::Never if !has_cause => {
                self.test_network(&run, &mut cause);
                Conclusion::NoSingleFault
            }
            FailsWithout::Unknown if !has_cause => Conclusion::Unknown,
            _ => Conclusion::Needs { operations: all_operations },
        };
        self.is_cut_short = is_cut_short;
        Some(cause)
    }

    /// Repeats the run with a reliable network.
    fn test_network(&mut self, run: &RunInput, cause: &mut Outcome) {
        let case = &run.case;
        let reliable = case.changed(&Change::Network(reliable_network(case.network())));
        let reliable = reliable.map(|case| RunInput { case: Arc::from(case), ..run.clone() });
        if reliable.is_some_and(|run| self.test(&run) == FailsWithout::Never) {
            cause.decisive.insert(0, Decision::UnreliableNetwork);
            cause.needs_unreliable_network = true;
        }
    }

    /// Returns whether a run fails in the same way with this seed. `None` if a limit is reached.
    fn fails(&mut self, run: &RunInput, seed: Seed) -> Option<bool> {
        let run = RunInput { seed, ..run.clone() };
        let report = (self.budget_steps > 0).then(|| self.repeater.run_unless_stopped(&run));
        let Some(report) = report.flatten() else {
            self.is_cut_short = true;
            return None;
        };
        self.budget_steps = self.budget_steps.saturating_sub(steps(&*run.case, &report));
        Some(is_same_failure(&report.verdict, &self.report.verdict))
    }

    /// Tries other seeds until enough of them fail. Uses at most half of the budget.
    fn choose_seeds(&mut self, run: &RunInput, is_shrunk: bool) {
        let own = self.report.seed;
        let others = (1..=SEEDS_MAX).map(Seed).filter(|seed| *seed != own);
        // Shrinking has already tried many seeds without each fault and operation.
        if is_shrunk {
            self.seeds.extend(others.take(FAILING_SEEDS as usize));
            self.is_frequent = true;
            return;
        }
        let (reserved_steps, mut failing) = (self.budget_steps / 2, 0);
        for seed in others {
            let always_fails = failing == self.seeds.len() as u64;
            let wanted = if always_fails { FAILING_SEEDS } else { FAILING_SEEDS_WANTED };
            if failing == wanted || self.budget_steps < reserved_steps {
                self.is_cut_short |= failing < FAILING_SEEDS && !self.faults.is_empty();
                break;
            }
            if self.fails(run, seed) == Some(true) {
                // These seeds are the most likely to fail again.
                self.seeds.insert(0, seed);
                failing += 1;
            } else {
                self.seeds.push(seed);
            }
        }
        self.is_frequent = failing >= FAILING_SEEDS;
        if !self.is_frequent {
            // Other seeds can still show that a fault is not needed.
            self.seeds.truncate(failing as usize);
        }
    }

    fn test(&mut self, run: &RunInput) -> FailsWithout {
        let seeds = [&[self.report.seed], &self.seeds[..]].concat();
        for (index, seed) in seeds.into_iter().enumerate() {
            match self.fails(run, seed) {
                None => return FailsWithout::Unknown,
                Some(true) if index == 0 => return FailsWithout::WithSameSeed,
                Some(true) => return FailsWithout::WithOtherSeeds,
                Some(false) => {}
            }
        }
        if self.is_frequent { FailsWithout::Never } else { FailsWithout::Unknown }
    }

    /// Removes a group of faults. If the violation disappears, tests both halves of the group. So
    /// few runs are enough if most faults do not matter.
    fn test_faults(
        &mut self,
        run: &RunInput,
        group: Range<usize>,
        cause: &mut Outcome,
    ) -> FailsWithout {
        let result = self.test(&run.with_faults(without(&self.faults, group.clone())));
        match result {
            FailsWithout::WithSameSeed | FailsWithout::WithOtherSeeds => {
                cause.needed[group].fill(Some(false));
            }
            FailsWithout::Never if group.len() == 1 => {
                cause.needed[group.start] = Some(true);
                cause.decisive.push(Decision::Fault(group.start));
            }
            FailsWithout::Never => {
                let middle = group.start.midpoint(group.end);
                self.test_faults(run, middle..group.end, cause);
                self.test_faults(run, group.start..middle, cause);
            }
            FailsWithout::Unknown => {}
        }
        result
    }
}

/// Prepares a scenario for runs that only check whether the violation happens. They end soon after
/// the time at which it happened.
fn scripted(case: &dyn Case, report: &Report) -> Option<Box<dyn Case>> {
    let mut case = case.repeating(report)?.changed(&Change::ScriptOnly)?;
    let Verdict::Invalid(finding) = &report.verdict else {
        return Some(case);
    };
    // With another seed, the same violation may happen a little later.
    let end = Span::from_millis(finding.at.as_nanos() / 1_000_000 * 11 / 10 + 1);
    if end < case.duration() {
        for change in [Change::Duration(end), Change::ConvergeWithin(Span::default())] {
            case = case.changed(&change)?;
        }
    }
    Some(case)
}

fn without<T: Clone>(items: &[T], removed: Range<usize>) -> Vec<T> {
    [&items[..removed.start], &items[removed.end..]].concat()
}
