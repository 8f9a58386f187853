//! The order of attempts for slow runs, of which a budget covers only some tens.
//!
//! Delta debugging would spend them all on its first halves. Such runs are also chaotic: any removal
//! changes all later timing, so a small step loses the violation about as often as a large one. This
//! module therefore jumps to a small run that has only the likely cause, early and without its end.
//! Such a run is cheap, so it gets several chances at slightly different times. All of them keep the
//! seed, and with it the start of the system.

use super::clues::Clues;
use super::search::{is_slow, key};
use super::{Best, Candidate, Shrinking, change, list, operations_of};
use crate::case::{Change, RunInput, RunSize, system_of};
use crate::fault::{AnyFault, Timed};
use crate::run::{Request, Script};
use crate::span::Span;
use crate::threads::FEW_STALLS;
use serde_json::Value;
use splitbrain_core::Time;
use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

/// The first decision moves to this time. Servers need some time to elect a leader, but the run of a
/// system begins when its services are ready.
const WARM_UP: Duration = Duration::from_secs(4);
const WARM_UP_OF_SYSTEMS: Duration = Duration::from_secs(1);

/// Each further chance starts this much later, within a range of this length. Both numbers are prime,
/// so the starts differ, and fit no usual period of timers.
const OFFSET_MS: u64 = 137;
const OFFSETS_MS: u64 = 1009;

/// With other timing, a violation can come later. So a run goes on for this long after the clues end.
pub(super) const SLACK: Duration = Duration::from_millis(500);

/// If the clues have no end, clients get this long after the last fault for their timeouts and retries.
const AFTERMATH: Duration = Duration::from_secs(3);

/// More faults than this are removed in groups first.
const FEW_FAULTS: usize = 4;

/// A run with at most this many operations is easy to read.
const FEW_OPERATIONS: usize = 10;

/// A small run to try.
#[derive(Clone, Copy)]
struct Guess {
    /// The ranks of the suspects that it keeps.
    suspects: &'static [usize],
    /// See [`Clues::nearest_operations`].
    operations: usize,
    /// Whether the decisions move to the start of the run.
    is_early: bool,
}

const fn guess(suspects: &'static [usize], operations: usize, is_early: bool) -> Guess {
    Guess { suspects, operations, is_early }
}

/// The boldest guess is first, so the first one that fails is also the smallest.
const FIRST_GUESSES: [Guess; 4] =
    [guess(&[0], 2, true), guess(&[1], 2, true), guess(&[0, 1], 4, true), guess(&[2], 4, true)];

/// These guesses get further chances, in turn.
const REPEATED_GUESSES: [Guess; 8] = [
    guess(&[0], 4, true),
    guess(&[0], 8, true),
    guess(&[1], 4, true),
    guess(&[0], 4, true),
    guess(&[0, 1], 8, true),
    guess(&[0], 16, true),
    guess(&[0, 1, 2], 8, true),
    guess(&[0], 4, true),
];

/// These keep the times, for a system that needs its past or a certain moment.
const CAREFUL_GUESSES: [Guess; 3] = [
    guess(&[0], 8, false),
    guess(&[0, 1], usize::MAX, false),
    guess(&[0, 1, 2, 3], usize::MAX, false),
];

impl From<RunInput> for Candidate {
    fn from(run: RunInput) -> Candidate {
        Candidate { case: Some(run.case), script: run.script }
    }
}

impl Best {
    /// Returns this run without the decisions from `end` on.
    fn until(&self, end: Span) -> RunInput {
        let mut run = RunInput { script: list::before(&self.script, end), ..self.input() };
        change(&mut run.case, &Change::Duration(Span(end.0.saturating_add(SLACK))));
        let mut faults = self.faults();
        faults.retain(|fault| fault.at < end);
        run.with_faults(faults)
    }

