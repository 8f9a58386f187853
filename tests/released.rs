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

const COMMITS: [&str; 2] = ["598694c", "57afd724"];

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

#[test]
fn histories_are_read_and_valid() {
    for (commit, events) in COMMITS.into_iter().zip([227, 119]) {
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
    let first = Loader::new(&[]).load_with_released_summary(KERNEL, SCENARIO, &[]).unwrap();
    let cases = [first.expect("the summary has changed"), load(SCENARIO, &[]).unwrap()];
    for (commit, case) in COMMITS.into_iter().zip(cases) {
        let folder = tempfile::tempdir().unwrap();
        let copy = folder.path().join("campaign.json");
        fs::copy(file(commit, "resume-raft-swarm-0-40.json"), &copy).unwrap();
        let (_, saved) = SavedCampaign::open(&copy, &campaign, &*case).unwrap();
        assert_eq!((saved.seeds, saved.valid), (40, 40), "{commit}");
        let summary = campaign.resume(&*case, saved, Hooks::none());
        assert_eq!(summary.digest, 0x4185_058d_7dd4_8b6d, "{commit}");
    }
}
