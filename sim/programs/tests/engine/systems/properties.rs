//! Commands that check a system, and assertions in its programs.

use super::{WEB, assert_contains, load, run};
use splitbrain::campaign::ExpectationResult;
use splitbrain::run::{Coverage, Verdict};

const CRASH: &str = "[[nemesis]]\nfault = 'crash'\nvictims = 'web'\nat = '1s'\nlasting = '3s'\n";

#[test]
fn a_failure_has_the_name_and_the_message_of_the_user() {
    let driver = "[drivers.d]\ncommand = 'sleep 3; echo 52 > {shared}/twice'\n";
    let property = "[properties.charged-once]\nevery = '1s'\n\
        always = 'test ! -e {shared}/twice || { echo \"order $(cat {shared}/twice) (of 9) was charged twice\"; exit 1; }'";
    let run = run(&format!("{WEB}{CRASH}{driver}{property}"));
    let finding = run.violates("charged-once");
    assert_eq!(finding.what, "order 52 (of 9) was charged twice");
    assert!((3_000..4_100).contains(&(finding.at.as_nanos() / 1_000_000)), "{}", finding.at);
}

#[test]
fn a_check_that_cannot_reach_the_system_is_no_violation() {
    let run = run(&format!("{WEB}{CRASH}[properties.up]\nalways = 'CURL web/name'\nevery = '1s'"))
        .valid();
    let check = &run.coverage.checks["up"];
    assert!(check.inconclusive >= 1 && check.passed >= 2, "{check:?}");
}

#[test]
fn a_check_that_never_has_a_result_is_not_valid() {
    for command in ["exit 75;", "CURL web:81", "sleep 999"] {
        let run = run(&format!("{WEB}{CRASH}[properties.p]\nalways = '{command}'"));
        assert_contains(
            &run.violates("convergence").what,
            "p cannot be checked after the faults have ended",
        );
    }
    // The server has answered, so this is a result.
    run(&format!("{WEB}[properties.p]\nat_end = 'CURL web/missing'")).violates("p");
}

#[test]
fn eventually_waits_for_its_time_after_the_faults() {
    let late =
        "[services.late]\ncommand = 'sleep 15; touch {data}/done; exec WEB'\nready = 'true'\n";
    let property =
        "[properties.done]\neventually = 'CURL late/done || { echo about: it; exit 1; }'\n";
    run(&format!("{late}{property}within = '20s'"))
        .valid()
        .logs(&["does not hold yet", "done holds"]);
    run(&format!("{late}{property}within = '5s'")).violates("done");
}

fn reporting(assertions: &[&str]) -> String {
    let line = |it: &&str| format!(r#"{{"antithesis_assert":{{{it}}}}}"#);
    let lines: Vec<String> = assertions.iter().map(line).collect();
    format!(
        "[services.s]\ncommand = 'sleep 2; cat {{data}}/lines >> $ANTITHESIS_OUTPUT_DIR/sdk.jsonl; exec sleep 99'\n\
         files.lines = '''{}\n'''\n",
        lines.join("\n")
    )
}

#[test]
fn a_false_assertion_is_a_violation() {
    let always =
        r#""assert_type":"always","message":"stock >= 0","details":{"item":7},"condition""#;
    run(&reporting(&[&format!("{always}:true")])).valid();
    let run_of = run(&reporting(&[&format!("{always}:false")]));
    assert_eq!(run_of.violates("stock >= 0").what, "stock >= 0: {\"item\":7}\nasserted by s");
    run(&reporting(&[r#""assert_type":"unreachable","message":"never""#])).violates("never");
    let malformed = run(&reporting(&[r#""assert_type":"always","message":"no condition""#]));
    assert!(matches!(malformed.verdict, Verdict::Unknown(_)), "{}", malformed.verdict);
}

#[test]
fn a_sometimes_that_never_happens_is_reported() {
    let tables = reporting(&[
        r#""assert_type":"sometimes","message":"retries","condition":false"#,
        r#""assert_type":"sometimes","message":"declared","hit":false"#,
        r#""assert_type":"reachable","message":"starts""#,
    ]);
    let (one, mut all) = (run(&tables).valid().coverage, Coverage::default());
    let expected =
        ["declared", "retries"].map(|it| format!("the assertion `{it}` was never satisfied"));
    assert_eq!(one.all_warnings(&*load(&tables)), expected);
    assert_eq!(one.complete(ExpectationResult::Yes), ExpectationResult::Yes);
    (0..20).for_each(|_| all.add(&one));
    assert!(matches!(all.complete(ExpectationResult::Yes), ExpectationResult::Unknown(_)));
}

#[test]
fn a_fault_waits_for_an_assertion() {
    let tables = reporting(&[r#""assert_type":"reachable","message":"commits""#]);
    let fault = "[[nemesis]]\nfault = 'pause'\nvictims = 's'\nat = '100ms'\nlasting = '1s'\nwhen = 'assertion: commits'";
    run(&format!("{tables}{fault}")).valid().logs(&["1.00", "reaches: commits", "1.00", "pause s"]);
}