    /// Lets the operations that these faults have held back start when the faults end. Without the
    /// faults, the servers then still see them at the same time.
    fn delayed(&self, operations: &mut [Request<Value>], removed: &[&Timed<AnyFault>]) {
        let (clients, servers) = (self.case.invoked_at(), self.case.servers());
        for Timed { at, lasting, fault } in removed.iter().filter(|it| it.fault.kind() == "pause") {
            let (end, paused) = (Span(at.0.saturating_add(lasting.0)), fault.nodes());
            for operation in operations.iter_mut().filter(|it| (*at..end).contains(&it.at)) {
                let host = clients.get(operation.client as usize);
                if host.is_some_and(|host| host.index() >= servers && paused.contains(host)) {
                    operation.at = end;
                }
            }
        }
        operations.sort_by_key(|operation| operation.at);
    }

    /// Returns the run for a guess, if it is smaller than this one. It has no stalls, unless this run
    /// has few. `chance` counts the attempts with the same guess.
    fn guessed(&self, clues: &Clues, guess: Guess, chance: u32) -> Option<RunInput> {
        let (all, size) = (self.faults(), self.size());
        let kept: Vec<usize> =
            guess.suspects.iter().filter_map(|&rank| clues.suspects.get(rank).copied()).collect();
        if kept.is_empty() && !clues.suspects.is_empty() {
            return None;
        }
        let is_kept = |position: &usize| {
            kept.contains(position)
                || size.stalls <= FEW_STALLS && all[*position].fault.stall().is_some()
        };
        let (kept, removed): (Vec<usize>, Vec<usize>) = (0..all.len()).partition(is_kept);
        let mut faults: Vec<Timed<AnyFault>> = kept.iter().map(|&it| all[it].clone()).collect();
        let mut operations = clues.nearest_operations(self, guess.operations);
        // A fault that begins after the moment of the violation has not prepared it.
        let removed = removed.iter().map(|&it| &all[it]).filter(|it| it.at < clues.moment);
        self.delayed(&mut operations, &removed.collect::<Vec<_>>());

        let fault_ends = faults
            .iter()
            .map(|it| Span(it.at.0.saturating_add(it.lasting.0).saturating_add(AFTERMATH)));
        let last = fault_ends.chain(operations.iter().map(|it| it.at)).max();
        let end = clues.over_by.or(last).unwrap_or(self.case.duration()).0.saturating_add(SLACK);
        let starts = faults.iter_mut().map(|it| &mut it.at);
        let mut starts: Vec<&mut Span> =
            starts.chain(operations.iter_mut().map(|it| &mut it.at)).collect();
        let first = starts.iter().map(|at| at.0).min().filter(|_| guess.is_early);
        let warm_up = if system_of(&*self.case).is_some() { WARM_UP_OF_SYSTEMS } else { WARM_UP };
        // Whole milliseconds keep the times easy to read.
        let gain = first.unwrap_or_default().saturating_sub(warm_up);
        let gain = Duration::from_millis(gain.as_millis() as u64);
        let offset = Duration::from_millis(u64::from(chance) * OFFSET_MS % OFFSETS_MS);
        let moved = |at: Duration| Span(at.saturating_sub(gain).saturating_add(offset));
        for at in &mut starts {
            **at = moved(at.0);
        }

        let end = moved(end).min(self.case.duration());
        faults.retain(|fault| fault.at < end);
        operations.retain(|operation| operation.at < end);
        let is_smaller = faults.len() + operations.len() < size.decisions();
        let script = Script { faults: None, operations: Some(operations) };
        let mut run = RunInput { script, ..self.input() };
        change(&mut run.case, &Change::Duration(end));
        is_smaller.then(|| run.with_faults(faults))
    }

