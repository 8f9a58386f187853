//! Runs every workload against correct systems and systems with bugs.

use super::systems::{Run, System};
use super::*;
use std::collections::BTreeSet;

const RUN: Run = Run { seed: 0, operations: 200, has_faults: true };
const WITHOUT_FAULTS: Run = Run { has_faults: false, ..RUN };

/// Returns every workload, and variants with options and special operations.
fn generators() -> Vec<Generator> {
    let variants = [
        create("key-value", &Value::Null, "mix = { compare_and_set = '1/4', delete = '1/8' }"),
        create("set", &Value::Null, "mix = { read = '1/10' }"),
        create("queue", &json!({ "duplicates": true }), ""),
        create("queue", &json!({ "ordered": true }), ""),
    ];
    NAMES.iter().map(|name| generator(name)).chain(variants.map(Result::unwrap)).collect()
}

#[test]
fn a_correct_system_is_valid_with_any_part_of_a_script() {
    for generator in generators() {
        let checker = generator.checker(None).unwrap();
        assert_eq!(violation(&checker, &History::new()), None);
        for seed in 0..3 {
            let run = Run { seed, ..RUN };
            let (history, mut script) = run.of(&generator, System::default(), None);
            assert_eq!(violation(&checker, &history), None, "{generator:?}");
            assert!(is_valid_as_file(&checker, &history), "{generator:?}");
            let mut rng = splitbrain_core::Seed(seed).stream(splitbrain_core::Purpose::Workload(0));
            while !script.is_empty() {
                script.retain(|_| rng.index(3) == 0);
                let (history, _) = run.of(&generator, System::default(), Some(&script));
                assert_eq!(violation(&checker, &history), None, "{generator:?}");
            }
        }
    }
}

#[test]
fn a_bug_is_found_and_its_operations_are_marked() {
    for generator in generators() {
        let checker = generator.checker(None).unwrap();
        let system = System::with(|system| system.has_bug = true);
        let (history, _) = WITHOUT_FAULTS.of(&generator, system, None);
        let (what, marked) = violation(&checker, &history).expect(generator.name);
        assert!(!marked.is_empty(), "{what}");
        let operations = history.operations().unwrap();
        for operation in marked.iter().map(|position| &operations[*position]) {
            let start_ms = operation.invoked.time_ns / 1_000_000;
            let words = format!("by {} (0.{start_ms:03}s..", operation.process);
            assert!(what.contains(&words), "{words} in {what}");
        }
        assert!(!is_valid_as_file(&checker, &history), "{generator:?}");
    }
}

#[test]
fn the_options_of_a_queue_select_its_guarantees() {
    let is_valid = |options: Value, change: fn(&mut System)| {
        let generator = create("queue", &options, "").unwrap();
        let (history, _) = WITHOUT_FAULTS.of(&generator, System::with(change), None);
        let checker = generator.checker(None).unwrap();
        let is_valid = violation(&checker, &history).is_none();
        assert_eq!(is_valid_as_file(&checker, &history), is_valid);
        is_valid
    };
    assert!(!is_valid(json!({}), |system| system.redelivers = true));
    assert!(is_valid(json!({ "duplicates": true }), |system| system.redelivers = true));
    assert!(is_valid(json!({}), |system| system.is_stack = true));
    assert!(!is_valid(json!({ "ordered": true }), |system| system.is_stack = true));
}

#[test]
fn only_the_last_empty_answer_of_a_queue_shows_a_loss() {
    let checker = generator("queue").checker(None).unwrap();
    let enqueue = (0, 1, json!({ "f": "enqueue", "element": 1 }), json!({}));
    let empty = (2, 3, json!({ "f": "dequeue" }), json!({}));
    let last = |at, answer| (at, at + 1, json!({ "f": "dequeue", "final": true }), answer);
    let marked = |rest: &[Timed]| {
        let operations = [&[enqueue.clone(), empty.clone()], rest].concat();
        violation(&checker, &history(&operations)).map(|(_, marked)| marked)
    };
    assert_eq!(marked(&[]), None);
    assert_eq!(marked(&[last(4, json!({}))]), Some(vec![0]));
    let from_another_server = last(6, json!({ "element": 1 }));
    assert_eq!(marked(&[last(4, json!({})), from_another_server, last(8, json!({}))]), None);
    assert_eq!(marked(&[last(4, json!({ "element": 9 }))]), Some(vec![2]));
}

