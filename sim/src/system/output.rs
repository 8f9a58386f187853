//! Keeps the end of what a program has printed, and finds the line that names its error.

use splitbrain_core::Time;
use std::collections::VecDeque;
use std::fmt::Write as _;
use std::time::Duration;

/// The message about the end of a program shows this many of its last lines.
const LAST_LINES: usize = 20;

/// Messages show this many characters of a line.
const CHARACTERS_MAX: usize = 2_000;

/// An error that was printed longer ago than this does not explain the end of the program.
pub(super) const RECENT: Duration = Duration::from_secs(1);

/// The starts of lines in which programs explain the error that they have just printed.
const ADVICE: [&str; 5] = ["hint:", "note:", "help:", "detail:", "curl failed to verify "];

/// Prepares a line for a terminal: escapes control characters, and removes colours.
pub(super) fn shown(line: &str, characters_max: usize) -> String {
    let mut text = String::new();
    let mut characters = line.trim_end().chars().take(characters_max).peekable();
    while let Some(character) = characters.next() {
        match character {
            '\x1b' if characters.next_if_eq(&'[').is_some() => {
                characters.find(|c| ('@'..='~').contains(c));
            }
            '\t' => text.push(' '),
            _ if character.is_control() => text.extend(character.escape_default()),
            _ => text.push(character),
        }
    }
    text
}

/// How certainly a line names the reason for the end of its program.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Rank {
    /// It has a word such as `error`.
    Mention,
    /// A runtime has printed it for an uncaught error, or a test runner for a failed test.
    Uncaught,
}

/// The line that a runtime prints after the current one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Awaited {
    #[default]
    Nothing,
    /// The exception of Python follows the indented lines of its traceback.
    Exception,
    /// The message of a panic in Rust follows its location.
    PanicMessage,
}

/// The last lines of a program.
#[derive(Clone, Debug, Default)]
pub(super) struct Output {
    lines: VecDeque<String>,
    is_cut: bool,
    error: Option<(Rank, Time, String)>,
    awaited: Awaited,
}

impl Output {
    pub(super) fn push(&mut self, line: &str, now: Time) {
        let line = shown(line, CHARACTERS_MAX);
        if let Some(rank) = self.rank(&line)
            && self.error.as_ref().is_none_or(|(old, at, _)| rank >= *old || now > *at + RECENT)
        {
            self.error = Some((rank, now, line.trim_start().to_owned()));
        }
        if self.lines.len() == LAST_LINES {
            self.lines.pop_front();
            self.is_cut = true;
        }
        self.lines.push_back(line);
    }

    fn rank(&mut self, line: &str) -> Option<Rank> {
        // Stack traces are indented.
        if line.is_empty() || line.starts_with(' ') {
            return None;
        }
        let awaited = std::mem::take(&mut self.awaited);
        if line.starts_with("Traceback (most recent call last)") {
            self.awaited = Awaited::Exception;
            return None;
        }
        if line.contains(" panicked at ") && line.ends_with(':') {
            self.awaited = Awaited::PanicMessage;
            return None;
        }
        let starts = [
            "panic: ",
            "fatal error: ",
            "FAILED ",
            "--- FAIL: ",
            "Exception in thread ",
            "Caused by: ",
        ];
        let first_word = line.split([':', ' ']).next().unwrap_or_default();
        let is_class = ["Error", "Exception"].iter().any(|end| first_word.ends_with(end));
        if awaited != Awaited::Nothing || is_class || starts.iter().any(|it| line.starts_with(it)) {
            return Some(Rank::Uncaught);
        }
        let lower = line.to_ascii_lowercase();
        if ADVICE.iter().any(|start| lower.starts_with(start)) {
            return None;
        }
        let words = ["error", "fatal", "panic", "emerg", "exception", "failed", "cannot"];
        // Many errors of curl have none of these words: `curl: (60) SSL certificate problem`.
        let is_error = line.starts_with("curl: (") || words.iter().any(|it| lower.contains(it));
        is_error.then_some(Rank::Mention)
    }

