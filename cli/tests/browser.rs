//! Opens the HTML pages of `run` and `check` in a real browser.
#![cfg(target_os = "linux")]

#[path = "browser/driver.rs"]
mod driver;
#[path = "browser/explanations.rs"]
mod explanations;
#[path = "../../tests/servers/tools.rs"]
mod tools;
#[path = "browser/views.rs"]
mod views;

use driver::Browser;
use splitbrain::check::formats::Bar;
use splitbrain::check::html::{Diagram, Message, NodeEvent, NodeEventKind, Page, write_run};
use splitbrain::check::{Outcome, Point, ProcessId, Shown};
use std::path::{Path, PathBuf};
use std::process::Command;

/// Returns a browser, or `None` if none is installed.
fn browser() -> Option<Browser> {
    let installed = tools::installed("chromium", "--version", "chromium")
        && tools::installed("chromedriver", "--version", "chromium-driver");
    installed.then(|| Browser::start(1400, 900))
}

/// Runs the command in this folder and returns the page that it writes. Does not check the exit
/// status, because it is 1 for an invalid history.
fn write_page(folder: &Path, arguments: &[&str]) -> PathBuf {
    let page = folder.join("page.html");
    let output = Command::new(env!("CARGO_BIN_EXE_splitbrain"))
        .args(arguments)
        .args(["--html", "page.html"])
        .current_dir(folder)
        .output()
        .unwrap();
    assert!(page.exists(), "{}", String::from_utf8_lossy(&output.stderr));
    page
}

/// Runs one seed of a scenario, and opens its page.
fn open_run(browser: &Browser, scenario: &str, seed: &str, more: &[&str]) -> tempfile::TempDir {
    let folder = tempfile::tempdir().unwrap();
    let run = ["run", scenario, "--seed", seed, "--shrink", "0", "--report-max", "0"];
    browser.open(&write_page(folder.path(), &[&run, more].concat()));
    folder
}

/// Asserts that a text contains these parts in this order.
#[track_caller]
fn assert_in_order(text: &str, parts: &[&str]) {
    let places: Vec<Option<usize>> = parts.iter().map(|part| text.find(part)).collect();
    assert!(places.iter().all(Option::is_some) && places.is_sorted(), "{places:?}: {text}");
}

/// Returns the names of the nodes whose rows are visible, from the top.
fn rows(browser: &Browser) -> Vec<String> {
    let label = browser.attribute("#chart", "aria-label");
    label.trim_end_matches(" over time").split(' ').map(str::to_owned).collect()
}

/// Returns the start and the end of the visible time, in nanoseconds.
fn visible(browser: &Browser) -> (f64, f64) {
    let part = browser.run(
        "const { from, until } = document.getElementById('chart').dataset; return [+from, +until]",
    );
    (part[0].as_f64().unwrap(), part[1].as_f64().unwrap())
}

/// The position of the diagram in the window: left, top, width and height.
fn chart(browser: &Browser) -> [i64; 4] {
    let place = browser.run(
        "const box = document.getElementById('chart').getBoundingClientRect(); \
         return [box.left, box.top, box.width, box.height].map(Math.round)",
    );
    [0, 1, 2, 3].map(|index| place[index].as_i64().unwrap())
}

