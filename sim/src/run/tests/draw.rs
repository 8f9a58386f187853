//! Scenarios with a `[draw]` table.

use super::Singles;
use crate::case::{Case, Change, ProtocolEntry};
use crate::run::{Script, Verdict};
use crate::world::TraceDetail;
use splitbrain_core::Seed;
use std::collections::BTreeSet;
use std::path::Path;

fn load(more: &str, sets: &[&str]) -> Result<Box<dyn Case>, String> {
    let text = format!(
        "summary = 's'\nprotocol = 'singles'\nduration = '5s'\ncluster = {{ servers = 1 }}\n{more}"
    );
    let sets: Vec<String> = sets.iter().map(ToString::to_string).collect();
    ProtocolEntry::of::<Singles>()
        .load("test", &text, Path::new("test.toml"), &sets)
        .map_err(|error| error.to_string())
}

const SOMETIMES_LIES: &str =
    "[draw]\n'settings.quirk' = ['none', 'lie']\n'network.loss' = ['0', '1/10']\n";

fn property(case: &dyn Case, seed: u64) -> Option<String> {
    match case.run(Seed(seed), &Script::DRAWN, None).verdict {
        Verdict::Invalid(finding) => Some(finding.property),
        _ => None,
    }
}

#[test]
fn a_seed_runs_the_scenario_with_the_values_that_it_draws() {
    let case = load(SOMETIMES_LIES, &[]).unwrap();
    let (honest, liar) =
        (load("", &[]).unwrap(), load("settings = { quirk = 'lie' }", &[]).unwrap());
    let mut drawn = BTreeSet::new();
    for seed in 0..40 {
        let report = case.run(Seed(seed), &Script::DRAWN, None);
        let choices = report.swarm.clone().unwrap();
        let same = if choices.contains("\"lie\"") { &liar } else { &honest };
        let plain = same.run(Seed(seed), &Script::DRAWN, None);
        // A single server sends no messages, so the drawn loss has no effect.
        assert_eq!((report.digest, &report.verdict), (plain.digest, &plain.verdict));
        drawn.insert(choices);
    }
    assert_eq!(drawn.len(), 4, "{drawn:?}");
}

#[test]
fn a_replay_contains_the_drawn_values_and_draws_nothing() {
    let case = load(SOMETIMES_LIES, &[]).unwrap();
    let seed = (0..100).find(|&seed| property(&*case, seed).is_some()).unwrap();
    let report = case.run(Seed(seed), &Script::DRAWN, Some(TraceDetail::Notes));
    let Verdict::Invalid(finding) = &report.verdict else {
        panic!("{:?}", report.verdict);
    };
    let json = case.replay_json(&report, finding).unwrap();
    let entry = ProtocolEntry::of::<Singles>();
    let (replayed, replay) = entry.load_replay(&json, Path::new("replay.json")).unwrap();
    let again = replayed.run(replay.seed, &replay.script, None);
    assert_eq!((again.digest, again.swarm), (report.digest, None));
    let fixed = case.changed(&Change::AsDrawn(Seed(seed))).unwrap();
    assert!((0..10).all(|seed| property(&*fixed, seed).is_some()));
    assert!(case.changed(&Change::RequireNothing).is_none());
}

#[test]
fn each_combination_has_the_faults_of_the_file_with_its_drawn_values() {
    let fault = "nemesis = [{ fault = 'pause', victims = 'n1', at = '1ms', lasting = '2ms' }]\n";
    let lasting_ms = |draw: &str| -> BTreeSet<u128> {
        let case = load(&format!("{fault}[draw]\n{draw}\n"), &[]).unwrap();
        let run = |seed| case.run(Seed(seed), &Script::DRAWN, None);
        (0..20).map(|seed| run(seed).faults[0].lasting.0.as_millis()).collect()
    };
    assert_eq!(lasting_ms("'network.loss' = ['0', '1/10']"), [2].into());
    assert_eq!(lasting_ms("'nemesis.0.lasting' = ['3ms', '4ms']"), [3, 4].into());
}

#[test]
fn overridden_values_are_not_drawn() {
    let case = load(SOMETIMES_LIES, &["settings.quirk=lie"]).unwrap();
    assert!((0..10).all(|seed| property(&*case, seed).is_some()));
}

#[test]
fn values_that_depend_on_each_other_are_drawn_together() {
    let together = "[draw]\nsettings = [{ quirk = 'none' }, { quirk = 'lie' }]\n";
    let choices = |sets: &[&str]| {
        let case = load(together, sets).unwrap();
        let drawn = (0..20).map(|seed| case.run(Seed(seed), &Script::DRAWN, None).swarm.unwrap());
        drawn.collect::<BTreeSet<String>>().into_iter().collect::<Vec<_>>()
    };
    let [lie, none] = ["settings = { quirk = \"lie\" }", "settings = { quirk = \"none\" }"];
    assert_eq!(choices(&[]), [lie, none]);
    assert_eq!(choices(&["settings.quirk=lie"]), [lie]);
    assert_eq!(choices(&["settings.quirk=mute"]), ["settings = {}"]);
    assert_eq!(choices(&["workload.keys=1"]), [lie, none]);
}

#[test]
fn invalid_combinations_are_rejected_when_the_scenario_is_loaded() {
    for (draw, expected) in [
        (
            "'settings.quirk' = ['none', 'snore']",
            "test.toml:5: draw: with settings.quirk = \"snore\": unknown variant `snore`",
        ),
        (
            "'settings.quirk' = []",
            "test.toml:6: draw.settings.quirk: expected at least one alternative",
        ),
        ("'summary' = ['a']", "draw.summary: expected the path of a value"),
        ("'draw.x' = [1]", "expected the path of a value"),
        ("'network.loss.x' = ['0']", "draw"),
        ("'workload.keys' = [1, 0]", "draw: with workload.keys = 0"),
        ("a = 3", "invalid type"),
    ] {
        let error = load(&format!("[draw]\n{draw}\n"), &[]).map(|_| ()).unwrap_err();
        assert!(error.contains(expected), "{draw}: {error}");
    }
    let many: Vec<String> = (1..=101).map(|number| number.to_string()).collect();
    let many = many.join(", ");
    let too_many =
        format!("[draw]\n'workload.keys' = [{many}]\n'workload.operations' = [{many}]\n");
    let error = load(&too_many, &[]).map(|_| ()).unwrap_err();
    assert!(error.contains("more than 1000 combinations"), "{error}");
}
