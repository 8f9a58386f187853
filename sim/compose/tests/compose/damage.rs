//! Damaged and huge files get a message, and never a panic.

use proptest::prelude::*;
use proptest::sample::{Index, select};
use proptest::test_runner::{Config, RngSeed};

use crate::reading::{INVALID, VALID};
use crate::translation::{REFUSED, SHOP};
use crate::{Folder, app};

#[rustfmt::skip]
const PIECES: &[&str] = &[
    "", "\n", " ", ":", ": ", "-", "- ", "[", "]", "{", "}", "{}", "[]", ",", "'", "\"", "\\", "#", "$", "${", "&a ",
    "*a", "*app", "<<: ", "!reset ", "!override ", "null", "~", "0", "-1", "1e99", "99999999999999999999", ".", "..",
    "/", "=", "é", "\u{1b}", "\0", "\t", "\r", "|", "\n---\n", "app", "x-splitbrain", "true",
];

fn originals() -> Vec<String> {
    let keys = (VALID.iter().map(|case| case.0))
        .chain(INVALID.iter().map(|case| case.0))
        .chain(REFUSED.iter().map(|case| case.0));
    keys.map(app).chain(std::iter::repeat_n(SHOP.to_owned(), 50)).collect()
}

fn cases() -> u32 {
    std::env::var("SPLITBRAIN_FUZZ_CASES").map_or(600, |text| text.parse().unwrap())
}

proptest! {
    #![proptest_config(Config {
        cases: cases(),
        rng_seed: RngSeed::Fixed(1),
        failure_persistence: None,
        ..Config::default()
    })]

    #[test]
    fn a_damaged_file_is_read_or_gets_one_line(
        original in select(originals()),
        changes in prop::collection::vec((any::<Index>(), 0..8_usize, select(PIECES)), 1..4),
    ) {
        // The names of the files stay intact, so that all are inside of the folder.
        let mut parts: Vec<Vec<char>> =
            format!("\n{original}").split("\n== ").map(|part| part.chars().collect()).collect();
        let count = parts.len();
        for (index, removed, piece) in changes {
            let part = &mut parts[if removed % 4 == 3 { index.index(count) } else { 0 }];
            let first = part.iter().position(|c| *c == '\n').unwrap() + 1;
            let start = first + index.index(part.len() - first + 1);
            part.splice(start..part.len().min(start + removed), piece.chars());
        }
        let parts: Vec<String> = parts.iter().map(String::from_iter).collect();
        let folder = Folder::new(&parts.join("\n== "));
        let errors = match folder.load() {
            Ok(project) => [project.config().err(), project.scenario().err()],
            Err(error) => [Some(error), None],
        };
        for error in errors.into_iter().flatten() {
            prop_assert!(!error.to_string().contains(char::is_control), "{error}");
        }
    }
}

#[test]
fn huge_input_is_refused() {
    let lines = |count: usize, line: &dyn Fn(usize, usize) -> String| -> String {
        (0..count).map(|n| line(n, n + 1) + "\n").collect()
    };
    let long = "x".repeat(100_000);
    let aliases = lines(60, &|a, b| format!("x-{b}: &a{b} [*a{a}, *a{a}]"));
    let nested_aliases = lines(100, &|a, b| format!("x-{b}: &a{b} [*a{a}]"));
    let chain = lines(100, &|a, b| format!("  s{a}: {{extends: s{b}}}"));
    let includes =
        lines(20, &|a, b| format!("== {a}\ninclude: [./{b}, {{path: ./{b}, env_file: []}}]"));
    for (text, message) in [
        (format!("x-a: {}", "a".repeat(4 << 20)), "more than 4 MiB"),
        (format!("x-0: &a0 {long}\n{aliases}"), "more than 64 MiB"),
        (format!("x-0: &a0 a\n{nested_aliases}"), "more than 64 levels"),
        (format!("x-a:\n{}", "- ".repeat(10_000)), "more than 64 levels"),
        (format!("x-a: {}{}", "${A:-".repeat(1000), "}".repeat(1000)), "more than 64 levels"),
        (format!("x-a: a\n== .env\nA={long}\n{}", "A=$A$A\n".repeat(60)), "more than 4 MiB"),
        (app(&format!("ports: [{}]", "1-65535, ".repeat(100))), "more than 64 MiB"),
        (format!("services:\n{chain}"), "more than 64 services"),
        (format!("include: [./0]\n{includes}== 20\nservices: {{}}"), "more than 1000 files"),
    ] {
        let error = Folder::new(&text).load().expect_err(message);
        assert!(error.message.contains(message), "{message}: {error}");
    }
}