#[test]
fn the_first_read_of_a_bank_must_already_have_the_total() {
    let checker = create("bank", &json!({ "accounts": 2 }), "").unwrap().checker(None).unwrap();
    let judged = |balances: Value| {
        let read = (0, 1, json!({ "f": "read" }), json!({ "balances": balances }));
        violation(&checker, &history(&[read]))
    };
    assert_eq!(judged(json!([150, 50])), None);
    for (balances, problem) in [
        (json!([100, 99]), "has a total of 199, expected 200"),
        (json!([201, -1]), "has -1 in 1"),
        (json!([100, null]), "has no balance for 1"),
    ] {
        let (what, marked) = judged(balances).unwrap();
        assert!(what.ends_with(problem) && marked == [0], "{what}");
    }
}

#[test]
fn the_level_decides_whether_write_skew_is_a_violation() {
    for (name, write, nothing) in
        [("list-append", "append", json!([])), ("rw-register", "w", Value::Null)]
    {
        let transaction = |read, written, value| {
            let op = json!({ "f": "txn", "value": [["r", read, null], [write, written, value]] });
            (0, 1, op, json!({ "value": [["r", read, nothing], [write, written, value]] }))
        };
        let skew = history(&[transaction("k1", "k2", 1), transaction("k2", "k1", 2)]);
        for (level, is_valid) in
            [(None, false), (Some("serializable"), false), (Some("snapshot-isolation"), true)]
        {
            let checker = generator(name).checker(level).unwrap();
            assert_eq!(violation(&checker, &skew).is_none(), is_valid, "{name} {level:?}");
            assert_eq!(is_valid_as_file(&checker, &skew), is_valid);
        }
    }
}

#[test]
fn a_check_that_proves_nothing_has_no_verdict() {
    for (name, level, budget_steps, reason) in [
        ("rw-register", "monotonic-writes", BUDGET_STEPS, "does not prove"),
        ("key-value", "linearizable", 0, "gave up"),
    ] {
        let spec = if name == "key-value" { "mix = { delete = '1/4' }" } else { "" };
        let generator = create(name, &Value::Null, spec).unwrap();
        let (history, _) = RUN.of(&generator, System::default(), None);
        let judgement =
            generator.checker(Some(level)).unwrap().judge(&history, budget_steps).judgement;
        assert!(
            matches!(&judgement, Judgement::Unknown(text) if text.contains(reason)),
            "{judgement:?}"
        );
    }
}

#[test]
fn keys_are_retired_and_all_written_keys_are_read_at_the_end() {
    let generator = create("list-append", &json!({ "writes_per_key": 3 }), "").unwrap();
    let (history, started) = RUN.of(&generator, System::default(), None);
    let steps = |op: &Value| op["value"].as_array().unwrap().clone();
    let keys = |steps: Vec<Value>| steps.iter().map(|step| step[1].to_string()).collect::<Vec<_>>();
    let appends = started.iter().flat_map(steps).filter(|step| step[0] == "append");
    let written = BTreeSet::from_iter(keys(appends.collect()));
    let finals = generator.final_operations(&started);
    let mut read = keys(finals.iter().flat_map(steps).collect());
    read.sort();
    assert!(finals.len() > 1 && read.iter().eq(&written));
    let answers = history.events().iter().filter_map(|event| match &event.what {
        What::Ok(answer) => Some(steps(answer)),
        _ => None,
    });
    assert_eq!(answers.flatten().filter_map(|step| Some(step[2].as_array()?.len())).max(), Some(3));
}

#[test]
fn a_bug_is_found_among_unknown_outcomes() {
    // The history is longer than the part from which `splitbrain check` detects its form.
    let run = Run { operations: 1500, ..RUN };
    for generator in NAMES.iter().map(|name| generator(name)) {
        let (history, _) = run.of(&generator, System::with(|system| system.has_bug = true), None);
        let found = violation(&generator.checker(None).unwrap(), &history);
        assert!(found.is_some(), "{}", generator.name);
    }
}
