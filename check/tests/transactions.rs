//! Compares all isolation levels and session guarantees with brute force, on small random
//! histories.
//!
//! `SPLITBRAIN_CASES` sets the number of histories of each kind. Without it,
//! `SPLITBRAIN_THOROUGH=1` tries twenty times as many as usual.

mod cycles;
mod history;
mod lists;
mod registers;
mod session;
mod text;
mod weak;

use crate::serial::{self, random};
use splitbrain_check::transactions::{
    Guarantee, History, Level, LevelVerdict, RegisterSettings, Report, WeakLevel, check_level,
    check_lists, check_registers, check_session, check_weak,
};
use splitbrain_check::{Budget, Verdict};

fn cases() -> u64 {
    let cases = std::env::var("SPLITBRAIN_CASES").ok();
    let default = if crate::random::is_thorough() { 3_000 } else { 150 };
    cases.map_or(default, |cases| cases.parse().expect("a number"))
}

fn words(history: &History) -> String {
    let transactions = history.transactions().iter().map(|transaction| {
        let micros = history.micros(transaction).iter();
        let micros: Vec<String> = micros.map(|micro| history.micro_words(micro)).collect();
        let (from, to) = (transaction.invoked.event, transaction.completed.map(|at| at.event));
        format!(
            "{} {from}..{to:?} {:?}: {}\n",
            transaction.process,
            transaction.status,
            micros.join("; ")
        )
    });
    transactions.collect()
}

/// Collects differences, and fails with the shortest one.
#[derive(Default)]
struct Differences {
    count: u64,
    shortest: Option<String>,
}

impl Differences {
    fn add(&mut self, seed: u64, history: &History, difference: &str) {
        self.count += 1;
        let text = format!("seed {seed}: {difference}\n{}", words(history));
        if self.shortest.as_ref().is_none_or(|shortest| text.len() < shortest.len()) {
            self.shortest = Some(text);
        }
    }
}

impl Drop for Differences {
    fn drop(&mut self) {
        if let Some(shortest) = self.shortest.take() {
            panic!("{} differences; the shortest is\n{shortest}", self.count);
        }
    }
}

/// Compares a report with brute force at all levels.
fn compare(differences: &mut Differences, seed: u64, history: &History, report: &Report) {
    for level in Level::ALL {
        let ruled_out = report.ruled_out.contains(&level);
        let reasons = report.anomalies.iter().any(|anomaly| anomaly.rules_out(level));
        if ruled_out && !reasons {
            differences.add(seed, history, &format!("{level}: no reason\n{report}"));
        }
        let Some(possible) = serial::possible(history, level) else {
            continue;
        };
        if possible == ruled_out {
            let what = if possible { "possible" } else { "impossible" };
            differences.add(seed, history, &format!("{level} is {what}\n{report}"));
        }
        let verdict = check_level(history, level, Budget::default()).expect("one kind of object");
        let is_right = match verdict {
            LevelVerdict::Proven => possible,
            LevelVerdict::NothingFound => false,
            LevelVerdict::RuledOut(report) => !possible && report.ruled_out.contains(&level),
        };
        if !is_right {
            differences.add(
                seed,
                history,
                &format!("{level} has another verdict if it is checked alone\n{report}"),
            );
        }
    }
}

#[test]
fn lists_agree_with_brute_force() {
    let mut differences = Differences::default();
    for seed in 0..cases() {
        let history = random::history(seed, true);
        let report = check_lists(&history, Budget::default()).expect("lists");
        compare(&mut differences, seed, &history, &report);
        // The budget must not change which levels are ruled out.
        let without_budget = check_lists(&history, Budget { steps: 0 }).expect("lists");
        if report.ruled_out != without_budget.ruled_out {
            differences.add(seed, &history, &format!("without a budget: {without_budget}"));
        }
    }
}

#[test]
fn registers_agree_with_brute_force() {
    let mut differences = Differences::default();
    for seed in 0..cases() {
        let history = random::history(seed, false);
        let check = |settings| check_registers(&history, settings, Budget::default());
        let usual = RegisterSettings::default();
        compare(&mut differences, seed, &history, &check(usual).expect("registers"));
        // Each setting assumes something that some levels imply. It must not change the verdict for
        // these levels.
        let sequential = RegisterSettings { sequential_keys: true, ..usual };
        let linearizable = RegisterSettings { linearizable_keys: true, ..sequential };
        for (settings, level) in [
            (sequential, Level::StrongSessionSnapshotIsolation),
            (sequential, Level::StrongSessionSerializable),
            (linearizable, Level::StrongSnapshotIsolation),
            (linearizable, Level::StrictSerializable),
        ] {
            let report = check(settings).expect("registers");
            if serial::possible(&history, level) == Some(report.ruled_out.contains(&level)) {
                differences.add(seed, &history, &format!("{level} with {settings:?}: {report}"));
            }
        }
    }
}

#[test]
fn both_definitions_of_the_levels_agree() {
    let mut differences = Differences::default();
    for seed in 0..cases() / 20 {
        let history = random::history(seed, false);
        for level in &Level::ALL[1..] {
            let possible = serial::possible(&history, *level);
            if possible != Some(serial::graphs::possible(&history, *level)) {
                differences.add(seed, &history, &format!("{level}: by states {possible:?}"));
            }
        }
    }
}

#[test]
fn weak_levels_of_lists_agree_with_brute_force() {
    let mut differences = Differences::default();
    for seed in 0..cases() {
        let history = random::history(seed, true);
        for level in [WeakLevel::ReadCommitted, WeakLevel::ReadAtomic, WeakLevel::Causal] {
            let verdict = check_weak(&history, level).expect("lists");
            if serial::weak_lists::possible(&history, level) != (verdict == Verdict::Valid) {
                differences.add(seed, &history, &format!("{level}: {verdict:?}"));
            }
        }
    }
}

#[test]
fn weak_levels_agree_with_brute_force() {
    let mut differences = Differences::default();
    for seed in 0..cases() {
        let history = random::history(seed, false);
        for level in [WeakLevel::ReadCommitted, WeakLevel::ReadAtomic, WeakLevel::Causal] {
            let verdict = check_weak(&history, level).expect("registers");
            if serial::weak::possible(&history, level) != (verdict == Verdict::Valid) {
                differences.add(seed, &history, &format!("{level}: {verdict:?}"));
            }
        }
    }
}

#[test]
fn session_guarantees_agree_with_brute_force() {
    let mut differences = Differences::default();
    for seed in 0..cases() {
        let history = random::history(seed, false);
        for guarantee in Guarantee::ALL {
            let verdict = check_session(&history, guarantee).expect("registers");
            let expected = serial::session::satisfies(&history, guarantee);
            if expected.is_some_and(|expected| expected != (verdict == Verdict::Valid)) {
                differences.add(seed, &history, &format!("{guarantee}: {verdict:?}"));
            }
        }
    }
}
