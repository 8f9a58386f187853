//! The results of checks, as text and as JSON.

use super::super::{Status, count};
use super::fields;
use serde_json::{Value, json};
use splitbrain::check::formats::{
    Bar, Consistency, Doubt, Judgement, Known, Proof, Statistics, Summary, Wrong,
};
use splitbrain::check::html::{self, Page};
use splitbrain::check::{Shown, Verdict};
use std::io::{self, Write};
use std::path::PathBuf;
use std::time::Duration;

/// A history that was checked.
#[expect(clippy::struct_excessive_bools, reason = "these properties are independent")]
pub(super) struct Checked {
    pub(super) name: String,
    pub(super) model: Known,
    pub(super) model_guessed: bool,
    pub(super) summary: Summary,
    pub(super) format_guessed: bool,
    pub(super) statistics: Statistics,
    pub(super) judgement: Judgement,
    pub(super) proof: Proof,
    /// The fields of operations and answers that were not understood.
    pub(super) unknown_fields: Vec<String>,
    /// A violation that some of these fields may explain.
    pub(super) doubt: Option<Doubt>,
    /// Whether some answer depends on the state of the system.
    pub(super) observes: bool,
    /// Another model that accepts the history, if the guessed model finds it invalid.
    pub(super) dispute: Option<Known>,
    /// The option with which an invalid history would be valid.
    pub(super) hint: Option<String>,
    /// Whether `--level` was given.
    pub(super) has_level: bool,
    /// Wall-clock time for reading the history.
    pub(super) import: Duration,
    /// Wall-clock time for reading and checking the history.
    pub(super) wall: Duration,
}

/// A history whose check was stopped, because all checks together needed too much time or memory.
pub(super) struct Unfinished {
    pub(super) name: String,
    pub(super) reason: String,
}

/// The outcome for a readable history.
pub(super) enum Outcome {
    Checked(Box<Checked>),
    Unfinished(Unfinished),
}

impl Outcome {
    pub(super) fn status(&self) -> Status {
        match self {
            Outcome::Checked(checked) => checked.status(),
            Outcome::Unfinished(_) => Status::Unknown,
        }
    }

    pub(super) fn print(&self, out: &mut dyn Write) -> io::Result<()> {
        match self {
            Outcome::Checked(checked) => checked.print(out),
            Outcome::Unfinished(Unfinished { name, reason }) => {
                writeln!(out, "{name}: unknown\n{reason}")
            }
        }
    }

    fn json(&self) -> Value {
        match self {
            Outcome::Checked(checked) => checked.json(),
            Outcome::Unfinished(Unfinished { name, reason }) => {
                json!({ "history": name, "verdict": "unknown", "why": reason })
            }
        }
    }
}

impl Checked {
    /// Returns the reason if any system could have produced this valid history. Its status is then
    /// unknown.
    fn vacuity(&self) -> Option<String> {
        if self.judgement.verdict != Verdict::Valid {
            None
        } else if self.statistics.ok == 0 {
            Some("no operation was answered: this proves nothing".to_owned())
        } else if self.model_guessed && !self.observes {
            Some(format!(
                "no answer depends on the state, so {} accepts every such history: select the model with --model",
                self.model.name
            ))
        } else {
            None
        }
    }

    /// Returns whether the verdict is a proof, if it is valid.
    fn is_proof(&self) -> Option<bool> {
        (self.status() == Status::Valid).then_some(self.proof == Proof::Complete)
    }

    fn status(&self) -> Status {
        match &self.judgement.verdict {
            _ if self.vacuity().is_some() || self.dispute.is_some() => Status::Unknown,
            Verdict::Valid => Status::Valid,
            Verdict::Unknown(_) => Status::Unknown,
            Verdict::Invalid(_) => Status::Invalid,
        }
    }

