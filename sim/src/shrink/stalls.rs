//! Removes and shortens the stalls of threads.
//!
//! A run has hundreds of stalls, a race usually needs one, and a budget covers only a few runs of real
//! programs. Removing a stall also shifts everything after it, so delta debugging alone would lose the
//! failure. This module first gives the most likely stalls several chances to cause the failure alone.
//! If that fails, it finds the decisive stall by removing those after it, which changes nothing before.

use super::{Best, Candidate, Shrinking, list, operations_of};
use crate::case::{stalls, with_stalls};
use crate::fault::{ServiceFault, Timed};
use crate::span::Span;
use crate::threads::{FEW_STALLS, Site};
use splitbrain_core::{NodeId, Time};
use std::time::Duration;

type Stalls = Vec<Timed<ServiceFault>>;

/// The most copies of stalls in one run.
const COPIES_MAX: usize = 16;

/// The first attempt copies the stalls of this many sites.
const SUSPECTS_MAX: usize = 4;

/// A copy lasts this long if the run has such a stall. It must outlast the usual spread of latencies.
const COPY_LASTING: Duration = Duration::from_millis(20);

/// Without operations, a stall waits for its site from this much earlier.
const LEAD: Duration = Duration::from_millis(50);

/// Delta debugging splits the stalls into at most about this many parts. Then the other faults and
/// the operations get their turn.
const PARTS_MAX: usize = 8;

/// The number of other seeds for the run without stalls, if other faults may be the cause.
const SEEDS_WITHOUT_STALLS: u64 = 2;

impl Best {
    pub(super) fn stalls(&self) -> Stalls {
        stalls(&*self.case)
    }

    fn with_stalls(&self, stalls: Stalls) -> Candidate {
        let case = Some(with_stalls(&self.case, self.seed, stalls));
        Candidate { case, script: self.script.clone() }
    }

    /// The number of stalls that probably precede the decisive one, if there is a sign.
    fn stalls_before_cause(&self, all: &[Timed<ServiceFault>]) -> Option<usize> {
        let is_early = self.finding.at < Time::ZERO + self.case.duration().0;
        // Without generated operations, a driver usually stops at its failure, and so do the stalls.
        let ends_with_cause = is_early || !self.case.generates_operations();
        let of_operation = self.stuck_since.map(|since| all.partition_point(|it| it.at < since));
        of_operation.or(ends_with_cause.then_some(all.len()))
    }

    /// Lets a stall wait for the first visit of its site in the operation that it has hit. Without the
    /// earlier stalls, that operation reaches the site sooner.
    fn waiting_earlier(&self, stall: &Timed<ServiceFault>) -> Timed<ServiceFault> {
        let starts = operations_of(&self.script).iter().map(|operation| operation.at);
        let start = starts.filter(|start| *start <= stall.at).max();
        at_first_visit(stall, start.unwrap_or(Span(stall.at.0.saturating_sub(LEAD))))
    }
}

fn at_first_visit(stall: &Timed<ServiceFault>, at: Span) -> Timed<ServiceFault> {
    let mut moved = Timed { at, ..stall.clone() };
    if let ServiceFault::Stall(stall) = &mut moved.fault {
        stall.visit = 1;
    }
    moved
}

fn site(stall: &Timed<ServiceFault>) -> Option<(NodeId, &Site)> {
    stall.fault.stall().map(|it| (it.node, &it.site))
}

/// Spreads copies of some of `all` stalls over the time before them, in turn. If an early one causes the
/// failure, most of the run becomes unnecessary. There are fewer copies than stalls.
fn copies(all: &[Timed<ServiceFault>], originals: &[&Timed<ServiceFault>]) -> Stalls {
    let lengthened = |stall: &&Timed<ServiceFault>| {
        // A longer stall than the scenario allows could make a correct program fail.
        let of_host = all.iter().filter(|it| it.fault.nodes() == stall.fault.nodes());
        let longest = of_host.map(|it| it.lasting.0).max().unwrap_or_default();
        Timed { lasting: Span(stall.lasting.0.max(longest.min(COPY_LASTING))), ..(*stall).clone() }
    };
    let originals: Stalls = originals.iter().map(lengthened).collect();
    let until = originals.iter().map(|it| it.at.0).max().unwrap_or_default();
    let longest = originals.iter().map(|it| it.lasting.0).fold(COPY_LASTING, Duration::max);
    let fitting = until.as_nanos() / (2 * longest).as_nanos();
    let count = (fitting as usize).clamp(1, COPIES_MAX).min(all.len() - 1) as u32;
    let copy = |(nth, stall)| at_first_visit(stall, Span(until * nth / count));
    (0..count).zip(originals.iter().cycle()).map(copy).collect()
}

