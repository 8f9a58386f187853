//! Prints what a seed of each system in `scenarios/programs` costs, and where this time goes.
//!
//! `cargo bench -p splitbrain-programs --bench costs -- [SEEDS] [NAME..]`. All times are processor times. They
//! include the seeds that the campaign runs twice.

use splitbrain::Seed;
use splitbrain::campaign::{Campaign, Hooks};
use splitbrain::case::Case;
use splitbrain::run::Script;
use splitbrain::world::{Trace, TraceDetail};
use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

/// The scenarios without a violation. Each runs another system.
const SYSTEMS: [&str; 5] = ["etcd", "postgresql", "redis", "sqlite", "zookeeper"];

/// `USER_HZ`, the unit of `/proc/self/stat`.
const TICKS_PER_SECOND: f64 = 100.0;

const KINDS_SHOWN: usize = 5;

/// The seconds of this process in user code and in the kernel, and then those of the programs.
fn used_seconds() -> Vec<f64> {
    let text = fs::read_to_string("/proc/self/stat").expect("this is Linux");
    let fields = text.rsplit(") ").next().unwrap_or_default().split(' ');
    fields
        .skip(11)
        .take(4)
        .filter_map(|it| it.parse().ok())
        .map(|it: f64| it / TICKS_PER_SECOND)
        .collect()
}

/// The number of recorded calls in seed 0, and their most frequent kinds.
fn calls(case: &dyn Case) -> (usize, String) {
    let trace = case.run(Seed(0), &Script::DRAWN, Some(TraceDetail::Everything)).trace;
    let mut counts = BTreeMap::<&str, usize>::new();
    for call in trace.iter().flat_map(Trace::system_calls) {
        *counts.entry(call.name).or_default() += 1;
    }
    let mut counts = Vec::from_iter(counts);
    counts.sort_by_key(|(_, count)| std::cmp::Reverse(*count));
    let most = counts.iter().take(KINDS_SHOWN).map(|(name, count)| format!("{name} {count}"));
    (counts.iter().map(|(_, count)| count).sum(), most.collect::<Vec<_>>().join(", "))
}

fn measure(name: &str, seeds: u64) -> Result<String, String> {
    let file =
        Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("../../scenarios/programs/{name}.toml"));
    let text = fs::read_to_string(&file).map_err(|error| format!("{}: {error}", file.display()))?;
    let case = load(name, &text, &file)?;
    case.check_machine()?;
    let before = used_seconds();
    Campaign { seeds: 0..seeds, ..Campaign::default() }.run(&*case, Hooks::none());
    let used: Vec<f64> =
        used_seconds().iter().zip(before).map(|(after, before)| after - before).collect();
    let total: f64 = used.iter().sum();
    let [programs, supervisor, kernel] =
        [used[2], used[0], used[1] + used[3]].map(|it| 100.0 * it / total);
    let (count, kinds) = calls(&*case);
    let per_seed = total / seeds as f64;
    Ok(format!(
        "{per_seed:6.2} {programs:7.0} % {supervisor:9.0} % {kernel:5.0} % {count:8}  {kinds}"
    ))
}

#[cfg(all(target_os = "linux", target_arch = "x86_64"))]
fn load(name: &str, text: &str, file: &Path) -> Result<Box<dyn Case>, String> {
    splitbrain_programs::PROTOCOL.load(name, text, file, &[]).map_err(|error| error.to_string())
}

#[cfg(not(all(target_os = "linux", target_arch = "x86_64")))]
fn load(_: &str, _: &str, _: &Path) -> Result<Box<dyn Case>, String> {
    Err("expected Linux on x86-64".to_owned())
}

fn main() {
    let words: Vec<String> =
        std::env::args().skip(1).filter(|word| !word.starts_with('-')).collect();
    let (numbers, names): (Vec<&str>, Vec<&str>) =
        words.iter().map(String::as_str).partition(|word| word.parse::<u64>().is_ok());
    let seeds = numbers.first().and_then(|word| word.parse().ok()).unwrap_or(16).max(1);
    println!(
        "{:20} s/seed  programs  supervisor  kernel    calls  most frequent",
        format!("{seeds} seeds")
    );
    for name in if names.is_empty() { &SYSTEMS[..] } else { &names } {
        println!("{name:20} {}", measure(name, seeds).unwrap_or_else(|error| error));
    }
}
