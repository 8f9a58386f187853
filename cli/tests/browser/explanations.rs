//! The first screen of a page says what went wrong, where and why.

use super::{assert_in_order, browser, chart, open_run, rows, visible};
use splitbrain::check::html::{
    Diagram, Extras, Fault, Message, NodeEvent, NodeEventKind, Page, Run, Step, StepItem, Subject,
    write_runs,
};

#[test]
fn a_violation_long_after_its_cause_opens_on_the_whole_run() {
    let Some(browser) = browser() else { return };
    open_run(&browser, "formation/static", "0", &[]);
    let (from, until) = visible(&browser);
    assert!(from <= 0.0 && until >= 35e9, "{from} to {until}");
    assert_eq!(browser.text("#where"), "Servers n6, n7 and n8, at 35.000 s.");
    assert_eq!(browser.text("#cause"), "The violation needs no fault.");
    assert_in_order(&browser.text("#story"), &["n6 is now running", "n8 is now running"]);
    assert_in_order(&browser.text("#headline"), &["within 10s after the first 25s: "]);

    open_run(&browser, "transactor/lost-storage", "0", &[]);
    assert_in_order(&browser.text("#headline"), &["Only n1 has the role \"storage\""]);

    open_run(&browser, "raft/unrecoverable", "0", &[]);
    assert_eq!(browser.text("#cause"), "Without the wiped disk of n2 n3 n5, the cluster recovers.");
    assert_in_order(&browser.text("#story"), &["wipe n2 n3 n5", "n2 halts: its disk was wiped"]);
    assert!((9e9..10e9).contains(&visible(&browser).0), "the view starts at the fault");
}

#[test]
fn only_faults_that_the_violation_needs_are_causes() {
    let Some(browser) = browser() else { return };
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("noise.toml");
    let scenario = "
        summary = '</dd><script>document.title = 1</script>'
        protocol = 'bully'
        duration = '5s'
        cluster = { servers = 5 }
        nemesis = [
            { fault = 'jump', victims = 'all', by_ms = [-900, 900], at = ['1s', '2100ms'], lasting = '2s' },
            { fault = 'partition', shape = 'halves', at = '2s', lasting = '2s' },
        ]";
    std::fs::write(&file, scenario).unwrap();
    open_run(&browser, file.to_str().unwrap(), "0", &[]);
    assert_eq!(browser.text("#summary"), "</dd><script>document.title = 1</script>");
    let (cause, story) = (browser.text("#cause"), browser.text("#story"));
    assert!(cause.starts_with("Without the partition (") && !cause.contains("jump"), "{cause}");
    assert!(story.contains("partition: ") && !story.contains("jump"), "{story}");
    assert!(browser.text("#legend").contains("fault that does not matter"));

    // A valid run has no cause.
    open_run(&browser, "registry/clocks", "0", &["--set", "duration=6s"]);
    let story = browser.text("#story");
    assert!(story.contains("becomes leader") && !story.contains("clo"), "{story}");
    assert_eq!(browser.text("#cause"), "");
}

#[test]
fn a_valid_run_opens_on_its_stale_read_or_conflict() {
    let Some(browser) = browser() else { return };
    // Returns the time in a text such as `Conflict at 55.619 s: ..`.
    let time_ns = |text: &str| {
        let seconds = text.split(" at ").nth(1).unwrap().split(' ').next().unwrap();
        seconds.parse::<f64>().unwrap() * 1e9
    };
    let shows_mark = |start: &str| {
        let (shown, (from, until)) = (browser.text("#shown"), visible(&browser));
        assert!(shown.starts_with(start), "{shown}");
        assert!((from..until).contains(&time_ns(&shown)) && until - from < 15e9, "{shown}");
        shown
    };
    open_run(&browser, "service/stale-reads", "0", &[]);
    assert_eq!(browser.text("#headline"), "No violation");
    let first = shows_mark("Stale read at ");
    assert!(first.contains("although a write to k"), "{first}");
    browser.click_on("#marks li:last-child button", "");
    assert_ne!(shows_mark("Stale read at "), first);

    open_run(&browser, "replicated-registry/partitions", "0", &[]);
    let conflict = shows_mark("Conflict at ");
    let name = browser.attribute("#chart", "data-holds");
    assert!(conflict.contains(&format!(" both hold {name} for ")), "{conflict}: {name}");
}

#[test]
fn a_lease_is_a_bar_with_its_holder_and_its_end() {
    let Some(browser) = browser() else { return };
    open_run(&browser, "raft/leases-drift-beyond", "5", &[]);
    assert_eq!(browser.attribute("#chart", "data-holds"), "the lease");
    let events = [
        "n1 80% slower (in total 40% slower)",
        "n2 becomes leader of term 2",
        "n1 still holds the lease (term 1)",
    ];
    assert_in_order(&browser.text("#story"), &events);
    // The bar is below the axis and the three faults.
    let [left, top, width, _] = chart(&browser);
    browser.point_at(left + width * 2 / 3, top + 20 + 3 * 17 + 10);
    let tip = browser.text("#tip");
    assert_in_order(&tip, &["n1 holds the lease, term 1\n1.", " to 4.963 s, and for another "]);
    assert_eq!(rows(&browser), ["n1", "n2", "n3"]);
}

