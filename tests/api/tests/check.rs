//! Runs the check on a sample workspace with the crates `sample`, `base` and `unpublished`.

use std::fmt::Write as _;
use std::fs;
use std::process::Command;
use tempfile::TempDir;

const FEATURES: &str = "a = []\nb = []\nboth = ['a', 'b']";

struct Sample(TempDir);

impl Sample {
    fn new() -> Sample {
        let sample = Sample(TempDir::new().unwrap());
        let members = "[workspace]\nresolver = '3'\nmembers = ['base', 'sample', 'unpublished']";
        sample.write("Cargo.toml", members);
        sample.write("tests/api/accepted.txt", "");
        sample.package("base", "", "");
        sample.package("unpublished", "publish = false", "pub fn f() {}");
        sample.source(FEATURES, "");
        sample
    }

    fn write(&self, file: &str, text: &str) {
        let file = self.0.path().join(file);
        fs::create_dir_all(file.parent().unwrap()).unwrap();
        fs::write(file, text).unwrap();
    }

    fn package(&self, name: &str, rest: &str, source: &str) {
        let head = format!("[package]\nname = '{name}'\nversion = '1.0.0'\nedition = '2024'");
        self.write(&format!("{name}/Cargo.toml"), &format!("{head}\n{rest}"));
        self.write(&format!("{name}/src/lib.rs"), source);
    }

    fn source(&self, features: &str, source: &str) {
        let rest = format!("[dependencies]\nbase.path = '../base'\n[features]\n{features}");
        self.package("sample", &rest, source);
    }

    /// Writes one side of the cases. `own` and `base` are the marks of its lines.
    fn cases(&self, cases: &str, own: char, base: char) {
        let source = |marks: &[char]| {
            let mut source = String::new();
            for (name, lines) in split(cases) {
                let code: Vec<_> = lines.lines().filter_map(|l| l.strip_prefix(marks)).collect();
                writeln!(source, "pub mod {name} {{\n{}\n}}", code.join("\n")).unwrap();
            }
            source
        };
        self.source(FEATURES, &source(&[own, ' ']));
        self.package("base", "", &source(&[base]));
    }

    fn command(&self) -> Command {
        let mut command = Command::new(env!("CARGO_BIN_EXE_api"));
        let target = self.0.path().join("target");
        command.current_dir(&self.0).env("CARGO_TARGET_DIR", &target);
        command.env("CARGO_BUILD_BUILD_DIR", target);
        command
    }

    /// Returns the output of the check, which must end with this status.
    #[track_caller]
    fn run(&self, arguments: &[&str], status: i32) -> String {
        let output = self.command().args(arguments).output().unwrap();
        let text = String::from_utf8(output.stdout).unwrap();
        let errors = String::from_utf8(output.stderr).unwrap();
        assert_eq!(output.status.code(), Some(status), "{text}{errors}");
        if status == 2 { errors } else { text }
    }

    fn release(&self) {
        self.run(&["--save", "first"], 0);
    }
}

fn split(cases: &str) -> impl Iterator<Item = (&str, &str)> {
    cases.split("\n== ").skip(1).map(|case| case.split_once('\n').unwrap())
}

fn findings(output: &str) -> Vec<&str> {
    output.lines().take_while(|line| !line.is_empty()).filter(|l| !l.starts_with(' ')).collect()
}

#[test]
fn each_kind_of_break_is_found() {
    let (sample, cases) = (Sample::new(), include_str!("breaks.txt"));
    sample.cases(cases, '-', '<');
    sample.release();
    sample.cases(cases, '+', '>');
    let output = sample.run(&[], 1);
    let (mut unexpected, mut missed) = (findings(&output), Vec::new());
    for (name, lines) in split(cases) {
        for expected in lines.lines().filter_map(|line| line.strip_prefix("! ")) {
            let is_whole = expected.starts_with("sample::") || expected.starts_with("base::");
            let start =
                if is_whole { expected.into() } else { format!("sample::{name}::{expected}") };
            match unexpected.iter().position(|finding| finding.starts_with(&start)) {
                Some(index) => _ = unexpected.remove(index),
                None => missed.push(start),
            }
        }
    }
    assert!(missed.is_empty() && unexpected.is_empty(), "{missed:#?}\nunexpected: {unexpected:#?}");
    assert!(output.contains("\n    at sample/src/lib.rs:"), "{output}");
}

#[test]
fn compatible_changes_pass() {
    let (sample, cases) = (Sample::new(), include_str!("compatible.txt"));
    sample.cases(cases, '-', '<');
    sample.release();
    sample.cases(cases, '+', '>');
    sample.package("unpublished", "publish = false", "pub enum Other {}");
    sample.run(&[], 0);
}

#[test]
fn features_and_crates_must_stay() {
    let sample = Sample::new();
    sample.source("default = ['a']\na = ['b']\nb = []\ngone = []", "pub struct A; mod m;");
    sample.write("sample/src/m.rs", "impl Clone for super::A { fn clone(&self) -> Self { Self } }");
    sample.release();
    let source = "pub struct A; #[cfg(feature = \"a\")] mod m;";
    sample.source("default = ['b']\na = ['between']\nb = []\nbetween = ['b']", source);
    sample.package("base", "publish = false", "");
    let expected = [
        "sample, feature `default`: no longer turns on `a`",
        "sample, feature `gone`: was removed",
        "base: was removed, or hidden without `#[deprecated]`",
        "sample::A, impl Clone: now needs the feature `a`",
    ];
    assert_eq!(findings(&sample.run(&[], 1)), expected);
}

#[test]
fn a_release_cannot_store_a_break_unless_it_is_accepted() {
    let sample = Sample::new();
    assert!(sample.run(&[], 2).contains("cannot read the released interface"));
    sample.source("", "pub fn f(_: &str) {}");
    sample.release();
    sample.source("", "pub fn f(_: impl AsRef<str>) {}");
    let refused = sample.run(&["--save", "second"], 1);
    sample.write("tests/api/accepted.txt", &format!("# A reason.\n{}", findings(&refused)[0]));
    assert!(sample.run(&["--save", "second"], 0).contains("of release first are kept"));
    let unused = sample.run(&[], 1);
    assert!(unused.contains("accepted.txt:2: no finding") && unused.contains("release second"));
}

#[cfg(unix)]
#[test]
fn an_unknown_format_of_rustdoc_is_named() {
    use std::os::unix::fs::PermissionsExt as _;
    let sample = Sample::new();
    let script = "#!/bin/sh\necho '{\"format_version\": 999}' >target/api/doc/$CARGO_PKG_NAME.json";
    sample.write("rustdoc", script);
    let rustdoc = sample.0.path().join("rustdoc");
    fs::set_permissions(&rustdoc, fs::Permissions::from_mode(0o755)).unwrap();
    let output =
        sample.command().args(["--save", "first"]).env("RUSTDOC", rustdoc).output().unwrap();
    let errors = String::from_utf8(output.stderr).unwrap();
    assert_eq!(output.status.code(), Some(2), "{errors}");
    assert!(errors.contains("JSON of format 999") && errors.contains("to 0.999"), "{errors}");
}
