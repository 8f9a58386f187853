//! Draws the verdicts of a campaign as bars, and a small picture of each failure.

use super::super::text::pattern;
use super::super::{ScenarioRun, ShownFailure};
use crate::count;
use crate::html::{self, Bar};
use splitbrain::report::violation_picture;
use splitbrain::run::{Script, Verdict};
use splitbrain::world::TraceDetail;
use std::fmt;

/// Maximum number of distinct failures with a bar.
const BARS_MAX: usize = 12;

/// Maximum number of pictures for each scenario, because each picture repeats a run. Runs of real
/// programs take seconds.
const PICTURES_MAX: usize = 12;
const SLOW_PICTURES_MAX: usize = 3;

/// Draws the number of seeds with each verdict, and with each distinct failure.
pub(super) fn write_verdicts(run: &ScenarioRun<'_>, out: &mut String) -> fmt::Result {
    let summary = &run.outcome.summary;
    let bar = |label: String, seeds: u64, class| Bar {
        label,
        value: seeds as f64,
        text: count(seeds, "seed"),
        class,
    };
    let verdicts = [
        bar("valid".to_owned(), summary.valid, "good"),
        bar("invalid".to_owned(), summary.invalid, "bad"),
        bar("unknown".to_owned(), summary.unknown, "unknown"),
    ];
    html::bar_chart("Verdicts", &verdicts, out)?;
    if summary.distinct.len() < 2 {
        return Ok(());
    }
    let distinct = summary.distinct.iter().take(BARS_MAX).enumerate();
    let bars = distinct.map(|(index, failure)| {
        bar(format!("{}. {}", index + 1, pattern(run.case, failure)), failure.seeds, "bad")
    });
    html::bar_chart("Distinct failures", &bars.collect::<Vec<_>>(), out)
}

/// Returns the picture of the failure at this position in the list. It shows the shrunk run if there
/// is one, because that run has only the faults that matter.
pub(super) fn picture(
    run: &ScenarioRun<'_>,
    failure: &ShownFailure<'_>,
    position: usize,
) -> Option<String> {
    let is_slow = run.case.steps_per_event() > 1;
    if position >= if is_slow { SLOW_PICTURES_MAX } else { PICTURES_MAX } {
        return None;
    }
    let (name, case, seed, script) =
        match run.shrunk.iter().find(|(seed, ..)| *seed == failure.seed) {
            Some((_, shrunk, _)) => ("shrunk", &*shrunk.case, shrunk.seed, &shrunk.script),
            None => ("whole", run.case, failure.seed, &Script::DRAWN),
        };
    let report = case.run(seed, script, Some(TraceDetail::Everything));
    matches!(report.verdict, Verdict::Invalid(_)).then(|| {
        let picture = violation_picture(case, &report);
        format!("<figure>{picture}<figcaption>The {name} run</figcaption></figure>\n")
    })
}