    /// Returns the runs for these guesses, without repetitions.
    fn guesses(&self, guesses: impl Iterator<Item = (Guess, u32)>) -> Vec<RunInput> {
        let (clues, size) = (Clues::of(self), self.size());
        // Stalls are then the only possible cause, and they have their own search.
        if size.faults == 0 && size.stalls > FEW_STALLS || self.script.operations.is_none() {
            return Vec::new();
        }
        // A check that runs all the time does not need the end, even if it has only failed there.
        let property =
            system_of(&*self.case).and_then(|it| it.spec.properties.get(&self.finding.property));
        let early = property.filter(|it| it.always.is_some()).and_then(|_| self.ending_early());
        let (best, mut seen) = (early.as_ref().unwrap_or(self), BTreeSet::new());
        let runs = guesses.filter_map(|(guess, chance)| best.guessed(&clues, guess, chance));
        runs.filter(|run| seen.insert(key(run, 0))).collect()
    }

    fn first_guesses(&self) -> Vec<RunInput> {
        self.guesses(FIRST_GUESSES.into_iter().map(|guess| (guess, 0)))
    }

    /// Returns this run without convergence and final reads, if its violation does not need them.
    fn ending_early(&self) -> Option<Best> {
        let is_of_history = self.finding.at >= Time::ZERO + self.case.duration().0;
        let case = self.case.as_loaded()?.ending_early(&self.finding.property, is_of_history)?;
        Some(Best { case: case.into(), ..self.clone() })
    }
}

