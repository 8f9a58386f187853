//! The rules and the formats of `key-value`, `set` and `lock`, which replay files depend on.

use super::*;
use proptest::collection::vec;
use proptest::prelude::{any, prop_assert_eq, proptest};

fn what(name: &str, operations: &[Timed]) -> Option<String> {
    violation(&generator(name).checker(None).unwrap(), &history(operations)).map(|(what, _)| what)
}

fn acquire(start: u64, end: u64, owner: u64, fence: Option<u64>) -> Timed {
    (start, end, json!({ "f": "acquire", "owner": owner }), json!({ "fence": fence }))
}

fn release(start: u64, owner: u64, held: bool) -> Timed {
    (start, start + 1, json!({ "f": "release", "owner": owner }), json!({ "held": held }))
}

#[test]
fn a_stale_read_is_a_violation_unless_the_write_may_be_lost() {
    let put = |answer| (0, 1, json!({ "f": "put", "key": "k1", "value": "1" }), answer);
    let get = (2, 3, json!({ "f": "get", "key": "k1" }), json!({ "value": null }));
    let stale = [put(json!({})), get.clone()];
    assert!(what("key-value", &stale).is_some());
    assert_eq!(what("key-value", &[put(Value::Null), get]), None);
    let sequential = generator("key-value").checker(Some("sequential")).unwrap();
    assert_eq!(violation(&sequential, &history(&stale)), None);
}

#[test]
fn a_set_may_only_lose_elements_that_it_has_not_confirmed() {
    let add = |element, answer| (0, 1, json!({ "f": "add", "element": element }), answer);
    let read = (2, 3, json!({ "f": "read" }), json!({ "elements": [] }));
    let lost = what("set", &[add(1, json!({})), add(2, json!({})), read.clone()]).unwrap();
    assert!(lost.starts_with("1 is lost") && lost.ends_with("2 elements are lost in all"));
    assert_eq!(what("set", &[add(1, Value::Null), read]), None);
}

#[test]
fn a_second_grant_is_only_a_violation_if_the_first_one_has_not_expired() {
    let run =
        |held| what("lock", &[acquire(0, 1, 1, None), acquire(2, 3, 2, None), release(4, 1, held)]);
    assert!(run(true).is_some());
    assert_eq!(run(false), None);
}

#[test]
fn fencing_tokens_must_grow() {
    let run = |start, fence| {
        what("lock", &[acquire(0, 5, 1, Some(7)), acquire(start, 9, 2, Some(fence))])
    };
    assert!(run(1, 7).is_some() && run(6, 6).is_some());
    assert_eq!((run(1, 6), run(6, 8)), (None, None));
}

#[test]
fn a_release_without_its_grant_is_no_violation() {
    let operations = [acquire(0, 1, 1, None), release(2, 9, true), release(4, 1, true)];
    assert_eq!(what("lock", &operations), None);
}

proptest! {
    #[test]
    fn the_written_history_of_a_lock_has_the_same_verdict(
        has_fences: bool,
        holders in vec((0..20u64, 1..8u64, 1..8u64, 0..9u64, any::<bool>()), 1..5),
    ) {
        let mut operations = Vec::new();
        for (owner, (start, wait, hold, fence, held)) in (1..).zip(holders) {
            operations.push(acquire(start, start + wait, owner, has_fences.then_some(fence)));
            operations.push(release(start + wait + hold, owner, held));
        }
        let checker = generator("lock").checker(None).unwrap();
        let is_valid = is_valid_as_file(&checker, &history(&operations));
        prop_assert_eq!(is_valid, what("lock", &operations).is_none());
    }
}

#[test]
fn draws_lines_and_files_are_stable() {
    let mut text = String::new();
    for (name, spec) in [
        ("key-value", "keys = 2\nmix = { compare_and_set = '1/3', delete = '1/6' }"),
        ("set", "mix = { read = '1/4' }"),
        ("lock", ""),
    ] {
        let generator = create(name, &Value::Null, spec).unwrap();
        let run = systems::Run { seed: 1, operations: 8, has_faults: false };
        let (history, started) = run.of(&generator, systems::System::default(), None);
        text.extend(started.iter().map(|op| generator.line(op) + "\n"));
        text += &file(&generator.checker(None).unwrap(), &history);
    }
    insta::assert_snapshot!(text);
}