#[test]
fn a_failing_run_can_be_explored() {
    let Some(browser) = browser() else { return };
    let folder = tempfile::tempdir().unwrap();
    let page =
        write_page(folder.path(), &["run", "bully/partition", "--seed", "0", "--shrink", "0"]);
    browser.open(&page);

    // The first view shows the violation and what led to it.
    let headline = browser.text("#headline");
    assert_in_order(
        &headline,
        &["n3 (since 5.308s) and n5", "both believe themselves coordinator"],
    );
    assert_eq!(
        browser.text("#cause"),
        "Without the partition (n1 n2 n3 | n4 n5), nothing is violated."
    );
    let story = browser.text("#story");
    assert!(story.contains("n3 becomes coordinator"), "{story}");
    let first = visible(&browser);
    assert!(first.0 < 5.0e9 && 5.45e9 < first.1 && first.1 - first.0 < 1e9, "{first:?}");

    // Zoom, with the wheel and with the keyboard.
    let [left, top, width, height] = chart(&browser);
    let (x, y) = (left + width / 2, top + height / 2);
    browser.wheel(x, y, -300);
    let near = visible(&browser);
    assert!(near.1 - near.0 < (first.1 - first.0) * 0.5, "{near:?}");
    assert!(first.0 < near.0 && near.1 < first.1, "the place under the pointer stays: {near:?}");
    browser.run("document.getElementById('chart').focus()");
    browser.keys("#chart", "\u{E010}"); // End
    browser.point_at(x, y);
    let all = visible(&browser);
    assert!(all.0 <= 0.0 && all.1 > 5.45e9, "{all:?}");
    browser.keys("#chart", "\u{E011}"); // Home
    browser.point_at(x, y);
    assert_eq!(visible(&browser), first);

    // Hover over the fault, and over the lane of n5 at the bottom.
    browser.point_at(x, top + 28);
    let tip = browser.text("#tip");
    assert!(tip.starts_with("partition: n1 n2 n3 | n4 n5\n5.000 s to "), "{tip}");
    assert!(tip.ends_with("without it, nothing is violated"), "{tip}");
    browser.point_at(left + width / 4, top + height - 8);
    let tip = browser.text("#tip");
    assert!(tip.starts_with("n5: coordinating at 5."), "{tip}");

    // Select events: with the pointer, in the list, and with the keyboard.
    browser.point_at(x, top + 28);
    browser.click();
    assert!(browser.text("#detail").starts_with("partition: "));
    browser.click_on("#story button", "becomes");
    assert!(browser.text("#detail").starts_with("n3 becomes coordinator\nat 5.308 s"));
    browser.keys("#chart", "n");
    assert!(browser.text("#detail").starts_with("n1 obeys n3"), "{}", browser.text("#detail"));

    // Filters.
    let messages = || {
        browser.point_at(x, y);
        let count = browser.text("#count");
        count.split(' ').nth(1).unwrap().parse::<u32>().unwrap()
    };
    let all = messages();
    browser.keys("#node", "n3 n5");
    let between = messages();
    assert!(0 < between && between < all / 2, "{between} of {all}");
    browser.run("const kind = document.getElementById('kind'); kind.value = 'none'; kind.dispatchEvent(new Event('input'))");
    assert_eq!(messages(), 0);
}

#[test]
fn the_page_of_check_works_like_the_page_of_a_run() {
    let Some(browser) = browser() else { return };
    let folder = tempfile::tempdir().unwrap();
    let history = "0 :invoke :write 1\n0 :ok :write 1\n0 :invoke :write 2\n0 :ok :write 2\n\
                   1 :invoke :read nil\n1 :ok :read 1\n";
    std::fs::write(folder.path().join("history.log"), history).unwrap();
    browser.open(&write_page(folder.path(), &["check", "history.log"]));
    let headline = browser.text("#headline");
    assert!(headline.starts_with("Wrong answer: read -> 1 by p1. At that time, "), "{headline}");
    let [left, top, width, _] = chart(&browser);
    browser.keys("#chart", "\u{E010}"); // End
    browser.point_at(left + width / 2, top + 30);
    assert_eq!(browser.text("#count"), "Visible: 3 operations.");
    browser.keys("#text", "read");
    browser.point_at(left + width / 2, top + 32);
    assert_eq!(browser.text("#count"), "Visible: 1 operation.");
}

/// The server applies both copies of a request, so the answer is 2 and not 1.
#[test]
fn a_request_that_arrives_twice_is_part_of_the_story() {
    let Some(browser) = browser() else { return };
    let ms = |ms: u64| ms * 1_000_000;
    let message = |from, to, sent, took, words| Message {
        from,
        to,
        sent_ns: ms(sent),
        ended_ns: Some(ms(sent + took)),
        lost: None,
        words,
    };
    let request = "Apply { operation: Increment { key: \"x\" } }";
    let bar = Bar {
        process: ProcessId(0),
        invoked: Point { event: 0, time_ns: ms(100) },
        completed: Some(Point { event: 1, time_ns: ms(400) }),
        outcome: Outcome::Ok(()),
        words: "Increment { key: \"x\", lease: None } -> 2".to_owned(),
        keys: Vec::new(),
    };
    let page = Page {
        title: "twice",
        verdict: "invalid",
        summary: "",
        why: "Wrong answer: 2",
        bars: &[bar],
        timed: true,
        operations: &[Shown { operation: 0, words: String::new(), optional: false }],
        counterexample: None,
    };
    let diagram = Diagram {
        nodes: vec!["n1".to_owned(), "n2".to_owned()],
        servers: 1,
        end_ns: ms(500),
        violation: Some(("linearizability", ms(400))),
        places: vec![1],
        messages: vec![
            message(1, 0, 100, 10, request),
            message(1, 0, 300, 10, request),
            message(0, 1, 390, 10, "Reply(2)"),
        ],
        ..Diagram::default()
    };
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("page.html");
    write_run(&page, &diagram, std::fs::File::create(&file).unwrap()).unwrap();
    browser.open(&file);
    let story = browser.text("#story");
    let events = [
        "n1 receives Apply from n2",
        "n1 receives the same Apply from n2 again",
        "n2: Increment key=x \u{2192} 2, answered by n1",
    ];
    assert_in_order(&story, &events);
}

