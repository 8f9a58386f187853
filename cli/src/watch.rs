//! Shows the runs of real programs while they go on: their virtual time on a terminal, and their logs.

use crate::logs::Logs;
use crate::progress::LINES;
use indicatif::{ProgressBar, ProgressStyle};
use splitbrain::case::{Case, OnUpdate, RunUpdate};
use splitbrain::{Seed, Time};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// The time between two changes of the line.
const REFRESH_EVERY: Duration = Duration::from_millis(100);

/// Many runs can go on at once, and only one of them has a line.
static IS_LINE_TAKEN: AtomicBool = AtomicBool::new(false);

/// Returns a scenario whose runs show their progress, and whose next run prints these logs. Both need
/// [real programs](Case::runs_programs): other scenarios stay as they are.
pub(crate) fn watched(case: Box<dyn Case>, logs: Option<Logs>) -> Box<dyn Case> {
    if logs.is_none() && LINES.is_hidden() {
        return case;
    }
    // Later runs only repeat the first one, to save and shrink it.
    let logs = Mutex::new(logs);
    let watcher = move |seed| -> OnUpdate {
        let logs = logs.lock().ok().and_then(|mut logs| logs.take());
        let mut line: Option<Line> = None;
        Box::new(move |update| {
            if let Some(logs) = &logs {
                logs.print_update(update);
            }
            if line.is_none() {
                line = Line::take(seed);
            }
            if let Some(line) = &mut line {
                line.show(update);
            }
        })
    };
    case.watched(Arc::new(watcher)).unwrap_or(case)
}

/// The line that shows how far a run is.
struct Line {
    bar: ProgressBar,
    /// The real time of the next change, since the line has appeared.
    next_change: Duration,
}

impl Line {
    fn take(seed: Seed) -> Option<Line> {
        if LINES.is_hidden() || IS_LINE_TAKEN.swap(true, Relaxed) {
            return None;
        }
        let style = ProgressStyle::with_template("{prefix} ({elapsed}): {wide_msg}");
        let style = style.unwrap_or_else(|_| ProgressStyle::default_spinner());
        let bar = ProgressBar::hidden().with_style(style).with_prefix(format!("seed {seed}"));
        Some(Line { bar: LINES.add(bar), next_change: Duration::ZERO })
    }

    fn show(&mut self, update: RunUpdate<'_>) {
        if self.bar.elapsed() < self.next_change {
            return;
        }
        self.bar.set_message(match update {
            RunUpdate::Starting(at) => format!("the services start, {at} of virtual time so far"),
            RunUpdate::Running(at, duration) if at <= Time::ZERO + duration.0 => {
                format!("at {at} of {duration}")
            }
            RunUpdate::Running(at, _) => format!("at {at}, recovery and last checks"),
            _ => return,
        });
        if self.next_change.is_zero() {
            // The real time goes on while a program computes.
            self.bar.enable_steady_tick(REFRESH_EVERY);
        }
        self.next_change = self.bar.elapsed() + REFRESH_EVERY;
    }
}

impl Drop for Line {
    fn drop(&mut self) {
        self.bar.finish_and_clear();
        LINES.remove(&self.bar);
        IS_LINE_TAKEN.store(false, Relaxed);
    }
}
