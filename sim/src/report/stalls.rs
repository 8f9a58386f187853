//! Describes the stalls of a run: the few of a shrunk run one by one, and many as a summary.

use super::cause::Cause;
use super::explain::{SMALL_RUN_MAX, counted};
use super::stacks::Stacks;
use crate::case::{self, Case, RunSize};
use crate::compare::NearestRun;
use crate::fault::{ServiceFault, Timed};
use crate::run::{Report, Verdict};
use crate::scenario::one_line;
use crate::shrink::Removal;
use crate::threads::{FEW_STALLS, Stall};
use std::cmp::Reverse;
use std::collections::BTreeMap;

/// A summary names this many places.
const PLACES_MAX: usize = 3;

fn stalls_of(report: &Report) -> impl Iterator<Item = (&Timed<ServiceFault>, &Stall)> {
    let faults = report.trace.iter().flat_map(|trace| &trace.system.faults);
    faults.filter_map(|timed| Some((timed, timed.fault.stall()?)))
}

/// For example ``one stall of 3ms in `reserve` (stock.go:41)``. `None` unless the run is a small one
/// from a script, with a few stalls.
fn few_stalls(case: &dyn Case, report: &Report) -> Option<String> {
    let size = RunSize::of_report(case, report);
    if case::stalls(case).is_empty() || !size.is_small(case, SMALL_RUN_MAX) {
        return None;
    }
    let describe = |(timed, stall): (&Timed<ServiceFault>, &Stall)| {
        format!("of {} {}", timed.lasting.rounded(), stall.place())
    };
    let all: Vec<String> = stalls_of(report).map(describe).collect();
    match &all[..] {
        [one] => Some(format!("one stall {one}")),
        [first @ .., last] if all.len() <= FEW_STALLS => {
            Some(format!("{} stalls, {} and {last}", all.len(), first.join(", ")))
        }
        _ => None,
    }
}

/// Describes the violation of a small traced run that has a few stalls: ``with one stall of 3ms in
/// `reserve` (stock.go:41), two orders get the last item``.
pub fn violation_with_stalls(case: &dyn Case, report: &Report) -> Option<String> {
    let (Verdict::Invalid(finding), stalls) = (&report.verdict, few_stalls(case, report)?) else {
        return None;
    };
    let others = match RunSize::of_report(case, report).faults {
        0 => String::new(),
        faults => format!(" and {}", counted(faults, "other fault")),
    };
    let what = one_line(finding.what.lines().next().unwrap_or_default());
    // A timeout alone would read as if the stall had been too long for the client.
    let blocked = Stacks::of(report).and_then(|stacks| stacks.sentence());
    let blocked = blocked.map(|sentence| format!(". {sentence}")).unwrap_or_default();
    Some(format!("with {stalls}{others}, {what}{blocked}"))
}

/// Names the stalls of a small run as its cause, if the run passes without them. A budget rarely covers
/// the usual search with several seeds, and shrinking has already tried to remove them.
pub(super) fn cause(case: &dyn Case, report: &Report, nearest: &NearestRun) -> Option<Cause> {
    let (stalls, injected) = (few_stalls(case, report)?, report.injected());
    let (Removal::Faults(removed), Verdict::Valid) = (&nearest.change, &nearest.report.verdict)
    else {
        return None;
    };
    if injected.iter().any(|it| it.fault.stall().is_none()) {
        return None;
    }
    let which = match removed.len() {
        _ if injected.len() == 1 => "it".to_owned(),
        count if count == injected.len() => "them".to_owned(),
        count => format!("{count} of them"),
    };
    let words = format!("The run has {stalls}. Without {which}, the same run violates nothing.");
    let needed = injected.iter().map(|it| removed.contains(it).then_some(true)).collect();
    Some(Cause { needed, words })
}

/// Counts the stalls of a run that has too many to show them, and names their most frequent places.
pub(super) fn summary(report: &Report) -> Option<String> {
    let count = Some(stalls_of(report).count()).filter(|count| *count > FEW_STALLS)?;
    let longest = stalls_of(report).map(|(timed, _)| timed.lasting).max()?.rounded();
    let mut by_place: BTreeMap<String, usize> = BTreeMap::new();
    stalls_of(report).for_each(|(_, stall)| *by_place.entry(stall.place()).or_default() += 1);
    let mut places: Vec<(String, usize)> = by_place.into_iter().collect();
    places.sort_by_key(|(_, count)| Reverse(*count));
    let shown = places.iter().take(PLACES_MAX).map(|(place, count)| format!("{count} {place}"));
    let rest = if places.len() > PLACES_MAX { ", and others" } else { "" };
    let places = shown.collect::<Vec<_>>().join(", ");
    Some(format!("{count} stalls of threads, of up to {longest}: {places}{rest}"))
}

/// Says which stalls of a replay file have not happened in its run, if there are some. Such a run does
/// not show that a bug is fixed.
pub fn missed_stalls(case: &dyn Case, report: &Report) -> Option<String> {
    let (given, mut happened) = (case::stalls(case), BTreeMap::new());
    for (_, stall) in stalls_of(report) {
        *happened.entry((stall.node, &stall.site)).or_insert(0_usize) += 1;
    }
    let mut missed = Vec::new();
    for stall in given.iter().filter_map(|it| it.fault.stall()) {
        match happened.get_mut(&(stall.node, &stall.site)) {
            Some(left @ 1..) => *left -= 1,
            _ => missed.push(stall),
        }
    }
    let place = missed.first()?.place();
    let which = match (missed.len(), given.len()) {
        (_, 1) => format!("the stall {place} has"),
        (1, all) => format!("one of {all} stalls, {place}, has"),
        (some, all) => format!("{some} of {all} stalls, the first {place}, have"),
    };
    Some(format!(
        "{which} never happened, so this run does not show that the bug is fixed: a stall only fits \
         the build of the program that has recorded it; to test another build, run the scenario"
    ))
}