    fn verdict(&self) -> &'static str {
        match self.status() {
            Status::Valid => "valid",
            Status::Invalid => "invalid",
            Status::Unknown => "unknown",
        }
    }

    /// Returns the violation, even if it is in doubt.
    fn wrong(&self) -> Option<&Wrong> {
        match &self.judgement.verdict {
            Verdict::Invalid(wrong) => Some(wrong),
            _ => self.doubt.as_ref().map(|doubt| &doubt.wrong),
        }
    }

    /// Returns the reason for the verdict, unless it is a proof of validity.
    fn reason(&self) -> Option<String> {
        if let Some(wrong) = self.wrong() {
            let what = match (&self.dispute, &self.hint) {
                (Some(other), _) => self.describe_dispute(other, &wrong.what),
                (None, Some(hint)) => format!("{}\n{hint}", wrong.what),
                (None, None) => wrong.what.clone(),
            };
            return Some(match &self.doubt {
                Some(Doubt { fields, .. }) => format!(
                    "the operations below contradict each other, unless {} their meaning\n{}\n{what}",
                    fields::subject(fields, "changes", "change"),
                    fields::advice(fields),
                ),
                None => what,
            });
        }
        match &self.judgement.verdict {
            Verdict::Valid => self.vacuity().or_else(|| {
                let gap = match self.proof {
                    Proof::Complete => return None,
                    Proof::OutOfSteps => {
                        "the search for a legal order reached its limit (--budget)"
                    }
                    _ if self.judgement.level == Consistency::Law => "this model only checks a law",
                    Proof::Unordered => {
                        "without `invoke` events, the order of some operations is unknown"
                    }
                    Proof::SplitSessions => {
                        "a client starts a new session after each operation of unknown outcome"
                    }
                    Proof::UnknownFields => &format!(
                        "{} not understood\n{}",
                        fields::subject(&self.unknown_fields, "is", "are"),
                        fields::advice(&self.unknown_fields),
                    ),
                    _ => "the check of this level does not find all",
                };
                Some(format!("not a proof: no anomaly was found, but {gap}"))
            }),
            Verdict::Unknown(reason) => Some(reason.to_string()),
            Verdict::Invalid(_) => None,
        }
    }

    /// Explains that the guessed model finds the history invalid, but `other` accepts it.
    fn describe_dispute(&self, other: &Known, contradiction: &str) -> String {
        let guarantee = |model: &Known| format!("  {}: {}", model.name, model.about);
        let option = |model: &Known| {
            let permits = if model.name.contains("semaphore") { " --permits N" } else { "" };
            format!("--model {}{permits}", model.name)
        };
        let (first, second) = (self.model.name, other.name);
        format!(
            "invalid as {first}, valid as {second}: the verdict depends on what the system guarantees\n{}\n{}\nselect the model with {} or {}\nas {first}: {contradiction}",
            guarantee(&self.model),
            guarantee(other),
            option(&self.model),
            option(other),
        )
    }

    fn print(&self, out: &mut dyn Write) -> io::Result<()> {
        writeln!(out, "{}: {}", self.name, self.verdict())?;
        writeln!(out, "  {}", self.describe_input())?;
        let steps = self.judgement.steps.filter(|steps| *steps > 0);
        let steps = steps.map_or_else(String::new, |steps| format!("; {}", count(steps, "step")));
        let proof = if self.is_proof() == Some(true) { "; valid is a proof" } else { "" };
        let time = describe_time(self.wall);
        writeln!(out, "  {}{steps}; {time}{proof}", self.describe_operations())?;
        if self.statistics.times_back > 0 {
            let events = count(self.statistics.times_back as u64, "event");
            writeln!(
                out,
                "  the times go back at {events}: the order of the file is used, not its times"
            )?;
        }
        if let Some(fields) = self.describe_unknown_fields() {
            writeln!(out, "  {fields}")?;
        }
        if let Some(reason) = self.reason() {
            if !self.statistics.timed && self.wrong().is_some() {
                writeln!(out, "  the file has no times: 0.007s is event 7, counted from 0")?;
            }
            writeln!(out, "{}", printable(&reason))?;
        }
        Ok(())
    }

    /// Describes the model and the format: `cas-register (guessed), log (guessed): 170 events`.
    fn describe_input(&self) -> String {
        let guessed = |guessed| if guessed { " (guessed)" } else { "" };
        let others = match self.summary.others {
            0 => String::new(),
            others => format!(", {} without a client event", count(others, "line")),
        };
        let level =
            if self.has_level { format!(" at {}", self.judgement.level) } else { String::new() };
        format!(
            "{}{}{}, {}{}: {}{others}",
            self.model.name,
            level,
            guessed(self.model_guessed),
            self.summary.format,
            guessed(self.format_guessed),
            count(self.summary.events, "event"),
        )
    }

    fn describe_unknown_fields(&self) -> Option<String> {
        let names = Some(&self.unknown_fields).filter(|names| !names.is_empty())?;
        Some(format!("not understood: {}", fields::list(names)))
    }

    fn describe_operations(&self) -> String {
        let Statistics { operations, ok, failed, unknown, processes, concurrency_max, .. } =
            self.statistics;
        let processes = match processes {
            1 => "1 process".to_owned(),
            processes => format!("{processes} processes"),
        };
        format!(
            "{} ({ok} ok, {failed} failed, {unknown} unknown) of {processes}, at most {concurrency_max} at a time",
            count(operations as u64, "operation"),
        )
    }

    /// Writes the HTML report. It contains no measured times, so the same history gives the same
    /// file.
    pub(super) fn write_page(&self, bars: &[Bar], out: &mut dyn Write) -> io::Result<()> {
        let (operations, counterexample) = match self.wrong() {
            Some(wrong) => (&wrong.operations[..], wrong.counterexample.as_ref()),
            None => (&[][..], None),
        };
        let mut summary = vec![self.describe_input(), self.describe_operations()];
        summary.extend(self.describe_unknown_fields());
        let page = Page {
            title: &self.name,
            verdict: self.verdict(),
            summary: &summary.join("; "),
            why: &self.reason().unwrap_or_default(),
            bars,
            timed: self.statistics.timed,
            operations,
            counterexample,
        };
        html::write(&page, out)
    }

    fn json(&self) -> Value {
        let Statistics {
            operations,
            ok,
            failed,
            unknown,
            processes,
            concurrency_max,
            timed,
            times_back,
        } = self.statistics;
        let (key, contradiction) = match self.wrong() {
            Some(wrong) if !wrong.operations.is_empty() => {
                let counterexample = wrong.counterexample.as_ref();
                let key = counterexample.and_then(|counterexample| counterexample.key.clone());
                (key, operations_json(&wrong.operations))
            }
            _ => (None, Value::Null),
        };
        let steps = match &self.judgement.verdict {
            Verdict::Unknown(reason) => Some(reason.steps),
            _ => self.judgement.steps,
        };
        json!({
            "history": self.name,
            "verdict": self.verdict(),
            "proof": self.is_proof(),
            "why": self.reason(),
            "key": key,
            "contradiction": contradiction,
            "counterexample": self.wrong().and_then(|wrong| wrong.counterexample.as_ref()),
            "model": self.model.name,
            "model_guessed": self.model_guessed,
            "valid_as": self.dispute.map(|model| model.name),
            "hint": self.hint,
            "unknown_fields": self.unknown_fields,
            "deciding_fields": self.doubt.as_ref().map_or(&[][..], |doubt| &doubt.fields),
            "level": self.judgement.level.name(),
            "format": self.summary.format.name(),
            "format_guessed": self.format_guessed,
            "events": self.summary.events,
            "others": self.summary.others,
            "operations": operations,
            "ok": ok,
            "failed": failed,
            "unknown": unknown,
            "processes": processes,
            "concurrency_max": concurrency_max,
            "timed": timed,
            "times_back": times_back,
            "steps": steps,
            "import_seconds": self.import.as_secs_f64(),
            "wall_seconds": self.wall.as_secs_f64(),
        })
    }
}

