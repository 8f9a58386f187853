//! Tests of files that leave something out: invocations, processes, keys, values or outcomes.

use super::{history, import};
use splitbrain_check::Verdict;
use splitbrain_check::formats::{self, Consistency, Demand, Fail, Proof, check_named};

/// Returns the proof of a valid history, or `None` if it is invalid.
fn proof(text: &str, name: &str) -> Option<Proof> {
    let conclusion = check_named(text.as_bytes(), name, &Demand::default());
    let conclusion = conclusion.unwrap_or_else(|error| panic!("{name}: {error}\n{text}"));
    match conclusion.judgement.verdict {
        Verdict::Valid => Some(conclusion.proof),
        Verdict::Invalid(_) => None,
        Verdict::Unknown(reason) => panic!("{reason}\n{text}"),
    }
}

fn error(text: &str) -> String {
    let all = formats::candidates(None, None);
    formats::import(|| Ok(text.as_bytes()), None, &all, Fail::Dropped).unwrap_err().to_string()
}

#[test]
fn completions_keep_the_order_of_their_process() {
    let levels =
        ["linearizable", "sequential", "strict-serializable", "causal", "read-your-writes"];
    for (client, level) in
        ["0", "7", "\"ann\""].into_iter().flat_map(|one| levels.map(|l| (one, l)))
    {
        let text = |read| {
            history(&format!("{client} ok write 4; {client} ok write 5; {client} ok read {read}"))
        };
        assert_eq!(proof(&text(4), level), None, "{client} at {level}");
        assert_eq!(proof(&text(5), level), Some(Proof::Complete), "{client} at {level}");
    }
    // A client with a name is no nemesis, even if its first operation timed out.
    let timeout = history("\"ann\" info write 4; \"chaos\" info kill; \"bob\" ok read 4");
    assert_eq!(proof(&timeout, "sequential"), Some(Proof::Complete));
}

#[test]
fn an_unknown_order_proves_nothing() {
    let text = history("nil ok write 4; nil ok write 5; nil ok read 4");
    for level in ["linearizable", "sequential", "read-your-writes"] {
        assert_eq!(proof(&text, level), Some(Proof::Unordered), "{level}");
    }
    assert_eq!(proof(&text, "serializable"), Some(Proof::Complete));
    let two = history("0 ok write 4; 0 ok write 5; 1 ok read 4");
    assert_eq!(proof(&two, "linearizable"), Some(Proof::Unordered));
    assert_eq!(proof(&two, "sequential"), Some(Proof::Complete));
    let mixed = history("nil ok write 3; 0 ok write 4; 0 ok write 5; 0 ok read 4");
    assert_eq!(proof(&mixed, "linearizable"), None);
    let continued = history("0 ok write 4; 0 info write 6; 0 ok read 4");
    assert_eq!(proof(&continued, "read-your-writes"), Some(Proof::SplitSessions));
    assert_eq!(proof(&continued, "linearizable"), Some(Proof::Complete));
}

#[test]
fn a_read_of_an_absent_text_can_return_nil() {
    let (read, append) =
        ("0 invoke get [k nil]; 0 ok get [k nil]", "0 invoke append [k \"a\"]; 0 ok append");
    for name in ["linearizable", "sequential", "strings", "key-value"] {
        let text = history(&format!("{read}; {append}; 0 invoke get [k nil]; 0 ok get [k \"a\"]"));
        assert_eq!(proof(&text, name), Some(Proof::Complete), "{name}");
        assert_eq!(proof(&history(&format!("{append}; {read}")), name), None, "{name}");
    }
    let native = r#"{"time_ns":1,"process":0,"type":"invoke","f":"get","key":"k"}
                    {"time_ns":2,"process":0,"type":"ok","value":null}"#;
    assert_eq!(proof(native, "strings"), Some(Proof::Complete));
    // After a write of the empty string, the key exists.
    let emptied = history(&format!("{append}; 0 invoke put [k \"\"]; 0 ok put; {read}"));
    assert_eq!(proof(&emptied, "linearizable"), None);
}

#[test]
fn a_read_of_an_absent_counter_can_return_nil() {
    let (read, add) = ("0 invoke read; 0 ok read", "0 invoke increment; 0 ok increment");
    for name in ["linearizable", "counter-bounds"] {
        assert!(proof(&history(&format!("{read}; {add}")), name).is_some(), "{name}");
        assert_eq!(proof(&history(&format!("{add}; {read}")), name), None, "{name}");
    }
}

