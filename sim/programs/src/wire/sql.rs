//! What the descriptions of PostgreSQL and MySQL have in common.

use super::secrets::{self, HIDDEN};
use super::{CHARS_MAX, Decoded, Kind, Meaning, cut, lossy, one_line};
use std::fmt::Write as _;

/// These limits leave room for the parameters of a statement, and for the message after the rows.
const STATEMENT_CHARS_MAX: usize = 300;
const ROWS_CHARS_MAX: usize = 350;
const VALUE_CHARS_MAX: usize = 100;

/// A connection with more prepared statements or unanswered requests is not followed.
pub(super) const REMEMBERED_MAX: usize = 10_000;

#[derive(Clone, Debug, Default)]
pub(super) struct Statement {
    pub(super) text: String,
    /// Whether it names a password. Its texts, parameters and results are then hidden.
    pub(super) is_secret: bool,
}

impl Statement {
    /// `quotes` are the characters with which a text can start.
    pub(super) fn new(sql: &[u8], quotes: &[char]) -> Statement {
        let sql = String::from_utf8_lossy(sql);
        let mut words = sql.split_ascii_whitespace();
        let is_secret = secrets::is_mentioned(&sql)
            || words.clone().any(|word| word.eq_ignore_ascii_case("identified"));
        let first = words.next().unwrap_or_default().chars();
        let spaced = first.chain(words.flat_map(|word| [' '].into_iter().chain(word.chars())));
        let text = cut(spaced, STATEMENT_CHARS_MAX);
        let text = if is_secret { before_quote(&text, quotes) } else { secrets::hide(&text) };
        Statement { text, is_secret }
    }

    /// The first word, such as `SELECT`.
    pub(super) fn verb(&self) -> String {
        let text = self.text.strip_prefix("/*").and_then(|comment| comment.split_once("*/"));
        let text = text.map_or(&*self.text, |(_, after)| after).trim_start_matches([' ', '(']);
        text.chars()
            .take_while(char::is_ascii_alphabetic)
            .take(20)
            .collect::<String>()
            .to_uppercase()
    }
}

/// Hides all from the first quote on, because the rules for its end depend on settings.
pub(super) fn before_quote(text: &str, quotes: &[char]) -> String {
    // `$1` is a parameter, and `$a$` a quote.
    let is_parameter = |at: usize| {
        text[at..]
            .strip_prefix('$')
            .is_some_and(|rest| rest.starts_with(|c: char| c.is_ascii_digit()))
    };
    let start = text.match_indices(quotes).map(|(at, _)| at).find(|&at| !is_parameter(at));
    start.map_or_else(|| text.to_owned(), |start| format!("{}{HIDDEN}", &text[..start]))
}

/// Shows a value as text if possible, or else as hexadecimal digits.
pub(super) fn text_value(bytes: &[u8]) -> String {
    let add_digits = |mut hex: String, byte: &u8| {
        let _ = write!(hex, "{byte:02x}");
        hex
    };
    let text = match one_line(bytes) {
        Some(text) => secrets::hide(&text),
        None => bytes.iter().take(VALUE_CHARS_MAX).fold("0x".to_owned(), add_digits),
    };
    cut(text.chars(), VALUE_CHARS_MAX)
}

#[derive(Clone, Debug)]
pub(super) struct Column {
    name: String,
    is_secret: bool,
    /// The number of its type in its protocol.
    pub(super) kind: u32,
}

impl Column {
    pub(super) fn new(name: &[u8], kind: u32) -> Column {
        let name = cut(lossy(name).chars(), VALUE_CHARS_MAX);
        Column { is_secret: secrets::is_mentioned(&name), name, kind }
    }

    /// Shows a value of this column. `is_secret` is that of the statement.
    pub(super) fn show(&self, value: &str, is_secret: bool) -> String {
        format!("{}={}", self.name, if is_secret || self.is_secret { HIDDEN } else { value })
    }
}

/// Shows the execution of a prepared statement.
pub(super) fn execution(statement: &Statement, parameters: &[String]) -> String {
    match parameters {
        [] => format!("Execute {}", statement.text),
        _ if statement.is_secret => format!("Execute {} with ({HIDDEN})", statement.text),
        _ => format!("Execute {} with ({})", statement.text, parameters.join(", ")),
    }
}

/// How much a message tells. The highest one of a write gives it its kind.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Rank {
    /// It is only shown if the write has nothing else.
    #[default]
    Filler,
    Content,
    Result,
    Error,
}

/// Collects the messages of one write.
#[derive(Default)]
pub(super) struct Summary {
    text: String,
    filler: Option<String>,
    kind: Option<(Rank, String)>,
    is_in_rows: bool,
    skipped_rows: usize,
    pub(super) meaning: Option<Meaning>,
}

impl Summary {
    pub(super) fn add(&mut self, rank: Rank, kind: &str, text: &str) {
        if self.kind.as_ref().is_none_or(|(best, _)| rank > *best) {
            self.kind = Some((rank, kind.trim_end().to_owned()));
        }
        if rank == Rank::Filler {
            self.filler.get_or_insert_with(|| text.to_owned());
            return;
        }
        self.end_rows();
        if self.text.len() <= 4 * CHARS_MAX {
            self.text.extend([if self.text.is_empty() { "" } else { "; " }, text]);
        }
    }

    /// Calls `values` only if there is room for them.
    pub(super) fn add_row(&mut self, values: impl FnOnce() -> Vec<String>) {
        if !self.is_in_rows {
            self.add(Rank::Content, "rows", "Rows");
            self.is_in_rows = true;
        }
        match ROWS_CHARS_MAX.saturating_sub(self.text.chars().count()) {
            0..20 => self.skipped_rows += 1,
            room => {
                let _ = write!(self.text, " ({})", cut(values().join(", ").chars(), room));
            }
        }
    }

    pub(super) fn add_error(&mut self, state: &[u8], text: &str) {
        let state: String =
            lossy(state).chars().filter(char::is_ascii_alphanumeric).take(5).collect();
        self.add(Rank::Error, &format!("error {state}"), text);
        // A later error can be the end of the connection.
        self.meaning = Some(Meaning::SqlState(state));
    }

    fn end_rows(&mut self) {
        self.is_in_rows = false;
        if let skipped @ 1.. = std::mem::take(&mut self.skipped_rows) {
            let _ = write!(self.text, " and {skipped} more");
        }
    }

    /// Returns `None` if no message has ended in the write.
    pub(super) fn finish(mut self, protocol: &str) -> Option<Decoded> {
        self.end_rows();
        let text = if self.text.is_empty() { self.filler? } else { self.text };
        Some(Decoded::new(&text, Kind::Named(format!("{protocol} {}", self.kind?.1)), self.meaning))
    }
}
