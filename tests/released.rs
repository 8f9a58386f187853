//! Opens the files that released commits have written (`released/COMMIT/`). They must work in every
//! later release, so never change them. `servers/upgrades.rs` and `server/hosts/madsim` start servers
//! with the journals.

use splitbrain::campaign::{Campaign, Hooks, SavedCampaign};
use splitbrain::check::models::key_value::KeyValue;
use splitbrain::check::{self, Budget, jsonl};
use splitbrain::run::{Script, Verdict};
use splitbrain_catalog::{KERNEL, Loader, load, load_replay};
use std::fs;
use std::path::{Path, PathBuf};

const COMMITS: [&str; 3] = ["598694c", "57afd724", "529eeecc"];

fn file(commit: &str, name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("released").join(commit).join(name)
}

#[test]
fn replays_reproduce_their_failures() {
    for commit in COMMITS {
        for name in ["bully-partition-0", "bully-partition-0-shrunk", "raft-leases"] {
            let (case, replay) =
                load_replay(&file(commit, &format!("replay-{name}.json"))).unwrap();
            let report = case.run(replay.seed, &replay.script, None);
            let Verdict::Invalid(finding) = report.verdict else {
                panic!("{commit}, {name}: {:?}", report.verdict);
            };
            assert_eq!(finding.property, replay.finding.property, "{commit}, {name}");
            // Later releases find this violation earlier, so the run is shorter.
            let expected = match (commit, name) {
                ("598694c", "raft-leases") => 0x6984_f6ce_f427_d443,
                _ => replay.digest,
            };
            assert_eq!(report.digest, expected, "{commit}, {name}");
        }
    }
}

/// The later invariant `fresh-reads` would end this run before its history is checked.
#[test]
fn a_stale_read_still_violates_linearizability() {
    let (case, replay) = load_replay(&file("57afd724", "replay-raft-stale-read.json")).unwrap();
    let text = fs::read_to_string(file("57afd724", "replay-raft-stale-read.json")).unwrap();
    // The recorded property counts, even if the scenario expects another one.
    let (finding, scenario) = text.split_once("\"expect\"").unwrap();
    let scenario = scenario.replace("linearizability", "election-safety");
    let text = format!("{finding}\"expect\"{scenario}");
    let (other, _) = case.load_replay(&text, Path::new("replay.json")).unwrap();
    let sets = ["checks.skip=['lease-exclusivity']", "expect.property=linearizability"];
    let drawn = load("raft/leases-drift-beyond", &sets.map(String::from)).unwrap();
    for (case, script) in [(case, &replay.script), (other, &replay.script), (drawn, &Script::DRAWN)]
    {
        let report = case.run(replay.seed, script, None);
        let Verdict::Invalid(finding) = report.verdict else { panic!("{:?}", report.verdict) };
        assert_eq!((finding.property.as_str(), report.digest), ("linearizability", replay.digest));
    }
}

/// The run depends on the installed etcd and on the included clients, so its digest may differ.
#[cfg(all(feature = "thorough", target_os = "linux", target_arch = "x86_64"))]
#[test]
fn a_replay_of_real_programs_opens_whole_and_runs() {
    use serde_json::{Value, json};
    use std::io::Write as _;

    /// Later releases may add keys.
    fn assert_kept(stored: &Value, loaded: &Value, path: &str) {
        let Some(keys) = stored.as_object() else { return assert_eq!(loaded, stored, "{path}") };
        for (key, value) in keys {
            assert_kept(value, &loaded[key], &format!("{path}.{key}"));
        }
    }

    let file = file("529eeecc", "replay-programs-etcd-lock.json");
    let stored: Value = serde_json::from_slice(&fs::read(&file).unwrap()).unwrap();
    let (case, replay) = splitbrain_scenarios::load_replay(&file).unwrap();
    let loaded = json!({
        "format": 1,
        "version": replay.version,
        "name": replay.scenario,
        "engine": case.engine(),
        "seed": replay.seed,
        "digest": format!("{:016x}", replay.digest),
        "finding": replay.finding,
        "faults": replay.script.faults,
        "operations": replay.script.operations,
        "scenario": case.scenario_json(replay.seed),
    });
    assert_kept(&stored, &loaded, "replay");

    if let Err(reason) = case.check_machine() {
        assert!(std::env::var_os("SPLITBRAIN_ALL_TESTS").is_none(), "{reason}");
        // The test harness would hide the output of `eprintln!`.
        let _ = writeln!(std::io::stderr(), "\n*** the replay of etcd: SKIPPED: {reason}\n");
        return;
    }
    let report = case.run(replay.seed, &replay.script, None);
    assert_eq!(Some(report.faults), replay.script.faults);
    assert!(report.stats.ops_ok >= 20, "{:?}", report.stats);
    // The bug needs an exact order of events, and newer versions of etcd do not have it.
    match report.verdict {
        Verdict::Valid => {}
        Verdict::Invalid(finding) => assert_eq!(finding.property, replay.finding.property),
        Verdict::Unknown(reason) => panic!("{reason:?}"),
    }
}

#[test]
fn histories_are_read_and_valid() {
    let counts: [usize; COMMITS.len()] = [227, 119, 119];
    for (commit, events) in COMMITS.into_iter().zip(counts) {
        let bytes = fs::read(file(commit, "history-raft.jsonl")).unwrap();
        let history = jsonl::read(&bytes[..]).unwrap();
        assert_eq!(history.len(), events, "{commit}");
        let verdict = check::check(&KeyValue, &history, Budget { steps: 1_000_000 }).unwrap();
        assert!(matches!(verdict, check::Verdict::Valid), "{commit}: {verdict:?}");
    }
}

#[test]
fn saved_campaigns_are_resumed() {
    const SCENARIO: &str = "raft/swarm";
    let campaign = Campaign { seeds: 0..40, tell_apart: 25, ..Campaign::default() };
    for commit in COMMITS {
        let case = if commit == "598694c" {
            let first = Loader::new(&[]).load_with_released_summary(KERNEL, SCENARIO, &[]);
            first.unwrap().expect("the summary has changed")
        } else {
            load(SCENARIO, &[]).unwrap()
        };
        let folder = tempfile::tempdir().unwrap();
        let copy = folder.path().join("campaign.json");
        fs::copy(file(commit, "resume-raft-swarm-0-40.json"), &copy).unwrap();
        let (_, saved) = SavedCampaign::open(&copy, &campaign, &*case).unwrap();
        assert_eq!((saved.seeds, saved.valid), (40, 40), "{commit}");
        let summary = campaign.resume(&*case, saved, Hooks::none());
        assert_eq!(summary.digest, 0x4185_058d_7dd4_8b6d, "{commit}");
    }
}
