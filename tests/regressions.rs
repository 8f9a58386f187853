//! Replays small runs that once found a bug (`regressions/*.json`). Without the bug, they must be
//! valid. `cargo zoo` checks that they still fail with the bug. The script of a run may be empty,
//! because some bugs need no faults and no operations.

use splitbrain::run::{Finding, Script, Verdict};
use splitbrain::world::TraceDetail;
use splitbrain::{Seed, Time};
use splitbrain_catalog::{load, load_replay};
use splitbrain_protocols::kv::{Compare, KeyRange, LeaseId, Op, Range, Transaction};
use std::path::Path;

#[test]
fn earlier_bugs_do_not_return() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("regressions");
    let mut files: Vec<_> = folder.read_dir().unwrap().map(|file| file.unwrap().path()).collect();
    files.sort();
    for file in files {
        let (case, replay) = load_replay(&file).unwrap();
        let report = case.run(replay.seed, &replay.script, None);
        assert_eq!(
            report.verdict,
            Verdict::Valid,
            "{} violates {} again",
            file.display(),
            replay.finding.property
        );
    }
}

/// Scenarios and replay files of the first release contain texts of probes that have changed since.
#[test]
fn a_replay_with_the_old_text_of_a_probe_reproduces_its_run() {
    let old = "a follower refused entries that did not follow on its log";
    let new = "a follower refused entries that did not match its log";
    let crash_at =
        |probe| load("raft/crash-at-probe", &[format!("nemesis.0.point={probe}")]).unwrap();
    let case = crash_at(old);
    let report = case.run(Seed(0), &Script::DRAWN, Some(TraceDetail::Notes));
    assert!(report.stats.crashes_at_a_point > 0);
    assert_eq!(report.digest, crash_at(new).run(Seed(0), &Script::DRAWN, None).digest);

    let (property, what) = ("linearizability".to_owned(), "an example".to_owned());
    let json = case.replay_json(&report, &Finding { property, what, at: Time::ZERO }).unwrap();
    assert!(json.contains(new) && !json.contains(old));
    let (case, replay) =
        case.load_replay(&json.replace(new, old), Path::new("replay.json")).unwrap();
    assert_eq!(replay.script.faults.as_ref(), Some(&report.faults));
    assert_eq!(case.run(replay.seed, &replay.script, None).digest, report.digest);
}

/// In this seed, the election timeouts are 1,000 to 1,050 ms, messages are slow, and one voter is
/// gone. The votes split ten times in a row.
#[test]
fn the_time_for_an_election_grows_with_the_drawn_timeouts() {
    let seed = Seed(303_789);
    let case = load("raft/general", &[]).unwrap();
    let report = case.run(seed, &Script::DRAWN, None);
    assert_eq!(report.verdict, Verdict::Valid);
    assert!(report.leader_after_healing_ms > Some(10_000));
    // Seeds with short timeouts keep the stated limit.
    let limit = |seed| case.scenario_json(Seed(seed))["leader_within"].clone();
    assert!((0..10).any(|seed| limit(seed) == "10s") && limit(seed.0) != "10s");

    let strict = load("raft/general", &["leader_within=1s".to_owned()]).unwrap();
    let Verdict::Invalid(finding) = strict.run(seed, &Script::DRAWN, None).verdict else {
        panic!("a deliberately short limit must not grow");
    };
    assert!(finding.what.starts_with("no leader within 1s"), "{}", finding.what);
}

/// The JSON format of operations must not change, because replay files contain it.
#[test]
fn the_format_of_store_operations_is_stable() {
    let lease = LeaseId::new(7);
    let transaction = Transaction {
        compare: vec![Compare::missing("x")],
        then: vec![Op::put("x", "1")],
        ..Transaction::default()
    };
    let put = Op::Put { key: "x".into(), value: "1".into(), lease, previous: true };
    for (op, json) in [
        (Op::put("x", "1"), r#"{"put":{"key":"x","value":"1"}}"#),
        (put, r#"{"put":{"key":"x","value":"1","lease":7,"previous":true}}"#),
        (Op::Leases, r#""leases""#),
        (
            Op::Range(Range::of(KeyRange::Prefix("a/".into())).into()),
            r#"{"range":{"keys":{"prefix":"a/"}}}"#,
        ),
        (
            Op::Transaction(transaction.into()),
            r#"{"transaction":{"compare":[{"keys":{"key":"x"},"is":"equal","to":{"version":0}}],"then":[{"put":{"key":"x","value":"1"}}]}}"#,
        ),
    ] {
        assert_eq!(serde_json::to_string(&op).unwrap(), json);
        assert_eq!(serde_json::from_str::<Op>(json).unwrap(), op);
    }
    for bad in [
        r#"{"lease-revoke":{"lease":0}}"#,
        r#"{"put":{"key":"x","value":"1","leese":7}}"#,
        r#"{"range":{"keys":{"prefix":"a/"},"limit":0}}"#,
    ] {
        assert!(serde_json::from_str::<Op>(bad).is_err(), "{bad}");
    }
}