/// Returns the operations of a contradiction with their indexes, counted from 0.
fn operations_json(operations: &[Shown]) -> Value {
    let operations = operations.iter().map(|shown| {
        json!({ "operation": shown.operation, "words": shown.words, "optional": shown.optional })
    });
    operations.collect()
}

/// Returns the result of a single history. For several histories, returns a list of their results,
/// and the totals.
pub(super) fn json(histories: &[PathBuf], outcomes: &[anyhow::Result<Outcome>]) -> Value {
    let object = |(path, outcome): (&PathBuf, &anyhow::Result<Outcome>)| match outcome {
        Ok(outcome) => outcome.json(),
        Err(error) => {
            json!({ "history": path.display().to_string(), "error": format!("{error:#}") })
        }
    };
    let mut objects: Vec<Value> = histories.iter().zip(outcomes).map(object).collect();
    if objects.len() == 1 {
        return objects.remove(0);
    }
    let [valid, invalid, unknown, unreadable] = totals(outcomes);
    json!({
        "checks": objects,
        "valid": valid,
        "invalid": invalid,
        "unknown": unknown,
        "unreadable": unreadable,
    })
}

/// Returns the numbers of valid, invalid, unknown and unreadable histories.
fn totals(outcomes: &[anyhow::Result<Outcome>]) -> [usize; 4] {
    let statuses = [Some(Status::Valid), Some(Status::Invalid), Some(Status::Unknown), None];
    statuses.map(|status| {
        let matching =
            outcomes.iter().filter(|outcome| outcome.as_ref().ok().map(Outcome::status) == status);
        matching.count()
    })
}

pub(super) fn print_totals(
    out: &mut dyn Write,
    outcomes: &[anyhow::Result<Outcome>],
) -> io::Result<()> {
    let [valid, invalid, unknown, unreadable] = totals(outcomes);
    write!(
        out,
        "{} histories: {valid} valid, {invalid} invalid, {unknown} unknown",
        outcomes.len()
    )?;
    match unreadable {
        0 => writeln!(out),
        unreadable => writeln!(out, ", {unreadable} not readable"),
    }
}

/// Escapes control characters, because the values of a history may contain any character.
fn printable(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for character in text.chars() {
        if character.is_control() && character != '\n' {
            escaped.extend(character.escape_default());
        } else {
            escaped.push(character);
        }
    }
    escaped
}

/// Formats a duration like `12 ms` or `1.3 s`.
fn describe_time(time: Duration) -> String {
    match time.as_millis() {
        ms @ 0..1_000 => format!("{ms} ms"),
        ms => format!("{}.{} s", ms / 1_000, ms % 1_000 / 100),
    }
}