impl Shrinking<'_> {
    /// Removes stalls. Each smaller run may take this many steps with other seeds. Returns whether the
    /// run became smaller.
    pub(super) fn remove_stalls(&mut self, steps: u64) -> bool {
        let before = self.best.stalls().len();
        if before == 0 {
            return false;
        }
        let has_other_faults = self.best.size().faults > 0 && before > FEW_STALLS;
        let seeds = if has_other_faults { SEEDS_WITHOUT_STALLS } else { 0 };
        let without = self.best.with_stalls(Vec::new());
        if self.take_first(vec![without], steps.max(seeds * self.best.steps)).is_some() {
            return true;
        }
        self.copy_suspects();
        loop {
            self.remove_later_stalls();
            if !self.remove_earlier_stalls() && !self.remove_some_stalls(steps) {
                return self.best.stalls().len() < before;
            }
        }
    }

    /// Replaces many stalls by copies of the most likely ones: those in the first operation without
    /// success, or else the last ones. This often saves all of the following search.
    fn copy_suspects(&mut self) {
        let all = self.best.stalls();
        let Some(guess) = self.best.stalls_before_cause(&all).filter(|_| all.len() > FEW_STALLS)
        else {
            return;
        };
        let (before, after) = all.split_at(guess);
        let mut suspects: Vec<&Timed<ServiceFault>> = Vec::new();
        for stall in after.iter().chain(before.iter().rev()) {
            if suspects.len() < SUSPECTS_MAX && suspects.iter().all(|it| site(it) != site(stall)) {
                suspects.push(stall);
            }
        }
        let candidate = self.best.with_stalls(copies(&all, &suspects));
        self.take_first(vec![candidate], 0);
    }

    /// Finds the shortest start of the list with which the run fails. Without any stall, it passes.
    fn remove_later_stalls(&mut self) {
        let all = self.best.stalls();
        // The run passes with this many stalls, and fails with that many.
        let (mut passing, mut failing) = (0, all.len());
        let guess = self.best.stalls_before_cause(&all);
        // Growing steps lead away from the guess, until they overshoot. Then each run halves the rest.
        let mut step = 4_usize;
        while failing > passing + 1 && !self.search.exhausted {
            let middle = passing.midpoint(failing);
            let count = match guess {
                Some(guess) if guess < failing => {
                    guess.saturating_add(step).min(passing.max(guess).midpoint(failing))
                }
                Some(guess) => guess.saturating_sub(step).max(middle),
                None => middle,
            };
            let count = if (passing + 1..failing).contains(&count) { count } else { middle };
            let fewer = self.best.with_stalls(all[..count].to_vec());
            match self.take_first(vec![fewer], 0) {
                Some(_) => failing = self.best.stalls().len().min(count),
                None => passing = count,
            }
            step = step.saturating_mul(4);
        }
    }

    /// Keeps only the last stall, its copies, the last few stalls, or those of its site.
    fn remove_earlier_stalls(&mut self) -> bool {
        let (all, best) = (self.best.stalls(), &self.best);
        let [_, .., last] = &all[..] else { return false };
        let tail = |count: usize| all[all.len().saturating_sub(count)..].to_vec();
        let earlier = |count| tail(count).iter().map(|it| best.waiting_earlier(it)).collect();
        let of_site = all.iter().filter(|it| site(it) == site(last)).cloned().collect();
        let mut lists =
            vec![copies(&all, &[last]), earlier(1), tail(1), earlier(2), tail(4), of_site];
        lists.extend([tail(16), tail(64)]);
        let mut distinct: Vec<Stalls> = Vec::new();
        for list in lists {
            if list.len() < all.len() && !distinct.contains(&list) {
                distinct.push(list);
            }
        }
        let candidates = distinct.into_iter().map(|list| best.with_stalls(list)).collect();
        self.take_first(candidates, 0).is_some()
    }

    /// Removes one part of the stalls: a half if possible, or else a smaller one.
    fn remove_some_stalls(&mut self, steps: u64) -> bool {
        let all = self.best.stalls();
        let sizes = std::iter::successors(Some(all.len() / 2), |size| Some(size / 2));
        let sizes = sizes.take_while(|size| *size >= (all.len() / PARTS_MAX).max(1));
        let parts = sizes.flat_map(|size| (0..all.len()).step_by(size).map(move |at| (at, size)));
        // The last stall is needed, unless another seed helps.
        let parts = parts.filter(|(at, size)| steps > 0 || at + size < all.len());
        let without = |(at, size)| self.best.with_stalls(list::without_range(&all, at, size));
        self.take_first(parts.map(without).collect(), steps).is_some()
    }

    /// Halves each of a few stalls, down to a millisecond.
    pub(super) fn shorten_stalls(&mut self) -> bool {
        self.take_repeatedly(0, |best| {
            let all = best.stalls();
            let halved = |index: usize| {
                let mut stalls = all.clone();
                stalls[index].lasting =
                    Span::from_millis(all[index].lasting.0.as_millis() as u64 / 2);
                (!stalls[index].lasting.0.is_zero()).then(|| best.with_stalls(stalls))
            };
            (0..all.len()).filter(|_| all.len() <= FEW_STALLS).filter_map(halved).collect()
        })
    }
}
