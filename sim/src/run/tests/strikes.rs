//! Strikes: faults that are bound to probes automatically.

use super::{Singles, case};
use crate::campaign::{Campaign, Hooks};
use crate::case::{Case, ProtocolEntry, Report};
use crate::fault::Injection;
use crate::run::{Script, Verdict};
use crate::span::Span;
use crate::world::{TraceDetail, TraceKind};
use splitbrain_core::{Seed, Time};
use std::path::Path;
use std::time::Duration;

/// The first fault of this source would start after the run. So all faults come from strikes.
const RARE_CRASHES: &str =
    "[[nemesis]]\nfault = 'crash'\nvictims = 'one'\nevery = '1m'\nlasting = '100ms'";

fn faults(case: &dyn Case) -> Vec<Injection> {
    (0..20).flat_map(|seed| case.run(Seed(seed), &Script::DRAWN, None).faults).collect()
}

#[test]
fn each_fault_follows_a_probe_at_once_or_soon() {
    let case = case("none", &format!("strikes = 1\n{RARE_CRASHES}"));
    let mut delays = Vec::new();
    for seed in 0..20 {
        let report = case.run(Seed(seed), &Script::DRAWN, Some(TraceDetail::Everything));
        let events = &report.trace.as_ref().unwrap().events;
        let probes = events.iter().filter(|event| matches!(event.what, TraceKind::Probe { .. }));
        for fault in &report.faults {
            let start = Time::ZERO + fault.at.0;
            delays.push(start.since(probes.clone().rfind(|probe| probe.at < start).unwrap().at));
        }
    }
    let at_once = delays.iter().filter(|&&delay| delay <= Duration::from_micros(1)).count();
    assert!(at_once > 20 && delays.len() - at_once > 5, "{delays:?}");
    assert!(delays.iter().all(|&delay| delay <= Duration::from_millis(51)), "{delays:?}");
}

#[test]
fn the_share_decides_how_many_probes_get_a_strike() {
    let count = |share| faults(&*case("none", &format!("strikes = {share}\n{RARE_CRASHES}"))).len();
    let [none, some, all] = ["0", "'1/4'", "1"].map(count);
    assert!(none == 0 && some > 0 && some < all / 2, "{none} {some} {all}");
    let without_key = case("none", RARE_CRASHES).fingerprint();
    assert_eq!(case("none", &format!("strikes = 0\n{RARE_CRASHES}")).fingerprint(), without_key);
}

#[test]
fn strikes_stay_within_the_phase_and_the_kinds_of_their_source() {
    let slow = "[[nemesis]]\nfault = 'slow'\nvictims = 'one'\nper_event = '1ms'\nevery = '1m'\nlasting = '1s'";
    let text = format!("strikes = 1\n{RARE_CRASHES}\nfrom = '1s'\nuntil = '2s'\n{slow}");
    let faults = faults(&*case("none", &text));
    assert!(faults.len() > 10);
    for Injection { at, lasting, fault } in faults {
        assert!((Span::from_secs(1)..Span::from_secs(2)).contains(&at), "{at}");
        assert!(lasting <= Span::from_millis(100) && fault.kind() == "crash", "{fault} {lasting}");
    }
}

#[test]
fn a_search_adds_no_faults_that_the_scenario_rules_out() {
    let jumps = "[[nemesis]]\nfault = 'jump'\nvictims = 'one'\nby_ms = [1, 9]\nevery = '1m'\nlasting = '40s'";
    let limited = format!("{RARE_CRASHES}\n[availability]\noutage_max = '1s'");
    for text in [&format!("{RARE_CRASHES}\nchance = 0"), jumps, &limited] {
        let on_report = &|report: &Report| assert!(report.faults.is_empty(), "{text}");
        let campaign = Campaign { seeds: 0..30, ..Campaign::default() };
        let hunt = campaign.hunt(&*case("none", text), Hooks { on_report, ..Hooks::none() });
        assert_eq!(hunt.summary.valid, 30);
    }
}

#[test]
fn the_replay_file_of_a_struck_run_repeats_it() {
    let case = case("forget", &format!("strikes = 1\n{RARE_CRASHES}"));
    let summary = Campaign { seeds: 0..10, ..Campaign::default() }.run(&*case, Hooks::none());
    assert!(!summary.failures.is_empty());
    for (seed, finding) in &summary.failures {
        let report = case.run(*seed, &Script::DRAWN, None);
        let text = case.replay_json(&report, finding).unwrap();
        let (stored, replay) = case.load_replay(&text, Path::new("replay.json")).unwrap();
        let again = stored.run(*seed, &replay.script, None);
        assert_eq!((again.digest, again.verdict), (report.digest, report.verdict));
    }
}

#[test]
fn a_search_strikes_without_the_key() {
    let case = case("forget", RARE_CRASHES);
    let campaign = Campaign { seeds: 0..40, ..Campaign::default() };
    assert_eq!(campaign.run(&*case, Hooks::none()).invalid, 0);
    let hunt = campaign.hunt(&*case, Hooks::none());
    let (number, finding) = hunt.summary.failures.first().expect("a crash loses the value");
    let again = hunt.failing_run(*number).unwrap().run(None);
    assert_eq!(again.verdict, Verdict::Invalid(finding.clone()));
}

#[test]
fn strikes_without_a_source_are_an_error_with_its_line() {
    let text = "summary = 's'\nprotocol = 'singles'\nduration = '5s'\nstrikes = '1/10'\n\
                cluster = { servers = 1 }";
    let loaded = ProtocolEntry::of::<Singles>().load("test", text, Path::new("test.toml"), &[]);
    let error = loaded.unwrap_err().to_string();
    assert!(error.starts_with("test.toml:4: strikes: no faults to use: expected a"), "{error}");
}