#[test]
fn an_operation_without_a_key_is_an_error_if_others_have_one() {
    let in_field = r#"{"process":0,"type":"invoke","f":"get","key":"k"}
{"process":0,"type":"ok","f":"get","value":null}
{"process":0,"type":"invoke","f":"put","value":"b"}
{"process":0,"type":"ok"}"#;
    let native = in_field
        .replace("{\"process", "{\"time_ns\":1,\"process")
        .replace("\"ok\",\"f\":\"get\"", "\"ok\"");
    let in_value = history("0 invoke read [k nil]; 0 ok read [k nil]; 0 invoke put 2; 0 ok put 2");
    let completions = history("0 ok write [k 1]; 0 ok read [k 1]; 0 ok put 2");
    let records = r#"{"f":"put","key":"k","value":1,"start":1,"end":2}
{"f":"get","key":"k","value":1,"start":3,"end":4}
{"f":"put","value":2,"start":5,"end":6}"#;
    let with_nil = in_field.replace("\"put\",", "\"put\",\"key\":null,");
    for text in [in_field, &native, &in_value, &completions, records, &with_nil] {
        let error = error(text);
        assert!(
            error.starts_with("line 3, column 1: ") && error.contains("key"),
            "{error}\n{text}"
        );
    }
    insta::assert_snapshot!(error(in_field), @"line 3, column 1: `put` has no key: expected one, as in the other operations, in the field `key` or in the value [key value] (the nearest model is key-value)");
    // The start of the file, from which the model is guessed, ends within a record.
    let (keyed, keyless) = records.rsplit_once('\n').unwrap();
    let long = format!("{keyed}\n").repeat(1_100) + keyless;
    assert!(error(&long).starts_with("line 2201, column 1: `put` has no key"), "{}", error(&long));
    // The first key comes after the part of the file from which the model is guessed.
    let late = history("0 invoke put 1; 0 ok put 1").repeat(2_000)
        + "{:process 0, :type :invoke, :f :get, :key k}";
    assert!(error(&late).starts_with("line 1, column 1: `put` has no key"), "{}", error(&late));
}

#[test]
fn lists_have_weak_levels() {
    let text = history(
        "0 ok txn [[:append a 1]]; 1 ok txn [[:r a [1]] [:append b 2]]; 2 ok txn [[:r b [2]]]; 2 ok txn [[:r a []]]",
    );
    assert_eq!(proof(&text, "read-atomic"), Some(Proof::Complete));
    let conclusion = check_named(text.as_bytes(), "causal", &Demand::default()).unwrap();
    let Verdict::Invalid(wrong) = conclusion.judgement.verdict else { panic!("{conclusion:?}") };
    insta::assert_snapshot!(wrong.what, @r"
    no order of commits agrees with causal consistency:
      1. {append a 1} by p0 (0.000s..0.000s)
         before 2: the next one read from it
      2. {read a -> [1], append b 2} by p1 (0.000s..0.000s)
         before 3: the next one read from it
      3. {read b -> [2]} by p2 (0.000s..0.000s)
         before 4: its process invoked the next one later
      4. {read a -> []} by p2 (0.000s..0.000s)
         before 1: it saw a without what the next one appended
    ");
    let error =
        |name| check_named(text.as_bytes(), name, &Demand::default()).unwrap_err().to_string();
    assert!(
        error("monotonic-reads")
            .starts_with("list-append does not support the level monotonic-reads: ")
    );
    assert!(error("casual").ends_with("expected the name of a model or a level, found `casual`"));
    assert!(
        Consistency::all().all(|level| formats::candidates(Some(level.name()), None).is_empty())
    );
}

#[test]
fn a_dequeue_of_unknown_outcome_explains_one_lost_element() {
    let enqueues = "0 invoke enqueue 1; 0 ok enqueue 1; 0 invoke enqueue 2; 0 ok enqueue 2";
    let text = |drained| {
        history(&format!(
            "{enqueues}; 1 invoke dequeue; 1 info dequeue; 0 invoke drain; 0 ok drain {drained}"
        ))
    };
    assert_eq!(proof(&text("[2]"), "total-queue"), Some(Proof::Incomplete));
    let text = text("[]");
    let imported = import(text.as_bytes(), None, None);
    let demand = Demand::default();
    let judgement = imported.reading.judge(&demand).unwrap();
    let Verdict::Invalid(wrong) = &judgement.verdict else { panic!("{judgement:?}") };
    insta::assert_snapshot!(wrong.what.lines().next().unwrap(), @"2 elements are missing, and dequeues of unknown outcome can have taken only 1 of them");
    // The file has no batches, so no model with batches is a second opinion.
    let (open, asked) = (|| Ok(text.as_bytes()), (&demand, &formats::Initial::Model));
    let other =
        formats::second_opinion(open, None, imported.known, Ok(&judgement), Fail::Dropped, asked);
    assert!(other.unwrap().is_none());
}

#[test]
fn the_type_of_an_event_in_a_log_may_have_capitals() {
    let stale = "0 :invoke :write 1\n0 :ok :write 1\n1 :invoke :read nil\n1 :OK :read nil\n";
    assert_eq!(proof(stale, "register"), None);
}