#[test]
fn the_story_shortens_the_log_lines_of_real_servers() {
    let Some(browser) = browser() else { return };
    let long =
        format!("2552:M 01 Jan 2026 00:00:13.066 # Write error: {}", "disk is full, ".repeat(40));
    let json =
        r#"{"level":"error","ts":"2026-01-01T00:00:02Z","caller":"a/b.go:1","msg":"lost leader"}"#;
    let event = |seconds: u64, kind, words| NodeEvent {
        at_ns: seconds * 1_000_000_000,
        node: 0,
        kind,
        words,
    };
    let diagram = Diagram {
        nodes: vec!["n1".to_owned()],
        servers: 1,
        end_ns: 5_000_000_000,
        violation: Some(("convergence", 5_000_000_000)),
        events: vec![
            event(1, NodeEventKind::Role, "leader"),
            event(1, NodeEventKind::Note, "2552:M 01 Jan 2026 00:00:01.000 * MASTER MODE enabled"),
            event(2, NodeEventKind::Note, json),
            event(3, NodeEventKind::Note, &long),
            event(4, NodeEventKind::Note, "2552:M 01 Jan 2026 00:00:04.000 * Saving started"),
        ],
        ..Diagram::default()
    };
    let page = Page {
        title: "logs",
        verdict: "invalid",
        summary: "",
        why: "n1 does not answer",
        bars: &[],
        timed: true,
        operations: &[],
        counterexample: None,
    };
    let mut extras = Extras::default();
    extras.notes_are_logs = true;
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("page.html");
    let run = Run { page: &page, diagram: &diagram, extras: &extras };
    write_runs(run, None, std::fs::File::create(&file).unwrap()).unwrap();
    browser.open(&file);
    let story = browser.text("#story");
    assert_in_order(
        &story,
        &["n1 becomes leader", "n1 logs: lost leader", "n1 logs: Write error: disk"],
    );
    assert!(story.len() < 220 && !story.contains("2026") && !story.contains("Saving"), "{story}");
    browser.click_on("#story button", "Write error");
    assert!(browser.text("#detail").contains(&long), "the selection has the whole line");

    // If the run has chosen its events, the page adds no log lines.
    extras.headline = Some("n1 ends after `no snapshot`".to_owned());
    extras.key_events = Some(vec![
        Step::new(2_000_000_000, StepItem::Incident(0), "loses bytes 0..4 of conf".to_owned()),
        Step::new(4_000_000_000, StepItem::Note(0), "Saving started".to_owned()),
    ]);
    let (run, file) =
        (Run { page: &page, diagram: &diagram, extras: &extras }, file.with_extension("2.html"));
    write_runs(run, None, std::fs::File::create(&file).unwrap()).unwrap();
    browser.open(&file);
    let story = browser.text("#story");
    assert_in_order(&story, &["n1 loses bytes 0..4 of conf", "n1 logs: Saving started"]);
    assert!(!story.contains("Write error") && !story.contains('`'), "{story}");
    assert_eq!(browser.text("#headline code"), "no snapshot");
}

#[test]
fn the_story_follows_the_subject_of_a_violation() {
    const S: u64 = 1_000_000_000;
    let Some(browser) = browser() else { return };
    let note = |at_ns, words| NodeEvent { at_ns, node: 1, kind: NodeEventKind::Note, words };
    let (line, request) = ("charging order 52 <img src=x>", r#"POST /orders {"id": 52}"#);
    let diagram = Diagram {
        nodes: ["db", "a-service-with-a-long-name", "shop"].map(str::to_owned).to_vec(),
        servers: 2,
        end_ns: 60 * S,
        violation: Some(("charged-once", 60 * S)),
        events: vec![
            note(11 * S + 7, "error: order 520"),
            note(11 * S + 7, line),
            note(59 * S, "error: late"),
        ],
        messages: vec![Message {
            from: 2,
            to: 1,
            sent_ns: 10 * S,
            ended_ns: Some(11 * S),
            lost: None,
            words: request,
        }],
        faults: vec![Fault {
            from_ns: 12 * S,
            until_ns: 13 * S,
            flap_ns: 0,
            words: "stop db".to_owned(),
            nodes: vec![0],
            sides: Vec::new(),
            needed: None,
        }],
        ..Diagram::default()
    };
    let why = format!("order 52 (of 9) was charged twice; {}", "and so on, ".repeat(12).trim_end());
    let page = Page {
        title: "orders",
        verdict: "invalid",
        summary: "",
        why: &why,
        bars: &[],
        timed: true,
        operations: &[],
        counterexample: None,
    };
    let mut subject = Subject::default();
    (subject.names, subject.left_out) = (vec!["order 52".to_owned()], 2);
    subject.steps = vec![
        Step::new(10 * S, StepItem::Message(0), request.to_owned()),
        Step::new(11 * S + 7, StepItem::Note(1), line.to_owned()),
        Step::new(12 * S, StepItem::Fault(0), "stop db".to_owned()),
    ];
    let mut extras = Extras::default();
    (extras.notes_are_logs, extras.quotes_program, extras.subject) = (true, true, Some(subject));
    extras.node_nouns = ["service", "service", "driver"].map(str::to_owned).to_vec();
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("page.html");
    let run = Run { page: &page, diagram: &diagram, extras: &extras };
    write_runs(run, None, std::fs::File::create(&file).unwrap()).unwrap();
    browser.open(&file);

    assert_eq!(browser.text("#headline"), why);
    assert_eq!(
        browser.text("#where"),
        "Service a-service-with-a-long-name; driver shop, at 60.000 s."
    );
    let story = browser.text("#storybox");
    assert_in_order(
        &story,
        &["What happened to order 52", request, line, "stop db", "2 more events"],
    );
    assert!(!story.contains("error"), "{story}");
    let (from, until) = visible(&browser);
    assert!((9e9..10e9).contains(&from) && (12e9..14e9).contains(&until), "{from} to {until}");
    browser.click_on("#story button", "POST");
    assert_in_order(&browser.text("#detail"), &["POST from shop to a-service", request]);
    browser.click_on("#story button", "charging");
    assert_in_order(&browser.text("#detail"), &["error: order 520", line]);
}