impl Shrinking<'_> {
    pub(super) fn shrink_slow_run(&mut self) {
        let guesses = self.end_early();
        if self.take_first_run(guesses).is_none() {
            self.remove_last_faults();
            if !self.repeat_guesses(1..13, 1) {
                self.take_first_run(
                    self.best.guesses(CAREFUL_GUESSES.into_iter().map(|it| (it, 0))),
                );
            }
        }
        self.cut_after_violation();
        self.remove_stalls(0);
        if self.best.size().faults > FEW_FAULTS {
            self.remove_faults(0);
            self.remove_service_faults(0);
        }
        while self.remove_single_faults() | self.remove_unrelated_operations() {}
        // Two faults are often both needed, so only more of them are worth many further chances.
        if self.repeat_guesses(13..17, 1) | self.repeat_guesses(17..49, 2) {
            while self.remove_single_faults() | self.remove_unrelated_operations() {}
        }
        // Only the rest of the budget goes to the attempts that rarely succeed.
        while self.remove_each_once(0) {}
        self.simplify();
        // The run may now be cheap enough for other seeds and for random runs.
        if !is_slow(&*self.best.case, self.best.steps) {
            self.remove_decisions();
            self.simplify();
        }
    }

    fn take_first_run(&mut self, runs: Vec<RunInput>) -> Option<usize> {
        self.take_first(runs.into_iter().map(Candidate::from).collect(), 0)
    }

    /// Drops the convergence and the final reads, if the violation does not need them. Returns the
    /// guesses to try next.
    fn end_early(&mut self) -> Vec<RunInput> {
        let (Some(end), Some(early)) = (Clues::of(&self.best).over_by, self.best.ending_early())
        else {
            return self.best.first_guesses();
        };
        let guesses = early.first_guesses();
        if self.best.finding.at < Time::ZERO + self.best.case.duration().0 {
            // This run ends at its violation anyway. Only the runs that pass become shorter.
            self.best = early;
            return guesses;
        }
        // A second thread already starts the first guess, and the search remembers its result.
        let runs = [early.until(end)].into_iter().chain(guesses.first().cloned()).collect();
        match self.take_first_run(runs) {
            Some(0) => guesses,
            _ => self.best.first_guesses(),
        }
    }

    /// Ends the safety phase soon after the violation, unless it does so already.
    fn cut_after_violation(&mut self) {
        let is_early = |end: &Span| end.0.saturating_add(SLACK * 2) < self.best.case.duration().0;
        if let Some(end) = Clues::of(&self.best).over_by.filter(is_early) {
            self.take_first_run(vec![self.best.until(end)]);
        }
    }

    /// Removes faults from the end. This changes nothing before them, so the violation only disappears
    /// with a fault that matters. That fault is then the last one, and the first suspect.
    fn remove_last_faults(&mut self) {
        self.take_repeatedly(0, |best| {
            let all = best.faults();
            let others: Vec<usize> =
                (0..all.len()).filter(|&it| all[it].fault.stall().is_none()).collect();
            let without_last = |count: usize| {
                let first_removed =
                    *others.get(others.len().checked_sub(count).filter(|it| *it > 0)?)?;
                let kept = (0..all.len()).filter(|it| *it < first_removed || !others.contains(it));
                Some(best.input().with_faults(kept.map(|it| all[it].clone()).collect()).into())
            };
            // Many faults go in larger steps.
            let many = Some(others.len() / 4).filter(|count| *count > 1);
            many.into_iter().chain([1]).filter_map(without_last).collect()
        });
    }

    /// Gives the likely causes these further chances, if the run has more than `faults_wanted` faults
    /// and stalls. Returns whether it now has fewer.
    fn repeat_guesses(&mut self, chances: Range<u32>, faults_wanted: usize) -> bool {
        let (size, faults) = (self.best.size(), |size: RunSize| size.faults + size.stalls);
        if size.faults == 0 || faults(size) <= faults_wanted {
            return false;
        }
        let mut runs = self.best.guesses(REPEATED_GUESSES.into_iter().cycle().zip(chances));
        runs.retain(|run| faults(RunSize::of(&*run.case, &run.script)) < faults(size));
        self.take_first_run(runs).is_some()
    }

    /// Removes one fault after the other. The runs that pass are the proof for the cause.
    fn remove_single_faults(&mut self) -> bool {
        self.take_repeatedly(0, |best| {
            let (all, mut runs) = (best.faults(), Vec::new());
            for position in best.single_faults() {
                let plain = best.without_fault(position);
                let mut delayed = plain.clone();
                if let Some(operations) = &mut delayed.script.operations {
                    best.delayed(operations, &[&all[position]]);
                    operations.retain(|operation| operation.at < best.case.duration());
                }
                let differs = delayed.script != plain.script;
                runs.push(plain);
                runs.extend(differs.then_some(delayed));
            }
            runs.into_iter().map(Candidate::from).collect()
        })
    }

    /// Removes operations that the counterexample does not name.
    fn remove_unrelated_operations(&mut self) -> bool {
        let with = |best: &Best, operations: Vec<Request<Value>>| {
            let script =
                Script { faults: best.script.faults.clone(), operations: Some(operations) };
            Candidate { case: None, script }
        };
        let is_smaller = self.take_repeatedly(0, |best| {
            let (clues, all) = (Clues::of(best), operations_of(&best.script));
            let counts = std::iter::successors(Some(1), |count| Some(count * 2));
            let counts = [0].into_iter().chain(counts.take_while(|count| *count < all.len()));
            let mut lists: Vec<_> = counts.map(|it| clues.nearest_operations(best, it)).collect();
            lists.dedup();
            if all.len() > FEW_OPERATIONS {
                // The operations of one client belong together, as a lock and its release do.
                let mut clients: BTreeSet<u32> = all.iter().map(|it| it.client).collect();
                clients.retain(|client| clues.core.iter().all(|&it| all[it].client != *client));
                let without =
                    |client| all.iter().filter(|it| it.client != client).cloned().collect();
                lists.extend(clients.into_iter().map(without));
            }
            lists.retain(|list| list.len() < all.len());
            lists.into_iter().map(|list| with(best, list)).collect()
        });
        let (core, all) = (Clues::of(&self.best).core, operations_of(&self.best.script).to_vec());
        let others: Vec<usize> = (0..all.len()).filter(|it| !core.contains(it)).collect();
        let is_reduced = self.remove_items(0, others, |best, kept| {
            let mut positions = [&core[..], &kept].concat();
            positions.sort_unstable();
            with(best, positions.into_iter().map(|it| all[it].clone()).collect())
        });
        is_smaller | is_reduced
    }
}
