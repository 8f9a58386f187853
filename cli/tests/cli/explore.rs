//! `splitbrain explore` chooses scopes, keeps the given limits, and prints commands that work.

use super::Sandbox;
use serde_json::Value;

/// The fields that describe the scope that decides the verdict.
const FIELDS: &str = "scenario nodes operations timers crashes duplicates result complete states \
                      steps_max property what steps";

/// Returns the JSON object and the exit status.
fn explore(arguments: &str) -> (Value, i32) {
    let line = format!("explore {arguments} --json");
    Sandbox::new().json(&line.split(' ').collect::<Vec<_>>())
}

/// Runs the command that a result names.
fn follow(object: &Value) -> (Value, i32) {
    explore(object["command"].as_str().unwrap().strip_prefix("splitbrain explore ").unwrap())
}

fn scopes(object: &Value) -> &[Value] {
    object["scopes"].as_array().unwrap()
}

#[track_caller]
fn assert_same_verdict((a, a_status): &(Value, i32), (b, b_status): &(Value, i32)) {
    assert_eq!(a_status, b_status);
    for field in FIELDS.split_whitespace() {
        assert_eq!(a.get(field).unwrap(), &b[field], "{field}");
    }
}

/// Scripts rely on the scope with 3 servers and 1 operation.
#[test]
fn without_a_violation_the_default_scope_decides() {
    for (scenario, states_max, status) in
        [("raft/healthy", 1000, 0), ("paxos/single", 1000, 0), ("paxos/mixed", 20, 3)]
    {
        let many = explore(&format!("{scenario} --max-states {states_max}"));
        let one = explore(&format!("{scenario} --max-states {states_max} --nodes 3"));
        assert_eq!(many.1, status, "{scenario}");
        assert_same_verdict(&many, &one);
        assert!(scopes(&many.0).len() > 3, "{scenario}");
        assert_eq!(scopes(&one.0).len(), 1, "{scenario}");
    }
}

#[test]
fn the_printed_command_repeats_the_violation_in_the_smallest_scope() {
    let found = explore("bully/healthy --seed 7 --set duration=9s");
    assert_eq!((&found.0["nodes"], found.1), (&2.into(), 1));
    assert_eq!(scopes(&found.0).last().unwrap()["result"], "invalid");
    assert!(found.0["command"].as_str().unwrap().ends_with("--seed 7 --set duration=9s"));
    assert_same_verdict(&found, &follow(&found.0));
}

#[test]
fn the_next_scope_gets_further_and_threads_do_not_matter() {
    let (object, _) = explore("raft/healthy --max-states 1000 --jobs 1");
    assert_eq!(object, explore("raft/healthy --max-states 1000 --jobs 3").0);
    let (next, _) = follow(&object);
    let limits = ["nodes", "operations", "timers", "crashes", "duplicates"];
    let is_next = |scope: &&Value| limits.iter().all(|limit| scope[limit] == next[limit]);
    let before = scopes(&object).iter().find(is_next).unwrap();
    assert_eq!((&before["complete"], &next["complete"]), (&false.into(), &true.into()));
}

#[test]
fn grow_keeps_the_given_limits() {
    let (object, _) = explore("paxos/mixed --grow --nodes 2 --crashes 1 --max-states 1000");
    assert!(scopes(&object).iter().all(|scope| scope["nodes"] == 2 && scope["crashes"] == 1));
    assert!(scopes(&object).iter().any(|scope| scope["timers"] == 2));
}

#[test]
fn the_settings_determine_the_scopes_and_the_suggestions() {
    let operations = |scope: &Value| scope["operations"].as_array().unwrap().len();
    let suggested = |object: &Value| -> Vec<String> {
        let all = object["suggested_settings"].as_array().unwrap().iter();
        all.map(|it| format!("--set {}", it["set"].as_str().unwrap())).collect()
    };
    let leases = "raft/healthy --grow --nodes 1 --max-states 1000 --set settings.reads=lease";
    let (object, _) = explore(leases);
    assert_eq!(scopes(&object).iter().map(operations).max(), Some(1));
    assert_eq!(suggested(&object).len(), 3);
    let (object, _) = explore(&format!("{leases} {}", suggested(&object).join(" ")));
    assert!(scopes(&object).iter().any(|scope| operations(scope) == 2));
    assert_eq!(suggested(&object), [""; 0]);
    let (object, _) = explore("raft/healthy --max-states 100 --set settings.voters=4");
    assert!(scopes(&object).iter().all(|scope| scope["nodes"].as_u64() >= Some(4)));
}
