//! The progress line of a campaign. It is shown on standard error, if that is a terminal.

use indicatif::{MultiProgress, ProgressBar, ProgressState, ProgressStyle};
use splitbrain::campaign::Summary;
use splitbrain::case::Report;
use splitbrain::run::Verdict;
use std::fmt::Write;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, LazyLock};
use std::time::Duration;

/// All lines of progress. Those of a campaign and of one of its runs are visible together.
pub(super) static LINES: LazyLock<MultiProgress> = LazyLock::new(MultiProgress::new);

#[derive(Debug)]
pub(super) struct Progress {
    bar: ProgressBar,
    counters: Arc<Counters>,
}

/// The numbers in the progress line.
#[derive(Debug, Default)]
struct Counters {
    /// Number of seeds that this process ran. If the campaign was resumed, the seeds of earlier
    /// processes would distort the rate.
    seeds: AtomicU64,
    /// Number of events of these seeds.
    events: AtomicU64,
    /// Failures of the whole campaign, including those before it was resumed.
    failures: AtomicU64,
    /// Distinct failures of the whole campaign.
    distinct: AtomicU64,
}

impl Progress {
    /// Shows the progress line. `so_far` holds the seeds that an earlier process ran.
    pub(super) fn new(
        name: &str,
        seeds: u64,
        so_far: &Summary,
        time_limit: Option<Duration>,
    ) -> Self {
        let counters = Arc::new(Counters::default());
        counters.failures.store(so_far.invalid, Relaxed);
        counters.distinct.store(so_far.distinct.len() as u64, Relaxed);
        let bar = LINES.add(ProgressBar::new(seeds));
        let template = "{prefix} [{bar:20}] {human_pos}/{human_len} seeds{rates}{left}{found}";
        let without_total = "{prefix} {human_pos} seeds{rates}{left}{found}";
        let template = if seeds > SHOWN_TOTAL_MAX { without_total } else { template };
        if let Ok(style) = ProgressStyle::with_template(template) {
            let rates = Arc::clone(&counters);
            let found = Arc::clone(&counters);
            let style = style
                .progress_chars("=> ")
                .with_key("rates", move |state: &ProgressState, out: &mut dyn Write| {
                    if rates.seeds.load(Relaxed) == 0 {
                        return;
                    }
                    let seeds = state.per_sec();
                    let events = seeds * rates.events_per_seed();
                    let seeds = if seeds < 1.0 { format!("{seeds:.2}") } else { human(seeds) };
                    // An error here only affects the progress line.
                    let _ = write!(out, ", {seeds} seeds/s, {} events/s", human(events));
                })
                .with_key("left", move |state: &ProgressState, out: &mut dyn Write| {
                    let seeds = Some(state.eta()).filter(|left| !left.is_zero());
                    let time = time_limit.map(|limit| limit.saturating_sub(state.elapsed()));
                    if let Some(left) = seeds.into_iter().chain(time).min() {
                        let left = Duration::from_secs(left.as_secs());
                        let _ = write!(out, ", {} left", humantime::format_duration(left));
                    }
                })
                .with_key("found", move |_: &ProgressState, out: &mut dyn Write| {
                    let failures = found.failures.load(Relaxed);
                    let distinct = found.distinct.load(Relaxed);
                    let _ = match (failures, distinct) {
                        (0, _) => Ok(()),
                        (_, 0) => write!(out, ", {failures} invalid"),
                        _ => write!(out, ", {failures} invalid ({distinct} distinct)"),
                    };
                });
            bar.set_style(style);
        }
        bar.set_prefix(name.to_owned());
        bar.set_position(so_far.seeds);
        // Otherwise, the seeds of an earlier process would count for the estimated speed.
        bar.reset_eta();
        Progress { bar, counters }
    }

    /// Counts a seed that was run.
    pub(super) fn report(&self, report: &Report) {
        self.counters.seeds.fetch_add(1, Relaxed);
        self.counters.events.fetch_add(report.stats.events, Relaxed);
        if matches!(report.verdict, Verdict::Invalid(_)) {
            self.counters.failures.fetch_add(1, Relaxed);
        }
        self.bar.inc(1);
    }

    /// Updates the number of distinct failures after a round of seeds.
    pub(super) fn round(&self, summary: &Summary) {
        let distinct = summary.distinct.len() as u64;
        self.counters.distinct.store(distinct, Relaxed);
    }

    /// Removes the line.
    pub(super) fn finish(&self) {
        self.bar.finish_and_clear();
        LINES.remove(&self.bar);
    }
}

/// A campaign with more seeds than this only ends by its time limit, so the line shows no total. At
/// a million seeds per second, this number takes seventy years.
const SHOWN_TOTAL_MAX: u64 = 1 << 51;

impl Counters {
    fn events_per_seed(&self) -> f64 {
        let seeds = self.seeds.load(Relaxed).max(1);
        self.events.load(Relaxed) as f64 / seeds as f64
    }
}

/// Formats a number with three digits and a unit prefix, such as `12.3 M`.
fn human(number: f64) -> String {
    let mut number = number;
    for unit in ["", " k", " M"] {
        if number < 999.5 {
            return match number {
                _ if unit.is_empty() => format!("{number:.0}"),
                small if small < 99.95 => format!("{small:.1}{unit}"),
                large => format!("{large:.0}{unit}"),
            };
        }
        number /= 1000.0;
    }
    format!("{number:.1} G")
}

#[cfg(test)]
mod tests {
    use super::human;

    #[test]
    fn numbers_are_short() {
        for (number, expected) in [
            (0.0, "0"),
            (7.4, "7"),
            (999.0, "999"),
            (999.6, "1.0 k"),
            (1_234.0, "1.2 k"),
            (99_960.0, "100 k"),
            (999_400.0, "999 k"),
            (12_345_678.0, "12.3 M"),
            (2_000_000_000.0, "2.0 G"),
        ] {
            assert_eq!(human(number), expected);
        }
    }
}