/// Each of the 50,000 messages causes two events: it is sent, and it arrives. There are also 10,000
/// notes and 10,000 operations, and a violation.
#[test]
fn a_run_with_100_000_events_can_be_zoomed() {
    let Some(browser) = browser() else { return };
    let texts: Vec<String> = (0..50_000)
        .map(|n| format!("Append {{ entry: {n}, value: \"{}\" }}", "x".repeat(90)))
        .collect();
    let messages = texts.iter().enumerate().map(|(n, words)| {
        let sent_ns = n as u64 * 2_345_678;
        let ended_ns = Some(sent_ns + 7_654_321);
        Message { from: n % 5, to: (n + 1 + n / 5 % 4) % 5, sent_ns, ended_ns, lost: None, words }
    });
    let at_ns = |n: usize| n as u64 * 5 * 2_345_678;
    let notes: Vec<String> = (0..10_000).map(|n| format!("applies entry {n}")).collect();
    let events = notes.iter().enumerate().map(|(n, words)| NodeEvent {
        at_ns: at_ns(n),
        node: n % 5,
        kind: NodeEventKind::Note,
        words,
    });
    let bar = |n: usize| Bar {
        process: ProcessId(n as u64 % 5),
        invoked: Point { event: 2 * n, time_ns: at_ns(n) },
        completed: Some(Point { event: 2 * n + 1, time_ns: at_ns(n + 1) }),
        outcome: Outcome::Ok(()),
        words: format!("Put {{ key: \"k{n}\" }} -> Written"),
        keys: Vec::new(),
    };
    let diagram = Diagram {
        violation: Some(("agreement", at_ns(10_000))),
        places: (0..10_000).map(|n| n % 5).collect(),
        events: events.collect(),
        nodes: (1..6).map(|node| format!("n{node}")).collect(),
        servers: 5,
        end_ns: 50_010 * 2_345_678,
        messages: messages.collect(),
        ..Diagram::default()
    };
    let page = Page {
        title: "large",
        verdict: "invalid",
        summary: "",
        why: "n1 and n2 disagree about entry 9995",
        bars: &(0..10_000).map(bar).collect::<Vec<_>>(),
        timed: true,
        operations: &[],
        counterexample: None,
    };
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("page.html");
    write_run(&page, &diagram, std::fs::File::create(&file).unwrap()).unwrap();
    let bytes = std::fs::metadata(&file).unwrap().len();
    assert!(bytes < 6_000_000, "{bytes} bytes");
    let before_ms = browser.processor_ms();
    browser.open(&file);
    let opened_ms = browser.processor_ms() - before_ms;
    browser.click_on("#all", "");
    // The page draws the picture only once for several wheel events within a frame. It draws lines
    // that are next to each other as one line.
    let lines = browser.run_async(
        "const chart = document.getElementById('chart'), { moveTo } = Path2D.prototype; let lines = 0; \
         Path2D.prototype.moveTo = function (x, y) { lines++; moveTo.call(this, x, y); }; \
         for (let n = 0; n < 9; n++) \
           chart.dispatchEvent(new WheelEvent('wheel', { deltaY: n % 2 ? -9 : 9, cancelable: true })); \
         requestAnimationFrame(() => requestAnimationFrame(() => \
           { Path2D.prototype.moveTo = moveTo; done(lines); }))",
    );
    assert!((1_000..10_000).contains(&lines.as_u64().unwrap()), "{lines} lines");
    assert_eq!(browser.text("#count"), "Visible: 50,000 messages, 10,000 operations.");
    // Each step zooms in or out, and so draws the picture again.
    let before_ms = browser.processor_ms();
    browser.run_async(
        "const chart = document.getElementById('chart'); let steps = 0; \
         const step = () => { if (steps++ === 20) return done(); \
         chart.dispatchEvent(new WheelEvent('wheel', { deltaY: steps % 2 ? -90 : 90, cancelable: true })); \
         requestAnimationFrame(step); }; step()",
    );
    let frame_ms = (browser.processor_ms() - before_ms) / 20.0;
    // The times depend on the machine, so they are only printed.
    println!("{bytes} bytes; CPU time: {opened_ms:.0} ms to open, {frame_ms:.0} ms for each frame");
    let [left, top, width, height] = chart(&browser);
    let all = visible(&browser);
    browser.wheel(left + width / 2, top + height / 2, -300);
    let part = visible(&browser);
    assert!(part.1 - part.0 < (all.1 - all.0) * 0.5, "{part:?} of {all:?}");
}