    /// The line that most likely says why the program has ended now.
    pub(super) fn reason(&self, now: Time) -> Option<&str> {
        let error = self.error.as_ref().filter(|(_, at, _)| now <= *at + RECENT);
        let last = || self.lines.iter().rfind(|line| !line.is_empty() && !line.starts_with(' '));
        error.map(|(.., line)| line).or_else(last).map(String::as_str)
    }

    /// The last lines, each after a line break and the name of its host.
    pub(super) fn quoted(&self, host: &str) -> String {
        let mut text = String::new();
        for line in &self.lines {
            let _ = write!(text, "\n  {host}| {line}");
        }
        text
    }

    /// The output of a program that only prints its finding. Reports show only the first line of
    /// a message, so an uncaught error comes before its stack trace.
    pub(super) fn message(&self, now: Time) -> Option<String> {
        let lines: Vec<&str> = self.lines.iter().map(String::as_str).collect();
        let all = lines.join("\n").trim_matches('\n').to_owned();
        let has_stack = matches!(self.error, Some((Rank::Uncaught, ..))) || self.is_cut;
        match self.reason(now).filter(|reason| has_stack && !all.starts_with(reason)) {
            Some(reason) => Some(format!("{reason}\n{all}")),
            None => Some(all).filter(|all| !all.is_empty()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn output(text: &str) -> Output {
        let mut output = Output::default();
        text.lines().for_each(|line| output.push(line, Time::ZERO));
        output
    }

    #[test]
    fn the_reason_is_the_error_and_not_the_last_line() {
        let go =
            format!("panic: no stock\n\ngoroutine 1:\n{}", "main.f()\n\tmain.go:3\n".repeat(40));
        for (text, expected) in [
            (
                "a.js:3\n  f()\n\nTypeError: f is not a function\n    at a.js\n\nNode.js v20",
                "TypeError: f is not a function",
            ),
            (
                "Traceback (most recent call last):\n  File \"a\"\nshop.Sold: out\nbye",
                "shop.Sold: out",
            ),
            (&go, "panic: no stock"),
            ("thread 'main' panicked at a.rs:2:5:\nno stock\nnote: run with ..", "no stock"),
            (
                "Exception in thread \"main\" a.B: x\n\tat c\nCaused by: d.E: full\n\t... 1 more",
                "Caused by: d.E: full",
            ),
            (
                "E   assert 1 == 2\nFAILED a.py::test_b - assert 1 == 2\n1 failed in 0.1s",
                "FAILED a.py::test_b - assert 1 == 2",
            ),
            (
                "\x1b[31mFATAL:  lock file exists\x1b[0m\nLOG:  shut down",
                "FATAL:  lock file exists",
            ),
            (
                "curl: (60) SSL certificate problem: certificate has expired\nMore details here: ..\n\n\
                 curl failed to verify the legitimacy of the server\nplease visit the web page",
                "curl: (60) SSL certificate problem: certificate has expired",
            ),
            (
                "ERROR:  no such table\nHINT:  the migration may have failed",
                "ERROR:  no such table",
            ),
            ("one\ntwo\n  three\n", "two"),
        ] {
            assert_eq!(output(text).reason(Time::ZERO), Some(expected));
        }
    }

    #[test]
    fn an_old_error_does_not_explain_an_end() {
        let mut output = output("TypeError: handled");
        output.push("done", Time::from_secs(5));
        assert_eq!(output.reason(Time::from_secs(5)), Some("done"));
    }

    #[test]
    fn a_message_stays_as_it_is() {
        let text = "order 5 (of 9) failed twice\n  in total: 2";
        assert_eq!(output(text).message(Time::ZERO).as_deref(), Some(text));
        assert_eq!(output("").message(Time::ZERO), None);
    }
}
